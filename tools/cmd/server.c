/* cairn server maintenance, activate, remove, forget; target remove, forget, accept: what an
 * operator wants of chunkservers and their disks. */
#include <stdio.h>
#include <string.h>

#include "common/base/conf.h"
#include "tools/cli/confirm.h"
#include "admin/requests/admin.h"
#include "admin/requests/maintenance.h"
#include "tools/cmd/commands.h"
#include "admin/report/job_text.h"
#include "admin/report/server_text.h"

enum { MAINTENANCE_MS = 30 * 60 * 1000 };

struct order {
    struct blocking_client *client;
    struct bytes bytes;
    struct msg_status_r status;
    struct target_set set;
    const char *noun; /* "server" or "disk", as the command is */
};

static void order_release(struct order *o)
{
    bytes_release(&o->bytes);
    (void)blocking_stop(o->client);
}

enum naming { NAMES_SERVERS, NAMES_TARGETS, NAMES_MACHINES };

/* Connects, and finds what the words mean. After EXIT_GOOD the caller releases the order. */
static int order_begin(const struct arguments *a, enum naming naming, struct order *ret_order)
{
    char cluster[CLUSTER_TEXT_MAX];
    bool exact = naming == NAMES_TARGETS;
    struct order o = {.noun = exact ? "disk" : "server"};
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &o.client);
    if (code != EXIT_GOOD)
        return code;
    int status = status_fetch(o.client, &o.bytes, &o.status, &why);
    if (status != 0) {
        code = complain(status, "cannot get the cluster status (%s)", why.text);
    } else {
        status = naming == NAMES_MACHINES
                     ? machines_choose(&o.status, a->words, a->word_count, &o.set, &why)
                     : targets_choose(&o.status, a->words, a->word_count, exact, &o.set, &why);
        if (status != 0)
            code = complain_text((enum exit_code)exit_of(status), "%s\n  try: cairn %s ls",
                                 why.text, o.noun);
    }
    if (code == EXIT_GOOD)
        *ret_order = o;
    else
        order_release(&o);
    return code;
}

static int activate(const struct order *o, struct err_text *why)
{
    return admin_do(o->client,
                    MESSAGE(target_admin, .targets = target_refs(&o->set), .admin = TARGET_ACTIVE,
                            .node = o->set.metas[0]),
                    why);
}

/* Prints why the leader refused. If a job drains the targets, it names that job. */
static int admin_refused(const struct order *o, int status, const char *what,
                         const struct err_text *said)
{
    char name[JOB_NAME_MAX];
    struct err_text why = {""};
    struct drain_found drain = {0};
    if (status == -ERR_REFUSED)
        (void)admin_drain_of(o->client, &o->status, &o->set, DRAIN_ANY, &drain, &why);
    if (drain.job)
        return complain_text(EXIT_REFUSED,
                             "refused: %s is being drained by %s\n"
                             "  cancel the drain first: cairn job cancel %s     (no data is lost)",
                             o->set.text, job_name(JOB_DRAIN, drain.job, name), name);
    return complain_text((enum exit_code)exit_of(status), "%s cannot %s: %s", o->set.text, what,
                         said->text);
}

/* ---- maintenance, activate ---- */

static int read_for(const struct arguments *a, uint64_t *ret_ms)
{
    const char *text = option_text(a, "for");
    struct err_text why = {""};
    *ret_ms = MAINTENANCE_MS;
    if (!text)
        return EXIT_GOOD;
    if (option_given(a, "end"))
        return complain_text(EXIT_USAGE, "--for and --end cannot be combined");
    if (strcmp(text, "0") == 0) {
        *ret_ms = 0;
        return EXIT_GOOD;
    }
    if (conf_parse_time(text, ret_ms, &why) != 0 || *ret_ms == 0)
        return complain_text(EXIT_USAGE,
                             "--for: %s\n"
                             "  try: --for 30m, or --for 0 to stay in maintenance until --end",
                             why.text[0] ? why.text : "the duration is zero");
    return EXIT_GOOD;
}

static unsigned count_in(const struct order *o, enum target_admin admin)
{
    struct rec_target_status t;
    unsigned count = 0;
    for (unsigned i = 0; i < o->set.count; i++)
        count += target_find(&o->status, o->set.refs[i].target, &t) && t.admin == admin;
    return count;
}

