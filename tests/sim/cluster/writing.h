/* Changes files through a mount, and records each change in the model. One thread at a time changes
 * a file. A function that returns bool says whether its calls have succeeded. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_WRITING_H
#define CAIRN_TESTS_SIM_CLUSTER_WRITING_H

#include "tests/sim/cluster/workload.h"

/* A file that a step has open for writing. */
struct writer {
    struct step step;
    struct shelf *shelf;
    struct file *file;
    struct handle handle;
    bool is_rewriting; /* the file was empty after a truncate, so each close syncs it (D60) */
};

/* Creates the file, which must certainly not exist, and opens it. */
bool writer_create(struct writer *w, struct content *c);
/* Opens the file, which must certainly exist. */
bool writer_open(struct writer *w);
/* Closes the file, if it is open. By lot it then syncs the directory. */
bool writer_close(struct writer *w);

/* Writes, punches, reserves or truncates somewhere in the file's windows, by lot. */
bool writer_change(struct writer *w);
bool writer_overwrite(struct writer *w);
/* Writes to an empty file: usually so much that it cools by itself, else so little that it is
 * packed. */
bool writer_fill(struct writer *w);
bool writer_truncate(struct writer *w, uint64_t size);
/* Truncates the file to zero with this setattr, or with this open, which leaves the file open. */
bool writer_empty(struct writer *w, struct call *call);
bool writer_write(struct writer *w, uint64_t offset, uint64_t size);
bool writer_append(struct writer *w);
/* Makes the empty file a clone of a synced one. */
bool writer_clone(struct writer *w, struct handle source, const struct content *of);
/* close(2) of a second descriptor. */
bool writer_flush(struct writer *w);
bool writer_sync(struct writer *w);
/* Overwrites one place again and again, with an fsync each time, as a database does. Then it closes
 * the file, and a backup must notice the last write. */
void writer_sync_series(struct writer *w);
/* Another mount reads the file, just after an append. */
void writer_show(struct writer *w);

/* fsync of the directory. */
bool file_commit(struct step *step, struct shelf *shelf, struct file *f);
bool file_unlink(struct step *step, struct shelf *shelf, struct file *f);
bool file_move(struct step *step, struct shelf *from_shelf, struct file *from,
               struct shelf *to_shelf, struct file *to);
/* `to` must certainly not exist. */
bool file_link(struct step *step, const struct file *from, struct shelf *to_shelf, struct file *to);
/* Restores a file that has just been removed, with `cairn trash restore`. */
void file_restore(struct shelf *shelf, struct file *f);

#endif
