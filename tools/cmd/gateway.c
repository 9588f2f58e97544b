/* cairn gateway ls, forget, report: show and change what the cluster knows about the hosts that run
 * cairn-gateway. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "admin/report/gateways.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

static const struct gateways *fetch_gateways(struct blocking_client *client)
{
    struct gateways *all = scratch(sizeof *all);
    struct msg_status_r s;
    struct err_text why = {""};
    die_if_error(status_fetch(client, scratch_bytes(), &s, &why), &why);
    gateways_of(&s, all);
    return all;
}

/* ---- ls ---- */

static void print_json(const struct gateways *all)
{
    json_t *list = json_array();
    for (const struct gateway *one = all->items; one < all->items + all->count; one++)
        (void)json_array_append_new(
            list, json_pack("{s:o s:o s:s s:o}", "name", json_of_text(one->name), "address",
                            json_of_text(one->address), "state", gateway_condition(one),
                            "report_age_ms", json_of_number(one->age_ms)));
    json_print(json_pack("{s:o}", "gateways", list));
}

static void print_table(const struct gateways *all)
{
    struct text_table *table = scratch_table(NULL);
    for (const struct gateway *one = all->items; one < all->items + all->count; one++)
        TABLE_ROW(table, {"GATEWAY", one->name}, {"ADDRESS", one->address},
                  {"STATE", gateway_condition(one)}, {"REPORT_AGE", fmt_duration(one->age_ms)});
    if (all->count > 0)
        text_table_print(table);
    else
        (void)puts("No gateway is listed. On a host that is confined to an export, the list is "
                   "always empty.");
}

static int run_ls(const struct arguments *a)
{
    (a->is_json ? print_json : print_table)(fetch_gateways(command_admin(a)));
    return EXIT_GOOD;
}

const struct command command_gateway_ls = {
    .name = "ls",
    .run = run_ls,
    .usage = "[--cluster X] [-o json]",
    .summary = "list the gateways, and show which one serves each floating address",
    .examples = "sudo cairn gateway ls",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

/* ---- forget ---- */

static bool is_listed(const struct gateways *all, const char *name)
{
    for (const struct gateway *one = all->items; one < all->items + all->count; one++)
        if (strcmp(one->name, name) == 0)
            return true;
    return false;
}

static int run_forget(const struct arguments *a)
{
    struct blocking_client *client = command_admin(a);
    const char *name = a->words[0];
    struct err_text why = {""};
    if (!is_listed(fetch_gateways(client), name))
        die(EXIT_NOT_FOUND, "%.64s is not a gateway; on a server, see: cairn gateway ls", name);
    int status = admin_do(
        client,
        MESSAGE(gateway_set, .name = slice_str(name), .is_other = 1, .state = GATEWAY_REMOVED),
        &why);
    die_if_error(status, &why);
    (void)printf("cairn health no longer expects the gateway %s.\n", name);
    return EXIT_GOOD;
}

const struct command command_gateway_forget = {
    .name = "forget",
    .run = run_forget,
    .usage = "NAME [--cluster X]",
    .summary = "remove a gateway that no longer exists from the list",
    .examples = "sudo cairn gateway forget g2",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER},
};

/* ---- report ---- */

static int run_report(const struct arguments *a)
{
    struct err_text why = {""};
    char machine[TABLE_CELL_MAX] = "";
    uint8_t state = 0;
    while (state < GATEWAY_STATES_END &&
           strcmp(gateway_state_name((enum gateway_state)state), a->words[1]) != 0)
        state++;
    if (state == GATEWAY_STATES_END)
        die(EXIT_USAGE, "the state must be serving, standby, failed, stopped or removed");
    (void)gethostname(machine, sizeof machine - 1);
    int status = admin_do(command_admin(a),
                          MESSAGE(gateway_set, .name = slice_of(machine, strcspn(machine, ".")),
                                  .state = state, .address = slice_str(a->words[0])),
                          &why);
    if (status == -ERR_INVALID)
        (void)err_set(ERR_INVALID, &why, "%.40s is not an IPv4 address", a->words[0]);
    if (status == -ERR_LIMIT)
        (void)err_set(ERR_LIMIT, &why,
                      "the cluster already lists %d gateways; remove one with: cairn gateway "
                      "forget NAME",
                      GATEWAYS_MAX);
    if (status != 0)
        die_saying(status, "cannot report the state of this gateway: %s", why.text);
    return EXIT_GOOD;
}

const struct command command_gateway_report = {
    .name = "report",
    .run = run_report,
    .usage = "ADDRESS STATE [--cluster X]",
    .summary = "record the state of this gateway; cairn-gateway does this for you",
    .examples = "sudo cairn gateway report 10.0.0.100 standby",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER},
};
