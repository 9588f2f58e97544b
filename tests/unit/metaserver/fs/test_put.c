/* meta_put: a whole file in one entry, with the rules of create, chown and rename. L11, L14. */
#include "common/base/prng.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
static uint64_t dir, first;
static struct msg_meta_rename_r made;
#define ROOT                caller_of(&m, 0, 0)
#define USER                caller_of(&m, 7, 8)
#define PUT(who, name, ...) keep(APPLY(&m, meta_put, who, dir, S(name), __VA_ARGS__, .layout = 1))

static int keep(int status)
{
    return status ? status : decode_meta_rename_r(m.result.body, &made);
}

static void take_numbers(void)
{
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    first = load_u64(m.result.body.data);
}

static void begin(uint32_t mode)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    dir = machine_make(&m, ROOT, ROOT_INODE, "d", S_IFDIR | mode);
    take_numbers();
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static bool is_dead(uint64_t inode)
{
    bool dead = false;
    CU_ASSERT_EQUAL(fs_chunk_is_dead(m.view, &(struct chunk_id){inode, 0, 1}, m.session, &dead), 0);
    return dead;
}

static void makes_and_replaces(void)
{
    const struct wire_attr *a = &made.moved;
    begin(0755);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first, 06751, 3, 4, 5, 6, 4097, .epoch = 1), 0);
    CU_ASSERT(a->inode == first && a->mode == (S_IFREG | 06751) && a->uid == 3 && a->gid == 4);
    CU_ASSERT(a->atime_ns == 5 && a->mtime_ns == 6 && a->size == 4097 && a->blocks == 2);
    struct chunk_id chunk = {first, 0, a->chunk_generation};
    CU_ASSERT_EQUAL(fs_find_chunk(m.view, &chunk), 0);
    m.victim = FS_VICTIM_NONE; /* the leader has not asked who has this one open */
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first + 1), -ERR_BUSY);
    m.victim = 0;
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first + 1, .size = 9), 0);
    CU_ASSERT(a->size == 9 && a->blocks == 0 && made.replaced.inode == first);
    CU_ASSERT_EQUAL(m.fs->state.trash.names, 1);
    CU_ASSERT_EQUAL(fs_find_chunk(m.view, &chunk), 0);
    (void)machine_make(&m, ROOT, dir, "sub", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(PUT(ROOT, "sub", first + 2), -ERR_IS_DIR);
    CU_ASSERT_NOT_EQUAL(PUT(ROOT, "a/b", first + 2), 0);
    CU_ASSERT_EQUAL(PUT(ROOT, "g", first + 2, .size = PUT_BYTES_MAX + 1), -ERR_INVALID);
    CU_ASSERT_EQUAL(PUT(USER, "g", first + 2, 0600, 7, 8), -ERR_ACCESS);
    end();
}

static void gives_no_rights(void)
{
    begin(03777);
    CU_ASSERT_EQUAL(PUT(USER, "f", first, 04755, 0, 8), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(PUT(USER, "f", first, 0755, 7, 9), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(PUT(USER, "f", first, 02755, 7, 0), 0); /* the directory's group */
    CU_ASSERT_EQUAL(made.moved.mode, S_IFREG | 0755);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first + 1), 0);
    CU_ASSERT_EQUAL(PUT(USER, "f", first + 2, 0755, 7, 8), -ERR_PERMISSION); /* sticky */
    end();
}

static void keeps_to_quota(void)
{
    begin(0755);
    CU_ASSERT_EQUAL(APPLY(&m, quota_change, dir, 1000, 2, S("/d"), true, fs_sessions_end(m.fs) - 1),
                    0);
    CU_ASSERT_EQUAL(PUT(ROOT, "a", first, .size = 600), 0);
    CU_ASSERT_EQUAL(PUT(ROOT, "b", first + 1, .size = 401), -ERR_QUOTA);
    CU_ASSERT_EQUAL(PUT(ROOT, "b", first + 1, .size = 400), 0);
    CU_ASSERT_EQUAL(PUT(ROOT, "c", first + 2), -ERR_QUOTA);
    end();
}

