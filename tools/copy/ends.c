/* Resolves the arguments of a copy, in the cluster and on this machine. See ends.h.
 *
 * A struct end is a `name` in a directory `dir`; an empty name means the directory itself. Its
 * `mode` is 0 if nothing has that name. An end is *remote* if it is in the cluster. Then `inode`
 * is the inode of the directory, and `there` is the inode of what has the name, or 0. */
#include "tools/copy/ends.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/requests/follow.h"

#include "common/base/banned.h"

/* Copies a path without a trailing "/" or "/.", so that messages show "/a" for "/a/.". */
static void take_path(char ret_dir[PATH_MAX], const char *path)
{
    size_t size = (size_t)snprintf(ret_dir, PATH_MAX, "%s", path);
    while (size > 1 &&
           (ret_dir[size - 1] == '/' || (ret_dir[size - 1] == '.' && ret_dir[size - 2] == '/')))
        ret_dir[--size] = '\0';
}

/* ---- in the cluster ---- */

static int find_remote(const struct ends *e, const char *path, bool follows, struct end *end)
{
    char real[PATH_MAX];
    const char *name = "";
    struct wire_attr attr = {0}, dir = {0};
    int status = follows ? place_follow(e->client, e->cluster, path, real, &attr) : -ERR_NO_ENTRY;
    if (status == -ERR_ACCESS || status == -ERR_CROSS_DEVICE)
        return status;
    if (!follows || status != 0) {
        (void)snprintf(real, sizeof real, "%s", path);
        status = blocking_resolve(e->client, caller_self(), path, &attr);
    }
    if (status != 0 && status != -ERR_NO_ENTRY)
        return status;
    end->mode = status == 0 ? attr.mode : 0;
    end->uid = attr.uid;
    end->there = attr.inode;
    if (place_split(real, end->dir, &name) != 0) { /* the root, or "." */
        take_path(end->dir, real);
        end->inode = attr.inode;
        return status;
    }
    if (strlen(name) > NAME_LENGTH_MAX)
        return -ERR_NAME_TOO_LONG;
    (void)snprintf(end->name, sizeof end->name, "%s", name);
    if (!*end->dir)
        (void)snprintf(end->dir, sizeof end->dir, "/");
    status = blocking_resolve(e->client, caller_self(), end->dir, &dir);
    end->inode = dir.inode;
    return status == 0 && !S_ISDIR(dir.mode) ? -ERR_NOT_DIR : status;
}

/* ---- on this machine ---- */

static int find_local(const char *path, bool follows, struct end *end)
{
    char real[PATH_MAX];
    const char *name = "";
    struct stat st;
    int result = follows ? stat(path, &st) : lstat(path, &st);
    if (result != 0 && errno != ENOENT)
        return err_from_errno(errno);
    end->mode = result == 0 ? st.st_mode : 0;
    end->uid = result == 0 ? st.st_uid : 0;
    int status = result == 0 && follows ? follow_real(path, real) : -ERR_NO_ENTRY;
    if (status == -ERR_ACCESS)
        return status;
    if (status && follows && S_ISREG(end->mode) && lstat(path, &st) == 0 && S_ISLNK(st.st_mode))
        return status; /* such as /dev/fd/3 for a removed file: the link must not stand for it */
    /* Use the real path if there is one. A link to a pipe, such as /dev/stdin, has none. */
    if (status == 0)
        path = real;
    if (place_split(path, end->dir, &name) != 0) {
        take_path(end->dir, path);
        return 0;
    }
    if (strlen(name) > NAME_LENGTH_MAX)
        return -ERR_NAME_TOO_LONG;
    (void)snprintf(end->name, sizeof end->name, "%s", name);
    if (name == end->dir) /* there is nothing in front of it */
        (void)snprintf(end->dir, sizeof end->dir, ".");
    else if (!*end->dir)
        (void)snprintf(end->dir, sizeof end->dir, "/");
    return 0;
}

int ends_find(const struct ends *e, const char *word, const struct place *place, bool follows,
              struct end *ret_end)
{
    char real[PATH_MAX];
    struct place behind;
    follows = follows || place_wants_dir(word);
    /* A local link into a mount of this cluster counts as remote, so that ends_overlap sees it. */
    if (follows && !place->is_remote && follow_real(place->path, real) == 0 &&
        place_parse(real, &behind) == 0 && behind.is_remote &&
        strcmp(behind.cluster, e->cluster) == 0)
        place = &behind;
    *ret_end = (struct end){.is_remote = place->is_remote};
    return place->is_remote ? find_remote(e, place->path, follows, ret_end)
                            : find_local(place->path, follows, ret_end);
}

