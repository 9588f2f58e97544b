/* Sums up the removals of a listing, and chooses those that a restore undoes (removals.h).
 *
 * An *item* is one name in the trash, and the listing has them oldest first. The *chosen* items
 * are those at the command's path (top->rest). A removal with the id 0 collects all names of one
 * user whose command is not known. A *replaced* name is the old version of a file that a rename
 * has overwritten, and an *evicted* one has lost its data for lack of space.
 *
 * trash_removals_choose goes from the newest item to the oldest. At the first chosen item of
 * each removal it decides whether that removal is undone (`is_judged`, `is_wanted`). Only the
 * items of wanted removals stay chosen. */
#include "tools/trash/removals.h"

#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>

#include "admin/requests/temporary.h"

#include "common/base/banned.h"

void trash_removals_sum(struct trash_listing *l)
{
    for (size_t i = 0; i < l->count; i++) {
        const struct rec_trash_entry *e = &l->items[i].entry;
        struct trash_removal *r = l->items[i].removal;
        if (!l->items[i].is_chosen)
            continue;
        r->newest = &l->items[i];
        r->oldest = r->oldest ? r->oldest : r->newest;
        r->dirs += S_ISDIR(e->mode);
        r->files += !S_ISDIR(e->mode);
        r->bytes += S_ISREG(e->mode) ? e->size : 0;
        r->replaced += (e->flags & TRASH_REPLACED) != 0;
        r->evicted += (e->flags & TRASH_EVICTED) != 0;
    }
}

/* True if the path that the user gave names exactly this item, and not a directory above it. */
static bool is_named_exactly(struct trash_listing *l, const struct trash_item *item)
{
    return strcmp(trash_listing_path(l, item) + 1, l->top->rest) == 0;
}

/* True if the removal has only directories left, and they all exist again. An earlier restore
 * has then put the files into these new directories, and left the old ones in the trash. */
static bool is_merged(struct trash_listing *l, const struct trash_removal *r)
{
    struct wire_attr dir;
    for (const struct trash_item *item = r->newest; r->files == 0; item--) {
        if (item->removal == r && item->is_chosen &&
            trash_top_descend(l->top, slice_str(trash_listing_path(l, item)), false, &dir) != 0)
            return false;
        if (item == r->oldest)
            return true;
    }
    return false;
}

/* True if the user probably wants this removal undone. It must be recent enough. Unless the user
 * gave its id, it must not be merged already, and a *routine* removal counts only if the user
 * named its file exactly. Routine are:
 * - the journals and lock files of a running program. A journal that comes back would roll back
 *   a committed transaction (T15);
 * - replaced files, which cannot return to their places, unless the restore goes elsewhere. */
static bool is_meant(struct trash_listing *l, const struct trash_undo *undo,
                     const struct trash_removal *r)
{
    bool is_routine = (r->id & REMOVAL_OF_SCRATCH) ||
                      (r->replaced == r->files + r->dirs && !undo->goes_elsewhere);
    return r->newest->entry.time_ns >= undo->since_ns &&
           (undo->is_named ||
            ((!is_routine || is_named_exactly(l, r->newest)) && !is_merged(l, r)));
}

/* True for a temporary file that `cairn cp` has given up, unless it was removed with its
 * directory. */
static bool is_scrap(const struct trash_item *item)
{
    return !S_ISDIR(item->entry.mode) && temporary_is((const char *)item->entry.name.data) &&
           !(item->above && item->above->removal == item->removal);
}

/* True for an SQLite journal that the user must decide about (T15). Without the command's id, a
 * journal that SQLite removed at its last commit looks like one that was removed with the tree.
 * Restoring the first would undo that commit, but the database needs the second. A stale
 * write-ahead log is harmless: it only repeats what the database has. */
static bool is_ambiguous_journal(struct trash_listing *l, const struct trash_item *item)
{
    return item->removal->id == 0 && S_ISREG(item->entry.mode) &&
           fnmatch("*-journal", (const char *)item->entry.name.data, 0) == 0 &&
           !is_named_exactly(l, item);
}

void trash_removals_choose(struct trash_listing *l, struct trash_undo *undo)
{
    uint32_t uid = caller_self()->uid;
    l->chosen_count = 0;
    for (size_t i = l->count; i-- > 0;) {
        struct trash_item *item = &l->items[i];
        struct trash_removal *r = item->removal;
        undo->others += trash_stands_for_removal(item);
        /* Where the commands are not known, only the time can part them. */
        bool is_too_old = r->id == 0 && item->entry.time_ns < undo->since_ns;
        bool is_old_version =
            (item->entry.flags & TRASH_REPLACED) && undo->takes_all && !undo->goes_elsewhere;
        item->is_chosen = item->is_chosen && !is_too_old && !is_old_version && !is_scrap(item);
        bool is_first = item->is_chosen && !r->is_judged;
        r->is_judged |= is_first;
        if (is_first && (undo->takes_all || !undo->newest) && is_meant(l, undo, r)) {
            bool is_one_file = !S_ISDIR(item->entry.mode) && is_named_exactly(l, item);
            r->is_wanted = true;
            undo->newest = undo->newest ? undo->newest : r;
            undo->gone += is_one_file ? 0 : r->gone;
            undo->may_hide |=
                uid != 0 && uid != r->uid && r->dirs > 0 && r->names > r->files + r->dirs;
            undo->count++;
            undo->others--;
        }
        item->is_chosen = item->is_chosen && r->is_wanted;
        if (item->is_chosen && is_ambiguous_journal(l, item)) {
            item->is_chosen = false;
            undo->journal = undo->journal ? undo->journal : item;
        }
        l->chosen_count += item->is_chosen;
    }
}
