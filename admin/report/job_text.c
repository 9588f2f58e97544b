/* Texts and JSON about one job: its name, why it is blocked, and its progress (job_text.h).
 *
 * A JOB_DRAIN empties targets. A JOB_COPIES works on the files below a path, and its `goal` says
 * whether it changes their layout, warms them, or cools them (GOAL_COOL and above). Its `disks`
 * is 1 + the wanted class of disks, or 0 to keep the class.
 *
 * The fields named `slots` count a job's items of work: shards for a drain, chunks for cooling,
 * and files otherwise. */
#include "admin/report/job_text.h"

#include <stdlib.h>
#include <string.h>

#include "common/wire/prim.h"
#include "admin/text/json.h"

#include "common/base/banned.h"
#include "common/base/escape.h"

enum { BAR_WIDTH = 24, BAR_MIN = 6, COLUMNS_MIN = 20, LINE_SIZE = 512 };

/* ---- names ---- */

static const char *kind_name(uint8_t kind)
{
    return kind == JOB_DRAIN ? "drain" : kind == JOB_COPIES ? "replicas" : "job";
}

const char *job_name(uint8_t kind, uint32_t job, char ret_name[JOB_NAME_MAX])
{
    (void)snprintf(ret_name, JOB_NAME_MAX, "%c-%u", kind_name(kind)[0], job);
    return ret_name;
}

uint32_t job_parse(const char *text)
{
    char *end;
    if (text[0] >= 'a' && text[0] <= 'z' && text[1] == '-')
        text += 2;
    if (text[0] < '0' || text[0] > '9')
        return 0;
    unsigned long long number = strtoull(text, &end, 10);
    return *end || number > UINT32_MAX ? 0 : (uint32_t)number;
}

const char *job_state_name(uint8_t state)
{
    static const char *const names[] = {"?", "running", "paused", "done", "cancelled"};
    return state <= JOB_CANCELLED ? names[state] : "?";
}

/* What `slots` counts. */
static const char *unit_of(const struct rec_job_info *job, uint32_t count)
{
    if (job->goal >= GOAL_COOL)
        return text_plural(count, "chunk", "chunks");
    return job->kind == JOB_COPIES ? text_plural(count, "file", "files")
                                   : text_plural(count, "shard", "shards");
}

const char *job_what(const struct msg_status_r *s, const struct rec_job_info *job,
                     char ret_text[TARGETS_TEXT_MAX + 16])
{
    char targets[TARGETS_TEXT_MAX];
    if (job->kind == JOB_COPIES) {
        char copies[TEXT_SIZE] = "", disks[TEXT_SIZE] = "";
        if (job->goal != GOAL_LAYOUT)
            (void)snprintf(copies, sizeof copies, "%s ",
                           job->goal == GOAL_WARM ? "warm" : "erasure-code");
        if (job->copies)
            (void)snprintf(copies, sizeof copies, "replicas %u ", job->copies);
        if (job->disks)
            (void)snprintf(disks, sizeof disks, "disks %s ", disk_class_name(job->disks - 1u));
        (void)snprintf(ret_text, TARGETS_TEXT_MAX + 16, "%.13s%.14s%.*s", copies, disks,
                       TARGETS_TEXT_MAX - 12, escape_text(job->path, targets, sizeof targets));
        return ret_text;
    }
    targets_text(s, job->targets, targets);
    (void)snprintf(ret_text, TARGETS_TEXT_MAX + 16, "%s%s%s", kind_name(job->kind),
                   targets[0] ? " " : "", targets);
    return ret_text;
}

const char *job_done_text(const struct rec_job_info *job, char ret_text[JOB_DONE_TEXT_SIZE])
{
    char count[TEXT_SIZE];
    uint32_t done = job->slots_done;
    (void)snprintf(
        ret_text, JOB_DONE_TEXT_SIZE, "%s %s %s", text_count(done, count),
        job->goal >= GOAL_COOL ? text_plural(done, "chunk is", "chunks are")
                               : text_plural(done, "file has", "files have"),
        job->goal >= GOAL_COOL ? "converted"
        : job->goal == GOAL_WARM
            ? "replicas"
            : layout_request_text((struct layout_request){job->copies, job->disks}).text);
    return ret_text;
}

