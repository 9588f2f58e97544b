/* The audit log in the state machine: which changes are events, and that it stays within its size.
 * The drills of sim-cluster test its paths, and failovers. */
#include "common/wire/audit.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
static uint64_t file, seen;
#define ROOT caller_of(&m, 0, 0)

static void begin(const char *size)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    file = machine_make(&m, ROOT, ROOT_INODE, "file", S_IFREG | 0666);
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("audit_size"), S(size)), 0);
    seen = 0;
}

/* The kinds of the events since the last call, one digit of base 16 each. */
static const char *new_kinds(void)
{
    static char kinds[32];
    struct msg_audit_list_r r;
    struct rec_audit_event e;
    size_t count = 0;
    CHECK(ASK(&m, audit_list, seen) == 0 && decode_audit_list_r(bytes_slice(&m.out), &r) == 0);
    while (rec_audit_event_next(&r.events.raw, &e) && count + 1 < sizeof kinds) {
        CU_ASSERT(slice_equal(e.host, S("test")));
        kinds[count++] = "0123456789abcdef"[e.kind];
    }
    kinds[count] = '\0';
    seen = r.end;
    return kinds;
}

static int commit(uint32_t uid)
{
    return APPLY(&m, meta_commit, caller_of(&m, uid, 0), file, 0, INT64_MIN);
}

static void only_changes_are_events(void)
{
    static_assert(AUDIT_CREATE == 1 && AUDIT_RENAME == 3 && AUDIT_REMOVE == 4 && AUDIT_CHMOD == 7 &&
                      AUDIT_WRITE == 10,
                  "these numbers are stored");
    begin("1M");
    CU_ASSERT_STRING_EQUAL(new_kinds(), "");
    struct wire_caller caller = ROOT;
    for (unsigned i = 0; i < 2; i++) /* the second is a repeat */
        CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, caller, ROOT_INODE, S("a"), S("b")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, ROOT_INODE, S("a")), -ERR_EXISTS);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_MODE, 0666), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_MTIME_NOW), 0);
    CU_ASSERT_STRING_EQUAL(new_kinds(), "1");
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, SETATTR_MODE | SETATTR_UID, 0600, 5), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, ROOT, file, S("user.a"), S("b")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, ROOT, file, S("security.NTACL"), S("b")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("file"), ROOT_INODE, S("a")), 0);
    CU_ASSERT_STRING_EQUAL(new_kinds(), "87943");
    CU_ASSERT(commit(5) == 0 && commit(5) == 0);
    CU_ASSERT_STRING_EQUAL(new_kinds(), "a");
    CU_ASSERT(commit(6) == 0 && commit(6) == 0);
    m.now_ns += 3600 * INT64_C(1000000000);
    CU_ASSERT_EQUAL(commit(6), 0);
    CU_ASSERT_STRING_EQUAL(new_kinds(), "aa");
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("audit_size"), S("0")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, ROOT_INODE, S("a")), 0);
    CU_ASSERT_STRING_EQUAL(new_kinds(), "");
    CU_ASSERT(fs_audit(m.fs).bytes > 0 && !fs_audit(m.fs).is_over_size);
    machine_check(&m);
    machine_stop(&m);
}

static void it_stays_within_its_size(void)
{
    begin("16K");
    for (uint32_t uid = 1; uid < 500; uid++) {
        CU_ASSERT_EQUAL(commit(uid), 0);
        CU_ASSERT(fs_audit(m.fs).bytes <= 16384);
    }
    CU_ASSERT(fs_audit(m.fs).bytes > 16000);
    CU_ASSERT_EQUAL(APPLY(&m, audit_cap, 4096), 0);
    CU_ASSERT(fs_audit(m.fs).is_over_size);
    CU_ASSERT_EQUAL(APPLY(&m, sweep, 0), 0);
    CU_ASSERT(fs_audit(m.fs).bytes > 3900 && fs_audit(m.fs).bytes <= 4096);
    machine_check(&m);
    machine_stop(&m);
}

static struct rec_audit_event event_numbered(uint64_t number)
{
    struct msg_audit_list_r r;
    struct rec_audit_event e;
    CHECK(ASK(&m, audit_list, number) == 0 && decode_audit_list_r(bytes_slice(&m.out), &r) == 0);
    CHECK(r.first == number && rec_audit_event_next(&r.events.raw, &e));
    return e;
}

static void only_a_command_gets_an_outcome_and_only_once(void)
{
    begin("1M");
    CU_ASSERT_EQUAL(commit(5), 0);
    CU_ASSERT_EQUAL(APPLY(&m, audit_note, S("ann")), 0);
    CU_ASSERT_EQUAL(event_numbered(1).outcome, AUDIT_UNKNOWN);
    for (uint64_t number = 0; number < 3; number++) /* the last one does not exist */
        CU_ASSERT_EQUAL(APPLY(&m, audit_result, number, ERR_EXISTS), 0);
    CU_ASSERT_EQUAL(APPLY(&m, audit_result, 1, 0), 0);
    CU_ASSERT_EQUAL(event_numbered(0).outcome, AUDIT_UNKNOWN);
    struct rec_audit_event e = event_numbered(1);
    CU_ASSERT(e.outcome == AUDIT_REFUSED && e.error == ERR_EXISTS && slice_equal(e.user, S("ann")));
    machine_check(&m);
    machine_stop(&m);
}

CU_TestInfo audit_tests[] = {
    {"only_changes_are_events", only_changes_are_events},
    {"it_stays_within_its_size", it_stays_within_its_size},
    {"only_a_command_gets_an_outcome_and_only_once", only_a_command_gets_an_outcome_and_only_once},
    CU_TEST_INFO_NULL,
};
