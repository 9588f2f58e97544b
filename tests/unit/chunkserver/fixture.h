/* Chunkservers on one loop, with a leader that keeps a real shard table but no log. */
#ifndef CAIRN_TESTS_UNIT_CHUNKSERVER_FIXTURE_H
#define CAIRN_TESTS_UNIT_CHUNKSERVER_FIXTURE_H

#include "chunkserver/target/disk_target.h"
#include "common/net/rpc_client.h"
#include "common/net/rpc_server.h"
#include "common/ring/shard_table.h"
#include "tests/lib/tap.h"
#include "tests/world/files.h"

enum { SERVERS_MAX = 4, DELETES_MAX = 64, COPY_TASKS_GIVEN = 16, SHARDS = 8, ALLOWLIST_MAX = 100 };
enum { PATH_SIZE = 200 };

struct leader {
    struct rpc_server *server;
    struct rpc_identity identity;
    struct shard_table table;
    uint64_t term, index_ahead; /* of the table's version */
    uint32_t lease_ms;          /* told in answers; 0: register again */
    unsigned targets_wanted, copies;
    uint32_t mute_target;      /* whose heartbeats fail; 0 = nobody's */
    bool table_mute;           /* questions about the table are not answered */
    uint64_t past_incarnation; /* these and older ones know a newer state; 0 = nobody */
    bool mute;                 /* heartbeats are not answered */
    bool holds_deletes, frees_space;
    bool tells_time;         /* without it, no target purges trash/ */
    bool holds_registration; /* the next one, for the test to answer */
    struct rpc_request *registration;
    struct rec_export_bytes room; /* the share of one export; export_id 0 = none has a limit */
    bool admits_old_clients;      /* its client level is one too low */
    struct rpc_request *muted[256];
    unsigned muted_count;
    uint64_t heard_ms[SERVERS_MAX + 1], registered_ms[SERVERS_MAX + 1];
    struct msg_heartbeat last[SERVERS_MAX + 1];
    unsigned registrations, heartbeats, reports, goodbyes;
    struct chunk_id dead[DELETES_MAX]; /* what it calls dead when it is asked */
    uint32_t dead_count;
    uint64_t inventory_term; /* in these answers; 0 = its own */
    uint64_t inventory_round_ms, scrub_every_ms;
    unsigned inventories[SERVERS_MAX + 1];
    struct rec_shard_report synced; /* the last such report */
    uint64_t delete_batch;
    struct rec_chunk_ref deletes[DELETES_MAX];
    uint32_t delete_count;
    uint32_t copier; /* who is given the tasks below, until it says that they have ended */
    uint64_t copy_rate;
    struct rec_copy_task copy_tasks[COPY_TASKS_GIVEN];
    uint32_t copy_count;
    struct rec_copy_result copied[COPY_TASKS_GIVEN]; /* the last ones */
    uint32_t copied_count;
    struct rec_allowed
        allowlist[ALLOWLIST_MAX]; /* sessions that live: at first all below allowlist_end */
    uint32_t allowed_count;
    uint64_t allowlist_end, allowlist_index; /* told to whoever has not seen this index */
    struct loop_timer tick;
};

struct fixture {
    struct loop *loop;
    char dir[64];
    struct uuid cluster;
    uint32_t stray_grace_ms; /* of servers that are started; endless */
    uint32_t inventory_ms, verdict_gap_ms, hang_ms, return_ms, probe_ms;
    uint64_t request_bytes_max;
    struct leader leader;
    struct disk_target *servers[SERVERS_MAX];
    enum disk_target_end ends[SERVERS_MAX];
    bool ended[SERVERS_MAX];
    struct rpc_peer *peers[SERVERS_MAX];
    struct rpc_identity client;
};
extern struct fixture f;

void leader_start(void);
void leader_stop(void);
void leader_unmute(void);

void fixture_setup(void);
void fixture_teardown(void);
struct host *fixture_host(void); /* of all servers */

void server_start(unsigned i);
void server_kill(unsigned i); /* as kill -9 */
/* Waits until the server has an unanswered write, and closes its connection. */
void server_cut_writer(unsigned server);
void server_stop(unsigned i); /* as SIGTERM */

typedef bool condition_fn(void);
/* Runs the loop until it holds; false after `ms`. */
bool run_until(condition_fn *condition, unsigned ms);
void run_ms(unsigned ms);

bool all_have_lease(void);
bool all_insync(void); /* every slot of every formed shard, and the servers know that */
/* Starts `count` servers and waits until the table with `copies` is formed and known. */
void cluster_start(unsigned count, unsigned copies);

/* ---- a client ---- */

struct answer {
    bool done;
    int status;
    uint16_t code;
    struct chunk_version version;
    uint32_t chunk_length, size;
    bool reserved;
    uint8_t *bytes;
    uint32_t crcs[1024], crc_count;
};
/* Calls and waits for the end; `a->bytes` is to be freed. */
void client_call(unsigned server, uint16_t code, const struct bytes *body, const void *payload,
                 uint32_t payload_size, struct answer *a);
/* Its two halves. */
void client_call_begin(unsigned server, uint16_t code, const struct bytes *body,
                       const void *payload, uint32_t payload_size, struct answer *a);
void client_await(struct answer *a);
int client_write(unsigned server, const struct chunk_id *id, uint32_t shard, uint32_t offset,
                 const void *data, uint32_t size, uint32_t flags);
/* The same without waiting: `a->done` tells. */
void client_write_begin(unsigned server, const struct chunk_id *id, uint32_t shard, uint32_t offset,
                        const void *data, uint32_t size, uint32_t flags, struct answer *a);
int client_read(unsigned server, const struct chunk_id *id, uint32_t shard, uint32_t offset,
                uint32_t size, struct answer *a);
/* As a reader who found a bad block. */
int client_suspect(unsigned server, const struct chunk_id *id, uint32_t shard, uint32_t block);
struct wire_shardref shardref(uint32_t shard);
/* Index of the server that is slot `at` in write order. */
unsigned member_at(uint32_t shard, unsigned at);
/* False if the server has no file of the chunk. */
bool chunk_file_find(unsigned server, const struct chunk_id *id, char ret_path[PATH_SIZE]);
/* Flips a bit `at` bytes before the end of the chunk's file. */
int chunk_file_flip(unsigned server, const struct chunk_id *id, long at);
unsigned trash_count(unsigned server); /* files in its trash/ */
/* All blocks of the chunk's content on two servers are equal, and so are their versions. */
bool copies_equal(unsigned a, unsigned b, const struct chunk_id *id);

#endif
