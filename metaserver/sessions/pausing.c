/* Drives a pause (pausing.h): announces its phases, passes over clients without a stake, and
 * names the clients that are in the way. Only one request runs at a time:
 * 1. pausing_run asks the command whether it needs a pause. If so, all sessions that may write
 *    in the *scope* (below the command's directory) become participants.
 * 2. In the phase can-commit, each participant shrinks its buffers and votes. No writer is
 *    blocked.
 * 3. In the phase prepare, each participant holds its writers, commits what it has, and votes
 *    again.
 * 4. pausing_go_on proposes the entry when all votes are in. If a phase times out, it aborts.
 * 5. end_request reports the result, and tells the participants to continue.
 *
 * A mount has a *stake* if it may have unsent changes in the scope. Two kinds of client do not
 * delay a pause: a *sleeper* (a mount that is silent beyond its leases) without a stake is
 * excused, and a client with a backlog may vote for all but a list of inodes outside the scope.
 * A file may move into the scope afterwards, so do_votes_hold checks both kinds again before the
 * proposal.
 *
 * Any other missing vote aborts the pause. A silent participant then loses its session, unless
 * obstacles.c *spares* it as a mount that may still return. That mount is now *awaited*: further
 * pauses that need it fail at once. A *tenant* is a client without admin rights that takes
 * snapshots of its own, or a client that moves a directory between quotas. */
#include "metaserver/sessions/pausing.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/touches.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/obstacles.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    YIELD_MS = 2000,     /* longer than the time in which a refused request comes again */
    AWAITED_MS = 120000, /* longer than the time in which a mirror repeats a failed round */
};

static void join_all(struct metaserver *m)
{
    MAP_EACH(e, &m->sessions->by_id)
        pausing_join(m, e->value);
}

void pausing_join(struct metaserver *m, const struct session_state *s)
{
    struct pausing *p = &m->sessions->pausing;
    if (p->pause.phase != PAUSE_NONE && !map_get(&p->pause.participants, s->id) &&
        fs_scope_admits(meta_view(m), p->scope, s->rights, s->root))
        pause_join(&p->pause, s->id);
}

/* Replies to the waiting keep-alive of each participant. The reply carries the present phase. */
static void announce(struct metaserver *m)
{
    size_t cursor = 0;
    for (uint64_t session; (session = pause_each(&m->sessions->pausing.pause, &cursor)) != 0;)
        sessions_answer(m, session);
}

/* The directory of the request, if that is a scheduled snapshot; else 0. Only a snapshot holds
 * all writes, and only a scheduled one has token 0. */
static uint64_t scheduled_dir(const struct pausing *p)
{
    struct msg_snapshot_create ask;
    bool is_scheduled = p->command->holds_writes &&
                        decode_snapshot_create(bytes_slice(&p->body), &ask) == 0 && ask.token == 0;
    return is_scheduled ? p->scope.dir : 0;
}

static void acquit_all(struct metaserver *m)
{
    const struct pausing *p = &m->sessions->pausing;
    uint64_t dir = scheduled_dir(p);
    size_t cursor = 0;
    for (uint64_t s; (s = pause_each(&p->pause, &cursor)) != 0;)
        obstacles_acquit(m, session_find(m, s), dir);
}

/* The mount stays silent, and keeps its session for now. */
static void mark_awaited(struct metaserver *m, struct session_state *s)
{
    s->pause_waited_ms = loop_now_ms();
    s->delays_snapshot = m->sessions->pausing.command->holds_writes;
}

/* True if a pause has lately failed for this session's silence, and it has not been heard since. */
static bool is_awaited(const struct session_state *s)
{
    return s->pause_waited_ms > s->heard_ms && loop_now_ms() < s->pause_waited_ms + AWAITED_MS;
}

static int explain_wait(const struct session_state *s, struct err_text *why)
{
    char name[SESSION_NAME_SIZE];
    session_name(s, name);
    return err_set(ERR_LOCKED, why,
                   "no answer from: %s, which may have unsent data and gets up to %u s to return",
                   name, (unsigned)(s->patience_ms / 1000));
}

bool pausing_find_awaited(const struct metaserver *m, struct err_text *ret_why)
{
    MAP_EACH(e, &m->sessions->by_id) {
        const struct session_state *s = e->value;
        if (is_awaited(s) && s->delays_snapshot)
            return explain_wait(s, ret_why) != 0;
    }
    return false;
}

