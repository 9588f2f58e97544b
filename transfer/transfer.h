/* The copy engine. It makes files and trees at a *target* equal to those at a *source*. Each of the
 * two is a *side*: a tree of this machine, or of a cluster. The engine reaches a cluster through
 * the client library, so it needs no mount.
 *
 * It has two interfaces:
 *
 *   By name, for `cairn cp`, `sync` and `rm`. The caller describes the work in a struct run.
 *   run_copy then walks the trees, copies, reports, and returns an exit code. A file gets its final
 *   name only when it is complete and durable, so an interrupted run can simply be repeated.
 *
 *   By inode, for the mirror, which knows no paths and has its own walk. The caller starts tasks
 *   (common/net/task.h) on a client's loop. In them, it works on a cluster with the functions
 *   inodes_*, and has patch_range send only the bytes in which two files differ. The engine limits
 *   the rate and counts the progress. The caller decides what a half-written file means.
 *
 * Unless a comment says otherwise, a function returns 0 or a negated err, and borrows its
 * arguments.
 *
 * This is the only header of transfer/ that other rooms may include (tests/lint/rooms). To read the
 * engine itself, begin with copy.h and side.h. */
#ifndef CAIRN_TRANSFER_TRANSFER_H
#define CAIRN_TRANSFER_TRANSFER_H

#include <limits.h>

#include "admin/requests/temporary.h"
#include "client/api/blocking.h"
#include "common/base/buf.h"
#include "common/base/bytes.h"
#include "common/base/list.h"
#include "common/net/task.h"
#include "common/wire/codec.h"

/* ==== By name: on the command's own thread ==== */

/* ---- filters ---- */

/* Which names of a tree are copied: rsync's patterns, the first that matches decides; and a list of
 * names. Pure.
 *
 *   *.o        any name that ends so, at any depth      build/   directories only
 *   /a         only at the top of what is copied        a/b      "b" in an "a", at any depth
 *   *  ?  [a-z]  do not match "/"; "**" does; "\" takes the next character as it is
 *   a/ and three stars: the directory "a" and all that is in it
 *
 * What is in a directory that is left out is not looked at. */
struct filter_rule {
    char *pattern;
    bool include;
};

/* An empty filter is all zero, and takes every name. */
struct filter {
    struct filter_rule *rules;
    size_t rule_count;
    char **names; /* of filter_name, sorted by filter_ready */
    size_t name_count;
    bool *met;      /* of each name: filter_takes was asked for it */
    bool has_names; /* then what is not among them is left out */
};

/* Appends a rule. Copies the pattern. */
void filter_add(struct filter *f, const char *pattern, bool include);
/* Adds a path below the top to the list of names. A directory includes its contents. A leading "./"
 * or "/" and a trailing "/" are ignored. */
void filter_name(struct filter *f, const char *path);
/* Once, after the last filter_name. */
void filter_ready(struct filter *f);
void filter_release(struct filter *f);

/* ---- a run ---- */

enum {
    COPY_AT_ONCE = 256, /* files; 1,024 were no faster */
    COPY_AT_ONCE_MAX = 1024,
};

struct copy_options {
    bool is_sync; /* `cairn sync`: one source, whose safeguards are judged first (survey.c) */
    bool deletes; /* sync --delete: remove what the source lacks, replace names of another type */
    bool dry_run, checksum, verify, ignore_existing, update, delete_excluded, verbose, quiet;
    bool is_json; /* standard output is for that alone */
    unsigned at_once;
    uint64_t bytes_per_second; /* 0 = no limit */
    uint64_t max_delete;       /* COPY_HALF = not more than half of the target */
    struct filter filter;
};
#define COPY_HALF UINT64_MAX

/* A name in a directory; "" = the directory itself. */
struct end {
    bool is_remote;
    char dir[PATH_MAX];
    uint64_t inode; /* of the directory, in a cluster */
    char name[NAME_LENGTH_MAX + 1];
    uint32_t mode; /* 0 = there is nothing */
    uint32_t uid;
    uint64_t there; /* the inode of what is there, in a cluster */
};

/* One name of the command. If the copy must create the directory `to`, it keeps a file with the
 * name `mark` in that directory until the directory is complete. */
struct run_top {
    struct end from, to;
    char mark[TEMPORARY_SIZE]; /* "" = none */
};

