/* Names, attributes and open files of a client against a fake metaserver. */
#include "tests/unit/client/fixture.h"
#include "client/file/file.h"

#include <string.h>
#include <sys/stat.h>

/* What is leased is answered from memory; own changes are known without asking. */
static void names_are_cached(void)
{
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "a"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "a"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_lookup], 1);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "a"), 0);
    uint64_t inode = fx.attr.inode;
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "a"), 0);
    CU_ASSERT_EQUAL(fx.attr.inode, inode);
    client_rename(fx.client, &root, ROOT_INODE, slice_str("a"), ROOT_INODE, slice_str("b"), 0,
                  fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "a"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "b"), 0);
    client_rmdir(fx.client, &root, ROOT_INODE, slice_str("b"), fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "b"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_lookup], 1);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "a name that another one makes"), -ERR_NO_ENTRY);
}

static void exchanged_links_stay(void)
{
    CU_ASSERT_EQUAL_FATAL(fx_create(ROOT_INODE, "a"), 0);
    client_link(fx.client, &root, fx.opened.attr.inode, ROOT_INODE, slice_str("b"), fx_on_attr,
                NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    client_release(fx.opened.handle);
    client_rename(fx.client, &root, ROOT_INODE, slice_str("a"), ROOT_INODE, slice_str("b"),
                  RENAME_FLAG_EXCHANGE, fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "a"), 0);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "b"), 0);
}

/* Times and links of a directory follow own changes in it at once, without an rpc. */
static void parents_follow(void)
{
    CU_ASSERT_EQUAL(fx_getattr(ROOT_INODE), 0);
    struct wire_attr before = fx.attr;
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "d"), 0);
    struct wire_attr made = fx.attr;
    CU_ASSERT_EQUAL(fx_getattr(ROOT_INODE), 0);
    CU_ASSERT_EQUAL(fx.attr.mtime_ns, made.ctime_ns);
    CU_ASSERT_EQUAL(fx.attr.nlink, before.nlink + 1);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_getattr], 1);
}

/* R22: an answer that is lost with its connection is asked for again with the same sequence, and
 * the operation takes effect once. */
static void lost_answers_run_once(void)
{
    for (unsigned i = 0; i < 5; i++) {
        char name[] = {'x', (char)('0' + i), 0};
        fx.meta->lose_answers = 1;
        CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, name), 0);
    }
    CU_ASSERT_EQUAL(fx.meta->executed, 5);
    CU_ASSERT_EQUAL(fx.meta->repeated, 5);
    CU_ASSERT_EQUAL(fx.meta->lowest_wrong, 0);
}

/* What is answered is no longer asked to be kept: lowest_unanswered follows. */
static void window_moves(void)
{
    for (unsigned i = 0; i < 10; i++) {
        char name[] = {'w', (char)('0' + i), 0};
        CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, name), 0);
    }
    CU_ASSERT_EQUAL(fx.meta->last_sequence, 10);
    CU_ASSERT_EQUAL(fx.meta->last_lowest, 10);
}

/* A busy leader is waited for; a mute one ends with a time-out at the deadline (P6). */
static void busy_and_mute(void)
{
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = 3;
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "busy"), 0);
    CU_ASSERT_EQUAL(fx.meta->fail_count, 0);
    uint64_t start_ms = loop_now_ms();
    fx.meta->mute = true;
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "mute"), -ERR_TIMEOUT);
    uint64_t took_ms = loop_now_ms() - start_ms;
    CU_ASSERT(took_ms >= 2900 && took_ms < 4000);
    fx.meta->mute = false;
}

static void ask_again(void *arg, int status, const struct wire_attr *attr)
{
    (void)status, (void)attr;
    if (fx.meta->mute)
        client_getattr(fx.client, &root, FAKE_INODES - 1, ask_again, arg);
    else
        --*(unsigned *)arg;
}

/* L62: returns of delegations ask again like this, and so keep their places. */
static void a_call_without_a_place_times_out(void)
{
    unsigned asking = CLIENT_READS_MAX;
    fx.meta->mute = true;
    for (unsigned i = 0; i < CLIENT_READS_MAX; i++)
        ask_again(&asking, 0, NULL);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "late"), -ERR_TIMEOUT);
    fx.meta->mute = false;
    while (asking > 0)
        fx_sleep_ms(100);
}

