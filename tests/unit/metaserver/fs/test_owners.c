/* Usage and limits of users and groups in the state machine. machine_check recounts them, also in
 * all other suites. Q10, Q12, Q13. */
#include "common/base/prng.h"
#include "metaserver/fs/quotas/owner_names.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { ANN = 1001, BOB = 1002, STAFF = 50, OTHERS = 60 };

static struct machine m;
static uint64_t dir, file; /* ann's, of the group staff */
#define ROOT          caller_of(&m, 0, 0)
#define AS_ANN        caller_of(&m, ANN, STAFF)
#define USER(id)      owner_of(0, OWNER_USER, id)
#define GROUP(id)     owner_of(0, OWNER_GROUP, id)
#define OWNERSHIP_ANN ownership_of(ANN, STAFF)

static int set_limit(uint64_t owner, uint64_t bytes, uint64_t files, bool is_paused)
{
    return APPLY(&m, quota_change, 0, bytes, files, .is_paused = is_paused,
                 .session_last = fs_sessions_end(m.fs) - 1, .owner = owner);
}

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    dir = machine_make(&m, ROOT, ROOT_INODE, "dir", S_IFDIR | 0777);
    file = machine_make(&m, AS_ANN, dir, "file", S_IFREG | 0666);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static int resize(uint64_t inode, uint64_t size)
{
    return APPLY(&m, meta_setattr, ROOT, inode, SETATTR_SIZE, .size = size, .by_handle = 1);
}

static int write_blocks(uint64_t inode, uint32_t blocks)
{
    struct wire_attr attr;
    CHECK(fs_get_attr(m.view, inode, &attr) == 0);
    struct rec_chunk_slot slot = {0, attr.chunk_generation, blocks, blocks * BLOCK_SIZE};
    return APPLY(&m, meta_commit, ROOT, inode, slot.length, INT64_MIN,
                 {.count = 1, .items = &slot});
}

static struct quota_amount used(uint64_t owner)
{
    return quota_used(owner_usage_get(m.view, owner).total);
}

static struct msg_meta_credit_r ask(uint64_t quota, uint64_t ownership, uint64_t owed,
                                    uint64_t need)
{
    struct msg_meta_credit_r r = {0};
    CU_ASSERT_EQUAL(APPLY(&m, meta_credit, ROOT, file, quota, owed, need != 0, need, ownership), 0);
    CU_ASSERT_EQUAL(decode_meta_credit_r(m.result.body, &r), 0);
    machine_check(&m);
    return r;
}

static void usage_follows_the_file(void)
{
    begin();
    CU_ASSERT_EQUAL(write_blocks(file, 3), 0);
    CU_ASSERT_EQUAL(resize(file, 1 << 20), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, ROOT, file, dir, S("link")), 0);
    CU_ASSERT(used(USER(ANN)).bytes == 1 << 20 && used(GROUP(STAFF)).files == 1);
    CU_ASSERT_EQUAL(owner_usage_get(m.view, USER(ANN)).total.stored_bytes, 3 * BLOCK_SIZE);
    CU_ASSERT_EQUAL(sums_get(m.view, ROOT_INODE).total.stored_bytes, 3 * BLOCK_SIZE);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_UID, .uid = BOB), 0);
    CU_ASSERT(used(USER(ANN)).files == 0 && used(USER(BOB)).bytes == 1 << 20);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("link")), 0);
    CU_ASSERT_EQUAL(used(USER(BOB)).files, 1);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("file")), 0);
    struct owner_usage bob = owner_usage_get(m.view, USER(BOB));
    CU_ASSERT(bob.total.files == 0 && bob.total.stored_bytes == 0);
    CU_ASSERT_EQUAL(bob.trash_bytes, 3 * BLOCK_SIZE);
    CU_ASSERT_EQUAL(sums_get(m.view, ROOT_INODE).total.stored_bytes, 0);
    end();
}

