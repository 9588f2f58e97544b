/* What the operations on metadata and open files share: one struct from the request to the
 * callback. */
#ifndef CAIRN_CLIENT_CORE_META_OP_H
#define CAIRN_CLIENT_CORE_META_OP_H

#include "client/core/meta_call.h"
#include "common/wire/codec.h"

struct meta_op;
/* Ends the operation: passes the reply to the callback. The op is freed afterwards. */
typedef void meta_finish_fn(struct meta_op *op, int status, struct rpc_reply *reply);

struct meta_op {
    struct meta_call call;
    struct client *c;
    meta_finish_fn *finish;
    union {
        client_attr_fn *attr;
        client_link_target_fn *link_target;
        client_readdir_fn *readdir;
        client_statfs_fn *statfs;
        client_open_fn *open;
        client_done_fn *done;
        client_xattrs_fn *xattrs;
        client_reply_fn *reply;
    } fn;
    void *arg;
    uint64_t inode, parent, new_parent;
    uint64_t cookie;         /* of a listing */
    uint64_t snapshot_epoch; /* of a setattr: when it was asked */
    uint32_t bytes_max;      /* of a listing */
    uint32_t flags;
    uint32_t uid, gid;
    uint64_t asked_at;                   /* the cache's `moment` at the request */
    uint64_t leased_at;                  /* the same if the reply has a lease; else 0 */
    uint64_t reclaims;                   /* sets of open files sent when it was asked */
    uint64_t private_from, private_next; /* of client_write_behind, when it was asked */
    struct client_usage *ret_usage;
    uint64_t payer;           /* of meta_credit: the inode that it is for, which does not change */
    struct client_file *file; /* a reference, or NULL */
    struct slice name, new_name; /* in `text` */
    uint8_t text[];
};

/* The caller fills in `fn`. */
struct meta_op *meta_op_new(struct client *c, meta_finish_fn *finish, void *arg);
/* The same, with copies of one or two names. */
struct meta_op *meta_op_new_named(struct client *c, meta_finish_fn *finish, void *arg,
                                  struct slice name, struct slice new_name);
/* op->call.body holds the encoded request. */
void meta_op_start(struct meta_op *op, enum meta_call_kind kind, uint16_t code);
/* `leased_at` for one part of a reply. `has_part`: the reply's enum leased_parts names it. */
uint64_t meta_leased_at(const struct meta_op *op, bool has_part);
/* True if a change awaits its reply that may remove the inode's last entry and reports it
 * closed. */
bool meta_is_removing(struct client *c, uint64_t inode);
/* True if a change of the directory's entries awaits its reply. */
bool meta_is_changing(struct client *c, uint64_t dir);
/* Frees an operation that ends without its finish function. */
void meta_op_free(struct meta_op *op);
/* Ends one that was not started. */
void meta_op_fail(struct meta_op *op, int status);
/* uid, gid and groups as the wire wants them; session and numbers are written at each send. */
struct wire_caller meta_caller(const struct client_caller *who);
/* Decodes the reply of an operation that ends with meta_entry_r. Returns 0 or an error. */
int meta_entry(const struct rpc_reply *reply, int status, struct msg_meta_entry_r *ret_entry);
/* The same for meta_rename_r, which ends a rename or a put. */
int meta_renamed(const struct rpc_reply *reply, int status, struct msg_meta_rename_r *ret_r);

#endif