bool job_find(const struct msg_job_list_r *jobs, uint32_t number, struct rec_job_info *ret)
{
    struct slice cursor = jobs->jobs.raw;
    while (rec_job_info_next(&cursor, ret))
        if (ret->job == number)
            return true;
    return false;
}

/* ---- what is blocked ---- */

static const struct {
    const char *name, *text, *advice;
} reasons[] = {
    [0] = {"unknown", "an unknown reason", "upgrade the cairn program to see the reason"},
    [JOB_NO_TARGET] = {"no_target", "no other server is eligible to store them", "add a server"},
    [JOB_NO_ROOM] = {"no_room", "the eligible servers are full", "add a server or delete files"},
    [JOB_NO_SOURCE] = {"no_source", "no good copy of them is online",
                       "start the servers that are down"},
    [JOB_REPAIR] = {"repair", "a missing copy of them is being rebuilt first",
                    "they continue automatically"},
    [JOB_STORM] = {"storm", "too many servers are offline",
                   "start the servers that are down; no data moves until then"},
    [JOB_FILE_OPEN] = {"file_open", "being written", "they continue automatically"},
    [JOB_LOST] = {"lost", "no server has all their bytes",
                  "the job skips them; for advice, run: cairn health"},
    [JOB_OTHER_JOB] =
        {"other_job", "another job is working on them",
         "they continue when the other job has finished with them; see: cairn job ls"},
    [JOB_NO_REPLY] = {"no_reply", "their servers are not ready yet",
                      "they continue automatically; if not, see: cairn health"},
    [JOB_HELD] = {"held", "deletes are held after a restore", "for advice, run: cairn health"},
    [JOB_UNHEARD] = {"unheard", "a disk has been down since the metaservers were started",
                     "wait for down_out, or start, drain or remove the disks that are down; see: "
                     "cairn disk ls"},
};

static unsigned reason_index(uint8_t reason)
{
    return reason < JOB_REASONS_END && reason != JOB_UPGRADE ? reason : 0;
}

/* A reason that passes by itself is shown as "waiting", and one that needs the operator as
 * "blocked". */
static const char *verdict_of(uint8_t reason)
{
    bool passes = reason == JOB_REPAIR || reason == JOB_FILE_OPEN || reason == JOB_OTHER_JOB ||
                  reason == JOB_NO_REPLY;
    return passes ? "waiting" : "blocked";
}

static void add_state(const struct msg_status_r *now, const struct bytes *targets,
                      const char *of_one, const char *of_many, char ret_text[CANCELLED_TEXT_MAX])
{
    char names[TARGETS_TEXT_MAX];
    size_t at = strlen(ret_text);
    if (targets->size == 0)
        return;
    (void)targets_text(now, bytes_slice(targets), names);
    (void)snprintf(ret_text + at, CANCELLED_TEXT_MAX - at, "%s %s; ", names,
                   strchr(names, ' ') ? of_many : of_one);
}

const char *cancelled_text(const struct msg_status_r *now, struct slice targets,
                           char ret_text[CANCELLED_TEXT_MAX])
{
    struct wire_in in = wire_in_of(targets);
    struct bytes active = {0}, drained = {0};
    struct rec_target_status t;
    uint32_t target;
    ret_text[0] = '\0';
    while (get_u32(&in, &target))
        if (target_find(now, target, &t))
            put_u32(t.admin == TARGET_DRAINING ? &drained : &active, target);
    add_state(now, &active, "is active again", "are active again", ret_text);
    add_state(now, &drained, "stays drained", "stay drained", ret_text);
    bytes_release(&active);
    bytes_release(&drained);
    return ret_text;
}

const char *reason_name(uint8_t reason)
{
    return reasons[reason_index(reason)].name;
}

static bool next_blocked(struct slice *cursor, uint32_t job, struct rec_job_blocked *ret)
{
    while (rec_job_blocked_next(cursor, ret))
        if (ret->job == job && ret->slots > 0)
            return true;
    return false;
}

