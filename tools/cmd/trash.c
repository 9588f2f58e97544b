/* cairn trash: list, restore and purge removed files; turn the trash off and on for a directory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/conf.h"
#include "tools/cli/confirm.h"
#include "admin/text/text.h"
#include "tools/cmd/commands.h"
#include "tools/trash/restore.h"
#include "tools/trash/show.h"

#include "common/base/banned.h"

enum { REFUSALS_SHOWN = 20, PURGE_AT_ONCE = 256 };

#define SINCE_OPTION                                                                      \
    {                                                                                     \
        "since", 's', OPTION_VALUE, "TIME", "only what was removed in this time, e.g. 1h" \
    }
#define ID_OPTION                                                                             \
    {                                                                                         \
        "id", 0, OPTION_VALUE, "ID", "only this removal or file, by its ID in cairn trash ls" \
    }

/* ---- what all of them do first ---- */

struct run {
    const struct arguments *a;
    const char *word;
    struct blocking_client *client; /* NULL for a path in a mount */
    struct trash_top top;
    struct trash_listing listing;
    struct trash_undo undo;
    unsigned refusals;
    size_t dirs_back;
    bool has_vanished; /* a name may have left the trash since it was listed */
    bool was_off;      /* in a directory that has come back */
};
typedef int run_fn(struct run *r); /* returns an exit code */

static bool is_remote(const char *word)
{
    return strncmp(word, "cairn:", 6) == 0;
}

static int with_client(const struct arguments *a, run_fn *then)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct run r = {.a = a, .word = a->word_count ? a->words[0] : "."};
    if (!r.word[0]) /* an unset variable must not purge the working directory */
        return complain_text(EXIT_USAGE, "the path is empty; write . for the working directory");
    int code = is_remote(r.word) ? cluster_of(a, cluster) : EXIT_GOOD;
    (void)caller_self(); /* before there are threads */
    if (code == EXIT_GOOD && is_remote(r.word))
        code = connect_to(cluster, &r.client);
    if (code == EXIT_GOOD)
        code = then(&r);
    if (r.client)
        (void)blocking_stop(r.client);
    return code;
}

static int parse_filter(const struct arguments *a, struct trash_filter *ret)
{
    const char *since = option_text(a, "since"), *id = option_text(a, "id");
    struct err_text why = {""};
    struct timespec now;
    uint64_t age_ms = UINT64_MAX;
    *ret = (struct trash_filter){.since_ns = INT64_MIN};
    if (since && conf_parse_time(since, &age_ms, &why) != 0)
        return complain_text(EXIT_USAGE, "--since: %s", why.text);
    if (id && (*id == 'r' || *id == 'u'))
        ret->removal = id;
    else if (id && (conf_parse_number(id, &ret->row, &why) != 0 || ret->row == 0))
        return complain_text(EXIT_USAGE, "--id: %s is not an ID from cairn trash ls", id);
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (age_ms / 1000 < (uint64_t)now.tv_sec)
        ret->since_ns = now.tv_sec * 1000000000 + now.tv_nsec - (int64_t)age_ms * 1000000;
    return EXIT_GOOD;
}

/* A directory on the way may have been removed, and made again. The old one's entries show only
 * from above. */
static int look_wider(struct run *r, const struct trash_filter *filter)
{
    struct trash_top top;
    struct trash_listing wider = {0};
    if (trash_top_above(r->client, r->word, &top) != EXIT_GOOD)
        return -ERR_STALE_HANDLE;
    int status = trash_top_widen(&top) ? trash_listing_fetch(&wider, &top, filter) : 0;
    bool has_more = wider.chosen_count > r->listing.chosen_count;
    wider.is_off = r->listing.is_off;
    trash_listing_release(has_more ? &r->listing : &wider);
    trash_top_close(has_more ? &r->top : &top);
    if (has_more) {
        r->top = top;
        r->listing = wider;
        r->listing.top = &r->top;
    }
    return status;
}

