/* The storm of sim-mirror, and its scenes about files. */
#include "config.h"
#include "tests/sim/mirror/steps.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/setting.h"

enum { LENGTH_S = 600 };

static void storm(void)
{
    now.keeps_holes = world_one_in(2);
    now.is_whole = world_one_in(2);
    found(2 + world_one_in(3), 2 + world_one_in(3), 4096 * MIB);
    for (unsigned i = 0; i < 2 && !now.keeps_holes; i++)
        insist_at(&sites[i], "config set pack_after 5s");
    (void)drive(now.primary, "churn", 150, now.keeps_holes);
    uint64_t begun_us = world_now_us(), length_us = setting("LENGTH", LENGTH_S, 1) * SECOND;
    faults_begin();
    changes_begin();
    while (world_now_us() < begun_us + length_us) {
        bool is_broken = cairn_at(now.standby, world_one_in(5) ? world_below(4 * SECOND) : HOUR,
                                  "mirror run --once") != 0;
        counts->rounds += !is_broken;
        counts->broken_rounds += is_broken;
        (void)compare_bases();
        world_sleep_us(world_below(20 * SECOND));
        if (!world_one_in(12))
            continue;
        changes_end();
        uint64_t lot = world_below(6);
        if (lot < 5) {
            (lot < 2 ? switch_over : lot < 4 ? fail_over : damage_standby)();
        } else { /* with faults, the link may not work when the primary returns */
            faults_end();
            uint64_t calm_from_us = world_now_us();
            fail_over_in_outage();
            begun_us += world_now_us() - calm_from_us;
            faults_begin();
        }
        changes_begin();
    }
    counts->storm_us += world_now_us() - begun_us;
    faults_end();
    changes_end();
    expect_equal_and_sound();
}

static bool has_limit(struct cluster *site, const char *listing, uint64_t tib)
{
    char limit[32];
    (void)snprintf(limit, sizeof limit, ": %" PRIu64, tib << 40);
    insist_at(site, "%s -o json", listing);
    return strstr(said, limit) != NULL;
}

/* Without faults, so that the commands are killed at more of their steps. */
static void roles(void)
{
    now.is_whole = world_one_in(2);
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 20 * MIB) == 0);
    for (unsigned i = 0; i < 3; i++) {
        (void)drive(now.primary, "churn", 60, 0);
        insist_at(now.primary, "quota set cairn:/in --size %uT", 11 + i);
        insist_at(now.primary, "quota set --user 1501 --size %uT", 21 + i);
        (i % 2 ? fail_over : switch_over)();
        EXPECT(has_limit(now.primary, "quota ls", 11 + i));
        EXPECT(has_limit(now.primary, "quota ls --users", 21 + i));
        uint64_t before = now.standby->admin.host->received_bytes;
        insist_at(now.standby, "mirror run --once");
        EXPECT(now.standby->admin.host->received_bytes - before <
               4 * MIB); /* only what has changed */
        EXPECT(cairn_at(now.standby, MINUTE, "snapshot create cairn:/ mine") == EXIT_REFUSED &&
               strstr(said, "half a round"));
    }
    expect_equal_and_sound();
}

static void run_cuts(void *is_on)
{
    for (unsigned minute = 0; *(bool *)is_on; minute++) {
        uint64_t cut_us = (minute % 3 == 2 ? 45 : 5) * SECOND; /* the long ones end the session */
        world_sleep_us(MINUTE - cut_us);
        link_set(true);
        world_sleep_us(cut_us);
        link_set(false);
    }
}

/* 10 Mbit/s and 100 ms, cut every minute. */
static void slow_link(void)
{
    static bool is_on = true;
    found(1, 1, 4096 * MIB);
    struct host *source = now.primary->nodes[0].host;
    uint64_t before = source->received_bytes;
    EXPECT(drive(now.primary, "fill", 1, setting("MIB", 150, 1) * MIB) == 0 &&
           drive(now.primary, "fill", 300, 200000) == 0);
    uint64_t bytes = source->received_bytes - before, begun_us = world_now_us();
    source->link_mbit = 10;
    source->delay_us = 50 * MS;
    before = source->sent_bytes + source->received_bytes;
    world_spawn(run_cuts, &is_on);
    insist_at(now.standby, "mirror run --once");
    is_on = false;
    double share = (double)(source->sent_bytes + source->received_bytes - before) / (double)bytes;
    (void)printf("# %" PRIu64 " MiB in %" PRIu64 " s; the link carried %.3f times that\n",
                 bytes / MIB, (world_now_us() - begun_us) / SECOND, share);
    EXPECT(share <= 1.2);
    world_sleep_us(2 * MINUTE);
    source->link_mbit = 0;
    expect_equal_and_sound();
}

