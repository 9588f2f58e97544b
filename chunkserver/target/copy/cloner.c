/* Does a copy-on-write without moving data: each member of the shard fills the new chunk from its
 * own replica, by reflink if its file system can (docs/internals/data-path.md, "Copy-on-write by
 * clone"). The members first take the pieces, and then a commit makes them the chunk's content.
 *
 * The pieces change no content, so a member may decline one, and the caller then copies instead.
 * But a member must not decline the commit, or the replicas would differ (F29). So every member
 * must have seen every piece: the shard must be whole, all requests name that one epoch, and no
 * request is repeated. A request without a reply may still arrive, so it fails the copy-on-write,
 * and no copy follows (F1).
 *
 * The cloner sends the head of the chain these requests, none of which carries data:
 *   1. A write for each *piece* of PIECE_SIZE. Its field for CRCs holds a struct chunk_clone. The
 *      reply has `reserved` set if all members have taken the piece.
 *   2. One more such write as the commit.
 *   3. A sync.
 *   4. A synced write, which *finishes* the chunk: it is no draft any more. */
#include "chunkserver/target/copy/copier.h"

#include "common/base/check.h"
#include "common/ring/ring.h"
#include "common/base/banned.h"

/* A member may have to copy a piece. It must not look hung meanwhile, also on a busy hard disk. */
enum { PIECE_SIZE = 8 << 20 };

struct cloner {
    struct co *co;
    struct chunk_id new_id;
    struct wire_shardref shard;
    uint32_t head;
};

/* The new chunk must be of the same file, and so in the same shard. Cold and damaged chunks need a
 * copy. */
static bool may_clone(const struct disk_target *dt, const struct copier_order *order)
{
    const struct chunk_id *id = &order->id;
    uint32_t number = ring_shard_of_chunk(id->inode, id->index, dt->table.shard_count);
    const struct shard *s = shard_table_shard(&dt->table, order->layout, number);
    if (order->new_id.inode != id->inode || order->length == 0 || order->keeps_damage ||
        order->cold.layout != 0 || order->frees_source)
        return false;
    return s && table_shard_is_whole(dt, s, order->layout);
}

/* All requests but the last use a session of drafts. The head then gives the chunk versions that
 * tell a restore not to use it (F7). */
static int send_write(const struct cloner *c, uint32_t flags, struct slice piece)
{
    struct disk_target *dt = c->co->dt;
    uint64_t session = flags & CHUNK_WRITE_SYNC ? ALLOWLIST_SERVERS : ALLOWLIST_DRAFTS;
    return co_call(c->co, c->head,
                   MESSAGE(chunk_write, .id = c->new_id, .shard = c->shard,
                           .session = session | dt->target, .op = ++dt->copying->last_op,
                           .flags = flags, .crcs = piece));
}

static int send_sync(const struct cloner *c)
{
    struct disk_target *dt = c->co->dt;
    return co_call(c->co, c->head,
                   MESSAGE(chunk_change, .id = c->new_id, .shard = c->shard,
                           .session = ALLOWLIST_DRAFTS | dt->target, .op = ++dt->copying->last_op,
                           .kind = CHANGE_SYNC));
}

/* Sends a piece or the commit. If all members take it, sets `after_seq` for the next one.
 * CLONE_DECLINED lets the caller copy instead, so it is returned only if the new chunk is surely
 * still empty, and no request is on its way. Any other failure is -ERR_UNAVAILABLE. */
static int send_piece(const struct cloner *c, struct chunk_clone *piece)
{
    const struct rpc_reply *reply = &c->co->reply;
    struct msg_chunk_write_r m;
    CHECK(piece->is_commit ? piece->offset == piece->end : piece->offset < piece->end);
    if (c->co->dt->life != LIFE_SERVING)
        return -ERR_UNAVAILABLE;
    int status =
        send_write(c, CHUNK_WRITE_CREATE | CHUNK_WRITE_CLONE, slice_of(piece, sizeof *piece));
    if (status != 0 && !reply->is_remote) /* it may come late, unless it was never sent */
        return status == -ERR_UNREACHABLE && piece->offset == 0 ? CLONE_DECLINED : -ERR_UNAVAILABLE;
    if (status != 0)
        return piece->is_commit ? -ERR_UNAVAILABLE : CLONE_DECLINED;
    if (decode_chunk_write_r(reply->body, &m) != 0 || !m.reserved)
        return CLONE_DECLINED;
    piece->after_seq = m.version_seq;
    return 0;
}

static int clone_pieces(const struct cloner *c, const struct copier_order *order)
{
    struct co_read old;
    int status = co_look(c->co, &order->id, &c->shard, &old);
    if (status != 0 || old.read.length == 0 || old.read.length < order->known_length)
        return CLONE_DECLINED; /* the copier deals with all damage, and with a lost end (D8) */
    uint32_t length = old.read.length < order->length ? old.read.length : order->length;
    CHECK(length > 0 && length >= order->known_length); /* no lost end is hidden */
    struct chunk_clone piece = {.version = old.read.version, .generation = order->id.generation};
    while (status == 0 && !piece.is_commit) { /* the commit follows the last piece */
        piece.offset = piece.end;
        piece.is_commit = piece.offset == length;
        piece.end = length - piece.offset <= PIECE_SIZE ? length : piece.offset + PIECE_SIZE;
        status = send_piece(c, &piece);
    }
    return status;
}

int clone_chunk(struct co *co, const struct copier_order *order)
{
    if (order->packed_length != 0 || !may_clone(co->dt, order))
        return co_result(co, CLONE_DECLINED);
    CHECK(order->layout == order->new_layout && order->id.index == order->new_id.index);
    struct wire_shardref shard = table_shard_of_chunk(co->dt, &order->id, order->layout);
    struct chain_view chain = shard_table_chain(&co->dt->table, shard.layout, shard.shard);
    struct cloner c = {.co = co, .new_id = order->new_id, .shard = shard, .head = chain.member[0]};
    int status = clone_pieces(&c, order);
    if (status == 0 && send_sync(&c) != 0)
        status = -ERR_UNAVAILABLE;
    if (status == 0 && send_write(&c, CHUNK_WRITE_SYNC, slice_of(NULL, 0)) != 0) /* finishes it */
        status = -ERR_UNAVAILABLE;
    return co_result(co, status);
}
