/* Finds the leader among the metaservers, for the calls of rpc_leader.h. A *try* is one sending
 * of a call to one server. `found` is the leader, or NULL during a search, which works like
 * this:
 *
 * 1. on_advance sends one call to the candidate, servers[next].
 * 2. If the candidate answers as the leader, leader_found ends the search, and all calls follow.
 * 3. If it names another server as the leader (a *hint*), follow_hint makes that the candidate.
 *    `hinter` is then 1 + the index of the first server that gave a hint, or 0 without one.
 * 4. If it fails, is silent or is too late, ask_next takes the next server of the list.
 * 5. After a *round*, in which as many servers have failed as the list has, the search pauses.
 *
 * A new search begins when the leader fails, falls silent, or says that it no longer leads. A
 * callback may destroy the rpc_leader. It is then *doomed*, and the last leader_leave frees it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/rpc_leader_internal.h"
#include "common/wire/codec.h"
#include "common/base/banned.h"

enum {
    PAUSE_MIN_MS = 10,
    PAUSE_MAX_MS = 200,
    PAUSE_DOUBLINGS_MAX = 5,
    /* Hints followed in a row without a pause: two servers may each take the other for the leader
     * for as long as an election lasts. */
    HINTS_MAX = 3,
    LATE_CALLS_MAX = 2,
};

/* ---- servers ---- */

static int index_of(const struct rpc_leader *leader, const struct leader_server *server)
{
    for (unsigned i = 0; i < leader->server_count; i++)
        if (leader->servers[i] == server)
            return (int)i;
    return -1;
}

static int index_of_address(const struct rpc_leader *leader, const char *address)
{
    for (unsigned i = 0; i < leader->server_count; i++)
        if (strcmp(leader->servers[i]->address, address) == 0)
            return (int)i;
    return -1;
}

static void forget_if_leader(struct rpc_leader *leader, const struct leader_server *server)
{
    CHECK(server != NULL);
    if (leader->found != server)
        return;
    leader->found = NULL;
    if (leader->options.changed)
        leader->options.changed(leader->options.arg, NULL);
}

static void on_state(void *arg, struct rpc_peer *peer, bool is_up, const char *why)
{
    struct leader_server *server = arg;
    (void)peer;
    if (is_up)
        return;
    (void)snprintf(server->problem, sizeof server->problem, "%s", why);
    if (server->leader->is_doomed || server->leader->found != server)
        return;
    /* Ask the others first: a server that closes is more likely gone than back. */
    leader_enter(server->leader);
    int index = index_of(server->leader, server);
    server->leader->next = ((unsigned)index + 1) % server->leader->server_count;
    forget_if_leader(server->leader, server);
    (void)leader_leave(server->leader);
}

static void ask_next(struct rpc_leader *leader, unsigned after);

/* Leaves a silent metaserver, which may be stopped or unreachable. The other metaservers know
 * whether it still leads. Meanwhile its peer looks for another route (route.h). */
static void on_silent(struct leader_server *server)
{
    struct rpc_leader *leader = server->leader;
    int index = index_of(leader, server);
    bool is_asked = leader->found ? leader->found == server : (int)leader->next == index;
    if (leader->is_doomed || leader->is_pausing || !is_asked)
        return;
    leader_enter(leader);
    (void)snprintf(server->problem, sizeof server->problem, "is not responding");
    leader_drop_tries(leader, server);
    forget_if_leader(leader, server);
    if (!leader->is_doomed)
        ask_next(leader, (unsigned)index);
    (void)leader_leave(leader);
}

static void on_route(void *arg, struct rpc_peer *peer, enum rpc_route_event event, const char *via)
{
    struct leader_server *server = arg;
    const struct rpc_leader_options *o = &server->leader->options;
    if (o->route && (server->leader->found == server || event != RPC_ROUTE_SILENT))
        o->route(o->arg, peer, event, via);
    if (event == RPC_ROUTE_SILENT)
        on_silent(server);
}

