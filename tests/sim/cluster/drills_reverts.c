/* Drills in which a chunkserver is reverted with its memory and its disk, or only seems to be
 * (H8). */
#include "config.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/batch.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"
#include "tests/world/net.h"

enum { FILE_BYTES = 3000, IMAGE_FILES_MAX = 32 };

/* ---- snapshots of a virtual machine ---- */

/* Its files are put back in place, under the running process. So the drill must neither make nor
 * remove one meanwhile. */
static struct image {
    unsigned server, count;
    struct image_file {
        char path[TEXT_SIZE];
        uint8_t *data;
        size_t size;
    } files[IMAGE_FILES_MAX];
} images[2];

static void save_file(void *arg, const char *path)
{
    struct image *image = arg;
    struct host *host = site.servers[image->server]->host;
    EXPECT(image->count < IMAGE_FILES_MAX);
    struct image_file *f = &image->files[image->count++];
    (void)snprintf(f->path, sizeof f->path, "%s", path);
    f->size = (size_t)files_size(host, path);
    f->data = xcalloc(f->size + 1, 1);
    (void)files_read(host, path, 0, f->data, f->size);
}

static void save(unsigned server)
{
    images[server] = (struct image){.server = server};
    files_walk(site.servers[server]->host, TARGET_DIRECTORY, save_file, &images[server]);
    process_save(chunkserver(server)->process);
}

static void halt(unsigned server)
{
    process_signal(chunkserver(server)->process, SIGSTOP);
}

/* The world cannot stop the workers of a reverted process. So this restarts it just before the
 * leader would: one heartbeat after its registration if the revert `is_short`, which means that it
 * undoes no checkpoint, and else at once. */
static void revert(unsigned server, bool is_short)
{
    struct image *image = &images[server];
    struct daemon *d = chunkserver(server);
    for (struct image_file *f = image->files; f < image->files + image->count; f++) {
        files_overwrite(d->machine->host, f->path, 0, slice_of(f->data, f->size));
        free(f->data);
    }
    process_revert(d->process);
    process_signal(d->process, SIGCONT);
    await_line(d, is_short ? " register.done " : " register.behind ");
    world_sleep_us(is_short ? 450 * MS : 0);
    daemon_kill(d);
    daemon_start(d);
}

/* ---- real reverts ---- */

/* The next checkpoint is 50 s away. */
static struct sample prepare(void)
{
    struct sample s = sample_create("d/file", FILE_BYTES);
    sample_store(&s, 0, FILE_BYTES);
    world_sleep_us(2 * MINUTE + 10 * SECOND);
    sample_store(&s, 0, FILE_BYTES);
    world_sleep_us(10 * SECOND);
    return s;
}

static void write_what_is_lost(struct sample *s)
{
    sample_store(s, 0, FILE_BYTES);
    world_sleep_us(3 * SECOND);
}

/* No disk has the last synced write. A read must not return the bytes from before it. */
static void expect_refusal(const struct sample *s)
{
    world_sleep_us(20 * SECOND);
    world_note("%s", run_on(site.admin, MINUTE, "cairn health").text);
    if (!health_says("is unavailable"))
        sample_check(s);
    EXPECT(health_says("WENT_BACK") && health_says("--data-loss"));
}

static void revert_last_replica(bool is_other_up)
{
    struct sample s = prepare();
    chunkservers_stop(0, 1);
    world_sleep_us(2 * SECOND);
    save(1);
    write_what_is_lost(&s);
    halt(1);
    world_sleep_us(6 * SECOND);
    if (is_other_up)
        chunkservers_start(0, 1);
    world_sleep_us(2 * SECOND);
    revert(1, true);
    world_sleep_us(2 * SECOND);
    chunkservers_start(0, 1);
    expect_refusal(&s);
}

static void a_reverted_disk_waits_alone(void)
{
    revert_last_replica(false);
}

static void a_reverted_disk_fills_no_replica(void)
{
    revert_last_replica(true);
}

/* Both machines are put back to their snapshots, one after the other. */
static void a_reverted_disk_vouches_for_no_other(void)
{
    struct sample s = prepare();
    save(0), save(1);
    write_what_is_lost(&s);
    halt(0), halt(1);
    world_sleep_us(6 * SECOND);
    revert(0, true);
    world_sleep_us(2 * SECOND);
    revert(1, true);
    expect_refusal(&s);
}

