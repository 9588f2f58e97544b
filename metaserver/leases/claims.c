/* Open files, their delegations, and the requests that wait. */
#include "metaserver/leases/claims.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { CLAIMS_MAGIC = 0x636c6169, LEADER = 0 /* no client has this session number */ };

struct claims {
    uint32_t magic;
    struct map unknown;  /* session -> struct unknown */
    struct map files;    /* inode -> struct held_file */
    struct map sessions; /* session -> struct holder, until claims_drop */
    struct list answers; /* struct claim */
    struct list waiting; /* all that are not answered */
    struct list recalls; /* struct hold */
};

struct unknown {
    uint16_t export_id;
    bool only_reads;
};

/* Exists while a session has the file open, holds a delegation on it or waits for one. */
struct held_file {
    uint64_t inode;
    struct list holds, waiting; /* struct hold; struct claim, in order */
};

struct holder {
    struct list holds;
    uint32_t count;
};

struct hold {
    struct list of_file, of_session, recall;
    struct held_file *file;
    struct holder *holder;
    uint64_t session;
    uint64_t asked_ms; /* when it was recalled; 0 = not since its last request */
    uint8_t hold;      /* DELEG_MODE_NONE: it only has the file open */
    bool writes;       /* it writes without a delegation */
};

struct claims *claims_create(uint64_t seed)
{
    struct claims *c = xcalloc(1, sizeof *c);
    c->magic = CLAIMS_MAGIC;
    map_init(&c->unknown, seed);
    map_init(&c->files, seed);
    map_init(&c->sessions, seed);
    list_init(&c->answers);
    list_init(&c->waiting);
    list_init(&c->recalls);
    return c;
}

void claims_destroy(struct claims *c)
{
    if (!c)
        return;
    CHECK_OBJ(c, CLAIMS_MAGIC);
    MAP_EACH(e, &c->files) {
        struct held_file *f = e->value;
        LIST_EACH(node, &f->holds)
            free(CONTAINER_OF(node, struct hold, of_file));
        free(f);
    }
    MAP_EACH(e, &c->sessions)
        free(e->value);
    map_release_and_free(&c->unknown);
    map_release(&c->files);
    map_release(&c->sessions);
    c->magic = 0;
    free(c);
}

/* ---- holders ---- */

static struct held_file *file_of(struct claims *c, uint64_t inode)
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

static void tidy(struct claims *c, struct held_file *f)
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

static struct hold *get(struct claims *c, struct held_file *f, uint64_t session)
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
static bool is_against(const struct hold *h, uint64_t session, uint8_t hold)
{
    if (h->session == session || h->hold == DELEG_MODE_NONE)
        return h->writes && session == LEADER;
    return h->hold == DELEG_MODE_WRITE || hold == DELEG_MODE_WRITE;
}

static bool is_free(const struct held_file *f, uint64_t session, uint8_t hold)
{
    LIST_EACH(node, &f->holds)
        if (is_against(CONTAINER_OF(node, struct hold, of_file), session, hold))
            return false;
    return true;
}

/* ---- requests ---- */

static void ask(struct claims *c, struct hold *h, uint64_t now_ms)
{
    if (h->asked_ms != 0)
        return;
    h->asked_ms = now_ms;
    list_append(&c->recalls, &h->recall);
    list_remove(&h->of_session); /* recalled holds go first: see claims_wanted_since */
    list_prepend(&h->holder->holds, &h->of_session);
}

static void ask_back(struct claims *c, struct held_file *f, uint64_t session, uint8_t hold,
                     uint64_t now_ms)
{
    LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
        if (is_against(h, session, hold))
            ask(c, h, now_ms);
    }
}

static void answer(struct claims *c, struct claim *claim, uint8_t hold)
{
    claim->hold = hold;
    list_remove(&claim->all);
    list_remove(&claim->node);
    list_append(&c->answers, &claim->node);
}

static bool may_conflict(const struct unknown *u, uint64_t inode, uint8_t hold)
{
    return (u->export_id == 0 || u->export_id == export_of(inode)) &&
           (!u->only_reads || hold == DELEG_MODE_WRITE);
}

static bool may_grant(const struct claims *c, uint64_t session, uint64_t inode, uint8_t hold)
{
    size_t cursor = 0;
    for (const struct map_entry *e; c->unknown.count > 0 && (e = map_next(&c->unknown, &cursor));)
        if (e->key != session && may_conflict(e->value, inode, hold))
            return false;
    return true;
}

/* L36: the mount has ignored a recall that came while its request waited. So it gets another. */
static void grant(struct claims *c, struct held_file *f, struct claim *claim, uint64_t now_ms)
{
    struct hold *h = get(c, f, claim->session);
    h->hold = claim->hold;
    answer(c, claim, claim->hold);
    if (h->asked_ms == 0)
        return;
    h->asked_ms = 0;
    list_remove(&h->recall);
    ask(c, h, now_ms);
}

