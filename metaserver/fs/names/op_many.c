/* The state machine's part of metadata write-behind (docs/internals/coherence.md). A mount
 * acknowledges changes of its private inodes at once, and sends them later. That needs three
 * things:
 * - Inode numbers in advance. A session reserves a *block* of numbers, and uses them in rising
 *   order. Its *window* row has the last one that it has used. Only puts may overtake each other.
 * - *Taken* inodes. A directory delegation makes existing inodes private, and TAKEN rows record
 *   that.
 * - A *batch*, meta_many, which has many changes in one log entry.
 *
 * The leader recalls no leases for a batch, so a batch may touch only private inodes. These are the
 * numbers of the block from `private_from` on, and the inodes that were taken under at least that
 * value. That value rises when the mount gives up its private inodes.
 *
 * All changes of a batch were acknowledged, so none should fail. If one does, the session ends. But
 * one entry may lack the time for all of them. It then notes its progress in the window, and
 * returns -ERR_BUSY, and the same request continues in another entry. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* ---- numbers ---- */

uint64_t fs_block_of(struct fs_view *v, uint64_t session)
{
    struct session_window w;
    return window_get(v, session, &w) == 0 ? block_of_inode(w.number) : 0;
}

static bool is_in_block(const struct session_window *w, uint64_t number, uint64_t parent)
{
    return w->number != 0 && block_of_inode(number) == block_of_inode(w->number) &&
           export_of(number) == export_of(parent);
}

/* Makes the next inode_make use this number. */
static int accept_number(struct op *o, struct session_window *w, uint64_t number)
{
    if (o->check_only)
        return 0;
    if (number_of_inode(number) > w->number)
        w->number = number_of_inode(number);
    window_put(o->fs, o->result->session, w);
    o->number = number;
    o->generation = w->generation;
    return 0;
}

/* Accepts the number that a client has chosen for a new inode. It must be of the session's block
 * and the parent's export, and above all that the session has used. A single request with another
 * number may just be late, and its inode then gets a number from the leader. */
int number_use(struct op *o, uint64_t number, uint64_t parent)
{
    struct session_window w;
    int status = window_get(o->view, o->result->session, &w);
    if (status)
        return status;
    if (!is_in_block(&w, number, parent) || number_of_inode(number) <= w.number)
        return o->block != 0 ? -ERR_INVALID : 0; /* in a batch the client already uses it */
    memset(w.skipped, 0, sizeof w.skipped);
    return accept_number(o, &w, number);
}

/* True if the session can still create a file with this number of its block. It must be above the
 * last used one, or be one of the PUT_WINDOW numbers below it that a put has skipped. */
bool number_may_come(const struct session_window *w, uint64_t number)
{
    uint64_t plain = number_of_inode(number), bit = plain % PUT_WINDOW;
    return plain > w->number ||
           (w->number - plain < PUT_WINDOW && (w->skipped[bit / 8] >> bit % 8 & 1));
}

bool fs_number_may_come(struct fs_view *view, uint64_t session, uint64_t inode)
{
    struct session_window w;
    return window_get(view, session, &w) == 0 && number_may_come(&w, inode);
}

/* Like number_use, but puts may come out of order. The bitmap `skipped` is a sliding window, like
 * that against replays in IPsec (RFC 4303, 3.4.3). For example, after the puts 10 and 13, the bits
 * of 11 and 12 are set, and each can be used once. */
int number_use_for_put(struct op *o, uint64_t number, uint64_t parent)
{
    uint64_t plain = number_of_inode(number);
    struct session_window w;
    int status = window_get(o->view, o->result->session, &w);
    if (status)
        return status;
    if (!is_in_block(&w, number, parent) || !number_may_come(&w, number))
        return -ERR_STALE_HANDLE;
    for (uint64_t n = plain; n > w.number && plain - n < PUT_WINDOW; n--)
        w.skipped[n % PUT_WINDOW / 8] |= (uint8_t)(1u << n % 8);
    w.skipped[plain % PUT_WINDOW / 8] &= (uint8_t) ~(1u << plain % 8);
    return accept_number(o, &w, number);
}

/* Reserves a block of inode numbers for the session. Blocks come only from the lower half, or a
 * client that keeps asking could use up all numbers. */