static bool spares(struct metaserver *m, const struct session_state *s)
{
    return (m->sessions->pausing.command->yields && s->keeps) || obstacles_spare(m, s);
}

static void blame(struct metaserver *m, const struct session_state *s)
{
    const struct pausing *p = &m->sessions->pausing;
    if (!p->command->yields)
        obstacles_miss_vote(m, s, scheduled_dir(p));
}

/* Names the participants that have not voted. A silent one loses its session, unless it is a mount
 * that may still return (F34). Returns 0 if there is none. */
static int name_obstacles(struct metaserver *m, struct err_text *why)
{
    const struct pause *p = &m->sessions->pausing.pause;
    struct session_names names = {0};
    unsigned spared = 0;
    size_t cursor = 0;
    for (uint64_t s; (s = pause_each(p, &cursor)) != 0;) {
        if (pause_has_voted(p, s))
            continue;
        session_names_add(m, s, &names);
        struct session_state *late = session_find(m, s);
        blame(m, late);
        if (session_silent_ms(m, late) < HOLDER_SILENT_MS)
            continue;
        m->sessions->pausing.is_for_silence = p->phase == PAUSE_CAN_COMMIT;
        if (spares(m, late)) {
            mark_awaited(m, late);
            spared++;
        } else if (!late->expiring) {
            session_expire(m, late, "pause");
        }
    }
    if (names.count == 0)
        return 0;
    m->sessions->pausing.is_for_spared = spared == names.count;
    return err_set(ERR_LOCKED, why, "%s: %s",
                   p->phase == PAUSE_PREPARE ? "not written out in time" : "no answer from",
                   names.text);
}

void pausing_reply(struct metaserver *m, void *take_request, const struct paused_result *result)
{
    if (result->status == 0)
        rpc_answer(take_request, MESSAGE(done_r));
    else if (result->status == -ERR_NOT_LEADER)
        meta_refuse(m, take_request);
    else
        rpc_reply_error(take_request, result->status, result->why, NULL);
}

static void keep_tenants_off(struct pausing *p, uint64_t ms)
{
    if (p->tenants_wait_ms < loop_now_ms() + ms)
        p->tenants_wait_ms = loop_now_ms() + ms;
}

bool pausing_has_turn(struct metaserver *m, uint16_t export_id, bool is_preferred)
{
    struct pausing *p = &m->sessions->pausing;
    uint64_t now_ms = loop_now_ms();
    const uint64_t *own_wait_ms = export_id != 0 ? map_get(&p->export_waits, export_id) : NULL;
    if (own_wait_ms && now_ms < *own_wait_ms)
        return false;
    bool is_free = !p->done && now_ms >= p->tenants_wait_ms;
    if (is_preferred)
        p->others_wait_ms = is_free ? 0 : now_ms + YIELD_MS;
    return is_free && now_ms >= p->others_wait_ms;
}

void pausing_charge_tenant(struct metaserver *m, uint16_t export_id)
{
    m->sessions->pausing.is_of_tenant = true;
    m->sessions->pausing.tenant_export = export_id;
}

/* A pause that waits for a vote holds no writer, but it keeps all other pauses out. So the other
 * exports then get as much time for themselves. */
static void keep_export_off(struct pausing *p)
{
    uint64_t now_ms = loop_now_ms(), *until_ms = xmalloc(sizeof *until_ms);
    *until_ms = (p->tenants_wait_ms > now_ms ? p->tenants_wait_ms : now_ms) + now_ms - p->begun_ms;
    free(map_put(&p->export_waits, p->tenant_export, until_ms));
}

static void end_request(struct metaserver *m, int status, const char *why)
{
    struct pausing *p = &m->sessions->pausing;
    bool was_paused = p->pause.phase != PAUSE_NONE;
    uint64_t waited_ms = p->pause.phase == PAUSE_PREPARE ? loop_now_ms() - p->prepared_ms : 0;
    if (status == 0 && was_paused)
        acquit_all(m);
    p->done(m, p->arg,
            &(struct paused_result){status, why, (uint32_t)waited_ms, p->is_for_silence,
                                    p->is_for_spared});
    p->done = NULL;
    /* Tenants then wait three times as long as their pause has held the writers, which limits
     * them to a quarter of the time. */
    keep_tenants_off(p, p->is_of_tenant ? 3 * waited_ms : 0);
    if (was_paused && p->tenant_export != 0)
        keep_export_off(p);
    p->tenant_export = 0;
    if (status != 0 && (was_paused || p->is_for_silence))
        log_info("pause.aborted", "error=%s why=\"%s\"", err_name(status), why);
    p->is_of_tenant = p->is_for_silence = p->is_for_spared = false;
    pause_end(&p->pause);
    if (!was_paused)
        return;
    announce(m);
    pause_dismiss(&p->pause);
    map_release_and_free(&p->unsent);
}