static int with_listing(struct run *r, run_fn *then)
{
    struct trash_filter filter;
    int code = parse_filter(r->a, &filter);
    if (code == EXIT_GOOD)
        code = trash_top_above(r->client, r->word, &r->top);
    if (code != EXIT_GOOD)
        return code;
    if (r->a->command == &command_trash_restore) { /* --since must not cut through a removal */
        r->undo.since_ns = filter.since_ns;
        filter.since_ns = INT64_MIN;
    }
    int status = trash_listing_fetch(&r->listing, &r->top, &filter);
    if (status == 0)
        status = look_wider(r, &filter);
    trash_removals_sum(&r->listing);
    code = status ? complain(status, "%s", r->word) : then(r);
    trash_listing_release(&r->listing);
    trash_top_close(&r->top);
    return code;
}

static const char *names_text(size_t count, char ret_text[2 * TEXT_SIZE])
{
    char number[TEXT_SIZE];
    (void)snprintf(ret_text, 2 * TEXT_SIZE, "%s %s", text_count(count, number),
                   text_plural(count, "entry", "entries"));
    return ret_text;
}

/* ---- ls ---- */

static int list(struct run *r)
{
    if (r->a->is_json)
        trash_show_json(&r->listing);
    else if (option_given(r->a, "names") || option_given(r->a, "id"))
        trash_show_names(&r->listing);
    else
        trash_show_removals(&r->listing);
    (void)fflush(stdout);
    if (!r->a->is_json && r->listing.is_off)
        (void)fprintf(stderr, "the trash is off at %s\n", r->word);
    return EXIT_GOOD;
}

static int list_word(struct run *r)
{
    return with_listing(r, list);
}

static int run_trash_ls(const struct arguments *a)
{
    return with_client(a, list_word);
}

const struct command command_trash_ls = {
    .name = "ls",
    .run = run_trash_ls,
    .usage = "[PATH] [--names] [--since TIME] [--id ID] [-o json]",
    .summary = "list removals at or below a path, oldest first",
    .examples = "cairn trash ls /mnt/cairn/proj --since 1h\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                SINCE_OPTION,
                ID_OPTION,
                {"names", 0, OPTION_SWITCH, NULL, "list each file instead of each removal"}},
};

/* ---- restore ---- */

static const char *refusal_text(int status)
{
    switch (-status) {
    case ERR_EXISTS:
        return "the name is already in use; move the existing file away, or use --to DIR";
    case ERR_NO_ENTRY:
        return "it is no longer in the trash, or another user has removed its directory; try --to "
               "DIR";
    case ERR_ACCESS:
        return "permission denied; use --to with a directory that you own";
    case ERR_PERMISSION:
        return "the file has another hard link, or has changed since it was removed; ask its owner "
               "to restore it";
    case ERR_CROSS_DEVICE:
        return "it would cross an export boundary, or its hard links would cross a quota boundary";
    case ERR_QUOTA:
        return "it would exceed the quota, or a program is still writing to it; free some space, "
               "stop that program, or use --to DIR";
    case ERR_NO_DATA:
        return "lost: it was purged early, because free space ran low";
    case ERR_NAME_TOO_LONG:
        return "the tree would be too deep; use --to DIR";
    default:
        return err_text(status);
    }
}

static void on_name(void *arg, const struct trash_item *item, int status)
{
    struct run *r = arg;
    struct bytes path = {0};
    r->dirs_back += status == 0 && S_ISDIR(item->entry.mode);
    r->has_vanished |= status == -ERR_NO_ENTRY;
    if (status == 0 && (item->entry.flags & TRASH_WAS_OFF)) {
        r->was_off = true;
        text_print_line(stderr, "%s: incomplete, because the trash is off there",
                        trash_word(&r->listing, item, &path));
    }
    if (status != 0 && r->refusals++ < REFUSALS_SHOWN)
        text_print_line(stderr, "%s: %s", trash_word(&r->listing, item, &path),
                        refusal_text(status));
    else if (status == 0 && (option_given(r->a, "dry-run") || r->listing.chosen_count == 1))
        text_print_line(stdout, "%s%s", trash_word(&r->listing, item, &path),
                        S_ISDIR(item->entry.mode) ? "/" : "");
    bytes_release(&path);
}

