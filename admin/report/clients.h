/* Texts about the keys of clients. Any thread. */
#ifndef CAIRN_ADMIN_REPORT_CLIENTS_H
#define CAIRN_ADMIN_REPORT_CLIENTS_H

#include "common/wire/codec.h"
#include "admin/text/text.h"

#define PAGE_KEY "web-" /* cairn-web.service appends the host name */

/* "files, read-only". Returns `ret_text`. */
const char *client_rights_text(uint8_t rights, uint32_t uid, uint32_t gid,
                               char ret_text[TABLE_CELL_MAX]);
/* True for the key that a server has made for its own dashboard. */
bool client_is_page(const struct rec_client_info *c);

#endif
