/* The walk of `cairn snapshot restore` and `diff`. The leader compares and changes; this side keeps
 * the order and the hard links. One thread. */
#ifndef CAIRN_TOOLS_SNAPSHOT_PUT_BACK_H
#define CAIRN_TOOLS_SNAPSHOT_PUT_BACK_H

#include "admin/requests/admin.h"

struct put_back {
    struct blocking_client *admin;
    uint64_t snapshot, dir; /* its number, and the directory of which it was taken */
    const char *dir_path;   /* "" for the root */
    const char *below;      /* what is put back: "" or "/a/b", from that directory */
    bool changes, lists;    /* it puts back; it prints each difference on standard output */
    bool is_json;           /* it lists a JSON object on each line, because a list has no limit */
    bool is_undo;           /* the path may be missing in the snapshot, and is then removed */
    bool wants_dir;         /* it was named with a slash at its end */
    bool minds_no_exports;  /* it does not say that the exports below stay as they are */
    bool keeps_storage;     /* in a failover, in which the leader keeps the present cold rules */
    /* If it is set, the walk reports nothing. It appends a record snapshot_dir for each name of the
     * snapshot at which either side has an export that the other lacks. `dir` is the snapshot's
     * export, or 0. */
    struct bytes *misplaced;

    uint64_t added, removed, changed; /* names, since the snapshot */
    uint64_t weakened;                /* changed names that have fewer replicas in the snapshot */
    uint64_t failed;                  /* names that are not as in the snapshot; each was told */
    struct err_text why;
};

/* -ERR_NO_ENTRY if the snapshot lacks the path, -ERR_NOT_DIR if a file is in the way,
 * -ERR_CROSS_DEVICE if it leads into an export. Changes nothing. */
int put_back_check(struct put_back *p);
/* Returns the error that has ended the walk, with p->why. */
int put_back_run(struct put_back *p);

#endif
