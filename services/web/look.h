/* What `cairn web` learns from asking the cluster once, and the rates between two such looks. */
#ifndef CAIRN_SERVICES_WEB_LOOK_H
#define CAIRN_SERVICES_WEB_LOOK_H

#include "admin/report/owners.h"
#include "admin/report/protection.h"
#include "admin/report/survey.h"

struct look {
    uint64_t at_ms; /* loop_now_ms, when the leader was asked */
    struct survey survey;
    struct bytes session_bytes;
    struct bytes quotas;      /* records quota_info */
    struct owner_list owners; /* sorted by usage; none if they are not known, or not for this key */
    struct msg_session_list_r session_list;
    struct bytes client_bytes;
    struct msg_client_list_r client_list;
    struct bytes snapshot_bytes;
    struct msg_snapshot_list_r snapshot_list;
    struct dir_summaries summaries; /* no rows if they are not known */
    /* The records of the two long lists, decoded once. */
    struct rec_target_status *disks;
    struct rec_session_info *sessions;
    unsigned disk_count, session_count;
};

/* Blocks. The caller owns the result. The errors are those of survey_fetch. */
int look_fetch(struct blocking_client *client, const char *cluster, struct look **ret_look,
               struct err_text *why);
void look_destroy(struct look *look);

/* What a disk or a session has done since the look `before`, which may be NULL. */
struct activity {
    uint64_t ms;           /* 0 = not known: it is new, was restarted, or was not heard */
    struct wire_load load; /* of a disk: its bytes, and the latency of its work */
    uint64_t resync_bytes; /* of a disk */
};
struct activity disk_activity(const struct look *now, const struct rec_target_status *disk,
                              const struct look *before);
struct activity session_activity(const struct rec_session_info *session, const struct look *before);

/* `amount` in `ms`, for each second, as a JSON number; null if `ms` is 0. */
json_t *rate_json(uint64_t amount, uint64_t ms);
/* The mean in microseconds; null for an empty histogram. */
json_t *mean_json(const struct wire_latency *l);

#endif
