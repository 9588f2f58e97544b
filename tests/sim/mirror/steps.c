/* The steps of sim-mirror (steps.h). */
#include "config.h"
#include "tests/sim/mirror/steps.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct counts *counts;
struct now now;

/* ---- steps ---- */

void follow(const char *options)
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

void found(unsigned primary_nodes, unsigned standby_nodes, uint64_t standby_bytes)
{
    now.primary = &sites[0];
    now.standby = &sites[1];
    site_found(now.primary, primary_nodes, 4096 * MIB);
    site_found(now.standby, standby_nodes, standby_bytes);
    follow(now.is_whole ? "" : " --only /in");
}

int drive(struct cluster *site, const char *command, uint64_t a, uint64_t b)
{
    return run_on(site->user, HOUR, "driver %s %s %" PRIu64 " %" PRIu64, command, site->cluster, a,
                  b);
}

int compare_bases(void)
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

void digest(struct cluster *site, const char *path, char ret[DIGEST_SIZE])
{
    for (unsigned tries = 0;
         run_on(site->user, HOUR, "driver digest %s %s", site->cluster, path) != 0; tries++) {
        EXPECT(tries < 100);
        world_sleep_us(3 * SECOND);
    }
    (void)snprintf(ret, DIGEST_SIZE, "%.16s", said);
}

void read_settings(struct cluster *site, char ret[TEXT_MAX])
{
    for (unsigned tries = 0; run_on(site->user, HOUR, "driver settings %s", site->cluster) != 0;
         tries++) {
        EXPECT(tries < 100);
        world_sleep_us(3 * SECOND);
    }
    *ret = '\0';
    for (const char *line = said; (line = strstr(line, "= ")) != NULL; line++) {
        int size = (int)strcspn(line, "\n");
        const char *outside = strstr(line, " /out");
        if (now.is_whole || now.minds_outside || !outside || outside > line + size)
            (void)snprintf(ret + strlen(ret), TEXT_MAX - strlen(ret), "%.*s\n", size, line);
    }
}

void expect_settings(struct cluster *site, const char *wanted)
{
    char got[TEXT_MAX];
    read_settings(site, got);
    if (strcmp(got, wanted) != 0)
        world_fail("the settings have changed from\n%sto\n%s", wanted, got);
    counts->settings_compared++;
}

void set_at_primary(const char *command, const char *path, unsigned mode)
{
    EXPECT(run_on(now.primary->user, MINUTE, "driver %s %s %s %o", command, now.primary->cluster,
                  path, mode) == DRIVER_GOOD);
}

bool user_reaches(struct cluster *site, const char *path)
{
    int status = run_on(site->user, MINUTE, "driver reach %s %s 1501", site->cluster, path);
    EXPECT(status == DRIVER_GOOD || status == DRIVER_DIFFERS);
    return status == DRIVER_GOOD;
}

bool says_complete(struct cluster *site)
{
    insist_at(site, "mirror status");
    return strstr(said, "   complete up to") != NULL;
}

void damage_standby(void)
{
    (void)drive(now.primary, "fill", 1, 3 * MIB);
    insist_at(now.standby, "mirror run --once");
    for (unsigned i = 0; i < now.standby->node_count; i++)
        node_rot(&now.standby->nodes[i], 3 * MIB);
    if (compare_bases() != DRIVER_DAMAGED)
        return; /* it is cold, or a fault has kept it from being written */
    for (unsigned tries = 0; says_complete(now.standby); tries++) {
        if (tries == 60)
            world_fail("a standby that cannot read a file calls its copy complete");
        (void)compare_bases();
        world_sleep_us(3 * SECOND);
    }
    for (unsigned tries = 0;
         insist_at(now.standby, "mirror run --once"), compare_bases() == DRIVER_DAMAGED; tries++) {
        if (tries == 10) /* a restart can make a disk forget what it has found */
            world_fail("the rounds do not repair the standby");
        world_sleep_us(10 * SECOND);
    }
    counts->repairs++;
}

bool has_role(struct cluster *site, const char *role)
{
    char field[64];
    (void)snprintf(field, sizeof field, "\"role\": \"%s\"", role);
    insist_at(site, "mirror status -o json");
    return strstr(said, field) != NULL;
}

void expect_equal_and_sound(void)
{
    insist_at(now.standby, "mirror run --once");
    EXPECT(compare_bases() == DRIVER_GOOD);
    insist_at(now.standby, "mirror status");
    EXPECT(cairn_at(now.standby, HOUR, "mirror verify") == EXIT_GOOD);
    for (unsigned i = 0; i < 2; i++)
        EXPECT(cairn_at(&sites[i], HOUR, "fsck") == EXIT_GOOD);
}

