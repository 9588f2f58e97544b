/* A client that has a good key, and asks for what no honest program would (P8, P9). One thread.
 *
 * hostile.c has the actors and the command line. hostile_values.c makes a request of any kind from
 * common/wire/messages.tbl. hostile_random.c sends these, and hostile_aimed.c makes known attacks.
 */
#ifndef CAIRN_TESTS_HOSTILE_H
#define CAIRN_TESTS_HOSTILE_H

#include "client/api/client.h"
#include "common/base/map.h"
#include "common/base/prng.h"
#include "common/net/rpc_client.h"
#include "common/ring/shard_table.h"
#include "common/wire/codec.h"

/* The holder of one key. */
struct actor {
    const char *name;
    struct key key;
    struct rpc_identity roles[2]; /* as a client, and as a tool */
    struct map peers;             /* role and address -> struct rpc_peer */
    uint64_t session, root, sequence;
    uint64_t number;        /* the next of its inode numbers; 0 = it has none */
    unsigned requests_left; /* before it opens a new session */
    unsigned calls;         /* under way */
};

struct world {
    struct loop *loop;
    struct prng prng;
    struct client_cluster cluster;
    unsigned leader; /* index of cluster.address */
    struct shard_table table;
    struct map pools;    /* the name of a field -> values that replies had in it */
    struct actor server; /* has the server's key, to prepare what others need */
};
extern struct world world;

/* ---- hostile.c ---- */

/* Adds a client with these enum client_rights, confined to `export` unless that is "". */
struct actor *actor_create(const char *name, uint8_t rights, const char *export);
struct actor *actor_with_key(const char *name, const struct key *key);
void actor_remove(const struct actor *a); /* from the cluster; it keeps its key */
struct rpc_peer *actor_peer(struct actor *a, uint8_t role, const char *address);
const char *leader_address(void);
/* Notes what a reply tells of the leader. */
void leader_hear(const struct rpc_reply *reply);
void table_fetch(void);
/* The address of the head of this chunk's shard in that table; NULL if there is none. */
const char *head_of(const struct chunk_id *id, uint8_t copies, struct wire_shardref *ret_shard);

/* Waits for the reply, whose body is valid until the next call. `address` NULL: the leader. */
int ask(struct actor *a, const char *address, uint16_t code, struct slice body,
        struct slice *ret_body);
#define ASK(a, address, ret_body, name, ...)                                                    \
    (bytes_clear(&ask_scratch), encode_##name(&ask_scratch, &(struct msg_##name){__VA_ARGS__}), \
     ask((a), (address), MSG_##name, bytes_slice(&ask_scratch), (ret_body)))
/* To the leader, without waiting for a reply. */
#define SEND(a, name, ...)                                                                      \
    (bytes_clear(&ask_scratch), encode_##name(&ask_scratch, &(struct msg_##name){__VA_ARGS__}), \
     (void)rpc_peer_send(                                                                       \
         actor_peer(a, ROLE_CLIENT, leader_address()),                                          \
         &(struct rpc_call_options){.code = MSG_##name, .body = bytes_slice(&ask_scratch)}))
extern struct bytes ask_scratch;
/* A new session. `keeps`: as a mount. */
int actor_begin(struct actor *a, bool keeps);
struct wire_caller actor_caller(struct actor *a); /* root, with the next sequence number */

/* ---- hostile_values.c ---- */

/* Appends a well-formed body. Most of its values are plausible, so that it gets far; some are odd.
 */
void values_make(struct actor *a, uint16_t code, struct bytes *out);
/* Remembers the values of a reply. */
void values_learn(struct actor *a, uint16_t code, struct slice body);
void values_note(const char *field, uint64_t value);

/* ---- hostile_aimed.c ---- */

/* A new client in the export of that name, with a session. */
struct actor *tenant(const char *name, uint8_t rights, bool keeps);
struct wire_attr create(struct actor *a, uint64_t parent, unsigned number); /* that is its name */
bool expect_status(const char *what, int status, int wanted);               /* prints the status */

/* ---- the attacks: each prints what it saw, and returns whether that is right ---- */

bool attack_confined(uint64_t count);
bool attack_unconfined(uint64_t count);
bool attack_shards(uint64_t count);
bool attack_races(uint64_t count);
bool attack_chunks(uint64_t count);
bool attack_huge(uint64_t count);
bool attack_opens(uint64_t count);
bool attack_sequence(uint64_t count);
bool attack_work(uint64_t count);
bool attack_groups(uint64_t depth);
bool attack_jobs(uint64_t count);
bool attack_demoted(uint64_t count);
bool attack_replies(uint64_t count);
bool attack_silence(uint64_t count);
bool attack_snapshots(uint64_t count); /* hostile_snapshots.c */
bool attack_bundles(uint64_t count);   /* the same */
/* hostile_share.c */
bool attack_flood(uint64_t count);
bool attack_probe(uint64_t ms);
bool attack_rows(uint64_t count);
bool attack_numbers(uint64_t count);
bool attack_keeper(uint64_t count);

#endif
