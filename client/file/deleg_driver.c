/* The driver of delegations: requests, invalidations, and writing out. */
#include "client/file/credit.h"
#include "client/file/deleg_driver.h"
#include "common/base/xalloc.h"

#include <stdlib.h>
#include <unistd.h>

#include "client/core/meta_op.h"
#include "client/core/tail.h"
#include "client/file/map_load.h"
#include "client/file/data.h"

#include "client/core/clock.h"
#include "client/pure/deleg.h"

#include "common/base/banned.h"

enum {
    FILES_MAX = 65536, /* the least recently used one is returned */
    AGAIN_MS = 50,     /* something could not be written out yet */
    IDLE_RETURNS_MAX = 4096,
};

/* The delegation of one file. It outlives the open file. */
struct file_deleg {
    struct deleg deleg;
    struct client *c;
    uint64_t inode;
    struct list node;   /* c->delegs.used */
    struct list queued; /* c->delegs.queued: its request waits for capacity */
    struct loop_timer timer;
    uint64_t told_size;   /* the end that the kernel heard of last */
    bool is_told;         /* under this delegation */
    uint64_t read_end;    /* of the highest page that the kernel has read without is_told; or 0 */
    bool is_shared;       /* it was requested or returned: other mounts use the file, too */
    uint8_t mode_loading; /* the granted mode, while the chunk map is loading */
    bool is_wanted;       /* recalled meanwhile */
    bool was_silent;      /* other mounts may have had the file meanwhile */
    bool was_lost;        /* with the session: its writes must not go out in the next one */
    bool is_unclean;      /* see delegs_is_unclean */
    bool is_busy;         /* in deleg_pump */
    bool is_writing;
    int late;        /* the last write-out has run out of time, with this status */
    bool is_counted; /* the leader was told that it is open here */
    bool is_closing; /* a request under way says that it is not */
};

/* Does what is due. May run calls, and may destroy it. */
static void deleg_pump(struct file_deleg *t);

static struct file_deleg *deleg_find(const struct client *c, uint64_t inode)
{
    const struct client_inode *owner = client_inode_find(c, inode);
    return owner ? owner->deleg : NULL;
}

static void on_timer(void *arg)
{
    deleg_pump(arg);
}

static struct file_deleg *deleg_get(struct client *c, uint64_t inode)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (t) {
        list_remove(&t->node);
        list_prepend(&c->delegs.used, &t->node);
        return t;
    }
    t = xcalloc(1, sizeof *t);
    t->c = c;
    t->inode = inode;
    list_init(&t->queued);
    loop_timer_init(&t->timer, c->loop, on_timer, t);
    client_inode_get(c, inode)->deleg = t;
    c->inodes.deleg_count++;
    list_prepend(&c->delegs.used, &t->node);
    if (c->inodes.deleg_count > FILES_MAX) {
        struct file_deleg *oldest = CONTAINER_OF(c->delegs.used.previous, struct file_deleg, node);
        list_remove(&oldest->node); /* the next file that comes takes the place of another one */
        list_prepend(&c->delegs.used, &oldest->node);
        deleg_recalled(&oldest->deleg);
        loop_timer_start_ms(&oldest->timer, 0);
    }
    return t;
}

/* The delegation ends, so other mounts may change the chunks. */
static void drop_cached(struct client *c, struct client_inode *owner)
{
    tail_drop(c, owner->number);
    if (owner->map.state == CHUNK_MAP_PARKED)
        chunk_map_release(&owner->map);
}

static void deleg_destroy(struct file_deleg *t)
{
    struct client_inode *owner = client_inode_find(t->c, t->inode);
    loop_timer_stop(&t->timer);
    list_remove(&t->node);
    list_remove(&t->queued);
    drop_cached(t->c, owner);
    owner->deleg = NULL;
    t->c->inodes.deleg_count--;
    client_inode_tidy(t->c, owner);
    free(t);
}

/* ---- calls ---- */