/* Ends the pause when the outcome of its entry is known. With -ERR_CLOSED or -ERR_CANCELLED it
 * is not: the next leader may still commit the entry. This term is ending then, and the
 * participants must stay blocked until that leader replies (Q1). */
static void on_applied(struct metaserver *m, void *term, int status)
{
    bool is_open = status == -ERR_CLOSED || status == -ERR_CANCELLED;
    if (m->sessions && m->leader_term == (uintptr_t)term && !is_open)
        end_request(m, status, "");
}

void pausing_commit(struct metaserver *m, struct wire_message entry)
{
    changes_propose(m, entry, on_applied, (void *)(uintptr_t)m->leader_term);
}

void pausing_end(struct metaserver *m, int status)
{
    end_request(m, status, "");
}

/* ---- stakes ---- */

enum {
    SLEEPER_READS_MAX = 250000, /* rows for one session: a tenth of a second. Then it has a stake */
    VOTE_READS_MAX = 65536,     /* the same for each keep-alive */
};

struct stake_search {
    struct metaserver *m;
    uint64_t reads, reads_max;
};

static bool has_export_of(const struct fs_scope *scope, uint64_t inode)
{
    return scope->has_exports || export_of(inode) == export_of(scope->dir);
}

static bool is_below(struct metaserver *m, uint64_t inode, uint64_t *reads)
{
    const struct fs_scope *scope = &m->sessions->pausing.scope;
    return has_export_of(scope, inode) && fs_counts_below(meta_view(m), inode, scope->dir, reads);
}

/* True if unsent changes of the inode may matter to the pause: it is below the directory, or the
 * search has used up its reads. For a snapshot, a file of the same export with several names
 * always matters. It counts below only one directory, but any of its names may be in the
 * snapshot (F11). */
static bool is_at_stake(void *arg, uint64_t inode)
{
    struct stake_search *s = arg;
    const struct pausing *p = &s->m->sessions->pausing;
    struct wire_attr attr;
    if (p->command->holds_writes && has_export_of(&p->scope, inode) &&
        fs_get_attr(meta_view(s->m), inode, &attr) == 0 && !S_ISDIR(attr.mode) && attr.nlink > 1)
        return true;
    return s->reads >= s->reads_max || is_below(s->m, inode, &s->reads);
}

/* True if one of the session's private inodes is at stake. A queued change always starts from a
 * private directory or file that the leader already has, so it is enough to check those: the
 * taken inodes, and the existing inodes from `first` to the end of the session's block of
 * numbers. An inode number begins with its export, so the walk visits that range in each export. */
static bool has_private_stake(struct stake_search *s, uint64_t session)
{
    const struct private_block *p = sessions_private(s->m, session);
    uint64_t first = p->from != 0 ? p->from : p->block << NUMBERS_SHIFT;
    for (size_t at = 0; at < p->taken.size; at += sizeof(uint64_t))
        if (is_at_stake(s, load_u64(p->taken.data + at)))
            return true;
    for (uint64_t at = first; p->block != 0 && (at = fs_next_inode(meta_view(s->m), at)) != 0;) {
        uint64_t export_id = export_of(at);
        if (number_of_inode(at) < first)
            at = export_id << EXPORT_SHIFT | first;
        else if (block_of_inode(at) != p->block)
            at = export_id == UINT16_MAX ? UINT64_MAX : (export_id + 1) << EXPORT_SHIFT;
        else if (is_at_stake(s, at++))
            return true;
    }
    return false;
}

/* Whether the mount may have acknowledged growth that the pause must count: below the directory, or
 * from credit, which the pause of a quota makes void. */
