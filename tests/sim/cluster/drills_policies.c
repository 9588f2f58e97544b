/* The drills of the reconciler: each file follows its own policy (docs/internals/cold.md,
 * "Policies"). */
#include "config.h"
#include <stdio.h>
#include <string.h>

#include "common/wire/prim.h"
#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/world/files.h"

enum { PARTS = 6 };

static int set(const char *directory, const char *options)
{
    int status =
        run_on(site.admin, HOUR, "cairn storage set cairn:/%s --wait %s", directory, options)
            .status;
    world_sleep_us(10 * SECOND); /* for the deletes */
    return status;
}

/* The bytes that `storage get -r` finds in this state. */
static uint64_t bytes_in(const char *directory, const char *state)
{
    json_t *rows = ask("storage get -r cairn:/%s", directory), *one;
    uint64_t bytes = 0;
    size_t i;
    json_array_foreach(json_object_get(json_array_get(rows, 0), "states"), i,
                       one) if (strcmp(json_string_value(json_object_get(one, "state")), state) ==
                                0) bytes = number_of(one, "bytes");
    json_decref(rows);
    return bytes;
}

static bool has(uint64_t inode, unsigned replicas, unsigned parts)
{
    return replicas_of(inode).count == replicas && parts_of(inode).count == parts;
}

static void cut(struct sample *s, uint64_t size)
{
    struct handle handle = sample_open(s, OPEN_WRITE);
    must_call(CALL(truncate, .handle = handle, .offset = size));
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    s->size = size;
}

/* Two chunks, of which the second has 100 bytes. */
static struct sample put_with_tail(const char *path)
{
    struct sample s = sample_put(path, 2 * MIB);
    sample_store(&s, CHUNK_SIZE, 100);
    return s;
}

static void check_both_ends(const struct sample *s)
{
    struct handle handle = sample_open(s, OPEN_READ);
    EXPECT(sample_read(s, handle, 0, 2 * MIB) == 0 && sample_read(s, handle, CHUNK_SIZE, 100) == 0);
    sample_close(handle);
}

/* A file is as durable as its weakest chunk. */
static void a_small_tail_cools(void)
{
    struct sample s = put_with_tail("d/f"), small = sample_put("d/small", MIB / 2);
    cool_all();
    EXPECT(has(s.inode, 0, 2 * PARTS) && has(small.inode, 0, 0));
    EXPECT(parts_of(0).count == 3 * PARTS && bytes_in("d", "too small") == 0);
    server_leaves(site.servers[1]);
    check_both_ends(&s);
}

/* E25: to another code and back, beside a snapshot and a reader with an old chunk map. */
static void codes_change_in_place(void)
{
    struct sample s = sample_put("d/f", 3 * MIB + 1);
    EXPECT(set("d", "--cold 2+2 --after 0 --force") == EXIT_GOOD);
    insist(GOOD, "snapshot create cairn:/d s");
    struct sample snapped = sample_at(&s, "d/.snap/s/f");
    struct handle old = sample_open(&s, OPEN_READ);
    EXPECT(sample_read(&s, old, 0, BLOCK_SIZE) == 0);
    EXPECT(set("d", "--cold 4+2 --force") == EXIT_GOOD && has(s.inode, 0, PARTS));
    EXPECT(sample_read(&s, old, 3 * MIB, 1) == 0);
    for (unsigned round = 0; round < 4; round++)
        insist(GOOD, "storage set cairn:/d --cold %s --force --wait", round % 2 ? "4+2" : "2+2");
    EXPECT(set("d", "--compress") == EXIT_GOOD && has(s.inode, 0, PARTS));
    world_sleep_us(3 * HOUR); /* inventories */
    EXPECT(has(s.inode, 0, PARTS) && bytes_in("d", "erasure-coded") == s.size);
    sample_check(&snapped);
    expect_sound();
}

