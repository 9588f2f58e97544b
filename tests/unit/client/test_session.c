/* Sessions, reclaim, the shard table, connecting and the blocking form. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/api/blocking.h"
#include "tests/lib/blocking_calls.h"
#include "tests/unit/client/fixture.h"
#include "client/core/clock.h"
#include "client/core/table.h"

/* The session lives by its keep-alives alone. */
static void keeps_alive(void)
{
    fx_sleep_ms(1500);
    CU_ASSERT(fx.meta->calls[MSG_session_alive] >= 3);
    CU_ASSERT_EQUAL(fx.meta->sessions_opened, 1);
}

/* D28: a lost session fails unflushed data with an error that stays until told, drops caches, and a
 * new session takes its place; open files stay open. */
static void lost_session(void)
{
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "f"), 0);
    struct client_handle *h = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_write(h, 0, "lost"), 0);
    fake_meta_expire(fx.meta);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "later"), 0); /* surely not run: goes into the next one */
    CU_ASSERT_EQUAL(fx.meta->sessions_opened, 2);
    CU_ASSERT_FALSE(client_handle_dirty(h));
    CU_ASSERT_EQUAL(fx_flush(h), -ERR_IO);
    CU_ASSERT_EQUAL(fx_fsync(h), -ERR_IO);
    CU_ASSERT_EQUAL(fx_flush(h), 0);
    CU_ASSERT_EQUAL(fx_write(h, 0, "kept"), 0);
    CU_ASSERT_EQUAL(fx_flush(h), 0);
    fx_sleep_ms(100);
    CU_ASSERT_EQUAL(fx.meta->reclaimed_inodes, 1); /* told to the new session */
    CU_ASSERT_EQUAL(fx.meta->inodes[client_handle_inode(h)].opens, 1);
    client_release(h);
}

static void on_over(void *arg, int status, const char *why)
{
    (void)status, (void)why;
    ++*(unsigned *)arg;
}

/* D4: the metadata was put back to an older state. Nothing is asked under numbers that may mean
 * other files now, nothing waits for a session that does not come, and the owner is told once. */
static void other_history(void)
{
    unsigned told = 0;
    uint64_t opened = fx.meta->sessions_opened;
    client_on_over(fx.client, on_over, &told);
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "f"), 0);
    struct client_handle *h = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_write(h, 0, "lost"), 0);
    fx.meta->put_back = true;
    fx_sleep_ms(700);
    CU_ASSERT_EQUAL(told, 1);
    unsigned asked = fx.meta->calls[MSG_meta_mkdir];
    uint64_t begun = loop_now_ms();
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "later"), -ERR_OTHER_HISTORY);
    CU_ASSERT_EQUAL(fx_flush(h), -ERR_IO);
    CU_ASSERT_EQUAL(fx_write(h, 0, "more"), 0);
    CU_ASSERT_EQUAL(fx_flush(h), -ERR_OTHER_HISTORY);
    CU_ASSERT_TRUE(loop_now_ms() - begun < 500);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_mkdir], asked);
    CU_ASSERT_EQUAL(fx.meta->sessions_opened, opened);
    CU_ASSERT_EQUAL(fx_write(h, 0, "last"), 0);
    client_release(h);
    client_close(fx.client, fx_on_done, NULL);
    fx.client = NULL;
    CU_ASSERT_EQUAL(fx_wait(), -ERR_OTHER_HISTORY);
    CU_ASSERT_TRUE(loop_now_ms() - begun < 1500);
}

/* A new leader asks for, and gets, the complete set of open files. */
static void reclaims_when_asked(void)
{
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "a"), 0);
    struct client_handle *a = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "b"), 0);
    struct client_handle *b = fx.opened.handle;
    fx.meta->inodes[client_handle_inode(a)].opens = 0; /* a leader that knows nothing */
    fx.meta->want_reclaim = true;
    unsigned before = fx.meta->reclaims;
    fx_sleep_ms(700);
    CU_ASSERT(fx.meta->reclaims > before);
    CU_ASSERT_EQUAL(fx.meta->inodes[client_handle_inode(a)].opens, 1);
    client_release(a);
    client_release(b);
    while (fx.meta->inodes[2].opens + fx.meta->inodes[3].opens != 0)
        fx_sleep_ms(5);
}

/* The leader is told of all open files in one message: no more are opened than fit. Who has a file
 * open may open it again, and what is closed makes room. */
