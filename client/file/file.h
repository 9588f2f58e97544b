/* Open files and their handles, for the rooms above. The structs are in core/state.h. On the
 * client's loop. */
#ifndef CAIRN_CLIENT_FILE_FILE_H
#define CAIRN_CLIENT_FILE_FILE_H

#include "client/core/queue.h"
#include "client/core/inode.h"
#include "client/core/upcalls.h"

/* ---- file.c ---- */

/* Finds or makes; both give a reference that file_drop returns. */
struct client_file *file_get(struct client *c, uint64_t inode);
struct client_file *file_hold(struct client_file *f);
/* Calls `visit` for each file of the client. It references all of them first, so `visit` may run
 * callbacks that close files. */
void files_each(struct client *c, void (*visit)(struct client_file *f, void *arg), void *arg);
/* The size as this client sees it. */
static inline uint64_t file_size(const struct client_file *f)
{
    return f->dirty_end > f->attr.size ? f->dirty_end : f->attr.size;
}
/* Keeps the newer of the known attributes and these; also tells the attribute cache. leased_at as
 * in attr_cache_put. */
void file_absorb(struct client *c, const struct wire_attr *attr, uint64_t leased_at);
/* Applies this client's unflushed size and time to `attr`. */
void file_overlay(struct client *c, struct wire_attr *attr);
/* Which chunk to ask for the bytes from `offset` on. The map must be loaded. */
static inline struct chunk_place file_locate(const struct client_file *f, uint64_t offset)
{
    return chunk_map_locate(file_map(f), f->inode, offset);
}
static inline bool file_is_frozen_at(const struct client_file *f, struct chunk_place place)
{
    return place.exists && (place.has_origin || chunk_place_is_sealed(&place) ||
                            place.id.generation < f->attr.frozen_below);
}
/* The leader has said that the file need not be frozen in this snapshot epoch. */
static inline void file_note_writable(const struct client_file *f, uint64_t epoch)
{
    if (epoch > f->owner->writable_epoch)
        f->owner->writable_epoch = epoch;
}
/* F18: true if the file's snapshot is gone, and a later one has got its inode numbers. */
static inline bool file_is_superseded(const struct client_file *f, const struct wire_attr *attr)
{
    return inode_is_snapped(f->inode) && f->attr.version != 0 && f->attr.version != attr->version;
}
/* A client without delegations can hear of a change before it knows the new chunks. */
static inline bool file_map_is_old(const struct client_file *f)
{
    return (!client_is_mount(f->c) || f->may_lack_slots) &&
           file_map(f)->data_version != f->attr.data_version;
}
struct client_handle *file_handle_create(struct client_file *f, const struct client_caller *who,
                                         uint32_t flags);
/* 0 when it was opened for one of these; -ERR_BAD_HANDLE, or -ERR_IO when it is lost. */
int file_handle_check(const struct client_handle *h, uint32_t flags);
/* True if this client may change the contents: the file is open for writing, or has unfinished
 * changes. */
bool file_may_write(const struct client_file *f);
/* True if the file is open for writing, or about to be. */
bool file_has_writer(const struct client_file *f);
/* Keeps the handle's memory over client_release, for a flush under way. */
void file_handle_hold(struct client_handle *h);
void file_handle_drop(struct client_handle *h);
/* Frees a released handle that no flush uses, and drops its file. */
void file_handle_free(struct client_handle *h);
/* Says that data of it is lost. */
void file_tell_dropped(const struct client_file *f, int status);
/* Like file_lost, for data that could not be written. */
void file_fail(struct client_file *f, int status);
/* The same for a write-back. The kernel calls its page clean, and soon forgets the error. */
void file_fail_write_back(struct client_file *f, int status);
/* The error that no sync of this handle has reported yet, or 0. `is_sync`: also what happened
 * before it was opened, and it counts as reported now. */
int file_take_error(struct client_handle *h, bool is_sync);
/* A write was accepted: the file is dirty up to `end`. Sets time and writer. */
void file_wrote(struct client_file *f, const struct client_handle *h, uint64_t offset,
                uint64_t end);
/* Flushed and committed: nothing of it is only here any more. */
void file_cleaned(struct client_file *f);
/* For meta_call.passed_place, in the requests that prepare a resend (resend.h). */
static inline const struct queued *file_passed_place(const struct client_file *f)
{
    return f->resend != RESEND_NONE ? f->place : NULL;
}
/* Tells the mount to invalidate the file's cached pages. */
void file_discard_pages(struct client_file *f);

