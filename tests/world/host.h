/* Hosts: each has an address, clocks, a tree of files on its disks, and power. A host lives as long
 * as the world. The rules of world.h apply. */
#ifndef CAIRN_TESTS_WORLD_HOST_H
#define CAIRN_TESTS_WORLD_HOST_H

#include "tests/world/disk.h"
#include "tests/world/world.h"

enum { HOSTS_MAX = 64, HOST_DISKS_MAX = 16, HOST_TEXT_SIZE = 16 };

struct host {
    /* A test may read these. */
    char name[HOST_TEXT_SIZE];
    char address[HOST_TEXT_SIZE]; /* 10.0.0.N */
    unsigned index;               /* from 0, in the order of creation */
    bool is_on;
    struct disk *system;                 /* mounted at "/" */
    uint64_t sent_bytes, received_bytes; /* that its link has carried */

    /* A test may change these at any time. */
    int64_t wall_offset_us; /* by which its wall clock is wrong */
    unsigned loss_percent;  /* of the packets from and to other hosts */
    uint64_t delay_us;      /* added to each of them */
    /* Of its link, in each direction, and shared by its connections; 0 = no limit. */
    unsigned link_mbit;

    /* The world's. */
    uint64_t boot_us;
    uint64_t skipped_us, suspended_us; /* since then: by hosts_skip, and by hosts_suspend */
    uint64_t sends_until_us, receives_until_us; /* the link is taken until then */
    uint16_t last_port;
    struct disk *disks[HOST_DISKS_MAX];
    struct list processes, sockets;
};

/* Makes a host that is on. Its system disk has /etc, /tmp, /var/tmp and /proc. */
struct host *host_create(const char *name, uint64_t system_bytes);
/* By index; NULL behind the last. */
struct host *host_at(unsigned index);

/* Mounts the disk at `path`, and makes that directory if it is missing. */
void host_mount(struct host *h, const char *path, struct disk *d);
/* As umount -l: open files stay usable. */
void host_unmount(struct host *h, struct disk *d);

/* Cuts the power. The processes end by SIGKILL, no peer hears of it, and each disk keeps a part of
 * what was not flushed (disk.h). Not from a thread on this host. */
void host_power_off(struct host *h);
/* Boots with a new boot id, and starts no process. */
void host_power_on(struct host *h);

/* The true time passes at once, and each clock sees it. With `hosts_suspend` the monotonic clocks
 * stand still, so no timer fires early. The time of the world does not move. */
void hosts_skip(uint64_t duration_us);
void hosts_suspend(uint64_t duration_us);
/* Microseconds since 1970. It is 2027-01-15 when the world begins. */
int64_t hosts_true_us(void);

/* Microseconds since 1970 by this host's wall clock. */
int64_t host_wall_us(const struct host *h);

#endif
