/* Metadata write-behind: which changes a mount queues, and how they reach the leader. */
#include "tests/unit/client/fixture.h"

#include <sys/stat.h>

#include "client/api/page_cache.h"
#include "client/ops/write_behind.h"
#include "client/pure/attr_cache_private.h"
#include "client/core/queue.h"
#include "client/file/file.h"
#include "client/core/clock.h"

enum { WAITS_MAX = 5000 };

static void on_inval(void *arg, uint64_t inode, const struct deleg_range *ranges, unsigned count)
{
    (void)ranges, (void)count;
    client_invalidated(arg, inode);
}

/* A directory that is our own. */
static uint64_t begin(const char *name)
{
    client_on_inval(fx.client, on_inval, fx.client);
    for (unsigned i = 0; i < WAITS_MAX && fx.client->behind.end == 0; i++)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, name), 0);
    CU_ASSERT(fx.attr.inode >= FAKE_INODES / 2);
    return fx.attr.inode;
}

static void sync_all(void)
{
    client_sync(fx.client, fx_on_done, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
}

static int set_mode(uint64_t inode, uint32_t mode)
{
    client_setattr(fx.client, &root, inode, NULL,
                   &(struct client_setattr){.valid = SETATTR_MODE, .mode = mode}, fx_on_attr, NULL);
    return fx_wait();
}

static int rename_in(uint64_t dir, const char *from, const char *to)
{
    client_rename(fx.client, &root, dir, slice_str(from), dir, slice_str(to), 0, fx_on_attr, NULL);
    return fx_wait();
}

/* Each call is answered before the loop has run, and the leader comes to the same. */
static void the_leader_hears_behind(void)
{
    uint64_t d = begin("d");
    fx.meta->mute = true;
    CU_ASSERT_EQUAL(fx_lookup(d, "a"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    uint64_t a = fx.attr.inode;
    CU_ASSERT_EQUAL(fx_create(a, "f"), 0);
    uint64_t f = fx.opened.attr.inode;
    CU_ASSERT_EQUAL(rename_in(a, "f", "e"), 0);
    CU_ASSERT_EQUAL(rename_in(a, "e", "f"), 0);
    client_release(fx.opened.handle);
    CU_ASSERT_EQUAL(set_mode(f, 0600), 0);
    CU_ASSERT_EQUAL(fx_lookup(a, "f"), 0);
    CU_ASSERT_EQUAL(fx.attr.mode, S_IFREG | 0600);
    CU_ASSERT_EQUAL(fx_mkdir(a, "gone"), 0);
    client_rmdir(fx.client, &root, a, slice_str("gone"), fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx_getattr(a), 0);
    CU_ASSERT_EQUAL(fx.attr.nlink, 2);
    fx.meta->mute = false;
    sync_all();
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_create], 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_mkdir], 1);
    CU_ASSERT_EQUAL(fake_meta_find(fx.meta, a, "f"), f);
    CU_ASSERT_EQUAL(fx.meta->inodes[f].attr.mode, S_IFREG | 0600);
    CU_ASSERT_EQUAL(fake_meta_find(fx.meta, a, "gone"), 0);
    CU_ASSERT_EQUAL(fx_unlink(a, "f"), 0); /* not in use here any more */
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_rename] + fx.meta->calls[MSG_meta_unlink], 0);
    sync_all();
    CU_ASSERT_EQUAL(fake_meta_find(fx.meta, a, "f"), 0);
    CU_ASSERT_EQUAL(rename_in(d, "a", "b"), 0); /* L9: the leader decides where directories are */
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_rename], 1);
}

/* What others see, and changes elsewhere, come behind all that was answered before. */
static void others_wait_for_the_queue(void)
{
    uint64_t d = begin("d");
    for (unsigned i = 0; i < 100; i++) {
        char name[] = {'n', (char)('0' + i / 10), (char)('0' + i % 10), 0};
        CU_ASSERT_EQUAL(fx_mkdir(d, name), 0);
    }
    CU_ASSERT(fx.meta->changes_seen < 100);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "elsewhere"), 0);
    CU_ASSERT_EQUAL(fx.meta->changes_seen, 100);
    CU_ASSERT(fx.meta->calls[MSG_meta_many] < 10);
    fx.meta->fail_code = MSG_meta_many;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = 5;
    CU_ASSERT_EQUAL(fx_mkdir(d, "last"), 0);
    fake_meta_recall(fx.meta, 0); /* another client looks at the private inodes */
    for (unsigned i = 0; i < WAITS_MAX && fx.meta->private_from <= d; i++)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(fx.meta->changes_seen, 101);
    CU_ASSERT_EQUAL(fx_mkdir(d, "asked"), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_mkdir], 3);
}

