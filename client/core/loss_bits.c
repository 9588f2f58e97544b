/* The loss bits. A mount numbers its files in a row, so 64 neighbouring inodes share one *group*.
 */
#include "client/core/loss_bits.h"

#include <stdlib.h>

#include "client/core/kept.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { GROUP_SIZE = 64 };

static uint64_t key_of(uint64_t inode)
{
    return inode / GROUP_SIZE;
}

static uint64_t bit_of(uint64_t inode)
{
    return UINT64_C(1) << inode % GROUP_SIZE;
}

static struct kept_loss_bits *get_group(struct client *c, uint64_t key)
{
    struct kept_loss_bits *g = map_get(&c->inodes.loss_bits, key);
    if (!g) {
        g = xcalloc(1, sizeof *g);
        (void)map_put(&c->inodes.loss_bits, key, g);
    }
    return g;
}

/* Copies a changed group to the ledger, or frees it if it is empty. */
static void keep_group(struct client *c, uint64_t key, struct kept_loss_bits *g)
{
    if (g->lost == 0) {
        free(map_remove(&c->inodes.loss_bits, key));
        keep_no_more(c, KEPT_LOSS_BITS, key);
    } else if (c->ledger) {
        LEDGER_PUT(c->ledger, KEPT_LOSS_BITS, key, g);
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
    struct kept_loss_bits kept;
    ledger_head(record, &kept, sizeof kept);
    if (kept.lost != 0)
        get_group(c, record->key)->lost = kept.lost;
}

void loss_bits_restore(struct client *c)
{
    ledger_each(c->ledger, KEPT_LOSS_BITS, restore_group, c);
}

void loss_bits_lose(struct client *c, uint64_t inode)
{
    struct kept_loss_bits *g = get_group(c, key_of(inode));
    g->lost |= bit_of(inode);
    keep_group(c, key_of(inode), g);
}

bool loss_bits_is_lost(const struct client *c, uint64_t inode)
{
    const struct kept_loss_bits *g = map_get(&c->inodes.loss_bits, key_of(inode));
    return g && (g->lost & bit_of(inode));
}

bool loss_bits_take(struct client *c, uint64_t inode)
{
    if (!loss_bits_is_lost(c, inode))
        return false;
    struct kept_loss_bits *g = get_group(c, key_of(inode));
    g->lost &= ~bit_of(inode);
    keep_group(c, key_of(inode), g);
    return true;
}
