/* The volumes in the cluster (docs/internals/csi.md). A call reaches them with a client of its own,
 * so a mount that hangs does not stop it. The functions block, and return 0 or a negated err. */
#ifndef CAIRN_SERVICES_CSI_VOLUMES_H
#define CAIRN_SERVICES_CSI_VOLUMES_H

#include "client/api/blocking.h"
#include "common/wire/codec.h"
#include "common/wire/volumes.h"
#include "services/csi/requests.h"

/* The names in a volume's directory. */
#define VOLUME_DATA    "data"    /* what pods get. The volume exists once this does */
#define VOLUME_NEW     "new."    /* a copy that is not complete */
#define VOLUME_DELETED "deleted" /* the data, on its way to the trash */
/* Its attributes. */
#define XATTR_REQUEST \
    "user.csi.request"             /* the parameters and the source; marks it as the driver's */
#define XATTR_SIZE "user.csi.size" /* the quota when the last snapshot was taken */

#define STATIC_IN_VOLUME "a static volume must not lie in a volume that Kubernetes can delete"

enum { XATTR_TEXT_SIZE = 192 };

struct volumes {
    struct call *call;
    struct blocking_client *client;
    struct err_text why; /* of the last error, if more is known than its status */
};

extern const struct client_caller volumes_root;

/* Waits while many other calls are connected. Call volumes_close also after an error. */
int volumes_open(struct volumes *v, struct call *c);
/* Turns `status` into the call's error, unless it is 0 or the call has one. Returns true if none.
 */
bool volumes_close(struct volumes *v, int status);
/* True if the key lacks a right, or the leader refuses the request. */
bool volumes_is_refusal(int status);

/* -ERR_NO_ENTRY unless the volume has its data. `ret_dir` is set if it has its directory, else 0.
 * -ERR_EXISTS: the driver has not made that directory. */
int volume_find(struct volumes *v, const char *id, uint64_t *ret_dir);
/* Checks that a static volume can be published. `path` is from id_parse_static. -ERR_NO_ENTRY;
 * -ERR_INVALID if it lies in a directory of the driver. */
int volume_find_static(struct volumes *v, const char *path);
/* K12: -ERR_EXISTS unless the driver has made the directory, and may thus remove things in it. */
int volume_check_own(struct volumes *v, const char *id, uint64_t dir);
/* The same, but an empty directory passes, because a new volume gets its mark in a second step. */
int volume_check_own_or_empty(struct volumes *v, const char *id, uint64_t dir);
/* As the message volume_set. */
int volume_set(struct volumes *v, const char *id, uint64_t bytes, bool creates,
               struct msg_volume_set_r *ret);
/* The text is "" if the attribute is missing. */
int volume_get_text(struct volumes *v, uint64_t dir, const char *name,
                    char ret_text[XATTR_TEXT_SIZE]);
int volume_set_text(struct volumes *v, uint64_t dir, const char *name, const char *text);

/* Runs `cairn WORDS cairn:/PATH...`. `to` may be NULL. -ERR_QUOTA if that was the reason. */
int volumes_run(struct volumes *v, const char *verb, const char *word, const char *path,
                const char *to);
/* Moves VOLUME_DELETED to the trash, if it exists. It first turns the trash on there, because a pod
 * may have turned it off (K3). */
int volume_trash_deleted(struct volumes *v, const char *id, uint64_t dir);
/* Permanently removes what unfinished copies have left in the directory. */
int volume_sweep(struct volumes *v, const char *id, uint64_t dir);
/* Removes the directory if it is empty, and has no snapshots. Anything else is no error. */
int volume_drop(struct volumes *v, const char *id, uint64_t dir);

struct volume_snapshot {
    uint64_t number;
    uint64_t top; /* the inode of the volume's directory in it */
    uint64_t bytes;
    int64_t time_ns;
};
/* Finds the snapshot of the directory with this name. -ERR_EXISTS: only another volume has one. */
int snapshot_find(struct volumes *v, uint64_t dir, const char *name, struct volume_snapshot *ret);
/* Returns once it is on the disks. A repeat finds the same snapshot. */
int snapshot_take(struct volumes *v, const char *id, const char *name);
/* Also drops a deleted volume whose last snapshot it was. A missing one is no error. */
int snapshot_remove(struct volumes *v, const char *id, const char *name);

#endif
