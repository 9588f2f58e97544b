/* cairn server drain, disk drain: show the plan of a drain, start it, and follow it to its end. If
 * the drain is running already, they report that job, and can change its limit. */
#include <stdio.h>
#include <unistd.h>

#include "admin/report/job_text.h"
#include "admin/report/job_wait.h"
#include "admin/text/json.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"

struct drain {
    const struct arguments *a;
    struct blocking_client *client;
    const struct msg_status_r *status;
    struct target_set set;
    struct msg_job_plan_r plan;
    struct drain_found running; /* a job that drains them already */
    uint64_t rate;              /* bytes a second; 0 = no limit */
    bool is_exact;              /* the words name disks, not servers */
};

/* The name of a server's first disk is the server's, too. */
static const char *noun(const struct drain *d)
{
    return d->is_exact ? "disk" : "server";
}

[[noreturn]] static void die_undrained(const struct drain *d, int status,
                                       const struct err_text *why)
{
    die_saying(status, "%s cannot be drained: %s%s", d->set.text, why->text,
               may_come_back(status) ? "\n  try again in a few seconds" : "");
}

/* Finds the targets that the words name, and the job that drains them, if there is one. */
static void find_targets(struct drain *d)
{
    struct err_text why = {""};
    int status =
        targets_choose(d->status, d->a->words, d->a->word_count, d->is_exact, &d->set, &why);
    if (status != 0)
        die_saying(status, "%s\n  try: cairn %s ls", why.text, noun(d));
    status = admin_drain_of(d->client, d->status, &d->set, d->is_exact ? DRAIN_SAME : DRAIN_SERVER,
                            &d->running, &why);
    if (status != 0)
        die_of(status, "cannot list the jobs (%s)", why.text);
}

static void show_plan(struct drain *d)
{
    struct err_text why = {""};
    int status = admin_plan(d->client, &d->set, scratch_bytes(), &d->plan, &why);
    if (status != 0)
        die_undrained(d, status, &why);
    if (d->a->is_json)
        json_print_line(plan_json(d->status, &d->set, &d->plan));
    else
        plan_print(stdout, d->status, &d->set, &d->plan);
    (void)fflush(stdout);
}

/* Refuses a bad plan. At a terminal, asks the operator to confirm a good one. */
static void confirm_plan(const struct drain *d)
{
    if (!d->plan.is_good && !option_given(d->a, "accept-degraded"))
        die(EXIT_REFUSED,
            "refused: %s cannot be drained in the current state of the cluster\n"
            "  fix the failed checks, or add --accept-degraded to start anyway (data that cannot "
            "be moved stays in place and is reported as blocked)",
            d->set.text);
    bool asks = d->plan.slots > 0 && !option_given(d->a, "yes") && isatty(STDIN_FILENO);
    if (asks && !confirm_on_terminal("Start the drain?"))
        die(EXIT_REFUSED, "nothing was changed: not confirmed");
}

/* Returns the new job. The leader may refuse although the plan is good: another job is in the way,
 * or something has changed since. */
static uint32_t start_job(const struct drain *d)
{
    char name[JOB_NAME_MAX];
    struct err_text why = {""};
    struct drain_found other = {0};
    uint32_t job = 0;
    int status = admin_drain_start(d->client, &d->set, d->rate,
                                   option_given(d->a, "accept-degraded"), &job, &why);
    if (status == 0)
        return job;
    if (status == -ERR_REFUSED)
        (void)admin_drain_of(d->client, d->status, &d->set, DRAIN_ANY, &other,
                             &(struct err_text){""});
    if (other.job)
        die(EXIT_REFUSED,
            "refused: job %s is already draining part of %s\n"
            "  specify the same %ss as that job, or cancel it first: cairn job cancel %s",
            job_name(JOB_DRAIN, other.job, name), d->set.text, noun(d), name);
    if (status == -ERR_LIMIT)
        die(EXIT_REFUSED, "refused: too many jobs are running\n"
                          "  try: cairn job ls     (one drain can include several servers)");
    die_undrained(d, status, &why);
}

/* Sets the rate limit of a running job. */
static void set_rate(const struct drain *d, uint32_t job)
{
    struct err_text why = {""};
    int status = admin_do(
        d->client, MESSAGE(job_set, .job = job, .action = JOB_RATE, .rate_max = d->rate), &why);
    if (status != 0)
        die_saying(status, "--bwlimit: %s", why.text);
}

