/* Decides when to ask for a directory delegation, asks for it, and holds changes meanwhile.
 *
 * A *miss* is a change that write-behind has declined, so that it would wait for the leader. An
 * inode is *public* if it is not private. After a miss, these steps follow:
 *   1. dir_deleg_first finds the directory whose delegation would help, and decides whether to try.
 *      The change then waits, as do further changes that need the same directory.
 *   2. on_listed reads the whole directory into the cache. If the change concerns an existing file,
 *      it also collects the directory's public files.
 *   3. `ask` requests the directory and these files from the leader.
 *   4. finish_dir_deleg marks the granted inodes as private.
 *   5. The waiting changes run again, also after a failure or after WAIT_MS. Write-behind now takes
 *      them, or else they go to the leader.
 *
 * A mount gives up all its private inodes at once, by raising behind.from. So a delegation is valid
 * only while behind.from has the value that it had at the request. */
#include "client/ops/dir_deleg.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/core/clock.h"
#include "client/ops/ops.h"
#include "client/ops/write_behind.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    STREAK_MS = 1000, /* a miss tries a delegation only so soon after another miss */
    WAIT_MS = 1000,   /* for the grant, whose recalls may wait for an unrelated slow client */
    COUNT_MS = 10000, /* then the misses of all directories are forgotten */
    MISSES_MAX = 64,
    MISS_ENTRIES = 512, /* to list and take so many costs about as much as a miss */
    ENTRY_BYTES = 256,  /* of a listing, more than most need */
    RUNNING_MAX = 16,
};

/* One try to get a directory delegation, from step 1 to step 5. */
struct dir_deleg {
    struct client *c;
    uint64_t dir, from;          /* `from`: behind.from at the request */
    bool has_files;              /* it asks for the directory's files, too */
    uint32_t listed, listed_max; /* entries so far; at listed_max the try is given up */
    struct bytes inodes;         /* struct rec_inode_ref */
    struct list waiters;
    struct loop_timer timer; /* runs while changes may wait */
};

struct waiter {
    struct list node; /* dir_deleg.waiters */
    struct client_caller who;
    struct change change;               /* its names are in `names` */
    uint64_t lock_losses, queue_losses; /* of the client, when the wait began */
    uint8_t names[];
};

/* ---- changes that wait ---- */

static void wait_for(struct dir_deleg *t, const struct client_caller *who,
                     const struct change *change)
{
    struct waiter *w = xmalloc(sizeof *w + change->name.size + change->new_name.size);
    *w = (struct waiter){.who = caller_keep(who),
                         .change = *change,
                         .lock_losses = t->c->lock_losses,
                         .queue_losses = t->c->queue.losses};
    if (change->name.size != 0)
        w->change.name.data = memcpy(w->names, change->name.data, change->name.size);
    if (change->new_name.size != 0)
        w->change.new_name.data =
            memcpy(w->names + change->name.size, change->new_name.data, change->new_name.size);
    list_append(&t->waiters, &w->node);
}

static void run(struct client *c, const struct client_caller *who, const struct change *x)
{
    struct rename_args rename = {x->parent, x->new_parent, x->name, x->new_name, 0, x->if_synced};
    if (x->code == MSG_meta_create)
        client_create_file(c, who, x->parent, x->name, x->mode, x->flags, x->opened, x->arg);
    else if (x->code == MSG_meta_mkdir)
        client_mkdir(c, who, x->parent, x->name, x->mode, x->done, x->arg);
    else if (x->code == MSG_meta_symlink)
        client_symlink(c, who, x->parent, x->name, x->new_name, x->done, x->arg);
    else if (x->code == MSG_meta_unlink)
        client_unlink(c, who, x->parent, x->name, x->done, x->arg);
    else if (x->code == MSG_meta_rename)
        rename_submit(c, who, &rename, x->done, x->arg);
    else
        client_setattr(c, who, x->inode, NULL, &x->set, x->done, x->arg);
}

/* Step 5 for one change. If a lock was lost while it waited, its program may be the holder. It then
 * ends with -ERR_ASK_AGAIN, so that the mount checks the caller again (L39). is_resuming keeps the
 * change from waiting a second time. */
static void resume(struct client *c, const struct waiter *w)
{
    const struct change *x = &w->change;
    int status = 0;
    if (c->closing)
        status = -ERR_CANCELLED;
    else if (w->queue_losses != c->queue.losses) /* L8: it may build on a change that is lost */
        status = -ERR_IO;
    else if (w->lock_losses != c->lock_losses)
        status = -ERR_ASK_AGAIN;
    c->dir_delegs.is_resuming = true;
    if (status == 0)
        run(c, &w->who, x);
    else if (x->opened)
        x->opened(x->arg, status, NULL);
    else
        x->done(x->arg, status, NULL);
    c->dir_delegs.is_resuming = false;
}

