/* A target's directory: makes it, checks it, and opens its store. Only an empty directory is
 * ever initialized, so a wrong path destroys nothing. Each error says what the operator can do
 * about it.
 *
 * Two marker files in the directory concern cloned disks. COPY_FILE says that the leader has found
 * this disk to be a copy of one that another server serves. Such a disk stays out of the cluster,
 * because it lacks the original's later writes (H10). An operator creates REJOIN_FILE to let a copy
 * or a retired disk register again. Opening the store removes that file, so it counts only once.
 *
 * A third marker, NEW_INDEX_FILE, says that the index was rebuilt, and that the leader does not
 * know yet. The disk may have forgotten chunks, of which strays are the last copies (D31). */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/target/private.h"
#include "common/base/dir.h"
#include "common/base/kernel.h"
#include "common/base/banned.h"

#define NEW_INDEX_FILE "has-new-index"

enum { BOOT_ID_SIZE = 64, USER_NAME_SIZE = 33 };

/* Creates a missing directory. An empty one becomes a target; any other must be one already. With
 * keep_out a missing or empty directory is an error: its disk is probably not mounted (D16,
 * D17). */
static int dir_prepare(const char *path, bool keep_out, bool *ret_init, struct err_text *why)
{
    if (!keep_out && mkdir(path, 0755) != 0 && errno != EEXIST)
        return err_set(ERR_CONFIG, why, "cannot create data directory %.150s: %s", path,
                       strerror(errno));
    DIR *dir = opendir(path);
    if (!dir && keep_out && errno == ENOENT)
        return err_set(ERR_NO_ENTRY, why, "data directory %.150s does not exist", path);
    if (!dir)
        return err_set(ERR_CONFIG, why, "data directory %.150s cannot be read: %s", path,
                       strerror(errno));
    bool empty = true;
    struct dirent *e;
    while ((errno = 0, e = readdir(dir)) != NULL)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, "lost+found") != 0)
            empty = false;
    int error = errno;
    (void)closedir(dir);
    if (error != 0)
        return err_set(ERR_CONFIG, why, "data directory %.150s cannot be read: %s", path,
                       strerror(error));
    if (empty && keep_out)
        return err_set(ERR_NO_ENTRY, why, "data directory %.150s is empty", path);
    *ret_init = empty;
    return 0;
}

static void boot_id_read(char ret_text[BOOT_ID_SIZE])
{
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    ssize_t size = fd >= 0 ? read(fd, ret_text, BOOT_ID_SIZE - 1) : 0;
    if (fd >= 0)
        (void)close(fd);
    ret_text[size > 0 ? size : 0] = '\0';
    ret_text[strcspn(ret_text, "\n")] = '\0';
}

/* Adds advice for the operator to the store's error text. */
static int store_refused(const struct disk_target_config *config, int status, struct err_text *why)
{
    const char *advice = "check the disk";
    struct err_text reason = *why;
    if (status == -ERR_BUSY)
        advice = "stop that process, or give this server a separate directory (data in [node])";
    else if (status == -ERR_WRONG_CLUSTER)
        advice = "check the cluster key, and data in [node]";
    else if (status == -ERR_CONFIG)
        advice = "mount the disk, or use an empty directory to initialize a new disk";
    else if (status == -ERR_REFUSED)
        advice = "replace the disk; if it has last copies, move its file 'journal' away";
    else if (status == -ERR_NO_SPACE)
        advice = "free space on the disk, for example in its trash/";
    else if (status == -ERR_VERSION) /* the reason says what to do */
        return err_set(ERR_VERSION, why, "data directory %.80s: %.150s", config->data, reason.text);
    return err_set((enum err) - status, why, "data directory %.80s: %.100s: %s", config->data,
                   reason.text[0] ? reason.text : err_text(status), advice);
}

static const char *user_name(uid_t user, char ret_name[USER_NAME_SIZE])
{
    char space[4096];
    struct passwd entry, *found = NULL;
    if (getpwuid_r(user, &entry, space, sizeof space, &found) == 0 && found)
        (void)snprintf(ret_name, USER_NAME_SIZE, "%s", found->pw_name);
    else
        (void)snprintf(ret_name, USER_NAME_SIZE, "%u", user);
    return ret_name;
}

