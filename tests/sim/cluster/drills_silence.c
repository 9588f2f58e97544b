/* Drills on a mount that is cut off from the network while it has unsent data (F34, L73). They play
 * the table "When a session ends" of docs/reference/semantics.md. */
#include "config.h"

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/net.h"

enum { FILE_BYTES = 4 * BLOCK_SIZE };

static struct sample file;
static struct handle handle;
static uint64_t cut_us;

static void make_first_hard(const struct host *host, struct client_options *options)
{
    if (host == site.clients[0]->host)
        options->deadline_ms = CLIENT_FOREVER_MS;
}

/* Its timeout is above the longest time that unattended work waits. */
static void make_first_patient(const struct host *host, struct client_options *options)
{
    if (host == site.clients[0]->host)
        options->deadline_ms = 600000;
}

static void start_job(void (*tune_mount)(const struct host *, struct client_options *))
{
    site.tune_mount = tune_mount;
    remount();
    file = sample_put("d/results", FILE_BYTES);
    handle = sample_open(&file, OPEN_READ | OPEN_WRITE);
}

static void write_more(void)
{
    EXPECT(sample_write(&file, handle, file.size, 100) == 0);
}

static void cut_off(void)
{
    write_more();
    client_leaves(site.clients[0]);
    cut_us = world_now_us();
}

static void reconnect_at(uint64_t after_cut_us)
{
    EXPECT(world_now_us() < cut_us + after_cut_us);
    world_sleep_us(cut_us + after_cut_us - world_now_us());
    client_returns(site.clients[0]);
}

static void expect_no_loss(void)
{
    EXPECT(sample_sync(handle) == 0 && !mount_has_lost_since(site.clients[0], cut_us));
    EXPECT(sample_try(site.clients[1], &file) == 0);
}

static bool has_passed(uint64_t since_us, uint64_t least_us, uint64_t most_us)
{
    return world_now_us() >= since_us + least_us && world_now_us() <= since_us + most_us;
}

static void change_leader(void)
{
    make_leader(site.servers[watch.leader == site.servers[0]]);
}

/* ---- snapshots ---- */

static void schedule(void)
{
    insist(GOOD, "snapshot schedule cairn:/d --hourly 2");
}

static bool has_scheduled_snapshot(void)
{
    return strstr(run_on(site.admin, MINUTE, "cairn snapshot ls").text, "auto-") != NULL;
}

/* Meanwhile other directories get their snapshots at once. */
static void silent_patient_mount_delays_a_schedule(void)
{
    insist(GOOD, "mkdir cairn:/other");
    start_job(make_first_patient);
    cut_off();
    schedule();
    world_sleep_us(20 * SECOND);
    EXPECT(health_says("the scheduled snapshot of /d was not taken: no answer from"));
    EXPECT(CAIRN("snapshot create cairn:/other s") == EXIT_GOOD);
    reconnect_at(290 * SECOND);
    expect_no_loss();
    AWAIT(has_scheduled_snapshot());
    EXPECT(has_passed(cut_us, 290 * SECOND, 330 * SECOND));
    expect_no_loss();
}

static void silent_patient_mount_outlasts_a_leader(void)
{
    start_job(make_first_patient);
    cut_off();
    world_sleep_us(10 * SECOND);
    change_leader();
    schedule();
    reconnect_at(4 * MINUTE);
    expect_no_loss();
    AWAIT(has_scheduled_snapshot());
}

static void silent_patient_mount_has_five_minutes(void)
{
    start_job(make_first_patient);
    cut_off();
    schedule();
    AWAIT(has_scheduled_snapshot());
    EXPECT(has_passed(cut_us, 299 * SECOND, 340 * SECOND));
}

static void ask_for_snapshot(void *arg)
{
    static unsigned count;
    unsigned number = count++;
    (void)arg;
    insist(GOOD, "snapshot create cairn:/d s%u", number);
}

/* The mirror and the driver for Kubernetes send the same request as the command. */
static void expect_one_minute(void)
{
    cut_off();
    world_spawn(ask_for_snapshot, NULL);
    world_sleep_us(15 * SECOND);
    EXPECT(health_says("SNAPSHOT_LATE  a snapshot or a mirror round is waiting: no answer from"));
    reconnect_at(45 * SECOND);
    expect_no_loss();
    EXPECT(!health_says("SNAPSHOT_LATE"));
    world_sleep_us(20 * SECOND);
    cut_off();
    EXPECT(CAIRN("snapshot create cairn:/d s2") == EXIT_GOOD);
    EXPECT(has_passed(cut_us, 59 * SECOND, 90 * SECOND));
}

