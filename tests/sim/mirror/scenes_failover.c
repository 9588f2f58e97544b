/* The scenes of sim-mirror about what a failover keeps besides the files. */
#include "config.h"
#include "tests/sim/mirror/steps.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/world/files.h"

#define NEWEST_SETTINGS "/etc/site-b/mirror/settings.d/newest"

static void old_primary(void)
{
    now.is_whole = world_one_in(2);
    found(world_one_in(2) ? 3 : 1, 1, 4096 * MIB);
    for (unsigned i = 0; i < 2; i++)
        fail_over_in_outage();
    expect_equal_and_sound();
}

/* The standby is gone, so the primary waits for it only for a while. The operator can also overrule
 * a failover. */
static void no_failover(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    world_sleep_us(2 * MINUTE);
    site_set_power(now.primary, false);
    world_sleep_us(10 * MINUTE);
    site_set_power(now.primary, true);
    uint64_t back_us = world_now_us();
    while (drive(now.primary, "write", 0, 0) != DRIVER_GOOD)
        EXPECT(world_now_us() < back_us + 150 * SECOND);
    EXPECT(world_now_us() > back_us + 100 * SECOND);
    insist_at(now.standby, "mirror failover --force --yes");
    EXPECT(has_role(now.primary, "switchover") && drive(now.primary, "write", 0, 0) != DRIVER_GOOD);
    insist_at(now.primary, "mirror switchover --undo --force --yes");
    service_start(now.standby);
    world_sleep_us(MINUTE);
    service_stop(now.standby);
    EXPECT(cairn_at(now.primary, MINUTE, "health") != 0 && strstr(said, "MIRROR_SPLIT"));
    insist_at(now.standby, "mirror off");
    insist_at(now.standby, "health");
}

static void make_settings(void)
{
    struct cluster *site = now.primary;
    insist_at(site, "mkdir -p cairn:/in/home cairn:/in/db");
    insist_at(site, "client add ann --only /in/home/ann --as 1501:100 --space 1G");
    insist_at(site, "client add bob --only /in/home/bob --read-only");
    insist_at(site, "client add lab --squash-root");
    insist_at(site, "mkdir cairn:/in/home/ann/thesis cairn:/in/home/bob/notes");
    insist_at(site, "quota set cairn:/in/home --size 5G");
    insist_at(site, "quota set cairn:/in/home/ann/thesis --files 50");
    insist_at(site, "quota set --user 1501 --size 3G");
    insist_at(site, "quota set --user 1501 --export cairn:/in/home/ann --size 2G");
    insist_at(site, "snapshot schedule cairn:/in/db --weekly 3");
    EXPECT(run_on(site->user, MINUTE, "driver restrict %s /in/db 500", site->cluster) == 0);
}

/* An attacker changes files, exports and settings, and rounds copy that. */
static void ransomware(void)
{
    char settings[TEXT_MAX], good[TEXT_MAX], base[TEXT_MAX], ann[DIGEST_SIZE], bob[DIGEST_SIZE],
        again[DIGEST_SIZE];
    found(1, 1, 4096 * MIB);
    make_settings();
    insist_at(now.standby, "mirror run --once");
    read_settings(now.primary, settings);
    digest(now.primary, "/in/home/ann", ann);
    digest(now.primary, "/in/home/bob", bob);
    world_sleep_us(2 * SECOND);
    insist_at(now.standby, "mirror run --once");
    find_newest(good);
    insist_at(now.standby, "snapshot hold cairn:/in");
    insist_at(now.primary, "client rm ann --yes");
    insist_at(now.primary, "client add ann");
    insist_at(now.primary, "client add thief --admin");
    insist_at(now.primary, "quota rm cairn:/in/home");
    insist_at(now.primary, "mv cairn:/in/home/ann cairn:/out");
    insist_at(now.primary, "mv cairn:/in/home/bob cairn:/in/home/ann");
    insist_at(now.primary, "rm -r cairn:/in/home/ann/notes");
    insist_at(now.primary, "quota set cairn:/in --files 1 --yes");
    insist_at(now.primary, "snapshot schedule cairn:/in/db --off");
    for (unsigned i = 0; i < 2; i++)
        insist_at(now.standby, "mirror run --once");
    find_newest(base);
    EXPECT(cairn_at(now.standby, MINUTE, "snapshot rm cairn:/in %s --yes",
                    strrchr(base, '/') + 1) == EXIT_REFUSED);
    for (unsigned tries = 0; !has_role(now.standby, "primary"); tries++) {
        (void)cairn_at(now.standby, tries < 4 ? world_below(2 * SECOND) : HOUR,
                       "mirror failover --force --yes --snapshot %s", strrchr(good, '/') + 1);
        EXPECT(tries < 10);
    }
    expect_settings(now.standby, settings);
    digest(now.standby, "/in/home/ann", again);
    EXPECT(strcmp(ann, again) == 0);
    digest(now.standby, "/in/home/bob", again);
    EXPECT(strcmp(bob, again) == 0);
}

