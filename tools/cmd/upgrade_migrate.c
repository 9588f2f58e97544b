/* Leads the migration of outdated metaservers (docs/internals/upgrades.md).
 *
 * The *source* is the metaserver with the newest log, as Raft compares logs. It has each committed
 * entry. All voters must respond, so that each run chooses the same source, or finds that the
 * source leads already. Otherwise two runs could make two clusters. */
#include "tools/cmd/upgrade_migrate.h"

#include <stdio.h>
#include <unistd.h>

#include "admin/requests/meta_change.h"
#include "common/base/level.h"
#include "tools/cli/ask.h"

#include "common/base/banned.h"

constexpr unsigned WAIT_S = 24 * 3600; /* for one metaserver; the user can interrupt it */
constexpr unsigned PAUSE_US = 200'000;
constexpr unsigned LEADER_TRIES = 300; /* a minute: the source checks its database at the start */

static void release_members(void *all)
{
    members_release(all);
}

/* The list is empty if no metaserver responds to this key. */
static const struct members *fetch_members(const char *cluster)
{
    struct members *all = scratch(sizeof *all);
    (void)members_fetch(cluster, all, &(struct err_text){""});
    scratch_defer(release_members, all);
    return all;
}

static const struct members *await_leader(const char *cluster, unsigned tries)
{
    const struct members *all = fetch_members(cluster);
    while (!all->leader && --tries > 0) {
        (void)usleep(PAUSE_US);
        all = fetch_members(cluster);
    }
    return all;
}

/* -ERR_BUSY: it still works for an earlier run of this command. */
static void ask_to_migrate(const struct member *one, uint32_t source, uint64_t term)
{
    struct err_text why = {""};
    int status;
    (void)fflush(stdout);
    while ((status = member_ask(one->key, one->address,
                                MESSAGE(meta_migrate, .source = source, .term = term),
                                WAIT_S * 1000, MSG_done_r, scratch_bytes(), &why)) == -ERR_BUSY)
        (void)usleep(PAUSE_US);
    if (status == -ERR_REFUSED)
        die(EXIT_REFUSED, "m%u was not migrated: %s", one->node, why.text);
    if (status != 0)
        die(EXIT_ERROR, "m%u was not migrated: %s\n  nothing is lost; repeat: cairn upgrade finish",
            one->node, why.text);
    command_note_change();
}

/* Earlier releases do not know this request. This one does nothing for it, as it names no source.
 */
static bool runs_earlier_release(const struct member *one)
{
    return one->status == 0 && !member_is_outdated(one) &&
           member_ask(one->key, one->address, MESSAGE(meta_migrate), MEMBER_ASK_MS, MSG_done_r,
                      scratch_bytes(), &(struct err_text){""}) == -ERR_NOT_SUPPORTED;
}

/* ---- the source ---- */

/* True if the node votes, by the list of this metaserver. */
static bool votes_for(const struct member *lister, uint32_t node)
{
    struct rec_meta_status row;
    for (struct slice at = lister->said.metas.raw; rec_meta_status_next(&at, &row);)
        if (row.node == node)
            return row.voter;
    return false;
}

static bool has_newer_log(const struct msg_meta_member_r *a, const struct msg_meta_member_r *b)
{
    return a->last_term != b->last_term ? a->last_term > b->last_term
                                        : a->last_index > b->last_index;
}

static const struct member *choose_source(const struct members *all)
{
    const struct member *source = nullptr;
    for (const struct member *one = all->items; one < all->items + all->count; one++)
        if (member_is_outdated(one) && votes_for(one, one->node) &&
            (!source || has_newer_log(&one->said, &source->said)))
            source = one;
    if (!source)
        die(EXIT_REFUSED, "nothing was changed: no voting metaserver has metadata to convert\n"
                          "  see: cairn meta ls");
    return source;
}

