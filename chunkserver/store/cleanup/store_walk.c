/* Lists the directories of a target and their files, and removes files that the index does not
 * know. A readdir error fails a walk: otherwise the remaining chunks would be forgotten (D8).
 *
 * Those files are *orphans*. A power cut leaves one if a new, unflushed file survives without its
 * entry in the intent log. A *sweep* lists the directories (store_begin_sweep), moves the orphans
 * of each to trash/ (store_put_away_orphans), and notes in the label that none is left
 * (store_end_sweep). An orphan that may hold acknowledged data stays in trash/ until the operator
 * removes it. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/cleanup/store_orphans.h"
#include "chunkserver/store/store_private.h"
#include "common/base/bytes.h"
#include "common/base/banned.h"

static int unreadable(const char *name, int errno_value, struct err_text *why)
{
    return err_set((enum err)(-err_from_errno(errno_value)), why, "directory %s cannot be read: %s",
                   name, strerror(errno_value));
}

/* NULL with errno. */
static DIR *open_dir(const struct store *s, const char *name)
{
    int fd = openat(s->root, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    int error = errno;
    if (!dir && fd >= 0)
        (void)close(fd);
    errno = error;
    return dir;
}

int store_walk_shard(struct store *s, const struct store_entry *place, store_visit *visit,
                     void *context, struct err_text *why)
{
    struct store_entry e = {.layout = place->layout, .shard = place->shard};
    char file[FILE_NAME_SIZE], name[DIR_NAME_SIZE];
    struct dirent *d;
    int status = 0;
    store_file_name(&e, file);
    (void)store_split_name(file, name);
    DIR *dir = open_dir(s, name);
    if (!dir)
        return unreadable(name, errno, why);
    while (status == 0 && (errno = 0, d = readdir(dir)) != NULL)
        if (chunk_id_parse(d->d_name, &e.id) == 0)
            status = visit(context, &e);
    if (status == 0 && errno != 0)
        status = unreadable(name, errno, why);
    (void)closedir(dir);
    return status;
}

int store_walk_dirs(struct store *s, store_visit *visit, void *context, struct err_text *why)
{
    struct dirent *d;
    int status = 0;
    DIR *root = open_dir(s, ".");
    if (!root)
        return unreadable(".", errno, why);
    while (status == 0 && (errno = 0, d = readdir(root)) != NULL) {
        struct store_entry e = {.length = 0};
        if (store_parse_dir(d->d_name, "", &e))
            status = visit(context, &e);
    }
    if (status == 0 && errno != 0)
        status = unreadable(".", errno, why);
    (void)closedir(root);
    return status;
}

/* ---- orphans ---- */

struct sweep {
    struct store *store;
    uint32_t count;
};

/* True if the orphan cannot hold flushed data: it has no header, or its header was written just
 * before the last power cut. In the second case, a flush would have made its entry in the intent
 * log durable, and the start would have indexed it. */
static bool was_never_flushed(struct store *s, int fd)
{
    static const uint8_t zeros[SECTOR_SIZE];
    uint8_t page[HEADER_SIZE] = {0};
    struct chunk_header h;
    size_t size;
    if (io_read(fd, page, sizeof page, 0, &size) != 0)
        return false;
    return memcmp(page, zeros, sizeof zeros) == 0 ||
           (header_unpack(page, &h) == 0 && label_was_cut(&s->label, h.generation));
}

static int put_away_orphan(struct sweep *sweep, const struct store_entry *file)
{
    char name[FILE_NAME_SIZE];
    int fd;
    store_file_name(file, name);
    if (names_open(sweep->store, name, O_RDONLY, &fd) != 0)
        return 0; /* mostly it was deleted since the listing */
    const char *prefix = was_never_flushed(sweep->store, fd) ? "" : TRASH_KEPT;
    (void)close(fd);
    int status = store_move_to_trash(sweep->store, prefix, name);
    sweep->count += status == 0;
    return status;
}

/* The chunk may be created or deleted meanwhile. So only its state under the lock decides. */
static int sweep_file(void *context, const struct store_entry *file)
{
    struct sweep *sweep = context;
    struct store_entry known;
    struct chunk *c;
    int status = store_stat(sweep->store, &file->id, &known);
    if (status != -ERR_LOST_CHUNK)
        return status;
    status = chunk_acquire(sweep->store, &file->id, CHUNK_WRITE, &c);
    if (status != 0)
        return status;
    if (c->state == CHUNK_ABSENT) {
        CHECK(c->entry_known && !c->entry_present && c->fd < 0);
        status = put_away_orphan(sweep, file);
    }
    chunk_let_go(sweep->store, c, false);
    return status;
}

int store_put_away_orphans(struct store *s, uint8_t layout, uint32_t shard, uint32_t *ret_count)
{
    struct sweep sweep = {.store = s};
    CHECK_OBJ(s, STORE_MAGIC);
    int status = store_walk_shard(s, &(struct store_entry){.layout = layout, .shard = shard},
                                  sweep_file, &sweep, NULL);
    *ret_count = sweep.count;
    return status;
}

static int add_dir(void *dirs, const struct store_entry *place)
{
    struct store_shard dir = {.layout = place->layout, .shard = place->shard};
    bytes_append(dirs, &dir, sizeof dir);
    return 0;
}

int store_begin_sweep(struct store *s, struct store_shard **ret_dirs, uint32_t *ret_count)
{
    struct bytes dirs = {0};
    CHECK_OBJ(s, STORE_MAGIC);
    int status = store_walk_dirs(s, add_dir, &dirs, NULL);
    if (status != 0) {
        bytes_release(&dirs);
        return status;
    }
    *ret_dirs = (void *)dirs.data;
    *ret_count = (uint32_t)(dirs.size / sizeof **ret_dirs);
    return 0;
}

int store_end_sweep(struct store *s)
{
    lock_mutex(&s->flushing);
    int status = store_failed(s, NULL) == 0 ? store_syncfs(s) : -ERR_TARGET_FAILED;
    unlock_mutex(&s->flushing);
    if (status != 0)
        return status;
    lock_mutex(&s->label_lock);
    s->label.cut_generation = 0;
    int error = label_write(s->label_fd, &s->label);
    unlock_mutex(&s->label_lock);
    return error == 0 ? 0 : store_fail(s, "write of the label", error);
}
