/* Chooses the entries of the trash that one round purges early (trash_round.h). The steps:
 * 1. Each disk that lacks space gets a `struct shortage`, with the amount that it needs.
 * 2. The tally adds up how much trash each *account* (in essence, a user in an export) has on those
 * disks. That sum is the account's *balance*.
 * 3. trash_round_decide drops the shortages that the trash cannot relieve, and computes the *share*
 *    that each account may keep.
 * 4. The second walk chooses the oldest entries of the accounts that are above their share, until
 *    no shortage is left.
 *
 * For example, three accounts have balances of 0.10, 0.04 and 0.01, and 0.08 is needed. The share
 * is 0.03, so they lose 0.07, 0.01 and nothing.
 *
 * All amounts are fractions of what Cairn can use of a disk, so that bytes and inodes of different
 * disks add up. */
#include "metaserver/cluster/trash_round.h"

#include <float.h>
#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/fs/fs.h"

#include "common/base/banned.h"

/* A disk is short with less than FREE_MIN free, and a round then aims at FREE_WANTED. With the
 * usual reserve, a dedicated disk is short at 85 % full, just before the planner stops giving it
 * slots (capacity.c). */
#define FREE_MIN     0.11
#define FREE_WANTED  0.13
#define REFUSED_STEP 0.10 /* the figures do not say how much a refused write needs */
#define KEPT         0.01 /* so little trash goes only for a writer that waits */

enum {
    NAMES = 0,            /* the key of a shortage of names; no target has this id */
    ACCOUNTS_MAX = 65536, /* of one export; further ones share one account */
    BISECTIONS = 50,
};

struct shortage {
    bool is_of_inodes, has_refused;
    double capacity; /* in bytes, inodes or names */
    double deficit;  /* it lacks so much of its reserve: freeing less lets no write in */
    double need, trash;
};

/* The accounts of one export, or of all files outside the exports. */
struct group {
    double balance;      /* must be first: fair_share reads a group as a double */
    double share;        /* what each of its accounts may keep */
    struct map accounts; /* -> double: the balance */
};

/* ---- shortages ---- */

/* The fraction that must be freed, or 0. Cairn uses `ours`, and has `left` free. Data of other
 * programs on the disk is no part of the capacity. If that data takes more than half of the disk,
 * the trash is not what fills it, and nothing is freed (T17). */
static double lack_of(uint64_t ours, uint64_t left, uint64_t total)
{
    double share = ours > 0 ? (double)left / (double)(ours + left) : 1;
    bool is_filled_by_others = 2 * (ours + left) < total;
    return total > 0 && share < FREE_MIN && !is_filled_by_others ? FREE_WANTED - share : 0;
}

static bool add_shortage(struct trash_round *r, uint32_t target, struct shortage s)
{
    if (s.need <= 0)
        return false;
    struct shortage *kept = xmalloc(sizeof *kept);
    *kept = s;
    kept->need += s.deficit;
    free(map_put(&r->shortages, target, kept));
    return true;
}

void trash_disk_spare_meta(struct trash_disk *disk, uint64_t wanted_bytes)
{
    struct wire_figures *f = &disk->figures;
    if (disk->has_refused || wanted_bytes == 0 || wanted_bytes >= f->bytes_total ||
        f->bytes_used + wanted_bytes <= f->bytes_total)
        return;
    disk->has_refused = true;
    if (f->bytes_reserve < wanted_bytes)
        f->bytes_reserve = wanted_bytes;
}

bool trash_round_add_disk(struct trash_round *r, const struct trash_disk *disk, bool is_blocked)
{
    const struct wire_figures *f = &disk->figures;
    uint64_t taken = f->bytes_used + f->bytes_reserve;
    uint64_t left = taken < f->bytes_total ? f->bytes_total - taken : 0;
    uint64_t bytes = f->chunk_bytes + f->stray_bytes, chunks = f->chunks + f->stray_chunks;
    double of_inodes = lack_of(chunks, f->inodes_free, f->inodes_total);
    struct shortage s = {.has_refused = disk->has_refused,
                         .capacity = (double)(bytes + left + 1),
                         .need = lack_of(bytes, left, f->bytes_total)};
    if (of_inodes > s.need || (figures_inodes_free(f) == 0 && left > 0)) {
        s.is_of_inodes = true;
        s.capacity = (double)(chunks + f->inodes_free + 1);
        s.need = of_inodes;
    } else if (left == 0) {
        s.deficit = (double)(taken - f->bytes_total) / s.capacity;
    }
    /* A blocked repair or drain does not say which disk lacks space, so each disk that is over half
     * full counts. */
    bool may_block = is_blocked && left < f->bytes_total / 2;
    if ((s.has_refused || may_block) && s.need < REFUSED_STEP)
        s.need = REFUSED_STEP;
    return add_shortage(r, disk->target, s);
}

bool trash_round_add_names(struct trash_round *r, uint64_t names)
{
    uint64_t left = names < TRASH_NAMES_MAX ? TRASH_NAMES_MAX - names : 0;
    r->is_for_names = lack_of(names, left, TRASH_NAMES_MAX) > 0;
    return r->is_for_names && add_shortage(r, NAMES,
                                           (struct shortage){.is_of_inodes = true,
                                                             .capacity = TRASH_NAMES_MAX,
                                                             .need = REFUSED_STEP});
}

