/* Single metaservers: asked directly, whether they lead or not. One thread. */
#ifndef CAIRN_TOOLS_CLUSTER_MEMBER_H
#define CAIRN_TOOLS_CLUSTER_MEMBER_H

#include "client/api/client.h"
#include "common/wire/codec.h"
#include "tools/cli/command.h"

enum { MEMBERS_MAX = 16, MEMBER_ASK_MS = 3000 };

/* One request to `address`, by `key`; the answer's body is appended to `out`. Waits at most
 * deadline_ms. `why` tells a person what the server or the network said. */
int member_ask(const struct key *key, const char *address, uint16_t code, struct slice body,
               unsigned deadline_ms, uint16_t wanted_code, struct bytes *out, struct err_text *why);

/* Whether the server at `address` can connect to another one of its kind (enum wire_role): it tries
 * (S25). *ret_is_theirs: the answer is its own, so it is not the route from here that is broken.
 * -ERR_NO_ENTRY: it does not know that one yet. */
int server_reaches(const struct key *key, const char *address, uint8_t role, uint32_t node,
                   bool *ret_is_theirs, struct err_text *why);

/* The server at `address` shall have these keys (keys_format). -ERR_BUSY: it writes them down; ask
 * again. `is_first`: clients that are connected to it now get theirs (S15). */
int server_take_keys(const struct key *key, const char *address, uint8_t role, const char *text,
                     bool is_first, struct err_text *why);

/* What one says about itself; `bytes` is what `ret` points into. */
int member_fetch(const struct key *key, const char *address, struct bytes *bytes,
                 struct msg_meta_member_r *ret, struct err_text *why);

struct member {
    uint32_t node;
    char address[CLIENT_ADDRESS_SIZE];
    const struct key *key; /* of its members */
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
};

/* A checked piece of one of its checkpoint files replaces what is in `piece`. */
int member_fetch_piece(const struct member *one, const struct msg_snapshot_fetch *wanted,
                       unsigned deadline_ms, struct bytes *piece, uint64_t *ret_file_size,
                       struct err_text *why);

struct members {
    struct key key;
    unsigned count;
    struct member items[MEMBERS_MAX];
    const struct member *leader; /* NULL = none of those that answered leads */
};

/* All metaservers of the cluster: by the answer of the leader, or while none is known of the first
 * one that can be reached; by number.
 * -ERR_CONFIG for a bad text, -ERR_UNREACHABLE when none answers. */
int members_fetch(const char *cluster, struct members *ret_members, struct err_text *why);
/* The same for the cluster that the options name; prints why not, and returns an exit code. */
int members_of(const struct arguments *a, struct members *ret_members);
/* The same, and -ERR_NOT_LEADER's exit code when nobody leads. */
int members_with_leader(const struct arguments *a, struct members *ret_members);
void members_release(struct members *m);
/* "m2" or "2"; NULL when there is none of this number. */
const struct member *members_find(const struct members *m, const char *name);

#endif
