/* What the four files behind deleg_driver.h share. On the client's loop. */
#ifndef CAIRN_CLIENT_FILE_DELEG_PRIVATE_H
#define CAIRN_CLIENT_FILE_DELEG_PRIVATE_H

#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "client/pure/deleg.h"

/* The record of one file's delegation. It outlives the open file. */
struct file_deleg {
    struct deleg deleg;
    struct client *c;
    uint64_t inode;
    struct list node;   /* c->delegs.used */
    struct list queued; /* c->delegs.queued: its request waits for capacity */
    struct loop_timer timer;

    /* The leader and the session. */
    uint8_t mode_loading; /* the granted mode, while the chunk map is loading */
    bool is_wanted;       /* recalled meanwhile */
    bool is_shared;       /* it was requested or returned: other mounts use the file, too */
    bool is_counted;      /* the leader was told that it is open here */
    bool is_closing;      /* a request under way says that it is not */
    bool was_silent;      /* other mounts may have had the file meanwhile */
    bool was_lost;        /* with the session: its writes must not go out in the next one */
    bool is_unclean;      /* see delegs_is_unclean */

    /* The pump. */
    bool is_busy;    /* in file_deleg_pump */
    bool is_writing; /* a write-out is under way */
    int late;        /* the last write-out has run out of time, with this status */

    /* The kernel (page_cache.c). Each grant resets the last two. */
    uint64_t told_size; /* the end that the kernel heard of last */
    bool is_told;       /* it has heard of it under this delegation */
    uint64_t read_end;  /* of the highest page that the kernel has read without is_told; or 0 */
};

/* ---- deleg_driver.c ---- */

/* NULL if the file has no record. */
struct file_deleg *file_deleg_find(const struct client *c, uint64_t inode);
/* Finds or creates the record, and marks it as the most recently used. */
struct file_deleg *file_deleg_get(struct client *c, uint64_t inode);
/* Frees the record without telling the leader. No request of it may be under way. */
void file_deleg_destroy(struct file_deleg *t);
/* Does what is due. May run calls, and may destroy the record. */
void file_deleg_pump(struct file_deleg *t);

/* ---- deleg_calls.c ---- */

/* The highest enum deleg_mode that a waiting call of the file needs. `f` may be NULL. */
uint8_t delegs_mode_needed(const struct client_file *f);

/* ---- page_cache.c ---- */

/* Records what the kernel learns about the file's end from a call that runs now. */
void page_cache_note_call(struct file_deleg *t, const struct data_call *call);
/* Starts the invalidation of a return. It ends with client_invalidated. */
void page_cache_invalidate(struct file_deleg *t);
/* Starts the barrier of a return. It ends with client_passed_barrier, or at once. */
void page_cache_barrier(struct file_deleg *t);
/* Marks the waiting calls as older than the invalidation that has just ended. */
void page_cache_note_invalidated(const struct file_data *fd);

#endif