/* E26: a clone in the archive does not cool a source that must keep its replicas. */
static void a_clone_leaves_its_source(void)
{
    make_directory("e");
    EXPECT(set("e", "--cold none") == EXIT_GOOD);
    struct sample source = sample_put("e/f", 2 * MIB), inside = sample_put("d/g", 2 * MIB);
    world_sleep_us(MINUTE);
    struct sample clone = sample_clone(&source, "d/f"), twin = sample_clone(&inside, "d/h");
    EXPECT(set("d", "--cold 4+2 --after 0") == EXIT_PARTIAL && bytes_in("d", "shared") == 2 * MIB);
    EXPECT(has(source.inode, 2, 0) && has(clone.inode, 0, 0));
    EXPECT(has(inside.inode, 0, PARTS) && has(twin.inode, 0, 0));

    struct sample outside = sample_create("e/g", 0);
    struct handle from = sample_open(&inside, OPEN_READ), to = sample_open(&outside, OPEN_WRITE);
    EXPECT(mount_call(site.clients[0],
                      CALL(clone, .handle = to, .source = from, .size = inside.size)) != 0);
    sample_close(to);
    EXPECT(set("e", "--cold inherit") == EXIT_GOOD && set("d", "--cold 4+2") == EXIT_GOOD);
    EXPECT(has(source.inode, 0, PARTS)); /* that is more durable than its replicas */
    sample_check(&source);
    sample_check(&clone);
    sample_check(&twin);
    expect_sound();
}

/* E26: 2+1 survives less than three replicas. Nobody has forced it on the snapshot of `e`. */
static void a_move_leaves_its_snapshot(void)
{
    make_directory("e");
    insist(GOOD, "mkdir cairn:/e/sub");
    struct sample moved = sample_put("e/f", 2 * MIB), below = sample_put("e/sub/f", 2 * MIB),
                  own = sample_put("d/g", 2 * MIB);
    insist(GOOD, "snapshot create cairn:/e s");
    insist(GOOD, "snapshot create cairn:/d s");
    insist(GOOD, "mv cairn:/e/f cairn:/d/f");
    insist(GOOD, "mv cairn:/e/sub cairn:/d/sub");
    EXPECT(set("d", "--cold 2+1 --after 0 --force") == EXIT_PARTIAL);
    EXPECT(has(moved.inode, 3, 0) && has(below.inode, 3, 0) && has(own.inode, 0, 3));
    insist(GOOD, "snapshot rm cairn:/e s --yes");
    EXPECT(set("d", "--cold 2+1 --force") == EXIT_GOOD);
    EXPECT(has(moved.inode, 0, 3) && has(below.inode, 0, 3));
}

/* E26: three files have voted for 2+1. One leaves while the job converts their chunk. It is not the
 * file for which the job does that. */
static void a_clone_leaves_a_forced_rule(void)
{
    make_directory("e");
    struct sample s = sample_put("d/f", 8 * MIB), stays = sample_put("d/g", MIB);
    (void)sample_clone(&s, "d/first");
    (void)sample_clone(&s, "d/leaves");
    (void)sample_clone(&stays, "d/stays");
    insist(GOOD, "storage set cairn:/d --cold 2+1 --after 0 --force --bwlimit 200KiB");
    world_sleep_us(10 * SECOND);
    EXPECT(replicas_of(s.inode).count == 3);
    insist(GOOD, "mv cairn:/d/leaves cairn:/e/left");
    world_sleep_us(3 * MINUTE);
    EXPECT(has(stays.inode, 0, 3));
    EXPECT(has(s.inode, 3, 0));
}

static void many_clones_are_reported(void)
{
    make_directory("e");
    EXPECT(set("e", "--cold none") == EXIT_GOOD);
    struct sample source = sample_put("e/f", 2 * MIB);
    world_sleep_us(MINUTE);
    for (unsigned i = 0; i < 4; i++) {
        char path[NAME_SIZE];
        (void)snprintf(path, sizeof path, "d/f%u", i);
        (void)sample_clone(&source, path);
    }
    EXPECT(set("d", "--cold 4+2 --after 0") == EXIT_PARTIAL && has(0, 2, 0));
    EXPECT(bytes_in("d", "shared") == 8 * MIB && health_says("POLICY_UNMET"));
    insist(GOOD, "rm cairn:/e/f"); /* the trash abstains */
    EXPECT(set("d", "--cold 4+2") == EXIT_GOOD && has(0, 0, PARTS));
    AWAIT(!health_says("POLICY_UNMET"));
}

