/* This machine as a server of a cluster: its files in /etc/cairn, its data below /var/lib/cairn or
 * on disks, and its two daemons. Needs root. One thread; every function that can fail says why. */
#ifndef CAIRN_TOOLS_HOST_HOST_H
#define CAIRN_TOOLS_HOST_HOST_H

#include "client/api/client.h"
#include "tools/host/dev_cluster.h"
#include "tools/host/host_class.h"
#include "tools/host/host_zone.h"

enum {
    HOST_ADDRESS_SIZE = 80,
    HOST_PATH_MAX = 1024,
    HOST_META_PORT = 7001,
    HOST_CHUNK_PORT = 7101
};

#define HOST_DATA   "/var/lib/cairn"
#define HOST_CHUNKS HOST_DATA "/chunks" /* the target of a server without disks */

struct host {
    char name[65];                   /* of the chunkserver: the machine's */
    char address[HOST_ADDRESS_SIZE]; /* where the others reach it, without a port: 10.0.0.11 */
    bool is_named;                   /* given by --address: listen only there */
    const char *const *disks;        /* mount points; none: a directory below /var/lib/cairn */
    unsigned disk_count;
    struct class_choice choice; /* for those that are new */
    struct zone_choice place;
    bool is_metadata_only; /* it gets no chunkserver */
    unsigned shard_count;  /* of the cluster that it founds; else 0 */
    unsigned replicas;     /* likewise; 0 = the default */
    uid_t user;            /* of the daemons: "cairn" if that user exists, else root */
    gid_t group;
};

/* Fills in this machine's name, user and address. The address is `wanted` if given, else the one on
 * the route to `toward` ("host:port"). If both are NULL, it is that of the default route, or else
 * the machine's first. */
int host_find(const char *wanted, const char *toward, struct host *ret_host, struct err_text *why);
/* "10.0.0.11:7001" */
void host_at(const struct host *h, unsigned port, char ret_text[CLIENT_ADDRESS_SIZE]);

/* Reads this machine's key. -ERR_NO_ENTRY: it has none yet. */
int host_key(struct key *ret_key, struct err_text *why);
/* Stores the key. On a server it belongs to the daemons, which may replace it. On a client `h` is
 * NULL, and it belongs to root. */
int host_take_key(const struct host *h, const struct key *key, struct err_text *why);
/* Writes the list of metaservers. On a server it lies in /var/lib/cairn, where the chunkserver
 * updates it, and /etc/cairn has a link. On a client `h` is NULL, and it lies in /etc/cairn. */
int host_write_list(const struct host *h, const struct client_cluster *cluster,
                    struct err_text *why);
/* Write the daemons' configurations. An existing one of the same server stays, because the operator
 * may have edited it. `joins`: the metaserver waits to be added; else it founds a new cluster if
 * its directory is missing. Only its line metadata_only follows `h`. */
int host_write_meta(const struct host *h, unsigned number, bool joins, struct err_text *why);
int host_write_chunk(const struct host *h, struct err_text *why);
/* -ERR_REFUSED, as from host_write_chunk, if the configuration has other disks that are in use. */
int host_check_chunk(const struct host *h, struct err_text *why);
/* The number of this machine's metaserver, from its configuration; 0 = there is none. */
unsigned host_meta_number(void);
/* Whether that configuration says metadata_only. */
bool host_is_metadata_only(void);
/* The size of the file system that gets the data of a server without disks; 0 = not known. */
uint64_t host_system_disk_bytes(void);
/* Whether the directory of the metaserver with this number is here. */
bool host_has_meta(unsigned number);
/* Whether there is a metaserver's configuration. */
bool host_has_cluster(void);
/* Whether there is a chunkserver's configuration. */
bool host_has_chunkserver(void);
/* Whether that configuration has this failure domain. */
bool host_has_domain(const char *domain);
/* Whether there is a chunkserver's data already. */
bool host_has_chunks(const struct host *h);

/* Whether systemd runs the daemons. */
bool host_has_systemd(void);
/* Start and stop a daemon: DEV_META or DEV_CHUNK. With systemd they also enable and disable its
 * unit. Without it they use launch.h. */
int host_start(const struct host *h, enum dev_kind kind, struct err_text *why);
int host_stop(const struct host *h, enum dev_kind kind, struct err_text *why);
/* The same for `cairn WORD run`, also on a client. Stop it before each start. *ret_at_boot: there
 * is a systemd to start it at each boot. */
int host_switch_service(const char *word, bool is_on, bool *ret_at_boot, struct err_text *why);
/* Makes the chunkserver serve the disks of its configuration, and starts it if need be. */
int host_reload_chunk(const struct host *h, struct err_text *why);
/* Makes a target of the missing or empty directory that has this number in the configuration. */
int host_init_disk(unsigned number, unsigned disk_class, struct err_text *why);
/* The directory of the target on h->disks[index], or on the system disk if there are none. */
void host_disk_path(const struct host *h, unsigned index, char ret_path[HOST_PATH_MAX]);
/* Stops the chunkserver, if there is one, and gives its configuration the ending `.before`. */
int host_end_chunkserver(const struct host *h, struct err_text *why);
/* Stops both and gives all files and directories of this `cluster` the ending `.ending`. The disks
 * of another cluster stay as they are. Nothing is removed. */
int host_set_aside(const struct host *h, const struct uuid *cluster, const char *ending,
                   struct err_text *why);

/* ---- a client ---- */

/* Mounts the cluster of /etc/cairn there, unless one is; the directory is made when it is missing.
 * `options` are those of -o, or "". *ret_at_boot: a line of /etc/fstab does it from now on. */
int host_mount(const char *dir, const char *options, bool *ret_at_boot, struct err_text *why);

#endif