/* `admins`: a bit for each enum target_admin. */
static struct target_set only_in(const struct order *o, unsigned admins)
{
    struct target_set set = o->set;
    struct rec_target_status t;
    set.count = 0;
    for (unsigned i = 0; i < o->set.count; i++)
        if (target_find(&o->status, o->set.refs[i].target, &t) && t.admin <= TARGET_MAINTENANCE &&
            (admins >> t.admin & 1))
            set.refs[set.count++] = o->set.refs[i];
    return set;
}

/* It waits first: a server that is still away at the end counts as dead. */
static int end_maintenance(struct order *o, bool waits)
{
    struct err_text why = {""};
    int status = waits ? maintenance_await_return(o->client, &o->set, &why) : 0;
    if (status != 0)
        return complain(status, "cannot get the cluster status (%s)", why.text);
    unsigned draining = count_in(o, TARGET_DRAINING);
    o->set = only_in(o, 1u << TARGET_MAINTENANCE);
    if (o->set.count + o->set.meta_count == 0)
        return complain_text(waits ? EXIT_GOOD : EXIT_NOTHING,
                             "%s is not in maintenance, so there is nothing to end\n"
                             "  try: cairn server ls",
                             o->set.text);
    status = activate(o, &why);
    if (status != 0)
        return admin_refused(o, status, "leave maintenance", &why);
    (void)printf("%s is active again%s\n", o->set.text,
                 draining ? ", except for the disks that are being drained" : "");
    return EXIT_GOOD;
}

/* A loop over all servers must get past one that is drained whole. */
static int pass_drained(struct order *o, bool waits)
{
    struct err_text why = {""};
    int status = waits ? maintenance_await_drained(o->client, &o->set, &why)
                       : err_set(ERR_REFUSED, &why,
                                 "a drained server needs no maintenance mode; --wait returns when "
                                 "you can restart it");
    if (status != 0)
        return admin_refused(o, status, "enter maintenance", &why);
    (void)printf("%s is drained, so you can restart it without maintenance mode\n", o->set.text);
    return EXIT_GOOD;
}

static int begin_maintenance(struct order *o, const struct arguments *a, uint64_t for_ms)
{
    struct err_text why = {""};
    char text[TEXT_SIZE];
    if (targets_drop_predecessors(&o->status, &o->set) > 0)
        (void)printf("A failed disk that previously had this name is excluded, so its data is "
                     "still rebuilt.\n");
    if (o->set.count > 0 && count_in(o, TARGET_DRAINING) == o->set.count)
        return pass_drained(o, option_given(a, "wait"));
    if (targets_have_drained_server(&o->status, &o->set))
        return admin_refused(
            o, -ERR_REFUSED, "enter maintenance",
            &(struct err_text){
                "one of these servers is fully drained; specify that server separately"});
    /* A drained disk keeps its state, or it would be filled again. The leader counts it as away
     * with the other disks of its server. */
    o->set = only_in(o, 1u << TARGET_ACTIVE | 1u << TARGET_MAINTENANCE);
    struct maintenance_order order = {.set = &o->set,
                                      .for_ms = for_ms,
                                      .force = option_given(a, "force"),
                                      .waits = option_given(a, "wait")};
    int status = maintenance_begin(o->client, &order, &why);
    if (status == -ERR_LOCKED || status == -ERR_REFUSED)
        return complain_text(
            EXIT_REFUSED, "refused: %s must stay up: %s\n%s%s  to accept the outage: --force",
            o->set.text, why.text,
            status == -ERR_LOCKED ? "  to wait until it is safe: --wait\n"
            : o->status.trash_names > 0 && strstr(why.text, "replicas") ? "  " TRASH_KEEPS_REPLICAS
                                                                          "\n"
                                                                        : "",
            status == -ERR_REFUSED && o->status.snapshot_count > 0 && strstr(why.text, "replicas")
                ? "  " SNAPSHOTS_KEEP_REPLICAS "\n"
                : "");
    if (status != 0)
        return admin_refused(o, status, "enter maintenance", &why);
    (void)printf("%s is in maintenance%s%s: %s\n"
                 "To end maintenance: cairn server maintenance %s --end\n",
                 o->set.text, for_ms ? " for " : "", for_ms ? text_duration(for_ms, text) : "",
                 o->set.count ? "its data is not rebuilt on other servers during this time"
                              : "the other metaservers keep the quorum",
                 o->set.text);
    return EXIT_GOOD;
}

#define DATA_LOSS_OPTIONS(loss)                                        \
    OPTION_CLUSTER, {"data-loss", 0, OPTION_SWITCH, NULL, (loss)},     \
    {                                                                  \
        "yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation" \
    }

