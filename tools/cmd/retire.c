/* cairn server retire: moves the metaservers and the chunks off servers, and removes them. It keeps
 * no state: each run sees in the leader's status what is left to do. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/level.h"
#include "tools/cli/confirm.h"
#include "admin/requests/meta_change.h"
#include "admin/requests/voter_plan.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/host/host_disks.h"
#include "tools/host/host_enter.h"
#include "admin/report/duties.h"
#include "admin/report/job_text.h"
#include "admin/report/take_out.h"

#include "common/base/banned.h"

enum { LEARN_S = 7 }; /* programs ask for the list of metaservers every 3 s */

struct retirement {
    const struct arguments *a;
    const char *cluster;
    struct blocking_client *client;
    struct bytes *status_bytes; /* what `status` points into */
    struct msg_status_r status;
    struct target_set set, first;          /* in the newest status, and in the first one */
    const char *names[TARGETS_CHOSEN_MAX]; /* the words that name chunkservers */
    unsigned name_count;
    struct voter_plan metas;
    struct slice duties; /* text: what stops with these machines */
    /* This machine, if it is a server of the cluster, and the caller is root. */
    struct host host;
    struct key key;
    bool is_candidate, is_leaving;
};

/* A metadata-only machine is not listed any more once its metaserver is removed. */
static void keep_server_names(struct retirement *r)
{
    struct target_set one;
    struct err_text why = {""};
    for (unsigned i = 0; i < r->a->word_count; i++)
        if (targets_choose(&r->status, &r->a->words[i], 1, false, &one, &why) == 0)
            r->names[r->name_count++] = r->a->words[i];
}

/* Fetches the status, and finds in it the targets and the metaservers that must still go. */
static void refresh(struct retirement *r)
{
    struct err_text why = {""};
    bytes_clear(r->status_bytes);
    int status = status_fetch(r->client, r->status_bytes, &r->status, &why);
    if (status != 0)
        die_of(status, "cannot get the cluster status (%s)", why.text);
    bool is_first = r->first.text[0] == '\0';
    status = is_first ? machines_choose(&r->status, r->a->words, r->a->word_count, &r->set, &why)
                      : targets_choose(&r->status, r->names, r->name_count, false, &r->set, &why);
    if (status != 0)
        die(exit_of(status),
            "%s\n  a server that has been retired is no longer listed; try: cairn server ls",
            why.text);
    if (is_first) {
        r->first = r->set;
        keep_server_names(r);
    }
    r->set.meta_count = r->first.meta_count;
    memcpy(r->set.metas, r->first.metas, sizeof r->set.metas);
    r->metas = voter_plan_of(&r->status, &r->set, r->metas.wanted);
}

/* Sets r->host if this machine has the address. */
static bool is_here(struct retirement *r, struct slice address)
{
    char text[HOST_ADDRESS_SIZE];
    struct slice machine = machine_of(address);
    if (machine.size == 0)
        return false;
    (void)snprintf(text, sizeof text, "%.*s", (int)machine.size, (const char *)machine.data);
    return host_find(text, NULL, &r->host, &(struct err_text){""}) == 0;
}

/* Finds out whether this machine is being retired, or can take over a metaserver. */
static void find_self(struct retirement *r)
{
    struct rec_target_status t, other;
    struct rec_meta_status m;
    struct err_text why = {""};
    char name[TARGET_NAME_MAX];
    if (host_key(&r->key, &why) != 0 ||
        memcmp(&r->key.cluster, &r->status.cluster, sizeof r->key.cluster) != 0)
        return;
    for (struct slice at = r->status.metas.raw; !r->is_leaving && rec_meta_status_next(&at, &m);)
        r->is_leaving = target_set_has_meta(&r->set, m.node) && m.node == host_meta_number() &&
                        is_here(r, m.address);
    struct host_disks *disks = scratch(sizeof *disks);
    bool is_server = host_disks_read(disks, &why) == 0;
    for (struct slice at = r->status.targets.raw;
         is_server && !r->is_candidate && !r->is_leaving && rec_target_status_next(&at, &t);) {
        if (!host_disks_find(disks, target_name(&r->status, t.target, name)) ||
            !is_here(r, t.address))
            continue;
        r->is_candidate = voter_plan_is_candidate(&r->status, &r->set, &t);
        r->is_leaving = targets_find_at(&r->status, &r->set, t.address, &other);
    }
}

