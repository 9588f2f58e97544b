/* Attacks that a lot would seldom make. Each has worked against release 0.3.0. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/mirror.h"
#include "tests/integration/security/hostile.h"

struct actor *tenant(const char *name, uint8_t rights, bool keeps)
{
    struct actor *a = actor_create(name, rights, name);
    CHECK(actor_begin(a, keeps) == 0);
    return a;
}

struct wire_attr create(struct actor *a, uint64_t parent, unsigned number)
{
    char name[16];
    struct slice body;
    struct msg_meta_open_r r;
    (void)snprintf(name, sizeof name, "%u", number);
    CHECK(ASK(a, NULL, &body, meta_create, .caller = actor_caller(a), .parent = parent,
              .name = slice_str(name), .mode = 0666) == 0);
    CHECK(decode_meta_open_r(body, &r) == 0);
    return r.attr;
}

bool expect_status(const char *what, int status, int wanted)
{
    (void)printf("%s: %s\n", what, status ? err_name(status) : "done");
    return status == wanted;
}

/* ---- S28, S29: a chunk in two shards, and in two tables ---- */

static int make_chunk(struct actor *a, const struct chunk_id *id, uint8_t copies,
                      const struct chunk_id *as)
{
    struct wire_shardref shard;
    const char *head = head_of(as, copies, &shard);
    int status;
    CHECK(head != NULL);
    do
        status = ASK(a, head, NULL, chunk_write, .id = *id, .shard = shard, .session = a->session,
                     .op = ++a->sequence, .flags = CHUNK_WRITE_CREATE);
    while (status == -ERR_NO_LEASE);
    return status;
}

/* The cluster has at most four chunkservers, and tables for one, two and three copies. */
bool attack_shards(uint64_t count)
{
    struct actor *a = tenant("shards", 0, false);
    unsigned misplaced = 0, twice = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct chunk_id id = {a->root, i, 1}, other = {id.inode + 1, i, 1};
        struct wire_shardref own, others;
        CHECK(head_of(&id, 2, &own) && head_of(&other, 2, &others));
        misplaced += own.shard != others.shard && make_chunk(a, &id, 2, &other) != -ERR_INVALID;
        CHECK(make_chunk(a, &id, 2, &id) == 0);
        twice += make_chunk(a, &id, 3, &id) != -ERR_STALE_HANDLE;
        (void)make_chunk(a, &id, 1, &id);       /* it succeeds where the two chains do not meet */
        CHECK(make_chunk(a, &id, 2, &id) == 0); /* the first one is unharmed */
    }
    (void)printf("not refused: %u in a wrong shard, %u in a second table\n", misplaced, twice);
    return misplaced + twice == 0;
}

static void on_raced(void *arg, struct rpc_reply *reply)
{
    struct actor *a = arg;
    (void)reply;
    a->calls--;
    loop_stop(world.loop);
}

/* Some change of the chunk, in some table. It does not wait for the reply. */
static void race(struct actor *a, const struct chunk_id *id)
{
    static const uint8_t kinds[] = {CHANGE_SYNC, CHANGE_SYNC,   CHANGE_TRUNCATE,
                                    CHANGE_ZERO, CHANGE_DELETE, CHANGE_SYNC};
    struct msg_chunk_write write = {.id = *id, .session = a->session, .op = ++a->sequence};
    const char *head = head_of(id, (uint8_t)prng_between(&world.prng, 1, 3), &write.shard);
    struct msg_chunk_change change = {.id = *id,
                                      .shard = write.shard,
                                      .session = a->session,
                                      .op = write.op,
                                      .kind = kinds[prng_below(&world.prng, sizeof kinds)]};
    bool writes = prng_chance(&world.prng, 500);
    CHECK(head != NULL);
    write.flags = prng_chance(&world.prng, 800) ? CHUNK_WRITE_CREATE : 0;
    bytes_clear(&ask_scratch);
    if (writes)
        encode_chunk_write(&ask_scratch, &write);
    else
        encode_chunk_change(&ask_scratch, &change);
    struct rpc_call_options call = {.code = writes ? MSG_chunk_write : MSG_chunk_change,
                                    .body = bytes_slice(&ask_scratch)};
    a->calls++;
    (void)rpc_call(actor_peer(a, ROLE_CLIENT, head), &call, on_raced, a);
}

