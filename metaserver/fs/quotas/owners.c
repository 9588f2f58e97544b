/* Usage by user and group (owners.h).
 *
 * Why it is exact: an inode's share is a function of its row, and each change of that row passes
 * owners_follow, which takes off the old share and adds the new one. So no operation needs to know
 * of owners. The bytes on disk in the sums of directories are kept in the same way.
 *
 * Invariant (Q13): the rows are the sum of the shares of all inodes below fs_state.counted_below. A
 * change above that number is left out, because the count will find its result.
 *
 * A cluster that was upgraded to level 7 has no such rows at first. So *the count* visits all
 * inodes in the order of their numbers, some in each `sweep` entry, and raises counted_below to
 * OWNERS_COUNTED. */
#include "metaserver/fs/chunks/footprint.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

enum {
    USAGE_FIELDS = 9,
    COUNT_INODES = 1000, /* in one log entry: a few milliseconds */
    /* One entry of the count also ends after so many rows (S35): an inode may read a sample of its
     * chunks, and climb to the root for the sums. A climb of up to SHALLOW_LEVELS is not
     * counted. */
    COUNT_WORK_MAX = 16384,
    SHALLOW_LEVELS = 16,
};

/* ---- rows ---- */

int owner_usage_unpack(struct slice value, struct owner_usage *ret)
{
    uint64_t n[USAGE_FIELDS];
    if (value.size != sizeof n)
        return -ERR_CORRUPT;
    for (size_t i = 0; i < USAGE_FIELDS; i++)
        n[i] = load_u64(value.data + 8 * i);
    *ret = (struct owner_usage){.total = {.bytes = (unsigned __int128)n[1] << 64 | n[0],
                                          .files = n[2],
                                          .orphans = {n[3], n[4]},
                                          .stored_bytes = n[5]},
                                .trash_bytes = n[6],
                                .reserved = {n[7], n[8]}};
    return 0;
}

/* False if all is zero. */
static bool pack(const struct owner_usage *u, uint8_t row[8 * USAGE_FIELDS])
{
    const struct totals *t = &u->total;
    const uint64_t n[USAGE_FIELDS] = {
        (uint64_t)t->bytes, (uint64_t)(t->bytes >> 64), t->files,
        t->orphans.bytes,   t->orphans.files,           t->stored_bytes,
        u->trash_bytes,     u->reserved.bytes,          u->reserved.files};
    uint64_t any = 0;
    for (size_t i = 0; i < USAGE_FIELDS; i++) {
        store_u64(row + 8 * i, n[i]);
        any |= n[i];
    }
    return any != 0;
}

struct owner_usage owner_usage_get(struct fs_view *v, uint64_t owner)
{
    struct owner_usage usage = {.trash_bytes = 0};
    struct slice value;
    if (row_get(v, key_of_u64(TABLE_OWNERS, owner), &value) == 0)
        view_fail(v, owner_usage_unpack(value, &usage));
    return usage;
}

static struct owner_usage sum_of(struct owner_usage a, struct owner_usage b)
{
    totals_add(&a.total, b.total);
    a.trash_bytes += b.trash_bytes;
    a.reserved.bytes += b.reserved.bytes;
    a.reserved.files += b.reserved.files;
    return a;
}

void owner_usage_add(struct fs *fs, uint64_t owner, struct owner_usage by)
{
    uint8_t row[8 * USAGE_FIELDS];
    if (!pack(&by, row))
        return;
    struct owner_usage usage = sum_of(owner_usage_get(&fs->writer, owner), by);
    if (pack(&usage, row))
        row_put(fs, key_of_u64(TABLE_OWNERS, owner), slice_of(row, sizeof row));
    else
        row_remove(fs, key_of_u64(TABLE_OWNERS, owner));
}

/* ---- the share of an inode ---- */

/* An inode with a name counts with its size. One without a name counts only as an orphan, and only
 * while it is *charged*, which means that a session has it open. Its bytes on the disks count for
 * the trash if it is only there, and else as stored. */
struct owner_usage owner_usage_of(const struct inode *i)
{
    struct owner_usage usage = {.trash_bytes = 0};
    if (i->nlink > 0)
        usage.total = totals_of_file(i);
    else if (i->is_charged)
        usage.total = totals_of_orphan(i);
    if (trash_is_only_name(i))
        usage.trash_bytes = i->trash.bytes;
    else
        usage.total.stored_bytes = footprint_bytes(i);
    return usage;
}

