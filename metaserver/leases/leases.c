/* Leases: sessions with their numbers, recalls, and the changes that wait for them.
 *
 * A *holder* is a session that may cache. Its leases belong to a *lease number*, which the
 * leader offers in a keep-alive reply. The client drops its cache, and *echoes* the number in
 * its next keep-alive. Only then do the old leases end, and new ones are granted. So a new
 * number revokes all leases of a session with one message. keepers.h records which holder has
 * leased which inode.
 *
 * Recalls travel in keep-alive replies, and are acknowledged by count. For example, the client
 * has completed 5 recalls, and a reply brings 3 more (recalls_sent = 8). If the next keep-alive
 * says 7, two of them are complete, and the next reply repeats the third.
 *
 * A completed recall ends the lease, with one exception. A client may complete a *narrow* recall
 * while its kernel still caches entries that this change leaves true. It says so, and keeps the
 * lease, because the next change may make them false (L78).
 *
 * A change waits twice, each time until its count `waits` is 0 and it joins the list `ready`:
 * 1. After leases_queue, for the earlier changes of its names.
 * 2. After leases_begin, for its recalls. It is also *early*, and waits, while another session
 *    is *unknown*: that session may have any lease of an earlier leader.
 *
 * A query must get no lease on an inode that has changed since the query arrived. The counter
 * `moment` rises with the end of each change, and a hash table of *spots* remembers the last
 * such moment for each inode. is_settled compares the two. */
#include "metaserver/leases/leases.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/leases/keepers.h"

#include "common/base/banned.h"

enum {
    LEASES_MAGIC = 0x6c656173,
    SPOT_BITS = 16,
    RECALLS_SENT_MAX = 65536, /* recalls in one reply; the rest follow in the next */
    RECALLS_KEPT = 1024,      /* capacity that an empty list of recalls keeps */
    IDLE_MAX = 250,           /* keep-alives without progress; a good client sends about 20 */
    OBEY_MS = 10000,          /* time to complete the recalls that were sent (S30) */
    CLEAN_TICK = 16384,       /* places of the table: some 0.1 ms */
    CLEAN_LEASE = 64,
};

/* The pending recalls of a session. `inodes` is sent as it is. */
struct recalls {
    struct rec_recall *inodes;
    struct leases_change **changes; /* the change that waits for each recall, or NULL */
    unsigned count, capacity;
};

struct holder {
    uint64_t session;
    uint64_t connection, number; /* `number` belongs to this connection; 0 = none yet */
    bool is_echoed;              /* the client has echoed `number`, and caches nothing older */
    bool is_unknown;             /* it may have leases of an earlier leader */
    uint64_t heard_ms;           /* its last valid keep-alive */
    uint32_t keeper;             /* its number in `keepers`; 0 = none */
    uint64_t count;
    unsigned queued; /* its changes between leases_queue and leases_begin */
    struct recalls recalls;
    uint32_t recalls_done, recalls_sent; /* counts of recalls: completed; sent */
    unsigned idle;                       /* keep-alives in a row that completed no recall */
    uint32_t recalls_due;                /* recalls_done must reach this */
    uint64_t due_ms;                     /* by this time; 0 = none is due */
    struct list asked;
};

/* Tracks the changes of all inodes that hash to one spot. A collision only costs a reply its
 * lease. */
struct spot {
    uint64_t session; /* of the pending changes, or the last; 0 = several, or the leader */
    uint64_t ended;   /* `moment` when the last change ended */
    /* Until quiet_ms, other sessions get no lease. Until wanted_ms, no session takes the inode. */
    uint64_t quiet_ms, wanted_ms;
    uint32_t count; /* waiting or under way */
};

struct leases {
    uint32_t magic;
    uint64_t number, moment, max;
    struct map holders; /* session -> struct holder */
    struct map names;   /* name -> the last change of it */
    struct keepers keepers;
    unsigned unknown_count;
    uint64_t largest; /* the session that make_room last renumbered; 0 = none */
    /* Changes that wait for unknown sessions; changes that may proceed; holders whose keep-alive
     * needs a reply. */
    struct list early, ready, asked;
    struct spot *spots;
};

