/* L1, L13, L51: the cache serves nothing whose lease has ended. */
#include <sys/stat.h>

#include "client/pure/attr_cache.h"
#include "tests/unit/client/test_client.h"

enum { DIR_INODE = 2, FILE_INODE = 3, NOW_MS = 1000, UNTIL_MS = 5000 };

static struct attr_cache cache;
static const struct wire_attr dir = {
    .inode = DIR_INODE, .mode = S_IFDIR | 0755, .nlink = 2, .version = 1};
static const struct wire_attr file = {
    .inode = FILE_INODE, .mode = S_IFREG | 0644, .nlink = 1, .version = 1};

/* The cache has the listing of a directory with one file, "f". */
void cache_setup(void)
{
    struct bytes body = {0};
    struct rec_dirent entry = {.cookie = 1, .name = slice_str("f"), .attr = file};
    struct msg_meta_readdir_r reply = {.entries = {.count = 1, .items = &entry}, .end = 1};
    encode_meta_readdir_r(&body, &reply);
    CU_ASSERT_EQUAL(decode_meta_readdir_r(bytes_slice(&body), &reply), 0);
    attr_cache_init(&cache, 16, 1);
    cache.until_ms = UNTIL_MS;
    attr_cache_put(&cache, &dir, cache.moment);
    attr_cache_put(&cache, &file, cache.moment);
    attr_cache_name_put(&cache, DIR_INODE, entry.name, FILE_INODE, cache.moment);
    attr_cache_list_put(&cache, DIR_INODE, 0, &reply, cache.moment);
    bytes_release(&body);
}

void cache_teardown(void)
{
    attr_cache_release(&cache);
}

enum served { DIR_ATTR = 1, FILE_ATTR = 2, NAME = 4, ABSENCE = 8, LISTING = 16, ALL = 31 };

static unsigned served(uint64_t now_ms)
{
    struct rec_dirent entry;
    uint64_t inode;
    enum name_found f = attr_cache_name(&cache, DIR_INODE, slice_str("f"), now_ms, &inode);
    enum name_found g = attr_cache_name(&cache, DIR_INODE, slice_str("g"), now_ms, &inode);
    enum name_found first = attr_cache_list(&cache, DIR_INODE, 0, now_ms, &entry);
    return (attr_cache_get(&cache, DIR_INODE, now_ms) ? DIR_ATTR : 0) |
           (attr_cache_get(&cache, FILE_INODE, now_ms) ? FILE_ATTR : 0) |
           (f != NAME_UNKNOWN ? NAME : 0) | (g != NAME_UNKNOWN ? ABSENCE : 0) |
           (first != NAME_UNKNOWN ? LISTING : 0);
}

static void leases_expire(void)
{
    CU_ASSERT_EQUAL(served(UNTIL_MS - 1), ALL);
    CU_ASSERT_EQUAL(served(UNTIL_MS), 0);
}

/* A new lease does not bring the old entries back. */
static void a_directory_is_recalled(void)
{
    (void)attr_cache_recall(&cache, DIR_INODE, NOW_MS);
    CU_ASSERT_EQUAL(served(NOW_MS), FILE_ATTR);
    CU_ASSERT_PTR_NULL(attr_cache_rights(&cache, DIR_INODE, NOW_MS));
    attr_cache_put(&cache, &dir, cache.moment);
    CU_ASSERT_EQUAL(served(NOW_MS), DIR_ATTR | FILE_ATTR);
}

static void a_listed_file_is_recalled(void)
{
    (void)attr_cache_recall(&cache, FILE_INODE, NOW_MS);
    CU_ASSERT_EQUAL(served(NOW_MS), DIR_ATTR | NAME | ABSENCE);
}

static void all_is_recalled(void)
{
    (void)attr_cache_recall_all(&cache, NOW_MS);
    attr_cache_put(&cache, &file, 0); /* a reply without a lease */
    CU_ASSERT_EQUAL(served(NOW_MS), 0);
}

/* Other clients may see the change before its reply arrives here. */
static void a_query_is_older_than_a_change(void)
{
    uint64_t asked_at = cache.moment;
    attr_cache_change(&cache, FILE_INODE);
    attr_cache_name_change(&cache, DIR_INODE, slice_str("f"));
    attr_cache_put(&cache, &file, asked_at);
    attr_cache_name_put(&cache, DIR_INODE, slice_str("f"), FILE_INODE, asked_at);
    CU_ASSERT_EQUAL(served(NOW_MS) & (FILE_ATTR | NAME | LISTING), 0);
}

#define TESTS(T)                 \
    T(leases_expire)             \
    T(a_directory_is_recalled)   \
    T(a_listed_file_is_recalled) \
    T(all_is_recalled)           \
    T(a_query_is_older_than_a_change)

CU_TestInfo tests_attr_cache[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
