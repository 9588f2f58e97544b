/* cairn job ls, show: list the leader's jobs. cairn job set, pause, resume, cancel: change them. */
#include <stdio.h>
#include <unistd.h>

#include "admin/report/job_text.h"
#include "admin/text/json.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

enum { BLOCK_COLUMNS = 200 };

struct listing {
    struct blocking_client *client;
    struct bytes *status_bytes, *job_bytes; /* each fetch reuses them */
    struct msg_status_r status;
    struct msg_job_list_r jobs;
};

static struct listing open_listing(const struct arguments *a)
{
    return (struct listing){
        .client = command_admin(a), .status_bytes = scratch_bytes(), .job_bytes = scratch_bytes()};
}

/* Prints any error, and returns an exit code: --watch and a list of jobs continue after it. */
static int fetch_listing(struct listing *l)
{
    struct err_text why = {""};
    bytes_clear(l->status_bytes);
    int status = status_fetch(l->client, l->status_bytes, &l->status, &why);
    if (status == 0)
        status = admin_jobs(l->client, l->job_bytes, &l->jobs, &why);
    return status == 0 ? EXIT_GOOD : complain(status, "cannot list the jobs (%s)", why.text);
}

/* Fetches the jobs, and finds the one that `word` names. Prints any error, and returns an exit
 * code. */
static int fetch_job(struct listing *l, const char *word, struct rec_job_info *ret_job)
{
    int code = fetch_listing(l);
    if (code == EXIT_GOOD && !job_find(&l->jobs, job_parse(word), ret_job))
        return complain_text(EXIT_NOT_FOUND, "there is no job named '%.40s'\n  try: cairn job ls",
                             word);
    return code;
}

static int run_job_ls(const struct arguments *a)
{
    unsigned every_s = option_given(a, "watch") ? option_number_or_die(a, "watch", 2, 1, 3600) : 0;
    struct listing l = open_listing(a);
    for (;;) {
        if (every_s && isatty(STDOUT_FILENO)) /* clear first, so that an error stays visible */
            (void)printf("\033[H\033[2J");
        (void)fflush(stdout);
        int code = fetch_listing(&l);
        if (code == EXIT_GOOD && a->is_json)
            json_print(jobs_json(&l.status, &l.jobs));
        else if (code == EXIT_GOOD)
            jobs_print(&l.status, &l.jobs);
        (void)fflush(stdout);
        if (every_s == 0)
            return code;
        (void)sleep(every_s);
    }
}

const struct command command_job_ls = {
    .name = "ls",
    .run = run_job_ls,
    .usage = "[-o json] [-w [SECONDS]]",
    .summary = "list running and recently ended jobs",
    .examples = "cairn job ls -w\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT, WATCH_OPTION},
};

static void show_job(const struct listing *l, const struct rec_job_info *job, bool only_blocked)
{
    char name[JOB_NAME_MAX], what[TARGETS_TEXT_MAX + 16];
    struct progress p = progress_of(job);
    struct job_view v = {&l->status, &l->jobs, job, &p};
    if (!only_blocked) {
        (void)printf("%s   %s   %s   limit %s\n", job_name(job->kind, job->job, name),
                     job_what(&l->status, job, what), job_state_name(job->state),
                     job->rate_max ? fmt("%s/s", fmt_bytes(job->rate_max)) : "none");
        (void)progress_block(stdout, &v, BLOCK_COLUMNS);
    }
    blocked_print(stdout, &v);
    if (only_blocked && job->slots_blocked == 0)
        (void)printf("nothing is blocked\n");
}

static int run_job_show(const struct arguments *a)
{
    struct listing l = open_listing(a);
    struct rec_job_info job = {0};
    bool only_blocked = option_given(a, "blocked");
    exit_if_failed(fetch_job(&l, a->words[0], &job));
    if (!a->is_json)
        show_job(&l, &job, only_blocked);
    else if (only_blocked)
        json_print(blocked_json(&l.status, &l.jobs, job.job));
    else
        json_print(job_json(&l.status, &l.jobs, &job));
    return EXIT_GOOD;
}

const struct command command_job_show = {
    .name = "show",
    .run = run_job_show,
    .usage = "JOB [--blocked] [-o json]",
    .summary = "show the progress of a job, and what is blocked and why",
    .examples = "cairn job show d-17 --blocked\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"blocked", 'b', OPTION_SWITCH, NULL, "show only what is blocked"}},
};

/* ---- changing one ---- */