struct leases *leases_create(uint64_t number, uint64_t max)
{
    struct leases *l = xcalloc(1, sizeof *l);
    l->magic = LEASES_MAGIC;
    l->number = number;
    l->moment = number + 1; /* above all moments of earlier terms */
    l->max = max;
    map_init(&l->holders, number);
    map_init(&l->names, number);
    keepers_init(&l->keepers, number);
    list_init(&l->early);
    list_init(&l->ready);
    list_init(&l->asked);
    l->spots = xcalloc((size_t)1 << SPOT_BITS, sizeof *l->spots);
    return l;
}

static void holder_destroy(struct holder *h)
{
    list_remove(&h->asked);
    free(h->recalls.inodes);
    free(h->recalls.changes);
    free(h);
}

void leases_destroy(struct leases *l)
{
    if (!l)
        return;
    CHECK_OBJ(l, LEASES_MAGIC);
    MAP_EACH(e, &l->holders)
        holder_destroy(e->value);
    map_release(&l->holders);
    map_release(&l->names);
    keepers_release(&l->keepers);
    free(l->spots);
    l->magic = 0;
    free(l);
}

static struct holder *find(const struct leases *l, uint64_t session)
{
    return session ? map_get(&l->holders, session) : NULL;
}

/* ---- recalls ---- */

static void waits_less(struct leases *l, struct leases_change *change)
{
    CHECK(change->waits > 0);
    if (--change->waits == 0)
        list_append(&l->ready, &change->node);
}

/* Queues a recall, for which `change` waits. A recall of `contents` has no change. */
static void recall(struct leases *l, struct holder *h, struct rec_recall what,
                   struct leases_change *change)
{
    struct recalls *r = &h->recalls;
    if (r->count == r->capacity) {
        r->capacity = r->capacity ? 2 * r->capacity : 16;
        r->inodes = xrealloc(r->inodes, r->capacity * sizeof *r->inodes);
        r->changes = xrealloc(r->changes, r->capacity * sizeof(struct leases_change *));
    }
    r->inodes[r->count] = what;
    r->changes[r->count++] = change;
    if (change) {
        change->waits++;
        change->was_recalled = true;
    }
    if (h->is_echoed && list_empty(&h->asked))
        list_append(&l->asked, &h->asked);
}

enum narrow_leases { NARROW_LEASES_END, NARROW_LEASES_STAY };

/* The client has completed its first `count` recalls. */
static void complete_recalls(struct leases *l, struct holder *h, unsigned count,
                             enum narrow_leases narrow)
{
    struct recalls *r = &h->recalls;
    CHECK(count <= r->count);
    if (count == 0)
        return;
    for (unsigned i = 0; i < count; i++) {
        if (!r->changes[i])
            continue;
        bool stays = r->inodes[i].is_narrow && narrow == NARROW_LEASES_STAY;
        if (!stays && keepers_drop(&l->keepers, r->inodes[i].inode, h->keeper))
            h->count--;
        waits_less(l, r->changes[i]);
    }
    r->count -= count;
    memmove(r->inodes, r->inodes + count, r->count * sizeof *r->inodes);
    memmove(r->changes, r->changes + count, r->count * sizeof(struct leases_change *));
    h->recalls_done += count;
    if (r->count == 0 && r->capacity > RECALLS_KEPT) {
        free(r->inodes);
        free(r->changes);
        *r = (struct recalls){0};
    }
}

/* ---- a new leader ---- */

/* True if the change must wait because a session may have any lease of an earlier leader (L2). The
 * requester's own session does not count: it learns of the change from the reply. */
static bool is_early(const struct leases *l, const struct leases_change *change)
{
    const struct holder *own = l->unknown_count == 1 ? find(l, change->session) : NULL;
    return l->unknown_count > 0 && !(own && own->is_unknown);
}

/* The session has no lease of an earlier leader any more. Releases the changes that waited for
 * that. */
static void mark_known(struct leases *l, struct holder *h)
{
    if (!h->is_unknown)
        return;
    h->is_unknown = false;
    l->unknown_count--;
    if (l->unknown_count > 1)
        return;
    LIST_EACH_OF(struct leases_change, change, &l->early, node) {
        if (is_early(l, change))
            continue;
        list_remove(&change->node);
        waits_less(l, change);
    }
}

/* ---- sessions ---- */

/* The session caches nothing any more. Drops its leases, and completes its recalls. */
static void start_anew(struct leases *l, struct holder *h)
{
    if (h->keeper)
        keepers_forget(&l->keepers, h->keeper, h->count);
    h->keeper = 0;
    h->count = 0;
    complete_recalls(l, h, h->recalls.count, NARROW_LEASES_END);
    h->recalls_done = h->recalls_sent = 0;
    h->due_ms = 0;
    list_remove(&h->asked);
    mark_known(l, h);
}

