/* cairn support-bundle: one archive with what a bug report needs.
 *
 * Two things keep secrets out of it. It has only what the table below names, and that names no key,
 * no settings of alerts, and nothing of the off-site backup. And all text passes redact.h. */
#include "config.h" /* first: memfd_create */

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "admin/requests/connect.h"
#include "tools/cli/scratch.h"
#include "tools/cmd/commands.h"
#include "admin/report/redact.h"

#include "common/base/banned.h"

/* Each is a command for sh, with this program as $0. */
static const struct part {
    const char *file;
    bool needs_cluster; /* its failure makes the archive incomplete; others need only the host */
    const char *command;
} parts[] = {
    {"health.txt", true, "\"$0\" health | grep ."},
    {"status.json", true, "\"$0\" status -o json"},
    {"metaservers.json", true, "\"$0\" meta ls -o json"},
    {"disks.json", true, "\"$0\" disk ls -o json"},
    {"jobs.json", true, "\"$0\" job ls -o json"},
    {"clients.json", true, "\"$0\" client ls -o json"},
    {"settings.txt", true, "\"$0\" config ls"},
    {"releases.txt", true, "\"$0\" upgrade"},
    {"host.txt", false,
     "set -x; \"$0\" --version; date -u; uname -a; cat /etc/os-release; nproc; free -m; uptime; "
     "grep fuse.cairn /proc/mounts; ip -brief address; lsblk -o NAME,SIZE,ROTA,FSTYPE,MOUNTPOINT; "
     "systemctl list-units --all --no-pager 'cairn*'; df -T -x fuse.cairn -l"},
    {"configuration.txt", false,
     "tail -v -n +1 /etc/cairn/*server.conf /etc/cairn/metaservers "
     "\"$CAIRN_CLUSTER\"/*/*server.conf"},
    {"journal.txt", false,
     "journalctl --no-pager -o short-iso-precise -n 50000 -t cairn-metaserver -t cairn-chunkserver "
     "-t cairn-mount -t cairn"},
    {"logs.txt", false, "tail -v -c 4M /var/lib/cairn/*.log \"$CAIRN_CLUSTER\"/*/log"},
    {"kernel.txt", false,
     "dmesg | grep -iE 'fuse|cairn|xfs|ext4|i/o error|out of memory|blocked for' | tail -n 2000"},
};
enum { PARTS = sizeof parts / sizeof *parts };

struct child {
    pid_t pid; /* 0 = it has not started */
    int out;
};

static struct child spawn(const char *const *argv, int out, bool with_errors)
{
    struct child child = {.out = out};
    posix_spawn_file_actions_t files;
    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    (void)posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
    if (with_errors)
        (void)posix_spawn_file_actions_adddup2(&files, out, STDERR_FILENO);
    if (out < 0 || posix_spawnp(&child.pid, argv[0], &files, NULL, (char *const *)(uintptr_t)argv,
                                environ) != 0)
        child.pid = 0;
    (void)posix_spawn_file_actions_destroy(&files);
    return child;
}

static bool succeeds(struct child child)
{
    int status;
    return child.pid != 0 && waitpid(child.pid, &status, 0) == child.pid && status == 0;
}

/* Writes what `from` holds into a new file, without secrets. */
static bool save_redacted(int from, const char *path)
{
    struct bytes *raw = scratch_bytes(), *clean = scratch_bytes();
    char block[4096];
    for (ssize_t size; (size = pread(from, block, sizeof block, (off_t)raw->size)) > 0;)
        bytes_append(raw, block, (size_t)size);
    redact(bytes_slice(raw), clean);
    FILE *file = fopen(path, "wxe");
    if (!file)
        return false;
    bool is_written = clean->size == 0 || fwrite(clean->data, clean->size, 1, file) == 1;
    return fclose(file) == 0 && is_written;
}

/* Runs all parts at once, because each may wait for a cluster that is down. Their output stays in
 * memory, so an interrupt leaves no file. False if one has failed. */
