/* Lists the top-level directories and the exports, each with a *summary* of what the protection
 * report needs: its sums, its storage policy, its quota, and which snapshots can show it. Nothing
 * below these directories is read. */
#include <limits.h>
#include <stdio.h>

#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* These bound a reply to a few milliseconds. */
enum { NAMES_MAX = 512, EXPORTS_MAX = 16, PATH_READS_MAX = 16384 };

struct summaries {
    struct bytes rows;
    uint32_t count;
};

/* `within` of a dir_summary. */
static uint64_t listed_dir_above(struct fs_view *v, const struct inode *dir)
{
    uint64_t at = dir->number == ROOT_INODE ? 0 : dir->parent;
    for (uint64_t up; at != 0 && (up = sums_get(v, at).parent) != 0; at = up)
        if (up == ROOT_INODE || export_of(up) != export_of(at))
            break;
    return at;
}

/* `placed_ns` of a dir_summary. No inode records when it got its name. But that changes the ctime
 * of both the directory and its parent, so it was no later than the older of the two. */
static int64_t placed_by(struct fs_view *v, const struct inode *dir)
{
    int64_t latest_ns = 0;
    struct inode at = *dir, parent;
    for (; at.number != ROOT_INODE && inode_get(v, at.parent, &parent) == 0; at = parent) {
        int64_t named_ns = at.ctime_ns < parent.ctime_ns ? at.ctime_ns : parent.ctime_ns;
        if (named_ns > latest_ns)
            latest_ns = named_ns;
    }
    return latest_ns;
}

static void add_summary(struct fs_view *v, const struct inode *dir, const char *path,
                        struct totals totals, struct summaries *list)
{
    const struct inode_history *h = &dir->history;
    struct rec_dir_summary one = {.dir = dir->number,
                                  .path = slice_str(path),
                                  .within = listed_dir_above(v, dir),
                                  .bytes = totals_bytes(totals),
                                  .files = totals.files,
                                  .layout = dir->layout,
                                  .cold_layout = fs_cold_rule_of(v, dir->number).layout,
                                  .quota = fs_quota_of(v, dir->number),
                                  .arrived = h->entered > h->born ? h->entered : h->born,
                                  .placed_ns = placed_by(v, dir)};
    put_rec_dir_summary(&list->rows, &one);
    list->count++;
}

/* Replies unless there was an error, and releases the list. */
static int reply_summaries(struct query *q, int status, struct summaries *list, uint64_t next)
{
    struct layout_set empty = fs_layouts_empty(q->fs);
    uint8_t layouts[TABLE_COUNT];
    size_t count = 0;
    TABLE_EACH(layout)
        if (q->fs->state.by_layout[table_index(layout)].count > 0 && !layout_set_has(empty, layout))
            layouts[count++] = layout;
    if (status == 0)
        status = q->view->failure;
    if (status == 0)
        encode_dir_summaries_r(q->out,
                               &(struct msg_dir_summaries_r){
                                   .dirs = {.count = list->count, .raw = bytes_slice(&list->rows)},
                                   .next = next,
                                   .layouts = slice_of(layouts, count)});
    bytes_release(&list->rows);
    return status;
}

/* Takes the root's next name behind the cookie *at, and advances that; at the end it becomes 0. A
 * file is added to `files`. Each call seeks anew, because a summary moves the cursor. */
static int take_top_name(struct fs_view *v, uint64_t *at, struct totals *files,
                         struct summaries *list)
{
    struct slice key, value;
    struct dentry d;
    struct inode i;
    char path[NAME_MAX + 2];
    int status =
        row_seek(v, key_of_pair(TABLE_NAMES, ROOT_INODE, *at + 1), OWNER_PREFIX, &key, &value);
    if (status == -ERR_NO_ENTRY) {
        *at = 0;
        return 0;
    }
    if (status == 0)
        status = dentry_unpack(key, value, &d);
    if (status != 0)
        return status;
    *at = d.cookie;
    (void)snprintf(path, sizeof path, "/%.*s", (int)d.name.size, (const char *)d.name.data);
    status = inode_get(v, d.inode, &i);
    if (status != 0)
        return status == -ERR_NO_ENTRY ? -ERR_CORRUPT : status;
    if (!S_ISDIR(i.mode))
        totals_add(files, totals_of_file(&i));
    else if (export_of(i.number) == 0)
        add_summary(v, &i, path, sums_get(v, i.number).total, list);
    return 0;
}

int query_top_dir_list(struct query *q, const struct msg_top_dir_list *m)
{
    struct summaries list = {0};
    struct totals files = {0};
    struct inode root;
    uint64_t at = m->after;
    int status = at == UINT64_MAX ? -ERR_INVALID : inode_get(q->view, ROOT_INODE, &root);
    for (unsigned n = 0; status == 0 && n < NAMES_MAX && (n == 0 || at != 0); n++)
        status = take_top_name(q->view, &at, &files, &list);
    if (status == 0)
        add_summary(q->view, &root, "/", files, &list);
    return reply_summaries(q, status, &list, at);
}

/* Starts the search for an export's path with the one that a client of it was added with. That is
 * usually still right, and then no directory is searched. */
static void find_export_path(struct fs_view *v, struct fs_quota *found, unsigned *reads)
{
    struct fs_client client;
    int status = fs_next_client(v, NULL, &client);
    while (status == 0 && client.root != found->dir) {
        struct uuid after = client.id;
        status = fs_next_client(v, &after, &client);
        ++*reads;
    }
    if (status == 0)
        (void)snprintf(found->path, sizeof found->path, "%s", client.path);
    (void)fs_quota_find_path(v, found, reads);
}

int query_export_list(struct query *q, const struct msg_export_list *m)
{
    struct summaries list = {0};
    struct inode i;
    uint64_t at = m->after;
    unsigned reads = 0;
    for (unsigned n = 0; n < EXPORTS_MAX && reads < PATH_READS_MAX && (n == 0 || at != 0); n++) {
        struct fs_quota found = {.dir = fs_find_export(q->view, ROOT_INODE, &at)};
        if (found.dir == 0 || inode_get(q->view, found.dir, &i) != 0)
            continue;
        find_export_path(q->view, &found, &reads);
        add_summary(q->view, &i, found.path, sums_get(q->view, i.number).total, &list);
    }
    return reply_summaries(q, 0, &list, at);
}
