/* Adds and removes one metaserver at a time (meta_change.h).
 *
 * Each command is a loop: it fetches the list of members, and asks the leader for the next
 * change that is still missing. It needs no other state, so it survives a change of the leader,
 * and can be run again. A new metaserver is first added as a *learner*, which has no vote. The
 * leader answers its promotion with -ERR_BUSY until it has caught up. */
#include "admin/requests/meta_change.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/net/loop.h"
#include "admin/text/text.h"
#include "admin/requests/connect.h"
#include "admin/requests/member.h"

enum {
    POLL_US = 100000,
    ASK_MS = 10000,
    SAY_MS = 2000,
};

static int ask_leader(const struct member *leader, struct wire_message change, struct err_text *why)
{
    struct bytes answer = {0};
    int status = member_ask(leader->key, leader->address, change, ASK_MS, MSG_done_r, &answer, why);
    bytes_release(&answer);
    if (status == 0)
        command_note_change();
    return status;
}

static int ask_change(const struct member *leader, enum meta_change_kind kind, uint32_t node,
                      const char *address, struct err_text *why)
{
    return ask_leader(
        leader,
        MESSAGE(meta_change, .kind = (uint8_t)kind, .node = node, .address = slice_str(address)),
        why);
}

/* A repeated change does no harm, and the next list of members shows the outcome. */
static bool may_ask_again(int status)
{
    return status == 0 || status == -ERR_BUSY || status == -ERR_NOT_LEADER ||
           status == -ERR_TIMEOUT || status == -ERR_CLOSED || status == -ERR_UNREACHABLE;
}

static const struct member *find_node(const struct members *all, uint32_t node)
{
    for (unsigned i = 0; i < all->count; i++)
        if (all->items[i].node == node)
            return &all->items[i];
    return NULL;
}

static unsigned voters_of(const struct members *all)
{
    unsigned voters = 0;
    for (unsigned i = 0; i < all->count; i++)
        voters += all->items[i].is_voter;
    return voters;
}

static int fetch_with_leader(const char *cluster, struct members *ret, struct err_text *why)
{
    int status = members_fetch(cluster, ret, why);
    if (status == 0 && !ret->leader)
        status = err_set(ERR_NOT_LEADER, why, "there is no leader");
    if (status != 0)
        members_release(ret);
    return status;
}

static int give_up(const char *what, uint32_t node, unsigned wait_s, const struct err_text *why)
{
    return complain_text(EXIT_NO_LEADER,
                         "m%u was not %s within %u s: %s\n"
                         "  try: cairn meta ls, then run this command again",
                         node, what, wait_s, why->text);
}

static int refused(const char *what, uint32_t node, int status, const struct err_text *why)
{
    enum exit_code code = status == -ERR_EXISTS ? EXIT_REFUSED : (enum exit_code)exit_of(status);
    return complain_text(code, "m%u cannot be %s: %s\n  try: cairn meta ls", node, what, why->text);
}

/* ---- add ---- */

struct adding {
    uint32_t node;
    const char *address;
    uint64_t said_ms; /* no progress is printed before this time */
    enum meta_keeper keeper;
    bool is_learner_said, is_silence_said, is_done;
};

static void say_progress(struct adding *a, const struct members *all, const struct member *one)
{
    char have[TEXT_SIZE], all_text[TEXT_SIZE];
    if (loop_now_ms() < a->said_ms)
        return;
    a->said_ms = loop_now_ms() + SAY_MS;
    if (one->is_up)
        (void)fprintf(stderr, "m%u has %s of %s %s\n", a->node, text_count(one->match_index, have),
                      text_count(all->leader->said.last_index, all_text),
                      text_plural(all->leader->said.last_index, "entry", "entries"));
    else if (a->keeper == KEPT_BY_COMMAND && !a->is_silence_said)
        (void)fprintf(stderr, "waiting for m%u at %s to respond to the leader\n", a->node,
                      one->address);
    else if (a->keeper == KEPT_BY_OPERATOR)
        (void)fprintf(
            stderr,
            "m%u is not responding at %s yet; start it there with join = yes and an empty "
            "data directory\n",
            a->node, one->address);
    a->is_silence_said = !one->is_up;
}

/* One step towards a voter: added, caught up, promoted. */
static int add_step(struct adding *a, const struct members *all, struct err_text *why)
{
    const struct member *one = find_node(all, a->node);
    if (!one)
        return ask_change(all->leader, META_CHANGE_ADD, a->node, a->address, why);
    if (strcmp(one->address, a->address) != 0)
        return err_set(ERR_EXISTS, why,
                       "m%u already exists at %s; remove it first, or choose another number",
                       a->node, one->address);
    if (one->is_voter) {
        a->is_done = true;
        return 0;
    }
    if (!a->is_learner_said)
        (void)fprintf(stderr, "m%u is a learner (non-voting) and is syncing\n", a->node);
    a->is_learner_said = true;
    int status = ask_change(all->leader, META_CHANGE_PROMOTE, a->node, "", why);
    if (status == -ERR_BUSY)
        say_progress(a, all, one);
    /* -ERR_INVALID: another command has promoted it meanwhile. The next list shows that. */
    return status == -ERR_INVALID ? -ERR_BUSY : status;
}

