/* What goes wrong by itself. No fault destroys the last good copy of a block. */
#include "config.h"
#include "tests/sim/cluster/faults.h"

#include <signal.h>
#include <stdio.h>

#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/rot.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"
#include "tests/world/net.h"

#define AFTERMATH_US (2 * MINUTE) /* a daemon may meet the fault of its disk so much later */
enum { LEFT_BYTES_MAX = 20 << 20 };

/* ---- processes ---- */

/* As rows_hold. Meanwhile the mounts in this mask of hosts may be unable to reach the leader. */
static void hold_silence(uint64_t hosts)
{
    for (unsigned i = 0; i < site.client_count; i++)
        site.clients[i]->silences += (hosts >> site.clients[i]->host->index & 1) != 0;
    rows_hold();
    for (unsigned i = 0; i < site.client_count; i++)
        if (hosts >> site.clients[i]->host->index & 1) {
            site.clients[i]->silences--;
            site.clients[i]->silenced_us = world_now_us();
        }
}

/* The leader more often than the others. */
static struct daemon *any_daemon(void)
{
    if (world_one_in(4))
        return &watch.leader->daemons[METASERVER];
    if (world_one_in(3))
        return &any_client()->daemons[MOUNT];
    return world_one_in(3) ? &any_metaserver()->daemons[METASERVER]
                           : &any_server()->daemons[CHUNKSERVER];
}

static bool hold_down(struct daemon *d, unsigned *counter)
{
    world_note("hits program %d of %s", d->program, d->machine->host->name);
    ++*counter;
    daemon_settle(d);
    hold_silence(1ull << d->machine->host->index);
    --*counter;
    daemon_settle(d);
    return true;
}

static bool crash(void)
{
    struct daemon *d = any_daemon();
    return hold_down(d, &d->kills);
}

static bool stall(void)
{
    struct daemon *d = any_daemon();
    return hold_down(d, &d->pauses);
}

/* If it can, while the leader lacks the time of a synced write (D70). */
static bool crash_client(void)
{
    struct machine *client = world_one_in(3) ? NULL : times_await_deferral();
    struct daemon *d = &(client ? client : any_client())->daemons[MOUNT];
    return hold_down(d, &d->kills);
}

/* ---- the network: sets of hosts are masks of their indexes ---- */

#define ALL_HOSTS UINT64_MAX

static uint64_t any_host(void)
{
    return 1ull << any_daemon()->machine->host->index;
}

static void each_path(uint64_t from, uint64_t to,
                      void (*fn)(const struct host *from, const struct host *to))
{
    for (unsigned a = 0; host_at(a); a++)
        for (unsigned b = 0; host_at(b); b++)
            if (from >> a & 1 && to >> b & 1)
                fn(host_at(a), host_at(b));
}

/* The fault lies with the hosts in `faulty`, and may silence those in `hosts`. */
static void hold_bad_paths(uint64_t faulty, uint64_t hosts)
{
    site.bad_path_count++;
    blame_paths(faulty, 1);
    hold_silence(hosts);
    blame_paths(faulty, -1);
    site.bad_path_count--;
}

static bool cut(uint64_t from, uint64_t to, bool is_both_ways)
{
    uint64_t existing = 0;
    for (unsigned i = 0; host_at(i); i++)
        existing |= 1ull << i;
    from &= existing;
    to &= existing;
    world_note("cuts the hosts %llx from %llx", (unsigned long long)from, (unsigned long long)to);
    each_path(from, to, net_cut);
    each_path(to, is_both_ways ? from : 0, net_cut);
    hold_bad_paths(from == existing ? to : to == existing ? from : from | to, from | to);
    each_path(from, to, net_repair);
    each_path(to, is_both_ways ? from : 0, net_repair);
    return true;
}

static bool unplug(void)
{
    return cut(any_host(), ALL_HOSTS, true);
}

/* A host hears nothing, and still sends. */
static bool deaf(void)
{
    return cut(ALL_HOSTS, any_host(), false);
}

static bool broken_path(void)
{
    uint64_t from = any_host();
    from |= any_host();
    return cut(from, any_host(), world_one_in(2));
}

static bool partition(void)
{
    uint64_t side = world_below(UINT64_MAX);
    return cut(side, ~side, true);
}

static bool bad_link(void)
{
    struct host *h = any_daemon()->machine->host;
    unsigned loss_percent = world_one_in(2) ? (unsigned)world_between(1, 30) : 0;
    uint64_t delay_us = loss_percent > 0 ? 0 : world_between(20 * MS, 600 * MS);
    world_note("hits %s", h->name);
    h->loss_percent += loss_percent;
    h->delay_us += delay_us;
    hold_bad_paths(1ull << h->index, ALL_HOSTS);
    h->loss_percent -= loss_percent;
    h->delay_us -= delay_us;
    return true;
}

