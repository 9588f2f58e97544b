/* Changes the body of a request in place (request_edit.h). */
#include "metaserver/access/request_edit.h"

#include <string.h>

#include "common/base/check.h"

#include "common/base/banned.h"

/* `body` must be the body of a request, or a part of it. */
static uint8_t *writable(struct slice body)
{
    return (uint8_t *)(uintptr_t)body.data;
}

/* A caller is the first field of its message. Each change in a batch has its own. */
static void edit_each_caller(const struct rpc_request *request,
                             void (*edit)(uint8_t *body, size_t size))
{
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    if (msg_has_caller(request->code))
        edit(writable(request->body), request->body.size);
    while (rec_change_next(&changes, &change))
        edit(writable(change.body), change.body.size);
}

void request_edit_squash_root(const struct rpc_request *request)
{
    edit_each_caller(request, caller_squash_root);
}

void request_edit_act_as(const struct rpc_request *request, uint32_t uid, uint32_t gid)
{
    if (msg_has_caller(request->code))
        caller_become(writable(request->body), request->body.size, uid, gid);
}

void request_edit_sort_groups(const struct rpc_request *request)
{
    edit_each_caller(request, caller_sort_groups);
}

void request_edit_first_uuid(const struct rpc_request *request, const struct uuid *value)
{
    CHECK(request->body.size >= UUID_SIZE);
    memcpy(writable(request->body), value->bytes, UUID_SIZE);
}

void request_edit_first_u64(const struct rpc_request *request, uint64_t value)
{
    CHECK(request->body.size >= sizeof value);
    store_u64(writable(request->body), value);
}
