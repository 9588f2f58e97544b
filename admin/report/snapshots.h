/* The list of snapshots and schedules, as text and as JSON. One thread. */
#ifndef CAIRN_ADMIN_REPORT_SNAPSHOTS_H
#define CAIRN_ADMIN_REPORT_SNAPSHOTS_H

#include <stdio.h>

#include "common/base/retention.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"

/* Blocks; the errors of admin_ask. The lists point into `out`, which the caller releases. */
int snapshots_fetch(struct blocking_client *b, struct bytes *out,
                    struct msg_snapshot_list_r *ret_list, struct err_text *why);
/* The directory that an operator means by `path`. `inode`: what the path leads to now, or 0. If
 * that is not in the list, the path is taken as the list shows it, because the directory may have
 * been moved. Returns 0 if none fits, or several. */
uint64_t snapshots_find_dir(const struct msg_snapshot_list_r *list, const char *path,
                            uint64_t inode);

/* All zero if the directory has no schedule. */
struct retention snapshots_schedule_of(const struct msg_snapshot_list_r *list, uint64_t dir);
/* How many of the directory's snapshots would expire now with this schedule. */
unsigned snapshots_beyond(const struct msg_snapshot_list_r *list, uint64_t dir,
                          struct retention schedule);
/* How many of those that it has received would expire at a standby with this retention. */
unsigned snapshots_received_beyond(const struct msg_snapshot_list_r *list,
                                   const struct rec_snapshot_dir *d, struct retention site);
enum { SCHEDULE_TEXT_SIZE = 64 };
/* "24 hourly, 7 daily, ..."; returns `ret_text`. */
const char *schedule_text(struct retention r, char ret_text[SCHEDULE_TEXT_SIZE]);

/* These two show one directory, or all if `only` is 0. The caller owns the JSON. */
void snapshots_print(FILE *out, const struct msg_snapshot_list_r *list, uint64_t only);
json_t *snapshots_json(const struct msg_snapshot_list_r *list, uint64_t only);
/* The age of the newest one, by the leader's clock `now_ns`; UINT64_MAX if there is none. */
uint64_t snapshots_newest_ms(const struct msg_snapshot_list_r *list, uint64_t only, int64_t now_ns);
unsigned snapshots_count_schedules(const struct msg_snapshot_list_r *list);
/* An array with the sums and the schedule of each directory, for the page. */
json_t *snapshot_dirs_json(const struct msg_snapshot_list_r *list, int64_t now_ns);

#endif
