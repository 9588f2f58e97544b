/* Groups the events of the audit log (audit_groups.h).
 *
 * Only removals name their command. So a *group* is a series of events that have the same *key*,
 * and follow each other without a long rest. The key is all that a line shows, except for the time
 * and the paths, so a summary is true of each of its events. Groups may overlap in time.
 *
 * Whether a group is summarized is known only when it has ended. Until then, its first events wait
 * as *lines* in one queue, which keeps the output in the order of the log. */
#include "admin/report/audit_groups.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

#define REST_NS         INT64_C(5000000000)   /* longer than a mount holds back its changes */
#define REMOVAL_REST_NS INT64_C(120000000000) /* as for the removals of the trash */

struct group {
    struct bytes key;
    struct audit_summary summary;
    uint64_t first_number;
    int64_t rest_ns;     /* that ends it */
    unsigned line_count; /* in the queue; the last one frees the group */
};

struct line {
    struct list node;
    struct group *group;
    struct audit_entry entry; /* owns its paths; its texts lie in `row` */
    struct bytes row;
};

static void encode_key(const struct rec_audit_event *e, struct bytes *out)
{
    struct rec_audit_event key = *e;
    key.time_ns = 0;
    key.inode = 0;
    key.new_name = slice_of(NULL, 0);
    if (e->kind != AUDIT_ADMIN)
        key.name = slice_of(NULL, 0);
    if (e->kind != AUDIT_RENAME) /* a summary of renames says exactly from where to where */
        key.dir = 0;
    key.mode = e->kind == AUDIT_CHMOD ? e->mode & 07777 : 0;
    key.ownership = e->kind == AUDIT_CHOWN ? e->ownership : 0;
    put_rec_audit_event(out, &key);
}

static char *copy_of(const char *path)
{
    return path ? xstrdup(path) : NULL;
}

/* Shortens `top` until `path` is at or below it. */
static void widen(char *top, const char *path)
{
    while (!audit_path_is_within(path, top)) {
        char *slash = strrchr(top, '/');
        CHECK(slash); /* each path is within "/" */
        slash[slash == top ? 1 : 0] = '\0';
    }
}

static void add_to_summary(struct audit_summary *s, const struct audit_entry *entry)
{
    s->count++;
    s->last_ns = entry->event.time_ns;
    if (s->new_top)
        widen(s->new_top, entry->new_path);
    if (!s->top)
        return;
    if (!audit_path_is_within(entry->path, s->top)) {
        widen(s->top, entry->path);
        s->has_top_event = false;
        s->has_other_event = true;
    }
    if (strcmp(entry->path, s->top) == 0)
        s->has_top_event = true;
    else
        s->has_other_event = true;
}

static bool has_ended(const struct group *g, int64_t now_ns)
{
    return now_ns - g->rest_ns > g->summary.last_ns;
}

static struct group *group_of(struct audit_groups *all, const struct audit_entry *entry)
{
    struct bytes key = {0};
    encode_key(&entry->event, &key);
    struct group *g = map_get_bytes(&all->open, bytes_slice(&key));
    if (g && !has_ended(g, entry->event.time_ns)) {
        bytes_release(&key);
        return g;
    }
    g = xmalloc(sizeof *g);
    *g = (struct group){
        .key = key,
        .summary = {.top = copy_of(entry->path), .new_top = copy_of(entry->new_path)},
        .first_number = entry->number,
        .rest_ns = entry->event.removal != 0 ? REMOVAL_REST_NS : REST_NS};
    (void)map_put_bytes(&all->open, bytes_slice(&key), g);
    return g;
}

static void queue_line(struct audit_groups *all, struct group *g, const struct audit_entry *entry)
{
    struct line *line = xcalloc(1, sizeof *line);
    line->group = g;
    line->entry = (struct audit_entry){.number = entry->number,
                                       .path = copy_of(entry->path),
                                       .new_path = copy_of(entry->new_path)};
    put_rec_audit_event(&line->row, &entry->event);
    struct slice row = bytes_slice(&line->row);
    CHECK(rec_audit_event_next(&row, &line->entry.event));
    g->line_count++;
    list_append(&all->lines, &line->node);
}

static void free_line(struct line *take_line)
{
    struct group *g = take_line->group;
    list_remove(&take_line->node);
    bytes_release(&take_line->row);
    free(take_line->entry.path);
    free(take_line->entry.new_path);
    free(take_line);
    if (--g->line_count > 0)
        return;
    bytes_release(&g->key);
    free(g->summary.top);
    free(g->summary.new_top);
    free(g);
}

/* Passes on the lines at the head of the queue whose groups have ended by `now_ns`. */
static void pass_lines(struct audit_groups *all, int64_t now_ns)
{
    while (!list_empty(&all->lines)) {
        struct line *line = CONTAINER_OF(all->lines.next, struct line, node);
        struct group *g = line->group;
        if (!has_ended(g, now_ns))
            return;
        if (map_get_bytes(&all->open, bytes_slice(&g->key)) == g)
            (void)map_remove_bytes(&all->open, bytes_slice(&g->key));
        if (g->summary.count <= AUDIT_LISTED_MAX)
            all->each(all->arg, &line->entry, NULL);
        else if (line->entry.number == g->first_number)
            all->each(all->arg, &line->entry, &g->summary);
        free_line(line);
    }
}

void audit_groups_init(struct audit_groups *all, audit_line_fn *each, void *arg)
{
    *all = (struct audit_groups){.each = each, .arg = arg};
    map_init(&all->open, (uint64_t)wall_now_ns());
    list_init(&all->lines);
}

void audit_groups_add(struct audit_groups *all, const struct audit_entry *entry)
{
    pass_lines(all, entry->event.time_ns);
    struct group *g = group_of(all, entry);
    add_to_summary(&g->summary, entry);
    if (g->summary.count <= AUDIT_LISTED_MAX)
        queue_line(all, g, entry);
}

void audit_groups_finish(struct audit_groups *all)
{
    pass_lines(all, INT64_MAX);
    map_release(&all->open);
}