/* No command follows the changes: the reconciler finds them. */
static void links_and_renames(void)
{
    make_directory("e");
    make_directory("n");
    EXPECT(set("n", "--cold none --force") == EXIT_GOOD);
    EXPECT(set("d", "--cold 4+2 --after 2h") == EXIT_GOOD);
    struct sample linked = sample_put("e/f", 2 * MIB), kept = sample_put("n/g", 2 * MIB);
    world_sleep_us(3 * HOUR);
    must_call(CALL(link, .other = linked.inode, .inode = inode_of("d"), .name = "f"));
    must_call(CALL(link, .other = kept.inode, .inode = inode_of("d"), .name = "g"));
    world_sleep_us(HOUR + 5 * MINUTE); /* less than the age, so the link has not reset that */
    EXPECT(has(linked.inode, 0, PARTS) && has(kept.inode, 2, 0));

    must_call(CALL(rename, .inode = inode_of("d"), .name = "f", .other = inode_of("n"),
                   .other_name = "f"));
    world_sleep_us(HOUR + 5 * MINUTE);
    EXPECT(has(linked.inode, 0, PARTS) && bytes_in("n", "more durable now") == 2 * MIB);
    insist(GOOD, "rm cairn:/e/f");
    world_sleep_us(HOUR + 5 * MINUTE);
    EXPECT(has(linked.inode, 2, 0));
    linked = sample_at(&linked, "n/f");
    sample_check(&linked);
    expect_sound();
}

/* The command applies the inherited rule at once, also if a job of that rule is past the files. */
static void inherit_waits(void)
{
    insist(GOOD, "mkdir cairn:/d/sub");
    EXPECT(set("d/sub", "--cold none --force") == EXIT_GOOD);
    struct sample s = sample_put("d/sub/f", 2 * MIB), slow = sample_put("d/g", 16 * MIB);
    insist(GOOD, "storage set cairn:/d --cold 4+2 --after 0 --bwlimit 500KiB");
    EXPECT(has(s.inode, 2, 0) && replicas_of(slow.inode).count == 2);
    EXPECT(set("d/sub", "--cold inherit") == EXIT_GOOD && has(s.inode, 0, PARTS));

    EXPECT(set("d/sub", "--cold none --force") == EXIT_GOOD && has(s.inode, 2, 0));
    EXPECT(set("d/sub", "--cold inherit") == EXIT_GOOD && has(s.inode, 0, PARTS));
    EXPECT(set("d", "--cold inherit") == EXIT_GOOD); /* no rule is above it */
    sample_check(&s);
    sample_check(&slow);
    expect_sound();
}

static void a_cut_chunk_is_trimmed(void)
{
    struct sample s = sample_put("d/f", 8 * MIB);
    cool_all();
    cut(&s, MIB / 2);
    cool_all();
    struct places parts = parts_of(0);
    EXPECT(parts.count == PARTS &&
           files_size(parts.at[0].drive->machine->host, parts.at[0].path) < (int64_t)MIB / 4);
    sample_check(&s);
    expect_sound();
}

/* The backup has two files that share a whole chunk. Since then one was removed, and the chunk was
 * trimmed for the other. Neither may read zeros in place of the tail, nor lose it unreported. */
static void restore_of_a_trimmed_clone(void)
{
    struct sample s = sample_put("d/f", 8 * MIB), clone = sample_clone(&s, "d/g"), whole = s;
    if (world_below(2) == 0)
        cool_all();
    EXPECT(take_backup());
    insist(GOOD, "rm cairn:/d/g");
    insist(GOOD, "trash purge cairn:/ --yes");
    cool_all();
    cut(&s, MIB);
    cool_all();
    disaster_restore(era.backups);
    verdict_heals(true);
    const struct sample *files[] = {&whole, &clone};
    for (unsigned i = 0; i < 2; i++) {
        struct handle handle = sample_open(files[i], OPEN_READ);
        (void)sample_read(files[i], handle, 0, MIB); /* a wrong byte fails the seed */
        EXPECT(sample_read(files[i], handle, 4 * MIB, MIB) != 0);
        EXPECT(is_damaged(ask("damage ls"), files[i]->inode));
        sample_close(handle);
    }
    EXPECT(check_metadata());
}

