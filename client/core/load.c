/* The figures that a client tells the leader with each keep-alive, for `cairn top`: the totals of
 * its calls, and its *busiest* user and file.
 *
 * A mount counts the calls of programs, and a tool counts its own requests to the servers. Each
 * call adds a weight to its user and its file: its bytes, plus a fixed amount. The weights *fade*:
 * they halve each second, so the busiest ones are those of the last few seconds. */
#include "client/core/load.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/wall.h"
#include "common/wire/load.h"

#include "common/base/banned.h"

enum {
    FADE_MS = 1000,      /* a call counts half as much for "busiest" after each such time */
    IDLE_MS = 10000,     /* nobody is busiest after that */
    PATH_KEPT_MS = 5000, /* a rename shows after that */
    PATH_BUDGET = 65536, /* entries that one search may look at: about 1 ms */
};

void client_load_begin(struct client *c)
{
    uint64_t now_ms = loop_now_ms();
    c->load = (struct client_load){.began_ms = now_ms, .faded_ms = now_ms};
}

/* "No such file" and its like are answers. These say that the cluster could not do its work. */
static bool is_fault(int error)
{
    return error == EIO || error == ENOSPC || error == ETIMEDOUT || error == EHOSTUNREACH ||
           error == ECONNRESET || error == EPROTO;
}

void client_count_call(struct client *c, const struct client_call *call)
{
    struct client_load *l = &c->load;
    uint64_t weight = (uint64_t)LOAD_CALL_BYTES + call->read_bytes + call->write_bytes;
    l->sum.read_bytes += call->read_bytes;
    l->sum.write_bytes += call->write_bytes;
    l->sum.errors += is_fault(call->error);
    latency_note(&l->sum.latency, call->duration_us);
    busiest_add(&l->uids, call->uid, weight);
    if (call->inode != 0)
        busiest_add(&l->inodes, call->inode, weight);
}

void client_load_request(struct client *c, struct client_call call, uint64_t began_us, int status)
{
    if (client_is_mount(c))
        return;
    call.uid = geteuid();
    call.duration_us = loop_now_us() - began_us;
    call.error = err_errno(status);
    client_count_call(c, &call);
}

/* Builds the inode's path from the cached names, backwards from its last component. The path begins
 * with "..." if its start is unknown or does not fit, and is "inode N" if no name is known. It may
 * be stale. */
void client_cached_path(const struct client *c, uint64_t inode, char ret_path[BUSIEST_FILE_MAX + 1])
{
    char path[BUSIEST_FILE_MAX + 1];
    size_t at = BUSIEST_FILE_MAX, dots = strlen("...");
    unsigned budget = PATH_BUDGET;
    uint64_t parent;
    struct slice name;
    path[at] = '\0';
    while (inode != ROOT_INODE && attr_cache_name_of(&c->cache, inode, &budget, &parent, &name) &&
           name.size + 1 + dots <= at) {
        at -= name.size;
        memcpy(path + at, name.data, name.size);
        path[--at] = '/';
        inode = parent;
    }
    if (path[at] == '\0' && inode == ROOT_INODE)
        path[--at] = '/';
    if (path[at] == '\0') {
        (void)snprintf(ret_path, BUSIEST_FILE_MAX + 1, "inode %llu", (unsigned long long)inode);
        return;
    }
    if (inode != ROOT_INODE) {
        at -= dots;
        memset(path + at, '.', dots);
    }
    memcpy(ret_path, path + at, sizeof path - at);
}

static const char *busiest_path(struct client *c, uint64_t now_ms)
{
    struct client_load *l = &c->load;
    uint64_t inode;
    if (!busiest_find(&l->inodes, &inode))
        return "";
    /* The search is costly, and a mount sends many keep-alives a second while others recall its
     * leases. So even the path of another file is searched only once in FADE_MS. */
    if (l->named_inode == 0 ||
        now_ms >= l->named_ms + (inode == l->named_inode ? PATH_KEPT_MS : FADE_MS)) {
        client_cached_path(c, inode, l->path);
        l->named_inode = inode;
        l->named_ms = now_ms;
    }
    return l->path;
}

void client_load_tell(struct client *c, struct msg_session_alive *alive)
{
    struct client_load *l = &c->load;
    uint64_t now_ms = loop_now_ms(), calls = latency_count(&l->sum.latency), uid;
    if (calls != l->calls_seen)
        l->busy_ms = now_ms;
    l->calls_seen = calls;
    bool is_idle = now_ms >= l->busy_ms + IDLE_MS;
    uint64_t halvings = (now_ms - l->faded_ms) / FADE_MS;
    l->faded_ms += halvings * FADE_MS;
    busiest_fade(&l->inodes, is_idle ? UINT64_MAX : halvings);
    busiest_fade(&l->uids, is_idle ? UINT64_MAX : halvings);
    alive->age_ms = now_ms - l->began_ms;
    alive->load = l->sum;
    alive->busiest_uid = busiest_find(&l->uids, &uid) ? (uint32_t)uid : UINT32_MAX;
    alive->busiest_file = slice_str(busiest_path(c, now_ms));
    alive->wall_ns = wall_now_ns();
}
