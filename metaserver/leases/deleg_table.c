/* Open files, their delegations, and the requests that wait. The table has four kinds of object:
 * - A *file* (struct held_file) has its holds, and a queue of claims. It exists while it has
 *   either.
 * - A *hold* says that one session may have one file open, and with which mode of delegation.
 *   With DELEG_MODE_NONE the file is only open. `writes` marks a tool that writes without a
 *   delegation.
 * - A *holder* lists the holds of one session. Recalled holds come first in that list, so that
 *   deleg_table_wanted_since can stop at the first hold that is not recalled.
 * - A *claim* is a request for a delegation. It is in its file's queue (`node`) and in the
 *   table's list `waiting` (`all`), until it moves to the list `answers`.
 *
 * grant_waiting grants a file's claims in order, and recalls the holds that block the first
 * remaining claim. A session obeys a recall with a claim of its own, which removes its hold.
 *
 * A hold has two times, each 0 until it is set: `asked_ms` of its recall, and `wanted_ms` of the
 * first claim that conflicted with it. The holder's deadline counts from the later of them, and
 * only while a claim waits. For example, a job recalls a file at 10 s, and a client claims it at
 * 50 s. The holder is then stuck at 80 s at the earliest, and not at 40 s.
 *
 * The leader holds its pins as the session LEADER. An *unknown* session may have delegations of
 * the last leader, so it blocks each grant that could conflict. */
#include "metaserver/leases/deleg_table_private.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct deleg_table *deleg_table_create(uint64_t seed)
{
    struct deleg_table *c = xcalloc(1, sizeof *c);
    c->magic = DELEG_TABLE_MAGIC;
    map_init(&c->unknown, seed);
    map_init(&c->files, seed);
    map_init(&c->sessions, seed);
    map_init(&c->barred, seed);
    list_init(&c->answers);
    list_init(&c->waiting);
    list_init(&c->recalls);
    return c;
}

void deleg_table_destroy(struct deleg_table *c)
{
    if (!c)
        return;
    CHECK_OBJ(c, DELEG_TABLE_MAGIC);
    MAP_EACH(e, &c->files) {
        struct held_file *f = e->value;
        LIST_EACH(node, &f->holds)
            free(CONTAINER_OF(node, struct hold, of_file));
        free(f);
    }
    MAP_EACH(e, &c->sessions)
        free(e->value);
    map_release_and_free(&c->unknown);
    map_release_and_free(&c->barred);
    map_release(&c->files);
    map_release(&c->sessions);
    c->magic = 0;
    free(c);
}

/* ---- holders ---- */

static struct held_file *file_find_or_add(struct deleg_table *c, uint64_t inode)
{
    struct held_file *f = map_get(&c->files, inode);
    if (f)
        return f;
    f = xcalloc(1, sizeof *f);
    f->inode = inode;
    list_init(&f->holds);
    list_init(&f->waiting);
    (void)map_put(&c->files, inode, f);
    return f;
}

static void file_free_if_unused(struct deleg_table *c, struct held_file *f)
{
    if (!list_empty(&f->holds) || !list_empty(&f->waiting))
        return;
    (void)map_remove(&c->files, f->inode);
    free(f);
}

static struct hold *hold_find(const struct held_file *f, uint64_t session)
{
    LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
        if (h->session == session)
            return h;
    }
    return NULL;
}

static struct hold *hold_find_or_add(struct deleg_table *c, struct held_file *f, uint64_t session)
{
    struct hold *h = hold_find(f, session);
    struct holder *own = map_get(&c->sessions, session);
    if (h)
        return h;
    if (!own) {
        own = xcalloc(1, sizeof *own);
        list_init(&own->holds);
        (void)map_put(&c->sessions, session, own);
    }
    h = xcalloc(1, sizeof *h);
    *h = (struct hold){.file = f, .holder = own, .session = session};
    own->count++;
    list_init(&h->recall);
    list_append(&f->holds, &h->of_file);
    list_append(&own->holds, &h->of_session);
    return h;
}

static void hold_remove(struct hold *h)
{
    h->holder->count--;
    list_remove(&h->of_file);
    list_remove(&h->of_session);
    list_remove(&h->recall);
    free(h);
}

/* True if the hold conflicts with giving `mode` to `session`. A writer without a delegation
 * conflicts only with the leader. */
