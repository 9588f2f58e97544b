/* The fake cluster: its chunkservers. The metaserver: fake_cluster_meta.c. */
#include "tests/lib/test_key.h"
#include "tests/unit/client/fake_cluster.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/ring/ring.h"
#include "tests/unit/client/fake_cluster_private.h"

/* Where a change comes from. */
struct origin {
    uint64_t session;
    uint64_t sequence; /* of the version that its first try has got */
    bool is_new;       /* this is the first try */
};

/* A request that was carried out or will be; answered by its timer. */
struct held {
    struct list node;
    struct fake_target *target;
    struct rpc_request *req;
    struct loop_timer timer;
    struct chunk_id id;
    struct origin origin;
    uint32_t first, last; /* blocks */
    uint64_t bytes;
    bool obeys_hold, cut;
};

static struct fake_chunk *find(struct fake_cluster *k, const struct chunk_id *id, uint8_t copies,
                               bool create)
{
    struct fake_chunk *free_one = NULL;
    for (unsigned i = 0; i < FAKE_CHUNKS; i++) {
        struct fake_chunk *c = &k->chunks[i];
        if (c->id.inode == 0)
            free_one = free_one ? free_one : c;
        else if (chunk_id_equal(&c->id, id))
            return c->copies == copies ? c : NULL;
    }
    if (!create)
        return NULL;
    CHECK(free_one);
    fake_chunk_init(free_one, id, copies);
    return free_one;
}

const struct fake_chunk *fake_cluster_chunk(struct fake_cluster *k, uint64_t inode,
                                            const struct rec_chunk_slot *slot)
{
    struct chunk_id id = {inode, slot->index, slot->generation};
    return find(k, &id, k->files[inode].layout, false);
}

/* Of the chunk that have data; each copy says the same. */
static uint32_t data_blocks(const struct fake_cluster *k, const struct chunk_id *id)
{
    uint32_t count = 0;
    for (unsigned i = 0; i < FAKE_CHUNKS; i++)
        for (uint32_t b = 0; chunk_id_equal(&k->chunks[i].id, id) && b < CHUNK_BLOCK_COUNT; b++)
            count += k->has_remains || k->chunks[i].is_headless || k->chunks[i].written[b];
    return count;
}

void fake_cluster_write(struct fake_cluster *k, uint64_t inode, uint64_t offset, uint32_t size,
                        uint8_t byte)
{
    struct wire_attr *attr = &k->files[inode];
    struct rec_chunk_slot *slot = k->slots[inode];
    const struct rec_chunk_slot *end = slot + k->slot_count[inode];
    uint32_t index = (uint32_t)(offset / CHUNK_SIZE), at = (uint32_t)(offset % CHUNK_SIZE);
    while (slot != end && slot->index != index)
        slot++;
    if (slot == end) {
        k->slot_count[inode]++;
        *slot = (struct rec_chunk_slot){.index = index, .generation = attr->chunk_generation};
    }
    struct chunk_id id = {inode, index, slot->generation};
    struct fake_chunk *c = find(k, &id, attr->layout, true);
    memset(c->data + at, byte, size);
    memset(c->written + at / BLOCK_SIZE, 1, (at % BLOCK_SIZE + size - 1) / BLOCK_SIZE + 1);
    c->length = at + size > c->length ? at + size : c->length;
    fake_chunk_touch(c, at, size);
    fake_chunk_sync(c);
    attr->size = offset + size > attr->size ? offset + size : attr->size;
    slot->blocks = data_blocks(k, &id);
    slot->length = c->length;
    fake_cluster_count_blocks(k, inode);
    attr->version = attr->data_version = ++k->index;
}

void fake_cluster_move(struct fake_cluster *k, uint64_t inode, uint8_t copies)
{
    struct wire_attr *attr = &k->files[inode];
    if (!k->table.shards[copies])
        CHECK(shard_table_form(&k->table, ++k->index, copies) == 0);
    for (unsigned i = 0; i < k->slot_count[inode]; i++) {
        struct rec_chunk_slot *slot = &k->slots[inode][i];
        struct chunk_id id = {inode, slot->index, slot->generation};
        struct fake_chunk *from = find(k, &id, attr->layout, false);
        CHECK(from);
        id.generation = slot->generation = attr->chunk_generation + 1;
        struct fake_chunk *to = find(k, &id, copies, true);
        for (uint32_t b = 0; b < CHUNK_BLOCK_COUNT; b++)
            if (from->written[b])
                memcpy(to->data + (size_t)b * BLOCK_SIZE, from->data + (size_t)b * BLOCK_SIZE,
                       BLOCK_SIZE);
        memcpy(to->written, from->written, CHUNK_BLOCK_COUNT);
        to->length = from->length;
        fake_chunk_touch(to, 0, to->length);
        fake_chunk_sync(to);
        if (!k->keep_garbage)
            from->id.generation = UINT32_MAX;
    }
    attr->layout = copies;
    attr->chunk_generation += 3;
    attr->version = attr->data_version = ++k->index;
    k->moved_generation[inode] = attr->chunk_generation;
    k->moves++;
}