static void tell_result(const struct run *r, const struct trash_restore *job)
{
    char count[TEXT_SIZE], by[REMOVER_TEXT_SIZE];
    const struct trash_undo *u = &r->undo;
    size_t files = job->restored - r->dirs_back;
    (void)printf("%s %s %s", job->is_dry ? "would restore" : "restored", text_count(files, count),
                 text_plural(files, "file", "files"));
    if (r->dirs_back > 0)
        (void)printf(" and %s %s", text_count(r->dirs_back, count),
                     text_plural(r->dirs_back, "directory", "directories"));
    if (u->count == 1)
        text_print_line(stdout, ", removed %s", trash_remover_text(u->newest, by));
    else
        (void)printf(" from %s removals\n", text_count(u->count, count));
    if (u->others > 0)
        (void)printf("%s other %s in the trash there; see cairn trash ls, and use --id or --all\n",
                     text_count(u->others, count),
                     text_plural(u->others, "removal remains", "removals remain"));
    if (job->older > 0)
        (void)printf("older versions that remain in the trash: %s; see cairn trash ls --names, and "
                     "use --id\n",
                     text_count(job->older, count));
    (void)fflush(stdout);
}

static int warn_of_journal(struct run *r)
{
    struct bytes path = {0};
    text_print_line(stderr, "%s: not restored", trash_word(&r->listing, r->undo.journal, &path));
    bytes_release(&path);
    return complain_text(EXIT_PARTIAL, "files named *-journal stay in the trash, because restoring "
                                       "them could undo SQLite's last commit\n"
                                       "  if a database was removed during a transaction, restore "
                                       "its journal by its path before you open the database");
}

/* T14: a user who is told nothing takes the tree for whole. */
static int tell_missing(struct run *r, const struct trash_restore *job)
{
    char names[2 * TEXT_SIZE], id[REMOVAL_ID_SIZE];
    int code = r->was_off ? EXIT_PARTIAL : EXIT_GOOD;
    if (r->undo.journal)
        code = warn_of_journal(r);
    if (r->undo.may_hide)
        code =
            complain_text(EXIT_PARTIAL, "you can see only your own files of this removal; the user "
                                        "who removed them, or root, can restore the others");
    if (job->in_older_dirs > 0 && r->undo.count > 1)
        code = complain_text(EXIT_PARTIAL,
                             "not restored from earlier directories with the same names: %s; run "
                             "the command again to restore them",
                             names_text(job->in_older_dirs, names));
    if (job->evicted > 0)
        code =
            complain_text(EXIT_PARTIAL,
                          "the restore is incomplete; purged early because free space ran low: %s\n"
                          "  to list them: cairn trash ls --names",
                          names_text(job->evicted, names));
    if (r->undo.gone > 0)
        code = complain_text(
            EXIT_PARTIAL,
            "the restore is incomplete; already expired or purged from this removal: %s",
            names_text(r->undo.gone, names));
    if (job->left > 0 && r->has_vanished)
        code = complain_text(
            EXIT_PARTIAL,
            "not restored by this command: %s; another command may have restored or purged them\n"
            "  to see what is left: cairn trash ls",
            names_text(job->left, names));
    else if (job->left > 0)
        code = complain_text(
            EXIT_PARTIAL,
            "not restored, and still in the trash: %s\n  to continue with this removal: --id %s",
            names_text(job->left, names), trash_removal_id(r->undo.newest, id));
    return code;
}

static int restore_through(struct run *r, const struct trash_top *through,
                           const struct trash_top *to)
{
    struct trash_restore job = {.through = through,
                                .to = to,
                                .is_dry = option_given(r->a, "dry-run"),
                                .tell = on_name,
                                .arg = r};
    int status = job.is_dry ? 0 : trash_top_allow_changes(through);
    if (status != 0)
        return complain(status, "%s", r->word);
    status = trash_restore(&r->listing, &job);
    if (!job.is_dry && job.restored > 0)
        command_note_change();
    tell_result(r, &job);
    int code = tell_missing(r, &job);
    return status ? complain(status, "%s", r->word) : code;
}

