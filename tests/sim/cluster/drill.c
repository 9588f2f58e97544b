#include "config.h"
#include "tests/sim/cluster/drill.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/stripe.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/drills_founding.h"
#include "tests/sim/cluster/drills_resends.h"
#include "tests/sim/cluster/points.h"
#include "tests/sim/cluster/story.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"
#include "tests/world/net.h"

enum { PIECE_BYTES = 1 << 20 };

/* ---- samples ---- */

void must_call(struct call *call)
{
    if (mount_call(site.clients[0], call) != 0)
        world_fail("%s %s fails with %s", mount_call_name(call), call->name ? call->name : "",
                   err_name(call->status));
}

/* Follows the path but for its last name, which it returns. */
static const char *find_parent(char *path, uint64_t *ret_dir)
{
    *ret_dir = ROOT_INODE;
    while (strchr(path, '/')) {
        struct call *lookup = CALL(lookup, .inode = *ret_dir, .name = strsep(&path, "/"));
        must_call(lookup);
        *ret_dir = lookup->attr.inode;
    }
    return path;
}

static uint64_t piece_of(uint64_t size)
{
    return size < PIECE_BYTES ? size : PIECE_BYTES;
}

static void draw_bytes(uint8_t *into, uint64_t size)
{
    change_fill(&(struct change){.to = size, .seed = world_below(UINT64_MAX)}, 0, into, size);
}

void make_directory(const char *name)
{
    must_call(CALL(mkdir, .inode = ROOT_INODE, .name = name));
    must_call(CALL(sync, .inode = ROOT_INODE));
}

uint64_t inode_of(const char *path)
{
    char names[TEXT_SIZE];
    uint64_t inode;
    (void)snprintf(names, sizeof names, "%s/", path);
    (void)find_parent(names, &inode);
    return inode;
}

struct sample sample_at(const struct sample *of, const char *path)
{
    struct sample s = {.size = of->size, .data = memcpy(xmalloc(of->size), of->data, of->size)};
    (void)snprintf(s.path, sizeof s.path, "%s", path);
    s.inode = inode_of(path);
    return s;
}

struct sample sample_put(const char *path, uint64_t size)
{
    struct sample s = {.size = size, .data = xmalloc(size)};
    draw_bytes(s.data, size);
    files_write(site.admin, "/tmp/source", slice_of(s.data, size));
    insist(GOOD, "cp /tmp/source cairn:/%s", path);
    struct sample put = sample_at(&s, path);
    free(s.data);
    return put;
}

static void create_file(struct call *create, const char *path)
{
    char names[TEXT_SIZE];
    (void)snprintf(names, sizeof names, "%s", path);
    create->name = find_parent(names, &create->inode);
    must_call(create);
    create->name = NULL;
}

