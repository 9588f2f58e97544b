#include "config.h"
#include "tests/sim/cluster/rot.h"

#include <stdio.h>
#include <stdlib.h>

#include "chunkserver/store/store_journal_format.h"
#include "common/base/chunk.h"
#include "common/base/map.h"
#include "common/base/stripe.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/model.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/probe.h"
#include "tests/sim/cluster/rewrites.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/uses.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define INTENT_US (2 * MINUTE) /* so long after a write, rot may pass for its torn block */
enum { AWAY_S_MAX = 60 };
enum { CHUNK_HEADER_BYTES = 4096, CHUNK_SECTOR_BYTES = 512, ROT_BYTES_MAX = 2 << 20 };

struct victim {
    struct host *host;
    char path[TEXT_SIZE];
    unsigned seen;
    uint64_t inode; /* that it must have; 0 = any */
    uint64_t at;    /* the byte that has rotted */
    uint8_t bad;    /* its value now */
};

/* The inodes in which a header has rotted; a server has then given the chunk up. */
static struct map spoilt_headers, given_up;
static struct map rotten; /* the inodes in which any byte of a replica has rotted */
static struct map
    alone; /* those whose good copies are kept offline now, in or out of their shard */
static struct map ruined; /* those whose good copies will never be taken back */

static struct rotten_part {
    struct chunk_id id;
    uint8_t layout;
    char directory[TEXT_SIZE]; /* /cairn/LAYOUT-SHARD */
    struct rotten_part *older;
} * rotten_parts;

/* A path is /mnt/dN/cairn/COPIES-SHARD/CHUNK. */
static uint64_t inode_of(const char *path)
{
    return strtoull(strrchr(path, '/') + 1, NULL, 16);
}

static void note_spoilt_header(const char *path)
{
    (void)map_put(&spoilt_headers, inode_of(path), &spoilt_headers);
    (void)map_put(&rotten, inode_of(path), &rotten);
    site.has_lost_headers = true;
}

static bool has_chunk_in(const struct map *inodes, uint64_t inode)
{
    const struct uses *all = uses_of_file(inode);
    for (const struct use *u = all->items; u < all->items + all->count; u++)
        if (map_get(inodes, u->inode))
            return true;
    return inode != 0 && map_get(inodes, inode);
}

bool rot_has_hit(uint64_t inode)
{
    return has_chunk_in(&rotten, inode);
}

bool rot_is_alone(uint64_t inode)
{
    return has_chunk_in(&alone, inode);
}

bool rot_has_ruined(uint64_t inode)
{
    return has_chunk_in(&ruined, inode);
}

bool rot_has_ruined_any(void)
{
    return ruined.count > 0;
}

static void consider(void *arg, const char *path)
{
    struct victim *v = arg;
    if (v->inode != 0 && inode_of(path) != v->inode)
        return;
    uint8_t layout = watch_layout_of(path);
    int64_t size = files_size(v->host, path);
    if (!layout_is_cold(layout) && layout_copies(layout) >= 2 && size > CHUNK_HEADER_BYTES &&
        size < ROT_BYTES_MAX && !files_is_dirty(v->host, path) && world_one_in(++v->seen))
        (void)snprintf(v->path, sizeof v->path, "%s", path);
}

bool is_old_chunk(const char *path)
{
    const struct content *c = content_with(inode_of(path));
    return c && content_is_archived(c) && c->changes->deed.begun_us + INTENT_US < world_now_us();
}

static void consider_old(void *arg, const char *path)
{
    if (is_old_chunk(path))
        consider(arg, path);
}

