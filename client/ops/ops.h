/* What the operations offer to each other and to the session. Their public functions are in
 * client/api/client.h. On the client's loop. */
#ifndef CAIRN_CLIENT_OPS_OPS_H
#define CAIRN_CLIENT_OPS_OPS_H

#include "client/core/kept.h"

struct meta_op;

/* ---- namespace.c ---- */

/* The encoder accepts names of any length. So if this one cannot be sent, runs `done` with
 * -ERR_NAME_TOO_LONG, and returns true. */
bool name_refuse_long(struct slice name, client_attr_fn *done, void *arg);
/* Returns the entry's file if it is not open here; else 0. The leader then need not keep it for
 * this client. An open of the file waits for the reply. */
uint64_t name_closed_file(struct client *c, uint64_t parent, struct slice name);
/* Updates cache and delegation after a reply which says that `op` has removed a name of this inode.
 * op->inode is what name_closed_file has returned for the request. */
void name_note_removed(const struct meta_op *op, const struct wire_attr *attr);
/* The last step of client_put. `m` has the fields that say where the bytes are: number, epoch, and
 * those of the bundle. */
void meta_send_put(struct client *c, const struct client_put *file, struct msg_meta_put m,
                   client_attr_fn *done, void *arg);

/* ---- rename.c ---- */

struct rename_args {
    uint64_t parent, new_parent;
    struct slice name, new_name;
    uint32_t flags; /* enum rename_flags */
    bool if_synced; /* the leader shall refuse to replace a file with an unflushed one */
};
/* Step 5 of client_rename, which a rename repeats after its wait for a directory delegation. The
 * arguments are borrowed. */
void rename_submit(struct client *c, const struct client_caller *who,
                   const struct rename_args *args, client_attr_fn *done, void *arg);

/* ---- put.c ---- */

/* The session or the client has ended. Fails the puts that do not wait for the leader's reply. */
void puts_abandon(struct client *c, int status);

/* ---- open.c ---- */

/* client_open that is no sign of what programs do. */
void file_open(struct client *c, const struct client_caller *who, uint64_t inode, uint32_t flags,
               client_open_fn *done, void *arg);

/* ---- readdir.c ---- */

/* Fetches a part of the directory's list for the cache, if attr_cache_guess says so.
 */
void meta_guess_list(struct client *c, uint64_t dir);
/* client_readdir for which no program waits: it recalls no private inodes of other mounts. */
void meta_guess_readdir(struct client *c, uint64_t dir, uint64_t cookie, uint32_t bytes_max,
                        client_readdir_fn *done, void *arg);

/* ---- lock.c ---- */

/* The session has ended, and with it all locks of the file. They count as lost until their owners
 * give them up (client/api/client.h). */
void locks_lost(struct client_file *f);
/* Rebuilds a predecessor's lock owner from its KEPT_LOCKER record. */
void locks_restore(struct client_handle *h, const struct ledger_record *record, bool has_session);
/* The handle goes, and what was locked by it. */
void locks_release(const struct client_handle *h);
void client_locks_cancel(struct client *c);

/* ---- replicas.c ---- */

/* The client is closing: ends the changes of copies that wait for their job. */
void client_changes_cancel(struct client *c);

#endif
