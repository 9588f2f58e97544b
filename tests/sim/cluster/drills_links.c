/* Drills on links of 10 Mbit/s (B20, B21): transfers that last longer than every time limit must
 * succeed, and carry each byte once. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/links.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

enum { SLOW_MBIT = 10 };

static void slow_servers(void)
{
    for (unsigned i = 0; i < site.server_count; i++)
        site.servers[i]->host->link_mbit = SLOW_MBIT;
}

/* More than a client keeps in flight, and than the link carries within a deadline. */
static void tool_on_a_slow_link(void)
{
    site.admin->link_mbit = SLOW_MBIT / 2; /* it shares its line */
    links_copy_in(110, MIB);
    links_copy_out(110, MIB);
}

/* Takes the turns of 96 other connections on the operator's link: those of 32 more commands. */
static void crowd_link(void *is_crowded)
{
    for (; *(bool *)is_crowded; world_sleep_us(10 * MS))
        if (site.admin->receives_until_us < world_now_us() + 100 * MS)
            site.admin->receives_until_us = world_now_us() + 96 * 13 * MS;
}

static void crowd_link_soon(void *is_crowded)
{
    world_sleep_us(SECOND);
    crowd_link(is_crowded);
}

/* The turns of each connection are so far apart that its server seems silent in between. */
static void tool_on_a_crowded_link(void)
{
    static bool is_crowded;
    links_copy_in(6, MIB);
    site.admin->link_mbit = SLOW_MBIT;
    is_crowded = true;
    world_spawn(crowd_link_soon, &is_crowded);
    links_copy_out(6, MIB);
    is_crowded = false;
}

static void mount_on_a_slow_link(void)
{
    struct sample s = sample_put("d/f", 20 * MIB);
    site.clients[0]->host->link_mbit = SLOW_MBIT;
    struct meter meter = meter_begin(site.clients[0]->host);
    sample_check(&s);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    for (uint64_t at = 0; at < s.size; at += MIB)
        EXPECT(sample_write(&s, handle, at, MIB) == 0);
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    meter_judge(&meter, 2 * s.size, "a read and a write");
}

/* A report of a silent successor would count as soon as the load ends. */
static void chains_on_slow_links(void)
{
    world_sleep_us(5 * SECOND);
    slow_servers();
    uint64_t version = watch.table.version;
    links_copy_in(40, MIB);
    EXPECT(!health_says("SLOW"));
    for (unsigned i = 0; i < site.server_count; i++)
        site.servers[i]->host->link_mbit = 0;
    world_sleep_us(MINUTE);
    EXPECT(watch.table.version == version);
}

static struct sample put_numbered(unsigned number, uint64_t size)
{
    char path[NAME_SIZE];
    (void)snprintf(path, sizeof path, "d/f%u", number);
    return sample_put(path, size);
}

static uint32_t shard_number_of(const struct sample *s)
{
    return ring_shard_of_chunk(s->inode, 0, watch.table.shard_count);
}

/* Creates a file in any shard but that of `other`. Each miss leaves an empty file behind. */
static struct sample create_apart_from(const struct sample *other, uint64_t size)
{
    static unsigned number;
    char path[NAME_SIZE];
    struct sample s;
    do {
        (void)snprintf(path, sizeof path, "d/apart%u", number++);
        s = sample_create(path, 0);
    } while (shard_number_of(&s) == shard_number_of(other));
    sample_store(&s, 0, size);
    return s;
}

static bool is_in_sync(const struct sample *s)
{
    const struct shard *shard = shard_table_shard(&watch.table, site.replicas, shard_number_of(s));
    for (unsigned i = 0; i < site.replicas; i++)
        if (shard->slot[i].state != SLOT_INSYNC)
            return false;
    return true;
}

/* Writes to the shards that are in sync again share the link with the resync of the others. Shards
 * with equal loads would return almost together, so that of the first file has nothing to copy. */
static void resync_on_slow_links(void)
{
    enum { SMALL = 8, LARGE = 112 };
    struct machine *away = site.servers[1];
    struct sample small[SMALL];
    small[0] = put_numbered(0, BLOCK_SIZE);
    world_sleep_us(3 * MINUTE); /* so the kill leaves no suspect in its shard */
    for (unsigned i = 1; i < SMALL; i++)
        small[i] = create_apart_from(&small[0], BLOCK_SIZE);
    server_leaves(away);
    world_sleep_us(10 * SECOND);
    for (unsigned i = 0; i < LARGE; i++)
        (void)create_apart_from(&small[0], MIB);
    slow_servers();
    struct meter meter = meter_begin(away->host);
    EXPECT(!is_in_sync(&small[0]));
    server_returns(away);
    AWAIT(is_in_sync(&small[0]));
    EXPECT(!watch_can_spare(site.servers[0], NULL));
    for (unsigned i = 0; !watch_can_spare(site.servers[0], NULL); i = (i + 1) % SMALL) {
        uint64_t begun_us = world_now_us();
        struct handle handle = sample_open(&small[i], OPEN_WRITE);
        EXPECT(sample_write(&small[i], handle, 0, BLOCK_SIZE) == 0 && sample_sync(handle) == 0);
        sample_close(handle);
        EXPECT(world_now_us() - begun_us < 8 * SECOND && begun_us < meter.begun_us + 3 * MINUTE);
        world_sleep_us(SECOND);
    }
    meter_judge(&meter, LARGE * MIB, "a resync");
}

