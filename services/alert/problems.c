/* Decides when the next alert is due (problems.h). The operator must hear of each problem that
 * lasts, and of its end, but a problem that flaps must not flood the mailbox.
 *
 * Each problem has two severities: `now`, from the last health report, and `told`, from the last
 * alert. An alert is due when they have differed for long enough. All times are multiples of
 * after_ms.
 *
 * - Bad news: `now` is worse than `told`. That time adds up in untold_ms, also over several short
 *   spells. After one after_ms the alert is *owed*, and stays owed until it is sent, even if the
 *   problem ends first.
 * - Good news: `now` is better than `told`, and has not changed for one after_ms. That time doubles
 *   with each recent end of the same problem. Good news also waits until all other changed problems
 *   have ended, so that one alert tells of a whole recovery.
 *
 * Several machines may send alerts. Each waits one more after_ms for each sender before it
 * (`rank`), so that usually only the first one sends.
 *
 * A problem may be missing from a report without having ended: the cluster gave no status, or the
 * line of a larger problem has absorbed it. It then counts neither as ended nor as getting worse.
 *
 * Invariant: a problem is forgotten only when it is over, the operator knows that, and no alert is
 * owed for it. `told` and is_owed are saved, so they survive a restart. */
#include "services/alert/problems.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

/* In units of after_ms, which is 30 s by default. */
enum {
    BLIP_FORGOTTEN = 2,  /* short spells add up, unless so much time lies between them */
    END_FORGOTTEN = 120, /* an ended problem is kept so long, to notice that it flaps */
    DOUBLINGS_MAX = 6,   /* so good news waits for 32 minutes at most */
};

void problems_release(struct problems *p)
{
    free(p->items);
    p->items = NULL;
    p->count = 0;
}

static struct problem *add(struct problems *p, const struct health_line *line)
{
    p->items = xrealloc(p->items, (p->count + 1) * sizeof *p->items);
    p->items[p->count] = (struct problem){.line = *line};
    return &p->items[p->count++];
}

/* Notes one line of the report. Of several lines for one problem, the worst counts. */
static void list_line(struct problems *p, const struct health_line *line)
{
    struct problem *one = NULL;
    if (line->health == HEALTH_OK ||
        (strncmp(line->text, "ALERT_", 6) == 0 && strcmp(line->server, p->machine) == 0))
        return;
    for (unsigned i = 0; i < p->count && !one; i++)
        if (health_is_same(&p->items[i].line, line))
            one = &p->items[i];
    one = one ? one : add(p, line);
    if (!one->is_listed || line->health > one->line.health)
        one->line = *line;
    one->is_listed = true;
}

/* The severity of a problem after a report. `status` is NULL if the cluster gave none. */
static enum health health_now(const struct problem *one, const struct msg_status_r *status)
{
    if (one->is_listed)
        return one->line.health;
    if (status && !health_is_absorbed(status, &one->line))
        return HEALTH_OK;
    return one->now < one->told ? one->now : one->told;
}

/* Gives the problem its new severity, and counts the time since the last report. False if the
 * problem can be forgotten. */
static bool advance(const struct problems *p, struct problem *one, enum health now, uint64_t now_ms)
{
    if (one->now > one->told && now > one->told)
        one->untold_ms += now_ms - p->seen_ms;
    if (now != one->now)
        one->changed_ms = now_ms;
    one->now = now;
    uint64_t steady_ms = now_ms - one->changed_ms;
    one->is_owed |= one->untold_ms >= (p->rank + 1) * p->after_ms;
    if (now <= one->told && steady_ms >= BLIP_FORGOTTEN * p->after_ms)
        one->untold_ms = 0;
    return now != HEALTH_OK || one->told != HEALTH_OK || one->is_owed ||
           steady_ms < END_FORGOTTEN * p->after_ms;
}

void problems_see(struct problems *p, const struct health_report *report,
                  const struct msg_status_r *status, uint64_t now_ms)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < p->count; i++)
        p->items[i].is_listed = false;
    for (unsigned i = 0; i < report->line_count; i++)
        list_line(p, &report->lines[i]);
    for (unsigned i = 0; i < p->count; i++)
        if (advance(p, &p->items[i], health_now(&p->items[i], status), now_ms))
            p->items[kept++] = p->items[i];
    p->count = kept;
    p->seen_ms = now_ms;
}

/* A problem that comes again and again must stay away twice as long each time. */
static bool has_ended(const struct problems *p, const struct problem *one)
{
    unsigned doublings = one->ends < DOUBLINGS_MAX ? one->ends : DOUBLINGS_MAX;
    return one->now < one->told &&
           p->seen_ms - one->changed_ms >= (p->rank + (1u << doublings)) * p->after_ms;
}

/* An owed alert goes out at once. Good news waits until nothing else is changing. */
bool problems_are_due(const struct problems *p)
{
    unsigned changed = 0, ended = 0;
    for (const struct problem *one = p->items; one < p->items + p->count; one++) {
        if (one->is_owed)
            return true;
        changed += one->now != one->told;
        ended += has_ended(p, one);
    }
    return ended > 0 && ended == changed;
}

void problems_mark_told(struct problems *p)
{
    for (unsigned i = 0; i < p->count; i++) {
        struct problem *one = &p->items[i];
        if (one->now == one->told && !one->is_owed)
            continue;
        one->ends += one->now <= one->told;
        one->told = one->now;
        one->is_owed = false;
        one->untold_ms = 0;
    }
}

/* Another sender may have seen a change up to one after_ms before this one. */
bool problems_may_be_told(const struct problems *p, uint64_t age_ms)
{
    for (const struct problem *one = p->items; one < p->items + p->count; one++)
        if ((one->now != one->told || one->is_owed) &&
            age_ms > p->seen_ms - one->changed_ms + p->after_ms)
            return false;
    return true;
}

enum health problems_health(const struct problems *p)
{
    enum health worst = HEALTH_OK;
    for (unsigned i = 0; i < p->count; i++)
        if (p->items[i].is_listed && p->items[i].now > worst)
            worst = p->items[i].now;
    return worst;
}

/* Only the first clause of a line: the others have times, which change with each look. */
json_t *problems_save(const struct problems *p)
{
    json_t *list = json_array();
    for (unsigned i = 0; i < p->count; i++) {
        const struct problem *one = &p->items[i];
        if (one->told != HEALTH_OK || one->is_owed)
            json_array_append_new(
                list,
                json_pack("{s:o s:o s:i s:b}", "text",
                          json_of_slice(slice_of(one->line.text, strcspn(one->line.text, ";"))),
                          "server", json_of_text(one->line.server), "told", (int)one->told,
                          "is_owed", one->is_owed));
    }
    return list;
}

void problems_load(struct problems *p, const json_t *saved, uint64_t now_ms)
{
    for (size_t i = 0; i < json_array_size(saved); i++) {
        const char *text, *server;
        int told, is_owed;
        if (json_unpack(json_array_get(saved, i), "{s:s s:s s:i s:b}", "text", &text, "server",
                        &server, "told", &told, "is_owed", &is_owed) != 0 ||
            told < HEALTH_OK || told > HEALTH_ERR)
            continue;
        struct health_report one_line = {.lines = NULL};
        health_insert(&one_line, 0, server, (enum health)told, text);
        struct problem *one = add(p, one_line.lines);
        health_release(&one_line);
        one->now = one->told = (enum health)told;
        one->is_owed = is_owed;
        one->changed_ms = now_ms;
    }
    p->seen_ms = now_ms;
}
