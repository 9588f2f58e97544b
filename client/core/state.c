/* Small functions on struct client that every room needs. */
#include "client/core/state.h"

#include "client/core/inode.h"

#include "common/base/banned.h"

bool client_is_squashed(const struct client *c)
{
    return (c->session.rights & CLIENT_SQUASH_ROOT) != 0;
}

/* True if the client is bound to an export. */
bool client_is_bound(const struct client *c)
{
    return c->session.root != 0;
}

uint32_t client_promotion(const struct client *c)
{
    return c->session.promotion;
}

bool client_is_read_only(const struct client *c)
{
    return (c->session.rights & CLIENT_READ_ONLY) != 0;
}

/* Passes news to the client's user, such as the mount, which logs it. */
void client_tell(const struct client *c, const struct client_news *news)
{
    if (c->news && !c->closing)
        c->news(c->news_arg, news);
}

void client_tell_route(const struct client *c, enum rpc_route_event event, const char *address)
{
    static const enum client_event events[] = {[RPC_ROUTE_RELAYED] = CLIENT_RELAYED,
                                               [RPC_ROUTE_DIRECT] = CLIENT_DIRECT,
                                               [RPC_ROUTE_NO_SOCKET] = CLIENT_NO_SOCKET};
    if (event != RPC_ROUTE_SILENT)
        client_tell(c, &(struct client_news){.event = events[event], .address = address});
}

/* True if one more file may be opened, or if this one is open already. Inode 0 = a new file. */
bool session_may_open(const struct client *c, uint64_t inode)
{
    return c->inodes.file_count < c->session.files_max || (inode != 0 && file_find(c, inode));
}

/* Sends a keep-alive soon, unless one is in flight. */
void session_hurry(struct client *c)
{
    if (c->session.state == SESSION_UP && !c->session.alive_sent)
        loop_timer_start_ms(&c->session.timer, 0);
}

/* Has a keep-alive carry the complete set of open files. */
void session_want_reclaim(struct client *c)
{
    c->session.reclaim_wanted = true;
    session_hurry(c);
}

struct client_file *file_find(const struct client *c, uint64_t inode)
{
    const struct client_inode *found = client_inode_find(c, inode);
    return found ? found->file : NULL;
}

/* ---- private inodes ----
 *
 * Write-behind may change only private inodes (docs/internals/coherence.md, "Metadata
 * write-behind"). An inode is private in one of two ways:
 *   - The mount has made it. Its number then lies in [behind.from, behind.next).
 *   - It existed before, and the mount has got it with a directory delegation (ops/dir_deleg.c). It
 *     is then in dir_delegs.inodes, and dir_delegs.from has the value of behind.from at the grant.
 *
 * The mount returns both kinds at once, by raising behind.from to behind.next. A request for a
 * directory delegation makes sure that the two differ. So each return changes behind.from, and all
 * earlier grants end without a look at the map.
 *
 * The map stays until the next grant, because it has a second duty (L58). For each inode it has the
 * position of that inode's last change in the write-behind queue. The reply to a query may lack
 * that change, and may arrive after the return. */

bool inode_is_made_here(const struct client *c, uint64_t inode)
{
    uint64_t number = number_of_inode(inode);
    return !inode_is_snapped(inode) && number >= c->behind.from && number < c->behind.next;
}

bool inode_is_private(const struct client *c, uint64_t inode)
{
    return inode_is_made_here(c, inode) ||
           (c->dir_delegs.from == c->behind.from && map_get(&c->dir_delegs.inodes, inode));
}

/* The map's value is the position plus 1, so that an inode without a change is not NULL. */
bool dir_deleg_has_changes_after(const struct client *c, uint64_t inode, uint64_t count)
{
    return (uintptr_t)map_get(&c->dir_delegs.inodes, inode) > 1 + count;
}
