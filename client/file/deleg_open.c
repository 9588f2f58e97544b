/* What opens, closes and removals of a file do to its delegation, and when an open needs no request
 * or must wait.
 *
 * The leader counts a file as open here for as long as this mount has its delegation, also after
 * the last close. That is why delegs_reopen needs no request. It is also why the close or the
 * removal of a file without a name must end the delegation: no other mount can ask for that file,
 * and the leader would keep its chunks for ever. */
#include "client/file/deleg_private.h"

#include "client/core/clock.h"
#include "client/file/credit.h"

#include "common/base/banned.h"

/* Takes the delegation that came with the reply to an open. A mount with a writer ignores READ, and
 * requests WRITE later: writing back a dirty mapped page needs WRITE, and under READ that page
 * would block all invalidations. `is_counted`: the leader still knows that the file is open
 * here. */
void delegs_opened(struct client *c, uint64_t inode, uint8_t mode, bool is_counted)
{
    const struct client_file *f = file_find(c, inode);
    if (!client_is_mount(c))
        return;
    struct file_deleg *t = file_deleg_get(c, inode);
    t->is_counted = is_counted;
    if (mode != DELEG_MODE_READ || !f || !file_has_writer(f))
        deleg_opened(&t->deleg, mode);
    if (!is_counted)
        file_deleg_pump(t);
}

/* True if the file can be opened without a request: the mount has a sufficient delegation that is
 * certain and not being returned, and still has the attributes and the chunk map. The kernel has
 * checked the caller's permissions. That is not enough if root is squashed. */
bool delegs_reopen(struct client_file *f)
{
    struct client *c = f->c;
    struct file_deleg *t = file_deleg_find(c, f->inode);
    uint8_t needs = file_has_writer(f) ? DELEG_MODE_WRITE : DELEG_MODE_READ;
    if (!t || t->deleg.mode < needs || t->deleg.phase != DELEG_STEADY || t->deleg.is_recalled ||
        t->was_silent || !delegs_are_sure(c) || client_is_squashed(c))
        return false;
    const struct wire_attr *attr = client_known_attr(c, f->inode);
    if (!attr || attr->nlink == 0 || !chunk_map_resume(file_map(f), attr))
        return false;
    if (f->attr.version < attr->version)
        f->attr = *attr;
    (void)file_deleg_get(c, f->inode); /* it is used */
    return true;
}

bool delegs_is_closing(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = file_deleg_find(c, inode);
    return t && t->is_closing && !c->closing;
}

void delegs_closed(const struct client_file *f)
{
    struct file_deleg *t = file_deleg_find(f->c, f->inode);
    if (f->attr.nlink == 0 && f->attr.inode != 0)
        credits_expect_space(f->c);
    if (!t)
        return;
    if (f->attr.nlink == 0 && f->attr.inode != 0) /* no recall will come */
        deleg_recalled(&t->deleg);
    file_deleg_pump(t);
}

/* The file's last name was removed here, and it is not open. `is_said`: the request for the removal
 * has already told the leader so. */
void delegs_removed(struct client *c, uint64_t inode, bool is_said)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (is_said && (!t || (t->deleg.phase == DELEG_STEADY && !t->is_busy))) {
        if (t)
            file_deleg_destroy(t);
        return;
    }
    t = file_deleg_get(c, inode); /* the leader may have taken it for open here */
    deleg_recalled(&t->deleg);
    file_deleg_pump(t);
}

/* True if the mount has or requests READ. An open for writing must wait until that is returned. */
bool delegs_block_writers(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = file_deleg_find(c, inode);
    return t && (t->deleg.mode == DELEG_MODE_READ || (t->deleg.phase == DELEG_REQUESTING &&
                                                      t->deleg.mode_requested == DELEG_MODE_READ));
}

bool delegs_may_be_revoked(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = file_deleg_find(c, inode);
    return t && t->deleg.mode != DELEG_MODE_NONE && (t->was_silent || !delegs_are_sure(c));
}
