/* The operation's state machine and the attribute cache: pure. */
#include "tests/unit/client/test_client.h"

#include <sys/stat.h>

#include "common/base/err.h"
#include "client/pure/attr_cache.h"
#include "client/pure/op.h"

static struct client_op op;

static unsigned start(bool is_change, bool session_up)
{
    op_init(&op, is_change, 1000);
    return op_step(&op, &(struct op_event){.kind = OP_EV_START, .session_up = session_up});
}

static unsigned reply(int status, bool is_remote, bool sent_once, uint64_t now_ms)
{
    return op_step(&op, &(struct op_event){.kind = OP_EV_REPLY,
                                           .status = status,
                                           .is_remote = is_remote,
                                           .sent_once = sent_once,
                                           .session_up = true,
                                           .now_ms = now_ms});
}

/* An answer ends the operation with its status. */
static void op_answers(void)
{
    CU_ASSERT_EQUAL(start(false, true), OP_SEND);
    CU_ASSERT_EQUAL(reply(0, true, true, 1), OP_FINISH);
    CU_ASSERT_EQUAL(op.status, 0);
    (void)start(true, true);
    CU_ASSERT_EQUAL(reply(-ERR_EXISTS, true, true, 1), OP_FINISH);
    CU_ASSERT_EQUAL(op.status, -ERR_EXISTS);
}

/* Without a session it waits for one, but not beyond its deadline (P6). */
static void op_waits_for_a_session(void)
{
    CU_ASSERT_EQUAL(start(true, false), OP_WAIT);
    CU_ASSERT_EQUAL(op.wake_at_ms, 1000);
    CU_ASSERT_EQUAL(op_step(&op, &(struct op_event){.kind = OP_EV_SESSION_UP, .session_up = true}),
                    OP_SEND);
    (void)start(true, false);
    CU_ASSERT_EQUAL(op_step(&op, &(struct op_event){.kind = OP_EV_TIMER, .now_ms = 1000}),
                    OP_FINISH);
    CU_ASSERT_EQUAL(op.status, -ERR_TIMEOUT);
}

/* Q3: the credit of a silent client holds up a call for a moment, not until its deadline. */
static void op_gives_up_on_held_credit(void)
{
    uint64_t now_ms = 0;
    (void)start(true, true);
    op.deadline_ms = 60000;
    while (reply(-ERR_QUOTA_HELD, true, true, now_ms) == OP_WAIT) {
        now_ms = op.wake_at_ms;
        (void)op_step(&op, &(struct op_event){.kind = OP_EV_TIMER, .session_up = true});
    }
    CU_ASSERT(op.status == -ERR_QUOTA && now_ms >= QUOTA_HELD_MS && now_ms <= QUOTA_HELD_MS + 500);
}

/* A busy leader is asked again after growing pauses; the last answer counts at the deadline. */
static void op_pauses_when_busy(void)
{
    uint64_t now_ms = 0, pause_before = 0;
    (void)start(true, true);
    while (reply(-ERR_BUSY, true, true, now_ms) == OP_WAIT) {
        CU_ASSERT(op.wake_at_ms - now_ms >= pause_before);
        pause_before = op.wake_at_ms - now_ms;
        now_ms = op.wake_at_ms;
        CU_ASSERT_EQUAL(
            op_step(&op,
                    &(struct op_event){.kind = OP_EV_TIMER, .session_up = true, .now_ms = now_ms}),
            OP_SEND);
    }
    CU_ASSERT_EQUAL(op.status, -ERR_BUSY);
    CU_ASSERT(now_ms <= 1000 && op.sends > 5);
}

/* R23: a change that may have run in a lost session ends with an error, never runs twice. */
static void op_change_in_a_lost_session(void)
{
    (void)start(true, true);
    CU_ASSERT_EQUAL(reply(-ERR_NO_SESSION, true, false, 1), OP_FINISH | OP_TELL_LOST);
    CU_ASSERT_EQUAL(op.status, -ERR_IO);
    /* Sent once to one leader: it surely did not run, and goes into the next session. */
    (void)start(true, true);
    CU_ASSERT_EQUAL(reply(-ERR_NO_SESSION, true, true, 1), OP_WAIT | OP_TELL_LOST);
    CU_ASSERT_EQUAL(op_step(&op, &(struct op_event){.kind = OP_EV_SESSION_UP, .session_up = true}),
                    OP_SEND);
    /* A read goes on in any case. */
    (void)start(false, true);
    CU_ASSERT_EQUAL(reply(-ERR_NO_SESSION, true, false, 1), OP_WAIT | OP_TELL_LOST);
}

/* ---- attribute cache ---- */

