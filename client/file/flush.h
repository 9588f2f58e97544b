/* What flush.c, flush_sync.c and mark.c share. On the client's loop. */
#ifndef CAIRN_CLIENT_FILE_FLUSH_H
#define CAIRN_CLIENT_FILE_FLUSH_H

#include "client/file/data.h"

enum flush_stage { FLUSH_DATA, FLUSH_QUEUED, FLUSH_SYNC, FLUSH_COMMIT };

struct flush {
    struct list node; /* fd->flushes */
    struct file_data *fd;
    struct client_file *f; /* a reference */
    enum flush_stage stage;
    enum flush_kind kind;
    bool abandoned;
    bool is_void;        /* the file was stranded while the leader had a request: it begins again */
    bool may_leave_mark; /* its caller does not need a clean file */
    bool has_renewed, has_refreshed;
    bool has_committed; /* the commit has its reply */
    bool stays_dirty;   /* it has left the commit to the next one */
    int late; /* a stage timed out: nothing is lost, the next flush starts it again (B14) */
    uint64_t deadline_ms;    /* of the whole call */
    struct loop_timer timer; /* until its own requests keep that deadline */
    uint64_t errors_before;  /* f->error_count */
    uint64_t write_count, blocks_written, growth, size;
    int64_t mtime_ns;
    /* Of the map, and the file's version, when the syncs of an fsync began. */
    uint32_t unflushed_news, generation;
    uint64_t version;
    struct list syncs;
    unsigned sync_count;
    uint32_t *todo;
    unsigned todo_count, todo_next;
    struct commit_slots slots;
    client_done_fn *done;
    void *arg;
};

static inline bool is_late(int status)
{
    return status != 0 && err_retry(status) == RETRY_LATER;
}

static inline bool is_fsync(enum flush_kind kind)
{
    return kind == FLUSH_FSYNC || kind == FLUSH_FDATASYNC;
}

/* ---- flush_sync.c ---- */

/* Starts the sync of one chunk, and counts it in sync_count. Its end calls flush_sync_more. */
void flush_sync_chunk(struct flush *flush, uint32_t index);
/* The chunks stay unsynced. */
void flush_cancel_syncs(struct flush *flush);

/* ---- mark.c ---- */

/* The flush is about to commit its slots. Decides whether that sets a mark. */
void mark_prepare_commit(struct flush *flush);
/* The commit of a flush has ended with this status. */
void mark_note_commit(struct file_data *fd, int status);
/* True if the flush may defer its commit, provided that flush_is_overwrite holds. */
bool mark_may_defer(const struct flush *flush);
/* It does so, and its syncs have ended. The file's timer will commit. */
void mark_defer(const struct flush *flush);
/* The flush has passed all stages. An fsync continues or ends a series. */
void mark_note_flush(const struct flush *flush);
/* True if the file keeps its mark after this flush, and so stays dirty. */
bool mark_stays(const struct flush *flush);
/* Asks the leader to remove the mark. No write may await a commit. */
void mark_remove(struct file_data *fd, uint64_t deadline_ms, client_done_fn *done, void *arg);

/* ---- flush.c ---- */

/* True if neither the file nor a chunk has grown, and nothing has failed. The leader then already
 * has all that is needed to read the data, so the order of sync and commit does not matter (P1). */
bool flush_is_overwrite(const struct flush *flush);
/* Starts further syncs, or the next stage. May end the flush. */
void flush_sync_more(struct flush *flush);

#endif
