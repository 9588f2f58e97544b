/* The delegations of a mount. This driver connects client/pure/deleg.h, the gate (gate.c) and the
 * leader. A delegation outlives the open file, because the kernel keeps pages. Only a client that
 * has called client_on_inval takes delegations. Tools have no page cache, and write only files that
 * they have created. */
#ifndef CAIRN_CLIENT_FILE_DELEG_DRIVER_H
#define CAIRN_CLIENT_FILE_DELEG_DRIVER_H

#include "client/core/kept.h"
#include "client/core/upcalls.h"

struct data_call;

void delegs_init(struct client *c);
void delegs_release(struct client *c);
/* True if the leader has heard this client lately, so its delegations are still valid. */
bool delegs_are_sure(const struct client *c);
/* Calls wait, or something has ended: goes on with what there is to do. May run calls. */
void delegs_resume(struct client *c, uint64_t inode);
/* True if the mount has WRITE, and no other mount has asked for the file. */
bool delegs_is_alone(const struct client *c, uint64_t inode);
/* True if the mount has WRITE in its present session, even if it is returning it. */
bool delegs_can_write(const struct client *c, uint64_t inode);
/* True if the delegation is being returned, and only the file's write-out is left, for which the
 * gate must be open. */
bool delegs_awaits_gate(const struct client *c, uint64_t inode);
/* True if the delegation's session has ended. Pages that the kernel still writes back are older
 * than what other mounts write now (L16). */
bool delegs_was_lost(const struct client *c, uint64_t inode);
/* D9: a dead client may have left uncommitted bytes in chunks. The leader reports that with each
 * open and delegation request. So may this mount, after a failed write (D40). A new chunk
 * generation ends it. */
bool delegs_is_unclean(const struct client *c, uint64_t inode);
void delegs_set_unclean(struct client *c, uint64_t inode, bool is_unclean);

/* ---- for the gate (deleg_calls.c) ---- */

/* True if the call may run now. Otherwise it waits in the gate. */
bool delegs_may_run(const struct data_call *call);
/* True if the kernel has never had a size that reaches this read, so it shows no truncate. */
bool delegs_is_beyond_known_end(const struct data_call *call);
/* True for a write-back that the last return of the delegation has missed. It must fail (L66). */
bool delegs_is_late(const struct data_call *call);
/* True if the call may pass those that wait before it. */
bool delegs_overtakes(const struct data_call *call);
/* Records that the call runs. */
void delegs_ran(const struct data_call *call);
/* It is a read into the kernel's pages. */
bool delegs_fills_pages(const struct data_call *call);

/* ---- for replies to the kernel (page_cache.c) ---- */

/* True if the read must fail so that the kernel retries it. The file was truncated, and the kernel
 * has replaced its attributes since it sent the read. It would discard a short reply and show
 * zeros. Also true for a read-ahead that lies wholly beyond the end. */
bool delegs_must_read_again(const struct data_call *call);
/* True if the kernel may cache the file's attributes briefly. */
bool delegs_may_show(const struct client *c, uint64_t inode);

/* ---- for opens, closes and removals (deleg_open.c) ---- */

/* True if the file may be opened without an rpc: no other client has changed it since it was open
 * here, and the leader still counts it as open. Its attributes and chunks are then known. */
bool delegs_reopen(struct client_file *f);
/* `mode`: the mode in the reply to an open or create. `is_counted`: the leader still knows that the
 * file is open here. */
void delegs_opened(struct client *c, uint64_t inode, uint8_t mode, bool is_counted);
/* True while a request is under way that tells the leader that the file is closed here. */
bool delegs_is_closing(const struct client *c, uint64_t inode);
/* This mount no longer uses the file, which has left its inode. Tells the leader if no recall would
 * come. */
void delegs_closed(const struct client_file *f);
/* Its last name was removed here, and it is not open. `is_said`: to the leader, with the removal.
 */
void delegs_removed(struct client *c, uint64_t inode, bool is_said);
/* True if the mount has or requests READ. An open for writing must wait. */
bool delegs_block_writers(const struct client *c, uint64_t inode);
/* True if the leader may have revoked the delegation while the kernel still has pages. An open must
 * wait. */
bool delegs_may_be_revoked(const struct client *c, uint64_t inode);

/* ---- for the session ---- */

/* Returns all delegations: the lease number has changed, or the leader no longer hears this
 * client. */
void delegs_recall_all(struct client *c, bool was_silent);
/* Starts to return the write delegations of some files that were not used for so long. Not of a
 * large open one: its program may be reading the page cache. */
void delegs_return_idle(struct client *c, uint64_t idle_ms);
/* True if all delegations are returned, or if a set of open files can name the rest. */
bool delegs_allow_set(const struct client *c);
/* Names the delegations that are being returned, as `held` of session_alive. `out` has the records.
 */
struct wire_list delegs_list_held(const struct client *c, struct bytes *out);
/* Call it before a keep-alive's reply extends the leases. */
void delegs_look_for_silence(struct client *c);
/* Call it afterwards. All delegations are then returned as soon as the leases have expired. */
void delegs_watch_silence(struct client *c);

/* ---- for succession ---- */

/* Writes the KEPT_DELEG records. */
void delegs_hand_over(const struct client *c);
/* Takes over a predecessor's delegation, and starts its return. Any page may be cached. */
void delegs_inherit(struct client *c, uint64_t inode, const struct kept_deleg *kept);

#endif
