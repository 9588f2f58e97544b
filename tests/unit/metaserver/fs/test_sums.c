/* The sums of directories equal a recount after random changes (Q6). The check finds sums that are
 * wrong. The depth of a tree is bounded (Q5). */
#include "common/base/prng.h"
#include "metaserver/fs/check/fs_check.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/trash/trash.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
#define ROOT caller_of(&m, 0, 0)

static struct msg_meta_usage_r usage_of(uint64_t inode)
{
    struct msg_meta_usage_r r = {0};
    CU_ASSERT_EQUAL(ASK(&m, meta_usage, ROOT, inode), 0);
    CU_ASSERT_EQUAL(decode_meta_usage_r(bytes_slice(&m.out), &r), 0);
    return r;
}

static bool has(uint64_t inode, uint64_t bytes, uint64_t files, uint64_t dirs)
{
    struct msg_meta_usage_r r = usage_of(inode);
    return r.is_complete && r.bytes == bytes && r.files == files && r.dirs == dirs;
}

static uint64_t make_dir(uint64_t parent, const char *name)
{
    return machine_make(&m, ROOT, parent, name, S_IFDIR | 0700);
}

static void a_file_counts_once(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t a = make_dir(ROOT_INODE, "a"), b = make_dir(ROOT_INODE, "b"), c = make_dir(a, "c");
    uint64_t f = machine_make(&m, ROOT, c, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, f, .size_min = 100), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, f, b, S("g")), 0);
    CU_ASSERT(has(ROOT_INODE, 100, 1, 3) && has(a, 100, 1, 1) && has(b, 0, 0, 0));
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, c, S("f")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, f, SETATTR_SIZE, .size = 30), 0);
    CU_ASSERT(has(ROOT_INODE, 30, 1, 3) && has(a, 0, 0, 1) && has(b, 30, 1, 0) && has(f, 30, 1, 0));
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("b"), c, S("b")), 0);
    CU_ASSERT(has(ROOT_INODE, 30, 1, 3) && has(a, 30, 1, 2));
    CU_ASSERT_EQUAL(ASK(&m, meta_usage, caller_of(&m, 7, 7), a), -ERR_ACCESS);
    machine_check(&m);
    machine_stop(&m);
}

/* ---- random changes ---- */

enum { DIRS = 300, NAMES = 6 };
static uint64_t dirs[DIRS];
static struct prng prng;

static struct slice any_name(void)
{
    return slice_of(&"abcdef"[prng_below(&prng, NAMES)], 1);
}

static uint64_t any_inode(void)
{
    uint64_t inode = ROOT_INODE;
    (void)fs_find_name(m.view, dirs[prng_below(&prng, DIRS)], any_name(), &inode);
    return inode;
}

/* One of the last removals. */
static void restore_into(uint64_t dir)
{
    struct trash_row row;
    if (trash_get(m.view, m.fs->state.trash.last_row - prng_below(&prng, 8), &row) == 0)
        (void)APPLY(&m, trash_restore, ROOT, ROOT_INODE, row.inode, dir, row.name, row.number);
}

/* Many fail, which must change nothing. */
static void change_at_random(void)
{
    static const uint32_t flags[] = {0, 0, RENAME_FLAG_EXCHANGE, RENAME_FLAG_WHITEOUT};
    uint64_t dir = dirs[prng_below(&prng, DIRS)], other = dirs[prng_below(&prng, DIRS)];
    uint64_t size = prng_below(&prng, 10000), kind = prng_below(&prng, 11);
    if (kind == 0 && APPLY(&m, meta_mkdir, ROOT, dir, any_name(), 0755) == 0)
        dirs[1 + prng_below(&prng, DIRS - 1)] = load_u64(m.result.body.data);
    else if (kind == 1)
        (void)APPLY(&m, meta_mknod, ROOT, dir, any_name(), S_IFREG | 0644);
    else if (kind == 2 || kind == 3)
        (void)APPLY(&m, meta_link, ROOT, any_inode(), dir, any_name());
    else if (kind == 4)
        (void)APPLY(&m, meta_commit, ROOT, any_inode(), .size_min = size);
    else if (kind == 5)
        (void)APPLY(&m, meta_setattr, ROOT, any_inode(), SETATTR_SIZE, .size = size);
    else if (kind == 6 && APPLY(&m, meta_unlink, ROOT, dir, any_name()) != 0)
        (void)APPLY(&m, meta_rmdir, ROOT, dir, any_name());
    else if (kind == 10)
        restore_into(dir);
    else if (kind > 6)
        (void)APPLY(&m, meta_rename, ROOT, dir, any_name(), kind == 7 ? dir : other, any_name(),
                    flags[prng_below(&prng, 4)]);
}

