/* A disk that gives errors while a target is opened, or read. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

/* Stands in front of the C library's: after that many names one cannot be read. */
static int names_left = -1;
struct dirent *readdir(DIR *dir)
{
    static struct dirent *(*next)(DIR *);
    if (!next)
        *(void **)&next = dlsym(RTLD_NEXT, "readdir64");
    if (names_left < 0 || names_left-- > 0)
        return next(dir);
    errno = EIO;
    return NULL;
}

static atomic_uint syncs_to_fail, sync_count; /* workers call it, too */
static bool dies_in_syncfs;
int syncfs(int fd)
{
    sync_count++;
    if (dies_in_syncfs)
        _exit(0);
    if (syncs_to_fail == 0)
        return (int)syscall(SYS_syncfs, fd);
    syncs_to_fail--;
    errno = EIO;
    return -1;
}

/* What the disk still holds of a chunk, where the kernel has failed to write something newer: it
 * comes to light when the cached pages are dropped. */
static struct {
    bool is_set;
    ino_t file;
    off_t at;
    uint8_t data[BLOCK_SIZE];
} on_disk;

int posix_fadvise(int fd, off_t offset, off_t size, int advice)
{
    struct stat st;
    if (advice == POSIX_FADV_DONTNEED && on_disk.is_set && fstat(fd, &st) == 0 &&
        st.st_ino == on_disk.file) {
        CHECK(fd >= 0);
        char path[40];
        (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
        int to = open(path, O_WRONLY | O_CLOEXEC);
        CHECK(to >= 0 && pwrite(to, on_disk.data, BLOCK_SIZE, on_disk.at) == BLOCK_SIZE);
        (void)close(to);
        on_disk.is_set = false;
    }
    return (int)syscall(SYS_fadvise64, fd, offset, size, advice);
}

static void power_fails(void)
{
    store_abandon(f.store);
    f.store = NULL;
    (void)snprintf(f.boot_id, sizeof f.boot_id, "after the cut");
}

/* D8: a directory that can be read in part only ends the start; its other chunks would be unknown,
 * and a resync from here would have them removed elsewhere. */
static void unreadable_dir_is_no_end(void)
{
    enum { CHUNKS = 5, NAMES = 100 };
    char index[400];
    struct store_entry e;
    int refused = 0, status = -ERR_IO;
    for (uint64_t i = 1; i <= CHUNKS; i++)
        CU_ASSERT_EQUAL(put_sync(i, 0, "abc", 3, 1), 0);
    power_fails();
    (void)snprintf(index, sizeof index, "%s/index/data.mdb", f.path);
    CU_ASSERT_EQUAL(unlink(index), 0); /* or the start would list no shard */
    for (int names = 0; status != 0 && names < NAMES; names++) {
        names_left = names;
        f.why.text[0] = '\0';
        status = open_again();
        if (status == 0)
            break;
        refused++;
        CU_ASSERT_EQUAL(status, -ERR_IO);
        CU_ASSERT(strstr(f.why.text, "cannot read") || strstr(f.why.text, "cannot be read"));
    }
    names_left = -1;
    CU_ASSERT_EQUAL_FATAL(status, 0);
    CU_ASSERT(refused > CHUNKS);
    for (uint64_t i = 1; i <= CHUNKS; i++) {
        struct chunk_id id = id_of(i);
        CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), 0);
    }
}

/* D16: a directory of which nothing is known is not empty. */
static void unreadable_dir_is_not_empty(void)
{
    char path[400];
    struct store *s = NULL;
    struct store_options o = {.cluster = f.cluster, .init = true, .boot_id = f.boot_id};
    (void)snprintf(path, sizeof path, "%s/2-03ff", f.path);
    CU_ASSERT_EQUAL(put_sync(1, 0, "abc", 3, 1), 0);
    names_left = 0;
    CU_ASSERT_EQUAL(store_open(path, &o, &s, NULL, &f.why), -ERR_IO);
    CU_ASSERT_EQUAL(store_open(path, &o, &s, NULL, &f.why), -ERR_CONFIG);
}