/* True if each target of the chunk's shard is in sync, and has this block on its disk. */
static bool has_equal_copies(const struct victim *v, uint64_t block_at)
{
    uint8_t own[BLOCK_SIZE] = {0};
    const char *below = strstr(v->path, "/cairn/");
    char path[TEXT_SIZE];
    unsigned copies, own_count = 0;
    const struct shard *s = watch_shard_of(v->path, &copies);
    (void)files_read(v->host, v->path, block_at, own, sizeof own);
    for (unsigned i = 0; s && s->move.incoming == 0 && i < copies; i++) {
        uint8_t its[BLOCK_SIZE] = {0};
        const struct drive *d = watch_drive_of(shard_table_target(&watch.table, s->slot[i].target));
        if (!d || s->slot[i].state != SLOT_INSYNC)
            return false;
        (void)snprintf(path, sizeof path, "/mnt/d%u%s", d->number, below);
        if (files_read(d->machine->host, path, block_at, its, sizeof its) == 0 ||
            files_is_dirty(d->machine->host, path) || memcmp(own, its, sizeof own) != 0)
            return false;
        own_count += d->machine->host == v->host && strcmp(path, v->path) == 0;
    }
    return own_count == 1;
}

/* Chooses a byte in one of the chunks that `choose` considers. Often that is in the last block. */
static bool choose_byte(struct victim *v, files_fn *choose, bool hits_header)
{
    files_walk(v->host, "/mnt", choose, v);
    if (v->seen == 0)
        return false;
    uint64_t size = (uint64_t)files_size(v->host, v->path);
    v->at = world_one_in(2) ? size - 1 - world_below(size - CHUNK_HEADER_BYTES) % BLOCK_SIZE
                            : world_between(CHUNK_HEADER_BYTES, size - 1);
    if (!has_equal_copies(v, v->at - v->at % BLOCK_SIZE))
        return false;
    if (hits_header) /* good headers differ, so no comparison shows that the others are good */
        v->at = world_below(CHUNK_SECTOR_BYTES);
    return !map_get(&spoilt_headers, inode_of(v->path));
}

static bool flip(struct victim *v)
{
    if (!files_flip(v->host, v->path, v->at, (uint8_t)(1u << world_below(8))))
        return false;
    world_note("flips byte %llu of %s on %s", (unsigned long long)v->at, v->path, v->host->name);
    site.has_rotted = true;
    (void)map_put(&rotten, inode_of(v->path), &rotten);
    if (v->at < CHUNK_HEADER_BYTES)
        note_spoilt_header(v->path);
    (void)files_read(v->host, v->path, v->at, &v->bad, 1);
    return true;
}

/* Returns when the byte is right again, or its file is gone. */
static bool await_repair(const struct victim *v)
{
    uint8_t found;
    rows_hold();
    for (unsigned tries = 0; files_read(v->host, v->path, v->at, &found, 1) == 1 &&
                             found == v->bad && (rows_are_storming() || tries++ < 2);) {
        (void)attempt(GOOD | EXITS(EXIT_NOT_FOUND) | NEEDS_SERVERS, "scrub %s", v->host->name);
        world_sleep_us(20 * SECOND);
    }
    return true;
}

bool rot(void)
{
    struct victim v = {.host = any_server()->host};
    return choose_byte(&v, consider, false) && flip(&v) && await_repair(&v);
}

/* The replicas are deleted within seconds, so no scrub is needed unless the packing fails. */
bool rot_when_sealed(void)
{
    uint64_t inode = rewrites_await_seal(world_now_us() + MINUTE);
    for (unsigned i = 0, first = (unsigned)world_below(site.server_count);
         inode != 0 && i < site.server_count; i++) {
        struct victim v = {.host = site.servers[(first + i) % site.server_count]->host,
                           .inode = inode};
        if (choose_byte(&v, consider, false))
            return flip(&v) && await_repair(&v);
    }
    return false;
}

static void consider_part(void *arg, const char *path)
{
    struct victim *v = arg;
    if (layout_is_cold(watch_layout_of(path)) && files_size(v->host, path) > CHUNK_HEADER_BYTES &&
        !files_is_dirty(v->host, path) && world_one_in(++v->seen))
        (void)snprintf(v->path, sizeof v->path, "%s", path);
}

