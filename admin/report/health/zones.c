/* The lines of health about zones (health.h): a zone that the leader cannot reach, and a zone
 * whose loss would cost the quorum.
 *
 * A zone is unreachable if each of its disks in use is *missed*, which means down or slow, while
 * a disk of another zone works. Slow disks count because the heartbeats of a zone whose link is
 * cut may still arrive through a relay in a third zone. One line then replaces those of all its
 * servers. */
#include <stdio.h>

#include "common/base/zone.h"
#include "admin/report/health.h"

#include "common/base/banned.h"

static bool is_in(const struct rec_target_status *t, struct slice zone)
{
    return slice_equal(zone_of_host(t->host), zone);
}

/* The zone of the disks on its machine has priority, because an operator may have set it by
 * hand. */
static struct slice zone_of_meta(const struct msg_status_r *s, const struct rec_meta_status *m)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state != TARGET_OUT && is_one_machine(m->address, t.address))
            return zone_of_host(t.host);
    return m->zone;
}

/* ---- a zone that is lost, or cut off ---- */

struct outage {
    uint32_t first;       /* the zone's first disk that is missed */
    bool is_whole;        /* all are missed, while a disk of another zone works */
    bool is_alive;        /* heartbeats still arrive, which the tie-breaker relays */
    bool has_two_servers; /* or more */
};

/* `first` is 0 if there is no outage, because a disk of the zone works, starts or hangs. */
static struct outage find_outage(const struct msg_status_r *s, struct slice zone)
{
    struct outage o = {.first = 0};
    struct rec_target_status t, first = {0};
    for (struct slice at = s->targets.raw; zone.size > 0 && rec_target_status_next(&at, &t);) {
        bool works = t.state == TARGET_UP && t.pace < PACE_SLOW;
        if (!is_in(&t, zone)) {
            o.is_whole |= works;
            continue;
        }
        if (works || t.start_phase || t.hang_ms)
            return (struct outage){.first = 0};
        if (t.state != TARGET_UP && (t.state != TARGET_DOWN || t.admin != TARGET_ACTIVE))
            continue;
        if (first.target == 0)
            first = t;
        o.is_alive |= t.state == TARGET_UP;
        o.has_two_servers |= !is_same_server(&first, &t);
    }
    o.first = first.target;
    return o;
}

static bool has_silent_meta(const struct msg_status_r *s, struct slice zone)
{
    struct rec_meta_status m;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (!m.up && slice_equal(zone_of_meta(s, &m), zone))
            return true;
    return false;
}

/* A zone with a single server is reported as that server being down or slow. The exception is if
 * the leader hears its disks but not its metaserver. That shows a cut link, because metaservers
 * use no relays. */
static bool is_unreachable(const struct msg_status_r *s, struct slice zone, struct outage *ret)
{
    *ret = find_outage(s, zone);
    return ret->first != 0 && ret->is_whole &&
           (ret->has_two_servers || (ret->is_alive && has_silent_meta(s, zone)));
}

bool health_zone_names_target(const struct msg_status_r *s, const struct rec_target_status *t)
{
    return (t->state == TARGET_UP ? t->pace >= PACE_SLOW
                                  : t->state == TARGET_DOWN && t->admin == TARGET_ACTIVE) &&
           is_unreachable(s, zone_of_host(t->host), &(struct outage){0});
}

bool health_zone_names_meta(const struct msg_status_r *s, const struct rec_meta_status *m)
{
    return is_unreachable(s, zone_of_meta(s, m), &(struct outage){0});
}

/* Is called for each missed target of an unreachable zone, and adds the line for the first. */
void health_judge_zone(const struct msg_status_r *s, const struct rec_target_status *t,
                       struct health_report *r)
{
    char text[HEALTH_LINE_MAX], name[TARGET_NAME_MAX];
    struct slice zone = zone_of_host(t->host);
    struct outage o = find_outage(s, zone);
    if (t->target != o.first)
        return;
    (void)snprintf(name, sizeof name, "%.*s", (int)zone.size, (const char *)zone.data);
    (void)snprintf(text, sizeof text, "ZONE_UNREACHABLE  zone %s %s; its clients cannot work; %s",
                   name,
                   o.is_alive ? "is running, but its link to the leader's zone is cut or very slow"
                              : "does not respond, so it has lost power or its network",
                   o.is_alive ? "repair the network between the zones"
                              : "start its servers, or repair the network between the zones");
    health_insert(r, r->line_count, name, HEALTH_WARN, text);
    r->lines[r->line_count - 1].costs_copies = true;
}

/* ---- the quorum ---- */

static bool has_disks_outside(const struct msg_status_r *s, struct slice zone)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state != TARGET_OUT && !is_in(&t, zone))
            return true;
    return false;
}

static unsigned count_voters_in(const struct msg_status_r *s, struct slice zone)
{
    struct rec_meta_status m;
    unsigned count = 0;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        count += m.voter && slice_equal(zone_of_meta(s, &m), zone);
    return count;
}

/* Fewer than three voters survive no loss at all, and have a line of their own. */
void health_judge_quorum_zone(const struct msg_status_r *s, struct health_report *r)
{
    char text[HEALTH_LINE_MAX];
    struct rec_meta_status m;
    for (struct slice at = s->metas.raw; r->metas >= 3 && rec_meta_status_next(&at, &m);) {
        struct slice zone = zone_of_meta(s, &m);
        unsigned count = zone.size > 0 ? count_voters_in(s, zone) : 0;
        if (2 * count < r->metas || !has_disks_outside(s, zone))
            continue;
        (void)snprintf(
            text, sizeof text,
            "QUORUM_IN_ZONE  %u of %u metaservers are in zone %.*s, so the cluster stops "
            "if that zone is lost; spread the metaservers over three zones; for the "
            "third, a small machine is enough: cairn join --metadata-only --zone NAME",
            count, r->metas, (int)zone.size, (const char *)zone.data);
        health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
        return;
    }
}
