/* Parses a list of metaserver addresses (address_list.h). */
#include "common/base/dir.h"
#include "common/net/address_list.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/banned.h"

#define DEFAULT_PORT "7001"

enum { FILE_SIZE_MAX = 8192 }; /* bytes, with comments */

static int add(struct address_list *list, const char *at, size_t size, struct err_text *why)
{
    while (size != 0 && isspace((unsigned char)at[0])) {
        at++;
        size--;
    }
    while (size != 0 && isspace((unsigned char)at[size - 1]))
        size--;
    if (size == 0)
        return 0;
    if (list->count == ADDRESS_LIST_MAX)
        return err_set(ERR_CONFIG, why, "more than %d addresses", ADDRESS_LIST_MAX);
    if (size >= ADDRESS_SIZE - sizeof DEFAULT_PORT)
        return err_set(ERR_CONFIG, why, "address too long: %.40s...", at);
    for (size_t i = 0; i < size; i++)
        if (at[i] == '/' || isspace((unsigned char)at[i]) || iscntrl((unsigned char)at[i]))
            return err_set(ERR_CONFIG, why, "invalid address: %.*s", (int)size, at);
    const char *close = memchr(at, ']', size);
    const char *from = close ? close : at;
    bool has_port = memchr(from, ':', size - (size_t)(from - at)) != NULL;
    char *to = list->address[list->count++];
    snprintf(to, ADDRESS_SIZE, "%.*s%s", (int)size, at, has_port ? "" : ":" DEFAULT_PORT);
    return 0;
}

int address_list_parse(const char *text, struct address_list *ret_list, struct err_text *why)
{
    struct address_list list = {0};
    int status = 0;
    while (*text != 0 && status == 0) {
        size_t size = strcspn(text, ",\n#");
        status = add(&list, text, size, why);
        if (text[size] == '#')
            size += strcspn(text + size, "\n");
        text += size + (text[size] != 0);
    }
    if (status == 0)
        *ret_list = list;
    return status;
}

int address_list_read(const char *path, struct address_list *ret_list, struct err_text *why)
{
    char text[FILE_SIZE_MAX + 1];
    /* Not stdio: exit() would wait for a FILE whose read blocks on another thread. */
    int fd = dir_open_file(path, 0);
    if (fd < 0)
        return err_set(errno == EACCES ? ERR_ACCESS : ERR_IO, why, "%s: %s", path, strerror(errno));
    size_t size = 0;
    ssize_t got = 0;
    while (size < sizeof text && (got = read(fd, text + size, sizeof text - size)) > 0)
        size += (size_t)got;
    int error = 0;
    if (got < 0)
        error = errno;
    else if (size > FILE_SIZE_MAX)
        error = EFBIG;
    (void)close(fd);
    if (error != 0) /* a part of the text could end within an address */
        return err_set(ERR_IO, why, "%s: %s", path, strerror(error));
    text[size] = 0;
    return address_list_parse(text, ret_list, why);
}