/* ---- commit.c ---- */
struct commit_slots {
    struct rec_chunk_slot *items; /* never NULL */
    unsigned count;
    unsigned added_count; /* the first ones are new; the others only update blocks and length */
    bool is_synced, sets_mark; /* as in meta_commit */
};
/* Sends meta_commit in the name of the file's last writer. It raises the size to size_min (0 =
 * unchanged), sets mtime_ns (INT64_MIN = the leader's time), and lists the chunks created or
 * written. Call it after all replicas have synced them. `slots` are borrowed for the
 * call. Keeps a reference to the file until `done`. */
void file_commit(struct client_file *f, uint64_t size_min, int64_t mtime_ns,
                 const struct commit_slots *slots, uint64_t deadline_ms, client_done_fn *done,
                 void *arg);

/* ---- map_load.c ---- */
/* Fetches attributes and the whole chunk map again: for a file that was not opened (truncate by
 * path), or when a chunkserver says that a chunk is gone: it may have moved to another table. Slots
 * made here and not committed stay. The map is then loaded. */
void file_refresh(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg);

/* ---- data.c ---- */
void client_data_create(struct client *c);  /* sets c->data */
void client_data_destroy(struct client *c); /* no file is dirty any more */
/* True if the file has writes that may not be on the disks, as far as this client knows. */
bool file_may_be_unsynced(const struct client *c, uint64_t inode);
/* The file goes: frees file->data (may be NULL). Never dirty. */
void file_data_release(struct client_file *f);
/* Each kind but the last syncs this client's writes, and then commits them. */
enum flush_kind {
    FLUSH_CLOSE,
    FLUSH_STEP, /* of a resize or a return, which a resend waits for: it ends with -ERR_ASK_AGAIN */
    FLUSH_TIMED,         /* no program has asked for it. It may leave the file marked (mark.c) */
    FLUSH_FSYNC,         /* these three also cover the writes of other mounts (unflushed.c) */
    FLUSH_PROGRAM_FSYNC, /* it may set, use and leave a mark */
    FLUSH_FDATASYNC,
    FLUSH_DRAIN, /* a step that only waits until the chunkservers have acknowledged all writes */
};
/* client_flush without a handle. `done` gets the status of this flush; file_fail also keeps errors.
 * Takes its own reference to the file. */
void file_data_flush(struct client_file *f, enum flush_kind kind, uint64_t deadline_ms,
                     client_done_fn *done, void *arg);
/* True if the file is closed, and the write-behind queue has its synced commit, or a place for it.
 */
bool flush_is_queued(const struct client_file *f);
/* After that: the change that was queued last is taken back unless the commit is synced. */
void flush_hold_queue(struct client_file *f, queue_take_back_fn *take_back);
/* A `done` for a flush that no caller waits for (file.c). file_fail keeps an error, or client_close
 * reports it. */
void flush_nobody_waits(void *arg, int status);
/* Drops the unflushed data (the caller has set the error). Requests in flight
 * are abandoned, waiting callbacks end with `status`, the file is clean. */
void file_data_abandon(struct client_file *f, int status);
/* A change of its contents is under way or waits. */
bool file_data_is_busy(const struct client_file *f);
/* Data fetched ahead of reads is no longer right. */
void file_data_forget_read(struct client_file *f);
/* Chunks that were made here and are not committed are none of the file's. */
void file_data_forget_made(struct client_file *f);
/* client_truncate without a handle. by_handle as in meta_setattr. */
void file_data_truncate(struct client_file *f, const struct client_caller *who, uint64_t size,
                        bool by_handle, uint64_t deadline_ms, client_attr_fn *done, void *arg);

/* ---- mark.c ---- */
/* True if the leader may have a mark of this client on the file. The file is dirty then. */
bool mark_may_exist(const struct client_file *f);
/* True if the file is marked, and all its writes are committed: the leader's attributes hold. */
bool mark_is_idle(const struct client_file *f);

/* ---- atime.c ---- */
void read_times_init(struct client *c);
void read_times_release(struct client *c);
/* Now, not in a second. */
void read_times_tell(struct client *c);
void read_times_overlay(const struct client *c, struct wire_attr *attr);

#endif
