/* Prints the *plan* of a drain, as text or JSON (job_text.h). The plan is the leader's list of
 * checks of whether the drain can succeed. A failed check is followed by advice.
 *
 * Each check has two numbers, whose meaning depends on its kind:
 *
 *   check                  need                            have
 *   SPACE                  bytes to move                   free bytes of the other disks
 *   SERVERS, COPIES        replicas, or disks for parts    servers or disks that remain
 *   ZONES, RACKS, HOSTS    failure domains now             failure domains afterwards
 *   FULLEST                permille of the fullest disk    the limit in permille
 *   LAST_COPY              shards without a readable copy  unused */
#include "admin/report/job_text.h"

#include "common/base/tolerance.h"
#include "admin/report/tolerances.h"
#include "admin/text/json.h"
#include "admin/requests/voter_plan.h"

#include "common/base/banned.h"

static const char *const check_names[] = {
    [JOB_CHECK_SPACE] = "space",     [JOB_CHECK_SERVERS] = "servers",
    [JOB_CHECK_COPIES] = "replicas", [JOB_CHECK_ZONES] = "zones",
    [JOB_CHECK_FULLEST] = "fullest", [JOB_CHECK_LAST_COPY] = "last-copy",
    [JOB_CHECK_RACKS] = "racks",     [JOB_CHECK_HOSTS] = "spread",
};

static const char *check_name(uint8_t check)
{
    bool is_known = check >= JOB_CHECK_SPACE && check <= JOB_CHECK_HOSTS;
    return is_known ? check_names[check] : "other";
}

static void print_copies(FILE *out, const struct rec_job_check *c)
{
    unsigned long long need = c->need, have = c->have;
    const char *whose = c->check == JOB_CHECK_COPIES ? "files with" : "new files have";
    if (layout_is_cold(c->layout))
        (void)fprintf(
            out, "cold files with %s need %llu disks, at most %u per server; %llu suitable %s\n",
            layout_text(c->layout).text, need, layout_parity(c->layout), have,
            text_plural(have, "disk remains", "disks remain"));
    else if (c->is_good)
        (void)fprintf(out, "%s %llu %s, %llu %s\n", whose, need,
                      text_plural(need, "replica", "replicas"), have,
                      text_plural(have, "server remains", "servers remain"));
    else
        (void)fprintf(out, "%s %llu %s: the %llu %s cannot hold them\n", whose, need,
                      text_plural(need, "replica", "replicas"), have,
                      text_plural(have, "remaining server", "remaining servers"));
}

static enum domain_kind domain_of(const struct rec_job_check *c)
{
    return c->check == JOB_CHECK_ZONES   ? DOMAIN_ZONE
           : c->check == JOB_CHECK_RACKS ? DOMAIN_RACK
                                         : DOMAIN_SERVER;
}

/* For replicas, the numbers count the domains that have a copy. For cold files, they are 1 + the
 * number of domains that may be lost. */
static void print_tolerance(FILE *out, const struct rec_job_check *c)
{
    int need = (uint8_t)c->need, have = (uint8_t)c->have;
    if (layout_is_cold(c->layout))
        (void)fprintf(out, "cold files with %s survive the loss of %s, afterwards of %d\n",
                      layout_text(c->layout).text, domain_count_text(domain_of(c), need - 1).text,
                      have > 0 ? have - 1 : 0);
    else
        (void)fprintf(out, "copies are %s %s, afterwards %s %d\n",
                      c->check == JOB_CHECK_HOSTS ? "on" : "in",
                      domain_count_text(domain_of(c), need).text,
                      c->check == JOB_CHECK_HOSTS ? "on" : "in", have);
}

static void print_check(FILE *out, const struct msg_status_r *s, const struct rec_job_check *c)
{
    char a[TEXT_SIZE], b[TEXT_SIZE], name[TARGET_NAME_MAX];
    unsigned long long need = c->need, have = c->have;
    switch (c->check) {
    case JOB_CHECK_SPACE:
        (void)fprintf(out,
                      c->is_good ? "needs %s, and the other disks have %s free\n"
                                 : "needs %s, but the other disks have only %s free\n",
                      text_bytes(need, a), text_bytes(have, b));
        return;
    case JOB_CHECK_SERVERS:
    case JOB_CHECK_COPIES:
        print_copies(out, c);
        return;
    case JOB_CHECK_ZONES:
    case JOB_CHECK_RACKS:
    case JOB_CHECK_HOSTS:
        print_tolerance(out, c);
        return;
    case JOB_CHECK_FULLEST:
        (void)fprintf(out, "%s will be %llu.%llu %% full; the limit is %llu.%llu %%\n",
                      c->target ? target_name(s, c->target, name) : "the fullest disk", need / 10,
                      need % 10, have / 10, have % 10);
        return;
    case JOB_CHECK_LAST_COPY:
        if (need == 0)
            (void)fprintf(out, "all data has a readable copy\n");
        else
            (void)fprintf(out,
                          "%llu %s: the only good copy is on a disk to be drained, which is down\n",
                          need, text_plural(need, "shard", "shards"));
        return;
    default:
        (void)fprintf(out, "needs %llu, has %llu\n", need, have);
    }
}

