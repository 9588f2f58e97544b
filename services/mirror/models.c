/* Finds a *model* for a new file of a standby: a local file that probably has the same bytes
 * (receive_private.h). The new file starts as a clone of the model, and then gets what the
 * hashes show to differ. So a wrong model costs only time. A model is a local inode number; 0
 * means none.
 *
 * In the order of preference, the model is:
 * 1. the file with the same path, size and mtime in the *history*, which is the standby's
 *    snapshots of this tree. The source may have restored the file from its trash, a snapshot or
 *    a backup;
 * 2. the copy of the file's *origin*: the file from which the source has cloned it;
 * 3. the first copy that this run has made of a file with the same origin. This helps if the
 *    origin itself is gone;
 * 4. the large file that had the same name before this run (x->replaced).
 *
 * Many tasks copy files at once. For case 3, the first task with an origin *claims* it, and the
 * others wait until that task offers its finished copy. x->origins maps an origin to that copy,
 * or to the marker `x` while the origin is claimed. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "services/mirror/receive_private.h"

#include "common/base/banned.h"

#define NO_DIR  UINT64_MAX
#define SKEW_NS (INT64_C(3600) * 1000000000) /* between the clocks of the sites */
enum {
    WORTH_BYTES = SPAN_PIECE_BLOCKS * BLOCK_SIZE, /* a patch fetches a smaller file anyway */
    ANCESTORS_MAX = 64,                           /* bounds the recursion of find_past_dir */
};

/* ---- 1. the history ---- */

/* Collects the history of the tree, the oldest snapshot first. */
void models_begin(struct receiver *x)
{
    struct rec_snapshot_info s;
    map_init(&x->origins, random_u64());
    for (struct slice at = x->r->snapshots; rec_snapshot_info_next(&at, &s);)
        if (s.dir == x->r->tree.dir) {
            x->history = xrealloc(x->history, (x->history_count + 1) * sizeof *x->history);
            x->history[x->history_count++] = (struct past){s.time_ns, s.prefix};
        }
}

void models_end(struct receiver *x)
{
    map_release(&x->origins);
    free(x->history);
}

/* Finds `dir` in the snapshot x->history[at]: the same inode, or else the directory that had its
 * path. Returns NO_DIR if there is none. dir->past caches the results; 0 means not looked up
 * yet. */
static uint64_t find_past_dir(struct receiver *x, struct open_dir *dir, size_t at, unsigned depth)
{
    struct entry e;
    if (!dir->past)
        dir->past = xcalloc(x->history_count, sizeof *dir->past);
    if (dir->past[at] != 0)
        return dir->past[at];
    bool is_found =
        !dir->is_new &&
        inodes_stat(x->to, inode_with_prefix(dir->local, x->history[at].prefix), &e) == 0;
    if (!is_found && dir->parent && depth < ANCESTORS_MAX) {
        uint64_t parent = find_past_dir(x, dir->parent, at, depth + 1);
        is_found = parent != NO_DIR && inodes_look(x->to, parent, dir->name, &e) == 0 &&
                   S_ISDIR(e.mode) && inode_is_snapped(e.inode);
    }
    return dir->past[at] = is_found ? e.inode : NO_DIR;
}

/* Searches from the newest snapshot backwards. A snapshot that is older than the file's mtime
 * cannot have the file, so the search ends there. */
uint64_t model_in_history(struct receiver *x, struct open_dir *in, const char *name,
                          const struct entry *wanted)
{
    struct entry e;
    for (size_t at = x->history_count; wanted->size > WORTH_BYTES && at-- > 0 &&
                                       x->history[at].time_ns + SKEW_NS >= wanted->mtime_ns;) {
        uint64_t dir = find_past_dir(x, in, at, 0);
        if (dir != NO_DIR && inodes_look(x->to, dir, name, &e) == 0 && S_ISREG(e.mode) &&
            e.size == wanted->size && e.mtime_ns == wanted->mtime_ns)
            return e.inode;
    }
    return 0;
}

/* ---- 2. to 4. the live files ---- */

/* A file that is not a clone is its own origin. */
static uint64_t origin_of(const struct receiver *x, const struct side_file *from)
{
    uint64_t origin = client_chunk_origin(from->handle);
    return origin != 0 ? origin : source_of(x, from->inode);
}

/* If *ret_claim is not 0, the caller has claimed that origin, and must call model_offer. */
uint64_t model_among_live(struct receiver *x, uint64_t dir, const char *name,
                          const struct side_file *from, uint64_t *ret_claim)
{
    struct pairing pair = {.as_of = 0};
    struct bytes key = {0};
    uint64_t origin = origin_of(x, from);
    while (map_get(&x->origins, origin) == x)
        task_line_wait(x->to->tasks, &x->line);
    uint64_t first = (uintptr_t)map_get(&x->origins, origin);
    *ret_claim = first == 0 ? origin : 0;
    if (first == 0)
        (void)map_put(&x->origins, origin, x);
    /* A pair with as_of 0 is a copy that is not complete. */
    if (origin != source_of(x, from->inode) && pair_find(x, origin, &pair) == 0 && pair.as_of != 0)
        return pair.entry.inode;
    if (first != 0)
        return first;
    put_u64(&key, dir);
    bytes_append(&key, name, strlen(name));
    uint64_t model = (uintptr_t)map_get_bytes(&x->replaced, bytes_slice(&key));
    bytes_release(&key);
    return model;
}

/* Ends a claim. `local` is the finished copy, or 0 if the copy has failed; the next task then
 * claims the origin. */
void model_offer(struct receiver *x, uint64_t claim, uint64_t local)
{
    if (local != 0)
        (void)map_put(&x->origins, claim, (void *)(uintptr_t)local);
    else
        (void)map_remove(&x->origins, claim);
    task_line_call(&x->line);
}

/* ---- using one ---- */

/* Copies a model that is too small for a clone, with a single read. */
static int copy_small(struct side_file *from, struct side_file *to)
{
    struct buf *block = NULL;
    size_t size = (size_t)from->opened.size;
    if (size == 0 || copy_read_piece(from, 0, size, &block) != 0 || !block)
        return 0;
    int status = inodes_write(to, 0, block, size);
    return status ? status : inodes_finish(to, size);
}

/* Fills the empty file `to` from the model. A model that cannot be read is ignored. */
int model_use(struct receiver *x, uint64_t model, struct side_file *to)
{
    static_assert((int)CLONE_BYTES_MIN <= (int)SIDE_PIECE, "see copy_small");
    struct side_file *from;
    int status = 0;
    if (model == 0 || inodes_open(x->to, model, &from) != 0)
        return 0;
    if (from->opened.size >= CLONE_BYTES_MIN)
        inodes_clone(from, to);
    else
        status = copy_small(from, to);
    inodes_close(from);
    return status;
}
