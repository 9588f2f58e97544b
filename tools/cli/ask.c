/* A command's connections (ask.h). */
#include "tools/cli/ask.h"

#include "common/base/banned.h"

const char *command_cluster(const struct arguments *a)
{
    char *cluster = scratch(CLUSTER_TEXT_MAX);
    exit_if_failed(cluster_of(a, cluster));
    return cluster;
}

static void stop_client(void *client)
{
    (void)blocking_stop(client);
}

struct blocking_client *scratch_client(struct blocking_client *take_client)
{
    scratch_defer(stop_client, take_client);
    return take_client;
}

struct blocking_client *open_admin(const char *cluster)
{
    struct blocking_client *b;
    exit_if_failed(connect_admin(cluster, &b));
    return scratch_client(b);
}

struct blocking_client *open_session(const char *cluster)
{
    struct blocking_client *b;
    exit_if_failed(connect_to(cluster, &b));
    return scratch_client(b);
}

struct blocking_client *command_admin(const struct arguments *a)
{
    return open_admin(command_cluster(a));
}