/* D5: marks of a start that was cut short are in memory only. The next one finds them, writes them
 * again and flushes them before the label says that nothing of then needs a look. */
static void marks_are_flushed_by_the_next_start(void)
{
    static const struct timespec long_ago[2] = {{1, 0}, {1, 0}};
    struct stat st;
    char path[400];
    for (unsigned round = 0; round < 2; round++) {
        CU_ASSERT_EQUAL(put_sync(1, 0, "abc", 3, 1 + round), 0);
        round == 0 ? store_abandon(f.store) : power_fails();
        syncs_to_fail = 1;
        CU_ASSERT_EQUAL(open_again(), -ERR_IO);
        file_of(1, path);
        CU_ASSERT_EQUAL(utimensat(AT_FDCWD, path, long_ago, 0), 0);
        sync_count = 0;
        CU_ASSERT_EQUAL_FATAL(open_again(), 0);
        CU_ASSERT(sync_count > 0);
        CU_ASSERT(stat(path, &st) == 0 && st.st_mtime > 1);
        CU_ASSERT_EQUAL(suspect_count(), 1);
    }
}

/* D5, R19: a block whose flush has failed is new in memory and old on the disk. The next process
 * finds out, or it would call the chunk good, and read old bytes one day. */
static void failed_flush_is_judged_by_the_disk(void)
{
    static uint8_t old[3 * BLOCK_SIZE], new[BLOCK_SIZE], back[BLOCK_SIZE];
    struct store_read r;
    struct store_fault fault;
    struct stat st;
    char path[400];
    fill(old, sizeof old, 1);
    fill(new, sizeof new, 2);
    CU_ASSERT_EQUAL(put_sync(1, 0, old, sizeof old, 1), 0);
    disk_fail_flush_after(1); /* that of the intent log */
    CU_ASSERT_EQUAL(put_sync(1, BLOCK_SIZE, new, BLOCK_SIZE, 2), -ERR_TARGET_FAILED);
    file_of(1, path);
    CU_ASSERT_EQUAL_FATAL(stat(path, &st), 0);
    on_disk.is_set = true;
    on_disk.file = st.st_ino;
    on_disk.at = 4096 + BLOCK_SIZE;
    memcpy(on_disk.data, old + BLOCK_SIZE, BLOCK_SIZE);
    store_abandon(f.store);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_FALSE(on_disk.is_set);
    on_disk.is_set = false;
    CU_ASSERT_EQUAL(get(1, BLOCK_SIZE, BLOCK_SIZE, back, &r, &fault), -ERR_CORRUPT);
    CU_ASSERT(fault.suspect && fault.block == 1);
    CU_ASSERT_EQUAL(get(1, 0, BLOCK_SIZE, back, &r, NULL), 0);
}

static bool has_forgotten(void)
{
    return f.info.memory_since == f.info.incarnation;
}

static void empty_shm(void)
{
    char target[UUID_TEXT_SIZE], note[128];
    uuid_format(&f.info.target, target);
    (void)snprintf(note, sizeof note, "/dev/shm/cairn-%s-%llu", target,
                   (unsigned long long)f.info.incarnation);
    CU_ASSERT_EQUAL(unlink(note), 0);
}

/* D47: the note returns with the next background flush. A later failure removes that one, too. */
static void lost_note_is_renewed(void)
{
    empty_shm();
    CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
    reopen_killed();
    CU_ASSERT(!has_forgotten());
    empty_shm();
    CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
    disk_fail_flush_after(0);
    CU_ASSERT_EQUAL(put_sync(1, 0, "abc", 3, 1), -ERR_TARGET_FAILED);
    disk_repair();
    CU_ASSERT_EQUAL(store_sync_some(f.store, 2), -ERR_TARGET_FAILED);
    reopen_killed();
    CU_ASSERT(has_forgotten());
}

