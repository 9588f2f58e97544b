/* Where this machine sends alerts. */
#include "services/alert/settings.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/dir.h"

#include "common/base/banned.h"

enum { AFTER_MIN_MS = 1000, AFTER_MAX_MS = 3600000, MAIL_MAX = 900 }; /* a header has 998 bytes */

static bool is_one_word(const char *text)
{
    for (const char *at = text; *at; at++)
        if ((uint8_t)*at <= ' ' || (uint8_t)*at > '~')
            return false;
    return *text != '\0';
}

int settings_make(const char *mail, const char *url, uint64_t after_ms,
                  struct alert_settings *ret_settings, struct err_text *why)
{
    if (!mail == !url)
        return err_set(ERR_CONFIG, why,
                       "give either --mail or --url; to use both, set up two machines");
    if (mail && (!is_one_word(mail) || strlen(mail) > MAIL_MAX))
        return err_set(ERR_CONFIG, why,
                       "--mail takes addresses without spaces: ann@example.org,bob@example.org");
    if (url && (!is_one_word(url) || strlen(url) >= DESTINATION_SIZE ||
                (strncmp(url, "https://", 8) != 0 && strncmp(url, "http://", 7) != 0)))
        return err_set(ERR_CONFIG, why,
                       "--url takes a URL without spaces that begins with https:// or http://");
    if (after_ms < AFTER_MIN_MS || after_ms > AFTER_MAX_MS)
        return err_set(ERR_CONFIG, why, "--after takes a duration from 1s to 1h");
    *ret_settings = (struct alert_settings){.is_url = url != NULL, .after_ms = after_ms};
    (void)snprintf(ret_settings->to, sizeof ret_settings->to, "%s", url ? url : mail);
    return 0;
}

int settings_read(struct alert_settings *ret_settings, struct err_text *why)
{
    const char *mail = NULL, *url = NULL;
    json_int_t after_ms = 0;
    FILE *file = fopen(ALERT_SETTINGS_FILE, "re");
    if (!file && errno == ENOENT)
        return err_set(ERR_NO_ENTRY, why,
                       "this machine sends no alerts; to set them up, run: sudo cairn alert set "
                       "--mail ADDRESS");
    if (!file)
        return err_set(ERR_IO, why, "cannot read " ALERT_SETTINGS_FILE ": %s", strerror(errno));
    json_t *all = json_loadf(file, 0, NULL);
    (void)fclose(file);
    int status = 0;
    if (!all ||
        json_unpack(all, "{s?s s?s s:I}", "mail", &mail, "url", &url, "after_ms", &after_ms) != 0 ||
        settings_make(mail, url, (uint64_t)after_ms, ret_settings, why) != 0)
        status =
            err_set(ERR_CONFIG, why,
                    ALERT_SETTINGS_FILE " is damaged; to recreate it, run: sudo cairn alert set");
    json_decref(all);
    return status;
}

int settings_write(const struct alert_settings *s, struct err_text *why)
{
    json_t *all = json_pack("{s:s s:I}", s->is_url ? "url" : "mail", s->to, "after_ms",
                            (json_int_t)s->after_ms);
    char *text = json_dumps(all, JSON_INDENT(2));
    CHECK(text != NULL);
    int status = dir_put_secret(ALERT_SETTINGS_FILE, text, why);
    free(text);
    json_decref(all);
    return status;
}

/* The user, the path and the query of a URL may each hold the secret. */
const char *settings_destination(const struct alert_settings *s,
                                 char ret_text[DESTINATION_TEXT_SIZE])
{
    const char *slashes = s->is_url ? strstr(s->to, "//") : NULL;
    if (!slashes) {
        (void)snprintf(ret_text, DESTINATION_TEXT_SIZE, "%.190s", s->to);
        return ret_text;
    }
    const char *host = slashes + 2, *end = host + strcspn(host, "/?#");
    for (const char *at = host; at < end; at++)
        if (*at == '@')
            host = at + 1;
    (void)snprintf(ret_text, DESTINATION_TEXT_SIZE, "%.*s//%.*s/...", (int)(slashes - s->to), s->to,
                   (int)(end - host), host);
    return ret_text;
}
