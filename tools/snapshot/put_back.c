/* Compares a live tree with a snapshot, and with `changes` makes it equal to the snapshot
 * (put_back.h).
 *
 * `descend` follows the path to the wanted name. From there, walk_directory asks the leader for the
 * differences of one directory, and `meet` handles each. A difference has two sides: `old` in
 * the snapshot, and `live`. The inode of a side is 0 if it lacks the name.
 *
 * Each change is one *step*, a snapshot_put_back request. It gives `name` in `parent` a copy of
 * the old inode `source`, or a link to the live inode `same_as`. With neither it removes the
 * name. Without a name it restores the attributes of `parent`. Steps go in batches (send_later),
 * unless the walk needs the result (send_now).
 *
 * Hard links: `twins` maps an old file with several names to the live inode that its first name
 * got, and its other names are linked to that. `claimed` has the live inodes that are taken in
 * this way.
 *
 * If the leader can list the changed directories, the walk *skips* all others. If a file with
 * several names then gets a new inode, its other names may be in skipped directories, so a
 * second walk visits everything. */
#include "tools/snapshot/put_back.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "admin/text/text.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

enum { STEPS_MAX = 128 }; /* in flight at once, so that one flush of the log serves many */

struct step {
    struct walk *walk;
    struct bytes body;
    char *path;
    int status;
    struct err_text why;
};

struct walk {
    struct put_back *p;
    struct bytes path;         /* of the entry at hand */
    struct map twins, claimed; /* see meet_file: old inode -> live inode; live inodes */
    struct map changed;        /* the live directories that lead to a change */
    bool skips;                /* all others */
    bool has_parted;           /* a file with several names has got a new inode */
    struct step steps[STEPS_MAX];
    unsigned count, open;
    struct blocking_call *call;
    uint64_t made; /* changes that were sent */
    int status;    /* not 0: the walk ends */
};

static const char *path_of(struct walk *w)
{
    bytes_append(&w->path, "", 1);
    return --w->path.size ? (const char *)w->path.data : "/";
}

static void leave_out(struct walk *w, const char *path, const char *why)
{
    if (!w->p->misplaced)
        text_print_line(stderr, "cairn: %s: %s", path, why);
    w->p->failed++;
}

/* Handles the result of a request, and returns true for success. An error that concerns one name
 * is printed, and the walk continues. An error that would hit all names ends the walk. */
static bool judge(struct walk *w, const char *path, int status, const struct err_text *why)
{
    bool ends = may_come_back(status) || status == -ERR_STALE_HANDLE || status == -ERR_NO_SPACE ||
                status == -ERR_VERSION || exit_of(status) == EXIT_NOT_ALLOWED ||
                status == -ERR_REFUSED;
    if (status != 0 && !ends)
        leave_out(w, path,
                  status == -ERR_EXISTS
                      ? "changed during the operation and was left as it is; run the command again"
                  : *why->text ? why->text
                               : err_text(status));
    if (status != 0 && ends && w->status == 0)
        w->status = err_set((enum err) - status, &w->p->why, "%s",
                            status == -ERR_STALE_HANDLE ? "the snapshot was removed"
                            : *why->text                ? why->text
                                                        : err_text(status));
    return status == 0;
}

/* ---- steps ---- */

static void on_step(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    struct step *s = arg;
    (void)code, (void)body;
    s->status = status ? err_set((enum err) - status, &s->why, "%s", detail) : 0;
    if (--s->walk->open == 0)
        blocking_done(s->walk->call, 0);
}

static void start_steps(struct blocking_call *call, struct client *c, void *arg)
{
    struct walk *w = arg;
    w->call = call;
    for (unsigned i = 0, count = w->open = w->count; i < count; i++)
        client_leader_call(c, MSG_snapshot_put_back, bytes_slice(&w->steps[i].body), on_step,
                           &w->steps[i]);
}

static void finish_steps(struct walk *w)
{
    if (w->count > 0)
        (void)blocking_run(w->p->admin, start_steps, w);
    for (struct step *s = w->steps; s < w->steps + w->count; s++) {
        (void)judge(w, s->path, s->status, &s->why);
        bytes_release(&s->body);
        free(s->path);
    }
    w->count = 0;
}

