/* Drills in which a metaserver is killed, or gets an error, at each call to its disk (points.h).
 * The client keeps its session. Afterwards the metaserver must have all that was acknowledged,
 * once. The victim is the metaserver of the last server. */
#include "config.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/points.h"
#include "tests/sim/cluster/tree.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define FAILOVER_US (10 * SECOND)  /* the longest call while the others have a quorum */
enum { SEGMENT_BYTES = 64 << 10 }; /* 16 blocks: a new segment after every few entries */

static struct machine *victim;
static char directory[NAME_SIZE]; /* of its metaserver */

/* ---- steps ---- */

static void tune_mount(const struct host *host, struct client_options *options)
{
    (void)host;
    options->no_cache = options->waits = true;
}

static struct daemon *begin(void)
{
    victim = site.servers[site.server_count - 1];
    (void)snprintf(directory, sizeof directory, "/var/lib/cairn/m%u", victim->meta_id);
    while (site.client_count > 1)
        daemon_stop(&site.clients[--site.client_count]->daemons[MOUNT]);
    site.tune_mount = tune_mount;
    remount();
    return &victim->daemons[METASERVER];
}

/* Without a quorum of others, a call waits for the victim, and a full disk may refuse it. */
static void change(unsigned count)
{
    bool has_spare =
        metaserver_count() == 3 && metaserver(0)->is_wanted && metaserver(1)->is_wanted;
    while (count-- > 0) {
        uint64_t begun_us = world_now_us();
        int status = tree_change();
        if (status != 0 && (status != -ERR_NO_SPACE || has_spare || !points_error_lasts()))
            world_fail("a change fails with %s", err_name(status));
        EXPECT(!has_spare || world_now_us() - begun_us < FAILOVER_US);
    }
}

/* On each metaserver that is wanted. A follower first applies the last changes. */
static void checkpoint(void)
{
    world_sleep_us(metaserver_count() > 1 ? 200 * MS : 0);
    for (unsigned i = 0; i < site.server_count; i++)
        if (metaserver(i)->is_wanted)
            insist(GOOD, "meta checkpoint --node m%u", site.servers[i]->meta_id);
}

/* The log then begins behind the older checkpoint, and goes on behind the newer one. */
static void make_two_checkpoints(void)
{
    change(40);
    checkpoint();
    change(20);
    checkpoint();
    change(20);
}

static void start(struct daemon *d)
{
    world_sleep_us(MS); /* points.c judges the end of the last process */
    daemon_start(d);
}

/* As after a reboot. */
static void distrust_database(void)
{
    char path[TEXT_SIZE];
    (void)snprintf(path, sizeof path, "%s/database.state", directory);
    files_write(victim->host, path, slice_str("open boot=another mount=0\n"));
}

struct newest {
    uint64_t index;
    char path[TEXT_SIZE];
};

static void consider_checkpoint(void *arg, const char *path)
{
    struct newest *n = arg;
    const char *name = strstr(path, "/checkpoint-");
    uint64_t index = name && !strstr(name, ".tmp") ? strtoull(strchr(name, '-') + 1, NULL, 10) : 0;
    if (index > n->index) {
        n->index = index;
        (void)snprintf(n->path, sizeof n->path, "%s", path);
    }
}

static struct newest newest_checkpoint(void)
{
    struct newest n = {0};
    files_walk(victim->host, directory, consider_checkpoint, &n);
    return n;
}

/* Makes the victim a cluster of one. A try may fail only by the harm of a point. */
static void recover_victim(void)
{
    uint64_t index = newest_checkpoint().index;
    daemon_kill(&site.clients[0]->daemons[MOUNT]);
    disaster_lose_metaservers(victim);
    bool may_fail = !points_have_struck();
    for (unsigned tries = 1;; tries++) {
        struct outcome o = disaster_try_revival(victim, NULL, false);
        uint64_t before = index;
        index = newest_checkpoint().index;
        if (index > before + UINT32_MAX / 2 && !strstr(o.text, "metadata from the"))
            world_fail("the new history has begun without a report: %s", o.text);
        if (o.status == 0)
            break;
        if (!may_fail || !points_have_struck() || (tries > 1 && o.status < PROCESS_SIGNALED))
            world_fail("the recovery fails: %s", o.text);
    }
}

/* ---- the verdict ---- */

static void end_faults(void)
{
    points_end();
    for (; points_error_lasts(); world_sleep_us(SECOND / 2))
        change(1);
}

static void await_service(struct daemon *d)
{
    if (!d->is_wanted)
        start(d);
    if (!site.clients[0]->daemons[MOUNT].is_wanted)
        daemon_start(&site.clients[0]->daemons[MOUNT]);
    AWAIT(mount_is_up(site.clients[0]));
    if (metaserver_count() > 1)
        make_leader(victim);
}

