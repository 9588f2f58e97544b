/* The rows of sealed and cold chunks. */
#include "metaserver/fs/cold/cold.h"
#include "metaserver/fs/state.h"

enum { ID_SIZE = 16, SHARD_PREFIX = 6, COLD_LIST_MAX = 4096 };

static void key_add_id(struct row_key *key, const struct chunk_id *id)
{
    key_add_u64(key, id->inode);
    key_add_u64(key, (uint64_t)id->index << 32 | id->generation);
}

static struct chunk_id id_in(struct slice key, size_t at)
{
    uint64_t rest = key_u64(key, at + 8);
    return (struct chunk_id){key_u64(key, at), (uint32_t)(rest >> 32), (uint32_t)rest};
}

static struct row_key key_of_sealed(const struct chunk_id *id)
{
    struct row_key key = key_of_table(TABLE_SEALED);
    key_add_id(&key, id);
    return key;
}

static struct row_key key_in_shard(uint8_t layout, uint32_t shard, const struct chunk_id *id)
{
    struct row_key key = key_of_shard(layout, shard);
    key.bytes[0] = TABLE_COLD;
    key_add_id(&key, id);
    return key;
}

struct row_key key_of_cold(const struct rec_cold_chunk *c, uint32_t shard_count)
{
    return key_in_shard(c->cold.layout, ring_shard_of_chunk(c->id.inode, c->id.index, shard_count),
                        &c->id);
}

/* ---- reading ---- */

int cold_unpack(struct slice key, struct slice value, struct rec_cold_chunk *ret)
{
    struct wire_in in = wire_in_of(value);
    *ret = (struct rec_cold_chunk){.id = id_in(key, 1)};
    bool is_good = value.size == 0 || (get_cold(&in, &ret->cold) && cold_is_valid(&ret->cold) &&
                                       get_u8(&in, &ret->compresses) && in.at == in.end);
    return is_good && key.size == 1 + ID_SIZE ? 0 : -ERR_CORRUPT;
}

static int sealed_get(struct fs_view *v, const struct chunk_id *id, struct rec_cold_chunk *ret)
{
    struct row_key key = key_of_sealed(id);
    struct slice value;
    int status = row_get(v, key, &value);
    return status != 0 ? status : view_fail(v, cold_unpack(key_slice(&key), value, ret));
}

struct rec_cold_chunk fs_cold_row(struct fs_view *v, const struct chunk_id *id)
{
    struct rec_cold_chunk c;
    return sealed_get(v, id, &c) == 0 ? c : (struct rec_cold_chunk){0};
}

struct cold fs_chunk_cold(struct fs_view *v, const struct chunk_id *id)
{
    return fs_cold_row(v, id).cold;
}

bool chunk_is_sealed(struct fs_view *v, const struct chunk_id *id)
{
    struct rec_cold_chunk c;
    return sealed_get(v, id, &c) == 0;
}

bool sealed_any_of(struct fs_view *v, uint64_t inode)
{
    struct slice key, value;
    return row_first_of(v, TABLE_SEALED, inode, &key, &value) != -ERR_NO_ENTRY;
}

/* Also a slot that is not frozen may be cold: its file is due, and a clone of its snapshot has
 * cooled. */
void slot_find_cold(struct fs_view *v, const struct inode *i, struct rec_chunk_slot *slot)
{
    struct chunk_id id = slot_chunk(i->number, slot);
    slot->cold = slot->generation != 0 ? fs_chunk_cold(v, &id) : (struct cold){0};
}

bool fs_has_cold(struct fs_view *v, uint64_t inode)
{
    struct chunk_id id;
    for (uint32_t from = 0; from < FILE_CHUNKS_MAX && fs_next_chunk(v, inode, from, &id) == 0;
         from = id.index + (id.index < UINT32_MAX))
        if (fs_chunk_cold(v, &id).layout != 0)
            return true;
    return false;
}

