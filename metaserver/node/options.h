/* The options of a metaserver: file, environment, command line and --help are made of this table.
 */
#ifndef CAIRN_METASERVER_NODE_OPTIONS_H
#define CAIRN_METASERVER_NODE_OPTIONS_H

#include "common/base/conf.h"
#include "common/net/key.h"
#include "metaserver/node/queries.h"

#define METASERVER_OPTIONS(X)                                                                      \
    X(node, id, NUMBER, "1", 1, 1000, "number of this metaserver")                                 \
    X(node, key_file, TEXT, KEY_FILE_DEFAULT, 0, 0, "key of the cluster")                          \
    X(node, data, TEXT, "", 0, 0, "directory of log, checkpoints and database")                    \
    X(node, join, SWITCH, "no", 0, 1, "a new directory waits to be added: cairn meta add")         \
    X(node, force_new_cluster, SWITCH, "no", 0, 1,                                                 \
      "the majority is lost: make this directory a cluster of its own, and end")                   \
    X(node, yes_i_may_lose_data, SWITCH, "no", 0, 1, "confirms force_new_cluster")                 \
    X(node, log_file, TEXT, "", 0, 0, "where to log; empty = standard error")                      \
    X(node, log_level, TEXT, "info", 0, 0, "error, warn, info or debug")                           \
    X(node, query_threads, NUMBER, "64", 0, QUERIES_HELPERS_MAX,                                   \
      "most threads that help to answer queries; one per core less one at most")                   \
    X(net, listen, TEXT, "127.0.0.1:7001", 0, 0, "host:port to listen on")                         \
    X(net, encrypt, TEXT, "yes", 0, 0, "always: also between programs of one machine")             \
    X(net, peers, TEXT, "", 0, 0, "first metaservers of the cluster, ID=host:port,ID=host:port")   \
    X(cluster, replicas, NUMBER, "2", 1, COPIES_MAX, "replicas of new files, fixed at the start")  \
    X(cluster, shards, NUMBER, "1024", 1, SHARD_COUNT_MAX,                                         \
      "shards (power of two), fixed at the start")                                                 \
    X(cluster, initial_targets, NUMBER, "2", 1, 4096,                                              \
      "targets to wait for before the very first write")                                           \
    X(cluster, lease, TIME, "3s", 500, 60000, "how long a chunkserver may serve unheard")          \
    X(cluster, down_out, TIME, "10m", 1000, UINT64_MAX, "a dead target is replaced after this")    \
    X(raft, heartbeat, TIME, "100ms", 10, 10000, "a leader is silent no longer than this")         \
    X(raft, election, TIME, "500ms", 50, 60000,                                                    \
      "silence after which a follower stands; up to twice this")                                   \
    X(raft, snapshot_rate, SIZE, "200MiB", 64 << 10, UINT64_MAX,                                   \
      "a member fetches a checkpoint no faster than this a second")                                \
    X(store, checkpoint_log, SIZE, "64MiB", 1 << 20, UINT64_MAX, "a checkpoint after so much log") \
    X(store, checkpoint_every, TIME, "10m", 1000, UINT64_MAX, "and at least this often")           \
    X(store, reserve, SIZE, "64MiB", 0, UINT64_MAX,                                                \
      "below this nothing new is made; 0 = look not")                                              \
    X(store, database_max, SIZE, "64GiB", 16 << 20, UINT64_MAX, "largest database (address space)")

struct metaserver_options {
    METASERVER_OPTIONS(CONF_FIELD)
};

#endif