static void count_lookup(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    CU_ASSERT_EQUAL(status, 0);
    --*(unsigned *)arg;
}

/* L61: any user can forge that many file handles, for numbers that another mount has reserved. */
static void refused_handles_stop_no_other_call(void)
{
    unsigned asking = 2 * CLIENT_READS_MAX;
    fx.meta->fail_code = MSG_meta_lookup;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = 1000000;
    for (unsigned i = 0; i < 2 * CLIENT_READS_MAX; i++)
        client_lookup(fx.client, &root, ROOT_INODE, slice_str("."), count_lookup, &asking);
    fx_sleep_ms(500);
    CU_ASSERT_EQUAL(fx_getattr(FAKE_INODES - 1), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(asking, 2 * CLIENT_READS_MAX);
    fx.meta->fail_count = fx.meta->fail_code = 0;
    while (asking > 0)
        fx_sleep_ms(100);
}

/* create is one rpc that opens; writes are seen at once; flush commits the size; release is told.
 */
static void create_write_flush_release(void)
{
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "f"), 0);
    struct client_handle *h = fx.opened.handle;
    uint64_t inode = client_handle_inode(h);
    CU_ASSERT_TRUE(fx.opened.created);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_open], 0);
    CU_ASSERT_EQUAL(fx.meta->inodes[inode].opens, 1);
    CU_ASSERT_EQUAL(fx_write(h, 0, "hello"), 0);
    CU_ASSERT_TRUE(client_handle_dirty(h));
    CU_ASSERT_EQUAL(fx_getattr(inode), 0);
    CU_ASSERT_EQUAL(fx.attr.size, 5);
    CU_ASSERT_EQUAL(fx.meta->inodes[inode].attr.size, 0);
    int64_t mtime_ns = fx.attr.mtime_ns;
    CU_ASSERT_EQUAL(fx_flush(h), 0);
    CU_ASSERT_FALSE(client_handle_dirty(h));
    CU_ASSERT_EQUAL(fx.meta->inodes[inode].attr.size, 5);
    CU_ASSERT_EQUAL(fx_getattr(inode), 0);
    CU_ASSERT_EQUAL(fx.attr.mtime_ns, mtime_ns);
    client_release(h);
    while (fx.meta->inodes[inode].opens != 0)
        fx_sleep_ms(5);
    CU_ASSERT_EQUAL(fx.client->inodes.file_count, 0);
}

/* A long chunk map is fetched in pieces before the open is answered. */
static void long_chunk_maps(void)
{
    uint64_t inode = fake_meta_make(fx.meta, ROOT_INODE, "long", S_IFREG | 0644);
    fx.meta->inodes[inode].chunk_count = 500;
    fx.meta->chunks_first_max = 16;
    CU_ASSERT_EQUAL(fx_open(inode, OPEN_READ), 0);
    struct client_file *f = file_find(fx.client, inode);
    struct chunk_place last = file_locate(f, (uint64_t)499 * CHUNK_SIZE);
    CU_ASSERT_EQUAL(file_map(f)->count, 500);
    CU_ASSERT_TRUE(last.exists);
    CU_ASSERT_EQUAL(last.id.generation, 1);
    CU_ASSERT_FALSE(file_locate(f, (uint64_t)500 * CHUNK_SIZE).exists);
    CU_ASSERT(fx.meta->calls[MSG_meta_chunks] >= 8);
    unsigned calls = fx.meta->calls[MSG_meta_chunks];
    struct client_handle *h = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_open(inode, OPEN_READ), 0); /* same version: the map is kept */
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_chunks], calls);
    client_release(fx.opened.handle);
    client_release(h);
}

/* An unlinked file lives while it is open. */
static void unlinked_open_files(void)
{
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "gone"), 0);
    struct client_handle *h = fx.opened.handle;
    uint64_t inode = client_handle_inode(h);
    CU_ASSERT_EQUAL(fx_unlink(ROOT_INODE, "gone"), 0);
    CU_ASSERT_EQUAL(fx.attr.nlink, 0);
    CU_ASSERT_EQUAL(fx_getattr(inode), 0);
    CU_ASSERT_EQUAL(fx.attr.nlink, 0);
    CU_ASSERT_EQUAL(fx_write(h, 0, "still here"), 0);
    CU_ASSERT_EQUAL(fx_flush(h), 0);
    client_release(h);
}

