/* Quotas in the state machine: limits, borders, credit, and which changes of a quota need a pause.
 * Q1, Q4, Q10, Q15. */
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
static uint64_t outer, inner, file; /* /outer/inner/file */
#define ROOT caller_of(&m, 0, 0)

static int set_quota(uint64_t dir, uint64_t bytes, uint64_t files, bool is_paused)
{
    return APPLY(&m, quota_change, dir, bytes, files, S("/path"), is_paused,
                 fs_sessions_end(m.fs) - 1);
}

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    outer = machine_make(&m, ROOT, ROOT_INODE, "outer", S_IFDIR | 0755);
    inner = machine_make(&m, ROOT, outer, "inner", S_IFDIR | 0755);
    file = machine_make(&m, ROOT, inner, "file", S_IFREG | 0644);
    CU_ASSERT_EQUAL(set_quota(outer, 1000, 4, true), 0);
    CU_ASSERT_EQUAL(set_quota(inner, 9000, 0, true), 0);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static int resize(uint64_t size)
{
    return APPLY(&m, meta_setattr, ROOT, file, SETATTR_SIZE, .size = size, .by_handle = 1);
}

static struct msg_meta_credit_r ask(uint64_t owed, uint64_t need)
{
    struct msg_meta_credit_r r = {0};
    CU_ASSERT_EQUAL(APPLY(&m, meta_credit, ROOT, file, inner, owed, need != 0, need), 0);
    CU_ASSERT_EQUAL(decode_meta_credit_r(m.result.body, &r), 0);
    machine_check(&m);
    return r;
}

static uint64_t reserved(uint64_t quota)
{
    return quota_get(m.view, quota).reserved.bytes;
}

static void limits_are_exact(void)
{
    struct msg_meta_statfs_r df = {.bytes_free = 1 << 20, .files_free = 1 << 20};
    begin();
    CU_ASSERT_EQUAL(resize(1001), -ERR_QUOTA);
    CU_ASSERT_EQUAL(resize(1000), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, ROOT, inner, S("a"), S("target")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, inner, S("b")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, inner, S("b")), 0); /* it opens that one */
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, file, inner, S("c")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, inner, S("d")), -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, outer, S("d")), -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mknod, ROOT, inner, S("d"), S_IFIFO), -ERR_QUOTA);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_rename, ROOT, inner, S("a"), inner, S("d"), RENAME_FLAG_WHITEOUT),
        -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, inner, .flags = OPEN_NAMELESS), -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, ROOT_INODE, .flags = OPEN_NAMELESS), 0);
    uint64_t nameless = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, nameless, inner, S("d")), -ERR_QUOTA);
    CU_ASSERT_EQUAL(set_quota(outer, 500, QUOTA_UNCHANGED, true), 0);
    CU_ASSERT_EQUAL(resize(900), 0); /* still over the limit, but less so */
    CU_ASSERT_EQUAL(resize(400), 0);
    fs_quota_statfs(m.view, file, 0, &df);
    CU_ASSERT(df.bytes_total == 500 && df.bytes_free == 100 && df.file_count == 3 &&
              !df.files_free);
    CU_ASSERT_EQUAL(set_quota(outer, 500, 0, false), 0);
    df = (struct msg_meta_statfs_r){.file_count = 1000, .files_free = 50};
    fs_quota_statfs(m.view, file, 0, &df);
    CU_ASSERT(df.file_count == 3 && df.files_free == 50); /* also without a limit for files */
    end();
}

/* A rename to the same name in another directory, which the leader has settled. */
static int move(uint64_t from, const char *name, uint64_t to)
{
    uint64_t inode = 0;
    CU_ASSERT_EQUAL(fs_find_name(m.view, from, S(name), &inode), 0);
    int status = APPLY(&m, meta_rename, ROOT, from, S(name), to, S(name), .settled = inode,
                       .last_voter = fs_sessions_end(m.fs) - 1);
    machine_check(&m);
    return status;
}

static uint64_t limited_directory(const char *name, uint64_t bytes, uint64_t files)
{
    uint64_t dir = machine_make(&m, ROOT, ROOT_INODE, name, S_IFDIR | 0755);
    CU_ASSERT_EQUAL(set_quota(dir, bytes, files, true), 0);
    return dir;
}