static struct attr_cache cache;

static struct wire_attr attr_of(uint64_t inode, uint64_t version)
{
    return (struct wire_attr){.inode = inode,
                              .mode = S_IFREG | 0644,
                              .nlink = 1,
                              .size = 10,
                              .version = version,
                              .data_version = version};
}

/* Only what is leased is believed, until it is recalled, its time is over, or we change it
 * ourselves. Older answers lose. */
static void cache_attrs(void)
{
    struct wire_attr a = attr_of(5, 7);
    attr_cache_init(&cache, 4, 1);
    cache.until_ms = 1000;
    attr_cache_put(&cache, &a, 0);
    CU_ASSERT_PTR_NULL(attr_cache_get(&cache, 5, 600));
    CU_ASSERT_EQUAL(attr_cache_last(&cache, 5)->size, 10);
    attr_cache_put(&cache, &a, cache.moment);
    CU_ASSERT_PTR_NOT_NULL(attr_cache_get(&cache, 5, 999));
    CU_ASSERT_PTR_NULL(attr_cache_get(&cache, 5, 1000));
    struct wire_attr older = attr_of(5, 6), newer = attr_of(5, 8);
    older.size = newer.size = 99;
    attr_cache_put(&cache, &older, cache.moment);
    CU_ASSERT_EQUAL(attr_cache_get(&cache, 5, 600)->size, 10);
    attr_cache_put(&cache, &newer, 0); /* of a change that is under way */
    CU_ASSERT_PTR_NULL(attr_cache_get(&cache, 5, 600));
    uint64_t asked = cache.moment;
    attr_cache_change(&cache, 5);
    attr_cache_put(&cache, &newer, asked); /* the question left before the change */
    CU_ASSERT_PTR_NULL(attr_cache_get(&cache, 5, 600));
    attr_cache_put(&cache, &newer, cache.moment);
    CU_ASSERT_PTR_NOT_NULL(attr_cache_get(&cache, 5, 600));
    (void)attr_cache_recall(&cache, 5, 0);
    CU_ASSERT_PTR_NULL(attr_cache_get(&cache, 5, 600));
    attr_cache_put(&cache, &newer, cache.moment);
    (void)attr_cache_recall_all(&cache, 0);
    attr_cache_lease(&cache, 5); /* for a name in it: its attributes may be others now */
    CU_ASSERT_PTR_NULL(attr_cache_get(&cache, 5, 600));
    for (uint64_t inode = 10; inode < 20; inode++) {
        struct wire_attr b = attr_of(inode, 1);
        attr_cache_put(&cache, &b, cache.moment);
    }
    CU_ASSERT_EQUAL(cache.attrs.count, 4);
    CU_ASSERT_PTR_NULL(attr_cache_last(&cache, 5));
    attr_cache_release(&cache);
}

static enum name_found find(uint64_t parent, uint64_t now_ms)
{
    uint64_t inode = 0;
    return attr_cache_name(&cache, parent, slice_str("a"), now_ms, &inode);
}

/* Names, also absent ones, are known while their directory is kept without a break. */
static void cache_names(void)
{
    attr_cache_init(&cache, 4, 1);
    cache.until_ms = 1000;
    attr_cache_name_put(&cache, 1, slice_str("a"), 9, cache.moment);
    CU_ASSERT_EQUAL(find(1, 10), NAME_UNKNOWN);
    attr_cache_lease(&cache, 1);
    CU_ASSERT_EQUAL(find(1, 10), NAME_UNKNOWN);
    attr_cache_name_put(&cache, 1, slice_str("a"), 0, cache.moment);
    CU_ASSERT_EQUAL(find(1, 10), NAME_ABSENT);
    CU_ASSERT_EQUAL(find(2, 10), NAME_UNKNOWN);
    attr_cache_name_put(&cache, 1, slice_str("a"), 9, cache.moment);
    CU_ASSERT_EQUAL(find(1, 10), NAME_KNOWN);
    CU_ASSERT_EQUAL(find(1, 1000), NAME_UNKNOWN);
    (void)attr_cache_recall(&cache, 1, 0);
    attr_cache_lease(&cache, 1);
    CU_ASSERT_EQUAL(find(1, 10), NAME_UNKNOWN);
    attr_cache_name_put(&cache, 1, slice_str("a"), 9, cache.moment);
    uint64_t asked = cache.moment;
    attr_cache_name_change(&cache, 1, slice_str("a"));
    CU_ASSERT_EQUAL(find(1, 10), NAME_UNKNOWN);
    attr_cache_name_put(&cache, 1, slice_str("a"), 9, asked); /* the question left before that */
    CU_ASSERT_EQUAL(find(1, 10), NAME_UNKNOWN);
    attr_cache_name_put(&cache, 1, slice_str("a"), 9, cache.moment);
    CU_ASSERT_EQUAL(find(1, 10), NAME_KNOWN);
    attr_cache_name_put(&cache, 1, slice_str("a"), 8, 0);
    CU_ASSERT_EQUAL(find(1, 10), NAME_UNKNOWN);
    attr_cache_release(&cache);
}

