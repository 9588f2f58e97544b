/* cairn fsck: the leader checks all invariants of the metadata on a snapshot. */
#include <stdio.h>
#include <unistd.h>

#include "admin/text/json.h"
#include "tools/cli/ask.h"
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

/* "1 file", "2,048 files" */
static const char *counted(uint64_t count, const char *one, const char *many)
{
    return fmt("%s %s", fmt_count(count), text_plural(count, one, many));
}

static void print_report(const struct msg_fsck_r *r)
{
    struct rec_fsck_finding f;
    for (struct slice at = r->findings.raw; rec_fsck_finding_next(&at, &f);)
        text_print_line(stdout, "finding    %s", fmt_slice(f.text));
    (void)printf("namespace  %s   %s   %s   %s   %s\n",
                 counted(r->directories, "directory", "directories"),
                 counted(r->files, "file", "files"), counted(r->links, "link", "links"),
                 counted(r->others, "other", "others"), counted(r->names, "name", "names"));
    (void)printf("data       %s in files   %s   %s deleted   %s   %s in the trash\n",
                 fmt_bytes(r->file_bytes), counted(r->chunks, "chunk", "chunks"),
                 fmt_count(r->garbage), counted(r->orphans, "orphan", "orphans"),
                 fmt_count(r->trash_names));
    (void)printf("cluster    %s   %u %s   %u %s\n", counted(r->sessions, "session", "sessions"),
                 r->targets, text_plural(r->targets, "disk", "disks"), r->shards,
                 text_plural(r->shards, "shard", "shards"));
    (void)printf("checked    by m%u at index %s in %s: ", r->node, fmt_count(r->index),
                 fmt_duration(r->ms));
    if (r->findings.count == 0)
        (void)printf("no errors found\n");
    else
        (void)printf("%u %s%s\n", r->findings.count,
                     text_plural(r->findings.count, "finding", "findings"),
                     r->is_broken_off ? ", then stopped (--findings)" : "");
}

/* Has the leader check the metadata. If it fails or loses its leadership meanwhile, the next one is
 * asked. */
static struct msg_fsck_r ask_leader(const struct arguments *a, unsigned findings_max,
                                    unsigned wait_s)
{
    for (unsigned tries = 1;; tries++) {
        const struct member *leader = command_members_with_leader(a)->leader;
        struct bytes *answer = scratch_bytes();
        struct err_text why = {""};
        struct msg_fsck_r r;
        int status =
            member_ask(leader->key, leader->address, MESSAGE(fsck, .findings_max = findings_max),
                       wait_s * 1000, MSG_fsck_r, answer, &why);
        if (status == 0)
            status = decode_fsck_r(bytes_slice(answer), &r);
        if (status == 0)
            return r;
        if (status == -ERR_TIMEOUT)
            die(EXIT_NO_LEADER,
                "m%u did not finish the check within %u s\n  try again with a larger --timeout",
                leader->node, wait_s);
        if (err_retry(status) != RETRY_ELSEWHERE || tries == ELECTION_TRIES)
            die_of(status, "m%u could not check the metadata (%s)", leader->node, why.text);
        (void)sleep(1);
    }
}

static int run_fsck(const struct arguments *a)
{
    unsigned findings_max = option_number_or_die(a, "findings", FINDINGS, 1, FINDINGS_MAX);
    unsigned wait_s = option_number_or_die(a, "timeout", WAIT_S, 1, 86400);
    struct msg_fsck_r r = ask_leader(a, findings_max, wait_s);
    (a->is_json ? print_json_report : print_report)(&r);
    (void)fflush(stdout);
    if (r.findings.count > 0)
        die(EXIT_ERROR, "the metadata is damaged; before you do anything else, copy the "
                        "data directories of all metaservers, then report the bug");
    return EXIT_GOOD;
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
