/* cairn meta add, remove: their arguments. admin/requests/meta_change.h does the work. */
#include <stdlib.h>
#include <string.h>

#include "admin/requests/meta_change.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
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
    unsigned wait_s = option_number_or_die(a, "timeout", ADD_WAIT_S, 1, 86400);
    const char *address;
    uint32_t node;
    if (!parse_member(a->words[0], &node, &address) || !strchr(address, ':'))
        die(EXIT_USAGE, "'%.60s' is not NUMBER=host:port\n  try: cairn meta add 4=10.0.0.4:7001",
            a->words[0]);
    return meta_add(command_cluster(a), node, address, wait_s, KEPT_BY_OPERATOR);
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

/* How many more metaservers may fail before the quorum is lost. */
static int spare_voters(int voters, int voters_up)
{
    return voters_up - (voters / 2 + 1);
}

/* The leader itself refuses a removal that would lose the quorum, or leave no metaserver. */
static const char *removal_harm(const struct members *all, uint32_t node)
{
    int voters = 0, voters_up = 0;
    bool removes_live_voter = false;
    for (const struct member *one = all->items; one < all->items + all->count; one++) {
        voters += one->is_voter;
        voters_up += one->is_voter && one->is_up;
        removes_live_voter |= one->node == node && one->is_voter && one->is_up;
    }
    if (removes_live_voter && voters == 2 && voters_up == 2)
        return fmt("Without m%u, the metadata would have only one copy.", node);
    int before = spare_voters(voters, voters_up), after = spare_voters(voters - 1, voters_up - 1);
    if (!removes_live_voter || after >= before || after < 0)
        return NULL;
    return fmt(
        "Without m%u, the cluster would keep running after %d more %s, instead of %d.", node, after,
        text_plural((uint64_t)after, "failure of a metaserver", "failures of metaservers"), before);
}

static int run_meta_remove(const struct arguments *a)
{
    unsigned wait_s = option_number_or_die(a, "timeout", REMOVE_WAIT_S, 1, 3600);
    const char *address;
    uint32_t node;
    if (!parse_member(a->words[0], &node, &address) || *address)
        die(EXIT_USAGE, "'%.60s' is not the name of a metaserver\n  try: cairn meta remove m2",
            a->words[0]);
    if (consent_of(a) != CONSENT_GIVEN) /* meta_remove waits longer for a leader */
        confirm_harm(consent_of(a), removal_harm(command_members_with_leader(a), node));
    return meta_remove(command_cluster(a), node, 0, wait_s, KEPT_BY_OPERATOR);
}

const struct command command_meta_remove = {
    .name = "remove",
    .alias = "rm",
    .run = run_meta_remove,
    .usage = "NODE [--timeout SECONDS]",
    .summary = "remove a metaserver, running or not, even the leader",
    .harm = "lower the redundancy of the metadata",
    .examples = "cairn meta remove m2\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"timeout", 't', OPTION_VALUE, "SECONDS", "seconds to wait (default 30)"},
                OPTIONS_HARM},
};
