/* Two mounts and a tool at the leader of daemon_fixture.h, made by daemon_private_begin. A mount
 * sends one keep-alive after the other. It gives up its private inodes only when the test says so.
 */
#ifndef CAIRN_TESTS_UNIT_METASERVER_DAEMON_MOUNTS_H
#define CAIRN_TESTS_UNIT_METASERVER_DAEMON_MOUNTS_H

#include "tests/unit/metaserver/daemon_fixture.h"

struct mount {
    struct client_session s;
    uint64_t first;      /* of its numbers */
    uint64_t from, said; /* smaller ones are everybody's */
    uint64_t leased;
    uint32_t recalls_done, leases_recalled;
    uint8_t deleg_mode;   /* that the answer to its last batch gave */
    bool is_up, is_asked; /* for what is its own */
    bool is_slow;         /* it cannot say yet that it holds no contents */
    struct answer alive;
};
extern struct mount one, two;
extern struct client_session other;

/* A keep-alive besides the steady ones. */
void say(struct mount *m, struct answer *answer);
void fall_silent(struct mount *m);
void resume(struct mount *m);
bool is_asked(const struct mount *m); /* for its private inodes, within two seconds */
void give_up(struct mount *m, uint64_t from);
int make_dir(struct mount *m, const char *name, uint64_t number);
/* These three send a batch of one change. */
void tell_async(struct mount *m, uint16_t code, struct bytes *take_body, struct answer *answer);
int tell_one(struct mount *m, uint16_t code, struct bytes *take_body);
int tell_create(struct mount *m, uint64_t parent, const char *name, uint32_t flags,
                uint64_t number);
void list_async(struct answer *answer);

#endif