/* The first site gets its own settings back, also those outside the mirror. Its limits do not stop
 * its rounds, and the history that it has received expires. */
static void round_trip(void)
{
    char settings[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    make_settings();
    insist_at(now.primary, "quota set cairn:/out --size 7G");
    insist_at(now.primary, "client add other --only /out/other");
    insist_at(now.primary, "quota set --yes cairn:/in --size 1M");
    insist_at(now.primary, "quota set --yes --user default --size 1M");
    insist_at(now.primary, "client add laptop");
    now.minds_outside = true;
    read_settings(now.primary, settings);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "mirror switchover");
    insist_at(now.standby, "mirror failover");
    exchange_roles();
    insist_at(now.standby, "mirror follow --hourly 1 --daily 0 --monthly 0 --yes");
    insist_at(now.primary, "quota rm cairn:/in");
    insist_at(now.primary, "quota rm --user default");
    EXPECT(drive(now.primary, "fill", 30, 900000) == 0);
    expect_equal_and_sound();
    insist_at(now.primary, "quota set --yes cairn:/in --size 1M");
    insist_at(now.primary, "quota set --yes --user default --size 1M");
    insist_at(now.primary, "mirror switchover");
    insist_at(now.standby, "mirror failover");
    exchange_roles();
    expect_settings(now.primary, settings);
    insist_at(now.standby, "mirror run --once");
    world_sleep_us(HOUR + 2 * MINUTE);
    insist_at(now.primary, "ls cairn:/in/.snap");
    EXPECT(!strstr(said, "auto-"));
}

/* No failover widens the rights of a name, or gives it the files of another. It keeps the history
 * that the standby's own schedule has kept. The old primary obeys again after it has gone back. */
static void leftovers(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "client add old --only /in/x");
    insist_at(now.primary, "mv cairn:/in/x cairn:/out");
    insist_at(now.primary, "client add new --only /in/x");
    insist_at(now.primary, "client add web-names --watch --names");
    insist_at(now.primary, "snapshot schedule cairn:/ --weekly 1");
    EXPECT(run_on(now.primary->user, MINUTE, "driver restrict %s / 500", now.primary->cluster) ==
           0);
    insist_at(now.standby, "mirror follow --hourly 1 --daily 0 --monthly 0 --yes");
    insist_at(now.standby, "mirror run --once");
    EXPECT(says_complete(now.primary) && strstr(said, "only /in ("));
    EXPECT(cairn_at(now.standby, MINUTE, "mirror follow --only /out --adopt") == EXIT_REFUSED &&
           strstr(said, "/in would no longer be mirrored"));
    insist_at(now.standby, "snapshot schedule cairn:/in --hourly 9 --yes");
    for (unsigned i = 0; i < 2; i++) {
        world_sleep_us(HOUR);
        insist_at(now.standby, "mirror run --once");
    }
    EXPECT(cairn_at(now.standby, MINUTE, "snapshot schedule cairn:/in --off") == EXIT_REFUSED);
    EXPECT(run_on(now.standby->nodes[0].host, HOUR,
                  "cairn mirror failover --force --cluster /etc/cairn") == EXIT_REFUSED &&
           strstr(said, "this host does not have them"));
    node_save(&now.primary->nodes[0]);
    insist_at(now.standby, "mirror failover --force --yes");
    EXPECT(strstr(said, "/in (none), on hold") && strstr(said, "0500 of .snap in /in, as in /"));
    EXPECT(strstr(said, "old (status only)") && strstr(said, "new (files in /in/x)") &&
           strstr(said, "web-names (status, names)"));
    EXPECT(cairn_at(now.standby, MINUTE, "snapshot hold cairn:/in --off") == EXIT_REFUSED);
    service_start(now.standby);
    world_sleep_us(MINUTE);
    node_revert(&now.primary->nodes[0]);
    world_sleep_us(MINUTE);
    EXPECT(has_role(now.primary, "switchover"));
    service_stop(now.standby);
}

