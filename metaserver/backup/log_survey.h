/* What the log of a metaserver holds, before Raft has taken it. Any thread. */
#ifndef CAIRN_METASERVER_BACKUP_LOG_SURVEY_H
#define CAIRN_METASERVER_BACKUP_LOG_SURVEY_H

#include "metaserver/node/metaserver.h"

struct log_survey {
    uint64_t index, term;       /* of the last entry */
    struct raft_config config;  /* in force there */
    uint64_t applied_index;     /* without a database: that of the checkpoint */
    struct raft_config applied; /* in force there */
    int64_t time_ns;            /* of the last change; 0 = not in the log */
    /* The log contradicts the checkpoint, and counts as empty. The last process then died after it
     * installed a checkpoint, and before it reset the log (R9). */
    bool is_overruled;
};

struct log_survey log_survey_take(const struct metaserver *m);

#endif
