/* Writes the whole state as a stream of bytes, and loads it back into an empty store. This is the
 * content of a checkpoint. The log position, the sessions and Raft's configuration are in one
 * piece, so that no entry is skipped or applied twice after a load (R11).
 *
 *   header  "CRNS", u16 version, u64 index, u64 term, blob config
 *   row     u8 key size (not 0), u32 value size, key, value      ascending keys
 *   end     u8 0, u64 number of rows
 *
 * All numbers are little-endian. The caller adds blocks, CRCs and compression.
 *
 * A load takes the stream in pieces of any size, and commits many transactions. It holds the
 * COUNTERS row back until the end, so a store without that row is known to be incomplete. */
#include "metaserver/fs/state.h"

#include <stdlib.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    SNAPSHOT_VERSION = 1,
    SNAPSHOT_MAGIC = 0x534e5243,
    HEADER_FIXED_SIZE = 4 + 2 + 8 + 8 + 4,
    ROW_FIXED_SIZE = 5,
    END_SIZE = 9,
    LOAD_BATCH_ROWS = 20000, /* bounds the dirty pages of one transaction */
};

/* ---- writing ---- */

struct fs_stream {
    struct fs_view *view;
    struct kv_cursor *cursor; /* its own: the view stays free for queries */
    struct bytes header;
    uint64_t index, term, row_count;
    uint64_t rows_left; /* that the store has and the stream has not */
    size_t last_size;
    uint8_t last_key[KV_KEY_SIZE_MAX];
    bool started, ended;
};

static bool is_ascending(struct slice before, struct slice key)
{
    size_t size = key.size < before.size ? key.size : before.size;
    int order = size ? memcmp(before.data, key.data, size) : 0;
    return order < 0 || (order == 0 && before.size < key.size);
}

/* Checks the next row. A checkpoint that fs_load_add would refuse must not be written, because the
 * log before it will be trimmed. */
static bool is_next(struct fs_stream *s, struct slice key, struct slice value)
{
    if (s->rows_left == 0 || key.size > KV_KEY_SIZE_MAX || value.size > KV_VALUE_SIZE_MAX ||
        !is_ascending(slice_of(s->last_key, s->last_size), key))
        return false;
    s->rows_left--;
    s->last_size = key.size;
    memcpy(s->last_key, key.data, key.size);
    return true;
}

int fs_stream_begin(struct fs_view *view, struct slice config, struct fs_stream **ret)
{
    struct fs_state state;
    int status = state_read(view, &state);
    if (status)
        return status;
    struct fs_stream *s = xcalloc(1, sizeof *s);
    s->view = view;
    s->index = state.applied_index;
    s->term = state.applied_term;
    s->rows_left = view->kv->ops->row_count(view->kv);
    status = view->kv->ops->cursor_open(view->kv, &s->cursor);
    if (status) {
        free(s);
        return status;
    }
    put_u32(&s->header, SNAPSHOT_MAGIC);
    put_u16(&s->header, SNAPSHOT_VERSION);
    put_u64(&s->header, s->index);
    put_u64(&s->header, s->term);
    put_blob(&s->header, config);
    *ret = s;
    return 0;
}

/* Appends about size_max bytes. Returns 1 if more follows, and 0 at the end. -ERR_CORRUPT: the rows
 * do not ascend, or differ in number from the store's own count. */
int fs_stream_next(struct fs_stream *s, size_t size_max, struct bytes *out)
{
    size_t start = out->size;
    struct slice key, value;
    if (s->ended)
        return 0;
    if (!s->started)
        bytes_append(out, s->header.data, s->header.size);
    do {
        int status = s->started ? s->cursor->ops->next(s->cursor, &key, &value)
                                : s->cursor->ops->seek(s->cursor, slice_of("", 1), &key, &value);
        s->started = true;
        if (status && status != -ERR_NO_ENTRY)
            return status;
        bool is_at_end = status == -ERR_NO_ENTRY;
        if (is_at_end ? s->rows_left > 0 : !is_next(s, key, value))
            return -ERR_CORRUPT;
        if (is_at_end) {
            put_u8(out, 0);
            put_u64(out, s->row_count);
            s->ended = true;
            return 0;
        }
        put_u8(out, (uint8_t)key.size);
        put_u32(out, (uint32_t)value.size);
        bytes_append(out, key.data, key.size);
        bytes_append(out, value.data, value.size);
        s->row_count++;
    } while (out->size - start < size_max);
    return 1;
}