static void open_files_have_a_limit(void)
{
    struct client_handle *held[3];
    fx.client->session.files_max = 2;
    for (unsigned i = 0; i < 2; i++) {
        char name[] = {'f', (char)('0' + i), 0};
        CU_ASSERT_EQUAL(fx_create(ROOT_INODE, name), 0);
        held[i] = fx.opened.handle;
    }
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "f2"), -ERR_TOO_MANY_FILES);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "f2"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fx_open(ROOT_INODE, 0), -ERR_TOO_MANY_FILES);
    CU_ASSERT_EQUAL(fx_open(client_handle_inode(held[0]), 0), 0);
    held[2] = fx.opened.handle;
    client_release(held[1]);
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "f2"), 0);
    client_release(fx.opened.handle);
    client_release(held[0]);
    client_release(held[2]);
}

/* A newer table version in any frame starts a fetch; those who wait for it are told. */
static void refreshes_the_table(void)
{
    unsigned before = fx.meta->calls[MSG_shard_table];
    fx.meta->table_version = 5;
    client_newer_table(fx.client, 1, loop_now_ms() + 2000, fx_on_done, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(client_table_version(fx.client), 5);
    fx.meta->table_version = 6;
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "x"), 0);
    fx_sleep_ms(100);
    CU_ASSERT_EQUAL(client_table_version(fx.client), 6);
    CU_ASSERT(fx.meta->calls[MSG_shard_table] >= before + 2);
    client_newer_table(fx.client, 6, loop_now_ms() + 300, fx_on_done, NULL);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_TIMEOUT);
}

static void on_unready(void *arg, int status, struct client *client, const char *why)
{
    (void)arg;
    CU_ASSERT_PTR_NULL(client);
    snprintf(fx.why, sizeof fx.why, "%s", why);
    fx_on_done(NULL, status);
}

/* P6: no cluster is an error within the time asked, and its text names the address. */
static void no_cluster(void)
{
    uint64_t start_ms = loop_now_ms();
    client_create(fx.loop, &(struct client_options){.cluster = "127.0.0.1:1", .connect_ms = 500},
                  on_unready, NULL);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_UNREACHABLE);
    CU_ASSERT(loop_now_ms() - start_ms < 1500);
    CU_ASSERT_PTR_NOT_NULL(strstr(fx.why, "127.0.0.1:1"));
    client_create(fx.loop, &(struct client_options){.cluster = "/no/such/directory"}, on_unready,
                  NULL);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_CONFIG);
}

/* Cluster texts: lists, default ports, directories. */
static void cluster_texts(void)
{
    struct client_cluster cluster;
    CU_ASSERT_EQUAL(client_cluster_parse("a, b:7 ,[::1]", &cluster, NULL), 0);
    CU_ASSERT_EQUAL(cluster.count, 3);
    CU_ASSERT_STRING_EQUAL(cluster.address[0], "a:7001");
    CU_ASSERT_STRING_EQUAL(cluster.address[1], "b:7");
    CU_ASSERT_STRING_EQUAL(cluster.address[2], "[::1]:7001");
    CU_ASSERT_EQUAL(client_cluster_parse("# by bob, 3 Jan\na  # m1, old\nb#", &cluster, NULL), 0);
    CU_ASSERT_EQUAL(cluster.count, 2);
    CU_ASSERT_STRING_EQUAL(cluster.address[1], "b:7001");
    CU_ASSERT_EQUAL(client_cluster_parse("", &cluster, NULL), -ERR_CONFIG);
    CU_ASSERT_EQUAL(client_cluster_parse(",,", &cluster, NULL), -ERR_CONFIG);
    char dir[] = "/tmp/cairn-client-XXXXXX", path[64];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/metaservers", dir);
    FILE *file = fopen(path, "w");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    fputs("# local\n127.0.0.1:7001\n127.0.0.1:7002\n", file);
    fclose(file);
    struct err_text why = {""};
    char key_path[64];
    struct key key = key_make();
    CU_ASSERT_EQUAL(client_cluster_parse(dir, &cluster, &why), -ERR_CONFIG);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "no key"));
    snprintf(key_path, sizeof key_path, "%s/key", dir);
    CU_ASSERT_EQUAL(key_write(key_path, &key, &why), 0);
    CU_ASSERT_EQUAL(client_cluster_parse(dir, &cluster, &why), 0);
    CU_ASSERT_EQUAL(cluster.count, 2);
    CU_ASSERT_EQUAL(memcmp(&cluster.key, &key, sizeof key), 0);
    unlink(path);
    unlink(key_path);
    rmdir(dir);
}

