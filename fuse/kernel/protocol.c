/* The parts of the kernel's protocol that libfuse 3.14 does not pass on. In this order: the reply
 * to INIT, patches of newer requests, the notifications that the notifier writes to the device, and
 * functions that read single fields from a raw request. */
#include "fuse/kernel/protocol.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "fuse/process/tuning.h"

#include "common/base/banned.h"

enum {                                /* in flags2 */
       DIRECT_IO_ALLOW_MMAP = 1 << 4, /* since Linux 6.6 */
       HAS_SYNCFS = 1 << 12,          /* since protocol 7.47, for root */
};

/* The request's arguments behind its header, or NULL when it is another one or too short. */
static const void *arguments(const uint8_t *request, size_t size, uint32_t opcode, size_t want)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return NULL;
    memcpy(&header, request, sizeof header);
    if (header.opcode != opcode || size < sizeof header + want)
        return NULL;
    return request + sizeof header;
}

/* Four features stay off:
 *   - AUTO_INVAL_DATA would drop a file's pages whenever its mtime changes.
 *   - EXPLICIT_INVAL_DATA would keep the pages when another mount has made the file longer. The
 *     last page would then show zeros behind the old end.
 *   - With the writeback cache, the kernel would own sizes and times.
 *   - With READDIRPLUS_AUTO, a program that lists first and calls stat later gets attributes only
 *     with the first reply. ops_dir.c decides instead. */
static constexpr uint32_t WANTED_FLAGS =
    FUSE_INIT_EXT | FUSE_BIG_WRITES | FUSE_MAX_PAGES | FUSE_ASYNC_READ | FUSE_ASYNC_DIO |
    FUSE_POSIX_LOCKS | FUSE_FLOCK_LOCKS | FUSE_ATOMIC_O_TRUNC | FUSE_EXPORT_SUPPORT |
    FUSE_DO_READDIRPLUS | FUSE_CACHE_SYMLINKS | FUSE_SETXATTR_EXT | FUSE_POSIX_ACL |
    FUSE_DONT_MASK |         /* modes come as they were asked for, with the umask */
    FUSE_PARALLEL_DIROPS |   /* 7 times the lookups per second at 5 ms of latency */
    FUSE_HANDLE_KILLPRIV_V2; /* the mount clears set-id bits: no getxattr per write */

bool protocol_accept_init(const uint8_t *request, size_t size, struct fuse_init_out *ret_reply,
                          struct kernel_traits *traits)
{
    const size_t short_size = offsetof(struct fuse_init_in, flags2); /* before Linux 5.17 */
    struct fuse_init_in offered = {0};
    const void *in = arguments(request, size, FUSE_INIT, short_size);
    if (!in)
        return false;
    bool is_long = arguments(request, size, FUSE_INIT, sizeof offered) != NULL;
    memcpy(&offered, in, is_long ? sizeof offered : short_size);
    *ret_reply = (struct fuse_init_out){
        .major = FUSE_KERNEL_VERSION,
        .minor = PROTOCOL_MINOR,
        .flags = offered.flags & WANTED_FLAGS,
        .flags2 = offered.flags2 & (DIRECT_IO_ALLOW_MMAP | HAS_SYNCFS),
        .max_readahead = offered.max_readahead,
        .max_write = MOUNT_WRITE_MAX,
        .max_pages = (uint16_t)(MOUNT_WRITE_MAX / getpagesize()),
        .max_background = TUNING_BACKGROUND,
        .congestion_threshold = TUNING_BACKGROUND * 3 / 4,
        .time_gran = 1,
    };
    traits->flags_set_id = (ret_reply->flags & FUSE_HANDLE_KILLPRIV_V2) != 0;
    traits->has_long_setxattr = (ret_reply->flags & FUSE_SETXATTR_EXT) != 0;
    traits->maps_direct_files = (ret_reply->flags2 & DIRECT_IO_ALLOW_MMAP) != 0;
    return true;
}

static size_t shorten_setxattr(uint8_t *in, size_t size)
{
    struct fuse_setxattr_in set;
    memcpy(&set, in, sizeof set);
    set.flags |= set.setxattr_flags & FUSE_SETXATTR_ACL_KILL_SGID ? PROTOCOL_KILL_SGID : 0;
    memcpy(in, &set, FUSE_COMPAT_SETXATTR_IN_SIZE);
    memmove(in + FUSE_COMPAT_SETXATTR_IN_SIZE, in + sizeof set, size - sizeof set);
    return size - sizeof set + FUSE_COMPAT_SETXATTR_IN_SIZE;
}

