/* Reads the audit log, and finds the path that each event had at its time (audit_log.h).
 *
 * An event names inodes, because the metaservers cannot afford to find paths. A path is built
 * from the *place* (directory and name) of each inode on it. place_at takes that place from:
 * 1. the last earlier event that has given the inode a name;
 * 2. or else the next later rename or removal, which says where it took the inode from;
 * 3. or else a listing of the present, because the inode has not moved since.
 *
 * For example, event 5 changes inode 12, and event 9 renames inode 12 from /a/x to /b/y. The
 * path of event 5 is then /a/x, although a listing shows /b/y.
 *
 * The tree may change meanwhile. So audit_log_read resolves all events without output, and
 * fetches the log again, until a pass needs no new listing (`has_asked`). Each listing is then
 * older than the end of the fetched log. So an inode without a later move in that log was in the
 * same place from the event until the listing. A last pass calls the caller's function.
 *
 * A follower reads in *rounds*, and must not list a large directory again in each. So at the end
 * of a round, its events are applied to the listings. The listings are dropped if a move may be
 * missing from the events, and one that lacks a wanted name is fetched again.
 *
 * The events are kept encoded in `rows`, with their positions in `offsets`. `paths` caches the
 * paths of directories, and is emptied at each event that may change one. */
#include "admin/report/audit_log.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    DEPTH_MAX = 16384, /* after a gap in the log, the places may form a cycle */
    PATHS_KEPT = 4096,
    NAMES_KEPT = 1000000, /* about 100 MB; above it, a round keeps only the listings that it used */
};

/* A read waits for the outcome of a command while its event is younger than this. */
#define OUTCOME_WAIT_NS INT64_C(5000000000)

struct directory {
    uint64_t parent;       /* 0: it is gone */
    uint64_t listed_round; /* 0: it is not listed */
    uint64_t used_round;
    struct map names; /* inode -> text */
};

static void free_directory(struct directory *take_d)
{
    map_release_and_free(&take_d->names);
    free(take_d);
}

static void forget_directories(struct audit_log *l)
{
    MAP_EACH(e, &l->directories)
        free_directory(map_remove(&l->directories, e->key));
}

/* ---- events ---- */

static struct rec_audit_event event_at(const struct audit_log *l, size_t index)
{
    struct rec_audit_event event;
    size_t offset = ((const size_t *)(const void *)l->offsets.data)[index];
    struct slice at = slice_of(l->rows.data + offset, l->rows.size - offset);
    CHECK(rec_audit_event_next(&at, &event));
    return event;
}

static bool is_move(const struct rec_audit_event *e)
{
    return e->kind != AUDIT_ADMIN && e->kind != AUDIT_PURGE && e->name.size > 0;
}

/* Appends events. For each inode, l->moves gets the indexes of the events that change its names,
 * as an array of size_t in a struct bytes. */
static void take_events(struct audit_log *l, struct slice raw)
{
    struct rec_audit_event e;
    size_t offset = l->rows.size;
    bytes_append(&l->rows, raw.data, raw.size);
    for (; rec_audit_event_next(&raw, &e); offset = l->rows.size - raw.size, l->count++) {
        bytes_append(&l->offsets, &offset, sizeof offset);
        if (e.kind == AUDIT_ADMIN && slice_equal(e.name, slice_str(msg_name(MSG_config_set))))
            forget_directories(l); /* it may have turned the log off or on */
        if (!is_move(&e))
            continue;
        struct bytes *moves = map_get(&l->moves, e.inode);
        if (!moves)
            (void)map_put(&l->moves, e.inode, moves = xcalloc(1, sizeof *moves));
        bytes_append(moves, &l->count, sizeof l->count);
    }
}

/* Fetches the events that follow those in memory, up to the end that the log has at the first
 * reply. */
