/* The part of `cairn status` that reports fault tolerance: how many disks, servers, racks or zones
 * each shard table can lose. A table has three values: `now`, with the slots that have the data and
 * are up; `placed`, as if all disks were up; and `wanted`, which the cold rules ask of a code.
 * cold_spare is how many more disks the weakest cold table can lose now. */
#include "metaserver/status/status_tolerance.h"

#include "metaserver/cluster/tolerances.h"
#include "metaserver/mover/reconciler.h"

#include "common/base/banned.h"

void status_fill_tolerances(struct metaserver *m, struct rec_table_tolerance rows[TABLE_COUNT],
                            struct msg_status_r *r)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    const struct domains *domains = tolerances_domains(m->tolerances, table);
    struct layout_set unused = fs_layouts_unused(m->fs);
    struct tolerance wanted[LAYOUT_END];
    int64_t cold_spare = PARITY_MAX;
    r->rack_count = domains_count(domains, CLASS_COUNT, DOMAIN_RACK);
    r->zone_count = domains_count(domains, CLASS_COUNT, DOMAIN_ZONE);
    r->tolerances = (struct wire_list){.items = rows};
    reconciler_find_wanted(m, wanted);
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
