/* The port of `cairn web`: connections, their limits, and the token. It hides libevent's HTTP
 * server. On the loop's thread. It lasts as long as the process. */
#ifndef CAIRN_SERVICES_WEB_HTTP_H
#define CAIRN_SERVICES_WEB_HTTP_H

#include "common/base/bytes.h"
#include "common/net/key.h"
#include "common/net/loop.h"

enum { HTTP_TOKEN_SIZE = 33 }; /* 128 bits in hexadecimal, and the NUL */

/* The one path that needs no token. */
#define HTTP_OPEN_PATH "/healthz"

struct http_reply {
    int code;
    const char *type; /* Content-Type; a constant */
    struct bytes body;
};

/* Fills the zeroed `reply` for one GET or HEAD. `query` is "" when there is none. */
typedef void http_fn(void *arg, const char *path, const char *query, struct http_reply *reply);

/* Derives the token from the key. The key cannot be computed from the token. */
void http_token_of(const struct key *key, char ret_token[HTTP_TOKEN_SIZE]);

/* Serves the listening socket. Calls `fn` only for requests with the token, or for HTTP_OPEN_PATH.
 * `key` is borrowed for ever. When it changes, so does the token. */
void http_serve(struct loop *loop, int take_fd, const struct key *key, http_fn *fn, void *arg);

#endif