/* M16: a file is too large for the standby, or is damaged and then removed there. Nothing else has
 * changed at the former primary, which must keep its copy. */
static void only_copy(void)
{
    char path[TEXT_MAX];
    found(1, 1, 100 * MIB);
    for (unsigned is_damaged = 0; is_damaged < 2; is_damaged++) {
        uint64_t bytes = is_damaged ? 3 * MIB : 101 * MIB;
        EXPECT(drive(now.primary, "fill", 1, bytes) == 0);
        (void)cairn_at(now.standby, HOUR, "mirror run --once");
        if (is_damaged) {
            node_rot(&now.standby->nodes[0], 3 * MIB);
            EXPECT(compare_bases() == DRIVER_DAMAGED);
            world_sleep_us(10 * SECOND);
        }
        EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_PARTIAL);
        (void)cairn_at(now.standby, MINUTE, "rm cairn:/in/f%" PRIu64 "-0", bytes);
        exchange_roles();
        insist_at(now.standby, "mirror run --once");
        world_sleep_us(MINUTE);
        insist_at(now.standby, "ls cairn:/in/.snap");
        const char *name = strstr(said, "before-follow-");
        EXPECT(name != NULL);
        (void)snprintf(path, sizeof path, "/in/.snap/%.*s", (int)strcspn(name, "\n/"), name);
        insist_at(now.standby, "ls cairn:%s/f%" PRIu64 "-0", path, bytes);
    }
}

/* M13: the disaster comes after `follow --adopt`, when no tree has a base. */
static void without_base(void)
{
    char settings[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "client add web --admin");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "snapshot hold cairn:/in");
    insist_at(now.primary, "client rm web");
    insist_at(now.primary, "client add web --read-only");
    insist_at(now.standby, "mirror run --once");
    read_settings(now.primary, settings);
    insist_at(now.standby, "mirror follow --adopt --yes");
    cut_round("/in");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_PARTIAL);
    expect_settings(now.standby, settings);
    exchange_roles(); /* and no round follows */
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_PARTIAL);
}

/* Directories with settings change their names in the round that the disaster cuts off. The second
 * time, that is in an export. */
static void renamed_directories(void)
{
    char settings[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "client add ann --only /in/ann");
    for (unsigned i = 0; i < 2; i++) {
        const char *top = i == 0 ? "/in" : "/in/ann";
        insist_at(now.primary, "mkdir cairn:%s/next cairn:%s/now", top, top);
        insist_at(now.primary, "quota set cairn:%s/next --size 7G", top);
        insist_at(now.primary, "quota set cairn:%s/now --size 1G", top);
        insist_at(now.standby, "mirror run --once");
        read_settings(now.primary, settings);
        insist_at(now.primary, "mv cairn:%s/now cairn:%s/old", top, top);
        insist_at(now.primary, "mv cairn:%s/next cairn:%s/now", top, top);
        cut_round(top);
        EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_GOOD);
        expect_settings(now.standby, settings);
        exchange_roles();
    }
}

/* Exports change their places in the round that the disaster cuts off, and one takes the name of a
 * directory. Later, an attacker moves an export out of the mirror, and back with other files. */
static void moved_exports(void)
{
    char settings[TEXT_MAX], good[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    make_settings();
    insist_at(now.primary, "mkdir -p cairn:/in/nas/photos");
    insist_at(now.standby, "mirror run --once");
    read_settings(now.primary, settings);
    insist_at(now.primary, "mv cairn:/in/home cairn:/in/users");
    insist_at(now.primary, "mv cairn:/in/nas cairn:/in/old");
    insist_at(now.primary, "mv cairn:/in/users/bob cairn:/in/nas");
    cut_round("/in");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_GOOD);
    expect_settings(now.standby, settings);
    insist_at(now.standby, "ls cairn:/in/nas/photos cairn:/in/home/bob/notes");

    exchange_roles();
    for (unsigned i = 0; i < 2; i++) {
        world_sleep_us(2 * SECOND);
        insist_at(now.standby, "mirror run --once");
    }
    find_newest(good);
    insist_at(now.standby, "snapshot hold cairn:/in");
    insist_at(now.standby, "snapshot hold cairn:/in/home/ann");
    insist_at(now.standby, "snapshot hold cairn:/in/home/bob");
    insist_at(now.primary, "mv cairn:/in/home/ann cairn:/out");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "rm -r cairn:/out/ann/thesis");
    insist_at(now.primary, "mv cairn:/out/ann cairn:/in/home");
    insist_at(now.standby, "mirror run --once");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes --snapshot %s",
                    strrchr(good, '/') + 1) == EXIT_GOOD);
    insist_at(now.standby, "ls cairn:/in/home/ann/thesis");
    expect_settings(now.standby, settings);
}

