/* The oracle: a plain tree, and what each call does to it. */
#include "tests/sim/behind_sim.h"

#include <stdio.h>
#include <sys/stat.h>

enum { ROOT = 1 };

void tree_begin(struct tree *t)
{
    *t = (struct tree){.nodes = {[ROOT] = {.is_there = true, .mode = S_IFDIR | 0755}}};
    for (unsigned i = 0; i < MOUNTS; i++) {
        t->nodes[ROOT].child[i] = (uint16_t)(ROOT + 1 + i);
        t->nodes[ROOT + 1 + i] = (struct node){.is_there = true, .mode = S_IFDIR | 0755};
    }
}

/* 0 = it is not there. The last `above` names are left out. */
static unsigned find(const struct tree *t, const struct path *path, unsigned above)
{
    unsigned at = ROOT;
    for (unsigned i = 0; at != 0 && i + above < path->depth; i++)
        at = S_ISDIR(t->nodes[at].mode) ? t->nodes[at].child[path->names[i]] : 0;
    return at;
}

static bool is_empty(const struct node *dir)
{
    for (unsigned i = 0; i < NAMES; i++)
        if (dir->child[i] != 0)
            return false;
    return true;
}

static bool make(struct tree *t, struct node *dir, unsigned name, uint32_t mode, uint32_t gid,
                 uint64_t size)
{
    unsigned at = ROOT;
    if (!S_ISDIR(dir->mode) || dir->child[name] != 0)
        return false;
    while (t->nodes[at].is_there)
        CHECK(++at < NODES);
    if (dir->mode & S_ISGID) {
        gid = dir->gid;
        mode |= S_ISDIR(mode) ? S_ISGID : 0;
    }
    t->nodes[at] =
        (struct node){.is_there = true, .mode = mode, .gid = gid, .size = size, .certain = size};
    dir->child[name] = (uint16_t)at;
    return true;
}

static bool take_away(struct tree *t, struct node *dir, unsigned name, bool is_dir)
{
    struct node *n = &t->nodes[dir->child[name]];
    if (!n->is_there || (S_ISDIR(n->mode) != 0) != is_dir || !is_empty(n))
        return false;
    *n = (struct node){.is_there = false};
    dir->child[name] = 0;
    return true;
}

/* Of files. */
static bool move(struct tree *t, const struct task *task, struct node *dir)
{
    struct node *to = &t->nodes[find(t, &task->to, 1)];
    unsigned name = task->path.names[task->path.depth - 1];
    unsigned new_name = task->to.names[task->to.depth - 1];
    unsigned at = dir->child[name];
    if (at == 0 || !S_ISREG(t->nodes[at].mode) || !S_ISDIR(to->mode))
        return false;
    unsigned old = to->child[new_name];
    if (old == at)
        return true;
    if (old != 0 && !take_away(t, to, new_name, false))
        return false;
    to->child[new_name] = (uint16_t)at;
    dir->child[name] = 0;
    return true;
}

uint64_t list_entry(unsigned name, uint32_t mode)
{
    return (uint64_t)mode << 16 * name;
}

static uint64_t list(const struct tree *t, const struct node *dir)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < NAMES; i++)
        if (dir->child[i] != 0)
            sum += list_entry(i, t->nodes[dir->child[i]].mode);
    return sum;
}

static void change(struct node *n, const struct task *task)
{
    uint32_t kept = n->mode & (task->way == BY_ACL ? S_IFMT | S_ISGID : S_IFMT);
    if (task->way == OF_GROUP)
        n->gid = task->gid;
    else
        n->mode =
            kept | task->mode | (task->way == BY_MODE_WITH_SGID && S_ISDIR(kept) ? S_ISGID : 0);
}

