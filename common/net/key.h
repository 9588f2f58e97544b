/* The key by which a host is known, and its file.
 *
 * A server's key is the secret of its cluster: 256 random bits. A client's key is derived from that
 * secret and the client's id, so no server needs a list of keys. Each key says to which cluster it
 * belongs. A cluster can change its secret, and stays the same cluster: `mark` tells its secrets
 * apart.
 *
 * Any thread. */
#ifndef CAIRN_NET_KEY_H
#define CAIRN_NET_KEY_H

#include "common/base/checksum.h"
#include "common/base/err.h"

#define KEY_FILE_DEFAULT "/etc/cairn/key"

enum { KEY_SIZE = 32, KEY_TEXT_SIZE = 192, KEYS_TEXT_SIZE = 2 * KEY_TEXT_SIZE + 2 };

struct key {
    uint8_t bytes[KEY_SIZE];
    struct uuid cluster;
    struct uuid client; /* all zero in a server's key */
    struct uuid mark;   /* identifies the cluster secret behind this key, without revealing it */
};

/* The contents of a key file. During a key change (docs/guide/security.md), `second` is the
 * previous key, which is still accepted. Else its mark is zero. */
struct keys {
    struct key first, second;
};

/* The secret of a new cluster. */
struct key key_make(void);
/* Another secret of the same cluster. */
struct key key_make_next(const struct key *server);
/* Derives a client's key from a server's key. */
struct key key_of_client(const struct key *server, const struct uuid *client);
bool key_is_server(const struct key *key);
/* The id of a new client. */
struct uuid key_client_make(void);
/* Makes the id for a join line, which lets a host become `client`, or a server if that is NULL. The
 * line's key is derived from this id like a client's. Purpose and expiry are part of the id, and so
 * of the key. Thus no server needs a list of lines. */
struct uuid key_joiner(const struct uuid *client, uint64_t end_s); /* expiry: seconds since 1970 */
/* Decodes an id from key_joiner; false for any other id. *ret_client is all zero for a server. */
bool key_is_joiner(const struct uuid *id, struct uuid *ret_client, uint64_t *ret_end_s);
/* Derives 32 bytes for one purpose. They reveal neither the key nor the bytes for other
 * purposes. */
void key_derive(const struct key *key, const char *purpose, uint8_t ret_bytes[KEY_SIZE]);

/* Converts a key to and from one line of text. key_parse fails with -ERR_CONFIG. */
void key_format(const struct key *key, char ret_text[KEY_TEXT_SIZE]);
int key_parse(const char *text, struct key *ret_key, struct err_text *why);

/* key_of_client for both keys. */
struct keys keys_of_client(const struct keys *server, const struct uuid *client);
/* Converts keys to and from the text of a key file, one line for each. */
void keys_format(const struct keys *keys, char ret_text[KEYS_TEXT_SIZE]);
int keys_parse(const char *text, struct keys *ret_keys, struct err_text *why);
bool keys_equal(const struct keys *a, const struct keys *b);

/* Reads a key file. -ERR_NO_ENTRY: it is missing; -ERR_REFUSED: other users have access to it;
 * -ERR_CONFIG: it holds no key; -ERR_IO. */
int keys_read(const char *path, struct keys *ret_keys, struct err_text *why);
/* As keys_read, but yields only the first key. */
int key_read(const char *path, struct key *ret_key, struct err_text *why);
/* As key_read, for a daemon. -ERR_REFUSED also if the key is a client's. `why` says what to do. */
int key_read_server(const char *path, struct key *ret_key, struct err_text *why);
/* Creates a key file with mode 0600, durably. -ERR_EXISTS: a key is never overwritten; -ERR_IO. */
int key_write(const char *path, const struct key *key, struct err_text *why);
/* Replaces an existing key file atomically and durably. Follows symbolic links. -ERR_IO. */
int keys_replace(const char *path, const struct keys *keys, struct err_text *why);

#endif
