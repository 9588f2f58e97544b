/* Requests about open directories: opendir, readdir, release and fsync, and also syncfs.
 *
 * The kernel reads a directory in small pieces. So each open directory keeps a large *batch* of
 * entries for DIRECTORY_BATCH_MS, or until this mount changes a name in it. The kernel's offset is
 * 1 behind ".", 2 behind "..", and behind an entry its *cookie* plus 2. The cookie is the entry's
 * stable position at the leader.
 *
 * Entries come with their attributes, which saves a lookup for each stat that follows. In a huge
 * directory these would expire before a program that lists first could use them. So they stop after
 * DIRECTORY_FULL_ENTRIES, and resume when a lookup shows that the program does not list first.
 * The kernel links each such entry, even with a timeout of 0, and moves a directory there. So an
 * entry of a kept batch has attributes only while a lease confirms its name (L81).
 *
 * The fsync of a directory waits for the write-behind queue and for the data of closed files, and
 * reports their loss. The fsync of the root syncs the whole mount. */
#include "fuse/ops/ops.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "fuse/ops/caller.h"
#include "fuse/ops/convert.h"
#include "fuse/ops/directory.h"
#include "fuse/ops/write_backs.h"
#include "fuse/kernel/moved.h"

#include "common/base/banned.h"
#include "client/api/page_cache.h"
#include "fuse/ops/removers.h"
#include "fuse/ops/write_backs.h"

enum batch_age { BATCH_FRESH, BATCH_KEPT };

/* A reply being filled. */
struct filling {
    fuse_req_t req;
    char *at;
    size_t left;
    bool plus;
    bool may_show; /* request_may_show */
    enum batch_age age;
};

static bool add(struct filling *f, const char *name, const struct fuse_entry_param *entry,
                off_t next)
{
    size_t size = f->plus ? fuse_add_direntry_plus(f->req, f->at, f->left, name, entry, next)
                          : fuse_add_direntry(f->req, f->at, f->left, name, &entry->attr, next);
    if (size > f->left)
        return false;
    f->at += size;
    f->left -= size;
    return true;
}

/* "." and ".." carry no inode the kernel would look up: entry.ino stays 0. */
static bool add_dots(struct filling *f, const struct directory *d, uint64_t offset)
{
    struct fuse_entry_param entry = {
        .attr = {.st_ino = request_shown_inode(request_mount(f->req), d->inode),
                 .st_mode = S_IFDIR}};
    if (offset < 1 && !add(f, ".", &entry, 1))
        return false;
    entry.attr.st_ino = 0xffffffff; /* "unknown" by libfuse's convention */
    return offset >= DIRECTORY_DOTS || add(f, "..", &entry, DIRECTORY_DOTS);
}

static bool fits(const struct filling *f, const char *name)
{
    return fuse_add_direntry_plus(f->req, NULL, 0, name, NULL, 0) <= f->left;
}

/* An entry with attributes, which the kernel may cache. It must fit into the reply. */
static struct fuse_entry_param full_entry(const struct filling *f, const struct directory *d,
                                          const struct client_dirent *e, const char *name)
{
    struct mount *m = request_mount(f->req);
    struct wire_attr attr = e->attr;
    client_newest_attr(m->client, &attr);
    if (S_ISDIR(attr.mode))
        moved_put(&m->names, attr.inode, d->inode, name);
    unsigned valid_ms =
        f->may_show ? client_valid_name_ms(m->client, d->inode, e->name, attr.inode) : 0;
    return request_entry(m, &attr, request_note_shown(f->req, attr.inode, valid_ms));
}

static bool is_current(const struct filling *f, const struct directory *d,
                       const struct client_dirent *e)
{
    return f->age == BATCH_FRESH ||
           client_knows_name(request_mount(f->req)->client, d->inode, e->name, e->attr.inode);
}

static void add_entries(struct filling *f, struct directory *d, unsigned index)
{
    struct mount *m = request_mount(f->req);
    char name[NAME_LENGTH_MAX + 1];
    for (; index < d->count; index++) {
        const struct client_dirent *e = &d->entries[index];
        if (e->name.size > NAME_LENGTH_MAX)
            continue;
        memcpy(name, e->name.data, e->name.size);
        name[e->name.size] = 0;
        struct fuse_entry_param entry = {.attr = request_stat(m, &e->attr)};
        bool wants_attr = f->plus && d->full_count < DIRECTORY_FULL_ENTRIES;
        if (wants_attr && fits(f, name) && is_current(f, d, e) &&
            !write_backs_size_is_unsafe(m, e->attr.inode)) {
            entry = full_entry(f, d, e, name);
            d->full_count++;
        }
        if (!add(f, name, &entry, (off_t)(e->cookie + DIRECTORY_DOTS)))
            return;
    }
}