static void silent_soft_mount_has_its_timeout(void)
{
    start_job(NULL);
    expect_one_minute();
}

static void silent_hard_mount_has_a_minute(void)
{
    start_job(make_first_hard);
    expect_one_minute();
}

/* L73 */
static void silent_hard_mount_blocks_nobody(void)
{
    start_job(make_first_hard);
    cut_off();
    reconnect_at(10 * MINUTE);
    expect_no_loss();
    cut_off();
    change_leader();
    reconnect_at(280 * SECOND);
    expect_no_loss();
}

/* P10 */
static void silent_again_and_again(void)
{
    start_job(make_first_patient);
    cut_off();
    world_spawn(ask_for_snapshot, NULL);
    reconnect_at(200 * SECOND);
    expect_no_loss();
    world_sleep_us(150 * SECOND);
    cut_off();
    ask_for_snapshot(NULL);
    EXPECT(has_passed(cut_us, 90 * SECOND, 140 * SECOND));
}

/* The mount is heard, but cannot vote without the chunkservers. */
static void silent_servers_cost_no_session(void)
{
    start_job(make_first_hard);
    chunkservers_kill(0, site.server_count);
    cut_us = world_now_us();
    write_more();
    schedule();
    world_sleep_us(5 * MINUTE);
    chunkservers_start(0, site.server_count);
    AWAIT(has_scheduled_snapshot());
    expect_no_loss();
}

/* ---- jobs ---- */

static uint64_t make_private_directory(void)
{
    struct call *call = CALL(mkdir, .inode = inode_of("d"), .name = "private");
    must_call(call);
    must_call(CALL(sync, .inode = call->attr.inode));
    return call->attr.inode;
}

static void silent_mount_delays_a_job(void)
{
    start_job(NULL);
    (void)make_private_directory();
    cut_off();
    insist(GOOD, "storage set cairn:/ --replicas 3 -r --yes");
    reconnect_at(45 * SECOND);
    expect_no_loss();
}

/* ---- another client ---- */

static uint64_t wanted_directory;

static void want_file(void)
{
    struct call *open = CALL(open, .inode = file.inode, .flags = OPEN_READ);
    uint8_t byte;
    EXPECT(mount_call(site.clients[1], open) == 0);
    EXPECT(mount_call(site.clients[1],
                      CALL(read, .handle = open->handle, .size = 1, .data = &byte)) == 0);
    EXPECT(mount_call(site.clients[1], CALL(release, .handle = open->handle)) == 0);
}

static void want_directory(void)
{
    EXPECT(mount_call(site.clients[1], CALL(getattr, .inode = wanted_directory)) == 0);
}

static int lock(unsigned client, struct handle locked, uint32_t type)
{
    return mount_call(site.clients[client], CALL(lock, .handle = locked, .flags = type, .tag = 1));
}

/* The request waits for 5 s of silence, and then for the fence. */
static void expect_short_wait(void (*want)(void))
{
    cut_off();
    want();
    EXPECT(has_passed(cut_us, 4 * SECOND, 12 * SECOND));
}

static void silent_hard_mount_has_a_file(void)
{
    start_job(make_first_hard);
    expect_short_wait(want_file);
}

static void make_second_impatient(const struct host *host, struct client_options *options)
{
    make_first_hard(host, options);
    if (host == site.clients[1]->host)
        options->deadline_ms = 2000;
}

static int try_file(void)
{
    struct call *open = CALL(open, .inode = file.inode, .flags = OPEN_READ);
    int status = mount_call(site.clients[1], open);
    if (status != 0)
        return status;
    status = mount_call(site.clients[1],
                        CALL(read, .handle = open->handle, .size = 1, .data = &(uint8_t){0}));
    (void)mount_call(site.clients[1], CALL(release, .handle = open->handle));
    return status;
}

/* While this path is up, the first mount is heard. It cannot write out, although all shards are
 * available. */
static void set_path_to_leader(void (*set)(const struct host *, const struct host *))
{
    set(site.clients[0]->host, watch.leader->host);
    set(watch.leader->host, site.clients[0]->host);
}

static void start_job_without_relay(void)
{
    start_job(make_second_impatient);
    server_leaves(watch.leader);
    world_sleep_us(2 * MINUTE); /* beyond down_out */
}

