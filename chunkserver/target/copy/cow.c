/* Serves chunk_cow: a client is about to write to a chunk that a snapshot or a clone shares, and
 * asks for a private copy first (docs/internals/data-path.md, "Copy-on-write"). This file checks
 * and queues the requests; cloner.c or copier.c makes the copy.
 *
 * A program waits for each request. So it has no rate limit, and does not wait for copy tasks.
 * Clients take turns, so that one cannot occupy all places. The copy is written with the rights of
 * a server. Therefore the client's right to write the new chunk is checked first (P8), and the copy
 * stops when the client's session ends (S12). */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/copy/copier.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

/* A client is a key here, because one key can open many sessions. */
enum {
    RUNNING_MAX = 16, /* as many as there are workers; further requests wait */
    CLIENT_RUNNING_MAX = RUNNING_MAX / 2,
    WAITING_MAX = 1024, /* beyond this or the next: -ERR_BUSY */
    CLIENT_WAITING_MAX = 64,
    PERMIT_MS = 5000, /* longer than an election; the client then asks again */
};

struct cow {
    struct list node; /* cow_queue.running or cow_queue.waiting */
    struct disk_target *dt;
    struct rpc_request *rpc;
    struct msg_chunk_cow ask;
    struct co *co; /* NULL while it waits */
};

static const struct uuid *client_of(const struct rpc_request *q)
{
    return &q->remote->identity.client;
}

/* `client` NULL: of all clients. */
static unsigned count_of(const struct list *cow, const struct uuid *client)
{
    unsigned count = 0;
    LIST_EACH_OF(const struct cow, t, cow, node)
        count += !client || memcmp(client_of(t->rpc), client, sizeof *client) == 0;
    return count;
}

static void cow_end(struct cow *take_cow, int status)
{
    struct cow *t = take_cow;
    if (t->dt->closing)
        rpc_request_drop(t->rpc);
    else if (status != 0)
        rpc_reply_error(t->rpc, status, NULL, NULL);
    else
        rpc_answer(t->rpc, MESSAGE(done_r, .is_strained = 0));
    list_remove(&t->node);
    free(t);
}

/* The oldest waiting copy-on-write of the clients that have the fewest running. NULL: none may
 * start. */
static struct cow *next_in_turn(const struct cow_queue *all)
{
    struct cow *best = NULL;
    unsigned fewest = CLIENT_RUNNING_MAX;
    if (count_of(&all->running, NULL) >= RUNNING_MAX)
        return NULL;
    LIST_EACH_OF(struct cow, t, &all->waiting, node) {
        unsigned count = count_of(&all->running, client_of(t->rpc));
        if (count < fewest) {
            best = t;
            fewest = count;
        }
    }
    return best;
}

static void start_next(struct disk_target *dt);

/* The copy stays in the old chunk's table. Only a single may lie in another table than its file, so
 * the request then names the new one. */
static uint8_t new_layout_of(const struct msg_chunk_cow *m)
{
    return chunk_id_is_single(&m->id) ? m->new_layout : m->shard.layout;
}

/* The copy of a single or of a cold chunk goes into a table that the client has chosen. A draft has
 * the permit of a server, so ask whether the client itself may write there (S50). */
static int check_table(struct co *co, const struct msg_chunk_cow *m,
                       const struct copier_order *order)
{
    struct rec_permit_request request = {
        .id = order->new_id, .layout = order->new_layout, .session = m->session};
    struct rpc_call_options options = {.deadline_ms = loop_now_ms() + PERMIT_MS};
    struct msg_permit_get_r r;
    struct rec_permit permit;
    if (!chunk_id_is_single(&m->id) && m->cold.layout == 0)
        return 0;
    int status = co_call_leader(
        co, MESSAGE(permit_get, .requests = {.count = 1, .items = &request}), options);
    bool is_permitted = status == 0 && decode_permit_get_r(co->reply.body, &r) == 0 &&
                        rec_permit_next(&r.permits.raw, &permit) && permit.error == 0;
    return co_result(co, is_permitted ? 0 : -ERR_UNAVAILABLE); /* the old chunk is not to blame */
}

/* Tries a clone, in which each member copies its own replica, and else copies over the network. If
 * the old chunk's replicas are known to differ, the new chunk inherits that record. */
