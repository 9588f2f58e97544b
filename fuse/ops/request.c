/* One kernel request from its arrival to its reply, and what the handlers of requests share. In
 * this order: its life and its interrupts, its waits for invalidations, the size and the attributes
 * that the kernel is shown, and the identity of its caller.
 *
 * The mount *pushes* a size when it has the notifier raise the kernel's size of a file. A *slot* is
 * one of the kernel's limited places for background requests. */
#include "fuse/ops/request.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "fuse/ops/caller.h"
#include "fuse/ops/convert.h"
#include "fuse/kernel/bulk_replies.h"
#include "fuse/kernel/invalidate.h"
#include "fuse/ops/namer.h"
#include "fuse/ops/write_backs.h"

#include "common/base/banned.h"
#include "client/api/page_cache.h"

/* True for a write, a truncate, a fallocate, a removal and a rename. */
static bool may_destroy(const struct request *r)
{
    return r->block || r->truncates || r->how != 0 || r->old_parent != 0;
}

static void on_unlocked_early(void *arg, int status)
{
    (void)arg, (void)status;
}

/* Replies early if the caller is being killed. The request itself runs on, with r->req NULL. But
 * the job may be done again elsewhere, so a change that is still waiting must not come after it
 * (L88). */
static void on_interrupt_timer(void *arg)
{
    struct request *r = arg;
    if (!r->req)
        return;
    if (!caller_is_dying(fuse_req_ctx(r->req)->pid)) {
        loop_timer_start_ms(&r->timer,
                            REQUEST_INTERRUPT_MS); /* the kernel sends no second interrupt */
        return;
    }
    r->m->dying = fuse_req_ctx(r->req)->pid;
    /* An append that has its offset will happen, and only waits for buffer space or an
     * invalidation. So it counts as written. A flush reports later errors. */
    if (r->append.is_placed && !r->syncs) {
        respond_write(r->req, r->size);
    } else {
        r->append.is_unwanted = true;
        respond_error(r->req, EINTR);
    }
    r->req = NULL;
    /* A close unlocks now, because the next process may get the same owner id. */
    if (r->flushed && !r->m->ended)
        client_unlock(r->flushed, LOCK_FCNTL, r->lock_owner, on_unlocked_early, NULL);
    if (may_destroy(r) && !r->m->ended)
        client_caller_died(r->m->client, r->old_parent); /* may end the request */
}

void request_watch_caller(struct request *r)
{
    /* A killed thread closes each of its descriptors, and must not wait for each in turn. */
    bool has_waited = r->req && fuse_req_ctx(r->req)->pid == r->m->dying && r->m->dying != 0;
    if (!loop_timer_is_running(&r->timer))
        loop_timer_start_ms(&r->timer, has_waited ? 0 : REQUEST_INTERRUPT_MS);
}

static void on_interrupt(fuse_req_t req, void *arg)
{
    (void)req;
    request_watch_caller(arg);
}

struct request *request_new(fuse_req_t req)
{
    struct request *r = xcalloc(1, sizeof *r);
    r->m = request_mount(req);
    r->req = req;
    r->arrived_ms = loop_now_ms();
    list_init(&r->append_node);
    loop_timer_init(&r->timer, r->m->loop, on_interrupt_timer, r);
    fuse_req_interrupt_func(req, on_interrupt, r);
    return r;
}

fuse_req_t request_end(struct request *r)
{
    fuse_req_t req = r->req;
    loop_timer_stop(&r->timer);
    request_show_append(r);
    if (req)
        fuse_req_interrupt_func(req, NULL, NULL);
    free(r->text);
    free(r->old_text);
    free(r);
    return req;
}

void request_end_status(struct request *r, int status)
{
    fuse_req_t req = request_end(r);
    if (req)
        respond_error(req, err_errno(status));
}

void request_note_refusal(struct request *r)
{
    if (r->req)
        estale_note_refusal(&r->m->estale, fuse_req_ctx(r->req)->pid, r->inode);
}

