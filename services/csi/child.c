/* Children of the driver (child.h). */
#include "config.h"
#include "services/csi/child.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* Returns as fork. The child's standard error is a pipe, and the parent gets its other end. */
static pid_t start(int *ret_fd)
{
    sigset_t none;
    int ends[2];
    pid_t parent = getpid();
    if (pipe2(ends, O_CLOEXEC) != 0)
        return -1;
    pid_t child = fork();
    if (child == 0) {
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent ||
            sigemptyset(&none) != 0 || sigprocmask(SIG_SETMASK, &none, NULL) != 0 ||
            dup2(ends[1], STDERR_FILENO) < 0 ||
            syscall(SYS_close_range, STDERR_FILENO + 1, ~0u, 0) != 0)
            _exit(127);
        return 0;
    }
    (void)close(ends[1]);
    *ret_fd = ends[0];
    if (child < 0)
        (void)close(ends[0]);
    return child;
}

static void *reap(void *child)
{
    (void)waitpid((pid_t)(intptr_t)child, NULL, 0);
    return NULL;
}

bool child_call(void (*fn)(void *state), void *state, size_t size, unsigned limit_ms)
{
    struct pollfd result = {.events = POLLIN};
    pthread_t reaper;
    CHECK(size <= PIPE_BUF);
    pid_t child = start(&result.fd);
    if (child == 0) {
        fn(state);
        /* Close what `fn` has opened before the parent continues, or the mount would still be
         * busy. */
        (void)syscall(SYS_close_range, STDERR_FILENO + 1, ~0u, 0);
        _exit(write(STDERR_FILENO, state, size) < 0);
    }
    if (child < 0)
        return false;
    bool is_done =
        poll(&result, 1, (int)limit_ms) == 1 && read(result.fd, state, size) == (ssize_t)size;
    (void)close(result.fd);
    (void)kill(child, SIGKILL);
    /* A child that waits for a frozen mount may survive even SIGKILL, once the mount has read
     * its request (K6). So a thread waits for a child that is late. */
    if (is_done)
        (void)waitpid(child, NULL, 0);
    else if (pthread_create(&reaper, NULL, reap, (void *)(intptr_t)child) == 0)
        (void)pthread_detach(reaper);
    return is_done;
}

/* The caller frees the array. getenv finds the first of two equal names, so `variable` wins. */
static char **environment_with(const char *variable)
{
    size_t count = 0, at = 0;
    while (environ[count])
        count++;
    char **all = xcalloc(count + 2, sizeof *all);
    if (variable)
        all[at++] = (char *)(uintptr_t)variable;
    memcpy(all + at, environ, count * sizeof *all);
    return all;
}

int child_run(const char *const *argv, const char *variable, struct err_text *why)
{
    char rest[512];
    size_t size = 0;
    int fd, status = 0;
    char **environment = environment_with(variable);
    pid_t child = start(&fd);
    if (child == 0) {
        int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
        if (null >= 0 && dup2(null, STDOUT_FILENO) >= 0)
            (void)execvpe(argv[0], (char *const *)(uintptr_t)argv, environment);
        _exit(127);
    }
    free(environment);
    if (child < 0) {
        (void)err_set(ERR_IO, why, "cannot start %s: %s", argv[0], strerror(errno));
        return -1;
    }
    for (ssize_t got = 1; got > 0 && size + 1 < sizeof why->text; size += got > 0 ? (size_t)got : 0)
        got = read(fd, why->text + size, sizeof why->text - 1 - size);
    while (read(fd, rest, sizeof rest) > 0)
        ;
    (void)close(fd);
    why->text[size] = '\0';
    why->text[strcspn(why->text, "\n")] = '\0';
    bool has_exited = waitpid(child, &status, 0) == child && WIFEXITED(status);
    if (size == 0)
        (void)err_set(ERR_IO, why, "%s has failed; is cairn-tools installed?", argv[0]);
    return has_exited ? WEXITSTATUS(status) : -1;
}
