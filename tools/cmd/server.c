/* cairn server maintenance, activate, remove, forget, and cairn disk remove, forget, accept. These
 * commands change the state of chunkservers and their disks. The leader decides what is safe; this
 * file asks for confirmation, and explains a refusal. */
#include <stdio.h>
#include <string.h>

#include "common/base/conf.h"
#include "tools/cli/confirm.h"
#include "admin/requests/maintenance.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "admin/report/job_text.h"
#include "admin/report/server_text.h"
#include "admin/report/take_out.h"

enum { MAINTENANCE_MS = 30 * 60 * 1000 };

/* The targets that the words of a command name. */
struct selection {
    struct blocking_client *client;
    struct msg_status_r status; /* from before the command has changed anything */
    struct target_set set;
    const char *noun; /* "server" or "disk", as the command is */
};

enum naming { NAMES_SERVERS, NAMES_TARGETS, NAMES_MACHINES };

/* Connects, and finds what the words mean. */
static struct selection select_named(const struct arguments *a, enum naming naming)
{
    bool is_exact = naming == NAMES_TARGETS;
    struct selection s = {.client = command_admin(a), .noun = is_exact ? "disk" : "server"};
    struct err_text why = {""};
    int status = status_fetch(s.client, scratch_bytes(), &s.status, &why);
    if (status != 0)
        die_of(status, "cannot get the cluster status (%s)", why.text);
    if (naming == NAMES_MACHINES)
        status = machines_choose(&s.status, a->words, a->word_count, &s.set, &why);
    else
        status = targets_choose(&s.status, a->words, a->word_count, is_exact, &s.set, &why);
    if (status != 0)
        die(exit_of(status), "%s\n  try: cairn %s ls", why.text, s.noun);
    return s;
}

/* The job that drains some of the targets. Its number is 0 if there is none. */
static struct drain_found find_drain(const struct selection *s)
{
    struct drain_found drain = {0};
    (void)admin_drain_of(s->client, &s->status, &s->set, DRAIN_ANY, &drain, &(struct err_text){""});
    return drain;
}

/* Says why the targets cannot do `action`. If a job drains them, it names that job instead. */
[[noreturn]] static void die_of_refusal(const struct selection *s, int status, const char *action,
                                        const char *reason)
{
    char name[JOB_NAME_MAX];
    uint32_t job = status == -ERR_REFUSED ? find_drain(s).job : 0;
    if (job != 0)
        die(EXIT_REFUSED,
            "refused: %s is being drained by %s\n"
            "  cancel the drain first: cairn job cancel %s     (no data is lost)",
            s->set.text, job_name(JOB_DRAIN, job, name), name);
    die(exit_of(status), "%s cannot %s: %s", s->set.text, action, reason);
}

/* `action` is for the message about a failure. */
static void activate(const struct selection *s, const char *action)
{
    struct err_text why = {""};
    int status = admin_do(s->client,
                          MESSAGE(target_admin, .targets = target_refs(&s->set),
                                  .admin = TARGET_ACTIVE, .node = s->set.metas[0]),
                          &why);
    if (status != 0)
        die_of_refusal(s, status, action, why.text);
}

/* ---- maintenance, activate ---- */

/* The duration of the maintenance; 0 = until --off. */
static uint64_t parse_duration_ms(const struct arguments *a)
{
    const char *text = option_text(a, "for");
    struct err_text why = {""};
    uint64_t ms = 0;
    if (!text)
        return MAINTENANCE_MS;
    if (option_given(a, "off"))
        die(EXIT_USAGE, "--for and --off cannot be combined");
    if (strcmp(text, "0") != 0 && (conf_parse_time(text, &ms, &why) != 0 || ms == 0))
        die(EXIT_USAGE,
            "--for: %s\n  try: --for 30m, or --for 0 to stay in maintenance until --off",
            why.text[0] ? why.text : "the duration is zero");
    return ms;
}

/* The selected targets that are in one of these states: a bit for each enum target_admin. */
static struct target_set targets_in(const struct selection *s, unsigned states)
{
    struct target_set set = s->set;
    struct rec_target_status t;
    set.count = 0;
    for (unsigned i = 0; i < s->set.count; i++)
        if (target_find(&s->status, s->set.refs[i].target, &t) && t.admin <= TARGET_MAINTENANCE &&
            (states >> t.admin & 1))
            set.refs[set.count++] = s->set.refs[i];
    return set;
}

