/* Options of cairn-chunkserver: the table, and their values checked and in the form the server
 * takes them. */
#ifndef CAIRN_CHUNKSERVER_OPTIONS_H
#define CAIRN_CHUNKSERVER_OPTIONS_H

#include "chunkserver/daemon.h"
#include "common/base/conf.h"
#include "common/base/log.h"
#include "common/net/address_list.h"
#include "common/net/key.h"

#define CHUNKSERVER_OPTIONS(X)                                                                     \
    X(node, name, TEXT, "", 0, 0, "name of this server, e.g. c1")                                  \
    X(node, key_file, TEXT, KEY_FILE_DEFAULT, 0, 0, "file with the cluster key")                   \
    X(node, data, TEXT, "", 0, 0,                                                                  \
      "data directory of a single disk; initialized if missing or empty")                          \
    X(node, host, TEXT, "", 0, 0, "failure domain as zone/rack/host (default: the server's name)") \
    X(node, init, NUMBER, "0", 0, DAEMON_NUMBER_MAX,                                               \
      "initialize the directory of the disk with this number, and exit")                           \
    X(node, class, TEXT, "default", 0, 0,                                                          \
      "disk class of newly initialized disks: " DISK_CLASS_NAMES)                                  \
    X(targets, target, LIST, "", 0, 0, "NUMBER=DIRECTORY of a disk; repeat for each disk")         \
    X(net, listen, TEXT, "127.0.0.1:7101", 0, 0, "host:port to listen on")                         \
    X(net, address, TEXT, "", 0, 0,                                                                \
      "address that other hosts connect to, if it differs from --listen")                          \
    X(net, encrypt, TEXT, "yes", 0, 0,                                                             \
      "yes, no (file data is not encrypted) or always (also within a machine)")                    \
    X(net, metaservers, TEXT, "", 0, 0,                                                            \
      "comma-separated metaserver addresses, or a file that lists them")                           \
    X(store, reserve_per_mille, NUMBER, "50", 0, 500, "thousandths of each disk to keep free")     \
    X(store, any_file_system, SWITCH, "no", 0, 1, "accept btrfs and ZFS; only for tests")          \
    X(store, workers, NUMBER, "16", 1, 256, "I/O threads per disk")                                \
    X(store, stray_grace, TIME, "60s", 1, 86400000,                                                \
      "how long to keep a shard's chunks after it has moved away")                                 \
    X(store, inventory_every, TIME, "1h", 1000, 86400000,                                          \
      "interval between scans for orphaned chunks")                                                \
    X(log, log_file, TEXT, "", 0, 0, "log to this file instead of standard error")                 \
    X(log, log_level, TEXT, "info", 0, 0, "error, warn, info or debug")

struct options_values {
    CHUNKSERVER_OPTIONS(CONF_FIELD)
};

struct options {
    struct options_values values;
    struct daemon_config config; /* points into values, addresses and targets */
    const char *log_file;        /* NULL: standard error */
    enum log_level level;
    struct key key;
    struct address_list addresses; /* of the metaservers */
    char *targets;                 /* cut at the lines */
};

/* Fills all of `ret_options`, also on an error; to be released in any case. With command.help or
 * command.version nothing is checked. -ERR_CONFIG with what is wrong and where. */
int options_load(int argc, char **argv, struct options *ret_options,
                 struct conf_command *ret_command, struct err_text *why);
void options_release(struct options *options);
void options_help(void);

#endif
