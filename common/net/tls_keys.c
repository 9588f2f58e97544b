/* Changes the keys of a running process. New keys come from a peer, or from the key file.
 *
 * A key change from A to B has two steps: the keys go from {A} to {first B, second A}, and then
 * to {B}. Keys are compared by their `mark`, which identifies the cluster secret behind them. If
 * there is a key file, `put` has a worker write it, and on_written then puts the new keys into
 * use. */
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/net/tls_internal.h"
#include "common/base/banned.h"

enum { WRITES_MAX = 1 };

struct keys tls_keys(const struct tls *tls)
{
    return (struct keys){.first = tls->first.key, .second = tls->second.key};
}

bool tls_has_two(const struct tls *tls)
{
    return tls->second.number != 0;
}

static bool has_mark(const struct key *key, const struct uuid *mark)
{
    return memcmp(&key->mark, mark, sizeof *mark) == 0;
}

static bool is_known(const struct tls *tls, const struct key *key)
{
    return has_mark(&tls->first.key, &key->mark) ||
           (tls_has_two(tls) && has_mark(&tls->second.key, &key->mark));
}

/* True if the key is for the same cluster and the same client as this host's key. */
static bool has_same_owner(const struct tls *tls, const struct key *key)
{
    const struct key *own = &tls->first.key;
    return memcmp(&key->cluster, &own->cluster, sizeof own->cluster) == 0 &&
           memcmp(&key->client, &own->client, sizeof own->client) == 0;
}

/* ---- the file ---- */

static void run_write(struct work *work)
{
    struct tls_file *file = CONTAINER_OF(work, struct tls_file, work);
    work->status = keys_replace(file->path, &file->keys, &file->why);
}

/* If the write has failed, a client uses the new keys from memory. A server keeps its old keys, and
 * try_put reports the error. */
static void on_written(struct work *work)
{
    struct tls_file *file = CONTAINER_OF(work, struct tls_file, work);
    struct tls *tls = CONTAINER_OF(file, struct tls, file);
    file->is_busy = false;
    if (work->status != 0 && key_is_server(&file->keys.first))
        return;
    if (work->status != 0) {
        free(file->path);
        file->path = NULL;
    }
    tls_set_keys(tls, &file->keys);
}

static void put(struct tls *tls, const struct keys *keys)
{
    struct tls_file *file = &tls->file;
    if (!file->path) {
        tls_set_keys(tls, keys);
        return;
    }
    file->keys = *keys;
    file->is_busy = true;
    file->work = (struct work){.run = run_write, .done = on_written};
    CHECK(work_submit(file->pool, &file->work) == 0);
}

static bool read_file(const struct tls *tls, struct keys *ret_keys)
{
    return tls->file.path && !tls->file.is_busy && keys_read(tls->file.path, ret_keys, NULL) == 0 &&
           has_same_owner(tls, &ret_keys->first);
}

bool tls_look_again(struct tls *tls)
{
    struct keys keys;
    bool is_new = read_file(tls, &keys) && !is_known(tls, &keys.first);
    if (is_new)
        tls_set_keys(tls, &keys);
    return is_new;
}

void tls_keep_in(struct tls *tls, struct loop *loop, const char *path)
{
    struct keys keys;
    tls->file.path = strdup(path);
    tls->file.pool = work_pool_create(loop, 1, WRITES_MAX);
    CHECK(tls->file.path != NULL);
    if (read_file(tls, &keys))
        tls_set_keys(tls, &keys);
}

bool tls_has_file(const struct tls *tls)
{
    return tls->file.path != NULL;
}

void tls_file_release(struct tls_file *file)
{
    if (file->pool)
        work_pool_destroy(file->pool); /* waits for a write in progress */
    free(file->path);
}

/* ---- keys from peers ---- */

/* Decides whether `keys` replace the current keys. A retired key is never accepted again. The
 * previous key in `keys` must be known here, because it stays valid for hosts that lack the new
 * one. So of two concurrent changes only one completes. */
static int compare(const struct tls *tls, const struct keys *keys, bool *ret_is_new,
                   struct err_text *why)
{
    bool has_two = !uuid_is_zero(&keys->second.mark);
    bool is_same = has_mark(&tls->first.key, &keys->first.mark);
    /* With the same first key, only the removal of the second key is new. Another first key is
     * new only if it comes with a second key; alone, it is a late message from before the
     * change. */
    *ret_is_new = is_same ? tls_has_two(tls) && !has_two : has_two;
    if (has_same_owner(tls, &keys->first) && (!has_two || has_same_owner(tls, &keys->second)) &&
        (is_same || is_known(tls, has_two ? &keys->second : &keys->first)))
        return 0;
    return err_set(ERR_REFUSED, why, "the server has received a different new key in the meantime");
}

/* Starts writing the keys, or returns the error of the last attempt to write them. */
static int try_put(struct tls *tls, const struct keys *keys, struct err_text *why)
{
    struct tls_file *file = &tls->file;
    int status = file->is_busy ? 0 : file->work.status;
    if (file->is_busy)
        return -ERR_BUSY;
    file->work.status = 0; /* the next call tries again */
    if (status != 0 && keys_equal(keys, &file->keys))
        return err_set((enum err) - status, why, "%s", file->why.text);
    put(tls, keys);
    return file->path ? -ERR_BUSY : 0;
}

int tls_take(struct tls *tls, struct slice text, struct err_text *why)
{
    char copy[KEYS_TEXT_SIZE];
    struct keys keys;
    bool is_new = false;
    if (text.size >= sizeof copy)
        return err_set(ERR_PROTOCOL, why, "the keys are not valid");
    memcpy(copy, text.data, text.size);
    copy[text.size] = '\0';
    int status = keys_parse(copy, &keys, why);
    if (status == 0)
        status = compare(tls, &keys, &is_new, why);
    if (status == 0 && is_new)
        status = try_put(tls, &keys, why);
    OPENSSL_cleanse(copy, sizeof copy);
    OPENSSL_cleanse(&keys, sizeof keys);
    return status;
}

struct uuid tls_only_mark(const struct tls *tls)
{
    static const struct uuid none;
    return tls_has_two(tls) ? none : tls->first.key.mark;
}

void tls_hear_mark(struct tls *tls, const struct uuid *only)
{
    const struct keys keys = {.first = tls->first.key};
    if (tls_has_two(tls) && has_mark(&keys.first, only) && !tls->file.is_busy)
        put(tls, &keys);
}
