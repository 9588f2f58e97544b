/* TLS 1.3 under a connection. Both ends prove that they have a key of the cluster before anything
 * else is said; there are no certificates. What was recorded stays closed when a key leaks later.
 *
 * OpenSSL sees memory only, the socket is ours (S2). A handshake runs inside the first reads and
 * writes, so the time-outs of the connection cover it. There is no close_notify: frames have
 * lengths and requests have answers.
 *
 * On the loop's thread. */
#ifndef CAIRN_NET_TLS_H
#define CAIRN_NET_TLS_H

#include "common/base/slice.h"
#include "common/net/key.h"
#include "common/net/loop.h"
#include "common/net/transport.h"

struct tls; /* what the connections of one key share */

struct tls *tls_create(const struct key *key);
/* After its connections. NULL is allowed. */
void tls_destroy(struct tls *tls);
/* The key of this host. */
const struct key *tls_key(const struct tls *tls);
struct keys tls_keys(const struct tls *tls);
/* Also the one before opens. */
bool tls_has_two(const struct tls *tls);

/* ---- another key, while connections live (docs/guide/security.md) ----
 *
 * First the new one and the one before open, then only the new one. Connections that were made with
 * a key end when it does, with the next byte that comes or goes. Callers try the one before where
 * the new one is not known yet. */

/* The keys are in this file: they are read now, and again when no server accepts them, and others
 * are written there. */
void tls_keep_in(struct tls *tls, struct loop *loop, const char *path);
/* Text as in the file. 0: these are the keys. -ERR_BUSY: they are being written down; ask again.
 * -ERR_REFUSED: they do not follow those that are here. -ERR_IO: they cannot be written. */
int tls_take(struct tls *tls, struct slice text, struct err_text *why);
/* The mark of the key, if no other one opens; else all zero. */
struct uuid tls_only_mark(const struct tls *tls);
/* Another host says its own. When that is our new one, the change is over: so one learns it, too,
 * who was away meanwhile. */
void tls_hear_mark(struct tls *tls, const struct uuid *only);
/* Nobody accepts them. True: the file has other ones now. */
bool tls_look_again(struct tls *tls);

/* A sending key is replaced after so many records; for tests (S5). */
void tls_renew_after(struct tls *tls, uint64_t records);

enum tls_end {
    TLS_SERVES,
    TLS_CALLS,       /* with the first key, */
    TLS_CALLS_SECOND /* or with the second, if there is one */
};

/* Takes the descriptor, as transport_plain. A failed handshake is errno EKEYREJECTED. */
struct transport transport_tls(struct tls *tls, struct loop *loop, int take_fd, enum tls_end end);

/* Of the two, what this host's key asks for: tls may be NULL. */
static inline struct transport transport_of(struct tls *tls, struct loop *loop, int take_fd,
                                            enum tls_end end)
{
    return tls ? transport_tls(tls, loop, take_fd, end) : transport_plain(take_fd);
}

#endif
