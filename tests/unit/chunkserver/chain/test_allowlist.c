/* The allowlist (S9, S12), and the moment at which it counts. */
#include "chunkserver/chain/allowlist.h"
#include "common/base/bytes.h"
#include "tests/lib/tap.h"
#include "tests/unit/chunkserver/chain/fixture.h"

#include "common/base/banned.h"

enum { OUT = 5 };
#define IN ((uint64_t)3 << EXPORT_SHIFT | OUT)

static const struct uuid web1 = {{1}}, web2 = {{2}};

/* As it comes in an answer to a heartbeat: sessions 5 of web1 and 9 of web2, who may only read, and
 * in one directory. */
static void told(struct allowlist *g, uint64_t term, uint64_t index, uint32_t count, uint64_t end)
{
    struct rec_allowed rows[] = {
        {.session = 5, .owner = web1},
        {.session = 9, .owner = web2, .rights = CLIENT_READ_ONLY, .export_id = 3}};
    struct bytes body = {0};
    struct msg_heartbeat_r m = {.term = term,
                                .index = index,
                                .allowlist_end = end,
                                .allowlist = {.count = count, .items = rows}};
    encode_heartbeat_r(&body, &m);
    CU_ASSERT_EQUAL_FATAL(decode_heartbeat_r(bytes_slice(&body), &m), 0);
    allowlist_take(g, &m);
    bytes_release(&body);
}

static void each_may_do_what_is_its_own(void)
{
    struct allowlist g = {.end = 0};
    CU_ASSERT_EQUAL(allowlist_check(&g, 5, &web1, IN, false), -ERR_BUSY); /* nothing was told yet */
    told(&g, 1, 100, 2, 10);
    CU_ASSERT_EQUAL(allowlist_check(&g, 5, &web1, IN, true), 0);
    CU_ASSERT_EQUAL(allowlist_check(&g, 5, &web2, IN, false), -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(allowlist_check(&g, 9, &web2, IN, false), 0);
    CU_ASSERT_EQUAL(allowlist_check(&g, 9, &web2, IN, true), -ERR_READ_ONLY);
    CU_ASSERT_EQUAL(allowlist_check(&g, 9, &web2, OUT, false), -ERR_REFUSED);
    CU_ASSERT_EQUAL(allowlist_check(&g, 5, &web1, OUT, true), 0);
    CU_ASSERT_EQUAL(allowlist_check(&g, 7, &web1, IN, false), -ERR_NO_SESSION); /* it has ended */
    CU_ASSERT_EQUAL(allowlist_check(&g, 10, &web1, IN, false), -ERR_BUSY); /* newer than the list */
    CU_ASSERT_EQUAL(allowlist_check(&g, ALLOWLIST_SERVERS, &web1, IN, false), -ERR_NO_SESSION);
    allowlist_release(&g);
}

/* Answers overtake each other, and one of a leader that was deposed may come last. */
static void late_lists_are_ignored(void)
{
    struct allowlist g = {.end = 0};
    told(&g, 2, 100, 1, 10);
    told(&g, 2, 99, 2, 10);
    told(&g, 1, 200, 2, 10);
    CU_ASSERT_FALSE(allowlist_have(&g, 9));
    told(&g, 2, 101, 2, 0); /* no list */
    CU_ASSERT_FALSE(allowlist_have(&g, 9));
    told(&g, 3, 50, 2, 10); /* of metadata that was put back */
    CU_ASSERT_TRUE(allowlist_have(&g, 9));
    allowlist_release(&g);
}

static void told_changes(struct allowlist *g, uint64_t index, uint32_t count)
{
    struct rec_allowed events[] = {{.session = 10, .owner = web1},
                                   {.session = 9, .has_ended = 1},
                                   {.session = 10, .has_ended = 1}};
    struct bytes body = {0};
    struct msg_heartbeat_r m = {.term = 1,
                                .index = index,
                                .allowlist_end = 11,
                                .allowlist = {.count = count, .items = events},
                                .is_partial = 1};
    encode_heartbeat_r(&body, &m);
    CU_ASSERT_EQUAL_FATAL(decode_heartbeat_r(bytes_slice(&body), &m), 0);
    allowlist_take(g, &m);
    bytes_release(&body);
}

/* S12: answers to heartbeats that were sent together repeat events, and may come in any order. */
static void changes_add_up(void)
{
    struct allowlist g = {.end = 0};
    told(&g, 1, 100, 2, 10);
    told_changes(&g, 102, 2);
    CU_ASSERT_EQUAL(allowlist_check(&g, 10, &web1, IN, true), 0);
    CU_ASSERT_EQUAL(allowlist_check(&g, 9, &web2, IN, false), -ERR_NO_SESSION);
    told_changes(&g, 103, 3);
    told_changes(&g, 101, 1);
    CU_ASSERT_EQUAL(allowlist_check(&g, 10, &web1, IN, true), -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(allowlist_check(&g, 5, &web1, IN, true), 0);
    allowlist_release(&g);
}

/* S12: the session ends while its write waits for the chunk. It gets no place any more; but what
 * has one is answered again. */
static void ended_sessions_write_no_more(void)
{
    struct chain_options options;
    struct allowlist g = {.end = 0};
    core_options(&options);
    options.allowlist = &g;
    core_start_with(&options);
    told(&g, 1, 100, 2, 10);
    view(1, 1, CHAIN_OF(2));
    client_write(10, 1, 1, CHUNK_WRITE_CREATE);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, false, 0, 0, false);
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    CU_ASSERT_EQUAL(reply_of(10), 0);
    told(&g, 1, 101, 1, 10); /* without 9, as which the core's tests write */
    client_write(11, 1, 1, CHUNK_WRITE_CREATE);
    CU_ASSERT_EQUAL(reply_of(11), 0);
    client_write(12, 1, 2, 0);
    CU_ASSERT_EQUAL(reply_of(12), -ERR_NO_SESSION);
    client_change(13, 1, 3, CHANGE_TRUNCATE);
    CU_ASSERT_EQUAL(reply_of(13), -ERR_NO_SESSION);
    core_stop();
    allowlist_release(&g);
}

extern CU_TestInfo allowlist_tests[];
CU_TestInfo allowlist_tests[] = {{"each_may_do_what_is_its_own", each_may_do_what_is_its_own},
                                 {"late_lists_are_ignored", late_lists_are_ignored},
                                 {"changes_add_up", changes_add_up},
                                 {"ended_sessions_write_no_more", ended_sessions_write_no_more},
                                 CU_TEST_INFO_NULL};
