/* Classes of disks in the state machine (docs/internals/replicas.md, "Classes of disks"). */
#include "common/base/level.h"
#include "metaserver/fs/chunks/layout_job_walk.h"
#include "metaserver/fs/restore/restore.h"
#include "tests/unit/metaserver/fs/cluster.h"

#define ROOT        caller_of(&m, 0, 0)
#define USER        caller_of(&m, 100, 100)
#define SSD(copies) layout_of(CLASS_SSD, copies)

enum { REQUEST_DEFAULT = 1 + CLASS_DEFAULT, REQUEST_SSD = 1 + CLASS_SSD, FIRST_SSD = TARGETS + 1 };

static int enlist_in(uint32_t number, uint64_t incarnation, uint8_t disk_class)
{
    char name[16];
    CHECK(snprintf(name, sizeof name, "c%u", number) > 0);
    return APPLY(&m, target_register, .uuid = {{(uint8_t)number}}, .incarnation = incarnation,
                 .name = slice_str(name), .address = S("a:1"), .host = slice_str(name),
                 .disk_class = disk_class);
}

/* Six disks of the default class, and two SSDs. */
static void begin(void)
{
    machine_start(&m, kv_mem_create());
    form(1);
    for (uint32_t i = FIRST_SSD; i < FIRST_SSD + 2; i++)
        CU_ASSERT_EQUAL(enlist_in(i, 1, CLASS_SSD), 0);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static int set(struct wire_caller c, uint64_t inode, uint8_t copies, uint8_t disks)
{
    return APPLY(&m, meta_set_copies, c, inode, copies, disks);
}

static uint8_t layout_at(uint64_t inode)
{
    struct wire_attr a = {0};
    CU_ASSERT_EQUAL(fs_get_attr(m.view, inode, &a), 0);
    return a.layout;
}

static uint64_t file_with_a_chunk(uint64_t parent, const char *name)
{
    struct rec_chunk_slot slot = {.generation = 1, .blocks = 1, .length = 10};
    uint64_t file = machine_make(&m, ROOT, parent, name, S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, 10, INT64_MIN, {.count = 1, .items = &slot}),
                    0);
    return file;
}

static uint64_t freeable(unsigned disk_class)
{
    struct fs_status status;
    fs_get_status(m.fs, &status);
    return status.trash_freeable[disk_class];
}