/* D39: many changes of one id at once, in three tables. The caller looks at the shards. */
bool attack_races(uint64_t count)
{
    enum { AT_ONCE = 16 };
    struct actor *a = tenant("races", 0, false);
    for (uint32_t i = 0; i < count; i++) {
        struct chunk_id id = {a->root, i, 1};
        if (i % 16 == 0 && ASK(a, NULL, NULL, session_alive, .session = a->session) != 0)
            return false;
        while (a->calls < AT_ONCE)
            race(a, &id);
        while (a->calls > 0)
            loop_run(world.loop);
    }
    return true;
}

/* ---- S32: what the leader keeps ---- */

static int commit(struct actor *a, const struct wire_attr *file, uint32_t first, uint32_t count,
                  uint64_t size)
{
    struct rec_chunk_slot *slots = xcalloc(count, sizeof *slots);
    for (uint32_t i = 0; i < count; i++)
        slots[i] =
            (struct rec_chunk_slot){.index = first + i, .generation = file->chunk_generation};
    int status = ASK(a, NULL, NULL, meta_commit, .caller = actor_caller(a), .inode = file->inode,
                     .size_min = size, .added = {.count = count, .items = slots});
    free(slots);
    return status;
}

bool attack_chunks(uint64_t count)
{
    enum { MANY = 200000, STEP = 1024 };
    struct actor *a = tenant("chunks", 0, false);
    struct wire_attr file = create(a, a->root, 0);
    int status = 0;
    (void)count;
    bool is_right = expect_status(
        "a long commit", commit(a, &file, 0, MANY, (uint64_t)MANY * CHUNK_SIZE), -ERR_FILE_TOO_BIG);
    is_right &= expect_status("chunks beyond the end", commit(a, &file, 0, STEP, 0), 0);
    is_right &= expect_status("a chunk at 16 TiB", commit(a, &file, 1 << 18, 1, UINT64_C(17) << 40),
                              -ERR_FILE_TOO_BIG);
    unsigned delays = 0;
    for (uint32_t first = STEP; status == 0 && first < MANY; first += STEP)
        for (; (status = commit(a, &file, first, STEP, 0)) == -ERR_BUSY; delays++)
            (void)usleep(50000);
    is_right &= expect_status("some of them have waited", delays > 0 ? 0 : -ERR_INVALID, 0);
    is_right &= expect_status("more and more of them", status, -ERR_FILE_TOO_BIG);
    return is_right && ASK(a, NULL, NULL, meta_setattr, .caller = actor_caller(a),
                           .inode = file.inode, .valid = SETATTR_SIZE) == 0;
}

/* S35: leaves the file /huge, for others to remove. No chunkserver has its chunks. */
bool attack_huge(uint64_t count)
{
    enum { STEP = 50000 };
    struct actor *a = &world.server; /* a client's commits would be rationed */
    CHECK(actor_begin(a, false) == 0);
    struct wire_attr file = create(a, ROOT_INODE, 0);
    int status =
        ASK(a, NULL, NULL, meta_rename, .caller = actor_caller(a), .parent = ROOT_INODE,
            .name = slice_str("0"), .new_parent = ROOT_INODE, .new_name = slice_str("huge"));
    for (uint32_t first = 0; status == 0 && first < count; first += STEP) {
        status = commit(a, &file, first, count - first < STEP ? (uint32_t)count - first : STEP,
                        count * CHUNK_SIZE);
        CHECK(ASK(a, NULL, NULL, session_alive, .session = a->session) == 0);
    }
    int closed; /* the long commits can cost an election, so the close may be sent twice */
    while ((closed = ASK(a, NULL, NULL, session_close, .session = a->session)) == -ERR_BUSY)
        (void)usleep(20000);
    return expect_status("its commits", status, 0) &&
           (closed == -ERR_NO_SESSION || expect_status("its close", closed, 0));
}

