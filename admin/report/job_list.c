/* The list of jobs as a table, as lines of `cairn status`, and as JSON (job_text.h).
 *
 * A JOB_DRAIN empties targets. A JOB_COPIES works on the files below a path, and its `goal` says
 * whether it changes their layout, warms them or cools them. Its `disks` is 1 + the wanted class
 * of disks, or 0 to keep the class. */
#include <string.h>

#include "admin/text/json.h"
#include "admin/report/job_text.h"
#include "admin/text/date.h"
#include "admin/report/rebuild.h"

#include "common/base/banned.h"

/* "2027-01-05 14:02:10+01:00 by alice" */
static void started_text(const struct rec_job_info *job, char *ret_text, size_t size)
{
    char when[TEXT_SIZE];
    (void)date_text(job->started_ns, when);
    (void)snprintf(ret_text, size, "%s%s%.*s", when, job->by.size ? " by " : "",
                   job->by.size > 24 ? 24 : (int)job->by.size,
                   job->by.size ? (const char *)job->by.data : "");
}

static bool has_ended(const struct rec_job_info *job)
{
    return job->state == JOB_DONE || job->state == JOB_CANCELLED;
}

static void eta_or_dash(const struct progress *p, char ret_text[TEXT_SIZE])
{
    if (p->eta_ms == PROGRESS_NO_ETA)
        (void)snprintf(ret_text, TEXT_SIZE, "-");
    else
        (void)text_duration(p->eta_ms, ret_text);
}

static void percent_or_dash(const struct progress *p, char *ret_text, size_t size)
{
    if (p->state == JOB_CANCELLED || !p->is_known)
        (void)snprintf(ret_text, size, "-");
    else
        (void)snprintf(ret_text, size, "%u%%", p->permille / 10);
}

static void add_row(struct text_table *table, const struct msg_status_r *s,
                    const struct rec_job_info *job)
{
    char name[JOB_NAME_MAX], what[TARGETS_TEXT_MAX + 16], percent[16], moved[TEXT_SIZE];
    char rate[TEXT_SIZE], eta[TEXT_SIZE] = "-", blocked[16], started[TABLE_CELL_MAX];
    struct progress p = progress_of(job);
    percent_or_dash(&p, percent, sizeof percent);
    (void)snprintf(blocked, sizeof blocked, "%u", job->slots_blocked);
    started_text(job, started, sizeof started);
    if (!has_ended(job))
        eta_or_dash(&p, eta);
    TABLE_ROW(table, {"JOB", job_name(job->kind, job->job, name)}, {"WHAT", job_what(s, job, what)},
              {"STATE", job_state_name(job->state)}, {"PROGRESS", percent},
              {"MOVED", text_bytes(job->bytes_done, moved)},
              {"RATE", text_rate(p.rate, p.rate ? 1000 : 0, rate)}, {"ETA", eta},
              {"BLOCKED", has_ended(job) ? "-" : blocked}, {"STARTED", started});
}

/* A rebuild is not a job, but people look for it here. */
static void add_rebuild_row(struct text_table *table, const struct rebuild_view *r)
{
    char what[TARGETS_TEXT_MAX + 16], percent[16], eta[TEXT_SIZE], blocked[16];
    (void)snprintf(what, sizeof what, "rebuild %s", r->disks);
    (void)snprintf(percent, sizeof percent, "%u%%", r->percent);
    (void)snprintf(blocked, sizeof blocked, "%u", r->blocked);
    TABLE_ROW(table, {"JOB", "-"}, {"WHAT", what}, {"STATE", r->state}, {"PROGRESS", percent},
              {"MOVED", "-"}, {"RATE", "-"},
              {"ETA", r->eta_ms == PROGRESS_NO_ETA ? "-" : text_duration(r->eta_ms, eta)},
              {"BLOCKED", blocked}, {"STARTED", "automatically"});
}

