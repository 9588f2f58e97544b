/* A command's connections to its cluster, and its requests to the leader. Connections and replies
 * are scratch memory, and the command dies if it cannot connect (scratch.h). */
#ifndef CAIRN_TOOLS_CLI_ASK_H
#define CAIRN_TOOLS_CLI_ASK_H

#include "admin/requests/admin.h"
#include "tools/cli/cluster.h"
#include "tools/cli/scratch.h"

/* The cluster that the command means, as cluster_find finds it. */
const char *command_cluster(const struct arguments *a);
/* Connect as connect_admin and connect_to do. */
struct blocking_client *open_admin(const char *cluster);
struct blocking_client *open_session(const char *cluster);
/* open_admin for the cluster that the command means. */
struct blocking_client *command_admin(const struct arguments *a);
/* Ends this client when the command ends, and returns it. */
struct blocking_client *scratch_client(struct blocking_client *take_client);

/* Sends the request `name` with these fields, and decodes its reply into *ret. Returns 0 or -ERR_X,
 * as admin_ask does. */
#define ASK(b, ret, why, name, ...)                                                        \
    __extension__({                                                                        \
        struct bytes *out_ = scratch_bytes();                                              \
        int status_ = admin_ask(b, MESSAGE(name, __VA_ARGS__), MSG_##name##_r, out_, why); \
        status_ ? status_ : decode_##name##_r(bytes_slice(out_), ret);                     \
    })

#endif
