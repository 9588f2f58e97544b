/* The state of one bundle under way, for the three files of the mover. bundling.c explains the
 * steps. */
#ifndef CAIRN_METASERVER_MOVER_BUNDLING_H
#define CAIRN_METASERVER_MOVER_BUNDLING_H

#include "metaserver/mover/mover.h"

enum {
    PAUSE_FIRST_MS = 250, /* after a failure; it doubles */
    PAUSE_MAX_MS = 30000,
    BUSY_MS = 60000,  /* a job waits so long for a file to be idle */
    PACKER_MS = 3000, /* the packer waits so long for a file, or for a shard */
};

enum step {
    STEP_GATHERING,
    STEP_SEALING,
    STEP_BEGINNING,
    STEP_READY,
    STEP_WRITING,
    STEP_WRITTEN,
    STEP_ENCODING,
    STEP_COMMITTING,
    STEP_DONE,
};

struct member {
    struct bundling *of;
    struct rec_member rec;
    uint32_t trimmed_length; /* as in struct verdict */
    uint64_t data_version;   /* of its file, when it was last looked at */
    enum { MEMBER_LOOSE, MEMBER_SEALING, MEMBER_SEALED, MEMBER_OUT } state;
    bool is_pinned;
};

struct bundling {
    struct list node;
    struct bundlings *set; /* NULL: it is dropped, and its last callback frees it */
    struct bundle_form form;
    uint16_t export_id;
    enum step step;
    uint8_t reason; /* enum job_reason: why it is blocked; 0 = none */
    unsigned pending, tries, lost_tries;
    uint64_t term, since_ms, due_ms;
    uint64_t unblocked_ms; /* when it last was not blocked */
    /* Of a single: the table and the shard in which its parts free at least their own size; else
     * the layout is 0. */
    struct wire_shardref frees;
    bool takes_space;     /* as in the order of any member */
    uint32_t data_blocks; /* of a single, as in bundle_commit */
    /* Of the present try. */
    uint64_t number;
    struct bytes plan; /* the task borrows it */
    unsigned tasks_left;
    uint64_t epoch, part_bytes;
    struct cold cold;

    uint32_t blocks;
    unsigned count;
    struct member members[];
};

/* ---- bundling.c. Each of these may free `b` ---- */

/* Takes its next step, if it can. `may_begin`: it may also start something new. */
void bundling_tend(struct metaserver *m, struct bundling *b, bool may_begin);
/* Ends it, and counts the chunks that a job still has to move. */
void bundling_finish(struct metaserver *m, struct bundling *b);
/* Ends it without counting. */
void bundling_drop(struct metaserver *m, struct bundling *b);

/* ---- bundling_tasks.c ---- */

/* 0 if the shards of its bundle are ready; else why not. */
enum job_reason bundling_obstacle(struct metaserver *m, const struct bundling *b);
/* Notes the present place of each sealed member. Returns how many there are. */
unsigned bundling_plan(struct metaserver *m, struct bundling *b);
/* These issue the tasks that write the replicas, or the parts. Errors as of rewrite_give. */
int bundling_write(struct metaserver *m, struct bundling *b);
int bundling_encode(struct metaserver *m, struct bundling *b);
/* Takes what a successful task has made. An error ends the try. */
int bundling_take_result(struct metaserver *m, struct bundling *b,
                         const struct rec_copy_result *result);

/* ---- bundlings.c: the pace of a set ---- */

/* The job's rate, or that of background work. 0 = no limit. */
uint64_t bundlings_rate(const struct metaserver *m, const struct bundlings *set);
/* True if a single may be written now. */
bool bundlings_have_turn(const struct metaserver *m, const struct bundlings *set);
/* True if the single frees space on the disk that has last been full. */
bool bundlings_is_relief(const struct metaserver *m, const struct bundling *b);
void bundlings_note_full(const struct metaserver *m, struct bundling *failed, uint32_t target);
void bundlings_note_commit(struct bundlings *set);
/* Takes it out of its set. */
void bundlings_remove(struct bundling *b);

#endif
