/* The bytes of one encrypted connection, between the caller, OpenSSL and the socket.
 *
 * After the TLS handshake both ends exchange Cairn's `hello`. It settles whether the connection
 * stays encrypted: the option `encrypt` may let it go on in clear.
 *
 * OpenSSL reads and writes memory only (bio_read, bio_write), and this file moves the bytes
 * through the loop's shared block:
 *
 * - Reading: socket, block (`in`), OpenSSL, the caller's buffers. Bytes that OpenSSL has not
 *   taken are saved in `received`.
 * - Writing: the caller's buffers, OpenSSL, `block`, socket. Bytes that the socket refuses, and
 *   those of the handshake, are saved in `unsent`, and leave before all others.
 *
 * If the connection goes on in clear, reading switches at once (tls_settle). Writing switches
 * when the bytes that the caller had already queued, such as its hello, have been encrypted:
 * `until_clear` counts them down (settle_writing).
 *
 * One read gives OpenSSL a *budget* of pieces, because a peer can send records that cost time and
 * yield little or nothing (B28). When it is spent, the rest is in `received`, where tls_has_more
 * reports it, or in the socket, which stays readable.
 *
 * While a worker has the stream (conn_offload.c), it uses `worker_block` instead of the loop's
 * block, and does not look at the process's keys. The loop checks them before and after. */
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/net/tls_internal.h"
#include "common/base/banned.h"

enum {
    RECORD_SIZE = SSL3_RT_MAX_PLAIN_LENGTH, /* 16 KiB */
    RECORD_MORE = 64, /* at most, for header and tag of a record: 22, and what a new key needs */
    PIECES_MAX = 128, /* for one read. OpenSSL takes a record in two: its header and the rest */
};

/* Encrypted bytes of which the first `at` are done with. */
struct backlog {
    struct bytes bytes;
    size_t at;
};

struct tls_stream {
    SSL *ssl; /* NULL once both directions are in clear */
    struct tls *tls;
    struct loop *loop;
    bool is_server, is_ended;
    bool is_settled; /* the hellos are exchanged */
    bool reads_clear, writes_clear;
    uint64_t until_clear; /* with will_clear: bytes still to be encrypted */
    bool will_clear;
    uint64_t records; /* with the present sending key */
    const char *why;
    struct uuid client;
    bool calls_second; /* it connects with the second key of a key change */
    unsigned key;      /* tls_key.number of the handshake's key; 0 = not known yet */

    struct slice in; /* received, and not yet seen by OpenSSL; in `received` or the loop's block */
    unsigned budget; /* pieces of `in` that OpenSSL may still take */
    struct backlog received, unsent;
    uint8_t *block; /* where OpenSSL writes to while not NULL: LOOP_CIPHER_SIZE */
    size_t block_size;
    uint8_t *worker_block; /* NULL unless a worker has the stream */
};

static uint8_t *cipher_block(const struct tls_stream *s)
{
    return s->worker_block ? s->worker_block : loop_cipher(s->loop);
}

static void backlog_release(struct backlog *b)
{
    bytes_release(&b->bytes);
    *b = (struct backlog){.at = 0};
}

static size_t backlog_size(const struct backlog *b)
{
    return b->bytes.size - b->at;
}

void tls_stream_note(SSL *ssl, const char *why)
{
    ((struct tls_stream *)SSL_get_app_data(ssl))->why = why;
}

void tls_stream_note_key(SSL *ssl, const struct uuid *client, const struct tls_key *with)
{
    struct tls_stream *s = SSL_get_app_data(ssl);
    s->client = *client;
    s->key = with->number;
}

const struct tls_key *tls_stream_key(SSL *ssl)
{
    struct tls_stream *s = SSL_get_app_data(ssl);
    const struct tls *tls = s->tls;
    const struct tls_key *own = s->calls_second && tls->second.number ? &tls->second : &tls->first;
    s->key = own->number;
    return own;
}

/* ---- memory for OpenSSL ---- */

