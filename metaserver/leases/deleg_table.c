/* Open files, their delegations, and the requests that wait. */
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

static struct held_file *file_of(struct deleg_table *c, uint64_t inode)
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

static void tidy(struct deleg_table *c, struct held_file *f)
{
    if (!list_empty(&f->holds) || !list_empty(&f->waiting))
        return;
    (void)map_remove(&c->files, f->inode);
    free(f);
}

static struct hold *find(const struct held_file *f, uint64_t session)
{
    LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
        if (h->session == session)
            return h;
    }
    return NULL;
}

static struct hold *get(struct deleg_table *c, struct held_file *f, uint64_t session)
{
    struct hold *h = find(f, session);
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

static void take_back(struct hold *h)
{
    h->holder->count--;
    list_remove(&h->of_file);
    list_remove(&h->of_session);
    list_remove(&h->recall);
    free(h);
}

/* A writer without a delegation conflicts only with the leader. */
static bool is_against(const struct hold *h, uint64_t session, uint8_t mode)
{
    if (h->session == session || h->mode == DELEG_MODE_NONE)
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

static void ask(struct deleg_table *c, struct hold *h, uint64_t now_ms)
{
    if (h->asked_ms != 0)
        return;
    h->asked_ms = now_ms;
    list_append(&c->recalls, &h->recall);
    list_remove(&h->of_session); /* recalled holds go first: see deleg_table_wanted_since */
    list_prepend(&h->holder->holds, &h->of_session);
}

static void ask_back(struct deleg_table *c, struct held_file *f, uint64_t session, uint8_t mode,
                     uint64_t now_ms)
{
    LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
        if (is_against(h, session, mode))
            ask(c, h, now_ms);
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

/* L36: the mount has ignored a recall that came while its request waited. So it gets another. */
static void grant(struct deleg_table *c, struct held_file *f, struct deleg_claim *claim,
                  uint64_t now_ms)
{
    struct hold *h = get(c, f, claim->session);
    h->mode = claim->mode;
    answer(c, claim, claim->mode);
    if (h->asked_ms == 0)
        return;
    h->asked_ms = 0;
    list_remove(&h->recall);
    ask(c, h, now_ms);
}

/* Grants the file's waiting requests in order, and recalls what blocks the first remaining one. */
static void go_on(struct deleg_table *c, struct held_file *f, uint64_t now_ms)
{
    while (!list_empty(&f->waiting)) {
        struct deleg_claim *claim = CONTAINER_OF(f->waiting.next, struct deleg_claim, node);
        if (is_barred(c, f->inode, claim->mode))
            return;
        if (!is_free(f, claim->session, claim->mode))
            ask_back(c, f, claim->session, claim->mode, now_ms);
        if (!is_free(f, claim->session, claim->mode) ||
            !may_grant(c, claim->session, f->inode, claim->mode))
            return;
        grant(c, f, claim, now_ms);
    }
    tidy(c, f);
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

/* L75: the time outlasts the request, whose client may give up and try again. */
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
    struct held_file *f = file_of(c, claim->inode);
    struct hold *own = find(f, claim->session);
    struct list *place = give_up_older(c, f, claim->session);
    if (own)
        take_back(own);
    if (claim->is_open)
        (void)get(c, f, claim->session);
    list_init(&claim->all);
    list_init(&claim->node);
    if (claim->mode == DELEG_MODE_NONE) {
        list_append(&c->answers, &claim->node);
    } else {
        list_append(&c->waiting, &claim->all);
        list_insert_before(place, &claim->node);
        note_wanted(f, claim, now_ms);
    }
    go_on(c, f, now_ms);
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

static uint8_t take(struct deleg_table *c, uint64_t session, uint64_t inode, uint8_t mode, bool may)
{
    struct held_file *f = file_of(c, inode);
    struct hold *own = get(c, f, session);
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
    struct hold *own = get(c, file_of(c, inode), session);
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
    if (f && (!list_empty(&f->waiting) || f->holds.next != f->holds.previous || !find(f, session)))
        return false;
    return may_grant(c, session, inode, DELEG_MODE_WRITE);
}

bool deleg_table_may_have_open(const struct deleg_table *c, uint64_t session, uint64_t inode)
{
    const struct held_file *f = map_get(&c->files, inode);
    return f && find(f, session);
}

void deleg_table_ask_all(struct deleg_table *c, uint64_t inode, uint64_t session, uint64_t now_ms)
{
    const struct held_file *f = map_get(&c->files, inode);
    if (f)
        LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
            if (h->session != session && h->session != LEADER)
                ask(c, h, now_ms);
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

static int in_its_way(const struct held_file *f)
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
    return f && in_its_way(f) != 0;
}

/* The leader never queues a request. A waiting request can end a slow holder's session, and a job
 * must not cause that. */
int deleg_table_pin(struct deleg_table *c, uint64_t inode, uint64_t now_ms)
{
    struct held_file *f = file_of(c, inode);
    int status = find(f, LEADER) ? 0 : in_its_way(f);
    if (status == -ERR_BUSY)
        ask_back(c, f, LEADER, DELEG_MODE_READ, now_ms);
    else if (status == 0 && !find(f, LEADER) &&
             (!may_grant(c, LEADER, inode, DELEG_MODE_READ) ||
              (!list_empty(&f->waiting) && !is_barred(c, inode, DELEG_MODE_WRITE))))
        status = -ERR_BUSY;
    if (status == 0)
        get(c, f, LEADER)->mode = DELEG_MODE_READ;
    tidy(c, f);
    return status;
}

void deleg_table_unpin(struct deleg_table *c, uint64_t inode, uint64_t now_ms)
{
    struct held_file *f = file_of(c, inode);
    struct hold *own = find(f, LEADER);
    if (own)
        take_back(own);
    go_on(c, f, now_ms);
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
    go_on(c, file_of(c, inode), now_ms);
}

void deleg_table_end_bars(struct deleg_table *c, uint64_t now_ms)
{
    MAP_EACH(e, &c->barred)
        if (now_ms >= *(uint64_t *)e->value)
            deleg_table_unbar(c, e->key, now_ms);
}

/* ---- sessions ---- */

/* Delegations were returned, perhaps of many files. */
static void go_on_all(struct deleg_table *c, uint64_t now_ms)
{
    struct list seen;
    list_init(&seen);
    while (!list_empty(&c->waiting)) {
        struct deleg_claim *claim = CONTAINER_OF(c->waiting.next, struct deleg_claim, all);
        list_remove(&claim->all);
        list_append(&seen, &claim->all);
        go_on(c, file_of(c, claim->inode), now_ms);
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
static void take_back_reads(struct deleg_table *c, uint64_t session, uint64_t now_ms)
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
    go_on_all(c, now_ms);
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
        struct held_file *f = file_of(c, claim->inode);
        if (claim->session != session)
            continue;
        answer(c, claim, DELEG_MODE_NONE);
        tidy(c, f);
    }
    struct holder *own = map_remove(&c->sessions, session);
    while (own && !list_empty(&own->holds)) {
        struct hold *h = CONTAINER_OF(own->holds.next, struct hold, of_session);
        struct held_file *f = h->file;
        take_back(h);
        tidy(c, f);
    }
    free(own);
    free(map_remove(&c->unknown, session));
    go_on_all(c, now_ms);
}

uint64_t deleg_table_wanted_since(const struct deleg_table *c, uint64_t session)
{
    const struct holder *own = map_get(&c->sessions, session);
    uint64_t since = 0;
    if (!own || list_empty(&c->waiting))
        return 0;
    LIST_EACH_OF(const struct hold, h, &own->holds, of_session) {
        if (h->asked_ms == 0)
            break;
        bool is_wanted = h->mode != DELEG_MODE_NONE && !list_empty(&h->file->waiting);
        /* A job may have recalled the file long before the request. */
        uint64_t wanted_ms = h->asked_ms > h->wanted_ms ? h->asked_ms : h->wanted_ms;
        if (is_wanted && (since == 0 || wanted_ms < since))
            since = wanted_ms;
    }
    return since;
}

bool deleg_table_is_too_silent(uint64_t since_ms, struct holder_progress progress, uint64_t now_ms)
{
    if (!progress.is_hard)
        return now_ms >= progress.heard_ms + HOLDER_SILENT_MS;
    return now_ms >= since_ms + HOLDER_SLOW_MS && now_ms >= progress.heard_ms + HOLDER_SLOW_MS;
}

bool deleg_table_is_stuck(uint64_t since_ms, struct holder_progress progress, uint64_t now_ms)
{
    if (since_ms < progress.blocked_ms)
        since_ms = progress.blocked_ms;
    if (now_ms >= since_ms + HOLDER_LONGEST_MS)
        return true;
    return now_ms >= since_ms + HOLDER_SLOW_MS && now_ms >= progress.moved_ms + HOLDER_SLOW_MS;
}

bool deleg_table_must_end(struct deleg_table *c, uint64_t session, struct holder_progress progress,
                          uint64_t now_ms)
{
    bool is_silent = now_ms >= progress.heard_ms + HOLDER_SILENT_MS;
    uint64_t since = deleg_table_wanted_since(c, session);
    if (since == 0)
        return false;
    if (is_silent)
        take_back_reads(c, session, now_ms);
    bool is_overdue = deleg_table_is_too_silent(since, progress, now_ms);
    is_overdue = is_overdue || deleg_table_is_stuck(since, progress, now_ms);
    return is_overdue && deleg_table_wanted_since(c, session) != 0;
}

void deleg_table_forget(struct deleg_table *c, uint64_t inode)
{
    struct held_file *f = map_get(&c->files, inode);
    if (!f || !list_empty(&f->waiting))
        return; /* the waiting request will find that the file is gone */
    LIST_EACH(node, &f->holds)
        take_back(CONTAINER_OF(node, struct hold, of_file));
    tidy(c, f);
}
