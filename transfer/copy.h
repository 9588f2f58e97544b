/* The inside of the engine (transfer.h): the state of a copy, and what its files call in each
 * other. A "job" is the work on one name.
 *
 * Up to 16 tasks (task.h) list and compare directories, while others copy files. A directory gets
 * its attributes when its contents are complete, the deepest first. A file gets its final name only
 * when it is complete and durable. So an interrupted run leaves only whole files under their names,
 * and the next run copies the rest. */
#ifndef CAIRN_TRANSFER_COPY_H
#define CAIRN_TRANSFER_COPY_H

#include "common/base/map.h"
#include "admin/requests/temporary.h"
#include "transfer/filter.h"
#include "transfer/shares.h"
#include "transfer/side.h"

enum {
    RESUME_BYTES_MIN = 64 << 20, /* an interrupted copy of a smaller file begins again */
};

/* Cairn is mounted on this directory of the target. */
#define COPY_INTO_MOUNT (-ERR_ADDRESS_IN_USE)
/* Another source has just been copied to this name. */
#define COPY_TWICE (-ERR_NOT_EMPTY_STATE)
/* A symbolic link would replace the file to which it may lead. */
#define COPY_ONTO_OWN_FILE (-ERR_NOT_SYNCED)
/* The directory cannot be removed: it has snapshots or a schedule. */
#define COPY_HAS_SNAPSHOTS (-ERR_LOCKED)

/* In a target that a sync without --delete has filled, although one with it was too dangerous. */
#define COPY_FOREIGN_MARK ".cairn-cp-foreign"

/* A source directory and its counterpart at the target. */
struct pair {
    struct pair *parent;
    struct dir *from;            /* NULL: all that is in `to` is removed, and then the directory */
    struct dir *to;              /* NULL: a dry run, and nothing is there */
    struct entry like, now;      /* attributes of the source; current ones of the target */
    size_t pending;              /* unfinished names in it, plus 1 while it is listed */
    char *path;                  /* below the top, for patterns; NULL when there are none */
    char *mark;                  /* a file in it that says it is not complete; NULL = none */
    struct copy_job *successor;  /* of a removal: the job that takes the name afterwards */
    struct quota_budget *budget; /* over_quota.c; NULL = not known */
    struct names leftovers;      /* resume.c; the name of a taken one is "" */
    bool is_top;                 /* no directory of the copy itself: only holds its names */
    bool is_new, has_failed, is_changed;
    bool is_unopened;  /* opening it has failed, so it gets no attributes at its end */
    bool has_excluded; /* patterns leave out some of what is in it, so it stays */
};

/* The work on one name: to copy, update or remove it. */
struct copy_job {
    struct list node;
    struct pair *in;            /* counts it as pending */
    struct entry from, to;      /* mode 0: there is none */
    struct copy_job *successor; /* of a removal: the job that takes the name afterwards */
    char *mark;                 /* of a directory: passed on to its pair */
    bool was_full;              /* there was no space for it once */
    bool is_last_try;           /* if a quota refuses it again, it fails */
    bool has_arrived;           /* the target has its contents already */
    bool has_grown;             /* it is being written, and begins with the target's contents */
    bool had_old_start;         /* an attempt has begun as a clone of the target */
    bool is_unread;             /* it failed because of the source */
    bool was_replaced;          /* its name has led to another file than `from` */
    char *target;               /* the name at the target; usually equal to `name` */
    char name[];
};

struct failure {
    char *path;
    int status;
};

/* Why `sync` has not begun. */
struct refusal {
    enum {
        REFUSAL_NONE,
        REFUSAL_UNRELATED, /* the target has more directories of its own than shared names */
        REFUSAL_LOCKS_OUT, /* at most half of its names are shared, and access would change */
        REFUSAL_TOO_MANY,  /* `removals` of the target's `names` would be removed */
        REFUSAL_MARKED, /* the same, but the limit is 0, because the target has COPY_FOREIGN_MARK */
    } kind;
    uint64_t removals, names;
};