static bool has_stake(struct metaserver *m, uint64_t session)
{
    const struct pausing *p = &m->sessions->pausing;
    struct stake_search s = {.m = m, .reads_max = SLEEPER_READS_MAX};
    return (!p->command->holds_writes && fs_has_credit(meta_view(m), session, p->scope.dir)) ||
           has_private_stake(&s, session) ||
           deleg_table_any_written(m->sessions->deleg_table, session, is_at_stake, &s);
}

/* Excuses the sleepers without a stake from their votes (Q11). Each gets a new lease number, so
 * it can get no delegation, and thus no stake, before a keep-alive has told it of the pause or
 * of its result. True if no vote is missing now. */
static bool excuse_sleepers(struct metaserver *m)
{
    struct pause *p = &m->sessions->pausing.pause;
    size_t cursor = 0;
    for (uint64_t s; (s = pause_each(p, &cursor)) != 0;) {
        if (pause_has_voted(p, s) || !sessions_is_asleep(m, s) || has_stake(m, s))
            continue;
        leases_renumber(m->sessions->leases, s);
        pause_excuse(p, s);
    }
    return p->missing == 0;
}

/* Refuses a pause at once that an awaited mount would make fail again, or else returns
 * PAUSE_NEEDED. Only one pause runs at a time, so the repeated tries would hold up the pauses of
 * other directories. */
static int check_awaited(struct metaserver *m, struct err_text *why)
{
    struct pausing *p = &m->sessions->pausing;
    MAP_EACH(e, &m->sessions->by_id) {
        struct session_state *s = e->value;
        if (!is_awaited(s) || !fs_scope_admits(meta_view(m), p->scope, s->rights, s->root) ||
            (sessions_is_asleep(m, s->id) && !has_stake(m, s->id)) || !spares(m, s))
            continue;
        mark_awaited(m, s);
        blame(m, s);
        p->is_for_silence = p->is_for_spared = true;
        return explain_wait(s, why);
    }
    return PAUSE_NEEDED;
}

/* The inodes that a client has left out of its vote, because it has not sent their changes yet. */
struct unsent {
    uint32_t count;
    uint64_t inodes[];
};

static bool is_elsewhere(struct metaserver *m, const struct unsent *u)
{
    struct stake_search s = {.m = m, .reads_max = VOTE_READS_MAX};
    for (uint32_t i = 0; i < u->count; i++)
        if (is_at_stake(&s, u->inodes[i]))
            return false;
    return true;
}

/* True if the keep-alive votes in the present phase for all but some inodes, and none of these
 * is at stake (F23). The list of the prepare phase is kept for do_votes_hold. */
static bool take_vote_but(struct metaserver *m, const struct msg_session_alive *ask)
{
    struct pausing *p = &m->sessions->pausing;
    struct pause_word now = pause_tell(&p->pause, ask->session);
    struct rec_inode_ref ref;
    if (now.id == 0 || ask->pause != now.id || ask->vote_but != now.phase ||
        ask->unsent.count > PAUSE_UNSENT_MAX)
        return false;
    struct unsent *u = xmalloc(sizeof *u + ask->unsent.count * sizeof u->inodes[0]);
    u->count = 0;
    for (struct slice at = ask->unsent.raw; rec_inode_ref_next(&at, &ref);)
        u->inodes[u->count++] = ref.inode;
    bool is_taken = is_elsewhere(m, u);
    free(is_taken && now.phase == PAUSE_PREPARE ? map_put(&p->unsent, ask->session, u) : u);
    return is_taken;
}

bool pausing_on_alive(struct metaserver *m, const struct msg_session_alive *ask)
{
    uint8_t phase = take_vote_but(m, ask) ? ask->vote_but : ask->vote;
    return pause_hear(&m->sessions->pausing.pause, ask->session,
                      (struct pause_word){ask->pause, phase});
}

/* ---- changes that void a vote ---- */

/* True if it may bring a file with unsent writes into the scope. */
static bool crosses_border(struct metaserver *m, const struct rpc_request *request)
{
    struct touches t = fs_touches(request->code, request->body);
    uint64_t reads = 0;
    if (request->code == MSG_meta_rename)
        return t.entries[0].parent != t.entries[1].parent &&
               is_below(m, t.entries[0].parent, &reads) != is_below(m, t.entries[1].parent, &reads);
    return (request->code == MSG_meta_link || request->code == MSG_trash_restore) &&
           is_below(m, t.entries[0].parent, &reads);
}