/* The source lies. The standby's snapshots stay, and so does all outside the mirror. */
static void forged_source(void)
{
    char path[TEXT_MAX], kept[DIGEST_SIZE], outside[DIGEST_SIZE], again[DIGEST_SIZE];
    now.primary = &sites[0];
    now.standby = &sites[1];
    site_found(now.primary, 1, 4096 * MIB);
    site_found(now.standby, 1, 4096 * MIB);
    insist_at(now.standby, "mkdir -p cairn:/out/n0/n1");
    follow(" --only /in");
    (void)drive(now.primary, "churn", 200, 0);
    insist_at(now.standby, "mirror run --once");
    find_newest(path);
    digest(now.standby, path, kept);
    digest(now.standby, "/out", outside);
    for (unsigned i = 0; i < 25; i++) {
        (void)drive(now.primary, "churn", 15, 0);
        now.primary->forges = true;
        counts->broken_rounds += cairn_at(now.standby, HOUR, "mirror run --once") != 0;
        EXPECT(cairn_at(now.standby, HOUR, "mirror verify") < PROCESS_SIGNALED);
        now.primary->forges = false;
    }
    digest(now.standby, path, again);
    EXPECT(strcmp(kept, again) == 0);
    digest(now.standby, "/out", again);
    EXPECT(strcmp(outside, again) == 0);
    insist_at(now.standby, "ls cairn:/");
    EXPECT(strlen(said) <= strlen("in/\nout/\n"));
    (void)cairn_at(now.standby, HOUR, "mirror run --once");
    (void)cairn_at(now.standby, HOUR, "mirror verify"); /* which has all compared again */
    expect_equal_and_sound();
}

/* M4: the round ends, and the next one repairs the copy. */
static void endless_listings(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    now.standby->admin.host->delay_us = 10 * MS;
    for (enum endless kind = ENDLESS_CHANGES; kind <= ENDLESS_SKIPS; kind++) {
        insist_at(now.primary, "mkdir cairn:/in/d%d", kind);
        now.primary->endless = kind;
        int status = cairn_at(now.standby, 15 * MINUTE, "mirror run --once");
        EXPECT(status < PROCESS_SIGNALED && (status == EXIT_GOOD) == (kind == ENDLESS_CHANGES));
        now.primary->endless = ENDLESS_NONE;
        expect_equal_and_sound();
    }
}

/* A new file that the source cannot read is left out and named, and the others arrive. */
static void damaged_source(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    EXPECT(drive(now.primary, "fill", 1, 3 * MIB) == 0 && drive(now.primary, "fill", 5, 9000) == 0);
    node_rot(&now.primary->nodes[0], 3 * MIB);
    for (unsigned i = 0; i < 2; i++) {
        EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") == EXIT_PARTIAL &&
               strstr(said, "f3145728-0"));
        for (unsigned site = 0; site < 2; site++)
            EXPECT(cairn_at(&sites[site], MINUTE, "health") != 0 &&
                   strstr(said, "MIRROR_INCOMPLETE"));
    }
    insist_at(now.standby, "ls cairn:/in");
    EXPECT(strstr(said, "f9000-4") && !strstr(said, "f3145728"));
    insist_at(now.primary, "mirror switchover");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover") == EXIT_ERROR &&
           strstr(said, "still a standby"));
    insist_at(now.primary, "mirror switchover --undo");
    insist_at(now.primary, "rm cairn:/in/f3145728-0");
    expect_equal_and_sound();
}

