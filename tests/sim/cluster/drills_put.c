/* Drills on puts (P1): `cairn cp` makes a small file with one log entry, and only after its chunk
 * is on the disks. */
#include "config.h"

#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/world/files.h"

enum { FILES = 100, FILE_BYTES_MAX = 40000 };

static struct sample sources[FILES];

/* Gives all files of /tmp/tree new contents. The first ones are too few to be put. */
static void write_sources(void)
{
    for (unsigned i = 0; i < FILES; i++) {
        struct sample *s = &sources[i];
        char path[TEXT_SIZE];
        s->size = i % 10 == 9 ? 0 : world_between(1, FILE_BYTES_MAX);
        s->data = xmalloc(s->size + 1);
        change_fill(&(struct change){.to = s->size, .seed = world_below(UINT64_MAX)}, 0, s->data,
                    s->size);
        (void)snprintf(s->path, sizeof s->path, "d/tree/f%u", i);
        (void)snprintf(path, sizeof path, "/tmp/tree/f%u", i);
        files_write(site.admin, path, slice_of(s->data, s->size));
    }
}

static void check_copies(void)
{
    for (unsigned i = 0; i < FILES; i++) {
        struct sample copy = sample_at(&sources[i], sources[i].path);
        sample_check(&copy);
    }
}

static uint64_t log_length(void)
{
    json_t *status = ask("status");
    uint64_t index = number_of(json_object_get(status, "meta"), "commit_index");
    json_decref(status);
    return index;
}

/* The second round replaces files that the mount has read. Without puts, a file takes three or four
 * entries. */
static void puts_outlive_a_power_cut(void)
{
    for (unsigned round = 0; round < 2; round++) {
        write_sources();
        uint64_t before = log_length();
        insist(GOOD, "cp -r /tmp/tree cairn:/d");
        cut_all_power();
        EXPECT(log_length() - before < 5 * FILES / 2);
        check_copies();
    }
    expect_sound();
}

static void cut_power_soon(void *arg)
{
    world_sleep_us(world_between(SECOND, 3 * SECOND));
    cut_all_power();
    *(bool *)arg = true;
}

/* A tool keeps no writes, so the command must copy a file again if the cut has taken some. */
static void puts_meet_a_power_cut(void)
{
    bool has_cut = false;
    write_sources();
    world_spawn(cut_power_soon, &has_cut);
    int status = CAIRN("cp -r --bwlimit 400K /tmp/tree cairn:/d");
    EXPECT(has_cut && status == EXIT_GOOD);
    check_copies();
    AWAIT(!health_says("LOST")); /* of such a file's first chunk, which is garbage */
    expect_sound();
}

static void kill_leader_soon(void *arg)
{
    (void)arg;
    world_sleep_us(world_below(100 * MS));
    daemon_kill(metaserver(0));
    daemon_start(metaserver(0));
}

/* The bundles of a client survive a restart of the leader, and a restore after they were repacked.
 */
static void puts_share_bundles(void)
{
    write_sources();
    bool is_killed = world_one_in(2); /* a new leader may take no puts yet */
    if (is_killed)
        world_spawn(kill_leader_soon, NULL);
    insist(GOOD, "cp -r /tmp/tree cairn:/d");
    EXPECT(is_killed || replicas_of(0).count < FILES);
    for (unsigned i = FILES / 2; i < FILES; i += 3) { /* each write copies a member out */
        sources[i].inode = inode_of(sources[i].path);
        sample_store(&sources[i], sources[i].size / 2, 100);
    }
    check_copies();
    const struct backup *b = make_backup();
    cool_all();
    disaster_lose_metaservers(NULL);
    restore_backup(b, false);
    finish_restore();
    world_sleep_us(2 * MINUTE);
    check_copies();
    expect_sound();
}

const struct drill put_drills[] = {
    DRILL(puts_outlive_a_power_cut, 3, 1, 2),
    DRILL(puts_meet_a_power_cut, 3, 1, 2),
    DRILL(puts_share_bundles, 6, 1, 2),
    {NULL, NULL, {0}},
};