void fs_stream_end(struct fs_stream *s)
{
    if (!s)
        return;
    s->cursor->ops->cursor_close(s->cursor);
    bytes_release(&s->header);
    free(s);
}

void fs_stream_position(const struct fs_stream *s, uint64_t *ret_index, uint64_t *ret_term)
{
    *ret_index = s->index;
    *ret_term = s->term;
}

/* ---- loading ---- */

struct fs_load {
    struct kv *kv;
    int (*take)(struct fs_load *l, struct slice key, struct slice value);
    struct bytes pending; /* what does not make a whole header or row yet */
    struct bytes config, last_key, state_row;
    uint64_t row_count;
    unsigned batch_rows;
    bool writing, has_header, ended;
    int failure;
};

static int begin_writing(struct fs_load *l)
{
    struct kv_view *writer;
    int status = l->kv->ops->begin(l->kv, &writer);
    l->writing = status == 0;
    return status;
}

static int commit_writing(struct fs_load *l)
{
    l->writing = false;
    l->batch_rows = 0;
    return l->kv->ops->commit(l->kv);
}

static int put_row(struct fs_load *l, struct slice key, struct slice value)
{
    if (!is_ascending(bytes_slice(&l->last_key), key))
        return -ERR_CORRUPT;
    bytes_clear(&l->last_key);
    bytes_append(&l->last_key, key.data, key.size);
    l->row_count++;
    /* The counters are written last, so their absence marks a torn load. */
    if (key.size == 1 && key.data[0] == TABLE_COUNTERS) {
        bytes_append(&l->state_row, value.data, value.size);
        return 0;
    }
    int status = l->writing ? 0 : begin_writing(l);
    if (status == 0)
        status = l->kv->ops->put(l->kv, key, value);
    if (status == 0 && ++l->batch_rows >= LOAD_BATCH_ROWS)
        status = commit_writing(l);
    return status;
}

static int probe_row(struct fs_load *, struct slice key, struct slice value)
{
    if (key.size != 1 || key.data[0] != TABLE_COUNTERS)
        return 0;
    return state_is_outdated(value) ? -ERR_VERSION : -ERR_CANCELLED;
}

struct fs_load *fs_load_begin_probe(void)
{
    struct fs_load *l = xcalloc(1, sizeof *l);
    l->take = probe_row;
    return l;
}

/* -ERR_NOT_EMPTY_STATE unless the store is empty. */
int fs_load_begin(struct kv *kv, struct fs_load **ret)
{
    struct kv_view *view;
    struct kv_cursor *cursor;
    struct slice key, value;
    int status = kv->ops->read_begin(kv, &view);
    if (status)
        return status;
    status = kv->ops->cursor_open(view, &cursor);
    if (status == 0) {
        status = cursor->ops->seek(cursor, slice_of("", 1), &key, &value);
        cursor->ops->cursor_close(cursor);
    }
    kv->ops->read_end(view);
    if (status != -ERR_NO_ENTRY)
        return status ? status : -ERR_NOT_EMPTY_STATE;
    struct fs_load *l = xcalloc(1, sizeof *l);
    l->kv = kv;
    l->take = put_row;
    *ret = l;
    return 0;
}