static uint64_t cookie_of(uint64_t offset)
{
    return offset <= DIRECTORY_DOTS ? 0 : offset - DIRECTORY_DOTS;
}

static void reply(struct request *r, unsigned index, enum batch_age age)
{
    struct directory *d = r->directory;
    uint64_t offset = r->offset;
    size_t size = r->size;
    bool plus = r->plus, may_show = request_may_show(r);
    fuse_req_t req = request_end(r);
    if (!req)
        return;
    char *space = xmalloc(size);
    struct filling f = {
        .req = req, .at = space, .left = size, .plus = plus, .may_show = may_show, .age = age};
    if (add_dots(&f, d, offset))
        add_entries(&f, d, index);
    respond_data(req, space, size - f.left);
    free(space);
}

static void on_entries(void *arg, int status, const struct client_dirent *entries, unsigned count,
                       bool end)
{
    struct request *r = arg;
    if (status != 0) {
        request_end_status(r, status);
        return;
    }
    /* An interrupted request may outlive its directory. */
    if (r->req) {
        directory_put(r->directory, cookie_of(r->offset), entries, count, end,
                      loop_now_ms() + DIRECTORY_BATCH_MS);
        loop_timer_start_ms(&r->directory->expiry, DIRECTORY_BATCH_MS);
        reply(r, 0, BATCH_FRESH);
    } else {
        request_end(r);
    }
}

static void read_directory(fuse_req_t req, size_t size, off_t offset, struct fuse_file_info *fi,
                           bool plus)
{
    struct mount *m = request_mount(req);
    struct directory *d = directory_of(req, fi);
    struct request *r = request_new(req);
    unsigned index = 0;
    r->directory = d;
    r->offset = (uint64_t)offset;
    r->size = size;
    r->plus = plus;
    if (offset == 0 || m->looked_up_in == d->inode)
        d->full_count = 0;
    if (m->looked_up_in == d->inode)
        m->looked_up_in = 0;
    /* A listing from the start is always fetched again, so that rewinddir(3) shows changes. */
    uint64_t name_changes = client_name_changes(m->client, d->inode);
    if (offset > DIRECTORY_DOTS && d->name_changes == name_changes &&
        directory_find(d, cookie_of(r->offset), loop_now_ms(), &index)) {
        reply(r, index, BATCH_KEPT);
        return;
    }
    d->name_changes = name_changes;
    struct client_caller who = request_anybody(req);
    client_readdir(m->client, &who, d->inode, cookie_of(r->offset), DIRECTORY_BATCH_BYTES,
                   on_entries, r);
}

static void on_batch_expired(void *directory)
{
    directory_release(directory);
}

struct directory *ops_add_directory(struct mount *m, uint64_t number,
                                    const struct kept_directory *as)
{
    struct directory *d = xmalloc(sizeof *d);
    *d = (struct directory){.number = number,
                            .inode = as->inode,
                            .losses_told = as->losses_told,
                            .opened_by = as->opened_by,
                            .uid = as->uid,
                            .is_writable = as->is_writable};
    loop_timer_init(&d->expiry, m->loop, on_batch_expired, d);
    list_append(&m->directories, &d->node);
    (void)map_put(&m->handles, number, d);
    return d;
}

void ops_keep_directory(struct mount *m, const struct directory *d)
{
    const struct kept_directory kept = {d->inode, d->losses_told, d->is_writable, d->opened_by,
                                        d->uid};
    LEDGER_PUT(m->ledger, KEPT_DIRECTORY, d->number, &kept);
}

void ops_close_directory(struct mount *m, struct directory *take_directory)
{
    ledger_drop(m->ledger, KEPT_DIRECTORY, take_directory->number);
    (void)map_remove(&m->handles, take_directory->number);
    list_remove(&take_directory->node);
    loop_timer_stop(&take_directory->expiry);
    directory_release(take_directory);
    free(take_directory);
}

