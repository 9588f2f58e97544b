/* Writes the client's records to the ledger, from which a successor rebuilds the client. A record
 * has a kind, a key, a *head* of fixed size, and a *tail* of any size. The two kept_ functions read
 * the addresses and the key back. client/succession.c reads the other records. */
#include "client/core/kept.h"

#include <stdio.h>
#include <string.h>

#include "common/net/tls.h"

#include "common/base/banned.h"

/* Drops a record. */
void keep_no_more(const struct client *c, enum kept_kind kind, uint64_t key)
{
    if (c->ledger)
        ledger_drop(c->ledger, kind, key);
}

void keep_session(const struct client *c)
{
    const struct client_session *s = &c->session;
    const struct kept_session kept = {.id = s->id != 0 ? s->id : s->abandoned,
                                      .owner = c->identity.client,
                                      .term_seen = s->term_seen,
                                      .index_seen = s->index_seen,
                                      .root = s->root,
                                      .quota_epoch = c->pause.epoch,
                                      .losses = c->queue.losses,
                                      .losses_told = c->queue.losses_told,
                                      .clock_ns = c->clock_ns,
                                      .timeout_ms = s->timeout_ms,
                                      .shard_count = c->shard_count,
                                      .level = s->level,
                                      .rights = s->rights,
                                      .copies = c->copies,
                                      .snapshot_epoch = c->pause.snapshot_epoch,
                                      .promotion = s->promotion};
    if (c->ledger)
        LEDGER_PUT(c->ledger, KEPT_SESSION, 0, &kept);
}

/* The record has no head. Its tail is an array of CLIENT_ADDRESS_SIZE bytes for each address. */
void keep_addresses(const struct client *c)
{
    char list[CLIENT_ADDRESSES_MAX][CLIENT_ADDRESS_SIZE] = {{0}};
    unsigned count = 0;
    if (!c->ledger)
        return;
    for (const char *a; count < CLIENT_ADDRESSES_MAX && (a = rpc_leader_listed(c->leader, count));
         count++)
        (void)snprintf(list[count], sizeof list[count], "%s", a);
    ledger_put(c->ledger, KEPT_ADDRESSES, 0, slice_of(NULL, 0),
               slice_of(list, count * sizeof *list));
}

static void add_address(struct client_cluster *cluster, const char *address)
{
    for (unsigned i = 0; i < cluster->count; i++)
        if (strncmp(cluster->address[i], address, CLIENT_ADDRESS_SIZE) == 0)
            return;
    if (cluster->count < CLIENT_ADDRESSES_MAX)
        (void)snprintf(cluster->address[cluster->count++], CLIENT_ADDRESS_SIZE, "%.*s",
                       CLIENT_ADDRESS_SIZE - 1, address);
}

void kept_addresses(const struct ledger *ledger, struct client_cluster *cluster)
{
    struct ledger_record record;
    if (!ledger || !ledger_find(ledger, KEPT_ADDRESSES, 0, &record))
        return;
    const struct client_cluster named = *cluster;
    cluster->count = 0;
    for (size_t at = 0; at + CLIENT_ADDRESS_SIZE <= record.tail.size; at += CLIENT_ADDRESS_SIZE)
        add_address(cluster, (const char *)record.tail.data + at);
    for (unsigned i = 0; i < named.count; i++)
        add_address(cluster, named.address[i]);
}

/* The head is the key's text. All servers accept a new key before a client gets it. */
void keep_key(const struct client *c)
{
    char text[KEY_TEXT_SIZE] = "";
    if (!c->ledger || tls_has_file(c->identity.tls))
        return;
    key_format(tls_key(c->identity.tls), text);
    LEDGER_PUT(c->ledger, KEPT_KEY, 0, &text);
}

void kept_key(const struct ledger *ledger, struct client_cluster *cluster)
{
    char text[KEY_TEXT_SIZE + 1] = "";
    if (ledger && ledger_get(ledger, KEPT_KEY, 0, text, KEY_TEXT_SIZE) &&
        key_parse(text, &cluster->key, NULL) == 0)
        cluster->key_file[0] = 0;
}

void keep_inode(const struct client *c, uint64_t number)
{
    const struct client_inode *inode = c->ledger ? client_inode_find(c, number) : NULL;
    if (!inode) {
        keep_no_more(c, KEPT_INODE, number);
        return;
    }
    const struct client_file *f = inode->file;
    struct kept_inode kept = {0};
    if (f)
        kept =
            (struct kept_inode){.error_count = f->error_count,
                                .error = f->error,
                                .mode = f->attr.mode,
                                .uid = f->attr.uid,
                                .gid = f->attr.gid,
                                .extras = f->attr.extras,
                                .is_dirty = f->dirty,
                                .is_promised = f->is_promised || f->has_write_backs,
                                .snapshot_version = inode_is_snapped(number) ? f->attr.version : 0};
    kept.directory = inode->directory;
    kept.unreported = inode->error;
    kept.may_have_pages = f || inode->deleg;
    LEDGER_PUT(c->ledger, KEPT_INODE, number, &kept);
}

void keep_handle(const struct client_handle *h)
{
    const struct client_file *f = h->file;
    const struct kept_handle kept = {f->inode, h->errors_told, h->flags, h->uid, h->gid};
    if (f->c->ledger && h->number != 0 && !h->released)
        LEDGER_PUT(f->c->ledger, KEPT_HANDLE, h->number, &kept);
}

/* Gives the handle the number under which a successor finds it, and records it with its inode. */
void client_handle_keep(struct client_handle *h, uint64_t number)
{
    h->number = number;
    keep_inode(h->file->c, h->file->inode);
    keep_handle(h);
}

uint64_t keep_queued(const struct client *c, const struct kept_queued *kept)
{
    uint64_t key = c->ledger ? ledger_new_key(c->ledger) : 0;
    if (key != 0)
        LEDGER_PUT(c->ledger, KEPT_QUEUED, key, kept);
    return key;
}
