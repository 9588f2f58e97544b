#include "config.h"
#include "tests/sim/cluster/rewrites.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/map.h"
#include "tests/sim/cluster/chunk_file.h"
#include "tests/sim/cluster/probe.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/watch.h"

#define REFUSAL_US (2 * MINUTE) /* a compaction that a refusal has begun ends within this time */
enum { COPIED_PER_FREED_MAX = 10 };

static struct map refused_us,
    limited_us;              /* export -> when a full disk, or its limit, last refused */
static struct map compacted; /* a set of bundles */
static uint64_t copied_blocks, freed_blocks;
static struct {
    uint64_t inode;
    struct list waiters;
} seal;

static bool is_recent(const struct map *times, uint64_t inode)
{
    uint64_t then_us = (uintptr_t)map_get(times, export_of(inode));
    return then_us != 0 && world_now_us() < then_us + REFUSAL_US;
}

void probe_write_refused(uint16_t export_id, bool is_by_limit)
{
    (void)map_put(is_by_limit ? &limited_us : &refused_us, export_id,
                  (void *)(uintptr_t)world_now_us());
}

/* ---- one chunk ---- */

static uint32_t shard_number(const struct rewrite *r, const struct chunk_id *id)
{
    return ring_shard_of_chunk(id->inode, id->index, r->table->shard_count);
}

static bool is_in_sync(const struct slot *slot)
{
    return slot->state == SLOT_INSYNC || slot->state == SLOT_LEAVING;
}

/* The commit of a code checks its shard itself, and may be refused. */
static void judge_redundancy(const struct rewrite *r)
{
    const struct shard *s = shard_table_shard(r->table, r->to_layout, shard_number(r, &r->to));
    unsigned copies = layout_copies(r->to_layout);
    unsigned present = s && s->move.incoming != 0 && s->move.state == SLOT_INSYNC;
    for (unsigned i = 0; s && i < copies; i++)
        present += is_in_sync(&s->slot[i]);
    if (present >= copies || layout_is_cold(r->to_layout))
        return;
    bool is_compaction =
        chunk_id_is_bundle(&r->from) && chunk_id_is_bundle(&r->to) && r->keeps_code;
    if (!is_compaction || !is_recent(&refused_us, r->from.inode))
        world_fail("a rewrite of inode %" PRIx64 " is committed with %u of %u replicas",
                   r->from.inode, present, copies);
}

static void judge_replicas(const struct rewrite *r)
{
    uint32_t number = shard_number(r, &r->from);
    const struct shard *s = shard_table_shard(r->table, r->from_layout, number);
    struct chunk_file files[COPIES_MAX];
    char name[CHUNK_ID_TEXT_SIZE];
    unsigned found = 0;
    chunk_id_format(&r->from, name);
    for (unsigned i = 0; s && i < layout_copies(r->from_layout); i++) {
        const struct drive *d = watch_drive_of(shard_table_target(r->table, s->slot[i].target));
        if (!d)
            continue;
        files[found].host = d->machine->host;
        (void)snprintf(files[found++].path, TEXT_SIZE, "/mnt/d%u/cairn/%u-%04x/%s", d->number,
                       r->from_layout, number, name);
    }
    for (unsigned i = 1; i < found; i++)
        if (chunk_files_differ(&files[0], &files[i], &r->from, r->offset, r->length))
            world_fail("a rewrite deletes %s, whose replicas differ", name);
}

void probe_rewrite(const struct rewrite *r)
{
    bool was_cold = layout_is_cold(r->from_layout);
    if (r->keeps_code && was_cold && r->to_layout != r->from_layout)
        world_fail("a rewrite of inode %" PRIx64 " into %" PRIx64 " replaces its code %s by %s",
                   r->from.inode, r->to.inode, layout_text(r->from_layout).text,
                   layout_text(r->to_layout).text);
    judge_redundancy(r);
    if (!was_cold)
        judge_replicas(r);
    count(EVENT_rewrite_checked);
}

/* ---- the cost ---- */

/* The guide promises to free any dead block for a refused writer, after damage, and within 30 days.
 * Only days that pass, or a jump of the clocks, bring a storm that far. */
static bool may_cost_anything(uint64_t bundle)
{
    bool is_short = site.short_us != 0 &&
                    (site.short_us == NEVER || world_now_us() < site.short_us + REFUSAL_US);
    return is_short || is_recent(&refused_us, bundle) || is_recent(&limited_us, bundle) ||
           (export_of(bundle) != 0 && site.has_full_export) || site.has_rotted ||
           site.has_lost_disks || site.has_gone_back || times_passed_us() != 0 ||
           times_may_have_jumped();
}

/* A bundle that takes several commits is judged as it was at the first. */
void probe_compaction(uint64_t bundle, uint32_t live, uint32_t dead)
{
    if (map_put(&compacted, bundle, &compacted) || may_cost_anything(bundle))
        return;
    copied_blocks += live;
    freed_blocks += dead;
    if (copied_blocks > COPIED_PER_FREED_MAX * freed_blocks)
        world_fail("compaction has copied %" PRIu64 " blocks to free %" PRIu64, copied_blocks,
                   freed_blocks);
}

/* ---- seals ---- */

void probe_sealing(uint64_t inode, bool is_meta_tight)
{
    if (is_meta_tight)
        world_fail("inode %" PRIx64 " is packed while the metaservers are short of space", inode);
    seal.inode = inode;
    world_wake_all(&seal.waiters);
}

uint64_t rewrites_await_seal(uint64_t until_us)
{
    return world_wait(&seal.waiters, until_us) ? seal.inode : 0;
}
