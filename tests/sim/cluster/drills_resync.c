/* Drills on which blocks a resync writes at its target: all that differ, and no others. */
#include "config.h"

#include <endian.h>
#include <string.h>

#include "common/base/checksum.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"

/* ---- D35 ---- */

/* No program has overwritten the file, but the second server has had a resync of it between two
 * blackouts. It then returns alone, with a corrupt block. */
static void rot_after_a_resync(void)
{
    struct machine *first = site.servers[0], *second = site.servers[1];
    struct sample s = sample_put("d/f", 8 * BLOCK_SIZE);
    machine_cut_power(first);
    machine_cut_power(second);
    machine_return_power(first);
    world_sleep_us(10 * SECOND);
    machine_return_power(second);
    AWAIT(watch_can_spare(first, NULL));
    world_sleep_us(5 * SECOND);

    machine_cut_power(first);
    machine_cut_power(second);
    server_leaves(first);
    struct places replicas = replicas_of(s.inode);
    spoil_block(&replicas.at[replicas.at[0].drive->machine == first], 1);
    machine_return_power(second);
    machine_return_power(first);
    world_sleep_us(MINUTE); /* beyond return_wait */
    EXPECT(sample_read(&s, sample_open(&s, OPEN_READ), BLOCK_SIZE, BLOCK_SIZE) == -ERR_CORRUPT);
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

const struct drill resync_drills[] = {
    DRILL(rot_after_a_resync, 2, 1, 2),
    DRILL(resync_of_a_record, 2, 1, 2),
    {NULL, NULL, {0}},
};