/* Prints the advice for a failed check. */
static void print_fix(FILE *out, const struct msg_status_r *s, const struct rec_job_check *c)
{
    char size[TEXT_SIZE], name[TARGET_NAME_MAX];
    unsigned long long lacking = c->need > c->have ? c->need - c->have : 0;
    (void)fprintf(out, "   fix: ");
    switch (c->check) {
    case JOB_CHECK_SPACE:
        if (c->target)
            (void)fprintf(out, "wait for %s, which is in maintenance, or ",
                          target_name(s, c->target, name));
        (void)fprintf(out, "add a server or delete files: %s more space is needed\n",
                      text_bytes(lacking, size));
        return;
    case JOB_CHECK_SERVERS:
    case JOB_CHECK_COPIES:
        if (layout_is_cold(c->layout))
            (void)fprintf(out, "add a server first, or convert the files back to replicas: cairn "
                               "storage warm PATH\n");
        else
            (void)fprintf(out, "add %llu %s first, or drain fewer servers\n", lacking,
                          text_plural(lacking, "server", "servers"));
        return;
    case JOB_CHECK_ZONES:
    case JOB_CHECK_RACKS:
        (void)fprintf(out,
                      "add a server in the same %s first, or use --accept-degraded to lower the "
                      "fault tolerance\n",
                      domain_kind_name(domain_of(c)));
        return;
    case JOB_CHECK_HOSTS:
        (void)fprintf(out, "add a server first, or use --accept-degraded to lower the fault "
                           "tolerance\n");
        return;
    case JOB_CHECK_FULLEST:
        (void)fprintf(out, "add a server or delete files, or use --accept-degraded, although the "
                           "disk may then fill up before the drain ends\n");
        return;
    case JOB_CHECK_LAST_COPY:
        (void)fprintf(out, "start that server again, because no other server has its data\n");
        return;
    default:
        (void)fprintf(out, "upgrade the cairn program to see what this check means\n");
    }
}

static void print_class(FILE *out, const struct msg_status_r *s, const struct rec_job_check *c)
{
    if (s->classes.count > 0 && c->check != JOB_CHECK_LAST_COPY)
        (void)fprintf(
            out, "        only disks of class %s count%s\n", disk_class_name(c->disk_class),
            layout_is_cold(c->layout)
                ? ""
                : "; or move the files to another class: cairn storage set PATH --disks CLASS -r");
}

/* df counts the trash as free, and `cairn replicas set` does not reach it. A drain does not purge
 * it unasked: the operator may rather add a server. */
static void print_trash(FILE *out, const struct msg_status_r *s, const struct rec_job_check *c)
{
    char size[TEXT_SIZE];
    if (s->trash_bytes > 0 && (c->check == JOB_CHECK_SPACE || c->check == JOB_CHECK_FULLEST))
        (void)fprintf(out,
                      "        the trash uses %s; to free this space: cairn trash purge cairn:/\n",
                      text_bytes(s->trash_bytes, size));
    if (s->trash_names > 0 && c->check == JOB_CHECK_COPIES)
        (void)fprintf(out, "        " TRASH_KEEPS_REPLICAS "\n");
}

static void print_snapshots(FILE *out, const struct msg_status_r *s, const struct rec_job_check *c)
{
    char size[TEXT_SIZE];
    if (s->snapshot_bytes > 0 && (c->check == JOB_CHECK_SPACE || c->check == JOB_CHECK_FULLEST))
        (void)fprintf(out,
                      "        snapshots hold %s; to choose which to remove: cairn snapshot ls\n",
                      text_bytes(s->snapshot_bytes, size));
    if (s->snapshot_count > 0 && c->check == JOB_CHECK_COPIES)
        (void)fprintf(out, "        " SNAPSHOTS_KEEP_REPLICAS "\n");
}

