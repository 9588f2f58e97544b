/* cairn offsite done, off: tells the cluster about off-site backups, so that cairn health can warn
 * when one is overdue. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

/* The values of --except, as `omitted` of a note. A path in a mount becomes that in the cluster. */
static struct slice omissions_of(const struct arguments *a)
{
    struct bytes *list = scratch_bytes();
    struct place *place = scratch(sizeof *place);
    for (unsigned i = 0; i < a->repeated_count; i++) {
        const char *text = a->repeated[i].value;
        if (strncmp(text, "cairn:", strlen("cairn:")) == 0)
            text += strlen("cairn:");
        else if (text[0] == '/' && place_parse(text, place) == 0 && place->is_remote)
            text = place->path;
        size_t size = strlen(text);
        while (size > 1 && text[size - 1] == '/')
            size--;
        bytes_append(list, text, size);
        bytes_append(list, "\n", 1);
    }
    return bytes_slice(list);
}

static void set_offsite_note(const struct arguments *a, bool expects_more)
{
    struct blocking_client *admin = command_admin(a);
    struct err_text why = {""};
    char machine[TABLE_CELL_MAX] = "";
    (void)gethostname(machine, sizeof machine - 1);
    struct msg_note_set note = {.kind = NOTE_OFFSITE,
                                .count = expects_more,
                                .machine = slice_of(machine, strcspn(machine, ".")),
                                .omitted = omissions_of(a),
                                .lists_omissions = expects_more};
    int status = admin_do(admin, MESSAGE_OF(note_set, &note), &why);
    /* The list may be too long, and the cluster takes none until its upgrade is finished. A note
     * without the list says that it is not known what the backup has left out. */
    if (status == -ERR_NAME_TOO_LONG || status == -ERR_VERSION) {
        note.omitted = slice_of(NULL, 0);
        note.lists_omissions = false;
        status = admin_do(admin, MESSAGE_OF(note_set, &note), &why);
    }
    if (status != 0)
        die(exit_of(status), "cannot update the off-site backup status: %s", why.text);
}

static int run_done(const struct arguments *a)
{
    set_offsite_note(a, true);
    (void)puts("Recorded the off-site backup. cairn health warns unless the next one follows "
               "within two days.");
    return EXIT_GOOD;
}

static int run_off(const struct arguments *a)
{
    set_offsite_note(a, false);
    (void)puts("cairn health no longer expects off-site backups.");
    return EXIT_GOOD;
}

const struct command command_offsite_done = {
    .name = "done",
    .run = run_done,
    .usage = "[--except PATH]...",
    .summary = "record that an off-site backup has just finished",
    .examples = "sudo rsync -aHAX /mnt/cairn/ elsewhere:copy && sudo cairn offsite done",
    .options = {OPTION_CLUSTER,
                {"except", 0, OPTION_LIST, "PATH",
                 "a path in the cluster, or a pattern, that the backup leaves out"}},
};

const struct command command_offsite_off = {
    .name = "off",
    .run = run_off,
    .usage = "[--cluster X]",
    .summary = "stop expecting off-site backups, which clears the warning OFFSITE_OLD",
    .examples = "sudo cairn offsite off",
    .options = {OPTION_CLUSTER},
};
