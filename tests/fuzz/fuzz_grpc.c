/* K8: no bytes on the driver's socket harm it, and no id that it accepts is a path.
 * Input: the size of the pieces in which the bytes arrive; then HTTP/2 without its preface. */
#include <string.h>

#include "services/csi/requests.h"
#include "tests/fuzz/fuzz.h"

static struct grpc *connection;
static int32_t waiting; /* a call that gets its reply later, perhaps after its stream has ended */

static void check_id(const Csi__Id *field, bool is_snapshot)
{
    struct id id;
    if (field && id_parse(field->id, is_snapshot, &id))
        CHECK(id.volume[0] != '.' && !strchr(id.volume, '/') && !strchr(id.snapshot, '/'));
}

static void check_request(struct call *c, const Csi__CreateVolume *r)
{
    char name[ID_SIZE], path[PATH_MAX];
    struct layout_request layout;
    struct id id;
    id_of_name(r->name, name);
    CHECK(id_parse((ProtobufCBinaryData){strlen(name), (uint8_t *)name}, false, &id));
    check_id(r->source ? r->source->snapshot : NULL, true);
    check_id(r->source ? r->source->volume : NULL, false);
    (void)request_path(c, r->name, path);
    c->code = GRPC_OK;
    if (request_accesses(c, r->accesses, r->n_accesses) && request_range(c, r->range) &&
        request_layout(c, r->parameters, r->n_parameters, &layout))
        fuzz_note_accepted();
}

static void on_call(void *arg, int32_t stream, const char *path, struct slice message)
{
    struct call c = {.code = GRPC_INVALID_ARGUMENT};
    (void)arg;
    CHECK(message.size <= GRPC_REQUEST_MAX);
    Csi__CreateVolume *r = csi__create_volume__unpack(NULL, message.size, message.data);
    if (r)
        check_request(&c, r);
    csi__create_volume__free_unpacked(r, NULL);
    if (strlen(path) % 2 == 0)
        waiting = stream;
    else
        grpc_reply(connection, stream, c.code, c.text, message);
}

void fuzz_target(struct slice in)
{
    struct bytes out = {0};
    size_t piece = 1 + (size_t)fuzz_take(&in, 1);
    connection = grpc_create(on_call, NULL);
    waiting = 0;
    bool is_open = grpc_receive(connection, slice_str("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    while (is_open && in.size > 0) {
        int32_t earlier = waiting;
        is_open = grpc_receive(connection, fuzz_take_bytes(&in, piece));
        if (is_open && earlier != 0)
            grpc_reply(connection, earlier, GRPC_OK, "", slice_str("late"));
        is_open = is_open && grpc_take_output(connection, &out);
    }
    grpc_destroy(connection);
    bytes_release(&out);
}
