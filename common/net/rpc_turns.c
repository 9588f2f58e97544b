/* Shares a server's time between the keys of its clients (docs/internals/fairness.md).
 *
 * Each key has a token bucket of microseconds. While it is empty, the key's connections are not
 * read. That is safe for any protocol, because a slow link has the same effect. The bucket fills
 * slowly only for a key that *floods* the server, and only while other clients work.
 *
 * Why a key cannot run far ahead of its share: much of a request's cost arises long after it was
 * read, when its log entry is applied. So each request pays an estimate when it is read, and gets
 * that back with its reply. By then the handlers have charged the true cost.
 *
 * Invariant: a key has held connections only while it is in server->held_keys. The timer or the
 * deferred call is pending while that list is not empty, and each bucket fills with time. So each
 * held connection is resumed.
 *
 * Terms. A `key` is the struct rpc_budget of one client key. Its use is measured in *windows* of
 * at least WINDOW_US: `spent_us` is the time charged, and `stayed_us` is the total time for
 * which its requests were in progress. A flooding key is *throttled* while another client works.
 * A paused connection is *held*. A key's *turn* lasts from when give_turns resumes it until it
 * is held again. */
#include "common/base/check.h"
#include "common/net/rpc_server_internal.h"
#include "common/base/banned.h"

enum {
    BUCKET_US = 20000,
    /* The times are wall times, so a stall of the machine is charged to some key. Hence these two
     * limits. */
    DEBT_MAX_US = 50000,
    WINDOW_CHARGE_MAX_US = 125000,

    PARTS = 32,       /* the shares are so many parts of real time */
    SHARE_USUAL = 28, /* not all of it, or one iteration of the loop could go on for ever */
    SHARE_THROTTLED = 1,
    /* A key floods if it takes more than this share of a window, or has more requests in progress
     * on average. One `rm -r` takes 16 parts; one `cairn cp` takes 21, with 256 requests. */
    SHARE_FLOOD = 24,
    DEPTH_FLOOD = 1536,
    WINDOW_US = 500000,
    FLOOD_US = 30000000, /* then the key gets a window to show whether it still floods */
    CALM_US = 5000000,   /* or after so long without waiting */
    /* Each request of another client throttles floods for so long, up to the second limit. So a
     * client that asks seldom costs a bulk job little. */
    CONTENDED_US = 100000,
    CONTENDED_MAX_US = 1000000,
    /* Between two turns of a throttled key. Each turn costs a flush of the log and a commit of the
     * database, however little it does. */
    RESUME_EVERY_US = 4000,

    ESTIMATE_MIN_US = 20,
    /* What is not measured: system calls, encryption, and the disks of the log. */
    FRAME_US = 2,
    REQUEST_BYTES_PER_US = 32,
    REPLY_BYTES_PER_US = 512,
    HANDSHAKE_US = 500,
};

static bool has_turns(const struct rpc_session *session)
{
    return session->server->options.shares_time && session->budget->is_per_client;
}

/* ---- floods ---- */

/* A key floods from a window in which it was over a limit (`flooded_us`; 0 = none) until
 * FLOOD_US later, or until it has not been held for CALM_US. */
static bool floods(const struct rpc_turns *t, uint64_t now_us)
{
    return t->flooded_us != 0 && now_us < t->flooded_us + FLOOD_US && now_us < t->held_us + CALM_US;
}

static void end_window(struct rpc_turns *t, uint64_t now_us)
{
    if (now_us < t->window_us + WINDOW_US)
        return;
    uint64_t length_us = now_us - t->window_us;
    if (PARTS * t->spent_us > SHARE_FLOOD * length_us || t->stayed_us > DEPTH_FLOOD * length_us)
        t->flooded_us = t->held_us = now_us;
    else if (!floods(t, now_us))
        t->flooded_us = 0;
    t->window_us = now_us;
    t->spent_us = t->stayed_us = 0;
}

/* Notes a request of a client, which throttles the floods of other keys for a while.
 * server->workers has the last two keys that have worked, the latest first, so one of them is
 * always another key. Requests of a flooding key do not count, so two floods share the server as
 * usual. */
static void note_work(struct rpc_server *server, const struct rpc_budget *key, uint64_t now_us)
{
    if (floods(&key->turns, now_us))
        return;
    if (server->workers[0].key != key)
        server->workers[1] = server->workers[0];
    uint64_t from_us = server->workers[0].until_us > now_us ? server->workers[0].until_us : now_us;
    server->workers[0].key = key;
    server->workers[0].until_us = from_us + CONTENDED_US < now_us + CONTENDED_MAX_US
                                      ? from_us + CONTENDED_US
                                      : now_us + CONTENDED_MAX_US;
}

