/* cairn storage set --cold: the rule by which the files of a directory get an erasure code. Before
 * it sets a rule, it says what the code gives on these servers. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/conf.h"
#include "common/base/level.h"
#include "common/base/tolerance.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "tools/cmd/storage.h"
#include "common/base/banned.h"

#define REBUILD_RATE (100 * 1000 * 1000) /* bytes a second that a hard disk writes, at worst */

/* ---- options ---- */

static int parse_code(const char *text, struct cold_request *request)
{
    request->names_code = strcmp(text, "inherit") == 0 ? CODE_INHERIT : CODE_NAMED;
    if (strcmp(text, "none") == 0 || request->names_code == CODE_INHERIT)
        return EXIT_GOOD;
    unsigned k = (unsigned)(text[0] - '0'), m = strlen(text) == 3 ? (unsigned)(text[2] - '0') : 0;
    if (m < 1 || m > PARITY_MAX || text[1] != '+' || k < DATA_PARTS_MIN || k > DATA_PARTS_MAX)
        return complain_text(EXIT_USAGE,
                             "%s is not an erasure code: give K+M (such as 4+2), none or inherit. "
                             "K is %d to %d, and M is 1 to %d",
                             text, DATA_PARTS_MIN, DATA_PARTS_MAX, PARITY_MAX);
    request->code = layout_of_code(CLASS_DEFAULT, k, m);
    return EXIT_GOOD;
}

int cold_request_parse(const struct arguments *a, struct cold_request *ret_request)
{
    const char *code = option_text(a, "cold"), *disks = option_text(a, "cold-disks");
    const char *after = option_text(a, "after");
    bool decompresses = option_given(a, "no-compress");
    struct cold_request w = {.names_after = after != NULL,
                             .compresses = option_given(a, "compress"),
                             .is_forced = option_given(a, "force")};
    struct err_text why = {""};
    uint8_t disk_class = CLASS_DEFAULT;
    uint64_t after_ms = 0;
    w.names_compression = w.compresses || decompresses;
    w.is_given = code || disks || after || w.names_compression;
    if (w.compresses && decompresses)
        return complain_text(EXIT_USAGE, "give either --compress or --no-compress");
    if (disks && !disk_class_parse(disks, &disk_class))
        return complain_text(EXIT_USAGE,
                             "%s is not a disk class; the classes are " DISK_CLASS_NAMES, disks);
    if (after && strcmp(after, "0") == 0)
        after_ms = 0;
    else if (after &&
             (conf_parse_time(after, &after_ms, &why) != 0 || after_ms / 1000 > UINT32_MAX))
        return complain_text(EXIT_USAGE, "--after: %s", why.text[0] ? why.text : "too long");
    w.disks = (uint8_t)(disks ? 1 + disk_class : 0);
    w.after_s = (uint32_t)(after_ms / 1000);
    int exit_code = code ? parse_code(code, &w) : EXIT_GOOD;
    *ret_request = w;
    if (exit_code == EXIT_GOOD && code && w.code == 0 && (disks || after || w.names_compression))
        return complain_text(
            EXIT_USAGE, "--cold-disks, --after and --compress need an erasure code, not %s", code);
    return exit_code;
}

/* ---- what the code gives ---- */

static void tell_tolerance(uint8_t layout, const struct msg_code_plan_r *p)
{
    const unsigned counts[DOMAIN_KINDS] = {p->disks, p->servers, p->racks, p->zones};
    struct tolerance its = tolerance_unpack(p->tolerance);
    char more[DOMAIN_KINDS][48] = {""};
    bool is_first_lack = true;
    for (enum domain_kind kind = DOMAIN_SERVER; kind < DOMAIN_KINDS; kind++) {
        if (!domain_kind_matters(kind, p->racks, p->zones))
            continue;
        if (its.of[kind] > 0)
            (void)snprintf(more[kind], sizeof more[kind], ", or of %d of your %u %ss", its.of[kind],
                           counts[kind], domain_kind_name(kind));
        else
            (void)snprintf(more[kind], sizeof more[kind], ", %s of a %s (of %u)",
                           is_first_lack ? "but NOT" : "nor", domain_kind_name(kind), counts[kind]);
        is_first_lack = is_first_lack && its.of[kind] > 0;
    }
    text_print_line(stdout, "%s survives the loss of any %s%s%s%s.", layout_text(layout).text,
                    domain_count_text(DOMAIN_DISK, its.of[DOMAIN_DISK]).text, more[DOMAIN_SERVER],
                    more[DOMAIN_RACK], more[DOMAIN_ZONE]);
}

