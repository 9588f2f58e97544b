/* cairn meta restore: has cairn-metaserver build its directory from a backup
 * (metaserver/backup/restore.c), and starts that metaserver. With --finish, it lets the restored
 * cluster delete chunks again. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/dev.h"
#include "tools/host/host.h"
#include "tools/host/join_line.h"
#include "tools/host/launch.h"

#include "common/base/banned.h"

#define HOST_CONFIG CLIENT_DIR_DEFAULT "/metaserver.conf"

/* Runs cairn-metaserver --restore, which prints its own findings and errors. Returns an exit code,
 * because the caller may have something to undo. */
static int run_daemon(const struct arguments *a, const char *config)
{
    char program[DEV_PATH_MAX + 64];
    const char *ask = option_text(a, "ask");
    int status = -1;
    dev_program_path(DEV_META, program);
    (void)fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        launch_forget_environment();
        (void)execlp(program, "cairn-metaserver", "--config", config, "--restore", a->words[0],
                     "--restore-ask", ask ? ask : "", "--restore-allow-silent",
                     option_given(a, "allow-silent") ? "yes" : "no", "--log-level", "error",
                     (char *)NULL);
        _exit(complain_text(EXIT_ERROR, "cannot run %s: %s", program, strerror(errno)));
    }
    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR)
        ;
    if (pid > 0 && WIFSIGNALED(status))
        return complain_text(EXIT_ERROR,
                             "the restore was ended by signal %d; run the command again",
                             WTERMSIG(status));
    return status == 0 ? EXIT_GOOD : complain_text(EXIT_REFUSED, "nothing was restored");
}

void restore_tell_next(void)
{
    (void)printf(
        "The cluster deletes no chunks until you run: cairn meta restore --finish\n"
        "Before that, check which files are lost: cairn damage ls\n"
        "That command also lists snapshots whose data was deleted by changes that are now lost.\n");
}

static void die_if_not_started(int status, const struct err_text *why)
{
    if (status != 0)
        die(EXIT_PARTIAL, "the metadata was restored, but the metaserver could not be started: %s",
            why->text);
}

/* ---- a dev cluster ---- */

static int restore_dev(const struct arguments *a)
{
    struct dev_cluster *c = dev_cluster_of(a);
    struct dev_daemon first = dev_daemon_at(c, DEV_META, 0);
    char config[DEV_PATH_MAX + 64];
    struct err_text why = {""};
    dev_daemon_config(c, first, config);
    exit_if_failed(run_daemon(a, config));
    while (c->meta_count > 1) /* `cairn dev up` must not bring the others back */
        die_if_not_started(dev_cluster_remove_meta(c, c->metas[1].number, &why), &why);
    die_if_not_started(dev_daemon_start(c, first, &why), &why);
    (void)printf("m%u is now the only metaserver. To add more: cairn dev add-meta --dir %s\n",
                 first.number, c->dir);
    restore_tell_next();
    return EXIT_GOOD;
}

/* ---- this machine ---- */

/* Writes the files for a server that had no metaserver. The configuration is last: it shows that
 * this was done. */
static void become_metaserver(const struct host *h)
{
    struct client_cluster own = {.count = 1};
    struct err_text why = {""};
    if (host_key(&own.key, &why) != 0 || !key_is_server(&own.key))
        die(EXIT_REFUSED,
            "this machine is not a server of a cluster; run the command on a server, or "
            "copy a server's key to " KEY_FILE_DEFAULT " first");
    host_at(h, HOST_META_PORT, own.address[0]);
    die_if_error(host_take_key(h, &own.key, &why), &why);
    die_if_error(host_write_list(h, &own, &why), &why);
    die_if_error(host_write_meta(h, 1, true, &why), &why);
}

/* Only the daemon can check a backup, and it needs those files. `before`: the earlier list. */
static void undo_metaserver(const struct host *h, const struct client_cluster *before)
{
    if (unlink(HOST_CONFIG) != 0 ||
        (before->count > 0 && host_write_list(h, before, &(struct err_text){""}) != 0))
        command_note_change();
}