/* ---- power ---- */

struct outage {
    struct machine *servers[SERVERS_MAX];
    unsigned count;
};

/* `first`, and each other server with this chance. */
static struct outage cut_power(struct machine *first, unsigned percent)
{
    struct outage o = {.count = 0};
    for (unsigned i = 0; i < site.server_count; i++)
        if (site.servers[i] == first || world_below(100) < percent) {
            world_note("%s loses power", site.servers[i]->host->name);
            machine_cut_power(o.servers[o.count++] = site.servers[i]);
        }
    return o;
}

/* The servers boot in any order, and some take long. */
static bool return_power(struct outage o)
{
    rows_hold();
    while (o.count > 0) {
        struct machine **next = &o.servers[world_below(o.count)];
        machine_return_power(*next);
        *next = o.servers[--o.count];
        if (world_one_in(4))
            rows_hold();
    }
    return true;
}

static bool power_cut(void)
{
    return return_power(cut_power(any_server(), world_one_in(3) ? 30 : 0));
}

static bool blackout(void)
{
    return return_power(cut_power(NULL, 100));
}

typedef bool call_filter(const struct drive *drive, const struct disk_call *call);

/* The next calls to the disks are counted down. The last one waits for the fault. */
static struct {
    unsigned calls_left;
    call_filter *counts; /* NULL: each call does */
    struct drive *hit;
    struct list waiter;
} ambush;

static void count_down(struct drive *drive, const struct disk_call *call)
{
    if ((ambush.counts && !ambush.counts(drive, call)) || --ambush.calls_left > 0)
        return;
    site.on_disk_call = NULL;
    ambush.hit = drive;
    world_wake_all(&ambush.waiter);
    world_sleep_us(MS);
}

static struct drive *await_call(call_filter *counts, unsigned calls_max)
{
    if (site.on_disk_call)
        return NULL;
    ambush.calls_left = (unsigned)world_between(1, calls_max);
    ambush.counts = counts;
    site.on_disk_call = count_down;
    if (world_wait(&ambush.waiter, world_now_us() + 20 * SECOND))
        return ambush.hit;
    site.on_disk_call = NULL;
    return NULL;
}

struct drive *await_disk_call(void)
{
    return await_call(NULL, 200);
}

static bool cut_in_call(void)
{
    struct drive *drive = await_disk_call();
    return drive && return_power(cut_power(drive->machine, world_one_in(2) ? 100 : 0));
}

static bool flushes_a_journal(const struct drive *drive, const struct disk_call *call)
{
    return call->kind == DISK_FLUSH && drive->number != 0 && strstr(call->path, "/journal");
}

/* The record that is being flushed is likely to be torn. */
static bool cut_in_commit(void)
{
    struct drive *drive = await_call(flushes_a_journal, 10);
    return drive && return_power(cut_power(drive->machine, world_one_in(2) ? 100 : 0));
}

static bool flushes_an_old_copy(const struct drive *drive, const struct disk_call *call)
{
    unsigned copies;
    const struct shard *s = watch_shard_of(call->path, &copies);
    return call->kind == DISK_FLUSH && s && watch_is_being_filled(s, copies, drive) &&
           is_old_chunk(call->path);
}

static bool cut_in_next_copy(void)
{
    struct drive *drive = await_call(flushes_an_old_copy, 1);
    return drive && return_power(cut_power(drive->machine, 0));
}

/* Old chunks move seldom. So the operator drains a disk, and later fills it again. The resync of
 * each move is cut, and has time to begin again. */
static bool cut_in_resync(void)
{
    struct machine *server = any_server();
    const struct drive *drive = any_drive(server);
    if (drive_count(server) == 1 && site.server_count <= site.replicas_max)
        (void)site_add_drive(server);
    (void)attempt(GOOD | EXITS(EXIT_REFUSED) | EXITS(EXIT_NOT_FOUND), "disk drain %s.%u --yes",
                  server->host->name, drive->number);
    bool has_cut = cut_in_next_copy();
    world_sleep_us(has_cut ? 15 * SECOND : 0);
    activate_server(server->host->name);
    return cut_in_next_copy() || has_cut;
}

static bool crash_in_call(void)
{
    struct drive *drive = await_disk_call();
    struct daemon *d =
        drive ? &drive->machine->daemons[drive->number ? CHUNKSERVER : METASERVER] : NULL;
    return d && hold_down(d, &d->kills);
}

