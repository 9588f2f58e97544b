/* L90: a mount may send the writes of a lost session again only if the file's attributes prove that
 * it overwrites nothing newer. */
#include <stdio.h>

#include "client/pure/resend_base.h"
#include "tests/unit/client/test_client.h"

constexpr uint64_t INDEX = 100;
constexpr uint64_t SIZE = 5000;
constexpr uint32_t GENERATION = 3;
constexpr uint32_t PROMOTION = 2;

/* Each field is a difference from an unchanged file that the mount has overwritten at offset 0. */
struct change {
    const char *name;
    uint64_t first_offset;
    int size_by, mtime_by;
    bool is_newer; /* its data_version */
    bool is_renewed, is_removed, is_promoted;
    bool had_no_name, had_open_commit, has_no_base;
    bool holds;
};

static const struct change changes[] = {
    {"unchanged", .holds = true},
    {"only its time was set", .mtime_by = 1, .holds = true},
    {"no base", .has_no_base = true},
    {"another site has taken over", .is_promoted = true},
    {"removed", .is_removed = true},
    {"removed, and an append", .is_removed = true, .first_offset = SIZE},
    {"had no name before", .had_no_name = true, .is_removed = true, .holds = true},
    {"newer, and looks the same", .is_newer = true, .holds = true},
    {"its own commit", .is_newer = true, .size_by = 1, .mtime_by = 1, .had_open_commit = true,
     .holds = true},
    {"grown without a commit", .is_newer = true, .size_by = 1},
    {"a new time without a commit", .is_newer = true, .mtime_by = 1},
    {"perhaps overwritten", .is_newer = true, .is_renewed = true},
    {"perhaps overwritten, and its own commit", .is_newer = true, .is_renewed = true,
     .had_open_commit = true},
    {"perhaps overwritten in the last byte", .is_newer = true, .is_renewed = true,
     .first_offset = SIZE - 1},
    {"perhaps overwritten, but an append", .is_newer = true, .is_renewed = true,
     .first_offset = SIZE, .holds = true},
    {"grown by another host", .is_newer = true, .is_renewed = true, .size_by = 1,
     .first_offset = SIZE + 1},
    {"truncated by another host", .is_newer = true, .is_renewed = true, .size_by = -1,
     .first_offset = SIZE},
    {"written by another host", .is_newer = true, .is_renewed = true, .mtime_by = 1,
     .first_offset = SIZE},
    {"its own commit, or another host", .is_newer = true, .is_renewed = true, .size_by = 1,
     .first_offset = SIZE + 1, .had_open_commit = true},
};

static bool holds(const struct change *change)
{
    const struct resend_base base = {.index = change->has_no_base ? 0 : INDEX,
                                     .size = SIZE,
                                     .generation = GENERATION,
                                     .promotion = PROMOTION,
                                     .has_name = !change->had_no_name,
                                     .may_have_committed = change->had_open_commit};
    const struct wire_attr now = {.data_version = change->is_newer ? INDEX + 1 : INDEX,
                                  .size = (uint64_t)((int64_t)SIZE + change->size_by),
                                  .mtime_ns = change->mtime_by,
                                  .chunk_generation = GENERATION + change->is_renewed,
                                  .nlink = change->is_removed ? 0 : 1};
    return resend_base_holds(&base, &now, PROMOTION + change->is_promoted, change->first_offset);
}

static void only_an_unchanged_base_holds(void)
{
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (holds(&changes[i]) == changes[i].holds)
            continue;
        printf("# %s\n", changes[i].name);
        CU_FAIL("wrong verdict");
    }
}

CU_TestInfo tests_resend_base[] = {
    {"only_an_unchanged_base_holds", only_an_unchanged_base_holds},
    CU_TEST_INFO_NULL,
};