/* D47: /dev/shm was emptied, and nothing says whether a flush has failed. */
static void kill_without_note_may_have_lost(void)
{
    empty_shm();
    reopen_killed();
    CU_ASSERT(has_forgotten());
    reopen_killed();
    CU_ASSERT(!has_forgotten() && f.info.can_prove_kill);
    CU_ASSERT_EQUAL_FATAL(store_close(f.store), 0);
    disk_hide_shm();
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT(!has_forgotten() && !f.info.can_prove_kill);
    reopen_killed();
    CU_ASSERT(has_forgotten());
    disk_repair();
}

/* D47: another program's syncfs has taken the error. Only the file still has it. */
static void failure_outlasts_a_kill(void)
{
    CU_ASSERT_EQUAL(put(1, 0, "abc", 3, 1), 0);
    disk_fail_write_out();
    reopen_killed();
    CU_ASSERT(has_forgotten());
}

/* D47: a start that cannot see the note, as one by another user, takes the error. */
static void failure_outlasts_a_start_without_note(void)
{
    CU_ASSERT_EQUAL(put(1, 0, "abc", 3, 1), 0);
    store_abandon(f.store);
    disk_hide_shm();
    syncs_to_fail = 1;
    CU_ASSERT_EQUAL_FATAL(open_again(), -ERR_IO);
    disk_repair();
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT(has_forgotten());
}

static void *sync_first_chunk(void *unused)
{
    struct chunk_id id = id_of(1);
    (void)store_sync(f.store, &id);
    return unused;
}

/* A child overwrites chunk 1, and makes so many others that their flush is a syncfs. */
static void kill_in_syncfs(bool also_in_fdatasync)
{
    enum { CHUNKS = 40 };
    int status = -1;
    CU_ASSERT_EQUAL_FATAL(store_close(f.store), 0);
    pid_t pid = fork();
    if (pid == 0) {
        pthread_t thread;
        char path[400];
        CHECK(open_again() == 0);
        for (uint64_t i = 1; i <= CHUNKS; i++)
            CHECK(put(i, 0, "abc", 3, f.info.incarnation) == 0);
        if (also_in_fdatasync) {
            file_of(1, path);
            disk_hold(strrchr(path, '/'));
            CHECK(pthread_create(&thread, NULL, sync_first_chunk, NULL) == 0);
            CHECK(pthread_detach(thread) == 0);
            while (!disk_holds_somebody())
                (void)usleep(1000);
        }
        dies_in_syncfs = true;
        (void)store_sync_shard(f.store, COPIES, SHARD);
        _exit(1);
    }
    CU_ASSERT(waitpid(pid, &status, 0) == pid && status == 0);
}

/* An inode that the kernel reads again has neither a write hint nor an error. False where there
 * are no hints, as under qemu-user. */
static bool evict(const char *path)
{
    uint64_t none = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool has_hints = fcntl(fd, F_SET_RW_HINT, &none) == 0;
    CHECK(close(fd) == 0);
    return has_hints;
}

/* D47: that syncfs may have taken an error. The kill is trusted if each file still has its own. */
static void kill_in_syncfs_needs_all_files(void)
{
    char paths[2][400];
    file_of(1, paths[0]);
    (void)snprintf(paths[1], sizeof paths[1], "%s/intents", f.path);
    bool has_hints = evict(paths[1]);
    for (unsigned i = 0; i < 2; i++) {
        kill_in_syncfs(false);
        CU_ASSERT_EQUAL_FATAL(open_again(), 0);
        CU_ASSERT_EQUAL(has_forgotten(), !has_hints);
        CU_ASSERT_EQUAL(f.info.start, STORE_START_REPAIRED);
        kill_in_syncfs(false);
        (void)evict(paths[i]);
        CU_ASSERT_EQUAL_FATAL(open_again(), 0);
        CU_ASSERT(has_forgotten());
    }
    CU_ASSERT_EQUAL(put(1, 0, "def", 3, f.info.incarnation), 0);
    (void)evict(paths[0]);
    reopen_killed(); /* outside a syncfs */
    CU_ASSERT_FALSE(has_forgotten());
}