/* A metaserver with an empty log has lost its directory, and knows nothing. */
static void require_voter(const struct member *one, const struct member *source)
{
    if (one->status != 0)
        die(EXIT_REFUSED,
            "nothing was changed: m%u at %s may have the newest metadata (%s)\n"
            "  install Cairn %s there, and start it. If its disk is lost, start it with an empty "
            "data directory. If the machine is lost, do that on another one with the same address\n"
            "  otherwise use cairn meta recover, and only on m%u, which is the newest survivor",
            one->node, one->address, one->why.text, this_program.release, source->node);
    if (runs_earlier_release(one))
        die(EXIT_REFUSED,
            "nothing was changed: m%u at %s still runs an earlier release\n"
            "  install this release there, and restart it; then repeat: cairn upgrade finish",
            one->node, one->address);
    if (!member_is_outdated(one) && one->said.last_index != 0)
        die(EXIT_REFUSED,
            "nothing was changed: m%u has current metadata, but there is no leader\n"
            "  try again; if no leader is elected, see: cairn meta recover",
            one->node);
}

/* The list `all` may be that of a metaserver that has missed a change of the members. */
static void require_voters(const struct members *all, const struct member *source)
{
    struct rec_meta_status row;
    unsigned voters = 0, outdated = 0;
    for (struct slice at = source->said.metas.raw; rec_meta_status_next(&at, &row);) {
        if (!row.voter)
            continue;
        const struct member *one = members_find(all, fmt("%u", row.node));
        if (!one)
            die(EXIT_REFUSED,
                "nothing was changed: the metaservers disagree about their members\n"
                "  try: cairn upgrade finish --cluster %s",
                source->address);
        require_voter(one, source);
        voters++;
        outdated += member_is_outdated(one);
    }
    if (2 * outdated <= voters)
        die(EXIT_REFUSED,
            "nothing was changed: too many metaservers have lost their data\n"
            "  use cairn meta recover, and only on m%u, which is the newest survivor",
            source->node);
}

bool migrate_without_leader(const char *cluster, enum consent consent)
{
    const struct members *all = fetch_members(cluster);
    unsigned outdated = members_count_outdated(all);
    if (outdated > 0 && outdated < all->count) /* the others may be electing a leader */
        all = await_leader(cluster, ELECTION_TRIES * 1'000'000 / PAUSE_US);
    if (all->leader || members_count_outdated(all) == 0)
        return false;
    const struct member *source = choose_source(all);
    require_voters(all, source);
    uint64_t term = 0;
    for (unsigned i = 0; i < all->count; i++)
        term = all->items[i].said.term > term ? all->items[i].said.term : term;
    confirm_harm(consent, fmt("This converts the metadata of an earlier release to Cairn %s. You "
                              "cannot downgrade after this step, and older clients are refused.",
                              this_program.release));
    (void)printf("Converting the metadata of m%u, which is the newest.\n", source->node);
    ask_to_migrate(source, source->node, term);
    if (!await_leader(cluster, LEADER_TRIES)->leader)
        die(EXIT_NO_LEADER,
            "m%u is migrated, but has not started\n  see its log; then repeat: cairn upgrade "
            "finish",
            source->node);
    (void)printf(
        "The servers use the formats of %s from now on. Mounts of earlier releases no longer "
        "work; remove them with cairn umount --force.\n",
        this_program.release);
    return true;
}

/* ---- the others ---- */

/* How many metaservers should vote: as many as before, if an outdated one tells that. An earlier
 * run may have ended before they could, so otherwise the largest odd number, as after joins. */
static unsigned voters_wanted(const struct members *all)
{
    for (const struct member *one = all->items; one < all->items + all->count; one++) {
        unsigned voters = 0;
        for (unsigned i = 0; member_is_outdated(one) && i < all->count; i++)
            voters += votes_for(one, all->items[i].node);
        if (voters == all->count)
            return voters;
    }
    return all->count - (all->count % 2 == 0);
}

