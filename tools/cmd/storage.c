/* cairn storage set and warm: the replicas and the class of disks of directories and files, and the
 * return from an erasure code to replicas. A job of the leader changes existing files, and
 * continues without this process. `cairn replicas set` is a short form; without a key it works
 * through the mount. storage_cold.c handles the options for erasure coding. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "admin/requests/path.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/storage.h"
#include "admin/report/job_text.h"
#include "admin/report/job_wait.h"

enum { MOMENT_MS = 3000 }; /* the wait without --wait; enough for small files */

/* ---- without a key, through a mount ---- */

uint8_t storage_layout_in_mount(const char *path)
{
    char copies[4], disks[16] = "";
    uint8_t disk_class = CLASS_DEFAULT;
    if (getxattr(path, "user.cairn.replicas", copies, sizeof copies) != 1)
        return 0;
    if (getxattr(path, "user.cairn.disks", disks, sizeof disks - 1) > 0)
        (void)disk_class_parse(disks, &disk_class);
    return layout_of(disk_class, (unsigned)(copies[0] - '0'));
}

bool storage_lacks_key(const char *path)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct client_cluster named;
    return cluster_of_path(path, cluster) == 0 &&
           client_cluster_parse(cluster, &named, &(struct err_text){""}) != 0;
}

/* ---- set ---- */

/* Prints the old and the new setting, and notes that the command has changed something. */
static void tell_change(const char *path, const struct wire_attr *before,
                        struct layout_request request)
{
    const char *copies = "", *disks = "";
    command_note_change();
    if (request.copies)
        copies = fmt("replicas %u -> %u%s", layout_copies(before->layout), request.copies,
                     request.disks ? ", " : "");
    if (request.disks)
        disks = fmt("disks %s -> %s", disk_class_name(layout_class(before->layout)),
                    disk_class_name(request.disks - 1u));
    text_print_line(stdout, "%s: %s%s%s", path, copies, disks,
                    S_ISDIR(before->mode) ? " for new files" : "");
}

int storage_start_job(struct blocking_client *b, const char *path, const struct wire_attr *attr,
                      struct msg_job_start start, uint32_t *ret_job)
{
    char user[40];
    struct bytes *out = scratch_bytes();
    struct msg_job_start_r reply;
    struct err_text why = {""};
    size_t size = strlen(path), cut = size > JOB_WAIT_PATH_MAX ? size - JOB_WAIT_PATH_MAX : 0;
    admin_user(user, sizeof user);
    start.kind = JOB_COPIES;
    start.by = slice_str(user);
    start.inode = attr->inode;
    start.uid = caller_self()->uid;
    start.path = slice_str(path + cut);
    int status = admin_ask(b, MESSAGE_OF(job_start, &start), MSG_job_start_r, out, &why);
    if (status == 0)
        status = decode_job_start_r(bytes_slice(out), &reply);
    if (status == -ERR_LIMIT)
        return complain_text(EXIT_REFUSED, "%s: too many jobs%s are running\n  try: cairn job ls",
                             path, caller_self()->uid ? " of yours, or of all users," : "");
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s: %s", path, why.text);
    command_note_change();
    *ret_job = reply.job;
    return EXIT_GOOD;
}

int storage_await_job(struct blocking_client *b, const struct storage_change *c, const char *path,
                      uint32_t job, enum job_goal goal)
{
    struct job_wait wait = {.client = b,
                            .job = job,
                            .kind = JOB_COPIES,
                            .path = path,
                            .request = c->request,
                            .goal = (uint8_t)goal,
                            .patience_ms = c->is_waiting ? 0 : MOMENT_MS};
    (void)fflush(stdout);
    return job_wait(&wait);
}

struct msg_cold_rule_r storage_fetch_rule(struct blocking_client *b, uint64_t inode)
{
    struct msg_cold_rule_r rule = {0};
    struct err_text why = {""};
    (void)ASK(b, &rule, &why, cold_rule, .inode = inode);
    return rule;
}