static void limits_have_defaults(void)
{
    struct msg_meta_statfs_r df = {.bytes_free = 1 << 20, .files_free = 1 << 20};
    begin();
    CU_ASSERT_EQUAL(set_limit(USER(0) | 1ull << 32, 1000, 0, true), -ERR_INVALID);
    CU_ASSERT_EQUAL(set_limit(USER(OWNER_DEFAULT), 1000, 2, false), -ERR_BUSY); /* the first */
    CU_ASSERT_EQUAL(set_limit(USER(OWNER_DEFAULT), 1000, 2, true), 0);
    CU_ASSERT_EQUAL(resize(file, 1001), -ERR_QUOTA);
    CU_ASSERT_EQUAL(resize(file, 1000), 0);
    CU_ASSERT_EQUAL(set_limit(USER(ANN), 3000, QUOTA_UNCHANGED, false), 0);
    CU_ASSERT_EQUAL(resize(file, 3001), -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, AS_ANN, dir, S("a")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, AS_ANN, dir, S("b")), -ERR_QUOTA); /* by the default */
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, AS_ANN, dir, .flags = OPEN_NAMELESS), -ERR_QUOTA);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, dir, slice_of(&"xyz"[i], 1)), 0);
    fs_quota_statfs(m.view, dir, OWNERSHIP_ANN, &df);
    CU_ASSERT(df.bytes_total == 3000 && df.bytes_free == 2000 && df.files_free == 0);
    CU_ASSERT_EQUAL(set_limit(USER(ANN), QUOTA_UNLIMITED, 0, false), 0);
    CU_ASSERT_EQUAL(resize(file, 1 << 30), 0);
    CU_ASSERT_EQUAL(set_limit(USER(ANN), 0, 0, false), 0);
    CU_ASSERT_EQUAL(resize(file, (1 << 30) + 1), -ERR_QUOTA);
    CU_ASSERT_EQUAL(set_limit(USER(OWNER_DEFAULT), 0, 0, false), 0);
    CU_ASSERT_FALSE(fs_limits_owners(m.fs));
    end();
}

static void groups_are_limited(void)
{
    begin();
    CU_ASSERT_EQUAL(resize(file, 2000), 0);
    CU_ASSERT_EQUAL(set_limit(GROUP(OTHERS), 1000, 1, true), 0);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_setattr, caller_of(&m, ANN, OTHERS), file, SETATTR_GID, .gid = OTHERS),
        -ERR_QUOTA);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_GID, .gid = OTHERS), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, AS_ANN, dir, S("a")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, dir, SETATTR_MODE | SETATTR_GID,
                          .mode = S_ISGID | 0777, .gid = OTHERS),
                    0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, AS_ANN, dir, S("b")), -ERR_QUOTA);
    end();
}

/* It is in the trash, too, and below no directory's quota. */
static void an_open_file_counts(void)
{
    uint8_t holder[8];
    begin();
    CU_ASSERT_EQUAL(set_limit(USER(ANN), 1000, 0, true), 0);
    CU_ASSERT_EQUAL(resize(file, 600), 0);
    store_u64(holder, m.session);
    m.holders = slice_of(holder, sizeof holder);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("file")), 0);
    m.holders = slice_of(NULL, 0);
    machine_check(&m);
    CU_ASSERT_EQUAL(used(USER(ANN)).bytes, 600);
    CU_ASSERT_EQUAL(resize(file, 1001), -ERR_QUOTA_HELD);
    CU_ASSERT_EQUAL(ask(0, OWNERSHIP_ANN, 0, 401).error, ERR_QUOTA_HELD);
    CU_ASSERT_EQUAL(APPLY(&m, session_close, m.session), 0);
    CU_ASSERT_EQUAL(used(USER(ANN)).files, 0);
    end();
}

