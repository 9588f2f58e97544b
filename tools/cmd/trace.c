/* cairn trace: prints the operations of a mount on this host as they end. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/api/trace_ioctl.h"
#include "common/base/conf.h"
#include "common/base/dir.h"
#include "common/base/escape.h"
#include "admin/text/json.h"
#include "tools/cli/scratch.h"
#include "tools/cmd/commands.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

enum { POLL_MS = 100 };

static void print_line(const struct trace_record *r, const char *path)
{
    char clock[TEXT_SIZE], size[TEXT_SIZE] = "-";
    char shown_path[4 * TRACE_PATH_SIZE], program[4 * TRACE_NAME_SIZE]; /* \xNN for each byte */
    if (r->bytes > 0)
        (void)text_bytes(r->bytes, size);
    (void)escape_text(slice_str(path), shown_path, sizeof shown_path);
    (void)escape_text(slice_str(r->program[0] ? r->program : "-"), program, sizeof program);
    text_print_line(stdout, "%s %10.3f %7u %-15s %6u %-11s %9s  %s%s%s",
                    date_clock_text(r->ended_ns, clock), (double)r->duration_us / 1000, r->pid,
                    program, r->uid, r->operation, size, shown_path, r->error ? ": " : "",
                    r->error ? strerror(r->error) : "");
}

static void print_json(const struct trace_record *r, const char *path)
{
    json_print_line(json_pack("{s:I s:o s:o s:o s:o s:o s:o s:o s:i}", "time_ns",
                              (json_int_t)r->ended_ns, "latency_us", json_of_number(r->duration_us),
                              "pid", json_of_number(r->pid), "program", json_of_text(r->program),
                              "uid", json_of_number(r->uid), "operation",
                              json_of_text(r->operation), "bytes", json_of_number(r->bytes), "path",
                              json_of_text(path), "errno", (int)r->error));
}

/* Returns false if the records are malformed: any user can run a FUSE mount that calls itself
 * Cairn. */
static bool print_records(const struct trace_ioctl *got, bool is_json)
{
    struct trace_record r;
    char path[TRACE_PATH_SIZE];
    for (size_t at = 0; at < got->size; at += sizeof r + r.path_size) {
        if (got->size > sizeof got->records || got->size - at < sizeof r)
            return false;
        memcpy(&r, got->records + at, sizeof r);
        if (r.path_size >= sizeof path || r.path_size > got->size - at - sizeof r)
            return false;
        memcpy(path, got->records + at + sizeof r, r.path_size);
        path[r.path_size] = '\0';
        r.operation[TRACE_NAME_SIZE - 1] = r.program[TRACE_NAME_SIZE - 1] = '\0';
        if (is_json)
            print_json(&r, path);
        else
            print_line(&r, path);
    }
    return true;
}

[[noreturn]] static void die_of_ioctl(const char *mount, int error)
{
    if (error == EPERM)
        die(EXIT_NOT_ALLOWED, "%s: only root on the host, or the mount's owner, can trace it",
            mount);
    if (error == EBUSY)
        die(EXIT_REFUSED, "%s: another cairn trace is already running", mount);
    die(EXIT_ERROR, "%s: the trace has ended: %s", mount, strerror(error));
}

/* Returns only when standard output has failed. */
static void follow(int fd, const char *mount, uint64_t min_us, bool is_json)
{
    char count[TEXT_SIZE];
    for (bool is_first = true; fflush(stdout) == 0; is_first = false) {
        struct trace_ioctl call = {.min_us = min_us};
        if (ioctl(fd, TRACE_IOCTL, &call) != 0)
            die_of_ioctl(mount, errno);
        if (is_first)
            (void)fprintf(stderr, "tracing %s; press Ctrl-C to stop\n", mount);
        if (is_first && !is_json)
            (void)printf("%-18s %10s %7s %-15s %6s %-11s %9s  %s\n", "TIME", "MS", "PID", "PROGRAM",
                         "UID", "OPERATION", "SIZE", "PATH");
        if (call.is_new && !is_first)
            (void)complain_text(EXIT_PARTIAL,
                                "the trace was interrupted, so operations are missing here");
        if (call.dropped > 0)
            (void)complain_text(
                EXIT_PARTIAL,
                "%s operations were dropped, because they arrived too fast; try --slow 10ms",
                text_count(call.dropped, count));
        if (!print_records(&call, is_json))
            die(EXIT_ERROR, "%s: the mount's reply is malformed", mount);
        if (call.size < sizeof call.records / 2)
            (void)usleep(POLL_MS * 1000);
    }
}

static int run_trace(const struct arguments *a)
{
    const char *mount = a->words[0], *slow = option_text(a, "slow");
    struct err_text why = {""};
    uint64_t min_ms = 0;
    uid_t owner;
    if (slow && (conf_parse_time(slow, &min_ms, &why) != 0 || min_ms > UINT32_MAX))
        die(EXIT_USAGE, "--slow takes a time such as 50ms, not '%s'", slow);
    int fd = open(mount, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        die_of(err_from_errno(errno), "%s", mount);
    if (!dir_is_in_cairn(fd, &owner))
        die(EXIT_USAGE, "%s is not a Cairn mount", mount);
    follow(fd, mount, min_ms * 1000, a->is_json);
    (void)close(fd);
    return EXIT_ERROR; /* command_end says why */
}

const struct command command_trace = {
    .name = "trace",
    .run = run_trace,
    .usage = "MOUNT [--slow TIME] [-o json]",
    .summary = "show the operations of a mount live, with process, path and latency",
    .examples = "sudo cairn trace /mnt/cairn\n"
                "sudo cairn trace /mnt/cairn --slow 50ms\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_OUTPUT,
                {"slow", 0, OPTION_VALUE, "TIME",
                 "show only operations that take at least this long"}},
};