static void needs_its_table(void)
{
    begin(0755);
    CU_ASSERT_EQUAL(APPLY(&m, meta_put, ROOT, dir, S("f"), first, .layout = 2), -ERR_STALE_HANDLE);
    m.fs->table.unformed[1] = 50;
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first, .size = 1, .epoch = 49), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first, .size = 1, .epoch = 51), 0);
    m.fs->table.unformed[1] = 0;
    end();
}

/* Against a model: no number is used twice, and a chunk is dead just when its put is refused. */
static void numbers_in_any_order(void)
{
    enum { ROUNDS = 3000 };
    static bool is_used[1 << NUMBERS_SHIFT];
    struct prng prng;
    uint64_t top = PUT_WINDOW + 8;
    prng_init(&prng, 1);
    begin(0755);
    is_used[top] = PUT(ROOT, "f", first + top) == 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        uint64_t n = top + 8 - prng_below(&prng, 16) - prng_below(&prng, 2) * PUT_WINDOW;
        bool is_free = !is_used[n] && n + PUT_WINDOW > top;
        CU_ASSERT_FATAL(is_used[n] || is_dead(first + n) == !is_free);
        CU_ASSERT_EQUAL_FATAL(PUT(ROOT, "f", first + n), is_free ? 0 : -ERR_STALE_HANDLE);
        is_used[n] |= is_free;
        top = n > top ? n : top;
    }
    end();
}

static void numbers_are_its_own(void)
{
    begin(0755);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", dir), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first + (1 << NUMBERS_SHIFT)), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first | (uint64_t)1 << EXPORT_SHIFT), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first + 2), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, dir, S("e"), .number = first + PUT_WINDOW), 0);
    CU_ASSERT_EQUAL(PUT(ROOT, "f", first + PUT_WINDOW), -ERR_STALE_HANDLE);
    uint64_t old = first + 2 * (uint64_t)PUT_WINDOW;
    take_numbers();
    CU_ASSERT_EQUAL(PUT(ROOT, "f", old), -ERR_STALE_HANDLE);
    end();
}

#define PACKED(name, number, in, block)                                                        \
    PUT(ROOT, name, number, .size = 4097, .epoch = 1, .bundle = (in), .bundle_block = (block), \
        .bundle_blocks = 6)

static bool is_bundle_dead(uint64_t number)
{
    bool dead = false;
    struct chunk_id id = {number, BUNDLE_OF_CLIENT, 0};
    CU_ASSERT_EQUAL(fs_chunk_is_dead(m.view, &id, m.session, &dead), 0);
    return dead;
}

/* E39 */
static void shares_a_bundle(void)
{
    begin(0755);
    uint64_t bundle = first + 4;
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("trash_keep"), S("0s")), 0);
    CU_ASSERT_FALSE(is_bundle_dead(bundle));
    CU_ASSERT_EQUAL(PACKED("a", first, first, 0), -ERR_INVALID);
    CU_ASSERT_EQUAL(PACKED("a", first, bundle, 5), -ERR_INVALID);
    CU_ASSERT_EQUAL(PACKED("a", first, bundle | UINT64_C(1) << EXPORT_SHIFT, 0), -ERR_INVALID);
    CU_ASSERT_EQUAL(PACKED("a", first + 1, bundle, 2), 0);
    CU_ASSERT_EQUAL(PACKED("b", first, bundle, 1), -ERR_INVALID);
    CU_ASSERT_EQUAL(PACKED("b", first, bundle, 0), 0);
    CU_ASSERT_EQUAL(PUT(ROOT, "c", bundle), -ERR_STALE_HANDLE);
    machine_check(&m);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("a")), 0);
    CU_ASSERT_FALSE(is_bundle_dead(bundle));
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("b")), 0);
    CU_ASSERT_TRUE(is_bundle_dead(bundle));
    CU_ASSERT_EQUAL(PACKED("c", first + 2, bundle, 4), -ERR_STALE_HANDLE);
    end();
}

CU_TestInfo put_tests[] = {
    {"makes and replaces", makes_and_replaces},
    {"gives no rights", gives_no_rights},
    {"keeps to quota", keeps_to_quota},
    {"needs its table", needs_its_table},
    {"numbers in any order", numbers_in_any_order},
    {"numbers are its own", numbers_are_its_own},
    {"shares a bundle", shares_a_bundle},
    CU_TEST_INFO_NULL,
};
