/* What the mount remembers in order to reply ESTALE: one row for each thread, as estale.h
 * describes.
 *
 * A second table has the owner that the kernel last saw for each name. The kernel checks a removal
 * in a sticky directory by that owner, but the name may lead to another file by now. So the mount
 * tells the leader whether the kernel has allowed the removal of another user's file (L31). */
#include "fuse/kernel/estale.h"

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

uint32_t estale_name(uint64_t parent, const char *name)
{
    return checksum_crc32((uint32_t)parent, name, strlen(name));
}

enum renaming estale_renaming(pid_t thread)
{
    char path[32], call[32] = "";
    (void)snprintf(path, sizeof path, "/proc/%d/syscall", (int)thread);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return RENAMING_NO;
    ssize_t size = read(fd, call, sizeof call - 1);
    (void)close(fd);
    if (strcmp(call, "running\n") == 0)
        return RENAMING_UNKNOWN;
    long number = size > 0 ? strtol(call, NULL, 10) : -1;
    bool is_rename = number == SYS_rename || number == SYS_renameat || number == SYS_renameat2;
    return is_rename ? RENAMING_YES : RENAMING_NO;
}

static struct estale_thread *row_of(struct estale *e, pid_t thread)
{
    return &e->threads[(unsigned)thread % ESTALE_THREADS];
}

bool estale_found_twice(struct estale *e, pid_t thread, uint32_t name, const struct wire_attr *attr)
{
    struct estale_thread *row = row_of(e, thread);
    bool is_known = row->looked_up_by == thread && row->found == attr->inode;
    bool is_other_name = is_known && row->name != name;
    row->looked_up_by = thread;
    row->name = name;
    row->found = attr->inode;
    bool has_links = !S_ISDIR(attr->mode) && attr->nlink != 1;
    if (!is_other_name || (has_links && row->twice == attr->inode) ||
        estale_renaming(thread) != RENAMING_YES)
        return false;
    row->twice = attr->inode;
    return true;
}

/* A missing entry is stored under another hash, so that estale_is_foreign does not find it. */
void estale_note_owner(struct estale *e, uint32_t name, const struct wire_attr *attr)
{
    e->owners[name % ESTALE_NAMES].name = attr ? name : ~name;
    e->owners[name % ESTALE_NAMES].uid = attr ? attr->uid : 0;
}

bool estale_is_foreign(const struct estale *e, uint32_t name, uint32_t uid)
{
    return e->owners[name % ESTALE_NAMES].name == name && e->owners[name % ESTALE_NAMES].uid != uid;
}

void estale_note_refusal(struct estale *e, pid_t thread, uint64_t inode)
{
    struct estale_thread *row = row_of(e, thread);
    if (thread != 0) {
        row->refused_to = thread;
        row->refused = inode;
    }
}

bool estale_take_refusal(struct estale *e, pid_t thread, uint64_t inode)
{
    struct estale_thread *row = row_of(e, thread);
    if (thread == 0 || row->refused_to != thread)
        return false;
    row->refused_to = 0;
    return row->refused == inode;
}

void estale_note_lookup(struct estale *e, pid_t thread)
{
    struct estale_thread *row = row_of(e, thread);
    if (thread == 0 || row->refused_to != thread)
        return;
    row->refused_to = 0;
    row->retried_by = thread;
}

bool estale_take_retry(struct estale *e, pid_t thread, uint64_t inode)
{
    struct estale_thread *row = row_of(e, thread);
    if (thread == 0 || row->retried_by != thread)
        return false;
    row->retried_by = 0;
    return row->looked_up_by == thread && row->found == inode;
}
