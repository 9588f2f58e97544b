/* The check of all invariants: each planted damage is found and named, whatever the size of the
 * ranges, and a sound state has no finding. */
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include "metaserver/fs/check/fs_check.h"
#include "metaserver/fs/db/kv.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { TEXTS_MAX = 16 };

static struct machine m;
static struct {
    unsigned count;
    char items[TEXTS_MAX][240];
} texts;

static void keep(void *arg, const char *text)
{
    (void)arg;
    if (texts.count < TEXTS_MAX)
        snprintf(texts.items[texts.count++], sizeof texts.items[0], "%s", text);
}

static struct fs_check_counts check_in_ranges(uint64_t inodes_at_once, unsigned findings_max)
{
    struct fs_check_options options = {
        .inodes_at_once = inodes_at_once, .findings_max = findings_max, .finding = keep};
    struct fs_check_counts counts = {.findings = 0};
    texts.count = 0;
    CU_ASSERT_EQUAL(fs_check_view(m.view, &options, &counts), 0);
    return counts;
}

/* Inodes: 1 root, 2 directory, 3 file with two chunks, 4 link, 5 directory in the directory. */
static void build(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    struct rec_chunk_slot slots[] = {{.index = 0, .generation = 1}, {.index = 2, .generation = 1}};
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, caller_of(&m, 0, 0), ROOT_INODE, S("subdir"), 0755), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, caller_of(&m, 0, 0), 2, S("file"), 0644, 0), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, caller_of(&m, 0, 0), 2, S("link"), S("to")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, caller_of(&m, 0, 0), 2, S("inner"), 0755), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, caller_of(&m, 0, 0), 3, 5, S("second")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, caller_of(&m, 0, 0), 3, 3 * CHUNK_SIZE, INT64_MIN,
                          {.count = 2, .items = slots}),
                    0);
    machine_check(&m);
}

static void a_sound_state_is_counted(void)
{
    build();
    for (uint64_t ranges = 0; ranges < 7; ranges++) {
        struct fs_check_counts c = check_in_ranges(ranges, 0);
        CU_ASSERT_EQUAL(c.findings, 0);
        CU_ASSERT_EQUAL(c.directories, 3);
        CU_ASSERT_EQUAL(c.files, 1);
        CU_ASSERT_EQUAL(c.links, 1);
        CU_ASSERT_EQUAL(c.names, 5);
        CU_ASSERT_EQUAL(c.chunks, 2);
        CU_ASSERT_EQUAL(c.file_bytes, 3 * CHUNK_SIZE);
        CU_ASSERT_EQUAL(c.sessions, 1);
        CU_ASSERT_EQUAL(c.index, m.index);
    }
    machine_stop(&m);
}

/* ---- damage ---- */

static void drop_name(void)
{
    struct dentry d;
    CHECK(dentry_find(m.view, 2, S("link"), &d) == 0);
    dentry_remove(m.fs, 2, d.cookie);
}

static void drop_inode(void)
{
    row_remove(m.fs, key_of_u64(TABLE_INODES, 3));
}

static void drop_target(void)
{
    row_remove(m.fs, key_of_u64(TABLE_LINKS, 4));
}

static void wrong_nlink(void)
{
    struct inode i;
    CHECK(inode_get(m.view, 3, &i) == 0);
    i.nlink = 7;
    inode_put(m.fs, &i);
}

static void drop_slot(void)
{
    row_remove(m.fs, key_of_chunk(3, 2));
}

static void wrong_blocks(void)
{
    slot_put(m.fs, 3, &(struct rec_chunk_slot){.index = 2, .generation = 1, .blocks = 9});
}

/* 2 lies in 5, which lies in 2. */
static void ring_of_directories(void)
{
    struct dentry d;
    struct inode i;
    CHECK(dentry_find(m.view, ROOT_INODE, S("subdir"), &d) == 0 && inode_get(m.view, 2, &i) == 0);
    dentry_remove(m.fs, ROOT_INODE, d.cookie);
    dentry_put(m.fs, 5, d.cookie, 2, i.mode, S("subdir"));
    i.parent = 5;
    inode_put(m.fs, &i);
}

static void unreadable_inode(void)
{
    row_put(m.fs, key_of_u64(TABLE_INODES, 4), S("x"));
}

static void unwanted_copies(void)
{
    struct inode i;
    CHECK(inode_get(m.view, 3, &i) == 0);
    i.layout = 4;
    inode_put(m.fs, &i);
}

