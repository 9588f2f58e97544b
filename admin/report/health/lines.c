/* Keeps and prints the lines of a report of health (health.h). Each line begins with a code,
 * such as SERVER_DOWN. The code and the line's server identify a problem from one report to the
 * next. */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "admin/report/health.h"

#include "common/base/banned.h"

const char *health_name(enum health health)
{
    static const char *const names[] = {"HEALTH_OK", "HEALTH_WARN", "HEALTH_ERR"};
    return names[health];
}

/* Puts a line before line number `at`, and raises the health of the report to that of the line. */
void health_insert(struct health_report *r, unsigned at, const char *server, enum health health,
                   const char *text)
{
    if (health > r->health)
        r->health = health;
    r->lines = xrealloc(r->lines, (r->line_count + 1) * sizeof *r->lines);
    struct health_line *line = &r->lines[at];
    memmove(line + 1, line, (r->line_count++ - at) * sizeof *line);
    *line = (struct health_line){.health = health};
    (void)snprintf(line->server, sizeof line->server, "%s", server);
    (void)snprintf(line->text, sizeof line->text, "%s", text);
    line->code_size = (unsigned)strcspn(line->text, " ");
}

bool health_is_same(const struct health_line *a, const struct health_line *b)
{
    return strncmp(a->text, b->text, a->code_size + 1) == 0 && strcmp(a->server, b->server) == 0;
}

/* For a line that the report of `now` no longer has: true if its problem lasts, and has only
 * been merged into the line of its cause. That happens to a metaserver that is down, and to
 * degraded data. */
bool health_is_absorbed(const struct msg_status_r *now, const struct health_line *line)
{
    struct rec_meta_status m;
    char name[TARGET_NAME_MAX];
    for (struct slice at = now->metas.raw; rec_meta_status_next(&at, &m);) {
        (void)snprintf(name, sizeof name, "m%u", m.node);
        if (!m.up && strcmp(name, line->server) == 0)
            return true;
    }
    return now->shards_under > 0 &&
           (strncmp(line->text, "LAST_COPY ", line->code_size + 1) == 0 ||
            strncmp(line->text, "UNDER_REPLICATED ", line->code_size + 1) == 0);
}

/* Formats "42 % of the data", by bytes, or by shards if the leader knows no bytes. It rounds up,
 * and never gives 0 %. */
const char *health_share(const struct msg_status_r *s, uint64_t shards, uint64_t bytes,
                         char ret_text[TEXT_SIZE])
{
    uint64_t part = s->data_bytes ? bytes : shards;
    uint64_t all = s->data_bytes
                       ? s->data_bytes
                       : (uint64_t)s->shards_full + s->shards_under + s->shards_unavailable;
    unsigned percent = 1;
    while (percent < 100 && (double)percent * (double)all < (double)part * 100)
        percent++;
    (void)snprintf(ret_text, TEXT_SIZE, "%u %% of the data", all > 0 ? percent : 100);
    return ret_text;
}

void health_release(struct health_report *report)
{
    free(report->lines);
    *report = (struct health_report){.lines = NULL};
}

void health_print(FILE *out, const struct health_report *r, const char *first, const char *next)
{
    for (unsigned i = 0; i < r->line_count && i < HEALTH_PRINTED_MAX; i++)
        (void)fprintf(out, "%s%s\n", i == 0 ? first : next, r->lines[i].text);
    if (r->line_count > HEALTH_PRINTED_MAX)
        (void)fprintf(out, "%sand %u more; to list all disks, run: cairn disk ls\n", next,
                      r->line_count - HEALTH_PRINTED_MAX);
}
