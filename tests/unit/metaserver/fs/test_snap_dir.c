/* What users and operators do with a snapshot: SNAP_DIR, a restore, and an in-place unfreeze. */
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
static uint64_t top;

#define ROOT caller_of(&m, 0, 0)

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    top = machine_make(&m, ROOT, ROOT_INODE, "top", S_IFDIR | 0755);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

/* All zero if there is no such name. */
static struct wire_attr find(uint64_t dir, const char *name)
{
    struct msg_meta_entry_r r = {0};
    if (ASK(&m, meta_lookup, ROOT, dir, S(name)) == 0)
        CU_ASSERT_EQUAL(decode_meta_entry_r(bytes_slice(&m.out), &r), 0);
    return r.attr;
}

static uint64_t enter(uint64_t dir, const char *name)
{
    return find(find(dir, SNAP_DIR).inode, name).inode;
}

static uint64_t take(uint64_t dir, const char *name)
{
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, snapshot_take, dir, S(name), S("/"), 1, 1, m.session), 0);
    uint64_t number = m.result.snapshot_epoch;
    CU_ASSERT_EQUAL(APPLY(&m, unflushed_clear, .snapshot = number), 0);
    return number;
}

static void set_mode(uint64_t inode, uint32_t mode)
{
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, inode, SETATTR_MODE, .mode = mode), 0);
}

static struct inode inode_of(uint64_t number)
{
    struct inode i = {0};
    CU_ASSERT_EQUAL_FATAL(inode_get(m.view, number, &i), 0);
    return i;
}

static uint64_t make_file(const char *name, uint32_t chunk_count)
{
    uint64_t file = machine_make(&m, ROOT, top, name, S_IFREG | 0644);
    for (uint32_t index = 0; index < chunk_count; index++) {
        struct rec_chunk_slot slot = {index, inode_of(file).chunk_generation, 1, 100};
        CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, (uint64_t)index * CHUNK_SIZE + 100,
                              INT64_MIN, {.count = 1, .items = &slot}),
                        0);
    }
    return file;
}

static void each_directory_has_an_entrance(void)
{
    begin();
    uint64_t old = machine_make(&m, ROOT, top, "old", S_IFDIR | 0755);
    uint64_t away = machine_make(&m, ROOT, ROOT_INODE, "away", S_IFDIR | 0755);
    (void)take(top, "s");
    CU_ASSERT_EQUAL(find(away, SNAP_DIR).inode, 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("away"), top, S("away")), 0);
    uint64_t near = enter(old, "s"), far = find(enter(top, "s"), "old").inode;
    CU_ASSERT(near != far && number_of_snapped(near) == old && number_of_snapped(far) == old);
    CU_ASSERT_EQUAL(find(near, "..").inode, find(old, SNAP_DIR).inode);
    CU_ASSERT_EQUAL(find(far, "..").inode, enter(top, "s"));
    CU_ASSERT(find(away, SNAP_DIR).inode != 0 && enter(away, "s") == 0);
    uint64_t own = take(old, "s");
    CU_ASSERT_EQUAL(find(enter(old, "s"), ".").version, own);
    end();
}

/* F25 */
static void an_entrance_opens_nothing(void)
{
    begin();
    uint64_t home = machine_make(&m, ROOT, top, "home", S_IFDIR | 0700);
    uint64_t inner = machine_make(&m, ROOT, home, "inner", S_IFDIR | 0755);
    (void)take(top, "s");
    CU_ASSERT(enter(inner, "s") != 0);
    set_mode(home, 0755);
    CU_ASSERT_EQUAL(enter(inner, "s"), 0);
    set_mode(home, 0700);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, home, S("inner"), top, S("inner")), 0);
    CU_ASSERT_EQUAL(enter(inner, "s"), 0);
    end();
}

static void root_closes_it_for_good(void)
{
    begin();
    uint64_t inner = machine_make(&m, ROOT, top, "inner", S_IFDIR | 0755), first = take(top, "s");
    struct wire_attr before = find(top, SNAP_DIR);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, caller_of(&m, 7, 7), before.inode, SETATTR_MODE),
                    -ERR_PERMISSION);
    set_mode(before.inode, 0700);
    m.now_ns += 1000;
    (void)take(top, "t");
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_remove, first), 0);
    CU_ASSERT(find(top, SNAP_DIR).mtime_ns > before.mtime_ns);
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_remove, m.fs->state.history.epoch), 0);
    (void)take(top, "u");
    uint64_t lower = find(inner, SNAP_DIR).inode;
    CU_ASSERT_EQUAL(ASK(&m, meta_lookup, caller_of(&m, 7, 7), lower, S("u")), -ERR_ACCESS);
    end();
}

