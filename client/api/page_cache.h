/* The part of the client's interface that only a mount calls. It keeps the kernel's page cache and
 * cached attributes coherent. The rules of client.h apply, also for the thread. */
#ifndef CAIRN_CLIENT_API_PAGE_CACHE_H
#define CAIRN_CLIENT_API_PAGE_CACHE_H

#include "client/api/client.h"
#include "client/api/range.h"

/* L88: call it when the caller of a change is killed. As after a lost lock, each change that has
 * not begun ends with -ERR_ASK_AGAIN, and the mount repeats those that are still wanted. A removal
 * or rename in `parent` is not sent again either, and ends with -ERR_CANCELLED; 0 = none. */
void client_caller_died(struct client *c, uint64_t parent);

/* Tells the mount to invalidate all cached pages of an inode, because their data could not be
 * written. The mount passes this to the kernel through its notifier. */
typedef void client_discard_fn(void *arg, uint64_t inode);
void client_on_discard(struct client *c, client_discard_fn *discard, void *arg);

/* Tells the mount to invalidate a file's attributes and the pages in `ranges`, because the client
 * is returning the delegation (docs/internals/coherence.md, "Delegations"). Pages that are dirty
 * through a mapping arrive as writes first. The ranges are borrowed. */
typedef void client_inval_fn(void *arg, uint64_t inode, const struct deleg_range *ranges,
                             unsigned count);
/* Sets that callback. From then on the client takes delegations. */
void client_on_inval(struct client *c, client_inval_fn *inval, void *arg);
/* Reports that the invalidation is complete. */
void client_invalidated(struct client *c, uint64_t inode);

/* For a kernel whose invalidations do not wait for all write-backs (fuse/kernel/barrier.h). Tells
 * the mount to wait for those of the file. False: there can be none. Otherwise it calls
 * client_passed_barrier, perhaps before it returns. A second call for the file replaces the first.
 */
typedef bool client_barrier_fn(void *arg, uint64_t inode);
void client_on_barrier(struct client *c, client_barrier_fn *barrier, void *arg);
void client_passed_barrier(struct client *c, uint64_t inode);
/* During a barrier, runs the file's waiting calls under the old delegation, or only a truncate. */
void client_run_held(struct client *c, uint64_t inode, bool only_truncate);
/* Soon begins to return the file's delegation, as after a recall. */
void client_return_deleg(struct client *c, uint64_t inode);

/* Returns for how many ms the kernel may cache the reply that it gets now; 0 = not at all. This
 * covers the attributes of `inode` and its entry in `parent`; parent 0 = only the attributes. The
 * kernel must really get that reply, because the client takes its copy for current. */
unsigned client_valid_ms(struct client *c, uint64_t parent, uint64_t inode);
/* The same for a negative entry. */
unsigned client_valid_absent_ms(struct client *c, uint64_t parent, struct slice name);
/* True if a lease proves that this name leads to `inode` now. */
bool client_knows_name(struct client *c, uint64_t parent, struct slice name, uint64_t inode);
/* Like client_valid_ms, for an entry of a listing that was fetched earlier. */
unsigned client_valid_name_ms(struct client *c, uint64_t parent, struct slice name, uint64_t inode);

/* With these, the client completes a narrow recall before the kernel's copy has expired
 * (fuse/kernel/replies.h). Both return at once, and must not call the client. */
struct client_attr_hooks {
    /* True if the kernel has acted on each reply that has shown these attributes. */
    bool (*has_taken)(void *arg, uint64_t inode);
    /* Starts to invalidate the attributes; client_attr_invalidated follows. False if it cannot. */
    bool (*invalidate)(void *arg, uint64_t inode);
    void *arg;
};
/* The client waits for no invalidation of earlier hooks. All NULL: the kernel's mount has ended. */
void client_on_attr_recall(struct client *c, struct client_attr_hooks hooks);
/* Reports that the kernel has dropped them. Until then no reply may be cached, and no recall of a
 * lease is complete. */
void client_attr_invalidated(struct client *c, uint64_t inode);
/* Reports a change of the inode's permissions whose reply does not tell them to the kernel. */
void client_attr_outdated(struct client *c, uint64_t inode);
/* True if the file is open, and its mode, owner or group has changed since it came into use. */
bool client_has_new_rights(struct client *c, uint64_t inode);

