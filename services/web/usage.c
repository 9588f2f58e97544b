/* The largest entries of directories, for the dashboard (usage.h). A request is answered from a
 * cache of listings. If its listing is missing or stale and the worker is idle, the worker
 * fetches it into `next`, and list_done puts it into the cache for a later request. */
#include "services/web/usage.h"

#include <limits.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "admin/text/json.h"
#include "admin/requests/admin.h"

#include "common/base/banned.h"

enum {
    LISTINGS_MAX = 32, /* the oldest is dropped */
    LARGEST_MAX = 50,
    REPLIES_MAX = 100, /* 100,000 names. A larger directory is listed in part */
    FRESH_MS = 60000,
    RETRY_MS = 5000, /* after a failure */
};

struct entry {
    char name[NAME_MAX + 1];
    uint64_t dir, bytes, files;
};

struct listing {
    uint64_t dir, at_ms; /* at_ms 0 = this place is free */
    int status;
    uint64_t bytes, files;
    bool is_whole;
    struct entry largest[LARGEST_MAX]; /* descending */
    unsigned count;
};

struct usage {
    struct work_pool *pool;
    struct listing listings[LISTINGS_MAX];
    bool is_busy;
    /* The rest belongs to the worker while it is busy. */
    struct work work;
    const struct probe *probe;
    struct listing next;
};

/* ---- on the worker ---- */

static void rank_entry(struct listing *l, const struct rec_usage_entry *e)
{
    unsigned at = l->count;
    while (at > 0 && l->largest[at - 1].bytes < e->bytes)
        at--;
    if (at == LARGEST_MAX)
        return;
    l->count += l->count < LARGEST_MAX;
    memmove(&l->largest[at + 1], &l->largest[at], (l->count - 1 - at) * sizeof *l->largest);
    struct entry *one = &l->largest[at];
    *one = (struct entry){.dir = e->dir, .bytes = e->bytes, .files = e->files};
    memcpy(one->name, e->name.data, e->name.size < NAME_MAX ? e->name.size : NAME_MAX);
}

static void list_run(struct work *work)
{
    struct usage *u = CONTAINER_OF(work, struct usage, work);
    struct listing *l = &u->next;
    struct msg_usage_list_r r = {.next = 0};
    struct rec_usage_entry e;
    struct bytes bytes = {0};
    l->status = u->probe->client ? 0 : -ERR_UNREACHABLE;
    for (unsigned i = 0; l->status == 0 && !l->is_whole && i < REPLIES_MAX; i++) {
        l->status = admin_ask(u->probe->client, MESSAGE(usage_list, .dir = l->dir, .after = r.next),
                              MSG_usage_list_r, &bytes, &(struct err_text){""});
        if (l->status == 0)
            l->status = decode_usage_list_r(bytes_slice(&bytes), &r);
        while (l->status == 0 && rec_usage_entry_next(&r.entries.raw, &e))
            rank_entry(l, &e);
        l->bytes = r.bytes;
        l->files = r.files;
        l->is_whole = r.next == 0;
    }
    bytes_release(&bytes);
}

/* ---- on the loop ---- */

/* That of this directory, else the oldest. */
static struct listing *place_of(struct usage *u, uint64_t dir)
{
    struct listing *oldest = u->listings;
    for (struct listing *l = u->listings; l < u->listings + LISTINGS_MAX; l++) {
        if (l->at_ms != 0 && l->dir == dir)
            return l;
        oldest = l->at_ms < oldest->at_ms ? l : oldest;
    }
    return oldest;
}

static void list_done(struct work *work)
{
    struct usage *u = CONTAINER_OF(work, struct usage, work);
    u->next.at_ms = loop_now_ms();
    *place_of(u, u->next.dir) = u->next;
    u->is_busy = false;
}

struct usage *usage_create(struct work_pool *pool, const struct probe *probe)
{
    struct usage *u = xcalloc(1, sizeof *u);
    u->pool = pool;
    u->probe = probe;
    u->work = (struct work){.run = list_run, .done = list_done};
    return u;
}

static json_t *listing_json(const struct listing *l)
{
    bool is_refused = l->status == -ERR_PERMISSION || l->status == -ERR_REFUSED;
    if (l->status != 0)
        return json_pack("{s:s s:s}", "state", is_refused ? "refused" : "failed", "why",
                         err_text(l->status));
    json_t *entries = json_array();
    for (const struct entry *e = l->largest; e < l->largest + l->count; e++)
        json_array_append_new(
            entries, json_pack("{s:o s:o s:o s:o}", "name", json_of_text(e->name), "dir",
                               e->dir ? json_of_number(e->dir) : json_null(), "bytes",
                               json_of_number(e->bytes), "files", json_of_number(e->files)));
    return json_pack("{s:s s:o s:o s:b s:o}", "state", "listed", "bytes", json_of_number(l->bytes),
                     "files", json_of_number(l->files), "is_whole", l->is_whole, "entries",
                     entries);
}

json_t *usage_json(struct usage *u, uint64_t dir)
{
    const struct listing *l = place_of(u, dir);
    bool is_known = l->at_ms != 0 && l->dir == dir;
    uint64_t fresh_ms = may_come_back(l->status) ? RETRY_MS : FRESH_MS;
    if (!u->is_busy && (!is_known || loop_now_ms() - l->at_ms > fresh_ms)) {
        u->next = (struct listing){.dir = dir};
        u->is_busy = true;
        CHECK(work_submit(u->pool, &u->work) == 0);
    }
    return is_known ? listing_json(l) : json_pack("{s:s}", "state", "waiting");
}
