/* The way of each change through the leader: it waits for its turn and for the recall of leases, is
 * checked once more, goes into the log, and gets its reply. Runs on the loop. Only changes_propose
 * may be called while this node is no ready leader. */
#ifndef CAIRN_METASERVER_SESSIONS_CHANGES_H
#define CAIRN_METASERVER_SESSIONS_CHANGES_H

#include "metaserver/node/metaserver.h"

struct pending; /* a request on its way */

/* Recalls conflicting leases, proposes the request, and replies when its entry is applied. If space
 * is lacking (space_refusal), refuses it as changes_refuse does. */
void changes_on_request(struct metaserver *m, struct rpc_request *take_request);
/* The same, with the steps of one kind of request. Each may be NULL; the struct must stay valid. */
struct change_steps {
    /* The last check, after the recalls. If it pins a file, it sets *ret_pinned to that inode,
     * which is unpinned when the request ends. */
    int (*check)(struct metaserver *m, const struct rpc_request *request, uint64_t *ret_pinned,
                 struct err_text *why);
    /* Follows the check, and may take its time. It must call changes_continue or changes_turn_down,
     * unless the term ends first, which frees the change. `body` lasts as long as the change. */
    void (*prepare)(struct metaserver *m, struct pending *change, struct slice body);
    /* The change has succeeded in the term in which it came, and `reply` is about to leave. */
    void (*applied)(struct metaserver *m, struct rpc_request *request, struct slice reply);
    bool is_batch;          /* of write-behind: it may take several log entries */
    bool only_reads_pinned; /* a job may go on copying that file */
};
void changes_submit(struct metaserver *m, struct rpc_request *take_request,
                    const struct change_steps *steps);
/* What a `prepare` step has arranged. */
struct prepared_change {
    struct slice body; /* of the log entry; it is copied */
    uint64_t pinned;   /* as *ret_pinned of a check */
    /* Gets the result, after the reply. It is not called if the term ends without one. Or NULL. */
    void (*ended)(struct metaserver *m, int status);
};
/* These two end a `prepare` step: the first proposes the entry, the second is changes_refuse. */
void changes_continue(struct pending *take_change, const struct prepared_change *prepared);
void changes_turn_down(struct pending *take_change, int status, const char *detail);
/* Refuses a change with `status`. But a resent change that has already taken effect gets its first
 * reply (R22), and -ERR_BUSY while the leader cannot tell. */
void changes_refuse(struct metaserver *m, struct rpc_request *take_request, int status,
                    const char *detail);
/* Proposes a command of the leader itself. `done` gets its result, and may be NULL. -ERR_CLOSED:
 * the term has ended, and the next leader may still commit the command. After a success,
 * m->command_reply is its reply, until `done` proposes another or returns. */
typedef void meta_command_fn(struct metaserver *m, void *arg, int status);
void changes_propose(struct metaserver *m, struct wire_message message, meta_command_fn *done,
                     void *arg);
/* The connection is closed. Its removals, renames and puts that still wait for recalls do not run:
 * either the client sends them again, or their callers were killed (L88). */
void changes_disconnected(struct metaserver *m, uint64_t connection);
/* True if a proposed unlink or rename may remove the inode's last name. */
bool changes_may_remove(const struct metaserver *m, uint64_t inode);
/* True if a request with this code waits for recalls, or for its entry to be applied. */
bool changes_is_pending(const struct metaserver *m, uint16_t code);
/* True if `matches` is true of a request that is on its way through the log. */
bool changes_any_proposed(struct metaserver *m,
                          bool (*matches)(struct metaserver *m, const struct rpc_request *request));
/* True if a write-behind batch (meta_many) of the session is proposed, and not applied yet. */
bool changes_has_batch(const struct metaserver *m, uint64_t session);

#endif