void cut_round(const char *dir)
{
    EXPECT(drive(now.primary, "fill", 1, 20 * MIB) == 0);
    insist_at(now.primary, "cp cairn:/in/f%" PRIu64 "-0 cairn:%s/large", 20 * MIB, dir);
    insist_at(now.primary, "rm cairn:/in/f%" PRIu64 "-0", 20 * MIB);
    now.standby->admin.host->link_mbit = 2;
    EXPECT(cairn_at(now.standby, 30 * SECOND, "mirror run --once") >= PROCESS_SIGNALED);
    now.standby->admin.host->link_mbit = 0;
}

void fail_round(const char *dir)
{
    struct disk *disk = now.standby->nodes[0].disk;
    disk->foreign_bytes = disk_free_bytes(disk) - 10 * MIB;
    EXPECT(drive(now.primary, "fill", 60, 900000) == 0); /* the round would skip one large file */
    for (unsigned i = 0; i < 60; i++) {
        insist_at(now.primary, "cp cairn:/in/f900000-%u cairn:%s/%u", i, dir, i);
        insist_at(now.primary, "rm cairn:/in/f900000-%u", i);
    }
    world_sleep_us(10 * SECOND); /* until the leader knows the free space */
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") != EXIT_GOOD &&
           strstr(said, "this cluster is full"));
    disk->foreign_bytes = 0;
    world_sleep_us(MINUTE);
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
        (void)cairn_at(site, 20 * SECOND, "replicas set --yes %u cairn:/in/n%u -r", 2 + number % 2,
                       number);
    else if (!now.keeps_holes && sites[number % 2].node_count == 3)
        (void)cairn_at(&sites[number % 2], 20 * SECOND,
                       "storage set cairn:/in --cold 2+1 --after 5s --yes");
}

static void change_setting(unsigned lot, unsigned number)
{
    static const char *const rights[] = {"", " --read-only", " --squash-root", " --admin",
                                         " --watch --names"};
    struct cluster *site = now.primary;
    const char *dir = now.is_whole && number == 0 ? "/" : "/in";
    unsigned size = 1 + (unsigned)world_below(9);
    if (lot < 2)
        (void)cairn_at(site, MINUTE, "client add c%u%s", number, rights[world_below(5)]);
    else if (lot < 3)
        (void)cairn_at(site, MINUTE, "client rm --yes %c%u", "ce"[world_below(2)], number);
    else if (lot < 4)
        (void)cairn_at(site, MINUTE, "client add e%u --only /in/n%u/n%u --space %uT --as 7:%u",
                       number, number, (unsigned)world_below(7), size, size);
    else if (lot < 5)
        (void)cairn_at(site, MINUTE, "quota rm cairn:/in/n%u", number);
    else if (lot < 7)
        (void)cairn_at(site, MINUTE, "quota set --user %u --size %uT", number + 1, size);
    else if (lot < 8)
        (void)cairn_at(site, MINUTE, "quota rm --user %u", number + 1);
    else if (lot < 9)
        (void)cairn_at(site, MINUTE, "snapshot schedule cairn:%s --off", dir);
    else if (lot < 10)
        (void)cairn_at(site, MINUTE, "snapshot schedule cairn:%s --daily %u --yes", dir, size);
    else
        (void)run_on(site->user, MINUTE, "driver restrict %s %s %s", site->cluster, dir,
                     size % 2 ? "500" : "555");
}

static void run_operator(void *arg)
{
    (void)arg;
    while (world_sleep_us(world_below(12 * SECOND)), now.churns)
        if (world_one_in(2))
            act((unsigned)world_below(10), (unsigned)world_below(4));
        else
            change_setting((unsigned)world_below(11), (unsigned)world_below(4));
    now.changers--;
}

void changes_begin(void)
{
    now.churns = true;
    now.changers = 2;
    world_spawn(run_user, NULL);
    world_spawn(run_operator, NULL);
}

void changes_end(void)
{
    for (now.churns = false; now.changers > 0;)
        world_sleep_us(SECOND);
}

/* ---- changes of the roles ---- */

/* Before each change of roles, a host gets a key of the primary. */
static void issue_key(void)
{
    insist_at(now.primary, "client add laptop --print-key");
    site_steal_key(now.primary, said);
}

void exchange_roles(void)
{
    struct cluster *former = now.primary;
    now.primary = now.standby;
    now.standby = former;
    insist_at(now.primary, "mkdir -p cairn:/out");
    follow("");
    if (former->admin.host->is_on &&
        run_on(former->admin.host, MINUTE, "cairn ls cairn:/ --cluster " STOLEN_DIR) == 0)
        world_fail("a former primary still accepts the key of a client");
}

static bool was_undone;

static void run_undo(void *is_running)
{
    world_sleep_us(world_below(6 * SECOND));
    was_undone = cairn_at(now.primary, world_one_in(2) ? MINUTE : world_below(200 * MS),
                          "mirror switchover --undo") == EXIT_GOOD;
    *(bool *)is_running = false;
}

