/* The proofs that a file is unchanged. Another mount can write only after the session has ended,
 * and its first step then raises the chunk generation and data_version (D40). Its overwrites may
 * show in nothing else: fdatasync does not commit them, and that mount may have died since. */
#include "client/pure/resend_base.h"

#include "common/base/banned.h"

bool resend_base_holds(const struct resend_base *base, const struct wire_attr *now,
                       uint32_t promotion, uint64_t first_offset)
{
    bool was_removed = base->has_name && now->nlink == 0;
    if (base->index == 0 || promotion != base->promotion || was_removed)
        return false;
    if (now->data_version <= base->index)
        return true;
    bool looks_same = now->size == base->size && now->mtime_ns == base->mtime_ns;
    /* No mount has written since, so the change is this one's own, whose reply it has missed. */
    if (now->chunk_generation == base->generation)
        return looks_same || base->may_have_committed;
    /* The leader raises the generation, too, when it moves chunks or frees uncommitted ones. That
     * cannot be told from an overwrite. But growth is committed before it counts as synced, so
     * nothing newer lies beyond the end. */
    return looks_same && first_offset >= now->size;
}