static int promote(const char *cluster, const struct members *all)
{
    unsigned voters = 0, wanted = voters_wanted(all);
    const char *learners = "";
    for (unsigned i = 0; i < all->count; i++)
        voters += all->items[i].is_voter;
    for (const struct member *one = all->items; one < all->items + all->count; one++) {
        if (one->is_voter)
            continue;
        if (one->status != 0 || voters >= wanted) {
            learners = fmt("%s m%u", learners, one->node);
            continue;
        }
        int code = meta_add(cluster, one->node, one->address, WAIT_S, KEPT_BY_COMMAND);
        if (code != EXIT_GOOD)
            return code;
        voters++;
    }
    if (voters < wanted)
        return complain_text(EXIT_PARTIAL,
                             "these metaservers do not respond, and have no vote:%s\n"
                             "  start or remove them; then repeat: cairn upgrade finish",
                             learners);
    if (learners[0])
        (void)printf("Without a vote:%s. An even number of voters survives no more failures. To "
                     "give it a vote anyway, see: cairn meta add\n",
                     learners);
    return EXIT_GOOD;
}

/* A leader of the previous release would send an empty metaserver its log from before the last
 * raise of the level. Each metaserver may become the leader meanwhile. */
static void require_this_release(const struct members *all)
{
    const char *behind = "";
    for (const struct member *one = all->items; one < all->items + all->count; one++)
        if (runs_earlier_release(one))
            behind = fmt("%s m%u", behind, one->node);
    if (behind[0])
        die(EXIT_REFUSED,
            "outdated metadata cannot be replaced while these metaservers run an earlier "
            "release:%s\n  install this release there, and restart them, even if that interrupts "
            "the quorum; then repeat: cairn upgrade finish",
            behind);
}

/* The leader's checkpoint may still be from before the last raise of the level. */
static void renew_checkpoint(const struct member *leader)
{
    struct err_text why = {""};
    int status = member_ask(leader->key, leader->address, MESSAGE(meta_checkpoint), WAIT_S * 1000,
                            MSG_meta_checkpoint_r, scratch_bytes(), &why);
    if (status != 0)
        die(EXIT_ERROR, "m%u has written no checkpoint: %s\n  repeat: cairn upgrade finish",
            leader->node, why.text);
}

/* Waits until the metaserver has applied `index`, and counts in a quorum again if it is a voter.
 * The wait has no limit while it and a leader respond. */
static void await_caught_up(const char *cluster, uint32_t node, uint64_t index)
{
    const char *name = fmt("%u", node);
    for (unsigned silences = 0; silences < LEADER_TRIES; (void)usleep(PAUSE_US)) {
        struct members all;
        (void)members_fetch(cluster, &all, &(struct err_text){""});
        const struct member *one = members_find(&all, name);
        bool runs = all.leader && one && one->status == 0 && !member_is_outdated(one);
        bool has_caught_up =
            runs && one->said.applied_index >= index && !(one->is_voter && one->is_joining);
        members_release(&all);
        if (has_caught_up)
            return;
        silences = runs ? 0 : silences + 1;
    }
    die(EXIT_PARTIAL,
        "m%u has not fetched the metadata\n  see its log, and cairn meta ls; then repeat: cairn "
        "upgrade finish",
        node);
}

int migrate_rejoin(const char *cluster)
{
    const struct members *all = await_leader(cluster, LEADER_TRIES);
    if (!all->leader)
        die(EXIT_NO_LEADER, "the cluster has no leader\n  see: cairn meta ls");
    if (members_count_outdated(all) > 0) {
        require_this_release(all);
        renew_checkpoint(all->leader);
    }
    for (const struct member *one = all->items; one < all->items + all->count; one++)
        if (member_is_outdated(one)) {
            (void)printf("m%u fetches the metadata from m%u.\n", one->node, all->leader->node);
            ask_to_migrate(one, all->leader->node, 0);
        }
    if (members_count_outdated(all) > 0)
        (void)printf("Each of these metaservers keeps its old files in its data directory, in the "
                     "subdirectory before-migration.N with the highest number.\n");
    (void)fflush(stdout);
    for (const struct member *one = all->items; one < all->items + all->count; one++)
        if (member_is_outdated(one))
            await_caught_up(cluster, one->node, all->leader->said.commit_index);
    return promote(cluster, all);
}
