/* Drills in which the chunk files of stopped servers go wrong, on one, two and all three replicas
 * (D2, D3, D8, D19, D20). A read must be right while one replica is good, and else fail. The
 * last drill has a copy-on-write that waits for the good replica. */
#include "config.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/bytes.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/chunk_file.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

enum { REPLICAS = 3, FILE_BYTES = 300000, SECTOR = 512, READ_BYTES = 32 << 10 };
enum { PASSES = 4 }; /* each may read another replica */

enum damage {
    OLD_VERSION,
    NEWER_VERSION,
    MISSING,
    CUT_OFF,
    EMPTY,
    EXTENDED,
    BAD_HEADER,
    BAD_CRC_TABLE,
    FLIPPED_BIT,
    OTHER_CHUNK,
    ALL_ZEROS,
    DATA_ZEROS,
    OLD_TWIN, /* a second, older file of the chunk, in the directory of another shard */
    DAMAGES
};

/* A file that was written twice, the second time in place. */
struct victim {
    struct sample now, old;
    struct bytes old_files[REPLICAS]; /* of its chunk, by server */
};

static struct chunk_file file_on(const struct sample *s, unsigned server)
{
    struct places all = replicas_of(s->inode);
    struct chunk_file file = {.host = site.servers[server]->host};
    EXPECT(all.count == REPLICAS && all.at[server].drive->machine == site.servers[server]);
    (void)snprintf(file.path, sizeof file.path, "%s", all.at[server].path);
    return file;
}

static struct bytes load(struct chunk_file f)
{
    size_t size = (size_t)files_size(f.host, f.path);
    struct bytes b = {.data = xmalloc(size), .size = size, .capacity = size};
    EXPECT(files_read(f.host, f.path, 0, b.data, size) == size);
    return b;
}

static void randomize(uint8_t *at, size_t size)
{
    while (size-- > 0)
        *at++ = (uint8_t)world_below(256);
}

/* ---- damage ---- */

static void change_bytes(enum damage damage, struct bytes *b)
{
    uint8_t more[3 * BLOCK_SIZE + 17];
    switch (damage) {
    case CUT_OFF:
        b->size = BLOCK_SIZE + FILE_BYTES / 2 / BLOCK_SIZE * BLOCK_SIZE;
        break;
    case EMPTY:
        b->size = 0;
        break;
    case EXTENDED:
        randomize(more, sizeof more);
        bytes_append(b, more, sizeof more);
        break;
    case BAD_HEADER:
        randomize(b->data, SECTOR);
        break;
    case BAD_CRC_TABLE:
        randomize(b->data + SECTOR, SECTOR);
        break;
    case FLIPPED_BIT:
        b->data[11 * BLOCK_SIZE + 77] ^= 4;
        break;
    case ALL_ZEROS:
        memset(b->data, 0, b->size);
        break;
    case DATA_ZEROS:
        memset(b->data + BLOCK_SIZE, 0, b->size - BLOCK_SIZE);
        break;
    default:
        world_fail("damage %d changes no bytes", damage);
    }
}

static void spoil(enum damage damage, struct chunk_file f, const struct bytes *old,
                  const struct bytes *other)
{
    if (damage == MISSING) {
        files_remove(f.host, f.path);
    } else if (damage == NEWER_VERSION) {
        chunk_file_raise_version(&f, 1000);
    } else if (damage == OLD_TWIN) {
        strrchr(f.path, '/')[-1] ^= 1; /* the last digit of the shard, which is below 8 */
        files_write(f.host, f.path, bytes_slice(old));
    } else if (damage == OLD_VERSION || damage == OTHER_CHUNK) {
        files_write(f.host, f.path, bytes_slice(damage == OLD_VERSION ? old : other));
    } else {
        struct bytes b = load(f);
        change_bytes(damage, &b);
        files_write(f.host, f.path, bytes_slice(&b));
        bytes_release(&b);
    }
}

/* ---- reading ---- */

/* Each piece is right, or fails as damaged. Returns whether all were read. */
static bool is_readable(const struct sample *s)
{
    bool is_whole = true;
    struct handle handle = sample_open(s, OPEN_READ);
    for (uint64_t at = 0; at < s->size; at += READ_BYTES) {
        int status =
            sample_read(s, handle, at, s->size - at < READ_BYTES ? s->size - at : READ_BYTES);
        if (status != 0 && status != -ERR_CORRUPT && status != -ERR_LOST_CHUNK)
            world_fail("a read of %s fails with %s", s->path, err_name(status));
        is_whole &= status == 0;
    }
    sample_close(handle);
    return is_whole;
}

/* If all replicas are old, only an index that is newer can know. */
static void judge(const struct victim *v, enum damage damage, bool are_all_hit, bool has_index)
{
    bool is_harmless = damage == NEWER_VERSION || damage == EXTENDED || damage == OLD_TWIN;
    bool is_old = are_all_hit && damage == OLD_VERSION && !has_index;
    bool must_be_read = !are_all_hit || is_harmless || is_old;
    if (is_readable(is_old ? &v->old : &v->now) != must_be_read)
        world_fail("%s, with damage %d, %s", v->now.path, damage,
                   must_be_read ? "cannot be read" : "reads without an error");
}

/* ---- the drills ---- */

