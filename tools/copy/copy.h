/* The engine of `cairn cp` and `cairn sync`: makes names of one side be as they are on another.
 *
 * Directories are listed and compared by up to 16 tasks while up to `at_once` files are under way.
 * What a directory is when all is in it is set at its end, from the deepest up. A file is written
 * under a temporary name and gets its own when it is complete and safe, so whatever ends a run
 * leaves whole files only, and the next run goes on with the rest. */
#ifndef CAIRN_TOOLS_COPY_COPY_H
#define CAIRN_TOOLS_COPY_COPY_H

#include "common/base/map.h"
#include "tools/cluster/temporary.h"
#include "tools/copy/filter.h"
#include "tools/copy/shares.h"
#include "tools/copy/side.h"

enum {
    COPY_AT_ONCE = 256, /* files; 1,024 were no faster */
    COPY_AT_ONCE_MAX = 1024,
};

struct copy_options {
    bool mirrors; /* sync: what is not in the source goes, what is of another kind is replaced */
    bool dry_run, checksum, verify, ignore_existing, update, delete_excluded, verbose, quiet;
    unsigned at_once;
    uint64_t bytes_per_second; /* 0 = no limit */
    uint64_t max_delete;       /* COPY_HALF = not more than half of the target */
    struct filter filter;
};
#define COPY_HALF UINT64_MAX
/* The source was written to while it was read. */
#define COPY_CHANGED (-ERR_STALE)
/* The copy has other bytes than its source. */
#define COPY_DIFFERS (-ERR_CONFIG)
/* Another source has just been copied to this name. */
#define COPY_TWICE (-ERR_NOT_EMPTY_STATE)

struct copy_counts {
    uint64_t files_found, files_done; /* with links and devices; done: failed ones, too */
    uint64_t bytes_found, bytes_done; /* of the files that are copied */
    uint64_t copied, linked, unchanged, removed, failed, differ;
    uint64_t copied_bytes;
    bool is_listing; /* more may be found */
};

/* A directory of the source and the one that becomes like it. */
struct pair {
    struct pair *parent;
    struct dir *from;       /* NULL: all that is in `to` is removed, and then the directory */
    struct dir *to;         /* NULL: a dry run, and nothing is there */
    struct entry like, now; /* what it shall be; what it is at the target */
    size_t pending;         /* what is in it and not finished yet, and whoever lists it */
    char *path;             /* below the top, for patterns; NULL when there are none */
    char *mark;             /* a file in it that says it is not complete; NULL = none */
    struct job *then;       /* begins when the directory is removed: something takes its place */
    struct quota_budget *budget; /* over_quota.c; NULL = not known */
    bool is_top;                 /* no directory of the copy itself: only holds its names */
    bool is_new, has_failed, is_changed;
    bool is_void;      /* it could not be opened: nothing is to be done at its end */
    bool has_excluded; /* patterns leave out some of what is in it, so it stays */
};

/* One name to deal with. */
struct job {
    struct list node;
    struct pair *in;       /* counts it as pending */
    struct entry from, to; /* mode 0: there is none */
    struct job *then;      /* of a removal: takes the place */
    char *mark;            /* for the pair that it becomes */
    bool was_full;         /* there was no space for it once */
    bool is_last_try;      /* to get it into a quota */
    bool has_arrived;      /* the target has its contents already */
    bool is_unread;        /* it failed because of the source */
    char *target;          /* the name there; mostly the same */
    char name[];
};

struct failure {
    char *path;
    int status;
};

/* One run of `cairn cp` or `cairn sync`. */
struct bulk_copy {
    struct tasks *tasks;
    struct copy_options options;
    struct copy_counts counts;
    struct run_id run;
    uint32_t serial; /* of temporary names */
    int over;        /* a negated err: nothing new is begun */

    /* jobs (jobs.c) */
    struct list dirs, files;
    size_t files_waiting;
    unsigned running, running_max;   /* tasks */
    unsigned dirs_running, dirs_max; /* those of them that list a directory */
    struct task_line room;
    struct task *main;

    /* complete files that are not safe yet (settle.c) */
    struct list finished;
    unsigned finished_count, finished_max;
    uint64_t finished_since_ms;
    bool is_settling;
    struct list devices; /* of struct settled_device */
    struct task_line settled;

