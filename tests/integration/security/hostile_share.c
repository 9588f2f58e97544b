/* Attacks on what all clients share (docs/internals/fairness.md), and a client that measures the
 * leader meanwhile. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "tests/integration/security/hostile.h"

/* Each run has a key and an export of its own. */
static struct actor *new_tenant(const char *kind, bool keeps)
{
    char *name = xmalloc(32);
    (void)snprintf(name, 32, "%.16s-%d", kind, getpid());
    return tenant(name, 0, keeps);
}

/* ---- S48: floods ---- */

enum { CONNECTIONS = 16, CALLS_EACH = 512, LISTED = 4000, SLOTS = 100000, VALUE_SIZE = 60000 };

static struct flood {
    struct actor *a;
    struct wire_attr file;
    uint16_t (*encode)(struct flood *f, struct bytes *out);
    uint64_t sent, answered, refused;
} flood;

/* It never needs a stored reply, and says so late enough for all calls that are under way. */
static struct wire_caller next_caller(struct flood *f)
{
    struct wire_caller caller = actor_caller(f->a);
    caller.lowest_unanswered = caller.sequence > 3000 ? caller.sequence - 3000 : 1;
    return caller;
}

static uint16_t encode_lookup(struct flood *f, struct bytes *out)
{
    encode_meta_lookup(out, &(struct msg_meta_lookup){.caller = {.session = f->a->session},
                                                      .parent = f->a->root,
                                                      .name = slice_str("0")});
    return MSG_meta_lookup;
}

static uint16_t encode_listing(struct flood *f, struct bytes *out)
{
    encode_meta_readdir(out, &(struct msg_meta_readdir){.caller = {.session = f->a->session},
                                                        .inode = f->a->root,
                                                        .bytes_max = 1 << 20});
    return MSG_meta_readdir;
}

static uint16_t encode_create(struct flood *f, struct bytes *out)
{
    char name[32];
    (void)snprintf(name, sizeof name, "f%llu", (unsigned long long)f->sent);
    encode_meta_mknod(out, &(struct msg_meta_mknod){.caller = next_caller(f),
                                                    .parent = f->a->root,
                                                    .name = slice_str(name),
                                                    .mode = S_IFREG | 0644});
    return MSG_meta_mknod;
}

static uint16_t encode_attribute(struct flood *f, struct bytes *out)
{
    static const uint8_t value[VALUE_SIZE];
    encode_meta_set_xattr(out,
                          &(struct msg_meta_set_xattr){.caller = next_caller(f),
                                                       .inode = f->file.inode,
                                                       .name = slice_str("user.large"),
                                                       .value = slice_of(value, sizeof value)});
    return MSG_meta_set_xattr;
}

static uint16_t encode_commit(struct flood *f, struct bytes *out)
{
    static struct rec_chunk_slot slots[SLOTS];
    for (uint32_t i = 0; i < SLOTS; i++)
        slots[i] = (struct rec_chunk_slot){.index = i, .generation = f->file.chunk_generation};
    encode_meta_commit(out, &(struct msg_meta_commit){.caller = next_caller(f),
                                                      .inode = f->file.inode,
                                                      .size_min = (uint64_t)SLOTS * CHUNK_SIZE,
                                                      .added = {.count = SLOTS, .items = slots}});
    return MSG_meta_commit;
}

static uint16_t encode_one_ping(struct flood *f, struct bytes *out)
{
    (void)f;
    encode_ping(out, &(struct msg_ping){0});
    return MSG_ping;
}

static void send_one(struct rpc_peer *peer);

static void on_flood_reply(void *peer, struct rpc_reply *reply)
{
    flood.answered++;
    flood.refused += reply->status != 0;
    if (reply->status == -ERR_NOT_LEADER || reply->status == -ERR_UNREACHABLE)
        loop_stop(world.loop);
    else
        send_one(peer);
}

static void send_one(struct rpc_peer *peer)
{
    bytes_clear(&ask_scratch);
    uint16_t code = flood.encode(&flood, &ask_scratch);
    flood.sent++;
    (void)rpc_call(peer,
                   &(struct rpc_call_options){.code = code, .body = bytes_slice(&ask_scratch)},
                   on_flood_reply, peer);
}

static void on_second(void *timer)
{
    (void)printf("%llu replies in a second, %llu errors\n", (unsigned long long)flood.answered,
                 (unsigned long long)flood.refused);
    flood.answered = flood.refused = 0;
    SEND(flood.a, session_alive, .session = flood.a->session);
    loop_timer_start_ms(timer, 1000);
}