/* An invalidation has ended. If it was cancelled, the request fails, because a reply of success
 * would let the program continue with a stale cache. */
static void on_waited(void *arg, uint64_t inode, int status)
{
    struct request *r = arg;
    (void)inode;
    if (status == -ERR_CANCELLED && r->req) {
        fuse_req_interrupt_func(r->req, NULL, NULL);
        respond_error(r->req, err_errno(r->status ? r->status : status));
        r->req = NULL;
    }
    r->then(r);
}

struct invalidate_wait request_wait(struct request *r, loop_fn *then, unsigned limit_ms)
{
    r->then = then;
    return (struct invalidate_wait){.done = on_waited, .arg = r, .limit_ms = limit_ms};
}

bool request_has_last_slot(const struct request *r)
{
    return r->is_direct && r->m->slot_waits + 1 >= r->m->slots;
}

/* `slot_waits` counts the direct calls that wait, each of which may hold a slot. `lacks_slots` is
 * set when one has timed out, and stays set while more than half of the slots wait. */
static void on_invalidated(void *arg, uint64_t inode, int status)
{
    const struct request *r = arg;
    struct mount *m = r->m;
    m->slot_waits -= r->is_direct;
    m->lacks_slots = status == -ERR_TIMEOUT || (m->lacks_slots && m->slot_waits > m->slots / 2);
    on_waited(arg, inode, status);
}

void request_invalidate(struct request *r, struct deleg_range range, loop_fn *then)
{
    enum { NEXT_SLOT_MS = 2 }; /* each dirty page needs one, and there may be thousands */
    struct invalidate_wait wait = {.done = on_invalidated, .arg = r};
    if (request_has_last_slot(r))
        wait.limit_ms = r->m->lacks_slots ? NEXT_SLOT_MS : LOCKED_PAGE_MS;
    r->then = then;
    r->m->slot_waits += r->is_direct;
    invalidate_ranges(r->m->invalidations, r->inode, &range, 1, wait);
}

bool request_end_if_over(struct request *r)
{
    bool is_over = !r->req || r->m->ended;
    if (is_over)
        request_end_status(r, -ERR_CANCELLED);
    return is_over;
}

/* It does not wait: a truncate blocks the write-backs that an invalidation may need. */
void request_note_removal(const struct request *r, int status)
{
    if ((status != 0 || !r->req) && !r->m->ended)
        invalidate_inode(r->m->invalidations, r->inode);
}

void request_hide_append(struct request *r)
{
    list_append(&r->m->appends, &r->append_node);
}

void request_show_append(struct request *r)
{
    list_remove(&r->append_node);
}

/* An append that has had an early reply no longer hides anything. The kernel has its size, and a
 * lower one would discard dirty pages. */
uint64_t request_shown_size(const struct mount *m, uint64_t inode, uint64_t size)
{
    LIST_EACH_OF(const struct request, r, &m->appends, append_node)
        if (r->inode == inode && r->req && r->append.is_placed && r->append.offset < size)
            size = r->append.offset;
    return size;
}

static void on_size_told(void *arg, uint64_t inode, int status)
{
    struct request *r = arg;
    r->m->sizes_under_way--;
    if (!r->m->ended)
        client_size_told(r->m->client, r->inode, r->offset);
    on_waited(r, inode, status);
}

/* Pushes the size, which is kept in r->offset meanwhile. A reply is not enough: the kernel discards
 * the size in a reply if pages were invalidated since the request. */
void request_tell_size(struct request *r, loop_fn *then)
{
    bool is_news = !r->m->ended && client_size_is_news(r->m->client, r->inode, &r->offset);
    if (is_news)
        r->offset = request_shown_size(r->m, r->inode, r->offset);
    if (!is_news || r->offset == 0) {
        then(r);
        return;
    }
    r->then = then;
    r->m->sizes_under_way++;
    invalidate_size(r->m->invalidations, r->inode, r->offset,
                    (struct invalidate_wait){.done = on_size_told, .arg = r});
}

