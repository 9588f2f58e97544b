/* cairn storage set --cold: the rule by which the files of a directory get an erasure code. Before
 * it sets a rule, it says what the code gives on these servers. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/conf.h"
#include "tools/cli/text.h"
#include "tools/cluster/admin.h"
#include "tools/cmd/storage.h"
#include "common/base/banned.h"

#define REBUILD_RATE (100 * 1000 * 1000) /* bytes a second that a hard disk writes, at worst */

/* ---- options ---- */

static int parse_code(const char *text, struct cold_request *request)
{
    if (strcmp(text, "none") == 0)
        return EXIT_GOOD;
    unsigned k = (unsigned)(text[0] - '0'), m = strlen(text) == 3 ? (unsigned)(text[2] - '0') : 0;
    if (m < 1 || m > PARITY_MAX || text[1] != '+' || k < DATA_PARTS_MIN || k > DATA_PARTS_MAX)
        return complain_text(EXIT_USAGE,
                             "%s is no code: give K+M, such as 4+2, or none. K is %d to %d, and M "
                             "1 to %d. 2+2 takes the space of two copies",
                             text, DATA_PARTS_MIN, DATA_PARTS_MAX, PARITY_MAX);
    request->code = layout_of_code(CLASS_DEFAULT, k, m);
    return EXIT_GOOD;
}

int cold_request_parse(const struct arguments *a, struct cold_request *ret_request)
{
    const char *code = option_text(a, "cold"), *disks = option_text(a, "cold-disks");
    const char *after = option_text(a, "after");
    struct cold_request w = {.is_given = code != NULL,
                             .compresses = option_given(a, "compress"),
                             .is_forced = option_given(a, "force")};
    struct err_text why = {""};
    uint8_t disk_class = CLASS_DEFAULT;
    uint64_t after_ms = COLD_AFTER_DEFAULT_S * UINT64_C(1000);
    if (!code && (disks || after || w.compresses || w.is_forced))
        return complain_text(EXIT_USAGE,
                             "--cold-disks, --after, --compress and --force need --cold");
    if (disks && !disk_class_parse(disks, &disk_class))
        return complain_text(EXIT_USAGE, "%s is no class of disks: " DISK_CLASS_NAMES, disks);
    if (after && strcmp(after, "0") == 0)
        after_ms = 0;
    else if (after &&
             (conf_parse_time(after, &after_ms, &why) != 0 || after_ms / 1000 > UINT32_MAX))
        return complain_text(EXIT_USAGE, "--after: %s", why.text[0] ? why.text : "too long");
    w.disks = (uint8_t)(disks ? 1 + disk_class : 0);
    w.after_s = (uint32_t)(after_ms / 1000);
    int exit_code = code ? parse_code(code, &w) : EXIT_GOOD;
    *ret_request = w;
    return exit_code;
}

/* ---- what the code gives ---- */

static void tell_plan(uint8_t layout, unsigned copies, const struct msg_code_plan_r *p)
{
    char with[TEXT_SIZE], without[TEXT_SIZE], disk[TEXT_SIZE], time[TEXT_SIZE], servers[64];
    unsigned m = layout_parity(layout);
    (void)snprintf(servers, sizeof servers,
                   p->survives_server ? "or of 1 of your %u servers"
                                      : "but NOT of a server (of %u)",
                   p->servers);
    text_print_line(stdout, "%s survives the loss of any %u %s, %s.", layout_text(layout).text, m,
                    text_plural(m, "disk", "disks"), servers);
    text_print_line(stdout, "Usable capacity: %s (%s with %u %s).", text_bytes(p->capacity, with),
                    text_bytes(p->replica_capacity, without), copies,
                    text_plural(copies, "replica", "replicas"));
    text_print_line(stdout,
                    "Rebuilding a full disk of %s reads %u times that, and takes about %s if it "
                    "writes 100 MB/s.",
                    text_bytes(p->largest_disk_bytes, disk), layout_needed(layout),
                    text_duration(p->largest_disk_bytes / (REBUILD_RATE / 1000), time));
    if (p->better_layout != 0)
        text_print_line(stdout, "Better on these servers: %s survives one, and holds %s.",
                        layout_text(p->better_layout).text, text_bytes(p->better_capacity, with));
}

