/* cairn alert set, test, ls, off: configure this machine to send a mail, or to call a URL, when the
 * cluster's health changes. cairn alert run: the loop of the service that does so. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/conf.h"
#include "common/base/log.h"
#include "common/net/service.h"
#include "services/alert/sender.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/host/host.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

static struct sender sender;

static void need_root(void)
{
    if (geteuid() != 0)
        die(EXIT_NOT_ALLOWED, "this needs root: sudo cairn alert ...");
}

static void init_sender(const struct alert_settings *settings)
{
    struct err_text why = {""};
    if (sender_init(&sender, settings, &why) != 0)
        die(EXIT_USAGE, "%s\n  run this on a server or a client of the cluster", why.text);
}

static void init_sender_from_file(void)
{
    struct alert_settings settings;
    struct err_text why = {""};
    die_if_error(settings_read(&settings, &why), &why);
    init_sender(&settings);
}

/* `consequence` ends the message if the test fails. */
static void send_test(const char *consequence)
{
    char to[DESTINATION_TEXT_SIZE];
    struct err_text why = {""};
    (void)settings_destination(&sender.settings, to);
    if (sender_test(&sender, &why) != 0)
        die(EXIT_ERROR, "the test alert to %s could not be sent: %s%s", to, why.text, consequence);
    if (sender.settings.is_url)
        (void)printf("%s accepted the test alert.\n", to);
    else
        (void)printf("sendmail accepted a test alert for %s. Check that it arrives.\n", to);
}

/* ---- set, test ---- */

static void parse_settings(const struct arguments *a, struct alert_settings *ret_settings)
{
    char line[DESTINATION_SIZE + 1] = "";
    const char *url = option_text(a, "url"), *after = option_text(a, "after");
    uint64_t after_ms = ALERT_AFTER_DEFAULT_MS;
    struct err_text why = {""};
    if (url && strcmp(url, "-") == 0) {
        if (isatty(STDIN_FILENO))
            (void)fputs("URL: ", stderr);
        url = fgets(line, sizeof line, stdin) ? line : "";
        line[strcspn(line, "\r\n")] = '\0';
    }
    if ((after && conf_parse_time(after, &after_ms, &why) != 0) ||
        settings_make(option_text(a, "mail"), url, after_ms, ret_settings, &why) != 0)
        die(EXIT_USAGE, "%s", why.text);
}

/* The service would register this machine too. Doing it here lets the operator see a refusal. */
static void register_sender(void)
{
    struct msg_status_r s;
    struct err_text why = {""};
    int status = probe_begin(&sender.probe, &why);
    if (status == 0)
        status = status_fetch(sender.probe.client, scratch_bytes(), &s, &why);
    if (status == 0)
        status = sender_enter(&sender, &s, &why);
    if (status == 0) {
        struct sender_notes all = senders_of(&s);
        if (all.count == (senders_find(&all, sender.machine) ? 1 : 0))
            (void)printf("You get no alerts while %s is down. Run the same command on a second "
                         "server; you will still get each alert only once.\n",
                         sender.machine);
    } else {
        text_print_line(
            stdout,
            "This machine could not be registered as an alert sender (%s). Until it is registered, "
            "cairn health does not report its failures, and you may get duplicate alerts.",
            why.text);
    }
}

static int run_set(const struct arguments *a)
{
    struct alert_settings settings = {.after_ms = 0};
    struct err_text why = {""};
    bool at_boot;
    need_root();
    parse_settings(a, &settings);
    init_sender(&settings);
    send_test("\n  nothing was changed");
    if (settings_write(&settings, &why) != 0)
        die(EXIT_ERROR, "%s\n  nothing was changed", why.text);
    if (host_switch_service("alert", false, &at_boot, &why) != 0 ||
        host_switch_service("alert", true, &at_boot, &why) != 0)
        die(EXIT_PARTIAL, "the settings were saved, but NO alerts will be sent: %s", why.text);
    (void)printf(
        "%s now sends an alert when a problem has lasted for %s, and again when it is resolved.\n",
        sender.machine, fmt_duration(settings.after_ms));
    if (!at_boot)
        (void)puts("This machine has no systemd. Make sure that this command runs at every boot: "
                   "cairn alert run");
    register_sender();
    return EXIT_GOOD;
}

const struct command command_alert_set = {
    .name = "set",
    .run = run_set,
    .usage = "--mail ADDRESS,... | --url URL [--after TIME]",
    .summary = "send a test alert, then alert from this machine whenever health changes",
    .examples = "sudo cairn alert set --mail admin@example.org\n"
                "sudo cairn alert set --url - < file-with-the-url\n",
    .options = {{"mail", 0, OPTION_VALUE, "ADDRESS,...", "send mail, with this machine's sendmail"},
                {"url", 0, OPTION_VALUE, "URL",
                 "post JSON, with curl; - reads the URL from standard input"},
                {"after", 0, OPTION_VALUE, "TIME",
                 "alert only if a change lasts this long (default 30s)"}},
};

static int run_test(const struct arguments *a)
{
    (void)a;
    need_root();
    init_sender_from_file();
    send_test("");
    return EXIT_GOOD;
}

const struct command command_alert_test = {
    .name = "test",
    .run = run_test,
    .usage = "",
    .summary = "send another test alert",
    .examples = "sudo cairn alert test",
};

/* ---- ls, off ---- */

