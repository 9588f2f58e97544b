/* A rename that replaces a file first syncs the new one (D43). Editors and `sed -i` call no fsync,
 * and rely on the old or the new contents after a power cut: ext4's auto_da_alloc.
 *
 * The mount knows its own writes. For those of other mounts the leader refuses the first try. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/core/loss_bits.h"
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/file/deleg_driver.h"
#include "client/file/file.h"
#include "client/ops/ops.h"

#include "common/base/banned.h"

enum { SYNCED_CLOSES = 4 }; /* a program that replaces one file goes on, as rsync does */

/* A rename that waits: for the source's inode, the new name's entry, the chunk map, and the sync.
 */
struct replacing {
    struct client *c;
    struct client_caller who;
    struct rename_ask ask; /* its names are in `names` */
    uint64_t deadline_ms, lock_losses;
    client_attr_fn *done;
    void *arg;
    bool is_refused;  /* the leader has asked for a sync */
    bool is_at_other; /* an exchange has come to its second file */
    uint64_t source;
    struct client_file *file; /* of the source, a reference; or NULL */
    uint8_t names[];
};

static struct replacing *replacing_new(struct client *c, const struct client_caller *who,
                                       const struct rename_ask *ask, client_attr_fn *done,
                                       void *arg)
{
    struct replacing *r = xmalloc(sizeof *r + ask->name.size + ask->new_name.size);
    *r = (struct replacing){.c = c,
                            .who = caller_keep(who),
                            .ask = *ask,
                            .deadline_ms = client_deadline(c),
                            .lock_losses = c->lock_losses,
                            .done = done,
                            .arg = arg};
    r->ask.name.data = memcpy(r->names, ask->name.data, ask->name.size);
    r->ask.new_name.data =
        memcpy(r->names + ask->name.size, ask->new_name.data, ask->new_name.size);
    return r;
}

static void find_source(struct replacing *r);

static void on_renamed(void *arg, int status, const struct wire_attr *attr)
{
    struct replacing *r = arg;
    if (status == -ERR_UNSYNCED && !r->is_refused) {
        r->is_refused = true;
        r->is_at_other = false;
        find_source(r);
        return;
    }
    r->done(r->arg, status, attr);
    caller_release(&r->who);
    free(r);
}

/* Goes on with the other file of an exchange, or renames, unless `status` is an error. The program
 * may have lost a lock while it waited (L39). Only a first try can be refused, so a busy writer
 * does not hold the rename up. */
static void finish(struct replacing *r, int status)
{
    bool is_exchange = (r->ask.flags & RENAME_FLAG_EXCHANGE) != 0;
    if (r->file)
        file_drop(r->file);
    r->file = NULL;
    if (r->lock_losses != r->c->lock_losses)
        status = -ERR_ASK_AGAIN;
    r->ask.if_synced = !r->is_refused;
    if (status != 0) {
        on_renamed(r, status, NULL);
    } else if (is_exchange && !r->is_at_other) {
        r->is_at_other = true;
        find_source(r);
    } else {
        meta_rename(r->c, &r->who, &r->ask, on_renamed, r);
    }
}

/* The leader has not shown a file. If it has refused to, the rename needs no sync: its new name is
 * free, or it gets an error of its own. */
static void finish_unseen(struct replacing *r, int status)
{
    bool is_refused = status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE ||
                      status == -ERR_ACCESS || status == -ERR_NOT_DIR ||
                      status == -ERR_NAME_TOO_LONG;
    finish(r, is_refused ? 0 : status);
}

/* A loss that no sync has reported. It stays for that sync. */
static int loss_of(const struct replacing *r)
{
    return client_inode_error(r->c, r->source);
}

static void on_synced(void *arg, int status)
{
    finish(arg, status != 0 ? status : loss_of(arg));
}

static void on_map_loaded(void *arg, int status)
{
    struct replacing *r = arg;
    if (status == 0)
        file_data_flush(r->file, FLUSH_FDATASYNC, r->deadline_ms, on_synced, r);
    else
        finish_unseen(r, status);
}

static void on_victim(void *arg, int status, const struct wire_attr *attr)
{
    struct replacing *r = arg;
    (void)attr;
    if (status != 0) {
        finish_unseen(r, status);
        return;
    }
    r->file = file_get(r->c, r->source);
    if (!r->is_refused && (chunk_map_is_loaded(file_map(r->file)) || delegs_reopen(r->file)))
        on_map_loaded(r, 0);
    else
        file_refresh(r->file, r->deadline_ms, on_map_loaded, r);
}

static enum name_found cached(struct client *c, uint64_t parent, struct slice name,
                              uint64_t *ret_inode)
{
    return attr_cache_name(&c->cache, parent, name, client_lease_ms(), ret_inode);
}

static void have_source(struct replacing *r)
{
    uint64_t victim;
    if (inode_is_made_here(r->c, r->source))
        r->c->behind.synced_closes = SYNCED_CLOSES;
    if (!r->is_refused && !unsynced_has(r->c, r->source) && loss_of(r) == 0)
        finish(r, 0);
    else if (r->is_refused ||
             cached(r->c, r->ask.new_parent, r->ask.new_name, &victim) == NAME_KNOWN)
        on_victim(r, 0, NULL);
    else
        client_lookup(r->c, &r->who, r->ask.new_parent, r->ask.new_name, on_victim, r);
}

static void on_source(void *arg, int status, const struct wire_attr *attr)
{
    struct replacing *r = arg;
    if (status != 0) {
        finish_unseen(r, status);
        return;
    }
    r->source = attr->inode;
    if (S_ISREG(attr->mode))
        have_source(r);
    else
        finish(r, 0);
}

static bool may_have_unsynced(const struct client *c)
{
    const struct client_inodes *all = &c->inodes;
    return all->aging_count + all->file_count + all->error_count + all->loss_bits.count != 0;
}

static void find_source(struct replacing *r)
{
    struct client *c = r->c;
    uint64_t parent = r->is_at_other ? r->ask.new_parent : r->ask.parent;
    struct slice name = r->is_at_other ? r->ask.new_name : r->ask.name;
    if (!r->is_refused && cached(c, parent, name, &r->source) == NAME_KNOWN &&
        !loss_bits_is_lost(c, r->source)) /* else it may be a directory */
        have_source(r);
    else if (r->is_refused || may_have_unsynced(c))
        client_lookup(c, &r->who, parent, name, on_source, r);
    else
        finish(r, 0);
}

/* The quick tests, which need no message. */
static bool may_replace(struct client *c, const struct rename_ask *ask)
{
    uint64_t victim;
    return ask->name.size != 0 && ask->new_name.size != 0 &&
           !(ask->flags & RENAME_FLAG_NOREPLACE) &&
           cached(c, ask->new_parent, ask->new_name, &victim) != NAME_ABSENT;
}

void client_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint64_t new_parent, struct slice new_name, uint32_t flags,
                   client_attr_fn *done, void *arg)
{
    const struct rename_ask ask = {parent, new_parent, name, new_name, flags, false};
    if (may_replace(c, &ask))
        find_source(replacing_new(c, who, &ask, done, arg));
    else
        meta_rename(c, who, &ask, done, arg);
}
