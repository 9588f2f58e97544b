/* Metadata write-behind for names: mkdir, symlink, create, link, removal and rename. This file also
 * manages the inode numbers, and ends the privacy of inodes.
 *
 * An inode is private if the mount has *made* it, or has *taken* it with a directory delegation.
 * Each operation checks that all its inodes are private, and that the leader would accept it. It
 * then changes the cache as the leader will change the database, queues the request, and runs the
 * callback.
 *
 * The leader reserves a block of inode numbers for the mount. In c->behind, the numbers below
 * `next` are used, and the block ends at `end`. The made inodes in [from, next) are private. A
 * recall ends all privacy, also of taken inodes, in three steps:
 *   1. write_behind_recalled stops write-behind, and waits until the queue is sent.
 *   2. on_queue_sent raises `from` to `next`.
 *   3. From the time `gone_ms` on, keep-alives report the new `from`, which is then `said`.
 * For example, a mount with the block [1000, 2000) has created three files, so from = 1000 and next
 * = 1003. After a recall both are 1003, and only later files are private. */
#include "client/ops/write_behind_private.h"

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
    BACKOFF_MS = 1000, /* after two recalls within this time, nothing becomes private for as long */
    VICTIM_BYTES = 1 << 30, /* see find_victim */
    DEPTH_MAX = 256,        /* of directories; the leader counts the changes below as slow (S35) */
};

/* True if the directory's entries lie deeper than DEPTH_MAX. A change there costs the leader a
 * climb to the root, so a queue of them would hold up each fsync of the mount (Q5). The cache may
 * lack an ancestor, and the count then begins below that one. */
static bool is_deep(const struct client *c, uint64_t dir)
{
    for (unsigned depth = 0; depth < DEPTH_MAX; depth++) {
        dir = attr_cache_parent(&c->cache, dir);
        if (dir == 0)
            return false;
    }
    return true;
}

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
    /* A new block is due when the leader was told that no number of the old one is private. Before
     * the first block, both fields are 0. */
    bool is_used_up = behind->said == behind->end;
    if (!is_used_up || behind->is_asked || !client_is_mount(c) || c->waits ||
        client_is_read_only(c))
        return;
    behind->is_asked = true;
    struct meta_op *op = meta_op_new(c, finish_numbers, NULL);
    encode_meta_numbers(&op->call.body, &(struct msg_meta_numbers){.caller = {0}});
    meta_op_start(op, META_CHANGE, MSG_meta_numbers);
}

/* True if a reserved number is left. Otherwise the mount gives up its private inodes, because it
 * gets a new block only after that. */
static bool provide_number(struct client *c)
{
    struct client_write_behind *behind = &c->behind;
    if (behind->next == behind->end && behind->from != behind->next)
        write_behind_recalled(c);
    return behind->next != behind->end;
}

/* An inode number begins with that of its export. ROOT_INODE stands for the root of the client's
 * export, so the export is taken from that directory's true number. */
static uint64_t take_number(struct client *c, uint64_t parent)
{
    uint64_t dir = parent == ROOT_INODE ? c->session.root : parent;
    return (uint64_t)export_of(dir) << EXPORT_SHIFT | c->behind.next++;
}

/* No number is chosen after a recall: each new private file would block another client's listing
 * again. Nor while a disk is full: the number decides a file's placement, and only the leader knows
 * which numbers avoid that disk. Nor in a deep directory, whose inodes must not be private. */
uint64_t write_behind_number(struct client *c, uint64_t parent)
{
    bool must_back_off = write_behind_is_awaited(c) || loop_now_ms() < c->behind.backoff_ms;
    bool may_choose = c->behind.has_room && !must_back_off && !is_deep(c, parent);
    return may_choose && provide_number(c) ? take_number(c, parent) : 0;
}

/* A recall ends a directory delegation by raising `from` to `next`. So the two must differ, and one
 * number is skipped if they are equal. */
bool write_behind_prepare_dir_deleg(struct client *c)
{
    struct client_write_behind *behind = &c->behind;
    if (!queue_may_add(c) || write_behind_say_from(c) != behind->from ||
        loop_now_ms() < behind->backoff_ms || !provide_number(c))
        return false;
    behind->next += behind->next == behind->from;
    return true;
}

/* ---- what may be done here ---- */