static int bio_read(BIO *bio, char *to, int size)
{
    struct tls_stream *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (s->in.size == 0 || s->budget == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    s->budget--;
    size_t taken = s->in.size < (size_t)size ? s->in.size : (size_t)size;
    memcpy(to, s->in.data, taken);
    s->in = slice_of(s->in.data + taken, s->in.size - taken);
    return (int)taken;
}

static int bio_write(BIO *bio, const char *from, int size)
{
    struct tls_stream *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (s->block) {
        CHECK((size_t)size <= LOOP_CIPHER_SIZE - s->block_size);
        memcpy(s->block + s->block_size, from, (size_t)size);
        s->block_size += (size_t)size;
    } else {
        bytes_append(&s->unsent.bytes, from, (size_t)size);
    }
    return size;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

BIO_METHOD *tls_stream_bio(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "cairn");
    CHECK(method && BIO_meth_set_read(method, bio_read) && BIO_meth_set_write(method, bio_write) &&
          BIO_meth_set_ctrl(method, bio_control));
    return method;
}

/* ---- the socket ---- */

/* Sends the backlog. Returns 1 if it is now empty, 0 if bytes remain, or -1 with errno. */
static int send_unsent(const struct transport *t)
{
    struct tls_stream *s = t->state;
    struct backlog *b = &s->unsent;
    if (backlog_size(b) == 0)
        return 1;
    struct iovec part = {b->bytes.data + b->at, backlog_size(b)};
    ssize_t sent = transport_send(t->fd, &part, 1);
    if (sent < 0)
        return -1;
    b->at += (size_t)sent;
    if (backlog_size(b) > 0)
        return 0;
    backlog_release(b);
    return 1;
}

/* Sends what OpenSSL has produced by itself, for the handshake or a key update. The rest leaves
 * when the socket is writable. Keeps errno. */
static void send_answer(const struct transport *t)
{
    int error = errno;
    (void)send_unsent(t);
    errno = error;
}

/* ---- failures ---- */

/* OpenSSL also calls a pending key update a handshake, but the next write sends that. */
static bool is_handshake_done(const struct tls_stream *s)
{
    return s->is_settled || SSL_is_init_finished(s->ssl);
}

/* Sets errno and the reason for an error of OpenSSL, during the handshake or after it. Returns
 * -1. */
static ssize_t failed(struct transport *t)
{
    struct tls_stream *s = t->state;
    if (is_handshake_done(s)) {
        t->why = "sent data that is not encrypted with its key, or was modified in transit";
        errno = EPROTO;
        return -1;
    }
    if (s->why)
        t->why = s->why;
    else if (s->is_server)
        t->why = "did not present a key of this cluster, or presented a key that was changed";
    else /* tell the operator what to do (S16) */
        t->why = "does not accept this host's key (it was changed, or is from another cluster); to "
                 "rejoin, on a server: sudo cairn token; for a client: sudo cairn client add";
    errno = EKEYREJECTED;
    return -1;
}

/* True if the connection's key was retired. It must end, since a thief may have that key (S15). */
static bool is_key_retired(struct transport *t)
{
    const struct tls_stream *s = t->state;
    t->why = NULL;
    if (s->worker_block || s->key == 0 || tls_opens(s->tls, s->key))
        return false;
    t->why = "the connection uses a key that has since been changed";
    errno = ECONNABORTED;
    return true;
}

/* ---- reading ---- */

/* A cursor over the caller's buffers. */
struct places {
    const struct iovec *parts;
    int count;
    size_t at; /* in the first one */
    size_t room;
};

static struct places places_of(const struct iovec *parts, int count)
{
    struct places p = {.parts = parts, .count = count};
    for (int i = 0; i < count; i++)
        p.room += parts[i].iov_len;
    return p;
}

/* The rest of the first buffer that is not used up. `room` must not be 0. */
static struct iovec place_now(struct places *p)
{
    while (p->parts->iov_len == p->at) {
        p->parts++;
        p->at = 0;
    }
    return (struct iovec){(uint8_t *)p->parts->iov_base + p->at, p->parts->iov_len - p->at};
}

static void place_used(struct places *p, size_t size)
{
    p->at += size;
    p->room -= size;
}

/* Reads from the socket into the loop's block: about as much as decrypts to `room` bytes, so
 * that little is left over. Returns the bytes received, 0 at the end of the stream, or -1 with
 * errno. */
static ssize_t receive(const struct transport *t, size_t room)
{
    struct tls_stream *s = t->state;
    uint8_t *block = cipher_block(s);
    size_t size = room + (room / RECORD_SIZE + 1) * RECORD_MORE;
    ssize_t got = read(t->fd, block, size < LOOP_CIPHER_SIZE ? size : LOOP_CIPHER_SIZE);
    if (got > 0)
        s->in = slice_of(block, (size_t)got);
    s->is_ended = s->is_ended || got == 0;
    return got;
}

/* Saves the unread bytes in the connection, because all connections share the loop's block. */
static void keep_received(struct tls_stream *s)
{
    struct backlog *b = &s->received;
    if (s->in.size == 0) {
        backlog_release(b);
    } else if (backlog_size(b) > 0) {
        b->at = b->bytes.size - s->in.size;
    } else {
        bytes_append(&b->bytes, s->in.data, s->in.size);
    }
    s->in = slice_of(NULL, 0);
}

/* An old error of another connection would end this one (S4). OpenSSL 3 clears an empty queue
 * slowly, so look first. */
static void forget_errors(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
}

/* Decrypts into the caller's buffers, and returns the number of bytes. Until both ends have said
 * hello, it takes one record at a time, because the bytes behind that record may be in clear. */
static size_t decrypt(struct tls_stream *s, struct places *p, int *ret_error)
{
    size_t total = 0;
    *ret_error = SSL_ERROR_NONE;
    while (p->room > 0 && (s->is_settled || total == 0)) {
        struct iovec to = place_now(p);
        size_t got = 0;
        forget_errors();
        if (SSL_read_ex(s->ssl, to.iov_base, to.iov_len, &got) != 1) {
            *ret_error = SSL_get_error(s->ssl, 0);
            break;
        }
        place_used(p, got);
        total += got;
    }
    return total;
}

/* Decrypts the backlog, and reads the socket while OpenSSL wants more, until a read has yielded
 * data or the budget is spent. Data goes before an error or the end of the stream. Returns as readv
 * does. */
static ssize_t read_encrypted(struct transport *t, struct places *p)
{
    struct tls_stream *s = t->state;
    size_t total = 0;
    ssize_t got = 0;
    int error;
    s->in = slice_of(s->received.bytes.data + s->received.at, backlog_size(&s->received));
    s->budget = PIECES_MAX;
    for (;;) {
        total += decrypt(s, p, &error);
        if (error != SSL_ERROR_WANT_READ || s->is_ended || (total > 0 && got > 0))
            break;
        if (s->budget == 0) {
            errno = EAGAIN;
            got = -1;
            break;
        }
        backlog_release(&s->received); /* all of it was taken */
        got = receive(t, p->room);
        if (got <= 0)
            break;
    }
    error = error == SSL_ERROR_NONE || error == SSL_ERROR_WANT_READ ? 0 : error;
    keep_received(s);
    send_answer(t);
    t->client = s->client;
    if (total > 0)
        return (ssize_t)total;
    if (error)
        return failed(t);
    return s->is_ended ? 0 : got;
}

/* Reads without TLS: first the bytes that were received behind the last record, then the socket. */
static ssize_t read_clear(struct transport *t, struct places *p)
{
    struct tls_stream *s = t->state;
    struct backlog *b = &s->received;
    size_t total = 0;
    if (backlog_size(b) == 0)
        return readv(t->fd, p->parts, p->count);
    while (p->room > 0 && backlog_size(b) > 0) {
        struct iovec to = place_now(p);
        size_t size = backlog_size(b) < to.iov_len ? backlog_size(b) : to.iov_len;
        memcpy(to.iov_base, b->bytes.data + b->at, size);
        b->at += size;
        place_used(p, size);
        total += size;
    }
    if (backlog_size(b) == 0)
        backlog_release(b);
    return (ssize_t)total;
}

static ssize_t tls_readv(struct transport *t, const struct iovec *parts, int count)
{
    const struct tls_stream *s = t->state;
    struct places p = places_of(parts, count);
    if (is_key_retired(t))
        return -1;
    return s->reads_clear ? read_clear(t, &p) : read_encrypted(t, &p);
}

static bool tls_has_more(const struct transport *t)
{
    const struct tls_stream *s = t->state;
    return backlog_size(&s->received) > 0 || (!s->reads_clear && SSL_pending(s->ssl) > 0);
}

/* ---- writing ---- */

/* Renews the sending key before AES-GCM's limit, because OpenSSL does not count (S5). The peer
 * renews its own. */
static void count_record(struct tls_stream *s)
{
    if (++s->records < s->tls->records_per_key)
        return;
    CHECK(SSL_key_update(s->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1);
    s->records = 0;
}

static bool encrypt(struct tls_stream *s, const void *data, size_t size)
{
    size_t written = 0;
    forget_errors();
    if (SSL_write_ex(s->ssl, data, size, &written) != 1)
        return false;
    CHECK(written == size);
    count_record(s);
    return true;
}

/* Yields the plaintext of the next record: in place if one buffer fills it, else copied to
 * `gathered`. */
static size_t next_record(struct places *p, uint8_t gathered[RECORD_SIZE], uint64_t limit,
                          const void **ret_data)
{
    size_t most = limit < RECORD_SIZE ? (size_t)limit : RECORD_SIZE, size = 0;
    struct iovec from = place_now(p);
    *ret_data = from.iov_base;
    if (from.iov_len >= most) {
        place_used(p, most);
        return most;
    }
    *ret_data = gathered;
    while (p->room > 0 && size < most) {
        from = place_now(p);
        if (size > 0 && from.iov_len >= RECORD_SIZE)
            break; /* this buffer fills a record without a copy */
        size_t part = from.iov_len < most - size ? from.iov_len : most - size;
        memcpy(gathered + size, from.iov_base, part);
        place_used(p, part);
        size += part;
    }
    return size;
}

/* Encrypts and sends one block. Returns the plain bytes taken. What the socket refuses goes to
 * `unsent`. */
static ssize_t write_block(struct transport *t, struct places *p)
{
    struct tls_stream *s = t->state;
    uint8_t gathered[RECORD_SIZE];
    uint64_t limit = s->will_clear ? s->until_clear : UINT64_MAX;
    size_t total = 0;
    bool is_good = true;
    s->block = cipher_block(s);
    s->block_size = 0;
    while (is_good && p->room > 0 && total < limit &&
           s->block_size + RECORD_SIZE + RECORD_MORE <= LOOP_CIPHER_SIZE) {
        const void *data;
        size_t size = next_record(p, gathered, limit - total, &data);
        is_good = encrypt(s, data, size);
        total += size;
    }
    struct iovec part = {s->block, s->block_size};
    s->block = NULL;
    if (!is_good)
        return failed(t);
    ssize_t sent = transport_send(t->fd, &part, 1);
    if (sent < 0 && errno != EAGAIN && errno != EINTR)
        return -1;
    size_t left = sent < 0 ? part.iov_len : part.iov_len - (size_t)sent;
    bytes_append(&s->unsent.bytes, (uint8_t *)part.iov_base + (part.iov_len - left), left);
    if (s->will_clear)
        s->until_clear -= total;
    return (ssize_t)total;
}

/* Nothing is encrypted while older bytes wait: a block is all that a slow reader can hold. */
static ssize_t write_encrypted(struct transport *t, struct places *p)
{
    const struct tls_stream *s = t->state;
    ssize_t total = 0, taken = 1;
    while (p->room > 0 && taken > 0 && backlog_size(&s->unsent) == 0) {
        taken = write_block(t, p);
        total += taken;
    }
    return taken < 0 ? -1 : total;
}

/* Advances the handshake. True if data may be written; else *ret_result is the result for
 * writev. */
static bool shake_hands(struct transport *t, ssize_t *ret_result)
{
    struct tls_stream *s = t->state;
    if (is_handshake_done(s))
        return true;
    forget_errors();
    int done = SSL_do_handshake(s->ssl);
    bool waits = done != 1 && SSL_get_error(s->ssl, done) == SSL_ERROR_WANT_READ;
    send_answer(t);
    *ret_result = -1;
    if (waits)
        errno = EAGAIN;
    else if (done != 1)
        *ret_result = failed(t);
    return done == 1;
}

static void settle_writing(struct tls_stream *s)
{
    if (!s->will_clear || s->until_clear > 0)
        return;
    s->writes_clear = true;
    SSL_free(s->ssl); /* reading is in clear since the hello */
    s->ssl = NULL;
}

static ssize_t tls_writev(struct transport *t, const struct iovec *parts, int count)
{
    struct tls_stream *s = t->state;
    struct places p = places_of(parts, count);
    ssize_t result;
    if (is_key_retired(t))
        return -1;
    int sent = send_unsent(t);
    if (sent <= 0 || count == 0)
        return sent < 0 ? -1 : 0;
    if (!s->writes_clear)
        settle_writing(s);
    if (s->writes_clear)
        return transport_send(t->fd, parts, count);
    return shake_hands(t, &result) ? write_encrypted(t, &p) : result;
}

static bool tls_wants_room(const struct transport *t, bool has_data)
{
    const struct tls_stream *s = t->state;
    return backlog_size(&s->unsent) > 0 || (has_data && is_handshake_done(s));
}

/* ---- life ---- */

/* The hellos are exchanged. `queued`: bytes of the caller that must still leave encrypted. */
static void tls_settle(struct transport *t, bool in_clear, uint64_t queued)
{
    struct tls_stream *s = t->state;
    s->is_settled = true;
    s->reads_clear = s->will_clear = in_clear;
    s->until_clear = queued;
}

static void tls_hand_off(struct transport *t, uint8_t *block)
{
    struct tls_stream *s = t->state;
    CHECK(s->is_settled && tls_opens(s->tls, s->key));
    s->worker_block = block;
}

static int tls_take_back(struct transport *t)
{
    struct tls_stream *s = t->state;
    s->worker_block = NULL;
    return is_key_retired(t) ? -1 : 0;
}

static bool tls_must_stay(const struct transport *t)
{
    const struct tls_stream *s = t->state;
    return !tls_opens(s->tls, s->key);
}

static void tls_close(struct transport *t)
{
    struct tls_stream *s = t->state;
    (void)close(t->fd);
    t->fd = -1;
    SSL_free(s->ssl);
    backlog_release(&s->received);
    backlog_release(&s->unsent);
    free(s);
    t->state = NULL;
}

static const struct transport_ops tls_ops = {.readv = tls_readv,
                                             .writev = tls_writev,
                                             .has_more = tls_has_more,
                                             .wants_room = tls_wants_room,
                                             .settle = tls_settle,
                                             .hand_off = tls_hand_off,
                                             .take_back = tls_take_back,
                                             .must_stay = tls_must_stay,
                                             .close = tls_close};

struct transport transport_tls(struct tls *tls, struct loop *loop, int take_fd, enum tls_end end)
{
    struct tls_stream *s = calloc(1, sizeof *s);
    BIO *bio = BIO_new(tls->bio);
    CHECK(s && bio);
    *s = (struct tls_stream){.tls = tls,
                             .loop = loop,
                             .is_server = end == TLS_SERVES,
                             .calls_second = end == TLS_CALLS_SECOND};
    s->ssl = SSL_new(tls->context);
    CHECK(s->ssl != NULL);
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    SSL_set_app_data(s->ssl, s);
    if (s->is_server) {
        SSL_set_accept_state(s->ssl);
    } else {
        /* No CA is trusted, so a server fails if it shows a certificate instead of the key. */
        SSL_set_verify(s->ssl, SSL_VERIFY_PEER, NULL);
        SSL_set_connect_state(s->ssl);
    }
    return (struct transport){.ops = &tls_ops, .fd = take_fd, .state = s};
}
