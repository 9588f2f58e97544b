/* Programs in the background: pid files, starting, waiting, stopping. */
#define _GNU_SOURCE /* O_PATH */
#include "tools/host/launch.h"

#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <limits.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

extern char **environ;

/* After a power cut a chunkserver first reads the header of each chunk. */
enum { START_LIMIT_MS = 120000, POLL_MS = 20, WORDS_MAX = 8192 };

/* True if the process has the word `mark` in its command line. A pid alone may have been reused. */
static bool process_is(pid_t pid, const char *mark)
{
    char path[64], words[WORDS_MAX];
    (void)snprintf(path, sizeof path, "/proc/%d/cmdline", (int)pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, words, sizeof words - 1);
    (void)close(fd);
    if (size <= 0)
        return false; /* gone, or a zombie */
    words[size] = '\0';
    for (char *word = words; word < words + size; word += strlen(word) + 1)
        if (strcmp(word, mark) == 0)
            return true;
    return false;
}

pid_t launch_pid(const struct launch *l)
{
    char text[32];
    int fd = open(l->pid_file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t size = read(fd, text, sizeof text - 1);
    (void)close(fd);
    text[size > 0 ? size : 0] = '\0';
    pid_t pid = (pid_t)strtol(text, NULL, 10);
    return pid > 1 && process_is(pid, l->mark) ? pid : 0;
}

static void sleep_ms(unsigned ms)
{
    struct timespec pause = {ms / 1000, (long)(ms % 1000) * 1000000};
    (void)nanosleep(&pause, NULL);
}

/* Where a daemon says that it serves: a socket without a file, whose name the kernel chooses. */
static int listen_for_ready(char ret_name[32])
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof address;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && bind(fd, (struct sockaddr *)&address, sizeof address.sun_family) == 0 &&
        getsockname(fd, (struct sockaddr *)&address, &size) == 0) {
        size_t behind = offsetof(struct sockaddr_un, sun_path) + 1; /* the zero in front of it */
        (void)snprintf(ret_name, 32, "@%.*s", (int)(size - behind), address.sun_path + 1);
        return fd;
    }
    if (fd >= 0)
        (void)close(fd);
    return -1;
}

static bool said_ready(int fd)
{
    char text[64] = "";
    return recv(fd, text, sizeof text - 1, 0) > 0 && strstr(text, "READY=1");
}

/* Like open. Root opens logs and pid files in a directory of the daemon's user, so it follows only
 * its own links, and only absolute ones. */
static int open_no_foreign_link(const char *path, int flags)
{
    char target[PATH_MAX] = "";
    struct stat link;
    int link_fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (link_fd >= 0 && fstat(link_fd, &link) == 0 && link.st_uid == geteuid() &&
        readlinkat(link_fd, "", target, sizeof target - 1) > 0 && target[0] == '/')
        path = target;
    if (link_fd >= 0)
        (void)close(link_fd);
    return open(path, flags | O_NOFOLLOW | O_CLOEXEC, 0644);
}

static int write_pid(const char *path, pid_t pid)
{
    char text[32];
    int fd = open_no_foreign_link(path, O_WRONLY | O_CREAT | O_TRUNC);
    if (fd < 0)
        return -ERR_IO;
    int size = snprintf(text, sizeof text, "%d\n", (int)pid);
    int status = write(fd, text, (size_t)size) == size ? 0 : -ERR_IO;
    (void)close(fd);
    return status;
}

/* CAIRN_KEY_FILE and others are options of the daemons, too. */
void launch_forget_environment(void)
{
    for (char **at = environ; *at;) {
        char name[64];
        size_t size = strcspn(*at, "=");
        if (strncmp(*at, "CAIRN_", 6) != 0 || size >= sizeof name) {
            at++;
            continue;
        }
        memcpy(name, *at, size);
        name[size] = '\0';
        (void)unsetenv(name); /* the next one moves to this place */
    }
}

/* In the child: detaches from the terminal, switches to the daemon's user, and runs the program. */
[[noreturn]] static void exec_daemon(const struct launch *l, int log_fd, const char *ready_name)
{
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    (void)setsid();
    launch_forget_environment();
    (void)setenv("NOTIFY_SOCKET", ready_name, 1);
    if (null >= 0)
        (void)dup2(null, STDIN_FILENO);
    // NOLINTNEXTLINE(*.StdCLibraryFunctions) err_set never returns 0
    (void)dup2(log_fd, STDOUT_FILENO);
    (void)dup2(log_fd, STDERR_FILENO);
    if (l->user != 0 && (setgroups(0, NULL) != 0 || setgid(l->group) != 0 || setuid(l->user) != 0))
        dprintf(STDERR_FILENO, "cannot switch to user %u: %s\n", l->user, strerror(errno));
    else if (execvp(l->program, (char *const *)(uintptr_t)l->argv) != 0)
        dprintf(STDERR_FILENO, "cannot run %s: %s\n", l->program, strerror(errno));
    _exit(127);
}