static void write_twice(struct victim *v, unsigned hit_count, unsigned number)
{
    char path[NAME_SIZE];
    (void)snprintf(path, sizeof path, "d/hit%u-damage%u", hit_count, number);
    v->now = sample_create(path, FILE_BYTES);
    v->old = sample_at(&v->now, path);
    for (unsigned i = 0; i < REPLICAS; i++)
        v->old_files[i] = load(file_on(&v->now, i));
    sample_store(&v->now, 0, FILE_BYTES);
}

/* The other servers stay up, as when one disk fails among good ones. */
static void hit(unsigned count, bool has_index)
{
    struct victim victims[DAMAGES + 1], *other = &victims[DAMAGES];
    for (unsigned i = 0; i <= DAMAGES; i++)
        write_twice(&victims[i], count, i);
    chunkservers_stop(0, REPLICAS); /* so that no damage passes for a torn write */
    chunkservers_start(0, REPLICAS);
    AWAIT(watch_is_whole());

    chunkservers_kill(0, count);
    for (enum damage damage = 0; damage < DAMAGES; damage++) {
        struct chunk_file files[REPLICAS];
        for (unsigned i = 0; i < count; i++)
            files[i] = file_on(&victims[damage].now, i);
        for (unsigned i = 0; i < count; i++)
            spoil(damage, files[i], &victims[damage].old_files[i], &other->old_files[i]);
    }
    for (unsigned i = 0; i < count && !has_index; i++)
        files_remove(site.servers[i]->host, TARGET_DIRECTORY "/index");
    chunkservers_start(0, count);

    if (count < REPLICAS)
        AWAIT(watch_is_whole());
    else /* a chunk that is lost on all replicas may keep its shard out of sync */
        world_sleep_us(10 * SECOND);
    for (unsigned pass = 0; pass < PASSES; pass++) {
        remount();
        for (enum damage damage = 0; damage < DAMAGES; damage++)
            judge(&victims[damage], damage, count == REPLICAS, has_index);
    }
}

static void hit_one_two_and_all(bool has_index)
{
    site.has_rotted = site.has_lost_headers = true;
    for (unsigned count = 1; count <= REPLICAS; count++)
        hit(count, has_index);
}

/* A server that was killed trusts its index. */
static void replicas_damaged_behind_the_index(void)
{
    hit_one_two_and_all(true);
}

/* The start reads the headers of all files. */
static void replicas_damaged_without_an_index(void)
{
    hit_one_two_and_all(false);
}

struct waiting_write {
    struct sample *s;
    bool has_ended;
    int status;
};

static void write_first_block(void *arg)
{
    struct waiting_write *w = arg;
    w->status = sample_try_store(w->s, 0, BLOCK_SIZE);
    w->has_ended = true;
}

static void read_second_block_elsewhere(const struct sample *s)
{
    struct machine *client = site.clients[1];
    uint8_t data[BLOCK_SIZE];
    uint64_t begun_us = world_now_us();
    struct call *open = CALL(open, .inode = s->inode, .flags = OPEN_READ);
    EXPECT(mount_call(client, open) == 0);
    EXPECT(mount_call(client, CALL(read, .inode = s->inode, .handle = open->handle,
                                   .offset = BLOCK_SIZE, .size = BLOCK_SIZE, .data = data)) == 0);
    EXPECT(memcmp(data, s->data + BLOCK_SIZE, BLOCK_SIZE) == 0);
    EXPECT(mount_call(client, CALL(release, .handle = open->handle)) == 0);
    EXPECT(world_now_us() - begun_us < 5 * SECOND);
}

/* F33: only an offline replica has one block of a frozen chunk, so a copy-on-write must wait for
 * it. Another mount reads a good block meanwhile. That does not make the write wait for ever. */
static void read_beside_a_waiting_cow(void)
{
    struct sample s = sample_put("d/f", 4 * MIB), clone = sample_clone(&s, "d/clone");
    world_sleep_us(3 * MINUTE); /* so that the damage does not pass for a torn write */
    server_leaves(site.servers[1]);
    spoil_block(&replicas_of(s.inode).at[0], 3 * MIB / BLOCK_SIZE);
    world_sleep_us(10 * SECOND);

    struct waiting_write in_vain = {.s = &s}, in_time = {.s = &s};
    uint64_t begun_us = world_now_us();
    world_spawn(write_first_block, &in_vain);
    for (; !in_vain.has_ended; world_sleep_us(3 * SECOND)) {
        read_second_block_elsewhere(&s);
        EXPECT(world_now_us() - begun_us < 70 * SECOND);
    }
    EXPECT(in_vain.status != 0 && world_now_us() - begun_us > 55 * SECOND);

    world_spawn(write_first_block, &in_time);
    world_sleep_us(3 * SECOND);
    read_second_block_elsewhere(&s);
    server_returns(site.servers[1]);
    AWAIT(in_time.has_ended);
    EXPECT(in_time.status == 0 && sample_try(site.clients[1], &s) == 0);
    sample_check(&clone);
}

const struct drill replica_drills[] = {
    DRILL(replicas_damaged_behind_the_index, REPLICAS, 1, REPLICAS),
    DRILL(replicas_damaged_without_an_index, REPLICAS, 1, REPLICAS),
    DRILL(read_beside_a_waiting_cow, 2, 1, 2, .clients = 2),
    {NULL, NULL, {0}},
};
