/* A real mount in front of a fake metaserver and a data path in memory: what the kernel and
 * ordinary system calls make of it. Skipped where /dev/fuse cannot be used. */
#define _GNU_SOURCE /* O_DIRECT */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

/* <sys/mount.h> has the kernel's meaning of this name. */
#undef BLOCK_SIZE

#include "fuse/mount.h"
#include "tests/unit/client/fake_data.h"
#include "tests/unit/client/fake_meta.h"
#include "tests/unit/fuse/test_fuse.h"

static struct {
    char path[64];
    pthread_t thread;
    sem_t ready;
    struct loop *loop;
    struct fake_meta *meta;
    struct client *client;
    struct mount *mount;
    struct ledger *ledger;
    int status;
} mt;

static void on_closed(void *arg, int status)
{
    (void)arg, (void)status;
    loop_stop(mt.loop);
}

static void on_end(void *arg)
{
    (void)arg;
    client_close(mt.client, on_closed, NULL);
}

static void on_client(void *arg, int status, struct client *client, const char *why)
{
    struct err_text text = {""};
    (void)arg, (void)why;
    mt.client = client;
    mt.status = status;
    if (status == 0)
        mt.status = mount_create(client,
                                 &(struct mount_options){.mount_point = mt.path,
                                                         .mount_flags = "default_permissions,"
                                                                        "allow_other,nosuid,nodev",
                                                         .ledger = mt.ledger,
                                                         .on_end = on_end},
                                 &mt.mount, &text);
    if (mt.status != 0)
        loop_stop(mt.loop);
    sem_post(&mt.ready);
}

static void *serve(void *arg)
{
    (void)arg;
    mt.loop = loop_create();
    mt.ledger = ledger_open(ledger_make(SUCCESSION_FORMAT), SUCCESSION_FORMAT);
    mt.meta = fake_meta_create(mt.loop);
    mt.meta->inodes[1].attr.mode = S_IFDIR | 0777;
    client_create(mt.loop, &(struct client_options){.cluster = rpc_server_address(mt.meta->server)},
                  on_client, NULL);
    loop_run(mt.loop);
    if (mt.mount)
        mount_destroy(mt.mount);
    fake_meta_destroy(mt.meta);
    fake_data_reset();
    ledger_close(mt.ledger);
    loop_destroy(mt.loop);
    return NULL;
}

bool mount_is_possible(void)
{
    return geteuid() == 0 && access("/dev/fuse", R_OK | W_OK) == 0;
}

int mount_suite_init(void)
{
    snprintf(mt.path, sizeof mt.path, "/tmp/cairn-mount-XXXXXX");
    if (!mkdtemp(mt.path))
        return -1;
    sem_init(&mt.ready, 0, 0);
    pthread_create(&mt.thread, NULL, serve, NULL);
    sem_wait(&mt.ready);
    return mt.status;
}

int mount_suite_clean(void)
{
    int status = umount2(mt.path, 0);
    pthread_join(mt.thread, NULL);
    rmdir(mt.path);
    return status;
}

static const char *at(const char *name)
{
    static char paths[4][256];
    static unsigned next;
    char *path = paths[next++ % 4];
    snprintf(path, sizeof paths[0], "%s/%s", mt.path, name);
    return path;
}