static void a_move_must_fit(void)
{
    begin();
    uint64_t small = limited_directory("small", 500, 2);
    CU_ASSERT_EQUAL(resize(1000), 0);
    CU_ASSERT_EQUAL(move(inner, "file", small), -ERR_QUOTA);
    CU_ASSERT_EQUAL(move(outer, "inner", small), -ERR_QUOTA);
    CU_ASSERT_EQUAL(move(inner, "file", outer), 0); /* the full quota has counted it before */
    CU_ASSERT_EQUAL(move(outer, "file", inner), 0);
    CU_ASSERT_EQUAL(resize(500), 0);
    CU_ASSERT_EQUAL(move(outer, "inner", small), 0);
    CU_ASSERT_EQUAL(fs_quota_of(m.view, file), inner);
    CU_ASSERT_EQUAL(resize(501), -ERR_QUOTA);
    /* The quota is full, but the replaced file makes room. */
    file = machine_make(&m, ROOT, outer, "file", S_IFREG | 0644);
    CU_ASSERT_EQUAL(move(outer, "file", small), -ERR_QUOTA);
    CU_ASSERT_EQUAL(resize(501), 0);
    CU_ASSERT_EQUAL(move(outer, "file", inner), -ERR_QUOTA);
    CU_ASSERT_EQUAL(resize(500), 0);
    CU_ASSERT_EQUAL(move(outer, "file", inner), 0);
    end();
}

static void a_move_must_be_settled(void)
{
    begin();
    uint64_t other = limited_directory("other", 5000, 0), epoch = fs_quota_epoch(m.view);
    (void)ask(0, 200);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, inner, S("file"), other, S("a")), -ERR_BUSY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, inner, S("file"), other, S("a"), .settled = inner),
                    -ERR_BUSY);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_rename, ROOT, outer, S("inner"), other, S("a"), .settled = inner),
        -ERR_BUSY); /* a session has not voted */
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, outer, S("inner"), outer, S("inner")), 0);
    CU_ASSERT_EQUAL(fs_quota_epoch(m.view), epoch);
    CU_ASSERT_EQUAL(move(outer, "inner", other), 0);
    CU_ASSERT(fs_quota_epoch(m.view) > epoch && reserved(outer) == 0 && reserved(inner) == 0);
    (void)ask(0, 4000);
    file = machine_make(&m, ROOT, outer, "file", S_IFREG | 0644);
    CU_ASSERT_EQUAL(resize(1000), 0);
    CU_ASSERT_EQUAL(move(outer, "file", other), -ERR_QUOTA_HELD);
    CU_ASSERT_EQUAL(m.result.held_quota, other);
    end();
}

/* `padding` files make the tree too large to walk. */
static void links_stay_together(unsigned padding)
{
    begin();
    uint64_t other = limited_directory("other", 5000, 0);
    uint64_t a = machine_make(&m, ROOT, ROOT_INODE, "a", S_IFDIR | 0755);
    uint64_t b = machine_make(&m, ROOT, a, "b", S_IFDIR | 0755);
    uint64_t linked = machine_make(&m, ROOT, b, "f", S_IFREG | 0644);
    for (unsigned i = 0; i < padding; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", i);
        (void)machine_make(&m, ROOT, a, name, S_IFIFO | 0644);
    }
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, linked, other, S("g")), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, linked, a, S("g")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, linked, ROOT_INODE, S("g")), 0);
    CU_ASSERT_EQUAL(move(ROOT_INODE, "g", other), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(move(ROOT_INODE, "a", other), -ERR_CROSS_DEVICE); /* it counts inside */
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, b, S("f")), 0);
    CU_ASSERT_EQUAL(move(ROOT_INODE, "a", other), -ERR_CROSS_DEVICE); /* now outside */
    CU_ASSERT_EQUAL(move(ROOT_INODE, "g", b), 0);
    CU_ASSERT_EQUAL(move(ROOT_INODE, "a", other), 0);
    end();
}

static void no_move_separates_links(void)
{
    links_stay_together(0);
    links_stay_together(50000);
}