static void credit_is_reserved_for_all(void)
{
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, quota_change, dir, 9000, 0, S("/dir"), 1, m.session), 0);
    CU_ASSERT_EQUAL(set_limit(GROUP(STAFF), 1000, 0, true), 0);
    CU_ASSERT_EQUAL(ask(dir, OWNERSHIP_ANN, 0, 200).bytes, 200 + 800 / 8);
    CU_ASSERT_EQUAL(ask(dir, ownership_of(BOB, STAFF), 0, 701).error, ERR_QUOTA_HELD);
    CU_ASSERT(m.result.held_quota == 0 && m.result.held_owners[OWNER_GROUP] == GROUP(STAFF));
    CU_ASSERT_EQUAL(fs_next_credit_holder(m.view, 0, GROUP(STAFF), 0), m.session);
    CU_ASSERT_EQUAL(fs_next_credit_holder(m.view, 0, GROUP(OTHERS), 0), 0);
    uint64_t others = ask(dir, ownership_of(BOB, OTHERS), 0, 500).bytes;
    /* Q12: the commit takes the credit that has paid, not that of the new owners. */
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_setattr, ROOT, file, SETATTR_UID | SETATTR_GID, .uid = BOB, .gid = OTHERS),
        0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, 200, .ownership = OWNERSHIP_ANN), 0);
    CU_ASSERT_EQUAL(owner_usage_get(m.view, USER(ANN)).reserved.bytes, 100);
    CU_ASSERT_EQUAL(owner_usage_get(m.view, USER(BOB)).reserved.bytes, others);
    CU_ASSERT_EQUAL(quota_get(m.view, dir).reserved.bytes, 100 + others);
    CU_ASSERT_EQUAL(APPLY(&m, meta_credit, ROOT, file, dir, 0, 1, 1, OWNERSHIP_ANN, .export_id = 1),
                    -ERR_INVALID);
    CU_ASSERT_EQUAL(APPLY(&m, session_close, m.session), 0);
    CU_ASSERT_EQUAL(owner_usage_get(m.view, GROUP(STAFF)).reserved.bytes, 0);
    end();
}

static void a_session_has_few_credits(void)
{
    struct msg_meta_credit_r r = {0};
    unsigned count = 0;
    begin();
    while (r.error == 0 && count < 5000) {
        struct wire_caller caller = ROOT;
        caller.lowest_unanswered = caller.sequence;
        CU_ASSERT_EQUAL(
            APPLY(&m, meta_credit, caller, file, 0, 0, 1, 1, ownership_of(++count, STAFF)), 0);
        CU_ASSERT_EQUAL(decode_meta_credit_r(m.result.body, &r), 0);
    }
    CU_ASSERT(r.error == ERR_BUSY && count == 1025);
    end();
}

static struct wire_caller forgetful(uint32_t uid)
{
    struct wire_caller caller = caller_of(&m, uid, STAFF);
    caller.lowest_unanswered = caller.sequence;
    return caller;
}

/* The state after the migration of metadata that had no counts of owners. */
static void forget_the_count(void)
{
    CHECK(fs_begin_batch(m.fs) == 0);
    row_remove(m.fs, key_of_u64(TABLE_OWNERS, USER(0)));
    row_remove(m.fs, key_of_u64(TABLE_OWNERS, GROUP(0)));
    m.fs->state.counted_below = 0;
    CHECK(fs_commit_batch(m.fs) == 0);
}

/* Q13: files on both sides of the cursor change between the steps. */
static void an_upgrade_counts_while_files_change(void)
{
    enum { FILES = 2500 };
    static uint64_t inodes[FILES];
    char name[16];
    struct prng prng;
    uint8_t holder[8];
    prng_init(&prng, 1);
    machine_start(&m, kv_mem_create());
    CU_ASSERT_EQUAL(
        APPLY(&m, cluster_init, .copies = 2, .shard_count = 8, .level = this_program.level_max), 0);
    forget_the_count();
    CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{1}}), 0);
    m.session = load_u64(m.result.body.data);
    dir = machine_make(&m, ROOT, ROOT_INODE, "dir", S_IFDIR | 0777);
    CU_ASSERT_EQUAL(APPLY(&m, quota_change, dir, 1ull << 40, 0, S("/dir"), 1, m.session), 0);
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        inodes[i] = machine_make(&m, forgetful(ANN + i % 2), dir, name, S_IFREG | 0666);
        CU_ASSERT_EQUAL(write_blocks(inodes[i], 1), 0);
    }
    store_u64(holder, m.session);
    m.holders = slice_of(holder, sizeof holder);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("0")), 0);
    CU_ASSERT_EQUAL(used(USER(ANN)).files, 0);
    CU_ASSERT_EQUAL(set_limit(USER(ANN), 1000, 0, true), -ERR_UNAVAILABLE);
    unsigned steps = 0;
    for (; fs_is_counting(m.fs); steps++) {
        for (unsigned n = 0; n < 60; n++) {
            unsigned i = (unsigned)prng_below(&prng, FILES);
            (void)snprintf(name, sizeof name, "%u", i);
            int status = n % 3 == 0 ? write_blocks(inodes[i], 2 + n)
                         : n % 3 == 1
                             ? APPLY(&m, meta_setattr, ROOT, inodes[i], SETATTR_UID, .uid = n)
                             : APPLY(&m, meta_unlink, ROOT, dir, S(name)); /* it stays open */
            CU_ASSERT(status == 0 || status == -ERR_NO_ENTRY);
        }
        machine_check(&m);
        CU_ASSERT_EQUAL(APPLY(&m, sweep, 0), 0);
    }
    CU_ASSERT_EQUAL(steps, 3);
    CU_ASSERT_EQUAL(used(GROUP(STAFF)).files, FILES);
    end();
}

