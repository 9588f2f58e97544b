/* Gives the chunks that have moved since the backup their new places (docs/internals/bundles.md,
 * "Restore"). Nothing is guessed here, because each bundle on the disks says what it holds.
 *
 * An example. The backup names chunk (7, 0, 1) with two replicas. Later, the leader has copied it
 * into bundle 90, and has deleted the replicas. The table of contents of bundle 90 lists (7, 0, 1)
 * at block 12. So the restore makes a row for the bundle, writes that place into the chunk's sealed
 * row, and leaves file 7 as it is.
 *
 * metaserver/backup/restore_chunks.c has chosen among the places of each chunk. Any of them has the
 * right bytes, even that of a failed try, because a chunk is sealed before it is copied.
 *
 * The *state* is the metadata that was loaded from the backup, and *found* means on the disks. A
 * chunk's sealed row holds its place. fs_sealed always fills in its result: for a chunk that is not
 * sealed it returns false, and the result has only the id. */
#include <stdlib.h>

#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/chunks/footprint.h"
#include "metaserver/fs/restore/restore_newer.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

/* ---- the bundles on the disks ---- */

int fs_found_bundle_compare(const void *left, const void *right)
{
    const struct fs_found_bundle *a = left, *b = right;
    return chunk_id_compare(&a->id, &b->id);
}

/* Returns the found bundle that this place names. NULL if the disks do not hold that bundle, or if
 * the place names none. */
const struct fs_found_bundle *fs_found_bundle(const struct fs_seen *seen, const struct packed *p)
{
    struct fs_found_bundle key = {.id = packed_bundle(p)};
    if (p->bundle == 0 || seen->bundle_count == 0)
        return NULL;
    return bsearch(&key, seen->bundles, seen->bundle_count, sizeof key, fs_found_bundle_compare);
}

/* True if the state has at least `length` bytes of the chunk in a found bundle that can be read.
 * The states above BUNDLE_UNREADABLE, degraded and complete, are those that can be read. */
bool fs_is_in_found_bundle(struct fs_view *v, const struct fs_seen *seen, const struct chunk_id *id,
                           uint32_t length)
{
    struct sealed s;
    (void)fs_sealed(v, id, &s);
    const struct fs_found_bundle *b = fs_found_bundle(seen, &s.packed);
    bool is_readable = b && b->state > BUNDLE_UNREADABLE;
    return is_readable && s.packed.length >= length;
}

/* A bundle is *new* if a server has made it, and the backup has neither committed nor discarded it.
 * The restore reads the contents of only the new bundles. A client's bundle is never new, because a
 * backup either has its rows, or lacks its files, too. */
bool fs_bundle_is_new(struct fs_view *v, const struct fs_found *found)
{
    struct bundle b;
    struct fs_state s;
    if (!chunk_id_is_servers(&found->id))
        return false;
    /* A row without members is a draft, which was being written at the time of the backup. */
    if (fs_bundle(v, &found->id, &b))
        return b.members == 0;
    if (view_fail(v, state_read(v, &s)) != 0)
        return false;
    /* The backup has no row for the bundle. If the backup has not issued the number yet, the bundle
     * was begun later. Otherwise the backup has discarded the bundle, and its delete may be queued.
     * The exception is a bundle from after another restore, because that restore may have issued
     * the number again. */
    return !inode_was_given(&s, found->id.inode) || found->is_after_restore;
}

/* ---- the members ---- */

/* Returns the bundle's row. For the first member it builds a new row, which the caller must put,
 * and it records the parts of a cold bundle. `layout` is that of the bundle's replicas. A cold
 * single never has replicas, so its layout is 0. */
static struct bundle bundle_row_of(struct op *o, const struct fs_found_bundle *found)
{
    struct bundle b;
    if (fs_bundle(o->view, &found->id, &b) && b.members > 0)
        return b;
    bool is_cold = found->cold.layout != 0;
    b = (struct bundle){.id = found->id,
                        .blocks = member_blocks(found->length),
                        .layout = is_cold && chunk_id_is_single(&found->id) ? 0 : found->layout,
                        .contents_layout = found->contents_layout,
                        .since = o->index};
    if (is_cold)
        sealed_put(o->fs,
                   &(struct sealed){.id = b.id, .cold = found->cold, .data_blocks = b.blocks});
    return b;
}

/* True if the chunk, whose sealed row is `old`, can move to `place`. `found` is the bundle of that
 * place, or NULL. */
static bool is_new_place(const struct sealed *old, const struct packed *place,
                         const struct fs_found_bundle *found)
{
    if (!found || old->packed.bundle == place->bundle)
        return false;
    /* The mover takes a chunk that has parts under its own id only into a single. */
    if (old->cold.layout != 0 && !packed_is_single(place))
        return false;
    return place->block + member_blocks(place->length) <= member_blocks(found->length);
}

/* True if the state uses the bundle's number for a committed bundle of another kind, which the
 * index in the id tells. An earlier restore that did not see this bundle may have issued its number
 * again. The state has only one row for each number. */
static bool is_number_taken(struct op *o, const struct fs_found_bundle *found)
{
    struct bundle b;
    return fs_next_bundle(o->view, found->id.inode, &b) == 0 && b.id.inode == found->id.inode &&
           b.id.index != found->id.index && b.members > 0;
}

/* Moves a chunk that the state names to the place m->packed. The chunk keeps its old place, and is
 * only sealed, in these cases:
 * - No place was chosen for it, or the disks do not hold that bundle.
 * - The state already has it in that bundle.
 * - It has parts under its own id, and the bundle is no single. No mover makes such a move.
 * - The place reaches beyond the end of the bundle, so the bytes are not all there.
 * - The state uses the bundle's number for another bundle. */
void restore_follow_member(struct op *o, const struct fs_seen *seen,
                           const struct fs_found_packed *m)
{
    struct sealed old;
    bool is_sealed = fs_sealed(o->view, &m->id, &old);
    const struct fs_found_bundle *found = fs_found_bundle(seen, &m->packed);
    if (!is_new_place(&old, &m->packed, found) || is_number_taken(o, found)) {
        /* If a write changed the chunk, a later restore would take the old bytes from the
         * bundle. */
        if (!is_sealed)
            sealed_put(o->fs, &old);
        return;
    }
    struct bundle b = bundle_row_of(o, found);
    /* A single has one member, so a table of contents that names a second one is forged. */
    if (packed_is_single(&m->packed) && b.members > 0)
        return;
    member_add(o->fs, &b, &(struct sealed){.id = m->id, .packed = m->packed, .seq = m->seq});
    bundle_put(o->fs, &b);
    /* A single has a shard table of its own, in which the row of a shared chunk must count. */
    if (packed_is_single(&m->packed))
        shared_follow_cold(o->fs, m->id);
    footprint_renew_file(o->fs, m->id.inode);
}
