/* One call of a workload to a mount. The workload's thread owns it. mount_main.c carries it out on
 * the client's loop, and writes the results. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_CALL_H
#define CAIRN_TESTS_SIM_CLUSTER_CALL_H

#include "client/api/client.h"
#include "common/base/list.h"

/* Each with the fields that it uses. */
#define CALL_KINDS(X)                                                                           \
    X(lookup)    /* inode, name */                                                              \
    X(getattr)   /* inode */                                                                    \
    X(setattr)   /* inode, set */                                                               \
    X(mknod)     /* inode, name, tag */                                                         \
    X(mkdir)     /* inode, name, tag */                                                         \
    X(symlink)   /* inode, name, size, data */                                                  \
    X(readlink)  /* inode, data; gives size */                                                  \
    X(link)      /* other, as name in inode */                                                  \
    X(unlink)    /* inode, name */                                                              \
    X(rmdir)     /* inode, name */                                                              \
    X(rename)    /* inode, name, other, other_name, flags */                                    \
    X(list)      /* inode, offset, each; gives offset and is_end */                             \
    X(sync)      /* inode; as fsync of a directory */                                           \
    X(statfs)    /* gives size: the free bytes, offset: all bytes, other: the free inodes */    \
    X(create)    /* inode, name, tag, flags; gives handle */                                    \
    X(open)      /* inode, flags; gives handle */                                               \
    X(release)   /* handle */                                                                   \
    X(read)      /* handle, offset, size, data; gives size */                                   \
    X(write)     /* handle, offset, size, data; flags 1: from a mapping */                      \
    X(append)    /* handle, size, data; gives append */                                         \
    X(truncate)  /* handle, offset */                                                           \
    X(allocate)  /* handle, offset, size, flags: a client_fallocate_mode */                     \
    X(clone)     /* source, handle, offset, size; gives size */                                 \
    X(flush)     /* handle */                                                                   \
    X(fsync)     /* handle; flags 1: fdatasync */                                               \
    X(forge)     /* handle, flags: a chunk_change_kind for its first chunk, or 0 for a write */ \
    X(keep)      /* handle; gives other: its number in the ledger */                            \
    X(inherit)   /* other: such a number; gives the successor's handle */                       \
    X(kill)      /* inode: the directory of a removal or rename whose caller is killed */       \
    X(hand_over) /* returns when the process executes its successor */                          \
    X(session)   /* data; gives other: its number, data: its owner; or takes these */           \
    X(lock)      /* handle, offset, size (0 = all), flags: a lock_type, tag: the owner */       \
    X(find_lock) /* the same; gives other: the type of a lock in the way */

enum call_kind {
#define X(name) CALL_##name,
    CALL_KINDS(X)
#undef X
};

enum { FIRST_USER = 1001, USERS = 3 };

/* An open file. It dies with the mount's process. */
struct handle {
    struct client_handle *of_client; /* NULL: none */
    unsigned life;
    uint64_t inode;
};

struct call {
    enum call_kind kind;
    uint64_t inode, other;
    const char *name, *other_name;
    uint64_t
        moved; /* rename: the file that moves, alone or in its directory, if the caller knows it */
    struct handle handle, source;
    uint64_t offset, size;
    uint8_t *data;
    uint32_t flags;
    uint32_t tag;  /* becomes the group of a new inode, by which the oracle knows it */
    uint32_t uid;  /* of the caller; 0 = root, or for a new inode one of USERS by its tag */
    bool is_roots; /* also a new inode is root's */
    struct client_setattr set;
    void (*each)(void *arg, const struct client_dirent *entry); /* on the client's loop */
    void *arg;

    int status;
    struct wire_attr attr;
    struct client_append append;
    bool is_end;
    bool was_local;     /* the mount has replied at once, without a request */
    bool is_left_dirty; /* allocate: at its end, the leader lacks some change of that file */

    /* For mount.c: */
    struct list node, waiter;
    bool is_done;
};

static inline uint32_t call_uid(const struct call *call)
{
    bool makes = call->kind == CALL_mknod || call->kind == CALL_mkdir ||
                 call->kind == CALL_symlink ||
                 (call->kind == CALL_create && (call->flags & OPEN_EXCLUSIVE));
    bool is_users = makes && call->tag != 0 && !call->is_roots;
    return call->uid ? call->uid : is_users ? FIRST_USER + call->tag % USERS : 0;
}

#endif
