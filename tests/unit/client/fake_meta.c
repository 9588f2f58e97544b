/* A metaserver of one process for the tests of the client: sessions, repeats, faults. */
#include "tests/lib/test_key.h"
#include "tests/unit/client/fake_meta_private.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "common/wire/cookie.h"
#include "common/base/check.h"

enum { ALIVE_MS = 100 };

static void send(struct rpc_request *req, struct fake_reply *a)
{
    if (a->status != 0)
        rpc_reply_error(req, a->status, "", NULL);
    else
        rpc_reply(req, a->code, bytes_slice(&a->body), NULL, 0);
}

void fake_meta_answer(struct fake_meta *m)
{
    struct fake_answer *late = &m->late_answer;
    send(m->late, &(struct fake_reply){late->status, late->code, late->body});
    bytes_release(&late->body);
    m->late = NULL;
}

static void answer_lock_wait(struct fake_meta *m, int status)
{
    struct bytes body = {0};
    struct rpc_request *req = m->lock_wait;
    m->lock_wait = NULL;
    if (req && status == 0) {
        encode_meta_lock_r(&body, &(struct msg_meta_lock_r){0});
        rpc_reply(req, MSG_meta_lock_r, bytes_slice(&body), NULL, 0);
        bytes_release(&body);
    } else if (req) {
        rpc_reply_error(req, status, "", NULL);
    }
}

void fake_meta_unlock(struct fake_meta *m)
{
    m->is_locked = false;
    answer_lock_wait(m, 0);
}

static bool holds_lock_wait(struct fake_meta *m, struct rpc_request *req)
{
    if (req->code != MSG_meta_lock_find)
        return false;
    DECODE(meta_lock_find, req);
    if (r.wait == 0)
        return false;
    answer_lock_wait(m, -ERR_CANCELLED);
    m->lock_wait = req;
    if (r.type == LOCK_NONE || !m->is_locked)
        answer_lock_wait(m, 0);
    return true;
}

/* Requests with a caller: session, exactly once, then the work. */
static void with_caller(struct fake_meta *m, struct rpc_request *req)
{
    uint64_t session = load_u64(req->body.data), sequence = load_u64(req->body.data + 8);
    uint64_t lowest = load_u64(req->body.data + 16);
    if (session != m->session) {
        rpc_reply_error(req, -ERR_NO_SESSION, "", NULL);
        return;
    }
    if (sequence != 0) {
        m->last_sequence = sequence;
        m->last_lowest = lowest;
        m->lowest_wrong += lowest > sequence;
    }
    for (unsigned i = 0; sequence != 0 && i < FAKE_ANSWERS; i++) {
        const struct fake_answer *known = &m->answers[i];
        if (known->session == session && known->sequence == sequence) {
            struct fake_reply a = {
                .status = known->status, .code = known->code, .body = known->body};
            m->repeated++;
            send(req, &a);
            return;
        }
    }
    if (holds_lock_wait(m, req))
        return;
    struct fake_reply a = {0};
    fake_execute(m, &a, req);
    req->is_leased = !m->leases_nothing;
    if (sequence == 0 && m->is_slow) {
        m->is_slow = false;
        m->late = req;
        m->late_answer = (struct fake_answer){session, sequence, a.code, a.status, a.body};
        return;
    }
    if (sequence == 0) {
        send(req, &a);
        bytes_release(&a.body);
        return;
    }
    m->executed++;
    struct fake_answer *keep = &m->answers[m->answer_count++ % FAKE_ANSWERS];
    bytes_release(&keep->body);
    *keep = (struct fake_answer){session, sequence, a.code, a.status, a.body};
    if (m->lose_answers > 0) {
        m->lose_answers--;
        rpc_server_disconnect(m->server, req->remote->connection);
        rpc_request_drop(req);
        return;
    }
    send(req, &a);
}

void fake_meta_recall(struct fake_meta *m, uint64_t inode)
{
    m->recalls[m->recall_count % FAKE_RECALLS] =
        (struct rec_recall){.inode = inode, .contents = inode == 0};
    m->recall_count++;
}

