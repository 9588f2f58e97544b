/* The entry points of the state machine (fs.h): open, batches, commands and queries.
 *
 * The metaserver applies log entries in *batches*, each of which is one write transaction.
 * fs->state has the counters of the open batch, and fs->committed those of the last commit. If a
 * batch fails, the counters go back, and the caches of the shard table, the jobs and the policy are
 * reloaded.
 *
 * A command takes these steps in `execute`:
 * 1. If it has a session, session_admit checks its sequence number. A repeated request gets its
 *    stored reply, and does not run again.
 * 2. Its function op_NAME runs. ops.tbl generates the dispatch.
 * 3. The changes of the directory sums are written, and the reply is stored for a repeat.
 * The leader runs the same steps with `check_only` before it proposes a command. Nothing is written
 * then.
 *
 * Each changed row and each reply is mixed into the *state hash*. The metaservers compare the
 * hashes of certain log indexes, to find one whose state has diverged (R28). */
#include "metaserver/fs/state.h"
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/snapshots/snapshots.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* ---- dispatch, generated from ops.tbl ---- */

#define COMMAND(name, caller, full, reply, since)          \
    static int run_##name(struct op *o, struct slice body) \
    {                                                      \
        struct msg_##name m;                               \
        int status = decode_##name(body, &m);              \
        return status ? status : op_##name(o, &m);         \
    }
#define QUERY(name, reply)                                       \
    static int answer_##name(struct query *q, struct slice body) \
    {                                                            \
        struct msg_##name m;                                     \
        int status = decode_##name(body, &m);                    \
        return status ? status : query_##name(q, &m);            \
    }
#include "metaserver/fs/ops.tbl"
#undef COMMAND
#undef QUERY

/* One row of ops.tbl. A command has `run`, and a query has `answer`. `refused_at` is the shortage
 * of space on the metaservers from which the leader refuses the command, and `since` is the level
 * that has introduced it. */
struct row_of_ops {
    uint16_t code, reply_code;
    bool has_caller;
    uint8_t refused_at;
    uint16_t since;
    op_fn *run;
    int (*answer)(struct query *q, struct slice body);
};

enum {
    REFUSED_LOW = SPACE_LOW,
    REFUSED_SHORT = SPACE_SHORT,
    REFUSED_NONE = SPACE_NONE,
    REFUSED_NEVER = UINT8_MAX
};

