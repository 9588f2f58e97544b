/* The disks of the fake cluster: what a sync has stored of each chunk, and what a power cut leaves.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "tests/unit/client/fake_cluster_private.h"

static uint8_t *map_zeros(void)
{
    void *data = mmap(nullptr, CHUNK_SIZE, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    CHECK(data != MAP_FAILED);
    return data;
}

void fake_chunk_init(struct fake_chunk *c, const struct chunk_id *id, uint8_t copies)
{
    *c = (struct fake_chunk){
        .id = *id,
        .copies = copies,
        .data = map_zeros(),
        .written = xcalloc(CHUNK_BLOCK_COUNT, 1),
        .disk = {.data = map_zeros(),
                 .written = xcalloc(CHUNK_BLOCK_COUNT, 1),
                 .is_behind = xcalloc(CHUNK_BLOCK_COUNT, 1)},
    };
}

void fake_chunk_release(struct fake_chunk *c)
{
    if (!c->data)
        return;
    CHECK(munmap(c->data, CHUNK_SIZE) == 0 && munmap(c->disk.data, CHUNK_SIZE) == 0);
    free(c->written);
    free(c->disk.written);
    free(c->disk.is_behind);
    *c = (struct fake_chunk){};
}

void fake_chunk_touch(struct fake_chunk *c, uint32_t offset, uint32_t size)
{
    uint32_t first = offset / BLOCK_SIZE;
    if (size != 0)
        memset(c->disk.is_behind + first, 1, (offset + size - 1) / BLOCK_SIZE - first + 1);
    c->unsynced = true;
}

/* CHUNK_BLOCK_COUNT if no block from `first` on has changed since the last sync. */
static size_t next_behind(const struct fake_chunk *c, size_t first)
{
    const uint8_t *found = memchr(c->disk.is_behind + first, 1, CHUNK_BLOCK_COUNT - first);
    return found ? (size_t)(found - c->disk.is_behind) : CHUNK_BLOCK_COUNT;
}

void fake_chunk_sync(struct fake_chunk *c)
{
    for (size_t b = next_behind(c, 0); b < CHUNK_BLOCK_COUNT; b = next_behind(c, b + 1)) {
        if (c->written[b] || c->disk.written[b])
            memcpy(c->disk.data + b * BLOCK_SIZE, c->data + b * BLOCK_SIZE, BLOCK_SIZE);
        c->disk.written[b] = c->written[b];
        c->disk.is_behind[b] = 0;
    }
    c->disk.exists = true;
    c->disk.length = c->length;
    c->unsynced = false;
}

static bool survives(enum fake_loss loss, struct prng *prng)
{
    return loss == FAKE_LOSES_SOME && prng_chance(prng, 500);
}

void fake_chunk_lose_power(struct fake_chunk *c, enum fake_loss loss, struct prng *prng)
{
    if (!c->unsynced)
        return;
    if (!c->disk.exists && loss == FAKE_LOSES_HEADERS) {
        c->is_headless = true;
    } else if (!c->disk.exists && !survives(loss, prng)) {
        fake_chunk_release(c);
        return;
    }
    if (!survives(loss, prng))
        c->length = c->disk.length;
    for (size_t b = next_behind(c, 0); b < CHUNK_BLOCK_COUNT; b = next_behind(c, b + 1)) {
        bool is_inside = (b + 1) * BLOCK_SIZE <= c->length;
        if ((is_inside && survives(loss, prng)) || (!c->written[b] && !c->disk.written[b]))
            continue;
        memcpy(c->data + b * BLOCK_SIZE, c->disk.data + b * BLOCK_SIZE, BLOCK_SIZE);
        c->written[b] = c->disk.written[b];
    }
    fake_chunk_sync(c);
}

bool fake_cluster_read_disks(struct fake_cluster *k, uint64_t inode, uint64_t offset, size_t size,
                             uint8_t *ret_data)
{
    memset(ret_data, 0, size);
    for (unsigned i = 0; i < k->slot_count[inode]; i++) {
        const struct rec_chunk_slot *slot = &k->slots[inode][i];
        const struct fake_chunk *c = fake_cluster_chunk(k, inode, slot);
        if (!c || !c->disk.exists || c->is_headless || c->disk.length < slot->length)
            return false;
        uint64_t start = (uint64_t)slot->index * CHUNK_SIZE;
        uint64_t from = offset > start ? offset : start;
        uint64_t end = start + c->disk.length;
        end = offset + size < end ? offset + size : end;
        if (from < end)
            memcpy(ret_data + (from - offset), c->disk.data + (from - start), end - from);
    }
    return true;
}
