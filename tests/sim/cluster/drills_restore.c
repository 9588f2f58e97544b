/* Drills in which the metadata goes back, while the disks hold newer chunks (D4, F7, F8;
 * docs/internals/backup.md). disasters.c does the same by lot. */
#include "config.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define LEASE_US (5 * SECOND)     /* a restore may miss a write that came sooner after its backup */
enum { FAR = CHUNK_BLOCK_COUNT }; /* the first block of a file's second chunk */

/* ---- steps ---- */

static void mark(struct sample *s, uint64_t block)
{
    sample_store(s, block * BLOCK_SIZE, BLOCK_SIZE);
}

/* Its present bytes, which later writes to `s` do not change. */
static struct sample as_now(const struct sample *s)
{
    return sample_at(s, s->path);
}

static struct wire_attr attributes_of(const struct sample *s)
{
    struct call *getattr = CALL(getattr, .inode = s->inode);
    must_call(getattr);
    return getattr->attr;
}

static void expect_file(const struct sample *s)
{
    EXPECT(inode_of(s->path) == s->inode && attributes_of(s).size == s->size);
    sample_check(s);
}

static void expect_file_at(const struct sample *contents, const char *path)
{
    struct sample s = sample_at(contents, path);
    expect_file(&s);
}

static void take(const char *directory, const char *name)
{
    insist(GOOD, "snapshot create cairn:/%s %s", directory, name);
}

static void drop(const char *directory, const char *name)
{
    insist(GOOD, "snapshot rm cairn:/%s %s --yes", directory, name);
}

static void set_replicas(unsigned count, const char *path)
{
    EXPECT(run_on(site.admin, HOUR, "cairn replicas set %u cairn:/%s -r --wait --yes", count, path)
               .status == EXIT_GOOD);
}

/* Until its older chunks are deleted. */
static void await_chunk_files(const struct sample *s, unsigned count)
{
    AWAIT(replicas_of(s->inode).count == count);
}

bool is_listed_as_damaged(const char *path)
{
    char line[TEXT_SIZE];
    struct outcome o = run_on(site.admin, HOUR, "cairn damage ls");
    (void)snprintf(line, sizeof line, "/%s ", path);
    const char *at = strstr(o.text, line);
    return o.status == 1 && at && (at == o.text || at[-1] == '\n');
}

const struct backup *make_backup(void)
{
    EXPECT(take_backup());
    world_sleep_us(LEASE_US);
    return era.backups;
}

static void unmount_all(void)
{
    for (unsigned i = 0; i < site.client_count; i++)
        daemon_stop(&site.clients[i]->daemons[MOUNT]);
}

void restore_backup(const struct backup *b, bool allows_silent)
{
    AWAIT(disaster_try_revival(site.servers[0], b, allows_silent).status == 0);
    daemon_start(metaserver(0));
    remount();
}

void finish_restore(void)
{
    insist(GOOD, "meta restore --finish");
    EXPECT(check_metadata());
}

/* ---- D4 ---- */

static bool is_rebuilding(uint8_t layout)
{
    for (uint32_t i = 0; i < watch.table.shard_count; i++)
        for (unsigned k = 0; k < layout_copies(layout); k++)
            if (watch.table.shards[layout][i].slot[k].state == SLOT_SYNCING)
                return true;
    return false;
}

/* Files have got a third replica since the backup. The metadata is lost while a dead server's
 * replicas are rebuilt. */
static void restore_during_a_rebuild(void)
{
    enum { FILES = 32 };
    char path[NAME_SIZE];
    struct sample files[FILES];
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        files[i] = sample_put(path, 800 << 10);
    }
    const struct backup *b = make_backup();
    set_replicas(3, "");
    AWAIT(replicas_of(0).count == 3 * FILES);
    unmount_all();
    insist(GOOD, "config set background_bandwidth 500KiB");
    insist(GOOD, "config set down_out 1s");
    chunkservers_kill(0, 1);
    await_line(metaserver(0), " slots.replace ");
    world_sleep_us(world_between(200 * MS, 2 * SECOND));
    EXPECT(is_rebuilding(3));
    disaster_lose_metaservers(NULL);

    restore_backup(b, true);
    insist(GOOD, "config set return_wait 1s");
    for (unsigned i = 0; i < FILES; i++)
        expect_file(&files[i]);
    EXPECT(!health_says("DISK_LACKED"));
}

