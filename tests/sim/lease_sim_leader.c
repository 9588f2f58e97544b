/* A leader: what metaserver/sessions does around the table, in little. */
#include "tests/sim/lease_sim.h"

enum { HELD_MS = 1000, TICK_MS = 100, LEASES_FEW = 15, LOG_MS = 4, READ_MS = 3 };

struct change {
    struct leases_change lease;
    struct list node;
    struct event *request;
    bool has_turn;
    uint64_t inodes[TOUCHED_MAX];
};

static void reply(struct world *w, struct event *take_request, const struct answer *answer)
{
    take_request->answer = *answer;
    client_send_to(w, take_request);
}

static void answer_alive(struct world *w, struct leader *l, unsigned client)
{
    struct event *request = l->alive[client];
    struct msg_session_alive_r r = {.leased = 0};
    struct answer answer = {.status = 0};
    if (!request)
        return;
    l->alive[client] = NULL;
    leases_answer(l->leases, client + 1, &r);
    CHECK(r.recalls.count <= RECALLS_MAX);
    answer.leased = r.leased;
    answer.recall_count = r.recall_count;
    answer.count = r.recalls.count;
    for (unsigned i = 0; i < r.recalls.count; i++)
        answer.recalls[i] = ((const struct rec_recall *)r.recalls.items)[i].inode;
    reply(w, request, &answer);
}

/* ---- changes ---- */

static void go_on(struct world *w, struct leader *l);

static void end(struct world *w, struct leader *l, struct change *take_c)
{
    bool was_recalled = take_c->lease.was_recalled;
    (void)leases_end(l->leases, &take_c->lease, w->now_ms);
    for (unsigned i = 0; i < take_c->lease.count; i++) {
        if (was_recalled)
            l->quiet[take_c->inodes[i]] = w->now_ms + LEASES_QUIET_MS;
        l->quiet_of[take_c->inodes[i]] = take_c->lease.session;
    }
    w->recalled += was_recalled;
    list_remove(&take_c->node);
    free(take_c);
}

/* What a leased answer to a change tells of: its inodes are all there is. */
static void on_committed(struct world *w, struct event *e)
{
    struct leader *l = e->leader;
    struct change *c = CONTAINER_OF(l->log.next, struct change, node);
    free(e);
    if (!l->leads)
        return; /* it waits for a majority */
    struct event *request = c->request;
    struct answer answer;
    sim_apply(w, &request->call, &answer);
    l->applied = w->last;
    uint64_t inodes[TOUCHED_MAX];
    struct leases_answer told = {.session = c->lease.session,
                                 .connection = request->connection,
                                 .inodes = inodes,
                                 .count = c->lease.count,
                                 .since = LEASES_IN_ORDER};
    memcpy(inodes, c->inodes, sizeof inodes);
    end(w, l, c);
    answer.is_leased = answer.status == 0 && !answer.is_repeated && told.count > 0 &&
                       leases_grant(l->leases, &told, w->now_ms);
    reply(w, request, &answer);
    go_on(w, l);
}

static void propose(struct world *w, struct leader *l, struct change *c)
{
    uint64_t at_ms = w->now_ms + prng_below(&w->prng, LOG_MS);
    list_remove(&c->node);
    list_append(&l->log, &c->node);
    l->commit_ms = at_ms > l->commit_ms ? at_ms : l->commit_ms;
    sim_schedule(w, l->commit_ms - w->now_ms, on_committed)->leader = l;
}

static void take_turn(struct world *w, struct leader *l, struct change *c)
{
    c->has_turn = true;
    c->lease.inodes = c->inodes;
    c->lease.count = sim_touched(&w->log[l->applied], &c->request->call, c->inodes);
    if (leases_begin(l->leases, &c->lease))
        propose(w, l, c);
}

static void go_on(struct world *w, struct leader *l)
{
    struct leases_change *ready;
    uint64_t session;
    while ((ready = leases_next_ready(l->leases))) {
        struct change *c = CONTAINER_OF(ready, struct change, lease);
        if (c->has_turn)
            propose(w, l, c);
        else
            take_turn(w, l, c);
    }
    while ((session = leases_next_asked(l->leases)))
        answer_alive(w, l, (unsigned)session - 1);
}

static uint64_t name_of(unsigned place)
{
    char text = (char)('a' + place);
    return leases_name(sim_dir(place), slice_of(&text, 1));
}

static void change(struct world *w, struct leader *l, struct event *take_request)
{
    const struct call *call = &take_request->call;
    struct change *c = calloc(1, sizeof *c);
    CHECK(c != NULL);
    c->request = take_request;
    c->lease.session = call->client + 1;
    if (call->action != SET)
        c->lease.names[0] = name_of(call->place);
    if (call->action == MOVE)
        c->lease.names[1] = name_of(call->new_place);
    list_init(&c->node);
    list_append(&l->waiting, &c->node);
    if (leases_queue(l->leases, &c->lease))
        take_turn(w, l, c);
}

/* ---- questions: read by a helper, answered by the loop ---- */

