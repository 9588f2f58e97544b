/* Calls on sockets. The world has only TCP over IPv4. */
#include "tests/world/libc/sys.h"

#include <arpa/inet.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <stdarg.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "tests/world/tcp.h"

static struct tcp *tcp_of(int fd)
{
    struct tcp *s = sys_description(fd, &tcp_ops);
    CHECK(s != NULL);
    return s;
}

static int give_address(const struct sockaddr_in *address, void *into, socklen_t *size)
{
    if (into)
        memcpy(into, address, *size = sizeof *address);
    return 0;
}

SYS(socket);
int sys_socket(int family, int type, int protocol)
{
    (void)type, (void)protocol;
    if (family != AF_INET)
        return sys_status(-EAFNOSUPPORT);
    return process_install(sys_process(), &tcp_create(sys_process()->host)->description);
}

int sys_bind(int fd, const struct sockaddr_in *address, socklen_t size);
int sys_bind(int fd, const struct sockaddr_in *address, socklen_t size)
{
    (void)size;
    return sys_status(tcp_bind(tcp_of(fd), *address));
}

SYS(listen);
int sys_listen(int fd, int backlog)
{
    (void)backlog;
    tcp_of(fd)->state = TCP_LISTENS;
    return 0;
}

int sys_connect(int fd, const struct sockaddr_in *address, socklen_t size);
int sys_connect(int fd, const struct sockaddr_in *address, socklen_t size)
{
    (void)size;
    tcp_connect(tcp_of(fd), *address);
    return sys_status(-EINPROGRESS);
}

int sys_accept4(int fd, void *ret_from, socklen_t *size, int flags);
int sys_accept4(int fd, void *ret_from, socklen_t *size, int flags)
{
    struct tcp *s = tcp_accept(tcp_of(fd));
    (void)flags;
    if (!s)
        return sys_status(-EAGAIN);
    (void)give_address(&s->there, ret_from, size);
    return process_install(sys_process(), &s->description);
}

int sys_getsockname(int fd, void *ret_address, socklen_t *size);
int sys_getsockname(int fd, void *ret_address, socklen_t *size)
{
    return give_address(&tcp_of(fd)->here, ret_address, size);
}

int sys_getpeername(int fd, void *ret_address, socklen_t *size);
int sys_getpeername(int fd, void *ret_address, socklen_t *size)
{
    return give_address(&tcp_of(fd)->there, ret_address, size);
}

/* ---- options ---- */

SYS(setsockopt);
int sys_setsockopt(int fd, int level, int option, const void *value, socklen_t size)
{
    (void)size;
    if (level == SOL_SOCKET && option == SO_LINGER)
        tcp_of(fd)->aborts = ((const struct linger *)value)->l_onoff;
    return 0;
}

SYS(getsockopt);
int sys_getsockopt(int fd, int level, int option, void *ret_value, socklen_t *size)
{
    const struct tcp *s = tcp_of(fd);
    uint64_t unacked_bytes = s->sending_bytes + s->delivered_bytes - s->acked_bytes;
    struct tcp_info info = {.tcpi_retransmits = (uint8_t)s->retransmits,
                            .tcpi_unacked = unacked_bytes > 0,
                            .tcpi_bytes_acked = s->acked_bytes};
    if (level == SOL_SOCKET && option == SO_ERROR)
        *(int *)ret_value = s->error;
    else if (level == IPPROTO_TCP && option == TCP_INFO)
        memcpy(ret_value, &info, *size < sizeof info ? *size : sizeof info);
    else
        image_lacks("such getsockopt");
    return 0;
}

SYS(ioctl);
int sys_ioctl(int fd, unsigned long request, ...)
{
    va_list more;
    va_start(more, request);
    void *arg = va_arg(more, void *);
    va_end(more);
    if (request != SIOCOUTQ && request != SIOCINQ)
        return sys_status(sys_file_ioctl(fd, request, arg));
    const struct tcp *s = tcp_of(fd);
    *(int *)arg = (int)(request == SIOCOUTQ ? s->sending_bytes : s->received_bytes);
    return 0;
}

/* ---- bytes ---- */

SYS(sendmsg);
ssize_t sys_sendmsg(int fd, const struct msghdr *message, int flags)
{
    (void)flags;
    return sys_result(
        tcp_ops.write(&tcp_of(fd)->description, message->msg_iov, (int)message->msg_iovlen));
}

SYS(send);
ssize_t sys_send(int fd, const void *data, size_t size, int flags)
{
    (void)flags;
    return sys_write(fd, data, size);
}

SYS(recv);
ssize_t sys_recv(int fd, void *into, size_t size, int flags)
{
    (void)flags;
    return sys_read(fd, into, size);
}

/* ---- names: there is no name server ---- */

SYS(getaddrinfo);
int sys_getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                    struct addrinfo **ret_found)
{
    (void)name, (void)service, (void)hints, (void)ret_found;
    return EAI_NONAME;
}
