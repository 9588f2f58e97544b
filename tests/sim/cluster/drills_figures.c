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

static void an_export_keeps_its_rule(void)
{
    insist(GOOD, "storage set cairn:/d --cold 4+2");
    insist(GOOD, "client add tenant --only /d --print-key");
    EXPECT(has_code("d", "4+2") && check_metadata());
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
    insist(GOOD, "storage set cairn:/d --replicas 3 -r --wait");
    insist(GOOD, "storage set cairn:/d --cold none --force --wait");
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

static uint64_t figure(const char *section, const char *name)
{
    json_t *status = ask("status");
    uint64_t number = number_of(json_object_get(status, section), name);
    json_decref(status);
    return number;
}

/* What the simulated disks hold. */
static uint64_t on_disks(void)
{
    uint64_t bytes = 0;
    world_sleep_us(MINUTE); /* for deletes and heartbeats */
    for (unsigned i = 0; i < site.server_count; i++)
        for (const struct drive *d = site.servers[i]->drives;
             d < site.servers[i]->drives + DRIVES_MAX; d++)
            bytes += d->disk ? d->disk->used_pages * BLOCK_SIZE : 0;
    return bytes;
}

static uint64_t df_used(void)
{
    return figure("room", "total_bytes") - figure("room", "free_bytes");
}

static uint64_t df_free(const char *directory)
{
    struct call *statfs = CALL(statfs, .inode = inode_of(directory));
    must_call(statfs);
    return statfs->size;
}

static void expect_near(const char *what, uint64_t said, uint64_t truth)
{
    if (said > truth + truth / 20 || said < truth - truth / 20)
        world_fail("%s: %llu bytes, but %llu on the disks", what, (unsigned long long)said,
                   (unsigned long long)truth);
}

/* Half of each block is zero. */
static void put_compressible(const char *path, uint64_t size)
{
    uint8_t *data = xcalloc(size, 1);
    for (uint64_t at = 0; at < size; at++)
        data[at] = at % BLOCK_SIZE < BLOCK_SIZE / 2 ? (uint8_t)world_below(256) : 0;
    files_write(site.admin, "/tmp/source", slice_of(data, size));
    insist(GOOD, "cp /tmp/source cairn:/%s", path);
    free(data);
}

/* E18: of a plain, a compressed and a truncated cold file. */
static void space_is_that_of_the_disks(void)
{
    (void)sample_put("first", 2 * MIB);
    (void)on_disks();
    uint64_t used = df_used();
    struct sample cut = sample_put("d/cut", 16 * MIB);
    (void)sample_put("d/plain", 12 * MIB);
    put_compressible("d/text", 16 * MIB);
    insist(GOOD, "storage set cairn:/d --cold 4+2 --after 0 --compress --wait");
    struct handle handle = sample_open(&cut, OPEN_WRITE);
    must_call(CALL(truncate, .handle = handle, .offset = 4 * MIB));
    sample_close(handle);
    insist(GOOD, "storage set cairn:/d --cold 4+2 --wait");

    uint64_t full = on_disks(), free_bytes = df_free("d");
    insist(GOOD, "rm cairn:/d/cut cairn:/d/plain cairn:/d/text");
    uint64_t parts = figure("cold", "part_bytes"), trash = figure("trash", "bytes");
    uint64_t gained = df_free("d") - free_bytes;
    EXPECT(df_used() < used + MIB && check_metadata());
    insist(GOOD, "trash restore cairn:/d");
    uint64_t more_used = df_used() - used;
    insist(GOOD, "rm cairn:/d/cut cairn:/d/plain cairn:/d/text");
    insist(GOOD, "trash purge cairn:/ --yes");
    uint64_t truth = full - on_disks();
    EXPECT(truth < 42 * MIB);
    expect_near("used space", more_used * site.replicas, truth);
    expect_near("cold parts", parts, truth);
    expect_near("the trash", trash, truth);
    expect_near("space freed by the trash", gained, df_free("d") - free_bytes);
}

/* E18: the parts are in the default class, and the replicas were not. */
static void the_trash_frees_the_class_of_the_parts(void)
{
    make_directory("e");
    insist(GOOD, "storage set cairn:/d --disks ssd");
    (void)sample_put("d/f", 8 * MIB);
    cool_all();
    (void)on_disks();
    uint64_t fast = df_free("d"), slow = df_free("e");
    insist(GOOD, "rm cairn:/d/f");
    EXPECT(df_free("d") < fast + MIB && df_free("e") > slow + 3 * MIB && check_metadata());
    insist(GOOD, "trash restore cairn:/d/f");
    EXPECT(df_free("e") < slow + MIB && check_metadata());
}

/* Each of the two servers has one SSD, and the root asks for three replicas. */
static void a_class_that_takes_no_file(void)
{
    EXPECT(!strstr(SAID("status"), "replicas need"));
    insist(GOOD, "storage set cairn:/ --replicas 3 --force");
    EXPECT(strstr(SAID("status"), " 0 B free of 0 B, for files with 3 replicas on ssd"));
    EXPECT(strstr(SAID("status"), "3 replicas need"));
}

/* The percentage before these words of health. */
static unsigned share_before(const char *words)
{
    AWAIT(health_says(words));
    world_sleep_us(10 * SECOND);
    const char *text = SAID("health"), *at = strstr(text, words);
    EXPECT(at);
    while (at > text && at[-1] != ' ')
        at--;
    return (unsigned)strtoul(at, NULL, 10);
}

/* Of two servers each has all files with two replicas. Four replicas keep two copies. */
static void risk_is_weighed_by_bytes(void)
{
    make_directory("e");
    insist(GOOD, "storage set cairn:/e --replicas 4 --force");
    for (unsigned i = 0; i < 40; i++) {
        char path[NAME_SIZE];
        (void)snprintf(path, sizeof path, "%s/%u", i < 36 ? "d" : "e", i);
        (void)sample_put(path, MIB / 8);
    }
    world_sleep_us(MINUTE);
    server_leaves(site.servers[1]);
    unsigned percent = share_before(" % of the data has one copy left");
    EXPECT(percent >= 88 && percent <= 92);
}

/* Three parts of one chunk have a bad block in the same row. */
static void lost_counts_chunks(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct places parts = parts_of(s.inode);
    for (unsigned i = 0; i < 3; i++)
        spoil_block(&parts.at[i], 3);
    EXPECT(CAIRN("scrub --wait") != EXIT_GOOD);
    world_sleep_us(MINUTE);
    EXPECT(figure("replicas", "lost_chunks") == 1 && health_says("1 chunk has bytes"));
}

static void the_scrub_repairs_a_part(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct places parts = parts_of(s.inode);
    spoil_block(&parts.at[1], 3);
    spoil_block(&parts.at[1], 9);
    EXPECT(strstr(SAID("scrub --wait"),
                  "blocks repaired 2, lost 0; chunks unusable 0, not repaired 0"));
    EXPECT(!strstr(SAID("scrub --wait"), "repaired"));
    sample_check(&s);
}

const struct drill figure_drills[] = {
    DRILL(a_restore_brings_rules_back, 3, 2, 2),
    DRILL(the_trash_keeps_rules, 3, 2, 2),
    DRILL(an_export_keeps_its_rule, 3, 2, 2),
    DRILL(diff_lists_real_changes, 3, 2, 2),
    DRILL(a_restore_parts_new_links, 3, 2, 2),
    DRILL(space_is_that_of_the_disks, 3, 2, 2),
    DRILL(the_trash_frees_the_class_of_the_parts, 3, 3, 2, .second_class = CLASS_SSD),
    DRILL(a_class_that_takes_no_file, 2, 3, 2, .second_class = CLASS_SSD),
    DRILL(risk_is_weighed_by_bytes, 2, 2, 2),
    DRILL(lost_counts_chunks, 3, 2, 2),
    DRILL(the_scrub_repairs_a_part, 3, 2, 2),
    {NULL, NULL, {0}},
};
