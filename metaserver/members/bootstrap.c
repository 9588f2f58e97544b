/* Decides whether a metaserver with a new directory founds a cluster or joins one.
 *
 * Raft cannot tell a new disk from a wiped one, and the vote of a wiped one can undo committed
 * entries. So before Raft starts, the node asks all initial members for their *member files*. Such
 * a file has the state of a directory and its *life*, a random number that tells it from earlier
 * directories of the same node. bootstrap_decide then applies these rules:
 * - If a cluster exists, the node joins it without a vote, unless its present life is a founder's.
 * - The node founds a cluster only if all initial members were new at the same moment, because any
 *   of them may hold the cluster's data. Two equal answers in a row prove that; the second is then
 *   *confirmed*.
 *
 * The node asks in rounds: `ask` calls all peers, on_answer collects the replies, and `decide`
 * either ends the bootstrap or starts the timer for another round. */
#include "metaserver/members/bootstrap.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/node/start.h"

enum {
    PAUSE_MS = 50,
    PAUSE_LATER_MS = 1000, /* the peers log each refusal, for example of a wrong key */
    ANSWER_MS = 1000,
    COMPLAIN_MS = 5000
};

struct asked {
    struct bootstrap *bootstrap;
    struct rpc_peer *rpc;
    char address[RAFT_ADDRESS_MAX + 1];
    struct err_text why; /* why it has not answered */
};

struct bootstrap {
    struct metaserver *m;
    void (*decided)(struct metaserver *m);
    struct loop_timer timer; /* the pause between two rounds */
    struct loop_defer end;   /* of a round */
    unsigned pause_ms;
    uint64_t complain_ms;
    unsigned count, waiting; /* waiting: not answered in this round */
    struct asked asked[RAFT_VOTERS_MAX];
    struct bootstrap_answer answers[RAFT_VOTERS_MAX];
};

/* ---- asking ---- */

static int take_answer(const struct rpc_reply *reply, struct member_file *ret)
{
    struct msg_member_state_r r;
    if (reply->status != 0)
        return reply->status;
    if (reply->code != MSG_member_state_r || decode_member_state_r(reply->body, &r) != 0 ||
        r.state < MEMBER_NEW || r.state > MEMBER_FULL || r.life == 0 ||
        r.lives.count > RAFT_VOTERS_MAX)
        return -ERR_PROTOCOL;
    struct member_file s = {.state = (enum member_state)r.state, .life = r.life};
    struct slice cursor = r.lives.raw;
    struct rec_member_life life;
    while (rec_member_life_next(&cursor, &life))
        s.lives[s.life_count++] = (struct member_life){life.node, life.life};
    if (r.first.size != 0 && raft_config_decode(r.first, &s.first) != 0)
        return -ERR_PROTOCOL;
    *ret = s;
    return 0;
}

static void on_answer(void *arg, struct rpc_reply *reply)
{
    struct asked *a = arg;
    struct bootstrap *f = a->bootstrap;
    struct bootstrap_answer *answer = &f->answers[a - f->asked];
    struct member_file said = {0};
    bool is_known = take_answer(reply, &said) == 0;
    answer->is_confirmed = is_known && answer->is_known && said.life == answer->said.life &&
                           said.state == answer->said.state;
    answer->is_known = is_known;
    answer->said = said;
    (void)snprintf(a->why.text, sizeof a->why.text, "%s", reply->detail);
    if (--f->waiting == 0)
        loop_defer_schedule(&f->end);
}

static void complain(struct bootstrap *f)
{
    char silent[RAFT_VOTERS_MAX * 128] = "";
    if (loop_now_ms() < f->complain_ms)
        return;
    f->complain_ms = loop_now_ms() + COMPLAIN_MS;
    f->pause_ms = PAUSE_LATER_MS;
    for (unsigned i = 0; i < f->count; i++) {
        size_t used = strlen(silent);
        if (!f->answers[i].is_known)
            (void)snprintf(silent + used, sizeof silent - used, "%sm%u: %.100s", used ? "; " : "",
                           f->answers[i].id, f->asked[i].why.text);
    }
    log_warn("meta.bootstrap",
             "silent=\"%s\": the data directory is new, and a cluster is created only after all "
             "`peers` confirm that none exists; start those metaservers",
             silent);
}

