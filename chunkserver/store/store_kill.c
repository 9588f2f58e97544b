/* What proves that the kernel has kept all writes of a killed process (hazard D47).
 *
 * The kernel records a failed write-out twice: in the file's cached inode, and in the superblock.
 * A wait for the file takes the first record, and syncfs takes the second. A killed process can
 * take either, and never act on it. So it leaves two things, both only in memory:
 *
 * - The *note* is a file in /dev/shm. It exists while no flush has failed. Its length is 1 during a
 *   syncfs, and 0 otherwise.
 * - The *mark* of a file is a write hint that changes no placement. It goes with the cached inode,
 *   and is off during a wait. So a marked file still has each error that it has met.
 *
 * The next start calls kill_judge, which checks the intent log and each chunk file that the log
 * names. Without a note, the kill counts as a power cut.
 *
 * Another program's syncfs can take the superblock's record, too. That must not cost a commit. So a
 * file with live records in the journal needs its mark, or the disk must have those records. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/kernel.h"
#include "common/base/write_out.h"
#include "common/base/banned.h"

/* ---- the note ---- */

/* All users may write to /dev/shm, so the owner is checked. */
static bool open_note(struct kill_note *n, const struct label *l, int flags)
{
    char target[UUID_TEXT_SIZE];
    struct stat st;
    uuid_format(&l->target, target);
    (void)snprintf(n->path, sizeof n->path, "/dev/shm/cairn-%s-%llu", target,
                   (unsigned long long)l->incarnation);
    n->fd = openat(AT_FDCWD, n->path, flags | O_RDWR | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (n->fd >= 0 && (fstat(n->fd, &st) != 0 || st.st_uid != geteuid()))
        kill_note_close(n);
    return n->fd >= 0;
}

bool kill_note_find(struct kill_note *n, const struct label *l)
{
    return open_note(n, l, 0);
}

void kill_note_create(struct kill_note *n, const struct label *l)
{
    (void)open_note(n, l, O_CREAT | O_EXCL);
}

void kill_note_remove(const struct kill_note *n)
{
    if (n->fd >= 0)
        (void)unlink(n->path);
}

void kill_note_close(struct kill_note *n)
{
    if (n->fd >= 0)
        (void)close(n->fd);
    n->fd = -1;
}

/* An operator or a cleaner may empty /dev/shm. The locks keep out a syncfs, which the new note
 * would not show, and store_fail, whose removal of the note must be final. */
void kill_note_renew(struct store *s)
{
    if (access(s->note.path, F_OK) == 0)
        return;
    lock_mutex(&s->flushing);
    lock_mutex(&s->told_lock);
    if (!atomic_load(&s->failed)) {
        kill_note_close(&s->note);
        kill_note_create(&s->note, &s->label);
    }
    unlock_mutex(&s->told_lock);
    unlock_mutex(&s->flushing);
}

static void note_syncfs(const struct kill_note *n, bool is_under_way)
{
    if (n->fd >= 0 && ftruncate(n->fd, is_under_way) != 0)
        kill_note_remove(n);
}

/* Flushes the whole file system, or fails the target. One call at a time. */
int store_syncfs(struct store *s)
{
    note_syncfs(&s->note, true);
    if (kernel_syncfs(s->root) != 0)
        return store_fail(s, "syncfs", errno);
    note_syncfs(&s->note, false);
    return 0;
}

/* ---- marks ---- */

static void set_hint(int fd, uint64_t hint)
{
    (void)fcntl(fd, F_SET_RW_HINT, &hint);
}

/* The mark is the hint RWH_WRITE_LIFE_NONE. Hint 0 takes it off. */
void mark_file(int fd)
{
    set_hint(fd, RWH_WRITE_LIFE_NONE);
}

bool file_is_marked(int fd)
{
    uint64_t hint = 0;
    return fcntl(fd, F_GET_RW_HINT, &hint) == 0 && hint == RWH_WRITE_LIFE_NONE;
}

static int end_wait(int fd, int error)
{
    if (error == 0)
        mark_file(fd);
    return error;
}

/* An fdatasync, with the mark off meanwhile. Returns 0 or an errno. */
int wait_for_file(int fd)
{
    set_hint(fd, 0);
    return end_wait(fd, kernel_fdatasync(fd) == 0 ? 0 : errno);
}

int wait_for_range(int fd, uint64_t offset, uint64_t size)
{
    set_hint(fd, 0);
    return end_wait(fd, write_out(fd, offset, size, true));
}

/* ---- the verdict ---- */

/* Asks the kernel whether a write-out of this file has failed. A file without an error is proven
 * good only if it is still marked. Restores the mark, in case this start is killed, too. */
static enum kill_verdict ask_file(struct store *s, const char *name)
{
    int fd = openat(s->root, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? KILL_KEPT_ALL : KILL_MAY_HAVE_LOST;
    bool was_marked = file_is_marked(fd);
    set_hint(fd, 0);
    bool has_failed = sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE) != 0;
    if (was_marked && !has_failed)
        mark_file(fd);
    (void)close(fd);
    if (has_failed)
        return KILL_LOST_WRITES;
    return was_marked ? KILL_KEPT_ALL : KILL_MAY_HAVE_LOST;
}

static enum kill_verdict worse(enum kill_verdict a, enum kill_verdict b)
{
    return a > b ? a : b;
}

/* Decides whether the killed process has lost writes. If it died inside a syncfs, it may have taken
 * the superblock's record, so each file needs its mark. Otherwise the superblock still has any
 * record, and this start's own syncfs will fail. The files are asked in that case, too, because
 * another program's syncfs may have taken the record. */
enum kill_verdict kill_judge(struct store *s, const struct intent *intents, uint32_t count)
{
    struct stat st;
    bool was_in_syncfs = fstat(s->note.fd, &st) != 0 || st.st_size != 0;
    enum kill_verdict verdict = ask_file(s, "intents");
    for (const struct intent *i = intents; i < intents + count; i++) {
        char name[FILE_NAME_SIZE];
        if (i->is_overwrite)
            continue;
        store_file_name(&(struct store_entry){.id = i->id, .shard = i->shard, .layout = i->layout},
                        name);
        verdict = worse(verdict, ask_file(s, name));
        if (verdict == KILL_LOST_WRITES)
            break;
    }
    if (verdict == KILL_MAY_HAVE_LOST && !was_in_syncfs &&
        journal_proves_commits(s, intents, count))
        return KILL_KEPT_ALL;
    return verdict;
}
