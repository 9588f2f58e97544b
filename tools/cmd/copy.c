/* cairn cp and cairn sync: what their words and options mean. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/conf.h"
#include "common/base/xalloc.h"
#include "tools/cmd/commands.h"
#include "tools/copy/interrupt.h"
#include "tools/copy/plan.h"

#include "common/base/banned.h"

/* ---- options ---- */

static int read_lines(struct filter *f, const char *path, const char *option)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    char *line = NULL;
    size_t capacity = 0;
    if (!file)
        return complain(err_from_errno(errno), "--%s %s", option, path);
    for (ssize_t size; (size = getline(&line, &capacity, file)) > 0;) {
        if (line[size - 1] == '\n')
            line[size - 1] = '\0';
        if (!*line)
            continue; /* as a name it would mean the whole tree */
        if (strcmp(option, "files-from") == 0)
            filter_name(f, line);
        else if (*line != '#')
            filter_add(f, line, false);
    }
    free(line);
    bool is_bad = ferror(file);
    if (file != stdin)
        (void)fclose(file);
    if (strcmp(option, "files-from") == 0)
        f->has_names = true; /* an empty list names nothing */
    return is_bad ? complain(-ERR_IO, "--%s %s", option, path) : EXIT_GOOD;
}

static int take_filter(const struct arguments *a, struct filter *f)
{
    int code = EXIT_GOOD;
    for (unsigned i = 0; i < a->repeated_count && code == EXIT_GOOD; i++) {
        const struct option_repeated *one = &a->repeated[i];
        if (strcmp(one->name, "exclude-from") == 0 || strcmp(one->name, "files-from") == 0)
            code = read_lines(f, one->value, one->name);
        else
            filter_add(f, one->value, strcmp(one->name, "include") == 0);
    }
    filter_ready(f);
    return code;
}

static int take_options(const struct arguments *a, bool mirrors, struct run *run)
{
    struct copy_options *o = &run->options;
    struct err_text why;
    const char *rate = option_text(a, "bwlimit");
    *o = (struct copy_options){
        .mirrors = mirrors,
        .deletes = mirrors && (option_given(a, "delete") || option_given(a, "delete-excluded")),
        .dry_run = option_given(a, "dry-run"),
        .checksum = option_given(a, "checksum"),
        .verify = option_given(a, "verify"),
        .verbose = option_given(a, "verbose"),
        .quiet = option_given(a, "quiet"),
        .ignore_existing = !mirrors && option_given(a, "ignore-existing"),
        .update = !mirrors && option_given(a, "update"),
        .delete_excluded = mirrors && option_given(a, "delete-excluded"),
        .is_json = a->is_json,
        .max_delete = COPY_HALF,
    };

    if (option_number(a, "jobs", COPY_AT_ONCE, 1, COPY_AT_ONCE_MAX, &o->at_once, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    if (rate && conf_parse_size(rate, &o->bytes_per_second, &why) != 0)
        return complain_text(EXIT_USAGE, "--bwlimit: %s", why.text);
    if (mirrors && option_given(a, "max-delete") && !o->deletes)
        return complain_text(EXIT_USAGE,
                             "--max-delete requires --delete, without which nothing is deleted");
    if (mirrors && option_given(a, "max-delete") &&
        conf_parse_number(option_text(a, "max-delete"), &o->max_delete, &why) != 0)
        return complain_text(EXIT_USAGE, "--max-delete: %s", why.text);
    return take_filter(a, &o->filter);
}

/* ---- */

static int make_plan(struct copy_plan *p, bool mirrors)
{
    const char *other = p->run.source_cluster;
    const struct ends of_other = {.cluster = other};
    p->from = other ? of_other : p->to;
    int code = other ? connect_copying(other, &p->from.client) : EXIT_GOOD;
    if (code != EXIT_GOOD)
        return code;
    code = mirrors ? plan_sync(p) : plan_cp(p);
    if (other) /* the run needs both clients on one loop */
        (void)blocking_stop(p->from.client);
    return code;
}

static int run_planned(struct copy_plan *p, const char *cluster, bool mirrors)
{
    int code = connect_copying(cluster, &p->to.client);
    if (code != EXIT_GOOD)
        return code;
    p->to.cluster = cluster;
    code = make_plan(p, mirrors);
    if (p->run.count > 0 && (!mirrors || code == EXIT_GOOD)) {
        int worse = run_copy(p->to.client, &p->run);
        /* If only some sources were bad, the result is partial. */
        code = code != EXIT_GOOD && worse == EXIT_GOOD ? EXIT_PARTIAL
               : worse != EXIT_GOOD                    ? worse
                                                       : code;
    }
    /* Each file that got its name was synced. An error that is left is of one that was given up. */
    (void)blocking_stop(p->to.client);
    return code;
}

static int run_command(const struct arguments *a, bool mirrors)
{
    char cluster[CLUSTER_TEXT_MAX] = "", source[CLUSTER_TEXT_MAX] = "";
    struct copy_plan p = {.a = a,
                          .recursive = mirrors || option_given(a, "recursive"),
                          .run = {.stream_from = -1, .stream_to = -1}};
    bool is_remote = false;
    int code = run_check_limit();
    if (code == EXIT_GOOD)
        code = take_options(a, mirrors, &p.run);
    if (code == EXIT_GOOD)
        code = places_parse_copy(a, &p.places, cluster, source);
    p.run.source_cluster = *source ? source : NULL;
    for (unsigned i = 0; i < a->word_count && code == EXIT_GOOD; i++)
        is_remote |= p.places[i].is_remote;
    if (code == EXIT_GOOD && !is_remote)
        code = complain_text(EXIT_USAGE, "neither the source nor the destination is in a cluster\n"
                                         "  write cairn:/PATH or a path inside a mount");
    if (code == EXIT_GOOD) {
        p.run.tops = xcalloc(a->word_count + 1, sizeof *p.run.tops);
        code = run_planned(&p, cluster, mirrors);
    }
    free(p.run.tops);
    free(p.places);
    filter_release(&p.run.options.filter);
    run_end_by_signal();
    return code;
}

#define COPY_OPTIONS                                                                               \
    OPTION_CLUSTER, OPTION_OUTPUT,                                                                 \
        {"dry-run", 'n', OPTION_SWITCH, NULL,                                                      \
         "only show what would be done; -v lists each entry"},                                     \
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
