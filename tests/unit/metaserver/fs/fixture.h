/* A state machine to test: applies requests as the leader would. */
#ifndef CAIRN_TESTS_FS_FIXTURE_H
#define CAIRN_TESTS_FS_FIXTURE_H

#include <stdlib.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "metaserver/fs/fs.h"
#include "tests/lib/tap.h"

struct machine {
    struct fs *fs;
    struct fs_view *view;
    uint64_t index, term;
    int64_t now_ns;
    struct bytes envelope, body, out;
    struct slice holders;
    uint64_t victim, private_from;
    struct fs_result result;
    uint64_t session, sequence;
};

void machine_start(struct machine *m, struct kv *take_kv);
/* A cluster of 1 copy, 8 shards and one session. Its trash is off. */
void machine_init_cluster(struct machine *m);
void machine_init_with_trash(struct machine *m); /* with the default trash */
void machine_stop(struct machine *m);
void machine_check(struct machine *m);
/* The same after a restore. Also checks the tables that rows.tbl says are emptied. */
void machine_check_restored(struct machine *m);
/* The next log entry; returns its recorded status. */
int machine_apply(struct machine *m, uint16_t code);
int machine_query(struct machine *m, uint16_t code);
struct wire_caller caller_of(struct machine *m, uint32_t uid, uint32_t gid);
/* An entry that the caller makes; its inode. */
uint64_t machine_make(struct machine *m, struct wire_caller caller, uint64_t parent,
                      const char *name, uint32_t mode);
/* Rows of both states are equal. */
void expect_same_rows(struct kv *a, struct kv *b);
struct kv *lmdb_in_new_dir(char ret_dir[64]);
void remove_dir(const char *dir);

/* Requests are written as their first fields, so that a test reads as a story. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
#define APPLY(m, name, ...)                                                                 \
    (bytes_clear(&(m)->body), encode_##name(&(m)->body, &(struct msg_##name){__VA_ARGS__}), \
     machine_apply(m, MSG_##name))
#define ASK(m, name, ...)                                                                   \
    (bytes_clear(&(m)->body), encode_##name(&(m)->body, &(struct msg_##name){__VA_ARGS__}), \
     machine_query(m, MSG_##name))
#define S(text) slice_str(text)

extern CU_TestInfo acl_tests[], block_tests[], check_tests[], class_tests[], cold_tests[],
    client_tests[], copies_tests[], layout_job_walk_tests[], damage_tests[], flip_tests[],
    lmdb_tests[], dead_tests[], job_tests[], drain_tests[], dump_tests[], inode_row_tests[],
    leftover_tests[], level_tests[], lock_tests[], many_tests[], operation_tests[], put_tests[],
    quota_tests[], restore_tests[], snap_dir_tests[], snapshot_tests[], space_tests[],
    state_tests[], sums_tests[], sweep_tests[], trash_tests[], xattr_tests[], unflushed_tests[],
    owner_tests[], audit_tests[], migrate_tests[];

#endif