bool write_behind_suits(struct client *c, const struct client_caller *who, uint64_t inode)
{
    const struct wire_attr *dir = queue_may_add(c) ? client_known_attr(c, inode) : NULL;
    bool is_plain = dir && S_ISDIR(dir->mode) && dir->nlink > 0 && !attr_has_special_xattrs(dir);
    if (!is_plain || write_behind_is_squashed(c, who) || is_deep(c, inode))
        return false;
    /* Only cases that the leader cannot refuse: root, an owner with write and search permission, or
     * a caller that the kernel has checked. In a sticky directory, the leader would check even that
     * caller. */
    bool is_owner = who->uid == dir->uid && (dir->mode & 0300) == 0300;
    bool is_checked = (who->flags & CALLER_CHECKED) && !(dir->mode & S_ISVTX);
    return who->uid == 0 || is_owner || is_checked;
}

/* Returns the directory's attributes if write-behind may change its entries for this caller. NULL:
 * the leader must decide. */
static const struct wire_attr *changeable_dir(struct client *c, const struct client_caller *who,
                                              uint64_t parent)
{
    bool may = inode_is_private(c, parent) && write_behind_suits(c, who, parent);
    return may ? client_known_attr(c, parent) : NULL;
}

/* True if the name is valid, and the cache knows that the directory has no such entry. */
static bool is_free(struct client *c, uint64_t parent, struct slice name)
{
    uint64_t inode;
    return name.size > 0 && name.size <= NAME_LENGTH_MAX &&
           attr_cache_name(&c->cache, parent, name, client_lease_ms(), &inode) == NAME_ABSENT;
}

static uint64_t regular_inode_of(const struct wire_attr *attr)
{
    return S_ISREG(attr->mode) ? attr->inode : 0;
}

/* ---- changing the cache ---- */

/* For a taken inode, records the queue position of the change that is queued next, so that a query
 * about the inode waits for it (L58). That position is added + 1, and the map stores positions plus
 * 1. */
static void note_change(struct client *c, uint64_t inode)
{
    if (map_get(&c->dir_delegs.inodes, inode))
        (void)map_put(&c->dir_delegs.inodes, inode, (void *)(uintptr_t)(1 + c->queue.added + 1));
}

/* Caches the attributes that the next queued change gives to an inode. */
void write_behind_know(struct client *c, const struct wire_attr *attr)
{
    note_change(c, attr->inode);
    attr_cache_change(&c->cache, attr->inode);
    file_absorb(c, attr, c->cache.moment);
}

static void forget(struct client *c, uint64_t inode)
{
    note_change(c, inode);
    attr_cache_drop(&c->cache, inode);
    delegs_removed(c, inode, true);
}

static void set_name(struct client *c, uint64_t parent, struct slice name, uint64_t inode)
{
    note_change(c, parent);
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
    write_behind_know(c, &attr);
}

/* Makes a new inode and its entry in the cache, with the attributes that the leader will give
 * it. */
static struct wire_attr make_inode(struct client *c, const struct client_caller *who,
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
        .layout = dir->layout,
        .quota_epoch = dir->quota_epoch,
        .quota = dir->quota,
    };
    write_behind_know(c, &attr);
    set_name(c, parent, name, attr.inode);
    dir_changed(c, parent, S_ISDIR(mode) ? 1 : 0);
    return attr;
}

/* ---- new entries ---- */