/* Yields the metaservers that may relay a connection to this one: the next ones in the list. */
static unsigned list_relays(void *arg, struct rpc_peer *peer,
                            char ret_addresses[ROUTE_HELPERS_MAX][SOCK_TEXT_SIZE])
{
    const struct leader_server *server = arg;
    const struct rpc_leader *leader = server->leader;
    int index = index_of(leader, server);
    unsigned count = 0;
    (void)peer;
    for (unsigned i = 1; i < leader->server_count && count < ROUTE_HELPERS_MAX && index >= 0; i++)
        (void)snprintf(ret_addresses[count++], SOCK_TEXT_SIZE, "%s",
                       leader->servers[((unsigned)index + i) % leader->server_count]->address);
    return count;
}

static uint64_t table_version(void *arg)
{
    const struct rpc_leader_options *o = &((struct leader_server *)arg)->leader->options;
    return o->table_version ? o->table_version(o->arg) : 0;
}

struct leader_server *leader_server_add(struct rpc_leader *leader, const char *address)
{
    if (leader->server_count == RPC_LEADER_ADDRESSES_MAX)
        return NULL;
    struct leader_server *server = xcalloc(1, sizeof *server);
    server->leader = leader;
    server->address = xstrdup(address);
    struct rpc_peer_options options = {.address = address,
                                       .identity = leader->options.identity,
                                       .role = ROLE_META,
                                       .helpers = list_relays,
                                       .route = on_route,
                                       .state = on_state,
                                       .table_version = table_version,
                                       .arg = server,
                                       .calls_max = leader->options.calls_max + 16,
                                       .queued_bytes_max = leader->options.bytes_max * 2};
    server->peer = rpc_peer_create(leader->loop, &options);
    leader->servers[leader->server_count++] = server;
    return server;
}

/* Removes a metaserver from the list. Calls to it are treated as if its connection had closed. */
static void server_remove(struct rpc_leader *leader, unsigned index)
{
    struct leader_server *server = leader->servers[index];
    leader->server_count--;
    for (unsigned i = index; i < leader->server_count; i++)
        leader->servers[i] = leader->servers[i + 1];
    forget_if_leader(leader, server);
    rpc_peer_destroy(server->peer);
    free(server->address);
    free(server);
}

/* ---- moving on ---- */

static void on_pause_over(void *arg)
{
    struct rpc_leader *leader = arg;
    leader->is_pausing = false;
    loop_defer_schedule(&leader->advance);
}

static void pause_round(struct rpc_leader *leader)
{
    unsigned doublings =
        leader->pauses > PAUSE_DOUBLINGS_MAX ? PAUSE_DOUBLINGS_MAX : leader->pauses;
    uint64_t pause_ms = (uint64_t)PAUSE_MIN_MS << doublings;
    if (pause_ms > PAUSE_MAX_MS)
        pause_ms = PAUSE_MAX_MS;
    leader->pauses++;
    leader->asked = leader->hints = 0;
    leader->is_pausing = true;
    loop_timer_start_ms(&leader->pause_timer,
                        prng_between(&leader->prng, (pause_ms + 1) / 2, pause_ms));
}

/* Chooses the candidate that follows the server `after`. If a hint has interrupted the round,
 * the round continues behind the server that gave the hint. Otherwise a wrong hint would hide
 * all servers behind that one (B18). */
static void ask_next(struct rpc_leader *leader, unsigned after)
{
    leader->next = (leader->hinter != 0 ? leader->hinter : after + 1) % leader->server_count;
    if (leader->next == after)
        leader->next = (after + 1) % leader->server_count;
    leader->hinter = 0;
    if (++leader->asked >= leader->server_count)
        pause_round(leader);
    loop_defer_schedule(&leader->advance);
}

