/* L1, L13, L51: the cache serves nothing whose lease has ended. L63: a listing follows the client's
 * own changes, with the cookies that the leader gives. */
#include <stdlib.h>
#include <sys/stat.h>

#include "client/pure/attr_cache.h"
#include "common/base/prng.h"
#include "common/wire/cookie.h"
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

/* ---- a listing follows local changes ---- */

enum { NAMES = 12, STEPS = 5000, FIRST_INODE = 100 };

/* The directory at the leader, in the order of its cookies. Inode 0: the name is free. */
static struct slot {
    char name[2];
    uint64_t cookie, inode;
} slots[NAMES];

static int by_cookie(const void *a, const void *b)
{
    return ((const struct slot *)a)->cookie < ((const struct slot *)b)->cookie ? -1 : 1;
}

/* Every second name exists, and the cache has none. */
static void fill_slots(void)
{
    attr_cache_release(&cache);
    attr_cache_init(&cache, 4 * NAMES, 1);
    cache.until_ms = UNTIL_MS;
    attr_cache_put(&cache, &dir, cache.moment);
    for (unsigned i = 0; i < NAMES; i++) {
        slots[i] = (struct slot){.name = {(char)('a' + i)}};
        slots[i].cookie = cookie_first(slice_str(slots[i].name));
    }
    qsort(slots, NAMES, sizeof *slots, by_cookie);
    for (unsigned i = 0; i < NAMES; i += 2)
        slots[i].inode = FIRST_INODE + i;
}

static void put_entry(const struct slot *s, uint64_t leased_at)
{
    if (s->inode != 0)
        attr_cache_put(&cache, &(struct wire_attr){.inode = s->inode, .version = 1}, leased_at);
    attr_cache_name_put(&cache, DIR_INODE, slice_str(s->name), s->inode, leased_at);
}

static const struct slot *slot_after(uint64_t cookie)
{
    for (const struct slot *s = slots; s < slots + NAMES; s++)
        if (s->inode != 0 && s->cookie > cookie)
            return s;
    return NULL;
}

/* A reply with the one entry after the cookie, or with the end. */
static void fetch(uint64_t cookie)
{
    struct bytes body = {0};
    struct rec_dirent entry = {0};
    const struct slot *s = slot_after(cookie);
    struct msg_meta_readdir_r reply = {.entries = {.count = s != NULL, .items = &entry}, .end = !s};
    if (s) {
        entry = (struct rec_dirent){
            .cookie = s->cookie, .name = slice_str(s->name), .attr.inode = s->inode};
        put_entry(s, cache.moment);
    }
    encode_meta_readdir_r(&body, &reply);
    CU_ASSERT_EQUAL(decode_meta_readdir_r(bytes_slice(&body), &reply), 0);
    attr_cache_list_put(&cache, DIR_INODE, cookie, &reply, cache.moment);
    bytes_release(&body);
}

/* Lists so many entries, which must be those of the leader. Returns the number of requests. */
static unsigned list(unsigned count)
{
    unsigned requests = 0;
    for (uint64_t cookie = 0; count-- > 0;) {
        struct rec_dirent entry;
        const struct slot *s = slot_after(cookie);
        enum name_found found = attr_cache_list(&cache, DIR_INODE, cookie, NOW_MS, &entry);
        if (found == NAME_UNKNOWN) {
            fetch(cookie);
            requests++;
        } else {
            CU_ASSERT_EQUAL_FATAL(found, s ? NAME_KNOWN : NAME_ABSENT);
            CU_ASSERT_TRUE_FATAL(!s || (entry.cookie == s->cookie && entry.attr.inode == s->inode &&
                                        slice_equal(entry.name, slice_str(s->name))));
        }
        if (!s)
            break;
        cookie = s->cookie;
    }
    return requests;
}

static void change(struct slot *s, uint64_t inode, bool is_answered)
{
    attr_cache_name_change(&cache, DIR_INODE, slice_str(s->name));
    s->inode = inode;
    if (is_answered)
        put_entry(s, cache.moment);
}

/* A change of unknown outcome costs one request. Changes while the first listing is under way do
 * not make it start over. */