static void on_removed(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    *(int *)arg = status;
}

/* The leader hears that the file is closed here, so no open may overtake its removal, nor any
 * repetition of that. */
static void opens_wait_for_own_removals(void)
{
    uint64_t inode = fake_meta_make(fx.meta, ROOT_INODE, "f", S_IFREG | 0644);
    int removed = 1;
    fx_recall(inode); /* the number has arrived */
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "f"), 0);
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_code = MSG_meta_unlink;
    fx.meta->fail_count = UINT32_MAX;
    client_unlink(fx.client, &root, ROOT_INODE, slice_str("f"), on_removed, &removed);
    client_open(fx.client, &root, inode, OPEN_READ, fx_on_open, NULL);
    while (fx.meta->calls[MSG_meta_unlink] < 3)
        fx_sleep_ms(5);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_open], 0);
    fx.meta->fail_count = 0;
    CU_ASSERT_EQUAL(fx_wait(), 0); /* this leader opens what has no name */
    CU_ASSERT_EQUAL(removed, 0);
    client_release(fx.opened.handle);
}

/* A busy directory has no lease. Unless the removal says that the file is closed, the leader keeps
 * an orphan, which takes another request. An open file must never pass for closed. */
static void busy_names_are_removed_as_closed(void)
{
    fx.meta->leases_nothing = true;
    (void)fake_meta_make(fx.meta, ROOT_INODE, "closed", S_IFREG | 0644);
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "open"), 0);
    struct client_handle *h = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "open"), 0);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "closed"), 0);
    CU_ASSERT_EQUAL(fx_unlink(ROOT_INODE, "open"), 0);
    CU_ASSERT_EQUAL(fx.meta->closed_unlinks, 0);
    CU_ASSERT_EQUAL(fx_unlink(ROOT_INODE, "closed"), 0);
    CU_ASSERT_EQUAL(fx.meta->closed_unlinks, 1);
    client_release(h);
}

static unsigned entry_count;
static bool has_ended;

static void on_entries(void *arg, int status, const struct client_dirent *entries, unsigned count,
                       bool end)
{
    uint64_t *cookie = arg;
    entry_count += count;
    if (count != 0)
        *cookie = entries[count - 1].cookie;
    has_ended = end;
    fx_on_done(NULL, status);
}

/* A directory is read in batches that go on by cookie, each entry once. Its names and attributes
 * are known then. */
static void readdir_in_batches(void)
{
    uint64_t cookie = 0;
    entry_count = 0;
    for (unsigned i = 0; i < 1200; i++) {
        char name[16] = {'f', (char)('a' + i / 100), (char)('0' + i / 10 % 10),
                         (char)('0' + i % 10), 0};
        (void)fake_meta_make(fx.meta, ROOT_INODE, name, S_IFREG | 0644);
    }
    do {
        client_readdir(fx.client, &root, ROOT_INODE, cookie, 8192, on_entries, &cookie);
        CU_ASSERT_EQUAL_FATAL(fx_wait(), 0);
    } while (!has_ended);
    CU_ASSERT_EQUAL(entry_count, 1200);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "fa00"), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_lookup], 0);
}

/* S43: a false cluster cannot lead a copy out of its target. */
static void listed_names_are_no_paths(void)
{
    static const char *const names[] = {"", ".", "..", "../a", "/a", "..."};
    for (unsigned i = 0; i < sizeof names / sizeof *names; i++) {
        uint64_t cookie = 0;
        uint64_t dir =
            fake_meta_make(fx.meta, ROOT_INODE, (char[]){(char)('a' + i), 0}, S_IFDIR | 0755);
        (void)fake_meta_make(fx.meta, dir, names[i], S_IFREG | 0644);
        client_readdir(fx.client, &root, dir, cookie, 8192, on_entries, &cookie);
        CU_ASSERT_EQUAL(fx_wait(), strcmp(names[i], "...") == 0 ? 0 : -ERR_PROTOCOL);
    }
}

