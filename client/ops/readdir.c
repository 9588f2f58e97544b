/* readlink and readdir. A mount serves listings from its cache, and prefetches listings in two
 * cases:
 *   - Lookups keep missing in one directory (meta_guess_list).
 *   - A program *walks* a tree, as `find` does. Each listing pushes its subdirectories on a stack.
 *     Once WALK_MISSES listings in quick succession were not cached, the mount prefetches from the
 *     top of that stack. Each prefetch uses one *credit*, and each listing by a program earns some,
 *     so the prefetches stop soon after the program.
 *
 * A *guess* is a listing for which no program waits. The leader refuses it if it would recall
 * another mount's private inodes. A prefetch is a guess without a callback. */
#include "client/core/meta_op.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/ops/open_ahead.h"
#include "client/ops/write_behind.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/file/file.h"
#include "client/ops/ops.h"

#include "common/base/banned.h"

/* ---- readlink ---- */

static void finish_readlink(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct msg_meta_readlink_r r = {0};
    if (status == 0 && reply->code != MSG_meta_readlink_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_readlink_r(reply->body, &r);
    op->fn.link_target(op->arg, status, status == 0 ? r.link_target : slice_of(NULL, 0));
}

void client_readlink(struct client *c, const struct client_caller *who, uint64_t inode,
                     client_link_target_fn *done, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_readlink, arg);
    op->fn.link_target = done;
    encode_meta_readlink(&op->call.body,
                         &(struct msg_meta_readlink){.caller = meta_caller(who), .inode = inode});
    meta_op_start(op, META_READ, MSG_meta_readlink);
}

/* ---- walks ---- */

enum {
    WALK_MISSES = 3,      /* uncached listings that make a walk */
    WALK_PAUSE_MS = 1000, /* a longer pause between two listings ends the walk */
    WALK_LEVELS = 2,      /* to prefetch below a listed directory; the program may skip a subtree */
    WALK_CREDIT = 8,      /* prefetches that each listing earns */
    WALK_AHEAD = 64,      /* the limit of the credit, and of the prefetches in flight */
    WALK_BYTES = 64 << 10,
};

static meta_finish_fn finish_readdir;

static struct meta_op *listing_new(struct client *c, const struct msg_meta_readdir *m, void *arg)
{
    struct meta_op *op = meta_op_new(c, finish_readdir, arg);
    op->parent = m->inode;
    op->cookie = m->cookie;
    op->bytes_max = m->bytes_max;
    encode_meta_readdir(&op->call.body, m);
    return op;
}

static void walk_note_listing(struct client_walk *w)
{
    if (loop_now_ms() >= w->listed_ms + WALK_PAUSE_MS)
        w->misses = w->count = w->credit = 0;
    w->listed_ms = loop_now_ms();
    w->credit = w->credit + WALK_CREDIT < WALK_AHEAD ? w->credit + WALK_CREDIT : WALK_AHEAD;
}

/* The first subdirectory comes to lie on top: programs walk depth first. */
static void walk_push(struct client_walk *w, const struct client_dirent *entries, unsigned count,
                      uint32_t levels)
{
    while (levels > 0 && count-- > 0) {
        if (!S_ISDIR(entries[count].attr.mode))
            continue;
        w->dirs[w->top++ % WALK_DIRS_MAX] =
            (struct walk_dir){entries[count].attr.inode, levels - 1};
        w->count += w->count < WALK_DIRS_MAX;
    }
}

static void walk_prefetch(struct client *c)
{
    struct client_walk *w = &c->walk;
    while (w->misses >= WALK_MISSES && w->count > 0 && w->credit > 0 && w->flying < WALK_AHEAD &&
           !c->closing) {
        struct walk_dir dir = w->dirs[--w->top % WALK_DIRS_MAX];
        struct msg_meta_readdir m = {.inode = dir.inode, .bytes_max = WALK_BYTES, .is_guess = 1};
        w->count--;
        if (!attr_cache_guess_first(&c->cache, dir.inode, client_lease_ms()))
            continue;
        struct meta_op *op = listing_new(c, &m, NULL);
        op->flags = dir.levels;
        w->credit--;
        w->flying++;
        meta_op_start(op, META_READ, MSG_meta_readdir);
    }
}

/* ---- readdir ---- */

/* True for a valid component of a path. A hostile cluster could list "../x", which a program would
 * follow (S43). */
