/* The part of `cairn status` that says what each table survives, and what its policies ask for. */
#include "metaserver/cluster/tolerances.h"
#include "metaserver/daemon.h"
#include "metaserver/fs/cold/cold.h"

#include "common/base/banned.h"

/* A rule that is not forced promises what the replicas of its directory survive, and a server. */
static void find_wanted(struct metaserver *m, struct tolerance ret_wanted[LAYOUT_END])
{
    const struct shard_table *table = fs_shard_table(m->fs);
    struct wire_attr attr;
    for (struct fs_cold_rule rule = {.dir = 0};
         fs_next_cold_rule(meta_view(m), rule.dir + 1, &rule) == 0;) {
        if (rule.layout == 0 || rule.is_forced || fs_get_attr(meta_view(m), rule.dir, &attr) != 0 ||
            attr.layout == 0)
            continue;
        struct tolerance its = tolerance_max(tolerance_promised(m->tolerances, table, attr.layout),
                                             TOLERANCE_OF_A_SERVER);
        ret_wanted[rule.layout] = tolerance_max(ret_wanted[rule.layout], its);
    }
}

void status_fill_tolerances(struct metaserver *m, struct rec_table_tolerance rows[TABLE_COUNT],
                            struct msg_status_r *r)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    const struct domains *domains = tolerances_domains(m->tolerances, table);
    struct layout_set unused = fs_layouts_unused(m->fs);
    struct tolerance wanted[LAYOUT_END] = {{{0}}};
    int64_t cold_spare = PARITY_MAX;
    r->rack_count = domains_count(domains, CLASS_COUNT, DOMAIN_RACK);
    r->zone_count = domains_count(domains, CLASS_COUNT, DOMAIN_ZONE);
    r->tolerances = (struct wire_list){.items = rows};
    find_wanted(m, wanted);
    TABLE_EACH(layout) {
        if (!table->shards[layout] || layout_set_has(unused, layout))
            continue;
        struct tolerance now = tolerance_now(m->tolerances, table, layout);
        rows[r->tolerances.count++] = (struct rec_table_tolerance){
            .layout = layout,
            .now = tolerance_pack(now),
            .placed = tolerance_pack(tolerance_placed(m->tolerances, table, layout)),
            .wanted = tolerance_pack(wanted[layout])};
        if (layout_is_cold(layout) && now.of[DOMAIN_DISK] < cold_spare)
            cold_spare = now.of[DOMAIN_DISK]; /* NOLINT(bugprone-signed-char-misuse): a number */
    }
    r->cold_spare = r->cold_bytes > 0 ? cold_spare : 0;
}
