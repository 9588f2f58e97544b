/* setattr. A call takes the first of these paths that applies:
 *   1. A new size goes through the data path, as a truncate. Other attributes follow it.
 *   2. Write-behind takes the change, possibly after a wait for a directory delegation.
 *   3. A dirty file is flushed first, if the change depends on its commit.
 *   4. The request goes to the leader at once. */
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include <stdlib.h>

#include "client/ops/dir_deleg.h"
#include "client/ops/write_behind.h"

#include "client/core/clock.h"
#include "client/file/attr.h"
#include "client/file/file.h"

#include "common/base/banned.h"

/* A setattr that has to wait for the data path first. */
struct setattr_steps {
    struct client *c;
    struct client_caller who;
    struct client_file *file; /* a reference */
    bool by_handle;           /* the call came through a handle that is open for writing */
    struct client_setattr set;
    uint64_t deadline_ms;
    client_attr_fn *done;
    void *arg;
};

static struct setattr_steps *steps_new(struct client *c, const struct client_caller *who,
                                       struct client_file *take_file, bool by_handle,
                                       const struct client_setattr *set, client_attr_fn *done,
                                       void *arg)
{
    struct setattr_steps *s = xcalloc(1, sizeof *s);
    s->c = c;
    s->who = caller_keep(who);
    s->file = take_file;
    s->by_handle = by_handle;
    s->set = *set;
    s->deadline_ms = client_deadline(c);
    s->done = done;
    s->arg = arg;
    return s;
}

static void steps_free(struct setattr_steps *s)
{
    file_drop(s->file);
    caller_release(&s->who);
    free(s);
}

static void steps_end(struct setattr_steps *s, int status, const struct wire_attr *attr)
{
    s->done(s->arg, status, attr);
    steps_free(s);
}

static void send_rest(struct setattr_steps *s)
{
    file_send_setattr(s->c, &s->who, s->file->inode, s->file, &s->set, s->by_handle, s->deadline_ms,
                      s->done, s->arg);
    steps_free(s);
}

static void on_size_set(void *arg, int status, const struct wire_attr *attr)
{
    struct setattr_steps *s = arg;
    s->set.valid &= ~(uint32_t)SETATTR_SIZE;
    if (status != 0 || s->set.valid == 0)
        steps_end(s, status, attr);
    else
        send_rest(s);
}

static void on_flushed(void *arg, int status)
{
    struct setattr_steps *s = arg;
    if (status != 0)
        steps_end(s, status, NULL);
    else
        send_rest(s);
}

/* True if a dirty file must be committed before this change. That holds for a new mtime, which a
 * later commit would replace by the time of the last write. It also holds for a new group, because
 * the leader must know the whole size to check that group's quota. Root is exempt from that
 * check. */
static bool needs_commit(const struct client_file *f, const struct client_caller *who,
                         const struct client_setattr *set)
{
    return (set->valid & (SETATTR_MTIME | SETATTR_MTIME_NOW)) != 0 ||
           (f->c->quotas.limits_owners && who->uid != 0 && (set->valid & SETATTR_GID) &&
            set->gid != f->attr.gid);
}

void client_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                    struct client_handle *handle, const struct client_setattr *set,
                    client_attr_fn *done, void *arg)
{
    struct client_file *f = handle ? handle->file : file_find(c, inode);
    bool by_handle = handle && (handle->flags & OPEN_WRITE) != 0;
    if (set->valid & SETATTR_SIZE) {
        if (set->size > CLIENT_FILE_SIZE_MAX) {
            done(arg, -ERR_FILE_TOO_BIG, NULL);
            return;
        }
        struct client_file *held = f ? file_hold(f) : file_get(c, inode);
        struct setattr_steps *s = steps_new(c, who, held, by_handle, set, done, arg);
        file_data_truncate(held, who, set->size, by_handle, s->deadline_ms, on_size_set, s);
        return;
    }
    if (write_behind_setattr(c, who, inode, set, done, arg))
        return;
    if (!f && dir_deleg_first(c, who,
                              &(struct change){MSG_meta_setattr, .inode = inode, .set = *set,
                                               .done = done, .arg = arg}))
        return;
    if (f && f->dirty && needs_commit(f, who, set)) {
        struct setattr_steps *s = steps_new(c, who, file_hold(f), by_handle, set, done, arg);
        file_data_flush(f, FLUSH_CLOSE, s->deadline_ms, on_flushed, s);
        return;
    }
    file_send_setattr(c, who, inode, f, set, by_handle, client_deadline(c), done, arg);
}
