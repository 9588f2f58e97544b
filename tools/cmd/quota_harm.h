/* Whom a change of a quota would stop. */
#ifndef CAIRN_TOOLS_CMD_QUOTA_HARM_H
#define CAIRN_TOOLS_CMD_QUOTA_HARM_H

#include "admin/requests/admin.h"

/* A text for confirm_harm (tools/cli/confirm.h), or NULL. `subject` is the path, or "user bob".
 * Dies if the leader does not answer. */
const char *quota_harm(struct blocking_client *b, const char *subject,
                       const struct msg_quota_set *set);

#endif
