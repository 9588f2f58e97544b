/* The data of files: what is buffered, in flight or prefetched, and in which order calls run.
 *
 *   data.c        life of a file's data; the calls for flush, truncate and fallocate
 *   gate.c        the order of calls, and the preconditions of a write or resize
 *   credit.c      pays for growth below a quota
 *   write.c       writes and appends
 *   write_buf.c   written data by 1 MiB windows, until it is synced and committed
 *   write_room.c  the limits of that buffer: writers wait, and flushes free it
 *   write_send.c  pieces -> requests, limits in flight, replies
 *   flush.c       flush and fsync
 *   close_behind.c  a close that does not wait for its flush
 *   commit.c      gives the leader size, time and new chunks
 *   map_load.c    gets the chunk map from the leader
 *   resend.c      sends the buffer again, after a power cut or a lost session
 *   resize.c      truncate, fallocate
 *   reserve.c     disk space for fallocate
 *   cow.c         a copy of a frozen chunk, before its first change
 *   clone.c       copies that move no data
 *   read.c        a read from buffered pieces, holes and fetches
 *   read_ahead.c  fetches from chunkservers, sequential detection, the cache of fetched data
 *   seek.c        where data and holes are
 *
 * In sync/:
 *   flush_sync.c  their syncs of chunks
 *   unflushed.c   the unsynced writes of mounts of the previous release
 *   mark.c        spares the commits of a series of fsyncs
 *
 * client/chunk/chunk_io.h runs each operation on a chunk.
 *
 * The invariants:
 *   - Unsent pieces of a file never overlap. A request lies in one window. Two requests in flight
 *     never touch the same block (chunkserver/chain/chain.h relies on it).
 *   - In a mount, every byte is in a piece until it is synced and committed. So a read that
 *     captures the pieces when it begins sees every earlier write, even after a power cut.
 *   - A commit names only what is synced. So the writes of a clean file are durable.
 *   - A dirty file has a reference.
 * All on the client's loop. */
#ifndef CAIRN_CLIENT_FILE_DATA_H
#define CAIRN_CLIENT_FILE_DATA_H

#include "client/chunk/chunk_io.h"
#include "client/file/file.h"
#include "client/pure/chunk_state.h"

enum {
    WINDOW_SIZE = CHUNK_IO_BYTES_MAX,        /* requests never cross its bounds, so that a stream's
                                                requests never share a block */
    FILE_FLYING_MAX = 8 << 20,               /* bytes of writes under way per file */
    FILE_BUFFERED_MAX = 2 * FILE_FLYING_MAX, /* more is no faster, and another mount waits for it */
    FILE_KEPT_SYNC = 32 << 20,               /* so many kept bytes of a file start a flush */
    FILE_KEPT_MAX = 3 * FILE_KEPT_SYNC,      /* a stream goes on during that flush */
    ALL_FLYING_MAX = 64 << 20,               /* and over all files */
    CHUNK_FLYING_MAX = 48,                   /* requests per chunk; a head refuses the 65th */
    PAUSE_BUFFERED_MAX = 8 << 20, /* over all files, during a pause: all clients wait for it */
    PIECES_MAX = 2048,            /* over all files: each may be a request, however small */
    GATHER_SIZE = 128 << 10,      /* small writes that follow one another are copied together */
    IDLE_SEND_MS = 1000,          /* unsent data leaves after this long without a write */
    COMMIT_MS = 5000,             /* a long writer's data is flushed this often (D11) */
    MARK_COMMIT_MS = 100,         /* and so soon after an fsync that has deferred its commit */
    ZERO_SIZE = 1 << 20,          /* of the shared zeros that holes are read from */
};

/* ---- of the client ---- */

struct client_data {
    struct client *c;
    /* Of the pieces that are unsent or under way, and of the kept ones. The sum is bounded by
     * write_buffer_bytes. */
    uint64_t buffered_bytes, kept_bytes;
    unsigned piece_count; /* unsent or under way; bounded by PIECES_MAX */
    uint64_t flying_bytes;
    struct list senders;      /* files that wait for capacity in ALL_FLYING_MAX */
    struct list unsent_files; /* files with unsent pieces */
    struct list dirty_files;
    struct list closers; /* closed files that wait to send together */
    uint64_t closers_bytes, closers_count;
    struct loop_timer closers_timer;
    struct list keepers;          /* files with kept pieces, for which no flush was started */
    struct loop_timer room_timer; /* starts such flushes */
    uint64_t moved_ms;            /* when a write or a sync has last succeeded */
    bool is_stalled;              /* since then, a writer has waited in vain for the full buffer */
    struct list room_waiters;     /* writes whose callback waits for buffer space */
    struct list fetched;          /* cached fetches, the oldest first */
    uint64_t fetched_bytes;       /* of them; bounded by read_ahead_bytes */
    struct buf *zeros;
    const struct read *answering; /* during its callback, if its pieces lie in its segments */
    struct list retrying;         /* files whose first call waits for gate_retry_all */
    struct loop_timer retry_timer;
};

