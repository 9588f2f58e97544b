/* One session at the leader. Only sessions.c and session_files.c include this. Loop thread. */
#ifndef CAIRN_METASERVER_NODE_SESSION_STATE_H
#define CAIRN_METASERVER_NODE_SESSION_STATE_H

#include "metaserver/node/metaserver.h"
#include "metaserver/node/private_inodes.h"
#include "metaserver/node/session_figures.h"

struct session_state {
    uint64_t id;
    struct uuid owner;
    uint8_t rights;
    uint64_t root, heard_ms;
    uint64_t bytes_written, moved_ms; /* as last reported, and when that number changed */
    uint64_t blocked_ms;              /* when the leader last had no room for its commits */
    uint64_t connection;              /* of its last keep-alive; 0 = none came to this leader */
    uint64_t closed_ms;               /* when the client closed that; 0 = it has not */
    bool keeps;                       /* a mount: it gets metadata leases and delegations */
    bool reclaimed;                   /* it has listed its open files to this leader */
    bool reconcile;                   /* orphans that it does not have open are to be released */
    bool expiring;
    bool may_hold;                /* it may still hold delegations of the last leader */
    uint64_t said;                /* the lease number of its delegations */
    struct uuid key;              /* mark of the client's newest key */
    struct rpc_request *alive;    /* its keep-alive, to be answered with the next recall; or NULL */
    struct program_info program;  /* of its last keep-alive */
    char address[SOCK_TEXT_SIZE]; /* the same */
    uint32_t files_allowed;       /* below this count, skip the check of the client's limit */
    struct private_block privates;
    struct session_figures figures;
};

/* NULL: there is none. */
static inline struct session_state *session_find(const struct metaserver *m, uint64_t id)
{
    return map_get(&m->sessions, id);
}

/* For the callback of a command, which may outlive the session. */
static inline void *session_as_arg(uint64_t session)
{
    return (void *)(uintptr_t)session;
}

/* sessions.c. Proposes its end. */
void session_expire(struct metaserver *m, struct session_state *s);

/* session_files.c. Takes the open files that a keep-alive lists. `said`: its lease number. */
void session_take_set(struct metaserver *m, struct session_state *s,
                      const struct msg_session_alive *ask, uint64_t said);
/* Proposes to release the orphans that it holds and does not have open. */
void session_release_unheld(struct metaserver *m, struct session_state *s);

#endif