/* For a step on which no other depends, until finish_steps. */
static void send_later(struct walk *w, struct msg_snapshot_put_back m)
{
    struct step *s = &w->steps[w->count++];
    *s = (struct step){.walk = w, .path = xstrdup(path_of(w))};
    m.snapshot = w->p->snapshot;
    encode_snapshot_put_back(&s->body, &m);
    w->made++;
    if (w->count == STEPS_MAX)
        finish_steps(w);
}

/* Returns the inode that has the name; 0 after an error, which is told. */
static uint64_t send_now(struct walk *w, struct msg_snapshot_put_back m)
{
    struct msg_snapshot_put_back_r r = {0};
    struct bytes reply = {0};
    struct err_text why;
    int status;
    m.snapshot = w->p->snapshot;
    w->made++;
    do {
        m.from = r.next;
        status = admin_ask(w->p->admin, MESSAGE_OF(snapshot_put_back, &m), MSG_snapshot_put_back_r,
                           &reply, &why);
    } while (status == 0 && (status = decode_snapshot_put_back_r(bytes_slice(&reply), &r)) == 0 &&
             r.next != 0);
    bytes_release(&reply);
    return judge(w, path_of(w), status, &why) ? r.inode : 0;
}

/* ---- one name ---- */

/* Only directories and regular files have replicas. */
static bool is_weaker(const struct wire_attr *old, const struct wire_attr *live)
{
    return (S_ISDIR(old->mode) || S_ISREG(old->mode)) &&
           layout_copies(old->layout) < layout_copies(live->layout);
}

/* Counts a difference, and prints it if that is wanted. */
static void tell(struct walk *w, const struct rec_difference *d)
{
    struct put_back *p = w->p;
    bool is_dir = S_ISDIR(d->old.inode ? d->old.mode : d->live.mode) && w->path.size > 0;
    ++*(!d->old.inode ? &p->added : !d->live.inode ? &p->removed : &p->changed);
    if (d->old.inode && d->live.inode && is_weaker(&d->old, &d->live))
        p->weakened++;
    const char *change = !d->old.inode               ? "added"
                         : !d->live.inode            ? "removed"
                         : d->what & DIFFERS_STORAGE ? "storage"
                                                     : "changed";
    if (p->lists && p->is_json)
        json_print_line(json_pack("{s:s s:o s:b}", "change", change, "path",
                                  json_of_text(path_of(w)), "is_directory", is_dir));
    else if (p->lists)
        text_print_line(stdout, "%-8s%s%s", change, path_of(w), is_dir ? "/" : "");
}

/* Restores a file. Returns its new inode, or 0 if the step was only queued, or has failed. A
 * large file needs several requests, so it is built under a temporary name, and gets its own
 * name only when it is whole. The next run removes a temporary file that was left behind. */
static uint64_t put_file(struct walk *w, uint64_t dir, const struct rec_difference *d)
{
    char part[TEXT_SIZE + 32];
    struct msg_snapshot_put_back m = {.parent = dir, .name = d->name, .source = d->old.inode};
    if (d->old.size <= (uint64_t)PUT_BACK_SLOTS * CHUNK_SIZE) {
        if (d->old.nlink > 1)
            return send_now(w, m);
        send_later(w, m);
        return 0;
    }
    (void)snprintf(part, sizeof part, ".cairn-restore-%llu", (unsigned long long)d->old.inode);
    m.name = slice_str(part);
    uint64_t inode = send_now(w, m);
    if (inode != 0)
        inode = send_now(
            w, (struct msg_snapshot_put_back){.parent = dir, .name = d->name, .same_as = inode});
    send_later(w, (struct msg_snapshot_put_back){.parent = dir, .name = m.name});
    return inode;
}

/* Handles a name that is a file in the snapshot. The first name of a file with several decides
 * its live inode. A live inode serves only one old file, so names that were linked since the
 * snapshot are separated again. When it only compares, UINT64_MAX stands for the inode that
 * would be made. */
