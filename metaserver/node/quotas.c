/* Quotas at the leader: the driver of metaserver/leases/pause.h, and recalls of credit. */
#include "metaserver/node/quotas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/escape.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/leases/deleg_table.h"
#include "metaserver/leases/pause.h"
#include "metaserver/node/leasing.h"
#include "metaserver/node/private_inodes.h"

#include "common/base/banned.h"

enum { NAMED_MAX = 3, NAME_SIZE = 120 }; /* clients in one error text */
enum {
    STAKE_READS_MAX = 1000000
}; /* rows for one pause, in a third of a second; then it is aborted */

struct quotas {
    struct pause pause;
    struct rpc_request *request; /* the quota_set that is under way, or NULL */
    uint64_t session_last;       /* the newest one that has begun */
    uint64_t epoch;              /* of the last applied entry, also if its batch is taken back */
    struct map held;             /* the quotas whose credit is to be recalled */
    struct map recalled;         /* the sessions whose next reply recalls their credit */
};

void quotas_start(struct metaserver *m)
{
    quotas_stop(m);
    m->quotas = xcalloc(1, sizeof *m->quotas);
    m->quotas->epoch = fs_quota_epoch(meta_view(m));
    pause_init(&m->quotas->pause, m->leader_term << 32);
}

void quotas_stop(struct metaserver *m)
{
    struct quotas *q = m->quotas;
    if (!q)
        return;
    if (q->request && m->driver)
        meta_refuse(m, q->request);
    else if (q->request)
        rpc_request_drop(q->request);
    pause_release(&q->pause);
    map_release(&q->held);
    map_release(&q->recalled);
    free(q);
    m->quotas = NULL;
}

/* ---- sessions ---- */

void quotas_session_began(struct metaserver *m, const struct fs_session *row)
{
    struct quotas *q = m->quotas;
    q->session_last = row->id > q->session_last ? row->id : q->session_last;
    if (!(row->rights & CLIENT_READ_ONLY))
        pause_join(&q->pause, row->id);
}

void quotas_session_ended(struct metaserver *m, uint64_t session)
{
    pause_leave(&m->quotas->pause, session);
    (void)map_remove(&m->quotas->recalled, session);
}

/* Level 0: it has not sent a keep-alive yet. */
static bool is_too_old(const struct metaserver *m, uint64_t session)
{
    struct rec_session_info info = {.session = session};
    sessions_describe(m, &info);
    return info.level_max != 0 && info.level_max < LEVEL_SUMS;
}

bool quotas_on_alive(struct metaserver *m, const struct msg_session_alive *ask)
{
    struct quotas *q = m->quotas;
    if (q->pause.phase != PAUSE_NONE && is_too_old(m, ask->session))
        return false;
    bool has_news = pause_hear(&q->pause, ask->session, (struct pause_word){ask->pause, ask->vote});
    return has_news || map_get(&q->recalled, ask->session);
}

void quotas_answer_alive(struct metaserver *m, uint64_t session, struct msg_session_alive_r *r)
{
    struct pause_word word = pause_tell(&m->quotas->pause, session);
    r->quota_epoch = m->quotas->epoch;
    r->pause = word.id;
    r->phase = word.phase;
    r->recalls_credit = map_remove(&m->quotas->recalled, session) != NULL;
}

/* ---- credit ---- */

void quotas_applied(struct metaserver *m, const struct fs_result *result)
{
    if (m->quotas && result->quota_epoch != 0)
        m->quotas->epoch = result->quota_epoch;
    if (m->quotas && result->held_quota != 0) {
        (void)map_put(&m->quotas->held, result->held_quota, m);
        leasing_go_on(m);
    }
}

/* A recall may be lost. The call that lacks the credit is repeated, and recalls it again. */
static void recall_credit(struct metaserver *m)
{
    struct quotas *q = m->quotas;
    MAP_EACH(e, &q->held) {
        for (uint64_t s = 0; (s = fs_next_credit_holder(meta_view(m), e->key, s)) != 0;) {
            (void)map_put(&q->recalled, s, m);
            sessions_answer(m, s);
        }
        (void)map_remove(&q->held, e->key);
    }
}

/* ---- the pause ---- */

static void announce(struct metaserver *m)
{
    size_t cursor = 0;
    for (uint64_t session; (session = pause_each(&m->quotas->pause, &cursor)) != 0;)
        sessions_answer(m, session);
}

