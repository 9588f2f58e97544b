/* Metadata leases at the leader (leasing.h): finds the inodes and names that a change touches,
 * and grants leases with replies.
 *
 * A change takes these steps. After a wait in step 1 or 3, leasing_resume continues it.
 * 1. leasing_begin queues it behind the earlier changes of the same names.
 * 2. When it is first in line, leasing_take_turn looks the names up, and so finds its inodes. If
 *    one of them is private to another client, the change waits, and repeats this step.
 * 3. recall_then_propose recalls the leases of other sessions on these inodes.
 * 4. c->propose runs. When the change is applied or refused, leasing_end lets the next one go.
 *
 * The inodes of a change are in c->few, or in c->many if the message has a list of inodes. Two
 * leases have keys that are not inode numbers of their own: rights_key names the lease on only
 * the mode, owner and extended attributes of a directory, and lease_key maps all SNAP_DIR
 * directories to one lease.
 *
 * A reply gets a lease on all the inodes that it describes, or on none. A query gets none if one
 * of them has changed since the query arrived. request->user holds that moment (`since`); 0
 * means that the reply gets no lease. */
#include "metaserver/sessions/leasing.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/cookie.h"
#include "common/wire/prim.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/state.h"

/* ---- what a change touches ---- */

static void add_inode(struct leasing_change *c, uint64_t inode)
{
    CHECK(c->change.count < LEASING_FEW && !c->many);
    for (unsigned i = 0; i < c->change.count; i++)
        if (c->few[i] == inode)
            return;
    c->few[c->change.count++] = inode;
}

/* Adds the directory, and looks the name up into c->found. The result stays valid, because the next
 * change of this name waits until this one is applied. */
static void add_entry(struct metaserver *m, struct leasing_change *c, unsigned which)
{
    const struct touched_entry *e = &c->touches.entries[which];
    add_inode(c, e->parent);
    if (e->kind == ENTRY_NEW)
        return;
    if (fs_find_name(meta_view(m), e->parent, e->name, &c->found[which]) != 0)
        c->found[which] = FS_VICTIM_NONE;
    else if (e->kind != ENTRY_OPENED)
        add_inode(c, c->found[which]);
}

static bool add_listed(void *arg, uint64_t *inode)
{
    struct leasing_change *c = arg;
    CHECK(c->change.count < c->touches.listed);
    c->many[c->change.count++] = *inode;
    return true;
}

/* Adds the rights_key of each directory of the change. A mount may cache the rights of a busy
 * directory without a lease on its inode, so that lease needs its own recall (L52). */
static void add_rights(struct metaserver *m, struct leasing_change *c)
{
    struct wire_attr attr;
    if (c->many) { /* a list has its directory first */
        c->many[c->change.count++] = rights_key(c->many[0]);
        return;
    }
    for (unsigned i = c->change.count; i-- > 0;)
        if (fs_get_attr(meta_view(m), c->few[i], &attr) != 0 || S_ISDIR(attr.mode))
            add_inode(c, rights_key(c->few[i]));
}

/* Marks the recalls that a mount may complete by invalidating attributes. That does not suffice for
 * an inode that loses a name. Nor does it for new permissions: while the kernel has an entry, it
 * checks ownership against the attributes that it has, even invalid ones. Only a command's last
 * entry can be a new name. */
static void find_narrow(struct leasing_change *c)
{
    const struct touches *t = &c->touches;
    c->change.narrow = 0;
    if (c->many || t->sets_rights || t->bypasses_caches)
        return;
    c->change.narrow = (1u << c->change.count) - 1;
    for (unsigned e = 0; e < TOUCHED_ENTRIES && t->entries[e].kind != ENTRY_NONE; e++) {
        bool loses_name = t->entries[e].kind == ENTRY_CHANGED || t->entries[e].kind == ENTRY_VICTIM;
        c->change.new_name = cookie_first(t->entries[e].name);
        for (unsigned i = 0; i < c->change.count; i++)
            if (loses_name && c->few[i] == c->found[e])
                c->change.narrow &= ~(1u << i);
    }
}

