/* The life of struct sessions: a term begins, log entries change it, waiting work resumes, and the
 * term ends.
 *
 * struct sessions holds all that only the leader knows of its clients: leases, delegations,
 * private inodes, and the requests that wait for them. sessions_start builds it from the
 * replicated rows. No event resumes a waiting request directly. It calls sessions_go_on, and
 * on_resume then polls each module at the end of the loop's iteration. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/sessions/auditing.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/freezing.h"
#include "metaserver/sessions/leasing.h"
#include "metaserver/sessions/locks.h"
#include "metaserver/sessions/pausing.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/quotas.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

/* Tells each module what a log entry has changed. The entry's batch is still open, so nothing
 * here may call meta_view, which would commit the batch. */
static void on_applied(struct metaserver *m, const struct fs_result *result)
{
    if (result->session)
        m->sessions->changed_index = meta_applied(m);
    if (result->block)
        private_given(m, result->session, result->block, result->block << NUMBERS_SHIFT);
    /* An entry that can end many sessions lists them all in `taken_away`. */
    for (size_t at = 0; at < result->taken_away.size; at += sizeof(uint64_t))
        sessions_ended(m, load_u64(result->taken_away.data + at), true);
    if (result->session_ended && result->taken_away.size == 0)
        sessions_ended(m, result->session_ended, result->session_lost);
    /* A batch has nested directories too deeply. After the recall, the leader can refuse the
     * next mkdir. */
    if (result->is_too_deep && sessions_exists(m, result->session))
        private_recall(m, result->session);
    if (result->has_lost_ends && sessions_exists(m, result->session))
        obstacles_blame(m,
                        /* The session has committed an unflushed tail that is lost. Cutting it
                         * off removes the snapshots that are not flushed yet, so the session
                         * counts as an obstacle to snapshots. */
                        session_find(m, result->session));
    quotas_applied(m, result);
    freezing_applied(m, result);
    if (result->unlocked_inode)
        locks_freed(m, result->unlocked_inode);
    if (result->freed_inode)
        deleg_table_forget(m->sessions->deleg_table, result->freed_inode);
    if (result->orphan_inode)
        sessions_orphaned(m);
}

static void send_recalls(struct metaserver *m)
{
    for (uint64_t session; (session = leases_next_asked(m->sessions->leases)) != 0;)
        sessions_answer(m, session);
}

/* Keep-alives are answered last, so that they carry the recalls of all steps before. A step that
 * calls Raft may end the term. */
static void on_resume(void *arg)
{
    static void (*const steps[])(struct metaserver *
                                 m) = {leasing_resume, private_go_on, locks_go_on, delegs_go_on,
                                       quotas_go_on,   pausing_go_on, send_recalls};
    struct metaserver *m = arg;
    for (size_t i = 0; m->sessions && i < sizeof steps / sizeof *steps; i++)
        steps[i](m);
}

void sessions_go_on(struct metaserver *m)
{
    if (m->sessions)
        loop_defer_schedule(&m->sessions->resume);
}

void sessions_start(struct metaserver *m)
{
    CHECK(meta_is_ready(m) && !m->sessions);
    struct sessions *all = xcalloc(1, sizeof *all);
    /* Lease numbers and ids of pauses start here, above all those of earlier leaders. */
    uint64_t first_number = m->leader_term << 32;
    map_init(&all->by_id, m->identity.instance);
    map_init(&all->pins, m->identity.instance);
    map_init(&all->taken, m->identity.instance);
    map_init(&all->lock_recalls, m->identity.instance);
    map_init(&all->stamping, m->identity.instance);
    list_init(&all->proposals);
    list_init(&all->commands);
    list_init(&all->audit_queue);
    list_init(&all->waiting_claims);
    list_init(&all->expired);
    list_init(&all->private_waiters);
    list_init(&all->lock_waits);
    loop_defer_init(&all->resume, m->loop, on_resume, m);
    all->changed_index = m->leader_ready_index;
    all->leases = leases_create(first_number, LEASES_MAX);
    all->deleg_table = deleg_table_create(m->leader_term);
    all->quota_epoch = fs_quota_epoch(meta_view(m));
    all->limits_owners = fs_limits_owners(m->fs);
    all->snapshot_epoch = fs_snapshot_epoch(m->fs);
    pause_init(&all->pausing.pause, first_number);
    m->sessions = all;
    m->on_applied = on_applied;
    for (struct fs_session row = {.id = 0}; fs_next_session(meta_view(m), row.id, &row) == 0;)
        session_add(m, &row, false);
    private_start(m);
    delegs_began(m);
}

void sessions_stop(struct metaserver *m)
{
    struct sessions *ended = m->sessions;
    if (!ended)
        return;
    m->sessions = NULL;
    m->on_applied = NULL;
    loop_defer_cancel(&ended->resume);
    private_stop(m, ended);
    delegs_stop(m, ended);
    leases_destroy(ended->leases);
    pausing_stop(m, ended);
    locks_stop(m, ended);
    MAP_EACH(e, &ended->by_id) {
        struct session_state *s = e->value;
        if (s->alive) /* else the client would look for another leader only after seconds */
            meta_refuse(m, s->alive);
    }
    changes_stop(m, ended);
    auditing_stop(ended);
    map_release_and_free(&ended->by_id);
    map_release(&ended->stamping);
    map_release(&ended->held_quotas);
    map_release(&ended->held_owners);
    map_release_and_free(&ended->obstacles);
    map_release_and_free(&ended->key_limits);
    map_release(&ended->exports_over);
    free(ended);
}

void sessions_assert(const struct metaserver *m)
{
    const struct sessions *all = m->sessions;
    size_t blocks = 0, writers = 0;
    CHECK((all != NULL) == meta_is_ready(m));
    if (!all)
        return;
    const struct pause *pause = &all->pausing.pause;
    MAP_EACH(e, &all->by_id) {
        const struct session_state *s = e->value;
        const struct private_block *p = &s->privates;
        bool may_write = !(s->rights & CLIENT_READ_ONLY);
        CHECK(s->id == e->key && s->id <= all->newest);
        CHECK(!s->may_hold || (s->keeps && !s->reclaimed));
        CHECK(p->block == 0 || map_get(&all->privates, p->block) == session_as_arg(s->id));
        CHECK(p->from == 0 || block_of_inode(p->from) == p->block ||
              block_of_inode(p->from - 1) == p->block);
        CHECK(may_write || !map_get(&pause->participants, s->id));
        blocks += p->block != 0;
        writers += map_get(&pause->participants, s->id) != NULL;
    }
    CHECK(all->privates.count == blocks);
    CHECK(pause->participants.count == writers && pause->missing <= writers);
    CHECK(pause->phase == PAUSE_NONE ? writers == 0 : all->pausing.done != NULL);
    deleg_table_assert(all->deleg_table);
}