/* The other replica has every write, but has restarted, and waits to be filled. The revert breaks
 * the head's connection to it, so the head asks for the table before a heartbeat is answered. */
static void revert_beside_complete_replica(unsigned position, uint64_t away_us)
{
    struct sample s = prepare();
    unsigned reverted = server_in_chain(&s, position), other = 1 - reverted;
    save(reverted);
    write_what_is_lost(&s);
    halt(reverted);
    chunkservers_kill(other, other + 1);
    chunkservers_start(other, other + 1);
    world_sleep_us(away_us);
    revert(reverted, true);
    world_sleep_us(MINUTE);
    EXPECT(health_says("WENT_BACK"));
    sample_check(&s);
}

static void a_reverted_tail_overwrites_no_replica(void)
{
    revert_beside_complete_replica(1, 8 * SECOND);
}

static void a_reverted_head_overwrites_no_replica(void)
{
    revert_beside_complete_replica(0, 8 * SECOND);
}

static void a_head_reverted_within_its_lease_overwrites_no_replica(void)
{
    revert_beside_complete_replica(0, SECOND);
}

/* The snapshot is from before the last start. A reverted process would reopen its disk with the
 * clock of the snapshot, which the world cannot do. So a new process has that disk and that clock.
 */
static void revert_across_a_start(void (*end)(unsigned first, unsigned end))
{
    struct host *host = site.servers[1]->host;
    struct sample s = prepare();
    chunkservers_stop(0, 1);
    world_sleep_us(2 * SECOND);
    directory_save(1, TARGET_DIRECTORY);
    uint64_t saved_us = world_now_us();
    for (unsigned i = 0; i < 10; i++)
        write_what_is_lost(&s);
    end(1, 2);
    chunkservers_start(1, 2);
    world_sleep_us(10 * MINUTE);
    chunkservers_kill(1, 2);
    directory_put_back(1, TARGET_DIRECTORY);
    host->wall_offset_us -= (int64_t)(world_now_us() - saved_us);
    chunkservers_start(1, 2);
    await_line(chunkserver(1), " register.behind ");
    host->wall_offset_us = 0;
    chunkservers_start(0, 1);
    expect_refusal(&s);
}

static void a_revert_across_a_stop_is_noticed(void)
{
    revert_across_a_start(chunkservers_stop);
}

static void a_revert_across_a_kill_is_noticed(void)
{
    revert_across_a_start(chunkservers_kill);
}

/* The process after the kill finds no leader, and is stopped cleanly. */
static void kill_and_run_without_leader(unsigned first, unsigned end)
{
    chunkservers_kill(first, end);
    process_signal(metaserver(0)->process, SIGSTOP);
    chunkservers_start(first, end);
    world_sleep_us(5 * SECOND);
    chunkservers_stop(first, end);
    process_signal(metaserver(0)->process, SIGCONT);
}

static void a_revert_across_a_kill_and_a_stop_is_noticed(void)
{
    revert_across_a_start(kill_and_run_without_leader);
}

/* The operator has kept the disk from before the revert. After a short revert, its label has the
 * same index as the reverted one, so only the operator can tell them apart (guide/health.md). */
static void put_right_disk_back(bool is_short)
{
    struct sample s = prepare();
    chunkservers_stop(0, 1);
    world_sleep_us(2 * SECOND);
    save(1);
    write_what_is_lost(&s);
    world_sleep_us(is_short ? 0 : MINUTE);
    halt(1);
    directory_save(1, TARGET_DIRECTORY);
    world_sleep_us(8 * SECOND);
    revert(1, is_short);
    expect_refusal(&s);
    chunkservers_stop(1, 2);
    directory_put_back(1, TARGET_DIRECTORY);
    chunkservers_start(0, 2);
    world_sleep_us(2 * MINUTE);
    if (is_short)
        insist(GOOD, "disk accept s2.1 --data-loss --yes");
    AWAIT(!health_says("is unavailable"));
    sample_check(&s);
}

static void the_right_disk_ends_a_long_revert(void)
{
    put_right_disk_back(false);
}

static void the_right_disk_is_accepted_after_a_short_revert(void)
{
    put_right_disk_back(true);
}

/* ---- a disk that only seems to be reverted ---- */

static void set_path(unsigned a, unsigned b, void (*set)(const struct host *, const struct host *))
{
    set(site.servers[a]->host, site.servers[b]->host);
    set(site.servers[b]->host, site.servers[a]->host);
}