static bool is_throttled(const struct rpc_server *server, const struct rpc_budget *key,
                         uint64_t now_us)
{
    /* The latest worker that is not this key. */
    const struct rpc_worker *other = &server->workers[server->workers[0].key == key];
    return floods(&key->turns, now_us) && now_us < other->until_us;
}

/* ---- the bucket ---- */

static void add(struct rpc_turns *t, uint64_t us)
{
    t->balance_us =
        t->balance_us + (int64_t)us < BUCKET_US ? t->balance_us + (int64_t)us : BUCKET_US;
}

static void charge(struct rpc_turns *t, uint64_t us)
{
    t->balance_us -= (int64_t)us;
    t->spent_us += us < WINDOW_CHARGE_MAX_US ? us : WINDOW_CHARGE_MAX_US;
}

/* Adds the key's share of the time that has passed, and returns the balance. The debt is limited
 * here, and not in `charge`, so that estimates that come back in between count first. */
static int64_t refill(const struct rpc_server *server, struct rpc_budget *key, uint64_t now_us)
{
    struct rpc_turns *t = &key->turns;
    uint64_t parts = (now_us - t->refilled_us) / PARTS;
    end_window(t, now_us);
    if (t->balance_us < -DEBT_MAX_US)
        t->balance_us = -DEBT_MAX_US;
    t->refilled_us += PARTS * parts;
    add(t, parts * (is_throttled(server, key, now_us) ? SHARE_THROTTLED : SHARE_USUAL));
    return t->balance_us;
}

/* ---- turns ---- */

/* Begins or continues the key's turn if its bucket has time. A throttled key also waits
 * RESUME_EVERY_US from one turn to the next. */
static bool try_take_turn(struct rpc_server *server, struct rpc_budget *key, uint64_t now_us)
{
    struct rpc_turns *t = &key->turns;
    bool may = refill(server, key, now_us) > 0 &&
               (t->has_turn || now_us >= t->resumed_us + RESUME_EVERY_US ||
                !is_throttled(server, key, now_us));
    if (may && !t->has_turn)
        t->resumed_us = now_us;
    t->has_turn = may;
    return may;
}

/* Resumes the oldest held connection of each key whose turn it is. That connection is read before
 * this runs again, for the next one. */
static void give_turns(void *arg)
{
    struct rpc_server *server = arg;
    uint64_t now_us = loop_now_us();
    bool has_given = false;
    LIST_EACH_OF(struct rpc_budget, key, &server->held_keys, turns.node) {
        if (list_empty(&key->turns.held) || server->is_quiet) {
            list_remove(&key->turns.node);
        } else if (try_take_turn(server, key, now_us)) {
            struct rpc_session *s = CONTAINER_OF(key->turns.held.next, struct rpc_session, waiting);
            list_remove(&s->waiting);
            conn_resume(s->conn);
            has_given = true;
        }
    }
    if (has_given)
        loop_defer_schedule(&server->resume_defer);
    else if (!list_empty(&server->held_keys))
        loop_timer_start_ms(&server->resume_timer, 1);
}

/* Makes the session wait for its key's next turn, and ends the present turn. */
static void hold(struct rpc_session *session, uint64_t now_us)
{
    struct rpc_server *server = session->server;
    struct rpc_turns *t = &session->budget->turns;
    t->has_turn = false;
    t->held_us = now_us;
    if (now_us >= t->quiet_until_us && is_throttled(server, session->budget, now_us)) {
        t->quiet_until_us = now_us + FLOOD_US;
        rpc_session_event(session, RPC_SERVER_THROTTLED, 0, "");
    }
    list_remove(&session->waiting);
    list_append(&t->held, &session->waiting);
    if (list_empty(&t->node))
        list_append(&server->held_keys, &t->node);
    if (!loop_timer_is_running(&server->resume_timer))
        loop_timer_start_ms(&server->resume_timer, 1);
}

/* False if the frame must wait. The caller then pauses the connection, and give_turns resumes
 * it. Outside a turn, no connection may overtake the held connections of its key. */
