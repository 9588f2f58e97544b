/* A list of metaserver addresses, as an operator writes it. Any thread. */
#ifndef CAIRN_NET_ADDRESS_LIST_H
#define CAIRN_NET_ADDRESS_LIST_H

#include "common/base/err.h"

enum {
    ADDRESS_LIST_MAX = 16,
    ADDRESS_SIZE = 128, /* bytes of one host:port, with the NUL */
};

struct address_list {
    unsigned count; /* may be 0 */
    char address[ADDRESS_LIST_MAX][ADDRESS_SIZE];
};

/* Splits the text at commas and newlines. A comment runs from "#" to the end of its line. The
 * default port is 7001. Returns 0, or -ERR_CONFIG with the reason in `why`. */
int address_list_parse(const char *text, struct address_list *ret_list, struct err_text *why);
/* The same for the text of a file. It may block. -ERR_IO: the file cannot be read. */
int address_list_read(const char *path, struct address_list *ret_list, struct err_text *why);

#endif
