/* Finds the damaged files in snapshots (snapped.h). For each snapshot:
 *
 * 1. find_flawed examines each suspect inode as that snapshot has it. An inode's number in a
 *    snapshot is its live number with the snapshot's prefix.
 * 2. If any is *flawed* (damaged, differing or unchecked), the snapshot's directories are
 *    walked.
 *
 * The walk gives the paths. It also decides which files belong to the snapshot at all, because
 * the leader answers for any inode with the prefix, even for one outside the snapshot's
 * directory. */
#include "admin/check/snapped.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "admin/report/snapshots.h"

#include "common/base/banned.h"

struct flawed_file {
    struct file_report report;
    bool is_named; /* the walk has already reported one of its names */
};

struct unlisted_dir {
    struct unlisted_dir *next;
    uint64_t inode;
    char *path;
};

/* Its memory grows with the flawed files, and with the directories beside the way down. */
struct walk {
    struct disks *disks;
    const struct map *suspect_files;
    snapped_name_fn *each;
    void *arg;
    struct map flawed; /* of one snapshot: inode -> struct flawed_file */
    struct unlisted_dir *stack, *current;
};

/* The caller frees it. */
static char *join(const char *dir, const char *between, struct slice name)
{
    size_t size = strlen(dir) + strlen(between) + name.size + 1;
    char *path = xmalloc(size);
    (void)snprintf(path, size, "%s%s%.*s", dir, between, (int)name.size, (const char *)name.data);
    return path;
}

static void push(struct walk *w, uint64_t inode, char *take_path)
{
    struct unlisted_dir *dir = xmalloc(sizeof *dir);
    dir->next = w->stack;
    dir->inode = inode;
    dir->path = take_path;
    w->stack = dir;
}

static void on_entry(void *arg, const struct client_dirent *entry)
{
    struct walk *w = arg;
    struct flawed_file *file = map_get(&w->flawed, entry->attr.inode);
    if (S_ISDIR(entry->attr.mode) && inode_is_snapped(entry->attr.inode)) {
        push(w, entry->attr.inode, join(w->current->path, "/", entry->name));
    } else if (file) {
        char *path = join(w->current->path, "/", entry->name);
        w->each(w->arg, &file->report, path, !file->is_named);
        file->is_named = true;
        free(path);
    }
}

/* As root, like the dump: the timer's user may not read all directories. */
static int list_current(struct walk *w)
{
    static const struct client_caller root = {.uid = 0};
    uint64_t cursor = 0;
    int status = 0;
    for (bool is_end = false; status == 0 && !is_end;)
        status = blocking_readdir(w->disks->files, &root, w->current->inode, &cursor, on_entry, w,
                                  &is_end);
    bool is_removed = status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE;
    if (status == 0 || is_removed)
        return 0;
    return err_set((enum err) - status, &w->disks->why, "listing a snapshot: %s", err_text(status));
}

static int find_flawed(struct walk *w, const struct rec_snapshot_info *s)
{
    MAP_EACH(e, w->suspect_files) {
        struct file_report report;
        if (export_of(e->key) != export_of(s->dir))
            continue;
        int status = examine_file(w->disks, inode_with_prefix(e->key, s->prefix),
                                  &(struct examine_options){0}, &report);
        if (status != 0 && status != -ERR_NO_ENTRY)
            return status;
        if (status == 0 && (report.lost_bytes > 0 || report.differs || report.is_unchecked)) {
            struct flawed_file *file = xmalloc(sizeof *file);
            *file = (struct flawed_file){.report = report};
            (void)map_put(&w->flawed, report.inode, file);
        }
    }
    return 0;
}

static int examine_snapshot(struct walk *w, const struct rec_snapshot_info *s, const char *dir)
{
    map_init(&w->flawed, random_u64());
    int status = find_flawed(w, s);
    if (w->flawed.count > 0)
        push(w, inode_with_prefix(s->dir, s->prefix), join(dir, "/" SNAP_DIR "/", s->name));
    while ((w->current = w->stack) != NULL) {
        w->stack = w->current->next;
        if (status == 0)
            status = list_current(w);
        free(w->current->path);
        free(w->current);
    }
    map_release_and_free(&w->flawed);
    return status;
}

static void set_path(void *arg, void *value, const char *path, bool is_removed)
{
    (void)arg;
    char **kept = value;
    if (is_removed)
        return;
    free(*kept);
    *kept = xstrdup(path);
}

/* Examines each snapshot of the list. The path of a directory in the list may be old or
 * shortened, so its path in the dump (`spool`) replaces it. */
static int examine_listed(struct walk *w, struct spool *spool,
                          const struct msg_snapshot_list_r *list)
{
    char *paths[SNAPSHOT_LANES];
    unsigned count = 0;
    struct map dirs; /* inode -> its place in `paths` */
    struct rec_snapshot_dir dir;
    struct rec_snapshot_info s;
    map_init(&dirs, random_u64());
    for (struct slice at = list->dirs.raw;
         count < SNAPSHOT_LANES && rec_snapshot_dir_next(&at, &dir); count++) {
        paths[count] = dir.dir == ROOT_INODE ? xstrdup("") : join("", "", dir.path);
        (void)map_put(&dirs, dir.dir, &paths[count]);
    }
    int status = spool_paths(spool, &dirs, set_path, NULL, &w->disks->why);
    for (struct slice at = list->snapshots.raw; status == 0 && rec_snapshot_info_next(&at, &s);) {
        char **path = map_get(&dirs, s.dir);
        status = path ? examine_snapshot(w, &s, *path) : -ERR_PROTOCOL;
    }
    map_release(&dirs);
    while (count > 0)
        free(paths[--count]);
    return status;
}

int snapped_examine(struct disks *d, struct spool *spool, const struct map *suspect_files,
                    snapped_name_fn *each, void *arg)
{
    struct walk w = {.disks = d, .suspect_files = suspect_files, .each = each, .arg = arg};
    struct bytes reply = {0};
    struct msg_status_r s;
    struct msg_snapshot_list_r list;
    int status = status_fetch(d->admin, &reply, &s, &d->why);
    if (status == 0 && s.snapshot_count > 0) {
        status = snapshots_fetch(d->admin, &reply, &list, &d->why);
        if (status == 0)
            status = examine_listed(&w, spool, &list);
    }
    bytes_release(&reply);
    return status;
}
