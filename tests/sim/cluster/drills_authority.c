/* Full restarts with damaged disks (P1, P4, H1 to H5; docs/internals/authority.md).
 *
 * In each round files are changed and synced, everything stops, one replica of each shard is
 * damaged, and the servers start in random order. Each synced byte must be there. Health must name
 * the damaged disks, and no others. Sets of servers are masks. */
#include "config.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"
#include "tests/world/net.h"

enum { BUSY_FILES = 10, FIRST_FILES = 50, NEW_FILES = 10, FILES_MAX = 200, ROUNDS = 5 };
enum { SURE_LOSSES = 8 }; /* a disk that has lost so many chunks must be named */
enum { BACKUPS = 3 };     /* a disk goes back by two rounds */

enum stop { POWER_CUT, KILL, SHUTDOWN, STOPS };
enum damage { OLDER_DISK, REMOVED_CHUNKS, OLDER_SHARDS, EMPTY_CHUNKS, NO_INDEX, DAMAGES };

static struct kept_file {
    struct sample sample;
    unsigned changed_round;
    bool is_unknown; /* a stop has interrupted its write */
} files[FILES_MAX];
static unsigned file_count, round_number;
/* The server whose disk went back in the last round, until a clean stop. Its copies are suspects
 * after a crash, and so blame no other disk (known-issues.md, "Administration"). */
static unsigned refilled;

/* What the damage of a round means for health. */
struct blame {
    unsigned must, may;
    bool is_unnoticed; /* a disk with its index finds a chunk gone only when that is used */
};

/* ---- files ---- */

static void add_files(unsigned count)
{
    static const uint64_t sizes[] = {10, 3000, 9000, 70000, 70000};
    char path[NAME_SIZE];
    for (unsigned i = 0; i < count; i++, file_count++) {
        uint64_t size =
            world_one_in(30) ? 1500000 : sizes[world_below(sizeof sizes / sizeof sizes[0])];
        (void)snprintf(path, sizeof path, "d/f%u", file_count);
        files[file_count] = (struct kept_file){sample_create(path, size), round_number, false};
    }
}

/* Appends or overwrites, and syncs. */
static bool change(struct kept_file *f)
{
    uint64_t offset = world_one_in(2) ? f->sample.size : world_below(f->sample.size);
    f->changed_round = round_number;
    return f->is_unknown || sample_try_store(&f->sample, offset, world_between(10, 9000)) == 0;
}

static void work(unsigned new_count)
{
    round_number++;
    for (unsigned i = 0; i < 15; i++)
        EXPECT(change(&files[world_below(file_count)]));
    add_files(new_count);
}

static void verify(void)
{
    for (unsigned i = 0, first = (unsigned)world_below(file_count); i < file_count; i++)
        if (!files[(first + i) % file_count].is_unknown)
            sample_check(&files[(first + i) % file_count].sample);
}

/* ---- the stop ---- */

static struct {
    bool must_stop, has_stopped;
} writer;

static void write_on(void *arg)
{
    for ((void)arg; !writer.must_stop;) {
        struct kept_file *f = &files[world_below(BUSY_FILES)];
        if (!change(f))
            f->is_unknown = true;
    }
    writer.has_stopped = true;
}

static void stop_all(enum stop how)
{
    writer.must_stop = writer.has_stopped = false;
    world_spawn(write_on, NULL);
    world_sleep_us(world_below(SECOND / 2));
    writer.must_stop = true;
    if (how == SHUTDOWN) {
        AWAIT(writer.has_stopped);
        site_stop();
        return;
    }
    for (unsigned i = 0; i < site.server_count && how == POWER_CUT; i++)
        machine_cut_power(site.servers[i]);
    daemon_kill(&site.clients[0]->daemons[MOUNT]);
    daemon_kill(metaserver(0));
    chunkservers_kill(0, site.server_count);
    for (unsigned i = 0; i < site.server_count && how == POWER_CUT; i++)
        machine_return_power(site.servers[i]);
    AWAIT(writer.has_stopped);
}

