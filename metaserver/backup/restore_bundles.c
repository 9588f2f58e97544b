/* Finds the chunks that were packed since a backup, by reading what the new bundles hold
 * (restore_bundles.h). The steps:
 * 1. A listing of the disks collects the bundles, and their *holders*: the disks that can name a
 *    bundle's members. A holder has a replica of the bundle's table of contents. A cold single has
 *    no such table, but each of its parts has a *label* with the member's id.
 * 2. READERS readers take one new bundle after the other, and ask its holders until one replies.
 * 3. A chunk may be in several bundles, because a compaction or a failed try has copied it.
 *    keep_best chooses one of them. */
#include "metaserver/backup/restore_bundles.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/ring/ring.h"

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))
enum { READERS = 32, READ_MS = 60000 };

struct reading {
    struct bundle_search *search;
    size_t bundle_next, holder_next;
    unsigned under_way;
    uint64_t unread_count;
};

/* One of READERS parallel series of requests. It asks the holders of a bundle in turn. */
struct reader {
    struct reading *reading;
    struct fs_found_bundle *bundle;
    const struct bundle_holder *holder, *holder_end;
};

void bundle_search_add(struct bundle_search *s, const struct fs_found_bundle *b)
{
    bytes_append(&s->bundles, b, sizeof *b);
}

void bundle_search_add_holder(struct bundle_search *s, const struct bundle_holder *holder)
{
    bytes_append(&s->holders, holder, sizeof *holder);
}

/* ---- reading ---- */

/* Adds the members of one bundle, each of which begins at the next free block. Impossible ones are
 * skipped, and so are those of another export than the bundle's. A client can give its own files
 * any id within its export, but must not claim the chunks of another. */
static void add_members(struct bundle_search *s, const struct fs_found_bundle *b, struct slice all)
{
    struct rec_member m;
    uint32_t block = 0;
    for (; rec_member_next(&all, &m); block += member_blocks(m.length)) {
        struct found_member one = {
            .chunk = {m.id, {b->id.inode, (uint8_t)b->id.index, block, m.length, 0}, m.seq},
            .bundle = b,
            .shard = ring_shard_of_chunk(m.id.inode, m.id.index, s->shard_count)};
        uint32_t index_end = chunk_id_is_single(&b->id) ? FILE_CHUNKS_MAX : 1;
        if (!packed_is_valid(&one.chunk.packed) || m.id.index >= index_end ||
            chunk_id_is_bundle(&m.id) || export_of(m.id.inode) != export_of(b->id.inode))
            continue;
        bytes_append(&s->members, &one, sizeof one);
        s->generation = m.id.generation > s->generation ? m.id.generation : s->generation;
    }
}

/* Advances to the next holder that fits this bundle: a part with the same identity for a cold
 * single, and else a table of contents. Other holders belong to another bundle with this number,
 * which a restore without some disks may have given out again. False: none is left. */
static bool find_holder(struct reader *r)
{
    bool has_labels = chunk_id_is_single(&r->bundle->id) && r->bundle->cold.layout != 0;
    for (; r->holder < r->holder_end; r->holder++)
        if (has_labels ? cold_equal(&r->holder->cold, &r->bundle->cold)
                       : r->holder->part.inode == 0)
            return true;
    return false;
}

/* Goes on to the next new bundle that has a table of contents. One without is that of a try that
 * has failed, or it is half deleted. False: there is none. */
static bool take_bundle(struct reader *r)
{
    struct reading *all = r->reading;
    struct fs_found_bundle *bundles = (void *)all->search->bundles.data;
    const struct bundle_holder *holders = (void *)all->search->holders.data;
    size_t holder_count = all->search->holders.size / sizeof *holders;
    while (all->bundle_next < all->search->bundles.size / sizeof *bundles) {
        r->bundle = &bundles[all->bundle_next++];
        uint64_t number = r->bundle->id.inode;
        while (all->holder_next < holder_count && holders[all->holder_next].bundle < number)
            all->holder_next++;
        size_t end = all->holder_next;
        while (end < holder_count && holders[end].bundle == number)
            end++;
        if (!r->bundle->is_new || end == all->holder_next)
            continue;
        r->holder = holders + all->holder_next;
        r->holder_end = holders + end;
        if (!find_holder(r))
            continue;
        r->bundle->contents_layout = r->holder->layout;
        return true;
    }
    return false;
}

static void ask(struct reader *r);