static void note_rotten_part(const char *path)
{
    const char *below = strstr(path, "/cairn/"), *name = strrchr(path, '/');
    struct rotten_part *p = xmalloc(sizeof *p);
    *p = (struct rotten_part){.layout = watch_layout_of(path), .older = rotten_parts};
    CHECK(chunk_id_parse(name + 1, &p->id) == 0);
    (void)snprintf(p->directory, sizeof p->directory, "%.*s", (int)(name - below), below);
    rotten_parts = p;
}

/* True if a server with a fault has this part of the same chunk, as a member or as a stray. */
static bool is_part_away(const struct rotten_part *p, unsigned part, uint64_t since_us)
{
    struct chunk_id chunk = part_chunk(&p->id), id = part_id(&chunk, p->layout, part);
    char name[CHUNK_ID_TEXT_SIZE], path[2 * TEXT_SIZE];
    chunk_id_format(&id, name);
    for (unsigned i = 0; i < site.server_count * DRIVES_MAX; i++) {
        const struct machine *server = site.servers[i / DRIVES_MAX];
        const struct drive *d = &server->drives[i % DRIVES_MAX];
        (void)snprintf(path, sizeof path, "/mnt/d%u%s/%s", d->number, p->directory, name);
        if (d->disk && files_size(server->host, path) > 0 &&
            blame_has_missed_disks(server, since_us))
            return true;
    }
    return false;
}

static bool has_few_parts(const struct rotten_part *p, uint64_t since_us)
{
    unsigned away = 0;
    for (unsigned part = 0; part < layout_copies(p->layout); part++)
        away += part != part_number(&p->id) && is_part_away(p, part, since_us);
    return away >= layout_parity(p->layout);
}

bool rot_has_left_few_parts(uint64_t inode, uint64_t since_us)
{
    const struct uses *all = uses_of_file(inode);
    for (const struct rotten_part *p = rotten_parts; p; p = p->older)
        for (const struct use *u = all->items; u < all->items + all->count; u++)
            if (u->inode == p->id.inode && u->layout == p->layout && has_few_parts(p, since_us))
                return true;
    return false;
}

/* Any byte, also of the header. The shard is whole, and no other part rots before this is repaired.
 */
bool rot_part(void)
{
    struct victim v = {.host = any_server()->host};
    unsigned parts;
    files_walk(v.host, "/mnt", consider_part, &v);
    if (v.seen == 0 ||
        !shard_cold_is_whole(watch_shard_of(v.path, &parts), watch_layout_of(v.path)))
        return false;
    uint64_t size = (uint64_t)files_size(v.host, v.path);
    v.at = world_one_in(4)
               ? world_below(CHUNK_SECTOR_BYTES)
               : size - 1 - world_below(world_one_in(4) ? BLOCK_SIZE : size - CHUNK_HEADER_BYTES);
    if (!files_flip(v.host, v.path, v.at, 1))
        return false;
    world_note("flips byte %llu of %s on %s", (unsigned long long)v.at, v.path, v.host->name);
    site.has_rotted = true;
    note_rotten_part(v.path);
    (void)files_read(v.host, v.path, v.at, &v.bad, 1);
    return await_repair(&v);
}

static void consider_new(void *arg, const char *path)
{
    const struct content *c = content_with(inode_of(path));
    if (c && content_is_archived(c) && !is_old_chunk(path))
        consider(arg, path);
}

static unsigned drive_number_of(const struct victim *v)
{
    return (unsigned)strtoul(v->path + strlen("/mnt/d"), NULL, 10);
}

/* True while the victim's disk has a slot of its shard. */
static bool is_member(const struct victim *v)
{
    unsigned copies;
    const struct shard *s = watch_shard_of(v->path, &copies);
    for (unsigned i = 0; s && i < copies; i++) {
        const struct drive *d = watch_drive_of(shard_table_target(&watch.table, s->slot[i].target));
        if (d && d->machine->host == v->host && d->number == drive_number_of(v))
            return true;
    }
    return false;
}

