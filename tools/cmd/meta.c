/* cairn meta ls, checkpoint, transfer: list the metaservers, have one write a checkpoint, and move
 * the leadership. They ask each metaserver directly. */
#include <jansson.h>
#include <stdio.h>
#include <unistd.h>

#include "admin/report/clocks.h"
#include "admin/report/health.h"
#include "admin/text/json.h"
#include "common/base/escape.h"
#include "common/net/loop.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

enum {
    CHECKPOINT_WAIT_S = 600, /* default; ten million files take some seconds */
    TRANSFER_WAIT_S = 10,    /* default; an election takes below one */
    TRANSFER_AGAIN_MS = 2000,
    POLL_US = 50000,
};

static const char *role_name(uint8_t role)
{
    static const char *const names[] = {"?", "follower", "candidate", "leader", "outdated"};
    return role <= MEMBER_OUTDATED ? names[role] : "?";
}

/* A learner does not vote. Nor does a joining member, which lost its state, until it has caught
 * up. */
static const char *role_of(const struct member *m)
{
    if (m->is_joining)
        return "joining";
    return m->is_voter ? role_name(m->said.role) : "learner";
}

static const struct member *member_named(const struct members *all, const char *name)
{
    const struct member *one = members_find(all, name);
    if (!one)
        die(EXIT_NOT_FOUND, "there is no metaserver named '%.40s'\n  try: cairn meta ls", name);
    return one;
}

/* ---- ls ---- */

/* Entries that the leader has committed and this one has not applied; false when unknown. */
static bool lag_of(const struct members *all, const struct member *m, uint64_t *ret_lag)
{
    if (m->status != 0 || !all->leader)
        return false;
    uint64_t commit = all->leader->said.commit_index;
    *ret_lag = commit > m->said.applied_index ? commit - m->said.applied_index : 0;
    return true;
}

static json_t *member_json(const struct members *all, const struct member *m)
{
    uint64_t lag;
    json_t *row = json_pack("{s:i s:o s:b s:b}", "id", (int)m->node, "address",
                            json_of_text(m->address), "up", m->status == 0, "voter", m->is_voter);
    bool has_lag = lag_of(all, m, &lag);
    json_object_set_new(row, "match_index",
                        all->leader ? json_of_number(m->match_index) : json_null());
    json_object_set_new(row, "lag", has_lag ? json_of_number(lag) : json_null());
    json_object_set_new(row, "skew_ms",
                        all->leader && m->is_up ? json_integer(m->skew_ms) : json_null());
    json_object_set_new(row, "machine", m->machine.size ? json_of_slice(m->machine) : json_null());
    json_object_set_new(row, "metadata_only", json_boolean(m->is_metadata_only));
    if (m->status != 0) {
        json_object_set_new(row, "error", json_of_text(m->why.text));
        return row;
    }
    const struct msg_meta_member_r *s = &m->said;
    json_object_set_new(row, "role", json_string(role_of(m)));
    json_object_set_new(row, "term", json_of_number(s->term));
    json_object_set_new(row, "applied_index", json_of_number(s->applied_index));
    json_object_set_new(row, "last_index", json_of_number(s->last_index));
    json_object_set_new(row, "log_bytes", json_of_number(s->log_bytes));
    json_object_set_new(row, "checkpoint_index", json_of_number(s->checkpoint_index));
    json_object_set_new(row, "checkpoint_age_ms",
                        s->checkpoint_age_ms == UINT64_MAX ? json_null()
                                                           : json_of_number(s->checkpoint_age_ms));
    json_object_set_new(row, "checkpoint_ms", json_of_number(s->checkpoint_ms));
    json_object_set_new(row, "checkpoint_error", json_of_slice(s->checkpoint_error));
    json_object_set_new(row, "space", json_of_space(m->space_level, m->space_free, m->space_place));
    return row;
}

static void print_members_json(const struct members *all)
{
    json_t *rows = json_array();
    for (unsigned i = 0; i < all->count; i++)
        json_array_append_new(rows, member_json(all, &all->items[i]));
    json_print(json_pack("{s:i s:o s:o}", "version", 1, "leader",
                         all->leader ? json_integer(all->leader->node) : json_null(), "members",
                         rows));
}

static const char *checkpoint_age_text(const struct msg_meta_member_r *said)
{
    if (said->checkpoint_error.size > 0)
        return "FAILED";
    return said->checkpoint_age_ms == UINT64_MAX ? "-" : fmt_duration(said->checkpoint_age_ms);
}

