#include "config.h"
#include "tests/world/host.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/world/files.h"
#include "tests/world/path.h"
#include "tests/world/process_private.h"
#include "tests/world/tcp.h"

#define WALL_AT_START_US ((int64_t)1800000000 * (int64_t)SECOND)
enum { PROC_BYTES = 1 << 20 };

static struct host *hosts[HOSTS_MAX];
static unsigned host_count;
static uint64_t passed_us; /* without the time of the world */

struct host *host_create(const char *name, uint64_t system_bytes)
{
    struct host *h = xcalloc(1, sizeof *h);
    CHECK(host_count < HOSTS_MAX);
    h->index = host_count++;
    hosts[h->index] = h;
    (void)snprintf(h->name, sizeof h->name, "%s", name);
    (void)snprintf(h->address, sizeof h->address, "10.0.0.%u", (uint8_t)(h->index + 1));
    list_init(&h->processes);
    list_init(&h->sockets);
    h->system = h->disks[0] = disk_create(system_bytes);
    files_make_directory(h, "/etc");
    files_make_directory(h, "/tmp");
    files_make_directory(h, "/var/tmp");
    host_mount(h, "/proc", disk_create(PROC_BYTES));
    host_mount(h, "/dev/shm", disk_create(PROC_BYTES));
    host_power_on(h);
    return h;
}

struct host *host_at(unsigned index)
{
    return index < host_count ? hosts[index] : NULL;
}

static struct disk **place_of(struct host *h, const struct disk *d)
{
    for (unsigned i = 0; i < HOST_DISKS_MAX; i++)
        if (h->disks[i] == d)
            return &h->disks[i];
    UNREACHABLE("%s has too many disks, or not this one", h->name);
}

void host_mount(struct host *h, const char *path, struct disk *d)
{
    static uint64_t last_mount_id;
    files_make_directory(h, path);
    CHECK(!d->mount_point);
    *place_of(h, NULL) = d;
    d->mount_id = ++last_mount_id;
    d->mount_point = inode_ref(path_find(h, path));
    d->mount_point->mounted = d;
}

void host_unmount(struct host *h, struct disk *d)
{
    *place_of(h, d) = NULL;
    d->mount_point->mounted = NULL;
    inode_unref(d->mount_point);
    d->mount_point = NULL;
}

void host_power_off(struct host *h)
{
    h->is_on = false;
    LIST_EACH_OF(struct process, p, &h->processes, node)
        process_signal(p, SIGKILL);
    tcp_lose_power(h);
    for (unsigned i = 0; i < HOST_DISKS_MAX; i++)
        if (h->disks[i])
            disk_lose_power(h->disks[i]);
}

void host_power_on(struct host *h)
{
    char boot_id[40];
    CHECK(!h->is_on);
    h->is_on = true;
    h->boot_us = world_now_us();
    h->skipped_us = h->suspended_us = 0;
    (void)snprintf(boot_id, sizeof boot_id, "%08x-0000-4000-8000-%012" PRIx64 "\n", h->index,
                   world_below(1ull << 48));
    files_write(h, "/proc/sys/kernel/random/boot_id", slice_str(boot_id));
}

void hosts_skip(uint64_t duration_us)
{
    passed_us += duration_us;
    for (unsigned i = 0; i < host_count; i++)
        hosts[i]->skipped_us += duration_us;
}

void hosts_suspend(uint64_t duration_us)
{
    passed_us += duration_us;
    for (unsigned i = 0; i < host_count; i++)
        hosts[i]->suspended_us += duration_us;
}

int64_t hosts_true_us(void)
{
    return WALL_AT_START_US + (int64_t)(world_now_us() + passed_us);
}

int64_t host_wall_us(const struct host *h)
{
    return hosts_true_us() + h->wall_offset_us;
}