/* The last line of the daemon's log, where it says why it ended. */
static void last_line(const char *log, char *ret_text, size_t size)
{
    char tail[2048];
    ret_text[0] = '\0';
    int fd = open_no_foreign_link(log, O_RDONLY);
    if (fd < 0)
        return;
    off_t end = lseek(fd, 0, SEEK_END);
    ssize_t got = pread(fd, tail, sizeof tail - 1,
                        end > (off_t)sizeof tail ? end - (off_t)sizeof tail + 1 : 0);
    (void)close(fd);
    while (got > 0 && tail[got - 1] == '\n')
        got--;
    tail[got > 0 ? got : 0] = '\0';
    char *line = strrchr(tail, '\n');
    (void)snprintf(ret_text, size, "%.150s", line ? line + 1 : tail);
}

/* Until it serves, or has ended. */
static int wait_until_ready(const struct launch *l, pid_t pid, int ready_fd, struct err_text *why)
{
    char line[200];
    for (unsigned waited = 0; waited < START_LIMIT_MS; waited += POLL_MS) {
        int status;
        if (l->is_ready ? l->is_ready(l->arg) : said_ready(ready_fd))
            return 0;
        if (waitpid(pid, &status, WNOHANG) == pid) {
            last_line(l->log, line, sizeof line);
            return err_set(ERR_IO, why, "%s exited immediately: %s", l->name, line);
        }
        sleep_ms(POLL_MS);
    }
    last_line(l->log, line, sizeof line);
    return err_set(ERR_TIMEOUT, why, "%s is not ready after %d s: %s", l->name,
                   START_LIMIT_MS / 1000, line);
}

int launch_start(const struct launch *l, struct err_text *why)
{
    char ready_name[32];
    int ready_fd = listen_for_ready(ready_name);
    if (ready_fd < 0)
        return err_set(ERR_IO, why, "cannot create a socket: %s", strerror(errno));
    int log_fd = open_no_foreign_link(l->log, O_WRONLY | O_CREAT | O_APPEND);
    int status =
        log_fd < 0 ? err_set(ERR_IO, why, "cannot write %.180s: %s", l->log, strerror(errno)) : 0;
    pid_t pid = status == 0 ? fork() : -1;
    if (pid == 0)
        exec_daemon(l, log_fd, ready_name);
    if (log_fd >= 0)
        (void)close(log_fd);
    if (status == 0 && pid < 0)
        status = err_set(ERR_IO, why, "cannot start %s: %s", l->name, strerror(errno));
    if (status == 0 && write_pid(l->pid_file, pid) != 0)
        status = err_set(ERR_IO, why, "cannot write the pid file of %s", l->name);
    if (status == 0)
        status = wait_until_ready(l, pid, ready_fd, why);
    (void)close(ready_fd);
    return status;
}

int launch_stop(const struct launch *l, int signal_number, unsigned limit_ms, struct err_text *why)
{
    pid_t pid = launch_pid(l);
    if (pid == 0)
        return 0;
    /* A pidfd reports the end of the last thread. /proc shows the end too early: the kernel frees
     * the memory before it closes files and releases their locks. */
    int process = (int)syscall(SYS_pidfd_open, pid, 0); /* only glibc 2.36 has a function */
    if ((process < 0 || kill(pid, signal_number) != 0) && errno != ESRCH) {
        if (process >= 0)
            (void)close(process);
        return err_set(ERR_PERMISSION, why, "cannot signal %s (pid %d): %s", l->name, (int)pid,
                       strerror(errno));
    }
    struct pollfd end = {.fd = process, .events = POLLIN};
    bool is_gone = process < 0 || poll(&end, 1, (int)limit_ms) > 0;
    if (process >= 0)
        (void)close(process);
    if (is_gone) {
        (void)waitpid(pid, NULL, WNOHANG); /* when it is our own child */
        (void)unlink(l->pid_file);
        return 0;
    }
    return err_set(ERR_TIMEOUT, why, "%s (pid %d) did not exit within %u s", l->name, (int)pid,
                   limit_ms / 1000);
}