static bool follow_hint(struct rpc_leader *leader, unsigned from, const char *hint)
{
    if (!hint[0] || leader->hints >= HINTS_MAX)
        return false;
    int index = index_of_address(leader, hint);
    if (index < 0 && leader_server_add(leader, hint))
        index = (int)leader->server_count - 1;
    if (index < 0 || (unsigned)index == from)
        return false;
    leader->hints++;
    if (leader->hinter == 0)
        leader->hinter = from + 1;
    leader->next = (unsigned)index;
    loop_defer_schedule(&leader->advance);
    return true;
}

static void note_problem(struct leader_server *server, const struct rpc_reply *reply)
{
    const char *text = reply->detail;
    size_t size = strlen(server->address);
    bool is_refusal = reply->status == -ERR_NOT_LEADER && reply->is_remote;
    if (is_refusal && !reply->leader[0] && text[0] && strcmp(text, err_text(reply->status)) != 0)
        (void)snprintf(server->problem, sizeof server->problem, "is not the leader (%s)", text);
    else if (is_refusal)
        (void)snprintf(server->problem, sizeof server->problem, "is not the leader%s%s",
                       reply->leader[0] ? ", and redirects to " : "", reply->leader);
    else if (strncmp(text, server->address, size) == 0 && text[size] == ' ')
        (void)snprintf(server->problem, sizeof server->problem, "%s", text + size + 1);
    else
        (void)snprintf(server->problem, sizeof server->problem, "%s", text);
}

void leader_try_failed(struct rpc_leader *leader, struct leader_server *server,
                       const struct rpc_reply *reply)
{
    int index = index_of(leader, server);
    if (index < 0)
        return;
    note_problem(server, reply);
    /* Many calls may come back from the same server: only the first one moves on. */
    bool is_current = leader->found ? leader->found == server : leader->next == (unsigned)index;
    if (!is_current || leader->is_pausing)
        return;
    forget_if_leader(leader, server);
    if (leader->is_doomed)
        return;
    if (reply->status != -ERR_NOT_LEADER || !follow_hint(leader, (unsigned)index, reply->leader))
        ask_next(leader, (unsigned)index);
    if (reply->status == -ERR_NOT_LEADER)
        rpc_peer_not_leader(server->peer); /* a relay may lead to the former leader (B19) */
}

/* A search sends its oldest call, which may have less time left than a slow link needs. If calls
 * keep coming, as heartbeats do, each reply then comes too late, but shows that the candidate is
 * not silent (B31). One such call proves nothing, because it may have been about to end. */
void leader_try_timed_out(struct rpc_leader *leader, struct leader_server *server)
{
    int index = index_of(leader, server);
    if (leader->found || leader->is_pausing || (int)leader->next != index)
        return;
    loop_defer_schedule(&leader->advance); /* the other calls have waited for this one */
    if (++server->late_count < LATE_CALLS_MAX)
        return;
    server->late_count = 0;
    ask_next(leader, (unsigned)index);
}

void leader_found(struct rpc_leader *leader, struct leader_server *server)
{
    /* A late answer from a former leader does not unseat the present one. */
    if (leader->found || index_of(leader, server) < 0)
        return;
    leader->found = server;
    leader->asked = leader->hints = leader->hinter = leader->pauses = 0;
    leader->is_pausing = false;
    loop_timer_stop(&leader->pause_timer);
    server->problem[0] = '\0';
    loop_defer_schedule(&leader->advance);
    leader_follow_begin(leader);
    if (leader->options.changed)
        leader->options.changed(leader->options.arg, server->address);
}

/* Withdraws the repeatable calls from all metaservers but `asked`, since only the silence of that
 * one is acted on. Else a keep-alive could wait at a former leader until the session expires
 * (B15). */
static void leave_others(struct rpc_leader *leader, const struct leader_server *asked)
{
    for (unsigned i = 0; i < leader->server_count; i++)
        if (leader->servers[i] != asked)
            leader_drop_tries(leader, leader->servers[i]);
}

/* Sends all waiting calls to the leader, or one call to the next candidate. A keep-alive is sent in
 * any case: that one call may wait for other clients, which in turn wait for the keep-alive. So is
 * the only call that may be sent, because it holds the keep-alive back. */