/* The backup may be from before any of the moves. Each has deleted the place before it. */
static void restore_after_three_moves(void)
{
    static const char *const moves[] = {"--cold 4+2 --after 0", "--cold 2+1 --after 0 --force",
                                        "--cold none --force"};
    struct sample s = sample_put("d/f", 3 * MIB + 5), clone = sample_clone(&s, "d/g");
    insist(GOOD, "snapshot create cairn:/d s");
    struct sample snapped = sample_at(&s, "d/.snap/s/f");
    uint64_t first = world_below(3), end = world_between(first + 1, 3);
    for (unsigned i = 0; i < end; i++) {
        EXPECT(i != first || take_backup());
        EXPECT(set("d", moves[i]) == EXIT_GOOD);
    }
    disaster_restore(era.backups);
    verdict_heals(true);
    EXPECT(!is_damaged(ask("damage ls"), s.inode));
    sample_check(&s);
    sample_check(&clone);
    sample_check(&snapped);
    EXPECT(check_metadata());
}

/* Changes the last 32 bits of the block, so that its CRC is `wanted` before 0 is mapped to 1. A CRC
 * is affine in these bits, so Gaussian elimination finds them. */
static void forge_crc(const struct chunk_id *id, uint32_t block, uint8_t *data, uint32_t wanted)
{
    uint8_t *last = data + BLOCK_SIZE - 4;
    uint32_t effects[32] = {0}, causes[32] = {0}; /* by the highest bit of the effect */
    store_u32(last, 0);
    uint32_t base = chunk_block_crc(id, block, data), bits = 0;
    for (unsigned bit = 0; bit < 32; bit++) {
        uint32_t cause = 1u << bit;
        store_u32(last, cause);
        uint32_t effect = chunk_block_crc(id, block, data) ^ base;
        unsigned top;
        while (effects[top = 31 - (unsigned)__builtin_clz(effect)] != 0) {
            cause ^= causes[top];
            effect ^= effects[top];
        }
        effects[top] = effect;
        causes[top] = cause;
    }
    for (uint32_t left = base ^ wanted; left != 0;) {
        unsigned top = 31 - (unsigned)__builtin_clz(left);
        bits ^= causes[top];
        left ^= effects[top];
    }
    store_u32(last, bits);
    EXPECT(chunk_block_crc(id, block, data) == 1);
}

/* A stored CRC of 1 may stand for 0 or 1, so the mover cannot convert it without the block. */
static void ambiguous_crcs_move(void)
{
    struct chunk_id id;
    struct sample s = sample_create("d/f", 3 * MIB);
    EXPECT(chunk_id_parse(strrchr(replicas_of(s.inode).at[0].path, '/') + 1, &id) == 0);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    for (uint32_t wanted = 0; wanted < 2; wanted++) {
        uint32_t block = 7 + 300 * wanted;
        uint8_t *data = s.data + block * BLOCK_SIZE;
        forge_crc(&id, block, data, wanted);
        must_call(CALL(write, .handle = handle, .offset = block * BLOCK_SIZE, .size = BLOCK_SIZE,
                       .data = data));
    }
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    cool_all();
    EXPECT(has(s.inode, 0, PARTS) && sample_try(site.clients[1], &s) == 0);
    EXPECT(set("d", "--cold none --force") == EXIT_GOOD);
    sample_check(&s);
    expect_sound();
}

