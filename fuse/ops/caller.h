/* What /proc says of the thread that waits for a request. Any thread; it reads small files. */
#ifndef CAIRN_FUSE_OPS_CALLER_H
#define CAIRN_FUSE_OPS_CALLER_H

#include <stdint.h>
#include <sys/types.h>

/* SIGKILL is pending. The kernel turns each signal that ends a process without a core into that.
 * False for a thread that is not to be seen from here (pid 0). */
bool caller_is_dying(pid_t pid);
/* The process that the thread belongs to; 0 if there is no such thread. */
pid_t caller_process(pid_t pid);
/* A thread, by one read of /proc. All zero if there is no such thread. */
struct caller_family {
    pid_t process, parent;
    char name[16]; /* the kernel's TASK_COMM_LEN */
};
struct caller_family caller_family(pid_t pid);
/* It is in the pid namespace of this process, and so in no other container. */
bool caller_shares_pids(pid_t pid);
/* Its program has this name. */
bool caller_is_named(pid_t pid, const char *name);

/* Its capabilities. They hold for the ids that its user namespace maps. */
struct caller_rights {
    bool over_owners; /* CAP_FOWNER or CAP_CHOWN */
    bool over_groups; /* CAP_FSETID */
};
/* `uid` is the one in the kernel's request. Root of the thread's namespace has all rights, because
 * overlayfs uses that uid for any thread. A thread that is not visible from here has none. */
struct caller_rights caller_rights(pid_t pid, uint32_t uid);
/* It is root of the host without CAP_DAC_OVERRIDE, so modes bind it. False for a thread that is not
 * to be seen from here. */
bool caller_is_confined_root(pid_t pid, uint32_t uid);
/* Its user namespace maps this id of the host. `map`: "uid_map" or "gid_map". */
bool caller_maps(pid_t pid, const char *map, uint32_t id);

#endif
