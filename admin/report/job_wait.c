/* Waits for the end of a job (job_wait.h). A job is a drain, or a JOB_COPIES, which changes the
 * layout of the files below a path, warms them or cools them.
 *
 * job_wait polls the leader's list of jobs. It shows the progress in one of three forms: a block
 * that is redrawn on a terminal, a line every LINE_MS for a log, or JSON events. Ctrl-C prints
 * how to continue, and ends only this process. The functions say_* print the result, and return
 * the exit code.
 *
 * After a drain, say_drained decides from a fresh status whether the servers are safe to power
 * off. They are not if one of their disks is in use again, if a disk may hold data that the
 * cluster has lost, or if the quorum needs a metaserver on their machines. */
#include "admin/report/job_wait.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/net/loop.h"
#include "admin/text/json.h"
#include "admin/requests/admin.h"
#include "admin/requests/path.h"
#include "admin/report/health.h"
#include "admin/report/job_text.h"
#include "admin/report/take_out.h"

#include "common/base/banned.h"

enum { POLL_US = 500000, LINE_MS = 10000, EVENT_MS = 2000, PARTING_MAX = 640 };

/* ---- Ctrl-C ---- */

static char parting[PARTING_MAX]; /* prepared, because a signal handler cannot format it */

/* Ends the process at once, because the request under way may take seconds. */
static void on_signal(int number)
{
    if (write(STDERR_FILENO, parting, strlen(parting)) < 0) {
        /* there is nowhere to report this */
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number); /* delivered when this returns */
}

/* Returns "disk" or "server", to repeat the user's command. The name alone does not tell,
 * because a server's first disk has the name of the server. */
static const char *noun(const struct job_wait *w)
{
    return w->words.is_exact ? "disk" : "server";
}

static void install_parting_message(const struct job_wait *w, const char *name)
{
    struct sigaction action = {.sa_handler = on_signal};
    if (w->kind == JOB_COPIES)
        (void)snprintf(parting, sizeof parting,
                       "\n"
                       "%s continues without this command\n"
                       "  to follow: cairn job show %s     or: cairn job ls -w\n"
                       "  to cancel: cairn job cancel %s\n",
                       name, name, name);
    else if (w->is_step)
        (void)snprintf(parting, sizeof parting,
                       "\n"
                       "%s continues without this command, but %s is not removed\n"
                       "  to finish: run the same command again\n"
                       "  to cancel: cairn job cancel %s\n",
                       name, w->set->text, name);
    else
        (void)snprintf(parting, sizeof parting,
                       "\n"
                       "%s continues without this command\n"
                       "  to follow: cairn %s drain %s --wait     or: cairn job ls -w\n"
                       "  to cancel: cairn job cancel %s\n",
                       name, noun(w), w->set->text, name);
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
}

/* ---- what is shown ---- */

struct shown {
    bool is_terminal;
    unsigned block_lines; /* on the terminal, to be written over */
    uint64_t next_ms;     /* of a line or an event */
    uint8_t state;        /* that was shown */
    bool is_lost;         /* the cluster does not answer; that was said */
    char blocked[256];    /* events: what was said last */
};

static bool is_terminal(void)
{
    const char *term = getenv("TERM");
    return isatty(STDERR_FILENO) && !(term && strcmp(term, "dumb") == 0);
}

/* Erases the progress block, and moves the cursor to its first line. */
static void erase_block(struct shown *shown)
{
    if (shown->block_lines)
        (void)fprintf(stderr, "\033[%uA\r\033[J", shown->block_lines);
    shown->block_lines = 0;
}

static void show_event(struct shown *shown, const struct job_view *v)
{
    json_t *event = json_pack("{s:s}", "event", "progress"), *blocked;
    json_object_update_new(event, progress_json(v));
    json_print_line(event);
    blocked = blocked_json(v->status, v->jobs, v->job->job);
    char *text = json_dumps(blocked, JSON_COMPACT);
    if (text && strncmp(text, shown->blocked, sizeof shown->blocked - 1) != 0) {
        (void)snprintf(shown->blocked, sizeof shown->blocked, "%s", text);
        char name[JOB_NAME_MAX];
        json_print_line(json_pack("{s:s s:s s:O}", "event", "blocked", "job",
                                  job_name(v->job->kind, v->job->job, name), "blocked", blocked));
    }
    free(text);
    json_decref(blocked);
    (void)fflush(stdout);
}

