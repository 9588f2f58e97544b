/* Calls that take a path. Each process is root, so none checks a permission. */
#include "tests/world/libc/sys.h"

#include <linux/magic.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "tests/world/path.h"

#define OWN_DESCRIPTORS "/proc/self/fd/"
enum {
    DISK_MAJOR = 8,
    INODES = 1 << 24,
    STATX_MOUNT_UNIQUE = 0x4000, /* STATX_MNT_ID_UNIQUE of Linux 6.8, not in every header */
};

/* ---- paths ---- */

static int resolve(int dir_fd, const char *path, struct place *ret_place)
{
    if (strncmp(path, OWN_DESCRIPTORS, strlen(OWN_DESCRIPTORS)) == 0) {
        char *rest;
        dir_fd = (int)strtol(path + strlen(OWN_DESCRIPTORS), &rest, 10);
        path = rest + strspn(rest, "/");
    }
    const struct open_file *dir = sys_description(dir_fd, &open_file_ops);
    if (!dir && dir_fd != AT_FDCWD && path[0] != '/')
        return -EBADF;
    return path_resolve(sys_process()->host, dir ? dir->inode : NULL, path, ret_place);
}

static int find(int dir_fd, const char *path, struct inode **ret_inode)
{
    struct place place;
    int status = resolve(dir_fd, path, &place);
    if (status != 0 || !place.inode)
        return status != 0 ? status : -ENOENT;
    *ret_inode = place.inode;
    return 0;
}

/* The path may lead elsewhere after the wait. */
static int reach(enum disk_call_kind kind, int dir_fd, const char *path, struct place *ret_place)
{
    int status = resolve(dir_fd, path, ret_place);
    if (status == 0 && kind == DISK_OPEN && ret_place->inode)
        status = sys_reach_disk(kind, ret_place->inode, NULL, 0, 0);
    else if (status == 0)
        status = sys_reach_disk(kind, ret_place->dir, ret_place->name, 0, 0);
    return status != 0 ? status : resolve(dir_fd, path, ret_place);
}

static int make(struct place *place, mode_t mode)
{
    if (disk_free_bytes(place->dir->disk) < DISK_PAGE && S_ISDIR(mode))
        return -ENOSPC;
    place->inode = inode_create(place->dir->disk, mode);
    place->inode->born_us = place->inode->changed_us = host_wall_us(sys_process()->host);
    directory_set(place->dir, place->name, place->inode);
    inode_unref(place->inode);
    return 0;
}

/* ---- open ---- */

static int open_at(int dir_fd, const char *path, int flags, mode_t mode)
{
    struct inode *i;
    struct place place;
    bool creates = flags & O_CREAT && find(dir_fd, path, &i) != 0;
    int status = path[0] ? reach(creates ? DISK_NAME : DISK_OPEN, dir_fd, path, &place) : -ENOENT;
    if (status == 0 && !place.inode)
        status = flags & O_CREAT ? make(&place, S_IFREG | (mode & 0755)) : -ENOENT;
    else if (status == 0 && flags & O_EXCL)
        status = -EEXIST;
    if (status != 0)
        return status;
    if (flags & O_DIRECTORY && !S_ISDIR(place.inode->mode))
        return -ENOTDIR;
    if ((flags & O_ACCMODE) != O_RDONLY && S_ISDIR(place.inode->mode))
        return -EISDIR;
    if (flags & O_TRUNC)
        inode_resize(place.inode, 0);
    return open_file_install(place.inode, flags);
}

int sys_openat(int dir_fd, const char *path, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    mode_t mode = flags & O_CREAT ? va_arg(more, mode_t) : 0;
    va_end(more);
    return sys_status(open_at(dir_fd, path, flags, mode));
}

int sys_open(const char *path, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    mode_t mode = flags & O_CREAT ? va_arg(more, mode_t) : 0;
    va_end(more);
    return sys_status(open_at(AT_FDCWD, path, flags, mode));
}

static char *make_unique(char *pattern)
{
    static unsigned last;
    (void)snprintf(pattern + strlen(pattern) - 6, 7, "%06u", ++last % 1000000);
    return pattern;
}

SYS(mkstemp);
int sys_mkstemp(char *pattern)
{
    return sys_open(make_unique(pattern), O_RDWR | O_CREAT | O_EXCL, 0600);
}

/* ---- changes of names ---- */

SYS(mkdirat);
int sys_mkdirat(int dir_fd, const char *path, mode_t mode)
{
    struct place place;
    int status = reach(DISK_NAME, dir_fd, path, &place);
    if (status == 0)
        status = place.inode ? -EEXIST : make(&place, S_IFDIR | (mode & 0755));
    return sys_status(status);
}

SYS(mkdir);
int sys_mkdir(const char *path, mode_t mode)
{
    return sys_mkdirat(AT_FDCWD, path, mode);
}

