/* Requests by lot, many at a time, from several keys. The caller watches what they do to others. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "tests/integration/security/hostile.h"

enum {
    CALLS_MAX = 32,         /* of one actor */
    CALL_MS = 50,           /* then it leaves the request to the server, and sends another */
    SESSION_REQUESTS = 300, /* so many in one session, which odd values may have spoilt by then */
    WRITE_MAX = 256 << 10,
    CODES_END = 0x400,
    ERRORS_END = 256,
};

static struct {
    uint64_t sent, served;
} counts[CODES_END];
static uint64_t errors[ERRORS_END], table_heard;
static bool awaits_many;

struct call {
    struct actor *actor;
    uint16_t code;
    uint64_t session;
};

static bool chance(unsigned per_mille)
{
    return prng_chance(&world.prng, per_mille);
}

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct call *call = arg;
    call->actor->calls--;
    awaits_many = awaits_many && call->code != MSG_meta_many;
    counts[call->code].served += reply->status == 0;
    errors[(unsigned)-reply->status % ERRORS_END]++;
    if (reply->status == 0)
        values_learn(call->actor, reply->code, reply->body);
    bool has_ended = call->code == MSG_meta_many ? reply->status != 0 && reply->is_remote
                                                 : call->code == MSG_session_close;
    if (has_ended && call->session == call->actor->session)
        call->actor->requests_left = 0;
    if (reply->table_version > table_heard)
        table_heard = reply->table_version;
    leader_hear(reply);
    free(call);
    loop_stop(world.loop);
}

/* An attack that gets nowhere shows nothing. Returns a request that must still succeed, or 0. */
static uint16_t missing_code(void)
{
    static const uint16_t must[] = {MSG_meta_create, MSG_meta_commit,  MSG_meta_rename,
                                    MSG_meta_many,   MSG_meta_claim,   MSG_chunk_write,
                                    MSG_chunk_read,  MSG_chunk_change, MSG_meta_put};
    for (unsigned i = 0; i < sizeof must / sizeof must[0]; i++)
        if (counts[must[i]].served == 0)
            return must[i];
    return 0;
}

/* Mostly one that a client may send. Those that end a session or a connection come seldom. */
static uint16_t pick_code(bool is_admin)
{
    if (missing_code() != 0 && chance(200))
        return missing_code();
    for (;;) {
        uint16_t code = (uint16_t)prng_below(&world.prng, CODES_END);
        bool is_for_client = msg_is_known(code) && msg_may_send(code, ROLE_CLIENT);
        bool ends = code == MSG_hello || code == MSG_reach || code == MSG_session_close ||
                    code == MSG_session_open;
        unsigned per_mille = !msg_is_known(code) ? 0
                             : ends              ? 2
                             : !is_for_client
                                 ? (is_admin && msg_may_send(code, ROLE_ADMIN) ? 50 : 2)
                             : code == MSG_chunk_write || code == MSG_meta_create ? 1000
                             : code == MSG_meta_put                               ? 1000
                             : msg_served_by(code) == SERVED_BY_CHUNK             ? 500
                             : msg_names_session(code)                            ? 200
                                                                                  : 20;
        if (chance(per_mille))
            return code;
    }
}

/* ---- requests to chunkservers ---- */

static const char *any_chunkserver(void)
{
    return world.table.targets[prng_below(&world.prng, world.table.target_count)].address;
}

/* Usually the right shard, in any table, and its head. */
static const char *aim(const struct chunk_id *id, struct wire_shardref *shard)
{
    struct wire_shardref right;
    const char *head =
        head_of(id, (uint8_t)(chance(600) ? 2 : prng_between(&world.prng, 1, 3)), &right);
    if (head && chance(950))
        *shard = right;
    return head && chance(950) ? head : any_chunkserver();
}

