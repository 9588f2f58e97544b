/* The line of health about quotas. */
#include <stdio.h>

#include "common/base/escape.h"
#include "admin/text/text.h"
#include "admin/report/health.h"

#include "common/base/banned.h"

/* Only a note: a full quota stops one directory, as it should, and endangers nothing. */
void health_judge_quotas(const struct msg_status_r *s, struct health_report *r)
{
    char path[80], text[HEALTH_LINE_MAX], used[TEXT_SIZE], limit[TEXT_SIZE];
    char amounts[3 * TEXT_SIZE] = "", others[2 * TEXT_SIZE] = "";
    const char *(*format)(uint64_t, char[TEXT_SIZE]) = s->quota_is_files ? text_count : text_bytes;
    if (s->quotas_nearly_full == 0)
        return;
    (void)escape_text(s->quota_path, path, sizeof path);
    if (s->quota_limit > 0)
        (void)snprintf(amounts, sizeof amounts, " (%s of %s%s)", format(s->quota_used, used),
                       format(s->quota_limit, limit), s->quota_is_files ? " files" : "");
    if (s->quotas_nearly_full > 1)
        (void)snprintf(others, sizeof others, ", and %u more at %d %% or above",
                       s->quotas_nearly_full - 1, QUOTA_WARN_PERCENT);
    (void)snprintf(text, sizeof text,
                   "QUOTA  %s is at %u %% of its quota%s%s; %s; delete files there, or raise the "
                   "limit; see: cairn quota ls",
                   path[0] ? path : "a directory", s->quota_percent, amounts, others,
                   s->quota_percent >= 100 ? "further writes fail" : "writes fail at 100 %");
    health_insert(r, r->cluster_lines++, "", HEALTH_OK, text);
}
