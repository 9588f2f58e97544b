/* The parts of the mount that need no kernel. */
#define _GNU_SOURCE /* unshare */
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/api/client.h"
#include "fuse/ops/caller.h"
#include "fuse/ops/convert.h"
#include "fuse/ops/directory.h"
#include "fuse/process/options.h"
#include "fuse/kernel/protocol.h"
#include "fuse/kernel/estale.h"
#include "fuse/kernel/replies.h"
#include "tests/unit/fuse/test_fuse.h"

/* Options of the command line and of fstab; wrong ones are named. */
static void options(void)
{
    struct mount_args o;
    struct err_text why = {""};
    char name[] = "cairn-mount", f[] = "-f", flag[] = "-o", cluster[] = "a:1,b:2", at[] = "/mnt";
    char list[] = "ro,noatime,timeout=30s,_netdev,write_buffer=16MiB,log=/tmp/x";
    char *good[] = {name, cluster, at, f, flag, list, NULL};
    CU_ASSERT_EQUAL(options_parse(6, good, false, &o, &why), 0);
    CU_ASSERT_STRING_EQUAL(o.cluster, "a:1,b:2");
    CU_ASSERT_TRUE((o.flags & MS_RDONLY) && o.foreground && !o.allow_other);
    CU_ASSERT_EQUAL(o.timeout_ms, 30000);
    CU_ASSERT_EQUAL(o.write_buffer_bytes, 16 << 20);
    CU_ASSERT_STRING_EQUAL(o.log_file, "/tmp/x");
    char flags[OPTIONS_FLAGS_SIZE];
    CU_ASSERT_EQUAL(options_mount_flags(&o, flags, &why), 0);
    CU_ASSERT_STRING_EQUAL(
        flags, "fsname=a:1\\,b:2,subtype=cairn,default_permissions,nosuid,nodev,ro,noatime");
    o.source = "a:1,b:2:/x";
    CU_ASSERT_EQUAL(options_mount_flags(&o, flags, &why), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(flags, "fsname=a:1\\,b:2:/x,"));
    char usual[] =
        "ro,noexec,X-mount.mkdir,comment=a,nodiratime,context=\"u:r:t:s0:c1,c2\",rw,dev,sync";
    good[5] = usual;
    CU_ASSERT_EQUAL(options_parse(6, good, false, &o, &why), 0);
    CU_ASSERT_EQUAL(options_mount_flags(&o, flags, &why), 0);
    CU_ASSERT_STRING_EQUAL(flags, "fsname=a:1\\,b:2,context=\"u:r:t:s0:c1\\,c2\",subtype=cairn,"
                                  "default_permissions,nosuid,dev,noexec,sync");
    CU_ASSERT_EQUAL(o.timeout_ms, CLIENT_FOREVER_MS);
    char hard[] = "timeout=5s,hard", soft[] = "soft", timed[] = "timeout=5s,soft";
    char zero[] = "timeout=0";
    good[5] = hard;
    CU_ASSERT(options_parse(6, good, false, &o, &why) == 0 && o.timeout_ms == CLIENT_FOREVER_MS);
    good[5] = soft;
    CU_ASSERT(options_parse(6, good, false, &o, &why) == 0 && o.timeout_ms == 60000);
    good[5] = timed;
    CU_ASSERT(options_parse(6, good, false, &o, &why) == 0 && o.timeout_ms == 5000);
    good[5] = zero;
    CU_ASSERT(options_parse(6, good, false, &o, &why) == -ERR_CONFIG &&
              strstr(why.text, "-o hard"));
    char wrong[] = "fast";
    char *bad[] = {name, cluster, at, flag, wrong, NULL};
    CU_ASSERT_EQUAL(options_parse(5, bad, false, &o, &why), -ERR_CONFIG);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "fast"));
    CU_ASSERT_EQUAL(options_parse(2, bad, false, &o, &why), -ERR_CONFIG);
}