/* The table may have only heads, because a metaserver that has not joined yet knows no member. */
static void print_members(const struct members *all)
{
    static const char *const head[] = {"ID",      "ADDRESS", "UP",         "ROLE", "MATCH",
                                       "APPLIED", "LAG",     "CHECKPOINT", "AGE",  "SPACE",
                                       "FREE",    "CLOCK",   "MACHINE"};
    enum { COLUMNS = sizeof head / sizeof head[0] };
    struct text_table *table = scratch_table("CHECKPOINT MATCH CLOCK APPLIED FREE");
    table->columns = COLUMNS;
    text_table_row(table, head);
    for (const struct member *m = all->items; m < all->items + all->count; m++) {
        char clock[TEXT_SIZE], machine[TABLE_CELL_MAX];
        uint64_t lag = 0;
        bool has_lag = lag_of(all, m, &lag), responds = m->status == 0;
        bool has_space = responds && m->space_level < SPACE_UNHEARD;
        const char *row[COLUMNS] = {
            fmt("m%u", m->node),
            m->address,
            responds ? "yes" : "no",
            responds ? role_of(m) : "-",
            all->leader ? fmt_count(m->match_index) : "-",
            responds ? fmt_count(m->said.applied_index) : "-",
            has_lag ? fmt_count(lag) : "-",
            responds ? fmt_count(m->said.checkpoint_index) : "-",
            responds ? checkpoint_age_text(&m->said) : "-",
            has_space ? space_level_name(m->space_level) : "-",
            has_space ? fmt_bytes(m->space_free) : "-",
            all->leader && m->is_up ? skew_text(m->skew_ms, clock) : "-",
            m->machine.size ? escape_text(m->machine, machine, sizeof machine) : "-"};
        text_table_row(table, row);
    }
    text_table_print(table);
}

/* What is wrong, on standard error, so that tables and JSON stay clean. */
static void report_problems(const struct members *all)
{
    unsigned down = 0;
    for (unsigned i = 0; i < all->count; i++) {
        const struct member *m = &all->items[i];
        down += m->status != 0;
        if (m->status != 0)
            (void)fprintf(stderr, "cairn: m%u does not respond (%s); %s\n", m->node, m->why.text,
                          text_start_metaserver(slice_str(m->address)));
        if (member_is_outdated(m))
            (void)fprintf(stderr, "cairn: the log of m%u ends in term %llu, at entry %llu\n",
                          m->node, (unsigned long long)m->said.last_term,
                          (unsigned long long)m->said.last_index);
    }
    if (members_count_outdated(all) > 0)
        die(all->leader ? EXIT_PARTIAL : EXIT_NO_LEADER,
            "the metadata of an earlier release awaits its migration\n  run: cairn upgrade finish");
    if (!all->leader)
        die(EXIT_NO_LEADER, "there is no leader: %u of %u %s, and a quorum requires more than half",
            all->count - down, all->count,
            text_plural(all->count, "metaserver responds", "metaservers respond"));
}

static int run_meta_ls(const struct arguments *a)
{
    const struct members *all = command_members(a);
    (a->is_json ? print_members_json : print_members)(all);
    (void)fflush(stdout);
    report_problems(all);
    return EXIT_GOOD;
}