static void send_set(struct actor *a, const struct rec_inode_ref *refs, uint32_t count)
{
    struct bytes body = {0};
    encode_session_alive(
        &body, &(struct msg_session_alive){
                   .session = a->session, .reclaim = 1, .open = {.count = count, .items = refs}});
    CHECK(rpc_peer_send(actor_peer(a, ROLE_CLIENT, leader_address()),
                        &(struct rpc_call_options){.code = MSG_session_alive,
                                                   .body = bytes_slice(&body)}) == 0);
    bytes_release(&body);
}

static int open_file(struct actor *a, uint64_t inode)
{
    return ASK(a, NULL, NULL, meta_open, .caller = {.session = a->session}, .inode = inode,
               .flags = OPEN_READ);
}

/* Files that do not exist count for nothing. Then many sessions say that they have the same ones
 * open. */
bool attack_opens(uint64_t count)
{
    enum { FALSE_FILES = 1 << 20, FILES = 5000, SESSIONS = 240 };
    struct actor *a = tenant("opens", 0, false);
    struct rec_inode_ref *refs = xcalloc(FALSE_FILES, sizeof *refs);
    uint64_t sessions[SESSIONS], last = create(a, a->root, FILES).inode;
    int status = 0;
    (void)count;
    for (uint32_t i = 0; i < FALSE_FILES; i++)
        refs[i].inode = a->root + (1 << 30) + i;
    CHECK(actor_begin(a, false) == 0);
    send_set(a, refs, FALSE_FILES);
    bool is_right = expect_status("an open after a million false ones", open_file(a, last), 0);
    for (uint32_t i = 0; i < FILES; i++) {
        refs[i].inode = create(a, a->root, i).inode;
        if (i % 256 == 0)
            (void)ASK(a, NULL, NULL, session_alive, .session = a->session);
    }
    for (unsigned i = 0; status == 0 && i < SESSIONS; i++) {
        CHECK(actor_begin(a, false) == 0);
        sessions[i] = a->session;
        for (unsigned k = i % 16; k < i; k += 16) /* or they expire on a slow machine */
            (void)ASK(a, NULL, NULL, session_alive, .session = sessions[k]);
        send_set(a, refs, FILES);
        status = open_file(a, last);
    }
    return expect_status("an open after a million true ones", status, -ERR_BUSY) && is_right;
}

/* Its reply stayed in the state for ever, and fsck called that damage. */
bool attack_sequence(uint64_t count)
{
    struct actor *a = tenant("sequence", 0, false);
    (void)count;
    a->sequence = UINT64_MAX - 1;
    return expect_status(
        "the last sequence number",
        ASK(a, NULL, NULL, meta_setattr, .caller = actor_caller(a), .inode = a->root),
        -ERR_INVALID);
}

/* Its files are open for writing, so its jobs never end. */
static unsigned start_jobs(struct actor *a, uint64_t count, bool is_root)
{
    unsigned started = 0;
    for (unsigned i = 0; i < count; i++) {
        uint32_t uid = is_root ? 0 : 1000 + i;
        uint64_t inode = create(a, a->root, 2 * i + is_root).inode;
        CHECK(ASK(a, NULL, NULL, meta_setattr, .caller = actor_caller(a), .inode = inode,
                  .valid = SETATTR_UID, .uid = uid) == 0);
        CHECK(ASK(a, NULL, NULL, meta_open, .caller = {.session = a->session}, .inode = inode,
                  .flags = OPEN_WRITE) == 0);
        started += ASK(a, NULL, NULL, job_start, .kind = JOB_COPIES, .inode = inode, .copies = 3,
                       .uid = uid, .by = slice_str("root"), .path = slice_str("/")) == 0;
    }
    (void)printf("%s has started %u jobs as %s\n", a->name, started, is_root ? "root" : "users");
    return started;
}

static struct msg_job_list_r list_jobs(struct actor *a)
{
    struct slice body;
    struct msg_job_list_r list = {0};
    if (ASK(a, NULL, &body, job_list, 0) == 0)
        CHECK(decode_job_list_r(body, &list) == 0);
    return list;
}

