/* Sends the queued deletes of chunks to the chunkservers, in heartbeat replies.
 *
 * The state machine queues a *garbage row* for each chunk that it gives up. The leader works on one
 * *window* of these rows at a time. Each target of these chunks gets its part as one numbered
 * batch. When every target that is up has finished its batch, garbage_done removes the rows. A
 * target that is down loses the chunks later: its resync deletes what the source lacks.
 *
 * A shard is left out during a resync: the receiver could finish its batch, and then get a chunk
 * from a source that has not. It is also left out while an in-sync member is down, because the last
 * copy returns without a resync. If one of its shards changes, the window is void, and its chunks
 * are sent again by the new table.
 *
 * But a resync may need the very space that those chunks take. So while a disk is short of space,
 * every other window is an *early* one: it has the rows of shards that resync, and leaves them in
 * the queue. It goes first to the in-sync members, and then to the receivers. In the other order,
 * a source would hear of the delete from its receiver, and keep its own copy in trash/.
 *
 * A full disk also loses slots, and then keeps their chunks as strays. No table says where strays
 * are. So while a disk is short of space, the targets that report any get all rows of a window.
 *
 * A table that only garbage uses would wait for ever if all disks of its class are dead, and these
 * could then not be removed. So its rows go without any delete, and then the table goes. A disk
 * that returns after all finds only strays of a table that is gone, and deletes them.
 *
 * A change of leader loses only the window. Its rows are still in the state, and deleting a chunk
 * twice does no harm.
 *
 * Invariants: at most one window is open, and it does not change while its garbage_done is pending.
 * A batch number contains the term, so a target's report of an earlier batch never ends this
 * one. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "metaserver/background/garbage.h"
#include "metaserver/fs/places/cold.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/targets.h"

enum {
    WINDOW_ROWS = 4096,
    SCAN_ROWS = 65536,      /* rows that are looked at for one window */
    EARLY_AGAIN_MS = 30000, /* at least, between two passes of early windows over the queue */
    HOLDERS_MAX = 16,       /* bounds the leader's traffic; further strays go by their age */
};

enum window_kind { WINDOW_FINAL, WINDOW_SOURCES, WINDOW_RECEIVERS };

/* One target's batch of deletes. */
struct part {
    uint32_t target;
    unsigned count, capacity;
    struct rec_chunk_ref *chunks;
};

struct garbage {
    unsigned row_count; /* rows of the window; 0 = none open */
    struct rec_garbage_ref rows[WINDOW_ROWS];
    /* The shard of each row, and its epoch when the window was opened. Layout 0: the row has
     * nothing to delete. */
    struct {
        uint32_t shard;
        uint8_t layout;
        uint64_t epoch;
    } places[WINDOW_ROWS];
    uint64_t scanned; /* the last row looked at; 0 = from the start */
    uint64_t term;    /* in which the window was opened */
    uint64_t batch;   /* number of the window: term and counter, unique */
    uint64_t window_count;
    enum window_kind kind;
    /* The early windows make one pass over the queue, and another if the table has changed. */
    struct {
        uint64_t after, last; /* the rows up to `after` are done; the open window ends at `last` */
        uint64_t table_version, begun_ms; /* at the beginning of the pass */
    } early;
    uint32_t holders[HOLDERS_MAX]; /* the targets whose strays this window deletes, too */
    unsigned holder_count;
    bool proposing;
    struct map parts; /* target -> struct part */
};

struct garbage *garbage_create(void)
{
    struct garbage *c = xcalloc(1, sizeof *c);
    map_init(&c->parts, 0xc011ec7);
    return c;
}

static void close_window(struct garbage *c)
{
    MAP_EACH(e, &c->parts) {
        free(((struct part *)e->value)->chunks);
        free(e->value);
    }
    map_release(&c->parts);
    c->row_count = 0;
}

void garbage_destroy(struct garbage *c)
{
    if (!c)
        return;
    close_window(c);
    free(c);
}

static void add_chunk(struct garbage *c, uint32_t target, const struct rec_chunk_ref *chunk)
{
    struct part *p = map_get(&c->parts, target);
    if (!p) {
        p = xcalloc(1, sizeof *p);
        p->target = target;
        (void)map_put(&c->parts, target, p);
    }
    if (p->count == p->capacity) {
        p->capacity = p->capacity ? p->capacity * 2 : 64;
        p->chunks = xrealloc(p->chunks, p->capacity * sizeof *p->chunks);
    }
    p->chunks[p->count++] = *chunk;
}

static bool has_absent_member(const struct shard_table *t, const struct shard *s, unsigned layout)
{
    for (unsigned slot = 0; slot < layout_copies(layout); slot++) {
        const struct target *target = shard_table_target(t, s->slot[slot].target);
        if (s->slot[slot].state == SLOT_INSYNC && (!target || target->state != TARGET_UP))
            return true;
    }
    return false;
}