static bool is_against(const struct hold *h, uint64_t session, uint8_t mode)
{
    if (h->session == session)
        return false;
    if (h->mode == DELEG_MODE_NONE)
        return h->writes && session == LEADER;
    return h->mode == DELEG_MODE_WRITE || mode == DELEG_MODE_WRITE;
}

static bool is_free(const struct held_file *f, uint64_t session, uint8_t mode)
{
    LIST_EACH(node, &f->holds)
        if (is_against(CONTAINER_OF(node, struct hold, of_file), session, mode))
            return false;
    return true;
}

/* ---- requests ---- */

static void recall_hold(struct deleg_table *c, struct hold *h, uint64_t now_ms)
{
    if (h->asked_ms != 0)
        return;
    h->asked_ms = now_ms;
    list_append(&c->recalls, &h->recall);
    list_remove(&h->of_session); /* recalled holds go first: see deleg_table_wanted_since */
    list_prepend(&h->holder->holds, &h->of_session);
}

static void recall_conflicting(struct deleg_table *c, struct held_file *f, uint64_t session,
                               uint8_t mode, uint64_t now_ms)
{
    LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
        if (is_against(h, session, mode))
            recall_hold(c, h, now_ms);
    }
}

static void answer(struct deleg_table *c, struct deleg_claim *claim, uint8_t mode)
{
    claim->mode = mode;
    list_remove(&claim->all);
    list_remove(&claim->node);
    list_append(&c->answers, &claim->node);
}

static bool may_conflict(const struct unknown *u, uint64_t inode, uint8_t mode)
{
    return (u->export_id == 0 || u->export_id == export_of(inode)) &&
           (!u->only_reads || mode == DELEG_MODE_WRITE);
}

/* False if another session is unknown, and may have a delegation that conflicts. */
static bool may_grant(const struct deleg_table *c, uint64_t session, uint64_t inode, uint8_t mode)
{
    size_t cursor = 0;
    for (const struct map_entry *e; c->unknown.count > 0 && (e = map_next(&c->unknown, &cursor));)
        if (e->key != session && may_conflict(e->value, inode, mode))
            return false;
    return true;
}

static bool is_barred(const struct deleg_table *c, uint64_t inode, uint8_t mode)
{
    return c->barred.count > 0 && mode == DELEG_MODE_WRITE && map_get(&c->barred, inode);
}

/* A mount ignores a recall that arrives while its own claim waits, because it takes the recall
 * for one of the delegation that it has just returned. So such a recall is sent again after the
 * grant (L36). */
static void grant(struct deleg_table *c, struct held_file *f, struct deleg_claim *claim,
                  uint64_t now_ms)
{
    struct hold *h = hold_find_or_add(c, f, claim->session);
    h->mode = claim->mode;
    answer(c, claim, claim->mode);
    if (h->asked_ms == 0)
        return;
    h->asked_ms = 0;
    list_remove(&h->recall);
    recall_hold(c, h, now_ms);
}

/* Grants the file's waiting requests in order, and recalls what blocks the first remaining one. */
static void grant_waiting(struct deleg_table *c, struct held_file *f, uint64_t now_ms)
{
    while (!list_empty(&f->waiting)) {
        struct deleg_claim *claim = CONTAINER_OF(f->waiting.next, struct deleg_claim, node);
        if (is_barred(c, f->inode, claim->mode))
            return;
        if (!is_free(f, claim->session, claim->mode))
            recall_conflicting(c, f, claim->session, claim->mode, now_ms);
        if (!is_free(f, claim->session, claim->mode) ||
            !may_grant(c, claim->session, f->inode, claim->mode))
            return;
        grant(c, f, claim, now_ms);
    }
    file_free_if_unused(c, f);
}

/* Ends an older request of the session, whose reply the client no longer awaits. Returns the node
 * before which the new request goes, so that it keeps the place in the queue. */
static struct list *give_up_older(struct deleg_table *c, struct held_file *f, uint64_t session)
{
    struct list *place = &f->waiting;
    LIST_EACH_OF(struct deleg_claim, older, &f->waiting, node) {
        if (older->session != session)
            continue;
        place = older->node.next;
        answer(c, older, DELEG_MODE_NONE);
    }
    return place;
}

/* Sets `wanted_ms` of the holds that block the claim. The time stays if the claim is withdrawn.
 * Else a client that gives up and tries again would restart the holder's deadline each time
 * (L75). */
static void note_wanted(struct held_file *f, const struct deleg_claim *claim, uint64_t now_ms)
{
    LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
        if (h->wanted_ms == 0 && is_against(h, claim->session, claim->mode))
            h->wanted_ms = now_ms;
    }
}

