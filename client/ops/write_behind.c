/* Metadata write-behind: changes of private inodes. */
#include "client/ops/write_behind.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/core/meta_op.h"
#include "client/core/queue.h"
#include "client/file/map_load.h"
#include "client/file/credit.h"
#include "client/file/data.h"
#include "client/file/deleg_driver.h"

#include "client/core/clock.h"

#include "common/base/banned.h"

enum {
    MODE_BITS = 07777,
    SET_BITS = SETATTR_MODE | SETATTR_UID | SETATTR_GID | SETATTR_ATIME | SETATTR_MTIME |
               SETATTR_ATIME_NOW | SETATTR_MTIME_NOW | SETATTR_KILL_SUID,
    CALM_MS = 1000, /* after two recalls within this time, nothing becomes private for as long */
    VICTIM_BYTES = 1 << 30,
};

/* ---- numbers ---- */

static void finish_numbers(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct msg_meta_numbers_r r;
    c->behind.is_asked = false;
    if (status != 0 || reply->code != MSG_meta_numbers_r ||
        decode_meta_numbers_r(reply->body, &r) != 0 || op->call.session != c->session.id)
        return; /* the next keep-alive reply repeats the request */
    c->behind.from = c->behind.next = c->behind.said = r.first;
    c->behind.end = r.first + r.count;
    c->behind.generation = r.generation;
}

void write_behind_heard(struct client *c, bool has_room)
{
    struct client_write_behind *behind = &c->behind;
    behind->has_room = has_room;
    bool is_used_up = behind->said == behind->end; /* by the kernel, too; or there was none yet */
    if (!is_used_up || behind->is_asked || !client_is_mount(c) || c->waits ||
        client_is_read_only(c))
        return;
    behind->is_asked = true;
    struct meta_op *op = meta_op_new(c, finish_numbers, NULL);
    encode_meta_numbers(&op->call.body, &(struct msg_meta_numbers){.caller = {0}});
    meta_op_start(op, META_CHANGE, MSG_meta_numbers);
}

/* False if the reserved numbers are used up. New ones come when all queued changes are sent. */
static bool provide_number(struct client *c)
{
    struct client_write_behind *behind = &c->behind;
    if (behind->next == behind->end && behind->from != behind->next)
        write_behind_recalled(c);
    return behind->next != behind->end;
}

/* The directory that a client is bound to is the root here, and has another number. */
static uint64_t take_number(struct client *c, uint64_t parent)
{
    uint64_t dir = parent == ROOT_INODE ? c->session.root : parent;
    return (uint64_t)export_of(dir) << EXPORT_SHIFT | c->behind.next++;
}

/* No number is chosen after a recall: each new private file would block another client's listing
 * again. Nor while a disk is full: the number decides a file's placement, and only the leader knows
 * which numbers avoid that disk. */
uint64_t write_behind_number(struct client *c, uint64_t parent)
{
    bool must_be_calm = write_behind_is_awaited(c) || loop_now_ms() < c->behind.calm_ms;
    bool may_choose = c->behind.has_room && !must_be_calm;
    return may_choose && provide_number(c) ? take_number(c, parent) : 0;
}

/* ---- what may be done here ---- */

/* The leader squashes root if the client was added with --squash-root. */
static bool is_somebody_else(const struct client *c, const struct client_caller *who)
{
    return client_is_squashed(c) && (who->uid == 0 || who->gid == 0);
}

/* ACLs and capabilities change with other attributes, by rules that only the leader has. */
static bool has_special_xattrs(const struct wire_attr *attr)
{
    return (attr->extras & ~ATTR_HAS_XATTRS) != 0;
}

/* NULL: the leader must decide. */
static const struct wire_attr *dir_of(struct client *c, const struct client_caller *who,
                                      uint64_t parent)
{
    const struct wire_attr *dir =
        queue_may_add(c) && inode_is_private(c, parent) ? client_known_attr(c, parent) : NULL;
    bool is_plain = dir && S_ISDIR(dir->mode) && dir->nlink > 0 && !has_special_xattrs(dir);
    if (!is_plain || is_somebody_else(c, who))
        return NULL;
    bool is_owner = who->uid == dir->uid && (dir->mode & 0300) == 0300;
    bool is_checked = (who->flags & CALLER_CHECKED) && !(dir->mode & S_ISVTX);
    return who->uid == 0 || is_owner || is_checked ? dir : NULL;
}

