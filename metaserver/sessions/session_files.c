/* The open files of sessions. The table is in deleg_table.h; this file fills and queries it.
 *
 * An open needs no log entry. So a new leader does not know a session's open files until the
 * session has listed them all (reclaim). Until then the session counts as holding every inode that
 * it can reach, so no open file is freed. Orphans that it did not have open are released later.
 *
 * An *orphan* is an inode without a name. It stays as long as a session has a *hold* on it,
 * which is a row in the replicated state. The flag `reconcile` makes the next tick release the
 * session's holds on files that it no longer has open. The flag `reclaimed` says that its list
 * is complete.
 *
 * The file also limits the number of files that one client key has open. */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    /* The holds that one log entry releases. */
    RECONCILE_MAX = 1024,
    FILES_MAX = 1000000, /* open or held, in all sessions of a client: 200 MiB of the leader */
    /* A session may open this many more files before its client's files are counted again. */
    FILES_STEP = 256,
    HELD_MAX = 8192, /* delegations that a set may name. A mount waits until it has half as many */
    SET_HOLDS_MAX = 64, /* log entries that one keep-alive may cause */
};

void sessions_closed(struct metaserver *m, uint64_t session)
{
    struct session_state *s = session_find(m, session);
    if (s)
        s->reconcile = true;
}

static bool can_reach(const struct session_state *s, uint64_t inode)
{
    return s->root == 0 || export_of(s->root) == export_of(inode);
}

bool sessions_can_reach(const struct metaserver *m, uint64_t session, uint64_t inode)
{
    const struct session_state *s = session_find(m, session);
    return s && can_reach(s, inode);
}

/* True if the session has not listed its open files to this leader, and can reach the inode. So a
 * session that never lists them holds up only its own export (S31). */
static bool may_have_unlisted(const struct session_state *s, uint64_t inode)
{
    return !s->reclaimed && can_reach(s, inode);
}

/* Appends the sessions other than `except` that may have the inode open, as u64 each. */
void sessions_holders(struct metaserver *m, uint64_t inode, uint64_t except, struct bytes *out)
{
    size_t cursor = 0;
    struct map_entry *e;
    while (out->size / sizeof(uint64_t) < FS_HOLDERS_MAX &&
           (e = map_next(&m->sessions->by_id, &cursor))) {
        const struct session_state *s = e->value;
        bool may_have = may_have_unlisted(s, inode) ||
                        deleg_table_may_have_open(m->sessions->deleg_table, s->id, inode);
        if (s->id != except && may_have)
            bytes_append(out, &s->id, sizeof s->id);
    }
}

bool sessions_is_alone_with(const struct metaserver *m, uint64_t session, uint64_t inode)
{
    MAP_EACH(e, &m->sessions->by_id)
        if (e->key != session && may_have_unlisted(e->value, inode))
            return false;
    return deleg_table_is_alone(m->sessions->deleg_table, session, inode);
}

bool sessions_may_write_unreported(const struct metaserver *m, uint64_t inode)
{
    MAP_EACH(e, &m->sessions->by_id) {
        const struct session_state *s = e->value;
        if (may_have_unlisted(s, inode) && !(s->rights & CLIENT_READ_ONLY))
            return true;
    }
    return false;
}

void sessions_orphaned(struct metaserver *m)
{
    MAP_EACH(e, &m->sessions->by_id)
        ((struct session_state *)e->value)->reconcile = true;
}

/* The session has the file open. Proposes a hold, and returns true, if the file needs one.
 * Without the hold, a purge of the trash would free the open file. */
bool sessions_hold_trashed(struct metaserver *m, uint64_t session, uint64_t inode)
{
    if (!fs_lacks_hold(meta_view(m), session, inode))
        return false;
    changes_propose(m, MESSAGE(orphan_hold, .session = session, .inode = inode), NULL, NULL);
    return true;
}

/* ---- releasing what is not held ---- */

static void on_released(struct metaserver *m, void *arg, int status)
{
    struct session_state *s = session_find(m, (uintptr_t)arg);
    if (s && status != 0)
        s->reconcile = true;
}

/* Proposes to release the session's holds on orphans that it does not have open. */
void session_release_unheld(struct metaserver *m, struct session_state *s)
{
    struct rec_inode_ref refs[RECONCILE_MAX];
    unsigned gone = 0;
    uint64_t inode = 0;
    while (gone < RECONCILE_MAX && fs_next_hold(meta_view(m), s->id, inode, &inode) == 0)
        if (!deleg_table_may_have_open(m->sessions->deleg_table, s->id, inode))
            refs[gone++] = (struct rec_inode_ref){.inode = inode};
    s->reconcile = gone == RECONCILE_MAX;
    if (gone == 0)
        return;
    struct msg_orphan_release command = {.session = s->id,
                                         .inodes = {.count = gone, .items = refs}};
    changes_propose(m, MESSAGE_OF(orphan_release, &command), on_released, session_as_arg(s->id));
}

