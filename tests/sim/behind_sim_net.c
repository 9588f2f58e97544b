/* Connections of mounts to their leader, and the chunkservers. Both directions of a connection keep
 * their order; what is on its way when it breaks is lost, and calls are sent again. */
#include "tests/sim/behind_sim.h"

#include <string.h>

#include "common/net/rpc_leader.h"
#include "common/net/rpc_server.h"
#include "common/net/tls.h"

enum { RETRY_MS = 50, CHUNKS = 8192 };

struct rpc_leader {
    struct rpc_leader_options options;
    struct loop_timer connect;
    uint64_t connection;   /* 0 = none */
    uint64_t cut_until_ms; /* UINT64_MAX = for good */
    uint64_t last_id, up_ms, down_ms;
    struct list calls;
};

struct call {
    struct list node;
    struct rpc_leader *leader;
    uint64_t id;
    uint16_t code;
    struct bytes body;
    struct loop_timer late;
    rpc_reply_fn *fn;
    void *arg;
};

struct letter {
    uint64_t connection, call;
    uint16_t code;
    int status;
    bool is_leased;
    uint8_t hold;
    struct bytes body;
};

struct request {
    struct rpc_request r;
    struct rpc_remote remote;
    struct letter letter;
};

static struct rpc_leader *mounts[MOUNTS];
static unsigned next_mount;
static uint64_t connections;

static struct rpc_leader *find(uint64_t connection)
{
    for (unsigned i = 0; i < MOUNTS; i++)
        if (mounts[i] && mounts[i]->connection == connection)
            return mounts[i];
    return NULL;
}

static void deliver(uint64_t *last_ms, struct letter *take_letter, loop_fn *fn)
{
    uint64_t at_ms = loop_now_ms() + between(1, one_in(20) ? 100 : 3);
    if (at_ms < *last_ms)
        at_ms = *last_ms;
    *last_ms = at_ms;
    after_ms(at_ms - loop_now_ms(), fn, take_letter);
}

static void letter_free(struct letter *take_letter)
{
    bytes_release(&take_letter->body);
    free(take_letter);
}

/* ---- requests ---- */

static void on_request(void *arg)
{
    struct letter *letter = arg;
    const struct rpc_leader *l = find(letter->connection);
    if (!l) {
        letter_free(letter);
        return;
    }
    struct request *q = calloc(1, sizeof *q);
    CHECK(q != NULL);
    q->letter = *letter;
    free(letter);
    q->remote = (struct rpc_remote){.identity = *l->options.identity, .connection = l->connection};
    q->r = (struct rpc_request){.code = q->letter.code,
                                .body = bytes_slice(&q->letter.body),
                                .received_ms = loop_now_ms(),
                                .remote = &q->remote};
    leader_serves(&q->r);
}

static void transmit(struct call *call)
{
    struct rpc_leader *l = call->leader;
    struct letter *letter = calloc(1, sizeof *letter);
    CHECK(letter != NULL);
    *letter = (struct letter){.connection = l->connection, .call = call->id, .code = call->code};
    bytes_append(&letter->body, call->body.data, call->body.size);
    deliver(&l->up_ms, letter, on_request);
}

/* ---- answers ---- */

static void end_call(struct call *take_call, struct rpc_reply *reply)
{
    list_remove(&take_call->node);
    loop_timer_stop(&take_call->late);
    if (reply)
        take_call->fn(take_call->arg, reply);
    bytes_release(&take_call->body);
    free(take_call);
}

static struct call *find_call(const struct rpc_leader *l, uint64_t id)
{
    LIST_EACH_OF(struct call, call, &l->calls, node) {
        if (call->id == id)
            return call;
    }
    return NULL;
}