static void tell_plan(uint8_t layout, unsigned copies, const struct msg_code_plan_r *p)
{
    char with[TEXT_SIZE], without[TEXT_SIZE], disk[TEXT_SIZE], time[TEXT_SIZE];
    tell_tolerance(layout, p);
    text_print_line(stdout, "Usable capacity: %s (%s with %u %s).", text_bytes(p->capacity, with),
                    text_bytes(p->replica_capacity, without), copies,
                    text_plural(copies, "replica", "replicas"));
    text_print_line(stdout,
                    "Rebuilding a full disk of %s reads %u times that, and takes about %s if it "
                    "writes 100 MB/s.",
                    text_bytes(p->largest_disk_bytes, disk), layout_needed(layout),
                    text_duration(p->largest_disk_bytes / (REBUILD_RATE / 1000), time));
    if (p->better_layout != 0)
        text_print_line(stdout, "Better on these servers: %s is durable enough, and holds %s.",
                        layout_text(p->better_layout).text, text_bytes(p->better_capacity, with));
}

enum { FLAW_SIZE = 160 };

/* False if the code survives all that `other` does. */
static bool find_shortfall(const struct msg_code_plan_r *p, uint32_t other, const char *whose,
                           char ret_text[FLAW_SIZE])
{
    struct tolerance its = tolerance_unpack(p->tolerance), theirs = tolerance_unpack(other);
    enum domain_kind kind = tolerance_shortfall(its, theirs);
    if (kind == DOMAIN_KINDS)
        return false;
    if (kind == DOMAIN_RACK && p->racks == p->zones && its.of[DOMAIN_ZONE] < theirs.of[DOMAIN_ZONE])
        kind = DOMAIN_ZONE;
    (void)snprintf(ret_text, FLAW_SIZE, "survives the loss of fewer %ss than %s (%d instead of %d)",
                   domain_kind_name(kind), whose, its.of[kind], theirs.of[kind]);
    return true;
}

/* NULL if the code has none on these servers. */
static const char *flaw_of(const struct msg_code_plan_r *p, bool is_new, char ret_text[FLAW_SIZE])
{
    if (is_new && p->capacity < p->replica_capacity - p->replica_capacity / 100)
        return "holds less than the replicas do";
    if (!p->survives_server)
        return "does not survive the loss of a server";
    return find_shortfall(p, p->replica_tolerance, "the replicas do", ret_text) ||
                   find_shortfall(p, p->present_tolerance, "the present code does", ret_text)
               ? ret_text
               : NULL;
}

/* A leader of release 0.6 says only whether the code survives a server. */
static void complete_plan(const struct msg_code_plan *ask, struct msg_code_plan_r *p)
{
    if (p->tolerance != 0)
        return;
    p->tolerance = tolerance_pack(
        (struct tolerance){{(int8_t)layout_parity(ask->layout), (int8_t)p->survives_server}});
    p->replica_tolerance = tolerance_pack((struct tolerance){{(int8_t)(ask->copies - 1)}});
    if (layout_parity(p->better_layout) + 1 < ask->copies)
        p->better_layout = 0;
}

static int fetch_plan(struct blocking_client *b, const char *path, const struct msg_code_plan *ask,
                      struct msg_code_plan_r *ret_plan)
{
    struct bytes out = {0};
    struct err_text why = {""};
    int status = admin_ask(b, MESSAGE_OF(code_plan, ask), MSG_code_plan_r, &out, &why);
    if (status == 0)
        status = decode_code_plan_r(bytes_slice(&out), ret_plan);
    bytes_release(&out);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s: %s", path, why.text);
    complete_plan(ask, ret_plan);
    return EXIT_GOOD;
}