static void print_own_settings(void)
{
    struct alert_settings settings;
    struct err_text why = {""};
    char to[DESTINATION_TEXT_SIZE];
    if (settings_read(&settings, &why) != 0 || sender_init(&sender, &settings, &why) != 0) {
        (void)printf("here     %s\n", why.text);
        return;
    }
    sender_load(&sender);
    (void)printf("here     to %s, after %s\n", settings_destination(&settings, to),
                 fmt_duration(settings.after_ms));
    if (sender.failure.text[0])
        text_print_line(stdout, "         the last alert was NOT sent: %s", sender.failure.text);
}

/* Unregisters the sender named `removed`, unless that is NULL, and then lists the senders. Returns
 * an exit code, because `off` adds advice to a failure. */
static int remove_and_list(const char *removed, bool must_exist)
{
    struct blocking_client *client;
    struct msg_status_r s = {.level = 0};
    struct err_text why = {""};
    char names[SENDERS_TEXT_SIZE];
    int code = connect_admin(CLIENT_DIR_DEFAULT, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = status_fetch(scratch_client(client), scratch_bytes(), &s, &why);
    if (status == 0 && removed) {
        struct sender_notes all = senders_of(&s);
        const struct sender_note *note = senders_find(&all, removed);
        if (note)
            status = sender_remove(client, note, &why);
        else if (must_exist)
            status = err_set(ERR_NO_ENTRY, &why,
                             "%.64s is not an alert sender; see: cairn alert ls", removed);
        if (status == 0)
            status = status_fetch(client, scratch_bytes(), &s, &why);
    }
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    (void)printf("senders  %s\n", *senders_text(&s, names) ? names : "none");
    return EXIT_GOOD;
}

/* null if this machine sends no alerts. */
static json_t *own_settings_json(void)
{
    struct alert_settings settings;
    struct err_text why = {""};
    char to[DESTINATION_TEXT_SIZE];
    int status = settings_read(&settings, &why);
    if (status == -ERR_NO_ENTRY)
        return json_null();
    die_if_error(status, &why);
    init_sender(&settings);
    sender_load(&sender);
    return json_pack("{s:o s:o s:o}", "to", json_of_text(settings_destination(&settings, to)),
                     "after_ms", json_of_number(settings.after_ms), "failure",
                     sender.failure.text[0] ? json_of_text(sender.failure.text) : json_null());
}

static int run_ls(const struct arguments *a)
{
    need_root();
    if (a->is_json) {
        const struct msg_status_r *s = status_or_die(open_admin(CLIENT_DIR_DEFAULT));
        json_t *here = own_settings_json();
        json_print(json_pack("{s:o s:o}", "here", here, "senders", senders_json(s)));
        return EXIT_GOOD;
    }
    print_own_settings();
    (void)fflush(stdout);
    return remove_and_list(NULL, false);
}

const struct command command_alert_ls = {
    .name = "ls",
    .run = run_ls,
    .usage = "[-o json]",
    .summary = "show this machine's alert destination, delivery errors, and all senders",
    .examples = "sudo cairn alert ls",
    .options = {OPTION_OUTPUT},
};

static int run_off(const struct arguments *a)
{
    char machine[SENDER_NAME_SIZE];
    struct err_text why = {""};
    bool at_boot;
    need_root();
    sender_machine(machine);
    if (a->word_count > 0 && strcmp(a->words[0], machine) != 0)
        return remove_and_list(a->words[0], true);
    if (host_switch_service("alert", false, &at_boot, &why) != 0)
        die(EXIT_ERROR, "%s", why.text);
    (void)unlink(ALERT_STATE_FILE);
    if (unlink(ALERT_SETTINGS_FILE) != 0 && errno != ENOENT)
        die(EXIT_PARTIAL, "alerts are stopped, but %s could not be removed: %s",
            ALERT_SETTINGS_FILE, strerror(errno));
    (void)printf("%s no longer sends alerts.\n", machine);
    (void)fflush(stdout);
    if (remove_and_list(machine, false) != EXIT_GOOD)
        die(EXIT_PARTIAL,
            "this sender could not be unregistered, so cairn health will report it as missing\n"
            "  run this later on a server: sudo cairn alert off %s",
            machine);
    return EXIT_GOOD;
}

const struct command command_alert_off = {
    .name = "off",
    .run = run_off,
    .usage = "[MACHINE]",
    .summary = "stop sending alerts from this machine, or unregister another sender",
    .examples = "sudo cairn alert off\nsudo cairn alert off n3\n",
    .words_max = 1,
};

/* ---- run ---- */

static void step(void *timer)
{
    loop_timer_start_ms(timer, sender_step(&sender));
}

/* Each step saves what it has changed, so a signal simply ends it. */
static int run_service(const struct arguments *a)
{
    char to[DESTINATION_TEXT_SIZE];
    struct service service = {0};
    struct loop_timer timer;
    (void)a;
    init_sender_from_file();
    sender_load(&sender);
    (void)log_open(NULL, LOG_INFO);
    log_info("alert.started", "to=%s", settings_destination(&sender.settings, to));
    struct loop *loop = loop_create();
    loop_timer_init(&timer, loop, step, &timer);
    loop_timer_start_ms(&timer, 0);
    service_ready(&service, loop);
    loop_run(loop);
    return EXIT_GOOD;
}

const struct command command_alert_run = {
    .name = "run",
    .run = run_service,
    .usage = "",
    .summary = "watch the cluster and send alerts; the service cairn-alert runs this",
    .examples = "sudo cairn alert run",
};
