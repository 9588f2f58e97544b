/* The driver of a pause (metaserver/leases/pause.h): logs one command of any kind while no client
 * grows a file. Phases and votes travel with keep-alives. Only on a ready leader; runs on the loop.
 */
#ifndef CAIRN_METASERVER_SESSIONS_PAUSING_H
#define CAIRN_METASERVER_SESSIONS_PAUSING_H

#include "metaserver/leases/pause.h"
#include "metaserver/node/metaserver.h"

/* A kind of request that may need a pause. */
struct paused_command {
    const char *subject; /* for error texts, in the plural */
    unsigned level;      /* a client below it cannot take part, and the request is refused */
    /* 0: it needs no pause. -ERR_BUSY: it needs one of all clients that may write below *ret_dir.
     * Any other error refuses the request. */
    int (*check)(struct metaserver *m, const struct rpc_request *request, uint64_t *ret_dir,
                 struct err_text *why);
    /* Must call pausing_commit. */
    void (*propose)(struct metaserver *m, const struct rpc_request *request, bool is_paused);
};

/* Part of struct sessions. Each session that may write is a participant of `pause`. */
struct pausing {
    struct pause pause;
    struct rpc_request *request; /* that is under way; NULL = none, and no pause runs */
    const struct paused_command *command;
    uint64_t dir;
};

/* Replies done_r when the command is applied. -ERR_BUSY: another request is under way. -ERR_LOCKED
 * names the clients that have not voted in time. `command` must stay valid. */
void pausing_run(struct metaserver *m, struct rpc_request *take_request,
                 const struct paused_command *command);
/* Proposes the request's log entry. The pause ends with its result. */
void pausing_commit(struct metaserver *m, struct wire_message entry);
/* Takes the vote of a keep-alive. True if its reply should leave at once. */
bool pausing_on_alive(struct metaserver *m, const struct msg_session_alive *ask);
/* Does what is due: the next phase, the commit or the abort. */
void pausing_go_on(struct metaserver *m);

#endif