static int run_server_maintenance(const struct arguments *a)
{
    struct order o;
    uint64_t for_ms;
    int code = read_for(a, &for_ms);
    if (code == EXIT_GOOD)
        code = order_begin(a, NAMES_MACHINES, &o);
    if (code != EXIT_GOOD)
        return code;
    if (o.set.meta_count > 0 && a->word_count > 1)
        code = complain_text(EXIT_USAGE,
                             "specify a metadata-only machine separately from other servers");
    else
        code = option_given(a, "end") ? end_maintenance(&o, option_given(a, "wait"))
                                      : begin_maintenance(&o, a, for_ms);
    order_release(&o);
    return code;
}

const struct command command_server_maintenance = {
    .name = "maintenance",
    .run = run_server_maintenance,
    .usage = "NAME... [--for 30m] [--wait | --force] | --end [--wait]",
    .summary = "allow planned downtime of servers without rebuilding their replicas",
    .examples = "cairn server maintenance n4 --for 30m --wait\n"
                "cairn server maintenance n4 --end --wait\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER,
                {"for", 0, OPTION_VALUE, "TIME", "duration (default 30m; 0 = until --end)"},
                {"end", 0, OPTION_SWITCH, NULL, "end the maintenance"},
                {"wait", 0, OPTION_SWITCH, NULL,
                 "wait until stopping is safe; with --end: until the server is back in sync"},
                {"force", 0, OPTION_SWITCH, NULL,
                 "proceed even if files or the whole cluster become unavailable"}},
};

