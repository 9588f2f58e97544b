/* Metadata write-behind: inode numbers in advance, and many changes in one entry
 * (docs/internals/coherence.md). */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* ---- numbers ---- */

uint64_t fs_block_of(struct fs_view *v, uint64_t session)
{
    struct window w;
    return window_get(v, session, &w) == 0 ? block_of_inode(w.number) : 0;
}

int number_use(struct op *o, uint64_t number, uint64_t parent)
{
    uint64_t session = o->result->session, plain = number_of_inode(number);
    struct window w;
    int status = window_get(o->view, session, &w);
    if (status)
        return status;
    bool is_free = w.number != 0 && block_of_inode(number) == block_of_inode(w.number) &&
                   plain > w.number && export_of(number) == export_of(parent);
    if (!is_free) /* the client goes on with the number that it has chosen */
        return o->block != 0 ? -ERR_INVALID : 0;
    if (o->check_only)
        return 0;
    w.number = plain;
    window_put(o->fs, session, &w);
    o->number = number;
    o->generation = w.generation;
    return 0;
}

/* Who asks again and again could use up all numbers: half of them are for files that are made
 * without this. */
int op_meta_numbers(struct op *o, const struct msg_meta_numbers *m)
{
    struct fs_state *s = &o->fs->state;
    struct window w;
    int status = window_get(o->view, m->caller.session, &w);
    if (status == 0 && s->inode_next >= (uint64_t)1 << (EXPORT_SHIFT - 1))
        status = -ERR_LIMIT;
    if (status || o->check_only)
        return status;
    o->result->block = block_of_inode(s->inode_next - 1) + 1;
    w.number = o->result->block << NUMBERS_SHIFT;
    w.generation = first_generation(o);
    window_put(o->fs, m->caller.session, &w);
    s->inode_next = (o->result->block + 1) << NUMBERS_SHIFT;
    encode_meta_numbers_r(o->reply, &(struct msg_meta_numbers_r){.first = w.number + 1,
                                                                 .count = (1u << NUMBERS_SHIFT) - 1,
                                                                 .generation = w.generation});
    return 0;
}

/* ---- many changes ---- */

bool may_touch(const struct op *o, uint64_t inode)
{
    return o->block == 0 ||
           (block_of_inode(inode) == o->block && number_of_inode(inode) >= o->private_from);
}

static bool is_own(void *arg, uint64_t *inode)
{
    return may_touch(arg, *inode);
}

static int run_one(struct op *o, const struct rec_change *c)
{
    bool is_plain = c->code == MSG_meta_create || c->code == MSG_meta_mkdir ||
                    c->code == MSG_meta_symlink || c->code == MSG_meta_unlink ||
                    c->code == MSG_meta_rmdir || c->code == MSG_meta_rename ||
                    c->code == MSG_meta_setattr || c->code == MSG_meta_commit;
    int status = is_plain ? msg_each_inode(c->code, c->body, is_own, o, NULL) : -ERR_INVALID;
    return status ? status : op_run(o, c->code, c->body);
}

/* The changes before the failed one stay. The client has acknowledged later ones, which are lost
 * (L8). So its session ends here, and no other client waits for its private inodes. */
int op_meta_many(struct op *o, const struct msg_meta_many *m)
{
    struct slice cursor = m->changes.raw;
    struct rec_change change;
    int64_t now_ns = o->now_ns;
    int status = 0;
    o->block = fs_block_of(o->view, m->caller.session);
    if (o->block == 0 || m->changes.count > MANY_MAX)
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    while (status == 0 && rec_change_next(&cursor, &change)) {
        o->now_ns = change.time_ns < now_ns ? change.time_ns : now_ns;
        o->number = 0;
        status = run_one(o, &change);
        bytes_clear(o->reply);
    }
    if (status == 0)
        return reply_done(o);
    (void)op_session_expire(o, &(struct msg_session_expire){.session = m->caller.session});
    return status;
}
