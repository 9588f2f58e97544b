/* Operations on the file contents of a cluster, for the copy engine. transfer.h documents the
 * functions inodes_*, and side.h the functions cluster_*.
 *
 * Each operation runs in a *task*, which is a coroutine on the client's loop. It calls the
 * client library with a struct answer, and waits until the callback has filled that.
 *
 * In a struct side_file, `end` is the size that the file has reached through this handle, and
 * `opened` has its attributes at the open. `is_unclean` marks an existing file that a killed
 * writer may have written to; inodes_resize makes it safe to write. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "admin/requests/path.h"
#include "transfer/cluster.h"

#include "common/base/banned.h"

/* A smaller file is one write, which the quota takes or refuses whole. */
enum { RESERVED_MIN = 1 << 20 };

static void on_opened(void *arg, int status, const struct client_opened *opened)
{
    struct answer *a = arg;
    if (status == 0)
        a->opened = *opened;
    answer_give(a, status);
}

static int open_inode(const struct side *side, uint64_t inode, uint32_t flags,
                      struct client_opened *ret_opened)
{
    struct answer a = answer_new(side);
    client_open(side->client, side->who, inode, flags, on_opened, &a);
    int status = answer_wait(side, &a);
    *ret_opened = a.opened;
    return status;
}

static struct side_file *file_new(struct side *side, const struct client_opened *opened)
{
    struct side_file *f = xcalloc(1, sizeof *f);
    *f = (struct side_file){.side = side,
                            .fd = -1,
                            .inode = opened->attr.inode,
                            .handle = opened->handle,
                            .has_quota = opened->attr.quota != 0};
    cluster_entry(&opened->attr, &f->opened);
    return f;
}

int inodes_open(struct side *side, uint64_t inode, struct side_file **ret_file)
{
    struct client_opened opened;
    int status = open_inode(side, inode, OPEN_READ, &opened);
    if (status == 0)
        *ret_file = file_new(side, &opened);
    return status;
}

/* Opens an existing file for writing. The caller must call inodes_resize before it writes. */
int inodes_edit(struct side *side, uint64_t inode, struct side_file **ret_file)
{
    struct client_opened opened;
    int status = open_inode(side, inode, OPEN_READ | OPEN_WRITE, &opened);
    if (status != 0)
        return status;
    *ret_file = file_new(side, &opened);
    (*ret_file)->end = (*ret_file)->opened.size;
    (*ret_file)->is_unclean = true;
    return 0;
}

static void on_copies(void *arg, int status, const struct wire_attr *attr, const char *detail)
{
    (void)attr, (void)detail;
    answer_give(arg, status);
}

static int request_layout(const struct side *side, uint64_t inode, struct layout_request request)
{
    struct answer a = answer_new(side);
    client_set_copies(side->client, side->who, inode, request, on_copies, &a);
    return answer_wait(side, &a);
}

/* Sets the layout of a new file. That takes effect at once only on an empty file that is not
 * open, so this closes and reopens it. A caller that may not choose a class gets the directory's.
 */