/* ---- F7: the backup names chunks that were copied on write, and deleted ---- */

static struct {
    struct sample sample;
    struct places sources, drafts;
} torn;

static void hang_in_draft_flush(struct drive *drive, const struct disk_call *call)
{
    if (call->kind != DISK_FLUSH || watch_layout_of(call->path) == 0 ||
        strtoull(strrchr(call->path, '/') + 1, NULL, 16) != torn.sample.inode ||
        strcmp(call->path, torn.sources.at[0].path) == 0)
        return;
    struct place *draft = &torn.drafts.at[torn.drafts.count++];
    draft->drive = drive;
    (void)snprintf(draft->path, sizeof draft->path, "%s", call->path);
    world_sleep_us(HOUR);
}

static void write_in_vain(void *arg)
{
    (void)arg;
    EXPECT(sample_try_store(&torn.sample, 0, BLOCK_SIZE) != 0);
}

/* The mounts and the chunkservers die before the copy is flushed. It has its full length, but a
 * block in its middle is lost, as a power cut may leave it. */
static void tear_a_copy(const struct sample *s)
{
    static const uint8_t zeros[BLOCK_SIZE];
    torn.sample = as_now(s);
    torn.sources = replicas_of(s->inode);
    site.on_disk_call = hang_in_draft_flush;
    world_spawn(write_in_vain, NULL);
    AWAIT(torn.drafts.count == site.replicas);
    site.on_disk_call = NULL;
    daemon_kill(&site.clients[0]->daemons[MOUNT]);
    chunkservers_kill(0, site.server_count);
    for (const struct place *p = torn.drafts.at; p < torn.drafts.at + torn.drafts.count; p++) {
        EXPECT(files_size(p->drive->machine->host, p->path) >= (int64_t)(BLOCK_SIZE + s->size));
        files_overwrite(p->drive->machine->host, p->path, s->size / 2, slice_of(zeros, BLOCK_SIZE));
    }
}

static const struct backup *back_up_with_an_orphan(void)
{
    make_directory("limited");
    insist(GOOD, "quota set cairn:/limited --size 1G");
    struct sample orphan = sample_create("limited/orphan", MIB);
    struct handle handle = sample_open(&orphan, OPEN_READ);
    must_call(CALL(unlink, .inode = inode_of("limited"), .name = "orphan"));
    must_call(CALL(sync, .inode = ROOT_INODE));
    const struct backup *b = make_backup();
    sample_close(handle);
    return b;
}

/* Each file gets its newer chunk, and never a torn copy. */
static void restore_after_copies_on_write(void)
{
    struct sample copied = sample_create("d/copied", 2 * MIB),
                  twice = sample_create("d/twice", 8 * MIB);
    struct sample source = sample_create("source", 2 * MIB), clone = sample_clone(&source, "clone");
    make_directory("moved");
    struct sample moved = sample_create("moved/f", BLOCK_SIZE);
    mark(&moved, FAR);
    const struct backup *b = back_up_with_an_orphan();

    take("d", "s");
    mark(&copied, 1);
    mark(&twice, 1);
    drop("d", "s");
    mark(&source, 1);
    mark(&clone, 1);
    set_replicas(1, "moved/f");
    take("moved", "s");
    mark(&moved, 0); /* only one of its two chunks */
    drop("moved", "s");
    struct sample *files[] = {&copied, &twice, &source, &clone, &moved, NULL};
    for (struct sample **s = files; *s; s++)
        await_chunk_files(*s, 2);
    take("d", "again");
    tear_a_copy(&twice);

    disaster_lose_metaservers(NULL);
    chunkservers_start(0, site.server_count);
    restore_backup(b, false);
    verdict_heals(true);
    for (struct sample **s = files; *s; s++)
        expect_file(*s);
    mark(&twice, 2); /* no chunk of the lost history shows in it */
    expect_file(&twice);
    finish_restore();
    insist(GOOD, "damage ls");
}