struct sample sample_write_new(const char *path, uint64_t size)
{
    struct call *create = CALL(create, .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    struct sample s = {.size = size, .data = xmalloc(size)};
    create_file(create, path);
    EXPECT(sample_write(&s, create->handle, 0, size) == 0);
    sample_close(create->handle);
    struct sample made = sample_at(&s, path);
    free(s.data);
    return made;
}

struct sample sample_create(const char *path, uint64_t size)
{
    struct call *create = CALL(create, .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    create_file(create, path);
    sample_close(create->handle);
    struct sample s = {.inode = create->attr.inode};
    (void)snprintf(s.path, sizeof s.path, "%s", path);
    sample_store(&s, 0, size);
    return s;
}

struct sample sample_clone(const struct sample *of, const char *path)
{
    struct call *create = CALL(create, .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    create_file(create, path);
    struct handle source = sample_open(of, OPEN_READ);
    must_call(CALL(clone, .handle = create->handle, .source = source, .size = of->size));
    sample_close(source);
    sample_close(create->handle);
    must_call(CALL(sync, .inode = ROOT_INODE));
    return sample_at(of, path);
}

struct handle sample_open(const struct sample *s, uint32_t flags)
{
    struct call *open = CALL(open, .inode = s->inode, .flags = flags);
    must_call(open);
    return open->handle;
}

static int close_on(struct machine *client, struct handle handle)
{
    (void)mount_call(client, CALL(flush, .handle = handle));
    return mount_call(client, CALL(release, .handle = handle));
}

void sample_close(struct handle handle)
{
    EXPECT(close_on(site.clients[0], handle) == 0);
}

int sample_write(struct sample *s, struct handle handle, uint64_t offset, uint64_t size)
{
    if (offset + size > s->size) {
        s->data = xrealloc(s->data, offset + size);
        memset(s->data + s->size, 0, offset + size - s->size);
        s->size = offset + size;
    }
    draw_bytes(s->data + offset, size);
    return mount_call(site.clients[0], CALL(write, .handle = handle, .offset = offset, .size = size,
                                            .data = s->data + offset));
}

int sample_sync(struct handle handle)
{
    return mount_call(site.clients[0], CALL(fsync, .handle = handle));
}

void await_sending(void)
{
    world_sleep_us(1500 * MS);
}

int sample_try_store(struct sample *s, uint64_t offset, uint64_t size)
{
    struct call *open = CALL(open, .inode = s->inode, .flags = OPEN_WRITE);
    if (mount_call(site.clients[0], open) != 0)
        return open->status;
    int status = 0;
    for (uint64_t done = 0; status == 0 && done < size; done += PIECE_BYTES)
        status = sample_write(s, open->handle, offset + done, piece_of(size - done));
    if (status == 0)
        status = sample_sync(open->handle);
    (void)close_on(site.clients[0], open->handle);
    return status;
}

void sample_store(struct sample *s, uint64_t offset, uint64_t size)
{
    int status = sample_try_store(s, offset, size);
    if (status != 0)
        world_fail("%s cannot be written: %s", s->path, err_name(status));
}

bool is_true_time(int64_t time_ns)
{
    return llabs(time_ns / 1000 - hosts_true_us()) < (int64_t)(10 * SECOND);
}

bool sample_touch(struct sample *s)
{
    struct call *before = CALL(getattr, .inode = s->inode),
                *after = CALL(getattr, .inode = s->inode);
    EXPECT(mount_call(site.clients[1], before) == 0);
    sample_store(s, 0, 1);
    EXPECT(mount_call(site.clients[1], after) == 0);
    if (after->attr.mtime_ns == before->attr.mtime_ns ||
        after->attr.ctime_ns == before->attr.ctime_ns)
        world_fail("a write leaves the times of %s unchanged", s->path);
    return is_true_time(after->attr.mtime_ns) && is_true_time(after->attr.ctime_ns);
}

static int read_on(struct machine *client, const struct sample *s, struct handle handle,
                   uint64_t offset, uint64_t size)
{
    struct call *read = CALL(read, .inode = s->inode, .handle = handle, .offset = offset,
                             .size = size, .data = xmalloc(size));
    if (mount_call(client, read) == 0 &&
        (read->size != size || memcmp(read->data, s->data + offset, size) != 0))
        world_fail("%s has wrong bytes behind %" PRIu64, s->path, offset);
    free(read->data);
    return read->status;
}

int sample_read(const struct sample *s, struct handle handle, uint64_t offset, uint64_t size)
{
    return read_on(site.clients[0], s, handle, offset, size);
}

int sample_try(struct machine *client, const struct sample *s)
{
    struct call *open = CALL(open, .inode = s->inode, .flags = OPEN_READ);
    if (mount_call(client, open) != 0)
        return open->status;
    int status = 0;
    for (uint64_t at = 0; status == 0 && at < s->size; at += PIECE_BYTES)
        status = read_on(client, s, open->handle, at, piece_of(s->size - at));
    int closed = close_on(client, open->handle);
    return status != 0 ? status : closed;
}

void sample_check(const struct sample *s)
{
    int status = sample_try(site.clients[0], s);
    if (status != 0)
        world_fail("%s cannot be read: %s", s->path, err_name(status));
}

/* ---- places ---- */

/* The index of the server with whose name the text begins. */
static unsigned server_named(const char *text)
{
    return (unsigned)strtoul(text + strlen("s"), NULL, 10) - 1;
}

struct search {
    uint64_t inode;
    bool is_cold;
    struct drive *drive;
    struct places found;
};

/* The inode of a chunk file; for a single that of its member, which a part has in its header. */
static uint64_t owner_of(struct host *host, const char *path, const struct chunk_id *id)
{
    enum { MEMBER_AT = 492 };
    uint8_t member[8] = {0};
    if (!chunk_id_is_single(id))
        return id->inode;
    if (watch_first_member(id->inode) != 0)
        return watch_first_member(id->inode);
    (void)files_read(host, path, MEMBER_AT, member, sizeof member);
    return load_u64(member);
}

static void note_place(void *arg, const char *path)
{
    struct search *s = arg;
    struct chunk_id id;
    uint8_t layout = watch_layout_of(path);
    if (layout == 0 || layout_is_cold(layout) != s->is_cold ||
        chunk_id_parse(strrchr(path, '/') + 1, &id) != 0 ||
        (s->inode != 0 && owner_of(s->drive->machine->host, path, &id) != s->inode) ||
        s->found.count++ >= PLACES_MAX)
        return;
    struct place *p = &s->found.at[s->found.count - 1];
    for (; p > s->found.at && p[-1].part > part_number(&id); p--)
        *p = p[-1];
    *p = (struct place){.drive = s->drive, .part = part_number(&id)};
    (void)snprintf(p->path, sizeof p->path, "%s", path);
}

static struct places find_places(uint64_t inode, bool is_cold)
{
    char top[TEXT_SIZE];
    struct search s = {.inode = inode, .is_cold = is_cold};
    for (unsigned i = 0; i < site.server_count * DRIVES_MAX; i++) {
        s.drive = &site.servers[i / DRIVES_MAX]->drives[i % DRIVES_MAX];
        (void)snprintf(top, sizeof top, "/mnt/d%u", s.drive->number);
        if (s.drive->disk)
            files_walk(s.drive->machine->host, top, note_place, &s);
    }
    return s.found;
}

struct places parts_of(uint64_t inode)
{
    return find_places(inode, true);
}

struct places replicas_of(uint64_t inode)
{
    return find_places(inode, false);
}

unsigned server_in_chain(const struct sample *s, unsigned position)
{
    json_t *places = ask("replicas get cairn:/%s", s->path);
    json_t *servers = json_object_get(json_array_get(places, 0), "servers");
    unsigned server = server_named(json_string_value(json_array_get(servers, position)));
    json_decref(places);
    return server;
}

void spoil_block(const struct place *p, uint64_t block)
{
    struct host *host = p->drive->machine->host;
    uint64_t at = (block + 1) * BLOCK_SIZE;
    if (layout_is_cold(watch_layout_of(p->path)))
        at = (uint64_t)files_size(host, p->path) - at;
    EXPECT(files_flip(host, p->path, at + world_below(BLOCK_SIZE), 1));
    site.has_rotted = true;
}

/* It adds the polynomial of CRC-32. */
void change_with_equal_crc(const struct place *p)
{
    static const uint8_t polynomial[] = {0x41, 0x06, 0x71, 0xdb, 0x01};
    site.has_differing_replicas = true;
    for (unsigned i = 0; i < sizeof polynomial; i++)
        EXPECT(files_flip(p->drive->machine->host, p->path, BLOCK_SIZE + 10 + i, polynomial[i]));
}

/* ---- hands ---- */

void cool_all(void)
{
    EXPECT(
        run_on(
            site.admin, 30 * MINUTE,
            "cairn storage set cairn:/d --cold 4+2 --cold-disks default --after 0 --force --wait")
            .status == EXIT_GOOD);
    world_sleep_us(10 * SECOND);
}

void server_leaves(struct machine *server)
{
    server->daemons[CHUNKSERVER].kills++;
    daemon_settle(&server->daemons[CHUNKSERVER]);
}

void server_returns(struct machine *server)
{
    server->daemons[CHUNKSERVER].kills--;
    daemon_settle(&server->daemons[CHUNKSERVER]);
}

void cut_all_power(void)
{
    for (unsigned i = 0; i < site.server_count; i++)
        machine_cut_power(site.servers[i]);
    for (unsigned i = 0; i < site.server_count; i++)
        machine_return_power(site.servers[i]);
}

static void each_path(const struct machine *client,
                      void (*change)(const struct host *, const struct host *))
{
    for (unsigned i = 0; i < site.server_count; i++) {
        change(client->host, site.servers[i]->host);
        change(site.servers[i]->host, client->host);
    }
}

void client_leaves(struct machine *client)
{
    client->silences++;
    each_path(client, net_cut);
}

void client_returns(struct machine *client)
{
    each_path(client, net_repair);
    client->silences--;
    client->silenced_us = world_now_us();
}

struct daemon *metaserver(unsigned server)
{
    return &site.servers[server]->daemons[METASERVER];
}

struct daemon *chunkserver(unsigned server)
{
    return &site.servers[server]->daemons[CHUNKSERVER];
}

void chunkservers_stop(unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++)
        daemon_stop(chunkserver(i));
}

void chunkservers_kill(unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++)
        daemon_kill(chunkserver(i));
}

void chunkservers_start(unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++)
        daemon_start(chunkserver(i));
}

