/* The shard table as bytes: what servers send and what the database keeps.
 *
 * A packed shard has these parts:
 *   1. For each slot, its target, and one byte with its state and marks.
 *   2. The move, if there is one.
 *   3. forgot_epoch, if it is not 0.
 *   4. Only in a row of the database, and only if it is not empty: the *past*. It has the sizes of
 *      the move, and for each slot its former target and the epoch in which it was last in sync.
 * No flag says which parts are present: each combination has another total size.
 *
 * shard_table_encode makes a reply with what has changed since the asker's version, and
 * shard_table_update applies it. The update validates the whole reply first, so that a bad one
 * changes nothing. A table that was given up is *gone*. The reply lists the layouts up to
 * COPIES_MAX in the bits of `gone`, and the others in `gone_layouts`. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/shard_private.h"
#include "common/wire/frame.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

/* slot.is_intact is stored as the highest bit of the epoch in the past of a slot. */
enum { ROW_INTACT = 0x80 };

/* The whole table must fit into one reply. These are the largest sizes of its records in
 * messages.tbl. */
enum {
    TARGET_ROW = 4 + 16 + 3 * (2 + TARGET_TEXT_MAX) + 1 + 8 + 4 + 1 + 1 + 1 + 1,
    SHARD_ROW = 1 + 4 + 8 + 4 + MOVE_PACKED_SIZE + FORGOT_PACKED_SIZE + 1, /* and its slots */
    SLOTS_OF_ALL = COPIES_MAX * (COPIES_MAX + 1) / 2,
    ANSWER_REST = 64 + TABLE_COUNT,
    ANSWER_MAX = TARGET_COUNT_MAX * TARGET_ROW +
                 SHARD_COUNT_MAX * (COPIES_MAX * SHARD_ROW + SLOTS_OF_ALL * SLOT_PACKED_SIZE) +
                 ANSWER_REST,
};
static_assert((int)ANSWER_MAX <= (int)FRAME_BODY_MAX, "the tables of one class must fit a frame");

bool shard_table_fits(const struct shard_table *t, struct layout_set layouts)
{
    size_t size = TARGET_COUNT_MAX * TARGET_ROW + ANSWER_REST;
    TABLE_EACH(layout)
        if (layout_set_has(layouts, layout))
            size += (size_t)t->shard_count * (SHARD_ROW + layout_copies(layout) * SLOT_PACKED_SIZE);
    return size <= ANSWER_MAX;
}

size_t shard_pack_slots(const struct shard *s, unsigned layout, uint8_t ret_bytes[SLOTS_PACKED_MAX])
{
    uint8_t *at = ret_bytes;
    for (unsigned i = 0; i < layout_copies(layout); i++, at += SLOT_PACKED_SIZE) {
        store_u32(at, s->slot[i].target);
        at[4] = (uint8_t)(s->slot[i].state | s->slot[i].marks);
    }
    if (s->move.incoming != 0 || s->move.outgoing != 0) {
        store_u32(at, s->move.incoming);
        store_u32(at + 4, s->move.outgoing);
        at[8] = (uint8_t)s->move.state;
        at += MOVE_PACKED_SIZE;
    }
    if (s->forgot_epoch != 0) {
        store_u64(at, s->forgot_epoch);
        at += FORGOT_PACKED_SIZE;
    }
    return (size_t)(at - ret_bytes);
}

/* The size tells which of the two parts behind the slots are there. */
static bool has_parts(size_t size, bool *ret_move, bool *ret_forgot)
{
    *ret_move = size == MOVE_PACKED_SIZE || size == MOVE_PACKED_SIZE + FORGOT_PACKED_SIZE;
    *ret_forgot = size == FORGOT_PACKED_SIZE || size == MOVE_PACKED_SIZE + FORGOT_PACKED_SIZE;
    return size == 0 || *ret_move || *ret_forgot;
}

int shard_unpack_slots(struct slice bytes, unsigned layout, struct shard *ret_shard)
{
    size_t slots_size = (size_t)layout_copies(layout) * SLOT_PACKED_SIZE;
    bool has_move, has_forgot;
    if (!layout_is_table(layout) || bytes.size < slots_size ||
        !has_parts(bytes.size - slots_size, &has_move, &has_forgot))
        return -ERR_PROTOCOL;
    struct shard s = *ret_shard;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        uint8_t marks = bytes.data[i * SLOT_PACKED_SIZE + 4] & SLOT_MARKS;
        uint8_t state = bytes.data[i * SLOT_PACKED_SIZE + 4] ^ marks;
        if (state > SLOT_LEAVING)
            return -ERR_PROTOCOL;
        s.slot[i] = (struct slot){.target = load_u32(bytes.data + i * SLOT_PACKED_SIZE),
                                  .state = (enum slot_state)state,
                                  .marks = marks};
    }
    s.move = (struct shard_move){0};
    s.forgot_epoch = has_forgot ? load_u64(bytes.data + bytes.size - FORGOT_PACKED_SIZE) : 0;
    if (has_move) {
        const uint8_t *at = bytes.data + slots_size;
        if (at[8] > SLOT_INSYNC)
            return -ERR_PROTOCOL;
        s.move = (struct shard_move){.incoming = load_u32(at),
                                     .outgoing = load_u32(at + 4),
                                     .state = (enum slot_state)at[8]};
    }
    *ret_shard = s;
    return 0;
}