/* L75: each request ends before the holder's time does. The write outlives the session. */
static void silent_servers_and_short_timeout(void)
{
    start_job_without_relay();
    cut_off();
    set_path_to_leader(net_repair);
    while (!mount_has_lost_since(site.clients[0], cut_us) && has_passed(cut_us, 0, MINUTE)) {
        (void)try_file();
        world_sleep_us(3 * SECOND);
    }
    EXPECT(has_passed(cut_us, 30 * SECOND, 50 * SECOND));
    set_path_to_leader(net_cut);
    client_returns(site.clients[0]);
    EXPECT(sample_sync(handle) == 0 && sample_try(site.clients[1], &file) == 0);
}

/* It needs some seconds to write out, and meanwhile the second request comes. */
static void silent_holder_returns_after_a_timeout(void)
{
    start_job_without_relay();
    cut_off();
    EXPECT(try_file() != 0);
    world_sleep_us(78 * SECOND);
    set_path_to_leader(net_repair);
    world_sleep_us(8 * SECOND);
    EXPECT(try_file() != 0);
    set_path_to_leader(net_cut);
    client_returns(site.clients[0]);
    expect_no_loss();
}

static void silent_hard_mount_has_a_directory(void)
{
    start_job(make_first_hard);
    world_sleep_us(15 * SECOND); /* after a recall, nothing is private for a while */
    wanted_directory = make_private_directory();
    expect_short_wait(want_directory);
}

static void silent_hard_mount_has_a_lock(void)
{
    start_job(make_first_hard);
    struct sample locked = sample_put("d/locked", FILE_BYTES);
    struct call *open = CALL(open, .inode = locked.inode, .flags = OPEN_READ | OPEN_WRITE);
    EXPECT(mount_call(site.clients[1], open) == 0);
    EXPECT(lock(0, sample_open(&locked, OPEN_READ), LOCK_SHARED) == 0);
    cut_off();
    while (lock(1, open->handle, LOCK_EXCLUSIVE) != 0 && has_passed(cut_us, 0, MINUTE))
        world_sleep_us(SECOND);
    EXPECT(has_passed(cut_us, 4 * SECOND, 12 * SECOND));
}

/* ---- the path of a command ---- */

static void reconnect_late(void *arg)
{
    (void)arg;
    reconnect_at(45 * SECOND);
}

/* Q15: a rename into a quota neither waits for the silent writer, nor ends its session. */
static void silent_mount_stops_a_move(void)
{
    make_directory("q");
    insist(GOOD, "quota set cairn:/q --size 1G");
    start_job(make_first_hard);
    struct call move =
        *CALL(rename, .inode = ROOT_INODE, .name = "d", .other = inode_of("q"), .other_name = "d");
    struct sample s = sample_put("d/moved", 1000);
    struct call move_file = *CALL(rename, .inode = inode_of("d"), .name = "moved",
                                  .other = move.other, .other_name = "moved");
    EXPECT(sample_write(&s, sample_open(&s, OPEN_WRITE), 0, 1000) == 0);
    cut_off();
    world_sleep_us(6 * SECOND);
    struct call again = move;
    EXPECT(mount_call(site.clients[1], &move_file) == -ERR_FILE_OPEN);
    EXPECT(mount_call(site.clients[1], &move) == -ERR_FILE_OPEN);
    EXPECT(has_passed(cut_us, 0, 15 * SECOND));
    world_sleep_us(6 * MINUTE); /* any other pause would now end the session */
    EXPECT(mount_call(site.clients[1], &again) == -ERR_FILE_OPEN);
    reconnect_at(7 * MINUTE);
    expect_no_loss();
}

static void silent_mount_has_the_path(void)
{
    static const char *const commands[] = {"snapshot create cairn:/d/a s",
                                           "quota set cairn:/d/b --size 1G",
                                           "snapshot schedule cairn:/d/c --hourly 2"};
    start_job(NULL);
    for (unsigned i = 0; i < 3; i++) {
        world_sleep_us(15 * SECOND); /* after a recall, nothing is private for a while */
        char name[] = {(char)('a' + i), '\0'};
        struct call *call = CALL(mkdir, .inode = inode_of("d"), .name = name);
        must_call(call);
        must_call(CALL(sync, .inode = call->attr.inode));
        cut_off();
        world_spawn(reconnect_late, NULL);
        insist(GOOD, "%s", commands[i]);
        EXPECT(has_passed(cut_us, 45 * SECOND, 80 * SECOND));
        expect_no_loss();
    }
}

