/* The check of a rename that crosses the border of a quota (docs/internals/quotas.md, Q15).
 *
 * Such a rename keeps each quota exact if three things hold:
 * 1. What moves fits into the quotas that it enters. The sums say how much that is.
 * 2. The moved inode is *settled*: no client has growth at or below it that the sums lack, and each
 *    learns the new quota before it adds any. Only the leader can arrange that
 *    (metaserver/sessions/quota_moves.c), and it says so in the entry.
 * 3. No file is left with names on both sides. A file counts by one of its names, and another takes
 *    over when that one is removed. A removal cannot be refused, so a user could otherwise move any
 *    amount into a full quota. */
#include "common/base/check.h"
#include "common/base/map.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum {
    READS_MAX = 250000,        /* rows for one search: about a tenth of a second */
    WALKED_INODES_MAX = 50000, /* a tree of this size leaves half of those reads for its links */
};

/* ---- 1. What moves ---- */

static struct quota_amount usage_of(struct fs_view *v, const struct inode *i)
{
    if (!S_ISDIR(i->mode))
        return quota_used(totals_of_file(i));
    struct quota_amount below = quota_used(sums_get(v, i->number).total);
    return (struct quota_amount){below.bytes, below.files + 1};
}

/* The replaced inode counts as gone, even if it may be open. It then becomes an orphan, which is in
 * the way of the next change. */
static struct totals freed_by(const struct inode *replaced)
{
    if (!replaced)
        return (struct totals){0};
    if (S_ISDIR(replaced->mode))
        return (struct totals){.dirs = 1};
    return replaced->nlink == 1 ? totals_of_file(replaced) : (struct totals){0};
}

/* ---- 3. Hard links across the border ---- */

/* Looks for a file with names both inside and outside the tree below `top`. Its functions return
 * true if they have found one, and also if the reads have run out before they could tell. */
struct search {
    struct fs_view *view;
    uint64_t top;
    uint64_t reads;
    struct map sides;  /* directory -> INSIDE or OUTSIDE, for those that it has asked about */
    struct map linked; /* the files with several names that a walk has searched */
};
#define INSIDE  ((void *)1)
#define OUTSIDE ((void *)2)

static bool is_inside(struct search *s, uint64_t dir)
{
    if (!map_get(&s->sides, dir)) {
        bool is_below = fs_counts_below(s->view, dir, s->top, &s->reads);
        (void)map_put(&s->sides, dir, is_below ? INSIDE : OUTSIDE);
    }
    return map_get(&s->sides, dir) == INSIDE;
}

/* Searches the files with numbers from `first` to `last`. A file is split if one of its spare names
 * is on the other side than the name by which it counts. */
static bool search_files(struct search *s, uint64_t first, uint64_t last)
{
    struct row_key at = key_of_pair(TABLE_SPARE_NAMES, first, 0);
    struct slice key, value;
    struct inode file = {.number = 0};
    while (row_seek(s->view, at, 1, &key, &value) == 0 && key_u64(key, 1) <= last) {
        uint64_t number = key_u64(key, 1), dir = key_u64(key, 9);
        if (number != file.number) {
            s->reads++;
            if (inode_get(s->view, number, &file) != 0)
                return true;
            (void)map_put(&s->linked, number, s);
        }
        if (++s->reads > READS_MAX || is_inside(s, file.counted_in) != is_inside(s, dir))
            return true;
        at = key_of_pair(TABLE_SPARE_NAMES, number, dir + 1);
    }
    return false;
}

/* Searches the files of one directory, and appends its subdirectories to `to_visit`. */
static bool search_directory(struct search *s, uint64_t dir, struct bytes *to_visit)
{
    struct slice key, value;
    struct dentry d;
    for (uint64_t cookie = 0; row_seek_of(s->view, TABLE_NAMES, dir, cookie, &key, &value) == 0;
         cookie = d.cookie + 1) {
        s->reads += 2;
        if (s->reads > READS_MAX || view_fail(s->view, dentry_unpack(key, value, &d)) != 0)
            return true;
        if (d.type == inode_type(S_IFDIR))
            bytes_append(to_visit, &d.inode, sizeof d.inode);
        else if (!map_get(&s->linked, d.inode) && search_files(s, d.inode, d.inode))
            return true;
    }
    return false;
}

static bool search_tree(struct search *s)
{
    struct bytes to_visit = {0};
    bool is_found = search_directory(s, s->top, &to_visit);
    for (size_t at = 0; !is_found && at < to_visit.size; at += sizeof(uint64_t))
        is_found = search_directory(s, load_u64(to_visit.data + at), &to_visit);
    bytes_release(&to_visit);
    return is_found;
}

static bool search_export(struct search *s)
{
    uint64_t first = (uint64_t)export_of(s->top) << EXPORT_SHIFT;
    return search_files(s, first, first + ((uint64_t)1 << EXPORT_SHIFT) - 1);
}

/* A small tree is walked. For a large one, it is cheaper to visit all hard links of its export,
 * which no link can leave. */
static bool may_split_a_file(struct op *o, uint64_t dir)
{
    struct search s = {.view = o->view, .top = dir};
    struct totals below = sums_get(o->view, dir).total;
    map_init(&s.sides, o->index);
    map_init(&s.linked, o->index);
    bool is_small = below.files + below.dirs <= WALKED_INODES_MAX;
    bool is_found = is_small ? search_tree(&s) : search_export(&s);
    map_release(&s.sides);
    map_release(&s.linked);
    return is_found;
}

/* ---- the check ---- */

static bool is_settled(struct op *o, const struct msg_meta_rename *m, const struct inode *moved)
{
    if (m->settled != moved->number)
        return false;
    const struct fs_scope scope = {moved->number, true};
    return !S_ISDIR(moved->mode) || !session_is_newer(o, m->last_voter, scope);
}

/* The search comes last. It then runs only after a pause, and pauses are rationed (P8). */
int border_check_rename(struct op *o, const struct msg_meta_rename *m, const struct inode *moved,
                        const struct inode *replaced)
{
    CHECK(o->block == 0); /* a batch cannot be refused */
    if (!S_ISDIR(moved->mode) && moved->nlink > 1)
        return -ERR_CROSS_DEVICE;
    int status =
        quota_judge_move(o, m->parent, m->new_parent, usage_of(o->view, moved), freed_by(replaced));
    if (status != 0)
        return status;
    if (!is_settled(o, m, moved))
        return -ERR_BUSY;
    if (S_ISDIR(moved->mode) && may_split_a_file(o, moved->number))
        return -ERR_CROSS_DEVICE;
    return 0;
}