/* Write, size, read back, rename over, unlink: the everyday life of a file. */
static void files(void)
{
    char data[64] = "";
    struct stat st;
    int fd = open(at("f"), O_CREAT | O_EXCL | O_RDWR, 0644);
    CU_ASSERT_FATAL(fd >= 0);
    CU_ASSERT_EQUAL(write(fd, "hello", 5), 5);
    CU_ASSERT_EQUAL(fstat(fd, &st), 0);
    CU_ASSERT_EQUAL(st.st_size, 5);
    CU_ASSERT_EQUAL(pread(fd, data, sizeof data, 0), 5);
    CU_ASSERT_STRING_EQUAL(data, "hello");
    CU_ASSERT_EQUAL(fsync(fd), 0);
    CU_ASSERT_EQUAL(ftruncate(fd, 2), 0);
    CU_ASSERT_EQUAL(close(fd), 0);
    CU_ASSERT_EQUAL(stat(at("f"), &st), 0);
    CU_ASSERT_EQUAL(st.st_size, 2);
    fd = open(at("f"), O_WRONLY | O_APPEND);
    CU_ASSERT_EQUAL(write(fd, "!!", 2), 2);
    close(fd);
    fd = open(at("f"), O_RDONLY);
    CU_ASSERT_EQUAL(read(fd, data, sizeof data), 4);
    CU_ASSERT_EQUAL(memcmp(data, "he!!", 4), 0);
    int other = open(at("g"), O_CREAT | O_RDWR, 0600);
    CU_ASSERT_EQUAL(rename(at("g"), at("f")), 0); /* over an open file */
    CU_ASSERT_EQUAL(pread(fd, data, 4, 0), 4);
    CU_ASSERT_EQUAL(unlink(at("f")), 0);
    CU_ASSERT_EQUAL(write(other, "orphan", 6), 6);
    CU_ASSERT_EQUAL(pread(other, data, 6, 0), 6);
    CU_ASSERT_EQUAL(memcmp(data, "orphan", 6), 0);
    close(fd);
    close(other);
    CU_ASSERT_EQUAL(stat(at("f"), &st), -1);
    CU_ASSERT_EQUAL(errno, ENOENT);
    fd = open(at("t"), O_CREAT | O_TRUNC | O_WRONLY, 0600);
    CU_ASSERT_EQUAL(write(fd, "1234", 4), 4);
    close(fd);
    fd = open(at("t"), O_TRUNC | O_WRONLY);
    CU_ASSERT_EQUAL(fstat(fd, &st), 0);
    CU_ASSERT_EQUAL(st.st_size, 0);
    close(fd);
}

/* Large writes (which give their block away) and mmap read back what was written. */
static void large_and_mapped(void)
{
    enum { SIZE = 5 << 20 };
    uint8_t *data = malloc(SIZE), *back = malloc(SIZE);
    for (size_t i = 0; i < SIZE; i++)
        data[i] = (uint8_t)(i * 2654435761u >> 11);
    int fd = open(at("large"), O_CREAT | O_RDWR, 0644);
    CU_ASSERT_EQUAL(write(fd, data, SIZE), SIZE);
    CU_ASSERT_EQUAL(close(fd), 0);
    fd = open(at("large"), O_RDWR | O_DIRECT);
    void *aligned = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    CU_ASSERT_FATAL(aligned != MAP_FAILED);
    CU_ASSERT_EQUAL(read(fd, aligned, SIZE), SIZE);
    CU_ASSERT_EQUAL(memcmp(aligned, data, SIZE), 0);
    close(fd);
    munmap(aligned, SIZE);
    fd = open(at("large"), O_RDWR);
    uint8_t *map = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    CU_ASSERT_FATAL(map != MAP_FAILED);
    CU_ASSERT_EQUAL(memcmp(map, data, SIZE), 0);
    memset(map + 1000, 0x5a, 70000);
    memset(data + 1000, 0x5a, 70000);
    CU_ASSERT_EQUAL(msync(map, SIZE, MS_SYNC), 0);
    munmap(map, SIZE);
    CU_ASSERT_EQUAL(pread(fd, back, SIZE, 0), SIZE);
    CU_ASSERT_EQUAL(memcmp(back, data, SIZE), 0);
    CU_ASSERT_EQUAL(close(fd), 0);
    free(data);
    free(back);
}