static bool collect(struct child ret_children[PARTS])
{
    char self[PATH_MAX] = "";
    bool is_complete = readlink("/proc/self/exe", self, sizeof self - 1) > 0;
    for (unsigned i = 0; i < PARTS; i++) {
        const char *const argv[] = {"timeout",        "-k", "5", "45", "sh", "-c",
                                    parts[i].command, self, NULL};
        ret_children[i] = spawn(argv, memfd_create("part", MFD_CLOEXEC), true);
    }
    for (unsigned i = 0; i < PARTS; i++)
        if (!succeeds(ret_children[i]) && (parts[i].needs_cluster || ret_children[i].pid == 0)) {
            (void)complain_text(EXIT_PARTIAL, "%s is incomplete; see that file for the reason",
                                parts[i].file);
            is_complete = false;
        }
    return is_complete;
}

/* Saves the parts in a temporary directory, and lets tar write that to `out`. It returns an exit
 * code and does not die, because the directory and the caller's file must be removed. */
static int pack(const struct child children[PARTS], int out)
{
    char dir[PATH_MAX];
    const char *temporary = getenv("TMPDIR");
    int code = EXIT_GOOD;
    (void)snprintf(dir, sizeof dir, "%s/cairn-support-XXXXXX", temporary ? temporary : "/tmp");
    if (!mkdtemp(dir))
        return complain_text(EXIT_ERROR, "cannot make %s: %s", dir, strerror(errno));
    for (unsigned i = 0; i < PARTS && code == EXIT_GOOD; i++) {
        const char *path = fmt("%s/%s", dir, parts[i].file);
        if (!save_redacted(children[i].out, path))
            code = complain_text(EXIT_ERROR, "cannot write %s: %s", path, strerror(errno));
    }
    const char *parent = fmt("%s/..", dir), *name = strrchr(dir, '/') + 1;
    const char *const tar[] = {"tar", "-czf", "-", "-C", parent, name, NULL};
    if (code == EXIT_GOOD && !succeeds(spawn(tar, out, false)))
        code = complain_text(EXIT_ERROR, "tar could not write the archive");
    for (unsigned i = 0; i < PARTS; i++)
        (void)unlink(fmt("%s/%s", dir, parts[i].file));
    (void)rmdir(dir);
    return code;
}

static void write_archive(const struct child children[PARTS], const char *file)
{
    int out = open(file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (out < 0)
        die_of(err_from_errno(errno), "cannot create %s", file);
    int code = pack(children, out);
    if (close(out) != 0 && code == EXIT_GOOD)
        code = complain_text(EXIT_ERROR, "cannot write %s: %s", file, strerror(errno));
    if (code != EXIT_GOOD)
        (void)unlink(file);
    exit_if_failed(code);
}

static int run_support_bundle(const struct arguments *a)
{
    char name[TABLE_CELL_MAX] = "", cluster[CLUSTER_TEXT_MAX];
    time_t now = time(NULL);
    struct tm tm;
    (void)strftime(name, sizeof name, "cairn-support-%Y%m%d-%H%M%S.tar.gz", gmtime_r(&now, &tm));
    const char *file = a->word_count > 0 ? a->words[0] : name;
    (void)setenv("CAIRN_CLUSTER", cluster_find(a, cluster) ? cluster : CLIENT_DIR_DEFAULT, 1);
    struct child children[PARTS];
    bool is_complete = collect(children);
    write_archive(children, file);
    (void)printf("Wrote %s\n"
                 "The archive contains no keys or file contents, but it does contain names of "
                 "hosts, users and some files.\n"
                 "Review it before you share it. It includes only the logs of this host.\n",
                 file);
    return is_complete ? EXIT_GOOD : EXIT_PARTIAL;
}

const struct command command_support_bundle = {
    .name = "support-bundle",
    .run = run_support_bundle,
    .usage = "[FILE.tar.gz]",
    .summary = "collect versions, status, configuration and logs for a bug report",
    .examples = "sudo cairn support-bundle\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER},
};
