/* Mails the contacts of quotas that are nearly full (quota_mail.h).
 *
 * Each call is one *round* over all quotas. It builds the set `warned` anew: a quota is in it if
 * its mail was sent now, or was sent earlier and its usage is still at least REARM_PERCENT.
 *
 * A warning without a usable address is *undeliverable*. One message to the destination of the
 * alerts lists those of a round. They have keys of their own in `warned`, so that the user still
 * gets a mail once the name is known. */
#include "config.h"

#include "services/alert/quota_mail.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/escape.h"
#include "common/base/log.h"
#include "common/net/loop.h"
#include "services/alert/deliver.h"
#include "admin/text/text.h"
#include "admin/report/owners.h"
#include "admin/report/quotas.h"

#include "common/base/banned.h"

enum {
    ROUND_MS = 10000, /* no mail begins later, because a round delays the operator's alerts */
    LISTED_MAX = 50,  /* undeliverable warnings in one message; the others are only counted */
};

struct round {
    const json_t *was_warned;
    json_t *warned;
    uint64_t end_ms;
    json_t *undeliverable; /* their keys, which join `warned` when the message is sent */
    struct bytes listed;   /* their lines */
};

/* One quota, of a directory or of an owner. */
struct quota {
    char id[TEXT_SIZE]; /* its key in `warned` */
    struct quota_amount used, limit;
    struct slice mail;
};

struct quota_key {
    char text[2 * TEXT_SIZE];
};

static struct quota_key undeliverable_key(const struct quota *q)
{
    struct quota_key key;
    (void)snprintf(key.text, sizeof key.text, "undeliverable %s", q->id);
    return key;
}

/* Returns true if the last round had this key. */
static bool carry_over(struct round *r, const struct quota *q, const char *key)
{
    bool was_warned = json_object_get(r->was_warned, key) != NULL;
    if (was_warned && quota_percent(q->used, q->limit) >= REARM_PERCENT)
        (void)json_object_set_new(r->warned, key, json_true());
    return was_warned;
}

/* Carries earlier warnings over. True if a new one is due. */
static bool is_due(struct round *r, const struct quota *q)
{
    (void)carry_over(r, q, undeliverable_key(q).text);
    return !carry_over(r, q, q->id) && quota_percent(q->used, q->limit) >= QUOTA_WARN_PERCENT &&
           q->mail.size > 0 && loop_now_ms() < r->end_ms;
}

static void say_amounts(const struct quota *q, char *ret_text, size_t size)
{
    char used[TEXT_SIZE], limit[TEXT_SIZE];
    int at = 0;
    ret_text[0] = '\0';
    if (q->limit.bytes != 0)
        at = snprintf(ret_text, size, "  Size:  %s of %s\n", text_bytes(q->used.bytes, used),
                      text_bytes(q->limit.bytes, limit));
    if (q->limit.files != 0)
        (void)snprintf(ret_text + at, size - (size_t)at, "  Files: %s of %s\n",
                       text_count(q->used.files, used), text_count(q->limit.files, limit));
}

/* `subject` is as for `warn`. */
static void note_undeliverable(struct round *r, const struct quota *q, const char *subject,
                               const char *reason)
{
    char *line;
    struct quota_key key = undeliverable_key(q);
    if (json_object_get(r->was_warned, key.text))
        return;
    (void)json_object_set_new(r->undeliverable, key.text, json_true());
    if (json_object_size(r->undeliverable) > LISTED_MAX)
        return;
    CHECK(asprintf(&line, "  %s is %u %% full; %s\n", subject, quota_percent(q->used, q->limit),
                   reason) >= 0);
    bytes_append(&r->listed, line, strlen(line));
    free(line);
}

static void tell_undeliverable(struct round *r, const struct alert_settings *alerts)
{
    struct message m = {.health = HEALTH_WARN};
    struct err_text why = {""};
    size_t count = json_object_size(r->undeliverable);
    if (count == 0)
        return;
    (void)snprintf(m.subject, sizeof m.subject, "Cairn: %zu quota %s could not be addressed", count,
                   text_plural(count, "warning", "warnings"));
    CHECK(asprintf(
              &m.text,
              "These quotas are nearly full, but their contacts have not been warned:\n\n%.*s%s\n"
              "Tell them yourself, or set a complete address: cairn quota set --mail ADDRESS\n"
              "To see all quotas, run: cairn quota ls\n",
              (int)r->listed.size, (const char *)r->listed.data,
              count > LISTED_MAX ? "  and more\n" : "") >= 0);
    if (deliver(alerts, &m, DELIVER_LIMIT_MS, &why) == 0) {
        log_info("alert.quota_undeliverable", "count=%zu", count);
        (void)json_object_update(r->warned, r->undeliverable);
    } else {
        log_error("alert.quota_failed", "why=\"%s\" subject=\"%s\"", why.text, m.subject);
    }
    message_release(&m);
}

