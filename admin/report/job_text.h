/* Jobs for people and scripts: the plan of a drain with its arithmetic, progress, what is blocked,
 * the list. Writes to a stream; the numbers come from elsewhere. */
#ifndef CAIRN_ADMIN_REPORT_JOB_TEXT_H
#define CAIRN_ADMIN_REPORT_JOB_TEXT_H

#include <jansson.h>
#include <stdio.h>

#include "admin/text/text.h"
#include "admin/requests/targets.h"
#include "admin/report/progress.h"

#define SNAPSHOTS_KEEP_REPLICAS \
    "files in snapshots keep their number of replicas; see: cairn snapshot ls"
#define TRASH_KEEPS_REPLICAS                                                                     \
    "files in the trash keep their number of replicas; to delete them permanently: cairn trash " \
    "purge PATH"

enum { JOB_NAME_MAX = 16 };

/* "d-17": the letter tells the kind. */
const char *job_name(uint8_t kind, uint32_t job, char ret_name[JOB_NAME_MAX]);
/* "d-17" or "17"; 0 when it is neither. */
uint32_t job_parse(const char *text);
const char *job_state_name(uint8_t state);
/* "drain c3 c4" */
const char *job_what(const struct msg_status_r *s, const struct rec_job_info *job,
                     char ret_text[TARGETS_TEXT_MAX + 16]);
bool job_find(const struct msg_job_list_r *jobs, uint32_t number, struct rec_job_info *ret);

/* The names of the set, ["c3.1", "c3.2"]: the value of the JSON key `targets`. */
json_t *target_names_json(const struct msg_status_r *s, const struct target_set *set);

/* ---- the plan ---- */
/* Prints a line for each check of the plan, and advice under each that fails. */
void plan_print(FILE *out, const struct msg_status_r *s, const struct target_set *set,
                const struct msg_job_plan_r *plan);
json_t *plan_json(const struct msg_status_r *s, const struct target_set *set,
                  const struct msg_job_plan_r *plan);

/* ---- progress ---- */
struct job_view { /* borrowed */
    const struct msg_status_r *status;
    const struct msg_job_list_r *jobs; /* for what is blocked */
    const struct rec_job_info *job;
    const struct progress *progress;
};
/* Prints the progress in lines of at most `columns` characters. Returns the number of lines. */
unsigned progress_block(FILE *out, const struct job_view *v, unsigned columns);
/* The same on one line, for logs. */
void progress_line(FILE *out, const struct job_view *v);
json_t *progress_json(const struct job_view *v);

/* ---- what is blocked ---- */
const char *reason_name(uint8_t reason); /* "no_room" */
/* The state of the targets of a cancelled drain, as the start of a sentence: "c2 is active again;
 * c2.2 stays drained; ". Omits targets that are not in the status. */
enum { CANCELLED_TEXT_MAX = 2 * TARGETS_TEXT_MAX + 64 };
const char *cancelled_text(const struct msg_status_r *now, struct slice targets,
                           char ret_text[CANCELLED_TEXT_MAX]);
/* Prints each reason for which the job is blocked, with a count and advice. */
void blocked_print(FILE *out, const struct job_view *v);
/* [{"reason", "slots", "target"}] */
json_t *blocked_json(const struct msg_status_r *s, const struct msg_job_list_r *jobs, uint32_t job);

/* ---- the list ---- */
void jobs_print(const struct msg_status_r *s, const struct msg_job_list_r *jobs);
json_t *job_json(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                 const struct rec_job_info *job);
json_t *jobs_json(const struct msg_status_r *s, const struct msg_job_list_r *jobs);
/* "d-17 drain c3  43%  412.0 MiB/s  ETA 43m31s", one line per job that has not ended. */
void jobs_print_running(const struct msg_status_r *s, const struct msg_job_list_r *jobs);

/* What a JOB_COPIES has done so far: "3 files have 2 replicas", or "3 chunks are cold". */
enum { JOB_DONE_TEXT_SIZE = 96 };
const char *job_done_text(const struct rec_job_info *job, char ret_text[JOB_DONE_TEXT_SIZE]);

#endif
