/* sim-leases: the real table of the leader (metaserver/leases) and the real memory of the clients
 * (client/pure/attr_cache.h), with all between them simulated: connections that are late and break,
 * calls that are sent again, clients and leaders that stand still, leaders that do not know that
 * another one leads.
 *
 * The oracle: a process never gets an answer, from its client's cache or from the leader, that was
 * stale when it asked. Stale means that a change had been answered before, or that a process had
 * seen the new rights or names. */
#ifndef CAIRN_TESTS_SIM_LEASE_SIM_H
#define CAIRN_TESTS_SIM_LEASE_SIM_H

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/list.h"
#include "common/base/prng.h"
#include "client/pure/attr_cache.h"
#include "metaserver/leases/leases.h"

enum {
    CLIENTS = 3,
    PROCESSES = 2, /* of a client: each does one thing after the other */
    DIRS = 2,
    INODES = 7, /* 1 .. DIRECTORIES are directories, the others files; they live for ever */
    PLACES = 4, /* names: two in each directory */
    TOUCHED_MAX = 4,
    RECALLS_MAX = 64,
    LOG_MAX = 16384,
};

enum action { ALIVE, ASK_ATTR, ASK_NAME, SET, LINK, UNLINK, MOVE, ACTIONS };

struct call {
    enum action action;
    unsigned client, process;
    uint64_t number; /* of the process: exactly once */
    uint64_t inode;
    unsigned place, new_place;
    struct msg_session_alive alive;
};

/* The replicated state after an entry of the log. */
struct state {
    struct wire_attr attr[INODES + 1];     /* `uid` stands for rights: the last SET */
    uint64_t bound[PLACES], since[PLACES]; /* inode or 0; the entry that did it */
};

struct answer {
    int status;
    bool is_leased, is_repeated;
    struct wire_attr attr, other; /* inode 0 = none */
    uint64_t index;               /* of the entry, or of the state that a question was read from */
    uint64_t leased;
    uint32_t recall_count, count;
    uint64_t recalls[RECALLS_MAX];
};

struct world;
struct leader;

struct event {
    uint64_t at_ms, order;
    void (*run)(struct world *w, struct event *e); /* frees it, or schedules it again */
    struct leader *leader;                         /* whose it is; NULL = not a leader's */
    int client;                                    /* whose it is; -1 = not a client's */
    uint64_t connection;
    struct call call;
    struct answer answer;
    uint64_t since; /* a question's */
};

struct process {
    bool is_busy;
    struct call call;
    uint64_t asked_at;
    uint64_t rights_min, version_min, place_min; /* what it may not hear anything older than */
};

struct client {
    struct attr_cache cache;
    struct process processes[PROCESSES];
    uint64_t leased, sent_ms;
    uint32_t recalls_done;
    bool is_alive_sent;
    struct msg_session_alive alive;
    uint64_t connection; /* 0 = none */
    struct leader *leader;
    uint64_t up_ms, down_ms; /* the last delivery in each direction: both keep their order */
    uint64_t paused_until_ms;
};

struct leader {
    uint64_t term;
    bool leads; /* false: another one does; it may not know yet */
    struct leases *leases;
    uint64_t applied, commit_ms, paused_until_ms;
    struct list waiting, log; /* changes: those that wait for clients; those that are proposed */
    struct event *alive[CLIENTS];
    uint64_t newest[CLIENTS];                         /* connection of each client */
    uint64_t quiet[INODES + 1], quiet_of[INODES + 1]; /* L6: until when, but for whom */
};

struct world {
    uint64_t seed, now_ms, order, term, connection;
    struct prng prng;
    bool is_calm, has_failed, is_traced;
    struct event **heap;
    unsigned heap_count, heap_capacity;
    struct client clients[CLIENTS];
    struct leader *leader, *old; /* the one that leads; one that does not know that it does not */
    struct state *log;           /* by index */
    uint64_t last;
    struct {
        uint64_t number;
        struct answer answer;
    } done[CLIENTS][PROCESSES];
    uint64_t rights_min[INODES + 1], version_min[INODES + 1], place_min[PLACES];
    uint64_t from_memory, asked, recalled, fail_overs;
};

/* ---- lease_sim.c ---- */
struct event *sim_schedule(struct world *w, uint64_t after_ms,
                           void (*run)(struct world *w, struct event *e));
void sim_fail(struct world *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
void sim_trace(const struct world *w, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Carries out a call; the answer of one that was carried out before is the same. */
void sim_apply(struct world *w, const struct call *call, struct answer *ret);
void sim_read(const struct world *w, uint64_t index, const struct call *call, struct answer *ret);
unsigned sim_touched(const struct state *s, const struct call *call, uint64_t ret[TOUCHED_MAX]);
uint64_t sim_dir(unsigned place);
const char *sim_words(const struct call *call); /* until the next call */

/* ---- lease_sim_leader.c ---- */
struct leader *leader_create(struct world *w);
void leader_destroy(struct leader *l);
/* What it had in the log; some of it is committed by the next one. */
void leader_bequeath(struct world *w, struct leader *l);
void leader_hears(struct world *w, struct event *take_e);

/* ---- lease_sim_client.c ---- */
void client_start(struct world *w, unsigned which);
void client_connect(struct world *w, unsigned which, struct leader *leader);
void client_disconnect(struct world *w, unsigned which);
void client_hears(struct world *w, struct event *take_e);
/* An answer on its way to the client that asked. */
void client_send_to(struct world *w, struct event *take_e);

#endif
