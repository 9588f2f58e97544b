/* Creates and updates the standby's files during a round (receive_private.h).
 *
 * A round copies the source's *pending* snapshot. The *base* is the standby's snapshot of the last
 * finished round. x->from is the source and x->to the standby; `wanted` is an entry of the source,
 * and `had` the standby's. To *patch* a file is to compare hashes, and send only what differs.
 *
 * file_update patches an existing copy. file_make creates a small file with one put. Any other new
 * file starts empty or as a clone of a similar local file, its *model*, and is then patched.
 *
 * A file is changed in place. That is safe because readers see only snapshots, and the round takes
 * its snapshot after all files are done. An interrupted change is repeated, because the file's pair
 * names the pending snapshot only when the copy is synced.
 *
 * Either file can be damaged. Both cases give the same errors, so from->is_unread tells them apart.
 *
 *   damaged     remedy                                        result
 *   the copy    patch it, or else write it anew               0; or -ERR_IO, which ends the round
 *   the source  the copy reverts to its version in the base   the error of the source
 *   the source, and the base lacks the file                   -ERR_NO_DATA: the caller removes it
 *
 * So the next snapshot has the new version of a file, its old version, or no such file. It never
 * has a mix of two versions (M5). */
#include <sys/stat.h>

#include "common/base/check.h"
#include "services/mirror/receive_private.h"

#include "common/base/banned.h"

/* So many small files are created one step at a time before a round uses puts. The first put takes
 * a block of 131,072 inode numbers, which is too much for a few files. */
enum { FILES_BEFORE_PUT = 16 };

int inode_set_attributes(struct receiver *x, struct side *from, const struct entry *wanted,
                         uint64_t local, struct side_file *file)
{
    struct entry had;
    CHECK(!file || file->side == x->to);
    int status = inodes_stat(x->to, local, &had);
    if (status != 0)
        return status;
    return copy_inode_attributes(x->pool->copy, from, wanted, x->to, &had, file);
}

/* ---- patching ---- */

/* `chunks`: u32 indexes. An index may be repeated. */
static int patch_chunks(struct patch *p, const struct bytes *chunks)
{
    CHECK(chunks->size % sizeof(uint32_t) == 0);
    uint64_t previous = UINT64_MAX;
    for (size_t i = 0; i < chunks->size; i += sizeof(uint32_t)) {
        uint64_t at = (uint64_t)load_u32(chunks->data + i) * CHUNK_SIZE;
        if (at == previous)
            continue;
        previous = at;
        int status = patch_range(p, at, at + CHUNK_SIZE);
        if (status != 0)
            return status;
    }
    return 0;
}

/* Gives `to` the size of `from`, makes these chunks equal (NULL = all), and syncs it. */
static int patch_file(struct receiver *x, struct side_file *from, struct side_file *to,
                      const struct bytes *chunks)
{
    const struct entry *wanted = &from->opened;
    struct patch p = {.c = x->pool->copy,
                      .from = from,
                      .to = to,
                      .size = wanted->size,
                      .is_dense = wanted->stored >= wanted->size,
                      .is_empty = to->end == 0,
                      .minds_holes = true,
                      .repairs = true};
    int status = 0;
    if (to->end != p.size || to->is_unclean)
        status = inodes_resize(to, p.size);
    if (status == 0)
        status = chunks ? patch_chunks(&p, chunks) : patch_range(&p, 0, p.size);
    if (status == 0)
        return inodes_finish(to, p.size);
    /* If the copy is not at fault, keep what has arrived, so that the next run need not fetch it.
     */
    if (from->is_unread || status == task_pool_stopped_by(x->pool))
        (void)inodes_finish(to, p.size);
    return status;
}

/* ---- a damaged copy ---- */

static bool is_damage(int status)
{
    return status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK;
}

static bool is_damage_of_copy(int status, const struct side_file *from)
{
    return is_damage(status) && !from->is_unread;
}

static bool has_unknown(const struct span_hashes *hashes)
{
    for (size_t i = 0; i < sizeof hashes->pieces / sizeof *hashes->pieces; i++)
        if (hashes->pieces[i].is_unknown)
            return true;
    return false;
}

/* Has the servers read all of the file, by asking for its hashes. Where a server has a bad block,
 * the span is fetched, because a read tries the other replicas. */
static int check_readable(struct receiver *x, struct side_file *f, uint64_t size)
{
    struct span_hashes hashes;
    int status = 0;
    for (uint64_t at = 0, next = 0; status == 0 && at < size; at = next) {
        size_t span_size = size - at < SPAN_BYTES ? (size_t)(size - at) : SPAN_BYTES;
        struct buf *data = NULL;
        status = inodes_hashes(f, at, &hashes, &next);
        if (status == 0 && has_unknown(&hashes))
            status = patch_read(x->pool->copy, f, at, span_size, &data);
        buf_unref(data);
    }
    f->is_unread |= status != 0;
    return status;
}