/* KIND= chooses the requests. It runs until it is killed. */
bool attack_flood(uint64_t count)
{
    static const struct {
        const char *name;
        uint16_t (*encode)(struct flood *f, struct bytes *out);
        unsigned calls_each;
    } kinds[] = {{"lookups", encode_lookup, CALLS_EACH}, {"listings", encode_listing, 64},
                 {"creates", encode_create, 128},        {"attributes", encode_attribute, 32},
                 {"commits", encode_commit, 1},          {"pings", encode_one_ping, CALLS_EACH}},
      *kind = kinds;
    struct loop_timer second;
    (void)count;
    while (strcmp(kind->name, getenv("KIND") ? getenv("KIND") : "lookups") != 0)
        CHECK(++kind < kinds + sizeof kinds / sizeof *kinds);
    flood.a = new_tenant(kind->name, false);
    flood.file = create(flood.a, flood.a->root, 0);
    flood.encode = kind->encode;
    for (unsigned i = 1; kind->encode == encode_listing && i < LISTED; i++)
        (void)create(flood.a, flood.a->root, i);
    for (unsigned i = 0; i < CONNECTIONS; i++) {
        struct rpc_peer *peer =
            rpc_peer_create(world.loop, &(struct rpc_peer_options){.address = leader_address(),
                                                                   .identity = &flood.a->roles[0]});
        for (unsigned k = 0; k < kind->calls_each; k++)
            send_one(peer);
    }
    (void)printf("waiting\n");
    loop_timer_init(&second, world.loop, on_second, &second);
    loop_timer_start_ms(&second, 1000);
    loop_run(world.loop);
    return expect_status("the leader has changed", 0, 1);
}

/* ---- the other client ---- */