static void a_request_changes_what_it_names(void)
{
    begin();
    uint64_t dir = machine_make(&m, ROOT, ROOT_INODE, "d", S_IFDIR | 0777);
    CU_ASSERT_EQUAL(set(ROOT, dir, 0, REQUEST_SSD), 0);
    uint64_t own = machine_make(&m, USER, dir, "own", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(layout_at(own), SSD(1));
    CU_ASSERT_EQUAL(set(USER, own, 0, REQUEST_DEFAULT), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(set(ROOT, own, 0, 1 + CLASS_COUNT), -ERR_INVALID);
    CU_ASSERT_EQUAL(set(USER, own, 2, 0), 0);
    CU_ASSERT_EQUAL(layout_at(own), SSD(2));
    CU_ASSERT_TRUE(layout_set_has(fs_layouts_wanted(m.fs), SSD(2)));
    CU_ASSERT_EQUAL(set(ROOT, own, 0, REQUEST_DEFAULT), 0);
    CU_ASSERT_EQUAL(layout_at(own), 2);
    CU_ASSERT_TRUE(layout_set_has(fs_layouts_unused(m.fs), SSD(2)));
    end();
}

static void a_disk_keeps_its_class(void)
{
    begin();
    CU_ASSERT_EQUAL(enlist_in(FIRST_SSD + 2, 1, CLASS_COUNT), -ERR_INVALID);
    CU_ASSERT_EQUAL(enlist_in(FIRST_SSD, 2, CLASS_HDD), 0);
    CU_ASSERT_EQUAL(shard_table_target(fs_shard_table(m.fs), FIRST_SSD)->disk_class, CLASS_SSD);
    end();
}

static void the_root_frees_its_first_class(void)
{
    begin();
    CU_ASSERT_EQUAL(set(ROOT, ROOT_INODE, 2, REQUEST_SSD), 0);
    CU_ASSERT_EQUAL(set(ROOT, ROOT_INODE, 1, 0), 0);
    CU_ASSERT_TRUE(layout_set_has(fs_layouts_unused(m.fs), SSD(2)));
    CU_ASSERT_EQUAL(APPLY(&m, shards_unform, .layout = SSD(1), .index = m.index), -ERR_INVALID);
    CU_ASSERT_EQUAL(APPLY(&m, shards_unform, .layout = 1, .index = m.index), 0);
    CU_ASSERT_PTR_NULL(fs_shard_table(m.fs)->shards[1]);
    end();
}

static void a_moved_file_is_trash_of_its_new_class(void)
{
    struct layout_job_item item;
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("trash_keep"), S("1h")), 0);
    uint64_t file = file_with_a_chunk(ROOT_INODE, "f");
    CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_COPIES, .inode = file, .disks = REQUEST_SSD),
                    0);
    uint32_t job = started().job;
    CU_ASSERT_EQUAL(layout_job_look(m.view, file, &item), 0);
    CU_ASSERT_EQUAL(
        APPLY(&m, layout_job_begin, job, file, item.attr.chunk_generation, item.attr.data_version),
        0);
    machine_check(&m);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_end, job, file,
                          item.attr.chunk_generation + FS_MOVE_STEP - 1, 1, item.attr.data_version),
                    0);
    CU_ASSERT_EQUAL(layout_at(file), SSD(1));
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, ROOT_INODE, S("f")), 0);
    CU_ASSERT_TRUE(freeable(CLASS_SSD) > 0 && freeable(CLASS_DEFAULT) == 0);
    end();
}

static int permit_error(uint64_t session, uint64_t inode, uint8_t layout)
{
    struct rec_permit_request request = {{.inode = inode, .generation = 1}, layout, session};
    struct msg_permit_get_r r;
    struct rec_permit permit = {0};
    CU_ASSERT_EQUAL_FATAL(ASK(&m, permit_get, {.count = 1, .items = &request}), 0);
    CU_ASSERT_FATAL(decode_permit_get_r(bytes_slice(&m.out), &r) == 0 &&
                    rec_permit_next(&r.permits.raw, &permit));
    return (int)permit.error;
}

/* S50: a removed file does not tell which class its chunks must have. */
static void a_tenant_keeps_to_its_classes(void)
{
    const struct uuid id = {{0, 0, 0, 0, 0, 0, 0x80, 0, 0x80, 2, 1}};
    struct msg_session_open_r s;
    struct fs_client c;
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, client_add, id, S("web"), 0, S("/web"), ROOT_INODE, S("web")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{9}}, .name = S("s"), .owner = id), 0);
    CU_ASSERT_FATAL(decode_session_open_r(m.result.body, &s) == 0 &&
                    fs_find_client(m.view, &id, &c) == 0);
    uint64_t file = machine_make(&m, ROOT, c.root, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, c.root, S("f")), 0);
    CU_ASSERT_EQUAL(permit_error(s.session, file, 1), 0);
    CU_ASSERT_EQUAL(permit_error(s.session, file, SSD(1)), ERR_STALE_HANDLE);
    uint64_t dir = machine_make(&m, ROOT, c.root, "fast", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(set(ROOT, dir, 0, REQUEST_SSD), 0);
    CU_ASSERT_EQUAL(permit_error(s.session, file, SSD(1)), 0);
    end();
}

#define TESTS(T)                       \
    T(a_request_changes_what_it_names) \
    T(a_disk_keeps_its_class)          \
    T(a_tenant_keeps_to_its_classes)   \
    T(the_root_frees_its_first_class)  \
    T(a_moved_file_is_trash_of_its_new_class)

CU_TestInfo class_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