static bool is_one_name(struct slice name)
{
    return name.size > 0 && name.size <= NAME_LENGTH_MAX && !memchr(name.data, '/', name.size) &&
           !memchr(name.data, 0, name.size) && !slice_equal(name, slice_str(".")) &&
           !slice_equal(name, slice_str(".."));
}

/* Fills `entries` from the reply, and caches their names and attributes. If write-behind has
 * changed an inode since the request, the cached attributes win. */
static int decode_entries(struct meta_op *op, const struct msg_meta_readdir_r *r,
                          struct client_dirent *entries)
{
    struct client *c = op->c;
    struct slice cursor = r->entries.raw;
    struct rec_dirent record;
    uint64_t with_xattrs = 0;
    for (unsigned i = 0; i < r->entries.count; i++) {
        if (!rec_dirent_next(&cursor, &record) || record.attr.inode == 0 ||
            !is_one_name(record.name))
            return -ERR_PROTOCOL;
        const struct wire_attr *newer = NULL;
        if (!write_behind_is_newer(op, record.attr.inode))
            file_absorb(c, &record.attr, op->leased_at);
        else if ((newer = attr_cache_last(&c->cache, record.attr.inode)) != NULL)
            record.attr = *newer;
        attr_cache_name_put(&c->cache, op->parent, record.name, record.attr.inode, op->leased_at);
        /* Chains the inodes that have extended attributes, so that xattr.c can prefetch those in
         * the order of the listing. */
        if (record.attr.extras != 0) {
            (void)attr_cache_swap_next(&c->cache, with_xattrs, record.attr.inode);
            with_xattrs = record.attr.inode;
        }
        entries[i] = (struct client_dirent){
            .cookie = record.cookie,
            .name = record.name,
            .attr = record.attr,
        };
        file_overlay(c, &entries[i].attr);
    }
    return 0;
}

static void prefetch_around(struct client *c, uint64_t dir, const struct client_dirent *entries,
                            unsigned count)
{
    open_ahead_listed(c, dir, entries, count);
    walk_push(&c->walk, entries, count, WALK_LEVELS);
    walk_prefetch(c);
}

/* A prefetch has ended, and the walk continues below its entries. op->flags has the levels of
 * struct walk_dir. A failed prefetch passes `is_end`, so that it is not made again. */
static void end_guess(const struct meta_op *op, const struct client_dirent *entries, unsigned count,
                      bool is_end)
{
    struct client *c = op->c;
    attr_cache_guessed(&c->cache, op->parent, count > 0 ? entries[count - 1].cookie : 0, is_end);
    c->walk.flying--;
    open_ahead_note(c, op->parent, entries, count);
    walk_push(&c->walk, entries, count, op->flags);
    walk_prefetch(c);
}

/* The listing of a snapshot has found nothing yet, and continues at the cookie `resume`. Each such
 * reply has skipped 4,096 names. op->flags counts them, because a hostile leader could go on for
 * ever (P6). */
static void resume_listing(const struct meta_op *op, uint64_t resume)
{
    enum { RESUMES_MAX = 16384 };
    const struct msg_meta_readdir m = {.caller = meta_caller(&(struct client_caller){0}),
                                       .inode = op->parent,
                                       .cookie = resume,
                                       .bytes_max = op->bytes_max};
    if (resume <= op->cookie || op->flags == RESUMES_MAX) {
        op->fn.readdir(op->arg, -ERR_PROTOCOL, NULL, 0, false);
        return;
    }
    struct meta_op *next = listing_new(op->c, &m, op->arg);
    next->fn.readdir = op->fn.readdir;
    next->flags = op->flags + 1;
    meta_op_start(next, META_READ, MSG_meta_readdir);
}

