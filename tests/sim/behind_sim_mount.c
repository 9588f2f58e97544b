/* Mounts: a client each, and one program above it. */
#include "tests/sim/behind_sim.h"

#include <sys/stat.h>

#include "client/api/client.h"
#include "client/api/page_cache.h"
#include "client/core/inode.h"

enum { CLOSE_MS = 60000 };

/* From its begin to its end, which may come long after it was killed. */
struct life {
    struct client *client;
    unsigned mount;
    struct lockers *lockers;
    bool is_dead, lost_session;
    uint64_t session, told_lost, losses_told;
};

struct run {
    struct life *life;
    struct task task;
    struct client_caller who;
    struct result result;
    bool is_done;
    uint64_t told_lost;      /* of its life, when the change was asked for */
    unsigned which, at;      /* of the path that is walked: it has got so far */
    uint64_t dirs[2], inode; /* found so far */
    struct client_handle *handle;
};

static struct life *lives[MOUNTS];
static struct run *runs[MOUNTS];
static unsigned open_count;

/* ---- programs ---- */

static void end(struct run *r, int status)
{
    r->result.is_good = status == 0;
    r->is_done = true;
    if (r->life->is_dead) { /* nobody waits for it */
        free(r);
        return;
    }
    if (r->handle)
        client_release(r->handle);
    r->handle = NULL;
}

static const struct path *path_of(const struct run *r, unsigned which)
{
    return which == 0 ? &r->task.path : &r->task.to;
}

static struct slice name_of(const struct run *r, unsigned which, unsigned at)
{
    static const char names[] = "abcdefgh";
    return slice_of(&names[path_of(r, which)->names[at]], 1);
}

static struct slice last_name(const struct run *r, unsigned which)
{
    return name_of(r, which, path_of(r, which)->depth - 1);
}

static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    struct run *r = arg;
    if (status == 0 && r->task.action == STAT) {
        r->result.mode = attr->mode;
        r->result.gid = attr->gid;
        r->result.size = S_ISREG(attr->mode) ? attr->size : 0;
    }
    if (status == 0 && r->task.action != STAT && r->life->told_lost != r->told_lost)
        fail("mount %u: a change was made, and those before it are lost", r->life->mount);
    end(r, status);
}

static void on_list(void *arg, int status, const struct client_dirent *entries, unsigned count,
                    bool is_end)
{
    struct run *r = arg;
    for (unsigned i = 0; status == 0 && i < count; i++)
        r->result.list +=
            list_entry((unsigned)(entries[i].name.data[0] - 'a'), entries[i].attr.mode);
    if (status != 0 || is_end || r->life->is_dead)
        end(r, status);
    else
        client_readdir(r->life->client, &r->who, r->dirs[0], entries[count - 1].cookie, 65536,
                       on_list, r);
}

static void on_done(void *arg, int status)
{
    end(arg, status);
}

static void on_synced(void *arg, int status)
{
    struct run *r = arg;
    if (!r->life->is_dead && client_has_lost(r->life->client, &r->life->losses_told))
        status = -ERR_IO;
    end(r, status);
}

static void on_written(void *arg, int status)
{
    struct run *r = arg;
    if (status != 0 || r->life->is_dead)
        end(r, status);
    else
        client_flush(r->handle, on_done, r);
}

static void fill(struct run *r)
{
    if (r->task.size == 0)
        on_written(r, 0);
    else
        client_write(r->handle, 0, buf_create(r->task.size), 0, r->task.size, on_written, r);
}

static void on_nameless(void *arg, int status, const struct wire_attr *attr)
{
    struct run *r = arg;
    (void)attr;
    if (status != 0 || r->life->is_dead)
        end(r, status);
    else
        fill(r);
}

static void on_made(void *arg, int status, const struct client_opened *opened)
{
    struct run *r = arg;
    if (status != 0 || r->life->is_dead) {
        end(r, status);
        return;
    }
    r->handle = opened->handle;
    if (r->task.action == TEMPORARY)
        client_unlink(r->life->client, &r->who, r->dirs[0], last_name(r, 0), on_nameless, r);
    else
        fill(r);
}