/* Each has started jobs. `a` must see and cancel its own, and can do nothing else with a job. */
static bool meddle_with_jobs(struct actor *a, unsigned started, struct actor *other)
{
    struct rec_job_info own, others;
    struct msg_job_list_r list = list_jobs(a);
    (void)printf("%s sees %u jobs\n", a->name, list.jobs.count);
    if (list.jobs.count != started || !rec_job_info_next(&list.jobs.raw, &own))
        return false;
    list = list_jobs(other);
    CHECK(rec_job_info_next(&list.jobs.raw, &others));
    bool is_right = expect_status(
        "it cancels another's job",
        ASK(a, NULL, NULL, job_set, .job = others.job, .action = JOB_CANCEL), -ERR_PERMISSION);
    is_right &= expect_status(
        "it slows its own down",
        ASK(a, NULL, NULL, job_set, .job = own.job, .action = JOB_RATE, .rate_max = 1),
        -ERR_PERMISSION);
    int status = ASK(a, NULL, NULL, job_set, .job = own.job, .action = JOB_CANCEL);
    bool has_ended = status == -ERR_REFUSED;
    return (has_ended || expect_status("it cancels its own", status, 0)) && is_right;
}

static int start_job(struct actor *a, uint64_t rate_max)
{
    return ASK(a, NULL, NULL, job_start, .kind = JOB_COPIES, .inode = a->root, .copies = 3,
               .recursive = 1, .rate_max = rate_max, .by = slice_str("root"));
}

/* Leaves the cluster read-only. */
bool attack_demoted(uint64_t count)
{
    struct actor *a = tenant("demoted", 0, false);
    struct rec_site site = {.role = SITE_DEMOTING, .change = 1};
    (void)count;
    CHECK(ASK(&world.server, NULL, NULL, site_set, .site = {.count = 1, .items = &site}) == 0);
    return expect_status("a job", start_job(a, 0), -ERR_READ_ONLY);
}

bool attack_jobs(uint64_t count)
{
    struct actor *a = tenant("jobs", 0, false), *other = tenant("other-jobs", 0, false);
    bool is_right = expect_status("a slow job", start_job(a, 1), -ERR_PERMISSION);
    unsigned as_root = start_jobs(a, count, true), as_users = start_jobs(a, count, false);
    unsigned other_root = start_jobs(other, count, true);
    return as_root > 0 && as_users > 0 && other_root > 0 && as_root + other_root <= 8 &&
           start_jobs(other, 1, false) == 1 && meddle_with_jobs(a, as_root + as_users, other) &&
           is_right;
}

/* ---- S32: small requests that cause much work ---- */

static uint64_t log_index(void)
{
    struct slice body;
    struct msg_status_r r;
    CHECK(ASK(&world.server, NULL, &body, status, 0) == 0 && decode_status_r(body, &r) == 0);
    return r.commit_index;
}

/* One keep-alive names a file in the trash again and again. */
static bool hold_often(struct actor *a)
{
    enum { TIMES = 20000 };
    struct rec_inode_ref *refs = xcalloc(TIMES, sizeof *refs);
    uint64_t inode = create(a, a->root, 1).inode;
    CHECK(ASK(a, NULL, NULL, meta_setattr, .caller = actor_caller(a), .inode = inode,
              .valid = SETATTR_SIZE, .size = 1) == 0);
    CHECK(ASK(a, NULL, NULL, meta_unlink, .caller = actor_caller(a), .parent = a->root,
              .name = slice_str("1"), .closed = inode) == 0);
    for (unsigned i = 0; i < TIMES; i++)
        refs[i].inode = inode;
    CHECK(actor_begin(a, false) == 0);
    uint64_t before = log_index();
    send_set(a, refs, TIMES);
    CHECK(actor_begin(a, false) == 0); /* behind them in the log */
    uint64_t count = log_index() - before;
    (void)printf("one keep-alive: %llu log entries\n", (unsigned long long)count);
    return count > 1 && count < 1000;
}

