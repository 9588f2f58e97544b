/* The mounts of daemon_mounts.h. */
#include "tests/unit/metaserver/daemon_mounts.h"

#include "common/base/check.h"

struct mount one, two;
struct client_session other;

void say(struct mount *m, struct answer *answer)
{
    struct bytes body = {0};
    ENCODE(session_alive, &body, .session = m->s.id, .leased = m->leased,
           .recalls_done = m->recalls_done, .reclaim = !m->is_slow, .private_from = m->from);
    m->said = m->from;
    ask_async(MSG_session_alive, &body, answer);
}

static void hear(struct mount *m)
{
    struct msg_session_alive_r r;
    struct rec_recall recall;
    m->is_up = m->alive.status == 0 && DECODE(session_alive_r, &m->alive, &r) == 0;
    if (!m->is_up)
        return;
    m->leased = r.leased;
    m->recalls_done = r.recall_count;
    while (rec_recall_next(&r.recalls.raw, &recall)) {
        m->is_asked = m->is_asked || (recall.contents && recall.inode == 0);
        m->leases_recalled += !recall.contents;
    }
    say(m, &m->alive);
}

/* Each mount sends one keep-alive after the other, while it is up. */
static void on_answer(struct answer *answer)
{
    struct mount *m = answer == &one.alive ? &one : answer == &two.alive ? &two : NULL;
    if (m && m->is_up)
        hear(m);
}

void fall_silent(struct mount *m)
{
    m->is_up = false;
    wait_answer(&m->alive);
}

void resume(struct mount *m)
{
    m->is_up = true;
    hear(m);
}

static void begin_mount(struct mount *m)
{
    struct bytes body = {0};
    struct msg_meta_numbers_r r = {0};
    *m = (struct mount){.s.keeps = 1, .alive.body = m->alive.body};
    session_begin(&m->s);
    m->is_up = true;
    say(m, &m->alive);
    ENCODE(meta_numbers, &body, .caller = caller_of(&m->s, true));
    struct answer *a = ask(MSG_meta_numbers, &body);
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(meta_numbers_r, a, &r) == 0);
    m->first = m->from = r.first;
}

static void end_session(uint64_t session)
{
    struct bytes body = {0};
    ENCODE(session_close, &body, .session = session);
    CU_ASSERT_EQUAL(ask(MSG_session_close, &body)->status, 0);
}

static void end_mount(struct mount *m)
{
    if (m->is_up)
        end_session(m->s.id);
    fall_silent(m);
    bytes_release(&m->alive.body);
}

void daemon_private_begin(void)
{
    daemons_on_answer = on_answer;
    session_begin(&other);
    begin_mount(&one);
    begin_mount(&two);
}

void daemon_private_end(void)
{
    struct bytes body = {0};
    struct msg_fsck_r r;
    ENCODE(fsck, &body);
    struct answer *a = ask(MSG_fsck, &body);
    CU_ASSERT_TRUE(a->status == 0 && DECODE(fsck_r, a, &r) == 0 && r.findings.count == 0);
    end_mount(&one);
    end_mount(&two);
    end_session(other.id);
    daemons_on_answer = NULL;
}

bool is_asked(const struct mount *m)
{
    for (uint64_t end = loop_now_ms() + 2000; !m->is_asked && loop_now_ms() < end;)
        pause_ms(1);
    return m->is_asked;
}

void give_up(struct mount *m, uint64_t from)
{
    m->from = from;
    for (uint64_t end = loop_now_ms() + 60000; m->said != from; pause_ms(1))
        CHECK(loop_now_ms() < end);
    m->is_asked = false;
}

int make_dir(struct mount *m, const char *name, uint64_t number)
{
    struct bytes body = {0};
    ENCODE(meta_mkdir, &body, .caller = caller_of(&m->s, true), .parent = ROOT_INODE,
           .name = slice_str(name), .mode = 0755, .number = number);
    return ask(MSG_meta_mkdir, &body)->status;
}

void tell_async(struct mount *m, uint16_t code, struct bytes *take_body, struct answer *answer)
{
    struct bytes body = {0};
    struct rec_change change = {.code = code, .body = bytes_slice(take_body)};
    ENCODE(meta_many, &body, .caller = caller_of(&m->s, true),
           .changes = {.count = 1, .items = &change});
    bytes_release(take_body);
    ask_async(MSG_meta_many, &body, answer);
}

int tell_one(struct mount *m, uint16_t code, struct bytes *take_body)
{
    struct answer told = {.is_done = false};
    tell_async(m, code, take_body, &told);
    wait_answer(&told);
    bytes_release(&told.body);
    m->deleg_mode = told.deleg_mode;
    return told.status;
}

int tell_create(struct mount *m, uint64_t parent, const char *name, uint32_t flags, uint64_t number)
{
    struct bytes body = {0};
    ENCODE(meta_create, &body, .parent = parent, .name = slice_str(name), .mode = 0644,
           .flags = flags, .number = number);
    return tell_one(m, MSG_meta_create, &body);
}

void list_async(struct answer *answer)
{
    struct bytes body = {0};
    ENCODE(meta_readdir, &body, .caller = caller_of(&other, false), .inode = ROOT_INODE,
           .bytes_max = 128 << 10);
    ask_async_elsewhere(MSG_meta_readdir, &body, answer);
}
