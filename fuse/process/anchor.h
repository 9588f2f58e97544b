/* The anchor keeps the kernel's connection open while no process serves it. It is a pair of sockets
 * with /dev/fuse in flight, so the supervisor holds the connection without ever receiving it. One
 * thread. */
#ifndef CAIRN_FUSE_PROCESS_ANCHOR_H
#define CAIRN_FUSE_PROCESS_ANCHOR_H

struct anchor {
    int holder; /* only the mount and its supervisor may have this end: calls hang while it is open
                 */
    int lifeline; /* the other end; it hangs up when the last holder is gone */
};

/* 0 or -errno, as from anchor_put. Both descriptors close on exec. */
int anchor_create(struct anchor *ret_anchor);
/* The caller keeps its own descriptor. */
int anchor_put(const struct anchor *a, int device);
/* Returns a new descriptor of the device, which stays in the anchor; -1 if there is none. */
int anchor_get(const struct anchor *a);
bool anchor_is_full(const struct anchor *a);
/* Empties it. The connection then ends with the process that serves it. */
void anchor_clear(const struct anchor *a);

/* From now on the mount shall have no supervisor. The mark is a byte that travels the other way.
 * Safe in a signal handler. */
void anchor_dismiss_supervisor(const struct anchor *a);
bool anchor_wants_supervisor(const struct anchor *a);

#endif