static bool is_free(struct client *c, uint64_t parent, struct slice name)
{
    uint64_t inode;
    return name.size > 0 && name.size <= NAME_LENGTH_MAX &&
           attr_cache_name(&c->cache, parent, name, client_lease_ms(), &inode) == NAME_ABSENT;
}

static uint64_t file_of(const struct wire_attr *attr)
{
    return S_ISREG(attr->mode) ? attr->inode : 0;
}

static struct kept_queued only_inode(const struct wire_attr *attr)
{
    return (struct kept_queued){{file_of(attr)}, {S_ISDIR(attr->mode) ? attr->inode : 0}};
}

/* ---- what is known from now on ---- */

/* Replies to earlier requests are older than this. */
static void know(struct client *c, const struct wire_attr *attr)
{
    attr_cache_change(&c->cache, attr->inode);
    file_absorb(c, attr, c->cache.moment);
}

static void forget(struct client *c, uint64_t inode)
{
    attr_cache_drop(&c->cache, inode);
    delegs_removed(c, inode, true);
}

static void set_name(struct client *c, uint64_t parent, struct slice name, uint64_t inode)
{
    attr_cache_name_change(&c->cache, parent, name);
    attr_cache_name_put(&c->cache, parent, name, inode, c->cache.moment);
}

static void dir_changed(struct client *c, uint64_t inode, int links)
{
    const struct wire_attr *known = client_known_attr(c, inode);
    if (!known)
        return;
    struct wire_attr attr = *known;
    attr.nlink += (uint32_t)links;
    attr.mtime_ns = attr.ctime_ns = c->newest_ns;
    know(c, &attr);
}

/* A new inode in the directory, as the state machine makes it. */
static struct wire_attr make(struct client *c, const struct client_caller *who,
                             const struct wire_attr *dir, struct slice name, uint32_t mode)
{
    int64_t now_ns = client_time_ns(c);
    uint64_t parent = dir->inode;
    uint32_t inherited = dir->mode & S_ISGID;
    struct wire_attr attr = {
        .inode = take_number(c, parent),
        .mode = S_ISDIR(mode) ? mode | inherited : mode,
        .nlink = S_ISDIR(mode) ? 2 : 1,
        .uid = who->uid,
        .gid = inherited ? dir->gid : who->gid,
        .atime_ns = now_ns,
        .mtime_ns = now_ns,
        .ctime_ns = now_ns,
        .version = dir->version,
        .chunk_generation = S_ISREG(mode) ? c->behind.generation : 0,
        .copies = dir->copies,
        .quota_epoch = dir->quota_epoch,
        .quota = dir->quota,
    };
    know(c, &attr);
    set_name(c, parent, name, attr.inode);
    dir_changed(c, parent, S_ISDIR(mode) ? 1 : 0);
    return attr;
}

/* ---- new entries ---- */

bool write_behind_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
                        struct slice name, uint32_t mode, client_attr_fn *done, void *arg)
{
    const struct wire_attr *dir = dir_of(c, who, parent);
    struct bytes body = {0};
    if (!dir || !is_free(c, parent, name) || !provide_number(c) || !credit_pay_inode(c, dir))
        return false;
    struct wire_attr attr =
        make(c, who, dir, name, S_IFDIR | (mode & MODE_BITS & ~(who->umask & 0777)));
    attr_cache_is_new(&c->cache, attr.inode, c->cache.moment);
    encode_meta_mkdir(&body, &(struct msg_meta_mkdir){.caller = meta_caller(who),
                                                      .parent = parent,
                                                      .name = name,
                                                      .mode = mode,
                                                      .umask = who->umask,
                                                      .number = attr.inode});
    queue_add(c, MSG_meta_mkdir, &body, (struct kept_queued){.directories = {parent}});
    done(arg, 0, &attr);
    return true;
}