/* A full standby skips what cannot fit, keeps its history, and goes on when it has space. */
static void full_standby(void)
{
    char path[TEXT_MAX], kept[DIGEST_SIZE], again[DIGEST_SIZE];
    found(1, 1, 200 * MIB);
    EXPECT(drive(now.primary, "fill", 5, 90000) == 0);
    insist_at(now.standby, "mirror follow --every 1m");
    insist_at(now.standby, "mirror run --once");
    find_newest(path);
    digest(now.standby, path, kept);
    struct disk *disk = now.standby->nodes[0].disk;
    EXPECT(drive(now.primary, "fill", 1, 201 * MIB) == 0 && drive(now.primary, "fill", 1, 99) == 0);
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") == EXIT_PARTIAL &&
           strstr(said, "too large"));
    insist_at(now.standby, "ls cairn:/in/f99-0");
    insist_at(now.primary, "rm cairn:/in/f%" PRIu64 "-0", 201 * MIB);
    disk->foreign_bytes = disk_free_bytes(disk) - 10 * MIB;
    EXPECT(drive(now.primary, "fill", 60, 900000) == 0);
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") != 0 &&
           strstr(said, "this cluster is full"));
    world_sleep_us(4 * MINUTE);
    for (unsigned site = 0; site < 2; site++)
        EXPECT(cairn_at(&sites[site], MINUTE, "health") != 0 && strstr(said, "MIRROR_LATE"));
    digest(now.standby, path, again);
    EXPECT(strcmp(kept, again) == 0);
    disk->foreign_bytes = 0;
    expect_equal_and_sound();
}

/* The standby keeps a removed directory that has snapshots, but none that only has such a name. */
static void kept_directory(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "mkdir -p cairn:/in/p/q cairn:/in/.cairn-removed-7");
    insist_at(now.primary, "snapshot create cairn:/in/p/q s");
    switch_over();
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "rm -r cairn:/in/p cairn:/in/.cairn-removed-7");
    insist_at(now.standby, "mirror follow --adopt --yes"); /* so that the round compares */
    expect_equal_and_sound();
    insist_at(now.standby, "ls cairn:/in");
    EXPECT(strstr(said, ".cairn-removed-") && !strstr(said, ".cairn-removed-7\n"));
}

/* The source's only server goes back to an image of its disks. */
static void reverted_source(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    node_save(&now.primary->nodes[0]);
    insist_at(now.primary, "mkdir cairn:/in/newer");
    insist_at(now.standby, "mirror run --once");
    node_revert(&now.primary->nodes[0]);
    insist_at(now.primary, "ls cairn:/in");
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") != 0 &&
           strstr(said, "gone back in time"));
    insist_at(now.standby, "ls cairn:/in/newer");
    insist_at(now.standby, "mirror follow --adopt --yes");
    expect_equal_and_sound();
}

/* The standby repairs a block without fetching the file, and says so meanwhile. A file that is
 * damaged at both sites does not stop the others. */
static void damaged_standby(void)
{
    found(1, 1, 4096 * MIB);
    damage_standby();
    EXPECT(counts->repairs > 0 && says_complete(now.standby) && says_complete(now.primary));
    node_rot(&now.primary->nodes[0], 3 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 5 * MIB) == 0);
    insist_at(now.standby, "mirror run --once");
    node_rot(&now.standby->nodes[0], 5 * MIB);
    (void)cairn_at(now.standby, HOUR, "scrub --wait");
    uint64_t before = now.primary->nodes[0].host->sent_bytes;
    insist_at(now.standby, "mirror run --once");
    EXPECT(now.primary->nodes[0].host->sent_bytes - before < 2 * MIB);
    node_rot(&now.standby->nodes[0], 3 * MIB);
    (void)cairn_at(now.standby, HOUR, "scrub --wait");
    insist_at(now.primary, "mkdir cairn:/in/newer");
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") == EXIT_PARTIAL &&
           strstr(said, "damaged at the source"));
    EXPECT(!says_complete(now.standby) && !says_complete(now.primary));
    insist_at(now.standby, "ls cairn:/in/newer");
}

/* The caller destroys the process, and resets the link. */
static struct process *start_slow_round(unsigned link_mbit)
{
    const char *argv[] = {"cairn", "mirror", "run", "--once", "--cluster", now.standby->cluster,
                          NULL};
    now.standby->admin.host->link_mbit = link_mbit;
    return process_start(now.standby->admin.host, &(struct process_options){.argv = argv});
}

