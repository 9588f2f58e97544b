/* The blocking calls that only tests need. Each is its client_* function, run as
 * client/api/blocking.h says. ret_attr may be NULL. */
#ifndef CAIRN_TESTS_LIB_BLOCKING_CALLS_H
#define CAIRN_TESTS_LIB_BLOCKING_CALLS_H

#include "client/api/blocking.h"

int blocking_mknod(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint32_t mode, uint32_t rdev, struct wire_attr *ret_attr);
int blocking_symlink(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                     struct slice name, struct slice link_target, struct wire_attr *ret_attr);
int blocking_unlink(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                    struct slice name, struct wire_attr *ret_attr);
int blocking_rmdir(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                   struct slice name, struct wire_attr *ret_attr);
int blocking_create_file(struct blocking_client *b, const struct client_caller *who,
                         uint64_t parent, struct slice name, uint32_t mode, uint32_t flags,
                         struct client_opened *ret_opened);
int blocking_write(struct blocking_client *b, struct client_handle *h, uint64_t offset,
                   struct buf *take_block, size_t at, size_t size);

#endif
