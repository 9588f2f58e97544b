/* Runs `cairn cp`, `sync` or `rm` on the loop of a blocking client, and prints the result
 * (struct run in transfer.h). A *side* is one end of the copy: this machine or a cluster. A
 * *top* is one name of the command line. A *task* is a coroutine on the loop.
 *
 * run_copy blocks while the loop does this:
 * 1. `start` sets up the sides, the engine and a timer.
 * 2. main_task opens the directories of the tops, and runs the engine or copies a stream.
 * 3. `end` destroys the tasks, and lets run_copy continue.
 *
 * Meanwhile the timer shows the progress, and stops the engine after a signal. At the end,
 * `tell` prints the failures and the summary, and chooses the exit code. c->over is the error
 * that has stopped the run early. c->refusal says why `sync` has not begun at all. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "admin/requests/path.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "transfer/report.h"
#include "transfer/stream.h"

enum {
    TICK_MS = 100,
    SHOW_MS = 500,
    QUIET_LINE_MS = 10000, /* between progress lines when stderr is not a terminal */
    WORKERS = 16,
};

/* ---- signals: the first Ctrl-C lets the run clean up, and a second ends it at once ---- */

static volatile sig_atomic_t ended_by;

static void on_signal(int number)
{
    ended_by = number;
}

/* A signal that was ignored, as with nohup, stays ignored. Only a second SIGINT ends the process
 * at once, because timeout(1) sends SIGTERM twice: to the process, and to its group. */
static void catch_signal(int number)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART}, old;
    if (number == SIGINT)
        action.sa_flags |= SA_RESETHAND;
    if (sigaction(number, NULL, &old) == 0 && old.sa_handler != SIG_IGN)
        (void)sigaction(number, &action, NULL);
}

void run_catch_signals(void)
{
    catch_signal(SIGINT);
    catch_signal(SIGTERM);
    catch_signal(SIGHUP);
}

bool run_is_interrupted(void)
{
    return ended_by != 0;
}

int run_caught_signal(void)
{
    return ended_by;
}

/* ---- on the loop ---- */

struct running {
    const struct run *run;
    struct blocking_call *call;
    struct client *client;
    struct tasks *tasks;
    struct side local, cluster, source; /* the last only between two clusters */
    struct bulk_copy copy;
    struct loop_timer tick;
    struct report_rate rate;
    uint64_t began_ms, shown_ms;
    bool is_terminal;
    int status;
    struct err_text why; /* why the run could not start */
};

static void show(struct running *r, uint64_t now_ms)
{
    char text[REPORT_SIZE];
    if (r->copy.list.is_writing) /* both may go to one terminal, or to one full pipe */
        return;
    if (r->run->options.quiet || now_ms < r->shown_ms + (r->is_terminal ? SHOW_MS : QUIET_LINE_MS))
        return;
    unsigned columns = text_terminal_width(STDERR_FILENO);
    unsigned width = columns > 1 ? columns - 1 : REPORT_SIZE;
    if (r->copy.is_surveying)
        report_survey(r->copy.target_count + r->copy.counts.removed, text);
    else if (r->run->removes)
        report_removal(&r->copy.counts, now_ms - r->began_ms, text);
    else
        report_progress(&r->copy.counts, &r->rate, now_ms, width, text);
    report_show(text);
    r->shown_ms = now_ms;
}

static void on_tick(void *arg)
{
    struct running *r = arg;
    struct bulk_copy *c = &r->copy;
    uint64_t now_ms = loop_now_ms();
    if (ended_by)
        copy_stop(c, -ERR_INTERRUPTED);
    c->counts.is_listing = !list_empty(&c->dirs) || c->dirs_running > 0;
    if (!c->is_surveying)
        report_sample(&r->rate, &c->counts, now_ms);
    show(r, now_ms);
    settle_resume(c);
    loop_timer_start_ms(&r->tick, TICK_MS);
}

/* Once the last task has left its stack. */
static void end(void *arg)
{
    struct running *r = arg;
    loop_timer_stop(&r->tick);
    tasks_destroy(r->tasks);
    blocking_done(r->call, r->status);
}

static int open_end(struct running *r, struct side *cluster, const struct end *end,
                    struct dir **ret_dir)
{
    if (end->is_remote) {
        *ret_dir = side_cluster_top(cluster, end->dir, end->inode);
        return 0;
    }
    int status = side_local_top(&r->local, end->dir, ret_dir);
    return status ? err_set(-status, &r->why, "%s: %s", end->dir, err_text(status)) : 0;
}

