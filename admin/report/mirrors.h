/* What a status says of mirrors: the cluster's role, the age of its copy, and its standbys. Any
 * thread. */
#ifndef CAIRN_ADMIN_REPORT_MIRRORS_H
#define CAIRN_ADMIN_REPORT_MIRRORS_H

#include "common/wire/mirror.h"
#include "admin/text/json.h"
#include "admin/report/health.h"

/* All zero for a cluster without mirrors. The texts point into the status. */
struct rec_site mirrors_site(const struct msg_status_r *s);
/* "primary", "standby" and so on. */
const char *site_role_name(enum site_role role);
/* By the leader's clock. UINT64_MAX if `time_ns` is 0. */
uint64_t mirrors_age_ms(const struct msg_status_r *s, int64_t time_ns);

/* Stands for all that this cluster knows about losses of its data; 0 = it knows of none. */
uint64_t mirrors_damage_stamp(const struct msg_status_r *s);
/* A standby's own copy, described as its source sees it. The texts point into the status. */
struct rec_standby mirrors_own_copy(const struct msg_status_r *s);
/* True if each mirrored file can be read there, as of complete_ns. */
bool mirrors_is_complete(const struct rec_standby *copy);
/* True if it has missed several rounds. */
bool mirrors_is_late(const struct msg_status_r *s, const struct rec_standby *copy);
/* The share of the source's bytes that it has, from 0 to 1; negative if that is not known. */
double mirrors_share(const struct rec_standby *copy);

enum { MIRRORS_TEXT_SIZE = 300 };
/* "all directories", or "only /a, /b (12 % of the data)". These return a text that is safe to
 * print. */
const char *mirrors_scope_text(const struct rec_standby *copy, char ret_text[MIRRORS_TEXT_SIZE]);
/* What is missing: "except for 3 files"; "" if it is complete. */
const char *mirrors_gaps_text(const struct rec_standby *copy, char ret_text[MIRRORS_TEXT_SIZE]);

/* One line for the source, and one for each standby; nothing without mirrors. `first` begins each.
 */
void mirrors_print(const struct msg_status_r *s, const char *first);
/* The caller owns the result. */
json_t *mirrors_json(const struct msg_status_r *s);
/* The part of health_judge about mirrors. */
void health_judge_mirrors(const struct msg_status_r *s, struct health_report *report);

#endif
