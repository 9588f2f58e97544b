/* Carries out the leader's batches of chunk deletes, which arrive in heartbeat replies. Each member
 * deletes its own replica or part; deletes do not travel along the chain. Replicas go through the
 * core, which orders the delete with the chunk's other operations.
 *
 * One batch is under way at a time. A heartbeat acknowledges it only when every delete has
 * succeeded; otherwise the leader sends it again. That is harmless, since deleting an absent chunk
 * succeeds.
 *
 * A delete costs a hard disk a seek, and nobody waits for it. So a few coroutines each do one at a
 * time, and a client's request never finds more than these before it.
 *
 * These coroutines are the *deleters*. A batch starts with one. Each deleter takes the next row,
 * and starts another deleter or ends, so that their number follows deleters_wanted. The last one
 * ends the batch. d->batch is the number of the batch under way, or 0, and heartbeats report
 * batch_done.
 *
 * A resync can be faster than the batch: it finds that the source lacks the chunk, and moves the
 * receiver's copy to trash/. The leader's delete proves that no file needs that copy, so each batch
 * first removes such copies. A target that has left the chunk's shard deletes its stray, if any.
 *
 * The store flushes its intent log before each delete. So the deleters *announce* many rows at
 * once, which then share one flush.
 *
 * The *core* is the replication state machine in chunkserver/chain. It does not know the parts of
 * cold chunks, so those are deleted directly in the store. This file also removes single parts that
 * the leader has found to belong to no file (deletes_dead_part). */
#include <stdlib.h>

#include "chunkserver/store/cleanup/store_trash.h"
#include "chunkserver/target/serve/co.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    BATCH_MAX = 65536,
    DELETERS_WITH_CLIENTS = 2,
    DELETERS_MAX = 8,
    ANNOUNCED_COUNT = 256, /* not a whole batch, because a checkpoint voids the announcement */
};

/* ---- parts, which the core does not know ---- */

struct part_delete {
    struct work work;
    struct disk_target *dt;
    struct rec_chunk_ref row;
    part_deleted_fn *done;
};