static void on_answer(void *arg)
{
    struct letter *letter = arg;
    const struct rpc_leader *l = find(letter->connection);
    struct call *call = l ? find_call(l, letter->call) : NULL;
    if (call && letter->status == -ERR_NOT_LEADER)
        transmit(call);
    else if (call)
        end_call(call, &(struct rpc_reply){.status = letter->status,
                                           .is_remote = true,
                                           .code = letter->code,
                                           .body = bytes_slice(&letter->body),
                                           .is_leased = letter->is_leased,
                                           .hold = letter->hold,
                                           .detail = "",
                                           .leader = ""});
    letter_free(letter);
}

static void answer(struct rpc_request *take_request, int status, uint16_t code, struct slice body)
{
    struct request *q = CONTAINER_OF(take_request, struct request, r);
    struct rpc_leader *l = find(q->letter.connection);
    if (l) {
        struct letter *letter = calloc(1, sizeof *letter);
        CHECK(letter != NULL);
        *letter = (struct letter){.connection = l->connection,
                                  .call = q->letter.call,
                                  .code = code,
                                  .status = status > 0 ? -status : status,
                                  .is_leased = take_request->is_leased,
                                  .hold = take_request->hold};
        bytes_append(&letter->body, body.data, body.size);
        deliver(&l->down_ms, letter, on_answer);
    }
    rpc_request_drop(take_request);
}

void rpc_reply(struct rpc_request *take_request, uint16_t code, struct slice body,
               const struct net_slice *payload, unsigned payload_count)
{
    (void)payload;
    CHECK(payload_count == 0);
    answer(take_request, 0, code, body);
}

void rpc_reply_error(struct rpc_request *take_request, int status, const char *detail,
                     const char *leader_hint)
{
    (void)detail, (void)leader_hint;
    answer(take_request, status, MSG_error_r, slice_of("", 0));
}

void rpc_request_expect(const struct rpc_request *request, uint32_t reply_bytes)
{
    (void)request;
    (void)reply_bytes;
}

void rpc_request_drop(struct rpc_request *take_request)
{
    struct request *q = CONTAINER_OF(take_request, struct request, r);
    bytes_release(&q->letter.body);
    free(q);
}

void net_operator(uint16_t code, struct bytes *take_body)
{
    struct request *q = calloc(1, sizeof *q);
    CHECK(q != NULL);
    q->letter = (struct letter){.connection = UINT64_MAX, .code = code, .body = *take_body};
    q->r = (struct rpc_request){
        .code = code, .body = bytes_slice(&q->letter.body), .remote = &q->remote};
    leader_serves(&q->r);
}

/* ---- common/net/rpc_leader.h ---- */

static void on_connect(void *arg)
{
    struct rpc_leader *l = arg;
    if (loop_now_ms() < l->cut_until_ms || !leader_leads()) {
        loop_timer_start_ms(&l->connect, RETRY_MS);
        return;
    }
    l->connection = ++connections;
    l->options.changed(l->options.arg, "leader");
    LIST_EACH(node, &l->calls)
        transmit(CONTAINER_OF(node, struct call, node));
}

struct rpc_leader *rpc_leader_create(struct loop *loop, const struct rpc_leader_options *options)
{
    struct rpc_leader *l = calloc(1, sizeof *l);
    CHECK(l != NULL);
    l->options = *options;
    list_init(&l->calls);
    loop_timer_init(&l->connect, loop, on_connect, l);
    loop_timer_start_ms(&l->connect, 1);
    mounts[next_mount] = l;
    return l;
}

void rpc_leader_destroy(struct rpc_leader *leader)
{
    for (unsigned i = 0; i < MOUNTS; i++)
        if (mounts[i] == leader)
            mounts[i] = NULL;
    loop_timer_stop(&leader->connect);
    while (!list_empty(&leader->calls))
        end_call(CONTAINER_OF(leader->calls.next, struct call, node),
                 &(struct rpc_reply){.status = -ERR_CANCELLED, .detail = "", .leader = ""});
    free(leader);
}

static void on_late(void *arg)
{
    end_call(arg, &(struct rpc_reply){.status = -ERR_TIMEOUT, .detail = "", .leader = ""});
}

