/* trees: a program builds a tree in a new directory, so its mount answers before the leader knows.
 * It may go on after another mount has listed the tree, and so takes it again.
 * Another mount must see the tree as it was built. If the session is lost, only the last changes
 * may be missing, and none from before a sync. The close of a file has its place among them. */
#include "config.h"
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/base/checksum.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/writing.h"

enum { NODES_MAX = 16, CHANGES_MAX = 40, TOP = 0 };

struct node {
    bool exists, is_directory;
    unsigned parent;
    char name[NAME_SIZE];
    uint32_t tag, mode;
    uint64_t inode;
};

struct filled {
    struct content *content;
    unsigned closed; /* changes that were begun before its close; UINT_MAX without one */
};

struct tree {
    struct node nodes[NODES_MAX];
    struct filled filled[CHANGES_MAX]; /* each file that has got contents */
    unsigned filled_count;
    /* Of the tree before each change, and after the last. */
    uint64_t digests[CHANGES_MAX + 2];
    unsigned count, synced; /* changes that were begun; of them, those before the last sync */
    bool has_failed;
    struct machine *client;
    uint64_t begun_us;
    struct tree *older; /* those that were left for the end */
};

/* A tree's digest is the sum of these. */
static uint64_t digest_of(uint32_t parent_tag, struct slice name, uint32_t tag, uint32_t mode)
{
    uint32_t words[] = {parent_tag, checksum_crc32(0, name.data, name.size), tag, mode};
    uint64_t low = checksum_crc32(0, words, sizeof words);
    return low * low * 0x9e3779b97f4a7c15u + low;
}

static void record(struct tree *t)
{
    uint64_t digest = 0;
    for (const struct node *n = t->nodes; n < t->nodes + NODES_MAX; n++)
        if (n->exists)
            digest += digest_of(n == t->nodes ? 0 : t->nodes[n->parent].tag, slice_str(n->name),
                                n->tag, n->mode);
    t->digests[++t->count] = digest;
}

/* ---- building ---- */

static unsigned any_directory(const struct tree *t)
{
    unsigned i = (unsigned)world_below(NODES_MAX);
    return t->nodes[i].exists && t->nodes[i].is_directory ? i : any_directory(t);
}

static bool has_entries(const struct tree *t, unsigned dir)
{
    for (unsigned i = TOP + 1; i < NODES_MAX; i++)
        if (t->nodes[i].exists && t->nodes[i].parent == dir)
            return true;
    return false;
}

static void give_name(struct node *n, unsigned parent)
{
    static unsigned last_number;
    n->parent = parent;
    (void)snprintf(n->name, sizeof n->name, "t%u", ++last_number);
}

/* As tar does: the close returns before the data is written. */
static bool fill(struct step *step, struct tree *t, struct content *c, const struct call *create)
{
    struct writer w = {.step = *step, .handle = create->handle};
    w.step.content = c;
    c->inode = create->attr.inode;
    bool is_closed = writer_overwrite(&w) && writer_flush(&w);
    step_release(step, w.handle);
    t->filled[t->filled_count++] = (struct filled){c, is_closed ? t->count : UINT_MAX};
    return is_closed;
}

static bool make(struct step *step, struct tree *t, struct node *n, uint64_t dir, unsigned parent)
{
    struct content *c = content_create();
    *n = (struct node){.exists = true, .tag = c->tag};
    n->is_directory = n == t->nodes || world_one_in(3);
    n->mode = n->is_directory ? S_IFDIR | 0755 : S_IFREG | 0644;
    give_name(n, parent);
    record(t);
    struct call *call = CALL(mkdir, .inode = dir, .name = n->name, .tag = n->tag,
                             .flags = OPEN_READ | OPEN_WRITE | OPEN_EXCLUSIVE);
    if (!n->is_directory)
        call->kind = world_one_in(4) ? CALL_mknod : CALL_create;
    bool is_made = step_call(step, call);
    n->inode = call->attr.inode;
    return is_made && (call->kind != CALL_create || fill(step, t, c, call));
}

/* To a new name, or over another file. */
static void move(struct tree *t, struct node *n, unsigned parent)
{
    struct node *victim = &t->nodes[world_below(NODES_MAX)];
    if (victim == n || !victim->exists || victim->is_directory)
        return give_name(n, parent);
    victim->exists = false;
    n->parent = victim->parent;
    memcpy(n->name, victim->name, sizeof n->name);
}

