/* How far the wall clocks of hosts are from the cluster time. Pure. */
#ifndef CAIRN_ADMIN_REPORT_CLOCKS_H
#define CAIRN_ADMIN_REPORT_CLOCKS_H

#include "common/wire/codec.h"
#include "admin/text/text.h"
#include "admin/report/health.h"

/* No lease or timeout goes by the wall clock. But join lines and logs do. */
enum { SKEW_WARN_MS = 60000 };

/* "0.0 s", "+0.3 s", "-4m12s" */
const char *skew_text(int64_t skew_ms, char ret_text[TEXT_SIZE]);

struct skewed_clock {
    char who[TABLE_CELL_MAX]; /* "m2", "c1", "client web1"; harmless on a terminal */
    int64_t skew_ms;
};
/* The farthest clock among the servers that are up and the clients. False if it is within
 * SKEW_WARN_MS. */
bool clocks_find_skewed(const struct msg_status_r *s, struct skewed_clock *ret_clock);
/* Adds the line CLOCK_SKEW for that clock, CLOCK_JUMPED and CLOCK_UNKNOWN. */
void health_judge_clocks(const struct msg_status_r *s, struct health_report *r);

#endif
