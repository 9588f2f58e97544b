/* L12: locks of files. A model that knows the owner of each byte agrees with the rows. */
#include "common/base/prng.h"
#include "common/wire/lock_row.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { SESSIONS = 3, OWNERS = 6, BYTES = 24, STEPS = 20000 };

static struct machine m;
static uint64_t sessions[SESSIONS], file;

static void begin(void)
{
    struct msg_session_open_r r;
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    file = machine_make(&m, caller_of(&m, 0, 0), ROOT_INODE, "file", S_IFREG | 0644);
    for (unsigned i = 0; i < SESSIONS; i++) {
        CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{(uint8_t)(i + 2)}}, .name = S("test"),
                              .mount = S("/m")),
                        0);
        CU_ASSERT_EQUAL(decode_session_open_r(m.result.body, &r), 0);
        sessions[i] = r.session;
    }
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

/* Owner n belongs to session n % SESSIONS. */
static struct fs_lock lock_of(unsigned owner, enum lock_type type, uint64_t first, uint64_t last)
{
    return (struct fs_lock){.session = sessions[owner % SESSIONS],
                            .inode = file,
                            .lock = {.owner = owner / SESSIONS,
                                     .kind = LOCK_FCNTL,
                                     .type = (uint8_t)type,
                                     .first = first,
                                     .last = last}};
}

static int apply(const struct fs_lock *l)
{
    m.session = l->session;
    return APPLY(&m, meta_lock, caller_of(&m, 0, 0), l->inode, l->lock.owner, l->lock.kind,
                 l->lock.type, l->lock.first, l->lock.last, l->lock.pid);
}

static int lock(unsigned owner, enum lock_type type, uint64_t first, uint64_t last)
{
    struct fs_lock l = lock_of(owner, type, first, last);
    return apply(&l);
}

/* ---- the model ---- */

static uint8_t held[OWNERS][BYTES]; /* enum lock_type */

static bool is_blocked(unsigned owner, uint8_t type, uint64_t first, uint64_t last)
{
    for (unsigned other = 0; other < OWNERS; other++)
        for (uint64_t at = first; other != owner && type != LOCK_NONE && at <= last; at++)
            if (held[other][at] + type > LOCK_EXCLUSIVE && held[other][at] != LOCK_NONE)
                return true;
    return false;
}

/* What is found is one whole lock of the model, and in the way. */
static bool is_whole(const struct fs_lock *l)
{
    unsigned owner = 0;
    while (l->session != sessions[owner % SESSIONS] || l->lock.owner != owner / SESSIONS)
        owner++;
    const uint8_t *bytes = held[owner];
    for (uint64_t at = l->lock.first; at <= l->lock.last; at++)
        if (bytes[at] != l->lock.type)
            return false;
    return (l->lock.first == 0 || bytes[l->lock.first - 1] != l->lock.type) &&
           (l->lock.last == BYTES - 1 || bytes[l->lock.last + 1] != l->lock.type);
}

static void ranges_follow_the_model(void)
{
    struct prng p;
    uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
    unsigned taken = 0, refused = 0;
    begin();
    prng_init(&p, seed);
    memset(held, 0, sizeof held);
    for (unsigned step = 0; step < STEPS; step++) {
        unsigned owner = (unsigned)prng_below(&p, OWNERS);
        uint8_t type = (uint8_t)prng_below(&p, 3);
        uint64_t first = prng_below(&p, BYTES), last = prng_between(&p, first, BYTES - 1);
        if (prng_chance(&p, 500) && last > first + 3)
            last = first + 3;
        bool blocked = is_blocked(owner, type, first, last);
        struct fs_lock other, wanted = lock_of(owner, type, first, last);
        int status = fs_find_lock(m.view, &wanted, &other);
        bool right = status == (blocked ? 0 : -ERR_NO_ENTRY) && (!blocked || is_whole(&other)) &&
                     apply(&wanted) == (blocked ? -ERR_LOCKED : 0);
        if (!right)
            printf("# seed=%llu step=%u\n", (unsigned long long)seed, step);
        CU_ASSERT_TRUE_FATAL(right);
        if (!blocked)
            memset(&held[owner][first], type, last - first + 1);
        taken += !blocked;
        refused += blocked;
    }
    CU_ASSERT_TRUE(taken > STEPS / 10 && refused > STEPS / 10);
    end();
}

/* ---- the rest ---- */

