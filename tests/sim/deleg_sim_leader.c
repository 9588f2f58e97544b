/* The leader of sim-deleg, as metaserver/sessions is one: sessions that are heard or silent,
 * numbers that belong to a connection, and delegation requests. What it decides about them is not
 * here. */
#include "common/base/check.h"
#include "tests/sim/deleg_sim.h"

enum { TICK_US = 100000, INODE = 7 };

static struct session {
    uint64_t id, heard_us;
    uint64_t leased;             /* offered or said; 0 = the next keep-alive is offered one */
    bool is_said;                /* nothing older is kept */
    bool is_unknown;             /* by this leader */
    uint64_t last_to, last_from; /* one connection: messages arrive in order */
} sessions[MOUNTS];

struct called_claim {
    struct deleg_claim claim;
    uint64_t call;
};

static struct deleg_table *claims;
static uint64_t last_number, term;
uint64_t sessions_ended;

/* ---- messages: lost when the leader changes ---- */

struct message {
    uint64_t term, session, leased, sent_us, call;
    int mount, thread;
    uint8_t deleg_mode;
    void (*on)(const struct message *m);
};

static void on_message(void *arg, uint64_t number)
{
    struct message *m = arg;
    (void)number;
    if (m->term == term)
        m->on(m);
}

static void post(struct message m, bool is_to_client)
{
    struct session *s = &sessions[m.mount];
    uint64_t *last = is_to_client ? &s->last_to : &s->last_from;
    struct message *copy = alloc(sizeof *copy);
    m.term = term;
    *copy = m;
    uint64_t at = now_us + (one_in(200) ? 300000 : between(50, 800));
    *last = at > *last ? at : *last + 1;
    after_us(*last - now_us, m.mount, on_message, copy, 0);
}

static void to_heard(const struct message *m)
{
    struct heard *heard = alloc(sizeof *heard);
    *heard = (struct heard){.session = m->session, .leased = m->leased, .sent_us = m->sent_us};
    client_heard(m->mount, heard);
}

static void to_granted(const struct message *m)
{
    client_granted(m->mount, m->deleg_mode, m->call);
}

static void to_recalled(const struct message *m)
{
    client_recalled(m->mount);
}

static void to_opened(const struct message *m)
{
    client_opened(m->mount, m->thread, m->deleg_mode);
}

/* ---- what follows ---- */

static int mount_of(uint64_t session)
{
    for (int i = 0; i < MOUNTS; i++)
        if (sessions[i].id == session)
            return i;
    return -1;
}

static void go_on(void)
{
    struct deleg_claim *claim;
    uint64_t session, inode;
    deleg_table_assert(claims);
    while ((claim = deleg_table_next_answer(claims))) {
        int mount = mount_of(claim->session);
        uint64_t call = CONTAINER_OF(claim, struct called_claim, claim)->call;
        if (mount >= 0)
            post(
                (struct message){
                    .mount = mount, .deleg_mode = claim->mode, .call = call, .on = to_granted},
                true);
    }
    while (deleg_table_next_recall(claims, &session, &inode))
        post((struct message){.mount = mount_of(session), .on = to_recalled}, true);
}

static void end_session(int mount)
{
    struct session *s = &sessions[mount];
    uint64_t id = s->id;
    trace("session %lu of mount %d ends", id, mount);
    /* Chunkservers know it before another mount gets the file. */
    *s = (struct session){.id = ++last_number, .last_to = s->last_to, .last_from = s->last_from};
    sessions_ended++;
    oracle_lost(mount);
    deleg_table_drop(claims, id, now_us / 1000);
    go_on();
}

static void on_tick(void *arg, uint64_t number)
{
    (void)arg;
    for (int i = 0; i < MOUNTS; i++) {
        struct session *s = &sessions[i];
        bool is_silent = now_us / 1000 >= s->heard_us / 1000 + HOLDER_SILENT_MS;
        if (is_silent && s->is_unknown) {
            end_session(i);
            continue;
        }
        struct holder_progress progress = {.heard_ms = s->heard_us / 1000};
        if (deleg_table_must_end(claims, s->id, progress, now_us / 1000)) {
            if (!is_silent)
                fail("mount %d works, but its session ends", i);
            end_session(i);
        }
        if (is_silent)
            s->leased = 0;
        go_on();
    }
    after_us(TICK_US, -1, on_tick, NULL, number);
}