/* ---- pieces and windows ---- */

struct piece {
    struct list node; /* window->pieces, request->pieces or window->kept, in order of offset */
    uint64_t offset;
    uint32_t size;
    uint32_t room; /* free bytes at the end of a gather buffer */
    struct buf *buf;
    size_t at;
    /* Of a kept piece: its share of kept_bytes, and the file's write_count at its reply. Else 0. */
    uint32_t cost;
    uint64_t kept_at;
};

struct window {
    struct file_data *fd;
    uint64_t index; /* offset / WINDOW_SIZE */
    struct list pieces, requests, kept;
    struct list kept_node; /* in fd->windows_kept while it has kept pieces */
    struct list node;      /* in fd->windows_unsent while it has pieces */
    struct list full_node; /* in fd->windows_full while they reach its end */
    /* By block: 1 while a request under way touches it. */
    uint8_t is_flying[WINDOW_SIZE / BLOCK_SIZE];
};

struct write_request {
    struct list node; /* window->requests */
    struct window *window;
    struct list pieces;
    struct chunk_io io;
};

/* ---- of a file ---- */

/* Only mark.c changes it. All zero: no mark, and no series. */
struct file_mark {
    enum {
        MARK_NONE,
        MARK_UNSURE, /* the leader may have it: it must be removed, and must not be used */
        MARK_SET,
    } state;
    bool owes_time;     /* an fsync has deferred its commit, and none has succeeded since */
    unsigned series;    /* fsyncs after overwrites, in a row; counts up to SERIES_MIN */
    uint64_t synced_ms; /* when the last of them ended */
};

struct file_data {
    struct client_file *f;
    bool held; /* f is dirty, so this has a reference to it */

    /* write_buf.c, write_send.c */
    struct map windows;         /* index -> struct window */
    struct list windows_unsent; /* in order of their first piece */
    struct list windows_full;   /* those that may leave without a push */
    struct list windows_kept;
    uint64_t kept_bytes;     /* bounded by FILE_KEPT_MAX */
    unsigned piece_count;    /* unsent or under way */
    uint64_t buffered_bytes; /* of them; bounded by FILE_BUFFERED_MAX */
    unsigned request_count;
    uint64_t flying_bytes;
    bool push;       /* send everything, not only full windows */
    bool syncs_last; /* during this push, the last request to each chunk has CHUNK_WRITE_SYNC */
    struct list sender_node, unsent_node, dirty_node, keeper_node, closer_node;
    struct loop_timer idle_timer, commit_timer;
    struct chunk_states chunks;
    uint64_t fail_floor;  /* lowest offset of a write that failed; UINT64_MAX = none */
    uint64_t write_count; /* writes accepted so far */
    uint64_t moved_ms;    /* when one last made progress */
    uint64_t stalled_ms;  /* since when a tool's data waits for a session; 0 = it does not */
    bool is_stalled;      /* since moved_ms, a writer has waited in vain for the file's buffer */

    /* resend.c */
    struct loop_timer resend_timer; /* no step begins while it runs */
    int resend_failure;             /* of a step, if it is final */
    bool is_gap_zeroed;

    /* flush.c */
    struct list flushes;      /* in order; the first may be beyond its data stage */
    unsigned flushes_of_data; /* those that wait for data; new writes wait behind them */
    uint64_t committed_count; /* write_count of the last commit that ended, */
    uint64_t queued_count;    /* and of the last one that was put into the queue (queue.h) */
    bool is_commit_open;      /* the last one may take effect, and has had no reply */
    bool is_commit_due;       /* commit_timer has found the file busy: defer no commit */
    struct file_mark mark;

    /* gate.c: operations that must not overlap others */
    bool gate_closed;
    struct list waiting;    /* struct data_call behind the gate */
    uint64_t abandons;      /* raised by file_data_abandon: callbacks from before it do nothing */
    struct list resizes;    /* of resize.c */
    struct list retry_node; /* in data->retrying; the gate is closed meanwhile */

