/* Finds slow chunkservers and disks (slow.h). A *trial* probes several servers at once. A *leg* is
 * one probe of one server, direct or relayed.
 *
 * Slow means much slower than the others, so a trial has two rounds:
 * 1. The leader probes each server directly. Ten times the median is the limit, but at least
 *    QUICK_MS. If even that limit is above LIMIT_MAX_MS, the leader's own link may be the cause,
 *    and nobody is called slow.
 * 2. It probes each server that has missed the limit again, through servers that have met it. A
 *    server is slow only if it fails here, too, and has sent a heartbeat meanwhile. Without one it
 *    may be dead, and its lease decides that.
 *
 * Disks need no probe. Heartbeats report their latency, and for how long they have completed
 * nothing.
 *
 * A verdict only sets `pace` in the target's report. The planner decides whether the server is put
 * aside (metaserver/cluster/aside.c). Verdicts end with the term. A new leader takes a target that
 * is aside for slow, and probes it after a minute.
 *
 * Invariants: at most one trial runs, and it has at most one target of each server.
 *
 * For example, five direct probes take 20, 25, 30, 40 and 900 ms. The median is 30 ms, so the limit
 * is 300 ms. The last server is probed again through two of the others, and is slow if both of
 * these probes miss the limit, too.
 *
 * A server that is *aside* serves only shards that have no other in-sync copy. In a target's report
 * (`h`), again_ms is the earliest time at which a probe can clear a slow target, and pause_ms the
 * wait that led to it. quick_ms is when it last passed a probe. disk_slow_ms is since when its disk
 * has been slow, or 0. */
#include "metaserver/targets/slow.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/rpc_client.h"
#include "metaserver/targets/targets.h"
#include "common/base/banned.h"

enum {
    TRIED_MAX = 8,       /* servers in one trial */
    TRIED_AGAIN_MAX = 3, /* for a slow server: so many probes are quick also at 10 Mbit/s */
    QUICK_MS = 300,      /* a probe within this time is never slow */
    TIMES = 10,          /* nor is one within this multiple of the median */
    LIMIT_MAX_MS = 1000, /* a higher limit means that all are slow, or the leader is */
    PAUSE_MS = 2000,     /* between trials, which add load to a busy server (B9) */
    BLIND_MAX = 4,   /* trials without a verdict, each of which but the first doubles that pause */
    FRESH_MS = 3000, /* a result is valid this long; an accuser has waited 4 s */
    AGAIN_MIN_MS = 60000, /* until a slow server is probed again; it doubles (B5) */
    AGAIN_MAX_MS = 3600000,
    DISK_MS = 100,               /* a disk is slow above this latency and TIMES the median, */
    DISK_SLOW_MS = 10000,        /* if that lasts this long */
    STALL_MS = SLOW_HANG_MS / 2, /* heartbeats are not in step: this disk may be the next to hang */
    HANG_AGAIN_MS = 5000,        /* a disk that has stalled once is soon tried again */
    HURRY_MS = 2000,             /* heartbeats are frequent for so long after a disk has stalled */
    NOT_BACK = UINT32_MAX,       /* as took_ms: no probe has returned */
};

struct leg {
    struct tried *tried;
    struct rpc_peer *rpc;
    uint64_t began_ms;
};

/* One server of a trial. took_ms is the time of its fastest leg. */
struct tried {
    struct trial *trial;
    uint32_t target, took_ms;
    uint64_t incarnation;                   /* when the trial began */
    struct leg legs[1 + ROUTE_HELPERS_MAX]; /* the first one goes directly */
    unsigned leg_count;
};

struct trial {
    struct metaserver *m;
    uint64_t began_ms;
    bool is_second;          /* in the second round, through relays */
    unsigned count, running; /* of `tried`; legs under way */
    uint32_t limit_ms;       /* set after the first round; 0 = no server can be called slow */
    struct tried tried[TRIED_MAX];
    struct loop_timer timer;
};

static const struct target *target_of(const struct trial *trial, unsigned i)
{
    return shard_table_target(fs_shard_table(trial->m->fs), trial->tried[i].target);
}