/* Each verdict climbs to the rule, so one tick of the leader cannot judge all these files. */
static void deep_files_cool(void)
{
    enum { DEPTH = 2000, FILES = 24 };
    char name[NAME_SIZE];
    struct sample files[FILES];
    uint64_t bottom = inode_of("d");
    for (unsigned i = 0; i < DEPTH; i++) {
        struct call *made = CALL(mkdir, .inode = bottom, .name = "x");
        must_call(made);
        bottom = made->attr.inode;
    }
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "f%u", i);
        files[i] = sample_put(name, MIB);
        must_call(
            CALL(rename, .inode = ROOT_INODE, .name = name, .other = bottom, .other_name = name));
    }
    must_call(CALL(sync, .inode = ROOT_INODE));
    cool_all();
    for (unsigned i = 0; i < FILES; i++) {
        EXPECT(has(files[i].inode, 0, PARTS));
        sample_check(&files[i]);
    }
}

/* P10: only a snapshot of `keep` has the clone or the other name of a file with a forced rule. */
static void a_forced_rule_spares_other_snapshots(void)
{
    make_directory("keep");
    struct sample cloned = sample_put("d/f", 2 * MIB), linked = sample_put("d/g", 2 * MIB);
    (void)sample_clone(&cloned, "keep/f");
    must_call(CALL(link, .other = linked.inode, .inode = inode_of("keep"), .name = "g"));
    insist(GOOD, "snapshot create cairn:/keep s");
    insist(GOOD, "rm cairn:/keep/f cairn:/keep/g");
    insist(GOOD | EXITS(EXIT_NOTHING), "trash purge cairn:/ --yes");
    EXPECT(set("d", "--cold 2+1 --after 0 --force") == EXIT_PARTIAL);
    EXPECT(has(cloned.inode, 3, 0) && has(linked.inode, 3, 0));
    insist(GOOD, "snapshot rm cairn:/keep s --yes");
    world_sleep_us(MINUTE);
    EXPECT(set("d", "--cold 2+1 --after 0 --force") == EXIT_GOOD);
    sample_check(&cloned);
    sample_check(&linked);
}

/* P10: the owner of a cold file lowers its replicas. */
static void warming_spares_snapshots(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    insist(GOOD, "snapshot create cairn:/d s");
    insist(GOOD, "replicas set 1 cairn:/d/f --wait --yes");
    EXPECT(set("d", "--cold none --force") == EXIT_PARTIAL && has(s.inode, 0, PARTS));
    insist(GOOD, "storage warm cairn:/d --force --wait");
    EXPECT(has(s.inode, 1, PARTS));
    sample_check(&s);
}

/* A try reads one replica, and each has another bad block. */
static void cooling_repairs_what_it_meets(void)
{
    struct sample s = sample_put("d/f", 4 * MIB);
    world_sleep_us(3 * MINUTE); /* so that rot does not pass for a torn write */
    struct places replicas = replicas_of(s.inode);
    spoil_block(&replicas.at[0], 100);
    spoil_block(&replicas.at[1], 700);
    EXPECT(set("d", "--cold 4+2 --after 0") == EXIT_GOOD && has(s.inode, 0, PARTS));
    sample_check(&s);
}

/* The first chunk is cold, and the second warm. */
static struct sample put_mixed(void)
{
    struct sample s = put_with_tail("d/f");
    cool_all();
    EXPECT(set("d", "--after 30d") == EXIT_GOOD);
    sample_store(&s, CHUNK_SIZE, 100);
    AWAIT(has(s.inode, 2, PARTS));
    return s;
}

/* E27: the backup is from before the move. */
static void a_move_leaves_cold_chunks(void)
{
    struct sample s = put_mixed();
    EXPECT(take_backup());
    EXPECT(set("d", "--replicas 3 -r") == EXIT_GOOD && has(s.inode, 3, PARTS));
    check_both_ends(&s);
    disaster_restore(era.backups);
    verdict_heals(true);
    check_both_ends(&s);
}

/* E27: since the backup, a chunk was written, has cooled, and the other was written after a move.
 */
static void restore_of_two_layouts(void)
{
    struct sample s = put_with_tail("d/f");
    cool_all();
    EXPECT(take_backup());
    sample_store(&s, 0, 1);
    cool_all();
    EXPECT(set("d", "--after 30d") == EXIT_GOOD && set("d", "--replicas 3 -r") == EXIT_GOOD);
    sample_store(&s, CHUNK_SIZE, 100);
    AWAIT(has(s.inode, 3, PARTS));
    disaster_restore(era.backups);
    verdict_heals(true);
    check_both_ends(&s);
}

