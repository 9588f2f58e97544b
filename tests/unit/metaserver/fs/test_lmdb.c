/* The store works with each supported release of LMDB, and with each size of its pages. */
#include <fcntl.h>

#include "common/base/lmdb_releases.h"
#include "common/base/prng.h"
#include "tests/unit/metaserver/fs/fixture.h"

/* The names of the trees are stored as the two releases store them. */
static void both_spellings_of_a_tree_are_found(void)
{
    char dir[64] = "/tmp/cairn-lmdb-XXXXXX";
    char plain[] = "old";
    char with_nul[] = "new";
    MDB_val keys[] = {{sizeof plain - 1, plain}, {sizeof with_nul, with_nul}};
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi top;
    CHECK(mkdtemp(dir) && mdb_env_create(&env) == 0 && mdb_env_open(env, dir, 0, 0600) == 0);
    CHECK(mdb_txn_begin(env, nullptr, 0, &txn) == 0 && mdb_dbi_open(txn, nullptr, 0, &top) == 0);
    for (unsigned i = 0; i < 2; i++)
        CHECK(mdb_put(txn, top, &keys[i], &keys[i], 0) == 0);
    CU_ASSERT(lmdb_lists_tree(txn, top, "old") && lmdb_lists_tree(txn, top, "new"));
    CU_ASSERT(!lmdb_lists_tree(txn, top, "ne") && !lmdb_lists_tree(txn, top, "other"));
    mdb_txn_abort(txn);
    mdb_env_close(env);
    remove_dir(dir);
}

/* Makes an empty file as a machine with such pages would. LMDB 0.9 has no call for that. The file
 * is two heads, each with the page size at a fixed place behind a magic number. */
static void make_file(const char *dir, uint32_t page_size)
{
    constexpr uint32_t magic = 0xbeefc0de;
    constexpr size_t size_behind_magic = 24;
    uint8_t head[256];
    size_t at = 0;
    MDB_env *env;
    int fd;
    CHECK(mdb_env_create(&env) == 0 && mdb_env_open(env, dir, MDB_NOSYNC, 0600) == 0);
    CHECK(mdb_env_get_fd(env, &fd) == 0 && pread(fd, head, sizeof head, 0) == sizeof head);
    while (load_u32(head + at) != magic)
        at += sizeof magic;
    store_u32(head + at + size_behind_magic, page_size);
    CHECK(ftruncate(fd, 0) == 0 && ftruncate(fd, 2 * (off_t)page_size) == 0);
    for (off_t page = 0; page < 2; page++)
        CHECK(pwrite(fd, head, sizeof head, page * page_size) == sizeof head);
    mdb_env_close(env);
}

static struct slice key_of(unsigned file, uint8_t kind, uint8_t ret_key[3])
{
    ret_key[0] = (uint8_t)(file >> 8);
    ret_key[1] = (uint8_t)file;
    ret_key[2] = kind;
    return slice_of(ret_key, 3);
}

/* Each file has a small row, and then gets a large one beside it. */
static void add_large_rows(uint32_t page_size, uint64_t seed)
{
    constexpr unsigned files = 1000;
    static uint8_t text[2048];
    char dir[64] = "/tmp/cairn-lmdb-XXXXXX";
    uint8_t key[3];
    struct kv *kv;
    struct kv_view *writer;
    struct prng p;
    prng_init(&p, seed);
    for (size_t i = 0; i < sizeof text; i++)
        text[i] = (uint8_t)prng_below(&p, 256);
    CHECK(mkdtemp(dir));
    make_file(dir, page_size);
    CHECK(kv_lmdb_open(dir, 64 << 20, &kv) == 0 && kv->ops->begin(kv, &writer) == 0);
    int status = 0;
    for (unsigned i = 0; i < files && status == 0; i++)
        status = kv->ops->put(kv, key_of(i, 0, key), slice_of(text, 8));
    for (unsigned i = 0; i < files && status == 0; i++) {
        size_t most = page_size / 16 - 16;
        struct slice value = slice_of(text, most - prng_below(&p, most / 2));
        struct slice found = {0};
        status = kv->ops->put(kv, key_of(i, 1, key), value);
        if (status == 0)
            status = kv->ops->get(writer, key_of(i, 1, key), &found);
        CU_ASSERT(status != 0 || slice_equal(found, value));
    }
    if (status != 0)
        printf("# seed=%llu: pages of %u bytes\n", (unsigned long long)seed, page_size);
    CU_ASSERT_EQUAL(status, 0);
    kv->ops->destroy(kv);
    remove_dir(dir);
}

/* R31: LMDB before 0.9.30 fails to split such pages, which would pass for damage at each replay. */
static void large_pages_take_rows_of_any_size(void)
{
    for (uint32_t page_size = 4096; page_size <= 32768; page_size *= 2)
        for (uint64_t seed = 1; seed <= 3; seed++)
            add_large_rows(page_size, seed);
}

CU_TestInfo lmdb_tests[] = {
    {"both_spellings_of_a_tree_are_found", both_spellings_of_a_tree_are_found},
    {"large_pages_take_rows_of_any_size", large_pages_take_rows_of_any_size},
    CU_TEST_INFO_NULL};
