/* cairn trash: list, restore and purge removed files; turn the trash off and on for a directory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/conf.h"
#include "tools/cli/confirm.h"
#include "tools/cli/ask.h"
#include "tools/cli/places.h"
#include "tools/cmd/commands.h"
#include "admin/report/owners.h"
#include "tools/trash/limits.h"
#include "tools/trash/restore.h"
#include "tools/trash/show.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

enum { REFUSALS_SHOWN = 20, PURGE_AT_ONCE = 256 };

#define SINCE_OPTION                                                                          \
    {                                                                                         \
        "since", 's', OPTION_VALUE, "TIME", "only removals since then: 1h, 14:00, 2027-01-05" \
    }
#define ID_OPTION                                                                             \
    {                                                                                         \
        "id", 0, OPTION_VALUE, "ID", "only this removal or file, by its ID in cairn trash ls" \
    }

/* ---- what all of them do first ---- */

/* The state of one command. It is scratch memory, because its parts point to each other. */
struct run {
    const struct arguments *a;
    const char *word;               /* the path, as the user has written it */
    struct blocking_client *client; /* NULL for a path in a mount */
    struct trash_top top;
    struct trash_listing listing;
    /* Only a restore uses the rest. */
    struct trash_undo undo;
    const struct trash_restore *job;
    struct limits limits; /* fetched at the first refusal by a quota */
    bool has_limits;
    unsigned refusals;
    size_t dirs_restored;
    bool has_vanished; /* a name may have left the trash since it was listed */
    bool was_off;      /* in a directory that has come back */
};

static bool is_remote(const char *word)
{
    return strncmp(word, "cairn:", 6) == 0;
}

/* Dies if the word is in a mount of another cluster than --cluster names. */
static void check_cluster(struct run *r)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct place *place;
    struct arguments only_word = *r->a;
    only_word.words = &r->word;
    only_word.word_count = 1;
    exit_if_failed(places_parse(&only_word, 0, &place, cluster));
    free(place);
}

/* Connects, unless the path is in a mount. */
static struct run *run_begin(const struct arguments *a)
{
    struct run *r = scratch(sizeof *r);
    r->a = a;
    r->word = a->word_count ? a->words[0] : ".";
    (void)caller_self(); /* before there are threads */
    if (is_remote(r->word))
        r->client = open_session(command_cluster(a));
    else if (option_given(a, "cluster"))
        check_cluster(r);
    return r;
}

static void close_top(void *top)
{
    trash_top_close(top);
}

/* Opens the directory that a word names, until the command ends. */
static const struct trash_top *open_directory(const struct run *r, const char *word)
{
    struct trash_top *top = scratch(sizeof *top);
    exit_if_failed(trash_top_at(r->client, word, top));
    scratch_defer(close_top, top);
    return top;
}

static void die_if_failed(const struct run *r, int status)
{
    if (status != 0)
        die_of(status, "%s", r->word);
}

static struct trash_filter parse_filter(const struct arguments *a)
{
    const char *since = option_text(a, "since"), *id = option_text(a, "id");
    struct trash_filter filter = {.since_ns = INT64_MIN};
    struct err_text why = {""};
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    int64_t now_ns = now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
    if (since && date_parse(since, now_ns, &filter.since_ns, &why) != 0)
        die(EXIT_USAGE, "--since: %s", why.text);
    if (id && (*id == 'r' || *id == 'u'))
        filter.removal = id;
    else if (id && (conf_parse_number(id, &filter.row, &why) != 0 || filter.row == 0))
        die(EXIT_USAGE, "--id: %s is not an ID from cairn trash ls", id);
    return filter;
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

static void release_listing(void *listing)
{
    trash_listing_release(listing);
}

/* Fills in r->top and r->listing. */
static void fetch_listing(struct run *r, struct trash_filter filter)
{
    exit_if_failed(trash_top_above(r->client, r->word, &r->top));
    scratch_defer(close_top, &r->top);
    scratch_defer(release_listing, &r->listing);
    die_if_failed(r, trash_listing_fetch(&r->listing, &r->top, &filter));
    die_if_failed(r, look_wider(r, &filter));
    trash_removals_sum(&r->listing);
}

static const char *entries_text(size_t count)
{
    return fmt("%s %s", fmt_count(count), text_plural(count, "entry", "entries"));
}

/* ---- ls ---- */

static int run_trash_ls(const struct arguments *a)
{
    struct run *r = run_begin(a);
    fetch_listing(r, parse_filter(a));
    if (a->is_json)
        trash_show_json(&r->listing);
    else if (option_given(a, "names") || option_given(a, "id"))
        trash_show_names(&r->listing);
    else
        trash_show_removals(&r->listing);
    (void)fflush(stdout);
    if (!a->is_json && r->listing.is_off)
        (void)fprintf(stderr, "the trash is off at %s\n", r->word);
    return EXIT_GOOD;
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
    case ERR_NO_DATA:
        return "lost: it was purged early, because free space ran low";
    case ERR_NAME_TOO_LONG:
        return "the tree would be too deep; use --to DIR";
    default:
        return err_text(status);
    }
}

