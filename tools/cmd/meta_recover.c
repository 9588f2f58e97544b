/* cairn meta recover --force-new-cluster: makes a new cluster of one surviving metaserver, after
 * the quorum is lost permanently.
 *
 * cairn-metaserver does the work (metaserver/backup/recover.c), and this command runs it twice. The
 * first run lacks the confirmation, so it only prints what the directory holds. The command then
 * refuses if another metaserver still answers, warns the operator, and asks for confirmation. The
 * second run recovers. */
#include "config.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "admin/requests/member.h"
#include "common/base/check.h"
#include "tools/cli/scratch.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/dev.h"
#include "tools/host/launch.h"
#include "tools/host/recover.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

/* The metaserver to recover, and what its directory holds. */
struct recovery {
    char config[DEV_PATH_MAX + 64];
    const char *ask; /* more chunkservers, or NULL */
    bool allows_silent;
    bool is_dev;
    struct dev_cluster dev;
    struct dev_daemon daemon;
    struct recover_survey found;
};

/* ---- the daemon's program ---- */

enum { OUTPUT_MAX = 32 << 10 };

struct output {
    int status; /* of waitpid; -1 = it could not be run */
    char out[OUTPUT_MAX], err[OUTPUT_MAX];
};

/* Runs in the child. A confirmed run keeps the standard output, so that its report reaches the
 * operator even if the parent dies. */
[[noreturn]] static void exec_daemon(const struct recovery *r, bool is_confirmed, int out, int err)
{
    char program[DEV_PATH_MAX + 64];
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    dev_program_path(DEV_META, program);
    launch_forget_environment();
    if (null >= 0)
        (void)dup2(null, STDIN_FILENO);
    if (!is_confirmed)
        (void)dup2(out, STDOUT_FILENO);
    (void)dup2(err, STDERR_FILENO);
    (void)execlp(program, "cairn-metaserver", "--config", r->config, "--restore-ask",
                 r->ask ? r->ask : "", "--restore-allow-silent", r->allows_silent ? "yes" : "no",
                 "--force-new-cluster", "yes", "--yes-i-may-lose-data", is_confirmed ? "yes" : "no",
                 (char *)NULL);
    dprintf(STDERR_FILENO, "cairn-metaserver: cannot run %s: %s\n", program, strerror(errno));
    _exit(127);
}

static void read_back(int fd, char ret_text[OUTPUT_MAX])
{
    ssize_t size = pread(fd, ret_text, OUTPUT_MAX - 1, 0);
    ret_text[size > 0 ? size : 0] = '\0';
}

static struct output *run_daemon(const struct recovery *r, bool is_confirmed)
{
    struct output *output = scratch(sizeof *output);
    int out = memfd_create("out", MFD_CLOEXEC), err = memfd_create("err", MFD_CLOEXEC);
    CHECK(out >= 0 && err >= 0);
    (void)fflush(NULL);
    pid_t pid = fork();
    if (pid == 0)
        exec_daemon(r, is_confirmed, out, err);
    output->status = -1;
    while (pid > 0 && waitpid(pid, &output->status, 0) < 0 && errno == EINTR)
        ;
    read_back(out, output->out);
    read_back(err, output->err);
    (void)close(out);
    (void)close(err);
    return output;
}

/* The daemon's last error message, without the lines of its log. */
static const char *last_error_of(struct output *output)
{
    static const char mark[] = "cairn-metaserver: ";
    char *at = output->err, *found = NULL;
    for (; at; at = strchr(at, '\n'), at += at != NULL)
        if (strncmp(at, mark, sizeof mark - 1) == 0)
            found = at + sizeof mark - 1;
    if (!found)
        return "it exited without a message; is cairn-metaserver of this version installed?";
    found[strcspn(found, "\n")] = '\0';
    return found;
}

/* Runs the daemon without confirmation, and parses its description of the directory into
 * r->found. */
static void survey_directory(struct recovery *r)
{
    struct output *output = run_daemon(r, false);
    if (recover_survey_parse(output->out, &r->found))
        return;
    bool is_usage = WIFEXITED(output->status) && WEXITSTATUS(output->status) == EXIT_USAGE;
    die(is_usage ? EXIT_USAGE : EXIT_REFUSED, "nothing was changed: %s", last_error_of(output));
}

/* ---- checks before the recovery ---- */

