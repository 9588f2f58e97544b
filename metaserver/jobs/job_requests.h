/* The requests of tools about jobs. On the loop of a ready leader. */
#ifndef CAIRN_METASERVER_JOBS_JOB_REQUESTS_H
#define CAIRN_METASERVER_JOBS_JOB_REQUESTS_H

#include "metaserver/node/metaserver.h"

/* The handlers of job_plan, job_list, code_plan, job_start and target_remove. */
void jobs_on_plan(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_list(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_code_plan(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_start(struct metaserver *m, struct rpc_request *take_request);
void jobs_on_remove(struct metaserver *m, struct rpc_request *take_request);

#endif
