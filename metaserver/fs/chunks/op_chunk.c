/* The operations on the contents of a file:
 * - meta_commit records what a client has written to the chunkservers: the new size, the *added*
 *   chunks, and the existing ones that it has *touched*. Chunks that have grown without a sync
 *   become unflushed tails.
 * - meta_open, meta_claim and meta_chunks return the file's chunk map, or a part of it.
 * - The *garbage* is the queue of chunks that the targets must delete. The leader reads it with
 *   fs_next_garbage, and garbage_done removes the rows of those that are deleted.
 *
 * A commit must not make a file name chunks that may be deleted. So it is refused if the writer's
 * chunk map is out of date, and the writer then reports its writes as lost. */
#include "metaserver/fs/audit.h"
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/snapshots/shared.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/chunks/marks.h"
#include "metaserver/fs/chunks/unflushed.h"

#include "common/base/banned.h"

/* ---- commit ---- */

/* An added chunk must have the file's present generation. One of an older generation is garbage, or
 * will be (dead.c): its writer had a chunk map from before a truncate or a change of layout. If the
 * slot exists already, another writer has committed the chunk too, and it must be the same one. */
static int slots_check(struct fs_view *v, const struct inode *i, const struct msg_meta_commit *m)
{
    struct rec_chunk_slot slot;
    struct slice cursor = m->added.raw;
    while (rec_chunk_slot_next(&cursor, &slot)) {
        struct rec_chunk_slot present = {.generation = i->chunk_generation};
        int status = chunk_get(v, i, slot.index, &present);
        if (status != 0 && status != -ERR_NO_ENTRY)
            return status;
        if (slot.generation != present.generation || present.origin != 0)
            return -ERR_STALE_HANDLE;
    }
    return 0;
}