bool write_behind_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
                        struct slice name, uint32_t mode, client_attr_fn *done, void *arg)
{
    const struct wire_attr *dir = changeable_dir(c, who, parent);
    struct bytes body = {0};
    if (!dir || !is_free(c, parent, name) || !provide_number(c) || !credit_pay_inode(c, who, dir))
        return false;
    struct wire_attr attr =
        make_inode(c, who, dir, name, S_IFDIR | (mode & MODE_BITS & ~(who->umask & 0777)));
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
    const struct wire_attr *dir = changeable_dir(c, who, parent);
    struct bytes body = {0};
    if (!dir || !is_free(c, parent, name) || !provide_number(c) || link_target.size == 0 ||
        !credit_pay_inode(c, who, dir))
        return false;
    struct wire_attr attr = make_inode(c, who, dir, name, S_IFLNK | 0777);
    attr.size = link_target.size;
    write_behind_know(c, &attr);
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
    const struct wire_attr *dir = changeable_dir(c, who, parent);
    struct bytes body = {0};
    /* While delegations are being returned, each new file would add one, and the return would never
     * end. */
    if (c->session.is_returning || !dir || (flags & OPEN_NAMELESS) || !is_free(c, parent, name) ||
        (mode & S_ISGID) /* the leader may clear it */ || !provide_number(c) ||
        !credit_pay_inode(c, who, dir))
        return false;
    struct wire_attr attr =
        make_inode(c, who, dir, name, S_IFREG | (mode & MODE_BITS & ~(who->umask & 0777)));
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

/* Only the second name of a regular file that was made here, which is what git needs: it names each
 * object with a link and an unlink. */
bool write_behind_link(struct client *c, const struct client_caller *who, uint64_t inode,
                       uint64_t parent, struct slice name, client_attr_fn *done, void *arg)
{
    const struct wire_attr *dir = changeable_dir(c, who, parent);
    bool may = dir && inode_is_made_here(c, inode) && export_of(inode) == export_of(parent) &&
               is_free(c, parent, name);
    const struct wire_attr *known = may ? client_known_attr(c, inode) : NULL;
    const struct client_file *f = file_find(c, inode);
    struct bytes body = {0};
    if (!known || !S_ISREG(known->mode) || known->nlink != 1 ||
        (f && queue_is_needed(f->place)) /* its queued rename may be taken back */ ||
        !credit_is_same_quota(c, known, dir))
        return false;
    struct wire_attr attr = *known;
    attr.ctime_ns = client_time_ns(c);
    attr.nlink++;
    write_behind_know(c, &attr);
    set_name(c, parent, name, inode);
    dir_changed(c, parent, 0);
    encode_meta_link(
        &body, &(struct msg_meta_link){
                   .caller = meta_caller(who), .inode = inode, .parent = parent, .name = name});
    queue_add(c, MSG_meta_link, &body, (struct kept_queued){{inode}, {parent}});
    file_overlay(c, &attr);
    done(arg, 0, &attr);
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

/* The same, if write-behind may delete that inode with its name: it is no directory, has no other
 * name, and is not in use here. A large file needs a log entry of its own, because a batch of such
 * removals would keep the leader busy for too long. */
static const struct wire_attr *find_victim(struct client *c, uint64_t parent, struct slice name)
{
    const struct wire_attr *attr = find_private(c, parent, name);
    bool goes = attr && !S_ISDIR(attr->mode) && attr->nlink == 1 && !file_find(c, attr->inode);
    return goes && attr->size <= VICTIM_BYTES ? attr : NULL;
}

/* The entry's inode, if write-behind may remove the entry: an empty directory that was made here,
 * one of several names of a file that was made here, or a victim. A taken directory may have
 * snapshots, which the mount cannot see, and for which the leader would refuse the rmdir (L59). */
static const struct wire_attr *find_removable(struct client *c, uint64_t parent, struct slice name)
{
    const struct wire_attr *attr = find_private(c, parent, name);
    if (attr && S_ISDIR(attr->mode))
        return inode_is_made_here(c, attr->inode) && attr_cache_is_empty(&c->cache, attr->inode)
                   ? attr
                   : NULL;
    bool stays = attr && attr->nlink > 1 && inode_is_made_here(c, attr->inode);
    return stays ? attr : find_victim(c, parent, name);
}

bool write_behind_remove(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, bool is_dir, client_attr_fn *done, void *arg)
{
    const struct wire_attr *known =
        changeable_dir(c, who, parent) ? find_removable(c, parent, name) : NULL;
    struct bytes body = {0};
    if (!known || (S_ISDIR(known->mode) != 0) != is_dir)
        return false;
    struct wire_attr attr = *known;
    attr.ctime_ns = client_time_ns(c);
    attr.nlink = is_dir ? 0 : attr.nlink - 1;
    set_name(c, parent, name, 0);
    dir_changed(c, parent, is_dir ? -1 : 0);
    if (S_ISREG(attr.mode) && attr.nlink == 0)
        forget(c, attr.inode);
    else
        write_behind_know(c, &attr); /* a program may have a descriptor */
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
                                                            .closed = attr.nlink ? 0 : attr.inode,
                                                            .removal = by->id,
                                                            .program = slice_str(by->program)});
    queue_add(c, is_dir ? MSG_meta_rmdir : MSG_meta_unlink, &body,
              (struct kept_queued){{regular_inode_of(&attr)}, {parent}});
    file_overlay(c, &attr);
    done(arg, 0, &attr);
    return true;
}

/* Renames only within one export and one quota. It moves no directory, because two mounts could
 * move directories into each other (L9). The new name must be free, or belong to a victim. A taken
 * file replaces no other, because only the leader knows whether its last writer has synced it
 * (D43). */