static void wrong_counter(void)
{
    m.fs->state.file_bytes++;
}

static void living_garbage(void)
{
    uint8_t row[17] = {3, [12] = 1, [16] = 1};
    m.fs->state.garbage_next++;
    m.fs->state.garbage_count++;
    row_put(m.fs, key_of_u64(TABLE_DELETED, 1), slice_of(row, sizeof row));
}

static void unreadable_job(void)
{
    row_put(m.fs, key_of_u64(TABLE_JOBS, 1), S("x"));
}

/* They are of different targets in the log; a bit has flipped since. */
static void shared_drain(void)
{
    struct job j = {
        .number = 1, .kind = JOB_DRAIN, .state = JOB_RUNNING, .target_count = 1, .targets = {9}};
    job_put(m.fs, &j);
    j.number = 2;
    job_put(m.fs, &j);
}

static void unreadable_policy(void)
{
    struct row_key key = key_of_table(TABLE_POLICY);
    key_add(&key, S("unknown"));
    row_put(m.fs, key, S("1"));
}

static void stray_order(void)
{
    row_put(m.fs, key_of_pair(TABLE_ORDER, 0, ~UINT64_C(7)), S(""));
}

static void stray_prefix(void)
{
    uint8_t number[8] = {7};
    row_put(m.fs, key_of_u64(TABLE_PREFIXES, 9), slice_of(number, sizeof number));
}

static void stray_mark(void)
{
    uint8_t sequence[8] = {1};
    row_put(m.fs, key_of_pair(TABLE_MARKS, UINT64_MAX, 3), slice_of(sequence, sizeof sequence));
}

static void stray_reader(void)
{
    row_put(m.fs, key_of_pair(TABLE_READERS, 7, 9), S(""));
}

static void unreadable_sweep(void)
{
    row_put(m.fs, key_of_table(TABLE_SWEEP), S("x"));
}

static void wrong_usage(void)
{
    owner_usage_add(m.fs, owner_of(0, OWNER_USER, 7), (struct owner_usage){.total.files = 1});
}

static void wrong_class(void)
{
    export_usage_add(m.fs, (struct export_change){.export_id = 1, .by.inodes = {1}});
}

static void stray_volume_key(void)
{
    export_usage_add(m.fs, (struct export_change){1, {.volume_keys = 1}});
}

static void unreadable_limit(void)
{
    row_put(m.fs, key_of_u64(TABLE_OWNER_LIMITS, 7), S("x"));
}

static void unreadable_name(void)
{
    row_put(m.fs, key_of_u64(TABLE_OWNER_NAMES, 7), S("x"));
}

static void stray_event(void)
{
    row_put(m.fs, key_of_u64(TABLE_AUDIT, 7), S("x"));
}

/* Its value grows beyond what a string of a message holds. */
static void grow_row(struct row_key key)
{
    static uint8_t grown[2 * UINT16_MAX];
    struct slice value;
    CHECK(row_get(m.view, key, &value) == 0);
    memcpy(grown, value.data, value.size);
    CHECK(fs_begin_batch(m.fs) == 0);
    row_put(m.fs, key, slice_of(grown, sizeof grown));
    CHECK(fs_commit_batch(m.fs) == 0 && fs_view_renew(m.view) == 0);
}

static void too_long_name_is_damage(void)
{
    struct dentry d;
    build();
    CHECK(dentry_find(m.view, 2, S("link"), &d) == 0);
    grow_row(key_of_pair(TABLE_NAMES, 2, d.cookie));
    CU_ASSERT_EQUAL(ASK(&m, meta_readdir, caller_of(&m, 0, 0), 2, .bytes_max = 4096), -ERR_CORRUPT);
    CU_ASSERT(check_in_ranges(0, 0).findings > 0);
    machine_stop(&m);
}

static void too_long_link_target_is_damage(void)
{
    build();
    grow_row(key_of_u64(TABLE_LINKS, 4));
    CU_ASSERT_EQUAL(ASK(&m, meta_readlink, caller_of(&m, 0, 0), 4), -ERR_CORRUPT);
    CU_ASSERT(check_in_ranges(0, 0).findings > 0);
    machine_stop(&m);
}

static bool is_told(const char *text)
{
    for (unsigned i = 0; i < texts.count; i++)
        if (strstr(texts.items[i], text))
            return true;
    return false;
}

