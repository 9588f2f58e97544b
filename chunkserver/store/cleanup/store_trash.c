/* Measures and empties trash/, the directory of quarantined chunk files.
 *
 * A name there is SECONDS.DIRECTORY.CHUNK, with the time at which the file arrived
 * (store_trash_name). Files that are kept for the operator have a prefix before the time, and
 * nothing here removes them. The name of a *draft*, which may still be written, ends with "+". All
 * other files are *copies*. */
#include "config.h"
#include "chunkserver/store/cleanup/store_trash.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

/* ---- reading the directory ---- */

/* A file whose name begins with a time. The texts last until the directory is read again. */
struct dated_file {
    const char *name;
    uint64_t entered_s;
    const char *rest; /* of the name: ".DIRECTORY.CHUNK" */
};

/* Sets errno if it fails. */
static DIR *open_trash(const struct store *s)
{
    int fd = openat(s->trash, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 ? nullptr : fdopendir(fd);
}

static bool next_dated(DIR *dir, struct dated_file *ret_file)
{
    for (const struct dirent *d = readdir(dir); d; d = readdir(dir)) {
        char *end = nullptr;
        uint64_t entered_s = strtoull(d->d_name, &end, 10);
        if (end != d->d_name && *end == '.') {
            *ret_file = (struct dated_file){d->d_name, entered_s, end};
            return true;
        }
    }
    return false;
}

static bool next_copy(DIR *dir, struct dated_file *ret_file)
{
    while (next_dated(dir, ret_file))
        if (!strchr(ret_file->rest, '+'))
            return true;
    return false;
}

static bool remove_dated(const struct store *s, const struct dated_file *file)
{
    CHECK(strncmp(file->name, TRASH_KEPT, strlen(TRASH_KEPT)) != 0); /* it may be the last copy */
    return unlinkat(s->trash, file->name, 0) == 0;
}

bool store_trash_has_copies(struct store *s)
{
    struct dated_file file;
    DIR *dir = open_trash(s);
    if (!dir)
        return false;
    bool has_copies = next_copy(dir, &file);
    (void)closedir(dir);
    return has_copies;
}

uint64_t store_trash_bytes(struct store *s)
{
    enum { SAMPLE_MAX = 1000 }; /* each may cost a seek */
    uint64_t count = 0, sampled = 0, bytes = 0;
    struct stat st;
    DIR *dir = open_trash(s);
    if (!dir)
        return 0;
    for (const struct dirent *d = readdir(dir); d; d = readdir(dir)) {
        if (d->d_name[0] == '.')
            continue;
        count++;
        if (count <= SAMPLE_MAX && fstatat(s->trash, d->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0) {
            sampled++;
            bytes += (uint64_t)st.st_blocks * 512;
        }
    }
    (void)closedir(dir);
    return sampled ? bytes / sampled * count : 0;
}

/* ---- removing by age ---- */

/* A file from a clock that was ahead would take space until that date, so it gets today's. */
static void date_anew(const struct store *s, const struct dated_file *file)
{
    enum { DAY_S = 24 * 3600 };
    char dated[TRASH_NAME_SIZE];
    uint64_t now_s = (uint64_t)(wall_cluster_ns() / 1000000000);
    if (file->entered_s <= now_s + DAY_S)
        return;
    (void)snprintf(dated, sizeof dated, "%llu%s", (unsigned long long)now_s, file->rest);
    (void)renameat(s->trash, file->name, s->trash, dated); /* else the next purge tries again */
}

int store_trash_purge(struct store *s, uint64_t before_s, uint32_t *ret_count)
{
    uint32_t count = 0;
    DIR *dir = open_trash(s);
    if (!dir)
        return err_from_errno(errno);
    for (struct dated_file file; count < STORE_PURGE_MAX && next_dated(dir, &file);) {
        if (file.entered_s >= before_s)
            date_anew(s, &file);
        else if (remove_dated(s, &file))
            count++;
    }
    (void)closedir(dir);
    *ret_count = count;
    return 0;
}

/* ---- removing early ---- */

uint32_t store_trash_yield(struct store *s)
{
    uint32_t count = 0;
    DIR *dir = open_trash(s);
    if (!dir)
        return 0;
    for (struct dated_file file; count < STORE_PURGE_MAX && next_copy(dir, &file);)
        count += remove_dated(s, &file);
    (void)closedir(dir);
    return count;
}

/* What dated_file.rest is for the copies of one chunk. */
typedef char copy_name[TRASH_NAME_SIZE];

static void name_copies(const struct store_entry *chunk, copy_name ret_name)
{
    char path[FILE_NAME_SIZE], dated[TRASH_NAME_SIZE];
    store_file_name(chunk, path);
    store_trash_name("", path, dated);
    (void)snprintf(ret_name, sizeof(copy_name), "%s", dated + strcspn(dated, "."));
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void remove_named(const struct store *s, copy_name *names, size_t count)
{
    DIR *dir = open_trash(s);
    if (!dir)
        return;
    qsort(names, count, sizeof *names, compare_names);
    for (struct dated_file file; next_copy(dir, &file);)
        if (bsearch(file.rest, names, count, sizeof *names, compare_names))
            (void)remove_dated(s, &file); /* else it goes by its age */
    (void)closedir(dir);
}

void store_trash_forget(struct store *s, const struct store_entry *deleted, uint32_t count)
{
    copy_name *names = xcalloc(count + 1, sizeof *names);
    size_t name_count = 0;
    for (const struct store_entry *chunk = deleted; chunk < deleted + count; chunk++) {
        struct store_entry present;
        if (store_stat(s, &chunk->id, &present) == -ERR_LOST_CHUNK)
            name_copies(chunk, names[name_count++]);
    }
    if (name_count > 0)
        remove_named(s, names, name_count);
    free(names);
}