static bool has_scheduled_snapshot(void)
{
    return strstr(run_on(site.admin, MINUTE, "cairn snapshot ls").text, "auto") != NULL;
}

/* F8: a snapshot that the lost history has removed shows its own bytes, or an error. */
static void restore_of_a_removed_snapshot(void)
{
    make_directory("kept");
    make_directory("planned");
    struct sample written = sample_create("d/written", 2 * MIB),
                  idle = sample_create("d/idle", 2 * MIB);
    struct sample kept = sample_create("kept/f", 2 * MIB);
    struct sample old_written = as_now(&written), old_idle = as_now(&idle),
                  old_kept = as_now(&kept);
    take("d", "s");
    take("kept", "s");
    const struct backup *b = make_backup();
    drop("d", "s");
    mark(&written, 1);
    mark(&kept, 1);
    await_chunk_files(&written, 2);

    disaster_lose_metaservers(NULL);
    restore_backup(b, false);
    verdict_heals(true);
    expect_file(&written);
    expect_file(&old_kept); /* it is intact */
    old_written = sample_at(&old_written, "d/.snap/s/written");
    EXPECT(err_errno(sample_try(site.clients[0], &old_written)) == EIO);
    EXPECT(is_listed_as_damaged(old_written.path));
    kept = as_now(&old_kept);
    mark(&idle, 2);
    mark(&kept, 2);
    expect_file(&kept);
    expect_file_at(&old_idle, "d/.snap/s/idle");
    expect_file_at(&old_kept, "kept/.snap/s/f");

    insist(GOOD, "snapshot schedule cairn:/planned --daily 1");
    world_sleep_us(2 * MINUTE);
    EXPECT(!has_scheduled_snapshot()); /* while deletes are held */
    finish_restore();
    AWAIT(has_scheduled_snapshot());
    drop("d", "s");
    insist(GOOD, "damage ls");
    EXPECT(check_metadata());
}

/* ---- F27 ---- */

/* A full cluster overwrites a file in place, once nothing shares its chunk. The backup still has a
 * clone of it, a snapshot of it, and a snapshot of an earlier clone. */
static void restore_names_what_shares_a_write(void)
{
    insist(GOOD, "trash off cairn:/");
    make_directory("e");
    make_directory("idle");
    take("d", "before");
    struct sample s = sample_create("d/f", 4 * MIB), other = sample_create("idle/f", MIB);
    struct sample clone = sample_clone(&s, "clone"), twin = sample_clone(&other, "twin");
    (void)sample_clone(&s, "e/f");
    take("d", "own");
    take("e", "cloned");
    take("idle", "other");
    insist(GOOD, "rm cairn:/e/f");
    take("e", "after");
    const struct backup *b = make_backup();
    int64_t backup_ns = hosts_true_us() * 1000;
    drop("d", "own");
    drop("e", "cloned");
    insist(GOOD, "rm cairn:/clone");
    crowd(CLASS_DEFAULT, MIB);
    world_sleep_us(10 * SECOND);
    mark(&s, 1);

    disaster_lose_metaservers(NULL);
    struct outcome o;
    AWAIT((o = disaster_try_revival(site.servers[0], b, false)).status == 0);
    EXPECT(strstr(o.text, "/d/.snap/own\n") && strstr(o.text, "/e/.snap/cloned\n"));
    EXPECT(!strstr(o.text, "/before") && !strstr(o.text, "/after") && !strstr(o.text, "/other"));
    daemon_start(metaserver(0));
    remount();
    expect_file_at(&s, "d/f");
    EXPECT(attributes_of(&clone).ctime_ns > backup_ns && attributes_of(&twin).ctime_ns < backup_ns);
    EXPECT(check_metadata());
}

/* ---- F8 ---- */

static void go_back_to(const struct backup *b)
{
    unmount_all();
    disaster_lose_metaservers(NULL);
    restore_backup(b, false);
    verdict_heals(true);
}

