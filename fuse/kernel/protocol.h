/* The parts of the kernel's protocol that libfuse 3.14 does not pass on, in both directions. */
#ifndef CAIRN_FUSE_KERNEL_PROTOCOL_H
#define CAIRN_FUSE_KERNEL_PROTOCOL_H

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#ifndef FUSE_USE_VERSION
#define FUSE_USE_VERSION 312
#endif
#include <fuse_lowlevel.h>

#include "fuse/kernel/barrier.h"

enum {
    PROTOCOL_MINOR = 31, /* of the version that the mount speaks, with any libfuse */
    MOUNT_WRITE_MAX = 1 << 20,
    /* Requests are read so far behind the start of a block that the data of a WRITE, behind its 80
     * bytes of headers, begins on a page. */
    MOUNT_READ_AT = 4096 - 80,
    MOUNT_BLOCK_SIZE = 4096 + MOUNT_WRITE_MAX + 4096,
};

/* How this kernel differs from others (docs/internals/kernels.md). */
struct kernel_traits {
    /* From INIT. */
    bool flags_set_id;      /* it leaves set-id bits to the mount, and flags the request (5.11) */
    bool has_long_setxattr; /* it says whether an ACL takes the set-gid bit away (5.13) */
    bool maps_direct_files; /* and it writes dirty pages back before a direct call (6.6) */
    /* From its version. */
    bool keeps_size_of_copy; /* copy_file_range raises its size of the file (5.16) */
    bool copies_write_backs; /* barrier.h (until 6.15) */
    bool detaches_on_error;  /* a failed lookup ends the mounts below the name (not in 7.3) */
};

/* True if the request is INIT. It then makes the reply, and sets the traits that INIT shows. The
 * mount makes this reply itself, because libfuse 3.14 lacks some of the flags, and each later
 * release has other defaults. */
struct fuse_init_out;
bool protocol_accept_init(const uint8_t *request, size_t size, struct fuse_init_out *ret_reply,
                          struct kernel_traits *traits);

/* Changes requests that libfuse 3.14 does not know into those of the same form. TMPFILE becomes
 * CREATE with PROTOCOL_NO_NAME. SYNCFS becomes ACCESS, which the kernel never sends to a mount with
 * default_permissions. The longer SETXATTR becomes the short one, with PROTOCOL_KILL_SGID among its
 * flags if the kernel asks for that. Returns the new size. */
#define PROTOCOL_NO_NAME "/"
enum { PROTOCOL_KILL_SGID = 1 << 30 };
size_t protocol_translate(uint8_t *request, size_t size, bool long_setxattr);
/* False for a translated request that is newer than the mount. A newer libfuse must not get it: it
 * may pass it to the handler of an older request, past the lock filter. */
bool protocol_is_known(const uint8_t *request);

/* True for a WRITE, or a SETATTR of the size, whose caller may not keep set-id bits. */
bool protocol_write_kills_setid(const uint8_t *request, size_t size);
bool protocol_setattr_kills_setid(const uint8_t *request, size_t size);

/* The flags of open(2) in an OPEN or a READ; else 0. */
uint32_t protocol_open_flags(const uint8_t *request, size_t size);
/* True for a WRITE of a page that is dirty through a mapping. */
bool protocol_is_write_back(const uint8_t *request, size_t size);
/* What a barrier needs to know of the request. */
struct barrier_request protocol_barrier_request(const uint8_t *request, size_t size);
/* True for a READ into a program's own buffer. */
bool protocol_is_direct_read(const uint8_t *request, size_t size);
/* True for the request that protocol_mark has caused. */
bool protocol_is_marker(const uint8_t *request, size_t size, uint64_t *ret_inode,
                        uint64_t *ret_marker);
/* The command of an IOCTL; else 0. */
uint32_t protocol_ioctl(const uint8_t *request, size_t size);
/* The process in a SETLK or SETLKW, which libfuse does not pass on for flock; else 0. */
uint32_t protocol_lock_process(const uint8_t *request, size_t size);
/* True for a SETLK or SETLKW that is no unlock. */
bool protocol_takes_lock(const uint8_t *request, size_t size, uint64_t *ret_owner,
                         bool *ret_is_flock);

/* Another descriptor of the same connection as the device `fd`, or -errno. It does not block. Its
 * close fails only the requests that were read from it; the last close ends the connection. */
int protocol_clone_device(int fd);

/* For the notifier only: each of these can wait for a lock of the kernel, if only behind an
 * unmount (L80). `fd` is the device. */
/* Drops the attributes, and the pages of that range. Offset -1: no page; size 0: to the end. */
void protocol_inval_inode(int fd, uint64_t inode, off_t offset, off_t size);
/* Drops the directory entry. */
void protocol_inval_entry(int fd, uint64_t parent, const char *name);
/* Makes the file at least `offset` + `size` bytes long for the kernel, and changes no page. */
void protocol_store_nothing(int fd, uint64_t inode, uint64_t offset, uint32_t size);
/* Has the kernel queue a request behind all others in the device. `inode` is a regular file. */
void protocol_mark(int fd, uint64_t inode, uint64_t marker);

/* Replies with an errno value to a request that was read from the device `fd`. */
void protocol_refuse(int fd, const uint8_t *request, size_t size, int error);

#endif