int ends_find_itself(const struct ends *e, const struct place *place, struct end *ret_end)
{
    *ret_end = (struct end){.is_remote = place->is_remote};
    return place->is_remote ? find_remote(e, place->path, false, ret_end)
                            : find_local(place->path, false, ret_end);
}

static int path_of(const struct end *end, char ret_path[PATH_MAX])
{
    if (*end->name)
        return place_join(end->dir, end->name, ret_path);
    (void)snprintf(ret_path, PATH_MAX, "%s", end->dir);
    return 0;
}

int ends_below(const struct ends *e, const struct end *end, const char *name, struct end *ret_end)
{
    char path[PATH_MAX];
    struct wire_attr attr = {0};
    struct stat st = {0};
    struct end below = {.is_remote = end->is_remote, .inode = end->there};
    int status = path_of(end, below.dir);
    if (status == 0)
        status = place_join(below.dir, name, path);
    if (status != 0)
        return status;
    (void)snprintf(below.name, sizeof below.name, "%s", name);
    if (end->is_remote)
        status = blocking_lookup(e->client, caller_self(), end->there, slice_str(name), &attr);
    else if (lstat(path, &st) != 0)
        status = err_from_errno(errno);
    below.mode = end->is_remote ? attr.mode : st.st_mode;
    below.there = attr.inode;
    *ret_end = below;
    return status == -ERR_NO_ENTRY ? 0 : status;
}

/* Whether `inode` is `end` itself or one of the directories that it lies in. No listing has
 * SNAP_DIR, so a snapshot does not lie in its directory. */
static int is_above(const struct ends *e, uint64_t inode, const struct end *end, bool *ret_is)
{
    struct wire_attr attr = {.inode = S_ISDIR(end->mode) ? end->there : end->inode};
    int status = 0;
    *ret_is = inode == end->there || inode == attr.inode;
    while (status == 0 && !*ret_is && attr.inode != ROOT_INODE && !inode_is_snap_dir(attr.inode)) {
        status = blocking_lookup(e->client, caller_self(), attr.inode, slice_str(".."), &attr);
        *ret_is = status == 0 && attr.inode == inode;
    }
    return status;
}

int ends_overlap(const struct ends *e, const struct end *one, const struct end *other,
                 bool *ret_overlap)
{
    *ret_overlap = false;
    if (!one->is_remote || !other->is_remote)
        return 0;
    int status = one->there ? is_above(e, one->there, other, ret_overlap) : 0;
    return status == 0 && !*ret_overlap && other->there
               ? is_above(e, other->there, one, ret_overlap)
               : status;
}

static void on_entry(void *arg, const struct client_dirent *entry)
{
    if (!slice_equal(entry->name, slice_str("lost+found")))
        *(bool *)arg = false;
}

int ends_is_empty(const struct ends *e, const struct end *end, bool *ret_empty)
{
    char path[PATH_MAX];
    uint64_t cursor = 0;
    bool is_end = false;
    int status = 0;
    *ret_empty = true;
    while (end->is_remote && status == 0 && *ret_empty && !is_end)
        status = blocking_readdir(e->client, caller_self(), end->there, &cursor, on_entry,
                                  ret_empty, &is_end);
    if (end->is_remote)
        return status;
    status = path_of(end, path);
    DIR *dir = status == 0 ? opendir(path) : NULL;
    if (!dir)
        return status != 0 ? status : err_from_errno(errno);
    errno = 0;
    for (const struct dirent *d; *ret_empty && (d = readdir(dir)) != NULL;)
        *ret_empty = strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0 ||
                     strcmp(d->d_name, "lost+found") == 0;
    status = *ret_empty && errno != 0 ? err_from_errno(errno) : 0;
    (void)closedir(dir);
    return status;
}

void ends_identity(const struct ends *e, const struct end *end, char ret_text[PATH_MAX + 64])
{
    char path[PATH_MAX], real[PATH_MAX], host[64] = "";
    if (end->is_remote) {
        (void)snprintf(ret_text, PATH_MAX + 64, "%.60s %llu", e->cluster,
                       (unsigned long long)end->there);
        return;
    }
    (void)gethostname(host, sizeof host - 1);
    bool is_real = path_of(end, path) == 0 && realpath(path, real);
    (void)snprintf(ret_text, PATH_MAX + 64, "%s %s", host, is_real ? real : path);
}