/* "n2 is", or "n2 n3 are". */
static const char *names_are(const struct selection *s)
{
    return fmt("%s %s", s->set.text, strchr(s->set.text, ' ') ? "are" : "is");
}

/* It waits first: a server that is still away at the end counts as dead. */
static int end_maintenance(struct selection *s, bool waits)
{
    struct err_text why = {""};
    int status = waits ? maintenance_await_return(s->client, &s->set, &why) : 0;
    if (status != 0)
        die_of(status, "cannot get the cluster status (%s)", why.text);
    bool has_draining = targets_in(s, 1u << TARGET_DRAINING).count > 0;
    s->set = targets_in(s, 1u << TARGET_MAINTENANCE);
    if (s->set.count + s->set.meta_count == 0)
        return complain_text(waits ? EXIT_GOOD : EXIT_NOTHING,
                             "%s not in maintenance, so there is nothing to end\n"
                             "  try: cairn server ls",
                             names_are(s));
    activate(s, "leave maintenance");
    (void)printf("%s active again%s\n", names_are(s),
                 has_draining ? ", except for the disks that are being drained" : "");
    return EXIT_GOOD;
}

/* A loop over all servers must get past one that is drained whole. */
static int await_drained(const struct selection *s, bool waits)
{
    struct err_text why = {""};
    if (!waits)
        die_of_refusal(
            s, -ERR_REFUSED, "enter maintenance",
            "a drained server needs no maintenance mode; --wait returns when you can restart it");
    int status = maintenance_await_drained(s->client, &s->set, &why);
    if (status != 0)
        die_of_refusal(s, status, "enter maintenance", why.text);
    (void)printf("%s is drained, so you can restart it without maintenance mode\n", s->set.text);
    return EXIT_GOOD;
}

/* Lines of advice for a maintenance that is not safe now (-ERR_LOCKED), or never (-ERR_REFUSED). */
static const char *outage_advice(const struct selection *s, int status, const char *reason)
{
    if (status == -ERR_LOCKED)
        return "  to wait until it is safe: --wait\n";
    if (!strstr(reason, "replicas"))
        return "";
    return fmt("%s%s", s->status.trash_names > 0 ? "  " TRASH_KEEPS_REPLICAS "\n" : "",
               s->status.snapshot_count > 0 ? "  " SNAPSHOTS_KEEP_REPLICAS "\n" : "");
}

static int begin_maintenance(struct selection *s, const struct arguments *a, uint64_t for_ms)
{
    struct err_text why = {""};
    if (targets_drop_predecessors(&s->status, &s->set) > 0)
        (void)printf("A failed disk that previously had this name is excluded, so its data is "
                     "still rebuilt.\n");
    if (s->set.count > 0 && targets_in(s, 1u << TARGET_DRAINING).count == s->set.count)
        return await_drained(s, option_given(a, "wait"));
    if (targets_have_drained_server(&s->status, &s->set))
        die_of_refusal(s, -ERR_REFUSED, "enter maintenance",
                       "one of these servers is fully drained; specify that server separately");
    /* A drained disk keeps its state, or it would be filled again. The leader counts it as away
     * with the other disks of its server. */
    s->set = targets_in(s, 1u << TARGET_ACTIVE | 1u << TARGET_MAINTENANCE);
    struct maintenance_order order = {.set = &s->set,
                                      .for_ms = for_ms,
                                      .force = option_given(a, "force"),
                                      .waits = option_given(a, "wait")};
    int status = maintenance_begin(s->client, &order, &why);
    if (status == -ERR_LOCKED || status == -ERR_REFUSED)
        die(EXIT_REFUSED, "refused: %s must stay up: %s\n%s  to accept the outage: --force",
            s->set.text, why.text, outage_advice(s, status, why.text));
    if (status != 0)
        die_of_refusal(s, status, "enter maintenance", why.text);
    (void)printf("%s in maintenance%s: %s\n"
                 "To end maintenance: cairn server maintenance %s --off\n",
                 names_are(s), for_ms ? fmt(" for %s", fmt_duration(for_ms)) : "",
                 s->set.count ? "no data is rebuilt on other servers during this time"
                              : "the other metaservers keep the quorum",
                 s->set.text);
    return EXIT_GOOD;
}

