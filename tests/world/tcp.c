/* A segment is one write, or at most one turn on a link with a bandwidth. After its delay it queues
 * for the links. A connection has the bytes of one turn in that queue, so connections share a link
 * evenly. An acknowledgement takes no time, but needs the path back. */
#include "config.h"
#include "tests/world/tcp.h"

#include <arpa/inet.h>
#include <errno.h>

#include "common/base/xalloc.h"
#include "tests/world/net.h"

#define RETRANSMIT_US     (200 * MS) /* doubles with each try */
#define CONNECT_AGAIN_US  SECOND
#define UNACKNOWLEDGED_US (10 * SECOND)
#define KEEPALIVE_US      (10 * SECOND)
#define PROBE_AGAIN_US    (3 * SECOND)
enum { PROBES_MAX = 3, WINDOW_BYTES = 2 << 20, FIRST_FREE_PORT = 32768, FREE_PORTS = 28000 };

enum segment_kind { SEGMENT_DATA, SEGMENT_END, SEGMENT_RESET };

struct segment {
    struct list node;
    enum segment_kind kind;
    uint64_t due_us;
    bool is_on_link;
    size_t size, used;
    uint8_t data[];
};

static struct segment *first_of(const struct list *segments)
{
    return list_empty(segments) ? NULL : CONTAINER_OF(segments->next, struct segment, node);
}

static void drop_all(struct list *segments)
{
    LIST_EACH_OF(struct segment, segment, segments, node)
        free(segment);
    list_init(segments);
}

/* ---- the end of a connection ---- */

static void disconnect(struct tcp *s)
{
    world_timer_stop(&s->transmit);
    world_timer_stop(&s->keepalive);
    drop_all(&s->sending);
    s->sending_bytes = 0;
    if (s->peer) {
        s->peer->peer = NULL;
        description_notify(&s->peer->description); /* its window is open now */
    }
    s->peer = NULL;
}

static void destroy(struct tcp *s)
{
    disconnect(s);
    drop_all(&s->received);
    list_remove(&s->node);
    free(s);
}

static void fail(struct tcp *s, int error)
{
    if (s->is_closed) {
        destroy(s);
        return;
    }
    disconnect(s);
    s->state = TCP_HAS_FAILED;
    s->error = error;
    description_notify(&s->description);
}

void tcp_lose_power(struct host *h)
{
    LIST_EACH_OF(struct tcp, s, &h->sockets, node)
        destroy(s);
}

void tcp_reset_all(struct host *h)
{
    LIST_EACH_OF(struct tcp, s, &h->sockets, node)
        if (s->state == TCP_IS_OPEN)
            fail(s, ECONNRESET);
}

/* ---- transmission ---- */

static void retry(struct tcp *s, uint64_t first_wait_us)
{
    uint64_t now_us = world_now_us(), wait_us = first_wait_us << (s->retransmits % 8);
    if (s->retransmits++ == 0)
        s->stuck_since_us = now_us;
    uint64_t end_us = s->stuck_since_us + UNACKNOWLEDGED_US;
    if (now_us >= end_us)
        fail(s, ETIMEDOUT);
    else
        world_timer_start(&s->transmit, now_us + wait_us < end_us ? now_us + wait_us : end_us);
}

static bool has_reader(const struct tcp *s)
{
    return s->peer && !s->peer->is_closed;
}

/* In a harsh run, half of the window is the receiver's buffer. The rest waits at the sender, where
 * SIOCOUTQ shows it and an abort drops it. */
static bool is_held_up(const struct tcp *s)
{
    const struct segment *next = first_of(&s->sending);
    return world_is_harsh() && has_reader(s) && next && next->kind == SEGMENT_DATA &&
           s->peer->received_bytes >= WINDOW_BYTES / 2;
}

/* Puts the first segment on the links, and small ones behind it. As in TCP, a connection's share of
 * a busy link is counted in bytes, not in messages. */
static void take_turn(struct tcp *s)
{
    size_t room = net_segment_bytes(s->host, s->far_host);
    LIST_EACH_OF(struct segment, segment, &s->sending, node) {
        bool is_first = segment == first_of(&s->sending);
        if (!is_first && (segment->due_us > world_now_us() || segment->size > room))
            break;
        room -= segment->size < room ? segment->size : room;
        segment->is_on_link = true;
        segment->due_us = net_occupy(s->host, s->far_host, segment->size);
    }
}

static void deliver(struct tcp *s)
{
    struct segment *segment;
    while (has_reader(s) && !is_held_up(s) && (segment = first_of(&s->sending)) != NULL &&
           segment->due_us <= world_now_us()) {
        if (!segment->is_on_link) {
            take_turn(s);
            continue;
        }
        struct tcp *peer = s->peer;
        enum segment_kind kind = segment->kind;
        list_remove(&segment->node);
        s->sending_bytes -= segment->size;
        s->delivered_bytes += segment->size;
        peer->received_bytes += segment->size;
        peer->has_end = kind == SEGMENT_END;
        if (kind == SEGMENT_DATA)
            list_append(&peer->received, &segment->node);
        else
            free(segment);
        if (kind == SEGMENT_RESET)
            fail(peer, ECONNRESET);
        else
            description_notify(&peer->description);
    }
}

