/* In the images of both daemons. Encryption takes a third of a seed's time, and no fault here is
 * about it. So most sites go on in clear after the handshake, as programs on one machine do. */
#include "common/net/rpc_server.h"
#include "tests/sim/cluster/probe.h"

typeof(rpc_server_create) __real_rpc_server_create, __wrap_rpc_server_create;

int __wrap_rpc_server_create(struct loop *loop, const struct rpc_server_options *options,
                             struct rpc_server **ret_server, struct err_text *why)
{
    struct rpc_server_options chosen = *options;
    chosen.encrypt = probe_encrypts() ? options->encrypt : ENCRYPT_NO;
    return __real_rpc_server_create(loop, &chosen, ret_server, why);
}
