/* Metadata leases at the leader (leasing.h): finds the inodes and names that a change touches, and
 * grants leases with replies. */
#include "metaserver/node/leasing.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/node/private_inodes.h"
#include "metaserver/node/quotas.h"
#include "metaserver/node/delegs.h"

/* ---- what a change touches ---- */

/* The first fields of a message (messages.tbl), after those that skip_head skips. */
enum kind {
    KIND_NONE,   /* clients cache nothing that it changes */
    KIND_INODE,  /* u64 inode */
    KIND_NEW,    /* u64 parent, and a name that is free, or nothing changes */
    KIND_CREATE, /* the same, but the reply may describe an existing file */
    KIND_NAME,   /* u64 parent, str name: also the inode that it means */
    KIND_RENAME, /* two of these */
    KIND_LINK,   /* u64 inode, u64 parent */
    KIND_TIMES,  /* a list of files, no caller */
    KIND_JOB,    /* u32 job, u64 inode, no caller */
    KIND_JOB_LIST,
};

static enum kind kind_of(uint16_t code)
{
    switch (code) {
    case MSG_meta_setattr:
    case MSG_meta_set_xattr:
    case MSG_meta_set_copies:
    case MSG_meta_commit:
        return KIND_INODE;
    case MSG_meta_create:
        return KIND_CREATE;
    case MSG_meta_mknod:
    case MSG_meta_mkdir:
    case MSG_meta_symlink:
        return KIND_NEW;
    case MSG_meta_unlink:
    case MSG_meta_rmdir:
    case MSG_client_add: /* it may close a directory */
        return KIND_NAME;
    case MSG_meta_rename:
        return KIND_RENAME;
    case MSG_meta_link:
    case MSG_trash_restore:
        return KIND_LINK;
    case MSG_meta_read_times:
        return KIND_TIMES;
    case MSG_copies_begin:
    case MSG_copies_end:
        return KIND_JOB;
    case MSG_copies_change:
        return KIND_JOB_LIST;
    default:
        return KIND_NONE;
    }
}

static void add(struct leasing_change *c, uint64_t inode)
{
    CHECK(c->change.count < LEASING_FEW);
    for (unsigned i = 0; i < c->change.count; i++)
        if (c->few[i] == inode)
            return;
    c->few[c->change.count++] = inode;
}

static bool skip_head(uint16_t code, struct wire_in *in)
{
    struct wire_caller caller;
    struct uuid client;
    struct slice text;
    uint8_t rights;
    uint64_t top;
    if (code == MSG_trash_restore)
        return get_caller(in, &caller) && get_u64(in, &top);
    if (code == MSG_client_add)
        return get_uuid(in, &client) && get_str(in, &text) && get_u8(in, &rights) &&
               get_str(in, &text);
    return !fs_has_caller(code) || get_caller(in, &caller);
}

/* A request that cannot be decoded changes nothing, so it needs no recall. */
static void add_inode(struct leasing_change *c, struct wire_in *in)
{
    uint64_t inode;
    if (get_u64(in, &inode))
        add(c, inode);
}

/* Adds the directory, and looks the name up into c->found. False if it does not exist. The result
 * stays valid, because the next change of this name waits until this one is applied. */
static bool add_dir(struct metaserver *m, struct leasing_change *c, unsigned which,
                    struct wire_in *in)
{
    uint64_t parent;
    struct slice name;
    if (!get_u64(in, &parent) || !get_str(in, &name))
        return false;
    add(c, parent);
    if (fs_find_name(meta_view(m), parent, name, &c->found[which]) == 0)
        return true;
    c->found[which] = FS_VICTIM_NONE;
    return false;
}

static void add_name(struct metaserver *m, struct leasing_change *c, unsigned which,
                     struct wire_in *in)
{
    if (add_dir(m, c, which, in))
        add(c, c->found[which]);
}

static uint64_t *make_many(struct leasing_change *c, unsigned count)
{
    c->many = xcalloc(count + 1, sizeof *c->many);
    c->change.inodes = c->many;
    return c->many;
}

static void add_times(struct leasing_change *c, struct slice body)
{
    struct msg_meta_read_times times;
    struct rec_read_time time;
    if (decode_meta_read_times(body, &times) != 0 || times.files.count > READ_TIMES_MAX)
        return;
    uint64_t *inodes = make_many(c, times.files.count);
    while (c->change.count < times.files.count && rec_read_time_next(&times.files.raw, &time))
        inodes[c->change.count++] = time.inode;
}

static void add_list(struct leasing_change *c, struct slice body)
{
    struct msg_copies_change change;
    struct rec_inode_ref ref;
    if (decode_copies_change(body, &change) != 0)
        return;
    uint64_t *inodes = make_many(c, change.inodes.count);
    while (c->change.count < change.inodes.count && rec_inode_ref_next(&change.inodes.raw, &ref))
        inodes[c->change.count++] = ref.inode;
}