struct blocking_test {
    char address[64];
    int failures;
};

static void *use_blocking(void *arg)
{
    struct blocking_test *t = arg;
    struct blocking_client *b = NULL;
    char why[BLOCKING_WHY_SIZE];
    struct wire_attr attr;
    struct client_opened opened;
    char data[8] = "";
    size_t size = 0;
    t->failures += blocking_start(&(struct client_options){.cluster = t->address}, &b, why) != 0;
    t->failures += blocking_mkdir(b, &root, ROOT_INODE, slice_str("d"), 0755, &attr) != 0;
    t->failures += blocking_resolve(b, &root, "/d", &attr) != 0;
    t->failures += blocking_create_file(b, &root, attr.inode, slice_str("f"), 0644,
                                        OPEN_READ | OPEN_WRITE, &opened) != 0;
    struct buf *block = buf_create(4);
    memcpy(block->data, "data", 4);
    t->failures += blocking_write(b, opened.handle, 0, block, 0, 4) != 0;
    t->failures += blocking_read(b, opened.handle, 0, data, sizeof data, &size) != 0;
    t->failures += size != 4 || memcmp(data, "data", 4) != 0;
    t->failures += blocking_release(b, opened.handle) != 0;
    t->failures += blocking_resolve(b, &root, "d//f", &attr) != 0;
    t->failures += blocking_resolve(b, &root, "/d/none", &attr) != -ERR_NO_ENTRY;
    t->failures += blocking_stop(b) != 0;
    loop_stop(fx.loop);
    return NULL;
}

/* The blocking form from another thread: a loop of its own, every call answered. */
static void blocking_calls(void)
{
    struct blocking_test t = {.failures = 0};
    pthread_t thread;
    snprintf(t.address, sizeof t.address, "%s", rpc_server_address(fx.meta->server));
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, use_blocking, &t), 0);
    loop_run(fx.loop);
    pthread_join(thread, NULL);
    CU_ASSERT_EQUAL(t.failures, 0);
}

/* The leader lets go of a file without a name that the set of open files does not name. So none is
 * sent while one is being made, nor is that the end of sets. */
static void no_set_while_a_nameless_file_is_made(void)
{
    while (fx.meta->reclaims == 0) /* the first one goes with the first number */
        fx_sleep_ms(5);
    unsigned before = fx.meta->reclaims;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_code = MSG_meta_create;
    fx.meta->fail_count = UINT32_MAX;
    client_create_file(fx.client, &root, ROOT_INODE, slice_str(""), 0644,
                       OPEN_NAMELESS | OPEN_WRITE, fx_on_open, NULL);
    session_want_reclaim(fx.client);
    fx_sleep_ms(500);
    CU_ASSERT(fx.meta->reclaims == before && fx.meta->calls[MSG_session_alive] >= 1);
    fx.meta->fail_count = 0;
    CU_ASSERT_EQUAL(fx_wait(), 0);
    struct client_handle *h = fx.opened.handle;
    uint64_t inode = client_handle_inode(h);
    while (fx.meta->reclaims == before)
        fx_sleep_ms(10);
    CU_ASSERT_EQUAL(fx.meta->reclaimed_inodes, 1);
    client_link(fx.client, &root, inode, ROOT_INODE, slice_str("named"), fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT(fx_lookup(ROOT_INODE, "named") == 0 && fx.attr.inode == inode && fx.attr.nlink == 1);
    client_release(h);
}

static int64_t written_ns(struct client_handle *h)
{
    CU_ASSERT_EQUAL(fx_write(h, 0, "x"), 0);
    CU_ASSERT_EQUAL(fx_getattr(client_handle_inode(h)), 0);
    return fx.attr.mtime_ns;
}

/* All times of files are by the leader's clock, however far ours is from it: what is written after
 * something was made is not older, and what is made after it was written is not older either. */
static void times_are_by_one_clock(void)
{
    CU_ASSERT_EQUAL(fx_create(ROOT_INODE, "f"), 0);
    struct client_handle *h = fx.opened.handle;
    const int64_t hour_ns = (int64_t)3600 * 1000000000;
    for (int64_t ahead_ns = -hour_ns; ahead_ns <= hour_ns; ahead_ns += 2 * hour_ns) {
        fx.meta->ahead_ns = ahead_ns;
        session_want_reclaim(fx.client); /* the leader is heard */
        fx_sleep_ms(300);
        fx.client->newest_ns = 0;
        CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, ahead_ns < 0 ? "a" : "b"), 0);
        int64_t made_ns = fx.attr.ctime_ns, wrote_ns = written_ns(h);
        CU_ASSERT(wrote_ns >= made_ns);
        CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, ahead_ns < 0 ? "c" : "d"), 0);
        CU_ASSERT(fx.attr.ctime_ns >= wrote_ns);
    }
    /* Not by a time that is far ahead of that clock. */
    int64_t now_ns = client_time_ns(fx.client);
    client_heard_change(fx.client, now_ns + hour_ns);
    CU_ASSERT(written_ns(h) < now_ns + hour_ns);
    client_heard_change(fx.client, now_ns + 1000000000);
    CU_ASSERT(written_ns(h) >= now_ns + 1000000000);
    client_release(h);
}

