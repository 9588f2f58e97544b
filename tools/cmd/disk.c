/* cairn disk add, replace: a new disk for this machine's chunkserver. They keep no state: each
 * run sees in the configuration and in the cluster what is left to do. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/report/take_out.h"
#include "common/base/level.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/host/host_disks.h"
#include "tools/host/host_enter.h"
#include "tools/host/host_place.h"

#include "common/base/banned.h"

struct change {
    struct host host;
    struct key key;
    struct host_disks disks;
    struct blocking_client *client;
    const struct msg_status_r *status;
    char path[HOST_PATH_MAX]; /* of the new target */
    uint32_t target;          /* the new one, once it is served */
    struct target_set old;    /* empty for `add` */
    bool is_old_up;
    unsigned highest_forgotten; /* number of a disk of this server; 0 = none */
    struct class_choice choice;
};

/* As die_if_error, for a step after whose failure something must be undone. Returns the exit
 * code. */
static int complain_if_error(int status, const struct err_text *why)
{
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why->text) : EXIT_GOOD;
}

/* Reads this machine's configuration, and asks the leader for its view. */
static void read_state(struct change *c)
{
    struct err_text why = {""};
    struct msg_forgotten_disks_r forgotten = {0};
    int status = host_find(NULL, NULL, &c->host, &why);
    if (status != -ERR_CONFIG) /* the chunkserver has its address already */
        die_if_error(status, &why);
    die_if_error(host_disks_read(&c->disks, &why), &why);
    die_if_error(host_key(&c->key, &why), &why);
    memcpy(c->host.name, c->disks.server, sizeof c->host.name);
    c->client = open_admin(CLIENT_DIR_DEFAULT);
    c->status = status_or_die(c->client);
    status =
        ASK(c->client, &forgotten, &why, forgotten_disks, .server = slice_str(c->disks.server));
    if (status != 0)
        die_of(status, "cannot get the numbers of forgotten disks (%s)", why.text);
    c->highest_forgotten = forgotten.highest;
}

/* The best enum target_state of the targets with this name; 0 = there is none. */
static unsigned state_of(const struct change *c, const char *name)
{
    struct rec_target_status t;
    unsigned state = 0;
    for (struct slice at = c->status->targets.raw; rec_target_status_next(&at, &t);)
        if (slice_equal(t.name, slice_str(name)) && state != TARGET_UP && t.state != TARGET_OUT)
            state = t.state;
    return state;
}

/* ---- checks ---- */

static bool is_on(const char *path, dev_t device)
{
    struct stat st;
    return stat(path, &st) == 0 && st.st_dev == device;
}

/* Checks the new disk's mount point, and sets c->path. */
static void check_place(struct change *c, const char *word)
{
    struct host_place place;
    exit_if_failed(host_place_check(&c->host, word, &place));
    exit_if_failed(host_place_check_cluster(place.path, &c->key.cluster));
    memcpy(c->path, place.path, sizeof c->path);
    for (const struct host_disk *d = c->disks.items; d < c->disks.items + c->disks.count; d++)
        if (strcmp(d->path, c->path) != 0 && state_of(c, d->name) == TARGET_UP &&
            is_on(d->path, place.device))
            exit_if_failed(host_place_refuse_shared(word, fmt("%s (%s)", d->name, d->path)));
}

/* The path may be that of a disk that the cluster knows. */
static void check_known_path(const struct change *c, const char *word)
{
    const struct host_disk *line = host_disks_find(&c->disks, c->path);
    unsigned state = line ? state_of(c, line->name) : 0;
    if (state == 0)
        return;
    bool is_old = strcmp(line->name, c->old.text) == 0, is_empty = host_place_is_blank(c->path);
    if (is_empty && state == TARGET_UP)
        die(EXIT_REFUSED,
            "refused: the chunkserver still has the old disk of %s open\n"
            "  restart cairn-chunkserver; then: sudo cairn disk replace %s %s",
            line->name, line->name, word);
    if (is_old && state == TARGET_UP)
        die(EXIT_REFUSED,
            "refused: %s is still in use at %s\n"
            "  mount the new disk at another directory, and specify that directory",
            line->name, word);
    if (is_old && !is_empty)
        die(EXIT_REFUSED,
            "refused: the old disk is still mounted at %s\n  mount an empty disk there", word);
    if (!is_old && (is_empty || state == TARGET_FAILED))
        die(EXIT_REFUSED,
            "refused: %s is the mount point of disk %s\n"
            "  if you have mounted a new disk there: sudo cairn disk replace %s %s",
            word, line->name, line->name, word);
}

/* Finds the disk to replace, and checks that it may go. Without --class, the new disk inherits its
 * class. */
