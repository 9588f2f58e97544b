/* Which command a removing thread belongs to (docs/internals/trash.md, "Removals"). The trash
 * restores what one command has removed, and only the mount sees processes. On the loop. */
#ifndef CAIRN_FUSE_OPS_REMOVERS_H
#define CAIRN_FUSE_OPS_REMOVERS_H

#include <sys/types.h>

#include "client/api/client.h"
#include "common/base/ledger.h"

struct removers;

/* Continues the commands that a predecessor has left in the ledger. */
struct removers *removers_create(const struct ledger *ledger);
void removers_destroy(struct removers *r); /* NULL is allowed */
/* The bytes of the struct. It has no pointers, so a successor can copy it. */
size_t removers_size(void);
/* The removal for this thread's unlink, rmdir or rename of `name`. Reads /proc once a second for
 * each thread. Threads that are not visible from here (0) count as one program. */
struct client_removal removers_find(struct removers *r, struct ledger *ledger, pid_t thread,
                                    uint64_t parent, const char *name);

/* What a thread did before tells its own scratch files from the names of a tree that it removes. */
void removers_note_create(struct removers *r, pid_t thread, uint64_t parent, const char *name);
void removers_note_write_lock(struct removers *r, pid_t thread);
void removers_note_listing(struct removers *r, pid_t thread, uint64_t dir);

#endif