static struct uuid node_key(uint8_t number)
{
    return (struct uuid){{[6] = 0x80, [8] = 0x80, [9] = number}};
}

static void add_node(uint8_t number, const char *name)
{
    CU_ASSERT_EQUAL(APPLY(&m, client_add, node_key(number), slice_str(name), CLIENT_VOLUMES,
                          S("/k8s"), ROOT_INODE, S("k8s")),
                    0);
    machine_check(&m);
}

static void remove_node(uint8_t number)
{
    CU_ASSERT_EQUAL(APPLY(&m, client_remove, node_key(number)), 0);
    machine_check(&m);
}

static void pods_have_only_the_limits_of_their_export(void)
{
    machine_start(&m, kv_mem_create());
    CU_ASSERT_EQUAL(
        APPLY(&m, cluster_init, .copies = 2, .shard_count = 8, .level = this_program.level_max), 0);
    CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{1}}), 0);
    m.session = load_u64(m.result.body.data);
    add_node(1, "a");
    CU_ASSERT_EQUAL(fs_find_name(m.view, ROOT_INODE, S("k8s"), &dir), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, dir, SETATTR_MODE, .mode = 0777), 0);
    file = machine_make(&m, AS_ANN, dir, "file", S_IFREG | 0666);
    CU_ASSERT_EQUAL(set_limit(USER(OWNER_DEFAULT), 1000, 0, true), 0);
    CU_ASSERT_EQUAL(set_limit(GROUP(STAFF), 2000, 0, false), 0);
    CU_ASSERT_EQUAL(resize(file, 3000), 0);
    CU_ASSERT_EQUAL(owner_limit_in_force(m.view, USER(ANN)).limit.bytes, 1000);
    uint64_t of_export = owner_of(export_of(dir), OWNER_USER, OWNER_DEFAULT);
    CU_ASSERT_EQUAL(set_limit(of_export, 4000, 0, false), 0);
    CU_ASSERT_EQUAL(resize(file, 4001), -ERR_QUOTA);
    CU_ASSERT_EQUAL(set_limit(of_export, 0, 0, false), 0);
    add_node(2, "b");
    add_node(3, "b"); /* a repeat adds no key */
    remove_node(1);
    remove_node(1);
    CU_ASSERT_EQUAL(resize(file, 5000), 0);
    CU_ASSERT_EQUAL(APPLY(&m, client_remove, node_key(2)), 0);
    CU_ASSERT_TRUE(m.result.owner_limit_changed); /* the leader recalls all credit */
    CU_ASSERT_EQUAL(resize(file, 5001), -ERR_QUOTA);
    end();
}

static int report(uint64_t owner, const char *name)
{
    struct rec_owner_name n = {.owner = owner, .name = slice_str(name)};
    return APPLY(&m, owner_names_report, {.count = 1, .items = &n});
}

/* All zero if there is none. */
static struct rec_owner_name name_of(uint64_t owner)
{
    struct rec_owner_name n = {.owner = 0};
    struct row_key key = key_of_u64(TABLE_OWNER_NAMES, owner);
    struct slice value;
    if (row_get(m.view, key, &value) == 0)
        CU_ASSERT_EQUAL(owner_name_unpack(key_slice(&key), value, &n), 0);
    return n;
}

