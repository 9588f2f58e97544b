/* The exchange of a data directory's files (exchange.h). No release opens a directory without the
 * member file, so that file leaves first and comes last:
 * 1. The old member file moves into LEAVING. This is the commit point.
 * 2. The other old files follow, and LEAVING gets its final name.
 * 3. The new files move up from EXCHANGE_NEW.
 * 4. The new member file moves up.
 * Each step is durable before the next one begins. */
#include "config.h"
#include "metaserver/backup/exchange.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"

#include "common/base/banned.h"

#define LEAVING "migration.old"
#define MEMBER  "member"

/* All that any release keeps in the directory beside the member file. */
static const char *const state_files[] = {"log",      "checkpoints",    "checkpoint.members",
                                          "database", "database.state", "disks.figures"};

/* The functions with a `bool` result set errno. `data` is the data directory. */

static bool exists(int data, const char *name)
{
    return faccessat(data, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
}

static bool sync_dir(int data, const char *name)
{
    int fd = openat(data, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_synced = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0)
        (void)close(fd);
    return is_synced;
}

/* Moves those of the names that exist, and replaces nothing. */
static bool move(int data, const char *from, const char *to, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char source[64], target[64];
        (void)snprintf(source, sizeof source, "%s/%s", from, names[i]);
        (void)snprintf(target, sizeof target, "%s/%s", to, names[i]);
        if (exists(data, source) && renameat2(data, source, data, target, RENAME_NOREPLACE) != 0)
            return false;
    }
    return sync_dir(data, to) && sync_dir(data, from);
}

static bool move_member(int data, const char *from, const char *to)
{
    return move(data, from, to, &(const char *){MEMBER}, 1);
}

static bool move_state(int data, const char *from, const char *to)
{
    return move(data, from, to, state_files, sizeof state_files / sizeof *state_files);
}

static bool keep_old_files(int data)
{
    char name[64];
    unsigned number = 0;
    do
        (void)snprintf(name, sizeof name, EXCHANGE_KEPT ".%u", ++number);
    while (faccessat(data, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0);
    return move_state(data, ".", LEAVING) && renameat(data, LEAVING, data, name) == 0;
}

/* Steps 2 to 4. The flushes also cover the renames of a process that was killed. */
static bool complete(int data)
{
    if (exists(data, LEAVING) && !(sync_dir(data, ".") && keep_old_files(data)))
        return false;
    if (!sync_dir(data, ".") || !move_state(data, EXCHANGE_NEW, ".") ||
        !move_member(data, EXCHANGE_NEW, "."))
        return false;
    (void)unlinkat(data, EXCHANGE_NEW, AT_REMOVEDIR);
    return true;
}

static bool commit(int data)
{
    return (mkdirat(data, LEAVING, 0750) == 0 || errno == EEXIST) && sync_dir(data, ".") &&
           move_member(data, ".", LEAVING) && complete(data);
}

static bool resume(int data)
{
    return exists(data, MEMBER) || complete(data);
}

static int run_locked(const char *path, bool (*run)(int data), struct err_text *why)
{
    int data = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_done = data >= 0 && flock(data, LOCK_EX) == 0 && run(data);
    int failed = errno;
    if (data >= 0)
        (void)close(data);
    if (is_done)
        return 0;
    return err_set((enum err) - err_from_errno(failed), why,
                   "cannot put the migrated files into %.140s: %s; restart this metaserver", path,
                   strerror(failed));
}

int exchange_commit(const char *data, struct err_text *why)
{
    return run_locked(data, commit, why);
}

int exchange_resume(const char *data, struct err_text *why)
{
    char member[4096];
    (void)snprintf(member, sizeof member, "%s/" EXCHANGE_NEW "/" MEMBER, data);
    return access(member, F_OK) == 0 ? run_locked(data, resume, why) : 0;
}

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

void exchange_remove_tree(const char *path)
{
    constexpr int DESCRIPTORS = 8;
    (void)nftw(path, remove_one, DESCRIPTORS, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

void exchange_abandon(const char *data)
{
    char path[4096];
    (void)snprintf(path, sizeof path, "%s/" MEMBER, data);
    CHECK(access(path, F_OK) == 0); /* it is the first to leave */
    (void)snprintf(path, sizeof path, "%s/" EXCHANGE_NEW, data);
    exchange_remove_tree(path);
}
