/* Mails the contact of a quota when it reaches QUOTA_WARN_PERCENT: a user, a group, or the contact
 * of a directory. Each gets one mail, and the next only after its usage was below REARM_PERCENT.
 * One thread; it may block. */
#ifndef CAIRN_SERVICES_ALERT_QUOTA_MAIL_H
#define CAIRN_SERVICES_ALERT_QUOTA_MAIL_H

#include "admin/text/json.h"
#include "admin/requests/admin.h"
#include "services/alert/settings.h"

enum { REARM_PERCENT = 80 };

/* Asks the cluster for all quotas, sends what is due, and logs. `*warned` is an object that names
 * the quotas whose contacts have their mail, or NULL at first. This function replaces it, and the
 * caller keeps it across restarts. What fails is tried again at the next call. A warning
 * whose recipient cannot be determined goes to `alerts`. */
void quota_mail_send_due(struct blocking_client *client, const struct alert_settings *alerts,
                         json_t **warned);

#endif
