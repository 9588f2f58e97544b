/* The contents and attributes of the standby's files (receive_private.h). Files change in place,
 * because readers see only snapshots. */
#include <sys/stat.h>

#include "common/base/check.h"
#include "services/mirror/receive_private.h"

#include "common/base/banned.h"

/* The first put takes a block of 131,072 inode numbers, which is too much for a few files. */
enum { PUT_FROM = 16, NOT_PUT = 1 };

int inode_set_attributes(struct receiver *x, struct side *from, const struct entry *wanted,
                         uint64_t local, struct side_file *file)
{
    struct entry had;
    CHECK(!file || file->side == x->to);
    int status = inodes_stat(x->to, local, &had);
    return status ? status : copy_inode_attributes(x->crew->copy, from, wanted, x->to, &had, file);
}

/* ---- contents ---- */

static bool is_damage(int status)
{
    return status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK;
}

/* Also after an error it syncs what has arrived, so that the next run need not fetch it again. */
static int patch_file(struct receiver *x, struct side_file *from, struct side_file *to,
                      const struct bytes *chunks)
{
    const struct entry *wanted = &from->opened;
    struct patch p = {.c = x->crew->copy,
                      .from = from,
                      .to = to,
                      .size = wanted->size,
                      .is_dense = wanted->stored >= wanted->size,
                      .is_empty = to->end == 0,
                      .minds_holes = true,
                      .repairs = true};
    CHECK(!chunks || chunks->size % sizeof(uint32_t) == 0);
    int status = to->end != p.size || to->is_unclean ? inodes_resize(to, p.size) : 0;
    if (status == 0 && !chunks)
        status = patch_range(&p, 0, p.size);
    for (size_t i = 0; status == 0 && chunks && i < chunks->size; i += sizeof(uint32_t)) {
        uint64_t at = (uint64_t)load_u32(chunks->data + i) * CHUNK_SIZE;
        bool is_repeat = i > 0 && memcmp(chunks->data + i, chunks->data + i - sizeof(uint32_t),
                                         sizeof(uint32_t)) == 0;
        status = is_repeat ? 0 : patch_range(&p, at, at + CHUNK_SIZE);
    }
    int sync_status = status == 0 || from->is_unread || status == crew_stopped_by(x->crew)
                          ? inodes_finish(to, p.size)
                          : 0;
    return status ? status : sync_status;
}

static bool has_unknown(const struct span_hashes *hashes)
{
    for (size_t i = 0; i < sizeof hashes->pieces / sizeof *hashes->pieces; i++)
        if (hashes->pieces[i].is_unknown)
            return true;
    return false;
}

/* Reads all of the file on its servers. Where one has a bad block, a read tries the others. */
static int check_readable(struct receiver *x, struct side_file *f, uint64_t size)
{
    struct span_hashes hashes;
    int status = 0;
    for (uint64_t at = 0, next = 0; status == 0 && at < size; at = next) {
        struct buf *data = NULL;
        status = inodes_hashes(f, at, &hashes, &next);
        if (status == 0 && has_unknown(&hashes))
            status = patch_read(x->crew->copy, f, at,
                                size - at < SPAN_BYTES ? (size_t)(size - at) : SPAN_BYTES, &data);
        buf_unref(data);
    }
    f->is_unread |= status != 0;
    return status;
}

/* Until its next pair_store, each run compares all of this file. */
static int distrust(struct receiver *x, const struct side_file *from, const struct side_file *to)
{
    return from->side == x->from ? pair_store(x, source_of(x, from->inode), to->inode, 0) : 0;
}

static int empty_file(struct side_file *to)
{
    (void)inodes_finish(to, 0); /* which reports an earlier error once */
    return inodes_resize(to, 0);
}

/* A copy that a patch cannot repair is written anew, but only from a source that is whole. */
static int fill(struct receiver *x, struct side_file *from, struct side_file *to,
                const struct bytes *chunks)
{
    const struct damaged_copy *damage =
        from->side == x->from ? map_get(&x->damaged, source_of(x, from->inode)) : NULL;
    CHECK(to->side == x->to && to != from);
    CHECK(!chunks || x->r->tree.method == ROUND_CHANGES); /* else any chunk may differ */
    int status = damage ? distrust(x, from, to) : 0;
    if (status == 0)
        status = damage && damage->differs ? -ERR_CORRUPT : patch_file(x, from, to, chunks);
    if (status == 0 && damage)
        status = check_readable(x, to, from->opened.size);
    if (is_damage(status) && !from->is_unread &&
        (status = check_readable(x, from, from->opened.size)) == 0) {
        status = distrust(x, from, to);
        status = status ? status : empty_file(to);
        status = status ? status : patch_file(x, from, to, NULL);
    }
    if (is_damage(status) && !from->is_unread)
        return -ERR_IO;
    return status ? status : inode_set_attributes(x, from->side, &from->opened, to->inode, to);
}

/* No snapshot may show a mix of two versions. If the base is damaged, too, a clone gets its good
 * and its lost bytes. A file that is too small for that has one span, so no patch has changed it.
 */
