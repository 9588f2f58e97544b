/* The trash: removed names come back as they were, only for those who may see them, and what leaves
 * it is freed (T1 to T5, T7, T10, T11, T14, T16). */
#include "common/base/prng.h"
#include "metaserver/fs/restore/dump.h"
#include "metaserver/fs/trash/trash.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { ANN = 1000, BOB = 1001 };

static struct machine m;

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("trash_keep"), S("")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, caller_of(&m, 0, 0), ROOT_INODE, SETATTR_MODE, 0777),
                    0);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static struct wire_caller as(uint32_t uid)
{
    return caller_of(&m, uid, uid);
}

static struct fs_status counts(void)
{
    struct fs_status s;
    fs_get_status(m.fs, &s);
    return s;
}

static struct wire_attr attr_of(uint64_t inode)
{
    struct wire_attr attr = {.inode = 0};
    (void)fs_get_attr(m.view, inode, &attr);
    return attr;
}

static uint64_t make_dir(uint32_t uid, uint64_t parent, const char *name, uint32_t mode)
{
    return machine_make(&m, as(uid), parent, name, S_IFDIR | mode);
}

static int write_block(uint64_t inode, uint32_t index)
{
    struct rec_chunk_slot slot = {index, attr_of(inode).chunk_generation, .blocks = 1, .length = 1};
    return APPLY(&m, meta_commit, as(0), inode, (uint64_t)index * CHUNK_SIZE + 1, INT64_MIN,
                 {.count = 1, .items = &slot});
}

/* With one block. */
static uint64_t make_file(uint32_t uid, uint64_t parent, const char *name)
{
    uint64_t inode = machine_make(&m, as(uid), parent, name, S_IFREG | 0600);
    CU_ASSERT_EQUAL(write_block(inode, 0), 0);
    return inode;
}

/* Returns its row. */
static uint64_t remove_name(uint32_t uid, uint64_t parent, const char *name)
{
    if (APPLY(&m, meta_unlink, as(uid), parent, S(name)) != 0)
        CU_ASSERT_EQUAL(APPLY(&m, meta_rmdir, as(uid), parent, S(name)), 0);
    return m.fs->state.trash.last_row;
}

/* `parent` 0: where it was. */
static int restore_under(uint32_t uid, uint64_t top, uint64_t number, uint64_t parent)
{
    struct trash_row row;
    CU_ASSERT_EQUAL_FATAL(trash_get(m.view, number, &row), 0);
    return APPLY(&m, trash_restore, as(uid), top, row.inode, parent ? parent : row.dir, row.name,
                 number, .sets_mtime = 1);
}

static int restore(uint32_t uid, uint64_t number)
{
    return restore_under(uid, ROOT_INODE, number, 0);
}

static unsigned purge(uint32_t uid, uint64_t top, uint64_t number)
{
    struct msg_trash_purge_r r = {.purged = 0};
    struct rec_trash_ref ref = {number};
    if (APPLY(&m, trash_purge, as(uid), top, {.count = 1, .items = &ref}) == 0)
        CU_ASSERT(decode_trash_purge_r(m.result.body, &r) == 0 && r.taken == 1);
    return r.purged;
}

static void expire_all(void)
{
    while (counts().trash_names > 0)
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, trash_expire, INT64_MAX, UINT64_MAX, UINT64_MAX), 0);
}

static unsigned listed(uint32_t uid, uint64_t top, const char *name)
{
    struct msg_trash_list_r r = {.last = 0};
    unsigned count = 0;
    do {
        CU_ASSERT_EQUAL_FATAL(ASK(&m, trash_list, as(uid), top, S(name), r.last), 0);
        CU_ASSERT(m.out.size <= TRASH_MESSAGE_MAX);
        CU_ASSERT_EQUAL_FATAL(decode_trash_list_r(bytes_slice(&m.out), &r), 0);
        count += r.entries.count;
    } while (r.last != 0);
    return count;
}