    struct list seeks;  /* of seek.c */
    struct list clones; /* of clone.c */

    /* read.c, read_ahead.c */
    struct list reads;
    uint64_t retry_until_ms; /* see read_set_deadline */
    int retry_status;        /* of the read that has set it */
    struct list fetches;     /* all of this file */
    unsigned fetch_count;
    uint64_t stream_next, stream_bytes; /* where a sequential reader would go on; how far it came */
};

struct file_data *file_data_get(struct client_file *f); /* makes it when there is none */
/* A write was accepted. */
void file_data_dirty(struct file_data *fd, const struct client_handle *h, uint64_t offset,
                     uint64_t end);
/* Everything is committed or given up. */
void file_data_clean(struct file_data *fd);

/* ---- close_behind.c ---- */

/* True if it has started the flush of the handle's close, which need not wait. */
bool close_behind(struct client_handle *h);
/* Of client_data.closers_timer. */
void close_behind_on_timer(void *data);

/* ---- commit.c ---- */

/* What a commit tells: MADE the chunks that came into being, TOUCHED of the others only how much
 * data they have now. */
enum slots_wanted {
    SLOTS_MADE = 1,
    SLOTS_TOUCHED = 2,
};
/* The caller releases them. */
struct commit_slots commit_slots_take(struct file_data *fd, unsigned wanted);
void commit_slots_release(struct commit_slots *slots);

/* ---- unflushed.c ---- */

/* True if an fsync may have writes of another mount to cover. */
bool unflushed_may_exist(const struct client_file *f);
/* An fsync begins: the chunks of such writes count as unsynced. */
void unflushed_cover(struct file_data *fd);
/* The leader may have a new unflushed tail of the file. */
void unflushed_note(struct chunk_map *map);
/* True if the leader may have cut the file since its map was loaded, or is about to. */
bool unflushed_may_be_cut(const struct client_file *f);
/* Sends meta_synced for the commits up to this attr.version. `generation` is the map's when the
 * syncs began: the leader refuses if it has cut the file since. */
void unflushed_tell_synced(struct client_file *f, uint64_t version, uint32_t generation,
                           uint64_t deadline_ms, client_done_fn *done, void *arg);

/* ---- mark.c; flush.h has the rest ---- */

/* The reply to a commit has said that the mark is set. */
void mark_confirm(struct file_data *fd);
/* The mark is removed, or the session that had it is over. */
void mark_forget(struct file_data *fd);

/* ---- resend.c; resend.h has the rest ---- */

/* Of file_data.resend_timer. */
void resend_on_timer(void *fd);

/* ---- write_buf.c ---- */

/* Puts [offset, offset + size) in, over what is there; takes no reference of its own when it
 * copies. Splits at window bounds. */
void write_buf_put(struct file_data *fd, uint64_t offset, struct buf *buf, size_t at,
                   uint64_t size);
/* The next stretch from `offset` on, at most up to `end`: buffered (the newest piece) or not. */
struct stretch {
    uint64_t size;
    struct buf *buf; /* NULL = not buffered */
    size_t at;
};
void write_buf_look(struct file_data *fd, uint64_t offset, uint64_t end, struct stretch *ret);
/* Takes the next run of pieces of the window that may be sent now out of it, into `ret_pieces`:
 * contiguous, at most NET_SLICES_MAX; sharing no block with a request under way.
 * False when there is none. */
bool write_buf_take_run(struct window *w, bool push, struct list *ret_pieces);
/* The request of such a run has ended: frees its pieces, and its blocks may be sent again. */
void write_buf_end_run(struct window *w, struct list *pieces);
/* The same, but the pieces stay, as kept ones. */
void write_buf_keep_run(struct window *w, struct list *pieces);
/* Frees the pieces that were kept when the file's write_count was at most this. */
void write_buf_release(struct file_data *fd, uint64_t write_count);
/* Frees the kept bytes from that offset on. */
void write_buf_cut_kept(struct file_data *fd, uint64_t end);
/* Makes the kept bytes unsent again, where no newer ones are. No request may be under way. */
void write_buf_unkeep(struct file_data *fd);
/* The lowest offset of an unsent or kept byte; UINT64_MAX if there is none. */
uint64_t write_buf_first_offset(const struct file_data *fd);
bool write_buf_is_full(const struct window *w); /* its last run reaches its end */
void window_tidy(struct window *w);             /* frees it when it is empty */
void write_buf_drop_all(struct file_data *fd);

