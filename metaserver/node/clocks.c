/* The cluster time is the median of the clocks of the machines. While more than half of the clocks
 * that are heard are right, a right one lies at or on each side of the median, so it is right, too.
 *
 * A machine has one vote, although it may run a metaserver and many targets. A clock is kept as its
 * distance from this host's uptime, so it stays valid between two reports, whatever happens to this
 * host's own wall clock.
 *
 * In each tick, `votes` gets one value for each machine that was heard in the last minute, and
 * the process follows their median. The clocks *agree* if more than half of all machines, silent
 * ones included, are within an hour of the median. For example, if three of five machines are
 * heard, and show 10:00, 10:01 and 15:00, the cluster time is 10:01. But only two of five are
 * near it, so nothing may be deleted for its age.
 *
 * If this process *stands still*, as on a suspended host, reports wait in its sockets. They show
 * the time at which it stopped, and get no vote, because they would turn the cluster time back.
 *
 * Two notes in the replicated state give a known earlier date: NOTE_CLOCK, which is renewed
 * daily, and NOTE_FOUNDED. */
#include "metaserver/node/clocks.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/checksum.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

#define KEPT_NS     INT64_C(60000000000)   /* a silent machine keeps its vote so long */
#define STILL_NS    (2 * KEPT_NS)          /* so long without a tick, the process stood still */
#define NOTE_AGE_NS (25 * CLOCKS_AGREE_NS) /* NOTE_CLOCK is renewed daily */
#define LOOK_NS     INT64_C(1000000000)    /* between two counts of the machines */
#define TIME_MAX_NS (INT64_MAX - INT64_C(1000000000000000000)) /* in 2230; leaves room to add */

enum { AWAITED_LEASES = 4 }; /* after a power cut, a disk waits one lease to register */

struct clock {
    int64_t booted_ns; /* what it showed when this host booted */
    int64_t heard_ns;  /* this host's uptime */
    uint64_t machine;
};

struct clocks {
    struct map metaservers; /* node -> struct clock */
    struct map hosts;       /* machine of targets -> struct clock */
    struct bytes votes;     /* of the last tick: booted_ns of each machine, ascending */
    int64_t median_ns;      /* one of them */
    int64_t agreed_ns;      /* the last median with which most machines agreed; 0 = none */
    int64_t looked_ns;      /* the uptime at which is_agreed was set */
    int64_t ticked_ns;      /* the uptime at which median_ns was set; 0 = never */
    int64_t stopped_ns;     /* the cluster time at which the last standstill began; 0 = none */
    uint64_t agreed_ms;     /* when they last agreed */
    bool is_agreed;
};

struct clocks *clocks_create(void)
{
    struct clocks *c = xcalloc(1, sizeof *c);
    map_init(&c->metaservers, 0);
    map_init(&c->hosts, 0);
    return c;
}

void clocks_destroy(struct clocks *c)
{
    if (!c)
        return;
    map_release_and_free(&c->metaservers);
    map_release_and_free(&c->hosts);
    bytes_release(&c->votes);
    free(c);
}

/* ---- hearing ---- */

/* A hash of the bare host name, which identifies the machine; never 0. `name` may have a zone
 * and a rack before it, and a domain behind it. */
static uint64_t machine_of(const char *name)
{
    const char *slash = strrchr(name, '/'), *host = slash ? slash + 1 : name;
    bool is_address = host[strspn(host, "0123456789.")] == '\0';
    return UINT64_C(1) << 32 |
           checksum_crc32(0, host, is_address ? strlen(host) : strcspn(host, "."));
}

/* The length of "HOST:" in HOST:PORT. */
static size_t host_size(struct slice address)
{
    size_t size = address.size;
    while (size > 0 && address.data[size - 1] != ':')
        size--;
    return size;
}

/* True if the target is on the machine of a metaserver. This compares addresses, because a
 * metaserver that is down has not told its name, and a chunkserver may have another name than its
 * host. */
static bool is_beside_member(const struct raft_config *config, const struct target *t)
{
    struct slice host = slice_of(t->address, host_size(slice_str(t->address)));
    for (const struct raft_server *s = config->servers; s < config->servers + config->count; s++) {
        size_t size = host_size(slice_of(s->address, s->address_size));
        if (slice_equal(host, slice_of(s->address, size)))
            return true;
    }
    return false;
}

static uint64_t distance_ns(int64_t a_ns, int64_t b_ns)
{
    return a_ns > b_ns ? (uint64_t)a_ns - (uint64_t)b_ns : (uint64_t)b_ns - (uint64_t)a_ns;
}

/* True if a report of this time has waited during a standstill. A clock that has itself stood still
 * passes for one, but only for a minute. */
static bool has_waited(struct clocks *c, int64_t wall_ns)
{
    if (c->ticked_ns != 0 && wall_uptime_ns() - c->ticked_ns > STILL_NS)
        c->stopped_ns = c->median_ns + c->ticked_ns;
    return c->stopped_ns != 0 && distance_ns(wall_ns, c->stopped_ns) <= KEPT_NS;
}

static void hear(struct map *all, uint64_t key, uint64_t machine, int64_t wall_ns)
{
    if (wall_ns <= 0 || wall_ns > TIME_MAX_NS)
        return;
    struct clock *clock = map_get(all, key);
    if (!clock) {
        clock = xmalloc(sizeof *clock);
        (void)map_put(all, key, clock);
    }
    int64_t uptime_ns = wall_uptime_ns();
    *clock = (struct clock){wall_ns - uptime_ns, uptime_ns, machine};
}

void clocks_hear_metaserver(struct metaserver *m, uint32_t node, const char *machine,
                            int64_t wall_ns)
{
    if (!has_waited(m->clocks, wall_ns) || node == m->options.id)
        hear(&m->clocks->metaservers, node, machine_of(machine), wall_ns);
}

