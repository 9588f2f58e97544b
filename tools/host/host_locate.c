/* Edits /etc/updatedb.conf (host_locate.h). updatedb knows network file systems only by the list
 * PRUNEFS, which has the form `PRUNEFS = "nfs ceph"`, and which may occur only once. */
#include "tools/host/host_locate.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/bytes.h"
#include "common/base/dir.h"
#include "admin/requests/connect.h"
#include "tools/host/host_enter.h"

#include "common/base/banned.h"

#define CONFIG   "/etc/updatedb.conf"
#define VARIABLE "PRUNEFS"
#define TYPE     "fuse.cairn"
#define BLANKS   " \t"

/* Returns what follows the opening quote, or NULL if the line does not set the variable. */
static const char *list_of(const char *line)
{
    line += strspn(line, BLANKS);
    if (strncmp(line, VARIABLE, strlen(VARIABLE)) != 0)
        return NULL;
    line += strlen(VARIABLE);
    line += strspn(line, BLANKS "=");
    return *line == '"' ? line + 1 : NULL;
}

static bool has_type(const char *list)
{
    for (size_t size; (size = strcspn(list += strspn(list, BLANKS), BLANKS "\"")) > 0; list += size)
        if (size == strlen(TYPE) && strncasecmp(list, TYPE, size) == 0)
            return true;
    return false;
}

static void append(struct bytes *text, const char *more)
{
    bytes_append(text, more, strlen(more));
}

/* Copies the file into `text`, with the type added. False if the file has it already. */
static bool add_type(FILE *file, struct bytes *text)
{
    char *line = NULL;
    size_t capacity = 0;
    bool has_list = false, had_type = false;
    while (getline(&line, &capacity, file) > 0) {
        const char *list = list_of(line);
        if (list) {
            has_list = true;
            had_type |= has_type(list);
            bytes_append(text, line, (size_t)(list - line));
            append(text, TYPE " ");
        }
        append(text, list ? list : line);
    }
    free(line);
    if (!has_list)
        append(text, "\n" VARIABLE "=\"" TYPE "\"\n");
    bytes_append(text, "", 1);
    return !had_type;
}

void host_locate_skip_mounts(void)
{
    char real[PATH_MAX]; /* a link stays a link */
    struct bytes text = {0};
    struct err_text why = {""};
    FILE *file = realpath(CONFIG, real) ? fopen(real, "re") : NULL;
    if (!file)
        return;
    bool is_changed = add_type(file, &text) && !ferror(file);
    (void)fclose(file);
    if (is_changed && dir_put_file(real, (const char *)text.data, &why) == 0)
        enter_say("updatedb", "skips the mount (" TYPE " added to " VARIABLE " in " CONFIG ")");
    else if (is_changed)
        (void)complain_text(EXIT_GOOD,
                            "updatedb will index the whole cluster: %s\n"
                            "  add " TYPE " to " VARIABLE " in " CONFIG,
                            why.text);
    bytes_release(&text);
}
