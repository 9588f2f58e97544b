/* Finds the files that have become unreadable at the standby, so that a round repairs them
 * (round_private.h). A round would otherwise look only at what the source has changed.
 *
 * The *damage stamp* is a hash that changes with each loss that this cluster finds; 0 means that
 * it knows of none. The site's record has, in `checked`, the last stamp whose damage was dealt
 * with. MIRROR_UNCHECKED there demands a check in any case. While the two differ, no status
 * calls the copy complete. A round does this:
 *
 * 1. own_damage_find reads the stamp. If it is new, all files are checked, and the damaged ones
 *    are listed by their *tree* (a mirrored directory or export) in r->damaged.
 * 2. own_damage_note adds a tree's damaged files to its *retries*: the source inodes that the
 *    round compares in full.
 * 3. own_damage_settle clears the tree's list when the tree has been copied.
 * 4. own_damage_end returns the stamp of step 1 as the new `checked`, if nothing is left.
 *
 * The stamp is read before the search and recorded last. So an interrupted search or repair is
 * simply repeated. */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "admin/check/damage.h"
#include "services/mirror/receive.h"
#include "services/mirror/round_private.h"
#include "admin/report/mirrors.h"

#include "common/base/banned.h"

/* A file without a pair is not mirrored, or will be compared anyway. */
static int add_file(struct round *r, const struct file_report *file)
{
    struct bytes reply = {0};
    struct msg_mirror_find_r pair = {.source = 0};
    int status = admin_ask(r->m->standby.admin, MESSAGE(mirror_find, .inode = file->inode),
                           MSG_mirror_find_r, &reply, r->why);
    status = status ? status : decode_mirror_find_r(bytes_slice(&reply), &pair);
    bytes_release(&reply);
    if (status != 0 || pair.source == 0)
        return status;
    struct bytes *list = map_get(&r->damaged, pair.tree);
    if (!list)
        (void)map_put(&r->damaged, pair.tree, list = xcalloc(1, sizeof *list));
    struct damaged_copy one = {.source = pair.source, .differs = file->differs};
    bytes_append(list, &one, sizeof one);
    return 0;
}

/* *ret_is_whole is false if some file could not be checked. r->stamp then stays
 * MIRROR_UNCHECKED. */
static int search(struct round *r, bool *ret_is_whole)
{
    struct disks d;
    struct damage found = {.file_count = 0};
    int status = disks_borrow(r->m->standby.cluster, r->m->standby.admin, r->receiver, &d);
    d.is_of_receiver = true;
    if (status == 0)
        status = damage_find(&d, &found);
    if (status != 0)
        (void)err_set((enum err) - status, r->why, "cannot look for damaged files: %.180s",
                      *d.why.text ? d.why.text : err_text(status));
    for (size_t i = 0; status == 0 && i < found.name_count; i++)
        status = add_file(r, found.names[i].file);
    *ret_is_whole = status == 0 && found.unchecked_count == 0;
    damage_release(&found);
    disks_release(&d);
    return status;
}

int own_damage_find(struct round *r)
{
    struct site *own = &r->m->standby;
    bool is_whole = true;
    int status = site_fetch_status(own, r->why);
    uint64_t stamp = mirrors_damage_stamp(&own->status);
    if (status == 0 && stamp != 0 && stamp != own->role.checked)
        status = search(r, &is_whole);
    if (status == 0 && is_whole)
        r->stamp = stamp;
    return AT_STANDBY(status, r->why);
}

/* Returns an array of struct damaged_copy. */
struct slice own_damage_of(const struct round *r, uint64_t tree)
{
    const struct bytes *list = map_get(&r->damaged, tree);
    return list ? bytes_slice(list) : slice_of(NULL, 0);
}

/* A repair may empty a file, so the retries must tell a resumed round about it. t->retries then
 * points into r->retries. */
void own_damage_note(struct round *r, struct rec_mirror_tree *t)
{
    struct slice found = own_damage_of(r, t->dir);
    struct damaged_copy one;
    struct bytes all = {0};
    bytes_append(&all, t->retries.data, t->retries.size);
    for (size_t at = 0; at < found.size && all.size < MIRROR_RETRIES_MAX * sizeof one.source;
         at += sizeof one) {
        memcpy(&one, found.data + at, sizeof one);
        put_u64(&all, one.source);
    }
    bytes_release(&r->retries);
    r->retries = all;
    t->retries = bytes_slice(&all);
}

void own_damage_settle(struct round *r, uint64_t tree)
{
    struct bytes *list = map_get(&r->damaged, tree);
    if (list)
        bytes_clear(list);
}

/* Returns the next value of `checked`, and frees the lists. The old value stays while a tree has
 * an unfinished round (t.pending), because the search sees only live files with a pair, and such
 * a tree may lack pairs. If `verify` has found a difference (MIRROR_UNCHECKED), each tree that
 * has a copy must also have been compared in the present epoch. */
uint64_t own_damage_end(struct round *r)
{
    const struct site *own = &r->m->standby;
    bool is_settled = r->stamp != MIRROR_UNCHECKED;
    struct rec_mirror_tree t;
    for (struct slice at = own->state.trees.raw; rec_mirror_tree_next(&at, &t);) {
        bool is_compared = t.base_ns == 0 || t.epoch == own->role.epoch;
        is_settled = is_settled && t.pending == 0 && own_damage_of(r, t.dir).size == 0 &&
                     (is_compared || own->role.checked != MIRROR_UNCHECKED);
    }
    MAP_EACH(e, &r->damaged)
        bytes_release(e->value);
    map_release_and_free(&r->damaged);
    bytes_release(&r->retries);
    return is_settled ? r->stamp : own->role.checked;
}