/* One command. The caller owns everything in it. */
struct run {
    struct copy_options options;
    struct run_top *tops;
    size_t count;
    const char *source_cluster;      /* if it is not that of the destination; else NULL */
    const char *from_word, *to_word; /* of `sync`, as the user wrote them */
    int stream_from, stream_to;      /* a pipe or device in place of the only top's end; or -1 */
    bool removes;                    /* `cairn rm`: remove each top's `to`; there is no source */
};

/* Call it before connecting, which needs descriptors, too. Says so if their limit is too low for
 * any copy, and returns the exit code. run_copy checks again when the cluster's size is known. */
int run_check_limit(void);
/* Runs the copy, prints progress and failures, and returns the exit code. A signal ends it early;
 * incomplete files are then removed, unless they can be resumed. */
int run_copy(struct blocking_client *b, const struct run *run);
/* From now on SIGINT, SIGTERM and SIGHUP only make run_is_interrupted true, once each. run_copy
 * calls this itself. */
void run_catch_signals(void);
bool run_is_interrupted(void);
/* The number of that signal; 0 = none has come. */
int run_caught_signal(void);

/* ==== By inode: on a client's loop. A function that asks a cluster must run in a task ==== */

/* ---- attributes and listings ---- */

/* The attributes of one name, in the same form for both sides. */
struct entry {
    uint32_t mode; /* with S_IFMT; 0 = nothing is there */
    uint32_t uid, gid, nlink, rdev;
    uint64_t device, inode, size;
    uint64_t stored; /* bytes that take space; less than the size: there may be holes */
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint8_t layout;          /* in the cluster; 0 elsewhere */
    uint8_t may_have_xattrs; /* false: there surely are none */
};

enum entry_attributes { ENTRY_OWNER = 1, ENTRY_MODE = 2, ENTRY_TIMES = 4 };
/* Converts the attributes of a message. */
void cluster_entry(const struct wire_attr *attr, struct entry *ret_entry);

/* The names of a directory. An empty listing is all zero. */
struct names {
    struct listed {
        char *name;
        struct entry entry; /* mode 0: not told with the name */
        int status;         /* not 0: why the entry could not be read */
    } * items;
    size_t count, capacity;
};
/* Copies the name, which has `size` bytes, and the entry. */
void names_add(struct names *n, const char *name, size_t size, const struct entry *entry);
/* The order is that of strcmp. */
void names_sort(struct names *n);
bool names_are_sorted(const struct names *n);
void names_release(struct names *n);

#define XATTR_ACL         "system.posix_acl_access"
#define XATTR_DEFAULT_ACL "system.posix_acl_default"
#define XATTR_NFS4_ACL    "system.nfs4_acl"
#define XATTR_CAPABILITY  "security.capability"

/* A set of extended attributes. ACLs are among them, in the kernel's binary form. */
struct xattrs {
    struct xattr {
        char *name;
        struct slice value; /* in the same block as the name */
    } * items;
    unsigned count, capacity;
    bool lacks_nfs4_acl; /* one was skipped that says more than a mode can */
};
const struct xattr *xattrs_find(const struct xattrs *x, const char *name); /* or NULL */
void xattrs_release(struct xattrs *x);

/* ---- a cluster as a side ---- */

struct side_ops;

/* The caller owns the struct, and only reads its fields. */
struct side {
    const struct side_ops *ops;
    struct tasks *tasks;
    bool is_root;          /* may give files away, make devices, keep all attributes */
    bool is_settling;      /* new files are durable only after `settle`; else after `finish` */
    struct client *client; /* a cluster */
    const struct client_caller *who; /* the user that runs the copy */
    struct list open_dirs;           /* this machine: the one used longest ago first */
    unsigned open_count, open_max;
};

/* The side borrows the tasks, the client and the credentials for as long as it is used. */
void side_cluster_init(struct side *side, struct tasks *tasks, struct client *client,
                       const struct client_caller *who);
/* In a task: makes a side for another cluster, with the loop, the tasks and the user of `like`.
 * side_cluster_disconnect ends it, and accepts a side that is all zero. */
int side_cluster_connect(struct side *side, const struct side *like,
                         const struct client_options *options, struct err_text *why);
void side_cluster_disconnect(struct side *side);
/* Only in a cluster: sends a request to the leader, and appends the reply's body to `out`, which
 * may be NULL. */
int side_cluster_call(struct side *side, struct wire_message message, struct bytes *out);
/* The bytes and files below a directory; all zero after an error. */
struct client_usage side_cluster_usage(struct side *side, uint64_t inode);

/* ---- names and attributes. A name is a single one, and no link is followed ---- */