/* Kills a round when it has emptied the damaged file. Holes are readable, so no search finds it. */
static void kill_repair_of_emptied_file(void)
{
    struct process *round = start_slow_round(8);
    do {
        EXPECT(process_wait(round, 4 * SECOND) == PROCESS_RUNS);
        (void)cairn_at(now.standby, HOUR, "damage ls");
    } while (strstr(said, "/in/f"));
    EXPECT(strstr(said, "in a snapshot") && process_status(round) == PROCESS_RUNS);
    process_destroy(round);
    now.standby->admin.host->link_mbit = 0;
}

/* A repair is killed while it patches the file, and again while it writes it anew. */
static void killed_repair(void)
{
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 20 * MIB) == 0);
    insist_at(now.standby, "mirror run --once");
    node_ruin(&now.standby->nodes[0], CHUNK_SIZE); /* its table of CRCs is at the end */
    site_set_power(now.standby, false);
    site_set_power(now.standby, true);
    insist_at(now.standby, "ls cairn:/in");
    (void)cairn_at(now.standby, HOUR, "scrub --wait");
    (void)cairn_at(now.standby, HOUR, "damage ls");
    EXPECT(!says_complete(now.standby));
    now.standby->admin.host->link_mbit = 8;
    EXPECT(cairn_at(now.standby, world_between(8, 16) * SECOND, "mirror run --once") >=
           PROCESS_SIGNALED);
    kill_repair_of_emptied_file();
    expect_equal_and_sound();
}

/* M8: a round hangs, and its connections stay open. It continues after the next one. */
static void stopped_round(void)
{
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 3 * MIB) == 0);
    struct process *round = start_slow_round(2);
    EXPECT(process_wait(round, 6 * SECOND) == PROCESS_RUNS);
    process_signal(round, SIGSTOP);
    now.standby->admin.host->link_mbit = 0;
    EXPECT(cairn_at(now.standby, MINUTE, "mirror run --once") == EXIT_GOOD);
    process_signal(round, SIGCONT);
    EXPECT(process_wait(round, MINUTE) != PROCESS_RUNS &&
           strstr(process_output(round), "the session has expired"));
    process_destroy(round);
    expect_equal_and_sound();
}

static uint64_t bytes_of_round(void)
{
    uint64_t before = now.primary->nodes[0].host->sent_bytes;
    insist_at(now.standby, "mirror run --once");
    return now.primary->nodes[0].host->sent_bytes - before;
}

/* Neither clones nor restored files cross the link. The original of the clones is gone. */
static void known_files(void)
{
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 20, 200000) == 0 &&
           drive(now.primary, "fill", 1, 8 * MIB + 5) == 0);
    insist_at(now.primary, "mkdir -p cairn:/in/p/vms");
    for (unsigned i = 0; i < 5; i++)
        insist_at(now.primary, "cp cairn:/in/f8388613-0 cairn:/in/p/vms/%u", i);
    for (unsigned i = 0; i < 20; i++)
        insist_at(now.primary, "mv cairn:/in/f200000-%u cairn:/in/p", i);
    insist_at(now.primary, "rm cairn:/in/f8388613-0");
    uint64_t room = disk_free_bytes(now.standby->nodes[0].disk);
    EXPECT(bytes_of_round() < 14 * MIB &&
           room - disk_free_bytes(now.standby->nodes[0].disk) < 20 * MIB);
    insist_at(now.primary, "snapshot create cairn:/in s");
    for (unsigned i = 0; i < 2; i++) {
        insist_at(now.primary, "rm -r cairn:/in/p");
        (void)bytes_of_round();
        insist_at(now.primary,
                  i ? "snapshot restore cairn:/in/p s --yes" : "trash restore cairn:/in/p");
        uint64_t sent = bytes_of_round();
        if (sent >= 3 * MIB / 2) /* the last piece of each file travels */
            world_fail("restored files have cost %llu bytes", (unsigned long long)sent);
    }
    expect_equal_and_sound();
}

