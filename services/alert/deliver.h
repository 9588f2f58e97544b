/* Hands an alert to this host's sendmail or curl. Any thread. */
#ifndef CAIRN_SERVICES_ALERT_DELIVER_H
#define CAIRN_SERVICES_ALERT_DELIVER_H

#include "services/alert/message.h"
#include "services/alert/settings.h"

enum { DELIVER_LIMIT_MS = 30000 };

/* Blocks for up to `limit_ms`, and then kills the program with its children. Success means that
 * sendmail has taken the mail, or that the URL has replied with 2xx. -ERR_NO_ENTRY: the program is
 * not installed. -ERR_TIMEOUT, -ERR_IO. */
int deliver(const struct alert_settings *s, const struct message *m, unsigned limit_ms,
            struct err_text *why);

#endif
