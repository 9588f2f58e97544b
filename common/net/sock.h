/* Sockets: addresses, listening, connecting, options. Any thread unless said otherwise. */
#ifndef CAIRN_NET_SOCK_H
#define CAIRN_NET_SOCK_H

#include <stdint.h>
#include <sys/socket.h>

#include "common/base/checksum.h"
#include "common/base/err.h"
#include "common/net/rpc_types.h"

struct sock_address {
    struct sockaddr_storage storage;
    socklen_t size;
};

/* "127.0.0.1:7001", "[::1]:7001", "host.name:7001". A name may block in the resolver; numeric
 * addresses and "localhost" do not. -ERR_CONFIG for text that is no address, -ERR_UNREACHABLE
 * for a name that does not resolve. */
int sock_parse(const char *text, struct sock_address *ret_address, struct err_text *why);
/* The same without the resolver: -ERR_NOT_SUPPORTED when the host part is a name. */
int sock_parse_numeric(const char *text, struct sock_address *ret_address, struct err_text *why);
/* Checks the form of an address as sock_parse does, but resolves no name. */
int sock_check(const char *text, struct err_text *why);
void sock_format(const struct sock_address *address, char ret_text[SOCK_TEXT_SIZE]);
bool sock_is_loopback(const struct sock_address *address);
bool sock_is_wildcard(const struct sock_address *address); /* all addresses of this host */

/* A non-blocking listening socket. -ERR_ADDRESS_IN_USE and others name the address in `why`. Port 0
 * lets the kernel choose; sock_local tells which. */
int sock_listen(const struct sock_address *address, int *ret_fd, struct err_text *why);
/* A connected non-blocking socket with the options set, or -ERR_BUSY when none is waiting,
 * -ERR_LIMIT when descriptors have run out, another error otherwise. */
int sock_accept(int listen_fd, int *ret_fd, struct sock_address *ret_from);
/* Starts a non-blocking connect; it is finished when the socket becomes writable and
 * sock_connect_result returns 0. The connection comes from the host of `source`, whose port is not
 * used, so that filters can tell daemons apart; NULL, a wildcard, or one that cannot reach
 * `address` (another family, loopback on one side only): the kernel chooses. */
int sock_connect(const struct sock_address *address, const struct sock_address *source, int *ret_fd,
                 struct err_text *why);
/* 0 or -ERR_UNREACHABLE with the reason ("connection refused"). */
int sock_connect_result(int fd, struct err_text *why);
/* For a loopback connection: a hash of the boot id and both addresses. The two ends get the same
 * value only if they are on one machine, without a tunnel between them. Else all zero. */
struct uuid sock_meeting(int fd, bool is_server);
int sock_local(int fd, struct sock_address *ret_address);
/* The address of this machine from which it reaches `there`, by the kernel's routes: nothing is
 * sent. The port means nothing. -ERR_NOT_SUPPORTED for a name, -ERR_UNREACHABLE without a route. */
int sock_toward(const char *there, struct sock_address *ret_here);

/* Call it before close: the kernel then discards the bytes that the peer has not acknowledged. Else
 * it keeps sending them, and an old request may arrive after a newer one. */
void sock_abort(int fd);
/* Bytes that were written, and that the peer has not acknowledged; 0 after an error. */
uint64_t sock_unacked_bytes(int fd);

#endif
