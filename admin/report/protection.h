/* The protection report of `cairn protection` and the dashboard: for each top-level directory and
 * export, the failures that it survives, and its snapshot, mirror, off-site backup and quota. It
 * scans no tree. One thread at a time. */
#ifndef CAIRN_ADMIN_REPORT_PROTECTION_H
#define CAIRN_ADMIN_REPORT_PROTECTION_H

#include "common/base/layout.h"
#include "admin/text/json.h"
#include "admin/requests/admin.h"

/* All zero at first. */
struct dir_summaries {
    struct bytes rows;         /* records dir_summary; the root's comes once for each reply */
    struct layout_set layouts; /* in which the cluster may have data */
    bool is_whole;             /* false: `replies_max` was not enough */
};

/* Asks for the top-level directories and for the exports, each in at most `replies_max` replies.
 * Blocks; the errors of admin_ask. The caller releases all->rows, also after an error. */
int protection_fetch(struct blocking_client *b, unsigned replies_max, struct dir_summaries *all,
                     struct err_text *why);

/* The report, as cairn(1) describes it. `quotas` are records quota_info. The caller owns the
 * result. */
json_t *protection_json(const struct dir_summaries *all, const struct msg_status_r *s,
                        const struct msg_snapshot_list_r *snapshots, struct slice quotas);

#endif