/* `subject`: "user bob", "directory /home". Safe to print. */
static void warn(struct round *r, const struct quota *q, const char *to, const char *subject)
{
    char amounts[6 * TEXT_SIZE];
    struct alert_settings settings;
    struct message m = {.health = HEALTH_WARN};
    struct err_text why = {""};
    unsigned percent = quota_percent(q->used, q->limit);
    if (settings_make(to, NULL, ALERT_AFTER_DEFAULT_MS, &settings, &why) != 0) {
        note_undeliverable(r, q, subject, "its address is not valid");
        return;
    }
    say_amounts(q, amounts, sizeof amounts);
    (void)snprintf(m.subject, sizeof m.subject, "Cairn: the quota of %.100s is %u %% full", subject,
                   percent);
    for (char *at = m.subject; *at; at++)
        *at = *at >= ' ' && *at <= '~' ? *at : '?';
    CHECK(asprintf(&m.text,
                   "The quota of %s is %u %% full:\n\n%s\n"
                   "At 100 %%, writes fail with \"Disk quota exceeded\". Delete files that you no\n"
                   "longer need, or ask your administrator for a higher limit. Files in the trash\n"
                   "and in snapshots do not count.\n\n"
                   "You get no further mail about this quota until it has been below %d %%.\n",
                   subject, percent, amounts, REARM_PERCENT) >= 0);
    if (deliver(&settings, &m, DELIVER_LIMIT_MS, &why) == 0) {
        log_info("alert.quota_sent", "to=%s subject=\"%s\"", to, m.subject);
        (void)json_object_set_new(r->warned, q->id, json_true());
    } else {
        log_error("alert.quota_failed", "to=%s why=\"%s\" subject=\"%s\"", to, why.text, m.subject);
    }
    message_release(&m);
}

static void look_at_directory(struct round *r, const struct rec_quota_info *info)
{
    char to[QUOTA_MAIL_MAX + 1], path[4 * QUOTA_PATH_MAX + 1], subject[sizeof path + TEXT_SIZE];
    struct quota q = {
        "", {info->bytes, info->files}, {info->bytes_max, info->files_max}, info->mail};
    (void)snprintf(q.id, sizeof q.id, "directory %llu", (unsigned long long)info->dir);
    if (!is_due(r, &q))
        return;
    (void)snprintf(to, sizeof to, "%.*s", (int)q.mail.size, (const char *)q.mail.data);
    (void)snprintf(subject, sizeof subject, "directory %s",
                   escape_text(info->path, path, sizeof path));
    warn(r, &q, to, subject);
}

/* The address "@example.org" stands for NAME@example.org. */
static void look_at_owner(struct round *r, const struct owner_list *list,
                          const struct rec_owner_info *info)
{
    char name[OWNER_NAME_SIZE] = "", to[sizeof name + QUOTA_MAIL_MAX];
    char text[OWNER_TEXT_SIZE], subject[sizeof text + TEXT_SIZE];
    struct quota q = {
        "", {info->bytes, info->files}, {info->bytes_max, info->files_max}, info->mail};
    (void)snprintf(q.id, sizeof q.id, "owner %llu", (unsigned long long)info->owner);
    if (!is_due(r, &q))
        return;
    const char *obstacle = q.mail.data[0] == '@' ? owner_find_mailbox(list, info, name) : NULL;
    (void)snprintf(to, sizeof to, "%s%.*s", name, (int)q.mail.size, (const char *)q.mail.data);
    (void)snprintf(subject, sizeof subject, "%s %s",
                   owner_kind(info->owner) == OWNER_USER ? "user" : "group",
                   owner_text(list, info->owner, text));
    if (obstacle)
        note_undeliverable(r, &q, subject, obstacle);
    else
        warn(r, &q, to, subject);
}

void quota_mail_send_due(struct blocking_client *client, const struct alert_settings *alerts,
                         json_t **warned)
{
    struct bytes directories = {0};
    struct owner_list owners = {.count = 0};
    struct rec_quota_info info;
    struct err_text why = {""};
    if (quotas_fetch(client, &directories, &why) == 0 &&
        owners_fetch(client, SIZE_MAX, &owners, &why) == 0) {
        struct round r = {.was_warned = *warned,
                          .warned = json_object(),
                          .end_ms = loop_now_ms() + ROUND_MS,
                          .undeliverable = json_object()};
        for (struct slice at = bytes_slice(&directories); rec_quota_info_next(&at, &info);)
            look_at_directory(&r, &info);
        for (size_t i = 0; i < owners.count; i++)
            look_at_owner(&r, &owners, &owners.items[i]);
        tell_undeliverable(&r, alerts);
        json_decref(r.undeliverable);
        bytes_release(&r.listed);
        json_decref(*warned);
        *warned = r.warned;
    }
    bytes_release(&directories);
    owners_release(&owners);
}
