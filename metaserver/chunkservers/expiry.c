/* Expiry of the trash: from the leader's figures to the command. */
#include "metaserver/chunkservers/expiry.h"

#include <stdlib.h>

#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/chunkservers/targets.h"
#include "metaserver/cluster/trash_plan.h"
#include "metaserver/fs/job.h"

#include "common/base/banned.h"

struct expiry {
    struct trash_plan plan;
    uint64_t term; /* of the plan */
    bool is_proposing;
    struct loop_timer again; /* much is to go: the next command does not wait for the tick */
};

static void on_again(void *arg)
{
    if (meta_is_ready(arg))
        expiry_tick(arg);
}

struct expiry *expiry_create(struct metaserver *m)
{
    struct expiry *e = xcalloc(1, sizeof *e);
    loop_timer_init(&e->again, m->loop, on_again, m);
    return e;
}

void expiry_destroy(struct expiry *e)
{
    if (e)
        loop_timer_stop(&e->again);
    free(e);
}

static bool is_held_back(const struct metaserver *m)
{
    return fs_config(m->fs, CONFIG_hold_deletes) != 0; /* a purge would free nothing */
}

bool expiry_frees_space(const struct metaserver *m)
{
    struct fs_status counts;
    if (is_held_back(m))
        return false;
    if (m->expiry->term == m->leader_term)
        return m->expiry->plan.frees_space;
    fs_get_status(m->fs, &counts); /* a heartbeat has come before the first tick */
    return counts.trash_bytes > 0;
}

static struct trash_sight look(struct metaserver *m, const struct fs_status *counts)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    uint64_t in_checkpoints = 2 * counts->trash_names * TRASH_NAME_BYTES; /* the next two */
    struct trash_sight s = {.now_ms = loop_now_ms(),
                            .names = counts->trash_names,
                            .bytes = counts->trash_bytes,
                            .garbage_made = counts->garbage_made,
                            .garbage_done = counts->garbage_made - counts->garbage_count,
                            .has_leftovers = fs_has_leftovers(meta_view(m)),
                            .is_meta_tight = space_is_tight(m, in_checkpoints),
                            .meta_bytes = counts->store_bytes};
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_heard *h = targets_heard(m, t->targets[i].id);
        if (!h || !h->is_told || t->targets[i].state != TARGET_UP)
            continue;
        trash_sight_add(&s, &h->figures);
        s.is_refused = s.is_refused || h->lacks_space;
    }
    for (unsigned i = 0; i < m->plan->blocked_count; i++)
        s.is_refused = s.is_refused || m->plan->blocked[i].reason == JOB_NO_ROOM;
    return s;
}

/* Names that were removed before this time are too old. */
static int64_t old_before_ns(struct metaserver *m)
{
    uint64_t keep_ms = fs_trash_keep_ms(m->fs);
    int64_t now_ns = space_agreed_time_ns(m); /* T13 */
    if (keep_ms == 0)
        return INT64_MAX;
    return keep_ms < (uint64_t)now_ns / 1000000 ? now_ns - (int64_t)keep_ms * 1000000 : INT64_MIN;
}

/* One command at a time, so that clients' changes get in between. */
static void on_expired(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    m->expiry->is_proposing = false;
    if (status == 0)
        loop_timer_start_ms(&m->expiry->again, 1);
}

static void propose(struct metaserver *m)
{
    struct expiry *e = m->expiry;
    struct msg_trash_expire command = {.before_ns = old_before_ns(m),
                                       .names_max = e->plan.names_max,
                                       .bytes_max = e->plan.bytes_max};
    struct fs_status counts;
    struct bytes body = {0};
    int64_t oldest_ns;
    if (fs_trash_oldest(meta_view(m), &oldest_ns) != 0)
        return;
    fs_get_status(m->fs, &counts);
    if (oldest_ns >= command.before_ns && counts.trash_names <= command.names_max &&
        counts.trash_bytes <= command.bytes_max)
        return;
    encode_trash_expire(&body, &command);
    e->is_proposing = true;
    meta_propose_command(m, MSG_trash_expire, bytes_slice(&body), on_expired, NULL);
    bytes_release(&body);
}

void expiry_tick(struct metaserver *m)
{
    struct expiry *e = m->expiry;
    struct fs_status counts;
    if (e->term != m->leader_term || is_held_back(m))
        e->plan = (struct trash_plan){.phase = TRASH_IDLE};
    e->term = m->leader_term;
    if (e->is_proposing || is_held_back(m))
        return;
    fs_get_status(m->fs, &counts);
    struct trash_sight sight = look(m, &counts);
    bool was_purging = e->plan.phase == TRASH_PURGING, was_capped = e->plan.is_capped;
    trash_plan_step(&e->plan, &sight);
    if (!was_capped && e->plan.is_capped && sight.names > 0)
        log_warn("trash.short",
                 "names=%llu: the metaservers have little space, the oldest names go early",
                 (unsigned long long)sight.names);
    if (!was_purging && e->plan.phase == TRASH_PURGING)
        log_warn("trash.short", "names=%llu mib=%llu: space is short, the oldest names go early",
                 (unsigned long long)sight.names, (unsigned long long)sight.bytes >> 20);
    propose(m);
}
