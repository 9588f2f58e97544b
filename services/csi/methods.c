/* The table of methods, and those that need neither the cluster nor the mount (methods.h). */
#include "config.h"
#include "services/csi/methods.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "common/base/escape.h"
#include "common/base/log.h"

#include "common/base/banned.h"

#define TEXT(constant) ((char *)(uintptr_t)(constant)) /* protobuf-c only reads it */

/* The numbers of the specification. */
enum { SERVICE_CONTROLLER = 1, EXPANSION_ONLINE = 1, NODE_STATS = 2 };
enum {
    CONTROLLER_VOLUMES = 1,
    CONTROLLER_SNAPSHOTS = 5,
    CONTROLLER_CLONES = 7,
    CONTROLLER_EXPANDS = 9
};
enum { CAPABILITIES_MAX = 4 };

/* A negative number is a kind of expansion. */
static void reply_capabilities(struct call *c, const int *numbers, size_t count)
{
    Csi__Number values[CAPABILITIES_MAX];
    Csi__Capability items[CAPABILITIES_MAX], *pointers[CAPABILITIES_MAX];
    Csi__Capabilities reply = CSI__CAPABILITIES__INIT;
    for (size_t i = 0; i < count; i++) {
        csi__number__init(&values[i]);
        csi__capability__init(&items[i]);
        pointers[i] = &items[i];
        values[i].value = numbers[i] < 0 ? -numbers[i] : numbers[i];
        *(numbers[i] < 0 ? &items[i].expansion : &items[i].service) = &values[i];
    }
    reply.all = pointers;
    reply.n_all = count;
    call_reply(c, &reply.base);
}

static void tell_plugin_capabilities(struct call *c, const void *request)
{
    (void)request;
    reply_capabilities(c, (const int[]){SERVICE_CONTROLLER, -EXPANSION_ONLINE}, 2);
}

static void tell_controller_capabilities(struct call *c, const void *request)
{
    (void)request;
    reply_capabilities(c,
                       (const int[]){CONTROLLER_VOLUMES, CONTROLLER_SNAPSHOTS, CONTROLLER_CLONES,
                                     CONTROLLER_EXPANDS},
                       4);
}

static void tell_node_capabilities(struct call *c, const void *request)
{
    (void)request;
    reply_capabilities(c, (const int[]){NODE_STATS}, 1);
}

static void tell_plugin(struct call *c, const void *request)
{
    Csi__PluginInfo reply = CSI__PLUGIN_INFO__INIT;
    (void)request;
    reply.name = TEXT(DRIVER_NAME);
    reply.version = TEXT(PACKAGE_VERSION);
    call_reply(c, &reply.base);
}

/* A restart of the driver would cure neither the cluster nor the mount, so it asks neither. */
static void probe(struct call *c, const void *request)
{
    Csi__Number ready = CSI__NUMBER__INIT;
    Csi__Probed reply = CSI__PROBED__INIT;
    (void)request;
    ready.value = 1;
    reply.ready = &ready;
    call_reply(c, &reply.base);
}

static void tell_node(struct call *c, const void *request)
{
    char name[HOST_NAME_MAX + 1] = "";
    Csi__NodeInfo reply = CSI__NODE_INFO__INIT;
    (void)request;
    (void)gethostname(name, sizeof name - 1);
    reply.id = name;
    call_reply(c, &reply.base);
}

static void tell_registration(struct call *c, const void *request)
{
    char *versions[] = {TEXT("1.0.0")};
    Csi__Registration reply = CSI__REGISTRATION__INIT;
    (void)request;
    reply.type = TEXT("CSIPlugin");
    reply.name = TEXT(DRIVER_NAME);
    reply.endpoint = TEXT(c->driver->node_socket);
    reply.versions = versions;
    reply.n_versions = 1;
    call_reply(c, &reply.base);
}