/* flock and fcntl do not know of each other; nor do files. */
static void kinds_are_apart(void)
{
    struct fs_lock l = lock_of(0, LOCK_EXCLUSIVE, 0, LOCK_END);
    begin();
    uint64_t other = machine_make(&m, caller_of(&m, 0, 0), ROOT_INODE, "other", S_IFREG | 0644);
    CU_ASSERT_EQUAL(lock(0, LOCK_EXCLUSIVE, 0, LOCK_END), 0);
    CU_ASSERT_EQUAL(lock(1, LOCK_SHARED, LOCK_END, LOCK_END), -ERR_LOCKED);
    l = lock_of(1, LOCK_EXCLUSIVE, 0, LOCK_END);
    l.lock.kind = LOCK_FLOCK;
    CU_ASSERT_EQUAL(apply(&l), 0);
    l = lock_of(2, LOCK_EXCLUSIVE, 0, LOCK_END);
    l.inode = other;
    CU_ASSERT_EQUAL(apply(&l), 0);
    end();
}

/* All that a session has locked ends with it, and nothing else does. */
static void end_with_the_session(void)
{
    begin();
    CU_ASSERT_EQUAL(lock(0, LOCK_EXCLUSIVE, 0, 9), 0);
    CU_ASSERT_EQUAL(lock(3, LOCK_EXCLUSIVE, 10, 19), 0); /* the same session */
    CU_ASSERT_EQUAL(lock(1, LOCK_SHARED, 20, 29), 0);
    CU_ASSERT_EQUAL(APPLY(&m, session_expire, sessions[0]), 0);
    CU_ASSERT_EQUAL(m.result.session_ended, sessions[0]);
    CU_ASSERT_EQUAL(lock(2, LOCK_EXCLUSIVE, 0, 19), 0);
    CU_ASSERT_EQUAL(lock(2, LOCK_EXCLUSIVE, 20, 20), -ERR_LOCKED);
    CU_ASSERT_EQUAL(lock(0, LOCK_SHARED, 30, 30), -ERR_NO_SESSION);
    end();
}

/* A repeat gets its first answer, also when another owner has the lock by now. */
static void taken_once(void)
{
    begin();
    m.session = sessions[0];
    struct wire_caller first = caller_of(&m, 0, 0);
    for (unsigned i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(APPLY(&m, meta_lock, first, file, 0, LOCK_FCNTL, LOCK_EXCLUSIVE, 0, 9), 0);
        CU_ASSERT_EQUAL(m.result.repeated, i == 1);
        struct wire_caller next = first;
        next.sequence++;
        CU_ASSERT_EQUAL(APPLY(&m, meta_lock, next, file, 0, LOCK_FCNTL, LOCK_NONE, 0, 9), 0);
        m.sequence += 10;
        CU_ASSERT_EQUAL(lock(1, LOCK_EXCLUSIVE, 0, 9), 0);
        m.session = sessions[0];
    }
    end();
}

/* What is wrong or too much is refused; what is gone can be unlocked. */
static void refusals(void)
{
    int status = 0;
    begin();
    CU_ASSERT_EQUAL(lock(0, LOCK_EXCLUSIVE, 5, 4), -ERR_INVALID);
    CU_ASSERT_EQUAL(lock(0, LOCK_EXCLUSIVE, 0, LOCK_END + 1), -ERR_INVALID);
    CU_ASSERT_EQUAL(lock(0, LOCK_EXCLUSIVE + 1, 0, 1), -ERR_INVALID);
    struct fs_lock l = lock_of(0, LOCK_SHARED, 0, 1);
    l.inode = 4711;
    CU_ASSERT_EQUAL(apply(&l), -ERR_STALE_HANDLE);
    l.lock.type = LOCK_NONE;
    CU_ASSERT_EQUAL(apply(&l), 0);
    unsigned count = 0;
    while (status == 0 && count < 5000)
        status = lock(0, LOCK_EXCLUSIVE, 2 * count, 2 * count), count++;
    CU_ASSERT_EQUAL(status, -ERR_NO_LOCKS);
    CU_ASSERT_EQUAL(lock(0, LOCK_NONE, 0, LOCK_END), 0);
    CU_ASSERT_EQUAL(lock(1, LOCK_EXCLUSIVE, 0, LOCK_END), 0);
    end();
}

static int take(unsigned session)
{
    m.session = sessions[session];
    return APPLY(&m, meta_lock_take, caller_of(&m, 0, 0), file);
}