/* The victim leads, and has the tree as it was at `oldest_age` or later. The database alone would
 * hide a loss in the log, so it is then rebuilt. */
static void judge(struct daemon *d, unsigned oldest_age)
{
    await_service(d);
    unsigned age = tree_read_age();
    EXPECT(age >= oldest_age && check_metadata());
    daemon_kill(d);
    distrust_database();
    await_service(d);
    EXPECT(tree_read_age() == age && daemon_has_logged(d, " database.rebuild "));
    daemon_stop(d);
    EXPECT(process_status(d->process) == 0);
}

static void finish(struct daemon *d)
{
    end_faults();
    judge(d, tree_age());
}

/* ---- one metaserver ---- */

/* R17, D17: nothing is configured but the directory. */
static void meta_first_start(void)
{
    char config[TEXT_SIZE];
    struct daemon *d = begin();
    site_stop();
    files_remove(victim->host, directory);
    (void)snprintf(config, sizeof config, "[node]\ndata = %s\n[cluster]\nshards = 8\n", directory);
    files_write(victim->host, METASERVER_CONF, slice_str(config));
    points_begin(victim);
    start(d);
    AWAIT(daemon_has_logged(d, " leader.ready "));
    points_end();
    AWAIT(!points_error_lasts());
    daemon_kill(d);
    start(d);
    AWAIT(daemon_has_logged(d, " leader.ready "));
}

/* R17: a start after a kill. Then segments fill up, and become spares behind two checkpoints. */
static void meta_new_segments(void)
{
    struct daemon *d = begin();
    change(30);
    daemon_kill(d);
    points_begin(victim);
    start(d);
    for (unsigned i = 0; i < 2; i++) {
        change(12);
        checkpoint();
    }
    change(12);
    finish(d);
}

/* R11: each checkpoint removes the oldest one, and trims the log. */
static void meta_new_checkpoints(void)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    change(40);
    points_begin(victim);
    checkpoint();
    change(3);
    checkpoint();
    change(1);
    finish(d);
}

static void meta_stop_and_start(void)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    points_begin(victim);
    change(1);
    daemon_stop(d);
    start(d);
    change(1);
    finish(d);
}

static void rebuild_database(bool is_newest_damaged)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    daemon_kill(d);
    distrust_database();
    struct newest n = newest_checkpoint();
    if (is_newest_damaged)
        EXPECT(
            files_flip(victim->host, n.path, (uint64_t)files_size(victim->host, n.path) / 2, 16));
    points_begin(victim);
    start(d);
    change(2);
    finish(d);
}

/* R11, R18 */
static void meta_rebuild(void)
{
    rebuild_database(false);
}

static void meta_rebuild_from_older_checkpoint(void)
{
    rebuild_database(true);
}

static void meta_recovery(void)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    daemon_kill(d);
    points_begin(victim);
    recover_victim();
    finish(d);
}

/* Only the database has the state. So no error may make a start remove it. */
static void meta_recovery_without_checkpoints(void)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    checkpoint();
    daemon_stop(d);
    disaster_rot_checkpoints(victim);
    points_begin(victim);
    recover_victim();
    finish(d);
}

/* ---- three metaservers ---- */

/* Checkpoints and votes make the rarer calls. The harm may make these commands fail. */
static void work_and_hand_over(const struct machine *first, const struct machine *next)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    make_leader(first);
    points_begin(victim);
    change(12);
    (void)CAIRN("meta checkpoint --node m%u --timeout 3", victim->meta_id);
    change(4);
    (void)CAIRN("meta transfer m%u --timeout 3", next->meta_id);
    change(4);
    finish(d);
}

/* R19 to R21 */
static void meta_leader_at_work(void)
{
    work_and_hand_over(site.servers[2], site.servers[1]);
}

static void meta_follower_at_work(void)
{
    work_and_hand_over(site.servers[1], site.servers[2]);
}

/* The victim leaves, and the others drop the log that it needs. Returns the age of its tree: it was
 * half of the quorum for that change. */
static unsigned leave_behind(struct daemon *d, unsigned link_count)
{
    daemon_kill(metaserver(0));
    change(1);
    daemon_kill(d);
    unsigned age = tree_age();
    start(metaserver(0));
    tree_add_links(link_count);
    make_two_checkpoints();
    for (unsigned i = 0; i < 2; i++) { /* they keep more entries in memory than on disk */
        daemon_kill(metaserver(i));
        start(metaserver(i));
    }
    change(1);
    return age;
}

/* R9: the victim gets a checkpoint, and is then needed for the quorum. A recovery shows what it
 * holds by itself. */
static void install_checkpoint(struct daemon *d)
{
    points_begin(victim);
    start(d);
    change(3);
    AWAIT(points_have_struck() || daemon_has_logged(d, " snapshot.installed "));
    end_faults();
    make_leader(victim);
    daemon_kill(metaserver(0));
    change(3);
    recover_victim();
    judge(d, tree_age());
}

