/* In the images of the daemons and the mount. Few of the workloads' messages are large enough for a
 * worker, and a job takes no time in the world. So the site chooses from which size on bytes count
 * as bulk, and a job sleeps before and after it moves them. Meanwhile the loop goes on: it queues
 * frames, cancels calls, pauses connections and closes them. */
#include "common/net/bulk.h"
#include "common/net/transport.h"
#include "tests/sim/cluster/probe.h"
#include "tests/world/world.h"

enum { USUAL_US_MAX = 100, PREEMPTED_US_MAX = 5000, PREEMPTED_ONE_IN = 16 };

typeof(bulk_is_worth) __real_bulk_is_worth, __wrap_bulk_is_worth;
typeof(bulk_start) __real_bulk_start, __wrap_bulk_start;
typeof(bulk_cancel) __real_bulk_cancel, __wrap_bulk_cancel;
typeof(transport_fill) __real_transport_fill, __wrap_transport_fill;
typeof(transport_drain) __real_transport_drain, __wrap_transport_drain;

bool __wrap_bulk_is_worth(struct loop *loop, enum bulk_kind kind, uint64_t bytes)
{
    (void)kind;
    /* The real function still limits the number of jobs. */
    return bytes >= probe_bulk_bytes() && __real_bulk_is_worth(loop, BULK_CIPHER, UINT64_MAX);
}

void __wrap_bulk_start(struct loop *loop, struct bulk_job *job)
{
    if (job->kind == BULK_CRC)
        probe_count(EVENT_crcs_on_worker);
    __real_bulk_start(loop, job);
}

void __wrap_bulk_cancel(struct bulk_job *job)
{
    if (job->ticket)
        probe_count(EVENT_bulk_job_cancelled);
    __real_bulk_cancel(job);
}

static void take_time(void)
{
    world_sleep_us(world_below(world_one_in(PREEMPTED_ONE_IN) ? PREEMPTED_US_MAX : USUAL_US_MAX));
}

struct transport_moved __wrap_transport_fill(struct transport *t, struct iovec place)
{
    probe_count(EVENT_read_on_worker);
    take_time();
    struct transport_moved moved = __real_transport_fill(t, place);
    take_time();
    return moved;
}

struct transport_moved __wrap_transport_drain(struct transport *t, const struct iovec *parts,
                                              int count)
{
    probe_count(EVENT_write_on_worker);
    take_time();
    struct transport_moved moved = __real_transport_drain(t, parts, count);
    take_time();
    return moved;
}