static int give_back(const struct fs_lock *l)
{
    m.session = l->session;
    return APPLY(&m, meta_lock_return, caller_of(&m, 0, 0), file, {.count = 1, .items = &l->lock});
}

/* L49: one session at a time has the delegation, and only that one can bring locks with a return.
 */
static void delegation(void)
{
    struct msg_meta_lock_r taken;
    begin();
    struct fs_lock kept = lock_of(0, LOCK_EXCLUSIVE, 5, 6), forged = lock_of(1, LOCK_SHARED, 5, 6);
    struct fs_lock insane = lock_of(0, LOCK_SHARED, 6, 5);
    CU_ASSERT_EQUAL(lock(0, LOCK_SHARED, 0, 0), 0);
    CU_ASSERT_EQUAL(give_back(&kept), -ERR_INVALID);
    CU_ASSERT_EQUAL(take(1), -ERR_LOCKED);
    CU_ASSERT_EQUAL(take(0), 0);
    CU_ASSERT_TRUE(decode_meta_lock_r(m.result.body, &taken) == 0 && taken.locks.count == 1);
    machine_check(&m);
    CU_ASSERT_TRUE(take(0) == -ERR_LOCKED && take(1) == -ERR_LOCKED);
    CU_ASSERT_EQUAL(lock(1, LOCK_SHARED, 9, 9), -ERR_BUSY);
    CU_ASSERT_EQUAL(lock(0, LOCK_NONE, 0, LOCK_END), -ERR_BUSY);
    CU_ASSERT_TRUE(give_back(&forged) == -ERR_INVALID && give_back(&insane) == -ERR_INVALID);
    CU_ASSERT_EQUAL(give_back(&kept), 0);
    CU_ASSERT_EQUAL(lock(1, LOCK_SHARED, 6, 9), -ERR_LOCKED);
    CU_ASSERT_EQUAL(take(0), 0);
    CU_ASSERT_EQUAL(APPLY(&m, session_expire, sessions[0]), 0);
    CU_ASSERT_EQUAL(lock(1, LOCK_EXCLUSIVE, 0, LOCK_END), 0);
    end();
}

static struct msg_meta_lock_r ask_for_all(uint8_t wants_lease, enum lock_type type)
{
    struct msg_meta_lock_r reply = {0};
    m.session = sessions[0];
    CU_ASSERT_EQUAL(ASK(&m, meta_lock_find, caller_of(&m, 0, 0), file, 1, LOCK_FCNTL, (uint8_t)type,
                        .wants_lease = wants_lease),
                    0);
    CU_ASSERT_EQUAL(decode_meta_lock_r(bytes_slice(&m.out), &reply), 0);
    return reply;
}

/* L64: the list for a lease covers any number of locks, and names only the session's own owners. An
 * older mount gets none, and nobody does while an older metaserver could become the leader. */
static void listed_for_a_lease(void)
{
    enum { OWN = SESSIONS, OTHERS = SESSIONS + 1, END = 4 * LOCKS_LEASED_MAX };
    struct rec_lock found;
    begin();
    CU_ASSERT_EQUAL(lock(OWN, LOCK_EXCLUSIVE, 0, 0), 0);
    for (uint64_t at = END; at > 0; at -= 2)
        CU_ASSERT_EQUAL(lock(OTHERS, LOCK_EXCLUSIVE, at, at), 0);
    struct msg_meta_lock_r reply = ask_for_all(1, LOCK_SHARED);
    CU_ASSERT_TRUE(reply.has_all && reply.all.count == LOCKS_LEASED_MAX);
    for (uint64_t at = 0; at <= END + 2; at += 2) {
        struct fs_lock wanted = lock_of(OWN, LOCK_SHARED, at, at);
        CU_ASSERT_EQUAL(lock_row_find(reply.all.raw, &wanted.lock, true, &found),
                        at > 0 && at <= END);
    }
    CU_ASSERT_FALSE(ask_for_all(0, LOCK_SHARED).has_all || ask_for_all(1, LOCK_NONE).has_all);
    end();
}

#define TESTS(T)               \
    T(listed_for_a_lease)      \
    T(ranges_follow_the_model) \
    T(kinds_are_apart)         \
    T(end_with_the_session)    \
    T(taken_once)              \
    T(delegation)              \
    T(refusals)

CU_TestInfo lock_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