/* ---- clients ---- */

static void alive(const struct message *m)
{
    struct session *s = &sessions[m->mount];
    if (m->session == s->id)
        s->heard_us = now_us;
    if (m->session != s->id || m->leased != s->leased || s->leased == 0) {
        s->leased = s->leased != 0 && !s->is_said ? s->leased : ++last_number;
        s->is_said = false;
    } else if (!s->is_said) {
        s->is_said = true;
        s->is_unknown = false;
        deleg_table_drop(claims, s->id, now_us / 1000);
        go_on();
    }
    post((struct message){.mount = m->mount,
                          .session = s->id,
                          .leased = s->leased,
                          .sent_us = m->sent_us,
                          .on = to_heard},
         true);
}

void leader_on_alive(int mount, uint64_t session, uint64_t leased, uint64_t sent_us)
{
    post(
        (struct message){
            .mount = mount, .session = session, .leased = leased, .sent_us = sent_us, .on = alive},
        false);
}

static bool is_in_order(const struct message *m)
{
    const struct session *s = &sessions[m->mount];
    return m->session == s->id && s->is_said && m->leased == s->leased;
}

static void on_claim(const struct message *m)
{
    if (!is_in_order(m))
        return; /* the client will hear a new number */
    struct called_claim *called = alloc(sizeof *called);
    struct deleg_claim *claim = &called->claim;
    called->call = m->call;
    claim->session = m->session;
    claim->inode = INODE;
    claim->mode = m->deleg_mode;
    deleg_table_add(claims, claim, now_us / 1000);
    go_on();
}

void leader_on_claim(int mount, uint64_t session, uint64_t leased, uint8_t deleg_mode,
                     uint64_t call)
{
    post((struct message){.mount = mount,
                          .session = session,
                          .leased = leased,
                          .deleg_mode = deleg_mode,
                          .call = call,
                          .on = on_claim},
         false);
}

static void on_open(const struct message *m)
{
    uint8_t deleg_mode = DELEG_MODE_NONE;
    if (is_in_order(m))
        deleg_mode = deleg_table_take(claims, m->session, INODE, DELEG_MODE_WRITE);
    post(
        (struct message){
            .mount = m->mount, .thread = m->thread, .deleg_mode = deleg_mode, .on = to_opened},
        true);
}

void leader_on_open(int mount, uint64_t session, uint64_t leased, int thread)
{
    post(
        (struct message){
            .mount = mount, .session = session, .leased = leased, .thread = thread, .on = on_open},
        false);
}

/* ---- life ---- */

void leader_start(void)
{
    claims = deleg_table_create(1);
    last_number = 0;
    for (int i = 0; i < MOUNTS; i++)
        sessions[i] = (struct session){.id = ++last_number};
    after_us(TICK_US, -1, on_tick, NULL, 0);
}

void leader_stop(void)
{
    deleg_table_destroy(claims);
    claims = NULL;
}

void leader_change(void)
{
    term++;
    last_number += 1000;
    /* Those that wait are lost with their messages. */
    deleg_table_add_unknown(claims, HOLDER_FORMER, 0, false);
    for (int i = 0; i < MOUNTS; i++) {
        struct session *s = &sessions[i];
        deleg_table_drop(claims, s->id, 0);
        s->leased = 0;
        s->is_said = false;
        s->is_unknown = true;
        s->heard_us = now_us;
    }
    leader_stop();
    claims = deleg_table_create(last_number);
    for (int i = 0; i < MOUNTS; i++)
        deleg_table_add_unknown(claims, sessions[i].id, 0, false);
}

void leader_forget(int mount)
{
    end_session(mount);
}

bool chunks_is_allowed(int mount, uint64_t session)
{
    return sessions[mount].id == session;
}
