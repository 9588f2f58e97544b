/* fsck: the tables outside the tree. These are the sessions with their stored replies, holds and
 * locks; the queue of deleted chunks; unflushed tails; jobs, notes and the policy.
 *
 * Each check_ function is called for the rows of one table, as rows.tbl says, and reports a finding
 * with WRONG. A key is the byte of its table and its numbers. So a key of 9 bytes has one number,
 * at offset 1, and a key of 17 bytes has a second at offset 9.
 *
 * Holds and locks are stored twice, under the session and under the inode, and each row must have
 * its *other side*. An ended session may have left rows, which a sweep will remove. */
#include "metaserver/fs/check/fs_check_private.h"
#include "metaserver/fs/chunks/unflushed.h"

#include <stdlib.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

bool walk_knows_session(struct walk *w, uint64_t session)
{
    return session_exists(w->view, session) || leftover_has_session(w->view, session);
}

/* The mark of an ended session that has left rows. */
int check_ended(struct walk *w, struct slice key, struct slice value)
{
    uint64_t session = key_u64(key, 1);
    if (key.size != 9 || value.size != 0 || session_exists(w->view, session))
        return WRONG(w, "session %llu lives, and counts as ended", (unsigned long long)session);
    return 0;
}

/* (session, inode): the session has a file without a name open. */
int check_held(struct walk *w, struct slice key, struct slice value)
{
    if (key.size != 17 ||
        row_get(w->view, key_of_pair(TABLE_ORPHANS, key_u64(key, 9), key_u64(key, 1)), &value) != 0)
        return WRONG(w, "hold of session %llu has no other side",
                     (unsigned long long)key_u64(key, 1));
    return 0;
}

/* (session, inode): the session has taken the inode with a directory delegation. */
int check_taken(struct walk *w, struct slice key, struct slice value)
{
    if (key.size != 17 || value.size != 16 || !walk_knows_session(w, key_u64(key, 1)))
        return WRONG(w, "taken inode %llu: unreadable, or of no session",
                     (unsigned long long)key_u64(key, 9));
    return 0;
}

/* A mark may outlive both its session and its file. */
int check_mark(struct walk *w, struct slice key, struct slice value)
{
    if (key.size != 17 || value.size != sizeof(uint64_t) ||
        key_u64(key, 1) >= w->state.session_next)
        return WRONG(w, "mark of inode %llu: unreadable, or of no session",
                     (unsigned long long)key_u64(key, 9));
    return 0;
}

/* (inode, session): the session's locks in the file. */
int check_locks(struct walk *w, struct slice key, struct slice value)
{
    struct slice row;
    if (key.size != 17 || !locks_are_sane(value) || !walk_knows_session(w, key_u64(key, 9)) ||
        row_get(w->view, key_of_pair(TABLE_LOCKED_FILES, key_u64(key, 9), key_u64(key, 1)), &row) !=
            0)
        return WRONG(w, "locks of inode %llu: unreadable, or of no session",
                     (unsigned long long)key_u64(key, 1));
    return 0;
}

/* (session, inode): the other side of the locks. */
int check_locked(struct walk *w, struct slice key, struct slice value)
{
    if (key.size != 17 ||
        row_get(w->view, key_of_pair(TABLE_LOCKS, key_u64(key, 9), key_u64(key, 1)), &value) != 0)
        return WRONG(w, "locks of session %llu have no other side",
                     (unsigned long long)key_u64(key, 1));
    return 0;
}

int check_session(struct walk *w, struct slice key, struct slice value)
{
    uint64_t session = key_u64(key, 1);
    struct uuid client, owner;
    struct slice id;
    w->counts->sessions++;
    if (key.size != 9 || value.size < 2 * UUID_SIZE || session >= w->state.session_next)
        return WRONG(w, "session %llu: unreadable", (unsigned long long)session);
    memcpy(client.bytes, value.data, UUID_SIZE);
    memcpy(owner.bytes, value.data + UUID_SIZE, UUID_SIZE);
    w->client_sessions += uuid_is_custom(&owner);
    if (!session_exists(w->view, session) ||
        row_get(w->view, key_of_uuid(TABLE_CLIENTS, &client), &id) != 0 || id.size != 8 ||
        load_u64(id.data) != session)
        return WRONG(w, "session %llu: not found by its client", (unsigned long long)session);
    return 0;
}