void leases_session_began(struct leases *l, uint64_t session, bool is_known, uint64_t now_ms)
{
    struct holder *h = calloc(1, sizeof *h);
    CHECK(h != NULL && find(l, session) == NULL);
    h->session = session;
    h->heard_ms = now_ms;
    h->is_unknown = !is_known;
    l->unknown_count += !is_known;
    list_init(&h->asked);
    (void)map_put(&l->holders, session, h);
}

void leases_session_ended(struct leases *l, uint64_t session)
{
    struct holder *h = find(l, session);
    if (!h)
        return;
    start_anew(l, h);
    (void)map_remove(&l->holders, session);
    holder_destroy(h);
}

/* Offers a new lease number. The old leases count until the client echoes it. */
static void offer(struct leases *l, struct holder *h, uint64_t connection)
{
    if (h->number != 0 && !h->is_echoed && h->connection == connection)
        return;
    h->number = ++l->number;
    h->connection = connection;
    h->is_echoed = false;
}

/* True if the client has not completed its recalls within OBEY_MS. Else it could block others for
 * ever by obeying them one by one (S30). `done`: the recalls that this keep-alive completes. */
static bool is_overdue(struct holder *h, uint32_t done, uint64_t now_ms)
{
    if (h->due_ms != 0 && done < h->recalls_due - h->recalls_done)
        return now_ms >= h->due_ms;
    h->recalls_due = h->recalls_sent;
    h->due_ms = h->recalls_done + done == h->recalls_sent ? 0 : now_ms + OBEY_MS;
    return false;
}

bool leases_on_alive(struct leases *l, const struct msg_session_alive *alive, uint64_t connection,
                     uint64_t now_ms)
{
    struct holder *h = find(l, alive->session);
    if (!h)
        return true;
    bool is_offered =
        alive->leased != 0 && alive->leased == h->number && connection == h->connection;
    /* A client without a lease number caches nothing. */
    if (alive->leased == 0)
        start_anew(l, h);
    /* The first echo of the offered number: the client has dropped all that it cached before. */
    if (is_offered && !h->is_echoed) {
        start_anew(l, h);
        h->is_echoed = true;
        h->keeper = (uint32_t)h->number;
        keepers_add(&l->keepers, h->keeper, h);
    }
    uint32_t told = h->recalls_sent - h->recalls_done;
    uint32_t done = alive->recalls_done - h->recalls_done;
    h->idle = told > 0 && done == 0 ? h->idle + 1 : 0;
    /* Offers a new lease number if the keep-alive has a wrong one, its count of completed recalls
     * is impossible (L3), or the client does not obey. Such a keep-alive renews nothing. */
    if (!is_offered || done > told || h->idle > IDLE_MAX || is_overdue(h, done, now_ms)) {
        offer(l, h, connection);
        return true;
    }
    h->heard_ms = now_ms;
    complete_recalls(l, h, done, alive->caches_entries ? NARROW_LEASES_STAY : NARROW_LEASES_END);
    return h->recalls.count > 0;
}

void leases_answer(struct leases *l, uint64_t session, struct msg_session_alive_r *ret)
{
    struct holder *h = find(l, session);
    if (!h)
        return;
    list_remove(&h->asked);
    ret->leased = h->number;
    if (!h->is_echoed)
        return;
    unsigned count = h->recalls.count < RECALLS_SENT_MAX ? h->recalls.count : RECALLS_SENT_MAX;
    h->recalls_sent = h->recalls_done + count;
    ret->recall_count = h->recalls_sent;
    ret->recalls.count = count;
    ret->recalls.items = h->recalls.inodes;
}

uint64_t leases_echoed(const struct leases *l, uint64_t session, uint64_t connection)
{
    const struct holder *h = find(l, session);
    return h && h->is_echoed && h->connection == connection ? h->number : 0;
}

void leases_renumber(struct leases *l, uint64_t session)
{
    struct holder *h = find(l, session);
    if (!h || !h->is_echoed)
        return;
    offer(l, h, h->connection);
    if (list_empty(&h->asked))
        list_append(&l->asked, &h->asked);
}

