/* One kernel request from its arrival to its reply.
 *
 * Interrupts: the kernel sends one for each signal to the waiting process, also for signals that a
 * local file system would ignore. A request cannot be undone, and a program that repeats it would
 * meet its own change (L28). So only a dying caller gets EINTR; the mount checks every
 * REQUEST_INTERRUPT_MS. The request still runs to its end, and the result is discarded. An append
 * that has no offset yet is cancelled. */
#ifndef CAIRN_FUSE_OPS_REQUEST_H
#define CAIRN_FUSE_OPS_REQUEST_H

#include "fuse/kernel/invalidate.h"
#include "fuse/ops/holder.h"
#include "fuse/ops/respond.h"
#include "fuse/ops/state.h"

/* A handler replies through respond.h, because the mount must see each reply. */
#pragma GCC poison fuse_reply_err fuse_reply_buf fuse_reply_iov fuse_reply_data fuse_reply_readlink
#pragma GCC poison fuse_reply_entry fuse_reply_attr fuse_reply_create fuse_reply_open
#pragma GCC poison fuse_reply_write fuse_reply_statfs fuse_reply_xattr fuse_reply_lock
#pragma GCC poison fuse_reply_lseek fuse_reply_ioctl fuse_req_userdata

enum { REQUEST_INTERRUPT_MS = 2000 };

struct open_file {
    struct list node;             /* in the mount's files */
    struct client_handle *handle; /* its user is this struct */
    uint64_t number;              /* by which the kernel names it, also to a successor */
    struct holder_thread opener;
    pid_t writer;             /* the thread of the last write that was no write-back; 0 = none */
    uint32_t mode;            /* at open: set-id bits that a write has to clear */
    bool is_direct;           /* the kernel reads and writes past its pages */
    bool has_appended;        /* by a direct write */
    struct size_watch *watch; /* if it is direct and readable; else NULL */
};

/* A buffered write keeps its last page locked until the reply, if that page was not cached and is
 * only partly written. An invalidation then cannot end first, and need not: no program can read
 * that page. The kernel does not tell which case it is, so the reply waits this long at most. */
enum { LOCKED_PAGE_MS = 100 };

struct request {
    struct mount *m;
    fuse_req_t req; /* NULL after an early reply, such as EINTR */
    uint64_t arrived_ms;
    struct loop_timer timer;
    uint64_t inode, parent, offset;
    size_t size, at;
    uint32_t name;       /* estale_name */
    char *text;          /* of that name; owned, or NULL */
    uint64_t old_parent; /* of a removal or rename */
    char *old_text;      /* the old name of a rename; owned, or NULL */
    unsigned rename_flags;
    bool has_dropped; /* moved.h */
    bool is_outdated; /* the kernel will discard the attributes in its reply */
    struct buf *block;
    struct open_file *file;
    struct client_handle *flushed;
    int status; /* of the flush, or of a failed write */
    uint64_t lock_owner;
    uint64_t lock_losses; /* of a read or write: client_lock_losses at its arrival */
    struct directory *directory;
    bool plus, sets_attr;
    bool appends, is_writeback, is_direct, syncs, syncs_times, truncates, executes, kills_setid;
    loop_fn *then;        /* of request_wait */
    loop_fn *after_flush; /* of write_backs_flush */
    off_t from;           /* of a seek */
    int whence;
    enum client_fallocate_mode how;
    bool notes_read; /* an open for reading */
    struct client_append append;
    struct list append_node; /* mount.appends */
    struct client_opened opened;
    struct client_setattr set; /* of a setattr that waits */
};

struct request *request_new(fuse_req_t req);
/* Acts as if an interrupt had come. The kernel sends none for the FLUSH of a killed process. */
void request_watch_caller(struct request *r);
/* Frees `r`. Returns the kernel's request, which now needs its reply, or NULL if it was
 * interrupted. */
fuse_req_t request_end(struct request *r);
/* Ends it with a status of the client. */
void request_end_status(struct request *r, int status);
/* It ends with ESTALE, upon which the kernel may ask again (estale.h). */
void request_note_refusal(struct request *r);
/* The caller may act on the whole mount: it has opened the mount's root, or it runs on the host,
 * where a mount of a subdirectory is a bind mount. Root of a container may have only a volume. */
bool request_has_whole_mount(fuse_req_t req, uint64_t inode);
/* L87: call it when a truncate or a hole in r->inode has ended. The kernel drops their pages only
 * after a reply of success, although a failed or interrupted call may have removed the bytes. */
