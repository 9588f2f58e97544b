/* Serves the driver's methods on Unix sockets. Connections belong to the loop. A method that blocks
 * runs on a thread of its own, and goes on if its client gives up. */
#ifndef CAIRN_SERVICES_CSI_SERVER_H
#define CAIRN_SERVICES_CSI_SERVER_H

#include "common/base/err.h"
#include "common/net/loop.h"
#include "services/csi/call.h"

/* Only the owner can connect. It replaces a dead socket, but not one that another process serves.
 * `driver` and the socket live as long as the process. */
int server_listen(struct loop *loop, const struct driver *driver, bool is_for_kubelet,
                  struct err_text *why);
/* True if a call has stopped the loop, because the driver must start anew. */
bool server_has_failed(void);

#endif