struct result tree_run(struct tree *t, const struct task *task)
{
    unsigned name = task->path.names[task->path.depth - 1];
    struct node *dir = &t->nodes[find(t, &task->path, 1)], *n = &t->nodes[dir->child[name]];
    bool is_good = n->is_there;
    struct result r = {.is_good = true};
    if (!dir->is_there || !S_ISDIR(dir->mode))
        return (struct result){.is_good = task->action == SYNC};
    switch (task->action) {
    case STAT:
        return (struct result){.is_good = is_good,
                               .certain = n->certain,
                               .mode = n->mode,
                               .gid = n->gid,
                               .size = n->size};
    case LIST:
        return (struct result){.is_good = true, .list = list(t, dir)};
    case MKDIR:
        r.is_good = make(t, dir, name, S_IFDIR | task->mode, task->gid, 0);
        break;
    case MAKE:
        r.is_good = make(t, dir, name, S_IFREG | task->mode, task->gid, task->size);
        break;
    case WRITE:
        r.is_good = is_good && S_ISREG(n->mode);
        if (r.is_good && task->size == 0)
            n->size = n->certain = 0;
        n->was = n->certain;
        if (r.is_good && task->size > n->size)
            n->size = task->size;
        if (r.is_good && task->size > n->certain)
            n->certain = task->size;
        break;
    case CHMOD:
        if (is_good)
            change(n, task);
        r.is_good = is_good;
        break;
    case UNLINK:
    case RMDIR:
        r.is_good = take_away(t, dir, name, task->action == RMDIR);
        break;
    case RENAME:
        r.is_good = move(t, task, dir);
        break;
    case SYNC:
    case TEMPORARY: /* noted as two others */
    case ACTIONS:
        break;
    }
    return r;
}

void tree_doubt(struct tree *t, const struct task *task)
{
    struct node *n = &t->nodes[find(t, &task->path, 0)];
    if (task->action == MAKE && n->is_there)
        n->certain = 0;
    if (task->action == WRITE && n->is_there)
        n->certain = n->was;
}

static bool is_same(struct tree *t, unsigned at, uint64_t inode)
{
    for (unsigned i = 0; i < NAMES; i++) {
        struct wire_attr attr;
        struct node *n = &t->nodes[t->nodes[at].child[i]];
        bool is_there = leader_finds(inode, (char)('a' + i), &attr);
        if (is_there != n->is_there)
            return false;
        if (!is_there)
            continue;
        if (attr.mode != n->mode || attr.gid != n->gid)
            return false;
        if (S_ISREG(n->mode) && (attr.size < n->certain || attr.size > n->size)) {
            trace("inode %lx has %lu bytes, not %lu to %lu", (unsigned long)attr.inode,
                  (unsigned long)attr.size, (unsigned long)n->certain, (unsigned long)n->size);
            return false;
        }
        if (S_ISREG(n->mode) && attr.size != 0 && net_lacks(attr.inode))
            fail("a chunk of inode %lx is dead", (unsigned long)attr.inode);
        if (S_ISREG(n->mode))
            n->size = n->certain = attr.size;
        else if (!is_same(t, t->nodes[at].child[i], attr.inode))
            return false;
    }
    return true;
}

bool tree_is_there(struct tree *t)
{
    return is_same(t, ROOT, ROOT_INODE);
}

static void print_path(const struct path *path, char ret_text[2 * DEPTH + 1])
{
    unsigned at = 0;
    for (unsigned i = 0; i < path->depth; i++) {
        ret_text[at++] = '/';
        ret_text[at++] = (char)('a' + path->names[i]);
    }
    ret_text[at] = '\0';
}

void task_print(unsigned mount, const struct task *task, const struct result *result)
{
    static const char *const names[ACTIONS] = {"stat",  "list",   "sync",     "mkdir",
                                               "make",  "write",  "chmod",    "unlink",
                                               "rmdir", "rename", "temporary"};
    char path[2 * DEPTH + 1], to[2 * DEPTH + 1];
    print_path(&task->path, path);
    print_path(&task->to, to);
    trace("mount %u: %s %s %s %o %lu: %s %o %lu %lx", mount, names[task->action], path, to,
          task->mode, (unsigned long)task->size, result->is_good ? "good" : "refused", result->mode,
          (unsigned long)result->size, (unsigned long)result->list);
}