static bool are_in_one_shard(const struct sample *a, const struct sample *b)
{
    struct places one = replicas_of(a->inode), other = replicas_of(b->inode);
    const char *path = one.at[0].path;
    return strncmp(path, other.at[0].path, (size_t)(strrchr(path, '/') - path)) == 0;
}

static uint64_t timed_write_us(struct sample *s)
{
    uint64_t begun_us = world_now_us();
    struct handle handle = sample_open(s, OPEN_WRITE);
    EXPECT(sample_write(s, handle, 0, BLOCK_SIZE) == 0);
    sample_close(handle);
    return world_now_us() - begun_us;
}

/* All lose power. The first server to return has lost its replicas of these files. */
static void full_restart_without(const struct sample *samples, unsigned count)
{
    world_sleep_us(3 * MINUTE);
    for (unsigned i = 0; i < site.server_count; i++)
        machine_cut_power(site.servers[i]);
    for (unsigned i = 0; i < count; i++) {
        struct places replicas = replicas_of(samples[i].inode);
        for (unsigned k = 0; k < replicas.count; k++)
            if (replicas.at[k].drive->machine == site.servers[0])
                files_remove(site.servers[0]->host, replicas.at[k].path);
    }
    files_remove(site.servers[0]->host, TARGET_DIRECTORY "/index"); /* or it would list them */
    slow_servers();
    for (unsigned i = 0; i < site.server_count; i++) {
        machine_return_power(site.servers[i]);
        world_sleep_us(8 * SECOND);
    }
}

/* The first server back has lost its large chunks, and adopts them from the second. Writes to a
 * shard without such a chunk share that connection. */
static void adoption_on_slow_links(void)
{
    enum { LARGE = 12 };
    struct sample small = put_numbered(0, BLOCK_SIZE), large[LARGE];
    for (unsigned i = 0, number = 1; i < LARGE; i += !are_in_one_shard(&small, &large[i]))
        large[i] = put_numbered(number++, 6 * MIB);
    full_restart_without(large, LARGE);
    (void)timed_write_us(&small); /* waits for the comparison of its own shard */
    while (replicas_of(0).count < 2 * (LARGE + 1)) {
        EXPECT(timed_write_us(&small) < 3 * SECOND);
        world_sleep_us(SECOND);
    }
    for (unsigned i = 0; i < LARGE; i++)
        AWAIT(replicas_of(large[i].inode).count == 2);
}

/* A write waits for the adoption of its chunk. The link would need 50 s for the holes. */
static void sparse_adoption_on_slow_links(void)
{
    struct sample s = sample_put("d/f", BLOCK_SIZE);
    s.size = 60 * MIB + BLOCK_SIZE;
    s.data = xrealloc(s.data, s.size);
    memset(s.data + BLOCK_SIZE, 0, s.size - BLOCK_SIZE);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    for (uint64_t at = MIB / 2; at < s.size; at += MIB / 2)
        EXPECT(sample_write(&s, handle, at, BLOCK_SIZE) == 0);
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    full_restart_without(&s, 1);
    EXPECT(timed_write_us(&s) < 10 * SECOND);
    EXPECT(replicas_of(s.inode).count == 2);
    sample_check(&s);
}

static void cold_parts_on_slow_links(void)
{
    struct sample s = sample_put("d/f", 24 * MIB);
    slow_servers();
    cool_all();
    EXPECT(parts_of(s.inode).count == 6);
    server_leaves(site.servers[1]);
    world_sleep_us(10 * SECOND);
    struct meter meter = meter_begin(site.clients[0]->host);
    sample_check(&s);
    meter_judge(&meter, s.size, "a degraded read");
}

/* The k parts of one request need longer than a client waits for a read that makes no progress. */
static void cold_fetch_outlasts_a_read(void)
{
    struct sample s = sample_put("d/f", 8 * MIB);
    cool_all();
    server_leaves(site.servers[1]);
    world_sleep_us(10 * SECOND);
    for (unsigned i = 0; i < site.server_count; i++)
        site.servers[i]->host->link_mbit = SLOW_MBIT / 5;
    struct meter meter = meter_begin(site.clients[0]->host);
    sample_check(&s);
    meter_judge(&meter, s.size, "a degraded read");
}

/* The table has the dead server as up for some seconds, so its links are tried. */
static void bench_names_the_far_end(void)
{
    char wanted[TEXT_SIZE];
    const char *far = site.servers[1]->host->name;
    chunkservers_kill(1, 2);
    struct outcome o = run_on(site.admin, MINUTE, "cairn bench %s --time 50ms", far);
    (void)snprintf(wanted, sizeof wanted, "cannot send to %s", far);
    EXPECT(o.status == EXIT_PARTIAL && strstr(o.text, wanted));
    chunkservers_start(1, 2);
}

const struct drill link_drills[] = {
    DRILL(bench_names_the_far_end, 2, 1, 2),
    DRILL(tool_on_a_slow_link, 2, 1, 1),
    DRILL(mount_on_a_slow_link, 2, 1, 2),
    DRILL(chains_on_slow_links, 3, 2, 3),
    DRILL(resync_on_slow_links, 2, 1, 2),
    DRILL(adoption_on_slow_links, 2, 1, 2),
    DRILL(cold_parts_on_slow_links, 3, 2, 2),
    DRILL(sparse_adoption_on_slow_links, 2, 1, 2),
    DRILL(cold_fetch_outlasts_a_read, 3, 2, 2),
    DRILL(tool_on_a_crowded_link, 3, 1, 2),
    {NULL, NULL, {0}},
};
