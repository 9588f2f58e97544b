/* A file that is locked in memory (locked_file.h). */
#include "common/base/locked_file.h"

#include <sys/mman.h>
#include <sys/stat.h>

#include "common/base/banned.h"

void locked_file_release(struct locked_file *l)
{
    if (l->mapping)
        (void)munmap(l->mapping, l->size_max);
    *l = (struct locked_file){.size_max = l->size_max};
}

bool locked_file_extend(struct locked_file *l, int fd, size_t step)
{
    struct stat file;
    if (l->size_max == 0 || fstat(fd, &file) != 0)
        return false;
    if (!l->mapping || file.st_ino != l->inode) {
        locked_file_release(l);
        void *mapping = mmap(NULL, l->size_max, PROT_READ, MAP_SHARED, fd, 0);
        if (mapping == MAP_FAILED)
            return false;
        l->mapping = mapping;
        l->inode = file.st_ino;
    }
    size_t end = (uint64_t)file.st_size < l->size_max ? (size_t)file.st_size : l->size_max;
    if (l->size >= end)
        return false;
    size_t size = end - l->size < step ? end - l->size : step;
    if (mlock(l->mapping + l->size, size) != 0)
        return false;
    l->size += size;
    return true;
}
