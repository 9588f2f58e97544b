/* The layer between the operations and the key-value store (rows.h). It has three parts:
 * - Keys. Each begins with the byte of its table, and its numbers are big-endian, so that they
 *   sort. rows.tbl lists the tables.
 * - Access to rows. A read in a snapshot is passed to history.c. Each write saves the old row if a
 *   snapshot needs it, is mixed into the *state hash*, by which the metaservers compare their
 *   states, and counts for the size of its export.
 * - The COUNTERS row, which is struct fs_state. It lives in memory during a batch, and is written
 *   once, at the commit. The row has grown with the levels, so its later parts may be missing. */
#include "metaserver/fs/state.h"

#include "common/base/check.h"

#include "common/base/banned.h"

/* Begins the COUNTERS row, so that damage does not pass for a later level. */
enum { STATE_MARK = 0x4d43 };

/* ---- the columns of rows.tbl ---- */

enum { SIZE_none = 0, SIZE_u8 = 1, SIZE_u32 = 4, SIZE_u64 = 8, SIZE_uuid = 16, SIZE_chunk = 16 };
enum { IS_UNSAVED, IS_SAVED };
/* These macros turn the key column of rows.tbl into the size of the key in bytes, with the byte of
 * the table. 0 means that the size varies. */
#define NO_KEY                 1
#define ANY_KEY                0
#define KEY(...)               KEY_SIZE(__VA_ARGS__, none, none, none)
#define KEY_SIZE(a, b, c, ...) (1 + SIZE_##a + SIZE_##b + SIZE_##c)

#define TABLE(byte, name, key, history, dump, check, restore)                           \
    static_assert(byte <= TABLE_INODES, "the inodes must stay the last table");         \
    static_assert(!IS_##history || (key >= OWNER_PREFIX && 1 + key + 8 <= ROW_KEY_MAX), \
                  "a saved row needs a short key of fixed size that begins with an inode");
#include "metaserver/fs/rows.tbl"
#undef TABLE

