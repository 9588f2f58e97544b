/* Describes each metaserver, by combining the Raft configuration, the progress of the peers, their
 * reports of free space, and the rows of metadata-only machines. */
#include "metaserver/members/member_list.h"

#include "common/base/wall.h"
#include "metaserver/cluster/maintenance.h"

#include "common/base/banned.h"

bool member_list_find_machine(struct metaserver *m, const struct rec_meta_status *meta,
                              struct fs_machine *ret)
{
    return fs_get_machine(meta_view(m), meta->node, ret) == 0 &&
           slice_equal(slice_str(ret->address), meta->address);
}

/* Adds what the row of a metadata-only machine says, after space_fill. `place` is the metaserver's
 * position among the members. The name is borrowed until the next call for that position. */
static void fill_machine(struct metaserver *m, unsigned place, struct rec_meta_status *meta)
{
    struct fs_machine *row = &m->machines.rows[place];
    if (!member_list_find_machine(m, meta, row))
        return;
    meta->in_maintenance |= row->maintenance_end_ns > wall_cluster_ns();
    if (meta->machine.size > 0)
        return; /* its own report is newer */
    meta->machine = slice_str(row->name);
    meta->metadata_only = 1;
}

uint32_t member_list_fill(struct metaserver *m, struct rec_meta_status ret[RAFT_MEMBERS_MAX],
                          uint64_t *ret_commit)
{
    const struct raft_config *config = raft_driver_config(m->driver);
    struct raft_status status;
    raft_driver_status(m->driver, &status);
    *ret_commit = status.commit_index;
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_server *server = &config->servers[i];
        bool is_self = server->id == m->options.id;
        ret[i] =
            (struct rec_meta_status){.node = server->id,
                                     .address = slice_of(server->address, server->address_size),
                                     .up = is_self,
                                     .voter = server->voter,
                                     .joining = is_self && status.joining,
                                     .match_index = is_self ? status.last_index : 0};
        ret[i].in_maintenance = maintenance_covers(fs_shard_table(m->fs), ret[i].address);
        space_fill(m, server->id, &ret[i]);
        fill_machine(m, i, &ret[i]);
        for (unsigned j = 0; j < status.peer_count; j++) {
            if (status.peers[j].id != server->id || is_self)
                continue;
            ret[i].match_index = status.peers[j].match_index;
            ret[i].joining = status.peers[j].joining;
            ret[i].up = raft_driver_hears(m->driver, server->id);
        }
    }
    return config->count;
}