void leases_recall_contents(struct leases *l, uint64_t session, uint64_t inode)
{
    struct holder *h = find(l, session);
    if (h)
        recall(l, h, (struct rec_recall){.inode = inode, .contents = 1}, NULL);
}

void leases_recall_removed(struct leases *l, uint64_t session, uint64_t inode)
{
    struct holder *h = find(l, session);
    if (h)
        recall(l, h, (struct rec_recall){.inode = inode, .contents = 1, .is_narrow = 1}, NULL);
}

uint64_t leases_next_asked(struct leases *l)
{
    if (list_empty(&l->asked))
        return 0;
    struct holder *h = CONTAINER_OF(l->asked.next, struct holder, asked);
    list_remove(&h->asked);
    return h->session;
}

void leases_tick(struct leases *l, uint64_t now_ms)
{
    MAP_EACH(e, &l->holders) {
        struct holder *h = e->value;
        bool matters = h->keeper != 0 || h->is_unknown || h->recalls.count > 0;
        if (!matters || now_ms < h->heard_ms + LEASES_SILENT_MS)
            continue;
        start_anew(l, h);
        h->number = 0;
        h->is_echoed = false;
    }
    keepers_clean(&l->keepers, CLEAN_TICK);
}

/* ---- names ---- */

uint64_t leases_name(uint64_t parent, struct slice name)
{
    uint64_t h = parent * 0x9e3779b97f4a7c15u; /* or neighbouring directories would collide */
    for (size_t i = 0; i < name.size; i++)
        h = (h ^ name.data[i]) * 0x100000001b3u; /* FNV-1a */
    return h ? h : 1;
}

static unsigned place_of(const struct leases_change *change, uint64_t name)
{
    return change->names[0] == name ? 0 : 1;
}

static void leave_queue(const struct leases *l, struct leases_change *change)
{
    struct holder *own = change->is_queued ? find(l, change->session) : NULL;
    change->is_queued = false;
    if (own)
        own->queued--;
}

bool leases_queue(struct leases *l, struct leases_change *change)
{
    struct holder *own = find(l, change->session);
    change->is_queued = own != NULL;
    if (own)
        own->queued++;
    change->waits = 0;
    list_init(&change->node);
    if (change->names[0] == change->names[1])
        change->names[1] = 0;
    for (unsigned i = 0; i < LEASES_NAMES; i++) {
        change->next[i] = NULL;
        if (change->names[i] == 0)
            continue;
        struct leases_change *before = map_put(&l->names, change->names[i], change);
        if (!before)
            continue;
        before->next[place_of(before, change->names[i])] = change;
        change->waits++;
    }
    return change->waits == 0;
}

static void end_turn(struct leases *l, const struct leases_change *change)
{
    for (unsigned i = 0; i < LEASES_NAMES; i++) {
        if (change->next[i])
            waits_less(l, change->next[i]);
        else if (change->names[i] != 0)
            (void)map_remove(&l->names, change->names[i]);
    }
}

/* ---- changes ---- */

static struct spot *spot_of(const struct leases *l, uint64_t inode)
{
    return &l->spots[inode * 0x9e3779b97f4a7c15u >> (64 - SPOT_BITS)];
}

static struct rec_recall recall_of(const struct leases_change *change, unsigned i)
{
    bool is_narrow = i < 8 * sizeof change->narrow && (change->narrow >> i & 1);
    return (struct rec_recall){.inode = change->inodes[i],
                               .is_narrow = is_narrow,
                               .new_name = is_narrow ? change->new_name : 0};
}

bool leases_begin(struct leases *l, struct leases_change *change)
{
    const struct holder *own = find(l, change->session);
    leave_queue(l, change);
    change->waits = 0;
    change->was_recalled = false;
    list_init(&change->node);
    for (unsigned i = 0; i < change->count; i++) {
        struct spot *spot = spot_of(l, change->inodes[i]);
        if (spot->count++ == 0)
            spot->session = change->session;
        else if (spot->session != change->session)
            spot->session = 0;
        unsigned place = 0;
        struct holder *h;
        while ((h = keepers_next(&l->keepers, change->inodes[i], own ? own->keeper : 0, &place)))
            recall(l, h, recall_of(change, i), change);
    }
    if (change->count > 0 && is_early(l, change)) {
        change->waits++;
        list_append(&l->early, &change->node);
    }
    return change->waits == 0;
}

