/* Reports fault tolerance; see tolerances.h. */
#include "admin/report/tolerances.h"

#include <stdlib.h>

#include "common/base/tolerance.h"
#include "common/base/xalloc.h"
#include "admin/requests/targets.h"

#include "common/base/banned.h"

static struct tolerance_text text_of(const struct msg_status_r *s, uint32_t packed)
{
    return tolerance_text(tolerance_unpack(packed), s->rack_count, s->zone_count);
}

/* The index of a bundle has one more replica than the code has parity parts. */
bool tolerances_hold_indexes(const struct msg_status_r *s, uint8_t layout)
{
    struct rec_table_tolerance t;
    for (struct slice at = s->tolerances.raw; rec_table_tolerance_next(&at, &t);)
        if (layout_is_cold(t.layout) &&
            layout == layout_of(layout_class(t.layout), layout_parity(t.layout) + 1u))
            return true;
    return false;
}

void tolerances_print(FILE *out, const struct msg_status_r *s)
{
    const char *head = "survives";
    struct rec_table_tolerance t;
    for (struct slice at = s->tolerances.raw; rec_table_tolerance_next(&at, &t); head = "") {
        (void)fprintf(out, "%-8s %s: ", head, layout_text(t.layout).text);
        if (tolerance_unpack(t.now).of[DOMAIN_DISK] < 0)
            (void)fprintf(out, "partly unavailable");
        else if (tolerance_unpack(t.now).of[DOMAIN_DISK] == 0)
            (void)fprintf(out, "no failure (no redundancy)");
        else
            (void)fprintf(out, "the loss of %s", text_of(s, t.now).text);
        if (t.now != t.placed)
            (void)fprintf(out, " (when not degraded: %s)", text_of(s, t.placed).text);
        if (tolerances_hold_indexes(s, t.layout))
            (void)fputs("; also used for the indexes of packed cold files", out);
        (void)fputc('\n', out);
    }
}

static json_t *tolerance_json(uint32_t packed)
{
    struct tolerance t = tolerance_unpack(packed);
    return json_pack("{s:i s:i s:i s:i}", "disks", t.of[DOMAIN_DISK], "servers",
                     t.of[DOMAIN_SERVER], "racks", t.of[DOMAIN_RACK], "zones", t.of[DOMAIN_ZONE]);
}

json_t *tolerances_json(const struct msg_status_r *s)
{
    json_t *layouts = json_array();
    struct rec_table_tolerance t;
    for (struct slice at = s->tolerances.raw; rec_table_tolerance_next(&at, &t);)
        json_array_append_new(
            layouts, json_pack("{s:s s:o s:o s:o}", "layout", layout_text(t.layout).text, "now",
                               tolerance_json(t.now), "placed", tolerance_json(t.placed), "wanted",
                               tolerance_json(t.wanted)));
    return json_pack("{s:I s:I s:o}", "racks", (json_int_t)s->rack_count, "zones",
                     (json_int_t)s->zone_count, "layouts", layouts);
}

/* The leader places copies by the option `host`, and believes it. Addresses show two mistakes: one
 * value on all machines, and two values on one. A cluster on a single machine has no better
 * choice. */
static void judge_hosts(const struct msg_status_r *s, struct health_report *r)
{
    struct seat {
        struct slice machine, host;
    } *seats = xcalloc(s->targets.count + 1, sizeof *seats);
    struct rec_target_status t;
    struct slice split = slice_of(NULL, 0); /* a machine with two values */
    unsigned count = 0;
    bool has_two_machines = false, has_two_hosts = false;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);) {
        struct seat seat = {machine_of(t.address), t.host};
        /* The address of an absent target may belong to another machine by now. */
        if (t.state != TARGET_UP || seat.machine.size == 0 || seat.host.size == 0)
            continue;
        for (unsigned i = 0; i < count; i++)
            if (slice_equal(seats[i].machine, seat.machine) &&
                !slice_equal(seats[i].host, seat.host))
                split = seat.machine;
        seats[count++] = seat;
        has_two_machines |= !slice_equal(seats[0].machine, seat.machine);
        has_two_hosts |= !slice_equal(seats[0].host, seat.host);
    }
    free(seats);
    if (!has_two_machines || (has_two_hosts && split.size == 0))
        return;
    char text[HEALTH_LINE_MAX];
    if (has_two_hosts)
        (void)snprintf(text, sizeof text,
                       "TOO_NEAR  the chunkservers at %.*s have different values of the option "
                       "host, so that machine can get all copies of a file; give them the same "
                       "value in chunkserver.conf, and restart them",
                       (int)split.size, (const char *)split.data);
    else
        (void)snprintf(text, sizeof text,
                       "TOO_NEAR  all chunkservers have the same value of the option host, so one "
                       "machine can get all copies of a file; give each machine its own value in "
                       "chunkserver.conf, and restart the chunkservers one at a time");
    health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
}

/* Disks that are down have lines of their own, so this one judges only the placement. */
void health_judge_tolerances(const struct msg_status_r *s, struct health_report *r)
{
    char text[HEALTH_LINE_MAX];
    struct rec_table_tolerance t;
    judge_hosts(s, r);
    for (struct slice at = s->tolerances.raw; rec_table_tolerance_next(&at, &t);) {
        if (!tolerance_is_below(tolerance_unpack(t.placed), tolerance_unpack(t.wanted)))
            continue;
        (void)snprintf(text, sizeof text,
                       "LOW_TOLERANCE  cold files with %s survive the loss of %s, but their cold "
                       "rule requires that they survive the loss of %s, as replicas would; add "
                       "servers, or set the rule again with another code or with --force; to find "
                       "the directory, run: cairn storage ls",
                       layout_text(t.layout).text, text_of(s, t.placed).text,
                       text_of(s, t.wanted).text);
        health_insert(r, r->cluster_lines++, "", HEALTH_WARN, text);
        return;
    }
}
