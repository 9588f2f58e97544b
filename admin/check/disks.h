/* Direct requests to the targets of a cluster, with the shard table to find them. Needs a server's
 * key. One thread. */
#ifndef CAIRN_ADMIN_CHECK_DISKS_H
#define CAIRN_ADMIN_CHECK_DISKS_H

#include "common/base/map.h"
#include "common/net/rpc_client.h"
#include "common/ring/shard_table.h"
#include "admin/requests/connect.h"

struct disks {
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *admin;
    struct blocking_client *files; /* with a session; NULL until disks_files */
    struct shard_table table;
    struct err_text why; /* of the last error */
    bool is_of_receiver; /* a target refuses its key until it has heard of the session */
    /* private */
    struct loop *loop;
    struct rpc_identity identity;
    struct map peers;
    struct map planned; /* the encoded request -> struct planned */
    bool is_impatient;
};

/* Connects to the leader, and fetches the table. Prints why not, and returns an exit code. After
 * EXIT_GOOD the caller calls disks_close. */
int disks_open(const char *cluster, struct disks *d);
void disks_close(struct disks *d);
/* The same with the caller's clients, and with an err in d->why. Call disks_release in any case. */
int disks_borrow(const char *cluster, struct blocking_client *admin, struct blocking_client *files,
                 struct disks *d);
void disks_release(struct disks *d);
/* Fills in d->files. -ERR_NO_SESSION, after it has printed why. */
int disks_files(struct disks *d);
int disks_refresh(struct disks *d); /* the table */

/* One request to a target; the answer's body replaces what is in `out`. -ERR_UNAVAILABLE: it is
 * down, or cannot answer now. -ERR_PERMISSION: the key is not a server's. */
int disks_ask(struct disks *d, uint32_t target, struct wire_message message, struct bytes *out);

/* The same to the leader, with the errors of admin_ask. */
int disks_ask_leader(struct disks *d, struct wire_message message, uint16_t wanted,
                     struct bytes *out);

/* A walk with many small requests *plans* them, so that they travel together. The next equal
 * disks_ask or disks_ask_leader then gets the stored answer. A planned request that has failed is
 * simply sent again then. The caller limits their number. */
enum { DISKS_LEADER = 0 }; /* in the place of a target */
void disks_plan(struct disks *d, uint32_t target, struct wire_message message);
/* Sends the planned requests that are not yet sent, and waits for their answers. */
void disks_send_planned(struct disks *d);
/* The stored answer, which stays stored; NULL if there is none. */
const struct bytes *disks_peek(const struct disks *d, uint32_t target, struct wire_message message);
void disks_drop_planned(struct disks *d);

/* Calls `attempt` with ever newer tables while it returns -ERR_UNAVAILABLE, for as long as the
 * cluster may need to deal with a dead server. Once that was in vain, later calls try twice and do
 * not wait: a walk meets the same obstacle many times. */
typedef int disks_attempt_fn(struct disks *d, void *arg);
int disks_persist(struct disks *d, disks_attempt_fn *attempt, void *arg);

/* The in-sync targets that serve reads. False: none is up. */
bool disks_chain(const struct disks *d, uint8_t layout, uint32_t shard,
                 struct chain_view *ret_chain);
/* All copies are in sync and up, so no server can return with more. */
bool disks_is_whole(const struct disks *d, uint8_t layout, uint32_t shard);
const char *disks_name(const struct disks *d, uint32_t target);

#endif