static void ask(void *arg)
{
    struct bootstrap *f = arg;
    struct bytes body = {0};
    complain(f);
    encode_member_state(&body, &(struct msg_member_state){0});
    f->waiting = f->count;
    for (unsigned i = 0; i < f->count; i++) {
        struct rpc_call_options call = {.code = MSG_member_state,
                                        .body = bytes_slice(&body),
                                        .deadline_ms = loop_now_ms() + ANSWER_MS};
        rpc_peer_hurry(f->asked[i].rpc);
        (void)rpc_call(f->asked[i].rpc, &call, on_answer, &f->asked[i]);
    }
    bytes_release(&body);
}

/* ---- deciding ---- */

static void decide(void *arg)
{
    struct bootstrap *f = arg;
    struct metaserver *m = f->m;
    void (*decided)(struct metaserver *) = f->decided;
    enum bootstrap_verdict verdict = BOOTSTRAP_JOIN;
    if (m->options.join)
        m->member.state = MEMBER_JOINING;
    else
        verdict =
            bootstrap_decide(&m->member, (uint32_t)m->options.id, &m->peers, f->answers, f->count);
    if (verdict == BOOTSTRAP_WAIT) {
        loop_timer_start_ms(&f->timer, f->pause_ms);
        return;
    }
    int status = meta_store_member_file(m);
    if (status != 0) {
        log_error("meta.bootstrap", "error=%s: cannot write to %s", err_name(status),
                  m->options.data);
        exit(3);
    }
    log_info("meta.bootstrap", "%s",
             verdict == BOOTSTRAP_FOUND
                 ? "creating a new cluster"
                 : "joining an existing cluster as a non-voting member until it has caught up");
    m->bootstrap = NULL;
    bootstrap_stop(f);
    decided(m);
}

struct bootstrap *bootstrap_start(struct metaserver *m, void (*decided)(struct metaserver *m))
{
    struct bootstrap *f = xcalloc(1, sizeof *f);
    f->m = m;
    f->decided = decided;
    f->pause_ms = PAUSE_MS;
    f->complain_ms = loop_now_ms() + COMPLAIN_MS;
    loop_timer_init(&f->timer, m->loop, ask, f);
    loop_defer_init(&f->end, m->loop, decide, f);
    for (unsigned i = 0; !m->options.join && i < m->peers.count; i++) {
        const struct raft_server *server = &m->peers.servers[i];
        struct asked *a = &f->asked[f->count];
        if (server->id == m->options.id)
            continue;
        f->answers[f->count++].id = server->id;
        a->bootstrap = f;
        (void)snprintf(a->address, sizeof a->address, "%.*s", (int)server->address_size,
                       (const char *)server->address);
        struct rpc_peer_options options = {.address = a->address,
                                           .identity = &m->identity,
                                           .role = ROLE_META,
                                           .node = server->id,
                                           .connect_timeout_ms = ANSWER_MS};
        a->rpc = rpc_peer_create(m->loop, &options);
    }
    if (f->count > 0)
        loop_timer_start_ms(&f->timer, 0);
    else
        loop_defer_schedule(&f->end); /* no peer to ask */
    return f;
}

void bootstrap_stop(struct bootstrap *f)
{
    if (!f)
        return;
    f->m->bootstrap = NULL;
    loop_timer_stop(&f->timer);
    for (unsigned i = 0; i < f->count; i++)
        rpc_peer_destroy(f->asked[i].rpc); /* ends its call, which may schedule `end` */
    loop_defer_cancel(&f->end);
    free(f);
}

/* ---- being asked ---- */

void bootstrap_on_request(struct metaserver *m, struct rpc_request *take_request)
{
    const struct member_file *s = &m->member;
    uint8_t first[RAFT_CONFIG_BYTES_MAX];
    struct rec_member_life lives[RAFT_VOTERS_MAX];
    for (unsigned i = 0; i < s->life_count; i++)
        lives[i] = (struct rec_member_life){.node = s->lives[i].id, .life = s->lives[i].life};
    struct msg_member_state_r r = {
        .state = (uint8_t)s->state,
        .life = s->life,
        .first = slice_of(first, s->first.count ? raft_config_encode(&s->first, first) : 0),
        .lives = {.count = s->life_count, .items = lives}};
    rpc_answer(take_request, MESSAGE_OF(member_state_r, &r));
}
