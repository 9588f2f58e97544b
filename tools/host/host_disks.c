/* Reads and edits the lines of chunkserver.conf that name disks.
 *
 * A disk is a line `data = PATH` (a *plain* disk), or a line `NUMBER = PATH` in the section
 * [targets]. Each edit changes the text, and parses it again. During a parse, `ends_in_targets`
 * says whether the current section is [targets]; afterwards, whether the last one is. */
#include "tools/host/host_disks.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

#define CONFIG CLIENT_DIR_DEFAULT "/chunkserver.conf"

/* Cuts off blanks, and the slashes at the end of a path. */
static char *trim(char *text)
{
    size_t size = strlen(text);
    while (size > 0 && strchr(" \t\r\n/", text[size - 1]))
        text[--size] = '\0';
    return text + strspn(text, " \t");
}

static void parse_line(struct host_disks *d, size_t at, size_t size)
{
    char line[HOST_PATH_MAX];
    (void)snprintf(line, sizeof line, "%.*s", (int)size, d->text + at);
    line[strcspn(line, ";")] = '\0';
    char *value = line;
    const char *key = trim(strsep(&value, "=:"));
    if (key[0] == '[')
        d->ends_in_targets = strcmp(key, "[targets]") == 0;
    if (!value || key[0] == '#')
        return;
    value = trim(value);
    if (strcmp(key, "name") == 0) {
        (void)snprintf(d->server, sizeof d->server, "%s", value);
    } else if ((d->ends_in_targets || strcmp(key, "data") == 0) && d->count < HOST_DISKS_MAX) {
        struct host_disk *disk = &d->items[d->count++];
        *disk =
            (struct host_disk){.line_at = at, .line_size = size, .is_plain = !d->ends_in_targets};
        disk->number = disk->is_plain ? 1 : (unsigned)strtoul(key, NULL, 10);
        (void)snprintf(disk->path, sizeof disk->path, "%s", value);
    }
}

static void parse(struct host_disks *d)
{
    char server[sizeof d->server];
    d->count = 0;
    d->ends_in_targets = false;
    for (size_t at = 0, size; d->text[at]; at += size) {
        size = strcspn(d->text + at, "\n");
        size += d->text[at + size] == '\n';
        parse_line(d, at, size);
    }
    memcpy(server, d->server, sizeof server);
    for (struct host_disk *disk = d->items; disk < d->items + d->count; disk++)
        if (disk->is_plain)
            (void)snprintf(disk->name, sizeof disk->name, "%s", server);
        else
            (void)snprintf(disk->name, sizeof disk->name, "%s.%u", server, disk->number);
}

int host_disks_read(struct host_disks *ret_disks, struct err_text *why)
{
    struct host_disks *d = memset(ret_disks, 0, sizeof *d);
    if (host_is_metadata_only())
        return err_set(ERR_NO_ENTRY, why,
                       "this server is metadata-only\n"
                       "  to add a disk: sudo cairn token | sudo cairn join - --disk DIRECTORY");
    int fd = open(CONFIG, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return err_set(errno == ENOENT ? ERR_NO_ENTRY : ERR_IO, why,
                       CONFIG ": %s; run this on the server that has the disk", strerror(errno));
    ssize_t size = read(fd, d->text, sizeof d->text - 1);
    (void)close(fd);
    parse(d);
    if (size < 0 || (size_t)size == sizeof d->text - 1 || !d->server[0])
        return err_set(ERR_CONFIG, why,
                       CONFIG " is too long, cannot be read, or does not set the server's name");
    return 0;
}

const struct host_disk *host_disks_find(const struct host_disks *d, const char *word)
{
    for (const struct host_disk *disk = d->items; disk < d->items + d->count; disk++)
        if (strcmp(disk->name, word) == 0 || strcmp(disk->path, word) == 0)
            return disk;
    return NULL;
}

void host_disks_drop(struct host_disks *d, const char *word)
{
    const struct host_disk *disk = host_disks_find(d, word);
    if (!disk)
        return;
    const char *rest = d->text + disk->line_at + disk->line_size;
    memmove(d->text + disk->line_at, rest, strlen(rest) + 1);
    parse(d);
}

int host_disks_add(struct host_disks *d, unsigned number, const char *path, struct err_text *why)
{
    size_t size = strlen(d->text);
    if (d->count == HOST_DISKS_MAX || size + strlen(path) + 32 >= sizeof d->text)
        return err_set(ERR_LIMIT, why, CONFIG " is too large to add another disk");
    (void)snprintf(d->text + size, sizeof d->text - size, "%s%s%u = %s\n",
                   size > 0 && d->text[size - 1] != '\n' ? "\n" : "",
                   d->ends_in_targets ? "" : "[targets]\n", number, path);
    parse(d);
    return 0;
}

int host_disks_write(const struct host_disks *d, struct err_text *why)
{
    return dir_put_file(CONFIG, d->text, why);
}

void host_disk_invite(const char *path, bool is_invited)
{
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), fd = -1;
    if (dir < 0)
        return;
    if (!is_invited)
        (void)unlinkat(dir, REJOIN_FILE, 0);
    else if (faccessat(dir, "label", F_OK, 0) == 0)
        fd = openat(dir, REJOIN_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd >= 0)
        (void)close(fd);
    (void)close(dir);
}

void host_disks_invite(bool is_invited)
{
    struct host_disks *d = xmalloc(sizeof *d);
    if (host_disks_read(d, &(struct err_text){""}) == 0)
        for (unsigned i = 0; i < d->count; i++)
            host_disk_invite(d->items[i].path, is_invited);
    free(d);
}

/* Locks the key file. Other users cannot open that file, so they cannot hold the lock forever. */
int host_disks_lock(void)
{
    int fd = open(KEY_FILE_DEFAULT, O_RDONLY | O_CLOEXEC);
    if (fd >= 0)
        (void)flock(fd, LOCK_EX);
    return fd;
}