static void release_limits(void *limits)
{
    limits_release(limits);
}

/* The absolute path of the directory that was to take the item, or all of the restore. */
static const char *destination_of(struct run *r, const struct trash_item *item)
{
    if (r->job->to)
        return r->job->to->path;
    const char *below = trash_listing_path(&r->listing, item);
    const char *top = strcmp(r->top.path, "/") == 0 ? "" : r->top.path;
    return fmt("%s%.*s", top, (int)(strrchr(below, '/') - below), below);
}

static const char *owner_name_of(enum owner_kind kind, uint32_t id)
{
    char name[OWNER_NAME_SIZE];
    const struct owner_names of_this_host = {.count = 0}; /* the user may have no key */
    (void)owner_name(&of_this_host, owner_of(0, kind, id), name);
    return fmt("%s %s", kind == OWNER_USER ? "user" : "group", name);
}

/* Names the quota that has refused the item. The leader tells only the caller's own limits, so
 * that of another owner remains a guess. */
static const char *quota_refusal_text(struct run *r, const struct trash_item *item)
{
    struct rec_quota_info q;
    struct rec_owner_info o;
    if (!r->has_limits) {
        scratch_defer(release_limits, &r->limits);
        (void)limits_fetch(r->job->through, &r->limits);
        r->has_limits = true;
    }
    if (limits_find_dir(&r->limits, destination_of(r, item), &item->entry, &q))
        return fmt("it would exceed the quota of %s (%s); free some space there, or use --to DIR",
                   fmt_slice(q.path),
                   limits_usage_text((struct quota_amount){q.bytes, q.files},
                                     (struct quota_amount){q.bytes_max, q.files_max}));
    if (limits_find_owner(&r->limits, &item->entry, &o))
        return fmt("it would exceed the quota of %s (%s); free some space",
                   owner_name_of(owner_kind(o.owner), owner_id(o.owner)),
                   limits_usage_text((struct quota_amount){o.bytes, o.files},
                                     (struct quota_amount){o.bytes_max, o.files_max}));
    return fmt("it would exceed the quota of its %s, its %s or a directory, or a program is still "
               "writing to it; free some space, stop that program, or use --to DIR",
               owner_name_of(OWNER_USER, item->entry.uid),
               owner_name_of(OWNER_GROUP, item->entry.gid));
}

/* Counts and reports the result for one name. There may be millions, so it uses scratch memory only
 * for the few refusals that it shows. */
static void on_name(void *arg, const struct trash_item *item, int status)
{
    struct run *r = arg;
    struct bytes path = {0};
    r->dirs_restored += status == 0 && S_ISDIR(item->entry.mode);
    r->has_vanished |= status == -ERR_NO_ENTRY;
    if (status == 0 && (item->entry.flags & TRASH_WAS_OFF)) {
        r->was_off = true;
        text_print_line(stderr, "%s: incomplete, because the trash is off there",
                        trash_word(&r->listing, item, &path));
    }
    if (status != 0 && r->refusals++ < REFUSALS_SHOWN) {
        const char *why = status == -ERR_QUOTA ? quota_refusal_text(r, item) : refusal_text(status);
        text_print_line(stderr, "%s: %s", trash_word(&r->listing, item, &path), why);
    } else if (status == 0 && (option_given(r->a, "dry-run") || r->listing.chosen_count == 1)) {
        text_print_line(stdout, "%s%s", trash_word(&r->listing, item, &path),
                        S_ISDIR(item->entry.mode) ? "/" : "");
    }
    bytes_release(&path);
}

static void tell_result(const struct run *r, const struct trash_restore *job)
{
    char by[REMOVER_TEXT_SIZE];
    const struct trash_undo *u = &r->undo;
    size_t files = job->restored - r->dirs_restored;
    (void)printf("%s %s %s", job->is_dry ? "would restore" : "restored", fmt_count(files),
                 text_plural(files, "file", "files"));
    if (r->dirs_restored > 0)
        (void)printf(" and %s %s", fmt_count(r->dirs_restored),
                     text_plural(r->dirs_restored, "directory", "directories"));
    if (u->count == 1)
        text_print_line(stdout, ", removed %s", trash_remover_text(u->newest, by));
    else
        (void)printf(" from %s removals\n", fmt_count(u->count));
    if (u->others > 0)
        (void)printf("%s other %s in the trash there; see cairn trash ls, and use --id or --all\n",
                     fmt_count(u->others),
                     text_plural(u->others, "removal remains", "removals remain"));
    if (job->older > 0)
        (void)printf("older versions that remain in the trash: %s; see cairn trash ls --names, and "
                     "use --id\n",
                     fmt_count(job->older));
    (void)fflush(stdout);
}