int op_meta_numbers(struct op *o, const struct msg_meta_numbers *m)
{
    struct fs_state *s = &o->fs->state;
    struct session_window w;
    int status = window_get(o->view, m->caller.session, &w);
    if (status == 0 && s->inode_next >= ENTRANCE_FLAG)
        status = -ERR_LIMIT;
    if (status || o->check_only)
        return status;
    o->result->block = block_of_inode(s->inode_next - 1) + 1;
    w.number = o->result->block << NUMBERS_SHIFT;
    w.generation = first_generation(o);
    memset(w.skipped, 0, sizeof w.skipped);
    window_put(o->fs, m->caller.session, &w);
    s->inode_next = (o->result->block + 1) << NUMBERS_SHIFT;
    bool takes_bundles = fs_config(o->fs, CONFIG_pack_after) != UINT64_MAX;
    encode_meta_numbers_r(o->reply, &(struct msg_meta_numbers_r){.first = w.number + 1,
                                                                 .count = (1u << NUMBERS_SHIFT) - 1,
                                                                 .generation = w.generation,
                                                                 .takes_bundles = takes_bundles});
    return 0;
}

/* ---- taken inodes ---- */

enum { TAKEN_SIZE = 16 };

/* True if a delegation of `dir` may include the inode, which is that directory or a file in it.
 * These are excluded:
 * - The root of the cluster or of an export, because each path of a client begins there.
 * - A deep directory, because a batch does not check the depth of new directories (S35).
 * - A file with another name, because a create that opens it by that name would not wait for the
 *   recall (L56). */
bool fs_may_delegate(struct fs_view *v, uint64_t dir, uint64_t inode)
{
    struct inode i;
    uint64_t depth = 0;
    if (inode == ROOT_INODE || inode_is_snapped(inode) || inode_get(v, inode, &i) != 0)
        return false;
    if (inode != dir)
        return !S_ISDIR(i.mode) && i.nlink == 1 && i.counted_in == dir;
    return S_ISDIR(i.mode) && i.nlink > 0 && export_of(i.parent) == export_of(dir) &&
           fs_counts_below(v, dir, ROOT_INODE, &depth) && depth < FS_DEPTH_MAX / 2;
}

int fs_next_dir_deleg(struct fs_view *v, struct fs_dir_deleg *taken)
{
    struct slice key, value;
    int status =
        row_seek(v, key_of_pair(TABLE_TAKEN, taken->session, taken->inode + 1), 1, &key, &value);
    if (status == 0 && value.size != TAKEN_SIZE)
        status = -ERR_CORRUPT;
    if (status == 0)
        *taken = (struct fs_dir_deleg){key_u64(key, 1), key_u64(key, 9), load_u64(value.data),
                                       load_u64(value.data + 8)};
    return status;
}

void taken_drop(struct op *o, uint64_t session, uint64_t inode)
{
    row_remove(o->fs, key_of_pair(TABLE_TAKEN, session, inode));
}

/* The rows tell a new leader what may be private (L57). All rows of a session have one
 * `private_from`, so those of an older one go first. The leader keeps them below
 * DIR_DELEG_HELD_MAX. */
int op_meta_dir_deleg(struct op *o, const struct msg_meta_dir_deleg *m)
{
    struct fs_dir_deleg old = {.session = m->session};
    struct rec_inode_ref ref;
    uint8_t row[TAKEN_SIZE];
    if (!session_exists(o->view, m->session))
        return -ERR_NO_SESSION;
    if (o->check_only)
        return 0;
    while (fs_next_dir_deleg(o->view, &old) == 0 && old.session == m->session &&
           old.private_from != m->private_from)
        taken_drop(o, old.session, old.inode);
    store_u64(row, m->private_from);
    store_u64(row + 8, o->index);
    for (struct slice at = m->inodes.raw; rec_inode_ref_next(&at, &ref);)
        row_put(o->fs, key_of_pair(TABLE_TAKEN, m->session, ref.inode), slice_of(row, sizeof row));
    struct msg_meta_dir_deleg_r reply = {
        .inodes = {.count = m->inodes.count, .raw = m->inodes.raw}};
    encode_meta_dir_deleg_r(o->reply, &reply);
    return 0;
}

/* ---- many changes ---- */

/* S35: a change may climb from each inode that it names to the root, for sums and quotas. An entry
 * ends after so many levels; those of shallow inodes do not count. */
