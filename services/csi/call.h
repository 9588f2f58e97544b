/* One call of the driver (docs/internals/csi.md). Each call has a thread of its own, and may block.
 * A function that returns false has set the call's error. */
#ifndef CAIRN_SERVICES_CSI_CALL_H
#define CAIRN_SERVICES_CSI_CALL_H

#include "services/csi/csi.pb-c.h"
#include "services/csi/grpc.h"

#define DRIVER_NAME "cairn.csi"

struct driver {
    const char *cluster;     /* the directory with the node's key */
    const char *mount;       /* of that key's export */
    const char *kubelet;     /* its root directory */
    const char *socket;      /* for the sidecars */
    const char *node_socket; /* for the kubelet alone */
};

struct call {
    const struct driver *driver;
    enum grpc_code code;
    char text[400];     /* of an error */
    struct bytes reply; /* a packed message */
    char *lock;
    bool ends_driver;
};

/* Sets the error, or replaces it. Returns false. */
__attribute__((format(printf, 3, 4))) bool call_fail(struct call *c, enum grpc_code code,
                                                     const char *format, ...);
void call_reply(struct call *c, const ProtobufCMessage *message);
/* Holds the subject until call_unlock. GRPC_ABORTED if another call holds it. Once for each call.
 */
bool call_lock(struct call *c, const char *kind, const char *subject);
void call_unlock(struct call *c);

#endif
