/* The checks of a directory that is to hold a disk's data.
 *
 * A directory that already has a target (the file `label`) is spared the checks of its file
 * system and of the daemon's access, because an older release may have put it anywhere. */
#include "tools/host/host_place.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/base/kernel.h"
#include "tools/cli/command.h"

#include "common/base/banned.h"

enum { MOUNT_POINT_MAX = 150 }; /* the parser of configurations takes lines of 200 bytes */

bool host_place_is_blank(const char *path)
{
    DIR *dir = opendir(path);
    unsigned entries = 0;
    if (!dir)
        return errno == ENOENT;
    for (const struct dirent *d; (d = readdir(dir)) != NULL;)
        entries += strcmp(d->d_name, "intents") != 0 && strcmp(d->d_name, "label.new") != 0;
    (void)closedir(dir);
    return entries == 2; /* "." and ".." */
}

static bool is_on(const char *path, dev_t device)
{
    struct stat st;
    return stat(path, &st) == 0 && st.st_dev == device;
}

/* True if the directory is where /etc/fstab wants a mount, and there is none. */
static bool lacks_mount(const char *real, dev_t device)
{
    char type[32];
    bool lacks = false;
    FILE *table = setmntent("/etc/fstab", "re");
    if (!table)
        return false;
    for (const struct mntent *line; !lacks && (line = getmntent(table)) != NULL;)
        lacks = dir_is_within(real, line->mnt_dir) && is_on(line->mnt_dir, device) &&
                !dir_mount_type(line->mnt_dir, type, sizeof type);
    (void)endmntent(table);
    return lacks;
}

/* True if the daemons' user can enter the directory. */
static bool may_enter(const struct host *h, const char *real)
{
    char inside[PATH_MAX + 2];
    struct stat st;
    (void)snprintf(inside, sizeof inside, "%s/.", real);
    (void)setfsgid(h->group);
    (void)setfsuid(h->user);
    bool may = stat(inside, &st) == 0;
    (void)setfsuid(geteuid());
    (void)setfsgid(getegid());
    return may;
}

/* Refuses a directory that root can use, but the chunkserver cannot. */
static int check_reach(const struct host *h, const char *word, const char *real)
{
    const char *setting = dir_hidden_by(real) ? dir_hidden_by(real) : dir_hidden_by(word);
    if (setting && host_has_systemd())
        return complain_text(
            EXIT_REFUSED,
            "refused: the chunkserver cannot use %s, because its systemd unit has %s\n"
            "  mount the disk elsewhere, for example at /mnt/d1",
            word, setting);
    if (!may_enter(h, real))
        return complain_text(
            EXIT_REFUSED,
            "refused: the user cairn cannot access %s\n"
            "  check the permissions of the directory and its parents: namei -l %s",
            word, real);
    return EXIT_GOOD;
}

/* A cluster that stores into its own mount loses those copies together with the others. */
static bool is_in_cairn(const char *path)
{
    uid_t owner;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_in = fd >= 0 && dir_is_in_cairn(fd, &owner);
    if (fd >= 0)
        (void)close(fd);
    return is_in || dir_has_cairn(path);
}

static bool fits_in_config(const char *path)
{
    bool has_comment = strchr(path, ';') || strstr(path, " #") || strstr(path, "\t#");
    return strlen(path) <= MOUNT_POINT_MAX && !has_comment && !strchr(path, '\n');
}