static void a_name_remembers_its_change(void)
{
    begin();
    CU_ASSERT(report(USER(ANN), "ann") == 0 && report(USER(ANN), "ann") == 0);
    CU_ASSERT(slice_equal(name_of(USER(ANN)).name, S("ann")) && name_of(USER(ANN)).changed_ns == 0);
    CU_ASSERT(report(USER(ANN), "eve") == 0 && report(USER(ANN), "eve") == 0);
    CU_ASSERT(slice_equal(name_of(USER(ANN)).former, S("ann")) &&
              name_of(USER(ANN)).changed_ns != 0);
    CU_ASSERT_EQUAL(name_of(GROUP(ANN)).owner, 0);

    struct bytes raw = {0};
    put_rec_owner_name(&raw, &(struct rec_owner_name){.owner = USER(ANN), .name = S("eve")});
    struct msg_owner_names_report again = {.names = {.count = 1, .raw = bytes_slice(&raw)}};
    int64_t seen_ns = name_of(USER(ANN)).seen_ns, hour_ns = INT64_C(3600000000000);
    CU_ASSERT(seen_ns != 0 && !owner_names_have_news(m.view, &again, seen_ns + hour_ns));
    CU_ASSERT(owner_names_have_news(m.view, &again, seen_ns + 7 * hour_ns));
    bytes_release(&raw);
    end();
}

static void hostile_names_are_refused(void)
{
    static const char *const names[] = {
        "",     "-oQ",      "a b",
        "a,b",  "a\nBcc:x", "\033[2J",
        "<b>",  "a\"",      "1502",
        "root", "default",  "a234567890123456789012345678901234567890123456789012345678901234"};
    struct rec_owner_name two[] = {{.owner = owner_of(1, OWNER_USER, ANN), .name = S("ann")},
                                   {.owner = USER(BOB), .name = S("bob")}};
    struct rec_owner_name dated = {.owner = USER(ANN), .name = S("ann"), .changed_ns = 1};
    begin();
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        CU_ASSERT_EQUAL(report(USER(ANN), names[i]), -ERR_INVALID);
    CU_ASSERT_EQUAL(report(USER(0), "ann"), -ERR_INVALID);
    CU_ASSERT_EQUAL(report(USER(OWNER_DEFAULT), "ann"), -ERR_INVALID);
    CU_ASSERT_EQUAL(APPLY(&m, owner_names_report, {.count = 2, .items = two}), -ERR_INVALID);
    CU_ASSERT_EQUAL(APPLY(&m, owner_names_report, {.count = 1, .items = &dated}), -ERR_INVALID);
    end();
}

static void an_export_has_a_limit_of_names(void)
{
    struct rec_owner_name many[OWNER_REPORT_MAX + 1];
    uint32_t id = 0;
    begin();
    while (id <= OWNER_NAMES_EXPORT_MAX) {
        for (unsigned i = 0; i < OWNER_REPORT_MAX; i++)
            many[i] =
                (struct rec_owner_name){.owner = owner_of(1, OWNER_USER, ++id), .name = S("x")};
        CU_ASSERT_EQUAL(APPLY(&m, owner_names_report, {.count = OWNER_REPORT_MAX, .items = many}),
                        0);
    }
    many[OWNER_REPORT_MAX] = many[0];
    CU_ASSERT_EQUAL(APPLY(&m, owner_names_report, {.count = OWNER_REPORT_MAX + 1, .items = many}),
                    -ERR_INVALID);
    CU_ASSERT(name_of(owner_of(1, OWNER_USER, OWNER_NAMES_EXPORT_MAX)).owner != 0);
    CU_ASSERT(name_of(owner_of(1, OWNER_USER, OWNER_NAMES_EXPORT_MAX + 1)).owner == 0);
    CU_ASSERT(report(USER(ANN), "ann") == 0 && name_of(USER(ANN)).owner != 0);
    CU_ASSERT(report(owner_of(2, OWNER_USER, ANN), "ann") == 0 &&
              name_of(owner_of(2, OWNER_USER, ANN)).owner != 0);
    end();
}

CU_TestInfo owner_tests[] = {
    {"pods_have_only_the_limits_of_their_export", pods_have_only_the_limits_of_their_export},
    {"usage_follows_the_file", usage_follows_the_file},
    {"limits_have_defaults", limits_have_defaults},
    {"groups_are_limited", groups_are_limited},
    {"an_open_file_counts", an_open_file_counts},
    {"credit_is_reserved_for_all", credit_is_reserved_for_all},
    {"a_session_has_few_credits", a_session_has_few_credits},
    {"an_upgrade_counts_while_files_change", an_upgrade_counts_while_files_change},
    {"a_name_remembers_its_change", a_name_remembers_its_change},
    {"hostile_names_are_refused", hostile_names_are_refused},
    {"an_export_has_a_limit_of_names", an_export_has_a_limit_of_names},
    CU_TEST_INFO_NULL,
};