/* As right behind a message, but for longer than a test waits. */
static void pause_queue(void)
{
    loop_timer_start_ms(&fx.client->queue.pause, 60000);
}

/* Changes gather until a message is full, or a caller waits for them. */
static void changes_gather(void)
{
    uint64_t d = begin("d");
    pause_queue();
    for (unsigned i = 0; i < MANY_MAX; i++) {
        CU_ASSERT_PTR_NULL(fx.client->queue.batch);
        CU_ASSERT_EQUAL(set_mode(d, 0700), 0);
    }
    CU_ASSERT_PTR_NOT_NULL(fx.client->queue.batch);
    sync_all();
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_many], 1);
    pause_queue();
    CU_ASSERT_EQUAL(fx_mkdir(d, "synced"), 0);
    sync_all();
    pause_queue();
    CU_ASSERT_EQUAL(fx_mkdir(d, "before"), 0);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "elsewhere"), 0);
    CU_ASSERT_EQUAL(fx_mkdir(d, "by itself"), 0);
    for (unsigned i = 0; i < WAITS_MAX && fake_meta_find(fx.meta, d, "by itself") == 0; i++)
        fx_sleep_ms(1);
    CU_ASSERT_NOT_EQUAL(fake_meta_find(fx.meta, d, "by itself"), 0);
}

/* The leader tells of an own directory without what was changed here since. */
static void what_is_known_here_is_newer(void)
{
    uint64_t d = begin("d");
    uint32_t done = fx.meta->recall_count + 1;
    fake_meta_recall(fx.meta, ROOT_INODE);
    for (unsigned i = 0; i < WAITS_MAX && fx.meta->recalls_done < done; i++)
        fx_sleep_ms(1);
    fx.meta->fail_code = MSG_meta_many;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = 5;
    CU_ASSERT_EQUAL(set_mode(d, 0700), 0);
    CU_ASSERT_EQUAL(fx_lookup(ROOT_INODE, "d"), 0);
    CU_ASSERT_EQUAL(fx.attr.mode, S_IFDIR | 0700);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_lookup], 1);
}

/* The same answer comes so late that the directory is not our own any more. */
static void a_late_answer_stays_old(void)
{
    uint64_t d = begin("d");
    fx_recall(ROOT_INODE);
    pause_queue();
    CU_ASSERT_EQUAL(set_mode(d, 0700), 0);
    fx.meta->is_slow = true;
    client_lookup(fx.client, &root, ROOT_INODE, slice_str("d"), fx_on_attr, NULL);
    for (unsigned i = 0; i < WAITS_MAX && !fx.meta->late; i++)
        fx_sleep_ms(1);
    fake_meta_recall(fx.meta, 0);
    for (unsigned i = 0; i < WAITS_MAX && fx.meta->private_from <= d; i++)
        fx_sleep_ms(1);
    fake_meta_answer(fx.meta);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.attr.mode, S_IFDIR | 0700);
    CU_ASSERT_EQUAL(fx_getattr(d), 0);
    CU_ASSERT_EQUAL(fx.attr.mode, S_IFDIR | 0700);
}

/* A list of the directory was fetched before, and is handed on now. */
static void a_list_is_put_right(void)
{
    uint64_t d = begin("d");
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    struct wire_attr listed = fx.attr;
    CU_ASSERT_EQUAL(set_mode(listed.inode, 0700), 0);
    client_newest_attr(fx.client, &listed);
    CU_ASSERT_EQUAL(listed.mode, S_IFDIR | 0700);
}

static void on_list(void *arg, int status, const struct client_dirent *entries, unsigned count,
                    bool end)
{
    (void)end;
    *(unsigned *)arg = count;
    fx_on_attr(NULL, status, count != 0 ? &entries[0].attr : NULL);
}

