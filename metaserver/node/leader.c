/* Whether this node is the leader and ready to serve, and what it does with a request if not. */
#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/node/metaserver.h"

/* True if this node leads, and has applied all entries of earlier terms. */
bool meta_is_ready(const struct metaserver *m)
{
    return m->is_leader && m->leader_ready_ms != 0;
}

uint64_t meta_applied(const struct metaserver *m)
{
    struct fs_status status;
    fs_get_status(m->fs, &status);
    return status.applied_index;
}

/* Checks the log position that a client or chunkserver has last seen. False if this log has
 * another entry at that index, or never had one: the metadata was then rolled back. Term 0
 * passes, because the sender has seen nothing yet. An entry that is no longer in memory cannot
 * be compared. It passes if it is applied, and not older than the last restore, whose index is
 * the `count` of NOTE_RESTORED. */
bool meta_has_been_at(struct metaserver *m, uint64_t term, uint64_t index)
{
    struct rec_note restored = {.count = 0};
    uint64_t here = raft_driver_term_at(m->driver, index);
    if (term == 0 || here != 0)
        return term == 0 || here == term;
    (void)fs_get_note(meta_view(m), NOTE_RESTORED, &restored);
    return index >= restored.count && index <= meta_applied(m);
}

/* Replies -ERR_NOT_LEADER, with the address to try next. A leader that is not ready names
 * itself. */
void meta_refuse(struct metaserver *m, struct rpc_request *take_request)
{
    bool leads = raft_driver_is_leader(m->driver);
    rpc_reply_error(take_request, -ERR_NOT_LEADER, leads ? "the new leader is catching up" : "",
                    leads ? raft_driver_peer_address(m->driver, (uint32_t)m->options.id)
                          : raft_driver_leader_address(m->driver));
}

struct waiting {
    struct metaserver *m;
    struct rpc_request *request;
    meta_request_fn *fn;
};

static void on_sure(void *arg, int status)
{
    struct waiting w = *(struct waiting *)arg;
    free(arg);
    if (status == 0 && meta_is_ready(w.m))
        w.fn(w.m, w.request);
    else if (status == -ERR_BUSY) /* too many wait */
        rpc_reply_error(w.request, status, NULL, NULL);
    else
        meta_refuse(w.m, w.request);
}

/* Calls `fn` once Raft has confirmed that this node leads, and all entries committed so far are
 * applied. If that fails, replies with an error. */
void meta_await_sure(struct metaserver *m, struct rpc_request *take_request, meta_request_fn *fn)
{
    struct waiting *w = xmalloc(sizeof *w);
    *w = (struct waiting){m, take_request, fn};
    raft_driver_read(m->driver, on_sure, w);
}