static struct deleg_call deleg_call_of(const struct data_call *call)
{
    struct deleg_call t = {
        .needs = DELEG_MODE_WRITE, .offset = call->offset, .end = call->offset + call->size};
    switch (call->kind) {
    case CALL_READ:
        t.kind = call->is_direct ? DELEG_READ_DIRECT : DELEG_READ;
        t.needs = DELEG_MODE_READ;
        break;
    case CALL_SIZE:
        t.kind = DELEG_SIZE;
        t.needs = DELEG_MODE_READ;
        break;
    case CALL_WRITE:
        t.kind = call->is_writeback ? DELEG_WRITEBACK
                 : call->is_direct  ? DELEG_CHANGE
                                    : DELEG_WRITE;
        break;
    default:
        t.kind = DELEG_CHANGE;
    }
    return t;
}

static bool needs_none(const struct data_call *call)
{
    return call->kind == CALL_FLUSH || !client_is_mount(call->f->c);
}

bool delegs_are_sure(const struct client *c)
{
    return client_lease_ms() < c->cache.until_ms;
}

bool delegs_may_run(const struct data_call *call)
{
    const struct client *c = call->f->c;
    if (needs_none(call))
        return true;
    const struct file_deleg *t = deleg_find(c, call->f->inode);
    struct deleg_call asked = deleg_call_of(call);
    bool is_writeback = asked.kind == DELEG_WRITEBACK; /* WRITE lasts until the session ends */
    /* The return of the delegation has waited for this call's precondition. The call runs now,
     * because another mount could undo that precondition. */
    if (call->progress.step && t && t->deleg.mode == DELEG_MODE_WRITE)
        return true;
    return t && (is_writeback || (!t->was_silent && delegs_are_sure(c))) &&
           deleg_may_run(&t->deleg, &asked);
}

bool delegs_overtakes(const struct data_call *call)
{
    return !needs_none(call) && (call->kind == CALL_SIZE || call->is_writeback);
}

bool delegs_fills_pages(const struct data_call *call)
{
    return !needs_none(call) && call->kind == CALL_READ && !call->is_direct;
}

static uint64_t page_size(void)
{
    return (uint64_t)sysconf(_SC_PAGESIZE);
}

/* True if the read shows the kernel a truncate: it assumes a longer file. The kernel reads no page
 * beyond the end that it knows. */
static bool shows_cut(const struct data_call *call)
{
    uint64_t size = file_size(call->f), end = call->offset + call->size;
    return delegs_fills_pages(call) && end > size &&
           (size < call->invalidated_size || end - size >= page_size());
}

/* The kernel always retries a read of several pages, so the mount may refuse it when in doubt. A
 * read of one page may be the kernel's last try. */
bool delegs_must_read_again(const struct data_call *call)
{
    bool is_empty = call->offset >= file_size(call->f); /* its reply would name a wrong end */
    bool may_be_refused = (call->has_waited || is_empty) && call->size > page_size();
    return (call->invalidated_size != 0 || may_be_refused) && shows_cut(call);
}

void delegs_ran(const struct data_call *call)
{
    struct file_deleg *t = needs_none(call) ? NULL : deleg_find(call->f->c, call->f->inode);
    struct deleg_call asked = deleg_call_of(call);
    if (!t)
        return;
    if (call->kind == CALL_WRITE && asked.end > t->told_size)
        t->told_size = asked.end;
    if (delegs_fills_pages(call) && t->is_shared && !t->is_told && asked.end > t->read_end)
        t->read_end = asked.end;
    if (shows_cut(call))
        deleg_shortened(&t->deleg, loop_now_ms());
    deleg_ran(&t->deleg, &asked, loop_now_ms());
}

static uint8_t needs(const struct client_file *f)
{
    uint8_t most = DELEG_MODE_NONE;
    if (!f || !f->data)
        return DELEG_MODE_NONE;
    LIST_EACH_OF(const struct data_call, call, &f->data->waiting, node) {
        uint8_t mode = needs_none(call) ? DELEG_MODE_NONE : deleg_call_of(call).needs;
        most = mode > most ? mode : most;
    }
    return most == DELEG_MODE_READ && file_has_writer(f) ? DELEG_MODE_WRITE : most;
}

