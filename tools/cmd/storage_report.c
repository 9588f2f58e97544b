/* How files compare with their cold rules: `cairn storage get -r`, which asks about each file of a
 * tree, and `cairn storage ls`, which shows what the reconciler has found last. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/map.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "admin/requests/path.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/storage.h"
#include "admin/report/directories.h"

#include "common/base/banned.h"

enum { FILES_IN_REQUEST = 1024 };

static const struct {
    const char *name;   /* in JSON and in tables */
    const char *advice; /* why these files are not erasure-coded, and what to do; or NULL */
} states[COLD_STATES_END] = {
    [COLD_ENCODED] = {"erasure-coded", NULL},
    [COLD_REPLICATED] = {"replicated", "no cold rule asks for an erasure code"},
    [COLD_UNRULED] = {"cold, no rule", "they stay erasure-coded until a rule applies to them"},
    [COLD_TOO_SMALL] = {"too small", "they have no data"},
    [COLD_TOO_SPARSE] = {"too sparse", "files that are mostly holes keep their replicas"},
    [COLD_TOO_NEW] = {"too new", "they are converted once their mtime is older than --after"},
    [COLD_DUE] = {"due", "a job converts them unless they are being written; see cairn job ls"},
    [COLD_SAFER] = {"more durable now",
                    "the rule would lower their durability; to apply it anyway, set it with "
                    "--force, and also the rules of their other hard links"},
    [COLD_SHARED] = {"shared",
                     "they share their data with clones or snapshots that need another form; "
                     "give those the same rule, or copy these with cp --reflink=never"},
    [COLD_NO_SPACE] = {"no space",
                       "they need replicas, and a disk of their class is over 85 % full"},
};

/* ---- totals ---- */

static void totals_add(struct cold_totals *t, const struct msg_cold_report_r *reply)
{
    struct rec_cold_total one;
    for (struct slice at = reply->totals.raw; rec_cold_total_next(&at, &one);) {
        struct rec_cold_total *sum =
            &t->by_state[one.state < COLD_STATES_END ? one.state : COLD_DUE];
        sum->files += one.files;
        sum->chunks += one.chunks;
        sum->bytes += one.bytes;
        sum->cold_bytes += one.cold_bytes;
        sum->disk_bytes += one.disk_bytes;
        sum->replica_bytes += one.replica_bytes;
    }
}

/* The sum of the states from `first` to before `end`. */
static struct rec_cold_total totals_sum(const struct cold_totals *t, unsigned first, unsigned end)
{
    struct rec_cold_total sum = {0};
    for (const struct rec_cold_total *one = &t->by_state[first]; one < &t->by_state[end]; one++) {
        sum.bytes += one->bytes;
        sum.cold_bytes += one->cold_bytes;
        sum.disk_bytes += one->disk_bytes;
        sum.replica_bytes += one->replica_bytes;
    }
    return sum;
}

static int ask_totals(struct blocking_client *b, struct wire_message request,
                      struct cold_totals *sum, struct msg_cold_report_r *ret, struct err_text *why)
{
    struct bytes out = {0};
    int status = admin_ask(b, request, MSG_cold_report_r, &out, why);
    if (status == 0)
        status = decode_cold_report_r(bytes_slice(&out), ret);
    if (status == 0)
        totals_add(sum, ret);
    if (status == -ERR_NOT_SUPPORTED)
        (void)err_set(ERR_NOT_SUPPORTED, why, "this report needs release 0.7.0 on the metaservers");
    bytes_release(&out);
    return status;
}

json_t *cold_totals_json(const struct cold_totals *t)
{
    json_t *list = json_array();
    for (unsigned state = 0; state < COLD_STATES_END; state++) {
        const struct rec_cold_total *one = &t->by_state[state];
        if (one->chunks > 0)
            (void)json_array_append_new(
                list, json_pack("{s:s s:o s:o s:o s:o s:o}", "state", states[state].name,
                                "cold_bytes", json_of_number(one->cold_bytes), "files",
                                json_of_number(one->files), "bytes", json_of_number(one->bytes),
                                "disk_bytes", json_of_number(one->disk_bytes), "replica_bytes",
                                json_of_number(one->replica_bytes)));
    }
    return list;
}

static void print_advice(const struct cold_totals *t, unsigned first)
{
    char files[TEXT_SIZE], bytes[TEXT_SIZE];
    for (unsigned state = first; state < COLD_STATES_END; state++) {
        const struct rec_cold_total *one = &t->by_state[state];
        if (one->chunks > 0 && states[state].advice)
            text_print_line(stdout, "  %s (%s %s, %s): %s", states[state].name,
                            text_count(one->files, files), text_plural(one->files, "file", "files"),
                            text_bytes(one->bytes, bytes), states[state].advice);
    }
}

