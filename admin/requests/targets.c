/* Finds targets in the leader's status by name, and sums them up by server (targets.h).
 *
 * The status lists only targets. A *server* is the targets with the same `host` text and the
 * same name before a final ".NUMBER": c3.1 and c3.2 are the server c3. A *machine* is the host
 * part of an address, and links targets with the metaserver that runs beside them.
 *
 * A target's `state` is what the leader observes; TARGET_OUT means that it was removed. Its
 * `admin` is what the operator has ordered: active, draining or maintenance. `slots` counts its
 * shards. An argument `struct slice targets` is the list of a job: little-endian u32 numbers,
 * ascending. */
#include "admin/requests/targets.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/conf.h"
#include "common/base/zone.h"
#include "common/wire/load.h"
#include "admin/text/text.h"

#include "common/base/banned.h"

/* ---- names ---- */

/* Without the ".2" of a server's second disk. */
static struct slice server_part(struct slice name)
{
    size_t size = name.size;
    while (size > 0 && isdigit(name.data[size - 1]))
        size--;
    bool has_number = size > 1 && size < name.size && name.data[size - 1] == '.';
    return has_number ? slice_of(name.data, size - 1) : name;
}

static bool is_called(struct slice name, const char *word, bool exact)
{
    struct slice wanted = slice_str(word);
    return slice_equal(name, wanted) || (!exact && slice_equal(server_part(name), wanted));
}

bool is_same_server(const struct rec_target_status *a, const struct rec_target_status *b)
{
    return slice_equal(a->host, b->host) && slice_equal(server_part(a->name), server_part(b->name));
}

/* Sets the error for an unknown name, and suggests the most similar one. */
static int no_target(const struct msg_status_r *s, const char *word, struct err_text *why)
{
    enum { NEAR_MAX = 128 };
    static char names[NEAR_MAX][TARGET_NAME_MAX];
    const char *known[NEAR_MAX];
    size_t count = 0;
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    while (count < NEAR_MAX && rec_target_status_next(&cursor, &t)) {
        snprintf(names[count], TARGET_NAME_MAX, "%.*s", (int)t.name.size,
                 (const char *)t.name.data);
        known[count] = names[count];
        count++;
    }
    struct rec_meta_status m;
    for (cursor = s->metas.raw; rec_meta_status_next(&cursor, &m);)
        if (is_metadata_only(s, &m) && slice_equal(m.machine, slice_str(word)))
            return err_set(ERR_NO_ENTRY, why,
                           "%.60s is a metadata-only server; use cairn server maintenance or cairn "
                           "server retire",
                           word);
    struct slice server = server_part(slice_str(word));
    for (size_t i = 0; i < count; i++)
        if (slice_equal(server, slice_str(known[i])))
            return err_set(ERR_NO_ENTRY, why,
                           "there is no disk named '%.40s'; that server's disk is called %.60s",
                           word, known[i]);
    const char *near = count ? conf_nearest(word, known, count) : NULL;
    return err_set(ERR_NO_ENTRY, why, "there is no chunkserver named '%.40s'%s%s", word,
                   near ? "; did you mean: " : "", near ? near : "");
}

static int add_target(struct target_set *set, uint32_t target, struct err_text *why)
{
    unsigned at = set->count;
    for (unsigned i = 0; i < set->count; i++)
        if (set->refs[i].target == target)
            return 0;
    if (set->count == TARGETS_CHOSEN_MAX)
        return err_set(ERR_LIMIT, why, "you can specify at most %d disks at once",
                       TARGETS_CHOSEN_MAX);
    for (; at > 0 && set->refs[at - 1].target > target; at--)
        set->refs[at] = set->refs[at - 1];
    set->refs[at].target = target;
    set->count++;
    return 0;
}

bool target_set_has(const struct target_set *set, uint32_t target)
{
    for (unsigned i = 0; i < set->count; i++)
        if (set->refs[i].target == target)
            return true;
    return false;
}

/* True if the set has all disks of its servers, apart from those that are out. */
static bool are_whole_servers(const struct msg_status_r *s, const struct target_set *set)
{
    struct slice cursor = s->targets.raw, inner;
    struct rec_target_status t, other;
    while (rec_target_status_next(&cursor, &t)) {
        inner = s->targets.raw;
        while (target_set_has(set, t.target) && rec_target_status_next(&inner, &other))
            if (other.state != TARGET_OUT && is_same_server(&other, &t) &&
                !target_set_has(set, other.target))
                return false;
    }
    return true;
}

/* Adds the targets with this name: only the removed ones if `is_out`, and else only the others.
 * Sets *ret_found if there is one. */
