/* The leader's unreplicated state of sessions: keep-alives and expiry. session_files.c tracks
 * their open files.
 *
 * A client always has one keep-alive waiting at the leader (`alive`). on_alive_sure takes its
 * reports. answer_alive replies after ALIVE_HELD_MS, or earlier if there is news: a recall, a
 * phase of a pause, or a demand for the *set*, which is the list of the session's open files.
 *
 * These flags describe a session:
 * - `keeps`: it caches, with leases and delegations. A session that does not is a *tool*.
 * - `is_hard`: it is a mount with the option `hard`, whose programs outlast any outage.
 * - `reclaimed`: it has sent its set to this leader, or has begun in this term.
 * - `may_hold`: it is *unknown*, because it may still have delegations of the last leader.
 *
 * A *lease number* names all that a client caches from one leader on one connection. With a new
 * number, the client drops its caches, echoes the number, and sends its set again.
 *
 * The leader expires a session with a log entry (session_expire), after which sessions_ended
 * runs. This file does so if the session blocks other clients while it is silent or makes no
 * progress (is_in_others_way, sessions_want), if it is silent for too long (is_given_up), or if
 * its process has crashed. Progress is measured from `moved_ms`, the last report of more written
 * bytes, and from `blocked_ms`, when the leader itself last kept the session from committing. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/escape.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/tls.h"
#include "common/wire/keeps.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/export_ceiling.h"
#include "metaserver/sessions/locks.h"
#include "metaserver/sessions/obstacles.h"
#include "metaserver/sessions/pausing.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

enum {
    ALIVE_HELD_MS = 1000, /* well within the 4 s that a client trusts its cache */
    /* How long a silent mount that blocks no client keeps its session: a laptop's lunch break. A
     * dead host keeps its removed files from being freed for this long. */
    COURTESY_MS = 3600000,
};

/* Adds a session from its row. `reclaimed`: it has begun in this term, and so holds nothing. */
struct session_state *session_add(struct metaserver *m, const struct fs_session *row,
                                  bool reclaimed)
{
    struct session_state *s = xcalloc(1, sizeof *s);
    s->id = row->id;
    s->owner = row->owner;
    s->rights = row->rights;
    s->root = row->root;
    s->heard_ms = loop_now_ms();
    s->reclaimed = reclaimed;
    s->keeps = row->keeps;
    s->is_mount = row->keeps && row->mount[0] != '\0';
    s->is_hard = s->is_mount && row->keeps == KEEPS_HARD;
    s->is_patient = !s->is_mount && row->keeps > KEEPS_PLAIN;
    /* A hard mount names no timeout, so unattended work waits for it as for the default one. */
    uint64_t timeout_ms = s->is_mount ? keeps_timeout_ms(s->is_hard ? KEEPS_PLAIN : row->keeps) : 0;
    s->patience_ms = timeout_ms < PATIENCE_MAX_MS ? timeout_ms : PATIENCE_MAX_MS;
    session_figures_init(&s->figures, row, reclaimed);
    (void)map_put(&m->sessions->by_id, row->id, s);
    s->may_hold = row->keeps && !reclaimed;
    if (s->may_hold)
        deleg_table_add_unknown(m->sessions->deleg_table, s->id, export_of(s->root),
                                (s->rights & CLIENT_READ_ONLY) != 0);
    if (!reclaimed)
        previous_release_find_write_list(m, s);
    if (row->keeps)
        leases_session_began(m->sessions->leases, row->id, reclaimed, s->heard_ms);
    private_given(m, row->id, fs_block_of(meta_view(m), row->id), 0);
    m->sessions->newest = s->id > m->sessions->newest ? s->id : m->sessions->newest;
    struct fs_client client;
    if (fs_find_client(meta_view(m), &s->owner, &client) == 0)
        memcpy(s->key_name, client.name, sizeof s->key_name);
    pausing_join(m, s);
    return s;
}

void sessions_describe(const struct metaserver *m, struct rec_session_info *info)
{
    const struct session_state *s = session_find(m, info->session);
    if (!s)
        return;
    info->release = slice_str(s->program.release);
    info->level_max = s->program.level_max;
    info->address = slice_str(s->address);
    session_figures_fill(&s->figures, info);
}

