/* What a process knows of itself and its host, and how it ends. It runs as root. */
#include "tests/world/libc/sys.h"

#include <grp.h>
#include <pwd.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/utsname.h>

enum { CORES = 2, DESCRIPTORS_MAX = 65536 };

/* ---- the end ---- */

SYS(exit);
void sys_exit(int status)
{
    process_exit(status);
}

SYS(_exit);
void sys__exit(int status)
{
    process_exit(status);
}

SYS(abort);
void sys_abort(void)
{
    process_exit(PROCESS_SIGNALED + SIGABRT);
}

/* A daemon executes only itself, with its own arguments. */
SYS(execv);
int sys_execv(const char *path, char *const *argv)
{
    (void)path;
    CHECK(argv == sys_process()->argv);
    sys_process()->executes = true;
    process_exit(0);
}

/* A handler never runs: a crash ends the real process, and other signals go to a signalfd. */
SYS_DOES_NOTHING(sigaction)
SYS_DOES_NOTHING(signal)
SYS_DOES_NOTHING(raise)
SYS_DOES_NOTHING(pthread_sigmask)
SYS_DOES_NOTHING(alarm)
SYS_DOES_NOTHING(atexit)

SYS(sigpending);
int sys_sigpending(sigset_t *set)
{
    (void)sigemptyset(set);
    for (int number = 1; number < 64; number++)
        if (sys_process()->pending_signals >> number & 1)
            (void)sigaddset(set, number);
    return 0;
}

/* ---- the environment ---- */

SYS(getenv);
char *sys_getenv(const char *name)
{
    size_t size = strlen(name);
    for (char **setting = sys_process()->env; *setting; setting++)
        if (strncmp(*setting, name, size) == 0 && (*setting)[size] == '=')
            return *setting + size + 1;
    return NULL;
}

SYS(setenv);
int sys_setenv(const char *name, const char *value, int overwrites)
{
    char *setting;
    CHECK(asprintf(&setting, "%s=%s", name, value) > 0);
    if (overwrites || !sys_getenv(name))
        process_put_env(sys_process(), setting);
    free(setting);
    return 0;
}

SYS(unsetenv);
int sys_unsetenv(const char *name)
{
    process_put_env(sys_process(), name);
    return 0;
}

/* ---- identity and limits ---- */

SYS(getpid);
pid_t sys_getpid(void)
{
    return sys_process()->pid;
}

SYS_DOES_NOTHING(getuid)
SYS_DOES_NOTHING(geteuid)
SYS_DOES_NOTHING(getegid)
SYS_DOES_NOTHING(getgroups)
SYS_DOES_NOTHING(getpwuid)
SYS_DOES_NOTHING(getpwnam)
SYS_DOES_NOTHING(setfsuid)
SYS_DOES_NOTHING(umask)
SYS_DOES_NOTHING(getpriority)
SYS_DOES_NOTHING(setpriority)

SYS(getpwuid_r);
int sys_getpwuid_r(uid_t uid, struct passwd *entry, char *space, size_t size,
                   struct passwd **ret_found)
{
    (void)uid, (void)entry, (void)space, (void)size;
    *ret_found = NULL;
    return 0;
}

SYS(getpwnam_r);
int sys_getpwnam_r(const char *name, struct passwd *entry, char *space, size_t size,
                   struct passwd **ret_found)
{
    (void)name, (void)entry, (void)space, (void)size;
    *ret_found = NULL;
    return 0;
}

SYS(getgrgid_r);
int sys_getgrgid_r(gid_t gid, struct group *entry, char *space, size_t size,
                   struct group **ret_found)
{
    (void)gid, (void)entry, (void)space, (void)size;
    *ret_found = NULL;
    return 0;
}

SYS(getgrnam_r);
int sys_getgrnam_r(const char *name, struct group *entry, char *space, size_t size,
                   struct group **ret_found)
{
    (void)name, (void)entry, (void)space, (void)size;
    *ret_found = NULL;
    return 0;
}

SYS(getrlimit);
int sys_getrlimit(__rlimit_resource_t resource, struct rlimit *ret)
{
    rlim_t limit = resource == RLIMIT_STACK ? RLIM_INFINITY : DESCRIPTORS_MAX;
    CHECK(resource == RLIMIT_NOFILE || resource == RLIMIT_STACK);
    *ret = (struct rlimit){limit, limit};
    return 0;
}

SYS(sysconf);
long sys_sysconf(int name)
{
    if (name == _SC_PHYS_PAGES) /* unknown, so a metaserver locks nothing in memory */
        return -1;
    CHECK(name == _SC_PAGESIZE || name == _SC_NPROCESSORS_ONLN);
    return name == _SC_PAGESIZE ? DISK_PAGE : CORES;
}

SYS(sched_getaffinity);
int sys_sched_getaffinity(pid_t pid, size_t size, cpu_set_t *ret_cores)
{
    CHECK(pid == 0);
    CPU_ZERO_S(size, ret_cores);
    for (size_t core = 0; core < CORES; core++)
        CPU_SET_S(core, size, ret_cores);
    return 0;
}

SYS(uname);
int sys_uname(struct utsname *ret)
{
    *ret = (struct utsname){.sysname = "Linux", .release = "6.12.0"};
    return 0;
}

SYS(gethostname);
int sys_gethostname(char *into, size_t size)
{
    (void)snprintf(into, size, "%s", sys_process()->host->name);
    return 0;
}