static void show(struct shown *shown, const struct job_wait *w, const struct job_view *v)
{
    bool is_due = loop_now_ms() >= shown->next_ms || v->job->state != shown->state;
    shown->state = v->job->state;
    if (!w->json && shown->is_terminal) {
        char *text = NULL;
        size_t size = 0;
        FILE *out = open_memstream(&text, &size);
        unsigned lines = progress_block(out, v, text_terminal_width(STDERR_FILENO) - 1);
        (void)fclose(out);
        erase_block(shown);
        shown->block_lines = lines;
        (void)fputs(text, stderr);
        free(text);
        return;
    }
    if (!is_due)
        return;
    shown->next_ms = loop_now_ms() + (w->json ? EVENT_MS : LINE_MS);
    if (w->json)
        show_event(shown, v);
    else
        progress_line(stderr, v);
}

static void show_lost(struct shown *shown, const struct job_wait *w, const struct err_text *why)
{
    if (shown->is_lost)
        return;
    shown->is_lost = true;
    if (w->json) {
        json_print_line(json_pack("{s:s s:o}", "event", "waiting", "why", json_of_text(why->text)));
        (void)fflush(stdout);
        return;
    }
    erase_block(shown);
    (void)fprintf(stderr, "the cluster does not respond (%s); retrying; the job is not lost\n",
                  why->text);
}

static void show_found(struct shown *shown, const struct job_wait *w)
{
    if (shown->is_lost && !w->json)
        (void)fprintf(stderr, "the cluster responds again\n");
    shown->is_lost = false;
}

/* ---- the end ---- */

static struct layout_text result_text(const struct job_wait *w)
{
    if (w->goal == GOAL_LAYOUT)
        return layout_request_text(w->request);
    return (struct layout_text){"replicas again"};
}

static int say_cooled(const struct job_wait *w, const struct rec_job_info *job)
{
    char count[TEXT_SIZE], bytes[TEXT_SIZE];
    text_print_line(stdout, "%s: converted %s %s (%s)", w->path, text_count(job->slots_done, count),
                    text_plural(job->slots_done, "chunk", "chunks"),
                    text_bytes(job->bytes_done, bytes));
    if (job->lost > 0)
        (void)complain_text(EXIT_PARTIAL,
                            "%s: %s could not be converted, because no server has all their bytes\n"
                            "  for advice, run: cairn health",
                            w->path, text_count(job->lost, count));
    if (job->refused > 0)
        (void)complain_text(EXIT_PARTIAL,
                            "%s: %s %s not meet the rule yet; Cairn tries again every hour\n"
                            "  for the reasons, run: cairn storage get -r cairn:%s",
                            w->path, text_count(job->refused, count),
                            text_plural(job->refused, "chunk does", "chunks do"), w->path);
    return job->lost > 0 || job->refused > 0 ? EXIT_PARTIAL : EXIT_GOOD;
}

