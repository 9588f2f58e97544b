/* In the image of the chunkserver: reports when its store drops what could prove a good copy. Also
 * lets some clones fail, at one member or more, and keeps the journals small, so that they fill. */
#include "chunkserver/store/store_private.h"
#include "tests/sim/cluster/probe.h"

typeof(store_give_up) __real_store_give_up, __wrap_store_give_up;
typeof(store_read) __real_store_read, __wrap_store_read;
typeof(store_clone) __real_store_clone, __wrap_store_clone;
typeof(journal_area_pages) __wrap_journal_area_pages;
typeof(store_is_sync_urgent) __real_store_is_sync_urgent, __wrap_store_is_sync_urgent;
typeof(journal_add_record) __real_journal_add_record, __wrap_journal_add_record;

int __wrap_store_give_up(struct store *s, const struct chunk_id *id, bool *ret_given_up)
{
    struct chunk_version lost;
    int status = __real_store_give_up(s, id, ret_given_up);
    if (status == 0 && *ret_given_up && store_lost_version(s, id, &lost) == 0)
        probe_given_up(id->inode, lost.epoch != 0);
    return status;
}

int __wrap_store_read(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size,
                      unsigned flags, void *into, uint32_t *ret_crcs, struct store_read *ret_read,
                      struct store_fault *ret_fault)
{
    int status = __real_store_read(s, id, offset, size, flags, into, ret_crcs, ret_read, ret_fault);
    if (status == 0 && ret_read->may_be_old)
        probe_version_withheld(id->inode);
    return status;
}

int __wrap_store_clone(struct store *s, const struct chunk_id *id, const struct chunk_clone *ask)
{
    int status = random_u64() % 8 == 0 ? -ERR_BUSY : __real_store_clone(s, id, ask);
    probe_count(status == 0 ? EVENT_piece_cloned : EVENT_clone_declined);
    return status;
}

uint32_t __wrap_journal_area_pages(uint64_t disk_bytes)
{
    (void)disk_bytes;
    return JOURNAL_AREA_PAGES_MIN * (random_u64() % 4 == 0 ? 4 : 1);
}

/* The world's disks are so fast that an urgent checkpoint always comes in time. So every other
 * process lets its journals fill. */
bool __wrap_store_is_sync_urgent(struct store *s)
{
    return s->label.incarnation / 1000 % 2 == 0 && __real_store_is_sync_urgent(s);
}

int __wrap_journal_add_record(struct store *s, struct chunk *c, struct journal_descriptor *d,
                              uint8_t *pages)
{
    int status = __real_journal_add_record(s, c, d, pages);
    if (status == 0 || status == -ERR_BUSY)
        probe_count(status == 0 ? EVENT_journal_record : EVENT_journal_full);
    return status;
}
