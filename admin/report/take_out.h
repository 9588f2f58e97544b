/* The last steps of `disk replace` and `server retire`: a drain with its progress, and the
 * removal. One thread. The functions print, return exit codes, and may be run again. */
#ifndef CAIRN_ADMIN_REPORT_TAKE_OUT_H
#define CAIRN_ADMIN_REPORT_TAKE_OUT_H

#include "admin/report/job_wait.h"

/* Starts the drain of w->set, or finds the one that runs. Completes `w` for job_wait. */
int take_out_begin(struct job_wait *w);
/* Removes the drained targets. The leader refuses while one has needed data. */
int take_out_end(struct blocking_client *client, const struct target_set *set);

/* True while files are damaged, or may be. A disk without slots may then have the last good copy
 * of a chunk as a stray, although no target reports a loss (D32). */
bool take_out_must_keep(const struct msg_status_r *s);
/* Prints that the named servers or disks must not be erased yet. */
void take_out_say_keep(const char *names);

#endif
