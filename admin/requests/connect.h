/* Clients for a cluster, and the cluster of a mount. One thread. */
#ifndef CAIRN_ADMIN_REQUESTS_CONNECT_H
#define CAIRN_ADMIN_REQUESTS_CONNECT_H

#include "client/api/blocking.h"
#include "common/wire/codec.h"
#include "admin/text/outcome.h"

enum { CLUSTER_TEXT_MAX = 4200, ADMIN_DEADLINE_MS = 10000 };

/* The cluster of the mount that holds `path`; -ERR_NO_ENTRY when it is in none. Only mounts of
 * root and of the caller count: another user's could name any cluster (S40). */
int cluster_of_path(const char *path, char ret_cluster[CLUSTER_TEXT_MAX]);
int cluster_of_fd(int fd, char ret_cluster[CLUSTER_TEXT_MAX]);

/* Connects with a session, to work on files. Gives up after 10 s and prints why. Returns an exit
 * code. The caller ends the client with blocking_stop. */
int connect_to(const char *cluster, struct blocking_client **ret_client);

/* The same with cached attributes, for work on many files. */
int connect_copying(const char *cluster, struct blocking_client **ret_client);
/* The same, to find the directory of a snapshot or a quota. If that is private to a silent mount,
 * a call waits for up to 90 s, and does not end the mount's session early (F34). */
int connect_patient(const char *cluster, struct blocking_client **ret_client);
/* For requests of an operator, without a session: a silent cluster is noticed after
 * ADMIN_DEADLINE_MS. */
int connect_admin(const char *cluster, struct blocking_client **ret_client);

/* The leader's status; `bytes` holds what the lists point into until bytes_release. */
int status_fetch(struct blocking_client *b, struct bytes *bytes, struct msg_status_r *ret_status,
                 struct err_text *why);

#endif