bool write_behind_symlink(struct client *c, const struct client_caller *who, uint64_t parent,
                          struct slice name, struct slice link_target, client_attr_fn *done,
                          void *arg)
{
    const struct wire_attr *dir = dir_of(c, who, parent);
    struct bytes body = {0};
    if (!dir || !is_free(c, parent, name) || !provide_number(c) || link_target.size == 0 ||
        !credit_pay_inode(c, dir))
        return false;
    struct wire_attr attr = make(c, who, dir, name, S_IFLNK | 0777);
    attr.size = link_target.size;
    know(c, &attr);
    encode_meta_symlink(&body, &(struct msg_meta_symlink){.caller = meta_caller(who),
                                                          .parent = parent,
                                                          .name = name,
                                                          .link_target = link_target,
                                                          .number = attr.inode});
    queue_add(c, MSG_meta_symlink, &body, (struct kept_queued){.directories = {parent}});
    done(arg, 0, &attr);
    return true;
}

bool write_behind_create(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, uint32_t mode, uint32_t flags, client_open_fn *done,
                         void *arg)
{
    const struct wire_attr *dir = dir_of(c, who, parent);
    struct bytes body = {0};
    /* While delegations are being returned, each new file would add one, and the return would never
     * end. */
    if (c->session.is_returning || !dir || (flags & OPEN_NAMELESS) || !is_free(c, parent, name) ||
        (mode & S_ISGID) /* the leader may take it away */ || !provide_number(c) ||
        !credit_pay_inode(c, dir))
        return false;
    struct wire_attr attr =
        make(c, who, dir, name, S_IFREG | (mode & MODE_BITS & ~(who->umask & 0777)));
    struct client_file *f = file_get(c, attr.inode);
    file_note_writable(f, c->pause.snapshot_epoch);
    f->attr = attr;
    f->owner->directory = parent;
    CHECK(file_map_install(f, &(struct msg_meta_open_r){.attr = attr}) == 0);
    delegs_opened(c, attr.inode, DELEG_MODE_WRITE, true);
    struct client_opened opened = {
        .created = true, .handle = file_handle_create(f, who, flags), .attr = attr};
    encode_meta_create(&body, &(struct msg_meta_create){.caller = meta_caller(who),
                                                        .parent = parent,
                                                        .name = name,
                                                        .mode = mode,
                                                        .flags = flags | OPEN_EXCLUSIVE,
                                                        .umask = who->umask,
                                                        .number = attr.inode});
    queue_add(c, MSG_meta_create, &body, (struct kept_queued){{attr.inode}, {parent}});
    done(arg, 0, &opened);
    file_drop(f);
    return true;
}

/* ---- removing and moving entries ---- */

static const struct wire_attr *find_private(struct client *c, uint64_t parent, struct slice name)
{
    uint64_t inode;
    bool is_known =
        attr_cache_name(&c->cache, parent, name, client_lease_ms(), &inode) == NAME_KNOWN;
    return is_known && inode_is_private(c, inode) ? client_known_attr(c, inode) : NULL;
}

/* The same, if it goes with this name: it has no other one, and is not in use here. Large ones go
 * by themselves, for the leader carries out many changes at a stretch. */
static const struct wire_attr *find_victim(struct client *c, uint64_t parent, struct slice name)
{
    const struct wire_attr *attr = find_private(c, parent, name);
    bool goes = attr && (S_ISDIR(attr->mode) || attr->nlink == 1) && !file_find(c, attr->inode);
    return goes && attr->size <= VICTIM_BYTES ? attr : NULL;
}

bool write_behind_remove(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, bool is_dir, client_attr_fn *done, void *arg)
{
    const struct wire_attr *known = dir_of(c, who, parent) ? find_victim(c, parent, name) : NULL;
    struct bytes body = {0};
    if (!known || (S_ISDIR(known->mode) != 0) != is_dir ||
        (is_dir && !attr_cache_is_empty(&c->cache, known->inode)))
        return false;
    struct wire_attr attr = *known;
    attr.ctime_ns = client_time_ns(c);
    attr.nlink = 0;
    set_name(c, parent, name, 0);
    dir_changed(c, parent, is_dir ? -1 : 0);
    if (S_ISREG(attr.mode))
        forget(c, attr.inode);
    else
        know(c, &attr); /* a program may have a descriptor */
    const struct client_removal *by = &who->removal;
    if (is_dir)
        encode_meta_rmdir(&body, &(struct msg_meta_rmdir){.caller = meta_caller(who),
                                                          .parent = parent,
                                                          .name = name,
                                                          .removal = by->id,
                                                          .program = slice_str(by->program)});
    else
        encode_meta_unlink(&body, &(struct msg_meta_unlink){.caller = meta_caller(who),
                                                            .parent = parent,
                                                            .name = name,
                                                            .closed = attr.inode,
                                                            .removal = by->id,
                                                            .program = slice_str(by->program)});
    queue_add(c, is_dir ? MSG_meta_rmdir : MSG_meta_unlink, &body,
              (struct kept_queued){{file_of(&attr)}, {parent}});
    done(arg, 0, &attr);
    return true;
}

