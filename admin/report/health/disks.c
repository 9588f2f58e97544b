/* Health: disks that work, but that an operator must look at. */
#include <stdio.h>

#include "admin/report/health.h"

#include "common/base/banned.h"

void health_judge_disk(const struct msg_status_r *s, const struct rec_target_status *t,
                       struct health_report *r)
{
    char name[TARGET_NAME_MAX], text[HEALTH_LINE_MAX];
    (void)target_name(s, t->target, name);
    if (t->copy_address.size > 0) {
        (void)snprintf(text, sizeof text,
                       "DISK_COPIED  %s runs at %.*s, and a copy of it at %.*s is kept out; only "
                       "the first has the current data, even if it is the clone, so keep it, and "
                       "switch the second off",
                       name, (int)t->address.size, (const char *)t->address.data,
                       (int)t->copy_address.size, (const char *)t->copy_address.data);
        health_insert(r, r->line_count, name, HEALTH_WARN, text);
    }
    if (t->is_unfit && t->state == TARGET_UP) {
        (void)snprintf(text, sizeof text,
                       "DISK_UNFIT  %s has btrfs or ZFS, where overwrites need space, so it counts "
                       "as failed when it is full; replace it with a disk that has XFS: sudo cairn "
                       "disk replace %s DIRECTORY",
                       name, name);
        health_insert(r, r->line_count, name, HEALTH_WARN, text);
    }
}
