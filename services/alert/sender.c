/* This machine as a sender of alerts (sender.h). Each sender_step asks the cluster for its
 * health, sends an alert if one is due (problems.h), writes its notes, mails quota warnings, and
 * saves its state to a file. After a failed delivery it retries with a growing pause.
 *
 * Senders coordinate through *notes*, small records that the leader keeps:
 *
 * - Each sender renews a note in one of SENDERS_MAX *places*. A sender that stops doing so is
 *   *silent*. A sender's *rank* is the number of senders in earlier places that are not silent,
 *   and it waits longer for each of them.
 * - NOTE_ALERT_SENT has the *digest* of the last alert, a hash of its destination and problems.
 *   A sender that computes the same digest does not send that alert again. */
#include "services/alert/sender.h"

#include <openssl/hmac.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "common/base/escape.h"
#include "common/base/level.h"
#include "common/base/log.h"
#include "common/net/loop.h"
#include "services/alert/deliver.h"
#include "services/alert/quota_mail.h"
#include "admin/text/json.h"
#include "admin/requests/admin.h"
#include "admin/report/survey.h"

#include "common/base/banned.h"

enum {
    STEPS = 6,          /* within after_ms */
    STEP_MAX_MS = 5000, /* so that a short recovery is seen */
    PAUSE_MAX_MS = 300000,
};

void sender_machine(char ret_name[SENDER_NAME_SIZE])
{
    char name[SENDER_NAME_SIZE] = "";
    (void)gethostname(name, sizeof name - 1);
    name[strcspn(name, ".")] = '\0';
    (void)escape_text(slice_str(*name ? name : "localhost"), ret_name, SENDER_NAME_SIZE);
}

int sender_init(struct sender *s, const struct alert_settings *settings, struct err_text *why)
{
    struct client_cluster named;
    int status = client_cluster_parse(CLIENT_DIR_DEFAULT, &named, why);
    if (status != 0)
        return status;
    *s = (struct sender){.settings = *settings,
                         .problems = {.machine = s->machine, .after_ms = settings->after_ms}};
    sender_machine(s->machine);
    probe_init(&s->probe, "cairn alert", CLIENT_DIR_DEFAULT, &named);
    return 0;
}

/* ---- the file ---- */

void sender_load(struct sender *s)
{
    json_t *all = json_load_file(ALERT_STATE_FILE, 0, NULL);
    const char *failure = json_string_value(json_object_get(all, "failure"));
    problems_load(&s->problems, json_object_get(all, "problems"), loop_now_ms());
    (void)snprintf(s->failure.text, sizeof s->failure.text, "%s", failure ? failure : "");
    s->unnoted = (uint64_t)json_integer_value(json_object_get(all, "unnoted"));
    s->warned_quotas = json_incref(json_object_get(all, "warned_quotas"));
    json_decref(all);
}

/* A full disk must not stop alerts. After a restart they then come twice. */
static void save(struct sender *s)
{
    struct err_text why = {""};
    json_t *all = json_pack("{s:o s:o s:o}", "problems", problems_save(&s->problems), "failure",
                            json_of_text(s->failure.text), "unnoted", json_of_number(s->unnoted));
    if (json_object_size(s->warned_quotas) > 0)
        (void)json_object_set(all, "warned_quotas", s->warned_quotas);
    char *text = json_dumps(all, JSON_INDENT(2));
    CHECK(text != NULL);
    json_decref(all);
    if ((!s->saved || strcmp(text, s->saved) != 0) &&
        dir_put_secret(ALERT_STATE_FILE, text, &why) != 0)
        log_warn("alert.not_saved", "why=\"%s\"", why.text);
    free(s->saved);
    s->saved = text;
}

/* ---- the cluster's notes ---- */

static uint64_t hash(const uint8_t secret[KEY_SIZE], const char *text)
{
    uint8_t bytes[EVP_MAX_MD_SIZE];
    CHECK(HMAC(EVP_sha256(), secret, KEY_SIZE, (const uint8_t *)text, strlen(text), bytes, NULL));
    return load_u64(bytes);
}

/* The digest of the destination and the listed problems, in any order. Each client can read the
 * note, so the hash is keyed. The result is not 0, and fits a JSON integer. */
static uint64_t digest_of(const struct sender *s)
{
    uint8_t secret[KEY_SIZE];
    char text[HEALTH_LINE_MAX];
    key_derive(&s->probe.key, "alert digest", secret);
    uint64_t sum = hash(secret, s->settings.to);
    for (unsigned i = 0; i < s->problems.count; i++) {
        const struct health_line *line = &s->problems.items[i].line;
        (void)snprintf(text, sizeof text, "%.*s %s %d", (int)line->code_size, line->text,
                       line->server, line->health);
        sum += s->problems.items[i].is_listed ? hash(secret, text) : 0;
    }
    return sum >> 1 | 1;
}

static int write_note(struct blocking_client *client, unsigned kind, uint64_t count,
                      const char *machine, struct err_text *why)
{
    return admin_do(
        client,
        MESSAGE(note_set, .kind = (uint8_t)kind, .count = count, .machine = slice_str(machine)),
        why);
}

/* Returns a free place, else that of a silent sender, else SENDERS_MAX. The notes are sorted by
 * place. */
static unsigned find_place(const struct sender_notes *all)
{
    unsigned place = 0;
    while (place < all->count && all->items[place].place == place)
        place++;
    for (unsigned i = 0; place == SENDERS_MAX && i < all->count; i++)
        if (all->items[i].is_silent)
            place = i;
    return place;
}