bool leases_end(struct leases *l, struct leases_change *change, uint64_t now_ms)
{
    CHECK(change->waits == 0);
    leave_queue(l, change);
    l->moment++;
    for (unsigned i = 0; i < change->count; i++) {
        struct spot *spot = spot_of(l, change->inodes[i]);
        CHECK(spot->count > 0);
        spot->count--;
        spot->ended = l->moment;
        if (change->was_recalled)
            spot->quiet_ms = now_ms + LEASES_QUIET_MS;
    }
    end_turn(l, change);
    return !list_empty(&l->ready);
}

struct leases_change *leases_next_ready(struct leases *l)
{
    if (list_empty(&l->ready))
        return NULL;
    struct list *node = l->ready.next;
    list_remove(node);
    return CONTAINER_OF(node, struct leases_change, node);
}

void leases_wanted(struct leases *l, uint64_t inode, uint64_t now_ms)
{
    spot_of(l, inode)->wanted_ms = now_ms + LEASES_WANTED_MS;
}

bool leases_is_contended(const struct leases *l, uint64_t session, uint64_t inode, uint64_t now_ms)
{
    const struct spot *spot = spot_of(l, inode);
    return now_ms < spot->wanted_ms || (spot->count > 0 && spot->session != session);
}

/* ---- granting ---- */

static struct holder *find_keeper(const struct leases *l, uint64_t session, uint64_t connection)
{
    struct holder *h = find(l, session);
    return h && h->is_echoed && h->connection == connection ? h : NULL;
}

/* L89: the inodes of a queued change are not known yet, and its own session will get no recall. If
 * its call has timed out, that session would keep what it learns now. */
uint64_t leases_asked(const struct leases *l, uint64_t session, uint64_t connection)
{
    const struct holder *h = find_keeper(l, session, connection);
    return h && h->queued == 0 ? l->moment : 0;
}

/* True if the reply may carry a lease on the inode. A reply that was read before a change, and
 * left after its recall, would stay in the client's cache for ever (L15). So a query needs that
 * no change is pending, and that none has ended since the query arrived. Replies to changes are
 * built in log order, so only the changes of other sessions matter for them. After a recall,
 * only the changing session gets a lease until `quiet_ms`. */
static bool is_settled(const struct leases *l, uint64_t inode, const struct leases_answer *a,
                       uint64_t now_ms)
{
    const struct spot *spot = spot_of(l, inode);
    bool is_own = spot->session == a->session;
    if (a->since == LEASES_IN_ORDER)
        return is_own || (spot->count == 0 && now_ms >= spot->quiet_ms);
    return spot->count == 0 && spot->ended <= a->since && (is_own || now_ms >= spot->quiet_ms);
}

/* The table is full (L10). Removes some dead entries. If there are none, the session with the
 * most leases gets a new lease number, unless the last such offer is still open. That costs one
 * message, however many leases the session has. */
static void make_room(struct leases *l)
{
    const struct holder *asked = find(l, l->largest);
    keepers_clean(&l->keepers, CLEAN_LEASE);
    if (l->keepers.dead > 0 || (asked && !asked->is_echoed))
        return;
    struct holder *largest = NULL;
    MAP_EACH(e, &l->holders) {
        struct holder *h = e->value;
        if (h->is_echoed && (!largest || h->count > largest->count))
            largest = h;
    }
    if (!largest)
        return;
    l->largest = largest->session;
    leases_renumber(l, largest->session);
}

bool leases_grant(struct leases *l, const struct leases_answer *answer, uint64_t now_ms)
{
    struct holder *h = find_keeper(l, answer->session, answer->connection);
    if (!h || answer->since == 0)
        return false;
    if (l->keepers.count >= l->max) {
        make_room(l);
        return false;
    }
    for (unsigned i = 0; i < answer->count; i++)
        if (!is_settled(l, answer->inodes[i], answer, now_ms))
            return false;
    for (unsigned i = 0; i < answer->count; i++)
        if (keepers_note(&l->keepers, answer->inodes[i], h->keeper))
            h->count++;
    return true;
}

uint64_t leases_count(const struct leases *l)
{
    return l->keepers.count - l->keepers.dead;
}

uint64_t leases_session_at(const struct leases *l, uint64_t connection)
{
    MAP_EACH(e, &l->holders) {
        const struct holder *h = e->value;
        if (h->is_echoed && h->connection == connection)
            return h->session;
    }
    return 0;
}