uint64_t rpc_leader_call(struct rpc_leader *leader, const struct rpc_call_options *options,
                         rpc_reply_fn *fn, void *arg)
{
    struct call *call = calloc(1, sizeof *call);
    CHECK(call != NULL);
    *call = (struct call){
        .leader = leader, .id = ++leader->last_id, .code = options->code, .fn = fn, .arg = arg};
    bytes_append(&call->body, options->body.data, options->body.size);
    loop_timer_init(&call->late, the_loop, on_late, call);
    loop_timer_start_at_ms(&call->late, options->deadline_ms);
    list_append(&leader->calls, &call->node);
    if (leader->connection != 0)
        transmit(call);
    return call->id;
}

bool rpc_leader_cancel(struct rpc_leader *leader, uint64_t call_id)
{
    struct call *call = find_call(leader, call_id);
    if (call)
        end_call(call, NULL);
    return call != NULL;
}

const char *rpc_leader_address(const struct rpc_leader *leader)
{
    return leader->connection != 0 ? "leader" : NULL;
}

struct rpc_peer *rpc_leader_peer(const struct rpc_leader *leader)
{
    (void)leader;
    return NULL;
}

void rpc_leader_describe(const struct rpc_leader *leader, char *ret_text, size_t size)
{
    (void)leader, (void)size;
    ret_text[0] = '\0';
}

/* ---- faults ---- */

void net_place(unsigned mount)
{
    next_mount = mount;
}

void net_break(unsigned mount)
{
    struct rpc_leader *l = mounts[mount];
    if (!l || l->connection == 0)
        return;
    leader_disconnected(l->connection);
    l->connection = 0;
    loop_timer_start_ms(&l->connect, between(1, 200));
    l->options.changed(l->options.arg, NULL);
}

void net_cut(unsigned mount, uint64_t ms)
{
    if (mounts[mount])
        mounts[mount]->cut_until_ms = loop_now_ms() + ms;
    net_break(mount);
}

void net_bury(unsigned mount)
{
    net_break(mount);
    loop_timer_stop(&mounts[mount]->connect);
    mounts[mount] = NULL;
}

/* ---- chunkservers: what they are told to write is there when they answer ---- */

struct rpc_peer {
    struct list calls;
};

struct chunk_call {
    struct list node;
    struct loop_timer timer;
    uint64_t id, session;
    struct chunk_id chunk;
    struct bytes reply;
    rpc_reply_fn *fn;
    void *arg;
};

static struct {
    struct chunk_id chunks[CHUNKS];
    bool is_gone[CHUNKS];
    unsigned count;
    uint64_t calls, slow_until_ms;
} disk;

static void store(const struct chunk_id *id)
{
    for (unsigned i = 0; i < disk.count; i++)
        if (chunk_id_equal(&disk.chunks[i], id))
            return;
    CHECK(disk.count < CHUNKS);
    disk.chunks[disk.count++] = *id;
    trace("a chunk of inode %lx is written", (unsigned long)id->inode);
}

static void end_chunk_call(struct chunk_call *take_call, int status, bool is_remote)
{
    list_remove(&take_call->node);
    loop_timer_stop(&take_call->timer);
    take_call->fn(take_call->arg, &(struct rpc_reply){.status = status,
                                                      .is_remote = is_remote,
                                                      .code = MSG_chunk_write_r,
                                                      .body = bytes_slice(&take_call->reply),
                                                      .detail = "",
                                                      .leader = ""});
    bytes_release(&take_call->reply);
    free(take_call);
}

static void on_written(void *arg)
{
    struct chunk_call *call = arg;
    bool is_allowed = leader_has_session(call->session);
    if (is_allowed)
        store(&call->chunk);
    end_chunk_call(call, is_allowed ? 0 : -ERR_NO_SESSION, true);
}

