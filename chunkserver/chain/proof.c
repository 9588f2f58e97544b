/* The authority after a full restart (docs/internals/authority.md). Its disk may be old or damaged,
 * so it takes the highest version of each chunk from its witnesses: when a client needs the chunk
 * (proof_load), and in one *walk* through the inventory of each witness (proof_look). When all
 * walks have ended, it reports REPORT_COMPARED, and only then do resyncs begin.
 *
 * The shard table marks a slot that is no longer in sync as *complete* while nothing was
 * acknowledged without it. Witnesses are chosen by that mark, so it must stay true. Before its
 * first acknowledgement, the chain therefore asks the leader to clear the mark (REPORT_WRITES), and
 * waits for the new epoch. `wants_writes` is set during that wait. The leader clears the mark,
 * too, before it makes a promise of its own. A witness without the mark is *late*: it only supplies
 * what the authority cannot use (H12).
 *
 * chain_shard.proof summarizes the marks. `present` and `away` count the witnesses that are up and
 * down. `waits` means that the shard serves nothing until a witness returns. `went_back` means that
 * this disk is known to be in an older state, so it keeps only chunks that a witness vouches
 * for. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

/* A report is repeated after this many times retry_ms. */
enum { REPORT_REPEAT = 5 };

void proof_set(struct chain_shard *s, struct shard_proof proof)
{
    s->proof = shard_is_insync(s) ? proof : (struct shard_proof){0};
    bool has_witnesses = s->proof.present + s->proof.away > 0;
    s->has_gone_back = s->proof.went_back || (s->has_gone_back && has_witnesses);
    s->wants_writes = false;
}

/* ---- which copy wins ---- */

/* True if their copy shall replace ours. The higher version wins, unless ours is usable and was
 * relied on: what they have beyond it was never acknowledged, and may be torn (H12). At equal
 * versions, any usable copy beats a damaged one, and a clean copy beats a suspect. */
bool chain_copy_is_better(const struct chain_copy *theirs, const struct chain_copy *ours)
{
    int order = version_compare(theirs->version, ours->version);
    if (!theirs->exists || theirs->damaged || version_is_zero(theirs->version))
        return false; /* zero: it was being filled */
    if (!ours->exists)
        return true;
    if (order > 0)
        return !ours->is_relied_on || ours->damaged || version_is_zero(ours->version);
    /* A damaged copy's version comes from the index. If the copy is suspect, that version may never
     * have been acknowledged. */
    if (ours->damaged)
        return order == 0 || ours->suspect;
    /* The header of a suspect may be newer than its blocks. */
    return order == 0 && ours->suspect && !theirs->suspect && !theirs->lost;
}

/* True if their copy, usable or not, shows that ours is not old. */
bool chain_copy_is_vouched(const struct chain_copy *theirs, const struct chain_copy *ours)
{
    return theirs->exists && !version_is_zero(theirs->version) &&
           version_compare(theirs->version, ours->version) <= 0;
}

/* True if our copy is gone or damaged, although theirs is better, and was flushed. */
bool chain_copy_is_lacking(const struct chain_copy *theirs, const struct chain_copy *ours)
{
    return (!ours->exists || ours->damaged) && chain_copy_is_better(theirs, ours) &&
           !theirs->suspect;
}

/* ---- loads ---- */

/* True if each load of a chunk must ask the witnesses. */
bool proof_asks(const struct chain_shard *s)
{
    return s->proof.present > 0 && !s->proof.waits;
}

void proof_load(struct chain *c, struct chain_chunk *k)
{
    struct chain_shard *s = k->shard;
    CHECK(shard_is_insync(s) && !s->proof.waits);
    struct chain_action *a = action_create(c, ACTION_ADOPT, s, k);
    struct chain_work *w = work_action(c, CHAIN_WORK_STORE_ADOPT, s, a);
    w->went_back = s->proof.went_back;
    /* After the operator has accepted a disk that went back, its witnesses lack the complete mark,
     * too. But they may have acknowledged writes that this disk has lost. */
    w->is_relied_on = !s->proof.has_complete && !s->has_gone_back;
    for (unsigned i = 0, count = 0; i < s->member_count && count < COPIES_MAX; i++)
        if (s->members[i].is_witness)
            w->witnesses[count++] = s->members[i].target;
}