/* A job gives each file new chunks, and whatever shares the old ones keeps them. */
static void warn_of_sharing(struct blocking_client *b, const char *path,
                            const struct wire_attr *attr, struct layout_request request)
{
    const char *setting = request.disks ? "disks" : "replicas";
    struct bytes *body = scratch_bytes(), *reply = scratch_bytes();
    struct msg_meta_usage_r r;
    encode_meta_usage(body, &(struct msg_meta_usage){.with_sharing = 1});
    int status =
        blocking_trash(b, caller_self(), attr->inode, MSG_meta_usage, bytes_slice(body), reply);
    if (status != 0 || decode_meta_usage_r(bytes_slice(reply), &r) != 0)
        return;
    if (r.snapshots > 0)
        text_print_line(stderr,
                        "cairn: %s: %u %s the old %s. They are no %s than before, and "
                        "hold their space beside the new copies until they are removed",
                        path, r.snapshots,
                        text_plural(r.snapshots, "snapshot keeps", "snapshots keep"), setting,
                        request.disks ? "safer or faster" : "safer");
    else if (r.has_clones)
        text_print_line(stderr,
                        "cairn: %s: %s copies of its own, and no longer shares space; the other "
                        "clones keep the old %s",
                        path, S_ISDIR(attr->mode) ? "each clone in it gets" : "this clone gets",
                        setting);
}

/* Bytes of files with this layout that still fit; UINT64_MAX if the leader has no such figure.
 * Returns 0 or an error. */
static int fetch_free_space(struct blocking_client *b, uint8_t layout, uint64_t *ret_bytes)
{
    struct msg_meta_statfs_r r = {};
    struct err_text why = {""};
    size_t index = layout_index(layout);
    int status = ASK(b, &r, &why, meta_statfs, .inode = 0);
    if (status != 0)
        return status;
    *ret_bytes = UINT64_MAX;
    if (index < r.rooms.size / sizeof(uint64_t))
        *ret_bytes = load_u64(r.rooms.data + index * sizeof(uint64_t));
    return *ret_bytes == ROOM_UNKNOWN ? -ERR_UNAVAILABLE : 0;
}

/* Within a class, the old copies of each file make room for the next. All files are taken to have
 * the layout of the path. */
static void warn_of_capacity(struct blocking_client *b, const char *path,
                             const struct wire_attr *attr, struct layout_request request)
{
    struct client_usage usage;
    uint8_t layout = layout_request_apply(request, attr->layout);
    bool keeps_class = layout_class(layout) == layout_class(attr->layout);
    unsigned copies = layout_copies(layout), freed = keeps_class ? layout_copies(attr->layout) : 0;
    uint64_t bytes_free = 0;
    if (copies <= freed || blocking_usage(b, caller_self(), attr->inode, &usage) != 0 ||
        fetch_free_space(b, layout, &bytes_free) != 0 || bytes_free == UINT64_MAX)
        return;
    uint64_t fits = bytes_free / (copies - freed) * copies;
    if (usage.bytes > fits)
        text_print_line(stderr,
                        "cairn: %s has %s, and there is enough capacity to give %s to about %s. "
                        "The job may fill the %s, and then waits for a new disk",
                        path, fmt_bytes(usage.bytes), layout_text(layout).text, fmt_bytes(fits),
                        request.disks ? "class" : "cluster");
}

static int set_layout_by_job(struct blocking_client *b, const struct storage_change *c,
                             const char *path, const struct wire_attr *attr)
{
    struct msg_job_start start = {.copies = c->request.copies,
                                  .disks = c->request.disks,
                                  .recursive = c->is_recursive,
                                  .rate_max = c->rate};
    uint32_t job = 0;
    if (storage_fetch_rule(b, attr->inode).layout != 0)
        text_print_line(stderr,
                        "cairn: %s: cold files keep their erasure code and their disks; to move "
                        "them, use --cold-disks",
                        path);
    int code = storage_start_job(b, path, attr, start, &job);
    if (code != EXIT_GOOD)
        return code;
    warn_of_capacity(b, path, attr, c->request);
    if (S_ISDIR(attr->mode))
        tell_change(path, attr, c->request);
    return storage_await_job(b, c, path, job, GOAL_LAYOUT);
}