static void blocked_text(const struct job_view *v, const struct rec_job_blocked *b, char *ret_text,
                         size_t size)
{
    char name[TARGET_NAME_MAX];
    (void)snprintf(ret_text, size, "%u %s: %s%s%s", b->slots, unit_of(v->job, b->slots),
                   reasons[reason_index(b->reason)].text, b->target ? ", waiting for " : "",
                   b->target ? target_name(v->status, b->target, name) : "");
}

static const char *advice_of(const struct job_view *v, const struct rec_job_blocked *b)
{
    struct rec_target_status t;
    if (b->reason != JOB_REPAIR || !target_find(v->status, b->target, &t) || t.state == TARGET_UP)
        return reasons[reason_index(b->reason)].advice;
    return t.admin == TARGET_MAINTENANCE
               ? "that disk is in maintenance: start its server, or end the maintenance"
               : "that disk is offline: start its server, or wait until its data is rebuilt";
}

void blocked_print(FILE *out, const struct job_view *v)
{
    struct slice cursor = v->jobs->blocked.raw;
    struct rec_job_blocked b;
    char line[LINE_SIZE];
    while (next_blocked(&cursor, v->job->job, &b)) {
        blocked_text(v, &b, line, sizeof line);
        (void)fprintf(out, "%s: %s\n         %s\n", verdict_of(b.reason), line, advice_of(v, &b));
    }
}

json_t *blocked_json(const struct msg_status_r *s, const struct msg_job_list_r *jobs, uint32_t job)
{
    json_t *list = json_array();
    struct slice cursor = jobs->blocked.raw;
    struct rec_job_blocked b;
    char name[TARGET_NAME_MAX];
    while (next_blocked(&cursor, job, &b))
        json_array_append_new(
            list, json_pack("{s:s s:s s:i s:o}", "reason", reason_name(b.reason), "why",
                            reasons[reason_index(b.reason)].text, "shards", (int)b.slots, "target",
                            b.target ? json_of_text(target_name(s, b.target, name)) : json_null()));
    return list;
}

/* ---- progress ---- */

static const char *eta_text(const struct progress *p, char ret_text[TEXT_SIZE])
{
    if (p->eta_ms == PROGRESS_NO_ETA)
        (void)snprintf(ret_text, TEXT_SIZE, "-");
    else
        (void)text_duration(p->eta_ms, ret_text);
    return ret_text;
}

static const char *speed_text(const struct progress *p, char ret_text[TEXT_SIZE])
{
    return text_rate(p->rate, p->rate ? 1000 : 0, ret_text);
}

/* "12,982/30,190 chunks  792.0 GiB/1.8 TiB  412.0 MiB/s  ETA 43m31s"; "?" is not known yet. */
static void numbers_text(const struct progress *p, char *ret_text, size_t size)
{
    char a[TEXT_SIZE], b[TEXT_SIZE] = "?", c[TEXT_SIZE], d[TEXT_SIZE] = "?", e[TEXT_SIZE];
    char f[TEXT_SIZE];
    if (p->is_known) {
        (void)text_count(p->chunks_done + p->chunks_left, b);
        (void)text_bytes(p->bytes_done + p->bytes_left, d);
    }
    const char *unit =
        p->is_known ? text_plural(p->chunks_done + p->chunks_left, "chunk", "chunks") : "chunks";
    (void)snprintf(ret_text, size, "%s/%s %s  %s/%s  %s  ETA %s", text_count(p->chunks_done, a), b,
                   unit, text_bytes(p->bytes_done, c), d, speed_text(p, e), eta_text(p, f));
}

/* As many characters as there is room for; the bytes of one stay together. */
static void print_cut(FILE *out, const char *line, unsigned columns)
{
    size_t at = 0;
    for (unsigned n = 0; line[at] && n < columns; n++)
        do
            at++;
        while (((unsigned char)line[at] & 0xc0) == 0x80);
    (void)fprintf(out, "%.*s\n", (int)at, line);
}

static void bar_text(unsigned permille, unsigned width, char *ret_text, size_t size)
{
    size_t at = 0;
    ret_text[0] = '\0';
    for (unsigned i = 0; i < width && at + 4 < size; i++)
        at += (size_t)snprintf(ret_text + at, size - at, "%s",
                               i < permille * width / 1000 ? "\xe2\x96\x88" : "\xe2\x96\x91");
}

