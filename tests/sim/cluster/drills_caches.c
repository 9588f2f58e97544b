/* Drills on what a mount answers without a request, as a gateway for desktops needs it. */
#include "config.h"

#include <stdio.h>

#include "tests/sim/cluster/drill.h"

/* ---- L51, L63: a listing outlives the mount's own changes ---- */

enum { LISTED_FILES = 200 };

struct listed {
    uint64_t sum;     /* of names, cookies, inodes and link counts, in their order */
    unsigned fetched; /* entries that came from the leader */
    unsigned count;
};

static void note_entry(void *arg, const struct client_dirent *e)
{
    struct listed *l = arg;
    const uint64_t numbers[] = {e->cookie, e->attr.inode, e->attr.nlink};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        l->sum = l->sum * 31 + numbers[i];
    for (size_t i = 0; i < e->name.size; i++)
        l->sum = l->sum * 31 + e->name.data[i];
    l->count++;
}

static struct listed list(struct machine *client, uint64_t dir)
{
    struct listed l = {0};
    struct call *call = CALL(list, .inode = dir, .each = note_entry, .arg = &l);
    while (!call->is_end) {
        unsigned before = l.count;
        EXPECT(mount_call(client, call) == 0);
        l.fetched += call->was_local ? 0 : l.count - before;
    }
    return l;
}

/* The other mount has the listing from the leader, because each change has recalled its lease. */
static void change_and_list(struct call *change, unsigned fetched_max)
{
    must_call(change);
    if (change->kind == CALL_create)
        sample_close(change->handle);
    struct listed here = list(site.clients[0], change->inode);
    EXPECT(here.fetched <= fetched_max);
    EXPECT(here.sum == list(site.clients[1], change->inode).sum);
}

static void listing_outlives_own_changes(void)
{
    enum { GAP = LISTED_FILES / 4, NEW = OPEN_WRITE | OPEN_EXCLUSIVE };
    char name[NAME_SIZE];
    uint64_t d = inode_of("d");
    for (unsigned i = 0; i < LISTED_FILES; i++) {
        (void)snprintf(name, sizeof name, "scan-%u", i);
        must_call(CALL(mknod, .inode = d, .name = name));
    }
    for (unsigned round = 0; round < 2; round++) {
        uint64_t file = inode_of("d/scan-7");
        world_sleep_us(15 * SECOND); /* then the mount may take the directory again */
        (void)list(site.clients[0], d);
        change_and_list(CALL(create, .inode = d, .name = "tmp", .flags = NEW), 0);
        change_and_list(CALL(rename, .inode = d, .name = "tmp", .other = d, .other_name = "scan-1"),
                        0);
        change_and_list(CALL(mkdir, .inode = d, .name = "sub"), 0);
        change_and_list(CALL(rename, .inode = d, .name = "sub", .other = d, .other_name = "new"),
                        0);
        change_and_list(CALL(rename, .inode = d, .name = "new", .other = d, .other_name = "scan-2",
                             .flags = RENAME_FLAG_EXCHANGE),
                        0);
        change_and_list(CALL(rmdir, .inode = d, .name = "scan-2"), 0);
        change_and_list(CALL(rename, .inode = d, .name = "new", .other = d, .other_name = "scan-2"),
                        0);
        change_and_list(CALL(link, .inode = d, .name = "link", .other = file), 0);
        /* The reply does not say whether the old name of a file with two links is gone. */
        change_and_list(CALL(rename, .inode = d, .name = "link", .other = d, .other_name = "moved"),
                        GAP);
        change_and_list(CALL(unlink, .inode = d, .name = "moved"), 0);
    }
}

const struct drill cache_drills[] = {
    DRILL(listing_outlives_own_changes, 3, 1, 2, .clients = 2),
    {NULL, NULL, {0}},
};