static void transmit(struct tcp *s)
{
    bool has_arrived = net_delivers(s->host, s->far_host);
    if (has_arrived)
        deliver(s);
    if (!has_arrived || !net_delivers(s->far_host, s->host)) {
        retry(s, RETRANSMIT_US);
        return;
    }
    const struct segment *next = first_of(&s->sending);
    s->retransmits = 0;
    s->acked_bytes = s->delivered_bytes;
    if (next && !has_reader(s)) {
        /* What the peer sent before its close comes first. */
        if (s->peer && !s->is_closed && !list_empty(&s->peer->sending))
            world_timer_start(&s->transmit, s->peer->transmit.due_us + 1);
        else
            fail(s, ECONNRESET);
    } else if (is_held_up(s)) {
        world_timer_start(&s->transmit, world_now_us() + RETRANSMIT_US); /* a window probe */
    } else if (next) {
        world_timer_start(&s->transmit, next->due_us);
    } else if (s->is_closed) {
        destroy(s);
    }
}

static struct segment *enqueue(struct tcp *s, enum segment_kind kind, size_t size)
{
    struct segment *segment = xmalloc(sizeof *segment + size);
    *segment = (struct segment){
        .kind = kind,
        .due_us = world_now_us() + net_delay_us(s->host, s->far_host, s->sending_bytes + size),
        .size = size};
    if (list_empty(&s->sending))
        world_timer_start(&s->transmit, segment->due_us);
    list_append(&s->sending, &segment->node);
    s->sending_bytes += size;
    world_mix(size);
    return segment;
}

static void on_keepalive(void *arg)
{
    struct tcp *s = arg;
    bool is_answered = net_delivers(s->host, s->far_host) && net_delivers(s->far_host, s->host);
    s->failed_probes = is_answered ? 0 : s->failed_probes + 1;
    if (s->failed_probes > PROBES_MAX)
        fail(s, ETIMEDOUT);
    else if (is_answered && !s->peer && !s->has_end)
        fail(s, ECONNRESET);
    else
        world_timer_start(&s->keepalive,
                          world_now_us() + (is_answered ? KEEPALIVE_US : PROBE_AGAIN_US));
}

/* ---- connecting ---- */

static bool is_loopback(struct in_addr address)
{
    return ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET;
}

static struct host *host_of(struct host *from, struct in_addr address)
{
    struct host *h = is_loopback(address) ? from : host_at((ntohl(address.s_addr) & 0xff) - 1);
    return h && (is_loopback(address) || inet_addr(h->address) == address.s_addr) ? h : NULL;
}

static struct tcp *listener_at(struct host *h, struct sockaddr_in address)
{
    LIST_EACH_OF(struct tcp, s, &h->sockets, node)
        if (s->state == TCP_LISTENS && s->here.sin_port == address.sin_port &&
            (s->here.sin_addr.s_addr == address.sin_addr.s_addr ||
             s->here.sin_addr.s_addr == INADDR_ANY || address.sin_addr.s_addr == INADDR_ANY))
            return s;
    return NULL;
}

static void open_to(struct tcp *s, struct tcp *peer)
{
    s->state = TCP_IS_OPEN;
    s->peer = peer;
    s->far_host = peer->host;
    s->retransmits = 0;
    world_timer_start(&s->keepalive, world_now_us() + KEEPALIVE_US);
}

static void shake_hands(struct tcp *s)
{
    if (!net_delivers(s->host, s->far_host) || !net_delivers(s->far_host, s->host)) {
        retry(s, CONNECT_AGAIN_US);
        return;
    }
    struct tcp *listener = listener_at(s->far_host, s->there);
    if (!listener) {
        fail(s, ECONNREFUSED);
        return;
    }
    struct tcp *accepted = tcp_create(s->far_host);
    accepted->here = s->there;
    accepted->there = s->here;
    open_to(accepted, s);
    open_to(s, accepted);
    list_append(&listener->backlog, &accepted->backlog);
    description_notify(&listener->description);
    description_notify(&s->description);
}

static void on_transmit(void *arg)
{
    struct tcp *s = arg;
    if (s->state == TCP_CONNECTS)
        shake_hands(s);
    else
        transmit(s);
}

struct tcp *tcp_create(struct host *h)
{
    struct tcp *s = xmalloc(sizeof *s);
    *s = (struct tcp){.host = h,
                      .here.sin_family = AF_INET,
                      .transmit = {.fn = on_transmit, .arg = s},
                      .keepalive = {.fn = on_keepalive, .arg = s}};
    description_init(&s->description, &tcp_ops);
    list_init(&s->backlog);
    list_init(&s->sending);
    list_init(&s->received);
    list_append(&h->sockets, &s->node);
    return s;
}

