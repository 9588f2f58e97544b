/* What threads have looked up last. */
#include "fuse/found.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/checksum.h"

#include "common/base/banned.h"

#ifndef SYS_rename /* newer processors have only the last one */
#define SYS_rename SYS_renameat2
#endif
#ifndef SYS_renameat
#define SYS_renameat SYS_renameat2
#endif

uint32_t found_name(uint64_t parent, const char *name)
{
    return checksum_crc32((uint32_t)parent, name, strlen(name));
}

bool found_is_renaming(pid_t thread)
{
    char path[32], call[32] = "";
    (void)snprintf(path, sizeof path, "/proc/%d/syscall", (int)thread);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, call, sizeof call - 1);
    (void)close(fd);
    long number = size > 0 ? strtol(call, NULL, 10) : -1;
    return number == SYS_rename || number == SYS_renameat || number == SYS_renameat2;
}

bool found_twice(struct found *f, pid_t thread, uint32_t name, const struct wire_attr *attr)
{
    unsigned at = (unsigned)thread % FOUND_SIZE;
    bool is_known = f->list[at].thread == thread && f->list[at].inode == attr->inode;
    bool is_other_name = is_known && f->list[at].name != name;
    f->list[at].thread = thread;
    f->list[at].name = name;
    f->list[at].inode = attr->inode;
    return is_other_name && (S_ISDIR(attr->mode) || attr->nlink == 1) && found_is_renaming(thread);
}

void found_owner(struct found *f, uint32_t name, const struct wire_attr *attr)
{
    f->owners[name % FOUND_NAMES].name = attr ? name : ~name;
    f->owners[name % FOUND_NAMES].uid = attr ? attr->uid : 0;
}

bool found_foreign(const struct found *f, uint32_t name, uint32_t uid)
{
    return f->owners[name % FOUND_NAMES].name == name && f->owners[name % FOUND_NAMES].uid != uid;
}