/* One run of `cairn cp`, `sync` or `rm`. After copy_create, the fields for names stay empty. */
struct bulk_copy {
    struct tasks *tasks;
    struct copy_options options;
    struct copy_counts counts;
    struct run_id run;
    uint32_t serial; /* of temporary names */
    int over;        /* why the run stops, a negated err; 0 = it continues */

    /* the safeguards of sync (survey.c) */
    bool is_surveying;
    bool has_judged_top; /* until then, any failure of the survey stops the run */
    struct refusal refusal;
    bool has_met_mark, has_met_new; /* COPY_FOREIGN_MARK; a name that only the source has */
    bool has_met_old; /* the top of the target is neither empty nor a new file system */
    bool leaves_mark;

    /* jobs (jobs.c) */
    struct list dirs, files;
    size_t files_waiting;
    unsigned running, running_max;   /* tasks */
    unsigned dirs_running, dirs_max; /* those of them that list a directory */
    struct task_line room;
    struct task *main;

    /* complete files that are not durable yet (settle.c) */
    struct list finished;
    unsigned finished_count, finished_max;
    uint64_t finished_since_ms;
    bool is_settling;
    struct list devices; /* of struct settled_device */
    struct task_line settled;

    /* files with several names (links.c) */
    struct map groups, claims;

    /* Several sources merge into one directory. `met` holds the target names used so far. */
    bool is_merging;
    struct map met;

    /* victims: names to remove when all is copied (remove.c) */
    struct list victims;   /* jobs */
    uint64_t target_count; /* names seen at the target */
    uint64_t replaced;     /* files that have made way for a directory; they go at once */
    bool is_counting;
    uint64_t victim_count;
    /* A failed copy stops the removals: after a rename, the old name may have the only copy at the
     * target. This counts the failures that leave no contents behind, and so do not stop them. */
    uint64_t harmless_failures;
    bool source_failed; /* what could not be read is not missing */

    struct {                /* the list of -v (stream.c) */
        struct bytes lines; /* they wait for the task that is writing */
        struct task_line room;
        bool is_writing, is_closed;
        int status; /* why it is incomplete; 0 if its reader has had enough */
    } list;

    struct window { /* bounds the bytes that patch.c has asked for and not received yet */
        uint64_t limit, flying;
        uint64_t moved, since_ms; /* since the limit was last measured */
        struct task_line line;
    } window;
    uint64_t paced_us; /* when the rate limit allows the next bytes */
    struct list full;  /* jobs that found no space; retried at the end */
    unsigned full_count;
    struct list over_quota;  /* jobs that a quota has refused (over_quota.c) */
    struct map budgets;      /* quota -> struct quota_budget */
    struct map victim_links; /* inode -> how many of its names are victims */
    struct failure *failures;
    size_t failure_count;
    bool avoids_put; /* one was refused (put.c) */
    bool has_told_owners, has_told_xattrs;
};

/* True if the run may change the target at all. Each step that does so asserts it. */
static inline bool copy_may_change(const struct bulk_copy *c)
{
    return !c->options.dry_run && !c->is_surveying && c->refusal.kind == REFUSAL_NONE;
}

static inline bool copy_is_between_clusters(const struct side *one, const struct side *other)
{
    return one->client && other->client && one->client != other->client;
}

/* ---- copy.c ---- */
/* The tasks are borrowed. The copy keeps to `shares`, whatever the options ask for. */
void copy_init(struct bulk_copy *c, struct tasks *tasks, const struct copy_options *options,
               const struct shares *shares);
void copy_release(struct bulk_copy *c);
/* One name from the command line: it is copied, or removed if `from` is NULL. If both names are "",
 * the contents of `from` go into `to`. If the copy must create the directory, it keeps `mark` (or
 * NULL) in it until it is complete. */
