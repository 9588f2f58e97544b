/* cairn cluster accept-time: ends the hold that follows a jump of the cluster time. */
#include <stdio.h>
#include <time.h>

#include "tools/cli/confirm.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

static int accept_time(struct blocking_client *client, const struct msg_status_r *s, bool is_sure)
{
    char date[TEXT_SIZE];
    struct err_text why = {""};
    struct tm calendar;
    time_t now = (time_t)(s->time_ns / 1000000000);
    (void)strftime(date, sizeof date, "%Y-%m-%d %H:%M UTC", gmtime_r(&now, &calendar));
    if (s->expiry_held_ms == 0)
        return complain_text(EXIT_NOTHING, "the cluster time is %s, and has not jumped", date);
    (void)printf("The cluster time is %s. Scheduled snapshots that are too old by this "
                 "date will be deleted permanently, also those that a wrong clock has dated.\n",
                 date);
    int code = confirm_or_refuse(is_sure, "Is this date right?");
    if (code != EXIT_GOOD)
        return code;
    int status = admin_do(client, MESSAGE(note_set, .kind = NOTE_CLOCK), &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "cannot accept the time: %s",
                             why.text);
    (void)puts("The trash and old snapshots expire again.");
    return EXIT_GOOD;
}

static int run_accept_time(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *client;
    struct err_text why = {""};
    struct bytes bytes = {0};
    struct msg_status_r s;
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = status_fetch(client, &bytes, &s, &why);
    if (status == 0)
        code = accept_time(client, &s, option_given(a, "yes"));
    else
        code = complain(status, "cannot get the status of the cluster (%s)", why.text);
    bytes_release(&bytes);
    (void)blocking_stop(client);
    return code;
}

const struct command command_cluster_accept_time = {
    .name = "accept-time",
    .run = run_accept_time,
    .usage = "[--yes] [--cluster X]",
    .summary = "confirm the date after all clocks have jumped, which clears CLOCK_JUMPED",
    .examples = "sudo cairn cluster accept-time",
    .options = {{"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}, OPTION_CLUSTER},
};
