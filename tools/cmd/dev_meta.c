/* cairn dev add-meta, remove-meta: add or remove a metaserver while the cluster runs. */
#include <signal.h>
#include <unistd.h>

#include "admin/requests/meta_change.h"
#include "tools/cli/scratch.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/dev.h"

enum {
    CHANGE_LIMIT_S = 60,
    STOP_LIMIT_MS = 20000,
    LEARN_S = 5, /* clients and chunkservers ask for the list every 3 s */
};

static int run_dev_add_meta(const struct arguments *a)
{
    struct dev_cluster *c = dev_cluster_of(a);
    struct dev_daemon d;
    struct err_text why = {""};
    char address[64];
    die_if_error(dev_cluster_add_meta(c, &d, &why), &why);
    command_note_change();
    die_if_error(dev_daemon_start(c, d, &why), &why);
    dev_daemon_address(c, d, address, sizeof address);
    return meta_add(c->dir, d.number, address, CHANGE_LIMIT_S, KEPT_BY_COMMAND);
}

const struct command command_dev_add_meta = {
    .name = "add-meta",
    .run = run_dev_add_meta,
    .usage = "--dir DIRECTORY",
    .summary = "add a metaserver to the running cluster",
    .examples = "cairn dev add-meta --dir ~/cairn-dev",
    .options = {DIRECTORY_OPTION},
};

static int run_dev_remove_meta(const struct arguments *a)
{
    struct dev_cluster *c = dev_cluster_of(a);
    struct dev_daemon d = dev_server_named(c, DEV_META, a->words[0]);
    struct err_text why = {""};
    int code = meta_remove(c->dir, d.number, 0, CHANGE_LIMIT_S, KEPT_BY_COMMAND);
    /* Not found: an earlier run was interrupted after the removal. */
    if (code != EXIT_NOT_FOUND)
        exit_if_failed(code);
    /* A client may know only this metaserver. Let it run until all have learned the new list from
     * it. */
    if (dev_daemon_pid(c, d) != 0)
        (void)sleep(LEARN_S);
    die_if_error(dev_daemon_stop(c, d, SIGTERM, STOP_LIMIT_MS, &why), &why);
    die_if_error(dev_cluster_remove_meta(c, d.number, &why), &why);
    return EXIT_GOOD;
}

const struct command command_dev_remove_meta = {
    .name = "remove-meta",
    .run = run_dev_remove_meta,
    .usage = "--dir DIRECTORY NAME",
    .summary = "remove a metaserver from the cluster and stop it",
    .examples = "cairn dev remove-meta --dir ~/cairn-dev m2",
    .words_min = 1,
    .words_max = 1,
    .options = {DIRECTORY_OPTION},
};