/* The operator prepares the standby for its users, and then fails over. */
static void own_replicas(void)
{
    char before[TEXT_MAX];
    found(1, 3, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "storage set cairn:/in --replicas 2 --yes");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "storage set cairn:/in --replicas 3");
    insist_at(now.standby, "storage get cairn:/in");
    memcpy(before, said, sizeof before);
    insist_at(now.standby, "mirror failover --force --yes");
    insist_at(now.standby, "storage get cairn:/in");
    EXPECT(strcmp(before, said) == 0);
}

/* The same after a round that has renamed and removed files was cut off. */
static void own_replicas_in_round(void)
{
    static const char get_dirs[] = "storage get cairn:/in cairn:/in/a cairn:/in/gone cairn:/in/tmp";
    static const char *const files[] = {"f9000-0", "a/f", "gone/f"};
    char wanted[TEXT_MAX];
    found(1, 3, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 9000) == 0);
    insist_at(now.primary, "mkdir cairn:/in/a cairn:/in/gone cairn:/in/tmp");
    insist_at(now.primary, "cp cairn:/in/f9000-0 cairn:/in/a/f");
    insist_at(now.primary, "cp cairn:/in/f9000-0 cairn:/in/gone/f");
    insist_at(now.primary, "storage get cairn:/in/a/f");
    bool has_chunks = strstr(said, " of ") != NULL; /* a copy of zeros is a hole */
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "storage set cairn:/in --replicas 3 -r --wait --yes");
    insist_at(now.standby, "storage set cairn:/in/tmp --replicas 1 --yes");
    insist_at(now.standby, "storage set cairn:/in/a --cold 2+1 --after 30d --force --yes");
    insist_at(now.standby, "%s", get_dirs);
    memcpy(wanted, said, sizeof wanted);
    insist_at(now.primary, "mv cairn:/in/a cairn:/in/b");
    insist_at(now.primary, "rm -r cairn:/in/gone");
    cut_round("/in");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_GOOD);
    world_sleep_us(2 * MINUTE);
    insist_at(now.standby, "%s", get_dirs);
    if (strcmp(wanted, said) != 0)
        world_fail("the storage has changed from\n%sto\n%s", wanted, said);
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        insist_at(now.standby, "storage get cairn:/in/%s", files[i]);
        EXPECT(strstr(said, has_chunks || i == 0 ? "3 of 3" : " 3 "));
    }
    EXPECT(cairn_at(now.standby, HOUR, "fsck") == EXIT_GOOD);
}

/* M13: a former primary keeps the key of an export outside the mirror, until that is mirrored.
 * It has no files, which must make no difference. */
static void wider_mirror(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "client add nas --only /out/nas --print-key");
    site_steal_key(now.primary, said);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "mirror switchover");
    insist_at(now.standby, "mirror failover");
    now.primary = &sites[1];
    now.standby = &sites[0];
    follow("");
    EXPECT(run_on(sites[0].admin.host, MINUTE, "cairn ls cairn:/ --cluster " STOLEN_DIR) == 0);
    insist_at(now.standby, "mirror follow --only / --adopt --yes");
    EXPECT(run_on(sites[0].admin.host, MINUTE, "cairn ls cairn:/ --cluster " STOLEN_DIR) != 0);
}

static bool user_reaches_newest(void)
{
    char path[TEXT_MAX];
    find_newest(path);
    return user_reaches(now.standby, path);
}

/* M13: the parent of a mirrored directory is closed later. At the other site it is opened again,
 * which must not open what only the first site has in it. */