/* The mount must show its own change at once. `now` has the name that `old` had; or is NULL. */
static void look(struct step *step, const struct tree *t, const struct node *old,
                 const struct node *now)
{
    struct call *lookup = CALL(lookup, .inode = t->nodes[old->parent].inode, .name = old->name);
    if (mount_call(step->client, lookup) != 0 && (now || lookup->status != -ERR_NO_ENTRY))
        step_judge(step, lookup);
    else if (now ? lookup->attr.gid != now->tag || lookup->attr.mode != now->mode
                 : lookup->status == 0)
        excuse(mount_has_lost_since(t->client, t->begun_us) ? EXCUSE_lost_with_session : NO_DOUBT,
               "%s does not show its own change of %s", t->client->host->name, old->name);
}

static bool change(struct step *step, struct tree *t)
{
    unsigned i = (unsigned)world_between(TOP + 1, NODES_MAX - 1), parent = any_directory(t);
    struct node *n = &t->nodes[i], old = *n;
    struct call call = {.inode = t->nodes[n->parent].inode, .name = old.name};
    if (!n->exists)
        return make(step, t, n, t->nodes[parent].inode, parent);
    if (world_one_in(3) && !has_entries(t, i)) {
        n->exists = false;
        call.kind = n->is_directory ? CALL_rmdir : CALL_unlink;
    } else if (world_one_in(2) && !n->is_directory) {
        move(t, n, parent);
        call.kind = CALL_rename;
        call.other = t->nodes[n->parent].inode;
        call.other_name = n->name;
    } else {
        n->mode = (n->mode & S_IFMT) | 0700 | (uint32_t)world_below(0100);
        call = *CALL(setattr, .inode = n->inode,
                     .set = {.valid = SETATTR_MODE, .mode = n->mode & 0777});
    }
    record(t);
    if (!step_call(step, &call))
        return false;
    if (world_one_in(2))
        look(step, t, &old, call.kind == CALL_setattr ? n : NULL);
    return true;
}

static void ignore_entry(void *arg, const struct client_dirent *entry)
{
    (void)arg, (void)entry;
}

/* The other mount keeps its leases, unless the builder's takes recall them. */
static void age(const struct tree *t)
{
    struct machine *other = site.clients[t->client == site.clients[0]];
    for (const struct node *n = t->nodes; n < t->nodes + NODES_MAX; n++)
        if (n->exists && n->is_directory)
            (void)mount_call(other, CALL(list, .inode = n->inode, .each = ignore_entry));
    (void)workload_nap(11 * SECOND);
}

static void build(struct tree *t, const struct shelf *shelf)
{
    struct step step = step_begin();
    t->client = step.client;
    t->begun_us = step.begun_us;
    t->has_failed = !make(&step, t, &t->nodes[TOP], shelf->inode, TOP);
    for (uint64_t wanted = world_between(1, CHANGES_MAX);
         !t->has_failed && t->count < wanted && !mount_has_lost_since(t->client, t->begun_us);) {
        t->has_failed = !change(&step, t);
        if (!t->has_failed && world_one_in(15) &&
            mount_call(t->client, CALL(sync, .inode = shelf->inode)) == 0 &&
            !mount_has_lost_since(t->client, t->begun_us))
            t->synced = t->count;
        if (world_one_in(8))
            (void)workload_nap(world_below(SECOND));
        else if (world_one_in(15))
            age(t);
    }
}

/* ---- checking ---- */

struct walk {
    struct node found[2 * NODES_MAX];
    unsigned count, parent;
};

static void note_entry(void *arg, const struct client_dirent *entry)
{
    struct walk *w = arg;
    if (w->count == 2 * NODES_MAX)
        world_fail("a tree has too many entries");
    struct node *n = &w->found[w->count++];
    *n = (struct node){.parent = w->parent,
                       .tag = entry->attr.gid,
                       .mode = entry->attr.mode,
                       .inode = entry->attr.inode};
    (void)snprintf(n->name, sizeof n->name, "%.*s", (int)entry->name.size, entry->name.data);
}

static bool walk_tree(struct step *step, const struct shelf *shelf, const char *name,
                      struct walk *w)
{
    struct call *lookup = CALL(lookup, .inode = shelf->inode, .name = name);
    if (mount_call(step->client, lookup) == -ERR_NO_ENTRY)
        return true;
    if (lookup->status != 0) {
        step_judge(step, lookup);
        return false;
    }
    note_entry(w, &(struct client_dirent){.name = slice_str(name), .attr = lookup->attr});
    for (; w->parent < w->count; w->parent++)
        if (S_ISDIR(w->found[w->parent].mode) &&
            !step_list(step, w->found[w->parent].inode, note_entry, w))
            return false;
    return true;
}