/* A mount point with files in it, or that is no directory, is refused with the reason. */
static void mount_points(void)
{
    struct mount_args o = {.cluster = "/etc/cairn"};
    struct err_text why = {""};
    char real[OPTIONS_PATH_SIZE], dir[] = "/tmp/cairn-fuse-XXXXXX", path[64];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    o.mount_point = dir;
    CU_ASSERT_EQUAL(options_check_mount_point(&o, real, &why), 0);
    snprintf(path, sizeof path, "%s/file", dir);
    close(open(path, O_CREAT | O_WRONLY, 0600));
    CU_ASSERT_EQUAL(options_check_mount_point(&o, real, &why), -ERR_NOT_EMPTY);
    o.nonempty = true;
    CU_ASSERT_EQUAL(options_check_mount_point(&o, real, &why), 0);
    o.cluster = path;
    CU_ASSERT_EQUAL(options_check_mount_point(&o, real, &why), -ERR_CONFIG);
    o.mount_point = path;
    CU_ASSERT_EQUAL(options_check_mount_point(&o, real, &why), -ERR_NOT_DIR);
    unlink(path);
    CU_ASSERT_EQUAL(options_check_mount_point(&o, real, &why), -ERR_CONFIG);
    rmdir(dir);
}

/* Attributes and flags survive the way to the kernel and back, times before 1970 too. */
static void conversions(void)
{
    struct wire_attr attr = {
        .inode = 7, .mode = S_IFREG | 0640, .size = 513, .blocks = 1, .mtime_ns = -1, .nlink = 2};
    struct stat st = convert_stat(&attr);
    CU_ASSERT_EQUAL(st.st_blocks, 8);
    CU_ASSERT_EQUAL(st.st_mtim.tv_sec, -1);
    CU_ASSERT_EQUAL(st.st_mtim.tv_nsec, 999999999);
    struct client_setattr set =
        convert_setattr(&st, FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_ATIME_NOW | FUSE_SET_ATTR_MODE);
    CU_ASSERT_EQUAL(set.valid, SETATTR_MTIME | SETATTR_ATIME_NOW | SETATTR_MODE);
    CU_ASSERT_EQUAL(set.mtime_ns, -1);
    CU_ASSERT_EQUAL(set.mode, 0640);
    CU_ASSERT_EQUAL(convert_open_flags(O_RDWR | O_TRUNC), OPEN_READ | OPEN_WRITE | OPEN_TRUNCATE);
    CU_ASSERT_EQUAL(convert_open_flags(O_RDONLY), OPEN_READ);
    CU_ASSERT_EQUAL(convert_open_flags(O_WRONLY), OPEN_WRITE);
    CU_ASSERT_EQUAL(convert_fallocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE),
                    CLIENT_PUNCH_HOLE);
    CU_ASSERT_EQUAL(convert_fallocate(FALLOC_FL_COLLAPSE_RANGE), 0);
}

/* A batch serves what lies in it and nothing else. */
static void directories(void)
{
    struct client_dirent entries[3] = {
        {.cookie = 10, .name = slice_str("a")},
        {.cookie = 20, .name = slice_str("bb")},
        {.cookie = 30, .name = slice_str("ccc")},
    };
    struct directory d = {.inode = 1};
    unsigned index = 9;
    CU_ASSERT_FALSE(directory_find(&d, 0, 1, &index));
    directory_put(&d, 5, entries, 3, false, 100);
    CU_ASSERT_TRUE(directory_find(&d, 5, 1, &index));
    CU_ASSERT_EQUAL(index, 0);
    CU_ASSERT_TRUE(directory_find(&d, 20, 1, &index));
    CU_ASSERT_EQUAL(index, 2);
    CU_ASSERT_TRUE(slice_equal(d.entries[2].name, slice_str("ccc")));
    CU_ASSERT_FALSE(directory_find(&d, 30, 1, &index)); /* more follow, not here */
    CU_ASSERT_FALSE(directory_find(&d, 20, 100, &index));
    directory_put(&d, 5, entries, 3, true, 100);
    CU_ASSERT_TRUE(directory_find(&d, 30, 1, &index));
    CU_ASSERT_EQUAL(index, 3);
    directory_release(&d);
    CU_ASSERT_FALSE(directory_find(&d, 5, 1, &index));
}