static void fetch_events(struct audit_log *l, int64_t since_ns)
{
    struct bytes out = {0};
    for (uint64_t end = UINT64_MAX; l->status == 0 && l->first + l->count < end;) {
        struct msg_audit_list_r r;
        l->status = admin_ask(l->client,
                              MESSAGE(audit_list, .from = l->first + l->count,
                                      .since_ns = l->count == 0 ? since_ns : 0),
                              MSG_audit_list_r, &out, &l->why);
        if (l->status == 0)
            l->status = decode_audit_list_r(bytes_slice(&out), &r);
        if (l->status == 0 && l->count > 0 && r.first != l->first + l->count)
            l->status = err_set(ERR_BUSY, &l->why,
                                "the audit log rotates faster than it can be read; raise its size: "
                                "cairn config set audit_size SIZE");
        if (l->status != 0)
            break;
        l->first = l->count == 0 ? r.first : l->first;
        l->is_on = r.is_on != 0;
        l->is_capped = r.is_capped != 0;
        l->end = r.end;
        end = r.events.count == 0 ? 0 : r.end < end ? r.end : end;
        take_events(l, r.events.raw);
    }
    bytes_release(&out);
}

/* ---- the present ---- */

static void add_name(struct directory *d, uint64_t inode, struct slice name)
{
    if (!map_get(&d->names, inode)) /* a name that is there may be borrowed */
        (void)map_put(&d->names, inode, xstrndup((const char *)name.data, name.size));
}

/* Fetches the directory's parent and, if `lists`, its names. The cursor UINT64_MAX asks for no
 * names. */
static void fetch_directory(struct audit_log *l, uint64_t inode, bool lists, struct directory *d)
{
    struct bytes out = {0};
    struct msg_audit_names_r r = {.next = lists ? 0 : UINT64_MAX};
    struct rec_audit_name entry;
    int status;
    l->has_asked = true;
    d->listed_round = lists ? l->round : 0;
    do {
        status = admin_ask(l->client, MESSAGE(audit_names, .dir = inode, .after = r.next),
                           MSG_audit_names_r, &out, &l->why);
        if (status == 0 && (status = decode_audit_names_r(bytes_slice(&out), &r)) == 0)
            d->parent = d->parent ? d->parent : r.parent;
        while (status == 0 && rec_audit_name_next(&r.names.raw, &entry))
            add_name(d, entry.inode, entry.name);
    } while (status == 0 && r.next != 0);
    if (status != -ERR_NO_ENTRY && status != -ERR_NOT_DIR)
        l->status = status;
    bytes_release(&out);
}

static struct directory *directory_of(struct audit_log *l, uint64_t inode)
{
    struct directory *d = map_get(&l->directories, inode);
    if (!d) {
        (void)map_put(&l->directories, inode, d = xcalloc(1, sizeof *d));
        map_init(&d->names, l->directories.seed);
    }
    d->used_round = l->round;
    return d;
}

static uint64_t parent_of(struct audit_log *l, uint64_t dir)
{
    bool is_new = map_get(&l->directories, dir) == NULL;
    struct directory *d = directory_of(l, dir);
    if (l->status == 0 && is_new)
        fetch_directory(l, dir, false, d);
    return d->parent;
}

/* NULL: the inode has no name in that directory. A listing holds one name of each inode, so after
 * that name's removal, only a new listing shows another. */
static const char *name_in(struct audit_log *l, uint64_t dir, uint64_t inode)
{
    struct directory *d = directory_of(l, dir);
    if (l->status == 0 && d->listed_round != l->round && !map_get(&d->names, inode))
        fetch_directory(l, dir, true, d);
    return map_get(&d->names, inode);
}

/* Applies a move to the listings. A listing may be newer than the move. That does no harm, because
 * the later moves follow, and place_at prefers them to a listing until then. */
static void apply_move(struct audit_log *l, const struct rec_audit_event *e)
{
    bool is_rename = e->kind == AUDIT_RENAME;
    uint64_t new_dir = is_rename ? e->new_dir : e->dir;
    struct directory *from = map_get(&l->directories, e->dir);
    struct directory *to = map_get(&l->directories, new_dir);
    struct directory *moved = map_get(&l->directories, e->inode);
    if (from && (is_rename || e->kind == AUDIT_REMOVE)) {
        const char *known = map_get(&from->names, e->inode);
        if (known && slice_equal(slice_str(known), e->name))
            free(map_remove(&from->names, e->inode));
    }
    if (e->kind == AUDIT_REMOVE)
        return;
    if (to)
        add_name(to, e->inode, is_rename ? e->new_name : e->name);
    if (moved)
        moved->parent = new_dir;
}