static void begin_tree(void)
{
    uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
    printf("# seed=%llu\n", (unsigned long long)seed);
    prng_init(&prng, seed);
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    dirs[0] = ROOT_INODE;
    for (unsigned n = 1; n < DIRS; n++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", n);
        dirs[n] = make_dir(dirs[prng_below(&prng, n)], name);
    }
    for (unsigned n = 0; n < 5000; n++)
        change_at_random();
}

/* Against the counters of the state, which know nothing of sums. */
static void expect_all_in_root(void)
{
    struct fs_status s;
    machine_check(&m);
    while (m.fs->state.trash.names > 0)
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, trash_expire, .before_ns = INT64_MAX), 0);
    fs_get_status(m.fs, &s);
    CU_ASSERT(has(ROOT_INODE, s.file_bytes, s.file_count, s.directory_count - 1));
}

static void sums_equal_a_recount(void)
{
    begin_tree();
    for (unsigned n = 0; n < tap_scaled(10000); n++) {
        change_at_random();
        if (n % 500 == 0)
            expect_all_in_root();
    }
    machine_stop(&m);
}

/* ---- the check ---- */

static int check_with(uint64_t dir, struct sums s)
{
    struct err_text why = {""};
    CHECK(fs_begin_batch(m.fs) == 0);
    sums_put(m.fs, dir, &s);
    CHECK(fs_commit_batch(m.fs) == 0 && fs_view_renew(m.view) == 0);
    return fs_check(m.fs, m.view, 0, &why);
}

static void check_finds_wrong_sums(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t a = make_dir(ROOT_INODE, "a"), b = make_dir(a, "b");
    struct sums root = sums_get(m.view, ROOT_INODE), wrong = root;
    wrong.total.bytes++;
    CU_ASSERT_EQUAL(check_with(ROOT_INODE, wrong), -ERR_CORRUPT);
    CU_ASSERT_EQUAL(check_with(ROOT_INODE, root), 0);
    /* All totals fit each other, but b counts in the wrong directory. */
    (void)check_with(a, (struct sums){.parent = ROOT_INODE});
    CU_ASSERT_EQUAL(check_with(b, (struct sums){.parent = ROOT_INODE}), -ERR_CORRUPT);
    machine_stop(&m);
}

/* ---- depth ---- */

/* Makes directories as the changes of a meta_many do. That would take an entry for every few of
 * them, which is too slow here. Returns the deepest. */
static uint64_t dig(uint64_t dir, unsigned levels)
{
    m.result = (struct fs_result){.session = m.session};
    struct op o = {.fs = m.fs,
                   .view = &m.fs->writer,
                   .index = ++m.index,
                   .block = block_of_inode(dir),
                   .result = &m.result,
                   .reply = &m.out};
    CHECK(fs_begin_batch(m.fs) == 0 && fs_skip(m.fs, m.index, m.term) == 0);
    for (; levels > 0; levels--, dir++) {
        struct msg_meta_mkdir ask = {.parent = dir, S("d"), .number = dir + 1};
        bytes_clear(&m.out);
        o.number = 0;
        CU_ASSERT_EQUAL_FATAL(op_meta_mkdir(&o, &ask), 0);
    }
    sums_flush(&o);
    CHECK(fs_commit_batch(m.fs) == 0 && fs_view_renew(m.view) == 0);
    return dir;
}

static void depth_is_bounded(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    uint64_t a = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("a"), .number = a), 0);
    uint64_t end_of_a = dig(a, 2999), b = end_of_a + 1;
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("b"), .number = b), 0);
    uint64_t end_of_b = dig(b, 2999);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("b"), end_of_a, S("b")),
                    -ERR_NAME_TOO_LONG);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("b"), a + 1095, S("b")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, end_of_b, S("d")), -ERR_NAME_TOO_LONG);
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("trash_keep"), S("1h")), 0);
    uint64_t removed = machine_make(&m, ROOT, ROOT_INODE, "r", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rmdir, ROOT, ROOT_INODE, S("r")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, trash_restore, ROOT, ROOT_INODE, removed, end_of_b, S("r"), 1),
                    -ERR_NAME_TOO_LONG);
    CU_ASSERT_FALSE(m.result.is_too_deep);
    (void)dig(end_of_b, 1); /* acknowledged, so not refused */
    CU_ASSERT_TRUE(m.result.is_too_deep);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, a + 1095, S("b"), a + 1095, S("c")), 0);
    CU_ASSERT(has(ROOT_INODE, 0, 0, 6001));
    machine_stop(&m);
}

