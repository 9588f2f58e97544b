/* cairn cp and cairn sync: parse their words and options, and hand them to the copy engine in
 * transfer/. `is_sync` is true for sync. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/conf.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/copy/interrupt.h"
#include "tools/copy/plan.h"

#include "common/base/banned.h"

/* ---- options ---- */

/* Adds the lines of the file of --files-from or --exclude-from to the filter. */
static void read_filter_file(struct filter *f, const char *path, const char *option)
{
    bool has_names = strcmp(option, "files-from") == 0;
    bool is_stdin = strcmp(path, "-") == 0;
    FILE *file = is_stdin ? stdin : fopen(path, "re");
    char *line = NULL;
    size_t capacity = 0;
    if (!file)
        die_of(err_from_errno(errno), "--%s %s", option, path);
    for (ssize_t size; (size = getline(&line, &capacity, file)) > 0;) {
        if (strlen(line) < (size_t)size)
            die(EXIT_USAGE, "--%s %s has NUL bytes; write one entry per line", option, path);
        size -= line[size - 1] == '\n';
        line[size - (size > 0 && line[size - 1] == '\r')] = '\0';
        if (!*line)
            continue; /* as a name it would mean the whole tree */
        if (has_names)
            filter_name(f, line);
        else if (*line != '#')
            filter_add(f, line, false);
    }
    free(line);
    if (ferror(file))
        die_of(-ERR_IO, "--%s %s", option, path);
    if (!is_stdin)
        (void)fclose(file);
    if (has_names)
        f->has_names = true; /* an empty list names nothing */
}

static void parse_filter(const struct arguments *a, struct filter *f)
{
    for (unsigned i = 0; i < a->repeated_count; i++) {
        const struct option_repeated *one = &a->repeated[i];
        if (strcmp(one->name, "exclude-from") == 0 || strcmp(one->name, "files-from") == 0)
            read_filter_file(f, one->value, one->name);
        else
            filter_add(f, one->value, strcmp(one->name, "include") == 0);
    }
    filter_ready(f);
}

static void parse_options(const struct arguments *a, bool is_sync, struct copy_options *o)
{
    struct err_text why;
    const char *rate = option_text(a, "bwlimit");
    const char *max_delete = is_sync ? option_text(a, "max-delete") : NULL;
    *o = (struct copy_options){
        .is_sync = is_sync,
        .deletes = is_sync && (option_given(a, "delete") || option_given(a, "delete-excluded")),
        .dry_run = option_given(a, "dry-run"),
        .checksum = option_given(a, "checksum"),
        .verify = option_given(a, "verify"),
        .verbose = option_given(a, "verbose"),
        .quiet = option_given(a, "quiet"),
        .ignore_existing = !is_sync && option_given(a, "ignore-existing"),
        .update = !is_sync && option_given(a, "update"),
        .delete_excluded = is_sync && option_given(a, "delete-excluded"),
        .is_json = a->is_json,
        .max_delete = COPY_HALF,
        .at_once = option_number_or_die(a, "jobs", COPY_AT_ONCE, 1, COPY_AT_ONCE_MAX),
    };
    if (rate && rate_parse(rate, &o->bytes_per_second, &why) != 0)
        die(EXIT_USAGE, "--bwlimit: %s", why.text);
    if (max_delete && !o->deletes)
        die(EXIT_USAGE, "--max-delete requires --delete, without which nothing is deleted");
    if (max_delete && conf_parse_number(max_delete, &o->max_delete, &why) != 0)
        die(EXIT_USAGE, "--max-delete: %s", why.text);
    parse_filter(a, &o->filter);
}

/* ---- the commands ---- */

static struct ends open_ends(const char *cluster)
{
    struct ends ends = {.cluster = cluster};
    exit_if_failed(connect_copying(cluster, &ends.client));
    /* Each file that got its name was synced, so the result of the client's stop does not count. */
    (void)scratch_client(ends.client);
    return ends;
}

static int plan_and_copy(struct copy_plan *p, const char *cluster, bool is_sync)
{
    p->to = open_ends(cluster);
    size_t mark = scratch_mark();
    p->from = p->run.source_cluster ? open_ends(p->run.source_cluster) : p->to;
    int plan_code = is_sync ? plan_sync(p) : plan_cp(p);
    scratch_release_to(mark); /* the run needs the clients of two clusters on one loop */
    if (p->run.count == 0 || (is_sync && plan_code != EXIT_GOOD))
        return plan_code;
    int copy_code = run_copy(p->to.client, &p->run);
    if (copy_code != EXIT_GOOD)
        return copy_code;
    /* If only some sources were bad, the result is partial. */
    return plan_code == EXIT_GOOD ? EXIT_GOOD : EXIT_PARTIAL;
}