/* A host with a key of its own. check_session has added 1 to w->client_sessions for each session of
 * such a host, and each host takes off those that it counts. */
int check_host(struct walk *w, struct slice key, struct slice value)
{
    struct uuid id;
    struct fs_client c;
    (void)value;
    if (key.size != 1 + UUID_SIZE)
        return WRONG(w, "client: unreadable");
    memcpy(id.bytes, key.data + 1, UUID_SIZE);
    if (fs_find_client(w->view, &id, &c) != 0)
        return WRONG(w, "client: unreadable");
    w->client_sessions -= c.sessions;
    return 0;
}

/* The uuid of a running client, which leads to its session. */
int check_client(struct walk *w, struct slice key, struct slice value)
{
    struct slice row;
    if (key.size != 1 + UUID_SIZE || value.size != 8 ||
        row_get(w->view, key_of_u64(TABLE_SESSIONS, load_u64(value.data)), &row) != 0)
        return WRONG(w, "client without a session");
    return 0;
}

/* (session, sequence): a stored reply. It must lie in the session's window of sequence numbers. */
int check_answer(struct walk *w, struct slice key, struct slice value)
{
    uint64_t session = key_u64(key, 1), sequence = key_u64(key, 9);
    struct session_window window;
    w->counts->answers++;
    if (key.size == 17 &&
        sequence == UINT64_MAX) /* harmless; release 0.3.0 let a client leave it */
        return 0;
    if (leftover_has_session(w->view, session))
        return 0;
    if (key.size != 17 || value.size < 4 || window_get(w->view, session, &window) != 0 ||
        sequence < window.lowest || sequence - window.lowest >= FS_SESSION_WINDOW)
        return WRONG(w, "answer %llu of session %llu outside its window",
                     (unsigned long long)sequence, (unsigned long long)session);
    return 0;
}

int check_window(struct walk *w, struct slice key, struct slice value)
{
    struct slice row;
    struct session_window window;
    (void)value;
    if (key.size != 9 || window_get(w->view, key_u64(key, 1), &window) != 0 ||
        window.number >= w->state.inode_next ||
        row_get(w->view, key_of_u64(TABLE_SESSIONS, key_u64(key, 1)), &row) != 0)
        return WRONG(w, "window of session %llu: unreadable, or without it",
                     (unsigned long long)key_u64(key, 1));
    return 0;
}

int walk_sessions(struct walk *w)
{
    int status = walk_pass(w, PASS_SESSIONS);
    if (status == 0 && w->client_sessions != 0)
        status = WRONG(w, "clients count %lld sessions less than there are",
                       (long long)w->client_sessions);
    return status;
}

/* A chunk that is queued for deletion must not be in use. */
int check_garbage(struct walk *w, struct slice key, struct slice value)
{
    w->counts->garbage++;
    if (key.size != 9 || value.size != GARBAGE_SIZE ||
        !layout_is_table(value.data[GARBAGE_SIZE - 1]) || key_u64(key, 1) >= w->state.garbage_next)
        return WRONG(w, "garbage row %llu", (unsigned long long)key_u64(key, 1));
    struct chunk_id id = {load_u64(value.data), load_u32(value.data + 8),
                          load_u32(value.data + 12)};
    w->by_layout[value.data[GARBAGE_SIZE - 1]]++;
    uint8_t layout = value.data[GARBAGE_SIZE - 1];
    /* A chunk in use may have a former form queued: the replicas of a cold or packed chunk, or the
     * parts of another code or of a failed try. */
    struct sealed s;
    bool is_former_form =
        fs_sealed(w->view, &id, &s) &&
        (layout_is_cold(layout) || s.cold.warm_layout == layout || s.packed.bundle != 0);
    if (fs_find_chunk(w->view, &id) == 0 && !is_former_form)
        return WRONG(w, "garbage row %llu names a living chunk",
                     (unsigned long long)key_u64(key, 1));
    return 0;
}

