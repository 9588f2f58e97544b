/* Sessions: their rows, their stored replies, and their holds on orphans.
 *
 * A session has three rows. SESSIONS has its client and rights. CLIENTS finds it by the client's
 * uuid, so that a repeated open gets the same session. WINDOWS has what changes with its requests.
 *
 * Exactly once (R22): each change has a sequence number, and its reply is stored, so that a resent
 * request gets that reply and does not run again. Each request also names the lowest sequence whose
 * reply the client still awaits. The replies below it are dropped, and requests below it are
 * refused. For example, the replies 5 to 8 are stored, and request 9 names 7. Then 5 and 6 go, a
 * repeat of 7 gets its reply, and a late copy of 6 is refused.
 *
 * An *orphan* is a file that has lost its last name while it was open. Each session that has it
 * open has a *hold*, which is stored under both the session and the inode. The last hold frees the
 * file, unless the trash has it. An open orphan is also *charged* to its quota. */
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/servers/default_replicas.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/check.h"

#include "common/base/banned.h"

enum { SESSION_NAME_MAX = 255, ANSWER_FIXED_SIZE = 4, WINDOW_SIZE = 20, WINDOW_BATCH_SIZE = 29 };
enum { WINDOW_PUT_SIZE = WINDOW_BATCH_SIZE + PUT_WINDOW / 8 };

bool session_exists(struct fs_view *v, uint64_t session)
{
    struct slice value;
    return row_get(v, key_of_u64(TABLE_WINDOWS, session), &value) == 0;
}

/* Without index_seen. */
static bool is_window_size(size_t size)
{
    return size == WINDOW_SIZE || size == WINDOW_BATCH_SIZE || size == WINDOW_PUT_SIZE;
}

int window_get(struct fs_view *v, uint64_t session, struct session_window *ret)
{
    struct slice value;
    int status = row_get(v, key_of_u64(TABLE_WINDOWS, session), &value);
    uint64_t index_seen = 0;
    if (status)
        return status;
    if (is_window_size(value.size - sizeof index_seen)) {
        value.size -= sizeof index_seen;
        index_seen = load_u64(value.data + value.size);
    }
    if (!is_window_size(value.size))
        return -ERR_CORRUPT;
    *ret = (struct session_window){.index_seen = index_seen,
                                   .lowest = load_u64(value.data),
                                   .number = load_u64(value.data + 8),
                                   .generation = load_u32(value.data + 16)};
    if (value.size >= WINDOW_BATCH_SIZE) {
        ret->batch = load_u64(value.data + 20);
        ret->batch_done = value.data[28];
    }
    if (value.size == WINDOW_PUT_SIZE)
        memcpy(ret->skipped, value.data + WINDOW_BATCH_SIZE, sizeof ret->skipped);
    return 0;
}

/* The row ends early if no batch is in progress, and no put has skipped an inode number. */
void window_put(struct fs *fs, uint64_t session, const struct session_window *w)
{
    static const uint8_t none[sizeof w->skipped];
    uint8_t row[WINDOW_PUT_SIZE + sizeof w->index_seen];
    size_t size = w->batch ? WINDOW_BATCH_SIZE : WINDOW_SIZE;
    if (memcmp(w->skipped, none, sizeof none) != 0)
        size = WINDOW_PUT_SIZE;
    store_u64(row, w->lowest);
    store_u64(row + 8, w->number);
    store_u32(row + 16, w->generation);
    store_u64(row + 20, w->batch);
    row[28] = w->batch_done;
    memcpy(row + WINDOW_BATCH_SIZE, w->skipped, sizeof w->skipped);
    if (w->index_seen != 0) {
        store_u64(row + size, w->index_seen);
        size += sizeof w->index_seen;
    }
    row_put(fs, key_of_u64(TABLE_WINDOWS, session), slice_of(row, size));
}

/* ---- exactly once ---- */

/* Returns 0 if the request is to run, and 1 if it is a repeat, whose stored reply is
 * *ret_answer. */
