/* The core of the Raft driver. raft_driver_step gives one event to the pure Raft module, and
 * carry_out performs the I/O that Raft asks for in return, in an order that raft.h allows.
 *
 * A proposal waits in `new_proposals` until the end of the loop iteration. It then gets a log
 * index, and waits in `by_index`. It succeeds only if the entry that is applied at that index has
 * the proposal's term, because index and term together identify an entry.
 *
 * A read waits in `reads` until Raft has confirmed the leadership and named a commit index, and the
 * state machine has applied that index.
 *
 * Callbacks may step Raft again, which invalidates what the last update points to. So carry_out
 * finishes with those pointers before it runs such a callback. */
#include "metaserver/driver/raft_driver.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/driver/raft_driver_private.h"

/* Raft's clock. It keeps running while the machine is suspended, so that a leader lease expires. */
static uint64_t boot_ms(void)
{
    struct timespec now;
    CHECK(clock_gettime(CLOCK_BOOTTIME, &now) == 0);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

struct raft_event raft_driver_event(enum raft_event_kind kind)
{
    struct raft_event event;
    memset(&event, 0, sizeof event);
    event.kind = kind;
    event.now_ms = boot_ms();
    return event;
}

/* ---- proposals ---- */

static void proposal_end(struct raft_driver *d, struct proposal *p, int status, uint64_t index)
{
    raft_proposal_fn *done = p->done;
    void *arg = p->arg;
    d->proposal_count--;
    buf_unref(p->buf);
    free(p);
    done(arg, status, index);
}

/* Fails all proposals that Raft has not seen yet. */
static void refuse_queued(struct raft_driver *d, int status)
{
    while (!list_empty(&d->new_proposals)) {
        struct proposal *p = CONTAINER_OF(d->new_proposals.next, struct proposal, node);
        list_remove(&p->node);
        proposal_end(d, p, p->refusal ? p->refusal : status, 0);
    }
}

void raft_driver_propose(struct raft_driver *d, struct buf *take_buf, struct slice payload,
                         raft_proposal_fn *done, void *arg)
{
    struct proposal *p = xcalloc(1, sizeof *p);
    *p = (struct proposal){.buf = take_buf, .payload = payload, .done = done, .arg = arg};
    if (d->proposal_count >= PROPOSALS_MAX)
        p->refusal = -ERR_BUSY;
    else if (payload.size > PROPOSAL_SIZE_MAX ||
             payload.size > log_store_entry_size_max(d->options.log))
        p->refusal = -ERR_LIMIT; /* no frame or no log could carry it */
    list_append(&d->new_proposals, &p->node);
    d->proposal_count++;
    loop_defer_schedule(&d->defer);
}

static void on_defer(void *arg);

/* Gives up to PROPOSAL_BATCH_MAX queued proposals to Raft, as one event. The batch ends before a
 * proposal that has exceeded a limit. */
static void propose_batch(struct raft_driver *d)
{
    struct raft_entry entries[PROPOSAL_BATCH_MAX];
    struct raft_event event = raft_driver_event(RAFT_EV_PROPOSE);
    struct raft_status before;
    unsigned count = 0;
    memset(entries, 0, sizeof entries);
    for (struct list *node = d->new_proposals.next;
         node != &d->new_proposals && count < PROPOSAL_BATCH_MAX; node = node->next) {
        const struct proposal *p = CONTAINER_OF(node, struct proposal, node);
        if (p->refusal)
            break;
        entries[count].kind = RAFT_ENTRY_COMMAND;
        entries[count].buf = p->buf;
        entries[count].payload = p->payload;
        count++;
    }
    CHECK(count > 0);
    raft_status_get(d->raft, &before);
    /* Indexes are assigned before the step, because a sole voter may apply within it. */
    for (unsigned i = 0; i < count; i++) {
        struct list *node = d->new_proposals.next;
        struct proposal *p = CONTAINER_OF(node, struct proposal, node);
        list_remove(node);
        p->index = before.last_index + 1 + i;
        p->term = before.term;
        (void)map_put(&d->by_index, p->index, p);
    }
    event.propose.entries = entries;
    event.propose.entry_count = count;
    int status = raft_driver_step(d, &event);
    for (unsigned i = 0; status != 0 && i < count; i++) {
        struct proposal *p = map_remove(&d->by_index, before.last_index + 1 + i);
        if (p)
            proposal_end(d, p, status == -ERR_BUSY ? -ERR_BUSY : -ERR_NOT_LEADER, 0);
    }
}

int raft_driver_change(struct raft_driver *d, enum raft_change_kind kind, uint32_t id,
                       struct slice address, raft_proposal_fn *done, void *arg)
{
    struct raft_event event = raft_driver_event(RAFT_EV_CHANGE);
    struct raft_status before;
    event.change.kind = kind;
    event.change.id = id;
    event.change.address = address;
    if (!list_empty(&d->new_proposals))
        on_defer(d); /* earlier proposals go first */
    raft_status_get(d->raft, &before);
    struct proposal *p = xcalloc(1, sizeof *p);
    *p = (struct proposal){
        .index = before.last_index + 1, .term = before.term, .done = done, .arg = arg};
    d->proposal_count++;
    (void)map_put(&d->by_index, p->index, p);
    int status = raft_driver_step(d, &event);
    if (status == 0)
        return 0;
    CHECK(map_remove(&d->by_index, p->index) == p);
    d->proposal_count--;
    free(p);
    return status;
}

/* Runs at the end of a loop iteration, and proposes or refuses each queued proposal. Their
 * callbacks may queue more. */
static void on_defer(void *arg)
{
    struct raft_driver *d = arg;
    /* Continue after a refused batch, because only a new proposal would schedule this again. */
    while (!list_empty(&d->new_proposals)) {
        struct proposal *first = CONTAINER_OF(d->new_proposals.next, struct proposal, node);
        if (first->refusal) {
            list_remove(&first->node);
            proposal_end(d, first, first->refusal, 0);
        } else if (d->role != RAFT_LEADER) {
            refuse_queued(d, -ERR_NOT_LEADER);
        } else if (log_store_space_low(d->options.log)) {
            raft_writer_retry_space(d);
            refuse_queued(d, -ERR_NO_SPACE);
        } else {
            propose_batch(d);
        }
    }
}

void raft_driver_complete(struct raft_driver *d, uint64_t index, uint64_t term)
{
    struct proposal *p = map_remove(&d->by_index, index);
    if (p)
        proposal_end(d, p, p->term == term ? 0 : -ERR_CLOSED, index);
}

/* The leadership has ended. The outcome of the proposals that Raft has is unknown (-ERR_CLOSED).
 * Their clients resend them to the next leader. */
static void fail_all_proposals(struct raft_driver *d)
{
    MAP_EACH(e, &d->by_index) {
        struct proposal *p = e->value;
        (void)map_remove(&d->by_index, p->index);
        proposal_end(d, p, -ERR_CLOSED, 0);
    }
    refuse_queued(d, -ERR_NOT_LEADER);
}

/* ---- reads ---- */

static void read_end(struct waiting_read *r, int status)
{
    list_remove(&r->node);
    raft_read_fn *done = r->done;
    void *arg = r->arg;
    free(r);
    done(arg, status);
}

/* True if a read at `index` may be served. A leader whose database is full may serve from what it
 * has applied, if that includes all earlier terms and all entries that it has answered. No client
 * can know of a later entry, so the read is not stale. */
static bool may_serve_read(const struct raft_driver *d, uint64_t index)
{
    return index <= d->applied_index ||
           (d->is_stalled && d->role == RAFT_LEADER && d->applied_index >= d->noop_index &&
            d->applied_index >= d->answered_index);
}

/* A callback may change the list, so the scan restarts after each callback. */
void raft_driver_serve_reads(struct raft_driver *d)
{
    struct list *node = d->reads.next;
    while (node != &d->reads) {
        struct waiting_read *r = CONTAINER_OF(node, struct waiting_read, node);
        node = node->next;
        if (!r->confirmed || !may_serve_read(d, r->index))
            continue;
        read_end(r, r->status);
        node = d->reads.next;
    }
}

/* Only marks the confirmed reads. Their callbacks may step Raft, which would invalidate `u`. */
static void mark_confirmed_reads(struct raft_driver *d, const struct raft_update *u)
{
    for (unsigned i = 0; i < u->reads.count; i++) {
        LIST_EACH_OF(struct waiting_read, r, &d->reads, node) {
            if (r->id != u->reads.reads[i].id)
                continue;
            r->confirmed = true;
            r->status = u->reads.reads[i].status;
            r->index = r->status == 0 ? u->reads.reads[i].index : 0;
            break;
        }
    }
}

/* Fails all reads, also confirmed ones that wait for their index. They need the leader's
 * unreplicated state, which ends with the term. */
static void fail_all_reads(struct raft_driver *d, int status)
{
    while (!list_empty(&d->reads))
        read_end(CONTAINER_OF(d->reads.next, struct waiting_read, node), status);
}

bool raft_driver_leads(struct raft_driver *d)
{
    return d->role == RAFT_LEADER && raft_lease_valid(d->raft, boot_ms());
}

bool raft_driver_may_read(struct raft_driver *d)
{
    struct raft_status status;
    if (!raft_driver_leads(d))
        return false;
    raft_status_get(d->raft, &status);
    return may_serve_read(d, status.commit_index);
}

void raft_driver_read(struct raft_driver *d, raft_read_fn *done, void *arg)
{
    struct raft_event event = raft_driver_event(RAFT_EV_READ);
    struct waiting_read *r = xcalloc(1, sizeof *r);
    *r = (struct waiting_read){.id = ++d->next_read_id, .done = done, .arg = arg};
    list_append(&d->reads, &r->node);
    event.read_id = r->id;
    int status = raft_driver_step(d, &event);
    if (status != 0)
        read_end(r, status);
}

/* ---- updates ---- */

/* Records a new role, leader or term, and tells the metaserver. */
static void change_role(struct raft_driver *d, const struct raft_update *u)
{
    bool has_lost_leadership =
        d->role == RAFT_LEADER && (u->role != RAFT_LEADER || u->term != d->term);
    d->role = u->role;
    d->leader = u->leader;
    d->term = u->term;
    if (u->role == RAFT_LEADER) {
        struct raft_status status;
        raft_status_get(d->raft, &status);
        d->noop_index = status.last_index;
    }
    if (has_lost_leadership) {
        fail_all_proposals(d);
        fail_all_reads(d, -ERR_NOT_LEADER);
    }
    /* Only a follower may delay committed entries (raft_apply.c). */
    if (d->role != RAFT_FOLLOWER && !d->is_stalled)
        raft_driver_apply_wanted(d);
    d->options.ops->role_changed(d->options.arg, u->role, u->leader, u->term);
}

/* Performs the duties of one update. The vote and a reset of the log are durable before the
 * messages that depend on them (send_durable) leave. */
static void carry_out(struct raft_driver *d, const struct raft_update *u)
{
    if (u->todo & RAFT_CONFIG_CHANGED)
        raft_peers_follow(d); /* first: messages to a new member find its address */
    if (u->todo & RAFT_PERSIST_VOTE) {
        int status = log_store_set_vote(d->options.log, u->vote.term, u->vote.voted_for);
        if (status != 0)
            raft_driver_die(d, "term and vote", status);
    }
    if (u->todo & RAFT_JOINED) {
        int status = d->options.ops->joined(d->options.arg);
        if (status != 0)
            raft_driver_die(d, "member", status);
    }
    raft_driver_send(d, &u->send_now);
    if (u->todo & RAFT_RESET_LOG)
        raft_writer_reset(d, u->log_reset.index, u->log_reset.term);
    raft_driver_send(d, &u->send_durable);
    if (u->todo & RAFT_PERSIST_ENTRIES)
        raft_writer_add(d, u);
    mark_confirmed_reads(d, u);
    /* The calls below may step Raft again, so they use only the plain values of the update. */
    struct raft_update copy = *u;
    loop_timer_start_ms(&d->timer, copy.wake_at_ms > boot_ms() ? copy.wake_at_ms - boot_ms() : 0);
    if (copy.todo & RAFT_ROLE_CHANGED)
        change_role(d, &copy);
    if (copy.todo & RAFT_FETCH_SNAPSHOT)
        raft_fetch_start(d, copy.fetch.from, copy.fetch.index, copy.fetch.term);
    if (copy.todo & RAFT_APPLY)
        raft_driver_apply(d, copy.apply_index);
    raft_driver_serve_reads(d);
}

int raft_driver_step(struct raft_driver *d, const struct raft_event *event)
{
    struct raft_update update;
    if (d->is_stopping)
        return -ERR_CANCELLED;
    int status = raft_step(d->raft, event, &update);
    if (status == 0)
        carry_out(d, &update);
    return status;
}

static void on_timer(void *arg)
{
    struct raft_driver *d = arg;
    struct raft_event event = raft_driver_event(RAFT_EV_TICK);
    (void)raft_driver_step(d, &event);
}

static void on_served_timer(void *arg)
{
    raft_serve_close(arg, false);
}

/* ---- start and stop ---- */

static int start(struct raft_driver *d, struct err_text *why)
{
    const struct raft_driver_options *o = &d->options;
    struct raft_event event = raft_driver_event(RAFT_EV_START);
    struct log_gather *g = o->take_entries;
    struct log_vote vote;
    log_store_vote(o->log, &vote);
    /* Raft gets the entries from before the checkpoint too, because slow followers may need
     * them. */
    if (!log_gather_holds(g, o->recovery->first_index, o->recovery->last_index)) {
        log_gather_release(g);
        return err_set(ERR_FAULTY_LOG, why, "%.160s: cannot read the log back",
                       log_store_dir(o->log));
    }
    event.start.term = vote.term;
    event.start.voted_for = vote.voted_for;
    event.start.unix_s = (uint64_t)time(NULL);
    event.start.snapshot_index = o->checkpoint.index;
    event.start.snapshot_term = o->checkpoint.term;
    event.start.applied_index = o->applied_index;
    event.start.config = o->config;
    event.start.joining = o->joining;
    event.start.entries = g->entries;
    event.start.entry_count = g->count;
    raft_driver_set_applied(d, o->applied_index);
    if (o->recovery->last_index > o->applied_index)
        d->backlog_max = o->recovery->last_index - o->applied_index;
    int status = raft_driver_step(d, &event);
    log_gather_release(g);
    if (status != 0)
        return err_set(ERR_FAULTY_LOG, why,
                       "%.160s: the log, checkpoint and database are inconsistent: %s",
                       log_store_dir(o->log), err_text(status));
    return 0;
}

int raft_driver_create(const struct raft_driver_options *options, struct raft_driver **ret_driver,
                       struct err_text *why)
{
    struct raft_driver *d = xcalloc(1, sizeof *d);
    d->options = *options;
    d->election_ms = options->raft->election_ms_max;
    int status = raft_create(options->raft, options->self, random_u64(), &d->raft);
    if (status != 0) {
        free(d);
        return err_set(ERR_CONFIG, why, "the timeouts in [raft] are inconsistent");
    }
    list_init(&d->new_proposals);
    list_init(&d->reads);
    map_init(&d->by_index, random_u64());
    loop_timer_init(&d->timer, options->loop, on_timer, d);
    loop_timer_init(&d->apply_timer, options->loop, raft_driver_on_apply_timer, d);
    loop_timer_init(&d->served_timer, options->loop, on_served_timer, d);
    loop_defer_init(&d->defer, options->loop, on_defer, d);
    raft_writer_start(d);
    d->slow = work_pool_create(options->loop, 1, 64);
    *ret_driver = d; /* a sole voter leads, and calls the ops, during the start */
    status = start(d, why);
    d->options.config = NULL;
    if (status == 0)
        return 0;
    *ret_driver = NULL;
    raft_driver_destroy(d);
    return status;
}

void raft_driver_destroy(struct raft_driver *d)
{
    d->is_stopping = true; /* Raft gets no more events */
    raft_fetch_cancel(d);
    work_pool_destroy(d->slow);
    raft_serve_close(d, true);
    loop_timer_stop(&d->served_timer);
    raft_writer_stop(d);
    fail_all_proposals(d);
    fail_all_reads(d, -ERR_CANCELLED);
    loop_timer_stop(&d->timer);
    loop_timer_stop(&d->apply_timer);
    loop_defer_cancel(&d->defer);
    raft_peers_release(d);
    map_release(&d->by_index);
    raft_destroy(d->raft);
    free(d);
}

/* ---- accessors and small commands ---- */

const struct raft_entry *raft_driver_entry(struct raft_driver *d, uint64_t index)
{
    return raft_entry_at(d->raft, index);
}

uint64_t raft_driver_term_at(const struct raft_driver *d, uint64_t index)
{
    const struct raft_entry *entry = raft_entry_at(d->raft, index);
    return entry ? entry->term : 0;
}

bool raft_driver_is_leader(const struct raft_driver *d)
{
    return d->role == RAFT_LEADER;
}

const char *raft_driver_peer_address(const struct raft_driver *d, uint32_t id)
{
    for (unsigned i = 0; i < d->peer_count; i++)
        if (d->peers[i].id == id)
            return d->peers[i].address;
    return "";
}

bool raft_driver_most_answer(const struct raft_driver *d, uint32_t without, uint64_t ms)
{
    struct raft_status status;
    raft_status_get(d->raft, &status);
    unsigned voters = status.voter && status.self != without, heard = voters;
    for (unsigned i = 0; i < status.peer_count; i++) { /* the others */
        const struct raft_peer_status *p = &status.peers[i];
        if (!p->voter || p->id == without)
            continue;
        voters++;
        heard += p->heard_ms != 0 && !p->joining && p->heard_ms + ms >= boot_ms();
    }
    return heard >= voters / 2 + 1;
}

const struct raft_config *raft_driver_config(const struct raft_driver *d)
{
    uint64_t index;
    return raft_config_get(d->raft, &index);
}

int raft_driver_config_at(const struct raft_driver *d, uint64_t index,
                          uint8_t ret_bytes[RAFT_CONFIG_BYTES_MAX])
{
    struct raft_config config;
    int status = raft_config_at(d->raft, index, &config);
    return status != 0 ? status : (int)raft_config_encode(&config, ret_bytes);
}

bool raft_driver_hears(const struct raft_driver *d, uint32_t id)
{
    struct raft_status status;
    raft_status_get(d->raft, &status);
    for (unsigned i = 0; i < status.peer_count; i++)
        if (status.peers[i].id == id && status.peers[i].heard_ms != 0)
            return status.peers[i].heard_ms + d->election_ms >= boot_ms();
    return false;
}

bool raft_driver_is_late(const struct raft_driver *d, uint32_t id)
{
    struct raft_status status;
    raft_status_get(d->raft, &status);
    for (unsigned i = 0; i < status.peer_count; i++)
        if (status.peers[i].id == id)
            return status.peers[i].is_late;
    return false;
}

/* The address of some voter if this node was removed; else "". A removed node hears of no leader,
 * but may be the only metaserver that a client knows. */
static const char *successor_address(const struct raft_driver *d)
{
    const struct raft_config *config = raft_driver_config(d);
    if (raft_config_find(config, d->options.self))
        return "";
    for (unsigned i = 0; i < config->count; i++)
        if (config->servers[i].voter)
            return raft_driver_peer_address(d, config->servers[i].id);
    return "";
}

const char *raft_driver_leader_address(const struct raft_driver *d)
{
    return d->leader ? raft_driver_peer_address(d, d->leader) : successor_address(d);
}

void raft_driver_status(const struct raft_driver *d, struct raft_status *ret_status)
{
    raft_status_get(d->raft, ret_status);
}

void raft_driver_compact(struct raft_driver *d, struct checkpoint_id newest, uint64_t trim_index)
{
    struct raft_event event = raft_driver_event(RAFT_EV_LOG_COMPACT);
    event.snapshot.index = newest.index;
    event.snapshot.term = newest.term;
    (void)raft_driver_step(d, &event);
    int status = log_store_trim(d->options.log, trim_index);
    if (status != 0)
        raft_driver_die(d, "log trim", status);
}

void raft_driver_transfer(struct raft_driver *d)
{
    struct raft_event event = raft_driver_event(RAFT_EV_TRANSFER);
    struct raft_status status;
    uint64_t best = 0;
    raft_status_get(d->raft, &status);
    for (unsigned i = 0; i < status.peer_count; i++) {
        const struct raft_peer_status *peer = &status.peers[i];
        if (peer->id == status.self || !peer->voter || peer->joining || peer->match_index <= best)
            continue;
        best = peer->match_index;
        event.peer = peer->id;
    }
    if (event.peer != 0)
        (void)raft_driver_step(d, &event);
}

int raft_driver_transfer_to(struct raft_driver *d, uint32_t id)
{
    struct raft_event event = raft_driver_event(RAFT_EV_TRANSFER);
    event.peer = id;
    return raft_driver_step(d, &event);
}

void raft_driver_broadcast(struct raft_driver *d, struct wire_message message)
{
    struct bytes body = {0};
    message_encode(&body, message);
    struct rpc_call_options call = {.code = message.code, .body = bytes_slice(&body)};
    for (unsigned i = 0; i < d->peer_count; i++)
        if (d->peers[i].rpc && rpc_peer_is_up(d->peers[i].rpc))
            (void)rpc_peer_send(d->peers[i].rpc, &call);
    bytes_release(&body);
}