static int add_called(const struct msg_status_r *s, const char *name, bool exact, bool is_out,
                      struct target_set *set, bool *ret_found, struct err_text *why)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    int status = 0;
    while (status == 0 && rec_target_status_next(&cursor, &t)) {
        if ((t.state == TARGET_OUT) != is_out || !is_called(t.name, name, exact))
            continue;
        *ret_found = true;
        status = add_target(set, t.target, why);
    }
    return status;
}

int targets_choose(const struct msg_status_r *s, const char *const *names, unsigned name_count,
                   bool exact, struct target_set *ret_set, struct err_text *why)
{
    struct target_set set = {0};
    size_t at = 0;
    for (unsigned i = 0; i < name_count; i++) {
        bool found = false;
        int status = add_called(s, names[i], exact, false, &set, &found, why);
        if (status == 0 && !found)
            status = add_called(s, names[i], exact, true, &set, &found, why);
        if (status != 0)
            return status;
        if (!found)
            return no_target(s, names[i], why);
        if (at < sizeof set.text)
            at += (size_t)snprintf(set.text + at, sizeof set.text - at, "%s%s", i ? " " : "",
                                   names[i]);
    }
    set.is_whole = are_whole_servers(s, &set);
    *ret_set = set;
    return 0;
}

static bool is_meant(const struct target_words *words, const struct rec_target_status *t)
{
    for (unsigned i = 0; i < words->count; i++)
        if (is_called(t->name, words->items[i], words->is_exact))
            return true;
    return false;
}

static bool shares_a_server(const struct msg_status_r *before, const struct target_set *set,
                            const struct rec_target_status *t)
{
    struct rec_target_status chosen;
    for (unsigned i = 0; i < set->count; i++)
        if (target_find(before, set->refs[i].target, &chosen) && is_same_server(&chosen, t))
            return true;
    return false;
}

unsigned targets_in_use(const struct msg_status_r *before, const struct target_set *set,
                        const struct target_words *words, const struct msg_status_r *now,
                        bool *ret_is_whole)
{
    struct slice cursor = now->targets.raw;
    struct rec_target_status t;
    unsigned in_use = 0;
    *ret_is_whole = set->is_whole;
    while (rec_target_status_next(&cursor, &t)) {
        /* An active one that is empty is filled within seconds. */
        bool may_fill = t.state == TARGET_UP && t.admin != TARGET_DRAINING;
        if (t.state == TARGET_OUT)
            continue; /* no client reads or writes it */
        if (is_meant(words, &t))
            in_use += t.slots > 0 || may_fill;
        else if (shares_a_server(before, set, &t))
            *ret_is_whole = false;
    }
    return in_use;
}

struct slice machine_of(struct slice address)
{
    while (address.size > 0 && address.data[--address.size] != ':')
        continue;
    return slice_equal(address, slice_str("127.0.0.1")) ? slice_of(NULL, 0) : address;
}

static bool is_at(struct slice address, struct slice machine)
{
    return machine.size > 0 && slice_equal(machine_of(address), machine);
}

bool is_one_machine(struct slice a, struct slice b)
{
    return is_at(a, machine_of(b));
}

static bool works(const struct rec_meta_status *m)
{
    return m->voter && m->up && !m->joining;
}

uint32_t metaserver_at(const struct msg_status_r *s, struct slice address)
{
    struct rec_meta_status m;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (works(&m) && is_at(m.address, machine_of(address)))
            return m.node;
    return 0;
}

/* A machine without a disk in use may have been reported as safe to power off, so the quorum
 * must not rely on its metaserver. */
static bool has_disk_in_use(const struct msg_status_r *s, struct slice machine)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (is_at(t.address, machine) && t.state != TARGET_OUT &&
            (t.slots > 0 || t.admin != TARGET_DRAINING))
            return true;
    return false;
}

uint32_t metaserver_needed_at(const struct msg_status_r *s, struct slice address)
{
    struct rec_meta_status m;
    unsigned voters = 0, staying = 0;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);) {
        voters += m.voter;
        staying += works(&m) && !m.in_maintenance && !is_at(m.address, machine_of(address)) &&
                   (is_metadata_only(s, &m) || has_disk_in_use(s, machine_of(m.address)));
    }
    return 2 * staying > voters ? 0 : metaserver_at(s, address);
}

bool targets_have_drained_server(const struct msg_status_r *s, const struct target_set *set)
{
    struct rec_target_status t, other;
    for (unsigned i = 0; i < set->count; i++) {
        bool is_all_draining =
            target_find(s, set->refs[i].target, &t) && t.admin == TARGET_DRAINING;
        for (unsigned k = 0; is_all_draining && k < set->count; k++)
            is_all_draining = !target_find(s, set->refs[k].target, &other) ||
                              other.admin == TARGET_DRAINING || !is_same_server(&t, &other);
        if (is_all_draining)
            return true;
    }
    return false;
}