/* ---- the leader ---- */

static void granted(struct file_deleg *t, uint8_t mode)
{
    bool is_wanted = t->is_wanted;
    t->was_silent = t->was_lost = t->is_wanted = t->is_told = false;
    t->mode_loading = DELEG_MODE_NONE;
    t->read_end = 0;
    deleg_granted(&t->deleg, mode, loop_now_ms());
    if (is_wanted)
        deleg_recalled(&t->deleg);
    deleg_pump(t);
}

/* The leader may believe that it has granted the delegation. It then recalls it when another mount
 * needs it. */
static void refused(struct file_deleg *t, int status)
{
    const struct client_file *f = file_find(t->c, t->inode);
    if (f && f->data)
        gate_fail(f->data, status);
    granted(t, DELEG_MODE_NONE);
}

static void on_map_loaded(void *arg, int status)
{
    struct file_deleg *t = arg;
    if (t->c->closing)
        return;
    if (status == 0)
        granted(t, t->mode_loading);
    else
        refused(t, status);
}

static void ask(struct file_deleg *t, uint8_t mode, enum meta_call_kind kind,
                meta_finish_fn *finish)
{
    struct meta_op *op = meta_op_new(t->c, finish, t);
    op->flags = file_find(t->c, t->inode) != NULL;
    t->is_closing = op->flags == 0;
    encode_meta_claim(
        &op->call.body,
        &(struct msg_meta_claim){.inode = t->inode, .deleg_mode = mode, .is_open = op->flags != 0});
    meta_op_start(op, kind, MSG_meta_claim);
}

static bool has_room(const struct client *c)
{
    return c->calls.count[META_DELEG] < CLIENT_DELEGS_MAX;
}

static void finish_claim(struct meta_op *op, int status, struct rpc_reply *reply);

static void claim_queued(struct client *c)
{
    while (!list_empty(&c->delegs.queued) && has_room(c)) {
        struct file_deleg *t = CONTAINER_OF(c->delegs.queued.next, struct file_deleg, queued);
        list_remove(&t->queued);
        ask(t, t->deleg.mode_requested, META_DELEG, finish_claim);
    }
}

static void finish_giving_back(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct file_deleg *t = op->arg;
    (void)status, (void)reply; /* the request returns it, too */
    if (op->c->closing)
        return;
    t->is_closing = false;
    list_append(&op->c->delegs.queued, &t->queued);
    claim_queued(op->c);
}