/* ---- damage ---- */

static void backup_path(char ret_path[TEXT_SIZE], unsigned server, unsigned round,
                        const char *below)
{
    (void)snprintf(ret_path, TEXT_SIZE, "/var/tmp/backup%u.%u%s", round % BACKUPS, server, below);
}

/* Before a round NO_INDEX, an index may list chunks that are gone. A later round must not bring
 * that hidden damage back. */
static void back_up(bool with_index)
{
    char path[TEXT_SIZE];
    for (unsigned i = 0; i < site.server_count; i++) {
        backup_path(path, i, round_number, "");
        files_remove(site.admin, path);
        files_copy(site.servers[i]->host, TARGET_DIRECTORY, site.admin, path);
        backup_path(path, i, round_number, "/index");
        if (!with_index)
            files_remove(site.admin, path);
    }
}

/* Returns false if the backup lacks that directory. */
static bool put_back(unsigned server, const char *below)
{
    char from[TEXT_SIZE], to[TEXT_SIZE];
    backup_path(from, server, round_number - (BACKUPS - 1), below);
    (void)snprintf(to, sizeof to, TARGET_DIRECTORY "%s", below);
    if (files_size(site.admin, from) < 0)
        return false;
    files_remove(site.servers[server]->host, to);
    files_copy(site.admin, from, site.servers[server]->host, to);
    return true;
}

struct listing {
    unsigned count;
    char paths[FILES_MAX][TEXT_SIZE];
};

static void add_path(void *arg, const char *path)
{
    struct listing *l = arg;
    (void)snprintf(l->paths[l->count++], TEXT_SIZE, "%s", path);
}

/* Valid until the next call. */
static const struct listing *list_shard(unsigned server, const char *below)
{
    static struct listing l;
    char path[TEXT_SIZE];
    (void)snprintf(path, sizeof path, TARGET_DIRECTORY "%s", below);
    l.count = 0;
    files_walk(site.servers[server]->host, path, add_path, &l);
    return &l;
}

/* No crash can explain the loss of a file that was unchanged through a whole round. */
static bool is_settled(const char *chunk_path)
{
    uint64_t inode = strtoull(strrchr(chunk_path, '/') + 1, NULL, 16);
    for (unsigned i = BUSY_FILES; i < file_count; i++)
        if (files[i].sample.inode == inode)
            return files[i].changed_round + 1 < round_number;
    return false;
}

/* Returns how many settled files have lost their chunk there. */
static unsigned damage_shard(enum damage damage, unsigned server, const char *below)
{
    struct host *host = site.servers[server]->host;
    const struct listing *l = list_shard(server, below);
    bool is_older = damage == OLDER_SHARDS && put_back(server, below);
    unsigned lost_count = 0;
    for (unsigned i = 0; i < l->count; i++) {
        bool is_hit = !is_older && world_below(100) < 70;
        if (is_hit && damage == EMPTY_CHUNKS)
            files_write(host, l->paths[i], slice_str(""));
        else if (is_hit)
            files_remove(host, l->paths[i]);
        lost_count += files_size(host, l->paths[i]) <= 0 && is_settled(l->paths[i]);
    }
    return lost_count;
}

/* One disk stays as it is. A copy that a move has left behind is found damaged only when its shard
 * comes back, so such a disk is added to `*late`. */