static void find_inodes(struct metaserver *m, struct leasing_change *c, uint16_t code,
                        struct slice body)
{
    struct wire_in in = wire_in_of(body);
    uint32_t job;
    enum kind kind = kind_of(code);
    if (!skip_head(code, &in))
        return;
    switch (kind) {
    case KIND_INODE:
    case KIND_NEW:
        add_inode(c, &in);
        break;
    case KIND_LINK:
        add_inode(c, &in);
        add_inode(c, &in);
        break;
    case KIND_CREATE: /* a file that is there does not change */
        (void)add_dir(m, c, 0, &in);
        break;
    case KIND_NAME:
        add_name(m, c, 0, &in);
        break;
    case KIND_RENAME:
        add_name(m, c, 0, &in);
        add_name(m, c, 1, &in);
        break;
    case KIND_TIMES:
        add_times(c, body);
        break;
    case KIND_JOB:
        if (get_u32(&in, &job))
            add_inode(c, &in);
        break;
    case KIND_JOB_LIST:
        add_list(c, body);
        break;
    case KIND_NONE:
        break;
    }
}

static void read_names(struct leasing_change *c, uint16_t code, struct slice body)
{
    struct wire_in in = wire_in_of(body);
    enum kind kind = kind_of(code);
    uint64_t inode;
    unsigned count = kind == KIND_RENAME ? 2 : 1;
    if (kind != KIND_NEW && kind != KIND_CREATE && kind != KIND_NAME && kind != KIND_RENAME &&
        kind != KIND_LINK)
        return;
    if (!skip_head(code, &in) || (kind == KIND_LINK && !get_u64(&in, &inode)))
        return;
    for (unsigned i = 0; i < count; i++) {
        uint64_t parent;
        struct slice name;
        if (get_u64(&in, &parent) && get_str(&in, &name) && name.size > 0) /* O_TMPFILE has none */
            c->change.names[i] = leases_name(parent, name);
    }
}

/* The session is the first field of a query or change. */
static uint64_t session_of(const struct rpc_request *request)
{
    return request->body.size >= sizeof(uint64_t) ? load_u64(request->body.data) : 0;
}

/* The session that learns of the change from its reply, and so keeps its leases; 0 = none. A
 * restore bypasses the caches of its mount and kernel, so their leases are recalled too. Else that
 * mount would go on saying that the name is missing (T6). */
static uint64_t changer_of(struct metaserver *m, const struct rpc_request *request)
{
    if (request->code == MSG_trash_restore)
        return 0;
    return fs_has_caller(request->code) ? session_of(request)
                                        : leases_session_at(m->leases, request->remote->connection);
}

static void begin(struct metaserver *m, struct leasing_change *c)
{
    enum { RECALL_BYTES = 64, RECALLS_COUNTED = 1 << 22 };
    if (leases_begin(m->leases, &c->change)) {
        c->propose(c);
        return;
    }
    /* Charges the recalls to the request's memory: a few bytes can name many inodes that many
     * sessions have leased (S32). */
    uint32_t count = c->change.waits < RECALLS_COUNTED ? c->change.waits : RECALLS_COUNTED;
    if (c->request)
        rpc_request_expect(c->request, count * RECALL_BYTES);
    leasing_go_on(m);
}

static void take_turn(struct metaserver *m, struct leasing_change *c, uint16_t code,
                      struct slice body)
{
    c->has_turn = true;
    find_inodes(m, c, code, body);
    if (!private_holds_up_change(m, c))
        begin(m, c);
}

void leasing_again(struct metaserver *m, struct leasing_change *c)
{
    const struct rpc_request *r = c->request;
    if (!r) { /* a command of the leader: its inodes cannot have changed */
        if (!private_holds_up_change(m, c))
            begin(m, c);
        return;
    }
    free(c->many);
    c->many = NULL;
    c->change.inodes = c->few;
    c->change.count = 0;
    take_turn(m, c, r->code, r->body);
}

void leasing_begin(struct metaserver *m, struct leasing_change *c,
                   const struct rpc_request *request, uint16_t code, struct slice body)
{
    c->request = request;
    c->term = m->leader_term;
    c->has_turn = false;
    c->many = NULL;
    memset(c->found, 0, sizeof c->found);
    c->change = (struct leases_change){.inodes = c->few};
    if (!m->leases) {
        CHECK(request == NULL); /* a request needs a ready leader, which knows the open files */
        c->propose(c);
        return;
    }
    if (request) {
        c->change.session = changer_of(m, request);
        read_names(c, code, body);
    }
    if (leases_queue(m->leases, &c->change))
        take_turn(m, c, code, body);
}

void leasing_end(struct metaserver *m, struct leasing_change *c)
{
    if (m->leases && m->is_leader && m->leader_term == c->term &&
        leases_end(m->leases, &c->change, loop_now_ms()))
        leasing_go_on(m);
    free(c->many);
    c->many = NULL;
}