static void on_contents(void *arg, struct rpc_reply *reply)
{
    struct reader *r = arg;
    struct reading *all = r->reading;
    struct msg_bundle_contents_r contents;
    int status = reply->status ? reply->status : decode_bundle_contents_r(reply->body, &contents);
    if (status == 0)
        add_members(all->search, r->bundle, contents.members);
    r->holder++;
    bool has_other = status != 0 && find_holder(r);
    all->unread_count += status != 0 && !has_other;
    if (has_other || take_bundle(r))
        ask(r);
    if (--all->under_way == 0)
        loop_stop(all->search->m->loop);
}

static void ask(struct reader *r)
{
    struct bytes body = {0};
    encode_bundle_contents(
        &body, &(struct msg_bundle_contents){.bundle = r->holder->bundle, .part = r->holder->part});
    struct rpc_call_options call = {.code = MSG_bundle_contents,
                                    .body = bytes_slice(&body),
                                    .deadline_ms = loop_now_ms() + READ_MS};
    r->reading->under_way++;
    (void)rpc_call(r->holder->peer, &call, on_contents, r);
    bytes_release(&body);
}

/* ---- choosing ---- */

static int by_holder(const void *left, const void *right)
{
    return ORDER(((const struct bundle_holder *)left)->bundle,
                 ((const struct bundle_holder *)right)->bundle);
}

/* Sorts by shard and chunk. Of one chunk, the newest bytes come first. Ties go to a readable
 * bundle, then to one that is not lost, to one that lacks fewer parts, to the longest member, to
 * the bundle in the best state, and to the newest bundle. The states ascend: LOST, UNREADABLE,
 * DEGRADED, COMPLETE. */
static int best_first(const void *left, const void *right)
{
    const struct found_member *a = left, *b = right;
    const int orders[] = {
        ORDER(a->shard, b->shard),
        chunk_id_compare(&a->chunk.id, &b->chunk.id),
        ORDER(b->chunk.seq, a->chunk.seq),
        ORDER(b->bundle->state > BUNDLE_UNREADABLE, a->bundle->state > BUNDLE_UNREADABLE),
        ORDER(b->bundle->state > BUNDLE_LOST, a->bundle->state > BUNDLE_LOST),
        ORDER(a->bundle->lacking, b->bundle->lacking),
        ORDER(b->chunk.packed.length, a->chunk.packed.length),
        ORDER(b->bundle->state, a->bundle->state),
        ORDER(b->bundle->id.inode, a->bundle->id.inode),
    };
    for (size_t i = 0; i < sizeof orders / sizeof *orders; i++)
        if (orders[i] != 0)
            return orders[i];
    return 0;
}

static void sort(struct bytes *list, size_t size, int (*compare)(const void *, const void *))
{
    if (list->size > 0)
        qsort(list->data, list->size / size, size, compare);
}

static void keep_best(struct bytes *members)
{
    struct found_member *all = (void *)members->data;
    size_t kept = 0;
    sort(members, sizeof *all, best_first);
    for (size_t n = 0; n < members->size / sizeof *all; n++)
        if (kept == 0 || !chunk_id_equal(&all[kept - 1].chunk.id, &all[n].chunk.id))
            all[kept++] = all[n];
    members->size = kept * sizeof *all;
}

void bundle_search_read(struct bundle_search *s)
{
    struct reading all = {.search = s};
    struct reader readers[READERS];
    sort(&s->bundles, sizeof(struct fs_found_bundle), fs_found_bundle_compare);
    sort(&s->holders, sizeof(struct bundle_holder), by_holder);
    for (unsigned i = 0; i < READERS; i++) {
        readers[i] = (struct reader){.reading = &all};
        if (take_bundle(&readers[i]))
            ask(&readers[i]);
    }
    if (all.under_way > 0)
        loop_run(s->m->loop);
    if (all.under_way > 0) /* a signal */
        exit(1);
    if (all.unread_count > 0)
        (void)printf("warning: the table of contents of %" PRIu64
                     " bundles cannot be read. Files that were packed or erasure-coded "
                     "after the backup may be unreadable; `cairn damage ls` lists them\n",
                     all.unread_count);
    keep_best(&s->members);
}

const struct found_member *bundle_search_members(const struct bundle_search *s, uint32_t shard,
                                                 size_t *ret_count)
{
    const struct found_member *all = (void *)s->members.data;
    size_t total = s->members.size / sizeof *all, first = 0;
    for (size_t end = total; first < end;) {
        size_t middle = first + (end - first) / 2;
        if (all[middle].shard < shard)
            first = middle + 1;
        else
            end = middle;
    }
    for (*ret_count = 0; first + *ret_count < total && all[first + *ret_count].shard == shard;)
        ++*ret_count;
    return *ret_count > 0 ? all + first : NULL;
}

void bundle_search_release(struct bundle_search *s)
{
    bytes_release(&s->holders);
    bytes_release(&s->members);
}