size_t protocol_translate(uint8_t *request, size_t size, bool long_setxattr)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return size;
    memcpy(&header, request, sizeof header);
    if (header.opcode == FUSE_TMPFILE || header.opcode == FUSE_SYNCFS)
        header.opcode = header.opcode == FUSE_TMPFILE ? FUSE_CREATE : FUSE_ACCESS;
    if (long_setxattr && arguments(request, size, FUSE_SETXATTR, sizeof(struct fuse_setxattr_in)))
        size = sizeof header + shorten_setxattr(request + sizeof header, size - sizeof header);
    header.len = (uint32_t)size;
    memcpy(request, &header, sizeof header);
    return size;
}

bool protocol_is_known(const uint8_t *request)
{
    struct fuse_in_header header;
    memcpy(&header, request, sizeof header);
    return header.opcode <= FUSE_COPY_FILE_RANGE;
}

void protocol_refuse(int fd, const uint8_t *request, size_t size, int error)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return;
    memcpy(&header, request, sizeof header);
    struct fuse_out_header out = {.len = sizeof out, .error = -error, .unique = header.unique};
    (void)!write(fd, &out, sizeof out); /* fails for requests that expect no reply */
}

int protocol_clone_device(int fd)
{
    uint32_t original = (uint32_t)fd;
    int clone_fd = open("/dev/fuse", O_RDWR | O_CLOEXEC | O_NONBLOCK);
    if (clone_fd < 0)
        return -errno;
    if (ioctl(clone_fd, FUSE_DEV_IOC_CLONE, &original) == 0)
        return clone_fd;
    int status = -errno;
    close(clone_fd);
    return status;
}

/* An inode that the kernel does not know is an error that means: nothing to do. */
static void notify(int fd, int code, struct iovec body, struct iovec tail)
{
    struct fuse_out_header header = {.len = (uint32_t)(sizeof header + body.iov_len + tail.iov_len),
                                     .error = code};
    const struct iovec parts[] = {{&header, sizeof header}, body, tail};
    (void)!writev(fd, parts, 3);
}

void protocol_inval_inode(int fd, uint64_t inode, off_t offset, off_t size)
{
    struct fuse_notify_inval_inode_out inval = {.ino = inode, .off = offset, .len = size};
    notify(fd, FUSE_NOTIFY_INVAL_INODE, (struct iovec){&inval, sizeof inval}, (struct iovec){0});
}

void protocol_inval_entry(int fd, uint64_t parent, const char *name)
{
    size_t size = strlen(name);
    struct fuse_notify_inval_entry_out inval = {.parent = parent, .namelen = (uint32_t)size};
    notify(fd, FUSE_NOTIFY_INVAL_ENTRY, (struct iovec){&inval, sizeof inval},
           (struct iovec){(void *)(uintptr_t)name, size + 1});
}

/* The kernel takes the size of a store first, and copies the bytes afterwards. The copy from a null
 * address fails, so only the size changes. A real byte would overwrite what a mapping has put there
 * (L26). */
void protocol_store_nothing(int fd, uint64_t inode, uint64_t offset, uint32_t size)
{
    struct fuse_notify_store_out store = {.nodeid = inode, .offset = offset, .size = size};
    notify(fd, FUSE_NOTIFY_STORE, (struct iovec){&store, sizeof store}, (struct iovec){NULL, size});
}

/* Asks for none of the file's cached bytes. The kernel's answer is a request. */
void protocol_mark(int fd, uint64_t inode, uint64_t marker)
{
    struct fuse_notify_retrieve_out retrieve = {.notify_unique = marker, .nodeid = inode};
    notify(fd, FUSE_NOTIFY_RETRIEVE, (struct iovec){&retrieve, sizeof retrieve}, (struct iovec){0});
}

bool protocol_is_marker(const uint8_t *request, size_t size, uint64_t *ret_inode,
                        uint64_t *ret_marker)
{
    struct fuse_in_header header;
    if (!arguments(request, size, FUSE_NOTIFY_REPLY, 0))
        return false;
    memcpy(&header, request, sizeof header);
    *ret_inode = header.nodeid;
    *ret_marker = header.unique;
    return true;
}