static void finish_claim(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct file_deleg *t = op->arg;
    struct client_file *f = file_find(c, t->inode);
    struct msg_meta_open_r r;
    if (c->closing && status != 0)
        return;
    t->is_closing = false;
    /* The file may have been opened again since, or the leader has not got the request. */
    t->is_counted = op->flags != 0 || status == -ERR_TIMEOUT;
    claim_queued(c);
    if (status == 0 && reply->code != MSG_meta_open_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_open_r(reply->body, &r);
    if (status == 0 && f && file_is_superseded(f, &r.attr))
        status = -ERR_STALE_HANDLE;
    if (status != 0) {
        refused(t, status);
        return;
    }
    uint8_t mode = reply->deleg_mode;
    t->is_unclean = r.is_unclean != 0;
    t->is_shared = t->is_shared || mode != DELEG_MODE_NONE || f;
    /* No recall will come for an unlinked file. */
    t->is_wanted = t->is_wanted || (!f && mode != DELEG_MODE_NONE && r.attr.nlink == 0);
    if (f)
        file_absorb(c, &r.attr, op->leased_at);
    if (mode == DELEG_MODE_NONE || !f) {
        granted(t, mode);
        return;
    }
    t->mode_loading = mode;
    file_note_writable(f, r.writable_epoch);
    if (r.chunk_total <= r.chunks.count)
        on_map_loaded(t, file_map_install(f, &r));
    else
        file_map_load(f, client_deadline(c), on_map_loaded, t);
}

/* Returns the delegation now, and queues the request until there is capacity. A mount that this one
 * waits for may itself wait for this file. */
static void queue(struct file_deleg *t)
{
    list_remove(&t->queued);
    ask(t, DELEG_MODE_NONE, META_READ, finish_giving_back);
}

static void claim(struct file_deleg *t)
{
    struct client *c = t->c;
    struct client_file *f = file_find(c, t->inode);
    uint8_t mode = t->deleg.mode_requested;
    drop_cached(c, client_inode_find(c, t->inode));
    if (f) {
        file_data_forget_read(f);
        file_data_forget_made(f); /* what could not be committed is lost, and was told */
    }
    if (mode == DELEG_MODE_NONE && c->session.is_returning) {
        t->is_counted = f != NULL;
        granted(t, DELEG_MODE_NONE); /* the next keep-alive returns all files at once */
    } else if (mode == DELEG_MODE_NONE)
        ask(t, mode, META_READ, finish_claim);
    else if (has_room(c))
        ask(t, mode, META_DELEG, finish_claim);
    else
        queue(t);
}

/* ---- returning ---- */

static void on_written(void *arg, int status)
{
    struct file_deleg *t = arg;
    t->late = status != 0 && err_retry(status) == RETRY_LATER ? status : 0; /* others: file_fail */
    if (status == -ERR_NO_SPACE) /* L44: repeated, too. Calls with time left may still succeed */
        t->late = -ERR_TIMEOUT;
    t->is_writing = false;
    loop_timer_start_ms(&t->timer, status == 0 ? 0 : AGAIN_MS);
}

static void note_invalidated_size(const struct file_data *fd)
{
    LIST_EACH(node, &fd->waiting)
        CONTAINER_OF(node, struct data_call, node)->invalidated_size = file_size(fd->f);
}

/* P6: the commit is repeated until a leader takes it. The calls behind it keep their time. */
static void fail_late_calls(struct file_deleg *t)
{
    const struct client_file *f = file_find(t->c, t->inode);
    int late = t->late;
    t->late = 0;
    if (late != 0 && f && f->data && !f->data->gate_closed)
        gate_fail(f->data, late);
}

static void write_out(struct file_deleg *t)
{
    fail_late_calls(t);
    struct client_file *f = file_find(t->c, t->inode);
    struct file_data *fd = f ? f->data : NULL;
    if (t->is_writing || (fd && fd->gate_closed))
        return; /* its end comes back here */
    if (!fd || !f->dirty) {
        if (fd)
            note_invalidated_size(fd);
        deleg_written(&t->deleg);
        return;
    }
    t->is_writing = true;
    flush_start(fd, FLUSH_RECALL, client_deadline(t->c), on_written, t);
}

static int compare(const void *a, const void *b)
{
    const struct deleg_range *x = a, *y = b;
    return x->from < y->from ? -1 : x->from > y->from;
}

static void inval(struct file_deleg *t)
{
    const struct client_file *f = file_find(t->c, t->inode);
    size_t most = 0;
    unsigned count = 0;
    if (f && f->data)
        LIST_EACH(node, &f->data->waiting)
            most++;
    struct deleg_range *locked = calloc(2 * most + DELEG_RANGES, sizeof *locked);
    struct deleg_range *ranges = locked + most;
    CHECK(locked);
    if (f && f->data)
        LIST_EACH_OF(const struct data_call, call, &f->data->waiting, node) {
            if (delegs_fills_pages(call))
                locked[count++] = (struct deleg_range){call->offset, call->offset + call->size};
        }
    qsort(locked, count, sizeof *locked, compare);
    count = deleg_ranges(&t->deleg, locked, count, ranges);
    t->c->inval(t->c->inval_arg, t->inode, ranges, count);
    free(locked);
}

void client_invalidated(struct client *c, uint64_t inode)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (!t)
        return;
    deleg_invalidated(&t->deleg);
    deleg_pump(t);
}

/* ---- going on ---- */

static void carry_out(struct file_deleg *t, enum deleg_duty duty)
{
    struct client_file *f = file_find(t->c, t->inode);
    if (duty == DELEG_REQUEST)
        claim(t);
    else if (duty == DELEG_INVAL)
        inval(t);
    else if (duty == DELEG_RUN && f && f->data)
        gate_run(f->data, t->deleg.mode);
    else if (duty == DELEG_WRITE_OUT)
        write_out(t);
}