/* As the generations of a backup with cp -al. */
static void many_links_move_together(void)
{
    enum { FILES = 10, GENERATIONS = 200 };
    uint64_t files[FILES];
    char name[16];
    begin();
    uint64_t top = machine_make(&m, ROOT, ROOT_INODE, "top", S_IFDIR | 0755);
    for (unsigned generation = 0; generation < GENERATIONS; generation++) {
        (void)snprintf(name, sizeof name, "%u", generation);
        uint64_t dir = machine_make(&m, ROOT, top, name, S_IFDIR | 0755);
        for (unsigned i = 0; i < FILES; i++) {
            (void)snprintf(name, sizeof name, "%u", i);
            if (generation == 0)
                files[i] = machine_make(&m, ROOT, dir, name, S_IFREG | 0644);
            else
                CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, files[i], dir, S(name)), 0);
        }
    }
    CU_ASSERT_EQUAL(move(ROOT_INODE, "top", limited_directory("other", 5000, 0)), 0);
    end();
}

static void credit_is_reserved(void)
{
    begin();
    CU_ASSERT_EQUAL(ask(0, 1001).error, ERR_QUOTA);
    CU_ASSERT_EQUAL(ask(0, 200).bytes, 200 + 800 / 8);
    CU_ASSERT(reserved(inner) == 300 && reserved(outer) == 300);
    struct wire_caller caller = ROOT;
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, caller, file, SETATTR_SIZE, .size = 701),
                    -ERR_QUOTA_HELD);
    CU_ASSERT_EQUAL(m.result.held_quota, outer);
    CU_ASSERT_EQUAL(fs_next_credit_holder(m.view, outer, 0, 0), m.session);
    CU_ASSERT_EQUAL(fs_next_credit_holder(m.view, outer, 0, m.session), 0);
    CU_ASSERT_EQUAL(ask(250, 800).error, ERR_QUOTA_HELD); /* it has returned the rest */
    CU_ASSERT_EQUAL(reserved(outer), 250);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, .size_min = 200), 0);
    CU_ASSERT_EQUAL(reserved(outer), 50);
    CU_ASSERT_EQUAL(APPLY(&m, meta_credit, ROOT, ROOT_INODE, inner, 0, 1, 1), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(APPLY(&m, session_expire, m.session), 0);
    CU_ASSERT_EQUAL(reserved(outer), 0);
    end();
}

/* The client repeats it under the same number, when the credit is back. */
static void held_is_not_remembered(void)
{
    begin();
    (void)ask(0, 200);
    struct wire_caller first = ROOT, second = ROOT;
    second.lowest_unanswered = first.sequence;
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, first, file, SETATTR_SIZE, .size = 999),
                    -ERR_QUOTA_HELD);
    CU_ASSERT_EQUAL(APPLY(&m, meta_credit, second, ROOT_INODE, inner), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, first, file, SETATTR_SIZE, .size = 999), 0);
    end();
}

/* Q4 */
static void acknowledged_is_never_refused(void)
{
    struct bytes body = {0};
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    uint64_t dir = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, inner, S("d"), .number = dir), 0);
    CU_ASSERT_EQUAL(set_quota(outer, 1, 1, true), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, .size_min = 5000), 0);
    encode_meta_create(&body, &(struct msg_meta_create){.parent = dir, S("f"), .number = dir + 1});
    struct rec_change change = {MSG_meta_create, 1, bytes_slice(&body)};
    CU_ASSERT_EQUAL(APPLY(&m, meta_many, ROOT, {.count = 1, .items = &change}), 0);
    bytes_release(&body);
    end();
}

/* Q1 */
static void only_tighter_limits_need_a_pause(void)
{
    begin();
    uint64_t epoch = fs_quota_epoch(m.view);
    (void)ask(0, 200);
    CU_ASSERT_EQUAL(set_quota(ROOT_INODE, 1 << 20, 0, false), -ERR_BUSY);
    CU_ASSERT_EQUAL(set_quota(outer, 999, 4, false), -ERR_BUSY);
    CU_ASSERT_EQUAL(set_quota(inner, QUOTA_UNCHANGED, 100, false), -ERR_BUSY);
    CU_ASSERT_EQUAL(set_quota(inner, 0, 0, false), -ERR_BUSY);
    CU_ASSERT_EQUAL(APPLY(&m, quota_change, outer, 999, 4, S(""), 1, m.session - 1), -ERR_BUSY);
    CU_ASSERT_EQUAL(set_quota(outer, 2000, 0, false), 0);
    CU_ASSERT_EQUAL(set_quota(outer, 0, 0, false), 0);
    CU_ASSERT(fs_quota_epoch(m.view) == epoch && reserved(inner) == 300);
    machine_check(&m);
    CU_ASSERT_EQUAL(set_quota(inner, 100, 0, true), 0);
    CU_ASSERT(fs_quota_epoch(m.view) == m.index && reserved(inner) == 0);
    end();
}