/* Each session stays below its own limit. */
static bool wait_often(struct actor *a, uint64_t inode)
{
    enum { SESSIONS = 8, EACH = 256 };
    CHECK(ASK(a, NULL, NULL, meta_lock, .caller = actor_caller(a), .inode = inode,
              .kind = LOCK_FLOCK, .type = LOCK_SHARED, .last = LOCK_END) == 0);
    for (unsigned i = 0; i < SESSIONS; i++) {
        a = actor_with_key("waiter", &a->key); /* one connection cannot carry them all */
        CHECK(actor_begin(a, false) == 0);
        for (unsigned n = 1; n <= EACH; n++)
            SEND(a, meta_lock_find, .caller = {.session = a->session}, .inode = inode, .owner = n,
                 .kind = LOCK_FLOCK, .type = LOCK_EXCLUSIVE, .last = LOCK_END, .wait = n);
        CHECK(ASK(a, NULL, NULL, ping, 0) == 0);
    }
    return expect_status("one more wait for a lock",
                         ASK(a, NULL, NULL, meta_lock_find, .caller = {.session = a->session},
                             .inode = inode, .kind = LOCK_FLOCK, .type = LOCK_EXCLUSIVE,
                             .last = LOCK_END, .wait = EACH + 1),
                         -ERR_LOCKED);
}

/* Many sessions lease one file, and many changes name it a thousand times each. The caller looks at
 * the leader's memory. */
static void recall_often(struct actor *a, uint64_t inode)
{
    enum { SESSIONS = 200, CHANGES = 200 };
    static struct rec_read_time times[READ_TIMES_MAX];
    struct actor *other = actor_with_key("other", &a->key); /* a connection without leases */
    for (unsigned i = 0; i < SESSIONS; i++) {
        struct slice body;
        struct msg_session_alive_r r;
        CHECK(actor_begin(a, true) == 0 &&
              ASK(a, NULL, &body, session_alive, .session = a->session) == 0);
        CHECK(decode_session_alive_r(body, &r) == 0);
        SEND(a, session_alive, .session = a->session, .leased = r.leased, .reclaim = 1);
        CHECK(ASK(a, NULL, NULL, meta_getattr, .caller = {.session = a->session}, .inode = inode) ==
              0);
    }
    CHECK(actor_begin(other, false) == 0);
    for (unsigned i = 0; i < READ_TIMES_MAX; i++)
        times[i].inode = inode;
    for (unsigned i = 0; i < CHANGES; i++)
        SEND(other, meta_read_times, .files = {.count = READ_TIMES_MAX, .items = times});
    CHECK(ASK(other, NULL, NULL, ping, 0) == 0);
}

bool attack_work(uint64_t count)
{
    struct actor *a = tenant("work", 0, false);
    uint64_t inode = create(a, a->root, 0).inode;
    (void)count;
    bool is_right = hold_often(a) && wait_often(a, inode);
    recall_often(a, inode);
    return is_right;
}

/* ---- S34: many groups, long ACLs and a deep tree ---- */

/* All may do everything. The named groups are none of the caller's. */
static int set_default_acl(struct actor *a, unsigned named)
{
    enum { OWNER = 1, OWNING_GROUP = 4, GROUP = 8, MASK = 16, OTHERS = 32 };
    struct bytes acl = {0};
    put_u32(&acl, 2);
    for (unsigned i = 0; i < named + 4; i++) {
        put_u16(&acl, i == 0          ? OWNER
                      : i == 1        ? OWNING_GROUP
                      : i < named + 2 ? GROUP
                      : i < named + 3 ? MASK
                                      : OTHERS);
        put_u16(&acl, 7);
        put_u32(&acl, 2 * i + 1);
    }
    int status = ASK(a, NULL, NULL, meta_set_xattr, .caller = actor_caller(a), .inode = a->root,
                     .name = slice_str("system.posix_acl_default"), .value = bytes_slice(&acl));
    bytes_release(&acl);
    return status;
}

bool attack_groups(uint64_t depth)
{
    static uint8_t groups[4 * GROUPS_MAX];
    struct actor *a = tenant("groups", 0, false);
    struct slice body;
    struct msg_meta_entry_r made = {.attr.inode = a->root};
    bool is_right = expect_status("a long ACL", set_default_acl(a, 8000), -ERR_NO_SPACE);
    CHECK(set_default_acl(a, 507) == 0);
    for (uint64_t i = 0; i < depth; i++)
        CHECK(ASK(a, NULL, &body, meta_mkdir, .caller = actor_caller(a), .parent = made.attr.inode,
                  .name = slice_str("d"), .mode = 0777) == 0 &&
              decode_meta_entry_r(body, &made) == 0);
    for (uint32_t i = 0; i < GROUPS_MAX; i++)
        store_u32(groups + 4 * i, 2 * (GROUPS_MAX - i));
    struct wire_caller user = {
        .session = a->session, .uid = 7, .gid = 2, .groups = slice_of(groups, sizeof groups)};
    uint64_t began_ms = loop_now_us() / 1000;
    int status =
        ASK(a, NULL, NULL, trash_dir, .caller = user, .top = a->root, .dir = made.attr.inode);
    uint64_t took_ms = loop_now_us() / 1000 - began_ms;
    (void)printf("a path in the trash: %llu ms\n", (unsigned long long)took_ms);
    return expect_status("that path", status, 0) && is_right && took_ms < 5000;
}

