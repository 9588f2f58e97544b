/* Clients that answer first: their numbers, and many changes in one entry. */
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
#define ROOT caller_of(&m, 0, 0)

static uint64_t numbers(void)
{
    struct msg_meta_numbers_r r = {0};
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    CU_ASSERT_EQUAL(decode_meta_numbers_r(m.result.body, &r), 0);
    CU_ASSERT(r.count == (1u << NUMBERS_SHIFT) - 1 && r.generation != 0);
    return r.first;
}

static uint64_t open_session(uint8_t client)
{
    struct msg_session_open_r r = {0};
    CU_ASSERT_EQUAL(
        APPLY(&m, session_open, .client = {{client}}, .name = S("test"), .mount = S("/m")), 0);
    CU_ASSERT_EQUAL(decode_session_open_r(m.result.body, &r), 0);
    return r.session;
}

static int make_dir(const char *name, uint64_t inode)
{
    return APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S(name), .mode = 0755, .number = inode);
}

static struct wire_attr attr_of(uint64_t inode)
{
    struct msg_meta_entry_r r = {0};
    CU_ASSERT_EQUAL(ASK(&m, meta_getattr, ROOT, inode), 0);
    CU_ASSERT_EQUAL(decode_meta_entry_r(bytes_slice(&m.out), &r), 0);
    return r.attr;
}

static bool is_dead(uint64_t inode, uint64_t session)
{
    struct chunk_id id = {inode, 0, 1};
    bool dead = false;
    CU_ASSERT_EQUAL(fs_chunk_is_dead(m.view, &id, session, &dead), 0);
    return dead;
}

/* Nobody uses another one's numbers, or one twice (the second file would have the chunks of the
 * first); and a chunk is not dead while its file may still come (L11). */
static void numbers_have_an_owner(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t first = m.session, second = open_session(2);
    uint64_t a = numbers();
    m.session = second;
    uint64_t b = numbers();
    CU_ASSERT(b >= a + (1u << NUMBERS_SHIFT));
    CU_ASSERT_FALSE(is_dead(b, second));
    CU_ASSERT_EQUAL(make_dir("b", b), 0);
    CU_ASSERT_EQUAL(attr_of(b).inode, b);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rmdir, ROOT, ROOT_INODE, S("b")), 0);
    CU_ASSERT_EQUAL(make_dir("again", b), 0); /* these get others, behind all blocks */
    CU_ASSERT_EQUAL(ASK(&m, meta_getattr, ROOT, b), -ERR_STALE_HANDLE);
    CU_ASSERT_TRUE(is_dead(b, second));
    CU_ASSERT_EQUAL(make_dir("foreign", a), 0);
    CU_ASSERT_EQUAL(ASK(&m, meta_getattr, ROOT, a), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(make_dir("chosen", 0), 0);
    CU_ASSERT_FALSE(is_dead(b + 7, second));
    CU_ASSERT_EQUAL(make_dir("later", b + 8), 0);
    CU_ASSERT_TRUE(is_dead(b + 7, second));
    CU_ASSERT_EQUAL(fs_block_of(m.view, first), block_of_inode(a));
    CU_ASSERT_EQUAL(fs_block_of(m.view, second), block_of_inode(b));
    machine_check(&m);
    CU_ASSERT(numbers() > b);
    CU_ASSERT_EQUAL(m.result.block, fs_block_of(m.view, second));
    CU_ASSERT_TRUE(is_dead(b + 9, 0));
    CU_ASSERT_EQUAL(APPLY(&m, session_close, second), 0);
    CU_ASSERT_EQUAL(fs_block_of(m.view, second), 0);
    machine_check(&m);
    machine_stop(&m);
}

/* S23: behind the last number begin those of the exports. */
static void numbers_never_run_out(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    (void)numbers();
    m.fs->state.inode_next = (uint64_t)1 << (EXPORT_SHIFT - 1);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), -ERR_LIMIT);
    CU_ASSERT_EQUAL(make_dir("still", 0), 0);
    machine_check(&m);
    machine_stop(&m);
}

static struct bytes bodies[9];