/* E27: the chunk of a move that the backup has met has cooled, and the file has left it again. */
static void restore_from_within_a_move(void)
{
    struct sample s = sample_put("d/f", 8 * MIB);
    insist(GOOD, "replicas set 3 cairn:/d -r --bwlimit 500KiB");
    EXPECT(take_backup());
    world_sleep_us(2 * MINUTE);
    cool_all();
    insist(GOOD, "snapshot create cairn:/d s");
    sample_store(&s, 0, 1);
    disaster_restore(era.backups);
    verdict_heals(true);
    sample_check(&s);
}

/* E25: the backup's code is gone, although its table is not. */
static void restore_after_a_new_code(void)
{
    make_directory("e");
    struct sample s = sample_put("d/f", 2 * MIB), other = sample_put("e/f", 2 * MIB);
    EXPECT(set("e", "--cold 4+2 --after 0") == EXIT_GOOD);
    cool_all();
    EXPECT(take_backup());
    EXPECT(set("d", "--cold 2+2 --force") == EXIT_GOOD && has(s.inode, 0, 4));
    disaster_restore(era.backups);
    verdict_heals(true);
    sample_check(&s);
    sample_check(&other);
}

/* A clone with three replicas is in the trash while its source, with two, warms their chunk. */
static void a_warm_single_follows_its_file(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    EXPECT(set("d", "--cold 2+1 --after 0") == EXIT_GOOD);
    struct sample clone = sample_clone(&s, "d/g");
    insist(GOOD, "config set trash_keep 7d");
    insist(GOOD, "replicas set 3 cairn:/d/g --wait");
    insist(GOOD, "rm cairn:/d/g");
    EXPECT(set("d", "--cold none") == EXIT_GOOD && has(s.inode, 2, 0));
    insist(GOOD, "trash restore cairn:/d/g");
    world_sleep_us(HOUR + 5 * MINUTE);
    EXPECT(has(s.inode, 3, 0));
    sample_check(&clone);
    expect_sound();
}

/* The old code answers, so its lost block is no reason to wait. */
static void a_new_code_gives_up_a_damaged_chunk(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct places parts = parts_of(s.inode);
    for (unsigned i = 3; i < PARTS; i++)
        spoil_block(&parts.at[i], 0);
    insist(GOOD, "scrub");
    AWAIT(health_says("LOST"));
    EXPECT(set("d", "--cold 3+2 --force") == EXIT_PARTIAL);
    struct handle handle = sample_open(&s, OPEN_READ);
    EXPECT(sample_read(&s, handle, 0, MIB) == 0);
    sample_close(handle);
}

/* A chunk with a lost block cannot move, but each try makes the parts that do not need the block.
 * A restore must not prefer these few parts to the chunk's own. */
static void restore_beside_a_move_of_a_damaged_chunk(void)
{
    struct sample s = sample_put("d/f", 6 * MIB);
    cool_all();
    struct places parts = parts_of(s.inode);
    for (unsigned i = 3; i < PARTS; i++)
        spoil_block(&parts.at[i], 0);
    insist(GOOD, "scrub");
    AWAIT(health_says("LOST"));
    EXPECT(take_backup());
    insist(GOOD, "storage set cairn:/d --cold 3+2 --force --bwlimit 100KiB");
    for (uint64_t end_us = world_now_us() + 5 * MINUTE; parts_of(0).count == PARTS;
         world_sleep_us(MS))
        EXPECT(world_now_us() < end_us);
    daemon_stop(metaserver(0));
    world_sleep_us(MINUTE);
    EXPECT(parts_of(0).count > PARTS);
    disaster_restore(era.backups);
    verdict_heals(true);
    struct handle handle = sample_open(&s, OPEN_READ);
    for (uint64_t at = 0; at < s.size; at += MIB)
        EXPECT(sample_read(&s, handle, at, MIB - BLOCK_SIZE) == 0);
    EXPECT(check_metadata());
}