/* Brings the listings up to the end of this round. */
static void keep_directories(struct audit_log *l)
{
    size_t name_count = 0;
    for (size_t i = 0; i < l->read_count; i++) {
        struct rec_audit_event e = event_at(l, i);
        if (is_move(&e))
            apply_move(l, &e);
    }
    MAP_EACH(e, &l->directories)
        name_count += 1 + ((const struct directory *)e->value)->names.count;
    if (name_count <= NAMES_KEPT)
        return;
    MAP_EACH(e, &l->directories)
        if (((const struct directory *)e->value)->used_round != l->round)
            free_directory(map_remove(&l->directories, e->key));
}

/* ---- paths ---- */

struct place {
    uint64_t dir;      /* 0 = not known */
    struct slice name; /* empty = not known */
};

/* Returns where the inode was at the event `index`. A file may have several names, so `dir` says
 * in which directory to look. It is 0 for a directory, and for a file without a name. An inode
 * that was in the trash by then has the place from which it was removed. */
static struct place place_at(struct audit_log *l, size_t index, uint64_t inode, uint64_t dir)
{
    const struct bytes *list = map_get(&l->moves, inode);
    const size_t *moves = list ? (const size_t *)(const void *)list->data : NULL;
    size_t count = list ? list->size / sizeof *moves : 0, low = 0;
    /* Afterwards, moves[low] is the first move after the event. */
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (moves[middle] <= index)
            low = middle + 1;
        else
            high = middle;
    }
    struct rec_audit_event last =
        low > 0 ? event_at(l, moves[low - 1]) : (struct rec_audit_event){0};
    struct place given = last.kind == AUDIT_RENAME ? (struct place){last.new_dir, last.new_name}
                                                   : (struct place){last.dir, last.name};
    if (low > 0 && last.kind != AUDIT_REMOVE && (dir == 0 || given.dir == dir))
        return given; /* case 1, which saves most listings */
    for (size_t i = low; i < count; i++) {
        struct rec_audit_event move = event_at(l, moves[i]);
        if ((move.kind == AUDIT_RENAME || move.kind == AUDIT_REMOVE) &&
            (dir == 0 || move.dir == dir))
            return (struct place){move.dir, move.name};
    }
    dir = dir != 0 ? dir : parent_of(l, inode);
    const char *name = dir != 0 ? name_in(l, dir, inode) : NULL;
    if (name)
        return (struct place){dir, slice_str(name)};
    return last.kind == AUDIT_REMOVE ? given : (struct place){dir, slice_of(NULL, 0)};
}

static void append_name(struct bytes *path, uint64_t inode, struct slice name)
{
    char number[40];
    (void)snprintf(number, sizeof number, "(inode %llu)", (unsigned long long)inode);
    name = name.size > 0 ? name : slice_str(number);
    bytes_append(path, "/", 1);
    bytes_append(path, name.data, name.size);
}

/* The path of a directory, while no directory moves. */
struct known_path {
    bool meets;  /* it or a directory above it is the filter's inode */
    size_t size; /* above PATH_MAX: the rest is missing */
    char text[];
};

static void forget_paths(struct audit_log *l)
{
    map_release_and_free(&l->paths);
    map_init(&l->paths, l->moves.seed);
}

struct step {
    uint64_t dir;
    struct slice name;
};

/* Walks up to a directory whose path is known. The result is valid until the next call. */
static const struct known_path *path_of_dir(struct audit_log *l, size_t index, uint64_t dir,
                                            uint64_t wanted)
{
    struct known_path *known = map_get(&l->paths, dir);
    struct bytes steps = {0}, path = {0};
    bool meets = false;
    if (known)
        return known;
    for (uint64_t at = dir; at != 0 && at != ROOT_INODE && !(known = map_get(&l->paths, at)) &&
                            steps.size < DEPTH_MAX * sizeof(struct step);) {
        struct place place = place_at(l, index, at, 0);
        bytes_append(&steps, &(struct step){at, place.name}, sizeof(struct step));
        meets |= at == wanted;
        at = place.dir;
    }
    if (known)
        bytes_append(&path, known->text, known->size);
    const struct step *first = (const struct step *)(const void *)steps.data;
    for (size_t i = steps.size / sizeof *first; i-- > 0 && path.size <= PATH_MAX;)
        append_name(&path, first[i].dir, first[i].name);
    struct known_path *made = xmalloc(sizeof *made + path.size);
    *made = (struct known_path){meets || (known && known->meets), path.size};
    if (path.size > 0)
        memcpy(made->text, path.data, path.size);
    if (l->paths.count >= PATHS_KEPT)
        forget_paths(l);
    (void)map_put(&l->paths, dir, made);
    bytes_release(&steps);
    bytes_release(&path);
    return made;
}

