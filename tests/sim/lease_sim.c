/* sim-leases: events, the replicated state, faults.
 *   SEEDS=n   seeds to run     SEED=s   only this one, or the first of SEEDS
 *   EVENTS=n  of each seed     TRACE=1  prints each step */
#include "tests/sim/lease_sim.h"

#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>

enum { FAULT_MS = 1500, UNAWARE_MS = 9000, PAUSE_MS = 8000, HEAL_MS = 30000 };

static uint64_t number_from(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);
    return text && *text ? strtoull(text, NULL, 10) : otherwise;
}

__attribute__((format(printf, 2, 0))) static void print(const struct world *w, const char *format,
                                                        va_list arguments)
{
    printf("%8lu ", (unsigned long)w->now_ms);
    (void)vprintf(format, arguments);
    printf("\n");
}

void sim_fail(struct world *w, const char *format, ...)
{
    va_list arguments;
    if (w->has_failed)
        return;
    w->has_failed = true;
    printf("not ok sim/leases seed=%lu; again: SEED=%lu SEEDS=1 tests/sim/sim-leases\n",
           (unsigned long)w->seed, (unsigned long)w->seed);
    va_start(arguments, format);
    print(w, format, arguments);
    va_end(arguments);
}

void sim_trace(const struct world *w, const char *format, ...)
{
    va_list arguments;
    if (!w->is_traced)
        return;
    va_start(arguments, format);
    print(w, format, arguments);
    va_end(arguments);
}

const char *sim_words(const struct call *call)
{
    static const char *const names[ACTIONS] = {"alive", "attr",   "name", "set",
                                               "link",  "unlink", "move"};
    static char text[64];
    (void)snprintf(text, sizeof text, "%s inode %lu, names %u %u", names[call->action],
                   (unsigned long)call->inode, call->place, call->new_place);
    return text;
}

/* ---- events: a heap by time, then by order ---- */

static bool is_before(const struct event *a, const struct event *b)
{
    return a->at_ms != b->at_ms ? a->at_ms < b->at_ms : a->order < b->order;
}

static void push(struct world *w, struct event *e)
{
    if (w->heap_count == w->heap_capacity) {
        w->heap_capacity = w->heap_capacity ? 2 * w->heap_capacity : 256;
        w->heap = realloc(w->heap, w->heap_capacity * sizeof(struct event *));
        CHECK(w->heap != NULL);
    }
    unsigned at = w->heap_count++;
    for (; at > 0 && is_before(e, w->heap[(at - 1) / 2]); at = (at - 1) / 2)
        w->heap[at] = w->heap[(at - 1) / 2];
    w->heap[at] = e;
}

static struct event *pop(struct world *w)
{
    struct event *first = w->heap[0], *last = w->heap[--w->heap_count];
    unsigned at = 0;
    for (unsigned next = 1; next < w->heap_count; at = next, next = 2 * at + 1) {
        next += next + 1 < w->heap_count && is_before(w->heap[next + 1], w->heap[next]);
        if (!is_before(w->heap[next], last))
            break;
        w->heap[at] = w->heap[next];
    }
    w->heap[at] = last;
    return first;
}

struct event *sim_schedule(struct world *w, uint64_t after_ms,
                           void (*run)(struct world *w, struct event *e))
{
    struct event *e = calloc(1, sizeof *e);
    CHECK(e != NULL);
    e->at_ms = w->now_ms + after_ms;
    e->order = ++w->order;
    e->run = run;
    e->client = -1;
    push(w, e);
    return e;
}

/* Who stands still does later, and in the same order, what it would do now. */
static void run_one(struct world *w)
{
    struct event *e = pop(w);
    uint64_t until_ms = e->leader        ? e->leader->paused_until_ms
                        : e->client >= 0 ? w->clients[e->client].paused_until_ms
                                         : 0;
    w->now_ms = e->at_ms;
    if (until_ms > w->now_ms) {
        e->at_ms = until_ms;
        push(w, e);
    } else {
        e->run(w, e);
    }
}

/* ---- the state ---- */

uint64_t sim_dir(unsigned place)
{
    return 1 + place * DIRS / PLACES;
}