/* How many names it has; fx.attr is of the first. */
static unsigned list(uint64_t dir)
{
    unsigned count = 0;
    client_readdir(fx.client, &root, dir, 0, 8192, on_list, &count);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    return count;
}

/* The mount knows all names of a small directory that it has made, and their order. */
static void a_new_dir_is_listed_here(void)
{
    uint64_t d = begin("d");
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    uint64_t a = fx.attr.inode;
    CU_ASSERT(fx_mkdir(a, "b") == 0 && fx_mkdir(a, "c") == 0);
    CU_ASSERT(list(d) == 1 && list(a) == 2);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_readdir], 0);
    sync_all();
    (void)fake_meta_make(fx.meta, a, "other", S_IFREG | 0644);
    fx_recall(a);
    CU_ASSERT_EQUAL(list(a), 3);
}

/* As in a directory that has outgrown its first listing. */
static void forget_listing(uint64_t dir)
{
    attr_entry_forget_listing(attr_entry_find(&fx.client->cache, dir));
}

/* A list waits for changes of its directory, and for no others. */
static void a_list_waits_for_its_dir(void)
{
    uint64_t d = begin("d");
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    uint64_t a = fx.attr.inode;
    forget_listing(d);
    forget_listing(a);
    sync_all();
    pause_queue();
    CU_ASSERT_EQUAL(fx_mkdir(a, "b"), 0);
    CU_ASSERT_EQUAL(set_mode(a, 0700), 0);
    CU_ASSERT_EQUAL(list(d), 1);
    CU_ASSERT_EQUAL(fx.attr.mode, S_IFDIR | 0700);
    CU_ASSERT_EQUAL(fx.meta->changes_seen, 1);
    CU_ASSERT_EQUAL(list(a), 1);
    CU_ASSERT_EQUAL(fx.meta->changes_seen, 3);
}

/* A close whose commit goes through the queue. */
static void close_behind(void)
{
    queue_place(fx.client, &fx.opened.handle->file->place);
    CU_ASSERT_EQUAL(fx_flush(fx.opened.handle), 0);
}

/* The leader has answered a question before the commit of a close; that comes behind it. */
static void an_old_answer_cuts_nothing(void)
{
    uint64_t d = begin("d");
    CU_ASSERT_EQUAL(fx_create(d, "f"), 0);
    struct client_file *f = fx.opened.handle->file;
    sync_all();
    struct wire_attr old = fx.meta->inodes[f->inode].attr;
    CU_ASSERT_EQUAL(fx_write(fx.opened.handle, 0, "12345"), 0);
    CU_ASSERT_EQUAL(fx_getattr(f->inode), 0);
    struct wire_attr shown = fx.attr;
    fx_sleep_ms(1);
    CU_ASSERT_EQUAL(fx_mkdir(d, "later"), 0);
    close_behind();
    CU_ASSERT_EQUAL(fx.meta->commit_ns, shown.ctime_ns); /* L23: a close changes no time */
    CU_ASSERT_EQUAL(fx.meta->inodes[f->inode].attr.size, 5);
    file_absorb(fx.client, &old, 0);
    CU_ASSERT_EQUAL(file_size(f), 5);
    CU_ASSERT_PTR_NOT_NULL(client_known_attr(fx.client, f->inode)); /* nobody has to ask */
    client_release(fx.opened.handle);
}

/* What only the leader can do is left to it. */
static void the_leader_decides(void)
{
    uint64_t d = begin("d");
    struct wire_attr closed = fx.attr;
    closed.inode |= (uint64_t)1 << EXPORT_SHIFT;
    attr_cache_put(&fx.client->cache, &closed, fx.client->cache.moment);
    attr_cache_is_new(&fx.client->cache, closed.inode, fx.client->cache.moment);
    CU_ASSERT_EQUAL(fx_create(d, "f"), 0);
    CU_ASSERT_EQUAL(fx_write(fx.opened.handle, 0, "x"), 0);
    struct client_setattr ahead = {.valid = SETATTR_MTIME,
                                   .mtime_ns = client_time_ns(fx.client) + 1000000000};
    client_setattr(fx.client, &root, client_handle_inode(fx.opened.handle), fx.opened.handle,
                   &ahead, fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.attr.mtime_ns, ahead.mtime_ns);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_setattr], 1); /* behind the commit */
    client_release(fx.opened.handle);
    client_rename(fx.client, &root, d, slice_str("f"), closed.inode, slice_str("f"), 0, fx_on_attr,
                  NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_rename], 1);
    fx.client->session.is_returning = true;
    CU_ASSERT_EQUAL(fx_create(d, "g"), 0);
    client_release(fx.opened.handle);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_create], 1);
}