struct copy_top {
    struct dir *from, *to; /* held until the copy is released */
    const char *name, *target, *mark;
    uint32_t mode; /* of what is copied or removed, when the command was checked; 0 = any */
};
/* Runs the copy; call it in a task. Returns when all is done, or when c->over is set and all jobs
 * have ended. Failed names are in c->failures. -ERR_REFUSED: nothing was changed; see c->refusal.
 * -ERR_CANCELLED: the files were copied, but the victims have become too many meanwhile. */
int copy_run(struct bulk_copy *c, const struct copy_top *tops, size_t count);
/* Records a failed name. An error that would hit all other names, too, stops the run. */
void copy_fail(struct bulk_copy *c, const struct dir *dir, const char *name, int status);
/* Tries the files once more for which there was no space, and waits for them. */
void copy_full_again(struct bulk_copy *c);
/* Removes the temporary name of a copy that failed with `status`. */
void copy_discard(struct dir *d, const char *temporary, int status);
/* Print a notice that is not a failure, unless the run is quiet. copy_note adds a path. */
void copy_say(const struct bulk_copy *c, const char *text);
void copy_note(struct bulk_copy *c, const struct dir *dir, const char *name, const char *text);
/* For merged sources: records the name in `to`. True if an earlier source has used it. */
bool copy_has_met(struct bulk_copy *c, const struct dir *to, const char *name);
/* Print `what` and the path, if the run is verbose. They may wait. */
void copy_tell_name(struct bulk_copy *c, const char *what, const struct dir *dir, const char *name);
void copy_tell(struct bulk_copy *c, const char *what, const struct copy_job *j);

/* ---- jobs.c ---- */
/* Creates a job, which `in` counts as pending until job_end. Copies the names and entries. */
struct copy_job *job_new(struct pair *in, const char *name, const char *target,
                         const struct entry *from, const struct entry *to);
/* Queues the job, and starts another task if the limit allows. */
void job_add(struct bulk_copy *c, struct copy_job *take_job);
/* After a removal: queues the job that takes the name, or fails it with `status`. Accepts NULL. */
void job_follow(struct bulk_copy *c, struct copy_job *take_successor, int status);
/* Frees the job, and records its failure if `status` is not 0. Its `successor` follows. That may
 * complete its directory. */
void job_end(struct bulk_copy *c, struct copy_job *take_job, int status);
/* Lowers p->pending. At 0 it finishes the directory, frees the pair, and leaves its parent. */
void pair_leave(struct bulk_copy *c, struct pair *p);
/* Waits while the queue of files is full. */
void jobs_wait_room(struct bulk_copy *c);
/* Waits until nothing is under way. */
void jobs_wait(struct bulk_copy *c);

/* ---- directory.c ---- */
/* Compares a source name with the target's. Ends the job at once, or queues it. */
void copy_meet(struct bulk_copy *c, struct pair *p, struct copy_job *take_job);
/* Runs the job of a directory: lists both sides, and queues the jobs of its contents. */
void copy_dir(struct bulk_copy *c, struct copy_job *take_job);
/* Removes the mark and sets the directory's attributes, after its contents. */
void copy_dir_end(struct bulk_copy *c, struct pair *p);

/* ---- file.c ---- */
/* Runs the job of any name that is not a directory. */
void copy_name(struct bulk_copy *c, struct copy_job *take_job);
/* Whether the file at the target may be a copy already, as far as the two entries tell. */
bool copy_may_keep(const struct copy_job *j);
/* Counts the name as copied, and its directory as changed. */
void copy_name_made(struct bulk_copy *c, struct copy_job *j);
/* Ends the job, or keeps it for a retry if space or quota was short. With status 0, `made` is the
 * entry at the target. */
void copy_name_end(struct bulk_copy *c, struct copy_job *take_job, const struct entry *made,
                   int status);
/* Makes the next temporary name of this run. */
void copy_temporary(struct bulk_copy *c, char ret_name[TEMPORARY_SIZE]);
/* True if the error may be transient: another client's write, or a lost session or server, or
 * a power cut that took unflushed chunks of the new file. The caller then retries once. */
bool copy_may_pass(int status);

