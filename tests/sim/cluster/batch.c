#include "config.h"
#include "tests/sim/cluster/batch.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/copies.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

enum { READ_DEADLINE_MS = 4000 };

static unsigned live_count; /* of the files that exist */

struct batch batch_create_of(unsigned count, uint64_t size)
{
    static unsigned last_number;
    char path[NAME_SIZE];
    struct batch b = {.count = count};
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", ++last_number);
        b.files[i] = sample_create(path, size != 0 ? size : world_between(70001, 200000));
    }
    live_count += count;
    return b;
}

struct batch batch_create(void)
{
    return batch_create_of(BATCH_FILES, 0);
}

void batch_rewrite(struct batch *b)
{
    for (unsigned i = 0; i < b->count; i++)
        sample_store(&b->files[i], 0, b->files[i].size);
}

void batch_purge(const struct batch *b)
{
    uint64_t dir = inode_of("d");
    for (unsigned i = 0; i < b->count; i++)
        must_call(CALL(unlink, .inode = dir, .name = b->files[i].path + strlen("d/")));
    must_call(CALL(sync, .inode = ROOT_INODE));
    insist(GOOD, "trash purge cairn:/ --yes");
    live_count -= b->count;
}

unsigned batch_replica_count(const struct batch *b)
{
    unsigned count = 0;
    for (unsigned i = 0; i < b->count; i++)
        count += replicas_of(b->files[i].inode).count;
    return count;
}

static void tune_mount(const struct host *host, struct client_options *options)
{
    if (host == site.clients[1]->host)
        options->deadline_ms = READ_DEADLINE_MS;
}

void batch_prepare_site(void)
{
    site.tune_mount = tune_mount;
    site.has_lost_headers = true;
    remount();
    insist(GOOD, "config set down_out 4s");
}

void batch_check(const struct batch *b)
{
    uint64_t begun_us = world_now_us();
    for (unsigned i = 0; i < b->count; i++)
        for (int status; (status = sample_try(site.clients[1], &b->files[i])) != 0;) {
            if (world_now_us() - begun_us > HEALING_US)
                world_fail("%s cannot be read: %s", b->files[i].path, err_name(status));
            world_sleep_us(SECOND / 2);
        }
}

void batch_expect_errors(const struct batch *b)
{
    for (unsigned i = 0; i < b->count; i++) {
        int status = sample_try(site.clients[1], &b->files[i]);
        if (err_errno(status) != EIO && err_errno(status) != ETIMEDOUT)
            world_fail("a read of %s ends with %s", b->files[i].path, err_name(status));
    }
}

void batch_check_if(bool has_good_replica, const struct batch *b)
{
    if (has_good_replica)
        batch_check(b);
    else
        batch_expect_errors(b);
}

/* watch_is_whole wants each chunkserver to have run for 10 s. */
void expect_healing(void)
{
    for (uint64_t begun_us = world_now_us(); !watch_is_whole(); world_sleep_us(SECOND / 2))
        if (world_now_us() - begun_us > 2 * HEALING_US)
            world_fail("it does not heal: %s", run_on(site.admin, MINUTE, "cairn health").text);
}

void batch_judge_disks(void)
{
    expect_healing();
    AWAIT(replicas_of(0).count == live_count * site.replicas);
    copies_judge();
    insist(GOOD, "scrub --wait");
    EXPECT(!health_says("ROTTING"));
}

/* ---- copies of directories, on the operator's host ---- */

const char *directory_copy_of(unsigned server)
{
    static char path[TEXT_SIZE];
    (void)snprintf(path, sizeof path, "/var/tmp/backup%u", server);
    return path;
}

void directory_save(unsigned server, const char *path)
{
    files_remove(site.admin, directory_copy_of(server));
    files_copy(site.servers[server]->host, path, site.admin, directory_copy_of(server));
}

void directory_put_back(unsigned server, const char *path)
{
    files_remove(site.servers[server]->host, path);
    files_copy(site.admin, directory_copy_of(server), site.servers[server]->host, path);
    site.servers[server]->cache_doubt_us = world_now_us();
}