/* Names the session for a message. The key and the address come first, because a client chooses
 * its own name, but not these. */
void session_name(const struct session_state *s, char ret_name[SESSION_NAME_SIZE])
{
    const struct fs_session *row = &s->figures.row;
    char name[2 * SESSION_NAME_SIZE];
    (void)snprintf(name, sizeof name, "%s%.32s%s%.46s %.32s%s%.40s",
                   s->key_name[0] ? "key " : "a server's key", s->key_name,
                   s->address[0] ? " at " : "", s->address, row->name, row->mount[0] ? ":" : "",
                   row->mount);
    (void)escape_text(slice_str(name), ret_name, SESSION_NAME_SIZE);
}

/* Adds the session to a list of names. Beyond SESSIONS_NAMED, the list only counts the others. */
void session_names_add(struct metaserver *m, uint64_t session, struct session_names *names)
{
    char name[SESSION_NAME_SIZE], *end = names->text + names->size;
    if (++names->count > SESSIONS_NAMED) {
        (void)snprintf(end, SESSION_NAME_SIZE, " and %u more", names->count - SESSIONS_NAMED);
        return;
    }
    session_name(session_find(m, session), name);
    names->size +=
        (size_t)snprintf(end, SESSION_NAME_SIZE + 2, "%s%s", names->size ? ", " : "", name);
}

int sessions_name_older(struct metaserver *m, unsigned level, struct err_text *why)
{
    struct session_names names = {0};
    MAP_EACH(e, &m->sessions->by_id) {
        const struct session_state *s = e->value;
        if (s->program.level_max < level)
            session_names_add(m, s->id, &names);
    }
    return names.count == 0
               ? 0
               : err_set(ERR_REFUSED, why, "these clients are too old or not responding: %s",
                         names.text);
}

/* Since when requests wait for the session's delegations or private inodes; 0 = none does. */
static uint64_t awaited_since(const struct metaserver *m, const struct session_state *s)
{
    uint64_t since_ms = deleg_table_awaits_unknown(m->sessions->deleg_table, s->id)
                            ? m->leader_ready_ms
                            : deleg_table_wanted_since(m->sessions->deleg_table, s->id);
    return since_ms != 0 ? since_ms : private_wanted_since(m, s->id);
}

void sessions_report_worst(const struct metaserver *m, struct msg_status_r *status)
{
    MAP_EACH(e, &m->sessions->by_id) {
        const struct session_state *s = e->value;
        const struct session_figures *f = &s->figures;
        if (llabs(f->skew_ms) > llabs(status->client_skew_ms)) {
            status->client_skew_ms = f->skew_ms;
            status->skewed_client = slice_str(f->row.name);
        }
        uint64_t since_ms = awaited_since(m, s);
        if (since_ms != 0 && loop_now_ms() - since_ms > status->awaited_ms) {
            status->awaited_ms = loop_now_ms() - since_ms;
            status->awaited_session = s->id;
            status->awaited_client = slice_str(f->row.name);
        }
    }
}

size_t sessions_count(const struct metaserver *m)
{
    return m->sessions->by_id.count;
}

struct wire_load sessions_load(const struct metaserver *m)
{
    return m->sessions->client_load;
}

/* A session that was opened in this term holds nothing yet. */
static void on_opened(struct metaserver *m, struct rpc_request *request, struct slice reply)
{
    struct msg_session_open_r begun;
    struct fs_session row;
    if (decode_session_open_r(reply, &begun) != 0 || session_find(m, begun.session) ||
        fs_next_session(meta_view(m), begun.session - 1, &row) != 0 || row.id != begun.session)
        return;
    struct session_state *s = session_add(m, &row, true);
    s->program = request->remote->program;
    (void)snprintf(s->address, sizeof s->address, "%s", request->remote->address);
}

/* The key that the request names as `owner` decides the session's rights, so it must be the
 * sender's own key (S9). */
void sessions_on_open(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.applied = on_opened};
    struct msg_session_open ask;
    if (decode_session_open(take_request->body, &ask) == 0 &&
        memcmp(&ask.owner, &take_request->remote->identity.client, sizeof ask.owner) != 0)
        rpc_reply_error(take_request, -ERR_NO_SESSION, NULL, NULL);
    else
        changes_submit(m, take_request, &steps);
}