/* L14: chunkservers go by the number to tell whether a client may touch a file. */
static void a_number_says_its_export(void)
{
    uint64_t d = begin("d"), closed = (uint64_t)3 << EXPORT_SHIFT | d;
    CU_ASSERT_EQUAL(export_of(write_behind_number(fx.client, d)), 0);
    CU_ASSERT_EQUAL(export_of(write_behind_number(fx.client, closed)), 3);
    fx.client->session.root = closed; /* the client is bound to it */
    CU_ASSERT_EQUAL(export_of(write_behind_number(fx.client, ROOT_INODE)), 3);
    fx.client->session.root = 0;
}

/* Where a file lies follows from its number. While a disk is full the leader chooses one. */
static void the_leader_knows_full_disks(void)
{
    uint64_t d = begin("d");
    fx.meta->is_crowded = true;
    for (unsigned i = 0; i < WAITS_MAX && fx.client->behind.has_room; i++)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(fx_create(d, "f"), 0);
    CU_ASSERT(fx.opened.attr.inode < FAKE_INODES / 2);
    client_release(fx.opened.handle);
}

/* L8: nothing goes on that was built on a change that was refused. */
static void a_refusal_ends_the_session(void)
{
    uint64_t d = begin("d"), first = client_losses_told(fx.client), second = first;
    fake_meta_make(fx.meta, d, "a", S_IFDIR | 0755); /* as nobody may */
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    CU_ASSERT_EQUAL(fx_mkdir(d, "b"), 0);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "elsewhere"), -ERR_IO);
    for (unsigned i = 0; i < WAITS_MAX && fx.client->counters.sessions_lost == 0; i++)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(fake_meta_find(fx.meta, d, "b"), 0);
    uint64_t third = client_losses_told(fx.client);
    CU_ASSERT(client_has_lost(fx.client, &first) && client_has_lost(fx.client, &second) &&
              client_has_lost(fx.client, &third)); /* each is told, once */
    CU_ASSERT_FALSE(client_has_lost(fx.client, &first));
    third = client_losses_told(fx.client);
    CU_ASSERT_FALSE(client_has_lost(fx.client, &third));
    CU_ASSERT_FALSE(client_take_directory_loss(fx.client, ROOT_INODE));
    CU_ASSERT_TRUE(client_take_directory_loss(fx.client, d));
    CU_ASSERT_FALSE(client_take_directory_loss(fx.client, d));
    CU_ASSERT_EQUAL(fx_mkdir(d, "c"), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_mkdir], 2);
}

/* The commit of a file of others waited behind what is our own. In the next session it would give
 * the file a size that another client has changed since. */
static void a_size_ends_with_its_session(void)
{
    uint64_t d = begin("d"), log = fake_meta_make(fx.meta, ROOT_INODE, "log", S_IFREG | 0644);
    CU_ASSERT_EQUAL(fx_open(log, OPEN_READ | OPEN_WRITE), 0);
    struct client_handle *h = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_write(h, 0, "12345"), 0);
    fx.meta->fail_code = MSG_meta_many;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = UINT32_MAX;
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    client_flush(h, fx_on_done, NULL);
    fake_meta_expire(fx.meta);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_IO);
    CU_ASSERT_EQUAL(fx_mkdir(ROOT_INODE, "later"), 0);
    CU_ASSERT_EQUAL(fx.meta->sessions_opened, 2);
    CU_ASSERT_EQUAL(fx.meta->inodes[log].attr.size, 0);
    fx.meta->fail_count = 0;
    client_release(h);
}