SYS(mkdtemp);
char *sys_mkdtemp(char *pattern)
{
    return sys_mkdir(make_unique(pattern), 0700) == 0 ? pattern : NULL;
}

static int check_removal(const struct place *place, bool wants_directory)
{
    if (!place->inode)
        return -ENOENT;
    if (S_ISDIR(place->inode->mode) != wants_directory)
        return wants_directory ? -ENOTDIR : -EISDIR;
    if (place->inode->disk != place->dir->disk)
        return -EBUSY;
    return place->inode->entries.count > 0 ? -ENOTEMPTY : 0;
}

SYS(unlinkat);
int sys_unlinkat(int dir_fd, const char *path, int flags)
{
    struct place place;
    int status = reach(DISK_NAME, dir_fd, path, &place);
    if (status == 0)
        status = check_removal(&place, flags & AT_REMOVEDIR);
    if (status == 0)
        directory_set(place.dir, place.name, NULL);
    return sys_status(status);
}

SYS(unlink);
int sys_unlink(const char *path)
{
    return sys_unlinkat(AT_FDCWD, path, 0);
}

SYS(rmdir);
int sys_rmdir(const char *path)
{
    return sys_unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}

SYS(remove);
int sys_remove(const char *path)
{
    return sys_unlink(path) == 0 ? 0 : errno == EISDIR ? sys_rmdir(path) : -1;
}

/* For a rename or a link: the disk hears of both names. */
static int reach_both(int from_fd, const char *from_path, struct place *ret_from, int to_fd,
                      const char *to_path, struct place *ret_to)
{
    int status = reach(DISK_OPEN, from_fd, from_path, ret_from);
    if (status == 0)
        status = reach(DISK_NAME, to_fd, to_path, ret_to);
    if (status == 0)
        status = resolve(from_fd, from_path, ret_from);
    if (status == 0 && !ret_from->inode)
        return -ENOENT;
    return status == 0 && ret_from->inode->disk != ret_to->dir->disk ? -EXDEV : status;
}

SYS(renameat2);
int sys_renameat2(int from_fd, const char *from_path, int to_fd, const char *to_path,
                  unsigned flags)
{
    struct place from, to;
    int status = reach_both(from_fd, from_path, &from, to_fd, to_path, &to);
    CHECK((flags & ~(unsigned)RENAME_NOREPLACE) == 0);
    if (status == 0 && to.inode && flags)
        status = -EEXIST;
    if (status != 0 || to.inode == from.inode)
        return sys_status(status);
    if (to.inode)
        status = check_removal(&to, S_ISDIR(from.inode->mode));
    if (status == 0)
        directory_move(from.dir, from.name, to.dir, to.name);
    return sys_status(status);
}

SYS(renameat);
int sys_renameat(int from_fd, const char *from_path, int to_fd, const char *to_path)
{
    return sys_renameat2(from_fd, from_path, to_fd, to_path, 0);
}

SYS(rename);
int sys_rename(const char *from_path, const char *to_path)
{
    return sys_renameat(AT_FDCWD, from_path, AT_FDCWD, to_path);
}

SYS(linkat);
int sys_linkat(int from_fd, const char *from_path, int to_fd, const char *to_path, int flags)
{
    struct place from, to;
    int status = reach_both(from_fd, from_path, &from, to_fd, to_path, &to);
    (void)flags;
    if (status == 0 && to.inode)
        status = -EEXIST;
    if (status == 0)
        directory_set(to.dir, to.name, from.inode);
    return sys_status(status);
}

SYS(link);
int sys_link(const char *from_path, const char *to_path)
{
    return sys_linkat(AT_FDCWD, from_path, AT_FDCWD, to_path, 0);
}

/* ---- attributes ---- */

static struct timespec time_of(int64_t us)
{
    return (struct timespec){us / (int64_t)SECOND, us % (int64_t)SECOND * 1000};
}

SYS(fstatat);
int sys_fstatat(int dir_fd, const char *path, struct stat *ret, int flags)
{
    struct inode *i;
    int status = path[0] || flags & AT_EMPTY_PATH ? find(dir_fd, path, &i) : -ENOENT;
    if (status != 0)
        return sys_status(status);
    *ret = (struct stat){.st_dev = makedev(DISK_MAJOR, i->disk->number),
                         .st_ino = i->number,
                         .st_mode = i->mode,
                         .st_nlink = i->links,
                         .st_gid = i->gid,
                         .st_size = (off_t)i->size,
                         .st_blksize = DISK_PAGE,
                         .st_blocks = (blkcnt_t)i->page_count * (DISK_PAGE / 512)};
    ret->st_atim = ret->st_mtim = ret->st_ctim = time_of(i->changed_us);
    return 0;
}

SYS(fstat);
int sys_fstat(int fd, struct stat *ret)
{
    return sys_fstatat(fd, "", ret, AT_EMPTY_PATH);
}