static void meet_file(struct walk *w, uint64_t dir, const struct rec_difference *d)
{
    uint64_t twin = (uintptr_t)map_get(&w->twins, d->old.inode), inode = d->live.inode;
    bool differs = twin ? twin != inode : (d->what & DIFFERS_INODE) || map_get(&w->claimed, inode);
    if (differs)
        tell(w, d);
    w->has_parted |= differs && d->old.nlink > 1;
    if (differs && w->p->changes && twin)
        send_later(w,
                   (struct msg_snapshot_put_back){.parent = dir, .name = d->name, .same_as = twin});
    else if (differs)
        inode = w->p->changes ? put_file(w, dir, d) : UINT64_MAX;
    if (twin || inode == 0)
        return;
    if (d->old.nlink > 1)
        (void)map_put(&w->twins, d->old.inode, (void *)(uintptr_t)inode);
    if (d->old.nlink > 1 || (!differs && d->live.nlink > 1))
        (void)map_put(&w->claimed, inode, w);
}

static void put_quota(struct walk *w, uint64_t dir, const struct rec_difference *d)
{
    struct bytes reply = {0};
    struct err_text why;
    const char *path = path_of(w);
    struct slice shown =
        slice_str(path + (w->path.size > QUOTA_PATH_MAX ? w->path.size - QUOTA_PATH_MAX : 0));
    int status = admin_ask_paused(w->p->admin,
                                  MESSAGE(quota_set, .dir = dir, .bytes = d->quota_bytes,
                                          .files = d->quota_files, .path = shown),
                                  MSG_done_r, &reply, &why);
    bytes_release(&reply);
    if (judge(w, path, status, &why))
        text_print_line(stdout, "%s: %s", path,
                        d->quota_bytes || d->quota_files
                            ? "its previous quota was restored"
                            : "its quota was removed, as in the snapshot");
}

/* Creates the directory, or restores its attributes, so that its permissions are right before
 * its files come back. Returns its live inode, or 0 if there is none. */
static uint64_t begin_dir(struct walk *w, uint64_t dir, const struct rec_difference *d)
{
    uint64_t inode = S_ISDIR(d->live.mode) ? d->live.inode : 0;
    if (d->what & (DIFFERS_INODE | DIFFERS_ATTRIBUTES | DIFFERS_QUOTA))
        tell(w, d);
    if (!w->p->changes)
        return inode;
    if (inode == 0)
        inode = send_now(w, (struct msg_snapshot_put_back){
                                .parent = dir, .name = d->name, .source = d->old.inode});
    else if (d->what & DIFFERS_ATTRIBUTES)
        inode =
            send_now(w, (struct msg_snapshot_put_back){.parent = inode, .source = d->old.inode});
    if (inode != 0 && (d->what & DIFFERS_RULE) && !w->p->keeps_storage)
        text_print_line(stdout,
                        "%s: its cold rule is now as in the snapshot; see: cairn storage ls",
                        path_of(w));
    if (inode != 0 && (d->what & DIFFERS_QUOTA))
        put_quota(w, inode, d);
    return inode;
}

static void walk_directory(struct walk *w, uint64_t old, uint64_t live);

static void meet_dir(struct walk *w, uint64_t dir, const struct rec_difference *d)
{
    uint64_t inode = begin_dir(w, dir, d), made = w->made;
    if (inode == 0 && w->p->changes)
        return;
    if (!w->skips || d->old.inode != inode || map_get(&w->changed, inode))
        walk_directory(w, d->old.inode, inode);
    if (!w->p->changes || w->status != 0 || (made == w->made && !(d->what & DIFFERS_TIME)))
        return;
    /* Restore the directory's times last, because the steps inside it change them. */
    finish_steps(w);
    send_later(w, (struct msg_snapshot_put_back){.parent = inode, .source = d->old.inode});
}

static void meet_export(struct walk *w, const struct rec_difference *d)
{
    bool was_export = export_of(d->old.inode) != export_of(w->p->dir);
    if (d->old.inode == d->live.inode || d->old.inode == 0)
        return;
    if (w->p->misplaced)
        put_rec_snapshot_dir(w->p->misplaced,
                             &(struct rec_snapshot_dir){.dir = was_export ? d->old.inode : 0,
                                                        .path = bytes_slice(&w->path)});
    leave_out(w, path_of(w),
              "this is or was an export, and the snapshot does not include its files");
}

