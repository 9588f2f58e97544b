/* Compares one file with what its targets hold now (examine.h). From the bottom of this file up:
 *
 * 1. examine_once fetches the file's chunk slots from the leader, and checks each chunk.
 * 2. check_chunk asks each in-sync copy for its version and length. If one has a flaw, all
 *    copies read all their blocks. For a packed chunk, the bundle is checked, and the result is
 *    narrowed to the member. cold.c checks a cold chunk.
 * 3. loss_of finds the bytes that no copy has, and file_report_add sums them up.
 *
 * Clients and the mover may change the file meanwhile, so that a chunk only seems lost. Before a
 * loss is reported, the file is therefore looked up again. If its generation, its layout or the
 * place of a chunk has changed, the check starts over. After STARTS_MAX starts, the file counts
 * as unchecked.
 *
 * A chunk has two lengths. `length` is what its copies must store, and `part` is how much of the
 * file lies in it. Bytes between the two are a hole. */
#include "admin/check/examine.h"

#include <string.h>

#include "common/base/xalloc.h"
#include "admin/check/cold.h"
#include "admin/requests/admin.h"
#include "admin/requests/path.h"

#include "common/base/banned.h"

enum { SLOTS_AT_A_TIME = 1024, STARTS_MAX = 5, KEPT_BUNDLES_MAX = 4096 };

/* ---- what a reader gets ---- */

/* Returns up to where a copy can serve the chunk. Behind the end of a copy that is shorter than
 * `length`, nothing can be read, because lost bytes must not read as zeros (D8). */
static uint32_t readable_end(const struct chunk_report *c, const struct copy_report *copy)
{
    if (copy->presence != COPY_PRESENT)
        return 0;
    return copy->length < c->length && copy->length < c->part ? copy->length : c->part;
}

const char *copy_condition(const struct chunk_report *c, const struct copy_report *copy)
{
    if (copy->presence != COPY_PRESENT)
        return copy->presence == COPY_ABSENT ? "missing" : "unusable";
    if (!block_map_is_empty(&copy->bad))
        return "bad blocks";
    return readable_end(c, copy) < c->part ? "short" : "good";
}

static bool is_flawless(const struct chunk_report *c)
{
    for (unsigned i = 0; i < c->copy_count; i++)
        if (c->copy[i].has_lost || strcmp(copy_condition(c, &c->copy[i]), "good") != 0)
            return false;
    return true;
}

struct loss {
    uint32_t bytes;
    uint32_t first;    /* offset of the first lost byte */
    uint32_t good_end; /* behind the last byte that can be read */
};

/* A byte is lost only if no copy has it. */
static struct loss loss_of(const struct chunk_report *c)
{
    struct loss loss = {.first = c->part};
    if (is_flawless(c))
        return (struct loss){.first = c->part, .good_end = c->part};
    for (uint32_t at = 0; at < c->part; at += BLOCK_SIZE) {
        uint32_t end = c->part - at < BLOCK_SIZE ? c->part : at + BLOCK_SIZE, good = at;
        for (unsigned i = 0; i < c->copy_count; i++) {
            uint32_t its = readable_end(c, &c->copy[i]);
            if (its > good && !block_map_has(&c->copy[i].bad, at / BLOCK_SIZE))
                good = its < end ? its : end;
        }
        loss.good_end = good > at ? good : loss.good_end;
        loss.first = good < end && good < loss.first ? good : loss.first;
        loss.bytes += end - good;
    }
    return loss;
}

/* True if the chunk's shard does not exist. A restored backup may have files in a class whose disks
 * have all been removed since. */
static bool lacks_shard(const struct disks *d, const struct chunk_report *c)
{
    const struct shard *s = shard_table_shard(&d->table, c->layout, c->shard);
    return !s || s->epoch == 0;
}

/* True if a loss will not heal by itself: no copy is unusable or away. */
static bool is_final(const struct disks *d, const struct chunk_report *c)
{
    for (unsigned i = 0; i < c->copy_count; i++)
        if (c->copy[i].presence == COPY_UNUSABLE)
            return false;
    return lacks_shard(d, c) || disks_is_whole(d, c->layout, c->shard);
}

/* A truncate does not shorten a frozen chunk, so a lost block can stay behind the file's end. The
 * mover trims only a packed chunk, and only if no clone shares it. */
static bool has_loss_behind(const struct chunk_report *c)
{
    if (is_flawless(c))
        return false;
    for (uint32_t block = member_blocks(c->part); block < CHUNK_BLOCK_COUNT; block++) {
        unsigned bad_count = 0;
        for (unsigned i = 0; i < c->copy_count; i++)
            bad_count += block_map_has(&c->copy[i].bad, block);
        if (bad_count == c->copy_count)
            return true;
    }
    return false;
}