/* A field of the request's arguments; 0 when it is another request. */
static uint32_t field(const uint8_t *request, size_t size, uint32_t opcode, size_t want,
                      size_t offset)
{
    uint32_t value = 0;
    const uint8_t *in = arguments(request, size, opcode, want);
    if (in)
        memcpy(&value, in + offset, sizeof value);
    return value;
}

static uint32_t write_flags(const uint8_t *request, size_t size)
{
    return field(request, size, FUSE_WRITE, sizeof(struct fuse_write_in),
                 offsetof(struct fuse_write_in, write_flags));
}

bool protocol_write_kills_setid(const uint8_t *request, size_t size)
{
    return (write_flags(request, size) & FUSE_WRITE_KILL_SUIDGID) != 0;
}

static uint32_t setattr_valid(const uint8_t *request, size_t size)
{
    return field(request, size, FUSE_SETATTR, sizeof(struct fuse_setattr_in),
                 offsetof(struct fuse_setattr_in, valid));
}

bool protocol_setattr_kills_setid(const uint8_t *request, size_t size)
{
    return (setattr_valid(request, size) & FATTR_KILL_SUIDGID) != 0;
}

uint32_t protocol_open_flags(const uint8_t *request, size_t size)
{
    return field(request, size, FUSE_OPEN, sizeof(struct fuse_open_in),
                 offsetof(struct fuse_open_in, flags)) |
           field(request, size, FUSE_READ, sizeof(struct fuse_read_in),
                 offsetof(struct fuse_read_in, flags));
}

bool protocol_is_write_back(const uint8_t *request, size_t size)
{
    return (write_flags(request, size) & FUSE_WRITE_CACHE) != 0;
}

bool protocol_is_direct_read(const uint8_t *request, size_t size)
{
    return field(request, size, FUSE_READ, sizeof(struct fuse_read_in),
                 offsetof(struct fuse_read_in, read_flags)) &
           FUSE_READ_LOCKOWNER;
}

static enum barrier_kind barrier_kind_of(uint32_t opcode, const uint8_t *request, size_t size)
{
    switch (opcode) {
    case FUSE_WRITE:
        return protocol_is_write_back(request, size) ? BARRIER_WRITE_BACK : BARRIER_BACKGROUND;
    case FUSE_READ:
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
        return BARRIER_BACKGROUND;
    case FUSE_SETATTR:
        return setattr_valid(request, size) & FATTR_SIZE ? BARRIER_TRUNCATE : BARRIER_OTHER;
    case FUSE_FSYNC:
        return BARRIER_FSYNC;
    default:
        return BARRIER_OTHER;
    }
}

struct barrier_request protocol_barrier_request(const uint8_t *request, size_t size)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return (struct barrier_request){.kind = BARRIER_OTHER};
    memcpy(&header, request, sizeof header);
    bool is_io = header.opcode == FUSE_READ || header.opcode == FUSE_WRITE;
    return (struct barrier_request){barrier_kind_of(header.opcode, request, size), header.nodeid,
                                    header.unique, is_io ? header.pid : 0};
}

uint32_t protocol_ioctl(const uint8_t *request, size_t size)
{
    return field(request, size, FUSE_IOCTL, sizeof(struct fuse_ioctl_in),
                 offsetof(struct fuse_ioctl_in, cmd));
}

uint32_t protocol_lock_process(const uint8_t *request, size_t size)
{
    return field(request, size, FUSE_SETLK, sizeof(struct fuse_lk_in),
                 offsetof(struct fuse_lk_in, lk.pid)) |
           field(request, size, FUSE_SETLKW, sizeof(struct fuse_lk_in),
                 offsetof(struct fuse_lk_in, lk.pid));
}

bool protocol_takes_lock(const uint8_t *request, size_t size, uint64_t *ret_owner,
                         bool *ret_is_flock)
{
    struct fuse_lk_in lock;
    const uint8_t *in = arguments(request, size, FUSE_SETLK, sizeof lock);
    if (!in)
        in = arguments(request, size, FUSE_SETLKW, sizeof lock);
    if (!in)
        return false;
    memcpy(&lock, in, sizeof lock);
    if (lock.lk.type == F_UNLCK)
        return false;
    *ret_owner = lock.owner;
    *ret_is_flock = (lock.lk_flags & FUSE_LK_FLOCK) != 0;
    return true;
}
