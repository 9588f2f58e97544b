/* Which files are fetched ahead of programs that open them in different orders. */
#include <stdio.h>
#include <string.h>

#include "client/pure/open_order.h"
#include "tests/unit/client/test_client.h"

enum { FILES = 4000, FIRST_DIR = 100000 };

static struct open_order order;
static struct {
    bool is_fetched[FILES], is_opened[FILES];
    unsigned fetches, hits, per_dir;
    uint64_t now_ms;
} seen;

static bool fetch(void *arg, uint64_t inode)
{
    (void)arg;
    if (seen.is_fetched[inode - 1] || seen.is_opened[inode - 1])
        return false;
    seen.is_fetched[inode - 1] = true;
    seen.fetches++;
    return true;
}

/* Files are numbered by name. This is the n-th of the listings. */
static unsigned listed(unsigned n)
{
    return n - n % seen.per_dir + n * 37 % seen.per_dir;
}

static void begin(unsigned per_dir)
{
    memset(&seen, 0, sizeof seen);
    seen.per_dir = per_dir;
    seen.now_ms = 1;
    open_order_init(&order, 1, fetch, NULL);
    for (unsigned n = 0; n < FILES; n++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%05u", listed(n));
        open_order_add(&order, FIRST_DIR + n / per_dir, listed(n) + 1, slice_str(name), 10000, 1);
    }
}

static void open_file(unsigned file)
{
    seen.hits += seen.is_fetched[file];
    seen.is_opened[file] = true;
    open_order_opened(&order, file + 1, seen.is_fetched[file], ++seen.now_ms);
}

static void a_walk_is_followed(void)
{
    begin(200);
    for (unsigned n = 0; n < FILES; n++) {
        if (n % seen.per_dir == 0)
            open_order_listed(&order, FIRST_DIR + n / seen.per_dir, seen.now_ms);
        open_file(listed(n));
    }
    CU_ASSERT(seen.hits >= FILES - 3 && seen.fetches == seen.hits);
    open_order_release(&order);
}

static void sorted_names_are_followed(void)
{
    begin(1000);
    for (unsigned n = 0; n < FILES; n += 1 + n % 3 / 2)
        open_file(n);
    CU_ASSERT(seen.hits > FILES / 2);
    open_order_release(&order);
}

static void a_small_directory_is_fetched_whole(void)
{
    begin(100);
    open_file(50);
    CU_ASSERT_EQUAL(seen.fetches, 0);
    open_file(20);
    CU_ASSERT_EQUAL(seen.fetches, 98);
    open_order_release(&order);
}

/* The data set is larger than the cache, so no guess is still there when its file is opened. */
static void a_shuffled_epoch_wastes_little(void)
{
    static const unsigned sizes[] = {4, 100, 1000};
    for (unsigned i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        begin(sizes[i]);
        for (unsigned n = 0; n < FILES; n++) {
            memset(seen.is_fetched, 0, sizeof seen.is_fetched);
            open_file(n * 2713 % FILES);
        }
        CU_ASSERT(seen.fetches < FILES / 6);
        open_order_release(&order);
    }
}

static void memory_is_bounded(void)
{
    begin(FILES);
    for (unsigned n = 0; n < 3 * OPEN_ORDER_FILES_MAX; n++)
        open_order_add(&order, n < OPEN_ORDER_FILES_MAX ? n / 100 : 7777, 2 * FIRST_DIR + n,
                       slice_str("x"), 1, 1);
    CU_ASSERT(order.files.count == OPEN_ORDER_FILES_MAX && order.dirs.count == 1);
    open_order_release(&order);
}

CU_TestInfo tests_open_order[] = {
    {"a_walk_is_followed", a_walk_is_followed},
    {"sorted_names_are_followed", sorted_names_are_followed},
    {"a_small_directory_is_fetched_whole", a_small_directory_is_fetched_whole},
    {"a_shuffled_epoch_wastes_little", a_shuffled_epoch_wastes_little},
    {"memory_is_bounded", memory_is_bounded},
    CU_TEST_INFO_NULL};