static void closed_parent(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "mkdir -p cairn:/out/pay cairn:/out/secret");
    set_at_primary("chmod", "/out", 0755);
    insist_at(now.standby, "mirror follow --only /in --only /out/pay --adopt --yes");
    insist_at(now.standby, "mirror run --once");
    EXPECT(user_reaches_newest());
    set_at_primary("chmod", "/out", 0700);
    insist_at(now.primary, "mirror switchover");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover") == EXIT_GOOD);
    EXPECT(user_reaches(now.standby, "/in") && !user_reaches(now.standby, "/out/pay"));
    exchange_roles();
    insist_at(now.standby, "mirror run --once");
    set_at_primary("chmod", "/out", 0755);
    insist_at(now.primary, "mirror switchover");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover") == EXIT_PARTIAL &&
           strstr(said, "files that are not mirrored"));
    EXPECT(user_reaches(now.standby, "/in") && !user_reaches(now.standby, "/out/secret"));
}

/* M13: each way in which the primary hides its history also holds at the standby, from its first
 * snapshot on. */
static void hidden_history(void)
{
    static const struct {
        const char *command, *path;
    } ways[] = {{"restrict", "/in/db"}, {"restrict", "/in"}, {"restrict", "/"}, {"chmod", "/"}};
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "mkdir cairn:/in/db");
    insist_at(now.primary, "snapshot create cairn:/in/db s");
    insist_at(now.primary, "snapshot create cairn:/ s");
    for (size_t i = 0; i < sizeof ways / sizeof *ways; i++)
        for (unsigned is_open = 0; is_open < 2; is_open++) {
            set_at_primary(ways[i].command, ways[i].path, is_open ? 0755 : 0700);
            insist_at(now.standby, "mirror run --once");
            EXPECT(user_reaches_newest() == is_open);
        }
    set_at_primary("restrict", "/in/db", 0700);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "mirror failover --force --yes");
    EXPECT(!user_reaches_newest());
}

/* M6: the standby's host cannot save the settings. The files still arrive, and both sites warn. */
static void unsaved_settings(void)
{
    found(1, 1, 4096 * MIB);
    for (unsigned i = 0; i < 2; i++) {
        insist_at(now.standby, "mirror run --once");
        EXPECT(says_complete(now.standby) && says_complete(now.primary));
        files_remove(now.standby->admin.host, NEWEST_SETTINGS);
        files_make_directory(now.standby->admin.host, NEWEST_SETTINGS);
        insist_at(now.primary, "mkdir cairn:/in/d%u", i);
        EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") != EXIT_GOOD);
        insist_at(now.standby, "ls cairn:/in/d%u", i);
        for (unsigned site = 0; site < 2; site++)
            EXPECT(cairn_at(&sites[site], MINUTE, "health") != 0 &&
                   strstr(said, "MIRROR_INCOMPLETE") && strstr(said, "the newest settings"));
        files_remove(now.standby->admin.host, NEWEST_SETTINGS);
    }
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_PARTIAL);
}

/* A directory with settings is removed in an export's round that fails. The tree above it has
 * finished that round, so the newest settings lack the directory. */
static void removed_directory(void)
{
    char settings[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "client add ann --only /in/ann");
    insist_at(now.primary, "mkdir cairn:/in/ann/db cairn:/in/tmp");
    insist_at(now.primary, "quota set cairn:/in/ann/db --size 1G");
    read_settings(now.primary, settings);
    insist_at(now.primary, "quota set cairn:/in/tmp --size 1G");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "rm -r cairn:/in/ann/db");
    insist_at(now.primary, "quota rm cairn:/in/tmp");
    fail_round("/in/ann");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_PARTIAL);
    expect_settings(now.standby, settings);
}

/* M2: `follow --adopt` fails after it has dropped the trees, which have half a round. */
static void failover_in_follow(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    cut_round("/in");
    files_remove(now.standby->admin.host, NEWEST_SETTINGS);
    files_make_directory(now.standby->admin.host, NEWEST_SETTINGS);
    EXPECT(cairn_at(now.standby, HOUR, "mirror follow --adopt --yes") != EXIT_GOOD);
    EXPECT(has_role(now.standby, "demoting"));
    EXPECT(cairn_at(now.standby, MINUTE, "cp cairn:/in/large /tmp/large") != EXIT_GOOD &&
           strstr(said, "permission denied"));
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_PARTIAL);
}