int cold_check_replicas(struct blocking_client *b, const char *path, uint8_t code, uint8_t layout)
{
    struct msg_code_plan ask = {
        .layout = code, .copies = layout_copies(layout), .warm_layout = layout};
    struct msg_code_plan_r plan = {0};
    int exit_code = fetch_plan(b, path, &ask, &plan);
    struct tolerance its = tolerance_unpack(plan.tolerance),
                     replicas = tolerance_unpack(plan.replica_tolerance);
    enum domain_kind kind = tolerance_shortfall(replicas, its);
    if (exit_code != EXIT_GOOD || kind == DOMAIN_KINDS)
        return exit_code;
    return complain_text(EXIT_REFUSED,
                         "%s: with %s, its files would survive the loss of fewer %ss than with %s "
                         "(%d instead of %d); nothing is changed\n"
                         "  give it more replicas first, or add --force",
                         path, layout_text(layout).text, domain_kind_name(kind),
                         layout_text(code).text, replicas.of[kind], its.of[kind]);
}

static int check_code(struct blocking_client *b, const char *path, const struct msg_code_plan *ask,
                      bool is_forced, bool tells)
{
    struct msg_code_plan_r plan = {0};
    char text[FLAW_SIZE];
    uint8_t layout = ask->layout;
    int code = fetch_plan(b, path, ask, &plan);
    if (code != EXIT_GOOD)
        return code;
    if (plan.capacity == 0)
        return complain_text(EXIT_REFUSED,
                             "%s: %s needs %u disks, but only %u are up and not being drained%s%s",
                             path, layout_text(layout).text, layout_copies(layout), plan.disks,
                             plan.better_layout ? "; a code that fits: " : "",
                             plan.better_layout ? layout_text(plan.better_layout).text : "");
    if (tells)
        tell_plan(layout, ask->copies, &plan);
    (void)fflush(stdout);
    const char *flaw = flaw_of(&plan, layout != ask->present_layout, text);
    if (is_forced || !flaw)
        return EXIT_GOOD;
    return complain_text(EXIT_REFUSED,
                         "%s: %s %s; the rule is not set\n  to set it anyway: --force", path,
                         layout_text(layout).text, flaw);
}

/* ---- the rule ---- */

const char *cold_rule_text(const struct msg_cold_rule_r *rule, char ret_text[COLD_RULE_TEXT_SIZE])
{
    char age[TEXT_SIZE], rate[TEXT_SIZE];
    if (rule->layout == 0)
        return rule->is_forced ? "none, forced" : "none";
    (void)snprintf(ret_text, COLD_RULE_TEXT_SIZE, "%s%s%s%s%s%s%s", layout_text(rule->layout).text,
                   rule->after_s ? " after " : "",
                   rule->after_s ? text_duration(rule->after_s * UINT64_C(1000), age) : "",
                   rule->compresses ? ", compressed" : "", rule->is_forced ? ", forced" : "",
                   rule->rate_max ? ", at most " : "",
                   rule->rate_max ? text_rate(rule->rate_max, 1000, rate) : "");
    return ret_text;
}

/* The rule that results from the options and from `old`, the one that applies now. A --force is
 * about one code on one class, so it does not carry over if either is named again. */
static struct msg_cold_rule_r merge_rule(const struct storage_change *c, struct msg_cold_rule_r old,
                                         uint8_t warm_layout)
{
    const struct cold_request *w = &c->cold;
    struct msg_cold_rule_r rule = old;
    if (old.layout == 0)
        rule = (struct msg_cold_rule_r){.after_s = COLD_AFTER_DEFAULT_S, .rate_max = old.rate_max};
    uint8_t code =
        w->names_code == CODE_UNNAMED ? old.layout & ((1u << LAYOUT_CLASS_SHIFT) - 1) : w->code;
    unsigned disk_class =
        w->disks ? w->disks - 1u : layout_class(old.layout != 0 ? old.layout : warm_layout);
    rule.layout = code != 0 ? layout_of(disk_class, code) : 0;
    rule.after_s = code == 0 ? 0 : w->names_after ? w->after_s : rule.after_s;
    rule.compresses = code != 0 && (w->names_compression ? w->compresses : rule.compresses);
    rule.is_forced = w->is_forced ||
                     (old.is_forced && w->names_code == CODE_UNNAMED && old.layout == rule.layout);
    rule.rate_max = c->names_rate ? c->rate : rule.rate_max;
    return rule;
}

