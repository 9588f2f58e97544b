/* cairn rm: many names at once, and trees of any depth. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "tools/cmd/commands.h"
#include "tools/copy/ends.h"
#include "tools/copy/interrupt.h"

#include "common/base/banned.h"

/* As rm(1): "rm -r .*" must not empty the directory above, nor "rm -r LINK/" the one behind a link.
 * To be asked before the kernel has followed the word to a path in the cluster. */
static int check_removable(const char *word)
{
    char bare[PATH_MAX];
    struct stat st;
    size_t size = strlen(word);
    if (place_is_dots(word))
        return complain_text(EXIT_REFUSED, "refusing to remove . or ..: %s", word);
    while (size > 1 && word[size - 1] == '/')
        size--;
    if (!place_wants_dir(word) || size >= sizeof bare)
        return EXIT_GOOD;
    (void)snprintf(bare, sizeof bare, "%.*s", (int)size, word);
    return lstat(bare, &st) == 0 && !S_ISDIR(st.st_mode) ? complain(-ERR_NOT_DIR, "%s", word)
                                                         : EXIT_GOOD;
}

/* Adds one argument to run->tops. With --force, a missing name is skipped. */
static int find(const struct arguments *a, const struct ends *e, const struct place *place,
                const char *word, struct run *run)
{
    struct end *end = &run->tops[run->count].to;
    char dir[PATH_MAX];
    const char *name;
    if (!place->is_remote)
        return complain_text(EXIT_USAGE,
                             "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount",
                             word);
    if (place_split(place->path, dir, &name) != 0)
        return complain_text(EXIT_REFUSED, "refusing to remove %s, the root of the cluster",
                             place->path);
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
    return EXIT_GOOD;
}

static int remove_found(const struct arguments *a, const struct place *places, const char *cluster,
                        struct run *run)
{
    struct ends e = {.cluster = cluster};
    int code = connect_to(cluster, &e.client);
    if (code != EXIT_GOOD)
        return code;
    for (unsigned i = 0; i < a->word_count; i++) {
        int worse = find(a, &e, &places[i], a->words[i], run);
        code = worse != EXIT_GOOD && code != EXIT_REFUSED ? worse : code;
    }
    bool runs = run->count > 0 && code != EXIT_REFUSED;
    int worse = runs ? run_copy(e.client, run) : EXIT_GOOD;
    code = worse != EXIT_GOOD ? worse : code;
    int status = blocking_stop(e.client);
    return status != 0 && code == EXIT_GOOD ? complain(status, "closing") : code;
}

static int run_rm(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX] = "";
    struct place *places = NULL;
    struct run run = {
        .options = {.at_once = COPY_AT_ONCE}, .removes = true, .stream_from = -1, .stream_to = -1};
    int code = run_check_limit();
    for (unsigned i = 0; i < a->word_count && code == EXIT_GOOD; i++)
        code = check_removable(a->words[i]);
    if (code == EXIT_GOOD)
        code = places_parse(a, 0, &places, cluster);
    if (code != EXIT_GOOD)
        return code;
    run.tops = xcalloc(a->word_count + 1, sizeof *run.tops);
    code = *cluster ? remove_found(a, places, cluster, &run)
                    : complain_text(EXIT_USAGE,
                                    "%s is not in a cluster\n  write cairn:/PATH or a "
                                    "path inside a mount",
                                    a->words[0]);
    free(run.tops);
    free(places);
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
