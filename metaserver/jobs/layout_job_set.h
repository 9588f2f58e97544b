/* Checks a request for another layout, and carries it out for one inode. On the loop of a ready
 * leader. */
#ifndef CAIRN_METASERVER_JOBS_LAYOUT_JOB_SET_H
#define CAIRN_METASERVER_JOBS_LAYOUT_JOB_SET_H

#include "metaserver/fs/servers/job.h"
#include "metaserver/node/metaserver.h"

/* Handles meta_set_copies. */
void layout_job_on_set(struct metaserver *m, struct rpc_request *take_request);
/* -ERR_REFUSED if the table that the request gives this inode cannot be formed. */
int layout_job_check_request(struct metaserver *m, uint64_t inode, struct layout_request request,
                             struct err_text *why);
/* -ERR_REFUSED if a job gives some of these files another layout. The two would undo each other. */
int layout_job_check_jobs(struct metaserver *m, const struct job_copies *wanted,
                          struct err_text *why);

#endif
