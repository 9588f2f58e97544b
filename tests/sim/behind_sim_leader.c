/* The leader: metaserver/sessions and its part of metaserver/node, above a log that only commits.
 * When it ends, some of what was not committed yet may still be by the next one, whose volatile
 * state starts empty. */
#include "tests/sim/behind_sim.h"

#include <stdio.h>
#include <string.h>

#include "metaserver/fs/kv.h"
#include "metaserver/fs/state.h"
#include "metaserver/sessions/answers.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/quotas.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/locks.h"
#include "metaserver/sessions/sessions.h"

struct proposal {
    struct list node;
    uint64_t index;
    raft_proposal_fn *done;
    void *arg;
};

struct raft_driver {
    struct raft_entry *entries; /* by index; the first is unused */
    uint64_t last, applied, capacity, term;
    struct list proposals;
    struct loop_timer commit;
    bool leads, spoils;
};

static struct metaserver m;
static struct raft_driver raft;

/* ---- the log ---- */

static struct raft_entry *append(enum raft_entry_kind kind)
{
    if (raft.last + 1 >= raft.capacity) {
        raft.capacity = raft.capacity ? 2 * raft.capacity : 1024;
        raft.entries = realloc(raft.entries, raft.capacity * sizeof(struct raft_entry));
        CHECK(raft.entries != NULL);
    }
    struct raft_entry *e = &raft.entries[++raft.last];
    *e = (struct raft_entry){.term = raft.term, .index = raft.last, .kind = kind};
    return e;
}

/* What the root's quota has given away: used, or as credit. All zero without one. */
static struct quota_amount given_away(void)
{
    struct fs_quota q;
    if (!pauses_happen() || fs_next_quota(meta_view(&m), 0, &q) != 0)
        return (struct quota_amount){0};
    struct quota_amount credit = quota_get(meta_view(&m), q.dir).reserved;
    return (struct quota_amount){q.used.bytes + credit.bytes, q.used.files + credit.files};
}

static bool are_acknowledged(uint64_t first, uint64_t last)
{
    struct fs_command c;
    for (uint64_t i = first; i <= last; i++)
        if (fs_command_decode(raft.entries[i].payload, &c) != 0 ||
            (c.code != MSG_meta_many && c.code != MSG_meta_commit))
            return false;
    return true;
}

static void apply_all(void)
{
    uint64_t first = raft.applied + 1, last = raft.last; /* more may come meanwhile */
    if (first > last)
        return;
    struct quota_amount before = given_away();
    CHECK(last - first < META_APPLY_MAX && meta_apply(&m, first, last) == 0);
    struct quota_amount after = given_away();
    if (are_acknowledged(first, last) && (after.bytes > before.bytes || after.files > before.files))
        fail("Q4: entry %lu adds what no credit covers", (unsigned long)first);
    raft.applied = last;
    for (uint64_t i = first; i <= last; i++) {
        if (raft.entries[i].buf)
            buf_unref(raft.entries[i].buf);
        raft.entries[i].buf = NULL;
    }
}

static void on_commit(void *arg)
{
    (void)arg;
    apply_all();
    while (!list_empty(&raft.proposals)) {
        struct proposal *p = CONTAINER_OF(raft.proposals.next, struct proposal, node);
        if (p->index > raft.applied)
            break;
        list_remove(&p->node);
        if (p->done)
            p->done(p->arg, 0, p->index);
        free(p);
    }
    sessions_check(&m);
}

/* L8: one of the changes in the middle cannot be executed. */
static struct buf *spoil(struct slice payload, struct slice *ret_payload)
{
    static struct rec_change changes[2048];
    struct fs_command c;
    struct msg_meta_many many;
    struct bytes body = {0}, out = {0}, lock = {0};
    uint32_t count = 0;
    if (fs_command_decode(payload, &c) != 0 || c.code != MSG_meta_many ||
        decode_meta_many(c.body, &many) != 0 || many.changes.count < 2)
        return NULL;
    while (count < 2048 && rec_change_next(&many.changes.raw, &changes[count]))
        count++;
    encode_meta_lock(&lock, &(struct msg_meta_lock){0});
    changes[between(0, count - 2)] =
        (struct rec_change){.code = MSG_meta_lock, .body = bytes_slice(&lock)};
    many.changes = (struct wire_list){.count = count, .items = changes};
    encode_meta_many(&body, &many);
    c.body = bytes_slice(&body);
    fs_command_encode(&c, &out);
    struct buf *buf = buf_create(out.size);
    memcpy(buf->data, out.data, out.size);
    *ret_payload = slice_of(buf->data, out.size);
    bytes_release(&out);
    bytes_release(&body);
    bytes_release(&lock);
    raft.spoils = false;
    trace("a message with %u changes is spoiled", count);
    return buf;
}