bool inode_is_counted(const struct fs_state *s, uint64_t number)
{
    return number < s->counted_below;
}

/* Counts the inode in its export's inodes by disk class, and in the directories with one
 * replica. */
static void count_class(struct fs *fs, const struct inode *i, int by)
{
    struct export_change change = {.export_id = export_of(i->number)};
    change.by.inodes[layout_class(i->layout)] = (uint64_t)(int64_t)by;
    export_usage_add(fs, change);
    if (S_ISDIR(i->mode) && layout_copies(i->layout) == 1)
        fs->state.one_replica_dirs[layout_class(i->layout)] += (uint64_t)(int64_t)by;
}

/* Takes the share of `old` off its user, group, export and directory, and adds that of `new`.
 * Either may be NULL. */
static void replace_share(struct fs *fs, const struct inode *old, const struct inode *new)
{
    struct owner_usage less = {.trash_bytes = 0}, more = less;
    if (old) {
        less = owner_usage_of(old);
        less.total = totals_negated(less.total);
        less.trash_bytes = -less.trash_bytes;
        count_class(fs, old, -1);
    }
    if (new) {
        more = owner_usage_of(new);
        count_class(fs, new, 1);
    }
    for (enum owner_kind kind = 0; kind < OWNER_KINDS; kind++) {
        bool stays = old && new &&inode_owner(old, kind) == inode_owner(new, kind);
        if (old && !stays)
            owner_usage_add(fs, inode_owner(old, kind), less);
        if (new)
            owner_usage_add(fs, inode_owner(new, kind), stays ? sum_of(less, more) : more);
    }
    if (old && old->nlink > 0)
        sums_stored(fs, old->counted_in, less.total.stored_bytes);
    if (new &&new->nlink > 0)
        sums_stored(fs, new->counted_in, more.total.stored_bytes);
}

void owners_follow(struct fs *fs, uint64_t number, const struct inode *i)
{
    struct inode old;
    if (!inode_is_counted(&fs->state, number))
        return;
    bool exists = view_fail(&fs->writer, inode_get(&fs->writer, number, &old)) == 0;
    if (exists || i)
        replace_share(fs, exists ? &old : NULL, i);
}

/* ---- the count after an upgrade ---- */

bool fs_is_counting(const struct fs *fs)
{
    return fs->state.level != 0 && fs->state.counted_below != OWNERS_COUNTED;
}

/* Fills in the fields that levels below 7 did not keep: the size of cold chunks, and where and
 * whether an orphan is charged. Returns the cost in rows. */
static uint32_t complete_row(struct op *o, struct inode *i)
{
    bool is_changed = footprint_renew(o->fs, i);
    if (i->nlink == 0 && i->counted_in == 0 && is_held(o->view, i->number)) {
        i->counted_in = ROOT_INODE; /* so that it is charged when it grows */
        is_changed = true;
    }
    if (i->is_charged != sums_is_charged(o->view, i)) {
        i->is_charged = !i->is_charged;
        is_changed = true;
    }
    if (is_changed)
        inode_put_unsaved(o->fs, i);
    return i->chunk_total < FS_OPEN_CHUNKS_MAX ? i->chunk_total : FS_OPEN_CHUNKS_MAX;
}

void owners_count(struct op *o)
{
    struct fs_state *s = &o->fs->state;
    uint32_t work = 0;
    for (unsigned n = 0; fs_is_counting(o->fs) && n < COUNT_INODES && work < COUNT_WORK_MAX; n++) {
        struct inode i;
        uint64_t number = fs_next_inode(o->view, s->counted_below);
        if (number == 0) {
            s->counted_below = OWNERS_COUNTED;
            return;
        }
        if (view_fail(o->view, inode_get(o->view, number, &i)) != 0)
            return;
        work += complete_row(o, &i);
        work += i.blocks > 0 ? sums_depth_beyond(o, number, SHALLOW_LEVELS) : 0;
        replace_share(o->fs, NULL, &i);
        s->counted_below = number + 1;
    }
}