/* The attributes of any inode. -ERR_NO_ENTRY if it is gone. */
int inodes_stat(struct side *side, uint64_t inode, struct entry *ret_entry);
int inodes_look(struct side *side, uint64_t dir, const char *name, struct entry *ret_entry);
/* Fills an empty listing, and sorts it. The caller releases it, also after an error. */
int inodes_list(struct side *side, uint64_t dir, struct names *ret_names);
/* Creates a directory, a symbolic link to `text`, or a special file. A directory is open only to
 * its owner at first. -ERR_EXISTS: the name is taken. */
int inodes_make(struct side *side, uint64_t dir, const char *name, const struct entry *like,
                struct slice text, struct entry *ret_made);
/* Creates a hard link. */
int inodes_link(struct side *side, uint64_t dir, const char *name, uint64_t inode);
/* `flags`: enum rename_flags. */
int inodes_rename(struct side *side, uint64_t dir, const char *name, uint64_t new_dir,
                  const char *new_name, uint32_t flags);
int inodes_remove(struct side *side, uint64_t dir, const char *name, bool is_dir);
/* Appends the target of a symbolic link to `text`. */
int inodes_read_link(struct side *side, uint64_t inode, struct bytes *text);
/* Sets the attributes `what` (enum entry_attributes) to those of `as`. `entry` is the inode's,
 * before and after. */
int inodes_set(struct side *side, uint64_t inode, struct entry *entry, const struct entry *as,
               unsigned what);
/* The caller releases the set, also after an error. */
int inodes_xattrs(struct side *side, uint64_t inode, struct xattrs *ret_xattrs);
/* A value without data removes the attribute. */
int inodes_set_xattr(struct side *side, uint64_t inode, const char *name, struct slice value);

/* What the quotas of a directory leave. */
struct side_room {
    uint64_t quota; /* identifies the nearest quota; 0 = none */
    uint64_t bytes, files;
};
int inodes_room(struct side *side, uint64_t dir, struct side_room *ret_room);

/* ---- file contents ---- */

enum {
    SIDE_PIECE = 1 << 20, /* bytes of one read or write */
};

/* An open file. The caller ends it with inodes_close. */
struct side_file {
    struct side *side;
    uint64_t inode, end; /* end: behind the last byte that was written */
    int fd;              /* this machine */
    uint64_t device;
    struct client_handle *handle; /* a cluster */
    bool has_quota;
    bool is_unclean;     /* see inodes_resize */
    struct entry opened; /* its attributes when it was opened */
    unsigned reads;      /* of one piece each */
    bool is_unread;      /* one of them failed */
    bool is_cloned;      /* it was the source of a clone */
};

/* These open a file for reading, open it also for writing, and create it. `layout`: how the cluster
 * shall keep the file; 0 = as the directory says. */
int inodes_open(struct side *side, uint64_t inode, struct side_file **ret_file);
int inodes_edit(struct side *side, uint64_t inode, struct side_file **ret_file);
int inodes_create(struct side *side, uint64_t dir, const char *name, uint8_t layout,
                  struct side_file **ret_file);
void inodes_close(struct side_file *f);
/* Makes a small, durable file with the size and attributes of `like`, in one step (client_put).
 * `layout`: of the file that it replaces; 0 = none. */
int inodes_put(struct side *side, uint64_t dir, const char *name, uint8_t layout,
               const struct entry *like, struct buf *data, struct entry *ret_made);
/* Lets the empty file `to` share as many chunks of `from` as the cluster allows; to->end says how
 * far. Both are of one side. */
void inodes_clone(struct side_file *from, struct side_file *to);

/* Reads up to SIDE_PIECE bytes; fewer only at the end of the file. */
int inodes_read(struct side_file *f, uint64_t offset, size_t size, struct buf *into,
                size_t *ret_size);
/* Finds the next range with data at or behind `offset`. *ret_begin is `size` if none is left. */
int inodes_next_data(struct side_file *f, uint64_t offset, uint64_t size, uint64_t *ret_begin,
                     uint64_t *ret_end);
/* As client_hashes. */
int inodes_hashes(struct side_file *f, uint64_t offset, struct span_hashes *ret_hashes,
                  uint64_t *ret_next);
/* After inodes_edit, call this before inodes_hashes or a write, even if the size stays. It shuts
 * out what a killed writer has left uncommitted (D9). */
int inodes_resize(struct side_file *f, uint64_t size);
int inodes_write(struct side_file *f, uint64_t offset, struct buf *take_block, size_t size);
/* Call it after the last write. It extends the file to `size`, and makes the data durable. */
int inodes_finish(struct side_file *f, uint64_t size);

