/* What all TLS connections of a process share: its keys, and the rules of the handshake. The
 * bytes are in tls_stream.c.
 *
 * The handshake uses a pre-shared key (PSK). The caller names its key by cluster, mark (which of
 * the cluster's secrets) and client id. The server derives that key from its own secret, so the
 * handshake succeeds only if the caller has it.
 *
 * Each accepted key has a `number`, which is never reused; 0 means no key. A connection
 * remembers the number of its key, and ends when that key is no longer `first` or `second`. */
#include "common/net/tls.h"

#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/tls_internal.h"
#include "common/base/banned.h"

/* An AES-GCM key is good for 2^24.5 records of this size (RFC 8446, 5.5). */
static const uint64_t records_per_key = 1 << 24;
static const char identity_prefix[] = "cairn1";
/* Only one cipher is offered. A pre-shared key is bound to its cipher's hash, so the handshake
 * would fail if another cipher were chosen (S1). */
static const char cipher_name[] = "TLS_AES_128_GCM_SHA256";
static const unsigned char cipher_code[] = {0x13, 0x01};

/* ---- the key as TLS wants it ---- */

/* Builds the PSK identity: "PREFIX cluster mark client". */
static void name_key(struct tls_key *named)
{
    const struct key *key = &named->key;
    char cluster[UUID_TEXT_SIZE], mark[UUID_TEXT_SIZE], client[UUID_TEXT_SIZE];
    uuid_format(&key->cluster, cluster);
    uuid_format(&key->mark, mark);
    uuid_format(&key->client, client);
    (void)snprintf(named->identity, sizeof named->identity, "%s %s %s %s", identity_prefix, cluster,
                   mark, client);
}

static SSL_SESSION *make_session(SSL *ssl, const struct key *key)
{
    uint8_t secret[KEY_SIZE];
    SSL_SESSION *session = SSL_SESSION_new();
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, cipher_code);
    key_derive(key, "cairn tls", secret);
    CHECK(session && cipher && SSL_SESSION_set1_master_key(session, secret, KEY_SIZE) == 1 &&
          SSL_SESSION_set_cipher(session, cipher) == 1 &&
          SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1);
    OPENSSL_cleanse(secret, sizeof secret);
    return session;
}

/* OpenSSL's callback at the calling end: supplies the pre-shared key and its identity. */
static int use_session(SSL *ssl, const EVP_MD *digest, const unsigned char **ret_identity,
                       size_t *ret_size, SSL_SESSION **ret_session)
{
    const struct tls_key *own = tls_stream_key(ssl);
    (void)digest;
    *ret_session = make_session(ssl, &own->key);
    *ret_identity = (const unsigned char *)own->identity;
    *ret_size = strlen(own->identity);
    return 1;
}

/* Parses the PSK identity that a caller has sent. False if it is malformed. */
static bool read_identity(const unsigned char *identity, size_t size, struct key *ret_key)
{
    enum { PREFIX = sizeof identity_prefix - 1, WORD = UUID_TEXT_SIZE };
    struct uuid *words[] = {&ret_key->cluster, &ret_key->mark, &ret_key->client};
    char word[WORD];
    if (size != PREFIX + 3 * WORD || memcmp(identity, identity_prefix, PREFIX) != 0)
        return false;
    for (unsigned i = 0; i < 3; i++) {
        const unsigned char *at = identity + PREFIX + (size_t)i * WORD;
        memcpy(word, at + 1, WORD - 1);
        word[WORD - 1] = '\0';
        if (*at != ' ' || uuid_parse(word, words[i]) != 0)
            return false;
    }
    return true;
}

static const struct tls_key *find_key(const struct tls *tls, const struct uuid *mark)
{
    const struct tls_key *keys[] = {&tls->first, &tls->second};
    for (unsigned i = 0; i < 2; i++)
        if (keys[i]->number != 0 && memcmp(&keys[i]->key.mark, mark, sizeof *mark) == 0)
            return keys[i];
    return NULL;
}

/* OpenSSL's callback at the serving end: derives the key that the caller names. Without a session
 * the handshake fails, since there is no certificate. */
static int find_session(SSL *ssl, const unsigned char *identity, size_t size,
                        SSL_SESSION **ret_session)
{
    const struct tls *tls = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    struct key theirs;
    *ret_session = NULL;
    if (!key_is_server(&tls->first.key) || !read_identity(identity, size, &theirs))
        return 1;
    if (memcmp(&theirs.cluster, &tls->first.key.cluster, sizeof theirs.cluster) != 0) {
        tls_stream_note(ssl, "has the key of another cluster");
        return 1;
    }
    const struct tls_key *ours = find_key(tls, &theirs.mark);
    if (!ours)
        return 1;
    theirs = key_is_server(&theirs) ? ours->key : key_of_client(&ours->key, &theirs.client);
    tls_stream_note_key(ssl, &theirs.client, ours);
    *ret_session = make_session(ssl, &theirs);
    return 1;
}

/* A key that is already accepted keeps its number, so its connections stay open. */
static struct tls_key take_key(struct tls *tls, const struct key *key)
{
    struct tls_key taken = {.key = *key};
    const struct tls_key *same = find_key(tls, &key->mark);
    if (uuid_is_zero(&key->mark))
        return taken;
    taken.number = same ? same->number : ++tls->keys_seen;
    name_key(&taken);
    return taken;
}

void tls_set_keys(struct tls *tls, const struct keys *keys)
{
    struct tls_key first = take_key(tls, &keys->first), second = take_key(tls, &keys->second);
    CHECK(first.number != 0);
    tls->first = first;
    tls->second = second;
}

/* ---- life ---- */

/* Else exit would free OpenSSL's tables while a worker encrypts (B30). Only the first call of
 * OpenSSL in a process can say so, and that may be anywhere. The tables stay reachable, so they are
 * no leak. */
__attribute__((constructor)) static void keep_openssl_at_exit(void)
{
    CHECK(OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL) == 1);
}

struct tls *tls_create(const struct key *key)
{
    struct tls *tls = xcalloc(1, sizeof *tls);
    tls_set_keys(tls, &(struct keys){.first = *key});
    tls->records_per_key = records_per_key;
    SSL_CTX *context = tls->context = SSL_CTX_new(TLS_method());
    /* The groups of the key exchange are OpenSSL's, because a FIPS provider may lack X25519. */
    CHECK(context && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
          SSL_CTX_set_ciphersuites(context, cipher_name) == 1 &&
          SSL_CTX_set_num_tickets(context, 0) == 1);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_psk_use_session_callback(context, use_session);
    SSL_CTX_set_psk_find_session_callback(context, find_session);
    SSL_CTX_set_app_data(context, tls);
    tls->bio = tls_stream_bio();
    return tls;
}

void tls_destroy(struct tls *tls)
{
    if (!tls)
        return;
    tls_file_release(&tls->file);
    SSL_CTX_free(tls->context);
    BIO_meth_free(tls->bio);
    OPENSSL_cleanse(tls, sizeof *tls);
    free(tls);
}

const struct key *tls_key(const struct tls *tls)
{
    return &tls->first.key;
}

void tls_renew_after(struct tls *tls, uint64_t records)
{
    tls->records_per_key = records;
}