/* Q5: what write-behind has made at a source must fit into its standby, but not any depth. */
static void a_mirror_takes_deep_trees(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    uint64_t top = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("top"), .number = top), 0);
    uint64_t end = dig(top, 3 * FS_DEPTH_MAX - 1), deep = top + FS_DEPTH_MAX;
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, deep, S("new")), -ERR_NAME_TOO_LONG);
    struct rec_site site = {.role = SITE_DEMOTING};
    CU_ASSERT_EQUAL(APPLY(&m, site_set, {.count = 1, .items = &site}), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, deep, S("new")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, deep, S("new"), deep + 1, S("new")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, end, S("new")), -ERR_NAME_TOO_LONG);
    machine_stop(&m);
}

static const struct kv_ops *usual_ops;
static uint64_t get_count;

static int get_and_count(struct kv_view *view, struct slice key, struct slice *ret_value)
{
    get_count++;
    return usual_ops->get(view, key, ret_value);
}

/* Also if the directories above one are in another range of the check. */
static void the_check_is_linear_in_the_depth(void)
{
    enum { DEPTH = 2000, GETS_EACH_MAX = 20 };
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    uint64_t top = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("top"), .number = top), 0);
    (void)dig(top, DEPTH);
    usual_ops = m.view->kv->ops;
    struct kv_ops counting = *usual_ops;
    counting.get = get_and_count;
    m.view->kv->ops = &counting;
    for (uint64_t at_once = 0; at_once <= DEPTH / 4; at_once += DEPTH / 4) {
        struct fs_check_options options = {.inodes_at_once = at_once};
        struct fs_check_counts counts = {.findings = 0};
        get_count = 0;
        CU_ASSERT_EQUAL(fs_check_view(m.view, &options, &counts), 0);
        CU_ASSERT_EQUAL(counts.findings, 0);
        CU_ASSERT(get_count >= DEPTH && get_count < DEPTH * GETS_EACH_MAX);
    }
    m.view->kv->ops = usual_ops;
    machine_stop(&m);
}

/* S35: a client that ignores the recall. */
static void private_depth_is_bounded(void)
{
    struct bytes body = {0};
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    uint64_t top = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("top"), .number = top), 0);
    uint64_t end = dig(top, 3 * FS_DEPTH_MAX - 1);
    encode_meta_mkdir(&body, &(struct msg_meta_mkdir){.parent = end, S("d"), .number = end + 1});
    struct rec_change change = {MSG_meta_mkdir, 1, bytes_slice(&body)};
    CU_ASSERT_EQUAL(APPLY(&m, meta_many, ROOT, {.count = 1, .items = &change}), -ERR_NAME_TOO_LONG);
    CU_ASSERT_EQUAL(m.result.session_ended, m.session);
    bytes_release(&body);
    machine_stop(&m);
}

/* S35: each change is done once, and no other batch comes in between. */
static void a_deep_batch_takes_steps(void)
{
    struct bytes bodies[MANY_MAX] = {{0}};
    struct rec_change changes[MANY_MAX];
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    uint64_t top = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("top"), .number = top), 0);
    uint64_t end = dig(top, 999);
    for (unsigned n = 0; n < MANY_MAX; n++, end++) {
        encode_meta_mkdir(&bodies[n],
                          &(struct msg_meta_mkdir){.parent = end, S("d"), .number = end + 1});
        changes[n] = (struct rec_change){MSG_meta_mkdir, 1, bytes_slice(&bodies[n])};
    }
    struct wire_caller who = ROOT, other = ROOT;
    other.lowest_unanswered = who.sequence;
    unsigned entries = 1;
    for (; APPLY(&m, meta_many, who, {.count = MANY_MAX, .items = changes}) == -ERR_BUSY; entries++)
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, meta_many, other, {.count = 0}), -ERR_INVALID);
    CU_ASSERT(m.result.status == 0 && entries >= 8);
    CU_ASSERT(has(ROOT_INODE, 0, 0, 1000 + MANY_MAX));
    CU_ASSERT_EQUAL(APPLY(&m, meta_many, ROOT, {.count = 0}), 0);
    for (unsigned n = 0; n < MANY_MAX; n++)
        bytes_release(&bodies[n]);
    machine_stop(&m);
}

CU_TestInfo sums_tests[] = {{"a_deep_batch_takes_steps", a_deep_batch_takes_steps},
                            {"the_check_is_linear_in_the_depth", the_check_is_linear_in_the_depth},
                            {"private_depth_is_bounded", private_depth_is_bounded},
                            {"a_file_counts_once", a_file_counts_once},
                            {"sums_equal_a_recount", sums_equal_a_recount},
                            {"check_finds_wrong_sums", check_finds_wrong_sums},
                            {"depth_is_bounded", depth_is_bounded},
                            {"a_mirror_takes_deep_trees", a_mirror_takes_deep_trees},
                            CU_TEST_INFO_NULL};
