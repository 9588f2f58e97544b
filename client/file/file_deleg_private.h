/* What the two halves of deleg_driver.h share: deleg_driver.c, which takes and gives back, and
 * file_opened.c, which opens and closes. */
#ifndef CAIRN_CLIENT_FILE_FILE_DELEG_PRIVATE_H
#define CAIRN_CLIENT_FILE_FILE_DELEG_PRIVATE_H

#include "client/file/deleg_driver.h"
#include "client/pure/deleg.h"

/* It outlives the open file. */
struct file_deleg {
    struct deleg deleg;
    struct client *c;
    uint64_t inode;
    struct list node;   /* c->turns.used */
    struct list queued; /* c->turns.queued: its claim waits for room */
    struct loop_timer timer;
    uint64_t told_size;   /* the end that the kernel heard of last */
    bool is_told;         /* in this turn */
    bool is_shared;       /* it was claimed or given back: other mounts use it, too */
    uint8_t hold_loading; /* granted, but the list of chunks is on its way */
    bool is_wanted;       /* asked back meanwhile */
    bool was_silent;      /* others may have had it meanwhile */
    bool was_lost;        /* with the session: what was written may not go out in the next one */
    bool is_unclean;      /* see delegs_is_unclean */
    bool is_busy;         /* in pump */
    bool is_writing;
    bool is_counted;          /* the leader was told that it is open here */
    struct kept_chunks *kept; /* of the file while it is closed; or NULL */
};

struct file_deleg *deleg_find(const struct client *c, uint64_t inode); /* NULL = none */
struct file_deleg *deleg_get(struct client *c,
                             uint64_t inode); /* made, if need be; it counts as used */
void deleg_destroy(struct file_deleg *t);
/* Goes on with what there is to do. May run calls, and may destroy it. */
void deleg_pump(struct file_deleg *t);
/* The leader has heard us lately: what is ours is ours. */
bool delegs_are_sure(const struct client *c);

#endif