/* Handles one difference. A live directory that must go is emptied first. */
static void meet(struct walk *w, uint64_t dir, const struct rec_difference *d)
{
    bool goes = S_ISDIR(d->live.mode) && !S_ISDIR(d->old.mode);
    if (d->what & DIFFERS_EXPORT) {
        meet_export(w, d);
    } else if (S_ISDIR(d->old.mode)) {
        meet_dir(w, dir, d);
    } else if (goes && (d->what & DIFFERS_HAS_LANE)) {
        leave_out(w, path_of(w),
                  "was not removed, because it has its own snapshots; see: cairn snapshot ls");
    } else {
        if (goes) {
            walk_directory(w, 0, d->live.inode);
            finish_steps(w);
        }
        if (d->old.inode != 0)
            meet_file(w, dir, d);
        else
            tell(w, d);
        if (d->old.inode == 0 && w->p->changes)
            send_later(w, (struct msg_snapshot_put_back){.parent = dir, .name = d->name});
    }
}

/* ---- the walk ---- */

static int ask(struct put_back *p, struct msg_snapshot_diff m, struct bytes *reply,
               struct msg_snapshot_diff_r *ret, struct err_text *why)
{
    m.snapshot = p->snapshot;
    int status =
        admin_ask(p->admin, MESSAGE_OF(snapshot_diff, &m), MSG_snapshot_diff_r, reply, why);
    return status ? status : decode_snapshot_diff_r(bytes_slice(reply), ret);
}

static void add_name(struct walk *w, struct slice name)
{
    bytes_append(&w->path, "/", 1);
    bytes_append(&w->path, name.data, name.size);
}

static void walk_directory(struct walk *w, uint64_t old, uint64_t live)
{
    struct msg_snapshot_diff_r r = {.end = 0};
    struct rec_difference d;
    struct bytes reply = {0};
    struct err_text why;
    size_t size = w->path.size;
    while (!r.end && w->status == 0) {
        int status =
            ask(w->p,
                (struct msg_snapshot_diff){
                    .old = old, .live = live, .is_second = r.is_second, .cookie = r.cookie},
                &reply, &r, &why);
        if (!judge(w, path_of(w), status, &why))
            break;
        for (; w->status == 0 && rec_difference_next(&r.entries.raw, &d); w->path.size = size) {
            add_name(w, d.name);
            meet(w, live, &d);
        }
    }
    bytes_release(&reply);
}

/* Checks one name on the way to p->below; `is_last` for the final one. */
static int check_way(const struct put_back *p, const struct rec_difference *d, bool is_last)
{
    if (d->what & DIFFERS_EXPORT)
        return -ERR_CROSS_DEVICE;
    if (d->old.inode == 0)
        return p->is_undo && d->live.inode != 0 ? 0 : -ERR_NO_ENTRY;
    if (is_last)
        return p->wants_dir && !S_ISDIR(d->old.mode) ? -ERR_NOT_DIR : 0;
    return S_ISDIR(d->old.mode) && (d->live.inode == 0 || S_ISDIR(d->live.mode)) ? 0 : -ERR_NOT_DIR;
}

/* Follows p->below. With a walk, it makes the directories that are missing on the way, and then
 * meets the last name. */
static int descend(struct put_back *p, struct walk *w)
{
    struct rec_difference d = {.old.inode = p->dir, .live.inode = p->dir};
    struct msg_snapshot_diff_r r;
    struct bytes reply = {0};
    const char *rest = *p->below ? p->below : "/.";
    int status = 0;
    while (*rest && status == 0) {
        struct msg_snapshot_diff m = {.old = d.old.inode,
                                      .live = d.live.inode,
                                      .name = slice_of(rest + 1, strcspn(rest + 1, "/"))};
        rest += 1 + m.name.size;
        CHECK(m.name.size > 0); /* else the leader would list the directory */
        if ((status = ask(p, m, &reply, &r, &p->why)) != 0 ||
            !rec_difference_next(&r.entries.raw, &d))
            break;
        status = check_way(p, &d, *rest == 0);
        if (status != 0 || !w)
            continue;
        if (*p->below)
            add_name(w, m.name);
        if (!*rest)
            meet(w, m.live, &d);
        else if (d.live.inode == 0 && (d.live.inode = begin_dir(w, m.live, &d)) == 0 && p->changes)
            break;
    }
    bytes_release(&reply);
    return status;
}

