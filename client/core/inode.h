/* The table of inodes: all that a client must remember of a file, open or closed. The client's
 * other tables by inode number hold only caches and hints. The client owns each struct, and the
 * modules of client/file own its parts. On the client's loop. No function fails. */
#ifndef CAIRN_CLIENT_CORE_INODE_H
#define CAIRN_CLIENT_CORE_INODE_H

#include "client/core/state.h"
#include "client/pure/chunk_map.h"

/* Further ones become loss bits (core/loss_bits.h). */
enum { INODES_ERRORS_MAX = 65536 };

/* The invariants hold between two events of the loop, and client_inodes_assert checks them:
 *   - An inode has a file, a delegation or an error. Else it is freed.
 *   - The file has a reference, points back to the inode, and is in inodes.files.
 *   - A loaded map needs the file. A file with a handle or dirty data needs a loaded map.
 *   - A parked map and a tail need the delegation: without it, another mount may change the file.
 *   - An unknown map has no slots.
 *   - The counts of struct client_inodes are exact. */
struct client_inode {
    uint64_t number;
    struct client_file *file; /* file/file.c; NULL while the file is not in use */
    struct file_deleg *deleg; /* file/deleg_driver.c; or NULL */
    struct tail *tail;        /* core/tail.c; or NULL */
    struct chunk_map map;
    uint64_t writable_epoch; /* see file_note_writable */
    uint64_t directory;      /* where this client has created the file, or moved it; or 0 */
    int error;               /* a loss that no sync has reported; or 0 */
};

void client_inodes_init(struct client *c);
/* Only errors may be left. */
void client_inodes_release(struct client *c);
/* Ends the process if an invariant is broken. For tests: it visits every inode. */
void client_inodes_assert(const struct client *c);

/* NULL if there is none. */
struct client_inode *client_inode_find(const struct client *c, uint64_t number);
/* Finds or creates it. The caller must give it a part. */
struct client_inode *client_inode_get(struct client *c, uint64_t number);
/* Frees the inode if it has no part left. Call it after removing one. */
void client_inode_tidy(struct client *c, struct client_inode *inode);

/* Keeps an error for the file's next sync. */
void client_inode_keep_error(struct client *c, uint64_t number, int status);
/* Returns that error, or 0. */
int client_inode_error(const struct client *c, uint64_t number);
/* The same, and forgets it. */
int client_inode_take_error(struct client_file *f);
/* Returns the error of any inode, or 0. */
int client_inodes_any_error(const struct client *c);

static inline struct chunk_map *file_map(const struct client_file *f)
{
    return &f->owner->map;
}

#endif