static void print_indexes(FILE *out, const struct msg_status_r *s, const struct rec_job_check *c)
{
    if (c->check == JOB_CHECK_COPIES && tolerances_hold_indexes(s, c->layout))
        (void)fprintf(out, "        the indexes of small cold files have these replicas, too; to "
                           "remove them: cairn storage warm PATH\n");
}

static void print_metas(FILE *out, const struct msg_status_r *s, const struct target_set *set)
{
    char name[TARGET_NAME_MAX];
    struct rec_meta_status m;
    struct rec_target_status t;
    for (struct slice at = s->metas.raw; set->is_whole && rec_meta_status_next(&at, &m);)
        if (targets_find_at(s, set, m.address, &t))
            (void)fprintf(out, " ! metadata   %s also runs m%u, which cairn server retire moves\n",
                          server_name(s, &t, name), m.node);
}

void plan_print(FILE *out, const struct msg_status_r *s, const struct target_set *set,
                const struct msg_job_plan_r *plan)
{
    char bytes[TEXT_SIZE], chunks[TEXT_SIZE];
    struct slice cursor = plan->checks.raw;
    struct rec_job_check c;
    struct rec_target_status t;
    (void)fprintf(out, "plan: drain %s", set->text);
    if (set->count == 1 && target_find(s, set->refs[0].target, &t)) {
        struct server_row row = server_of_target(&t);
        if (row.zone[0] != '-')
            (void)fprintf(out, " (zone %s)", row.zone);
    } else if (set->count > 1) {
        (void)fprintf(out, " (%u disks)", set->count);
    }
    (void)fprintf(out, "   %s in %s %s, %u %s\n", text_bytes(plan->bytes, bytes),
                  text_count(plan->chunks, chunks), text_plural(plan->chunks, "chunk", "chunks"),
                  plan->slots, text_plural(plan->slots, "shard", "shards"));
    while (rec_job_check_next(&cursor, &c)) {
        (void)fprintf(out, " %s %-10s ", c.is_good ? "\xe2\x9c\x93" : "\xe2\x9c\x97",
                      check_name(c.check));
        if (c.disk_class != CLASS_DEFAULT)
            (void)fprintf(out, "class %s: ", disk_class_name(c.disk_class));
        print_check(out, s, &c);
        if (c.is_good)
            continue;
        print_fix(out, s, &c);
        print_class(out, s, &c);
        print_trash(out, s, &c);
        print_snapshots(out, s, &c);
        print_indexes(out, s, &c);
    }
    print_metas(out, s, set);
}

static json_t *check_json(const struct msg_status_r *s, const struct rec_job_check *c)
{
    char name[TARGET_NAME_MAX];
    json_t *row = json_pack("{s:s s:b s:o s:o}", "check", check_name(c->check), "good", c->is_good,
                            "need", json_of_number(c->need), "have", json_of_number(c->have));
    if (c->check == JOB_CHECK_COPIES && layout_is_cold(c->layout))
        json_object_set_new(row, "code", json_string(layout_text(c->layout).text));
    else if (c->check == JOB_CHECK_COPIES)
        json_object_set_new(row, "replicas", json_integer(layout_copies(c->layout)));
    if (c->disk_class != CLASS_DEFAULT)
        json_object_set_new(row, "class", json_string(disk_class_name(c->disk_class)));
    if (c->target)
        json_object_set_new(row, "target", json_of_text(target_name(s, c->target, name)));
    return row;
}

json_t *target_names_json(const struct msg_status_r *s, const struct target_set *set)
{
    char name[TARGET_NAME_MAX];
    json_t *names = json_array();
    for (unsigned i = 0; i < set->count; i++)
        json_array_append_new(names, json_of_text(target_name(s, set->refs[i].target, name)));
    return names;
}

json_t *plan_json(const struct msg_status_r *s, const struct target_set *set,
                  const struct msg_job_plan_r *plan)
{
    json_t *checks = json_array();
    struct slice cursor = plan->checks.raw;
    struct rec_job_check c;
    while (rec_job_check_next(&cursor, &c))
        json_array_append_new(checks, check_json(s, &c));
    return json_pack("{s:s s:s s:o s:b s:i s:o s:o s:o}", "event", "plan", "what", "drain",
                     "targets", target_names_json(s, set), "good", plan->is_good, "shards",
                     (int)plan->slots, "chunks", json_of_number(plan->chunks), "bytes",
                     json_of_number(plan->bytes), "checks", checks);
}
