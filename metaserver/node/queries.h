/* Answers queries on all cores. The loop gathers them during one iteration, runs them together with
 * helper threads, and sends the replies.
 *
 * The loop answers a few queries itself, because a hand-off would cost more. If there are many,
 * helpers take blocks of QUERIES_BLOCK while the loop works on others. So no query waits for a
 * helper to wake. A listing that may be long always goes to a helper: it would block the loop for
 * milliseconds.
 *
 * LINEARIZABILITY. A reply must show all that was acknowledged before the request came.
 *   1. Only the loop applies and acknowledges. An acknowledgement may leave before the database's
 *      commit, but the loop commits before it adds a request, and adds none while the commit is
 *      deferred. So the newest snapshot then has all that this leader has acknowledged.
 *   2. The answering thread takes the newest snapshot after all requests of the block came. A
 *      helper renews its view for each block. The loop's view is renewed with each commit.
 *   3. When the block's replies are built, the loop checks once (options.answer) that this node
 *      has a valid leader lease, in the term in which the request came. If so, no newer leader has
 *      committed anything, and the entries of older terms were applied before this leader was
 *      ready (R15, R16). The term matters: a leader that was deposed and elected again has a
 *      lease, but the reply may be from in between.
 *   4. Consecutive queries never go back in time. The later one's snapshot is taken after the
 *      earlier one's reply left, and snapshots only advance.
 * A snapshot may show entries that are not acknowledged yet. Raft has committed those, too.
 *
 * Threads: call all functions on the loop. A helper touches only its block, its view and the
 * read-only fields of the block's requests. */
#ifndef CAIRN_METASERVER_NODE_QUERIES_H
#define CAIRN_METASERVER_NODE_QUERIES_H

#include "common/net/loop.h"
#include "common/net/rpc_server.h"
#include "metaserver/fs/fs.h"
#include "metaserver/fs/touches.h"

enum { QUERIES_BLOCK = 32, QUERIES_HELPERS_MAX = 64 };

struct queries;

struct query_answer {
    struct rpc_request *request; /* the callback takes it */
    uint64_t term, moment;       /* as passed to queries_add */
    int status;                  /* 0 or a negated err */
    uint16_t code;
    struct slice body;      /* valid for the callback */
    struct slice described; /* from fs_described; valid for the callback */
};

struct queries_options {
    struct loop *loop;
    unsigned helper_count; /* 0 .. QUERIES_HELPERS_MAX; 0 = the loop does everything */
    /* Gets the replies of one block. It must check them (see 3. above) and send them. */
    void (*answer)(void *arg, const struct query_answer *answers, unsigned count);
    void *arg;
};

struct queries *queries_create(const struct queries_options *options);
void queries_destroy(struct queries *q); /* answers what is left; NULL is allowed */

/* Begins to serve from this state; `view` is the loop's, renewed by the owner after each commit.
 * Both are borrowed until queries_close. The errors of fs_view_begin. */
int queries_open(struct queries *q, struct fs *fs, struct fs_view *view);
/* Before fs_close: answers what is left, waits for the helpers, gives up their views. Harmless
 * when not open. */
void queries_close(struct queries *q);

/* Queues a query of which fs_query_is_for_any_thread is true. The callback runs at the end of this
 * iteration or later, never in this call. */
void queries_add(struct queries *q, struct rpc_request *take_request, uint64_t term,
                 uint64_t moment);

/* Blocks that helpers have answered, since the start. */
uint64_t queries_helped(const struct queries *q);

#endif