void request_drop_old_end(struct request *r, loop_fn *then)
{
    struct deleg_range page;
    if (client_take_old_end(r->m->client, r->inode, r->offset, &page))
        invalidate_ranges(r->m->invalidations, r->inode, &page, 1,
                          request_wait(r, then, LOCKED_PAGE_MS));
    else
        then(r);
}

void request_on_done(void *arg, int status)
{
    request_end_status(arg, status);
}

void request_on_attr_done(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    request_end_status(arg, status);
}

bool request_has_whole_mount(fuse_req_t req, uint64_t inode)
{
    return inode == FUSE_ROOT_ID || caller_shares_pids(fuse_req_ctx(req)->pid);
}

uint64_t request_shown_inode(const struct mount *m, uint64_t inode)
{
    bool is_plain = m->live_inodes && inode_is_snapped(inode) && !inode_is_snap_dir(inode);
    return is_plain ? number_of_snapped(inode) : convert_inode(inode);
}

/* A file with dirty mapped pages must show at least one block, because tar -S reads nothing of a
 * file without blocks. */
static bool may_have_dirty_pages(const struct mount *m, uint64_t inode)
{
    return client_may_be_cached(m->client, inode, 0, INT64_MAX) &&
           write_backs_find_mappable(m, inode);
}

struct stat request_stat(const struct mount *m, const struct wire_attr *attr)
{
    struct stat st = convert_stat(attr);
    if (!(m->flags & MS_RDONLY))
        namer_note(m->namer, attr->uid, attr->gid);
    st.st_ino = request_shown_inode(m, attr->inode);
    st.st_size = (off_t)request_shown_size(m, attr->inode, (uint64_t)st.st_size);
    if (st.st_blocks == 0 && st.st_size > 0 && may_have_dirty_pages(m, attr->inode))
        st.st_blocks = 1;
    return st;
}

bool request_may_show(const struct request *r)
{
    return r->req && !replies_may_be_discarded(&r->m->replies, r->arrived_ms, loop_now_ms());
}

unsigned request_note_shown(fuse_req_t req, uint64_t inode, unsigned valid_ms)
{
    bulk_replies_await(request_mount(req)->loop); /* the reply will, and its time starts below */
    if (valid_ms != 0)
        replies_note(&request_mount(req)->replies, fuse_req_ctx(req)->pid, inode, loop_now_ms());
    return valid_ms;
}

/* An inode with an ACL gets a timeout of 0 for its attributes. The kernel forgets a cached ACL when
 * it asks for attributes, but not when it finds the inode by a new name (L32). */
struct fuse_entry_param request_entry(const struct mount *m, const struct wire_attr *attr,
                                      unsigned valid_ms)
{
    struct fuse_entry_param entry = convert_entry(attr, valid_ms);
    /* After the failover of a mirror, NFS handles of the other site must be stale (M11). */
    entry.generation += client_promotion(m->client);
    entry.attr = request_stat(m, attr);
    client_attr_replaced(m->client, attr->inode);
    if ((attr->extras & ATTR_HAS_ACL) || ledger_find(m->ledger, KEPT_ACL, attr->inode, NULL))
        entry.attr_timeout = 0;
    return entry;
}

struct client_caller request_anybody(fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    uint8_t flags = client_is_squashed(request_mount(req)->client) ? 0 : CALLER_CHECKED;
    return (struct client_caller){
        .uid = ctx->uid, .gid = ctx->gid, .umask = ctx->umask, .flags = flags};
}