/* Grants the file's waiting requests in order, and recalls what blocks the first remaining one. */
static void go_on(struct claims *c, struct held_file *f, uint64_t now_ms)
{
    while (!list_empty(&f->waiting)) {
        struct claim *claim = CONTAINER_OF(f->waiting.next, struct claim, node);
        if (!is_free(f, claim->session, claim->hold))
            ask_back(c, f, claim->session, claim->hold, now_ms);
        if (!is_free(f, claim->session, claim->hold) ||
            !may_grant(c, claim->session, f->inode, claim->hold))
            return;
        grant(c, f, claim, now_ms);
    }
    tidy(c, f);
}

/* Ends an older request of the session, whose reply the client no longer awaits. Returns the node
 * before which the new request goes, so that it keeps the place in the queue. */
static struct list *give_up_older(struct claims *c, struct held_file *f, uint64_t session)
{
    struct list *place = &f->waiting;
    LIST_EACH_OF(struct claim, older, &f->waiting, node) {
        if (older->session != session)
            continue;
        place = older->node.next;
        answer(c, older, DELEG_MODE_NONE);
    }
    return place;
}

void claims_add(struct claims *c, struct claim *claim, uint64_t now_ms)
{
    CHECK_OBJ(c, CLAIMS_MAGIC);
    CHECK(claim->hold <= DELEG_MODE_WRITE);
    struct held_file *f = file_of(c, claim->inode);
    struct hold *own = find(f, claim->session);
    struct list *place = give_up_older(c, f, claim->session);
    if (own)
        take_back(own);
    if (claim->is_open)
        (void)get(c, f, claim->session);
    list_init(&claim->all);
    list_init(&claim->node);
    if (claim->hold == DELEG_MODE_NONE) {
        list_append(&c->answers, &claim->node);
    } else {
        list_append(&c->waiting, &claim->all);
        list_insert_before(place, &claim->node);
    }
    go_on(c, f, now_ms);
}

struct claim *claims_next_answer(struct claims *c)
{
    if (list_empty(&c->answers))
        return NULL;
    struct list *node = c->answers.next;
    list_remove(node);
    return CONTAINER_OF(node, struct claim, node);
}

bool claims_has_news(const struct claims *c)
{
    return !list_empty(&c->answers) || !list_empty(&c->recalls);
}

bool claims_next_recall(struct claims *c, uint64_t *ret_session, uint64_t *ret_inode)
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

static uint8_t take(struct claims *c, uint64_t session, uint64_t inode, uint8_t hold, bool may)
{
    struct held_file *f = file_of(c, inode);
    struct hold *own = get(c, f, session);
    if (own->hold < hold && may && list_empty(&f->waiting) && is_free(f, session, hold))
        own->hold = hold;
    CHECK(own->hold == DELEG_MODE_NONE || session == LEADER ||
          is_free(f, session, own->hold)); /* one writer, or readers */
    return own->hold;
}

uint8_t claims_take(struct claims *c, uint64_t session, uint64_t inode, uint8_t hold)
{
    return take(c, session, inode, hold, may_grant(c, session, inode, hold));
}

uint8_t claims_made(struct claims *c, uint64_t session, uint64_t inode)
{
    return take(c, session, inode, DELEG_MODE_WRITE, true);
}

void claims_opened(struct claims *c, uint64_t session, uint64_t inode, bool writes)
{
    struct hold *own = get(c, file_of(c, inode), session);
    own->writes = own->writes || writes;
}

uint32_t claims_count(const struct claims *c, uint64_t session)
{
    const struct holder *own = map_get(&c->sessions, session);
    return own ? own->count : 0;
}

bool claims_may_have_open(const struct claims *c, uint64_t session, uint64_t inode)
{
    const struct held_file *f = map_get(&c->files, inode);
    return f && find(f, session);
}