void raft_driver_propose(struct raft_driver *d, struct buf *take_buf, struct slice payload,
                         raft_proposal_fn *done, void *arg)
{
    struct proposal *p = calloc(1, sizeof *p);
    struct raft_entry *e = append(RAFT_ENTRY_COMMAND);
    CHECK(p != NULL && (d->leads || d->term == 1));
    struct buf *spoiled = d->spoils ? spoil(payload, &payload) : NULL;
    if (spoiled)
        buf_unref(take_buf);
    e->buf = spoiled ? spoiled : take_buf;
    e->payload = payload;
    *p = (struct proposal){.index = e->index, .done = done, .arg = arg};
    list_append(&d->proposals, &p->node);
    if (!loop_timer_is_running(&d->commit))
        loop_timer_start_ms(&d->commit, between(1, one_in(10) ? 50 : 4));
}

const struct raft_entry *raft_driver_entry(struct raft_driver *d, uint64_t index)
{
    return &d->entries[index];
}

uint64_t raft_driver_term_at(const struct raft_driver *d, uint64_t index)
{
    return index != 0 && index <= d->last ? d->entries[index].term : 0;
}

void raft_driver_read(struct raft_driver *d, raft_read_fn *done, void *arg)
{
    done(arg, d->leads ? 0 : -ERR_NOT_LEADER);
}

bool raft_driver_leads(struct raft_driver *d)
{
    return d->leads;
}

bool raft_driver_may_read(struct raft_driver *d)
{
    return d->leads;
}

bool raft_driver_is_leader(const struct raft_driver *d)
{
    return d->leads;
}

bool raft_driver_is_behind_answers(const struct raft_driver *d)
{
    (void)d;
    return false;
}

bool raft_driver_is_stalled(const struct raft_driver *d)
{
    (void)d;
    return false;
}

void raft_driver_take_back(struct raft_driver *d, uint64_t index)
{
    (void)d, (void)index;
    CHECK(false);
}

const char *raft_driver_leader_address(const struct raft_driver *d)
{
    (void)d;
    return "";
}

const char *raft_driver_peer_address(const struct raft_driver *d, uint32_t id)
{
    (void)d, (void)id;
    return "";
}

/* ---- what else the node asks: there is room, and the database is good ---- */

int space_refusal(const struct metaserver *of, bool is_awaited, uint16_t code)
{
    (void)of, (void)is_awaited, (void)code;
    return 0;
}

bool space_is_ample(const struct metaserver *of)
{
    (void)of;
    return true;
}

bool space_is_for_all(const struct metaserver *of, size_t session_count)
{
    (void)of, (void)session_count;
    return true;
}

void meta_note_status(const struct metaserver *of, int status)
{
    (void)of;
    CHECK(status != -ERR_CORRUPT);
}

void meta_distrust_database(void)
{
    CHECK(false);
}

void meta_end_diverged(const struct metaserver *of, uint64_t index)
{
    (void)of, (void)index;
    abort();
}

/* ---- requests: as metaserver/requests.tbl ---- */