/* A file that is not complete: under a temporary name, or without one. */
struct new_file {
    struct dir *to;
    char temporary[TEMPORARY_SIZE]; /* or "" */
    struct side_file *file;
    struct entry made;
    bool is_resumable, is_resumed;
    bool replaces; /* a file that has its name by then */
};
/* Creates the file. `old`: the entry that it will replace. `size`: an upper bound of its size. */
int new_file_begin(struct bulk_copy *c, struct dir *to, const struct entry *old, uint64_t size,
                   struct new_file *n);
/* Gives the file its name if `status` is 0, else removes it. Closes it. Returns the first error. */
int new_file_end(struct new_file *n, const char *name, int status);

/* ---- put.c; `from` is the open source ---- */
bool copy_may_put(const struct bulk_copy *c, const struct copy_job *j, const struct node *from);
/* With 0 the file is durable under its name. -ERR_NOT_SUPPORTED: it needs a new_file after all. */
int copy_put(struct bulk_copy *c, const struct copy_job *j, const struct node *from,
             struct entry *ret_made);

/* ---- data.c ---- */
/* COPY_CHANGED if the open source no longer matches its entry. */
int copy_check_unchanged(const struct node *from);
/* Clones or copies entry->size bytes into a new file, and keeps holes. COPY_CHANGED: the source has
 * become shorter. */
int copy_data(struct bulk_copy *c, struct side_file *from, struct side_file *to,
              const struct entry *entry);
/* Compares the first `size` bytes. It skips what is a hole in both files; a hole equals zeros.
 * COPY_DIFFERS when they differ or one is shorter, else the error of a read. Between two clusters,
 * the servers hash the data. */
int copy_compare(struct bulk_copy *c, struct side_file *one, struct side_file *other,
                 uint64_t size);
/* Counts `bytes` against the rate limit, and sleeps as long as the limit requires. */
void copy_pace(struct bulk_copy *c, uint64_t bytes);

/* ---- resume.c ---- */
/* True if an interrupted copy of this source is worth keeping. */
bool resume_suits(const struct side *from, const struct side *to, const struct entry *source);
/* Keeps a dead run's temporary file in `p`, if it is for one of the sources. Else returns false. */
bool resume_note(struct pair *p, const struct listed *left, const struct names *sources);
/* The same for a name of the command line, whose directory is not listed otherwise. */
void resume_look(struct bulk_copy *c, struct pair *p, const struct copy_job *j);
/* The present by the clock that dates this side's files, for the age of a leftover. */
int64_t resume_now_ns(const struct side *side);
/* Opens the job's leftover as `n`, which has its temporary name. False if there is none. */
bool resume_take(struct copy_job *j, struct new_file *n);
/* As copy_data, for such a file. */
int resume_fill(struct bulk_copy *c, struct side_file *from, struct side_file *to,
                const struct entry *entry);
/* Closes and keeps a file that has failed with `status`, if a later try may succeed. */
bool resume_keep(struct copy_job *j, struct new_file *n, int status);
/* Removes the leftovers that a complete directory has not needed. */
void resume_end(struct bulk_copy *c, struct pair *p);

/* ---- attributes.c ---- */
/* Says once in a run that a copy has another owner than its source. */
void copy_tell_owner(struct bulk_copy *c, const struct entry *from, const struct entry *to);
/* Counts and reports the file that has replaced `old`, if it has another class of disks. */
void copy_tell_class(struct bulk_copy *c, const struct new_file *n, const char *name,
                     const struct entry *old);
/* Gives `to` the attributes of `from`, also the extended ones. -ERR_STALE_HANDLE: that cannot be
 * done to this file, and a new copy must take its place. */
int copy_attributes(struct bulk_copy *c, const struct node *from, struct node *to);
/* Gives an existing directory its source's owner and ACLs, and takes away the permissions that the
 * source lacks, before new files arrive in it. An error is left for copy_dir_end to report. */
void copy_restrict_dir(struct bulk_copy *c, struct pair *p);