static int warn_of_journal(struct run *r)
{
    text_print_line(stderr, "%s: not restored",
                    trash_word(&r->listing, r->undo.journal, scratch_bytes()));
    return complain_text(EXIT_PARTIAL, "files named *-journal stay in the trash, because restoring "
                                       "them could undo SQLite's last commit\n"
                                       "  if a database was removed during a transaction, restore "
                                       "its journal by its path before you open the database");
}

/* T14: a user who is told nothing takes the tree for whole. */
static int tell_missing(struct run *r, const struct trash_restore *job)
{
    char id[REMOVAL_ID_SIZE];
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
                             entries_text(job->in_older_dirs));
    if (job->evicted > 0)
        code =
            complain_text(EXIT_PARTIAL,
                          "the restore is incomplete; purged early because free space ran low: %s\n"
                          "  to list them: cairn trash ls --names",
                          entries_text(job->evicted));
    if (r->undo.gone > 0)
        code = complain_text(
            EXIT_PARTIAL,
            "the restore is incomplete; already expired or purged from this removal: %s",
            entries_text(r->undo.gone));
    if (job->left > 0 && r->has_vanished)
        code = complain_text(
            EXIT_PARTIAL,
            "not restored by this command: %s; another command may have restored or purged them\n"
            "  to see what is left: cairn trash ls",
            entries_text(job->left));
    else if (job->left > 0)
        code = complain_text(
            EXIT_PARTIAL,
            "not restored, and still in the trash: %s\n  to continue with this removal: --id %s",
            entries_text(job->left), trash_removal_id(r->undo.newest, id));
    return code;
}

/* Restores into `to`, or to the old places if that is NULL. `through` contains both ends. */
static int restore_through(struct run *r, const struct trash_top *through,
                           const struct trash_top *to)
{
    struct trash_restore job = {.through = through,
                                .to = to,
                                .is_dry = option_given(r->a, "dry-run"),
                                .tell = on_name,
                                .arg = r};
    if (!job.is_dry)
        die_if_failed(r, trash_top_allow_changes(through));
    r->job = &job;
    int status = trash_restore(&r->listing, &job);
    r->job = NULL;
    if (!job.is_dry && job.restored > 0)
        command_note_change();
    tell_result(r, &job);
    int code = tell_missing(r, &job);
    die_if_failed(r, status);
    return code;
}

static void choose_removals(struct run *r)
{
    r->undo.takes_all = option_given(r->a, "all");
    r->undo.is_named = option_given(r->a, "id");
    r->undo.goes_elsewhere = option_given(r->a, "to");
    trash_removals_choose(&r->listing, &r->undo);
    if (r->undo.newest)
        return;
    if (r->undo.others > 0)
        die(EXIT_NOT_FOUND,
            "%s: nothing to undo; the trash has only %sreplaced files or journals there\n"
            "  see cairn trash ls; restore replaced files with --to DIR, and the others with --id",
            r->word, option_given(r->a, "since") ? "older removals, " : "");
    die(EXIT_NOT_FOUND, "%s: the trash contains none of your files from this path%s", r->word,
        r->listing.is_off ? ", and the trash is off" : "");
}

