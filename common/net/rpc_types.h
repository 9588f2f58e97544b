/* What both ends of an rpc share: identities, payload slices, limits. */
#ifndef CAIRN_NET_RPC_TYPES_H
#define CAIRN_NET_RPC_TYPES_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/checksum.h"
#include "common/base/level.h"
#include "common/base/slice.h"

enum { SOCK_TEXT_SIZE = 280 }; /* "[address]:port" or "name:port" with its zero */

/* The identity of one end of a connection, as it is sent in hello and hello_r. */
struct rpc_identity {
    struct uuid cluster;   /* all zero = not known yet */
    uint8_t role;          /* enum wire_role */
    uint32_t node;         /* metaserver id or target id; 0 for others */
    uint64_t instance;     /* incarnation of the process */
    struct tls *tls;       /* the keys for connections (tls.h); NULL = no TLS */
    struct uuid client;    /* of a client: the owner of its sessions (S9); all zero for others */
    uint16_t level;        /* of the cluster, as a metaserver knows it; 0 = not known */
    uint16_t client_level; /* the same */
};

enum { RPC_USER_SIZE = 64, RPC_COMMAND_SIZE = 512 }; /* of these fields of a hello, with a NUL */

/* A part of a payload to send. The sender takes references of its own: the caller keeps its one. */
struct net_slice {
    struct buf *buf;
    uint32_t offset, size;
};

/* Whether the bytes after the hellos are encrypted (S17, S18). The server decides. */
enum net_encrypt {
    ENCRYPT_YES,    /* unless both ends are on one machine */
    ENCRYPT_ALWAYS, /* also within one machine */
    ENCRYPT_NO      /* peers still need a key, but an attacker on the wire is not stopped */
};

/* "yes", "always", "no"; false for anything else. */
bool net_encrypt_parse(const char *text, enum net_encrypt *ret_encrypt);

enum {
    NET_SLICES_MAX = 64,   /* parts of one payload */
    RPC_CALLS_MAX = 65536, /* default limit of unanswered calls per peer */
};

/* The version of the shard table for the headers of frames to be sent; 0 = none. On the loop. */
typedef uint64_t rpc_table_version_fn(void *arg);

#endif