void await_line(const struct daemon *d, const char *text)
{
    size_t known_size = strlen(process_output(d->process));
    for (uint64_t begun_us = world_now_us(); !strstr(process_output(d->process) + known_size, text);
         world_sleep_us(MS))
        if (world_now_us() - begun_us > MINUTE || !daemon_runs(d))
            world_fail("%s does not log%s", d->machine->host->name, text);
}

void remount(void)
{
    for (unsigned i = 0; i < site.client_count; i++) {
        daemon_stop(&site.clients[i]->daemons[MOUNT]);
        daemon_start(&site.clients[i]->daemons[MOUNT]);
    }
    for (unsigned i = 0; i < site.client_count; i++)
        AWAIT(mount_is_up(site.clients[i]));
}

void make_leader(const struct machine *server)
{
    insist(GOOD, "meta transfer m%u", server->meta_id);
    AWAIT(watch.leader == server);
}

void lose_drive(struct drive *drive)
{
    site_drop_drive(drive);
    insist(GOOD, "disk forget %s.%u --data-loss --yes", drive->machine->host->name, drive->number);
}

bool health_says(const char *text)
{
    return strstr(run_on(site.admin, MINUTE, "cairn health").text, text) != NULL;
}

unsigned servers_with_problem(const char *code)
{
    unsigned servers = 0;
    json_t *status = ask("status"), *problems = json_object_get(status, "problems");
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i);
        const char *text = json_string_value(json_object_get(problem, "text"));
        if (strcmp(json_string_value(json_object_get(problem, "code")), code) == 0)
            servers |= 1u << server_named(text);
    }
    json_decref(status);
    return servers;
}

