/* Tickets: read delegations (deleg_table.h) that the leader itself holds on files.
 *
 * No client may write to a file while a change of replicas copies its chunks
 * (docs/internals/replicas.md). The log does not show uncommitted writes, so the leader takes a
 * ticket. A client that wants to write ends the ticket, and the copy is discarded. That client
 * waits only while a command about the file is on its way through the log.
 *
 * A restore below a quota takes a ticket, too (docs/internals/quotas.md). */
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/job.h"
#include "metaserver/node/leasing.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/node/delegs.h"

struct ticket {
    unsigned commands; /* proposed, and not ended yet */
    bool is_kept;      /* it lasts between commands, too */
    bool is_wanted;    /* a client waits to write */
};

/* ---- tickets ---- */

static void give_back(struct metaserver *m, uint64_t inode)
{
    free(map_remove(&m->tickets, inode));
    if (!m->deleg_table)
        return; /* the term is ending */
    deleg_table_unpin(m->deleg_table, inode, loop_now_ms());
    leasing_go_on(m);
}

int tickets_take(struct metaserver *m, uint64_t inode)
{
    struct ticket *t = map_get(&m->tickets, inode);
    int status = t && t->is_wanted ? -ERR_BUSY
                 : sessions_may_write_unreported(m, inode)
                     ? -ERR_BUSY
                     : deleg_table_pin(m->deleg_table, inode, loop_now_ms());
    leasing_go_on(m); /* deleg_table_pin may have queued a recall */
    if (status != 0)
        return status;
    if (!t) {
        t = xcalloc(1, sizeof *t);
        (void)map_put(&m->tickets, inode, t);
    }
    t->commands++;
    return 0;
}

void tickets_end(struct metaserver *m, uint64_t inode)
{
    struct ticket *t = map_get(&m->tickets, inode);
    if (t && --t->commands == 0 && (!t->is_kept || t->is_wanted))
        give_back(m, inode);
}

void tickets_keep(struct metaserver *m, uint64_t inode)
{
    struct ticket *t = map_get(&m->tickets, inode);
    CHECK(t != NULL);
    t->is_kept = true;
}

void tickets_void(struct metaserver *m, uint64_t inode)
{
    struct ticket *t = map_get(&m->tickets, inode);
    if (!t)
        return;
    t->is_kept = false;
    if (t->commands == 0)
        give_back(m, inode);
}

void tickets_wanted(struct metaserver *m, uint64_t inode)
{
    struct ticket *t = map_get(&m->tickets, inode);
    if (!t)
        return;
    t->is_wanted = true;
    if (t->commands == 0)
        give_back(m, inode);
}

bool tickets_is_undisturbed(const struct metaserver *m, uint64_t inode)
{
    const struct ticket *t = map_get(&m->tickets, inode);
    return t && t->is_kept && !t->is_wanted;
}

bool tickets_is_changing(const struct metaserver *m, uint64_t inode)
{
    const struct ticket *t = map_get(&m->tickets, inode);
    return t && t->commands > 0;
}

void tickets_stop(struct metaserver *m)
{
    map_release_and_free(&m->tickets);
}

/* ---- requests ---- */

static bool read_change(const struct rpc_request *r, struct msg_meta_set_copies *ret)
{
    return r->code == MSG_meta_set_copies && decode_meta_set_copies(r->body, ret) == 0;
}

static bool is_file(struct metaserver *m, uint64_t inode)
{
    struct wire_attr attr;
    return fs_get_attr(meta_view(m), inode, &attr) == 0 && S_ISREG(attr.mode);
}

/* Checks with the uid of the inode's owner: another user's job skips the inode, and so does not
 * conflict. */
static int check_jobs_for(struct metaserver *m, const struct msg_meta_set_copies *set,
                          struct err_text *why)
{
    struct job_copies wanted = {.inode = set->inode, .copies = set->copies};
    struct wire_attr attr;
    if (fs_get_attr(meta_view(m), set->inode, &attr) == 0)
        wanted.uid = attr.uid;
    return tickets_check_jobs(m, &wanted, why);
}

int tickets_check_jobs(struct metaserver *m, const struct job_copies *wanted, struct err_text *why)
{
    const struct job *other = fs_job_at_odds(m->fs, meta_view(m), wanted);
    return !other
               ? 0
               : err_set(ERR_REFUSED, why,
                         "job %u gives some of these files %u replicas: wait for it, or cancel it",
                         other->number, other->of_copies.copies);
}

/* Q7: a file without a name grows without credit. So its writer must commit before the restore is
 * checked, and learns of the quota with its next delegation. */
static int take_for_restore(struct metaserver *m, struct slice body, uint64_t *ret_taken)
{
    struct msg_trash_restore ask;
    struct wire_attr attr;
    if (decode_trash_restore(body, &ask) != 0 || fs_quota_of(meta_view(m), ask.parent) == 0 ||
        fs_get_attr(meta_view(m), ask.inode, &attr) != 0 || !S_ISREG(attr.mode) || attr.nlink != 0)
        return 0;
    int status = tickets_take(m, ask.inode);
    *ret_taken = status == 0 ? ask.inode : 0;
    return status != 0 && deleg_table_has_writer(m->deleg_table, ask.inode) ? -ERR_QUOTA_HELD
                                                                            : status;
}

int tickets_refusal(struct metaserver *m, const struct rpc_request *request, uint64_t *ret_taken,
                    struct err_text *why)
{
    struct msg_meta_set_copies set;
    if (request->code == MSG_trash_restore)
        return take_for_restore(m, request->body, ret_taken);
    if (!read_change(request, &set))
        return 0;
    int status = check_jobs_for(m, &set, why);
    if (status != 0 || !is_file(m, set.inode))
        return status;
    status = tickets_take(m, set.inode);
    *ret_taken = status == 0 ? set.inode : 0;
    return status;
}

void tickets_answered(struct metaserver *m, uint64_t taken, int status)
{
    if (status == 0)
        tickets_void(m, taken);
    tickets_end(m, taken);
}
