/* Usage and quotas of users and groups, for `cairn du`, `cairn quota`, health, alerts and
 * `cairn web`. Any thread; all may block. */
#ifndef CAIRN_ADMIN_REPORT_OWNERS_H
#define CAIRN_ADMIN_REPORT_OWNERS_H

#include "common/base/level.h"
#include "common/wire/owners.h"
#include "admin/text/json.h"
#include "admin/report/owner_names.h"
#include "admin/requests/admin.h"

enum {
    OWNER_TEXT_SIZE = 400,
    /* For what asks again and again. A hostile client can make any number of owners, but only in
     * its export, and those outside the exports come first. */
    OWNERS_WATCHED_MAX = 65536,
};

/* All zero at first. */
struct owner_list {
    struct rec_owner_info *items; /* in the order of their numbers; texts point into `rows` */
    size_t count;
    bool is_complete; /* false: the cluster has not counted all files since its upgrade */
    struct owner_names names;
    struct bytes rows, client_bytes;
    struct slice clients; /* records client_info, for the paths of exports */
};

/* Fetches the first `count_max` owners, or a few more. Release the list also after an error. The
 * errors of admin_ask. */
int owners_fetch(struct blocking_client *b, size_t count_max, struct owner_list *list,
                 struct err_text *why);
void owners_release(struct owner_list *list);
/* Sorts the list: users before groups, and then the most bytes on the disks first. */
void owners_sort_by_usage(struct owner_list *list);

/* The path of the owner's export; empty outside the exports, or if no client has it any more. */
struct slice owner_export_path(const struct owner_list *list, uint64_t owner);
/* "bob", "bob in /gateway". Safe to print. Returns `ret_text`. */
const char *owner_text(const struct owner_list *list, uint64_t owner,
                       char ret_text[OWNER_TEXT_SIZE]);

/* True if it has files, or some in the trash. */
bool owner_is_used(const struct rec_owner_info *o);
bool owner_has_own_quota(const struct rec_owner_info *o);
unsigned owner_percent(const struct rec_owner_info *o); /* as quota_percent */
/* The caller owns the result. */
json_t *owner_json(const struct owner_list *list, const struct rec_owner_info *o);
/* Prints the owners of this kind for which `is_shown` is true, as a table or as JSON. */
void owners_print(const struct owner_list *list, enum owner_kind kind,
                  bool (*is_shown)(const struct rec_owner_info *o), bool is_json);

/* Finds the name that goes before the "@example.org" in info->mail. Returns NULL, or the reason why
 * there is none. */
const char *owner_find_mailbox(const struct owner_list *list, const struct rec_owner_info *info,
                               char ret_name[OWNER_NAME_SIZE]);

#endif