static void finish_readdir(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct msg_meta_readdir_r r = {0};
    struct client_dirent *entries = NULL;
    if (status == 0 && reply->code != MSG_meta_readdir_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_readdir_r(reply->body, &r);
    if (status == 0 && r.resume != 0) {
        if (op->fn.readdir)
            resume_listing(op, r.resume);
        else
            end_guess(op, NULL, 0, true);
        return;
    }
    if (status == 0 && r.entries.count != 0) {
        entries = calloc(r.entries.count, sizeof *entries);
        status = entries ? decode_entries(op, &r, entries) : -ERR_NO_MEMORY;
    }
    /* The listing is not cached if it may lack one of this mount's own changes (L51). */
    if (status == 0 && client_is_mount(c) && !meta_is_changing(c, op->parent) &&
        !write_behind_is_newer(op, op->parent))
        attr_cache_list_put(&c->cache, op->parent, op->cookie, &r, op->leased_at);
    if (!op->fn.readdir) {
        end_guess(op, entries, status == 0 ? r.entries.count : 0, status != 0 || r.end);
    } else if (status == 0) {
        prefetch_around(c, op->parent, entries, r.entries.count);
        op->fn.readdir(op->arg, 0, entries, r.entries.count, r.end != 0);
    } else {
        op->fn.readdir(op->arg, status, NULL, 0, false);
    }
    free(entries);
}

/* Serves as many entries as the cache has in a row, and returns false if it lacks the first. The
 * names are copied, because prefetches and the callback may change the cache. */
static bool list_from_cache(struct client *c, const struct msg_meta_readdir *m,
                            client_readdir_fn *done, void *arg)
{
    struct bytes list = {0}, names = {0};
    struct rec_dirent r = {.cookie = m->cookie};
    uint64_t now_ms = client_lease_ms();
    enum name_found found;
    unsigned count = 0;
    while ((found = attr_cache_list(&c->cache, m->inode, r.cookie, now_ms, &r)) == NAME_KNOWN &&
           list.size + names.size <= m->bytes_max) {
        struct client_dirent entry = {.cookie = r.cookie, .name = r.name, .attr = r.attr};
        file_overlay(c, &entry.attr);
        bytes_append(&list, &entry, sizeof entry);
        bytes_append(&names, r.name.data, r.name.size);
        count++;
    }
    struct client_dirent *entries = (void *)list.data;
    for (size_t i = 0, at = 0; i < count; at += entries[i++].name.size)
        entries[i].name.data = names.data + at;
    /* NAME_ABSENT means that the cache knows the end of the directory. */
    bool is_served = count > 0 || found == NAME_ABSENT;
    if (is_served) {
        prefetch_around(c, m->inode, entries, count);
        done(arg, 0, entries, count, found == NAME_ABSENT);
    }
    bytes_release(&list);
    bytes_release(&names);
    return is_served;
}

void client_readdir(struct client *c, const struct client_caller *who, uint64_t inode,
                    uint64_t cookie, uint32_t bytes_max, client_readdir_fn *done, void *arg)
{
    enum { GAP_BYTES = 2048 }; /* some entries, also with the longest names */
    struct msg_meta_readdir m = {
        .caller = meta_caller(who), .inode = inode, .cookie = cookie, .bytes_max = bytes_max};
    walk_note_listing(&c->walk);
    if (list_from_cache(c, &m, done, arg))
        return;
    /* If the cache lacks only a few entries here, a small reply closes the gap. */
    if (bytes_max > GAP_BYTES &&
        attr_cache_lacks_little(&c->cache, inode, cookie, client_lease_ms()))
        m.bytes_max = GAP_BYTES;
    struct meta_op *op = listing_new(c, &m, arg);
    op->fn.readdir = done;
    c->walk.misses += cookie == 0 && client_is_mount(c);
    meta_op_start(op, META_READ, MSG_meta_readdir);
}

/* Like client_readdir, but as a guess. A directory delegation lists its directory with it. */
void meta_guess_readdir(struct client *c, uint64_t dir, uint64_t cookie, uint32_t bytes_max,
                        client_readdir_fn *done, void *arg)
{
    const struct msg_meta_readdir m = {
        .inode = dir, .cookie = cookie, .bytes_max = bytes_max, .is_guess = 1};
    if (list_from_cache(c, &m, done, arg))
        return;
    struct meta_op *op = listing_new(c, &m, arg);
    op->fn.readdir = done;
    meta_op_start(op, META_READ, MSG_meta_readdir);
}

/* A lookup in `dir` has missed the cache. Prefetches a part of the listing, if the cache finds that
 * worthwhile. */
void meta_guess_list(struct client *c, uint64_t dir)
{
    struct msg_meta_readdir m = {.inode = dir, .is_guess = 1};
    m.bytes_max = attr_cache_guess(&c->cache, dir, client_lease_ms(), &m.cookie);
    if (m.bytes_max == 0)
        return;
    c->walk.flying++;
    meta_op_start(listing_new(c, &m, NULL), META_READ, MSG_meta_readdir);
}