static int run_server_maintenance(const struct arguments *a)
{
    uint64_t for_ms = parse_duration_ms(a);
    struct selection s = select_named(a, NAMES_MACHINES);
    if (s.set.meta_count > 0 && a->word_count > 1)
        die(EXIT_USAGE, "specify a metadata-only machine separately from other servers");
    if (option_given(a, "off"))
        return end_maintenance(&s, option_given(a, "wait"));
    return begin_maintenance(&s, a, for_ms);
}

const struct command command_server_maintenance = {
    .name = "maintenance",
    .run = run_server_maintenance,
    .usage = "NAME... [--for 30m] [--wait | --force] | --off [--wait]",
    .conflicts = {{"off", "force"}},
    .summary = "allow planned downtime of servers without rebuilding their replicas",
    .examples = "cairn server maintenance n4 --for 30m --wait\n"
                "cairn server maintenance n4 --off --wait\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER,
                {"for", 0, OPTION_VALUE, "TIME", "duration (default 30m; 0 = until --off)"},
                {"off", 0, OPTION_SWITCH, NULL, "end the maintenance"},
                {"wait", 0, OPTION_SWITCH, NULL,
                 "wait until stopping is safe; with --off: until the server is back in sync"},
                {"force", 0, OPTION_SWITCH, NULL,
                 "proceed even if files or the whole cluster become unavailable"}},
};

static int run_server_activate(const struct arguments *a)
{
    struct selection s = select_named(a, NAMES_SERVERS);
    activate(&s, "be activated");
    (void)printf("%s is active and can store data again\n", s.set.text);
    return EXIT_GOOD;
}

const struct command command_server_activate = {
    .name = "activate",
    .run = run_server_activate,
    .usage = "NAME...",
    .summary = "let drained servers store data again",
    .examples = "cairn server activate n3\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER},
};

/* ---- remove, forget ---- */

#define DATA_LOSS_OPTIONS(loss) \
    OPTION_CLUSTER, {"data-loss", 0, OPTION_SWITCH, NULL, (loss)}, OPTIONS_HARM

/* How many shards need the targets, as the leader counts. */
static uint64_t count_slots(const struct selection *s)
{
    uint64_t slots = 0;
    struct rec_target_status t;
    for (unsigned i = 0; i < s->set.count; i++)
        if (target_find(&s->status, s->set.refs[i].target, &t))
            slots += t.slots;
    return slots;
}

static bool has_data_on_live_target(const struct selection *s)
{
    struct rec_target_status t;
    for (unsigned i = 0; i < s->set.count; i++)
        if (target_find(&s->status, s->set.refs[i].target, &t) && t.state == TARGET_UP &&
            t.slots > 0)
            return true;
    return false;
}

/* Refuses a removal during a drain. It advises only to let that job finish. */
static void refuse_if_draining(const struct selection *s)
{
    char name[JOB_NAME_MAX];
    struct drain_found drain = find_drain(s);
    if (drain.job == 0)
        return;
    (void)job_name(JOB_DRAIN, drain.job, name);
    if (drain.is_paused)
        die(EXIT_REFUSED,
            "refused: %s is being drained by %s, which is paused\n"
            "  resume the drain first: cairn job resume %s",
            s->set.text, name, name);
    die(EXIT_REFUSED,
        "refused: %s is being drained by %s; wait until that job has finished\n"
        "  to see its progress: cairn job show %s",
        s->set.text, name, name);
}

[[noreturn]] static void die_of_refused_removal(const struct selection *s, const char *reason)
{
    uint64_t slots = count_slots(s);
    const char *if_lost = "";
    refuse_if_draining(s);
    if (slots == 0)
        die(EXIT_REFUSED, "refused: %s", reason);
    if (strcmp(reason, err_text(-ERR_REFUSED)) == 0) /* the leader has given no reason */
        reason = fmt("%.120s still holds data (copies of %s %s)", s->set.text, fmt_count(slots),
                     text_plural(slots, "shard", "shards"));
    if (!has_data_on_live_target(s))
        if_lost = fmt("\n  or, if the %s is permanently lost: cairn %s forget %s --data-loss",
                      strcmp(s->noun, "disk") == 0 ? "disk" : "machine", s->noun, s->set.text);
    die(EXIT_REFUSED, "refused: %s\n  drain it first: cairn %s drain %s%s", reason, s->noun,
        s->set.text, if_lost);
}

