/* Drives a pause (pausing.h): announces its phases, passes over sleeping mounts, and names the
 * clients that are in the way. */
#include "metaserver/sessions/pausing.h"

#include <sys/stat.h>

#include "common/base/log.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    STAKE_READS_MAX = 1000000, /* rows for one pause: a third of a second. Then it is aborted */
};

bool pausing_on_alive(struct metaserver *m, const struct msg_session_alive *ask)
{
    struct pause *p = &m->sessions->pausing.pause;
    return pause_hear(p, ask->session, (struct pause_word){ask->pause, ask->vote});
}

static void announce(struct metaserver *m)
{
    size_t cursor = 0;
    for (uint64_t session; (session = pause_each(&m->sessions->pausing.pause, &cursor)) != 0;)
        sessions_answer(m, session);
}

/* Names the participants that have not voted. Returns 0 if there is none. */
static int name_obstacles(struct metaserver *m, struct err_text *why)
{
    const struct pause *p = &m->sessions->pausing.pause;
    struct session_names names = {0};
    size_t cursor = 0;
    for (uint64_t s; (s = pause_each(p, &cursor)) != 0;)
        if (!pause_has_voted(p, s))
            session_names_add(m, s, &names);
    if (names.count == 0)
        return 0;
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

static void end(struct metaserver *m, int status, const char *why)
{
    struct pausing *p = &m->sessions->pausing;
    bool was_paused = p->pause.phase != PAUSE_NONE;
    uint64_t waited_ms = p->pause.phase == PAUSE_PREPARE ? loop_now_ms() - p->prepared_ms : 0;
    p->done(m, p->arg, &(struct paused_result){status, why, (uint32_t)waited_ms});
    p->done = NULL;
    pause_end(&p->pause);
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
    if (m->sessions && m->leader_term == (uintptr_t)term && !is_open)
        end(m, status, "");
}

void pausing_commit(struct metaserver *m, struct wire_message entry)
{
    changes_propose(m, entry, on_applied, (void *)(uintptr_t)m->leader_term);
}

/* ---- sleeping mounts (Q11) ---- */

struct stake_search {
    struct metaserver *m;
    uint64_t dir, reads;
    bool is_snapshot;
};

static bool is_at_stake(void *arg, uint64_t inode)
{
    struct stake_search *s = arg;
    struct wire_attr attr;
    if (s->is_snapshot && fs_get_attr(meta_view(s->m), inode, &attr) == 0 && !S_ISDIR(attr.mode) &&
        attr.nlink > 1)
        return true; /* F11: it counts in one directory, but any of its names may be below this one
                      */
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
 * from credit, which the pause of a quota makes void. */
static bool has_stake(struct stake_search *s, uint64_t session)
{
    return (!s->is_snapshot && fs_has_credit(meta_view(s->m), session)) ||
           has_private_stake(s, session) ||
           deleg_table_any_written(s->m->sessions->deleg_table, session, is_at_stake, s);
}

/* With a new lease number, a mount gets no delegation before a keep-alive has told it of the pause
 * or of its epoch. True if no vote is missing now. */
static bool excuse_sleepers(struct metaserver *m)
{
    struct pause *p = &m->sessions->pausing.pause;
    size_t cursor = 0;
    struct stake_search search = {.m = m,
                                  .dir = m->sessions->pausing.dir,
                                  .is_snapshot = m->sessions->pausing.command->holds_writes};
    for (uint64_t s; (s = pause_each(p, &cursor)) != 0;) {
        if (pause_has_voted(p, s) || !sessions_is_asleep(m, s) || has_stake(&search, s))
            continue;
        leases_renumber(m->sessions->leases, s);
        pause_excuse(p, s);
    }
    return p->missing == 0;
}

/* F11: another mount may have moved a sleeper's file into the snapshot's directory since. While
 * such a change is on its way through the log, a stake anywhere counts. */
static bool do_excuses_hold(struct metaserver *m)
{
    const struct pausing *p = &m->sessions->pausing;
    bool may_move = changes_is_pending(m, MSG_meta_rename) || changes_is_pending(m, MSG_meta_link);
    struct stake_search search = {
        .m = m, .dir = may_move ? ROOT_INODE : p->dir, .is_snapshot = true};
    size_t cursor = 0;
    for (uint64_t s; p->command->holds_writes && (s = pause_each(&p->pause, &cursor)) != 0;)
        if (sessions_is_asleep(m, s) && has_stake(&search, s))
            return false;
    return true;
}

/* ---- the driver ---- */

void pausing_go_on(struct metaserver *m)
{
    struct err_text why = {""};
    struct pausing *p = &m->sessions->pausing;
    for (enum pause_duty duty; (duty = pause_next(&p->pause, loop_now_ms())) != PAUSE_WAIT;) {
        if (duty == PAUSE_ANNOUNCE) {
            p->prepared_ms = loop_now_ms();
            announce(m);
        } else if (duty == PAUSE_COMMIT) {
            p->command->propose(m, bytes_slice(&p->body), do_excuses_hold(m));
        } else if (!excuse_sleepers(m)) {
            end(m, name_obstacles(m, &why), why.text);
        }
    }
}

void pausing_run(struct metaserver *m, const struct paused_command *command, struct slice body,
                 paused_fn *done, void *arg)
{
    struct pausing *p = &m->sessions->pausing;
    struct err_text why = {""};
    if (p->done) {
        int busy =
            err_set(ERR_BUSY, &why, "another change of %s is under way", p->command->subject);
        done(m, arg, &(struct paused_result){.status = busy, .why = why.text});
        return;
    }
    p->command = command;
    p->done = done;
    p->arg = arg;
    bytes_clear(&p->body);
    bytes_append(&p->body, body.data, body.size);
    int status = command->check(m, body, &p->dir, &why);
    if (status < 0) {
        end(m, status, why.text);
    } else if (status == 0) {
        command->propose(m, body, false);
    } else {
        pause_begin(&p->pause, loop_now_ms());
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
    pause_release(&ended->pausing.pause);
}
