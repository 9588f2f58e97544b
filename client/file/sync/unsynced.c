/* Remembers the chunks that this client has written and never synced, also after their file is
 * closed. An fsync through a later open (`sync FILE`) then makes them stable too, or reports that a
 * power cut has taken them.
 *
 * Detecting a loss. Each chunk's state has the epoch of its shard at the oldest unsynced write. A
 * power cut raises the shard's `forgot_epoch`, and writes of lower epochs are then *forgotten*:
 * they may be lost. The client checks for that with each new shard table and chunk map, and keeps
 * the result in `is_forgotten`. `forgot_sum`, the sum over all shards, changes with any such loss.
 *
 * Dropping the states. Chunkservers flush by themselves within seconds. So the states of a closed
 * file *age* in a list, until a *round* proves that they are on the disks. Keep-alive replies drive
 * the steps of a round:
 * 1. QUEUED: the commits of the aging files may still be in the write-behind queue.
 * 2. ANSWERED: the leader has them, so the next reply names a log index that covers them.
 * 3. FLUSHING: the round waits until the leader's *clean index* reaches that index. All shards have
 *    then flushed the writes from before it.
 * 4. end_round drops the states that were aging when the round began, unless they may be lost.
 *
 * If too many files age, the oldest is evicted, and only a *loss bit* remains (core/loss_bits.h).
 * It says that the file has lost writes, or that a power cut in any shard counts as a loss for it.
 *
 * keep_inode writes a change to the ledger, for a successor of the mount. */
#include <stdlib.h>

#include "client/core/kept.h"
#include "client/core/loss_bits.h"
#include "client/core/table.h"
#include "client/file/data.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "common/ring/shard_table.h"

#include "common/base/banned.h"

static void stop_aging(struct client *c, struct inode_writes *w)
{
    c->inodes.aging_count -= !list_empty(&w->node);
    list_remove(&w->node);
}

static void start_aging(struct client *c, struct inode_writes *w)
{
    stop_aging(c, w);
    CHECK(w->chunks.count > 0);
    w->round = c->data->flush_round.number;
    list_append(&c->inodes.aging, &w->node);
    c->inodes.aging_count++;
}

static struct inode_writes *oldest(const struct client *c)
{
    return CONTAINER_OF(c->inodes.aging.next, struct inode_writes, node);
}

static void drop_writes(struct client *c, struct inode_writes *w)
{
    CHECK(w->owner->writes == w && (w->chunks.count == 0 || !list_empty(&w->node)));
    stop_aging(c, w);
    chunk_states_release(&w->chunks);
    w->owner->writes = NULL;
    client_inode_tidy(c, w->owner);
    free(w);
}

static struct chain_view chain_of(const struct shard_table *table, uint64_t inode, uint32_t index,
                                  uint8_t layout)
{
    return shard_table_chain(table, layout, ring_shard_of_chunk(inode, index, table->shard_count));
}

/* True if a power cut has taken the state's writes, by its mark or by the present shard table. */
bool unsynced_is_forgotten(const struct client *c, uint64_t inode, const struct chunk_state *state)
{
    struct chain_view chain =
        chain_of(client_shard_table(c), inode, state->index, state->unsynced_layout);
    return state->is_forgotten ||
           (state->unsynced_epoch != 0 && state->unsynced_epoch < chain.forgot_epoch);
}

static void mark_forgotten(struct client *c, struct inode_writes *w)
{
    bool is_news = false;
    CHUNK_STATES_EACH(state, &w->chunks)
        if (state->unsynced && !state->is_forgotten &&
            unsynced_is_forgotten(c, w->owner->number, state))
            is_news = state->is_forgotten = true;
    if (is_news)
        keep_inode(c, w->owner->number);
}

/* Marks the writes that a new shard table shows as lost. That cannot wait for the fsync: a change
 * of replicas copies what the power cut has left, and the old layout's shards may then go (D42). */
void unsynced_table_changed(struct client *c)
{
    const struct shard_table *table = client_shard_table(c);
    uint64_t sum = 0;
    LAYOUT_EACH(layout) {
        c->table.forgot_sums[layout] = 0;
        for (uint32_t i = 0; table->shards[layout] && i < table->shard_count; i++)
            c->table.forgot_sums[layout] += table->shards[layout][i].forgot_epoch;
        sum += c->table.forgot_sums[layout];
    }
    if (sum == c->table.forgot_sum)
        return;
    c->table.forgot_sum = sum;
    loss_bits_settle(c, 0);
    LIST_EACH_OF(struct inode_writes, w, &c->inodes.aging, node)
        mark_forgotten(c, w);
    LIST_EACH_OF(struct client_file, f, &c->inodes.files, node)
        if (f->data)
            mark_forgotten(c, f->owner->writes);
}