static void a_listing_follows_changes(void)
{
    struct prng chance;
    prng_init(&chance, 1);
    fill_slots();
    CU_ASSERT_EQUAL(list(3), 3);
    change(&slots[1], FIRST_INODE + 1, true);
    change(&slots[4], 0, true);
    change(&slots[NAMES - 1], FIRST_INODE + 1, true);
    CU_ASSERT_EQUAL(list(3), 0);
    CU_ASSERT_FALSE(attr_cache_lacks_little(&cache, DIR_INODE, 0, NOW_MS));
    CU_ASSERT_EQUAL(list(NAMES + 1), 5);
    for (unsigned step = 0; step < STEPS; step++) {
        uint64_t inode = prng_below(&chance, 2) * (FIRST_INODE + prng_below(&chance, NAMES));
        bool is_answered = prng_below(&chance, 4) != 0;
        change(&slots[prng_below(&chance, NAMES)], inode, is_answered);
        CU_ASSERT_TRUE_FATAL(attr_cache_lacks_little(&cache, DIR_INODE, 0, NOW_MS));
        CU_ASSERT_EQUAL_FATAL(list(NAMES + 1), !is_answered);
        CU_ASSERT_EQUAL_FATAL(attr_cache_is_empty(&cache, DIR_INODE), slot_after(0) == NULL);
    }
}

static void a_part_of_a_listing_follows_changes(void)
{
    struct prng chance;
    prng_init(&chance, 1);
    for (unsigned step = 0; step < STEPS; step++) {
        if (step % 10 == 0)
            fill_slots();
        uint64_t inode = prng_below(&chance, 2) * (FIRST_INODE + prng_below(&chance, NAMES));
        change(&slots[prng_below(&chance, NAMES)], inode, prng_below(&chance, 2) != 0);
        (void)list((unsigned)prng_below(&chance, NAMES / 2));
    }
}

/* No two names with the same hash are known, so the leader's cookies only pretend it. */
static void equal_hashes_drop_the_listing(void)
{
    fill_slots();
    slots[0].cookie = slots[1].cookie++;
    (void)list(NAMES + 1);
    change(&slots[1], FIRST_INODE + 1, true);
    CU_ASSERT_NOT_EQUAL(list(NAMES + 1), 0);
    change(&slots[0], 0, false); /* and it comes back in another place */
    slots[0].cookie = cookie_first(slice_str(slots[0].name));
    change(&slots[0], FIRST_INODE, true);
    CU_ASSERT_NOT_EQUAL(list(NAMES + 1), 0);
}

static void an_overtaken_listing_erases_no_name(void)
{
    uint64_t asked_at = cache.moment;
    attr_cache_name_change(&cache, DIR_INODE, slice_str("other"));
    attr_cache_name_put(&cache, DIR_INODE, slice_str("f"), FILE_INODE, asked_at);
    CU_ASSERT(served(NOW_MS) & NAME);
    attr_cache_name_put(&cache, DIR_INODE, slice_str("f"), FILE_INODE + 1, asked_at);
    CU_ASSERT_FALSE(served(NOW_MS) & NAME);
}

/* L1: the kernel's copy outlives the entry, so a recall must still wait for it. */
static void a_new_entry_remembers_an_evicted_one(void)
{
    CU_ASSERT(attr_cache_show(&cache, DIR_INODE, FILE_INODE, NOW_MS));
    attr_cache_evict(&cache, FILE_INODE);
    attr_cache_put(&cache, &file, cache.moment);
    struct rec_recall narrow = {.inode = FILE_INODE};
    CU_ASSERT_EQUAL(attr_cache_recall_narrow(&cache, &narrow, NOW_MS), ATTR_COPY_EXPIRES);
    CU_ASSERT(attr_cache_recall(&cache, FILE_INODE, NOW_MS) >= ATTR_SHOWN_MS);
}

#define TESTS(T)                            \
    T(a_listing_follows_changes)            \
    T(a_part_of_a_listing_follows_changes)  \
    T(equal_hashes_drop_the_listing)        \
    T(an_overtaken_listing_erases_no_name)  \
    T(a_new_entry_remembers_an_evicted_one) \
    T(leases_expire)                        \
    T(a_directory_is_recalled)              \
    T(a_listed_file_is_recalled)            \
    T(all_is_recalled)                      \
    T(a_query_is_older_than_a_change)

CU_TestInfo tests_attr_cache[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
