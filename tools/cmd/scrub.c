/* cairn scrub: makes targets scrub at full speed, or with --slow at the normal rate again. With
 * --wait it prints the result of each disk, and then checks all files. */
#include <stdio.h>
#include <unistd.h>

#include "admin/check/damage.h"
#include "admin/requests/targets.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

enum { POLL_MS = 200 };

/* The scrub of one target. */
struct scrub {
    uint32_t target;
    enum scrub_action action; /* to be sent next */
    struct msg_scrub_r reply; /* the last one */
    bool is_over;
};

struct scrubs {
    struct scrub *items;
    unsigned count;
    bool is_partial; /* some disk was not read to its end, or not repaired */
};

[[noreturn]] static void die_of_scrub(const struct disks *d, int status)
{
    die(exit_of(status), "the scrub failed: %s", d->why.text);
}

/* The named targets, or all. One that is not up and holds nothing is left out. */
static struct scrubs choose_targets(struct disks *d, const struct arguments *a)
{
    struct msg_status_r s;
    struct target_set set = {.count = 0};
    struct rec_target_status t;
    int status = status_fetch(d->admin, scratch_bytes(), &s, &d->why);
    if (status == 0 && a->word_count > 0)
        status = targets_choose(&s, a->words, a->word_count, false, &set, &d->why);
    if (status != 0)
        die_of_scrub(d, status);
    struct scrubs all = {.items = scratch((s.targets.count + 1) * sizeof *all.items)};
    enum scrub_action action = option_given(a, "slow") ? SCRUB_SLOW : SCRUB_START;
    while (rec_target_status_next(&s.targets.raw, &t)) {
        bool is_chosen = a->word_count == 0 || target_set_has(&set, t.target);
        if (is_chosen && (t.state == TARGET_UP || t.slots > 0))
            all.items[all.count++] = (struct scrub){.target = t.target, .action = action};
    }
    return all;
}

/* Starts or polls one target's scrub. Starts it again if the server restarted before it had saved
 * the request. */
static int ask_target(struct disks *d, void *arg)
{
    struct scrub *s = arg;
    struct bytes answer = {0};
    uint64_t incarnation = s->reply.incarnation;
    int status = disks_ask(d, s->target, MESSAGE(scrub, .action = (uint8_t)s->action), &answer);
    if (status == 0)
        status = decode_scrub_r(bytes_slice(&answer), &s->reply);
    bytes_release(&answer);
    if (status != 0)
        return status;
    bool has_forgotten =
        s->action == SCRUB_ASK && s->reply.incarnation != incarnation && !s->reply.is_hurried;
    s->action = has_forgotten ? SCRUB_START : SCRUB_ASK;
    s->is_over = !has_forgotten && !s->reply.is_hurried;
    return 0;
}

static void print_result(const char *name, const struct msg_scrub_r *r)
{
    uint64_t bad = r->blocks_repaired + r->blocks_lost + r->chunks_unusable + r->chunks_left;
    if (bad + r->pieces_differing == 0)
        (void)printf("%s: all blocks are good\n", name);
    if (r->pieces_differing > 0)
        (void)printf("%s: the data differs from other replicas in %s %s\n", name,
                     fmt_count(r->pieces_differing),
                     text_plural(r->pieces_differing, "place", "places"));
    if (r->pieces_uncompared > 0)
        (void)printf("%s: up to %s were not compared with other replicas, because the data is "
                     "being written, a replica is not in sync, or an upgrade is not finished\n",
                     name, fmt_bytes(r->pieces_uncompared << 20));
    if (bad > 0)
        (void)printf("%s: blocks repaired %s, lost %s; chunks unusable %s, not repaired %s\n", name,
                     fmt_count(r->blocks_repaired), fmt_count(r->blocks_lost),
                     fmt_count(r->chunks_unusable), fmt_count(r->chunks_left));
    (void)fflush(stdout);
}

/* Asks each target that is not done. Returns true if some are still scrubbing. */
static bool ask_all(struct disks *d, struct scrubs *all, bool prints)
{
    bool is_running = false;
    for (struct scrub *s = all->items; s < all->items + all->count; s++) {
        if (s->is_over)
            continue;
        const struct target *t = shard_table_target(&d->table, s->target);
        bool is_up = t && t->state == TARGET_UP;
        int status = is_up ? disks_persist(d, ask_target, s) : ask_target(d, s);
        if (status == -ERR_UNAVAILABLE && !shard_table_target(&d->table, s->target)) {
            s->is_over = true; /* it has left the cluster meanwhile */
        } else if (status == -ERR_UNAVAILABLE) {
            (void)complain_text(EXIT_PARTIAL, "not scrubbed: %s", d->why.text);
            s->is_over = all->is_partial = true;
        } else if (status != 0) {
            die_of_scrub(d, status);
        } else if (s->is_over && prints) {
            print_result(disks_name(d, s->target), &s->reply);
            all->is_partial |= s->reply.chunks_left + s->reply.pieces_uncompared > 0;
        }
        is_running |= !s->is_over;
    }
    return is_running;
}

static void print_differing(const struct damage *found)
{
    for (size_t i = 0; i < found->name_count; i++)
        if (found->names[i].file->differs) {
            (void)printf("replicas differ: ");
            (void)text_print_name(stdout, found->names[i].path);
            (void)putchar('\n');
        }
}

static void release_damage(void *found)
{
    damage_release(found);
}

static int check_files(struct disks *d, bool is_partial)
{
    struct damage *found = scratch(sizeof *found);
    if (disks_refresh(d) != 0)
        die(EXIT_NO_LEADER, "the files were not checked: %s", d->why.text);
    int status = damage_find(d, found);
    scratch_defer(release_damage, found);
    if (status == 0)
        status = damage_tell(d, found);
    print_differing(found);
    if (status != 0)
        die(exit_of(status), "the files were not checked: %s", d->why.text);
    uint64_t damaged = found->damaged_count + found->differing_count;
    (void)printf("files: %s, damaged %s, not checked %s%s\n", fmt_count(found->file_count),
                 fmt_count(damaged), fmt_count(found->unchecked_count),
                 damaged > 0 ? "; see: cairn damage ls" : "");
    if (is_partial || found->unchecked_count > 0)
        return EXIT_PARTIAL;
    return damaged > 0 ? EXIT_ERROR : EXIT_GOOD;
}

static int run_scrub(const struct arguments *a)
{
    bool waits = option_given(a, "wait"), is_slow = option_given(a, "slow");
    if (waits && is_slow)
        die(EXIT_USAGE, "--wait and --slow cannot be combined");
    struct disks *d = open_disks(command_cluster(a));
    struct scrubs all = choose_targets(d, a);
    if (waits) {
        while (ask_all(d, &all, true))
            (void)usleep(POLL_MS * 1000);
        return check_files(d, all.is_partial);
    }
    (void)ask_all(d, &all, false);
    (void)puts(is_slow ? "The scrub continues at its normal rate."
                       : "The scrub is running at full speed. To watch its progress: cairn status");
    return all.is_partial ? EXIT_PARTIAL : EXIT_GOOD;
}

const struct command command_scrub = {
    .name = "scrub",
    .run = run_scrub,
    .usage = "[NAME...] [--wait | --slow]",
    .summary = "verify, compare and repair the data on all or some disks now, at full speed",
    .examples = "cairn scrub --wait\n"
                "cairn scrub n3\n",
    .words_max = 64,
    .options = {OPTION_CLUSTER,
                {"wait", 0, OPTION_SWITCH, NULL, "wait for the end, then check all files"},
                {"slow", 0, OPTION_SWITCH, NULL, "return to the normal background rate"}},
};