static void append_name(struct metaserver *m, uint64_t session, struct bytes *names)
{
    struct fs_session row = {.name = ""};
    char name[NAME_SIZE], safe[NAME_SIZE];
    (void)fs_next_session(meta_view(m), session - 1, &row);
    (void)snprintf(name, sizeof name, "%s%.40s%s%.40s", names->size ? ", " : "", row.name,
                   row.mount[0] ? ":" : "", row.mount);
    (void)escape_text(slice_str(name), safe, sizeof safe); /* any client chooses its name */
    bytes_append(names, safe, strlen(safe));
}

/* Names the participants that are too old to vote, or else those that have not voted. Returns 0 if
 * there is none. */
static int name_obstacles(struct metaserver *m, bool of_old, struct err_text *why)
{
    const struct pause *p = &m->quotas->pause;
    struct bytes names = {0};
    char more[32] = "";
    unsigned count = 0;
    size_t cursor = 0;
    int status = 0;
    for (uint64_t s; (s = pause_each(p, &cursor)) != 0;)
        if ((of_old ? is_too_old(m, s) : !pause_has_voted(p, s)) && count++ < NAMED_MAX)
            append_name(m, s, &names);
    if (count > NAMED_MAX)
        (void)snprintf(more, sizeof more, " and %u more", count - NAMED_MAX);
    if (count > 0)
        status = err_set(of_old ? ERR_REFUSED : ERR_LOCKED, why, "%s: %.*s%s",
                         of_old ? "upgrade or unmount the clients that are too old for quotas"
                         : p->phase == PAUSE_PREPARE ? "not written out in time"
                                                     : "no answer from",
                         (int)names.size, (const char *)names.data, more);
    bytes_release(&names);
    return status;
}

static void reply(struct rpc_request *take_request, int status, const char *why)
{
    if (status == 0)
        rpc_answer(take_request, MESSAGE(done_r));
    else
        rpc_reply_error(take_request, status, why, NULL);
}

static void end(struct metaserver *m, int status, const char *why)
{
    struct quotas *q = m->quotas;
    bool was_paused = q->pause.phase != PAUSE_NONE;
    reply(q->request, status, why);
    q->request = NULL;
    pause_end(&q->pause);
    if (!was_paused)
        return;
    if (status != 0)
        log_info("pause.aborted", "error=%s why=\"%s\"", err_name(status), why);
    announce(m);
}

/* Q1: with -ERR_CLOSED the next leader may still commit the entry. This term is ending, and the
 * participants stay blocked until that leader replies. */
static void on_applied(struct metaserver *m, void *term, int status)
{
    bool is_open = status == -ERR_CLOSED || status == -ERR_CANCELLED;
    if (m->quotas && m->leader_term == (uintptr_t)term && !is_open)
        end(m, status, "");
}

static struct msg_quota_change change_of(const struct metaserver *m,
                                         const struct rpc_request *request)
{
    struct msg_quota_set ask = {.dir = 0};
    (void)decode_quota_set(request->body, &ask);
    return (struct msg_quota_change){.dir = ask.dir,
                                     .bytes = ask.bytes,
                                     .files = ask.files,
                                     .path = ask.path,
                                     .is_paused = m->quotas->pause.is_proposed,
                                     .session_last = m->quotas->session_last};
}

static void propose(struct metaserver *m)
{
    struct msg_quota_change change = change_of(m, m->quotas->request);
    meta_propose_command(m, MESSAGE_OF(quota_change, &change), on_applied,
                         (void *)(uintptr_t)m->leader_term);
}

/* ---- sleeping mounts (Q11) ---- */

struct stake_search {
    struct metaserver *m;
    uint64_t dir, reads;
};

static bool is_at_stake(void *arg, uint64_t inode)
{
    struct stake_search *s = arg;
    return s->reads >= STAKE_READS_MAX ||
           fs_counts_below(meta_view(s->m), inode, s->dir, &s->reads);
}

/* A queued change needs a private directory or file that the leader has. The session's numbers may
 * be in use in each export. */