/* Directories of more entries than one answer holds are listed whole, each name once. */
static void directories(void)
{
    enum { COUNT = 1500 };
    static bool seen[COUNT];
    struct stat st;
    char name[64];
    CU_ASSERT_EQUAL(mkdir(at("dir"), 0755), 0);
    for (unsigned i = 0; i < COUNT; i++) {
        snprintf(name, sizeof name, "dir/%u", i);
        int fd = open(at(name), O_CREAT | O_WRONLY, 0644);
        CU_ASSERT_FATAL(fd >= 0);
        close(fd);
    }
    unsigned count = 0, dots = 0;
    DIR *d = opendir(at("dir"));
    for (struct dirent *e; (e = readdir(d)) != NULL;) {
        if (e->d_name[0] == '.') {
            dots++;
            continue;
        }
        unsigned number = (unsigned)strtoul(e->d_name, NULL, 10);
        CU_ASSERT_FATAL(number < COUNT && !seen[number]);
        seen[number] = true;
        CU_ASSERT_EQUAL(fstatat(dirfd(d), e->d_name, &st, 0), 0);
        count++;
    }
    closedir(d);
    CU_ASSERT_EQUAL(count, COUNT);
    CU_ASSERT_EQUAL(dots, 2);
    CU_ASSERT_EQUAL(mkdir(at("empty"), 0755), 0);
    CU_ASSERT_EQUAL(rmdir(at("empty")), 0);
}

/* Links, modes, times, statfs, the virtual attribute and what is refused. */
static void attributes(void)
{
    char text[256] = "";
    struct stat st;
    struct statvfs fs;
    CU_ASSERT_EQUAL(symlink("target", at("link")), 0);
    CU_ASSERT_EQUAL(readlink(at("link"), text, sizeof text), 6);
    CU_ASSERT_STRING_EQUAL(text, "target");
    close(open(at("a"), O_CREAT | O_WRONLY, 0644));
    CU_ASSERT_EQUAL(chmod(at("a"), 0600), 0);
    CU_ASSERT_EQUAL(link(at("a"), at("b")), 0);
    CU_ASSERT_EQUAL(stat(at("b"), &st), 0);
    CU_ASSERT_EQUAL(st.st_nlink, 2);
    CU_ASSERT_EQUAL(st.st_mode, S_IFREG | 0600);
    struct timespec times[2] = {{.tv_sec = 100, .tv_nsec = 1}, {.tv_sec = 200, .tv_nsec = 2}};
    CU_ASSERT_EQUAL(utimensat(AT_FDCWD, at("a"), times, 0), 0);
    CU_ASSERT_EQUAL(stat(at("a"), &st), 0);
    CU_ASSERT_EQUAL(st.st_mtim.tv_sec, 200);
    CU_ASSERT_EQUAL(st.st_mtim.tv_nsec, 2);
    CU_ASSERT_EQUAL(statvfs(mt.path, &fs), 0);
    CU_ASSERT_EQUAL(fs.f_namemax, 255);
    ssize_t size = getxattr(at("a"), "user.cairn.cluster", text, sizeof text - 1);
    CU_ASSERT_FATAL(size > 0);
    text[size] = 0;
    CU_ASSERT_STRING_EQUAL(text, rpc_server_address(mt.meta->server));
    CU_ASSERT_EQUAL(getxattr(at("a"), "user.other", text, sizeof text), -1);
    CU_ASSERT_EQUAL(errno, ENODATA);
    CU_ASSERT_EQUAL(listxattr(at("a"), text, sizeof text), 0);
    CU_ASSERT_EQUAL(setxattr(at("a"), "user.other", "value", 5, 0), 0);
    CU_ASSERT_EQUAL(listxattr(at("a"), text, sizeof text), 11);
    CU_ASSERT_STRING_EQUAL(text, "user.other");
    CU_ASSERT_EQUAL(getxattr(at("a"), "user.other", text, 4), -1);
    CU_ASSERT_EQUAL(errno, ERANGE);
    CU_ASSERT_EQUAL(getxattr(at("a"), "user.other", text, sizeof text), 5);
    CU_ASSERT_EQUAL(memcmp(text, "value", 5), 0);
    CU_ASSERT_EQUAL(removexattr(at("a"), "user.other"), 0);
    CU_ASSERT_EQUAL(listxattr(at("a"), text, sizeof text), 0);
}