/* Removes a session whose end is applied. `is_lost`: its client has not closed it, and may have
 * writes in flight. */
void sessions_ended(struct metaserver *m, uint64_t session, bool is_lost)
{
    struct session_state *s = map_remove(&m->sessions->by_id, session);
    if (!s)
        return;
    if (s->alive)
        rpc_reply_error(s->alive, -ERR_NO_SESSION, NULL, NULL);
    s->alive = NULL;
    session_figures_end(&s->figures, is_lost);
    private_ended(m, s->id, &s->privates);
    leases_session_ended(m->sessions->leases, session);
    locks_session_ended(m, session);
    pause_leave(&m->sessions->pausing.pause, session);
    sessions_go_on(m);
    if (is_lost && !s->is_ousted)
        obstacles_blame(m, s);
    if (is_lost)
        delegs_expired(m, s);
    else
        delegs_dropped(m, session);
    free(s);
}

uint64_t session_silent_ms(const struct metaserver *m, const struct session_state *s)
{
    uint64_t listened_ms = meta_listened_ms(m, loop_now_ms());
    return listened_ms > s->heard_ms ? listened_ms - s->heard_ms : 0;
}

void session_note_alive(struct metaserver *m, uint64_t session)
{
    struct session_state *s = session_find(m, session);
    if (!s)
        return;
    if (session_silent_ms(m, s) >= HOLDER_SILENT_MS) {
        s->woke_ms = loop_now_ms();
        /* If no request waits any more, a session that returns from a silence only now learns of
         * the recall. So its time to comply starts anew (L75). */
        if (awaited_since(m, s) == 0)
            s->moved_ms = s->woke_ms;
    }
    s->heard_ms = loop_now_ms();
}

void sessions_disconnected(struct metaserver *m, uint64_t connection)
{
    if (!m->sessions)
        return;
    MAP_EACH(e, &m->sessions->by_id) {
        struct session_state *s = e->value;
        if (s->connection == connection)
            s->closed_ms = loop_now_ms();
    }
    changes_disconnected(m, connection);
}

bool sessions_may_use(const struct metaserver *m, const struct rpc_request *request)
{
    const struct uuid *sender = &request->remote->identity.client;
    if (!msg_names_session(request->code) || request->body.size < sizeof(uint64_t))
        return true;
    const struct session_state *s = session_find(m, load_u64(request->body.data));
    return !s || memcmp(&s->owner, sender, sizeof *sender) == 0;
}

bool sessions_rights(const struct metaserver *m, const struct rpc_request *request,
                     uint8_t *ret_rights, uint64_t *ret_root)
{
    const struct session_state *s = request->body.size < sizeof(uint64_t)
                                        ? NULL
                                        : session_find(m, load_u64(request->body.data));
    if (!s)
        return false;
    *ret_rights = s->rights;
    *ret_root = s->root;
    return true;
}

bool sessions_exists(const struct metaserver *m, uint64_t session)
{
    return session_find(m, session) != NULL;
}

struct private_block *sessions_private(const struct metaserver *m, uint64_t session)
{
    struct session_state *s = session_find(m, session);
    return s ? &s->privates : NULL;
}

/* ---- the end of a session ---- */

/* If the command has failed, the session can be expired again. */
static void on_expired(struct metaserver *m, void *arg, int status)
{
    struct session_state *s = session_find(m, (uintptr_t)arg);
    if (s && status != 0)
        s->expiring = false;
}

void session_expire(struct metaserver *m, struct session_state *s, const char *cause)
{
    struct msg_session_expire command = {.session = s->id};
    s->expiring = true;
    log_info("session.expired", "session=%llu silent_ms=%llu cause=%s", (unsigned long long)s->id,
             (unsigned long long)(loop_now_ms() - s->heard_ms), cause);
    changes_propose(m, MESSAGE_OF(session_expire, &command), on_expired, session_as_arg(s->id));
}

/* True during a key change if this client lacks its new key. A client with a server's key does not
 * count: it rereads its host's key file. */
