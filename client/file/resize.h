/* What the kinds of a struct resize share: resize.c starts each one, and cow.c and clone.c go on
 * with theirs when the file is flushed. On the client's loop. */
#ifndef CAIRN_CLIENT_FILE_RESIZE_H
#define CAIRN_CLIENT_FILE_RESIZE_H

#include "client/core/meta_op.h"
#include "client/file/data.h"

/* An operation on a chunk. It is cancelled if the resize is abandoned. */
struct chunk_change {
    struct list node; /* resize->changes */
    struct resize *resize;
    bool is_again;
    struct chunk_io io;
};
struct chunk_change *chunk_change_new(struct resize *r, struct chunk_place place,
                                      chunk_io_fn *done);
void chunk_change_free(struct chunk_change *take_change);

/* Tells the caller, and opens the gate. `attr` may be NULL for a `done_plain`. */
void resize_finish(struct resize *take_resize, int status, const struct wire_attr *attr);
/* Call it first when a request with `at_leader` has ended. True: `r` is freed. */
bool resize_is_abandoned(struct resize *r);
/* Call it with the status of a request that changes the file's size or chunks. */
void resize_note_reply(const struct resize *r, int status);
/* L40: the delegation has ended with its session, and other mounts may have written since. */
bool resize_has_lost_deleg(const struct resize *r);

/* ---- cow.c, clone.c ---- */

void cow_begin(struct resize *r);
void clone_begin(struct resize *r);
/* Sends meta_cow or meta_clone. op->arg of `finish` is `r`. */
void slots_request(struct resize *r, struct wire_message message, meta_finish_fn *finish);
/* Puts the attributes and slots of its reply into the file. Returns the request's status. */
int slots_receive(const struct meta_op *op, int status, const struct rpc_reply *reply);

enum { CHANGES_MAX = 16 }; /* chunk operations of one resize that are under way */
/* The last step of a truncate or fallocate. It reports r->status, if that is an error. */
void resize_tell_leader(struct resize *r);
/* reserve.c. Ends with that step. */
void reserve_begin(struct resize *r);

#endif
