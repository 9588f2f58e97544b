/* The budgets of an rpc server: the memory that the requests and replies of its callers may take.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/rpc_server_internal.h"
#include "common/base/banned.h"

enum {
    CLIENT_CONNECTIONS_MAX = 256,
    CLIENT_PART = 4, /* one client gets a quarter of the memory for requests */
    KNOWN_MS = 100,
    CLIENT_REPLIES_MAX = 128 << 20, /* bytes: twice what a mount reads ahead */
};

void rpc_budgets_forget(struct rpc_server *server, bool is_all)
{
    LIST_EACH_OF(struct rpc_budget, budget, &server->clients, node) {
        if (budget->session_count > 0 || (!is_all && rpc_turns_matter(server, budget)))
            continue;
        list_remove(&budget->turns.node);
        list_remove(&budget->node);
        free(budget);
    }
}

bool rpc_session_take_budget(struct rpc_session *session)
{
    struct rpc_server *server = session->server;
    const struct uuid *client = &session->remote.identity.client;
    struct rpc_budget *own = NULL;
    if (session->remote.identity.role == ROLE_CHUNK)
        session->budget = &server->chunkservers;
    if (!session->remote.has_client_key)
        return true;
    rpc_budgets_forget(server, false);
    LIST_EACH_OF(struct rpc_budget, budget, &server->clients, node) {
        if (memcmp(&budget->client, client, sizeof *client) == 0)
            own = budget;
    }
    if (!own) {
        own = xcalloc(1, sizeof *own);
        *own =
            (struct rpc_budget){.bytes_max = server->others.bytes_max / CLIENT_PART,
                                .requests_per_connection = server->others.requests_per_connection,
                                .whole = &server->others,
                                .client = *client};
        list_init(&own->waiting);
        rpc_turns_init_key(own);
        list_append(&server->clients, &own->node);
    }
    session->budget = own;
    rpc_turns_connected(session);
    return ++own->session_count <= CLIENT_CONNECTIONS_MAX;
}

static void wake_waiting(const struct rpc_server *server, struct rpc_budget *budget)
{
    if (list_empty(&budget->waiting) || server->is_quiet)
        return;
    if (budget->bytes > budget->bytes_max - budget->bytes_max / 4 ||
        budget->reply_bytes > CLIENT_REPLIES_MAX)
        return;
    LIST_EACH(node, &budget->waiting) {
        list_remove(node);
        conn_resume(CONTAINER_OF(node, struct rpc_session, waiting)->conn);
    }
}

void rpc_session_return(const struct rpc_session *session, uint64_t bytes)
{
    for (struct rpc_budget *budget = session->budget; budget; budget = budget->whole) {
        CHECK(bytes <= budget->bytes);
        budget->bytes -= bytes;
        wake_waiting(session->server, budget);
    }
}

/* Only a client's own budget counts replies. Else a few stalled peers would stop all others. */
void rpc_session_count_replies(const struct rpc_session *session, uint64_t before, uint64_t now)
{
    struct rpc_budget *budget = session->budget;
    if (!budget->whole)
        return;
    budget->reply_bytes += now - before;
    if (now < before)
        wake_waiting(session->server, budget);
}

void rpc_session_count_queued(struct rpc_session *session, uint64_t bytes)
{
    rpc_session_count_replies(session, session->queued_bytes, bytes);
    session->queued_bytes = bytes;
}

bool rpc_budget_is_known(const struct rpc_server *server, struct rpc_budget *budget)
{
    const struct rpc_server_options *o = &server->options;
    if (!budget->whole || !o->knows)
        return true;
    if (loop_tick_ms(server->loop) >= budget->known_ms + KNOWN_MS) {
        budget->is_known = o->knows(o->arg, &budget->client);
        budget->known_ms = loop_tick_ms(server->loop);
    }
    return budget->is_known;
}

/* An unknown client gets one request at a time: a removed key still passes the handshake (P9). */
static bool has_room(const struct rpc_server *server, struct rpc_budget *budget, uint64_t size)
{
    if (!rpc_budget_is_known(server, budget))
        return budget->bytes == 0 && budget->reply_bytes == 0;
    return (budget->bytes == 0 || budget->bytes + size <= budget->bytes_max) &&
           budget->reply_bytes <= CLIENT_REPLIES_MAX;
}

struct rpc_budget *rpc_session_find_full(const struct rpc_session *session, uint64_t size)
{
    struct rpc_budget *budget = session->budget;
    while (budget && has_room(session->server, budget, size))
        budget = budget->whole;
    return budget;
}
