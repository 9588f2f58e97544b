/* Texts about the keys of clients (clients.h). */
#include "admin/report/clients.h"

#include <stdio.h>
#include <string.h>

#include "common/base/banned.h"

const char *client_rights_text(uint8_t rights, uint32_t uid, uint32_t gid,
                               char ret_text[TABLE_CELL_MAX])
{
    char as[sizeof " as 4294967295:4294967295"];
    (void)snprintf(as, sizeof as, " as %u:%u", uid, gid);
    (void)snprintf(ret_text, TABLE_CELL_MAX, "%s%s%s%s",
                   rights & CLIENT_MIRROR    ? "mirror"
                   : rights & CLIENT_VOLUMES ? "files, volumes"
                   : rights & CLIENT_NAMES   ? "status, names"
                   : rights & CLIENT_WATCH   ? "status only"
                                             : "files",
                   rights & CLIENT_READ_ONLY ? ", read-only" : "",
                   rights & CLIENT_ADMIN ? ", admin" : "",
                   rights & CLIENT_AS            ? as
                   : rights & CLIENT_SQUASH_ROOT ? ", root squashed"
                                                 : "");
    return ret_text;
}

bool client_is_page(const struct rec_client_info *c)
{
    size_t size = strlen(PAGE_KEY);
    return (c->rights & CLIENT_WATCH) && c->name.size > size &&
           memcmp(c->name.data, PAGE_KEY, size) == 0;
}