static int check_rule(struct blocking_client *b, const struct storage_change *c, const char *path,
                      const struct wire_attr *attr, bool tells, struct msg_cold_rule_r *ret_rule)
{
    uint8_t warm_layout = layout_request_apply(c->request, attr->layout);
    struct msg_cold_rule_r old = storage_fetch_rule(b, attr->inode),
                           rule = merge_rule(c, old, warm_layout);
    if (!S_ISDIR(attr->mode))
        return complain_text(EXIT_USAGE, "%s: only a directory can have a cold rule", path);
    if (c->cold.names_code == CODE_UNNAMED && rule.layout == 0 &&
        (!old.warms || c->cold.disks || c->cold.names_after || c->cold.names_compression))
        return complain_text(EXIT_USAGE,
                             "%s has no erasure code yet, so these options need --cold K+M", path);
    *ret_rule = rule;
    if (c->cold.names_code == CODE_INHERIT)
        return EXIT_GOOD;
    /* A forced rule need not match the replicas, so the leader does not widen its table. */
    struct msg_code_plan ask = {
        .layout = rule.layout,
        .copies = layout_copies(warm_layout),
        .warm_layout = rule.is_forced ? layout_of(layout_class(warm_layout), 1) : warm_layout,
        .present_layout = old.layout};
    if (rule.layout != 0)
        return check_code(b, path, &ask, rule.is_forced, tells);
    return rule.is_forced ? EXIT_GOOD : storage_check_warming(b, path, attr);
}

int cold_check_rule(struct blocking_client *b, const struct storage_change *c, const char *path,
                    const struct wire_attr *attr)
{
    struct msg_cold_rule_r rule;
    return check_rule(b, c, path, attr, true, &rule);
}

static int await_inherited(struct blocking_client *b, const struct storage_change *c,
                           const char *path, const struct msg_cold_rule_r *rule, uint32_t job)
{
    char text[COLD_RULE_TEXT_SIZE];
    text_print_line(stdout, "%s: its own cold rule is removed; inherited rule: %s", path,
                    cold_rule_text(rule, text));
    if (rule->layout == 0 && !rule->warms)
        return EXIT_GOOD;
    return storage_await_job(b, c, path, job, GOAL_COOL);
}

int cold_set(struct blocking_client *b, const struct storage_change *c, const char *path,
             const struct wire_attr *attr)
{
    char text[COLD_RULE_TEXT_SIZE];
    struct msg_cold_rule_r rule = {0};
    int code = check_rule(b, c, path, attr, false, &rule);
    if (code != EXIT_GOOD)
        return code;
    struct msg_job_start start = {.goal = GOAL_COOL,
                                  .recursive = 1,
                                  .force = rule.is_forced,
                                  .rate_max = rule.rate_max,
                                  .cold_layout = rule.layout,
                                  .compresses = rule.compresses,
                                  .after_s = rule.after_s,
                                  .removes_rule = c->cold.names_code == CODE_INHERIT};
    uint32_t job = 0;
    code = storage_start_job(b, path, attr, &start, &job);
    if (code != EXIT_GOOD)
        return code;
    rule = storage_fetch_rule(b, attr->inode);
    if (start.removes_rule)
        return await_inherited(b, c, path, &rule, job);
    text_print_line(stdout, "%s: cold rule %s; it applies to existing and future files", path,
                    cold_rule_text(&rule, text));
    if (rule.rate_max != start.rate_max || (start.cold_layout == 0 && !rule.warms))
        text_print_line(stderr,
                        "cairn: %s: until cairn upgrade finish, a rule does not keep --bwlimit, "
                        "and none leaves cold files cold; set the rule again afterwards",
                        path);
    code = storage_await_job(b, c, path, job, GOAL_COOL);
    if (code == EXIT_GOOD || code == EXIT_PARTIAL)
        cold_tell_skipped(b, path, attr->inode);
    return code;
}