static int say_copied(const struct job_wait *w, const struct rec_job_info *job)
{
    char files[TEXT_SIZE], bytes[TEXT_SIZE], left[TEXT_SIZE];
    /* job->refused counts small cold files and the files of other users. Root may change any
     * file, so for root all of them are cold, which is no failure. */
    bool are_cold = w->goal == GOAL_LAYOUT && caller_self()->uid == 0;
    text_print_line(stdout, "%s: %s existing %s got %s, %s copied", w->path,
                    text_count(job->slots_done, files),
                    text_plural(job->slots_done, "file", "files"), result_text(w).text,
                    text_bytes(job->bytes_done, bytes));
    if (job->lost > 0)
        (void)complain_text(EXIT_PARTIAL,
                            "%s: %s %s left unchanged, because no server has all %s bytes\n"
                            "  for advice, run: cairn health",
                            w->path, text_count(job->lost, left),
                            text_plural(job->lost, "file was", "files were"),
                            text_plural(job->lost, "its", "their"));
    if (job->refused > 0 && w->goal == GOAL_WARM)
        (void)complain_text(
            EXIT_PARTIAL,
            "%s: %s %s cold because of %s own rule\n"
            "  warm %s first; to list the rules: cairn storage ls",
            w->path, text_count(job->refused, left),
            text_plural(job->refused, "directory in it stays", "directories in it stay"),
            text_plural(job->refused, "its", "their"), text_plural(job->refused, "it", "them"));
    else if (job->refused > 0 && !are_cold)
        (void)complain_text(
            EXIT_PARTIAL, "%s: %s %s", w->path, text_count(job->refused, left),
            text_plural(job->refused,
                        "file or directory of another user, or small cold file, was skipped",
                        "files and directories of other users, or small cold files, were skipped"));
    else if (job->refused > 0)
        text_print_line(stdout,
                        "%s: %s small cold %s not affected; such a file keeps its erasure code, "
                        "and gets its former replicas and class if it is written again",
                        w->path, text_count(job->refused, left),
                        text_plural(job->refused, "file is", "files are"));
    return job->lost > 0 || (job->refused > 0 && !are_cold) ? EXIT_PARTIAL : EXIT_GOOD;
}

/* Prints that the job continues in the background. `v` is NULL if the leader did not report it. */
static int say_goes_on(const struct job_view *v, const char *name, const struct job_wait *w)
{
    text_print_line(stdout, "%s: job %s converts existing files in the background", w->path, name);
    if (v)
        blocked_print(stdout, v);
    (void)printf("to follow: cairn job show %s     or: cairn job ls -w\n"
                 "to cancel: cairn job cancel %s\n",
                 name, name);
    return EXIT_GOOD;
}

static json_t *drained_json(const struct job_wait *w, const struct rec_job_info *job, uint64_t ms,
                            bool is_safe, uint64_t lost)
{
    char name[JOB_NAME_MAX];
    return json_pack("{s:s s:s s:s s:o s:b s:o s:o s:o s:o}", "event", "done", "job",
                     job_name(job->kind, job->job, name), "state", "done", "targets",
                     target_names_json(w->status, w->set), "safe_to_power_off", is_safe, "chunks",
                     json_of_number(job->chunks_done), "bytes", json_of_number(job->bytes_done),
                     "ms", json_of_number(ms), "lost_chunks", json_of_number(lost));
}

static int say_in_use(const struct job_wait *w, unsigned in_use, bool is_whole)
{
    return complain_text(
        EXIT_PARTIAL,
        "%s is NOT safe to %s: %u %s joined or became active since the drain began\n"
        "  continue with: cairn %s drain %s --wait",
        w->set->text, is_whole ? "power off" : "remove", in_use,
        text_plural(in_use, "disk", "disks"), noun(w), w->set->text);
}

/* The first metaserver that `find` has on a machine of the drained servers; 0 = none. */
static uint32_t drained_metaserver(const struct job_wait *w, const struct msg_status_r *now,
                                   uint32_t (*find)(const struct msg_status_r *, struct slice))
{
    struct rec_target_status t;
    uint32_t node = 0;
    for (unsigned i = 0; node == 0 && i < w->set->count; i++)
        if (target_find(now, w->set->refs[i].target, &t))
            node = find(now, t.address);
    return node;
}

static int say_needed(const struct job_wait *w, uint32_t node)
{
    return complain_text(
        EXIT_PARTIAL,
        "%s is NOT safe to power off: m%u runs there, and the metaservers could lose their quorum\n"
        "  metaservers do not count if they are down, or if their machine is in maintenance or "
        "holds no data\n"
        "  to move the metaserver: sudo cairn server retire %s",
        w->set->text, node, w->set->text);
}

static bool may_have_lost(const struct job_wait *w, const struct msg_status_r *now)
{
    struct rec_target_status t;
    for (unsigned i = 0; i < w->set->count; i++)
        if (target_find(now, w->set->refs[i].target, &t) && t.may_have_lost)
            return true;
    return false;
}

/* True if the drained disks are marked `may_have_lost` although the status shows no loss. A new
 * leader does that as a precaution until it has heard all targets (D32). It ends soon, because a
 * silent target goes offline. */
