/* Files in use and their handles (file.h). A struct client_file exists while a handle, a call or
 * dirty data refers to it. What outlives it, such as the chunk map and the delegation, belongs to
 * its `owner`, the struct client_inode (client/core/inode.h).
 *
 * Attributes: `f->attr` has the newest ones from the leader (file_absorb). Programs see them with
 * this client's uncommitted writes applied (file_overlay).
 *
 * Errors: a write is acknowledged before it is stored, so its failure is reported later. Each
 * failure raises the file's `error_count`. A handle whose `errors_told` differs reports the error
 * at each close, until an fsync clears it. The inode also keeps the error for the first fsync
 * through any handle, even one that is opened later. If no close may be left to report it, the
 * directory gets the loss, too.
 *
 * keep_inode and keep_handle write a change to the ledger, for a successor of the mount. */
#include <stdlib.h>

#include "client/api/page_cache.h"
#include "client/core/kept.h"
#include "client/core/queue.h"
#include "client/core/tail.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/core/meta_op.h"
#include "client/file/deleg_driver.h"
#include "client/file/file.h"

#include "common/base/banned.h"

struct client_file *file_hold(struct client_file *f)
{
    CHECK_OBJ(f, CLIENT_FILE_MAGIC);
    f->references++;
    return f;
}

struct client_file *file_get(struct client *c, uint64_t inode)
{
    struct client_inode *owner = client_inode_get(c, inode);
    if (owner->file)
        return file_hold(owner->file);
    struct client_file *f = xcalloc(1, sizeof *f);
    f->magic = CLIENT_FILE_MAGIC;
    f->c = c;
    f->inode = inode;
    f->references = 1;
    list_init(&f->handles);
    list_init(&f->lockers);
    f->owner = owner;
    owner->file = f;
    list_append(&c->inodes.files, &f->node);
    c->inodes.file_count++;
    return f;
}

static void finish_closed(struct meta_op *op, int status, struct rpc_reply *reply)
{
    (void)op, (void)status, (void)reply; /* else it is closed when the session ends */
}

static bool has_session(const struct client *c)
{
    return !c->closing && c->session.state == SESSION_UP;
}

/* Detaches the file from its inode. Under a delegation the chunk map stays true, so it is kept
 * (parked), and the next open needs no message. */
static void leave_inode(struct client_file *f)
{
    struct client *c = f->c;
    struct client_inode *owner = f->owner;
    if (has_session(c) && owner->deleg && client_has_deleg(c, f->inode) && !f->may_lack_slots)
        chunk_map_park(&owner->map, &f->attr);
    else
        chunk_map_release(&owner->map);
    list_remove(&f->node);
    c->inodes.file_count--;
    owner->file = NULL;
    f->owner = NULL;
    client_inode_tidy(c, owner);
}

/* Tells the leader of a close. A client without delegations gets no recall that would ask. */
static void file_closed(const struct client_file *f)
{
    struct client *c = f->c;
    if (!has_session(c)) {
        return;
    } else if (client_is_mount(c)) {
        delegs_closed(f);
    } else if (f->is_opened) {
        struct meta_op *op = meta_op_new(c, finish_closed, NULL);
        encode_meta_claim(&op->call.body, &(struct msg_meta_claim){.inode = f->inode});
        meta_op_start(op, META_READ, MSG_meta_claim);
    }
}

void file_drop(struct client_file *f)
{
    CHECK_OBJ(f, CLIENT_FILE_MAGIC);
    CHECK(f->references > 0);
    if (--f->references > 0)
        return;
    struct client *c = f->c;
    CHECK(!f->dirty && list_empty(&f->handles));
    file_data_release(f);
    leave_inode(f);
    file_closed(f);
    if (f->attr.nlink == 0 && f->attr.inode != 0)
        attr_cache_drop(&c->cache, f->inode); /* the last opener of an orphan lets go */
    f->magic = 0;
    free(f);
}

void files_each(struct client *c, void (*visit)(struct client_file *f, void *arg), void *arg)
{
    size_t count = 0;
    struct client_file **files = xcalloc(c->inodes.file_count + 1, sizeof(struct client_file *));
    LIST_EACH_OF(struct client_file, f, &c->inodes.files, node)
        files[count++] = file_hold(f);
    for (size_t i = 0; i < count; i++) {
        visit(files[i], arg);
        file_drop(files[i]);
    }
    free(files);
}

/* ---- attributes ---- */