static void quota_goes_with_its_directory(void)
{
    struct fs_quota q;
    begin();
    (void)ask(0, 200);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, inner, S("file")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rmdir, ROOT, outer, S("inner")), 0);
    CU_ASSERT(reserved(outer) == 0 && fs_next_quota(m.view, outer, &q) == -ERR_NO_ENTRY);
    machine_check(&m);
    /* An export is a new directory in the place of the old one. */
    CU_ASSERT_EQUAL(APPLY(&m, client_add, .client = {{0, 0, 0, 0, 0, 0, 0x80, 0, 0x80, 1}},
                          .name = S("web"), .path = S("/outer"), .parent = ROOT_INODE,
                          .dir = S("outer")),
                    0);
    CU_ASSERT(fs_next_quota(m.view, 0, &q) == 0 && export_of(q.dir) != 0 && q.limit.bytes == 1000);
    end();
}

/* The trash counts for no quota, so a restore must fit. A directory comes back with its own. */
static void restore_meets_quotas(void)
{
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("trash_keep"), S("1h")), 0);
    CU_ASSERT_EQUAL(resize(600), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, inner, S("file")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rmdir, ROOT, outer, S("inner")), 0);
    uint64_t other = machine_make(&m, ROOT, outer, "other", S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, other, SETATTR_SIZE, .size = 600), 0);
    machine_check(&m);
    CU_ASSERT_EQUAL(APPLY(&m, trash_restore, ROOT, ROOT_INODE, inner, outer, S("inner"), 2), 0);
    CU_ASSERT_EQUAL(APPLY(&m, trash_restore, ROOT, ROOT_INODE, file, inner, S("file"), 1),
                    -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, outer, S("other")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, trash_restore, ROOT, ROOT_INODE, file, inner, S("file"), 1), 0);
    CU_ASSERT(fs_quota_of(m.view, file) == inner && quota_get(m.view, inner).limit.bytes == 9000);
    end();
}

/* Q6: these sizes add up to 2^64. Were that 0, their holes could be filled under any limit. */
static void sparse_files_do_not_wrap_the_sum(void)
{
    struct fs_quota q;
    uint64_t last = 0;
    begin();
    CU_ASSERT_EQUAL(set_quota(outer, 0, 0, true), 0);
    CU_ASSERT_EQUAL(set_quota(inner, 0, 0, true), 0);
    for (unsigned n = 0; n < 128; n++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", n);
        last = machine_make(&m, ROOT, inner, name, S_IFREG | 0644);
        CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, last, SETATTR_SIZE, .size = 1ull << 57), 0);
    }
    CU_ASSERT_EQUAL(set_quota(outer, 1000, 0, true), 0);
    CU_ASSERT(fs_next_quota(m.view, 0, &q) == 0 && q.used.bytes == INT64_MAX);
    CU_ASSERT_EQUAL(resize(1), -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, last, SETATTR_SIZE, .size = 0), 0);
    end();
}

static uint64_t used_bytes(void)
{
    struct fs_quota q;
    machine_check(&m);
    return fs_next_quota(m.view, 0, &q) == 0 ? q.used.bytes : UINT64_MAX;
}

static void orphans_count_while_they_are_open(void)
{
    begin();
    struct rec_inode_ref ref = {file};
    uint64_t holders[] = {m.session, fs_sessions_end(m.fs)};
    CU_ASSERT(APPLY(&m, session_open, .client = {{9}}) == 0 && resize(600) == 0);
    m.holders = slice_of(holders, sizeof holders);
    CU_ASSERT(APPLY(&m, meta_unlink, ROOT, inner, S("file")) == 0 && used_bytes() == 600);
    CU_ASSERT(resize(1001) == -ERR_QUOTA_HELD && resize(1000) == 0 && used_bytes() == 1000);
    CU_ASSERT_EQUAL(APPLY(&m, orphan_release, m.session, {.count = 1, .items = &ref}), 0);
    CU_ASSERT_EQUAL(used_bytes(), 0); /* the other one may sleep, and only have read it */
    CU_ASSERT(fs_lacks_hold(m.view, holders[1], file));
    CU_ASSERT(APPLY(&m, orphan_hold, holders[1], file) == 0 && used_bytes() == 1000);
    CU_ASSERT(APPLY(&m, session_expire, holders[1]) == 0 && used_bytes() == 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, inner, .flags = OPEN_NAMELESS), 0);
    file = load_u64(m.result.body.data);
    CU_ASSERT(resize(1000) == 0 && used_bytes() == 1000);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rmdir, ROOT, outer, S("inner")), -ERR_NOT_EMPTY);
    CU_ASSERT(APPLY(&m, meta_link, ROOT, file, inner, S("f")) == 0 && used_bytes() == 1000);
    end();
}