/* A backup is restored, programs write, and then a newer backup turns up. Its snapshot and its
 * clone share chunks that the older backup did not know to be frozen. They have not changed. Nor
 * does a file get bytes that are older than the newer backup. */
static void restore_of_a_newer_backup(void)
{
    make_directory("kept");
    struct sample file = sample_create("d/f", 2 * MIB), kept = sample_create("kept/f", 2 * MIB);
    struct sample old_file = as_now(&file), old_kept = as_now(&kept);
    take("kept", "s");
    const struct backup *older = make_backup();
    mark(&kept, 7);
    EXPECT(replicas_of(sample_clone(&file, "d/clone").inode).count == 0);
    take("d", "s");
    const struct backup *newer = make_backup();
    mark(&kept, 8);

    go_back_to(older);
    mark(&file, 1);
    expect_file(&file);
    expect_file(&old_kept);
    mark(&old_kept, 1);

    go_back_to(newer);
    expect_file(&old_file);
    expect_file_at(&old_file, "d/clone");
    expect_file_at(&old_file, "d/.snap/s/f");
    expect_file_at(&old_file, "d/.snap/s/clone");
    expect_file(&kept);
    finish_restore();
}

/* ---- F7: chunks that are newer than the backup are damaged ---- */

/* Without their indexes the servers read all headers, as after a power cut. */
static void spoil_header(const struct place *p)
{
    EXPECT(files_flip(p->drive->machine->host, p->path, 0, 0xff));
    for (unsigned i = 0; i < site.server_count; i++)
        files_remove(site.servers[i]->host, TARGET_DIRECTORY "/index");
    site.has_rotted = site.has_lost_headers = true;
}

/* The newest generation of the file's second chunk, which has one replica. */
static struct place second_chunk(const struct sample *s)
{
    struct places all = replicas_of(s->inode);
    struct chunk_id id, newest = {0};
    struct place found = {0};
    for (const struct place *p = all.at; p < all.at + all.count; p++)
        if (chunk_id_parse(strrchr(p->path, '/') + 1, &id) == 0 && id.index == 1 &&
            id.generation >= newest.generation) {
            newest = id;
            found = *p;
        }
    EXPECT(found.drive);
    return found;
}

static void expect_second_chunk_lost(const struct sample *s)
{
    struct handle handle = sample_open(s, OPEN_READ);
    EXPECT(sample_read(s, handle, 0, BLOCK_SIZE) == 0);
    EXPECT(err_errno(sample_read(s, handle, CHUNK_SIZE, BLOCK_SIZE)) == EIO);
    sample_close(handle);
}

static void mark_both_chunks(struct sample *s)
{
    mark(s, 0);
    mark(s, FAR);
}

/* One bad or missing replica of two costs nothing. Each server is the head of some of the files. */
static void restore_beside_bad_replicas(void)
{
    enum { FILES = 24, BAD_HEADERS = 8 };
    char path[NAME_SIZE];
    struct sample files[FILES];
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        files[i] = sample_create(path, 2 * BLOCK_SIZE);
    }
    const struct backup *b = make_backup();
    take("d", "s");
    for (unsigned i = 0; i < FILES; i++)
        mark(&files[i], 1);
    drop("d", "s");
    AWAIT(replicas_of(0).count == 2 * FILES);

    unmount_all();
    disaster_lose_metaservers(NULL);
    chunkservers_kill(0, site.server_count);
    for (unsigned i = 0; i < FILES; i++) {
        struct place p = replicas_of(files[i].inode).at[i % 2];
        if (i < BAD_HEADERS)
            spoil_header(&p);
        else
            files_remove(p.drive->machine->host, p.path);
    }
    chunkservers_start(0, site.server_count);
    restore_backup(b, false);
    verdict_heals(true);
    for (unsigned i = 0; i < FILES; i++)
        expect_file(&files[i]);
    EXPECT(check_metadata());
}

/* A lost chunk reads as an error, never as an older one, and its file keeps its other chunks. Two
 * chunks are given up before the metadata is lost. Nobody has seen the damage of the third. */