/* ---- who is blamed ---- */

static void silent_often_but_briefly(void)
{
    start_job(make_first_hard);
    for (unsigned i = 0; i < 5; i++) {
        cut_off();
        world_spawn(ask_for_snapshot, NULL);
        reconnect_at(20 * SECOND);
        world_sleep_us(80 * SECOND);
        expect_no_loss();
    }
}

static void freeze_chunkservers(bool is_frozen)
{
    for (unsigned i = 0; i < site.server_count; i++) {
        chunkserver(i)->pauses = is_frozen;
        daemon_settle(chunkserver(i));
    }
}

/* The second mount is heard, but cannot write out its file for one try of a snapshot. */
static void miss_one_vote(const struct sample *other)
{
    struct machine *client = site.clients[1];
    struct call *open = CALL(open, .inode = other->inode, .flags = OPEN_READ | OPEN_WRITE);
    uint8_t byte = 1;
    EXPECT(mount_call(client, open) == 0);
    EXPECT(mount_call(client, CALL(write, .handle = open->handle, .size = 1, .data = &byte)) == 0);
    freeze_chunkservers(true);
    insist(GOOD, "snapshot schedule cairn:/other --hourly 2");
    world_sleep_us(9 * SECOND);
    freeze_chunkservers(false);
    insist(GOOD, "snapshot schedule cairn:/other --off");
}

static void silent_mount_harms_no_other(void)
{
    insist(GOOD, "mkdir cairn:/other");
    struct sample other = sample_put("other/file", FILE_BYTES);
    start_job(make_first_patient);
    cut_off();
    schedule();
    world_sleep_us(210 * SECOND);
    miss_one_vote(&other);
    AWAIT(has_scheduled_snapshot());
    EXPECT(!daemon_has_logged(metaserver(0), "snapshot.forced"));
}

/* ---- what a job holds while it waits ---- */

static void silent_mount_pins_no_other_file(void)
{
    insist(GOOD, "mkdir cairn:/d/other");
    struct sample empty = sample_create("d/other/empty", 0);
    start_job(make_first_hard);
    (void)make_private_directory();
    cut_off();
    insist(GOOD, "storage set cairn:/d --replicas 3 -r --yes");
    world_sleep_us(10 * SECOND);
    struct call *open = CALL(open, .inode = empty.inode, .flags = OPEN_READ | OPEN_WRITE);
    uint8_t byte = 1;
    EXPECT(mount_call(site.clients[1], open) == 0);
    EXPECT(mount_call(site.clients[1],
                      CALL(write, .handle = open->handle, .size = 1, .data = &byte)) == 0);
    EXPECT(mount_call(site.clients[1], CALL(release, .handle = open->handle)) == 0);
    reconnect_at(30 * SECOND);
    expect_no_loss();
    sample_close(handle);
    insist(GOOD, "storage set cairn:/d --replicas 3 -r --yes --wait");
}

#define SILENCE_DRILL(name, ...) DRILL(name, 3, 1, 2, .clients = 2, __VA_ARGS__)

const struct drill silence_drills[] = {
    SILENCE_DRILL(silent_patient_mount_delays_a_schedule),
    SILENCE_DRILL(silent_patient_mount_outlasts_a_leader, .metaservers = 3),
    SILENCE_DRILL(silent_patient_mount_has_five_minutes),
    SILENCE_DRILL(silent_soft_mount_has_its_timeout),
    SILENCE_DRILL(silent_hard_mount_has_a_minute),
    SILENCE_DRILL(silent_hard_mount_blocks_nobody, .metaservers = 3),
    SILENCE_DRILL(silent_again_and_again),
    SILENCE_DRILL(silent_servers_cost_no_session),
    SILENCE_DRILL(silent_mount_delays_a_job),
    SILENCE_DRILL(silent_hard_mount_has_a_file),
    SILENCE_DRILL(silent_servers_and_short_timeout),
    SILENCE_DRILL(silent_holder_returns_after_a_timeout),
    SILENCE_DRILL(silent_hard_mount_has_a_directory),
    SILENCE_DRILL(silent_hard_mount_has_a_lock),
    SILENCE_DRILL(silent_mount_has_the_path),
    SILENCE_DRILL(silent_mount_stops_a_move),
    SILENCE_DRILL(silent_often_but_briefly),
    SILENCE_DRILL(silent_mount_harms_no_other),
    SILENCE_DRILL(silent_mount_pins_no_other_file),
    {NULL, NULL, {0}},
};