/* Records in the pair that the copy is complete as of no snapshot. Until its next pair_store, each
 * run then compares all of the file, and not only the chunks that the source has changed (M12). */
static int mark_incomplete(struct receiver *x, const struct side_file *from,
                           const struct side_file *to)
{
    if (from->side != x->from) /* it reverts to the base, and will be retried as a whole */
        return 0;
    return pair_store(x, source_of(x, from->inode), to->inode, 0);
}

/* Truncates the file to size 0. */
static int empty_file(struct side_file *to)
{
    (void)inodes_finish(to, 0); /* this fsync consumes the error of an earlier write */
    return inodes_resize(to, 0);
}

/* Patches a copy that the standby has listed as damaged, and checks that this has repaired it. */
static int patch_damaged(struct receiver *x, struct side_file *from, struct side_file *to,
                         const struct bytes *chunks, const struct damaged_copy *damage)
{
    int status = mark_incomplete(x, from, to);
    if (status != 0)
        return status;
    if (damage->differs) /* a patch would compare only one of the replicas */
        return -ERR_CORRUPT;
    status = patch_file(x, from, to, chunks);
    if (status != 0)
        return status;
    return check_readable(x, to, from->opened.size);
}

/* This discards the good bytes of the copy, too, so it first checks that `from` is whole. */
static int write_anew(struct receiver *x, struct side_file *from, struct side_file *to)
{
    int status = check_readable(x, from, from->opened.size);
    if (status == 0)
        status = mark_incomplete(x, from, to);
    if (status != 0)
        return status;
    CHECK(!from->is_unread); /* no read of it has failed */
    status = empty_file(to);
    if (status != 0)
        return status;
    return patch_file(x, from, to, NULL);
}

/* Gives `to` the contents and the attributes of `from`, which is a file of the source or of the
 * local base. It deals with damage of `to`, so an error that is_damage concerns `from`. */
static int make_equal(struct receiver *x, struct side_file *from, struct side_file *to,
                      const struct bytes *chunks)
{
    const struct damaged_copy *damage = NULL;
    CHECK(to->side == x->to && to != from);
    CHECK(!chunks || x->r->tree.method == ROUND_CHANGES); /* else any chunk may differ */
    if (from->side == x->from)
        damage = map_get(&x->damaged, source_of(x, from->inode));
    int status =
        damage ? patch_damaged(x, from, to, chunks, damage) : patch_file(x, from, to, chunks);
    if (is_damage_of_copy(status, from))
        status = write_anew(x, from, to);
    if (is_damage_of_copy(status, from))
        return -ERR_IO;
    if (status != 0)
        return status;
    return inode_set_attributes(x, from->side, &from->opened, to->inode, to);
}

/* ---- a damaged source ---- */

/* Replaces the contents of `to` without reading `base`. The clone gets its good and its lost bytes.
 */
static int clone_base(struct receiver *x, struct side_file *base, struct side_file *to)
{
    int status = empty_file(to);
    if (status != 0)
        return status;
    inodes_clone(base, to);
    if (to->end != base->opened.size)
        return -ERR_IO;
    return inode_set_attributes(x, x->to, &base->opened, to->inode, to);
}

/* Undoes a patch that has failed halfway. -ERR_NO_DATA: the local base does not have the file. */
static int revert_to_base(struct receiver *x, struct side_file *to)
{
    struct side_file *base;
    if (x->r->local_prefix == 0)
        return -ERR_NO_DATA;
    int status = inodes_open(x->to, inode_with_prefix(to->inode, x->r->local_prefix), &base);
    if (status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE)
        return -ERR_NO_DATA;
    if (status != 0)
        return status;
    status = make_equal(x, base, to, NULL);
    /* The base may be damaged, too. A file that is too small for a clone has only one span, so the
     * failed patch has not changed it. */
    if (is_damage(status) && base->opened.size >= CLONE_BYTES_MIN)
        status = clone_base(x, base, to);
    inodes_close(base);
    return status;
}

/* ---- existing files ---- */

static int update_contents(struct receiver *x, const struct entry *wanted, struct side_file *to,
                           const struct bytes *chunks)
{
    struct side_file *from;
    int status = inodes_open(x->from, wanted->inode, &from);
    if (status != 0)
        return status;
    status = make_equal(x, from, to, chunks);
    if (is_damage(status)) {
        int revert_status = revert_to_base(x, to);
        if (revert_status != 0)
            status = revert_status;
    }
    inodes_close(from);
    return status;
}

int file_update(struct receiver *x, const struct entry *wanted, const struct entry *had,
                const struct bytes *chunks)
{
    struct side_file *to;
    if (!S_ISREG(wanted->mode))
        return inode_set_attributes(x, x->from, wanted, had->inode, NULL);
    int status = inodes_edit(x->to, had->inode, &to);
    if (status != 0)
        return status;
    bool has_same_contents = chunks && chunks->size == 0 && to->opened.size == wanted->size;
    if (has_same_contents)
        status = inode_set_attributes(x, x->from, wanted, had->inode, to);
    else
        status = update_contents(x, wanted, to, chunks);
    inodes_close(to);
    return status;
}