/* ---- answers ---- */

void leasing_asked(struct metaserver *m, struct rpc_request *request)
{
    uint64_t since =
        m->leases ? leases_asked(m->leases, session_of(request), request->remote->connection) : 0;
    request->user = (void *)(uintptr_t)since;
}

void leasing_answer(struct metaserver *m, struct rpc_request *request, struct slice told)
{
    unsigned count = (unsigned)(told.size / sizeof(uint64_t));
    struct leases_answer answer = {.session = session_of(request),
                                   .connection = request->remote->connection,
                                   .inodes = (const uint64_t *)(const void *)told.data,
                                   .count = count,
                                   .since = (uintptr_t)request->user};
    request->is_leased = m->leases && count > 0 && leases_grant(m->leases, &answer, loop_now_ms());
}

/* The inode that the change makes; 0 = none. */
static uint64_t made_by(const struct rec_change *change)
{
    struct msg_meta_create create;
    struct msg_meta_mkdir mkdir;
    struct msg_meta_symlink symlink;
    if (change->code == MSG_meta_create && decode_meta_create(change->body, &create) == 0)
        return create.number;
    if (change->code == MSG_meta_mkdir && decode_meta_mkdir(change->body, &mkdir) == 0)
        return mkdir.number;
    if (change->code == MSG_meta_symlink && decode_meta_symlink(change->body, &symlink) == 0)
        return symlink.number;
    return 0;
}

/* The client caches the inodes that it has created, also when they are no longer private. */
static void leasing_made(struct metaserver *m, struct rpc_request *request)
{
    uint64_t inodes[MANY_MAX];
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    struct leases_answer answer = {.session = session_of(request),
                                   .connection = request->remote->connection,
                                   .inodes = inodes,
                                   .since = LEASES_IN_ORDER};
    while (answer.count < MANY_MAX && rec_change_next(&changes, &change)) {
        uint64_t made = made_by(&change);
        if (made != 0 && !sessions_can_reach(m, answer.session, made))
            return; /* S23: a create that finds its name taken does not check its number */
        if (made != 0)
            inodes[answer.count++] = made;
    }
    request->is_leased = leases_grant(m->leases, &answer, loop_now_ms());
}

void leasing_changed(struct metaserver *m, struct rpc_request *request,
                     const struct leasing_change *c, uint16_t code, struct slice body)
{
    uint64_t inodes[LEASING_FEW + 1];
    unsigned count = c->change.count;
    if (m->leases && request->code == MSG_meta_many)
        leasing_made(m, request);
    if (!m->leases || count == 0 || count > LEASING_FEW || request->code == MSG_trash_restore)
        return; /* replies to bulk changes and to restores describe no inode */
    memcpy(inodes, c->few, count * sizeof inodes[0]);
    if ((code == MSG_meta_entry_r || code == MSG_meta_open_r) && body.size >= sizeof(uint64_t))
        inodes[count++] = load_u64(body.data); /* what it has made, or a create has opened */
    struct leases_answer answer = {.session = session_of(request),
                                   .connection = request->remote->connection,
                                   .inodes = inodes,
                                   .count = count,
                                   .since = LEASES_IN_ORDER};
    request->is_leased = leases_grant(m->leases, &answer, loop_now_ms());
}

/* ---- resuming work that waits ---- */

static void on_hook(void *arg)
{
    struct metaserver *m = arg;
    struct leases_change *change;
    uint64_t session;
    while (m->leases && (change = leases_next_ready(m->leases))) {
        struct leasing_change *c = CONTAINER_OF(change, struct leasing_change, change);
        const struct rpc_request *r = c->request;
        if (c->has_turn)
            c->propose(c);
        else
            take_turn(m, c, r->code, r->body);
    }
    private_go_on(m);
    locks_go_on(m);
    delegs_go_on(m);
    quotas_go_on(m);
    while (m->leases && (session = leases_next_asked(m->leases)))
        sessions_answer(m, session);
}

void leasing_go_on(struct metaserver *m)
{
    loop_defer_schedule(&m->leasing_hook);
}

void leasing_init(struct metaserver *m)
{
    loop_defer_init(&m->leasing_hook, m->loop, on_hook, m);
    list_init(&m->lock_waits);
    list_init(&m->waiting_claims);
    list_init(&m->expired);
    list_init(&m->private_waiters);
}

void leasing_start(struct metaserver *m)
{
    leasing_stop(m);
    m->leases = leases_create(m->leader_term << 32, LEASES_MAX);
    delegs_start(m);
}

void leasing_stop(struct metaserver *m)
{
    loop_defer_cancel(&m->leasing_hook);
    private_stop(m);
    delegs_stop(m);
    leases_destroy(m->leases);
    m->leases = NULL;
}