/* The last server reaches the leader only through the second. That relay stalls while it has a
 * registration, which is then repeated at another leader. The first leader returns, and gets the
 * first copy after a checkpoint, or not at all. It has no newer connection that would end it (B1).
 */
static void stall_a_registration(bool does_arrive)
{
    enum { LEADER, RELAY, OTHER, VICTIM };
    struct host *host = site.servers[VICTIM]->host;
    struct batch b = batch_create();
    make_leader(site.servers[LEADER]);
    world_sleep_us(2 * MINUTE + 10 * SECOND);
    set_path(VICTIM, LEADER, net_cut), set_path(VICTIM, OTHER, net_cut);
    world_sleep_us(20 * SECOND);
    halt(VICTIM);
    world_sleep_us(5 * SECOND);
    host->delay_us = 100 * MS;
    process_signal(chunkserver(VICTIM)->process, SIGCONT);
    world_sleep_us(200 * MS); /* the reply without a lease has passed the relay */
    process_signal(metaserver(RELAY)->process, SIGSTOP);
    world_sleep_us(200 * MS);
    host->delay_us = 0;
    make_leader(site.servers[OTHER]);
    world_sleep_us(2500 * MS);
    set_path(VICTIM, OTHER, net_repair);
    await_line(chunkserver(VICTIM), " register.done ");
    world_sleep_us(2 * SECOND);
    batch_rewrite(&b);
    world_sleep_us(7 * SECOND);
    make_leader(site.servers[LEADER]);
    world_sleep_us(100 * MS);
    if (!does_arrive)
        daemon_kill(metaserver(RELAY));
    daemon_start(metaserver(RELAY));
    world_sleep_us(SECOND);
    set_path(VICTIM, LEADER, net_repair);
    world_sleep_us(20 * SECOND);
    world_note("%s", run_on(site.admin, MINUTE, "cairn health").text);
    EXPECT(!health_says("WENT_BACK"));
    batch_check(&b);
}

static void a_lost_registration_blames_no_disk(void)
{
    stall_a_registration(false);
}

static void a_late_registration_blames_no_disk(void)
{
    stall_a_registration(true);
}

/* The label has two slots, so that one may be damaged. */
static void spoil_label(unsigned slot)
{
    struct sample s = prepare();
    chunkservers_stop(0, 1);
    sample_store(&s, 0, FILE_BYTES);
    world_sleep_us(5 * MINUTE);
    chunkservers_kill(1, 2);
    EXPECT(files_flip(site.servers[1]->host, TARGET_DIRECTORY "/label", slot * 4096 + 30, 1));
    chunkservers_start(1, 2);
    world_sleep_us(MINUTE);
    EXPECT(!health_says("WENT_BACK"));
    sample_check(&s);
}

static void a_bad_first_label_is_no_revert(void)
{
    spoil_label(0);
}

static void a_bad_second_label_is_no_revert(void)
{
    spoil_label(1);
}

const struct drill revert_drills[] = {
    DRILL(a_reverted_disk_waits_alone, 2, 1, 2),
    DRILL(a_reverted_disk_fills_no_replica, 2, 1, 2),
    DRILL(a_reverted_disk_vouches_for_no_other, 2, 1, 2),
    DRILL(a_reverted_tail_overwrites_no_replica, 2, 1, 2),
    DRILL(a_reverted_head_overwrites_no_replica, 2, 1, 2),
    DRILL(a_head_reverted_within_its_lease_overwrites_no_replica, 2, 1, 2),
    DRILL(a_revert_across_a_stop_is_noticed, 2, 1, 2),
    DRILL(a_revert_across_a_kill_is_noticed, 2, 1, 2),
    DRILL(a_revert_across_a_kill_and_a_stop_is_noticed, 2, 1, 2),
    DRILL(the_right_disk_ends_a_long_revert, 2, 1, 2),
    DRILL(the_right_disk_is_accepted_after_a_short_revert, 2, 1, 2),
    DRILL(a_lost_registration_blames_no_disk, 4, 1, 2, .metaservers = 3),
    DRILL(a_late_registration_blames_no_disk, 4, 1, 2, .metaservers = 3),
    DRILL(a_bad_first_label_is_no_revert, 2, 1, 2),
    DRILL(a_bad_second_label_is_no_revert, 2, 1, 2),
    {NULL, NULL, {0}},
};
