/* The handlers of kernel requests, by topic. Each makes one call of the client for a request, and
 * replies with its result. All run on the loop. */
#ifndef CAIRN_FUSE_OPS_OPS_H
#define CAIRN_FUSE_OPS_OPS_H

#include "fuse/ops/request.h"

/* ops_meta.c */
void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_forget(fuse_req_t req, fuse_ino_t inode, uint64_t count);
void ops_getattr(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi);
void ops_setattr(fuse_req_t req, fuse_ino_t inode, struct stat *st, int to_set,
                 struct fuse_file_info *fi);
void ops_readlink(fuse_req_t req, fuse_ino_t inode);
void ops_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev);
void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name);
void ops_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                const char *new_name, unsigned flags);
void ops_link(fuse_req_t req, fuse_ino_t inode, fuse_ino_t new_parent, const char *new_name);

/* ops_mount.c */
/* True if this getattr must fail at once, so that umount(8) reaches its helper. */
bool ops_is_getattr_of_umount(fuse_req_t req, fuse_ino_t inode);
void ops_statfs(fuse_req_t req, fuse_ino_t inode);
void ops_ioctl(fuse_req_t req, fuse_ino_t inode, unsigned command, void *argument,
               struct fuse_file_info *fi, unsigned flags, const void *in, size_t in_size,
               size_t out_size);

/* ops_xattr.c */
void ops_getxattr(fuse_req_t req, fuse_ino_t inode, const char *name, size_t size);
void ops_setxattr(fuse_req_t req, fuse_ino_t inode, const char *name, const char *value,
                  size_t size, int flags);
void ops_removexattr(fuse_req_t req, fuse_ino_t inode, const char *name);
void ops_listxattr(fuse_req_t req, fuse_ino_t inode, size_t size);

/* ops_dir.c */
/* Adds an open directory to the mount, which owns it. */
struct directory *ops_add_directory(struct mount *m, uint64_t number,
                                    const struct kept_directory *as);
/* Writes its record in the ledger. */
void ops_keep_directory(struct mount *m, const struct directory *d);
void ops_close_directory(struct mount *m, struct directory *take_directory);
void ops_opendir(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi);
void ops_readdir(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset,
                 struct fuse_file_info *fi);
void ops_readdirplus(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset,
                     struct fuse_file_info *fi);
void ops_releasedir(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi);
void ops_fsyncdir(fuse_req_t req, fuse_ino_t inode, int datasync, struct fuse_file_info *fi);
/* The request for the size of MOUNT_SYNC_XATTR. */
void ops_sync_by_path(fuse_req_t req, fuse_ino_t inode);
/* It comes as ACCESS (protocol.h). */
void ops_syncfs(fuse_req_t req, fuse_ino_t inode, int unused);

/* ops_open.c */
/* Adds an open file to the mount, which owns it. */
struct open_file *ops_add_file(struct mount *m, uint64_t number, struct client_handle *take_handle,
                               const struct kept_file *as);
void ops_close_file(struct mount *m, struct open_file *take_file);
void ops_open(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi);
void ops_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                struct fuse_file_info *fi);
void ops_release(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi);
/* False if the caller or the mount asks for no atime updates. */
bool ops_notes_read(const struct mount *m, const struct fuse_file_info *fi);

/* ops_file.c, ops_clone.c, ops_seek.c */
void ops_read(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset,
              struct fuse_file_info *fi);
void ops_write(fuse_req_t req, fuse_ino_t inode, const char *data, size_t size, off_t offset,
               struct fuse_file_info *fi);
void ops_flush(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi);
void ops_fsync(fuse_req_t req, fuse_ino_t inode, int datasync, struct fuse_file_info *fi);
void ops_copy_range(fuse_req_t req, fuse_ino_t from_inode, off_t from_offset,
                    struct fuse_file_info *from, fuse_ino_t to_inode, off_t to_offset,
                    struct fuse_file_info *to, size_t size, int flags);
void ops_fallocate(fuse_req_t req, fuse_ino_t inode, int mode, off_t offset, off_t size,
                   struct fuse_file_info *fi);
void ops_lseek(fuse_req_t req, fuse_ino_t inode, off_t offset, int whence,
               struct fuse_file_info *fi);

/* ops_trash.c */
void ops_mark_writable(fuse_req_t req, fuse_ino_t inode);
/* `in`: a struct trash_ioctl, as a program has written it. `d` is NULL for a file. */
void ops_trash(fuse_req_t req, fuse_ino_t inode, const struct directory *d, struct slice in);

/* ops_lock.c */
void ops_getlk(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi, struct flock *lock);
void ops_setlk(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi, struct flock *lock,
               int waits);
void ops_flock(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi, int operation);

/* Both of a request that always names a handle. */
static inline struct open_file *open_file_of(fuse_req_t req, const struct fuse_file_info *fi)
{
    return map_get(&request_mount(req)->handles, fi->fh);
}

static inline struct directory *directory_of(fuse_req_t req, const struct fuse_file_info *fi)
{
    return map_get(&request_mount(req)->handles, fi->fh);
}

#endif
