#include "config.h"
#include "tests/sim/cluster/model.h"

#include <inttypes.h>
#include <isa-l/crc.h>

#include "common/base/checksum.h"
#include "common/base/chunk.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/mount.h"

#define EACH_CHANGE_BACKWARDS(item, c)                                        \
    for (struct change *item = (c)->count ? (c)->changes + (c)->count : NULL; \
         item != (c)->changes && (item--, true);)

/* ---- doubt ---- */

static bool has_lost_session(const struct deed *d, uint64_t at_us)
{
    return d->committed_us >= at_us && d->client && mount_has_lost_since(d->client, d->begun_us);
}

static bool has_outlived_mount(const struct deed *d)
{
    return d->client && d->life != mount_life(d->client);
}

/* P1: a mount that lives sends its writes again, so in a healed cluster they are all there. */
static bool may_be_stranded(const struct deed *d, const struct view *v)
{
    bool is_resent = v->kind == VIEW_LIVE && site.is_calm && !has_outlived_mount(d);
    return has_lost_session(d, v->from_us) && !is_resent;
}

static bool may_be_dropped(const struct deed *d, const struct content *c)
{
    return d->client && mount_dropped_us(d->client, c->inode) >= d->begun_us;
}

/* `c` is NULL for a naming. No power cut of the servers gives a reason to doubt (P11). */
static enum count doubt_of(const struct deed *d, const struct content *c, const struct view *v)
{
    if (d->ended_us >= v->from_us)
        return EXCUSE_overlap;
    if (d->synced_us < v->from_us)
        return NO_DOUBT;
    if (d->has_failed)
        return EXCUSE_failed_change;
    if (d->committed_us >= v->from_us && v->kind == VIEW_BACKUP)
        return EXCUSE_not_in_backup;
    if (c && may_be_dropped(d, c))
        return EXCUSE_dropped_write;
    if (c ? may_be_stranded(d, v) : has_lost_session(d, v->from_us))
        return EXCUSE_lost_with_session;
    return NO_DOUBT;
}

static bool is_seen(const struct deed *d, const struct view *v)
{
    return d->begun_us <= v->to_us;
}

static struct view view_of_now(void)
{
    return (struct view){VIEW_LIVE, world_now_us() + 1, NEVER};
}

enum count content_doubt(const struct content *c, const struct view *v)
{
    EACH_CHANGE_BACKWARDS(change, c)
        if (is_seen(&change->deed, v) && doubt_of(&change->deed, c, v) != NO_DOUBT)
            return doubt_of(&change->deed, c, v);
    return NO_DOUBT;
}

/* The creation of a file goes with the queue of its session. */
static bool may_lack_name(const struct content *c, const struct machine *client)
{
    return c->gone_us != NEVER || mount_last_lost_changes_us(client) >= c->created_us;
}

bool content_is_contested(const struct content *c, const struct machine *client)
{
    uint64_t oldest_us = NEVER;
    EACH_CHANGE_BACKWARDS(change, c) {
        const struct deed *d = &change->deed;
        if (d->client == client && d->committed_us == NEVER && !has_outlived_mount(d))
            oldest_us = d->begun_us;
    }
    EACH_CHANGE_BACKWARDS(change, c)
        if (change->deed.client != client && change->deed.ended_us >= oldest_us)
            return true;
    return may_lack_name(c, client);
}

bool file_is_settled(const struct file *f)
{
    struct view now = view_of_now();
    return !f->naming || doubt_of(&f->naming->deed, NULL, &now) == NO_DOUBT;
}

/* ---- recording ---- */

static const struct content *last_content;

struct content *content_create(void)
{
    static uint32_t last_tag;
    struct content *c = xmalloc(sizeof *c);
    *c = (struct content){
        .tag = ++last_tag, .created_us = world_now_us(), .gone_us = NEVER, .older = last_content};
    if (world_one_in(2)) {
        static const unsigned sizes[] = {64, 512, BLOCK_SIZE, RECORD_BYTES_MAX};
        c->record_bytes = sizes[world_below(sizeof sizes / sizeof sizes[0])];
        c->record_style = world_one_in(4) ? STYLE_CRC32C : STYLE_CRC32;
    }
    last_content = c;
    return c;
}

bool content_is_archived(const struct content *c)
{
    return c->count == 1 && !c->changes->deed.client;
}

const struct content *content_with(uint64_t inode)
{
    const struct content *c = last_content;
    while (c && c->inode != inode)
        c = c->older;
    return c;
}