static void deleg_pump(struct file_deleg *t)
{
    struct client *c = t->c;
    if (t->is_busy || c->closing)
        return;
    t->is_busy = true;
    uint8_t needed = DELEG_MODE_NONE;
    for (enum deleg_duty duty = DELEG_RUN; duty != DELEG_NOTHING;) {
        struct client_file *f = file_find(c, t->inode);
        if (f && f->data)
            gate_resume(f->data);
        if (t->deleg.phase == DELEG_WRITING && !t->deleg.has_ended)
            write_out(t);
        needed = needs(file_find(c, t->inode));
        duty = deleg_next(&t->deleg, needed, loop_now_ms());
        carry_out(t, duty);
    }
    t->is_busy = false;
    uint64_t wake_ms = deleg_wake_ms(&t->deleg, needed), now_ms = loop_now_ms();
    if (wake_ms != 0)
        loop_timer_start_ms(&t->timer, wake_ms > now_ms ? wake_ms - now_ms : 0);
    if (t->deleg.phase != DELEG_STEADY || t->deleg.mode != DELEG_MODE_NONE)
        return;
    bool is_open = file_find(c, t->inode) != NULL;
    if (is_open != t->is_counted) {
        deleg_recalled(&t->deleg);
        deleg_pump(t);
    } else if (!is_open) {
        deleg_destroy(t);
    }
}

void delegs_resume(struct client *c, uint64_t inode)
{
    if (client_is_mount(c) && !c->closing)
        deleg_pump(deleg_get(c, inode));
}

/* ---- the session ---- */

static void ask_back(struct file_deleg *t)
{
    t->is_wanted = t->is_wanted || t->mode_loading != DELEG_MODE_NONE;
    deleg_recalled(&t->deleg);
}

void delegs_recalled(struct client *c, uint64_t inode)
{
    if (!client_is_mount(c) || c->closing)
        return;
    struct file_deleg *t = deleg_get(c, inode); /* created if missing, to report mode NONE */
    if (!list_empty(&t->queued))                /* an open has brought it meanwhile */
        queue(t);
    ask_back(t);
    deleg_pump(t);
}

void delegs_recall_all(struct client *c, bool was_silent)
{
    LIST_EACH_OF(struct file_deleg, t, &c->delegs.used, node) {
        t->was_silent = t->was_silent || was_silent;
        t->was_lost = t->was_lost || c->session.id == 0;
        ask_back(t);
        t->mode_loading = DELEG_MODE_NONE; /* void */
        loop_timer_start_ms(&t->timer, 0);
    }
}

void delegs_return_idle(struct client *c, uint64_t idle_ms)
{
    unsigned count = 0;
    uint64_t now_ms = loop_now_ms();
    LIST_EACH_OF(struct file_deleg, t, &c->delegs.used, node) {
        const struct client_file *f = file_find(c, t->inode);
        if (t->deleg.mode != DELEG_MODE_WRITE || now_ms < t->deleg.served_ms + idle_ms ||
            (f && file_size(f) > CHUNK_SIZE))
            continue;
        ask_back(t);
        loop_timer_start_ms(&t->timer, ++count); /* one request in a millisecond */
        if (count == IDLE_RETURNS_MAX)
            return;
    }
}

bool delegs_hold_nothing(const struct client *c)
{
    LIST_EACH_OF(const struct file_deleg, t, &c->delegs.used, node)
        if (t->deleg.mode != DELEG_MODE_NONE)
            return false;
    return true;
}

void delegs_look_for_silence(struct client *c)
{
    if (!delegs_are_sure(c))
        delegs_recall_all(c, true);
}

static void on_silence(void *arg)
{
    delegs_look_for_silence(arg);
}

void delegs_init(struct client *c)
{
    list_init(&c->delegs.used);
    list_init(&c->delegs.queued);
    loop_timer_init(&c->delegs.silence, c->loop, on_silence, c);
}