/* A file that has data or is being written needs a job, and so does -r. All else changes at
 * once. */
static int set_layout(struct blocking_client *b, const struct storage_change *c, const char *path,
                      const struct wire_attr *attr)
{
    struct err_text why = {""};
    if (S_ISDIR(attr->mode) && c->is_recursive)
        return set_layout_by_job(b, c, path, attr);
    int status = blocking_set_copies(b, caller_self(), attr->inode, c->request, &why);
    if (status == -ERR_NOT_EMPTY_STATE || status == -ERR_FILE_OPEN)
        return set_layout_by_job(b, c, path, attr);
    if (status != 0 && why.text[0])
        return complain_text((enum exit_code)exit_of(status), "%s: %s", path, why.text);
    if (status != 0)
        return complain(status, "%s", path);
    tell_change(path, attr, c->request);
    return EXIT_GOOD;
}

static int resolve(struct blocking_client *b, const char *path, struct wire_attr *ret_attr)
{
    int status = blocking_resolve(b, caller_self(), path, ret_attr);
    if (status != 0)
        return complain(status, "%s", path);
    return inode_is_snapped(ret_attr->inode) ? place_refuse_snapped(path) : EXIT_GOOD;
}

static const char *fewer_replicas_text(const char *path, uint64_t bytes, unsigned copies)
{
    const char *risk = "The failure of one disk would then lose data.";
    if (copies > 1)
        risk = fmt("The failure of %u disks could then lose data.", copies);
    return fmt("%s: up to %s would lose replicas, and keep only %u. %s", path, fmt_bytes(bytes),
               copies, risk);
}

/* Files below a directory may have more replicas than the directory. That shows in the space that
 * they take, so no scan is needed. Each file may be rounded up to a whole block. Sparse files can
 * hide it, so a change to a single replica always counts. */
static bool has_more_replicas(const struct wire_attr *attr, const struct client_usage *usage,
                              unsigned copies)
{
    return layout_copies(attr->layout) > copies ||
           (S_ISDIR(attr->mode) && copies == 1 && usage->bytes > 0) ||
           (usage->has_stored &&
            usage->stored_bytes / copies > usage->bytes + usage->files * BLOCK_SIZE);
}

/* True if the cluster has data with more replicas than this. A tenant is not told. */
static bool has_higher_table(struct blocking_client *b, unsigned copies)
{
    struct bytes out = {0};
    struct msg_status_r s;
    struct rec_table_tolerance t;
    bool has = false;
    if (status_fetch(b, &out, &s, &(struct err_text){""}) == 0)
        while (rec_table_tolerance_next(&s.tolerances.raw, &t))
            has |= !layout_is_cold(t.layout) && layout_copies(t.layout) > copies;
    bytes_release(&out);
    return has;
}

/* In a mixed tree, files with fewer replicas hide those with more in the sum. A tree is taken for
 * mixed if its files have more than one replica on average, but fewer than `copies`. */
static bool may_hide_replicas(struct blocking_client *b, const struct wire_attr *attr,
                              const struct client_usage *usage, unsigned copies)
{
    uint64_t rounded = usage->bytes + usage->files * BLOCK_SIZE;
    return S_ISDIR(attr->mode) && usage->has_stored && usage->stored_bytes > rounded &&
           usage->stored_bytes / copies < usage->bytes && has_higher_table(b, copies);
}