void cold_totals_print(const char *path, const struct cold_totals *t)
{
    char a[TEXT_SIZE], b[TEXT_SIZE], c[TEXT_SIZE];
    struct rec_cold_total all = totals_sum(t, 0, COLD_STATES_END);
    (void)putchar('\n');
    text_print_line(stdout, "%s: %s of %s is erasure-coded", path, text_bytes(all.cold_bytes, a),
                    text_bytes(all.bytes, b));
    text_print_line(
        stdout, "  space on the disks: %s (%s as replicas; saved: %s)",
        text_bytes(all.disk_bytes, a), text_bytes(all.replica_bytes, b),
        text_bytes(all.replica_bytes > all.disk_bytes ? all.replica_bytes - all.disk_bytes : 0, c));
    print_advice(t, 0);
}

void cold_tell_skipped(struct blocking_client *b, const char *path, uint64_t dir)
{
    struct cold_totals t = {0};
    struct msg_cold_report_r reply;
    if (ask_totals(b, MESSAGE(cold_report, .dir = dir), &t, &reply, &(struct err_text){""}) != 0)
        return;
    t.by_state[COLD_DUE] = (struct rec_cold_total){0}; /* the pass may be from before the job */
    if (totals_sum(&t, COLD_TOO_SPARSE, COLD_STATES_END).bytes == 0)
        return;
    text_print_line(stdout, "%s: skipped", path);
    print_advice(&t, COLD_TOO_SPARSE);
}

/* ---- a tree ---- */

struct tree {
    struct bytes directories; /* u64: those that are still to be read */
    struct bytes files;       /* struct rec_inode_ref: those that are still to be examined */
    struct map linked;        /* the files with several names that were seen */
};

static void note_entry(void *arg, const struct client_dirent *entry)
{
    struct tree *t = arg;
    const struct wire_attr *a = &entry->attr;
    if (S_ISDIR(a->mode))
        bytes_append(&t->directories, &a->inode, sizeof a->inode);
    else if (S_ISREG(a->mode) && a->size > 0 &&
             (a->nlink == 1 || !map_put(&t->linked, a->inode, t)))
        bytes_append(&t->files, &(struct rec_inode_ref){.inode = a->inode},
                     sizeof(struct rec_inode_ref));
}

static int examine_files(struct blocking_client *b, struct tree *t, struct cold_totals *sum,
                         struct err_text *why)
{
    const struct rec_inode_ref *files = (const void *)t->files.data;
    size_t count = t->files.size / sizeof *files;
    struct msg_cold_report_r reply = {0};
    int status = 0;
    for (size_t done = 0; status == 0 && done < count; done += reply.files_done) {
        uint32_t now =
            count - done < FILES_IN_REQUEST ? (uint32_t)(count - done) : FILES_IN_REQUEST;
        status = ask_totals(b,
                            MESSAGE(cold_examine, .files = {.count = now, .items = files + done},
                                    .index = reply.index),
                            sum, &reply, why);
    }
    bytes_clear(&t->files);
    return status;
}

static int examine_directory(struct blocking_client *b, struct tree *t, uint64_t dir,
                             struct cold_totals *sum, struct err_text *why)
{
    uint64_t cursor = 0;
    int status = 0;
    for (bool is_end = false; status == 0 && !is_end;) {
        status = blocking_readdir(b, caller_self(), dir, &cursor, note_entry, t, &is_end);
        if (status == 0 && t->files.size >= FILES_IN_REQUEST * sizeof(struct rec_inode_ref))
            status = examine_files(b, t, sum, why);
    }
    return status == -ERR_NO_ENTRY || status == -ERR_STALE_HANDLE ? 0 : status; /* removed */
}

int cold_examine_tree(struct blocking_client *b, const char *path, const struct wire_attr *attr,
                      struct cold_totals *ret)
{
    struct tree t = {0};
    struct err_text why = {""};
    unsigned closed = 0;
    int status = 0;
    *ret = (struct cold_totals){0};
    note_entry(&t, &(struct client_dirent){.attr = *attr});
    while (status == 0 && t.directories.size > 0) {
        uint64_t dir;
        t.directories.size -= sizeof dir;
        memcpy(&dir, t.directories.data + t.directories.size, sizeof dir);
        status = examine_directory(b, &t, dir, ret, &why);
        closed += status == -ERR_ACCESS;
        status = status == -ERR_ACCESS ? 0 : status;
    }
    if (status == 0)
        status = examine_files(b, &t, ret, &why);
    bytes_release(&t.directories);
    bytes_release(&t.files);
    map_release(&t.linked);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s: %s", path,
                             why.text[0] ? why.text : err_text(status));
    return closed == 0
               ? EXIT_GOOD
               : complain_text(EXIT_PARTIAL, "%s: the figures leave out %u %s that you cannot read",
                               path, closed, text_plural(closed, "directory", "directories"));
}

