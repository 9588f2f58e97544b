/* Makes and removes leftovers; leftover.h says what they are.
 *
 * The work of one log entry must be bounded (S35), so each removal of a row is paid from a budget
 * (leftover_spend). What does not fit is marked, and `sweep` entries continue with it.
 *
 * For example, a file with 3,000 chunks is truncated to 10. That entry removes the slots 10 to
 * 1,033, and sets the file's cutoff to 1,034. Readers ignore all rows from the cutoff on. Two
 * sweeps then remove the rest, and the cutoff. If a commit adds slot 2,000 before that,
 * cutoff_make_room first removes the rows up to it, because no valid slot may lie behind a
 * cutoff. */
#include "metaserver/fs/leftover.h"

#include "metaserver/fs/audit.h"

#include "common/base/banned.h"

enum { CUTOFF_SIZE = 13 };

bool leftover_spend(struct op *o, uint32_t rows_max)
{
    if (o->removed_rows >= rows_max)
        return false;
    o->removed_rows++;
    return true;
}

/* ---- cutoffs ---- */

int cutoff_unpack(struct slice value, struct cutoff *ret)
{
    if (value.size != CUTOFF_SIZE)
        return -ERR_CORRUPT;
    struct cutoff f = {load_u32(value.data), value.data[4], load_u64(value.data + 5)};
    if (f.first == 0 || !layout_is_valid(f.layout))
        return -ERR_CORRUPT;
    *ret = f;
    return 0;
}

int cutoff_get(struct fs_view *v, uint64_t inode, struct cutoff *ret)
{
    struct slice value;
    int status = row_get(v, key_of_u64(TABLE_CUTOFFS, inode), &value);
    if (status == 0)
        status = cutoff_unpack(value, ret);
    view_fail(v, status);
    return status;
}

uint32_t cutoff_index(struct fs_view *v, uint64_t inode)
{
    struct cutoff f;
    return cutoff_get(v, inode, &f) == 0 ? f.first : UINT32_MAX;
}

/* Stores the file's cutoff, or removes it if `f` is NULL. A cutoff counts as a user of the file's
 * shard table, so that the table stays until the dropped chunks are deleted. */
static void cutoff_set(struct fs *fs, const struct inode *i, const struct cutoff *f)
{
    uint8_t value[CUTOFF_SIZE];
    int before = cutoff_index(&fs->writer, i->number) != UINT32_MAX;
    layout_count_garbage(fs, i->layout, (f != NULL) - before);
    if (!f && before)
        row_remove(fs, key_of_u64(TABLE_CUTOFFS, i->number));
    if (!f)
        return;
    store_u32(value, f->first);
    value[4] = f->layout;
    store_u64(value + 5, f->blocks);
    row_put(fs, key_of_u64(TABLE_CUTOFFS, i->number), slice_of(value, sizeof value));
}

/* Removes dropped slots up to the index `last`, until the entry has removed `rows_max` rows. It
 * takes the lowest first, because a program that writes the file anew begins there. Returns the new
 * cutoff, or UINT32_MAX if no row is left. */
static uint32_t advance_cutoff(struct op *o, struct inode *i, struct cutoff f, uint32_t last,
                               uint32_t rows_max)
{
    struct rec_chunk_slot slot;
    while (slot_seek(o->view, i->number, f.first, &slot) == 0) {
        f.first = slot.index;
        if (slot.index > last || !leftover_spend(o, rows_max)) {
            cutoff_set(o->fs, i, &f);
            return f.first;
        }
        /* f.blocks were already taken off the inode's count, and must not be taken off twice. */
        uint64_t uncounted = slot.blocks < f.blocks ? slot.blocks : f.blocks;
        slot_discard(o, i, &slot);
        f.blocks -= uncounted;
        i->blocks -= slot.blocks - uncounted;
        i->chunk_total--;
    }
    cutoff_set(o->fs, i, NULL);
    return UINT32_MAX;
}

bool cutoff_drop(struct op *o, struct inode *i, uint32_t first)
{
    struct rec_chunk_slot slot;
    struct cutoff f = {.first = UINT32_MAX, .layout = i->layout};
    if (i->chunk_total == 0 || slot_seek(o->view, i->number, first, &slot) != 0)
        return false;
    (void)cutoff_get(o->view, i->number, &f);
    if (slot.index >= f.first)
        return false;
    f.first = slot.index;
    /* A sweep recalls no lease, so clients would not see st_blocks fall then. It therefore falls
     * now, to the most that the remaining slots can have. */
    uint64_t blocks_max = (uint64_t)first * CHUNK_BLOCK_COUNT;
    if (i->blocks > blocks_max) {
        f.blocks += i->blocks - blocks_max;
        i->blocks = blocks_max;
    }
    (void)advance_cutoff(o, i, f, UINT32_MAX, LEFTOVER_ROWS);
    return true;
}