void delegs_release(struct client *c)
{
    loop_timer_stop(&c->delegs.silence);
    while (!list_empty(&c->delegs.used))
        deleg_destroy(CONTAINER_OF(c->delegs.used.next, struct file_deleg, node));
}

/* ---- succession ---- */

void delegs_hand_over(const struct client *c)
{
    LIST_EACH_OF(const struct file_deleg, t, &c->delegs.used, node) {
        const struct kept_deleg kept = {t->deleg.mode, t->is_unclean, t->was_lost};
        LEDGER_PUT(c->ledger, KEPT_DELEG, t->inode, &kept);
    }
}

void delegs_inherit(struct client *c, uint64_t inode, const struct kept_deleg *kept)
{
    struct file_deleg *t = deleg_get(c, inode);
    const struct deleg_call all = {.kind = DELEG_READ, .end = CLIENT_FILE_SIZE_MAX};
    t->is_unclean = kept->is_unclean;
    t->was_lost = kept->was_lost;
    t->was_silent = t->is_shared = t->is_counted = true;
    deleg_opened(&t->deleg, kept->mode);
    if (kept->mode != DELEG_MODE_NONE)
        deleg_ran(&t->deleg, &all, 0);
    deleg_recalled(&t->deleg);
    loop_timer_start_ms(&t->timer, 0);
}

/* ---- opens ---- */

/* A mount with a writer needs WRITE, also to read. Writing back a dirty mapped page needs WRITE,
 * and under READ that page would block all invalidations. */
void delegs_opened(struct client *c, uint64_t inode, uint8_t mode, bool is_counted)
{
    const struct client_file *f = file_find(c, inode);
    if (!client_is_mount(c))
        return;
    struct file_deleg *t = deleg_get(c, inode);
    t->is_counted = is_counted;
    if (mode != DELEG_MODE_READ || !f || !file_has_writer(f)) /* else requested when needed */
        deleg_opened(&t->deleg, mode);
    if (!is_counted)
        deleg_pump(t);
}

/* The kernel has checked the caller's permissions. That is not enough if root is squashed. */
bool delegs_reopen(struct client_file *f)
{
    struct client *c = f->c;
    struct file_deleg *t = deleg_find(c, f->inode);
    uint8_t needs = file_has_writer(f) ? DELEG_MODE_WRITE : DELEG_MODE_READ;
    if (!t || t->deleg.mode < needs || t->deleg.phase != DELEG_STEADY || t->deleg.is_recalled ||
        t->was_silent || !delegs_are_sure(c) || client_is_squashed(c))
        return false;
    const struct wire_attr *attr = client_known_attr(c, f->inode);
    if (!attr || attr->nlink == 0 || !chunk_map_resume(file_map(f), attr))
        return false;
    if (f->attr.version < attr->version)
        f->attr = *attr;
    (void)deleg_get(c, f->inode); /* it is used */
    return true;
}

bool delegs_is_closing(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->is_closing && !c->closing;
}

void delegs_closed(const struct client_file *f)
{
    struct file_deleg *t = deleg_find(f->c, f->inode);
    if (f->attr.nlink == 0 && f->attr.size > 0)
        credits_expect_space(f->c);
    if (!t)
        return;
    if (f->attr.nlink == 0 && f->attr.inode != 0) /* no recall will come */
        deleg_recalled(&t->deleg);
    deleg_pump(t);
}

void delegs_removed(struct client *c, uint64_t inode, bool is_said)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (is_said && (!t || (t->deleg.phase == DELEG_STEADY && !t->is_busy))) {
        if (t)
            deleg_destroy(t);
        return;
    }
    t = deleg_get(c, inode); /* the leader may have taken it for open here */
    deleg_recalled(&t->deleg);
    deleg_pump(t);
}

bool client_has_deleg(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->deleg.mode != DELEG_MODE_NONE;
}

bool delegs_is_alone(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->deleg.mode == DELEG_MODE_WRITE && t->deleg.phase == DELEG_STEADY &&
           !t->deleg.is_recalled;
}

