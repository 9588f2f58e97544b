/* The replies to the kernel's requests. Each function ends its request, and records that for the
 * lock filter, the barriers and the statistics. On the loop.
 *
 * libfuse has no hook for the replies that it writes, and does not tell the kernel's number of a
 * request. So a handler first *claims* its request, which ties it to the call that the mount has
 * just read. The mount writes errors and data itself, because it may have to hold them back, or to
 * pass them to a worker. libfuse writes all other replies. */
#ifndef CAIRN_FUSE_OPS_RESPOND_H
#define CAIRN_FUSE_OPS_RESPOND_H

#include "fuse/ops/state.h"

/* Returns the mount of a request. A handler has no other way to the mount, so its first call is
 * about its own request, and claims it. */
struct mount *respond_claim(fuse_req_t req);

/* `error` is an errno value, or 0 for a success without a result. */
void respond_error(fuse_req_t req, int error);
/* The same for a call that no handler has got. */
void respond_refuse(struct mount *m, struct timed_call *call, int error);
void respond_data(fuse_req_t req, const void *data, size_t size);
/* At most CLIENT_READ_PIECES_MAX. */
void respond_pieces(fuse_req_t req, const struct slice *pieces, unsigned count);
/* The same inside the client_read_fn of a read that is not short (bulk_replies.h). */
void respond_full_read(fuse_req_t req, const struct slice *pieces, unsigned count);

/* As libfuse's functions of these names. Two return 0 if the kernel has taken the handle. */
[[nodiscard]] int respond_open(fuse_req_t req, const struct fuse_file_info *info);
[[nodiscard]] int respond_create(fuse_req_t req, const struct fuse_entry_param *entry,
                                 const struct fuse_file_info *info);
void respond_entry(fuse_req_t req, const struct fuse_entry_param *entry);
void respond_attr(fuse_req_t req, const struct stat *st, double valid_s);
void respond_write(fuse_req_t req, size_t size);
void respond_statfs(fuse_req_t req, const struct statvfs *st);
void respond_xattr(fuse_req_t req, size_t size);
void respond_lock(fuse_req_t req, const struct flock *lock);
void respond_lseek(fuse_req_t req, off_t offset);
void respond_ioctl(fuse_req_t req, const void *data, size_t size);

/* The side_reply_sent_fn of the mount `arg`: counts a call, and frees it. */
void respond_count(void *arg, void *take_call);

#endif
