/* The fake cluster's metaserver: as much as files and their chunks need. */
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "tests/unit/client/fake_cluster_private.h"

#define DECODE(name, req) \
    struct msg_##name r;  \
    CHECK(decode_##name((req)->body, &r) == 0)

enum { ALIVE_MS = 200 };

static void reply(struct rpc_request *req, uint16_t code, struct bytes *body)
{
    req->is_leased = true;
    rpc_reply(req, code, bytes_slice(body), NULL, 0);
    bytes_release(body);
}

static void reply_entry(struct rpc_request *req, const struct wire_attr *attr)
{
    struct bytes body = {0};
    encode_meta_entry_r(&body, &(struct msg_meta_entry_r){.attr = *attr, .index = attr->version});
    reply(req, MSG_meta_entry_r, &body);
}

static void reply_open(struct fake_cluster *k, struct rpc_request *req, uint64_t inode,
                       bool created)
{
    struct bytes body = {0};
    encode_meta_open_r(&body, &(struct msg_meta_open_r){.attr = k->files[inode],
                                                        .created = created,
                                                        .cut_generation = k->cut_generation[inode],
                                                        .chunk_total = k->slot_count[inode],
                                                        .chunks = {.count = k->slot_count[inode],
                                                                   .items = k->slots[inode]},
                                                        .index = k->index});
    reply(req, MSG_meta_open_r, &body);
}

static void answer_alive(void *arg);

/* Every turn comes at once. */
static void on_claim(struct fake_cluster *k, struct rpc_request *req)
{
    DECODE(meta_claim, req);
    struct bytes body = {0};
    bool in_parts = k->recalls_early && r.deleg_mode != DELEG_MODE_NONE;
    if ((k->refuses_claims && r.deleg_mode != DELEG_MODE_NONE) ||
        (k->refuses_closes && !r.is_open)) {
        k->refused++;
        rpc_reply_error(req, -ERR_BUSY, NULL, NULL);
        return;
    }
    k->claims++;
    k->claimed = r.deleg_mode;
    k->is_open = r.is_open != 0;
    encode_meta_open_r(
        &body, &(struct msg_meta_open_r){.attr = k->files[r.inode],
                                         .is_unclean = k->is_unclean[r.inode],
                                         .chunk_total = k->slot_count[r.inode],
                                         .chunks = {.count = in_parts ? 0 : k->slot_count[r.inode],
                                                    .items = k->slots[r.inode]},
                                         .index = k->index});
    req->deleg_mode = r.deleg_mode;
    reply(req, MSG_meta_open_r, &body);
    if (!in_parts)
        return;
    k->recalls_early = false;
    k->recalled = r.inode;
    if (k->alive)
        answer_alive(k);
}

static void changed(struct fake_cluster *k, uint64_t inode)
{
    k->files[inode].version = k->files[inode].data_version = ++k->index;
}

void fake_cluster_count_blocks(struct fake_cluster *k, uint64_t inode)
{
    k->files[inode].blocks = 0;
    for (unsigned i = 0; i < k->slot_count[inode]; i++)
        k->files[inode].blocks += k->slots[inode][i].blocks;
}

static void set_size(struct fake_cluster *k, uint64_t inode, uint64_t size)
{
    struct wire_attr *attr = &k->files[inode];
    unsigned kept = 0;
    if (size <= attr->size)
        attr->chunk_generation++;
    for (unsigned i = 0; i < k->slot_count[inode]; i++)
        if (k->slots[inode][i].index < (size + CHUNK_SIZE - 1) / CHUNK_SIZE)
            k->slots[inode][kept++] = k->slots[inode][i];
    k->slot_count[inode] = kept;
    attr->size = size;
    for (unsigned i = 0; i < kept; i++) {
        struct rec_chunk_slot *slot = &k->slots[inode][i];
        if ((uint64_t)slot->index * CHUNK_SIZE + slot->length > size)
            slot->length = (uint32_t)(size % CHUNK_SIZE);
    }
    fake_cluster_count_blocks(k, inode);
    changed(k, inode);
}

void fake_cluster_cut(struct fake_cluster *k, uint64_t inode)
{
    set_size(k, inode, 0);
    for (unsigned i = 0; i < FAKE_CHUNKS && !k->keep_garbage; i++)
        if (k->chunks[i].id.inode == inode)
            k->chunks[i].id.generation = UINT32_MAX; /* gone */
}

static struct rec_chunk_slot *slot_at(struct fake_cluster *k, uint64_t inode, uint32_t index)
{
    for (unsigned i = 0; i < k->slot_count[inode]; i++)
        if (k->slots[inode][i].index == index)
            return &k->slots[inode][i];
    return NULL;
}

/* As the metaserver does: a new chunk is of the file's present generation. */
static uint32_t wanted_generation(struct fake_cluster *k, uint64_t inode, uint32_t index)
{
    const struct rec_chunk_slot *slot = slot_at(k, inode, index);
    return slot ? slot->generation : k->files[inode].chunk_generation;
}

/* The slots stay sorted. */
static struct rec_chunk_slot *slot_add(struct fake_cluster *k, uint64_t inode, uint32_t index)
{
    struct rec_chunk_slot *slot = &k->slots[inode][k->slot_count[inode]];
    CHECK(k->slot_count[inode] < 16);
    k->slot_count[inode]++;
    for (; slot != k->slots[inode] && slot[-1].index > index; slot--)
        *slot = slot[-1];
    return slot;
}

static void slot_set(struct fake_cluster *k, uint64_t inode, struct rec_chunk_slot *known,
                     const struct rec_chunk_slot *slot)
{
    const struct fake_chunk *c = fake_cluster_chunk(k, inode, slot);
    k->slots_unsynced += c && (!c->disk.exists || c->disk.length < slot->length);
    *known = *slot;
}

static int commit(struct fake_cluster *k, const struct msg_meta_commit *r)
{
    struct wire_attr *attr = &k->files[r->inode];
    struct slice cursor = r->added.raw;
    struct rec_chunk_slot slot;
    int status =
        r->generation < k->moved_generation[r->inode] ? -ERR_STALE_HANDLE : k->commit_fails;
    while (status == 0 && rec_chunk_slot_next(&cursor, &slot))
        status =
            slot.generation == wanted_generation(k, r->inode, slot.index) ? 0 : -ERR_STALE_HANDLE;
    if (status != 0)
        return status;
    cursor = r->added.raw;
    k->commits++;
    k->commit_early += fake_cluster_is_writing(k, r->inode);
    for (unsigned i = 0; i < FAKE_CHUNKS; i++)
        k->commit_unsynced += k->chunks[i].id.inode == r->inode && k->chunks[i].unsynced;
    while (rec_chunk_slot_next(&cursor, &slot)) {
        struct rec_chunk_slot *known = slot_at(k, r->inode, slot.index);
        slot_set(k, r->inode, known ? known : slot_add(k, r->inode, slot.index), &slot);
    }
    cursor = r->touched.raw;
    while (rec_chunk_slot_next(&cursor, &slot)) {
        struct rec_chunk_slot *known = slot_at(k, r->inode, slot.index);
        if (known && known->generation == slot.generation)
            slot_set(k, r->inode, known, &slot);
    }
    fake_cluster_count_blocks(k, r->inode);
    if (r->size_min > attr->size)
        attr->size = r->size_min;
    changed(k, r->inode);
    return 0;
}

static void on_commit(struct fake_cluster *k, struct rpc_request *req)
{
    DECODE(meta_commit, req);
    if (fake_cluster_fence(k, req, r.caller.session))
        return;
    struct bytes body = {0};
    int status = commit(k, &r);
    if (status != 0) {
        rpc_reply_error(req, status, "", NULL);
        return;
    }
    encode_meta_entry_r(&body, &(struct msg_meta_entry_r){.attr = k->files[r.inode],
                                                          .index = k->index,
                                                          .is_marked = r.sets_mark});
    if (!k->holds_commit) {
        reply(req, MSG_meta_entry_r, &body);
        return;
    }
    k->holds_commit = false;
    k->commit_request = req;
    k->commit_reply = body;
}

void fake_cluster_send_commit(struct fake_cluster *k)
{
    reply(k->commit_request, MSG_meta_entry_r, &k->commit_reply);
    k->commit_request = NULL;
}

void fake_cluster_renew(struct fake_cluster *k, uint64_t inode)
{
    k->files[inode].chunk_generation++;
    k->is_unclean[inode] = false;
    changed(k, inode);
}

/* A stamp makes the mtime one nanosecond later. */
static void on_unmark(struct fake_cluster *k, struct rpc_request *req)
{
    DECODE(meta_unmark, req);
    if (r.stamps) {
        k->files[r.inode].mtime_ns++;
        k->files[r.inode].version = ++k->index;
    }
    reply_entry(req, &k->files[r.inode]);
}

/* Of what clients answer first only closes happen here, and renames are counted. */
static void on_many(struct fake_cluster *k, struct rpc_request *req)
{
    DECODE(meta_many, req);
    struct rec_change change;
    struct msg_meta_commit one;
    struct bytes body = {0};
    int status = 0;
    while (status == 0 && rec_change_next(&r.changes.raw, &change)) {
        if (change.code == MSG_meta_rename) {
            k->renames++;
            k->renamed_size = k->files[k->inode_count + 1].size;
            continue;
        }
        CHECK(change.code == MSG_meta_commit && decode_meta_commit(change.body, &one) == 0);
        status = commit(k, &one);
    }
    if (status != 0) {
        rpc_reply_error(req, status, "", NULL);
        return;
    }
    encode_done_r(&body, &(struct msg_done_r){.index = k->index});
    reply(req, MSG_done_r, &body);
}

/* ---- copies ---- */

static void on_set_copies(struct fake_cluster *k, struct rpc_request *req)
{
    DECODE(meta_set_copies, req);
    if (k->slot_count[r.inode] != 0) {
        rpc_reply_error(req, -ERR_NOT_EMPTY_STATE, "", NULL);
        return;
    }
    k->files[r.inode].layout = r.copies;
    k->files[r.inode].chunk_generation++;
    changed(k, r.inode);
    reply_entry(req, &k->files[r.inode]);
}

static void on_job(struct fake_cluster *k, struct rpc_request *req)
{
    struct bytes body = {0};
    if (k->is_out_of_jobs) {
        rpc_reply_error(req, -ERR_LIMIT, "", NULL);
        return;
    }
    if (req->code == MSG_job_start) {
        DECODE(job_start, req);
        CHECK(r.kind == JOB_COPIES);
        k->job_state = k->is_blocked ? JOB_RUNNING : JOB_DONE;
        if (!k->is_blocked)
            fake_cluster_move(k, r.inode, r.copies);
        encode_job_start_r(&body, &(struct msg_job_start_r){.job = 7, .is_new = 1});
        reply(req, MSG_job_start_r, &body);
        return;
    }
    if (req->code == MSG_job_set) {
        DECODE(job_set, req);
        CHECK(r.job == 7 && r.action == JOB_CANCEL);
        k->job_state = JOB_CANCELLED;
        encode_done_r(&body, &(struct msg_done_r){0});
        reply(req, MSG_done_r, &body);
        return;
    }
    struct rec_job_info jobs[] = {{.job = 8, .state = JOB_RUNNING},
                                  {.job = 7, .kind = JOB_COPIES, .state = k->job_state}};
    struct rec_job_blocked blocked = {.job = 7, .reason = JOB_FILE_OPEN, .slots = 1};
    encode_job_list_r(&body,
                      &(struct msg_job_list_r){
                          .jobs = {.count = 2, .items = jobs},
                          .blocked = {.count = k->job_state == JOB_RUNNING, .items = &blocked}});
    reply(req, MSG_job_list_r, &body);
}

static void on_create(struct fake_cluster *k, struct rpc_request *req)
{
    uint64_t inode = ++k->inode_count + 1;
    CHECK(inode < FAKE_FILES);
    k->files[inode] = (struct wire_attr){.inode = inode,
                                         .mode = S_IFREG | 0644,
                                         .nlink = 1,
                                         .chunk_generation = 1,
                                         .layout = FAKE_COPIES};
    changed(k, inode);
    reply_open(k, req, inode, true);
}

/* Each lock is granted, and none is kept. */
static void on_lock(struct fake_cluster *k, struct rpc_request *req)
{
    struct bytes body = {0};
    if (req->code == MSG_meta_lock_take) {
        k->is_lock_delegated = true;
        encode_meta_lock_r(&body, &(struct msg_meta_lock_r){0});
        reply(req, MSG_meta_lock_r, &body);
        return;
    }
    if (req->code == MSG_meta_lock_return) {
        DECODE(meta_lock_return, req);
        k->is_lock_delegated = false;
        k->locks_returned = r.locks.count;
    }
    k->locks += req->code == MSG_meta_lock;
    encode_done_r(&body, &(struct msg_done_r){0});
    reply(req, MSG_done_r, &body);
}

static void on_setattr(struct fake_cluster *k, struct rpc_request *req)
{
    DECODE(meta_setattr, req);
    if (fake_cluster_fence(k, req, r.caller.session))
        return;
    if (k->setattr_fails != 0) {
        rpc_reply_error(req, k->setattr_fails, "", NULL);
        return;
    }
    k->setattrs++;
    if (r.valid & SETATTR_GENERATION)
        fake_cluster_renew(k, r.inode);
    else
        set_size(k, r.inode, r.size);
    reply_entry(req, &k->files[r.inode]);
}

static void on_file(struct fake_cluster *k, struct rpc_request *req)
{
    if (req->code == MSG_meta_numbers || req->code == MSG_meta_read_times) {
        rpc_reply_error(req, -ERR_NOT_SUPPORTED, NULL, NULL); /* tests take numbers of their own */
    } else if (req->code == MSG_meta_many) {
        on_many(k, req);
    } else if (req->code == MSG_meta_commit) {
        on_commit(k, req);
    } else if (req->code == MSG_meta_unmark) {
        on_unmark(k, req);
    } else if (req->code == MSG_meta_synced) {
        rpc_answer(req, MESSAGE(done_r, .index = k->index));
    } else if (req->code == MSG_meta_claim) {
        on_claim(k, req);
    } else if (req->code == MSG_meta_lock || req->code == MSG_meta_lock_take ||
               req->code == MSG_meta_lock_return) {
        on_lock(k, req);
    } else if (req->code == MSG_meta_set_copies) {
        on_set_copies(k, req);
    } else if (req->code == MSG_job_start || req->code == MSG_job_set ||
               req->code == MSG_job_list) {
        on_job(k, req);
    } else if (req->code == MSG_meta_create) {
        on_create(k, req);
    } else if (req->code == MSG_meta_open) {
        DECODE(meta_open, req);
        reply_open(k, req, r.inode, false);
    } else if (req->code == MSG_meta_lookup) {
        reply_entry(req, &k->files[k->inode_count + 1]); /* each name leads to the newest file */
    } else if (req->code == MSG_meta_rename) {
        rpc_reply_error(req, -ERR_CROSS_DEVICE, NULL, NULL);
    } else if (req->code == MSG_meta_getattr) {
        DECODE(meta_getattr, req);
        reply_entry(req, &k->files[r.inode]);
    } else if (req->code == MSG_meta_setattr) {
        on_setattr(k, req);
    } else {
        DECODE(meta_chunks, req);
        struct bytes body = {0};
        encode_meta_chunks_r(
            &body, &(struct msg_meta_chunks_r){
                       .chunks = {.count = k->slot_count[r.inode], .items = k->slots[r.inode]},
                       .end = 1,
                       .layout = k->files[r.inode].layout,
                       .generation = k->files[r.inode].chunk_generation});
        k->map_request = req;
        k->map_reply = body;
        if (!k->holds_map)
            fake_cluster_send_map(k);
        k->holds_map = false;
    }
}

void fake_cluster_send_map(struct fake_cluster *k)
{
    reply(k->map_request, MSG_meta_chunks_r, &k->map_reply);
}

static void answer_alive(void *arg)
{
    struct fake_cluster *k = arg;
    struct bytes body = {0};
    struct rec_recall recall = {.inode = k->recalled, .contents = 1};
    if (k->is_silent) {
        loop_timer_start_ms(&k->alive_timer, ALIVE_MS);
        return;
    }
    k->recall_count += k->recalled != 0;
    encode_session_alive_r(&body, &(struct msg_session_alive_r){
                                      .term = 1,
                                      .index = k->index,
                                      .clean_index = k->clean_index,
                                      .leased = 1 + k->renumbered,
                                      .is_ample = 1,
                                      .level = this_program.level_max,
                                      .pause = k->pause.id,
                                      .phase = k->pause.phase,
                                      .recall_count = k->recall_count,
                                      .recalls = {.count = k->recalled != 0, .items = &recall}});
    k->recalled = 0;
    loop_timer_stop(&k->alive_timer);
    reply(k->alive, MSG_session_alive_r, &body);
    k->alive = NULL;
}

void fake_cluster_end_session(struct fake_cluster *k)
{
    k->ended_session = k->session++ + 100;
    k->recall_count = 0;
    for (uint64_t inode = 2; inode <= k->inode_count + 1; inode++)
        k->is_unclean[inode] = true;
    loop_timer_stop(&k->alive_timer);
    if (k->alive)
        rpc_reply_error(k->alive, -ERR_NO_SESSION, "", NULL);
    k->alive = NULL;
}

static void dispatch(void *arg, struct rpc_request *req)
{
    struct fake_cluster *k = arg;
    struct bytes body = {0};
    if (req->code == MSG_session_open) {
        k->session++;
        encode_session_open_r(&body, &(struct msg_session_open_r){.session = k->session + 100,
                                                                  .timeout_ms = 5000,
                                                                  .copies = FAKE_COPIES,
                                                                  .shard_count = 4});
        reply(req, MSG_session_open_r, &body);
    } else if (req->code == MSG_session_alive) {
        DECODE(session_alive, req);
        if (r.session != k->session + 100) {
            rpc_reply_error(req, -ERR_NO_SESSION, "", NULL);
            return;
        }
        if (k->alive)
            rpc_request_drop(k->alive);
        k->alive = req;
        k->vote = (struct pause_word){r.pause, r.vote};
        k->told = r.reclaim ? r.leased : k->told;
        loop_timer_start_ms(&k->alive_timer, r.leased != 0 && !r.reclaim ? ALIVE_MS : 0);
    } else if (req->code == MSG_session_progress) {
        encode_session_progress_r(&body, &(struct msg_session_progress_r){0});
        reply(req, MSG_session_progress_r, &body);
    } else if (req->code == MSG_shard_table) {
        shard_table_encode(&k->table, 0, &body);
        reply(req, MSG_shard_table_r, &body);
    } else if (req->code == MSG_session_close || req->code == MSG_late) {
        k->goodbyes += req->code == MSG_session_close;
        encode_done_r(&body, &(struct msg_done_r){0});
        reply(req, MSG_done_r, &body);
    } else if (req->code == MSG_meta_credit && k->credit_bytes == 0) {
        rpc_reply_error(req, -ERR_BUSY, NULL, NULL);
    } else if (req->code == MSG_meta_credit) {
        encode_meta_credit_r(&body, &(struct msg_meta_credit_r){.bytes = k->credit_bytes});
        reply(req, MSG_meta_credit_r, &body);
    } else if (req->code == MSG_meta_statfs) {
        struct msg_meta_statfs_r r = {.bytes_free = k->shows_no_space ? 0 : (uint64_t)1 << 40};
        if (k->stale_figures > 0) {
            k->stale_figures--;
            r = (struct msg_meta_statfs_r){.bytes_free = 1 << 30, .age_ms = 60000};
        }
        struct bytes rooms = {0};
        LAYOUT_EACH(layout)
            put_u64(&rooms, r.bytes_free);
        r.rooms = bytes_slice(&rooms);
        encode_meta_statfs_r(&body, &r);
        bytes_release(&rooms);
        reply(req, MSG_meta_statfs_r, &body);
    } else if (req->code == MSG_meta_member) {
        rpc_reply_error(req, -ERR_NOT_SUPPORTED, NULL, NULL); /* the list of metaservers */
    } else {
        on_file(k, req);
    }
}

static uint64_t table_version(void *arg)
{
    const struct fake_cluster *k = arg;
    return k->table.version;
}

void fake_cluster_serve_meta(struct fake_cluster *k)
{
    struct err_text why = {""};
    loop_timer_init(&k->alive_timer, k->loop, answer_alive, k);
    CHECK(rpc_server_create(k->loop,
                            &(struct rpc_server_options){.address = "127.0.0.1:0",
                                                         .identity = &k->identity,
                                                         .dispatch = dispatch,
                                                         .table_version = table_version,
                                                         .arg = k},
                            &k->meta, &why) == 0);
}
