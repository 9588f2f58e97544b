/* cairn scrub: has targets scrub at full speed. With --wait it then checks all files. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/level.h"
#include "common/base/xalloc.h"
#include "admin/check/damage.h"
#include "admin/text/text.h"
#include "admin/requests/targets.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

enum { POLL_MS = 200 };

struct round {
    uint32_t target;
    enum scrub_action action; /* to be sent next */
    struct msg_scrub_r said;
    bool is_over;
};

struct rounds {
    struct round *items;
    unsigned count;
    bool is_partial; /* some disk was not read to its end, or not repaired */
};

static int choose(struct disks *d, const struct arguments *a, struct rounds *ret)
{
    struct bytes bytes = {0};
    struct msg_status_r s;
    struct target_set set = {.count = 0};
    struct rec_target_status t;
    int status = status_fetch(d->admin, &bytes, &s, &d->why);
    if (status == 0 && a->word_count > 0)
        status = targets_choose(&s, a->words, a->word_count, false, &set, &d->why);
    if (status == 0)
        ret->items = xcalloc(s.targets.count + 1, sizeof *ret->items);
    while (status == 0 && rec_target_status_next(&s.targets.raw, &t)) {
        bool is_chosen = a->word_count == 0;
        for (unsigned i = 0; i < set.count; i++)
            is_chosen = is_chosen || set.refs[i].target == t.target;
        if (is_chosen && (t.state == TARGET_UP || t.slots > 0))
            ret->items[ret->count++] = (struct round){
                .target = t.target, .action = option_given(a, "slow") ? SCRUB_SLOW : SCRUB_START};
    }
    bytes_release(&bytes);
    return status;
}

/* Starts or polls one target's scrub. Starts it again if the server restarted before it had saved
 * the request. */
static int ask(struct disks *d, void *arg)
{
    struct round *r = arg;
    struct bytes answer = {0};
    uint64_t before = r->said.incarnation;
    int status = disks_ask(d, r->target, MESSAGE(scrub, .action = (uint8_t)r->action), &answer);
    if (status == 0)
        status = decode_scrub_r(bytes_slice(&answer), &r->said);
    bytes_release(&answer);
    if (status != 0)
        return status;
    bool has_forgotten =
        r->action == SCRUB_ASK && r->said.incarnation != before && !r->said.is_hurried;
    r->action = has_forgotten ? SCRUB_START : SCRUB_ASK;
    r->is_over = !has_forgotten && !r->said.is_hurried;
    return 0;
}

static void print_result(const char *name, const struct msg_scrub_r *r)
{
    char a[TEXT_SIZE], b[TEXT_SIZE], c[TEXT_SIZE], d[TEXT_SIZE];
    uint64_t bad = r->blocks_repaired + r->blocks_lost + r->chunks_unusable + r->chunks_left;
    if (bad + r->pieces_differing == 0)
        (void)printf("%s: all blocks are good\n", name);
    if (r->pieces_differing > 0)
        (void)printf("%s: the data differs from other replicas in %s %s\n", name,
                     text_count(r->pieces_differing, a),
                     text_plural(r->pieces_differing, "place", "places"));
    if (r->pieces_uncompared > 0)
        (void)printf("%s: up to %s were not compared with other replicas, because the data is "
                     "being written, a replica is not in sync, or an upgrade is not finished\n",
                     name, text_bytes(r->pieces_uncompared << 20, a));
    if (bad > 0)
        (void)printf("%s: blocks repaired %s, lost %s; chunks unusable %s, not repaired %s\n", name,
                     text_count(r->blocks_repaired, a), text_count(r->blocks_lost, b),
                     text_count(r->chunks_unusable, c), text_count(r->chunks_left, d));
    (void)fflush(stdout);
}

/* Asks each disk that is not done. Returns how many are not, or an error. */
static int ask_all(struct disks *d, struct rounds *all, bool prints)
{
    int running = 0;
    for (unsigned i = 0; i < all->count; i++) {
        struct round *r = &all->items[i];
        if (r->is_over)
            continue;
        const struct target *t = shard_table_target(&d->table, r->target);
        int status = t && t->state == TARGET_UP ? disks_persist(d, ask, r) : ask(d, r);
        if (status == -ERR_UNAVAILABLE) {
            (void)complain_text(EXIT_PARTIAL, "not scrubbed: %s", d->why.text);
            r->is_over = all->is_partial = true;
        } else if (status != 0) {
            return status;
        } else if (r->is_over && prints) {
            print_result(disks_name(d, r->target), &r->said);
            all->is_partial =
                all->is_partial || r->said.chunks_left + r->said.pieces_uncompared > 0;
        }
        running += !r->is_over;
    }
    return running;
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

static int check_files(struct disks *d, bool is_partial)
{
    struct damage found;
    char all[TEXT_SIZE], damaged[TEXT_SIZE], unchecked[TEXT_SIZE];
    int status = disks_refresh(d);
    if (status != 0)
        return complain_text(EXIT_NO_LEADER, "the files were not checked: %s", d->why.text);
    status = damage_find(d, &found);
    if (status == 0)
        status = damage_tell(d, &found);
    print_differing(&found);
    uint64_t count = found.damaged_count + found.differing_count;
    int code = is_partial || found.unchecked_count > 0 ? EXIT_PARTIAL
               : count > 0                             ? EXIT_ERROR
                                                       : EXIT_GOOD;
    if (status != 0)
        code = complain_text((enum exit_code)exit_of(status), "the files were not checked: %s",
                             d->why.text);
    else
        (void)printf("files: %s, damaged %s, not checked %s%s\n", text_count(found.file_count, all),
                     text_count(count, damaged), text_count(found.unchecked_count, unchecked),
                     count > 0 ? "; see: cairn damage ls" : "");
    damage_release(&found);
    return code;
}

static int scrub(struct disks *d, const struct arguments *a, struct rounds *all)
{
    bool waits = option_given(a, "wait");
    int running = choose(d, a, all);
    if (running == 0)
        running = ask_all(d, all, waits);
    while (waits && running > 0) {
        (void)usleep(POLL_MS * 1000);
        running = ask_all(d, all, true);
    }
    if (running < 0)
        return complain_text((enum exit_code)exit_of(running), "the scrub failed: %s", d->why.text);
    if (waits)
        return check_files(d, all->is_partial);
    (void)printf(option_given(a, "slow")
                     ? "The scrub continues at its normal rate.\n"
                     : "The scrub is running at full speed. To watch its progress: cairn status\n");
    return all->is_partial ? EXIT_PARTIAL : EXIT_GOOD;
}

static int run_scrub(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct rounds all = {.items = NULL};
    struct disks d;
    if (option_given(a, "wait") && option_given(a, "slow"))
        return complain_text(EXIT_USAGE, "--wait and --slow cannot be combined");
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = disks_open(cluster, &d);
    if (code != EXIT_GOOD)
        return code;
    code = scrub(&d, a, &all);
    free(all.items);
    disks_close(&d);
    return code;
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
                {"wait", FORMER_LETTER('w'), OPTION_SWITCH, NULL,
                 "wait for the end, then check all files"},
                {"slow", 0, OPTION_SWITCH, NULL, "return to the normal background rate"}},
};