/* ---- write_send.c ---- */

struct data_call;

/* Removes the chunk from the file if it was created here and is not committed. */
void chunk_state_unmake(struct file_data *fd, struct chunk_state *state);
/* Sends what may be sent. */
void write_send(struct file_data *fd);
/* Call it when capacity is free again, or when memory has run short. */
void write_send_others(struct client_data *data);
/* Takes the requests in flight back, and keeps their pieces. Their session must have ended. */
void write_send_cancel(struct file_data *fd);
void write_send_abandon(struct file_data *fd, int status);

/* ---- write_room.c ---- */

/* True while the buffer is full, for this file or for all. */
bool write_must_wait(const struct file_data *fd);
/* True if it is full, and has not shrunk since a writer has given up on it. */
bool write_is_stalled(const struct file_data *fd);
/* Ends a write that is in the buffer, as soon as that is within its limits. */
void write_room_wait(const struct data_call *call);
void write_room_wake(struct client_data *data);
/* Fails the file's waiting writers. */
void write_room_abandon(struct file_data *fd, int status);
/* A write or a sync of the file has succeeded. */
void write_note_progress(struct file_data *fd);
/* Call it when the file has kept more, or a flush has ended. Soon starts the flushes that are due.
 */
void write_room_note_kept(struct file_data *fd);
/* Of client_data.room_timer. */
void write_room_on_timer(void *data);
/* True if the buffer is down to the size that it has during a pause. */
bool write_buffer_is_small(const struct client_data *data);

/* ---- flush.c ---- */

/* Something ended: flushes whose data is acknowledged go on. */
void flush_resume(struct file_data *fd);
/* The chunk has lost its unsynced growth, and nothing will send it again. The file ends before it:
 * no flush commits it, and an append goes there. */
void flush_take_back(struct file_data *fd, struct chunk_state *state);
/* The file is stranded. Its flushes begin again, and wait for the resend. */
void flush_rewind(struct file_data *fd);
/* True if one of them still awaits a reply of the leader. */
bool flush_is_at_leader(const struct file_data *fd);
/* The bytes by which the client has let the file grow, and that are not committed. */
uint64_t flush_owed_bytes(const struct client_file *f);
void flush_abandon(struct file_data *fd, int status);
/* The deadline of a flush: `timeout` after the last acknowledged write. Much data on a slow route
 * is no stall. */
uint64_t flush_deadline(const struct file_data *fd, uint64_t deadline_ms);
/* Ends at that deadline with -ERR_TIMEOUT while data is under way: this stays dirty, and the next
 * flush waits for it (B14). */
void flush_start(struct file_data *fd, enum flush_kind kind, uint64_t deadline_ms,
                 client_done_fn *done, void *arg);
/* Starts the commit of growth, unless a flush or resize is under way. */
void flush_growth(struct client_file *f);
/* The same for any uncommitted write. */
void flush_dirty(struct client_file *f);

/* ---- gate.c ---- */

enum call_kind {
    CALL_READ = 1,
    CALL_WRITE,
    CALL_FLUSH,
    CALL_RESIZE,
    CALL_SIZE, /* only waits until the size is known */
    CALL_OPEN, /* for writing: only waits until the mount has given up READ */
};

/* The check of a precondition returns 0 if it holds, an error that fails the call, or this. */
enum { GATE_WAIT = 1 };

/* How far a call has come through the preconditions. Only gate.c changes it. */
struct gate_progress {
    const struct gate_step *step; /* that the call has waited for last; NULL = none */
    int status;                   /* with which that wait has ended */
    unsigned steps_done;          /* it has waited for the last of these */
    uint64_t give_up_ms;          /* the end of its retries; 0 before the first one */
    /* Of a copy-on-write that has yielded (gate_yield): its chunk, and its deadline; 0 = none. */
    uint32_t cow_index;
    uint64_t cow_deadline_ms;
};

