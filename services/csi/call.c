/* The result of a call, and the subjects that calls hold (call.h). */
#include "services/csi/call.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct map subjects; /* with the mutex; -> the call */
static bool has_subjects;

bool call_fail(struct call *c, enum grpc_code code, const char *format, ...)
{
    char text[sizeof c->text]; /* the old text may be an argument */
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    memcpy(c->text, text, sizeof text);
    c->code = code;
    return false;
}

void call_reply(struct call *c, const ProtobufCMessage *message)
{
    uint8_t *packed = xmalloc(protobuf_c_message_get_packed_size(message) + 1);
    bytes_append(&c->reply, packed, protobuf_c_message_pack(message, packed));
    free(packed);
}

bool call_lock(struct call *c, const char *kind, const char *subject)
{
    size_t size = strlen(kind) + strlen(subject) + 2;
    char *name = xmalloc(size);
    CHECK(!c->lock);
    (void)snprintf(name, size, "%s %s", kind, subject);
    (void)pthread_mutex_lock(&mutex);
    if (!has_subjects)
        map_init(&subjects, 0);
    has_subjects = true;
    if (!map_get_bytes(&subjects, slice_str(name)))
        (void)map_put_bytes(&subjects, slice_str(c->lock = name), c);
    (void)pthread_mutex_unlock(&mutex);
    if (c->lock)
        return true;
    free(name);
    return call_fail(c, GRPC_ABORTED, "an earlier call for the %s %s is still running", kind,
                     subject);
}

void call_unlock(struct call *c)
{
    if (!c->lock)
        return;
    (void)pthread_mutex_lock(&mutex);
    (void)map_remove_bytes(&subjects, slice_str(c->lock));
    (void)pthread_mutex_unlock(&mutex);
    free(c->lock);
    c->lock = NULL;
}
