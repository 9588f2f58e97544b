/* Does the copy-on-write of a chunk by CHUNK_WRITE_CLONE (docs/internals/data-path.md,
 * "Copy-on-write by clone").
 *
 * F29: the pieces change no content, so a member may decline one. It must not decline the commit.
 * So the shard must be whole, all requests name that one epoch, and none is repeated. */
#include "chunkserver/target/copy/cloner.h"

#include <stdlib.h>

#include "chunkserver/target/copy/copy.h"
#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "common/base/banned.h"

/* A member may have to copy a piece. It must not look hung meanwhile, also on a busy hard disk. */
enum { PIECE_SIZE = 8 << 20 };

enum step { CLONE_LOOK, CLONE_PIECE, CLONE_SYNC, CLONE_SEAL, CLONE_ENDED };

struct cloner {
    struct disk_target *dt;
    struct copier_order ask;
    struct wire_shardref shard;
    uint32_t head;
    enum step step;
    struct loop_timer timer; /* starts each step; never runs while it is busy */
    bool is_busy;            /* a read or a call is under way */
    int status;              /* of its end; a cancel sets it earlier */
    uint32_t length;         /* of the new chunk */
    struct chunk_clone piece;
};

static void next_step(struct cloner *c, enum step step)
{
    c->step = step;
    loop_timer_start_ms(&c->timer, 0);
}

static void end(struct cloner *c, int status)
{
    c->status = status;
    next_step(c, CLONE_ENDED);
}

/* Each callback calls this first. False: the copy-on-write was cancelled, or the target is
 * closing. */
static bool is_back(struct cloner *c)
{
    c->is_busy = false;
    if (c->status != 0 && !c->dt->closing)
        end(c, c->status);
    return c->status == 0 && !c->dt->closing;
}

/* The commit follows the last piece. */
static void next_piece(struct cloner *c)
{
    struct chunk_clone *p = &c->piece;
    p->offset = p->end;
    p->is_commit = p->offset == c->length;
    p->end = c->length - p->offset <= PIECE_SIZE ? c->length : p->offset + PIECE_SIZE;
    next_step(c, CLONE_PIECE);
}

/* The copier deals with all damage, and with a lost end (D8). */
static void on_looked(void *arg, int status, const struct store_action *result)
{
    struct cloner *c = arg;
    if (!is_back(c))
        return;
    if (status != 0 || result->read.length == 0 || result->read.length < c->ask.known_length) {
        end(c, CLONER_DECLINED);
        return;
    }
    c->length = result->read.length < c->ask.length ? result->read.length : c->ask.length;
    c->piece.version = result->read.version;
    c->piece.generation = c->ask.id.generation;
    next_piece(c);
}

static void not_sent(struct cloner *c)
{
    bool is_first = c->step == CLONE_PIECE && c->piece.offset == 0;
    end(c, is_first ? CLONER_DECLINED : -ERR_UNAVAILABLE);
}

static void piece_done(struct cloner *c, const struct rpc_reply *reply)
{
    struct msg_chunk_write_r m;
    if (reply->status != 0 || decode_chunk_write_r(reply->body, &m) != 0 || !m.reserved) {
        end(c, reply->status != 0 && c->piece.is_commit ? -ERR_UNAVAILABLE : CLONER_DECLINED);
    } else if (c->piece.is_commit) {
        next_step(c, CLONE_SYNC);
    } else {
        c->piece.after_seq = m.version_seq;
        next_piece(c);
    }
}

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct cloner *c = arg;
    int status = reply->status;
    if (!is_back(c))
        return;
    if (reply->table_version > c->dt->table.version)
        table_refresh(c->dt);
    bool is_unanswered = status != 0 && !reply->is_remote;
    if (is_unanswered && status == -ERR_UNREACHABLE)
        not_sent(c);
    else if (c->step == CLONE_PIECE && !is_unanswered) /* else it may come late (F1) */
        piece_done(c, reply);
    else if (status != 0)
        end(c, -ERR_UNAVAILABLE);
    else if (c->step == CLONE_SYNC)
        next_step(c, CLONE_SEAL);
    else
        end(c, 0);
}

/* The chunk is a draft until the seal (F7). */
static void send_step(struct cloner *c)
{
    struct disk_target *dt = c->dt;
    bool is_piece = c->step == CLONE_PIECE, is_write = is_piece || c->step == CLONE_SEAL;
    uint64_t session = (c->step == CLONE_SEAL ? ALLOWLIST_SERVERS : ALLOWLIST_DRAFTS) | dt->target;
    struct msg_chunk_write write = {.id = c->ask.new_id,
                                    .shard = c->shard,
                                    .session = session,
                                    .op = ++dt->copying->last_op,
                                    .flags = is_piece ? CHUNK_WRITE_CREATE | CHUNK_WRITE_CLONE
                                                      : CHUNK_WRITE_SYNC,
                                    .crcs = slice_of(&c->piece, is_piece ? sizeof c->piece : 0)};
    struct msg_chunk_change change = {.id = write.id,
                                      .shard = write.shard,
                                      .session = session,
                                      .op = write.op,
                                      .kind = CHANGE_SYNC};
    bytes_clear(&dt->body);
    if (is_write)
        encode_chunk_write(&dt->body, &write);
    else
        encode_chunk_change(&dt->body, &change);
    c->is_busy =
        peers_call(dt, c->head, is_write ? MSG_chunk_write : MSG_chunk_change, NULL, on_reply, c);
    if (!c->is_busy)
        not_sent(c);
}

static void on_timer(void *arg)
{
    struct cloner *c = arg;
    if (c->dt->closing)
        return;
    if (c->step == CLONE_ENDED) {
        c->ask.done(c->ask.arg, c->status, 0);
    } else if (c->dt->life != LIFE_SERVING) {
        end(c, -ERR_UNAVAILABLE);
    } else if (c->step == CLONE_LOOK) {
        c->is_busy = true;
        pending_look(c->dt, &c->ask.id, &c->shard, on_looked, c);
    } else {
        send_step(c);
    }
}

struct cloner *cloner_create(struct disk_target *dt, const struct copier_order *order)
{
    const struct chunk_id *id = &order->id;
    uint32_t number = ring_shard_of_chunk(id->inode, id->index, dt->table.shard_count);
    const struct shard *s = shard_table_shard(&dt->table, order->layout, number);
    if (order->new_id.inode != id->inode || order->length == 0 || order->keeps_damage)
        return NULL;
    if (!s || !table_shard_is_whole(dt, s, order->layout))
        return NULL;
    struct chain_view chain = shard_table_chain(&dt->table, order->layout, number);
    struct cloner *c = xcalloc(1, sizeof *c);
    c->dt = dt;
    c->ask = *order;
    c->shard = (struct wire_shardref){order->layout, number, chain.epoch};
    c->head = chain.member[0];
    loop_timer_init(&c->timer, dt->loop, on_timer, c);
    next_step(c, CLONE_LOOK);
    return c;
}

void cloner_destroy(struct cloner *take_cloner)
{
    if (!take_cloner)
        return;
    loop_timer_stop(&take_cloner->timer);
    free(take_cloner);
}

void cloner_cancel(struct cloner *c, int status)
{
    if (c->is_busy)
        c->status = status;
    else if (c->step != CLONE_ENDED)
        end(c, status);
}
