/* The list of snapshots says what a removal frees, and a path never means another directory. */
#include <stdlib.h>
#include <string.h>

#include "tests/unit/tools/test_tools.h"
#include "admin/report/snapshots.h"

#include "common/base/banned.h"

static struct msg_snapshot_list_r sample(struct bytes *out)
{
    struct rec_snapshot_dir dirs[] = {
        {.dir = 5, .path = slice_str("/home"), .daily = 7},
        {.dir = 6, .path = slice_str("/twice")},
        {.dir = 7, .path = slice_str("/twice")},
    };
    struct rec_snapshot_info all[] = {
        {.dir = 5, .name = slice_str("old"), .held_bytes = 100},
        {.dir = 6, .name = slice_str("\033other"), .held_bytes = 7},
        {.dir = 5,
         .name = slice_str("new"),
         .time_ns = 4000000,
         .held_bytes = 20,
         .is_scheduled = 1},
    };
    struct msg_snapshot_list_r list = {.dirs = {.count = 3, .items = dirs},
                                       .snapshots = {.count = 3, .items = all}};
    encode_snapshot_list_r(out, &list);
    CU_ASSERT_EQUAL(decode_snapshot_list_r(bytes_slice(out), &list), 0);
    return list;
}

static void held_bytes_add_up_by_directory(void)
{
    struct bytes bytes = {0};
    struct msg_snapshot_list_r list = sample(&bytes);
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    snapshots_print(out, &list, 0);
    (void)fclose(out);
    CU_ASSERT_PTR_NOT_NULL(strstr(text, "/home   keeps 0 hourly, 7 daily"));
    CU_ASSERT_PTR_NOT_NULL(strstr(text, " 20 B       120 B  new\n"));
    CU_ASSERT_PTR_NOT_NULL(strstr(text, " 7 B         7 B  \\x1bother\n"));
    json_t *dirs = snapshot_dirs_json(&list, 9000000), *one = snapshots_json(&list, 6);
    CU_ASSERT_EQUAL(json_integer_value(json_object_get(json_array_get(dirs, 0), "held_bytes")),
                    120);
    CU_ASSERT_EQUAL(json_array_size(json_object_get(one, "snapshots")), 1);
    CU_ASSERT_EQUAL(json_array_size(json_object_get(one, "schedules")), 0);
    CU_ASSERT_EQUAL(snapshots_newest_ms(&list, 5, 9000000), 5);
    CU_ASSERT_EQUAL(snapshots_newest_ms(&list, 6, 9000000), 9);
    json_decref(dirs);
    json_decref(one);
    free(text);
    bytes_release(&bytes);
}

static void the_inode_counts_before_the_listed_path(void)
{
    struct bytes bytes = {0};
    struct msg_snapshot_list_r list = sample(&bytes);
    CU_ASSERT_EQUAL(snapshots_find_dir(&list, "/home", 7), 7);
    CU_ASSERT_EQUAL(snapshots_find_dir(&list, "/home", 0), 5);
    CU_ASSERT_EQUAL(snapshots_find_dir(&list, "/twice", 0), 0);
    CU_ASSERT_EQUAL(snapshots_find_dir(&list, "/else", 9), 0);
    bytes_release(&bytes);
}

CU_TestInfo tests_snapshots[] = {
    {"held_bytes_add_up_by_directory", held_bytes_add_up_by_directory},
    {"the_inode_counts_before_the_listed_path", the_inode_counts_before_the_listed_path},
    CU_TEST_INFO_NULL};