static bool has_receiver(const struct shard *s, unsigned layout)
{
    for (unsigned slot = 0; slot < layout_copies(layout); slot++)
        if (s->slot[slot].state == SLOT_SYNCING)
            return true;
    return s->move.incoming != 0;
}

/* True if a window of this kind may have the shard's rows now; the preface has the reasons. */
static bool may_send(enum window_kind kind, const struct shard_table *t, const struct shard *s,
                     unsigned layout)
{
    if (layout_is_cold(layout)) /* a member that misses a delete learns it from its inventory */
        return kind == WINDOW_FINAL;
    return !has_absent_member(t, s, layout) && has_receiver(s, layout) == (kind != WINDOW_FINAL);
}

static bool is_addressed(enum window_kind kind, enum slot_state state)
{
    if (kind == WINDOW_SOURCES)
        return state == SLOT_INSYNC || state == SLOT_LEAVING;
    return kind == WINDOW_FINAL || state == SLOT_SYNCING;
}

static void find_holders(const struct metaserver *m, struct garbage *c)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    c->holder_count = 0;
    if (c->kind != WINDOW_FINAL || m->is_data_ample)
        return;
    for (unsigned i = 0; i < table->target_count && c->holder_count < HOLDERS_MAX; i++) {
        const struct target *t = &table->targets[i];
        const struct target_report *heard = targets_report(m, t->id);
        if (t->state == TARGET_UP && heard && heard->figures.stray_bytes > 0)
            c->holders[c->holder_count++] = t->id;
    }
}

static void add_to_holders(struct garbage *c, const struct shard *s,
                           const struct rec_chunk_ref *chunk)
{
    enum slot_state state;
    for (unsigned i = 0; i < c->holder_count; i++)
        if (!shard_has_member(s, chunk->layout, c->holders[i], &state))
            add_chunk(c, c->holders[i], chunk);
}

/* `s` is NULL if the row has nothing to delete, as when a restore has left its table out. */
static void add_row(struct garbage *c, const struct fs_garbage *g, uint32_t shard,
                    const struct shard *s)
{
    struct rec_chunk_ref chunk = {.id = g->id, .layout = g->layout, .shard = shard};
    bool has_incoming = s && !layout_is_cold(g->layout) && s->move.incoming != 0;
    CHECK(c->row_count < WINDOW_ROWS && !c->proposing);
    CHECK(!has_incoming || c->kind != WINDOW_FINAL);
    for (unsigned slot = 0; s && slot < layout_copies(g->layout); slot++)
        if (is_addressed(c->kind, s->slot[slot].state))
            add_chunk(c, s->slot[slot].target, &chunk);
    if (has_incoming && is_addressed(c->kind, s->move.state))
        add_chunk(c, s->move.incoming, &chunk);
    if (s && !layout_is_cold(g->layout))
        add_to_holders(c, s, &chunk);
    c->rows[c->row_count] = (struct rec_garbage_ref){.seq = g->seq};
    c->places[c->row_count].shard = shard;
    c->places[c->row_count].layout = s ? g->layout : 0;
    c->places[c->row_count].epoch = s ? s->epoch : 0;
    c->row_count++;
}

/* The tables whose rows need no delete: see the preface. */
static struct layout_set find_given_up(const struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    struct layout_set given_up = fs_layouts_abandoned(m->fs);
    bool is_up[CLASS_COUNT] = {false};
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++)
        is_up[t->disk_class] |= t->state == TARGET_UP;
    TABLE_EACH(layout)
        if (is_up[layout_class(layout)])
            layout_set_remove(&given_up, layout);
    return given_up;
}

/* Takes the rows behind *at, up to the row `last`, and advances *at to the last one that it has
 * looked at. Returns how many those were. */
static unsigned open_window(struct metaserver *m, struct garbage *c, enum window_kind kind,
                            uint64_t *at, uint64_t last)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct fs_garbage g = {.seq = *at};
    struct layout_set given_up = find_given_up(m);
    unsigned looked_at = 0;
    CHECK(c->row_count == 0 && c->parts.count == 0 && !c->proposing);
    CHECK(!fs_config(m->fs, CONFIG_hold_deletes));
    c->kind = kind;
    find_holders(m, c);
    while (c->row_count < WINDOW_ROWS && looked_at < SCAN_ROWS &&
           fs_next_garbage(meta_view(m), g.seq, &g) == 0 && g.seq <= last) {
        looked_at++;
        *at = g.seq;
        uint32_t shard = ring_shard_of_chunk(g.id.inode, g.id.index, t->shard_count);
        const struct shard *s = shard_table_shard(t, g.layout, shard);
        /* Never delete the parts that the chunk has now. A restore may have found the chunk in the
         * very code whose delete its backup had queued (E25). */
        if (layout_is_cold(g.layout) && fs_chunk_cold(meta_view(m), &g.id).layout == g.layout)
            s = NULL;
        if (layout_set_has(given_up, g.layout))
            s = NULL;
        if (s ? may_send(kind, t, s, g.layout) : kind == WINDOW_FINAL)
            add_row(c, &g, shard, s);
    }
    /* A target reports only the number of its last finished batch. A reopened window must run
     * again, so no number is used twice. */
    c->term = m->leader_term;
    c->batch = c->term << 32 | ++c->window_count;
    return looked_at;
}