/* M17: half a round has the new names of a directory, but still its old mode. */
static void closed_in_round(void)
{
    static const char *const commands[] = {"follow --adopt", "failover --force"},
                             *const kept[] = {"/in/.snap/before-follow", "/in/.snap/before-fail"};
    char path[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    for (unsigned i = 0; i < 2; i++) {
        insist_at(now.primary, "mkdir cairn:/in/d%u", i);
        (void)snprintf(path, sizeof path, "/in/d%u", i);
        set_at_primary("chmod", path, 0755);
        insist_at(now.standby, "mirror run --once");
        set_at_primary("chmod", path, 0700);
        cut_round(path);
        insist_at(now.standby, "mirror %s --yes", commands[i]);
        const char *name = strstr(said, kept[i]);
        EXPECT(name != NULL);
        (void)snprintf(path, sizeof path, "%.*s/d%u/large", (int)strcspn(name, "\n"), name, i);
        EXPECT(!user_reaches(now.standby, path) && user_reaches(now.standby, "/in/.snap"));
    }
    insist_at(now.standby, "trash ls cairn:/in");
    EXPECT(!strstr(said, "large"));
}

/* Without half a round, `follow --adopt` keeps a snapshot to which a failover can go back. */
static void adopted_whole(void)
{
    char name[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    EXPECT(drive(now.primary, "fill", 1, 9) == 0);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "mirror follow --adopt --yes");
    const char *kept = strstr(said, "before-follow-");
    EXPECT(kept != NULL);
    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(kept, "\n"), kept);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "mirror failover --force --yes --snapshot %s", name);
    EXPECT(user_reaches(now.standby, "/in/f9-0"));
}

/* M13: the standby hides the history of files that are not mirrored, and the source does not. */
static void own_history(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "snapshot schedule cairn:/ --weekly 1");
    insist_at(now.primary, "snapshot create cairn:/ s");
    set_at_primary("restrict", "/", 0700);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "mirror failover --force --yes");
    exchange_roles();
    set_at_primary("restrict", "/", 0755);
    insist_at(now.primary, "snapshot schedule cairn:/ --weekly 0 --monthly 1 --yes");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "mirror failover --force --yes");
    EXPECT(strstr(said, "1 weekly") && strstr(said, "1 monthly"));
    EXPECT(!user_reaches(now.standby, "/.snap/s/out"));
}

/* M13: the closed parent of an export's copy has been renamed, so the rounds cannot look at it. */
static void moved_parent(void)
{
    char path[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "mkdir cairn:/out/pay");
    insist_at(now.primary, "client add ann --only /out/pay/ann");
    set_at_primary("chmod", "/out", 0755);
    insist_at(now.standby, "mirror follow --only /out/pay --adopt --yes");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "ls cairn:/out/pay/ann/.snap");
    (void)snprintf(path, sizeof path, "/out/pay/ann/.snap/%.*s", (int)strcspn(said, "/\n"), said);
    EXPECT(user_reaches(now.standby, path));
    set_at_primary("chmod", "/out", 0700);
    insist_at(now.primary, "mv cairn:/out cairn:/gone");
    EXPECT(cairn_at(now.standby, HOUR, "mirror run --once") != EXIT_GOOD);
    EXPECT(!user_reaches(now.standby, path));
}

const struct scene scenes_of_failovers[] = {{"unsaved_settings", unsaved_settings},
                                            {"removed_directory", removed_directory},
                                            {"failover_in_follow", failover_in_follow},
                                            {"closed_in_round", closed_in_round},
                                            {"adopted_whole", adopted_whole},
                                            {"own_history", own_history},
                                            {"moved_parent", moved_parent},
                                            {"hidden_history", hidden_history},
                                            {"closed_parent", closed_parent},
                                            {"leftovers", leftovers},
                                            {"old_primary", old_primary},
                                            {"no_failover", no_failover},
                                            {"ransomware", ransomware},
                                            {"round_trip", round_trip},
                                            {"only_copy", only_copy},
                                            {"without_base", without_base},
                                            {"renamed_directories", renamed_directories},
                                            {"moved_exports", moved_exports},
                                            {"own_replicas", own_replicas},
                                            {"own_replicas_in_round", own_replicas_in_round},
                                            {"wider_mirror", wider_mirror},
                                            {NULL, NULL}};