/* D11: a failed write-back is reported by each handle that was open until it syncs, and not by
 * later ones. */
static void errors_are_sticky(void)
{
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "e"), 0);
    struct client_handle *first = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_open(client_handle_inode(first), OPEN_READ), 0);
    struct client_handle *second = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_write(first, 0, "x"), 0);
    fx.meta->fail_status = -ERR_NO_SPACE;
    fx.meta->fail_code = MSG_meta_commit;
    fx.meta->fail_count = 1;
    CU_ASSERT_EQUAL(fx_flush(first), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(fx_fsync(first), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(fx_flush(first), 0);
    CU_ASSERT_EQUAL(fx_flush(second), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(fx_open(client_handle_inode(first), OPEN_READ), 0);
    CU_ASSERT_EQUAL(fx_flush(fx.opened.handle), 0);
    client_release(fx.opened.handle);
    client_release(first);
    client_release(second);
}

/* Which set-id bits a truncate takes away depends on all groups of whoever opens. */
static void truncate_by_open(void)
{
    uint64_t inode = fake_meta_make(fx.meta, ROOT_INODE, "o", S_IFREG | 0666);
    uint32_t groups[] = {7, 8};
    struct client_caller who = {.uid = 5, .gid = 6, .groups = groups, .group_count = 2};
    client_open(fx.client, &who, inode, OPEN_WRITE | OPEN_TRUNCATE, fx_on_open, NULL);
    groups[0] = 0; /* they are leased for the call only */
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.meta->setattr_groups, 2);
    client_release(fx.opened.handle);

    /* The same by the create of a name that another client has made a moment ago. */
    fake_meta_touch(fx.meta, inode, 100);
    client_create_file(fx.client, &who, ROOT_INODE, slice_str("o"), 0644,
                       OPEN_WRITE | OPEN_TRUNCATE, fx_on_open, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.opened.attr.size, 0);
    client_release(fx.opened.handle);
}

/* truncate by path works on a file that is not open here, and sizes agree afterwards. */
static void truncate_by_path(void)
{
    uint64_t inode = fake_meta_make(fx.meta, ROOT_INODE, "t", S_IFREG | 0644);
    fake_meta_touch(fx.meta, inode, 100);
    client_setattr(
        fx.client, &root, inode, NULL,
        &(struct client_setattr){.valid = SETATTR_SIZE | SETATTR_MODE, .size = 40, .mode = 0600},
        fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.attr.size, 40);
    CU_ASSERT_EQUAL(fx.attr.mode, S_IFREG | 0600);
    CU_ASSERT_EQUAL(fx.meta->inodes[inode].attr.size, 40);
    CU_ASSERT_EQUAL(fx.client->inodes.file_count, 0);
}

static unsigned xattr_count;
static char xattr_value[64];

static void on_xattrs(void *arg, int status, const struct client_xattr *list, unsigned count)
{
    xattr_count = count;
    memset(xattr_value, 0, sizeof xattr_value);
    if (count != 0)
        memcpy(xattr_value, list[0].value.data, list[0].value.size);
    fx_on_done(arg, status);
}

static int fx_xattrs(uint64_t inode)
{
    client_xattrs(fx.client, &root, inode, on_xattrs, NULL);
    return fx_wait();
}

static int fx_set_xattr(uint64_t inode, const char *name, const char *value, uint32_t flags)
{
    client_set_xattr(fx.client, &root, inode, slice_str(name), slice_str(value), flags, fx_on_done,
                     NULL);
    return fx_wait();
}

/* A file that has no extended attributes is not asked for them; own changes are known at once. */
static void xattrs_are_asked_for_only_if_there(void)
{
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "d"), 0);
    uint64_t inode = fx.attr.inode;
    CU_ASSERT(fx_xattrs(inode) == 0 && xattr_count == 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_xattrs], 0);
    CU_ASSERT_EQUAL(fx_set_xattr(inode, "user.a", "value", 0), 0);
    CU_ASSERT(fx_xattrs(inode) == 0 && xattr_count == 1);
    CU_ASSERT_STRING_EQUAL(xattr_value, "value");
    CU_ASSERT_EQUAL(fx_set_xattr(inode, "user.a", "", XATTR_REMOVE), 0);
    CU_ASSERT(fx_xattrs(inode) == 0 && xattr_count == 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_xattrs], 1);
    char name[XATTR_NAME_LENGTH_MAX + 2];
    memset(name, 'n', sizeof name);
    name[sizeof name - 1] = 0;
    CU_ASSERT_EQUAL(fx_set_xattr(inode, name, "", 0), -ERR_RANGE);
}