static void expect_replicas(const char *path, char digit)
{
    char text[4] = "";
    CU_ASSERT_EQUAL(getxattr(path, "user.cairn.replicas", NULL, 0), 1);
    CU_ASSERT_EQUAL(getxattr(path, "user.cairn.replicas", text, sizeof text), 1);
    CU_ASSERT_EQUAL(text[0], digit);
}

static int set_replicas(const char *path, const char *value)
{
    return setxattr(path, "user.cairn.replicas", value, strlen(value), 0) == 0 ? 0 : errno;
}

/* The number of copies of directories and files, as an attribute that is not listed. */
static void replicas(void)
{
    char text[8];
    CU_ASSERT_EQUAL(mkdir(at("copies"), 0755), 0);
    expect_replicas(at("copies"), '1');
    CU_ASSERT_EQUAL(set_replicas(at("copies"), "3"), 0);
    expect_replicas(at("copies"), '3');
    const char *const bad[] = {"0", "6", "", "12", "x"};
    for (unsigned i = 0; i < sizeof bad / sizeof bad[0]; i++)
        CU_ASSERT_EQUAL(set_replicas(at("copies"), bad[i]), EINVAL);
    CU_ASSERT_EQUAL(setxattr(at("copies"), "user.cairn.replicas", "2", 1, XATTR_CREATE), -1);
    CU_ASSERT_EQUAL(errno, EEXIST);
    CU_ASSERT_EQUAL(setxattr(at("copies"), "user.cairn.replicas", "2", 1, XATTR_REPLACE), 0);
    expect_replicas(at("copies"), '2');
    CU_ASSERT_EQUAL(removexattr(at("copies"), "user.cairn.replicas"), 0);
    expect_replicas(at("copies"), '1');
    CU_ASSERT_EQUAL(removexattr(at("copies"), "user.other"), -1);
    CU_ASSERT_EQUAL(errno, ENODATA);
    CU_ASSERT_EQUAL(listxattr(at("copies"), text, sizeof text), 0);
    CU_ASSERT_EQUAL(rmdir(at("copies")), 0);
}

/* Another client changes the file once this one has let go of it. */
static void touch_elsewhere(uint64_t inode, uint64_t size)
{
    fake_meta_recall(mt.meta, inode);
    while (*(volatile uint32_t *)&mt.meta->recalls_done != mt.meta->recall_count)
        usleep(1000);
    fake_meta_touch(mt.meta, inode, size);
}

/* Close-to-open: what another client changed is seen by the next open, size included. */
static void other_clients(void)
{
    char data[16] = "";
    int fd = open(at("shared"), O_CREAT | O_RDWR, 0644);
    CU_ASSERT_EQUAL(write(fd, "abcdefgh", 8), 8);
    close(fd);
    struct stat st;
    CU_ASSERT_EQUAL(stat(at("shared"), &st), 0);
    touch_elsewhere(st.st_ino, 3);
    fd = open(at("shared"), O_RDONLY);
    CU_ASSERT_EQUAL(read(fd, data, sizeof data), 3);
    close(fd);
}

/* Q9: the bytes of a failed write do not stay in the page cache. The reply waits for the
 * invalidation only briefly, so on a busy machine they go a little later. */
static void failed_write(void)
{
    char data[4] = "";
    int fd = open(at("failed"), O_CREAT | O_RDWR, 0644);
    CU_ASSERT_EQUAL(write(fd, "old", 3), 3);
    CU_ASSERT_EQUAL(pread(fd, data, 3, 0), 3);
    /* Several rounds, because the kernel may also drop a page by itself. */
    for (unsigned round = 0; round < 5 && data[0] == 'o'; round++) {
        fake_data_fail_write(-ERR_NO_SPACE);
        CU_ASSERT_EQUAL(pwrite(fd, "new", 3, 0), -1);
        CU_ASSERT_EQUAL(errno, ENOSPC);
        for (unsigned ms = 0; ms < 10000 && pread(fd, data, 3, 0) == 3 && data[0] == 'n'; ms++)
            usleep(1000);
    }
    CU_ASSERT_STRING_EQUAL(data, "old");
    close(fd);
}

