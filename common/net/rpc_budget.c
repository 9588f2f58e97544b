/* Limits the memory that callers can make an rpc server hold (S21, P8).
 *
 * Each session draws on one budget. The budgets form a tree of two levels:
 *
 *   chunkservers        shared by all sessions of chunkservers
 *   general             shared by all other sessions, including those that have not said hello
 *     per client key    a quarter of `general`, shared by the sessions of that key
 *
 * The rule: a frame is read only if it fits into the session's budget and into the parent of that
 * budget, and it then counts in both until its request ends. If it does not fit, the session is
 * paused, and waits in the list of the budget that is full. An empty budget admits a frame of any
 * size, so that no frame waits forever.
 *
 * For example, `general` has 256 MiB, so each client key has 64 MiB. A key that floods the server
 * is paused at 64 MiB, and the other keys still have 192 MiB. Its sessions resume when it is down
 * to 48 MiB. If four keys flood at once, `general` is full, and all its sessions wait. The
 * chunkservers do not, so the writes that hold this memory can still be forwarded and finish.
 *
 * Only a per-client budget also limits connections and replies. If a shared budget counted replies,
 * a few peers that stop reading would stop all others. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/rpc_server_internal.h"
#include "common/base/banned.h"

enum {
    CLIENT_CONNECTIONS_MAX = 256,
    CLIENT_PART = 4,                /* one client gets a quarter of the memory for requests */
    KNOWN_MS = 100,                 /* the answer of options.knows is reused for this long */
    CLIENT_REPLIES_MAX = 128 << 20, /* bytes: twice what a mount reads ahead */
};

/* ---- the life of a per-client budget ---- */

static struct rpc_budget *find_client_budget(struct rpc_server *server, const struct uuid *client)
{
    LIST_EACH_OF(struct rpc_budget, budget, &server->clients, node) {
        if (memcmp(&budget->client, client, sizeof *client) == 0)
            return budget;
    }
    return NULL;
}

static struct rpc_budget *create_client_budget(struct rpc_server *server, const struct uuid *client)
{
    struct rpc_budget *budget = xcalloc(1, sizeof *budget);
    budget->is_per_client = true;
    budget->client = *client;
    budget->parent = &server->general;
    budget->bytes_max = server->general.bytes_max / CLIENT_PART;
    budget->requests_per_connection = server->general.requests_per_connection;
    list_init(&budget->waiting);
    rpc_turns_init_key(budget);
    list_append(&server->clients, &budget->node);
    return budget;
}

/* A budget outlives its last session while it records a debt of time. Otherwise a flooding client
 * could clear that debt by reconnecting (S48). */
void rpc_budgets_forget(struct rpc_server *server, bool is_all)
{
    LIST_EACH_OF(struct rpc_budget, budget, &server->clients, node) {
        if (budget->session_count > 0 || (!is_all && rpc_turns_matter(server, budget)))
            continue;
        CHECK(budget->is_per_client);
        CHECK(budget->request_count == 0); /* a session lasts as long as its requests */
        list_remove(&budget->turns.node);
        list_remove(&budget->node);
        free(budget);
    }
}

bool rpc_session_take_budget(struct rpc_session *session)
{
    struct rpc_server *server = session->server;
    const struct uuid *client = &session->remote.identity.client;
    if (session->remote.identity.role == ROLE_CHUNK)
        session->budget = &server->chunkservers;
    if (!session->remote.has_client_key)
        return true;
    rpc_budgets_forget(server, false);
    struct rpc_budget *budget = find_client_budget(server, client);
    if (!budget)
        budget = create_client_budget(server, client);
    CHECK(budget->parent == &server->general && !server->general.parent); /* two levels */
    session->budget = budget;
    rpc_turns_connected(session);
    budget->session_count++; /* also for a refused session: rpc_session_release subtracts it */
    return budget->session_count <= CLIENT_CONNECTIONS_MAX;
}

/* ---- admitting a frame ---- */

bool rpc_budget_is_known(const struct rpc_server *server, struct rpc_budget *budget)
{
    const struct rpc_server_options *o = &server->options;
    if (!budget->is_per_client || !o->knows)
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
    CHECK(budget->is_per_client || budget->reply_bytes == 0);
    bool is_empty = budget->bytes == 0;
    if (!rpc_budget_is_known(server, budget))
        return is_empty && budget->reply_bytes == 0;
    bool fits = is_empty || budget->bytes + size <= budget->bytes_max;
    return fits && budget->reply_bytes <= CLIENT_REPLIES_MAX;
}

struct rpc_budget *rpc_session_find_full(const struct rpc_session *session, uint64_t size)
{
    for (struct rpc_budget *budget = session->budget; budget; budget = budget->parent)
        if (!has_room(session->server, budget, size))
            return budget;
    return NULL;
}

void rpc_session_reserve(const struct rpc_session *session, uint64_t bytes)
{
    for (struct rpc_budget *budget = session->budget; budget; budget = budget->parent)
        budget->bytes += bytes;
}

/* ---- returning memory ---- */

/* Waits until a quarter of the budget is free, so that sessions do not pause and resume for each
 * single request. */
static void resume_waiting(const struct rpc_server *server, struct rpc_budget *budget)
{
    if (list_empty(&budget->waiting) || server->is_quiet)
        return;
    uint64_t low_watermark = budget->bytes_max - budget->bytes_max / 4;
    if (budget->bytes > low_watermark || budget->reply_bytes > CLIENT_REPLIES_MAX)
        return;
    LIST_EACH(node, &budget->waiting) {
        list_remove(node);
        conn_resume(CONTAINER_OF(node, struct rpc_session, waiting)->conn);
    }
}

void rpc_session_return(const struct rpc_session *session, uint64_t bytes)
{
    for (struct rpc_budget *budget = session->budget; budget; budget = budget->parent) {
        CHECK(bytes <= budget->bytes);
        budget->bytes -= bytes;
        resume_waiting(session->server, budget);
    }
}

/* ---- replies ---- */

void rpc_session_count_replies(const struct rpc_session *session, uint64_t before, uint64_t now)
{
    struct rpc_budget *budget = session->budget;
    if (!budget->is_per_client)
        return;
    budget->reply_bytes += now - before;
    if (now < before)
        resume_waiting(session->server, budget);
}

void rpc_session_count_queued(struct rpc_session *session, uint64_t bytes)
{
    rpc_session_count_replies(session, session->queued_bytes, bytes);
    session->queued_bytes = bytes;
}
