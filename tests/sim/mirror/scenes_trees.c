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

const struct scene scenes_of_trees[] = {{"hidden_at_source", hidden_at_source}, {NULL, NULL}};