static void a_tree_comes_back(void)
{
    begin();
    uint64_t dir = make_dir(0, ROOT_INODE, "d", 0755), file = make_file(0, dir, "f");
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, as(0), file, dir, S("g")), 0);
    struct wire_attr before = attr_of(dir);
    uint64_t f = remove_name(0, dir, "f"), g = remove_name(0, dir, "g");
    uint64_t d = remove_name(0, ROOT_INODE, "d");
    struct fs_status s = counts();
    CU_ASSERT(s.file_count == 0 && s.directory_count == 1 && s.garbage_count == 0);
    CU_ASSERT(s.trash_names == 3 && s.trash_bytes == BLOCK_SIZE);
    machine_check(&m);
    CU_ASSERT_EQUAL(restore(0, g), -ERR_NO_ENTRY); /* its directory comes first */
    CU_ASSERT(restore(0, d) == 0 && restore(0, g) == 0 && restore(0, f) == 0);
    CU_ASSERT(attr_of(file).nlink == 2 && attr_of(file).blocks == 1);
    CU_ASSERT(attr_of(dir).mtime_ns == before.mtime_ns && attr_of(dir).nlink == 2);
    CU_ASSERT(attr_of(dir).restores == 1 && attr_of(file).restores == 1);
    CU_ASSERT(counts().trash_names == 0 && counts().trash_bytes == 0);
    end();
}

static void a_restore_replaces_nothing(void)
{
    uint64_t found;
    begin();
    uint64_t old = make_file(0, ROOT_INODE, "f"), dir = make_dir(0, ROOT_INODE, "d", 0755);
    uint64_t new = make_file(0, ROOT_INODE, "new");
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, as(0), ROOT_INODE, S("new"), ROOT_INODE, S("f")), 0);
    CU_ASSERT_EQUAL(restore(0, 1), -ERR_EXISTS);
    CU_ASSERT_EQUAL(APPLY(&m, trash_restore, as(0), ROOT_INODE, new, dir, S("f"), 1),
                    -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(restore_under(0, ROOT_INODE, 1, dir), 0);
    CU_ASSERT(fs_find_name(m.view, dir, S("f"), &found) == 0 && found == old);
    end();
}

static void a_trashed_directory_is_gone(void)
{
    begin();
    uint64_t dir = make_dir(0, ROOT_INODE, "d", 0755), file = make_file(0, ROOT_INODE, "f");
    (void)remove_name(0, ROOT_INODE, "d");
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, as(0), dir, S("x"), 0755), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, as(0), dir, S("x"), 0644), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, as(0), file, dir, S("x")), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, as(0), ROOT_INODE, S("f"), dir, S("x")), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(ASK(&m, meta_readdir, as(0), dir, 0, 4096), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(ASK(&m, meta_lookup, as(0), dir, S(".")), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(ASK(&m, meta_lookup, as(0), dir, S("..")), -ERR_NO_ENTRY);
    (void)remove_name(0, ROOT_INODE, "f");
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, as(0), file, ROOT_INODE, S("x")), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(ASK(&m, meta_open, as(0), file, OPEN_READ | OPEN_NAMELESS), -ERR_STALE_HANDLE);
    end();
}

static void users_see_their_own(void)
{
    begin();
    uint64_t all = make_dir(0, ROOT_INODE, "all", 0777), own = make_dir(BOB, all, "own", 0777);
    uint64_t unlisted = make_dir(ANN, all, "unlisted", 0733),
             shut = make_dir(ANN, all, "shut", 0777);
    uint64_t inner = make_dir(ANN, shut, "inner", 0777);
    (void)make_file(ANN, all, "ann");
    (void)make_file(BOB, all, "bob");
    (void)make_file(BOB, unlisted, "bob");
    (void)make_file(BOB, inner, "bob");
    uint64_t anns = remove_name(ANN, all, "ann"), bobs = remove_name(ANN, all, "bob");
    uint64_t hidden[] = {anns, remove_name(ANN, unlisted, "bob"), remove_name(BOB, inner, "bob")};
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, as(ANN), shut, SETATTR_MODE, 0700), 0);
    CU_ASSERT(listed(0, ROOT_INODE, "") == 4 && listed(ANN, ROOT_INODE, "") == 3);
    CU_ASSERT(listed(BOB, ROOT_INODE, "") == 1 && listed(BOB + 1, ROOT_INODE, "") == 0);
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(restore_under(BOB, ROOT_INODE, hidden[i], own), -ERR_NO_ENTRY);
        CU_ASSERT_EQUAL(purge(BOB, ROOT_INODE, hidden[i]), 0);
    }
    struct wire_caller checked = as(BOB); /* a kernel's word is about `top` alone */
    struct msg_trash_list_r list;
    checked.flags = CALLER_CHECKED;
    CU_ASSERT_EQUAL(ASK(&m, trash_list, checked, ROOT_INODE), 0);
    CU_ASSERT(decode_trash_list_r(bytes_slice(&m.out), &list) == 0 && list.entries.count == 1);
    CU_ASSERT_EQUAL(ASK(&m, trash_dir, as(BOB), ROOT_INODE, inner), -ERR_ACCESS);
    uint64_t roots = make_dir(0, all, "roots", 0755);
    CU_ASSERT_EQUAL(restore_under(BOB, ROOT_INODE, bobs, roots), -ERR_ACCESS);
    CU_ASSERT_EQUAL(restore_under(BOB, ROOT_INODE, bobs, inner), -ERR_ACCESS);
    CU_ASSERT_EQUAL(restore(BOB, bobs), 0);
    CU_ASSERT_EQUAL(APPLY(&m, trash_set, as(BOB), all, TRASH_OFF), -ERR_PERMISSION);
    end();
}