static void print_found(const struct recover_survey *s)
{
    char date[TEXT_SIZE];
    struct timespec now;
    time_t seconds = (time_t)(s->time_ns / 1000000000);
    (void)clock_gettime(CLOCK_REALTIME, &now);
    uint64_t age_ms = now.tv_sec > seconds ? (uint64_t)(now.tv_sec - seconds) * 1000 : 0;
    printf("m%u of cluster %s, directory %s\n"
           "  last log entry: %s (term %llu); last applied entry: %s\n",
           s->node, s->cluster, s->data, fmt_count(s->last_index), (unsigned long long)s->last_term,
           fmt_count(s->applied_index));
    if (s->time_ns != 0)
        printf("  its last change was made at %s, %s ago\n", date_text(s->time_ns, date),
               fmt_duration(age_ms));
    else
        printf("  the time of its last change is no longer in its log\n");
    if (!s->is_whole)
        printf("  it had LOST ITS STATE and was still resyncing; use any other metaserver's "
               "directory if you can\n");
}

/* Refuses if another metaserver answers. It may hold newer entries, and could form a second
 * cluster. */
static void ask_others(const struct recover_survey *s)
{
    struct key key;
    struct err_text problem = {""};
    const char *answering = "";
    if (key_read_server(s->key_file, &key, &problem) != 0)
        die(EXIT_ERROR, "%s", problem.text);
    for (unsigned i = 0; i < s->member_count; i++) {
        const struct recover_member *one = &s->members[i];
        struct msg_meta_member_r reply;
        struct err_text why = {""};
        if (one->node == s->node)
            continue;
        int status = member_fetch(&key, one->address, scratch_bytes(), &reply, &why);
        bool is_ours = status == 0 && memcmp(&reply.cluster, &key.cluster, sizeof key.cluster) == 0;
        if (is_ours)
            printf("  m%u at %s IS RUNNING: last log entry %s, term %llu\n", one->node,
                   one->address, fmt_count(reply.last_index), (unsigned long long)reply.term);
        else if (status == 0)
            printf("  m%u: the address %s now belongs to another cluster\n", one->node,
                   one->address);
        else
            printf("  m%u at %s does not respond (%s)\n", one->node, one->address, why.text);
        (void)fflush(stdout);
        if (is_ours)
            answering = fmt("%s%sm%u", answering, *answering ? ", " : "", one->node);
    }
    if (*answering)
        die(EXIT_REFUSED,
            "nothing was changed: these metaservers of the cluster are still running: %s\n"
            "  if more than half are up, the cluster has a quorum and needs no recovery; "
            "see: cairn meta ls\n"
            "  if the others are permanently lost, stop all metaservers, and run this "
            "command on the one with the highest term (if equal, the highest log entry)",
            answering);
}

/* Refuses while a metaserver of a dev cluster has a process. ask_others would miss one that
 * hangs. */
static void refuse_running(const struct recovery *r)
{
    for (unsigned i = 0; r->is_dev && i < r->dev.meta_count; i++) {
        struct dev_daemon d = dev_daemon_at(&r->dev, DEV_META, i);
        pid_t pid = dev_daemon_pid(&r->dev, d);
        if (pid != 0)
            die(EXIT_REFUSED,
                "nothing was changed: m%u is still running (process %d)\n"
                "  if the quorum is permanently lost, stop it first: cairn dev kill --dir %s m%u",
                d.number, (int)pid, r->dev.dir, d.number);
    }
}

/* ---- confirmation ---- */

static void print_warning(const struct recover_survey *s)
{
    (void)fflush(stdout);
    fprintf(
        stderr,
        "\n"
        "WARNING: this creates a cluster with m%u as its only metaserver, from this one "
        "directory.\n"
        "  - Changes that only the other metaservers hold are LOST. Acknowledged changes, such as\n"
        "    new files, may be missing, and changes that were never acknowledged may appear.\n"
        "  - The other metaservers must NEVER start again with their old directories, because "
        "that\n"
        "    would cause a split brain. Remove those directories, or make sure that nothing "
        "starts\n"
        "    them. A server that does not respond may still be running behind a network "
        "partition.\n"
        "  - Start all remaining chunkservers. Their disks show which files have changed since.\n"
        "  - You can undo this only with a copy of the directory. Make that copy first.\n"
        "  If the other metaservers can still come back, wait for them instead.\n"
        "\n",
        s->node);
}

static void ask_confirmation(const struct recover_survey *s)
{
    char typed[128] = "";
    if (!isatty(STDIN_FILENO))
        die(EXIT_REFUSED, "nothing was changed: there is no terminal to ask for confirmation\n"
                          "  if you are sure, repeat the command with --yes-i-may-lose-data");
    fprintf(stderr, "Type yes, or the first 8 characters of the cluster's id (%.8s), to continue: ",
            s->cluster);
    if (!fgets(typed, sizeof typed, stdin))
        typed[0] = '\0';
    typed[strcspn(typed, "\r\n")] = '\0';
    if (!recover_is_confirmed(s, typed))
        die(EXIT_REFUSED, "nothing was changed: not confirmed");
}

/* ---- the recovery ---- */