/* D47: both records of an error may be gone. D35: that possible loss excuses no rot. */
static void kill_in_both_flushes_may_have_lost(void)
{
    struct chunk_id id = id_of(1);
    CU_ASSERT_EQUAL(put_sync(1, 0, "old", 3, 1), 0);
    kill_in_syncfs(true);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT(has_forgotten());
    damage(1, BLOCK_SIZE, 1);
    CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 0), -ERR_REFUSED);
}

static void no_descriptor_is_no_fault(void)
{
    static uint8_t back[BLOCK_SIZE];
    struct store_read r;
    struct rlimit limit;
    CU_ASSERT_EQUAL(put_sync(1, 0, "abc", 3, 1), 0);
    reopen_clean();
    CU_ASSERT_EQUAL(put(2, 0, "def", 3, 2), 0);
    struct chunk_id unsynced = id_of(2);
    CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    CHECK(setrlimit(RLIMIT_NOFILE, &(struct rlimit){1, limit.rlim_max}) == 0);
    int of_read = get(1, 0, BLOCK_SIZE, back, &r, NULL), of_sync = store_sync(f.store, &unsynced);
    int of_create = put(3, 0, "ghi", 3, 3);
    CHECK(setrlimit(RLIMIT_NOFILE, &limit) == 0);
    CU_ASSERT_EQUAL(of_read, -ERR_LIMIT);
    CU_ASSERT_EQUAL(of_sync, -ERR_LIMIT);
    CU_ASSERT_EQUAL(of_create, -ERR_LIMIT);
    CU_ASSERT_EQUAL(get(1, 0, BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT_EQUAL(store_sync(f.store, &unsynced), 0);
}

static void idle_chunks_give_up_their_descriptors(void)
{
    struct rlimit limit;
    for (uint64_t i = 1; i <= 3; i++)
        CU_ASSERT_EQUAL(put_sync(i, 0, "abc", 3, 1), 0);
    int first_free = dup(0);
    CHECK(close(first_free) == 0 && getrlimit(RLIMIT_NOFILE, &limit) == 0);
    CHECK(setrlimit(RLIMIT_NOFILE, &(struct rlimit){(rlim_t)first_free, limit.rlim_max}) == 0);
    int first_try = put(4, 0, "def", 3, 1), second_try = put(4, 0, "def", 3, 1);
    CHECK(setrlimit(RLIMIT_NOFILE, &limit) == 0);
    CU_ASSERT_EQUAL(first_try, -ERR_LIMIT);
    CU_ASSERT_EQUAL(second_try, 0);
}

/* A power cut has kept only the first sector of a new CRC page. The others are no damage. */
static void torn_crc_page_is_settled(void)
{
    static const uint8_t zeros[4096 - 512];
    enum { FIRST_IN_TAIL = 889 * BLOCK_SIZE, TAIL_AT = 4096 + CHUNK_SIZE };
    uint8_t block[BLOCK_SIZE], again[BLOCK_SIZE];
    struct store_read r;
    fill(block, BLOCK_SIZE, 3);
    CU_ASSERT_EQUAL(put(1, FIRST_IN_TAIL, block, BLOCK_SIZE, 1), 0);
    overwrite(1, TAIL_AT + 512, zeros, sizeof zeros);
    reopen_after_cut();
    CU_ASSERT_EQUAL(get(1, FIRST_IN_TAIL, BLOCK_SIZE, again, &r, NULL), 0);
    CU_ASSERT(memcmp(again, block, BLOCK_SIZE) == 0);
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

#define TESTS(T)                             \
    T(idle_chunks_give_up_their_descriptors) \
    T(torn_crc_page_is_settled)              \
    T(no_descriptor_is_no_fault)             \
    T(marks_are_flushed_by_the_next_start)   \
    T(failed_flush_is_judged_by_the_disk)    \
    T(kill_without_note_may_have_lost)       \
    T(lost_note_is_renewed)                  \
    T(kill_in_syncfs_needs_all_files)        \
    T(kill_in_both_flushes_may_have_lost)    \
    T(failure_outlasts_a_kill)               \
    T(failure_outlasts_a_start_without_note) \
    T(unreadable_dir_is_no_end)              \
    T(unreadable_dir_is_not_empty)
CU_TestInfo store_fault_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
