/* The state of one conversion under way. Only conversion.c uses it, and explains the steps. */
#ifndef CAIRN_METASERVER_JOBS_CONVERSION_STATE_H
#define CAIRN_METASERVER_JOBS_CONVERSION_STATE_H

#include "common/base/list.h"
#include "metaserver/fs/cold/policy.h"

enum step { STEP_FOUND, STEP_PREPARING, STEP_READY, STEP_TRYING, STEP_COMMITTING };

struct conversion {
    struct list node;
    struct conversions *of; /* NULL: it is dropped, and its command's callback frees it */
    uint64_t key, term;
    enum step step;
    struct verdict plan;  /* as of step 2; from step 4 on as of that */
    struct chunk_id copy; /* that POLICY_COPY makes */
    bool is_pinned;
    bool has_output;   /* tasks may have written something that nothing names */
    uint8_t reason;    /* enum job_reason: why it is blocked; 0 = none */
    uint64_t moved_ms; /* when it last was not blocked */
    uint64_t found_ms, due_ms, pause_ms;
    unsigned tries, lost_tries;
    /* Of the present try. */
    uint64_t epoch; /* of its cold shard */
    unsigned tasks_left;
    uint64_t bytes;
    struct cold cold; /* as the first task has reported it */
};

#endif