void fake_meta_recall_narrow(struct fake_meta *m, uint64_t inode, const char *name)
{
    m->recalls[m->recall_count % FAKE_RECALLS] = (struct rec_recall){
        .inode = inode, .is_narrow = 1, .new_name = cookie_first(slice_str(name))};
    m->recall_count++;
}

/* What is not done is told again. */
static void answer_alive(struct fake_meta *m, struct rpc_request *req)
{
    struct rec_recall recalls[FAKE_RECALLS];
    uint32_t count = 0;
    m->recalls_told = m->recalls_done;
    while (m->recalls_told < m->recall_count && count < FAKE_RECALLS)
        recalls[count++] = m->recalls[m->recalls_told++ % FAKE_RECALLS];
    struct bytes body = {0};
    encode_session_alive_r(
        &body, &(struct msg_session_alive_r){.term = 1,
                                             .want_reclaim = m->want_reclaim,
                                             .time_ns = fake_time_ns(m),
                                             .leased = m->leased,
                                             .is_ample = !m->is_crowded,
                                             .pause = m->pause.id,
                                             .phase = m->pause.phase,
                                             .recall_count = m->recalls_told,
                                             .recalls = {.count = count, .items = recalls}});
    rpc_reply(req, MSG_session_alive_r, bytes_slice(&body), NULL, 0);
    bytes_release(&body);
}

/* Another thread may ask something back. */
static void on_alive_timer(void *arg)
{
    struct fake_meta *m = arg;
    struct rpc_request *req = m->alive;
    if (m->session != 0 && m->recalls_done == m->recall_count &&
        loop_now_ms() < m->alive_ms + ALIVE_MS) {
        loop_timer_start_ms(&m->alive_timer, 1);
        return;
    }
    m->alive = NULL;
    if (m->session != 0)
        answer_alive(m, req);
    else
        rpc_reply_error(req, -ERR_NO_SESSION, "", NULL);
}

static void hold_alive(struct fake_meta *m, struct rpc_request *req)
{
    if (m->alive)
        rpc_request_drop(m->alive);
    m->alive = req;
    m->alive_ms = loop_now_ms();
    loop_timer_start_ms(&m->alive_timer, 1);
}

static void on_alive(struct fake_meta *m, struct rpc_request *req)
{
    DECODE(session_alive, req);
    if (m->put_back || r.session != m->session) {
        rpc_reply_error(req, m->put_back ? -ERR_OTHER_HISTORY : -ERR_NO_SESSION, "", NULL);
        return;
    }
    if (r.reclaim) {
        struct slice cursor = r.open.raw;
        struct rec_inode_ref ref;
        m->reclaims++;
        m->reclaimed_inodes = r.open.count;
        m->want_reclaim = false;
        while (rec_inode_ref_next(&cursor, &ref)) /* what was opened since it was made stays */
            m->inodes[ref.inode].opens = 1;
    }
    if (m->recalls_done != r.recalls_done)
        m->caches_entries = r.caches_entries;
    m->recalls_done = r.recalls_done;
    m->private_from = r.private_from;
    if (r.leased != 0 && r.leased == m->leased && !r.reclaim)
        hold_alive(m, req);
    else
        answer_alive(m, req);
}

/* A client without pages holds nothing: it only says that it has closed a file. */
static void on_claim(struct fake_meta *m, struct rpc_request *req)
{
    DECODE(meta_claim, req);
    CHECK(r.deleg_mode == DELEG_MODE_NONE && !r.is_open);
    m->inodes[r.inode].opens = 0;
    rpc_reply(req, MSG_done_r, slice_of("\0\0\0\0\0\0\0\0", 8), NULL, 0);
}

static void on_read_times(struct fake_meta *m, struct rpc_request *req)
{
    DECODE(meta_read_times, req);
    while (rec_read_time_next(&r.files.raw, &m->read_time))
        m->inodes[m->read_time.inode].attr.atime_ns = m->read_time.atime_ns;
    struct bytes body = {0};
    encode_done_r(&body, &(struct msg_done_r){0});
    rpc_reply(req, MSG_done_r, bytes_slice(&body), NULL, 0);
    bytes_release(&body);
}

