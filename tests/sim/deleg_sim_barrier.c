/* The barriers of sim-deleg's client, as fuse/ops/write_backs.c runs them. */
#include "tests/sim/deleg_sim_client.h"

static void on_step(void *arg, uint64_t mount);

static void keep_stepping(struct client *c)
{
    if (c->is_stepping || !barriers_are_running(&c->barriers))
        return;
    c->is_stepping = true;
    after_us(BARRIER_STEP_MS * 1000, (int)(c - clients), on_step, c, (uint64_t)(c - clients));
}

static void step(void *arg, uint64_t mount)
{
    struct client *c = arg;
    (void)mount;
    c->is_stepping = false;
    barriers_step(&c->barriers, now_us / 1000);
    keep_stepping(c);
}

static void on_step(void *arg, uint64_t mount)
{
    deliver((int)mount, step, arg, mount);
}

void on_barrier_duty(void *arg, enum barrier_duty duty, uint64_t inode, uint64_t marker)
{
    struct client *c = arg;
    int mount = (int)(c - clients);
    trace("mount %d: duty %d of a barrier", mount, duty);
    if (duty == BARRIER_MARK)
        copies_mark(mount, inode, marker);
    else if (duty == BARRIER_RECALL && inode == OTHER_INODE)
        copies_recall_other(mount);
    else if (duty == BARRIER_DONE)
        deleg_passed_barrier(&c->deleg, true);
    else if (duty != BARRIER_RECALL && c->deleg.phase == DELEG_AT_BARRIER)
        run_all(c, duty == BARRIER_RUN_TRUNCATE);
    if (duty != BARRIER_RECALL)
        pump(mount);
}

void begin_barrier(struct client *c)
{
    if (c->deleg.mode != DELEG_MODE_WRITE ||
        !barriers_begin(&c->barriers, SHARED_INODE, now_us / 1000))
        deleg_passed_barrier(&c->deleg, false);
    keep_stepping(c);
}

void client_handle_changed(int mount, uint64_t inode, bool is_open)
{
    (is_open ? barriers_on_open : barriers_on_release)(&clients[mount].barriers, inode);
}