void file_report_add(struct file_report *f, const struct chunk_report *c, bool is_settled)
{
    uint64_t begin = c->offset;
    struct loss loss = loss_of(c);
    f->is_unchecked = f->is_unchecked || c->copy_count == 0;
    f->differs = f->differs || c->differs;
    f->has_loss_behind = f->has_loss_behind || has_loss_behind(c);
    if (loss.bytes == 0)
        return;
    f->first_lost = f->lost_bytes == 0 ? begin + loss.first : f->first_lost;
    f->may_return = f->may_return || !is_settled;
    /* A *run* is a range of lost bytes that ends at the end of a chunk, and may be empty. A
     * wholly lost chunk extends the run before it. If the last run ends with the file, good_size
     * is its start. */
    if (loss.good_end > 0 || f->lost_bytes == 0 || f->run_end != begin) {
        f->run_begin = begin + loss.good_end;
        f->ends_in_bad_block = false;
        for (unsigned i = 0; i < c->copy_count && loss.good_end > 0; i++)
            f->ends_in_bad_block = f->ends_in_bad_block || !block_map_is_empty(&c->copy[i].bad);
    }
    f->lost_bytes += loss.bytes;
    f->run_end = begin + c->part;
    f->good_size = f->run_end == f->size ? f->run_begin : f->size;
}

const char *file_cut_obstacle(const struct file_report *f)
{
    if (f->is_unchecked || f->may_return || f->differs)
        return "a server may still have the data; see: cairn health";
    if (f->first_lost != f->good_size)
        return "intact data follows the lost range; restore the file, or overwrite that range";
    /* Only a truncate on a mount also shortens the chunk. After any other, health would still
     * count the bad blocks behind the new end. */
    return f->ends_in_bad_block ? "bad blocks; truncate the file on a mount: truncate -s SIZE FILE"
                                : NULL;
}

/* ---- the copies of one chunk ---- */

int copy_ask(struct disks *d, const struct msg_chunk_check *m, struct copy_report *copy)
{
    struct bytes answer = {0};
    struct msg_chunk_check_r r;
    int status = disks_ask(d, copy->target, MESSAGE_OF(chunk_check, m), &answer);
    if (status == 0 &&
        (decode_chunk_check_r(bytes_slice(&answer), &r) != 0 || r.state < COPY_PRESENT ||
         r.state > COPY_UNUSABLE || (r.bad.size != 0 && r.bad.size != sizeof copy->bad)))
        status = err_set(ERR_PROTOCOL, &d->why,
                         "unexpected reply; the server may be running a different release");
    if (status == 0) {
        *copy = (struct copy_report){.target = copy->target,
                                     .presence = (enum copy_presence)r.state,
                                     .version = {r.version_epoch, r.version_seq},
                                     .length = r.length,
                                     .has_lost = r.has_lost != 0,
                                     .differs = r.differs != 0};
        if (r.bad.size > 0)
            memcpy(&copy->bad, r.bad.data, sizeof copy->bad);
    }
    bytes_release(&answer);
    return status;
}

static int ask_copies(struct disks *d, const struct chain_view *chain, bool verify,
                      struct chunk_report *c)
{
    struct msg_chunk_check m = {
        .id = c->id, .shard = {c->layout, c->shard, chain->epoch}, .verify = verify};
    int status = 0;
    for (unsigned i = 0; status == 0 && i < chain->reader_count; i++) {
        c->copy[i].target = chain->reader[i];
        status = copy_ask(d, &m, &c->copy[i]);
    }
    c->copy_count = status == 0 ? chain->reader_count : 0;
    return status;
}

/* An absent copy has version zero. An unusable copy has no version, and contradicts no other. */
static bool have_same_version(const struct copy_report *a, const struct copy_report *b)
{
    return a->presence == COPY_UNUSABLE || b->presence == COPY_UNUSABLE ||
           chunk_version_compare(&a->version, &b->version) == 0;
}

static bool do_agree(const struct chunk_report *c)
{
    for (unsigned i = 1; i < c->copy_count; i++)
        if (!have_same_version(&c->copy[0], &c->copy[i]))
            return false;
    return true;
}

static bool has_other_bytes(const struct chunk_report *c)
{
    for (unsigned i = 0; i < c->copy_count; i++)
        if (c->copy[i].differs)
            return true;
    return false;
}

struct chunk_check {
    struct chunk_report report;
    bool waits;
};

/* One attempt of disks_persist; -ERR_UNAVAILABLE asks for another. Copies may have different
 * versions because a write is under way, so they are asked twice. Reads are linearizable (P3),
 * so a write explains the difference only if some copy has changed by the second time. */
