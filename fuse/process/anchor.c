/* A descriptor in flight between two sockets (unix(7), SCM_RIGHTS). */
#include "fuse/process/anchor.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/banned.h"

struct envelope {
    struct msghdr message;
    struct iovec part;
    char byte;
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static struct cmsghdr *envelope_init(struct envelope *e)
{
    *e = (struct envelope){.part = {&e->byte, 1},
                           .message = {.msg_iov = &e->part,
                                       .msg_iovlen = 1,
                                       .msg_control = e->control,
                                       .msg_controllen = sizeof e->control}};
    return (struct cmsghdr *)(void *)e->control;
}

int anchor_create(struct anchor *ret_anchor)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0)
        return -errno;
    *ret_anchor = (struct anchor){ends[0], ends[1]};
    return 0;
}

int anchor_put(const struct anchor *a, int device)
{
    struct envelope e;
    struct cmsghdr *rights = envelope_init(&e);
    *rights = (struct cmsghdr){
        .cmsg_len = CMSG_LEN(sizeof device), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(rights), &device, sizeof device);
    return sendmsg(a->lifeline, &e.message, MSG_NOSIGNAL) == 1 ? 0 : -errno;
}

int anchor_get(const struct anchor *a)
{
    struct envelope e;
    struct cmsghdr *rights = envelope_init(&e);
    int device = -1;
    if (recvmsg(a->holder, &e.message, MSG_PEEK | MSG_CMSG_CLOEXEC) == 1 &&
        rights->cmsg_len == CMSG_LEN(sizeof device))
        memcpy(&device, CMSG_DATA(rights), sizeof device);
    return device;
}

bool anchor_is_full(const struct anchor *a)
{
    return poll(&(struct pollfd){.fd = a->holder, .events = POLLIN}, 1, 0) == 1;
}

void anchor_clear(const struct anchor *a)
{
    char byte;
    (void)recv(a->holder, &byte, 1, 0); /* without a control buffer, this closes the descriptor */
}

void anchor_dismiss_supervisor(const struct anchor *a)
{
    (void)send(a->holder, "", 1, MSG_NOSIGNAL);
}

bool anchor_wants_supervisor(const struct anchor *a)
{
    return poll(&(struct pollfd){.fd = a->lifeline, .events = POLLIN}, 1, 0) == 0;
}
