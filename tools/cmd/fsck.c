/* cairn fsck: the leader checks all invariants of the metadata on a snapshot. */
#include <stdio.h>
#include <unistd.h>

#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/member.h"
#include "tools/cmd/commands.h"

enum { WAIT_S = 3600, FINDINGS = 100, FINDINGS_MAX = 1000 };

static void print_json_report(const struct msg_fsck_r *r)
{
    json_t *findings = json_array(), *report = json_object();
    struct slice cursor = r->findings.raw;
    struct rec_fsck_finding f;
    while (rec_fsck_finding_next(&cursor, &f))
        json_array_append_new(findings, json_of_slice(f.text));
    json_object_set_new(report, "version", json_integer(1));
#define NUMBER(field) json_object_set_new(report, #field, json_of_number(r->field))
    NUMBER(node), NUMBER(index), NUMBER(directories), NUMBER(files), NUMBER(links);
    NUMBER(others), NUMBER(names), NUMBER(chunks), NUMBER(file_bytes), NUMBER(garbage);
    NUMBER(orphans), NUMBER(sessions), NUMBER(targets), NUMBER(shards), NUMBER(ms);
    NUMBER(shared_chunks), NUMBER(saved_rows);
    NUMBER(trash_names);
#undef NUMBER
    json_object_set_new(report, "complete", json_boolean(!r->is_broken_off));
    json_object_set_new(report, "findings", findings);
    json_print(report);
}

static void print_report(const struct msg_fsck_r *r)
{
    char a[TEXT_SIZE], b[TEXT_SIZE], c[TEXT_SIZE], d[TEXT_SIZE], e[TEXT_SIZE];
    struct slice cursor = r->findings.raw;
    struct rec_fsck_finding f;
    while (rec_fsck_finding_next(&cursor, &f))
        text_print_line(stdout, "finding    %.*s", (int)f.text.size, (const char *)f.text.data);
    (void)printf("namespace  %s %s   %s %s   %s %s   %s %s   %s %s\n",
                 text_count(r->directories, a),
                 text_plural(r->directories, "directory", "directories"), text_count(r->files, b),
                 text_plural(r->files, "file", "files"), text_count(r->links, c),
                 text_plural(r->links, "link", "links"), text_count(r->others, d),
                 text_plural(r->others, "other", "others"), text_count(r->names, e),
                 text_plural(r->names, "name", "names"));
    (void)printf("data       %s in files   %s %s   %s deleted   %s %s   %s in the trash\n",
                 text_bytes(r->file_bytes, a), text_count(r->chunks, b),
                 text_plural(r->chunks, "chunk", "chunks"), text_count(r->garbage, c),
                 text_count(r->orphans, d), text_plural(r->orphans, "orphan", "orphans"),
                 text_count(r->trash_names, e));
    (void)printf("cluster    %s %s   %u %s   %u %s\n", text_count(r->sessions, a),
                 text_plural(r->sessions, "session", "sessions"), r->targets,
                 text_plural(r->targets, "disk", "disks"), r->shards,
                 text_plural(r->shards, "shard", "shards"));
    (void)printf("checked    by m%u at index %s in %s: ", r->node, text_count(r->index, a),
                 text_duration(r->ms, b));
    if (r->findings.count == 0)
        (void)printf("no errors found\n");
    else
        (void)printf("%u %s%s\n", r->findings.count,
                     text_plural(r->findings.count, "finding", "findings"),
                     r->is_broken_off ? ", then stopped (--findings)" : "");
}

/* With `may_repeat`, returns -ERR_NOT_LEADER without a word if that metaserver does not lead now.
 */
static int check(const struct member *leader, unsigned findings_max, unsigned wait_s, bool json,
                 bool may_repeat)
{
    struct bytes answer = {0};
    struct err_text why = {""};
    struct msg_fsck_r r;
    int code;
    int status =
        member_ask(leader->key, leader->address, MESSAGE(fsck, .findings_max = findings_max),
                   wait_s * 1000, MSG_fsck_r, &answer, &why);
    if (status == 0)
        status = decode_fsck_r(bytes_slice(&answer), &r);
    if (status == -ERR_NOT_LEADER && may_repeat)
        code = status;
    else if (status == -ERR_TIMEOUT)
        code = complain_text(EXIT_NO_LEADER,
                             "m%u did not finish the check within %u s\n"
                             "  try again with a larger --timeout",
                             leader->node, wait_s);
    else if (status != 0)
        code = complain(status, "m%u could not check the metadata (%s)", leader->node, why.text);
    else {
        json ? print_json_report(&r) : print_report(&r);
        code = r.findings.count ? EXIT_ERROR : EXIT_GOOD;
        (void)fflush(stdout);
        if (r.findings.count)
            (void)complain_text(EXIT_ERROR,
                                "the metadata is damaged; before you do anything else, copy the "
                                "data directories of all metaservers, then report the bug");
    }
    bytes_release(&answer);
    return code;
}

static int run_fsck(const struct arguments *a)
{
    struct members all;
    struct err_text why = {""};
    unsigned wait_s, findings_max;
    bool json = a->is_json;
    if (option_number(a, "findings", FINDINGS, 1, FINDINGS_MAX, &findings_max, &why) != 0 ||
        option_number(a, "timeout", WAIT_S, 1, 86400, &wait_s, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    for (unsigned tries = 1;; tries++) {
        int code = members_with_leader(a, &all);
        if (code != EXIT_GOOD)
            return code;
        code = check(all.leader, findings_max, wait_s, json, tries < ELECTION_TRIES);
        members_release(&all);
        if (code != -ERR_NOT_LEADER)
            return code;
        (void)sleep(1);
    }
}

const struct command command_fsck = {
    .name = "fsck",
    .run = run_fsck,
    .usage = "[--cluster X] [--findings N] [--timeout SECONDS] [-o json]",
    .summary = "check the consistency of the metadata while the cluster runs",
    .examples = "cairn fsck\n",
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"findings", 0, OPTION_VALUE, "N", "stop after this many findings (default 100)"},
                {"timeout", 't', OPTION_VALUE, "SECONDS", "seconds to wait (default 3600)"}},
};