static int set_layout(const struct side *side, uint8_t layout, struct client_opened *opened)
{
    struct layout_request request = {.copies = layout_copies(layout)};
    bool has_other_class = layout_class(layout) != layout_class(opened->attr.layout);
    client_release(opened->handle);
    /* A request names a class as 1 + its number; 0 keeps the class. */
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

/* The name "" makes a file without a name, like O_TMPFILE. Layout 0 means that of the directory. */
int inodes_create(struct side *side, uint64_t dir, const char *name, uint8_t layout,
                  struct side_file **ret_file)
{
    struct answer a = answer_new(side);
    client_create_file(side->client, side->who, dir, slice_str(name), 0600,
                       OPEN_READ | OPEN_WRITE | (*name ? OPEN_EXCLUSIVE : OPEN_NAMELESS), on_opened,
                       &a);
    int status = answer_wait(side, &a);
    if (status != 0)
        return status;
    if (layout != 0 && layout != a.opened.attr.layout &&
        (status = set_layout(side, layout, &a.opened)) != 0) {
        (void)inodes_remove(side, dir, name, false);
        return status;
    }
    *ret_file = file_new(side, &a.opened);
    return 0;
}

/* Creates a small, durable file with the size and attributes of `like`, in one step. A put
 * always uses the directory's layout, so it fails with -ERR_NOT_SUPPORTED if `layout` is another
 * one. */
int inodes_put(struct side *side, uint64_t dir, const char *name, uint8_t layout,
               const struct entry *like, struct buf *data, struct entry *ret_made)
{
    struct answer parent = answer_new(side), a = answer_new(side);
    CHECK(like->size <= PUT_BYTES_MAX && (!data || data->capacity >= like->size));
    client_getattr(side->client, side->who, dir, answer_on_attr,
                   &parent); /* mostly from the cache */
    int status = answer_wait(side, &parent);
    if (status != 0)
        return status;
    if (layout != 0 && layout != parent.attr.layout)
        return -ERR_NOT_SUPPORTED;
    struct entry created = {.uid = side->who->uid,
                            .gid = parent.attr.mode & S_ISGID ? parent.attr.gid : side->who->gid};
    struct client_put file = {.who = side->who,
                              .parent = dir,
                              .name = slice_str(name),
                              .atime_ns = like->atime_ns,
                              .mtime_ns = like->mtime_ns,
                              .layout = parent.attr.layout,
                              .size = (uint32_t)like->size,
                              .data = data};
    entry_owner(like, &created, side->who, &file.uid, &file.gid);
    file.mode = entry_mode(like, file.uid, file.gid, side->is_root);
    client_put(side->client, &file, answer_on_attr, &a);
    return answer_wait_for_entry(side, &a, ret_made);
}

/* Fetches the present attributes, so that the caller can see whether the file has changed while
 * it was copied. A single read returns the data of one moment, so it needs no such check. */
int cluster_look_again(struct side_file *f, struct entry *ret_now)
{
    struct client_opened opened;
    *ret_now = f->opened;
    if (f->reads <= 1 && !f->is_cloned)
        return 0;
    int status = open_inode(f->side, f->inode, OPEN_READ, &opened); /* no cache answers it */
    if (status != 0)
        return status;
    cluster_entry(&opened.attr, ret_now);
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
    answer_give(a, status);
}

int inodes_read(struct side_file *f, uint64_t offset, size_t size, struct buf *into,
                size_t *ret_size)
{
    struct answer a = answer_new(f->side);
    a.into = into;
    f->reads++;
    client_read(f->handle, offset, size, on_read, &a);
    int status = answer_wait(f->side, &a);
    *ret_size = a.size;
    return status;
}

int inodes_write(struct side_file *f, uint64_t offset, struct buf *take_block, size_t size)
{
    struct answer a = answer_new(f->side);
    client_write(f->handle, offset, take_block, 0, size, answer_on_done, &a);
    int status = answer_wait(f->side, &a);
    if (status == 0 && offset + size > f->end)
        f->end = offset + size;
    return status;
}

static void on_found(void *arg, int status, uint64_t offset)
{
    struct answer *a = arg;
    a->offset = offset;
    answer_give(a, status);
}

/* Appends up to `size` bytes of `from` at to->end, by sharing their chunks. */
int cluster_clone(struct side_file *from, struct side_file *to, uint64_t size)
{
    struct answer a = answer_new(to->side);
    client_clone(from->handle, to->handle, to->side->who, to->end, size, NULL, on_found, &a);
    int status = answer_wait(to->side, &a);
    if (status == 0) {
        from->is_cloned = true;
        to->end += a.offset;
    }
    return status;
}

/* Clones as much as the cluster allows. An error is no failure: to->end says how far it got. */
void inodes_clone(struct side_file *from, struct side_file *to)
{
    uint64_t size = from->opened.size;
    CHECK(from->side == to->side && to->end == 0);
    while (size >= CLONE_BYTES_MIN && to->end < size &&
           cluster_clone(from, to, size - to->end) == 0)
        ;
}

static int seek(struct side_file *f, uint64_t from, enum client_seek what, uint64_t *ret_offset)
{
    struct answer a = answer_new(f->side);
    client_seek(f->handle, from, what, on_found, &a);
    int status = answer_wait(f->side, &a);
    if (status == 0)
        *ret_offset = a.offset;
    return status;
}

/* Finds the next range with data. -ERR_NO_ADDRESS is the ENXIO of lseek: no data is left. */
int inodes_next_data(struct side_file *f, uint64_t offset, uint64_t size, uint64_t *ret_begin,
                     uint64_t *ret_end)
{
    uint64_t begin = size, end = size;
    int status = seek(f, offset, CLIENT_SEEK_DATA, &begin);
    if (status == 0)
        status = seek(f, begin, CLIENT_SEEK_HOLE, &end);
    *ret_begin = begin;
    *ret_end = end;
    return status == -ERR_NO_ADDRESS ? 0 : status;
}

static void on_hashes(void *arg, int status, const struct span_hashes *hashes, uint64_t next)
{
    struct answer *a = arg;
    if (status == 0)
        *a->hashes = *hashes;
    a->offset = next;
    answer_give(a, status);
}

int inodes_hashes(struct side_file *f, uint64_t offset, struct span_hashes *ret_hashes,
                  uint64_t *ret_next)
{
    struct answer a = answer_new(f->side);
    a.hashes = ret_hashes;
    f->reads++;
    client_hashes(f->handle, offset, on_hashes, &a);
    int status = answer_wait(f->side, &a);
    *ret_next = a.offset;
    return status;
}

int cluster_punch(struct side_file *f, uint64_t offset, size_t size)
{
    struct answer a = answer_new(f->side);
    client_fallocate(f->handle, f->side->who, CLIENT_PUNCH_HOLE, offset, size, answer_on_done, &a);
    return answer_wait(f->side, &a);
}

static int truncate_to(struct side_file *f, uint64_t size)
{
    struct answer a = answer_new(f->side);
    client_truncate(f->handle, f->side->who, size, answer_on_attr, &a);
    int status = answer_wait(f->side, &a);
    f->end = status == 0 ? size : f->end;
    return status;
}

/* Sets the size. A killed writer may have left a chunk that has no chunk slot (D9). That looks
 * like a hole, but our first write there would bring the old bytes back. A tool has no
 * delegation, and so does not wait for that writer's session to expire. A truncate that does not
 * grow the file raises the generation, which makes such chunks void. So an unclean file gets one
 * before it grows. */
int inodes_resize(struct side_file *f, uint64_t size)
{
    int status = f->is_unclean && size > f->end ? truncate_to(f, f->end) : 0;
    if (status == 0)
        status = truncate_to(f, size);
    f->is_unclean = f->is_unclean && status != 0;
    return status;
}

/* Extends the file first, because a quota counts sizes. Otherwise many files would share the
 * quota's last bytes, and none would complete. */
int cluster_reserve(struct side_file *f, uint64_t size)
{
    return f->has_quota && size > RESERVED_MIN && size > f->end ? inodes_resize(f, size) : 0;
}

static void on_statfs(void *arg, int status, const struct client_statfs *statfs)
{
    struct answer *a = arg;
    if (status == 0)
        a->statfs = *statfs;
    answer_give(a, status);
}

/* Finds how many bytes and files the quotas of a directory still allow. */
int inodes_room(struct side *side, uint64_t dir, struct side_room *ret_room)
{
    struct answer place = answer_new(side), figures = answer_new(side);
    /* No cache answers this. The attributes of a listing lack the quota. */
    client_lookup(side->client, side->who, dir, slice_str("."), answer_on_attr, &place);
    client_statfs(side->client, caller_self(), dir, on_statfs, &figures);
    int status = answer_wait(side, &place), other = answer_wait(side, &figures);
    *ret_room =
        (struct side_room){place.attr.quota, figures.statfs.bytes_free, figures.statfs.files_free};
    return status ? status : other;
}

/* Extends the file to `size` if it is shorter, and makes its data durable. */
int inodes_finish(struct side_file *f, uint64_t size)
{
    const struct side *side = f->side;
    int status = f->end < size ? inodes_resize(f, size) : 0; /* it ends in a hole */
    if (status != 0)
        return status;
    struct answer a = answer_new(side);
    client_fsync(f->handle, answer_on_done, &a);
    return answer_wait(side, &a);
}

void inodes_close(struct side_file *f)
{
    client_release(f->handle);
    free(f);
}