void deleg_table_add(struct deleg_table *c, struct deleg_claim *claim, uint64_t now_ms)
{
    CHECK_OBJ(c, DELEG_TABLE_MAGIC);
    CHECK(claim->mode <= DELEG_MODE_WRITE);
    struct held_file *f = file_find_or_add(c, claim->inode);
    struct hold *own = hold_find(f, claim->session);
    struct list *place = give_up_older(c, f, claim->session);
    if (own)
        hold_remove(own);
    if (claim->is_open)
        (void)hold_find_or_add(c, f, claim->session);
    list_init(&claim->all);
    list_init(&claim->node);
    if (claim->mode == DELEG_MODE_NONE) {
        list_append(&c->answers, &claim->node);
    } else {
        list_append(&c->waiting, &claim->all);
        list_insert_before(place, &claim->node);
        note_wanted(f, claim, now_ms);
    }
    grant_waiting(c, f, now_ms);
}

struct deleg_claim *deleg_table_next_answer(struct deleg_table *c)
{
    if (list_empty(&c->answers))
        return NULL;
    struct list *node = c->answers.next;
    list_remove(node);
    return CONTAINER_OF(node, struct deleg_claim, node);
}

bool deleg_table_has_news(const struct deleg_table *c)
{
    return !list_empty(&c->answers) || !list_empty(&c->recalls);
}

bool deleg_table_next_recall(struct deleg_table *c, uint64_t *ret_session, uint64_t *ret_inode)
{
    if (list_empty(&c->recalls))
        return false;
    struct list *node = c->recalls.next;
    const struct hold *h = CONTAINER_OF(node, struct hold, recall);
    list_remove(node);
    *ret_session = h->session;
    *ret_inode = h->file->inode;
    return true;
}

/* ---- open files ---- */

/* Records an open, and raises the session's mode if `may` allows it and nothing conflicts or
 * waits. */
static uint8_t take(struct deleg_table *c, uint64_t session, uint64_t inode, uint8_t mode, bool may)
{
    struct held_file *f = file_find_or_add(c, inode);
    struct hold *own = hold_find_or_add(c, f, session);
    if (own->mode < mode && may && list_empty(&f->waiting) && is_free(f, session, mode))
        own->mode = mode;
    CHECK(own->mode == DELEG_MODE_NONE || session == LEADER ||
          is_free(f, session, own->mode)); /* one writer, or readers */
    return own->mode;
}

uint8_t deleg_table_take(struct deleg_table *c, uint64_t session, uint64_t inode, uint8_t mode)
{
    return take(c, session, inode, mode,
                may_grant(c, session, inode, mode) && !is_barred(c, inode, mode));
}

uint8_t deleg_table_made(struct deleg_table *c, uint64_t session, uint64_t inode)
{
    return take(c, session, inode, DELEG_MODE_WRITE, true);
}

void deleg_table_opened(struct deleg_table *c, uint64_t session, uint64_t inode, bool writes)
{
    struct hold *own = hold_find_or_add(c, file_find_or_add(c, inode), session);
    own->writes = own->writes || writes;
}

uint32_t deleg_table_count(const struct deleg_table *c, uint64_t session)
{
    const struct holder *own = map_get(&c->sessions, session);
    return own ? own->count : 0;
}

bool deleg_table_is_alone(const struct deleg_table *c, uint64_t session, uint64_t inode)
{
    const struct held_file *f = map_get(&c->files, inode);
    bool has_several_holds = f && f->holds.next != f->holds.previous;
    if (f && (!list_empty(&f->waiting) || has_several_holds || !hold_find(f, session)))
        return false;
    return may_grant(c, session, inode, DELEG_MODE_WRITE);
}

bool deleg_table_may_have_open(const struct deleg_table *c, uint64_t session, uint64_t inode)
{
    const struct held_file *f = map_get(&c->files, inode);
    return f && hold_find(f, session);
}

void deleg_table_ask_all(struct deleg_table *c, uint64_t inode, uint64_t session, uint64_t now_ms)
{
    const struct held_file *f = map_get(&c->files, inode);
    if (f)
        LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
            if (h->session != session && h->session != LEADER)
                recall_hold(c, h, now_ms);
        }
}

uint64_t deleg_table_ask_each(struct deleg_table *c, bool (*matches)(void *arg, uint64_t inode),
                              void *arg, uint64_t now_ms)
{
    uint64_t count = 0;
    MAP_EACH(e, &c->files)
        if (matches(arg, e->key)) {
            deleg_table_ask_all(c, e->key, LEADER, now_ms);
            count++;
        }
    return count;
}

