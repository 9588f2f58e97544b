/* The list of all quotas, for `cairn quota ls` and `cairn web`. One thread. */
#ifndef CAIRN_ADMIN_REPORT_QUOTAS_H
#define CAIRN_ADMIN_REPORT_QUOTAS_H

#include "admin/text/json.h"
#include "admin/requests/admin.h"

/* Appends the records quota_info to `rows`. Blocks. The errors of admin_ask. */
int quotas_fetch(struct blocking_client *b, struct bytes *rows, struct err_text *why);
/* The caller owns the array. */
json_t *quotas_json(struct slice rows);

#endif