/* ---- unflushed tails ---- */

int check_unflushed(struct walk *w, struct slice key, struct slice value)
{
    struct fs_unflushed y;
    if (unflushed_unpack(key, value, &y) != 0 || y.ref.index > w->state.applied_index ||
        y.shard >= w->state.shard_count)
        return WRONG(w, "unflushed tail of inode %llu", (unsigned long long)key_u64(key, 1));
    return 0;
}

/* ---- jobs and policy ---- */

/* Each target of a running job must be draining, and be in no other running job. */
static int judge_drain(struct walk *w, const struct job_list *jobs, const struct job *j)
{
    for (unsigned i = 0; i < j->target_count; i++) {
        const struct target *t = shard_table_target(&w->table, j->targets[i]);
        if (t && t->admin != TARGET_DRAINING && t->state != TARGET_OUT)
            return WRONG(w, "job %u: target %u is not draining", j->number, t->id);
        for (const struct job *other = jobs->list; other < j; other++)
            if (job_is_running(other) && job_has_target(other, j->targets[i]))
                return WRONG(w, "jobs %u and %u drain target %u", other->number, j->number,
                             j->targets[i]);
    }
    return 0;
}

static int judge_jobs(struct walk *w, const struct job_list *jobs)
{
    unsigned running = 0;
    int status = 0;
    for (unsigned i = 0; status == 0 && i < jobs->count; i++) {
        if (!job_is_running(&jobs->list[i]))
            continue;
        running++;
        status = judge_drain(w, jobs, &jobs->list[i]);
    }
    if (status == 0 && (running > JOBS_RUNNING_MAX || jobs->count - running > JOBS_ENDED_KEPT))
        status = WRONG(w, "jobs: %u run, %u ended", running, jobs->count - running);
    return status;
}

int check_removed(struct walk *w, struct slice key, struct slice value)
{
    struct uuid uuid;
    if (key.size != 1 + UUID_SIZE || !removed_row_is_sane(value))
        return WRONG(w, "removed target: unreadable");
    memcpy(uuid.bytes, key.data + 1, UUID_SIZE);
    if (shard_table_target_by_uuid(&w->table, &uuid))
        return WRONG(w, "target %u is back and counts as removed", load_u32(value.data));
    return 0;
}

int check_note(struct walk *w, struct slice key, struct slice value)
{
    struct rec_note note;
    uint64_t kind = key_u64(key, 1);
    (void)value;
    if (key.size != 9 || kind >= NOTE_KINDS_END ||
        fs_get_note(w->view, (enum note_kind)kind, &note) != 0)
        return WRONG(w, "note %llu: unreadable", (unsigned long long)kind);
    return 0;
}

int check_place(struct walk *w, struct slice key, struct slice value)
{
    struct fs_place place;
    uint32_t target = (uint32_t)key_u64(key, 1);
    (void)value;
    if (key.size != 9 || !shard_table_target(&w->table, target) ||
        fs_get_place(w->view, target, &place) != 0)
        return WRONG(w, "place of target %u: unreadable, or without it", target);
    return 0;
}

int check_machine(struct walk *w, struct slice key, struct slice value)
{
    struct fs_machine machine;
    uint32_t node = (uint32_t)key_u64(key, 1);
    (void)value;
    if (key.size != 9 || fs_get_machine(w->view, node, &machine) != 0)
        return WRONG(w, "machine of metaserver %u: unreadable", node);
    return 0;
}

int check_jobs(struct walk *w)
{
    struct job_list *jobs = xcalloc(1, sizeof *jobs);
    int status = jobs_load(jobs, w->view);
    if (status == -ERR_CORRUPT)
        status = WRONG(w, "jobs: a row is unreadable");
    else if (status == 0)
        status = judge_jobs(w, jobs);
    free(jobs);
    return status;
}

int check_policy(struct walk *w)
{
    struct config_values config;
    int status = config_load(&config, w->view);
    return status == -ERR_CORRUPT ? WRONG(w, "policy: a row is unreadable") : status;
}
