/* Gives the chunks that have moved since the backup their new places (docs/internals/bundles.md,
 * "Restore"). Nothing is guessed here, because each bundle on the disks says what it holds.
 *
 * An example. The backup names chunk (7, 0, 1) with two replicas. Later, the leader has copied it
 * into bundle 90, and has deleted the replicas. The table of contents of bundle 90 lists (7, 0, 1)
 * at block 12. So the restore makes a row for the bundle, writes that place into the chunk's sealed
 * row, and leaves file 7 as it is.
 *
 * metaserver/backup/restore_chunks.c has chosen among the places of each chunk. Any of them has the
 * right bytes, even that of a failed try, because a chunk is sealed before it is copied. */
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

const struct fs_found_bundle *fs_found_bundle(const struct fs_seen *seen, const struct packed *p)
{
    struct fs_found_bundle key = {.id = packed_bundle(p)};
    if (p->bundle == 0 || seen->bundle_count == 0)
        return NULL;
    return bsearch(&key, seen->bundles, seen->bundle_count, sizeof key, fs_found_bundle_compare);
}

bool fs_is_in_found_bundle(struct fs_view *v, const struct fs_seen *seen, const struct chunk_id *id,
                           uint32_t length)
{
    struct sealed s;
    (void)fs_sealed(v, id, &s);
    const struct fs_found_bundle *b = fs_found_bundle(seen, &s.packed);
    return b && b->state > BUNDLE_UNREADABLE && s.packed.length >= length;
}

bool fs_bundle_is_new(struct fs_view *v, const struct fs_found *found)
{
    struct bundle b;
    struct fs_state s;
    if (!chunk_id_is_servers(&found->id))
        return false;
    if (fs_bundle(v, &found->id, &b))
        return b.members == 0; /* it was being written at the time of the backup */
    if (view_fail(v, state_read(v, &s)) != 0)
        return false;
    /* If the backup has given the number out, it has discarded that bundle, and its delete may be
     * queued. But an earlier restore may have given the number out again. */
    return !inode_was_given(&s, found->id.inode) || found->is_after_restore;
}

/* ---- the members ---- */

/* Returns the bundle's row. For its first member, that is a new one, which the caller must put. */
static struct bundle adopt(struct op *o, const struct fs_found_bundle *found)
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

static bool is_new_place(const struct sealed *old, const struct packed *place,
                         const struct fs_found_bundle *found)
{
    if (!found || old->packed.bundle == place->bundle)
        return false;
    if (old->cold.layout != 0 && !packed_is_single(place)) /* such parts move only into a single */
        return false;
    return place->block + member_blocks(place->length) <= member_blocks(found->length);
}

/* An earlier restore, which did not see this bundle, may have given its number to another kind. */
static bool is_number_taken(struct op *o, const struct fs_found_bundle *found)
{
    struct bundle b;
    return fs_next_bundle(o->view, found->id.inode, &b) == 0 && b.id.inode == found->id.inode &&
           b.id.index != found->id.index && b.members > 0;
}

void restore_follow_member(struct op *o, const struct fs_seen *seen,
                           const struct fs_found_packed *m)
{
    struct sealed old;
    bool is_sealed = fs_sealed(o->view, &m->id, &old);
    const struct fs_found_bundle *found = fs_found_bundle(seen, &m->packed);
    if (!is_new_place(&old, &m->packed, found) || is_number_taken(o, found)) {
        if (!is_sealed) /* no write may change it, or the bundle would mislead another restore */
            sealed_put(o->fs, &old);
        return;
    }
    struct bundle b = adopt(o, found);
    if (packed_is_single(&m->packed) && b.members > 0)
        return; /* a forged table of contents */
    member_add(o->fs, &b, &(struct sealed){.id = m->id, .packed = m->packed, .seq = m->seq});
    bundle_put(o->fs, &b);
    if (packed_is_single(&m->packed))
        shared_follow_cold(o->fs, m->id);
    footprint_renew_file(o->fs, m->id.inode);
}
