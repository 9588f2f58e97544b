/* put: a complete small file gets its inode and its name in one log entry. The client has flushed
 * its chunk before, under a reserved inode number (docs/internals/client.md, "Put").
 *
 * The put replaces an existing file of that name, as a rename does. The chunk is in one of three
 * states:
 * - m->epoch is 0: there is none, and the file is empty or one hole.
 * - It has replicas of its own, and m->epoch is that of its shard at the write.
 * - With m->bundle, it is a member of a bundle that the client has written for several puts.
 *
 * The inode number, and that of the bundle, come from the block of numbers that the session has
 * reserved. Each can be used only once (op_many.c). */
#include "metaserver/fs/audit.h"
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

enum { MODE_BITS = 07777 };

struct put {
    struct inode dir;
    struct inode old; /* that has the name; number 0 = none */
    uint64_t cookie;
    struct bundle bundle; /* that has the bytes, if one does; without members if it is new */
};

static int old_check(struct op *o, const struct msg_meta_put *m, struct put *p)
{
    struct dentry d;
    int status = dentry_find(o->view, m->parent, m->name, &d);
    if (status == 0)
        status = inode_get(o->view, d.inode, &p->old);
    if (status == 0)
        status = sticky_check(&p->dir, &p->old, &m->caller, CALLER_SAW_FOREIGN_NEW);
    if (status)
        return status;
    p->cookie = d.cookie;
    return S_ISDIR(p->old.mode) ? -ERR_IS_DIR : inode_check_victim(o, &p->old);
}

static int place_check(struct op *o, const struct msg_meta_put *m, struct put *p)
{
    int status = name_check(m->name);
    if (status == 0)
        status = directory_get(o->view, m->parent, &p->dir);
    if (status == 0)
        status = directory_writable(o->view, &p->dir, &m->caller);
    if (status == 0)
        status = dentry_place(o->view, m->parent, m->name, &p->cookie);
    return status == -ERR_EXISTS ? old_check(o, m, p) : status;
}

/* Allows what a create and a chown would. */
static int owner_check(const struct msg_meta_put *m, const struct inode *dir)
{
    const struct wire_caller *c = &m->caller;
    bool inherits = (dir->mode & S_ISGID) && m->gid == dir->gid;
    bool is_own = m->uid == c->uid && (inherits || caller_in_group(c, m->gid));
    return is_own || c->uid == 0 ? 0 : -ERR_PERMISSION;
}

/* No inode has kept the chunk's shard table in use. If the leader has removed that table since the
 * write, the chunk is gone, even if the table was formed again. `unformed` is above all epochs of
 * the removed table. */
static int chunk_check(const struct op *o, const struct msg_meta_put *m, const struct inode *dir)
{
    if (m->size > PUT_BYTES_MAX || (m->size == 0 && m->epoch != 0))
        return -ERR_INVALID;
    if (m->layout != dir->layout)
        return -ERR_STALE_HANDLE;
    return m->epoch != 0 && m->epoch < o->fs->table.unformed[dir->layout] ? -ERR_STALE_HANDLE : 0;
}

/* Checks the member's place, and reads or builds the bundle's row. The bundle's number must be of
 * the session's block, so the bundle is the client's own (E39). The first put of a bundle uses that
 * number up, so no later put can bring back a bundle that was deleted. Later puts must agree with
 * the row, and must not overlap a member that is there. */
static int bundle_check(struct op *o, const struct msg_meta_put *m, struct bundle *ret)
{
    struct packed place = {m->bundle, BUNDLE_OF_CLIENT, m->bundle_block, m->size, 0};
    struct chunk_id id = packed_bundle(&place);
    uint32_t blocks = member_blocks(m->size);
    uint64_t session = o->result->session;
    struct sealed next;
    bool is_inside_bundle =
        m->bundle_blocks <= PUT_BUNDLE_BLOCKS && m->bundle_block + blocks <= m->bundle_blocks;
    /* The bundle's number follows the file's so closely that using it leaves the file's usable. */
    bool are_numbers_close = m->bundle > m->number && m->bundle - m->number < PUT_WINDOW &&
                             block_of_inode(m->bundle) == block_of_inode(m->number);
    if (!packed_is_valid(&place) || m->epoch == 0 || !is_inside_bundle || !are_numbers_close)
        return -ERR_INVALID;
    if (block_of_inode(m->number) != fs_block_of(o->view, session) ||
        export_of(m->number) != export_of(m->parent) ||
        !fs_number_may_come(o->view, session, m->number))
        return -ERR_STALE_HANDLE;
    if (!fs_bundle(o->view, &id, ret)) {
        *ret = (struct bundle){
            .id = id, .blocks = m->bundle_blocks, .layout = m->layout, .since = o->index};
        return number_use_for_put(o, m->bundle, m->parent);
    }
    bool is_taken = fs_next_member(o->view, m->bundle, m->bundle_block, &next) == 0 &&
                    next.packed.block < m->bundle_block + blocks;
    bool agrees_with_row = ret->layout == m->layout && ret->blocks == m->bundle_blocks;
    if (is_taken || !agrees_with_row || ret->live_blocks + blocks > ret->blocks)
        return -ERR_INVALID;
    return 0;
}