/* A call that waits at the gate. */
struct data_call {
    struct list node; /* fd->waiting */
    enum call_kind kind;
    struct client_file *f; /* a reference */
    uint64_t deadline_ms;
    uint64_t offset;
    struct client_append *append; /* NULL: a write to `offset` */
    size_t size, at;
    struct buf *buf;
    uint32_t uid, gid;
    uint8_t marks;        /* of the handle */
    uint64_t errors_told; /* of the handle that writes */
    uint64_t lock_losses; /* of the client; gate_submit sets it */
    enum flush_kind flush;
    struct gate_progress progress;
    bool is_direct, is_writeback, has_waited;
    bool is_retry;           /* a read: see read_set_deadline */
    struct loop_timer timer; /* of a read, stat or open that waits: its deadline */
    /* The size when the kernel's attributes were replaced while this call waited; or 0. */
    uint64_t invalidated_size;
    struct resize *resize;
    client_read_fn *read_done;
    client_done_fn *done;
    void *arg;
};
/* Runs the call at once, or queues a copy until it may run. */
void gate_submit(struct data_call *call);
/* Refuses a call that was taken from fd->waiting, and frees it. */
void gate_end_call(struct data_call *take_call, int status);
/* True if a new call of this kind would wait behind others. */
bool gate_must_wait(const struct file_data *fd, enum call_kind kind);
/* The exclusive operation has ended. The calls that came meanwhile run, in order. */
void gate_open(struct file_data *fd);
/* F33: asks whether the copy-on-write `r` shall end unfinished, because it is all that delays the
 * return of the delegation. If true, the caller finishes `r`. The call that has needed it waits for
 * the next delegation, and then checks all its preconditions again. */
bool gate_yield(const struct resize *r);
/* Checks the preconditions again for all calls that wait for news from the leader. If `status` is
 * an error, the call of this inode fails with it. */
void gate_retry_all(struct client *c, uint64_t inode, int status);
/* The data stage of a flush ended: writes that waited go on. */
void gate_resume(struct file_data *fd);
/* Runs the waiting calls that the mode `mode` (enum deleg_mode) allows, although the delegation is
 * being returned. */
void gate_run(struct file_data *fd, uint8_t mode);
/* The same for a waiting truncate alone. */
void gate_run_truncate(struct file_data *fd);
/* Fails the calls that wait for a delegation which was not granted. If the error is temporary,
 * calls with time left wait for the next request, at most until it ends. */
void gate_fail(struct file_data *fd, int status);
/* Closes the gate until the file's attributes and chunk map are loaded. */
void gate_await_map(struct client_file *f);

/* ---- write.c ---- */

/* Buffers a write that has passed the gate. */
void write_run(struct data_call *call);
/* The end of what this client may write or reserve in a file: 16 TiB in an export, because the
 * leader refuses its commits of higher chunks (S32). */
uint64_t write_end_max(const struct client *c);

/* ---- resize.c ---- */

enum resize_kind {
    RESIZE_TRUNCATE = 1,
    RESIZE_GROW,
    RESIZE_ZERO,
    RESIZE_GAP,   /* a write is about to move the end to `size` */
    RESIZE_RENEW, /* an unclean file is about to change: it gets a new chunk generation */
    RESIZE_COW,   /* a frozen chunk is about to change */
    RESIZE_CLONE,
    RESIZE_MAP, /* only loads the chunk map */
};

/* A change of size, or of a range to zeros: flush, zero, tell the leader. */
struct resize {
    struct list node; /* fd->resizes */
    struct file_data *fd;
    struct client_file *f; /* a reference, from the start on */
    enum resize_kind kind;
    struct client_caller who;
    bool by_handle;
    bool is_like_write;      /* a small fallocate: it leaves its commit to the next flush */
    bool commits;            /* ZERO: tells the leader that contents changed */
    struct loop_timer timer; /* a copy-on-write rests, or a reservation waits for newer figures */
    uint64_t room_first_ms, room_asked_ms; /* its first request for them, and its last */
    uint64_t room_deadline_ms;             /* for figures that are not known */
    uint64_t epochs; /* the sum of those of the last pauses, at that first request */
    bool is_idle;    /* a reservation waits for these figures, or gives up: it changes no file */
    uint64_t size;   /* TRUNCATE: the new size; GROW: its lower bound */
    uint64_t growth; /* GROW: the bytes that were paid for */
    uint64_t zero_from, zero_end;       /* asked for: reads as zeros afterwards */
    uint64_t reserve_from, reserve_end; /* gets disk space; both 0 = nothing */
    uint64_t gap_from; /* the end moves from here to `size`; UINT64_MAX = it does not */
    struct {
        uint32_t index, generation; /* of the last copy; generation 0 = there was none */
        unsigned tries, damaged;    /* copies; and the last ones that have met damage */
        bool is_in_place;           /* the copy did not fit, and it has asked to do without */
        bool frees_source;          /* so the leader has replied, and left the slot frozen */
        uint8_t cold_layout;        /* of the chunk, at the last copy */
        uint64_t bundle;            /* the same */
        uint64_t deadline_ms;       /* of an earlier attempt that has yielded; 0 = none */
    } cow;
    client_attr_fn *done; /* or done_plain */
    client_done_fn *done_plain;
    void *arg;