static uint32_t crc_at(struct slice crcs, uint32_t i)
{
    const uint8_t *p = crcs.data + (size_t)4 * i;
    return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

static bool crcs_right(const struct msg_chunk_write *m, const uint8_t *data)
{
    uint32_t first = m->offset / BLOCK_SIZE, last = (m->offset + m->length - 1) / BLOCK_SIZE;
    if (m->crcs.size != (size_t)4 * (last - first + 1))
        return false;
    for (uint32_t b = first; b <= last; b++) {
        uint8_t block[BLOCK_SIZE] = {0};
        uint32_t from = b * BLOCK_SIZE > m->offset ? b * BLOCK_SIZE : m->offset;
        uint32_t end = (b + 1) * BLOCK_SIZE < m->offset + m->length ? (b + 1) * BLOCK_SIZE
                                                                    : m->offset + m->length;
        memcpy(block + from % BLOCK_SIZE, data + (from - m->offset), end - from);
        if (chunk_block_crc(&m->id, b, block) != crc_at(m->crcs, b - first))
            return false;
    }
    return true;
}

static struct origin origin_of(struct fake_cluster *k, uint64_t session, uint64_t op)
{
    for (unsigned i = 0; i < FAKE_OPS && i < k->op_count; i++)
        if (k->ops[i].session == session && k->ops[i].op == op) {
            k->repeats++;
            return (struct origin){session, k->ops[i].sequence, false};
        }
    uint64_t sequence = k->numbers_writes ? k->op_count + 1 : 1;
    k->ops[k->op_count++ % FAKE_OPS] = (typeof(k->ops[0])){session, op, sequence};
    return (struct origin){session, sequence, true};
}

/* ---- answers ---- */

static struct chain_view chain_of(struct fake_cluster *k, uint64_t inode, uint32_t index)
{
    uint8_t copies =
        inode < FAKE_FILES && k->files[inode].layout ? k->files[inode].layout : FAKE_COPIES;
    return shard_table_chain(&k->table, copies, ring_shard_of_chunk(inode, index, 4));
}

/* A server knows the present table, and answers for no other. */
static bool is_stale(const struct fake_cluster *k, struct rpc_request *req,
                     const struct wire_shardref *shard)
{
    const struct shard *s = shard_table_shard(&k->table, shard->layout, shard->shard);
    if (s && s->epoch == shard->epoch)
        return false;
    rpc_reply_error(req, -ERR_STALE, "", NULL);
    return true;
}

bool fake_cluster_fence(const struct fake_cluster *k, struct rpc_request *req, uint64_t session)
{
    if (session > k->ended_session)
        return false;
    rpc_reply_error(req, -ERR_NO_SESSION, "", NULL);
    return true;
}

static void answer_done(const struct held *h, uint64_t epoch, uint32_t blocks, bool reserved)
{
    struct bytes body = {0};
    encode_chunk_write_r(&body, &(struct msg_chunk_write_r){.version_epoch = epoch,
                                                            .version_seq = h->origin.sequence,
                                                            .blocks = blocks,
                                                            .reserved = reserved});
    rpc_reply(h->req, MSG_chunk_write_r, bytes_slice(&body), NULL, 0);
    bytes_release(&body);
}

static void on_held(void *arg)
{
    struct held *h = arg;
    struct fake_cluster *k = h->target->cluster;
    if (k->hold && h->obeys_hold) {
        loop_timer_start_ms(&h->timer, 5);
        return;
    }
    list_remove(&h->node);
    k->bytes_held -= h->bytes;
    if (h->cut) {
        rpc_server_disconnect(h->target->server, h->req->remote->connection);
        rpc_request_drop(h->req);
    } else {
        answer_done(h, chain_of(k, h->id.inode, h->id.index).epoch, data_blocks(k, &h->id),
                    !k->is_full);
    }
    free(h);
}

void fake_cluster_answer_writes(struct fake_cluster *k)
{
    LIST_EACH_OF(struct held, h, &k->held, node)
        h->obeys_hold = h->bytes == 0;
}

/* Two changes of a block of one chunk under way at once break the rule. A repeated one may meet
 * its own first try, and any may meet one of an earlier session. */
static void hold(struct fake_target *t, struct rpc_request *req, const struct chunk_id *id,
                 uint32_t offset, uint32_t length, struct origin origin)
{
    struct fake_cluster *k = t->cluster;
    struct held *h = calloc(1, sizeof *h);
    CHECK(h);
    h->target = t;
    h->req = req;
    h->id = *id;
    h->origin = origin;
    h->first = offset / BLOCK_SIZE;
    h->last = length ? (offset + length - 1) / BLOCK_SIZE : h->first;
    h->obeys_hold = true;
    h->bytes = req->payload_size;
    h->cut = prng_chance(&k->prng, k->fault_per_mille / 2);
    LIST_EACH_OF(const struct held, other, &k->held, node) {
        if (origin.is_new && other->origin.session == origin.session && length && other->bytes &&
            chunk_id_equal(&other->id, id) && other->first <= h->last && h->first <= other->last)
            k->overlaps++;
    }
    list_append(&k->held, &h->node);
    k->bytes_held += h->bytes;
    if (k->bytes_held > k->bytes_held_max)
        k->bytes_held_max = k->bytes_held;
    loop_timer_init(&h->timer, k->loop, on_held, h);
    loop_timer_start_ms(&h->timer, k->delay_ms ? prng_below(&k->prng, k->delay_ms + 1) : 0);
}

/* ---- requests ---- */

static void on_write(struct fake_target *t, struct rpc_request *req)
{
    struct fake_cluster *k = t->cluster;
    struct msg_chunk_write m;
    CHECK(decode_chunk_write(req->body, &m) == 0);
    if (is_stale(k, req, &m.shard) || fake_cluster_fence(k, req, m.session))
        return;
    k->writes++;
    struct fake_chunk *c = find(k, &m.id, m.shard.layout, (m.flags & CHUNK_WRITE_CREATE) != 0);
    if (!c || (m.length > 0 && c->length < m.known_length && c->length < m.offset)) {
        rpc_reply_error(req, -ERR_LOST_CHUNK, "", NULL);
        return;
    }
    if (m.length != req->payload_size || (m.length > 0 && !crcs_right(&m, req->payload->data)))
        k->crc_wrong++;
    struct origin origin = origin_of(k, m.session, m.op);
    if (origin.is_new) {
        if (m.length > 0)
            memcpy(c->data + m.offset, req->payload->data, m.length);
        k->reserves += (m.flags & CHUNK_WRITE_RESERVE) && m.crcs.size > 0;
        k->releases += (m.flags & CHUNK_WRITE_RESERVE) && m.crcs.size == 0;
        if (m.length > 0 && m.offset + m.length > c->length)
            c->length = m.offset + m.length;
        for (uint32_t b = m.offset / BLOCK_SIZE;
             m.length > 0 && b <= (m.offset + m.length - 1) / BLOCK_SIZE; b++)
            c->written[b] = 1;
        fake_chunk_touch(c, m.offset, m.length);
        if (m.flags & CHUNK_WRITE_SYNC)
            fake_chunk_sync(c);
        k->syncs += (m.flags & CHUNK_WRITE_SYNC) != 0;
    }
    hold(t, req, &m.id, m.offset, m.length, origin);
}

static void on_change(struct fake_target *t, struct rpc_request *req)
{
    struct fake_cluster *k = t->cluster;
    struct msg_chunk_change m;
    CHECK(decode_chunk_change(req->body, &m) == 0);
    if (is_stale(k, req, &m.shard) || fake_cluster_fence(k, req, m.session))
        return;
    if (k->defers_syncs && m.kind == CHANGE_SYNC) {
        rpc_reply_error(req, -ERR_BUSY, "", NULL);
        return;
    }
    k->changes++;
    struct fake_chunk *c = find(k, &m.id, m.shard.layout, false);
    if (!c) {
        rpc_reply_error(req, -ERR_LOST_CHUNK, "", NULL);
        return;
    }
    struct origin origin = origin_of(k, m.session, m.op);
    if (m.kind == CHANGE_SYNC) {
        fake_chunk_sync(c);
        k->syncs++;
    } else if (m.kind == CHANGE_ZERO && origin.is_new) {
        uint32_t first = (m.offset + BLOCK_SIZE - 1) / BLOCK_SIZE;
        uint32_t end = (m.offset + m.length) / BLOCK_SIZE;
        memset(c->data + m.offset, 0, m.length);
        if (end > first)
            memset(c->written + first, 0, end - first);
        fake_chunk_touch(c, m.offset, m.length);
    }
    hold(t, req, &m.id, m.offset, m.kind == CHANGE_ZERO ? m.length : 0, origin);
}

static void on_read(struct fake_target *t, struct rpc_request *req)
{
    struct fake_cluster *k = t->cluster;
    struct msg_chunk_read m;
    CHECK(decode_chunk_read(req->body, &m) == 0);
    if (is_stale(k, req, &m.shard))
        return;
    k->reads++;
    t->reads++;
    struct fake_chunk *c = find(k, &m.id, m.shard.layout, false);
    CHECK(m.offset % BLOCK_SIZE == 0 && m.length % BLOCK_SIZE == 0);
    if (!c || c->is_headless || t->lost) {
        rpc_reply_error(req, -ERR_LOST_CHUNK, "", NULL);
        return;
    }
    uint32_t have = c->length > m.offset ? c->length - m.offset : 0;
    uint32_t size = have < m.length ? have : m.length;
    struct buf *payload = buf_create(m.length);
    struct bytes crcs = {0}, body = {0};
    memcpy(payload->data, c->data + m.offset, size);
    for (uint32_t at = 0; at < size; at += BLOCK_SIZE) {
        uint32_t block = (m.offset + at) / BLOCK_SIZE;
        uint32_t inside = size - at < BLOCK_SIZE ? size - at : BLOCK_SIZE;
        uint32_t crc = chunk_block_crc_padded(&c->id, block, payload->data + at, inside);
        if (!c->written[block])
            crc = 0;
        uint8_t p[4] = {(uint8_t)crc, (uint8_t)(crc >> 8), (uint8_t)(crc >> 16),
                        (uint8_t)(crc >> 24)};
        bytes_append(&crcs, p, 4);
    }
    if (t->corrupt && size > 0)
        payload->data[size / 2] ^= 0x10;
    encode_chunk_read_r(&body, &(struct msg_chunk_read_r){.version_epoch = 1,
                                                          .version_seq = 1,
                                                          .chunk_length = c->length,
                                                          .crcs = bytes_slice(&crcs)});
    struct net_slice slice = {.buf = payload, .size = size};
    bool has_bytes = size > 0 && !(m.flags & CHUNK_READ_CRCS);
    rpc_reply(req, MSG_chunk_read_r, bytes_slice(&body), &slice, has_bytes);
    buf_unref(payload);
    bytes_release(&crcs);
    bytes_release(&body);
}

/* ---- faults ---- */

static bool misbehave(struct fake_target *t, struct rpc_request *req)
{
    struct fake_cluster *k = t->cluster;
    if (t->fail_count > 0) {
        t->fail_count--;
        if (t->fail_status != 0)
            rpc_reply_error(req, t->fail_status, t->fail_detail, NULL);
        else
            rpc_request_drop(req);
        return true;
    }
    if (!prng_chance(&k->prng, k->fault_per_mille))
        return false;
    static const int passing[] = {-ERR_STALE, -ERR_NOT_SYNCED, -ERR_BUSY, -ERR_NO_LEASE};
    uint64_t which = prng_below(&k->prng, 5);
    if (which < 4) {
        rpc_reply_error(req, passing[which], "told to", NULL);
    } else {
        rpc_server_disconnect(t->server, req->remote->connection);
        rpc_request_drop(req);
    }
    return true;
}

static void dispatch(void *arg, struct rpc_request *req)
{
    struct fake_target *t = arg;
    if (req->code == MSG_chunk_suspect) {
        t->suspects++;
        rpc_request_drop(req);
    } else if (misbehave(t, req)) {
        return;
    } else if (req->code == MSG_chunk_write) {
        on_write(t, req);
    } else if (req->code == MSG_chunk_change) {
        on_change(t, req);
    } else {
        CHECK(req->code == MSG_chunk_read);
        on_read(t, req);
    }
}

/* ---- life ---- */

static void add_target(struct fake_cluster *k, unsigned i)
{
    struct fake_target *t = &k->target[i];
    struct err_text why = {""};
    t->cluster = k;
    t->identity = k->identity;
    t->identity.role = ROLE_CHUNK;
    CHECK(rpc_server_create(k->loop,
                            &(struct rpc_server_options){.address = "127.0.0.1:0",
                                                         .identity = &t->identity,
                                                         .dispatch = dispatch,
                                                         .arg = t},
                            &t->server, &why) == 0);
    char name[] = {'c', (char)('1' + i), 0};
    CHECK(shard_table_register(
              &k->table, ++k->index,
              &(struct target_registration){.uuid = uuid_make(),
                                            .incarnation = 1,
                                            .name = slice_str(name),
                                            .address = slice_str(rpc_server_address(t->server)),
                                            .host = slice_str(name),
                                            .weight = RING_WEIGHT_MEAN},
              &t->id) == 0);
    t->identity.node = t->id;
}

struct fake_cluster *fake_cluster_create(struct loop *loop, uint64_t seed)
{
    struct fake_cluster *k = calloc(1, sizeof *k);
    CHECK(k);
    k->loop = loop;
    k->identity = (struct rpc_identity){
        .cluster = uuid_make(), .tls = test_tls(), .role = ROLE_META, .node = 1};
    prng_init(&k->prng, seed);
    list_init(&k->held);
    shard_table_init(&k->table, 4);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        add_target(k, i);
    CHECK(shard_table_form(&k->table, ++k->index, FAKE_COPIES) == 0);
    fake_cluster_serve_meta(k);
    return k;
}

static void drop_held(struct fake_cluster *k)
{
    LIST_EACH_OF(struct held, h, &k->held, node) {
        loop_timer_stop(&h->timer);
        rpc_server_disconnect(h->target->server, h->req->remote->connection);
        rpc_request_drop(h->req);
        free(h);
    }
    list_init(&k->held);
    k->bytes_held = 0;
}

void fake_cluster_destroy(struct fake_cluster *k)
{
    drop_held(k);
    loop_timer_stop(&k->alive_timer);
    if (k->alive)
        rpc_request_drop(k->alive);
    rpc_server_destroy(k->meta);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        rpc_server_destroy(k->target[i].server);
    for (unsigned i = 0; i < FAKE_CHUNKS; i++)
        fake_chunk_release(&k->chunks[i]);
    shard_table_release(&k->table);
    free(k);
}

bool fake_cluster_is_writing(const struct fake_cluster *k, uint64_t inode)
{
    LIST_EACH_OF(const struct held, h, &k->held, node) {
        if (h->id.inode == inode && !h->cut)
            return true;
    }
    return false;
}

struct fake_target *fake_cluster_member(struct fake_cluster *k, uint64_t inode, uint32_t index,
                                        unsigned place)
{
    struct chain_view chain = chain_of(k, inode, index);
    for (unsigned i = 0; i < FAKE_TARGETS; i++)
        if (k->target[i].id == chain.member[place])
            return &k->target[i];
    UNREACHABLE("no such member");
}

void fake_cluster_stop(struct fake_cluster *k)
{
    uint32_t ids[FAKE_TARGETS];
    uint64_t incarnations[FAKE_TARGETS];
    for (unsigned i = 0; i < FAKE_TARGETS; i++) {
        ids[i] = k->target[i].id;
        incarnations[i] = shard_table_target(&k->table, ids[i])->incarnation;
    }
    CHECK(shard_table_offline(&k->table, ++k->index, ids, incarnations, FAKE_TARGETS));
}

void fake_cluster_start(struct fake_cluster *k, bool has_forgotten)
{
    for (unsigned i = 0; i < FAKE_TARGETS; i++) {
        struct target t = *shard_table_target(&k->table, k->target[i].id);
        struct target_registration r = {.uuid = t.uuid,
                                        .incarnation = t.incarnation + 1,
                                        .memory_since = has_forgotten ? t.incarnation + 1 : 1,
                                        .name = slice_str(t.name),
                                        .address = slice_str(t.address),
                                        .host = slice_str(t.host),
                                        .weight = RING_WEIGHT_MEAN};
        CHECK(shard_table_register(&k->table, ++k->index, &r, &k->target[i].id) == 0);
    }
}

void fake_cluster_power_cut(struct fake_cluster *k, bool is_real)
{
    fake_cluster_stop(k);
    fake_cluster_start(k, is_real);
}

void fake_cluster_blackout(struct fake_cluster *k, enum fake_loss loss)
{
    drop_held(k);
    k->op_count = 0;
    for (unsigned i = 0; i < FAKE_CHUNKS; i++)
        fake_chunk_lose_power(&k->chunks[i], loss, &k->prng);
    fake_cluster_power_cut(k, true);
}

void fake_cluster_drop_head(struct fake_cluster *k, uint64_t inode, uint32_t index)
{
    uint32_t head = chain_of(k, inode, index).member[0];
    uint64_t incarnation = 1;
    CHECK(shard_table_offline(&k->table, ++k->index, &head, &incarnation, 1));
}