static void nothing_outside_the_top_is_reached(void)
{
    begin();
    uint64_t in = make_dir(0, ROOT_INODE, "in", 0755), out = make_dir(0, ROOT_INODE, "out", 0755);
    (void)make_file(0, in, "a");
    (void)make_file(0, out, "b");
    uint64_t a = remove_name(0, in, "a"), b = remove_name(0, out, "b");
    CU_ASSERT(listed(0, in, "") == 1 && listed(0, ROOT_INODE, "out") == 1);
    CU_ASSERT(listed(0, in, "a") == 1 && listed(0, in, "b") == 0);
    CU_ASSERT_EQUAL(restore_under(0, in, b, in), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(restore_under(0, in, a, out), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(purge(0, in, b), 0);
    CU_ASSERT_EQUAL(ASK(&m, trash_dir, as(0), in, out), -ERR_NO_ENTRY);
    /* What was removed before a directory became an export stays outside. */
    CU_ASSERT_EQUAL(
        APPLY(&m, client_add, {{[6] = 0x80, [8] = 0x80}}, S("c"), 0, S("/in"), ROOT_INODE, S("in")),
        0);
    CU_ASSERT(fs_find_name(m.view, ROOT_INODE, S("in"), &in) == 0 && export_of(in) != 0);
    CU_ASSERT_EQUAL(listed(0, in, ""), 0);
    CU_ASSERT_EQUAL(restore_under(0, ROOT_INODE, a, in), -ERR_CROSS_DEVICE);
    machine_check(&m);
    CU_ASSERT_EQUAL(restore_under(0, ROOT_INODE, a, out), 0);
    end();
}

static void every_row_keeps_its_path(void)
{
    struct msg_trash_dir_r r;
    begin();
    uint64_t top = make_dir(0, ROOT_INODE, "top", 0755), dir = make_dir(0, top, "d", 0755);
    uint64_t on = make_dir(0, top, "on", 0755);
    (void)make_file(0, dir, "kept");
    (void)make_file(0, on, "kept");
    uint64_t lost = make_file(0, dir, "lost"), kept = remove_name(0, dir, "kept");
    CU_ASSERT_EQUAL(APPLY(&m, trash_set, as(0), top, TRASH_OFF), 0);
    CU_ASSERT_EQUAL(APPLY(&m, trash_set, as(0), on, TRASH_ON), 0);
    CU_ASSERT(remove_name(0, dir, "lost") == kept && attr_of(lost).inode == 0);
    CU_ASSERT_EQUAL(remove_name(0, on, "kept"), kept + 1);
    uint64_t its = remove_name(0, top, "d");
    machine_check(&m);
    CU_ASSERT_EQUAL(purge(0, top, its), 0);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(ASK(&m, trash_dir, as(0), ROOT_INODE, i ? on : dir), 0);
        CU_ASSERT(decode_trash_dir_r(bytes_slice(&m.out), &r) == 0 && r.parent == top);
        CU_ASSERT(slice_equal(r.name, S(i ? "on" : "d")));
    }
    CU_ASSERT(purge(0, top, kept) == 1 && purge(0, top, its) == 1 && attr_of(dir).inode == 0);
    end();
}

static void the_oldest_go_first(void)
{
    char name[16];
    int64_t times[3000];
    begin();
    for (unsigned i = 0; i < 3000; i++) {
        (void)snprintf(name, sizeof name, "f%u", i);
        (void)make_file(0, ROOT_INODE, name);
        times[i] = m.now_ns;
        (void)remove_name(0, ROOT_INODE, name);
    }
    CU_ASSERT_EQUAL(listed(0, ROOT_INODE, ""), 3000);
    CU_ASSERT_EQUAL(APPLY(&m, trash_expire, times[10], UINT64_MAX, UINT64_MAX), 0);
    CU_ASSERT(counts().trash_names == 2990 && counts().garbage_count == 10);
    CU_ASSERT_EQUAL(counts().trash_early_ns, 0);
    CU_ASSERT_EQUAL(APPLY(&m, trash_expire, 0, 2980, UINT64_MAX), 0);
    CU_ASSERT(counts().trash_names == 2980 && counts().trash_early_ns != 0);
    CU_ASSERT_EQUAL(APPLY(&m, trash_expire, 0, UINT64_MAX, 2970 * BLOCK_SIZE), 0);
    CU_ASSERT(fs_trash_oldest(m.view, &times[0]) == 0 && times[0] == times[30]);
    CU_ASSERT_EQUAL(APPLY(&m, trash_expire, 0, 0, 0), 0);
    CU_ASSERT(counts().trash_names > 2000); /* one entry does a bounded part */
    expire_all();
    CU_ASSERT(counts().garbage_count == 3000 && counts().trash_bytes == 0);
    end();
}

static int release(uint64_t inode)
{
    struct rec_inode_ref ref = {inode};
    return APPLY(&m, orphan_release, m.session, {.count = 1, .items = &ref});
}

static void holders_and_the_trash_keep_a_file(void)
{
    begin();
    uint64_t held = make_file(0, ROOT_INODE, "held"), late = make_file(0, ROOT_INODE, "late");
    m.holders = slice_of(&m.session, sizeof m.session);
    uint64_t row = remove_name(0, ROOT_INODE, "held");
    CU_ASSERT(restore(0, row) == 0 && counts().orphan_count == 0);
    CU_ASSERT_EQUAL(attr_of(held).restores, 0); /* its descriptors stay valid */
    row = remove_name(0, ROOT_INODE, "held");
    m.holders = slice_of(NULL, 0);
    CU_ASSERT(write_block(held, 1) == 0 && release(held) == 0);
    CU_ASSERT(counts().trash_bytes == 2 * BLOCK_SIZE && restore(0, row) == 0);
    (void)remove_name(0, ROOT_INODE, "late");
    CU_ASSERT_EQUAL(ASK(&m, meta_open, as(0), late, OPEN_READ | OPEN_TRASHED), 0);
    CU_ASSERT(fs_lacks_hold(m.view, m.session, late) && !fs_lacks_hold(m.view, m.session, held));
    CU_ASSERT_EQUAL(APPLY(&m, orphan_hold, m.session, late), 0);
    machine_check(&m);
    expire_all();
    CU_ASSERT(attr_of(late).blocks == 1 && counts().garbage_count == 0);
    CU_ASSERT(release(late) == 0 && counts().garbage_count == 1);
    CU_ASSERT(APPLY(&m, orphan_hold, m.session, late) == 0 && counts().orphan_count == 0);
    end();
}

/* Root has removed a program of this owner and group, or Bob has. Bob restores it. */
static struct wire_attr restored_program(uint32_t remover, uint32_t uid, uint32_t gid)
{
    (void)APPLY(&m, meta_unlink, as(0), ROOT_INODE, S("p"));
    uint64_t file = make_file(0, ROOT_INODE, "p");
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, as(0), file, SETATTR_UID | SETATTR_GID | SETATTR_MODE,
                          06755, uid, gid),
                    0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, as(0), file, S(XATTR_CAPABILITY), S("all")), 0);
    CU_ASSERT_EQUAL(restore(0, remove_name(remover, ROOT_INODE, "p")), 0);
    CU_ASSERT(attr_of(file).mode == (S_IFREG | 06755) && attr_of(file).extras != 0);
    CU_ASSERT_EQUAL(restore(BOB, remove_name(remover, ROOT_INODE, "p")), 0);
    CU_ASSERT_EQUAL(attr_of(file).extras, 0);
    return attr_of(file);
}