/* One tree fails in each attempt. The other has its rounds, and no more. */
static void failing_tree(void)
{
    char name[TEXT_MAX] = "", newest[TEXT_MAX];
    unsigned rounds = 0;
    found(1, 1, 4096 * MIB);
    EXPECT(cairn_at(now.standby, HOUR, "mirror follow --only /out --adopt") == EXIT_REFUSED &&
           strstr(said, "/in would no longer"));
    insist_at(now.standby, "mirror follow --only /in --only /out --adopt --yes --every 2m");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "mirror status");
    EXPECT(strstr(said, "only /in, /out ("));
    insist_at(now.primary, "mv cairn:/out cairn:/moved");
    service_start(now.standby);
    for (uint64_t end_us = world_now_us() + 9 * MINUTE; world_now_us() < end_us;
         world_sleep_us(2 * SECOND)) {
        find_newest(newest);
        rounds += strcmp(name, newest) != 0;
        memcpy(name, newest, sizeof name);
    }
    service_stop(now.standby);
    EXPECT(rounds >= 5 && rounds <= 6);
    insist_at(now.standby, "mirror status");
    EXPECT(strstr(said, "/out: the source has moved it"));
}

/* M15: a file leaves the tree, changes, and returns. Its copy has a name outside the tree. */
static void link_out_of_the_tree(void)
{
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 200000) == 0);
    insist_at(now.primary, "mv cairn:/in/f200000-0 cairn:/out/kept");
    EXPECT(drive(now.primary, "link", 0, 0) == 0);
    switch_over();
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "mkdir -p cairn:/out");
    insist_at(now.primary, "mv cairn:/in/kept cairn:/out/kept");
    for (unsigned round = 0; round < 2; round++) {
        insist_at(now.standby, "mirror run --once");
        EXPECT(drive(now.primary, "overwrite", 0, 0) == 0);
    }
    insist_at(now.primary, "mv cairn:/out/kept cairn:/in/kept");
    insist_at(now.standby, "mirror run --once");
    EXPECT(compare_bases() == DRIVER_GOOD);
}

/* One round removes two names of a file. */
static void removed_links(void)
{
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 99) == 0);
    insist_at(now.primary, "mv cairn:/in/f99-0 cairn:/out/kept");
    EXPECT(drive(now.primary, "link", 0, 0) == 0);
    insist_at(now.primary, "mv cairn:/out/kept cairn:/in/second");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "rm cairn:/in/kept cairn:/in/second");
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") == EXIT_GOOD);
    EXPECT(compare_bases() == DRIVER_GOOD);
}

/* The leader gives up its search for the name of a directory after 16,384 names of the parent. This
 * name is among the last in their order. */
static void large_parent(void)
{
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 16800, 1) == 0);
    insist_at(now.primary, "mkdir cairn:/in/d158");
    insist_at(now.standby, "mirror follow --only /in/d158 --adopt --yes");
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") == EXIT_GOOD);
    insist_at(now.primary, "mv cairn:/in/d158 cairn:/out");
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") != EXIT_GOOD && strstr(said, "moved"));
}

/* Gives the primary the file /out/kept, and mirrors /out, too. Returns the digest of /out. */
static void mirror_kept_file(uint64_t bytes, char ret[DIGEST_SIZE])
{
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, bytes) == 0);
    insist_at(now.primary, "mv cairn:/in/f%" PRIu64 "-0 cairn:/out/kept", bytes);
    insist_at(now.standby, "mirror follow --only /in --only /out --adopt --yes");
    insist_at(now.standby, "mirror run --once");
    digest(now.primary, "/out", ret);
}

/* Kills a round while it overwrites the standby's /out/kept. */
static void cut_overwrite(void)
{
    char before[DIGEST_SIZE], after[DIGEST_SIZE];
    digest(now.standby, "/out", before);
    EXPECT(drive(now.primary, "overwrite", 0, 0) == 0);
    now.standby->admin.host->link_mbit = 2;
    EXPECT(cairn_at(now.standby, 30 * SECOND, "mirror run --once") >= PROCESS_SIGNALED);
    now.standby->admin.host->link_mbit = 0;
    digest(now.standby, "/out", after);
    EXPECT(strcmp(before, after) != 0);
}

/* M2: no command prints a file that a round has half written. */
static void half_written_file(void)
{
    char whole[DIGEST_SIZE];
    mirror_kept_file(20 * MIB, whole);
    cut_overwrite();
    EXPECT(cairn_at(now.standby, MINUTE, "cat cairn:/out/kept") != EXIT_GOOD &&
           strstr(said, "permission denied"));
}

/* M2: a directory leaves the mirror during a round, so no later round or failover would repair it.
 */