const struct command command_meta_ls = {
    .name = "ls",
    .run = run_meta_ls,
    .usage = "[--cluster X] [-o json]",
    .summary = "list the metaservers with role and log position; works without a leader",
    .examples = "cairn meta ls\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

/* ---- checkpoint ---- */

/* The one that --node names, otherwise the leader. */
static const struct member *choose_member(const struct arguments *a)
{
    const struct members *all = command_members(a);
    if (option_given(a, "node"))
        return member_named(all, option_text(a, "node"));
    if (!all->leader)
        die(EXIT_NO_LEADER,
            "there is no leader\n  try: cairn meta ls, or specify a metaserver with --node m2");
    return all->leader;
}

static int run_meta_checkpoint(const struct arguments *a)
{
    unsigned wait_s = option_number_or_die(a, "timeout", CHECKPOINT_WAIT_S, 1, 86400);
    const struct member *one = choose_member(a);
    struct bytes *answer = scratch_bytes();
    struct err_text why = {""};
    struct msg_meta_checkpoint_r r;
    int status = member_ask(one->key, one->address, MESSAGE(meta_checkpoint), wait_s * 1000,
                            MSG_meta_checkpoint_r, answer, &why);
    if (status == 0)
        status = decode_meta_checkpoint_r(bytes_slice(answer), &r);
    if (status == -ERR_NO_SPACE)
        die(EXIT_ERROR,
            "m%u could not write a checkpoint: %s\n"
            "  free some space on its disk; its log keeps growing until you do",
            one->node, why.text);
    if (status == -ERR_TIMEOUT)
        die(EXIT_NO_LEADER,
            "m%u did not finish within %u s and is still writing the checkpoint\n"
            "  try: cairn meta ls",
            one->node, wait_s);
    if (status != 0)
        die_of(status, "m%u could not write a checkpoint (%s)", one->node, why.text);

    if (a->is_json)
        json_print(json_pack("{s:i s:i s:o s:o s:o s:i s:b}", "version", 1, "node", (int)r.node,
                             "index", json_of_number(r.index), "term", json_of_number(r.term),
                             "bytes", json_of_number(r.bytes), "ms", (int)r.ms, "written",
                             r.is_written));
    else if (r.is_written)
        (void)printf("m%u wrote a checkpoint at index %s: %s in %u ms\n", r.node,
                     fmt_count(r.index), fmt_bytes(r.bytes), r.ms);
    else
        (void)printf("m%u already has an up-to-date checkpoint at index %s: %s\n", r.node,
                     fmt_count(r.index), fmt_bytes(r.bytes));
    return EXIT_GOOD;
}

const struct command command_meta_checkpoint = {
    .name = "checkpoint",
    .run = run_meta_checkpoint,
    .usage = "[--node m2] [--timeout SECONDS] [-o json]",
    .summary = "write a metadata checkpoint now and wait for it",
    .examples = "cairn meta checkpoint\n"
                "cairn meta checkpoint --node m2\n",
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"node", 0, OPTION_VALUE, "m2", "metaserver that writes it (default: the leader)"},
                {"timeout", 't', OPTION_VALUE, "SECONDS", "seconds to wait (default 600)"}},
};

/* ---- transfer ---- */

static bool leads_now(const struct member *one)
{
    struct bytes answer = {0};
    struct msg_meta_member_r said;
    int status = member_ask(one->key, one->address, MESSAGE(meta_member), MEMBER_ASK_MS,
                            MSG_meta_member_r, &answer, NULL);
    bool leads = status == 0 && decode_meta_member_r(bytes_slice(&answer), &said) == 0 &&
                 said.role == MEMBER_LEADER;
    bytes_release(&answer);
    return leads;
}

static void begin_transfer(const struct member *leader, uint32_t node, struct err_text *why)
{
    int status = member_ask(leader->key, leader->address, MESSAGE(meta_transfer, .node = node),
                            MEMBER_ASK_MS, MSG_done_r, scratch_bytes(), why);
    if (status == -ERR_REFUSED || status == -ERR_NO_ENTRY || status == -ERR_NOT_SUPPORTED)
        die_saying(status, "m%u cannot become the leader: %s", node, why->text);
}

/* The leader gives a transfer up after an election timeout; it is asked again until the time is
 * over. */
static void transfer(const struct member *leader, const struct member *to, unsigned wait_s)
{
    struct err_text why = {""};
    uint64_t begun_ms = loop_now_ms(), end_ms = begun_ms + wait_s * 1000ull, again_ms = 0;
    while (loop_now_ms() < end_ms) {
        if (loop_now_ms() >= again_ms) {
            begin_transfer(leader, to->node, &why);
            again_ms = loop_now_ms() + TRANSFER_AGAIN_MS;
        }
        if (leads_now(to)) {
            (void)printf("m%u is now the leader (took %s)\n", to->node,
                         fmt_duration(loop_now_ms() - begun_ms));
            return;
        }
        (void)usleep(POLL_US);
    }
    die(EXIT_NO_LEADER,
        "m%u did not become the leader within %u s%s%s\n"
        "  check whether it lags far behind: cairn meta ls",
        to->node, wait_s, why.text[0] ? ": " : "", why.text);
}

static int run_meta_transfer(const struct arguments *a)
{
    unsigned wait_s = option_number_or_die(a, "timeout", TRANSFER_WAIT_S, 1, 3600);
    const struct members *all = command_members_with_leader(a);
    const struct member *to = member_named(all, a->words[0]);
    if (to == all->leader)
        (void)printf("m%u is already the leader\n", to->node);
    else
        transfer(all->leader, to, wait_s);
    return EXIT_GOOD;
}

const struct command command_meta_transfer = {
    .name = "transfer",
    .run = run_meta_transfer,
    .usage = "NODE [--timeout SECONDS]",
    .summary = "transfer leadership to another metaserver, and wait until it is the leader",
    .examples = "cairn meta transfer m2\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"timeout", 't', OPTION_VALUE, "SECONDS", "seconds to wait (default 10)"}},
};
