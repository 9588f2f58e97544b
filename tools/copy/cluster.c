/* The cluster as a side of a copy (side.h). Each operation calls client/api/client.h, and its task
 * waits for the reply. Files and directories are addressed by inode, so the length and depth of a
 * path do not matter. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "tools/cluster/path.h"
#include "tools/copy/side.h"

#include "common/base/banned.h"

enum {
    LIST_BYTES = 256 << 10, /* of one answer: some 2,000 names */
    XATTR_NAME_SIZE = 256,
    RESERVED_MIN =
        1 << 20, /* a smaller file is one write, which the quota takes or refuses whole */
};

/* ---- waiting for an answer ---- */

struct answer {
    struct task *task;
    bool is_there;
    int status;
    struct wire_attr attr;
    struct client_opened opened;
    struct buf *into; /* of a read */
    struct client_statfs statfs;
    size_t size;
    struct bytes *text;
    struct names *names;
    struct xattrs *xattrs;
    bool is_root;
    uint64_t cookie, offset;
    bool is_end;
};

static struct answer ask(const struct side *side)
{
    return (struct answer){.task = task_self(side->tasks)};
}

static void answered(struct answer *a, int status)
{
    a->status = status;
    a->is_there = true;
    task_wake(a->task);
}

static int wait_for(const struct side *side, const struct answer *a)
{
    while (!a->is_there)
        task_wait(side->tasks);
    return a->status;
}

static void on_done(void *arg, int status)
{
    answered(arg, status);
}

static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    struct answer *a = arg;
    if (status == 0)
        a->attr = *attr;
    answered(a, status);
}

static void entry_of(const struct wire_attr *attr, struct entry *ret_entry)
{
    *ret_entry = (struct entry){
        .mode = attr->mode,
        .uid = attr->uid,
        .gid = attr->gid,
        .nlink = attr->nlink,
        .rdev = attr->rdev,
        .inode = attr->inode,
        .size = S_ISREG(attr->mode) || inode_is_snap_dir(attr->inode) ? attr->size : 0,
        .stored = attr->blocks * BLOCK_SIZE,
        .atime_ns = attr->atime_ns,
        .mtime_ns = attr->mtime_ns,
        .ctime_ns = attr->ctime_ns,
        .layout = attr->layout,
        .may_have_xattrs = attr->extras != 0,
    };
}

static int wait_for_entry(const struct side *side, const struct answer *a, struct entry *ret_entry)
{
    int status = wait_for(side, a);
    if (status == 0)
        entry_of(&a->attr, ret_entry);
    return status;
}

/* ---- names ---- */

static void on_entries(void *arg, int status, const struct client_dirent *entries, unsigned count,
                       bool end)
{
    struct answer *a = arg;
    for (unsigned i = 0; i < count; i++) {
        struct entry entry;
        entry_of(&entries[i].attr, &entry);
        names_add(a->names, (const char *)entries[i].name.data, entries[i].name.size, &entry);
        a->cookie = entries[i].cookie;
    }
    a->is_end = end;
    answered(a, status);
}

static int cluster_list(struct dir *d, struct names *ret_names)
{
    uint64_t cookie = 0;
    for (;;) {
        struct answer a = ask(d->side);
        a.names = ret_names;
        a.cookie = cookie;
        client_readdir(d->side->client, d->side->who, d->inode, cookie, LIST_BYTES, on_entries, &a);
        int status = wait_for(d->side, &a);
        if (status != 0)
            return status;
        cookie = a.cookie;
        if (a.is_end)
            break;
    }
    names_sort(ret_names);
    return 0;
}

static int cluster_look(struct dir *d, const char *name, struct entry *ret_entry)
{
    struct answer a = ask(d->side);
    client_lookup(d->side->client, d->side->who, d->inode, slice_str(name), on_attr, &a);
    return wait_for_entry(d->side, &a, ret_entry);
}

