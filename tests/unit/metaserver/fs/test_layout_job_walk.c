/* The leader's cursor through a tree for a job of copies. */
#include "metaserver/fs/chunks/layout_job_walk.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;

#define ROOT caller_of(&m, 0, 0)
#define USER caller_of(&m, 100, 100)

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static uint64_t make(struct wire_caller c, uint64_t parent, const char *name, uint32_t mode)
{
    return machine_make(&m, c, parent, name, mode);
}

/* Of the user in the root, where only root may make any. */
static uint64_t make_users(const char *name, uint32_t mode)
{
    uint64_t inode = make(ROOT, ROOT_INODE, name, mode);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, inode, .valid = SETATTR_UID, .uid = 100), 0);
    return inode;
}

static struct layout_job_walk walk;

/* Goes on until something is found; 0 = the walk is over. One name at a time. */
static uint64_t next(void)
{
    struct layout_job_item item;
    while (!walk.is_over) {
        unsigned looks = 1;
        int status = layout_job_walk_next(&walk, m.view, &looks, &item);
        CU_ASSERT_TRUE(status >= 0);
        if (status == 1)
            return item.attr.inode;
    }
    return 0;
}

static unsigned count_all(void)
{
    unsigned count = 0;
    while (next() != 0)
        count++;
    return count;
}

static void walk_from(uint64_t inode, bool recursive, uint32_t uid)
{
    layout_job_walk_begin(&walk, &(struct job_copies){.inode = inode,
                                                      .request = {.copies = 3},
                                                      .is_recursive = recursive,
                                                      .uid = uid});
}

/* Everything that is not right yet, once, a directory before what is in it; other users' files are
 * counted and their directories not looked into. */
static void walks_find_all(void)
{
    begin();
    uint64_t top = make_users("top", S_IFDIR | 0777), dir = top, last = 0;
    for (unsigned depth = 0; depth < 40; depth++) {
        char name[8];
        for (unsigned i = 0; i < 3; i++) {
            (void)snprintf(name, sizeof name, "f%u", i);
            last = make(USER, dir, name, S_IFREG | 0644);
        }
        dir = make(USER, dir, "dir", S_IFDIR | 0777);
    }
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, ROOT, top, S("link"), S("f0")), 0);
    (void)make_users("outside", S_IFREG | 0644);
    walk_from(top, true, 0);
    CU_ASSERT_EQUAL(next(), top);
    CU_ASSERT_EQUAL(count_all(), 40 * 4);
    CU_ASSERT_FALSE(walk.is_disturbed);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_copies, ROOT, last, 3), 0);
    walk_from(top, true, 100);
    CU_ASSERT_EQUAL(count_all(), 40 * 4);
    uint64_t foreign = make(ROOT, top, "foreign", S_IFDIR | 0777);
    (void)make(USER, foreign, "mine", S_IFREG | 0644);
    (void)make(ROOT, top, "not mine", S_IFREG | 0644);
    walk_from(top, true, 100);
    CU_ASSERT_EQUAL(count_all(), 40 * 4);
    CU_ASSERT_EQUAL(walk.refused, 2);
    walk_from(top, false, 0);
    CU_ASSERT(next() == top && next() == 0);
    walk_from(last, true, 0);
    CU_ASSERT_EQUAL(next(), 0);
    walk_from(4711, true, 0);
    CU_ASSERT_EQUAL(next(), 0);
    layout_job_walk_release(&walk);
    end();
}

/* A directory that is moved away while the walk is in it is left alone from then on, and the walk
 * says that it may have missed something. */
static void walks_notice_renames(void)
{
    begin();
    uint64_t top = make(ROOT, ROOT_INODE, "top", S_IFDIR | 0777);
    uint64_t dir = make(ROOT, top, "dir", S_IFDIR | 0777);
    for (unsigned i = 0; i < 5; i++)
        (void)make(ROOT, dir, (const char[]){(char)('a' + i), 0}, S_IFREG | 0644);
    walk_from(top, true, 0);
    CU_ASSERT(next() == top && next() == dir && next() != 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, top, S("dir"), ROOT_INODE, S("away"), 0), 0);
    CU_ASSERT_EQUAL(next(), 0);
    CU_ASSERT_TRUE(walk.is_disturbed);
    layout_job_walk_release(&walk);
    end();
}

CU_TestInfo layout_job_walk_tests[] = {{"walks_find_all", walks_find_all},
                                       {"walks_notice_renames", walks_notice_renames},
                                       CU_TEST_INFO_NULL};