static bool has_private_stake(struct stake_search *s, uint64_t session)
{
    const struct private_block *p = sessions_private(s->m, session);
    uint64_t first = p->from != 0 ? p->from : p->block << NUMBERS_SHIFT;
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
 * from credit, which the pause makes void. */
static bool has_stake(struct stake_search *s, uint64_t session)
{
    return fs_has_credit(meta_view(s->m), session) || has_private_stake(s, session) ||
           deleg_table_any_written(s->m->deleg_table, session, is_at_stake, s);
}

/* With a new lease number, a mount gets no delegation before a keep-alive has told it of the pause
 * or of its epoch. True if no vote is missing now. */
static bool excuse_sleepers(struct metaserver *m)
{
    struct pause *p = &m->quotas->pause;
    struct msg_quota_set ask = {.dir = 0};
    size_t cursor = 0;
    (void)decode_quota_set(m->quotas->request->body, &ask);
    struct stake_search search = {.m = m, .dir = ask.dir};
    for (uint64_t s; (s = pause_each(p, &cursor)) != 0;) {
        if (pause_has_voted(p, s) || is_too_old(m, s) || !sessions_is_asleep(m, s) ||
            has_stake(&search, s))
            continue;
        leases_renumber(m->leases, s);
        pause_excuse(p, s);
    }
    return p->missing == 0;
}

/* ---- the driver ---- */

void quotas_go_on(struct metaserver *m)
{
    struct err_text why = {""};
    if (!m->quotas)
        return;
    recall_credit(m);
    for (enum pause_duty duty;
         (duty = pause_next(&m->quotas->pause, loop_now_ms())) != PAUSE_WAIT;) {
        if (duty == PAUSE_ANNOUNCE) {
            announce(m);
        } else if (duty == PAUSE_COMMIT) {
            propose(m);
        } else if (!excuse_sleepers(m)) {
            int status = name_obstacles(m, true, &why);
            end(m, status ? status : name_obstacles(m, false, &why), why.text);
        }
    }
}

/* -ERR_BUSY: the change needs a pause. */
static int check(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    struct msg_quota_set ask;
    struct fs_result result;
    struct bytes body = {0};
    int status = decode_quota_set(request->body, &ask);
    if (status != 0)
        return status;
    if (!fs_has_sums(meta_view(m)))
        return err_set(ERR_REFUSED, why,
                       "the cluster has no sums yet; it counts its files in the background after: "
                       "cairn upgrade finish");
    struct msg_quota_change change = change_of(m, request);
    encode_quota_change(&body, &change);
    (void)fs_check_request(m->fs, meta_view(m), MSG_quota_change, bytes_slice(&body), &result);
    bytes_release(&body);
    if (result.status == -ERR_RANGE)
        return err_set(ERR_REFUSED, why, "a cluster has at most %d quotas", FS_QUOTAS_MAX);
    status = result.status == -ERR_BUSY ? name_obstacles(m, true, why) : 0;
    return status ? status : result.status;
}

void quotas_on_set(struct metaserver *m, struct rpc_request *take_request)
{
    struct quotas *q = m->quotas;
    struct err_text why = {""};
    if (q->request) {
        reply(take_request, -ERR_BUSY, "another quota is being set");
        return;
    }
    q->request = take_request;
    int status = check(m, take_request, &why);
    if (status == -ERR_BUSY) {
        pause_begin(&q->pause, loop_now_ms());
        announce(m);
        leasing_go_on(m);
    } else if (status == 0) {
        propose(m);
    } else {
        end(m, status, why.text);
    }
}

/* ---- restores ---- */

/* Q7: a file without a name grows without credit. So its writer must commit before the restore is
 * checked, and learns of the quota with its next delegation. */
static int pin_for_restore(struct metaserver *m, const struct rpc_request *request,
                           uint64_t *ret_pinned, struct err_text *why)
{
    (void)why;
    struct msg_trash_restore ask;
    struct wire_attr attr;
    if (decode_trash_restore(request->body, &ask) != 0 ||
        fs_quota_of(meta_view(m), ask.parent) == 0 ||
        fs_get_attr(meta_view(m), ask.inode, &attr) != 0 || !S_ISREG(attr.mode) || attr.nlink != 0)
        return 0;
    int status = tickets_take(m, ask.inode);
    *ret_pinned = status == 0 ? ask.inode : 0;
    return status != 0 && deleg_table_has_writer(m->deleg_table, ask.inode) ? -ERR_QUOTA_HELD
                                                                            : status;
}

void quotas_on_restore(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.check = pin_for_restore};
    meta_propose_with(m, take_request, &steps);
}

/* ---- clients of level 1 (Q8) ---- */

static bool has_no_quota(void *m, uint64_t *inode)
{
    return fs_quota_of(meta_view(m), *inode) == 0;
}

/* No quota appears while such a client has a session, so no admitted request meets one later. */
int quotas_check_old_client(struct metaserver *m, const struct rpc_request *request,
                            struct err_text *why)
{
    if (m->quotas->epoch == 0 ||
        msg_each_inode(request->code, request->body, has_no_quota, m, NULL) != -ERR_REFUSED)
        return 0;
    return err_set(ERR_READ_ONLY, why, "this client is too old to write below a quota; upgrade it");
}
