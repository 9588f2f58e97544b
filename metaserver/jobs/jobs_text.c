/* The texts that refuse a drain or a target's removal: what is lacking, and what to do. */
#include "metaserver/jobs/jobs_text.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/tolerance.h"

struct size_text {
    char text[16];
};

/* "0 B", "1.5 KiB", rounded down. */
static struct size_text size_text(uint64_t bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    struct size_text t;
    uint64_t unit = 1;
    unsigned at = 0;
    while (at < 6 && bytes / unit >= 1024) {
        unit *= 1024;
        at++;
    }
    if (at == 0)
        (void)snprintf(t.text, sizeof t.text, "%u B", (unsigned)bytes);
    else
        (void)snprintf(t.text, sizeof t.text, "%u.%u %s", (unsigned)(bytes / unit),
                       (unsigned)(bytes % unit * 10 / unit), units[at]);
    return t;
}

__attribute__((format(printf, 2, 3))) static void append(struct err_text *why, const char *format,
                                                         ...)
{
    size_t size = strlen(why->text);
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(why->text + size, sizeof why->text - size, format, arguments);
    va_end(arguments);
}

static const char *name_of(const struct shard_table *table, uint32_t target)
{
    const struct target *t = shard_table_target(table, target);
    return t ? t->name : "?";
}

/* `need` and `have` are the numbers of failures that make the data unavailable, before and after
 * the drain. The data survives one less. */
static void explain_tolerance(const struct rec_job_check *c, enum domain_kind kind,
                              struct err_text *why)
{
    int need = (int)c->need, have = (int)c->have;
    if (layout_is_cold(c->layout))
        append(why, "%s survives the loss of %s, but afterwards of %d", layout_text(c->layout).text,
               domain_count_text(kind, need - 1).text, have > 0 ? have - 1 : 0);
    else
        append(why, "the data spans %s, but %d would remain", domain_count_text(kind, need).text,
               have);
    append(why, ": add a server");
    if (kind != DOMAIN_SERVER)
        append(why, " in another %s", domain_kind_name(kind));
}

static void explain(const struct shard_table *table, const struct rec_job_check *c,
                    struct err_text *why)
{
    unsigned long long need = c->need, have = c->have;
    switch ((enum job_check_kind)c->check) {
    case JOB_CHECK_SPACE:
        append(why, "%s must move, but the other disks can take only %s: ", size_text(c->need).text,
               size_text(c->have).text);
        if (c->target)
            append(why, "wait for %s, which is in maintenance, ", name_of(table, c->target));
        append(why, "%sadd a server or drain fewer disks at a time", c->target ? "or " : "");
        break;
    case JOB_CHECK_SERVERS:
        append(why,
               "new files with %llu replicas need as many servers, but %llu would remain: add a "
               "server",
               need, have);
        break;
    case JOB_CHECK_COPIES:
        if (layout_is_cold(c->layout))
            append(
                why,
                "%s needs %llu disks, at most %u per server, but %llu would remain: add a server, "
                "or run cairn storage warm",
                layout_text(c->layout).text, need, layout_parity(c->layout), have);
        else
            append(why,
                   "files with %llu replicas need as many servers, but %llu would remain: add a "
                   "server",
                   need, have);
        break;
    case JOB_CHECK_ZONES:
        explain_tolerance(c, DOMAIN_ZONE, why);
        break;
    case JOB_CHECK_RACKS:
        explain_tolerance(c, DOMAIN_RACK, why);
        break;
    case JOB_CHECK_HOSTS:
        explain_tolerance(c, DOMAIN_SERVER, why);
        break;
    case JOB_CHECK_FULLEST:
        append(why, "%s would be %llu.%llu %% full: add a server", name_of(table, c->target),
               need / 10, need % 10);
        break;
    case JOB_CHECK_LAST_COPY:
        append(why,
               "the only up-to-date replica of %llu shards is on a server that is down: start it",
               need);
        break;
    }
}

/* True for a JOB_CHECK_COPIES that only repeats a failed JOB_CHECK_SERVERS. */
static bool is_repetition(const struct drain_plan *plan, const struct rec_job_check *c)
{
    const struct rec_job_check *first = plan->checks;
    for (; c->check == JOB_CHECK_COPIES && !layout_is_cold(c->layout) && first < c; first++)
        if (first->check == JOB_CHECK_SERVERS && !first->is_good && first->need == c->need &&
            first->disk_class == c->disk_class)
            return true;
    return false;
}

void jobs_explain(const struct shard_table *table, const struct drain_plan *plan,
                  struct err_text *ret_why)
{
    ret_why->text[0] = 0;
    for (unsigned i = 0; i < plan->check_count; i++) {
        const struct rec_job_check *c = &plan->checks[i];
        if (c->is_good || is_repetition(plan, c))
            continue;
        if (ret_why->text[0])
            append(ret_why, "; ");
        if (c->disk_class != CLASS_DEFAULT)
            append(ret_why, "class %s: ", disk_class_name(c->disk_class));
        explain(table, c, ret_why);
        if (c->disk_class != CLASS_DEFAULT && c->check != JOB_CHECK_LAST_COPY)
            append(ret_why, " (it needs a disk of that class)");
    }
}

/* True if the shard cannot be read without this target. */
static bool is_only_copy(const struct shard *s, unsigned layout, uint32_t target)
{
    bool here = false;
    if (layout_is_cold(layout))
        return shard_cold_in_sync(s, layout) - shard_has_in_sync(s, layout, target) <
               layout_needed(layout);
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        if (s->slot[i].state != SLOT_INSYNC && s->slot[i].state != SLOT_LEAVING)
            continue;
        if (s->slot[i].target != target)
            return false;
        here = true;
    }
    return here;
}

int jobs_may_remove(const struct shard_table *table, uint32_t target, bool data_loss,
                    struct err_text *ret_why)
{
    const struct target *t = shard_table_target(table, target);
    uint32_t slots = 0, only = 0;
    enum slot_state state;
    if (!t || t->state == TARGET_OUT)
        return 0;
    TABLE_EACH(layout)
        for (uint32_t n = 0; table->shards[layout] && n < table->shard_count; n++) {
            const struct shard *s = &table->shards[layout][n];
            if (s->epoch == 0 || !shard_has_member(s, layout, target, &state))
                continue;
            slots++;
            only += is_only_copy(s, layout, target);
        }
    ret_why->text[0] = 0;
    if (slots == 0 && shard_table_owes(table, &target, 1) && !data_loss)
        append(
            ret_why,
            "the data of %s is still being rebuilt on other disks; wait for the rebuild to finish",
            t->name);
    else if (slots > 0 && t->state == TARGET_UP && data_loss)
        append(ret_why, "%s is up, so its data is not lost; drain it, or stop it first", t->name);
    else if (slots > 0 && !data_loss)
        append(ret_why, "%s still holds data of %u shards", t->name, slots);
    else
        return 0;
    if (slots > 0 && !data_loss && only > 0)
        append(ret_why, ", including the only up-to-date replica of %u", only);
    if (slots > 0 && !data_loss)
        append(ret_why, ": drain it first; if it is permanently lost, forget it with --data-loss");
    return -ERR_REFUSED;
}
