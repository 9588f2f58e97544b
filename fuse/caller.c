/* What /proc says of the thread that waits for a request. */
#include "fuse/caller.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/banned.h"

enum { LINE_SIZE = 128 };

/* What stands behind `key` in its status; "" when there is no such thread or line. */
static const char *status_of(pid_t pid, const char *key, char space[LINE_SIZE])
{
    const char *value = "";
    (void)snprintf(space, LINE_SIZE, "/proc/%d/status", (int)pid);
    FILE *status = fopen(space, "re");
    if (!status)
        return value;
    while (!value[0] && fgets(space, LINE_SIZE, status))
        if (strncmp(space, key, strlen(key)) == 0)
            value = space + strlen(key);
    (void)fclose(status);
    return value;
}

static bool has_kill(pid_t pid, const char *key)
{
    char space[LINE_SIZE];
    return (strtoull(status_of(pid, key, space), NULL, 16) >> (SIGKILL - 1) & 1) != 0;
}

bool caller_is_dying(pid_t pid)
{
    return has_kill(pid, "SigPnd:\t") || has_kill(pid, "ShdPnd:\t");
}

bool caller_is_named(pid_t pid, const char *name)
{
    char space[LINE_SIZE];
    const char *own = status_of(pid, "Name:\t", space);
    return strncmp(own, name, strlen(name)) == 0 && own[strlen(name)] == '\n';
}