static size_t past_size(unsigned layout)
{
    return MOVE_SIZES_SIZE + (size_t)layout_copies(layout) * SLOT_PAST_SIZE;
}

size_t shard_pack_row(const struct shard *s, unsigned layout, uint8_t ret_bytes[SHARD_ROW_MAX])
{
    size_t size = shard_pack_slots(s, layout, ret_bytes);
    uint8_t *at = ret_bytes + size;
    bool any = s->move.chunks || s->move.bytes;
    store_u64(at, s->move.chunks);
    store_u64(at + 8, s->move.bytes);
    at += MOVE_SIZES_SIZE;
    for (unsigned i = 0; i < layout_copies(layout); i++, at += SLOT_PAST_SIZE) {
        const struct slot *slot = &s->slot[i];
        store_u32(at, slot->instead_of);
        store_u64(at + 4, slot->instead_of ? slot->left_epoch : slot->held_epoch);
        at[SLOT_PAST_SIZE - 1] |= slot->is_intact ? ROW_INTACT : 0;
        any = any || slot->instead_of || slot->held_epoch;
    }
    return any ? size + past_size(layout) : size;
}

/* The size says whether the row has a past. */
int shard_unpack_row(struct slice bytes, unsigned layout, struct shard *ret_shard)
{
    size_t slots_size = (size_t)layout_copies(layout) * SLOT_PACKED_SIZE, past = past_size(layout);
    bool has_move, has_forgot,
        has_past = bytes.size >= slots_size + past &&
                   has_parts(bytes.size - slots_size - past, &has_move, &has_forgot);
    struct slice slots = slice_of(bytes.data, has_past ? bytes.size - past : bytes.size);
    struct shard s = *ret_shard;
    int status = shard_unpack_slots(slots, layout, &s);
    if (status)
        return status;
    const uint8_t *at = bytes.data + slots.size;
    if (has_past) {
        s.move.chunks = load_u64(at);
        s.move.bytes = load_u64(at + 8);
        at += MOVE_SIZES_SIZE;
    }
    for (unsigned i = 0; has_past && i < layout_copies(layout); i++, at += SLOT_PAST_SIZE) {
        struct slot *slot = &s.slot[i];
        slot->instead_of = load_u32(at);
        *(slot->instead_of ? &slot->left_epoch : &slot->held_epoch) = load_u64(at + 4) & INT64_MAX;
        slot->is_intact = (at[SLOT_PAST_SIZE - 1] & ROW_INTACT) != 0;
    }
    *ret_shard = s;
    return 0;
}

static struct slice text_slice(const char *text)
{
    return slice_str(text);
}

void shard_table_encode(const struct shard_table *t, uint64_t since, struct bytes *out)
{
    size_t shard_total = 0;
    TABLE_EACH(layout)
        SHARD_EACH_CHANGED(n, t, layout, since)
            shard_total++;
    struct rec_target_info *targets = calloc(t->target_count + 1, sizeof *targets);
    struct rec_shard_slots *shards = calloc(shard_total + 1, sizeof *shards);
    uint8_t(*packed)[SLOTS_PACKED_MAX] = calloc(shard_total + 1, sizeof *packed);
    CHECK(targets != NULL && shards != NULL && packed != NULL);
    bool is_partial = since != 0 && since >= t->known_since;
    uint32_t target_count = 0;
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target *target = &t->targets[i];
        if (is_partial && target->changed_version <= since)
            continue;
        targets[target_count++] = (struct rec_target_info){
            .target = target->id,
            .uuid = target->uuid,
            .name = text_slice(target->name),
            .address = text_slice(target->address),
            .host = text_slice(target->host),
            .state = (uint8_t)target->state,
            .incarnation = target->incarnation,
            .weight = target->weight,
            .admin = (uint8_t)target->admin,
            .aside = target->aside,
            .disk_class = target->disk_class,
        };
    }
    uint32_t count = 0;
    uint8_t gone = 0, gone_layouts[TABLE_COUNT];
    size_t gone_count = 0;
    TABLE_EACH(layout) {
        if (shard_table_is_gone(t, layout) && layout <= COPIES_MAX)
            gone |= (uint8_t)(1u << layout);
        else if (shard_table_is_gone(t, layout))
            gone_layouts[gone_count++] = layout;
        SHARD_EACH_CHANGED(i, t, layout, since) {
            const struct shard *s = &t->shards[layout][i];
            if (s->epoch == 0)
                continue;
            size_t size = shard_pack_slots(s, layout, packed[count]);
            shards[count] = (struct rec_shard_slots){
                .layout = (uint8_t)layout,
                .shard = i,
                .epoch = s->epoch,
                .slots = slice_of(packed[count], size),
            };
            count++;
        }
    }
    struct msg_shard_table_r m = {
        .version = t->version,
        .shard_count = t->shard_count,
        .targets = {.count = target_count, .items = targets},
        .shards = {.count = count, .items = shards},
        .gone = gone,
        .gone_layouts = slice_of(gone_layouts, gone_count),
        .is_partial = is_partial,
    };
    encode_shard_table_r(out, &m);
    free(targets);
    free(shards);
    free(packed);
}