static void on_opened(void *arg, int status, const struct client_opened *opened)
{
    struct run *r = arg;
    if (status != 0 || r->life->is_dead) {
        end(r, status);
        return;
    }
    r->handle = opened->handle;
    fill(r);
}

static void on_acl_set(void *arg, int status)
{
    on_attr(arg, status, &(struct wire_attr){0});
}

static void change(struct run *r, const struct wire_attr *attr)
{
    static const uint16_t tags[] = {0x01, 0x04, 0x20};
    struct client_setattr set = {.valid = r->task.way == OF_GROUP ? SETATTR_GID : SETATTR_MODE,
                                 .mode = r->task.mode,
                                 .gid = r->task.gid};
    uint8_t acl[28] = {2};
    for (unsigned i = 0; i < 3; i++) {
        store_u16(acl + 4 + 8 * i, tags[i]);
        store_u16(acl + 6 + 8 * i, r->task.mode >> (6 - 3 * i) & 7);
    }
    if (r->task.way == BY_MODE_WITH_SGID && S_ISDIR(attr->mode))
        set.mode |= S_ISGID;
    if (r->task.way == BY_ACL)
        client_set_xattr(r->life->client, &r->who, attr->inode, slice_str(XATTR_ACL),
                         slice_of(acl, sizeof acl), 0, on_acl_set, r);
    else
        client_setattr(r->life->client, &r->who, attr->inode, NULL, &set, on_attr, r);
}

/* WRITE, CHMOD and RENAME have looked at it first, as the kernel does. */
static void on_looked(void *arg, int status, const struct wire_attr *attr)
{
    struct run *r = arg;
    struct client *c = r->life->client;
    r->told_lost = r->life->told_lost;
    if (status != 0 || r->life->is_dead)
        end(r, status);
    else if (r->task.action == CHMOD)
        change(r, attr);
    else if (!S_ISREG(attr->mode))
        end(r, -ERR_IS_DIR);
    else if (r->task.action == WRITE)
        client_open(c, &r->who, attr->inode,
                    OPEN_READ | OPEN_WRITE | (r->task.size == 0 ? OPEN_TRUNCATE : 0), on_opened, r);
    else
        client_rename(c, &r->who, r->dirs[0], last_name(r, 0), r->dirs[1], last_name(r, 1), 0,
                      on_attr, r);
}

static void act(struct run *r)
{
    struct client *c = r->life->client;
    uint64_t dir = r->dirs[0];
    r->told_lost = r->life->told_lost;
    switch (r->task.action) {
    case STAT:
        client_lookup(c, &r->who, dir, last_name(r, 0), on_attr, r);
        return;
    case LIST:
        client_readdir(c, &r->who, dir, 0, 65536, on_list, r);
        return;
    case MKDIR:
        client_mkdir(c, &r->who, dir, last_name(r, 0), r->task.mode, on_attr, r);
        return;
    case MAKE:
    case TEMPORARY:
        client_create_file(c, &r->who, dir, last_name(r, 0), r->task.mode,
                           OPEN_READ | OPEN_WRITE | OPEN_EXCLUSIVE, on_made, r);
        return;
    case WRITE:
    case CHMOD:
    case RENAME:
        client_lookup(c, &r->who, dir, last_name(r, 0), on_looked, r);
        return;
    case UNLINK:
        client_unlink(c, &r->who, dir, last_name(r, 0), on_attr, r);
        return;
    case RMDIR:
        client_rmdir(c, &r->who, dir, last_name(r, 0), on_attr, r);
        return;
    case SYNC:
    case ACTIONS:
        client_sync(c, on_synced, r);
        return;
    }
}

static void walk(struct run *r);

static void on_walked(void *arg, int status, const struct wire_attr *attr)
{
    struct run *r = arg;
    if (status != 0 || r->life->is_dead || !S_ISDIR(attr->mode)) {
        end(r, status != 0 ? status : -ERR_NOT_DIR);
        return;
    }
    r->inode = attr->inode;
    r->at++;
    walk(r);
}