/* How often the leader was asked for that; begins anew. */
static unsigned asked(uint16_t code, int status, int expected)
{
    unsigned count = fx.meta->calls[code];
    fx.meta->calls[code] = 0;
    CU_ASSERT_EQUAL(status, expected);
    return count;
}

/* docs/internals/coherence.md: an inode that is recalled is forgotten with the names in it, and
 * nothing else; a new number ends all leases, and answers that are not leased are good once. */
static void gives_back_what_was_leased(void)
{
    uint64_t dir = fake_meta_make(fx.meta, ROOT_INODE, "d", S_IFDIR | 0755);
    uint64_t file = fake_meta_make(fx.meta, dir, "f", S_IFREG | 0644);
    fx_recall(file); /* the number has arrived */
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(ROOT_INODE, "d"), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(dir, "f"), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(dir, "f"), 0), 0);
    fx_recall(dir);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(file), 0), 0);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(dir), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(dir, "f"), 0), 1);
    fx_recall(file);
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(dir, "f"), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(dir, "f"), 0), 0);
    /* A kernel goes by the answer for a moment: the leader hears when that is over. */
    uint64_t told_ms = client_lease_ms();
    CU_ASSERT_EQUAL(client_valid_ms(fx.client, dir, file), 0); /* lately recalled */
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "new"), 0);
    CU_ASSERT_EQUAL(client_valid_ms(fx.client, ROOT_INODE, fx.attr.inode), ATTR_SHOWN_MS);
    uint64_t shown = fx.attr.inode;
    fake_meta_recall(fx.meta, shown);
    uint32_t first = fx.meta->recall_count;
    while (fx.meta->recalls_told != first)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(file), 0), 0);
    fake_meta_recall(fx.meta, file); /* which we hear of before that is over */
    while (asked(MSG_meta_getattr, fx_getattr(file), 0) == 0)
        fx_sleep_ms(1);
    CU_ASSERT(fx.meta->recalls_done < first);
    fx_recall(shown);
    CU_ASSERT(client_lease_ms() >= told_ms + ATTR_SHOWN_MS + ATTR_LATE_MS);
    fx.meta->leased = 2;
    while (fx.client->session.leased != 2)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(dir, "f"), 0), 1);
    fx.meta->leased = 0;
    while (fx.client->session.leased != 0)
        fx_sleep_ms(1);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(dir, "f"), 0), 1);
}

static struct {
    uint64_t taken_ms;       /* it has not taken its replies before this time */
    uint64_t invalidated_ms; /* 0 = never */
    uint64_t delay_ms;       /* of an invalidation */
    uint64_t inode;          /* whose invalidation is under way; 0 = none */
} kernel;

static bool has_taken(void *arg, uint64_t inode)
{
    (void)arg, (void)inode;
    return client_lease_ms() >= kernel.taken_ms;
}

static bool invalidate(void *arg, uint64_t inode)
{
    (void)arg;
    CU_ASSERT_EQUAL(kernel.inode, 0);
    kernel.inode = inode;
    kernel.invalidated_ms = client_lease_ms();
    return true;
}

/* Makes a directory, and shows its attributes and the negative entry "missing", as soon as the
 * client allows that. */
static uint64_t show_new_dir(const char *name)
{
    uint64_t dir = fake_meta_make(fx.meta, ROOT_INODE, name, S_IFDIR | 0755);
    while (fx_getattr(dir) == 0 && client_valid_ms(fx.client, 0, dir) == 0)
        fx_sleep_ms(50);
    CU_ASSERT_EQUAL(client_valid_absent_ms(fx.client, dir, slice_str("missing")), ATTR_SHOWN_MS);
    kernel.invalidated_ms = kernel.taken_ms = kernel.delay_ms = 0;
    return dir;
}