/* NULL if the code has none on these servers. */
static const char *flaw_of(uint8_t layout, unsigned copies, const struct msg_code_plan_r *p)
{
    if (p->capacity < p->replica_capacity - p->replica_capacity / 100)
        return "holds less than the replicas do";
    if (!p->survives_server)
        return "does not survive the loss of a server";
    return layout_is_less_safe(layout, copies)
               ? "survives the loss of fewer disks than the replicas do"
               : NULL;
}

static int check_code(struct blocking_client *b, const char *path, uint8_t layout, unsigned copies,
                      bool is_forced)
{
    struct bytes out = {0};
    struct err_text why = {""};
    struct msg_code_plan_r plan;
    int status = admin_ask(b, MESSAGE(code_plan, .layout = layout, .copies = (uint8_t)copies),
                           MSG_code_plan_r, &out, &why);
    if (status == 0)
        status = decode_code_plan_r(bytes_slice(&out), &plan);
    bytes_release(&out);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s: %s", path, why.text);
    if (layout_is_less_safe(plan.better_layout, copies))
        plan.better_layout = 0;
    if (plan.capacity == 0)
        return complain_text(EXIT_REFUSED, "%s: %s needs %u disks, and %u are up and stay%s%s",
                             path, layout_text(layout).text, layout_copies(layout), plan.disks,
                             plan.better_layout ? "; a code that fits: " : "",
                             plan.better_layout ? layout_text(plan.better_layout).text : "");
    tell_plan(layout, copies, &plan);
    (void)fflush(stdout);
    const char *flaw = flaw_of(layout, copies, &plan);
    if (is_forced || !flaw)
        return EXIT_GOOD;
    return complain_text(EXIT_REFUSED,
                         "%s: %s %s; the rule is not set\n  to set it anyway: --force", path,
                         layout_text(layout).text, flaw);
}

/* ---- the rule ---- */

const char *cold_rule_text(const struct msg_cold_rule_r *rule, char ret_text[COLD_RULE_TEXT_SIZE])
{
    char age[TEXT_SIZE];
    if (rule->layout == 0)
        return "none";
    (void)snprintf(ret_text, COLD_RULE_TEXT_SIZE, "%s%s%s%s", layout_text(rule->layout).text,
                   rule->after_s ? " after " : "",
                   rule->after_s ? text_duration(rule->after_s * UINT64_C(1000), age) : "",
                   rule->compresses ? ", compressed" : "");
    return ret_text;
}

int cold_set(struct blocking_client *b, const struct storage_change *c, const char *path,
             const struct wire_attr *attr)
{
    char text[COLD_RULE_TEXT_SIZE];
    const struct cold_request *w = &c->cold;
    uint8_t warm = layout_request_apply(c->request, attr->layout);
    uint8_t layout =
        w->code ? layout_of(w->disks ? w->disks - 1u : layout_class(warm), w->code) : 0;
    struct msg_job_start start = {.goal = GOAL_COOL,
                                  .recursive = 1,
                                  .force = w->is_forced,
                                  .cold_layout = layout,
                                  .compresses = w->compresses,
                                  .after_s = w->after_s};
    uint32_t job = 0;
    if (!S_ISDIR(attr->mode))
        return complain_text(EXIT_USAGE, "%s: only a directory can have a cold rule", path);
    int code = layout ? check_code(b, path, layout, layout_copies(warm), w->is_forced) : EXIT_GOOD;
    if (code == EXIT_GOOD)
        code = storage_start_job(b, c, path, attr, &start, &job);
    if (code != EXIT_GOOD)
        return code;
    struct msg_cold_rule_r rule = {
        .layout = layout, .compresses = w->compresses, .after_s = w->after_s};
    text_print_line(stdout, "%s: cold rule %s%s", path, cold_rule_text(&rule, text),
                    layout ? "; applied now and daily, to what is not cold yet"
                           : "; what is cold stays so, until: cairn storage warm");
    return layout ? storage_await_job(b, c, path, job, GOAL_COOL) : EXIT_GOOD;
}