static bool is_behind(const struct metaserver *m, const struct session_state *s)
{
    return tls_has_two(m->tls) && uuid_is_custom(&s->owner) &&
           memcmp(&s->key, &tls_key(m->tls)->mark, sizeof s->key) != 0;
}

unsigned sessions_behind(const struct metaserver *m)
{
    unsigned count = 0;
    MAP_EACH(e, &m->sessions->by_id)
        count += is_behind(m, e->value);
    return count;
}

static struct holder_progress progress_of(const struct session_state *s)
{
    return (struct holder_progress){
        .heard_ms = s->heard_ms, .moved_ms = s->moved_ms, .blocked_ms = s->blocked_ms};
}

/* True if the session is silent, or stuck although another client has waited since `since_ms`. */
static bool is_late(const struct session_state *s, uint64_t since_ms, uint64_t now)
{
    return deleg_table_is_too_silent(progress_of(s), now) ||
           deleg_table_is_stuck(since_ms, progress_of(s), now);
}

void sessions_want(struct metaserver *m, uint64_t session, uint64_t since_ms)
{
    struct session_state *s = session_find(m, session);
    uint64_t now = meta_listened_ms(m, loop_now_ms());
    if (s && !s->expiring && is_late(s, since_ms, now))
        session_expire(m, s, "wanted");
}

void sessions_want_lock(struct metaserver *m, uint64_t session)
{
    struct session_state *s = session_find(m, session);
    if (s && !s->expiring && session_silent_ms(m, s) >= HOLDER_SILENT_MS)
        session_expire(m, s, "wanted");
}

/* True if the session has not listed its open files to this leader, or under its present lease
 * number. */
static bool is_behind_with_set(const struct metaserver *m, const struct session_state *s,
                               uint64_t connection)
{
    return !s->reclaimed || s->may_hold ||
           s->lease_number != leases_echoed(m->sessions->leases, s->id, connection);
}

static bool is_export_ample(struct metaserver *m, uint16_t export_id)
{
    return !map_get(&m->tight_exports, export_id) && !export_ceiling_is_near(m, export_id);
}

static void answer_alive(struct metaserver *m, struct session_state *s)
{
    struct rpc_request *request = s->alive;
    uint64_t index = meta_applied(m);
    struct msg_session_alive_r r = {
        .term = raft_driver_term_at(m->driver, index),
        .index = index,
        .want_reclaim = is_behind_with_set(m, s, request->remote->connection),
        .time_ns = meta_time_ns(m),
        .clean_index = m->unflushed.clean_index,
        /* Whether there is so much free space that the mount may queue changes. */
        .is_ample = m->is_data_ample && !(s->rights & CLIENT_AS) &&
                    (s->root == 0 || is_export_ample(m, export_of(s->root))) &&
                    space_is_for_all(m, sessions_count(m)),
        .level = fs_level(m->fs)};
    char text[KEYS_TEXT_SIZE] = "";
    s->alive = NULL;
    if (is_behind(m, s) && request->remote->gets_new_key) {
        const struct keys all = tls_keys(m->tls), own = keys_of_client(&all, &s->owner);
        keys_format(&own, text);
    }
    r.keys = slice_str(text);
    leases_answer(m->sessions->leases, s->id, &r);
    struct pause_word word = pause_tell(&m->sessions->pausing.pause, s->id);
    r.pause = word.id;
    r.phase = word.phase;
    r.quota_epoch = m->sessions->quota_epoch;
    r.limits_owners = m->sessions->limits_owners;
    r.snapshot_epoch = m->sessions->snapshot_epoch;
    r.holds_writes = word.id != 0 && m->sessions->pausing.command->holds_writes;
    r.recalls_credit = s->is_credit_wanted;
    r.recalled_owner = s->is_credit_wanted ? s->wanted_owner : 0;
    s->is_credit_wanted = false;
    rpc_answer(request, MESSAGE_OF(session_alive_r, &r));
}

void sessions_answer(struct metaserver *m, uint64_t session)
{
    struct session_state *s = session_find(m, session);
    if (s && s->alive)
        answer_alive(m, s);
}

