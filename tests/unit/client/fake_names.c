/* The namespace of the fake metaserver: what each request does to it and is answered. */
#include "tests/unit/client/fake_meta_private.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/check.h"

int64_t fake_time_ns(const struct fake_meta *m)
{
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec + m->ahead_ns;
}

/* ---- the namespace ---- */

static struct fake_name *find_name(struct fake_meta *m, uint64_t parent, struct slice name)
{
    for (unsigned i = 0; i < FAKE_NAMES; i++)
        if (m->names[i].inode != 0 && m->names[i].parent == parent &&
            slice_equal(slice_str(m->names[i].name), name))
            return &m->names[i];
    return NULL;
}

/* 0 = it is not there. */
static uint64_t find_inode(struct fake_meta *m, uint64_t parent, struct slice name)
{
    const struct fake_name *n = find_name(m, parent, name);
    for (unsigned i = 0; i < FAKE_NAMES && slice_equal(name, slice_str("..")); i++)
        if (m->names[i].inode == parent)
            return m->names[i].parent;
    return slice_equal(name, slice_str(".")) ? parent : n ? n->inode : 0;
}

static void add_name(struct fake_meta *m, uint64_t parent, struct slice name, uint64_t inode)
{
    for (unsigned i = 0; i < FAKE_NAMES; i++)
        if (m->names[i].inode == 0) {
            m->names[i] = (struct fake_name){.parent = parent, .inode = inode};
            memcpy(m->names[i].name, name.data, name.size);
            return;
        }
    abort();
}

static struct fake_inode *inode_of(struct fake_meta *m, uint64_t inode)
{
    return inode > 0 && inode < FAKE_INODES && m->inodes[inode].attr.inode == inode
               ? &m->inodes[inode]
               : NULL;
}

static void changed(struct fake_meta *m, struct fake_inode *i, bool data)
{
    CHECK(i != NULL);
    m->index++;
    i->attr.version = m->index;
    i->attr.ctime_ns = fake_time_ns(m);
    if (data) {
        i->attr.data_version = m->index;
        i->attr.mtime_ns = i->attr.ctime_ns;
    }
}

struct fake_inode *fake_inode_make(struct fake_meta *m, uint32_t mode, uint32_t uid, uint32_t gid)
{
    uint64_t number = m->wanted_number != 0 ? m->wanted_number : ++m->inode_count;
    CHECK(number < FAKE_INODES && m->inodes[number].attr.inode == 0);
    struct fake_inode *i = &m->inodes[number];
    m->wanted_number = 0;
    *i = (struct fake_inode){.attr = {.inode = number,
                                      .mode = mode,
                                      .nlink = S_ISDIR(mode) ? 2 : 1,
                                      .uid = uid,
                                      .gid = gid,
                                      .chunk_generation = 1,
                                      .layout = 1,
                                      .quota = m->quota}};
    changed(m, i, true);
    i->attr.atime_ns = i->attr.mtime_ns;
    return i;
}

uint64_t fake_meta_make(struct fake_meta *m, uint64_t parent, const char *name, uint32_t mode)
{
    struct fake_inode *i = fake_inode_make(m, mode, 0, 0);
    add_name(m, parent, slice_str(name), i->attr.inode);
    return i->attr.inode;
}

void fake_meta_touch(struct fake_meta *m, uint64_t inode, uint64_t size)
{
    struct fake_inode *i = inode_of(m, inode);
    CHECK(i != NULL);
    i->attr.size = size;
    changed(m, i, true);
    fake_meta_recall(m, inode);
}

uint64_t fake_meta_find(struct fake_meta *m, uint64_t parent, const char *name)
{
    const struct fake_name *n = find_name(m, parent, slice_str(name));
    return n ? n->inode : 0;
}

/* ---- answers ---- */

