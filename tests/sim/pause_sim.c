/* The coordinator of a pause and its participants, with late and repeated messages, stopped
 * clients, lost sessions, and leaders that fail before or after they propose. It proves:
 *   Q1  at a commit no client has growth that the leader lacks, and afterwards none acknowledges
 *        any by what it knew before
 *   Q3  a client that is silent from the start blocks nobody; one that stops later blocks the
 *        others for PAUSE_PREPARE_MS at most
 *   and when the faults end, a pause commits and all clients go on.
 *
 *   SEEDS=n   seeds to run     SEED=s   only this one, or the first of SEEDS */
#include <stdio.h>
#include <stdlib.h>

#include "client/pure/participant.h"
#include "common/base/prng.h"
#include "metaserver/leases/pause.h"

enum {
    CLIENTS = 4,
    MESSAGES = 64, /* in flight; more are lost */
    STEP_MS = 10,
    FAULTY_MS = 300000,
    HEAL_MS = 40000,
    HELD_MS = 1000,   /* a keep-alive waits at the leader */
    RESEND_MS = 3000, /* a client takes it for lost */
    SMALL = 8,        /* of a backlog */
    LARGE = 64,
};

struct message {
    uint64_t at_ms; /* 0 = free */
    bool is_reply;
    unsigned client;
    uint64_t session, request, epoch;
    struct pause_word word;
};

struct client {
    uint64_t session; /* as it believes */
    struct participant participant;
    unsigned backlog;     /* acknowledged growth that the leader does not have */
    uint64_t known_epoch; /* of what it knows about its file's quota */
    uint64_t request, send_ms;
    uint64_t stopped_until_ms, stuck_until_ms; /* stuck: it answers, and cannot write out */
};

struct world {
    uint64_t seed, now_ms;
    struct prng prng;
    bool is_faulty, has_failed;
    struct message messages[MESSAGES];
    struct client clients[CLIENTS];
    /* The replicated state. */
    uint64_t epoch, sessions[CLIENTS], session_last;
    uint64_t apply_ms, voted_last; /* the entry in the log; 0 = none */
    /* The leader. */
    uint64_t term, ready_ms, prepared_ms;
    bool is_ready;
    struct pause pause;
    struct message held[CLIENTS];
    uint64_t heard_in[CLIENTS]; /* the last pause during which a keep-alive arrived */
    unsigned commits, aborts, fail_overs;
};

static void expect(struct world *w, bool is_true, const char *what)
{
    if (is_true || w->has_failed)
        return;
    w->has_failed = true;
    printf("not ok sim/pause seed=%lu; again: SEED=%lu tests/sim/sim-pause\n# %lu ms: %s\n",
           (unsigned long)w->seed, (unsigned long)w->seed, (unsigned long)w->now_ms, what);
}

/* True once in so many ms, while there are faults. */
static bool fault(struct world *w, uint64_t every_ms)
{
    return w->is_faulty && prng_below(&w->prng, every_ms / STEP_MS) == 0;
}

static uint64_t later(struct world *w, uint64_t most_ms)
{
    return w->now_ms + prng_between(&w->prng, 1, most_ms);
}

static void post(struct world *w, struct message m)
{
    unsigned copies = fault(w, 1000) ? 0 : fault(w, 100) ? 2 : 1;
    for (unsigned i = 0; i < MESSAGES && copies > 0; i++)
        if (w->messages[i].at_ms == 0) {
            w->messages[i] = m;
            w->messages[i].at_ms = later(w, --copies > 0 || fault(w, 1000) ? 5000 : 20);
        }
}

/* ---- the leader ---- */

static void answer(struct world *w, unsigned i)
{
    struct message m = w->held[i];
    if (m.at_ms == 0)
        return;
    w->held[i].at_ms = 0;
    m.is_reply = true;
    m.word = pause_tell(&w->pause, m.session);
    m.epoch = w->epoch;
    post(w, m);
}

static void announce(struct world *w)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        answer(w, i);
}

static void on_alive(struct world *w, const struct message *m)
{
    if (!w->is_ready || m->session != w->sessions[m->client])
        return;
    answer(w, m->client);
    w->held[m->client] = *m;
    w->heard_in[m->client] = w->pause.id;
    if (pause_hear(&w->pause, m->session, m->word))
        answer(w, m->client);
}