/* Each parser: bytes used, 0 = needs more, negative = error. */
static int64_t parse_header(struct slice in, struct slice *ret_config)
{
    if (in.size < HEADER_FIXED_SIZE)
        return 0;
    if (load_u32(in.data) != SNAPSHOT_MAGIC)
        return -ERR_CORRUPT;
    if (load_u16(in.data + 4) != SNAPSHOT_VERSION)
        return -ERR_VERSION;
    uint32_t config_size = load_u32(in.data + 22);
    if (config_size > BLOB_SIZE_MAX)
        return -ERR_CORRUPT;
    if (in.size - HEADER_FIXED_SIZE < config_size)
        return 0;
    *ret_config = slice_of(in.data + HEADER_FIXED_SIZE, config_size);
    return HEADER_FIXED_SIZE + (int64_t)config_size;
}

static int64_t take_header(struct fs_load *l, struct slice in)
{
    struct slice config;
    int64_t used = parse_header(in, &config);
    if (used <= 0)
        return used;
    bytes_append(&l->config, config.data, config.size);
    l->has_header = true;
    return used;
}

/* Finds the configuration in the first piece of a stream, without loading it. */
int fs_load_peek_config(struct slice piece, struct slice *ret_config)
{
    int64_t used = parse_header(piece, ret_config);
    if (used < 0)
        return (int)used;
    return used > 0 ? 0 : -ERR_CORRUPT;
}

static int64_t take_row(struct fs_load *l, struct slice in)
{
    if (in.size >= 1 && in.data[0] == 0) {
        if (in.size < END_SIZE)
            return 0;
        if (load_u64(in.data + 1) != l->row_count || l->state_row.size == 0)
            return -ERR_CORRUPT;
        l->ended = true;
        return END_SIZE;
    }
    if (in.size < ROW_FIXED_SIZE)
        return 0;
    size_t key_size = in.data[0], value_size = load_u32(in.data + 1);
    if (key_size > KV_KEY_SIZE_MAX || value_size > KV_VALUE_SIZE_MAX)
        return -ERR_CORRUPT;
    if (in.size - ROW_FIXED_SIZE < key_size + value_size)
        return 0;
    int status = l->take(l, slice_of(in.data + ROW_FIXED_SIZE, key_size),
                         slice_of(in.data + ROW_FIXED_SIZE + key_size, value_size));
    return status ? status : (int64_t)(ROW_FIXED_SIZE + key_size + value_size);
}

int fs_load_add(struct fs_load *l, struct slice piece)
{
    if (l->failure)
        return l->failure;
    bytes_append(&l->pending, piece.data, piece.size);
    size_t at = 0;
    int64_t used = 1;
    while (used > 0 && !l->ended) {
        struct slice in = slice_of(l->pending.data + at, l->pending.size - at);
        used = l->has_header ? take_row(l, in) : take_header(l, in);
        if (used > 0)
            at += (size_t)used;
    }
    if (used < 0)
        l->failure = (int)used;
    else if (l->ended && at != l->pending.size)
        l->failure = -ERR_CORRUPT;
    l->pending.size -= at;
    if (l->pending.size)
        memmove(l->pending.data, l->pending.data + at, l->pending.size);
    return l->failure;
}

static int finish(struct fs_load *l)
{
    if (l->failure)
        return l->failure;
    if (!l->ended)
        return -ERR_CORRUPT;
    int status = l->writing ? 0 : begin_writing(l);
    if (status == 0)
        status = l->kv->ops->put(l->kv, slice_of(&(uint8_t){TABLE_COUNTERS}, 1),
                                 bytes_slice(&l->state_row));
    return status ? status : commit_writing(l);
}

int fs_load_end(struct fs_load *l, struct bytes *ret_config)
{
    int status = finish(l);
    if (status == 0)
        bytes_append(ret_config, l->config.data, l->config.size);
    if (l->writing)
        l->kv->ops->abort(l->kv);
    bytes_release(&l->pending);
    bytes_release(&l->config);
    bytes_release(&l->last_key);
    bytes_release(&l->state_row);
    free(l);
    return status;
}