static void restore_beside_lost_chunks(void)
{
    set_replicas(1, "d");
    struct sample moved = sample_create("moved", 0), seen = sample_create("d/seen", 0),
                  unseen = sample_create("d/unseen", 0);
    struct sample *files[] = {&moved, &seen, &unseen, NULL};
    for (struct sample **s = files; *s; s++)
        mark_both_chunks(*s);
    const struct backup *b = make_backup();
    take("d", "s");
    mark_both_chunks(&seen);
    mark_both_chunks(&unseen);
    drop("d", "s");
    set_replicas(1, "moved");
    AWAIT(replicas_of(0).count == 3 * 2);
    take("d", "s"); /* it keeps older chunks that a restore could take */
    mark_both_chunks(&seen);
    mark_both_chunks(&unseen);
    struct place lost[] = {second_chunk(&moved), second_chunk(&seen), second_chunk(&unseen)};

    unmount_all();
    chunkservers_kill(0, site.server_count);
    spoil_header(&lost[0]);
    spoil_header(&lost[1]);
    chunkservers_start(0, site.server_count);
    remount();
    AWAIT(watch_is_whole());
    expect_second_chunk_lost(&moved);
    expect_second_chunk_lost(&seen);

    unmount_all();
    disaster_lose_metaservers(NULL);
    chunkservers_kill(0, site.server_count);
    spoil_header(&lost[2]);
    chunkservers_start(0, site.server_count);
    restore_backup(b, false);
    verdict_heals(true);
    for (struct sample **s = files; *s; s++) {
        expect_second_chunk_lost(*s);
        AWAIT(is_listed_as_damaged((*s)->path));
    }
    EXPECT(check_metadata());
}

/* The first disk delays the survey, so that the last one has replied before it dies. */
static int kill_during_the_survey(void *arg, const struct disk_call *call)
{
    (void)arg;
    if (call->kind == DISK_OPEN && strstr(call->path, "/cairn/table")) {
        world_sleep_us(SECOND);
        daemon_kill(chunkserver(2));
    }
    return 0;
}

/* A disk that replies to the survey, but gives no list, counts as silent. */
static void restore_without_a_list(void)
{
    struct sample s = sample_create("d/f", MIB);
    const struct backup *b = make_backup();
    struct disk *disk = site.servers[0]->drives[0].disk;
    disk_fault_fn *usual = disk->fault;
    mark(&s, 1);
    unmount_all();
    disaster_lose_metaservers(NULL);
    for (unsigned allows = 0; allows < 2; allows++) {
        world_sleep_us(2 * LEASE_US);
        disk->fault = kill_during_the_survey;
        struct outcome o = disaster_try_revival(site.servers[0], b, allows);
        disk->fault = usual;
        EXPECT(strstr(o.text, "3 of 3 have replied") && strstr(o.text, "the chunks of s3.1"));
        EXPECT(allows ? o.status == 0 && strstr(o.text, "may have outdated data: ")
                      : o.status != 0 && strstr(o.text, "add --allow-silent"));
        chunkservers_start(2, 3);
    }
    daemon_start(metaserver(0));
    remount();
    verdict_heals(true);
    expect_file(&s);
}

/* ---- D4, F7: the survivor of three metaservers was behind ---- */

/* The time in the command that lists files, behind this text of a report. */
static int64_t time_behind(const char *report, const char *text)
{
    const char *found = strstr(report, text);
    EXPECT(found);
    char *rest;
    int64_t seconds = strtoll(found + strlen(text), &rest, 10);
    return seconds * 1000000000 + strtoll(rest + 1, NULL, 10);
}

/* It needs the disks, and goes on without a silent one only if that is allowed. Returns the time
 * after which the ctime of each listed file lies. */