static void each_damage_is_named(void)
{
    static const struct {
        void (*plant)(void);
        const char *text;
    } damages[] = {
        {drop_name, "inode 4: nlink 1, 0 directory entries"},
        {drop_inode, "leads to 3: missing"},
        {drop_target, "symbolic link 4: no target"},
        {wrong_nlink, "inode 3: nlink 7, 2 directory entries"},
        {drop_slot, "inode 3: 1 chunk slots, total 2"},
        {wrong_blocks, "inode 3: 0 blocks with data, its chunks have 9"},
        {ring_of_directories, "directory 5: no path to the root"},
        {unreadable_inode, "inode 4: unreadable"},
        {unwanted_copies, "inode 3: no shard table is being formed for 4 replicas"},
        {wrong_counter, "counters: "},
        {living_garbage, "names a living chunk"},
        {unreadable_job, "jobs: a row is unreadable"},
        {shared_drain, "jobs 1 and 2 drain target 9"},
        {unreadable_policy, "policy: a row is unreadable"},
        {stray_order, "snapshot 7: listed in a lane"},
        {stray_prefix, "prefix 9: unreadable, or of no snapshot"},
        {stray_mark, "mark of inode 3: unreadable, or of no session"},
        {stray_reader, "their lists differ from the saved rows"},
        {unreadable_sweep, "the sweep of saved rows"},
        {wrong_usage, "users and groups: their usage differs"},
        {wrong_class, "exports: their inodes by disk class differ"},
        {stray_volume_key, "exports: their keys for volumes differ"},
        {unreadable_limit, "limit of owner 7: unreadable"},
        {unreadable_name, "name of owner 7: unreadable"},
        {stray_event, "audit log: event 7"},
    };
    for (unsigned i = 0; i < sizeof damages / sizeof damages[0]; i++) {
        build();
        CHECK(fs_begin_batch(m.fs) == 0);
        damages[i].plant();
        CHECK(fs_commit_batch(m.fs) == 0 && fs_view_renew(m.view) == 0);
        unsigned findings = check_in_ranges(0, 0).findings;
        CU_ASSERT_TRUE(findings > 0);
        for (uint64_t ranges = 0; ranges < 6; ranges++) {
            CU_ASSERT_EQUAL(check_in_ranges(ranges, 0).findings, findings);
            if (!is_told(damages[i].text))
                printf("# not told: %s\n", damages[i].text);
            CU_ASSERT_TRUE(is_told(damages[i].text));
        }
        struct err_text why = {""};
        CU_ASSERT_EQUAL(fs_check(m.fs, m.view, 0, &why), -ERR_CORRUPT);
        machine_stop(&m);
    }
}

static bool never(void *arg)
{
    (void)arg;
    return false;
}

static void it_ends_at_the_limit_and_when_told(void)
{
    struct fs_check_options options = {.go_on = never};
    struct fs_check_counts counts;
    build();
    for (unsigned i = 0; i < 5000; i++) {
        char name[16];
        snprintf(name, sizeof name, "f%u", i);
        CU_ASSERT_EQUAL_FATAL(
            APPLY(&m, meta_create, caller_of(&m, 0, 0), ROOT_INODE, S(name), 0644, 0), 0);
    }
    CU_ASSERT_EQUAL(fs_check_view(m.view, &options, &counts), -ERR_CANCELLED);
    CHECK(fs_begin_batch(m.fs) == 0);
    for (uint64_t number = 10; number < 20; number++)
        row_remove(m.fs, key_of_u64(TABLE_INODES, number));
    CHECK(fs_commit_batch(m.fs) == 0 && fs_view_renew(m.view) == 0);
    counts = check_in_ranges(100, 4);
    CU_ASSERT_EQUAL(counts.findings, 4);
    CU_ASSERT_TRUE(counts.is_broken_off);
    machine_stop(&m);
}

static void end_by_damage(void)
{
    _exit(3);
}

/* Every third page of what is open is zeros. */
static void spoil(const char *dir)
{
    static const uint8_t zeros[4096];
    char path[100];
    CHECK(snprintf(path, sizeof path, "%s/data.mdb", dir) < 100);
    FILE *file = fopen(path, "r+b");
    CHECK(file != NULL && fseek(file, 0, SEEK_END) == 0);
    for (long at = 2 * 4096, end = ftell(file); at < end; at += 3 * 4096)
        CHECK(fseek(file, at, SEEK_SET) == 0 && fwrite(zeros, sizeof zeros, 1, file) == 1);
    CHECK(fclose(file) == 0);
}