struct deed deed_begin(struct machine *client)
{
    return (struct deed){.client = client,
                         .life = client ? mount_life(client) : 0,
                         .begun_us = world_now_us(),
                         .ended_us = NEVER,
                         .committed_us = NEVER,
                         .synced_us = NEVER};
}

void deed_end(struct deed *deed, bool has_succeeded)
{
    deed->ended_us = world_now_us();
    deed->has_failed = !has_succeeded;
    if (has_succeeded && !deed->client)
        deed->committed_us = deed->synced_us = deed->ended_us;
}

struct change *content_add(struct content *c, struct change change)
{
    c->changes = xrealloc(c->changes, (c->count + 1) * sizeof change);
    c->changes[c->count] = change;
    return &c->changes[c->count++];
}

struct naming *file_rename(struct file *f, struct machine *client, struct content *to)
{
    struct naming *naming = xmalloc(sizeof *naming);
    struct content *old = f->naming ? f->naming->content : NULL;
    if (old && old->gone_us == NEVER)
        old->gone_us = world_now_us();
    *naming = (struct naming){deed_begin(client), to, f->naming};
    return f->naming = naming;
}

void content_failed(struct content *c)
{
    EACH_CHANGE_BACKWARDS(change, c)
        change->deed.has_failed |=
            change->deed.synced_us == NEVER && may_be_dropped(&change->deed, c);
}

static bool is_own(const struct deed *d, const struct machine *client)
{
    return d->client == client && d->life == mount_life(client);
}

static void commit(struct deed *d, const struct machine *client, uint64_t since_us)
{
    if (d->committed_us == NEVER && d->ended_us <= since_us && !d->has_failed &&
        is_own(d, client) && !has_lost_session(d, NEVER))
        d->committed_us = world_now_us();
}

void file_committed(struct file *f, struct machine *client, uint64_t since_us)
{
    for (struct naming *n = f->naming; n && n->deed.committed_us == NEVER; n = n->before)
        commit(&n->deed, client, since_us);
    if (!f->naming || !f->naming->content)
        return;
    EACH_CHANGE_BACKWARDS(change, f->naming->content)
        commit(&change->deed, client, since_us);
}

/* The mount that wrote must report each loss, so its fsync ends all doubt. Another mount cannot
 * know what that one has not sent, or has lost. */
static void sync_change(struct deed *d, const struct content *c, const struct machine *client,
                        uint64_t since_us)
{
    struct view now = view_of_now();
    enum count doubt = doubt_of(d, c, &now);
    if (d->synced_us != NEVER || d->ended_us > since_us || d->has_failed)
        return;
    if (!is_own(d, client) && doubt != NO_DOUBT)
        return;
    d->synced_us = world_now_us();
    d->committed_us = d->committed_us == NEVER ? d->synced_us : d->committed_us;
}

void file_synced(struct file *f, struct content *c, struct machine *client, uint64_t since_us)
{
    EACH_CHANGE_BACKWARDS(change, c)
        sync_change(&change->deed, c, client, since_us);
    file_committed(f, client, since_us);
}

void change_synced(const struct content *c, struct change *change)
{
    struct view now = view_of_now();
    struct deed *d = &change->deed;
    if (d->synced_us != NEVER || doubt_of(d, c, &now) != NO_DOUBT)
        return;
    d->synced_us = world_now_us();
    d->committed_us = d->committed_us == NEVER ? d->synced_us : d->committed_us;
}

void content_synced(struct content *c, const struct machine *client, uint64_t since_us)
{
    EACH_CHANGE_BACKWARDS(change, c)
        if (is_own(&change->deed, client) && change->deed.ended_us <= since_us)
            change_synced(c, change);
}

/* ---- contents ---- */

static uint64_t scramble(uint64_t x)
{
    x = (x ^ x >> 31) * 0x9e3779b97f4a7c15u;
    return (x ^ x >> 29) * 0xbf58476d1ce4e5b9u;
}

void change_draw_bytes(struct change *change, const struct content *c)
{
    static const enum style others[] = {STYLE_RANDOM, STYLE_RANDOM, STYLE_RANDOM,  STYLE_ZEROS,
                                        STYLE_PADDED, STYLE_PADDED, STYLE_REPEATED};
    change->record_bytes = c->record_bytes;
    change->style =
        c->record_bytes ? c->record_style : others[world_below(sizeof others / sizeof others[0])];
    change->seed = world_below(change->style == STYLE_REPEATED ? 3 : UINT64_MAX) + 1;
}