static int64_t recover_without_the_last_disk(struct machine *survivor)
{
    chunkservers_kill(0, site.server_count);
    disaster_lose_metaservers(survivor);
    site.meta_count = 1;
    struct outcome o = disaster_try_revival(survivor, NULL, true);
    EXPECT(o.status == 1 && strstr(o.text, "Start its chunkserver"));
    chunkservers_start(0, 2);
    world_sleep_us(SECOND);
    o = disaster_try_revival(survivor, NULL, false);
    EXPECT(o.status == 1 && strstr(o.text, "permanently lost, add --allow-silent"));
    o = disaster_try_revival(survivor, NULL, true);
    const char *silent = strstr(o.text, "s3.1 at ");
    EXPECT(o.status == 0 && silent && strstr(silent, "does not reply") &&
           strstr(o.text, "repeat this step"));
    EXPECT(strstr(o.text, "lost all later writes: 2\n"));
    int64_t listed_ns = time_behind(o.text, "-newerct @");
    EXPECT(strstr(o.text, "may have outdated data: ") &&
           time_behind(o.text, "-newerct '@") < listed_ns);
    chunkservers_start(2, 3);
    daemon_start(&survivor->daemons[METASERVER]);
    remount();
    verdict_heals(true);
    return listed_ns;
}

/* No chunk of the lost history shows in a hole, and the files with newer or lost bytes are listed.
 */
static void recovery_from_behind(void)
{
    struct machine *survivor = site.servers[2];
    make_leader(survivor); /* so it has all of these */
    for (unsigned i = 0;
         i == 0 || replicas_of(0).at[replicas_of(0).count - 1].drive->machine != survivor; i++) {
        char path[NAME_SIZE]; /* until one is on the disk that will be silent */
        (void)snprintf(path, sizeof path, "d/f%u", i);
        (void)sample_create(path, 1);
    }
    struct sample idle = sample_create("idle", 2 * MIB), grown = sample_create("grown", 2 * MIB);
    struct sample written = sample_create("written", 2 * MIB),
                  purged = sample_create("purged", 2 * MIB);
    struct sample frozen = sample_create("d/frozen", 2 * MIB), clone = sample_clone(&idle, "clone");
    struct sample reverted[] = {as_now(&grown), as_now(&clone)};
    unmount_all();
    daemon_kill(&survivor->daemons[METASERVER]);
    remount();
    world_sleep_us(LEASE_US);

    mark(&written, 1);
    mark(&grown, FAR + 1);
    mark(&clone, 600);
    take("d", "s");
    mark(&frozen, 1);
    drop("d", "s");
    insist(GOOD, "rm cairn:/purged");
    insist(GOOD, "trash purge cairn:/ --yes");
    await_chunk_files(&purged, 0);
    await_chunk_files(&frozen, 2);
    unmount_all();

    int64_t listed_ns = recover_without_the_last_disk(survivor);
    expect_file(&idle);
    expect_file(&written);
    expect_file(&frozen);
    EXPECT(attributes_of(&idle).ctime_ns <= listed_ns &&
           attributes_of(&purged).ctime_ns <= listed_ns);
    for (struct sample **s = (struct sample *[]){&written, &frozen, &grown, &clone, NULL}; *s; s++)
        EXPECT(attributes_of(*s).ctime_ns > listed_ns);
    EXPECT(is_listed_as_damaged("purged"));
    for (struct sample *s = reverted; s < reverted + 2; s++) {
        mark(s, 700);
        mark(s, FAR + 6);
        expect_file(s);
    }
    EXPECT(health_says("DELETES_HELD"));
    finish_restore();
}

const struct drill restore_drills[] = {
    DRILL(restore_during_a_rebuild, 4, 1, 2),
    DRILL(restore_after_copies_on_write, 2, 1, 2),
    DRILL(restore_of_a_removed_snapshot, 2, 1, 2),
    DRILL(restore_names_what_shares_a_write, 2, 1, 2),
    DRILL(restore_of_a_newer_backup, 2, 1, 2),
    DRILL(restore_beside_bad_replicas, 2, 1, 2),
    DRILL(restore_beside_lost_chunks, 2, 1, 2),
    DRILL(restore_without_a_list, 3, 1, 3),
    DRILL(recovery_from_behind, 3, 1, 2, .metaservers = 3),
    {NULL, NULL, {0}},
};
