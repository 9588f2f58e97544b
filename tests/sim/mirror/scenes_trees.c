/* The scenes of sim-mirror about the borders of the mirrored directories and exports. */
#include "config.h"
#include "tests/sim/mirror/steps.h"

#include <stdio.h>
#include <string.h>

/* M18: a .snap above the mirrored directory is restricted. */
static void hidden_at_source(void)
{
    char path[TEXT_MAX];
    found(1, 1, 4096 * MIB);
    insist_at(now.standby, "mirror run --once");
    find_newest(path);
    EXPECT(user_reaches(now.standby, path)); /* nothing is hidden yet */
    insist_at(now.primary, "snapshot ls cairn:/in");
    const char *name = strstr(said, "mirror-");
    EXPECT(name != NULL);
    (void)snprintf(path, sizeof path, "/in/.snap/%.*s", (int)strcspn(name, " \n"), name);
    EXPECT(cairn_at(now.primary, MINUTE, "ls cairn:%s", path) == EXIT_NOT_FOUND);
    insist_at(now.primary, "snapshot create cairn:/ weekly");
    set_at_primary("restrict", "/", 0700);
    EXPECT(!user_reaches(now.primary, path) && !user_reaches(now.primary, "/in/.snap/weekly"));
    insist_at(now.primary, "ls cairn:/in/.snap");
    EXPECT(strstr(said, "weekly") && !strstr(said, "mirror-"));
    expect_equal_and_sound();
}

/* Adds an export with one directory of its client's name. */
static void add_tenant(const char *name, const char *path)
{
    insist_at(now.primary, "client add %s --only %s", name, path);
    insist_at(now.primary, "mkdir cairn:%s/%s", path, name);
}

/* True if a snapshot of the standby's export has a directory of this name. */
static bool has_history_of(const char *path, const char *name)
{
    char names[TEXT_MAX], *rest = names;
    insist_at(now.standby, "ls cairn:%s/.snap", path);
    memcpy(names, said, sizeof names);
    for (const char *one; (one = strsep(&rest, "/\n")) != NULL;)
        if (*one && cairn_at(now.standby, MINUTE, "ls cairn:%s/.snap/%s/%s", path, one, name) == 0)
            return true;
    return false;
}

/* M19: a named export and one below a mirrored directory pass to new tenants, once before
 * `follow --adopt`, and once between a failback and its first round. A third export stays. */
static void new_tenant(void)
{
    found(1, 1, 4096 * MIB);
    add_tenant("old", "/in/x");
    add_tenant("former", "/named");
    add_tenant("same", "/in/y");
    insist_at(now.primary, "mkdir cairn:/in/y/past");
    insist_at(now.standby, "mirror follow --only /in --only /named --adopt --yes");
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "rm -r cairn:/in/y/past");
    insist_at(now.primary, "mv cairn:/in/x cairn:/out/first");
    insist_at(now.primary, "mv cairn:/named cairn:/out");
    add_tenant("new", "/in/x");
    add_tenant("next", "/named");
    insist_at(now.standby, "mirror follow --adopt --yes");
    EXPECT(strstr(said, "/in/x may be another export") && !strstr(said, "/in/y may"));
    insist_at(now.standby, "mirror follow --adopt --yes"); /* the pairs must outlast a repeat */
    expect_equal_and_sound();
    EXPECT(!has_history_of("/in/x", "old") && has_history_of("/in/x", "new"));
    EXPECT(!has_history_of("/named", "former") && has_history_of("/named", "next"));
    EXPECT(has_history_of("/in/y", "past"));

    insist_at(now.primary, "snapshot create cairn:/in/y own");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_GOOD);
    exchange_roles();
    insist_at(now.primary, "mv cairn:/in/x cairn:/out");
    add_tenant("third", "/in/x");
    expect_equal_and_sound();
    EXPECT(!has_history_of("/in/x", "new") && has_history_of("/in/x", "third"));
    insist_at(now.standby, "ls cairn:/in/y/.snap/own/same");
}

