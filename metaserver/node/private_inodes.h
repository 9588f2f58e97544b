/* What a client made under numbers of its block is its own: it may change it and tell us later
 * (docs/internals/coherence.md). So nobody else is told of it, or changes it, before that client
 * has sent all that it knows and given it up. Here is who waits for that. Leader only; loop. */
#ifndef CAIRN_METASERVER_NODE_PRIVATE_INODES_H
#define CAIRN_METASERVER_NODE_PRIVATE_INODES_H

#include "metaserver/node/metaserver.h"

struct leasing_change;

/* What a session has as its own; in its state. */
struct private_block {
    uint64_t block; /* of inode numbers; 0 = none */
    uint64_t from;  /* smaller ones are everybody's; 0 = it has not said yet */
    /* Somebody waits for it: when it was asked last, and since when without a pause. */
    uint64_t asked_ms, since_ms;
    bool is_asked; /* and has not said anything new since */
};

/* The session has got this block, and no other any more; `from` as in struct private_block. */
void private_given(struct metaserver *m, uint64_t session, uint64_t block, uint64_t from);
void private_ended(struct metaserver *m, const struct private_block *block);
/* With a keep-alive: smaller numbers are everybody's. True: somebody waits for the others, so the
 * next one shall come soon. */
bool private_said(struct metaserver *m, uint64_t session, uint64_t from);
/* As in struct private_block. While it is 0 no change of what is own is taken: the last leader may
 * have told others of it. */
uint64_t private_from(const struct metaserver *m, uint64_t session);
/* Whose block the number is in; 0 = nobody's. */
uint64_t private_session(const struct metaserver *m, uint64_t inode);
/* It is this session's own. */
bool private_is_of(const struct metaserver *m, uint64_t session, uint64_t inode);

/* An answer tells of these inodes (leasing_told). True: one is somebody else's own; then the
 * request is kept, and given to `ask` later, to be answered anew. A list that is only a guess is
 * refused.
 */
bool private_holds_up_query(struct metaserver *m, struct rpc_request *request, struct slice told,
                            meta_request_fn *ask);
/* The same of a change that has found its inodes; it goes on with leasing_again. */
bool private_holds_up_change(struct metaserver *m, struct leasing_change *c);

void private_go_on(struct metaserver *m); /* with the other work of leasing.c */
void private_stop(struct metaserver *m);

#endif
