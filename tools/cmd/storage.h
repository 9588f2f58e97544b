/* What the files of `cairn storage` share. A command continues with its next path after a failure,
 * so functions that work on one path do not die: they print why they fail, and return an exit code.
 */
#ifndef CAIRN_TOOLS_CMD_STORAGE_H
#define CAIRN_TOOLS_CMD_STORAGE_H

#include "client/api/blocking.h"
#include "common/wire/codec.h"
#include "tools/cli/confirm.h"
#include "admin/text/json.h"

enum { COLD_AFTER_DEFAULT_S = 30 * 86400 };

/* The options that make a cold rule. What they do not name stays as the directory has it. */
struct cold_request {
    bool is_given; /* any of them */
    enum { CODE_UNNAMED, CODE_NAMED, CODE_INHERIT } names_code;
    uint8_t code;  /* a cold layout of the default class; 0 = none */
    uint8_t disks; /* 1 + enum disk_class; 0 = not named */
    bool names_after, names_compression, compresses, is_forced;
    uint32_t after_s;
};

/* What the options of `set` or `warm` ask for. */
struct storage_change {
    struct layout_request request;
    struct cold_request cold;
    bool is_recursive, is_waiting, names_rate;
    uint64_t rate; /* bytes a second; 0 = no limit */
    /* Only `set` has these. Its checks collect the harm of all paths. */
    enum consent consent;
    const char *harm;
};

/* ---- storage.c ---- */

/* True if the path is in a mount whose key the caller cannot read. */
bool storage_lacks_key(const char *path);
/* Asks the mount. 0: the path is in no mount of Cairn, or cannot be read. */
uint8_t storage_layout_in_mount(const char *path);
/* The value of --disks or --cold-disks as 1 + enum disk_class; 0 for NULL. Dies if it is wrong. */
uint8_t storage_parse_disks(const char *text);
/* The cold rule that applies to an inode. All zero if there is none, or the leader does not say. */
struct msg_cold_rule_r storage_fetch_rule(struct blocking_client *b, uint64_t inode);
/* Fills in the fields of `start` that all jobs have, and sends it. */
int storage_start_job(struct blocking_client *b, const char *path, const struct wire_attr *attr,
                      struct msg_job_start start, uint32_t *ret_job);
/* Waits for the job: with --wait until it ends, and otherwise for a moment. */
int storage_await_job(struct blocking_client *b, const struct storage_change *c, const char *path,
                      uint32_t job, enum job_goal goal);

/* EXIT_REFUSED if the replicas of the cold files below the path may not fit. */
int storage_check_warming(struct blocking_client *b, const char *path,
                          const struct wire_attr *attr);

/* ---- storage_cold.c ---- */

/* Dies if an option is wrong. */
struct cold_request cold_request_parse(const struct arguments *a);
/* Says what the code gives, and whether the rule may be set. */
int cold_check_rule(struct blocking_client *b, const struct storage_change *c, const char *path,
                    const struct wire_attr *attr);
/* Sets the rule, and starts its job. It checks again, silently, because an earlier path of the
 * command may have changed the rule that this one inherits. */
int cold_set(struct blocking_client *b, const struct storage_change *c, const char *path,
             const struct wire_attr *attr);
/* EXIT_REFUSED if replicas with this layout survive less than the code does. */
int cold_check_replicas(struct blocking_client *b, const char *path, uint8_t code, uint8_t layout);
/* "4+2 on hdd after 30d, compressed", or "none"; in scratch memory. */
const char *cold_rule_text(const struct msg_cold_rule_r *rule);

/* ---- storage_get.c ---- */

/* Where a file's chunks are; of a directory only the layout. Returns 0 or an error. */
int storage_fetch_places(struct blocking_client *b, const struct wire_attr *attr,
                         struct client_places *ret);

/* ---- storage_report.c ---- */

struct cold_totals {
    struct rec_cold_total by_state[COLD_STATES_END];
    /* Only of cold_examine_tree: the replicas of its path, and the files that are set to fewer. */
    unsigned copies;
    uint64_t weaker_files, weaker_bytes;
};
/* Compares each file at or below the path with its policy. A file with several names counts once.
 * *ret is valid after EXIT_GOOD and EXIT_PARTIAL. */
int cold_examine_tree(struct blocking_client *b, const char *path, const struct wire_attr *attr,
                      struct cold_totals *ret);
void cold_totals_print(const char *path, const struct cold_totals *t);
json_t *cold_totals_json(const struct cold_totals *t); /* the caller owns it */
/* Prints what the job of this directory's rule has had to skip, if anything. */
void cold_tell_skipped(struct blocking_client *b, const char *path, uint64_t dir);

#endif