    /* files with several names (links.c) */
    struct map groups, claims;

    /* Several sources become one directory: the names that are there from this run. */
    bool is_merging;
    struct map met;

    /* what goes when all is copied (remove.c) */
    struct list victims;   /* jobs */
    uint64_t target_count; /* names seen at the target */
    bool is_counting;
    uint64_t victim_count;
    uint64_t harmless;  /* of counts.failed: no old name can be the only copy because of these */
    bool source_failed; /* what could not be read is not missing */

    uint64_t paced_us; /* when the next bytes may go, by the limit */
    struct list full;  /* jobs that there was no space for: once more at the end */
    unsigned full_count;
    struct list over_quota;  /* jobs that a quota has refused (over_quota.c) */
    struct map budgets;      /* quota -> struct quota_budget */
    struct map victim_links; /* inode -> how many of its names are victims */
    struct failure *failures;
    size_t failure_count;
    bool has_told_owners, has_told_xattrs;
};

/* ---- copy.c ---- */
/* The tasks are borrowed. The copy keeps to `shares`, whatever the options ask for. */
void copy_init(struct bulk_copy *c, struct tasks *tasks, const struct copy_options *options,
               const struct shares *shares);
void copy_release(struct bulk_copy *c);
/* One name to copy; without `from` it is removed. "" for both names: what is in the directory
 * `from` goes into `to`. The mark, or NULL, is put into a directory that has to be made, until all
 * is in it.
 */
struct copy_top {
    struct dir *from, *to; /* held until the copy is released */
    const char *name, *target, *mark;
    uint32_t mode; /* of what is copied or removed, when the command was checked; 0 = any */
};
/* In a task. Returns when all is done, or c->over is set and nothing is under way any more: 0, or
 * -ERR_REFUSED when too much would have been removed. */
int copy_run(struct bulk_copy *c, const struct copy_top *tops, size_t count);
/* No more is begun, what is under way ends soon. The first reason counts. */
void copy_stop(struct bulk_copy *c, int status);
void copy_fail(struct bulk_copy *c, const struct dir *dir, const char *name, int status);
/* Tries the files once more for which there was no space, and waits for them. */
void copy_full_again(struct bulk_copy *c);
/* Removes what did not become a copy for this reason. */
void copy_discard(struct dir *d, const char *temporary, int status);
/* What should be known, and is no failure. */
void copy_say(const struct bulk_copy *c, const char *text);
void copy_note(struct bulk_copy *c, const struct dir *dir, const char *name, const char *text);
/* Where several sources become one directory: whether an earlier one had this name there, too. It
 * is remembered for the next. */
bool copy_has_met(struct bulk_copy *c, const struct dir *to, const char *name);
/* A line for a person who asked for one per file. */
void copy_tell_name(struct bulk_copy *c, const char *what, const struct dir *dir, const char *name);
void copy_tell(struct bulk_copy *c, const char *what, const struct job *j);

/* ---- jobs.c ---- */
struct job *job_new(struct pair *in, const char *name, const char *target, const struct entry *from,
                    const struct entry *to);
void job_add(struct bulk_copy *c, struct job *take_job);
/* The name is dealt with, well or not; its directory may be complete now. */
void job_end(struct bulk_copy *c, struct job *take_job, int status);
/* A directory lost one of its pending names. */
void pair_leave(struct bulk_copy *c, struct pair *p);
/* Waits while there is more than enough to do. */
void jobs_wait_room(struct bulk_copy *c);
/* Waits until nothing is under way. */
void jobs_wait(struct bulk_copy *c);

/* ---- directory.c ---- */
/* Compares a name of the source with what is there, and deals with it or adds it to the jobs. */
void copy_meet(struct bulk_copy *c, struct pair *p, struct job *take_job);
void copy_dir(struct bulk_copy *c, struct job *take_job);
/* Attributes, when all is in it. */
void copy_dir_end(struct bulk_copy *c, struct pair *p);

/* ---- file.c ---- */
/* Everything but directories. */
void copy_name(struct bulk_copy *c, struct job *take_job);
/* Whether the file at the target may be a copy already, as far as the two entries tell. */
bool copy_may_keep(const struct job *j);
/* Its data, link or device is new. */
void copy_name_made(struct bulk_copy *c, struct job *j);
/* It is there under its name as `made`, or not. */
void copy_name_end(struct bulk_copy *c, struct job *take_job, const struct entry *made, int status);
void copy_temporary(struct bulk_copy *c, char ret_name[TEMPORARY_SIZE]);
/* What may be over in a moment: another client's write, a session or a server that was lost. Such a
 * step is tried once more. */
