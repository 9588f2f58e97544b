/* The loss bits. A mount numbers its files in a row, so 64 neighbouring inodes share one *group*,
 * which has two bits for each:
 *   - `lost`: the inode's next fsync must fail.
 *   - `maybe_lost`: the inode has writes that may not be on the disks yet.
 *
 * A power cut that loses writes raises the `forgot_epoch` of its shard. The *forgot sum* of a shard
 * table is the sum of these epochs, so it changes with each such loss. A group remembers which
 * tables its maybe-lost writes went to, and their forgot sum at that time. loss_bits_settle then
 * finds one of two outcomes. If the sum has changed, all maybe-lost bits of the group become
 * losses. If the servers have flushed the writes first, the bits are cleared. The client tracks
 * these flushes in numbered *rounds* (client/file/sync/unsynced.c). */
#include "client/core/loss_bits.h"

#include <stdlib.h>

#include "client/core/kept.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { GROUP_SIZE = 64 };

struct group {
    struct kept_loss_bits bits;
    uint64_t round; /* of the newest maybe-lost mark */
};

static uint64_t key_of(uint64_t inode)
{
    return inode / GROUP_SIZE;
}

static uint64_t bit_of(uint64_t inode)
{
    return UINT64_C(1) << inode % GROUP_SIZE;
}

static struct group *get_group(struct client *c, uint64_t key)
{
    struct group *g = map_get(&c->inodes.loss_bits, key);
    if (!g) {
        g = xcalloc(1, sizeof *g);
        (void)map_put(&c->inodes.loss_bits, key, g);
    }
    return g;
}

/* Copies a changed group to the ledger, or frees it if it is empty. */
static void keep_group(struct client *c, uint64_t key, struct group *g)
{
    if (g->bits.lost == 0 && g->bits.maybe_lost == 0) {
        free(map_remove(&c->inodes.loss_bits, key));
        keep_no_more(c, KEPT_LOSS_BITS, key);
    } else if (c->ledger) {
        LEDGER_PUT(c->ledger, KEPT_LOSS_BITS, key, &g->bits);
    }
}

void loss_bits_init(struct client *c)
{
    map_init(&c->inodes.loss_bits, 0);
}

void loss_bits_release(struct client *c)
{
    map_release_and_free(&c->inodes.loss_bits);
}

static void restore_group(void *arg, const struct ledger_record *record)
{
    struct client *c = arg;
    struct group *g = get_group(c, record->key);
    ledger_head(record, &g->bits, sizeof g->bits);
    c->inodes.maybe_lost_count += g->bits.maybe_lost != 0;
}

void loss_bits_restore(struct client *c)
{
    ledger_each(c->ledger, KEPT_LOSS_BITS, restore_group, c);
}

/* ---- losses ---- */

void loss_bits_lose(struct client *c, uint64_t inode)
{
    struct group *g = get_group(c, key_of(inode));
    g->bits.lost |= bit_of(inode);
    keep_group(c, key_of(inode), g);
}

bool loss_bits_is_lost(const struct client *c, uint64_t inode)
{
    const struct group *g = map_get(&c->inodes.loss_bits, key_of(inode));
    return g && (g->bits.lost & bit_of(inode));
}

bool loss_bits_take(struct client *c, uint64_t inode)
{
    if (!loss_bits_is_lost(c, inode))
        return false;
    struct group *g = get_group(c, key_of(inode));
    g->bits.lost &= ~bit_of(inode);
    keep_group(c, key_of(inode), g);
    return true;
}

/* ---- writes that may be lost ---- */

/* The bit of a layout's shard table in the `tables` of a group. */
static uint64_t bit_of_table(uint8_t layout)
{
    return UINT64_C(2) << layout_index(layout);
}

static uint64_t forgot_sum_of(const struct client *c, uint64_t tables)
{
    uint64_t sum = 0;
    LAYOUT_EACH(layout)
        if (tables & bit_of_table(layout))
            sum += c->table.forgot_sums[layout];
    return sum;
}

/* The group's forgot sum grows only by the sum of a table that is new to it. Computing the whole
 * sum again would hide a loss that has happened since an earlier mark, and is not settled yet. */
void loss_bits_set_maybe_lost(struct client *c, uint64_t inode, uint8_t layout, uint64_t round)
{
    struct group *g = get_group(c, key_of(inode));
    uint64_t table = bit_of_table(layout);
    c->inodes.maybe_lost_count += g->bits.maybe_lost == 0;
    g->bits.maybe_lost |= bit_of(inode);
    g->bits.forgot_sum += forgot_sum_of(c, table & ~g->bits.tables);
    g->bits.tables |= table;
    g->round = round;
    keep_group(c, key_of(inode), g);
}

bool loss_bits_is_maybe_lost(const struct client *c, uint64_t inode)
{
    const struct group *g = map_get(&c->inodes.loss_bits, key_of(inode));
    return g && (g->bits.maybe_lost & bit_of(inode));
}

void loss_bits_each_maybe_lost(const struct client *c, void (*each)(void *arg, uint64_t inode),
                               void *arg)
{
    MAP_EACH(e, &c->inodes.loss_bits) {
        const struct group *g = e->value;
        for (uint64_t bits = g->bits.maybe_lost; bits != 0; bits &= bits - 1)
            each(arg, e->key * GROUP_SIZE + (unsigned)__builtin_ctzll(bits));
    }
}

bool loss_bits_may_have_moved(const struct client *c, uint64_t inode, uint8_t layout)
{
    const struct group *g = map_get(&c->inodes.loss_bits, key_of(inode));
    return g && (g->bits.tables & ~(bit_of_table(layout)));
}

void loss_bits_clear_maybe_lost(struct client *c, uint64_t inode)
{
    if (!loss_bits_is_maybe_lost(c, inode))
        return;
    struct group *g = get_group(c, key_of(inode));
    g->bits.maybe_lost &= ~bit_of(inode);
    if (g->bits.maybe_lost == 0) {
        g->bits = (struct kept_loss_bits){.lost = g->bits.lost};
        c->inodes.maybe_lost_count--;
    }
    keep_group(c, key_of(inode), g);
}

void loss_bits_settle(struct client *c, uint64_t flushed_round)
{
    if (c->inodes.maybe_lost_count == 0)
        return;
    MAP_EACH(e, &c->inodes.loss_bits) {
        struct group *g = e->value;
        bool is_lost = g->bits.forgot_sum != forgot_sum_of(c, g->bits.tables);
        if (g->bits.maybe_lost == 0 || (!is_lost && g->round >= flushed_round))
            continue;
        g->bits =
            (struct kept_loss_bits){.lost = g->bits.lost | (is_lost ? g->bits.maybe_lost : 0)};
        c->inodes.maybe_lost_count--;
        keep_group(c, e->key, g);
    }
}