static void answer_entry(struct fake_reply *a, const struct fake_inode *i)
{
    a->code = MSG_meta_entry_r;
    CHECK(i != NULL);
    encode_meta_entry_r(&a->body,
                        &(struct msg_meta_entry_r){.attr = i->attr, .index = i->attr.version});
}

static void answer_open(struct fake_meta *m, struct fake_reply *a, struct fake_inode *i,
                        bool created)
{
    struct rec_chunk_slot slots[1024];
    unsigned count = i->chunk_count;
    if (m->chunks_first_max != 0 && count > m->chunks_first_max)
        count = m->chunks_first_max;
    for (unsigned n = 0; n < count; n++)
        slots[n] = (struct rec_chunk_slot){.index = n, .generation = 1};
    i->opens++;
    a->code = MSG_meta_open_r;
    encode_meta_open_r(&a->body,
                       &(struct msg_meta_open_r){.attr = i->attr,
                                                 .created = created,
                                                 .chunk_total = i->chunk_count,
                                                 .chunks = {.count = count, .items = slots},
                                                 .index = m->index});
}

static void do_made(struct fake_meta *m, struct fake_reply *a, const struct wire_caller *who,
                    uint64_t parent, struct slice name, uint32_t mode)
{
    if (find_name(m, parent, name)) {
        a->status = -ERR_EXISTS;
        return;
    }
    struct fake_inode *i = fake_inode_make(m, mode, who->uid, who->gid);
    add_name(m, parent, name, i->attr.inode);
    answer_entry(a, i);
}

static void do_gone(struct fake_meta *m, struct fake_reply *a, uint64_t parent, struct slice name)
{
    struct fake_name *n = find_name(m, parent, name);
    if (!n) {
        a->status = -ERR_NO_ENTRY;
        return;
    }
    struct fake_inode *i = inode_of(m, n->inode);
    n->inode = 0;
    CHECK(i != NULL);
    i->attr.nlink = S_ISDIR(i->attr.mode) ? 0 : i->attr.nlink - 1;
    changed(m, i, false);
    answer_entry(a, i);
}

static void do_rename(struct fake_meta *m, struct fake_reply *a, const struct msg_meta_rename *r)
{
    struct fake_name *from = find_name(m, r->parent, r->name);
    struct fake_name *to = find_name(m, r->new_parent, r->new_name);
    struct msg_meta_rename_r out = {.index = m->index};
    if (!from) {
        a->status = -ERR_NO_ENTRY;
        return;
    }
    struct fake_inode *moved = inode_of(m, from->inode);
    CHECK(moved != NULL);
    if (to && to->inode == from->inode) { /* two links of one file: nothing changes */
        out.moved = moved->attr;
        a->code = MSG_meta_rename_r;
        encode_meta_rename_r(&a->body, &out);
        return;
    }
    from->inode = 0;
    changed(m, moved, false);
    if (to) {
        struct fake_inode *old = inode_of(m, to->inode);
        CHECK(old != NULL);
        old->attr.nlink--;
        changed(m, old, false);
        out.replaced = old->attr;
        to->inode = 0;
    }
    add_name(m, r->new_parent, r->new_name, moved->attr.inode);
    out.moved = moved->attr;
    a->code = MSG_meta_rename_r;
    encode_meta_rename_r(&a->body, &out);
}

static void do_setattr(struct fake_meta *m, struct fake_reply *a, const struct msg_meta_setattr *r)
{
    struct fake_inode *i = inode_of(m, r->inode);
    m->setattr_groups = r->caller.groups.size / 4;
    if (!i) {
        a->status = -ERR_STALE_HANDLE;
        return;
    }
    if (r->valid & SETATTR_MODE)
        i->attr.mode = (i->attr.mode & S_IFMT) | r->mode;
    if (r->valid & SETATTR_UID)
        i->attr.uid = r->uid;
    if (r->valid & SETATTR_GID)
        i->attr.gid = r->gid;
    changed(m, i, (r->valid & SETATTR_SIZE) != 0);
    if (r->valid & SETATTR_SIZE)
        i->attr.size = r->size;
    if ((r->valid & SETATTR_SIZE) && r->size == 0)
        i->chunk_count = 0;
    if (r->valid & SETATTR_MTIME)
        i->attr.mtime_ns = r->mtime_ns;
    if (r->valid & SETATTR_ATIME)
        i->attr.atime_ns = r->atime_ns;
    answer_entry(a, i);
}

