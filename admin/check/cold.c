/* Checks cold chunks against the parts that the targets hold (cold.h). A cold chunk is readable
 * if k of its k + m parts are *flawless*; layout_needed gives k.
 *
 * cold_measure_shard is the quick check of a whole shard. It gets the list of cold chunks from
 * the leader, and the index of each target. A part counts if it is not suspect, and its version
 * matches the leader's row.
 *
 * cold_examine asks each target about its part of one chunk. Only if fewer than k parts are
 * flawless does a target read the whole chunk, to find the bytes that can still be decoded. */
#include "admin/check/cold.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "admin/check/examine.h"

/* One cold chunk: the leader's description of it, and the parts that were found. */
struct stripe_count {
    struct cold cold;
    unsigned parts; /* a bit for each flawless one */
};

static struct slice id_key(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}

/* ---- all chunks of a shard ---- */

static int fetch_rows(struct disks *d, uint8_t layout, uint32_t shard, struct map *counts)
{
    struct msg_cold_list m = {.layout = layout, .shard = shard};
    struct msg_cold_list_r r = {.end = 0};
    struct rec_cold_chunk row;
    struct bytes answer = {0};
    int status = 0;
    while (status == 0 && !r.end) {
        status = disks_ask_leader(d, MESSAGE_OF(cold_list, &m), MSG_cold_list_r, &answer);
        if (status == 0)
            status = decode_cold_list_r(bytes_slice(&answer), &r);
        for (; status == 0 && rec_cold_chunk_next(&r.chunks.raw, &row); m.after = row.id) {
            struct stripe_count *count = xmalloc(sizeof *count);
            *count = (struct stripe_count){row.cold, 0};
            free(map_put_bytes(counts, id_key(&row.id), count));
        }
    }
    bytes_release(&answer);
    return status;
}

static int count_parts(struct disks *d, uint32_t target, uint8_t layout, uint32_t shard,
                       struct map *counts)
{
    struct msg_chunk_list m = {.layout = layout, .shard = shard};
    struct msg_resync_inventory_r r = {.end = 0};
    struct rec_chunk_inventory row;
    struct bytes answer = {0};
    size_t found = 0;
    int status = 0;
    while (status == 0 && !r.end && found < counts->count) { /* the end costs another request */
        status = disks_ask(d, target, MESSAGE_OF(chunk_list, &m), &answer);
        if (status == 0)
            status = decode_resync_inventory_r(bytes_slice(&answer), &r);
        for (; status == 0 && rec_chunk_inventory_next(&r.chunks.raw, &row); m.after = row.id) {
            struct chunk_id id = part_chunk(&row.id);
            struct stripe_count *count = map_get_bytes(counts, id_key(&id));
            struct cold its =
                cold_of_version(layout, (struct chunk_version){row.version_epoch, row.version_seq});
            if (count && !row.suspect && cold_equal(&its, &count->cold)) {
                count->parts |= 1u << part_number(&row.id);
                found++;
            }
        }
    }
    bytes_release(&answer);
    return status;
}

static int measure_in(struct disks *d, uint8_t layout, uint32_t shard, struct map *good_ends)
{
    const struct shard *s = shard_table_shard(&d->table, layout, shard);
    struct map counts = {0};
    int status = fetch_rows(d, layout, shard, &counts);
    for (unsigned i = 0; status == 0 && counts.count > 0 && i < layout_copies(layout); i++)
        if (s->slot[i].state != SLOT_OFFLINE)
            status = count_parts(d, s->slot[i].target, layout, shard, &counts);
    MAP_EACH(e, &counts) {
        const struct stripe_count *count = e->value;
        uintptr_t end =
            __builtin_popcount(count->parts) >= layout_needed(layout) ? count->cold.length : 0;
        /* The value is 1 + the length, because a map returns NULL for a missing key. */
        (void)map_put_bytes(good_ends, slice_of(e->bytes, e->key), (void *)(end + 1));
    }
    map_release_and_free(&counts);
    return status;
}

int cold_measure_shard(struct disks *d, uint32_t shard, struct map *good_ends)
{
    int status = 0;
    TABLE_EACH(layout)
        if (status == 0 && layout_is_cold(layout) && d->table.shards[layout])
            status = measure_in(d, layout, shard, good_ends);
    return status;
}

void cold_plan_rows(struct disks *d, uint32_t shard)
{
    TABLE_EACH(layout)
        if (layout_is_cold(layout) && d->table.shards[layout])
            disks_plan(d, DISKS_LEADER, MESSAGE(cold_list, .layout = layout, .shard = shard));
}

void cold_plan_parts(struct disks *d, uint32_t shard)
{
    TABLE_EACH(layout) {
        if (!layout_is_cold(layout) || !d->table.shards[layout])
            continue;
        const struct shard *s = shard_table_shard(&d->table, layout, shard);
        const struct bytes *rows =
            disks_peek(d, DISKS_LEADER, MESSAGE(cold_list, .layout = layout, .shard = shard));
        struct msg_cold_list_r r;
        if (!rows || decode_cold_list_r(bytes_slice(rows), &r) != 0 || r.chunks.count == 0)
            continue;
        for (unsigned i = 0; i < layout_copies(layout); i++)
            if (s->slot[i].state != SLOT_OFFLINE)
                disks_plan(d, s->slot[i].target,
                           MESSAGE(chunk_list, .layout = layout, .shard = shard));
    }
}

/* ---- one chunk ---- */

int cold_examine(struct disks *d, struct chunk_report *c)
{
    const struct shard *s = shard_table_shard(&d->table, c->layout, c->shard);
    struct msg_chunk_check m = {
        .id = c->id, .shard = {c->layout, c->shard, s ? s->epoch : 0}, .cold = c->cold};
    struct copy_report *reader = &c->copy[0];
    unsigned flawless = 0;
    int status = s ? 0 : -ERR_UNAVAILABLE;
    *reader = (struct copy_report){0};
    for (unsigned i = 0; status == 0 && i < layout_copies(c->layout); i++) {
        struct copy_report part = {.target = s->slot[i].target};
        if (s->slot[i].state != SLOT_OFFLINE)
            status = copy_ask(d, &m, &part);
        /* `presence` is 0 if the target was not asked, or has not answered. */
        c->parts[i] = !part.presence                  ? "not checked"
                      : part.presence != COPY_PRESENT ? copy_condition(c, &part)
                      : part.has_lost                 ? "bad blocks"
                                                      : "good";
        flawless += part.presence == COPY_PRESENT && !part.has_lost;
        if (part.presence && (!reader->target || part.presence == COPY_PRESENT))
            *reader = part;
    }
    /* `reader` now names a target that has answered, if possible one with a part. A loss in its
     * own part is no loss of the chunk. */
    reader->has_lost = false;
    m.verify = true;
    if (status == 0 && reader->target != 0 && flawless < layout_needed(c->layout))
        status = copy_ask(d, &m, reader);
    c->copy_count = status == 0 && reader->target != 0;
    return status;
}