static struct blame damage_shards(enum damage damage, unsigned *late)
{
    struct blame blame = {0};
    unsigned spared = (unsigned)world_below(site.server_count), lost_counts[SERVERS_MAX] = {0};
    char below[NAME_SIZE];
    for (uint32_t shard = 0; shard < watch.table.shard_count; shard++) {
        unsigned holders = 0, holder_count = 0, candidate_count = 0, victim = 0;
        (void)snprintf(below, sizeof below, "/%u-%04x", site.replicas, shard);
        for (unsigned i = 0; i < site.server_count; i++) {
            bool holds = list_shard(i, below)->count > 0;
            holders |= (unsigned)holds << i;
            holder_count += holds;
            if (holds && i != spared && world_one_in(++candidate_count))
                victim = i;
        }
        if (candidate_count == 0)
            continue;
        unsigned lost_count = damage_shard(damage, victim, below);
        /* A changed file with live records leaves a kill unproven (power-cuts.md, "A kill"). */
        site.servers[victim]->cache_doubt_us = world_now_us();
        if (holder_count > site.replicas)
            *late |= 1u << victim;
        else if ((holders & refilled & ~(1u << victim)) == 0)
            lost_counts[victim] += lost_count;
        blame.may |= 1u << victim;
        blame.must |= (unsigned)(lost_counts[victim] >= SURE_LOSSES) << victim;
    }
    return blame;
}

static struct blame do_damage(enum damage damage, unsigned *late)
{
    if (damage == OLDER_DISK) {
        unsigned victim = (unsigned)world_below(site.server_count);
        EXPECT(put_back(victim, ""));
        site.servers[victim]->cache_doubt_us = world_now_us();
        return (struct blame){1u << victim, 1u << victim, false};
    }
    struct blame blame = damage == NO_INDEX ? (struct blame){0} : damage_shards(damage, late);
    if (damage != NO_INDEX && world_one_in(3))
        return (struct blame){0, blame.may, true};
    for (unsigned i = 0; i < site.server_count; i++)
        files_remove(site.servers[i]->host, TARGET_DIRECTORY "/index");
    return blame;
}

/* ---- the start ---- */

static void start_chunkservers(void *arg)
{
    static const uint64_t pauses_us[] = {0, 0, 300 * MS, 2 * SECOND};
    (void)arg;
    for (unsigned left = site.server_count; left > 0;) {
        struct daemon *d = chunkserver((unsigned)world_below(site.server_count));
        if (d->is_wanted)
            continue;
        daemon_start(d);
        left--;
        world_sleep_us(pauses_us[world_below(sizeof pauses_us / sizeof pauses_us[0])]);
    }
}

/* Usually the client reads as soon as it can. Otherwise the walks alone must find all damage. */
static void start_all(bool may_read)
{
    daemon_start(metaserver(0));
    world_spawn(start_chunkservers, NULL);
    daemon_start(&site.clients[0]->daemons[MOUNT]);
    while (!mount_is_up(site.clients[0]))
        world_sleep_us(10 * MS);
    if (may_read && !world_one_in(3))
        verify();
    AWAIT(watch_is_whole());
}

/* ---- the rounds ---- */

static unsigned named_servers(void)
{
    return servers_with_problem("WENT_BACK") | servers_with_problem("DISK_LACKED");
}

static struct blame play_round(enum stop how, enum damage damage, unsigned *late)
{
    work(NEW_FILES);
    if (damage == OLDER_DISK) /* a disk that went back by less may go undetected */
        world_sleep_us(MINUTE + 10 * SECOND);
    unsigned drained = (unsigned)world_below(3 * site.server_count); /* mostly none */
    world_note("ROUND %u: stop %d, damage %d, drain %u", round_number, how, damage, drained);
    if (drained < site.server_count) {
        insist(GOOD, "server drain s%u --yes --accept-degraded --bwlimit 300K", drained + 1);
        world_sleep_us(world_below(2 * SECOND));
    }
    stop_all(how);
    back_up(damage != NO_INDEX);
    if (how == SHUTDOWN)
        refilled = 0;
    struct blame blame = do_damage(damage, late);
    refilled = damage == OLDER_DISK ? blame.must : 0;
    start_all(true);
    AWAIT((blame.must & ~(1u << drained) & ~named_servers()) == 0);
    if (drained < site.server_count)
        activate_server(site.servers[drained]->host->name);
    remount();
    verify();
    return blame;
}

