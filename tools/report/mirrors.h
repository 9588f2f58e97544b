/* What a status says of mirrors: the cluster's role, the age of its copy, and its standbys. Any
 * thread. */
#ifndef CAIRN_TOOLS_REPORT_MIRRORS_H
#define CAIRN_TOOLS_REPORT_MIRRORS_H

#include "common/wire/mirror.h"
#include "tools/cli/json.h"
#include "tools/report/health.h"

/* All zero for a cluster without mirrors. The texts point into the status. */
struct rec_site mirrors_site(const struct msg_status_r *s);
/* "primary", "standby" and so on. */
const char *site_role_name(enum site_role role);
/* By the leader's clock. UINT64_MAX if `time_ns` is 0. */
uint64_t mirrors_age_ms(const struct msg_status_r *s, int64_t time_ns);
/* The age of this standby's copy, or else of the newest copy that a standby has. UINT64_MAX = none.
 */
uint64_t mirrors_best_age_ms(const struct msg_status_r *s);

/* One line for the source, and one for each standby; nothing without mirrors. `first` begins each.
 */
void mirrors_print(const struct msg_status_r *s, const char *first);
/* The caller owns the result. */
json_t *mirrors_json(const struct msg_status_r *s);
/* The part of health_judge about mirrors. */
void health_judge_mirrors(const struct msg_status_r *s, struct health_report *report);

#endif
