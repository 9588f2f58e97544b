/* sim-mirror: two clusters in the world, one the standby of the other (docs/internals/world.md).
 * Each seed is a forked process, which plays one scene: SCENE=name, or else the storm. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/lib/setting.h"
#include "tests/sim/mirror/sites.h"

#define MIB ((uint64_t)1 << 20)
#define EXPECT(condition) \
    ((condition) ? (void)0 : world_fail("line %d: not %s: %s", __LINE__, #condition, said))
enum { SEEDS = 2, LENGTH_S = 600, DIGEST_SIZE = 17 };

/* Over all seeds. */
static struct counts {
    uint64_t storm_us, rounds, broken_rounds, compared, switchovers, failovers, killed_commands;
} * counts;

static struct {
    uint64_t seed;
    struct cluster *primary, *standby;
    bool keeps_holes, is_whole; /* `is_whole`: it mirrors /, and else /in */
    bool churns;
    unsigned changers; /* threads that change the primary */
} now;

/* ---- steps ---- */

static void follow(const char *options)
{
    char line[TEXT_MAX];
    insist_at(now.primary, "client add site-%s --mirror", now.standby->name);
    const char *quote = strchr(said, '\'');
    EXPECT(quote != NULL);
    (void)snprintf(line, sizeof line, "%.*s", (int)strcspn(quote + 1, "'"), quote + 1);
    if (world_one_in(2))
        counts->killed_commands +=
            cairn_at(now.standby, world_below(8 * SECOND), "mirror follow %s --yes%s", line,
                     options) >= PROCESS_SIGNALED;
    insist_at(now.standby, "mirror follow %s --yes%s", line, options);
}

static void found(unsigned primary_nodes, unsigned standby_nodes, uint64_t standby_bytes)
{
    now.primary = &sites[0];
    now.standby = &sites[1];
    site_found(now.primary, primary_nodes, 4096 * MIB);
    site_found(now.standby, standby_nodes, standby_bytes);
    follow(now.is_whole ? "" : " --only /in");
}

static int drive(struct cluster *site, const char *command, uint64_t a, uint64_t b)
{
    return run_on(site->user, HOUR, "driver %s %s %" PRIu64 " %" PRIu64, command, site->cluster, a,
                  b);
}

/* Returns DRIVER_GOOD if all trees were compared. */
static int compare_bases(void)
{
    int status = DRIVER_FAILED;
    for (unsigned tries = 0; tries < 20 && status == DRIVER_FAILED; tries++) {
        world_sleep_us(tries ? SECOND : 0);
        status = run_on(now.standby->user, HOUR, "driver compare %s %s %d", now.primary->cluster,
                        now.standby->cluster, now.keeps_holes);
    }
    if (status == DRIVER_DIFFERS)
        world_fail("a received snapshot differs from its source:\n%s", said);
    counts->compared += status == DRIVER_GOOD;
    return status;
}

static void digest(struct cluster *site, const char *path, char ret[DIGEST_SIZE])
{
    for (unsigned tries = 0;
         run_on(site->user, HOUR, "driver digest %s %s", site->cluster, path) != 0; tries++) {
        EXPECT(tries < 100);
        world_sleep_us(3 * SECOND);
    }
    (void)snprintf(ret, DIGEST_SIZE, "%.16s", said);
}

static bool has_role(struct cluster *site, const char *role)
{
    char field[64];
    (void)snprintf(field, sizeof field, "\"role\": \"%s\"", role);
    insist_at(site, "mirror status -o json");
    return strstr(said, field) != NULL;
}

static void expect_equal_and_sound(void)
{
    insist_at(now.standby, "mirror run --once");
    EXPECT(compare_bases() == DRIVER_GOOD);
    insist_at(now.standby, "mirror status");
    EXPECT(cairn_at(now.standby, HOUR, "mirror verify") == EXIT_GOOD);
    for (unsigned i = 0; i < 2; i++)
        EXPECT(cairn_at(&sites[i], HOUR, "fsck") == EXIT_GOOD);
}

/* ---- changes of the primary ---- */

static void run_user(void *arg)
{
    (void)arg;
    while (now.churns) {
        (void)drive(now.primary, "churn", 30, now.keeps_holes);
        world_sleep_us(world_below(SECOND));
    }
    now.changers--;
}

