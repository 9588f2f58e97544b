/* Hands an alert to sendmail or curl. Both get all on standard input: every user of the host can
 * read their arguments. */
#define _GNU_SOURCE /* memfd_create */
#include "services/alert/deliver.h"

#include <errno.h>
#include <pwd.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/escape.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

enum { POLL_MS = 20, SAID_SIZE = 160 };

struct limit {
    unsigned ms;
    /* The program gets its own process group, so that its children can be killed with it. A test
     * stays in the group of the terminal, so that Ctrl-C reaches it. */
    bool has_group;
};

/* The environment is that of the service, so that a test at the terminal shows what the service
 * will meet. */
static int spawn(const char *const *argv, bool has_group, int in_fd, int out_fd, pid_t *ret_pid)
{
    char home[256], sbin[64],
        path[] = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    char *const environment[] = {home, path, NULL};
    char *const *words = (char *const *)(uintptr_t)argv;
    const struct passwd *user = getpwuid(geteuid());
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    (void)snprintf(home, sizeof home, "HOME=%s", user ? user->pw_dir : "/");
    (void)snprintf(sbin, sizeof sbin, "/usr/sbin/%s", argv[0]);
    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawn_file_actions_adddup2(&files, in_fd, STDIN_FILENO);
    (void)posix_spawn_file_actions_adddup2(&files, out_fd, STDOUT_FILENO);
    (void)posix_spawn_file_actions_adddup2(&files, out_fd, STDERR_FILENO);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setflags(&attributes, has_group ? POSIX_SPAWN_SETPGROUP : 0);
    int error = posix_spawnp(ret_pid, argv[0], &files, &attributes, words, environment);
    if (error == ENOENT) /* after su, PATH lacks it */
        error = posix_spawn(ret_pid, sbin, &files, &attributes, words, environment);
    (void)posix_spawnattr_destroy(&attributes);
    (void)posix_spawn_file_actions_destroy(&files);
    return error;
}

/* False if it had to be killed. */
static bool wait_for_end(pid_t pid, struct limit limit, int *ret_wait_status)
{
    for (unsigned waited_ms = 0; waited_ms < limit.ms; waited_ms += POLL_MS) {
        if (waitpid(pid, ret_wait_status, WNOHANG) == pid)
            return true;
        (void)usleep(POLL_MS * 1000);
    }
    (void)kill(limit.has_group ? -pid : pid, SIGKILL);
    (void)waitpid(pid, NULL, 0);
    return false;
}

static void read_first_line(int fd, char ret_line[SAID_SIZE])
{
    char line[SAID_SIZE] = "";
    ssize_t size = pread(fd, line, sizeof line - 1, 0);
    (void)escape_text(slice_of(line, size > 0 ? strcspn(line, "\r\n") : 0), ret_line, SAID_SIZE);
}

static int run_with(const char *const *argv, struct limit limit, int in_fd, int out_fd,
                    char ret_said[SAID_SIZE], struct err_text *why)
{
    pid_t pid;
    int wait_status = 0, error = spawn(argv, limit.has_group, in_fd, out_fd, &pid);
    if (error != 0)
        return err_set(error == ENOENT ? ERR_NO_ENTRY : ERR_IO, why, "cannot run %s: %s", argv[0],
                       strerror(error));
    if (!wait_for_end(pid, limit, &wait_status))
        return err_set(ERR_TIMEOUT, why, "%s did not finish within %u s", argv[0], limit.ms / 1000);
    read_first_line(out_fd, ret_said);
    if (wait_status == 0)
        return 0;
    return err_set(ERR_IO, why, "%s failed (exit status %d)%s%s", argv[0],
                   WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + WTERMSIG(wait_status),
                   *ret_said ? ": " : "", ret_said);
}

