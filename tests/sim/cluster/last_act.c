/* n replicas promise to survive n - 1 disks. They also survive n - 1 servers, racks or zones, as
 * long as one with a disk of their class stays. k + m parts promise m disks. A rule may be forced
 * beyond that, so the table itself says which larger losses its parts survive. */
#include "config.h"
#include "tests/sim/cluster/last_act.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/rot.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"

enum domain { DISK, SERVER, RACK, ZONE, DOMAINS };
static const char *const domain_names[DOMAINS] = {"disks", "servers", "racks", "zones"};
enum { LOST_MAX = COPIES_MAX };

/* So many failure domains of one kind are lost. */
static struct {
    enum domain kind;
    uintptr_t lost[LOST_MAX];
    unsigned count;
} loss;

static uintptr_t domain_of(const struct drive *d)
{
    const uintptr_t of[DOMAINS] = {(uintptr_t)d, (uintptr_t)d->machine, d->machine->rack,
                                   d->machine->zone};
    return of[loss.kind];
}

static bool is_lost(const struct drive *d)
{
    for (unsigned i = 0; i < loss.count; i++)
        if (loss.lost[i] == domain_of(d))
            return true;
    return false;
}

static const struct drive *drive_of_slot(const struct slot *slot)
{
    return watch_drive_of(shard_table_target(&watch.table, slot->target));
}

/* ---- promises ---- */

static bool parts_survive(uint8_t layout)
{
    for (uint32_t i = 0; i < watch.table.shard_count; i++) {
        unsigned lost = 0;
        for (unsigned slot = 0; slot < layout_copies(layout); slot++)
            lost += is_lost(drive_of_slot(&watch.table.shards[layout][i].slot[slot]));
        if (lost > layout_parity(layout))
            return false;
    }
    return true;
}

static bool replicas_survive(uint8_t layout)
{
    bool has_survivor = false;
    for (unsigned i = 0; i < watch.table.target_count; i++) {
        const struct target *t = &watch.table.targets[i];
        const struct drive *d = watch_drive_of(t);
        has_survivor |=
            d && t->disk_class == layout_class(layout) && t->admin == TARGET_ACTIVE && !is_lost(d);
    }
    return has_survivor && loss.count < layout_copies(layout);
}

static bool is_promised(uint8_t layout)
{
    return layout_is_cold(layout) ? parts_survive(layout) : replicas_survive(layout);
}

/* For the kind of the loss; 0 if status does not list the layout. */
static int reported_tolerance(uint8_t layout)
{
    json_t *said = ask("status"), *row;
    size_t i;
    int count = 0;
    json_array_foreach(json_object_get(json_object_get(said, "tolerance"), "layouts"), i, row)
    {
        if (strcmp(json_string_value(json_object_get(row, "layout")), layout_text(layout).text) ==
            0)
            count = (int)json_integer_value(
                json_object_get(json_object_get(row, "placed"), domain_names[loss.kind]));
    }
    json_decref(said);
    return count;
}

/* How many domains of the loss's kind this code can survive, if its parts lie as far apart as the
 * disks of its class allow. */
static int best_tolerance(uint8_t layout)
{
    struct {
        uintptr_t name;
        unsigned disks, parts;
    } all[SERVERS_MAX * DRIVES_MAX] = {{0}};
    unsigned count = 0, left = layout_copies(layout), lost_parts = 0;
    for (unsigned i = 0; i < watch.table.target_count; i++) {
        const struct target *t = &watch.table.targets[i];
        const struct drive *d = watch_drive_of(t);
        unsigned at = 0;
        if (!d || t->disk_class != layout_class(layout) || t->admin != TARGET_ACTIVE)
            continue;
        while (at < count && all[at].name != domain_of(d))
            at++;
        count += at == count;
        all[at].name = domain_of(d);
        all[at].disks++;
    }
    for (unsigned round = 0; round < layout_copies(layout); round++)
        for (unsigned i = 0; i < count && left > 0; i++)
            if (all[i].disks > round) {
                all[i].parts++;
                left--;
            }
    for (int survived = 0;; survived++) {
        unsigned most = 0;
        for (unsigned i = 1; i < count; i++)
            most = all[i].parts > all[most].parts ? i : most;
        lost_parts += all[most].parts;
        if (left > 0 || all[most].parts == 0 || lost_parts > layout_parity(layout))
            return survived;
        all[most].parts = 0;
    }
}

bool has_too_wide_code(void)
{
    json_t *said = ask("status"),
           *rows = json_object_get(json_object_get(said, "tolerance"), "layouts");
    bool is_too_wide = false;
    for (size_t i = 0; i < json_array_size(rows); i++)
        for (const uint8_t *code = site.codes; code < site.codes + 2 && *code; code++) {
            const json_t *row = json_array_get(rows, i), *wanted = json_object_get(row, "wanted");
            const char *layout = json_string_value(json_object_get(row, "layout"));
            for (loss.kind = DISK;
                 strcmp(layout, layout_text(*code).text) == 0 && loss.kind < DOMAINS; loss.kind++)
                is_too_wide |= best_tolerance(*code) <
                               json_integer_value(json_object_get(wanted, domain_names[loss.kind]));
        }
    json_decref(said);
    return is_too_wide;
}