static void check_quiet(struct world *w, const struct leader *l, const struct event *e,
                        uint64_t inode)
{
    if (w->now_ms < l->quiet[inode] && l->quiet_of[inode] != e->call.client + 1)
        sim_fail(w, "L6: inode %lu is leased to client %u right after a recall",
                 (unsigned long)inode, e->call.client);
}

static void on_built(struct world *w, struct event *e)
{
    struct leader *l = e->leader;
    uint64_t inodes[2];
    unsigned count = 0;
    e->leader = NULL;
    if (!l->leads) {
        reply(w, e, &(struct answer){.status = -ERR_NOT_LEADER});
        return;
    }
    if (e->call.action == ASK_NAME)
        inodes[count++] = sim_dir(e->call.place);
    if (e->answer.attr.inode)
        inodes[count++] = e->answer.attr.inode;
    struct leases_answer told = {.session = e->call.client + 1,
                                 .connection = e->connection,
                                 .inodes = inodes,
                                 .count = count,
                                 .since = e->since};
    e->answer.is_leased = leases_grant(l->leases, &told, w->now_ms);
    for (unsigned i = 0; e->answer.is_leased && i < count; i++)
        check_quiet(w, l, e, inodes[i]);
    if (leases_count(l->leases) > LEASES_FEW + TOUCHED_MAX)
        sim_fail(w, "L10: %lu leases", (unsigned long)leases_count(l->leases));
    client_send_to(w, e);
    go_on(w, l);
}

static void on_read(struct world *w, struct event *e)
{
    struct leader *l = e->leader;
    sim_read(w, l->applied, &e->call, &e->answer);
    struct event *built = sim_schedule(w, prng_below(&w->prng, READ_MS), on_built);
    struct event kept = *built;
    *built = *e;
    built->at_ms = kept.at_ms;
    built->order = kept.order;
    built->run = on_built;
    free(e);
}

static void question(struct world *w, struct leader *l, struct event *take_request)
{
    struct event *read = sim_schedule(w, prng_below(&w->prng, READ_MS), on_read);
    read->leader = l;
    read->client = -1;
    read->connection = take_request->connection;
    read->call = take_request->call;
    read->since = leases_asked(l->leases, read->call.client + 1, read->connection);
    free(take_request);
}

/* ---- keep-alives ---- */

static void alive(struct world *w, struct leader *l, struct event *take_request)
{
    unsigned client = take_request->call.client;
    if (!l->leads) { /* L1 */
        reply(w, take_request, &(struct answer){.status = -ERR_NOT_LEADER});
        return;
    }
    answer_alive(w, l, client);
    l->alive[client] = take_request;
    take_request->at_ms = w->now_ms;
    if (leases_on_alive(l->leases, &take_request->call.alive, take_request->connection, w->now_ms))
        answer_alive(w, l, client);
    go_on(w, l);
}

static void on_tick(struct world *w, struct event *e)
{
    struct leader *l = e->leader;
    free(e);
    sim_schedule(w, TICK_MS, on_tick)->leader = l;
    for (unsigned i = 0; i < CLIENTS; i++)
        if (l->alive[i] && w->now_ms >= l->alive[i]->at_ms + HELD_MS)
            answer_alive(w, l, i);
    leases_tick(l->leases, w->now_ms);
    go_on(w, l);
}

/* ---- life ---- */

void leader_hears(struct world *w, struct event *take_e)
{
    struct leader *l = take_e->leader;
    unsigned client = take_e->call.client;
    take_e->leader = NULL;
    if (take_e->connection < l->newest[client]) { /* B1: replaced by a newer one */
        free(take_e);
        return;
    }
    l->newest[client] = take_e->connection;
    if (take_e->call.action == ALIVE)
        alive(w, l, take_e);
    else if (take_e->call.action <= ASK_NAME)
        question(w, l, take_e);
    else
        change(w, l, take_e);
}

struct leader *leader_create(struct world *w)
{
    struct leader *l = calloc(1, sizeof *l);
    CHECK(l != NULL);
    l->term = ++w->term;
    l->leads = true;
    l->applied = w->last;
    l->leases = leases_create(l->term << 32, LEASES_FEW);
    list_init(&l->waiting);
    list_init(&l->log);
    for (unsigned i = 0; i < CLIENTS; i++)
        leases_session_began(l->leases, i + 1, w->term == 1, w->now_ms);
    sim_schedule(w, TICK_MS, on_tick)->leader = l;
    return l;
}

void leader_bequeath(struct world *w, struct leader *l)
{
    struct answer answer;
    LIST_EACH(node, &l->log) {
        if (prng_chance(&w->prng, 300))
            return;
        sim_apply(w, &CONTAINER_OF(node, struct change, node)->request->call, &answer);
    }
}

static void destroy_changes(struct list *changes)
{
    LIST_EACH_OF(struct change, c, changes, node) {
        free(c->request);
        free(c);
    }
}

void leader_destroy(struct leader *l)
{
    destroy_changes(&l->waiting);
    destroy_changes(&l->log);
    for (unsigned i = 0; i < CLIENTS; i++)
        free(l->alive[i]);
    leases_destroy(l->leases);
    free(l);
}