/* Removes the other metaservers from a dev cluster, so that `cairn dev up` and `start all` never
 * start them again. */
static void forget_others(struct recovery *r)
{
    struct err_text why = {""};
    for (unsigned i = r->dev.meta_count; i-- > 0;) {
        unsigned number = r->dev.metas[i].number;
        if (number != r->daemon.number && dev_cluster_remove_meta(&r->dev, number, &why) != 0)
            die(EXIT_ERROR,
                "the recovery succeeded, but %s still lists m%u: %s\n  do not start that "
                "metaserver",
                r->dev.dir, number, why.text);
    }
    printf("%s now lists only m%u. Next steps:\n"
           "  cairn dev start --dir %s m%u\n"
           "  cairn dev add-meta --dir %s\n",
           r->dev.dir, r->daemon.number, r->dev.dir, r->daemon.number, r->dev.dir);
}

static void recover(struct recovery *r)
{
    struct output *output = run_daemon(r, true);
    if (!WIFEXITED(output->status) || WEXITSTATUS(output->status) != 0)
        die(EXIT_ERROR,
            "the recovery of m%u did not finish: %s\n"
            "  run the command again; or, to wait for the other metaservers "
            "instead, first restore your copy of the directory",
            r->found.node, last_error_of(output));
    restore_tell_next();
    if (r->is_dev)
        forget_others(r);
    else
        printf(
            "Also edit `peers` of m%u, and `metaservers` of all chunkservers and mounts, so that "
            "they list only this metaserver.\n",
            r->found.node);
}

/* ---- the command ---- */

static void find_metaserver(const struct arguments *a, struct recovery *r)
{
    const char *config = option_text(a, "config"), *dir = option_text(a, "dir");
    if (!config && !dir)
        dir = getenv("CAIRN_DEV");
    if (dir && !config && a->word_count == 1) {
        r->is_dev = true;
        r->dev = *dev_cluster_of(a);
        r->daemon = dev_server_named(&r->dev, DEV_META, a->words[0]);
        dev_daemon_config(&r->dev, r->daemon, r->config);
    } else if (config && !dir && a->word_count == 0) {
        if (access(config, R_OK) != 0)
            die(EXIT_NOT_FOUND, "%.180s: %s", config, strerror(errno));
        snprintf(r->config, sizeof r->config, "%s", config);
    } else {
        die(EXIT_USAGE, "specify the metaserver to recover\n"
                        "  try: --config /etc/cairn/metaserver.conf\n"
                        "  or, in a dev cluster: --dir DIRECTORY m3");
    }
}

static int run_meta_recover(const struct arguments *a)
{
    struct recovery *r = scratch(sizeof *r);
    if (!option_given(a, "force-new-cluster"))
        die(EXIT_USAGE,
            "--force-new-cluster is required; use it only when the quorum is permanently lost\n"
            "  to replace a metaserver in a working cluster, use cairn meta remove and cairn meta "
            "add");
    r->ask = option_text(a, "ask");
    r->allows_silent = option_given(a, "allow-silent");
    find_metaserver(a, r);
    refuse_running(r);
    survey_directory(r);
    print_found(&r->found);
    ask_others(&r->found);
    print_warning(&r->found);
    /* This step needs more than the usual "y" or --yes. */
    if (option_given(a, "dry-run"))
        confirm_harm(CONSENT_DRY_RUN, "Changes that this metaserver lacks would be lost.");
    if (!option_given(a, "yes-i-may-lose-data"))
        ask_confirmation(&r->found);
    recover(r);
    return EXIT_GOOD;
}

const struct command command_meta_recover = {
    .name = "recover",
    .run = run_meta_recover,
    .usage = "--force-new-cluster (--config FILE | --dir DIRECTORY NODE)",
    .summary = "recover from permanent quorum loss, using one surviving metaserver",
    .harm = "lose recent changes",
    .examples = "cairn meta recover --force-new-cluster --config /etc/cairn/metaserver.conf\n"
                "cairn meta recover --force-new-cluster --dir ~/cairn-dev m3\n",
    .words_max = 1,
    .options = {{"force-new-cluster", 0, OPTION_SWITCH, NULL,
                 "required; changes that only the others hold are lost"},
                {"config", 0, OPTION_VALUE, "FILE", "configuration file of the stopped metaserver"},
                {"ask", 0, OPTION_VALUE, "HOST:PORT,...",
                 "addresses of chunkservers that have moved"},
                {"allow-silent", 0, OPTION_SWITCH, NULL,
                 "continue even if some disks do not respond"},
                DIRECTORY_OPTION,
                {"dry-run", 'n', OPTION_SWITCH, NULL, "only show what would be lost"},
                {"yes-i-may-lose-data", 0, OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};