int meta_add(const char *cluster, uint32_t node, const char *address, unsigned wait_s,
             enum meta_keeper keeper)
{
    struct adding a = {
        .node = node, .address = address, .keeper = keeper, .said_ms = loop_now_ms() + SAY_MS};
    struct err_text why = {""};
    char took[TEXT_SIZE];
    uint64_t begun = loop_now_ms(), end = begun + wait_s * 1000ull;
    while (loop_now_ms() < end) {
        struct members all;
        int status = fetch_with_leader(cluster, &all, &why);
        if (status == 0) {
            status = add_step(&a, &all, &why);
            if (a.is_done)
                (void)printf(
                    "m%u became a voter after %s; the cluster has %u %s now\n", node,
                    text_duration(loop_now_ms() - begun, took), voters_of(&all),
                    text_plural(voters_of(&all), "voting metaserver", "voting metaservers"));
            members_release(&all);
        }
        if (a.is_done)
            return EXIT_GOOD;
        if (!may_ask_again(status))
            return refused("added", node, status, &why);
        if (status != 0)
            (void)usleep(POLL_US);
    }
    return give_up("promoted to voter", node, wait_s, &why);
}

/* ---- the first ones ---- */

static const struct member *find_address(const struct members *all, const char *address)
{
    for (unsigned i = 0; i < all->count; i++)
        if (strcmp(all->items[i].address, address) == 0)
            return &all->items[i];
    return NULL;
}

int meta_enlist(const char *cluster, const char *address, unsigned count_max, uint32_t used,
                uint32_t *ret_node, struct err_text *why)
{
    uint64_t end = loop_now_ms() + REMOVE_WAIT_S * 1000ull;
    int status;
    do {
        struct members all;
        status = fetch_with_leader(cluster, &all, why);
        if (status == 0) {
            const struct member *own = find_address(&all, address);
            uint32_t last = all.items[all.count - 1].node;
            last = last > used ? last : used;
            bool is_decided = own || all.count >= count_max;
            *ret_node = own ? own->node : 0;
            if (!is_decided)
                status = ask_change(all.leader, META_CHANGE_ADD, last + 1, address, why);
            members_release(&all);
            if (is_decided)
                return 0;
        }
        if (status != 0)
            (void)usleep(POLL_US);
        /* Exists: another host was given this number at the same time. */
    } while ((may_ask_again(status) || status == -ERR_EXISTS) && loop_now_ms() < end);
    return status ? status : err_set(ERR_TIMEOUT, why, "the membership change timed out");
}

int meta_promote_all(const char *cluster, unsigned wait_s)
{
    struct members all;
    struct err_text why = {""};
    int status = fetch_with_leader(cluster, &all, &why), code = EXIT_GOOD;
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    for (unsigned i = 0; code == EXIT_GOOD && i < all.count; i++)
        if (!all.items[i].is_voter)
            code =
                meta_add(cluster, all.items[i].node, all.items[i].address, wait_s, KEPT_BY_COMMAND);
    members_release(&all);
    return code;
}

/* ---- remove ---- */

/* A host that is offline finds the cluster again only if it knows a metaserver that stays (B23).
 * With several that is likely, so the note is printed only if one is left. */
static void say_removed(const struct members *all, uint32_t node, enum meta_keeper keeper)
{
    unsigned voters = voters_of(all);
    (void)printf("m%u was removed; the cluster has %u %s now%s\n", node, voters,
                 text_plural(voters, "voting metaserver", "voting metaservers"),
                 keeper == KEPT_BY_OPERATOR
                     ? ". Stop the removed metaserver; its data directory is no longer needed"
                     : "");
    if (voters == 1)
        (void)printf("note: a server or client that is offline now may know only m%u. If it does "
                     "not reconnect,\n  add the line %s to its file " CLIENT_DIR_DEFAULT
                     "/metaservers\n",
                     node, all->leader->address);
}

int meta_remove(const char *cluster, uint32_t node, unsigned voters_min, unsigned wait_s,
                enum meta_keeper keeper)
{
    struct err_text why = {""};
    uint64_t end = loop_now_ms() + wait_s * 1000ull;
    bool was_there = false;
    while (loop_now_ms() < end) {
        struct members all;
        int status = fetch_with_leader(cluster, &all, &why);
        if (status == 0) {
            bool is_there = find_node(&all, node) != NULL;
            if (is_there)
                status = ask_leader(all.leader,
                                    MESSAGE(meta_change, .kind = META_CHANGE_REMOVE, .node = node,
                                            .voters_min = (uint8_t)voters_min),
                                    &why);
            else if (was_there)
                say_removed(&all, node, keeper);
            members_release(&all);
            if (!is_there && was_there)
                return EXIT_GOOD;
            if (!is_there)
                return complain_text(EXIT_NOT_FOUND,
                                     "there is no metaserver named 'm%u'\n"
                                     "  try: cairn meta ls",
                                     node);
            was_there = true;
        }
        if (!may_ask_again(status))
            return refused("removed", node, status, &why);
        if (status != 0)
            (void)usleep(POLL_US);
    }
    return give_up("removed", node, wait_s, &why);
}
