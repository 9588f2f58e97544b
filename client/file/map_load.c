/* Gets the chunk map of a file from the leader (map_load.h). There are three ways:
 * - file_map_install: the reply to an open or a delegation request has brought the whole map.
 * - file_map_load fetches the map in pieces, and starts again if the pieces may not fit together.
 * - file_refresh fetches the attributes and then the map, for example when a chunk is gone.
 *
 * All end in install, which also acts on what the reply says about power cuts. A *cut* is the
 * leader's truncation of a file whose unflushed tail was lost. It raises the file's chunk
 * generation, so a map of a lower generation than `cut_generation` is from before the cut. */
#include "client/file/map_load.h"

#include <stdlib.h>

#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/file/resend.h"

#include "common/base/banned.h"

enum { PAGE_SLOTS = 65536 }; /* of one reply: 1 MiB */

/* What a reply says about power cuts. */
struct power_cuts {
    bool is_unflushed;
    uint32_t cut_generation;
};

/* True if the file's last change may not be on the disks. The chunkservers have flushed all up to
 * the log index `clean_index`. A version of 0 is unknown. */
static bool is_recent(const struct client *c, const struct wire_attr *attr)
{
    return attr->data_version == 0 || attr->data_version > c->session.clean_index;
}

/* Replaces the file's map. A program that has the file open for writing hears of a cut, as of any
 * dropped write. */
static void install(struct client_file *f, struct chunk_map *take_whole,
                    const struct wire_attr *as_of, struct power_cuts cuts)
{
    struct chunk_map *map = file_map(f);
    bool was_cut =
        chunk_map_is_loaded(map) && map->generation != 0 && map->generation < cuts.cut_generation;
    chunk_map_replace(map, take_whole, as_of, f->dirty && !file_is_stranded(f));
    map->forgot_sum = f->c->table.forgot_sum;
    /* Another client's recent writes may be unsynced, so the next fsync must cover all chunks. */
    if (map->count > 0 && (is_recent(f->c, as_of) || cuts.is_unflushed) &&
        !client_is_read_only(f->c))
        map->may_be_unsynced = true;
    if (cuts.is_unflushed)
        unflushed_note(map);
    if (was_cut)
        file_data_forget_read(f);
    /* Treat the cut like a failed write, or unsent appends would leave a hole before them. */
    if (was_cut && f->dirty && f->data && f->attr.size < f->data->fail_floor)
        f->data->fail_floor = f->attr.size;
    if (was_cut && file_has_writer(f)) {
        file_tell_dropped(f, -ERR_FORGOTTEN);
        file_lost(f->c, f->inode, -ERR_FORGOTTEN);
    }
}

int file_map_install(struct client_file *f, const struct msg_meta_open_r *reply)
{
    struct chunk_map whole = {0};
    if (chunk_map_is_newer(file_map(f), reply->attr.chunk_generation))
        return 0;
    int status = chunk_map_add(&whole, &reply->chunks);
    if (status == 0)
        install(f, &whole, &reply->attr,
                (struct power_cuts){reply->is_unflushed != 0, reply->cut_generation});
    else
        chunk_map_release(&whole);
    return status;
}

/* ---- loading in pieces ---- */

struct map_load {
    struct client_file *file; /* a reference */
    struct chunk_map map;
    uint32_t next;
    uint32_t made_commits;  /* of the file's map, when the first piece was asked for */
    struct power_cuts cuts; /* of the first piece */
    /* Its data_version is from when the load began, so that the next open finds later changes. Its
     * layout and chunk_generation are those of the first piece. */
    struct wire_attr as_of;
    uint64_t deadline_ms;
    client_done_fn *done;
    void *arg;
};

static void load_piece(struct map_load *load);

/* If the file's attributes are from before a cut, it fetches both again. With the old size and the
 * new map, the bytes that were cut off would read as a hole. */
