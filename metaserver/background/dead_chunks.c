/* Inventory checks: a target lists its chunks, and the leader replies with those that are *dead*,
 * which the target then deletes (docs/internals/placement.md, "Dead chunks"). This finds what the
 * queue of deletes has missed, such as the chunks of a writer that died before its commit.
 *
 * A wrong answer destroys data. So a listed replica or part is dead only in these cases, where a
 * shard is *good* if all its members are in sync, and have told this leader that they have lost
 * nothing:
 * - No file has its chunk, and none ever can (fs_chunk_is_dead). This answer stays true however
 *   late it arrives.
 * - Its chunk is packed now, and the bundle's shard is good.
 * - It is a replica of a cold chunk, or a part of another slot, and the cold shard is good.
 * - It is a part in another code than the chunk has, and the cold shard is good. This answer can
 *   become false, because the chunk may get that code later. A target therefore forgets the answer
 *   when it builds the part (E25).
 * - It is a part of a warm chunk, a target has listed a replica of that chunk, and the warm shard
 *   is good.
 *
 * As for a query, the leader must be sure to lead, and reads all that is applied. Nothing is dead
 * while hold_deletes is set, as after the restore of a backup.
 *
 * An uncommitted chunk of a file's present generation is not dead, because its writer may still
 * commit it. If the file has no writer, the leader raises the generation, and the next check finds
 * the chunk dead. */
#include "metaserver/background/dead_chunks.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/targets/targets.h"

enum {
    CHUNKS_MAX = 4096, /* of one request; about 10 ms of the loop */
    CHUNKS_PER_MS = 5, /* of all targets together; about 1 % of the loop */
    TRIED_MAX = 4096,  /* chunks with abandoned parts; then the leader forgets them all */
};

struct waiting_check {
    struct metaserver *m;
    struct rpc_request *request;
};

/* Only the registered process of a target that is up may ask. */
static int asker_check(const struct metaserver *m, const struct msg_inventory_check *ask)
{
    const struct target *t = shard_table_target(fs_shard_table(m->fs), ask->target);
    if (!t || t->incarnation != ask->incarnation || t->state != TARGET_UP)
        return -ERR_REFUSED;
    return ask->chunks.count <= CHUNKS_MAX ? 0 : -ERR_INVALID;
}

/* True if each member of the shard is in sync, and has lost nothing. */
static bool are_copies_good(const struct metaserver *m, uint8_t layout, uint32_t shard)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    const struct shard *s = shard_table_shard(t, layout, shard);
    bool are_good =
        layout_is_cold(layout)
            ? shard_cold_is_whole(s, layout)
            : s && shard_table_chain(t, layout, shard).insync_count >= layout_copies(layout);
    for (unsigned i = 0; are_good && i < layout_copies(layout); i++) {
        const struct target_report *h = targets_report(m, s->slot[i].target);
        are_good = h && h->has_figures && h->table_version >= s->changed_version &&
                   h->figures.lost_chunks == 0;
    }
    return are_good;
}

/* True if the target's present slot in the shard holds another part than this one, which is left
 * from a slot that it had before. */
static bool is_of_other_slot(const struct metaserver *m, uint32_t target,
                             const struct rec_chunk_ref *part)
{
    struct chunk_id id = part_chunk(&part->id);
    const struct shard *s = shard_table_shard(fs_shard_table(m->fs), part->layout, part->shard);
    int slot = s ? shard_cold_slot(s, part->layout, target) : -1;
    return slot >= 0 && stripe_part_at(&id, part->layout, (unsigned)slot) != part_number(&part->id);
}

/* True if a running job may be giving chunks this code, so that its parts may be new ones (E25).
 * Only the job's present rule matters, because a job drops its tries when its rule changes. */
static bool may_be_new_code(struct metaserver *m, uint8_t layout)
{
    unsigned count;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (const struct job *j = jobs; layout_is_cold(layout) && j < jobs + count; j++)
        if (job_is_running(j) && job_cools(j) &&
            fs_cold_rule_at(meta_view(m), j->of_copies.inode).layout == layout)
            return true;
    return false;
}

