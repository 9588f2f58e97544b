/* Connections to chunkservers, and the choice of the replica to read from.
 *
 * A *peer* is the connection to one target, made on first use. A new connection carries no change
 * until it is *admitted*: the client first checks with the leader that its machine was not set back
 * to a snapshot (client/revert.c).
 *
 * A read prefers the replica that a hash of its chunk and MiB selects, so each server caches other
 * data. It takes the replica with the least *load* instead if the difference is large. The load is
 * this client's bytes in flight to the target, plus a large penalty if the target is in another
 * zone, and a larger one if it has just failed.
 *
 * For a cold chunk the preferred reader is the target that has the wanted part. Any other must
 * fetch or decode the data, so it is chosen only after a failure. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/chunk/chunk_io.h"
#include "common/base/stripe.h"
#include "common/base/xalloc.h"
#include "common/base/zone.h"
#include "common/ring/shard_table.h"

#include "client/core/table.h"
#include "client/core/upcalls.h"

#include "common/base/banned.h"

/* A replica with so much more to do than another one loses the reads it would get by rule. */
#define LOAD_SLACK_BYTES ((uint64_t)4 << 20)
#define FAR_LOAD         ((uint64_t)1 << 36) /* in another zone; never makes a reader decode */
#define AVOIDED_LOAD     ((uint64_t)1 << 40)

static void on_state(void *arg, struct rpc_peer *rpc, bool is_up, const char *why)
{
    (void)rpc, (void)why;
    struct chunk_peer *peer = arg;
    if (!is_up)
        return;
    peer->avoid_until_ms = 0;
    peer->check = revert_want_check(peer->c);
}

void chunk_peers_admit(struct client *c, uint64_t check)
{
    MAP_EACH(e, &c->peers->map) {
        struct chunk_peer *peer = e->value;
        if (peer->check <= check)
            rpc_peer_admit(peer->rpc);
    }
}

/* Names other targets through which the connection can be routed if the direct path fails. */
static unsigned list_helpers(void *arg, struct rpc_peer *rpc,
                             char ret_addresses[ROUTE_HELPERS_MAX][SOCK_TEXT_SIZE])
{
    const struct chunk_peer *peer = arg;
    const struct target *others[ROUTE_HELPERS_MAX];
    unsigned count =
        shard_table_others(client_shard_table(peer->c), peer->target, 0, others, ROUTE_HELPERS_MAX);
    (void)rpc;
    for (unsigned i = 0; i < count; i++)
        (void)snprintf(ret_addresses[i], SOCK_TEXT_SIZE, "%s", others[i]->address);
    return count;
}

/* True if a request has made progress, which only a slow one does. The turns of a connection on a
 * shared link can be seconds apart, so silence then proves nothing, and a read that moves would
 * travel twice (B21). It still moves at its own time limit, or with a new table. */
static bool is_link_slow(const struct client *c)
{
    LIST_EACH_OF(const struct chunk_io, io, &c->peers->calling, node)
        if (io->moved_ms > io->called_ms)
            return true;
    return false;
}

static void on_route(void *arg, struct rpc_peer *rpc, enum rpc_route_event event, const char *via)
{
    struct chunk_peer *peer = arg;
    (void)rpc, (void)via;
    client_tell_route(peer->c, event, peer->address);
    if (event == RPC_ROUTE_SILENT && !is_link_slow(peer->c))
        chunk_io_silent(peer->c, peer->target);
}

static uint64_t table_version(void *arg)
{
    const struct chunk_peer *peer = arg;
    return client_table_version(peer->c);
}

static void connect_peer(struct chunk_peer *peer, const char *address)
{
    peer->address = xstrdup(address);
    peer->rpc = rpc_peer_create(peer->c->loop, &(struct rpc_peer_options){
                                                   .address = peer->address,
                                                   .identity = &peer->c->identity,
                                                   .role = ROLE_CHUNK,
                                                   .node = peer->target,
                                                   .helpers = list_helpers,
                                                   .route = on_route,
                                                   .state = on_state,
                                                   .table_version = table_version,
                                                   .arg = peer,
                                               });
}

void chunk_peers_create(struct client *c)
{
    struct chunk_peers *peers = c->peers = xcalloc(1, sizeof *peers);
    peers->next_op = prng_next(&c->prng) >> 16; /* a session that is taken over starts elsewhere */
    map_init(&peers->map, prng_next(&c->prng));
    list_init(&peers->calling);
    list_init(&peers->summing);
    zone_read(c->cluster.key_file, peers->zone);
    loop_timer_init(&peers->timer, c->loop, chunk_io_look, c);
}

static void destroy_peer(struct chunk_peer *peer)
{
    rpc_peer_destroy(peer->rpc);
    free(peer->address);
    free(peer);
}

void chunk_peers_destroy(struct client *c)
{
    struct chunk_peers *peers = c->peers;
    loop_timer_stop(&peers->timer);
    MAP_EACH(e, &peers->map)
        destroy_peer(e->value);
    map_release(&peers->map);
    free(peers);
    c->peers = NULL;
}

static bool is_called(const struct client *c, uint32_t target)
{
    LIST_EACH_OF(const struct chunk_io, io, &c->peers->calling, node)
        if (io->target == target)
            return true;
    return false;
}

