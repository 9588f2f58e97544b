/* Carries out the leader's batches of chunk deletes, which arrive in heartbeat replies. Each member
 * deletes its own replica or part; deletes do not travel along the chain. Replicas go through the
 * core, which orders the delete with the chunk's other operations.
 *
 * One batch is under way at a time. A heartbeat acknowledges it only when every delete has
 * succeeded; otherwise the leader sends it again. That is harmless, since deleting an absent chunk
 * succeeds. */
#include <stdlib.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/banned.h"
#include "common/base/xalloc.h"

/* The core keeps a chunk's state for each delete under way. */
enum { BATCH_MAX = 65536 };

static void batch_end(struct disk_target *dt)
{
    struct deletes *d = &dt->deletes;
    CHECK(d->batch != 0 && d->outstanding == 0);
    if (d->failed_count == 0)
        d->batch_done = d->batch;
    else
        log_debug("delete.retry", "batch=%llu failed=%u", (unsigned long long)d->batch,
                  d->failed_count);
    d->batch = 0;
    /* The next batch comes with the answer; after a failure with the next regular heartbeat. */
    if (d->failed_count == 0)
        heartbeat_now(dt);
}

static void deletes_done(void *arg, int status, const struct store_action *result)
{
    struct disk_target *dt = arg;
    (void)result;
    struct deletes *d = &dt->deletes;
    CHECK(d->outstanding > 0);
    d->outstanding--;
    if (status != 0)
        d->failed_count++;
    if (d->outstanding == 0)
        batch_end(dt);
}

/* ---- parts, which the core does not know ---- */

struct part_delete {
    struct work work;
    struct disk_target *dt;
    struct rec_chunk_ref row;
    part_deleted_fn *done; /* NULL: `row` is a chunk of a batch, and all its parts go */
};

static void part_delete_run(struct work *work)
{
    const struct part_delete *d = CONTAINER_OF(work, struct part_delete, work);
    unsigned count = !d->done ? layout_copies(d->row.layout) : 1;
    work->status = 0;
    for (unsigned part = 0; work->status == 0 && part < count; part++) {
        struct chunk_id id = !d->done ? part_id(&d->row.id, d->row.layout, part) : d->row.id;
        struct store_entry e;
        int status = store_stat(d->dt->store, &id, &e);
        if (status == 0)
            status = store_delete(d->dt->store, &id, d->done != NULL);
        work->status = status == -ERR_LOST_CHUNK ? 0 : status;
    }
}

static void part_delete_done(struct work *work)
{
    struct part_delete *d = CONTAINER_OF(work, struct part_delete, work);
    if (!d->dt->closing)
        store_status_note(d->dt, work->status);
    if (!d->dt->closing && d->done)
        d->done(d->dt, &d->row);
    else if (!d->dt->closing)
        deletes_done(d->dt, work->status, NULL);
    free(d);
}

static void delete_parts(struct disk_target *dt, const struct rec_chunk_ref *row,
                         part_deleted_fn *done)
{
    struct part_delete *d = xmalloc(sizeof *d);
    *d = (struct part_delete){{.run = part_delete_run, .done = part_delete_done}, dt, *row, done};
    CHECK(work_submit(dt->behind, &d->work) == 0);
}

void deletes_dead_part(struct disk_target *dt, const struct rec_chunk_ref *part,
                       part_deleted_fn *done)
{
    delete_parts(dt, part, done);
}

/* ---- batches ---- */

/* True if this target is no member of the chunk's shard, so that it can skip the delete. Only a
 * table as new as the leader's can tell. */
static bool is_elsewhere(const struct disk_target *dt, const struct msg_heartbeat_r *m,
                         const struct rec_chunk_ref *row)
{
    const struct shard *s = shard_table_shard(&dt->table, row->layout, row->shard);
    enum slot_state state;
    return dt->table.version >= m->table_version && s &&
           !shard_has_member(s, row->layout, dt->target, &state);
}

void deletes_take(struct disk_target *dt, const struct msg_heartbeat_r *m)
{
    struct deletes *d = &dt->deletes;
    struct rec_chunk_ref row;
    if (m->delete_batch == 0 || m->delete_batch == d->batch_done || d->batch != 0 ||
        m->deletes.count > BATCH_MAX)
        return;
    d->batch = m->delete_batch;
    d->failed_count = 0;
    d->outstanding = 1; /* held until all are given to the core */
    struct slice at = m->deletes.raw;
    while (rec_chunk_ref_next(&at, &row)) {
        /* E17: the store knows a file by its id alone, and a forged slot may have that of a part.
         */
        if (!layout_is_table(row.layout) || chunk_id_is_part(&row.id) || is_elsewhere(dt, m, &row))
            continue;
        d->outstanding++;
        if (layout_is_cold(row.layout)) {
            delete_parts(dt, &row, NULL);
            continue;
        }
        struct pending *p = pending_create(dt, NULL);
        p->done = deletes_done;
        p->arg = dt;
        struct chain_event e = {
            .kind = CHAIN_EVENT_DELETE,
            .request = (uint64_t)(uintptr_t)p,
            .u.delete = {.id = row.id, .layout = row.layout, .shard = row.shard}};
        driver_event(dt, &e);
    }
    deletes_done(dt, 0, NULL);
}