static int print_join_line(void)
{
    struct client_cluster cluster;
    struct err_text why = {""};
    die_if_not_started(cluster_fetch_addresses(CLIENT_DIR_DEFAULT, &cluster, &why), &why);
    cluster.count = 1; /* only the restored metaserver */
    return join_line_print(&cluster, NULL, NULL, false);
}

static int restore_host(const struct arguments *a)
{
    struct host h = {.is_metadata_only = host_is_metadata_only()};
    struct err_text why = {""};
    (void)umask(022); /* the daemons are another user, and read what is made here */
    struct client_cluster before = {.count = 0};
    bool is_new = !host_has_cluster();
    (void)client_cluster_parse(CLIENT_DIR_DEFAULT, &before, NULL);
    die_if_error(host_find(option_text(a, "address"), NULL, &h, &why), &why);
    if (is_new)
        become_metaserver(&h);
    int code = run_daemon(a, HOST_CONFIG);
    if (code == EXIT_REFUSED && is_new)
        undo_metaserver(&h, &before);
    exit_if_failed(code);
    die_if_not_started(host_start(&h, DEV_META, &why), &why);
    restore_tell_next();
    return print_join_line();
}

/* ---- the command ---- */

static int finish_restore(const struct arguments *a)
{
    struct blocking_client *client = command_admin(a);
    struct msg_status_r s;
    struct err_text why = {""};
    int status = status_fetch(client, scratch_bytes(), &s, &why);
    if (status == 0 && s.is_rolled_back && s.holds_deletes)
        die(EXIT_REFUSED, "refused: the metaservers were rolled back, not restored\n"
                          "  restore the newest backup from before the rollback\n"
                          "  to keep the old state, stop the metaservers, and run: "
                          "cairn meta recover --force-new-cluster");
    if (status == 0)
        status = admin_do(client, MESSAGE(config_set, .name = slice_str("hold_deletes")), &why);
    if (status != 0)
        die_of(status, "chunk deletion is still suspended (%s)", why.text);
    (void)printf("Chunk deletion has resumed. Chunks that belong to no file are deleted within two "
                 "hours.\n");
    return EXIT_GOOD;
}

static int run_meta_restore(const struct arguments *a)
{
    const char *config = option_text(a, "config");
    if (option_given(a, "finish") == (a->word_count == 1))
        die(EXIT_USAGE,
            "specify either a backup file or --finish\n  try: cairn meta restore --help");
    if (a->word_count == 0)
        return finish_restore(a);
    die_if_idle(a, "cluster", "without --finish");
    if (!config)
        return option_given(a, "dir") || getenv("CAIRN_DEV") ? restore_dev(a) : restore_host(a);
    exit_if_failed(run_daemon(a, config));
    (void)printf("Start this metaserver. Then add the others, with new numbers and empty "
                 "directories: cairn meta add\n");
    restore_tell_next();
    return EXIT_GOOD;
}

const struct command command_meta_restore = {
    .name = "restore",
    .run = run_meta_restore,
    .usage =
        "FILE [--ask HOST:PORT,...] [--allow-silent] [--config FILE | --dir DIRECTORY] | --finish",
    .conflicts = {{"finish", "ask allow-silent address config"},
                  {"config", "dir address"},
                  {"dir", "address"}},
    .summary = "restore the metadata from a backup after all metaservers were lost",
    .examples = "sudo cairn meta restore /var/lib/cairn/backups/FILE\n"
                "sudo cairn meta restore --finish\n",
    .words_max = 1,
    .options = {{"finish", 0, OPTION_SWITCH, NULL, "let the restored cluster delete chunks again"},
                {"ask", 0, OPTION_VALUE, "HOST:PORT,...",
                 "addresses of chunkservers that have moved since the backup"},
                {"allow-silent", 0, OPTION_SWITCH, NULL,
                 "continue even if some disks do not respond"},
                {"address", 0, OPTION_VALUE, "HOST",
                 "address of this machine, if it had no metaserver"},
                {"config", 0, OPTION_VALUE, "FILE",
                 "configuration of a metaserver that was set up by hand"},
                DIRECTORY_OPTION,
                OPTION_CLUSTER},
};
