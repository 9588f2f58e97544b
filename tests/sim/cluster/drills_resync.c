/* Drills on which blocks a resync writes at its target: all that differ, and no others. */
#include "config.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>

#include "common/base/checksum.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

/* ---- D35 ---- */

/* No program has overwritten the file, but the second server has had a resync of it between two
 * blackouts. It then returns alone, with two corrupt blocks. A resync compares pieces of four
 * blocks. It has sent the first piece, in which only another block differed, and has skipped the
 * second. */
static void rot_after_a_resync(void)
{
    struct machine *first = site.servers[0], *second = site.servers[1];
    enum { DIFFERING = 0, SENT = 2, SKIPPED = 5 };
    struct sample s = sample_put("d/f", 8 * BLOCK_SIZE);
    struct places replicas = replicas_of(s.inode);
    const struct place *resynced = &replicas.at[replicas.at[0].drive->machine == first];
    world_sleep_us(3 * MINUTE);           /* or the journal would restore the differing block */
    sample_store(&s, s.size, BLOCK_SIZE); /* so the blackout makes the chunk a suspect */
    machine_cut_power(first);
    machine_cut_power(second);
    spoil_block(resynced, DIFFERING);
    machine_return_power(first);
    world_sleep_us(10 * SECOND);
    machine_return_power(second);
    AWAIT(watch_can_spare(first, NULL));
    world_sleep_us(5 * SECOND);

    machine_cut_power(first);
    machine_cut_power(second);
    server_leaves(first);
    spoil_block(resynced, SENT);
    spoil_block(resynced, SKIPPED);
    machine_return_power(second);
    machine_return_power(first);
    world_sleep_us(MINUTE); /* beyond return_wait */
    struct handle handle = sample_open(&s, OPEN_READ);
    EXPECT(sample_read(&s, handle, DIFFERING * BLOCK_SIZE, BLOCK_SIZE) == 0);
    EXPECT(sample_read(&s, handle, SENT * BLOCK_SIZE, BLOCK_SIZE) == -ERR_CORRUPT);
    EXPECT(sample_read(&s, handle, SKIPPED * BLOCK_SIZE, BLOCK_SIZE) == -ERR_CORRUPT);
}

/* ---- D59 ---- */

/* A record ends with its own CRC-32, so its block has the same CRC whatever `letter` is. */
static void write_record(struct sample *s, char letter)
{
    enum { TEXT_BYTES = 100 };
    memset(s->data, letter, TEXT_BYTES);
    uint32_t crc = htole32(checksum_crc32(0, s->data, TEXT_BYTES));
    memcpy(s->data + TEXT_BYTES, &crc, sizeof crc);
    struct handle handle = sample_open(s, OPEN_WRITE);
    struct call *write = CALL(write, .handle = handle, .size = BLOCK_SIZE, .data = s->data);
    EXPECT(mount_call(site.clients[0], write) == 0 && sample_sync(handle) == 0);
    sample_close(handle);
}

static void resync_of_a_record(void)
{
    struct sample s = sample_put("d/f", 8 * BLOCK_SIZE);
    write_record(&s, 'o');
    server_leaves(site.servers[1]);
    write_record(&s, 'n');
    server_returns(site.servers[1]);
    AWAIT(watch_can_spare(site.servers[0], NULL));
    server_leaves(site.servers[0]);
    sample_check(&s);
}

static void resync_sends_what_differs(void)
{
    struct machine *second = site.servers[1];
    struct sample s = sample_put("d/f", 8 * MIB);
    server_leaves(second);
    write_record(&s, 'n');
    sample_store(&s, 5 * MIB + 1, 100);
    uint64_t before = second->host->received_bytes;
    server_returns(second);
    AWAIT(watch_can_spare(site.servers[0], NULL));
    EXPECT(second->host->received_bytes - before < MIB);
    server_leaves(site.servers[0]);
    sample_check(&s);
}

/* A short chunk goes in one piece, but may have grown since the resync has listed it. */
static void short_chunks_grow_in_a_resync(void)
{
    enum { FILES = 64, SIZE = 7 * BLOCK_SIZE };
    struct sample all[FILES];
    char path[NAME_SIZE];
    server_leaves(site.servers[1]);
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        all[i] = sample_create(path, SIZE);
    }
    insist(GOOD, "config set background_bandwidth 256KiB");
    server_returns(site.servers[1]);
    for (unsigned i = 0; i < 4 * FILES; i++, world_sleep_us(20 * MS))
        sample_store(&all[i % FILES], all[i % FILES].size, BLOCK_SIZE);
    AWAIT(watch_can_spare(site.servers[0], NULL));
    server_leaves(site.servers[0]);
    for (unsigned i = 0; i < FILES; i++)
        sample_check(&all[i]);
}