static void dropped_in_round(void)
{
    char whole[DIGEST_SIZE], got[DIGEST_SIZE];
    mirror_kept_file(20 * MIB, whole);
    cut_overwrite();
    insist_at(now.standby, "mirror follow --only /in --adopt --yes");
    expect_equal_and_sound();
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_GOOD);
    digest(now.standby, "/out", got);
    EXPECT(strcmp(whole, got) == 0);
    insist_at(now.standby, "trash ls cairn:/out");
    EXPECT(!strstr(said, "kept"));
}

/* M5: a failback gives a changed file a new inode, and the source cannot read its new version. */
static void damaged_after_failback(void)
{
    char whole[DIGEST_SIZE], got[DIGEST_SIZE];
    mirror_kept_file(3 * MIB, whole);
    EXPECT(drive(now.primary, "overwrite", 0, 0) == 0);
    insist_at(now.standby, "mirror failover --force --yes");
    EXPECT(drive(now.standby, "overwrite", 0, 0) == 0);
    node_rot(&now.standby->nodes[0], 3 * MIB);
    exchange_roles();
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") == EXIT_PARTIAL);
    digest(now.standby, "/out", got);
    EXPECT(strcmp(whole, got) == 0);
}

/* A failback undoes the replicas that the former primary has raised since the last round. */
static void replicas_before_failback(void)
{
    found(2, 1, 4096 * MIB);
    insist_at(now.primary, "replicas set 1 cairn:/in --yes");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "mirror failover --force --yes");
    insist_at(now.primary, "replicas set 2 cairn:/in --yes");
    insist_at(now.standby, "client add site-a --mirror");
    const char *line = strchr(said, '\'');
    EXPECT(line != NULL);
    insist_at(now.primary, "mirror failback %.*s --yes", (int)strcspn(line + 1, "'"), line + 1);
    EXPECT(strstr(said, "fewer replicas"));
}

/* M13: a failover goes back to before .snap was restricted, but the later snapshots stay. */
static void restricted_later(void)
{
    char old[TEXT_MAX], secret[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "snapshot hold cairn:/in");
    insist_at(now.standby, "mirror run --once");
    find_newest(old);
    EXPECT(run_on(now.primary->user, MINUTE, "driver restrict %s /in 700", now.primary->cluster) ==
           DRIVER_GOOD);
    world_sleep_us(2 * SECOND);
    insist_at(now.standby, "mirror run --once");
    find_newest(secret);
    insist_at(now.standby, "mirror failover --force --yes --snapshot %s", strrchr(old, '/') + 1);
    EXPECT(run_on(now.standby->user, MINUTE, "driver reach %s %s 1501", now.standby->cluster,
                  secret) == DRIVER_DIFFERS);
}

/* The source cannot report a long path, so no round would notice that the directory has moved. */
static void refused_paths(void)
{
    found(1, 1, 4096 * MIB);
    EXPECT(cairn_at(now.standby, MINUTE, "mirror follow --only /typo --adopt --yes") ==
               EXIT_NOT_FOUND &&
           strstr(said, "at the source: /typo"));
    insist_at(now.primary, "mkdir cairn:/in/%0251d", 0);
    EXPECT(cairn_at(now.standby, MINUTE, "mirror follow --only /in/%0251d --adopt --yes", 0) ==
           EXIT_USAGE);
}

const struct scene scenes_of_files[] = {{"storm", storm},
                                        {"roles", roles},
                                        {"slow_link", slow_link},
                                        {"forged_source", forged_source},
                                        {"endless_listings", endless_listings},
                                        {"damaged_source", damaged_source},
                                        {"full_standby", full_standby},
                                        {"kept_directory", kept_directory},
                                        {"reverted_source", reverted_source},
                                        {"damaged_standby", damaged_standby},
                                        {"killed_repair", killed_repair},
                                        {"stopped_round", stopped_round},
                                        {"known_files", known_files},
                                        {"failing_tree", failing_tree},
                                        {"link_out_of_the_tree", link_out_of_the_tree},
                                        {"removed_links", removed_links},
                                        {"large_parent", large_parent},
                                        {"half_written_file", half_written_file},
                                        {"dropped_in_round", dropped_in_round},
                                        {"damaged_after_failback", damaged_after_failback},
                                        {"replicas_before_failback", replicas_before_failback},
                                        {"restricted_later", restricted_later},
                                        {"refused_paths", refused_paths},
                                        {NULL, NULL}};
