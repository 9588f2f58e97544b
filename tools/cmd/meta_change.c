/* cairn meta add, remove: their arguments. admin/requests/meta_change.h does the work. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/text/text.h"
#include "admin/requests/connect.h"
#include "admin/requests/member.h"
#include "admin/requests/meta_change.h"
#include "tools/cmd/commands.h"

enum {
    ADD_WAIT_S = 600, /* default; a checkpoint of ten million files takes some seconds */
};

/* "m4=host:port", "4=host:port". */
static bool parse_member(const char *word, uint32_t *ret_node, const char **ret_address)
{
    const char *digits = word + (word[0] == 'm');
    char *end;
    unsigned long node = strtoul(digits, &end, 10);
    if (end == digits || node == 0 || node > 1000 || (*end != '=' && *end != '\0'))
        return false;
    *ret_node = (uint32_t)node;
    *ret_address = *end ? end + 1 : end;
    return true;
}

static int run_meta_add(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct err_text why = {""};
    const char *address;
    uint32_t node;
    unsigned wait_s;
    if (option_number(a, "timeout", ADD_WAIT_S, 1, 86400, &wait_s, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    if (!parse_member(a->words[0], &node, &address) || !strchr(address, ':'))
        return complain_text(EXIT_USAGE,
                             "'%.60s' is not NUMBER=host:port\n  try: cairn meta add "
                             "4=10.0.0.4:7001",
                             a->words[0]);
    int code = cluster_of(a, cluster);
    return code == EXIT_GOOD ? meta_add(cluster, node, address, wait_s, KEPT_BY_OPERATOR) : code;
}

const struct command command_meta_add = {
    .name = "add",
    .run = run_meta_add,
    .usage = "NUMBER=HOST:PORT [--timeout SECONDS]",
    .summary = "add a metaserver that was started with join = yes; wait until it votes",
    .examples = "cairn meta add 4=10.0.0.4:7001 --cluster 10.0.0.1:7001\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"timeout", 't', OPTION_VALUE, "SECONDS", "seconds to wait (default 600)"}},
};

static int run_meta_remove(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct err_text why = {""};
    const char *rest;
    uint32_t node;
    unsigned wait_s;
    if (option_number(a, "timeout", REMOVE_WAIT_S, 1, 3600, &wait_s, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    if (!parse_member(a->words[0], &node, &rest) || *rest)
        return complain_text(EXIT_USAGE,
                             "'%.60s' is not the name of a metaserver\n"
                             "  try: cairn meta remove m2",
                             a->words[0]);
    int code = cluster_of(a, cluster);
    return code == EXIT_GOOD ? meta_remove(cluster, node, 0, wait_s, KEPT_BY_OPERATOR) : code;
}

const struct command command_meta_remove = {
    .name = "remove",
    .alias = "rm",
    .run = run_meta_remove,
    .usage = "NODE [--timeout SECONDS]",
    .summary = "remove a metaserver, running or not, even the leader",
    .examples = "cairn meta remove m2\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"timeout", 't', OPTION_VALUE, "SECONDS", "seconds to wait (default 30)"}},
};
