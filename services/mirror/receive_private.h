/* Shared by the files of receive.h. All functions run in a task of the pool, and return 0 or a
 * negated err. A *source* is a live inode number of the source cluster. */
#ifndef CAIRN_SERVICES_MIRROR_RECEIVE_PRIVATE_H
#define CAIRN_SERVICES_MIRROR_RECEIVE_PRIVATE_H

#include "common/base/map.h"
#include "services/mirror/receive.h"

enum { WORK_NAME_SIZE = 48 };

struct receiver {
    struct receipt *r;
    struct task_pool *pool;
    struct side *from, *to;
    uint64_t work_dir; /* 0 = it does not exist yet */
    bool makes_work_dir;
    struct map busy;       /* the sources that a task is placing */
    struct task_line line; /* waits for one of them, or for the work directory */
    struct map replaced;   /* local directory and name -> the large file that had the name */
    struct map damaged;    /* source -> struct damaged_copy */
    struct map
        origins; /* of the source's chunks -> the first copy; or the receiver, while it is made */
    struct past {
        int64_t time_ns;
        uint16_t prefix;
    } * history; /* the tree's snapshots here, the oldest first */
    size_t history_count;
    unsigned small_files; /* new ones that were suitable for a put */
};

/* The copy of a source. */
struct pairing {
    struct entry entry; /* mode 0: there is none */
    uint64_t as_of;
};

/* A directory whose entries are being placed. */
struct open_dir {
    struct open_dir *parent; /* counts it as pending; or NULL */
    uint64_t local;
    struct entry like; /* of the source, as of the snapshot */
    size_t pending;
    bool is_walked; /* all its names are compared, so it is complete in the end */
    bool has_failed;
    bool is_new;    /* so no snapshot has its inode */
    uint64_t *past; /* of models.c */
    char name[];    /* in its parent; "" without one */
};

static inline uint64_t source_of(const struct receiver *x, uint64_t snapped)
{
    return inode_with_prefix(snapped, export_of(x->r->tree.source_dir));
}

static inline uint64_t snapped(const struct receiver *x, uint64_t source)
{
    return inode_with_prefix(source, x->r->prefix);
}

/* ---- receive.c ---- */

int pair_find(struct receiver *x, uint64_t source, struct pairing *ret);
/* -ERR_EXISTS: `local` is the copy of another source. With source 0, it loses its pair. */
int pair_store(struct receiver *x, uint64_t source, uint64_t local, uint64_t as_of);
/* Judges the result of one name. If only that name is concerned, the next round retries the source
 * `retry`. Other errors end the round. Returns true if `status` is 0. */
bool receiver_judge(struct receiver *x, int status, uint64_t retry, const struct open_dir *in,
                    const char *name);
/* Call it first, if the name is that of an export. */
void receiver_miss_export(struct receiver *x, int status, const struct open_dir *in,
                          const char *name);

/* ---- names.c ---- */

/* False for a name that could lead out of its directory. */
bool name_is_safe(const char *name);
/* Looks up a local name; the mode is 0 if it is free. */
int name_look(struct receiver *x, uint64_t dir, const char *name, struct entry *ret_entry);
/* Moves a name into the work directory, where its inode stays alive. */
int name_park(struct receiver *x, uint64_t dir, const char *name, const struct entry *entry);
/* The caller holds one pending count, until open_dir_leave. */
struct open_dir *open_dir_new(struct open_dir *parent, const char *name, uint64_t local,
                              const struct entry *like);
void open_dir_leave(struct receiver *x, struct open_dir *take_dir);
/* Queues the job that gives a name its inode. `had` NULL: it must be looked up. */
void open_dir_place(struct receiver *x, struct open_dir *in, const char *name,
                    const struct entry *wanted, const struct entry *had);
/* Compares the listings, and queues the jobs. Ends with open_dir_leave. */
void open_dir_walk(struct receiver *x, struct open_dir *take_dir, bool is_empty);

/* ---- work_dir.c ---- */

/* Sets x->work_dir, if an interrupted round has left one. */
int work_dir_find(struct receiver *x);
int work_dir_make(struct receiver *x);
/* Only in the pool's main task: removes it with all that is in it. */
int work_dir_remove(struct receiver *x);

/* ---- models.c; a model is a local inode, or 0 ---- */

void models_begin(struct receiver *x);
void models_end(struct receiver *x);
uint64_t model_in_history(struct receiver *x, struct open_dir *in, const char *name,
                          const struct entry *wanted);
/* Files with the same origin wait for the first. That one gets a claim other than 0, and must call
 * model_offer, with `local` 0 if it fails. */
uint64_t model_among_live(struct receiver *x, uint64_t dir, const char *name,
                          const struct side_file *from, uint64_t *ret_claim);
void model_offer(struct receiver *x, uint64_t claim, uint64_t local);
/* Gives the empty file as much of the model as is cheap. */
int model_use(struct receiver *x, uint64_t model, struct side_file *to);

/* ---- files.c ---- */

/* Makes a regular file, and pairs it. -ERR_NO_DATA: the source is damaged, so the name must go. */
int file_make(struct receiver *x, struct open_dir *in, const char *name,
              const struct entry *wanted);
/* Updates the chunks in `chunks` (u32 indexes; NULL = all) and the attributes of a paired inode of
 * any type. If the source is damaged, the file reverts to its version in the base. -ERR_NO_DATA:
 * the base does not have it, so it must go. */
int file_update(struct receiver *x, const struct entry *wanted, const struct entry *had,
                const struct bytes *chunks);
/* Gives a local inode the attributes of one in `from`. `file`: if it is open. */
int inode_set_attributes(struct receiver *x, struct side *from, const struct entry *wanted,
                         uint64_t local, struct side_file *file);

#endif
