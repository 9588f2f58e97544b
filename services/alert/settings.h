/* Where this machine sends alerts, and the file that says so. Only root may read that file, because
 * a URL is often a secret. Any thread; the functions may block. */
#ifndef CAIRN_SERVICES_ALERT_SETTINGS_H
#define CAIRN_SERVICES_ALERT_SETTINGS_H

#include "client/api/client.h"

#define ALERT_SETTINGS_FILE CLIENT_DIR_DEFAULT "/alert.json"

enum {
    ALERT_AFTER_DEFAULT_MS = 30000, /* a restart of a daemon, or an election, is over by then */
    DESTINATION_SIZE = 2048,
    DESTINATION_TEXT_SIZE = 200,
};

struct alert_settings {
    bool is_url;
    char to[DESTINATION_SIZE]; /* the URL, or addresses with commas between them */
    uint64_t after_ms;
};

/* One of `mail` and `url` is NULL. -ERR_CONFIG; `why` never has the URL. */
int settings_make(const char *mail, const char *url, uint64_t after_ms,
                  struct alert_settings *ret_settings, struct err_text *why);
/* -ERR_NO_ENTRY: this machine sends no alerts. -ERR_IO, -ERR_CONFIG. */
int settings_read(struct alert_settings *ret_settings, struct err_text *why);
int settings_write(const struct alert_settings *s, struct err_text *why);
/* For people and logs: "ann@example.org", "https://chat.example.org/...". Returns `ret_text`. */
const char *settings_destination(const struct alert_settings *s,
                                 char ret_text[DESTINATION_TEXT_SIZE]);

#endif