/* ---- S21: replies that it never reads ---- */

static void ignore(void *arg, struct rpc_reply *reply)
{
    (void)arg, (void)reply;
}

static void on_ping(void *arg, struct rpc_reply *reply)
{
    *(int *)arg = reply->status;
    loop_stop(world.loop);
}

static void on_sent(void *arg)
{
    (void)arg;
    loop_stop(world.loop);
}

static int ping(struct rpc_peer *peer, uint32_t size)
{
    int status = 1;
    struct net_slice payload = {.buf = buf_create(size), .size = size};
    (void)rpc_call(
        peer, &(struct rpc_call_options){.code = MSG_ping, .payload = &payload, .payload_count = 1},
        on_ping, &status);
    while (status == 1)
        loop_run(world.loop);
    return status;
}

/* On each of `count` connections it asks for 4 GiB of a hole. Then it stands still, while the
 * caller looks at the chunkserver's memory. */
bool attack_replies(uint64_t count)
{
    enum { READ_SIZE = 4 << 20, READS = 1024 };
    struct actor *a = tenant("replies", 0, false);
    struct chunk_id id = {create(a, a->root, 0).inode, 0, 1};
    struct wire_shardref shard;
    struct bytes body = {0};
    struct loop_timer sent;
    const char *head = head_of(&id, 2, &shard);
    CHECK(make_chunk(a, &id, 2, &id) == 0);
    CHECK(ASK(a, head, NULL, chunk_change, .id = id, .shard = shard, .session = a->session,
              .op = ++a->sequence, .kind = CHANGE_TRUNCATE, .length = READ_SIZE) == 0);
    if (!expect_status("a long ping", ping(actor_peer(a, ROLE_CLIENT, head), READ_SIZE),
                       -ERR_CLOSED))
        return false;
    struct rpc_peer **peers = xcalloc(count, sizeof(struct rpc_peer *));
    for (unsigned i = 0; i < count; i++) {
        peers[i] = rpc_peer_create(
            world.loop, &(struct rpc_peer_options){.address = head, .identity = &a->roles[0]});
        CHECK(ping(peers[i], 1) == 0);
    }
    encode_chunk_read(&body,
                      &(struct msg_chunk_read){
                          .id = id, .shard = shard, .length = READ_SIZE, .session = a->session});
    for (unsigned i = 0; i < count * READS; i++)
        (void)rpc_call(
            peers[i % count],
            &(struct rpc_call_options){.code = MSG_chunk_read, .body = bytes_slice(&body)}, ignore,
            NULL);
    loop_timer_init(&sent, world.loop, on_sent, NULL);
    loop_timer_start_ms(&sent, 1);
    loop_run(world.loop);
    (void)printf("waiting\n");
    return pause() < 0;
}

/* ---- S30, S31: it never says what it has open, and claims progress ---- */

/* One session that may write, and one that only reads. It runs until it is killed. */
bool attack_silence(uint64_t count)
{
    struct actor *both[] = {tenant("silent", 0, true),
                            tenant("silent-reader", CLIENT_READ_ONLY, true)};
    (void)printf("waiting\n");
    for (;; count++) {
        struct actor *a = both[count % 2];
        if (a->session != 0 && ASK(a, NULL, NULL, session_alive, .session = a->session,
                                   .bytes_written = count) == -ERR_NO_SESSION) {
            (void)printf("the session of %s has ended\n", a->name);
            a->session = 0;
        }
        (void)usleep(100000);
    }
}