bool rpc_turns_admit(struct rpc_session *session, const struct frame_header *header)
{
    struct rpc_server *server = session->server;
    struct rpc_budget *key = session->budget;
    uint64_t size = (uint64_t)header->body_size + header->payload_size;
    if (!server->options.shares_time || list_empty(&server->clients))
        return true;
    uint64_t now_us = loop_now_us();
    if (has_turns(session)) {
        bool is_next = key->turns.has_turn || list_empty(&key->turns.held);
        if (refill(server, key, now_us) <= 0 || !is_next) {
            hold(session, now_us);
            return false;
        }
        charge(&key->turns, FRAME_US + size / REQUEST_BYTES_PER_US);
    }
    if (session->remote.identity.role == ROLE_CLIENT && header->code != MSG_session_alive &&
        header->code != MSG_session_progress && header->code != MSG_ping)
        note_work(server, key, now_us);
    return true;
}

void rpc_server_each_held(struct rpc_server *server, void (*fn)(void *arg, uint64_t connection),
                          void *arg)
{
    LIST_EACH_OF(struct rpc_budget, key, &server->held_keys, turns.node) {
        LIST_EACH_OF(struct rpc_session, session, &key->turns.held, waiting)
            fn(arg, session->remote.connection);
    }
}

/* ---- requests ---- */

/* Takes the estimate from the bucket, before the request is dispatched. */
void rpc_turns_begin(struct rpc_request_memory *request)
{
    struct rpc_turns *t = &request->session->budget->turns;
    request->cost_us = request->estimate_us = 0;
    if (!has_turns(request->session))
        return;
    request->read_us = loop_now_us();
    request->estimate_us = t->average_us > ESTIMATE_MIN_US ? t->average_us : ESTIMATE_MIN_US;
    t->balance_us -= (int64_t)request->estimate_us;
}

void rpc_turns_charge(const struct rpc_session *session, uint64_t us)
{
    if (has_turns(session))
        charge(&session->budget->turns, us);
}

void rpc_turns_charge_reply(const struct rpc_session *session, uint64_t bytes)
{
    rpc_turns_charge(session, bytes / REPLY_BYTES_PER_US);
}

void rpc_turns_connected(const struct rpc_session *session)
{
    rpc_turns_charge(session, HANDSHAKE_US);
}

void rpc_request_charge(const struct rpc_request *request, uint64_t us)
{
    struct rpc_request_memory *memory =
        CONTAINER_OF((struct rpc_request *)(uintptr_t)request, struct rpc_request_memory, public);
    CHECK_OBJ(memory, RPC_REQUEST_MAGIC);
    memory->cost_us += us;
    rpc_turns_charge(memory->session, us);
}

/* The sum of these times gives the mean number of requests in progress (Little's law). Keep-alives
 * and waits for locks cost nothing later, and do not count. */
static uint64_t stay_in_window(const struct rpc_turns *t, const struct rpc_request_memory *request)
{
    uint64_t came_us = request->read_us;
    if (request->cost_us == 0)
        return 0;
    return loop_now_us() - (came_us > t->window_us ? came_us : t->window_us);
}

/* Returns the estimate of an ended request, and updates the average cost, which is the next
 * estimate. The average rises fast and falls slowly, so cheap requests do not hide expensive
 * ones. */
void rpc_turns_end(const struct rpc_request_memory *request)
{
    struct rpc_turns *t = &request->session->budget->turns;
    uint64_t cost_us = request->cost_us < BUCKET_US ? request->cost_us : BUCKET_US;
    if (!has_turns(request->session))
        return;
    add(t, request->estimate_us);
    t->stayed_us += stay_in_window(t, request);
    t->average_us = cost_us > t->average_us ? (t->average_us + cost_us) / 2
                                            : (15 * t->average_us + cost_us) / 16;
    if (!list_empty(&t->held))
        loop_defer_schedule(&request->session->server->resume_defer);
}

/* ---- life ---- */

void rpc_turns_init(struct rpc_server *server)
{
    list_init(&server->held_keys);
    loop_timer_init(&server->resume_timer, server->loop, give_turns, server);
    loop_defer_init(&server->resume_defer, server->loop, give_turns, server);
}

void rpc_turns_release(struct rpc_server *server)
{
    loop_timer_stop(&server->resume_timer);
    loop_defer_cancel(&server->resume_defer);
}

void rpc_turns_init_key(struct rpc_budget *key)
{
    uint64_t now_us = loop_now_us();
    key->turns =
        (struct rpc_turns){.balance_us = BUCKET_US, .refilled_us = now_us, .window_us = now_us};
    list_init(&key->turns.held);
    list_init(&key->turns.node);
}

/* False if a new key would be treated the same, so that this one can be forgotten. */
bool rpc_turns_matter(const struct rpc_server *server, struct rpc_budget *key)
{
    uint64_t now_us = loop_now_us();
    return refill(server, key, now_us) < BUCKET_US || key->turns.spent_us > 0 ||
           floods(&key->turns, now_us);
}