/* L8: a rename that is still looking for its file must not pass a change that is lost meanwhile. */
static void a_rename_ends_with_earlier_changes(void)
{
    uint64_t d = begin("d"), log = fake_meta_make(fx.meta, ROOT_INODE, "log", S_IFREG | 0644);
    (void)fake_meta_make(fx.meta, ROOT_INODE, "old", S_IFREG | 0644);
    CU_ASSERT_EQUAL(fx_open(log, OPEN_READ), 0); /* so a rename looks for unsynced writes */
    struct client_handle *h = fx.opened.handle;
    fx.meta->fail_code = MSG_meta_many;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = UINT32_MAX;
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    fx.meta->is_slow = true;
    client_rename(fx.client, &root, ROOT_INODE, slice_str("old"), ROOT_INODE, slice_str("new"), 0,
                  fx_on_attr, NULL);
    while (!fx.meta->late)
        fx_sleep_ms(1);
    fake_meta_expire(fx.meta);
    while (fx.meta->sessions_opened != 2)
        fx_sleep_ms(1);
    fake_meta_answer(fx.meta);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_IO);
    CU_ASSERT_NOT_EQUAL(fake_meta_find(fx.meta, ROOT_INODE, "old"), 0);
    fx.meta->fail_count = 0;
    client_release(h);
}

static int sync_file(uint64_t inode)
{
    CU_ASSERT_EQUAL(fx_open(inode, OPEN_READ), 0);
    client_fsync(fx.opened.handle, fx_on_done, NULL);
    int status = fx_wait();
    client_release(fx.opened.handle);
    return status;
}

/* `mv new old; sync old`: the new one was never there. */
static void who_syncs_hears_of_a_lost_rename(void)
{
    uint64_t d = begin("d");
    for (unsigned i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(fx_create(d, i == 0 ? "old" : "new"), 0);
        client_release(fx.opened.handle);
    }
    sync_all();
    uint64_t old = fake_meta_find(fx.meta, d, "old"), new = fake_meta_find(fx.meta, d, "new");
    CU_ASSERT_EQUAL(fx_open(new, OPEN_WRITE), 0);
    struct client_handle *h = fx.opened.handle;
    fx.meta->fail_code = MSG_meta_many;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = UINT32_MAX;
    CU_ASSERT_EQUAL(rename_in(d, "new", "old"), 0);
    fake_meta_expire(fx.meta);
    while (fx.meta->sessions_opened != 2)
        fx_sleep_ms(1);
    client_fsync(h, fx_on_done, NULL);
    CU_ASSERT_EQUAL(fx_wait(), -ERR_IO);
    client_release(h);
    CU_ASSERT_EQUAL(sync_file(old), -ERR_IO);
    CU_ASSERT_EQUAL(sync_file(old), 0);
    CU_ASSERT_EQUAL(sync_file(new), 0);
    fx.meta->fail_count = 0;
}

/* A new file that is lost, and closed, is remembered by nobody: it cannot be synced. */
static void what_is_gone_is_not_remembered(void)
{
    uint64_t d = begin("d");
    sync_all();
    fx.meta->fail_code = MSG_meta_many;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = UINT32_MAX;
    CU_ASSERT_EQUAL(fx_create(d, "f"), 0);
    client_release(fx.opened.handle);
    CU_ASSERT_EQUAL(set_mode(fx.opened.attr.inode, 0600), 0);
    CU_ASSERT_EQUAL(rename_in(d, "f", "g"), 0);
    fake_meta_expire(fx.meta);
    while (fx.meta->sessions_opened != 2)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(fx.client->inodes.error_count, 0);
    fx.meta->fail_count = 0;
}

/* The kernel asks for these when a program opens a directory by a handle (open_by_handle_at, NFS).
 */
static void a_dir_knows_itself(void)
{
    uint64_t d = begin("d");
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    uint64_t a = fx.attr.inode;
    CU_ASSERT(fx_lookup(a, ".") == 0 && fx.attr.inode == a);
    CU_ASSERT(fx_lookup(a, "..") == 0 && fx.attr.inode == d);
    client_rmdir(fx.client, &root, d, slice_str("a"), fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_rmdir], 0); /* it is still known to be empty */
}