int shard_table_put_target(struct shard_table *t, const struct target *target)
{
    unsigned at = t->target_count; /* targets mostly arrive in ascending order */
    while (at > 0 && t->targets[at - 1].id >= target->id)
        at--;
    if (at < t->target_count && t->targets[at].id == target->id) {
        t->targets[at] = *target;
        return 0;
    }
    if (t->target_count == TARGET_COUNT_MAX)
        return -ERR_LIMIT;
    if (t->target_count == t->target_capacity) {
        t->target_capacity = t->target_capacity ? t->target_capacity * 2 : 16;
        t->targets = xrealloc(t->targets, t->target_capacity * sizeof *t->targets);
    }
    memmove(&t->targets[at + 1], &t->targets[at], (t->target_count - at) * sizeof *t->targets);
    t->targets[at] = *target;
    t->target_count++;
    return 0;
}

int shard_table_put_shard(struct shard_table *t, unsigned layout, uint32_t shard,
                          const struct shard *s)
{
    if (!layout_is_table(layout) || shard >= t->shard_count)
        return -ERR_PROTOCOL;
    if (!t->shards[layout]) {
        t->shards[layout] = xcalloc(t->shard_count, sizeof **t->shards);
    }
    t->shards[layout][shard] = *s;
    shard_set_version(t, &t->shards[layout][shard], layout, s->changed_version);
    return 0;
}

static int take_text(char ret[TARGET_TEXT_MAX], struct slice text)
{
    if (text.size >= TARGET_TEXT_MAX || (text.size && memchr(text.data, 0, text.size)))
        return -ERR_PROTOCOL;
    memset(ret, 0, TARGET_TEXT_MAX);
    if (text.size)
        memcpy(ret, text.data, text.size);
    return 0;
}

static int take_target(struct shard_table *t, const struct rec_target_info *info)
{
    struct target target = {.id = info->target,
                            .uuid = info->uuid,
                            .incarnation = info->incarnation,
                            .weight = info->weight,
                            .admin = (enum target_admin)info->admin,
                            .aside = info->aside != 0,
                            .disk_class = info->disk_class};
    if (info->target == 0 || info->disk_class >= CLASS_COUNT || info->admin > TARGET_MAINTENANCE ||
        info->state < TARGET_UP || info->state > TARGET_FAILED ||
        take_text(target.name, info->name) != 0 || take_text(target.address, info->address) != 0 ||
        take_text(target.host, info->host) != 0)
        return -ERR_PROTOCOL;
    target.state = (enum target_state)info->state;
    return shard_table_put_target(t, &target);
}

/* `leaving` is the number of LEAVING slots. There must be one exactly while the incoming target of
 * a move is in sync. */
static bool move_is_sane(const struct shard_table *t, const struct shard *s, unsigned layout,
                         unsigned leaving)
{
    bool has_slot = false;
    if (s->move.incoming == 0)
        return leaving == 0;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        if (s->slot[i].target == s->move.incoming)
            return false;
        has_slot = has_slot || s->slot[i].target == s->move.outgoing;
    }
    return has_slot && s->move.state != SLOT_OFFLINE &&
           leaving == (s->move.state == SLOT_INSYNC ? 1u : 0u) &&
           shard_table_target(t, s->move.incoming);
}