static int check_chunk(struct disks *d, void *arg)
{
    struct chunk_check *check = arg;
    struct chunk_report *c = &check->report;
    struct chain_view chain;
    c->copy_count = 0;
    c->differs = false;
    if (c->cold.layout != 0)
        return cold_examine(d, c);
    if (!disks_chain(d, c->layout, c->shard, &chain))
        return chain.reader_count > 0 ? 0 : -ERR_UNAVAILABLE; /* our shard table may be stale */
    int status = ask_copies(d, &chain, false, c);
    c->differs = has_other_bytes(c);
    if (status != 0 || (is_flawless(c) && do_agree(c)))
        return status;
    struct chunk_report before = *c;
    status = ask_copies(d, &chain, !is_flawless(c), c);
    if (status != 0)
        return status;
    c->differs = !do_agree(c);
    for (unsigned i = 0; i < c->copy_count; i++)
        c->differs = c->differs && have_same_version(&before.copy[i], &c->copy[i]);
    c->differs = c->differs || has_other_bytes(c);
    bool may_settle = chain.member_count >= layout_copies(c->layout); /* no target is away */
    return check->waits && may_settle && loss_of(c).bytes > 0 && !is_final(d, c) ? -ERR_UNAVAILABLE
                                                                                 : 0;
}

/* ---- a packed chunk ---- */

static void narrow_copy(struct copy_report *copy, const struct packed *p)
{
    struct block_map bad = {0};
    uint32_t base = p->block * BLOCK_SIZE, rest = copy->length > base ? copy->length - base : 0;
    for (uint32_t n = 0; n < member_blocks(p->length); n++)
        if (block_map_has(&copy->bad, p->block + n))
            block_map_set(&bad, n, n + 1, true);
    copy->bad = bad;
    copy->has_lost = !block_map_is_empty(&bad);
    copy->length = rest < p->length ? rest : p->length;
}

/* Checks the bundle, and keeps of its copies what concerns the member. */
static int check_member(struct disks *d, struct chunk_check *check, struct map *bundles)
{
    struct chunk_report *c = &check->report;
    const struct chunk_report member = *c, *known = bundles ? map_get(bundles, c->id.inode) : NULL;
    int status = 0;
    c->length = c->part = member.packed.block * BLOCK_SIZE + member.packed.length;
    if (known)
        *c = *known;
    else
        status = disks_persist(d, check_chunk, check);
    if (bundles && !known && !packed_is_single(&member.packed) && status == 0 &&
        c->copy_count > 0 && bundles->count < KEPT_BUNDLES_MAX) {
        struct chunk_report *kept = xmalloc(sizeof *kept);
        *kept = *c;
        (void)map_put(bundles, c->id.inode, kept);
    }
    c->offset = member.offset;
    c->packed = member.packed;
    c->length = member.length;
    c->part = member.part;
    for (unsigned i = 0; i < c->copy_count; i++)
        narrow_copy(&c->copy[i], &c->packed);
    return status;
}

/* ---- the file ---- */

static void take_session(struct blocking_call *call, struct client *c, void *ret_session)
{
    *(uint64_t *)ret_session = client_session(c);
    blocking_done(call, 0);
}

static int fetch_slots(struct disks *d, uint64_t inode, uint32_t first, uint32_t count_max,
                       struct bytes *answer, struct msg_meta_chunks_r *ret)
{
    struct msg_meta_chunks m = {.inode = inode, .first_index = first, .count_max = count_max};
    (void)blocking_run(d->files, take_session, &m.caller.session);
    int status =
        admin_ask(d->files, MESSAGE_OF(meta_chunks, &m), MSG_meta_chunks_r, answer, &d->why);
    return status ? status : decode_meta_chunks_r(bytes_slice(answer), ret);
}

struct examination {
    const struct examine_options *options;
    struct file_report report;
    uint64_t places; /* the sum of place_of over the chunks so far: a checksum of their places */
};

/* Changes when the chunk gets a code, or another bundle. */
static uint64_t place_of(const struct rec_chunk_slot *slot)
{
    return slot->bundle * LAYOUT_END + slot->cold.layout;
}