/* Adds to c->harm what the change would do to the data that is at this path now. */
static int note_harm(struct blocking_client *b, struct storage_change *c, const char *path,
                     const struct wire_attr *attr)
{
    struct client_usage usage = {.bytes = attr->size};
    unsigned copies = c->request.copies;
    bool changes_replicas = copies != 0 && (c->is_recursive || !S_ISDIR(attr->mode));
    /* Whoever writes "6m" probably means months. */
    bool cools_in_minutes = c->cold.after_s >= 60 && c->cold.after_s < 3600;
    if (!changes_replicas && !cools_in_minutes)
        return EXIT_GOOD;
    int status = S_ISDIR(attr->mode) ? blocking_usage(b, caller_self(), attr->inode, &usage) : 0;
    if (status != 0)
        return c->consent == CONSENT_GIVEN ? EXIT_GOOD : complain(status, "%s", path);
    if (usage.bytes == 0)
        return EXIT_GOOD;

    if (changes_replicas &&
        (has_more_replicas(attr, &usage, copies) || may_hide_replicas(b, attr, &usage, copies)))
        c->harm = harm_join(c->harm, fewer_replicas_text(path, usage.bytes, copies));
    if (cools_in_minutes)
        c->harm =
            harm_join(c->harm, fmt("%s: up to %s would lose their replicas and be "
                                   "erasure-coded after only %s; m means minutes, not months.",
                                   path, fmt_bytes(usage.bytes),
                                   fmt_duration(c->cold.after_s * UINT64_C(1000))));
    return EXIT_GOOD;
}

static enum verdict set_confirm(void *arg)
{
    const struct storage_change *c = arg;
    return confirm_verdict(c->consent, c->harm);
}

static int set_check(void *arg, struct blocking_client *b, const char *path)
{
    struct storage_change *c = arg;
    struct wire_attr attr;
    int code = resolve(b, path, &attr);
    if (code == EXIT_GOOD && c->cold.is_given)
        code = cold_check_rule(b, c, path, &attr);
    if (code != EXIT_GOOD)
        return code;
    bool changes_files = S_ISDIR(attr.mode) ? c->is_recursive : attr.size > 0;
    if (changes_files && (c->request.copies || c->request.disks))
        warn_of_sharing(b, path, &attr, c->request);
    return note_harm(b, c, path, &attr);
}

static int set_each(void *arg, struct blocking_client *b, const char *path)
{
    const struct storage_change *c = arg;
    struct wire_attr attr;
    int code = resolve(b, path, &attr);
    if (code == EXIT_GOOD && (c->request.copies || c->request.disks))
        code = set_layout(b, c, path, &attr);
    return code == EXIT_GOOD && c->cold.is_given ? cold_set(b, c, path, &attr) : code;
}

/* The owner needs no key for this. */
static int set_in_mount(const char *path, struct layout_request request)
{
    struct stat st;
    char copies = (char)('0' + request.copies);
    uint8_t before = storage_layout_in_mount(path);
    if (stat(path, &st) != 0)
        return complain(err_from_errno(errno), "%s", path);
    if (before == 0)
        return complain_text(EXIT_USAGE, "%s is not in a Cairn mount, or you cannot read it", path);
    if (setxattr(path, "user.cairn.replicas", &copies, 1, 0) != 0)
        return complain(err_from_errno(errno), "%s", path);
    tell_change(path, &(struct wire_attr){.mode = st.st_mode, .layout = before}, request);
    return EXIT_GOOD;
}

static const char *harm_in_mount(const char *path, unsigned copies)
{
    struct stat st;
    uint8_t layout = storage_layout_in_mount(path);
    bool has_data = stat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > 0;
    if (!has_data || layout == 0 || layout_copies(layout) <= copies)
        return NULL;
    return fewer_replicas_text(path, (uint64_t)st.st_size, copies);
}