static bool has_namesake(const struct msg_status_r *s, const struct target_set *set,
                         const struct rec_target_status *t, bool is_up)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status other;
    while (rec_target_status_next(&cursor, &other))
        if ((other.state == TARGET_UP) == is_up && target_set_has(set, other.target) &&
            slice_equal(other.name, t->name))
            return true;
    return false;
}

/* Drops each target that is up (or not, by `is_up`) and has a namesake in the opposite state. */
static unsigned drop_namesakes(const struct msg_status_r *s, struct target_set *set, bool is_up)
{
    struct target_set kept = *set;
    struct rec_target_status t;
    kept.count = 0;
    for (unsigned i = 0; i < set->count; i++)
        if (!target_find(s, set->refs[i].target, &t) || (t.state == TARGET_UP) != is_up ||
            !has_namesake(s, set, &t, !is_up))
            kept.refs[kept.count++] = set->refs[i];
    unsigned dropped = set->count - kept.count;
    *set = kept;
    return dropped;
}

unsigned targets_drop_successors(const struct msg_status_r *s, struct target_set *set)
{
    return drop_namesakes(s, set, true);
}

unsigned targets_drop_predecessors(const struct msg_status_r *s, struct target_set *set)
{
    return drop_namesakes(s, set, false);
}

struct wire_list target_refs(const struct target_set *set)
{
    return (struct wire_list){.count = set->count, .items = set->refs};
}

bool target_find(const struct msg_status_r *s, uint32_t target, struct rec_target_status *ret)
{
    struct slice cursor = s->targets.raw;
    while (rec_target_status_next(&cursor, ret))
        if (ret->target == target)
            return true;
    return false;
}

const char *target_name(const struct msg_status_r *s, uint32_t target,
                        char ret_name[TARGET_NAME_MAX])
{
    struct rec_target_status t;
    if (target_find(s, target, &t))
        snprintf(ret_name, TARGET_NAME_MAX, "%.*s", (int)t.name.size, (const char *)t.name.data);
    else
        snprintf(ret_name, TARGET_NAME_MAX, "(removed disk %u)", target);
    return ret_name;
}

const char *server_name(const struct msg_status_r *s, const struct rec_target_status *t,
                        char ret_name[TARGET_NAME_MAX])
{
    struct slice cursor = s->targets.raw, name = t->name;
    struct rec_target_status other;
    while (rec_target_status_next(&cursor, &other))
        if (other.target != t->target && is_same_server(&other, t))
            name = server_part(t->name);
    snprintf(ret_name, TARGET_NAME_MAX, "%.*s", (int)name.size, (const char *)name.data);
    return ret_name;
}

static uint32_t target_at(struct slice targets, size_t index)
{
    const uint8_t *p = targets.data + 4 * index;
    return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

static bool list_has(struct slice targets, size_t count, uint32_t target)
{
    for (size_t i = 0; i < count; i++)
        if (target_at(targets, i) == target)
            return true;
    return false;
}

bool target_set_is(const struct target_set *set, struct slice targets)
{
    bool same = targets.size == 4 * (size_t)set->count;
    for (unsigned i = 0; same && i < set->count; i++)
        same = target_at(targets, i) == set->refs[i].target;
    return same;
}

bool target_set_meets(const struct target_set *set, struct slice targets)
{
    for (unsigned i = 0; i < set->count; i++)
        if (list_has(targets, targets.size / 4, set->refs[i].target))
            return true;
    return false;
}

bool target_set_began_as(const struct msg_status_r *s, const struct target_set *set,
                         struct slice targets)
{
    struct rec_target_status t, other;
    for (size_t i = 0; i < targets.size / 4; i++)
        if (!target_set_has(set, target_at(targets, i)))
            return false;
    for (unsigned i = 0; i < set->count; i++) {
        bool found = false;
        for (size_t j = 0; j < targets.size / 4 && !found; j++)
            found = target_find(s, set->refs[i].target, &t) &&
                    target_find(s, target_at(targets, j), &other) && is_same_server(&t, &other);
        if (!found)
            return false;
    }
    return true;
}

/* All targets of t's server are in the list, and there are several. */
static bool server_is_in(const struct msg_status_r *s, struct slice targets,
                         const struct rec_target_status *t)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status other;
    unsigned count = 0;
    while (rec_target_status_next(&cursor, &other)) {
        if (!is_same_server(t, &other))
            continue;
        if (!list_has(targets, targets.size / 4, other.target))
            return false;
        count++;
    }
    return count > 1;
}

/* True if one of the first `index` targets belongs to the server of `t`. */
static bool is_server_listed_before(const struct msg_status_r *s, struct slice targets,
                                    size_t index, const struct rec_target_status *t)
{
    struct rec_target_status other;
    for (size_t i = 0; i < index; i++)
        if (target_find(s, target_at(targets, i), &other) && is_same_server(t, &other))
            return true;
    return false;
}

