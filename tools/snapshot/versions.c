/* Lists the versions of a file (versions.h). SNAP_DIR is the hidden directory that has one entry
 * for each snapshot; here it is called an *entrance*. For /a/b/f, the search tries each snapshot
 * of each entrance on the way: /a/b/SNAP_DIR/NAME/f, /a/SNAP_DIR/NAME/b/f, and so on. Copies
 * with the same ctime are one version, and the one that was found first is printed.
 *
 * With `files` it asks the cluster through that client. Otherwise it uses system calls. */
#include "tools/snapshot/versions.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/path.h"
#include "admin/report/snapshots.h"
#include "tools/cli/scratch.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

struct version {
    struct wire_attr attr; /* size, mode and times */
    size_t order;          /* in which it was found */
    const char *path;
};

struct search {
    struct blocking_client *files;
    const char *entrance, *rest; /* ".../SNAP_DIR", and the way from its directory to the file */
    int failure;                 /* the first error that may hide a version */
    struct bytes *found;         /* struct version */
};

static int64_t ns_of(struct timespec t)
{
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

/* Returns true for the status 0. Any other is noted as a failure, unless it only means that
 * there is no version here, or none that the user may read. */
static bool is_good(struct search *s, int status)
{
    bool is_absent = status == -ERR_NO_ENTRY || status == -ERR_NOT_DIR || status == -ERR_ACCESS ||
                     status == -ERR_PERMISSION || status == -ERR_LOOP ||
                     status == -ERR_NAME_TOO_LONG || status == -ERR_STALE_HANDLE;
    if (s->failure == 0 && !is_absent)
        s->failure = status;
    return status == 0;
}

static bool look(struct search *s, const char *path, struct wire_attr *ret)
{
    struct stat st;
    if (s->failure != 0)
        return false;
    if (s->files)
        return is_good(s, blocking_resolve(s->files, caller_self(), path, ret));
    if (lstat(path, &st) != 0) {
        (void)is_good(s, err_from_errno(errno));
        return false;
    }
    *ret = (struct wire_attr){.mode = st.st_mode,
                              .nlink = (uint32_t)st.st_nlink,
                              .size = (uint64_t)st.st_size,
                              .mtime_ns = ns_of(st.st_mtim),
                              .ctime_ns = ns_of(st.st_ctim)};
    return true;
}

/* The size of SNAP_DIR is 1 if its directory has snapshots or a schedule itself, and does not
 * only inherit them. */
bool versions_has_own(struct blocking_client *files, const char *path)
{
    char entrance[PATH_MAX];
    struct wire_attr attr;
    return place_join(path, SNAP_DIR, entrance) == 0 &&
           look(&(struct search){.files = files}, entrance, &attr) && attr.size == 1;
}

static void try_snapshot(void *arg, const struct client_dirent *entry)
{
    struct search *s = arg;
    struct version v = {.order = s->found->size};
    char path[PATH_MAX];
    int size = snprintf(path, sizeof path, "%s/%.*s%s", s->entrance, (int)entry->name.size,
                        (const char *)entry->name.data, s->rest);
    if (size >= PATH_MAX || !look(s, path, &v.attr))
        return;
    v.path = fmt("%s", path);
    bytes_append(s->found, &v, sizeof v);
}

static void search_entrance(struct search *s)
{
    struct wire_attr attr;
    uint64_t cursor = 0;
    if (!look(s, s->entrance, &attr) || !S_ISDIR(attr.mode) || attr.nlink != 1)
        return; /* a real directory of that name has more links, and any user may have made it */
    bool is_end = !s->files;
    while (!is_end && is_good(s, blocking_readdir(s->files, caller_self(), attr.inode, &cursor,
                                                  try_snapshot, s, &is_end)))
        continue;
    if (s->files)
        return;
    DIR *dir = opendir(s->entrance);
    if (!dir) {
        (void)is_good(s, err_from_errno(errno));
        return;
    }
    for (const struct dirent *e; errno = 0, (e = readdir(dir)) != NULL;)
        if (!place_is_dots(e->d_name))
            try_snapshot(s, &(struct client_dirent){.name = slice_str(e->d_name)});
    if (errno != 0)
        (void)is_good(s, err_from_errno(errno));
    (void)closedir(dir);
}

/* Searches the entrance of each directory on the path, the nearest first. One entrance is not
 * enough, because a directory may have been replaced since a snapshot. */
static void search_up(struct search *s, const char *path)
{
    char entrance[PATH_MAX + sizeof SNAP_DIR + 1];
    s->entrance = entrance;
    for (size_t size = strlen(path) + 1; size-- > 0;) {
        if (path[size] != '/' && path[size] != '\0')
            continue;
        (void)snprintf(entrance, sizeof entrance, "%.*s/" SNAP_DIR, (int)size, path);
        s->rest = path + size;
        search_entrance(s);
    }
    s->entrance = NULL;
}

/* No program can set a ctime, so it tells versions with equal sizes and dates apart. */
static int newest_first(const void *left, const void *right)
{
    const struct version *a = left, *b = right;
    if (a->attr.ctime_ns != b->attr.ctime_ns)
        return a->attr.ctime_ns > b->attr.ctime_ns ? -1 : 1;
    return a->order < b->order ? -1 : 1;
}

static void print_one(const struct search *s, const struct version *v, json_t *rows)
{
    char time[TEXT_SIZE];
    (void)(rows ? date_utc_text : date_text)(v->attr.mtime_ns, time);
    if (rows)
        (void)json_array_append_new(rows, json_pack("{s:o s:s s:o}", "path",
                                                    json_of_slice(slice_str(v->path)), "modified",
                                                    time, "bytes", json_of_number(v->attr.size)));
    else
        text_print_line(stdout, "%s  %10s  %s%s", time,
                        S_ISDIR(v->attr.mode) ? "directory" : fmt_bytes(v->attr.size),
                        s->files ? "cairn:" : "", v->path);
}

int versions_print(struct blocking_client *files, const char *path, bool is_json)
{
    struct search s = {.files = files, .found = scratch_bytes()};
    char here[PATH_MAX], whole[PATH_MAX];
    bool is_relative =
        *path != '/' && getcwd(here, sizeof here) && place_join(here, path, whole) == 0;
    search_up(&s, is_relative ? whole : path);
    struct version *all = (void *)s.found->data;
    size_t count = s.found->size / sizeof *all;
    if (s.failure != 0)
        return s.failure;
    if (count == 0)
        return -ERR_NO_ENTRY;
    json_t *rows = is_json ? json_array() : NULL;
    qsort(all, count, sizeof *all, newest_first);
    if (!is_json)
        (void)printf("%-*s  %10s  PATH\n", DATE_WIDTH, "MODIFIED", "SIZE");
    for (size_t i = 0; i < count; i++)
        if (i == 0 || all[i].attr.ctime_ns != all[i - 1].attr.ctime_ns)
            print_one(&s, &all[i], rows);
    if (rows)
        json_print(json_pack("{s:o}", "versions", rows));
    return 0;
}