static void act(unsigned lot, unsigned number)
{
    struct cluster *site = now.primary;
    const char *dir = (const char *[]){"/", "/in", "/in/n2", "/in"}[number];
    if (lot < 3)
        (void)cairn_at(site, MINUTE, "snapshot create cairn:%s s%u", dir, number);
    else if (lot < 5)
        (void)cairn_at(site, MINUTE, "snapshot rm cairn:%s s%u --yes", dir, number);
    else if (lot < 6)
        (void)cairn_at(site, MINUTE, "snapshot restore cairn:/in/n%u s%u", (unsigned)world_below(7),
                       number);
    else if (lot < 7)
        (void)cairn_at(site, MINUTE, "client add e%u --only /in/n%u/n%u", number, number,
                       (unsigned)world_below(7));
    else if (lot < 8)
        (void)cairn_at(site, MINUTE, "quota set cairn:/in/n%u --size 1T", number);
    else if (lot < 9 && site->node_count == 3)
        (void)cairn_at(site, 20 * SECOND, "replicas set %u cairn:/in/n%u -r", 2 + number % 2,
                       number);
    else if (!now.keeps_holes && sites[number % 2].node_count == 3)
        (void)cairn_at(&sites[number % 2], 20 * SECOND,
                       "storage set cairn:/in --cold 2+1 --after 5s --yes");
}

static void run_operator(void *arg)
{
    (void)arg;
    while (world_sleep_us(world_below(20 * SECOND)), now.churns)
        act((unsigned)world_below(10), (unsigned)world_below(4));
    now.changers--;
}

static void changes_begin(void)
{
    now.churns = true;
    now.changers = 2;
    world_spawn(run_user, NULL);
    world_spawn(run_operator, NULL);
}

static void changes_end(void)
{
    for (now.churns = false; now.changers > 0;)
        world_sleep_us(SECOND);
}

/* ---- changes of the roles ---- */

static void exchange_roles(void)
{
    struct cluster *former = now.primary;
    now.primary = now.standby;
    now.standby = former;
    insist_at(now.primary, "mkdir -p cairn:/out");
    follow("");
}

static void run_undo(void *is_running)
{
    world_sleep_us(world_below(6 * SECOND));
    (void)cairn_at(now.primary, world_one_in(2) ? MINUTE : world_below(200 * MS),
                   "mirror switchover --undo");
    *(bool *)is_running = false;
}

/* Each command is killed at any point, and the undo races with the failover. */
static void switch_over(void)
{
    char before[DIGEST_SIZE], after[DIGEST_SIZE];
    insist_at(now.standby, "mirror run --once");
    digest(now.primary, "/in", before);
    for (unsigned tries = 0; !has_role(now.standby, "primary"); tries++) {
        bool is_gentle = tries >= 6, undoes = !is_gentle && world_one_in(2);
        EXPECT(tries < 100);
        counts->killed_commands +=
            cairn_at(now.primary, is_gentle || world_one_in(2) ? MINUTE : world_below(30 * MS),
                     "mirror switchover") >= PROCESS_SIGNALED;
        if (undoes)
            world_spawn(run_undo, &undoes);
        counts->killed_commands +=
            cairn_at(now.standby, is_gentle ? HOUR : world_below(10 * SECOND), "mirror failover") >=
            PROCESS_SIGNALED;
        do
            world_sleep_us(3 * SECOND);
        while (undoes);
        EXPECT(!has_role(now.standby, "primary") || !has_role(now.primary, "primary"));
    }
    EXPECT(cairn_at(now.primary, MINUTE, "mirror switchover --undo") != EXIT_GOOD);
    EXPECT(!has_role(now.primary, "primary"));
    digest(now.standby, "/in", after);
    if (strcmp(before, after) != 0)
        world_fail("a switchover has changed the files");
    counts->switchovers++;
    exchange_roles();
}

/* The path of /in in the standby's newest snapshot. */
static void find_newest(char ret_path[TEXT_MAX])
{
    const char *top = now.is_whole ? "" : "/in", *name = NULL;
    insist_at(now.standby, "ls cairn:%s/.snap", top);
    for (const char *at = said; (at = strstr(at, "auto-")) != NULL; at++)
        name = at;
    EXPECT(name != NULL);
    (void)snprintf(ret_path, TEXT_MAX, "%s/.snap/%.*s%s", top, (int)strcspn(name, "\n/"), name,
                   now.is_whole ? "/in" : "");
}

static void run_round(void *is_running)
{
    (void)cairn_at(now.standby, HOUR, "mirror run --once");
    *(bool *)is_running = false;
}

/* Starts a round that a slow link keeps busy, and returns when it has changed the standby. */
static void begin_slow_round(bool *is_running)
{
    char before[DIGEST_SIZE], after[DIGEST_SIZE];
    digest(now.standby, "/in", before);
    (void)drive(now.primary, "churn", 40, now.keeps_holes);
    (void)drive(now.primary, "fill", 40, 100000 + world_below(100000));
    now.standby->admin.host->link_mbit = 2;
    *is_running = true;
    world_spawn(run_round, is_running);
    do {
        world_sleep_us(world_below(2 * SECOND));
        digest(now.standby, "/in", after);
    } while (*is_running && strcmp(before, after) == 0);
}

