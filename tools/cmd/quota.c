/* cairn quota set, rm, ls: limits for the bytes and files below a directory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/conf.h"
#include "common/base/escape.h"
#include "tools/cli/json.h"
#include "tools/cli/text.h"
#include "tools/cluster/admin.h"
#include "tools/cluster/path.h"
#include "tools/cmd/commands.h"
#include "tools/report/quotas.h"
#include "tools/trash/top.h"

/* ---- set, rm ---- */

static void say_use(struct blocking_client *b, const char *path, uint64_t dir)
{
    char used[TEXT_SIZE], limit[TEXT_SIZE], size[3 * TEXT_SIZE] = "", files[3 * TEXT_SIZE] = "";
    struct bytes out = {0};
    struct msg_quota_list_r page;
    struct rec_quota_info q;
    struct err_text why = {""};
    if (admin_ask(b, MESSAGE(quota_list, .after = dir - 1), MSG_quota_list_r, &out, &why) != 0 ||
        decode_quota_list_r(bytes_slice(&out), &page) != 0) {
        text_print_line(stdout, "%s: the quota was changed", path);
    } else if (!rec_quota_info_next(&page.quotas.raw, &q) || q.dir != dir) {
        text_print_line(stdout, "%s: no quota", path);
    } else {
        if (q.bytes_max)
            (void)snprintf(size, sizeof size, "%s of %s", text_bytes(q.bytes, used),
                           text_bytes(q.bytes_max, limit));
        if (q.files_max)
            (void)snprintf(files, sizeof files, "%s of %s files", text_count(q.files, used),
                           text_count(q.files_max, limit));
        text_print_line(stdout, "%s: %s%s%s", path, size, *size && *files ? ", " : "", files);
    }
    bytes_release(&out);
}

static int change_at(const char *cluster, const char *path, struct msg_quota_set set)
{
    struct blocking_client *b;
    struct err_text why = {""};
    size_t size = strlen(path);
    set.path = slice_str(path + (size > QUOTA_PATH_MAX ? size - QUOTA_PATH_MAX : 0));
    int code = place_live_dir(cluster, path, &set.dir);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &b);
    if (code != EXIT_GOOD)
        return code;
    struct bytes out = {0};
    int status = admin_ask_paused(b, MESSAGE_OF(quota_set, &set), MSG_done_r, &out, &why);
    bytes_release(&out);
    if (status == 0)
        say_use(b, path, set.dir);
    (void)blocking_stop(b);
    if (status == -ERR_LOCKED)
        return complain_text(
            EXIT_REFUSED,
            "%s: the quota was not changed; %s\n"
            "  make sure that this client is running and connected; see: cairn client ls",
            path, why.text);
    return status == 0 ? EXIT_GOOD
                       : complain_text((enum exit_code)exit_of(status), "%s: %s", path, why.text);
}

static int change(const struct arguments *a, struct msg_quota_set set)
{
    char cluster[CLUSTER_TEXT_MAX] = "";
    struct place *places;
    int code = places_parse(a, 0, &places, cluster);
    if (code != EXIT_GOOD)
        return code;
    for (unsigned i = 0; code == EXIT_GOOD && i < a->word_count; i++)
        code = places[i].is_remote
                   ? change_at(cluster, places[i].path, set)
                   : complain_text(
                         EXIT_USAGE,
                         "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount",
                         a->words[i]);
    free(places);
    return code;
}

/* "1500", "10k", "1M": powers of 1,000. */
static int parse_count(const char *text, uint64_t *ret_count, struct err_text *why)
{
    char *end;
    uint64_t count = strtoull(text, &end, 10);
    uint64_t unit = strcmp(end, "") == 0        ? 1
                    : strcasecmp(end, "k") == 0 ? 1000
                    : strcmp(end, "M") == 0     ? 1000000
                                                : 0;
    if (*text < '0' || *text > '9' || unit == 0 || count > INT64_MAX / unit)
        return err_set(ERR_CONFIG, why, "'%.40s' is not a number such as 5000, 10k or 1M", text);
    *ret_count = count * unit;
    return 0;
}

static int parse_limit(const struct arguments *a, const char *name, uint64_t *ret_limit)
{
    const char *text = option_text(a, name);
    struct err_text why = {""};
    *ret_limit = text ? 0 : QUOTA_UNCHANGED;
    if (!text || strcmp(text, "none") == 0)
        return EXIT_GOOD;
    int status = strcmp(name, "size") == 0 ? conf_parse_size(text, ret_limit, &why)
                                           : parse_count(text, ret_limit, &why);
    if (status == 0 && (*ret_limit == 0 || *ret_limit > INT64_MAX))
        status = err_set(ERR_CONFIG, &why, "the limit must be between 1 and 2^63 - 1, or none");
    return status == 0 ? EXIT_GOOD : complain_text(EXIT_USAGE, "--%s: %s", name, why.text);
}

static int run_quota_set(const struct arguments *a)
{
    struct msg_quota_set set = {.dir = 0};
    if (!option_given(a, "size") && !option_given(a, "files"))
        return complain_text(EXIT_USAGE,
                             "specify a limit with --size or --files\n"
                             "  try: cairn quota set %s --size 200G",
                             a->words[0]);
    int code = parse_limit(a, "size", &set.bytes);
    if (code == EXIT_GOOD)
        code = parse_limit(a, "files", &set.files);
    return code == EXIT_GOOD ? change(a, set) : code;
}

