/* Q5: a mount queues no change in a deep directory. Each is slow at the leader, and every fsync of
 * the mount would wait for the whole queue. */
#include "tests/unit/client/fixture.h"

#include "client/api/page_cache.h"
#include "client/core/state.h"

enum { QUEUED_LEVELS = 256, NUMBERS_MS = 5000 };

static void on_inval(void *arg, uint64_t inode, const struct deleg_range *, unsigned)
{
    client_invalidated(arg, inode);
}

/* Returns the deepest directory in which changes may be queued. The tree may use up the mount's
 * inode numbers, so this waits for new ones. */
static uint64_t make_tree()
{
    uint64_t dir = ROOT_INODE;
    client_on_inval(fx.client, on_inval, fx.client);
    for (unsigned depth = 1; depth < QUEUED_LEVELS; depth++) {
        CU_ASSERT_EQUAL_FATAL(fx_mkdir(dir, "d"), 0);
        dir = fx.attr.inode;
    }
    fx_sleep_ms(NUMBERS_MS);
    return dir;
}

static void expect_last_level(uint64_t dir)
{
    CU_ASSERT_EQUAL_FATAL(fx_mkdir(dir, "last"), 0);
    uint64_t last = fx.attr.inode;
    CU_ASSERT_TRUE(inode_is_private(fx.client, last));
    unsigned asked = fx.meta->calls[MSG_meta_mkdir];
    CU_ASSERT_EQUAL_FATAL(fx_mkdir(last, "deep"), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_mkdir], asked + 1);
    CU_ASSERT_EQUAL_FATAL(fx_create(fx.attr.inode, "file"), 0);
    CU_ASSERT_FALSE(inode_is_private(fx.client, fx.opened.attr.inode));
    client_release(fx.opened.handle);
}

static void a_new_deep_tree()
{
    expect_last_level(make_tree());
}

static void an_old_deep_tree()
{
    uint64_t dir = ROOT_INODE;
    (void)make_tree();
    attr_cache_clear(&fx.client->cache);
    for (unsigned depth = 1; depth < QUEUED_LEVELS; depth++) {
        CU_ASSERT_EQUAL_FATAL(fx_lookup(dir, "d"), 0);
        dir = fx.attr.inode;
    }
    expect_last_level(dir);
}

CU_TestInfo tests_deep_trees[] = {
    {"a new deep tree", a_new_deep_tree},
    {"an old deep tree", an_old_deep_tree},
    CU_TEST_INFO_NULL,
};