void request_note_removal(const struct request *r, int status);
/* L70: until this append has dropped the cached page with the old end, that page has zeros in its
 * place. So the kernel must not hear of the new size before request_show_append or the reply. */
void request_hide_append(struct request *r);
void request_show_append(struct request *r);
/* The file's `size`, without the hidden appends. */
uint64_t request_shown_size(const struct mount *m, uint64_t inode, uint64_t size);
/* What stat shows. */
struct stat request_stat(const struct mount *m, const struct wire_attr *attr);
/* The st_ino of an inode. */
uint64_t request_shown_inode(const struct mount *m, uint64_t inode);
/* Lets the request wait for an invalidation, at most `limit_ms` unless that is 0. Then then(r)
 * runs; the mount may have ended by then. If the invalidation was cancelled, the request has
 * already failed, and then(r) only cleans up, as after an interrupt. */
struct invalidate_wait request_wait(struct request *r, loop_fn *then, unsigned limit_ms);
/* Invalidates these bytes of `r->inode`, and then calls then(r) as request_wait does. */
void request_invalidate(struct request *r, struct deleg_range range, loop_fn *then);
/* L69: an asynchronous direct call has one of the kernel's slots, and an invalidation may need one
 * for a write-back. True if the next call that waits may have the last slot. request_invalidate
 * then does not let it wait for longer than LOCKED_PAGE_MS. */
bool request_has_last_slot(const struct request *r);
/* True if the request has been interrupted or the mount has ended. It then ends the request. */
bool request_end_if_over(struct request *r);
/* From the callback of client_await_size: the kernel takes the size of `r->inode`, if another mount
 * may have changed it. Then then(r), perhaps at once; the mount may have ended by then. */
void request_tell_size(struct request *r, loop_fn *then);
/* For a call that may extend r->inode from r->offset on. Calls `then`, maybe at once, when the page
 * with the kernel's old end is gone. The kernel zeroes the rest of that page, although it may hold
 * another mount's bytes (L54). */
void request_drop_old_end(struct request *r, loop_fn *then);
/* For client_done_fn and client_attr_fn whose attributes are not wanted. */
void request_on_done(void *arg, int status);
void request_on_attr_done(void *arg, int status, const struct wire_attr *attr);

/* False if the kernel gets no reply, or may discard its attributes. It may cache nothing then. */
bool request_may_show(const struct request *r);
/* Records that the reply to `req` lets the kernel cache the attributes of `inode` for `valid_ms`,
 * which may be 0. Returns `valid_ms`. */
unsigned request_note_shown(fuse_req_t req, uint64_t inode, unsigned valid_ms);

/* What the kernel is told of a name, for `valid_ms`. */
struct fuse_entry_param request_entry(const struct mount *m, const struct wire_attr *attr,
                                      unsigned valid_ms);

static inline struct mount *request_mount(fuse_req_t req)
{
    return respond_claim(req);
}

/* The caller, as one whom the kernel has checked (docs/reference/keys.md). Where the leader does
 * not take its word, with groups. These are valid until the next call. */
struct client_caller request_caller(fuse_req_t req);
/* The same, always with groups: they decide whether a change of a file takes its set-gid bit. They
 * are read from /proc, in some 10 us. A process in another pid namespace has none. */
struct client_caller request_caller_with_groups(fuse_req_t req);
/* L93: the kernel discards a reply's attributes if a write ends meanwhile, and then checks the
 * caller by the old ones. True if the permissions of this open file have changed, and the leader
 * can judge the caller as the kernel would. The caller must be waiting for `req`. */
bool request_has_old_rights(fuse_req_t req, uint64_t inode);
/* In that case, makes `who` a caller that the leader checks. */
void request_check_again(fuse_req_t req, uint64_t inode, struct client_caller *who);
/* The same for a write. It may be asynchronous, so that its caller can exit meanwhile (caller.h).
 */
struct client_caller request_writer(fuse_req_t req);
/* Of a new file with this mode. The leader decides whether it keeps a set-gid bit (L33). */
struct client_caller request_creator(fuse_req_t req, mode_t mode);
/* For what only an owner may do. The leader checks that itself (L33). So a caller whose
 * capabilities cover the owner and group that the mount knows of goes by their ids. */
struct client_caller request_owner(fuse_req_t req, uint64_t inode);
/* Marks the caller of a change if it is NFS-Ganesha as root. Ganesha checks a user's rights itself,
 * and then opens, links and sets attributes as root, whom the audit log must not blame. */
void request_mark_nfs_user(fuse_req_t req, struct client_caller *who);
/* For requests that the leader allows to any user. Never has groups. */
struct client_caller request_anybody(fuse_req_t req);

#endif
