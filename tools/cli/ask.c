/* A command's connections (ask.h). */
#include "tools/cli/ask.h"

#include <stdlib.h>

#include "admin/check/disks.h"
#include "tools/cli/places.h"

#include "common/base/banned.h"

const char *command_cluster(const struct arguments *a)
{
    char *cluster = scratch(CLUSTER_TEXT_MAX);
    exit_if_failed(cluster_of(a, cluster));
    return cluster;
}

struct place *command_places(const struct arguments *a, const char **ret_cluster)
{
    char *cluster = scratch(CLUSTER_TEXT_MAX);
    struct place *places;
    exit_if_failed(places_parse(a, 0, &places, cluster));
    scratch_defer(free, places);
    *ret_cluster = cluster;
    return places;
}

static void release_members(void *members)
{
    members_release(members);
}

const struct members *command_members(const struct arguments *a)
{
    struct members *all = scratch(sizeof *all);
    exit_if_failed(members_of(a, all));
    scratch_defer(release_members, all);
    return all;
}

const struct members *command_members_with_leader(const struct arguments *a)
{
    struct members *all = scratch(sizeof *all);
    exit_if_failed(members_with_leader(a, all));
    scratch_defer(release_members, all);
    return all;
}

int cluster_fetch_addresses(const char *cluster, struct client_cluster *ret, struct err_text *why)
{
    struct members all;
    int status = members_fetch(cluster, &all, why);
    if (status == 0) {
        *ret = (struct client_cluster){.key = all.key};
        for (unsigned i = 0; i < all.count && i < CLIENT_ADDRESSES_MAX; i++)
            (void)snprintf(ret->address[ret->count++], CLIENT_ADDRESS_SIZE, "%s",
                           all.items[i].address);
    }
    members_release(&all);
    return status;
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

static void close_disks(void *disks)
{
    disks_close(disks);
}

struct disks *open_disks(const char *cluster)
{
    struct disks *d = scratch(sizeof *d);
    exit_if_failed(disks_open(cluster, d));
    scratch_defer(close_disks, d);
    return d;
}

const struct msg_status_r *status_or_die(struct blocking_client *b)
{
    struct msg_status_r *s = scratch(sizeof *s);
    struct err_text why = {""};
    int status = status_fetch(b, scratch_bytes(), s, &why);
    if (status != 0)
        die_of(status, "cannot get the cluster status (%s)", why.text);
    return s;
}