SYS(stat);
int sys_stat(const char *path, struct stat *ret)
{
    return sys_fstatat(AT_FDCWD, path, ret, 0);
}

SYS(lstat);
int sys_lstat(const char *path, struct stat *ret)
{
    return sys_stat(path, ret);
}

SYS(statx);
int sys_statx(int dir_fd, const char *path, int flags, unsigned mask, struct statx *ret)
{
    struct inode *i;
    int status = find(dir_fd, path, &i);
    (void)flags;
    if (status != 0)
        return sys_status(status);
    struct timespec born = time_of(i->born_us);
    *ret = (struct statx){.stx_mask = mask | STATX_MOUNT_UNIQUE,
                          .stx_mode = (uint16_t)i->mode,
                          .stx_ino = i->number,
                          .stx_size = i->size,
                          .stx_btime = {.tv_sec = born.tv_sec, .tv_nsec = (uint32_t)born.tv_nsec},
                          .stx_dev_major = DISK_MAJOR,
                          .stx_dev_minor = i->disk->number,
                          .stx_mnt_id = i->disk->mount_id};
    return 0;
}

SYS(faccessat);
int sys_faccessat(int dir_fd, const char *path, int mode, int flags)
{
    (void)mode;
    return sys_fstatat(dir_fd, path, &(struct stat){0}, flags);
}

SYS(access);
int sys_access(const char *path, int mode)
{
    return sys_faccessat(AT_FDCWD, path, mode, 0);
}

SYS(chmod);
int sys_chmod(const char *path, mode_t mode)
{
    struct inode *i;
    int status = find(AT_FDCWD, path, &i);
    if (status == 0)
        i->mode = (i->mode & S_IFMT) | mode;
    return sys_status(status);
}

SYS(realpath);
char *sys_realpath(const char *path, char *ret_path)
{
    char real[PATH_MAX];
    struct inode *i;
    if (sys_status(find(AT_FDCWD, path, &i)) != 0)
        return NULL;
    size_t size = path_of(i, real);
    if (!ret_path)
        ret_path = xmalloc(size + 2);
    (void)snprintf(ret_path, size + 2, "%s", size > 0 ? real : "/");
    return ret_path;
}

SYS(readlinkat);
ssize_t sys_readlinkat(int dir_fd, const char *path, char *into, size_t size)
{
    char real[PATH_MAX];
    struct inode *i;
    int status = find(dir_fd, path, &i);
    if (status != 0 || strncmp(path, OWN_DESCRIPTORS, strlen(OWN_DESCRIPTORS)) != 0)
        return sys_result(status != 0 ? status : -EINVAL);
    size_t length = path_of(i, real);
    memcpy(into, real, length < size ? length : size);
    return (ssize_t)(length < size ? length : size);
}

SYS(readlink);
ssize_t sys_readlink(const char *path, char *into, size_t size)
{
    return sys_readlinkat(AT_FDCWD, path, into, size);
}

SYS(getcwd);
char *sys_getcwd(char *into, size_t size)
{
    (void)snprintf(into, size, "/");
    return into;
}

SYS_FAILS(name_to_handle_at, ENOTSUP)
SYS_FAILS(getxattr, ENOTSUP)
SYS_FAILS(listxattr, ENOTSUP)
SYS_FAILS(llistxattr, ENOTSUP)

/* ---- space ---- */

static int space_at(int dir_fd, const char *path, struct statvfs *ret)
{
    struct inode *i;
    int status = find(dir_fd, path, &i);
    if (status == 0)
        status = sys_reach_disk(DISK_QUERY, i, NULL, 0, 0);
    if (status != 0)
        return sys_status(status);
    *ret = (struct statvfs){.f_bsize = DISK_PAGE,
                            .f_frsize = DISK_PAGE,
                            .f_blocks = i->disk->bytes / DISK_PAGE,
                            .f_files = INODES,
                            .f_fsid = i->disk->number,
                            .f_namemax = NAME_MAX};
    ret->f_bfree = ret->f_bavail = disk_free_bytes(i->disk) / DISK_PAGE;
    ret->f_ffree = ret->f_favail = INODES / 2;
    if (i->disk->inodes != 0) {
        uint64_t used = i->disk->used_inodes + i->disk->foreign_inodes;
        ret->f_files = i->disk->inodes;
        ret->f_ffree = ret->f_favail = used < ret->f_files ? ret->f_files - used : 0;
    }
    return 0;
}

SYS(statvfs);
int sys_statvfs(const char *path, struct statvfs *ret)
{
    return space_at(AT_FDCWD, path, ret);
}

SYS(fstatvfs);
int sys_fstatvfs(int fd, struct statvfs *ret)
{
    return space_at(fd, "", ret);
}

SYS(fstatfs);
int sys_fstatfs(int fd, struct statfs *ret)
{
    (void)fd;
    *ret = (struct statfs){.f_type = XFS_SUPER_MAGIC};
    return 0;
}
