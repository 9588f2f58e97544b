/* The main of a unit program in the world. It runs the image of the program's own name on the host
 * "test", with the real arguments and environment, and prints its output. */
#include "config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/world/process.h"

#define DISK_BYTES ((uint64_t)100 << 30)
#define LIMIT_US   (4 * HOUR)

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
    (void)printf("# hash=%016" PRIx64 " after %" PRIu64 " s\n", world_hash(),
                 world_now_us() / SECOND);
    (void)fflush(stdout);
    _exit(status); /* LeakSanitizer would blame the world for its hosts */
}

/* The tests have a seed of their own. Without one they must draw it from the world. */
int main(int argc, char **argv)
{
    const char *seed = getenv("SEED");
    (void)argc;
    argv[0] = program_invocation_short_name;
    world_run(seed ? strtoull(seed, NULL, 10) : 1, run, argv);
}
