/* Gives files the replicas and disks that a failover's rollback has taken from them (roles.h).
 *
 * A file that comes back from the *base*, the snapshot of the rollback, has the base's chunks, and
 * so their layout. Its *wanted* layout is the one that it had in the *undo* snapshot, which the
 * failover took before the rollback. A file that the unfinished round had removed is not in there,
 * and follows its directory if it did so in the base.
 *
 * Only a few jobs can run at once. So a walk finds the largest trees in which all inodes want one
 * layout, and starts a job for each that needs one. It compares states, so it can be repeated. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/layout.h"
#include "common/base/xalloc.h"
#include "admin/report/job_wait.h"
#include "admin/text/text.h"
#include "transfer/transfer.h"
#include "tools/mirror/roles.h"

#include "common/base/banned.h"

static const struct client_caller root = {.uid = 0};

struct converting {
    struct site *own;
    struct blocking_client *files;
    uint16_t undo_prefix;
    struct bytes path;
    uint64_t failed;
    int status; /* not 0: the walk ends */
};

/* A live inode. For a directory, the last two fields include all that is below it. */
struct item {
    uint64_t inode;
    uint8_t layout, wanted;
    bool is_uniform; /* all want that layout */
    bool is_needed;  /* some do not have the layout that they want */
};

static void on_entry(void *names, const struct client_dirent *d)
{
    struct entry entry;
    cluster_entry(&d->attr, &entry);
    if (S_ISDIR(entry.mode) || S_ISREG(entry.mode))
        names_add(names, (const char *)d->name.data, d->name.size, &entry);
}

static void list(struct converting *c, uint64_t dir, struct names *ret_names)
{
    uint64_t cursor = 0;
    for (bool is_end = dir == 0; c->status == 0 && !is_end;)
        c->status = blocking_readdir(c->files, &root, dir, &cursor, on_entry, ret_names, &is_end);
    names_sort(ret_names);
}

static void start_job(struct converting *c, const struct item *item)
{
    struct bytes reply = {0};
    struct err_text why = {""};
    struct layout_request request = {layout_copies(item->wanted),
                                     (uint8_t)(layout_class(item->wanted) + 1)};
    struct slice path = c->path.size > 0 ? bytes_slice(&c->path) : slice_str("/");
    size_t cut = path.size > JOB_WAIT_PATH_MAX ? path.size - JOB_WAIT_PATH_MAX : 0;
    int status = admin_ask(
        c->own->admin,
        MESSAGE(job_start, .kind = JOB_COPIES, .by = slice_str(MIRROR_FAILOVER_NAME),
                .inode = item->inode, .copies = request.copies, .disks = request.disks,
                .recursive = item->is_uniform, .path = slice_of(path.data + cut, path.size - cut)),
        MSG_job_start_r, &reply, &why);
    bytes_release(&reply);
    c->failed += status != 0;
    if (status == 0)
        text_print_line(stdout, "%.*s: a job gives it %s again; see: cairn job ls", (int)path.size,
                        (const char *)path.data, layout_request_text(request).text);
    else
        text_print_line(
            stderr, "cairn: %.*s: cannot give it %s again: %s; later, run: cairn storage set",
            (int)path.size, (const char *)path.data, layout_request_text(request).text, why.text);
}

/* `base` has the inode 0 if the base lacks the name. `fallback` is for an inode that the undo
 * snapshot lacks. */
static struct item look_at(struct converting *c, const struct entry *live, const struct entry *base,
                           uint8_t fallback)
{
    struct wire_attr undo = {.layout = live->layout};
    bool is_untouched = S_ISREG(live->mode) &&
                        inode_with_prefix(base->inode, export_of(live->inode)) == live->inode;
    int status = 0;
    if (base->inode != 0 && !is_untouched)
        status = blocking_lookup(c->files, &root, inode_with_prefix(base->inode, c->undo_prefix),
                                 slice_str("."), &undo);
    if (status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE)
        undo.layout = fallback;
    else if (status != 0)
        c->status = status;
    return (struct item){live->inode, live->layout, undo.layout, true, undo.layout != live->layout};
}

static void add_name(struct converting *c, size_t size, const char *name)
{
    c->path.size = size;
    bytes_append(&c->path, "/", 1);
    bytes_append(&c->path, name, strlen(name));
}