static void expect_first_byte(int fd, char wanted)
{
    char byte = '?';
    for (unsigned ms = 0; ms < 10000 && pread(fd, &byte, 1, 0) == 1 && byte != wanted; ms++)
        usleep(1000);
    CU_ASSERT_EQUAL(byte, wanted);
}

/* L87: a failed hole or truncate may have changed the bytes, so their pages go. */
static void failed_removal(void)
{
    struct stat st;
    int fd = open(at("removed"), O_CREAT | O_RDWR, 0644);
    CU_ASSERT_EQUAL(write(fd, "old", 3), 3);
    CU_ASSERT_EQUAL(fsync(fd), 0);
    CU_ASSERT_EQUAL(fstat(fd, &st), 0);
    expect_first_byte(fd, 'o');
    fake_data_put(st.st_ino, "new");
    CU_ASSERT_EQUAL(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 1), -1);
    expect_first_byte(fd, 'n');
    mt.meta->fail_status = -ERR_IO;
    mt.meta->fail_code = MSG_meta_setattr;
    mt.meta->fail_count = 1;
    CU_ASSERT_EQUAL(ftruncate(fd, 0), -1);
    expect_first_byte(fd, 0);
    close(fd);
}

/* Kills a process while the leader keeps its request waiting. The leader then serves again. */
static void kill_during(uint16_t code)
{
    enum { REFUSALS = 1000 };
    mt.meta->fail_status = -ERR_BUSY;
    mt.meta->fail_code = code;
    mt.meta->fail_count = REFUSALS;
    const char *path = at("kept"), *other = at("other");
    pid_t child = fork();
    if (child == 0 && code == MSG_meta_open)
        _exit(open(path, O_WRONLY | O_TRUNC));
    if (child == 0)
        _exit(code == MSG_meta_unlink ? unlink(path) : rename(other, path));
    for (unsigned ms = 0; ms < 10000 && mt.meta->fail_count == REFUSALS; ms++)
        usleep(1000);
    CU_ASSERT(mt.meta->fail_count < REFUSALS);
    CU_ASSERT_EQUAL(kill(child, SIGKILL), 0);
    CU_ASSERT_EQUAL(waitpid(child, NULL, 0), child);
    mt.meta->fail_count = 0;
    usleep(700000); /* longer than the pause between two tries */
}

/* L88: once a killed process is gone, its waiting call destroys nothing. */
static void killed_callers(void)
{
    static const uint16_t codes[] = {MSG_meta_open, MSG_meta_unlink, MSG_meta_rename};
    for (unsigned i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        struct stat st = {0};
        int fd = open(at("kept"), O_CREAT | O_WRONLY, 0644);
        CU_ASSERT_EQUAL(write(fd, "kept", 4), 4);
        close(fd);
        close(open(at("other"), O_CREAT | O_WRONLY, 0644));
        kill_during(codes[i]);
        CU_ASSERT(stat(at("kept"), &st) == 0 && st.st_size == 4);
    }
}

static void on_harmless_signal(int)
{
}

/* Starts a process whose open with O_TRUNC waits for the leader. */
static pid_t truncate_in_child(const char *name)
{
    const char *path = at(name);
    pid_t child = fork();
    if (child == 0)
        _exit(signal(SIGUSR1, on_harmless_signal) == SIG_ERR || open(path, O_WRONLY | O_TRUNC) < 0);
    usleep(200000);
    return child;
}