static void check_old(struct change *c, const char *name)
{
    struct err_text why = {""};
    uint64_t last = 0;
    size_t size = strlen(c->disks.server);
    int status = targets_choose(c->status, &name, 1, true, &c->old, &why);
    const struct host_disk *line = host_disks_find(&c->disks, name);
    if (line && strcmp(line->name, name) != 0)
        die(EXIT_USAGE, "%s is a path; specify the old disk by its name, %s", name, line->name);
    if (status == -ERR_NO_ENTRY && line) { /* only its line is left */
        (void)snprintf(c->old.text, sizeof c->old.text, "%s", name);
        if (c->status->classes.count > 0 && !c->choice.is_named)
            die(EXIT_REFUSED,
                "refused: %s has already been removed, so its disk class is unknown\n"
                "  add --class with " DISK_CLASS_NAMES,
                name);
        return;
    }
    if (status != 0)
        die(EXIT_NOT_FOUND,
            "there is no disk named '%s'; it may have been replaced already\n"
            "  try: sudo cairn disk ls",
            name);
    if (strncmp(name, c->disks.server, size) != 0 || (name[size] != '\0' && name[size] != '.'))
        die(EXIT_REFUSED,
            "refused: this machine is %s\n  run the command on the server that has the disk %s",
            c->disks.server, name);
    c->is_old_up = state_of(c, name) == TARGET_UP;
    struct rec_target_status old;
    if (!c->choice.is_named && c->old.count > 0 &&
        target_find(c->status, c->old.refs[0].target, &old))
        c->choice = (struct class_choice){.is_named = true, .disk_class = old.disk_class};
    die_if_error(admin_last_copies(c->client, &c->old, &last, &why), &why);
    if (last > 0)
        die(EXIT_REFUSED,
            "refused: %s has the only good copy of %s %s; do not wipe that disk\n"
            "  mount it again, and restart cairn-chunkserver\n"
            "  or, if it is permanently lost: sudo cairn disk forget %s --data-loss",
            name, fmt_count(last), text_plural(last, "shard", "shards"), name);
}

/* ---- steps ---- */

static bool is_taken(const struct change *c, const char *name)
{
    struct rec_target_status t;
    for (struct slice at = c->status->targets.raw; rec_target_status_next(&at, &t);)
        if (slice_equal(t.name, slice_str(name)))
            return true;
    return host_disks_find(&c->disks, name) != NULL;
}

/* One above the highest, so that an old command or log line does not mean the new disk. The number
 * decides the port, so gaps are filled only at the end of the range that the guide tells to open.
 */
static unsigned free_number(const struct change *c)
{
    enum { USUAL_MAX = 199 };
    char name[TARGET_NAME_MAX];
    unsigned highest = is_taken(c, c->disks.server), lowest_free = 0;
    for (unsigned number = highest + 1; number <= USUAL_MAX || lowest_free == 0; number++) {
        (void)snprintf(name, sizeof name, "%s.%u", c->disks.server, number);
        if (is_taken(c, name))
            highest = number;
        else if (lowest_free == 0)
            lowest_free = number;
    }
    highest = c->highest_forgotten > highest ? c->highest_forgotten : highest;
    return highest < USUAL_MAX ? highest + 1 : lowest_free;
}

/* Removes a disk, by its name or path, from the chunkserver's configuration. Returns an exit
 * code. */
static int drop_line(struct change *c, const char *word)
{
    struct err_text why = {""};
    int status = host_disks_read(&c->disks, &why);
    if (status != 0 || !host_disks_find(&c->disks, word))
        return complain_if_error(status, &why);
    if (c->disks.count == 1) /* a configuration needs a disk */
        return complain_if_error(host_stop(&c->host, DEV_CHUNK, &why), &why);
    host_disks_drop(&c->disks, word);
    status = host_disks_write(&c->disks, &why);
    return complain_if_error(status ? status : host_reload_chunk(&c->host, &why), &why);
}

/* The disk must not get data that clients cannot read. The removal frees its number, so the next
 * run takes the port that the operator has opened. The leader refuses it if the disk has copies. */
static void withdraw(struct change *c)
{
    struct target_set set = {.count = 1, .refs = {{.target = c->target}}};
    if (c->target != 0)
        (void)targets_remove(c->client, &set, false, &(struct err_text){""});
    (void)drop_line(c, c->path);
}

/* Only for a directory that is blank. */
static void clear_failed_init(const char *path)
{
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (dir < 0)
        return;
    (void)unlinkat(dir, "intents", 0);
    (void)unlinkat(dir, "label.new", 0);
    (void)close(dir);
}