/* A packed chunk is frozen from the start. */
static void join_bundle(struct op *o, const struct msg_meta_put *m, struct inode *i,
                        struct bundle *b)
{
    member_add(o->fs, b,
               &(struct sealed){.id = slot_chunk(i->number, &i->first),
                                .packed = {m->bundle, BUNDLE_OF_CLIENT, m->bundle_block, m->size},
                                .seq = chunk_seq_at(o->index)});
    bundle_put(o->fs, b);
    /* With the freeze, the generation rises by FS_MOVE_STEP, as for any chunk that is sealed. */
    (void)generation_raise(i, FS_MOVE_STEP - 1);
    inode_freeze(o, i);
}

/* A copy has the permissions of its source, so it inherits no ACL. */
static struct inode make_file(struct op *o, const struct msg_meta_put *m, struct put *p)
{
    struct inode without_acl = p->dir;
    without_acl.extras = 0;
    struct inode i = inode_make(o, &without_acl, S_IFREG, 0, &m->caller);
    i.uid = m->uid;
    i.gid = m->gid;
    i.mode |= m->mode & MODE_BITS;
    if (!caller_keeps_sgid(&m->caller, &i))
        i.mode &= ~(uint32_t)S_ISGID;
    i.atime_ns = m->atime_ns;
    i.mtime_ns = m->mtime_ns;
    sums_name_added(o, &i, m->parent);
    inode_set_size(o, &i, m->size);
    struct rec_chunk_slot slot = {.generation = i.chunk_generation,
                                  .blocks = (m->size + BLOCK_SIZE - 1) / BLOCK_SIZE,
                                  .length = m->size};
    if (m->epoch != 0)
        chunk_commit_slot(o, &i, &slot, true);
    if (m->bundle != 0)
        join_bundle(o, m, &i, &p->bundle);
    inode_put(o->fs, &i);
    return i;
}

int op_meta_put(struct op *o, const struct msg_meta_put *m)
{
    struct put p = {.cookie = 0};
    int status = place_check(o, m, &p);
    if (status == 0)
        status = owner_check(m, &p.dir);
    if (status == 0)
        status = chunk_check(o, m, &p.dir);
    /* The new file must fit beside the old one, which may live on while it is open. */
    if (status == 0)
        status = quota_admit(o, m->parent, owners_in(m->parent, ownership_of(m->uid, m->gid)),
                             (struct quota_amount){.bytes = m->size, .files = 1});
    /* This may use up the bundle's number. If it passes, the check of the file's number cannot
     * fail. */
    if (status == 0 && m->bundle != 0)
        status = bundle_check(o, m, &p.bundle);
    if (status == 0)
        status = number_use_for_put(o, m->number, m->parent);
    if (status || o->check_only)
        return status;
    struct inode i = make_file(o, m, &p);
    struct msg_meta_rename_r reply = {.moved = inode_attr(&i), .index = o->index};
    dentry_put(o->fs, m->parent, p.cookie, i.number, i.mode, m->name);
    if (p.old.number != 0) {
        audit_name(o, AUDIT_REMOVE, m->caller.uid, &p.old, m->parent, m->name, m->program);
        sums_name_removed(o, &p.old, m->parent);
        trash_add(o, &p.old, &p.dir, m->name,
                  &(struct remover){m->caller.uid, m->removal, m->program, true});
        inode_drop_link(o, &p.old);
        reply.replaced = inode_attr(&p.old);
    }
    audit_name(o, AUDIT_CREATE, m->caller.uid, &i, m->parent, m->name, m->program);
    inode_contents_changed(o, &p.dir);
    inode_put(o->fs, &p.dir);
    encode_meta_rename_r(o->reply, &reply);
    return 0;
}
