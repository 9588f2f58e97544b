/* The settings of one target. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_CONFIG_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_CONFIG_H

#include "common/net/rpc_types.h"

enum { CHUNKSERVER_METASERVERS_MAX = 16 };

#define CHUNKSERVER_GRACE_ENDLESS UINT32_MAX /* keep strays even when space is short */

/* Strings are copied. */
struct disk_target_config {
    const char *name; /* c1; for people */
    const char *host; /* failure domain: zone/rack/host */
    const char *data; /* directory of the store; made when absent or empty */
    const char *listen;
    const char *address; /* advertised to others; NULL = the listen address */
    struct uuid cluster;
    struct tls *tls; /* of its key; borrowed for the target's life */
    enum net_encrypt encrypt;
    const char *metaservers[CHUNKSERVER_METASERVERS_MAX];
    unsigned metaserver_count;
    const char *metaserver_file; /* is kept up to date with what the leader says; NULL = none */
    uint32_t reserve_per_mille;
    bool any_file_system;
    uint8_t disk_class;         /* of a target that is made now */
    unsigned worker_count;      /* 0 = 16 */
    bool keep_out;              /* a directory without a label is not made a target */
    uint64_t request_bytes_max; /* of requests in flight; 0 = the default of rpc_server.h */
    uint64_t incarnation_above; /* store_options */
    uint32_t open_chunks_max;   /* store_options; 0 = its default */
    uint64_t index_memory_max;  /* store_options */
    uint32_t stray_grace_ms;    /* strays are kept at least this long; 0 = 60 s */
    uint32_t hang_ms;        /* heartbeats stop when the disk is silent for this long; 0 = 60 s */
    uint32_t probe_ms;       /* the disk is asked for its label once in this time; 0 = 30 s */
    uint32_t inventory_ms;   /* all chunks are offered to the leader once in this time; 0 = 1 h */
    uint32_t verdict_gap_ms; /* least time between a chunk's two "dead" verdicts; 0 = 10 min */
    bool takes_any_shard; /* for tests: a chunk need not be in the shard that the ring gives it */
};

#endif
