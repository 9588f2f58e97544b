/* The line of health about quotas. */
#include <stdio.h>

#include "common/base/escape.h"
#include "tools/cli/text.h"
#include "tools/report/health.h"

#include "common/base/banned.h"

void health_judge_quotas(const struct msg_status_r *s, struct health_report *r)
{
    char path[80], text[HEALTH_LINE_MAX];
    if (s->quotas_nearly_full == 0)
        return;
    (void)escape_text(s->quota_path, path, sizeof path);
    (void)snprintf(text, sizeof text,
                   "QUOTA  %u %s used to %d %% or more, the fullest to %u %%%s%s; delete files "
                   "there, or raise the limit; see: cairn quota ls",
                   s->quotas_nearly_full,
                   text_plural(s->quotas_nearly_full, "quota is", "quotas are"), QUOTA_WARN_PERCENT,
                   s->quota_percent, path[0] ? ": " : "", path);
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}