static void do_set_xattr(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    DECODE(meta_set_xattr, req);
    struct fake_inode *i = inode_of(m, r.inode);
    CHECK(i != NULL && r.name.size < sizeof i->xattr && r.value.size < sizeof i->xattr_value);
    if ((r.flags & XATTR_REMOVE) && !i->attr.extras) {
        a->status = -ERR_NO_DATA;
        return;
    }
    memset(i->xattr, 0, sizeof i->xattr);
    memset(i->xattr_value, 0, sizeof i->xattr_value);
    memcpy(i->xattr, r.name.data, r.name.size);
    if (r.value.size != 0)
        memcpy(i->xattr_value, r.value.data, r.value.size);
    i->attr.extras = r.flags & XATTR_REMOVE ? 0 : ATTR_HAS_XATTRS;
    changed(m, i, false);
    answer_entry(a, i);
}

static void do_xattrs(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    DECODE(meta_xattrs, req);
    const struct fake_inode *i = inode_of(m, r.inode);
    CHECK(i != NULL);
    struct rec_xattr x = {.name = slice_str(i->xattr), .value = slice_str(i->xattr_value)};
    a->code = MSG_meta_xattrs_r;
    encode_meta_xattrs_r(&a->body, &(struct msg_meta_xattrs_r){
                                       .xattrs = {.count = i->attr.extras ? 1 : 0, .items = &x}});
}

static void do_commit(struct fake_meta *m, struct fake_reply *a, const struct msg_meta_commit *r)
{
    struct fake_inode *i = inode_of(m, r->inode);
    if (!i) {
        a->status = -ERR_STALE_HANDLE;
        return;
    }
    changed(m, i, true);
    if (r->size_min > i->attr.size)
        i->attr.size = r->size_min;
    if (r->mtime_ns != INT64_MIN)
        i->attr.mtime_ns = r->mtime_ns;
    i->chunk_count += r->added.count;
    answer_entry(a, i);
}

static void do_readdir(struct fake_meta *m, struct fake_reply *a, const struct msg_meta_readdir *r)
{
    struct rec_dirent entries[512];
    unsigned count = 0, at = (unsigned)r->cookie;
    size_t bytes = 0;
    for (; at < FAKE_NAMES && count < 512 && bytes < r->bytes_max; at++)
        if (m->names[at].inode != 0 && m->names[at].parent == r->inode) {
            entries[count++] = (struct rec_dirent){
                .cookie = at + 1,
                .name = slice_str(m->names[at].name),
                .attr = m->inodes[m->names[at].inode].attr,
            };
            bytes += 100 + strlen(m->names[at].name);
        }
    a->code = MSG_meta_readdir_r;
    encode_meta_readdir_r(
        &a->body, &(struct msg_meta_readdir_r){.entries = {.count = count, .items = entries},
                                               .end = at == FAKE_NAMES});
}

static void do_chunks(struct fake_meta *m, struct fake_reply *a, const struct msg_meta_chunks *r)
{
    struct rec_chunk_slot slots[64];
    const struct fake_inode *i = inode_of(m, r->inode);
    unsigned count = 0;
    uint32_t n = r->first_index;
    for (; i && n < i->chunk_count && count < 64; n++)
        slots[count++] = (struct rec_chunk_slot){.index = n, .generation = 1};
    a->code = MSG_meta_chunks_r;
    encode_meta_chunks_r(&a->body,
                         &(struct msg_meta_chunks_r){.chunks = {.count = count, .items = slots},
                                                     .end = !i || n >= i->chunk_count,
                                                     .layout = 1});
}