bool copy_may_pass(int status);

/* A file that is not complete: under a temporary name, or without one. */
struct new_file {
    struct dir *to;
    char temporary[TEMPORARY_SIZE]; /* or "" */
    struct side_file *file;
    struct entry made;
};
/* `old`: what it will replace. `size`: how large it will be, or more. */
int new_file_begin(struct bulk_copy *c, struct dir *to, const struct entry *old, uint64_t size,
                   struct new_file *n);
/* Closes the file and gives it its name, or removes it when `status`, which is returned, is bad. */
int new_file_end(struct new_file *n, const char *name, int status);

/* ---- data.c ---- */
int copy_data(struct bulk_copy *c, struct side_file *from, struct side_file *to,
              const struct entry *entry);
/* Compares the first `size` bytes. It skips what is a hole in both files; a hole equals zeros.
 * COPY_DIFFERS when they differ or one is shorter, else the error of a read. */
int copy_compare(struct bulk_copy *c, struct side_file *one, struct side_file *other,
                 uint64_t size);
/* Waits until so many bytes more keep to the limit. */
void copy_pace(struct bulk_copy *c, uint64_t bytes);

/* ---- attributes.c ---- */
/* Makes those of `to` as `from` has them; `from_node` is asked for extended ones.
 * -ERR_STALE_HANDLE: that cannot be done to this file, and a new copy must take its place. */
int copy_attributes(struct bulk_copy *c, const struct node *from, struct node *to);

/* ---- settle.c ---- */
/* A complete file that waits under a temporary name. Takes job and file. Waits while there are
 * finished_max of them. */
void settle_add(struct bulk_copy *c, struct job *take_job, struct side_file *take_file,
                const char *temporary, const struct entry *made);
/* Makes them safe when there are many, when they wait long, or when nothing else is to do. */
void settle_check(struct bulk_copy *c);
/* New names in the directory are made safe by settle_end. */
void settle_names_later(struct bulk_copy *c, struct dir *d);
int settle_end(struct bulk_copy *c);

/* ---- links.c ---- */
enum link_answer { LINK_COPY, LINK_DONE, LINK_WAITS };
/* Of a file with several names: the first one is copied. The others wait for it (the job is kept)
 * and become links. */
/* In a dry run the others count as done. */
enum link_answer links_begin(struct bulk_copy *c, struct job *j);
/* The file is there under its name, or not. */
void links_end(struct bulk_copy *c, const struct job *j, const struct entry *made, int status);
/* Whether the name at the target is one of a file that belongs to another source file. */
bool links_is_taken(struct bulk_copy *c, const struct job *j);
void links_release(struct bulk_copy *c);

/* ---- over_quota.c ---- */
/* Takes a job that a quota has refused, unless that was its last try. */
bool over_quota_add(struct bulk_copy *c, struct job *j);
/* Before the victims are counted: finds the quotas of those jobs and of the victims. */
void over_quota_look(struct bulk_copy *c);
/* Counts what the removal of a name in this directory would free. */
void over_quota_count_victim(struct bulk_copy *c, const struct pair *in,
                             const struct entry *victim);
/* True if those jobs do not fit now, and all will when the counted victims are gone. */
bool over_quota_needs_victims(struct bulk_copy *c);
/* Tries them again, and waits until each has ended. `has_more_room`: first all at once. */
void over_quota_again(struct bulk_copy *c, bool has_more_room);
void over_quota_release(struct bulk_copy *c);

/* ---- remove.c ---- */
/* A name that the source does not have; goes at the end. `then` takes its place, or is NULL. */
void remove_later(struct bulk_copy *c, struct pair *in, const struct listed *name,
                  struct job *take_then);
/* What was collected goes, unless a copy has failed, or it is more than it may be: -ERR_REFUSED. */
int remove_all(struct bulk_copy *c);
/* One name that is no directory. */
void remove_name(struct bulk_copy *c, struct job *take_job);
/* All that was in it is gone, or not. */
void remove_dir_end(struct bulk_copy *c, struct pair *p);

#endif