/* ---- checks ---- */

static void check_machines(const struct retirement *r)
{
    struct rec_target_status t, chosen;
    char name[TARGET_NAME_MAX];
    if (!r->set.is_whole)
        die(EXIT_USAGE,
            "only whole servers can be retired\n  to empty a single disk: cairn disk drain %s",
            r->set.text);
    for (struct slice at = r->status.targets.raw; rec_target_status_next(&at, &t);)
        if (t.state != TARGET_OUT && !target_set_has(&r->set, t.target) &&
            targets_find_at(&r->status, &r->set, t.address, &chosen))
            die(EXIT_REFUSED,
                "refused: %s runs on the same machine\n"
                "  retire that server too; or, to keep the machine, use: cairn server drain",
                server_name(&r->status, &t, name));
}

/* Prints the plan of the drain. Its checks do not count if the drain is already running. */
static void check_chunks(const struct retirement *r)
{
    struct msg_job_plan_r plan;
    struct drain_found drain = {0};
    struct err_text why = {""};
    int status = admin_drain_of(r->client, &r->status, &r->set, DRAIN_SERVER, &drain, &why);
    if (status == 0)
        status = admin_plan(r->client, &r->set, scratch_bytes(), &plan, &why);
    if (status != 0)
        die(exit_of(status), "%s cannot be retired: %s", r->set.text, why.text);
    plan_print(stdout, &r->status, &r->set, &plan);
    (void)fflush(stdout);
    if (!plan.is_good && drain.job == 0)
        die(EXIT_REFUSED, "%s cannot be retired: a check has failed; nothing was changed",
            r->set.text);
}

/* Only the address ties a metaserver to a server. */
static void tell_unplaced(const struct msg_status_r *s)
{
    struct rec_meta_status m;
    struct rec_target_status t;
    for (struct slice metas = s->metas.raw; rec_meta_status_next(&metas, &m);) {
        bool is_placed = machine_of(m.address).size == 0 || m.metadata_only;
        for (struct slice at = s->targets.raw; !is_placed && rec_target_status_next(&at, &t);)
            is_placed = is_one_machine(m.address, t.address);
        if (!is_placed)
            (void)printf("note: m%u (%.*s) is not moved, because no chunkserver has its address; "
                         "keep its machine running\n",
                         m.node, (int)m.address.size, (const char *)m.address.data);
    }
}

static void check_metas(const struct retirement *r)
{
    const struct voter_plan *m = &r->metas;
    if (m->voters == 2 && m->next != 0) /* a half-done move of one, or the rest of three? */
        die(EXIT_REFUSED,
            "refused: only 2 metaservers are voting members\n"
            "  run the join line from cairn token on a server without a "
            "metaserver; or accept fewer metaservers: cairn meta remove m%u",
            m->next);
    if (m->lacking > m->candidate_count)
        die(EXIT_REFUSED,
            "refused: too few running servers would remain for %u %s\n"
            "  add or start a server, or add a small machine with: cairn join --metadata-only\n"
            "  or accept fewer metaservers: cairn meta remove m%u",
            m->wanted, text_plural(m->wanted, "metaserver", "metaservers"), m->next);
    if (m->lacking > 0 && !r->is_candidate && !m->may_remove)
        die(EXIT_REFUSED,
            "nothing was changed: m%u must move to another server, and this "
            "machine cannot host it\n"
            "  run the same command with sudo on one of: %s",
            m->next, m->candidates);
    if (m->next != 0)
        (void)printf(" \xe2\x9c\x93 metadata   voting metaservers afterwards: %u%s\n", m->wanted,
                     m->lacking > 0 && r->is_candidate ? "; this machine gets a metaserver" : "");
    tell_unplaced(&r->status);
    (void)fflush(stdout);
}

static void print_duties(const struct retirement *r)
{
    if (r->duties.size > 0)
        (void)printf("The following will stop when %s is retired:\n"
                     "%.*s",
                     r->first.text, (int)r->duties.size, (const char *)r->duties.data);
    (void)fflush(stdout);
}

static struct slice fetch_duties(const struct retirement *r)
{
    struct bytes *lines = scratch_bytes();
    struct err_text why = {""};
    int status = duties_describe(r->client, &r->status, &r->set, lines, &why);
    if (status != 0)
        die_of(status, "cannot list the clients (%s)", why.text);
    return bytes_slice(lines);
}

