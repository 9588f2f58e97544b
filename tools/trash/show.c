/* Prints a listing of the trash for `cairn trash ls` (show.h): name by name, removal by removal,
 * or both as JSON. Only the *chosen* items are shown, those that match the command's path and
 * filters. The listing has them oldest first, so a removal is printed when its newest item is
 * reached (trash_stands_for_removal). Data that was *evicted* for lack of space, and names that
 * are *gone* from the trash, are shown as lost. */
#include "tools/trash/show.h"

#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/xalloc.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

const char *trash_word(struct trash_listing *l, const struct trash_item *item, struct bytes *out)
{
    const char *below = trash_listing_path(l, item);
    bytes_clear(out);
    bytes_append(out, "cairn:", l->top->client ? 6 : 0);
    bytes_append(out, l->top->path, l->top->path[1] ? strlen(l->top->path) : 0);
    bytes_append(out, below, strlen(below) + 1);
    return (const char *)out->data;
}

/* ---- names ---- */

static void print_item(const struct rec_trash_entry *e, const char *path)
{
    char removed[TEXT_SIZE], size[TEXT_SIZE];
    (void)date_text(e->time_ns, removed);
    (void)printf("%8llu  %s  %6u  %10s  ", (unsigned long long)e->row, removed, e->removed_by,
                 e->flags & TRASH_EVICTED ? "lost"
                 : S_ISREG(e->mode)       ? text_bytes(e->size, size)
                                          : "-");
    (void)text_print_name(stdout, path);
    (void)printf("%s\n", S_ISDIR(e->mode) ? "/" : "");
}

static json_t *item_json(const struct trash_item *item, const char *path)
{
    char id[REMOVAL_ID_SIZE];
    const struct rec_trash_entry *e = &item->entry;
    return json_pack("{s:o s:o s:I s:I s:o s:i s:I s:o s:s s:b s:b}", "id", json_of_number(e->row),
                     "path", json_of_text(path), "removed_ns", (json_int_t)e->time_ns, "removed_by",
                     (json_int_t)e->removed_by, "inode", json_of_number(e->inode), "mode",
                     (int)e->mode, "uid", (json_int_t)e->uid, "size", json_of_number(e->size),
                     "removal", trash_removal_id(item->removal, id), "replaced",
                     e->flags & TRASH_REPLACED, "lost", e->flags & TRASH_EVICTED);
}

void trash_show_names(struct trash_listing *l)
{
    struct bytes path = {0};
    if (l->chosen_count > 0)
        (void)printf("%8s  %-*s  %6s  %10s  PATH\n", "ID", DATE_WIDTH, "REMOVED", "BY UID", "SIZE");
    for (size_t i = 0; i < l->count; i++)
        if (l->items[i].is_chosen)
            print_item(&l->items[i].entry, trash_word(l, &l->items[i], &path));
    bytes_release(&path);
}

/* ---- removals ---- */

const char *trash_remover_text(const struct trash_removal *r, char ret_text[REMOVER_TEXT_SIZE])
{
    char space[4096], uid[TEXT_SIZE], age[TEXT_SIZE];
    struct passwd entry, *user = NULL;
    int64_t age_s = time(NULL) - r->newest->entry.time_ns / 1000000000;
    (void)getpwuid_r(r->uid, &entry, space, sizeof space, &user);
    (void)snprintf(uid, sizeof uid, "uid %u", r->uid);
    (void)snprintf(ret_text, REMOVER_TEXT_SIZE, "by %.40s%s%s%s%s, %s ago",
                   user ? user->pw_name : uid, r->program[0] ? " with " : "", r->program,
                   r->host[0] ? " on " : "", r->host,
                   text_duration(age_s > 0 ? (uint64_t)age_s * 1000 : 0, age));
    return ret_text;
}

/* Cuts `place` to what it has in common with the path: that same name, or a directory with its
 * slash. */
static void narrow(char *place, const char *path)
{
    size_t same = 0;
    while (place[same] && place[same] == path[same])
        same++;
    if (place[same] == path[same])
        return;
    while (same > 0 && place[same - 1] != '/')
        same--;
    place[same] = '\0';
}

typedef void removal_fn(void *arg, const struct trash_removal *r, const char *place);

/* `place` is the deepest path that has all chosen names of the removal. */
static void each_removal(struct trash_listing *l, removal_fn *each, void *arg)
{
    struct map places = {0};
    struct bytes path = {0};
    for (size_t i = 0; i < l->count; i++) {
        const struct trash_item *item = &l->items[i];
        if (!item->is_chosen)
            continue;
        (void)trash_word(l, item, &path);
        if (S_ISDIR(item->entry.mode)) {
            path.size--;
            bytes_append(&path, "/", 2);
        }
        char *place = map_get(&places, (uintptr_t)item->removal);
        if (!place)
            (void)map_put(&places, (uintptr_t)item->removal, place = xstrdup((char *)path.data));
        narrow(place, (char *)path.data);
        if (trash_stands_for_removal(item)) {
            each(arg, item->removal, place);
            free(map_remove(&places, (uintptr_t)item->removal));
        }
    }
    map_release(&places);
    bytes_release(&path);
}

static void print_removal(void *arg, const struct trash_removal *r, const char *place)
{
    char id[REMOVAL_ID_SIZE], files[TEXT_SIZE], size[TEXT_SIZE], lost[TEXT_SIZE],
        by[REMOVER_TEXT_SIZE];
    (void)arg;
    text_print_line(stdout, "%-11s  %9s  %10s  %7s  %-8s %-45s  %s", trash_removal_id(r, id),
                    text_count(r->files, files), text_bytes(r->bytes, size),
                    r->gone + r->evicted ? text_count(r->gone + r->evicted, lost) : "-",
                    r->replaced == r->files + r->dirs ? "replaced" : "removed",
                    trash_remover_text(r, by), place);
}

void trash_show_removals(struct trash_listing *l)
{
    if (l->chosen_count > 0)
        (void)printf("%-11s  %9s  %10s  %7s  %-54s  PATH\n", "ID", "FILES", "SIZE", "LOST", "WHAT");
    each_removal(l, print_removal, NULL);
}

static void add_removal(void *list, const struct trash_removal *r, const char *place)
{
    char id[REMOVAL_ID_SIZE];
    (void)json_array_append_new(
        list, json_pack("{s:s s:o s:I s:I s:o s:o s:o s:o s:o s:o}", "id", trash_removal_id(r, id),
                        "path", json_of_text(place), "removed_ns",
                        (json_int_t)r->newest->entry.time_ns, "removed_by", (json_int_t)r->uid,
                        "program", json_of_text(r->program), "host", json_of_text(r->host), "files",
                        json_of_number(r->files), "directories", json_of_number(r->dirs), "bytes",
                        json_of_number(r->bytes), "lost", json_of_number(r->gone + r->evicted)));
}

void trash_show_json(struct trash_listing *l)
{
    json_t *entries = json_array(), *removals = json_array();
    struct bytes path = {0};
    for (size_t i = 0; i < l->count; i++)
        if (l->items[i].is_chosen)
            (void)json_array_append_new(
                entries, item_json(&l->items[i], trash_word(l, &l->items[i], &path)));
    bytes_release(&path);
    each_removal(l, add_removal, removals);
    json_print(json_pack("{s:i s:b s:o s:o}", "version", 1, "on", !l->is_off, "removals", removals,
                         "entries", entries));
}