int session_admit(struct fs_view *v, const struct wire_caller *c, struct slice *ret_answer)
{
    struct session_window w;
    int status = window_get(v, c->session, &w);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_NO_SESSION : status;
    uint64_t lowest = c->lowest_unanswered > w.lowest ? c->lowest_unanswered : w.lowest;
    if (c->sequence == 0 || c->sequence < lowest)
        return -ERR_INVALID;
    if (c->sequence - lowest >= FS_SESSION_WINDOW)
        return -ERR_LIMIT;
    status = row_get(v, key_of_pair(TABLE_ANSWERS, c->session, c->sequence), ret_answer);
    if (status == 0)
        return ret_answer->size < ANSWER_FIXED_SIZE ? -ERR_CORRUPT : 1;
    return status == -ERR_NO_ENTRY ? 0 : status;
}

void answer_drop(struct op *o, uint64_t session, uint64_t sequence)
{
    row_remove(o->fs, key_of_pair(TABLE_ANSWERS, session, sequence));
}

static void answers_forget_below(struct fs *fs, uint64_t session, uint64_t lowest)
{
    struct slice key, value;
    struct row_key from = key_of_pair(TABLE_ANSWERS, session, 0);
    while (row_seek(&fs->writer, from, OWNER_PREFIX, &key, &value) == 0 && key_u64(key, 9) < lowest)
        row_remove(fs, key_of_pair(TABLE_ANSWERS, session, key_u64(key, 9)));
}

/* Stores the reply to a request, and drops those that the client has received. */
void session_remember(struct fs *fs, const struct wire_caller *c, int status, uint16_t code,
                      struct slice body)
{
    struct session_window w;
    if (window_get(&fs->writer, c->session, &w))
        return;
    if (c->lowest_unanswered > w.lowest) {
        w.lowest = c->lowest_unanswered;
        window_put(fs, c->session, &w);
        answers_forget_below(fs, c->session, c->lowest_unanswered);
    }
    struct bytes answer = {0};
    put_u16(&answer, (uint16_t)-status);
    put_u16(&answer, code);
    bytes_append(&answer, body.data, body.size);
    row_put(fs, key_of_pair(TABLE_ANSWERS, c->session, c->sequence), bytes_slice(&answer));
    bytes_release(&answer);
}

/* ---- open and end ---- */

static int answer_open(struct op *o, uint64_t session)
{
    const struct fs_state *s = &o->fs->state;
    struct fs_session row;
    if (session_get(o->view, session, &row) != 0)
        return -ERR_CORRUPT;
    struct msg_session_open_r reply = {.session = session,
                                       .timeout_ms = FS_SESSION_TIMEOUT_MS,
                                       .copies = fs_default_replicas(o->fs, o->view),
                                       .shard_count = s->shard_count,
                                       .time_ns = o->now_ns,
                                       .rights = row.rights,
                                       .root = row.root,
                                       .quota_epoch = fs_quota_epoch(o->view),
                                       .snapshot_epoch = s->history.epoch,
                                       .level = s->level,
                                       .limits_owners = fs_limits_owners(o->fs),
                                       .promotion = fs_site(o->view).promotion};
    encode_session_open_r(o->reply, &reply);
    return 0;
}

int op_session_open(struct op *o, const struct msg_session_open *m)
{
    struct fs_state *s = &o->fs->state;
    struct fs_client client;
    struct slice value;
    if (s->layout == 0)
        return -ERR_UNAVAILABLE;
    if (m->name.size > SESSION_NAME_MAX || m->mount.size > LINK_TARGET_MAX)
        return -ERR_NAME_TOO_LONG;
    /* A repeated open finds its session. It must succeed even if that session has reached a limit,
     * so the refusal applies only later. */
    int refusal = client_admit(o->view, &m->owner, &client);
    int status = row_get(o->view, key_of_uuid(TABLE_CLIENTS, &m->client), &value);
    if (status == 0 && value.size != 8)
        return -ERR_CORRUPT;
    if (status == 0)
        return o->check_only ? 0 : answer_open(o, load_u64(value.data));
    if (s->session_count >= FS_SESSIONS_MAX)
        return -ERR_LIMIT;
    if (refusal)
        return refusal;
    if (o->check_only)
        return 0;
    uint64_t session = s->session_next++;
    struct bytes row = {0};
    uint8_t id[8];
    put_uuid(&row, m->client);
    put_uuid(&row, m->owner);
    put_str(&row, m->name);
    put_str(&row, m->mount);
    /* The bits of `rights` are restrictions and roles, and 0 is an ordinary writer. A cluster that
     * is not the primary of its mirror makes sessions read-only, except that of the failover. */
    put_u8(&row, site_admits_failover(o, m) ? 0 : site_session_rights(o->view, client.rights));
    put_u8(&row, m->keeps);
    put_u64(&row, client.root);
    store_u64(id, session);
    row_put(o->fs, key_of_u64(TABLE_SESSIONS, session), bytes_slice(&row));
    row_put(o->fs, key_of_uuid(TABLE_CLIENTS, &m->client), slice_of(id, sizeof id));
    window_put(o->fs, session, &(struct session_window){.lowest = 0});
    bytes_release(&row);
    s->session_count++;
    client_count(o, &m->owner, 1);
    o->result->sessions_changed = true;
    return answer_open(o, session);
}