static int cluster_enter(struct dir *d, const char *name, struct entry *entry, struct dir **ret_dir)
{
    if (!S_ISDIR(entry->mode))
        return -ERR_NOT_DIR;
    *ret_dir = dir_new(d->side, d, name);
    (*ret_dir)->inode = entry->inode;
    return 0;
}

static void cluster_leave(struct dir *d)
{
    (void)d;
}

static int cluster_make(struct dir *d, const char *name, const struct entry *like,
                        struct slice text, struct entry *ret_made)
{
    const struct side *side = d->side;
    struct answer a = ask(side);
    if (S_ISDIR(like->mode))
        client_mkdir(side->client, side->who, d->inode, slice_str(name), 0700, on_attr, &a);
    else if (S_ISLNK(like->mode))
        client_symlink(side->client, side->who, d->inode, slice_str(name), text, on_attr, &a);
    else
        client_mknod(side->client, side->who, d->inode, slice_str(name),
                     (like->mode & S_IFMT) | 0600, like->rdev, on_attr, &a);
    return wait_for_entry(side, &a, ret_made);
}

static int cluster_link(struct dir *d, const char *name, struct dir *of_dir, const char *of_name,
                        const struct entry *of)
{
    (void)of_dir, (void)of_name;
    struct answer a = ask(d->side);
    client_link(d->side->client, d->side->who, of->inode, d->inode, slice_str(name), on_attr, &a);
    return wait_for(d->side, &a);
}

static int cluster_rename(struct dir *d, const char *name, const char *new_name, bool replaces)
{
    struct answer a = ask(d->side);
    client_rename(d->side->client, d->side->who, d->inode, slice_str(name), d->inode,
                  slice_str(new_name), replaces ? 0 : RENAME_FLAG_NOREPLACE, on_attr, &a);
    return wait_for(d->side, &a);
}

static int cluster_remove(struct dir *d, const char *name, bool is_dir)
{
    struct answer a = ask(d->side);
    (is_dir ? client_rmdir : client_unlink)(d->side->client, d->side->who, d->inode,
                                            slice_str(name), on_attr, &a);
    return wait_for(d->side, &a);
}

static void on_link_target(void *arg, int status, struct slice link_target)
{
    struct answer *a = arg;
    if (status == 0)
        bytes_append(a->text, link_target.data, link_target.size);
    answered(a, status);
}

static int cluster_read_link(struct dir *d, const char *name, const struct entry *entry,
                             struct bytes *text)
{
    (void)name;
    struct answer a = ask(d->side);
    a.text = text;
    client_readlink(d->side->client, d->side->who, entry->inode, on_link_target, &a);
    return wait_for(d->side, &a);
}

/* ---- attributes ---- */

static uint64_t inode_of(const struct node *node)
{
    return node->file ? node->file->inode : node->name ? node->entry.inode : node->dir->inode;
}

static int cluster_set(struct node *node, const struct entry *as, unsigned what)
{
    const struct side *side = node->dir->side;
    uint32_t uid = node->entry.uid, gid = node->entry.gid;
    if (what & ENTRY_OWNER)
        entry_owner(as, &node->entry, side->who, &uid, &gid);
    struct client_setattr set = {
        .valid = (what & ENTRY_OWNER ? SETATTR_UID | SETATTR_GID : 0) |
                 ((what & ENTRY_MODE) && !S_ISLNK(as->mode) ? SETATTR_MODE : 0) |
                 (what & ENTRY_TIMES ? SETATTR_ATIME | SETATTR_MTIME : 0),
        .uid = uid,
        .gid = gid,
        .mode = entry_mode(as, uid, gid, side->is_root),
        .atime_ns = as->atime_ns,
        .mtime_ns = as->mtime_ns,
    };
    struct answer a = ask(side);
    client_setattr(side->client, side->who, inode_of(node), NULL, &set, on_attr, &a);
    return wait_for_entry(side, &a, &node->entry);
}

