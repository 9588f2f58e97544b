/* What else ends when machines leave the cluster permanently. One thread. */
#ifndef CAIRN_ADMIN_REPORT_DUTIES_H
#define CAIRN_ADMIN_REPORT_DUTIES_H

#include "admin/requests/admin.h"

/* Appends a line to `text` for each duty of the set's machines that the cluster knows of: the copy
 * elsewhere, alerts, the page, and mounts. Blocks; the errors of admin_ask. */
int duties_describe(struct blocking_client *b, const struct msg_status_r *s,
                    const struct target_set *set, struct bytes *text, struct err_text *why);

#endif