/* Fails if the path `data` + `below` is inaccessible and belongs to another user. "Permission
 * denied" alone would send the operator to a disk that is healthy. */
static int owner_check(const char *data, const char *below, struct err_text *why)
{
    char path[PATH_MAX], owner[USER_NAME_SIZE], self[USER_NAME_SIZE];
    struct stat st;
    (void)snprintf(path, sizeof path, "%s%s", data, below);
    if (access(path, R_OK | W_OK) == 0 || errno != EACCES || stat(path, &st) != 0 ||
        st.st_uid == geteuid())
        return 0;
    return err_set(
        ERR_CONFIG, why,
        "%.100s is owned by %s, but the daemon runs as %s; use chown -R on the data directory",
        path, user_name(st.st_uid, owner), user_name(geteuid(), self));
}

/* Returns the name of the file system if it copies on write, as btrfs and ZFS do; else NULL. The
 * store relies on an overwrite needing no space (D69). A new disk of that kind is refused, and an
 * existing one is reported to the leader. */
static const char *unfit_file_system(const struct disk_target_config *config)
{
    return config->any_file_system ? NULL : kernel_copy_on_write_name(config->data);
}

/* Checks the directory, initializes it if it is empty, and opens its store. */
static int dir_open(const struct disk_target_config *config, struct store_progress *progress,
                    struct store **ret_store, struct store_info *ret_info, struct err_text *why)
{
    char boot_id[BOOT_ID_SIZE];
    bool init = false;
    int status = owner_check(config->data, "", why);
    if (status == 0)
        status = owner_check(config->data, "/label", why);
    if (status == 0) /* each run writes this file anew, so it shows a run as root */
        status = owner_check(config->data, "/table", why);
    if (status == 0)
        status = dir_prepare(config->data, config->keep_out, &init, why);
    if (status != 0)
        return status;
    const char *unfit = init ? unfit_file_system(config) : NULL;
    if (unfit)
        return err_set(ERR_CONFIG, why,
                       "data directory %.80s is on %s, where overwrites need space, so a full disk "
                       "would count as failed; format the disk with XFS",
                       config->data, unfit);
    boot_id_read(boot_id);
    struct store_options options = {.cluster = config->cluster,
                                    .init = init,
                                    .disk_class = config->disk_class,
                                    .reserve_per_mille = config->reserve_per_mille,
                                    .boot_id = boot_id,
                                    .open_chunks_max = config->open_chunks_max,
                                    .index_memory_max = config->index_memory_max,
                                    .incarnation_above = config->incarnation_above,
                                    .progress = progress};
    status = store_open(config->data, &options, ret_store, ret_info, why);
    return status == 0 ? 0 : store_refused(config, status, why);
}

/* Logs what the start has found in the journal. A loss also shows in the health of the disk. */
static void report_journal(struct disk_target *dt)
{
    const struct store_info *info = &dt->info;
    if (info->replayed_count > 0 || info->had_torn_journal)
        log_info("journal.replayed", "name=%s records=%u end=%s", dt->config.name,
                 info->replayed_count, info->had_torn_journal ? "torn" : "whole");
    if (!info->has_lost_journal)
        return;
    log_error("journal.lost",
              "name=%s: the journal is missing after an unclean stop, so this disk may lack the "
              "synced writes of its last seconds; other replicas take precedence",
              dt->config.name);
    dt->rot.found++;
}

