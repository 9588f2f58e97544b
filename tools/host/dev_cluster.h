/* The cluster of `cairn dev`, on one machine under one directory: its files and its daemons.
 *
 *   DIR/cluster.ini        what was asked for at the first `cairn dev up`
 *   DIR/metaservers        host:port per line, and
 *   DIR/key                the cluster's key: what --cluster DIR reads
 *   DIR/m1/ DIR/c1/ ...    one directory per daemon: its configuration, `log`, `pid`, `data/`
 *   DIR/c1/data1/ ...      in place of data/ when a chunkserver has several targets
 *   DIR/mount/             `log` and `pid` of the mount
 *   DIR/web/               the same of `cairn web`
 *
 * One thread. Every function that can fail returns a negated err and says why. */
#ifndef CAIRN_TOOLS_HOST_DEV_CLUSTER_H
#define CAIRN_TOOLS_HOST_DEV_CLUSTER_H

#include <stdint.h>
#include <sys/types.h>

#include "common/base/checksum.h"
#include "common/base/err.h"

enum {
    DEV_META_MAX = 7,
    DEV_CHUNK_MAX = 64,
    DEV_TARGETS_MAX = 16,
    DEV_PATH_MAX = 4096,
    DEV_NAME_MAX = 16,
    DEV_MOUNT_STOP_MS = 75000, /* CLIENT_DEADLINE_MS for its last writes, plus a margin */
};

enum dev_kind { DEV_META, DEV_CHUNK, DEV_MOUNT, DEV_WEB };

struct dev_seat {
    unsigned number, port; /* numbers are never used again */
};

struct dev_cluster {
    char dir[DEV_PATH_MAX];   /* absolute */
    char mount[DEV_PATH_MAX]; /* "" if `cairn dev` does not mount it */
    unsigned meta_count, chunk_count, copies;
    unsigned target_count;          /* of each chunkserver; 0 is taken for 1 */
    unsigned meta_port, chunk_port; /* of the first one; the others follow */
    struct dev_seat metas[DEV_META_MAX], chunks[DEV_CHUNK_MAX];
    unsigned meta_last, chunk_last; /* the highest numbers so far */
};

/* One daemon of it. number counts from 1; the mount and `cairn web` are number 1. */
struct dev_daemon {
    enum dev_kind kind;
    unsigned number;
};

/* Reads cluster.ini. -ERR_NO_ENTRY when the directory holds no cluster. */
int dev_cluster_load(const char *dir, struct dev_cluster *ret_cluster, struct err_text *why);
/* Makes the directory and its files with a new cluster id and free ports. -ERR_REFUSED when there
 * is something in it. No other call chooses these ports until this process ends, so it has time to
 * start the daemons. The same holds for the port of a daemon that is added. */
int dev_cluster_make(const char *dir, const struct dev_cluster *wanted,
                     struct dev_cluster *ret_cluster, struct err_text *why);
/* Makes files for another metaserver, which is to join. -ERR_LIMIT, -ERR_ADDRESS_IN_USE, -ERR_IO.
 */
int dev_cluster_add_meta(struct dev_cluster *c, struct dev_daemon *ret_daemon,
                         struct err_text *why);
/* Takes a metaserver out of the configuration files; its directory stays. */
int dev_cluster_remove_meta(struct dev_cluster *c, unsigned number, struct err_text *why);
/* The same for a chunkserver. */
int dev_cluster_add_chunk(struct dev_cluster *c, struct dev_daemon *ret_daemon,
                          struct err_text *why);
int dev_cluster_remove_chunk(struct dev_cluster *c, unsigned number, struct err_text *why);
/* Remembers the mount point. */
int dev_cluster_set_mount(struct dev_cluster *c, const char *mount, struct err_text *why);

/* The index-th of its kind, from 0. */
struct dev_daemon dev_daemon_at(const struct dev_cluster *c, enum dev_kind kind, unsigned index);
/* The port of a daemon other than the mount. A chunkserver's targets have consecutive ports from
 * this one on. */
unsigned dev_daemon_port(const struct dev_cluster *c, struct dev_daemon d);
/* "m2", "c1", "mount", "web" -> the daemon; -ERR_NO_ENTRY with the list of names. */
int dev_daemon_parse(const struct dev_cluster *c, const char *name, struct dev_daemon *ret_daemon,
                     struct err_text *why);
void dev_daemon_name(struct dev_daemon d, char ret_name[DEV_NAME_MAX]);
void dev_daemon_address(const struct dev_cluster *c, struct dev_daemon d, char *ret_text,
                        size_t size);

/* The daemon's program beside our own, so that a build tree works without being installed. */
void dev_program_path(enum dev_kind kind, char ret_path[DEV_PATH_MAX + 64]);

/* The configuration file of a server. */
void dev_daemon_config(const struct dev_cluster *c, struct dev_daemon d,
                       char ret_path[DEV_PATH_MAX + 64]);
/* The process id, or 0 when it is not running (a left-over pid file does not count). */
pid_t dev_daemon_pid(const struct dev_cluster *c, struct dev_daemon d);
/* True if the cluster is mounted at c->mount. A running mount may have been detached. */
bool dev_mount_is_there(const struct dev_cluster *c);
/* Starts it in the background and waits until it says that it serves (the mount: is mounted).
 * Nothing to do when it runs. On failure `why` carries the last line of its log. */
int dev_daemon_start(const struct dev_cluster *c, struct dev_daemon d, struct err_text *why);
/* Sends the signal and waits until the process is gone, at most limit_ms (-ERR_TIMEOUT). */
int dev_daemon_stop(const struct dev_cluster *c, struct dev_daemon d, int signal_number,
                    unsigned limit_ms, struct err_text *why);

#endif