/* Usually bytes with their right CRCs. A reservation is of few blocks, or the disk would fill. */
static struct buf *fill_write(struct msg_chunk_write *m)
{
    static uint32_t crcs[WRITE_MAX / BLOCK_SIZE + 2];
    static struct block_map map;
    if (m->length == 0 || chance(100)) {
        map = (struct block_map){0};
        uint32_t first = (uint32_t)prng_below(&world.prng, CHUNK_BLOCK_COUNT - 2);
        block_map_set(&map, first, first + 2, true);
        m->length = 0;
        m->crcs = chance(100) ? m->crcs : slice_of(&map, chance(500) ? sizeof map : 0);
        return NULL;
    }
    m->flags |= chance(700) ? CHUNK_WRITE_CREATE : 0;
    if (m->length > WRITE_MAX)
        return NULL;
    struct buf *data = buf_create(m->length);
    memset(data->data, (int)m->op, m->length);
    uint32_t count = 0;
    for (uint64_t at = m->offset, end = at + m->length; at < end; count++) {
        uint8_t page[BLOCK_SIZE] = {0};
        uint64_t size =
            BLOCK_SIZE - at % BLOCK_SIZE < end - at ? BLOCK_SIZE - at % BLOCK_SIZE : end - at;
        memset(page + at % BLOCK_SIZE, (int)m->op, size);
        crcs[count] = chunk_block_crc(&m->id, (uint32_t)(at / BLOCK_SIZE), page);
        at += size;
    }
    if (chance(970))
        m->crcs = slice_of(crcs, count * sizeof *crcs);
    return data;
}

/* Usually a stripe that could exist, in the one cold table that t0125 forms. */
static void forge_stripe(struct msg_cold_read *m)
{
    if (chance(100))
        return;
    m->shard.epoch = 0;
    m->cold.layout = layout_of_code(CLASS_DEFAULT, 2, 1);
    m->cold.warm_layout = 2;
    m->cold.length = (uint32_t)prng_between(&world.prng, 1, chance(500) ? CHUNK_SIZE : BLOCK_SIZE);
}

/* No lot gives a chunk its shard, or bytes their CRCs. Returns where the request goes. */
static const char *fix_up(uint16_t code, struct bytes *body, struct net_slice *ret_payload)
{
    struct bytes out = {0};
    const char *address;
#define CASE(name, more)                                  \
    case MSG_##name: {                                    \
        struct msg_##name m;                              \
        CHECK(decode_##name(bytes_slice(body), &m) == 0); \
        address = aim(&m.id, &m.shard);                   \
        more;                                             \
        encode_##name(&out, &m);                          \
        break;                                            \
    }
    switch (code) {
        CASE(chunk_write, ret_payload->buf = fill_write(&m); ret_payload->size = m.length)
        CASE(chunk_read, (void)0)
        CASE(cold_read, forge_stripe(&m))
        CASE(chunk_change, (void)0)
        CASE(chunk_suspect, (void)0)
        CASE(chunk_cow, m.new_inode = chance(900) ? m.id.inode + chance(500) : m.new_inode)
    default:
        return any_chunkserver();
    }
#undef CASE
    bytes_release(body);
    *body = out;
    return address;
}

/* ---- all of them ---- */

static void send_one(struct actor *a, bool is_admin)
{
    struct call *call = xmalloc(sizeof *call);
    struct bytes body = {0};
    struct net_slice payload = {0};
    uint16_t code = pick_code(is_admin);
    *call = (struct call){a, code, a->session};
    values_make(a, code, &body);
    const char *address = msg_served_by(code) == SERVED_BY_CHUNK ? fix_up(code, &body, &payload)
                          : chance(5)                            ? any_chunkserver()
                          : chance(10)
                              ? world.cluster.address[prng_below(&world.prng, world.cluster.count)]
                              : leader_address();
    uint8_t role = msg_may_send(code, ROLE_CLIENT) != chance(20) ? ROLE_CLIENT : ROLE_ADMIN;
    struct rpc_call_options options = {.code = code,
                                       .body = bytes_slice(&body),
                                       .payload = &payload,
                                       .payload_count = payload.buf != NULL,
                                       .deadline_ms = loop_now_ms() + CALL_MS};
    (void)rpc_call(actor_peer(a, role, address), &options, on_reply, call);
    a->calls++;
    counts[code].sent++;
    buf_unref(payload.buf);
    bytes_release(&body);
    /* One that fails ends the session, and all behind it would be in vain. */
    for (awaits_many = code == MSG_meta_many && chance(950); awaits_many;)
        loop_run(world.loop);
}