/* ---- how many files a client may have open (S32) ---- */

/* Counts the open files of all sessions of this session's client. A session with a server's key
 * counts alone. */
static uint64_t files_of_client(const struct metaserver *m, struct session_state *s,
                                struct session_state **ret_largest)
{
    uint64_t count = 0;
    *ret_largest = s;
    MAP_EACH(e, &m->sessions->by_id) {
        struct session_state *other = e->value;
        if (other != s &&
            !(uuid_is_custom(&s->owner) && memcmp(&other->owner, &s->owner, sizeof s->owner) == 0))
            continue;
        count += deleg_table_count(m->sessions->deleg_table, other->id);
        if (deleg_table_count(m->sessions->deleg_table, other->id) >
            deleg_table_count(m->sessions->deleg_table, (*ret_largest)->id))
            *ret_largest = other;
    }
    return count;
}

/* False at the client's limit. Its largest session then gets a new lease number, which makes it
 * return the files that it only caches. An eighth above the limit, that session ends. */
bool sessions_may_open_more(struct metaserver *m, uint64_t session)
{
    struct session_state *largest, *s = session_find(m, session);
    if (!s || deleg_table_count(m->sessions->deleg_table, session) < s->files_allowed)
        return true;
    uint64_t count = files_of_client(m, s, &largest);
    if (count < FILES_MAX) {
        s->files_allowed = deleg_table_count(m->sessions->deleg_table, session) + FILES_STEP;
        return true;
    }
    leases_renumber(m->sessions->leases, largest->id);
    sessions_go_on(m);
    if (count > FILES_MAX + FILES_MAX / 8 && !largest->expiring)
        session_expire(m, largest, "files");
    return false;
}

/* A file that the session already has open always passes. Else a session at the limit could not
 * return its delegations. */
int sessions_check_open(struct metaserver *m, uint64_t session, uint64_t inode,
                        struct err_text *why)
{
    if (deleg_table_may_have_open(m->sessions->deleg_table, session, inode) ||
        sessions_may_open_more(m, session))
        return 0;
    return err_set(ERR_BUSY, why, "this client has too many files open");
}

/* ---- the set of a keep-alive ---- */

/* Drops the session's delegations and open files, except those that it is still returning. False if
 * it cannot have them all. It is then asked for its set again. */
static bool drop_unnamed(struct metaserver *m, const struct session_state *s,
                         const struct wire_list *named)
{
    struct rec_inode_ref ref;
    uint32_t count = 0;
    if (named->count > HELD_MAX)
        return false;
    struct deleg_held *held = xcalloc(named->count + 1, sizeof *held);
    for (struct slice at = named->raw; count < named->count && rec_inode_ref_next(&at, &ref);) {
        bool writes = ref.writers > 0 && !(s->rights & CLIENT_READ_ONLY);
        held[count++] = (struct deleg_held){ref.inode, writes ? DELEG_MODE_WRITE : DELEG_MODE_READ};
    }
    bool is_dropped =
        deleg_table_drop_but(m->sessions->deleg_table, s->id, held, count, loop_now_ms());
    free(held);
    sessions_go_on(m);
    return is_dropped;
}

/* Takes the *set* of a keep-alive: the session's list of its open files. With the set, the client
 * says that it holds no delegation but those that it names. The leader drops all that it knew of
 * the session's files if the lease number is new, or if the session may have had delegations of the
 * last leader (`may_hold`). Else the set only adds, because the client may have opened more files
 * since it made the set.
 *
 * Such opens may also have overtaken a set that drops. So the session counts as unlisted until
 * it has sent another set, which it makes after the reply. */
void session_take_set(struct metaserver *m, struct session_state *s,
                      const struct msg_session_alive *ask, uint64_t lease_number)
{
    struct slice cursor = ask->open.raw;
    struct rec_inode_ref ref;
    unsigned proposed = 0;
    bool drops = s->may_hold || lease_number != s->lease_number;
    if (drops && !drop_unnamed(m, s, &ask->held))
        return;
    if (drops) {
        s->may_hold = false;
        s->lease_number = lease_number;
        s->files_allowed = 0;
    }
    while (rec_inode_ref_next(&cursor, &ref)) {
        bool writes = !s->is_mount && ref.writers > 0;
        if (!delegs_may_exist(m, ref.inode))
            continue;
        if (proposed == SET_HOLDS_MAX || !sessions_may_open_more(m, s->id)) {
            s->reclaimed = false; /* so it is asked for the set again */
            return;
        }
        deleg_table_opened(m->sessions->deleg_table, s->id, ref.inode, writes);
        proposed += sessions_hold_trashed(m, s->id, ref.inode);
        if (writes)
            delegs_recall_pin(m, ref.inode);
    }
    s->reclaimed = !drops;
    s->reconcile = true;
}