/* ---- the walk ---- */

/* A listing has one flag for suspect, damaged and lost. */
static struct chain_copy copy_of(const struct chain_inventory *entry)
{
    if (!entry)
        return (struct chain_copy){0};
    return (struct chain_copy){
        .exists = true, .suspect = entry->suspect, .version = entry->version};
}

/* Examines one chunk of a walk; NULL = that side has none. True if the chunk must be loaded, which
 * compares it in full with the witnesses. */
bool proof_look(struct chain *c, const struct resync *job, const struct chain_inventory *own,
                const struct chain_inventory *peer)
{
    const struct chain_shard *s = job->shard;
    struct chain_copy ours = copy_of(own), theirs = copy_of(peer);
    /* Here the roles are swapped: the witness lacks a chunk that this target has had since before
     * its start. The leader is told, because that disk may be faulty. */
    if (own && own->version.epoch < s->first_epoch && chain_copy_is_lacking(&ours, &theirs)) {
        struct chain_work *w = work_add(c, CHAIN_WORK_LACKING, s);
        w->target = s->members[job->member].target;
        w->chunk = own->id;
    }
    /* A disk that went back must check each chunk for which the listing may not vouch. */
    if (own && s->proof.went_back && (!peer || peer->suspect || version_is_zero(peer->version)))
        return true;
    return peer && (ours.suspect || chain_copy_is_better(&theirs, &ours));
}

void proof_walked(struct chain *c, struct resync *job)
{
    struct chain_shard *s = job->shard;
    CHECK(job->compares && s->members[job->member].is_witness);
    job->is_compared = true;
    for (unsigned i = 0; i < s->member_count; i++)
        if (s->members[i].is_witness && !(s->members[i].job && s->members[i].job->is_compared))
            return; /* an early resync could miss the best copy (H4) */
    member_report(c, s, job->member, REPORT_COMPARED);
}

/* ---- acknowledgements ---- */

/* True if writes are waiting for the walks to end. */
bool proof_is_urgent(const struct chain_shard *s)
{
    return s->wants_writes && proof_asks(s);
}

/* True if a client's sync must give the chunk a new version. The witnesses miss the sync. After a
 * power cut, a witness may have the same or a later header over older blocks, and its copy would
 * win (D37). A version of this epoch beats all versions of the witnesses. */
bool proof_versions_sync(const struct chain_chunk *k)
{
    const struct chain_shard *s = k->shard;
    return s->proof.present + s->proof.away > 0 && k->latest.epoch < s->epoch;
}

/* Asks the leader to clear the "complete" marks, but only after all witnesses were compared. A
 * witness without the mark would not be asked after another crash. */
static void report_writes(struct chain *c, struct chain_shard *s)
{
    if (!s->wants_writes || c->now_ms < s->writes_report_ms || proof_asks(s))
        return;
    CHECK(shard_is_insync(s) && s->proof.has_complete);
    struct chain_work *w = work_add(c, CHAIN_WORK_REPORT, s);
    w->target = c->options.target;
    w->report = REPORT_WRITES;
    s->writes_report_ms = c->now_ms + REPORT_REPEAT * (int64_t)c->options.retry_ms;
}

/* Call it before an acknowledgement. True if that must wait, because a slot is still marked
 * complete. The first such call asks the leader to clear the mark. */
bool proof_holds_acks(struct chain *c, struct chain_shard *s)
{
    if (!s->proof.has_complete)
        return false;
    if (!s->wants_writes) {
        s->wants_writes = true;
        s->writes_report_ms = c->now_ms;
        report_writes(c, s);
    }
    return true;
}

void proof_tick(struct chain *c, struct chain_shard *s)
{
    report_writes(c, s);
}