/* A kernel above goes by an answer for a moment. A recall waits for the end of that, and then
 * nothing is shown for a while, so that the recalls that follow find nothing to wait for. */
static void cache_shown(void)
{
    enum { WAIT_MS = ATTR_SHOWN_MS + ATTR_LATE_MS };
    struct wire_attr files[] = {attr_of(5, 7), attr_of(6, 7)};
    uint64_t now_ms = 1000;
    attr_cache_init(&cache, 4, 1);
    cache.until_ms = UINT64_MAX;
    CU_ASSERT_FALSE(attr_cache_show(&cache, 0, 5, now_ms));
    for (unsigned i = 0; i < 2; i++)
        attr_cache_put(&cache, &files[i], cache.moment);
    CU_ASSERT_TRUE(attr_cache_show(&cache, 0, 5, now_ms));
    CU_ASSERT_FALSE(attr_cache_show(&cache, 1, 5, now_ms)); /* the directory is not leased */
    attr_cache_lease(&cache, 1);
    CU_ASSERT_TRUE(attr_cache_show_absent(&cache, 1, slice_str("a"), now_ms));
    CU_ASSERT_EQUAL(attr_cache_recall(&cache, 6, now_ms), 0);
    CU_ASSERT_EQUAL(attr_cache_recall(&cache, 1, now_ms + 100), WAIT_MS - 100);
    CU_ASSERT_FALSE(attr_cache_show(&cache, 0, 5, now_ms + 100));
    now_ms += WAIT_MS;
    CU_ASSERT_EQUAL(attr_cache_recall_all(&cache, now_ms), 0);
    attr_cache_lease(&cache, 1);
    for (unsigned i = 0; i < 2; i++)
        attr_cache_put(&cache, &files[i], cache.moment);
    CU_ASSERT_FALSE(attr_cache_show(&cache, 0, 5, now_ms));
    now_ms += ATTR_PAUSE_MS;
    CU_ASSERT_FALSE(attr_cache_show(&cache, 0, 6, now_ms)); /* it was recalled itself */
    CU_ASSERT_TRUE(attr_cache_show(&cache, 0, 5, now_ms));
    CU_ASSERT_FALSE(attr_cache_show(&cache, 1, 5, now_ms));
    CU_ASSERT_FALSE(attr_cache_show(&cache, 0, 5, now_ms)); /* looked up in a busy directory */
    attr_cache_drop(&cache, 5);
    CU_ASSERT_EQUAL(attr_cache_recall(&cache, 5, now_ms), WAIT_MS);
    attr_cache_release(&cache);
}

/* A new name changes the times of its directory, also where they were set to the future. */
static void cache_dirs(void)
{
    struct wire_attr dir = {.inode = 5, .version = 1, .mtime_ns = 900, .ctime_ns = 100, .nlink = 2};
    struct wire_attr made = {.inode = 6, .version = 2, .mtime_ns = 200, .ctime_ns = 200};
    attr_cache_init(&cache, 4, 1);
    attr_cache_put(&cache, &dir, cache.moment);
    attr_cache_touch_dir(&cache, 5, &made, 1);
    const struct wire_attr *now = attr_cache_last(&cache, 5);
    CU_ASSERT(now->mtime_ns == 200 && now->ctime_ns == 200 && now->nlink == 3);
    /* Another client's mkdir is version 3. The reply that shows it comes behind our next create. */
    (void)attr_cache_recall(&cache, 5, 0);
    attr_cache_touch_dir(&cache, 5, &(struct wire_attr){.inode = 7, .version = 4}, 0);
    attr_cache_put(&cache, &(struct wire_attr){.inode = 5, .version = 3, .nlink = 4}, 0);
    CU_ASSERT_EQUAL(attr_cache_last(&cache, 5)->nlink, 4);
    attr_cache_release(&cache);
}

#define TESTS(T)                   \
    T(op_answers)                  \
    T(op_waits_for_a_session)      \
    T(op_pauses_when_busy)         \
    T(op_gives_up_on_held_credit)  \
    T(op_change_in_a_lost_session) \
    T(cache_attrs)                 \
    T(cache_names)                 \
    T(cache_shown)                 \
    T(cache_dirs)
CU_TestInfo tests_op[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
