/* Keeps a copy of the shard table on this disk, and gives it to a restore that asks for it
 * (docs/internals/backup.md). The target itself never reads the file: it is for the day on which
 * the metaservers are lost. The file is replaced atomically, and only while the target has a
 * lease. stray.c deletes a shard's chunks only once this copy shows that the shard has left.
 *
 * The restore's request, restore_survey, also asks for the highest ids, term and log index that
 * this disk has seen, so that the restored cluster reuses none of them. A worker reads the file and
 * the index of chunks (survey_run), and the loop then replies (survey_reply). */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

#define NAME "table"

enum {
    WRITE_EVERY_MS = 1000, /* while slots move, the table changes ten times as often */
    RETRY_MS = 10000,
    LIST_ROWS = 4096,
};

/* A file that is missing or damaged is no table: the other disks have the same one. */
static const struct small_file file = {NAME, NAME ".new",
                                       UINT64_C(0x4c42544e52494143)}; /* "CAIRNTBL" */

/* ---- keeping it ---- */

static void write_run(struct work *work)
{
    struct disk_target *dt = CONTAINER_OF(work, struct repair_state, kept_table.work)->dt;
    work->status =
        small_file_write(dt->data_fd, &file, bytes_slice(&dt->repair->kept_table.encoded));
}

static void write_done(struct work *work)
{
    struct disk_target *dt = CONTAINER_OF(work, struct repair_state, kept_table.work)->dt;
    struct kept_table *k = &dt->repair->kept_table;
    bytes_release(&k->encoded);
    CHECK(k->version_writing > k->version);
    CHECK(k->version_writing <= dt->table.version);
    if (work->status == 0)
        k->version = k->version_writing;
    else
        log_warn("table.not_kept",
                 "name=%s error=%s: cannot write the file " NAME
                 " in %s; until it is written, shards that have moved away are not deleted from "
                 "this disk",
                 dt->config.name, err_name(work->status), dt->config.data);
    k->version_writing = 0;
    k->due_ms = loop_now_ms() + (work->status == 0 ? WRITE_EVERY_MS : RETRY_MS);
}

/* Starts a write if the table is newer than the file. k->version is the table version that this
 * process has made durable. version_writing is the one under way, or 0. A lease is needed, because
 * without one the table may be that of a follower that lags. The table of metadata that was rolled
 * back is never kept, because it lacks the places of the data that has moved since (D4). */
void kept_table_tick(struct disk_target *dt)
{
    struct kept_table *k = &dt->repair->kept_table;
    if (k->version_writing != 0 || dt->table.version <= k->version || loop_now_ms() < k->due_ms ||
        !target_has_lease(dt) || !dt->heartbeat.may_keep_table)
        return;
    CHECK(k->encoded.size == 0); /* no worker still writes the last table */
    shard_table_encode(&dt->table, 0, &k->encoded);
    k->version_writing = dt->table.version;
    k->work = (struct work){.run = write_run, .done = write_done};
    if (work_submit(dt->pool, &k->work) != 0) {
        k->work.status = -ERR_BUSY;
        write_done(&k->work);
    }
}

/* ---- a restore asks ---- */

struct survey {
    struct work work;
    struct disk_target *dt;
    struct rpc_request *request;
    uint64_t since; /* the restore wants a table only if it is newer than this version */
    struct msg_restore_survey_r reply;
    struct bytes table;
};

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static int find_highest_ids(struct store *store, struct msg_restore_survey_r *r)
{
    struct store_entry *rows = xcalloc(LIST_ROWS, sizeof *rows);
    struct store_cursor cursor = {.started = false};
    uint32_t count;
    int status;
    while ((status = store_list_all(store, &cursor, rows, LIST_ROWS, &count)) == 0 && count > 0)
        for (uint32_t i = 0; i < count; i++) {
            r->inode_number = larger(r->inode_number, number_of_inode(rows[i].id.inode));
            r->export_id = (uint16_t)larger(r->export_id, export_of(rows[i].id.inode));
            r->generation = (uint32_t)larger(r->generation, rows[i].id.generation);
        }
    free(rows);
    return status;
}

static void survey_run(struct work *work)
{
    struct survey *s = CONTAINER_OF(work, struct survey, work);
    small_file_read(s->dt->data_fd, &file, &s->table);
    s->reply.level = store_level(s->dt->store);
    work->status = find_highest_ids(s->dt->store, &s->reply);
}

/* The table in memory is newer than the file when the metaservers died within a second. */
static void survey_reply(struct survey *s)
{
    struct disk_target *dt = s->dt;
    struct msg_restore_survey_r *r = &s->reply;
    struct msg_shard_table_r kept = {.version = 0};
    struct store_position seen = store_position(dt->store);
    struct bytes body = {0};
    (void)decode_shard_table_r(bytes_slice(&s->table), &kept);
    uint64_t version = kept.version;
    if (dt->heartbeat.may_keep_table && dt->table.version > version) {
        bytes_clear(&s->table);
        shard_table_encode(&dt->table, 0, &s->table);
        version = dt->table.version;
    }
    r->uuid = dt->info.target;
    r->has_lease = target_has_lease(dt);
    r->term = seen.term;
    r->index = larger(larger(seen.index, store_flushed_index(dt->store)),
                      larger(dt->heartbeat.index_told, version));
    if (version > s->since && s->table.size <= BLOB_SIZE_MAX)
        r->table = bytes_slice(&s->table);
    encode_restore_survey_r(&body, r);
    if (s->table.size <= BLOB_SIZE_MAX)
        rpc_reply(s->request, MSG_restore_survey_r, bytes_slice(&body), NULL, 0);
    else
        rpc_reply_error(s->request, -ERR_LIMIT, "the shard table is too large", NULL);
    bytes_release(&body);
}

static void survey_done(struct work *work)
{
    struct survey *s = CONTAINER_OF(work, struct survey, work);
    if (s->dt->closing)
        rpc_request_drop(s->request);
    else if (work->status != 0)
        rpc_reply_error(s->request, work->status, "the disk cannot list its chunks", NULL);
    else
        survey_reply(s);
    bytes_release(&s->table);
    free(s);
}

void kept_table_on_survey(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_restore_survey ask;
    /* A disk that is marked as a copy of another refuses, because a restore must list the chunks of
     * the original (H10). */
    int status = dt->is_copy ? -ERR_REFUSED : decode_restore_survey(take_request->body, &ask);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    struct survey *s = xcalloc(1, sizeof *s);
    *s = (struct survey){.work = {.run = survey_run, .done = survey_done},
                         .dt = dt,
                         .request = take_request,
                         .since = ask.since};
    if (work_submit(dt->behind, &s->work) != 0) {
        rpc_reply_error(take_request, -ERR_BUSY, NULL, NULL);
        free(s);
    }
}
