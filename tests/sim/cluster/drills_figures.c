/* The drills of what the tools say about an archive: its rules and changes since a snapshot, its
 * space, and its damage. */
#include "config.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/world/files.h"

/* All that the command prints. */
#define SAID(...) run_on(site.admin, HOUR, "cairn " __VA_ARGS__).text

/* "" stands for no code. */
static bool has_code(const char *path, const char *code)
{
    json_t *rows = ask("storage get cairn:/%s", path);
    const char *its = json_string_value(json_object_get(json_array_get(rows, 0), "cold_rule"));
    bool is_so = *code ? its && strncmp(its, code, strlen(code)) == 0 : !its;
    json_decref(rows);
    return is_so;
}

static void roll_back(const char *lines)
{
    EXPECT(strstr(SAID("snapshot diff cairn:/d s"), lines));
    insist(GOOD, "snapshot restore cairn:/d s --yes");
    EXPECT(!strstr(SAID("snapshot diff cairn:/d s"), "/d"));
    EXPECT(has_code("d/a", "4+2") && has_code("d/b", "") && check_metadata());
}

static void a_restore_brings_rules_back(void)
{
    insist(GOOD, "mkdir cairn:/d/a cairn:/d/b");
    struct sample s = sample_put("d/a/f", 2 * MIB);
    insist(GOOD, "storage set cairn:/d/a --cold 4+2 --after 0 --wait");
    insist(GOOD, "snapshot create cairn:/d s");
    insist(GOOD, "storage set cairn:/d/a --cold 2+2 --force --wait");
    roll_back("changed /d/a/");
    insist(GOOD, "storage set cairn:/d/b --cold 4+2 --wait");
    roll_back("changed /d/b/");
    world_sleep_us(HOUR + 5 * MINUTE); /* for the reconciler's next pass */
    EXPECT(parts_of(s.inode).count == 6);
    insist(GOOD, "rm -r cairn:/d/a");
    insist(GOOD, "trash purge cairn:/ --yes");
    roll_back("removed /d/a/");
    insist(GOOD, "snapshot rm cairn:/d s --yes");
    expect_sound();
}

/* The second time, a program has made the directories again. */
static void the_trash_keeps_rules(void)
{
    insist(GOOD, "mkdir cairn:/d/a cairn:/d/a/b cairn:/d/other");
    (void)sample_put("d/a/b/f", 100);
    insist(GOOD, "storage set cairn:/d/a --cold 4+2 --wait");
    for (unsigned round = 0; round < 2; round++) {
        insist(GOOD, "rm -r cairn:/d/a");
        if (round == 1)
            insist(GOOD, "mkdir cairn:/d/a cairn:/d/a/b");
        insist(GOOD, "trash restore cairn:/d/a");
        EXPECT(has_code("d/a", "4+2") && has_code("d/a/b/f", "4+2"));
    }
    (void)sample_put("d/a/g", 100);
    insist(GOOD, "rm -r cairn:/d/a");
    insist(GOOD, "trash restore cairn:/d/a/g --to cairn:/d/other");
    EXPECT(has_code("d/other", "") && check_metadata());
}

static void diff_lists_real_changes(void)
{
    make_directory("backup");
    struct sample kept = sample_put("d/kept", 2 * MIB), other = sample_put("d/other", 2 * MIB);
    world_sleep_us(MINUTE);
    insist(GOOD, "snapshot create cairn:/d s");
    must_call(CALL(link, .other = kept.inode, .inode = inode_of("backup"), .name = "kept"));
    cool_all();
    EXPECT(strcmp(SAID("snapshot diff cairn:/d s"), "changed /d/\n") == 0); /* its new rule */
    insist(GOOD, "snapshot restore cairn:/d s --yes");
    EXPECT(inode_of("d/kept") == kept.inode);
    must_call(CALL(unlink, .inode = inode_of("backup"), .name = "kept"));

    struct call *before = CALL(lookup, .inode = inode_of("d"), .name = "other");
    must_call(before);
    sample_store(&other, 0, 1);
    must_call(CALL(setattr, .inode = other.inode,
                   .set = {.valid = SETATTR_MTIME, .mtime_ns = before->attr.mtime_ns}));
    insist(GOOD, "storage set cairn:/d --cold none --force --wait");
    insist(GOOD, "storage set cairn:/d --replicas 3 -r --wait");
    EXPECT(strstr(SAID("snapshot diff cairn:/d s"), "storage /d/kept"));
    EXPECT(strstr(SAID("snapshot diff cairn:/d s"), "changed /d/other"));
    EXPECT(check_metadata());
}

/* Two files that were equal have become one. */
static void a_restore_parts_new_links(void)
{
    struct sample a = sample_create("d/a", 0), b = sample_create("d/b", 0);
    must_call(CALL(setattr, .inode = a.inode, .set = {.valid = SETATTR_MTIME, .mtime_ns = 1}));
    must_call(CALL(setattr, .inode = b.inode, .set = {.valid = SETATTR_MTIME, .mtime_ns = 1}));
    insist(GOOD, "snapshot create cairn:/d s");
    must_call(CALL(unlink, .inode = inode_of("d"), .name = "b"));
    must_call(CALL(link, .other = a.inode, .inode = inode_of("d"), .name = "b"));
    insist(GOOD, "snapshot restore cairn:/d s --yes");
    EXPECT(inode_of("d/a") != inode_of("d/b"));
    EXPECT(!strstr(SAID("snapshot diff cairn:/d s"), "/d"));
}

const struct drill figure_drills[] = {
    DRILL(a_restore_brings_rules_back, 3, 2, 2),
    DRILL(the_trash_keeps_rules, 3, 2, 2),
    DRILL(diff_lists_real_changes, 3, 2, 2),
    DRILL(a_restore_parts_new_links, 3, 2, 2),
    {NULL, NULL, {0}},
};