void clocks_hear_target(struct metaserver *m, const struct target *t, int64_t wall_ns)
{
    if (has_waited(m->clocks, wall_ns))
        return;
    if (!is_beside_member(raft_driver_config(m->driver), t)) /* else the metaserver has the vote */
        hear(&m->clocks->hosts, machine_of(t->host), machine_of(t->host), wall_ns);
}

/* Removes one clock that has not been heard for KEPT_NS. One in each tick is enough, because
 * `vote` skips the others. */
static void forget_one_silent(struct map *all)
{
    int64_t since_ns = wall_uptime_ns() - KEPT_NS;
    MAP_EACH(e, all) {
        if (((const struct clock *)e->value)->heard_ns < since_ns) {
            free(map_remove(all, e->key));
            return;
        }
    }
}

/* ---- voting ---- */

static bool has_metaserver(const struct clocks *c, uint64_t machine)
{
    MAP_EACH(e, &c->metaservers)
        if (((const struct clock *)e->value)->machine == machine)
            return true;
    return false;
}

static void vote(struct clocks *c, const struct clock *clock, int64_t uptime_ns)
{
    if (clock->heard_ns >= uptime_ns - KEPT_NS)
        bytes_append(&c->votes, &clock->booted_ns, sizeof clock->booted_ns);
}

static int compare_times(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* An even number of clocks has two in the middle. The one counts that is nearer to the time that
 * was last agreed on. After a start that time lies in the past, so the earlier clock wins, unless
 * it is far behind. */
static int64_t break_tie(struct metaserver *m, int64_t early_ns, int64_t late_ns, int64_t uptime_ns)
{
    int64_t known_ns = m->clocks->agreed_ns;
    struct rec_note note;
    if (distance_ns(early_ns, late_ns) <= WALL_NEAR_NS)
        return early_ns;
    if (known_ns == 0 && (fs_get_note(meta_view(m), NOTE_CLOCK, &note) == 0 ||
                          fs_get_note(meta_view(m), NOTE_FOUNDED, &note) == 0))
        known_ns = note.time_ns - uptime_ns;
    return distance_ns(early_ns, known_ns) <= distance_ns(late_ns, known_ns) ? early_ns : late_ns;
}

/* The number of machines in the cluster: the metaservers, and the other hosts of targets. A
 * silent machine counts twice if its daemons have different addresses. That only makes agreement
 * harder. */
static size_t count_machines(const struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    const struct raft_config *config = raft_driver_config(m->driver);
    struct map hosts;
    map_init(&hosts, 0);
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        uint64_t machine = machine_of(t->host);
        if (t->state != TARGET_OUT && !has_metaserver(m->clocks, machine) &&
            !is_beside_member(config, t))
            (void)map_put(&hosts, machine, &hosts);
    }
    size_t count = hosts.count + config->count;
    map_release(&hosts);
    return count;
}

static bool do_most_agree(const struct metaserver *m)
{
    const struct clocks *c = m->clocks;
    const int64_t *votes = (const void *)c->votes.data;
    size_t agreeing = 0;
    for (size_t i = 0; i < c->votes.size / sizeof *votes; i++)
        agreeing += distance_ns(votes[i], c->median_ns) <= CLOCKS_AGREE_NS;
    return agreeing > count_machines(m) / 2;
}

void clocks_tick(struct metaserver *m)
{
    struct clocks *c = m->clocks;
    clocks_hear_metaserver(m, (uint32_t)m->options.id, space_machine(m), wall_now_ns());
    forget_one_silent(&c->metaservers);
    forget_one_silent(&c->hosts);
    int64_t uptime_ns = wall_uptime_ns(), before_ns = c->median_ns;
    bytes_clear(&c->votes);
    MAP_EACH(e, &c->metaservers)
        vote(c, e->value, uptime_ns);
    MAP_EACH(e, &c->hosts)
        if (!has_metaserver(c, e->key))
            vote(c, e->value, uptime_ns);
    int64_t *votes = (void *)c->votes.data;
    size_t count = c->votes.size / sizeof *votes;
    if (count == 0)
        return; /* the own clock shows 1970 or before */

    qsort(votes, count, sizeof *votes, compare_times);
    c->median_ns = break_tie(m, votes[(count - 1) / 2], votes[count / 2], uptime_ns);
    c->ticked_ns = uptime_ns;
    wall_follow(c->median_ns + uptime_ns);
    if (distance_ns(before_ns, c->median_ns) <= WALL_NEAR_NS && uptime_ns < c->looked_ns + LOOK_NS)
        return;
    c->looked_ns = uptime_ns;
    c->is_agreed = do_most_agree(m);
    if (c->is_agreed) {
        c->agreed_ns = c->median_ns;
        c->agreed_ms = loop_now_ms();
    }
}

bool clocks_agree(const struct metaserver *m)
{
    return m->clocks->is_agreed;
}

uint64_t clocks_unsure_ms(const struct metaserver *m)
{
    const struct clocks *c = m->clocks;
    uint64_t since_ms = c->agreed_ms > m->leader_ready_ms ? c->agreed_ms : m->leader_ready_ms;
    return c->is_agreed ? 0 : loop_now_ms() - since_ms;
}

bool clocks_are_awaited(struct metaserver *m)
{
    struct rec_note note;
    if (m->clocks->is_agreed ||
        loop_now_ms() >= m->leader_ready_ms + AWAITED_LEASES * m->options.lease ||
        fs_get_note(meta_view(m), NOTE_CLOCK, &note) != 0)
        return false;
    int64_t age_ns = wall_cluster_ns() - note.time_ns;
    return age_ns < 0 || age_ns > NOTE_AGE_NS;
}
