/* Small functions on struct client that every room needs. */
#include "client/core/state.h"

#include "client/core/inode.h"

#include "common/base/banned.h"

bool client_is_squashed(const struct client *c)
{
    return (c->session.rights & CLIENT_SQUASH_ROOT) != 0;
}

bool client_is_bound(const struct client *c)
{
    return c->session.root != 0;
}

bool client_is_read_only(const struct client *c)
{
    return (c->session.rights & CLIENT_READ_ONLY) != 0;
}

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

bool session_may_open(const struct client *c, uint64_t inode)
{
    return c->inodes.file_count < c->session.files_max || (inode != 0 && file_find(c, inode));
}

void session_hurry(struct client *c)
{
    if (c->session.state == SESSION_UP && !c->session.alive_sent)
        loop_timer_start_ms(&c->session.timer, 0);
}

void session_want_reclaim(struct client *c)
{
    c->session.reclaim_wanted = true;
    session_hurry(c);
}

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

bool dir_deleg_has_changes_after(const struct client *c, uint64_t inode, uint64_t count)
{
    return (uintptr_t)map_get(&c->dir_delegs.inodes, inode) > 1 + count;
}

struct client_file *file_find(const struct client *c, uint64_t inode)
{
    const struct client_inode *found = client_inode_find(c, inode);
    return found ? found->file : NULL;
}