static void find_inodes(struct metaserver *m, struct leasing_change *c)
{
    static_assert((int)TOUCHED_ENTRIES == (int)LEASES_NAMES, "each entry has its turn");
    c->change.count = 0;
    if (c->many)
        (void)msg_each_inode(c->code, c->body, add_listed, c, NULL);
    if (c->touches.inode != 0)
        add_inode(c, c->touches.inode);
    for (unsigned i = 0; i < TOUCHED_ENTRIES && c->touches.entries[i].kind != ENTRY_NONE; i++)
        add_entry(m, c, i);
    if (c->touches.sets_rights)
        add_rights(m, c);
    find_narrow(c);
}

/* The session is the first field of a query or change. */
static uint64_t session_of(const struct rpc_request *request)
{
    return request->body.size >= sizeof(uint64_t) ? load_u64(request->body.data) : 0;
}

/* The session that learns of the change from its reply, and so keeps its leases; 0 = none. */
static uint64_t changer_of(struct metaserver *m, const struct leasing_change *c)
{
    const struct rpc_request *request = c->request;
    if (!request || c->touches.bypasses_caches)
        return 0;
    return fs_has_caller(request->code) || request->code == MSG_meta_dir_deleg
               ? session_of(request)
               : leases_session_at(m->sessions->leases, request->remote->connection);
}

static void recall_then_propose(struct metaserver *m, struct leasing_change *c)
{
    enum { RECALL_BYTES = 64, RECALLS_COUNTED = 1 << 22 };
    if (leases_begin(m->sessions->leases, &c->change)) {
        c->propose(c);
        return;
    }
    /* Charges the recalls to the request's memory: a few bytes can name many inodes that many
     * sessions have leased (S32). */
    uint32_t count = c->change.waits < RECALLS_COUNTED ? c->change.waits : RECALLS_COUNTED;
    if (c->request)
        rpc_request_expect(c->request, count * RECALL_BYTES);
    sessions_go_on(m);
}

void leasing_take_turn(struct metaserver *m, struct leasing_change *c)
{
    c->has_turn = true;
    find_inodes(m, c);
    if (!private_holds_up_change(m, c))
        recall_then_propose(m, c);
}

void leasing_begin(struct metaserver *m, struct leasing_change *c,
                   const struct rpc_request *request, uint16_t code, struct slice body)
{
    *c = (struct leasing_change){.change.inodes = c->few,
                                 .propose = c->propose,
                                 .request = request,
                                 .code = code,
                                 .body = body,
                                 .touches = fs_touches(code, body),
                                 .term = m->leader_term};
    if (!m->sessions) {
        CHECK(request == NULL); /* a request needs a ready leader, which knows the open files */
        c->propose(c);
        return;
    }
    c->change.session = changer_of(m, c);
    if (c->touches.listed > 0)
        c->change.inodes = c->many = xcalloc(c->touches.listed + 1, sizeof *c->many);
    for (unsigned i = 0; i < TOUCHED_ENTRIES; i++) {
        const struct touched_entry *e = &c->touches.entries[i];
        c->change.names[i] = e->name.size > 0 ? leases_name(e->parent, e->name) : 0;
    }
    if (c->touches.order_key != 0)
        c->change.names[0] = c->touches.order_key;
    if (leases_queue(m->sessions->leases, &c->change))
        leasing_take_turn(m, c);
}

void leasing_end(struct metaserver *m, struct leasing_change *c)
{
    if (m->sessions && m->leader_term == c->term &&
        leases_end(m->sessions->leases, &c->change, loop_now_ms()))
        sessions_go_on(m);
    free(c->many);
    c->many = NULL;
}

/* ---- answers ---- */

void leasing_asked(struct metaserver *m, struct rpc_request *request)
{
    uint64_t since = m->sessions ? leases_asked(m->sessions->leases, session_of(request),
                                                request->remote->connection)
                                 : 0;
    request->user = (void *)(uintptr_t)since;
}

void leasing_answer(struct metaserver *m, struct rpc_request *request, struct slice described)
{
    unsigned count = (unsigned)(described.size / sizeof(uint64_t));
    struct leases_answer answer = {.session = session_of(request),
                                   .connection = request->remote->connection,
                                   .inodes = (const uint64_t *)(const void *)described.data,
                                   .count = count,
                                   .since = (uintptr_t)request->user};
    request->is_leased =
        m->sessions && count > 0 && leases_grant(m->sessions->leases, &answer, loop_now_ms());
}

