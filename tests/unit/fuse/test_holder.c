/* L38: an inquiry looks at each descriptor of a process once, however many locks were lost. */
#define _GNU_SOURCE /* statx, memfd_create */
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fuse/ops/holder.h"
#include "tests/unit/fuse/test_fuse.h"

enum { FILES = 200, OTHER_DESCRIPTORS_MAX = 100 };

static _Atomic unsigned looks;

int real_statx(int dir, const char *path, int flags, unsigned mask,
               struct statx *ret) __asm__("__real_statx");
int counted_statx(int dir, const char *path, int flags, unsigned mask,
                  struct statx *ret) __asm__("__wrap_statx");

int counted_statx(int dir, const char *path, int flags, unsigned mask, struct statx *ret)
{
    looks++;
    return real_statx(dir, path, flags, mask, ret);
}

/* A child has all files open, and counts as their locker. This process keeps only the last one. */
static void many_locks_cost_one_look(void)
{
    static struct holder_lock locks[FILES];
    int fds[FILES];
    struct stat st = {};
    for (unsigned i = 0; i < FILES; i++) {
        fds[i] = memfd_create("locked", MFD_CLOEXEC);
        CU_ASSERT_FATAL(fds[i] >= 0 && fstat(fds[i], &st) == 0);
        locks[i] = (struct holder_lock){.inode = st.st_ino, .shown_inode = st.st_ino};
    }
    const uint32_t device[2] = {major(st.st_dev), minor(st.st_dev)};
    pid_t child = fork();
    if (child == 0)
        _exit(pause());
    CU_ASSERT_FATAL(child > 0);
    for (unsigned i = 0; i < FILES; i++)
        locks[i].locker = locks[i].opener = (struct holder_thread){child, holder_now_ms()};
    for (unsigned i = 0; i < FILES - 1; i++) {
        (void)close(fds[i]);
        fds[i] = memfd_create("other", MFD_CLOEXEC);
    }

    looks = 0;
    CU_ASSERT_FALSE(holder_holds(getpid(), locks, FILES - 1, device));
    CU_ASSERT(looks >= FILES && looks <= FILES + OTHER_DESCRIPTORS_MAX);
    CU_ASSERT_FALSE(holder_has_open(getpid(), locks, FILES - 1, device));
    CU_ASSERT_TRUE(holder_holds(getpid(), locks, FILES, device));
    CU_ASSERT_TRUE(holder_has_open(getpid(), locks, FILES, device));

    (void)kill(child, SIGKILL);
    (void)waitpid(child, nullptr, 0);
    for (unsigned i = 0; i < FILES; i++)
        (void)close(fds[i]);
}

CU_TestInfo tests_holder[] = {{"many_locks_cost_one_look", many_locks_cost_one_look},
                              CU_TEST_INFO_NULL};