bool delegs_bar_writers(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && (t->deleg.mode == DELEG_MODE_READ || (t->deleg.phase == DELEG_REQUESTING &&
                                                      t->deleg.mode_requested == DELEG_MODE_READ));
}

bool delegs_may_be_revoked(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->deleg.mode != DELEG_MODE_NONE && (t->was_silent || !delegs_are_sure(c));
}

/* For an open file the kernel must have the right size, or query it. */
bool delegs_may_show(const struct client *c, uint64_t inode)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (!client_is_mount(c) || !file_find(c, inode))
        return true;
    bool is_ours = t && t->deleg.mode != DELEG_MODE_NONE &&
                   (t->deleg.phase == DELEG_STEADY || t->deleg.phase == DELEG_LINGERING);
    if (is_ours)
        t->deleg.is_told = true;
    return is_ours;
}

bool delegs_was_lost(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->was_lost;
}

bool delegs_is_unclean(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->is_unclean;
}

void delegs_set_unclean(struct client *c, uint64_t inode, bool is_unclean)
{
    if (client_is_mount(c))
        deleg_get(c, inode)->is_unclean = is_unclean;
}

/* ---- the kernel ---- */

/* The kernel knows of this mount's own truncate: reads behind one are safe. */
void client_attr_replaced(struct client *c, uint64_t inode)
{
    const struct client_file *f = file_find(c, inode);
    if (!f || !f->data || f->data->gate_closed)
        return;
    LIST_EACH_OF(struct data_call, call, &f->data->waiting, node) {
        if (call->kind == CALL_RESIZE)
            return;
        if (call->invalidated_size < file_size(f))
            call->invalidated_size = file_size(f);
    }
}

/* The store locks a page, as a read does. So the next invalidation waits for it, and no
 * other mount truncates the file before the kernel has this size. */
bool client_size_is_news(struct client *c, uint64_t inode, uint64_t *ret_size)
{
    struct file_deleg *t = deleg_find(c, inode);
    const struct client_file *f = file_find(c, inode);
    uint64_t size = f ? file_size(f) : 0;
    if (!f || !t || t->deleg.mode == DELEG_MODE_NONE || !t->is_shared ||
        (t->is_told && size == t->told_size))
        return false;
    if (size < t->told_size) {
        deleg_shortened(&t->deleg, loop_now_ms());
        t->told_size = size;
    }
    t->is_told = size == 0;
    if (size == 0)
        return false;
    uint64_t at = range_of_size_push(size, page_size()).from;
    deleg_ran(&t->deleg, &(struct deleg_call){.kind = DELEG_READ, .offset = at, .end = at + 1},
              loop_now_ms());
    *ret_size = size;
    return true;
}

bool client_size_precedes_pages(struct client *c, uint64_t inode, uint64_t *ret_size)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->deleg.mode == DELEG_MODE_WRITE && !t->is_told &&
           client_size_is_news(c, inode, ret_size);
}

void client_size_told(struct client *c, uint64_t inode, uint64_t size)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (!t)
        return;
    t->told_size = size > t->told_size ? size : t->told_size; /* something was written since */
    t->is_told = true;
}

/* The kernel reads no page beyond its end, so only the highest page can contain that. */
bool client_take_old_end(struct client *c, uint64_t inode, uint64_t offset,
                         struct deleg_range *ret_page)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (!t || t->read_end == 0)
        return false;
    uint64_t from = (t->read_end - 1) / page_size() * page_size();
    if (offset <= from)
        return false;
    *ret_page = (struct deleg_range){from, from + page_size()};
    t->read_end = 0;
    return true;
}

bool client_may_be_cached(const struct client *c, uint64_t inode, uint64_t from, uint64_t end)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && deleg_may_be_cached(&t->deleg, from, end);
}

bool client_begin_clearing(struct client *c, uint64_t inode, struct deleg_range *range)
{
    struct file_deleg *t = deleg_find(c, inode);
    return t && deleg_begin_clearing(&t->deleg, range);
}

void client_cleared(struct client *c, uint64_t inode)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (t)
        deleg_cleared(&t->deleg);
}