/* Updates `attr` to the newest known version, and adds uncommitted writes. Its inode and version
 * must be set. Call it before passing on stored attributes: an append at a stale size overwrites
 * data. */
void client_newest_attr(struct client *c, struct wire_attr *attr);
/* False if another client may have changed what client_newest_attr returns. */
bool client_attr_is_current(struct client *c, uint64_t inode);
/* Returns a number that changes whenever this client changes an entry of the directory. */
uint64_t client_name_changes(const struct client *c, uint64_t parent);

/* True if the directory has lost a change, or the data of a closed file, since the last call for
 * it. Unlike client_has_lost, no other directory can take this news away. */
bool client_take_directory_loss(struct client *c, uint64_t inode);

/* Updates atime by the relatime rule. Call it when a program has read the file, or may read its
 * cached pages. */
void client_note_read(struct client *c, uint64_t inode);

/* Call it inside a client_read_fn, to use its pieces after the callback and on any thread. Yields
 * references that keep them valid, and returns their number. 0: the pieces cannot be kept. */
unsigned client_keep_pieces(struct client *c, struct buf *ret_bufs[CLIENT_READ_PIECES_MAX]);

/* Like client_read and client_write, for calls that bypass the page cache. */
void client_read_direct(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                        void *arg);
void client_write_direct(struct client_handle *h, uint64_t offset, struct buf *take_block,
                         size_t at, size_t size, client_done_fn *done, void *arg);
/* Like client_write, for a page that is dirty through a mapping. Never extends the file. */
void client_write_back(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                       size_t size, client_done_fn *done, void *arg);
/* Reports that the mount has refused such a page. The file's next sync or rename then fails. */
void client_drop_write_back(const struct client_handle *h);
/* True if this client has a delegation of the file, in any mode. */
bool client_has_deleg(const struct client *c, uint64_t inode);
/* Waits until the size from client_getattr includes the writes of all mounts. Finishes at once if
 * this client does not have the file open. */
void client_await_size(struct client *c, uint64_t inode, client_done_fn *done, void *arg);
/* Call it from the callback of client_await_size. True if other mounts may have extended the file.
 * The caller must then push `*ret_size` (more than 0) to the kernel before its next
 * invalidation. */
bool client_size_is_news(struct client *c, uint64_t inode, uint64_t *ret_size);
/* Like client_size_is_news, from the callback of client_read. True if the caller must push the size
 * before the kernel gets the pages: this mount may write, and has not pushed one yet (L54). */
bool client_size_precedes_pages(struct client *c, uint64_t inode, uint64_t *ret_size);
/* Reports that the file has grown without the kernel's knowledge, as if by another mount. */
void client_size_is_stale(struct client *c, uint64_t inode);
/* Reports that the kernel has this size. Until then client_size_is_news is true for other callers,
 * too. */
void client_size_told(struct client *c, uint64_t inode, uint64_t size);
/* Reports that the kernel gets new attributes of the inode, or loses its old ones. It then discards
 * the end that a waiting read would show it (L35). */
void client_attr_replaced(struct client *c, uint64_t inode);
/* Reports that the kernel has dropped the inode with all its pages. */
void client_pages_dropped(struct client *c, uint64_t inode);
/* Call it before a write or fallocate at `offset`. True if the kernel may take that to be beyond
 * the end, and has cached what another mount has put behind that end. The caller must then
 * invalidate
 * `*ret_page` before it replies (L54). True only once for each read of that page. */
bool client_take_old_end(struct client *c, uint64_t inode, uint64_t offset,
                         struct deleg_range *ret_page);
/* True if the page cache may contain a part of the bytes [from, end). */
bool client_may_be_cached(const struct client *c, uint64_t inode, uint64_t from, uint64_t end);
/* Call it before a direct write invalidates `range`. True if it has widened the range to all cached
 * pages, so that later direct writes need no invalidation. Call client_cleared when that ends. */
bool client_begin_clearing(struct client *c, uint64_t inode, struct deleg_range *range);
void client_cleared(struct client *c, uint64_t inode);

#endif