struct client_caller request_caller_with_groups(fuse_req_t req)
{
    static_assert(sizeof(gid_t) == sizeof(uint32_t), "groups are sent as 32 bits");
    struct client_caller who = request_anybody(req);
    uint32_t *groups = request_mount(req)->groups;
    if (who.uid == 0 || fuse_req_ctx(req)->pid == 0)
        return who; /* root needs none; the kernel itself has none */
    int count = fuse_req_getgroups(req, GROUPS_MAX, groups);
    who.groups = groups;
    who.group_count = count < 0 || count > GROUPS_MAX ? 0 : (unsigned)count;
    return who;
}

struct client_caller request_writer(fuse_req_t req)
{
    struct client_caller who = request_anybody(req);
    uint32_t *groups = request_mount(req)->groups;
    if (who.uid == 0 || fuse_req_ctx(req)->pid == 0)
        return who;
    who.groups = groups;
    who.group_count = caller_groups_of_any(fuse_req_ctx(req)->pid, groups, GROUPS_MAX);
    return who;
}

struct client_caller request_caller(fuse_req_t req)
{
    return client_is_squashed(request_mount(req)->client) ? request_caller_with_groups(req)
                                                          : request_anybody(req);
}

bool request_has_old_rights(fuse_req_t req, uint64_t inode)
{
    struct client *c = request_mount(req)->client;
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    struct wire_attr last = {.inode = inode};
    if (ctx->pid == 0 || !client_has_new_rights(c, inode))
        return false;
    if (ctx->uid == 0) /* the leader allows root all that the kernel does */
        return true;
    struct caller_rights rights = caller_rights(ctx->pid, ctx->uid);
    client_newest_attr(c, &last);
    return !(rights.over_modes || rights.over_owners) ||
           !caller_maps(ctx->pid, "uid_map", last.uid);
}

void request_check_again(fuse_req_t req, uint64_t inode, struct client_caller *who)
{
    if (who->uid == 0 || !(who->flags & CALLER_CHECKED) || !request_has_old_rights(req, inode))
        return;
    *who = request_caller_with_groups(req);
    who->flags = 0;
}

void request_mark_nfs_user(fuse_req_t req, struct client_caller *who)
{
    enum { THREAD_MS = 1000 }; /* no thread id is used again so soon */
    struct mount *m = request_mount(req);
    pid_t thread = fuse_req_ctx(req)->pid;
    if (fuse_req_ctx(req)->uid != 0 || thread == 0)
        return;
    if (m->last_root.thread != thread || loop_now_ms() >= m->last_root.until_ms) {
        m->last_root.thread = thread;
        m->last_root.until_ms = loop_now_ms() + THREAD_MS;
        /* Threads have names of their own. */
        m->last_root.is_nfs_server = caller_is_named(caller_process(thread), "ganesha.nfsd");
    }
    if (m->last_root.is_nfs_server)
        who->flags |= CALLER_FOR_NFS_USER;
}

struct client_caller request_creator(fuse_req_t req, mode_t mode)
{
    return mode & S_ISGID ? request_caller_with_groups(req) : request_caller(req);
}

struct client_caller request_owner(fuse_req_t req, uint64_t inode)
{
    struct client_caller who = request_caller_with_groups(req);
    struct wire_attr last = {.inode = inode, .uid = UINT32_MAX, .gid = UINT32_MAX};
    pid_t thread = fuse_req_ctx(req)->pid;
    client_newest_attr(request_mount(req)->client, &last);
    if (who.uid == 0 || !(who.flags & CALLER_CHECKED) ||
        (who.uid == last.uid && who.gid == last.gid))
        return who;
    /* With a capability over owners, the caller acts as root if its user namespace maps the host's
     * root, and else as the file's owner if it maps that. The same holds for the file's group. */
    struct caller_rights rights = caller_rights(thread, who.uid);
    if (rights.over_owners && caller_maps(thread, "uid_map", 0))
        who.uid = 0;
    else if (rights.over_owners && caller_maps(thread, "uid_map", last.uid))
        who.uid = last.uid;
    if (rights.over_groups && caller_maps(thread, "gid_map", last.gid))
        who.gid = last.gid;
    return who;
}
