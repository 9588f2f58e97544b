/* A metaserver with an outdated directory changes nothing, and runs no Raft. It tells the end of
 * its log to `cairn upgrade finish`, which compares all metaservers and then sends meta_migrate.
 * Each other request is refused with the command to run.
 *
 * The migration runs on a worker, so that the loop still answers, also to the watchdog. */
#include "metaserver/backup/migration.h"

#include "common/base/log.h"
#include "common/net/work.h"
#include "metaserver/backup/exchange.h"
#include "metaserver/backup/log_survey.h"

#include "common/base/banned.h"

struct waiting {
    struct work work;
    struct metaserver *m;
    struct log_survey survey;
    meta_request_fn *on_member_state;
    struct work_pool *pool;
    struct rpc_request *request; /* whose migration runs; nullptr = none */
    struct msg_meta_migrate order;
    struct err_text why; /* of work.status */
    bool is_over;
};

static void answer_member(const struct waiting *w, struct rpc_request *take_request)
{
    const struct raft_config *config = &w->survey.config;
    struct rec_meta_status metas[RAFT_MEMBERS_MAX];
    struct log_vote vote;
    log_store_vote(w->m->log, &vote);
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_server *s = &config->servers[i];
        metas[i] = (struct rec_meta_status){.node = s->id,
                                            .address = slice_of(s->address, s->address_size),
                                            .voter = s->voter,
                                            .space_level = SPACE_UNHEARD};
    }
    rpc_answer(take_request,
               MESSAGE(meta_member_r, .cluster = w->m->cluster, .node = (uint32_t)w->m->options.id,
                       .role = MEMBER_OUTDATED, .term = vote.term, .last_index = w->survey.index,
                       .last_term = w->survey.term, .checkpoint_age_ms = UINT64_MAX,
                       .metas = {.count = config->count, .items = metas}));
}

static void run_migration(struct work *work)
{
    struct waiting *w = CONTAINER_OF(work, struct waiting, work);
    work->status = w->order.source == w->m->options.id
                       ? migration_lead(w->m, w->order.term, &w->why)
                       : migration_follow(w->m, &w->why);
}

/* Also after a failure the directory is opened again, because the exchange may have begun. */
static void end_migration(struct work *work)
{
    struct waiting *w = CONTAINER_OF(work, struct waiting, work);
    if (work->status == 0) {
        log_info("meta.migrated", "source=m%u: the old files are in %s/" EXCHANGE_KEPT ".*",
                 w->order.source, w->m->options.data);
        rpc_answer(w->request, MESSAGE(done_r));
    } else {
        log_error("meta.migrate", "why=\"%s\"", w->why.text);
        rpc_reply_error(w->request, work->status, w->why.text, nullptr);
    }
    w->request = nullptr;
    w->is_over = true;
    loop_stop(w->m->loop);
}

static void begin_migration(struct waiting *w, struct rpc_request *take_request)
{
    int status =
        w->request || w->is_over ? -ERR_BUSY : decode_meta_migrate(take_request->body, &w->order);
    if (status == 0 && w->order.source == 0) /* the tool only asks whether the request is known */
        status = -ERR_INVALID;
    if (status == 0)
        status = work_submit(w->pool, &w->work);
    if (status == 0)
        w->request = take_request;
    else
        rpc_reply_error(take_request, status, nullptr, nullptr);
}

static void dispatch(void *arg, struct rpc_request *take_request)
{
    struct waiting *w = arg;
    bool is_server = !take_request->remote->has_client_key;
    if (is_server && take_request->code == MSG_meta_member)
        answer_member(w, take_request);
    else if (is_server && take_request->code == MSG_member_state)
        w->on_member_state(w->m, take_request);
    else if (is_server && take_request->code == MSG_meta_migrate)
        begin_migration(w, take_request);
    else
        rpc_reply_error(take_request, -ERR_NOT_LEADER,
                        "its metadata is outdated; on a server, run: cairn upgrade finish", "");
}

int migration_await(struct metaserver *m, struct service *service, meta_request_fn *on_member_state,
                    struct err_text *why)
{
    struct waiting w = {.work = {.run = run_migration, .done = end_migration},
                        .m = m,
                        .on_member_state = on_member_state,
                        .survey = log_survey_take(m)};
    struct rpc_identity identity = {.cluster = m->cluster,
                                    .tls = m->tls,
                                    .role = ROLE_META,
                                    .node = (uint32_t)m->options.id,
                                    .instance = random_u64()};
    struct rpc_server_options options = {.address = m->options.listen,
                                         .identity = &identity,
                                         .encrypt = m->encrypt,
                                         .dispatch = dispatch,
                                         .arg = &w};
    struct rpc_server *server;
    int status = rpc_server_create(m->loop, &options, &server, why);
    if (status != 0)
        return status;
    w.pool = work_pool_create(m->loop, 1, 1);
    log_error("meta.outdated", "%s", why->text);
    service_ready(service, m->loop);
    loop_run(m->loop);
    status = w.is_over ? 0 : -ERR_CANCELLED;
    work_pool_destroy(w.pool); /* a migration that has begun runs to its end */
    rpc_server_destroy(server);
    return status;
}