static int go_back(struct receiver *x, struct side_file *to)
{
    struct side_file *from;
    uint64_t old = inode_with_prefix(to->inode, x->r->local_prefix);
    int status = x->r->local_prefix ? inodes_open(x->to, old, &from) : -ERR_NO_ENTRY;
    if (status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE)
        return -ERR_NO_DATA;
    if (status != 0)
        return status;
    status = fill(x, from, to, NULL);
    if (is_damage(status) && from->opened.size >= CLONE_BYTES_MIN &&
        (status = empty_file(to)) == 0) {
        inodes_clone(from, to);
        status = to->end == from->opened.size
                     ? inode_set_attributes(x, x->to, &from->opened, to->inode, to)
                     : -ERR_IO;
    }
    inodes_close(from);
    return status;
}

static int fill_or_go_back(struct receiver *x, struct side_file *from, struct side_file *to,
                           const struct bytes *chunks)
{
    int status = fill(x, from, to, chunks);
    int back_status = is_damage(status) ? go_back(x, to) : 0;
    return back_status ? back_status : status;
}

int file_update(struct receiver *x, const struct entry *wanted, const struct entry *had,
                const struct bytes *chunks)
{
    struct side_file *from = NULL, *to;
    if (!S_ISREG(wanted->mode))
        return inode_set_attributes(x, x->from, wanted, had->inode, NULL);
    int status = inodes_edit(x->to, had->inode, &to);
    if (status != 0)
        return status;
    if (chunks && chunks->size == 0 && to->opened.size == wanted->size)
        status = inode_set_attributes(x, x->from, wanted, had->inode, to);
    else if ((status = inodes_open(x->from, wanted->inode, &from)) == 0)
        status = fill_or_go_back(x, from, to, chunks);
    if (from)
        inodes_close(from);
    inodes_close(to);
    return status;
}

/* ---- new files ---- */

static bool may_put(struct receiver *x, const struct entry *wanted)
{
    return wanted->size <= PUT_BYTES_MAX && wanted->stored >= wanted->size &&
           !wanted->may_have_xattrs && client_may_put(x->to->client) && x->files_made++ >= PUT_FROM;
}

/* Returns NOT_PUT if the file may have a hole after all. */
static int put(struct receiver *x, uint64_t dir, const char *name, const struct entry *wanted)
{
    struct side_file *from = NULL;
    struct buf *data = NULL;
    struct entry made;
    CHECK(!wanted->may_have_xattrs); /* a put sets none, and the pair says "complete" */
    int status = wanted->size ? inodes_open(x->from, wanted->inode, &from) : 0;
    if (from) {
        status = patch_read(x->crew->copy, from, 0, (size_t)wanted->size, &data);
        inodes_close(from);
    }
    if (status == 0 && data && patch_has_zeros(data->data, (size_t)wanted->size)) {
        buf_unref(data);
        return NOT_PUT;
    }
    if (status == 0)
        status = inodes_put(x->to, dir, name, 0, wanted, data, &made);
    buf_unref(data);
    x->crew->counts->bytes_done += wanted->size;
    return status ? status
                  : pair_store(x, source_of(x, wanted->inode), made.inode, x->r->tree.pending);
}

/* M6: one file that cannot fit must not stop all others. */
static int check_room(struct receiver *x, uint64_t dir, const struct entry *wanted)
{
    struct side_room room;
    int status = inodes_room(x->to, dir, &room);
    return status == 0 && room.bytes < wanted->stored && room.bytes < wanted->size
               ? -ERR_FILE_TOO_BIG
               : status;
}

/* Sets *ret_local only if the file is complete. */
static int create(struct receiver *x, uint64_t dir, const char *name, struct side_file *from,
                  uint64_t model, uint64_t *ret_local)
{
    struct side_file *to;
    uint64_t source = source_of(x, from->inode);
    bool is_large = from->opened.size >= CLONE_BYTES_MIN;
    int status = is_large && model == 0 ? check_room(x, dir, &from->opened) : 0;
    if (status != 0 || (status = inodes_create(x->to, dir, name, 0, &to)) != 0)
        return status;
    uint64_t local = to->inode;
    status = model_use(x, model, to);
    if (status == 0 && is_large)
        status = pair_store(x, source, local, 0); /* so that a later run finds it */
    if (status == 0)
        status = fill(x, from, to, NULL);
    inodes_close(to);
    if (status == 0 && (status = pair_store(x, source, local, x->r->tree.pending)) == 0)
        *ret_local = local;
    return status;
}

static int open_and_create(struct receiver *x, uint64_t dir, const char *name,
                           const struct entry *wanted, uint64_t model)
{
    struct side_file *from;
    uint64_t local = 0, claim = 0;
    int status = inodes_open(x->from, wanted->inode, &from);
    if (status != 0)
        return status;
    if (model == 0 && from->opened.size >= CLONE_BYTES_MIN)
        model = model_among_live(x, dir, name, from, &claim);
    status =
        from->inode == wanted->inode ? create(x, dir, name, from, model, &local) : -ERR_INVALID;
    if (claim != 0)
        model_offer(x, claim, local);
    inodes_close(from);
    return status;
}

int file_make(struct receiver *x, struct open_dir *in, const char *name, const struct entry *wanted)
{
    CHECK(name_is_safe(name) && S_ISREG(wanted->mode));
    uint64_t model = model_in_history(x, in, name, wanted);
    int status = model == 0 && may_put(x, wanted) ? put(x, in->local, name, wanted) : NOT_PUT;
    if (status == NOT_PUT)
        status = open_and_create(x, in->local, name, wanted, model);
    return is_damage(status) ? -ERR_NO_DATA : status;
}
