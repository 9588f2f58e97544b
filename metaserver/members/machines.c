/* Metadata-only machines, and the handover of the leadership (machines.h).
 *
 * Such a machine has a metaserver and no disks, like a small third one beside two servers. No
 * target stands for it, so a row in the replicated state has its name and its maintenance. log_news
 * keeps these rows equal to what the metaservers report.
 *
 * These machines are taken to be slow, so they vote, but lead only while no other can. A leader on
 * such a machine, or with a disk that has become slow, *yields*: it hands over to the fit voter
 * with the longest log. */
#include "metaserver/members/machines.h"

#include "common/base/log.h"
#include "metaserver/members/member_list.h"
#include "metaserver/sessions/changes.h"

#include "common/base/banned.h"

enum {
    LOOK_EVERY_MS = 500,
    LAG_MAX = 1024, /* entries: a successor that lacks more would hold up all changes */
    /* A new leader waits until the last report of a stopped predecessor is stale. Each try that
     * does not last doubles the wait, so a sick successor costs few elections. */
    PAUSE_MIN_MS = 4000,
    PAUSE_MAX_MS = 256000,
    CALM_MS = 600000, /* after so long without a try, the wait is the shortest again */
};

static_assert((int)RAFT_ADDRESS_MAX < (int)FS_ADDRESS_SIZE, "a row has room for each address");

uint32_t machines_successor(struct metaserver *m)
{
    struct rec_meta_status metas[RAFT_MEMBERS_MAX];
    const struct rec_meta_status *best = NULL;
    uint64_t commit_index;
    unsigned count = member_list_fill(m, metas, &commit_index);
    for (const struct rec_meta_status *one = metas; one < metas + count; one++)
        if (one->node != m->options.id && one->voter && one->up && !one->joining &&
            !one->metadata_only && !one->in_maintenance && one->space_level == SPACE_OK &&
            one->slow_flush_ms == 0 && !raft_driver_is_late(m->driver, one->node) &&
            one->match_index + LAG_MAX > commit_index &&
            (!best || one->match_index > best->match_index))
            best = one;
    return best ? best->node : 0;
}

/* Hands the leadership over, if a successor exists and pause_ms has passed since the last try and
 * since this leader became ready. */
static void yield(struct metaserver *m, const char *why)
{
    uint64_t now_ms = loop_now_ms(), yielded_ms = m->machines.yielded_ms;
    if (yielded_ms == 0 || now_ms > yielded_ms + CALM_MS)
        m->machines.pause_ms = PAUSE_MIN_MS;
    uint64_t since_ms = yielded_ms > m->leader_ready_ms ? yielded_ms : m->leader_ready_ms;
    uint32_t to = now_ms >= since_ms + m->machines.pause_ms ? machines_successor(m) : 0;
    if (to == 0)
        return;
    m->machines.yielded_ms = now_ms;
    m->machines.pause_ms *= m->machines.pause_ms < PAUSE_MAX_MS ? 2 : 1;
    log_info("leader.yield", "to=m%u: %s", to, why);
    (void)raft_driver_transfer_to(m->driver, to);
}

static void on_logged(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    (void)status; /* what a row lacks is still news at the next look */
    m->machines.is_logging = false;
}

static void log_news(struct metaserver *m)
{
    struct rec_meta_status metas[RAFT_MEMBERS_MAX];
    struct fs_machine row;
    uint64_t commit_index;
    unsigned count = member_list_fill(m, metas, &commit_index);
    for (const struct rec_meta_status *one = metas; one < metas + count; one++) {
        struct slice name = one->metadata_only ? one->machine : slice_str("");
        if (slice_equal(name, slice_str(member_list_find_machine(m, one, &row) ? row.name : "")))
            continue;
        m->machines.is_logging = true;
        changes_propose(
            m, MESSAGE(meta_machine, .node = one->node, .address = one->address, .machine = name),
            on_logged, NULL);
        return;
    }
}

void machines_tick(struct metaserver *m)
{
    if (m->is_stopping || loop_now_ms() < m->machines.look_at_ms)
        return;
    m->machines.look_at_ms = loop_now_ms() + LOOK_EVERY_MS;
    if (!m->machines.is_logging && fs_level(m->fs) != 0 && space_of_cluster(m) != SPACE_NONE)
        log_news(m);
    if (!meta_is_ready(m))
        return;
    if (m->options.metadata_only)
        yield(m, "this server is metadata-only");
    else if (space_slow_flush_ms(m, (uint32_t)m->options.id) != 0)
        yield(m, "the disk of this server is slow");
}
