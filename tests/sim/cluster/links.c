#include "config.h"
#include "tests/sim/cluster/links.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/model.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

enum {
    WASTE_PER_CENT = 20,
    CHATTER_BYTES_PER_S = 4096, /* heartbeats and keep-alives */
    SATURATED_S = 12,           /* longer than the time limits of single requests */
    SATURATED_MBIT_MAX = 20,    /* a faster link would cost too much CPU */
};

static unsigned draw_mbit(void)
{
    static const unsigned speeds[] = {10, 10, 20, 100, 1000, 0, 0, 0};
    return speeds[world_below(sizeof speeds / sizeof speeds[0])];
}

/* The servers differ by less than the leader calls slow. */
unsigned links_draw_mbit(bool is_server)
{
    static bool is_drawn;
    static unsigned servers_mbit;
    if (site.shape.servers != 0 || site.has_small_disks)
        return 0;
    if (!is_drawn)
        servers_mbit = world_one_in(2) ? draw_mbit() : 0;
    is_drawn = true;
    return is_server ? servers_mbit + (unsigned)world_below(servers_mbit / 2 + 1) : draw_mbit();
}

/* ---- the meter ---- */

struct meter meter_begin(const struct host *h)
{
    return (struct meter){h, world_now_us(), h->sent_bytes + h->received_bytes};
}

void meter_judge(const struct meter *m, uint64_t needed_bytes, const char *what)
{
    uint64_t carried = meter_begin(m->host).bytes - m->bytes;
    uint64_t took_s = (world_now_us() - m->begun_us) / SECOND;
    world_note("LINK %s: %s has carried %.3f bytes for each needed one, in %" PRIu64 " s", what,
               m->host->name, (double)carried / (double)needed_bytes, took_s);
    if (carried > needed_bytes / 100 * (100 + WASTE_PER_CENT) + took_s * CHATTER_BYTES_PER_S)
        world_fail("%s needs %" PRIu64 " bytes, but the link of %s has carried %" PRIu64, what,
                   needed_bytes, m->host->name, carried);
}

/* ---- bulk copies ---- */

static uint64_t epoch_sum(void)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < watch.table.shard_count; i++)
        sum += shard_table_shard(&watch.table, site.replicas, i)->epoch;
    return sum;
}

static void copy(const char *from, const char *to, uint64_t bytes)
{
    struct meter meter = meter_begin(site.admin);
    uint64_t epochs = epoch_sum();
    struct outcome o = run_on(site.admin, 30 * MINUTE, "cairn sync --delete %s %s", from, to);
    if (o.status != EXIT_GOOD)
        world_fail("a copy to %s has failed without a fault: %s", to, o.text);
    meter_judge(&meter, bytes, to);
    if (epoch_sum() != epochs)
        world_fail("a copy to %s has changed shards without a fault", to);
}

static void fill(unsigned number, uint8_t *into, uint64_t size)
{
    change_fill(&(struct change){.to = size, .seed = number + 1}, 0, into, size);
}

void links_copy_in(unsigned count, uint64_t file_bytes)
{
    char path[TEXT_SIZE];
    uint8_t *data = xmalloc(file_bytes);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "/tmp/bulk/f%u", i);
        fill(i, data, file_bytes);
        files_write(site.admin, path, slice_of(data, file_bytes));
    }
    free(data);
    copy("/tmp/bulk", "cairn:/bulk", count * file_bytes);
    files_remove(site.admin, "/tmp/bulk");
}

void links_copy_out(unsigned count, uint64_t file_bytes)
{
    char path[TEXT_SIZE];
    uint8_t *data = xmalloc(2 * file_bytes);
    copy("cairn:/bulk", "/tmp/bulk", count * file_bytes);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "/tmp/bulk/f%u", i);
        fill(i, data, file_bytes);
        if (files_read(site.admin, path, 0, data + file_bytes, file_bytes) != file_bytes ||
            memcmp(data, data + file_bytes, file_bytes) != 0)
            world_fail("%s has come back with other bytes", path);
    }
    free(data);
    files_remove(site.admin, "/tmp/bulk");
}

void links_saturate(void)
{
    unsigned mbit = site.admin->link_mbit, servers_mbit = site.servers[0]->host->link_mbit;
    if (mbit == 0 || (servers_mbit != 0 && servers_mbit < mbit))
        mbit = servers_mbit;
    if (mbit == 0 || mbit > SATURATED_MBIT_MAX || site.is_nearly_full)
        return;
    unsigned files = 1u << world_below(8);
    uint64_t file_bytes = (uint64_t)mbit * SECOND / 8 * SATURATED_S / files;
    verdict_heals(false);
    links_copy_in(files, file_bytes);
    links_copy_out(files, file_bytes);
    insist(GOOD, "rm -r cairn:/bulk");
    count(EVENT_link_saturated);
}
