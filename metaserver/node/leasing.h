/* What clients may keep of the leader's answers, and what they give back before it changes
 * (docs/internals/coherence.md). metaserver/leases decides; here it learns which inodes requests
 * and answers are about. Loop, but for leasing_told. */
#ifndef CAIRN_METASERVER_NODE_LEASING_H
#define CAIRN_METASERVER_NODE_LEASING_H

#include "common/base/bytes.h"
#include "common/net/rpc_server.h"
#include "metaserver/leases/leases.h"

struct metaserver;

enum { LEASING_FEW = 4 };

/* A change on its way to the log. Belongs to the caller until leasing_end. */
struct leasing_change {
    struct leases_change change;
    void (*propose)(struct leasing_change *c); /* nobody else keeps its inodes now */
    const struct rpc_request *request;
    uint64_t term;
    bool has_turn;                    /* and the names mean these: */
    uint64_t found[LEASES_NAMES];     /* FS_VICTIM_NONE = nothing */
    uint64_t few[LEASING_FEW], *many; /* the inodes */
};

/* Calls c->propose: at once when nobody else keeps anything of it. `request`: NULL for the leader's
 * own commands. When the leadership ends first, it is never called. */
void leasing_begin(struct metaserver *m, struct leasing_change *c,
                   const struct rpc_request *request, uint16_t code, struct slice body);
void leasing_end(struct metaserver *m, struct leasing_change *c);
/* It waited for what was somebody's own (private_inodes.h). */
void leasing_again(struct metaserver *m, struct leasing_change *c);

/* Appends the inodes, u64 each, that the answer tells of: those whose attributes are in it, and the
 * directories that the request names. Any thread. */
void leasing_told(const struct rpc_request *request, int status, uint16_t code, struct slice body,
                  struct bytes *out);
/* Before a question is answered: when it came. */
void leasing_asked(struct metaserver *m, struct rpc_request *request);
/* An answer is about to leave: sets request->is_leased. */
void leasing_answer(struct metaserver *m, struct rpc_request *request, struct slice told);
/* The same of a change. Its inodes are noted, too. */
void leasing_changed(struct metaserver *m, struct rpc_request *request,
                     const struct leasing_change *c, uint16_t code, struct slice body);

/* Clients have given something back, or ended: goes on at the end of this iteration. */
void leasing_go_on(struct metaserver *m);
void leasing_init(struct metaserver *m);
void leasing_start(struct metaserver *m); /* a new term as leader */
void leasing_stop(struct metaserver *m);

#endif