bool write_behind_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, uint64_t new_parent, struct slice new_name,
                         client_attr_fn *done, void *arg)
{
    const struct wire_attr *from = changeable_dir(c, who, parent),
                           *to = changeable_dir(c, who, new_parent);
    bool may = export_of(parent) == export_of(new_parent) && from && to &&
               credit_is_same_quota(c, from, to);
    const struct wire_attr *known = may ? find_private(c, parent, name) : NULL;
    const struct wire_attr *old = known ? find_victim(c, new_parent, new_name) : NULL;
    struct bytes body = {0};
    if (!known || S_ISDIR(known->mode) || (!old && !is_free(c, new_parent, new_name)) ||
        (old && (!inode_is_made_here(c, known->inode) || old->inode == known->inode)))
        return false;
    struct wire_attr attr = *known;
    uint64_t replaced = old ? old->inode : 0;
    attr.ctime_ns = client_time_ns(c);
    set_name(c, parent, name, 0);
    set_name(c, new_parent, new_name, attr.inode);
    if (replaced != 0)
        forget(c, replaced);
    write_behind_know(c, &attr);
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
              (struct kept_queued){{regular_inode_of(&attr), replaced}, {parent, new_parent}});
    done(arg, 0, &attr);
    return true;
}

/* The sync of the moved file has failed, so its queued rename must not replace the good file (D63).
 * The rename becomes an unlink of the old name. That leaves the same names as the rename would, so
 * later changes by name stay valid. The mount keeps the moved file's delegation, so the file lives
 * on as an orphan, and later changes of its attributes stay valid, too. The cache is wrong from now
 * on, and the recall drops it. */
uint16_t write_behind_take_back_rename(struct client *c, struct bytes *body)
{
    struct bytes rename = *body;
    struct msg_meta_rename m;
    CHECK(decode_meta_rename(bytes_slice(&rename), &m) == 0);
    *body = (struct bytes){0};
    encode_meta_unlink(body, &(struct msg_meta_unlink){.caller = m.caller,
                                                       .parent = m.parent,
                                                       .name = m.name,
                                                       .closed = m.closed,
                                                       .removal = m.removal,
                                                       .program = m.program});
    bytes_release(&rename);
    c->behind.is_unleased = true;
    write_behind_recalled(c);
    return MSG_meta_unlink;
}

/* ---- recalls ---- */

/* Step 2 of a recall. The inodes are leased like any other from now on. If the leader has not
 * leased all of them (is_unleased), the client drops its cache, and step 3 waits until the kernel's
 * copy has expired. */
static void on_queue_sent(void *arg, int status)
{
    struct client *c = arg;
    struct client_write_behind *behind = &c->behind;
    uint64_t now_ms = loop_now_ms();
    if (status != 0 || c->closing || !behind->is_recalled)
        return;
    bool is_again = behind->gone_ms != 0 && now_ms < behind->gone_ms + BACKOFF_MS;
    uint64_t gone_ms =
        now_ms + (behind->is_unleased ? attr_cache_recall_all(&c->cache, client_lease_ms()) : 0);
    behind->gone_ms = gone_ms > behind->gone_ms ? gone_ms : behind->gone_ms;
    behind->backoff_ms = is_again ? behind->gone_ms + BACKOFF_MS : 0;
    behind->from = behind->next;
    behind->is_recalled = behind->is_unleased = false;
}

void write_behind_recalled(struct client *c)
{
    if (c->behind.is_recalled)
        return;
    c->behind.is_recalled = true;
    queue_wait(c, 0, on_queue_sent, c);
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

/* Keeps is_asked, because a request for numbers that is in flight moves to the next session. */
void write_behind_lost(struct client *c)
{
    c->behind = (struct client_write_behind){.is_asked = c->behind.is_asked};
}

/* True if changes were queued since the request, and the inode was private then or is now. It may
 * have been recalled meanwhile, and the reply may even have a lease, although the leader has read
 * the inode before these changes arrived. For a taken inode, the position of its last change
 * decides. */
bool write_behind_is_newer(const struct meta_op *op, uint64_t inode)
{
    uint64_t number = number_of_inode(inode);
    bool was_private = number >= op->private_from && number < op->private_next;
    bool has_changed = op->call.after != op->c->queue.added; /* queued since the request */
    return ((was_private || inode_is_made_here(op->c, inode)) && has_changed) ||
           dir_deleg_has_changes_after(op->c, inode, op->call.after);
}