/* Of files (L9), and within one export and one quota. */
bool write_behind_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, uint64_t new_parent, struct slice new_name,
                         client_attr_fn *done, void *arg)
{
    const struct wire_attr *from = dir_of(c, who, parent), *to = dir_of(c, who, new_parent);
    bool may = export_of(parent) == export_of(new_parent) && from && to &&
               credit_is_same_quota(c, from, to);
    const struct wire_attr *known = may ? find_private(c, parent, name) : NULL;
    const struct wire_attr *old = known ? find_victim(c, new_parent, new_name) : NULL;
    struct bytes body = {0};
    if (!known || S_ISDIR(known->mode) || (!old && !is_free(c, new_parent, new_name)) ||
        (old && (S_ISDIR(old->mode) || old->inode == known->inode)))
        return false;
    struct wire_attr attr = *known;
    uint64_t replaced = old ? old->inode : 0;
    attr.ctime_ns = client_time_ns(c);
    set_name(c, parent, name, 0);
    set_name(c, new_parent, new_name, attr.inode);
    if (replaced != 0)
        forget(c, replaced);
    know(c, &attr);
    dir_changed(c, parent, 0);
    dir_changed(c, new_parent, 0);
    struct client_inode *moved = client_inode_find(c, attr.inode);
    if (moved) {
        moved->directory = new_parent;
        keep_inode(c, attr.inode);
    }
    const struct client_removal *by = &who->removal;
    encode_meta_rename(&body, &(struct msg_meta_rename){.caller = meta_caller(who),
                                                        .parent = parent,
                                                        .name = name,
                                                        .new_parent = new_parent,
                                                        .new_name = new_name,
                                                        .closed = replaced,
                                                        .removal = by->id,
                                                        .program = slice_str(by->program)});
    queue_add(c, MSG_meta_rename, &body,
              (struct kept_queued){{file_of(&attr), replaced}, {parent, new_parent}});
    done(arg, 0, &attr);
    return true;
}

/* ---- attributes ---- */

/* The leader would allow it, and would change no more than was asked for. */
static bool may_set(const struct wire_attr *attr, const struct client_caller *who,
                    const struct client_setattr *set)
{
    bool has_rights =
        !S_ISDIR(attr->mode) && (attr->mode & (S_ISUID | S_ISGID)); /* go with chown */
    if ((set->valid & ~(uint32_t)SET_BITS) != 0 || has_special_xattrs(attr) || has_rights)
        return false;
    if (who->uid == 0)
        return true;
    uint32_t uid = set->valid & SETATTR_UID ? set->uid : attr->uid;
    uint32_t gid = set->valid & SETATTR_GID ? set->gid : attr->gid;
    bool sets_sgid = (set->valid & SETATTR_MODE) && (set->mode & S_ISGID);
    if (who->flags & CALLER_CHECKED)
        return who->uid == attr->uid && (!sets_sgid || gid == who->gid || S_ISDIR(attr->mode));
    return who->uid == attr->uid && uid == attr->uid &&
           (gid == who->gid || (gid == attr->gid && !sets_sgid));
}

/* A commit that has no place in the queue would put the time of the last write over this one. And
 * of a commit the leader takes no time that is ahead of its clock. */
static bool needs_commit(struct client *c, const struct client_file *f,
                         const struct client_setattr *set)
{
    const struct file_data *fd = f ? f->data : NULL;
    bool is_ahead = (set->valid & SETATTR_MTIME) && set->mtime_ns > client_time_ns(c);
    if (f && f->dirty && is_ahead)
        return true;
    return fd && !list_empty(&fd->flushes) && !f->place && fd->queued_count != fd->write_count;
}