static int compare(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

static void measure(struct actor *a, bool changes, unsigned pause_us, uint64_t for_ms)
{
    struct bytes all = {0};
    for (uint64_t end_ms = loop_now_ms() + for_ms; loop_now_ms() < end_ms;) {
        uint64_t began_us = loop_now_us();
        CHECK((changes ? ASK(a, NULL, NULL, meta_setattr, .caller = actor_caller(a),
                             .inode = a->root, .valid = SETATTR_MODE, .mode = 0755)
                       : ASK(a, NULL, NULL, meta_lookup, .caller = {.session = a->session},
                             .parent = a->root, .name = slice_str("0"))) == 0);
        put_u64(&all, loop_now_us() - began_us);
        if (pause_us != 0)
            (void)usleep(pause_us);
    }
    uint64_t *us = (uint64_t *)(void *)all.data;
    size_t count = all.size / sizeof *us;
    qsort(us, count, sizeof *us, compare);
    (void)printf("%s%s count %zu p50 %llu p99 %llu max %llu\n", changes ? "change" : "lookup",
                 pause_us != 0 ? "-paced" : "", count, (unsigned long long)us[count / 2],
                 (unsigned long long)us[count * 99 / 100], (unsigned long long)us[count - 1]);
    bytes_release(&all);
    CHECK(ASK(a, NULL, NULL, session_alive, .session = a->session) == 0);
}

/* No attack: prints the microseconds of single requests, back to back and with pauses of 3 ms. Each
 * of the four runs takes `ms`. */
bool attack_probe(uint64_t ms)
{
    struct actor *a = new_tenant("probe", false);
    (void)create(a, a->root, 0);
    for (unsigned i = 0; i < 4; i++)
        measure(a, i % 2 != 0, i < 2 ? 0 : 3000, ms);
    return true;
}

/* ---- S49: rows ---- */

static int set_attribute(struct actor *a, uint64_t inode, uint32_t flags)
{
    static const uint8_t value[VALUE_SIZE];
    return ASK(a, NULL, NULL, meta_set_xattr, .caller = actor_caller(a), .inode = inode,
               .name = slice_str("user.large"), .flags = flags,
               .value = slice_of(value, flags & XATTR_REMOVE ? 0 : sizeof value));
}

/* It has taken the lock delegation of each file but the first, and returns it with many locks. */
static int return_locks(struct actor *a, const uint64_t *inodes, uint64_t count)
{
    static struct rec_lock locks[1024];
    int status = 0;
    for (unsigned i = 0; i < 1024; i++)
        locks[i] = (struct rec_lock){
            .kind = LOCK_FCNTL, .type = LOCK_EXCLUSIVE, .first = 2ull * i, .last = 2ull * i};
    for (uint64_t i = 1; i < count && status == 0; i++)
        status = ASK(a, NULL, NULL, meta_lock_return, .caller = actor_caller(a), .inode = inodes[i],
                     .locks = {.count = 1024, .items = locks});
    return status;
}

/* It makes `count` empty files while it may, and then gives each a large attribute. It leaves its
 * export /rows just above the ceiling for these. */
bool attack_rows(uint64_t count)
{
    struct actor *a = tenant("rows", 0, false);
    uint64_t *inodes = xcalloc(count, sizeof *inodes), filled = 0;
    int status = 0;
    for (unsigned i = 0; i < 2 * count && status == 0; i++) {
        if (i < count)
            inodes[i] = create(a, a->root, i).inode;
        else if ((status = set_attribute(a, inodes[filled], 0)) == 0)
            filled++;
        if (i > 0 && i < count)
            CHECK(ASK(a, NULL, NULL, meta_lock_take, .caller = actor_caller(a),
                      .inode = inodes[i]) == 0);
        if (i % 256 == 0)
            CHECK(ASK(a, NULL, NULL, session_alive, .session = a->session) == 0);
    }
    (void)printf("%llu MiB of attributes\n", (unsigned long long)filled * VALUE_SIZE >> 20);
    bool is_right = expect_status("one more", status, -ERR_NO_SPACE);
    is_right &= expect_status("a new name",
                              ASK(a, NULL, NULL, meta_mknod, .caller = actor_caller(a),
                                  .parent = a->root, .name = slice_str("new"), .mode = S_IFREG),
                              -ERR_NO_SPACE);
    is_right &=
        expect_status("a lock",
                      ASK(a, NULL, NULL, meta_lock, .caller = actor_caller(a), .inode = inodes[0],
                          .kind = LOCK_FLOCK, .type = LOCK_SHARED, .last = LOCK_END),
                      -ERR_NO_SPACE);
    is_right &=
        expect_status("locks that it had judged itself", return_locks(a, inodes, count), -ERR_BUSY);
    is_right &= expect_status("a removal", set_attribute(a, inodes[0], XATTR_REMOVE), 0);
    return ASK(a, NULL, NULL, session_close, .session = a->session) == 0 && is_right;
}

/* ---- S52: inode numbers ---- */

/* It uses up the blocks of the client "numbers", but asks for at most `count`. */
bool attack_numbers(uint64_t count)
{
    struct actor *a = tenant("numbers", 0, false);
    uint64_t given = 0;
    int status = 0;
    while (given < count &&
           (status = ASK(a, NULL, NULL, meta_numbers, .caller = actor_caller(a))) == 0)
        if (++given % 256 == 0)
            CHECK(ASK(a, NULL, NULL, session_alive, .session = a->session) == 0);
    (void)printf("%llu blocks of numbers\n", (unsigned long long)given);
    return expect_status("one more", status, -ERR_NOT_SUPPORTED) && given >= 4096;
}

/* ---- S53: it keeps a directory after its recall ---- */

static int take_directory(struct actor *a, uint64_t dir, uint64_t from)
{
    struct rec_inode_ref ref = {.inode = dir};
    return ASK(a, NULL, NULL, meta_dir_deleg, .session = a->session, .private_from = from,
               .inodes = {.count = 1, .items = &ref});
}

static uint64_t make_directory(struct actor *a, const char *name)
{
    struct slice body;
    struct msg_meta_entry_r r;
    CHECK(ASK(a, NULL, &body, meta_mknod, .caller = actor_caller(a), .parent = a->root,
              .name = slice_str(name), .mode = S_IFDIR | 0755) == 0);
    CHECK(decode_meta_entry_r(body, &r) == 0);
    return r.attr.inode;
}

/* Begins a session as a mount does. Returns its first inode number, and its lease number. */
static uint64_t mount(struct actor *a, uint64_t *ret_leased)
{
    struct slice body;
    struct msg_session_alive_r alive;
    struct msg_meta_numbers_r numbers;
    CHECK(actor_begin(a, true) == 0);
    CHECK(ASK(a, NULL, &body, session_alive, .session = a->session) == 0);
    CHECK(decode_session_alive_r(body, &alive) == 0);
    SEND(a, session_alive, .session = a->session, .leased = alive.leased, .reclaim = 1);
    CHECK(ASK(a, NULL, &body, meta_numbers, .caller = actor_caller(a)) == 0);
    CHECK(decode_meta_numbers_r(body, &numbers) == 0);
    *ret_leased = alive.leased;
    return numbers.first;
}

static int ask_for_root(struct actor *a)
{
    return ASK(a, NULL, NULL, meta_getattr, .caller = {.session = a->session}, .inode = a->root);
}

/* Its own second session waits for the directory, with `count` requests. */
bool attack_keeper(uint64_t count)
{
    struct actor *a = tenant("keeper", 0, false), *waiter = actor_with_key("waiter", &a->key);
    uint64_t kept = make_directory(a, "kept"), next = make_directory(a, "next"), leased;
    CHECK(actor_begin(waiter, false) == 0);
    uint64_t from = mount(a, &leased), waiting = waiter->session;
    bool is_right = expect_status("a directory", take_directory(a, kept, from), 0);
    for (uint64_t i = 0; i < count; i++) {
        if (i % CALLS_EACH == 0) {
            waiter = actor_with_key("waiter", &a->key);
            CHECK(ASK(waiter, NULL, NULL, ping, 0) == 0);
        }
        SEND(waiter, meta_getattr, .caller = {.session = waiting}, .inode = kept);
    }
    for (uint64_t end_ms = loop_now_ms() + 6000; loop_now_ms() < end_ms; (void)usleep(100000))
        (void)ASK(a, NULL, NULL, session_alive, .session = a->session, .leased = leased);
    is_right &= expect_status("one more request", ask_for_root(a), -ERR_BUSY);
    CHECK(ASK(a, NULL, NULL, session_alive, .session = a->session, .leased = leased,
              .private_from = from + 1) == 0);
    CHECK(ASK(a, NULL, NULL, session_alive, .session = a->session, .leased = leased) == 0);
    while (ask_for_root(a) == -ERR_BUSY)
        (void)usleep(10000);
    return expect_status("the next one", take_directory(a, next, from + 1), -ERR_REFUSED) &&
           is_right;
}