unsigned sim_touched(const struct state *s, const struct call *call, uint64_t ret[TOUCHED_MAX])
{
    uint64_t all[TOUCHED_MAX] = {call->action <= LINK ? call->inode : s->bound[call->place]};
    unsigned count = 0;
    if (call->action >= LINK)
        all[1] = sim_dir(call->place);
    if (call->action == MOVE) {
        all[2] = sim_dir(call->new_place);
        all[3] = s->bound[call->new_place];
    }
    for (unsigned i = 0; i < TOUCHED_MAX; i++) {
        bool is_new = all[i] != 0;
        for (unsigned k = 0; k < count; k++)
            is_new = is_new && ret[k] != all[i];
        if (is_new)
            ret[count++] = all[i];
    }
    return count;
}

static void bind(struct state *s, unsigned place, uint64_t inode, uint64_t index)
{
    s->bound[place] = inode;
    s->since[place] = index;
}

static int change_state(struct state *s, const struct call *call, uint64_t index)
{
    uint64_t touched[TOUCHED_MAX];
    unsigned count = sim_touched(s, call, touched);
    uint64_t inode = s->bound[call->place];
    if (call->action == LINK && inode != 0)
        return -ERR_EXISTS;
    if (call->action > LINK && inode == 0)
        return -ERR_NO_ENTRY;
    if (call->action == MOVE && s->bound[call->new_place] == inode)
        return 0;
    for (unsigned i = 0; i < count; i++)
        s->attr[touched[i]].version = index;
    if (call->action == SET)
        s->attr[call->inode].uid = (uint32_t)index;
    else
        bind(s, call->place, call->action == LINK ? call->inode : 0, index);
    if (call->action == MOVE)
        bind(s, call->new_place, inode, index);
    return 0;
}

void sim_apply(struct world *w, const struct call *call, struct answer *ret)
{
    CHECK(w->last + 1 < LOG_MAX);
    struct state *s = &w->log[w->last + 1];
    const struct state *before = &w->log[w->last];
    if (w->done[call->client][call->process].number >= call->number) { /* R22: also an older one */
        *ret = w->done[call->client][call->process].answer;
        ret->is_repeated = true;
        return;
    }
    *s = *before;
    *ret = (struct answer){.index = ++w->last};
    ret->status = change_state(s, call, w->last);
    if (ret->status == 0)
        ret->attr = s->attr[call->action <= LINK ? call->inode : before->bound[call->place]];
    if (ret->status == 0 && call->action == MOVE)
        ret->other = s->attr[before->bound[call->new_place]];
    sim_trace(w, "entry %lu: client %u.%u: %s: status %d", (unsigned long)w->last, call->client,
              call->process, sim_words(call), ret->status);
    w->done[call->client][call->process].number = call->number;
    w->done[call->client][call->process].answer = *ret;
}

void sim_read(const struct world *w, uint64_t index, const struct call *call, struct answer *ret)
{
    const struct state *s = &w->log[index];
    uint64_t inode = call->action == ASK_NAME ? s->bound[call->place] : call->inode;
    *ret = (struct answer){.index = index, .attr = s->attr[inode]};
    ret->status = inode == 0 ? -ERR_NO_ENTRY : 0;
}

/* ---- faults ---- */

static void end_old(struct world *w)
{
    if (!w->old)
        return;
    for (unsigned i = 0; i < CLIENTS; i++) {
        if (w->clients[i].leader != w->old)
            continue;
        client_disconnect(w, i);
        client_connect(w, i, w->leader);
    }
    unsigned kept = 0;
    for (unsigned i = 0; i < w->heap_count; i++) {
        if (w->heap[i]->leader == w->old)
            free(w->heap[i]);
        else
            w->heap[kept++] = w->heap[i];
    }
    struct event **all = w->heap;
    w->heap = NULL;
    w->heap_count = w->heap_capacity = 0;
    for (unsigned i = 0; i < kept; i++)
        push(w, all[i]);
    free(all);
    leader_destroy(w->old);
    w->old = NULL;
}

static void on_noticed(struct world *w, struct event *e)
{
    if (w->old && w->old->term == e->since)
        end_old(w);
    free(e);
}

/* The next one begins when the lease of this one has ended, which it does not notice at once. */
static void fail_over(struct world *w)
{
    end_old(w);
    w->old = w->leader;
    w->old->leads = false;
    leader_bequeath(w, w->old);
    w->leader = leader_create(w);
    w->fail_overs++;
    sim_trace(w, "leader %lu", (unsigned long)w->leader->term);
    sim_schedule(w, prng_chance(&w->prng, 500) ? 0 : prng_below(&w->prng, UNAWARE_MS), on_noticed)
        ->since = w->old->term;
}