/* ---- disks ---- */

static struct drive *any_disk(void)
{
    struct drive *drive = world_one_in(3) ? &any_metaserver()->system : any_drive(any_server());
    world_note("hits disk %u of %s", drive->number, drive->machine->host->name);
    return drive;
}

static void expect_exits(struct machine *server, uint64_t for_us)
{
    if (server->disk_trouble_us < world_now_us() + for_us)
        server->disk_trouble_us = world_now_us() + for_us;
}

/* A target that has failed stays down until the operator restarts its chunkserver. */
static void restart_chunkserver(struct machine *server)
{
    struct daemon *d = &server->daemons[CHUNKSERVER];
    if (daemon_runs(d) && (strstr(process_output(d->process), " target.failed ") ||
                           strstr(process_output(d->process), " target.hangs ")))
        process_signal(d->process, SIGKILL);
}

/* The bay may hold another disk at the end. */
static bool trouble(struct drive *drive, struct trouble trouble)
{
    struct machine *server = drive->machine;
    const struct disk *disk = drive->disk;
    if (drive->trouble.is_active)
        return false;
    expect_exits(server, AFTERMATH_US + ROWS_HOLD_US_MAX);
    drive->trouble = trouble;
    drive->trouble.is_active = true;
    rows_hold();
    if (drive->disk == disk || !drive->disk)
        drive->trouble = (struct trouble){.is_active = false};
    world_sleep_us(world_between(SECOND, 10 * SECOND));
    restart_chunkserver(server);
    return true;
}

static bool disk_hangs(void)
{
    return trouble(any_disk(), (struct trouble){.hangs = true});
}

static bool disk_is_slow(void)
{
    return trouble(any_disk(), (struct trouble){.slow_us = world_between(10 * MS, 800 * MS)});
}

static bool disk_errs(void)
{
    return trouble(any_disk(), (struct trouble){.error_percent = world_one_in(2) ? 100 : 5});
}

/* Another program takes all space of these disks but some megabytes, or all. */
static bool fill(struct drive *const *drives, unsigned count)
{
    static unsigned filling_count;
    struct disk *disks[SERVERS_MAX];
    uint64_t taken[SERVERS_MAX], left = world_one_in(2) ? 0 : world_below(LEFT_BYTES_MAX);
    for (unsigned i = 0; i < count; i++) {
        uint64_t bytes = disk_free_bytes(disks[i] = drives[i]->disk);
        disks[i]->foreign_bytes += taken[i] = bytes > left ? bytes - left : 0;
        expect_exits(drives[i]->machine, AFTERMATH_US + ROWS_HOLD_US_MAX);
        drives[i]->fillers++;
    }
    filling_count++;
    site.short_us = NEVER;
    rows_hold();
    for (unsigned i = 0; i < count; i++)
        disks[i]->foreign_bytes -=
            taken[i] < disks[i]->foreign_bytes ? taken[i] : disks[i]->foreign_bytes;
    if (--filling_count == 0 && !site.is_nearly_full)
        site.short_us = world_now_us();
    world_sleep_us(world_between(SECOND, 10 * SECOND));
    for (unsigned i = 0; i < count; i++) {
        restart_chunkserver(drives[i]->machine);
        drives[i]->fillers -= drives[i]->disk == disks[i]; /* the bay may hold another disk */
    }
    return true;
}

static bool disk_fills(void)
{
    return fill((struct drive *[]){any_disk()}, 1);
}

/* All metaservers have the same program that fills their disks, so no hand-over helps. It strikes
 * in the middle of some work on a disk. */
static bool system_disks_fill(void)
{
    struct drive *drives[SERVERS_MAX];
    (void)await_disk_call();
    for (unsigned i = 0; i < site.server_count; i++)
        drives[i] = &site.servers[i]->system;
    return fill(drives, site.server_count);
}

/* D81: a disk loses power, and its journal rots. It refuses to start, and the other replicas go on.
 * The operator then moves the journal away, and restarts the server. */
