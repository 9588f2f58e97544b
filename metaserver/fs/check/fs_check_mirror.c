/* fsck: the rows of mirrors. Each function is called for the rows of one table, and reports a
 * finding with WRONG.
 *
 * Each record must be readable, and a standby must have a key. A pair is stored twice, and both
 * rows must agree:
 *
 *   PAIRS    (tree, inode of the source) -> local inode, snapshot, epoch
 *   ORIGINS  local inode -> tree, inode of the source */
#include "metaserver/fs/check/fs_check_private.h"
#include "metaserver/fs/mirror/mirror.h"

#include "common/base/banned.h"

int check_site(struct walk *w, struct slice key, struct slice value)
{
    struct rec_site site;
    (void)key;
    return rec_site_next(&value, &site) && site.role < SITE_ROLES_END
               ? 0
               : WRONG(w, "the role of the cluster: unreadable");
}

int check_standby(struct walk *w, struct slice key, struct slice value)
{
    struct rec_standby s;
    struct fs_client c;
    return rec_standby_next(&value, &s) && key.size == 1 + UUID_SIZE &&
                   memcmp(key.data + 1, s.client.bytes, UUID_SIZE) == 0 &&
                   fs_find_client(w->view, &s.client, &c) == 0
               ? 0
               : WRONG(w, "a standby: unreadable, or without a key");
}

int check_mirror_tree(struct walk *w, struct slice key, struct slice value)
{
    struct rec_mirror_tree t;
    return rec_mirror_tree_next(&value, &t) && t.dir == key_u64(key, 1)
               ? 0
               : WRONG(w, "mirrored tree %llu: unreadable", (unsigned long long)key_u64(key, 1));
}

int check_pair(struct walk *w, struct slice key, struct slice value)
{
    uint64_t tree = key_u64(key, 1), source = key_u64(key, 9);
    struct slice origin;
    return value.size == 24 &&
                   row_get(w->view, key_of_u64(TABLE_ORIGINS, load_u64(value.data)), &origin) ==
                       0 &&
                   origin.size == 16 && load_u64(origin.data) == tree &&
                   load_u64(origin.data + 8) == source
               ? 0
               : WRONG(w, "pair of source inode %llu: its copy has another origin",
                       (unsigned long long)source);
}

int check_origin(struct walk *w, struct slice key, struct slice value)
{
    uint64_t local = key_u64(key, 1);
    struct slice pair;
    struct inode i;
    return value.size == 16 &&
                   row_get(w->view,
                           key_of_pair(TABLE_PAIRS, load_u64(value.data), load_u64(value.data + 8)),
                           &pair) == 0 &&
                   pair.size == 24 && load_u64(pair.data) == local &&
                   inode_get(w->view, local, &i) == 0
               ? 0
               : WRONG(w, "origin of inode %llu: no such pair or inode", (unsigned long long)local);
}