const struct command command_quota_set = {
    .name = "set",
    .run = run_quota_set,
    .usage = "DIRECTORY... [--size SIZE] [--files N]",
    .summary = "set the quota of a directory tree; omitted limits stay unchanged",
    .examples = "sudo cairn quota set cairn:/home/bob --size 200G --files 1M\n",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                {"size", 0, OPTION_VALUE, "SIZE", "sum of the sizes of files, e.g. 200G; or none"},
                {"files", 0, OPTION_VALUE, "N", "files and directories, e.g. 1M; or none"}},
};

static int run_quota_rm(const struct arguments *a)
{
    return change(a, (struct msg_quota_set){.bytes = 0, .files = 0});
}

const struct command command_quota_rm = {
    .name = "remove",
    .alias = "rm",
    .run = run_quota_rm,
    .usage = "DIRECTORY...",
    .summary = "remove the quota of a directory",
    .examples = "sudo cairn quota remove cairn:/home/bob\n",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER},
};

/* ---- ls ---- */

/* The path comes last, so that it is never cut. */
static void print_quota(const struct rec_quota_info *q)
{
    char bytes[TEXT_SIZE], bytes_max[TEXT_SIZE], files[TEXT_SIZE], files_max[TEXT_SIZE];
    char path[4 * QUOTA_PATH_MAX + 1];
    (void)escape_text(q->path, path, sizeof path);
    unsigned percent = quota_percent((struct quota_amount){q->bytes, q->files},
                                     (struct quota_amount){q->bytes_max, q->files_max});
    (void)printf("%10s  %10s  %11s  %11s  %3u%%  %s\n", text_bytes(q->bytes, bytes),
                 q->bytes_max ? text_bytes(q->bytes_max, bytes_max) : "-",
                 text_count(q->files, files),
                 q->files_max ? text_count(q->files_max, files_max) : "-", percent, path);
}

static int fetch_all(const struct arguments *a, struct bytes *rows)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *b;
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &b);
    if (code != EXIT_GOOD)
        return complain_text(
            (enum exit_code)code,
            "if you have no key, specify a directory in a mount: cairn quota ls DIRECTORY");
    int status = quotas_fetch(b, rows, &why);
    (void)blocking_stop(b);
    return status == 0 ? EXIT_GOOD : complain_text((enum exit_code)exit_of(status), "%s", why.text);
}

/* The way up may leave a bind mount. Then the dots stay. */
static void add_near(const struct trash_top *top, struct rec_quota_info q, struct bytes *rows)
{
    char path[PATH_MAX + QUOTA_PATH_MAX], real[PATH_MAX];
    struct stat st;
    (void)snprintf(path, sizeof path, "%s%.*s", top->path, (int)q.path.size,
                   q.path.size ? (const char *)q.path.data : "");
    q.path = slice_str(realpath(path, real) && stat(real, &st) == 0 &&
                               number_of_inode(st.st_ino) == number_of_inode(q.dir)
                           ? real
                           : path);
    put_rec_quota_info(rows, &q);
}

static int fetch_near(const struct trash_top *top, struct bytes *rows)
{
    struct bytes out = {0};
    struct msg_quota_list_r page = {.end = 0};
    struct rec_quota_info q;
    int status = 0;
    while (status == 0 && !page.end) {
        status = trash_ask(top, MESSAGE(quota_near, .top = top->inode, .after = page.last), &out);
        if (status == 0)
            status = decode_quota_list_r(bytes_slice(&out), &page);
        while (status == 0 && rec_quota_info_next(&page.quotas.raw, &q))
            add_near(top, q, rows);
    }
    bytes_release(&out);
    return status;
}

static int fetch_in_mount(const char *word, struct bytes *rows)
{
    struct trash_top top;
    int status = trash_top_in_mount(word, &top);
    if (status == -ERR_CROSS_DEVICE)
        return complain_text(EXIT_USAGE,
                             "%s is not in a mount\n  to list all quotas: cairn quota ls", word);
    if (status == 0 && inode_is_snapped(top.inode)) {
        trash_top_close(&top);
        return place_refuse_snapped(word);
    }
    if (status == 0) {
        status = fetch_near(&top, rows);
        trash_top_close(&top);
    }
    return status ? complain(status, "%s", word) : EXIT_GOOD;
}

static int run_quota_ls(const struct arguments *a)
{
    struct bytes rows = {0};
    struct rec_quota_info q;
    int code = a->word_count ? fetch_in_mount(a->words[0], &rows) : fetch_all(a, &rows);
    if (code == EXIT_GOOD && a->is_json) {
        json_print(quotas_json(bytes_slice(&rows)));
    } else if (code == EXIT_GOOD) {
        (void)printf("%10s  %10s  %11s  %11s  %4s  %s\n", "SIZE", "LIMIT", "FILES", "LIMIT", "USED",
                     "PATH");
        for (struct slice at = bytes_slice(&rows); rec_quota_info_next(&at, &q);)
            print_quota(&q);
    }
    bytes_release(&rows);
    return code;
}

const struct command command_quota_ls = {
    .name = "ls",
    .run = run_quota_ls,
    .usage = "[DIRECTORY] [-o json]",
    .summary = "list all quotas and their usage, or those that apply to a directory",
    .examples = "cairn quota ls\n"
                "cairn quota ls /mnt/cairn/home/bob   # needs no key\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};