static void open_final_window(struct metaserver *m, struct garbage *c)
{
    if (open_window(m, c, WINDOW_FINAL, &c->scanned, UINT64_MAX) < SCAN_ROWS)
        c->scanned = 0; /* else resume after rows that must wait */
}

static void open_early_window(struct metaserver *m, struct garbage *c)
{
    uint64_t version = fs_shard_table(m->fs)->version;
    if (m->is_data_ample)
        return;
    c->early.last = c->early.after;
    bool is_at_end = open_window(m, c, WINDOW_SOURCES, &c->early.last, UINT64_MAX) == 0;
    if (c->row_count == 0)
        c->early.after = c->early.last;
    if (is_at_end && version != c->early.table_version &&
        loop_now_ms() >= c->early.begun_ms + EARLY_AGAIN_MS) {
        c->early.after = 0;
        c->early.table_version = version;
        c->early.begun_ms = loop_now_ms();
    }
}

/* The kinds take turns, so that neither holds up the other. */
static void open_next_window(struct metaserver *m, struct garbage *c)
{
    if (c->kind == WINDOW_FINAL)
        open_early_window(m, c);
    if (c->row_count == 0)
        open_final_window(m, c);
}

/* All targets of an early window have finished their batch. Its rows stay in the queue. */
static void continue_early(struct metaserver *m, struct garbage *c)
{
    uint64_t at = c->early.after;
    close_window(c);
    if (c->kind == WINDOW_SOURCES)
        (void)open_window(m, c, WINDOW_RECEIVERS, &at, c->early.last);
    if (c->row_count == 0)
        c->early.after = c->early.last;
}

static bool is_void(const struct metaserver *m, const struct garbage *c)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    for (unsigned i = 0; i < c->row_count; i++) {
        const struct shard *s = shard_table_shard(t, c->places[i].layout, c->places[i].shard);
        if ((s ? s->epoch : 0) != c->places[i].epoch ||
            (s && !may_send(c->kind, t, s, c->places[i].layout)))
            return true;
    }
    return false;
}

static bool is_window_done(const struct metaserver *m, const struct garbage *c)
{
    MAP_EACH(e, &c->parts) {
        const struct part *p = e->value;
        const struct target *target = shard_table_target(fs_shard_table(m->fs), p->target);
        const struct target_report *heard = targets_report(m, p->target);
        if (target && target->state == TARGET_UP && (!heard || heard->deleted_batch != c->batch))
            return false;
    }
    return true;
}

static void on_done(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    (void)status; /* refused or lost: the same rows come again */
    CHECK(m->garbage->proposing && m->garbage->row_count > 0);
    m->garbage->proposing = false;
    close_window(m->garbage);
}

void garbage_tick(struct metaserver *m)
{
    struct garbage *c = m->garbage;
    if (c->proposing)
        return;
    bool is_held = fs_config(m->fs, CONFIG_hold_deletes) != 0;
    if (c->row_count != 0 && (is_held || c->term != m->leader_term || is_void(m, c)))
        close_window(c);
    if (c->row_count == 0 && !is_held)
        open_next_window(m, c);
    if (c->row_count == 0 || !is_window_done(m, c))
        return;
    if (c->kind != WINDOW_FINAL) {
        continue_early(m, c);
        return;
    }
    CHECK(c->term == m->leader_term && !is_held);
    CHECK(!is_void(m, c)); /* the rows go, so no member may have missed its deletes */
    c->proposing = true;
    changes_propose(m, MESSAGE(garbage_done, .rows = {.count = c->row_count, .items = c->rows}),
                    on_done, NULL);
}

void garbage_fill(struct metaserver *m, const struct target_report *heard,
                  struct msg_heartbeat_r *r)
{
    const struct garbage *c = m->garbage;
    const struct part *p = c->row_count ? map_get(&c->parts, heard->target) : NULL;
    r->delete_batch = heard->deleted_batch;
    if (!p || heard->deleted_batch == c->batch)
        return;
    r->delete_batch = c->batch;
    r->deletes = (struct wire_list){.count = p->count, .items = p->chunks};
}
