/* Turns the ids of users and groups into names and back, for all commands and services. The names
 * come from the reports of mounts, and from this host's user database. Any thread; all may block.
 */
#ifndef CAIRN_ADMIN_REPORT_OWNER_NAMES_H
#define CAIRN_ADMIN_REPORT_OWNER_NAMES_H

#include "admin/requests/admin.h"
#include "common/wire/owners.h"

/* Each page of a list of owners or names has more rows, but for the last one. The source of a
 * mirror may be hostile, and must not send a list in tiny steps. */
enum { OWNER_PAGE_MIN = 256 };

/* The reported names. All zero at first, which leaves only this host's database. */
struct owner_names {
    struct rec_owner_name *items; /* in the order of their owners; texts point into `rows` */
    size_t count;
    struct bytes rows;
    bool is_for_own_mount; /* the owners are users of this host, also those in an export */
};

/* Fetches the first `count_max` names, or a few more. Release the names also after an error. The
 * errors of admin_ask. */
int owner_names_fetch(struct blocking_client *b, size_t count_max, struct owner_names *names,
                      struct err_text *why);
void owner_names_release(struct owner_names *names);

enum name_source {
    NAME_UNKNOWN,
    NAME_DISPUTED, /* two hosts have different names for the id, and this host may be one of them */
    NAME_LOCAL,    /* only this host knows the id */
    NAME_REPORTED, /* only mounts give it this name */
    NAME_AGREED,   /* mounts and this host do */
};

static inline bool name_is_known(enum name_source source)
{
    return source != NAME_UNKNOWN && source != NAME_DISPUTED;
}

/* Unless the name is known, `ret_name` is the number, or "default". */
enum name_source owner_name(const struct owner_names *names, uint64_t owner,
                            char ret_name[OWNER_NAME_SIZE]);
/* True if the id may have had another name at that time than it has now. */
bool owner_name_may_differ(const struct owner_names *names, uint64_t owner, int64_t time_ns);
/* True if this host or a report has given the owner this name, even if it is disputed. */
bool owner_was_called(const struct owner_names *names, uint64_t owner, const char *name);
/* The same for any owner of this kind, in any export. */
bool owner_name_is_used(const struct owner_names *names, enum owner_kind kind, const char *name);
/* Finds the owner that a name, a number or "default" means in this export. -ERR_NO_ENTRY if the
 * name is unknown; -ERR_CONFIG if it has two ids, or is disputed. */
int owner_parse(const struct owner_names *names, uint16_t export_id, enum owner_kind kind,
                const char *text, uint64_t *ret_owner, struct err_text *why);

#endif