/* Each command is killed at any point, and the undo races with the failover. */
void switch_over(void)
{
    char before[DIGEST_SIZE], after[DIGEST_SIZE], settings[TEXT_MAX];
    insist_at(now.standby, "mirror run --once");
    issue_key();
    read_settings(now.primary, settings);
    digest(now.primary, "/in", before);
    for (unsigned tries = 0; !has_role(now.standby, "primary"); tries++) {
        bool is_gentle = tries >= 6, undoes = !is_gentle && world_one_in(2);
        EXPECT(tries < 100);
        counts->killed_commands +=
            cairn_at(now.primary, is_gentle || world_one_in(2) ? MINUTE : world_below(30 * MS),
                     "mirror switchover") >= PROCESS_SIGNALED;
        was_undone = false;
        if (undoes)
            world_spawn(run_undo, &undoes);
        counts->killed_commands +=
            cairn_at(now.standby, is_gentle ? HOUR : world_below(10 * SECOND), "mirror failover") >=
            PROCESS_SIGNALED;
        do
            world_sleep_us(3 * SECOND);
        while (undoes);
        EXPECT(!has_role(now.standby, "primary") ||
               (!was_undone && !has_role(now.primary, "primary")));
    }
    EXPECT(cairn_at(now.primary, MINUTE, "mirror switchover --undo") != EXIT_GOOD);
    EXPECT(!has_role(now.primary, "primary"));
    digest(now.standby, "/in", after);
    if (strcmp(before, after) != 0)
        world_fail("a switchover has changed the files");
    expect_settings(now.standby, settings);
    counts->switchovers++;
    exchange_roles();
}

void find_newest(char ret_path[TEXT_MAX])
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

/* Changes with each snapshot that the standby receives. */
static uint64_t newest_time(void)
{
    insist_at(now.standby, "snapshot ls");
    uint64_t newest = 0;
    for (const char *at = said; (at = strstr(at, "auto-")) != NULL; at++) {
        uint64_t time = 0;
        for (const char *c = at; *c && *c != '\n'; c++)
            time = *c >= '0' && *c <= '9' ? time * 10 + (uint64_t)(*c - '0') : time;
        newest = time > newest ? time : newest;
    }
    return newest;
}

/* In the middle of a round, while the former primary goes on. */
void fail_over(void)
{
    char path[TEXT_MAX], wanted[DIGEST_SIZE], got[DIGEST_SIZE], settings[TEXT_MAX];
    bool has_round;
    unsigned dry_runs = 0;
    issue_key();
    insist_at(now.standby, "mirror run --once");
    read_settings(now.primary, settings);
    uint64_t base_time = newest_time();
    change_setting((unsigned)world_below(11), (unsigned)world_below(4));
    begin_slow_round(&has_round);
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --yes") != EXIT_GOOD);
    EXPECT(has_role(now.standby, "standby"));
    while (cairn_at(now.standby, HOUR, "mirror failover --dry-run") != 0 &&
           !strstr(said, "whole director") && !strstr(said, "may be damaged") &&
           !strstr(said, "another moment"))
        EXPECT(++dry_runs < 200), world_sleep_us(3 * SECOND);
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
    if (!is_partial && newest_time() == base_time) /* else the slow round has finished a tree */
        expect_settings(now.standby, settings);
    counts->failovers++;
    exchange_roles();
}

static void run_old_client(void *is_running)
{
    if (drive(now.primary, "write", 60, 0) == DRIVER_GOOD)
        world_fail("the old primary has confirmed a write of an old session");
    *(bool *)is_running = false;
}

void fail_over_in_outage(void)
{
    char settings[TEXT_MAX];
    bool has_client = world_one_in(2);
    issue_key();
    insist_at(now.standby, "mirror run --once");
    read_settings(now.primary, settings);
    if (has_client)
        world_spawn(run_old_client, &has_client);
    world_sleep_us(20 * SECOND);
    site_set_power(now.primary, false);
    uint64_t return_us = world_now_us() + world_between(6 * MINUTE, 12 * MINUTE);
    insist_at(now.standby, "mirror failover --force --yes");
    expect_settings(now.standby, settings);
    EXPECT(cairn_at(now.standby, MINUTE, "health") != 0 && strstr(said, "MIRROR_NONE"));
    service_start(now.standby);
    while (world_now_us() < return_us)
        world_sleep_us(SECOND);
    site_set_power(now.primary, true);
    for (uint64_t end_us = world_now_us() + 3 * MINUTE; world_now_us() < end_us || has_client;
         world_sleep_us(world_below(3 * SECOND)))
        if (drive(now.primary, "write", 0, 0) == DRIVER_GOOD)
            world_fail("the old primary has confirmed a write after the failover");
    EXPECT(has_role(now.primary, "switchover"));
    service_stop(now.standby);
    counts->late_returns++;
    exchange_roles();
}
