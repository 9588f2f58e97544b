/* Tickets: read delegations (deleg_table.h) that the leader itself holds on files.
 *
 * No client may write to a file while a change of replicas copies its chunks
 * (docs/internals/replicas.md). The log does not show uncommitted writes, so the leader takes a
 * ticket. A client that wants to write ends the ticket, and the copy is discarded. That client
 * waits only while a command about the file is on its way through the log.
 *
 * A restore below a quota takes a ticket, too (docs/internals/quotas.md). */
#include <stdlib.h>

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

void tickets_answered(struct metaserver *m, uint64_t taken, int status)
{
    if (status == 0)
        tickets_void(m, taken);
    tickets_end(m, taken);
}