/* The last number is given away while a kernel goes by what was made with those before it. New ones
 * come when that is over and was said: with them the leader takes the old ones for everybody's. */
static void numbers_are_given_up_before_others_come(void)
{
    uint64_t d = begin("d"), end = fx.client->behind.end;
    fx.client->behind.next = end - 1;
    CU_ASSERT_EQUAL(fx_mkdir(d, "last"), 0);
    CU_ASSERT_EQUAL(client_valid_ms(fx.client, d, fx.attr.inode), ATTR_SHOWN_MS);
    CU_ASSERT_EQUAL(fx_mkdir(d, "next"), 0);
    for (unsigned i = 0; i < WAITS_MAX && fx.meta->blocks < 2; i++)
        fx_sleep_ms(1);
    CU_ASSERT_EQUAL(fx.meta->blocks, 2);
    CU_ASSERT(fx.meta->private_from >= end);
}

/* Others may change what is no longer private. Without a lease no recall would tell of that. */
static void what_is_not_leased_is_forgotten(void)
{
    uint64_t d = begin("d");
    fx.meta->leases_nothing = true;
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    uint64_t a = fx.attr.inode;
    sync_all();
    CU_ASSERT_PTR_NOT_NULL(client_known_attr(fx.client, a));
    write_behind_recalled(fx.client);
    for (unsigned i = 0; i < WAITS_MAX && inode_is_private(fx.client, a); i++)
        fx_sleep_ms(1);
    fx.meta->inodes[a].attr.mode = S_IFDIR | 0701;
    fx.meta->inodes[a].attr.version += 1000;
    CU_ASSERT_EQUAL(fx_getattr(a), 0);
    CU_ASSERT_EQUAL(fx.attr.mode, S_IFDIR | 0701);
}

/* What was made, closed and removed at once is no orphan; and what is large is removed by itself,
 * for it is work for the leader. */
static void removes_what_is_closed(void)
{
    uint64_t d = begin("d");
    fx.meta->mute = true;
    CU_ASSERT_EQUAL(fx_create(d, "f"), 0);
    client_release(fx.opened.handle);
    CU_ASSERT_EQUAL(fx_unlink(d, "f"), 0);
    fx.meta->mute = false;
    sync_all();
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_unlink], 0);
    CU_ASSERT_EQUAL(fx_create(d, "large"), 0);
    struct wire_attr large = fx.opened.attr;
    client_release(fx.opened.handle);
    sync_all();
    large.size = (uint64_t)2 << 30;
    attr_cache_put(&fx.client->cache, &large, fx.client->cache.moment);
    CU_ASSERT_EQUAL(fx_unlink(d, "large"), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_unlink], 1);
}

/* L17: the leader must keep a file that is open here. */
static void the_leader_removes_what_is_open(void)
{
    uint64_t d = begin("d");
    CU_ASSERT_EQUAL(fx_create(d, "removed"), 0);
    struct client_handle *removed = fx.opened.handle;
    CU_ASSERT_EQUAL(fx_unlink(d, "removed"), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_unlink], 1);
    CU_ASSERT_EQUAL(fx_create(d, "new"), 0);
    client_release(fx.opened.handle);
    CU_ASSERT_EQUAL(fx_create(d, "replaced"), 0);
    CU_ASSERT_EQUAL(rename_in(d, "new", "replaced"), 0);
    CU_ASSERT_EQUAL(fx.meta->calls[MSG_meta_rename], 1);
    client_release(fx.opened.handle);
    client_release(removed);
}

/* L20 */
static void changes_have_no_deadline(void)
{
    uint64_t d = begin("d");
    fx.meta->fail_code = MSG_meta_many;
    fx.meta->fail_status = -ERR_BUSY;
    fx.meta->fail_count = UINT32_MAX;
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    fx_sleep_ms(5 * fx.client->deadline_ms);
    fx.meta->fail_count = 0;
    sync_all();
    CU_ASSERT_NOT_EQUAL(fake_meta_find(fx.meta, d, "a"), 0);
    CU_ASSERT_EQUAL(fx.client->counters.sessions_lost, 0);
}