static uint8_t difference_of(uint64_t snapshot, const char *name)
{
    struct msg_snapshot_diff_r r;
    struct rec_difference d = {0};
    CU_ASSERT_EQUAL_FATAL(ASK(&m, snapshot_diff, snapshot, top, top, S(name)), 0);
    CU_ASSERT(decode_snapshot_diff_r(bytes_slice(&m.out), &r) == 0 &&
              rec_difference_next(&r.entries.raw, &d));
    return d.what;
}

/* F26 */
static void dates_hide_no_change(void)
{
    begin();
    uint64_t file = make_file("f", 2), snapshot = take(top, "s");
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 1), 0);
    CU_ASSERT_EQUAL(difference_of(snapshot, "f"), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 1, inode_of(file).chunk_generation, 1), 0);
    CU_ASSERT_EQUAL(difference_of(snapshot, "f"), DIFFERS_INODE);
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_put_back, snapshot, top, S("f"), file), -ERR_EXISTS);
    (void)take(top, "undo");
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_put_back, snapshot, top, S("f"), file), 0);
    CU_ASSERT_EQUAL(difference_of(snapshot, "f"), 0);
    end();
}

static void a_large_file_comes_back_in_steps(void)
{
    struct msg_snapshot_put_back_r r = {0};
    unsigned steps = 0;
    begin();
    uint64_t file = make_file("f", 2 * PUT_BACK_SLOTS + 1), snapshot = take(top, "s");
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, top, S("f")), 0);
    do {
        CU_ASSERT(steps++ == 0 || find(top, "f").mode == S_IFREG);
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, snapshot_put_back, snapshot, top, S("f"), file, 0, r.next),
                              0);
    } while (decode_snapshot_put_back_r(m.result.body, &r) == 0 && r.next != 0);
    CU_ASSERT(steps == 3 && difference_of(snapshot, "f") == 0);
    end();
}

/* F27 */
static void only_a_lone_file_is_unfrozen_in_place(void)
{
    begin();
    uint64_t file = make_file("f", 2), snapshot = take(top, "s");
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, .in_place = 1), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file), 0);
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_remove, snapshot), 0);
    CU_ASSERT_EQUAL(APPLY(&m, sweep, 0), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, .in_place = 1), 0);
    CU_ASSERT_EQUAL(inode_of(file).history.frozen_below, 0);
    uint64_t clone = make_file("clone", 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_clone, ROOT, clone, file, 0, UINT64_MAX), 0);
    CU_ASSERT(inode_of(file).history.frozen_below != 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, .in_place = 1), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, clone, .in_place = 1), -ERR_NO_SPACE);

    /* The clone gives up the first chunk, and still shares the second. */
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, clone), 0);
    uint32_t generation = inode_of(clone).chunk_generation;
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, clone, 0, generation, .is_copied = 1), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, .in_place = 1), 0);
    CU_ASSERT(inode_of(file).history.frozen_below != 0);
    end();
}

/* R28: the reply is in the state hash. */
static void chmod_is_equal_in_any_batch(void)
{
    struct bytes alone = {0};
    for (unsigned is_batched = 0; is_batched < 2; is_batched++) {
        begin();
        take(top, "s");
        uint64_t snap_dir = find(top, SNAP_DIR).inode;
        struct fs_command c = {.code = MSG_meta_setattr, .time_ns = m.now_ns};
        bytes_clear(&m.body);
        encode_meta_setattr(&m.body, &(struct msg_meta_setattr){ROOT, snap_dir, SETATTR_MODE});
        c.body = bytes_slice(&m.body);
        bytes_clear(&m.envelope);
        fs_command_encode(&c, &m.envelope);
        CU_ASSERT(fs_begin_batch(m.fs) == 0 && fs_skip(m.fs, ++m.index, m.term) == 0);
        CU_ASSERT(is_batched || (fs_commit_batch(m.fs) == 0 && fs_begin_batch(m.fs) == 0));
        CU_ASSERT_EQUAL(fs_apply(m.fs, ++m.index, m.term, bytes_slice(&m.envelope), &m.result), 0);
        CU_ASSERT(m.result.status == 0 && fs_commit_batch(m.fs) == 0);
        if (!is_batched)
            bytes_append(&alone, m.result.body.data, m.result.body.size);
        CU_ASSERT(slice_equal(m.result.body, bytes_slice(&alone)));
        end();
    }
    bytes_release(&alone);
}

CU_TestInfo snap_dir_tests[] = {
    {"chmod_is_equal_in_any_batch", chmod_is_equal_in_any_batch},
    {"each_directory_has_an_entrance", each_directory_has_an_entrance},
    {"an_entrance_opens_nothing", an_entrance_opens_nothing},
    {"root_closes_it_for_good", root_closes_it_for_good},
    {"dates_hide_no_change", dates_hide_no_change},
    {"a_large_file_comes_back_in_steps", a_large_file_comes_back_in_steps},
    {"only_a_lone_file_is_unfrozen_in_place", only_a_lone_file_is_unfrozen_in_place},
    CU_TEST_INFO_NULL,
};