/* ---- the leader as a holder ---- */

/* The error that the file's writers cause for a pin; 0 if it has no writer. */
static int pin_refusal(const struct held_file *f)
{
    int status = 0;
    LIST_EACH_OF(const struct hold, h, &f->holds, of_file) {
        if (h->writes)
            return -ERR_FILE_OPEN;
        if (is_against(h, LEADER, DELEG_MODE_READ))
            status = -ERR_BUSY;
    }
    return status;
}

bool deleg_table_any_written(const struct deleg_table *c, uint64_t session,
                             bool (*matches)(void *arg, uint64_t inode), void *arg)
{
    struct holder *holder = map_get(&c->sessions, session);
    if (!holder)
        return false;
    LIST_EACH_OF(const struct hold, h, &holder->holds, of_session) {
        if ((h->mode == DELEG_MODE_WRITE || h->writes) && matches(arg, h->file->inode))
            return true;
    }
    return false;
}

bool deleg_table_has_writer(const struct deleg_table *c, uint64_t inode)
{
    const struct held_file *f = map_get(&c->files, inode);
    return f && pin_refusal(f) != 0;
}

/* Returns 0 if the leader may have the pin now. Recalls a write delegation that is in the way.
 * Waiting claims go first, unless writers are barred. */
static int prepare_pin(struct deleg_table *c, struct held_file *f, uint64_t now_ms)
{
    if (hold_find(f, LEADER))
        return 0;
    int status = pin_refusal(f);
    if (status == -ERR_BUSY)
        recall_conflicting(c, f, LEADER, DELEG_MODE_READ, now_ms);
    if (status != 0)
        return status;
    if (!may_grant(c, LEADER, f->inode, DELEG_MODE_READ))
        return -ERR_BUSY;
    if (!list_empty(&f->waiting) && !is_barred(c, f->inode, DELEG_MODE_WRITE))
        return -ERR_BUSY;
    return 0;
}

/* The leader never queues a request. A waiting request can end a slow holder's session, and a job
 * must not cause that. */
int deleg_table_pin(struct deleg_table *c, uint64_t inode, uint64_t now_ms)
{
    struct held_file *f = file_find_or_add(c, inode);
    int status = prepare_pin(c, f, now_ms);
    if (status == 0)
        hold_find_or_add(c, f, LEADER)->mode = DELEG_MODE_READ;
    file_free_if_unused(c, f);
    return status;
}

void deleg_table_unpin(struct deleg_table *c, uint64_t inode, uint64_t now_ms)
{
    struct held_file *f = file_find_or_add(c, inode);
    struct hold *own = hold_find(f, LEADER);
    if (own)
        hold_remove(own);
    grant_waiting(c, f, now_ms);
}

void deleg_table_bar(struct deleg_table *c, uint64_t inode, uint64_t until_ms)
{
    uint64_t *until = xmalloc(sizeof *until);
    *until = until_ms;
    free(map_put(&c->barred, inode, until));
}

void deleg_table_unbar(struct deleg_table *c, uint64_t inode, uint64_t now_ms)
{
    if (!map_get(&c->barred, inode))
        return;
    free(map_remove(&c->barred, inode));
    grant_waiting(c, file_find_or_add(c, inode), now_ms);
}

void deleg_table_end_bars(struct deleg_table *c, uint64_t now_ms)
{
    MAP_EACH(e, &c->barred)
        if (now_ms >= *(uint64_t *)e->value)
            deleg_table_unbar(c, e->key, now_ms);
}

/* ---- sessions ---- */

/* Delegations were returned, perhaps of many files. A grant removes claims from c->waiting, so
 * each claim moves to `seen` before its file is tried. Those that still wait then move back, in
 * order. */
static void grant_waiting_of_all_files(struct deleg_table *c, uint64_t now_ms)
{
    struct list seen;
    list_init(&seen);
    while (!list_empty(&c->waiting)) {
        struct deleg_claim *claim = CONTAINER_OF(c->waiting.next, struct deleg_claim, all);
        list_remove(&claim->all);
        list_append(&seen, &claim->all);
        grant_waiting(c, file_find_or_add(c, claim->inode), now_ms);
    }
    while (!list_empty(&seen)) {
        struct list *node = seen.next;
        list_remove(node);
        list_append(&c->waiting, node);
    }
}