static void load_end(struct map_load *load, int status)
{
    bool has_old_size =
        status == 0 && load->cuts.cut_generation > load->file->attr.chunk_generation;
    if (status == 0 && !has_old_size) {
        load->as_of.ctime_ns = load->file->attr.ctime_ns;
        install(load->file, &load->map, &load->as_of, load->cuts);
    } else {
        chunk_map_release(&load->map);
    }
    if (has_old_size)
        file_refresh(load->file, load->deadline_ms, load->done, load->arg);
    else
        load->done(load->arg, status);
    file_drop(load->file);
    free(load);
}

static void finish_piece(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct map_load *load = op->arg;
    struct msg_meta_chunks_r r = {0};
    if (status == 0 && reply->code != MSG_meta_chunks_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_chunks_r(reply->body, &r);
    if (status == 0 && (!layout_is_valid(r.layout)))
        status = -ERR_PROTOCOL;
    if (status == 0 && load->next == 0) {
        load->as_of.layout = r.layout;
        load->as_of.chunk_generation = r.generation;
        load->cuts = (struct power_cuts){r.is_unflushed != 0, r.cut_generation};
    }
    /* Start again if the file has moved to another layout since the first piece, or if this client
     * has cloned, committed or copied on write some chunks. */
    if (status == 0 && (load->as_of.layout != r.layout ||
                        load->made_commits != file_map(load->file)->made_commits ||
                        chunk_map_is_newer(file_map(load->file), load->as_of.chunk_generation))) {
        chunk_map_release(&load->map);
        load->next = 0;
        load_piece(load);
        return;
    }
    if (status == 0)
        status = chunk_map_add(&load->map, &r.chunks);
    uint32_t next = load->map.count != 0 ? load->map.slots[load->map.count - 1].index + 1 : 0;
    next = r.resume != 0 ? r.resume : next;
    if (status == 0 && !r.end && next <= load->next)
        status = -ERR_PROTOCOL; /* no progress */
    load->next = next;
    if (status == 0 && !r.end)
        load_piece(load);
    else
        load_end(load, status);
}

/* Runs in the name of the mount: a caller that may open a file may also see its map. */
static void load_piece(struct map_load *load)
{
    struct meta_op *op = meta_op_new(load->file->c, finish_piece, load);
    if (load->next == 0)
        load->made_commits = file_map(load->file)->made_commits;
    encode_meta_chunks(&op->call.body, &(struct msg_meta_chunks){.inode = load->file->inode,
                                                                 .first_index = load->next,
                                                                 .count_max = PAGE_SLOTS});
    op->call.deadline_ms = load->deadline_ms;
    op->call.passed_place = file_passed_place(load->file);
    meta_op_start(op, META_READ, MSG_meta_chunks);
}

void file_map_load(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg)
{
    struct map_load *load = xcalloc(1, sizeof *load);
    load->file = file_hold(f);
    load->as_of.data_version = f->attr.data_version;
    load->deadline_ms = deadline_ms;
    load->done = done;
    load->arg = arg;
    load_piece(load);
}

/* ---- refresh: attributes, then the map ---- */

struct refresh {
    struct client_file *file; /* a reference */
    uint64_t deadline_ms;
    client_done_fn *done;
    void *arg;
};

static void finish_refresh(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct refresh *refresh = op->arg;
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status == 0 && file_is_superseded(refresh->file, &entry.attr))
        status = -ERR_STALE_HANDLE;
    if (status == 0) {
        file_absorb(op->c, &entry.attr, op->leased_at);
        file_map_load(refresh->file, refresh->deadline_ms, refresh->done, refresh->arg);
    } else {
        refresh->done(refresh->arg, status);
    }
    file_drop(refresh->file);
    free(refresh);
}

void file_refresh(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg)
{
    struct refresh *refresh = xcalloc(1, sizeof *refresh);
    *refresh = (struct refresh){
        .file = file_hold(f), .deadline_ms = deadline_ms, .done = done, .arg = arg};
    struct meta_op *op = meta_op_new(f->c, finish_refresh, refresh);
    encode_meta_getattr(&op->call.body, &(struct msg_meta_getattr){.inode = f->inode});
    op->call.deadline_ms = deadline_ms;
    op->call.passed_place = file_passed_place(f);
    meta_op_start(op, META_READ, MSG_meta_getattr);
}
