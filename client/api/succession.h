/* The part of the client's interface by which a mount outlives its process
 * (docs/internals/succession.md). A client with client_options.ledger keeps there what its
 * successor must know. The rules of client.h apply, also for the thread. */
#ifndef CAIRN_CLIENT_API_SUCCESSION_H
#define CAIRN_CLIENT_API_SUCCESSION_H

#include "client/api/client.h"
#include "common/base/ledger.h"

/* A later release reads these records. So kinds and the fields of heads are only appended, and zero
 * must be right for a new field. Any other change needs a new format, and then a new mount. */
enum { SUCCESSION_FORMAT = 1 };

enum kept_kind {
    KEPT_PROCESS = 1, /* fuse/process/inheritance.h */
    KEPT_SESSION,     /* these: client/core/kept.h */
    KEPT_INODE,
    KEPT_HANDLE,
    KEPT_LOCKER,
    KEPT_QUEUED,
    KEPT_HANDOVER,
    KEPT_DELEG,
    KEPT_INIT, /* these: fuse/ops/kept.h */
    KEPT_FILE,
    KEPT_DIRECTORY,
    KEPT_ACL,
    KEPT_REQUEST,
    KEPT_NAME,
    KEPT_HINTS,
    KEPT_REMOVER,   /* fuse/ops/removers.c */
    KEPT_ADDRESSES, /* client/core/kept.c */
    KEPT_LOSS_BITS, /* client/core/loss_bits.c */
    KEPT_KEY,       /* client/core/kept.c */
};

/* A hash of the cluster and of the client that the key belongs to. With another one, the kernel's
 * inode numbers would mean other files. */
uint64_t client_origin(const struct client *c);
uint64_t client_key_origin(const struct key *key);
/* A hash of the cluster and of the export. With another one, paths would mean other files. */
uint64_t client_view(const struct client *c);
/* A mount tells both numbers in this attribute, as two u64 in the host's order. */
#define ORIGIN_XATTR "system.cairn.origin"

/* The handle and its locks outlive the process, under this number from ledger_new_key. */
void client_handle_keep(struct client_handle *h, uint64_t number);
/* Announces client_unlock. If the process dies first, these locks do not count as lost: the owner's
 * close has ended, and would not come again. */
void client_will_unlock(const struct client_handle *h, enum lock_kind kind, uint64_t owner);

/* Starts to send all that only this process has. True if nothing is left, and no change is under
 * way; only waits for locks may be. Call it again and again, and start no other calls. */
bool client_come_to_rest(struct client *c);
/* At rest: writes the records by which a successor continues the session. The caller must exec
 * before the loop runs again, or call client_void_handover. */
void client_hand_over(struct client *c);
/* Removes these records. A successor then takes the session for lost. */
void client_void_handover(struct ledger *ledger);

/* Rebuilds the predecessor's files. Call it from the callback of client_create, after
 * client_on_inval. `adopt` gets each kept handle, and owns it. */
typedef void client_adopt_fn(void *arg, uint64_t number, struct client_handle *h);
void client_restore(struct client *c, client_adopt_fn *adopt, void *arg);

#endif
