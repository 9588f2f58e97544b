/* The part of the client's interface that only a mount calls: it keeps the kernel's page cache and
 * its cached attributes coherent. The rules of client.h hold here too. */
#ifndef CAIRN_CLIENT_API_PAGE_CACHE_H
#define CAIRN_CLIENT_API_PAGE_CACHE_H

#include "client/api/client.h"
#include "client/api/range.h"

/* Called (on the loop) for an inode of which cached pages must go: what they show could not be
 * written. A mount passes it on to the kernel from a notify thread. */
typedef void client_discard_fn(void *arg, uint64_t inode);
void client_on_discard(struct client *c, client_discard_fn *discard, void *arg);

/* Whoever keeps pages above this client takes turns with other mounts
 * (docs/internals/coherence.md). Called (on the loop) when another one waits for a file: attributes
 * and cached pages of these ranges must go, and what was changed in them through mappings comes as
 * writes first. client_invalidated says when it is done. The ranges are borrowed. */
typedef void client_inval_fn(void *arg, uint64_t inode, const struct deleg_range *ranges,
                             unsigned count);
void client_on_inval(struct client *c, client_inval_fn *inval, void *arg);
void client_invalidated(struct client *c, uint64_t inode);

/* For how many ms a kernel above may go by the answer that it gets now: by the attributes of
 * `inode`, and by the name in `parent` that leads there, or nowhere (inode 0). 0 = only for the
 * call that asked. Without a parent it is about the attributes alone. */
unsigned client_valid_ms(struct client *c, uint64_t parent, uint64_t inode);
/* The same of a name in a listing that was fetched a while ago. */
unsigned client_valid_name_ms(struct client *c, uint64_t parent, struct slice name, uint64_t inode);

/* What is known here by now, unless `attr` (inode and version set) is newer; and what was written
 * and is not committed yet. Attributes that were kept for a while must not be handed on without
 * this: whoever appends by an old size overwrites. */
void client_newest_attr(struct client *c, struct wire_attr *attr);
/* Another number after each own change of names in the directory. */
uint64_t client_name_changes(const struct client *c, uint64_t parent);

/* A program has read the file, or will read pages of it that are cached above: its atime moves when
 * relatime says so. */
void client_note_read(struct client *c, uint64_t inode);

/* How the caller's pages come into it: a read or write past them, or a write of one that was
 * changed through a mapping. That never makes the file longer. */
void client_read_direct(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                        void *arg);
void client_write_direct(struct client_handle *h, uint64_t offset, struct buf *take_block,
                         size_t at, size_t size, client_done_fn *done, void *arg);
void client_write_back(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                       size_t size, client_done_fn *done, void *arg);
/* Until the size that client_getattr tells is what all mounts have written. At once when the file
 * is not open here. */
void client_await_size(struct client *c, uint64_t inode, client_done_fn *done, void *arg);
/* From its callback. True: other mounts may have made the file longer, and the caller must tell its
 * kernel `*ret_size`, more than 0, before its next invalidation. client_size_told says when it has:
 * until then other callers get true, too. */
bool client_size_is_news(struct client *c, uint64_t inode, uint64_t *ret_size);
void client_size_told(struct client *c, uint64_t inode, uint64_t size);
/* The caller's pages may have something of that range. */
bool client_may_be_cached(const struct client *c, uint64_t inode, uint64_t from, uint64_t end);

#endif