/* ---- requests ---- */

static void do_create(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    DECODE(meta_create, req);
    struct fake_name *n = find_name(m, r.parent, r.name);
    if (n && (r.flags & OPEN_EXCLUSIVE)) {
        a->status = -ERR_EXISTS;
        return;
    }
    m->wanted_number = n ? 0 : r.number;
    struct fake_inode *i = n ? inode_of(m, n->inode)
                             : fake_inode_make(m, S_IFREG | r.mode, r.caller.uid, r.caller.gid);
    CHECK(i != NULL);
    if (r.flags & OPEN_NAMELESS)
        i->attr.nlink = 0;
    else if (!n)
        add_name(m, r.parent, r.name, i->attr.inode);
    answer_open(m, a, i, !n);
}

static void do_open(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    DECODE(meta_open, req);
    struct fake_inode *i = inode_of(m, r.inode);
    if (!i) {
        a->status = -ERR_STALE_HANDLE;
        return;
    }
    answer_open(m, a, i, false);
}

static void do_names(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    switch (req->code) {
    case MSG_meta_mkdir: {
        DECODE(meta_mkdir, req);
        m->wanted_number = r.number;
        do_made(m, a, &r.caller, r.parent, r.name, S_IFDIR | r.mode);
        return;
    }
    case MSG_meta_mknod: {
        DECODE(meta_mknod, req);
        do_made(m, a, &r.caller, r.parent, r.name, r.mode);
        return;
    }
    case MSG_meta_symlink: {
        DECODE(meta_symlink, req);
        uint64_t number = r.number != 0 ? r.number : m->inode_count + 1;
        m->wanted_number = r.number;
        do_made(m, a, &r.caller, r.parent, r.name, S_IFLNK | 0777);
        if (a->status != 0)
            return;
        memcpy(m->inodes[number].target, r.link_target.data, r.link_target.size);
        m->inodes[number].attr.size = r.link_target.size; /* Linux 5.10 cuts the target there */
        a->body.size = 0;
        answer_entry(a, &m->inodes[number]);
        return;
    }
    case MSG_meta_link: {
        DECODE(meta_link, req);
        struct fake_inode *i = inode_of(m, r.inode);
        CHECK(i != NULL);
        i->attr.nlink++;
        changed(m, i, false);
        add_name(m, r.parent, r.name, r.inode);
        answer_entry(a, i);
        return;
    }
    case MSG_meta_unlink: {
        DECODE(meta_unlink, req);
        m->closed_unlinks += r.closed != 0;
        do_gone(m, a, r.parent, r.name);
        return;
    }
    case MSG_meta_rmdir: {
        DECODE(meta_rmdir, req);
        do_gone(m, a, r.parent, r.name);
        return;
    }
    case MSG_meta_rename: {
        DECODE(meta_rename, req);
        do_rename(m, a, &r);
        return;
    }
    default:
        a->status = -ERR_NOT_SUPPORTED;
    }
}

static void do_read(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    switch (req->code) {
    case MSG_meta_lookup: {
        DECODE(meta_lookup, req);
        uint64_t inode = find_inode(m, r.parent, r.name);
        a->status = inode != 0 ? 0 : -ERR_NO_ENTRY;
        if (inode != 0)
            answer_entry(a, inode_of(m, inode));
        return;
    }
    case MSG_meta_getattr: {
        DECODE(meta_getattr, req);
        const struct fake_inode *i = inode_of(m, r.inode);
        a->status = i ? 0 : -ERR_STALE_HANDLE;
        if (i)
            answer_entry(a, i);
        return;
    }
    case MSG_meta_readlink: {
        DECODE(meta_readlink, req);
        a->code = MSG_meta_readlink_r;
        encode_meta_readlink_r(&a->body, &(struct msg_meta_readlink_r){
                                             .link_target = slice_str(m->inodes[r.inode].target)});
        return;
    }
    case MSG_meta_readdir: {
        DECODE(meta_readdir, req);
        do_readdir(m, a, &r);
        return;
    }
    default: {
        DECODE(meta_chunks, req);
        do_chunks(m, a, &r);
    }
    }
}

