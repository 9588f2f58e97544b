/* Reads the audit log, and finds the path that each event had at its time
 * (docs/internals/audit.md). During a read, it keeps the events that it has fetched in memory.
 * The names of the directories that it has listed stay for the next read. One thread; all may
 * block. */
#ifndef CAIRN_ADMIN_REPORT_AUDIT_LOG_H
#define CAIRN_ADMIN_REPORT_AUDIT_LOG_H

#include "common/base/map.h"
#include "common/wire/audit.h"
#include "admin/requests/admin.h"

struct audit_log {
    struct blocking_client *client; /* borrowed */
    uint64_t first;                 /* the number of the first fetched event */
    size_t count;
    size_t read_count;     /* the first so many can be read; the others only tell of later names */
    bool awaits_outcome;   /* the read has stopped before a command that is about to get one */
    bool is_on, is_capped; /* as in audit_list_r */
    uint64_t end;          /* the same */
    /* The end of the last period in which the log was off, and that overlaps the filter's times;
     * 0 = none. A period that lasts ends now. */
    int64_t off_until_ns;
    /* private */
    struct bytes rows, offsets;
    struct map moves, directories, paths;
    uint64_t round; /* counts the reads */
    bool has_asked;
    int status;
    struct err_text why;
};

/* One event with its paths. A name that is no longer known appears as "(inode 12)". Beyond PATH_MAX
 * bytes, "..." stands for the further directories. */
struct audit_entry {
    uint64_t number;
    struct rec_audit_event event;
    char *path, *new_path; /* NULL: it has none */
};

/* What to read. All zero: everything. */
struct audit_filter {
    uint64_t from; /* the number of the first event */
    int64_t since_ns;
    bool has_until;
    int64_t until_ns;       /* with `has_until`: only earlier events */
    uint32_t skipped_kinds; /* a bit for each enum audit_kind */
    const char *path;       /* events at or below it, and renames of the directories above it */
    uint64_t inode; /* with `path`: what is there now. Also its events under earlier paths */
    const struct map *above; /* with `path`: the directories above it now. Also their renames */
};

/* `client` is borrowed until audit_log_release. */
void audit_log_init(struct audit_log *l, struct blocking_client *client);
void audit_log_release(struct audit_log *l);

/* Calls `each` for the matching events up to the present, oldest first. The entry is borrowed.
 * Afterwards the public fields of `l` are valid, also after an error, and the next event has the
 * number first + read_count. A further read that begins there reuses the listings. The errors of
 * admin_ask; -ERR_BUSY if the log rotates faster than it can be read. */
typedef void audit_entry_fn(void *arg, const struct audit_entry *entry);
int audit_log_read(struct audit_log *l, const struct audit_filter *filter, audit_entry_fn *each,
                   void *arg, struct err_text *why);

/* How far back the log reaches. */
struct audit_start {
    enum {
        AUDIT_LOG_EMPTY,
        AUDIT_LOG_WHOLE,   /* it has all events since it was turned on */
        AUDIT_LOG_ROTATED, /* older events have been removed */
    } state;
    int64_t time_ns; /* of the oldest event */
};
int audit_log_find_start(struct blocking_client *client, struct audit_start *ret_start,
                         struct err_text *why);

/* True if `path` is `top`, or lies below it. */
bool audit_path_is_within(const char *path, const char *top);

#endif
