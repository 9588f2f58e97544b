/* The commit: the request that gives the leader a file's new size, time and chunks. flush.c and
 * resize.c decide when to send it.
 *
 * It lists chunk slots in two parts: first the chunks that this client has created (`made`), then
 * the older ones whose length or count of blocks has changed (`blocks_new`). It names only
 * what is synced, so a power cut takes nothing that the leader knows (D36).
 *
 * A commit goes out alone, unless the file's close has already returned. That close has reserved a
 * *place* in the write-behind queue, and the commit then travels in a batch. */
#include <stdlib.h>
#include <string.h>

#include "client/core/clock.h"
#include "client/core/meta_op.h"
#include "client/core/queue.h"
#include "client/file/data.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* ---- its slots ---- */

/* What later writes have added stays for the next commit. */
static void add_slot(const struct client_file *f, struct chunk_state *state,
                     struct commit_slots *slots)
{
    uint32_t length = chunk_map_length(file_map(f), state->index, state->generation);
    if (state->made && state->has_grown && state->synced_length == 0)
        return;
    slots->items[slots->count++] = (struct rec_chunk_slot){
        .index = state->index,
        .generation = state->generation,
        .blocks = state->blocks,
        .length = state->has_grown ? state->synced_length : length,
    };
    state->blocks_new = state->has_grown;
}

/* Collects the slots for a commit. `wanted` is a set of enum slots_wanted. The caller releases
 * them. */
struct commit_slots commit_slots_take(struct file_data *fd, unsigned wanted)
{
    struct commit_slots slots = {.items = xcalloc(fd->chunks.count + 1, sizeof *slots.items)};
    CHUNK_STATES_EACH(state, &fd->chunks)
        if (state->made && (wanted & SLOTS_MADE))
            add_slot(fd->f, state, &slots);
    slots.added_count = slots.count;
    CHUNK_STATES_EACH(state, &fd->chunks)
        if (!state->made && state->blocks_new && (wanted & SLOTS_TOUCHED))
            add_slot(fd->f, state, &slots);
    return slots;
}

void commit_slots_release(struct commit_slots *slots)
{
    free(slots->items);
}

/* ---- the request ---- */

/* `slots` is the copy of the commit's records in op->name. It may be unaligned. */
static void mark_slots_committed(struct client_file *f, struct slice slots)
{
    struct rec_chunk_slot slot;
    for (size_t at = 0; at < slots.size; at += sizeof slot) {
        memcpy(&slot, slots.data + at, sizeof slot);
        chunk_map_commit(file_map(f), slot.index, slot.generation);
    }
}

/* The reply to a batch has no attributes, so the client derives them from those that it knows. They
 * get the log index as their version, so that an older reply which still arrives cannot replace
 * them. A data_version of 0 means unknown. */
static void on_batched(void *arg, int status, uint64_t index)
{
    struct meta_op *op = arg;
    struct client *c = op->c;
    struct client_file *f = op->file;
    if (status == 0) {
        struct wire_attr attr = f->attr;
        bool is_known = client_known_attr(c, f->inode) != NULL;
        mark_slots_committed(f, op->name);
        file_overlay(c, &attr);
        attr.version = index;
        attr.data_version = 0;
        file_absorb(c, &attr, is_known ? c->cache.moment : 0);
    }
    op->fn.done(op->arg, status);
    meta_op_free(op);
}

static void finish_commit(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client_file *f = op->file;
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status == 0) {
        mark_slots_committed(f, op->name);
        file_absorb(op->c, &entry.attr, op->leased_at);
    }
    if (status == 0 && entry.is_marked)
        mark_confirm(f->data);
    op->fn.done(op->arg, status);
}

/* Sends meta_commit in the name of the file's last writer. It raises the size to `size_min`.
 * `slots` are only borrowed. */
void file_commit(struct client_file *f, uint64_t size_min, int64_t mtime_ns,
                 const struct commit_slots *slots, uint64_t deadline_ms, client_done_fn *done,
                 void *arg)
{
    const struct rec_chunk_slot *records = slots->items;
    unsigned count = slots->count, added = slots->added_count;
    struct meta_op *op = meta_op_new_named(
        f->c, finish_commit, arg, slice_of(records, count * sizeof *records), slice_of(NULL, 0));
    op->fn.done = done;
    op->file = file_hold(f);
    op->inode = f->inode;
    encode_meta_commit(
        &op->call.body,
        &(struct msg_meta_commit){
            .caller = {.uid = f->writer_uid, .gid = f->writer_gid, .flags = f->writer_marks},
            .inode = f->inode,
            .size_min = size_min,
            .mtime_ns = mtime_ns,
            .added = {.count = added, .items = records},
            .touched = {.count = count - added, .items = records + added},
            .is_synced = slots->is_synced,
            .sets_mark = slots->sets_mark,
            .ownership = f->paid_ownership,
            .generation = f->dirty ? f->dirty_generation : file_map(f)->generation,
        });
    op->call.deadline_ms = deadline_ms;
    if (f->place) {
        struct wire_attr shown = f->attr;
        file_overlay(f->c, &shown);
        queue_fill(f->c, f->place, MSG_meta_commit, shown.ctime_ns, &op->call.body, on_batched, op);
    } else {
        meta_op_start(op, META_CHANGE, MSG_meta_commit);
    }
}