static int copy_tops(struct running *r, struct copy_top *tops)
{
    const struct run *run = r->run;
    int status = 0;
    for (size_t i = 0; i < run->count && status == 0; i++) {
        const struct run_top *top = &run->tops[i];
        if (run->stream_from < 0 && !run->removes)
            status = open_end(r, run->source_cluster ? &r->source : &r->cluster, &top->from,
                              &tops[i].from);
        if (status == 0 && run->stream_to < 0)
            status = open_end(r, &r->cluster, &top->to, &tops[i].to);
        tops[i].name = top->from.name;
        tops[i].target = top->to.name;
        tops[i].mode = run->removes ? top->to.mode : top->from.mode;
        tops[i].mark = *top->mark ? top->mark : NULL;
    }
    if (status != 0)
        return status;
    if (run->stream_from >= 0)
        return stream_in(&r->copy, run->stream_from, tops->to, tops->target);
    if (run->stream_to >= 0)
        return stream_out(&r->copy, tops->from, tops->name, run->stream_to);
    return copy_run(&r->copy, tops, run->count);
}

static void main_task(void *arg)
{
    struct running *r = arg;
    struct copy_top *tops = xcalloc(r->run->count, sizeof *tops);
    const char *other = r->run->source_cluster;
    r->status = other ? side_cluster_connect(&r->source, &r->cluster,
                                             &(struct client_options){.cluster = other}, &r->why)
                      : 0;
    if (r->status == 0)
        r->status = copy_tops(r, tops);
    for (size_t i = 0; i < r->run->count; i++) {
        if (tops[i].from)
            dir_drop(tops[i].from);
        if (tops[i].to)
            dir_drop(tops[i].to);
    }
    free(tops);
    side_cluster_disconnect(&r->source);
    loop_post(client_loop(r->client), end, r);
}

static void start(struct blocking_call *call, struct client *c, void *arg)
{
    struct running *r = arg;
    struct shares shares;
    int status = shares_divide(client_target_count(c), &shares, &r->why);
    if (status != 0) {
        blocking_done(call, status);
        return;
    }
    r->call = call;
    r->client = c;
    r->tasks = tasks_create(client_loop(c), WORKERS);
    r->began_ms = r->shown_ms = loop_now_ms();
    side_local_init(&r->local, r->tasks, caller_self(), shares.dirs);
    side_cluster_init(&r->cluster, r->tasks, c, caller_self());
    copy_init(&r->copy, r->tasks, &r->run->options, &shares);
    loop_timer_init(&r->tick, client_loop(c), on_tick, r);
    loop_timer_start_ms(&r->tick, TICK_MS);
    task_start(r->tasks, main_task, r);
}

/* ---- the end ---- */

static const char *reason(const struct copy_options *o, int status)
{
    if (o->is_sync && !o->deletes && (status == -ERR_IS_DIR || status == -ERR_NOT_DIR))
        return "it is a directory on one side only; --delete replaces it at the destination";
    switch (-status) {
    case -COPY_CHANGED:
        return "the file changed while it was being read";
    case -COPY_TWICE:
        return "will not overwrite what was just copied there from another source";
    case -COPY_ONTO_OWN_FILE:
        return "this symbolic link may lead to the file that it would replace; if it does not, "
               "remove that file first";
    case -COPY_INTO_MOUNT:
        return "Cairn is mounted there at the destination; exclude it, or sync it separately";
    case -SIDE_ALIAS:
        return "the destination has this name in another spelling, and may ignore case; rename or "
               "remove one of the two";
    case -COPY_DIFFERS:
        return "the copy differs from its source";
    case -COPY_HAS_SNAPSHOTS:
        return "the directory has snapshots or a snapshot schedule; see: cairn snapshot ls";
    case ERR_CORRUPT:
        return "checksum mismatch on every replica; see: cairn damage ls";
    case ERR_LOST_CHUNK:
        return "a chunk is missing or truncated on every replica; see: cairn damage ls";
    case ERR_STALE_HANDLE:
        return "it was removed or replaced during the operation";
    case ERR_NOT_EMPTY:
        return "some of its contents could not be removed";
    default:
        return err_text(status);
    }
}

static void print_json(const struct bulk_copy *c, int status, uint64_t took_ms)
{
    const struct copy_counts *n = &c->counts;
    json_t *failed = json_array();
    for (size_t i = 0; i < c->failure_count; i++)
        (void)json_array_append_new(failed, json_pack("{s:o s:s}", "path",
                                                      json_of_text(c->failures[i].path), "why",
                                                      reason(&c->options, c->failures[i].status)));
    json_print(json_pack(
        "{s:o s:o s:o s:o s:o s:o s:o s:o s:o s:o}", "copied", json_of_number(n->copied), "bytes",
        json_of_number(n->copied_bytes), "linked", json_of_number(n->linked), "unchanged",
        json_of_number(n->unchanged), "removed", json_of_number(n->removed), "failed", failed,
        "complete", json_boolean(status == 0 && c->over == 0 && n->failed == 0), "took_ms",
        json_of_number(took_ms), "acls_left_out", json_of_number(n->acls_left_out),
        "classes_changed", json_of_number(n->classes_changed)));
}

