/* sim-behind: whole clients (client/) and what leads them (metaserver/sessions, fs and leases),
 * in one process and in simulated time. The network, the log of the metaservers and the
 * chunkservers are imitated: they are late, break and fall silent.
 *
 * Each mount makes, changes and removes files, one call after the other, in its own tree and in
 * those of others. The oracle is a plain tree in which the same calls are carried out in the same
 * order: each answer must be the same, whoever asks. When a mount was killed or has lost its
 * session, what is there must be the work of all without the last calls of that one, none of them
 * from before its last sync; and a mount that lives was told that something is lost.
 *
 * In some seeds the root has a quota that is never reached, and pauses come all the time. No call
 * may hang (Q2), and credit must cover all that a mount has acknowledged (Q1, Q4). */
#ifndef CAIRN_TESTS_SIM_BEHIND_SIM_H
#define CAIRN_TESTS_SIM_BEHIND_SIM_H

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/prng.h"
#include "common/net/loop.h"
#include "common/wire/codec.h"

struct rpc_request;
struct client;

enum { MOUNTS = 3 };

/* ---- behind_sim_loop.c: one loop for all ---- */
extern struct loop *const the_loop;
extern struct prng chance;
void loop_begin(uint64_t seed);
bool loop_next(void); /* runs the timer that is due next; false: there is none */
void after_ms(uint64_t ms, loop_fn *fn, void *arg); /* once */
static inline uint64_t between(uint64_t low, uint64_t high)
{
    return prng_between(&chance, low, high);
}
static inline bool one_in(uint64_t count)
{
    return prng_below(&chance, count) == 0;
}

/* ---- behind_sim_net.c ---- */
void net_place(unsigned mount); /* the next client is this mount */
void net_bury(unsigned mount);  /* it says nothing any more */
void net_break(unsigned mount);
void net_cut(unsigned mount, uint64_t ms);
void net_slow(uint64_t ms);     /* chunkservers hang */
void net_check_chunks(void);    /* they drop what the leader calls dead, */
bool net_lacks(uint64_t inode); /* and this file has lost something by it */
void net_operator(uint16_t code, struct bytes *take_body); /* the reply goes nowhere */
void net_end(void);

/* ---- behind_sim_leader.c ---- */
void leader_begin(void);
void leader_end(void);
bool leader_leads(void);
void leader_fall(uint64_t ms); /* another one leads so much later */
void leader_spoil(void);       /* the next message with many changes fails in its middle */
void leader_delay_tick(uint64_t ms);
void leader_serves(struct rpc_request *take_request);
void leader_disconnected(uint64_t connection);
bool leader_has_session(uint64_t session);
bool leader_is_dead(const struct chunk_id *id);
/* What the last applied entry has left. */
bool leader_finds(uint64_t parent, char name, struct wire_attr *ret_attr);
void leader_check(void);
uint64_t leader_lock_file(void); /* the inode; the oracle's tree does not have it */

/* ---- behind_sim_tree.c: the oracle ---- */
enum { NAMES = 4, DEPTH = 4, NODES = 1024 };

/* WRITE: to the front; of 0 bytes it cuts the file to nothing. TEMPORARY: a file that loses its
 * name before it is written. CHMOD: by the `way` of its task. */
enum action {
    STAT,
    LIST,
    SYNC,
    MKDIR,
    MAKE,
    WRITE,
    CHMOD,
    UNLINK,
    RMDIR,
    RENAME,
    TEMPORARY,
    ACTIONS
};

struct path {
    uint8_t names[DEPTH]; /* the first one is that of a mount's tree */
    unsigned depth;
};

/* Only directories get the set-gid bit. */
enum way { BY_MODE, BY_MODE_WITH_SGID, BY_ACL, OF_GROUP, WAYS };

struct task {
    enum action action;
    enum way way;
    uint32_t gid; /* of the caller */
    struct path path, to;
    uint32_t mode;
    uint64_t size;
};

struct result {
    bool is_good;
    uint32_t mode, gid;           /* with its type */
    uint64_t size, certain, list; /* `certain`: as in struct node */
};

struct node {
    bool is_there;
    uint32_t mode, gid;
    uint64_t size, certain; /* the rest was on its way when its mount ended */
    uint64_t was;           /* certain before the last write */
    uint16_t child[NAMES];
};

struct tree {
    struct node nodes[NODES]; /* the first one is nobody, the second the root */
};

void tree_begin(struct tree *t);
struct result tree_run(struct tree *t, const struct task *task);
/* The file that a task has made was written, or not. */
void tree_doubt(struct tree *t, const struct task *task);
/* Says what it finds in `t` where that was in doubt. */
bool tree_is_there(struct tree *t);
uint64_t list_entry(unsigned name, uint32_t mode);
void task_print(unsigned mount, const struct task *task, const struct result *result);

/* ---- behind_sim_mount.c ---- */
void mount_begin(unsigned mount);
void mount_kill(unsigned mount);
void mount_close(unsigned mount);
unsigned mounts_open(void); /* clients that are not gone yet, killed ones, too */
void mounts_check(void);    /* the invariants of each living client */
bool mount_is_up(unsigned mount);
uint64_t mount_session(unsigned mount);
void mount_run(unsigned mount, const struct task *task);
bool mount_is_done(unsigned mount, struct result *ret);
bool mount_lost_session(unsigned mount);  /* since it was asked last */
uint64_t mount_told_lost(unsigned mount); /* changes, so far */

/* ---- behind_sim_locks.c ---- */
extern struct lock_counts {
    uint64_t granted, local; /* local: under a lock delegation */
} lock_counts;
/* The caller frees the result when the client is closed. */
struct lockers *lockers_start(struct client *client, unsigned mount);
void lockers_stop(struct lockers *all);
unsigned lockers_busy_mount(void);

/* ---- behind_sim.c ---- */
void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
bool refusals_happen(void); /* in this seed; evictions, too */
bool pauses_happen(void);
bool locks_happen(void);

#endif