/* ---- making one file equal to another ---- */

/* The source was written to while it was read. */
#define COPY_CHANGED (-ERR_STALE)
/* The copy has other bytes than its source. */
#define COPY_DIFFERS (-ERR_CONFIG)

/* The progress of a copy. */
struct copy_counts {
    uint64_t files_found, files_done; /* with links and devices; done: failed ones, too */
    uint64_t bytes_found, bytes_done; /* of the files that are copied */
    uint64_t copied, linked, unchanged, removed, failed, differ;
    uint64_t copied_bytes;
    uint64_t kept;            /* names that only the target has, in a sync that deletes nothing */
    uint64_t acls_left_out;   /* of NFS 4 */
    uint64_t classes_changed; /* replaced files that could not keep their class of disks */
    bool is_listing;          /* more may be found */
};

/* What the tasks of one copy share: the rate limit, the bytes under way, the counts, and the error
 * that has stopped the copy. */
struct bulk_copy;
/* Such a copy prints nothing. It borrows the tasks. `bytes_per_second`: 0 = no limit. */
struct bulk_copy *copy_create(struct tasks *tasks, uint64_t bytes_per_second);
/* No task may use the copy any more. */
void copy_destroy(struct bulk_copy *c);
/* Valid as long as the copy. patch_range adds to bytes_done; the caller keeps the other counts. */
struct copy_counts *copy_progress(struct bulk_copy *c);
/* Stops the copy: no new work begins, and patches fail with `status` soon. The first status is
 * kept, and copy_stopped_by returns it; 0 = the copy continues. */
void copy_stop(struct bulk_copy *c, int status);
int copy_stopped_by(const struct bulk_copy *c);

/* Two open files that are to become equal. `to` must have the size already. */
struct patch {
    struct bulk_copy *c;
    struct side_file *from, *to;
    uint64_t size;
    bool is_dense;      /* the source seems to have no holes */
    bool is_empty;      /* `to` is one hole */
    bool minds_holes;   /* holes and written zeros count as different */
    bool repairs;       /* a span that `to` cannot read is sent whole */
    bool only_compares; /* nothing is written; COPY_DIFFERS if the bytes differ */
    uint64_t reached;   /* result: the range is done up to here */
    uint64_t synced_ms;
};
/* Makes the bytes from `at`, a multiple of CHUNK_SIZE, up to `end` equal. Only the pieces whose
 * hashes differ are sent. from->is_unread says whether an error is the source's. */
int patch_range(struct patch *p, uint64_t at, uint64_t end);
/* True if one of the blocks is all zeros. */
bool patch_has_zeros(const uint8_t *data, size_t size);
/* Reads 1 to SIDE_PIECE bytes into a new buffer, within the window and the rate limit. */
int patch_read(struct bulk_copy *c, struct side_file *from, uint64_t at, size_t size,
               struct buf **ret_block);
/* The same without these limits. The caller gets a reference, or NULL if all are zero.
 * COPY_CHANGED: the source has become shorter. */
int copy_read_piece(struct side_file *from, uint64_t at, size_t size, struct buf **ret_block);
/* Gives the inode `had` the owner, mode, exact times and extended attributes of `wanted`. `file`:
 * that of `had`, if it is open; else NULL. */
int copy_inode_attributes(struct bulk_copy *c, struct side *from, const struct entry *wanted,
                          struct side *to, const struct entry *had, struct side_file *file);

/* ---- showing progress ---- */

enum {
    REPORT_SAMPLES = 32, /* of a second each: a rate over less jumps with every large file */
    REPORT_SIZE = 512,
};

struct report_rate {
    struct {
        uint64_t at_ms, bytes, files;
    } samples[REPORT_SAMPLES];
    unsigned count;
};
/* Records the counts for the rate. Keeps at most one sample a second. */
void report_sample(struct report_rate *rate, const struct copy_counts *counts, uint64_t now_ms);
/* " 61%  130.9/214.6 GiB  684.0 MiB/s  2m05s left  78,120/128,412 files  1 failed", without what
 * does not fit into `width` columns. While names are still being found there is no share and no
 * time left. */
void report_progress(const struct copy_counts *counts, const struct report_rate *rate,
                     uint64_t now_ms, unsigned width, char ret_text[REPORT_SIZE]);
/* Shows the line on standard error, over the last one on a terminal; "" takes it away. */
void report_show(const char *progress);
/* Prints a permanent line there, after clearing the progress line. */
void report_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* The same for a line of a list, which goes to standard output. */
void report_item(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