/* Another session keeps the file, and nobody is charged for it. */
static void an_uncharged_orphan_must_fit(void)
{
    begin();
    uint64_t holder = fs_sessions_end(m.fs);
    CU_ASSERT(APPLY(&m, session_open, .client = {{9}}) == 0 && resize(600) == 0);
    m.holders = slice_of(&holder, sizeof holder);
    CU_ASSERT(APPLY(&m, meta_unlink, ROOT, inner, S("file")) == 0 && used_bytes() == 0);
    CU_ASSERT(resize(1001) == -ERR_QUOTA && resize(700) == 0);
    CU_ASSERT_EQUAL(ask(0, 301).error, ERR_QUOTA);
    CU_ASSERT_EQUAL(ask(0, 300).bytes, 300);
    end();
}

/* Q11: a mount that holds such a file has a stake, so a pause of the directory must ask it. */
static void a_file_is_below_each_ancestor(void)
{
    uint64_t reads = 0;
    begin();
    uint64_t beside = machine_make(&m, ROOT, outer, "beside", S_IFDIR | 0755);
    CU_ASSERT_TRUE(fs_counts_below(m.view, file, inner, &reads));
    CU_ASSERT_TRUE(fs_counts_below(m.view, file, outer, &reads));
    CU_ASSERT_TRUE(fs_counts_below(m.view, inner, inner, &reads));
    CU_ASSERT_FALSE(fs_counts_below(m.view, file, beside, &reads));
    CU_ASSERT_FALSE(fs_counts_below(m.view, outer, inner, &reads));
    end();
}

/* A gateway records its NFS clients in a full export, but cannot exceed the limit at will. */
static void a_gateway_has_spare_files(void)
{
    begin();
    uint64_t home = machine_make(&m, ROOT, ROOT_INODE, ".gateway", S_IFDIR | 0777);
    uint64_t nfs = machine_make(&m, ROOT, home, "nfs", S_IFDIR | 0777);
    CU_ASSERT_EQUAL(set_quota(ROOT_INODE, 0, 5, true), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("d")), -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, caller_of(&m, 7, 7), nfs, S("d")), -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, home, S("connections")), 0);
    unsigned made = 0;
    for (char name[16]; made < 20000; made++) {
        (void)snprintf(name, sizeof name, "%u", made);
        if (APPLY(&m, meta_mkdir, ROOT, nfs, S(name)) != 0)
            break;
    }
    CU_ASSERT_EQUAL(made, 16383);
    end();
}

CU_TestInfo quota_tests[] = {
    {"a_gateway_has_spare_files", a_gateway_has_spare_files},
    {"a_file_is_below_each_ancestor", a_file_is_below_each_ancestor},
    {"orphans_count_while_they_are_open", orphans_count_while_they_are_open},
    {"an_uncharged_orphan_must_fit", an_uncharged_orphan_must_fit},
    {"sparse_files_do_not_wrap_the_sum", sparse_files_do_not_wrap_the_sum},
    {"restore_meets_quotas", restore_meets_quotas},
    {"limits_are_exact", limits_are_exact},
    {"a_move_must_fit", a_move_must_fit},
    {"a_move_must_be_settled", a_move_must_be_settled},
    {"many_links_move_together", many_links_move_together},
    {"no_move_separates_links", no_move_separates_links},
    {"credit_is_reserved", credit_is_reserved},
    {"held_is_not_remembered", held_is_not_remembered},
    {"acknowledged_is_never_refused", acknowledged_is_never_refused},
    {"only_tighter_limits_need_a_pause", only_tighter_limits_need_a_pause},
    {"quota_goes_with_its_directory", quota_goes_with_its_directory},
    CU_TEST_INFO_NULL};