static bool is_undecided(const struct job_wait *w, const struct msg_status_r *now)
{
    struct rec_target_status t;
    for (struct slice at = now->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state == TARGET_UP && t.figures.lost_chunks > 0)
            return false;
    return now->shards_unavailable == 0 && may_have_lost(w, now);
}

static int say_may_have_lost(const struct job_wait *w)
{
    return complain_text(EXIT_PARTIAL,
                         "%s is NOT safe to erase: it may hold data that the cluster has lost\n"
                         "  if it is down, start it so that the cluster can recover the data; then "
                         "restore or delete the files that are still damaged: cairn damage ls",
                         w->set->text);
}

/* Prints whether the drained servers are safe to power off. It judges by the status `now`, because
 * disks may have joined during the drain. */
static int say_drained(const struct job_wait *w, const struct rec_job_info *job,
                       const struct msg_status_r *now)
{
    char chunks[TEXT_SIZE], bytes[TEXT_SIZE], took[TEXT_SIZE];
    int64_t ns = job->ended_ns - job->started_ns;
    uint64_t ms = job->ended_ns && ns > 0 ? (uint64_t)ns / 1000000 : job->age_ms;
    struct health_report report;
    bool is_whole;
    unsigned in_use = targets_in_use(w->status, w->set, &w->words, now, &is_whole);
    uint32_t needed = is_whole ? drained_metaserver(w, now, metaserver_needed_at) : 0;
    uint32_t node = is_whole ? drained_metaserver(w, now, metaserver_at) : 0;
    health_judge(now, &report);
    uint64_t lost = report.figures.lost_chunks;
    health_release(&report);
    bool has_lost = may_have_lost(w, now), is_safe = in_use == 0 && !needed && !has_lost;
    if (w->json) {
        json_print_line(drained_json(w, job, ms, is_safe && is_whole, lost));
        return is_safe ? EXIT_GOOD : EXIT_PARTIAL;
    }
    (void)printf("done: %s %s (%s) moved and verified in %s.", text_count(job->chunks_done, chunks),
                 text_plural(job->chunks_done, "chunk", "chunks"),
                 text_bytes(job->bytes_done, bytes), text_duration(ms, took));
    if (w->is_step) {
        (void)printf("\n");
        return EXIT_GOOD;
    }
    const char *verdict = is_whole ? "SAFE TO POWER OFF" : "SAFE TO TAKE OUT";
    bool must_keep = take_out_must_keep(now);
    if (is_safe && must_keep)
        (void)printf("  %s: %s, but NOT to erase", w->set->text, verdict);
    else if (is_safe)
        (void)printf("  %s %s no needed data: %s", w->set->text,
                     w->words.count > 1 ? "hold" : "holds", verdict);
    (void)printf("\n");
    if (lost > 0)
        (void)printf("note: the cluster has %llu lost %s, for which no server had a complete copy; "
                     "for advice, run: cairn health\n",
                     (unsigned long long)lost, text_plural(lost, "chunk", "chunks"));
    if (in_use > 0)
        return say_in_use(w, in_use, is_whole);
    if (has_lost)
        return say_may_have_lost(w);
    if (needed)
        return say_needed(w, needed);
    if (must_keep)
        take_out_say_keep(w->set->text);
    else if (node)
        (void)printf(
            "note: the metaserver m%u runs there; if the machine is removed permanently: sudo "
            "cairn server retire %s\n",
            node, w->set->text);
    else
        (void)printf("next: cairn %s remove %s\n", is_whole ? noun(w) : "disk", w->set->text);
    return EXIT_GOOD;
}

/* Returns the exit code, or -1 if the leader cannot tell yet and the caller must retry. */
static int end_drain(struct shown *shown, const struct job_wait *w, const struct rec_job_info *job)
{
    struct bytes bytes = {0};
    struct msg_status_r now;
    struct err_text why = {""};
    int code = -1, status = status_fetch(w->client, &bytes, &now, &why);
    if (status == 0)
        code = is_undecided(w, &now) ? -1 : say_drained(w, job, &now);
    else if (may_come_back(status))
        show_lost(shown, w, &why);
    else
        code = complain(status,
                        "the drain is done, but it is not known whether %s still holds data (%s); "
                        "run: cairn %s ls",
                        w->set->text, why.text, noun(w));
    bytes_release(&bytes);
    return code;
}

