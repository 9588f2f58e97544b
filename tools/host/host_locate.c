/* Edits /etc/updatedb.conf (host_locate.h). updatedb knows network file systems only by the list
 * PRUNEFS, and skips the directories in PRUNEPATHS. Each has the form `PRUNEFS = "nfs ceph"`, and
 * may occur only once. */
#include "tools/host/host_locate.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/bytes.h"
#include "common/base/dir.h"
#include "admin/requests/connect.h"
#include "tools/cli/scratch.h"
#include "tools/host/host_disks.h"
#include "tools/host/host_enter.h"

#include "common/base/banned.h"

#define CONFIG "/etc/updatedb.conf"
#define BLANKS " \t"

/* Returns what follows the opening quote, or NULL if the line does not set the variable. */
static const char *list_of(const char *line, const char *variable)
{
    line += strspn(line, BLANKS);
    if (strncmp(line, variable, strlen(variable)) != 0)
        return NULL;
    line += strlen(variable);
    line += strspn(line, BLANKS "=");
    return *line == '"' ? line + 1 : NULL;
}

static bool has_word(const char *list, const char *word)
{
    for (size_t size; (size = strcspn(list += strspn(list, BLANKS), BLANKS "\"")) > 0; list += size)
        if (size == strlen(word) && strncmp(list, word, size) == 0)
            return true;
    return false;
}

static void append(struct bytes *text, const char *more)
{
    bytes_append(text, more, strlen(more));
}

/* Copies the file into `text`, with the word added. False if the file has it already. */
static bool add_word(FILE *file, const char *variable, const char *word, struct bytes *text)
{
    char *line = NULL;
    size_t capacity = 0;
    bool has_list = false, had_word = false;
    while (getline(&line, &capacity, file) > 0) {
        const char *list = list_of(line, variable);
        if (list) {
            has_list = true;
            had_word |= has_word(list, word);
            bytes_append(text, line, (size_t)(list - line));
            append(text, fmt("%s ", word));
        }
        append(text, list ? list : line);
    }
    free(line);
    if (!has_list)
        append(text, fmt("\n%s=\"%s\"\n", variable, word));
    bytes_append(text, "", 1);
    return !had_word;
}

/* `what` is for the messages: "the mount". */
static void skip(const char *what, const char *variable, const char *word)
{
    char real[PATH_MAX]; /* a link stays a link */
    struct bytes text = {0};
    struct err_text why = {""};
    FILE *file = realpath(CONFIG, real) ? fopen(real, "re") : NULL;
    if (!file)
        return;
    bool is_changed = add_word(file, variable, word, &text) && !ferror(file);
    (void)fclose(file);
    if (is_changed && dir_put_file(real, (const char *)text.data, &why) == 0)
        enter_say("updatedb", "skips %s (%s added to %s in " CONFIG ")", what, word, variable);
    else if (is_changed)
        (void)complain_text(EXIT_GOOD, "updatedb will index %s: %s\n  add %s to %s in " CONFIG,
                            what, why.text, word, variable);
    bytes_release(&text);
}

void host_locate_skip_mounts(void)
{
    skip("the mount", "PRUNEFS", "fuse.cairn");
}

/* updatedb follows no link, and its lists cannot have a path with blanks or quotes. */
void host_locate_skip_disks(void)
{
    struct host_disks *disks = scratch(sizeof *disks);
    struct err_text why = {""};
    char real[PATH_MAX];
    if (host_disks_read(disks, &why) != 0)
        return;
    for (unsigned i = 0; i < disks->count; i++)
        if (realpath(disks->items[i].path, real) && !strpbrk(real, BLANKS "\"\n"))
            skip("the disk", "PRUNEPATHS", real);
}