static int read_spoilt(const char *dir, uint64_t last)
{
    struct kv *kv;
    kv_lmdb_catch_damage(end_by_damage);
    CHECK(kv_lmdb_open(dir, 64 << 20, &kv) == 0);
    machine_start(&m, kv);
    spoil(dir);
    for (uint64_t inode = ROOT_INODE; inode <= last; inode++)
        (void)ASK(&m, meta_getattr, caller_of(&m, 0, 0), inode);
    return 0;
}

/* R19: a process that served on would answer with errors until the operator restarts it; ended, it
 * builds its database anew. */
static void spoilt_pages_end_the_process(void)
{
    char dir[64], name[32];
    uint64_t last = 0;
    int status = -1;
    machine_start(&m, lmdb_in_new_dir(dir));
    machine_init_cluster(&m);
    for (unsigned i = 0; i < 2000; i++) {
        CHECK(snprintf(name, sizeof name, "name%u", i) > 0);
        last = machine_make(&m, caller_of(&m, 0, 0), ROOT_INODE, name, S_IFREG | 0644);
    }
    machine_stop(&m);
    pid_t child = fork();
    if (child == 0)
        _exit(read_spoilt(dir, last));
    CU_ASSERT_EQUAL(waitpid(child, &status, 0), child);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 3);
    remove_dir(dir);
}

/* A reader is preempted at its first look at LMDB's two meta pages, for which it has its id. */
static struct {
    struct kv *kv;
    void *meta_pages;
    size_t size;
    uint8_t commits;
} preemption;

static void commit_twice(int signal_number)
{
    struct kv *kv = preemption.kv;
    struct kv_view *writer;
    (void)signal_number;
    CHECK(mprotect(preemption.meta_pages, preemption.size, PROT_READ) == 0);
    for (unsigned i = 0; i < 2; i++) {
        preemption.commits++;
        CHECK(kv->ops->begin(kv, &writer) == 0);
        CHECK(kv->ops->put(kv, slice_str("key"), slice_of(&preemption.commits, 1)) == 0);
        CHECK(kv->ops->commit(kv) == 0);
    }
}

static void *map_of_database(const char *dir)
{
    char line[512];
    uintptr_t start = 0;
    FILE *maps = fopen("/proc/self/maps", "r");
    while (start == 0 && fgets(line, sizeof line, maps))
        if (strstr(line, dir) && strstr(line, "/data.mdb"))
            start = strtoul(line, NULL, 16);
    CHECK(fclose(maps) == 0 && start != 0);
    return (void *)start;
}

/* R31: else a metaserver under load would rebuild a sound database. */
static void a_preempted_reader_sees_no_damage(void)
{
    char dir[64];
    struct kv *kv = preemption.kv = lmdb_in_new_dir(dir);
    struct kv_view *reader;
    struct slice value;
    struct sigaction before;
    CHECK(kv->ops->read_begin(kv, &reader) == 0);
    preemption.meta_pages = map_of_database(dir);
    preemption.size = 2 * (size_t)sysconf(_SC_PAGESIZE);
    CHECK(sigaction(SIGSEGV, &(struct sigaction){.sa_handler = commit_twice}, &before) == 0);
    CHECK(mprotect(preemption.meta_pages, preemption.size, PROT_NONE) == 0);
    int status = kv->ops->read_renew(reader);
    CHECK(sigaction(SIGSEGV, &before, NULL) == 0);
    CU_ASSERT_EQUAL(status, 0);
    CU_ASSERT(kv->ops->get(reader, slice_str("key"), &value) == 0 && value.data[0] == 2);
    kv->ops->read_end(reader);
    kv->ops->destroy(kv);
    remove_dir(dir);
}

CU_TestInfo check_tests[] = {
    {"a_preempted_reader_sees_no_damage", a_preempted_reader_sees_no_damage},
    {"spoilt_pages_end_the_process", spoilt_pages_end_the_process},
    {"a_sound_state_is_counted", a_sound_state_is_counted},
    {"each_damage_is_named", each_damage_is_named},
    {"too_long_name_is_damage", too_long_name_is_damage},
    {"too_long_link_target_is_damage", too_long_link_target_is_damage},
    {"it_ends_at_the_limit_and_when_told", it_ends_at_the_limit_and_when_told},
    CU_TEST_INFO_NULL};
