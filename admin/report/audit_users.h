/* Names the users of audit events, so that no event blames the wrong person
 * (docs/internals/audit.md). One thread; all may block. */
#ifndef CAIRN_ADMIN_REPORT_AUDIT_USERS_H
#define CAIRN_ADMIN_REPORT_AUDIT_USERS_H

#include "admin/report/owner_names.h"
#include "common/base/map.h"
#include "common/wire/audit.h"

/* All zero at first. */
struct audit_users {
    struct owner_names names;
    struct bytes client_bytes;
    struct slice clients; /* records client_info */
    struct map cache;     /* owner -> struct audit_user */
};

struct audit_user {
    bool has_uid; /* false: the event of a command has only a name */
    uint32_t uid;
    enum name_source source;
    char name[AUDIT_TEXT_MAX + 1]; /* the number, unless the name is known. Not safe to print */
};

/* Fetches the names, or replaces them with newer ones. After an error of admin_ask, the old ones
 * stay. */
int audit_users_fetch(struct blocking_client *b, struct audit_users *users, struct err_text *why);
void audit_users_release(struct audit_users *users);
struct audit_user audit_user_of(struct audit_users *users, const struct rec_audit_event *e);
/* The same for a uid that is active now, on a host whose key has this name; "" = a server's key. */
struct audit_user audit_user_on_host(struct audit_users *users, struct slice key, uint32_t uid);

#endif