int host_place_check(const struct host *h, const char *word, struct host_place *ret_place)
{
    char real[PATH_MAX], label[HOST_PATH_MAX + 8];
    struct host_place p;
    struct stat st;
    if (!realpath(word, real) || stat(real, &st) != 0 || !S_ISDIR(st.st_mode))
        return complain_text(EXIT_NOT_FOUND, "%s: specify the directory where the disk is mounted",
                             word);
    if (!fits_in_config(real) || !fits_in_config(word))
        return complain_text(EXIT_USAGE,
                             "%s: mount the disk at a shorter path, without a ';' or ' #'", word);
    p.device = st.st_dev;
    (void)snprintf(p.mount_point, sizeof p.mount_point, "%.*s", MOUNT_POINT_MAX, real);
    (void)snprintf(p.path, sizeof p.path, "%.*s/cairn", MOUNT_POINT_MAX, real);
    (void)snprintf(label, sizeof label, "%s/label", p.path);
    bool is_target = access(label, F_OK) == 0;
    if (is_in_cairn(real) || (!is_target && (is_on("/", p.device) || lacks_mount(real, p.device))))
        return complain_text(EXIT_REFUSED,
                             "refused: no disk is mounted at %s%s\n"
                             "  mount the disk, and add it to /etc/fstab",
                             word, is_on("/", p.device) ? ", which is on the system disk" : "");
    if (!is_target && host_place_is_foreign(real, NULL))
        return complain_text(EXIT_REFUSED,
                             "refused: %s is the data directory of a disk\n"
                             "  specify the directory where the disk is mounted",
                             word);
    const char *unfit = is_target ? NULL : kernel_copy_on_write_name(real);
    if (unfit)
        return complain_text(
            EXIT_REFUSED,
            "refused: %s has %s, where overwrites need space, so a full disk would "
            "count as failed\n  format the disk with XFS",
            word, unfit);
    int code = is_target ? EXIT_GOOD : check_reach(h, word, real);
    if (code != EXIT_GOOD)
        return code;
    if (access(real, W_OK) != 0 || (access(p.path, W_OK) != 0 && errno != ENOENT))
        return complain_text(EXIT_REFUSED,
                             "refused: %s: %s\n"
                             "  mount a working disk there",
                             p.path, strerror(errno));
    if (!is_target && !host_place_is_blank(p.path))
        return complain_text(EXIT_REFUSED,
                             "refused: %s is not empty, and is not a Cairn data directory\n"
                             "  move it aside",
                             p.path);
    *ret_place = p;
    return EXIT_GOOD;
}

/* Reads the cluster's id from the first slot of the label that begins like one (disk-formats.md).
 * Returns false if there is none. Only the chunkserver judges whether a label is damaged. */
static bool read_cluster(const char *path, struct uuid *ret_cluster)
{
    enum { SLOT_SIZE = 4096, SLOT_COUNT = 2, CLUSTER_AT = 24 };
    static const char magic[] = "CAIRNTGT";
    char label[HOST_PATH_MAX + 8];
    uint8_t head[CLUSTER_AT + UUID_SIZE];
    bool is_found = false;
    (void)snprintf(label, sizeof label, "%s/label", path);
    int fd = open(label, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    for (off_t slot = 0; !is_found && slot < SLOT_COUNT; slot++)
        is_found = pread(fd, head, sizeof head, slot * SLOT_SIZE) == (ssize_t)sizeof head &&
                   memcmp(head, magic, strlen(magic)) == 0;
    (void)close(fd);
    if (is_found)
        memcpy(ret_cluster->bytes, head + CLUSTER_AT, UUID_SIZE);
    return is_found;
}

bool host_place_is_foreign(const char *path, const struct uuid *cluster)
{
    struct uuid found;
    return read_cluster(path, &found) && (!cluster || memcmp(&found, cluster, sizeof found) != 0);
}

int host_place_check_cluster(const char *path, const struct uuid *cluster)
{
    char id[UUID_TEXT_SIZE];
    struct uuid found;
    if (!host_place_is_foreign(path, cluster) || !read_cluster(path, &found))
        return EXIT_GOOD;
    uuid_format(&found, id);
    return complain_text(
        EXIT_REFUSED,
        "refused: %s has data of cluster %.8s\n"
        "  to rejoin that cluster, run on one of its servers: sudo cairn token\n"
        "  if all its servers were reinstalled, see docs/guide/disasters.md\n"
        "  to use the disk here instead, and give that data up, move the directory aside",
        path, id);
}

int host_place_refuse_shared(const char *word, const char *other)
{
    return complain_text(EXIT_REFUSED,
                         "refused: %s is on the same file system as %s\n"
                         "  mount a separate disk there",
                         word, other);
}
