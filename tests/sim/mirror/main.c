/* sim-mirror: two clusters in the world, one the standby of the other (docs/internals/testing.md).
 * Each seed is a forked process, which plays one scene: SCENE=name, or else the storm.
 * --scenes prints their names. */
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
#include "tests/sim/mirror/steps.h"

enum { SEEDS = 2 };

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

static const struct scene *const lists[] = {scenes_of_files, scenes_of_failovers, scenes_of_trees};

static void list_scenes(void)
{
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        for (scene = lists[i]; scene->name; scene++)
            (void)puts(scene->name);
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--scenes") == 0) {
        list_scenes();
        return 0;
    }
    const char *name = getenv("SCENE") ? getenv("SCENE") : "storm";
    uint64_t first = setting("SEED", 1, 0), count = setting("SEEDS", getenv("SEED") ? 1 : SEEDS, 1);
    unsigned played = 0, failures = 0;
    counts = mmap(NULL, sizeof *counts, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(counts != MAP_FAILED && setvbuf(stdout, NULL, _IOLBF, 0) == 0);
    world_on_failure(print_failure);
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        for (scene = lists[i]; scene->name; scene++)
            for (now.seed = first;
                 now.seed < first + count && failures < setting("FAILURES", 5, 1) &&
                 (strcmp(name, scene->name) == 0 || strcmp(name, "all") == 0);
                 now.seed++, played++)
                failures += !play_in_child();
    (void)printf("# rounds=%" PRIu64 " broken_rounds=%" PRIu64 " compared=%" PRIu64
                 " switchovers=%" PRIu64 " failovers=%" PRIu64 " killed_commands=%" PRIu64
                 " repairs=%" PRIu64 " settings_compared=%" PRIu64 " late_returns=%" PRIu64 "\n",
                 counts->rounds, counts->broken_rounds, counts->compared, counts->switchovers,
                 counts->failovers, counts->killed_commands, counts->repairs,
                 counts->settings_compared, counts->late_returns);
    if (failures == 0)
        (void)printf("%s sim/mirror: %u seeds of %s from %" PRIu64 ", %.2f hours of faults\n",
                     played ? "ok" : "not ok", played, name, first,
                     (double)counts->storm_us / HOUR);
    world_exit(failures > 0 || played == 0);
}