/* The path of an inode at this place, which the caller frees. Sets `*meets` if the inode or a
 * directory above it is `wanted`. */
static char *path_at(struct audit_log *l, size_t index, uint64_t inode, struct place place,
                     uint64_t wanted, bool *meets)
{
    struct bytes path = {0};
    if (inode == 0 || inode == ROOT_INODE)
        return xstrdup("/");
    const struct known_path *dir = path_of_dir(l, index, place.dir, wanted);
    *meets |= dir->meets || inode == wanted;
    bytes_append(&path, dir->text, dir->size);
    if (dir->size > PATH_MAX)
        bytes_append(&path, "/...", 4);
    append_name(&path, inode, place.name);
    char *text = memcpy(xcalloc(path.size + 1, 1), path.data, path.size);
    bytes_release(&path);
    return text;
}

bool audit_path_is_within(const char *path, const char *top)
{
    size_t size = strcmp(top, "/") == 0 ? 0 : strlen(top);
    return strncmp(path, top, size) == 0 && (path[size] == '\0' || path[size] == '/');
}

/* False if the directory of a file's event shows that it cannot match. That spares its listing. */
static bool may_match(struct audit_log *l, const struct audit_filter *f, size_t index,
                      const struct rec_audit_event *e)
{
    bool meets = e->inode == f->inode;
    if (!f->path || meets || e->dir == 0 || e->dir == ROOT_INODE)
        return true;
    char *dir = path_at(l, index, e->dir, place_at(l, index, e->dir, 0), f->inode, &meets);
    meets = meets || audit_path_is_within(dir, f->path) || audit_path_is_within(f->path, dir);
    free(dir);
    return meets;
}

/* Finds the paths of an event, and returns true if it matches the filter. The caller frees the
 * paths in any case. An event with an empty name changes no name, so the inode's place must be
 * found. */
static bool resolve(struct audit_log *l, const struct audit_filter *f, size_t index,
                    struct audit_entry *ret)
{
    struct rec_audit_event e = event_at(l, index);
    struct place place = {e.dir, e.name};
    bool meets = false;
    *ret = (struct audit_entry){.number = l->first + index, .event = e};
    if (S_ISDIR(e.mode) && e.name.size > 0 &&
        (e.kind != AUDIT_CREATE || map_get(&l->paths, e.inode)))
        forget_paths(l);
    if (e.time_ns < f->since_ns || (f->has_until && e.time_ns >= f->until_ns))
        return false;
    if (e.kind < AUDIT_KINDS && (f->skipped_kinds >> e.kind & 1))
        return false;
    if (e.kind == AUDIT_ADMIN)
        return !f->path;
    if (e.name.size == 0 && !may_match(l, f, index, &e))
        return false;
    if (e.name.size == 0 && e.inode != ROOT_INODE)
        place = place_at(l, index, e.inode, e.dir);
    ret->path = path_at(l, index, e.inode, place, f->inode, &meets);
    if (e.kind == AUDIT_RENAME)
        ret->new_path =
            path_at(l, index, e.inode, (struct place){e.new_dir, e.new_name}, f->inode, &meets);
    if (!f->path || meets || audit_path_is_within(ret->path, f->path))
        return true;
    return ret->new_path &&
           (map_get(f->above, e.inode) || audit_path_is_within(ret->new_path, f->path) ||
            audit_path_is_within(f->path, ret->path) ||
            audit_path_is_within(f->path, ret->new_path));
}