static void plain(struct fake_meta *m, struct rpc_request *req)
{
    struct bytes body = {0};
    uint16_t code = MSG_done_r;
    if (req->code == MSG_session_open) {
        m->session = ++m->sessions_opened + 100;
        code = MSG_session_open_r;
        encode_session_open_r(&body, &(struct msg_session_open_r){.session = m->session,
                                                                  .timeout_ms = 1800,
                                                                  .copies = 1,
                                                                  .shard_count = 4,
                                                                  .time_ns = fake_time_ns(m)});
    } else if (req->code == MSG_shard_table) {
        code = MSG_shard_table_r;
        encode_shard_table_r(
            &body, &(struct msg_shard_table_r){.version = m->table_version, .shard_count = 4});
    } else if (req->code == MSG_meta_statfs) {
        code = MSG_meta_statfs_r;
        encode_meta_statfs_r(&body, &(struct msg_meta_statfs_r){.bytes_total = 1 << 30,
                                                                .bytes_free = 1 << 29,
                                                                .file_count = m->inode_count,
                                                                .files_free = 1000});
    } else {
        encode_done_r(&body, &(struct msg_done_r){0});
    }
    rpc_reply(req, code, bytes_slice(&body), NULL, 0);
    bytes_release(&body);
}

static bool misbehave(struct fake_meta *m, struct rpc_request *req)
{
    bool is_session = (req->code >= MSG_session_open && req->code <= MSG_session_close) ||
                      req->code == MSG_session_progress || req->code == MSG_meta_member;
    if (m->mute) {
        rpc_request_drop(req);
        return true;
    }
    if (m->fail_count == 0 || is_session || (m->fail_code != 0 && m->fail_code != req->code))
        return false;
    m->fail_count--;
    rpc_reply_error(req, m->fail_status, "told to", NULL);
    return true;
}

static void dispatch(void *arg, struct rpc_request *req)
{
    struct fake_meta *m = arg;
    m->calls[req->code]++;
    if (misbehave(m, req))
        return;
    if (req->code == MSG_session_alive)
        on_alive(m, req);
    else if (req->code == MSG_session_progress)
        rpc_answer(req, MESSAGE(session_progress_r, .sequence = 0));
    else if (req->code == MSG_meta_claim)
        on_claim(m, req);
    else if (req->code == MSG_session_open || req->code == MSG_session_close ||
             req->code == MSG_shard_table || req->code == MSG_meta_statfs ||
             req->code == MSG_meta_member) /* which gets an answer of no use */
        plain(m, req);
    else if (req->code == MSG_meta_read_times)
        on_read_times(m, req);
    else
        with_caller(m, req);
}

static uint64_t table_version(void *arg)
{
    const struct fake_meta *m = arg;
    return m->table_version;
}

struct fake_meta *fake_meta_create(struct loop *loop)
{
    struct fake_meta *m = calloc(1, sizeof *m);
    struct err_text why = {""};
    CHECK(m);
    m->loop = loop;
    m->table_version = m->leased = 1;
    loop_timer_init(&m->alive_timer, loop, on_alive_timer, m);
    m->identity = (struct rpc_identity){
        .cluster = uuid_make(), .tls = test_tls(), .role = ROLE_META, .node = 1};
    fake_inode_make(m, S_IFDIR | 0755, 0, 0);
    struct rpc_server_options options = {.address = "127.0.0.1:0",
                                         .identity = &m->identity,
                                         .dispatch = dispatch,
                                         .table_version = table_version,
                                         .arg = m};
    CHECK(rpc_server_create(loop, &options, &m->server, &why) == 0);
    return m;
}

void fake_meta_destroy(struct fake_meta *m)
{
    loop_timer_stop(&m->alive_timer);
    if (m->alive)
        rpc_request_drop(m->alive);
    if (m->lock_wait)
        rpc_request_drop(m->lock_wait);
    rpc_server_destroy(m->server);
    for (unsigned i = 0; i < FAKE_ANSWERS; i++)
        bytes_release(&m->answers[i].body);
    free(m);
}

void fake_meta_expire(struct fake_meta *m)
{
    m->session = 0;
}
