/* sim-cluster: the storm by seed. The real daemons, clients and `cairn` run in the world, while
 * faults and an operator's actions overlap. docs/internals/testing.md has its settings.
 *
 * Each seed is a forked process. A single seed is not, so that a debugger stays with it. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/lib/setting.h"
#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/story.h"
#include "tests/world/world.h"

#define LONG_RUN_US (10 * HOUR) /* in so many hours of faults each event of counts.tbl happens */
enum { SEEDS = 4, LENGTH_S = 600, SEED_CPU_S = 900, FAILURES = 5 };

static const char *program;
static struct story story;
static bool has_crashed; /* a child has, at a time that its parent does not know */

static double cpu_s(int whose)
{
    struct rusage used;
    CHECK(getrusage(whose, &used) == 0);
    return (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
           (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / SECOND;
}

/* ---- one seed ---- */

static void print_failure(const char *why)
{
    static const char *const variables[] = {"LENGTH", "AIM",  "ONLY",  "OFF",
                                            "STRICT", "FILL", "DRILL", "YEARS"};
    (void)printf("not ok sim/cluster seed=%" PRIu64 ": ", story.seed);
    if (!has_crashed)
        (void)printf("at %.3f s: ", (double)world_now_us() / SECOND);
    for (; *why; why++)
        (void)fputs(*why == '\n' ? "\n# " : (char[]){*why, '\0'}, stdout);
    (void)printf("\n# replay: SEED=%" PRIu64, story.seed);
    for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++)
        if (getenv(variables[i]))
            (void)printf(" %s=%s", variables[i], getenv(variables[i]));
    if (story.cut != 0)
        (void)printf(" CUT=%u", story.cut);
    (void)printf(" TRACE=1 %s\n", program);
}

/* Returns whether the child has succeeded. One that fails has said why, unless it has crashed. */
static bool await_child(pid_t child)
{
    int status;
    CHECK(child > 0 && waitpid(child, &status, 0) == child);
    has_crashed = WIFSIGNALED(status);
    if (has_crashed)
        print_failure(strsignal(WTERMSIG(status)));
    has_crashed = false;
    return status == 0;
}

static pid_t fork_child(void)
{
    (void)fflush(stdout);
    pid_t child = fork();
    if (child == 0)
        CHECK(setrlimit(RLIMIT_CPU, &(struct rlimit){SEED_CPU_S, SEED_CPU_S + 1}) == 0);
    return child;
}

bool story_fork(void)
{
    pid_t child = fork_child();
    if (child != 0 && !await_child(child)) {
        world_exit(1);
    }
    return child != 0;
}

static void run_seed(void)
{
    bool was_cut = story.cut != 0;
    world_run(story.seed,
              getenv("FILL")     ? story_fill
              : story.years > 0  ? story_years
              : story.drill      ? story_drill
              : story.stride > 0 ? story_aim
                                 : story_storm,
              &story);
    if (story.cut != 0 && !was_cut) { /* a child of story_fork */
        world_exit(0);
    }
    (void)printf("# seed=%" PRIu64 " hash=%016" PRIx64 " after %" PRIu64 " s, in %.1f s of CPU\n",
                 story.seed, world_hash(), world_now_us() / SECOND,
                 cpu_s(RUSAGE_SELF) + cpu_s(RUSAGE_CHILDREN));
}

/* ---- all seeds ---- */

static unsigned run_seeds(uint64_t count)
{
    unsigned failures = 0;
    for (; count > 0 && failures < setting("FAILURES", FAILURES, 1); count--, story.seed++) {
        pid_t child = fork_child();
        if (child == 0) {
            run_seed();
            world_exit(0);
        }
        failures += !await_child(child);
    }
    return failures;
}

/* A sanitizer's finding must end the seed by a signal, so that its parent prints the replay. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "abort_on_error=1";
}

const char *__ubsan_default_options(void);
const char *__ubsan_default_options(void)
{
    return __asan_default_options();
}

int main(int argc, char **argv)
{
    uint64_t first = setting("SEED", 1, 0), count = setting("SEEDS", getenv("SEED") ? 1 : SEEDS, 1);
    unsigned failures = 0, stride = (unsigned)setting("AIM", 0, 0);
    if (argc == 2 && strcmp(argv[1], "--drills") == 0) {
        story_list_drills();
        return 0;
    }
    program = argv[0];
    story = (struct story){.seed = first,
                           .length_us = setting("LENGTH", LENGTH_S, 1) * SECOND,
                           .cut = (unsigned)setting("CUT", 0, 0),
                           .stride = stride,
                           .years = (unsigned)setting("YEARS", 0, 0),
                           .drill = getenv("DRILL")};
    if (!story.drill && (stride > SCENE_CALLS || story.cut > (stride > 0 ? SCENE_CALLS : 0))) {
        (void)fprintf(stderr, "AIM and CUT are at most %d, and CUT needs AIM\n", SCENE_CALLS);
        return 2;
    }
    unsigned drills = story.drill ? story_drill_count(story.drill) : 0;
    if (drills == 0 && (story.drill || getenv("ROUNDS"))) {
        (void)fprintf(stderr, "DRILL must be the name of a drill, or all; ROUNDS needs DRILL\n");
        return 2;
    }
    if (getenv("ROUNDS"))
        count = drills * setting("ROUNDS", 1, 1);
    CHECK(setvbuf(stdout, NULL, _IOLBF, 0) == 0);
    counts_init();
    rows_check_names();
    world_on_failure(print_failure);
    if (count == 1 && !getenv("SEEDS"))
        run_seed();
    else
        failures = run_seeds(count);
    counts_print();
    bool is_whole = !getenv("ONLY") && !getenv("OFF") && counts_faulty_us() >= LONG_RUN_US;
    if (is_whole && counts_print_missing() > 0) {
        (void)printf("not ok sim/cluster: a long run must bring about each event\n");
        failures++;
    }
    if (counts_faulty_us() > 0 && !getenv("ONLY") && counts_print_excess() > 0) {
        (void)printf("not ok sim/cluster: an excuse was needed too often\n");
        failures++;
    }
    if (failures == 0)
        (void)printf("ok sim/cluster: %" PRIu64 " seeds from %" PRIu64 ", %.2f %s, %.0f s of CPU\n",
                     count, first, stride > 0 ? 1.0 / stride : (double)counts_faulty_us() / HOUR,
                     stride > 0 ? "of the calls cut" : "hours of faults",
                     cpu_s(RUSAGE_SELF) + cpu_s(RUSAGE_CHILDREN));
    world_exit(failures > 0);
}
