/* fsck: the inodes, and all that belongs to them or leads to them. Each check_ function is called
 * for the rows of one table, and reports a finding with WRONG.
 *
 * Memory holds only a *range* of inodes at a time, from w->first to w->last, each as a struct seen.
 * walk_range takes these steps for each range:
 * 1. check_inode reads inodes until the memory is full, and notes what each claims to have.
 * 2. The other functions count what is really there. Chunk slots, attributes, link targets and
 *    holds are sorted by inode, so only the rows of the range are read. Names are sorted by
 *    directory, and the trash by time, so those tables are read whole for each range.
 * 3. `judge` compares both for each inode, and checks that each directory has a path to the root.
 * 4. walk_sums recounts the sums of the directories.
 *
 * A *hold* says that a session has a file without a name open. A *mark* is a hash that one table
 * adds to a sum and another subtracts, so that the sum is 0 if they agree. */
#include "metaserver/fs/check/fs_check_private.h"

#include <stdlib.h>

#include "common/base/check.h"

#include "common/base/banned.h"

struct seen *walk_find(struct walk *w, uint64_t number)
{
    uint64_t low = 0, high = w->seen_count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (w->seen[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low < w->seen_count && w->seen[low].number == number ? &w->seen[low] : NULL;
}

static bool in_range(const struct walk *w, uint64_t number)
{
    return number >= w->first && number <= w->last;
}

/* ---- the inodes of a range ---- */

static void count_trashed(struct walk *w, const struct inode *i)
{
    trash_state_add(&w->trash, i, 1);
    w->trash_file_bytes += S_ISREG(i->mode) ? i->size : 0;
}

static void count_inode(struct walk *w, const struct inode *i)
{
    struct fs_check_counts *c = w->counts;
    if (trash_is_only_name(i))
        count_trashed(w, i);
    else if (S_ISDIR(i->mode))
        c->directories++;
    else if (S_ISREG(i->mode))
        c->files++;
    else if (S_ISLNK(i->mode))
        c->links++;
    else
        c->others++;
    if (S_ISREG(i->mode)) {
        c->file_bytes += trash_is_only_name(i) ? 0 : i->size;
        c->chunks += i->first.generation ? 1 : 0;
    }
    if (inode_needs_table(i->mode))
        w->by_layout[i->layout]++;
    if (S_ISDIR(i->mode) && layout_copies(i->layout) == 1 && inode_is_counted(&w->state, i->number))
        w->one_replica_dirs[layout_class(i->layout)]++;
}

int check_inode(struct walk *w, struct slice key, struct slice value)
{
    struct inode i;
    uint64_t number = key_u64(key, 1);
    if (w->seen_count == w->seen_max) { /* the next range begins here */
        w->last = number - 1;
        return -ERR_RANGE;
    }
    if (key.size != 9 || inode_unpack(number, value, &i) != 0)
        return WRONG(w, "inode %llu: unreadable", (unsigned long long)number);
    count_inode(w, &i);
    struct seen *s = &w->seen[w->seen_count++];
    *s = (struct seen){.number = number,
                       .size = i.size,
                       .parent = i.parent,
                       .mode = i.mode,
                       .nlink = i.nlink,
                       .chunk_total = i.chunk_total,
                       .chunk_generation = i.chunk_generation,
                       .slots = i.first.generation ? 1 : 0,
                       .blocks = i.blocks,
                       .slot_blocks = i.first.blocks,
                       .trash_names = i.trash.names,
                       .trash_entries = i.trash.entries,
                       .is_trashed = trash_is_only_name(&i),
                       .extras = i.extras};
    if (number == 0 || !inode_was_given(&w->state, number))
        return WRONG(w, "inode %llu: number not given out", (unsigned long long)number);
    if (S_ISREG(i.mode) &&
        (i.chunk_generation == 0 || i.history.frozen_below > i.chunk_generation ||
         (i.first.origin == 0 && i.first.generation > i.chunk_generation)))
        return WRONG(w, "inode %llu: generation", (unsigned long long)number);
    if (i.moved_generation > i.chunk_generation || (i.moving_layout && !S_ISREG(i.mode)))
        return WRONG(w, "inode %llu: move", (unsigned long long)number);
    struct layout_set wanted = layouts_wanted(&w->state);
    if (!layout_is_valid(i.layout) ||
        (inode_needs_table(i.mode) && !layout_set_has(wanted, i.layout)))
        return WRONG(w, "inode %llu: no shard table is being formed for %u replicas",
                     (unsigned long long)number, i.layout);
    return i.first.generation ? walk_reference(w, number, &i.first, false) : 0;
}

/* ---- what belongs to them ---- */

/* The name stands in a directory of this range: the row itself and its place. */
static int see_name_of(struct walk *w, const struct dentry *d, uint64_t parent)
{
    struct seen *dir = walk_find(w, parent);
    struct dentry found;
    w->counts->names++;
    if (!dir || !S_ISDIR(dir->mode) || dir->nlink == 0)
        return WRONG(w, "directory entry in %llu, which is not a directory",
                     (unsigned long long)parent);
    if (d->type == INODE_DIRECTORY)
        dir->subdirectories++;
    if (name_check(d->name) != 0)
        return WRONG(w, "directory %llu: unreadable entry", (unsigned long long)parent);
    if (dentry_find(w->view, parent, d->name, &found) != 0 || found.cookie != d->cookie)
        return WRONG(w, "directory %llu: an entry is not found by look-up",
                     (unsigned long long)parent);
    return 0;
}

/* The entry itself is checked in the range of its directory, and it counts as a name in the range
 * of its inode. */
int check_name(struct walk *w, struct slice key, struct slice value)
{
    struct dentry d;
    uint64_t parent = key_u64(key, 1);
    if (dentry_unpack(key, value, &d) != 0)
        return in_range(w, parent)
                   ? WRONG(w, "directory %llu: unreadable entry", (unsigned long long)parent)
                   : 0;
    int status = in_range(w, parent) ? see_name_of(w, &d, parent) : 0;
    if (status || !in_range(w, d.inode))
        return status;
    struct seen *s = walk_find(w, d.inode);
    if (!s || inode_type(s->mode) != (enum inode_type)d.type)
        return WRONG(w, "directory entry in %llu leads to %llu: missing or of another type",
                     (unsigned long long)parent, (unsigned long long)d.inode);
    s->names++;
    s->named_in = parent;
    s->name_marks += mark_of(parent);
    return 0;
}

/* True if the inode and the directory of a row in the trash exist, and agree with it. A directory
 * in the trash knows its own row, which is younger than the rows in it. */
static bool has_place(struct walk *w, const struct trash_row *row)
{
    struct inode i = {.mode = S_IFREG}, dir;
    if ((!(row->flags & TRASH_EVICTED) && inode_get(w->view, row->inode, &i) != 0) ||
        inode_get(w->view, row->dir, &dir) != 0 || !S_ISDIR(dir.mode) ||
        (dir.nlink == 0 && dir.trash.row <= row->number))
        return false;
    return !S_ISDIR(i.mode) || (i.nlink == 0 && i.trash.row == row->number && i.parent == row->dir);
}

static uint64_t mark_of_removal(uint64_t id, uint64_t uid)
{
    return id == 0 ? 0 : mark_of(mark_of(id) + uid);
}

int check_removal(struct walk *w, struct slice key, struct slice value)
{
    struct removal r;
    if (key.size == 17 && key_u64(key, 1) == 0 && value.size == REMOVAL_SLOT_SIZE)
        return 0; /* a slot of the ring may name any removal, or none */
    if (key.size != 17 || removal_unpack(value, &r) != 0)
        return WRONG(w, "removal %llx: unreadable", (unsigned long long)key_u64(key, 1));
    w->removal_marks -= r.names * mark_of_removal(key_u64(key, 1), key_u64(key, 9));
    return 0;
}

/* After all TRASH rows were seen. */
static int walk_removals(struct walk *w)
{
    int status = walk_pass(w, PASS_REMOVALS);
    if (status == 0 && w->removal_marks != 0)
        status = WRONG(w, "removals: their counts differ from the rows of the trash");
    return status;
}

/* The counts in struct seen begin with what the inode claims, and each row takes one off. */
int check_trashed_name(struct walk *w, struct slice key, struct slice value)
{
    struct trash_row row = {.number = key_u64(key, 1)};
    struct seen *s;
    bool is_read = trash_unpack(key, value, &row) == 0;
    if (is_read && !(row.flags & TRASH_EVICTED) && (s = walk_find(w, row.inode)))
        s->trash_names--;
    if (is_read && (s = walk_find(w, row.dir)))
        s->trash_entries--;
    if (w->first != 0) /* the first range has judged the row itself */
        return 0;
    w->counts->trash_names++;
    w->removal_marks += mark_of_removal(row.removal, row.uid);
    if (!is_read || name_check(row.name) != 0 || row.number > w->state.trash.last_row ||
        !has_place(w, &row))
        return WRONG(w, "trash row %llu: unreadable, or without its inode or directory",
                     (unsigned long long)row.number);
    return 0;
}

int check_slot(struct walk *w, struct slice key, struct slice value)
{
    uint64_t number = key_u64(key, 1);
    struct seen *s = walk_find(w, number);
    struct rec_chunk_slot slot = {.index = (uint32_t)key_u64(key, 5)};
    bool is_read = key.size == 13 && slot_unpack(value, &slot) == 0;
    /* The file is gone, and this dropped slot awaits its sweep. */
    if (!s && is_read && slot.index >= cutoff_index(w->view, number))
        return walk_reference(w, number, &slot, false);
    w->counts->chunks++;
    if (!is_read || !s || !S_ISREG(s->mode))
        return WRONG(w, "chunk slot of %llu, which is no file", (unsigned long long)number);
    s->slots++;
    s->slot_blocks += slot.blocks;
    if (slot.generation == 0 || (slot.origin == 0 && slot.generation > s->chunk_generation))
        return WRONG(w, "chunk slot of %llu: generation %u", (unsigned long long)number,
                     slot.generation);
    return walk_reference(w, number, &slot, false);
}

/* The inode's count of blocks no longer has f.blocks, but check_slot still counts the dropped
 * slots. */
int check_cutoff(struct walk *w, struct slice key, struct slice value)
{
    uint64_t number = key_u64(key, 1);
    struct seen *s = walk_find(w, number);
    struct cutoff f;
    struct inode i;
    if (key.size != 9 || cutoff_unpack(value, &f) != 0 ||
        row_get(w->view, key_of_chunk(number, f.first), &value) != 0 ||
        (s && (inode_get(w->view, number, &i) != 0 || i.layout != f.layout)))
        return WRONG(w, "cutoff of %llu: unreadable, or not at a chunk of that file",
                     (unsigned long long)number);
    w->by_layout[f.layout]++;
    if (s)
        s->blocks += f.blocks;
    return 0;
}

/* A symbolic link counts its target in `slots`. */
int check_link_target(struct walk *w, struct slice key, struct slice value)
{
    struct seen *s = walk_find(w, key_u64(key, 1));
    if (key.size != 9 || !s || !S_ISLNK(s->mode) || s->size != value.size)
        return WRONG(w, "link target of %llu", (unsigned long long)key_u64(key, 1));
    s->slots++;
    return 0;
}

int check_xattrs(struct walk *w, struct slice key, struct slice value)
{
    struct seen *s = walk_find(w, key_u64(key, 1));
    if (key.size != 9 || !s || !xattrs_are_sane(value) || s->extras != xattrs_extras(value))
        return WRONG(w, "extended attributes of %llu", (unsigned long long)key_u64(key, 1));
    s->extras = 0;
    return 0;
}

int check_hold(struct walk *w, struct slice key, struct slice value)
{
    uint64_t inode = key_u64(key, 1), session = key_u64(key, 9);
    struct seen *s = walk_find(w, inode);
    if (key.size != 17 || !s || s->nlink != 0 || !walk_knows_session(w, session) ||
        row_get(w->view, key_of_pair(TABLE_HOLDS, session, inode), &value) != 0)
        return WRONG(w, "hold of %llu by session %llu", (unsigned long long)inode,
                     (unsigned long long)session);
    s->holds++;
    return 0;
}

/* ---- judgement of a range ---- */

/* w->rooted caches the directories that have a path to the root, each at the hash of its number. */
static uint64_t *rooted_place(const struct walk *w, uint64_t number)
{
    return &w->rooted[mark_of(number) % w->rooted_count];
}

/* True if an earlier climb from this directory has reached the root. */
static bool is_rooted(const struct walk *w, uint64_t number)
{
    return number == ROOT_INODE || (number != 0 && *rooted_place(w, number) == number);
}

/* Remembers the directories of a climb that has succeeded. It is bounded by the steps of that
 * climb, because it may displace the directory at which the climb ended. */
static void note_rooted(struct walk *w, uint64_t number, uint64_t steps)
{
    struct inode i = {.parent = number};
    for (; steps > 0; steps--) {
        *rooted_place(w, i.parent) = i.parent;
        if (steps > 1 && inode_get(w->view, i.parent, &i) != 0)
            return;
    }
}

/* Climbs the parents. It finds a cycle by Brent's method (An improved Monte Carlo factorization
 * algorithm, BIT 1980): `mark` moves to the present directory after each power of two of steps, and
 * meeting it again proves a cycle. */
static bool reaches_root(struct walk *w, uint64_t number)
{
    uint64_t at = number, mark = number, steps = 1;
    for (uint64_t power = 2; !is_rooted(w, at); steps++) {
        struct inode i;
        if (inode_get(w->view, at, &i) != 0 || !S_ISDIR(i.mode))
            return false;
        at = i.parent;
        if (at == mark)
            return false;
        if (steps == power) {
            mark = at;
            power *= 2;
        }
    }
    note_rooted(w, number, steps - 1);
    return true;
}

static int judge_directory(struct walk *w, const struct seen *s)
{
    bool root = s->number == ROOT_INODE;
    int status = 0;
    if (s->names != (root ? 0 : 1) || s->parent != (root ? ROOT_INODE : s->named_in))
        status = WRONG(w, "directory %llu: %u entries, parent %llu", (unsigned long long)s->number,
                       s->names, (unsigned long long)s->parent);
    if (status == 0 && s->nlink != 2 + s->subdirectories)
        status = WRONG(w, "directory %llu: nlink %u, %u subdirectories",
                       (unsigned long long)s->number, s->nlink, s->subdirectories);
    if (status == 0 && !reaches_root(w, s->number))
        status = WRONG(w, "directory %llu: no path to the root", (unsigned long long)s->number);
    return status;
}

static int judge(struct walk *w, const struct seen *s)
{
    int status = 0;
    if (s->extras)
        status = WRONG(w, "inode %llu: its extended attributes are missing",
                       (unsigned long long)s->number);
    if (status == 0 && (s->trash_names != 0 || s->trash_entries != 0))
        status = WRONG(w, "inode %llu: its counts differ from the rows of the trash",
                       (unsigned long long)s->number);
    if (status == 0 && S_ISDIR(s->mode) && !s->is_trashed)
        return judge_directory(w, s);
    bool needs_hold = s->nlink == 0 && !s->is_trashed;
    w->orphans += needs_hold || s->holds > 0;
    if (status == 0 && (s->nlink != s->names || (needs_hold && s->holds == 0)))
        status = WRONG(w, "inode %llu: nlink %u, %u directory entries, %u holds",
                       (unsigned long long)s->number, s->nlink, s->names, s->holds);
    if (status == 0 && S_ISREG(s->mode) && s->slots != s->chunk_total)
        status = WRONG(w, "inode %llu: %u chunk slots, total %u", (unsigned long long)s->number,
                       s->slots, s->chunk_total);
    if (status == 0 && S_ISREG(s->mode) && s->slot_blocks != s->blocks)
        status = WRONG(w, "inode %llu: %llu blocks with data, its chunks have %llu",
                       (unsigned long long)s->number, (unsigned long long)s->blocks,
                       (unsigned long long)s->slot_blocks);
    if (status == 0 && S_ISLNK(s->mode) && s->slots != 1)
        status = WRONG(w, "symbolic link %llu: no target", (unsigned long long)s->number);
    return status;
}

static int walk_range(struct walk *w)
{
    w->seen_count = 0;
    w->last = UINT64_MAX;
    int status = walk_pass(w, PASS_INODES);
    if (status == -ERR_RANGE)
        status = 0;
    if (status == 0)
        status = walk_pass(w, PASS_TREE);
    for (uint64_t i = 0; status == 0 && i < w->seen_count; i++)
        status = judge(w, &w->seen[i]);
    return status ? status : walk_sums(w);
}

int walk_tree(struct walk *w)
{
    uint64_t wanted = w->state.file_count + w->state.directory_count + 1;
    if (wanted < w->seen_max)
        w->seen_max = wanted; /* should the counters be wrong, there are just more ranges */
    w->seen = calloc(w->seen_max, sizeof *w->seen);
    w->rooted_count = w->seen_max + FS_DEPTH_MAX;
    w->rooted = calloc(w->rooted_count, sizeof *w->rooted);
    CHECK(w->seen != NULL && w->rooted != NULL);
    for (;;) {
        int status = walk_range(w);
        if (status || w->last == UINT64_MAX)
            return status ? status : walk_removals(w);
        w->first = w->last + 1;
    }
}
