/* The authority after a full restart (docs/internals/authority.md). Its disk may be old or damaged,
 * so it takes the highest version of each chunk from its witnesses: when a client needs the chunk,
 * and in one walk with each of them. This file also keeps the mark "complete" true: the chain
 * acknowledges nothing without such a slot until the leader has cleared the mark. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

enum { REPORT_REPEAT = 5 };

/* ---- which copy wins ---- */

bool chain_copy_is_better(const struct chain_copy *theirs, const struct chain_copy *ours)
{
    int order = version_compare(theirs->version, ours->version);
    if (!theirs->exists || theirs->damaged || version_is_zero(theirs->version))
        return false; /* zero: it was being filled */
    if (!ours->exists || order > 0)
        return true;
    /* A damaged copy's version comes from the index. If the copy is suspect, that version may never
     * have been acknowledged. */
    if (ours->damaged)
        return order == 0 || ours->suspect;
    /* The header of a suspect may be newer than its blocks. */
    return order == 0 && ours->suspect && !theirs->suspect && !theirs->lost;
}

bool chain_copy_is_vouched(const struct chain_copy *theirs, const struct chain_copy *ours)
{
    return theirs->exists && !version_is_zero(theirs->version) &&
           version_compare(theirs->version, ours->version) <= 0;
}

bool chain_copy_is_lacking(const struct chain_copy *theirs, const struct chain_copy *ours)
{
    return (!ours->exists || ours->damaged) && chain_copy_is_better(theirs, ours) &&
           !theirs->suspect;
}

/* ---- loads ---- */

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

bool proof_look(struct chain *c, const struct resync *job, const struct chain_inventory *own,
                const struct chain_inventory *peer)
{
    const struct chain_shard *s = job->shard;
    struct chain_copy ours = copy_of(own), theirs = copy_of(peer);
    if (own && own->version.epoch < s->first_epoch && chain_copy_is_lacking(&ours, &theirs)) {
        struct chain_work *w = work_add(c, CHAIN_WORK_LACKING, s);
        w->target = s->members[job->member].target;
        w->chunk = own->id;
    }
    if (own && s->proof.went_back && (!peer || peer->suspect || version_is_zero(peer->version)))
        return true; /* chain_copy_is_vouched */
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

bool proof_is_urgent(const struct chain_shard *s)
{
    return s->wants_writes && proof_asks(s);
}

/* A witness misses this sync. After a power cut it may have the same or a later header over older
 * blocks, and its copy would win (D37). A version of this epoch beats all of the witness's. */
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
