/* Copies a small, plain file into a cluster with a *put*: one step that creates the durable file
 * under its final name (copy.h). file.c tries this before it uses a temporary name. `from` is
 * the open source file. */
#include <sys/stat.h>

#include "common/base/check.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

/* The first put takes a block of 131,072 inode numbers. A run of fewer files is not worth that. */
enum { PUT_FROM = 16 };

static bool has_no_xattrs(const struct node *from)
{
    struct xattrs all = {0};
    int status = from->entry.may_have_xattrs ? from->dir->side->ops->xattrs(from, &all) : 0;
    bool has_none = status == 0 && all.count == 0 && !all.lacks_nfs4_acl;
    xattrs_release(&all);
    return has_none;
}

/* True if the file suits a put, which writes no holes and no extended attributes, always
 * replaces an existing name, and leaves no chance to verify first. c->serial counts the
 * temporary names of this run, and so the files that were copied without a put. */
bool copy_may_put(const struct bulk_copy *c, const struct copy_job *j, const struct node *from)
{
    const struct client *client = j->in->to->side->client;
    const struct entry *now = &from->entry;
    return client && client_may_put(client) && c->serial >= PUT_FROM && !c->avoids_put &&
           !c->options.verify && !c->options.ignore_existing /* a put replaces */ &&
           now->size <= PUT_BYTES_MAX && now->stored >= now->size && has_no_xattrs(from);
}

/* -ERR_NOT_SUPPORTED: a put could not keep the layout of the old file, so the caller must copy. */
int copy_put(struct bulk_copy *c, const struct copy_job *j, const struct node *from,
             struct entry *ret_made)
{
    const struct entry *now = &from->entry;
    struct dir *to = j->in->to;
    struct buf *data = NULL;
    int status = now->size > 0 ? copy_read_piece(from->file, 0, now->size, &data) : 0;
    if (status == 0)
        status = copy_check_unchanged(from);
    if (status == 0) {
        copy_pace(c, now->size);
        status = c->over;
    }
    if (status == 0) {
        CHECK(copy_may_change(c));
        CHECK(!c->options.ignore_existing && !c->options.verify);
        status = to->side->ops->put(to, j->target, &j->to, now, data, ret_made);
        /* Each refusal leaves a dead chunk, and a full quota would refuse all files. */
        c->avoids_put |= status != 0 && status != -ERR_NOT_SUPPORTED && !copy_may_pass(status);
    }
    buf_unref(data);
    if (status != 0)
        return status;
    c->counts.bytes_done += now->size;
    copy_tell_owner(c, now, ret_made);
    return 0;
}