/* Adds the new disk to the configuration, unless an earlier run has, and waits until it serves. */
static void serve_new(struct change *c)
{
    struct err_text why = {""};
    const struct host_disk *line = host_disks_find(&c->disks, c->path);
    bool is_new = !line || !state_of(c, line->name) || strcmp(line->name, c->old.text) == 0;
    int status = 0;
    if (is_new) {
        unsigned number = free_number(c);
        host_disks_drop(&c->disks, c->path);
        if (!c->is_old_up)
            host_disks_drop(&c->disks, c->old.text); /* a reload would touch the dead disk */
        die_if_error(host_disks_add(&c->disks, number, c->path, &why), &why);
        die_if_error(host_disks_write(&c->disks, &why), &why);
        line = &c->disks.items[c->disks.count - 1];
    }
    bool is_empty = host_place_is_blank(c->path);
    if (is_empty) {
        clear_failed_init(c->path);
        status = host_init_disk(line->number, c->choice.disk_class, &why);
    }
    if (status == 0) {
        enter_say("disk", "%s%s", c->path, is_empty ? "" : "   keeps its existing data");
        host_disk_invite(c->path, true);
        status = host_reload_chunk(&c->host, &why);
    }
    int code = status ? complain_if_error(status, &why)
                      : enter_disk(c->client, &c->host, &c->key, line->name, &c->target);
    host_disk_invite(c->path, false);
    if (code != EXIT_GOOD && is_new)
        withdraw(c);
    else if (is_new)
        command_note_change();
    exit_if_failed(code);
}

/* A disk that was a target before has kept its class. */
static void check_class(struct change *c)
{
    struct msg_status_r now;
    struct rec_target_status t;
    if (c->choice.is_named &&
        status_fetch(c->client, scratch_bytes(), &now, &(struct err_text){""}) == 0 &&
        target_find(&now, c->target, &t))
        exit_if_failed(class_check_served(c->choice, &t));
}

static void remove_old(struct change *c)
{
    struct job_wait wait = {
        .client = c->client, .status = c->status, .set = &c->old, .words = {.is_exact = true}};
    for (unsigned i = 0; i < c->old.count; i++)
        if (c->old.refs[i].target == c->target)
            die(EXIT_PARTIAL, "nothing was replaced: %s is the old disk, which is back in service",
                c->path);
    exit_if_failed(take_out_begin(&wait));
    exit_if_failed(job_wait(&wait));
    exit_if_failed(take_out_end(c->client, &c->old));
}

/* Releases the lock of host_disks_lock. If the command dies, its exit does so. */
static void unlock(int lock)
{
    if (lock >= 0)
        (void)close(lock);
}

static void finish_replacement(struct change *c)
{
    if (c->old.count > 0)
        remove_old(c);
    int lock = host_disks_lock();
    exit_if_failed(drop_line(c, c->old.text));
    unlock(lock);
    bool must_keep = take_out_must_keep(status_or_die(c->client));
    enter_say("removed", "%s%s", c->old.text,
              must_keep ? "" : "   the old disk holds no needed data");
    if (must_keep)
        take_out_say_keep("the old disk");
}

static void say_what_follows(const struct change *c, bool is_replacement)
{
    const char *name = disk_class_name(c->choice.disk_class);
    if (!is_replacement && c->choice.disk_class != CLASS_DEFAULT)
        (void)printf(
            "The new disk stores only directories of the disk class %s, and stays empty until you "
            "assign one.\n"
            "To move a directory to this class: sudo cairn storage set DIRECTORY --disks %s -r\n",
            name, name);
    else
        (void)printf("Data is rebalanced onto the new disk in the background. To watch: sudo cairn "
                     "disk ls -w\n");
}

/* Adds the disk that is mounted at `word`. Unless `old` is NULL, it replaces that disk. */
static int change_disk(const struct arguments *a, const char *old, const char *word)
{
    struct change *c = scratch(sizeof *c);
    exit_if_failed(class_choose(a, &c->choice));
    int lock = host_disks_lock();
    read_state(c);
    if (old)
        check_old(c, old);
    check_place(c, word);
    check_known_path(c, word);
    if (host_place_is_blank(c->path)) {
        exit_if_failed(class_check_new(c->choice, &word, 1, c->status));
        class_say_new(c->choice, word);
    }

    serve_new(c);
    check_class(c);
    unlock(lock); /* the drain of the old disk may take hours */
    if (old)
        finish_replacement(c);
    say_what_follows(c, old != NULL);
    return EXIT_GOOD;
}

static int run_target_add(const struct arguments *a)
{
    return change_disk(a, NULL, a->words[0]);
}

const struct command command_target_add = {
    .name = "add",
    .run = run_target_add,
    .usage = "DIRECTORY [--class CLASS]",
    .summary = "add the disk mounted at DIRECTORY to this server, and rebalance",
    .examples = "sudo cairn disk add /mnt/d4\nsudo cairn disk add /mnt/nvme1 --class ssd\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLASS},
};

static int run_target_replace(const struct arguments *a)
{
    return change_disk(a, a->words[0], a->words[1]);
}

const struct command command_target_replace = {
    .name = "replace",
    .run = run_target_replace,
    .usage = "NAME DIRECTORY [--class CLASS]",
    .summary = "replace a failed or working disk of this server with a new one",
    .examples = "sudo cairn disk replace n3.2 /mnt/d2\n",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLASS},
};