static bool may_write_in_scope(struct metaserver *m, const struct uuid *owner)
{
    struct fs_client key = {.rights = 0};
    (void)fs_find_client(meta_view(m), owner, &key);
    return fs_scope_admits(meta_view(m), m->sessions->pausing.scope, key.rights, key.root);
}

bool pausing_holds(struct metaserver *m, const struct rpc_request *request)
{
    const struct uuid *owner = &request->remote->identity.client;
    bool is_prepared = m->sessions->pausing.pause.phase == PAUSE_PREPARE;
    if (request->code == MSG_session_open)
        return obstacles_hold_key(m, owner) || (is_prepared && may_write_in_scope(m, owner));
    return is_prepared && crosses_border(m, request);
}

/* False if a partial vote or an excused sleeper has a stake now: another mount may have moved a
 * file with unsent writes into the scope since (F11). The entry then does not count as paused. */
static bool do_votes_hold(struct metaserver *m)
{
    const struct pausing *p = &m->sessions->pausing;
    size_t cursor = 0;
    for (uint64_t s; (s = pause_each(&p->pause, &cursor)) != 0;) {
        const struct unsent *u = map_get(&p->unsent, s);
        if ((u && !is_elsewhere(m, u)) || (sessions_is_asleep(m, s) && has_stake(m, s)))
            return false;
    }
    return true;
}

/* ---- the driver ---- */

/* True while a change that could void a vote is still on its way through the log. It was
 * proposed before the prepare phase, and do_votes_hold must see its effect. */
static bool awaits_log(struct metaserver *m)
{
    const struct pause *p = &m->sessions->pausing.pause;
    return p->phase == PAUSE_PREPARE && !p->is_proposed && changes_any_proposed(m, pausing_holds);
}

void pausing_go_on(struct metaserver *m)
{
    struct err_text why = {""};
    struct pausing *p = &m->sessions->pausing;
    for (enum pause_duty duty;
         !awaits_log(m) && (duty = pause_next(&p->pause, loop_now_ms())) != PAUSE_WAIT;) {
        if (duty == PAUSE_ANNOUNCE) {
            p->prepared_ms = loop_now_ms();
            join_all(m); /* an export may have moved */
            announce(m);
        } else if (duty == PAUSE_COMMIT) {
            p->command->propose(m, bytes_slice(&p->body), do_votes_hold(m));
        } else if (!excuse_sleepers(m)) {
            /* The duty is PAUSE_ABORT, and excusing the sleepers was not enough. */
            end_request(m, name_obstacles(m, &why), why.text);
        }
    }
}

void pausing_run(struct metaserver *m, const struct paused_command *command, struct slice body,
                 paused_fn *done, void *arg)
{
    struct pausing *p = &m->sessions->pausing;
    struct err_text why = {""};
    if (p->done) {
        keep_tenants_off(p, YIELD_MS);
        int busy =
            err_set(ERR_BUSY, &why, "another change to %s is in progress", p->command->subject);
        done(m, arg, &(struct paused_result){.status = busy, .why = why.text});
        return;
    }
    p->command = command;
    p->done = done;
    p->arg = arg;
    bytes_clear(&p->body);
    bytes_append(&p->body, body.data, body.size);
    p->scope.has_exports = !command->holds_writes || command->spans_exports;
    int status = command->check(m, body, &p->scope.dir, &why);
    if (status == PAUSE_NEEDED)
        status = check_awaited(m, &why);
    if (status < 0) {
        end_request(m, status, why.text);
    } else if (status == 0) {
        command->propose(m, body, false);
    } else {
        p->begun_ms = loop_now_ms();
        pause_begin(&p->pause, p->begun_ms);
        join_all(m);
        (void)excuse_sleepers(m); /* else each pause would first wait for them in vain */
        announce(m);
        sessions_go_on(m);
    }
}

void pausing_stop(struct metaserver *m, struct sessions *ended)
{
    if (ended->pausing.done)
        ended->pausing.done(m, ended->pausing.arg,
                            &(struct paused_result){.status = -ERR_NOT_LEADER, .why = ""});
    bytes_release(&ended->pausing.body);
    map_release_and_free(&ended->pausing.unsent);
    map_release_and_free(&ended->pausing.export_waits);
    pause_release(&ended->pausing.pause);
}
