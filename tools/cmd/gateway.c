/* cairn gateway: what the cluster knows about the hosts that run cairn-gateway. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "tools/cmd/commands.h"
#include "admin/report/gateways.h"

#include "common/base/banned.h"

static int connect_by_options(const struct arguments *a, struct blocking_client **ret_client)
{
    char cluster[CLUSTER_TEXT_MAX];
    int code = cluster_of(a, cluster);
    return code == EXIT_GOOD ? connect_admin(cluster, ret_client) : code;
}

static int fetch(struct blocking_client *client, struct gateways *ret_all, struct err_text *why)
{
    struct bytes bytes = {0};
    struct msg_status_r s;
    int status = status_fetch(client, &bytes, &s, why);
    if (status == 0)
        gateways_of(&s, ret_all);
    bytes_release(&bytes);
    return status;
}

/* ---- ls ---- */

static void print_table(const struct gateways *all)
{
    struct text_table table;
    char age[TEXT_SIZE];
    text_table_init(&table, 4);
    text_table_row(&table, (const char *[]){"GATEWAY", "ADDRESS", "STATE", "REPORT_AGE"});
    for (const struct gateway *one = all->items; one < all->items + all->count; one++)
        text_table_row(&table, (const char *[]){one->name, one->address, gateway_condition(one),
                                                text_duration(one->age_ms, age)});
    text_table_print(&table);
    text_table_release(&table);
}

static int run_ls(const struct arguments *a)
{
    struct blocking_client *client;
    struct gateways all;
    struct err_text why = {""};
    int code = connect_by_options(a, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = fetch(client, &all, &why);
    (void)blocking_stop(client);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    if (all.count > 0)
        print_table(&all);
    else
        (void)puts("No gateway is listed. On a host that is confined to an export, the list is "
                   "always empty.");
    return EXIT_GOOD;
}

const struct command command_gateway_ls = {
    .name = "ls",
    .run = run_ls,
    .usage = "[--cluster X]",
    .summary = "list the gateways, and show which one serves each floating address",
    .examples = "sudo cairn gateway ls",
    .options = {OPTION_CLUSTER},
};

/* ---- forget ---- */

static int forget(struct blocking_client *client, const char *name, struct err_text *why)
{
    struct gateways all;
    int status = fetch(client, &all, why);
    if (status != 0)
        return status;
    for (const struct gateway *one = all.items; one < all.items + all.count; one++)
        if (strcmp(one->name, name) == 0)
            return admin_do(client,
                            MESSAGE(gateway_set, .name = slice_str(name), .is_other = 1,
                                    .state = GATEWAY_REMOVED),
                            why);
    return err_set(ERR_NO_ENTRY, why, "%.64s is not a gateway; on a server, see: cairn gateway ls",
                   name);
}

static int run_forget(const struct arguments *a)
{
    struct blocking_client *client;
    struct err_text why = {""};
    int code = connect_by_options(a, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = forget(client, a->words[0], &why);
    (void)blocking_stop(client);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    (void)printf("cairn health no longer expects the gateway %s.\n", a->words[0]);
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
    struct blocking_client *client;
    struct err_text why = {""};
    char machine[TABLE_CELL_MAX] = "";
    uint8_t state = 0;
    while (state < GATEWAY_STATES_END &&
           strcmp(gateway_state_name((enum gateway_state)state), a->words[1]) != 0)
        state++;
    if (state == GATEWAY_STATES_END)
        return complain_text(EXIT_USAGE,
                             "the state must be serving, standby, failed, stopped or removed");
    int code = connect_by_options(a, &client);
    if (code != EXIT_GOOD)
        return code;
    (void)gethostname(machine, sizeof machine - 1);
    int status = admin_do(client,
                          MESSAGE(gateway_set, .name = slice_of(machine, strcspn(machine, ".")),
                                  .state = state, .address = slice_str(a->words[0])),
                          &why);
    (void)blocking_stop(client);
    if (status == -ERR_INVALID)
        (void)err_set(ERR_INVALID, &why, "%.40s is not an IPv4 address", a->words[0]);
    if (status == -ERR_LIMIT)
        (void)err_set(ERR_LIMIT, &why,
                      "the cluster already lists %d gateways; remove one with: cairn gateway "
                      "forget NAME",
                      GATEWAYS_MAX);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status),
                             "cannot report the state of this gateway: %s", why.text);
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
