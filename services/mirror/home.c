/* The directory of a standby's host (home.h). */
#include "services/mirror/home.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/wire/prim.h"

#include "common/base/banned.h"

const char *mirror_path(const char *cluster, const char *name, char ret_path[PATH_MAX])
{
    (void)snprintf(ret_path, PATH_MAX, "%.*s/mirror%s%s", PATH_MAX - 64, cluster, *name ? "/" : "",
                   name);
    return ret_path;
}

static const char *file_path(const char *cluster, const char *name, const char *file,
                             char ret_path[PATH_MAX])
{
    (void)snprintf(ret_path, PATH_MAX, "%.*s/mirror/%s/%s", PATH_MAX - 64, cluster, name, file);
    return ret_path;
}

/* Makes sure that `path` is a real directory. Anything else there, such as a symbolic link, is
 * removed first. Returns false, with errno, if that fails. */
static bool make_subdirectory(const char *path)
{
    struct stat st;
    if (lstat(path, &st) == 0 && (S_ISDIR(st.st_mode) || unlink(path) != 0))
        return S_ISDIR(st.st_mode);
    return mkdir(path, 0700) == 0 || errno == EEXIST;
}

int mirror_home_prepare(const char *cluster, struct err_text *why)
{
    static const char *const names[] = {MIRROR_SOURCE, MIRROR_RECEIVER, MIRROR_NEW_SOURCE,
                                        MIRROR_SETTINGS};
    char path[PATH_MAX];
    struct stat above, top;
    if (stat(cluster, &above) != 0 || (geteuid() != 0 && geteuid() != above.st_uid))
        return 0;
    (void)mkdir(mirror_path(cluster, "", path), 0755);
    /* The directory must belong to the owner of the cluster directory, and have the mode 0755. */
    bool is_good =
        stat(path, &top) == 0 &&
        (top.st_uid == above.st_uid || lchown(path, above.st_uid, above.st_gid) == 0) &&
        ((top.st_uid == above.st_uid && (top.st_mode & 07777) == 0755) || chmod(path, 0755) == 0);
    for (size_t i = 0; is_good && i < sizeof names / sizeof *names; i++)
        is_good = make_subdirectory(mirror_path(cluster, names[i], path));
    return is_good ? 0 : err_set(ERR_IO, why, "cannot prepare %.150s: %s", path, strerror(errno));
}

int mirror_home_put(const char *cluster, const char *name, const struct client_cluster *other,
                    struct err_text *why)
{
    char path[PATH_MAX], key[KEYS_TEXT_SIZE];
    struct bytes list = {0};
    for (unsigned i = 0; i < other->count; i++) {
        bytes_append(&list, other->address[i], strlen(other->address[i]));
        put_u8(&list, '\n');
    }
    put_u8(&list, 0);
    keys_format(&(struct keys){.first = other->key}, key);
    int status =
        dir_put_secret(file_path(cluster, name, "metaservers", path), (const char *)list.data, why);
    bytes_release(&list);
    return status ? status : dir_put_secret(file_path(cluster, name, "key", path), key, why);
}

void mirror_home_remove(const char *cluster, const char *name)
{
    char path[PATH_MAX];
    (void)unlink(file_path(cluster, name, "key", path));
    (void)unlink(file_path(cluster, name, "metaservers", path));
    (void)rmdir(mirror_path(cluster, name, path));
}
