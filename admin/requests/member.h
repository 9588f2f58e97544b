/* Requests to one server at its address. They need no leader. A member is a metaserver of the
 * cluster. One thread. */
#ifndef CAIRN_ADMIN_REQUESTS_MEMBER_H
#define CAIRN_ADMIN_REQUESTS_MEMBER_H

#include "client/api/client.h"
#include "common/wire/codec.h"
#include "admin/text/outcome.h"

enum {
    MEMBERS_MAX = 16,
    MEMBER_ASK_MS = 3000,
    ELECTION_TRIES = 5, /* a second apart: they outlast an election */
};

/* One request to `address`, by `key`; the answer's body is appended to `out`. Waits at most
 * deadline_ms. `why` tells a person what the server or the network said. */
int member_ask(const struct key *key, const char *address, struct wire_message message,
               unsigned deadline_ms, uint16_t wanted_code, struct bytes *out, struct err_text *why);

/* Has the server at `address` connect to `node`, a server of the same `role` (enum wire_role). This
 * finds a firewall that blocks only incoming connections (S25). *ret_is_theirs: the status comes
 * from that server, and not from the route to it. -ERR_NO_ENTRY: it does not know `node` yet. */
int server_reaches(const struct key *key, const char *address, uint8_t role, uint32_t node,
                   bool *ret_is_theirs, struct err_text *why);

/* Sends keys (keys_format) to the server at `address`. -ERR_BUSY: it is storing them; ask again.
 * `is_first`: the clients that are connected now get their new keys. Later ones do not, because an
 * attacker may have the old key (S15). */
int server_take_keys(const struct key *key, const char *address, uint8_t role, const char *text,
                     bool is_first, struct err_text *why);

/* Asks the server of this role (enum wire_role) at `address` to stop. -ERR_UNREACHABLE: nothing
 * listens there, or the host cannot be reached. */
int server_stop(const struct key *key, const char *address, uint8_t role, struct err_text *why);

/* Fetches a metaserver's report on itself. `ret` points into `bytes`. */
int member_fetch(const struct key *key, const char *address, struct bytes *bytes,
                 struct msg_meta_member_r *ret, struct err_text *why);

struct member {
    uint32_t node;
    char address[CLIENT_ADDRESS_SIZE];
    const struct key *key; /* points into its struct members */
    int status;            /* 0: `said` is its answer */
    struct err_text why;   /* of the status */
    struct bytes bytes;    /* what `said` points into */
    struct msg_meta_member_r said;
    uint8_t space_level; /* enum space_level, with the next two out of its answer */
    uint64_t space_free;
    struct slice space_place;
    /* What the leader knows. */
    bool is_up, is_voter, is_joining;
    uint64_t match_index;
    int64_t skew_ms;
    struct slice machine; /* points into the leader's answer; empty = not known */
    bool is_metadata_only;
};

/* Fetches a piece of the member's checkpoint, and checks its CRC. Replaces the contents of
 * `piece`. */
int member_fetch_piece(const struct member *one, const struct msg_snapshot_fetch *wanted,
                       unsigned deadline_ms, struct bytes *piece, uint64_t *ret_file_size,
                       struct err_text *why);

static inline bool member_is_outdated(const struct member *one)
{
    return one->status == 0 && one->said.role == MEMBER_OUTDATED;
}

struct members {
    struct key key;
    unsigned count;
    struct member items[MEMBERS_MAX];
    const struct member *leader; /* NULL = none of those that answered leads */
};

/* Asks all metaservers, and lists them by number. The list is the leader's, or without a leader
 * that of a metaserver that answers. The caller calls members_release. -ERR_CONFIG: `cluster` is
 * malformed. -ERR_UNREACHABLE: none answers. */
int members_fetch(const char *cluster, struct members *ret_members, struct err_text *why);
/* The same for addresses and a key that are in no file yet. */
int members_fetch_at(const struct client_cluster *named, struct members *ret_members,
                     struct err_text *why);
/* How many of them await a migration of their metadata. */
unsigned members_count_outdated(const struct members *m);
void members_release(struct members *m);
/* "m2" or "2"; NULL when there is none of this number. */
const struct member *members_find(const struct members *m, const char *name);

#endif