bool write_behind_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                          const struct client_setattr *set, client_attr_fn *done, void *arg)
{
    const struct wire_attr *known =
        queue_may_add(c) && inode_is_private(c, inode) ? client_known_attr(c, inode) : NULL;
    struct client_file *f = file_find(c, inode);
    struct bytes body = {0};
    if (!known || known->nlink == 0 || needs_commit(c, f, set) || is_somebody_else(c, who) ||
        !may_set(known, who, set))
        return false;
    struct wire_attr attr = *known;
    int64_t now_ns = client_time_ns(c);
    attr.ctime_ns = now_ns;
    if (set->valid & SETATTR_MODE)
        attr.mode = (attr.mode & S_IFMT) | (set->mode & MODE_BITS);
    if (set->valid & SETATTR_UID)
        attr.uid = set->uid;
    if (set->valid & SETATTR_GID)
        attr.gid = set->gid;
    if (set->valid & (SETATTR_ATIME | SETATTR_ATIME_NOW))
        attr.atime_ns = (set->valid & SETATTR_ATIME) ? set->atime_ns : now_ns;
    if (set->valid & (SETATTR_MTIME | SETATTR_MTIME_NOW))
        attr.mtime_ns = (set->valid & SETATTR_MTIME) ? set->mtime_ns : now_ns;
    if (f && f->dirty && (set->valid & (SETATTR_MTIME | SETATTR_MTIME_NOW)))
        f->dirty_mtime_ns = attr.mtime_ns; /* what the commit says */
    know(c, &attr);
    encode_meta_setattr(&body, &(struct msg_meta_setattr){.caller = meta_caller(who),
                                                          .inode = inode,
                                                          .valid = set->valid,
                                                          .mode = set->mode,
                                                          .uid = set->uid,
                                                          .gid = set->gid,
                                                          .atime_ns = set->atime_ns,
                                                          .mtime_ns = set->mtime_ns});
    queue_add(c, MSG_meta_setattr, &body, only_inode(&attr));
    file_overlay(c, &attr);
    done(arg, 0, &attr);
    return true;
}

/* An ACL with the three entries that a mode has, in the kernel's binary form. */
static bool acl_is_mode(struct slice acl, uint32_t *ret_mode)
{
    enum { VERSION = 2, HEAD = 4, ENTRY = 8 };
    static const uint16_t tags[] = {0x01, 0x04, 0x20}; /* owner, owning group, others */
    *ret_mode = 0;
    if (acl.size != HEAD + 3 * ENTRY || load_u32(acl.data) != VERSION)
        return false;
    for (unsigned i = 0; i < 3; i++) {
        const uint8_t *entry = acl.data + HEAD + (size_t)i * ENTRY;
        if (load_u16(entry) != tags[i] || load_u16(entry + 2) > 7)
            return false;
        *ret_mode = *ret_mode << 3 | load_u16(entry + 2);
    }
    return true;
}

static void on_acl_set(void *arg, int status, const struct wire_attr *attr)
{
    (void)arg, (void)status, (void)attr; /* write_behind_setattr has reported success */
}

bool write_behind_set_acl(struct client *c, const struct client_caller *who, uint64_t inode,
                          struct slice name, struct slice value, uint32_t flags)
{
    const struct wire_attr *known = inode_is_private(c, inode) ? client_known_attr(c, inode) : NULL;
    bool is_access = slice_equal(name, slice_str(XATTR_ACL));
    struct client_setattr set = {.valid = 0}; /* to remove an ACL that is not there moves ctime */
    if (!known || S_ISLNK(known->mode) ||
        (!is_access && !slice_equal(name, slice_str(XATTR_DEFAULT_ACL))))
        return false;
    if (flags != XATTR_REMOVE) {
        if (!is_access || (flags & ~(uint32_t)XATTR_KILL_SGID) || !acl_is_mode(value, &set.mode))
            return false;
        set.valid = SETATTR_MODE;
        set.mode |= known->mode & (S_ISUID | S_ISVTX | (flags ? 0 : S_ISGID));
    }
    return write_behind_setattr(c, who, inode, &set, on_acl_set, NULL);
}

static bool is_below(struct slice name, const char *space)
{
    return name.size > strlen(space) && memcmp(name.data, space, strlen(space)) == 0;
}