/* Leases the inodes that a write-behind batch has created. The client goes on caching them when
 * they are no longer private. */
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
        uint64_t made = fs_touches(change.code, change.body).made;
        if (made != 0 && !sessions_can_reach(m, answer.session, made))
            /* A client gets no lease outside its export (S23). The state machine does not check
             * the number of a create whose name was taken. */
            return;
        if (made != 0)
            inodes[answer.count++] = made;
    }
    request->is_leased = leases_grant(m->sessions->leases, &answer, loop_now_ms());
}

void leasing_changed(struct metaserver *m, struct rpc_request *request,
                     const struct leasing_change *c, uint16_t code, struct slice body)
{
    uint64_t inodes[LEASING_FEW + 1];
    unsigned count = c->change.count;
    if (m->sessions && request->code == MSG_meta_many)
        leasing_made(m, request);
    if (!m->sessions || count == 0 || c->touches.listed > 0 || c->touches.bypasses_caches)
        return; /* replies to bulk changes and to restores describe no inode */
    memcpy(inodes, c->few, count * sizeof inodes[0]);
    if ((code == MSG_meta_entry_r || code == MSG_meta_open_r) && body.size >= sizeof(uint64_t))
        inodes[count++] = load_u64(body.data); /* what it has made, or a create has opened */
    struct leases_answer answer = {.session = session_of(request),
                                   .connection = request->remote->connection,
                                   .inodes = inodes,
                                   .count = count,
                                   .since = LEASES_IN_ORDER};
    request->is_leased = leases_grant(m->sessions->leases, &answer, loop_now_ms());
}

/* ---- replies about a busy inode ---- */

static bool grant_one(struct metaserver *m, const struct rpc_request *request, uint64_t inode,
                      uint64_t since)
{
    struct leases_answer answer = {.session = session_of(request),
                                   .connection = request->remote->connection,
                                   .inodes = &inode,
                                   .count = 1,
                                   .since = since};
    return leases_grant(m->sessions->leases, &answer, loop_now_ms());
}

/* An inode that changes often costs the whole reply its lease. So this leases the inodes of a
 * lookup one by one, and falls back to the rights of a busy directory. */
struct slice leasing_found(struct metaserver *m, const struct rpc_request *request,
                           struct slice body, struct bytes *out)
{
    struct msg_meta_lookup ask;
    struct msg_meta_entry_r found;
    uint64_t since = (uintptr_t)request->user;
    if (request->is_leased || !m->sessions || since == 0 || request->code != MSG_meta_lookup ||
        decode_meta_lookup(request->body, &ask) != 0 || decode_meta_entry_r(body, &found) != 0)
        return body;
    if (grant_one(m, request, lease_key(found.attr.inode), since))
        found.leased |= LEASED_INODE;
    else if (S_ISDIR(found.attr.mode) && !inode_is_snapped(found.attr.inode) &&
             grant_one(m, request, rights_key(found.attr.inode), since))
        found.leased |= LEASED_RIGHTS;
    if (grant_one(m, request, lease_key(ask.parent), since))
        found.leased |= LEASED_PARENT;
    encode_meta_entry_r(out, &found);
    return bytes_slice(out);
}

struct slice leasing_entered(struct metaserver *m, const struct leasing_change *c, uint16_t code,
                             struct slice body, struct bytes *out)
{
    struct msg_meta_entry_r entry;
    struct msg_meta_open_r opened;
    enum touched_kind kind = c->touches.entries[0].kind;
    if (c->request->is_leased || !m->sessions || (kind != ENTRY_NEW && kind != ENTRY_OPENED))
        return body;
    if (code == MSG_meta_entry_r && decode_meta_entry_r(body, &entry) == 0 &&
        grant_one(m, c->request, entry.attr.inode, LEASES_IN_ORDER)) {
        entry.leased = LEASED_INODE;
        encode_meta_entry_r(out, &entry);
    } else if (code == MSG_meta_open_r && decode_meta_open_r(body, &opened) == 0 &&
               grant_one(m, c->request, opened.attr.inode, LEASES_IN_ORDER)) {
        opened.leased = LEASED_INODE;
        encode_meta_open_r(out, &opened);
    }
    return out->size > 0 ? bytes_slice(out) : body;
}

/* ---- resuming work that waits ---- */

void leasing_resume(struct metaserver *m)
{
    struct leases_change *change;
    while ((change = leases_next_ready(m->sessions->leases)) != NULL) {
        struct leasing_change *c = CONTAINER_OF(change, struct leasing_change, change);
        if (c->has_turn)
            c->propose(c);
        else
            leasing_take_turn(m, c);
    }
}
