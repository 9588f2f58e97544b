/* What the two halves of copies.h share: copies.c, which walks, and copies_file.c, which has files
 * copied. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_COPIES_PRIVATE_H
#define CAIRN_METASERVER_CHUNKSERVERS_COPIES_PRIVATE_H

#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "metaserver/chunkservers/copies.h"
#include "metaserver/chunkservers/jobs.h"

enum { COPIES_CHANGES_MAX = 1024 }; /* in one entry */

enum moving_state { MOVING_WAITING, MOVING_BEGINNING, MOVING_COPYING, MOVING_ENDING };

/* Who gave a file up, as it was then. Written since, it is another one. */
struct given_up {
    uint64_t data_version;
    uint64_t runs; /* a bit for each */
};

/* A file with chunks, or one that waits. */
struct moving {
    struct list node; /* in copies.files */
    unsigned run;
    uint64_t inode, term;
    enum moving_state state;
    bool is_proposed; /* its command is on the way; */
    bool is_dropped;  /* then it is freed */
    bool was_asked;   /* a mount, whether it still writes */
    uint8_t reason;   /* enum job_reason: why it does not get on; 0 = nothing worth telling */
    uint64_t due_ms, pause_ms, begun_ms;
    struct copies_item item;
    uint32_t generation; /* of its new chunks */
    uint32_t next_index; /* of the first chunk that was not given out */
    uint32_t given, copied;
    unsigned lost_tries;      /* in which a chunkserver said that nobody has all its bytes */
    struct given_up given_up; /* by this run, and by those that had it before */
};

/* So many tries ask every member: then the job ends without the file. */
static inline bool moving_is_lost(const struct moving *f)
{
    return f->lost_tries >= COPIES_MAX;
}

/* HUNGRY: has chunks to give out. LOST: waits long; there may be very many. */
enum moving_list { MOVING_ALL_ELSE, MOVING_HUNGRY, MOVING_LOST, MOVING_LISTS };

/* Directories and files without chunks that one entry changes. */
struct changes {
    struct run *run;
    uint64_t term;
    unsigned count, files;
    bool is_proposed;
    struct rec_inode_ref inodes[COPIES_CHANGES_MAX];
    bool has_ticket[COPIES_CHANGES_MAX]; /* a file */
};

struct copies_left {
    uint64_t files, chunks, bytes;
};

struct run {
    uint32_t job; /* 0 = free */
    bool is_running, is_ending;
    struct copies_walk walk;
    struct copies_walk count; /* ahead of it, in the same order: how much there is to do */
    bool has_found;           /* in this walk */
    bool is_passed_over;      /* a file: too many wait, or another job has it in hand */
    uint64_t again_ms;
    struct copies_left counted; /* by the count that is under way, or the last one */
    struct copies_left left;    /* by the last one that came to its end, less what is done */
    bool is_counted;            /* there was one in this term */
    unsigned in_hand, copying;  /* files; the second: of these, that do not wait */
    unsigned lost;              /* of those in hand */
    unsigned others;            /* in this walk: files that another job has in hand */
    unsigned lost_seen;         /* in this walk: files that it gave up */
};

struct copies {
    struct loop_timer soon;
    struct run runs[JOBS_RUNNING_MAX];
    struct copy_tasks tasks;
    struct map by_inode; /* struct moving */
    struct list files[MOVING_LISTS];
    uint64_t look_at_lost_ms;
    unsigned waiting; /* files */
    unsigned lost;    /* files in hand */
    struct changes changes;
    unsigned running; /* jobs */
    unsigned turn;    /* who is first, so that nobody is always last */
};

/* ---- copies_file.c ---- */

/* The run has it in hand from now on; it waits. */
struct moving *moving_add(struct copies *c, struct run *run, uint64_t inode);
/* It is done, or nobody wants it any more. */
void moving_drop(struct metaserver *m, struct moving *f);
/* It is as it was; later again. For errors that say it is another file now it is dropped. */
void moving_put_off(struct metaserver *m, struct moving *f, int status);
/* Its ticket was taken, and is its own from now on. */
void moving_begin(struct metaserver *m, struct moving *f, const struct copies_item *item);
/* All its chunks are copied. */
void moving_end(struct metaserver *m, struct moving *f);
/* Gives out the chunks that there is room for. */
void moving_feed(struct metaserver *m);
/* The news above have come: what follows from them is done in a moment. */
void copies_hurry(struct copies *c);
bool copies_is_of_this_term(const struct metaserver *m, uint64_t term);
/* So much is done. */
void copies_less_left(struct run *run, const struct copies_left *done);

#endif
