/* Attributes in the requests and replies of files that may be open. On the client's loop. */
#ifndef CAIRN_CLIENT_FILE_ATTR_H
#define CAIRN_CLIENT_FILE_ATTR_H

#include "client/core/meta_op.h"

/* Stores the attributes of a reply. Passes the newest ones, with unflushed local writes applied, to
 * the op's attr callback. */
void meta_answer_attr(struct meta_op *op, const struct wire_attr *attr);
/* Sends meta_setattr. `file` is the inode's, or NULL; the call keeps a reference until `done`. */
void file_send_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                       struct client_file *file, const struct client_setattr *set, bool by_handle,
                       uint64_t deadline_ms, client_attr_fn *done, void *arg);
/* Sends meta_setattr for the size alone: the leader's part of a truncate. On success attr.size is
 * the new size, and the slots beyond it are dropped. */
void file_set_size(struct client_file *f, const struct client_caller *who, uint64_t size,
                   bool by_handle, uint64_t deadline_ms, client_attr_fn *done, void *arg);
/* meta_setattr that only raises the chunk generation. */
void file_renew(struct client_file *f, const struct client_caller *who, bool by_handle,
                uint64_t deadline_ms, client_attr_fn *done, void *arg);

#endif