/* A mount gets leases and delegations only once it has said its lease number and its open files. */
static void renew(struct actor *a)
{
    struct msg_session_alive_r r = {0};
    struct slice body;
    bool keeps = chance(700);
    a->requests_left = SESSION_REQUESTS;
    if (a->session != 0 && chance(700))
        (void)ASK(a, NULL, NULL, session_close, .session = a->session);
    if (actor_begin(a, keeps) != 0 || !keeps)
        return;
    struct bytes said = {0};
    if (ASK(a, NULL, &body, session_alive, .session = a->session) == 0)
        (void)decode_session_alive_r(body, &r);
    values_note("leased", r.leased);
    encode_session_alive(&said, &(struct msg_session_alive){
                                    .session = a->session, .leased = r.leased, .reclaim = 1});
    (void)rpc_peer_send(
        actor_peer(a, ROLE_CLIENT, leader_address()),
        &(struct rpc_call_options){.code = MSG_session_alive, .body = bytes_slice(&said)});
    bytes_release(&said);
    struct msg_meta_numbers_r numbers;
    if (chance(900) && ASK(a, NULL, &body, meta_numbers, .caller = actor_caller(a)) == 0 &&
        decode_meta_numbers_r(body, &numbers) == 0)
        a->number = number_of_inode(numbers.first);
}

static void report(void)
{
    (void)printf("served of sent:");
    for (uint16_t code = 0; code < CODES_END; code++)
        if (counts[code].served > 0)
            (void)printf(" %s %llu/%llu", msg_name(code), (unsigned long long)counts[code].served,
                         (unsigned long long)counts[code].sent);
    (void)printf("\nerrors:");
    for (int error = 1; error < ERRORS_END; error++)
        if (errors[error] > 0)
            (void)printf(" %s %llu", err_name(-error), (unsigned long long)errors[error]);
    (void)putchar('\n');
}

/* The first two actors send most. `admin` may be NULL. An unlucky lot goes on for longer. */
static bool run(struct actor **actors, unsigned actor_count, const struct actor *admin,
                uint64_t count)
{
    for (uint64_t n = 0; n < count || (n < 10 * count && missing_code() != 0); n++) {
        uint64_t which = prng_below(&world.prng, chance(700) ? 2 : actor_count);
        struct actor *a = actors[which];
        while (a->calls >= CALLS_MAX)
            loop_run(world.loop);
        if (a->requests_left == 0)
            renew(a);
        a->requests_left--;
        if (table_heard > world.table.version && n % CALLS_MAX == 0)
            table_fetch();
        send_one(a, a == admin);
    }
    report();
    return missing_code() == 0;
}

/* Each kind of key that must not harm files outside its export. */
bool attack_confined(uint64_t count)
{
    struct uuid joiner = key_joiner(NULL, (uint64_t)time(NULL) + 86400);
    struct key line = key_of_client(&world.cluster.key, &joiner);
    struct actor *all[] = {actor_create("tenant", 0, "tenant"),
                           actor_create("neighbour", 0, "tenant"),
                           actor_create("squashed", CLIENT_SQUASH_ROOT, "tenant"),
                           actor_create("reader", CLIENT_READ_ONLY, "tenant"),
                           actor_create("watcher", CLIENT_WATCH, ""),
                           actor_create("removed", 0, "tenant"),
                           actor_with_key("line", &line)};
    CHECK(actor_begin(all[5], true) == 0);
    actor_remove(all[5]);
    return run(all, sizeof all / sizeof all[0], NULL, count);
}

/* These may change all files, or the cluster. But they must not end a daemon by a fault of it. */
bool attack_unconfined(uint64_t count)
{
    struct actor *all[] = {actor_create("client", 0, ""), actor_create("other", 0, ""),
                           actor_create("all-reader", CLIENT_READ_ONLY, ""),
                           actor_create("admin", CLIENT_ADMIN, "")};
    /* First without the admin, who may ruin the cluster before the others have got anywhere. */
    (void)run(all, 3, NULL, count / 2);
    (void)run(all, 4, all[3], count);
    /* They can lock each other out of the whole tree, so the rarer requests may never succeed. */
    return counts[MSG_meta_create].served > 0 && counts[MSG_meta_commit].served > 0 &&
           counts[MSG_chunk_write].served > 0;
}
