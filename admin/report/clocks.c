/* How far the wall clocks of hosts are from the cluster time. */
#include "admin/report/clocks.h"

#include <string.h>

#include "common/base/escape.h"

#include "common/base/banned.h"

static uint64_t distance_ms(int64_t skew_ms)
{
    return skew_ms < 0 ? -(uint64_t)skew_ms : (uint64_t)skew_ms;
}

const char *skew_text(int64_t skew_ms, char ret_text[TEXT_SIZE])
{
    char duration[TEXT_SIZE];
    const char *sign = distance_ms(skew_ms) < 100 ? "" : skew_ms < 0 ? "-" : "+";
    (void)snprintf(ret_text, TEXT_SIZE, "%s%.30s", sign,
                   text_duration(distance_ms(skew_ms), duration));
    return ret_text;
}

static void compare(struct skewed_clock *worst, const char *kind, struct slice name,
                    int64_t skew_ms)
{
    if (distance_ms(skew_ms) <= distance_ms(worst->skew_ms))
        return;
    size_t used = strlen(kind);
    memcpy(worst->who, kind, used);
    (void)escape_text(name, worst->who + used, sizeof worst->who - used);
    /* A client chooses its name, and words in it could pass for advice. */
    worst->who[used + strcspn(worst->who + used, " ")] = '\0';
    worst->skew_ms = skew_ms;
}

bool clocks_find_skewed(const struct msg_status_r *s, struct skewed_clock *ret_clock)
{
    struct skewed_clock worst = {.skew_ms = SKEW_WARN_MS};
    struct rec_meta_status m;
    struct rec_target_status t;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);) {
        char name[TEXT_SIZE];
        (void)snprintf(name, sizeof name, "m%u", m.node);
        compare(&worst, "", slice_str(name), m.up ? m.skew_ms : 0);
    }
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        compare(&worst, "", t.name, t.state == TARGET_UP ? t.skew_ms : 0);
    compare(&worst, "client ", s->skewed_client, s->client_skew_ms);
    if (worst.skew_ms != SKEW_WARN_MS)
        *ret_clock = worst;
    return worst.skew_ms != SKEW_WARN_MS;
}

static void judge_jump(const struct msg_status_r *s, struct health_report *r)
{
    char left[TEXT_SIZE], text[HEALTH_LINE_MAX];
    if (s->expiry_held_ms == 0)
        return;
    (void)snprintf(text, sizeof text,
                   "CLOCK_JUMPED  the cluster time has jumped, or the cluster was off for over a "
                   "week, so the trash and old snapshots are kept for %s more; check the date on "
                   "the servers, and then run: cairn cluster accept-time",
                   text_duration(s->expiry_held_ms, left));
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

static void judge_agreement(const struct msg_status_r *s, struct health_report *r)
{
    enum { UNSURE_WARN_MS = 3600000 };
    if (s->clocks_unsure_ms >= UNSURE_WARN_MS)
        health_insert(r, r->cluster_lines++, "", HEALTH_WARN,
                      "CLOCK_UNKNOWN  half of the servers are down or have a wrong clock, so the "
                      "trash and old snapshots do not expire; start the servers, and run NTP");
}

void health_judge_clocks(const struct msg_status_r *s, struct health_report *r)
{
    struct skewed_clock clock;
    char skew[TEXT_SIZE], text[HEALTH_LINE_MAX];
    judge_jump(s, r);
    judge_agreement(s, r);
    if (!clocks_find_skewed(s, &clock))
        return;
    (void)snprintf(text, sizeof text,
                   "CLOCK_SKEW  the clock of %s differs by %s from the cluster time; "
                   "run NTP on that host",
                   clock.who, skew_text(clock.skew_ms, skew));
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}