static void a_restore_gives_no_rights(void)
{
    begin();
    CU_ASSERT_EQUAL(restored_program(0, BOB, BOB).mode, S_IFREG | 06755);
    CU_ASSERT_EQUAL(restored_program(0, BOB, ANN).mode, S_IFREG | 04755);
    CU_ASSERT_EQUAL(restored_program(BOB, 0, 0).mode, S_IFREG | 0755);
    end();
}

static void an_old_name_leads_to_nothing_new(void)
{
    begin();
    uint64_t shut = make_dir(ANN, ROOT_INODE, "shut", 0700), file = make_file(ANN, shut, "f");
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, as(ANN), file, SETATTR_MODE, 0644), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, as(ANN), file, ROOT_INODE, S("f")), 0);
    uint64_t row = remove_name(BOB, ROOT_INODE, "f");
    CU_ASSERT_EQUAL(restore(BOB, row), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(write_block(file, 1), 0);
    CU_ASSERT_EQUAL(purge(ANN, shut, remove_name(ANN, shut, "f")), 1);
    CU_ASSERT_EQUAL(restore(BOB, row), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(restore(ANN, row), 0);
    CU_ASSERT_EQUAL(restore(BOB, remove_name(BOB, ROOT_INODE, "f")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, as(ANN), file, SETATTR_MODE, 0666), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, as(ANN), file, shut, S("f")), 0);
    CU_ASSERT_EQUAL(restore(BOB, remove_name(BOB, ROOT_INODE, "f")), 0);
    end();
}

