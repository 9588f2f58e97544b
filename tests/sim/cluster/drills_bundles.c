/* The drills in which bundles meet the other mechanisms (docs/internals/hazards.md, "Bundles"). */
#include "config.h"
#include "tests/sim/cluster/drills_bundles.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"

enum { FILES = 32, SIZE = 5 * BLOCK_SIZE + 100, PARTS = 6 };

/* ---- steps ---- */

struct sample *make_files_in(const char *directory, unsigned count, uint64_t size)
{
    struct sample *all = xcalloc(count, sizeof *all);
    char path[NAME_SIZE];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "%s/f%u", directory, i);
        all[i] = sample_create(path, size + i);
    }
    return all;
}

struct sample *make_files(unsigned count, uint64_t size)
{
    return make_files_in("d", count, size);
}

uint64_t home_of(const struct sample *s)
{
    json_t *said = ask("file locate cairn:/%s", s->path);
    const json_t *first = json_array_get(json_object_get(said, "copies"), 0);
    uint64_t number = strtoull(json_string_value(json_object_get(first, "chunk")), NULL, 16);
    json_decref(said);
    return number;
}

void await_packed(const struct sample *all, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        AWAIT(replicas_of(all[i].inode).count == 0);
}

void pack_files(const struct sample *all, unsigned count)
{
    world_sleep_us(5 * SECOND);
    insist(GOOD, "config set pack_after 1s");
    await_packed(all, count);
    insist(GOOD, "config set pack_after forever");
}

void check_files(const struct sample *all, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++)
        sample_check(&all[i]);
}

static void check_copies_in(const struct sample *all, const char *directory)
{
    char path[NAME_SIZE];
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "%s/f%u", directory, i);
        struct sample copy = sample_at(&all[i], path);
        sample_check(&copy);
    }
}

void remove_files(const struct sample *all, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++)
        insist(GOOD, "rm cairn:/%s", all[i].path);
}

static void resize(struct sample *s, uint64_t size)
{
    struct handle handle = sample_open(s, OPEN_WRITE);
    must_call(CALL(truncate, .inode = s->inode, .handle = handle, .offset = size));
    sample_close(handle);
    s->data = xrealloc(s->data, size);
    if (size > s->size)
        memset(s->data + s->size, 0, size - s->size);
    s->size = size;
}

void make_leader_scan(void)
{
    daemon_stop(metaserver(0));
    daemon_start(metaserver(0));
}

void purge_trash(void)
{
    insist(GOOD | EXITS(EXIT_NOT_FOUND), "trash purge cairn:/ --yes");
}

static void expect_nothing_left(void)
{
    insist(GOOD, "rm -r cairn:/d");
    purge_trash();
    AWAIT(replicas_of(0).count == 0 && parts_of(0).count == 0);
    EXPECT(check_metadata());
}

struct places bundle_replicas(uint64_t bundle)
{
    struct places all = replicas_of(bundle), found = {0};
    struct chunk_id id;
    for (unsigned i = 0; i < all.count; i++)
        if (chunk_id_parse(strrchr(all.at[i].path, '/') + 1, &id) == 0 &&
            id.index != BUNDLE_CONTENTS)
            found.at[found.count++] = all.at[i];
    return found;
}

/* ---- reads and writes ---- */

/* E31, E32. The first file stays open, with its old map. */
static void packed_files_change_alone(void)
{
    struct sample *f = make_files(FILES, SIZE);
    struct handle old = sample_open(&f[0], OPEN_READ);
    pack_files(f, FILES);
    EXPECT(replicas_of(0).count == 4);
    EXPECT(sample_read(&f[0], old, 0, SIZE) == 0);
    sample_close(old);

    sample_store(&f[1], 10, 100);
    sample_store(&f[2], 9 * BLOCK_SIZE, 100);
    resize(&f[3], 3 * (uint64_t)SIZE);
    resize(&f[4], 1000);
    sample_store(&f[4], 2 * BLOCK_SIZE, 1);
    remount();
    check_files(f, 0, FILES);
    expect_sound();
    expect_nothing_left();
}