void leader_serves(struct rpc_request *take_request)
{
    uint16_t code = take_request->code;
    if (!raft.leads)
        meta_refuse(&m, take_request);
    else if (!sessions_may_use(&m, take_request))
        rpc_reply_error(take_request, -ERR_NO_SESSION, NULL, NULL);
    else if (code == MSG_session_alive)
        sessions_on_alive(&m, take_request);
    else if (code == MSG_meta_claim)
        delegs_on_claim(&m, take_request);
    else if (code == MSG_quota_set)
        quotas_on_set(&m, take_request);
    else if (code == MSG_session_open)
        sessions_on_open(&m, take_request);
    else if (code == MSG_session_close)
        sessions_on_close(&m, take_request);
    else if (code == MSG_meta_create)
        delegs_on_create(&m, take_request);
    else if (code == MSG_meta_many)
        private_on_batch(&m, take_request);
    else if (code == MSG_meta_open)
        answers_on_open(&m, take_request);
    else if (code == MSG_meta_lock)
        locks_on_lock(&m, take_request);
    else if (code == MSG_meta_lock_find)
        locks_on_find(&m, take_request);
    else if (code == MSG_meta_lock_take)
        locks_on_take(&m, take_request);
    else if (fs_is_query(code))
        answers_on_query(&m, take_request);
    else if (fs_is_command(code))
        changes_on_request(&m, take_request);
    else
        rpc_reply_error(take_request, -ERR_NOT_SUPPORTED, NULL, NULL);
    sessions_check(&m);
}

/* ---- terms ---- */

/* Each one is lower than the one before, so each needs a pause. */
static void set_quota(void)
{
    struct bytes body = {0};
    encode_quota_set(&body, &(struct msg_quota_set){.dir = ROOT_INODE,
                                                    .bytes = (UINT64_C(1) << 50) - loop_now_ms(),
                                                    .path = slice_str("/")});
    net_operator(MSG_quota_set, &body);
}

static void on_tick(void *arg)
{
    (void)arg;
    loop_timer_start_ms(&m.tick, META_TICK_MS);
    uint64_t now_ms = loop_now_ms(), lost_ms = now_ms - meta_listened_ms(&m, now_ms);
    m.ticked_ms = now_ms;
    if (raft.leads && lost_ms > 0)
        sessions_excuse(&m, lost_ms);
    if (raft.leads)
        sessions_tick(&m);
    if (raft.leads && pauses_happen() && one_in(10))
        set_quota();
    sessions_check(&m);
}

void leader_delay_tick(uint64_t ms)
{
    loop_timer_start_ms(&m.tick, ms);
}

static void lead(void *arg)
{
    (void)arg;
    apply_all(); /* of earlier terms */
    raft.term++;
    (void)append(RAFT_ENTRY_NOOP);
    apply_all();
    raft.leads = m.is_leader = m.is_data_ample = true;
    m.leader_term = raft.term;
    m.leader_ready_ms = loop_now_ms();
    m.allowlist_index = meta_applied(&m);
    trace("leader %lu", (unsigned long)raft.term);
    sessions_start(&m);
}

void leader_fall(uint64_t ms)
{
    if (!raft.leads)
        return;
    trace("no leader for %lu ms", (unsigned long)ms);
    for (unsigned i = 0; i < MOUNTS; i++)
        net_break(i);
    raft.leads = m.is_leader = false;
    m.leader_ready_ms = 0;
    loop_timer_stop(&raft.commit);
    uint64_t kept = raft.applied + between(0, raft.last - raft.applied);
    for (; raft.last > kept; raft.last--)
        buf_unref(raft.entries[raft.last].buf);
    sessions_stop(&m);
    while (!list_empty(&raft.proposals)) {
        struct proposal *p = CONTAINER_OF(raft.proposals.next, struct proposal, node);
        list_remove(&p->node);
        p->done(p->arg, -ERR_CLOSED, 0);
        free(p);
    }
    after_ms(ms, lead, NULL);
}

bool leader_leads(void)
{
    return raft.leads;
}

void leader_spoil(void)
{
    raft.spoils = true;
}

/* ---- life ---- */

static void command(uint16_t code, struct bytes *take_body)
{
    struct bytes out = {0};
    fs_command_encode(
        &(struct fs_command){.code = code, .time_ns = 1, .body = bytes_slice(take_body)}, &out);
    struct buf *buf = buf_create(out.size);
    memcpy(buf->data, out.data, out.size);
    raft_driver_propose(&raft, buf, slice_of(buf->data, out.size), NULL, NULL);
    bytes_release(&out);
    bytes_release(take_body);
}

static uint16_t level_of_seed(void)
{
    if (locks_happen())
        return this_program.level_max;
    return pauses_happen() ? LEVEL_SUMS : 1;
}