void ops_opendir(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi)
{
    struct mount *m = request_mount(req);
    const struct kept_directory as = {.inode = inode,
                                      .losses_told = client_losses_told(m->client),
                                      .opened_by = fuse_req_ctx(req)->pid,
                                      .uid = fuse_req_ctx(req)->uid};
    struct directory *d = ops_add_directory(m, ledger_new_key(m->ledger), &as);
    ops_keep_directory(m, d);
    fi->fh = d->number;
    if (respond_open(req, fi) != 0)
        ops_close_directory(m, d);
}

void ops_readdir(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset,
                 struct fuse_file_info *fi)
{
    removers_note_listing(request_mount(req)->removers, fuse_req_ctx(req)->pid, inode);
    read_directory(req, size, offset, fi, false);
}

void ops_readdirplus(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset,
                     struct fuse_file_info *fi)
{
    removers_note_listing(request_mount(req)->removers, fuse_req_ctx(req)->pid, inode);
    read_directory(req, size, offset, fi, true);
}

void ops_releasedir(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi)
{
    (void)inode;
    ops_close_directory(request_mount(req), directory_of(req, fi));
    respond_error(req, 0);
}

/* Three losses fail the sync: any lost change that this descriptor has not reported, a loss in this
 * directory, and for a sync of the whole mount a loss that is recorded at the root. */
static void on_synced(void *arg, int status)
{
    struct request *r = arg;
    /* An interrupted request may outlive its directory. */
    if (r->req && client_has_lost(r->m->client, &r->directory->losses_told)) {
        ops_keep_directory(r->m, r->directory);
        status = -ERR_IO;
    }
    if (r->req && client_take_directory_loss(r->m->client, r->directory->inode))
        status = -ERR_IO;
    if (r->req && r->inode == ROOT_INODE && client_take_directory_loss(r->m->client, ROOT_INODE))
        status = -ERR_IO;
    request_end_status(r, status);
}

static void sync_mount(void *arg)
{
    struct request *r = arg;
    r->inode = ROOT_INODE;
    if (!request_end_if_over(r))
        client_sync_all(r->m->client, on_synced, r);
}

/* True if this fsync must sync the whole mount, although its directory is not the root. The mount
 * of a subdirectory is a bind mount, whose root looks like any other directory. So in such a mount,
 * the programs that sync before an unmount get the whole mount from each directory (D61). */
static bool stands_for_root(fuse_req_t req)
{
    pid_t thread = fuse_req_ctx(req)->pid;
    return request_mount(req)->shows_subdirectory &&
           (caller_is_named(thread, "sync") || caller_is_named(thread, "cairn"));
}

/* The leader replies only when a change is durable, but write-behind acknowledges it earlier. The
 * root stands for the whole mount, because most kernels pass on neither syncfs nor an unmount. */
void ops_fsyncdir(fuse_req_t req, fuse_ino_t inode, int datasync, struct fuse_file_info *fi)
{
    struct request *r = request_new(req);
    (void)datasync;
    r->directory = directory_of(req, fi);
    if (inode == ROOT_INODE || stands_for_root(req))
        write_backs_await(r, 0, sync_mount);
    else
        client_write_out(r->m->client, false, on_synced, r);
}

/* Reports what on_synced would for a new descriptor, whose `losses_told` is in r->offset. */
static void on_synced_by_path(void *arg, int status)
{
    struct request *r = arg;
    if (r->req) {
        bool is_lost = client_has_lost(r->m->client, &r->offset);
        is_lost |= client_take_directory_loss(r->m->client, r->inode);
        is_lost |= client_take_directory_loss(r->m->client, ROOT_INODE);
        status = is_lost ? -ERR_IO : status;
    }
    if (status != 0 || !r->req)
        request_end_status(r, status);
    else
        respond_xattr(request_end(r), 0);
}

static void sync_by_path(void *arg)
{
    struct request *r = arg;
    if (!request_end_if_over(r))
        client_sync_all(r->m->client, on_synced_by_path, r);
}

void ops_sync_by_path(fuse_req_t req, fuse_ino_t inode)
{
    struct request *r = request_new(req);
    r->inode = inode;
    r->offset = client_losses_told(r->m->client);
    write_backs_await(r, 0, sync_by_path);
}

/* The kernel may not pass an error of syncfs on. So this does not clear a loss, and the next fsync
 * of a directory still reports it. */
void ops_syncfs(fuse_req_t req, fuse_ino_t inode, int unused)
{
    (void)inode, (void)unused;
    client_sync_all(request_mount(req)->client, request_on_done, request_new(req));
}