static void trial_end(struct trial *trial)
{
    trial->m->trial = NULL;
    loop_timer_stop(&trial->timer);
    for (unsigned i = 0; i < trial->count; i++)
        for (unsigned k = 0; k < trial->tried[i].leg_count; k++)
            rpc_peer_destroy(trial->tried[i].legs[k].rpc); /* may call on_leg once more */
    free(trial);
}

static void on_leg(void *arg, struct rpc_reply *reply)
{
    struct leg *leg = arg;
    struct trial *trial = leg->tried->trial;
    uint64_t took_ms = loop_now_ms() - leg->began_ms;
    if (trial->m->trial != trial)
        return; /* it is being ended */
    if (reply->status == 0 && took_ms < leg->tried->took_ms)
        leg->tried->took_ms = (uint32_t)took_ms;
    if (--trial->running == 0)
        loop_timer_start_ms(&trial->timer, 0);
}

static void start_leg(struct tried *tried, const struct target *target, const char *via)
{
    struct metaserver *m = tried->trial->m;
    CHECK(tried->leg_count < 1 + ROUTE_HELPERS_MAX);
    struct leg *leg = &tried->legs[tried->leg_count++];
    struct rpc_peer_options whom = {.address = target->address,
                                    .identity = &m->identity,
                                    .role = ROLE_CHUNK,
                                    .node = target->id};
    *leg = (struct leg){.tried = tried, .began_ms = loop_now_ms()};
    tried->trial->running++;
    leg->rpc = rpc_peer_try(m->loop, &whom, via, on_leg, leg);
}

/* ---- verdicts ---- */

/* Marks a target as slow, and sets the time of its next probe. The first wait is first_pause_ms.
 * Each relapse doubles it, unless the target was good for AGAIN_MAX_MS in between. A target that is
 * still slow at its probe waits AGAIN_MIN_MS more. A new verdict has the planner run at once. */
static void note_slow(struct metaserver *m, struct target_report *h, const struct target *t,
                      uint64_t first_pause_ms)
{
    uint64_t now_ms = loop_now_ms();
    bool is_new = h->pace != PACE_SLOW;
    if (is_new && !t->aside) {
        log_warn("target.slow",
                 "target=%u name=%s address=%s: this disk is much slower than the others", t->id,
                 t->name, t->address);
        bool was_long_good = h->pause_ms == 0 || now_ms > h->again_ms + AGAIN_MAX_MS;
        h->pause_ms =
            was_long_good || h->pause_ms * 2 < first_pause_ms ? first_pause_ms : h->pause_ms * 2;
        if (h->pause_ms > AGAIN_MAX_MS)
            h->pause_ms = AGAIN_MAX_MS;
    }
    h->pace = PACE_SLOW;
    if (is_new || now_ms >= h->again_ms)
        h->again_ms = now_ms + (is_new ? h->pause_ms : AGAIN_MIN_MS);
    m->plan_at_ms = is_new ? 0 : m->plan_at_ms;
}

/* Records a verdict for all targets of the probed server: they share its network path. A good probe
 * clears a slow target only if its wait is over, and its disk is not slow. */
static void note_verdict(struct trial *trial, unsigned i, bool is_slow)
{
    struct metaserver *m = trial->m;
    const struct shard_table *t = fs_shard_table(m->fs);
    const struct target *tried = target_of(trial, i);
    if (tried && tried->incarnation != trial->tried[i].incarnation)
        return; /* it has restarted meanwhile, and that is why it did not answer */
    for (unsigned k = 0; tried && k < t->target_count; k++) {
        struct target_report *h = map_get(&m->target_reports, t->targets[k].id);
        if (!h || !target_is_same_place(tried, &t->targets[k]))
            continue;
        if (!is_slow)
            h->quick_ms = loop_now_ms();
        /* A target without heartbeats is dead, not slow. Its lease will expire. */
        if (is_slow && h->heard_ms > trial->began_ms)
            note_slow(m, h, &t->targets[k], AGAIN_MIN_MS);
        else if (!is_slow && h->pace == PACE_SLOW && !h->disk_slow_ms &&
                 loop_now_ms() >= h->again_ms)
            h->pace = PACE_QUICK;
    }
}