static int set_without_key(const struct arguments *a, unsigned first,
                           const struct storage_change *c)
{
    int code = EXIT_GOOD;
    if (c->is_recursive || c->rate != 0)
        die(EXIT_NOT_ALLOWED,
            "-r and --bwlimit need this host's key, so run the command with sudo\n"
            "  without sudo: find DIRECTORY -type d,f -exec cairn replicas set %u {} +",
            c->request.copies);
    const char *harm = NULL;
    for (unsigned i = first; i < a->word_count; i++)
        harm = harm_join(harm, harm_in_mount(a->words[i], c->request.copies));
    confirm_harm(c->consent, harm);
    for (unsigned i = first; i < a->word_count; i++) {
        int path_code = set_in_mount(a->words[i], c->request);
        if (path_code != EXIT_GOOD)
            code = path_code;
    }
    return code;
}

static void parse_job_options(const struct arguments *a, struct storage_change *c)
{
    struct err_text why = {""};
    const char *rate = option_text(a, "bwlimit");
    c->is_waiting = option_given(a, "wait");
    c->names_rate = rate != NULL;
    if (rate && rate_parse(rate, &c->rate, &why) != 0)
        die(EXIT_USAGE, "--bwlimit: %s", why.text);
}

/* 0 for NULL. */
static uint8_t parse_replicas(const char *text)
{
    if (!text)
        return 0;
    if (text[0] < '1' || text[0] > '0' + COPIES_MAX || text[1] != '\0')
        die(EXIT_USAGE, "%s is not a valid number of replicas; give 1 to %d", text, COPIES_MAX);
    return (uint8_t)(text[0] - '0');
}

uint8_t storage_parse_disks(const char *text)
{
    uint8_t disk_class = CLASS_DEFAULT;
    if (!text)
        return 0;
    if (!disk_class_parse(text, &disk_class))
        die(EXIT_USAGE, "%s is not a disk class; the classes are " DISK_CLASS_NAMES, text);
    return (uint8_t)(1 + disk_class);
}

static void require_root(void)
{
    if (caller_self()->uid != 0)
        die(EXIT_NOT_ALLOWED,
            "only root can choose disk classes and erasure codes; run the command with sudo");
}

/* `replicas` and `disks` may be NULL. The paths begin at the word `first`. */
static int set_paths(const struct arguments *a, const char *replicas, const char *disks,
                     struct cold_request cold, unsigned first)
{
    if (!replicas && !disks && (cold.is_forced || option_given(a, "bwlimit")))
        cold.is_given = true; /* these then change the rule */
    struct storage_change c = {
        .is_recursive = option_given(a, "recursive"), .cold = cold, .consent = consent_of(a)};
    if (!replicas && !disks && !cold.is_given)
        die(EXIT_USAGE, "nothing to set: give --replicas, --disks or --cold");
    if (cold.is_given && (replicas || disks) && c.is_recursive)
        die(EXIT_USAGE, "with -r, first change the replicas or disks, and then set --cold");
    c.request.copies = parse_replicas(replicas);
    c.request.disks = storage_parse_disks(disks);
    bool needs_root = disks || cold.is_given;
    if (needs_root)
        require_root();
    parse_job_options(a, &c);
    if (!needs_root && storage_lacks_key(a->words[first]))
        return set_without_key(a, first, &c);
    return places_change(a, first, set_check, set_confirm, set_each, &c);
}

#define SET_OPTIONS                                                                   \
    OPTION_CLUSTER,                                                                   \
        {"recursive", 'r', OPTION_SWITCH, NULL,                                       \
         "also change the existing contents of the directory"},                       \
        {"bwlimit", 0, OPTION_VALUE, "RATE", "limit in bytes per second, e.g. 150M"}, \
    {                                                                                 \
        "wait", 0, OPTION_SWITCH, NULL, "show progress until the job is done"         \
    }

static int run_storage_set(const struct arguments *a)
{
    const char *disks = option_text(a, option_given(a, "class") ? "class" : "disks");
    if (option_given(a, "class") && option_given(a, "disks"))
        die(EXIT_USAGE, "--class and --disks mean the same; give only one");
    return set_paths(a, option_text(a, "replicas"), disks, cold_request_parse(a), 0);
}

