/* Finds a command's cluster, connects to it, and sends requests to the leader. Connections and
 * replies are scratch memory. A function that returns no status dies after an error (scratch.h). */
#ifndef CAIRN_TOOLS_CLI_ASK_H
#define CAIRN_TOOLS_CLI_ASK_H

#include "admin/requests/admin.h"
#include "admin/requests/member.h"
#include "admin/requests/path.h"
#include "tools/cli/cluster.h"
#include "tools/cli/scratch.h"

/* The cluster that the command means, as cluster_find finds it. */
const char *command_cluster(const struct arguments *a);
/* The places that all words of the command name, and their cluster, as places_parse finds them. */
struct place *command_places(const struct arguments *a, const char **ret_cluster);
/* The metaservers of the cluster, as members_of and members_with_leader list them. */
const struct members *command_members(const struct arguments *a);
const struct members *command_members_with_leader(const struct arguments *a);
/* The key of `cluster`, and where its metaservers are now; this machine's list may be older.
 * Returns 0 or -ERR_X, as members_fetch does. */
int cluster_fetch_addresses(const char *cluster, struct client_cluster *ret, struct err_text *why);

/* Connect as connect_admin and connect_to do. */
struct blocking_client *open_admin(const char *cluster);
struct blocking_client *open_session(const char *cluster);
/* open_admin for the cluster that the command means. */
struct blocking_client *command_admin(const struct arguments *a);
/* Ends this client when the command ends, and returns it. */
struct blocking_client *scratch_client(struct blocking_client *take_client);
/* Connects as disks_open does (admin/check/disks.h). */
struct disks *open_disks(const char *cluster);

/* Fetches the leader's status, or dies. */
const struct msg_status_r *status_or_die(struct blocking_client *b);

/* Sends the request `name` with these fields, and decodes its reply into *ret. Returns 0 or -ERR_X,
 * as admin_ask does. */
#define ASK(b, ret, why, name, ...)                                                        \
    __extension__({                                                                        \
        struct bytes *out_ = scratch_bytes();                                              \
        int status_ = admin_ask(b, MESSAGE(name, __VA_ARGS__), MSG_##name##_r, out_, why); \
        status_ ? status_ : decode_##name##_r(bytes_slice(out_), ret);                     \
    })

#endif
