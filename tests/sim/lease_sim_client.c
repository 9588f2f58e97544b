/* A client: what client/ does around its memory, in little. */
#include "tests/sim/lease_sim.h"

#include <sys/stat.h>

enum {
    META_LEASE_MS = 4000,
    THINK_MS = 30,
    WAY_MS = 3,
    LATE_MS = 3000,
    REOPEN_MS = 200,
    FORGET_MS = 20
};

static uint64_t max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static struct slice name_text(unsigned place)
{
    static const char texts[PLACES][1] = {"a", "b", "c", "d"};
    return slice_of(texts[place], 1);
}

/* ---- the way to the leader and back; each direction keeps its order ---- */

static uint64_t way_ms(struct world *w)
{
    return !w->is_calm && prng_chance(&w->prng, 3) ? prng_below(&w->prng, LATE_MS)
                                                   : prng_below(&w->prng, WAY_MS);
}

static void send(struct world *w, unsigned which, const struct call *call)
{
    struct client *c = &w->clients[which];
    if (!c->connection)
        return; /* it leaves with the next connection */
    c->up_ms = max(c->up_ms, w->now_ms + way_ms(w));
    struct event *e = sim_schedule(w, c->up_ms - w->now_ms, leader_hears);
    e->leader = c->leader;
    e->connection = c->connection;
    e->call = *call;
}

void client_send_to(struct world *w, struct event *take_e)
{
    struct client *c = &w->clients[take_e->call.client];
    if (take_e->connection == c->connection) {
        c->down_ms = max(c->down_ms, w->now_ms + way_ms(w));
        struct event *e = sim_schedule(w, c->down_ms - w->now_ms, client_hears);
        e->client = (int)take_e->call.client;
        e->connection = take_e->connection;
        e->call = take_e->call;
        e->answer = take_e->answer;
    }
    free(take_e);
}

/* ---- keep-alives ---- */

static void send_alive(struct world *w, unsigned which)
{
    struct client *c = &w->clients[which];
    if (c->is_alive_sent)
        return;
    c->is_alive_sent = true;
    c->sent_ms = w->now_ms;
    c->alive = (struct msg_session_alive){
        .session = which + 1, .leased = c->leased, .recalls_done = c->recalls_done};
    struct call call = {.action = ALIVE, .client = which, .alive = c->alive};
    send(w, which, &call);
    call.number = 1; /* L3: the same once more; its answer does not count */
    if (!w->is_calm && prng_chance(&w->prng, 20))
        send(w, which, &call);
}

static void on_alive_timer(struct world *w, struct event *e)
{
    send_alive(w, (unsigned)e->client);
    free(e);
}

static void hear_alive(struct world *w, unsigned which, const struct answer *answer)
{
    struct client *c = &w->clients[which];
    c->is_alive_sent = false;
    if (answer->status != 0) {
        sim_schedule(w, REOPEN_MS, on_alive_timer)->client = (int)which;
        return;
    }
    c->cache.until_ms = c->sent_ms + META_LEASE_MS;
    if (answer->leased == c->leased && answer->count > 0 && prng_chance(&w->prng, 300)) {
        /* A kernel goes by it for a little longer: the next keep-alive says that it is not done. */
        sim_schedule(w, FORGET_MS, on_alive_timer)->client = (int)which;
        return;
    }
    if (answer->leased != c->leased)
        (void)attr_cache_recall_all(&c->cache, w->now_ms);
    for (unsigned i = 0; i < answer->count; i++)
        (void)attr_cache_recall(&c->cache, answer->recalls[i], w->now_ms);
    if (answer->leased != c->leased || answer->count > 0)
        sim_trace(w, "client %u forgets %s%u inodes, first %lu", which,
                  answer->leased != c->leased ? "all, and " : "", answer->count,
                  (unsigned long)answer->recalls[0]);
    c->leased = answer->leased;
    c->recalls_done = answer->recall_count;
    send_alive(w, which);
}

/* ---- the oracle ---- */

/* Times and version of a directory may be late by an answer to an own change of names in it. */
static void check_attr(struct world *w, const struct process *p, const struct wire_attr *attr)
{
    if (attr->uid < p->rights_min)
        sim_fail(w, "client %u has rights of inode %lu from before entry %lu", p->call.client,
                 (unsigned long)attr->inode, (unsigned long)p->rights_min);
    if (attr->inode > DIRS && attr->version < p->version_min)
        sim_fail(w, "client %u has inode %lu from before entry %lu", p->call.client,
                 (unsigned long)attr->inode, (unsigned long)p->version_min);
}