/* Completes `dir`. Unless it is uniform, this starts the jobs for it and for all below it. */
static void walk(struct converting *c, struct item *dir, const struct entry *base)
{
    static const struct entry nothing;
    struct names live = {0}, old = {0};
    size_t size = c->path.size, at = 0;
    list(c, dir->inode, &live);
    list(c, base->inode, &old);
    struct item *items = xcalloc(live.count + 1, sizeof *items);
    for (size_t i = 0; i < live.count && c->status == 0; i++) {
        const struct listed *one = &live.items[i];
        while (at < old.count && strcmp(old.items[at].name, one->name) < 0)
            at++;
        bool is_in_base = at < old.count && strcmp(old.items[at].name, one->name) == 0 &&
                          (old.items[at].entry.mode & S_IFMT) == (one->entry.mode & S_IFMT);
        const struct entry *then = is_in_base ? &old.items[at].entry : &nothing;
        items[i] = look_at(c, &one->entry, then,
                           then->layout == base->layout ? dir->wanted : then->layout);
        add_name(c, size, one->name);
        if (S_ISDIR(one->entry.mode))
            walk(c, &items[i], then);
        dir->is_uniform &= items[i].is_uniform && items[i].wanted == dir->wanted;
        dir->is_needed |= items[i].is_needed;
    }
    for (size_t i = 0; i < live.count && c->status == 0 && !dir->is_uniform; i++) {
        add_name(c, size, live.items[i].name);
        if (items[i].is_uniform && items[i].is_needed)
            start_job(c, &items[i]);
    }
    c->path.size = size;
    if (c->status == 0 && !dir->is_uniform && dir->layout != dir->wanted)
        start_job(c, dir);
    free(items);
    names_release(&live);
    names_release(&old);
}

/* Only a job changes the layout of a file with chunks. The list has the newest jobs. */
static int has_job_since(struct site *own, int64_t time_ns, bool *ret_has, struct err_text *why)
{
    struct bytes reply = {0};
    struct msg_job_list_r list;
    int status = admin_jobs(own->admin, &reply, &list, why);
    *ret_has = false;
    for (struct rec_job_info j; status == 0 && rec_job_info_next(&list.jobs.raw, &j);)
        *ret_has |= j.kind == JOB_COPIES && j.goal == GOAL_LAYOUT &&
                    (j.ended_ns == 0 || j.ended_ns >= time_ns);
    bytes_release(&reply);
    return status;
}

/* The prefix of the first snapshot that this failover has taken; 0 = none. */
static uint16_t find_undo(const struct site *own, const struct rec_snapshot_info *base)
{
    uint16_t prefix = 0;
    struct rec_snapshot_info s;
    for (struct slice at = own->snapshots.snapshots.raw; rec_snapshot_info_next(&at, &s);)
        if (s.dir == base->dir && (s.token != SNAPSHOT_UNDO || s.number <= base->number))
            prefix = 0;
        else if (s.dir == base->dir && prefix == 0)
            prefix = s.prefix;
    return prefix;
}

static void convert_tree(struct converting *c, const struct rec_snapshot_info *snapshot)
{
    struct wire_attr live, old;
    struct entry now, base;
    c->status = blocking_lookup(c->files, &root, snapshot->dir, slice_str("."), &live);
    if (c->status == 0)
        c->status =
            blocking_lookup(c->files, &root, inode_with_prefix(snapshot->dir, snapshot->prefix),
                            slice_str("."), &old);
    if (c->status != 0)
        return;
    cluster_entry(&live, &now);
    cluster_entry(&old, &base);
    struct item top = look_at(c, &now, &base, now.layout);
    walk(c, &top, &base);
    if (c->status == 0 && top.is_uniform && top.is_needed)
        start_job(c, &top);
}

int storage_convert_again(struct site *own, const struct rec_snapshot_info *base, uint64_t *failed,
                          struct err_text *why)
{
    char path[PATH_MAX];
    struct converting c = {.own = own, .undo_prefix = find_undo(own, base)};
    bool has_job = false;
    int status = c.undo_prefix != 0 ? has_job_since(own, base->time_ns, &has_job, why) : 0;
    if (status != 0 || !has_job)
        return status;
    status = site_start_session(own, (struct client_options){.no_cache = true}, &c.files, why);
    if (status != 0)
        return status;
    if (base->dir != ROOT_INODE)
        bytes_append(&c.path, path, strlen(site_path_of(own, base->dir, path)));
    convert_tree(&c, base);
    (void)blocking_stop(c.files);
    bytes_release(&c.path);
    *failed += c.failed;
    return c.status ? err_set((enum err) - c.status, why, "%s", err_text(c.status)) : 0;
}