/* T10: the owner still has the file open, and writes after the clocks were set back. */
static void a_step_back_hides_no_write(void)
{
    const int64_t minute_ns = INT64_C(60000000000);
    begin();
    m.now_ns += 2 * minute_ns;
    uint64_t file = make_file(ANN, ROOT_INODE, "f");
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, as(ANN), file, SETATTR_MODE, 0644), 0);
    CU_ASSERT_EQUAL(restore(BOB, remove_name(BOB, ROOT_INODE, "f")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, as(ANN), file, ROOT_INODE, S("g")), 0);
    uint64_t row = remove_name(BOB, ROOT_INODE, "f");
    m.now_ns -= minute_ns;
    CU_ASSERT_EQUAL(write_block(file, 1), 0);
    CU_ASSERT_EQUAL(purge(ANN, ROOT_INODE, remove_name(ANN, ROOT_INODE, "g")), 1);
    CU_ASSERT_EQUAL(restore(BOB, row), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(restore(ANN, row), 0);
    end();
}

/* Each new directory takes the last one, which is then removed: no path is ever long. */
static void the_way_up_is_bounded(void)
{
    begin();
    uint64_t deepest = make_dir(ANN, ROOT_INODE, "a", 0755), above = 0;
    for (unsigned level = 1; level <= 2 * FS_DEPTH_MAX; level++) {
        uint64_t dir = make_dir(ANN, ROOT_INODE, "b", 0755);
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, meta_rename, as(ANN), ROOT_INODE, S("a"), dir, S("a")), 0);
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, meta_rmdir, as(ANN), dir, S("a")), 0);
        CU_ASSERT_EQUAL_FATAL(
            APPLY(&m, meta_rename, as(ANN), ROOT_INODE, S("b"), ROOT_INODE, S("a")), 0);
        above = level == 1 ? dir : above;
    }
    CU_ASSERT_EQUAL(ASK(&m, trash_dir, as(ANN), ROOT_INODE, above), 0);
    CU_ASSERT_EQUAL(ASK(&m, trash_dir, as(ANN), ROOT_INODE, deepest), -ERR_NO_ENTRY);
    expire_all();
    end();
}

static struct rec_trash_entry oldest_entry(uint32_t uid)
{
    struct msg_trash_list_r r;
    struct rec_trash_entry e = {0};
    CU_ASSERT_EQUAL_FATAL(ASK(&m, trash_list, as(uid), ROOT_INODE), 0);
    CU_ASSERT_FATAL(decode_trash_list_r(bytes_slice(&m.out), &r) == 0 &&
                    rec_trash_entry_next(&r.entries.raw, &e));
    return e;
}