/* True if the recall has waited until the kernel's copy expired. */
static bool narrow_recall_expires(uint64_t dir, const char *name)
{
    uint64_t began_ms = client_lease_ms();
    fake_meta_recall_narrow(fx.meta, dir, name);
    while (fx.meta->recalls_done != fx.meta->recall_count) {
        fx_sleep_ms(1);
        if (kernel.inode == 0)
            continue;
        CU_ASSERT_EQUAL(client_valid_ms(fx.client, 0, ROOT_INODE), 0);
        if (client_lease_ms() >= kernel.invalidated_ms + kernel.delay_ms) {
            client_attr_invalidated(fx.client, kernel.inode);
            kernel.inode = 0;
        }
    }
    CU_ASSERT_EQUAL(kernel.inode, 0);
    return client_lease_ms() >= began_ms + ATTR_SHOWN_MS + ATTR_LATE_MS / 2;
}

/* L77, L78: a narrow recall invalidates the attributes once the kernel has taken them, and the
 * client keeps the lease for its entries. A negative entry of the new name must expire, and so must
 * old permissions. */
static void narrow_recalls_invalidate(void)
{
    client_on_attr_recall(fx.client, (struct client_attr_hooks){has_taken, invalidate, NULL});
    uint64_t dir = show_new_dir("a");
    CU_ASSERT_FALSE(narrow_recall_expires(dir, "new"));
    CU_ASSERT(kernel.invalidated_ms != 0 && fx.meta->caches_entries);
    CU_ASSERT_EQUAL(fx_getattr(ROOT_INODE), 0);
    CU_ASSERT_EQUAL(client_valid_ms(fx.client, 0, ROOT_INODE), ATTR_SHOWN_MS); /* no pause */
    CU_ASSERT_TRUE(narrow_recall_expires(dir, "missing"));
    CU_ASSERT_FALSE(fx.meta->caches_entries);

    dir = show_new_dir("b");
    kernel.taken_ms = client_lease_ms() + 100;
    CU_ASSERT_FALSE(narrow_recall_expires(dir, "new"));
    CU_ASSERT(kernel.invalidated_ms >= kernel.taken_ms);

    dir = show_new_dir("c");
    client_attr_outdated(fx.client, dir);
    CU_ASSERT_TRUE(narrow_recall_expires(dir, "new"));
    CU_ASSERT_EQUAL(kernel.invalidated_ms, 0);

    dir = show_new_dir("d"); /* L80: the notifier is slow */
    CU_ASSERT_EQUAL(fx_getattr(ROOT_INODE), 0);
    kernel.delay_ms = 1000;
    CU_ASSERT_TRUE(narrow_recall_expires(dir, "new"));
}

/* Others may see a change before we are answered, and one that is never answered may have happened:
 * what it changes is asked for. */
static void asks_for_what_it_changes(void)
{
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "d"), 0);
    uint64_t dir = fx.attr.inode;
    fx_recall(dir);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(ROOT_INODE), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(dir), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(dir), 0), 0);
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_code = MSG_meta_rmdir;
    fx.meta->fail_count = UINT32_MAX;
    client_rmdir(fx.client, &root, ROOT_INODE, slice_str("d"), fx_on_attr, NULL);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(dir), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_lookup, fx_lookup(ROOT_INODE, "d"), 0), 1);
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(ROOT_INODE), 0), 0);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_BUSY);
    fx.meta->fail_count = 0;
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(ROOT_INODE), 0), 0);
    fx.meta->mute = true;
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "e"), -ERR_TIMEOUT);
    fx.meta->mute = false;
    CU_ASSERT_EQUAL(asked(MSG_meta_getattr, fx_getattr(ROOT_INODE), 0), 1);
}

#define TESTS(T)                            \
    T(keeps_alive)                          \
    T(lost_session)                         \
    T(other_history)                        \
    T(times_are_by_one_clock)               \
    T(reclaims_when_asked)                  \
    T(gives_back_what_was_leased)           \
    T(narrow_recalls_invalidate)            \
    T(asks_for_what_it_changes)             \
    T(no_set_while_a_nameless_file_is_made) \
    T(open_files_have_a_limit)              \
    T(refreshes_the_table)                  \
    T(no_cluster)                           \
    T(cluster_texts)                        \
    T(blocking_calls)
CU_TestInfo tests_session[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
