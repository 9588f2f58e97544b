/* One look at a cluster: its status, its jobs, and its health. `cairn status`, `cairn health` and
 * `cairn web` all show this, so they cannot disagree. One thread at a time. */
#ifndef CAIRN_ADMIN_REPORT_SURVEY_H
#define CAIRN_ADMIN_REPORT_SURVEY_H

#include <jansson.h>

#include "admin/requests/connect.h"
#include "admin/report/health.h"

struct survey {
    struct bytes status_bytes, job_bytes; /* what the lists point into */
    struct msg_status_r status;
    struct msg_job_list_r jobs; /* none when they cannot be had */
    struct health_report report;
};

/* Asks the leader, and each metaserver that is up. Blocks; the errors are those of status_fetch.
 * `s` is zeroed before, and released afterwards in any case. */
int survey_fetch(struct blocking_client *client, const char *cluster, struct survey *s,
                 struct err_text *why);
void survey_release(struct survey *s);

/* What `cairn status -o json` prints, and its list of problems. The caller owns the result. */
json_t *survey_json(const struct survey *s);
json_t *problems_json(const struct health_report *r);

/* How far the scrubs of the disks that hold data are. */
struct scrub_state {
    unsigned percent;
    uint64_t age_ms; /* since the round that ended first; UINT64_MAX = some disk has had none */
};
struct scrub_state scrub_state(const struct msg_status_r *s, const struct wire_figures *all);

uint64_t trash_age_ms(const struct msg_status_r *s); /* of its oldest name; 0 if it is empty */

#endif