static void on_advance(void *arg)
{
    struct rpc_leader *leader = arg;
    if (leader->is_pausing || leader->call_count == 0)
        return;
    if (leader->next >= leader->server_count)
        leader->next = 0;
    struct leader_server *to = leader->found ? leader->found : leader->servers[leader->next];
    leave_others(leader, to);
    bool is_asked = false;
    if (!leader->found)
        LIST_EACH(node, &leader->calls)
            is_asked = is_asked || CONTAINER_OF(node, struct leader_call, node)->server == to;
    /* During a search, `is_asked` says that the candidate has its one call. A call with a try_id
     * is already at a server. */
    LIST_EACH_OF(struct leader_call, call, &leader->calls, node) {
        bool is_urgent = call->code == MSG_session_alive || call->code == leader->only_code;
        if (call->try_id || !leader_may_send(call) || (is_asked && !is_urgent))
            continue;
        leader_send_try(call, to);
        is_asked = !leader->found;
    }
}

/* ---- what is known ---- */

const char *rpc_leader_address(const struct rpc_leader *leader)
{
    return leader->found ? leader->found->address : NULL;
}

struct rpc_peer *rpc_leader_peer(const struct rpc_leader *leader)
{
    return leader->found ? leader->found->peer : NULL;
}

void rpc_leader_describe(const struct rpc_leader *leader, char *ret_text, size_t size)
{
    size_t at = 0;
    ret_text[0] = '\0';
    for (unsigned i = 0; i < leader->server_count && at < size; i++) {
        const struct leader_server *server = leader->servers[i];
        const char *problem = server->problem[0] ? server->problem : "did not answer in time";
        int length =
            snprintf(ret_text + at, size - at, "%s%s %s", i ? "; " : "", server->address, problem);
        at += length > 0 ? (size_t)length : 0;
    }
}

void rpc_leader_set_addresses(struct rpc_leader *leader, const char *const *addresses,
                              unsigned address_count)
{
    CHECK_OBJ(leader, LEADER_MAGIC);
    CHECK(loop_is_here(leader->loop));
    CHECK(address_count >= 1 && address_count <= RPC_LEADER_ADDRESSES_MAX);
    leader_enter(leader);
    for (unsigned i = leader->server_count; i-- > 0 && !leader->is_doomed;) {
        bool stays = false;
        for (unsigned j = 0; j < address_count && !stays; j++)
            stays = strcmp(leader->servers[i]->address, addresses[j]) == 0;
        if (!stays)
            server_remove(leader, i);
    }
    for (unsigned j = 0; j < address_count && !leader->is_doomed; j++)
        if (index_of_address(leader, addresses[j]) < 0)
            (void)leader_server_add(leader, addresses[j]);
    if (!leader->is_doomed)
        loop_defer_schedule(&leader->advance);
    (void)leader_leave(leader);
}

const char *rpc_leader_listed(const struct rpc_leader *leader, unsigned index)
{
    return index < leader->server_count ? leader->servers[index]->address : NULL;
}

void rpc_leader_reset(struct rpc_leader *leader, const char *why)
{
    CHECK_OBJ(leader, LEADER_MAGIC);
    leader_enter(leader);
    for (unsigned i = 0; i < leader->server_count && !leader->is_doomed; i++)
        if (rpc_peer_is_up(leader->servers[i]->peer))
            rpc_peer_reset(leader->servers[i]->peer, why);
    (void)leader_leave(leader);
}

void leader_find_init(struct rpc_leader *leader)
{
    loop_timer_init(&leader->pause_timer, leader->loop, on_pause_over, leader);
    loop_defer_init(&leader->advance, leader->loop, on_advance, leader);
    leader_follow_init(leader);
}

void leader_find_release(struct rpc_leader *leader)
{
    loop_timer_stop(&leader->pause_timer);
    leader_follow_stop(leader);
    while (leader->server_count > 0) {
        leader->found = NULL;
        server_remove(leader, leader->server_count - 1);
    }
    loop_defer_cancel(&leader->advance);
}
