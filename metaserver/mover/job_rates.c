/* Measures the rates of jobs, and computes each target's rate limits (job_rates.h).
 *
 * A job's limit holds for the whole cluster, but each target throttles only itself. So the leader
 * divides the limit among the job's *sources*, the targets that send for it now, which it reads
 * from the shard table. A source reports one total for all its resyncs. Each job is credited with
 * its share of that total, by the number of shards that the source sends for it.
 *
 * All this affects only speed and progress reports. A new leader starts measuring from zero.
 *
 * A *run* is the record of one running job. A target gets the lower of two limits: its part of the
 * jobs' rates, and its part of its server's background_bandwidth. For example, a drain with a limit
 * of 90 MB/s and three sources allows each 30 MB/s. A limit of 0 means none, so no computed limit
 * may round down to 0. */
#include "metaserver/mover/job_rates.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

void pace_release(struct pace *p)
{
    free(p->sources);
    census_destroy(p->census);
    *p = (struct pace){.sources = NULL};
}

/* ---- runs ---- */

static struct pace_run *run_of(const struct pace *p, uint32_t job)
{
    for (unsigned i = 0; i < JOBS_RUNNING_MAX && job != 0; i++)
        if (p->runs[i].job == job)
            return (struct pace_run *)(uintptr_t)&p->runs[i];
    return NULL;
}

static void run_free(struct pace *p, struct pace_run *run)
{
    *run = (struct pace_run){.job = 0};
    for (unsigned i = 0; i < p->source_count; i++)
        p->sources[i].moves[run - p->runs] = 0;
}

static void run_add(struct pace *p, uint32_t job)
{
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++)
        if (p->runs[i].job == 0) {
            p->runs[i].job = job;
            return;
        }
}

static void run_sample(struct pace_run *run, uint64_t now_ms)
{
    enum { SAMPLES = PACE_WINDOW_S + 1 };
    if (run->sample_count > 0 && now_ms < run->samples[run->newest].at_ms + 1000)
        return;
    run->newest = run->sample_count > 0 ? (run->newest + 1) % SAMPLES : 0;
    run->samples[run->newest].at_ms = now_ms;
    run->samples[run->newest].sent_bytes = run->sent_bytes;
    run->sample_count += run->sample_count < SAMPLES;
}