/* The kubelet tries again when the restarted driver makes a new socket. */
static void note_registration(struct call *c, const void *request)
{
    const Csi__Registered *r = request;
    char why[200];
    if (r->is_registered)
        log_info("csi.registered", "driver=" DRIVER_NAME);
    else
        log_error("csi.not_registered", "why=\"%s\": the driver stops; see the kubelet's log",
                  escape_text(slice_str(r->error), why, sizeof why));
    c->ends_driver = !r->is_registered;
}

static const struct method methods[] = {
    {"/csi.v1.Identity/GetPluginInfo", &csi__empty__descriptor, tell_plugin, false},
    {"/csi.v1.Identity/GetPluginCapabilities", &csi__empty__descriptor, tell_plugin_capabilities,
     false},
    {"/csi.v1.Identity/Probe", &csi__empty__descriptor, probe, false},
    {"/csi.v1.Controller/ControllerGetCapabilities", &csi__empty__descriptor,
     tell_controller_capabilities, false},
    {"/csi.v1.Controller/CreateVolume", &csi__create_volume__descriptor, create_volume, true},
    {"/csi.v1.Controller/DeleteVolume", &csi__id__descriptor, delete_volume, true},
    {"/csi.v1.Controller/ValidateVolumeCapabilities", &csi__validate__descriptor, validate_volume,
     true},
    {"/csi.v1.Controller/ControllerExpandVolume", &csi__expand__descriptor, expand_volume, true},
    {"/csi.v1.Controller/CreateSnapshot", &csi__create_snapshot__descriptor, create_snapshot, true},
    {"/csi.v1.Controller/DeleteSnapshot", &csi__id__descriptor, delete_snapshot, true},
    {"/csi.v1.Node/NodeGetCapabilities", &csi__empty__descriptor, tell_node_capabilities, false},
    {"/csi.v1.Node/NodeGetInfo", &csi__empty__descriptor, tell_node, false},
    {"/csi.v1.Node/NodePublishVolume", &csi__publish__descriptor, publish_volume, true},
    {"/csi.v1.Node/NodeUnpublishVolume", &csi__published__descriptor, unpublish_volume, true},
    {"/csi.v1.Node/NodeGetVolumeStats", &csi__published__descriptor, measure_volume, true},
    {"/pluginregistration.Registration/GetInfo", &csi__empty__descriptor, tell_registration, false},
    {"/pluginregistration.Registration/NotifyRegistrationStatus", &csi__registered__descriptor,
     note_registration, false},
};

/* K10: the sidecars get no method that mounts, or that stops the driver. */
static bool is_for_sidecars(const char *path)
{
    static const char identity[] = "/csi.v1.Identity/", controller[] = "/csi.v1.Controller/";
    return strncmp(path, identity, sizeof identity - 1) == 0 ||
           strncmp(path, controller, sizeof controller - 1) == 0;
}

const struct method *method_find(const char *path, bool is_for_kubelet)
{
    if (!is_for_kubelet && !is_for_sidecars(path))
        return NULL;
    for (size_t i = 0; i < sizeof methods / sizeof *methods; i++)
        if (strcmp(methods[i].path, path) == 0)
            return &methods[i];
    return NULL;
}

void method_run(const struct method *m, struct call *c, struct slice request)
{
    char subject[300], why[sizeof c->text];
    const char *name = strrchr(m->path, '/') + 1;
    ProtobufCMessage *message =
        protobuf_c_message_unpack(m->request, NULL, request.size, request.data);
    if (message)
        m->run(c, message);
    else
        (void)call_fail(c, GRPC_INVALID_ARGUMENT, "the request cannot be decoded");
    protobuf_c_message_free_unpacked(message, NULL);
    (void)escape_text(slice_str(c->lock ? c->lock : ""), subject, sizeof subject);
    if (c->code != GRPC_OK)
        log_warn("csi.failed", "call=%s subject=\"%s\" code=%d why=\"%s\"", name, subject, c->code,
                 escape_text(slice_str(c->text), why, sizeof why));
    else if (m->blocks && m->run != measure_volume) /* the kubelet asks that every minute */
        log_info("csi.done", "call=%s subject=\"%s\"", name, subject);
    call_unlock(c);
}
