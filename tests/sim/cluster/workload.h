/* Workloads: threads that use the mounts as programs do, each in a directory of its own.
 *
 * An *era* is one top directory with all that the workloads know of it. A restore ends it. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_WORKLOAD_H
#define CAIRN_TESTS_SIM_CLUSTER_WORKLOAD_H

#include "tests/sim/cluster/model.h"
#include "tests/sim/cluster/mount.h"

enum {
    SHELVES_MAX = 15,
    SLOTS = 8,                /* files of a shelf that are in use */
    CONTENT_CHANGES_MAX = 40, /* of one content; then its file is replaced */
};

/* The directory of a workload. */
struct shelf {
    const struct workload *workload;
    uint64_t inode;
    struct file **files; /* all that it ever had. Snapshots and backups are judged by them */
    unsigned file_count;
    void *state; /* the workload's */
};

struct workload {
    const char *name; /* of the row, and of its directory */
    unsigned threads;
    uint64_t pause_us; /* the longest between two steps */
    void (*step)(struct shelf *shelf);
    /* After the faults: checks what it knows besides shelf->files. Or NULL. */
    void (*verify)(struct shelf *shelf);
};
/* Ends with NULL. */
extern const struct workload *const workloads[];
extern const struct workload workload_files, workload_logs, workload_images, workload_copies,
    workload_readers, workload_trees, workload_names, workload_locks, workload_bursts,
    workload_scratch, workload_spool, workload_saves, workload_archive, workload_library,
    workload_mail;
/* True while "archive" or "library" makes a call that a new quota on either would refuse. */
bool archive_is_splitting(void);
/* A row of the actions: the export of "mail" gets a space limit for a while. */
bool limit_export(void);
/* Removes the files of that export. */
void mail_clear(void);

struct snapshot {
    char name[NAME_SIZE];
    struct view view;
    uint64_t removed_us; /* when its removal began; or NEVER */
    struct snapshot *older;
};

struct backup {
    char path[TEXT_SIZE]; /* on the operator's host */
    struct view view;
    struct backup *older;
};

extern struct era {
    char name[NAME_SIZE];
    uint64_t inode;
    struct shelf shelves[SHELVES_MAX];
    unsigned shelf_count;
    struct snapshot *snapshots; /* of the top directory; the newest first */
    struct backup *backups;     /* the newest first */
} era;

/* Makes the directories of a new era, and has each mount list them: so the trees are not new. */
void era_begin(void);
void workloads_start(void);
/* Returns when each thread has begun and ended a further step. */
void workloads_await_steps(void);
/* Returns when all threads have ended. */
void workloads_stop(void);
/* Sleeps, and ends early when the workloads stop. Returns whether they go on. */
bool workload_nap(uint64_t duration_us);

/* The directory of this workload in the present era; 0 if it is off. */
uint64_t shelf_inode(const struct workload *workload);
/* Adds a file that does not exist yet. */
struct file *shelf_add_file(struct shelf *shelf);

/* The state of a shelf with files is SLOTS of these. */
struct file_slot {
    struct file *file;
    bool is_taken;
};
/* Takes one of the first `count`, with a file whose name is certain. NULL if another thread has it.
 */
struct file_slot *shelf_take_slot(struct shelf *shelf, unsigned count);

/* A sync or an unmount of the whole mount has succeeded. It began at `since_us`. */
void era_synced(struct machine *client, uint64_t since_us);

/* ---- one step: some calls of one program ---- */

struct step {
    struct machine *client;
    uint64_t begun_us;
    bool is_calm;            /* when it began */
    bool meets_damage;       /* a restore may have brought back a file without its chunks */
    struct content *content; /* that it works on; or NULL */
};
/* On any client. */
struct step step_begin(void);
/* Makes the call, and returns whether it has succeeded. Else it judges the error: blame.h says
 * which are excused. */
bool step_call(struct step *step, struct call *call);
/* Judges the error of a call that was made with mount_call. */
void step_judge(struct step *step, const struct call *call);
/* The same for a read of this content. `where` is for the message. */
void step_judge_read(struct step *step, const struct content *c, int status, const char *where);
/* The fault that explains the error of this call; NO_DOUBT if none does. */
enum count step_blame(const struct step *step, const struct call *call);
void step_release(struct step *step, struct handle handle);
/* Lists the whole directory. `each` must not wait. */
bool step_list(struct step *step, uint64_t dir,
               void (*each)(void *arg, const struct client_dirent *entry), void *arg);

struct history_op;
/* Of workload_names.c: makes the call, and notes its reply in `op`. With `may_open` most files are
 * created as by open. Returns false for a listing that the cache has served only in part: that is
 * no one moment. */
bool names_carry_out(struct machine *client, const uint64_t directories[2], bool may_open,
                     struct history_op *op);

#define CALL(what, ...) (&(struct call){.kind = CALL_##what, __VA_ARGS__})

#endif