/* ---- new small files: a put creates one with its contents in a single step ---- */

/* A put writes no holes and no extended attributes. */
static bool suits_put(const struct receiver *x, const struct entry *wanted)
{
    return wanted->size <= PUT_BYTES_MAX && wanted->stored >= wanted->size &&
           !wanted->may_have_xattrs && client_may_put(x->to->client);
}

/* The caller gets a reference. An empty file gives no buffer. */
static int read_small_file(struct receiver *x, const struct entry *wanted, struct buf **ret_data)
{
    struct side_file *from;
    if (wanted->size == 0)
        return 0;
    int status = inodes_open(x->from, wanted->inode, &from);
    if (status != 0)
        return status;
    status = patch_read(x->pool->copy, from, 0, (size_t)wanted->size, ret_data);
    inodes_close(from);
    return status;
}

/* Puts and pairs the file. If it has a block of zeros, which may be a hole after all, this makes
 * nothing, and sets *ret_may_have_hole. */
static int put_small_file(struct receiver *x, uint64_t dir, const char *name,
                          const struct entry *wanted, bool *ret_may_have_hole)
{
    struct buf *data = NULL;
    struct entry made;
    CHECK(!wanted->may_have_xattrs); /* a put sets none, and the pair says "complete" */
    int status = read_small_file(x, wanted, &data);
    if (status == 0 && data && patch_has_zeros(data->data, (size_t)wanted->size)) {
        buf_unref(data);
        *ret_may_have_hole = true;
        return 0;
    }
    if (status == 0)
        status = inodes_put(x->to, dir, name, 0, wanted, data, &made);
    buf_unref(data);
    x->pool->counts->bytes_done += wanted->size;
    if (status != 0)
        return status;
    return pair_store(x, source_of(x, wanted->inode), made.inode, x->r->tree.pending);
}

/* ---- other new files ---- */

/* M6: one file that cannot fit must not stop all others. */
static int check_space(struct receiver *x, uint64_t dir, const struct entry *wanted)
{
    struct side_room room;
    int status = inodes_room(x->to, dir, &room);
    if (status == 0 && room.bytes < wanted->stored && room.bytes < wanted->size)
        return -ERR_FILE_TOO_BIG;
    return status;
}

/* Creates the file from its model, patches it, and pairs it. Sets *ret_local only if the file is
 * complete. */
static int create_copy(struct receiver *x, uint64_t dir, const char *name, struct side_file *from,
                       uint64_t model, uint64_t *ret_local)
{
    struct side_file *to;
    uint64_t source = source_of(x, from->inode);
    bool is_large = from->opened.size >= CLONE_BYTES_MIN;
    int status = is_large && model == 0 ? check_space(x, dir, &from->opened) : 0;
    if (status == 0)
        status = inodes_create(x->to, dir, name, 0, &to);
    if (status != 0)
        return status;
    uint64_t local = to->inode;
    status = model_use(x, model, to);
    if (status == 0 && is_large)
        status = pair_store(x, source, local, 0); /* so that a later run finds it */
    if (status == 0)
        status = make_equal(x, from, to, NULL);
    inodes_close(to);
    if (status == 0)
        status = pair_store(x, source, local, x->r->tree.pending);
    if (status == 0)
        *ret_local = local;
    return status;
}

/* Without a model from the history, a large file looks for one among the live files, or becomes the
 * model of those that share its chunks. */
static int copy_new_file(struct receiver *x, uint64_t dir, const char *name,
                         const struct entry *wanted, uint64_t model)
{
    struct side_file *from;
    uint64_t local = 0, claim = 0;
    int status = inodes_open(x->from, wanted->inode, &from);
    if (status != 0)
        return status;
    if (model == 0 && from->opened.size >= CLONE_BYTES_MIN)
        model = model_among_live(x, dir, name, from, &claim);
    if (from->inode == wanted->inode)
        status = create_copy(x, dir, name, from, model, &local);
    else
        status = -ERR_INVALID; /* M4: a hostile source has answered with another inode */
    if (claim != 0)
        model_offer(x, claim, local);
    inodes_close(from);
    return status;
}

int file_make(struct receiver *x, struct open_dir *in, const char *name, const struct entry *wanted)
{
    bool tries_put = false, may_have_hole = false;
    int status = 0;
    CHECK(name_is_safe(name) && S_ISREG(wanted->mode));
    uint64_t model = model_in_history(x, in, name, wanted);
    if (model == 0 && suits_put(x, wanted)) {
        x->small_files++;
        tries_put = x->small_files > FILES_BEFORE_PUT;
    }
    if (tries_put)
        status = put_small_file(x, in->local, name, wanted, &may_have_hole);
    if (!tries_put || may_have_hole)
        status = copy_new_file(x, in->local, name, wanted, model);
    return is_damage(status) ? -ERR_NO_DATA : status; /* a new file has no version in the base */
}