/* Opens dt->store, and reads the marker files. Blocks on the disk, so it may run on a worker. */
int directory_open_store(struct disk_target *dt, struct err_text *why)
{
    static const char *const starts[] = {"new", "clean", "repaired", "scanned"};
    struct store_entry entry;
    struct store_cursor cursor = {0};
    uint32_t count = 0;
    int status = dir_open(&dt->config, &dt->progress, &dt->store, &dt->info, why);
    if (status != 0)
        return status;
    dt->data_fd = open(dt->config.data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dt->data_fd < 0)
        return err_set(ERR_IO, why, "data directory %.150s: %s", dt->config.data, strerror(errno));
    device_describe(dt->data_fd, dt->device);
    struct stat st;
    dt->may_rejoin = fstatat(dt->data_fd, REJOIN_FILE, &st, 0) == 0 &&
                     unlinkat(dt->data_fd, REJOIN_FILE, 0) == 0;
    dt->is_unfit = unfit_file_system(&dt->config) != NULL;
    dt->is_copy = fstatat(dt->data_fd, COPY_FILE, &st, 0) == 0;
    dt->housekeeping.has_torn_marker = fstatat(dt->data_fd, TORN_FILE, &st, 0) == 0;
    dt->unverified.found = dt->housekeeping.has_torn_marker;
    bool is_scanned = dt->info.start == STORE_START_SCANNED;
    if (is_scanned) /* a full disk must start all the same; this process then tells the leader */
        (void)target_create_marker(dt, NEW_INDEX_FILE);
    dt->has_new_index = is_scanned || fstatat(dt->data_fd, NEW_INDEX_FILE, &st, 0) == 0;
    status = store_suspects(dt->store, &cursor, &entry, 1, &count);
    dt->has_suspects = count > 0;
    char target[UUID_TEXT_SIZE];
    uuid_format(&dt->info.target, target);
    log_info("store.open", "name=%s target=%s incarnation=%llu start=%s page_cache=%s suspects=%s",
             dt->config.name, target, (unsigned long long)dt->info.incarnation,
             starts[dt->info.start],
             /* memory_since is the start since which no page cache was lost. */
             dt->info.memory_since == dt->info.incarnation ? "lost" : "kept",
             dt->has_suspects ? "yes" : "no");
    report_journal(dt);
    if (!dt->info.can_prove_kill)
        log_warn("store.no_shm",
                 "name=%s: /dev/shm is not writable, so a crash will be treated as a power "
                 "failure; make it writable",
                 dt->config.name);
    return status == 0 ? housekeeping_start(dt) : status;
}

/* Initializes a missing or empty directory as a new target, without serving it. */
int disk_target_make(const struct disk_target_config *config, struct uuid *ret_target,
                     struct err_text *why)
{
    struct store *store;
    struct store_info info;
    bool init = false;
    *why = (struct err_text){""};
    int status = dir_prepare(config->data, false, &init, why);
    if (status == 0 && !init)
        status = err_set(ERR_NOT_EMPTY_STATE, why,
                         "data directory %.150s is not empty: nothing was changed", config->data);
    if (status == 0)
        status = dir_open(config, NULL, &store, &info, why);
    if (status != 0)
        return status;
    *ret_target = info.target;
    status = store_close(store);
    return status == 0
               ? 0
               : err_set(ERR_IO, why, "data directory %.150s is not writable", config->data);
}

/* ---- the marker of a rebuilt index ---- */

static void unmark_run(struct work *work)
{
    struct disk_target *dt = CONTAINER_OF(work, struct disk_target, heartbeat.index_work);
    (void)unlinkat(dt->data_fd, NEW_INDEX_FILE, 0);
}

/* A marker that stays costs only one more check of all files. */
static void unmark_done(struct work *work)
{
    (void)work;
}

void directory_end_new_index(struct disk_target *dt)
{
    if (!dt->has_new_index)
        return;
    dt->has_new_index = false;
    dt->heartbeat.index_work = (struct work){.run = unmark_run, .done = unmark_done};
    (void)work_submit(dt->pool, &dt->heartbeat.index_work);
}

/* ---- marking the disk as a copy ---- */

static void mark_run(struct work *work)
{
    struct disk_target *dt = CONTAINER_OF(work, struct disk_target, heartbeat.copy_work);
    work->status = target_create_marker(dt, COPY_FILE);
}

static void mark_done(struct work *work)
{
    if (work->status != 0)
        log_error("target.copy", "error=%s: cannot mark this disk as a copy",
                  err_name(work->status));
}

void directory_mark_as_copy(struct disk_target *dt)
{
    if (dt->heartbeat.copy_work.run) /* it was marked before */
        return;
    dt->is_copy = true;
    log_error("target.copy",
              "name=%s: another server has this disk, so this one is a copy, and stays out. To use "
              "it in place of the other, stop both, and rename %s/" COPY_FILE " to " REJOIN_FILE,
              dt->config.name, dt->config.data);
    dt->heartbeat.copy_work = (struct work){.run = mark_run, .done = mark_done};
    (void)work_submit(dt->pool, &dt->heartbeat.copy_work);
}