static void on_xattrs(void *arg, int status, const struct client_xattr *list, unsigned count)
{
    struct answer *a = arg;
    for (unsigned i = 0; i < count; i++) {
        char name[XATTR_NAME_SIZE];
        (void)snprintf(name, sizeof name, "%.*s", (int)list[i].name.size,
                       (const char *)list[i].name.data);
        xattrs_add(a->xattrs, name, list[i].value, a->is_root);
    }
    answered(a, status);
}

static int cluster_xattrs(const struct node *node, struct xattrs *ret_xattrs)
{
    const struct side *side = node->dir->side;
    struct answer a = ask(side);
    a.xattrs = ret_xattrs;
    a.is_root = side->is_root;
    client_xattrs(side->client, side->who, inode_of(node), on_xattrs, &a);
    return wait_for(side, &a);
}

static int cluster_set_xattr(const struct node *node, const char *name, struct slice value)
{
    const struct side *side = node->dir->side;
    struct answer a = ask(side);
    client_set_xattr(side->client, side->who, inode_of(node), slice_str(name), value,
                     value.data ? 0 : XATTR_REMOVE, on_done, &a);
    int status = wait_for(side, &a);
    return status == -ERR_NO_DATA && !value.data ? 0 : status;
}

/* ---- files ---- */

static void on_opened(void *arg, int status, const struct client_opened *opened)
{
    struct answer *a = arg;
    if (status == 0)
        a->opened = *opened;
    answered(a, status);
}

static int open_inode(const struct side *side, uint64_t inode, uint32_t flags,
                      struct client_opened *ret_opened)
{
    struct answer a = ask(side);
    client_open(side->client, side->who, inode, flags, on_opened, &a);
    int status = wait_for(side, &a);
    *ret_opened = a.opened;
    return status;
}

static struct side_file *file_new(struct dir *d, const struct client_opened *opened)
{
    struct side_file *f = xcalloc(1, sizeof *f);
    *f = (struct side_file){.side = d->side,
                            .fd = -1,
                            .inode = opened->attr.inode,
                            .handle = opened->handle,
                            .has_quota = opened->attr.quota != 0};
    entry_of(&opened->attr, &f->opened);
    return f;
}

static int cluster_open(struct dir *d, const char *name, const struct entry *entry,
                        struct side_file **ret_file, struct entry *ret_now)
{
    (void)name;
    struct client_opened opened;
    int status = open_inode(d->side, entry->inode, OPEN_READ, &opened);
    if (status != 0)
        return status;
    *ret_file = file_new(d, &opened);
    *ret_now = (*ret_file)->opened;
    return 0;
}

static void on_copies(void *arg, int status, const struct wire_attr *attr, const char *detail)
{
    (void)attr, (void)detail;
    answered(arg, status);
}

static int request_layout(const struct side *side, uint64_t inode, struct layout_request request)
{
    struct answer a = ask(side);
    client_set_copies(side->client, side->who, inode, request, on_copies, &a);
    return wait_for(side, &a);
}

/* Sets the layout of a new file. That takes effect at once only on an empty file that is not
 * open, so this closes and reopens it. A caller that may not choose a class gets the directory's.
 */
static int set_layout(struct dir *d, uint8_t layout, struct client_opened *opened)
{
    const struct side *side = d->side;
    struct layout_request request = {.copies = layout_copies(layout)};
    bool has_other_class = layout_class(layout) != layout_class(opened->attr.layout);
    client_release(opened->handle);
    int status = has_other_class
                     ? request_layout(side, opened->attr.inode,
                                      (struct layout_request){request.copies,
                                                              (uint8_t)(1 + layout_class(layout))})
                     : 0;
    if (!has_other_class || status == -ERR_PERMISSION || status == -ERR_REFUSED)
        status = request_layout(side, opened->attr.inode, request);
    return status == 0 ? open_inode(side, opened->attr.inode, OPEN_READ | OPEN_WRITE, opened)
                       : status;
}