void expect_sound(void)
{
    verdict_heals(site.has_gone_back);
    insist(GOOD, "scrub --wait");
    EXPECT(check_metadata() && !health_says("LOST"));
}

/* ---- the story ---- */

static const struct drill *const tables[] = {
    cold_drills,       policy_drills,    loss_drills,     link_drills,      resync_drills,
    store_drills,      class_drills,     rights_drills,   put_drills,       succession_drills,
    metaserver_drills, replica_drills,   target_drills,   authority_drills, restore_drills,
    history_drills,    path_drills,      zone_drills,     figure_drills,    cache_drills,
    owner_drills,      small_drills,     bundle_drills,   rewrite_drills,   space_drills,
    silence_drills,    reconnect_drills, rollback_drills, time_drills,      machine_drills,
    mark_drills,       revert_drills,    founding_drills, resend_drills,    NULL,
};

/* Returns the nth drill that `name` chooses, counted from 0; NULL if there are fewer. */
static const struct drill *find_drill(const char *name, uint64_t n)
{
    for (const struct drill *const *table = tables; *table; table++)
        for (const struct drill *d = *table; d->name; d++)
            if ((strcmp(name, "all") == 0 || fnmatch(name, d->name, 0) == 0) && n-- == 0)
                return d;
    return NULL;
}

unsigned story_drill_count(const char *name)
{
    unsigned count = 0;
    while (find_drill(name, count))
        count++;
    return count;
}

void story_list_drills(void)
{
    for (unsigned i = 0; find_drill("all", i); i++)
        (void)puts(find_drill("all", i)->name);
}

void story_drill(void *arg)
{
    struct story *story = arg;
    const struct drill *d = find_drill(story->drill, story->seed % story_drill_count(story->drill));
    world_note("DRILL %s", d->name);
    site.shape = d->shape;
    points_init(story);
    site_found(false);
    AWAIT(mount_is_up(site.clients[0]));
    make_directory("d");
    d->play();
    count_row(d->name);
}
