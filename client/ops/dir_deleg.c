/* Directory delegations: when to ask for one, its listing and its request, and the changes that
 * wait for it. */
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
    STREAK_MS = 1000, /* a change that comes alone takes nothing */
    WAIT_MS = 1000,   /* for the grant, whose recalls may wait for an unrelated slow client */
    COUNT_MS = 10000, /* then the misses of all directories are forgotten */
    MISSES_MAX = 64,
    MISS_ENTRIES = 512, /* to list and take so many costs about as much as a miss */
    ENTRY_BYTES = 256,  /* of a listing, more than most need */
    RUNNING_MAX = 16,
};

struct dir_deleg {
    struct client *c;
    uint64_t dir, from;
    bool has_files;
    uint32_t listed, listed_max;
    struct bytes inodes; /* struct rec_inode_ref */
    struct list waiters;
    struct loop_timer timer; /* runs while changes may wait */
};

struct waiter {
    struct list node; /* dir_deleg.waiters */
    struct client_caller who;
    struct change change; /* its names are in `names` */
    uint64_t lock_losses;
    uint8_t names[];
};

/* ---- changes that wait ---- */

static void wait_for(struct dir_deleg *t, const struct client_caller *who,
                     const struct change *change)
{
    struct waiter *w = xmalloc(sizeof *w + change->name.size + change->new_name.size);
    *w = (struct waiter){
        .who = caller_keep(who), .change = *change, .lock_losses = t->c->lock_losses};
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

/* L39: a program may have lost a lock while it waited. */
static void resume(struct client *c, const struct waiter *w)
{
    const struct change *x = &w->change;
    int status = 0;
    if (c->closing)
        status = -ERR_CANCELLED;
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

/* L58: replies to queries from before the last recall have come by now, so the mount may forget
 * what it had taken then. A recall since the request has ended this delegation, too. */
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
                (void)map_put(&all->inodes, ref.inode, (void *)(uintptr_t)1);
    }
    end(t);
}

static bool is_whole(struct dir_deleg *t)
{
    return attr_cache_is_whole_since(&t->c->cache, t->dir, UINT64_MAX);
}

/* Without all names of the directory, each lookup would wait for the queue. */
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

/* Returns the directory whose delegation the change lacks; 0 = none. Files are taken only for a
 * change of one, because that recalls their leases from other mounts. */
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

/* Only the 1st, 2nd, 4th ... miss tries a directory delegation, each of a larger directory. So a
 * directory that is shared or huge costs at most about twice its misses. */
bool dir_deleg_first(struct client *c, const struct client_caller *who, const struct change *change)
{
    struct client_dir_delegs *all = &c->dir_delegs;
    bool has_files, is_streak = all->missed_ms != 0 && loop_now_ms() < all->missed_ms + STREAK_MS;
    all->missed_ms = loop_now_ms();
    if (all->is_resuming || c->behind.next == 0)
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
