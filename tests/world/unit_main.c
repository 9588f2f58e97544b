/* The main of a unit program in the world. It runs the image of the program's own name on the host
 * "test", with the real arguments and environment, and prints its output. SEED= is the world's
 * seed, 1 by default. SEEDS= runs so many, and stops at the first that fails. */
#include "config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/lib/setting.h"
#include "tests/world/process.h"

#define DISK_BYTES ((uint64_t)100 << 30)
#define LIMIT_US   (4 * HOUR)

static uint64_t seed;

static void print_line(void *arg, const char *line)
{
    (void)arg;
    (void)puts(line);
    (void)fflush(stdout);
}

static void run(void *argv)
{
    struct process_options options = {
        .argv = argv, .env = (const char *const *)environ, .on_line = print_line};
    int status = process_wait(process_start(host_create("test", DISK_BYTES), &options), LIMIT_US);
    if (status == PROCESS_RUNS)
        world_fail("the tests do not end");
    if (status == PROCESS_LEAKED || status >= PROCESS_SIGNALED)
        world_fail("the tests have ended with status %d", status);
    (void)printf("# seed=%" PRIu64 " hash=%016" PRIx64 " after %" PRIu64 " s\n", seed, world_hash(),
                 world_now_us() / SECOND);
    world_exit(status);
}

/* A world needs a fresh process. So each seed but the last runs in a child. */
int main(int argc, char **argv)
{
    (void)argc;
    argv[0] = program_invocation_short_name;
    seed = setting("SEED", 1, 0);
    for (uint64_t left = setting("SEEDS", 1, 1); left > 1; left--, seed++) {
        int status;
        pid_t child = fork();
        if (child == 0)
            break;
        CHECK(child > 0 && waitpid(child, &status, 0) == child);
        if (status != 0) {
            (void)printf("not ok %s seed=%" PRIu64 "\n", argv[0], seed);
            return EXIT_FAILURE;
        }
    }
    world_run(seed, run, argv);
}