/* Ends a session that its client has not closed, in an entry that may end many. The result lists
 * them all for the leader. */
void session_take_away(struct op *o, uint64_t session)
{
    session_end(o, session);
    put_u64(&o->fs->taken_away, session);
    o->result->taken_away = bytes_slice(&o->fs->taken_away);
    o->result->session_lost = true;
}

/* `may_link`: the file was made with O_TMPFILE, and this session may give it a name. */
void hold_put(struct fs *fs, uint64_t session, uint64_t inode, bool may_link)
{
    const uint8_t yes = 1;
    row_put(fs, key_of_pair(TABLE_HOLDS, session, inode), slice_of(&yes, may_link ? 1 : 0));
    row_put(fs, key_of_pair(TABLE_ORPHANS, inode, session), slice_of(NULL, 0));
}

bool hold_exists(struct fs_view *v, uint64_t session, uint64_t inode)
{
    struct slice value;
    return row_get(v, key_of_pair(TABLE_HOLDS, session, inode), &value) == 0;
}

bool hold_may_link(struct fs_view *v, uint64_t session, uint64_t inode)
{
    struct slice value;
    return row_get(v, key_of_pair(TABLE_HOLDS, session, inode), &value) == 0 && value.size == 1;
}

bool is_held(struct fs_view *v, uint64_t inode)
{
    struct slice key, value;
    return row_first_of(v, TABLE_ORPHANS, inode, &key, &value) != -ERR_NO_ENTRY;
}

/* Removes all holds of an orphan that gets a name. */
void holds_forget(struct op *o, uint64_t inode)
{
    struct slice key, value;
    while (row_first_of(o->view, TABLE_ORPHANS, inode, &key, &value) == 0) {
        uint64_t session = key_u64(key, 9);
        row_remove(o->fs, key_of_pair(TABLE_HOLDS, session, inode));
        row_remove(o->fs, key_of_pair(TABLE_ORPHANS, inode, session));
    }
    o->fs->state.orphan_count--;
}

void hold_drop(struct op *o, uint64_t session, uint64_t inode)
{
    struct slice value;
    struct inode i;
    if (row_get(o->view, key_of_pair(TABLE_HOLDS, session, inode), &value))
        return;
    row_remove(o->fs, key_of_pair(TABLE_HOLDS, session, inode));
    row_remove(o->fs, key_of_pair(TABLE_ORPHANS, inode, session));
    if (inode_get(o->view, inode, &i) != 0)
        return;
    bool was_charged = i.is_charged;
    sums_discharge(o, &i, session);
    if (i.is_charged != was_charged)
        inode_put(o->fs, &i);
    if (is_held(o->view, inode))
        return;
    CHECK(i.nlink == 0);
    o->fs->state.orphan_count--;
    if (i.trash.names == 0) {
        inode_free(o, &i);
        return;
    }
    /* The trash keeps the file. Its holders may have written to it, so it is measured again. */
    trash_uncount(o->fs, &i);
    trash_count(o->fs, &i);
    inode_put(o->fs, &i);
}

static bool lacks_hold(struct fs_view *v, uint64_t session, const struct inode *i)
{
    return S_ISREG(i->mode) && trash_is_only_name(i) && !hold_exists(v, session, i->number);
}

bool fs_lacks_hold(struct fs_view *v, uint64_t session, uint64_t inode)
{
    struct inode i;
    return inode_get(v, inode, &i) == 0 &&
           (lacks_hold(v, session, &i) || sums_lacks_charge(v, &i, session));
}

/* The leader has learned that a session has a file without a name open. The session gets a hold if
 * only the trash kept the file so far, and the file is charged to its quota. */