/* ---- choosing ---- */

/* Erasure codes first, if the site has some. */
static uint8_t any_layout(void)
{
    uint8_t chosen = 0;
    uint64_t total = 0;
    TABLE_EACH(layout) {
        unsigned weight = layout_is_cold(layout) ? 4 : 1;
        if (watch.table.shards[layout] && layout_copies(layout) > 1 &&
            world_below(total += weight) < weight)
            chosen = (uint8_t)layout;
    }
    return chosen;
}

/* Aims at one shard. Stops where the layout's promise ends, which for a code must not be below the
 * `reported` tolerance. */
static void choose_loss(uint8_t layout, int reported)
{
    const struct shard *s = &watch.table.shards[layout][world_below(watch.table.shard_count)];
    unsigned slots = layout_copies(layout), first = (unsigned)world_below(slots);
    loss.count = 0;
    for (unsigned i = 0; i < slots && loss.count < slots - layout_needed(layout); i++) {
        const struct drive *d = drive_of_slot(&s->slot[(first + i) % slots]);
        if (is_lost(d))
            continue;
        loss.lost[loss.count++] = domain_of(d);
        if (is_promised(layout))
            continue;
        if (layout_is_cold(layout) && (int)loss.count <= reported)
            world_fail("status says that %s survives %u %s", layout_text(layout).text, loss.count,
                       domain_names[loss.kind]);
        loss.count--;
    }
}

static bool file_is_promised(const struct shelf *shelf, const struct file *f)
{
    struct step step = step_begin();
    if (mount_call(step.client, CALL(lookup, .inode = shelf->inode, .name = f->name)) != 0)
        return false;
    size_t i;
    bool is_safe = true;
    json_t *said = ask("file locate cairn:/%s/%s/%s", era.name, shelf->workload->name, f->name);
    json_t *copy;
    json_array_foreach(json_object_get(said, "copies"), i, copy)
    {
        const char *shard = json_string_value(json_object_get(copy, "shard"));
        is_safe = is_safe && is_promised((uint8_t)strtoul(shard, NULL, 10));
    }
    json_decref(said);
    return is_safe;
}

struct chosen {
    const struct shelf *shelf;
    const struct file *file;
};

static void choose_files(struct bytes *out)
{
    for (const struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++)
        for (unsigned i = 0; i < shelf->file_count; i++)
            if (file_is_promised(shelf, shelf->files[i]))
                bytes_append(out, &(struct chosen){shelf, shelf->files[i]}, sizeof(struct chosen));
}

/* ---- the act ---- */

/* A layout says nothing of the metaservers, so those of a lost server keep running. */
static void set_lost(bool is_gone)
{
    for (unsigned i = 0; i < site.server_count; i++) {
        struct machine *m = site.servers[i];
        struct daemon *daemon = &m->daemons[CHUNKSERVER];
        bool is_hit = false;
        for (struct drive *d = m->drives; d < m->drives + DRIVES_MAX; d++)
            if (d->disk && is_lost(d)) {
                is_hit = true;
                d->is_dead = is_gone && loss.kind == DISK;
            }
        if (is_hit && loss.kind != DISK) {
            daemon->kills = is_gone;
            daemon_settle(daemon);
        } else if (is_hit) {
            m->disk_trouble_us = world_now_us() + HOUR;
            if (!is_gone && daemon_runs(daemon))
                process_signal(daemon->process, SIGKILL); /* its failed targets start again */
        }
    }
}

void last_act(void)
{
    uint8_t layout = any_layout();
    enum domain widest = site.zone_count > 1 ? ZONE : site.rack_count > 1 ? RACK : SERVER;
    loss.kind = world_one_in(3) ? DISK : world_one_in(2) ? SERVER : widest;
    int reported = 0;
    /* The report must be of the table that the loss is chosen from. */
    for (uint64_t begun_us = world_now_us();;) {
        uint64_t version = watch.table.version;
        reported = reported_tolerance(layout);
        if (watch_is_whole() && watch.table.version == version)
            break;
        be_patient(begun_us, "a shard does not get all its members");
    }
    if (layout == 0)
        return;
    choose_loss(layout, reported);
    bool is_all_promised = true;
    TABLE_EACH(other)
        is_all_promised &= !watch.table.shards[other] || is_promised((uint8_t)other);
    struct bytes files = {0};
    if (!is_all_promised)
        choose_files(&files);
    world_note("LAST ACT: %u domains of kind %d, for %s", loss.count, loss.kind,
               layout_text(layout).text);
    set_lost(true);
    if (is_all_promised)
        verdict_reads_everything();
    for (size_t at = 0; at < files.size; at += sizeof(struct chosen)) {
        const struct chosen *c = (const void *)(files.data + at);
        struct step step = step_begin();
        CHECK(read_file(&step, c->shelf->inode, c->file, NULL) || rot_has_ruined_any());
    }
    bytes_release(&files);
    set_lost(false);
    count(layout_is_cold(layout) ? EVENT_parts_taken_away : EVENT_replicas_taken_away);
    verdict_heals(false);
}