/* E35: compaction keeps what only a snapshot or the trash has. */
static void compaction_keeps_history(void)
{
    struct sample *f = make_files(4 * FILES, SIZE);
    pack_files(f, 4 * FILES);
    uint64_t first = home_of(&f[0]);
    insist(GOOD, "config set pack_after 1s");
    insist(GOOD, "config set hold_deletes 1");
    remove_files(f, FILES, 4 * FILES);
    purge_trash();
    insist(GOOD, "snapshot create cairn:/d s");
    remove_files(f, 1, FILES / 2);
    purge_trash();
    remove_files(f, FILES / 2, FILES / 2 + 1);
    EXPECT(replicas_of(first).count == 4);
    insist(GOOD, "config set hold_deletes 0");
    AWAIT(replicas_of(first).count == 0);
    insist(GOOD, "trash restore cairn:/%s", f[FILES / 2].path);
    remount();
    check_copies_in(f, "d/.snap/s");
    check_files(f, FILES / 2, FILES);
    expect_sound();
    insist(GOOD, "snapshot rm cairn:/d s --yes");
    expect_nothing_left();
}

/* E36 */
static void packed_files_follow_their_policy(void)
{
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    insist(GOOD, "replicas set 3 cairn:/d -r --wait");
    AWAIT(replicas_of(0).count == 3 * FILES);
    insist(GOOD, "snapshot create cairn:/d s");
    cool_all();
    EXPECT(parts_of(0).count == PARTS && replicas_of(0).count == 3);
    server_leaves(site.servers[3]);
    server_leaves(site.servers[4]);
    remount();
    check_files(f, 0, FILES);
    server_returns(site.servers[3]);
    server_returns(site.servers[4]);
    expect_sound();
    sample_store(&f[0], 1, 1);
    insist(GOOD, "snapshot rm cairn:/d s --yes");
    insist(GOOD, "storage set cairn:/d --cold 3+2 --force --wait");
    AWAIT(parts_of(0).count == 5);
    check_files(f, 0, FILES);
    insist(GOOD, "storage set cairn:/d --cold none --wait");
    AWAIT(parts_of(0).count == 0);
    remount();
    check_files(f, 0, FILES);
    expect_sound();
    expect_nothing_left();
}

/* A snapshot has kept the chunk from being trimmed, so it is too long for a bundle. */
static void a_truncated_file_cools(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    insist(GOOD, "snapshot create cairn:/d s");
    struct sample snapped = sample_at(&s, "d/.snap/s/f");
    resize(&s, SIZE);
    cool_all();
    EXPECT(home_of(&s) != s.inode);
    remount();
    sample_check(&s);
    sample_check(&snapped);
}

/* Half of the bundle is then unused. The snapshot keeps the tails as long as it exists. */
static void a_truncate_frees_a_member(void)
{
    struct sample *f = make_files(FILES, SIZE), whole[FILES];
    pack_files(f, FILES);
    uint64_t first = home_of(&f[0]);
    insist(GOOD, "snapshot create cairn:/d s");
    for (unsigned i = 0; i < FILES; i++) {
        whole[i] = f[i];
        whole[i].data = memcpy(xmalloc(f[i].size), f[i].data, f[i].size);
        resize(&f[i], i == 0 ? SIZE - 1 : 1000);
    }
    resize(&f[1], 2 * BLOCK_SIZE); /* the old bytes must not come back */
    make_leader_scan();
    world_sleep_us(2 * MINUTE);
    EXPECT(home_of(&f[FILES - 1]) == first);
    check_copies_in(whole, "d/.snap/s");
    insist(GOOD, "snapshot rm cairn:/d s --yes");
    world_sleep_us(HOUR);
    AWAIT(replicas_of(first).count == 0);
    remount();
    check_files(f, 0, FILES);
    expect_sound();
    expect_nothing_left();
}

static void a_truncate_frees_a_cold_member(void)
{
    struct sample s = sample_put("d/f", SIZE);
    cool_all();
    uint64_t first = home_of(&s);
    resize(&s, 1000);
    cool_all();
    EXPECT(home_of(&s) != first && home_of(&s) != s.inode && parts_of(first).count == 0);
    remount();
    sample_check(&s);
    expect_sound();
}

/* ---- faults ---- */

/* E33: the power fails at any moment of the packing, or soon after it. */
static void power_fails_while_packing(void)
{
    struct sample *f = make_files(FILES, SIZE);
    world_sleep_us(5 * SECOND);
    insist(GOOD, "config set pack_after 1s");
    while (replicas_of(0).count <= 2 * FILES)
        world_sleep_us(MS);
    world_sleep_us(world_below(world_one_in(2) ? 100 * MS : 3 * SECOND));
    for (unsigned i = 0; i < site.server_count; i++)
        machine_cut_power(site.servers[i]);
    for (unsigned i = 0; i < site.server_count; i++)
        machine_return_power(site.servers[i]);
    await_packed(f, FILES);
    AWAIT(replicas_of(0).count == 4);
    remount();
    check_files(f, 0, FILES);
    expect_sound();
}

