/* Name look-ups on threads of their own.
 *
 * The thread and resolve_cancel race for `state`, and each exchanges it once. If the cancel
 * comes first, the thread frees the struct. Otherwise the thread posts on_resolved, and the loop
 * frees the struct, there or in resolve_cancel. */
#include "common/net/resolve.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { RESOLVE_RUNNING, RESOLVE_DONE, RESOLVE_CANCELLED };

struct resolve {
    atomic_int state;
    struct loop *loop;
    pthread_t thread;
    char *text;
    resolve_fn *fn;
    void *arg;
    int status;
    struct sock_address address;
    struct err_text why;
};

static void release(struct resolve *resolve)
{
    free(resolve->text);
    free(resolve);
}

static void on_resolved(void *arg)
{
    struct resolve *resolve = arg;
    resolve->fn(resolve->arg, resolve->status, &resolve->address, resolve->why.text);
    CHECK(pthread_join(resolve->thread, NULL) == 0);
    release(resolve);
}

static void *look_up(void *arg)
{
    struct resolve *resolve = arg;
    resolve->status = sock_parse(resolve->text, &resolve->address, &resolve->why);
    if (atomic_exchange(&resolve->state, RESOLVE_DONE) == RESOLVE_CANCELLED)
        release(resolve);
    else
        loop_post(resolve->loop, on_resolved, resolve);
    return NULL;
}

struct resolve *resolve_start(struct loop *loop, const char *text, resolve_fn *fn, void *arg)
{
    struct resolve *resolve = xcalloc(1, sizeof *resolve);
    resolve->loop = loop;
    resolve->fn = fn;
    resolve->arg = arg;
    resolve->text = xstrdup(text);
    if (pthread_create(&resolve->thread, NULL, look_up, resolve) == 0)
        return resolve;
    release(resolve);
    return NULL;
}

/* A name server that does not answer must not hold up the loop: the thread ends by itself. */
void resolve_cancel(struct resolve *resolve)
{
    struct loop *loop = resolve->loop;
    pthread_t thread = resolve->thread;
    if (atomic_exchange(&resolve->state, RESOLVE_CANCELLED) != RESOLVE_DONE) {
        CHECK(pthread_detach(thread) == 0);
        return;
    }
    CHECK(pthread_join(thread, NULL) == 0);
    loop_post_cancel(loop, on_resolved, resolve);
    release(resolve);
}