#define CHANGE(at, name, ...)                                                   \
    (bytes_clear(&bodies[at]),                                                  \
     encode_##name(&bodies[at], &(struct msg_##name){{.uid = 0}, __VA_ARGS__}), \
     (struct rec_change){                                                       \
         .code = MSG_##name, .time_ns = 1000000 + (at), .body = bytes_slice(&bodies[at])})

static int many(unsigned count, const struct rec_change *changes)
{
    return APPLY(&m, meta_many, ROOT, {.count = count, .items = changes});
}

static void release(void)
{
    machine_check(&m);
    machine_stop(&m);
    for (unsigned i = 0; i < sizeof bodies / sizeof bodies[0]; i++)
        bytes_release(&bodies[i]);
}

static void only_small_xattrs_are_batched(void)
{
    static const uint8_t value[XATTRS_SMALL / 2];
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t n = numbers();
    CU_ASSERT_EQUAL(make_dir("d", n), 0);
    struct rec_change change =
        CHANGE(0, meta_set_xattr, n, S("user.a"), .value = slice_of(value, sizeof value));
    CU_ASSERT_EQUAL(many(1, &change), 0);
    change = CHANGE(0, meta_set_xattr, n, S("user.b"), .value = slice_of(value, sizeof value));
    CU_ASSERT_EQUAL(many(1, &change), -ERR_INVALID);
    release();
}

/* L14: else its chunks would be open to the clients of another directory. */
static void numbers_say_their_export(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t n = numbers();
    CU_ASSERT_EQUAL(make_dir("d", n), 0);
    uint64_t elsewhere = (uint64_t)1 << EXPORT_SHIFT | (n + 1);
    struct rec_change change = CHANGE(0, meta_create, n, S("f"), .mode = 0644, .number = elsewhere);
    CU_ASSERT_EQUAL(many(1, &change), -ERR_INVALID);
    release();
}

/* In order, at the client's times, once; and nothing behind the first that fails. With that its
 * session is lost, and what it has written may be on its way (L16). */
static void many_are_one(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t n = numbers();
    CU_ASSERT_EQUAL(make_dir("d", n), 0);
    struct rec_change changes[] = {
        CHANGE(0, meta_mkdir, n, S("e"), .mode = 0755, .number = n + 1),
        CHANGE(1, meta_create, n + 1, S("f"), .mode = 0644, .number = n + 2),
        CHANGE(2, meta_setattr, n + 2, .valid = SETATTR_MODE, .mode = 0600),
        CHANGE(3, meta_rename, n + 1, S("f"), n, S("g")),
    };
    struct wire_caller who = ROOT;
    CU_ASSERT_EQUAL(APPLY(&m, meta_many, who, {.count = 4, .items = changes}), 0);
    CU_ASSERT_EQUAL(attr_of(n + 2).mode, S_IFREG | 0600);
    CU_ASSERT_EQUAL(attr_of(n + 2).ctime_ns, 1000003);
    CU_ASSERT_EQUAL(attr_of(n + 1).mtime_ns, 1000003);
    CU_ASSERT_EQUAL(APPLY(&m, meta_many, who, {.count = 4, .items = changes}), 0);
    CU_ASSERT_TRUE(m.result.repeated);
    changes[0] = CHANGE(0, meta_unlink, n, S("g"));
    changes[1] = CHANGE(1, meta_unlink, n, S("g"));
    changes[2] = CHANGE(2, meta_rmdir, n, S("e"));
    CU_ASSERT_EQUAL(many(3, changes), -ERR_NO_ENTRY);
    CU_ASSERT(m.result.session_ended == m.session && m.result.session_lost);
    CU_ASSERT_EQUAL(ASK(&m, meta_getattr, ROOT, n + 2), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(attr_of(n + 1).nlink, 2);
    release();
}

/* Own directories, the first with a file that is not private; the same numbers each time. */
static uint64_t make_own(uint64_t *ret_shared)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    *ret_shared = machine_make(&m, ROOT, ROOT_INODE, "shared", S_IFREG | 0644);
    uint64_t n = numbers();
    for (unsigned i = 0; i < 4; i++)
        CU_ASSERT_EQUAL(make_dir((const char *[]){"a", "b", "c", "d"}[i], n + i), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("shared"), n, S("in")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("c"), n, S("c")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, n, S("own"), .number = n + 4), 0);
    return n;
}

/* Nobody is asked to forget what many changes change. So they may touch only what is the session's
 * own: by its number, or by a name that leads to it. And they are not too many for one entry. */
static void many_touch_their_own(void)
{
    static struct rec_change all[MANY_MAX + 1];
    uint64_t shared, n = make_own(&shared);
    const struct rec_change wrong[] = {
        CHANGE(0, meta_mkdir, ROOT_INODE, S("x"), .number = n + 9),
        CHANGE(1, meta_setattr, shared, .valid = SETATTR_MODE),
        CHANGE(2, meta_unlink, n, S("in")),
        CHANGE(3, meta_rename, n, S("in"), n + 1, S("x")),
        CHANGE(4, meta_rename, n, S("own"), n, S("in")),
        CHANGE(5, meta_rename, n, S("c"), n + 1, S("c")), /* L9 */
        CHANGE(6, meta_mkdir, n, S("x"), .number = n + 3),
        CHANGE(7, meta_mkdir, n, S("x"), .number = 0),
        CHANGE(8, meta_lock, n), /* others wait for these */
    };
    for (unsigned i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        CU_ASSERT(many(1, &wrong[i]) != 0 && m.result.session_lost);
        machine_check(&m);
        machine_stop(&m);
        CU_ASSERT_EQUAL(make_own(&shared), n);
    }
    for (unsigned i = 0; i < MANY_MAX + 1; i++)
        all[i] = CHANGE(0, meta_setattr, n + 1, .valid = SETATTR_MODE, .mode = 0700);
    CU_ASSERT_EQUAL(many(MANY_MAX, all), 0);
    CU_ASSERT_EQUAL(many(MANY_MAX + 1, all), -ERR_INVALID);
    m.private_from = n + 2; /* it has said that smaller ones are everybody's */
    CU_ASSERT_EQUAL(many(1, all), -ERR_REFUSED);
    m.private_from = 0;
    CU_ASSERT_TRUE(fs_is_refused_at(MSG_meta_many, SPACE_SHORT));
    release();
}

/* S26: 512 names, which are equal in FNV-1a: after each part it does not matter which of the two it
 * was. A directory takes 256 names of equal hash. With one more, the answers of a mount would be
 * lost that has made it as its own. */
static void names_of_an_enemy(void)
{
    static const char *const parts[9][2] = {
        {"P09Y9a91LIcJ", "QX931Y91zv29"}, {"MU482S35TAOr", "B72THsG1ZThc"},
        {"UC7W5w60FTVH", "T97MAW82hIM9"}, {"R52f8G13wP1w", "M70bBWE3OCFF"},
        {"U9081I89ldBX", "J36D9A65vyuI"}, {"n71I9EI3bNKA", "m51GQU93LETP"},
        {"o9119616kKVA", "p3171TM4kvOV"}, {"4J2P5752Sqec", "724l9G90Cd2r"},
        {"HF1S7194qDkK", "I21u3Y96aSLz"}};
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    for (unsigned which = 0; which < 512; which++) {
        char name[9 * 12 + 1] = "";
        for (unsigned i = 0; i < 9; i++)
            memcpy(name + i * 12, parts[i][which >> i & 1], 12);
        CU_ASSERT_EQUAL(make_dir(name, 0), 0);
    }
    machine_check(&m);
    machine_stop(&m);
}

CU_TestInfo many_tests[] = {
    {"numbers have an owner", numbers_have_an_owner},
    {"numbers never run out", numbers_never_run_out},
    {"numbers say their export", numbers_say_their_export},
    {"only small xattrs are batched", only_small_xattrs_are_batched},
    {"many changes are one", many_are_one},
    {"many changes touch their own", many_touch_their_own},
    {"names of an enemy", names_of_an_enemy},
    CU_TEST_INFO_NULL,
};
