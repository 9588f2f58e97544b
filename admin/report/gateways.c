/* The SMB and NFS gateways, and the lines of health about them (gateways.h).
 *
 * Each gateway regularly writes a *note* into the cluster's status, whose `count` is its state.
 * *Partners* are gateways with the same floating address: one serves it, and another stands by.
 * Health warns if an address is not served, or has no standby. */
#include "admin/report/gateways.h"

#include <string.h>

#include "admin/report/mirrors.h"
#include "common/base/escape.h"

#include "common/base/banned.h"

/* `scope` is 1 + the export of the gateway's key, or 0 if that is not known. Gateways of
 * different exports cannot serve the same files, even if they claim the same address. */
static bool are_partners(const struct gateway *one, const struct gateway *other)
{
    return strcmp(one->address, other->address) == 0 &&
           (one->scope == other->scope || one->scope == 0 || other->scope == 0);
}

/* True if a partner has claimed the address more recently. A gateway that dies cannot withdraw
 * its report that it is serving. */
static bool is_replaced(const struct gateways *all, const struct gateway *one)
{
    for (const struct gateway *other = all->items; other < all->items + all->count; other++)
        if (are_partners(one, other) && one->state == GATEWAY_SERVING &&
            other->state == GATEWAY_SERVING && other->age_ms < one->age_ms)
            return true;
    return false;
}

void gateways_of(const struct msg_status_r *s, struct gateways *ret_all)
{
    struct rec_note note;
    ret_all->count = 0;
    for (struct slice at = s->notes.raw;
         ret_all->count < GATEWAYS_MAX && rec_note_next(&at, &note);) {
        if (note.kind < NOTE_GATEWAY || note.kind >= NOTE_GATEWAY + GATEWAYS_MAX)
            continue;
        struct gateway *one = &ret_all->items[ret_all->count++];
        *one = (struct gateway){.state = (enum gateway_state)note.count,
                                .scope = note.scope,
                                .age_ms = health_note(s, (enum note_kind)note.kind).age_ms};
        (void)escape_text(note.machine, one->name, sizeof one->name);
        (void)escape_text(note.address, one->address, sizeof one->address);
    }
    for (struct gateway *one = ret_all->items; one < ret_all->items + ret_all->count; one++)
        one->is_silent = one->state != GATEWAY_STOPPED &&
                         (one->age_ms > GATEWAY_SILENT_MS || is_replaced(ret_all, one));
}

const char *gateway_state_name(enum gateway_state state)
{
    static const char *const names[GATEWAY_STATES_END] = {
        [GATEWAY_REMOVED] = "removed", [GATEWAY_SERVING] = "serving", [GATEWAY_STANDBY] = "standby",
        [GATEWAY_FAILED] = "failed",   [GATEWAY_STOPPED] = "stopped",
    };
    return (unsigned)state < GATEWAY_STATES_END ? names[state] : "unknown";
}

const char *gateway_condition(const struct gateway *one)
{
    return one->is_silent ? "silent" : gateway_state_name(one->state);
}

/* `first`: the first gateway of its address. */
static void judge_address(const struct gateways *all, const struct gateway *first,
                          struct health_report *r)
{
    const struct gateway *serving = NULL, *standby = NULL, *broken = NULL;
    char text[HEALTH_LINE_MAX];
    for (const struct gateway *one = first; one < all->items + all->count; one++) {
        if (!are_partners(one, first))
            continue;
        if (!one->is_silent && one->state == GATEWAY_SERVING)
            serving = one;
        else if (!one->is_silent && one->state == GATEWAY_STANDBY)
            standby = one;
        else if (!broken || one->age_ms < broken->age_ms)
            broken = one;
    }
    if (serving && standby)
        return;
    if (!serving)
        (void)snprintf(text, sizeof text,
                       "GATEWAY_DOWN  no gateway serves %.15s, so its SMB and NFS clients cannot "
                       "work; on each host in cairn gateway ls, see: journalctl -u cairn-gateway; "
                       "if a gateway no longer exists, run: cairn gateway forget NAME",
                       first->address);
    else if (broken)
        (void)snprintf(text, sizeof text,
                       "GATEWAY_ALONE  %.64s serves %.15s and cannot fail over, because the "
                       "gateway %.64s is not ready (%s); start that host, or see there: journalctl "
                       "-u cairn-gateway",
                       serving->name, first->address, broken->name, gateway_condition(broken));
    else
        (void)snprintf(text, sizeof text,
                       "GATEWAY_ALONE  %.64s serves %.15s and cannot fail over, because it has no "
                       "standby; run the same cairn-gateway setup command on a second host",
                       serving->name, first->address);
    health_insert(r, r->cluster_lines++, first->address, HEALTH_WARN, text);
}

void health_judge_gateways(const struct msg_status_r *s, struct health_report *r)
{
    struct gateways all;
    /* No gateway can serve a standby. Its notes are from the time when it was primary. */
    if (mirrors_site(s).role == SITE_STANDBY)
        return;
    gateways_of(s, &all);
    for (const struct gateway *one = all.items; one < all.items + all.count; one++) {
        const struct gateway *first = all.items;
        while (!are_partners(first, one))
            first++;
        if (first == one)
            judge_address(&all, one, r);
    }
}