const struct command command_storage_set = {
    .name = "set",
    .run = run_storage_set,
    .usage = "PATH... [--replicas N] [--disks CLASS] [--cold K+M] [-r] [--bwlimit RATE] [--wait]",
    .summary = "set the replicas, disk class or erasure coding of a file or directory",
    .harm = "lower the redundancy of existing files",
    .examples = "sudo cairn storage set /mnt/cairn/db --disks ssd -r --wait\n"
                "cairn storage set /mnt/cairn/db --replicas 3 -r\n"
                "sudo cairn storage set /mnt/cairn/archive --cold 4+2 --after 7d --compress\n",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {{"replicas", 0, OPTION_VALUE, "N", "the number of replicas, 1 to 5"},
                {"disks", 0, OPTION_VALUE, "CLASS", "the class of disks: " DISK_CLASS_NAMES},
                {"class", 0, OPTION_VALUE, "CLASS", "the same as --disks"},
                {"cold", 0, OPTION_VALUE, "K+M",
                 "erasure-code cold files with this code; or off, or inherit"},
                {"cold-disks", 0, OPTION_VALUE, "CLASS",
                 "disk class for cold files (default: that of the directory)"},
                {"after", 0, OPTION_VALUE, "TIME",
                 "a file is cold when its mtime is this old (default 30d)"},
                {"compress", 0, OPTION_SWITCH, NULL, "also compress cold files"},
                {"no-compress", 0, OPTION_SWITCH, NULL, "store cold files uncompressed"},
                {"force", 0, OPTION_SWITCH, NULL,
                 "apply the rule even if it lowers durability or capacity"},
                SET_OPTIONS,
                OPTIONS_HARM},
};

static int run_replicas_set(const struct arguments *a)
{
    return set_paths(a, a->words[0], NULL, (struct cold_request){0}, 1);
}

const struct command command_replicas_set = {
    .name = "set",
    .run = run_replicas_set,
    .usage = "N PATH... [-r] [--bwlimit RATE] [--wait]",
    .summary = "short for: cairn storage set PATH... --replicas N",
    .harm = "lower the redundancy of existing files",
    .examples = "cairn replicas set 3 /mnt/cairn/db -r --wait\n"
                "cairn replicas set 1 cairn:/scratch\n",
    .words_min = 2,
    .words_max = UINT_MAX,
    .options = {SET_OPTIONS, OPTIONS_HARM},
};

/* ---- warm ---- */

/* All files are taken to have the layout of the path, and to be cold. */
int storage_check_warming(struct blocking_client *b, const char *path, const struct wire_attr *attr)
{
    struct bytes out = {0};
    struct err_text why = {""};
    struct client_usage usage = {0};
    struct msg_status_r s;
    uint64_t bytes_free = 0, cold = 0;
    int status = status_fetch(b, &out, &s, &why);
    bytes_release(&out); /* it is large, and there may be many paths */
    if (status == 0 && s.cold_bytes > 0)
        status = blocking_usage(b, caller_self(), attr->inode, &usage);
    if (status == 0)
        cold = usage.bytes < s.cold_bytes ? usage.bytes : s.cold_bytes;
    if (cold > 0)
        status = fetch_free_space(b, attr->layout, &bytes_free);
    if (status != 0)
        return complain(status, "%s: cannot check the free space", path);
    if (cold <= bytes_free)
        return EXIT_GOOD;
    return complain_text(EXIT_REFUSED,
                         "%s: up to %s are erasure-coded, but there is free space "
                         "for only %s with %s\n  to begin anyway, add --force",
                         path, fmt_bytes(cold), fmt_bytes(bytes_free),
                         layout_text(attr->layout).text);
}

