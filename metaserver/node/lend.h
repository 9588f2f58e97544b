/* What clients may keep of the leader's answers, and what they give back before it changes
 * (docs/internals/coherence.md). metaserver/leases decides; here it learns which inodes requests
 * and answers are about. Loop, but for lend_told. */
#ifndef CAIRN_METASERVER_NODE_LEND_H
#define CAIRN_METASERVER_NODE_LEND_H

#include "common/base/bytes.h"
#include "common/net/rpc_server.h"
#include "metaserver/leases/leases.h"

struct metaserver;

enum { LEND_FEW = 4 };

/* A change on its way to the log. Belongs to the caller until lend_end. */
struct lend_change {
    struct leases_change change;
    void (*propose)(struct lend_change *c); /* nobody else keeps its inodes now */
    const struct rpc_request *request;
    uint64_t term;
    bool has_turn;                 /* and the names mean these: */
    uint64_t found[LEASES_NAMES];  /* FS_VICTIM_NONE = nothing */
    uint64_t few[LEND_FEW], *many; /* the inodes */
};

/* Calls c->propose: at once when nobody else keeps anything of it. `request`: NULL for the leader's
 * own commands. When the leadership ends first, it is never called. */
void lend_begin(struct metaserver *m, struct lend_change *c, const struct rpc_request *request,
                uint16_t code, struct slice body);
void lend_end(struct metaserver *m, struct lend_change *c);
/* It waited for what was somebody's own (own.h). */
void lend_again(struct metaserver *m, struct lend_change *c);

/* Appends the inodes, u64 each, that the answer tells of: those whose attributes are in it, and the
 * directories that the request names. Any thread. */
void lend_told(const struct rpc_request *request, int status, uint16_t code, struct slice body,
               struct bytes *out);
/* Before a question is answered: when it came. */
void lend_asked(struct metaserver *m, struct rpc_request *request);
/* An answer is about to leave: sets request->is_lent. */
void lend_answer(struct metaserver *m, struct rpc_request *request, struct slice told);
/* The same of a change. Its inodes are noted, too. */
void lend_changed(struct metaserver *m, struct rpc_request *request, const struct lend_change *c,
                  uint16_t code, struct slice body);

/* Clients have given something back, or ended: goes on at the end of this iteration. */
void lend_go_on(struct metaserver *m);
void lend_init(struct metaserver *m);
void lend_start(struct metaserver *m); /* a new term as leader */
void lend_stop(struct metaserver *m);

#endif