static bool is_bundle_good(struct metaserver *m, const struct sealed *member)
{
    struct chunk_id id = packed_bundle(&member->packed);
    struct bundle b;
    uint32_t shard = ring_shard_of_chunk(id.inode, id.index, fs_shard_table(m->fs)->shard_count);
    return fs_bundle(meta_view(m), &id, &b) &&
           are_copies_good(m, member->cold.layout != 0 ? member->cold.layout : b.layout, shard);
}

/* A warm chunk of which a target has listed a part. */
struct tried_chunk {
    uint8_t layout; /* of a replica that a target has listed since; 0 = none yet */
};

static struct tried_chunk *find_tried(const struct metaserver *m, const struct chunk_id *id)
{
    return map_get_bytes(&m->tried_chunks, slice_of(id, sizeof *id));
}

/* True if the row is a part of this warm chunk that no try needs (E9). A former leader can leave
 * such parts. The metadata alone does not prove that the replicas exist, because a restore without
 * some disks can take a cold chunk for warm. So the proof takes three listings: the part enters the
 * chunk in m->tried_chunks, a replica sets its layout there, and then the part is dead. */
static bool is_abandoned_part(struct metaserver *m, const struct chunk_id *id,
                              const struct rec_chunk_ref *row)
{
    struct tried_chunk *tried = find_tried(m, id);
    if (!layout_is_cold(row->layout)) {
        if (tried && !row->has_lost)
            tried->layout = row->layout;
        return false;
    }
    /* Parts of a bundle are never judged here: the packer makes them without a job, and aborts its
     * own failed tries. */
    if (chunk_id_is_bundle(id) || !chunk_is_sealed(meta_view(m), id) ||
        may_be_new_code(m, row->layout))
        return false;
    if (tried)
        return tried->layout != 0 && are_copies_good(m, tried->layout, row->shard);
    if (m->tried_chunks.count >= TRIED_MAX)
        map_release_and_free(&m->tried_chunks);
    (void)map_put_bytes(&m->tried_chunks, slice_of(id, sizeof *id), xcalloc(1, sizeof *tried));
    return false;
}

void dead_chunks_begin(struct metaserver *m)
{
    map_init(&m->tried_chunks, random_u64());
}

void dead_chunks_stop(struct metaserver *m)
{
    map_release_and_free(&m->tried_chunks);
}

static int is_dead_row(struct metaserver *m, uint32_t target, const struct rec_chunk_ref *row,
                       bool *ret_dead)
{
    struct chunk_id id = layout_is_cold(row->layout) ? part_chunk(&row->id) : row->id;
    struct sealed s;
    (void)fs_stored(meta_view(m), &id, &s);
    if (s.packed.bundle != 0) {
        *ret_dead = is_bundle_good(m, &s);
        return 0;
    }
    struct cold cold = s.cold;
    if (cold.layout == 0 && is_abandoned_part(m, &id, row)) {
        CHECK(layout_is_cold(row->layout)); /* the replicas are all that a warm chunk has */
        *ret_dead = true;
        return 0;
    }
    if (cold.layout == 0)
        return fs_chunk_is_dead(meta_view(m), &id, private_session(m, id.inode), ret_dead);
    /* The chunk is cold. Is the row something else than the part that this target should have? */
    bool is_other = cold.layout == row->layout ? is_of_other_slot(m, target, row)
                                               : !may_be_new_code(m, row->layout);
    /* A damaged part of an earlier code needs only a shard that is in sync. Its own damage counts
     * among the target's lost chunks, so the shard would never be good. */
    bool is_own_loss = row->has_lost && layout_is_cold(row->layout) && cold.layout != row->layout;
    *ret_dead =
        is_other && (is_own_loss ? shard_cold_is_whole(shard_table_shard(fs_shard_table(m->fs),
                                                                         cold.layout, row->shard),
                                                       cold.layout)
                                 : are_copies_good(m, cold.layout, row->shard));
    CHECK(!*ret_dead ||
          shard_cold_is_whole(shard_table_shard(fs_shard_table(m->fs), cold.layout, row->shard),
                              cold.layout));
    return 0;
}

