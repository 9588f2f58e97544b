/* Turns with files: what it means to open, close and remove one, and what the kernel was told. */
#include "client/file/file_deleg_private.h"

#include <stdlib.h>

#include "client/file/chunk_map.h"

#include "common/base/banned.h"

/* ---- opens ---- */

/* Who may write here needs WRITE, also to read: a page that is changed through a mapping can be
 * written back under nothing less, and would hold up all invalidations. */
void delegs_opened(struct client *c, uint64_t inode, uint8_t hold, bool is_counted)
{
    const struct client_file *f = file_find(c, inode);
    if (!client_is_mount(c))
        return;
    struct file_deleg *t = deleg_get(c, inode);
    t->is_counted = is_counted;
    if (hold != DELEG_MODE_READ || !f || !file_has_writer(f)) /* else it is asked for when wanted */
        deleg_opened(&t->deleg, hold);
    if (!is_counted)
        deleg_pump(t);
}

/* The kernel has looked at the caller's rights, but for a host whose root is nobody. */
bool delegs_reopen(struct client_file *f)
{
    struct client *c = f->c;
    struct file_deleg *t = deleg_find(c, f->inode);
    uint8_t needs = file_has_writer(f) ? DELEG_MODE_WRITE : DELEG_MODE_READ;
    if (!t || t->deleg.hold < needs || t->deleg.phase != DELEG_STEADY || t->deleg.is_asked_back ||
        t->was_silent || !delegs_are_sure(c) || client_is_squashed(c))
        return false;
    const struct wire_attr *attr = client_known_attr(c, f->inode);
    if (!attr || attr->nlink == 0)
        return false;
    if (f->chunks_loaded ? f->chunks_doubtful || f->chunks_copies != attr->copies
                         : !t->kept || !chunk_map_restore(f, t->kept, attr))
        return false;
    if (f->attr.version < attr->version)
        f->attr = *attr;
    (void)deleg_get(c, f->inode); /* it is used */
    return true;
}

void delegs_closed(const struct client_file *f)
{
    struct file_deleg *t = deleg_find(f->c, f->inode);
    if (!t)
        return;
    free(t->kept);
    t->kept = t->deleg.hold != DELEG_MODE_NONE ? chunk_map_keep(f) : NULL;
    if (f->attr.nlink == 0 && f->attr.inode != 0) /* nobody will ask for it */
        deleg_asked_back(&t->deleg);
    deleg_pump(t);
}

void delegs_removed(struct client *c, uint64_t inode, bool is_said)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (is_said && (!t || (t->deleg.phase == DELEG_STEADY && !t->is_busy))) {
        if (t)
            deleg_destroy(t);
        return;
    }
    t = deleg_get(c, inode); /* the leader may have taken it for open here */
    deleg_asked_back(&t->deleg);
    deleg_pump(t);
}

bool delegs_has(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->deleg.hold != DELEG_MODE_NONE;
}

bool delegs_bar_writers(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && (t->deleg.hold == DELEG_MODE_READ ||
                 (t->deleg.phase == DELEG_CLAIMING && t->deleg.mode_claimed == DELEG_MODE_READ));
}

bool delegs_is_doubtful(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->deleg.hold != DELEG_MODE_NONE && (t->was_silent || !delegs_are_sure(c));
}

/* Of a file that is open here the size must be right, or asked for. */
bool delegs_may_show(const struct client *c, uint64_t inode)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (!client_is_mount(c) || !map_get(&c->files, inode))
        return true;
    bool is_ours = t && t->deleg.hold != DELEG_MODE_NONE &&
                   (t->deleg.phase == DELEG_STEADY || t->deleg.phase == DELEG_LINGERING);
    if (is_ours)
        t->deleg.is_told = true;
    return is_ours;
}

bool delegs_was_lost(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->was_lost;
}

bool delegs_is_unclean(const struct client *c, uint64_t inode)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && t->is_unclean;
}

void delegs_set_unclean(struct client *c, uint64_t inode, bool is_unclean)
{
    if (client_is_mount(c))
        deleg_get(c, inode)->is_unclean = is_unclean;
}

/* ---- the kernel ---- */

/* The store locks the last page, as a read does. So the next invalidation waits for it, and no
 * other mount truncates the file before the kernel has this size. */
bool client_size_is_news(struct client *c, uint64_t inode, uint64_t *ret_size)
{
    struct file_deleg *t = deleg_find(c, inode);
    const struct client_file *f = file_find(c, inode);
    uint64_t size = f ? file_size(f) : 0;
    if (!f || !t || t->deleg.hold == DELEG_MODE_NONE || !t->is_shared ||
        (t->is_told && size == t->told_size))
        return false;
    if (size < t->told_size) {
        deleg_shortened(&t->deleg, loop_now_ms());
        t->told_size = size;
    }
    t->is_told = size == 0;
    if (size == 0)
        return false;
    deleg_ran(&t->deleg, &(struct deleg_call){.kind = DELEG_READ, .offset = size - 1, .end = size},
              loop_now_ms());
    *ret_size = size;
    return true;
}

void client_size_told(struct client *c, uint64_t inode, uint64_t size)
{
    struct file_deleg *t = deleg_find(c, inode);
    if (!t)
        return;
    t->told_size = size > t->told_size ? size : t->told_size; /* something was written since */
    t->is_told = true;
}

bool client_may_be_cached(const struct client *c, uint64_t inode, uint64_t from, uint64_t end)
{
    const struct file_deleg *t = deleg_find(c, inode);
    return t && deleg_may_be_cached(&t->deleg, from, end);
}