/* ---- all of it ---- */

static void resolve_all(struct audit_log *l, const struct audit_filter *f, audit_entry_fn *each,
                        void *arg)
{
    forget_paths(l);
    for (size_t i = 0; l->status == 0 && i < l->read_count; i++) {
        struct audit_entry entry;
        if (resolve(l, f, i, &entry) && each)
            each(arg, &entry);
        free(entry.path);
        free(entry.new_path);
    }
}

/* The number of fetched events before the first command whose outcome is worth waiting for. */
static size_t count_settled(const struct audit_log *l)
{
    int64_t now_ns = wall_now_ns();
    for (size_t i = 0; i < l->count; i++) {
        struct rec_audit_event e = event_at(l, i);
        bool is_recent =
            e.time_ns > now_ns - OUTCOME_WAIT_NS && e.time_ns < now_ns + OUTCOME_WAIT_NS;
        if (e.kind == AUDIT_ADMIN && e.outcome == AUDIT_UNKNOWN && is_recent)
            return i;
    }
    return l->count;
}

/* Sets l->off_until_ns. The time before event 0 is no such period: the log had not begun. */
static void find_off_period(struct audit_log *l, const struct audit_filter *f)
{
    for (size_t i = 0; i < l->read_count; i++) {
        struct rec_audit_event e = event_at(l, i);
        if (e.was_off && l->first + i > 0 && e.time_ns >= f->since_ns)
            l->off_until_ns = e.time_ns;
        if (f->has_until && e.time_ns >= f->until_ns)
            return;
    }
    if (!l->is_on && l->end > 0)
        l->off_until_ns = wall_now_ns();
}

static void end_round(struct audit_log *l)
{
    if (l->status == 0 && l->is_on)
        keep_directories(l);
    else
        forget_directories(l);
    MAP_EACH(e, &l->moves)
        bytes_release(e->value);
    map_release_and_free(&l->moves);
    map_release_and_free(&l->paths);
    bytes_release(&l->rows);
    bytes_release(&l->offsets);
}

void audit_log_init(struct audit_log *l, struct blocking_client *client)
{
    *l = (struct audit_log){.client = client};
    map_init(&l->directories, (uint64_t)wall_now_ns());
}

void audit_log_release(struct audit_log *l)
{
    forget_directories(l);
    map_release(&l->directories);
}

int audit_log_read(struct audit_log *l, const struct audit_filter *filter, audit_entry_fn *each,
                   void *arg, struct err_text *why)
{
    uint64_t next = l->first + l->read_count;
    *l = (struct audit_log){.client = l->client,
                            .first = filter->from,
                            .directories = l->directories,
                            .round = l->round + 1};
    map_init(&l->moves, l->directories.seed);
    fetch_events(l, filter->since_ns);
    if (l->first != next) /* the events between are missing */
        forget_directories(l);
    l->read_count = count_settled(l);
    l->awaits_outcome = l->read_count < l->count;
    for (l->has_asked = true; l->status == 0 && l->has_asked;) {
        l->has_asked = false;
        resolve_all(l, filter, NULL, NULL);
        if (l->has_asked)
            fetch_events(l, 0);
    }
    resolve_all(l, filter, each, arg); /* it asks nothing, so it cannot fail half-way */
    find_off_period(l, filter);
    end_round(l);
    *why = l->why;
    return l->status;
}

int audit_log_find_start(struct blocking_client *client, struct audit_start *ret_start,
                         struct err_text *why)
{
    struct bytes out = {0};
    struct msg_audit_list_r r = {.first = 0};
    struct rec_audit_event oldest;
    int status = admin_ask(client, MESSAGE(audit_list), MSG_audit_list_r, &out, why);
    status = status ? status : decode_audit_list_r(bytes_slice(&out), &r);
    if (status == 0 && rec_audit_event_next(&r.events.raw, &oldest))
        *ret_start =
            (struct audit_start){r.first > 0 ? AUDIT_LOG_ROTATED : AUDIT_LOG_WHOLE, oldest.time_ns};
    else if (status == 0)
        *ret_start = (struct audit_start){.state = AUDIT_LOG_EMPTY};
    bytes_release(&out);
    return status;
}
