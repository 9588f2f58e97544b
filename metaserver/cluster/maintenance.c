/* Checks that the cluster stays available if the operator switches off some disks or a machine
 * (maintenance.h). Two things must hold: each shard stays readable (check_shards), and the
 * metaservers keep a quorum (check_metas).
 *
 * A target is *named* if the request asks for its maintenance, and *resting* if it is in
 * maintenance already. Neither kind is counted on. A metaserver belongs to the same machine as the
 * targets whose addresses differ from its own only in the port. */
#include "metaserver/cluster/maintenance.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "metaserver/cluster/plan_private.h"
#include "metaserver/cluster/tolerances.h"
#include "common/base/banned.h"

enum {
    SILENT_MS = 2000, /* four heartbeats: a target may be dead, though its lease still counts */
    LAG_MAX = 4096,   /* entries: a metaserver that lacks more is catching up */
};

struct check {
    const struct maintenance_request *request;
    const struct shard_table *table;
    struct domains *domains;
    bool *is_named;   /* by the table's order of targets */
    bool *is_resting; /* the same: its server is in maintenance */
};

static size_t index_of(const struct check *c, uint32_t target)
{
    return (size_t)(shard_table_target(c->table, target) - c->table->targets);
}

/* ---- shards ---- */

/* True if the target at this index can be counted on: it is not named or resting, is up, and was
 * heard recently. */
static bool stays(const struct check *c, size_t at)
{
    const struct cluster_view *view = c->request->view;
    const struct target *t = &c->table->targets[at];
    const struct target_view *seen = plan_view_of(view, t->id);
    if (c->is_named[at] || c->is_resting[at])
        return false;
    return t->state == TARGET_UP && seen && view->now_ms < seen->heard_ms + SILENT_MS;
}

/* The shards that the maintenance would make unreadable. */
struct stranded {
    uint32_t shards;
    uint32_t always;            /* of these: unreadable even if all other targets were well */
    const struct target *other; /* an unnamed target of such a shard, which is not available */
};

/* Adds the shard to `sum` if it loses an in-sync target that is up, and the rest is too little to
 * read: one replica, or k parts (E14). The incoming target of a move counts once it is in sync. */
static void check_shard(const struct check *c, unsigned layout, uint32_t number,
                        struct stranded *sum)
{
    const struct shard *s = &c->table->shards[layout][number];
    const struct target *other = NULL;
    uint32_t holders[SLOTS_MAX + 1];
    unsigned staying = 0, unnamed = 0;
    bool loses = false;
    for (unsigned i = 0; s->epoch > 0 && i <= layout_copies(layout); i++) {
        uint32_t member = i < layout_copies(layout) ? s->slot[i].target : s->move.incoming;
        if (!shard_has_in_sync(s, layout, member))
            continue;
        size_t at = index_of(c, member);
        if (stays(c, at))
            holders[staying++] = member;
        loses = loses || (c->is_named[at] && c->table->targets[at].state == TARGET_UP);
    }
    if (!loses || tolerance_of_shard(c->domains, layout, holders, staying).of[DOMAIN_DISK] >= 0)
        return; /* it loses nothing, or stays readable */
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        size_t at = index_of(c, s->slot[i].target);
        bool is_there = stays(c, at) && s->slot[i].state == SLOT_INSYNC;
        unnamed += !c->is_named[at];
        other = c->is_named[at] || is_there ? other : &c->table->targets[at];
    }
    sum->shards++;
    sum->always += unnamed < layout_needed(layout);
    sum->other = other ? other : sum->other;
}

static int check_shards(const struct check *c, struct err_text *why)
{
    struct stranded sum = {0};
    TABLE_EACH(layout) {
        bool is_used =
            c->table->shards[layout] && !layout_set_has(c->request->view->unused, layout);
        for (uint32_t n = 0; is_used && n < c->table->shard_count; n++)
            check_shard(c, layout, n, &sum);
    }
    if (sum.always > 0)
        return err_set(ERR_REFUSED, why,
                       "no other disk has a replica of %u of its shards; specify fewer servers, or "
                       "give the files more replicas (for cold files: cairn storage warm)",
                       sum.always);
    if (!sum.other)
        return 0;
    return err_set(
        ERR_LOCKED, why, "%u of its shards would have no up-to-date replica, because %s is %s",
        sum.shards, sum.other->name,
        sum.other->admin == TARGET_MAINTENANCE ? "in maintenance" : "down or not in sync yet");
}

/* ---- metaservers ---- */

/* True if the target runs on the host of this "host:port". */
static bool is_at(const struct target *t, struct slice address)
{
    size_t size = address.size;
    while (size > 0 && address.data[size - 1] != ':')
        size--;
    return size > 0 && strlen(t->address) >= size && memcmp(t->address, address.data, size) == 0;
}

/* True if the machine at `address` is in maintenance: one of its targets is, and no other is up and
 * active. The targets in `is_named`, which may be NULL, count as in maintenance. */
static bool covers(const struct shard_table *table, const bool *is_named, struct slice address)
{
    bool any = false;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        if (!is_at(t, address))
            continue;
        if (t->admin == TARGET_MAINTENANCE || (is_named && is_named[i]))
            any = true;
        else if (t->state == TARGET_UP && t->admin == TARGET_ACTIVE)
            return false;
    }
    return any;
}

bool maintenance_covers(const struct shard_table *table, struct slice address)
{
    return covers(table, NULL, address);
}

static bool is_resting(const struct shard_table *table, const struct rec_meta_status *m)
{
    return m->in_maintenance || maintenance_covers(table, m->address);
}

