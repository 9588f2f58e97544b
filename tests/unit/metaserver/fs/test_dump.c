/* Dumps: the namespace in pieces. */
#include "metaserver/fs/restore/dump.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;

/* 5,000 files, so that a dump has several pieces; hard and symbolic links, holes, a device, and an
 * orphan that is not part of it. */
static void build(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    struct rec_chunk_slot slots[] = {{.index = 0, .generation = 1}, {.index = 2, .generation = 1}};
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, caller_of(&m, 5, 6), ROOT_INODE, S("no"), 0700),
                    -ERR_ACCESS);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, caller_of(&m, 0, 6), ROOT_INODE, S("subdir"), 02750), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_copies, caller_of(&m, 0, 0), 2, 3), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, caller_of(&m, 0, 0), 2, S("file"), 0644, 0), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, caller_of(&m, 0, 0), 2, S("link"), S("../to")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_link, caller_of(&m, 0, 0), 3, ROOT_INODE, S("second")), 0);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_mknod, caller_of(&m, 0, 0), ROOT_INODE, S("dev"), S_IFCHR | 0600, 0x103), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, caller_of(&m, 0, 0), 3, 3 * CHUNK_SIZE, INT64_MIN,
                          {.count = 2, .items = slots}),
                    0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, caller_of(&m, 0, 0), 2, S("user.a"), S("subdir")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, caller_of(&m, 0, 0), 3, S("user.b"), S("file")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, caller_of(&m, 0, 0), 3, S("trusted.c"), S("")), 0);
    for (unsigned i = 0; i < 5000; i++) {
        char name[16];
        snprintf(name, sizeof name, "f%u", i);
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, meta_create, caller_of(&m, 0, i), 2, S(name), 0600, 0), 0);
    }
}

/* An orphan with two chunks: a name that goes while the session holds the file. */
static void make_orphan(void)
{
    struct rec_chunk_slot slots[] = {{.index = 0, .generation = 1}, {.index = 1, .generation = 1}};
    uint8_t holder[8];
    struct msg_meta_open_r r;
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, caller_of(&m, 0, 0), ROOT_INODE, S("gone"), 0644, 0), 0);
    CU_ASSERT_EQUAL_FATAL(decode_meta_open_r(m.result.body, &r), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, caller_of(&m, 0, 0), r.attr.inode, 2 * CHUNK_SIZE,
                          INT64_MIN, {.count = 2, .items = slots}),
                    0);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_set_xattr, caller_of(&m, 0, 0), r.attr.inode, S("user.a"), S("x")), 0);
    store_u64(holder, m.session);
    m.holders = slice_of(holder, sizeof holder);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, caller_of(&m, 0, 0), ROOT_INODE, S("gone")), 0);
    m.holders = slice_of(NULL, 0);
}

static uint64_t inode_total(void)
{
    struct fs_status s;
    fs_get_status(m.fs, &s);
    return s.file_count + s.directory_count - s.orphan_count;
}

static void expect_names(const struct fs_dump_rows *rows)
{
    struct rec_dump_name r;
    struct slice at = bytes_slice(&rows->names);
    uint64_t inode = 0;
    while (rec_dump_name_next(&at, &r)) {
        CU_ASSERT_EQUAL(fs_find_name(m.view, r.parent, r.name, &inode), 0);
        CU_ASSERT_EQUAL(inode, r.inode);
    }
}

static void expect_inodes(const struct fs_dump_rows *rows)
{
    struct rec_dump_inode r;
    struct wire_attr a;
    struct slice at = bytes_slice(&rows->inodes);
    while (rec_dump_inode_next(&at, &r)) {
        CU_ASSERT_EQUAL_FATAL(fs_get_attr(m.view, r.number, &a), 0);
        CU_ASSERT(r.mode == a.mode && r.nlink == a.nlink && r.uid == a.uid && r.gid == a.gid);
        CU_ASSERT(r.size == a.size && r.mtime_ns == a.mtime_ns && r.ctime_ns == a.ctime_ns);
    }
}

/* Several pieces: every name leads to its inode, every inode has its attributes, nothing comes
 * twice, and what only a session holds is not in it. */
static void it_has_everything_once(void)
{
    struct fs_dump_rows rows = {.name_count = 0};
    struct bytes last = {0}, next = {0};
    uint64_t names = 0, xattrs = 0, chunks = 0, links = 0, inodes = 0;
    unsigned pieces = 0;
    build();
    make_orphan();
    machine_check(&m);
    for (bool end = false; !end; pieces++) {
        fs_dump_rows_clear(&rows);
        CU_ASSERT_EQUAL_FATAL(fs_dump_next(m.view, bytes_slice(&last), &rows, &next, &end), 0);
        bytes_clear(&last);
        bytes_append(&last, next.data, next.size);
        expect_names(&rows);
        expect_inodes(&rows);
        names += rows.name_count;
        xattrs += rows.xattr_count;
        chunks += rows.chunk_count;
        links += rows.link_count;
        inodes += rows.inode_count;
    }
    CU_ASSERT_TRUE(pieces > 2);
    CU_ASSERT_EQUAL(inodes, inode_total());
    CU_ASSERT_EQUAL(names, inodes); /* the root has none, one file has two */
    CU_ASSERT_EQUAL(xattrs, 3);
    CU_ASSERT_EQUAL(chunks, 1); /* the first of a file stands with its inode */
    CU_ASSERT_EQUAL(links, 1);
    fs_dump_rows_release(&rows);
    bytes_release(&last);
    bytes_release(&next);
    machine_stop(&m);
}

CU_TestInfo dump_tests[] = {{"it_has_everything_once", it_has_everything_once}, CU_TEST_INFO_NULL};