static void do_lock(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    DECODE(meta_lock, req);
    bool is_blocked = r.type != LOCK_NONE && m->is_locked;
    a->status = is_blocked ? -ERR_LOCKED : 0;
    a->code = is_blocked ? MSG_error_r : MSG_done_r;
    if (is_blocked)
        return;
    m->unlocks += r.type == LOCK_NONE;
    m->locks += r.type != LOCK_NONE;
    if (r.type != LOCK_NONE)
        m->unlocks_before = m->unlocks;
    encode_done_r(&a->body, &(struct msg_done_r){.index = ++m->index});
}

static void do_lock_find(const struct fake_meta *m, struct fake_reply *a)
{
    struct rec_lock other = {.type = LOCK_EXCLUSIVE, .last = LOCK_END};
    a->code = MSG_meta_lock_r;
    encode_meta_lock_r(
        &a->body, &(struct msg_meta_lock_r){.locks = {.count = m->is_locked, .items = &other}});
}

static void do_many(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    DECODE(meta_many, req);
    struct rec_change change;
    while (a->status == 0 && rec_change_next(&r.changes.raw, &change)) {
        struct rpc_request one = {.code = change.code, .body = change.body};
        struct fake_reply answer = {0};
        m->changes_seen++;
        m->commit_ns = change.code == MSG_meta_commit ? change.time_ns : m->commit_ns;
        fake_execute(m, &answer, &one);
        bytes_release(&answer.body);
        a->status = answer.status;
    }
    a->code = MSG_done_r;
    encode_done_r(&a->body, &(struct msg_done_r){.index = m->index});
}

void fake_execute(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req)
{
    switch (req->code) {
    case MSG_meta_numbers:
        a->code = MSG_meta_numbers_r;
        encode_meta_numbers_r(&a->body, &(struct msg_meta_numbers_r){
                                            .first = FAKE_INODES / 2 + m->blocks * FAKE_BLOCK,
                                            .count = FAKE_BLOCK,
                                            .generation = 1});
        m->blocks++;
        return;
    case MSG_meta_credit:
        a->code = MSG_meta_credit_r;
        encode_meta_credit_r(&a->body, &(struct msg_meta_credit_r){.files = m->credit_files});
        m->credit_files = 0;
        return;
    case MSG_meta_many:
        do_many(m, a, req);
        return;
    case MSG_meta_create:
        do_create(m, a, req);
        return;
    case MSG_meta_open:
        do_open(m, a, req);
        return;
    case MSG_meta_setattr: {
        DECODE(meta_setattr, req);
        do_setattr(m, a, &r);
        return;
    }
    case MSG_meta_commit: {
        DECODE(meta_commit, req);
        do_commit(m, a, &r);
        return;
    }
    case MSG_meta_set_copies: {
        DECODE(meta_set_copies, req);
        struct fake_inode *i = inode_of(m, r.inode);
        CHECK(i != NULL);
        i->attr.layout = r.copies;
        changed(m, i, false);
        answer_entry(a, i);
        return;
    }
    case MSG_meta_lock:
        do_lock(m, a, req);
        return;
    case MSG_meta_lock_find:
        do_lock_find(m, a);
        return;
    case MSG_meta_set_xattr:
        do_set_xattr(m, a, req);
        return;
    case MSG_meta_xattrs:
        do_xattrs(m, a, req);
        return;
    case MSG_meta_lookup:
    case MSG_meta_getattr:
    case MSG_meta_readlink:
    case MSG_meta_readdir:
    case MSG_meta_chunks:
        do_read(m, a, req);
        return;
    default:
        do_names(m, a, req);
    }
}