/* Decodes and validates one row. shard_table_update validates all rows before it applies any. */
static int read_shard(const struct shard_table *t, const struct rec_shard_slots *row,
                      struct shard *ret_shard)
{
    unsigned in_sync = 0, leaving = 0;
    int status = shard_unpack_slots(row->slots, row->layout, ret_shard);
    if (status != 0 || row->epoch == 0 || row->shard >= t->shard_count)
        return -ERR_PROTOCOL;
    for (unsigned i = 0; i < layout_copies(row->layout); i++) {
        if (!shard_table_target(t, ret_shard->slot[i].target))
            return -ERR_PROTOCOL;
        for (unsigned j = 0; j < i; j++)
            if (ret_shard->slot[i].target == ret_shard->slot[j].target)
                return -ERR_PROTOCOL;
        in_sync += ret_shard->slot[i].state == SLOT_INSYNC;
        leaving += ret_shard->slot[i].state == SLOT_LEAVING;
    }
    bool has_source = in_sync + leaving > 0 || layout_is_cold(row->layout);
    return has_source && move_is_sane(t, ret_shard, row->layout, leaving) ? 0 : -ERR_PROTOCOL;
}

static int take_shard(struct shard_table *t, const struct rec_shard_slots *row, uint64_t version)
{
    struct shard s = {.epoch = row->epoch, .changed_version = version};
    const struct shard *old = shard_table_shard(t, row->layout, row->shard);
    int status = read_shard(t, row, &s);
    /* Skip a row that is not newer. A cold shard also changes within an epoch, so for it an equal
     * epoch counts as newer. */
    if (status != 0 || (old && old->epoch >= row->epoch + layout_is_cold(row->layout)))
        return status;
    return shard_table_put_shard(t, row->layout, row->shard, &s);
}

/* Builds a table without shards, which has the targets of `t`, updated by those of the reply. */
static int read_targets(const struct shard_table *t, const struct msg_shard_table_r *m,
                        struct shard_table *ret_targets)
{
    struct slice cursor = m->targets.raw;
    struct rec_target_info info;
    int status = 0;
    shard_table_init(ret_targets, m->shard_count);
    for (unsigned i = 0; status == 0 && i < t->target_count; i++)
        status = shard_table_put_target(ret_targets, &t->targets[i]);
    while (status == 0 && rec_target_info_next(&cursor, &info))
        status = take_target(ret_targets, &info);
    return status;
}

/* Drops the targets that a complete reply does not list, unless a shard still has them. */
static void drop_removed(struct shard_table *t, const struct msg_shard_table_r *m)
{
    for (unsigned i = t->target_count; i-- > 0 && t->target_count > m->targets.count;) {
        struct slice cursor = m->targets.raw;
        struct rec_target_info info;
        bool is_named = false;
        while (!is_named && rec_target_info_next(&cursor, &info))
            is_named = info.target == t->targets[i].id;
        if (!is_named && !shard_table_holds(t, &t->targets[i].id, 1))
            shard_table_drop(t, t->targets[i].id);
    }
}

bool shard_table_says_gone(const struct msg_shard_table_r *m, uint8_t layout)
{
    if (layout <= COPIES_MAX)
        return (m->gone & 1u << layout) != 0;
    return m->gone_layouts.size > 0 && memchr(m->gone_layouts.data, layout, m->gone_layouts.size);
}

static void drop_gone(struct shard_table *t, const struct msg_shard_table_r *m)
{
    TABLE_EACH(layout) {
        if (!shard_table_says_gone(m, layout))
            continue;
        free(t->shards[layout]);
        t->shards[layout] = NULL;
        t->unformed[layout] = m->version;
    }
}

int shard_table_update(struct shard_table *t, const struct msg_shard_table_r *m)
{
    if (m->version < t->version)
        return 0;
    if (m->shard_count > SHARD_COUNT_MAX || (m->shard_count & (m->shard_count - 1)) != 0)
        return -ERR_PROTOCOL;
    struct shard_table next;
    struct slice cursor = m->shards.raw;
    struct rec_shard_slots row;
    struct shard unused = {0};
    int status = read_targets(t, m, &next);
    while (status == 0 && rec_shard_slots_next(&cursor, &row))
        status = read_shard(&next, &row, &unused);
    if (status != 0) {
        shard_table_release(&next);
        return status;
    }
    TABLE_EACH(layout) {
        if (t->shard_count != m->shard_count)
            break;
        next.shards[layout] = t->shards[layout];
        t->shards[layout] = NULL;
    }
    memcpy(next.group_versions, t->group_versions, sizeof next.group_versions);
    shard_table_release(t);
    *t = next;
    drop_gone(t, m);
    cursor = m->shards.raw;
    while (status == 0 && rec_shard_slots_next(&cursor, &row))
        status = take_shard(t, &row, m->version);
    CHECK(status == 0);
    if (!m->is_partial)
        drop_removed(t, m);
    t->version = t->known_since = m->version;
    return 0;
}
