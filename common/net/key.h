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

#include <stdbool.h>

#include "common/base/checksum.h"
#include "common/base/err.h"

#define KEY_FILE_DEFAULT "/etc/cairn/key"

enum { KEY_SIZE = 32, KEY_TEXT_SIZE = 192, KEYS_TEXT_SIZE = 2 * KEY_TEXT_SIZE + 2 };

struct key {
    uint8_t bytes[KEY_SIZE];
    struct uuid cluster;
    struct uuid client; /* all zero: it is a server's */
    struct uuid mark;   /* of the secret that it is, or is derived from; tells nothing about it */
};

/* What a host has in its file. `second` is there while the key is changed (docs/guide/security.md):
 * the one before, which opens, too. Else its mark is zero. */
struct keys {
    struct key first, second;
};

/* The secret of a new cluster. */
struct key key_make(void);
/* Another secret of the same cluster. */
struct key key_make_next(const struct key *server);
/* `server` is a server's key. */
struct key key_of_client(const struct key *server, const struct uuid *client);
bool key_is_server(const struct key *key);
/* The id of a new client. */
struct uuid key_client_make(void);
/* A join line lets a host become a server, or this client, until its end. Its key is that of a
 * client with the id that is made here: what it is for and its end are parts of the id, and so of
 * the key, and no server needs a list of lines. */
struct uuid key_joiner(const struct uuid *client, uint64_t end_s); /* NULL; seconds since 1970 */
/* False for the id of anybody else. *ret_client: all zero = it becomes a server. */
bool key_is_joiner(const struct uuid *id, struct uuid *ret_client, uint64_t *ret_end_s);
/* 32 bytes for one purpose, from which neither the key nor those of other purposes follow. */
void key_derive(const struct key *key, const char *purpose, uint8_t ret_bytes[KEY_SIZE]);

/* One line of text. key_parse: -ERR_CONFIG. */
void key_format(const struct key *key, char ret_text[KEY_TEXT_SIZE]);
int key_parse(const char *text, struct key *ret_key, struct err_text *why);

/* Those of a client, of a server's. */
struct keys keys_of_client(const struct keys *server, const struct uuid *client);
/* A line for each. */
void keys_format(const struct keys *keys, char ret_text[KEYS_TEXT_SIZE]);
int keys_parse(const char *text, struct keys *ret_keys, struct err_text *why);
bool keys_equal(const struct keys *a, const struct keys *b);

/* -ERR_NO_ENTRY: there is none; -ERR_REFUSED: other users may read it; -ERR_CONFIG: it holds
 * something else; -ERR_IO. */
int keys_read(const char *path, struct keys *ret_keys, struct err_text *why);
/* The first one of them. */
int key_read(const char *path, struct key *ret_key, struct err_text *why);
/* The same for a daemon, which needs a server's: the text says what to do. -ERR_REFUSED: it is a
 * client's. */
int key_read_server(const char *path, struct key *ret_key, struct err_text *why);
/* For its owner alone. -ERR_EXISTS: a key is never overwritten; -ERR_IO. */
int key_write(const char *path, const struct key *key, struct err_text *why);
/* Others take the place of those that are there, where a link leads. -ERR_IO. */
int keys_replace(const char *path, const struct keys *keys, struct err_text *why);

#endif