static bool journal_rots(void)
{
    char path[TEXT_SIZE];
    struct drive *drive = await_call(flushes_a_journal, 10);
    if (!drive || !watch_knows(drive) || !watch_can_spare(drive->machine, drive))
        return false;
    struct machine *server = drive->machine;
    (void)snprintf(path, sizeof path, "/mnt/d%u/cairn/journal", drive->number);
    struct outage outage = cut_power(server, 0);
    if (!rot_journal(server->host, path))
        return return_power(outage);
    expect_exits(server, 3 * AFTERMATH_US + 3 * ROWS_HOLD_US_MAX);
    (void)return_power(outage);
    rows_hold();
    uint64_t until_us = world_now_us() + 2 * AFTERMATH_US;
    while (world_now_us() < until_us && !watch_can_spare(server, drive))
        world_sleep_us(SECOND);
    machine_cut_power(server);
    files_remove(server->host, path);
    machine_return_power(server);
    return true;
}

/* ---- disks and servers that die ---- */

/* Other faults may leave the dead one as the last in sync. It has missed no write, however: none
 * was acknowledged after its death. So giving it up loses nothing. */
static void bury(const char *what, const char *name)
{
    const unsigned good = GOOD | EXITS(EXIT_NOT_FOUND) | NEEDS_SERVERS;
    rows_hold();
    if (world_one_in(3) || !attempt(good, "%s drain %s --yes --wait", what, name) ||
        !attempt(good, "%s remove %s", what, name))
        insist(good, "%s forget %s --data-loss --yes", what, name);
}

static bool disk_dies(void)
{
    char name[TEXT_SIZE];
    struct machine *server = any_server();
    struct drive *drive = any_drive(server);
    if (!watch_knows(drive) || !watch_can_spare(server, drive))
        return false;
    (void)snprintf(name, sizeof name, "%s.%u", server->host->name, drive->number);
    world_note("%s dies", name);
    expect_exits(server, AFTERMATH_US + ROWS_HOLD_US_MAX);
    drive->is_dead = true;
    rows_hold();
    bool is_needed = drive_is_last(drive) || !watch_has_places_without(server, drive);
    uint8_t disk_class = drive->disk_class;
    site_drop_drive(drive);
    if (is_needed)
        (void)site_add_drive_of(server, disk_class);
    else if (world_one_in(2))
        (void)site_add_drive(server);
    bury("disk", name);
    return true;
}

static bool server_dies(void)
{
    struct machine *server = any_server();
    if (!watch_can_spare(server, NULL) || (server->meta_id != 0 && metaserver_count() < 3) ||
        !site_may_add_server(1))
        return false;
    world_note("%s dies", server->host->name);
    site_drop_server(server);
    rows_hold();
    if (!watch_has_places_without(server, NULL))
        site_replace_server(server);
    else if (site.server_count < site_servers_needed() || world_one_in(2))
        (void)site_add_server((unsigned)world_between(1, DRIVES_MAX));
    if (server->meta_id != 0)
        remove_metaserver(server);
    add_metaservers(site.meta_count);
    bury("server", server->host->name);
    return true;
}

const struct row faults[] = {
    ROW(crash, 4, 0),
    ROW(stall, 4, 0),
    ROW(crash_client, 1, 0),
    ROW(crash_in_call, 2, 0),
    ROW(unplug, 2, 0),
    ROW(deaf, 2, 0),
    ROW(broken_path, 2, 0),
    ROW(partition, 2, 0),
    ROW(bad_link, 2, 0),
    ROW(power_cut, 3, 0),
    ROW(blackout, 3, 0),
    ROW(cut_in_call, 3, 0),
    ROW(cut_in_commit, 2, 0),
    ROW(cut_in_resync, 4, CLAIM_LAYOUT),
    ROW(disk_hangs, 1, 0),
    ROW(disk_is_slow, 1, 0),
    ROW(disk_errs, 1, 0),
    ROW(disk_fills, 2, 0),
    ROW(system_disks_fill, 2, 0),
    ROW(rot, 2, CLAIM_REDUNDANCY),
    ROW(rot_when_sealed, 4, CLAIM_REDUNDANCY),
    ROW(rot_part, 4, CLAIM_REDUNDANCY),
    ROW(rot_alone, 4, CLAIM_REDUNDANCY | CLAIM_LAYOUT),
    ROW(rot_and_kill, 1, CLAIM_REDUNDANCY | CLAIM_LAYOUT),
    ROW(journal_rots, 2, CLAIM_REDUNDANCY | CLAIM_LAYOUT),
    ROW(disk_dies, 1, CLAIM_REDUNDANCY | CLAIM_LAYOUT),
    ROW(server_dies, 1, CLAIM_REDUNDANCY | CLAIM_LAYOUT | CLAIM_MEMBERS),
    ROW(days_pass, 1, 0),
    ROW(wrong_clock, 1, CLAIM_CLOCKS),
    ROW(clocks_jump, 1, CLAIM_CLOCKS),
    {NULL, NULL, 0, 0},
};