/* The checkpoint has several pieces. */
static void meta_install(void)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    (void)leave_behind(d, 300);
    install_checkpoint(d);
}

static void meta_install_as_first_checkpoint(void)
{
    struct daemon *d = begin();
    (void)leave_behind(d, 0);
    install_checkpoint(d);
}

static void meta_install_after_wipe(void)
{
    struct daemon *d = begin();
    (void)leave_behind(d, 0);
    files_remove(victim->host, directory);
    install_checkpoint(d);
}

/* B27: the victim has started its threads, and can start no further one. */
static void install_at_the_limit_of_threads(void)
{
    struct daemon *d = begin();
    (void)leave_behind(d, 0);
    start(d);
    await_line(d, " snapshot.fetch ");
    EXPECT(!daemon_has_logged(d, " snapshot.installed "));
    process_limit_threads(d->process, true);
    AWAIT(daemon_has_logged(d, " snapshot.installed "));
    daemon_kill(metaserver(0));
    change(3);
}

/* R9: the others are lost at the moment of the harm. The victim has a state that once existed. */
static void meta_install_and_lose_the_others(void)
{
    struct daemon *d = begin();
    make_two_checkpoints();
    unsigned age = leave_behind(d, 0);
    points_begin(victim);
    start(d);
    change(3);
    for (uint64_t end_us = world_now_us() + 2 * SECOND;
         !points_have_struck() && world_now_us() < end_us;)
        world_sleep_us(MS);
    EXPECT(points_have_struck() || daemon_has_logged(d, " snapshot.installed "));
    points_end();
    world_sleep_us(MS);
    recover_victim();
    judge(d, age);
}

/* ---- retirement ---- */

static unsigned retiring;

static void retire(void *arg)
{
    struct machine *server = arg;
    server->daemons[CHUNKSERVER].may_exit = true;
    if (run_on(site.admin, 10 * MINUTE, "cairn server retire %s --yes", server->host->name)
            .status == EXIT_GOOD)
        site_drop_server(server);
    retiring--;
}

/* Four voters look like a move that is half done, so each command may remove one. */
static void two_retirements_at_once(void)
{
    add_metaservers(4);
    const struct machine *spared = site.servers[0];
    while (spared->meta_id == 0)
        spared = any_server();
    make_leader(spared);
    for (unsigned i = 0; i < site.server_count && retiring < 2; i++)
        if (site.servers[i]->meta_id != 0 && site.servers[i] != spared) {
            retiring++;
            world_spawn(retire, site.servers[i]);
        }
    AWAIT(retiring == 0);
    EXPECT(strstr(run_on(site.admin, MINUTE, "cairn status").text, " 3/3 up"));
}

static uint64_t cut_after_us;

static void cut_soon(void *server)
{
    world_sleep_us(cut_after_us);
    machine_cut_power(server);
}

/* These commands talk to the leader alone. It loses power at each moment of their work. */
static void commands_follow_the_leader(void)
{
    for (cut_after_us = 0; cut_after_us < 30000; cut_after_us += 1500)
        for (unsigned i = 0; i < 2; i++) {
            make_leader(site.servers[2]);
            world_spawn(cut_soon, site.servers[2]);
            EXPECT(CAIRN("%s", i ? "fsck" : "meta backup /var/lib/cairn/backups") == EXIT_GOOD);
            world_sleep_us(SECOND);
            machine_return_power(site.servers[2]);
            daemon_start(metaserver(2));
            daemon_start(chunkserver(2));
            world_sleep_us(10 * SECOND);
        }
}

#define ON_ONE(name)   DRILL(name, 1, 1, 1, .segment_bytes = SEGMENT_BYTES)
#define ON_THREE(name) DRILL(name, 3, 1, 1, .segment_bytes = SEGMENT_BYTES, .metaservers = 3)

const struct drill metaserver_drills[] = {
    ON_ONE(meta_first_start),
    ON_ONE(meta_new_segments),
    ON_ONE(meta_new_checkpoints),
    ON_ONE(meta_stop_and_start),
    ON_ONE(meta_rebuild),
    ON_ONE(meta_rebuild_from_older_checkpoint),
    ON_ONE(meta_recovery),
    ON_ONE(meta_recovery_without_checkpoints),
    ON_THREE(meta_leader_at_work),
    ON_THREE(meta_follower_at_work),
    ON_THREE(meta_install),
    ON_THREE(meta_install_as_first_checkpoint),
    ON_THREE(meta_install_after_wipe),
    ON_THREE(meta_install_and_lose_the_others),
    ON_THREE(install_at_the_limit_of_threads),
    ON_THREE(commands_follow_the_leader),
    DRILL(two_retirements_at_once, 5, 1, 1, .metaservers = 3),
    {NULL, NULL, {0}},
};