static void say_cancelled(struct listing *l, const struct rec_job_info *job, const char *name)
{
    char targets[CANCELLED_TEXT_MAX];
    struct err_text why = {""};
    if (job->kind == JOB_COPIES) {
        char done[JOB_DONE_TEXT_SIZE];
        (void)printf("cancelled %s: %s already; %s\n", name, job_done_text(job, done),
                     job->goal >= GOAL_COOL
                         ? "the cold rule remains, so another job starts within two hours"
                         : "new files still use the setting of their directory");
        return;
    }
    bytes_clear(l->status_bytes);
    if (status_fetch(l->client, l->status_bytes, &l->status, &why) != 0)
        l->status = (struct msg_status_r){0}; /* it is cancelled all the same */
    (void)printf("cancelled %s: %s%s %s (no data is lost)\n", name,
                 cancelled_text(&l->status, job->targets, targets), fmt_count(job->chunks_done),
                 text_plural(job->chunks_done, "chunk was already moved and is not moved back",
                             "chunks were already moved and are not moved back"));
}

static void say_changed(struct listing *l, const struct rec_job_info *job, enum job_action action,
                        uint64_t rate)
{
    char name[JOB_NAME_MAX];
    (void)job_name(job->kind, job->job, name);
    switch (action) {
    case JOB_RATE:
        if (rate)
            (void)printf("%s: the bandwidth limit is now %s/s\n", name, fmt_bytes(rate));
        else
            (void)printf("%s: the job no longer has a bandwidth limit\n", name);
        return;
    case JOB_PAUSE:
        (void)printf("%s is paused and starts no new moves\n"
                     "  to resume it: cairn job resume %s\n",
                     name, name);
        return;
    case JOB_RESUME:
        (void)printf("%s was resumed\n", name);
        return;
    case JOB_CANCEL:
        say_cancelled(l, job, name);
        return;
    }
}

static int change_job(struct listing *l, const char *word, enum job_action action, uint64_t rate)
{
    struct rec_job_info job;
    struct err_text why = {""};
    int code = fetch_job(l, word, &job);
    if (code != EXIT_GOOD)
        return code;
    /* The leader would accept it. But another job may drain these targets now, so the usual text
     * would mislead. */
    if (action == JOB_CANCEL && job.state == JOB_CANCELLED)
        return complain_text(EXIT_NOTHING, "%.40s was already cancelled; there is nothing to do",
                             word);
    int status = admin_do(
        l->client, MESSAGE(job_set, .job = job.job, .action = (uint8_t)action, .rate_max = rate),
        &why);
    if (status == -ERR_REFUSED)
        return complain_text(EXIT_REFUSED,
                             "refused: %.40s has already ended (%s)\n  try: cairn job ls", word,
                             job_state_name(job.state));
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%.40s: %s\n  try: cairn job ls",
                             word, why.text);
    command_note_change();
    say_changed(l, &job, action, rate);
    return EXIT_GOOD;
}

/* Continues after a failure, and returns the exit code of the last one. */
static int change_jobs(const struct arguments *a, enum job_action action, uint64_t rate)
{
    struct listing l = open_listing(a);
    int last_failure = EXIT_GOOD;
    for (unsigned i = 0; i < a->word_count; i++) {
        int code = change_job(&l, a->words[i], action, rate);
        if (code != EXIT_GOOD)
            last_failure = code;
    }
    return last_failure;
}

static int run_job_set(const struct arguments *a)
{
    const char *text = option_text(a, "bwlimit");
    struct err_text why = {""};
    uint64_t rate = 0;
    if (!text)
        die(EXIT_USAGE,
            "specify the new limit with --bwlimit\n  try: cairn job set %s --bwlimit 150M",
            a->words[0]);
    if (rate_parse(text, &rate, &why) != 0)
        die(EXIT_USAGE, "--bwlimit: %s", why.text);
    return change_jobs(a, JOB_RATE, rate);
}

const struct command command_job_set = {
    .name = "set",
    .run = run_job_set,
    .usage = "JOB --bwlimit RATE",
    .summary = "change the bandwidth limit of a running job",
    .examples = "cairn job set d-17 --bwlimit 150M\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"bwlimit", 0, OPTION_VALUE, "RATE",
                 "limit in bytes per second, e.g. 150M (off = no limit)"}},
};

static int run_job_pause(const struct arguments *a)
{
    return change_jobs(a, JOB_PAUSE, 0);
}

const struct command command_job_pause = {
    .name = "pause",
    .run = run_job_pause,
    .usage = "JOB...",
    .summary = "pause jobs: they start no new moves",
    .examples = "cairn job pause d-17\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER},
};

static int run_job_resume(const struct arguments *a)
{
    return change_jobs(a, JOB_RESUME, 0);
}

const struct command command_job_resume = {
    .name = "resume",
    .run = run_job_resume,
    .usage = "JOB...",
    .summary = "resume paused jobs",
    .examples = "cairn job resume d-17\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER},
};

static int run_job_cancel(const struct arguments *a)
{
    return change_jobs(a, JOB_CANCEL, 0);
}

const struct command command_job_cancel = {
    .name = "cancel",
    .run = run_job_cancel,
    .usage = "JOB...",
    .summary = "cancel jobs; draining servers become active again, and no data is lost",
    .examples = "cairn job cancel d-17\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER},
};