/* As the guide advises. */
static void remove_the_differing_file(void)
{
    insist(GOOD, "rm cairn:/d/f");
    insist(GOOD, "trash purge cairn:/ --yes");
    AWAIT(!health_says("REPLICAS_DIFFER"));
    insist(GOOD, "damage ls");
}

/* A drain keeps one or both versions. Health must know which, without another scrub. */
static void differing_replicas_meet_a_drain(void)
{
    struct sample s = sample_put("d/f", 8 * BLOCK_SIZE);
    struct places replicas = replicas_of(s.inode);
    const char *drained = replicas.at[world_below(2)].drive->machine->host->name;
    change_with_equal_crc(&replicas.at[0]);
    insist(EXITS(EXIT_ERROR), "scrub --wait");
    AWAIT(health_says("REPLICAS_DIFFER"));
    /* Partial: the server may also run the only metaserver. */
    insist(GOOD | EXITS(EXIT_PARTIAL), "server drain %s --yes --wait", drained);
    world_sleep_us(MINUTE);
    EXPECT(health_says("REPLICAS_DIFFER"));  /* also if only one version is left */
    EXPECT(replicas_of(s.inode).count == 3); /* the stray stays until the next check */
    EXPECT(attempt(EXITS(EXIT_ERROR), "scrub --wait"));
    sample_store(&s, 5 * BLOCK_SIZE, 1); /* not where they differed */
    world_sleep_us(MINUTE);
    EXPECT(health_says("REPLICAS_DIFFER") && is_listed_as_damaged(s.path));
    remove_the_differing_file();
    activate_server(drained);
    expect_sound();
}

/* Either server may be the one that has compared. */
static void differing_replicas_meet_a_dead_server(void)
{
    struct sample s = sample_put("d/f", 8 * BLOCK_SIZE);
    struct places replicas = replicas_of(s.inode);
    change_with_equal_crc(&replicas.at[0]);
    insist(EXITS(EXIT_ERROR), "scrub --wait");
    for (unsigned i = 0; i < 2; i++) {
        AWAIT(watch_can_spare(site.servers[i], NULL));
        server_leaves(site.servers[i]);
        EXPECT(attempt(EXITS(EXIT_ERROR), "damage ls"));
        server_returns(site.servers[i]);
    }
    AWAIT(watch_can_spare(site.servers[0], NULL));
    remove_the_differing_file();
    expect_sound();
}

/* The second server is away while copies-on-write of listed chunks list their copies. */
static void list_chunks_at_one_server(struct sample *all, unsigned count)
{
    char path[NAME_SIZE];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        all[i] = sample_put(path, 8 * BLOCK_SIZE);
        struct places replicas = replicas_of(all[i].inode);
        change_with_equal_crc(&replicas.at[0]);
    }
    insist(EXITS(EXIT_ERROR), "scrub --wait");
    insist(GOOD, "snapshot create cairn:/d first");
    server_leaves(site.servers[1]);
    for (unsigned i = 0; i < count; i++)
        sample_store(&all[i], 5 * BLOCK_SIZE, 1);
    insist(GOOD, "snapshot remove cairn:/d first --yes");
    world_sleep_us(10 * SECOND);
}

static void a_new_member_learns_of_a_difference(void)
{
    struct sample s;
    list_chunks_at_one_server(&s, 1);
    server_returns(site.servers[1]);
    AWAIT(watch_can_spare(site.servers[0], NULL));
    world_sleep_us(MINUTE);
    server_leaves(site.servers[0]);
    world_sleep_us(10 * SECOND);
    EXPECT(is_listed_as_damaged(s.path));
}

/* The new member becomes the head before a review of so many entries has ended. */
static void a_new_member_copies_a_difference(void)
{
    enum { FILES = 100 };
    struct sample all[FILES];
    list_chunks_at_one_server(all, FILES);
    insist(GOOD, "snapshot create cairn:/d second");
    server_returns(site.servers[1]);
    AWAIT(watch_can_spare(site.servers[0], NULL));
    chunkservers_stop(0, 1);
    chunkservers_start(0, 1);
    AWAIT(watch_can_spare(site.servers[1], NULL));
    for (unsigned i = 0; i < FILES; i++)
        sample_store(&all[i], 6 * BLOCK_SIZE, 1);
    json_t *damage = ask("damage ls");
    for (unsigned i = 0; i < FILES; i++)
        EXPECT(is_damaged(damage, all[i].inode));
    json_decref(damage);
}

