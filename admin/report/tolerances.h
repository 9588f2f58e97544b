/* What the data survives, as `cairn status` and health report it. */
#ifndef CAIRN_ADMIN_REPORT_TOLERANCES_H
#define CAIRN_ADMIN_REPORT_TOLERANCES_H

#include <jansson.h>

#include "admin/report/health.h"

/* True if an erasure code may use these replicas, although no directory has asked for them. */
bool tolerances_hold_indexes(const struct msg_status_r *s, uint8_t layout);
/* A line for each layout in use. */
void tolerances_print(FILE *out, const struct msg_status_r *s);
/* The caller owns the result. */
json_t *tolerances_json(const struct msg_status_r *s);
/* The part of health_judge about data that survives less than its policy asks for. */
void health_judge_tolerances(const struct msg_status_r *s, struct health_report *report);

#endif