int op_orphan_hold(struct op *o, const struct msg_orphan_hold *m)
{
    struct inode i;
    if (o->check_only || !session_exists(o->view, m->session) ||
        inode_get(o->view, m->inode, &i) != 0)
        return reply_done(o);
    if (lacks_hold(o->view, m->session, &i)) {
        o->fs->state.orphan_count += !is_held(o->view, m->inode);
        hold_put(o->fs, m->session, m->inode, false);
        o->result->orphan_inode = m->inode;
    }
    bool was_charged = i.is_charged;
    sums_charge(o, &i, m->session);
    if (i.is_charged != was_charged)
        inode_put(o->fs, &i);
    return reply_done(o);
}

void session_end(struct op *o, uint64_t session)
{
    struct slice value;
    struct fs *fs = o->fs;
    if (row_get(o->view, key_of_u64(TABLE_SESSIONS, session), &value) == 0 &&
        value.size >= 2 * UUID_SIZE) {
        struct uuid client, owner;
        memcpy(client.bytes, value.data, UUID_SIZE);
        memcpy(owner.bytes, value.data + UUID_SIZE, UUID_SIZE);
        leftover_end_session(o, session);
        row_remove(fs, key_of_u64(TABLE_WINDOWS, session));
        row_remove(fs, key_of_uuid(TABLE_CLIENTS, &client));
        row_remove(fs, key_of_u64(TABLE_SESSIONS, session));
        fs->state.session_count--;
        client_count(o, &owner, -1);
        o->result->sessions_changed = true;
        o->result->session_ended = session;
    }
}

int op_session_close(struct op *o, const struct msg_session_close *m)
{
    if (!o->check_only)
        session_end(o, m->session);
    return reply_done(o);
}

/* The session's client may have died amid writes. `expired_index` lets later opens know that. */
int op_session_expire(struct op *o, const struct msg_session_expire *m)
{
    if (!o->check_only) {
        session_end(o, m->session);
        o->fs->state.expired_index = o->index;
        o->result->session_lost = true;
    }
    return reply_done(o);
}

int op_session_evict(struct op *o, const struct msg_session_evict *m)
{
    return op_session_expire(o, &(struct msg_session_expire){.session = m->evicted});
}

int op_orphan_release(struct op *o, const struct msg_orphan_release *m)
{
    struct rec_inode_ref ref;
    struct slice cursor = m->inodes.raw;
    if (o->check_only)
        return 0;
    while (rec_inode_ref_next(&cursor, &ref))
        hold_drop(o, m->session, ref.inode);
    return reply_done(o);
}

int op_sessions_seen(struct op *o, const struct msg_sessions_seen *m)
{
    struct rec_session_seen seen;
    struct session_window w;
    for (struct slice at = m->sessions.raw; !o->check_only && rec_session_seen_next(&at, &seen);) {
        if (window_get(o->view, seen.session, &w) != 0 || seen.index_seen <= w.index_seen)
            continue;
        w.index_seen = seen.index_seen;
        window_put(o->fs, seen.session, &w);
    }
    return reply_done(o);
}

/* ---- queries of the leader ---- */

uint64_t fs_sessions_end(const struct fs *fs)
{
    return fs->state.session_next;
}

/* Finds the highest sequence that the session has logged. A client compares it with its own, to
 * notice that its virtual machine was reverted or cloned. */
int fs_session_progress(struct fs_view *v, uint64_t session, struct msg_session_progress_r *ret)
{
    struct session_window w;
    struct slice key, value;
    int status = window_get(v, session, &w);
    if (status)
        return status;
    *ret = (struct msg_session_progress_r){
        .sequence = w.batch, .lowest = w.lowest, .index_seen = w.index_seen};
    while (row_seek_of(v, TABLE_ANSWERS, session, ret->sequence + 1, &key, &value) == 0) {
        ret->sequence = key_u64(key, 9);
        if (ret->sequence == UINT64_MAX)
            break;
    }
    return 0;
}

static void cut_text(char *ret, size_t capacity, struct slice text)
{
    size_t size = text.size < capacity - 1 ? text.size : capacity - 1;
    memcpy(ret, text.data, size);
    ret[size] = 0;
}