static int say_cancelled(const struct job_wait *w, const struct rec_job_info *job)
{
    char chunks[TEXT_SIZE], name[JOB_NAME_MAX], targets[CANCELLED_TEXT_MAX];
    struct bytes bytes = {0};
    struct msg_status_r now;
    struct err_text why = {""};
    (void)job_name(job->kind, job->job, name);
    if (w->json) {
        json_print_line(
            json_pack("{s:s s:s s:s}", "event", "done", "job", name, "state", "cancelled"));
        return EXIT_CANCELLED;
    }
    if (w->kind == JOB_COPIES)
        return complain_text(EXIT_CANCELLED, "%s was cancelled: %s already", name,
                             job_done_text(job, (char[JOB_DONE_TEXT_SIZE]){0}));
    if (status_fetch(w->client, &bytes, &now, &why) != 0)
        now = (struct msg_status_r){0};
    (void)complain_text(EXIT_CANCELLED, "%s was cancelled: %s%s %s (nothing is lost)", name,
                        cancelled_text(&now, job->targets, targets),
                        text_count(job->chunks_done, chunks),
                        text_plural(job->chunks_done, "chunk was moved and stays where it is",
                                    "chunks were moved and stay where they are"));
    bytes_release(&bytes);
    return EXIT_CANCELLED;
}

static int say_forgotten(const struct job_wait *w, const char *name)
{
    if (w->kind == JOB_COPIES)
        return complain_text(EXIT_ERROR,
                             "%s is no longer in the job list\n"
                             "  try: cairn replicas get cairn:%s",
                             name, w->path);
    return complain_text(EXIT_ERROR,
                         "%s is no longer in the job list\n"
                         "  to see the result, run: cairn %s drain %s --wait",
                         name, noun(w), w->set->text);
}

int job_wait(const struct job_wait *w)
{
    static const struct msg_status_r no_names;
    uint64_t until_ms = w->patience_ms ? loop_now_ms() + w->patience_ms : UINT64_MAX;
    struct shown shown = {.is_terminal = is_terminal()};
    struct progress progress;
    struct bytes bytes = {0};
    char name[JOB_NAME_MAX];
    int code = -1; /* the exit code; -1 = keep waiting */
    progress_init(&progress);
    install_parting_message(w, job_name(w->kind, w->job, name));
    while (code < 0) {
        struct msg_job_list_r jobs;
        struct rec_job_info job;
        struct err_text why = {""};
        struct job_view view = {w->status ? w->status : &no_names, &jobs, &job, &progress};
        int status = admin_jobs(w->client, &bytes, &jobs, &why);
        bool is_found = false;
        if (status != 0 && may_come_back(status)) {
            show_lost(&shown, w, &why);
        } else if (status != 0) {
            code = complain_text((enum exit_code)exit_of(status),
                                 "cannot get the progress of %s: %s", name, why.text);
        } else if (!job_find(&jobs, w->job, &job)) {
            code = say_forgotten(w, name);
        } else {
            is_found = true;
            show_found(&shown, w);
            progress_add(&progress, &job, loop_now_ms());
            /* A short wait shows no progress, and a cancelled job has none to show. */
            if (w->patience_ms == 0 && job.state != JOB_CANCELLED)
                show(&shown, w, &view);
            if (job.state == JOB_DONE)
                code = w->goal == GOAL_COOL    ? say_cooled(w, &job)
                       : w->kind == JOB_COPIES ? say_copied(w, &job)
                                               : end_drain(&shown, w, &job);
            else if (job.state == JOB_CANCELLED)
                code = say_cancelled(w, &job);
        }
        if (code < 0 && loop_now_ms() >= until_ms)
            code = say_goes_on(is_found ? &view : NULL, name, w);
        if (code < 0)
            (void)usleep(w->patience_ms ? POLL_US / 5 : POLL_US);
    }
    bytes_release(&bytes);
    return code;
}