int put_back_check(struct put_back *p)
{
    return descend(p, NULL);
}

/* Sets w->skips, unless the leader is too old, or a changed file may have names in directories that
 * it does not list. */
static void find_changes(struct walk *w)
{
    struct msg_snapshot_changes_r r = {.has_links = 0};
    struct bytes reply = {0}, next = {0};
    struct rec_changed one;
    struct err_text why;
    do {
        w->skips =
            admin_ask(w->p->admin,
                      MESSAGE(snapshot_changes, .from = w->p->snapshot, .next = bytes_slice(&next)),
                      MSG_snapshot_changes_r, &reply, &why) == 0 &&
            decode_snapshot_changes_r(bytes_slice(&reply), &r) == 0 && !r.has_links;
        while (w->skips && rec_changed_next(&r.changes.raw, &one))
            (void)map_put(&w->changed, one.inode, w);
        bytes_clear(&next);
        bytes_append(&next, r.next.data, w->skips ? r.next.size : 0);
    } while (next.size > 0);
    bytes_release(&reply);
    bytes_release(&next);
}

/* Prints the exports below the path, which a restore leaves alone. It asks for them, because the
 * walk does not see exports in the directories that it skips. */
static void name_exports(const struct put_back *p)
{
    struct msg_export_find_r r = {.next = 0};
    struct bytes reply = {0}, top = {0};
    struct err_text why;
    bytes_append(&top, p->dir_path, strlen(p->dir_path));
    bytes_append(&top, p->below, strlen(p->below));
    bytes_append(&top, "/", 1);
    do {
        if (admin_ask(p->admin, MESSAGE(export_find, .dir = p->dir, .from = r.next),
                      MSG_export_find_r, &reply, &why) != 0 ||
            decode_export_find_r(bytes_slice(&reply), &r) != 0)
            break;
        if (r.path.size > 0 &&
            (r.path.data[0] != '/' ||
             (r.path.size > top.size && memcmp(r.path.data, top.data, top.size) == 0)))
            text_print_line(stderr,
                            "cairn: the export %.*s was not changed, because the snapshot does not "
                            "include exports",
                            (int)r.path.size, (const char *)r.path.data);
    } while (r.next != 0);
    bytes_release(&reply);
    bytes_release(&top);
}

/* The walk takes over 1 KiB of stack for each level, and write-behind can make 12,288 levels. */
static void make_stack_deep(void)
{
    enum { STACK_BYTES = 32 << 20 };
    struct rlimit limit;
    if (getrlimit(RLIMIT_STACK, &limit) != 0 || limit.rlim_cur >= STACK_BYTES)
        return;
    limit.rlim_cur = limit.rlim_max < STACK_BYTES ? limit.rlim_max : STACK_BYTES;
    (void)setrlimit(RLIMIT_STACK, &limit);
}

int put_back_run(struct put_back *p)
{
    make_stack_deep();
    struct walk *w = xcalloc(1, sizeof *w);
    w->p = p;
    map_init(&w->twins, p->snapshot);
    map_init(&w->claimed, p->snapshot);
    bytes_append(&w->path, p->dir_path, strlen(p->dir_path));
    map_init(&w->changed, p->snapshot);
    find_changes(w);
    int status = descend(p, w);
    finish_steps(w);
    if (status == 0 && w->skips && w->has_parted && p->changes) { /* its other names must follow */
        w->skips = false;
        w->path.size = strlen(p->dir_path);
        status = descend(p, w);
        finish_steps(w);
    }
    status = w->status ? w->status : status;
    if (status == 0 && !p->minds_no_exports)
        name_exports(p);
    map_release(&w->twins);
    map_release(&w->claimed);
    map_release(&w->changed);
    bytes_release(&w->path);
    free(w);
    return status;
}