/* Prints whether the existing job is paused, or lacks some of the disks. */
static void say_running(const struct drain *d, FILE *out, const char *name)
{
    unsigned later = d->set.count - d->running.targets;
    if (d->running.is_paused)
        (void)fprintf(
            out, "The job is paused and moves no data. To resume it: cairn job resume %s\n", name);
    if (later > 0)
        (void)fprintf(out,
                      "%u %s of %s %s not part of this job. When the job has finished, run the "
                      "drain again.\n",
                      later, text_plural(later, "disk", "disks"), d->set.text,
                      text_plural(later, "is", "are"));
}

static void say_started(const struct drain *d, uint32_t job)
{
    char name[JOB_NAME_MAX];
    bool is_new = d->running.job == 0;
    (void)job_name(JOB_DRAIN, job, name);
    if (d->a->is_json) {
        json_print_line(json_pack("{s:s s:s s:b}", "event", "started", "job", name, "new", is_new));
        (void)fflush(stdout);
        return;
    }
    FILE *out = option_given(d->a, "wait") ? stderr : stdout;
    (void)fprintf(out, "draining %s   job %s", d->set.text, name);
    if (!is_new)
        (void)fputs(d->running.is_paused ? " (paused)" : " (already running)", out);
    if (d->rate > 0)
        (void)fprintf(out, "   limit %s/s", fmt_bytes(d->rate));
    (void)fprintf(out, "\n");
    if (!is_new)
        say_running(d, out, name);
    if (!option_given(d->a, "wait"))
        (void)fprintf(out,
                      "To watch:  cairn %s drain %s --wait     or: cairn job ls -w\n"
                      "To cancel: cairn job cancel %s\n",
                      noun(d), d->set.text, name);
}

static int drain(const struct arguments *a, bool is_exact)
{
    struct drain d = {.a = a, .is_exact = is_exact};
    struct err_text why = {""};
    const char *rate = option_text(a, "bwlimit");
    if (rate && rate_parse(rate, &d.rate, &why) != 0)
        die(EXIT_USAGE, "--bwlimit: %s", why.text);
    d.client = command_admin(a);
    d.status = status_or_die(d.client);
    find_targets(&d);
    if (option_given(a, "dry-run")) {
        show_plan(&d);
        return d.plan.is_good ? EXIT_GOOD : EXIT_REFUSED;
    }

    uint32_t job = d.running.job;
    if (job == 0) {
        show_plan(&d);
        confirm_plan(&d);
        job = start_job(&d);
    } else if (rate) {
        set_rate(&d, job);
    }
    say_started(&d, job);
    if (!option_given(a, "wait"))
        return EXIT_GOOD;
    struct job_wait wait = {.client = d.client,
                            .status = d.status,
                            .set = &d.set,
                            .words = {a->words, a->word_count, is_exact},
                            .job = job,
                            .kind = JOB_DRAIN,
                            .json = a->is_json};
    return job_wait(&wait);
}

#define DRAIN_OPTIONS(safe)                                                                     \
    OPTION_CLUSTER, OPTION_OUTPUT,                                                              \
        {"dry-run", 'n', OPTION_SWITCH, NULL, "only show the plan; exit 7 if a check fails"},   \
        {"wait", 0, OPTION_SWITCH, NULL,                                                        \
         "show progress until done; exit 0 means it is safe to " safe},                         \
        {"bwlimit", 0, OPTION_VALUE, "RATE",                                                    \
         "limit in bytes per second, e.g. 150M (off = no limit)"},                              \
        {"accept-degraded", 0, OPTION_SWITCH, NULL, "start even if a check of the plan fails"}, \
    {                                                                                           \
        "yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"                          \
    }

static int run_server_drain(const struct arguments *a)
{
    return drain(a, false);
}

const struct command command_server_drain = {
    .name = "drain",
    .run = run_server_drain,
    .usage = "NAME... [--dry-run] [--wait] [--bwlimit RATE] [--accept-degraded] [--yes]",
    .summary = "move all data off chunkservers, so that they can be removed",
    .examples = "cairn server drain n3 --dry-run\n"
                "cairn server drain n3 n4 --wait --bwlimit 500M\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DRAIN_OPTIONS("power off")},
};

const struct command command_server_decommission = {
    .name = "decommission",
    .run = run_server_drain,
    .usage = "NAME... (alias of drain)",
    .summary = "move all data off chunkservers, so that they can be removed",
    .examples = "cairn server drain n3 --dry-run\n"
                "cairn server drain n3 n4 --wait --bwlimit 500M\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DRAIN_OPTIONS("power off")},
};

static int run_target_drain(const struct arguments *a)
{
    return drain(a, true);
}

const struct command command_target_drain = {
    .name = "drain",
    .run = run_target_drain,
    .usage = "NAME... [OPTIONS]",
    .summary = "move all data off single disks, so that they can be removed",
    .examples = "cairn disk drain n3.2 --wait\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DRAIN_OPTIONS("take out")},
};