/* As a member, or as a stray. */
static bool has_copy(const struct machine *server, const struct victim *v)
{
    char path[TEXT_SIZE];
    for (const struct drive *d = server->drives; d < server->drives + DRIVES_MAX; d++) {
        (void)snprintf(path, sizeof path, "/mnt/d%u%s", d->number, strstr(v->path, "/cairn/"));
        if (d->disk && files_size(server->host, path) > 0)
            return true;
    }
    return false;
}

bool rot_and_kill(void)
{
    struct machine *server = any_server();
    struct victim v = {.host = server->host};
    struct daemon *away[SERVERS_MAX];
    unsigned count = 0;
    if (!choose_byte(&v, consider_new, false) || !flip(&v))
        return false;
    for (unsigned i = 0; i < site.server_count; i++)
        if (has_copy(site.servers[i], &v))
            away[count++] = &site.servers[i]->daemons[CHUNKSERVER];
    for (unsigned i = 0; i < count; i++) {
        away[i]->kills++;
        daemon_settle(away[i]);
    }
    world_sleep_us(5 * SECOND); /* until they are offline */
    (void)map_put(&alone, inode_of(v.path), &alone);
    for (unsigned turn = 0; turn < 2; turn++) {
        for (unsigned i = 0; i < count; i++)
            if ((away[i]->machine == server) == (turn == 0)) {
                away[i]->kills--;
                daemon_settle(away[i]);
            }
        if (turn == 0) {
            world_sleep_us(40 * SECOND); /* beyond return_wait */
            (void)CAIRN("scrub %s", v.host->name);
            world_sleep_us(10 * SECOND);
        }
    }
    world_sleep_us(15 * SECOND); /* until they have registered */
    (void)map_remove(&alone, inode_of(v.path));
    return await_repair(&v);
}

/* Adds disks until the storm brake lets the shards of the absent servers move (D26). */
static void outnumber(struct daemon *const *away, unsigned count)
{
    int lack = 0;
    for (unsigned i = 0; i < site.server_count; i++)
        lack -= (int)drive_count(site.servers[i]);
    for (unsigned i = 0; count > 1 && i < count; i++)
        lack += 3 * (int)drive_count(away[i]->machine);
    for (unsigned i = 0; i < site.server_count; i++)
        for (struct machine *server = site.servers[i];
             lack > 0 && server->daemons[CHUNKSERVER].kills == 0 &&
             drive_count(server) < DRIVES_MAX;
             lack--)
            (void)site_add_drive(server);
}

bool rot_alone(void)
{
    struct machine *server;
    struct victim v;
    struct daemon *away[SERVERS_MAX];
    unsigned copies, count = 0, tries = 0;
    bool hits_header = !world_one_in(4);
    do {
        if (tries++ == SERVERS_MAX)
            return false;
        server = any_server();
        v = (struct victim){.host = server->host};
    } while (!choose_byte(&v, consider_old, hits_header));
    (void)watch_shard_of(v.path, &copies);
    for (unsigned i = 0; i < site.server_count; i++)
        if (site.servers[i] != server && has_copy(site.servers[i], &v))
            away[count++] = &site.servers[i]->daemons[CHUNKSERVER];
    for (unsigned i = 0; i < count; i++) {
        away[i]->kills++;
        daemon_settle(away[i]);
    }
    world_sleep_us(5 * SECOND); /* until they are offline */
    bool has_rotted = flip(&v);
    (void)map_put(&alone, inode_of(v.path), &alone);
    (void)CAIRN("scrub %s", v.host->name);
    if (drive_count(server) < DRIVES_MAX)
        (void)site_add_drive(server);
    while (site.server_count - count < copies && site_may_add_server(0))
        (void)site_add_server(1);
    outnumber(away, count);
    world_sleep_us(5 * SECOND);
    (void)attempt(GOOD | EXITS(EXIT_REFUSED), "disk drain %s.%u --yes --accept-degraded",
                  v.host->name, drive_number_of(&v));
    for (unsigned i = 0; i < count; i++) /* a shard moves only when it is whole */
        (void)attempt(GOOD | EXITS(EXIT_REFUSED), "server drain %s --yes --accept-degraded",
                      away[i]->machine->host->name);
    for (unsigned n = 0; n < AWAY_S_MAX && is_member(&v); n++)
        world_sleep_us(SECOND);
    for (unsigned i = 0; i < count; i++) {
        away[i]->kills--;
        daemon_settle(away[i]);
    }
    world_sleep_us(15 * SECOND); /* until they have registered */
    (void)map_remove(&alone, inode_of(v.path));
    rows_hold();
    activate_server(v.host->name);
    for (unsigned i = 0; i < count; i++)
        activate_server(away[i]->machine->host->name);
    return has_rotted && await_repair(&v);
}

