/* Hides where the supported Linux kernels differ (kernel.h): the check of the version, flushes
 * that reliably report errors, and a number that shows whether a file system was mounted anew. */
#define _GNU_SOURCE /* statx, syncfs */
#include "common/base/kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/write_out.h"

#include "common/base/banned.h"

enum {
    OLDEST_MAJOR = 5, /* the oldest kernel that the tests boot */
    OLDEST_MINOR = 10,
    STATX_MOUNT_UNIQUE = 0x4000, /* STATX_MNT_ID_UNIQUE of Linux 6.8, not in every header */
};

bool kernel_is_before(unsigned major, unsigned minor)
{
    struct utsname name;
    char *end;
    if (uname(&name) != 0)
        return true;
    unsigned long own_major = strtoul(name.release, &end, 10);
    unsigned long own_minor = *end == '.' ? strtoul(end + 1, NULL, 10) : 0;
    return own_major < major || (own_major == major && own_minor < minor);
}

int kernel_check(struct err_text *why)
{
    struct utsname name = {.release = "?"};
    if (!kernel_is_before(OLDEST_MAJOR, OLDEST_MINOR))
        return 0;
    (void)uname(&name);
    return err_set(ERR_CONFIG, why,
                   "Linux %s is too old: it can hide failed writes from Cairn; boot Linux %d.%d or "
                   "later",
                   name.release, OLDEST_MAJOR, OLDEST_MINOR);
}

/* ---- flushes ---- */

static bool has_type(int fd, uint32_t magic)
{
    struct statfs fs;
    return fstatfs(fd, &fs) == 0 && (uint32_t)fs.f_type == magic;
}

bool kernel_syncfs_reports_errors(int fd)
{
    return has_type(fd, EXT4_SUPER_MAGIC) || has_type(fd, XFS_SUPER_MAGIC) ||
           has_type(fd, BTRFS_SUPER_MAGIC);
}

const char *kernel_copy_on_write_name(const char *path)
{
    const uint32_t zfs_magic = 0x2fc12fc1, bcachefs_magic = 0xca451a4e;
    const char *name = NULL;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    if (has_type(fd, BTRFS_SUPER_MAGIC))
        name = "btrfs";
    else if (has_type(fd, zfs_magic))
        name = "ZFS";
    else if (has_type(fd, bcachefs_magic))
        name = "bcachefs";
    (void)close(fd);
    return name;
}

/* A new time needs a commit of the journal. That flushes the disk's cache, and reports failure. */
static int commit_journal(int fd)
{
    return futimens(fd, NULL) != 0 ? -1 : fsync(fd);
}

/* Before Linux 6.0, XFS ignores a failed flush of the disk's cache unless a journal commit
 * carries that flush (D64). So there this writes the data, and then forces a commit. */
int kernel_fdatasync(int fd)
{
    if (!kernel_is_before(6, 0) || !has_type(fd, XFS_SUPER_MAGIC))
        return fdatasync(fd);
    errno = write_out(fd, 0, 0, true);
    return errno != 0 ? -1 : commit_journal(fd);
}

/* syncfs alone is not enough (D64). It succeeds at once on an ext4 or btrfs that an error has
 * stopped. And XFS flushes no cache if its journal is clean, as it is after overwrites. */
int kernel_syncfs(int directory)
{
    return syncfs(directory) != 0 ? -1 : commit_journal(directory);
}

/* ---- mounts ---- */

static uint64_t inode_at(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 ? st.st_ino : 0;
}

static uint64_t btrfs_number(int fd)
{
    struct btrfs_ioctl_fs_info_args info = {0};
    char path[64] = "/sys/fs/btrfs/";
    if (ioctl(fd, BTRFS_IOC_FS_INFO, &info) != 0)
        return 0;
    for (unsigned i = 0; i < BTRFS_FSID_SIZE; i++) {
        size_t at = strlen(path);
        bool begins_group = i >= 4 && i <= 10 && i % 2 == 0;
        (void)snprintf(path + at, sizeof path - at, "%s%02x", begins_group ? "-" : "",
                       info.fsid[i]);
    }
    return inode_at(path);
}

/* ext4, XFS and btrfs make a directory in sysfs when they read their superblock. Its inode number
 * is new each time, and the same in all mount namespaces. 0: there is none. */
static uint64_t superblock_number(int fd, const struct statx *x)
{
    static const char *const kinds[] = {"ext4", "xfs"};
    char path[128], device[256] = "";
    uint64_t number = 0;
    if (has_type(fd, BTRFS_SUPER_MAGIC))
        return btrfs_number(fd);
    (void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u", x->stx_dev_major, x->stx_dev_minor);
    const char *name = readlink(path, device, sizeof device - 1) > 0 ? strrchr(device, '/') : NULL;
    for (size_t i = 0; name && number == 0 && i < sizeof kinds / sizeof *kinds; i++) {
        (void)snprintf(path, sizeof path, "/sys/fs/%s%.64s", kinds[i], name);
        number = inode_at(path);
    }
    return number;
}

/* Prefers the superblock's number. The mount id is only the second choice, because systemd gives
 * a service new mounts at each start, so that a restart would look like a power cut (D53).
 * Before Linux 6.8 the id proves nothing: the next mount gets the same one. The top bit keeps
 * the two kinds of numbers apart. */
uint64_t kernel_mount_number(int fd)
{
    struct statx x = {0};
    if (!kernel_syncfs_reports_errors(fd) ||
        statx(fd, "", AT_EMPTY_PATH, STATX_MOUNT_UNIQUE, &x) != 0)
        return 0;
    uint64_t superblock = superblock_number(fd, &x);
    if (superblock != 0 || !(x.stx_mask & STATX_MOUNT_UNIQUE))
        return superblock;
    return x.stx_mnt_id | (uint64_t)1 << 63;
}
