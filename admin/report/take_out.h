/* The last steps of `target replace` and `server retire`: a drain with its progress, and the
 * removal. One thread. The functions print, return exit codes, and may be run again. */
#ifndef CAIRN_ADMIN_REPORT_TAKE_OUT_H
#define CAIRN_ADMIN_REPORT_TAKE_OUT_H

#include "admin/report/job_wait.h"

/* Starts the drain of w->set, or finds the one that runs. Completes `w` for job_wait. */
int take_out_begin(struct job_wait *w);
/* Removes the drained targets. The leader refuses while one has needed data. */
int take_out_end(struct blocking_client *client, const struct target_set *set);

#endif
