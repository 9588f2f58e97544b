/* The machines that send alerts, and the lines of health about them (senders.h). Each sender
 * regularly renews a *note* in the cluster's status. The note's kind is NOTE_SENDER + the
 * sender's place, and its `count` is the sender's state. */
#include "admin/report/senders.h"

#include <string.h>

#include "common/base/escape.h"
#include "admin/text/json.h"
#include "admin/text/text.h"

#include "common/base/banned.h"

struct sender_notes senders_of(const struct msg_status_r *s)
{
    struct sender_notes all = {.count = 0};
    for (unsigned place = 0; place < SENDERS_MAX; place++) {
        struct health_note note = health_note(s, (enum note_kind)(NOTE_SENDER + place));
        if (!note.is_written || note.count == SENDER_OFF)
            continue;
        struct sender_note *one = &all.items[all.count++];
        *one = (struct sender_note){.place = place,
                                    .fails = note.count == SENDER_FAILS,
                                    .is_silent = note.age_ms > SENDER_SILENT_MS,
                                    .age_ms = note.age_ms};
        (void)escape_text(note.machine, one->name, sizeof one->name);
    }
    return all;
}

const struct sender_note *senders_find(const struct sender_notes *all, const char *name)
{
    for (unsigned i = 0; i < all->count; i++)
        if (strcmp(all->items[i].name, name) == 0)
            return &all->items[i];
    return NULL;
}

static const char *state_name(const struct sender_note *one)
{
    return one->is_silent ? "silent" : one->fails ? "fails" : "works";
}

const char *senders_text(const struct msg_status_r *s, char ret_text[SENDERS_TEXT_SIZE])
{
    struct sender_notes all = senders_of(s);
    size_t size = 0;
    ret_text[0] = '\0';
    for (const struct sender_note *one = all.items; one < all.items + all.count; one++) {
        size += (size_t)snprintf(ret_text + size, SENDERS_TEXT_SIZE - size, "%s%s",
                                 size ? ", " : "", one->name);
        if (one->is_silent || one->fails)
            size += (size_t)snprintf(ret_text + size, SENDERS_TEXT_SIZE - size, " (%s)",
                                     state_name(one));
    }
    return ret_text;
}

json_t *senders_json(const struct msg_status_r *s)
{
    struct sender_notes all = senders_of(s);
    json_t *list = json_array();
    for (const struct sender_note *one = all.items; one < all.items + all.count; one++)
        json_array_append_new(list, json_pack("{s:o s:s}", "machine", json_of_text(one->name),
                                              "state", state_name(one)));
    return list;
}

void health_judge_senders(const struct msg_status_r *s, struct health_report *r)
{
    struct sender_notes all = senders_of(s);
    char text[HEALTH_LINE_MAX], age[TEXT_SIZE];
    for (const struct sender_note *one = all.items; one < all.items + all.count; one++) {
        if (one->is_silent)
            (void)snprintf(
                text, sizeof text,
                "ALERT_SILENT  %s is not sending alerts; its service was last seen %s ago; start "
                "cairn-alert on that machine; or remove the sender with: sudo cairn alert off %s",
                one->name, text_duration(one->age_ms, age), one->name);
        else if (one->fails)
            (void)snprintf(text, sizeof text,
                           "ALERT_FAILED  %s could not send an alert, and keeps retrying; to see "
                           "why, run on that machine: sudo cairn alert ls",
                           one->name);
        else
            continue;
        health_insert(r, r->cluster_lines++, one->name, HEALTH_WARN, text);
    }
}
