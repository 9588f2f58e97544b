/* TLS 1.3 under a connection. Both ends prove that they have a key of the cluster before anything
 * else is said; there are no certificates. Recorded traffic stays secret if a key leaks later.
 *
 * OpenSSL sees memory only, and never the socket, where it would need a system call for each record
 * (S2). A handshake runs inside the first reads and writes, so the time-outs of the connection
 * cover it. There is no close_notify: frames have lengths and requests have answers.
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
/* Close all its connections first. NULL is allowed. */
void tls_destroy(struct tls *tls);
/* The key of this host. */
const struct key *tls_key(const struct tls *tls);
struct keys tls_keys(const struct tls *tls);
/* True during a key change, while the previous key is accepted, too. */
bool tls_has_two(const struct tls *tls);

/* ---- changing the key while connections are open (docs/guide/security.md) ----
 *
 * First a host accepts the new key and the previous one, then only the new key. A connection that
 * was made with a retired key ends at its next read or write. A caller falls back to the previous
 * key if a server does not know the new one yet. */

/* Names the key file. It is read now, and again when a server refuses the keys. New keys are
 * written to it. */
void tls_keep_in(struct tls *tls, struct loop *loop, const char *path);
/* False if new keys stay in memory: no file was named, or it could not be written. */
bool tls_has_file(const struct tls *tls);
/* Installs new keys, given as the text of a key file. 0: done. -ERR_BUSY: they are being written;
 * call again. -ERR_REFUSED: they are not successors of the current keys. -ERR_IO: they cannot be
 * written. */
int tls_take(struct tls *tls, struct slice text, struct err_text *why);
/* The mark of the only accepted key; all zero during a key change. */
struct uuid tls_only_mark(const struct tls *tls);
/* Takes a server's tls_only_mark. If that is this host's new key, the change is over, and the
 * previous key is retired. So a host learns of the end even if it was down at the time. */
void tls_hear_mark(struct tls *tls, const struct uuid *only);
/* Reads the key file again, after a server has refused the keys. True if it had a new key, which is
 * now in use. */
bool tls_look_again(struct tls *tls);

/* For tests: sets the number of records after which a sending key is renewed (S5). */
void tls_renew_after(struct tls *tls, uint64_t records);

enum tls_end {
    TLS_SERVES,
    TLS_CALLS,       /* with the first key, */
    TLS_CALLS_SECOND /* or with the second, if there is one */
};

/* Takes the descriptor, as transport_plain. A failed handshake is errno EKEYREJECTED. */
struct transport transport_tls(struct tls *tls, struct loop *loop, int take_fd, enum tls_end end);

/* A TLS transport, or a plain one if `tls` is NULL. */
static inline struct transport transport_of(struct tls *tls, struct loop *loop, int take_fd,
                                            enum tls_end end)
{
    return tls ? transport_tls(tls, loop, take_fd, end) : transport_plain(take_fd);
}

#endif