static int remove_named(const struct arguments *a, enum naming naming)
{
    char gone[GONE_TEXT_MAX];
    struct err_text why = {""};
    struct selection s = select_named(a, naming);
    unsigned successors = targets_drop_successors(&s.status, &s.set);
    int status = targets_remove(s.client, &s.set, false, &why);
    if (status == -ERR_REFUSED)
        die_of_refused_removal(&s, why.text);
    if (status != 0)
        die(exit_of(status), "%s cannot be removed: %s", s.set.text, why.text);
    bool must_keep = take_out_must_keep(&s.status);
    /* A successor may use the same directory. */
    (void)printf("%s%s\n", gone_text(&s.set, successors, "removed", gone),
                 successors || must_keep ? "" : "; its data directory is no longer needed");
    if (must_keep)
        take_out_say_keep(s.set.text);
    return EXIT_GOOD;
}

static int run_server_remove(const struct arguments *a)
{
    return remove_named(a, NAMES_SERVERS);
}

const struct command command_server_remove = {
    .name = "remove",
    .alias = "rm",
    .run = run_server_remove,
    .usage = "NAME...",
    .summary = "remove drained servers; refused while they hold needed data",
    .examples = "cairn server remove n3\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER},
};

static int run_target_remove(const struct arguments *a)
{
    return remove_named(a, NAMES_TARGETS);
}

const struct command command_target_remove = {
    .name = "remove",
    .alias = "rm",
    .run = run_target_remove,
    .usage = "NAME...",
    .summary = "remove drained disks; refused while they hold needed data",
    .examples = "cairn disk remove n3.2\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER},
};

/* Tells the operator how much would be lost, before the confirmation. */
static void warn_of_loss(const struct selection *s)
{
    struct err_text why = {""};
    uint64_t slots = count_slots(s), last_copies = 0;
    int status = admin_last_copies(s->client, &s->set, &last_copies, &why);
    if (status != 0)
        die(exit_of(status),
            "cannot determine which data would be lost: %s\n  try again, or see: cairn status",
            why.text);
    (void)fprintf(stderr, "%s holds copies of %s %s; shards with no other good copy: %s.\n",
                  s->set.text, fmt_count(slots), text_plural(slots, "shard", "shards"),
                  fmt_count(last_copies));
    if (last_copies > 0)
        (void)fprintf(stderr,
                      "DATA THAT IS STORED ONLY THERE WILL BE PERMANENTLY LOST. Older copies are "
                      "used where they exist; reading the rest fails with an I/O error.\n");
    if (s->status.shards_unavailable)
        (void)fprintf(stderr,
                      "%u %s good copies only on servers that are down. Start one of these servers "
                      "first, or make sure that one of them will come back.\n",
                      s->status.shards_unavailable,
                      text_plural(s->status.shards_unavailable, "shard has", "shards have"));
    else if (last_copies == 0)
        (void)fprintf(
            stderr,
            "As far as the cluster knows, other servers have copies of all of this data.\n");
    (void)fprintf(stderr, "A disk that has been forgotten must never rejoin this cluster.\n");
}

/* Refuses to forget a server that is up. Names a dead disk of it, which can be forgotten alone. */
static void refuse_if_up(const struct selection *s)
{
    char name[TARGET_NAME_MAX];
    const char *only_disk = "";
    struct rec_target_status t;
    if (!has_data_on_live_target(s))
        return;
    for (unsigned i = 0; i < s->set.count; i++)
        if (target_find(&s->status, s->set.refs[i].target, &t) && t.state != TARGET_UP)
            only_disk = fmt("\n  to forget only its failed disk: cairn disk forget %s --data-loss",
                            target_name(&s->status, t.target, name));
    die(EXIT_REFUSED,
        "refused: %s is up, so you can drain it without losing data\n  try: cairn %s drain %s%s",
        s->set.text, s->noun, s->set.text, only_disk);
}