/* Builds the list as the leader will. False if that would refuse the change. */
static bool list_with(struct slice list, struct rec_xattr new, uint32_t flags,
                      struct bytes *ret_list)
{
    bool exists = false;
    for (struct rec_xattr x; rec_xattr_next(&list, &x);) {
        if (slice_equal(x.name, new.name))
            exists = true;
        else
            put_rec_xattr(ret_list, &x);
    }
    put_rec_xattr(ret_list, &new);
    return ret_list->size <= XATTRS_SMALL &&
           (flags == 0 || flags == (exists ? XATTR_REPLACE_ONLY : XATTR_CREATE_ONLY));
}

bool write_behind_set_xattr(struct client *c, const struct client_caller *who, uint64_t inode,
                            struct slice name, struct slice value, uint32_t flags)
{
    const struct wire_attr *known =
        queue_may_add(c) && inode_is_private(c, inode) ? client_known_attr(c, inode) : NULL;
    struct bytes list = {0}, body = {0};
    struct slice old;
    if (!known || known->nlink == 0 || has_special_xattrs(known) ||
        !(S_ISREG(known->mode) || S_ISDIR(known->mode)))
        return false;
    bool may = (who->flags & CALLER_CHECKED) && is_below(name, "user.") &&
               !is_below(name, "user.cairn.") &&
               attr_cache_xattrs(&c->cache, inode, client_lease_ms(), &old) &&
               list_with(old, (struct rec_xattr){.name = name, .value = value}, flags, &list);
    if (may) {
        struct wire_attr attr = *known;
        attr.ctime_ns = client_time_ns(c);
        attr.extras = ATTR_HAS_XATTRS;
        know(c, &attr);
        attr_cache_xattrs_put(&c->cache, inode, bytes_slice(&list), c->cache.moment);
        encode_meta_set_xattr(
            &body, &(struct msg_meta_set_xattr){
                       .caller = meta_caller(who), .inode = inode, .name = name, .value = value});
        queue_add(c, MSG_meta_set_xattr, &body, only_inode(&attr));
    }
    bytes_release(&list);
    return may;
}

/* ---- recalls ---- */

/* The inodes created so far are no longer private. They are leased like any other. If not all are,
 * the client drops its cache, and reports the recall as done when the kernel's copy has expired. */
static void on_told(void *arg, int status)
{
    struct client *c = arg;
    struct client_write_behind *behind = &c->behind;
    uint64_t now_ms = loop_now_ms();
    if (status != 0 || c->closing || !behind->is_recalled)
        return;
    bool is_again = behind->gone_ms != 0 && now_ms < behind->gone_ms + CALM_MS;
    uint64_t gone_ms =
        now_ms + (behind->is_unleased ? attr_cache_recall_all(&c->cache, client_lease_ms()) : 0);
    behind->gone_ms = gone_ms > behind->gone_ms ? gone_ms : behind->gone_ms;
    behind->calm_ms = is_again ? behind->gone_ms + CALM_MS : 0;
    behind->from = behind->next;
    behind->is_recalled = behind->is_unleased = false;
}

void write_behind_recalled(struct client *c)
{
    if (c->behind.is_recalled)
        return;
    c->behind.is_recalled = true;
    queue_wait(c, 0, on_told, c);
}

uint64_t write_behind_say_from(struct client *c)
{
    if (loop_now_ms() >= c->behind.gone_ms)
        c->behind.said = c->behind.from;
    return c->behind.said;
}

bool write_behind_is_awaited(const struct client *c)
{
    return c->behind.is_recalled || c->behind.said != c->behind.from;
}

/* Numbers that were asked for may come in the next session. */
void write_behind_lost(struct client *c)
{
    c->behind = (struct client_write_behind){.is_asked = c->behind.is_asked};
}

/* This includes inodes that were recalled meanwhile: the leader leases what it has read before the
 * queued changes arrived. */
bool write_behind_is_newer(const struct meta_op *op, uint64_t inode)
{
    uint64_t number = number_of_inode(inode);
    bool was_private = number >= op->private_from && number < op->private_next;
    bool has_changed = op->call.after != op->c->queue.added; /* queued since the request */
    return (was_private || inode_is_private(op->c, inode)) && has_changed;
}
