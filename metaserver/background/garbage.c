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
    SCAN_ROWS = 65536, /* rows that are looked at for one window */
};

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

/* True if deletes may be sent to the shard now; the preface has the reasons. */
static bool is_settled(const struct shard_table *t, const struct shard *s, unsigned layout)
{
    if (layout_is_cold(layout)) /* a member that misses a delete learns it from its inventory */
        return true;
    if (s->move.incoming) /* the incoming target would miss the delete */
        return false;
    for (unsigned slot = 0; slot < layout_copies(layout); slot++) {
        const struct target *target = shard_table_target(t, s->slot[slot].target);
        bool is_up = target && target->state == TARGET_UP;
        if (s->slot[slot].state == SLOT_SYNCING || (s->slot[slot].state == SLOT_INSYNC && !is_up))
            return false;
    }
    return true;
}

/* `s` is NULL if the row has nothing to delete, as when a restore has left its table out. */
static void add_row(struct garbage *c, const struct fs_garbage *g, uint32_t shard,
                    const struct shard *s)
{
    struct rec_chunk_ref chunk = {.id = g->id, .layout = g->layout, .shard = shard};
    CHECK(c->row_count < WINDOW_ROWS && !c->proposing);
    CHECK(!s || layout_is_cold(g->layout) || !s->move.incoming); /* the slots are all members */
    for (unsigned slot = 0; s && slot < layout_copies(g->layout); slot++)
        add_chunk(c, s->slot[slot].target, &chunk);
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

static void open_window(struct metaserver *m, struct garbage *c)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct fs_garbage g = {.seq = c->scanned};
    struct layout_set given_up = find_given_up(m);
    unsigned looked_at = 0;
    CHECK(c->row_count == 0 && c->parts.count == 0 && !c->proposing);
    CHECK(!fs_config(m->fs, CONFIG_hold_deletes));
    while (c->row_count < WINDOW_ROWS && looked_at < SCAN_ROWS &&
           fs_next_garbage(meta_view(m), g.seq, &g) == 0) {
        looked_at++;
        uint32_t shard = ring_shard_of_chunk(g.id.inode, g.id.index, t->shard_count);
        const struct shard *s = shard_table_shard(t, g.layout, shard);
        /* Never delete the parts that the chunk has now. A restore may have found the chunk in the
         * very code whose delete its backup had queued (E25). */
        if (layout_is_cold(g.layout) && fs_chunk_cold(meta_view(m), &g.id).layout == g.layout)
            s = NULL;
        if (layout_set_has(given_up, g.layout))
            s = NULL;
        if (!s || is_settled(t, s, g.layout))
            add_row(c, &g, shard, s);
    }
    c->scanned = looked_at == SCAN_ROWS ? g.seq : 0; /* resume after rows that must wait */
    /* A target reports only the number of its last finished batch. A reopened window must run
     * again, so no number is used twice. */
    c->term = m->leader_term;
    c->batch = c->term << 32 | ++c->window_count;
}

static bool is_void(const struct metaserver *m, const struct garbage *c)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    for (unsigned i = 0; i < c->row_count; i++) {
        const struct shard *s = shard_table_shard(t, c->places[i].layout, c->places[i].shard);
        if ((s ? s->epoch : 0) != c->places[i].epoch ||
            (s && !is_settled(t, s, c->places[i].layout)))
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
        open_window(m, c);
    if (c->row_count == 0 || !is_window_done(m, c))
        return;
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