static int cluster_create(struct dir *d, const char *name, uint8_t layout,
                          struct side_file **ret_file, struct entry *ret_made)
{
    const struct side *side = d->side;
    struct answer a = ask(side);
    client_create_file(side->client, side->who, d->inode, slice_str(name), 0600,
                       OPEN_READ | OPEN_WRITE | (*name ? OPEN_EXCLUSIVE : OPEN_NAMELESS), on_opened,
                       &a);
    int status = wait_for(side, &a);
    if (status != 0)
        return status;
    if (layout != 0 && layout != a.opened.attr.layout &&
        (status = set_layout(d, layout, &a.opened)) != 0) {
        (void)cluster_remove(d, name, false);
        return status;
    }
    *ret_file = file_new(d, &a.opened);
    *ret_made = (*ret_file)->opened;
    return 0;
}

static int cluster_put(struct dir *d, const char *name, const struct entry *old,
                       const struct entry *like, struct buf *data, struct entry *ret_made)
{
    const struct side *side = d->side;
    struct answer dir = ask(side), a = ask(side);
    client_getattr(side->client, side->who, d->inode, on_attr, &dir); /* mostly from the cache */
    int status = wait_for(side, &dir);
    if (status != 0)
        return status;
    if (S_ISREG(old->mode) && old->layout != dir.attr.layout)
        return -ERR_NOT_SUPPORTED;
    struct entry created = {.uid = side->who->uid,
                            .gid = dir.attr.mode & S_ISGID ? dir.attr.gid : side->who->gid};
    struct client_put file = {.who = side->who,
                              .parent = d->inode,
                              .name = slice_str(name),
                              .atime_ns = like->atime_ns,
                              .mtime_ns = like->mtime_ns,
                              .layout = dir.attr.layout,
                              .size = (uint32_t)like->size,
                              .data = data};
    entry_owner(like, &created, side->who, &file.uid, &file.gid);
    file.mode = entry_mode(like, file.uid, file.gid, side->is_root);
    client_put(side->client, &file, on_attr, &a);
    return wait_for_entry(side, &a, ret_made);
}

/* A single read returns the data of one moment, so such a file needs no second check. */
static int cluster_look_again(struct side_file *f, struct entry *ret_now)
{
    struct client_opened opened;
    *ret_now = f->opened;
    if (f->reads <= 1 && !f->is_cloned)
        return 0;
    int status = open_inode(f->side, f->inode, OPEN_READ, &opened); /* no cache answers it */
    if (status != 0)
        return status;
    entry_of(&opened.attr, ret_now);
    client_release(opened.handle);
    return 0;
}

static void on_read(void *arg, int status, const struct slice *pieces, unsigned count, size_t size)
{
    struct answer *a = arg;
    size_t at = 0;
    for (unsigned i = 0; status == 0 && i < count; i++) {
        memcpy(a->into->data + at, pieces[i].data, pieces[i].size);
        at += pieces[i].size;
    }
    a->size = size;
    answered(a, status);
}

static int cluster_read(struct side_file *f, uint64_t offset, size_t size, struct buf *into,
                        size_t *ret_size)
{
    struct answer a = ask(f->side);
    a.into = into;
    f->reads++;
    client_read(f->handle, offset, size, on_read, &a);
    int status = wait_for(f->side, &a);
    *ret_size = a.size;
    return status;
}

static int cluster_write(struct side_file *f, uint64_t offset, struct buf *take_block, size_t size)
{
    struct answer a = ask(f->side);
    client_write(f->handle, offset, take_block, 0, size, on_done, &a);
    int status = wait_for(f->side, &a);
    if (status == 0 && offset + size > f->end)
        f->end = offset + size;
    return status;
}

static void on_found(void *arg, int status, uint64_t offset)
{
    struct answer *a = arg;
    a->offset = offset;
    answered(a, status);
}

static int cluster_clone(struct side_file *from, struct side_file *to, uint64_t size)
{
    struct answer a = ask(to->side);
    client_clone(from->handle, to->handle, to->side->who, to->end, size, NULL, on_found, &a);
    int status = wait_for(to->side, &a);
    if (status == 0) {
        from->is_cloned = true;
        to->end += a.offset;
    }
    return status;
}