static int run_trash_restore(const struct arguments *a)
{
    const char *to_word = option_text(a, "to");
    struct run *r = run_begin(a);
    struct trash_filter filter = parse_filter(a);
    /* --since chooses whole removals, and must not cut through one. */
    r->undo.since_ns = filter.since_ns;
    filter.since_ns = INT64_MIN;
    fetch_listing(r, filter);
    choose_removals(r);
    if (!to_word)
        return restore_through(r, &r->top, NULL);
    if (is_remote(to_word) != is_remote(r->word))
        die(EXIT_USAGE, "specify both paths as cairn:/PATH, or both inside the same mount");
    const struct trash_top *to = open_directory(r, to_word);
    struct trash_top *both = scratch(sizeof *both);
    exit_if_failed(trash_top_of_both(&r->top, to, both));
    scratch_defer(close_top, both);
    return restore_through(r, both, to);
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

/* Oldest first, so that a directory is empty when its turn comes. The leader may take only the
 * first rows of a request. Adds to *purged, also if it fails later. */
static int purge_chosen(struct run *r, size_t *purged)
{
    const struct trash_listing *l = &r->listing;
    struct rec_trash_ref rows[PURGE_AT_ONCE];
    struct bytes *out = scratch_bytes();
    uint32_t count = 0;
    int status = trash_top_allow_changes(&r->top);
    if (status != 0)
        return status;
    for (size_t next = 0; next < l->count || count > 0;) {
        struct msg_trash_purge_r reply = {.taken = 0};
        for (; next < l->count && count < PURGE_AT_ONCE; next++)
            if (l->items[next].is_chosen)
                rows[count++] = (struct rec_trash_ref){.row = l->items[next].entry.row};
        status = trash_ask(
            &r->top,
            MESSAGE(trash_purge, .top = r->top.inode, .rows = {.count = count, .items = rows}),
            out);
        if (status != 0)
            return status;
        if (decode_trash_purge_r(bytes_slice(out), &reply) != 0 || reply.taken > count ||
            (reply.taken == 0 && count > 0))
            return -ERR_PROTOCOL;
        *purged += reply.purged;
        count -= reply.taken;
        memmove(rows, rows + reply.taken, count * sizeof *rows);
    }
    return 0;
}

/* Counts the chosen entries that are still in the trash. Others may have expired meanwhile. */
static size_t count_left(struct run *r)
{
    struct trash_listing *now = scratch(sizeof *now);
    struct trash_filter all = {.since_ns = INT64_MIN};
    struct map chosen;
    size_t left = 0;
    scratch_defer(release_listing, now);
    die_if_failed(r, trash_listing_fetch(now, &r->top, &all));
    map_init(&chosen, random_u64());
    for (size_t i = 0; i < r->listing.count; i++)
        if (r->listing.items[i].is_chosen)
            (void)map_put(&chosen, r->listing.items[i].entry.row, r);
    for (size_t i = 0; i < now->count; i++)
        left += map_get(&chosen, now->items[i].entry.row) != NULL;
    map_release(&chosen);
    return left;
}

static const char *purge_harm(const struct trash_listing *l)
{
    uint64_t bytes = 0;
    if (l->chosen_count == 0)
        return NULL;
    for (size_t i = 0; i < l->count; i++)
        if (l->items[i].is_chosen && S_ISREG(l->items[i].entry.mode))
            bytes += l->items[i].entry.size;
    return fmt("%s (%s) would be deleted permanently.", entries_text(l->chosen_count),
               fmt_bytes(bytes));
}

static int run_trash_purge(const struct arguments *a)
{
    struct run *r = run_begin(a);
    fetch_listing(r, parse_filter(a));
    size_t chosen = r->listing.chosen_count, purged = 0;
    confirm_harm(consent_of(a), purge_harm(&r->listing));
    int status = chosen > 0 ? purge_chosen(r, &purged) : 0;
    (void)printf("purged %s\n", entries_text(purged));
    (void)fflush(stdout);
    if (purged > 0)
        command_note_change();
    die_if_failed(r, status);
    size_t left = purged < chosen ? count_left(r) : 0;
    if (left > 0)
        die(EXIT_PARTIAL,
            "not purged: %s; a directory stays while it contains files that are "
            "not yours, or that you did not select",
            entries_text(left));
    return EXIT_GOOD;
}

const struct command command_trash_purge = {
    .name = "purge",
    .run = run_trash_purge,
    .usage = "PATH [--since TIME] [--id ID] [--yes]",
    .summary = "permanently delete what was removed at or below a path",
    .harm = "delete files permanently",
    .examples = "cairn trash purge /mnt/cairn/proj\n"
                "sudo cairn trash purge cairn:/ --yes\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER, SINCE_OPTION, ID_OPTION, OPTIONS_HARM},
};

/* ---- off, on ---- */

static int run_trash_set(const struct arguments *a)
{
    bool is_on = a->command == &command_trash_on;
    const struct run *r = run_begin(a);
    const struct trash_top *top = open_directory(r, r->word);
    int status = trash_top_allow_changes(top);
    if (status == 0)
        status = trash_ask(
            top, MESSAGE(trash_set, .top = top->inode, .setting = is_on ? TRASH_ON : TRASH_OFF),
            scratch_bytes());
    if (status == -ERR_PERMISSION)
        die(EXIT_NOT_ALLOWED, "%s: only the directory's owner or root can change its trash setting",
            r->word);
    die_if_failed(r, status);
    text_print_line(stdout, "%s: files that are removed there %s", r->word,
                    is_on ? "go to the trash" : "are deleted immediately");
    return EXIT_GOOD;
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