/* Input and output are files in memory: those never block, and need no room on a disk. */
static int run(const char *const *argv, struct limit limit, struct slice input,
               char ret_said[SAID_SIZE], struct err_text *why)
{
    int in_fd = memfd_create("in", MFD_CLOEXEC), out_fd = memfd_create("out", MFD_CLOEXEC);
    int status =
        in_fd >= 0 && out_fd >= 0 && pwrite(in_fd, input.data, input.size, 0) == (ssize_t)input.size
            ? run_with(argv, limit, in_fd, out_fd, ret_said, why)
            : err_set(ERR_IO, why, "cannot run %s: %s", argv[0], strerror(errno));
    if (in_fd >= 0)
        (void)close(in_fd);
    if (out_fd >= 0)
        (void)close(out_fd);
    return status;
}

static int send_mail(const char *to, const struct message *m, struct limit limit,
                     struct err_text *why)
{
    static const char *const argv[] = {"sendmail", "-i", "-t", NULL};
    char *mail, said[SAID_SIZE] = "";
    CHECK(asprintf(&mail,
                   "To: %s\nSubject: %s\nAuto-Submitted: auto-generated\nMIME-Version: 1.0\n"
                   "Content-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\n\n%s",
                   to, m->subject, m->text) >= 0);
    int status = run(argv, limit, slice_str(mail), said, why);
    free(mail);
    if (status == -ERR_NO_ENTRY)
        return err_set(ERR_NO_ENTRY, why,
                       "this machine has no sendmail; install a program that passes mail to your "
                       "mail server, such as msmtp-mta or postfix");
    return status;
}

/* A line of curl's --config. */
static void put_option(struct bytes *out, const char *name, const char *value)
{
    bytes_append(out, name, strlen(name));
    bytes_append(out, " = \"", 4);
    for (const char *at = value; *at; at++) {
        if (*at == '"' || *at == '\\')
            bytes_append(out, "\\", 1);
        bytes_append(out, at, 1);
    }
    bytes_append(out, "\"\n", 2);
}

/* Chat servers show the field "text". The caller frees the result. */
static char *json_body(const struct message *m)
{
    char *text;
    CHECK(asprintf(&text, "%s\n\n%s", m->subject, m->text) >= 0);
    json_t *all =
        json_pack("{s:o s:s s:s s:s s:b}", "text", json_of_text(text), "subject", m->subject,
                  "health", health_name(m->health), "cluster", m->cluster, "is_test", m->is_test);
    char *body = json_dumps(all, JSON_COMPACT | JSON_PRESERVE_ORDER);
    CHECK(body != NULL);
    json_decref(all);
    free(text);
    return body;
}

static int call_url(const char *url, const struct message *m, struct limit limit,
                    struct err_text *why)
{
    /* Without --globoff, an error of curl could have the URL in it. */
    static const char *const argv[] = {
        "curl", "--silent", "--show-error", "--globoff", "--max-time", "25", "--config", "-", NULL};
    char said[SAID_SIZE] = "", *body = json_body(m);
    struct bytes config = {0};
    put_option(&config, "url", url);
    put_option(&config, "header", "Content-Type: application/json");
    put_option(&config, "data-raw", body);
    put_option(&config, "output", "/dev/null");
    put_option(&config, "write-out", "%{http_code}"); /* --fail takes a redirect for success */
    int status = run(argv, limit, bytes_slice(&config), said, why);
    bytes_release(&config);
    free(body);
    if (status == -ERR_NO_ENTRY)
        return err_set(ERR_NO_ENTRY, why, "this machine has no curl; install it");
    if (status == 0 && said[0] != '2')
        return err_set(ERR_IO, why, "the webhook replied with HTTP status %s", said);
    return status;
}

int deliver(const struct alert_settings *s, const struct message *m, unsigned limit_ms,
            struct err_text *why)
{
    struct limit limit = {.ms = limit_ms, .has_group = !m->is_test};
    return s->is_url ? call_url(s->to, m, limit, why) : send_mail(s->to, m, limit, why);
}