/* Finds the entry with the incarnation and number of `wanted`; with NULL, the newest one. */
static bool find_entry(struct host *host, const char *path, const struct journal_descriptor *wanted,
                       struct journal_descriptor *ret_found)
{
    uint8_t page[JOURNAL_PAGE] = {0};
    struct journal_descriptor d, found = {.number = 0};
    (void)files_read(host, path, 0, page, sizeof page);
    struct journal_shape shape = {.area_pages =
                                      (uint32_t)(files_size(host, path) / JOURNAL_PAGE / 2)};
    memcpy(shape.secret.bytes, page + 16, UUID_SIZE);
    for (uint32_t at = 1; at < journal_file_pages(&shape); at++) {
        (void)files_read(host, path, (uint64_t)at * JOURNAL_PAGE, page, CHUNK_SECTOR_BYTES);
        if (!journal_unpack(&shape, page, at, &d))
            continue;
        bool is_newer = d.incarnation != found.incarnation ? d.incarnation > found.incarnation
                                                           : d.number > found.number;
        if (wanted ? d.incarnation == wanted->incarnation && d.number == wanted->number : is_newer)
            found = d;
    }
    *ret_found = found;
    return found.number != 0;
}

bool rot_journal(struct host *host, const char *path)
{
    struct journal_descriptor newest, live;
    if (!find_entry(host, path, NULL, &newest))
        return false;
    if (world_one_in(2)) /* otherwise the last entry, which no later one proves to be durable */
        newest.number = newest.oldest_live;
    if (!find_entry(host, path, &newest, &live))
        return false;
    uint64_t page = live.page + world_below(1 + live.image_count);
    world_note("spoils page %llu of %s on %s", (unsigned long long)page, path, host->name);
    site.has_rotted = true;
    return files_flip(host, path, page * JOURNAL_PAGE + world_below(CHUNK_SECTOR_BYTES), 1);
}

static void rot_header(void *host, const char *path)
{
    struct victim v = {.host = host};
    consider(&v, path);
    if (v.seen > 0 && has_equal_copies(&v, 0) &&
        files_flip(host, path, world_below(CHUNK_SECTOR_BYTES), 1)) {
        site.has_rotted = true;
        note_spoilt_header(path);
    }
}

void rot_headers(void)
{
    world_note("headers rot");
    for (unsigned i = 0; i < site.server_count; i++)
        files_walk(site.servers[i]->host, "/mnt", rot_header, site.servers[i]->host);
}

static void note_ruin(uint64_t inode)
{
    if (!map_put(&ruined, inode, &ruined))
        excuse(KNOWN_loss_without_proof, "nothing proves the good copies of inode %llx",
               (unsigned long long)inode);
}

void probe_given_up(uint64_t inode, bool knows_version)
{
    if (!map_get(&spoilt_headers, inode))
        return;
    (void)map_put(&given_up, inode, &given_up);
    if (!knows_version)
        note_ruin(inode);
}

void probe_version_withheld(uint64_t inode)
{
    if (map_get(&given_up, inode))
        note_ruin(inode);
}