static void look_at_jobs(struct pace *p, const struct fs *fs, uint64_t now_ms)
{
    unsigned count;
    const struct job *jobs = fs_jobs(fs, &count);
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        const struct job *j = p->runs[i].job ? fs_job(fs, p->runs[i].job) : NULL;
        if (p->runs[i].job && (!j || !job_is_running(j)))
            run_free(p, &p->runs[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        if (!job_is_running(&jobs[i]))
            continue;
        if (!run_of(p, jobs[i].number))
            run_add(p, jobs[i].number);
        struct pace_run *run = run_of(p, jobs[i].number);
        if (!run)
            continue;
        run->rate_max = jobs[i].rate_max;
        run_sample(run, now_ms);
    }
}

/* ---- sources ---- */

static struct pace_source *source_of(const struct pace *p, uint32_t target)
{
    unsigned low = 0, high = p->source_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (p->sources[middle].target == target)
            return &p->sources[middle];
        if (p->sources[middle].target < target)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

/* Makes one source for each target. An idle source keeps its last shares, because a later heartbeat
 * may still report bytes for them. */
static void make_sources(struct pace *p, const struct shard_table *t)
{
    struct pace_source *sources = xcalloc(t->target_count + 1, sizeof *sources);
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct pace_source *old = source_of(p, t->targets[i].id);
        if (old)
            sources[i] = *old;
        sources[i].target = t->targets[i].id;
        sources[i].sends = 0;
    }
    free(p->sources);
    p->sources = sources;
    p->source_count = t->target_count;
}

/* `sender` fills `count` members of the shard; `is_moving`: one is its incoming target. */
static void add_sends(struct pace *p, const struct fs *fs, const struct shard *s, uint32_t sender,
                      unsigned count, bool is_moving)
{
    struct pace_source *source = source_of(p, sender);
    CHECK(source != NULL);
    if (source->sends == 0) {
        source->shares = 0;
        memset(source->moves, 0, sizeof source->moves);
    }
    source->sends += count;
    source->shares = source->sends;
    if (!is_moving)
        return;
    const struct job *j = fs_job_draining(fs, s->move.outgoing);
    const struct pace_run *run = j ? run_of(p, j->number) : NULL;
    if (run)
        source->moves[run - p->runs]++;
}

/* Counts the resyncs of one shard. In a warm shard, the last in-sync member sends to all that are
 * not in sync. In a cold shard, each member rebuilds its own parts, and so counts as its own
 * source. */
static void count_sends(struct pace *p, const struct fs *fs, unsigned layout, uint32_t number)
{
    const struct shard_table *t = fs_shard_table(fs);
    const struct shard *s = &t->shards[layout][number];
    struct chain_view chain = shard_table_chain(t, layout, number);
    bool is_moving = s->move.incoming && s->move.state == SLOT_SYNCING;
    if (chain.insync_count > 0 && chain.member_count > chain.insync_count)
        add_sends(p, fs, s, chain.member[chain.insync_count - 1],
                  chain.member_count - chain.insync_count, is_moving);
    if (layout_is_cold(layout) && is_moving)
        add_sends(p, fs, s, s->move.incoming, 1, true);
    for (unsigned i = 0; layout_is_cold(layout) && i < layout_copies(layout); i++)
        if (s->slot[i].state == SLOT_SYNCING)
            add_sends(p, fs, s, s->slot[i].target, 1, false);
}

static void look_at_table(struct pace *p, const struct fs *fs)
{
    const struct shard_table *t = fs_shard_table(fs);
    make_sources(p, t);
    if (!p->census)
        p->census = census_create();
    census_update(p->census, t);
    TABLE_EACH(layout)
        CENSUS_EACH_BUSY(n, p->census, layout)
            count_sends(p, fs, layout, n);
    for (unsigned r = 0; r < JOBS_RUNNING_MAX; r++) {
        p->runs[r].sources = 0;
        for (unsigned i = 0; i < p->source_count; i++)
            p->runs[r].sources += p->sources[i].sends > 0 && p->sources[i].moves[r] > 0;
    }
    p->table_version = t->version;
}

void pace_look(struct pace *p, const struct fs *fs, uint64_t now_ms)
{
    look_at_jobs(p, fs, now_ms);
    if (fs_shard_table(fs)->version != p->table_version)
        look_at_table(p, fs);
}

/* ---- rates ---- */

void pace_sent(struct pace *p, uint32_t target, uint64_t bytes)
{
    const struct pace_source *source = source_of(p, target);
    for (unsigned r = 0; source && source->shares > 0 && r < JOBS_RUNNING_MAX; r++)
        p->runs[r].sent_bytes += bytes / source->shares * source->moves[r] +
                                 bytes % source->shares * source->moves[r] / source->shares;
}

void pace_copied(struct pace *p, uint32_t job, uint64_t bytes)
{
    struct pace_run *run = run_of(p, job);
    if (run)
        run->sent_bytes += bytes;
}

uint64_t pace_rate(const struct pace *p, uint32_t job, uint64_t now_ms)
{
    enum { SAMPLES = PACE_WINDOW_S + 1 };
    const struct pace_run *run = run_of(p, job);
    if (!run || run->sample_count == 0)
        return 0;
    unsigned oldest = (run->newest + SAMPLES + 1 - run->sample_count) % SAMPLES;
    uint64_t ms = now_ms - run->samples[oldest].at_ms;
    uint64_t bytes = run->sent_bytes - run->samples[oldest].sent_bytes;
    /* The first second is too short to tell. */
    return ms < 1000 ? 0 : bytes / ms * 1000 + bytes % ms * 1000 / ms;
}

/* The limit that the source's jobs set; 0 = none. */
static uint64_t allowed_by_jobs(const struct pace *p, const struct pace_source *source)
{
    uint64_t sum = 0;
    uint32_t moves = 0;
    for (unsigned r = 0; r < JOBS_RUNNING_MAX; r++) {
        const struct pace_run *run = &p->runs[r];
        if (source->moves[r] == 0)
            continue;
        if (run->rate_max == 0)
            return 0;
        moves += source->moves[r];
        sum += run->sources > 0 ? run->rate_max / run->sources : run->rate_max;
    }
    if (moves < source->sends)
        return 0; /* it repairs, too */
    return sum > 0 ? sum : 1;
}

/* The limit for a target that sends nothing now. It may become a job's source before its next
 * heartbeat, and would else send without a limit until then. */
static uint64_t allowed_at_first(const struct pace *p)
{
    uint64_t sum = 0;
    for (unsigned r = 0; r < JOBS_RUNNING_MAX; r++) {
        const struct pace_run *run = &p->runs[r];
        if (run->sources > 0 && run->rate_max == 0)
            return 0;
        if (run->sources > 0)
            sum += run->rate_max > run->sources ? run->rate_max / (run->sources + 1) : 1;
    }
    return sum;
}

/* The limit is that of a server: targets on one host, or at one address, share it. */
static bool same_server(const struct target *a, const struct target *b)
{
    return strcmp(a->host, b->host) == 0 || strcmp(a->address, b->address) == 0;
}

/* The target's part of background_bandwidth, which the targets of a server share equally. A target
 * that both resyncs and copies gets half of that for each. */
static uint64_t allowed_by_policy(const struct pace *p, const struct fs *fs, uint32_t target)
{
    const struct pace_source *source = source_of(p, target);
    const struct shard_table *t = fs_shard_table(fs);
    const struct target *self = shard_table_target(t, target);
    uint64_t limit = fs_config(fs, CONFIG_background_bandwidth);
    unsigned count = 0;
    for (unsigned i = 0; self && limit > 0 && i < t->target_count; i++)
        count += t->targets[i].state == TARGET_UP && same_server(&t->targets[i], self);
    if (source && source->sends > 0 && source->is_copying)
        count *= 2;
    if (limit == 0 || count < 2)
        return limit;
    return limit / count > 0 ? limit / count : 1;
}

/* The stricter of two limits, where 0 means no limit. */
static uint64_t lower(uint64_t a, uint64_t b)
{
    if (a == 0 || b == 0)
        return a + b;
    return a < b ? a : b;
}

uint64_t pace_allowed(const struct pace *p, const struct fs *fs, uint32_t target)
{
    const struct pace_source *source = source_of(p, target);
    uint64_t jobs = source && source->sends > 0 ? allowed_by_jobs(p, source) : allowed_at_first(p);
    return lower(allowed_by_policy(p, fs, target), jobs);
}

uint64_t pace_allowed_copies(struct pace *p, const struct fs *fs, uint32_t target, bool is_copying,
                             uint64_t by_jobs)
{
    struct pace_source *source = (struct pace_source *)(uintptr_t)source_of(p, target);
    if (source)
        source->is_copying = is_copying;
    return lower(allowed_by_policy(p, fs, target), by_jobs);
}
