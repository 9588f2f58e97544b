/* See health_fixture.h. */
#include "tests/unit/tools/health_fixture.h"

#include <string.h>

#include "common/base/banned.h"

struct rec_meta_status metas[3];
uint32_t meta_count;
struct rec_target_status targets[TARGETS_MAX];
unsigned target_count;
struct msg_status_r status;
struct msg_job_list_r job_list;
struct health_report judged;

void healthy(void)
{
    meta_count = 3;
    for (unsigned i = 0; i < 3; i++)
        metas[i] = (struct rec_meta_status){
            .voter = 1, .node = i + 1, .address = slice_str("127.0.0.1:7001"), .up = 1};
    job_list = (struct msg_job_list_r){.jobs = {.count = 0}};
    target_count = 2;
    for (unsigned i = 0; i < 2; i++)
        targets[i] = (struct rec_target_status){.target = i + 1,
                                                .name = slice_str(i ? "c2" : "c1"),
                                                .address = slice_str("127.0.0.1:7101"),
                                                .state = TARGET_UP,
                                                .figures.bytes_total = 1000,
                                                .figures.bytes_used = 100,
                                                .figures.crc_errors = 2};
    status = (struct msg_status_r){.copies = 2, .shard_count = 8, .shards_full = 8};
}

struct health_report judge(void)
{
    struct bytes bytes = {0}, job_bytes = {0};
    struct msg_job_list_r jobs;
    struct msg_status_r decoded;
    health_release(&judged);
    status.metas = (struct wire_list){.count = meta_count, .items = metas};
    status.targets = (struct wire_list){.count = target_count, .items = targets};
    encode_status_r(&bytes, &status);
    CU_ASSERT_EQUAL(decode_status_r(bytes_slice(&bytes), &decoded), 0);
    encode_job_list_r(&job_bytes, &job_list);
    CU_ASSERT_EQUAL(decode_job_list_r(bytes_slice(&job_bytes), &jobs), 0);
    health_judge_with_jobs(&decoded, &jobs, &judged);
    bytes_release(&job_bytes);
    bytes_release(&bytes);
    return judged;
}

void expect_one(enum health health, const char *code)
{
    struct health_report r = judge();
    CU_ASSERT_EQUAL(r.health, health);
    CU_ASSERT_EQUAL(r.line_count, 1);
    CU_ASSERT_EQUAL(strncmp(r.lines[0].text, code, strlen(code)), 0);
    CU_ASSERT_EQUAL(r.lines[0].health, health);
    CU_ASSERT_EQUAL(r.lines[0].code_size, strcspn(code, " "));
}

bool says(const char *text)
{
    struct health_report r = judge();
    return strstr(r.lines[0].text, text) != NULL;
}

bool has_line(const struct health_report *r, const char *begin)
{
    for (unsigned i = 0; i < r->line_count; i++)
        if (strncmp(r->lines[i].text, begin, strlen(begin)) == 0)
            return true;
    return false;
}
