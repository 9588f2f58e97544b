/* cairn rm: removes many names at once, and trees of any depth. This file checks and resolves the
 * arguments; the copy engine removes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tools/cli/scratch.h"
#include "tools/cmd/commands.h"
#include "tools/copy/ends.h"
#include "tools/copy/interrupt.h"

#include "common/base/banned.h"

/* As rm(1): "rm -r .*" must not empty the directory above, nor "rm -r LINK/" the one behind a link.
 * Call this before the kernel has followed the word to a path in the cluster. */
static void check_removable(const char *word)
{
    struct stat st;
    size_t size = strlen(word);
    if (place_is_dots(word))
        die(EXIT_REFUSED, "refusing to remove . or ..: %s", word);
    while (size > 1 && word[size - 1] == '/')
        size--;
    if (place_wants_dir(word) && lstat(fmt("%.*s", (int)size, word), &st) == 0 &&
        !S_ISDIR(st.st_mode))
        die_of(-ERR_NOT_DIR, "%s", word);
}

static int complain_not_in_cluster(const char *word)
{
    return complain_text(
        EXIT_USAGE, "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount", word);
}

/* Adds one argument to run->tops, and returns an exit code. --force skips a missing name. */
static int add_top(const struct arguments *a, const struct ends *e, const struct place *place,
                   const char *word, struct run *run)
{
    struct end *end = &run->tops[run->count].to;
    char dir[PATH_MAX];
    const char *name;
    if (!place->is_remote)
        return complain_not_in_cluster(word);
    if (place_split(place->path, dir, &name) != 0)
        return complain_text(EXIT_REFUSED, "refusing to remove %s, the root of the cluster",
                             place->path);
    if (place_is_mount_point(word))
        return complain_text(EXIT_REFUSED, "refusing to remove %s, which is a mount point", word);
    int status = ends_find_itself(e, place, end);
    if (status == 0 && end->mode == 0)
        status = -ERR_NO_ENTRY;
    if (status == -ERR_NO_ENTRY && option_given(a, "force"))
        return EXIT_GOOD;
    if (status == 0 && !S_ISDIR(end->mode) && place_wants_dir(place->path))
        status = -ERR_NOT_DIR;
    if (status != 0)
        return complain(status, "%s", place->path);
    if (inode_is_snapped(end->there))
        return place_refuse_snapped(place->path);
    if (S_ISDIR(end->mode) && !option_given(a, "recursive"))
        return complain_text(EXIT_ERROR, "%s is a directory\n  try: cairn rm -r", place->path);
    run->count++;
    return place_check_writable(place, word);
}

/* After a bad argument the others are still removed. After a refused one, nothing is. */
static int remove_places(const struct arguments *a, const struct place *places, const char *cluster)
{
    struct run run = {.options = {.at_once = COPY_AT_ONCE},
                      .tops = scratch((a->word_count + 1) * sizeof *run.tops),
                      .removes = true,
                      .stream_from = -1,
                      .stream_to = -1};
    struct ends e = {.cluster = cluster};
    int code = EXIT_GOOD;
    exit_if_failed(connect_to(cluster, &e.client));
    for (unsigned i = 0; i < a->word_count; i++) {
        int word_code = add_top(a, &e, &places[i], a->words[i], &run);
        if (word_code != EXIT_GOOD && code != EXIT_REFUSED)
            code = word_code;
    }
    if (run.count > 0 && code != EXIT_REFUSED) {
        int removal_code = run_copy(e.client, &run);
        if (removal_code != EXIT_GOOD)
            code = removal_code;
    }
    int status = blocking_stop(e.client);
    return status != 0 && code == EXIT_GOOD ? complain(status, "closing") : code;
}

static int run_rm(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX] = "";
    struct place *places;
    exit_if_failed(run_check_limit());
    for (unsigned i = 0; i < a->word_count; i++)
        check_removable(a->words[i]);
    exit_if_failed(places_parse(a, 0, &places, cluster));
    scratch_defer(free, places);
    if (!*cluster)
        return complain_not_in_cluster(a->words[0]);
    int code = remove_places(a, places, cluster);
    run_end_by_signal();
    return code;
}

const struct command command_rm = {
    .name = "rm",
    .run = run_rm,
    .usage = "[-r] [-f] PATH...",
    .summary = "remove files and directories",
    .examples = "cairn rm -r cairn:/old",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                {"recursive", 'r', OPTION_SWITCH, NULL, "include directories and their contents"},
                {"force", 'f', OPTION_SWITCH, NULL, "ignore paths that do not exist"}},
};