void jobs_print(const struct msg_status_r *s, const struct msg_job_list_r *jobs)
{
    struct text_table table = {.spare = "STARTED MOVED RATE"};
    struct rec_job_info job = {.kind = JOB_COPIES};
    /* A blank row gives the table its heads, even if there are no jobs. */
    add_row(&table, s, &job);
    text_table_keep_heads(&table);
    struct rebuild_view rebuild;
    if (rebuild_find(s, &rebuild))
        add_rebuild_row(&table, &rebuild);
    for (struct slice at = jobs->jobs.raw; rec_job_info_next(&at, &job);)
        add_row(&table, s, &job);
    text_table_print(&table);
    text_table_release(&table);
}

static json_t *job_targets_json(const struct msg_status_r *s, const struct rec_job_info *job)
{
    struct target_set set = {0};
    struct wire_in in = wire_in_of(job->targets);
    while (set.count < TARGETS_CHOSEN_MAX && get_u32(&in, &set.refs[set.count].target))
        set.count++;
    return target_names_json(s, &set);
}

json_t *job_json(const struct msg_status_r *s, const struct msg_job_list_r *jobs,
                 const struct rec_job_info *job)
{
    char what[TARGETS_TEXT_MAX + 16];
    struct progress p = progress_of(job);
    struct job_view v = {.status = s, .jobs = jobs, .job = job, .progress = &p};
    json_t *row = progress_json(&v);
    job_what(s, job, what); /* a path in it is escaped already */
    json_object_set_new(row, "what",
                        job->kind == JOB_COPIES ? json_string(what) : json_of_text(what));
    json_object_set_new(row, "targets", job_targets_json(s, job));
    json_object_set_new(row, "rate_max", json_of_number(job->rate_max));
    json_object_set_new(row, "by", json_of_slice(job->by));
    json_object_set_new(row, "started_ns", json_integer(job->started_ns));
    json_object_set_new(row, "ended_ns", job->ended_ns ? json_integer(job->ended_ns) : json_null());
    json_object_set_new(row, "age_ms", json_of_number(job->age_ms));
    json_object_set_new(row, "blocked", blocked_json(s, jobs, job->job));
    if (job->kind == JOB_COPIES) {
        json_object_set_new(row, "replicas", job->copies ? json_integer(job->copies) : json_null());
        if (job->disks)
            json_object_set_new(row, "disks", json_string(disk_class_name(job->disks - 1u)));
        if (job->goal != GOAL_LAYOUT)
            json_object_set_new(row, "goal", json_string(job->goal == GOAL_WARM ? "warm" : "cool"));
        json_object_set_new(row, "path", json_of_slice(job->path));
        json_object_set_new(row, "refused", json_of_number(job->refused));
        json_object_set_new(row, "lost", json_of_number(job->lost));
    }
    return row;
}

json_t *jobs_json(const struct msg_status_r *s, const struct msg_job_list_r *jobs)
{
    json_t *list = json_array();
    struct slice cursor = jobs->jobs.raw;
    struct rec_job_info job;
    while (rec_job_info_next(&cursor, &job))
        json_array_append_new(list, job_json(s, jobs, &job));
    return list;
}

void jobs_print_running(const struct msg_status_r *s, const struct msg_job_list_r *jobs)
{
    struct slice cursor = jobs->jobs.raw;
    struct rec_job_info job;
    for (bool is_first = true; rec_job_info_next(&cursor, &job);) {
        char name[JOB_NAME_MAX], what[TARGETS_TEXT_MAX + 16], rate[TEXT_SIZE], eta[TEXT_SIZE];
        char percent[16];
        struct progress p = progress_of(&job);
        if (has_ended(&job))
            continue;
        eta_or_dash(&p, eta);
        percent_or_dash(&p, percent, sizeof percent);
        (void)printf("%-8s %s %s   %s   %s   %s   ETA %s   blocked %u\n", is_first ? "jobs" : "",
                     job_name(job.kind, job.job, name), job_what(s, &job, what),
                     job_state_name(job.state), percent, text_rate(p.rate, p.rate ? 1000 : 0, rate),
                     eta, job.slots_blocked);
        is_first = false;
    }
}
