/* A new cluster gets three replicas once three servers have disks, in whichever order it is formed.
 * A number that a user has chosen stays, and so does that of a cluster that is in use. */
#include "config.h"
#include "tests/sim/cluster/drills_founding.h"

#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/watch.h"

enum { NOT_CHOSEN = 0 }; /* as the replicas of a shape */

/* For the old file, for a new one beside it, and in the status. */
static void expect_replicas(const struct sample *old, unsigned count)
{
    world_sleep_us(2 * MINUTE);
    struct sample fresh = sample_create("d/fresh", 1000);
    EXPECT(replicas_of(fresh.inode).count == count);
    json_t *status = ask("status");
    json_t *wanted = json_object_get(json_object_get(status, "replicas"), "wanted");
    EXPECT(json_integer_value(wanted) == count);
    json_decref(status);
    struct call *attributes = CALL(getattr, .inode = old->inode);
    must_call(attributes);
    EXPECT(layout_copies(attributes->attr.layout) == count);
    sample_check(old);
}

static void three_servers_begin_with_three_replicas(void)
{
    struct sample old = sample_create("d/old", 1000);
    expect_replicas(&old, 3);
}

/* Another leader than the founder meets the third server. */
static void the_third_server_brings_three_replicas(void)
{
    struct sample old = sample_create("d/old", 1000);
    daemon_stop(metaserver(0));
    daemon_start(metaserver(0));
    (void)site_add_server(1);
    expect_replicas(&old, 3);
}

static void two_servers_keep_two_replicas(void)
{
    struct sample old = sample_create("d/old", 1000);
    expect_replicas(&old, 2);
}

static void expect_two_with_a_third_server(void)
{
    struct sample old = sample_create("d/old", 1000);
    daemon_stop(metaserver(0));
    daemon_start(metaserver(0));
    (void)site_add_server(1);
    expect_replicas(&old, 2);
}

/* An earlier release founds each cluster in this way. */
static void replicas_chosen_by_the_founder_stay(void)
{
    expect_two_with_a_third_server();
}

/* The command changes no inode. */
static void replicas_chosen_before_the_third_server_stay(void)
{
    insist(GOOD, "replicas set 2 cairn:/");
    expect_two_with_a_third_server();
}

static void replicas_chosen_after_the_third_server_stay(void)
{
    world_sleep_us(MINUTE);
    insist(GOOD, "replicas set 2 cairn:/ -r --wait --yes");
    world_sleep_us(10 * MINUTE); /* the table of three replicas goes */
    expect_two_with_a_third_server();
}

/* Also if it is emptied later. */
static void a_cluster_in_use_keeps_its_replicas(void)
{
    struct sample old = sample_create("d/old", 1000);
    struct sample large = sample_create("d/large", 0);
    struct handle handle = sample_open(&large, OPEN_WRITE);
    uint8_t byte = 1;
    must_call(CALL(write, .handle = handle, .offset = GIB, .size = 1, .data = &byte));
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    (void)site_add_server(1);
    world_sleep_us(MINUTE);
    insist(GOOD, "rm cairn:/d/large");
    insist(GOOD, "trash purge cairn:/ --yes");
    expect_replicas(&old, 2);
}

const struct drill founding_drills[] = {
    DRILL(three_servers_begin_with_three_replicas, 3, 1, NOT_CHOSEN, .metaservers = 3),
    DRILL(the_third_server_brings_three_replicas, 2, 1, NOT_CHOSEN),
    DRILL(two_servers_keep_two_replicas, 2, 2, NOT_CHOSEN),
    DRILL(replicas_chosen_by_the_founder_stay, 2, 1, 2),
    DRILL(replicas_chosen_before_the_third_server_stay, 2, 1, NOT_CHOSEN),
    DRILL(replicas_chosen_after_the_third_server_stay, 3, 1, NOT_CHOSEN),
    DRILL(a_cluster_in_use_keeps_its_replicas, 2, 1, NOT_CHOSEN),
    {nullptr, nullptr, {0}},
};
