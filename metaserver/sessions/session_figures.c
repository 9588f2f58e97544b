/* A session's load, clock and log lines, for the operator (session_figures.h).
 *
 * A client reports its load as counters that run from the start of its session. The leader adds
 * only their increase to its total. */
#include "metaserver/sessions/session_figures.h"

#include <stdio.h>

#include "common/base/escape.h"
#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/net/loop.h"
#include "common/wire/load.h"

#include "common/base/banned.h"

/* Tools come and go too often for the log. */
static void log_mount(const struct fs_session *row, const char *event, const char *more)
{
    char name[sizeof row->name], mount[sizeof row->mount];
    if (row->mount[0] != '\0')
        log_info(event, "session=%llu name=\"%s\" mount=\"%s\"%s", (unsigned long long)row->id,
                 escape_text(slice_str(row->name), name, sizeof name),
                 escape_text(slice_str(row->mount), mount, sizeof mount), more);
}

void session_figures_init(struct session_figures *f, const struct fs_session *row, bool is_new)
{
    *f = (struct session_figures){.row = *row, .has_base = is_new, .met_ms = loop_now_ms()};
    if (is_new)
        log_mount(row, "session.begun", "");
}

void session_figures_end(const struct session_figures *f, bool is_lost)
{
    log_mount(&f->row, "session.ended", is_lost ? " by=leader" : " by=client");
}

/* True if one machine can have caused this load in `ms`. A client can lie. No machine does 100
 * GB or 10 million calls a second, or has a million calls under way. More would let one message
 * drown the totals for a whole term. */
static bool is_plausible(const struct wire_load *l, uint64_t ms)
{
    bool is = l->read_bytes / 100000000 <= ms && l->write_bytes / 100000000 <= ms &&
              l->errors / 10000 <= ms && l->latency.sum_us / 1000000000 <= ms;
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++)
        is = is && l->latency.counts[i] / 10000 <= ms;
    return is;
}

/* What an inherited session did under earlier leaders is left out. Else the total would leap after
 * each election, and look like a burst of load. */
void session_figures_take_load(struct session_figures *f, const struct wire_load *load,
                               struct wire_load *total)
{
    struct wire_load more = load_since(load, &f->load);
    struct wire_load counted = load_since(load, &f->base);
    if (f->has_base && !is_plausible(&counted, loop_now_ms() - f->met_ms + 1000))
        return;
    load_add(&f->load, &more);
    if (f->has_base)
        load_add(total, &more);
    else
        f->base = f->load;
    f->has_base = true;
}

void session_figures_take(struct session_figures *f, const struct msg_session_alive *alive,
                          struct wire_load *total)
{
    if (f->heard_ms != 0 && alive->age_ms <= f->age_ms)
        return;
    session_figures_take_load(f, &alive->load, total);
    f->heard_ms = loop_now_ms();
    f->age_ms = alive->age_ms;
    f->busiest_uid = alive->busiest_uid;
    (void)snprintf(f->busiest_file, sizeof f->busiest_file, "%.*s", (int)alive->busiest_file.size,
                   alive->busiest_file.size ? (const char *)alive->busiest_file.data : "");
    (void)snprintf(f->options, sizeof f->options, "%.*s", (int)alive->options.size,
                   alive->options.size ? (const char *)alive->options.data : "");
    f->skew_ms = wall_skew_ms(alive->wall_ns);
}

void session_figures_fill(const struct session_figures *f, struct rec_session_info *info)
{
    info->heard_ms = UINT32_MAX;
    if (f->heard_ms == 0)
        return;
    info->heard_ms = (uint32_t)(loop_now_ms() - f->heard_ms);
    info->age_ms = f->age_ms;
    info->load = f->load;
    info->busiest_uid = f->busiest_uid;
    info->busiest_file = slice_str(f->busiest_file);
    info->options = slice_str(f->options);
    info->skew_ms = f->skew_ms;
}
