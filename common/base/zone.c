/* The zone of a machine; see zone.h. */
#include "common/base/zone.h"

#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/banned.h"

bool zone_is_name(const char *name)
{
    size_t size = 0;
    while (isalnum((unsigned char)name[size]) || (name[size] != '\0' && strchr("-_.", name[size])))
        size++;
    return size > 0 && size < ZONE_NAME_SIZE && name[size] == '\0';
}

struct slice zone_of_host(struct slice host)
{
    size_t size = 0, slashes = 0;
    for (size_t i = 0; i < host.size; i++)
        if (host.data[i] == '/' && slashes++ == 0)
            size = i;
    return slice_of(host.data, slashes == 2 ? size : 0);
}

void zone_read(const char *key_file, char ret_name[ZONE_NAME_SIZE])
{
    char path[PATH_MAX], text[ZONE_NAME_SIZE + 1] = "";
    const char *slash = strrchr(key_file, '/');
    ret_name[0] = '\0';
    if (!slash)
        return;
    (void)snprintf(path, sizeof path, "%.*s/zone", (int)(slash - key_file), key_file);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return;
    ssize_t size = read(fd, text, sizeof text - 1);
    (void)close(fd);
    text[strcspn(text, "\r\n")] = '\0';
    if (size > 0 && zone_is_name(text))
        memcpy(ret_name, text, ZONE_NAME_SIZE);
}