static bool is_in_time(const struct trial *trial, unsigned i)
{
    return trial->tried[i].took_ms <= (trial->limit_ms ? trial->limit_ms : QUICK_MS);
}

static int compare_u32(const void *a, const void *b)
{
    const uint32_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/* True if the probed server is on the machine of this metaserver. */
static bool is_beside(const struct trial *trial, unsigned i, uint32_t node)
{
    const struct target *t = target_of(trial, i);
    const char *own = raft_driver_peer_address(trial->m->driver, node);
    const char *end = strrchr(own, ':');
    return t && end && strncmp(t->address, own, (size_t)(end - own) + 1) == 0;
}

/* True if the probe does not cross the leader's link. */
static bool is_local(const struct trial *trial, unsigned i)
{
    return is_beside(trial, i, (uint32_t)trial->m->options.id);
}

/* True if a server is silent together with the metaserver of its machine. The leader still hears a
 * quorum, so the path to that machine is cut, and its own link is not the cause. Servers on the
 * leader's machine may then serve as the measure (B24). */
static bool has_cut_path(const struct trial *trial)
{
    const struct raft_config *config = raft_driver_config(trial->m->driver);
    for (unsigned k = 0; k < config->count; k++) {
        uint32_t node = config->servers[k].id;
        if (node == trial->m->options.id || raft_driver_hears(trial->m->driver, node))
            continue;
        for (unsigned i = 0; i < trial->count; i++)
            if (trial->tried[i].took_ms == NOT_BACK && is_beside(trial, i, node))
                return true;
    }
    return false;
}

/* The time in ms above which a probe is slow. 0: none came back, or all are slow. A server on the
 * leader's machine is no measure: beside it, a slow link of the leader makes all others look slow
 * (B22).
 */
static uint32_t limit_of(const struct trial *trial)
{
    uint32_t took[TRIED_MAX];
    unsigned back = 0;
    bool counts_local = trial->count == 1 || has_cut_path(trial);
    for (unsigned i = 0; i < trial->count; i++)
        if (trial->tried[i].took_ms != NOT_BACK && (counts_local || !is_local(trial, i)))
            took[back++] = trial->tried[i].took_ms;
    if (back == 0)
        return 0;
    qsort(took, back, sizeof took[0], compare_u32);
    uint32_t limit_ms = took[back / 2] * TIMES;
    if (limit_ms > LIMIT_MAX_MS)
        return 0;
    return limit_ms < QUICK_MS ? QUICK_MS : limit_ms;
}

/* Probes server `i` again, relayed by fast servers on other machines. False: there is none. */
static bool try_through_others(struct trial *trial, unsigned i)
{
    const struct target *t = target_of(trial, i), *first = NULL;
    for (unsigned k = 0; t && k < trial->count && trial->tried[i].leg_count <= ROUTE_HELPERS_MAX;
         k++) {
        const struct target *other = target_of(trial, k);
        if (!other || !is_in_time(trial, k) || target_is_same_place(t, other) ||
            target_is_same_place(first, other))
            continue;
        first = other;
        start_leg(&trial->tried[i], t, other->address);
    }
    return first != NULL;
}

/* B3: true if a server has failed both rounds, and no heartbeat has shown it alive meanwhile. It
 * may be slow, too. So the others must not count as the only slow ones. */
static bool has_open_verdict(const struct trial *trial)
{
    for (unsigned i = 0; i < trial->count; i++) {
        const struct target_report *h = targets_report(trial->m, trial->tried[i].target);
        if (!is_in_time(trial, i) && trial->tried[i].leg_count > 1 && h &&
            h->heard_ms <= trial->began_ms)
            return true;
    }
    return false;
}

/* Ends a round, when all its legs are back or its time is up. After the second round, or if none is
 * needed, gives the verdicts. A server is called slow only if it was also probed through a relay
 * (leg_count > 1). */
static void on_timer(void *arg)
{
    struct trial *trial = arg;
    bool waits = false;
    if (!trial->is_second) {
        trial->is_second = true;
        trial->limit_ms = limit_of(trial);
        for (unsigned i = 0; trial->limit_ms && i < trial->count; i++)
            if (!is_in_time(trial, i))
                waits = try_through_others(trial, i) || waits;
    }
    if (waits) {
        loop_timer_start_ms(&trial->timer, trial->limit_ms);
        return;
    }
    /* Count the trials in a row that found no limit. slow_on_late then waits longer. */
    unsigned *blind = &trial->m->blind_trials;
    *blind = trial->limit_ms != 0 ? 0 : *blind + (*blind < BLIND_MAX);
    bool is_open = has_open_verdict(trial);
    for (unsigned i = 0; i < trial->count; i++)
        if (is_in_time(trial, i) || (trial->tried[i].leg_count > 1 && !is_open))
            note_verdict(trial, i, !is_in_time(trial, i));
    trial_end(trial);
}

/* ---- starting a trial ---- */

/* Adds a target, unless it is not heard, the trial is full, or its server is in the trial
 * already. */
static void trial_add(struct trial *trial, const struct target *t)
{
    const struct target_report *h = t ? targets_report(trial->m, t->id) : NULL;
    if (!h || trial->count == TRIED_MAX || !targets_is_heard(trial->m, t))
        return;
    for (unsigned i = 0; i < trial->count; i++)
        if (target_is_same_place(target_of(trial, i), t))
            return;
    trial->tried[trial->count++] = (struct tried){
        .trial = trial, .target = t->id, .took_ms = NOT_BACK, .incarnation = t->incarnation};
}

/* Probes these targets, and a varying choice of others for comparison, up to `most` in all. */
static void trial_begin(struct metaserver *m, const uint32_t *targets, unsigned count,
                        unsigned most)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct trial *trial = xcalloc(1, sizeof *trial);
    CHECK(!m->trial);
    m->trial = trial;
    trial->m = m;
    trial->began_ms = m->tried_ms = loop_now_ms();
    loop_timer_init(&trial->timer, m->loop, on_timer, trial);
    for (unsigned i = 0; i < count; i++)
        trial_add(trial, shard_table_target(t, targets[i]));
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target *other = &t->targets[(m->tried_ms + i) % t->target_count];
        if (!other->aside && trial->count < most)
            trial_add(trial, other);
    }
    loop_timer_start_ms(&trial->timer, QUICK_MS);
    for (unsigned i = 0; i < trial->count; i++)
        start_leg(&trial->tried[i], target_of(trial, i), "");
}

