/* Between the two files of the fake metaserver. */
#ifndef CAIRN_TESTS_FAKE_META_PRIVATE_H
#define CAIRN_TESTS_FAKE_META_PRIVATE_H

#include "common/base/check.h"
#include "tests/unit/client/fake_meta.h"

#define DECODE(name, req) \
    struct msg_##name r;  \
    CHECK(decode_##name((req)->body, &r) == 0)

struct fake_reply {
    int status;
    uint16_t code;
    struct bytes body; /* the caller's */
};

/* A request whose session is known and that is no repeat. */
void fake_execute(struct fake_meta *m, struct fake_reply *a, const struct rpc_request *req);
int64_t fake_time_ns(const struct fake_meta *m);
struct fake_inode *fake_inode_make(struct fake_meta *m, uint32_t mode, uint32_t uid, uint32_t gid);

#endif
