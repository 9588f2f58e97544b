/* The server side of one gRPC connection, for unary calls without compression ("gRPC over HTTP2",
 * in the gRPC project). It does no I/O: the caller feeds it bytes, and sends what it returns.
 * One thread. */
#ifndef CAIRN_SERVICES_CSI_GRPC_H
#define CAIRN_SERVICES_CSI_GRPC_H

#include <stdint.h>

#include "common/base/bytes.h"

enum grpc_code {
    GRPC_OK = 0,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
};

enum { GRPC_REQUEST_MAX = 64 << 10, GRPC_STREAMS_MAX = 128 };

struct grpc;

/* A whole request has arrived. `path` and `message` are borrowed. It may call grpc_reply. */
typedef void grpc_call_fn(void *arg, int32_t stream, const char *path, struct slice message);

struct grpc *grpc_create(grpc_call_fn *on_call, void *arg);
void grpc_destroy(struct grpc *g);
/* False if the peer has broken the protocol. The connection must then be closed. */
bool grpc_receive(struct grpc *g, struct slice bytes);
/* Ends a call: with `message` if the code is GRPC_OK, and else with `text`. Both are copied. It
 * does nothing if the client has cancelled the call. */
void grpc_reply(struct grpc *g, int32_t stream, enum grpc_code code, const char *text,
                struct slice message);
/* Appends the bytes to send. False if the connection ends after them. */
bool grpc_take_output(struct grpc *g, struct bytes *out);

#endif