static void on_fault(struct world *w, struct event *e)
{
    unsigned which = (unsigned)prng_below(&w->prng, CLIENTS);
    uint64_t until_ms = w->now_ms + prng_below(&w->prng, PAUSE_MS);
    free(e);
    if (w->is_calm)
        return;
    sim_schedule(w, prng_below(&w->prng, 2 * FAULT_MS), on_fault);
    switch (prng_below(&w->prng, 8)) {
    case 0:
        fail_over(w);
        break;
    case 1:
    case 2:
        sim_trace(w, "client %u stands still until %lu", which, (unsigned long)until_ms);
        if (until_ms > w->clients[which].paused_until_ms) /* else what waits would be overtaken */
            w->clients[which].paused_until_ms = until_ms;
        break;
    case 3: /* for longer than its lease it would be deposed */
        until_ms = w->now_ms + prng_below(&w->prng, 700);
        if (until_ms > w->leader->paused_until_ms)
            w->leader->paused_until_ms = until_ms;
        break;
    case 4:
    case 5:
    case 6:
        sim_trace(w, "client %u connects anew", which);
        client_disconnect(w, which);
        client_connect(w, which, w->leader);
        break;
    default:
        break;
    }
}

/* ---- seeds ---- */

static void start(struct world *w)
{
    w->log = calloc(LOG_MAX, sizeof *w->log);
    CHECK(w->log != NULL);
    for (uint64_t i = 1; i <= INODES; i++)
        w->log[0].attr[i] =
            (struct wire_attr){.inode = i, .mode = i <= DIRS ? S_IFDIR : S_IFREG, .version = 1};
    w->last = 1;
    w->log[1] = w->log[0];
    w->now_ms = 1000;
    w->leader = leader_create(w);
    for (unsigned i = 0; i < CLIENTS; i++)
        client_start(w, i);
    sim_schedule(w, FAULT_MS, on_fault);
}

/* All that was asked for is answered when nothing fails any more. */
static void heal(struct world *w)
{
    uint64_t numbers[CLIENTS][PROCESSES], end_ms = w->now_ms + HEAL_MS;
    w->is_calm = true;
    for (unsigned i = 0; i < CLIENTS; i++)
        for (unsigned k = 0; k < PROCESSES; k++)
            numbers[i][k] = w->clients[i].processes[k].call.number;
    while (!w->has_failed && w->now_ms < end_ms && w->last < LOG_MAX - 100)
        run_one(w);
    for (unsigned i = 0; i < CLIENTS; i++)
        for (unsigned k = 0; k < PROCESSES; k++)
            if (w->clients[i].processes[k].call.number < numbers[i][k] + 10)
                sim_fail(w, "client %u waits for ever", i);
}

static void stop(struct world *w)
{
    end_old(w);
    for (unsigned i = 0; i < w->heap_count; i++)
        free(w->heap[i]);
    free(w->heap);
    leader_destroy(w->leader);
    for (unsigned i = 0; i < CLIENTS; i++)
        attr_cache_release(&w->clients[i].cache);
    free(w->log);
}

int main(void)
{
    uint64_t first = number_from("SEED", 1), events = number_from("EVENTS", 15000);
    uint64_t seeds = number_from("SEEDS", getenv("SEED") ? 1 : 300);
    uint64_t from_memory = 0, asked = 0, recalled = 0, fail_overs = 0;
    bool good = true;
    for (uint64_t seed = first; good && seed < first + seeds; seed++) {
        struct world w = {.seed = seed, .is_traced = number_from("TRACE", 0) != 0};
        prng_init(&w.prng, seed);
        start(&w);
        for (uint64_t i = 0; i < events && !w.has_failed && w.last < LOG_MAX / 2; i++)
            run_one(&w);
        heal(&w);
        good = !w.has_failed;
        from_memory += w.from_memory;
        asked += w.asked;
        recalled += w.recalled;
        fail_overs += w.fail_overs;
        stop(&w);
    }
    printf("# answers from memory=%lu asked=%lu recalled=%lu fail-overs=%lu\n",
           (unsigned long)from_memory, (unsigned long)asked, (unsigned long)recalled,
           (unsigned long)fail_overs);
    if (good)
        printf("ok sim/leases %lu seeds, 0 violations\n", (unsigned long)seeds);
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