    uint64_t deadline_ms;
    uint64_t abandons;      /* of fd, at the start */
    uint64_t sessions_lost; /* of the client, at the start */
    bool abandoned, at_leader;
    struct list changes; /* chunk operations under way */
    unsigned change_count;
    uint32_t first_chunk, next_chunk, end_chunk;
    bool is_map_old, refreshed; /* a chunk is gone: it may have moved to another table */
    int status;
    struct wire_attr attr; /* TRUNCATE: from before the request, then from the leader's reply */
};
/* Brings it to the gate. */
void resize_submit(struct resize *take_resize, uint64_t deadline_ms);
/* It has passed the gate. If it needs no server at all, ends and frees it, and returns true. */
bool resize_try_locally(struct resize *r);
/* The gate is closed for it. Takes the memory. */
void resize_start(struct resize *take_resize, uint64_t deadline_ms);
struct resize *resize_new(struct file_data *fd, enum resize_kind kind,
                          const struct client_caller *who);
/* The end moves to `size` over a chunk that may have old bytes behind the present end. */
bool resize_meets_old_bytes(const struct client_file *f, uint64_t size);
/* Fails a resize that will not run. */
void resize_refuse(struct resize *take_resize, int status);
void resize_abandon(struct file_data *fd, int status);

/* ---- reserve.c, seek.c, clone.c ---- */

/* A reservation waits no longer for space to be freed. */
void reserve_hurry(struct file_data *fd);
void seek_abandon(struct file_data *fd, int status);
void clone_abandon(struct file_data *fd, int status);

/* ---- read.c, read_ahead.c ---- */

struct segment; /* a part of a read that waits for a fetch */
void read_start(const struct data_call *call);
/* The kernel repeats a failed read-ahead at once, for the one page that its program waits for. That
 * program's time is over. So after a read has run out of time, such a read gets READ_GRACE_MS. */
void read_set_deadline(struct data_call *call);
/* A read has failed. Returns the status to report: for a late retry, that of the read before it. */
int read_note_failure(struct file_data *fd, bool is_retry, int status);
enum { READ_GRACE_MS = 1000 }; /* enough for a server that is well */
void read_abandon(struct file_data *fd, int status);
/* The fetch it waits for has ended. */
void read_segment_ready(struct segment *segment, int status);
struct segment *segment_of_waiter(struct list *node);

/* Data being fetched or fetched: [offset, offset + size) of the file, in one chunk. */
struct fetch {
    uint64_t file_end;    /* the file's size when it was asked for */
    struct list node;     /* fd->fetches */
    struct list lru_node; /* data->fetched while cached */
    struct list waiters;  /* struct segment */
    struct file_data *fd;
    uint64_t offset;
    uint32_t size;
    uint32_t served; /* bytes that reads took; after all of them no read will come again */
    bool cached, ready;
    unsigned readers; /* segments that point to it */
    struct chunk_io io;
};
/* Returns the cached or pending fetch that covers the start of [offset, end), which lies in one
 * window and in no hole. Otherwise starts one, up to generous_end if that is further; it is then
 * kept for later reads. The caller drops its reference with fetch_unref. */
struct fetch *read_ahead_fetch(struct file_data *fd, uint64_t offset, uint64_t end,
                               uint64_t generous_end, uint64_t deadline_ms);
void fetch_served(struct fetch *fetch, uint32_t size);
void fetch_unref(struct fetch *fetch);
/* A read of [offset, end) moves its stream on. True when it is sequential: fetch up to *ret_until.
 */
bool read_ahead_note(struct file_data *fd, uint64_t offset, uint64_t end, uint64_t *ret_until);
/* Begins fetching ahead up to `until`. */
void read_ahead_run(struct file_data *fd, uint64_t from, uint64_t until);
/* If one fetch has all of the file, keeps its bytes beyond the close (client/core/tail.h). */
void read_ahead_keep(struct client_file *f);
/* Cached data that touches the range is not right any more. */
void read_ahead_drop(struct file_data *fd, uint64_t offset, uint64_t end);
void read_ahead_abandon(struct file_data *fd);

static inline uint64_t offset_clamp(uint64_t offset, uint64_t from, uint64_t end)
{
    if (offset < from)
        return from;
    return offset > end ? end : offset;
}

#endif