int tcp_bind(struct tcp *s, struct sockaddr_in address)
{
    if (address.sin_addr.s_addr != INADDR_ANY && host_of(s->host, address.sin_addr) != s->host)
        return -EADDRNOTAVAIL;
    if (address.sin_port == 0)
        address.sin_port = htons((uint16_t)(FIRST_FREE_PORT + s->host->last_port++ % FREE_PORTS));
    else if (listener_at(s->host, address))
        return -EADDRINUSE;
    s->here = address;
    return 0;
}

void tcp_connect(struct tcp *s, struct sockaddr_in address)
{
    struct sockaddr_in own = {.sin_family = AF_INET};
    own.sin_addr.s_addr = inet_addr(is_loopback(address.sin_addr) ? "127.0.0.1" : s->host->address);
    if (s->here.sin_port == 0)
        CHECK(tcp_bind(s, own) == 0);
    s->state = TCP_CONNECTS;
    s->there = address;
    s->far_host = host_of(s->host, address.sin_addr);
    world_timer_start(&s->transmit, world_now_us() + 2 * net_delay_us(s->host, s->far_host, 0));
}

struct tcp *tcp_accept(struct tcp *listener)
{
    if (list_empty(&listener->backlog))
        return NULL;
    struct tcp *s = CONTAINER_OF(listener->backlog.next, struct tcp, backlog);
    list_remove(&s->backlog);
    return s;
}

/* ---- as a description ---- */

static size_t window_of(const struct tcp *s)
{
    size_t used = s->sending_bytes + (s->peer ? s->peer->received_bytes : 0);
    return used < WINDOW_BYTES ? WINDOW_BYTES - used : 0;
}

static bool is_ready(const struct description *d, bool for_write)
{
    const struct tcp *s = (const struct tcp *)d;
    if (s->state != TCP_IS_OPEN)
        return s->state == TCP_HAS_FAILED || (s->state == TCP_LISTENS && !list_empty(&s->backlog));
    return for_write ? window_of(s) > 0 : s->received_bytes > 0 || s->has_end;
}

static ssize_t tcp_write(struct description *d, const struct iovec *parts, int count)
{
    struct tcp *s = (struct tcp *)d;
    if (s->state == TCP_HAS_FAILED)
        return -s->error;
    if (!is_ready(d, true))
        return -EAGAIN;
    size_t wanted = parts_size(parts, count), size = wanted < window_of(s) ? wanted : window_of(s);
    size_t most = net_segment_bytes(s->host, s->far_host), part_used = 0;
    for (size_t left = size; left > 0;) {
        struct segment *segment = enqueue(s, SEGMENT_DATA, left < most ? left : most);
        for (size_t done = 0, piece; done < segment->size; done += piece, part_used += piece) {
            for (; part_used == parts->iov_len; parts++)
                part_used = 0;
            piece = parts->iov_len - part_used;
            piece = piece < segment->size - done ? piece : segment->size - done;
            memcpy(segment->data + done, (const uint8_t *)parts->iov_base + part_used, piece);
        }
        left -= segment->size;
    }
    return (ssize_t)size;
}

static size_t take(struct tcp *s, uint8_t *into, size_t size)
{
    size_t done = 0;
    for (struct segment *segment; done < size && (segment = first_of(&s->received)) != NULL;) {
        size_t left = segment->size - segment->used,
               piece = left < size - done ? left : size - done;
        memcpy(into + done, segment->data + segment->used, piece);
        done += piece;
        segment->used += piece;
        if (piece == left) {
            list_remove(&segment->node);
            free(segment);
        }
    }
    s->received_bytes -= done;
    return done;
}

static ssize_t tcp_read(struct description *d, const struct iovec *parts, int count)
{
    struct tcp *s = (struct tcp *)d;
    size_t done = 0;
    if (s->received_bytes == 0)
        return s->has_end ? 0 : s->state == TCP_HAS_FAILED ? -s->error : -EAGAIN;
    bool was_full = s->peer && window_of(s->peer) == 0;
    bool has_held_up = s->peer && is_held_up(s->peer);
    for (int i = 0; i < count; i++)
        done += take(s, parts[i].iov_base, parts[i].iov_len);
    if (has_held_up && s->peer->retransmits == 0)
        world_timer_start(&s->peer->transmit, world_now_us());
    if (was_full)
        description_notify(&s->peer->description);
    return (ssize_t)done;
}

static void tcp_close(struct description *d)
{
    struct tcp *s = (struct tcp *)d;
    for (struct tcp *waiting; s->state == TCP_LISTENS && (waiting = tcp_accept(s)) != NULL;)
        description_unref(&waiting->description);
    if (s->state != TCP_IS_OPEN) {
        destroy(s);
        return;
    }
    bool resets = s->aborts || s->received_bytes > 0;
    if (resets) {
        drop_all(&s->sending);
        s->sending_bytes = 0;
    }
    s->is_closed = true;
    world_timer_stop(&s->keepalive);
    (void)enqueue(s, resets ? SEGMENT_RESET : SEGMENT_END, 0);
}

const struct description_ops tcp_ops = {
    .read = tcp_read, .write = tcp_write, .is_ready = is_ready, .close = tcp_close};