static int examine_slots(struct disks *d, const struct msg_meta_chunks_r *r, struct examination *x,
                         uint32_t *ret_next)
{
    struct slice cursor = r->chunks.raw;
    struct rec_chunk_slot slot;
    while (rec_chunk_slot_next(&cursor, &slot)) {
        uint64_t begin = (uint64_t)slot.index * CHUNK_SIZE;
        struct packed packed = slot_packed(&slot);
        struct chunk_id id =
            slot.bundle != 0 ? packed_bundle(&packed) : slot_chunk(x->report.inode, &slot);
        uint64_t left = x->report.size > begin ? x->report.size - begin : 0;
        uint8_t warm_layout = packed.layout != 0 ? packed.layout : r->layout;
        struct chunk_check check = {
            .report = {.id = id,
                       .offset = begin,
                       .packed = packed,
                       .cold = slot.cold,
                       .layout = slot.cold.layout != 0 ? slot.cold.layout : warm_layout,
                       .shard = ring_shard_of_chunk(id.inode, id.index, d->table.shard_count),
                       .length = slot.length,
                       .part = left < CHUNK_SIZE ? (uint32_t)left : CHUNK_SIZE},
            .waits = x->options->waits};
        int status = slot.bundle != 0 ? check_member(d, &check, x->options->bundles)
                                      : disks_persist(d, check_chunk, &check);
        if (status != 0 && status != -ERR_UNAVAILABLE)
            return status;
        if (status != 0 && lacks_shard(d, &check.report)) { /* not even in a fresh table */
            check.report.copy[0] = (struct copy_report){.presence = COPY_ABSENT};
            check.report.copy_count = 1;
        }

        x->places += place_of(&slot);
        file_report_add(&x->report, &check.report, is_final(d, &check.report));
        if (x->options->each)
            x->options->each(x->options->arg, &check.report);
        *ret_next = slot.index + 1;
    }
    return 0;
}

static int fetch_attr(struct disks *d, uint64_t inode, struct wire_attr *ret_attr)
{
    int status = blocking_getattr(d->files, caller_self(), inode, ret_attr);
    if (status == -ERR_STALE_HANDLE)
        status = -ERR_NO_ENTRY;
    return status ? err_set((enum err) - status, &d->why, "%s", err_text(status)) : 0;
}

/* -ERR_STALE if the file has chunks in other places now. */
static int check_places(struct disks *d, uint64_t inode, uint64_t places)
{
    struct bytes answer = {0};
    struct msg_meta_chunks_r r = {.end = 0};
    struct rec_chunk_slot slot;
    int status = 0;
    for (uint32_t next = 0; status == 0 && !r.end; next = r.resume != 0 ? r.resume : next) {
        status = fetch_slots(d, inode, next, SLOTS_AT_A_TIME, &answer, &r);
        for (; status == 0 && rec_chunk_slot_next(&r.chunks.raw, &slot); next = slot.index + 1)
            places -= place_of(&slot);
    }
    bytes_release(&answer);
    return status == -ERR_STALE_HANDLE  ? -ERR_NO_ENTRY
           : status == 0 && places != 0 ? -ERR_STALE
                                        : status;
}

/* Checks all chunks once. A chunk disappears or shrinks only after the file's generation has
 * risen, or when it moves to another layout or bundle. If none of that has happened, a loss is
 * real. Otherwise this returns -ERR_STALE. */
static int examine_once(struct disks *d, uint64_t inode, struct examination *x)
{
    struct bytes answer = {0};
    struct msg_meta_chunks_r r = {.end = 0};
    struct wire_attr before = {0}, after;
    int status = fetch_attr(d, inode, &before);
    x->places = 0;
    x->report = (struct file_report){.inode = inode,
                                     .size = before.size,
                                     .mtime_ns = before.mtime_ns,
                                     .first_lost = before.size,
                                     .good_size = before.size};
    for (uint32_t next = 0; status == 0 && !r.end;) {
        status = fetch_slots(d, inode, next, SLOTS_AT_A_TIME, &answer, &r);
        if (status == 0)
            status = examine_slots(d, &r, x, &next);
        next = r.resume != 0 ? r.resume : next;
    }
    bytes_release(&answer);
    if (status != 0 || (x->report.lost_bytes == 0 && !x->report.differs))
        return status == -ERR_STALE_HANDLE ? -ERR_NO_ENTRY : status;
    status = fetch_attr(d, inode, &after);
    if (status == 0 &&
        (after.chunk_generation != before.chunk_generation || after.layout != before.layout))
        return -ERR_STALE;
    return status != 0 ? status : check_places(d, inode, x->places);
}

int examine_file(struct disks *d, uint64_t inode, const struct examine_options *options,
                 struct file_report *ret_report)
{
    struct examination x = {.options = options};
    int status = disks_files(d);
    if (status != 0)
        return status;
    status = examine_once(d, inode, &x);
    for (unsigned starts = 1; status == -ERR_STALE && starts < STARTS_MAX; starts++) {
        if (options->each)
            options->each(options->arg, NULL);
        status = examine_once(d, inode, &x);
    }
    if (status == -ERR_STALE)
        x.report = (struct file_report){.inode = inode, .is_unchecked = true};
    else if (status != 0)
        return status;
    *ret_report = x.report;
    return 0;
}