/* A commit takes capabilities away, so none of what was written before comes behind their setting.
 */
static void capabilities_are_set_behind_the_data(void)
{
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "f"), 0);
    struct client_handle *h = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_write(h, 0, "program"), 0);
    CU_ASSERT_EQUAL(fx_set_xattr(client_handle_inode(h), "user.a", "x", 0), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_commit], 0);
    CU_ASSERT_EQUAL(fx_set_xattr(client_handle_inode(h), XATTR_CAPABILITY, "x", 0), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_commit], 1);
    CU_ASSERT_FALSE(client_handle_dirty(h));
    CU_ASSERT_EQUAL(fx_write(h, 0, "other"), 0);
    fx.meta->fail_status = -ERR_NO_SPACE;
    fx.meta->fail_code = MSG_meta_commit;
    fx.meta->fail_count = 1;
    CU_ASSERT_EQUAL(fx_set_xattr(client_handle_inode(h), XATTR_CAPABILITY, "x", 0), -ERR_NO_SPACE);
    client_release(h);
}

static int64_t atime_of(uint64_t inode)
{
    CU_ASSERT_EQUAL(fx_getattr(inode), 0);
    return fx.attr.atime_ns;
}

/* relatime: the first read after a change counts and is seen at once; the leader is told of all
 * files in one message, later. */
static void reads_are_noted(void)
{
    uint64_t files[2];
    for (unsigned i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(fx_create(ROOT_INODE, i == 0 ? "a" : "b"), 0);
        files[i] = client_handle_inode(fx.opened.handle);
        client_release(fx.opened.handle);
        client_note_read(fx.client, files[i]);
    }
    int64_t first_ns = atime_of(files[0]);
    CU_ASSERT(first_ns > fx.attr.ctime_ns && first_ns > fx.attr.mtime_ns);
    client_note_read(fx.client, files[0]);
    CU_ASSERT_EQUAL(atime_of(files[0]), first_ns);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_read_times], 0);
    (void)attr_cache_recall(&fx.client->cache, files[0],
                            0); /* the leader answers, and does not know yet */
    CU_ASSERT_EQUAL(atime_of(files[0]), first_ns);
    while (fx.meta->inodes[files[0]].attr.atime_ns != first_ns)
        fx_sleep_ms(10);
    fx_sleep_ms(50);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_read_times], 1);
    CU_ASSERT_EQUAL(fx.client->reads.times.count, 0);
    client_note_read(fx.client, files[0]);
    CU_ASSERT_EQUAL(atime_of(files[0]), first_ns);
    fake_meta_touch(fx.meta, files[0], 5); /* a write: the next read counts */
    (void)attr_cache_recall(&fx.client->cache, files[0], 0);
    CU_ASSERT_EQUAL(atime_of(files[0]), first_ns);
    client_note_read(fx.client, files[0]);
    CU_ASSERT(atime_of(files[0]) > fx.attr.mtime_ns);
}

#define TESTS(T)                          \
    T(names_are_cached)                   \
    T(parents_follow)                     \
    T(exchanged_links_stay)               \
    T(lost_answers_run_once)              \
    T(window_moves)                       \
    T(busy_and_mute)                      \
    T(a_call_without_a_place_times_out)   \
    T(refused_handles_stop_no_other_call) \
    T(create_write_flush_release)         \
    T(long_chunk_maps)                    \
    T(unlinked_open_files)                \
    T(opens_wait_for_own_removals)        \
    T(busy_names_are_removed_as_closed)   \
    T(truncate_by_open)                   \
    T(listed_names_are_no_paths)          \
    T(readdir_in_batches)                 \
    T(errors_are_sticky)                  \
    T(reads_are_noted)                    \
    T(truncate_by_path)                   \
    T(xattrs_are_asked_for_only_if_there) \
    T(capabilities_are_set_behind_the_data)
CU_TestInfo tests_client[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