/* ---- steps ---- */

/* The new one votes before an old one goes, so the cluster survives a failure at any moment. */
static void move_metas(struct retirement *r)
{
    unsigned promised = r->metas.wanted;
    if (r->metas.lacking > 0 && r->is_candidate)
        exit_if_failed(enter_voter(&r->host, &r->key));
    for (refresh(r); r->metas.may_remove; refresh(r)) {
        (void)fflush(stdout);
        (void)sleep(LEARN_S); /* a mount may know only those that go */
        refresh(r);
        if (r->metas.may_remove)
            exit_if_failed(meta_remove(r->cluster, r->metas.next, r->metas.wanted, REMOVE_WAIT_S,
                                       KEPT_BY_COMMAND));
    }
    if (r->metas.voters < promised && r->metas.voters < 3)
        die(EXIT_PARTIAL, "not finished: another command has also removed a "
                          "metaserver, so fewer than 3 voting members remain\n"
                          "  run the join line from cairn token on a remaining "
                          "server without a metaserver, then repeat this command");
}

static void check_metas_moved(const struct retirement *r)
{
    if (r->metas.next != 0)
        die(EXIT_PARTIAL,
            "NOT safe to power off yet: m%u must still move, and each machine can "
            "host only one metaserver\n"
            "  run the same command on one of: %s",
            r->metas.next, r->metas.candidates);
}

/* The drain begins even if a metaserver must still move, and continues in the leader. */
static void drain_and_remove(struct retirement *r)
{
    struct job_wait wait = {.client = r->client, .status = &r->status, .set = &r->set};
    exit_if_failed(take_out_begin(&wait));
    check_metas_moved(r);
    exit_if_failed(job_wait(&wait));
    /* A drain may take days, in which the machines can get disks or metaservers. */
    refresh(r);
    check_machines(r);
    check_metas_moved(r);
    exit_if_failed(take_out_end(r->client, &r->set));
}

/* Stops the daemons of this machine if it has been retired, and prints the verdict. */
static void finish(const struct retirement *r)
{
    struct err_text why = {""};
    enter_say("removed", "%s", r->first.text);
    if (r->is_leaving &&
        (host_stop(&r->host, DEV_CHUNK, &why) != 0 || host_stop(&r->host, DEV_META, &why) != 0))
        die(EXIT_PARTIAL,
            "safe to power off, but the daemons on this machine could not be stopped: %s",
            why.text);
    if (!r->is_leaving || r->a->word_count > 1)
        (void)printf("Before you use a retired machine for something else, run this on it:\n"
                     "  sudo systemctl disable --now cairn-chunkserver cairn-metaserver\n");
    print_duties(r); /* again: the drain may have taken days */
    if (take_out_must_keep(&r->status))
        take_out_say_keep(r->first.text);
    (void)printf("%s: SAFE TO POWER OFF\n", r->first.text);
}

static int run_server_retire(const struct arguments *a)
{
    struct retirement r = {.a = a, .cluster = command_cluster(a), .status_bytes = scratch_bytes()};
    r.client = open_admin(r.cluster);
    refresh(&r);
    find_self(&r);

    check_machines(&r);
    if (r.set.count > 0)
        check_chunks(&r);
    check_metas(&r);
    r.duties = fetch_duties(&r);
    print_duties(&r);
    if (option_given(a, "dry-run"))
        return EXIT_GOOD;
    if (!option_given(a, "yes") && isatty(STDIN_FILENO) &&
        !confirm_on_terminal("Start the retirement?"))
        die(EXIT_REFUSED, "nothing was changed: not confirmed");

    move_metas(&r);
    if (r.set.count > 0)
        drain_and_remove(&r);
    else
        check_metas_moved(&r);
    finish(&r);
    return EXIT_GOOD;
}

const struct command command_server_retire = {
    .name = "retire",
    .run = run_server_retire,
    .usage = "NAME... [--dry-run] [--yes]",
    .summary = "move data and metaservers off servers, then remove the servers permanently",
    .examples = "sudo cairn server retire n2 n3\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER,
                {"dry-run", 'n', OPTION_SWITCH, NULL,
                 "only show the plan; exit 7 if a check fails"},
                {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};
