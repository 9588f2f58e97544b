/* The steps of the drills with small files. Ranges of files end before `end`. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_DRILLS_BUNDLES_H
#define CAIRN_TESTS_SIM_CLUSTER_DRILLS_BUNDLES_H

#include "tests/sim/cluster/drill.h"

/* Through a mount, so each has a chunk of its own. The second makes them in cairn:/d. */
struct sample *make_files_in(const char *directory, unsigned count, uint64_t size);
struct sample *make_files(unsigned count, uint64_t size);
void await_packed(const struct sample *all, unsigned count);
/* Turns the packer on until these files are packed. */
void pack_files(const struct sample *all, unsigned count);
void check_files(const struct sample *all, unsigned first, unsigned end);
void remove_files(const struct sample *all, unsigned first, unsigned end);
void purge_trash(void);
/* A new leader scans the inodes after a minute, and not only after an hour. */
void make_leader_scan(void);
/* The inode number in the id of the file's first chunk, or of its bundle. */
uint64_t home_of(const struct sample *s);
/* The replicas of the bundle itself, without those of its table of contents. */
struct places bundle_replicas(uint64_t bundle);

#endif