static int choose_removals(struct run *r)
{
    r->undo.takes_all = option_given(r->a, "all");
    r->undo.is_named = option_given(r->a, "id");
    r->undo.goes_elsewhere = option_given(r->a, "to");
    trash_removals_choose(&r->listing, &r->undo);
    if (r->undo.newest)
        return EXIT_GOOD;
    if (r->undo.others > 0)
        return complain_text(
            EXIT_NOT_FOUND,
            "%s: nothing to undo; the trash has only %sreplaced files or journals there\n"
            "  see cairn trash ls; restore replaced files with --to DIR, and the others with --id",
            r->word, option_given(r->a, "since") ? "older removals, " : "");
    return complain_text(EXIT_NOT_FOUND,
                         "%s: the trash contains none of your files from this path%s", r->word,
                         r->listing.is_off ? ", and the trash is off" : "");
}

static int restore(struct run *r)
{
    const char *word = option_text(r->a, "to");
    struct trash_top to, both;
    int code = choose_removals(r);
    if (code != EXIT_GOOD)
        return code;
    if (!word)
        return restore_through(r, &r->top, NULL);
    if (is_remote(word) != is_remote(r->word))
        return complain_text(EXIT_USAGE,
                             "specify both paths as cairn:/PATH, or both inside the same mount");
    code = trash_top_at(r->client, word, &to);
    if (code != EXIT_GOOD)
        return code;
    code = trash_top_of_both(&r->top, &to, &both);
    if (code == EXIT_GOOD) {
        code = restore_through(r, &both, &to);
        trash_top_close(&both);
    }
    trash_top_close(&to);
    return code;
}

static int restore_word(struct run *r)
{
    return with_listing(r, restore);
}

static int run_trash_restore(const struct arguments *a)
{
    return with_client(a, restore_word);
}

const struct command command_trash_restore = {
    .name = "restore",
    .run = run_trash_restore,
    .usage = "PATH [--all] [--since TIME] [--id ID] [--to DIR] [--dry-run]",
    .summary = "undo the newest removal at or below a path; never replaces a file",
    .examples =
        "cairn trash restore /mnt/cairn/proj\n"
        "cairn trash restore /mnt/cairn/proj --all --since 10m     # after a loop of rm\n"
        "cairn trash restore proj/report.txt --to /mnt/cairn/old   # what a save replaced\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                SINCE_OPTION,
                ID_OPTION,
                {"to", 0, OPTION_VALUE, "DIR",
                 "restore into this directory, with paths relative to PATH"},
                {"all", 0, OPTION_SWITCH, NULL,
                 "undo all removals, using the newest version of each file"},
                {"dry-run", 'n', OPTION_SWITCH, NULL, "only list what would be restored"}},
};

/* ---- purge ---- */

/* Oldest first, so that a directory is empty when its turn comes. */
static int purge_chosen(struct run *r, size_t *purged)
{
    const struct trash_listing *l = &r->listing;
    struct rec_trash_ref rows[PURGE_AT_ONCE];
    struct bytes out = {0};
    uint32_t count = 0;
    int status = trash_top_allow_changes(&r->top);
    for (size_t next = 0; status == 0 && (next < l->count || count > 0);) {
        struct msg_trash_purge_r reply = {.taken = 0};
        for (; next < l->count && count < PURGE_AT_ONCE; next++)
            if (l->items[next].is_chosen)
                rows[count++] = (struct rec_trash_ref){.row = l->items[next].entry.row};
        status = trash_ask(
            &r->top,
            MESSAGE(trash_purge, .top = r->top.inode, .rows = {.count = count, .items = rows}),
            &out);
        if (status == 0 && (decode_trash_purge_r(bytes_slice(&out), &reply) != 0 ||
                            reply.taken > count || (reply.taken == 0 && count > 0)))
            status = -ERR_PROTOCOL;
        if (status != 0)
            break;
        *purged += reply.purged;
        count -= reply.taken;
        memmove(rows, rows + reply.taken, count * sizeof *rows);
    }
    bytes_release(&out);
    return status;
}