static void resume_all(void *arg)
{
    struct dir_deleg *t = arg;
    loop_timer_stop(&t->timer);
    while (!list_empty(&t->waiters)) {
        struct waiter *w = CONTAINER_OF(t->waiters.next, struct waiter, node);
        list_remove(&w->node);
        resume(t->c, w);
        caller_release(&w->who);
        free(w);
    }
}

/* ---- one directory delegation ---- */

static void end(struct dir_deleg *take_t)
{
    (void)map_remove(&take_t->c->dir_delegs.running, take_t->dir);
    resume_all(take_t);
    bytes_release(&take_t->inodes);
    free(take_t);
}

/* Step 4. The grant is void if the mount has given up its private inodes since the request.
 *
 * The map of an earlier delegation stays until now, because it shows which replies lack a queued
 * change (L58). Replies to queries from before that delegation's end have arrived by now. */
static void finish_dir_deleg(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct dir_deleg *t = op->arg;
    struct client_dir_delegs *all = &op->c->dir_delegs;
    struct msg_meta_dir_deleg_r r;
    struct rec_inode_ref ref;
    if (status == 0 && reply->code == MSG_meta_dir_deleg_r &&
        decode_meta_dir_deleg_r(reply->body, &r) == 0 && t->from == op->c->behind.from) {
        if (all->from != t->from) {
            map_release(&all->inodes);
            map_release(&all->misses);
        }
        all->from = t->from;
        while (rec_inode_ref_next(&r.inodes.raw, &ref))
            if (!map_get(&all->inodes, ref.inode))
                (void)map_put(&all->inodes, ref.inode, (void *)(uintptr_t)1); /* no change yet */
    }
    end(t);
}

/* True if the cache has all names of the directory. */
static bool is_whole(struct dir_deleg *t)
{
    return attr_cache_is_whole_since(&t->c->cache, t->dir, UINT64_MAX);
}

/* Step 3. It asks only if the cache has all names of the directory, because each lookup would
 * otherwise wait for the write-behind queue. It does not ask if the list has only the directory,
 * and that is private already. A mount that would hold too many inodes gives up all of them
 * instead. */
static void ask(struct dir_deleg *t)
{
    struct client *c = t->c;
    uint32_t count = (uint32_t)(t->inodes.size / sizeof(struct rec_inode_ref));
    bool is_full = c->dir_delegs.from == c->behind.from &&
                   c->dir_delegs.inodes.count + count > DIR_DELEG_HELD_MAX;
    if (is_full)
        write_behind_recalled(c);
    if (!is_whole(t) || (count == 1 && inode_is_private(c, t->dir)) ||
        !write_behind_prepare_dir_deleg(c)) {
        end(t);
        return;
    }
    struct meta_op *op = meta_op_new(c, finish_dir_deleg, t);
    t->from = c->dir_delegs.asked_from = c->behind.from;
    encode_meta_dir_deleg(&op->call.body,
                          &(struct msg_meta_dir_deleg){
                              .session = c->session.id,
                              .private_from = t->from,
                              .inodes = {.count = count, .items = (const void *)t->inodes.data}});
    meta_op_start(op, META_PLAIN, MSG_meta_dir_deleg);
}

static void add(struct dir_deleg *t, uint64_t inode)
{
    bytes_append(&t->inodes, &(struct rec_inode_ref){.inode = inode}, sizeof(struct rec_inode_ref));
}

static void on_listed(void *arg, int status, const struct client_dirent *entries, unsigned count,
                      bool is_end)
{
    struct dir_deleg *t = arg;
    t->listed += count;
    if (status != 0 || t->listed >= t->listed_max || (count == 0 && !is_end)) {
        end(t);
        return;
    }
    for (unsigned i = 0; i < count && t->has_files; i++)
        if (!S_ISDIR(entries[i].attr.mode) && !inode_is_private(t->c, entries[i].attr.inode))
            add(t, entries[i].attr.inode);
    if (is_end)
        ask(t);
    else
        meta_guess_readdir(t->c, t->dir, entries[count - 1].cookie, MISS_ENTRIES * ENTRY_BYTES,
                           on_listed, t);
}

static struct dir_deleg *dir_deleg_new(struct client *c, uint64_t dir, bool has_files,
                                       uint32_t misses)
{
    struct dir_deleg *t = xmalloc(sizeof *t);
    uint32_t affordable = misses * MISS_ENTRIES;
    *t = (struct dir_deleg){.c = c,
                            .dir = dir,
                            .has_files = has_files,
                            .listed_max = affordable < DIR_DELEG_INODES_MAX ? affordable
                                                                            : DIR_DELEG_INODES_MAX};
    add(t, dir);
    list_init(&t->waiters);
    loop_timer_init(&t->timer, c->loop, resume_all, t);
    loop_timer_start_ms(&t->timer, WAIT_MS);
    (void)map_put(&c->dir_delegs.running, dir, t);
    return t;
}