static void run_cow(struct co *co, void *arg)
{
    struct cow *t = arg;
    const struct msg_chunk_cow *m = &t->ask;
    struct copier_order order = {
        .id = m->id,
        .new_id = {m->new_inode, m->packed_length != 0 ? m->new_index : m->id.index,
                   m->new_generation},
        .layout = m->shard.layout,
        .new_layout = new_layout_of(m),
        .cold = m->cold,
        .base = m->base,
        .packed_length = m->packed_length,
        .length = m->length,
        .known_length = m->known_length < m->length ? m->known_length : m->length,
        .keeps_damage = m->keeps_damage != 0,
        .frees_source = m->frees_source != 0,
        .is_cow = true};
    char chunk[CHUNK_ID_TEXT_SIZE];
    uint64_t bytes = 0;
    uint8_t old_table = m->cold.layout != 0 ? m->cold.layout : order.layout;
    CHECK(!chunk_id_equal(&order.new_id, &order.id) && !chunk_id_is_bundle(&order.new_id));
    int status = check_table(co, m, &order);
    if (status == 0)
        status = clone_chunk(co, &order);
    bool is_copy = status == CLONE_DECLINED;
    if (is_copy)
        status = copy_chunk(co, &order, &bytes);
    if (status == 0 && order.length > 0)
        status = differences_pass_on(co, &order.id, old_table, &order.new_id, order.new_layout);
    chunk_id_format(&m->id, chunk);
    log_debug("cow.end", "chunk=%s by=%s bytes=%llu error=%s", chunk, is_copy ? "copy" : "clone",
              (unsigned long long)bytes, status ? err_name(status) : "none");
    cow_end(t, status);
    start_next(co->dt);
}

/* Called whenever one copy-on-write has come or ended, so at most one can start. */
static void start_next(struct disk_target *dt)
{
    struct cow *t = dt->closing ? NULL : next_in_turn(&dt->copying->cow_queue);
    if (!t)
        return;
    list_remove(&t->node);
    list_append(&dt->copying->cow_queue.running, &t->node);
    CHECK(!t->co);
    t->co = co_start(dt, run_cow, t);
}

/* Checks the new chunk; session_check_admit has checked the old chunk's export and shard. The
 * client chooses the new id, so it must not be able to forge that of a bundle, which has generation
 * 0 (E39), or of a part, which has an index beyond FILE_CHUNKS_MAX (E17). Only the copy of a single
 * names its index. A member of any other bundle is a small file, and so has index 0. */
static int check_request(const struct disk_target *dt, const struct msg_chunk_cow *m,
                         const struct uuid *client)
{
    int status = allowlist_check(&dt->allowlist, m->session, client, m->new_inode, true);
    if (status != 0)
        return status;
    bool is_same = m->new_inode == m->id.inode && m->new_generation == m->id.generation;
    if (is_same || m->new_generation == 0 ||
        !copier_source_is_valid(&m->id, m->base, m->packed_length) ||
        inode_is_snapped(m->new_inode) || m->length > CHUNK_SIZE ||
        (m->cold.layout != 0 && !cold_is_valid(&m->cold)))
        return -ERR_INVALID;
    bool has_place = chunk_id_is_single(&m->id)
                         ? m->new_index < FILE_CHUNKS_MAX && layout_is_valid(m->new_layout)
                         : m->new_index == 0;
    if (!has_place)
        return -ERR_INVALID;
    if (shard_table_chain(&dt->table, m->shard.layout, m->shard.shard).epoch == 0 ||
        shard_table_chain(&dt->table, new_layout_of(m), m->shard.shard).epoch == 0)
        return -ERR_STALE;
    bool is_full = count_of(&dt->copying->cow_queue.waiting, NULL) >= WAITING_MAX ||
                   count_of(&dt->copying->cow_queue.waiting, client) >= CLIENT_WAITING_MAX;
    return is_full ? -ERR_BUSY : 0;
}

void cow_on_request(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_chunk_cow m;
    int status = decode_chunk_cow(take_request->body, &m);
    if (status == 0)
        status = check_request(dt, &m, client_of(take_request));
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    struct cow *t = xmalloc(sizeof *t);
    *t = (struct cow){.dt = dt, .rpc = take_request, .ask = m};
    list_append(&dt->copying->cow_queue.waiting, &t->node);
    start_next(dt);
}

/* After a new allowlist: stops the requests whose sessions have ended. */
void cow_look_again(struct disk_target *dt)
{
    LIST_EACH_OF(struct cow, t, &dt->copying->cow_queue.waiting, node) {
        if (!allowlist_have(&dt->allowlist, t->ask.session))
            cow_end(t, -ERR_NO_SESSION);
    }
    LIST_EACH_OF(struct cow, t, &dt->copying->cow_queue.running, node) {
        if (!allowlist_have(&dt->allowlist, t->ask.session))
            co_cancel(t->co, -ERR_NO_SESSION);
    }
}

void cow_release(struct disk_target *dt)
{
    LIST_EACH_OF(struct cow, t, &dt->copying->cow_queue.waiting, node)
        cow_end(t, -ERR_CLOSED);
    CHECK(list_empty(&dt->copying->cow_queue.running));
}