static void make_lock_file(void)
{
    struct bytes body = {0};
    struct fs_session row;
    encode_session_open(&body, &(struct msg_session_open){.client = uuid_make()});
    command(MSG_session_open, &body);
    on_commit(NULL);
    CHECK(fs_next_session(meta_view(&m), 0, &row) == 0);
    encode_meta_mknod(&body,
                      &(struct msg_meta_mknod){
                          .caller = {.session = row.id, .sequence = 1, .lowest_unanswered = 1},
                          .parent = ROOT_INODE,
                          .name = slice_str("z"),
                          .mode = S_IFREG | 0666});
    command(MSG_meta_mknod, &body);
    encode_session_close(&body, &(struct msg_session_close){.session = row.id});
    command(MSG_session_close, &body);
}

uint64_t leader_lock_file(void)
{
    struct wire_attr attr;
    CHECK(leader_finds(ROOT_INODE, 'z', &attr));
    return attr.inode;
}

void leader_begin(void)
{
    struct bytes body = {0};
    m = (struct metaserver){.loop = the_loop, .driver = &raft};
    raft = (struct raft_driver){.term = 1};
    m.options.lease = refusals_happen() ? 500 : 3000; /* a long fence would hide L53 */
    list_init(&raft.proposals);
    loop_timer_init(&raft.commit, the_loop, on_commit, NULL);
    loop_timer_init(&m.tick, the_loop, on_tick, NULL);
    CHECK(fs_open(kv_mem_create(), &m.fs) == 0 && fs_view_begin(m.fs, &m.view) == 0);
    m.results = meta_results_create();
    meta_apply_init(&m);
    encode_cluster_init(
        &body, &(struct msg_cluster_init){
                   .copies = 1, .shard_count = 8, .initial_targets = 1, .level = level_of_seed()});
    command(MSG_cluster_init, &body);
    encode_target_register(&body, &(struct msg_target_register){.uuid = uuid_make(),
                                                                .incarnation = 1,
                                                                .name = slice_str("c1"),
                                                                .address = slice_str("a:1"),
                                                                .host = slice_str("h")});
    command(MSG_target_register, &body);
    encode_shards_form(&body, &(struct msg_shards_form){.copies = 1});
    command(MSG_shards_form, &body);
    if (locks_happen())
        make_lock_file();
    loop_timer_stop(&raft.commit);
    on_commit(NULL);
    on_tick(NULL);
    lead(NULL);
}

void leader_end(void)
{
    loop_timer_stop(&m.tick);
    loop_timer_stop(&raft.commit);
    raft.leads = m.is_leader = false;
    sessions_stop(&m);
    (void)meta_commit(&m);
    meta_results_destroy(m.results);
    fs_view_end(m.view);
    fs_close(m.fs);
    for (; raft.last > raft.applied; raft.last--)
        buf_unref(raft.entries[raft.last].buf);
    while (!list_empty(&raft.proposals)) {
        struct proposal *p = CONTAINER_OF(raft.proposals.next, struct proposal, node);
        list_remove(&p->node);
        p->done(p->arg, -ERR_CLOSED, 0);
        free(p);
    }
    free(raft.entries);
}

/* ---- for the oracle ---- */

void leader_disconnected(uint64_t connection)
{
    sessions_disconnected(&m, connection);
}

bool leader_has_session(uint64_t session)
{
    struct fs_session row;
    return session != 0 && fs_next_session(meta_view(&m), session - 1, &row) == 0 &&
           row.id == session;
}

/* As metaserver/chunkservers/dead_chunks.c: only a leader knows whose numbers are private. */
bool leader_is_dead(const struct chunk_id *id)
{
    bool is_dead = false;
    return meta_is_ready(&m) &&
           fs_chunk_is_dead(meta_view(&m), id, private_session(&m, id->inode), &is_dead) == 0 &&
           is_dead;
}

bool leader_finds(uint64_t parent, char name, struct wire_attr *ret_attr)
{
    uint64_t inode;
    struct fs_view *v = meta_view(&m);
    return fs_find_name(v, parent, slice_of(&name, 1), &inode) == 0 &&
           fs_get_attr(v, inode, ret_attr) == 0;
}

void leader_check(void)
{
    struct err_text why = {""};
    if (fs_check(m.fs, meta_view(&m), &why) != 0)
        fail("the state is wrong: %s", why.text);
}