int query_cold_list(struct query *q, const struct msg_cold_list *m)
{
    struct row_key from = key_in_shard(m->layout, m->shard, &m->after);
    struct msg_cold_list_r r = {.end = 1};
    struct bytes list = {0};
    struct slice key, value;
    key_add(&from, slice_of("", 1)); /* behind `after` */
    int status = row_seek(q->view, from, SHARD_PREFIX, &key, &value);
    for (; status == 0 && r.end; status = row_next(q->view, from, SHARD_PREFIX, &key, &value)) {
        struct chunk_id id = id_in(key, SHARD_PREFIX);
        struct rec_cold_chunk c;
        if (sealed_get(q->view, &id, &c) != 0) {
            status = -ERR_CORRUPT;
            break;
        }
        put_rec_cold_chunk(&list, &c);
        r.end = ++r.chunks.count < COLD_LIST_MAX;
    }
    r.chunks.raw = bytes_slice(&list);
    status = status == -ERR_NO_ENTRY ? 0 : status;
    if (status == 0)
        encode_cold_list_r(q->out, &r);
    bytes_release(&list);
    return status;
}

/* ---- totals ---- */

struct fs_cold_totals fs_cold_totals(struct fs_view *v)
{
    struct fs_cold_totals t = {0};
    struct slice value;
    if (row_get(v, key_of_table(TABLE_COLD_TOTALS), &value) != 0)
        return t;
    struct wire_in in = wire_in_of(value);
    if (!get_u64(&in, &t.chunks) || !get_u64(&in, &t.bytes) || !get_u64(&in, &t.replica_bytes) ||
        !get_u64(&in, &t.part_bytes))
        view_fail(v, -ERR_CORRUPT);
    return t;
}

void cold_totals_add(struct fs_cold_totals *sum, const struct cold *c, int by)
{
    uint64_t times = (uint64_t)(int64_t)by;
    sum->chunks += times;
    sum->bytes += times * c->length;
    sum->replica_bytes += times * c->length * layout_copies(c->warm_layout);
    sum->part_bytes += times * cold_part_bytes(c) * layout_copies(c->layout);
}

/* E20: a cold chunk keeps its table. */
static void count(struct fs *fs, const struct cold *c, int by)
{
    struct fs_cold_totals t = fs_cold_totals(&fs->writer);
    uint8_t row[4 * sizeof(uint64_t)];
    cold_totals_add(&t, c, by);
    store_u64(row, t.chunks);
    store_u64(row + 8, t.bytes);
    store_u64(row + 16, t.replica_bytes);
    store_u64(row + 24, t.part_bytes);
    row_put(fs, key_of_table(TABLE_COLD_TOTALS), slice_of(row, sizeof row));
    layout_count_garbage(fs, c->layout, by);
}

/* ---- changing ---- */

void chunk_seal(struct fs *fs, const struct chunk_id *id)
{
    row_put(fs, key_of_sealed(id), slice_of("", 0));
}

void chunk_make_cold(struct fs *fs, const struct rec_cold_chunk *c)
{
    struct bytes row = {0};
    put_cold(&row, c->cold);
    put_u8(&row, c->compresses);
    row_put(fs, key_of_sealed(&c->id), bytes_slice(&row));
    row_put(fs, key_of_cold(c, fs->state.shard_count), slice_of("", 0));
    count(fs, &c->cold, 1);
    bytes_release(&row);
}

uint8_t chunk_forget_cold(struct fs *fs, const struct chunk_id *id)
{
    struct rec_cold_chunk c;
    if (sealed_get(&fs->writer, id, &c) != 0)
        return 0;
    row_remove(fs, key_of_sealed(id));
    if (c.cold.layout == 0)
        return 0;
    row_remove(fs, key_of_cold(&c, fs->state.shard_count));
    count(fs, &c.cold, -1);
    return c.cold.layout;
}
