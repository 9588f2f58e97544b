/* Chunks that were packed after the backup get their places (docs/internals/bundles.md,
 * "Restore"). */
#include <stdlib.h>

#include "metaserver/fs/bundles/bundles.h"
#include "metaserver/fs/chunks/footprint.h"
#include "metaserver/fs/restore/restore_newer.h"

#include "common/base/banned.h"

int fs_found_bundle_compare(const void *left, const void *right)
{
    const struct fs_found_bundle *a = left, *b = right;
    return chunk_id_compare(&a->id, &b->id);
}

const struct fs_found_bundle *fs_found_bundle(const struct fs_seen *seen, const struct packed *p)
{
    struct fs_found_bundle key = {.id = packed_bundle(p)};
    return seen->bundle_count > 0 ? bsearch(&key, seen->bundles, seen->bundle_count, sizeof key,
                                            fs_found_bundle_compare)
                                  : NULL;
}

bool fs_is_in_found_bundle(struct fs_view *v, const struct fs_seen *seen, const struct chunk_id *id)
{
    struct sealed s;
    const struct fs_found_bundle *b =
        fs_sealed(v, id, &s) && s.packed.bundle != 0 ? fs_found_bundle(seen, &s.packed) : NULL;
    return b && b->state != BUNDLE_UNREADABLE;
}

/* A number that was given out and has no row belongs to a bundle whose delete may be queued. But
 * another restore may have given it out again. */
bool fs_bundle_is_new(struct fs_view *v, const struct fs_found *found)
{
    struct bundle b;
    struct fs_state s;
    if (found->id.index != BUNDLE_OF_SERVER)
        return false;
    if (fs_bundle(v, &found->id, &b))
        return b.members == 0;
    return view_fail(v, state_read(v, &s)) == 0 &&
           (found->is_after_restore || !inode_was_given(&s, found->id.inode));
}

/* Returns the row of a bundle that the state has not committed yet, or has from this restore. */
static struct bundle adopt(struct op *o, const struct fs_found_bundle *found)
{
    struct bundle b;
    if (fs_bundle(o->view, &found->id, &b) && b.members > 0)
        return b;
    b = (struct bundle){.id = found->id,
                        .blocks = member_blocks(found->length),
                        .layout = found->layout,
                        .contents_layout = found->contents_layout,
                        .since = o->index};
    if (found->cold.layout != 0)
        sealed_put(o->fs,
                   &(struct sealed){.id = b.id, .cold = found->cold, .data_blocks = b.blocks});
    return b;
}

/* A chunk that keeps its replicas is sealed too, so the bundle stays true for another restore. */
void restore_follow_member(struct op *o, const struct fs_seen *seen,
                           const struct fs_found_packed *m)
{
    struct sealed old;
    bool is_sealed = fs_sealed(o->view, &m->id, &old);
    const struct fs_found_bundle *found =
        m->packed.bundle ? fs_found_bundle(seen, &m->packed) : NULL;
    if (!found || old.cold.layout != 0 || old.packed.bundle == m->packed.bundle ||
        m->packed.block + member_blocks(m->packed.length) > member_blocks(found->length)) {
        if (!is_sealed)
            sealed_put(o->fs, &old);
        return;
    }
    struct bundle b = adopt(o, found);
    member_add(o->fs, &b, &(struct sealed){.id = m->id, .packed = m->packed, .seq = m->seq});
    bundle_put(o->fs, &b);
    footprint_renew_file(o->fs, m->id.inode);
}
