/* The numbers in the messages of a mirror (docs/internals/mirror.md). Pure; any thread. */
#ifndef CAIRN_WIRE_MIRROR_H
#define CAIRN_WIRE_MIRROR_H

#include <string.h>

#include "common/wire/prim.h"
#include "common/wire/types.h"

/* The role of a whole cluster. Only a primary lets its clients write. */
enum site_role {
    SITE_PRIMARY,
    SITE_RELEASED,  /* a switchover has stopped its writers, and has named a successor */
    SITE_DEMOTING,  /* `cairn mirror follow` is at work, or was interrupted */
    SITE_STANDBY,   /* only the mirror service writes */
    SITE_PROMOTING, /* the same for `cairn mirror failover` */
    SITE_RESTORED,  /* its metadata has gone back in time, so it may have forgotten its role */
    SITE_ROLES_END
};

/* What a changed row says of its inode. */
enum change_kind {
    CHANGED_NAME = 1, /* an entry of this directory */
    CHANGED_INODE,    /* the attributes */
    CHANGED_CHUNK,    /* one chunk */
    CHANGED_CHUNKS,   /* any chunk from this one on */
};

enum {
    MIRROR_TEXT_MAX = 400,     /* of an error, and of the name of a source */
    MIRROR_PATHS_MAX = 4096,   /* bytes */
    MIRROR_RETRIES_MAX = 1024, /* inodes of one tree */
    MIRROR_SNAPSHOTS_MAX = 2,  /* that one standby has of one directory of its source */
    /* A standby's key gets no new lane beyond these, so that the operator keeps some. */
    MIRROR_LANES_MAX = SNAPSHOT_LANES - 8,
    MIRROR_NAMED_MAX = 8,    /* of its trees that are neither the root nor an export */
    MIRROR_EVERY_MIN_S = 10, /* between two rounds */
    MIRROR_SHARE_ALL = 1000000,
};

enum { SNAPSHOT_RECEIVED = 10 };            /* the token of a round's snapshot at the standby */
enum { SNAP_DIR_OF_ROOT = 0500 };           /* the mode of a SNAP_DIR that only root may enter */
#define MIRROR_UNCHECKED       UINT64_MAX   /* no damage stamp has this value */
#define MIRROR_FAILOVER_NAME   "(failover)" /* of the session in which that command may write */
#define MIRROR_SNAPSHOT_PREFIX "mirror-"    /* of the names that a standby gives at its source */

/* A key with CLIENT_MIRROR has one of two uses. */
enum {
    RIGHTS_OF_STANDBY = CLIENT_MIRROR | CLIENT_READ_ONLY, /* another cluster pulls with it */
    RIGHTS_OF_RECEIVER = CLIENT_MIRROR,                   /* this cluster's service writes */
};

/* Takes the next path from the field `paths` of a site. False at the end. */
static inline bool mirror_next_path(struct slice *at, struct slice *ret_path)
{
    const uint8_t *end = at->size > 0 ? memchr(at->data, '\n', at->size) : NULL;
    if (!end)
        return false;
    *ret_path = slice_of(at->data, (size_t)(end - at->data));
    *at = slice_of(end + 1, at->size - ret_path->size - 1);
    return true;
}

/* True if the path is `top`, or lies below it. It compares the texts. */
static inline bool mirror_path_is_below(struct slice path, struct slice top)
{
    return top.size == 1 || (path.size >= top.size && memcmp(path.data, top.data, top.size) == 0 &&
                             (path.size == top.size || path.data[top.size] == '/'));
}

/* The same for any of `paths`. */
static inline bool mirror_paths_have(struct slice paths, struct slice path)
{
    for (struct slice top; mirror_next_path(&paths, &top);)
        if (mirror_path_is_below(path, top))
            return true;
    return false;
}

/* The token of a snapshot that a standby takes at its source. It names the standby's key. */
static inline uint64_t mirror_token(const struct uuid *client, uint64_t random)
{
    return (load_u64(client->bytes + 8) & ~(uint64_t)UINT32_MAX) | ((uint32_t)random & ~7u) | 4;
}

static inline bool token_is_mirrors(uint64_t token)
{
    return (token & 7) == 4;
}

static inline bool token_is_of(uint64_t token, const struct uuid *client)
{
    return token == mirror_token(client, token);
}

#endif
