/* The options of a metaserver. Each row generates a configuration key, an environment variable, an
 * argument and a line of --help. */
#ifndef CAIRN_METASERVER_NODE_OPTIONS_H
#define CAIRN_METASERVER_NODE_OPTIONS_H

#include "common/base/conf.h"
#include "common/net/key.h"
#include "metaserver/node/queries.h"

#define METASERVER_OPTIONS(X)                                                                      \
    X(node, id, NUMBER, "1", 1, 1000, "number of this metaserver")                                 \
    X(node, key_file, TEXT, KEY_FILE_DEFAULT, 0, 0, "file with the cluster key")                   \
    X(node, data, TEXT, "", 0, 0, "directory for the log, the checkpoints and the database")       \
    X(node, join, SWITCH, "no", 0, 1,                                                              \
      "do not create a new cluster; wait to be added by cairn meta add")                           \
    X(node, metadata_only, SWITCH, "no", 0, 1,                                                     \
      "this machine has no chunkserver; lead only while no other metaserver can")                  \
    X(node, force_new_cluster, SWITCH, "no", 0, 1,                                                 \
      "after quorum is permanently lost: make this the only metaserver, and exit")                 \
    X(node, restore, TEXT, "", 0, 0, "create the data directory from this backup, and exit")       \
    X(node, restore_ask, TEXT, "", 0, 0,                                                           \
      "additional chunkservers to query in a restore or recovery: HOST:PORT,...")                  \
    X(node, restore_allow_silent, SWITCH, "no", 0, 1,                                              \
      "continue a restore or recovery without unreachable disks")                                  \
    X(node, yes_i_may_lose_data, SWITCH, "no", 0, 1, "confirm --force-new-cluster")                \
    X(node, log_file, TEXT, "", 0, 0, "log to this file instead of standard error")                \
    X(node, log_level, TEXT, "info", 0, 0, "error, warn, info or debug")                           \
    X(node, query_threads, NUMBER, "64", 0, QUERIES_HELPERS_MAX,                                   \
      "maximum extra threads for queries; capped at the cores minus one")                          \
    X(net, listen, TEXT, "127.0.0.1:7001", 0, 0, "host:port to listen on")                         \
    X(net, encrypt, TEXT, "yes", 0, 0, "yes (between machines) or always (also within a machine)") \
    X(net, peers, TEXT, "", 0, 0,                                                                  \
      "initial metaservers, including this one: ID=host:port,ID=host:port")                        \
    X(cluster, replicas, NUMBER, "0", 0, COPIES_MAX,                                               \
      "replicas of a new cluster's files; 0 = 3, or 2 with fewer than three servers")              \
    X(cluster, shards, NUMBER, "1024", 1, SHARD_COUNT_MAX,                                         \
      "number of shards, a power of two; fixed when the cluster is created")                       \
    X(cluster, initial_targets, NUMBER, "2", 1, 4096,                                              \
      "number of disks to wait for before the first write")                                        \
    X(cluster, lease, TIME, "3s", 500, 60000,                                                      \
      "how long a chunkserver may serve after its last heartbeat")                                 \
    X(cluster, down_out, TIME, "10m", 1000, UINT64_MAX,                                            \
      "initial value of down_out; change it with cairn config set")                                \
    X(raft, heartbeat, TIME, "100ms", 10, 10000, "interval of the leader's Raft heartbeats")       \
    X(raft, election, TIME, "500ms", 50, 60000,                                                    \
      "Raft election timeout; randomized up to twice this value")                                  \
    X(raft, snapshot_rate, SIZE, "200MiB", 64 << 10, UINT64_MAX,                                   \
      "maximum bytes per second for fetching a checkpoint from a peer")                            \
    X(raft, catch_up_log, SIZE, "1GiB", 1 << 20, UINT64_MAX,                                       \
      "maximum log that the leader keeps in memory for a lagging metaserver")                      \
    X(store, checkpoint_log, SIZE, "64MiB", 1 << 20, UINT64_MAX,                                   \
      "write a checkpoint after this much log; up to 8 times more if it is large")                 \
    X(store, checkpoint_every, TIME, "10m", 1000, UINT64_MAX,                                      \
      "write a checkpoint this often; less often if it takes long")                                \
    X(store, reserve, SIZE, "64MiB", 0, UINT64_MAX,                                                \
      "refuse new files below this much free space; 0 = do not check")                             \
    X(store, database_max, SIZE, "1TiB", 16 << 20, UINT64_MAX,                                     \
      "maximum database size; takes address space, not memory")

struct metaserver_options {
    METASERVER_OPTIONS(CONF_FIELD)
};

#endif
