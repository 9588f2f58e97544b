/* What /proc says of the thread behind a request. Any thread may call these functions.
 *
 * A read of /proc/PID/status or stat holds a reference to the memory of that process. If the
 * process exits meanwhile, the reader drops the last reference, and then waits for the write-backs
 * of its mappings, and for its asynchronous I/O. The loop would so wait for itself. Therefore it
 * may read these files only of a thread that *waits* for a request that has no reply yet, since not
 * even SIGKILL ends that wait. */
#ifndef CAIRN_FUSE_OPS_CALLER_H
#define CAIRN_FUSE_OPS_CALLER_H

#include <stdint.h>
#include <sys/types.h>

/* ---- of any thread, even one that exits. 0 or "" if there is no such thread ---- */

enum { CALLER_NAME_SIZE = 16 }; /* the kernel's TASK_COMM_LEN */

/* The process that the thread belongs to. */
pid_t caller_process(pid_t pid);
/* The name of its program, unless the thread has named itself. */
void caller_name(pid_t pid, char ret_name[CALLER_NAME_SIZE]);
bool caller_is_named(pid_t pid, const char *name);
/* True if, in its mount namespace, anything is mounted in the file system with this major and minor
 * number. Always true in a user's own user namespace. */
bool caller_has_mounts_in(pid_t pid, const uint32_t device[2]);
/* These two start a helper thread for the read, and wait for at most a second. They also return 0
 * if the helper hangs, or cannot be started. */
pid_t caller_parent_of_any(pid_t pid);
/* Returns the number of its supplementary groups; 0 if they are more than `count_max`. */
unsigned caller_groups_of_any(pid_t pid, uint32_t *ret_groups, unsigned count_max);

/* ---- only of a thread that waits ---- */

/* SIGKILL is pending. The kernel turns each signal that ends a process without a core into that.
 * False for a thread that is not to be seen from here (pid 0). */
bool caller_is_dying(pid_t pid);
/* True if each argument of its program is an option or this path, perhaps with a final slash. */
bool caller_names_only(pid_t pid, const char *path);
/* The parent of its process; 0 if there is none. */
pid_t caller_parent(pid_t pid);
/* It is in the pid namespace of this process, and so in no other container. */
bool caller_shares_pids(pid_t pid);

/* Its capabilities. They hold for the ids that its user namespace maps. */
struct caller_rights {
    bool over_owners; /* CAP_FOWNER or CAP_CHOWN */
    bool over_groups; /* CAP_FSETID */
    bool over_modes;  /* CAP_DAC_OVERRIDE or CAP_DAC_READ_SEARCH */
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