static void full_restarts(void)
{
    unsigned guilty = 0, late = 0, power_cuts = 0, first = (unsigned)world_below(STOPS * DAMAGES);
    struct blame blame = {0};
    site.has_lost_headers = true;
    while (site.client_count > 1)
        daemon_stop(&site.clients[--site.client_count]->daemons[MOUNT]);
    insist(GOOD, "config set down_out 10m");
    add_files(BUSY_FILES);
    for (unsigned i = 1; i < BACKUPS; i++) {
        work(FIRST_FILES);
        site_stop();
        back_up(true);
        start_all(false);
    }
    for (unsigned n = first; n < first + ROUNDS; n++) {
        /* More damage before the last has been found could hit all replicas. */
        blame = play_round(n % STOPS, blame.is_unnoticed ? NO_INDEX : n % DAMAGES, &late);
        power_cuts += n % STOPS == POWER_CUT;
        guilty |= blame.may | late;
        unsigned named = named_servers();
        if (named & ~guilty)
            world_fail("health blames a good disk: %s",
                       run_on(site.admin, MINUTE, "cairn health").text);
        for (unsigned i = 0; i < site.server_count; i++)
            if (named >> i & 1)
                insist(GOOD, "disk accept s%u.1", i + 1);
        guilty = blame.is_unnoticed ? guilty : 0;
    }
    /* The one write that a power cut has interrupted may have reached only the damaged disk. */
    EXPECT(number_of(json_object_get(ask("status"), "replicas"), "lost_chunks") <= power_cuts);
}

/* ---- a write that only the head got ---- */

enum { WRITERS = 24 };
static unsigned writers_begun, writers_done;

static void write_new_file(void *arg)
{
    char path[NAME_SIZE];
    (void)arg;
    (void)snprintf(path, sizeof path, "d/new%u", writers_begun++);
    struct sample s = sample_create(path, 3000);
    sample_check(&s);
    writers_done++;
}

static void signal_chunkservers(unsigned first, int signal_number)
{
    for (unsigned i = first; i < site.server_count; i++)
        process_signal(chunkserver(i)->process, signal_number);
}

/* The last server returns first, and adopts the chunk. The client repeats its write, and can commit
 * the chunk before the leader hears that this server has lacked it. */
static void a_repeated_write_blames_no_disk(void)
{
    make_leader(site.servers[0]);
    server_leaves(site.servers[2]); /* a kill loses no write */
    server_returns(site.servers[2]);
    for (unsigned round = 0; round < ROUNDS; round++) {
        AWAIT(watch_is_whole());
        net_cut(site.servers[1]->host, site.servers[2]->host);
        for (unsigned i = 0; i < WRITERS; i++)
            world_spawn(write_new_file, NULL);
        world_sleep_us(300 * MS);
        signal_chunkservers(0, SIGSTOP);
        world_sleep_us(5 * SECOND);
        signal_chunkservers(2, SIGCONT);
        world_sleep_us(world_between(4 * SECOND, 6 * SECOND));
        net_repair(site.servers[1]->host, site.servers[2]->host);
        signal_chunkservers(0, SIGCONT);
        AWAIT(writers_done == writers_begun);
        world_sleep_us(3 * SECOND);
        EXPECT(named_servers() == 0);
    }
}

static bool has_refused_marker;

static int refuse_marker(void *arg, const struct disk_call *call)
{
    bool refuses = call->kind == DISK_NAME && strstr(call->path, "/has-torn-blocks");
    (void)arg;
    has_refused_marker |= refuses;
    return refuses ? ENOSPC : 0;
}

/* P4: no checksum tells bit rot from a torn write, if the block was just overwritten. The report
 * must survive a full disk, and a kill before the next heartbeat. */