static void remember_map(struct inode_writes *w)
{
    const struct chunk_map *map = &w->owner->map;
    w->forgot_sum = map->forgot_sum;
    w->generation = map->generation;
    w->was_unflushed = map->unflushed_news != 0;
}

/* True if the file has moved to another layout, and its old shards have lost writes. A mount that
 * has slept has not seen that in a shard table, so the leader keeps their `forgot_epoch` with the
 * file. Another chunk's shard may cause a false alarm. */
static bool is_left_behind(const struct client_file *f, const struct chunk_state *state,
                           uint64_t forgot_epoch)
{
    return state->unsynced_layout != file_map(f)->layout && state->unsynced_epoch < forgot_epoch;
}

/* True if the leader has cut the file since the last map, and the chunk is gone. The file may have
 * grown again, so another chunk may be in its place. */
static bool is_cut_off(const struct client_file *f, const struct chunk_state *state,
                       uint32_t cut_generation)
{
    struct chunk_place place = file_locate(f, (uint64_t)state->index * CHUNK_SIZE);
    uint32_t known = f->owner->writes->generation;
    return known < cut_generation &&
           (!place.exists || place.has_origin || place.id.generation > known);
}

/* A new chunk map has come. Marks the writes that it shows as lost. `cut_generation` is the file's
 * generation after its last cut, or 0. */
void unsynced_see_map(struct client_file *f, uint64_t forgot_epoch, uint32_t cut_generation)
{
    struct inode_writes *w = f->owner->writes;
    bool is_table_old = f->c->table.heard > f->c->table.version;
    bool has_left_a_loss =
        forgot_epoch != 0 && loss_bits_may_have_moved(f->c, f->inode, file_map(f)->layout);
    if (loss_bits_is_maybe_lost(f->c, f->inode) &&
        (has_left_a_loss || (cut_generation != 0 && is_table_old)))
        loss_bits_lose(f->c, f->inode);
    if (!w || file_map(f)->generation == 0) /* a successor begins with an empty map */
        return;
    CHUNK_STATES_EACH(state, &w->chunks)
        if (state->unsynced &&
            (is_left_behind(f, state, forgot_epoch) || is_cut_off(f, state, cut_generation)))
            state->is_forgotten = true;
    remember_map(w);
    keep_inode(f->c, f->inode);
}

/* True if the file had an unflushed tail, a shard has lost writes since, and this client has
 * written beyond the first chunk. The leader's cut of an earlier chunk takes the later ones, even
 * if they are on the disks, and only the next map tells whether it has (D51). */
static bool may_be_cut(const struct client *c, const struct inode_writes *w)
{
    return w->was_unflushed && w->forgot_sum != c->table.forgot_sum &&
           w->chunks.items[w->chunks.count - 1]->index > 0;
}

/* True if the round that began at `table_version` proves these writes stable. Lost writes stay,
 * because an fsync must report them (D33). As a precaution, the writes to a shard that has changed
 * during the round, or whose head is down, wait for the next round. */
static bool is_proven_stable(const struct shard_table *table, const struct inode_writes *w,
                             uint64_t table_version)
{
    if (table->version == 0)
        return true;
    CHUNK_STATES_EACH(state, &w->chunks) {
        struct chain_view chain =
            chain_of(table, w->owner->number, state->index, state->unsynced_layout);
        if (state->is_forgotten)
            return false;
        if (chain.insync_count == 0) /* its table is gone: the file was copied, and synced */
            continue;
        uint32_t shard = ring_shard_of_chunk(w->owner->number, state->index, table->shard_count);
        if (state->unsynced_epoch < chain.forgot_epoch ||
            shard_table_shard(table, state->unsynced_layout, shard)->changed_version >
                table_version ||
            shard_table_target(table, chain.member[0])->state != TARGET_UP)
            return false;
    }
    return true;
}

static bool is_flushed(const struct client *c, const struct msg_session_alive_r *r)
{
    bool is_table_current = c->table.heard <= c->table.version;
    return is_table_current && r->clean_index >= c->data->flush_round.index;
}

