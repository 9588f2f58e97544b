/* What clients ask for, through daemon_fixture.c. */
#include <unistd.h>

#include "tests/unit/metaserver/daemon_fixture.h"

void session_begin(struct client_session *s)
{
    struct bytes body = {0};
    struct msg_session_open_r r;
    uint64_t bits[2] = {random_u64(), random_u64()};
    struct msg_session_open m = {.name = slice_str("test"),
                                 .mount = slice_str(s->is_copier ? "" : "/mnt"),
                                 .owner = *daemons_client(),
                                 .keeps = s->keeps};
    memcpy(&m.client, bits, sizeof m.client);
    struct answer *a = NULL;
    /* A brand-new cluster is busy until its first entry is applied. */
    for (unsigned tries = 0; tries < 100; tries++) {
        bytes_clear(&body);
        encode_session_open(&body, &m);
        a = ask(MSG_session_open, &body);
        if (a->status == 0)
            break;
        (void)usleep(50000);
    }
    CU_ASSERT_EQUAL_FATAL(a->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(session_open_r, a, &r), 0);
    *s = (struct client_session){.id = r.session, .keeps = s->keeps};
}

struct wire_caller caller_of(struct client_session *s, bool is_change)
{
    if (is_change)
        s->sequence++;
    return (struct wire_caller){.session = s->id,
                                .sequence = is_change ? s->sequence : 0,
                                .lowest_unanswered = s->sequence,
                                .groups = slice_of("", 0)};
}

int file_create(struct client_session *s, const char *name, uint64_t *ret_inode)
{
    struct bytes body = {0};
    struct msg_meta_open_r r;
    ENCODE(meta_create, &body, .caller = caller_of(s, true), .parent = ROOT_INODE,
           .name = slice_str(name), .mode = 0644, .flags = OPEN_READ | OPEN_WRITE);
    struct answer *a = ask(MSG_meta_create, &body);
    if (a->status == 0 && DECODE(meta_open_r, a, &r) == 0)
        *ret_inode = r.attr.inode;
    return a->status;
}

struct wire_attr file_attr(struct client_session *s, uint64_t inode)
{
    struct bytes body = {0};
    struct msg_meta_entry_r r = {0};
    ENCODE(meta_getattr, &body, .caller = caller_of(s, false), .inode = inode);
    struct answer *a = ask(MSG_meta_getattr, &body);
    CU_ASSERT_TRUE(a->status == 0 && DECODE(meta_entry_r, a, &r) == 0);
    return r.attr;
}

/* Refused as busy while an open of the file is on its way: asks again, as a client does. */
int file_unlink(struct client_session *s, const char *name)
{
    int status = -ERR_BUSY;
    for (unsigned i = 0; i < 20 && status == -ERR_BUSY; i++) {
        struct bytes body = {0};
        ENCODE(meta_unlink, &body, .caller = caller_of(s, true), .parent = ROOT_INODE,
               .name = slice_str(name));
        status = ask(MSG_meta_unlink, &body)->status;
    }
    return status;
}

int file_stat(uint64_t inode)
{
    struct bytes body = {0};
    ENCODE(meta_getattr, &body, .caller = {.groups = slice_of("", 0)}, .inode = inode);
    return ask(MSG_meta_getattr, &body)->status;
}

int file_release(struct client_session *s, uint64_t inode)
{
    struct bytes body = {0};
    ENCODE(meta_claim, &body, .caller = caller_of(s, false), .inode = inode);
    return ask(MSG_meta_claim, &body)->status;
}

int session_alive(struct client_session *s, bool is_set, const struct rec_inode_ref *set,
                  unsigned count, bool *ret_wanted)
{
    struct bytes body = {0};
    struct msg_session_alive_r r;
    ENCODE(session_alive, &body, .session = s->id, .term_seen = s->term_seen,
           .index_seen = s->index_seen, .reclaim = is_set, .open = {.count = count, .items = set});
    struct answer *a = ask(MSG_session_alive, &body);
    if (a->status != 0)
        return a->status;
    CU_ASSERT_EQUAL_FATAL(DECODE(session_alive_r, a, &r), 0);
    s->term_seen = r.term;
    s->index_seen = r.index;
    s->clean_index = r.clean_index;
    if (ret_wanted)
        *ret_wanted = r.want_reclaim != 0;
    return 0;
}
