/* In the image of the chunkserver: counts the events that it does not log. */
#include "chunkserver/target/private.h"
#include "tests/sim/cluster/probe.h"

__typeof__(rpc_reply_error) __real_rpc_reply_error, __wrap_rpc_reply_error;
__typeof__(survey_read_stray) __real_survey_read_stray, __wrap_survey_read_stray;

void __wrap_rpc_reply_error(struct rpc_request *take_request, int status, const char *detail,
                            const char *leader_hint)
{
    if (take_request->code == MSG_chunk_thaw)
        probe_count(EVENT_thaw_failed);
    __real_rpc_reply_error(take_request, status, detail, leader_hint);
}

void __wrap_survey_read_stray(struct pending *take_pending, const struct msg_repair_read *m)
{
    probe_count(EVENT_stray_read_for_repair);
    __real_survey_read_stray(take_pending, m);
}
