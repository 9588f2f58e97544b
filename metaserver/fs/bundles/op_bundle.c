/* The commands that make a bundle (docs/internals/bundles.md, "Packing"). The leader proposes them
 * (metaserver/jobs/bundling.c), and each checks its conditions again.
 *
 * Why a commit is safe: each member was sealed before it was read, so its id still stands for the
 * bytes in the bundle. The bundle's row has existed since before its first write, so no inventory
 * has called it dead. And its number is used once, so no delete of an earlier try can meet it. */
#include "metaserver/fs/bundles/bundles.h"
#include "common/base/check.h"
#include "metaserver/fs/chunks/footprint.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

/* E13: after a restore, a newer backup may still be restored over this one. */
static int packing_check(const struct op *o)
{
    return fs_config(o->fs, CONFIG_hold_deletes) ? -ERR_REFUSED : 0;
}

/* -ERR_FILE_OPEN: the file has changed since the leader found all its writes flushed. */
int op_bundle_seal(struct op *o, const struct msg_bundle_seal *m)
{
    struct inode i;
    int status = packing_check(o);
    if (status == 0)
        status = inode_get(o->view, m->inode, &i);
    if (status != 0)
        return status;
    if (!S_ISREG(i.mode) || !slot_may_pack(&i.first))
        return -ERR_INVALID;
    status = i.moving_layout ? -ERR_FILE_OPEN : slot_seal(o, &i, &i.first, m->data_version);
    return status != 0 || o->check_only ? status : reply_done(o);
}

int op_bundle_begin(struct op *o, const struct msg_bundle_begin *m)
{
    int status = packing_check(o);
    if (status != 0)
        return status;
    if (!layout_is_valid(m->layout) || !layout_set_has(fs_layouts_wanted(o->fs), m->layout) ||
        (m->code != 0 && !layout_is_cold(m->code)) || m->export_id >= o->fs->state.export_next)
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    struct bundle b = {.id = {.inode = number_take(o, m->export_id, m->layout, 2)},
                       .layout = m->layout,
                       .code = m->code,
                       .contents_layout = bundle_contents_layout(m->layout, m->code),
                       .since = o->index};
    if (m->code != 0)
        layout_use(o->fs, m->code);
    layout_use(o->fs, b.contents_layout);
    bundle_put(o->fs, &b);
    encode_bundle_begin_r(o->reply, &(struct msg_bundle_begin_r){.bundle = b.id.inode});
    return 0;
}

static int draft_get(struct op *o, uint64_t number, struct bundle *ret)
{
    return fs_bundle(o->view, &(struct chunk_id){.inode = number}, ret) && ret->members == 0
               ? 0
               : -ERR_NO_ENTRY;
}

/* Sets b->blocks. -ERR_STALE: the cold shard has changed since its members made the parts (E2). */
static int commit_check(const struct op *o, const struct msg_bundle_commit *m, struct bundle *b)
{
    const struct shard_table *t = &o->fs->table;
    struct rec_member member;
    for (struct slice at = m->members.raw; rec_member_next(&at, &member);) {
        b->blocks += member_blocks(member.length);
        if (member.length > MEMBER_BYTES_MAX || b->blocks > CHUNK_BLOCK_COUNT ||
            member.id.index != 0 || export_of(member.id.inode) != export_of(b->id.inode))
            return -ERR_INVALID;
    }
    if (m->members.count > BUNDLE_MEMBERS_MAX || m->cold.layout != b->code)
        return -ERR_INVALID;
    if (b->code == 0)
        return 0;
    if (!cold_is_valid(&m->cold) || cold_blocks(&m->cold) != b->blocks ||
        m->cold.warm_layout != b->layout)
        return -ERR_INVALID;
    const struct shard *s =
        shard_table_shard(t, b->code, ring_shard_of_chunk(b->id.inode, 0, t->shard_count));
    return shard_cold_is_whole(s, b->code) && s->epoch == m->epoch ? 0 : -ERR_STALE;
}

/* A member that is gone, or has got another place since the leader chose it, is left out. */
static void take_member(struct op *o, struct bundle *b, const struct rec_member *m, uint32_t block,
                        uint32_t job)
{
    struct sealed old;
    if (m->length == 0 || m->is_left_out || !fs_sealed(o->view, &m->id, &old) ||
        old.cold.layout != 0 || old.packed.bundle != m->bundle)
        return;
    CHECK(!o->check_only && m->length <= MEMBER_BYTES_MAX &&
          export_of(m->id.inode) == export_of(b->id.inode));
    member_add(o->fs, b,
               &(struct sealed){.id = m->id,
                                .packed = {b->id.inode, BUNDLE_OF_SERVER, block, m->length},
                                .seq = m->seq,
                                .recoded_index = o->index});
    if (old.packed.bundle == 0)
        garbage_put(o->fs, m->id, b->layout);
    footprint_renew_file(o->fs, m->id.inode);
    if (m->inode != 0 && m->inode != m->id.inode)
        footprint_renew_file(o->fs, m->inode);
    if (job != 0 && cooling_job_check(o, job) == 0)
        cooling_job_count(o, job, m->length);
}

int op_bundle_commit(struct op *o, const struct msg_bundle_commit *m)
{
    struct bundle b;
    struct rec_member member;
    uint32_t block = 0;
    int status = packing_check(o);
    if (status == 0)
        status = draft_get(o, m->bundle, &b);
    if (status == 0)
        status = commit_check(o, m, &b);
    if (status != 0 || o->check_only)
        return status;
    CHECK(b.members == 0 && b.code == m->cold.layout);
    if (b.code != 0) {
        CHECK(cold_is_valid(&m->cold) && cold_blocks(&m->cold) == b.blocks);
        sealed_put(o->fs, &(struct sealed){.id = b.id,
                                           .cold = m->cold,
                                           .compresses = m->compresses != 0,
                                           .data_blocks = b.blocks,
                                           .stored_blocks = m->stored_blocks});
        garbage_put(o->fs, b.id, b.layout);
    }
    b.code = 0;
    b.since = o->index;
    for (struct slice at = m->members.raw; rec_member_next(&at, &member);
         block += member_blocks(member.length))
        take_member(o, &b, &member, block, m->job);
    bundle_put(o->fs, &b);
    if (b.members == 0)
        bundle_discard(o->fs, &b);
    return reply_done(o);
}

/* Does nothing if the bundle has been committed after all. */
int op_bundle_abort(struct op *o, const struct msg_bundle_abort *m)
{
    struct bundle b;
    if (!o->check_only && draft_get(o, m->bundle, &b) == 0)
        bundle_discard(o->fs, &b);
    return reply_done(o);
}