/* If two take one place at once, the loser takes another at its next step. */
int sender_enter(struct sender *s, const struct msg_status_r *status, struct err_text *why)
{
    struct sender_notes all = senders_of(status);
    const struct sender_note *own = senders_find(&all, s->machine);
    bool fails = s->failure.text[0] != '\0';
    unsigned place = own ? own->place : find_place(&all);
    if (own && own->fails == fails && own->age_ms < SENDER_RENEW_MS)
        return 0;
    if (place == SENDERS_MAX)
        return err_set(ERR_LIMIT, why, "the cluster already has the maximum of %d alert senders",
                       SENDERS_MAX);
    return write_note(s->probe.client, NOTE_SENDER + place, fails ? SENDER_FAILS : SENDER_WORKS,
                      s->machine, why);
}

int sender_remove(struct blocking_client *client, const struct sender_note *note,
                  struct err_text *why)
{
    return write_note(client, NOTE_SENDER + note->place, SENDER_OFF, note->name, why);
}

static void write_notes(struct sender *s, const struct msg_status_r *status)
{
    struct err_text why = {""};
    if (s->unnoted &&
        write_note(s->probe.client, NOTE_ALERT_SENT, s->unnoted, s->machine, &why) == 0)
        s->unnoted = 0;
    int result = sender_enter(s, status, &why);
    if (result != 0 && !s->is_refused)
        log_warn("alert.not_noted", "why=\"%s\" hint=\"alerts are still sent, perhaps twice\"",
                 why.text);
    s->is_refused = result != 0;
}

/* How many senders that work have a place before this one's. */
static unsigned rank_of(const struct sender *s, const struct msg_status_r *status)
{
    struct sender_notes all = senders_of(status);
    const struct sender_note *own = senders_find(&all, s->machine);
    unsigned rank = 0;
    for (const struct sender_note *one = all.items; one < all.items + all.count && one != own;
         one++)
        rank += !one->is_silent;
    return rank;
}

/* True if another sender's note shows that the operator already has this alert. The note is not
 * trusted while this sender's own last alert is still unnoted, because it may be older than that
 * alert. It is also ignored after a failed delivery: the sender must keep trying, to learn when
 * it works again. */
static bool was_sent_by_another(const struct sender *s, const struct msg_status_r *status)
{
    struct health_note sent = health_note(status, NOTE_ALERT_SENT);
    return !s->unnoted && !s->failure.text[0] && sent.is_written &&
           problems_may_be_told(&s->problems, sent.age_ms) &&
           !slice_equal(sent.machine, slice_str(s->machine)) && sent.count == digest_of(s);
}

/* ---- steps ---- */

/* True if the cluster has given its status. The caller releases `survey` in any case. */
static bool look(struct sender *s, struct survey *survey)
{
    struct err_text why = {""};
    struct probe *p = &s->probe;
    int status = probe_begin(p, &why);
    if (status == 0)
        status = survey_fetch(p->client, p->cluster, survey, &why);
    if (status == 0) {
        probe_succeed(p, &survey->status);
        s->problems.rank = rank_of(s, &survey->status);
    } else {
        probe_fail(p, status, &why, &survey->report);
    }
    problems_see(&s->problems, &survey->report, status == 0 ? &survey->status : NULL,
                 loop_now_ms());
    return status == 0;
}

static void send_alert(struct sender *s)
{
    char to[DESTINATION_TEXT_SIZE];
    struct message m = message_make(&s->problems, &s->probe.key.cluster, false);
    struct err_text why = {""};
    (void)settings_destination(&s->settings, to);
    if (deliver(&s->settings, &m, DELIVER_LIMIT_MS, &why) == 0) {
        log_info("alert.sent", "to=%s subject=\"%s\"", to, m.subject);
        problems_mark_told(&s->problems);
        s->unnoted = digest_of(s);
        s->failure.text[0] = '\0';
        s->pause_ms = 0;
    } else {
        s->pause_ms = s->pause_ms ? 2 * s->pause_ms : s->settings.after_ms;
        s->pause_ms = s->pause_ms < PAUSE_MAX_MS ? s->pause_ms : PAUSE_MAX_MS;
        s->retry_ms = loop_now_ms() + s->pause_ms;
        s->failure = why;
        log_error("alert.failed", "to=%s why=\"%s\" subject=\"%s\" again_in_s=%llu", to, why.text,
                  m.subject, (unsigned long long)(s->pause_ms / 1000));
    }
    message_release(&m);
}

/* Only the first sender does this. One that takes over may repeat its mails. */
static void warn_of_quotas(struct sender *s)
{
    if (s->problems.rank != 0 || loop_now_ms() < s->quotas_ms)
        return;
    quota_mail_send_due(s->probe.client, &s->settings, &s->warned_quotas);
    s->quotas_ms = loop_now_ms() + 2 * s->settings.after_ms;
}

uint64_t sender_step(struct sender *s)
{
    struct survey survey = {0};
    bool has_status = look(s, &survey);
    if (has_status && was_sent_by_another(s, &survey.status))
        problems_mark_told(&s->problems);
    if (s->failure.text[0] ? loop_now_ms() >= s->retry_ms : problems_are_due(&s->problems))
        send_alert(s);
    if (has_status) {
        write_notes(s, &survey.status);
        warn_of_quotas(s);
    }
    save(s);
    survey_release(&survey);
    uint64_t step_ms = s->settings.after_ms / STEPS;
    return step_ms < STEP_MAX_MS ? step_ms : STEP_MAX_MS;
}

int sender_test(struct sender *s, struct err_text *why)
{
    struct survey survey = {0};
    (void)look(s, &survey);
    survey_release(&survey);
    struct message m = message_make(&s->problems, &s->probe.key.cluster, true);
    int status = deliver(&s->settings, &m, DELIVER_LIMIT_MS, why);
    message_release(&m);
    return status;
}
