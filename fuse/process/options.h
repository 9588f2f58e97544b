/* What stands on the command line of cairn-mount, and what the mount point must be. */
#ifndef CAIRN_FUSE_PROCESS_OPTIONS_H
#define CAIRN_FUSE_PROCESS_OPTIONS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/log.h"
#include "fuse/process/remount.h"

enum { OPTIONS_FLAGS_SIZE = 4096, OPTIONS_PATH_SIZE = 4096, OPTIONS_CONTEXTS = 4 };

struct mount_args {
    const char *cluster, *mount_point;
    const char *source; /* what df shows instead of the cluster; NULL = nothing else */
    const char *log_file, *name;
    enum log_level log_level;
    bool foreground, help, version;
    bool replaces; /* then there is no cluster, and perhaps no mount point */
    bool nonempty, allow_other, sync_metadata, live_inodes;
    unsigned long flags;                    /* MS_RDONLY and so on, with MS_REMOUNT */
    const char *contexts[OPTIONS_CONTEXTS]; /* of SELinux, as they were given; or NULL */
    uint64_t timeout_ms;                    /* CLIENT_FOREVER_MS = hard */
    uint64_t write_buffer_bytes, read_ahead_bytes;
    unsigned cached_inodes;
    char texts[OPTIONS_FLAGS_SIZE]; /* what the pointers above point into, for -o */
    size_t texts_used;
};

/* -ERR_CONFIG with a text that names the argument. Strings of argv are borrowed. */
int options_parse(int argc, char **argv, bool is_root, struct mount_args *ret_options,
                  struct err_text *why);
/* The options of a mount that has the MS_ `flags` now, as -o takes them: "hard,noatime". Defaults
 * are left out, except for the timeout. */
void options_describe(const struct mount_args *o, unsigned long flags,
                      char ret_text[OPTIONS_FLAGS_SIZE]);
/* Checks the command line of a remount against the `present` text of options_describe, and returns
 * the new MS_ flags. Other options keep their values. -ERR_CONFIG: it names another value for one.
 */
int options_check_remount(int argc, char **argv, const char *present, unsigned long *ret_flags,
                          struct err_text *why);
/* For libfuse: "fsname=...,subtype=cairn,default_permissions,nosuid,nodev,...". */
int options_mount_flags(const struct mount_args *o, char ret_flags[OPTIONS_FLAGS_SIZE],
                        struct err_text *why);
/* The mount point is there, is a directory and is empty. A mount whose client died is taken away
 * first. */
int options_check_mount_point(const struct mount_args *o, char ret_path[OPTIONS_PATH_SIZE],
                              struct err_text *why);

/* Moves the cluster's name into `space`. A directory gets its whole path, so that it is found from
 * another working directory too. */
void options_resolve_cluster(struct mount_args *o, char space[OPTIONS_PATH_SIZE]);

/* A hash of the resolved cluster and of all that follows -o. Never 0. */
uint32_t options_digest(const struct mount_args *o);

extern const char options_usage[];

/* The default of cached_inodes, for the memory that this process may use. */
unsigned options_default_inodes(void);

#endif