enum { CLIMBED_LEVELS_MAX = 16384, SHALLOW_LEVELS = 256 };
static_assert(MANY_MAX <= UINT8_MAX, "window.batch_done");

/* False if a batch names an inode that is not private to its session. o->block is 0 outside a
 * batch. */
bool may_touch(const struct op *o, uint64_t inode)
{
    struct slice row;
    if (o->block == 0 ||
        (block_of_inode(inode) == o->block && number_of_inode(inode) >= o->private_from))
        return true;
    return row_get(o->view, key_of_pair(TABLE_TAKEN, o->result->session, inode), &row) == 0 &&
           row.size == TAKEN_SIZE && load_u64(row.data) >= o->private_from;
}

static bool admit_inode(void *arg, uint64_t *inode)
{
    struct op *o = arg;
    o->climbed_levels += sums_depth_beyond(o, *inode, SHALLOW_LEVELS);
    return may_touch(o, *inode);
}

static int run_one(struct op *o, const struct rec_change *c)
{
    bool is_plain = c->code == MSG_meta_create || c->code == MSG_meta_mkdir ||
                    c->code == MSG_meta_symlink || c->code == MSG_meta_unlink ||
                    c->code == MSG_meta_rmdir || c->code == MSG_meta_rename ||
                    c->code == MSG_meta_setattr || c->code == MSG_meta_commit ||
                    c->code == MSG_meta_set_xattr || c->code == MSG_meta_link;
    int status = is_plain ? msg_each_inode(c->code, c->body, admit_inode, o, NULL) : -ERR_INVALID;
    return status ? status : op_run(o, c->code, c->body);
}

/* Runs the changes behind the first `*done`, and counts them there. -ERR_BUSY: the entry has no
 * time for the next one. It has then done a change, or moved a cutoff. */
static int run_rest(struct op *o, struct slice changes, uint8_t *done)
{
    struct rec_change change;
    for (unsigned n = 0; rec_change_next(&changes, &change); n++) {
        if (n < *done)
            continue;
        if (o->climbed_levels >= CLIMBED_LEVELS_MAX)
            return -ERR_BUSY;
        o->now_ns = change.time_ns < o->batch_ns ? change.time_ns : o->batch_ns;
        o->number = 0;
        int status = run_one(o, &change);
        bytes_clear(o->reply);
        if (status != 0)
            return status;
        ++*done;
    }
    return 0;
}

/* True if the batch has made a directory far below the limit of depth. When a batch passes the
 * limit, the leader recalls the mount's private inodes, and an honest mount obeys long before it
 * gets this deep. A deeper tree would make each change too slow (S35). */
static bool ignores_depth(struct op *o)
{
    sums_flush(o);
    return o->depth > 3 * FS_DEPTH_MAX;
}

static void note_progress(struct op *o, uint64_t batch, uint8_t done)
{
    struct session_window w;
    if (window_get(o->view, o->result->session, &w) != 0)
        return;
    w.batch = batch;
    w.batch_done = done;
    window_put(o->fs, o->result->session, &w);
}

/* The changes before the failed one stay. The client has acknowledged later ones, which are lost
 * (L8). So its session ends here, and no other client waits for its private inodes. */
static int refuse(struct op *o, const struct msg_meta_many *m, int status)
{
    (void)op_session_expire(o, &(struct msg_session_expire){.session = m->caller.session});
    return status;
}

/* After -ERR_BUSY the same request goes on where it stopped. A session has one such batch at a
 * time: two would undo each other's progress for ever. */
int op_meta_many(struct op *o, const struct msg_meta_many *m)
{
    struct session_window w;
    o->block = window_get(o->view, m->caller.session, &w) == 0 ? block_of_inode(w.number) : 0;
    if (o->block == 0 || m->changes.count > MANY_MAX ||
        (w.batch != 0 && w.batch != m->caller.sequence))
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    o->batch_ns = o->now_ns;
    int status = run_rest(o, m->changes.raw, &w.batch_done);
    bool goes_on = status == -ERR_BUSY;
    if (status != 0 && !goes_on)
        return refuse(o, m, status);
    if (ignores_depth(o))
        return refuse(o, m, -ERR_NAME_TOO_LONG);
    if (goes_on || w.batch != 0)
        note_progress(o, goes_on ? m->caller.sequence : 0, w.batch_done);
    return goes_on ? status : reply_done(o);
}