void sessions_excuse(struct metaserver *m, uint64_t ms)
{
    uint64_t now = loop_now_ms();
    MAP_EACH(e, &m->sessions->by_id) {
        struct session_state *s = e->value;
        s->heard_ms = s->heard_ms + ms < now ? s->heard_ms + ms : now;
        if (ms >= HOLDER_SILENT_MS) /* frequent short stalls must not shield a stuck holder */
            s->blocked_ms = now;
    }
}

void sessions_await_shards(struct metaserver *m)
{
    MAP_EACH(e, &m->sessions->by_id)
        ((struct session_state *)e->value)->moved_ms = loop_now_ms();
}

/* True if the session may get delegations: it has echoed its present lease number on this
 * connection, and has sent its set under that number. */
bool sessions_take_delegs(const struct metaserver *m, uint64_t session, uint64_t connection)
{
    const struct session_state *s = session_find(m, session);
    return s && s->lease_number != 0 &&
           s->lease_number == leases_echoed(m->sessions->leases, session, connection);
}

bool sessions_is_asleep(const struct metaserver *m, uint64_t session)
{
    const struct session_state *s = session_find(m, session);
    return s && s->keeps && !s->may_hold && loop_now_ms() >= s->heard_ms + HOLDER_SILENT_MS;
}

bool sessions_is_unknown(const struct metaserver *m, uint64_t session)
{
    const struct session_state *s = session_find(m, session);
    return s && s->may_hold;
}

bool sessions_is_tool(const struct metaserver *m, uint64_t session)
{
    const struct session_state *s = session_find(m, session);
    return s && !s->keeps;
}

/* True if the session has blocked other clients for too long. Its writes may be in flight, so it
 * must end before they go on (L16). A new leader does not know its delegations, so others in its
 * export wait until it has returned them. */
static bool is_in_others_way(const struct metaserver *m, const struct session_state *s,
                             uint64_t now)
{
    return deleg_table_must_end(m->sessions->deleg_table, s->id, progress_of(s), now) ||
           (is_late(s, m->leader_ready_ms, now) &&
            deleg_table_awaits_unknown(m->sessions->deleg_table, s->id));
}

/* True if a silent session must end although it blocks no client.
 * - Each session stays for FS_SESSION_TIMEOUT_MS.
 * - A mount stays for its own timeout, because an outage of the network can close a connection,
 *   or coincide with an election (L73). That does not apply if it has closed its connection long
 *   ago (`is_gone`). A hard mount has no timeout, and stays for PATIENCE_MAX_MS in either case.
 * - Beyond that, a client that caches may be asleep, with unwritten data and locks, so it stays
 *   for COURTESY_MS (L30). But not if it is gone, or has not sent a keep-alive and its set to
 *   this leader: it would hold every removed file, and block replica jobs. Nor does a mirror's
 *   session stay, because the next round waits for it. */
static bool is_given_up(const struct session_state *s, uint64_t now)
{
    if (now <= s->heard_ms + FS_SESSION_TIMEOUT_MS)
        return false;
    bool is_gone = s->closed_ms != 0 && now > s->closed_ms + FS_SESSION_TIMEOUT_MS;
    if (s->is_hard && now <= s->heard_ms + PATIENCE_MAX_MS)
        return false;
    if (now <= s->heard_ms + s->patience_ms && !is_gone)
        return false;
    return !s->keeps || !s->reclaimed || s->connection == 0 || is_gone ||
           (s->rights & CLIENT_MIRROR) || now > s->heard_ms + COURTESY_MS;
}

static void note_held(void *held, uint64_t connection)
{
    (void)map_put(held, connection, held);
}

/* Counts the sessions as heard whose connections the leader is not reading, because their key
 * has used up its share of the leader's time. A keep-alive may lie unread there (S48). */
static void excuse_held(struct metaserver *m)
{
    struct map held;
    map_init(&held, 0);
    rpc_server_each_held(m->server, note_held, &held);
    MAP_EACH(e, &m->sessions->by_id) {
        if (map_get(&held, ((struct session_state *)e->value)->connection))
            session_note_alive(m, e->key);
    }
    map_release(&held);
}