uint64_t rpc_call(struct rpc_peer *peer, const struct rpc_call_options *options, rpc_reply_fn *fn,
                  void *arg)
{
    struct msg_chunk_write write;
    struct chunk_call *call = calloc(1, sizeof *call);
    CHECK(call != NULL && options->code == MSG_chunk_write &&
          decode_chunk_write(options->body, &write) == 0);
    *call = (struct chunk_call){
        .id = ++disk.calls, .session = write.session, .chunk = write.id, .fn = fn, .arg = arg};
    encode_chunk_write_r(
        &call->reply,
        &(struct msg_chunk_write_r){
            .version_epoch = write.shard.epoch, .version_seq = 1, .blocks = 2, .reserved = 1});
    uint64_t ms = loop_now_ms() < disk.slow_until_ms ? between(1, 3000) : between(1, 5);
    loop_timer_init(&call->timer, the_loop, on_written, call);
    loop_timer_start_ms(&call->timer, ms);
    list_append(&peer->calls, &call->node);
    return call->id;
}

bool rpc_cancel(struct rpc_peer *peer, uint64_t call_id)
{
    LIST_EACH_OF(struct chunk_call, call, &peer->calls, node) {
        if (call->id != call_id)
            continue;
        list_remove(&call->node);
        loop_timer_stop(&call->timer);
        bytes_release(&call->reply);
        free(call);
        return true;
    }
    return false;
}

struct rpc_peer *rpc_peer_create(struct loop *loop, const struct rpc_peer_options *options)
{
    struct rpc_peer *peer = calloc(1, sizeof *peer);
    (void)loop, (void)options;
    CHECK(peer != NULL);
    list_init(&peer->calls);
    return peer;
}

void rpc_peer_destroy(struct rpc_peer *peer)
{
    while (!list_empty(&peer->calls))
        end_chunk_call(CONTAINER_OF(peer->calls.next, struct chunk_call, node), -ERR_CANCELLED,
                       false);
    free(peer);
}

const char *rpc_peer_address(const struct rpc_peer *peer)
{
    (void)peer;
    return "";
}

int rpc_peer_send(struct rpc_peer *peer, const struct rpc_call_options *options)
{
    (void)peer, (void)options;
    return 0;
}

void net_slow(uint64_t ms)
{
    disk.slow_until_ms = loop_now_ms() + ms;
}

void net_check_chunks(void)
{
    for (unsigned i = 0; i < disk.count; i++) {
        if (disk.is_gone[i] || !leader_is_dead(&disk.chunks[i]))
            continue;
        disk.is_gone[i] = true;
        trace("a chunk of inode %lx is called dead", (unsigned long)disk.chunks[i].inode);
    }
}

bool net_lacks(uint64_t inode)
{
    bool lacks = true;
    for (unsigned i = 0; i < disk.count; i++)
        if (disk.chunks[i].inode == inode) /* the last one is what was written since a cut */
            lacks = disk.is_gone[i];
    return lacks;
}

void net_end(void)
{
    memset(&disk, 0, sizeof disk);
}

/* ---- common/net/tls.h: nothing is encrypted ---- */

static struct key the_key;

struct tls *tls_create(const struct key *key)
{
    the_key = *key;
    return (struct tls *)(void *)&the_key;
}

void tls_destroy(struct tls *tls)
{
    (void)tls;
}

const struct key *tls_key(const struct tls *tls)
{
    (void)tls;
    return &the_key;
}

struct keys tls_keys(const struct tls *tls)
{
    (void)tls;
    return (struct keys){.first = the_key};
}

bool tls_has_two(const struct tls *tls)
{
    (void)tls;
    return false;
}

void tls_keep_in(struct tls *tls, struct loop *loop, const char *path)
{
    (void)tls, (void)loop, (void)path;
}

int tls_take(struct tls *tls, struct slice text, struct err_text *why)
{
    (void)tls, (void)text, (void)why;
    return 0;
}
