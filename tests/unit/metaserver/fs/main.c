/* The unit tests of metaserver/fs. */
#include "tests/unit/metaserver/fs/fixture.h"

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {{"fs/blocks", NULL, NULL, NULL, NULL, block_tests},
                             {"fs/classes", NULL, NULL, NULL, NULL, class_tests},
                             {"fs/places", NULL, NULL, NULL, NULL, cold_tests},
                             {"fs/clients", NULL, NULL, NULL, NULL, client_tests},
                             {"fs/copies", NULL, NULL, NULL, NULL, copies_tests},
                             {"fs/layout_job_walk", NULL, NULL, NULL, NULL, layout_job_walk_tests},
                             {"fs/inode_row", NULL, NULL, NULL, NULL, inode_row_tests},
                             {"fs/leftover", NULL, NULL, NULL, NULL, leftover_tests},
                             {"fs/level", NULL, NULL, NULL, NULL, level_tests},
                             {"fs/locks", NULL, NULL, NULL, NULL, lock_tests},
                             {"fs/many", NULL, NULL, NULL, NULL, many_tests},
                             {"fs/put", NULL, NULL, NULL, NULL, put_tests},
                             {"fs/unflushed", NULL, NULL, NULL, NULL, unflushed_tests},
                             {"fs/snap_dir", NULL, NULL, NULL, NULL, snap_dir_tests},
                             {"fs/snapshots", NULL, NULL, NULL, NULL, snapshot_tests},
                             {"fs/sweep", NULL, NULL, NULL, NULL, sweep_tests},
                             {"fs/operations", NULL, NULL, NULL, NULL, operation_tests},
                             {"fs/space", NULL, NULL, NULL, NULL, space_tests},
                             {"fs/state", NULL, NULL, NULL, NULL, state_tests},
                             {"fs/sums", NULL, NULL, NULL, NULL, sums_tests},
                             {"fs/quota", NULL, NULL, NULL, NULL, quota_tests},
                             {"fs/owners", NULL, NULL, NULL, NULL, owner_tests},
                             {"fs/audit", NULL, NULL, NULL, NULL, audit_tests},
                             {"fs/check", NULL, NULL, NULL, NULL, check_tests},
                             {"fs/job", NULL, NULL, NULL, NULL, job_tests},
                             {"fs/drains", NULL, NULL, NULL, NULL, drain_tests},
                             {"fs/damage", NULL, NULL, NULL, NULL, damage_tests},
                             {"fs/flips", NULL, NULL, NULL, NULL, flip_tests},
                             {"fs/lmdb", NULL, NULL, NULL, NULL, lmdb_tests},
                             {"fs/dead", NULL, NULL, NULL, NULL, dead_tests},
                             {"fs/restore", NULL, NULL, NULL, NULL, restore_tests},
                             {"fs/migrate", NULL, NULL, NULL, NULL, migrate_tests},
                             {"fs/dump", NULL, NULL, NULL, NULL, dump_tests},
                             {"fs/trash", NULL, NULL, NULL, NULL, trash_tests},
                             {"fs/acl", NULL, NULL, NULL, NULL, acl_tests},
                             {"fs/xattr", NULL, NULL, NULL, NULL, xattr_tests},
                             CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}
