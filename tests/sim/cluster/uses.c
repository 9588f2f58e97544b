#include "config.h"
#include "tests/sim/cluster/uses.h"

#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/probe.h"
#include "tests/sim/cluster/watch.h"

#define LIVE_INODE_BITS (((uint64_t)1 << 48) - 1) /* a snapshot has its prefix above them */
enum { RECENT_FILES = 32, DEPTH_MAX = 64 };

struct record {
    struct uses uses;
    uint64_t parent; /* the last one that a call has shown */
    uint32_t uid;
    bool is_linked; /* it may have had several names */
};

static struct map records;
static struct uses writers[HOSTS_MAX];
static uint64_t recent[RECENT_FILES];
static unsigned recent_count;

static struct record *record_of(uint64_t inode)
{
    uint64_t key = (inode & LIVE_INODE_BITS) + 1;
    if (!map_get(&records, key))
        (void)map_put(&records, key, xcalloc(1, sizeof(struct record)));
    return map_get(&records, key);
}

/* Returns whether it is new. */
static bool add(struct uses *all, struct use use)
{
    for (const struct use *u = all->items; u < all->items + all->count; u++)
        if (u->inode == use.inode && u->shard == use.shard && u->layout == use.layout)
            return false;
    all->items = xrealloc(all->items, (all->count + 1) * sizeof use);
    all->items[all->count++] = use;
    return true;
}

void probe_chunk_used(uint64_t file, const struct chunk_id *stored, uint8_t layout, bool changes)
{
    uint32_t shard = ring_shard_of_chunk(stored->inode, stored->index, watch.table.shard_count);
    if (add(&record_of(file)->uses, (struct use){stored->inode, shard, layout}))
        recent[recent_count++ % RECENT_FILES] = file;
    if (changes)
        (void)add(&writers[process_host(process_self())->index], (struct use){0, shard, layout});
}

void uses_on_call(const struct call *call)
{
    if (call->attr.inode == 0 || inode_is_snapped(call->attr.inode))
        return;
    record_of(call->attr.inode)->uid = call->attr.uid;
    if (call->name && call->kind != CALL_rename)
        record_of(call->attr.inode)->parent = call->inode;
}

const struct uses *uses_of_file(uint64_t inode)
{
    return &record_of(inode)->uses;
}

const struct uses *uses_of_writer(const struct machine *client)
{
    return &writers[client->host->index];
}

uint64_t uses_next_file(void)
{
    static unsigned turn;
    return recent_count == 0 ? 0 : recent[turn++ % RECENT_FILES % recent_count];
}

bool uses_is_below(uint64_t inode, uint64_t directory)
{
    for (unsigned depth = 0; inode != 0 && depth < DEPTH_MAX; depth++) {
        if (inode == directory)
            return true;
        inode = record_of(inode)->parent;
    }
    return false;
}

uint32_t uses_owner(uint64_t inode)
{
    return record_of(inode)->uid;
}

void uses_on_link(uint64_t inode)
{
    record_of(inode)->is_linked = true;
}

bool uses_is_linked(uint64_t inode)
{
    return record_of(inode)->is_linked;
}
