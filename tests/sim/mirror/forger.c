/* In the image of the metaserver: a hostile source. While probe_forges says so, it lies in its
 * listings and changes. */
#include "common/base/checksum.h"
#include "common/wire/codec.h"
#include "common/wire/mirror.h"
#include "metaserver/fs/state.h"
#include "tests/sim/mirror/forger.h"

typeof(put_rec_dirent) __real_put_rec_dirent, __wrap_put_rec_dirent;
typeof(put_rec_changed) __real_put_rec_changed, __wrap_put_rec_changed;
typeof(encode_meta_readdir_r) __real_encode_meta_readdir_r, __wrap_encode_meta_readdir_r;
typeof(encode_snapshot_changes_r) __real_encode_snapshot_changes_r,
    __wrap_encode_snapshot_changes_r;

static uint64_t step; /* of an endless listing */

static void forge(struct slice *name, struct wire_attr *attr)
{
    static const char *const names[] = {"..", ".", "", "../out", "/", "a/b", ".snap", "n0", "out"};
    static uint64_t seen[8]; /* so that directories appear twice, and below themselves */
    uint64_t lot = random_u64() % 16, pick = random_u64();
    if (S_ISDIR(attr->mode))
        seen[pick % 8] = attr->inode;
    if (lot < 3)
        *name = slice_str(names[pick % (sizeof names / sizeof *names)]);
    if (lot == 0 || lot == 3)
        *attr = (struct wire_attr){.inode = seen[pick / 8 % 8], .mode = S_IFDIR | 0777, .nlink = 2};
    else if (lot == 4)
        attr->mode = (attr->mode & 07777) | (S_ISDIR(attr->mode) ? S_IFREG : S_IFDIR);
    else if (lot == 5)
        attr->inode = inode_with_prefix(1 + pick % 6, pick & 64 ? 0 : export_of(attr->inode));
    else if (lot == 6)
        attr->size = pick >> pick % 64;
}

void __wrap_put_rec_dirent(struct bytes *out, const struct rec_dirent *entry)
{
    struct rec_dirent lie = *entry;
    if (probe_forges())
        forge(&lie.name, &lie.attr);
    __real_put_rec_dirent(out, &lie);
}

void __wrap_put_rec_changed(struct bytes *out, const struct rec_changed *change)
{
    struct rec_changed lie = *change;
    if (probe_forges()) {
        forge(&lie.name, &lie.attr);
        lie.inode = random_u64() % 8 ? lie.inode : 1 + random_u64() % 6;
        lie.index = random_u64() % 8 ? lie.index : (uint32_t)random_u64();
    }
    __real_put_rec_changed(out, &lie);
}

void __wrap_encode_meta_readdir_r(struct bytes *out, const struct msg_meta_readdir_r *reply)
{
    struct msg_meta_readdir_r lie = *reply;
    struct rec_dirent one = {.cookie = ++step,
                             .name = slice_str("x"),
                             .attr = {.inode = 2, .mode = S_IFREG, .nlink = 1}};
    if (probe_endless() == ENDLESS_NAMES)
        lie = (struct msg_meta_readdir_r){.entries = {.count = 1, .items = &one}};
    if (probe_endless() == ENDLESS_SKIPS)
        lie = (struct msg_meta_readdir_r){.resume = step};
    __real_encode_meta_readdir_r(out, &lie);
}

void __wrap_encode_snapshot_changes_r(struct bytes *out, const struct msg_snapshot_changes_r *reply)
{
    struct msg_snapshot_changes_r lie = *reply;
    struct row_key next = key_of_u64(TABLE_SAVED, ++step);
    if (probe_endless() == ENDLESS_CHANGES)
        lie = (struct msg_snapshot_changes_r){.next = key_slice(&next)};
    __real_encode_snapshot_changes_r(out, &lie);
}