/* ---- D31 ---- */

static void count_kept(void *count, const char *path)
{
    *(unsigned *)count += strstr(path, "/trash/kept.") != NULL;
}

/* A stray has the lost block, but has missed a write, so nothing proves it. A copy-on-write then
 * takes the loss along, and the old chunk is deleted. */
static void a_needed_stray_outlives_its_chunk(void)
{
    struct sample s = sample_put("d/f", 8 * BLOCK_SIZE);
    struct places all = replicas_of(s.inode);
    struct machine *late = all.at[0].drive->machine;
    world_sleep_us(2 * MINUTE);
    server_leaves(late);
    sample_store(&s, 5 * BLOCK_SIZE, 1);
    world_sleep_us(3 * MINUTE);
    struct places now = replicas_of(s.inode);
    EXPECT(now.count == site.replicas + 1);
    static const uint8_t rot[100] = {1, 2, 3};
    site.has_rotted = true;
    for (const struct place *p = now.at; p < now.at + now.count; p++)
        if (p->drive->machine != late)
            files_overwrite(p->drive->machine->host, p->path, BLOCK_SIZE,
                            slice_of(rot, sizeof rot));
    EXPECT(sample_try(site.clients[1], &s) != 0);
    AWAIT(health_says("LOST"));
    insist(GOOD, "snapshot create cairn:/d s");
    insist(GOOD, "server drain %s --yes", late->host->name);
    server_returns(late);
    world_sleep_us(MINUTE);
    sample_store(&s, 6 * BLOCK_SIZE, 1);
    insist(GOOD, "snapshot remove cairn:/d s --yes");
    AWAIT(files_size(late->host, all.at[0].path) < 0);
    unsigned kept_count = 0;
    files_walk(late->host, TARGET_DIRECTORY, count_kept, &kept_count);
    EXPECT(kept_count == 1);
}

/* The only replica returns to a disk that still has its old copy, which has rotted meanwhile. */
static void a_move_verifies_what_it_reuses(void)
{
    struct sample s = sample_put("d/f", 8 * BLOCK_SIZE);
    struct place old = replicas_of(s.inode).at[0];
    struct machine *first = old.drive->machine, *other = site.servers[first == site.servers[0]];
    insist(GOOD, "config set hold_deletes 1"); /* so the stray stays */
    insist(GOOD | EXITS(EXIT_PARTIAL), "server drain %s --yes --wait", first->host->name);
    spoil_block(&old, 1);
    insist(GOOD, "server activate %s", first->host->name);
    insist(GOOD | EXITS(EXIT_PARTIAL), "server drain %s --yes --wait", other->host->name);
    server_leaves(other);
    remount();
    sample_check(&s);
    server_returns(other);
    insist(GOOD, "config set hold_deletes 0 --yes");
}

/* Health is still OK, because the leader has not heard of the restart. */
static void a_scrub_meets_a_restart(void)
{
    char path[NAME_SIZE];
    for (unsigned i = 0; i < 24; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        (void)sample_put(path, BLOCK_SIZE);
    }
    for (unsigned round = 0; round < 24; round++) {
        world_sleep_us(10 * SECOND);
        daemon_kill(chunkserver(round % 3));
        daemon_start(chunkserver(round % 3));
        struct outcome o = run_on(site.admin, HOUR, "cairn scrub --wait");
        EXPECT(strstr(o.text, "all blocks are good") && !strstr(o.text, "not compared"));
    }
}

const struct drill resync_drills[] = {
    DRILL(rot_after_a_resync, 2, 1, 2),
    DRILL(resync_of_a_record, 2, 1, 2),
    DRILL(resync_sends_what_differs, 2, 1, 2),
    DRILL(short_chunks_grow_in_a_resync, 2, 1, 2),
    DRILL(differing_replicas_meet_a_drain, 3, 1, 2),
    DRILL(differing_replicas_meet_a_dead_server, 2, 1, 2),
    DRILL(a_new_member_learns_of_a_difference, 2, 1, 2),
    DRILL(a_new_member_copies_a_difference, 2, 1, 2),
    DRILL(a_needed_stray_outlives_its_chunk, 3, 1, 2),
    DRILL(a_move_verifies_what_it_reuses, 2, 1, 1),
    DRILL(a_scrub_meets_a_restart, 3, 2, 2),
    {NULL, NULL, {0}},
};