static void report_as_torn(void (*spoil)(const struct place *p, uint64_t block))
{
    struct sample s = sample_create("d/file", 1 << 20);
    sample_store(&s, 0, s.size);
    struct places all = replicas_of(s.inode);
    for (unsigned i = 0; i < all.count; i++)
        machine_cut_power(all.at[i].drive->machine);
    spoil(&all.at[0], 1);
    world_sleep_us(10 * SECOND); /* or it would yield to the other, which still counts as up */
    struct disk *disk = all.at[0].drive->disk;
    disk_fault_fn *usual = disk->fault;
    disk->fault = refuse_marker;
    machine_return_power(all.at[0].drive->machine);
    struct daemon *d = &all.at[0].drive->machine->daemons[CHUNKSERVER];
    for (uint64_t end_us = world_now_us() + MINUTE; !has_refused_marker; world_sleep_us(MS))
        EXPECT(world_now_us() < end_us);
    world_sleep_us(30 * MS);
    daemon_kill(d);
    disk->fault = usual;
    daemon_start(d);
    await_line(d, " chunk.unverified ");
    daemon_kill(d);
    daemon_start(d);
    AWAIT(health_says("TORN_WRITES"));
    machine_return_power(all.at[1].drive->machine);
    AWAIT(watch_is_whole());
    world_sleep_us(5 * SECOND);
    EXPECT(health_says("TORN_WRITES"));
    EXPECT(CAIRN("disk accept %s.1", all.at[0].drive->machine->host->name) == EXIT_GOOD);
    daemon_kill(d);
    daemon_start(d);
    world_sleep_us(20 * SECOND);
    EXPECT(!health_says("TORN_WRITES"));
}

static void rot_that_passes_for_torn_is_reported(void)
{
    report_as_torn(spoil_block);
}

static void zero_block(const struct place *p, uint64_t block)
{
    static const uint8_t zeros[BLOCK_SIZE];
    files_overwrite(p->drive->machine->host, p->path, (block + 1) * BLOCK_SIZE,
                    slice_of(zeros, sizeof zeros));
    site.has_rotted = true;
}

/* It looks like a write into a hole that has not reached the disk. */
static void a_zeroed_block_is_reported(void)
{
    report_as_torn(zero_block);
}

/* ---- H12: a write that only the head got, and whose writer has died ---- */

struct orphan {
    struct sample file; /* with the bytes from before that write */
    unsigned head, next;
};

/* A file that is a suspect on no disk, because a read gives a suspect a new version. It avoids the
 * leader's server, so that a cut between its replicas cuts nothing else. */
static struct orphan file_at_rest(void)
{
    insist(GOOD, "config set down_out 10m");
    struct orphan o = {0};
    char path[NAME_SIZE];
    for (unsigned i = 0; i == 0 || replicas_of(o.file.inode).at[0].drive->machine == watch.leader;
         i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        o.file = sample_create(path, MIB); /* a small file is not cloned */
    }
    chunkservers_stop(0, site.server_count);
    chunkservers_start(0, site.server_count);
    AWAIT(watch_is_whole());
    world_sleep_us(10 * SECOND);
    o.head = server_in_chain(&o.file, 0);
    o.next = server_in_chain(&o.file, 1);
    return o;
}

static void overwrite_in_vain(void *file)
{
    struct sample changed = sample_at(file, ((struct sample *)file)->path);
    EXPECT(sample_try_store(&changed, 0, BLOCK_SIZE) != 0);
}

/* The next server must be out of the head's reach. */
static void writer_dies(struct orphan *o)
{
    struct daemon *mount = &site.clients[0]->daemons[MOUNT];
    struct places all = replicas_of(o->file.inode);
    const struct place *head = &all.at[all.at[0].drive->machine != site.servers[o->head]];
    uint8_t stored[BLOCK_SIZE];
    world_spawn(overwrite_in_vain, &o->file);
    world_sleep_us(SECOND);
    (void)files_read(head->drive->machine->host, head->path, BLOCK_SIZE, stored, sizeof stored);
    EXPECT(memcmp(stored, o->file.data, sizeof stored) != 0);
    daemon_kill(mount);
    daemon_start(mount);
}