/* The kernel interrupts a request only once, also if another process's kill restarts it. */
static void killed_after_a_restart(void)
{
    enum { REFUSALS = 1000 };
    close(open(at("first"), O_CREAT | O_WRONLY, 0644));
    close(open(at("second"), O_CREAT | O_WRONLY, 0644));
    mt.meta->fail_status = -ERR_BUSY;
    mt.meta->fail_code = MSG_meta_open;
    mt.meta->fail_count = REFUSALS;
    pid_t first = truncate_in_child("first"), second = truncate_in_child("second");
    CU_ASSERT(kill(second, SIGUSR1) == 0 && kill(first, SIGKILL) == 0);
    CU_ASSERT_EQUAL(waitpid(first, NULL, 0), first);
    mt.meta->fail_code = MSG_meta_setattr;
    usleep(700000); /* longer than the pause between two tries */
    uint64_t killed_ms = loop_now_ms();
    CU_ASSERT(kill(second, SIGKILL) == 0 && waitpid(second, NULL, 0) == second);
    CU_ASSERT(loop_now_ms() < killed_ms + 20000); /* the call's deadline is 60 s */
    mt.meta->fail_count = 0;
    usleep(700000);
}

/* A lookup that gets no answer must not make the kernel detach what is mounted on that name. */
static void failed_lookup(void)
{
    struct stat st;
    CU_ASSERT_EQUAL_FATAL(mkdir(at("below"), 0755), 0);
    CU_ASSERT_EQUAL_FATAL(stat(at("below"), &st), 0);
    CU_ASSERT_EQUAL_FATAL(mount("none", at("below"), "tmpfs", 0, NULL), 0);
    CU_ASSERT_EQUAL(mkdir(at("below/mine"), 0755), 0);
    mt.meta->leases_nothing = true;
    touch_elsewhere(st.st_ino, 0);
    touch_elsewhere(ROOT_INODE, 0);
    mt.meta->fail_status = -ERR_IO;
    mt.meta->fail_code = MSG_meta_lookup;
    mt.meta->fail_count = 1000;
    for (unsigned ms = 0; ms < 10000 && stat(at("below"), &st) == 0; ms++)
        usleep(1000);
    CU_ASSERT(mt.meta->fail_count < 1000);
    mt.meta->fail_count = 0;
    mt.meta->leases_nothing = false;
    CU_ASSERT_EQUAL(stat(at("below/mine"), &st), 0);
    CU_ASSERT_EQUAL(umount2(at("below"), 0), 0);
}

static void stop_mount(void *arg)
{
    (void)arg;
    mount_stop(mt.mount);
}

/* A mount that was detached while a file is open leaves alone what is mounted there since. */
static void detached(void)
{
    struct statfs before, after;
    CU_ASSERT_EQUAL_FATAL(mount_suite_init(), 0);
    int fd = open(at("open"), O_CREAT | O_WRONLY, 0600);
    CU_ASSERT_TRUE(fd >= 0);
    CU_ASSERT_EQUAL(umount2(mt.path, MNT_DETACH), 0);
    CU_ASSERT_EQUAL(mount("none", mt.path, "tmpfs", 0, NULL), 0);
    CU_ASSERT_EQUAL(statfs(mt.path, &before), 0);
    loop_post(mt.loop, stop_mount, NULL);
    pthread_join(mt.thread, NULL);
    CU_ASSERT_EQUAL(statfs(mt.path, &after), 0);
    CU_ASSERT_EQUAL(after.f_type, before.f_type);
    close(fd);
    umount2(mt.path, 0);
    rmdir(mt.path);
}

CU_TestInfo tests_detached[] = {{"detached", detached}, CU_TEST_INFO_NULL};

#define TESTS(T)              \
    T(files)                  \
    T(large_and_mapped)       \
    T(directories)            \
    T(attributes)             \
    T(other_clients)          \
    T(failed_write)           \
    T(failed_removal)         \
    T(killed_callers)         \
    T(killed_after_a_restart) \
    T(replicas)               \
    T(failed_lookup)
CU_TestInfo tests_mount[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