/* ---- ls ---- */

static void add_policy(struct text_table *table, json_t *list, const struct directory *d,
                       const struct cold_totals *t)
{
    char rule[COLD_RULE_TEXT_SIZE], replicas[TEXT_SIZE], figures[4][TEXT_SIZE];
    const struct rec_cold_rule_info *r = &d->cold;
    struct msg_cold_rule_r its = {.layout = r->layout,
                                  .compresses = r->compresses,
                                  .after_s = r->after_s,
                                  .is_forced = r->is_forced,
                                  .rate_max = r->rate_max};
    const char *disks = disk_class_name(layout_class(d->layout));
    if (list) {
        (void)json_array_append_new(
            list, json_pack("{s:o s:i s:s s:o s:o}", "path", json_of_text(d->path), "replicas",
                            layout_copies(d->layout), "disks", disks, "cold_rule",
                            r->dir ? json_string(cold_rule_text(&its, rule)) : json_null(),
                            "states", t ? cold_totals_json(t) : json_null()));
        return;
    }
    const char *cells[] = {d->path, replicas, disks, r->dir ? cold_rule_text(&its, rule) : "-",
                           "-",     "-",      "-",   "-"};
    (void)snprintf(replicas, sizeof replicas, "%u", layout_copies(d->layout));
    if (t) {
        struct rec_cold_total all = totals_sum(t, 0, COLD_STATES_END);
        cells[4] = text_bytes(all.cold_bytes, figures[0]);
        cells[5] =
            text_bytes(all.replica_bytes > all.disk_bytes ? all.replica_bytes - all.disk_bytes : 0,
                       figures[1]);
        cells[6] = text_bytes(t->by_state[COLD_DUE].bytes, figures[2]);
        cells[7] = text_bytes(totals_sum(t, COLD_DUE + 1, COLD_STATES_END).bytes, figures[3]);
    }
    text_table_row(table, cells);
}

static int list_policies(struct blocking_client *b, struct directories *all, json_t *list,
                         struct err_text *why)
{
    char age[TEXT_SIZE];
    struct text_table table;
    struct msg_cold_report_r reply = {.age_ms = UINT64_MAX};
    size_t count;
    int status = 0;
    directories_get(all, ROOT_INODE)->is_named = true;
    struct directory **chosen = directories_with_settings(all, &count);
    text_table_init(&table, 8);
    text_table_row(&table, (const char *const[]){"PATH", "REPLICAS", "CLASS", "COLD-RULE", "COLD",
                                                 "SAVED", "DUE", "BLOCKED"});
    for (size_t i = 0; status == 0 && i < count; i++) {
        const struct directory *d = chosen[i];
        struct cold_totals t = {0};
        if (d->cold.dir != 0)
            status = ask_totals(b, MESSAGE(cold_report, .dir = d->inode), &t, &reply, why);
        if (status == 0 && (d->cold.dir != 0 || directories_has_own_layout(all, d)))
            add_policy(&table, list, d, d->cold.dir != 0 && reply.age_ms != UINT64_MAX ? &t : NULL);
    }
    if (status == 0 && !list)
        text_table_print(&table);
    if (status == 0 && !list && reply.age_ms != UINT64_MAX)
        text_print_line(
            stdout,
            "The figures are %s old. For current ones, with reasons: cairn storage get -r PATH",
            text_duration(reply.age_ms, age));
    text_table_release(&table);
    free(chosen);
    return status;
}

static int run_storage_ls(const struct arguments *a)
{
    struct blocking_client *b;
    struct directories all = {0};
    struct err_text why = {""};
    char cluster[CLUSTER_TEXT_MAX];
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &b);
    if (code != EXIT_GOOD)
        return code;
    json_t *list = a->is_json ? json_array() : NULL;
    int status = directories_fetch(b, &all, &why);
    if (status == 0)
        status = list_policies(b, &all, list, &why);
    if (status == 0 && list)
        json_print_line(json_incref(list));
    json_decref(list);
    directories_release(&all);
    (void)blocking_stop(b);
    return status == 0 ? EXIT_GOOD : complain_text((enum exit_code)exit_of(status), "%s", why.text);
}

const struct command command_storage_ls = {
    .name = "ls",
    .run = run_storage_ls,
    .usage = "[-o json]",
    .summary = "list the directories that have a storage policy of their own",
    .examples = "sudo cairn storage ls\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};