/* The name may mean anything that it meant since the question came. */
static void check_name(struct world *w, const struct process *p, uint64_t inode)
{
    unsigned place = p->call.place;
    for (uint64_t i = max(p->place_min, 0); i <= w->last; i++)
        if (w->log[i].bound[place] == inode)
            return;
    sim_fail(w, "client %u has name %u as before entry %lu", p->call.client, place,
             (unsigned long)p->place_min);
}

/* Who removes or moves a name may not know which inode it means: until the answer, its times and
 * links are old for this client. */
static void told_attr(struct world *w, const struct wire_attr *attr, bool is_change)
{
    if (attr->inode == 0)
        return;
    w->rights_min[attr->inode] = max(w->rights_min[attr->inode], attr->uid);
    if (is_change)
        w->version_min[attr->inode] = max(w->version_min[attr->inode], attr->version);
}

static void told_place(struct world *w, unsigned place, uint64_t index)
{
    w->place_min[place] = max(w->place_min[place], w->log[index].since[place]);
}

/* ---- processes: as client/ops does it ---- */

static void on_think(struct world *w, struct event *e);

static void rest(struct world *w, struct process *p)
{
    p->is_busy = false;
    struct event *e = sim_schedule(w, prng_below(&w->prng, THINK_MS), on_think);
    e->client = (int)p->call.client;
    e->call.process = p->call.process;
}

static void change_name(struct client *c, unsigned place, uint64_t now_ms)
{
    uint64_t inode;
    if (attr_cache_name(&c->cache, sim_dir(place), name_text(place), now_ms, &inode) == NAME_KNOWN)
        attr_cache_change(&c->cache, inode);
    attr_cache_name_change(&c->cache, sim_dir(place), name_text(place));
}

static void start(struct world *w, struct process *p)
{
    struct client *c = &w->clients[p->call.client];
    if (p->call.action == SET || p->call.action == LINK)
        attr_cache_change(&c->cache, p->call.inode);
    if (p->call.action >= LINK)
        change_name(c, p->call.place, w->now_ms);
    if (p->call.action == MOVE)
        change_name(c, p->call.new_place, w->now_ms);
    p->asked_at = c->cache.moment;
    send(w, p->call.client, &p->call);
}

/* True when memory has the answer. */
static bool answer_from_memory(struct world *w, struct process *p)
{
    struct client *c = &w->clients[p->call.client];
    uint64_t inode = p->call.inode;
    const struct wire_attr *attr;
    if (p->call.action == ASK_NAME) {
        enum name_found found = attr_cache_name(&c->cache, sim_dir(p->call.place),
                                                name_text(p->call.place), w->now_ms, &inode);
        if (found == NAME_UNKNOWN)
            return false;
        check_name(w, p, inode);
        if (found == NAME_ABSENT)
            return true;
        p->rights_min = w->rights_min[inode];
        p->version_min = w->version_min[inode];
    }
    attr = attr_cache_get(&c->cache, inode, w->now_ms);
    if (attr)
        check_attr(w, p, attr);
    return attr != NULL;
}

static void on_think(struct world *w, struct event *e)
{
    struct process *p = &w->clients[e->client].processes[e->call.process];
    unsigned roll = (unsigned)prng_below(&w->prng, 100);
    uint64_t number = p->call.number;
    p->is_busy = true;
    p->call = (struct call){
        .action = roll < 40   ? ASK_ATTR
                  : roll < 80 ? ASK_NAME
                  : roll < 88 ? SET
                  : roll < 92 ? LINK
                  : roll < 95 ? UNLINK
                              : MOVE,
        .client = (unsigned)e->client,
        .process = e->call.process,
        .number = number + 1,
        .inode = prng_between(&w->prng, 1, INODES),
        .place = (unsigned)prng_below(&w->prng, PLACES),
        .new_place = (unsigned)prng_below(&w->prng, PLACES),
    };
    free(e);
    if (p->call.action == LINK)
        p->call.inode = prng_between(&w->prng, DIRS + 1, INODES);
    p->rights_min = w->rights_min[p->call.inode];
    p->version_min = w->version_min[p->call.inode];
    p->place_min = w->place_min[p->call.place];
    if (p->call.action <= ASK_NAME && answer_from_memory(w, p)) {
        w->from_memory++;
        rest(w, p);
        return;
    }
    w->asked++;
    sim_trace(w, "client %u.%u asks: %s", p->call.client, p->call.process, sim_words(&p->call));
    start(w, p);
}

static void know(struct client *c, unsigned place, uint64_t inode, uint64_t leased_at)
{
    attr_cache_name_put(&c->cache, sim_dir(place), name_text(place), inode, leased_at);
}

