/* cairn flush calls fsync on files and directories. `sync FILE` may not: that of uutils calls
 * sync(2) instead, which does not reach a mount. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/scratch.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

/* Returns 0 or an errno value. */
static int flush_path(const char *path)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno == EACCES)
        fd = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno == EISDIR ? EACCES : errno;
    int error = fsync(fd) == 0 ? 0 : errno;
    (void)close(fd);
    return error;
}

static int run_flush(const struct arguments *a)
{
    int code = EXIT_GOOD;
    for (unsigned i = 0; i < a->word_count; i++) {
        const char *path = a->words[i];
        if (strncmp(path, "cairn:", strlen("cairn:")) == 0)
            die(EXIT_USAGE, "cannot flush %s: specify its path in a mount", path);
        int error = flush_path(path);
        if (error != 0)
            code = complain_text(error == ENOENT ? EXIT_NOT_FOUND : EXIT_ERROR,
                                 "cannot flush %s: %s", path, strerror(error));
    }
    return code;
}

const struct command command_flush = {
    .name = "flush",
    .run = run_flush,
    .usage = "PATH...",
    .summary = "wait until a file, or all of a mount, is on the disks",
    .examples = "cairn flush /mnt/cairn\ncairn flush results.csv",
    .words_min = 1,
    .words_max = UINT_MAX,
};