/* True if the request names a target of this machine, and leaves none of them up and active. */
static bool names_machine(const struct check *c, struct slice address)
{
    for (unsigned i = 0; i < c->table->target_count; i++)
        if (c->is_named[i] && is_at(&c->table->targets[i], address))
            return covers(c->table, c->is_named, address);
    return false;
}

/* True if all targets of the machine are drained and empty. The operator was then told that it is
 * safe to power off, which may happen at any moment. */
static bool is_drained(const struct shard_table *table, struct slice address)
{
    bool any = false;
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        if (!is_at(t, address) || t->state == TARGET_OUT)
            continue;
        if (t->admin != TARGET_DRAINING || shard_table_holds(table, &t->id, 1))
            return false;
        any = true;
    }
    return any;
}

/* True if the metaserver's machine should have disks, but has none left. A server that was drained
 * and then removed may also be powered off at any moment. */
static bool has_lost_its_server(const struct shard_table *table, const struct rec_meta_status *m)
{
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++)
        if (is_at(t, m->address) && t->state != TARGET_OUT)
            return false;
    return !m->metadata_only;
}

/* Why the majority cannot count on this metaserver; NULL if it can. */
static const char *absence(const struct check *c, const struct rec_meta_status *m)
{
    if (is_resting(c->table, m))
        return "in maintenance";
    if (!m->up || m->joining || m->match_index + LAG_MAX <= c->request->commit_index)
        return "down or catching up";
    if (has_lost_its_server(c->table, m))
        return "on a machine without disks, which may be powered off; remove that metaserver, or "
               "set metadata_only = yes for it";
    return is_drained(c->table, m->address) ? "on a drained server" : NULL;
}

/* The request is safe if it stops no voter that is up, or if a majority stays. Otherwise the error
 * says whether the return of a `missing` voter would make it safe. */
static int check_metas(const struct check *c, struct err_text *why)
{
    const struct maintenance_request *r = c->request;
    const struct rec_meta_status *missing = NULL;
    unsigned voters = 0, named = 0, going = 0, staying = 0;
    for (const struct rec_meta_status *m = r->metas; m < r->metas + r->meta_count; m++) {
        if (!m->voter)
            continue;
        voters++;
        if (m->node == r->node || names_machine(c, m->address)) {
            named++;
            going += m->up;
        } else if (!absence(c, m)) {
            staying++;
        } else {
            missing = m;
        }
    }
    if (going == 0 || 2 * staying > voters)
        return 0;
    if (!missing || 2 * (voters - named) <= voters)
        return err_set(ERR_REFUSED, why,
                       "only %u of %u metaservers would remain, which is not a quorum; specify "
                       "fewer servers, or add metaservers",
                       voters - named, voters);
    return err_set(ERR_LOCKED, why, "the metaservers would lose quorum, because m%u is %s",
                   missing->node, absence(c, missing));
}

int maintenance_check_removal(const struct shard_table *table, const struct rec_meta_status *metas,
                              unsigned count, uint32_t node, struct err_text *why)
{
    const struct rec_meta_status *going = NULL;
    unsigned voters = 0, staying = 0;
    bool is_counted_on = false;
    for (const struct rec_meta_status *m = metas; m < metas + count; m++) {
        voters += m->voter;
        if (!m->voter || !m->up)
            continue;
        if (is_resting(table, m) || is_drained(table, m->address)) {
            going = m;
        } else {
            staying++;
            is_counted_on |= m->node == node;
        }
    }
    /* Refuse only if the voters that stay are a majority with `node`, and none without it. */
    if (!going || !is_counted_on || 2 * staying <= voters || 2 * (staying - 1) > voters - 1)
        return 0;
    return err_set(ERR_REFUSED, why,
                   "quorum would depend on m%u, which is %s; remove that metaserver first, or "
                   "activate its server",
                   going->node,
                   is_resting(table, going) ? "in maintenance" : "on a drained server");
}

/* Adds to `is_going` each draining target whose host has a target in that set. A draining target
 * cannot be marked as in maintenance, but it goes down with its host. Until the drain ends, it may
 * have a shard's last copy. */
static void add_draining(const struct shard_table *table, bool *is_going)
{
    const struct target *all = table->targets;
    for (unsigned i = 0; i < table->target_count; i++)
        for (unsigned k = 0; all[i].admin == TARGET_DRAINING && k < table->target_count; k++)
            is_going[i] |= is_going[k] && strcmp(all[i].host, all[k].host) == 0;
}

int maintenance_check(const struct maintenance_request *request, struct err_text *why)
{
    struct check c = {.request = request, .table = request->view->table};
    struct slice cursor = request->targets;
    struct rec_target_ref ref;
    for (unsigned i = 0; i < c.table->target_count; i++) {
        const struct target *t = &c.table->targets[i];
        const struct target_view *seen = plan_view_of(request->view, t->id);
        if (t->state == TARGET_UP && !(seen && seen->heard))
            return err_set(ERR_BUSY, why, "the newly elected leader has not heard from %s yet",
                           t->name);
    }
    c.is_named = xcalloc(c.table->target_count + 1, sizeof *c.is_named);
    while (rec_target_ref_next(&cursor, &ref))
        if (shard_table_target(c.table, ref.target))
            c.is_named[index_of(&c, ref.target)] = true;
    c.is_resting = xcalloc(c.table->target_count + 1, sizeof *c.is_resting);
    for (unsigned i = 0; i < c.table->target_count; i++)
        c.is_resting[i] = c.table->targets[i].admin == TARGET_MAINTENANCE;
    add_draining(c.table, c.is_named);
    add_draining(c.table, c.is_resting);
    c.domains = domains_create(c.table, NULL);
    int status = check_shards(&c, why);
    if (status == 0)
        status = check_metas(&c, why);
    domains_destroy(c.domains);
    free(c.is_named);
    free(c.is_resting);
    return status;
}