const char *targets_text(const struct msg_status_r *s, struct slice targets,
                         char ret_text[TARGETS_TEXT_MAX])
{
    size_t at = 0;
    ret_text[0] = '\0';
    for (size_t i = 0; i < targets.size / 4 && at < TARGETS_TEXT_MAX; i++) {
        char name[TARGET_NAME_MAX];
        struct rec_target_status t;
        target_name(s, target_at(targets, i), name);
        if (target_find(s, target_at(targets, i), &t) && server_is_in(s, targets, &t)) {
            if (is_server_listed_before(s, targets, i, &t))
                continue;
            snprintf(name, sizeof name, "%.*s", (int)server_part(t.name).size,
                     (const char *)t.name.data);
        }
        at += (size_t)snprintf(ret_text + at, TARGETS_TEXT_MAX - at, "%s%s", at ? " " : "", name);
    }
    return ret_text;
}

/* ---- servers ---- */

const char *target_admin_name(uint8_t admin)
{
    static const char *const names[] = {"active", "draining", "maintenance"};
    return admin <= TARGET_MAINTENANCE ? names[admin] : "?";
}

const char *target_condition(const struct rec_target_status *t)
{
    if (t->state == TARGET_FAILED)
        return "failed";
    if (t->admin == TARGET_DRAINING && t->slots == 0)
        return "drained";
    if (t->admin == TARGET_MAINTENANCE)
        return "maintenance";
    if (t->state != TARGET_UP)
        return target_state_name(t->state);
    return target_admin_name(t->admin);
}

static void zone_of(struct slice host, char ret_zone[TARGET_NAME_MAX])
{
    struct slice zone = zone_of_host(host);
    if (zone.size > 0)
        snprintf(ret_zone, TARGET_NAME_MAX, "%.*s", (int)zone.size, (const char *)zone.data);
    else
        snprintf(ret_zone, TARGET_NAME_MAX, "-");
}

struct server_row server_of_target(const struct rec_target_status *t)
{
    struct server_row row = {.sum = *t,
                             .targets = 1,
                             .targets_up = t->state == TARGET_UP,
                             .targets_out = t->state == TARGET_OUT,
                             .condition = target_condition(t)};
    snprintf(row.name, sizeof row.name, "%.*s", (int)t->name.size, (const char *)t->name.data);
    zone_of(t->host, row.zone);
    return row;
}

static void add_to_server(struct server_row *row, const struct rec_target_status *t)
{
    struct rec_target_status *sum = &row->sum;
    snprintf(row->name, sizeof row->name, "%.*s", (int)server_part(t->name).size,
             (const char *)t->name.data);
    row->targets++;
    row->targets_up += t->state == TARGET_UP;
    row->targets_out += t->state == TARGET_OUT;
    if (strcmp(row->condition, target_condition(t)) != 0)
        row->condition = "mixed";
    figures_add(&sum->figures, &t->figures);
    latency_add(&sum->disk_latency, &t->disk_latency);
    if (sum->skew_ms == 0) /* one host has one clock */
        sum->skew_ms = t->skew_ms;
    sum->slots += t->slots;
    sum->slots_in_sync += t->slots_in_sync;
    sum->slots_moving += t->slots_moving;
    sum->slots_blocked += t->slots_blocked;
    sum->weight += t->weight;
    if (sum->level_max == 0) { /* one process serves all its disks */
        sum->release = t->release;
        sum->level_max = t->level_max;
    }
    if (t->heard_ms > sum->heard_ms)
        sum->heard_ms = t->heard_ms;
    if (t->admin_left_ms > sum->admin_left_ms)
        sum->admin_left_ms = t->admin_left_ms;
    /* The states are ordered from up to failed, so the server gets the worst. */
    if (t->state > sum->state)
        sum->state = t->state;
}

bool server_is_up(const struct msg_status_r *s, const struct rec_target_status *t)
{
    struct slice cursor = s->targets.raw;
    struct rec_target_status other;
    while (rec_target_status_next(&cursor, &other))
        if (other.state == TARGET_UP && is_same_server(&other, t))
            return true;
    return false;
}

struct server_row *servers_of(const struct msg_status_r *s, unsigned *ret_count)
{
    struct server_row *rows = calloc(s->targets.count + 1, sizeof *rows);
    unsigned count = 0;
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    CHECK(rows != NULL);
    while (rec_target_status_next(&cursor, &t)) {
        unsigned i = 0;
        while (i < count && !is_same_server(&rows[i].sum, &t))
            i++;
        if (i < count)
            add_to_server(&rows[i], &t);
        else
            rows[count++] = server_of_target(&t);
    }
    *ret_count = count;
    return rows;
}