void deleg_table_add_unknown(struct deleg_table *c, uint64_t session, uint16_t export_id,
                             bool only_reads)
{
    struct unknown *u = xmalloc(sizeof *u);
    *u = (struct unknown){export_id, only_reads};
    free(map_put(&c->unknown, session, u));
}

void deleg_table_remove_unknown(struct deleg_table *c, uint64_t session, uint64_t now_ms)
{
    free(map_remove(&c->unknown, session));
    grant_waiting_of_all_files(c, now_ms);
}

bool deleg_table_awaits_unknown(const struct deleg_table *c, uint64_t session)
{
    const struct unknown *u = map_get(&c->unknown, session);
    if (u)
        LIST_EACH_OF(const struct deleg_claim, claim, &c->waiting, all) {
            if (claim->session != session && may_conflict(u, claim->inode, claim->mode))
                return true;
        }
    return false;
}

/* Revokes the session's read delegations. The files still count as open. */
static void revoke_reads(struct deleg_table *c, uint64_t session, uint64_t now_ms)
{
    struct holder *own = map_get(&c->sessions, session);
    if (own)
        LIST_EACH_OF(struct hold, h, &own->holds, of_session) {
            if (h->mode != DELEG_MODE_READ)
                continue;
            h->mode = DELEG_MODE_NONE;
            h->asked_ms = h->wanted_ms = 0;
            list_remove(&h->recall);
            list_remove(&h->of_session);
            list_append(&own->holds, &h->of_session);
        }
    grant_waiting_of_all_files(c, now_ms);
}

void deleg_table_drop(struct deleg_table *c, uint64_t session, uint64_t now_ms)
{
    LIST_EACH(node, &c->answers) /* grants whose replies have not left yet */
    {
        struct deleg_claim *claim = CONTAINER_OF(node, struct deleg_claim, node);
        if (claim->session == session)
            claim->mode = DELEG_MODE_NONE;
    }
    LIST_EACH_OF(struct deleg_claim, claim, &c->waiting, all) {
        struct held_file *f = file_find_or_add(c, claim->inode);
        if (claim->session != session)
            continue;
        answer(c, claim, DELEG_MODE_NONE);
        file_free_if_unused(c, f);
    }
    struct holder *own = map_get(&c->sessions, session);
    if (own)
        LIST_EACH_OF(struct hold, h, &own->holds, of_session) {
            struct held_file *f = h->file;
            if (h->stays) {
                h->stays = false;
                continue;
            }
            hold_remove(h);
            file_free_if_unused(c, f);
        }
    if (own && own->count == 0)
        free(map_remove(&c->sessions, session));
    deleg_table_remove_unknown(c, session, now_ms);
}

bool deleg_table_drop_but(struct deleg_table *c, uint64_t session, const struct deleg_held *held,
                          uint32_t count, uint64_t now_ms)
{
    bool is_unknown = map_get(&c->unknown, session) != NULL;
    for (uint32_t i = 0; is_unknown && i < count; i++) {
        const struct held_file *f = map_get(&c->files, held[i].inode);
        if (f && !is_free(f, session, held[i].mode))
            return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!is_unknown && !deleg_table_may_have_open(c, session, held[i].inode))
            continue;
        struct hold *h = hold_find_or_add(c, file_find_or_add(c, held[i].inode), session);
        if (is_unknown && h->mode < held[i].mode)
            h->mode = held[i].mode;
        h->stays = true;
    }
    deleg_table_drop(c, session, now_ms);
    return true;
}

bool deleg_table_must_end(struct deleg_table *c, uint64_t session, struct holder_progress progress,
                          uint64_t now_ms)
{
    bool is_silent = deleg_table_is_too_silent(progress, now_ms);
    uint64_t since = deleg_table_wanted_since(c, session);
    if (since == 0)
        return false;
    if (is_silent)
        revoke_reads(c, session, now_ms);
    bool is_overdue = is_silent || deleg_table_is_stuck(since, progress, now_ms);
    return is_overdue && deleg_table_wanted_since(c, session) != 0;
}

void deleg_table_forget(struct deleg_table *c, uint64_t inode)
{
    struct held_file *f = map_get(&c->files, inode);
    if (!f || !list_empty(&f->waiting))
        return; /* the waiting request will find that the file is gone */
    LIST_EACH(node, &f->holds)
        hold_remove(CONTAINER_OF(node, struct hold, of_file));
    file_free_if_unused(c, f);
}
