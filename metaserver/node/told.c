/* Finds the inodes that a reply describes, for leases and private inodes (leasing.h). Reads only
 * the messages; any thread. */
#include "common/wire/prim.h"
#include "metaserver/node/leasing.h"

static void tell(struct bytes *out, uint64_t inode)
{
    bytes_append(out, &inode, sizeof inode);
}

/* These replies begin with attributes, whose first field is the inode number. */
static void tell_attr(struct bytes *out, struct slice body)
{
    if (body.size >= sizeof(uint64_t))
        tell(out, load_u64(body.data));
}

static void tell_lookup(const struct rpc_request *request, int status, struct slice body,
                        struct bytes *out)
{
    struct msg_meta_lookup ask;
    if (decode_meta_lookup(request->body, &ask) != 0)
        return;
    bool is_itself = slice_equal(ask.name, slice_str("."));
    if (status != 0 && (status != -ERR_NO_ENTRY || is_itself))
        return;
    if (!is_itself)
        tell(out, ask.parent);
    if (status == 0)
        tell_attr(out, body);
}

static void tell_list(const struct rpc_request *request, struct slice body, struct bytes *out)
{
    struct msg_meta_readdir ask;
    struct msg_meta_readdir_r list;
    struct rec_dirent entry;
    if (decode_meta_readdir(request->body, &ask) != 0 || decode_meta_readdir_r(body, &list) != 0)
        return;
    tell(out, ask.inode);
    while (rec_dirent_next(&list.entries.raw, &entry))
        tell(out, entry.attr.inode);
}

void leasing_told(const struct rpc_request *request, int status, uint16_t code, struct slice body,
                  struct bytes *out)
{
    struct wire_in in = wire_in_of(request->body);
    struct wire_caller caller;
    uint64_t inode;
    if (request->code == MSG_meta_lookup)
        tell_lookup(request, status, body, out);
    else if (status != 0)
        return;
    else if (code == MSG_meta_entry_r || code == MSG_meta_open_r)
        tell_attr(out, body);
    else if (code == MSG_meta_readdir_r)
        tell_list(request, body, out);
    else if ((code == MSG_meta_readlink_r || code == MSG_meta_xattrs_r) &&
             get_caller(&in, &caller) && get_u64(&in, &inode))
        tell(out, inode);
}