/* The reply to INIT has the wanted flags that the kernel offers, and no others. */
static void init_is_answered(void)
{
    struct {
        struct fuse_in_header header;
        struct fuse_init_in in;
    } request = {.header = {.opcode = FUSE_INIT},
                 .in = {.flags = FUSE_PARALLEL_DIROPS | FUSE_INIT_EXT | FUSE_AUTO_INVAL_DATA |
                                 FUSE_WRITEBACK_CACHE,
                        .flags2 = 0xffff}};
    struct fuse_init_out out;
    struct kernel_traits traits = {.has_long_setxattr = true};
    CU_ASSERT_TRUE(protocol_accept_init((const uint8_t *)&request, sizeof request, &out, &traits));
    CU_ASSERT_EQUAL(out.flags, FUSE_PARALLEL_DIROPS | FUSE_INIT_EXT);
    CU_ASSERT_EQUAL(out.flags2, 1 << 4 | 1 << 12); /* DIRECT_IO_ALLOW_MMAP, HAS_SYNCFS */
    CU_ASSERT_TRUE(traits.maps_direct_files);
    request.in.flags = FUSE_PARALLEL_DIROPS; /* before Linux 5.17, INIT ends behind these */
    CU_ASSERT_TRUE(
        protocol_accept_init((const uint8_t *)&request, sizeof request.header + 16, &out, &traits));
    CU_ASSERT(out.flags == FUSE_PARALLEL_DIROPS && out.flags2 == 0 && !traits.maps_direct_files);
    request.header.opcode = FUSE_SYNCFS;
    CU_ASSERT_FALSE(traits.has_long_setxattr);
    CU_ASSERT_EQUAL(protocol_translate((uint8_t *)&request, sizeof request, false), sizeof request);
    CU_ASSERT_EQUAL(request.header.opcode, FUSE_ACCESS);
    CU_ASSERT_TRUE(protocol_is_known((const uint8_t *)&request));
    CU_ASSERT_FALSE(protocol_accept_init((const uint8_t *)&request, sizeof request, &out, &traits));
    request.header.opcode = 53; /* COPY_FILE_RANGE_64 */
    CU_ASSERT_FALSE(protocol_is_known((const uint8_t *)&request));
    struct {
        struct fuse_in_header header;
        struct fuse_write_in in;
    } write_request = {.header = {.opcode = FUSE_WRITE},
                       .in = {.write_flags = FUSE_WRITE_KILL_SUIDGID}};
    const uint8_t *bytes = (const uint8_t *)&write_request;
    CU_ASSERT_TRUE(protocol_write_kills_setid(bytes, sizeof write_request));
    CU_ASSERT_FALSE(protocol_write_kills_setid(bytes, sizeof write_request - 1));
}

/* Only the very next thing that a thread asks for is a second try; who looks a name up goes by
 * that. */
static void refused_threads(void)
{
    static struct estale r;
    estale_note_refusal(&r, 7, 100);
    CU_ASSERT_FALSE(estale_take_refusal(&r, 8, 100));
    CU_ASSERT_TRUE(estale_take_refusal(&r, 7, 100));
    CU_ASSERT_FALSE(estale_take_refusal(&r, 7, 100));
    estale_note_refusal(&r, 7, 100);
    estale_note_lookup(&r, 7);
    CU_ASSERT_FALSE(estale_take_refusal(&r, 7, 100));
    (void)estale_found_twice(&r, 7, 1, &(struct wire_attr){.inode = 101, .nlink = 1});
    CU_ASSERT_FALSE(estale_take_retry(&r, 8, 101));
    CU_ASSERT_TRUE(estale_take_retry(&r, 7, 101));
    estale_note_lookup(&r, 7); /* without a refusal it is a first try */
    CU_ASSERT_FALSE(estale_take_retry(&r, 7, 101));
    estale_note_refusal(&r, 0, 100);
    CU_ASSERT_FALSE(estale_take_refusal(&r, 0, 100));
}

/* L77: a thread that sleeps may not have stored its reply yet. */
static void sleeper_has_not_taken(void)
{
    static struct replies all;
    pid_t sleeper = fork();
    if (sleeper == 0)
        _exit(pause());
    CU_ASSERT_FATAL(sleeper > 0);
    for (unsigned look = 0; look < 20; look++) {
        replies_note(&all, sleeper, 5, 1000);
        CU_ASSERT_FALSE(replies_are_taken(&all, 5, 1000));
        (void)poll(NULL, 0, 1);
    }
    CU_ASSERT(kill(sleeper, SIGKILL) == 0 && waitpid(sleeper, NULL, 0) == sleeper);
    CU_ASSERT_TRUE(replies_are_taken(&all, 5, 1000));
}