/* Returns how many changes are surely there. Several states of a tree may be equal. */
static unsigned judge(const struct tree *t, const struct walk *w)
{
    uint64_t digest = 0;
    for (unsigned i = 0; i < w->count; i++) {
        const struct node *n = &w->found[i];
        digest +=
            digest_of(i == TOP ? 0 : w->found[n->parent].tag, slice_str(n->name), n->tag, n->mode);
    }
    bool has_lost = mount_has_lost_since(t->client, t->begun_us);
    unsigned kept = t->count, least = has_lost ? t->synced : t->count - t->has_failed;
    while (kept > least && t->digests[kept] != digest)
        kept--;
    if (t->digests[kept] != digest)
        world_fail("the tree %s is not what %u to %u of its changes make", t->nodes[TOP].name,
                   least, t->count);
    if (kept < t->count)
        excuse(has_lost ? EXCUSE_lost_with_session : EXCUSE_failed_change,
               "the tree %s has %u of %u changes", t->nodes[TOP].name, kept, t->count);
    count(EVENT_tree_checked);
    while (t->digests[least] != digest)
        least++;
    return least;
}

#define CLOSE_HOLDS_US (20 * SECOND) /* then later changes go ahead of a close's commit */

/* A close is committed if a later change is there. The last change shows nothing: it may belong to
 * the next session. */
static bool read_filled(struct step *step, const struct tree *t, const struct walk *w,
                        const struct node *n, unsigned kept)
{
    const struct filled *f = t->filled;
    while (f < t->filled + t->filled_count && f->content->tag != n->tag)
        f++;
    if (f == t->filled + t->filled_count)
        return true;
    struct deed *write = &f->content->changes[0].deed;
    bool may_be_under_way = world_now_us() >= write->ended_us + CLOSE_HOLDS_US &&
                            !mount_has_lost_since(t->client, write->begun_us);
    if (f->closed < kept && f->closed < t->count - 1 && !may_be_under_way &&
        !mount_has_lost_since(t->client, write->ended_us + CLOSE_HOLDS_US))
        write->committed_us = write->ended_us;
    struct naming certain = {.content = f->content};
    struct file file = {.naming = &certain};
    memcpy(file.name, n->name, sizeof file.name);
    return read_file(step, w->found[n->parent].inode, &file, NULL);
}

/* Returns whether all contents were read. */
static bool check_tree(struct step *step, const struct tree *t, const struct walk *w)
{
    unsigned kept = judge(t, w);
    for (unsigned i = 0; i < w->count; i++)
        if (!read_filled(step, t, w, &w->found[i], kept))
            return false;
    return true;
}

static bool remove_tree(struct step *step, const struct shelf *shelf, const struct walk *w)
{
    for (unsigned i = w->count; i-- > 0;) {
        const struct node *n = &w->found[i];
        if (!step_call(step,
                       &(struct call){.kind = S_ISDIR(n->mode) ? CALL_rmdir : CALL_unlink,
                                      .inode = i == TOP ? shelf->inode : w->found[n->parent].inode,
                                      .name = n->name,
                                      .tag = w->found[TOP].tag}))
            return false;
    }
    return true;
}

/* A tree with a failed change may still change, so only the end judges it. */
static void step_trees(struct shelf *shelf)
{
    struct tree *t = xcalloc(1, sizeof *t);
    struct walk w = {.count = 0};
    build(t, shelf);
    struct step step = step_begin();
    step.begun_us = t->begun_us;
    if (t->has_failed || mount_has_lost_since(t->client, t->begun_us) ||
        !walk_tree(&step, shelf, t->nodes[TOP].name, &w) ||
        mount_has_lost_since(t->client, t->begun_us) || !check_tree(&step, t, &w)) {
        t->older = shelf->state;
        shelf->state = t;
        return;
    }
    (void)remove_tree(&step, shelf, &w);
    free(t);
}

static void verify_trees(struct shelf *shelf)
{
    for (const struct tree *t = shelf->state; t; t = t->older) {
        struct step step = step_begin();
        struct walk w = {.count = 0};
        CHECK(walk_tree(&step, shelf, t->nodes[TOP].name, &w) && check_tree(&step, t, &w));
    }
}

const struct workload workload_trees = {"trees", 1, 10 * SECOND, step_trees, verify_trees};
