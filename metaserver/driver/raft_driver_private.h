/* What the files of the raft driver share. */
#ifndef CAIRN_METASERVER_DRIVER_RAFT_DRIVER_PRIVATE_H
#define CAIRN_METASERVER_DRIVER_RAFT_DRIVER_PRIVATE_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/wire/frame.h"
#include "metaserver/driver/raft_driver.h"

enum {
    SPACE_RETRY_MS = 500,
    PROPOSAL_BATCH_MAX = 512, /* entries of one raft event */
    PROPOSALS_MAX = 16384,    /* waiting for their turn or for the commit; beyond: -ERR_BUSY */
    PROPOSAL_SIZE_MAX = FRAME_BODY_MAX / 4, /* heartbeats wait behind it */
    SNAPSHOT_PIECE_SIZE = 1 << 20,
    SNAPSHOT_PIECE_MS = 5000, /* for one piece, without progress */
    SERVED_MAX = 3,           /* checkpoints that others fetch at a time */
    NON_MEMBERS_MAX = 8,
};

/* One write that raft asked for. */
struct persist_item {
    uint64_t term, index_last, index_first;
    struct raft_entry *entries; /* copies; each holds a reference of its buf */
    unsigned entry_count;
};

struct persist_batch {
    struct persist_item *items;
    size_t count, capacity;
};

struct proposal {
    struct list node;
    struct buf *buf;
    struct slice payload;
    uint64_t index, term; /* 0 until raft took it */
    int refusal;          /* not 0: it exceeded a limit, and gets this error */
    raft_proposal_fn *done;
    void *arg;
};

struct waiting_read {
    struct list node;
    uint64_t id;    /* of the raft read */
    uint64_t index; /* served when applied */
    bool confirmed;
    int status; /* once confirmed: 0, or it cannot be served here */
    raft_read_fn *done;
    void *arg;
};

/* A member, or a non-member that has sent a message. */
struct meta_peer {
    uint32_t id;
    char *address;
    struct rpc_peer *rpc; /* NULL for ourselves */
    bool is_member;
    uint64_t heard; /* non_member_messages at its last message; the lowest is evicted */
};

struct snapshot_fetch_state;

/* A checkpoint that others fetch. The reader is the worker's while use_count > 0. */
struct served_checkpoint {
    struct checkpoint_id id;
    struct checkpoint_reader *reader; /* NULL: not checked and opened yet */
    unsigned use_count;
    uint64_t asked_ms;
};

enum { FLUSHES_KEPT = 9, SLOW_FOR_MS = 10000 };

struct raft_driver {
    struct raft_driver_options options;
    struct raft *raft;
    struct meta_peer peers[RAFT_MEMBERS_MAX + NON_MEMBERS_MAX];
    unsigned peer_count;
    uint64_t non_member_messages; /* messages of non-members so far */
    struct loop_timer timer;
    struct loop_defer defer;
    struct work_pool *writer; /* one thread: the log */
    struct work_pool *slow;   /* one thread: pieces of checkpoints, spare segments */

    struct persist_batch gathering, writing;
    struct work write_work;
    int write_status;
    bool is_writing, is_resetting, is_stopping;
    struct flush_times { /* of the log; see raft_driver_flush_ms */
        uint64_t begun_ms, slow_since_ms;
        uint32_t count, recent_ms[FLUSHES_KEPT];
        bool has_lasted; /* they have been slow for SLOW_FOR_MS */
    } flushes;
    bool is_write_running;         /* write_work was submitted and is not done */
    bool is_waiting_for_room;      /* `writing` could not be written and is tried again */
    struct loop_timer space_timer; /* retries that write, or the spare segment */
    struct work spare_work;
    bool spare_running;
    uint64_t spare_at_ms; /* earliest retry after a failure */

    struct list new_proposals; /* not given to raft yet */
    struct map by_index;       /* proposals that raft has, by index */
    unsigned proposal_count;
    struct list reads;
    uint64_t next_read_id;