void slow_on_late(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_late late;
    struct msg_done_r done = {0};
    int status = decode_late(take_request->body, &late);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    struct chain_view chain = shard_table_chain(fs_shard_table(m->fs), late.layout, late.shard);
    rpc_answer(take_request, MESSAGE_OF(done_r, &done));
    /* Where all links are slow, requests are always late, and trials would fill the leader's. */
    uint64_t pause_ms = (uint64_t)PAUSE_MS << (m->blind_trials > 0 ? m->blind_trials - 1 : 0);
    if (!m->trial && chain.insync_count > 0 && loop_now_ms() >= m->tried_ms + pause_ms)
        trial_begin(m, chain.member, chain.insync_count, TRIED_MAX);
}

static bool is_quick(const struct metaserver *m, uint32_t target)
{
    const struct target_report *h = targets_report(m, target);
    return h && h->quick_ms && loop_now_ms() < h->quick_ms + FRESH_MS;
}

bool slow_may_accuse(struct metaserver *m, uint32_t reporter, uint32_t target)
{
    const uint32_t both[] = {reporter, target};
    if (is_quick(m, reporter) && is_quick(m, target))
        return true;
    if (!m->trial && loop_now_ms() >= m->tried_ms + PAUSE_MS)
        trial_begin(m, both, 2, TRIED_MAX);
    return false;
}

/* The median latency of the class's disks that have work; 0 = too few to compare. */
static uint32_t typical_disk_ms(const struct metaserver *m, unsigned disk_class)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    uint32_t *took = calloc(t->target_count + 1, sizeof *took);
    unsigned count = 0;
    CHECK(took != NULL);
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        if (h && h->disk_ms && !t->targets[i].aside && t->targets[i].disk_class == disk_class)
            took[count++] = h->disk_ms;
    }
    qsort(took, count, sizeof *took, compare_u32);
    uint32_t typical_ms = count > 1 ? took[(count - 1) / 2] : 0;
    free(took);
    return typical_ms;
}