static int run_command(const struct arguments *a, bool is_sync)
{
    char cluster[CLUSTER_TEXT_MAX] = "", source[CLUSTER_TEXT_MAX] = "";
    struct copy_plan p = {.a = a,
                          .recursive =
                              is_sync || option_given(a, "recursive") || option_given(a, "archive"),
                          .run = {.stream_from = -1, .stream_to = -1}};
    bool is_remote = false;
    exit_if_failed(run_check_limit());
    parse_options(a, is_sync, &p.run.options);
    exit_if_failed(places_parse_copy(a, &p.places, cluster, source));
    scratch_defer(free, p.places);
    exit_if_failed(place_check_writable(&p.places[a->word_count - 1], a->words[a->word_count - 1]));
    for (unsigned i = 0; i < a->word_count; i++)
        is_remote |= p.places[i].is_remote;
    if (!is_remote)
        die(EXIT_USAGE, "neither the source nor the destination is in a cluster\n"
                        "  write cairn:/PATH or a path inside a mount");
    p.run.source_cluster = *source ? source : NULL;
    p.run.tops = scratch((a->word_count + 1) * sizeof *p.run.tops);
    int code = plan_and_copy(&p, cluster, is_sync);
    filter_release(&p.run.options.filter);
    scratch_release(); /* the session must end before a signal ends the process */
    run_end_by_signal();
    return code;
}

#define COPY_OPTIONS                                                                               \
    OPTION_CLUSTER, OPTION_OUTPUT,                                                                 \
        {"dry-run", 'n', OPTION_SWITCH, NULL,                                                      \
         "only show what would be done; -v lists each entry"},                                     \
        {"archive", 'a', OPTION_SWITCH, NULL,                                                      \
         "copy directories and keep attributes, as cp -a does"},                                   \
        {"checksum", 'c', OPTION_SWITCH, NULL,                                                     \
         "also compare the contents of files with equal size and time"},                           \
        {"verify", 0, OPTION_SWITCH, NULL, "read each new file back and compare"},                 \
        {"exclude", 0, OPTION_LIST, "PATTERN", "skip paths that match this rsync-style pattern"},  \
        {"include", 0, OPTION_LIST, "PATTERN",                                                     \
         "do not skip paths that match; the first matching pattern wins"},                         \
        {"exclude-from", 0, OPTION_LIST, "FILE", "read exclude patterns from FILE, one per line"}, \
        {"files-from", 0, OPTION_LIST, "FILE",                                                     \
         "copy only the listed paths, relative to FROM; - = standard input"},                      \
        {"bwlimit", 0, OPTION_VALUE, "RATE", "limit in bytes per second, e.g. 20M"},               \
        {"jobs", 'j', OPTION_VALUE, "N", "files to copy in parallel (default 256)"},               \
        {"verbose", 'v', OPTION_SWITCH, NULL, "print a line for each entry"},                      \
    {                                                                                              \
        "quiet", 'q', OPTION_SWITCH, NULL, "print only errors"                                     \
    }

static int run_cp(const struct arguments *a)
{
    return run_command(a, false);
}

const struct command command_cp = {
    .name = "cp",
    .run = run_cp,
    .usage = "[-r] [OPTIONS] FROM... TO",
    .conflicts = {{"quiet", "verbose"}, {"ignore-existing", "update checksum"}},
    .summary =
        "copy into, out of, within or between clusters, bypassing the mount; rerun to resume",
    .examples = "cairn cp -r ./data cairn:/proj/\n"
                "cairn cp /mnt/cairn/big ./big\n"
                "pg_dump db | cairn cp - cairn:/backup/db.sql\n",
    .words_min = 2,
    .words_max = UINT_MAX,
    .options = {COPY_OPTIONS,
                {"recursive", 'r', OPTION_SWITCH, NULL, "include directories and their contents"},
                {"ignore-existing", 0, OPTION_SWITCH, NULL,
                 "skip files that exist at the destination"},
                {"update", 'u', OPTION_SWITCH, NULL,
                 "skip files that are newer at the destination"}},
};

static int run_sync(const struct arguments *a)
{
    return run_command(a, true);
}

const struct command command_sync = {
    .name = "sync",
    .run = run_sync,
    .usage = "[--delete] [OPTIONS] FROM TO",
    .conflicts = {{"quiet", "verbose"}},
    .summary = "copy the changes of FROM to TO; --delete also removes what FROM does not have",
    .examples = "cairn sync --delete --dry-run -v ./site cairn:/www\n"
                "cairn sync ./site cairn:/www --exclude '*.tmp'\n",
    .words_min = 2,
    .words_max = 2,
    .options = {COPY_OPTIONS,
                {"delete", 0, OPTION_SWITCH, NULL, "delete from TO what FROM does not have"},
                {"delete-excluded", 0, OPTION_SWITCH, NULL,
                 "like --delete, and also delete excluded files"},
                {"max-delete", 0, OPTION_VALUE, "N",
                 "refuse to delete more than N entries (default: half of TO)"}},
};