/* As op_quota_change does it. */
static void apply(struct world *w)
{
    bool is_refused = false;
    w->apply_ms = 0;
    for (unsigned i = 0; i < CLIENTS; i++)
        is_refused |= w->sessions[i] > w->voted_last;
    for (unsigned i = 0; i < CLIENTS && !is_refused; i++)
        expect(w, w->clients[i].session != w->sessions[i] || w->clients[i].backlog == 0,
               "Q1: a client has a backlog at the commit");
    w->epoch += !is_refused;
    w->commits += !is_refused;
    if (w->is_ready) {
        pause_end(&w->pause);
        announce(w);
    }
}

static void carry_out(struct world *w, enum pause_duty duty)
{
    if (duty == PAUSE_COMMIT) {
        w->apply_ms = later(w, fault(w, 50) ? 5000 : 30);
        w->voted_last = w->session_last;
        return;
    }
    if (duty == PAUSE_ABORT) {
        w->aborts++;
        pause_end(&w->pause);
    }
    for (unsigned i = 0; i < CLIENTS && duty == PAUSE_ANNOUNCE; i++)
        expect(w, w->sessions[i] == 0 || w->heard_in[i] == w->pause.id,
               "Q3: clients are blocked although one is silent");
    w->prepared_ms = w->now_ms;
    announce(w);
}

/* The next leader is ready when it has applied the entry, or the entry is gone. */
static void fail_over(struct world *w)
{
    pause_release(&w->pause);
    pause_init(&w->pause, ++w->term << 32);
    for (unsigned i = 0; i < CLIENTS; i++)
        w->held[i].at_ms = 0;
    if (prng_chance(&w->prng, 500))
        w->apply_ms = 0;
    w->is_ready = false;
    w->ready_ms = later(w, 5000);
    w->fail_overs++;
}

static void step_leader(struct world *w)
{
    if (w->apply_ms != 0 && w->now_ms >= w->apply_ms)
        apply(w);
    if (fault(w, w->pause.phase == PAUSE_PREPARE ? 2000 : 60000))
        fail_over(w);
    if (!w->is_ready && (w->now_ms < w->ready_ms || w->apply_ms != 0))
        return;
    for (unsigned i = 0; i < CLIENTS; i++) {
        if (!w->is_ready && w->sessions[i] != 0)
            pause_join(&w->pause, w->sessions[i]);
        if (w->now_ms >= w->held[i].at_ms + HELD_MS)
            answer(w, i);
    }
    w->is_ready = true;
    if (w->pause.phase == PAUSE_NONE && fault(w, 500)) {
        pause_begin(&w->pause, w->now_ms);
        announce(w);
    }
    for (enum pause_duty duty; (duty = pause_next(&w->pause, w->now_ms)) != PAUSE_WAIT;)
        carry_out(w, duty);
    expect(w,
           w->pause.phase != PAUSE_PREPARE || w->apply_ms != 0 ||
               w->now_ms <= w->prepared_ms + PAUSE_PREPARE_MS,
           "Q3: clients are blocked for too long");
}

/* ---- clients ---- */

static void on_reply(struct world *w, const struct message *m)
{
    struct client *c = &w->clients[m->client];
    if (m->session != c->session || m->request != c->request)
        return;
    participant_hear(&c->participant, m->word, m->epoch);
    c->request++;
    c->send_ms = w->now_ms;
}

/* The leader ends a session. Its client learns that later, and opens the next one. */
static void change_session(struct world *w, unsigned i)
{
    struct client *c = &w->clients[i];
    if (w->sessions[i] != 0 && fault(w, 60000)) {
        pause_leave(&w->pause, w->sessions[i]);
        w->sessions[i] = w->held[i].at_ms = 0;
    } else if (w->sessions[i] == 0 && w->now_ms >= c->stopped_until_ms &&
               prng_chance(&w->prng, 10)) {
        c->session = w->sessions[i] = ++w->session_last;
        c->backlog = 0;
        c->send_ms = w->now_ms;
        pause_join(&w->pause, c->session);
        participant_hear(&c->participant, (struct pause_word){0}, w->epoch);
    }
}