/* In the middle of a round, while the former primary goes on. */
static void fail_over(void)
{
    char path[TEXT_MAX], wanted[DIGEST_SIZE], got[DIGEST_SIZE];
    bool has_round;
    insist_at(now.standby, "mirror run --once");
    begin_slow_round(&has_round);
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --yes") != EXIT_GOOD);
    EXPECT(has_role(now.standby, "standby"));
    insist_at(now.standby, "mirror failover --dry-run");
    const char *line =
        strstr(said, now.is_whole ? "\n/: as in its snapshot " : "\n/in: as in its snapshot ");
    EXPECT(line != NULL);
    line = strstr(line, "snapshot ") + strlen("snapshot ");
    (void)snprintf(path, sizeof path, "%s/.snap/%.*s%s", now.is_whole ? "" : "/in",
                   (int)strcspn(line, "\n"), line, now.is_whole ? "/in" : "");
    digest(now.standby, path, wanted);
    bool is_partial = false;
    for (unsigned tries = 0; !has_role(now.standby, "primary"); tries++) {
        int status = cairn_at(now.standby, tries < 3 ? world_below(10 * SECOND) : HOUR,
                              "mirror failover --force --yes");
        counts->killed_commands += status >= PROCESS_SIGNALED;
        is_partial |= status == EXIT_PARTIAL || strstr(said, "export");
        EXPECT(tries < 100);
    }
    now.standby->admin.host->link_mbit = 0;
    while (has_round)
        world_sleep_us(SECOND);
    digest(now.standby, "/in", got);
    if (!is_partial && strcmp(wanted, got) != 0)
        world_fail("after a failover, the files are not those of %s", path);
    counts->failovers++;
    exchange_roles();
}

/* ---- scenes ---- */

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
        if (!world_one_in(20))
            continue;
        changes_end();
        (world_one_in(2) ? switch_over : fail_over)();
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

/* A limit must not stop the rounds of the new standby. */
static void expect_limit(const char *listing, uint64_t tib)
{
    EXPECT(has_limit(now.primary, listing, tib) && !has_limit(now.standby, listing, tib));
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
        expect_limit("quota ls", 11 + i);
        expect_limit("quota ls --users", 21 + i);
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

/* A new file that the source cannot read is left out and named, and the others arrive. */
static void damaged_source(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    EXPECT(drive(now.primary, "fill", 1, 3 * MIB) == 0 && drive(now.primary, "fill", 5, 9000) == 0);
    node_rot(&now.primary->nodes[0], 2 * MIB);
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

/* ---- all seeds ---- */

static const struct scene {
    const char *name;
    void (*play)(void);
} scenes[] = {{"storm", storm},
              {"roles", roles},
              {"slow_link", slow_link},
              {"forged_source", forged_source},
              {"damaged_source", damaged_source},
              {"full_standby", full_standby},
              {"kept_directory", kept_directory},
              {"reverted_source", reverted_source},
              {NULL, NULL}};
static const struct scene *scene;

static void print_failure(const char *why)
{
    (void)printf("not ok sim/mirror seed=%" PRIu64 ": ", now.seed);
    for (; *why; why++)
        (void)fputs(*why == '\n' ? "\n# " : (char[]){*why, '\0'}, stdout);
    (void)printf("\n# replay: SEED=%" PRIu64 " SCENE=%s TRACE=1 sim-mirror\n", now.seed,
                 scene->name);
}

static void play(void *arg)
{
    (void)arg;
    scene->play();
}

static bool play_in_child(void)
{
    int status;
    (void)fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        world_run(now.seed, play, NULL);
        world_exit(0);
    }
    CHECK(child > 0 && waitpid(child, &status, 0) == child);
    if (WIFSIGNALED(status))
        print_failure(strsignal(WTERMSIG(status)));
    return status == 0;
}

int main(void)
{
    const char *name = getenv("SCENE") ? getenv("SCENE") : "storm";
    uint64_t first = setting("SEED", 1, 0), count = setting("SEEDS", getenv("SEED") ? 1 : SEEDS, 1);
    unsigned played = 0, failures = 0;
    counts = mmap(NULL, sizeof *counts, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(counts != MAP_FAILED && setvbuf(stdout, NULL, _IOLBF, 0) == 0);
    world_on_failure(print_failure);
    for (scene = scenes; scene->name; scene++)
        for (now.seed = first; now.seed < first + count && failures < setting("FAILURES", 5, 1) &&
                               (strcmp(name, scene->name) == 0 || strcmp(name, "all") == 0);
             now.seed++, played++)
            failures += !play_in_child();
    (void)printf("# rounds=%" PRIu64 " broken_rounds=%" PRIu64 " compared=%" PRIu64
                 " switchovers=%" PRIu64 " failovers=%" PRIu64 " killed_commands=%" PRIu64 "\n",
                 counts->rounds, counts->broken_rounds, counts->compared, counts->switchovers,
                 counts->failovers, counts->killed_commands);
    if (failures == 0)
        (void)printf("%s sim/mirror: %u seeds of %s from %" PRIu64 ", %.2f hours of faults\n",
                     played ? "ok" : "not ok", played, name, first,
                     (double)counts->storm_us / HOUR);
    world_exit(failures > 0 || played == 0);
}