/* M19: the sites have never had a mirror, so only the operator knows whose the snapshots are. */
static void adopted_exports(void)
{
    for (unsigned i = 0; i < 2; i++) {
        now.primary = &sites[i];
        site_found(now.primary, 1, 4096 * MIB);
        insist_at(now.primary, "mkdir -p cairn:/in");
        add_tenant("ann", "/in/x");
    }
    now.primary = &sites[0];
    now.standby = &sites[1];
    insist_at(now.standby, "snapshot create cairn:/in/x own");
    char line[TEXT_MAX];
    insist_at(now.primary, "client add site-b --mirror");
    const char *quote = strchr(said, '\'');
    EXPECT(quote != NULL);
    (void)snprintf(line, sizeof line, "%.*s", (int)strcspn(quote + 1, "'"), quote + 1);
    EXPECT(cairn_at(now.standby, HOUR, "mirror follow %s --only /in --adopt", line) ==
               EXIT_REFUSED &&
           strstr(said, "/in/x has snapshots here"));
    insist_at(now.standby, "mirror follow %s --only /in --adopt --yes", line);
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "ls cairn:/in/x/.snap/own/ann");
}

static void mirror_two_trees(void)
{
    found(1, 1, 4096 * MIB);
    insist_at(now.primary, "mkdir cairn:/in/film");
    insist_at(now.standby, "mirror follow --only /in --only /out --adopt --yes");
}

static void expect_one_film(void)
{
    insist_at(now.standby, "ls cairn:/in cairn:/out");
    const char *first = strstr(said, "film");
    EXPECT(first && !strstr(first + 1, "film"));
}

static void run_mover(void *arg)
{
    (void)arg;
    while (now.churns) {
        insist_at(now.primary, "mv cairn:/in/film cairn:/out");
        world_sleep_us(world_below(200 * MS));
        insist_at(now.primary, "mv cairn:/out/film cairn:/in");
        world_sleep_us(world_below(200 * MS));
    }
    now.changers--;
}

/* M20: a directory moves between two trees while the rounds take their snapshots, from the first
 * round on. Then it moves in a round that the disaster cuts off. */
static void moved_between_trees(void)
{
    mirror_two_trees();
    now.churns = true;
    now.changers = 1;
    world_spawn(run_mover, NULL);
    for (unsigned i = 0; i < 8; i++) {
        insist_at(now.standby, "mirror run --once");
        expect_one_film();
    }
    changes_end();
    insist_at(now.standby, "mirror run --once");
    insist_at(now.primary, "mv cairn:/in/film cairn:/out");
    cut_round("/out");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes") == EXIT_GOOD);
    expect_one_film();
}

/* M20: one tree fails, and the other goes on. A failover says so until the first has caught up. It
 * says so again if it goes back to that time. */
static void lagging_tree(void)
{
    char lagged[TEXT_MAX];
    mirror_two_trees();
    insist_at(now.standby, "mirror run --once");
    insist_at(now.standby, "snapshot hold cairn:/in");
    insist_at(now.standby, "snapshot hold cairn:/out");
    insist_at(now.primary, "mv cairn:/in/film cairn:/out");
    fail_round("/out");
    find_newest(lagged);
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --dry-run") == EXIT_PARTIAL &&
           strstr(said, "another moment"));
    insist_at(now.standby, "mirror run --once");
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --dry-run") == EXIT_GOOD);
    EXPECT(cairn_at(now.standby, HOUR, "mirror failover --force --yes --snapshot %s",
                    strrchr(lagged, '/') + 1) == EXIT_PARTIAL &&
           strstr(said, "another moment"));
}

const struct scene scenes_of_trees[] = {
    {"moved_between_trees", moved_between_trees}, {"lagging_tree", lagging_tree},
    {"hidden_at_source", hidden_at_source},       {"new_tenant", new_tenant},
    {"adopted_exports", adopted_exports},         {NULL, NULL}};