/* On a worker. With `quarantine` the file goes to the disk's directory trash/. */
static int delete_if_present(struct store *store, const struct chunk_id *id, bool quarantine)
{
    struct store_entry e;
    int status = store_stat(store, id, &e);
    if (status == 0)
        status = store_delete(store, id, quarantine);
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

static void dead_part_run(struct work *work)
{
    const struct part_delete *d = CONTAINER_OF(work, struct part_delete, work);
    work->status = delete_if_present(d->dt->store, &d->row.id, true);
}

static void dead_part_done(struct work *work)
{
    struct part_delete *d = CONTAINER_OF(work, struct part_delete, work);
    CHECK(d->dt->deletes.dead_part_count > 0);
    d->dt->deletes.dead_part_count--;
    if (!d->dt->closing)
        store_status_note(d->dt, work->status);
    if (!d->dt->closing)
        d->done(d->dt, &d->row);
    free(d);
}

/* Moves a part to trash/. Then calls `done`, unless the target closes. */
void deletes_dead_part(struct disk_target *dt, const struct rec_chunk_ref *part,
                       part_deleted_fn *done)
{
    struct part_delete *d = xmalloc(sizeof *d);
    *d = (struct part_delete){{.run = dead_part_run, .done = dead_part_done}, dt, *part, done};
    dt->deletes.dead_part_count++;
    CHECK(work_submit(dt->behind, &d->work) == 0);
}

/* True if a delete that is under way may remove a part of this chunk, so that none may be built now
 * (E25). Dead parts are only counted, so any of them may be the one. */
bool deletes_may_hit(const struct disk_target *dt, const struct chunk_id *id, uint8_t layout)
{
    const struct deletes *d = &dt->deletes;
    for (uint32_t i = 0; i < d->count; i++)
        if (d->rows[i].layout == layout && chunk_id_equal(&d->rows[i].id, id))
            return true;
    return d->dead_part_count > 0;
}

struct store_delete {
    struct store *store;
    const struct rec_chunk_ref *chunk;
};

/* On a worker. Deletes whichever parts of the chunk this disk has. */
static int delete_all_parts(void *arg)
{
    const struct store_delete *d = arg;
    int status = 0;
    for (unsigned part = 0; status == 0 && part < layout_copies(d->chunk->layout); part++) {
        struct chunk_id id = part_id(&d->chunk->id, d->chunk->layout, part);
        status = delete_if_present(d->store, &id, false);
    }
    return status;
}

/* ---- strays, which the core does not know either ---- */

/* On a worker. The store knows a chunk by its id alone, and one in another shard stays (S29). */
static int delete_stray(void *arg)
{
    const struct store_delete *d = arg;
    struct store_entry e;
    if (store_stat(d->store, &d->chunk->id, &e) != 0 || e.layout != d->chunk->layout ||
        e.shard != d->chunk->shard)
        return 0;
    return delete_if_present(d->store, &e.id, false);
}

/* True if this target's table has the chunk's shard, and the target is no member of it. */
static bool has_left(const struct disk_target *dt, const struct rec_chunk_ref *row)
{
    const struct shard *s = shard_table_shard(&dt->table, row->layout, row->shard);
    enum slot_state state;
    return s && !shard_has_member(s, row->layout, dt->target, &state);
}

/* ---- deleters ---- */

static void batch_end(struct disk_target *dt)
{
    struct deletes *d = &dt->deletes;
    CHECK(d->batch != 0 && d->deleter_count == 0);
    CHECK(d->failed_count <= d->next && d->next <= d->count);
    bool is_done = d->failed_count == 0 && d->next == d->count && !dt->closing;
    if (is_done)
        d->batch_done = d->batch;
    else
        log_debug("delete.retry", "batch=%llu failed=%u", (unsigned long long)d->batch,
                  d->failed_count);
    free(d->rows);
    *d = (struct deletes){.batch_done = d->batch_done, .dead_part_count = d->dead_part_count};
    /* The next batch comes with the answer; after a failure with the next regular heartbeat. */
    if (is_done)
        heartbeat_now(dt);
}

/* Deletes yield to clients, except on a nearly full disk, where the clients wait for the space. */
static unsigned deleters_wanted(const struct disk_target *dt)
{
    bool yields = chain_has_clients(dt->driver.chain) && !housekeeping_is_crowded(dt);
    return yields ? DELETERS_WITH_CLIENTS : DELETERS_MAX;
}

struct row_range {
    struct store *store;
    const struct rec_chunk_ref *first, *end;
};

/* On a worker. */
static int announce(void *arg)
{
    const struct row_range *a = arg;
    struct bytes ids = {0};
    for (const struct rec_chunk_ref *row = a->first; row < a->end; row++) {
        bool is_cold = layout_is_cold(row->layout);
        for (unsigned part = 0; part < (is_cold ? layout_copies(row->layout) : 1); part++) {
            struct chunk_id id = is_cold ? part_id(&row->id, row->layout, part) : row->id;
            bytes_append(&ids, &id, sizeof id);
        }
    }
    int status = store_announce_deletes(a->store, (const void *)ids.data,
                                        (uint32_t)(ids.size / sizeof(struct chunk_id)));
    bytes_release(&ids);
    return status;
}

/* An announcement only saves flushes, so its failure stops nothing. */
static int delete_row(struct co *co, const struct deletes *d, uint32_t index)
{
    struct disk_target *dt = co->dt;
    const struct rec_chunk_ref *row = &d->rows[index];
    uint32_t end = d->count - index < ANNOUNCED_COUNT ? d->count : index + ANNOUNCED_COUNT;
    if (index % ANNOUNCED_COUNT == 0)
        (void)co_work(co, dt->behind, announce, &(struct row_range){dt->store, row, d->rows + end});
    CHECK(layout_is_table(row->layout) && !chunk_id_is_part(&row->id)); /* see deletes_take */
    if (layout_is_cold(row->layout))
        return co_work(co, dt->behind, delete_all_parts, &(struct store_delete){dt->store, row});
    if (d->knows_members && has_left(dt, row))
        return co_work(co, dt->behind, delete_stray, &(struct store_delete){dt->store, row});
    return co_delete(co, row);
}

static void run_deleter(struct co *co, void *arg)
{
    struct disk_target *dt = co->dt;
    struct deletes *d = arg;
    while (co_status(co) == 0 && dt->life == LIFE_SERVING && d->next < d->count &&
           d->deleter_count <= deleters_wanted(dt)) {
        uint32_t index = d->next++;
        if (d->next < d->count && d->deleter_count < deleters_wanted(dt)) {
            d->deleter_count++;
            (void)co_start(dt, run_deleter, d);
        }
        int status = delete_row(co, d, index);
        d->failed_count += status != 0;
    }
    if (--d->deleter_count == 0)
        batch_end(dt);
}

/* ---- batches ---- */

/* On a worker. The rows do not change while their batch is under way. */
static int forget_quarantined(void *arg)
{
    const struct row_range *all = arg;
    struct store_entry *deleted = xcalloc((size_t)(all->end - all->first) + 1, sizeof *deleted);
    uint32_t count = 0;
    for (const struct rec_chunk_ref *row = all->first; row < all->end; row++)
        if (!layout_is_cold(row->layout)) /* parts have no resync */
            deleted[count++] =
                (struct store_entry){.id = row->id, .layout = row->layout, .shard = row->shard};
    store_trash_forget(all->store, deleted, count);
    free(deleted);
    return 0;
}

static void run_first_deleter(struct co *co, void *arg)
{
    const struct deletes *d = arg;
    CHECK(d->batch != 0 && d->next == 0);
    (void)co_work(co, co->dt->behind, forget_quarantined,
                  &(struct row_range){co->dt->store, d->rows, d->rows + d->count});
    run_deleter(co, arg);
}

/* True if this target is no member of the chunk's shard, and has no strays there. */
static bool is_elsewhere(const struct disk_target *dt, const struct rec_chunk_ref *row)
{
    return dt->deletes.knows_members && has_left(dt, row) &&
           (layout_is_cold(row->layout) ||
            store_shard_size(dt->store, row->layout, row->shard).chunks == 0);
}

/* Starts the batch of a heartbeat reply, unless it is done already or a batch is under way. */
void deletes_take(struct disk_target *dt, const struct msg_heartbeat_r *m)
{
    struct deletes *d = &dt->deletes;
    struct rec_chunk_ref row;
    if (m->delete_batch == 0 || m->delete_batch == d->batch_done || d->batch != 0 ||
        m->deletes.count > BATCH_MAX)
        return;
    CHECK(d->deleter_count == 0 && d->count == 0 && d->failed_count == 0);
    d->batch = m->delete_batch;
    d->knows_members = dt->table.version >= m->table_version;
    d->rows = xcalloc(m->deletes.count + 1, sizeof *d->rows);
    struct slice at = m->deletes.raw;
    while (d->count < m->deletes.count && rec_chunk_ref_next(&at, &row))
        /* Skip a row that has the id of a part. A client may have forged it in a chunk slot, and
         * the store, which knows a file by its id alone, would delete that part (E17). */
        if (layout_is_table(row.layout) && !chunk_id_is_part(&row.id) && !is_elsewhere(dt, &row))
            d->rows[d->count++] = row;
    d->deleter_count = 1;
    (void)co_start(dt, run_first_deleter, d);
}
