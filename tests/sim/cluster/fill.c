/* story_fill: the room that df shows is close to what then fits, with all copies. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/cluster/story.h"
#include "tests/sim/cluster/watch.h"
#include "tests/sim/cluster/workload.h"

enum { FILE_BYTES = 60 << 10 };

static int write_file(struct machine *client, unsigned number)
{
    static uint8_t data[FILE_BYTES] = {1};
    char name[NAME_SIZE];
    (void)snprintf(name, sizeof name, "f%u", number);
    struct call *create =
        CALL(create, .inode = ROOT_INODE, .name = name, .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    int status = mount_call(client, create);
    if (status != 0)
        return status;
    status = mount_call(client,
                        CALL(write, .handle = create->handle, .size = sizeof data, .data = data));
    if (status == 0)
        status = mount_call(client, CALL(fsync, .handle = create->handle));
    (void)mount_call(client, CALL(release, .handle = create->handle));
    return status;
}

static uint64_t room_shown(struct machine *client)
{
    struct call *statfs = CALL(statfs, .inode = 0);
    if (mount_call(client, statfs) != 0)
        world_fail("statfs fails with %s", err_name(statfs->status));
    return statfs->size;
}

/* A full disk leaves its shard, and the writer goes on without that copy. */
static bool lacks_a_copy(void)
{
    const struct shard *shards = watch.table.shards[site.replicas];
    for (uint32_t n = 0; n < watch.table.shard_count; n++)
        for (unsigned i = 0; i < site.replicas; i++)
            if (shards[n].slot[i].state == SLOT_OFFLINE || shards[n].slot[i].state == SLOT_SYNCING)
                return true;
    return false;
}

void story_fill(void *story)
{
    (void)story;
    site.has_small_disks = true;
    site_found(false);
    struct machine *client = site.clients[0];
    world_sleep_us(MINUTE); /* for the weights */
    uint64_t shown = room_shown(client), written = 0;
    int status;
    for (unsigned n = 0; (status = write_file(client, n)) == 0 && !lacks_a_copy(); n++) {
        written += FILE_BYTES + BLOCK_SIZE;               /* with its chunk's header */
        world_sleep_us(10 * MINUTE * FILE_BYTES / shown); /* no real cluster fills faster */
    }
    if (status != 0 && status != -ERR_NO_SPACE)
        world_fail("a write fails with %s", err_name(status));
    (void)printf("# %u servers, %u replicas: df showed %" PRIu64 " MiB, and %" PRIu64
                 " %% of that fit\n",
                 site.server_count, site.replicas, shown / MIB, written * 100 / shown);
    /* The room may leave out the last tenth of each disk (placement.md, "Room"). That is up to a
     * seventh of what is free, because other programs use up to a quarter of a disk. */
    if (shown > written + written / 10 || shown < written - written / 7)
        world_fail("df showed %" PRIu64 " bytes, but %" PRIu64 " fit", shown, written);
}