/* Borrowed until the next call. The judge asks byte by byte, so the last ones are kept. */
static const uint8_t *record_of(const struct change *change, uint64_t number)
{
    static struct {
        uint64_t seed;
        uint8_t bytes[RECORD_BYTES_MAX];
    } cache[61];
    uint64_t seed = change->seed + number * RECORD_BYTES_MAX;
    uint8_t *bytes = cache[seed % 61].bytes;
    unsigned size = change->record_bytes - (unsigned)sizeof(uint32_t);
    if (cache[seed % 61].seed == seed)
        return bytes;
    cache[seed % 61].seed = seed;
    change_fill(&(struct change){.seed = seed}, 0, bytes, size);
    uint32_t crc = change->style == STYLE_CRC32 ? checksum_crc32(0, bytes, size)
                                                : ~crc32_iscsi(bytes, (int)size, UINT32_MAX);
    memcpy(bytes + size, &crc, sizeof crc);
    return bytes;
}

static void fill_records(const struct change *change, uint64_t at, uint8_t *into, size_t size)
{
    for (size_t done = 0, piece; done < size; done += piece, at += piece) {
        size_t skipped = at % change->record_bytes, rest = change->record_bytes - skipped;
        piece = rest < size - done ? rest : size - done;
        memcpy(into + done, record_of(change, at / change->record_bytes) + skipped, piece);
    }
}

void change_fill(const struct change *change, uint64_t offset, uint8_t *into, size_t size)
{
    if (change->kind == DID_WRITE && change->style >= STYLE_CRC32)
        return fill_records(change, offset - change->from, into, size);
    uint64_t period = change->style == STYLE_REPEATED ? BLOCK_SIZE - 1 : UINT64_MAX;
    uint64_t filled = change->kind != DID_WRITE || change->style == STYLE_ZEROS ? 0
                      : change->style == STYLE_PADDED ? 1 + (change->to - change->from) / 8
                                                      : UINT64_MAX;
    uint64_t at = offset - change->from;
    size_t done = 0;
    while (done < size && at < filled) {
        uint64_t word = scramble(change->seed + (at & period) / 8), piece = 8 - at % 8;
        piece = piece < size - done ? piece : size - done;
        piece = piece < filled - at ? piece : filled - at;
        memcpy(into + done, (uint8_t *)&word + at % 8, piece);
        done += piece;
        at += piece;
    }
    memset(into + done, 0, size - done);
}

static bool covers(const struct change *change, const struct view *v, uint64_t offset)
{
    return is_seen(&change->deed, v) && offset >= change->from && offset < change->to;
}

static uint8_t byte_of(const struct change *change, uint64_t offset)
{
    uint8_t byte;
    change_fill(change, offset, &byte, 1);
    return byte;
}

static void sizes(const struct content *c, const struct view *v, bool is_trusting,
                  uint64_t *ret_least, uint64_t *ret_most)
{
    uint64_t least = 0, most = 0;
    for (unsigned i = 0; i < c->count && is_seen(&c->changes[i].deed, v); i++) {
        const struct change *x = &c->changes[i];
        bool is_certain = is_trusting || doubt_of(&x->deed, c, v) == NO_DOUBT;
        if (x->kind == DID_WRITE || x->kind == DID_ZERO) {
            least = is_certain && x->to > least ? x->to : least;
            most = x->to > most ? x->to : most;
        } else if (x->kind == DID_TRUNCATE) {
            least = is_certain || x->from < least ? x->from : least;
            most = is_certain || x->from > most ? x->from : most;
        }
    }
    *ret_least = least;
    *ret_most = most;
}

void content_sizes(const struct content *c, const struct view *v, uint64_t *ret_least,
                   uint64_t *ret_most)
{
    sizes(c, v, false, ret_least, ret_most);
}

bool content_must_be_readable(const struct content *c, const struct view *v, uint64_t offset)
{
    EACH_CHANGE_BACKWARDS(change, c) {
        if (!covers(change, v, offset))
            continue;
        if (change->kind != DID_WRITE)
            return false;
        if (doubt_of(&change->deed, c, v) == NO_DOUBT)
            return true;
    }
    return false;
}

/* ---- judging ---- */

/* A known bug counts for more than an excuse. */
static enum count graver(enum count a, enum count b)
{
    return a > b ? a : b;
}