static const struct row_of_ops ops[] = {
#define COMMAND(name, caller, full, reply, since) \
    {MSG_##name, MSG_##reply, caller, REFUSED_##full, since, run_##name, NULL},
#define QUERY(name, reply) {MSG_##name, MSG_##reply, false, REFUSED_NEVER, 1, NULL, answer_##name},
#include "metaserver/fs/ops.tbl"
#undef COMMAND
#undef QUERY
};

static const struct row_of_ops *find_op(uint16_t code)
{
    for (unsigned i = 0; i < sizeof ops / sizeof ops[0]; i++)
        if (ops[i].code == code)
            return &ops[i];
    return NULL;
}

int op_run(struct op *o, uint16_t code, struct slice body)
{
    const struct row_of_ops *row = find_op(code);
    return row && row->run ? row->run(o, body) : -ERR_INVALID;
}

bool fs_is_command(uint16_t code)
{
    const struct row_of_ops *row = find_op(code);
    return row && row->run;
}

/* The level that the command and its fields need, or a negative error. */
static int level_of(uint16_t code, struct slice body)
{
    const struct row_of_ops *row = find_op(code);
    int level = row && row->run ? msg_level(code, body) : -ERR_PROTOCOL;
    return level > 0 && row->since > level ? row->since : level;
}

int fs_command_level(uint16_t code, struct slice body)
{
    struct rec_change change;
    struct slice changes = msg_changes(code, body);
    int level = level_of(code, body);
    while (level > 0 && rec_change_next(&changes, &change)) {
        int its = level_of(change.code, change.body);
        level = its < 0 || its > level ? its : level;
    }
    return level;
}

bool fs_understands(uint16_t code, struct slice body)
{
    int level = fs_command_level(code, body);
    return level > 0 && level <= this_program.level_max;
}

uint16_t fs_level(const struct fs *fs)
{
    return fs->state.level;
}

uint16_t fs_client_level(const struct fs *fs)
{
    return fs->state.history.client_level;
}

uint64_t fs_snapshot_epoch(const struct fs *fs)
{
    return fs->state.history.epoch;
}

bool fs_is_query(uint16_t code)
{
    const struct row_of_ops *row = find_op(code);
    return row && row->answer;
}

bool fs_has_caller(uint16_t code)
{
    const struct row_of_ops *row = find_op(code);
    return row && row->has_caller;
}

bool fs_is_refused_at(uint16_t code, enum space_level level)
{
    const struct row_of_ops *row = find_op(code);
    return level != SPACE_OK && row && level >= row->refused_at;
}

/* ---- envelope ---- */

void fs_command_encode(const struct fs_command *c, struct bytes *out)
{
    CHECK(c->holders.size % 8 == 0 && c->holders.size / 8 <= FS_HOLDERS_MAX);
    put_u16(out, c->code);
    put_i64(out, c->time_ns);
    put_u64(out, c->victim);
    put_u64(out, c->private_from);
    put_u16(out, (uint16_t)(c->holders.size / 8));
    bytes_append(out, c->holders.data, c->holders.size);
    tail_put_end_record(out, &(struct tail_out){0});
    bytes_append(out, c->body.data, c->body.size);
}

int fs_command_decode(struct slice envelope, struct fs_command *ret)
{
    struct wire_in in = wire_in_of(envelope);
    struct fs_command c = {0};
    uint16_t count;
    if (!get_u16(&in, &c.code) || !get_i64(&in, &c.time_ns) || !get_u64(&in, &c.victim) ||
        !get_u64(&in, &c.private_from) || !get_u16(&in, &count) ||
        (size_t)(in.end - in.at) < (size_t)count * 8)
        return -ERR_PROTOCOL;
    c.holders = slice_of(in.at, (size_t)count * 8);
    in.at += c.holders.size;
    if (!tail_get_end(&in, &(struct tail_in){.is_record = true}) || in.level == WIRE_LEVEL_UNKNOWN)
        return -ERR_PROTOCOL;
    c.body = slice_of(in.at, (size_t)(in.end - in.at));
    *ret = c;
    return 0;
}

/* ---- replies ---- */

int reply_entry(struct op *o, const struct inode *i)
{
    bool is_dropped = o->block != 0; /* changes in a batch get no reply of their own */
    struct msg_meta_entry_r reply = {.attr = is_dropped ? inode_attr(i) : quota_attr(o->view, i),
                                     .index = o->index};
    encode_meta_entry_r(o->reply, &reply);
    return 0;
}

int reply_done(struct op *o)
{
    encode_done_r(o->reply, &(struct msg_done_r){.index = o->index});
    return 0;
}

static void finish_result(struct fs *fs, struct fs_result *r, uint16_t code, int status)
{
    r->status = status;
    r->code = code;
    if (status) {
        bytes_clear(&fs->reply);
        encode_error_r(&fs->reply, &(struct msg_error_r){0});
        r->code = MSG_error_r;
    }
    r->body = bytes_slice(&fs->reply);
}

/* Makes the result from a stored reply: u16 status, u16 code, and the body. */
static void stored_answer(struct fs *fs, struct slice row, struct fs_result *r)
{
    bytes_append(&fs->reply, row.data + 4, row.size - 4);
    r->status = -(int)load_u16(row.data);
    r->code = load_u16(row.data + 2);
    r->body = bytes_slice(&fs->reply);
    r->repeated = true;
}

/* ---- life ---- */

static int load_committed(struct fs *fs)
{
    struct fs_view *v;
    struct slice key, value;
    int status = fs_view_begin(fs, &v);
    if (status)
        return status;
    status = state_read(v, &fs->state);
    if (status == -ERR_NO_ENTRY) {
        /* An empty store is a new state. Rows without a COUNTERS row are an unfinished load. */
        status = row_seek(v, key_of_table(0), 0, &key, &value) == 0 ? -ERR_CORRUPT : v->failure;
        fs->state = (struct fs_state){
            .inode_next = ROOT_INODE + 1, .export_next = 1, .session_next = 1, .garbage_next = 1};
    }
    fs->committed = fs->state;
    table_drop_replies(fs);
    if (status == 0)
        status = table_load(&fs->table, &fs->state, v);
    if (status == 0)
        status = jobs_load(&fs->jobs, v);
    if (status == 0)
        status = config_load(&fs->config, v);
    fs_view_end(v);
    return status;
}

int fs_open(struct kv *take_kv, struct fs **ret_fs)
{
    struct fs *fs = xcalloc(1, sizeof *fs);
    fs->magic = FS_MAGIC;
    fs->kv = take_kv;
    int status = load_committed(fs);
    if (status) {
        shard_table_release(&fs->table);
        free(fs);
        return status;
    }
    bundles_count_dead(fs);
    garbage_count_rows(fs);
    fs->freed_committed = fs->freed;
    *ret_fs = fs;
    return 0;
}

void fs_close(struct fs *fs)
{
    if (!fs)
        return;
    CHECK_OBJ(fs, FS_MAGIC);
    if (fs->in_batch)
        fs_abort_batch(fs);
    fs->kv->ops->destroy(fs->kv);
    shard_table_release(&fs->table);
    table_drop_replies(fs);
    bytes_release(&fs->reply);
    bytes_release(&fs->taken_away);
    fs->magic = 0;
    free(fs);
}

void fs_get_status(const struct fs *fs, struct fs_status *ret)
{
    const struct fs_state *s = &fs->state;
    *ret = (struct fs_status){
        .applied_index = s->applied_index,
        .applied_term = s->applied_term,
        .cluster = s->cluster,
        .formed = s->layout != 0,
        .layout = s->layout,
        .shard_count = s->shard_count,
        .initial_targets = s->initial_targets,
        .file_count = s->file_count - s->trash.files,
        .directory_count = s->directory_count - s->trash.directories,
        .file_bytes = s->file_bytes,
        .garbage_count = s->garbage_count,
        .orphan_count = s->orphan_count,
        .inode_numbers = s->inode_next - 1,
        .exports_made = s->export_next - 1,
        .garbage_made = s->garbage_next - 1,
        .trash_names = s->trash.names,
        .trash_last_row = s->trash.last_row,
        .trash_files = s->trash.files,
        .trash_bytes = s->trash.bytes,
        .snapshot_count = s->history.snapshot_count,
        .snapshot_epoch = s->history.epoch,
        .snapshot_bytes = s->history.held_bytes,
        .trash_early_ns = s->trash.early_ns,
        .session_count = s->session_count,
        .state_hash = s->hash,
        .store_bytes = fs->kv->ops->bytes_used(fs->kv),
    };
    ret->trash_freeable[CLASS_DEFAULT] = s->trash.bytes - s->trash.shared_bytes;
    for (unsigned i = CLASS_DEFAULT + 1; i < CLASS_COUNT; i++) {
        ret->trash_freeable[i] = s->trash.class_bytes[i];
        ret->trash_freeable[CLASS_DEFAULT] -= s->trash.class_bytes[i];
    }
}

const struct fs_freed *fs_freed(const struct fs *fs)
{
    return &fs->freed;
}

const struct shard_table *fs_shard_table(const struct fs *fs)
{
    return &fs->table;
}

/* ---- batches ---- */

int fs_begin_batch(struct fs *fs)
{
    CHECK_OBJ(fs, FS_MAGIC);
    CHECK(!fs->in_batch);
    fs->writer = (struct fs_view){.state = &fs->state};
    fs->batch_weight = 0;
    int status = fs->kv->ops->begin(fs->kv, &fs->writer.kv);
    fs->in_batch = status == 0;
    return status;
}

/* Undoes the effects of a failed batch on the memory. The reload of the caches fails only if the
 * store is unreadable, and then the metaserver stops anyway. */
static void forget_batch(struct fs *fs)
{
    fs->in_batch = false;
    fs->state = fs->committed;
    fs->freed = fs->freed_committed;
    fs->export_change = (struct export_change){.export_id = 0};
    if (fs->caches_touched)
        load_committed(fs);
    fs->caches_touched = false;
}

void fs_abort_batch(struct fs *fs)
{
    CHECK(fs->in_batch);
    view_drop_cursor(&fs->writer);
    view_drop_cursor(&fs->reader);
    fs->kv->ops->abort(fs->kv);
    forget_batch(fs);
}

int fs_show_batch(struct fs *fs, struct fs_view **ret_view)
{
    CHECK(fs->in_batch);
    view_drop_cursor(&fs->reader);
    state_write(fs);
    fs->batch_weight++;
    int status = fs->writer.failure;
    if (status) {
        fs_abort_batch(fs);
        return status;
    }
    fs->reader = view_beside(&fs->writer);
    *ret_view = &fs->reader;
    return 0;
}

uint64_t fs_batch_weight(const struct fs *fs)
{
    return fs->batch_weight;
}

bool fs_is_ample(const struct fs *fs)
{
    return fs->kv->ops->is_ample(fs->kv);
}

int fs_commit_batch(struct fs *fs)
{
    CHECK(fs->in_batch);
    sums_settle(fs); /* of a restore, which runs outside the log */
    export_usage_settle(fs);
    state_write(fs);
    int status = fs->writer.failure;
    if (status) {
        fs_abort_batch(fs);
        return status;
    }
    view_drop_cursor(&fs->writer);
    view_drop_cursor(&fs->reader);
    status = fs->kv->ops->commit(fs->kv);
    if (status) {
        forget_batch(fs);
        return status;
    }
    fs->in_batch = fs->caches_touched = false;
    fs->committed = fs->state;
    fs->freed_committed = fs->freed;
    return 0;
}

/* Makes this entry the applied one. If it is the first of a new FS_HASH_INTERVAL, the state hash
 * from before the entry is kept for comparisons. */
static void advance_to_entry(struct fs *fs, uint64_t index, uint64_t term)
{
    struct fs_state *s = &fs->state;
    CHECK(fs->in_batch && index > s->applied_index);
    view_drop_cursor(&fs->reader);
    uint64_t boundary = index / FS_HASH_INTERVAL * FS_HASH_INTERVAL;
    if (boundary > s->applied_index && boundary > 0)
        s->hashes[s->hash_count++ % FS_HASHES_KEPT] = (struct fs_hash){boundary, s->hash};
    s->applied_index = index;
    s->applied_term = term;
    fs->head_inode = 0;
}

bool fs_last_hash(const struct fs *fs, uint64_t *ret_index, uint64_t *ret_hash)
{
    const struct fs_state *s = &fs->committed;
    if (s->hash_count == 0)
        return false;
    const struct fs_hash *h = &s->hashes[(s->hash_count - 1) % FS_HASHES_KEPT];
    *ret_index = h->index;
    *ret_hash = h->hash;
    return true;
}

bool fs_hash_at(const struct fs *fs, uint64_t index, uint64_t *ret_hash)
{
    for (unsigned i = 0; i < FS_HASHES_KEPT; i++)
        if (index != 0 && fs->committed.hashes[i].index == index) {
            *ret_hash = fs->committed.hashes[i].hash;
            return true;
        }
    return false;
}

/* ---- commands ---- */

static int read_caller(struct slice body, struct wire_caller *ret)
{
    struct wire_in in = wire_in_of(body);
    return get_caller(&in, ret) ? 0 : -ERR_PROTOCOL;
}

/* Runs one command, or only its checks, and fills in o->result. The caller mixes the result into
 * the state hash. */
static void execute(struct op *o, const struct row_of_ops *row, struct slice body)
{
    struct fs *fs = o->fs;
    struct wire_caller caller = {0};
    struct slice answer = {NULL, 0};
    if (!row || !row->run) {
        finish_result(fs, o->result, MSG_error_r, -ERR_NOT_SUPPORTED);
        return;
    }
    if (row->has_caller) {
        int status = read_caller(body, &caller);
        if (status == 0) {
            o->result->session = caller.session;
            o->result->sequence = caller.sequence;
            status = session_admit(o->view, &caller, &answer);
        }
        if (status > 0)
            stored_answer(fs, answer, o->result);
        else if (status < 0)
            finish_result(fs, o->result, MSG_error_r, status);
        if (status)
            return;
    }
    int status = row->run(o, body);
    sums_flush(o);
    finish_result(fs, o->result, row->reply_code, status);
    /* After these two errors the client repeats the request, which must then run again. */
    if (row->has_caller && !o->check_only && status != -ERR_BUSY && status != -ERR_QUOTA_HELD)
        session_remember(fs, &caller, o->result->status, o->result->code, o->result->body);
}

static void apply_command(struct fs *fs, const struct fs_command *c, const struct row_of_ops *row,
                          struct fs_result *ret)
{
    struct op o = {.fs = fs,
                   .view = &fs->writer,
                   .index = fs->state.applied_index,
                   .now_ns = c->time_ns,
                   .victim = c->victim,
                   .private_from = c->private_from,
                   .holders = c->holders,
                   .result = ret,
                   .reply = &fs->reply};
    *ret = (struct fs_result){0};
    bytes_clear(&fs->reply);
    bytes_clear(&fs->taken_away);
    execute(&o, row, c->body);
    int64_t code = ret->status;
    export_usage_settle(fs);
    state_mix(&fs->state, &code, sizeof code);
    state_mix(&fs->state, ret->body.data, ret->body.size);
}

void fs_execute(struct fs *fs, const struct fs_command *c, op_fn *run, struct fs_result *ret)
{
    CHECK(fs->in_batch);
    const struct row_of_ops *own = find_op(c->code);
    struct row_of_ops row = own ? *own : (struct row_of_ops){.reply_code = MSG_done_r};
    row.run = run ? run : row.run;
    apply_command(fs, c, &row, ret);
}

int fs_apply(struct fs *fs, uint64_t index, uint64_t term, struct slice envelope,
             struct fs_result *ret)
{
    CHECK_OBJ(fs, FS_MAGIC);
    struct fs_command c;
    advance_to_entry(fs, index, term);
    if (fs_command_decode(envelope, &c) != 0 || !fs_understands(c.code, c.body)) {
        *ret = (struct fs_result){0};
        fs_abort_batch(fs);
        return -ERR_VERSION;
    }
    apply_command(fs, &c, find_op(c.code), ret);
    int status = fs->writer.failure;
    if (status == 0)
        status = program_runs_at(&this_program, fs->state.level, NULL);
    if (status == -ERR_VERSION)
        ret->refused_level = fs->state.level;
    if (status)
        fs_abort_batch(fs);
    return status;
}

int fs_skip(struct fs *fs, uint64_t index, uint64_t term)
{
    advance_to_entry(fs, index, term);
    return 0;
}

int fs_check_request(struct fs *fs, struct fs_view *view, uint16_t code, struct slice body,
                     struct fs_result *ret)
{
    CHECK(!fs->in_batch || view == &fs->reader);
    *ret = (struct fs_result){0};
    bytes_clear(&fs->reply);
    struct op o = {.fs = fs, .view = view, .check_only = true, .result = ret, .reply = &fs->reply};
    execute(&o, find_op(code), body);
    return ret->status != 0 || ret->repeated;
}

/* ---- queries ---- */

int fs_view_begin(struct fs *fs, struct fs_view **ret_view)
{
    struct fs_view *v = xcalloc(1, sizeof *v);
    int status = fs->kv->ops->read_begin(fs->kv, &v->kv);
    if (status) {
        free(v);
        return status;
    }
    *ret_view = v;
    return 0;
}

int fs_view_renew(struct fs_view *view)
{
    view_drop_cursor(view);
    view->failure = 0;
    return view->kv->ops->read_renew(view->kv);
}

void fs_view_rest(struct fs_view *view)
{
    view_drop_cursor(view);
    view->kv->ops->read_rest(view->kv);
}

void fs_view_end(struct fs_view *view)
{
    if (!view)
        return;
    view_drop_cursor(view);
    view->kv->ops->read_end(view->kv);
    free(view);
}

uint64_t fs_view_bytes(struct fs_view *view)
{
    return view->kv->ops->row_bytes(view->kv);
}

int fs_query(struct fs *fs, struct fs_view *view, uint16_t code, struct slice body,
             uint16_t *ret_code, struct bytes *out)
{
    const struct row_of_ops *row = find_op(code);
    if (!row || !row->answer)
        return -ERR_NOT_SUPPORTED;
    struct query q = {.fs = fs, .view = view, .out = out};
    int status = row->answer(&q, body);
    /* A client can name an inode that the snapshot does not show. Its rows need not fit together.
     */
    if (status == -ERR_CORRUPT && view->as_of != 0 && view->failure == 0)
        status = -ERR_STALE_HANDLE;
    view_leave(view);
    if (status == 0)
        *ret_code = row->reply_code;
    return status;
}
