/* Shared by tls.c, tls_keys.c and tls_stream.c only. */
#ifndef CAIRN_NET_TLS_INTERNAL_H
#define CAIRN_NET_TLS_INTERNAL_H

#include <openssl/ssl.h>

#include "common/net/tls.h"
#include "common/net/work.h"

enum { TLS_IDENTITY_SIZE = 128 };

struct tls_key {
    struct key key;
    char identity[TLS_IDENTITY_SIZE]; /* as the calling end names it */
    unsigned number;                  /* never given twice; 0 = there is none */
};

/* The key file, and the state of a write to it. */
struct tls_file {
    struct work work; /* the worker uses path, keys and why until it is done */
    char *path;       /* NULL: the keys are in memory only */
    struct keys keys;
    struct err_text why;
    struct work_pool *pool;
    bool is_busy;
};

struct tls {
    struct tls_key first, second;
    unsigned keys_seen;
    struct tls_file file;
    SSL_CTX *context;
    BIO_METHOD *bio;
    uint64_t records_per_key;
};

/* Replaces the keys in memory. Connections stay open if their key is in `keys`. */
void tls_set_keys(struct tls *tls, const struct keys *keys);
void tls_file_release(struct tls_file *file);

/* The memory between OpenSSL and the socket. */
BIO_METHOD *tls_stream_bio(void);
/* What the handshake found out about the other end. `why` is a constant. */
void tls_stream_note(SSL *ssl, const char *why);
void tls_stream_note_key(SSL *ssl, const struct uuid *client, const struct tls_key *with);
/* Chooses the key that the calling end presents, and notes it in the stream. */
const struct tls_key *tls_stream_key(SSL *ssl);
/* Whether a connection that was made with this key may go on. */
static inline bool tls_opens(const struct tls *tls, unsigned number)
{
    return number == tls->first.number || (number != 0 && number == tls->second.number);
}

#endif
