/* Answers the heads of chains that ask for a write permit (docs/internals/snapshots.md, "Write
 * permits"). The aim is that no client, whatever program it runs, changes a chunk that a snapshot
 * or a clone shows. An honest client is never refused.
 *
 * judge_chunk takes the first case that applies:
 * 1. A bundle may be written only until it has members.
 * 2. A chunk in a slot of its own file may change, unless it is frozen, or must be for a snapshot.
 * 3. A chunk that only clones or snapshots still have may not.
 * 4. Any other chunk of a file is new or dead. It may change, unless its generation is in the
 *    future. A dead chunk is permitted because its writer may only be late; the target's inventory
 *    removes it.
 * 5. A chunk without a file may change if its writer can still create that file, or if the inode
 *    number was issued before.
 *
 * A session has a *block* of inode numbers, for the files that it creates before the leader knows
 * of them. A permit also covers the unused rest of that block, so such files need no further
 * request. */
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

/* One request, and what its answer depends on. */
struct judge {
    struct fs_view *view;
    struct fs_state state;
    struct rec_permit_request request;
    struct session_window window; /* of the writer, if the file's number is in its block; else 0 */
};

/* A generation up to the file's `present` one is permitted. If the file is of the writer's block,
 * the writer may have queued truncates that the leader has not seen, each of which raises the
 * generation. It may be PERMIT_GENERATIONS ahead, and beyond that it must wait. */
static int judge_generation(const struct judge *j, uint32_t present)
{
    uint64_t generation = j->request.id.generation;
    if (j->window.number == 0)
        return generation <= present ? 0 : -ERR_STALE_HANDLE;
    return generation <= (uint64_t)present + PERMIT_GENERATIONS ? 0 : -ERR_BUSY;
}

/* A file that a new snapshot shows is frozen only at its next write, so a file that is *due* for
 * that gets no permit either (F21). That test applies only with `is_guarded`, which each snapshot
 * after level 3 sets. At level 3, a rename could make a file due without its honest writer
 * knowing. */
static int judge_slot(const struct judge *j, const struct inode *i,
                      const struct rec_chunk_slot *slot)
{
    const struct history_state *h = &j->state.history;
    if (slot_is_frozen(i, slot) || (h->is_guarded && inode_is_surely_due(j->view, h, i)))
        return -ERR_READ_ONLY;
    return j->request.layout == i->layout ? 0 : -ERR_STALE_HANDLE;
}

/* A bundle with a row is a server's draft until it has members. The chunkserver lets no client ask
 * for such a bundle. A client writes a bundle of its own before the put that makes the row, and
 * only under an unused number of its block (E39). */
static int judge_bundle(const struct judge *j)
{
    const struct chunk_id *id = &j->request.id;
    struct bundle b;
    if (fs_bundle(j->view, id, &b)) {
        uint8_t layout = id->index == BUNDLE_CONTENTS ? b.contents_layout : b.layout;
        return b.members == 0 && j->request.layout == layout ? 0 : -ERR_READ_ONLY;
    }
    bool is_coming = id->index == BUNDLE_OF_CLIENT && j->window.number != 0 &&
                     number_may_come(&j->window, id->inode);
    return is_coming ? 0 : -ERR_STALE_HANDLE;
}

static int judge_chunk(const struct judge *j)
{
    const struct chunk_id *id = &j->request.id;
    struct rec_chunk_slot slot;
    struct inode i;
    if (chunk_id_is_bundle(id))
        return judge_bundle(j);
    bool has_file = view_fail(j->view, inode_get(j->view, id->inode, &i)) == 0 && S_ISREG(i.mode);
    if (has_file && i.chunk_generation == UINT32_MAX)
        return -ERR_FILE_TOO_BIG;
    if (has_file && view_fail(j->view, chunk_get(j->view, &i, id->index, &slot)) == 0 &&
        slot.origin == 0 && slot.generation == id->generation)
        return judge_slot(j, &i, &slot);
    if (shared_or_behind_cutoff(j->view, *id))
        return -ERR_STALE_HANDLE;
    if (has_file)
        return judge_generation(j, i.chunk_generation);
    if (j->window.number != 0 && number_may_come(&j->window, id->inode))
        return judge_generation(j, j->window.generation);
    /* A chunk under a number that was never issued would never count as dead (S36). */
    return inode_was_given(&j->state, id->inode) ? 0 : -ERR_STALE_HANDLE;
}

/* True if an inode of the export is in this class of disks. */
bool fs_export_has_class(struct fs_view *v, uint16_t export_id, unsigned disk_class)
{
    return disk_class < CLASS_COUNT && export_usage_get(v, export_id).inodes[disk_class] > 0;
}

/* True if a client that is bound to an export writes to a class of disks that no inode of the
 * export has. It could otherwise fill disks that are meant for others (S50). The test is skipped
 * while the inodes are still being counted after an upgrade. */
static bool is_foreign_class(const struct judge *j)
{
    struct fs_session s;
    if (export_of(j->request.id.inode) == 0 || j->state.counted_below != OWNERS_COUNTED ||
        session_get(j->view, j->request.session, &s) != 0 || s.root == 0)
        return false;
    return !fs_export_has_class(j->view, export_of(s.root), layout_class(j->request.layout));
}

/* `window.number` is the last number that the session has used of its block. It is set to 0 unless
 * the chunk's inode is in that block. */
static struct rec_permit permit_for(struct judge *j)
{
    uint64_t inode = j->request.id.inode;
    struct session_window *w = &j->window;
    if (is_foreign_class(j))
        return (struct rec_permit){.error = ERR_STALE_HANDLE};
    if (window_get(j->view, j->request.session, w) != 0 ||
        export_of(inode) >= j->state.export_next ||
        block_of_inode(w->number) != block_of_inode(inode))
        w->number = 0;
    struct rec_permit permit = {.error = (uint32_t)-judge_chunk(j), .generation = w->generation};
    if (w->number != 0 && block_of_inode(w->number + 1) == block_of_inode(inode))
        permit.unused = inode_with_prefix(w->number + 1, export_of(inode));
    return permit;
}

int query_permit_get(struct query *q, const struct msg_permit_get *m)
{
    struct rec_permit permits[PERMIT_REQUESTS_MAX];
    struct judge j = {.view = q->view};
    uint32_t count = 0;
    int status =
        m->requests.count <= PERMIT_REQUESTS_MAX ? state_read(q->view, &j.state) : -ERR_INVALID;
    if (status != 0)
        return status;
    for (struct slice at = m->requests.raw; rec_permit_request_next(&at, &j.request);)
        permits[count++] = permit_for(&j);
    encode_permit_get_r(q->out,
                        &(struct msg_permit_get_r){.index = j.state.applied_index,
                                                   .permits = {.count = count, .items = permits}});
    return q->view->failure;
}