static void grow(struct world *w, unsigned i)
{
    struct client *c = &w->clients[i];
    const struct participant *p = &c->participant;
    if (participant_is_blocked(p) || c->backlog >= (participant_is_in_pause(p) ? SMALL : LARGE))
        return;
    if (!participant_trusts(p, c->known_epoch)) {
        c->known_epoch = w->is_ready ? w->epoch : c->known_epoch;
        return;
    }
    expect(w, c->session != w->sessions[i] || c->known_epoch == w->epoch,
           "Q1: a client grows a file by the quotas of an earlier epoch");
    c->backlog++;
}

static void step_client(struct world *w, unsigned i)
{
    struct client *c = &w->clients[i];
    if (w->is_ready)
        change_session(w, i);
    if (fault(w, 60000))
        c->stopped_until_ms = later(w, 20000);
    if (fault(w, 60000))
        c->stuck_until_ms = later(w, 5000);
    if (w->now_ms < c->stopped_until_ms || c->session == 0)
        return;
    if (prng_chance(&w->prng, 500))
        grow(w, i);
    if (c->backlog > 0 && w->is_ready && w->now_ms >= c->stuck_until_ms &&
        prng_chance(&w->prng, 500))
        c->backlog--;
    if (w->now_ms < c->send_ms)
        return;
    enum backlog backlog = c->backlog > SMALL ? BACKLOG_LARGE
                           : c->backlog > 0   ? BACKLOG_SMALL
                                              : BACKLOG_NONE;
    c->send_ms = w->now_ms + RESEND_MS;
    post(w, (struct message){.client = i,
                             .session = c->session,
                             .request = ++c->request,
                             .word = participant_vote(&c->participant, backlog)});
}

/* ---- the world ---- */

static void run_for(struct world *w, uint64_t ms)
{
    for (uint64_t end_ms = w->now_ms + ms; w->now_ms < end_ms && !w->has_failed;) {
        w->now_ms += STEP_MS;
        for (unsigned n = 0; n < MESSAGES; n++) {
            struct message m = w->messages[n];
            if (m.at_ms == 0 || m.at_ms > w->now_ms ||
                (m.is_reply && w->now_ms < w->clients[m.client].stopped_until_ms))
                continue;
            w->messages[n].at_ms = 0;
            (m.is_reply ? on_reply : on_alive)(w, &m);
        }
        step_leader(w);
        for (unsigned i = 0; i < CLIENTS; i++)
            step_client(w, i);
    }
}

static void live(struct world *w)
{
    prng_init(&w->prng, w->seed);
    pause_init(&w->pause, 0);
    w->is_faulty = true;
    run_for(w, FAULTY_MS);
    w->is_faulty = false;
    run_for(w, HEAL_MS);
    unsigned commits = w->commits;
    expect(w, w->pause.phase == PAUSE_NONE, "a pause never ends");
    if (!w->has_failed)
        pause_begin(&w->pause, w->now_ms);
    run_for(w, PAUSE_CAN_COMMIT_MS + PAUSE_PREPARE_MS);
    expect(w, w->commits == commits + 1, "a pause without faults is not committed");
    for (unsigned i = 0; i < CLIENTS; i++)
        expect(w, w->clients[i].known_epoch == w->epoch, "a client does not go on");
    pause_release(&w->pause);
}

static uint64_t number_from(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);
    return text && *text ? strtoull(text, NULL, 10) : otherwise;
}

int main(void)
{
    uint64_t first = number_from("SEED", 1), seeds = number_from("SEEDS", getenv("SEED") ? 1 : 300);
    unsigned long commits = 0, aborts = 0, fail_overs = 0;
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        struct world w = {.seed = seed};
        live(&w);
        if (w.has_failed)
            return EXIT_FAILURE;
        commits += w.commits;
        aborts += w.aborts;
        fail_overs += w.fail_overs;
    }
    printf("# commits=%lu aborts=%lu fail-overs=%lu\n", commits, aborts, fail_overs);
    printf("ok sim/pause %lu seeds, 0 violations\n", (unsigned long)seeds);
    return EXIT_SUCCESS;
}
