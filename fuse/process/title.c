/* The command line that `ps` shows. */
#include "fuse/process/title.h"

#include <stdio.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* The kernel has put the arguments one behind the other, and shows these bytes to `ps`. */
static struct {
    char *line, *saved;
    size_t size;
} title;

void title_init(int argc, char **argv)
{
    const char *last = argv[argc - 1];
    title.line = argv[0];
    title.size = (size_t)(last - title.line) + strlen(last) + 1;
    title.saved = memcpy(xmalloc(title.size), title.line, title.size);
}

void title_set(const char *name, const char *path)
{
    if (!title.line)
        return;
    memset(title.line, 0, title.size);
    (void)snprintf(title.line, title.size, "%s %s", name, path);
}

void title_restore(void)
{
    if (title.line)
        memcpy(title.line, title.saved, title.size);
}