/* Counts the chosen entries that are still in the trash. Others may have expired meanwhile. */
static int count_left(struct run *r, size_t *ret_left)
{
    struct trash_listing now = {0};
    struct map chosen;
    map_init(&chosen, random_u64());
    for (size_t i = 0; i < r->listing.count; i++)
        if (r->listing.items[i].is_chosen)
            (void)map_put(&chosen, r->listing.items[i].entry.row, r);
    int status = trash_listing_fetch(&now, &r->top, &(struct trash_filter){.since_ns = INT64_MIN});
    *ret_left = 0;
    for (size_t i = 0; i < now.count; i++)
        *ret_left += map_get(&chosen, now.items[i].entry.row) != NULL;
    trash_listing_release(&now);
    map_release(&chosen);
    return status;
}

static int purge(struct run *r)
{
    char names[2 * TEXT_SIZE], question[4 * TEXT_SIZE];
    size_t chosen = r->listing.chosen_count, purged = 0, left = 0;
    (void)snprintf(question, sizeof question, "Purge %s permanently?", names_text(chosen, names));
    int code = chosen ? confirm_or_refuse(option_given(r->a, "yes"), question) : EXIT_GOOD;
    if (code != EXIT_GOOD)
        return code;
    int status = chosen ? purge_chosen(r, &purged) : 0;
    (void)printf("purged %s\n", names_text(purged, names));
    (void)fflush(stdout);
    if (purged > 0)
        command_note_change();
    if (status == 0 && purged < chosen)
        status = count_left(r, &left);
    if (status == 0 && left > 0)
        return complain_text(EXIT_PARTIAL,
                             "not purged: %s; a directory stays while it contains files that are "
                             "not yours, or that you did not select",
                             names_text(left, names));
    return status ? complain(status, "%s", r->word) : EXIT_GOOD;
}

static int purge_word(struct run *r)
{
    return with_listing(r, purge);
}

static int run_trash_purge(const struct arguments *a)
{
    return with_client(a, purge_word);
}

const struct command command_trash_purge = {
    .name = "purge",
    .run = run_trash_purge,
    .usage = "PATH [--since TIME] [--id ID] [--yes]",
    .summary = "permanently delete what was removed at or below a path",
    .examples = "cairn trash purge /mnt/cairn/proj\n"
                "sudo cairn trash purge cairn:/ --yes\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                SINCE_OPTION,
                ID_OPTION,
                {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};

/* ---- off, on ---- */

static int set(struct run *r)
{
    struct bytes out = {0};
    bool is_on = r->a->command == &command_trash_on;
    int code = trash_top_at(r->client, r->word, &r->top);
    if (code != EXIT_GOOD)
        return code;
    int status = trash_top_allow_changes(&r->top);
    if (status == 0)
        status = trash_ask(
            &r->top,
            MESSAGE(trash_set, .top = r->top.inode, .setting = is_on ? TRASH_ON : TRASH_OFF), &out);
    bytes_release(&out);
    trash_top_close(&r->top);
    if (status == -ERR_PERMISSION)
        return complain_text(EXIT_NOT_ALLOWED,
                             "%s: only the directory's owner or root can change its trash setting",
                             r->word);
    if (status != 0)
        return complain(status, "%s", r->word);
    text_print_line(stdout, "%s: files that are removed there %s", r->word,
                    is_on ? "go to the trash" : "are deleted immediately");
    return EXIT_GOOD;
}

static int run_trash_set(const struct arguments *a)
{
    return with_client(a, set);
}

const struct command command_trash_off = {
    .name = "off",
    .run = run_trash_set,
    .usage = "DIR",
    .summary = "disable the trash for a directory tree",
    .examples = "cairn trash off /mnt/cairn/proj/build\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER},
};

const struct command command_trash_on = {
    .name = "on",
    .run = run_trash_set,
    .usage = "DIR",
    .summary = "enable the trash for a directory tree, even if it is off for a parent",
    .examples = "cairn trash on /mnt/cairn/scratch/results\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER},
};