static void answer_dir(struct client *c, unsigned place, uint64_t leased_at, bool may_have_changed)
{
    if (leased_at != 0) {
        attr_cache_lease(&c->cache, sim_dir(place));
    } else if (may_have_changed) {
        attr_cache_change(&c->cache, sim_dir(place));
        know(c, place, 0, 0);
    }
}

static void absorb(struct client *c, const struct wire_attr *attr, uint64_t leased_at)
{
    if (attr->inode != 0)
        attr_cache_put(&c->cache, attr, leased_at);
}

static void learn(struct client *c, const struct process *p, const struct answer *a)
{
    enum action action = p->call.action;
    uint64_t leased_at = a->is_leased && c->leased != 0 ? p->asked_at : 0;
    if (action == ASK_NAME || action >= LINK)
        answer_dir(c, p->call.place, leased_at, action >= LINK && a->status == 0);
    if (action == MOVE)
        answer_dir(c, p->call.new_place, leased_at, a->status == 0);
    if (action == ASK_NAME && (a->status == 0 || a->status == -ERR_NO_ENTRY))
        know(c, p->call.place, a->attr.inode, leased_at);
    if (a->status != 0)
        return;
    if (action == LINK)
        know(c, p->call.place, a->attr.inode, leased_at);
    if (action == UNLINK || (action == MOVE && a->attr.inode != a->other.inode))
        know(c, p->call.place, 0, leased_at);
    if (action == MOVE)
        know(c, p->call.new_place, a->attr.inode, leased_at);
    if (action >= LINK)
        attr_cache_touch_dir(&c->cache, sim_dir(p->call.place), &a->attr, 0);
    if (action == MOVE)
        attr_cache_touch_dir(&c->cache, sim_dir(p->call.new_place), &a->attr, 0);
    absorb(c, &a->other, leased_at);
    absorb(c, &a->attr, leased_at);
}

static void check_answer(struct world *w, const struct process *p, const struct answer *a)
{
    if (p->call.action == ASK_ATTR)
        check_attr(w, p, &a->attr);
    if (p->call.action == ASK_NAME)
        check_name(w, p, a->attr.inode);
    if (p->call.action == ASK_NAME || p->call.action >= LINK)
        told_place(w, p->call.place, a->index);
    if (p->call.action == MOVE)
        told_place(w, p->call.new_place, a->index);
    told_attr(w, &a->attr, p->call.action >= SET);
    told_attr(w, &a->other, true);
}

void client_hears(struct world *w, struct event *take_e)
{
    unsigned which = take_e->call.client;
    struct client *c = &w->clients[which];
    struct process *p = &c->processes[take_e->call.process];
    const struct answer *a = &take_e->answer;
    if (take_e->connection == c->connection && a->status == -ERR_NOT_LEADER) {
        client_disconnect(w, which);
        client_connect(w, which, w->leader);
    } else if (take_e->connection == c->connection && take_e->call.action == ALIVE) {
        if (take_e->call.number == 0)
            hear_alive(w, which, a);
    } else if (take_e->connection == c->connection && p->is_busy &&
               p->call.number == take_e->call.number) {
        sim_trace(w, "client %u.%u hears: %s: status %d, inode %lu at %lu%s", which,
                  p->call.process, sim_words(&p->call), a->status, (unsigned long)a->attr.inode,
                  (unsigned long)a->index, a->is_leased ? ", leased" : "");
        learn(c, p, a);
        check_answer(w, p, a);
        rest(w, p);
    }
    free(take_e);
}

/* ---- connections ---- */

void client_disconnect(struct world *w, unsigned which)
{
    w->clients[which].connection = 0;
    w->clients[which].leader = NULL;
}

/* What was not answered is sent again, with the same bytes. */
void client_connect(struct world *w, unsigned which, struct leader *leader)
{
    struct client *c = &w->clients[which];
    c->connection = ++w->connection;
    c->leader = leader;
    if (c->is_alive_sent)
        send(w, which, &(struct call){.action = ALIVE, .client = which, .alive = c->alive});
    for (unsigned i = 0; i < PROCESSES; i++)
        if (c->processes[i].is_busy)
            send(w, which, &c->processes[i].call);
}

void client_start(struct world *w, unsigned which)
{
    struct client *c = &w->clients[which];
    attr_cache_init(&c->cache, 64, w->seed + which);
    client_connect(w, which, w->leader);
    for (unsigned i = 0; i < PROCESSES; i++) {
        c->processes[i].call = (struct call){.client = which, .process = i};
        rest(w, &c->processes[i]);
    }
    send_alive(w, which);
}