static int tell_refusal(const struct run *run, const struct refusal *why)
{
    const char *from = run->from_word, *to = run->to_word;
    if (why->kind == REFUSAL_TOO_MANY)
        return complain_text(
            EXIT_REFUSED,
            "refusing to remove %llu of the %llu %s in %s; nothing was changed\n"
            "  the destination must be the copy of %s itself, not its parent directory\n"
            "  to list these names: --dry-run -v; to remove them: --max-delete %llu",
            (unsigned long long)why->removals, (unsigned long long)why->names,
            text_plural(why->names, "name", "names"), to, from, (unsigned long long)why->removals);
    if (why->kind == REFUSAL_MARKED)
        return complain_text(
            EXIT_REFUSED,
            "refusing to remove %llu %s in %s, because it did not look like a copy of the source "
            "before an earlier sync; nothing was changed\n"
            "  to list these names: --dry-run -v; to remove them: --max-delete %llu",
            (unsigned long long)why->removals, text_plural(why->removals, "name", "names"), to,
            (unsigned long long)why->removals);
    const char *slash = place_wants_dir(to) ? "" : "/";
    const char *name = *run->tops->from.name ? run->tops->from.name : "NAME";
    if (why->kind == REFUSAL_LOCKS_OUT)
        return complain_text(
            EXIT_REFUSED,
            "%s does not look like a copy of %s: they have few names in common, and its owner or "
            "permissions would change; nothing was changed\n"
            "  the destination must be the copy itself, not its parent directory: %s%s%s\n"
            "  if it is the copy, first give both directories the same owner and permissions",
            to, from, to, slash, name);
    return complain_text(
        EXIT_REFUSED,
        "%s does not look like a copy of %s: it has other directories, and few names or none in "
        "common; nothing was changed\n"
        "  the destination must be the copy itself, not its parent directory: %s%s%s\n"
        "  to merge the two: cairn cp -r %s/. %s",
        to, from, to, slash, name, from, to);
}

static void tell_summary(const struct bulk_copy *c, uint64_t took_ms)
{
    char text[REPORT_SIZE], count[TEXT_SIZE];
    report_end(&c->counts, c->options.dry_run, took_ms, text);
    report_line("%s", text);
    if (c->counts.kept > 0)
        report_line("kept %s %s that the source does not have, with %s contents; to list what "
                    "--delete would remove: --delete --dry-run -v",
                    text_count(c->counts.kept, count), text_plural(c->counts.kept, "name", "names"),
                    text_plural(c->counts.kept, "its", "their"));
}

static int tell(const struct running *r)
{
    const struct bulk_copy *c = &r->copy;
    const struct copy_counts *n = &c->counts;
    bool is_refused = c->refusal.kind != REFUSAL_NONE;
    uint64_t took_ms = loop_now_ms() - r->began_ms;
    if (!r->run->options.quiet)
        report_show("");
    for (size_t i = 0; i < c->failure_count; i++)
        report_line("failed: %s: %s", c->failures[i].path,
                    reason(&c->options, c->failures[i].status));
    if (c->options.is_json)
        print_json(c, r->status, took_ms);
    if (!c->options.quiet && r->run->stream_to < 0 && !r->run->removes &&
        (!is_refused || c->options.dry_run))
        tell_summary(c, took_ms);
    if (is_refused)
        return tell_refusal(r->run, &c->refusal);
    if (c->over == -ERR_INTERRUPTED)
        return complain_text(EXIT_CANCELLED, "interrupted: run the same command again to resume");
    if (c->over == -ERR_NO_SPACE)
        return complain_text(
            EXIT_PARTIAL,
            "the destination is full; free some space, then run the same command again to resume");
    if (c->over != 0)
        return complain(c->over, "stopped early; run the same command again to resume");
    if (r->status != 0 && r->why.text[0])
        return complain_text((enum exit_code)exit_of(r->status), "%s", r->why.text);
    if (r->status != 0)
        return r->status == -ERR_CANCELLED ? EXIT_PARTIAL : complain(r->status, "not copied");
    return n->differ > 0 ? EXIT_MISMATCH : n->failed > 0 ? EXIT_PARTIAL : EXIT_GOOD;
}

int run_check_limit(void)
{
    struct shares shares;
    struct err_text why;
    return shares_divide(0, &shares, &why) == 0 ? EXIT_GOOD
                                                : complain_text(EXIT_ERROR, "%s", why.text);
}

int run_copy(struct blocking_client *b, const struct run *run)
{
    struct running *r = xcalloc(1, sizeof *r);
    r->run = run;
    r->is_terminal = isatty(STDERR_FILENO);
    run_catch_signals();
    if (!run->options.dry_run && run->stream_to < 0) /* `| head` must not end it halfway */
        (void)signal(SIGPIPE, SIG_IGN);
    (void)blocking_run(b, start, r);
    bool has_run = r->call != NULL;
    int code = has_run ? tell(r) : complain_text(EXIT_ERROR, "%s", r->why.text);
    if (r->copy.list.status != 0) {
        (void)complain_text(EXIT_ERROR, "the list is incomplete: %s",
                            err_text(r->copy.list.status));
        code = code == EXIT_GOOD ? EXIT_ERROR : code;
    }
    if (has_run && run->removes && r->copy.counts.removed > 0)
        command_note_change();
    if (has_run)
        copy_release(&r->copy);
    free(r);
    return code;
}