static void end_round(struct client *c, struct flush_round *round)
{
    CHECK(c->table.heard <= c->table.version); /* an older table could hide a power cut */
    while (c->inodes.aging_count != 0 && oldest(c)->round < round->number) {
        if (!may_be_cut(c, oldest(c)) &&
            is_proven_stable(client_shard_table(c), oldest(c), round->table_version))
            drop_writes(c, oldest(c));
        else
            start_aging(c, oldest(c));
    }
    if (c->table.version != 0)
        loss_bits_settle(c, round->number);
    round->step = ROUND_NONE;
}

/* Advances the round with the reply to a keep-alive. */
void unsynced_heard(struct client *c, const struct msg_session_alive_r *r)
{
    struct flush_round *round = &c->data->flush_round;
    if (round->step == ROUND_ANSWERED && r->term != 0) {
        round->index = r->index;
        round->step = ROUND_FLUSHING;
    }
    if (round->step == ROUND_FLUSHING && is_flushed(c, r))
        end_round(c, round);
    if (round->step == ROUND_NONE && c->inodes.aging_count + c->inodes.maybe_lost_count != 0) {
        round->number++;
        round->queued = c->queue.added;
        round->table_version = c->table.version;
        round->step = ROUND_QUEUED;
    }
    if (round->step == ROUND_QUEUED && c->queue.answered >= round->queued)
        round->step = ROUND_ANSWERED;
}

/* The file is in use again, so its states stop aging. The inode owns them. */
struct chunk_states *unsynced_open(struct client_file *f)
{
    struct inode_writes *w = f->owner->writes;
    if (!w) {
        w = f->owner->writes = xcalloc(1, sizeof *w);
        w->owner = f->owner;
        list_init(&w->node);
        remember_map(w);
    }
    stop_aging(f->c, w);
    return &w->chunks;
}

/* Nothing proves that these writes are flushed, so a loss bit takes their place (D52). */
static void evict(struct client *c, struct inode_writes *w)
{
    uint64_t inode = w->owner->number;
    CHUNK_STATES_EACH(state, &w->chunks)
        if (unsynced_is_forgotten(c, inode, state) || may_be_cut(c, w))
            loss_bits_lose(c, inode);
        else
            loss_bits_set_maybe_lost(c, inode, state->unsynced_layout, c->data->flush_round.number);
    CHECK(loss_bits_is_lost(c, inode) || loss_bits_is_maybe_lost(c, inode));
    drop_writes(c, w);
}

/* The file is no longer in use. Its unsynced chunks begin to age. */
void unsynced_close(struct client_file *f)
{
    struct client *c = f->c;
    struct inode_writes *w = f->owner->writes;
    chunk_states_close(&w->chunks);
    if (w->chunks.count == 0)
        drop_writes(c, w);
    else
        start_aging(c, w);
    while (c->inodes.aging_count > INODES_AGING_MAX && !c->closing && c->table.version != 0)
        evict(c, oldest(c));
}

/* True if a sync has work to do although the file has no struct file_data, perhaps for another
 * mount's writes. */
bool unsynced_known(const struct client_file *f)
{
    return file_map(f)->may_be_unsynced || file_map(f)->unflushed_news != 0 || f->owner->writes ||
           loss_bits_is_maybe_lost(f->c, f->inode);
}

/* True if this client knows of writes to the file that may not be on the disks. */
bool unsynced_has(const struct client *c, uint64_t inode)
{
    const struct client_inode *owner = client_inode_find(c, inode);
    if (loss_bits_is_maybe_lost(c, inode) || (owner && owner->map.unflushed_news != 0))
        return true;
    if (!owner || !owner->writes)
        return false;
    CHUNK_STATES_EACH(state, &owner->writes->chunks)
        if (state->unsynced)
            return true;
    return owner->file && (owner->file->dirty || file_data_is_busy(owner->file));
}

/* An fsync begins. If another mount may have written the file, or only a loss bit remains, the
 * client cannot know which chunks are unsynced. So it marks them all, with the epoch UINT64_MAX,
 * which never counts as forgotten. */
void unsynced_of_others(struct file_data *fd)
{
    struct chunk_map *map = file_map(fd->f);
    bool is_for_all = map->may_be_unsynced || loss_bits_is_maybe_lost(fd->f->c, fd->f->inode);
    for (uint32_t i = 0; is_for_all && i < map->count; i++) {
        struct chunk_state *state = chunk_state_get(fd->chunks, map->slots[i].index);
        if (!state->unsynced)
            chunk_state_unsynced(state, map->layout, UINT64_MAX);
    }
    map->may_be_unsynced = false;
}

void unsynced_release(struct client *c)
{
    while (c->inodes.aging_count != 0)
        drop_writes(c, oldest(c));
}
