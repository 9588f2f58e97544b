/* Makes the state of a backup fit the disks, which have lived on since
 * (docs/internals/backup.md). It is no command: one metaserver does it before it has a log, and the
 * others get its checkpoint. The thread that owns the fs. */
#ifndef CAIRN_METASERVER_FS_RESTORE_RESTORE_H
#define CAIRN_METASERVER_FS_RESTORE_RESTORE_H

#include "common/base/map.h"
#include "metaserver/fs/fs.h"

/* A restore skips so many log indexes: more than a log gets without any disk hearing of them. */
#define FS_RESTORE_STEP (UINT64_C(1) << 32)

/* A chunk that a disk holds. */
struct fs_found {
    struct chunk_id id;
    uint32_t length;
    uint8_t layout;            /* of its table */
    bool is_newer : 1;         /* it was written after the backup */
    bool is_after_restore : 1; /* it was written after another restore, since the backup */
    bool is_draft : 1;         /* a copy that was never finished; it may be torn */
    bool is_cold : 1;          /* or in a single. `layout` then says nothing about its file */
    bool is_partial : 1;       /* it is cold, and fewer than k flawless parts are there */
    bool is_member : 1;        /* of a bundle, so a trim may have made it shorter */
    /* fs_keep_newer sets the rest. */
    bool is_in_backup : 1;  /* the backup names it */
    bool has_old : 1;       /* the chunk that the backup names in its place is there, too */
    bool has_successor : 1; /* a copy-on-write or a move has copied that one, before any restore */
    bool is_origin : 1;     /* it is only listed to show that a shared chunk is there */
    bool is_trace : 1;      /* it fits no slot, and only shows that its file was written */
};

/* `chunks`: all with one shard number, of all tables, each once. Of the backup's files, keeps the
 * chunks that are newer than the backup, the whole ones that moves and copy-on-write operations
 * have made since, and shared ones. Lowers *count. Errors are those of the store. */
int fs_keep_newer(struct fs_view *view, struct fs_found *chunks, size_t *count);

/* A chunk of which the disks hold parts. With layout 0 its replicas count, and it is only sealed.
 */
struct fs_found_cold {
    struct chunk_id id;
    struct cold cold;
};

/* A bundle that the disks hold. */
struct fs_found_bundle {
    struct chunk_id id;
    struct cold cold; /* all zero if its replicas count */
    uint32_t length;
    uint8_t layout, contents_layout;
    /* UNREADABLE: it has enough parts only together with those that silent disks may have. */
    enum { BUNDLE_LOST, BUNDLE_UNREADABLE, BUNDLE_DEGRADED, BUNDLE_COMPLETE } state;
    uint8_t lacking; /* parts that it needs to have k; those with lost blocks count as there */
    bool is_new;     /* see fs_bundle_is_new */
};

/* A chunk that the table of contents of a new bundle names. If `packed` is zero, it keeps the place
 * that it has, and is only sealed. */
struct fs_found_packed {
    struct chunk_id id;
    struct packed packed;
    uint64_t seq;
};

/* What the disks know. Each number is the highest that any of them has seen. */
struct fs_seen {
    struct fs_found *newer; /* all that fs_keep_newer has kept; fs_restore sorts them */
    size_t newer_count;
    struct fs_found_cold *cold; /* without those that keep the code that the backup has */
    size_t cold_count;
    struct fs_found_bundle *bundles; /* in the order of fs_found_bundle_compare */
    size_t bundle_count;
    struct fs_found_packed *packed;
    size_t packed_count;
    /* For each shard number, the layouts whose shard has a silent member. Or NULL. */
    struct layout_set *silent;
    uint64_t term, index;
    uint64_t inode_number; /* without the number of its export */
    uint16_t export_id;
    uint32_t generation;
    uint16_t level;
};

int fs_found_bundle_compare(const void *left, const void *right); /* for qsort */
/* NULL if the disks do not hold the bundle of this place. */
const struct fs_found_bundle *fs_found_bundle(const struct fs_seen *seen, const struct packed *p);
/* True if the state has the chunk packed, with at least `length` bytes, in a bundle that the disks
 * hold and that can be read. */
bool fs_is_in_found_bundle(struct fs_view *v, const struct fs_seen *seen, const struct chunk_id *id,
                           uint32_t length);
/* True if a server has made the bundle, and the backup has neither committed nor discarded it. */
bool fs_bundle_is_new(struct fs_view *v, const struct fs_found *found);

struct fs_restored {
    int64_t changed_ns; /* the last change of a file in the backup */
    /* Files with newer chunks. Their ctime is at least the time of the restore. */
    uint64_t written_count, moved_count;
    uint64_t clone_count;    /* these show the newer bytes of another file (F27) */
    uint64_t reverted_count; /* these have taken none of their newer chunks */
    /* Files with a chunk in a shard of fs_seen.silent. Their ctime is at most 1 ns before the
     * restore, so a search for the files above does not find them. */
    uint64_t maybe_old_count;
    /* The numbers of the snapshots that show newer bytes (F27), as a set. The caller releases it,
     * also after an error. */
    struct map snapshots;
};

/* Outside a batch. `take_newest` is the newest shard table, as shard_table_update leaves it; the
 * call takes it over and leaves it empty. The state is at a new index and term afterwards, and
 * holds all deletes. Errors are those of the store; the state is then half changed, and must be
 * thrown away. */
int fs_restore(struct fs *fs, struct shard_table *take_newest, const struct fs_seen *seen,
               int64_t now_ns, struct fs_restored *ret);

#endif