/* Of a directory, it compares only the rule's code with the directory's replicas. */
static int check_durability(struct blocking_client *b, const char *path,
                            const struct wire_attr *attr)
{
    struct client_places places;
    int status = storage_fetch_places(b, attr, &places);
    if (status != 0)
        return complain(status, "%s", path);
    uint8_t cold_layout = places.cold_count > 0 ? places.cold_layout : 0;
    if (S_ISDIR(attr->mode))
        cold_layout = storage_fetch_rule(b, attr->inode).layout;
    return cold_layout != 0 ? cold_check_replicas(b, path, cold_layout, attr->layout) : EXIT_GOOD;
}

static int warm_check(void *arg, struct blocking_client *b, const char *path)
{
    const struct storage_change *c = arg;
    struct wire_attr attr;
    int code = resolve(b, path, &attr);
    if (code != EXIT_GOOD || c->cold.is_forced)
        return code;
    code = check_durability(b, path, &attr);
    return code == EXIT_GOOD ? storage_check_warming(b, path, &attr) : code;
}

/* Sets the rule "none", and leaves the files to the reconciler. */
static int warm_by_rule(struct blocking_client *b, const struct storage_change *c, const char *path,
                        const struct wire_attr *attr)
{
    int code = cold_set(b, c, path, attr);
    if (code == EXIT_GOOD && !storage_fetch_rule(b, attr->inode).warms)
        return complain_text(EXIT_PARTIAL, "%s: to convert its files now, add --force", path);
    return code;
}

static int warm_by_job(struct blocking_client *b, const struct storage_change *c, const char *path,
                       const struct wire_attr *attr)
{
    struct msg_job_start start = {
        .goal = GOAL_WARM, .recursive = 1, .force = 1, .rate_max = c->rate};
    uint32_t job = 0;
    int code = c->cold.is_forced ? EXIT_GOOD : storage_check_warming(b, path, attr);
    if (code == EXIT_GOOD)
        code = storage_start_job(b, path, attr, start, &job);
    if (code != EXIT_GOOD)
        return code;
    if (S_ISDIR(attr->mode))
        text_print_line(stdout,
                        "%s: cold rule none; subdirectories with a rule of their own keep it, and "
                        "stay erasure-coded",
                        path);
    else if (storage_fetch_rule(b, attr->inode).layout != 0)
        text_print_line(
            stderr, "cairn: %s: the cold rule of its directory will erasure-code it again", path);
    return storage_await_job(b, c, path, job, GOAL_WARM);
}

/* The job that warms converts all files. So without --force a directory is left to the reconciler,
 * which skips each file that would become less durable. */
static int warm_each(void *arg, struct blocking_client *b, const char *path)
{
    const struct storage_change *c = arg;
    struct wire_attr attr;
    int code = resolve(b, path, &attr);
    if (code != EXIT_GOOD)
        return code;
    if (S_ISDIR(attr.mode) && !c->cold.is_forced)
        return warm_by_rule(b, c, path, &attr);
    return warm_by_job(b, c, path, &attr);
}

static int run_storage_warm(const struct arguments *a)
{
    struct storage_change c = {.cold = {.is_given = true,
                                        .names_code = CODE_NAMED,
                                        .is_forced = option_given(a, "force")}};
    require_root();
    parse_job_options(a, &c);
    return places_change(a, 0, warm_check, NULL, warm_each, &c);
}

const struct command command_storage_warm = {
    .name = "warm",
    .run = run_storage_warm,
    .usage = "PATH... [--force] [--bwlimit RATE] [--wait]",
    .summary = "convert erasure-coded files back to replicas, and remove the cold rule",
    .examples = "sudo cairn storage warm /mnt/cairn/archive/film --wait\n",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                {"force", 0, OPTION_SWITCH, NULL,
                 "convert even if replicas are less durable, or may not fit"},
                {"bwlimit", 0, OPTION_VALUE, "RATE", "limit in bytes per second, e.g. 150M"},
                {"wait", 0, OPTION_SWITCH, NULL, "show progress until the job is done"}},
};