    uint64_t election_ms;
    uint64_t applied_index, apply_wanted; /* the entries in between wait: raft_apply.c */
    uint64_t backlog_max;    /* so many of them may be left for later iterations of the loop */
    bool is_replaying;       /* some were left, and apply_timer runs */
    uint64_t answered_index; /* the last entry whose outcome was reported. It exceeds applied_index
                              * only after raft_driver_take_back */
    uint64_t noop_index;     /* leader: its first entry, the no-op of the term */
    bool is_stalled;         /* entries after applied_index wait for space, tried by apply_timer */
    struct loop_timer apply_timer;
    uint64_t term;
    enum raft_role role;
    uint32_t leader;
    struct served_checkpoint served[SERVED_MAX];
    struct loop_timer served_timer;
    struct snapshot_fetch_state *fetch; /* NULL = none under way */
    uint32_t fetch_pause_ms;            /* after one that failed */
    uint64_t fetch_at_ms;
};

/* Steps Raft and carries out the update. An error means that the event was refused. */
int raft_driver_step(struct raft_driver *d, const struct raft_event *event);
struct raft_event raft_driver_event(enum raft_event_kind kind);

/* raft_driver.c */
/* Completes this node's proposal at an applied index, if there is one. */
void raft_driver_complete(struct raft_driver *d, uint64_t index, uint64_t term);
/* Completes the confirmed reads whose index is applied. */
void raft_driver_serve_reads(struct raft_driver *d);

/* raft_apply.c */
/* Applies the entries up to `upto`. A follower may delay that, to gather more. */
void raft_driver_apply(struct raft_driver *d, uint64_t upto);
void raft_driver_apply_wanted(struct raft_driver *d); /* now; of a backlog only one batch */
void raft_driver_on_apply_timer(void *arg);
/* The state machine was replaced by one that has applied `index`. */
void raft_driver_set_applied(struct raft_driver *d, uint64_t index);

/* raft_writer.c */
void raft_writer_start(struct raft_driver *d);
void raft_writer_stop(struct raft_driver *d); /* waits for the write under way */
/* Queues the update's entries for writing, with references of its own. */
void raft_writer_add(struct raft_driver *d, const struct raft_update *u);
/* Empties the log. Waits for the running write, and drops the queued ones. Do not call it from a
 * write's completion. */
void raft_writer_reset(struct raft_driver *d, uint64_t index, uint64_t term);
/* Space was low: look again soon. */
void raft_writer_retry_space(struct raft_driver *d);

/* raft_transport.c */
void raft_driver_send(struct raft_driver *d, const struct raft_messages *messages);
/* Decodes into a message whose entries are put into `ret_entries` (to be released by
 * raft_driver_release_entries). *ret_address lies in `body`. */
int raft_driver_decode(struct slice body, struct raft_message *ret_message,
                       struct raft_entry **ret_entries, struct slice *ret_address);
void raft_driver_release_entries(struct raft_entry *entries, unsigned count);

/* raft_serve.c: closes idle checkpoints; with `all`, every one that no worker is reading. */
void raft_serve_close(struct raft_driver *d, bool all);
/* raft_peers.c: connections to members and non-members */
void raft_peers_follow(struct raft_driver *d); /* the configuration changed */
/* A message came from `id`, which says that it is found at `address`. */
void raft_peers_learn(struct raft_driver *d, uint32_t id, struct slice address);
void raft_peers_release(struct raft_driver *d);
/* The connection to a node. NULL for an unknown node, and for this one. */
struct rpc_peer *raft_peers_find(const struct raft_driver *d, uint32_t id);

/* raft_fetch.c */
/* The node that a checkpoint is being fetched from; 0 = none. */
uint32_t raft_fetch_from(const struct raft_driver *d);
/* Fetches and installs a checkpoint, and reports the outcome to Raft. No other fetch may run. */
void raft_fetch_start(struct raft_driver *d, uint32_t from, uint64_t index, uint64_t term);
void raft_fetch_cancel(struct raft_driver *d);

#endif
