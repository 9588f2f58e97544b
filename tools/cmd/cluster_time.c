/* cairn cluster accept-time: ends the hold that follows a jump of the cluster time. */
#include <stdio.h>

#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

static int run_accept_time(const struct arguments *a)
{
    struct blocking_client *client = command_admin(a);
    struct err_text why = {""};
    struct msg_status_r s;
    int status = status_fetch(client, scratch_bytes(), &s, &why);
    if (status != 0)
        die_of(status, "cannot get the status of the cluster (%s)", why.text);

    char date[TEXT_SIZE];
    (void)date_text(s.time_ns, date);
    if (s.expiry_held_ms == 0)
        die(EXIT_NOTHING, "the cluster time is %s, and has not jumped", date);
    const char *harm =
        fmt("The cluster time is %s. Scheduled snapshots that are too old by this "
            "date will be deleted permanently, also those that a wrong clock has dated. "
            "Continue only if this date is right.",
            date);
    confirm_harm(consent_of(a), harm);

    status = admin_do(client, MESSAGE(note_set, .kind = NOTE_CLOCK), &why);
    if (status != 0)
        die_saying(status, "cannot accept the time: %s", why.text);
    (void)puts("The trash and old snapshots expire again.");
    return EXIT_GOOD;
}

const struct command command_cluster_accept_time = {
    .name = "accept-time",
    .run = run_accept_time,
    .usage = "[--yes] [--cluster X]",
    .summary = "confirm the date after all clocks have jumped, which clears CLOCK_JUMPED",
    .harm = "let snapshots and the trash expire",
    .examples = "sudo cairn cluster accept-time",
    .options = {OPTIONS_HARM, OPTION_CLUSTER},
};
