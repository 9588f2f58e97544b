/* Drills in which machines go back in time, are cloned, are shut down, or are slow. */
#include "config.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/batch.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"
#include "tests/world/tcp.h"

/* ---- reverts (L76) ---- */

/* The process must keep its connections until the revert. */
static struct process *save_mount(void)
{
    struct process *p = site.clients[0]->daemons[MOUNT].process;
    world_sleep_us(100 * MS);
    process_save(p);
    return p;
}

static void revert_mount(struct process *p)
{
    site.has_reverted_mount = true;
    (void)mount_on_eviction(site.clients[0]);
    process_revert(p);
}

/* It writes so much that the data leaves before the name does. */
static void try_to_create(uint64_t dir, const char *name)
{
    static uint8_t data[MIB] = {1};
    struct call *create =
        CALL(create, .inode = dir, .name = name, .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    if (mount_call(site.clients[0], create) != 0)
        return;
    for (unsigned i = 0; i < 8; i++)
        (void)mount_call(site.clients[0], CALL(write, .handle = create->handle,
                                               .offset = i % 2 * MIB, .size = MIB, .data = data));
    world_sleep_us(100 * MS);
    (void)sample_sync(create->handle);
    (void)mount_call(site.clients[0], CALL(release, .handle = create->handle));
}

static void a_reverted_mount_reuses_no_inode(void)
{
    struct call *mkdir = CALL(mkdir, .inode = ROOT_INODE, .name = "private");
    (void)batch_create();
    must_call(mkdir);
    (void)sample_create("private/first", 3000);
    struct process *p = save_mount();
    struct sample synced = sample_create("private/synced", 3000);
    revert_mount(p);
    try_to_create(mkdir->attr.inode, "other");
    world_sleep_us(10 * SECOND);
    EXPECT(sample_try(site.clients[1], &synced) == 0);
    struct sample later = sample_create("private/later", 3000);
    EXPECT(sample_try(site.clients[1], &later) == 0 && check_metadata());
    EXPECT(health_says("CLIENT_REVERTED"));
}

/* The mount itself changes nothing between the snapshot and the revert. */
static void revert_holder_of_delegation(bool has_new_leader)
{
    uint8_t data[100] = {1};
    struct sample log = sample_create("d/log", 1000);
    struct handle handle = sample_open(&log, OPEN_WRITE);
    EXPECT(sample_write(&log, handle, 1000, 100) == 0 && sample_sync(handle) == 0);
    world_sleep_us(3 * SECOND);
    struct process *p = save_mount();
    struct machine *first = site.clients[0];
    site.clients[0] = site.clients[1];
    sample_store(&log, 1100, 100);
    site.clients[0] = first;
    world_sleep_us(2100 * MS); /* for two keep-alives */
    if (has_new_leader) {
        world_sleep_us(6 * SECOND);
        daemon_kill(metaserver(0));
        daemon_start(metaserver(0));
    }
    revert_mount(p);
    if (mount_call(first, CALL(append, .handle = handle, .size = sizeof data, .data = data)) == 0)
        (void)sample_sync(handle);
    world_sleep_us(10 * SECOND);
    EXPECT(sample_try(site.clients[1], &log) == 0 && health_says("CLIENT_REVERTED"));
}

static void a_reverted_mount_has_no_delegation(void)
{
    revert_holder_of_delegation(false);
}

static void a_new_leader_notices_a_reverted_mount(void)
{
    revert_holder_of_delegation(true);
}

/* The cluster is quiet, so the clone has missed nothing when it connects. Each mount may then get
 * an error, but never the reply to the other's change. */
static void a_clone_of_an_idle_mount_shares_no_reply(void)
{
    static const char *const names[] = {"original", "clone"};
    uint8_t owner[UUID_SIZE];
    struct call *session = CALL(session, .data = owner);
    int statuses[2];
    remount();
    world_sleep_us(20 * SECOND);
    must_call(session);
    site.has_reverted_mount = true;
    for (unsigned i = 0; i < 2; i++)
        (void)mount_on_eviction(site.clients[i]);
    EXPECT(mount_call(site.clients[1], CALL(session, .other = session->other, .data = owner)) == 0);
    tcp_reset_all(site.clients[1]->host);
    world_sleep_us(3 * SECOND);
    for (unsigned i = 0; i < 2; i++)
        statuses[i] =
            mount_call(site.clients[i], CALL(symlink, .inode = ROOT_INODE, .name = names[i],
                                             .size = 1, .data = (uint8_t[]){'x'}));
    world_sleep_us(10 * SECOND);
    for (unsigned i = 0; i < 2; i++)
        EXPECT(statuses[i] != 0 || CAIRN("ls cairn:/%s", names[i]) == EXIT_GOOD);
    (void)sample_create("d/later", 3000);
}

/* ---- a chunkserver is reverted (H8) ---- */

/* The world cannot revert a disk under a running process, so nothing is written meanwhile. To the
 * leader that looks as if new writes had made up for the lost ones. Nor can the world stop the
 * workers of a reverted process, so the drill restarts it just before the leader would. */
static void revert_chunkserver(bool has_new_leader)
{
    struct batch b = batch_create();
    struct process *p = chunkserver(1)->process;
    make_leader(site.servers[0]);
    world_sleep_us(20 * SECOND);
    process_save(p);
    world_sleep_us(has_new_leader ? 7 * SECOND : 2 * SECOND);
    if (has_new_leader)
        daemon_kill(metaserver(0));
    process_revert(p);
    await_line(chunkserver(1), " register.done ");
    if (has_new_leader) /* not before: its file has the progress only up to the last write */
        daemon_start(metaserver(0));
    world_sleep_us(200 * MS);
    daemon_kill(chunkserver(1));
    daemon_start(chunkserver(1));
    world_sleep_us(20 * SECOND);
    EXPECT(servers_with_problem("WENT_BACK") == 1u << 1);
    batch_check(&b);
    insist(GOOD, "disk accept s2.1");
    expect_healing();
    EXPECT(!health_says("WENT_BACK"));
}

static void a_reverted_chunkserver_is_reported(void)
{
    revert_chunkserver(false);
}

static void a_new_leader_notices_a_reverted_chunkserver(void)
{
    revert_chunkserver(true);
}

/* ---- clones (H10) ---- */

static struct host *clone_first_server(void)
{
    char text[2 * TEXT_SIZE];
    struct host *from = site.servers[0]->host, *h = host_create("clone", 16 * GIB);
    files_copy(from, "/etc/cairn", h, "/etc/cairn");
    host_mount(h, "/mnt/d1", disk_create(4 * GIB));
    files_copy(from, TARGET_DIRECTORY, h, TARGET_DIRECTORY);
    (void)snprintf(text, sizeof text,
                   "[node]\nname = s1\nhost = s1\n[net]\nlisten = %s:7101\n"
                   "metaservers = /etc/cairn/metaservers\n[targets]\n1 = " TARGET_DIRECTORY "\n",
                   h->address);
    files_write(h, CHUNKSERVER_CONF, slice_str(text));
    return h;
}

static struct process *boot(struct host *h)
{
    static const char *const argv[] = {"chunkserver", "--config", CHUNKSERVER_CONF, NULL};
    return process_start(h, &(struct process_options){.argv = argv});
}

static void expect_copy_stays_out(struct process *clone, const struct batch *b)
{
    world_sleep_us(20 * SECOND);
    EXPECT(!strstr(process_output(clone), " register.done ") && health_says("DISK_COPIED"));
    chunkservers_start(0, 1);
    expect_healing();
    process_destroy(clone);
    batch_check(b);
    AWAIT(!health_says("DISK_COPIED"));
}

static void a_clone_stays_out(void)
{
    struct batch b = batch_create();
    struct process *clone = boot(clone_first_server());
    world_sleep_us(20 * SECOND);
    chunkservers_stop(0, 1);
    expect_copy_stays_out(clone, &b);
}

static void an_old_clone_boots_first(void)
{
    struct batch b = batch_create();
    struct host *h = clone_first_server();
    for (unsigned i = 0; i < 3; i++) {
        batch_rewrite(&b);
        world_sleep_us(MINUTE);
    }
    chunkservers_stop(0, 1);
    struct process *clone = boot(h);
    expect_copy_stays_out(clone, &b);

    chunkservers_stop(0, 1); /* the original is lost, and the operator wants the copy */
    files_remove(h, TARGET_DIRECTORY "/is-a-copy");
    files_write(h, TARGET_DIRECTORY "/rejoin", slice_str(""));
    clone = boot(h);
    world_sleep_us(20 * SECOND);
    EXPECT(strstr(process_output(clone), " register.done "));
    batch_check(&b);
}

/* It cannot be told from a moved disk, so health must say which server to keep. */
static void a_current_clone_boots_first(void)
{
    char advice[TEXT_SIZE];
    struct batch b = batch_create();
    chunkservers_stop(0, 1);
    struct host *h = clone_first_server();
    struct process *clone = boot(h);
    world_sleep_us(20 * SECOND);
    EXPECT(strstr(process_output(clone), " register.done "));
    batch_rewrite(&b);
    daemon_start(chunkserver(0));
    (void)snprintf(advice, sizeof advice, "runs at %s:7101, and a copy", h->address);
    AWAIT(health_says(advice));
    EXPECT(health_says("only the first has the current data"));
    batch_check(&b);
}

/* The leader stalls while the moved disk waits for the end of its old lease. */
static void a_moved_disk_is_no_copy(void)
{
    struct batch b = batch_create();
    chunkservers_kill(0, 1);
    struct process *moved = boot(clone_first_server());
    while (!strstr(process_output(moved), " register.failed "))
        world_sleep_us(10 * MS);
    process_signal(metaserver(0)->process, SIGSTOP);
    tcp_reset_all(site.servers[0]->host); /* so that the leader notices its stall first */
    world_sleep_us(4200 * MS);
    process_signal(metaserver(0)->process, SIGCONT);
    world_sleep_us(20 * SECOND);
    EXPECT(strstr(process_output(moved), " register.done ") && !health_says("DISK_COPIED"));
    batch_check(&b);
}

/* ---- shutdowns (H11) ---- */

/* Each server but one boots. */
static void boot_without(unsigned missing)
{
    for (unsigned i = 0; i < site.server_count; i++)
        machine_cut_power(site.servers[i]);
    for (unsigned i = 0; i < site.server_count; i++)
        if (i != missing) {
            machine_return_power(site.servers[i]);
            daemon_start(metaserver(i));
            daemon_start(chunkserver(i));
        }
    world_sleep_us(MINUTE);
}

static void servers_stop_in_turn(void)
{
    struct batch b = batch_create_of(BATCH_FILES_MAX, 0);
    world_sleep_us(10 * SECOND);
    for (unsigned i = 0; i < site.server_count; i++) {
        daemon_stop(chunkserver(i));
        daemon_stop(metaserver(i));
        world_sleep_us(5 * SECOND);
    }
    boot_without(2);
    batch_check(&b);
}

/* The last replica gives up a chunk while the other is off. */
static void an_heir_keeps_its_good_copy(void)
{
    struct sample s = sample_create("d/file", 100000);
    chunkservers_stop(1, 2); /* so that it has not opened the file */
    chunkservers_start(1, 2);
    expect_healing();
    chunkservers_stop(0, 1);
    struct places all = replicas_of(s.inode);
    files_remove(all.at[1].drive->machine->host, all.at[1].path);
    site.has_rotted = site.has_lost_headers = true;
    (void)CAIRN("scrub --wait");
    chunkservers_stop(1, 2);
    chunkservers_start(0, 1);
    world_sleep_us(10 * SECOND);
    chunkservers_start(1, 2);
    AWAIT(sample_try(site.clients[0], &s) == 0);
}

static void the_cluster_is_stopped(void)
{
    struct batch b = batch_create_of(BATCH_FILES_MAX, 0);
    for (unsigned i = 0; i < site.server_count; i++)
        metaserver(i)->is_wanted = chunkserver(i)->is_wanted = false;
    EXPECT(CAIRN("cluster stop --wait 2s --yes") == EXIT_GOOD);
    world_sleep_us(5 * SECOND);
    for (unsigned i = 0; i < site.server_count; i++)
        EXPECT(!daemon_runs(metaserver(i)) && !daemon_runs(chunkserver(i)));
    boot_without((unsigned)world_below(site.server_count));
    batch_check(&b);
}

/* ---- slow, not dead ---- */

static uint64_t time_a_mkdir(void)
{
    static unsigned number;
    char name[NAME_SIZE];
    uint64_t begun_us = world_now_us();
    (void)snprintf(name, sizeof name, "n%u", number++);
    make_directory(name);
    return world_now_us() - begun_us;
}

static void a_slow_leader_hands_over(void)
{
    struct machine *slow = watch.leader;
    slow->system.trouble = (struct trouble){.is_active = true, .slow_us = 500 * MS};
    for (uint64_t end_us = world_now_us() + 40 * SECOND; world_now_us() < end_us;
         world_sleep_us(200 * MS))
        (void)time_a_mkdir();
    EXPECT(watch.leader != slow && time_a_mkdir() < 200 * MS && health_says("META_DISK_SLOW"));
    slow->system.trouble = (struct trouble){.is_active = false};
    for (unsigned i = 0; i < 20; i++, world_sleep_us(100 * MS))
        (void)time_a_mkdir();
    EXPECT(!health_says("META_DISK_SLOW"));
}

/* R32: its heartbeats arrive in time, but their replies are too late for a lease. */
static void a_leader_with_a_slow_link_steps_down(void)
{
    struct sample s = sample_put("d/f", BLOCK_SIZE);
    struct machine *slow = site.servers[1]; /* the first may be metadata-only */
    make_leader(slow);
    slow->host->delay_us = 50 * MS;
    world_sleep_us(20 * SECOND);
    EXPECT(watch.leader == slow);
    /* In steps, because the followers would take one large step for silence. */
    for (uint64_t last_us = world_between(170 * MS, 600 * MS); slow->host->delay_us < last_us;
         world_sleep_us(100 * MS))
        slow->host->delay_us += 20 * MS;
    world_sleep_us(20 * SECOND);
    struct machine *next = watch.leader;
    EXPECT(next && next != slow);
    for (unsigned i = 0; i < 10; i++, world_sleep_us(2 * SECOND))
        EXPECT(time_a_mkdir() < 200 * MS && watch.leader == next);
    sample_check(&s);
    slow->host->delay_us = 0;
}

static void a_blocked_log_stops_nothing(void)
{
    for (unsigned i = 0; i < site.server_count; i++) {
        process_block_output(metaserver(i)->process, true);
        process_block_output(chunkserver(i)->process, i > 0);
    }
    struct batch b = batch_create();
    for (unsigned i = 0; i < site.server_count; i++) /* which they log */
        EXPECT(CAIRN("meta checkpoint --node m%u", i + 1) == EXIT_GOOD);
    chunkservers_stop(0, 1);
    chunkservers_start(0, 1);
    expect_healing();
    batch_check(&b);
    struct daemon *leader = &watch.leader->daemons[METASERVER];
    process_block_output(leader->process, false);
    daemon_stop(leader);
    EXPECT(daemon_has_logged(leader, " log.dropped "));
}

/* Its monotonic clock stands still meanwhile. */
static void a_suspended_client_reads_nothing_old(void)
{
    struct machine *laptop = site.clients[0];
    struct sample s = sample_create("d/file", 1000);
    struct handle handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    EXPECT(sample_write(&s, handle, 0, 1000) == 0 && sample_sync(handle) == 0);
    EXPECT(sample_read(&s, handle, 0, 1000) == 0);
    uint64_t begun_us = world_now_us();
    laptop->silences++;
    process_signal(laptop->daemons[MOUNT].process, SIGSTOP);
    site.clients[0] = site.clients[1];
    site.clients[1] = laptop;
    sample_store(&s, 500, 1000);
    site.clients[1] = site.clients[0];
    site.clients[0] = laptop;
    laptop->host->skipped_us -= world_now_us() - begun_us;
    laptop->host->suspended_us += world_now_us() - begun_us;
    process_signal(laptop->daemons[MOUNT].process, SIGCONT);
    (void)sample_read(&s, handle, 0, s.size); /* it may fail */
    sample_check(&s);
}

static void fail_one_write(struct drive *drive, const struct disk_call *call)
{
    if (call->kind == DISK_WRITE && drive == &site.servers[0]->drives[0]) {
        drive->trouble.next_error = ENOMEM;
        site.on_disk_call = NULL;
    }
}

static void a_failed_allocation_fails_no_disk(void)
{
    site.on_disk_call = fail_one_write;
    struct batch b = batch_create();
    EXPECT(!site.on_disk_call);
    world_sleep_us(10 * SECOND);
    expect_healing();
    EXPECT(!health_says("DISK_FAILED"));
    batch_check(&b);
}

const struct drill machine_drills[] = {
    DRILL(a_reverted_mount_reuses_no_inode, 2, 1, 2),
    DRILL(a_reverted_mount_has_no_delegation, 2, 1, 2),
    DRILL(a_new_leader_notices_a_reverted_mount, 2, 1, 2, .metaservers = 1),
    DRILL(a_clone_of_an_idle_mount_shares_no_reply, 2, 1, 2),
    DRILL(a_reverted_chunkserver_is_reported, 3, 1, 2, .metaservers = 3),
    DRILL(a_new_leader_notices_a_reverted_chunkserver, 3, 1, 2, .metaservers = 3),
    DRILL(a_clone_stays_out, 3, 1, 2),
    DRILL(an_old_clone_boots_first, 3, 1, 2),
    DRILL(a_current_clone_boots_first, 3, 1, 2),
    DRILL(a_moved_disk_is_no_copy, 3, 1, 2),
    DRILL(servers_stop_in_turn, 3, 1, 2, .metaservers = 3),
    DRILL(an_heir_keeps_its_good_copy, 2, 1, 2),
    DRILL(the_cluster_is_stopped, 3, 2, 2, .metaservers = 3),
    DRILL(a_slow_leader_hands_over, 3, 1, 2, .metaservers = 3),
    DRILL(a_leader_with_a_slow_link_steps_down, 3, 1, 2, .metaservers = 3),
    DRILL(a_blocked_log_stops_nothing, 3, 1, 2, .metaservers = 3),
    DRILL(a_suspended_client_reads_nothing_old, 2, 1, 2),
    DRILL(a_failed_allocation_fails_no_disk, 2, 1, 2),
    {NULL, NULL, {0}},
};