static int commit_check(struct op *o, const struct msg_meta_commit *m, struct inode *i)
{
    int status = inode_get(o->view, m->inode, i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    if (!S_ISREG(i->mode))
        return -ERR_INVALID;
    if (m->sets_mark && o->block != 0) /* a change in a batch gets no reply that could confirm it */
        return -ERR_INVALID;
    /* m->generation is that of the writer's chunk map; 0 = unknown. If the file's chunks were
     * copied elsewhere since, the writes went to chunks that are garbage now. */
    if (m->generation != 0 && m->generation < i->moved_generation)
        return -ERR_STALE_HANDLE;
    if (m->size_min > FS_FILE_SIZE_MAX)
        return -ERR_FILE_TOO_BIG;
    status = unflushed_check_commit(o, i, m);
    return status ? status : slots_check(o->view, i, m);
}

/* After a large truncate, the file's rows from its *cutoff* on are dropped slots that await their
 * removal (leftover.h), and an added slot there would count as dropped, too. So this first removes
 * the rows up to the last added slot. One entry may remove only so many (S35). The client repeats
 * the commit after -ERR_BUSY, and each try moves the cutoff. */
static int make_room(struct op *o, struct inode *i, const struct msg_meta_commit *m)
{
    struct rec_chunk_slot slot;
    uint32_t last = 0;
    for (struct slice at = m->added.raw; rec_chunk_slot_next(&at, &slot);)
        last = slot.index > last ? slot.index : last;
    int status = last > 0 ? cutoff_make_room(o, i, last) : 0;
    if (status != 0)
        inode_put(o->fs, i);
    return status;
}

static void take_slots(struct op *o, struct inode *i, const struct msg_meta_commit *m)
{
    struct rec_chunk_slot slot;
    struct slice added = m->added.raw, touched = m->touched.raw;
    while (rec_chunk_slot_next(&added, &slot))
        chunk_commit_slot(o, i, &slot, true);
    while (rec_chunk_slot_next(&touched, &slot))
        chunk_commit_slot(o, i, &slot, false);
}

/* True if the session's key maps all callers to one user (--as). The kernel of such a host takes
 * its root for privileged, and does not clear set-id bits on a write. So the commit must (S38). */
static bool session_maps_all_users(struct op *o)
{
    struct fs_session s;
    return session_get(o->view, o->result->session, &s) == 0 && (s.rights & CLIENT_AS);
}

static int mark_and_reply(struct op *o, const struct msg_meta_commit *m, const struct inode *i)
{
    struct msg_meta_entry_r reply = {.attr = quota_attr(o->view, i), .index = o->index};
    reply.is_marked = mark_put(o, &m->caller, i->number);
    encode_meta_entry_r(o->reply, &reply);
    return 0;
}

int op_meta_commit(struct op *o, const struct msg_meta_commit *m)
{
    struct inode i;
    int status = commit_check(o, m, &i);
    if (status == 0 && !o->check_only && m->is_synced)
        status = unflushed_drop(o, i.number, UINT64_MAX);
    if (status == 0 && !o->check_only)
        status = make_room(o, &i, m);
    if (status || o->check_only)
        return status;
    uint64_t old_size = i.size;
    if (m->size_min > i.size) {
        credit_pay(o, i.counted_in, owners_in(i.number, m->ownership),
                   (struct quota_amount){.bytes = m->size_min - i.size});
        inode_set_size(o, &i, m->size_min);
    }
    unflushed_add(o, &i, old_size, m);
    take_slots(o, &i, m);
    audit_write(o, &m->caller, &i);
    inode_contents_changed(o, &i);
    if ((i.mode & (S_ISUID | S_ISGID)) && session_maps_all_users(o))
        i.mode &= ~set_id_rights(&i, &m->caller);
    /* The writer estimates the leader's clock. A time that is ahead is ignored, or a file that is
     * touched next would look older. */
    if (m->mtime_ns != INT64_MIN && m->mtime_ns < i.mtime_ns)
        i.mtime_ns = m->mtime_ns;
    inode_put(o->fs, &i);
    return m->sets_mark ? mark_and_reply(o, m, &i) : reply_entry(o, &i);
}

/* ---- open, chunks ---- */

/* Encodes the reply to an open, with the first slots of the chunk map. If a power cut has taken an
 * unflushed tail of the file, it returns -ERR_BUSY: the client asks again, and finds the file cut.
 *
 * `is_unclean` says that some session was lost since the file last changed, so a dead writer may
 * have left uncommitted bytes. `writable_epoch` is set only if the file needs no freeze for a
 * snapshot before its next write. */
int reply_open(struct fs_view *v, const struct fs_state *s, const struct inode *i, bool created,
               uint64_t index, struct bytes *out)
{
    struct bytes list = {0};
    struct msg_meta_chunks_r first;
    enum unflushed_state unflushed = created ? UNFLUSHED_NONE : unflushed_state_of(v, i->number);
    if (unflushed == UNFLUSHED_LOST)
        return -ERR_BUSY;
    struct msg_meta_open_r reply = {.attr = quota_attr(v, i),
                                    .created = created,
                                    .chunk_total = i->chunk_total,
                                    .index = index,
                                    .is_unflushed = unflushed == UNFLUSHED_SOME,
                                    .cut_generation = i->cut_generation,
                                    .forgot_epoch = i->forgot_epoch,
                                    .is_unclean = s->expired_index > i->data_version};
    if (v->as_of == 0 && !inode_is_due(v, &s->history, i))
        reply.writable_epoch = s->history.epoch;
    int status = chunks_list(v, i, 0, FS_OPEN_CHUNKS_MAX, &list, &first);
    if (status == 0) {
        reply.chunks = first.chunks;
        encode_meta_open_r(out, &reply);
    }
    bytes_release(&list);
    return status;
}

static int answer_open(struct query *q, const struct inode *i)
{
    struct fs_state s;
    int status = state_read(q->view, &s);
    return status ? status : reply_open(q->view, &s, i, false, i->version, q->out);
}

/* A file without a name can be opened if the client asks for one in the trash, or if the session
 * already holds it open. */
static bool may_open_nameless(struct fs_view *v, const struct msg_meta_open *m,
                              const struct inode *i)
{
    if ((m->flags & OPEN_TRASHED) && S_ISREG(i->mode) && i->trash.names > 0)
        return true;
    return (m->flags & OPEN_NAMELESS) && hold_exists(v, m->caller.session, i->number);
}

int query_meta_open(struct query *q, const struct msg_meta_open *m)
{
    struct inode i;
    int status = view_enter(q->view, m->caller.session, m->inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    if (S_ISDIR(i.mode) && (m->flags & (OPEN_WRITE | OPEN_TRUNCATE)))
        return -ERR_IS_DIR;
    if (S_ISLNK(i.mode))
        return -ERR_LOOP;
    /* The caller may know the inode by a name that leads to another one by now, or to none. */
    if (i.nlink == 0 && !may_open_nameless(q->view, m, &i))
        return -ERR_STALE_HANDLE;
    unsigned want = (m->flags & OPEN_READ ? MAY_READ : 0) |
                    (m->flags & (OPEN_WRITE | OPEN_TRUNCATE) ? MAY_WRITE : 0) |
                    (m->flags & OPEN_EXECUTE ? MAY_EXECUTE : 0);
    status = inode_access(q->view, &i, &m->caller, want);
    return status ? status : answer_open(q, &i);
}

/* Returns a file's present state to a client that requests or returns a delegation. It checks no
 * rights, because they were checked at the open. */
int query_meta_claim(struct query *q, const struct msg_meta_claim *m)
{
    struct inode i;
    int status = view_enter(q->view, m->caller.session, m->inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    return S_ISREG(i.mode) ? answer_open(q, &i) : -ERR_INVALID;
}

int query_meta_chunks(struct query *q, const struct msg_meta_chunks *m)
{
    struct inode i;
    struct bytes list = {0};
    struct msg_meta_chunks_r reply = {0};
    int status = view_enter(q->view, m->caller.session, m->inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    if (!S_ISREG(i.mode) || m->count_max == 0)
        return -ERR_INVALID;
    uint32_t count_max = m->count_max < FS_CHUNKS_MAX ? m->count_max : FS_CHUNKS_MAX;
    enum unflushed_state unflushed = unflushed_state_of(q->view, i.number);
    if (unflushed == UNFLUSHED_LOST)
        return -ERR_BUSY;
    status = chunks_list(q->view, &i, m->first_index, count_max, &list, &reply);
    reply.is_unflushed = unflushed == UNFLUSHED_SOME;
    reply.cut_generation = i.cut_generation;
    reply.forgot_epoch = i.forgot_epoch;
    if (status == 0)
        encode_meta_chunks_r(q->out, &reply);
    bytes_release(&list);
    return status;
}

/* ---- garbage ---- */

int op_garbage_done(struct op *o, const struct msg_garbage_done *m)
{
    struct rec_garbage_ref row;
    struct slice cursor = m->rows.raw, value;
    if (o->check_only)
        return 0;
    while (rec_garbage_ref_next(&cursor, &row)) {
        struct row_key key = key_of_u64(TABLE_DELETED, row.seq);
        if (row_get(o->view, key, &value) == 0 && value.size == GARBAGE_SIZE) {
            uint8_t layout = value.data[GARBAGE_SIZE - 1];
            layout_count_garbage(o->fs, layout, -1);
            o->fs->freed.garbage_rows[table_index(layout)]--;
            row_remove(o->fs, key);
            o->fs->state.garbage_count--;
        }
    }
    return reply_done(o);
}

void garbage_count_rows(struct fs *fs)
{
    struct row_key from = key_of_table(TABLE_DELETED);
    struct slice key, value;
    struct fs_view *v;
    if (fs_view_begin(fs, &v) != 0)
        return;
    int status = row_seek(v, from, 1, &key, &value);
    for (; status == 0; status = row_next(v, from, 1, &key, &value))
        if (value.size == GARBAGE_SIZE && layout_is_table(value.data[GARBAGE_SIZE - 1]))
            fs->freed.garbage_rows[table_index(value.data[GARBAGE_SIZE - 1])]++;
    fs_view_end(v);
}

int fs_next_garbage(struct fs_view *v, uint64_t after, struct fs_garbage *ret)
{
    struct slice key, value;
    if (after == UINT64_MAX)
        return -ERR_NO_ENTRY;
    int status = row_seek(v, key_of_u64(TABLE_DELETED, after + 1), 1, &key, &value);
    if (status)
        return status;
    if (key.size != 9 || value.size != GARBAGE_SIZE)
        return -ERR_CORRUPT;
    *ret = (struct fs_garbage){
        .seq = key_u64(key, 1),
        .id = {load_u64(value.data), load_u32(value.data + 8), load_u32(value.data + 12)},
        .layout = value.data[16],
    };
    return 0;
}

/* Returns 0 if a file, a clone, a snapshot or a bundle's row refers to the chunk, and else
 * -ERR_NO_ENTRY. */
int fs_find_chunk(struct fs_view *v, const struct chunk_id *id)
{
    struct inode i;
    struct rec_chunk_slot slot;
    if (chunk_id_is_bundle(id))
        return bundle_exists(v, id) ? 0 : -ERR_NO_ENTRY;
    if (shared_or_behind_cutoff(v, *id))
        return 0;
    int status = inode_get(v, id->inode, &i);
    if (status == 0 && !S_ISREG(i.mode))
        status = -ERR_NO_ENTRY;
    if (status)
        return status;
    /* The new chunks of a change of layout are in no slot yet, but are not garbage. */
    if (i.moving_layout && id->generation == i.chunk_generation - 1)
        return 0;
    status = chunk_get(v, &i, id->index, &slot);
    if (status)
        return status;
    return slot.origin == 0 && slot.generation == id->generation ? 0 : -ERR_NO_ENTRY;
}