static void walk(struct run *r)
{
    const struct path *path = path_of(r, r->which);
    if (r->at + 1 < path->depth) {
        client_lookup(r->life->client, &r->who, r->inode, name_of(r, r->which, r->at), on_walked,
                      r);
        return;
    }
    r->dirs[r->which++] = r->inode;
    r->inode = ROOT_INODE;
    r->at = 0;
    if (r->task.action == RENAME && r->which == 1)
        walk(r);
    else
        act(r);
}

void mount_run(unsigned mount, const struct task *task)
{
    struct run *r = calloc(1, sizeof *r);
    CHECK(r != NULL && !runs[mount]);
    *r = (struct run){.life = lives[mount],
                      .task = *task,
                      .who = {.uid = 1000, .gid = task->gid, .flags = CALLER_CHECKED},
                      .inode = ROOT_INODE};
    runs[mount] = r;
    if (task->action == SYNC)
        act(r);
    else
        walk(r);
}

bool mount_is_done(unsigned mount, struct result *ret)
{
    struct run *r = runs[mount];
    if (!r || !r->is_done)
        return false;
    *ret = r->result;
    runs[mount] = NULL;
    free(r);
    return true;
}

/* ---- clients ---- */

static void on_inval(void *arg, uint64_t inode, const struct deleg_range *ranges, unsigned count)
{
    const struct life *life = arg;
    (void)ranges, (void)count;
    client_invalidated(life->client, inode);
}

static void on_news(void *arg, const struct client_news *news)
{
    struct life *life = arg;
    if (news->event == CLIENT_CHANGES_LOST) {
        life->told_lost += news->count;
        trace("mount %u says that %lu changes are lost", life->mount, (unsigned long)news->count);
    }
    if (news->event == CLIENT_SESSION_LOST) {
        life->lost_session = true;
        if (leader_has_session(life->session) && !refusals_happen())
            fail("mount %u gives up session %lu, which lives", life->mount,
                 (unsigned long)life->session);
        trace("mount %u has lost session %lu", life->mount, (unsigned long)life->session);
    }
}

static void on_ready(void *arg, int status, struct client *client, const char *why)
{
    struct life *life = arg;
    if (status != 0) {
        fail("mount %u does not begin: %s", life->mount, why);
        return;
    }
    life->client = client;
    client_on_inval(client, on_inval, life);
    client_on_news(client, on_news, life);
    life->lockers = lockers_start(client, life->mount);
}

void mount_begin(unsigned mount)
{
    struct life *life = calloc(1, sizeof *life);
    CHECK(life != NULL);
    life->mount = mount;
    lives[mount] = life;
    open_count++;
    net_place(mount);
    client_create(
        the_loop,
        &(struct client_options){
            .cluster = "sim:1", .name = "sim", .deadline_ms = CLOSE_MS, .connect_ms = CLOSE_MS},
        on_ready, life);
}

static void on_closed(void *arg, int status)
{
    struct life *life = arg;
    (void)status;
    free(life->lockers);
    free(life);
    open_count--;
}

void mount_close(unsigned mount)
{
    struct life *life = lives[mount];
    lives[mount] = NULL;
    lockers_stop(life->lockers);
    client_close(life->client, on_closed, life);
}

void mount_kill(unsigned mount)
{
    struct run *r = runs[mount];
    lives[mount]->is_dead = true;
    runs[mount] = NULL;
    if (r && r->is_done)
        free(r);
    net_bury(mount);
    mount_close(mount);
}

unsigned mounts_open(void)
{
    return open_count;
}

void mounts_check(void)
{
    for (unsigned i = 0; i < MOUNTS; i++)
        if (lives[i] && lives[i]->client)
            client_inodes_check(lives[i]->client);
}

bool mount_is_up(unsigned mount)
{
    struct life *life = lives[mount];
    if (life->client && client_session(life->client) != 0)
        life->session = client_session(life->client);
    return life->client && client_session(life->client) != 0;
}

uint64_t mount_session(unsigned mount)
{
    return lives[mount]->session;
}

bool mount_lost_session(unsigned mount)
{
    bool lost_session = lives[mount]->lost_session;
    lives[mount]->lost_session = false;
    return lost_session;
}

uint64_t mount_told_lost(unsigned mount)
{
    return lives[mount]->told_lost;
}
