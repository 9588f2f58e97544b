/* Lists the clients and their sessions. Each row combines the replicated state with what only the
 * leader knows, such as when it last heard from the client. */
#include "metaserver/status/client_list.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/visits.h"
#include "metaserver/targets/exports.h"
#include "metaserver/targets/last_figures.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

void client_list_on_clients(struct metaserver *m, struct rpc_request *take_request)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct msg_client_list_r r = {.targets = 0};
    struct fs_client row;
    struct bytes rows = {0}; /* rows: struct fs_client each */
    unsigned count = 0;
    for (; fs_next_client(meta_view(m), count ? &row.id : NULL, &row) == 0; count++) {
        visits_update(m, &row);
        bytes_append(&rows, &row, sizeof row);
    }
    bool is_partial = last_figures_any_is_away(m);
    struct rec_client_info *items = xcalloc(count + 1, sizeof *items);
    for (unsigned i = 0; i < count; i++) {
        const struct fs_client *c = (const struct fs_client *)(const void *)rows.data + i;
        items[i] = (struct rec_client_info){.client = c->id,
                                            .name = slice_str(c->name),
                                            .rights = c->rights,
                                            .path = slice_str(c->path),
                                            .sessions = c->sessions,
                                            .added_ns = c->added_ns,
                                            .seen_ns = c->seen_ns,
                                            .as_uid = c->as_uid,
                                            .as_gid = c->as_gid,
                                            .release = slice_str(c->program.release),
                                            .level_max = c->program.level_max,
                                            .is_refused = c->is_refused,
                                            .root = c->root,
                                            .space = c->space,
                                            .space_used = exports_used(m, export_of(c->root)),
                                            .is_space_partial = is_partial && c->root != 0};
    }
    /* A removed key loses its access to a target only when that target has the new allowlist. */
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        bool is_up = t->targets[i].state == TARGET_UP;
        r.targets += is_up;
        r.targets_told += is_up && h && h->index_seen >= m->allowlist_index;
    }
    r.clients = (struct wire_list){.count = count, .items = items};
    rpc_answer(take_request, MESSAGE_OF(client_list_r, &r));
    bytes_release(&rows);
    free(items);
}

void client_list_on_sessions(struct metaserver *m, struct rpc_request *take_request)
{
    struct fs_session row = {.id = 0};
    struct bytes rows = {0};
    uint32_t count = 0;
    for (; fs_next_session(meta_view(m), row.id, &row) == 0; count++) {
        struct fs_client client;
        bool has_key = fs_find_client(meta_view(m), &row.owner, &client) == 0;
        struct rec_session_info info = {.session = row.id,
                                        .owner = row.owner,
                                        .name = slice_str(row.name),
                                        .mount = slice_str(row.mount),
                                        .client = slice_str(has_key ? client.name : ""),
                                        .heard_ms = UINT32_MAX};
        sessions_describe(m, &info);
        put_rec_session_info(&rows, &info);
    }
    rpc_answer(take_request,
               MESSAGE(session_list_r, .sessions = {.count = count, .raw = bytes_slice(&rows)},
                       .term = m->leader_term, .total = sessions_load(m)));
    bytes_release(&rows);
}
