/* The check of all files, in snapshots (F17). One thread. */
#ifndef CAIRN_ADMIN_CHECK_SNAPPED_H
#define CAIRN_ADMIN_CHECK_SNAPPED_H

#include "admin/check/examine.h"
#include "admin/check/spool.h"

/* All is borrowed. `is_first`: of the file's names in this snapshot. */
typedef void snapped_name_fn(void *arg, const struct file_report *report, const char *path,
                             bool is_first);
/* Examines the inodes that are keys of `suspect_files` as each snapshot has them. Calls `each` for
 * every name of a file that is damaged, differs, or is not checked. The reason of an error is in
 * d->why. */
int snapped_examine(struct disks *d, struct spool *spool, const struct map *suspect_files,
                    snapped_name_fn *each, void *arg);

#endif
