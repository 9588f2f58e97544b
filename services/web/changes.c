/* The dashboard's list of recent changes (changes.h). A *look* is all that one query of the
 * cluster has returned. Most comparisons ask what one look has and the other lacks, and run
 * twice with the looks swapped: once for what has begun, and once for what has ended. */
#include "services/web/changes.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "admin/text/json.h"
#include "admin/report/job_text.h"

#include "common/base/banned.h"
#include "common/base/escape.h"
#include "admin/text/text.h"

enum { REPEAT_MS = 86400000 };

static void drop(struct changes *c, unsigned at)
{
    memmove(&c->items[at], &c->items[at + 1], (--c->count - at) * sizeof *c->items);
}

static void add(struct changes *c, struct change one)
{
    for (unsigned i = c->count; i-- > 0 && one.at_ms - c->items[i].at_ms < REPEAT_MS;) {
        const struct change *old = &c->items[i];
        if (old->health == one.health && old->is_over == one.is_over &&
            strcmp(old->text, one.text) == 0) {
            one.times += old->times;
            one.span_ms = old->span_ms + (one.at_ms - old->at_ms);
            drop(c, i);
            break;
        }
    }
    if (c->count == CHANGES_MAX)
        drop(c, 0);
    c->items[c->count++] = one;
}

void changes_note(struct changes *c, enum health health, const char *format, ...)
{
    struct change one = {.at_ms = loop_now_ms(), .times = 1, .health = health};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(one.text, sizeof one.text, format, args);
    va_end(args);
    add(c, one);
}

static bool has_problem(const struct health_report *r, const struct health_line *line)
{
    for (unsigned i = 0; i < r->line_count; i++)
        if (health_is_same(&r->lines[i], line))
            return true;
    return false;
}

/* Notes the problems of `these` that `others` lacks, without their code and advice. It skips
 * NEW_LEADER, because the election has its own entry. A problem has not ended if the line of its
 * cause has merely absorbed it. */
static void note_problems(struct changes *c, const struct health_report *these,
                          const struct survey *others, bool is_over)
{
    for (unsigned i = 0; i < these->line_count; i++) {
        const struct health_line *line = &these->lines[i];
        const char *what = line->text + line->code_size + 2;
        if (has_problem(&others->report, line) ||
            strncmp(line->text, "NEW_LEADER ", line->code_size + 1) == 0 ||
            (is_over && health_is_absorbed(&others->status, line)))
            continue;
        struct change one = {.at_ms = loop_now_ms(),
                             .times = 1,
                             .health = is_over ? HEALTH_OK : line->health,
                             .is_over = is_over};
        (void)snprintf(one.text, sizeof one.text, "%.*s", (int)strcspn(what, ";"), what);
        add(c, one);
    }
}

static void note_jobs(struct changes *c, const struct survey *now, const struct survey *before)
{
    struct rec_job_info job, old;
    char name[JOB_NAME_MAX], what[TARGETS_TEXT_MAX + 16];
    for (struct slice at = now->jobs.jobs.raw; rec_job_info_next(&at, &job);)
        if (job_find(&before->jobs, job.job, &old) ? old.state != job.state
                                                   : job.started_ns >= before->status.time_ns)
            changes_note(c, HEALTH_OK, "Job %s is %s: %s", job_name(job.kind, job.job, name),
                         job_state_name(job.state), job_what(&now->status, &job, what));
}

/* Servers of `these` that `others` lacks. */
static void note_servers(struct changes *c, const struct look *these, const struct look *others,
                         const char *verb)
{
    unsigned count;
    struct server_row *rows = servers_of(&these->survey.status, &count);
    for (unsigned i = 0; i < count; i++) {
        unsigned k = 0;
        while (k < others->disk_count && !is_same_server(&rows[i].sum, &others->disks[k]))
            k++;
        if (k == others->disk_count)
            changes_note(c, HEALTH_OK, "Chunkserver %s %s", rows[i].name, verb);
    }
    free(rows);
}

/* The same for mounts. Tools come and go too often. */
static void note_mounts(struct changes *c, const struct look *these, const struct look *others,
                        const char *verb)
{
    for (unsigned i = 0; i < these->session_count; i++) {
        const struct rec_session_info *s = &these->sessions[i];
        char name[TABLE_CELL_MAX];
        unsigned k = 0;
        while (k < others->session_count && others->sessions[k].session != s->session)
            k++;
        if (k == others->session_count && s->mount.size > 0)
            changes_note(c, HEALTH_OK, "Client %s %s", escape_text(s->name, name, sizeof name),
                         verb);
    }
}

void changes_compare(struct changes *c, const struct look *now, const struct look *before)
{
    const struct survey *is = &now->survey, *was = &before->survey;
    note_problems(c, &was->report, is, true);
    note_problems(c, &is->report, was, false);
    if (is->status.term != was->status.term)
        changes_note(c, HEALTH_OK, "m%u was elected leader", is->status.leader);
    note_jobs(c, is, was);
    note_servers(c, now, before, "joined the cluster");
    note_servers(c, before, now, "was removed");
    note_mounts(c, now, before, "mounted the cluster");
    note_mounts(c, before, now, "disconnected");
}

json_t *changes_json(const struct changes *c, uint64_t now_ms)
{
    json_t *list = json_array();
    for (unsigned i = c->count; i-- > 0;) {
        const struct change *one = &c->items[i];
        json_array_append_new(
            list, json_pack("{s:o s:s s:b s:o s:o s:o}", "age_ms",
                            json_of_number(now_ms - one->at_ms), "health", health_name(one->health),
                            "is_over", one->is_over, "text", json_of_text(one->text), "times",
                            json_of_number(one->times), "span_ms", json_of_number(one->span_ms)));
    }
    return list;
}

void changes_load(struct changes *c, const json_t *saved, uint64_t saved_ms)
{
    for (size_t i = json_array_size(saved); i-- > 0;) {
        const char *name, *text;
        json_int_t age_ms, times = 1, span_ms = 0;
        int is_over;
        enum health health = HEALTH_ERR;
        if (json_unpack(json_array_get(saved, i), "{s:I s:s s:b s:s s?I s?I}", "age_ms", &age_ms,
                        "health", &name, "is_over", &is_over, "text", &text, "times", &times,
                        "span_ms", &span_ms) != 0)
            continue;
        while (health > HEALTH_OK && strcmp(name, health_name(health)) != 0)
            health--;
        struct change one = {.at_ms = saved_ms - (uint64_t)age_ms,
                             .span_ms = (uint64_t)span_ms,
                             .times = (unsigned)times,
                             .health = health,
                             .is_over = is_over};
        (void)snprintf(one.text, sizeof one.text, "%s", text);
        add(c, one);
    }
}