int cutoff_make_room(struct op *o, struct inode *i, uint32_t index)
{
    struct cutoff f;
    if (cutoff_get(o->view, i->number, &f) != 0 || f.first > index)
        return 0;
    uint32_t first = advance_cutoff(o, i, f, index, LEFTOVER_COMMIT_ROWS);
    return first > index || first == UINT32_MAX ? 0 : -ERR_BUSY;
}

/* Continues with the dropped slots of one file. The inode of a removed file is already gone. */
static int sweep_file(struct op *o, uint64_t number)
{
    struct cutoff f;
    int status = cutoff_get(o->view, number, &f);
    if (status != 0)
        return status;
    struct inode i = {.number = number, .layout = f.layout};
    bool is_alive = inode_get(o->view, number, &i) == 0;
    (void)advance_cutoff(o, &i, f, UINT32_MAX, LEFTOVER_ROWS);
    if (is_alive)
        inode_put(o->fs, &i);
    return o->view->failure;
}

/* ---- sessions ---- */

bool leftover_has_session(struct fs_view *v, uint64_t session)
{
    struct slice value;
    return row_get(v, key_of_u64(TABLE_ENDED_SESSIONS, session), &value) == 0;
}

/* Calls `drop` for each row of the session in this table. False: the entry has no more time. */
static bool drop_each(struct op *o, enum table table, uint64_t session,
                      void (*drop)(struct op *o, uint64_t session, uint64_t second))
{
    struct slice key, value;
    while (o->view->failure == 0 && row_first_of(o->view, table, session, &key, &value) == 0) {
        if (!leftover_spend(o, LEFTOVER_ROWS))
            return false;
        drop(o, session, key_u64(key, 9));
    }
    return true;
}

void leftover_end_session(struct op *o, uint64_t session)
{
    bool is_done = drop_each(o, TABLE_HOLDS, session, hold_drop) &&
                   drop_each(o, TABLE_LOCKED_FILES, session, locks_drop);
    /* All credit ends at once, because other sessions wait for it. A session has few such rows. */
    credits_end_of_session(o, session);
    is_done = is_done && drop_each(o, TABLE_ANSWERS, session, answer_drop) &&
              drop_each(o, TABLE_TAKEN, session, taken_drop);
    if (!is_done)
        row_put(o->fs, key_of_u64(TABLE_ENDED_SESSIONS, session), slice_of(NULL, 0));
    else if (leftover_has_session(o->view, session))
        row_remove(o->fs, key_of_u64(TABLE_ENDED_SESSIONS, session));
}

/* ---- the sweep ---- */

static bool first_of(struct fs_view *v, enum table table, uint64_t *ret_number)
{
    struct slice key, value;
    if (row_seek(v, key_of_table(table), 1, &key, &value) != 0)
        return false;
    *ret_number = key_u64(key, 1);
    return true;
}

bool fs_has_leftovers(struct fs_view *view)
{
    uint64_t number;
    return first_of(view, TABLE_ENDED_SESSIONS, &number) ||
           first_of(view, TABLE_CUTOFFS, &number) || history_is_sweeping(view);
}

/* Does one entry's share of all deferred work: ended sessions, cutoffs, the saved rows of removed
 * snapshots, the count of owners after an upgrade, and old events of the audit log. Sessions come
 * first, because each search for a lock must read their rows. */
int op_sweep(struct op *o, const struct msg_sweep *m)
{
    uint64_t number;
    int status = 0;
    (void)m;
    if (o->check_only)
        return 0;
    while (first_of(o->view, TABLE_ENDED_SESSIONS, &number) && leftover_spend(o, LEFTOVER_ROWS))
        leftover_end_session(o, number);
    while (status == 0 && first_of(o->view, TABLE_CUTOFFS, &number) &&
           leftover_spend(o, LEFTOVER_ROWS))
        status = sweep_file(o, number);
    history_sweep(o);
    owners_count(o);
    audit_rotate(o->fs, LEFTOVER_ROWS);
    return status ? status : reply_done(o);
}