void file_absorb(struct client *c, const struct wire_attr *attr, uint64_t leased_at)
{
    struct client_file *f = file_find(c, attr->inode);
    client_heard_change(c, attr->ctime_ns);
    attr_cache_put(&c->cache, attr, leased_at);
    if (!f || attr->version < f->attr.version || file_is_superseded(f, attr))
        return;
    bool has_other_rights = attr->mode != f->attr.mode || attr->extras != f->attr.extras;
    struct wire_attr old = f->attr;
    if (file_size(f) > f->longest_size)
        f->longest_size = file_size(f);
    f->attr = *attr;
    if (old.inode != 0 && (attr->mode != old.mode || attr->uid != old.uid || attr->gid != old.gid))
        f->has_new_rights = true;
    /* Chunks below the generation `frozen_below` are frozen, and that bound must not fall by
     * mistake. A clone freezes its source without a recall, so attributes that write-behind has
     * derived may lack the freeze. A real unfreeze in place also raises data_version. */
    if (attr->frozen_below < old.frozen_below && attr->data_version <= old.version) {
        f->attr.frozen_below = old.frozen_below;
        f->attr.chunk_generation = old.chunk_generation;
    }
    if (has_other_rights)
        keep_inode(c, f->inode);
}

static uint64_t blocks_of(uint64_t size)
{
    return (size + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

void file_overlay(struct client *c, struct wire_attr *attr)
{
    const struct client_file *f = file_find(c, attr->inode);
    read_times_overlay(c, attr);
    if (!f || !f->dirty || mark_is_idle(f))
        return;
    if (f->dirty_end > attr->size)
        attr->size = f->dirty_end;
    attr->mtime_ns = f->dirty_mtime_ns; /* also when it had been set to the future */
    /* ctime does not go back, unless it lies far beyond any time that the client has heard. */
    if (f->dirty_mtime_ns > attr->ctime_ns || attr->ctime_ns - WALL_STEP_NS > c->newest_ns)
        attr->ctime_ns = f->dirty_mtime_ns;
    /* Overestimate the blocks, up to the size: 0 would tell some programs that there is no data. */
    uint64_t blocks = attr->blocks + f->blocks_written - f->blocks_told;
    uint64_t most = attr->blocks > blocks_of(attr->size) ? attr->blocks : blocks_of(attr->size);
    attr->blocks = blocks < most ? blocks : most;
}

void file_discard_pages(struct client_file *f)
{
    struct client *c = f->c;
    attr_cache_evict(&c->cache, f->inode);
    file_data_forget_read(f);
    if (c->discard)
        c->discard(c->discard_arg, f->inode);
}

/* ---- dirty state and errors ---- */

void file_wrote(struct client_file *f, const struct client_handle *h, uint64_t offset, uint64_t end)
{
    if (!f->dirty) {
        f->dirty_generation = file_map(f)->generation;
        f->dirty = true;
        keep_inode(f->c, f->inode);
    }
    f->is_promised = false; /* the new writer learns of failures */
    f->has_told_drop = false;
    if (end > file_size(f))
        f->growth += end - file_size(f);
    if (end > f->dirty_end)
        f->dirty_end = end;
    f->blocks_written += blocks_of(end) - offset / BLOCK_SIZE;
    client_heard_change(f->c, f->attr.ctime_ns); /* it may have been too far ahead at the open */
    f->dirty_mtime_ns = client_time_ns(f->c);
    f->writer_uid = h->uid;
    f->writer_gid = h->gid;
    f->writer_marks = h->marks;
}

void file_cleaned(struct client_file *f)
{
    f->dirty = f->is_promised = f->has_write_backs = f->dirty_has_grown = false;
    f->dirty_end = 0;
    f->dirty_mtime_ns = 0;
    f->blocks_told = f->blocks_written;
    f->growth_told = f->growth;
    keep_inode(f->c, f->inode);
}

void file_tell_dropped(const struct client_file *f, int status)
{
    client_tell(f->c, &(struct client_news){.event = CLIENT_DATA_DROPPED,
                                            .address = "",
                                            .inode = f->inode,
                                            .status = status});
}

/* Records that the file has lost data. */
void file_lost(struct client *c, uint64_t inode, int status)
{
    struct client_file *f = file_find(c, inode);
    if (f) {
        f->error = status;
        f->error_count++;
    }
    tail_drop(c, inode);
    client_inode_keep_error(c, inode, status);
    keep_inode(c, inode);
}

static void report_loss_to_directory(const struct client_file *f)
{
    queue_directory_lost(f->c, f->owner->directory);
    queue_lost(f->c);
}

/* `is_promised`: the file's close has already returned. `has_write_backs`: a mapping has written,
 * perhaps after the last close. In both cases the file itself may never report the error. */
void file_fail(struct client_file *f, int status)
{
    file_lost(f->c, f->inode, status);
    if ((f->is_promised || f->has_write_backs) && f->attr.nlink > 0) /* else no program misses it */
        report_loss_to_directory(f);
}

void file_fail_write_back(struct client_file *f, int status)
{
    file_lost(f->c, f->inode, status);
    if (f->attr.nlink > 0)
        report_loss_to_directory(f);
    if (!f->has_told_drop)
        file_tell_dropped(f, status);
    f->has_told_drop = true;
}

/* In a mount only a sync clears the error, because fork, exec and dup cause closes whose result is
 * ignored. A tool (`no_cache`) has no such closes, so the close of a writer clears it, too. */
int file_take_error(struct client_handle *h, bool is_sync)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    struct client_file *f = h->file;
    bool is_news = h->errors_told != f->error_count;
    if (!is_sync && !(is_news && f->c->no_cache && (h->flags & OPEN_WRITE)))
        return is_news ? f->error : 0;
    int unreported = client_inode_take_error(f);
    if (unreported != 0)
        f->error = unreported;
    h->errors_told = f->error_count;
    if (is_news)
        keep_handle(h);
    return is_news || unreported != 0 ? f->error : 0;
}

/* ---- handles ---- */

struct client_handle *file_handle_create(struct client_file *f, const struct client_caller *who,
                                         uint32_t flags)
{
    struct client_handle *h = xcalloc(1, sizeof *h);
    h->magic = CLIENT_HANDLE_MAGIC;
    h->file = file_hold(f);
    h->flags = flags;
    h->uid = who->uid;
    h->gid = who->gid;
    h->marks = who->flags & CALLER_FOR_NFS_USER;
    h->errors_told = f->error_count;
    list_append(&f->handles, &h->node);
    return h;
}

void file_handle_free(struct client_handle *h)
{
    struct client_file *f = h->file;
    h->magic = 0;
    free(h);
    file_drop(f);
}

int file_handle_check(const struct client_handle *h, uint32_t flags)
{
    if (h->lost_locks > 0 || h->file->is_gone)
        return -ERR_IO;
    return (h->flags & flags) == 0 ? -ERR_BAD_HANDLE : 0;
}

bool file_may_write(const struct client_file *f)
{
    return file_has_writer(f) || f->dirty || file_data_is_busy(f);
}

bool file_has_writer(const struct client_file *f)
{
    LIST_EACH(node, &f->handles)
        if (CONTAINER_OF(node, struct client_handle, node)->flags & OPEN_WRITE)
            return true;
    return f->writes_pending > 0;
}

void file_handle_hold(struct client_handle *h)
{
    h->uses++;
}

void file_handle_drop(struct client_handle *h)
{
    CHECK(h->uses > 0);
    if (--h->uses == 0 && h->released)
        file_handle_free(h);
}

void flush_nobody_waits(void *arg, int status)
{
    (void)arg, (void)status;
}

bool client_is_open(struct client *c, uint64_t inode)
{
    const struct client_file *f = file_find(c, inode);
    return f && !list_empty(&f->handles);
}

bool client_has_new_rights(struct client *c, uint64_t inode)
{
    return client_is_open(c, inode) && file_find(c, inode)->has_new_rights;
}

uint64_t client_handle_inode(const struct client_handle *h)
{
    return h->file->inode;
}

uint32_t client_handle_flags(const struct client_handle *h)
{
    return h->flags;
}

void client_handle_set_user(struct client_handle *h, void *user)
{
    h->user = user;
}

void *client_handle_user(const struct client_handle *h)
{
    return h->user;
}

const struct client_handle *client_handle_next(const struct client_handle *h)
{
    struct list *next = h->node.next == &h->file->handles ? h->file->handles.next : h->node.next;
    return CONTAINER_OF(next, struct client_handle, node);
}

bool client_handle_is_lost(const struct client_handle *h)
{
    return h->lost_locks > 0;
}

bool client_handle_dirty(const struct client_handle *h)
{
    return h->file->dirty;
}