static int run_server_activate(const struct arguments *a)
{
    struct order o;
    struct err_text why = {""};
    int code = order_begin(a, NAMES_SERVERS, &o);
    if (code != EXIT_GOOD)
        return code;
    int status = activate(&o, &why);
    if (status == 0)
        (void)printf("%s is active and can store data again\n", o.set.text);
    else
        code = admin_refused(&o, status, "be activated", &why);
    order_release(&o);
    return code;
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

/* How many shards need them, as the leader counts. */
static uint64_t slots_of(const struct order *o)
{
    uint64_t slots = 0;
    struct rec_target_status t;
    for (unsigned i = 0; i < o->set.count; i++)
        if (target_find(&o->status, o->set.refs[i].target, &t))
            slots += t.slots;
    return slots;
}

static bool any_is_up(const struct order *o)
{
    struct rec_target_status t;
    for (unsigned i = 0; i < o->set.count; i++)
        if (target_find(&o->status, o->set.refs[i].target, &t) && t.state == TARGET_UP &&
            t.slots > 0)
            return true;
    return false;
}

static const char *gone_thing(const struct order *o)
{
    return strcmp(o->noun, "disk") == 0 ? "disk" : "machine";
}

/* Refuses a removal during a drain. It advises only to let that job finish. */
static int remove_too_early(const struct order *o, const struct drain_found *drain)
{
    char name[JOB_NAME_MAX];
    (void)job_name(JOB_DRAIN, drain->job, name);
    if (drain->is_paused)
        return complain_text(EXIT_REFUSED,
                             "refused: %s is being drained by %s, which is paused\n"
                             "  resume the drain first: cairn job resume %s",
                             o->set.text, name, name);
    return complain_text(EXIT_REFUSED,
                         "refused: %s is being drained by %s; wait until that job has finished\n"
                         "  to see its progress: cairn job show %s",
                         o->set.text, name, name);
}

static int remove_refused(const struct order *o, const struct err_text *said)
{
    char count[TEXT_SIZE], holds[sizeof said->text], forget[2 * TARGETS_TEXT_MAX] = "";
    struct err_text why = {""};
    struct drain_found drain = {0};
    bool is_told = strcmp(said->text, err_text(-ERR_REFUSED)) != 0;
    (void)admin_drain_of(o->client, &o->status, &o->set, DRAIN_ANY, &drain, &why);
    if (drain.job)
        return remove_too_early(o, &drain);
    if (slots_of(o) == 0)
        return complain_text(EXIT_REFUSED, "refused: %s", said->text);
    (void)snprintf(holds, sizeof holds, "%.120s still holds data (copies of %s %s)", o->set.text,
                   text_count(slots_of(o), count), text_plural(slots_of(o), "shard", "shards"));
    if (!any_is_up(o))
        (void)snprintf(forget, sizeof forget,
                       "\n"
                       "  or, if the %s is permanently lost: cairn %s forget %s --data-loss",
                       gone_thing(o), o->noun, o->set.text);
    return complain_text(EXIT_REFUSED,
                         "refused: %s\n"
                         "  drain it first: cairn %s drain %s%s",
                         is_told ? said->text : holds, o->noun, o->set.text, forget);
}

static int remove_them(const struct arguments *a, bool exact)
{
    struct order o;
    struct err_text why = {""};
    int code = order_begin(a, exact ? NAMES_TARGETS : NAMES_SERVERS, &o);
    if (code != EXIT_GOOD)
        return code;
    char gone[GONE_TEXT_MAX];
    unsigned successors = targets_drop_successors(&o.status, &o.set);
    int status = targets_remove(o.client, &o.set, false, &why);
    if (status == 0) /* a successor may use the same directory */
        (void)printf("%s%s\n", gone_text(&o.set, successors, "removed", gone),
                     successors ? "" : "; its data directory is no longer needed");
    else if (status == -ERR_REFUSED)
        code = remove_refused(&o, &why);
    else
        code = complain_text((enum exit_code)exit_of(status), "%s cannot be removed: %s",
                             o.set.text, why.text);
    order_release(&o);
    return code;
}

static int run_server_remove(const struct arguments *a)
{
    return remove_them(a, false);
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
    return remove_them(a, true);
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
static int warn_of_loss(const struct order *o)
{
    char slots[TEXT_SIZE], last[TEXT_SIZE];
    struct err_text why = {""};
    uint64_t shards = 0;
    int status = admin_last_copies(o->client, &o->set, &shards, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status),
                             "cannot determine which data would be lost: %s\n"
                             "  try again, or see: cairn status",
                             why.text);
    (void)fprintf(stderr, "%s holds copies of %s %s; shards with no other good copy: %s.\n",
                  o->set.text, text_count(slots_of(o), slots),
                  text_plural(slots_of(o), "shard", "shards"), text_count(shards, last));
    if (shards)
        (void)fprintf(stderr,
                      "DATA THAT IS STORED ONLY THERE WILL BE PERMANENTLY LOST. Older copies are "
                      "used where they exist; reading the rest fails with an I/O error.\n");
    if (o->status.shards_unavailable)
        (void)fprintf(stderr,
                      "%u %s good copies only on servers that are down. Start one of these servers "
                      "first, or make sure that one of them will come back.\n",
                      o->status.shards_unavailable,
                      text_plural(o->status.shards_unavailable, "shard has", "shards have"));
    else if (!shards)
        (void)fprintf(
            stderr,
            "As far as the cluster knows, other servers have copies of all of this data.\n");
    (void)fprintf(stderr, "A disk that has been forgotten must never rejoin this cluster.\n");
    return EXIT_GOOD;
}

/* Refuses to forget a server that is up. Names a dead disk of it, which can be forgotten alone. */
static int forget_refused(const struct order *o)
{
    char name[TARGET_NAME_MAX], dead[2 * TARGET_NAME_MAX] = "";
    struct rec_target_status t;
    for (unsigned i = 0; i < o->set.count; i++)
        if (target_find(&o->status, o->set.refs[i].target, &t) && t.state != TARGET_UP)
            (void)snprintf(dead, sizeof dead,
                           "\n"
                           "  to forget only its failed disk: cairn disk forget %s --data-loss",
                           target_name(&o->status, t.target, name));
    return complain_text(EXIT_REFUSED,
                         "refused: %s is up, so you can drain it without losing data\n"
                         "  try: cairn %s drain %s%s",
                         o->set.text, o->noun, o->set.text, dead);
}

static int forget_them(const struct arguments *a, bool exact)
{
    struct order o;
    struct err_text why = {""};
    const char *noun = exact ? "disk" : "server";
    if (!option_given(a, "data-loss"))
        return complain_text(
            EXIT_USAGE,
            "forgetting a %s that was not drained loses all data that is stored only there\n"
            "  to keep the data: cairn %s drain %s\n"
            "  or, if it is permanently lost: cairn %s forget %s --data-loss",
            noun, noun, a->words[0], noun, a->words[0]);
    int code = order_begin(a, exact ? NAMES_TARGETS : NAMES_SERVERS, &o);
    if (code != EXIT_GOOD)
        return code;
    char gone[GONE_TEXT_MAX];
    unsigned successors = targets_drop_successors(&o.status, &o.set);
    if (any_is_up(&o))
        code = forget_refused(&o);
    if (code == EXIT_GOOD)
        code = warn_of_loss(&o);
    if (code == EXIT_GOOD)
        code = confirm_or_refuse(option_given(a, "yes"), "Forget it permanently?");
    if (code == EXIT_GOOD) {
        int status = targets_remove(o.client, &o.set, true, &why);
        if (status == 0)
            (void)printf("%s; data that has other copies is rebuilt automatically\n",
                         gone_text(&o.set, successors, "forgotten", gone));
        else
            code = complain_text((enum exit_code)exit_of(status), "%s cannot be forgotten: %s",
                                 o.set.text, why.text);
    }
    order_release(&o);
    return code;
}

static int run_server_forget(const struct arguments *a)
{
    return forget_them(a, false);
}

const struct command command_server_forget = {
    .name = "forget",
    .run = run_server_forget,
    .usage = "NAME... --data-loss [--yes]",
    .summary = "permanently abandon a failed server; data stored only there is lost",
    .examples = "cairn server forget n4 --data-loss\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DATA_LOSS_OPTIONS("required: accept that data may be lost")},
};

static int run_target_forget(const struct arguments *a)
{
    return forget_them(a, true);
}

const struct command command_target_forget = {
    .name = "forget",
    .run = run_target_forget,
    .usage = "NAME... --data-loss [--yes]",
    .summary = "permanently abandon a failed disk; data stored only there is lost",
    .examples = "cairn disk forget n3.2 --data-loss\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DATA_LOSS_OPTIONS("required: accept that data may be lost")},
};

/* ---- accept ---- */

/* EXIT_GOOD: nothing waits for them, or the operator has agreed to the loss. */
static int agree_to_accept(const struct order *o, const struct arguments *a, bool *ret_loses)
{
    struct rec_target_status t;
    char count[TEXT_SIZE];
    uint64_t shards = 0;
    unsigned faults = 0;
    for (unsigned i = 0; i < o->set.count; i++)
        if (target_find(&o->status, o->set.refs[i].target, &t)) {
            shards += t.slots_went_back;
            faults |= t.faults;
        }
    *ret_loses = shards > 0;
    if (!faults)
        return complain_text(EXIT_NOTHING,
                             "there is no warning about %s, so there is nothing to accept",
                             o->set.text);
    if (shards == 0)
        return EXIT_GOOD;
    if (!option_given(a, "data-loss"))
        return complain_text(EXIT_REFUSED,
                             "refused: %s was rolled back to an older state, and no other copy of "
                             "%s %s has been compared with it\n"
                             "  start the other servers, or reinstall the correct disk\n"
                             "  or, if both are permanently lost: cairn disk accept %s --data-loss",
                             o->set.text, text_count(shards, count),
                             text_plural(shards, "shard", "shards"), o->set.text);
    (void)fprintf(stderr,
                  "%s %s from the newest available copies. ALL LATER WRITES WILL BE LOST: affected "
                  "files return their old contents or an I/O error.\n",
                  text_count(shards, count),
                  text_plural(shards, "shard will be served", "shards will be served"));
    return confirm_or_refuse(option_given(a, "yes"), "Accept this data loss?");
}

static int run_target_accept(const struct arguments *a)
{
    struct order o;
    struct err_text why = {""};
    bool loses;
    int code = order_begin(a, NAMES_TARGETS, &o);
    if (code != EXIT_GOOD)
        return code;
    code = agree_to_accept(&o, a, &loses);
    if (code == EXIT_GOOD) {
        int status = admin_do(
            o.client, MESSAGE(target_accept, .targets = target_refs(&o.set), .data_loss = loses),
            &why);
        if (status == 0)
            (void)printf("%s was accepted in its current state\n", o.set.text);
        else if (status == -ERR_REFUSED)
            code = complain_text(EXIT_REFUSED,
                                 "refused: %s is still being compared with the other copies, or is "
                                 "down\n  try again later; see: cairn health",
                                 o.set.text);
        else
            code = complain_text((enum exit_code)exit_of(status), "%s cannot be accepted: %s",
                                 o.set.text, why.text);
    }
    order_release(&o);
    return code;
}

const struct command command_target_accept = {
    .name = "accept",
    .run = run_target_accept,
    .usage = "NAME... [--data-loss [--yes]]",
    .summary = "clear the warning about a disk that was rolled back, lost chunks or corrupts data",
    .examples = "cairn disk accept n3.2\n",
    .words_min = 1,
    .words_max = 64,
    .options = {DATA_LOSS_OPTIONS(
        "serve waiting data from the newest available replicas; later writes are lost")},
};