/* Two replicas fail a second apart. The first one returns, and serves alone after return_wait. */
static struct orphan head_is_late(void)
{
    struct orphan o = file_at_rest();
    daemon_kill(chunkserver(o.next));
    writer_dies(&o);
    daemon_kill(chunkserver(o.head));
    world_sleep_us(20 * SECOND);
    daemon_start(chunkserver(o.next));
    world_sleep_us(MINUTE);
    return o;
}

/* The head stops cleanly, so it may become the authority (H11). */
static struct orphan head_is_heir(void)
{
    struct orphan o = file_at_rest();
    daemon_stop(chunkserver(0)); /* or it would relay the write */
    net_cut(site.servers[o.head]->host, site.servers[o.next]->host);
    writer_dies(&o);
    daemon_stop(chunkserver(o.head));
    daemon_start(chunkserver(0));
    world_sleep_us(MINUTE);
    net_repair(site.servers[o.head]->host, site.servers[o.next]->host);
    return o;
}

/* The other replica fails, and the head is the first to return. */
static void heir_returns(const struct orphan *o)
{
    daemon_kill(chunkserver(o->next));
    world_sleep_us(20 * SECOND);
    daemon_start(chunkserver(o->head));
    world_sleep_us(10 * SECOND);
}

static struct sample take_snapshot(const struct orphan *o)
{
    char path[NAME_SIZE];
    EXPECT(CAIRN("snapshot create cairn:/d taken") == EXIT_GOOD);
    (void)snprintf(path, sizeof path, "d/.snap/taken%s", strchr(o->file.path, '/'));
    return sample_at(&o->file, path);
}

/* Reads it from the disks, when all servers are back. */
static void expect_unchanged(const struct sample *s)
{
    chunkservers_start(0, site.server_count);
    AWAIT(watch_is_whole());
    remount();
    sample_check(s);
}

/* While the head is complete, no mount may take the clean index for an fsync: the head may return
 * with a torn copy. */
static void a_late_replica_changes_no_snapshot(void)
{
    struct orphan o = head_is_late();
    uint64_t index = watch.index;
    world_sleep_us(20 * SECOND);
    bool was_promised = watch_flushed_us(index) != NEVER;
    struct sample kept = take_snapshot(&o);
    sample_check(&kept);
    AWAIT(watch_flushed_us(index) != NEVER);
    expect_unchanged(&kept);
    EXPECT(!was_promised);
}

static void an_heir_changes_no_snapshot(void)
{
    struct orphan o = head_is_heir();
    struct sample kept = take_snapshot(&o);
    sample_check(&kept);
    heir_returns(&o);
    expect_unchanged(&kept);
}

static void an_heir_changes_no_clone(void)
{
    struct orphan o = head_is_heir();
    struct sample clone = sample_clone(&o.file, "d/clone");
    sample_check(&clone);
    heir_returns(&o);
    expect_unchanged(&clone);
}

const struct drill authority_drills[] = {
    {"full_restarts_of_two_replicas", full_restarts, {.servers = 4, .drives = 1, .replicas = 2}},
    {"full_restarts_of_three_replicas", full_restarts, {.servers = 5, .drives = 1, .replicas = 3}},
    DRILL(a_repeated_write_blames_no_disk, 3, 1, 2),
    DRILL(rot_that_passes_for_torn_is_reported, 3, 1, 2),
    DRILL(a_zeroed_block_is_reported, 3, 1, 2),
    DRILL(a_late_replica_changes_no_snapshot, 3, 1, 2, .clients = 1),
    DRILL(an_heir_changes_no_snapshot, 3, 1, 2, .clients = 1),
    DRILL(an_heir_changes_no_clone, 3, 1, 2, .clients = 1),
    {NULL, NULL, {0}},
};