/* ---- the walks ---- */

static struct trash_candidate as_counted(const struct trash_round *r,
                                         const struct trash_candidate *entry)
{
    static const struct trash_cost one_name = {.target = NAMES, .chunks = 1};
    return r->is_for_names ? (struct trash_candidate){entry->account, &one_name, 1} : *entry;
}

static double amount_of(const struct shortage *s, const struct trash_cost *cost)
{
    return (s->is_of_inodes ? cost->chunks : cost->bytes) / s->capacity;
}

static struct group *group_of(struct trash_round *r, uint64_t account)
{
    uint64_t export_id = (uint16_t)(account >> TRASH_ACCOUNT_EXPORT_SHIFT);
    if (!map_get(&r->groups, export_id))
        (void)map_put(&r->groups, export_id, xcalloc(1, sizeof(struct group)));
    return map_get(&r->groups, export_id);
}

static double *balance_of(struct trash_round *r, uint64_t account)
{
    struct map *accounts = &group_of(r, account)->accounts;
    if (accounts->count >= ACCOUNTS_MAX && !map_get(accounts, account))
        account = UINT64_MAX;
    if (!map_get(accounts, account))
        (void)map_put(accounts, account, xcalloc(1, sizeof(double)));
    return map_get(accounts, account);
}

static void forget_accounts(struct trash_round *r)
{
    MAP_EACH(e, &r->groups)
        map_release_and_free(&((struct group *)e->value)->accounts);
    map_release_and_free(&r->groups);
}

void trash_round_tally(struct trash_round *r, const struct trash_candidate *entry)
{
    struct trash_candidate e = as_counted(r, entry);
    for (size_t i = 0; i < e.cost_count; i++) {
        struct shortage *s = map_get(&r->shortages, e.costs[i].target);
        if (!s)
            continue;
        s->trash += amount_of(s, &e.costs[i]);
        *balance_of(r, e.account) += amount_of(s, &e.costs[i]);
        group_of(r, e.account)->balance += amount_of(s, &e.costs[i]);
    }
}

/* What goes if none of the balances keeps more than `share`. */
static double excess_over(const struct map *balances, double share)
{
    double sum = 0;
    MAP_EACH(e, balances)
        sum += *(double *)e->value > share ? *(double *)e->value - share : 0;
    return sum;
}

/* Finds, by bisection, the highest share at which the balances together lose `need`. */
static double fair_share(const struct map *balances, double need)
{
    double low = 0, high = excess_over(balances, 0);
    for (unsigned i = 0; i < BISECTIONS; i++) {
        double middle = (low + high) / 2;
        *(excess_over(balances, middle) >= need ? &low : &high) = middle;
    }
    return low;
}

/* Sets the share of the accounts in each export. The need is divided among the exports first, so
 * that a client gains nothing by using many uids (S51). */
static void divide(struct trash_round *r, double need)
{
    double share = fair_share(&r->groups, need);
    MAP_EACH(e, &r->groups) {
        struct group *g = e->value;
        g->share = g->balance > share ? fair_share(&g->accounts, g->balance - share) : DBL_MAX;
    }
}

enum trash_verdict trash_round_decide(struct trash_round *r, bool takes_all)
{
    double need = 0;
    bool is_tally_wrong = false;
    MAP_EACH(e, &r->shortages) {
        struct shortage *s = e->value;
        double spare = s->trash - (s->has_refused && takes_all ? 0 : KEPT);
        r->helps |= s->has_refused && s->trash > s->deficit;
        r->suffices |= s->has_refused && s->trash > s->deficit + REFUSED_STEP;
        /* Drop a shortage if the disk would stay full even without its trash (T17). The balances
         * include that disk's trash, so the tally must then be repeated. */
        if (spare <= s->deficit) {
            is_tally_wrong |= s->trash > 0;
            free(map_remove(&r->shortages, e->key));
            continue;
        }
        s->need = s->need < spare ? s->need : spare;
        s->trash = 0;
        need += s->need;
    }
    if (r->shortages.count == 0)
        return TRASH_KEEP_ALL;
    if (is_tally_wrong) {
        forget_accounts(r);
        return TRASH_TALLY_AGAIN;
    }
    divide(r, need);
    return TRASH_CHOOSE;
}

bool trash_round_choose(struct trash_round *r, const struct trash_candidate *entry)
{
    struct trash_candidate e = as_counted(r, entry);
    double *balance = balance_of(r, e.account);
    bool helps = false;
    /* An account within its share loses nothing. Otherwise one user's churn would empty the trash
     * of all (T18). */
    if (*balance <= group_of(r, e.account)->share)
        return false;
    for (size_t i = 0; i < e.cost_count; i++) {
        struct shortage *s = map_get(&r->shortages, e.costs[i].target);
        if (!s)
            continue;
        helps = true;
        *balance -= amount_of(s, &e.costs[i]);
        s->need -= amount_of(s, &e.costs[i]);
        if (s->need <= 0)
            free(map_remove(&r->shortages, e.costs[i].target));
    }
    return helps;
}

bool trash_round_has_enough(const struct trash_round *r)
{
    return r->shortages.count == 0;
}

void trash_round_release(struct trash_round *r)
{
    map_release_and_free(&r->shortages);
    forget_accounts(r);
    *r = (struct trash_round){.helps = false};
}
