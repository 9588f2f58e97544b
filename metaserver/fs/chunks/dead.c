/* Decides which of the chunks that a target holds are *dead* (docs/internals/placement.md, "Dead
 * chunks"). A chunk is dead if nothing refers to it, and no later commit can add it to a file. The
 * target then deletes it, so any case that is uncertain counts as alive.
 *
 * The proof rests on generations. A commit adds only chunks of the file's present generation, which
 * never falls. So an older chunk that is in no slot stays outside for ever. The exception is a file
 * whose layout is being changed: its new chunks have the generation just below the present one.
 *
 * A chunk of the present generation that is in no slot is *uncommitted*. If its writer has died,
 * the leader proposes file_renew, which raises the generation, and so makes the chunk dead. */
#include "common/base/check.h"
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

/* True if the inode's export has no inodes left, so that it can never get another. A client can
 * write chunks under any number of its export, also one that is never issued. Removing the export
 * is what frees those chunks (S36). */
static bool is_export_gone(struct fs_view *v, const struct fs_state *s, uint64_t inode)
{
    struct slice key, value;
    uint16_t export_id = export_of(inode);
    struct row_key first = key_of_u64(TABLE_INODES, (uint64_t)export_id << EXPORT_SHIFT);
    return export_id < s->export_next &&
           row_seek(v, first, 1 + sizeof export_id, &key, &value) == -ERR_NO_ENTRY;
}

/* `session` owns the block of inode numbers that the chunk's inode is in, or is 0. */
int fs_chunk_is_dead(struct fs_view *v, const struct chunk_id *id, uint64_t session, bool *ret_dead)
{
    struct fs_state s;
    struct session_window w;
    struct inode i;
    struct rec_chunk_slot slot;
    /* A bundle has no file, and a shared chunk may outlive its own file (F4). */
    if (chunk_id_is_bundle(id) ? bundle_exists(v, id) : shared_or_behind_cutoff(v, *id)) {
        *ret_dead = false;
        return 0;
    }
    int status = inode_get(v, id->inode, &i);
    if (status == -ERR_NO_ENTRY && session != 0 && window_get(v, session, &w) == 0 &&
        number_may_come(&w, id->inode)) {
        *ret_dead = false; /* a private file that the leader does not know yet (L11) */
        return 0;
    }
    if (status == -ERR_NO_ENTRY) {
        /* A number that was never issued may belong to newer metadata than this, so its chunks stay
         * (D4, D14). */
        status = state_read(v, &s);
        if (status == 0)
            *ret_dead = inode_was_given(&s, id->inode) || is_export_gone(v, &s, id->inode);
        return status == -ERR_NO_ENTRY ? -ERR_UNAVAILABLE : status;
    }
    if (status != 0)
        return status;
    if (chunk_id_is_bundle(id)) { /* forged: a bundle has a number of its own */
        *ret_dead = true;
        return 0;
    }
    /* A commit, or the end of a change of layout, may still add a chunk of such a generation. */
    if (!S_ISREG(i.mode) || id->generation + (i.moving_layout ? 1ull : 0) >= i.chunk_generation) {
        *ret_dead = false;
        return 0;
    }
    status = chunk_get(v, &i, id->index, &slot);
    if (status != 0 && status != -ERR_NO_ENTRY)
        return status;
    CHECK(id->generation < i.chunk_generation); /* no commit can add it any more */
    *ret_dead = status != 0 || slot.origin != 0 || slot.generation != id->generation;
    return 0;
}

/* True if a writer of the file may have made an uncommitted chunk of this generation. The writer of
 * a private file may be up to PERMIT_GENERATIONS ahead of the leader. It is false during a change
 * of layout, whose chunks are in no slot either. */
static bool is_within_reach(const struct inode *i, uint32_t generation)
{
    return S_ISREG(i->mode) && !i->moving_layout && generation >= i->chunk_generation &&
           generation - i->chunk_generation <= PERMIT_GENERATIONS;
}

/* True if no file has the chunk, but a writer of its file could still commit it. */
bool fs_chunk_is_uncommitted(struct fs_view *v, const struct chunk_id *id)
{
    struct inode i;
    return inode_get(v, id->inode, &i) == 0 && is_within_reach(&i, id->generation) &&
           fs_find_chunk(v, id) == -ERR_NO_ENTRY;
}

/* Raises the file's generation above m->generation, which makes its uncommitted chunks dead. */
int op_file_renew(struct op *o, const struct msg_file_renew *m)
{
    struct inode i;
    if (!o->check_only && inode_get(o->view, m->inode, &i) == 0 &&
        is_within_reach(&i, m->generation)) {
        CHECK(m->generation >= i.chunk_generation); /* or a dead chunk could be committed */
        i.chunk_generation = m->generation;
        inode_renew(o, &i);
        inode_put(o->fs, &i);
    }
    return reply_done(o);
}

/* Finds a log index at or after the last committed write of the chunk. -ERR_NO_ENTRY: the chunk
 * need not have replicas, because nothing refers to it, or because it is a draft, cold or
 * packed. */
int fs_chunk_written_at(struct fs_view *v, const struct chunk_id *id, uint64_t *ret_index)
{
    struct inode i;
    struct rec_chunk_slot slot;
    struct shared z;
    struct sealed s;
    struct bundle b;
    /* The replicas of a cold or packed chunk have been queued for deletion (E10). */
    if (fs_sealed(v, id, &s) && (s.cold.layout != 0 || s.packed.bundle != 0))
        return -ERR_NO_ENTRY;
    if (fs_bundle(v, id, &b)) {
        *ret_index = b.since;
        return b.members > 0 ? 0 : -ERR_NO_ENTRY;
    }
    if (shared_get(v, *id, &z)) {
        *ret_index = z.since;
        return 0;
    }
    int status = inode_get(v, id->inode, &i);
    if (status == 0)
        status = S_ISREG(i.mode) ? chunk_get(v, &i, id->index, &slot) : -ERR_NO_ENTRY;
    if (status == 0 && (slot.origin != 0 || slot.generation != id->generation))
        status = -ERR_NO_ENTRY;
    if (status == 0)
        *ret_index = i.data_version;
    return status;
}