/* A job that warms does not look at the rules again, so it would undo what a new code has done. */
static void a_code_waits_for_a_forced_warming(void)
{
    make_directory("other");
    insist(GOOD, "storage set cairn:/ --cold 4+2 --after 0");
    struct sample s = sample_put("d/f", 8 * MIB);
    cool_all();
    insist(GOOD, "storage warm cairn:/d --force --bwlimit 10KiB");
    EXPECT(set("d", "--cold 4+2 --after 0 --bwlimit 0") == EXIT_REFUSED);
    EXPECT(set("d", "--cold inherit") == EXIT_REFUSED);
    EXPECT(set("other", "--cold 4+2 --after 0") == EXIT_GOOD);
    insist(GOOD, "job cancel r-3");
    EXPECT(set("d", "--cold 4+2 --after 0 --bwlimit 0") == EXIT_GOOD && has(s.inode, 0, PARTS));
    sample_check(&s);
}

static bool damage_ls_names(const char *path)
{
    struct outcome o = run_on(site.admin, HOUR, "cairn damage ls");
    return o.status == EXIT_GOOD && strstr(o.text, path);
}

/* A truncate cannot shorten a frozen chunk. So a lost block stays behind the end of an intact file,
 * and health reports it. The check must name that file, and its advice must end the report. */
static void a_loss_behind_the_end_is_named(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    world_sleep_us(3 * MINUTE); /* so that rot does not pass for a torn write */
    struct places replicas = replicas_of(s.inode);
    for (unsigned i = 0; i < replicas.count; i++)
        spoil_block(&replicas.at[i], 400);
    insist(GOOD, "scrub");
    AWAIT(health_says("LOST"));
    EXPECT(set("d", "--cold 4+2 --after 0") == EXIT_PARTIAL); /* it seals the chunk */
    cut(&s, MIB + 5);
    EXPECT(damage_ls_names("/d/f") && health_says("LOST"));
    cut(&s, s.size + BLOCK_SIZE);
    cut(&s, s.size - BLOCK_SIZE);
    AWAIT(!health_says("LOST"));
    EXPECT(!damage_ls_names("/d/f"));
    sample_check(&s);
}

const struct drill policy_drills[] = {
    DRILL(a_small_tail_cools, 3, 2, 2),
    DRILL(codes_change_in_place, 3, 2, 2),
    DRILL(a_clone_leaves_its_source, 3, 2, 2),
    DRILL(a_move_leaves_its_snapshot, 3, 2, 3),
    DRILL(a_clone_leaves_a_forced_rule, 3, 2, 3),
    DRILL(many_clones_are_reported, 3, 2, 2),
    DRILL(links_and_renames, 3, 2, 2),
    DRILL(a_cut_chunk_is_trimmed, 3, 2, 2),
    DRILL(restore_of_a_trimmed_clone, 3, 2, 2),
    DRILL(restore_after_three_moves, 3, 2, 2),
    DRILL(ambiguous_crcs_move, 3, 2, 2),
    DRILL(deep_files_cool, 3, 2, 2),
    DRILL(a_forced_rule_spares_other_snapshots, 3, 2, 3),
    DRILL(warming_spares_snapshots, 3, 2, 2),
    DRILL(cooling_repairs_what_it_meets, 3, 2, 2),
    DRILL(a_move_leaves_cold_chunks, 3, 2, 2),
    DRILL(restore_of_two_layouts, 3, 2, 2),
    DRILL(restore_from_within_a_move, 3, 2, 2),
    DRILL(restore_after_a_new_code, 3, 2, 2),
    DRILL(a_warm_single_follows_its_file, 3, 2, 2),
    DRILL(inherit_waits, 3, 2, 2),
    DRILL(a_new_code_gives_up_a_damaged_chunk, 3, 2, 2),
    DRILL(restore_beside_a_move_of_a_damaged_chunk, 3, 2, 2),
    DRILL(a_code_waits_for_a_forced_warming, 3, 2, 2),
    DRILL(a_loss_behind_the_end_is_named, 3, 2, 2),
    {NULL, NULL, {0}},
};