void claims_ask_all(struct claims *c, uint64_t inode, uint64_t session, uint64_t now_ms)
{
    const struct held_file *f = map_get(&c->files, inode);
    if (f)
        LIST_EACH_OF(struct hold, h, &f->holds, of_file) {
            if (h->session != session && h->session != LEADER)
                ask(c, h, now_ms);
        }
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

bool claims_any_written(const struct claims *c, uint64_t session,
                        bool (*matches)(void *arg, uint64_t inode), void *arg)
{
    struct holder *holder = map_get(&c->sessions, session);
    if (!holder)
        return false;
    LIST_EACH_OF(const struct hold, h, &holder->holds, of_session) {
        if ((h->hold == DELEG_MODE_WRITE || h->writes) && matches(arg, h->file->inode))
            return true;
    }
    return false;
}

bool claims_has_writer(const struct claims *c, uint64_t inode)
{
    const struct held_file *f = map_get(&c->files, inode);
    return f && in_its_way(f) != 0;
}

/* The leader never queues a request. A waiting request can end a slow holder's session, and a job
 * must not cause that. */
int claims_reserve(struct claims *c, uint64_t inode, uint64_t now_ms)
{
    struct held_file *f = file_of(c, inode);
    int status = find(f, LEADER) ? 0 : in_its_way(f);
    if (status == -ERR_BUSY)
        ask_back(c, f, LEADER, DELEG_MODE_READ, now_ms);
    else if (status == 0 && !find(f, LEADER) &&
             (!may_grant(c, LEADER, inode, DELEG_MODE_READ) || !list_empty(&f->waiting)))
        status = -ERR_BUSY;
    if (status == 0)
        get(c, f, LEADER)->hold = DELEG_MODE_READ;
    tidy(c, f);
    return status;
}

void claims_release(struct claims *c, uint64_t inode, uint64_t now_ms)
{
    struct held_file *f = file_of(c, inode);
    struct hold *own = find(f, LEADER);
    if (own)
        take_back(own);
    go_on(c, f, now_ms);
}

/* ---- sessions ---- */

/* Delegations were returned, perhaps of many files. */
static void go_on_all(struct claims *c, uint64_t now_ms)
{
    struct list seen;
    list_init(&seen);
    while (!list_empty(&c->waiting)) {
        struct claim *claim = CONTAINER_OF(c->waiting.next, struct claim, all);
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

void claims_add_unknown(struct claims *c, uint64_t session, uint16_t export_id, bool only_reads)
{
    struct unknown *u = xmalloc(sizeof *u);
    *u = (struct unknown){export_id, only_reads};
    free(map_put(&c->unknown, session, u));
}

bool claims_awaits_unknown(const struct claims *c, uint64_t session)
{
    const struct unknown *u = map_get(&c->unknown, session);
    if (u)
        LIST_EACH_OF(const struct claim, claim, &c->waiting, all) {
            if (claim->session != session && may_conflict(u, claim->inode, claim->hold))
                return true;
        }
    return false;
}

/* Revokes the session's read delegations. The files still count as open. */
static void take_back_reads(struct claims *c, uint64_t session, uint64_t now_ms)
{
    struct holder *own = map_get(&c->sessions, session);
    if (own)
        LIST_EACH_OF(struct hold, h, &own->holds, of_session) {
            if (h->hold != DELEG_MODE_READ)
                continue;
            h->hold = DELEG_MODE_NONE;
            h->asked_ms = 0;
            list_remove(&h->recall);
            list_remove(&h->of_session);
            list_append(&own->holds, &h->of_session);
        }
    go_on_all(c, now_ms);
}

void claims_drop(struct claims *c, uint64_t session, uint64_t now_ms)
{
    LIST_EACH(node, &c->answers) /* grants whose replies have not left yet */
    {
        struct claim *claim = CONTAINER_OF(node, struct claim, node);
        if (claim->session == session)
            claim->hold = DELEG_MODE_NONE;
    }
    LIST_EACH_OF(struct claim, claim, &c->waiting, all) {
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

uint64_t claims_wanted_since(const struct claims *c, uint64_t session)
{
    const struct holder *own = map_get(&c->sessions, session);
    uint64_t since = 0;
    if (!own || list_empty(&c->waiting))
        return 0;
    LIST_EACH_OF(const struct hold, h, &own->holds, of_session) {
        if (h->asked_ms == 0)
            break;
        bool is_wanted = h->hold != DELEG_MODE_NONE && !list_empty(&h->file->waiting);
        if (is_wanted && (since == 0 || h->asked_ms < since))
            since = h->asked_ms;
    }
    return since;
}

bool claims_is_stuck(uint64_t since_ms, struct claims_progress progress, uint64_t now_ms)
{
    if (since_ms < progress.blocked_ms)
        since_ms = progress.blocked_ms;
    if (now_ms >= since_ms + CLAIMS_LONGEST_MS)
        return true;
    return now_ms >= since_ms + CLAIMS_SLOW_MS && now_ms >= progress.moved_ms + CLAIMS_SLOW_MS;
}

bool claims_must_end(struct claims *c, uint64_t session, struct claims_progress progress,
                     uint64_t now_ms)
{
    bool is_silent = now_ms >= progress.heard_ms + CLAIMS_SILENT_MS;
    uint64_t since = claims_wanted_since(c, session);
    if (since == 0)
        return false;
    if (is_silent)
        take_back_reads(c, session, now_ms);
    bool is_overdue = is_silent || claims_is_stuck(since, progress, now_ms);
    return is_overdue && claims_wanted_since(c, session) != 0;
}

void claims_forget(struct claims *c, uint64_t inode)
{
    struct held_file *f = map_get(&c->files, inode);
    if (!f || !list_empty(&f->waiting))
        return; /* the waiting request will find that the file is gone */
    LIST_EACH(node, &f->holds)
        take_back(CONTAINER_OF(node, struct hold, of_file));
    tidy(c, f);
}