/* E38 */
static void a_lost_block_names_its_file(void)
{
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    struct places places = bundle_replicas(home_of(&f[0]));
    spoil_block(&places.at[0], 3);
    insist(GOOD | EXITS(1), "scrub --wait");
    expect_sound();
    spoil_block(&places.at[1], 3); /* the other replica has been repaired */
    for (unsigned i = 0; i < places.count; i++)
        spoil_block(&places.at[i], member_blocks(SIZE) + 1);
    (void)CAIRN("scrub --wait");
    remount();
    EXPECT(sample_try(site.clients[0], &f[1]) != 0);
    check_files(f, 0, 1);
    check_files(f, 2, FILES);
    for (unsigned i = 0; i < 3; i++)
        EXPECT(is_listed_as_damaged(f[i].path) == (i == 1));
    remove_files(f, 1, 2);
    purge_trash();
    AWAIT(bundle_replicas(home_of(&f[0])).count == 2 &&
          strcmp(bundle_replicas(home_of(&f[0])).at[0].path, places.at[0].path) != 0);
    check_files(f, 2, FILES);
    insist(GOOD, "damage ls");
    expect_sound();
}

/* The mover cannot trim a chunk that clones share, so its lost block stays behind their ends. */
static void a_loss_behind_clones_is_named(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct sample clone = sample_clone(&s, "d/clone"), *both[] = {&s, &clone};
    clone.data = memcpy(xmalloc(clone.size), clone.data, clone.size);
    cool_all();
    insist(GOOD, "storage warm cairn:/d --wait");
    world_sleep_us(3 * MINUTE); /* so that rot does not pass for a torn write */
    struct places places = replicas_of(s.inode);
    for (unsigned i = 0; i < places.count; i++)
        spoil_block(&places.at[i], 400);
    (void)CAIRN("scrub --wait");
    AWAIT(health_says("LOST"));
    for (unsigned i = 0; i < 2; i++)
        resize(both[i], MIB);
    insist(GOOD, "damage ls");
    make_leader_scan();
    world_sleep_us(3 * MINUTE);
    EXPECT(health_says("LOST"));
    struct outcome o = run_on(site.admin, HOUR, "cairn damage ls");
    EXPECT(o.status == EXIT_GOOD && strstr(o.text, "/d/f") && strstr(o.text, "/d/clone"));
    for (unsigned i = 0; i < 2; i++) { /* as it advises */
        resize(both[i], MIB + BLOCK_SIZE);
        resize(both[i], MIB);
        sample_check(both[i]);
    }
    AWAIT(!health_says("LOST"));
}

/* Each of two bundles has a removed file, and one has a lost block. */
static void a_loss_compacts_only_its_bundle(void)
{
    struct sample *f = make_files(FILES, SIZE), other[FILES];
    char path[NAME_SIZE];
    pack_files(f, FILES);
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/g%u", i);
        other[i] = sample_create(path, SIZE);
    }
    pack_files(other, FILES);
    uint64_t damaged = home_of(&f[0]), sound = home_of(&other[0]);
    struct places places = bundle_replicas(damaged);
    for (unsigned i = 0; i < places.count; i++)
        spoil_block(&places.at[i], member_blocks(SIZE) + 1);
    (void)CAIRN("scrub --wait");
    remove_files(other, 1, 2);
    purge_trash();
    world_sleep_us(5 * MINUTE);
    EXPECT(health_says("LOST") && home_of(&other[0]) == sound);
    remove_files(f, 1, 2);
    purge_trash();
    AWAIT(replicas_of(damaged).count == 0);
    EXPECT(home_of(&other[0]) == sound);
    check_files(f, 2, FILES);
}

/* E37: no bundle loses all its members, and no disk has more than its reserve. */
static void removal_frees_a_full_cluster(void)
{
    enum { MANY = 96 };
    struct sample *f = make_files(MANY, MIB / 4);
    pack_files(f, MANY);
    crowd(CLASS_DEFAULT, 0);
    world_sleep_us(10 * SECOND);
    struct sample more = sample_create("d/more", 0);
    EXPECT(sample_try_store(&more, 0, MIB) == -ERR_NO_SPACE);
    for (unsigned i = 0; i < MANY; i += 3)
        remove_files(f, i, i + 1);
    AWAIT(sample_try_store(&more, 0, MIB) == 0);
    for (unsigned i = 1; i < MANY; i += 3)
        check_files(f, i, i + 2);
    EXPECT(check_metadata());
}