static void flight_text(const struct job_view *v, char *ret_text, size_t size)
{
    const struct progress *p = v->progress;
    char left[16] = "?";
    if (p->is_known)
        (void)snprintf(left, sizeof left, "%u", p->slots_left);
    (void)snprintf(ret_text, size, "in flight %u   %s left %s   blocked %u%s", p->slots_moving,
                   unit_of(v->job, 0), left, p->slots_blocked,
                   p->state == JOB_PAUSED ? "   PAUSED" : "");
}

unsigned progress_block(FILE *out, const struct job_view *v, unsigned columns)
{
    const struct progress *p = v->progress;
    char line[LINE_SIZE], numbers[LINE_SIZE / 2], bar[4 * BAR_WIDTH + 1], text[LINE_SIZE - 16];
    unsigned lines = 2;
    if (columns < COLUMNS_MIN)
        columns = COLUMNS_MIN;
    numbers_text(p, numbers, sizeof numbers);
    unsigned used = (unsigned)strlen(numbers) + sizeof " 100%    " - 1;
    unsigned width = columns > used + BAR_MIN ? columns - used : BAR_MIN;
    bar_text(p->permille, width < BAR_WIDTH ? width : BAR_WIDTH, bar, sizeof bar);
    (void)snprintf(line, sizeof line, "%3u%%  %s  %s", p->permille / 10, bar, numbers);
    print_cut(out, line, columns);
    flight_text(v, text, sizeof text);
    (void)snprintf(line, sizeof line, " %s", text);
    print_cut(out, line, columns);
    struct slice cursor = v->jobs->blocked.raw;
    struct rec_job_blocked b;
    while (lines < 6 && next_blocked(&cursor, v->job->job, &b)) {
        blocked_text(v, &b, text, sizeof text);
        (void)snprintf(line, sizeof line, " %s: %s", verdict_of(b.reason), text);
        print_cut(out, line, columns);
        lines++;
    }
    return lines;
}

void progress_line(FILE *out, const struct job_view *v)
{
    const struct progress *p = v->progress;
    char what[TARGETS_TEXT_MAX + 16], numbers[LINE_SIZE / 2], flight[LINE_SIZE / 2];
    char name[JOB_NAME_MAX], text[LINE_SIZE];
    numbers_text(p, numbers, sizeof numbers);
    flight_text(v, flight, sizeof flight);
    (void)fprintf(out, "%s %s  %u%%  %s  %s", job_name(v->job->kind, v->job->job, name),
                  job_what(v->status, v->job, what), p->permille / 10, numbers, flight);
    struct slice cursor = v->jobs->blocked.raw;
    struct rec_job_blocked b;
    while (next_blocked(&cursor, v->job->job, &b)) {
        blocked_text(v, &b, text, sizeof text);
        (void)fprintf(out, "; %s: %s", verdict_of(b.reason), text);
    }
    (void)fputc('\n', out);
}

static json_t *left_json(const struct progress *p, uint64_t left)
{
    return p->is_known ? json_of_number(left) : json_null();
}

json_t *progress_json(const struct job_view *v)
{
    const struct progress *p = v->progress;
    char name[JOB_NAME_MAX];
    return json_pack("{s:s s:s s:f s:o s:o s:o s:o s:i s:o s:i s:i s:o s:o}", "job",
                     job_name(v->job->kind, v->job->job, name), "state", job_state_name(p->state),
                     "percent", p->permille / 10.0, "chunks_done", json_of_number(p->chunks_done),
                     "chunks_left", left_json(p, p->chunks_left), "bytes_done",
                     json_of_number(p->bytes_done), "bytes_left", left_json(p, p->bytes_left),
                     "shards_done", (int)p->slots_done, "shards_left", left_json(p, p->slots_left),
                     "shards_moving", (int)p->slots_moving, "shards_blocked", (int)p->slots_blocked,
                     "rate", json_of_number(p->rate), "eta_ms",
                     p->eta_ms == PROGRESS_NO_ETA ? json_null() : json_of_number(p->eta_ms));
}