/* Returns a target that has left the shard table and has no request in flight, or 0. */
static uint32_t first_removed(const struct client *c)
{
    MAP_EACH(e, &c->peers->map)
        if (!shard_table_target(client_shard_table(c), (uint32_t)e->key) &&
            !is_called(c, (uint32_t)e->key))
            return (uint32_t)e->key;
    return 0;
}

void chunk_peers_drop_removed(struct client *c)
{
    for (uint32_t target; (target = first_removed(c)) != 0;)
        destroy_peer(map_remove(&c->peers->map, target));
}

struct chunk_peer *chunk_peer_find(struct client *c, uint32_t target)
{
    return map_get(&c->peers->map, target);
}

struct chunk_peer *chunk_peer_get(struct client *c, uint32_t target)
{
    const struct target *row = shard_table_target(client_shard_table(c), target);
    struct chunk_peer *peer = chunk_peer_find(c, target);
    if (!row)
        return NULL;
    if (peer && strcmp(peer->address, row->address) == 0)
        return peer;
    if (!peer) {
        peer = xcalloc(1, sizeof *peer);
        peer->c = c;
        peer->target = target;
        map_put(&c->peers->map, target, peer);
        connect_peer(peer, row->address);
        return peer;
    }
    /* It moved. What is under way on the old connection ends and is tried again. */
    struct rpc_peer *old = peer->rpc;
    char *old_address = peer->address;
    connect_peer(peer, row->address);
    rpc_peer_destroy(old);
    free(old_address);
    return peer;
}

/* The holder of the first wanted block comes first, unless it is down or slow (`aside`). The other
 * members follow in an order that rotates with each MiB, to spread the work of decoding. */
struct chain_view chunk_peer_cold_readers(const struct chunk_io *io, uint32_t shard)
{
    const struct shard_table *table = client_shard_table(io->c);
    const struct shard *s = shard_table_shard(table, io->cold.layout, shard);
    unsigned count = layout_copies(io->cold.layout);
    struct chunk_id id = chunk_io_stored(io);
    uint32_t part = chunk_io_offset(io) / BLOCK_SIZE / cold_piece_blocks(&io->cold) % count;
    unsigned holder = stripe_slot_of(&id, io->cold.layout, part), turn = io->offset >> 20;
    struct chain_view view = {.epoch = s ? s->epoch : 0};
    for (unsigned i = 0; view.epoch != 0 && i < count && view.reader_count < COPIES_MAX; i++) {
        const struct slot *slot =
            &s->slot[i == 0 ? holder : (holder + 1 + (i + turn) % (count - 1)) % count];
        const struct target *target = shard_table_target(table, slot->target);
        if (target && target->state == TARGET_UP && !(target->aside && i == 0))
            view.reader[view.reader_count++] = slot->target;
    }
    view.insync_count = view.reader_count;
    return view;
}

static bool is_in(const uint32_t *ids, unsigned count, uint32_t id)
{
    for (unsigned i = 0; i < count; i++)
        if (ids[i] == id)
            return true;
    return false;
}

bool chunk_peer_is_none_left(const struct chunk_io *io, const struct chain_view *chain)
{
    unsigned useless = 0;
    for (unsigned i = 0; i < chain->reader_count; i++)
        useless += is_in(io->bad, io->bad_count, chain->reader[i]) ||
                   is_in(io->lost, io->lost_count, chain->reader[i]);
    return useless == chain->reader_count ||
           (io->cold.layout != 0 && useless >= 2); /* each reader has tried all parts */
}

static bool is_far(struct client *c, uint32_t target)
{
    const char *zone = c->peers->zone;
    const struct target *t = zone[0] ? shard_table_target(client_shard_table(c), target) : NULL;
    return t && !slice_equal(zone_of_host(slice_str(t->host)), slice_str(zone));
}

static uint64_t load_of(struct client *c, uint32_t target, uint64_t now_ms)
{
    const struct chunk_peer *peer = chunk_peer_find(c, target);
    uint64_t load = is_far(c, target) ? FAR_LOAD : 0;
    if (!peer)
        return load;
    return load + peer->flying_bytes + (peer->avoid_until_ms > now_ms ? AVOIDED_LOAD : 0);
}

uint32_t chunk_peer_choose(struct client *c, const uint32_t *members, unsigned count,
                           const struct chunk_io *io)
{
    uint64_t now_ms = loop_now_ms(), least = UINT64_MAX, preferred_load = UINT64_MAX;
    uint32_t best = 0, preferred = 0;
    uint64_t range = (io->id.inode * 31 + io->id.index) * 67 + (io->offset >> 20);
    bool is_cold = io->cold.layout != 0; /* each reader but the first must decode */
    unsigned first =
        count && !is_cold ? (unsigned)(range * UINT64_C(0x9e3779b97f4a7c15) >> 33) % count : 0;
    for (unsigned i = 0; i < count; i++) {
        uint32_t target = members[(first + i) % count];
        if (is_in(io->bad, io->bad_count, target) || is_in(io->lost, io->lost_count, target))
            continue;
        uint64_t load = load_of(c, target, now_ms);
        if (preferred == 0) {
            preferred = target;
            preferred_load = load;
        }
        if (load < least) {
            least = load;
            best = target;
        }
    }
    uint64_t slack = is_cold ? AVOIDED_LOAD / 2 : LOAD_SLACK_BYTES;
    return preferred_load <= least || preferred_load - least < slack ? preferred : best;
}