static void a_removal_counts_what_has_gone(void)
{
    static const char *const names[] = {"a", "b", "c", "d", "bobs"};
    begin();
    for (unsigned i = 0; i < 5; i++) {
        (void)make_file(0, ROOT_INODE, names[i]);
        CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, as(i < 4 ? ANN : BOB), ROOT_INODE, S(names[i]),
                              .removal = 8, .program = S("a name that is too long")),
                        0);
    }
    CU_ASSERT(restore(0, 2) == 0 && purge(BOB, ROOT_INODE, 5) == 1);
    CU_ASSERT_EQUAL(oldest_entry(0).gone, 0);
    CU_ASSERT(purge(0, ROOT_INODE, 3) == 1 && APPLY(&m, trash_expire, 0, 1, UINT64_MAX) == 0);
    struct rec_trash_entry e = oldest_entry(0);
    CU_ASSERT(e.removal == 8 && e.gone == 2 && e.program.size == REMOVAL_PROGRAM_MAX);
    CU_ASSERT(restore(0, 4) == 0 && removal_get(m.view, 8, ANN).gone == 0);
    end();
}

static uint64_t remove_one_for(uint64_t removal)
{
    (void)make_file(0, ROOT_INODE, "f");
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, as(0), ROOT_INODE, S("f"), .removal = removal), 0);
    return m.fs->state.trash.last_row;
}

static void a_purge_during_a_removal_is_remembered(void)
{
    begin();
    CU_ASSERT_EQUAL(purge(0, ROOT_INODE, remove_one_for(8)), 1);
    machine_check(&m);
    (void)remove_one_for(8);
    CU_ASSERT_EQUAL(oldest_entry(0).gone, 1);
    expire_all();
    /* The ring comes round: first to the slot that the removal has left, then to its present one.
     */
    m.fs->state.trash.last_row = REMOVAL_RING_SLOTS;
    CU_ASSERT(purge(0, ROOT_INODE, remove_one_for(10)) == 1 && removal_get(m.view, 8, 0).gone == 2);
    CU_ASSERT(purge(0, ROOT_INODE, remove_one_for(12)) == 1 && removal_get(m.view, 8, 0).gone == 0);
    end();
}

/* The leader builds each piece on its loop, and the trash may have ten million files. */
static void a_dump_passes_the_trash_in_pieces(void)
{
    struct fs_dump_rows rows = {.with_trash = false};
    struct bytes last = {0};
    unsigned pieces = 0;
    begin();
    for (unsigned i = 0; i < 5000; i++) {
        CU_ASSERT_EQUAL(write_block(make_file(0, ROOT_INODE, "f"), 1), 0);
        (void)remove_name(0, ROOT_INODE, "f");
    }
    CU_ASSERT_EQUAL(write_block(make_file(0, ROOT_INODE, "kept"), 1), 0);
    for (bool is_over = false; !is_over; pieces++)
        CU_ASSERT_EQUAL_FATAL(fs_dump_next(m.view, bytes_slice(&last), &rows, &last, &is_over), 0);
    CU_ASSERT(pieces == 3 && rows.inode_count == 2 && rows.chunk_count == 1);
    fs_dump_rows_release(&rows);
    bytes_release(&last);
    end();
}

static int evict(uint64_t number, bool purges)
{
    struct rec_trash_ref ref = {number};
    return APPLY(&m, trash_evict, {.count = 1, .items = &ref}, purges);
}

static void an_evicted_file_leaves_its_name(void)
{
    begin();
    uint64_t file = make_file(ANN, ROOT_INODE, "f");
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, as(0), file, ROOT_INODE, S("g")), 0);
    uint64_t f = remove_name(0, ROOT_INODE, "f");
    CU_ASSERT(evict(f, false) == 0 && oldest_entry(ANN).flags == 0); /* that would free nothing */
    uint64_t g = remove_name(0, ROOT_INODE, "g");
    CU_ASSERT(evict(f, false) == 0 && evict(f, false) == 0 && counts().garbage_count == 0);
    CU_ASSERT_EQUAL(restore(0, f), -ERR_NO_ENTRY);
    CU_ASSERT(evict(g, false) == 0 && counts().garbage_count == 1 && counts().trash_bytes == 0);
    CU_ASSERT(oldest_entry(ANN).flags == TRASH_EVICTED && listed(BOB, ROOT_INODE, "") == 0);
    machine_check(&m);
    expire_all();
    end();
}

/* ---- random histories: the check recounts everything after each step ---- */