/* ---- E34 ---- */

static void restore_and_check(const struct backup *b, const struct sample *f, unsigned count)
{
    disaster_lose_metaservers(NULL);
    restore_backup(b, false);
    check_files(f, 0, count);
    finish_restore();
    world_sleep_us(2 * MINUTE); /* for the deletes */
    remount();
    check_files(f, 0, count);
    expect_sound();
}

static void restore_finds_packed_files(void)
{
    struct sample *f = make_files(FILES, SIZE);
    insist(GOOD, "snapshot create cairn:/d s");
    const struct backup *b = make_backup();
    pack_files(f, FILES);
    restore_and_check(b, f, FILES);
    check_copies_in(f, "d/.snap/s");
    insist(GOOD, "snapshot rm cairn:/d s --yes");
    expect_nothing_left();
}

/* The bundle of the backup is gone, and one file has a newer chunk that was packed, too. */
static void restore_follows_a_cold_bundle(void)
{
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    uint64_t first = home_of(&f[0]);
    const struct backup *b = make_backup();
    sample_store(&f[0], 0, 100);
    cool_all();
    AWAIT(replicas_of(first).count == 0);
    restore_and_check(b, f, FILES);
    EXPECT(parts_of(0).count == PARTS);
    expect_nothing_left();
}

/* E40: 4+2 survives two disks, and so must the table of contents of files with two replicas. */
static void restore_survives_what_the_code_does(void)
{
    struct sample *f = make_files(FILES, SIZE);
    const struct backup *b = make_backup();
    cool_all();
    await_packed(f, FILES);
    struct places contents = replicas_of(home_of(&f[0]));
    disaster_lose_metaservers(NULL);
    for (unsigned i = 0; i < 2; i++)
        site_drop_drive(contents.at[i].drive);
    restore_backup(b, true);
    check_files(f, 0, FILES);
}

/* A file that was written in place before it was packed is among those that the restore names. */
static void restore_names_a_packed_write(void)
{
    struct sample *f = make_files(FILES, SIZE);
    const struct backup *b = make_backup();
    struct call *before = CALL(getattr, .inode = f[0].inode),
                *after = CALL(getattr, .inode = f[0].inode);
    sample_store(&f[0], 0, 100);
    must_call(before);
    pack_files(f, FILES);
    restore_and_check(b, f, FILES);
    must_call(after);
    EXPECT(after->attr.ctime_ns > before->attr.ctime_ns);
}

/* The member is shorter than the restored slot, although its bundle is long enough. */
static void restore_lists_a_short_member(void)
{
    struct sample *f = make_files(FILES, SIZE);
    const struct backup *b = make_backup();
    for (unsigned i = 0; i < 2; i++) /* at most one is the last in its bundle */
        resize(&f[i], SIZE - 200);
    pack_files(f, FILES);
    disaster_lose_metaservers(NULL);
    restore_backup(b, false);
    EXPECT(is_listed_as_damaged(f[0].path) && is_listed_as_damaged(f[1].path));
    check_files(f, 2, FILES);
}

const struct drill bundle_drills[] = {
    DRILL(packed_files_change_alone, 3, 1, 2),
    DRILL(compaction_keeps_history, 3, 1, 2),
    DRILL(packed_files_follow_their_policy, 6, 1, 2),
    DRILL(power_fails_while_packing, 3, 1, 2),
    DRILL(a_truncated_file_cools, 6, 1, 2),
    DRILL(a_truncate_frees_a_member, 3, 1, 2),
    DRILL(a_truncate_frees_a_cold_member, 6, 1, 2),
    DRILL(a_lost_block_names_its_file, 3, 1, 2),
    DRILL(a_loss_behind_clones_is_named, 3, 2, 3),
    DRILL(a_loss_compacts_only_its_bundle, 3, 1, 2),
    DRILL(removal_frees_a_full_cluster, 2, 1, 2),
    DRILL(restore_finds_packed_files, 3, 1, 2),
    DRILL(restore_follows_a_cold_bundle, 6, 1, 2),
    DRILL(restore_survives_what_the_code_does, 6, 1, 2),
    DRILL(restore_names_a_packed_write, 3, 1, 2),
    DRILL(restore_lists_a_short_member, 3, 1, 2),
    {NULL, NULL, {0}},
};
