/* Lists the *duties* that end when machines leave the cluster (duties.h): the off-site backup,
 * the sending of alerts, the dashboard (`page` in the code), and mounts.
 *
 * The cluster knows a duty only by a host name or an address: from a *note* in the status, which
 * records when a periodic duty was last done, from the name of a dashboard's key, or from a
 * session. These are compared with the names and addresses of the machines in `set`. */
#include "admin/report/duties.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/escape.h"
#include "admin/text/text.h"
#include "admin/requests/voter_plan.h"
#include "admin/report/clients.h"
#include "admin/report/senders.h"
#include "admin/report/sessions.h"

#include "common/base/banned.h"

static void __attribute__((format(printf, 2, 3))) add(struct bytes *text, const char *format, ...)
{
    char line[6 * TABLE_CELL_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    bytes_append(text, line, strlen(line));
}

static bool has_name(const struct msg_status_r *s, const struct target_set *set, struct slice name)
{
    struct rec_target_status t;
    struct rec_meta_status m;
    char own[TARGET_NAME_MAX];
    for (unsigned i = 0; i < set->count; i++)
        if (target_find(s, set->refs[i].target, &t) &&
            slice_equal(name, slice_str(server_name(s, &t, own))))
            return true;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (target_set_has_meta(set, m.node) && slice_equal(name, m.machine))
            return true;
    return false;
}

static bool has_address(const struct msg_status_r *s, const struct target_set *set,
                        struct slice address)
{
    struct rec_target_status t;
    struct rec_meta_status m;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (target_set_has_meta(set, m.node) && is_one_machine(m.address, address))
            return true;
    return targets_find_at(s, set, address, &t);
}

static void add_offsite(const struct msg_status_r *s, const struct target_set *set,
                        struct bytes *text)
{
    struct rec_note note;
    char name[TABLE_CELL_MAX];
    for (struct slice at = s->notes.raw; rec_note_next(&at, &note);)
        /* A count of 0 means that the backup was turned off. A note without a machine may be
         * from any. */
        if (note.kind == NOTE_OFFSITE && note.count > 0 &&
            (note.machine.size == 0 || has_name(s, set, note.machine)))
            add(text,
                "  the off-site backup, %s%s: move /etc/cairn/offsite.env to another server, "
                "and enable cairn-offsite.timer there\n",
                note.machine.size ? "made by " : "if it runs there",
                escape_text(note.machine, name, sizeof name));
}

static void add_senders(const struct msg_status_r *s, const struct target_set *set,
                        struct bytes *text)
{
    struct sender_notes all = senders_of(s);
    for (const struct sender_note *one = all.items; one < all.items + all.count; one++)
        if (has_name(s, set, slice_str(one->name)))
            add(text,
                "  the alerts that %s sends: run cairn alert set on another server, and cairn "
                "alert off on %s\n",
                one->name, one->name);
}

static void add_pages(const struct msg_status_r *s, const struct target_set *set,
                      struct slice clients, struct bytes *text)
{
    struct rec_client_info c;
    char name[TABLE_CELL_MAX];
    size_t size = strlen(PAGE_KEY);
    while (rec_client_info_next(&clients, &c))
        if (client_is_page(&c) &&
            has_name(s, set, slice_of(c.name.data + size, c.name.size - size)))
            add(text,
                "  the dashboard and the metrics: enable cairn-web on another server; then: cairn "
                "client rm %s\n",
                escape_text(c.name, name, sizeof name));
}

static void add_mounts(const struct msg_status_r *s, const struct target_set *set,
                       struct slice sessions, struct bytes *text)
{
    struct rec_session_info one;
    char label[TABLE_CELL_MAX];
    while (rec_session_info_next(&sessions, &one))
        if (one.mount.size > 0 && (has_address(s, set, one.address) || has_name(s, set, one.name)))
            add(text, "  the mount %s, and any gateway that uses it: unmount it first\n",
                session_label(&one, label));
}

int duties_describe(struct blocking_client *b, const struct msg_status_r *s,
                    const struct target_set *set, struct bytes *text, struct err_text *why)
{
    struct bytes bytes = {0};
    struct msg_client_list_r known;
    struct msg_session_list_r list;
    add_offsite(s, set, text);
    add_senders(s, set, text);
    int status = admin_ask(b, MESSAGE(client_list), MSG_client_list_r, &bytes, why);
    if (status == 0)
        status = decode_client_list_r(bytes_slice(&bytes), &known);
    if (status == 0) {
        add_pages(s, set, known.clients.raw, text);
        status = admin_sessions(b, &bytes, &list, why);
    }
    if (status == 0)
        add_mounts(s, set, list.sessions.raw, text);
    bytes_release(&bytes);
    return status;
}
