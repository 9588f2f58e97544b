/* The driver of a pause (metaserver/leases/pause.h): logs one command of any kind while no client
 * grows a file, or writes at all. Phases and votes travel with keep-alives. Only on a ready leader;
 * runs on the loop.
 */
#ifndef CAIRN_METASERVER_SESSIONS_PAUSING_H
#define CAIRN_METASERVER_SESSIONS_PAUSING_H

#include "metaserver/leases/pause.h"
#include "metaserver/node/metaserver.h"

/* A kind of request that may need a pause. */
struct paused_command {
    const char *subject; /* for error texts, in the plural */
    bool holds_writes;   /* all changes of contents, not only growth */
    bool spans_exports;  /* it also holds them in the exports below the directory */
    bool yields;         /* it is not worth a mount's session: that is never blamed or ended */
    /* 0: it needs no pause. PAUSE_NEEDED: it needs one of all clients that may write below
     * *ret_dir. An error refuses the request. */
    int (*check)(struct metaserver *m, struct slice body, uint64_t *ret_dir, struct err_text *why);
    /* Must call pausing_commit, or propose an entry by itself and then call pausing_end. */
    void (*propose)(struct metaserver *m, struct slice body, bool is_paused);
};
enum { PAUSE_NEEDED = 1 };

/* -ERR_BUSY: another request is under way. -ERR_LOCKED: `why` names the clients that have not voted
 * in time. -ERR_NOT_LEADER: the term has ended, and the outcome is open. */
struct paused_result {
    int status;
    const char *why;
    uint32_t waited_ms;  /* how long writers were held */
    bool is_for_silence; /* it has failed for a silent client, and has held no writer */
    bool is_for_spared;  /* it has failed only for silent mounts that may still return (F34) */
};
typedef void paused_fn(struct metaserver *m, void *arg, const struct paused_result *result);

/* Part of struct sessions. The participants of `pause` are the sessions that may write in `scope`.
 */
struct pausing {
    struct pause pause;
    paused_fn *done; /* of the request that is under way; NULL = none, and no pause runs */
    void *arg;
    const struct paused_command *command;
    struct bytes body;
    struct fs_scope scope;
    uint64_t begun_ms, prepared_ms;
    struct map unsent; /* session -> the inodes that its vote has left out */
    bool is_of_tenant, is_for_silence, is_for_spared;
    uint64_t tenants_wait_ms; /* until then, pausing_has_turn says no */
    uint64_t others_wait_ms;  /* the same for tenants that are not preferred */
    uint16_t tenant_export;   /* of the tenant whose request is under way; 0 = none */
    struct map export_waits;  /* export -> uint64_t: the same for the tenants in it */
};

/* Calls `done` when the command is applied or refused, perhaps at once. `command` must stay valid,
 * and `body` is copied. */
void pausing_run(struct metaserver *m, const struct paused_command *command, struct slice body,
                 paused_fn *done, void *arg);
/* P8: true if a tenant (own_snapshots.c) may call pausing_run now. Tenants yield to each other
 * request, and to a preferred tenant that waits. Together they hold the writers for at most a
 * quarter of the time, and those of one export have the pause for at most half of it. `export_id`
 * is 0 for a tenant that is in no export. */
bool pausing_has_turn(struct metaserver *m, uint16_t export_id, bool is_preferred);
/* The pausing_run that follows at once is a tenant's. */
void pausing_charge_tenant(struct metaserver *m, uint16_t export_id);
/* A `done` that takes a struct rpc_request, and replies done_r. */
paused_fn pausing_reply;
/* Proposes the request's log entry. The pause ends with its result. */
void pausing_commit(struct metaserver *m, struct wire_message entry);
/* Ends the pause with the result of its entry. That must be known, and of this term (Q1). */
void pausing_end(struct metaserver *m, int status);
/* Takes the vote of a keep-alive. True if its reply should leave at once. */
bool pausing_on_alive(struct metaserver *m, const struct msg_session_alive *ask);
/* True if this change must wait, because it could void the votes of the running pause. */
bool pausing_holds(struct metaserver *m, const struct rpc_request *request);
/* True if a snapshot has lately failed for a mount that is still silent. `ret_why` names it. */
bool pausing_find_awaited(const struct metaserver *m, struct err_text *ret_why);
/* Does what is due: the next phase, the commit or the abort. */
void pausing_go_on(struct metaserver *m);

#endif
