/* Judges the leader's status: OK, WARN or ERR, with a line of advice for each problem. */
#ifndef CAIRN_ADMIN_REPORT_HEALTH_H
#define CAIRN_ADMIN_REPORT_HEALTH_H

#include <stdio.h>

#include "admin/text/text.h"
#include "admin/requests/targets.h"

enum health { HEALTH_OK, HEALTH_WARN, HEALTH_ERR };
enum { HEALTH_PRINTED_MAX = 16, HEALTH_LINE_MAX = 512 };

struct health_line {
    enum health health;
    unsigned code_size;           /* of the code at the begin of the text */
    char server[TARGET_NAME_MAX]; /* or disk that it is about: m2, c3, c3.1; "" = the cluster */
    bool costs_copies;            /* it explains why shards lack copies */
    bool is_at_risk;              /* one more failure would lose data */
    char text[HEALTH_LINE_MAX];
};

struct health_report {
    enum health health;
    /* "CODE  what, impact; what to do": first what is about the whole cluster, then its servers and
     * disks. One cause has one line. There are at most a few for each disk. */
    struct health_line *lines;
    unsigned line_count, cluster_lines;
    unsigned metas_up, metas, servers_up, servers, targets_up, targets;
    struct wire_figures figures; /* of all targets; lost_chunks of those that are up */
};

/* Builds the report from a status. A target that is in maintenance or drained raises no alarm. The
 * caller releases the report. */
void health_judge(const struct msg_status_r *s, struct health_report *ret_report);
/* The same, but it also names the job that replaces a disk, and adds health_judge_jobs. */
void health_judge_with_jobs(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                            struct health_report *ret_report);
/* The parts of health_judge about metaservers, quotas and snapshots. */
void health_judge_metas(const struct msg_status_r *s, struct health_report *report);
void health_judge_quotas(const struct msg_status_r *s, struct health_report *report);
void health_judge_snapshots(const struct msg_status_r *s, struct health_report *report);
/* The part about a disk that works, but needs attention. */
void health_judge_disk(const struct msg_status_r *s, const struct rec_target_status *t,
                       struct health_report *report);
/* The part about a target that is down, failed, hung or slow. */
void health_judge_absence(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                          const struct rec_target_status *t, struct health_report *report);
/* True if the whole zone of this absent or slow target, or of this metaserver, is unreachable. One
 * line then speaks for all its servers, which health_judge_zone adds for the first such target. */
bool health_zone_names_target(const struct msg_status_r *s, const struct rec_target_status *t);
bool health_zone_names_meta(const struct msg_status_r *s, const struct rec_meta_status *m);
void health_judge_zone(const struct msg_status_r *s, const struct rec_target_status *t,
                       struct health_report *report);
/* The part about a zone that the quorum depends on. report->metas must be set. */
void health_judge_quorum_zone(const struct msg_status_r *s, struct health_report *report);
/* The part about missing copies. It comes last, because it joins the line of a sole cause.
 * `is_on_purpose`: all that are away are in maintenance, or drained. */
void health_judge_copies(const struct msg_status_r *s, bool is_on_purpose,
                         struct health_report *report);
/* True if the line of a chunkserver says that this metaserver is away, too. */
bool health_names_meta(const struct msg_status_r *s, const struct rec_meta_status *m);
/* Adds jobs that cannot go on. */
void health_judge_jobs(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                       struct health_report *report);
/* Adds what one metaserver says about its own checkpoints. A failed one of the leader is in the
 * status already. */
void health_judge_member(const struct msg_meta_member_r *said, bool is_judged_leader,
                         struct health_report *report);
/* Warns before a counter that never falls reaches its limit (docs/reference/limits.md). */
void health_judge_counters(const struct msg_status_r *s, struct health_report *report);
/* Adds a metaserver that does not answer. */
void health_judge_meta_down(uint32_t node, struct slice address, struct health_report *report);
/* Puts a line before line number `at`. Copies the texts. */
void health_insert(struct health_report *r, unsigned at, const char *server, enum health health,
                   const char *text);
/* True if both lines are of one problem: they have the same code and server. */
bool health_is_same(const struct health_line *a, const struct health_line *b);
/* For a line that the report of `now` lacks: true if the problem lasts, and the line of its cause
 * has taken it in. */
bool health_is_absorbed(const struct msg_status_r *now, const struct health_line *line);
/* "42 % of the data", for so many shards with so many of s->data_bytes. The shards count only if
 * the leader knows no bytes. Rounded up, and never 0 %. Returns `ret_text`. */
const char *health_share(const struct msg_status_r *s, uint64_t shards, uint64_t bytes,
                         char ret_text[TEXT_SIZE]);
/* The one figure for degraded data, which is that of the worst state: "3 % of the data is
 * degraded". Returns `ret_text`. */
enum { HEALTH_DEGRADED_SIZE = TEXT_SIZE + 40 };
const char *health_degraded_text(const struct msg_status_r *s, char ret_text[HEALTH_DEGRADED_SIZE]);
/* " of class ssd"; "" in a cluster without classes. */
const char *health_of_class(const struct msg_status_r *s, unsigned disk_class,
                            char ret_text[TEXT_SIZE]);
void health_release(struct health_report *report);
/* At most HEALTH_PRINTED_MAX lines, and how many are missing. `first` and `next` begin the lines.
 */
void health_print(FILE *out, const struct health_report *r, const char *first, const char *next);
/* True if a disk is NEARLY_FULL, by its bytes or by its inodes. */
bool health_is_full(const struct wire_figures *f);
const char *health_name(enum health health);

struct health_note {
    bool is_written;
    uint64_t age_ms; /* of one that was never written: the age of the cluster */
    uint64_t count, table_version;
    struct slice machine;                 /* points into the status */
    struct slice omitted, omitted_inodes; /* likewise */
    bool lists_omissions;
};
enum { HEALTH_OFFSITE_OLD_MS = 2 * 86400000 }; /* one nightly run may fail */
/* When a periodic duty was last done, as admin_note has recorded it. */
struct health_note health_note(const struct msg_status_r *s, enum note_kind kind);
/* The age of the last copy elsewhere. False if there is none, or no more are expected. */
bool health_offsite_age(const struct msg_status_r *s, uint64_t *ret_age_ms);
/* The parts of health_judge about the metadata's backup and restore, and the off-site backup. */
void health_judge_backup(const struct msg_status_r *s, struct health_report *r);
void health_judge_offsite(const struct msg_status_r *s, struct health_report *report);

#define CHECK_EVERY_MS (UINT64_C(7) * 86400000) /* of `cairn damage ls --if-due` */
/* The last complete check of all files is older than `age_ms`, or data may have been lost since. */
bool health_check_is_due(const struct msg_status_r *s, uint64_t age_ms);

#endif
