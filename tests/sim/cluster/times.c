#include "config.h"
#include "tests/sim/cluster/times.h"

#include <inttypes.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/watch.h"
#include "tests/sim/cluster/workload.h"

#define NEAR_US       (20 * SECOND) /* a step that never goes back, and the skew of right clocks */
#define SETTLE_US     (90 * SECOND) /* a vote lasts a minute, and a mount must hear the result */
#define TRASH_KEEP_US DAY
enum { STAMP_TRIES = 60 }; /* one each second; a stamp may wait for the lease of a dead mount */

static struct {
    struct pause {
        uint64_t at_us, duration_us;
        struct pause *older;
    } * pauses;
    uint64_t passed_us;
    uint64_t outvoted_us;      /* when most clocks may last have been wrong; 0 = never */
    struct machine *deferring; /* see times_note_deferral */
} times;

static bool are_most_right(void)
{
    unsigned wrong = 0;
    for (unsigned i = 0; i < site.server_count; i++) {
        int64_t offset_us = site.servers[i]->host->wall_offset_us;
        wrong += offset_us < 0 || offset_us > (int64_t)NEAR_US;
    }
    return 2 * wrong < site.server_count;
}

static void note_pause(uint64_t duration_us)
{
    struct pause *p = xmalloc(sizeof *p);
    *p = (struct pause){world_now_us(), duration_us, times.pauses};
    times.pauses = p;
    times.passed_us += duration_us;
}

void times_pass(uint64_t duration_us)
{
    note_pause(duration_us);
    hosts_suspend(duration_us);
}

void times_skip(uint64_t duration_us)
{
    note_pause(duration_us);
    hosts_skip(duration_us);
}

uint64_t times_passed_us(void)
{
    return times.passed_us;
}

void times_set(struct host *h, int64_t by_us)
{
    bool were_right = are_most_right() && blame_is_quiet();
    for (unsigned i = 0; host_at(i); i++)
        if (!h || host_at(i) == h)
            host_at(i)->wall_offset_us += by_us;
    if (!were_right || !are_most_right())
        times.outvoted_us = world_now_us();
}

bool times_may_have_jumped(void)
{
    return times.outvoted_us != 0 || times.passed_us >= 6 * DAY;
}

bool times_trash_keeps(uint64_t removed_us)
{
    uint64_t age_us = world_now_us() - removed_us;
    for (const struct pause *p = times.pauses; p && p->at_us >= removed_us; p = p->older)
        age_us += p->duration_us;
    return age_us < TRASH_KEEP_US - NEAR_US;
}

/* A server that is down or cut off has no vote, so other faults may leave a wrong majority. */
static bool is_time_sure(void)
{
    return are_most_right() && !blame_has_fault_within(SETTLE_US) &&
           (times.outvoted_us == 0 || world_now_us() > times.outvoted_us + SETTLE_US);
}

void times_judge(const struct call *call, int64_t begun_us)
{
    bool dates = call->kind == CALL_mknod || call->kind == CALL_mkdir ||
                 call->kind == CALL_symlink || call->kind == CALL_link ||
                 (call->kind == CALL_create && (call->flags & OPEN_EXCLUSIVE));
    if (!dates || !is_time_sure())
        return;
    int64_t ctime_us = call->attr.ctime_ns / 1000;
    if (ctime_us < begun_us - (int64_t)NEAR_US || ctime_us > hosts_true_us() + (int64_t)NEAR_US)
        world_fail("%s %s gives a ctime that is wrong by %" PRId64 " s", mount_call_name(call),
                   call->name, (ctime_us - begun_us) / (int64_t)SECOND);
    count(EVENT_time_checked);
}

/* ---- D70: the times of synced writes ---- */

static struct sighting look_on(struct machine *client, uint64_t inode)
{
    struct call *getattr = CALL(getattr, .inode = inode);
    uint64_t at_us = world_now_us();
    bool has_seen = mount_call(client, getattr) == 0;
    return (struct sighting){has_seen ? client : NULL, getattr->attr, at_us};
}

struct sighting times_look(const struct machine *writer, uint64_t inode)
{
    return look_on(site.clients[writer == site.clients[0]], inode);
}

bool times_look_alike(const struct sighting *before)
{
    struct sighting now = look_on(before->client, before->attr.inode);
    return now.client && (now.attr.mtime_ns == before->attr.mtime_ns ||
                          now.attr.ctime_ns == before->attr.ctime_ns);
}

/* A read needs the delegation, and so waits for the writer or for the end of its session. */
static bool can_read(struct machine *client, uint64_t inode)
{
    uint8_t byte;
    struct call *open = CALL(open, .inode = inode, .flags = OPEN_READ);
    if (mount_call(client, open) != 0)
        return false;
    int status = mount_call(
        client, CALL(read, .inode = inode, .handle = open->handle, .size = 1, .data = &byte));
    (void)mount_call(client, CALL(release, .handle = open->handle));
    return status == 0;
}

/* Only a new leader may grant the delegation before it has stamped the file. */
bool times_judge_synced(const struct sighting *before)
{
    for (unsigned tries = 0; can_read(before->client, before->attr.inode); tries++) {
        if (!times_look_alike(before)) {
            count(EVENT_synced_write_noticed);
            return true;
        }
        if (watch.elected_us < before->at_us || tries == STAMP_TRIES)
            world_fail("a backup misses a synced write: inode %" PRIx64 " has its old times",
                       before->attr.inode);
        world_sleep_us(SECOND);
    }
    return false;
}

void times_note_deferral(struct machine *writer)
{
    count(EVENT_commit_deferred);
    times.deferring = writer;
}

struct machine *times_await_deferral(void)
{
    times.deferring = NULL;
    for (uint64_t end_us = world_now_us() + MINUTE; !times.deferring && world_now_us() < end_us;)
        world_sleep_us(20 * MS);
    return times.deferring;
}

/* ---- rows ---- */

bool days_pass(void)
{
    times_pass(world_one_in(2) ? world_between(HOUR, DAY) : world_between(DAY, 40 * DAY));
    return true;
}

static bool hold_wrong(struct host *h, uint64_t error_us)
{
    int64_t by_us = world_one_in(2) ? (int64_t)error_us : -(int64_t)error_us;
    world_note("sets the clock of %s by %" PRId64 " s", h ? h->name : "all",
               by_us / (int64_t)SECOND);
    times_set(h, by_us);
    rows_hold();
    times_set(h, -by_us);
    return true;
}

bool wrong_clock(void)
{
    struct machine *m = world_one_in(3)   ? watch.leader
                        : world_one_in(4) ? any_client()
                                          : any_server();
    return hold_wrong(m->host, world_below(world_one_in(2) ? 3 * DAY : 30 * YEAR));
}

/* A new leader takes a jump of up to a week for an outage. */
bool clocks_jump(void)
{
    return hold_wrong(NULL, world_between(30 * DAY, 15 * YEAR));
}
