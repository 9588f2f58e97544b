/* Checks requests to change a layout, which is a file's number of replicas and its class of disks.
 * Call these functions on the loop of a ready leader. */
#ifndef CAIRN_METASERVER_JOBS_LAYOUT_JOB_SET_H
#define CAIRN_METASERVER_JOBS_LAYOUT_JOB_SET_H

#include "metaserver/fs/servers/job.h"
#include "metaserver/node/metaserver.h"

/* Handles meta_set_copies. */
void layout_job_on_set(struct metaserver *m, struct rpc_request *take_request);
/* Returns -ERR_REFUSED if the layout that the request gives this inode has no shard table yet, and
 * too few targets are up to form one. */
int layout_job_check_request(struct metaserver *m, uint64_t inode, struct layout_request request,
                             struct err_text *why);
/* Returns -ERR_REFUSED if an existing job gives some of the same files another layout, because the
 * two changes would undo each other. */
int layout_job_check_jobs(struct metaserver *m, const struct job_copies *wanted,
                          struct err_text *why);

#endif
