/* The disks in the configuration of this machine's chunkserver. An edit keeps all other lines, and
 * is atomic. Needs root. One thread. */
#ifndef CAIRN_TOOLS_HOST_HOST_DISKS_H
#define CAIRN_TOOLS_HOST_HOST_DISKS_H

#include "tools/host/host.h"
#include "admin/requests/targets.h"

enum { HOST_DISKS_MAX = 64 /* the chunkserver's limit */, HOST_CONFIG_MAX = 32 << 10 };

struct host_disk {
    unsigned number;            /* 1 also for `data` in [node] */
    char name[TARGET_NAME_MAX]; /* n3.2 */
    char path[HOST_PATH_MAX];
    size_t line_at, line_size; /* in the text */
    bool is_plain;             /* `data`: it has the server's name */
};

struct host_disks {
    char server[65];
    struct host_disk items[HOST_DISKS_MAX];
    unsigned count;
    char text[HOST_CONFIG_MAX];
    bool ends_in_targets;
};

/* -ERR_NO_ENTRY: this machine has no chunkserver. -ERR_CONFIG: the file cannot be edited. */
int host_disks_read(struct host_disks *ret_disks, struct err_text *why);
/* The disk with this name or this path; NULL = none. Valid until the next edit. */
const struct host_disk *host_disks_find(const struct host_disks *d, const char *word);
/* These two change the text in memory. Dropping a name or a path that is not there does nothing. */
void host_disks_drop(struct host_disks *d, const char *word);
int host_disks_add(struct host_disks *d, unsigned number, const char *path, struct err_text *why);
int host_disks_write(const struct host_disks *d, struct err_text *why);
/* Creates or removes the REJOIN_FILE of the disk at `path`, or of all configured disks. An unused
 * directory gets none. They ignore errors: the disk then stays out, and its log says why. */
void host_disk_invite(const char *path, bool is_invited);
void host_disks_invite(bool is_invited);
/* Waits until no other command edits the disks. The caller closes the descriptor; -1 on an error.
 */
int host_disks_lock(void);

#endif