/* ---- settle.c ---- */
/* Queues a complete file, to be synced and then renamed. Waits while the queue has finished_max
 * files. */
void settle_add(struct bulk_copy *c, struct copy_job *take_job, struct side_file *take_file,
                const char *temporary, const struct entry *made);
/* Starts to sync the queue if it is full, if it has waited a second, or if no job runs. */
void settle_resume(struct bulk_copy *c);
/* Records that the directory has new names. settle_end makes them durable. */
void settle_names_later(struct bulk_copy *c, struct dir *d);
int settle_end(struct bulk_copy *c);

/* ---- links.c ---- */
enum link_answer { LINK_COPY, LINK_DONE, LINK_WAITS };
/* Decides about one name of a file with hard links. LINK_COPY: the caller copies it. LINK_DONE: it
 * is a link to the first copy. LINK_WAITS: that copy is under way; links_end requeues the job.
 * A dry run does not call it. */
enum link_answer links_begin(struct bulk_copy *c, struct copy_job *j);
/* Records the result of a LINK_COPY, and requeues the jobs that waited for it. */
void links_end(struct bulk_copy *c, const struct copy_job *j, const struct entry *made, int status);
/* True if the target name is a hard link to the copy of another source file. The first source file
 * to ask claims the target file. */
bool links_is_taken(struct bulk_copy *c, const struct copy_job *j);
void links_release(struct bulk_copy *c);

/* ---- over_quota.c ---- */
/* Takes a job that a quota has refused, unless that was its last try. */
bool over_quota_add(struct bulk_copy *c, struct copy_job *j);
/* Looks up the quotas of the refused jobs and of the victims. Call it before the counting pass. */
void over_quota_look(struct bulk_copy *c);
/* Counts what the removal of a name in this directory would free. */
void over_quota_count_victim(struct bulk_copy *c, const struct pair *in,
                             const struct entry *victim);
/* True if the refused jobs do not fit now, all will fit once the counted victims are removed, and
 * their sources are readable. */
bool over_quota_needs_victims(struct bulk_copy *c);
/* Retries the refused jobs, and waits until each has ended. With `has_more_room` it may first retry
 * them in parallel. */
void over_quota_again(struct bulk_copy *c, bool has_more_room);
void over_quota_release(struct bulk_copy *c);

/* ---- survey.c ---- */
/* Between these two the engine makes the survey. The second forgets all but c->refusal, and puts
 * the run's options back. */
void survey_begin(struct bulk_copy *c);
void survey_end(struct bulk_copy *c, const struct copy_options *options);
/* Stands in for copy_meet. */
void survey_meet(struct bulk_copy *c, struct pair *p, struct copy_job *take_job);
/* For a name of the target whose source cannot be examined or opened. */
void survey_unread(struct bulk_copy *c, struct pair *p, const struct listed *to);
/* True if the attributes of the source could take the directory away from its present users. */
bool survey_may_lock_out(const struct pair *p);
/* Puts COPY_FOREIGN_MARK into the top directory of the target. */
void survey_leave_mark(struct bulk_copy *c, struct pair *p);
/* Judges the sorted listings of the two top directories. */
void survey_top(struct bulk_copy *c, const struct pair *p, const struct names *from,
                const struct names *to);

/* ---- remove.c ---- */
/* Records a victim: a target name to remove at the end. `take_successor`, or NULL, takes its place.
 */
void remove_later(struct bulk_copy *c, struct pair *in, const struct listed *name,
                  struct copy_job *take_successor);
/* For the survey: sets c->refusal if the victims are too many, and forgets them. */
void remove_survey(struct bulk_copy *c);
/* Removes the victims, unless a copy has failed. -ERR_CANCELLED: they are too many. */
int remove_all(struct bulk_copy *c);
/* Removes one name that is not a directory. */
void remove_name(struct bulk_copy *c, struct copy_job *take_job);
/* Finishes the removal of a directory, after the jobs of its contents have ended. */
void remove_dir_end(struct bulk_copy *c, struct pair *p);

#endif