static int find_dead(struct metaserver *m, const struct msg_inventory_check *ask,
                     struct rec_chunk_ref *dead, uint32_t *ret_count)
{
    struct rec_chunk_ref row;
    struct slice at = ask->chunks.raw;
    uint32_t count = 0;
    int status = 0;
    CHECK(!fs_config(m->fs, CONFIG_hold_deletes));
    while (status == 0 && rec_chunk_ref_next(&at, &row)) {
        bool is_dead = false;
        status = is_dead_row(m, ask->target, &row, &is_dead);
        if (status == 0 && is_dead)
            dead[count++] = row;
    }
    *ret_count = count;
    return status;
}

/* ---- uncommitted chunks ---- */

struct renewal {
    uint64_t term, inode;
};

static void on_renewed(struct metaserver *m, void *take_renewal, int status)
{
    struct renewal *r = take_renewal;
    (void)status; /* the next round tries again */
    if (m->leader_term == r->term)
        delegs_unpin(m, r->inode);
    free(r);
}

/* Raises the generation of each unused file that has an uncommitted chunk in the list. A writer
 * that has died, or a hostile one, has left that chunk (S36). The next check finds it dead. */
static void renew_files(struct metaserver *m, struct slice chunks)
{
    struct rec_chunk_ref row;
    if (space_refusal(m, false, MSG_file_renew) != 0)
        return;
    while (m->sessions && rec_chunk_ref_next(&chunks, &row)) {
        uint64_t inode = row.id.inode;
        if (!fs_chunk_is_uncommitted(meta_view(m), &row.id) || !delegs_is_unused(m, inode) ||
            delegs_pin(m, inode) != 0)
            continue;
        struct renewal *r = xmalloc(sizeof *r);
        *r = (struct renewal){m->leader_term, inode};
        changes_propose(m, MESSAGE(file_renew, .inode = inode, .generation = row.id.generation),
                        on_renewed, r);
    }
}

/* ---- the reply ---- */

/* How long the targets should take to list all their chunks once, so that the leader gets no more
 * than CHUNKS_PER_MS. */
static uint64_t round_ms(const struct metaserver *m)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    uint64_t chunks = 0;
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        chunks += h && t->targets[i].state == TARGET_UP ? h->figures.chunks : 0;
    }
    return chunks / CHUNKS_PER_MS;
}

static void answer(struct metaserver *m, struct rpc_request *take_request, bool is_confirmed)
{
    struct msg_inventory_check ask;
    struct msg_inventory_check_r r = {.term = m->leader_term, .index = meta_applied(m)};
    struct rec_chunk_ref *dead = NULL;
    if (!meta_is_ready(m) || meta_refresh_view(m) != 0) {
        meta_refuse(m, take_request);
        return;
    }
    int status = decode_inventory_check(take_request->body, &ask);
    if (status == 0)
        status = asker_check(m, &ask);
    if (status == 0 && !fs_config(m->fs, CONFIG_hold_deletes)) {
        dead = xcalloc(ask.chunks.count + 1, sizeof *dead);
        status = find_dead(m, &ask, dead, &r.dead.count);
        r.dead.items = dead;
        r.round_ms = round_ms(m);
    }
    if (!is_confirmed && !raft_driver_may_read(m->driver)) {
        meta_refuse(m, take_request); /* the lease ran out while the answer was built (R16) */
    } else if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
    } else {
        if (dead)
            renew_files(m, ask.chunks.raw);
        rpc_answer(take_request, MESSAGE_OF(inventory_check_r, &r));
    }
    free(dead);
}

static void on_read_ready(void *arg, int status)
{
    struct waiting_check *w = arg;
    if (status == 0)
        answer(w->m, w->request, true);
    else
        meta_refuse(w->m, w->request);
    free(w);
}

void dead_chunks_on_check(struct metaserver *m, struct rpc_request *take_request)
{
    if (meta_refresh_view(m) == 0 && raft_driver_may_read(m->driver)) {
        answer(m, take_request, false);
        return;
    }
    struct waiting_check *w = xmalloc(sizeof *w);
    *w = (struct waiting_check){m, take_request};
    raft_driver_read(m->driver, on_read_ready, w);
}
