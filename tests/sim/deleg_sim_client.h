/* What the two files of sim-deleg's client share. */
#ifndef CAIRN_TESTS_SIM_DELEG_SIM_CLIENT_H
#define CAIRN_TESTS_SIM_DELEG_SIM_CLIENT_H

#include "fuse/kernel/barrier.h"
#include "tests/sim/deleg_sim.h"

struct client {
    struct deleg deleg;
    struct barriers barriers;
    bool is_stepping, is_pumping;
    struct list waiting; /* struct request */
    uint32_t units[UNITS], size;
    bool is_dirty, is_writing;
    /* of the leader */
    uint64_t session, leased,
        leased_next;  /* leased_next: to be said when nothing is held any more */
    uint64_t sure_us; /* when the last keep-alive left that was answered */
    bool is_void, was_silent;
    bool is_lost; /* the session has ended: nothing may be written before the next turn */
    /* */
    bool is_opening[THREADS]; /* the leader is asked */
    bool is_stopped;
    struct list inbox;
    uint64_t timer, call; /* the newest timer and delegation request */
};
extern struct client clients[MOUNTS];

/* deleg_sim_client.c */
void deliver(int mount, event_fn *fn, void *arg, uint64_t number); /* when it is not stopped */
void run_all(struct client *c, bool only_truncate);
void pump(int mount);

/* deleg_sim_barrier.c */
void begin_barrier(struct client *c);
barrier_duty_fn on_barrier_duty;

#endif
