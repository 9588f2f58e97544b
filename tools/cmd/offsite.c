/* cairn offsite: tells the cluster about copies of its files elsewhere, so that health can miss
 * one. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

static int record(const struct arguments *a, bool expects_more)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *client;
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &client);
    if (code != EXIT_GOOD)
        return code;
    char machine[TABLE_CELL_MAX] = "";
    (void)gethostname(machine, sizeof machine - 1);
    int status = admin_do(client,
                          MESSAGE(note_set, .kind = NOTE_OFFSITE, .count = expects_more,
                                  .machine = slice_of(machine, strcspn(machine, "."))),
                          &why);
    (void)blocking_stop(client);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status),
                             "cannot update the off-site backup status: %s", why.text);
    (void)puts(expects_more ? "Recorded the off-site backup. cairn health warns unless the next "
                              "one follows within two days."
                            : "cairn health no longer expects off-site backups.");
    return EXIT_GOOD;
}

static int run_done(const struct arguments *a)
{
    return record(a, true);
}

static int run_off(const struct arguments *a)
{
    return record(a, false);
}

const struct command command_offsite_done = {
    .name = "done",
    .run = run_done,
    .usage = "[--cluster X]",
    .summary = "record that an off-site backup of all files has just finished",
    .examples = "sudo rsync -aHAX /mnt/cairn/ elsewhere:copy && sudo cairn offsite done",
    .options = {OPTION_CLUSTER},
};

const struct command command_offsite_off = {
    .name = "off",
    .run = run_off,
    .usage = "[--cluster X]",
    .summary = "stop expecting off-site backups, which clears the warning OFFSITE_OLD",
    .examples = "sudo cairn offsite off",
    .options = {OPTION_CLUSTER},
};
