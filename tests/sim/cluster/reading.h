/* Reads files through a mount, and has the model judge all that they show. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_READING_H
#define CAIRN_TESTS_SIM_CLUSTER_READING_H

#include "tests/sim/cluster/workload.h"

/* A file has data only in its windows, so that a large one costs little. */
enum { WINDOW_BYTES = 96 << 10 };
unsigned window_count(const struct content *c);
uint64_t window_start(unsigned window);

/* Reads a file of the directory `dir`. `past` is the view of a snapshot, or NULL for the live file.
 * Returns whether all was read that the file must have. */
bool read_file(struct step *step, uint64_t dir, const struct file *f, const struct view *past);
/* The same for all files of the shelf, and for its listing. */
bool read_shelf(struct step *step, const struct shelf *shelf, uint64_t dir,
                const struct view *past);
/* The inode of the shelf in a snapshot; 0 after an error. */
uint64_t find_in_snapshot(struct step *step, const struct snapshot *snapshot,
                          const struct shelf *shelf);
/* Reads all files of a snapshot that is not being removed. */
bool read_snapshot(struct step *step, const struct snapshot *snapshot);

/* Reads an open file. `sizes` is the view for its length, and `bytes` that for its bytes. Each may
 * be NULL for the live file. Returns the status of a read that has failed, or 0. */
int read_content(struct step *step, struct handle handle, const struct content *c,
                 const struct view *sizes, const struct view *bytes, const char *where);

#endif