/* The mount answers as the state machine will. */
static void groups_are_inherited(void)
{
    uint64_t d = begin("d");
    struct client_setattr set = {.valid = SETATTR_MODE | SETATTR_GID, .mode = 02755, .gid = 7};
    client_setattr(fx.client, &root, d, NULL, &set, fx_on_attr, NULL);
    CU_ASSERT_EQUAL(fx_wait(), 0);
    CU_ASSERT_EQUAL(fx_mkdir(d, "a"), 0);
    CU_ASSERT(fx.attr.gid == 7 && fx.attr.mode == (S_IFDIR | 02755));
    CU_ASSERT_EQUAL(fx_create(d, "f"), 0);
    CU_ASSERT(fx.opened.attr.gid == 7 && fx.opened.attr.mode == (S_IFREG | 0644));
    client_release(fx.opened.handle);
}

/* Makes a directory. True if the mount has answered that by itself. */
static bool is_made_here(uint64_t dir, const char *name)
{
    unsigned asked = fx.meta->calls[MSG_meta_mkdir];
    CU_ASSERT_EQUAL(fx_mkdir(dir, name), 0);
    return fx.meta->calls[MSG_meta_mkdir] == asked;
}

static void tell_phase(uint64_t pause, enum pause_phase phase)
{
    fx.meta->pause = (struct pause_word){pause, (uint8_t)phase};
    for (unsigned i = 0; i < WAITS_MAX && fx.client->pause.heard.phase != phase; i++)
        fx_sleep_ms(1);
}

/* Q1 */
static void a_prepared_mount_queues_nothing(void)
{
    uint64_t d = begin("d");
    tell_phase(1, PAUSE_CAN_COMMIT);
    CU_ASSERT_TRUE(is_made_here(d, "a"));
    tell_phase(1, PAUSE_PREPARE);
    CU_ASSERT_FALSE(is_made_here(d, "b"));
    tell_phase(0, PAUSE_NONE);
    CU_ASSERT_TRUE(is_made_here(d, "c"));
}

/* Q4 */
static void each_queued_inode_costs_credit(void)
{
    fx.meta->quota = ROOT_INODE;
    fx.meta->credit_files = 2;
    uint64_t d = begin("d");
    CU_ASSERT_FALSE(is_made_here(d, "asks for credit"));
    CU_ASSERT_TRUE(is_made_here(d, "a"));
    CU_ASSERT_TRUE(is_made_here(d, "b"));
    CU_ASSERT_FALSE(is_made_here(d, "c"));
}

CU_TestInfo tests_write_behind[] = {
    {"the leader hears behind", the_leader_hears_behind},
    {"others wait for the queue", others_wait_for_the_queue},
    {"changes gather", changes_gather},
    {"what is known here is newer", what_is_known_here_is_newer},
    {"a late answer stays old", a_late_answer_stays_old},
    {"a list is put right", a_list_is_put_right},
    {"a new directory is listed here", a_new_dir_is_listed_here},
    {"a list waits for its directory", a_list_waits_for_its_dir},
    {"an old answer cuts nothing", an_old_answer_cuts_nothing},
    {"the leader decides", the_leader_decides},
    {"a number says its export", a_number_says_its_export},
    {"the leader knows full disks", the_leader_knows_full_disks},
    {"a refusal ends the session", a_refusal_ends_the_session},
    {"a size ends with its session", a_size_ends_with_its_session},
    {"a rename ends with earlier changes", a_rename_ends_with_earlier_changes},
    {"who syncs hears of a lost rename", who_syncs_hears_of_a_lost_rename},
    {"what is gone is not remembered", what_is_gone_is_not_remembered},
    {"a directory knows itself", a_dir_knows_itself},
    {"numbers are given up before others come", numbers_are_given_up_before_others_come},
    {"what is not leased is forgotten", what_is_not_leased_is_forgotten},
    {"removes what is closed", removes_what_is_closed},
    {"the leader removes what is open", the_leader_removes_what_is_open},
    {"changes have no deadline", changes_have_no_deadline},
    {"groups are inherited", groups_are_inherited},
    {"a prepared mount queues nothing", a_prepared_mount_queues_nothing},
    {"each queued inode costs credit", each_queued_inode_costs_credit},
    CU_TEST_INFO_NULL,
};