static int forget_named(const struct arguments *a, enum naming naming)
{
    char gone[GONE_TEXT_MAX];
    struct err_text why = {""};
    const char *noun = naming == NAMES_TARGETS ? "disk" : "server";
    if (!option_given(a, "data-loss"))
        die(EXIT_USAGE,
            "forgetting a %s that was not drained loses all data that is stored only there\n"
            "  to keep the data: cairn %s drain %s\n"
            "  or, if it is permanently lost: cairn %s forget %s --data-loss",
            noun, noun, a->words[0], noun, a->words[0]);
    struct selection s = select_named(a, naming);
    unsigned successors = targets_drop_successors(&s.status, &s.set);
    refuse_if_up(&s);
    warn_of_loss(&s);
    confirm_harm(consent_of(a), fmt("%s would be forgotten permanently.", s.set.text));
    int status = targets_remove(s.client, &s.set, true, &why);
    if (status != 0)
        die(exit_of(status), "%s cannot be forgotten: %s", s.set.text, why.text);
    (void)printf("%s; data that has other copies is rebuilt automatically\n",
                 gone_text(&s.set, successors, "forgotten", gone));
    return EXIT_GOOD;
}

static int run_server_forget(const struct arguments *a)
{
    return forget_named(a, NAMES_SERVERS);
}

const struct command command_server_forget = {
    .name = "forget",
    .run = run_server_forget,
    .usage = "NAME... --data-loss [--yes]",
    .summary = "permanently abandon a failed server; data stored only there is lost",
    .harm = "lose data",
    .examples = "cairn server forget n4 --data-loss\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DATA_LOSS_OPTIONS("required: accept that data may be lost")},
};

static int run_target_forget(const struct arguments *a)
{
    return forget_named(a, NAMES_TARGETS);
}

const struct command command_target_forget = {
    .name = "forget",
    .run = run_target_forget,
    .usage = "NAME... --data-loss [--yes]",
    .summary = "permanently abandon a failed disk; data stored only there is lost",
    .harm = "lose data",
    .examples = "cairn disk forget n3.2 --data-loss\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DATA_LOSS_OPTIONS("required: accept that data may be lost")},
};

/* ---- accept ---- */

/* Says which writes are lost by accepting the targets; NULL if no shard waits for them. */
static const char *accept_harm(const struct selection *s, const struct arguments *a)
{
    struct rec_target_status t;
    uint64_t shards = 0;
    unsigned faults = 0;
    for (unsigned i = 0; i < s->set.count; i++)
        if (target_find(&s->status, s->set.refs[i].target, &t)) {
            shards += t.slots_went_back;
            faults |= t.faults;
        }
    if (!faults)
        die(EXIT_NOTHING, "there is no warning about %s, so there is nothing to accept",
            s->set.text);
    if (shards == 0)
        return NULL;
    if (!option_given(a, "data-loss"))
        die(EXIT_REFUSED,
            "refused: %s was rolled back to an older state, and no other copy of "
            "%s %s has been compared with it\n"
            "  start the other servers, or reinstall the correct disk\n"
            "  or, if both are permanently lost: cairn disk accept %s --data-loss",
            s->set.text, fmt_count(shards), text_plural(shards, "shard", "shards"), s->set.text);
    return fmt("%s %s from the newest available copies. ALL LATER WRITES WILL BE LOST: affected "
               "files return their old contents or an I/O error.",
               fmt_count(shards),
               text_plural(shards, "shard will be served", "shards will be served"));
}

static int run_target_accept(const struct arguments *a)
{
    struct err_text why = {""};
    struct selection s = select_named(a, NAMES_TARGETS);
    const char *harm = accept_harm(&s, a);
    confirm_harm(consent_of(a), harm);
    bool loses_data = harm != NULL;
    int status = admin_do(
        s.client, MESSAGE(target_accept, .targets = target_refs(&s.set), .data_loss = loses_data),
        &why);
    if (status == -ERR_REFUSED)
        die(EXIT_REFUSED,
            "refused: %s is still being compared with the other copies, or is down\n"
            "  try again later; see: cairn health",
            s.set.text);
    if (status != 0)
        die(exit_of(status), "%s cannot be accepted: %s", s.set.text, why.text);
    (void)printf("%s was accepted in its current state\n", s.set.text);
    return EXIT_GOOD;
}

const struct command command_target_accept = {
    .name = "accept",
    .run = run_target_accept,
    .usage = "NAME... [--data-loss [--yes]]",
    .summary = "clear the warning about a disk that was rolled back, lost chunks or corrupts data",
    .harm = "lose recent writes",
    .examples = "cairn disk accept n3.2\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DATA_LOSS_OPTIONS(
        "serve waiting data from the newest available replicas; later writes are lost")},
};