/* *ret_list is the rest of the row: the write list, or nothing. */
static int unpack_with_list(struct slice key, struct slice value, struct fs_session *ret,
                            struct slice *ret_list)
{
    struct slice name, mount;
    struct uuid client, owner;
    uint8_t rights, keeps;
    uint64_t root;
    struct wire_in in = wire_in_of(value);
    if (key.size != 9 || !get_uuid(&in, &client) || !get_uuid(&in, &owner) ||
        !get_str(&in, &name) || !get_str(&in, &mount) || !get_u8(&in, &rights) ||
        !get_u8(&in, &keeps) || !get_u64(&in, &root))
        return -ERR_CORRUPT;
    *ret = (struct fs_session){
        .id = key_u64(key, 1), .owner = owner, .rights = rights, .keeps = keeps, .root = root};
    cut_text(ret->name, sizeof ret->name, name);
    cut_text(ret->mount, sizeof ret->mount, mount);
    *ret_list = slice_of(in.at, (size_t)(in.end - in.at));
    return 0;
}

static int session_unpack(struct slice key, struct slice value, struct fs_session *ret)
{
    return unpack_with_list(key, value, ret, &(struct slice){0});
}

/* Splits the session's row into its fixed part and its write list. */
static int split_row(struct fs_view *v, uint64_t session, struct slice *ret_fixed,
                     struct slice *ret_list)
{
    struct row_key key = key_of_u64(TABLE_SESSIONS, session);
    struct fs_session row;
    struct slice value;
    int status = row_get(v, key, &value);
    if (status == 0)
        status = unpack_with_list(key_slice(&key), value, &row, ret_list);
    if (status == 0)
        *ret_fixed = slice_of(value.data, value.size - ret_list->size);
    return status;
}

int op_session_writes(struct op *o, const struct msg_session_writes *m)
{
    struct slice fixed, list;
    struct rec_inode_ref ref;
    struct bytes row = {0};
    if (o->check_only || split_row(o->view, m->session, &fixed, &list) != 0)
        return reply_done(o);
    bytes_append(&row, fixed.data, fixed.size);
    if (m->is_listed)
        put_u64(&row, m->private_from);
    for (struct slice at = m->inodes.raw; m->is_listed && rec_inode_ref_next(&at, &ref);)
        put_u64(&row, ref.inode);
    row_put(o->fs, key_of_u64(TABLE_SESSIONS, m->session), bytes_slice(&row));
    bytes_release(&row);
    return reply_done(o);
}

void fs_session_writes(struct fs_view *v, uint64_t session, struct bytes *out)
{
    struct slice fixed, list;
    if (split_row(v, session, &fixed, &list) == 0 && list.size > 0)
        bytes_append(out, list.data, list.size);
}

int fs_next_session(struct fs_view *v, uint64_t after, struct fs_session *ret)
{
    struct slice key, value;
    if (after == UINT64_MAX)
        return -ERR_NO_ENTRY;
    int status = row_seek(v, key_of_u64(TABLE_SESSIONS, after + 1), 1, &key, &value);
    return status ? status : session_unpack(key, value, ret);
}

int session_get(struct fs_view *v, uint64_t session, struct fs_session *ret)
{
    struct row_key key = key_of_u64(TABLE_SESSIONS, session);
    struct slice value;
    int status = row_get(v, key, &value);
    return status ? status : session_unpack(key_slice(&key), value, ret);
}

/* True if a session with these rights, and bound to this export (`root`; 0 = none), may write in
 * the directory of a pause. */
bool fs_scope_admits(struct fs_view *v, struct fs_scope scope, uint8_t rights, uint64_t root)
{
    if (rights & CLIENT_READ_ONLY)
        return false;
    return root == 0 || export_of(root) == export_of(scope.dir) ||
           (scope.has_exports && fs_counts_below(v, root, scope.dir, &(uint64_t){0}));
}

/* True if a session above the number `last` may write there. It began too late to take part in the
 * pause, so the pause does not count. An error of the store gives true, too. */
bool session_is_newer(struct op *o, uint64_t last, struct fs_scope scope)
{
    struct fs_session s = {.id = last};
    int status;
    while ((status = fs_next_session(o->view, s.id, &s)) == 0)
        if (fs_scope_admits(o->view, scope, s.rights, s.root))
            return true;
    return status != -ERR_NO_ENTRY;
}

int fs_next_hold(struct fs_view *v, uint64_t session, uint64_t after, uint64_t *ret_inode)
{
    struct slice key, value;
    if (after == UINT64_MAX)
        return -ERR_NO_ENTRY;
    int status = row_seek_of(v, TABLE_HOLDS, session, after + 1, &key, &value);
    if (status == 0)
        *ret_inode = key_u64(key, 9);
    return status;
}
