/* A made-up status, for the tests of health. */
#ifndef CAIRN_TESTS_UNIT_TOOLS_HEALTH_FIXTURE_H
#define CAIRN_TESTS_UNIT_TOOLS_HEALTH_FIXTURE_H

#include "tests/unit/tools/test_tools.h"
#include "admin/report/health.h"

enum { TARGETS_MAX = 40 };
extern struct rec_meta_status metas[3];
extern uint32_t meta_count;
extern struct rec_target_status targets[TARGETS_MAX];
extern unsigned target_count;
extern struct msg_status_r status;
extern struct msg_job_list_r job_list;
extern struct health_report judged; /* by the last call of judge */

/* Three metaservers and two disks, and nothing is wrong. */
void healthy(void);
/* Sends the status through the codec, and judges it. The lines last until the next call. */
struct health_report judge(void);
/* The report has one line, which begins with `code`. */
void expect_one(enum health health, const char *code);
/* True if the first line has the text. */
bool says(const char *text);
bool has_line(const struct health_report *r, const char *begin);

#endif