/* ---- when ---- */

static bool is_public_file(struct client *c, uint64_t inode)
{
    const struct wire_attr *attr = client_known_attr(c, inode);
    return attr && !S_ISDIR(attr->mode) && !inode_is_private(c, inode);
}

static bool has_public_file(struct client *c, uint64_t dir, struct slice name)
{
    uint64_t inode;
    return attr_cache_name(&c->cache, dir, name, client_lease_ms(), &inode) == NAME_KNOWN &&
           is_public_file(c, inode);
}

/* Returns the directory whose delegation the change lacks; 0 = none. `ret_has_files` says whether
 * to ask for its files, too. That is done only for a change of a public file, because it recalls
 * the files' leases from other mounts. */
static uint64_t find_lack(struct client *c, const struct change *x, bool *ret_has_files)
{
    bool is_rename = x->code == MSG_meta_rename;
    *ret_has_files = true;
    if (x->code == MSG_meta_setattr)
        return is_public_file(c, x->inode) ? attr_cache_parent(&c->cache, x->inode) : 0;
    if ((is_rename || x->code == MSG_meta_unlink) && has_public_file(c, x->parent, x->name))
        return x->parent;
    if (is_rename && has_public_file(c, x->new_parent, x->new_name))
        return x->new_parent;
    *ret_has_files = false;
    if (!inode_is_private(c, x->parent))
        return x->flags & OPEN_NAMELESS ? 0 : x->parent;
    return is_rename && !inode_is_private(c, x->new_parent) ? x->new_parent : 0;
}

/* Counts a change in the directory that could not be queued, and returns the count. */
static uint32_t count_miss(struct client_dir_delegs *all, uint64_t dir)
{
    if (loop_now_ms() >= all->counted_ms + COUNT_MS) {
        map_release(&all->misses);
        all->counted_ms = loop_now_ms();
    }
    uintptr_t count = (uintptr_t)map_get(&all->misses, dir) + 1;
    (void)map_put(&all->misses, dir, (void *)count);
    return (uint32_t)count;
}

/* Step 1. A try needs a sign that more changes will follow: another miss just before, or a
 * delegation that the mount has already asked for.
 *
 * Only the 1st, 2nd, 4th ... miss in a directory tries, and each may list MISS_ENTRIES entries for
 * each miss. For example, a directory with 1,500 entries is taken at its 4th miss, which may list
 * 2,048. So a directory that is shared or huge costs at most about twice its misses. */
bool dir_deleg_first(struct client *c, const struct client_caller *who, const struct change *change)
{
    struct client_dir_delegs *all = &c->dir_delegs;
    bool has_files, is_streak = all->missed_ms != 0 && loop_now_ms() < all->missed_ms + STREAK_MS;
    all->missed_ms = loop_now_ms();
    if (all->is_resuming || c->behind.next == 0) /* 0: write-behind has no inode numbers */
        return false;
    uint64_t dir = find_lack(c, change, &has_files);
    if (dir == 0 || dir == ROOT_INODE || inode_is_snapped(dir) || !write_behind_suits(c, who, dir))
        return false;
    struct dir_deleg *t = map_get(&all->running, dir);
    if (t && loop_timer_is_running(&t->timer)) {
        wait_for(t, who, change);
        return true;
    }
    bool has_dir_deleg = all->asked_from == c->behind.from;
    if (t || !(is_streak || has_dir_deleg) || all->running.count >= RUNNING_MAX ||
        loop_now_ms() < c->behind.backoff_ms)
        return false;
    uint32_t misses = count_miss(all, dir);
    if (misses > MISSES_MAX || (misses & (misses - 1)) != 0)
        return false;
    t = dir_deleg_new(c, dir, has_files, misses);
    wait_for(t, who, change);
    if (!has_files && is_whole(t))
        ask(t);
    else
        meta_guess_readdir(c, dir, 0, MISS_ENTRIES * ENTRY_BYTES, on_listed, t);
    return true;
}

void dir_delegs_init(struct client *c)
{
    map_init(&c->dir_delegs.inodes, 0);
    map_init(&c->dir_delegs.running, 0);
    map_init(&c->dir_delegs.misses, 0);
}

void dir_delegs_release(struct client *c)
{
    CHECK(c->dir_delegs.running.count == 0);
    map_release(&c->dir_delegs.inodes);
    map_release(&c->dir_delegs.running);
    map_release(&c->dir_delegs.misses);
}