struct content *judge_name(const struct file *f, const struct view *v, uint32_t tag,
                           const char *where)
{
    enum count reason = NO_DOUBT;
    const struct naming *n = f->naming;
    for (; n && !(is_seen(&n->deed, v) && (n->content ? n->content->tag : 0) == tag);
         n = n->before) {
        if (!is_seen(&n->deed, v))
            continue;
        if (doubt_of(&n->deed, NULL, v) == NO_DOUBT)
            break;
        reason = graver(reason, doubt_of(&n->deed, NULL, v));
    }
    uint32_t right = n && n->content ? n->content->tag : 0;
    if (right != tag)
        world_fail("%s leads to the file with tag %u, not %u (0 = none)", where, tag, right);
    if (reason != NO_DOUBT)
        excuse(reason, "%s leads to its former file", where);
    return n ? n->content : NULL;
}

void judge_size(const struct content *c, const struct view *v, uint64_t least, uint64_t most,
                const char *where)
{
    uint64_t may_least, may_most, last;
    sizes(c, v, true, &last, &last);
    if (least <= last && last <= most)
        return;
    content_sizes(c, v, &may_least, &may_most);
    excuse(least <= may_most && most >= may_least ? content_doubt(c, v) : NO_DOUBT,
           "%s (inode %" PRIx64 ") has %s%" PRIu64 " bytes, not %" PRIu64 " to %" PRIu64, where,
           c->inode,
           least == most ? ""
           : least > 0   ? "at least "
                         : "at most ",
           least > 0 ? least : most, may_least, may_most);
}

/* Why the byte may have this value, which is not its newest; NO_DOUBT if it may not. */
static enum count reason_for(const struct content *c, const struct view *v, uint64_t offset,
                             uint8_t value)
{
    enum count reason = NO_DOUBT;
    EACH_CHANGE_BACKWARDS(change, c) {
        if (!covers(change, v, offset))
            continue;
        if (byte_of(change, offset) == value)
            return reason;
        enum count doubt = doubt_of(&change->deed, c, v);
        if (doubt == NO_DOUBT)
            return NO_DOUBT;
        reason = graver(reason, doubt);
    }
    return value == 0 && !c->is_log ? reason : NO_DOUBT; /* P11: a log has no zeros */
}

static void render(const struct content *c, const struct view *v, uint64_t offset, uint8_t *into,
                   size_t size)
{
    memset(into, 0, size);
    for (unsigned i = 0; i < c->count && is_seen(&c->changes[i].deed, v); i++) {
        const struct change *x = &c->changes[i];
        uint64_t from = x->from > offset ? x->from : offset;
        uint64_t to = x->to < offset + size ? x->to : offset + size;
        if (from < to)
            change_fill(x, from, into + (from - offset), to - from);
    }
}

static void trace_changes(const struct content *c, const struct view *v, uint64_t offset)
{
    EACH_CHANGE_BACKWARDS(x, c)
        if (offset >= x->from && offset < x->to)
            world_note("kind %d of %" PRIu64 " to %" PRIu64 " gives %02x; begun at %.6f, synced at "
                       "%.6f, doubt %d",
                       x->kind, x->from, x->to, byte_of(x, offset),
                       (double)x->deed.begun_us / SECOND,
                       x->deed.synced_us == NEVER ? 0 : (double)x->deed.synced_us / SECOND,
                       doubt_of(&x->deed, c, v));
}

void judge_bytes(const struct content *c, const struct view *v, uint64_t offset,
                 const uint8_t *data, size_t size, const char *where)
{
    enum count gravest = NO_DOUBT;
    uint8_t *newest = xmalloc(size + 1);
    render(c, v, offset, newest, size);
    for (size_t i = memcmp(data, newest, size) == 0 ? size : 0; i < size; i++) {
        if (data[i] == newest[i])
            continue;
        enum count reason = reason_for(c, v, offset + i, data[i]);
        if (reason == NO_DOUBT) {
            trace_changes(c, v, offset + i);
            world_fail("%s (inode %" PRIx64 ") has the wrong byte %02x at %" PRIu64 ", not %02x",
                       where, c->inode, data[i], offset + i, newest[i]);
        }
        gravest = graver(gravest, reason);
    }
    free(newest);
    if (gravest != NO_DOUBT)
        excuse(gravest, "%s (inode %" PRIx64 ") has older bytes", where, c->inode);
    count(EVENT_bytes_checked);
}
