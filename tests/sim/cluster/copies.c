#include "config.h"
#include "tests/sim/cluster/copies.h"

#include <stdio.h>

#include "common/base/bytes.h"
#include "common/base/stripe.h"
#include "tests/sim/cluster/chunk_file.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/probe.h"
#include "tests/sim/cluster/rot.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

/* One chunk file, as the walk over a member's disk has found it. */
struct found {
    const struct chunk_lookup *lookup;
    const struct drive *drive;
    uint8_t layout;
    const struct shard *shard;
    struct chunk_id id; /* of the chunk, also for a part */
    const char *path;
};

struct filled {
    uint8_t layout;
    uint32_t shard, target;
};

static struct bytes fills; /* struct filled, since the last tick */
static bool is_due;

static const struct drive *drive_at(const struct shard *s, unsigned slot)
{
    return watch_drive_of(shard_table_target(&watch.table, s->slot[slot].target));
}

/* The file of `id` on a disk, in the same shard's directory as the found one. */
static struct chunk_file file_on(const struct drive *drive, const struct found *f,
                                 const struct chunk_id *id)
{
    char name[CHUNK_ID_TEXT_SIZE];
    struct chunk_file file = {.host = drive->machine->host};
    const char *below = strstr(f->path, "/cairn/");
    chunk_id_format(id, name);
    (void)snprintf(file.path, sizeof file.path, "/mnt/d%u%.*s/%s", drive->number,
                   (int)(strrchr(below, '/') - below), below, name);
    return file;
}

static struct chunk_file part_on(const struct drive *drive, const struct found *f, unsigned slot)
{
    struct chunk_id id = part_id(&f->id, f->layout, stripe_part_at(&f->id, f->layout, slot));
    return file_on(drive, f, &id);
}

/* Each replica is compared with that of the next slot, so a missing one is noticed, too. */
static void judge_replicas(const struct found *f, unsigned slot)
{
    unsigned copies = layout_copies(f->layout);
    if (copies == 1 || rot_has_ruined(f->id.inode) || !f->lookup->is_live(f->lookup->arg, &f->id))
        return;
    struct chunk_file own = file_on(f->drive, f, &f->id);
    struct chunk_file next = file_on(drive_at(f->shard, (slot + 1) % copies), f, &f->id);
    chunk_file_compare(&own, &next);
    count(EVENT_replicas_compared);
}

static void judge_parts(const struct found *f, const struct cold *cold)
{
    struct chunk_version right = cold_version(cold);
    for (unsigned i = 0; i < layout_copies(f->layout); i++) {
        struct chunk_file part = part_on(drive_at(f->shard, i), f, i);
        struct chunk_version version = chunk_file_version(&part);
        if (chunk_version_compare(&version, &right) != 0)
            world_fail("the part %s on %s has another version", part.path, part.host->name);
    }
    count(EVENT_parts_counted);
}

/* Only the file must be there: its header may have rotted since. */
static void judge_fill(const struct found *f, uint32_t target)
{
    int slot = shard_cold_slot(f->shard, f->layout, target);
    if (slot < 0 || !shard_has_in_sync(f->shard, f->layout, target))
        return;
    const struct drive *drive = watch_drive_of(shard_table_target(&watch.table, target));
    struct chunk_file part = drive ? part_on(drive, f, (unsigned)slot) : (struct chunk_file){0};
    if (drive && files_size(part.host, part.path) < 0)
        world_fail("%s is in sync, but lacks the part %s", part.host->name, part.path);
}

/* ---- walks ---- */

struct walk {
    struct found found;
    const struct filled *only; /* NULL: all shards, and all their members */
};

/* Its disk's slot; -1 for a stray. */
static int slot_of(const struct found *f)
{
    for (unsigned i = 0; i < layout_copies(f->layout); i++)
        if (drive_at(f->shard, i) == f->drive)
            return (int)i;
    return -1;
}

static void judge_file(void *arg, const char *path)
{
    struct walk *w = arg;
    struct found *f = &w->found;
    unsigned copies;
    f->path = path;
    f->layout = watch_layout_of(path);
    f->shard = watch_shard_of(path, &copies);
    if (!f->shard || chunk_id_parse(strrchr(path, '/') + 1, &f->id) != 0 || slot_of(f) < 0)
        return;
    f->id = part_chunk(&f->id);
    struct cold cold = f->lookup->cold_of(f->lookup->arg, &f->id);
    if (cold.layout == f->layout && w->only)
        judge_fill(f, w->only->target);
    else if (cold.layout == f->layout)
        judge_parts(f, &cold);
    else if (cold.layout == 0 && !layout_is_cold(f->layout))
        judge_replicas(f, (unsigned)slot_of(f));
}

static void walk_disks(const struct chunk_lookup *lookup, const struct filled *only)
{
    char top[TEXT_SIZE];
    struct walk w = {.found.lookup = lookup, .only = only};
    for (unsigned i = 0; i < site.server_count * DRIVES_MAX; i++) {
        const struct drive *d = w.found.drive =
            &site.servers[i / DRIVES_MAX]->drives[i % DRIVES_MAX];
        int size = snprintf(top, sizeof top, "/mnt/d%u/cairn", d->number);
        if (only)
            (void)snprintf(top + size, sizeof top - (size_t)size, "/%u-%04x", only->layout,
                           only->shard);
        if (d->disk)
            files_walk(d->machine->host, top, judge_file, &w);
    }
}

void copies_on_filled(uint8_t layout, uint32_t shard, uint32_t target)
{
    bytes_append(&fills, &(struct filled){layout, shard, target}, sizeof(struct filled));
}

void probe_leader_tick(uint64_t index, const struct chunk_lookup *lookup)
{
    if (index != watch.index) /* a deposed leader */
        return;
    for (size_t at = 0; at < fills.size; at += sizeof(struct filled))
        walk_disks(lookup, (const void *)(fills.data + at));
    bytes_clear(&fills);
    if (is_due && watch_is_whole()) {
        walk_disks(lookup, NULL);
        is_due = false;
    }
}

void copies_judge(void)
{
    is_due = true;
    for (uint64_t begun_us = world_now_us(); is_due;)
        be_patient(begun_us, "a shard does not get all its members");
}
