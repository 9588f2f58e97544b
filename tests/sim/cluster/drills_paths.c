/* Drills with one slow server, or one broken path, under a steady load (B2 to B6). The metaserver
 * is on the first server, and the fault is at another. In one drill the metaserver moves. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/net.h"

#define STALL_US (8 * SECOND) /* these drills' limit for one fault; no document promises it */
#define WITHIN(limit_us, condition)                                                    \
    for (uint64_t since_us = world_now_us(); !(condition); world_sleep_us(SECOND / 4)) \
        if (world_now_us() - since_us > (limit_us))                                    \
    world_fail("%s:%d: not in time: %s", __FILE__, __LINE__, #condition)
enum { THREADS = 3, FILES_EACH = 16, FILE_BYTES = 64 << 10, FAST_MBIT = 100, SLOW_MBIT = 1 };

/* ---- the load: small files are written, synced and read, and no call may fail ---- */

static struct {
    struct sample files[THREADS][FILES_EACH];
    unsigned running, steps;
    uint64_t limit_us; /* of a write with its sync, and of a read */
    bool must_stop;
} load;

static void expect_in_time(uint64_t begun_us)
{
    if (world_now_us() - begun_us >= load.limit_us)
        world_fail("a call has taken %" PRIu64 " ms", (world_now_us() - begun_us) / MS);
}

static void work(void *files)
{
    for (unsigned turn = 0; !load.must_stop; turn++, load.steps++) {
        struct sample *s = (struct sample *)files + turn % FILES_EACH;
        uint64_t begun_us = world_now_us();
        sample_store(s, 0, FILE_BYTES);
        expect_in_time(begun_us);
        begun_us = world_now_us();
        sample_check(s);
        expect_in_time(begun_us);
        world_sleep_us(world_below(100 * MS));
    }
    load.running--;
}

static void await_steps(unsigned count)
{
    count += load.steps;
    WITHIN(MINUTE, load.steps >= count);
}

static void load_begin(uint64_t limit_us)
{
    load.limit_us = limit_us;
    load.must_stop = false;
    for (; load.running < THREADS; load.running++)
        world_spawn(work, load.files[load.running]);
    await_steps(20);
}

static void load_end(void)
{
    load.must_stop = true;
    AWAIT(load.running == 0);
}

static void prepare(void)
{
    char path[NAME_SIZE];
    for (unsigned i = 0; host_at(i); i++)
        host_at(i)->link_mbit = FAST_MBIT;
    for (unsigned i = 0; i < THREADS * FILES_EACH; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        load.files[i / FILES_EACH][i % FILES_EACH] = sample_create(path, FILE_BYTES);
    }
}

/* ---- the drills ---- */

/* Neither a saturated network nor a slow client makes a server look slow. */
static void load_blames_no_server(void)
{
    prepare();
    load_begin(STALL_US);
    (void)sample_create("d/large", 100 * MIB);
    load_end();
    site.clients[0]->host->link_mbit = SLOW_MBIT;
    load_begin(MINUTE);
    (void)sample_create("d/slow", MIB);
    load_end();
    EXPECT(!daemon_has_logged(metaserver(0), " target.slow "));
}

/* It is put aside, and there is no second stall while it stays slow. */
static void slow_server_is_put_aside(void)
{
    prepare();
    load_begin(STALL_US);
    site.servers[1]->host->link_mbit = SLOW_MBIT;
    WITHIN(30 * SECOND, daemon_has_logged(metaserver(0), " target.aside "));
    await_steps(60);
    load_end();
    load_begin(3 * SECOND);
    await_steps(600);
    load_end();
    const char *aside = strstr(process_output(metaserver(0)->process), " target.aside ");
    EXPECT(!strstr(aside + 1, " target.aside "));
    EXPECT(servers_with_problem("SLOW") == 1 << 1);
}

/* B6: BROKEN_PATH disappears, although nobody uses the relayed connection any more. */
static void idle_relay_ends(void)
{
    unsigned head = 0; /* reads would go to another replica */
    prepare();
    for (unsigned i = 0; head == 0; i++)
        head = server_in_chain(&load.files[i % THREADS][i / THREADS], 0);
    const struct host *client = site.clients[0]->host, *server = site.servers[head]->host;
    load_begin(STALL_US);
    net_cut(client, server);
    net_cut(server, client);
    WITHIN(30 * SECOND, mount_relayed_count(site.clients[0]) == 1);
    load_end();
    WITHIN(20 * SECOND, health_says("BROKEN_PATH"));
    net_repair(client, server);
    net_repair(server, client);
    WITHIN(MINUTE, mount_relayed_count(site.clients[0]) == 0);
    WITHIN(20 * SECOND, !health_says("BROKEN_PATH"));
}

/* B23: a chunkserver and a mount are stalled while the only metaserver is replaced. The operator
 * writes the new address into their files, and restarts nothing. */
static void metaserver_replaced_unnoticed(void)
{
    struct sample s = sample_put("d/f", BLOCK_SIZE);
    struct machine *old = any_metaserver();
    struct daemon *stalled[] = {chunkserver(1), &site.clients[0]->daemons[MOUNT]};
    for (unsigned i = 0; i < 2; i++) {
        stalled[i]->pauses++;
        daemon_settle(stalled[i]);
    }
    add_metaservers(2);
    remove_metaserver(old);
    for (unsigned i = 0; i < 2; i++) {
        stalled[i]->pauses--;
        daemon_settle(stalled[i]);
    }
    world_sleep_us(15 * SECOND);
    EXPECT(watch_is_whole());
    sample_check(&s);
}

const struct drill path_drills[] = {
    DRILL(metaserver_replaced_unnoticed, 2, 1, 2),
    DRILL(load_blames_no_server, 4, 1, 2),
    DRILL(slow_server_is_put_aside, 4, 1, 2),
    DRILL(idle_relay_ends, 4, 1, 2),
    {NULL, NULL, {0}},
};