static void random_name_step(struct prng *p, uint64_t dir, uint64_t other)
{
    static const char *const names[] = {"a", "b", "c"};
    struct slice name = S(names[prng_below(p, 3)]), new_name = S(names[prng_below(p, 3)]);
    uint64_t kind = prng_below(p, 9);
    m.holders = slice_of(&m.session, prng_chance(p, 300) ? sizeof m.session : 0);
    if (kind < 3)
        (void)APPLY(&m, meta_mknod, as(0), dir, name, (kind ? S_IFDIR : S_IFREG) | 0755);
    else if (kind == 3)
        (void)APPLY(&m, meta_link, as(0), other, dir, name);
    else if (kind < 6)
        (void)APPLY(&m, meta_rename, as(0), dir, name, kind == 4 ? dir : other, new_name);
    else if (APPLY(&m, meta_unlink, as(0), dir, name, .removal = prng_below(p, 3)) != 0)
        (void)APPLY(&m, meta_rmdir, as(0), dir, name);
}

static void random_trash_step(struct prng *p, uint64_t inode)
{
    struct trash_row row = {.number = 0};
    uint64_t kind = prng_below(p, 12), last = m.fs->state.trash.last_row;
    bool has_row = trash_next(m.view, last - prng_below(p, last < 8 ? last + 1 : 8), &row) == 0;
    if (kind < 3 && has_row)
        (void)restore_under(0, ROOT_INODE, row.number, kind ? 0 : inode);
    else if (kind == 3)
        (void)purge(0, ROOT_INODE, row.number);
    else if (kind == 4)
        (void)APPLY(&m, trash_expire, 0, prng_below(p, 20), UINT64_MAX);
    else if (kind == 5)
        (void)APPLY(&m, trash_set, as(0), inode, (uint8_t)prng_below(p, 3));
    else if (kind == 6)
        (void)APPLY(&m, orphan_hold, m.session, inode);
    else if (kind == 10)
        (void)evict(row.number, prng_chance(p, 300));
    else if (kind == 11) /* so that orphans are charged */
        (void)APPLY(&m, quota_change, inode, prng_below(p, 3) << 40, 0, S("/"), 1, m.session);
    else
        (void)(kind == 7 ? release(inode) : write_block(inode, (uint32_t)prng_below(p, 3)));
}

static uint64_t random_inode(struct prng *p)
{
    for (;;) {
        uint64_t inode = 1 + prng_below(p, m.fs->state.inode_next);
        if (attr_of(inode).inode != 0)
            return inode;
    }
}

static void random_histories_keep_the_counts(void)
{
    enum {
        ROWS = 200,
        HISTORIES_MAX = 200
    }; /* some histories put next to nothing into the trash */
    struct prng p;
    uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1, rows = 0;
    printf("# trash seed=%llu\n", (unsigned long long)seed);
    prng_init(&p, seed);
    for (unsigned history = 0; history < HISTORIES_MAX && rows <= tap_scaled(ROWS); history++) {
        begin();
        for (unsigned step = 0; step < 500; step++) {
            if (prng_chance(&p, 700))
                random_name_step(&p, random_inode(&p), random_inode(&p));
            else
                random_trash_step(&p, random_inode(&p));
            machine_check(&m);
        }
        rows += m.fs->state.trash.last_row;
        CU_ASSERT_EQUAL(APPLY(&m, session_close, m.session), 0);
        expire_all();
        CU_ASSERT(counts().trash_files == 0 && counts().trash_bytes == 0);
        end();
    }
    CU_ASSERT(rows > tap_scaled(ROWS));
}

#define TESTS(T)                              \
    T(a_tree_comes_back)                      \
    T(a_restore_replaces_nothing)             \
    T(a_trashed_directory_is_gone)            \
    T(users_see_their_own)                    \
    T(nothing_outside_the_top_is_reached)     \
    T(every_row_keeps_its_path)               \
    T(the_oldest_go_first)                    \
    T(holders_and_the_trash_keep_a_file)      \
    T(a_restore_gives_no_rights)              \
    T(an_old_name_leads_to_nothing_new)       \
    T(a_step_back_hides_no_write)             \
    T(the_way_up_is_bounded)                  \
    T(a_removal_counts_what_has_gone)         \
    T(a_purge_during_a_removal_is_remembered) \
    T(a_dump_passes_the_trash_in_pieces)      \
    T(an_evicted_file_leaves_its_name)        \
    T(random_histories_keep_the_counts)
#define T(name) {#name, name},
CU_TestInfo trash_tests[] = {TESTS(T) CU_TEST_INFO_NULL};
