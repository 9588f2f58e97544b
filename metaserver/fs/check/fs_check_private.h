/* Internal to fs_check*.c: the state of one check (fs_check.h), and its passes. */
#ifndef CAIRN_METASERVER_FS_CHECK_FS_CHECK_PRIVATE_H
#define CAIRN_METASERVER_FS_CHECK_FS_CHECK_PRIVATE_H

#include "metaserver/fs/check/fs_check.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/trash/trash.h"

/* What the walk learns about one inode. */
struct seen {
    uint64_t number, size, parent; /* parent: as the inode says, of directories */
    uint64_t named_in;             /* the parent of its last name */
    uint32_t mode, nlink;
    uint32_t chunk_total, chunk_generation;
    uint64_t blocks, slot_blocks; /* with data: as the inode says, and of its slots */
    uint32_t names, subdirectories, slots, holds;
    struct totals recount;  /* of what counts in this directory */
    uint64_t name_marks;    /* of its names, less those that the sums know */
    uint32_t trash_names;   /* as the inode says; the TRASH rows that are seen are taken off */
    uint64_t trash_entries; /* the same */
    bool is_trashed;        /* it has no name but in the trash */
    uint8_t extras;         /* that no XATTRS row was seen for yet */
};

struct walk {
    const struct fs_check_options *options;
    struct fs_check_counts *counts;
    struct fs_view *view;
    struct fs_state state; /* the COUNTERS row */
    struct sums_state sums;
    uint64_t quota_flags, quota_rows;
    struct quota_amount reserved_marks; /* of all credit, less those of the quotas */
    uint64_t owner_marks;  /* of the shares of all inodes and of all credit, less the OWNERS rows */
    uint64_t class_marks;  /* of the inodes of exports, less the EXPORTS rows */
    uint64_t bundle_marks; /* of the packed chunks, less the BUNDLES rows */
    uint64_t member_count; /* of the same, less the MEMBERS rows */
    uint64_t owner_limit_rows;
    uint64_t volume_key_marks; /* of the EXPORTS rows, less the keys for volumes */
    struct audit_state audit;  /* `next` is the number of rows */
    struct shard_table table;
    uint64_t rows; /* walked, to ask go_on now and then */
    /* The range of inodes: ascending; all that lie in first .. last are here. */
    struct seen *seen;
    uint64_t seen_count, seen_max, first, last;
    /* Directories of any range that have a path to the root, by a hash of their number. A new one
     * displaces the one in its place. */
    uint64_t *rooted, rooted_count;
    uint64_t orphans;
    struct trash_state trash;
    struct history_state history;
    uint64_t reference_marks;  /* of slots and saved rows, less those that the SHARED rows count */
    uint64_t listing_marks;    /* of the saved rows, less the lists of their readers */
    uint64_t held_marks;       /* of the SHARED rows, less the held bytes of the snapshots */
    uint64_t removal_marks;    /* of all TRASH rows, less those that the REMOVALS rows count */
    uint64_t trash_file_bytes; /* sizes of the files that are only there */
    int64_t client_sessions;   /* of hosts with a key of their own; those that their rows count are
                                  taken off */
    uint64_t by_layout[LAYOUT_END]; /* files, directories and deleted chunks */
    uint64_t one_replica_dirs[CLASS_COUNT];
    struct fs_cold_totals cold;
    uint64_t cold_listed;
};

/* Sums of these compare two multisets of numbers in constant memory. */
static inline uint64_t mark_of(uint64_t number)
{
    uint64_t mixed = number * 0x9e3779b97f4a7c15u;
    return (mixed ^ mixed >> 29) * 0xbf58476d1ce4e5b9u;
}

/* Counts and reports a finding. Returns 0, or -ERR_LIMIT when the walk must end. */
int walk_wrong(struct walk *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
#define WRONG(w, ...) walk_wrong((w), __VA_ARGS__)

/* Called for each row. A result other than 0 ends the walk. It may use the view's cursor. */
typedef int row_fn(struct walk *w, struct slice key, struct slice value);
/* All rows of `from`'s table from that key on whose first number is at most `last`. */
int walk_rows(struct walk *w, struct row_key from, uint64_t last, row_fn *fn);

/* The passes, in their order. rows.tbl puts each table into one. */
enum pass {
    PASS_SHARED, /* first, because walk_reference needs to know whether there are any */
    PASS_INODES, /* reads the next range of inodes into memory. It and the next two are repeated */
    PASS_TREE,   /* what belongs to those inodes, or leads to them */
    PASS_SUMS,   /* after all their names were seen */
    PASS_REMOVALS, /* after all ranges */
    PASS_HISTORY,
    PASS_SESSIONS,
    PASS_QUOTAS, /* only if nothing was found so far */
    PASS_CHUNKS,
    PASS_COUNTERS, /* after all that they count */
    PASS_SERVERS,  /* the first of its checks loads w->table */
};
/* Runs the checks that rows.tbl names for this pass. */
int walk_pass(struct walk *w, enum pass pass);

#define DECLARE_ROWS(pass, fn)                                row_fn fn;
#define DECLARE_RANGE(pass, fn)                               row_fn fn;
#define DECLARE_WHOLE(pass, fn)                               int fn(struct walk *w);
#define DECLARE_WITH(other)                                   static_assert(TABLE_##other != 0, "");
#define TABLE(byte, name, key, history, dump, check, restore) DECLARE_##check
#include "metaserver/fs/rows.tbl"
#undef TABLE

/* Each of these runs its passes, and then compares what they have counted. */
int walk_tree(struct walk *w);     /* PASS_INODES to PASS_REMOVALS (fs_check_tree.c) */
int walk_sums(struct walk *w);     /* of the present range (fs_check_sums.c) */
int walk_quotas(struct walk *w);   /* and credit */
int walk_history(struct walk *w);  /* fs_check_history.c */
int walk_sessions(struct walk *w); /* fs_check_rows.c */

/* The inode of the present range with this number; NULL. */
struct seen *walk_find(struct walk *w, uint64_t number);
/* Counts one reference of a slot or a saved row to its chunk. */
int walk_reference(struct walk *w, uint64_t inode, const struct rec_chunk_slot *slot,
                   bool is_saved);
bool walk_knows_session(struct walk *w, uint64_t session); /* it lives, or has left rows */

#endif