static int seek(struct side_file *f, uint64_t from, enum client_seek what, uint64_t *ret_offset)
{
    struct answer a = ask(f->side);
    client_seek(f->handle, from, what, on_found, &a);
    int status = wait_for(f->side, &a);
    if (status == 0)
        *ret_offset = a.offset;
    return status;
}

static int cluster_next_data(struct side_file *f, uint64_t offset, uint64_t size,
                             uint64_t *ret_begin, uint64_t *ret_end)
{
    uint64_t begin = size, end = size;
    int status = seek(f, offset, CLIENT_SEEK_DATA, &begin);
    if (status == 0)
        status = seek(f, begin, CLIENT_SEEK_HOLE, &end);
    *ret_begin = begin;
    *ret_end = end;
    return status == -ERR_NO_ADDRESS ? 0 : status;
}

static int extend(struct side_file *f, uint64_t size)
{
    struct answer a = ask(f->side);
    client_truncate(f->handle, f->side->who, size, on_attr, &a);
    int status = wait_for(f->side, &a);
    f->end = status == 0 ? size : f->end;
    return status;
}

/* Extends the file first, because a quota counts sizes. Otherwise many files would share the
 * quota's last bytes, and none would complete. */
static int cluster_reserve(struct side_file *f, uint64_t size)
{
    return f->has_quota && size > RESERVED_MIN && size > f->end ? extend(f, size) : 0;
}

static void on_statfs(void *arg, int status, const struct client_statfs *statfs)
{
    struct answer *a = arg;
    if (status == 0)
        a->statfs = *statfs;
    answered(a, status);
}

static int cluster_room(struct dir *d, struct side_room *ret_room)
{
    struct answer place = ask(d->side), figures = ask(d->side);
    /* No cache answers this. The attributes of a listing lack the quota. */
    client_lookup(d->side->client, d->side->who, d->inode, slice_str("."), on_attr, &place);
    client_statfs(d->side->client, caller_self(), d->inode, on_statfs, &figures);
    int status = wait_for(d->side, &place), other = wait_for(d->side, &figures);
    *ret_room =
        (struct side_room){place.attr.quota, figures.statfs.bytes_free, figures.statfs.files_free};
    return status ? status : other;
}

static int cluster_finish(struct side_file *f, uint64_t size)
{
    const struct side *side = f->side;
    int status = f->end < size ? extend(f, size) : 0; /* it ends in a hole */
    if (status != 0)
        return status;
    struct answer a = ask(side);
    client_fsync(f->handle, on_done, &a);
    return wait_for(side, &a);
}

static void cluster_close(struct side_file *f)
{
    client_release(f->handle);
    free(f);
}

/* ---- */

static const struct side_ops ops = {
    .list = cluster_list,
    .look = cluster_look,
    .enter = cluster_enter,
    .leave = cluster_leave,
    .make = cluster_make,
    .link = cluster_link,
    .rename = cluster_rename,
    .remove = cluster_remove,
    .read_link = cluster_read_link,
    .set = cluster_set,
    .xattrs = cluster_xattrs,
    .set_xattr = cluster_set_xattr,
    .open = cluster_open,
    .create = cluster_create,
    .put = cluster_put,
    .look_again = cluster_look_again,
    .read = cluster_read,
    .write = cluster_write,
    .clone = cluster_clone,
    .next_data = cluster_next_data,
    .reserve = cluster_reserve,
    .room = cluster_room,
    .finish = cluster_finish,
    .close = cluster_close,
};

void side_cluster_init(struct side *side, struct tasks *tasks, struct client *client,
                       const struct client_caller *who)
{
    *side = (struct side){
        .ops = &ops, .tasks = tasks, .is_root = who->uid == 0, .client = client, .who = who};
    list_init(&side->open_dirs);
}

struct dir *side_cluster_top(struct side *side, const char *path, uint64_t inode)
{
    struct dir *d = dir_new(side, NULL, path);
    d->inode = inode;
    return d;
}