/* L77: no reply is shown whose request may be older than an invalidation. */
static void slow_replies(void)
{
    static struct replies all = {.invalidated_ms = 5000};
    const uint64_t backoff_end_ms = 5000 + 2 * REPLIES_LATE_MS;
    for (uint64_t arrived_ms = 4000; arrived_ms < 5000 + REPLIES_LATE_MS; arrived_ms++)
        CU_ASSERT_TRUE(replies_may_be_discarded(&all, arrived_ms, backoff_end_ms));
    CU_ASSERT_FALSE(replies_may_be_discarded(&all, 5000 + REPLIES_LATE_MS, 9000));
    CU_ASSERT_FALSE(replies_may_be_discarded(&all, 5001, 5002)); /* other inodes stay cached */
}

/* L77: a reply is not taken while its thread runs, as this one does. */
static void taken_replies(void)
{
    static struct replies all;
    const pid_t self = getpid(), ended = 1 << 30; /* above all thread ids */
    replies_note(&all, self, 5, 1000);
    CU_ASSERT(!replies_are_taken(&all, 5, 1000) && replies_are_taken(&all, 6, 1000));
    CU_ASSERT_TRUE(replies_are_taken(&all, 5, 1000 + REPLIES_LATE_MS));
    replies_note(&all, self, 7, 1000); /* a listing */
    replies_on_request(&all, self, FUSE_RELEASE);
    replies_on_request(&all, self + REPLIES_THREADS, FUSE_LOOKUP);
    CU_ASSERT(!replies_are_taken(&all, 5, 1000) && !replies_are_taken(&all, 7, 1000));
    replies_on_request(&all, self, FUSE_LOOKUP);
    replies_note(&all, ended, 5, 1000);
    CU_ASSERT_TRUE(replies_are_taken(&all, 5, 1000));
    replies_note(&all, 0, 5, 1000); /* in another pid namespace */
    CU_ASSERT_FALSE(replies_are_taken(&all, 5, 1000));
    replies_note(&all, ended, 6, 2000);
    replies_note(&all, ended + REPLIES_THREADS, 5, 2000);
    CU_ASSERT_FALSE(replies_are_taken(&all, 5, 2000));
}

/* A thread that does not sleep yet may be in a rename. */
static void runner_may_be_renaming(void)
{
    pid_t runner = fork();
    CU_ASSERT_FATAL(runner >= 0);
    if (runner == 0)
        for (volatile bool spins = true; spins;)
            continue;
    enum renaming state = RENAMING_NO;
    for (unsigned i = 0; i < 1000 && state == RENAMING_NO; i++) { /* it may wait for a page */
        state = estale_renaming(runner);
        (void)poll(NULL, 0, 1);
    }
    CU_ASSERT_EQUAL(state, RENAMING_UNKNOWN);
    CU_ASSERT(kill(runner, SIGKILL) == 0 && waitpid(runner, NULL, 0) == runner);
}

/* A user can make the table of mounts so long that a read stops the loop for minutes. */
static void user_mounts_go_unread(void)
{
    const uint32_t unused[2] = {4095, 4095};
    int status;
    pid_t child = fork();
    CU_ASSERT_FATAL(child >= 0);
    if (child == 0)
        _exit(unshare(CLONE_NEWUSER) == 0 ? raise(SIGSTOP) : 0); /* not every host allows it */
    CU_ASSERT_FATAL(waitpid(child, &status, WUNTRACED) == child);
    CU_ASSERT_FALSE(caller_has_mounts_in(getpid(), unused) || caller_has_mounts_in(0, unused));
    if (!WIFSTOPPED(status))
        return;
    CU_ASSERT_EQUAL(caller_has_mounts_in(child, unused), caller_maps(getpid(), "uid_map", 0));
    CU_ASSERT(kill(child, SIGKILL) == 0 && waitpid(child, NULL, 0) == child);
}

#define TESTS(T)              \
    T(options)                \
    T(mount_points)           \
    T(conversions)            \
    T(directories)            \
    T(init_is_answered)       \
    T(taken_replies)          \
    T(slow_replies)           \
    T(sleeper_has_not_taken)  \
    T(runner_may_be_renaming) \
    T(user_mounts_go_unread)  \
    T(refused_threads)
CU_TestInfo tests_pure[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