void sessions_tick(struct metaserver *m)
{
    uint64_t now = loop_now_ms(), listened = meta_listened_ms(m, now);
    excuse_held(m);
    MAP_EACH(e, &m->sessions->by_id) {
        struct session_state *s = e->value;
        /* A mount cannot return a file while the leader has no space for its commit. */
        if (!(s->rights & CLIENT_READ_ONLY) && space_refusal(m, s->may_hold, MSG_meta_commit) != 0)
            s->blocked_ms = now;
        previous_release_erase_write_list(m, s);
        if (s->reconcile && s->reclaimed)
            session_release_unheld(m, s);
        if (!s->expiring && is_given_up(s, listened))
            session_expire(m, s, "silent");
        else if (!s->expiring && is_in_others_way(m, s, listened))
            session_expire(m, s, "wanted");
        if (s->alive && now >= s->alive->received_ms + ALIVE_HELD_MS)
            answer_alive(m, s);
    }
    session_progress_tick(m);
    leases_tick(m->sessions->leases, now);
    delegs_tick(m);
    locks_tick(m);
    sessions_go_on(m);
}

/* ---- requests ---- */

/* Handles a keep-alive once this node is sure to lead. The reply renews the client's leases, so a
 * deposed leader would make it trust a stale cache (L1). It would also mistake a newer leader's log
 * position for another history. */
static void on_alive_sure(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_session_alive ask;
    int status = decode_session_alive(take_request->body, &ask);
    struct session_state *s = status == 0 ? session_find(m, ask.session) : NULL;
    if (status == 0 && !meta_has_been_at(m, ask.term_seen, ask.index_seen))
        status = -ERR_OTHER_HISTORY;
    else if (status == 0 && !s)
        status = -ERR_NO_SESSION;
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    if (s->alive)
        answer_alive(m, s); /* an older one */
    s->alive = take_request;
    /* The successor of a crashed mount gives the session up. */
    if (ask.is_abandoned) {
        if (ask.is_reverted && !s->is_abandoned)
            session_note_reverted(m, s);
        s->is_abandoned = true;
        if (!s->expiring)
            session_expire(m, s, "crashed");
        return;
    }
    session_figures_take(&s->figures, &ask, &m->sessions->client_load);
    if (ask.index_seen > s->index_seen)
        s->index_seen = ask.index_seen;
    s->key = ask.key;
    s->program = take_request->remote->program;
    (void)snprintf(s->address, sizeof s->address, "%s", take_request->remote->address);
    if (ask.bytes_written != s->bytes_written && !(s->rights & CLIENT_READ_ONLY))
        s->moved_ms = loop_now_ms();
    s->bytes_written = ask.bytes_written;
    uint64_t connection = take_request->remote->connection;
    if (connection != s->connection)
        s->closed_ms = 0;
    s->connection = connection;
    bool is_due = leases_on_alive(m->sessions->leases, &ask, connection, loop_now_ms());
    uint64_t lease_number = leases_echoed(m->sessions->leases, s->id, connection);
    if (ask.reclaim && (lease_number != 0 || ask.leased == 0))
        session_take_set(m, s, &ask, lease_number);
    /* Accept `private_from` even if the set is still missing, because a mount may give up
     * private inodes while it still writes out its delegated files. A client that lists these
     * files then does not wait for the data (L18). Nor does a client that must change one of
     * them to return a delegation (L24). */
    is_due = private_on_alive(m, s->id, ask.private_from) || is_due;
    is_due = pausing_on_alive(m, &ask) || s->is_credit_wanted || is_due;
    if (is_due || is_behind_with_set(m, s, connection))
        answer_alive(m, s);
    sessions_go_on(m);
}

void sessions_on_alive(struct metaserver *m, struct rpc_request *take_request)
{
    if (take_request->body.size >= sizeof(uint64_t)) /* also when there is no majority */
        session_note_alive(m, load_u64(take_request->body.data));
    if (raft_driver_may_read(m->driver))
        on_alive_sure(m, take_request);
    else
        meta_await_sure(m, take_request, on_alive_sure);
}

void sessions_on_close(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_session_close ask;
    struct session_state *s =
        decode_session_close(take_request->body, &ask) == 0 ? session_find(m, ask.session) : NULL;
    if (s)
        session_figures_take_load(&s->figures, &ask.load, &m->sessions->client_load);
    changes_on_request(m, take_request);
}
