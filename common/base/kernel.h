/* Where the supported Linux kernels differ (docs/internals/kernels.md). Any thread. */
#ifndef CAIRN_BASE_KERNEL_H
#define CAIRN_BASE_KERNEL_H

#include <stdint.h>

#include "common/base/err.h"

/* True if the running kernel is older than this version, or does not say. Use it only where no
 * probe exists, and only to choose the more careful way: vendors backport fixes. */
bool kernel_is_before(unsigned major, unsigned minor);
/* 0, or -ERR_CONFIG with the reason if Cairn does not support the running kernel. */
int kernel_check(struct err_text *why);

/* True for ext4, XFS and btrfs. On others, such as overlayfs, syncfs may not report a failed write,
 * so only the fsync of a file proves that it is on the disk. */
bool kernel_syncfs_reports_errors(int fd);
/* "btrfs", "ZFS" or "bcachefs" if the directory is on one of these, which write each change to a
 * new place. Else NULL. */
const char *kernel_copy_on_write_name(const char *path);
/* Like fdatasync, but it also reports a failed flush of the disk's cache on every kernel. It may
 * update the file's times. 0, or -1 with errno. */
int kernel_fdatasync(int fd);
/* Like syncfs, but it also flushes the disk's cache after overwrites, and fails if the file system
 * has shut down. It updates the times of `directory`. 0, or -1 with errno. */
int kernel_syncfs(int directory);

/* Returns a number that changes within one boot whenever the file system of `fd` may have lost its
 * page cache by an unmount. 0: there is none, or the file system can hide failed writes. Assume
 * then that the cache is lost. */
uint64_t kernel_mount_number(int fd);

#endif