const struct table_info *table_info(uint8_t byte)
{
    static const struct table_info none = {.key_size = 0};
    switch (byte) { /* so a byte that is used twice does not compile */
#define TABLE(table, name, key, history, dump, check, restore)                          \
    case table: {                                                                       \
        static const struct table_info info = {#name, key, IS_##history, TABLE_##dump}; \
        return &info;                                                                   \
    }
#include "metaserver/fs/rows.tbl"
#undef TABLE
    default:
        return &none;
    }
}

/* ---- keys and rows ---- */

void key_add_u64(struct row_key *k, uint64_t v)
{
    uint64_t big = __builtin_bswap64(v);
    memcpy(k->bytes + k->size, &big, 8);
    k->size += 8;
}

static void key_add_u32(struct row_key *k, uint32_t v)
{
    uint32_t big = __builtin_bswap32(v);
    memcpy(k->bytes + k->size, &big, 4);
    k->size += 4;
}

void key_add(struct row_key *k, struct slice bytes)
{
    CHECK(k->size + bytes.size <= ROW_KEY_MAX);
    memcpy(k->bytes + k->size, bytes.data, bytes.size);
    k->size += bytes.size;
}

struct row_key key_of_slice(struct slice bytes)
{
    struct row_key k = {.size = 0};
    key_add(&k, bytes);
    return k;
}

struct row_key key_of_table(enum table table)
{
    return (struct row_key){.size = 1, .bytes = {(uint8_t)table}};
}

struct row_key key_of_u64(enum table table, uint64_t a)
{
    struct row_key k = key_of_table(table);
    key_add_u64(&k, a);
    return k;
}

struct row_key key_of_pair(enum table table, uint64_t a, uint64_t b)
{
    struct row_key k = key_of_u64(table, a);
    key_add_u64(&k, b);
    return k;
}

struct row_key key_of_chunk(uint64_t inode, uint32_t index)
{
    struct row_key k = key_of_u64(TABLE_CHUNKS, inode);
    key_add_u32(&k, index);
    return k;
}

struct row_key key_of_uuid(enum table table, const struct uuid *uuid)
{
    struct row_key k = key_of_table(table);
    memcpy(k.bytes + k.size, uuid->bytes, UUID_SIZE);
    k.size += UUID_SIZE;
    return k;
}

struct row_key key_of_shard(unsigned layout, uint32_t shard)
{
    struct row_key k = key_of_table(TABLE_SHARDS);
    k.bytes[k.size++] = (uint8_t)layout;
    key_add_u32(&k, shard);
    return k;
}

struct row_key key_of_layout(unsigned layout)
{
    struct row_key k = key_of_table(TABLE_LAYOUTS);
    k.bytes[k.size++] = (uint8_t)layout;
    return k;
}

uint64_t key_u64(struct slice key, size_t at)
{
    uint64_t big;
    if (key.size < at + 8)
        return 0;
    memcpy(&big, key.data + at, 8);
    return __builtin_bswap64(big);
}

int view_fail(struct fs_view *v, int status)
{
    if (status && status != -ERR_NO_ENTRY && v->failure == 0)
        v->failure = status;
    return status;
}

struct fs_view view_beside(const struct fs_view *v)
{
    return (struct fs_view){.kv = v->kv, .state = v->state};
}

int view_rejoin(struct fs_view *v, struct fs_view *beside)
{
    view_drop_cursor(beside);
    return view_fail(v, beside->failure);
}

int row_get_live(struct fs_view *v, struct row_key key, struct slice *ret_value)
{
    return view_fail(v, v->kv->ops->get(v->kv, slice_of(key.bytes, key.size), ret_value));
}

/* -ERR_NO_ENTRY if the key that was found no longer begins with the wanted prefix. */
static int check_prefix_of(struct row_key *key, size_t prefix_size, struct slice found)
{
    if (found.size < prefix_size || memcmp(found.data, key->bytes, prefix_size) != 0)
        return -ERR_NO_ENTRY;
    return 0;
}

int row_seek_live(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
                  struct slice *ret_value)
{
    int status = v->cursor ? 0 : v->kv->ops->cursor_open(v->kv, &v->cursor);
    if (status == 0)
        status = v->cursor->ops->seek(v->cursor, slice_of(key.bytes, key.size), ret_key, ret_value);
    return status ? view_fail(v, status) : check_prefix_of(&key, prefix_size, *ret_key);
}

static bool is_in_history(const struct fs_view *v, const struct row_key *key)
{
    return v->as_of != 0 && table_info(key->bytes[0])->is_saved;
}

int row_get(struct fs_view *v, struct row_key key, struct slice *ret_value)
{
    return is_in_history(v, &key) ? history_get(v, &key, ret_value)
                                  : row_get_live(v, key, ret_value);
}

int row_seek(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
             struct slice *ret_value)
{
    return is_in_history(v, &key) ? history_seek(v, &key, prefix_size, ret_key, ret_value)
                                  : row_seek_live(v, key, prefix_size, ret_key, ret_value);
}

int row_next(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
             struct slice *ret_value)
{
    if (is_in_history(v, &key)) {
        key = v->at;
        /* The next key is above the last one, and above all of its saved versions. */
        key_add_u64(&key, UINT64_MAX);
        return history_seek(v, &key, prefix_size, ret_key, ret_value);
    }
    CHECK(v->cursor != NULL);
    int status = v->cursor->ops->next(v->cursor, ret_key, ret_value);
    return status ? view_fail(v, status) : check_prefix_of(&key, prefix_size, *ret_key);
}

void view_drop_cursor(struct fs_view *v)
{
    if (v->cursor)
        v->cursor->ops->cursor_close(v->cursor);
    v->cursor = NULL;
}

void state_mix(struct fs_state *s, const void *data, size_t size)
{
    uint64_t sum = checksum_crc32((uint32_t)s->hash, data, size);
    s->hash = (s->hash ^ (sum << 17 | size)) * 0x9e3779b97f4a7c15u;
    s->hash ^= s->hash >> 29;
}

void row_put_unsaved(struct fs *fs, struct row_key key, struct slice value)
{
    const struct table_info *table = table_info(key.bytes[0]);
    CHECK(fs->in_batch);
    CHECK(table->name && (table->key_size == 0 || table->key_size == key.size));
    state_mix(&fs->state, key.bytes, key.size);
    state_mix(&fs->state, value.data, value.size);
    fs->batch_weight += 1 + value.size / 4096;
    struct export_change growth = export_usage_of_row(fs, &key, &value);
    view_fail(&fs->writer, fs->kv->ops->put(fs->kv, slice_of(key.bytes, key.size), value));
    export_usage_add(fs, growth);
    history_changed(fs, &key, false);
}

void row_put(struct fs *fs, struct row_key key, struct slice value)
{
    history_keep(fs, &key);
    row_put_unsaved(fs, key, value);
}

void row_remove(struct fs *fs, struct row_key key)
{
    CHECK(fs->in_batch);
    history_keep(fs, &key);
    state_mix(&fs->state, key.bytes, key.size);
    fs->batch_weight++;
    struct export_change growth = export_usage_of_row(fs, &key, NULL);
    view_fail(&fs->writer, fs->kv->ops->remove(fs->kv, slice_of(key.bytes, key.size)));
    export_usage_add(fs, growth);
    history_changed(fs, &key, true);
}

/* ---- the COUNTERS row ---- */

static bool get_hashes(struct wire_in *in, struct fs_state *s)
{
    for (unsigned i = 0; i < FS_HASHES_KEPT; i++)
        if (!get_u64(in, &s->hashes[i].index) || !get_u64(in, &s->hashes[i].hash))
            return false;
    return get_u64(in, &s->hash_count);
}

static bool get_layout_state(struct wire_in *in, struct layout_state *c)
{
    return get_u64(in, &c->count) && get_u64(in, &c->wanted_index) && get_u64(in, &c->unformed);
}

static void put_layout_state(struct bytes *out, const struct layout_state *c)
{
    put_u64(out, c->count);
    put_u64(out, c->wanted_index);
    put_u64(out, c->unformed);
}

static bool get_default_class(struct wire_in *in, struct fs_state *s)
{
    LAYOUT_EACH_OF(CLASS_DEFAULT, layout)
        if (!get_layout_state(in, &s->by_layout[table_index(layout)]))
            return false;
    return true;
}

static bool get_trash(struct wire_in *in, struct trash_state *t)
{
    return get_u64(in, &t->last_row) && get_u64(in, &t->names) && get_u64(in, &t->files) &&
           get_u64(in, &t->directories) && get_u64(in, &t->bytes) && get_i64(in, &t->early_ns);
}

static void put_trash(struct bytes *out, const struct trash_state *t)
{
    put_u64(out, t->last_row);
    put_u64(out, t->names);
    put_u64(out, t->files);
    put_u64(out, t->directories);
    put_u64(out, t->bytes);
    put_i64(out, t->early_ns);
}

static bool get_history(struct wire_in *in, struct fs_state *s)
{
    struct history_state *h = &s->history;
    return get_u16(in, &h->client_level) && get_u32(in, &h->snapshot_count) &&
           get_u64(in, &h->epoch) && get_u64(in, &h->lanes) && get_u64(in, &h->prefixes) &&
           get_u64(in, &h->held_bytes) && get_u64(in, &s->trash.shared_bytes) &&
           get_u64(in, &h->flushed) && get_u8(in, &h->is_guarded);
}

static void put_history(struct bytes *out, const struct fs_state *s)
{
    put_u16(out, s->history.client_level);
    put_u32(out, s->history.snapshot_count);
    put_u64(out, s->history.epoch);
    put_u64(out, s->history.lanes);
    put_u64(out, s->history.prefixes);
    put_u64(out, s->history.held_bytes);
    put_u64(out, s->trash.shared_bytes);
    put_u64(out, s->history.flushed);
    put_u8(out, s->history.is_guarded);
}

static bool get_owners_and_audit(struct wire_in *in, struct fs_state *s)
{
    struct audit_state *a = &s->audit;
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        if (!get_u64(in, &s->one_replica_dirs[i]))
            return false;
    return get_u64(in, &s->counted_below) && get_u32(in, &s->owner_limit_count) &&
           get_u64(in, &a->first) && get_u64(in, &a->next) && get_u64(in, &a->bytes) &&
           get_u64(in, &a->cap);
}

static void put_owners_and_audit(struct bytes *out, const struct fs_state *s)
{
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        put_u64(out, s->one_replica_dirs[i]);
    put_u64(out, s->counted_below);
    put_u32(out, s->owner_limit_count);
    put_u64(out, s->audit.first);
    put_u64(out, s->audit.next);
    put_u64(out, s->audit.bytes);
    put_u64(out, s->audit.cap);
}

/* The end of the row: the trash of each further class of disks, and the use of each layout that is
 * cold or in such a class. It is left out until one of those layouts is used. */
static bool get_classes(struct wire_in *in, struct fs_state *s)
{
    for (unsigned i = CLASS_DEFAULT + 1; in->at != in->end && i < CLASS_COUNT; i++)
        if (!get_u64(in, &s->trash.class_bytes[i]))
            return false;
    for (uint8_t layout; in->at != in->end;)
        if (!get_u8(in, &layout) || !layout_is_table(layout) ||
            !get_layout_state(in, &s->by_layout[table_index(layout)]))
            return false;
    return true;
}

static void put_classes(struct bytes *out, const struct fs_state *s)
{
    bool is_first = true;
    TABLE_EACH(layout) {
        const struct layout_state *c = &s->by_layout[table_index(layout)];
        if (layout <= COPIES_MAX || !(c->count || c->wanted_index || c->unformed))
            continue;
        for (unsigned i = CLASS_DEFAULT + 1; is_first && i < CLASS_COUNT; i++)
            put_u64(out, s->trash.class_bytes[i]);
        is_first = false;
        put_u8(out, layout);
        put_layout_state(out, c);
    }
}

static bool get_state(struct wire_in *in, struct fs_state *s)
{
    return get_u64(in, &s->applied_index) && get_u64(in, &s->applied_term) &&
           get_uuid(in, &s->cluster) && get_u8(in, &s->layout) && get_u32(in, &s->shard_count) &&
           get_u32(in, &s->initial_targets) && get_u64(in, &s->table_version) &&
           get_u64(in, &s->inode_next) && get_u32(in, &s->export_next) &&
           get_u64(in, &s->session_next) && get_u64(in, &s->garbage_next) &&
           get_u64(in, &s->file_count) && get_u64(in, &s->directory_count) &&
           get_u64(in, &s->file_bytes) && get_u64(in, &s->garbage_count) &&
           get_u64(in, &s->orphan_count) && get_u32(in, &s->session_count) &&
           get_u64(in, &s->expired_index) && get_u64(in, &s->hash) && get_hashes(in, s) &&
           get_u32(in, &s->target_next) && get_default_class(in, s) &&
           (s->level == 0 || (get_trash(in, &s->trash) && get_history(in, s) &&
                              get_owners_and_audit(in, s) && get_classes(in, s))) &&
           in->at == in->end;
}

/* -ERR_VERSION if this program cannot continue the state in the COUNTERS row; `why` may be NULL. */
static int unpack_or_explain(struct slice value, struct fs_state *ret, struct err_text *why)
{
    uint16_t mark;
    struct fs_state s = {0};
    struct wire_in in = wire_in_of(value);
    if (!get_u16(&in, &mark) || mark != STATE_MARK || !get_u16(&in, &s.level))
        return -ERR_CORRUPT;
    if (program_runs_at(&this_program, s.level, why) != 0)
        return -ERR_VERSION;
    if (!get_state(&in, &s) || s.session_next == 0) /* a page may have lost its end to zeros */
        return -ERR_CORRUPT;
    if (s.layout != 0 && !layout_is_valid(s.layout))
        return -ERR_CORRUPT;
    if (s.level != 0 &&
        program_runs_at_client_level(&this_program, s.history.client_level, why) != 0)
        return -ERR_VERSION;
    *ret = s;
    return 0;
}

int state_unpack(struct slice value, struct fs_state *ret)
{
    return unpack_or_explain(value, ret, NULL);
}

bool state_is_outdated(struct slice value)
{
    struct fs_state state;
    return state_unpack(value, &state) == -ERR_VERSION &&
           load_u16(value.data + 2) <= this_program.level_max;
}

void fs_explain_version(struct kv *kv, struct err_text *why)
{
    struct fs_view v = {0};
    struct fs_state state;
    struct slice value;
    (void)err_set(ERR_VERSION, why, "the metadata was written by an incompatible release");
    if (kv->ops->read_begin(kv, &v.kv) != 0)
        return;
    if (row_get(&v, key_of_table(TABLE_COUNTERS), &value) == 0)
        (void)unpack_or_explain(value, &state, why);
    v.kv->ops->read_end(v.kv);
}

bool fs_is_outdated(struct kv *kv)
{
    struct fs_view v = {0};
    struct slice value;
    if (kv->ops->read_begin(kv, &v.kv) != 0)
        return false;
    bool is_outdated =
        row_get(&v, key_of_table(TABLE_COUNTERS), &value) == 0 && state_is_outdated(value);
    v.kv->ops->read_end(v.kv);
    return is_outdated;
}

int state_read(struct fs_view *v, struct fs_state *ret)
{
    struct slice value;
    if (v->state) {
        *ret = *v->state;
        return 0;
    }
    int status = row_get(v, key_of_table(TABLE_COUNTERS), &value);
    if (status == 0)
        status = state_unpack(value, ret);
    return status ? status : layouts_read(v, &ret->layouts_used);
}

void state_write(struct fs *fs)
{
    const struct fs_state *s = &fs->state;
    struct bytes out = {0};
    put_u16(&out, STATE_MARK);
    put_u16(&out, s->level);
    put_u64(&out, s->applied_index);
    put_u64(&out, s->applied_term);
    put_uuid(&out, s->cluster);
    put_u8(&out, s->layout);
    put_u32(&out, s->shard_count);
    put_u32(&out, s->initial_targets);
    put_u64(&out, s->table_version);
    put_u64(&out, s->inode_next);
    put_u32(&out, s->export_next);
    put_u64(&out, s->session_next);
    put_u64(&out, s->garbage_next);
    put_u64(&out, s->file_count);
    put_u64(&out, s->directory_count);
    put_u64(&out, s->file_bytes);
    put_u64(&out, s->garbage_count);
    put_u64(&out, s->orphan_count);
    put_u32(&out, s->session_count);
    put_u64(&out, s->expired_index);
    put_u64(&out, s->hash);
    for (unsigned i = 0; i < FS_HASHES_KEPT; i++) {
        put_u64(&out, s->hashes[i].index);
        put_u64(&out, s->hashes[i].hash);
    }
    put_u64(&out, s->hash_count);
    put_u32(&out, s->target_next);
    LAYOUT_EACH_OF(CLASS_DEFAULT, layout)
        put_layout_state(&out, &s->by_layout[table_index(layout)]);
    if (s->level != 0) { /* before cluster_init the row ends here */
        put_trash(&out, &s->trash);
        put_history(&out, s);
        put_owners_and_audit(&out, s);
        put_classes(&out, s);
    }
    /* Not through row_put: the hash must not depend on where a replica's batches end. */
    struct row_key key = key_of_table(TABLE_COUNTERS);
    view_fail(&fs->writer,
              fs->kv->ops->put(fs->kv, slice_of(key.bytes, key.size), bytes_slice(&out)));
    bytes_release(&out);
}