/* Marks a target as slow if its disk has been slow for DISK_SLOW_MS. disk_ms 0 means that the disk
 * had no work. A target that is aside only tests its disk, and has no work to compare, so DISK_MS
 * alone judges it. */
static void judge_disk(struct metaserver *m, struct target_report *h, const struct target *t,
                       uint32_t typical_ms)
{
    uint64_t now_ms = loop_now_ms();
    bool is_slow = h->disk_ms > DISK_MS && (t->aside || h->disk_ms > typical_ms * TIMES);
    if (h->disk_ms == 0 || (typical_ms == 0 && !t->aside))
        return;
    if (!is_slow)
        h->disk_slow_ms = 0;
    else if (!h->disk_slow_ms)
        h->disk_slow_ms = now_ms;
    else if (now_ms >= h->disk_slow_ms + DISK_SLOW_MS && h->pace != PACE_SLOW)
        note_slow(m, h, t, AGAIN_MIN_MS);
}

/* True if disks of several servers stall together. The cause is then one that they share, and none
 * is blamed (B3). */
static bool do_several_stall(const struct metaserver *m)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    const char *host = NULL;
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        if (!h || h->silent_ms < STALL_MS || t->targets[i].state != TARGET_UP)
            continue;
        if (host && strcmp(host, t->targets[i].host) != 0)
            return true;
        host = t->targets[i].host;
    }
    return false;
}

/* Marks a target as slow if its disk has completed nothing for SLOW_HANG_MS (D22), provided that no
 * other server's disk stalls (`is_alone`). While the stall lasts, its next probe is put off, so
 * that the disk must first work for a while. */
static void judge_silence(struct metaserver *m, struct target_report *h, const struct target *t,
                          bool is_alone)
{
    uint64_t now_ms = loop_now_ms();
    if (h->silent_ms < STALL_MS || t->state != TARGET_UP)
        return;
    if (h->pace != PACE_SLOW && is_alone) {
        m->moving_until_ms = now_ms + HURRY_MS; /* clients wait: speed up the heartbeats */
        if (h->silent_ms >= SLOW_HANG_MS)
            note_slow(m, h, t, HANG_AGAIN_MS);
    }
    uint64_t again_ms = now_ms + (h->pause_ms ? h->pause_ms : HANG_AGAIN_MS);
    if (h->pace == PACE_SLOW && h->again_ms < again_ms)
        h->again_ms = again_ms;
}

void slow_tick(struct metaserver *m)
{
    uint32_t typical_ms[CLASS_COUNT];
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        typical_ms[i] = typical_disk_ms(m, i);
    bool is_alone = !do_several_stall(m);
    const struct shard_table *t = fs_shard_table(m->fs);
    uint64_t now_ms = loop_now_ms();
    for (unsigned i = 0; i < t->target_count; i++) {
        struct target_report *h = map_get(&m->target_reports, t->targets[i].id);
        if (!h)
            continue;
        bool is_aside = t->targets[i].aside;
        judge_silence(m, h, &t->targets[i], is_alone);
        judge_disk(m, h, &t->targets[i], typical_ms[t->targets[i].disk_class]);
        if (is_aside != (h->aside_ms != 0))
            h->aside_ms = is_aside ? now_ms : 0;
        if (is_aside && h->pace == PACE_UNKNOWN) { /* aside since before this leader */
            h->pace = PACE_SLOW;
            h->again_ms = now_ms + AGAIN_MIN_MS;
        }
        if (!m->trial && h->pace == PACE_SLOW && now_ms >= h->again_ms &&
            now_ms >= m->tried_ms + PAUSE_MS)
            trial_begin(m, &t->targets[i].id, 1, TRIED_AGAIN_MAX);
    }
}

void slow_stop(struct metaserver *m)
{
    if (m->trial)
        trial_end(m->trial);
}
