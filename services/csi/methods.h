/* The methods that the driver serves. Each fills the call's reply, or sets its error. */
#ifndef CAIRN_SERVICES_CSI_METHODS_H
#define CAIRN_SERVICES_CSI_METHODS_H

#include "services/csi/call.h"

/* `request` has the method's type in csi.proto. */
typedef void method_fn(struct call *c, const void *request);

struct method {
    const char *path;
    const ProtobufCMessageDescriptor *request;
    method_fn *run;
    bool blocks; /* it waits for the cluster or the mount, and is logged */
};

/* NULL if the driver does not serve this path on that socket. */
const struct method *method_find(const char *path, bool is_for_kubelet);
/* Unpacks the request, runs the method, and releases the call's lock. */
void method_run(const struct method *m, struct call *c, struct slice request);

method_fn create_volume; /* create.c */
method_fn delete_volume, validate_volume, expand_volume, create_snapshot,
    delete_snapshot;                                        /* controller.c */
method_fn publish_volume, unpublish_volume, measure_volume; /* node.c */

#endif
