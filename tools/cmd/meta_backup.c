/* cairn meta backup: copies a checkpoint of the leader into a directory of this machine, verifies
 * the copy, records it for cairn health, and removes older backups. */
#include "config.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

#define FRESH_NAME ".cairn-backup.new"
#define ENDING     ".backup"

enum {
    PIECE_SIZE = 1 << 20,    /* the most that a metaserver sends at once */
    LEADER_WAIT_MS = 600000, /* it writes or checks the whole file before it replies */
    PREFIX_SIZE = 15,        /* "cairn-1a2b3c4d-" */
    DATE_SIZE = 17,          /* "20261226T031200Z-" */
    KEEP_MAX = 100000,
    DISK_WAIT_S = 10, /* for the first heartbeat that a new leader gets */
};

struct backup {
    const char *dir;
    int dir_fd;
    const struct member *leader;
    struct msg_meta_checkpoint_r checkpoint;
    char name[96]; /* cairn-CLUSTER-DATE-INDEX.backup: the names of one cluster sort by time */
};

/* Describes errno in `why`, and returns its error. */
static int dir_error(const struct backup *b, const char *what, struct err_text *why)
{
    return err_set((enum err) - err_from_errno(errno), why, "cannot %s in %.160s: %s", what, b->dir,
                   strerror(errno));
}

/* ---- the file ---- */

static int ask_checkpoint(struct backup *b, struct err_text *why)
{
    struct bytes *answer = scratch_bytes();
    int status = member_ask(b->leader->key, b->leader->address, MESSAGE(meta_checkpoint),
                            LEADER_WAIT_MS, MSG_meta_checkpoint_r, answer, why);
    return status ? status : decode_meta_checkpoint_r(bytes_slice(answer), &b->checkpoint);
}

/* The leader verifies its file before the first piece, and each piece has a CRC. */
static int download(struct backup *b, int fd, uint32_t *ret_crc, struct err_text *why)
{
    struct msg_snapshot_fetch wanted = {
        .index = b->checkpoint.index, .term = b->checkpoint.term, .length = PIECE_SIZE};
    struct bytes *piece = scratch_bytes();
    uint32_t crc = 0;
    do {
        int status = member_fetch_piece(b->leader, &wanted, LEADER_WAIT_MS, piece,
                                        &b->checkpoint.bytes, why);
        if (status != 0)
            return status;
        errno = ENOSPC; /* of a short write */
        if (write(fd, piece->data, piece->size) != (ssize_t)piece->size)
            return dir_error(b, "write", why);
        crc = checksum_crc32(crc, piece->data, piece->size);
        wanted.offset += piece->size;
    } while (wanted.offset < b->checkpoint.bytes);
    *ret_crc = crc;
    return 0;
}

/* From the disk, not from the page cache. */
static int read_back(const struct backup *b, int fd, uint32_t wanted_crc, struct err_text *why)
{
    static uint8_t piece[PIECE_SIZE];
    uint32_t crc = 0;
    off_t at = 0;
    ssize_t size;
    if (fsync(fd) != 0)
        return dir_error(b, "write", why);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    for (; (size = pread(fd, piece, sizeof piece, at)) > 0; at += size)
        crc = checksum_crc32(crc, piece, (size_t)size);
    if (size < 0)
        return dir_error(b, "read", why);
    if (crc != wanted_crc || (uint64_t)at != b->checkpoint.bytes)
        return err_set(
            ERR_CORRUPT, why,
            "verification failed: the disk of %.160s returned different data than was written",
            b->dir);
    return 0;
}

static void choose_name(struct backup *b)
{
    char cluster[UUID_TEXT_SIZE], date[DATE_SIZE] = "";
    time_t now = time(NULL);
    struct tm broken;
    uuid_format(&b->leader->key->cluster, cluster);
    if (gmtime_r(&now, &broken))
        (void)strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", &broken);
    (void)snprintf(b->name, sizeof b->name, "cairn-%.8s-%s-%llu" ENDING, cluster, date,
                   (unsigned long long)b->checkpoint.index);
}

/* The file gets its name only after it has been verified. After an error, it is removed. */
static int save(struct backup *b, struct err_text *why)
{
    uint32_t crc = 0;
    int status = ask_checkpoint(b, why);
    if (status != 0)
        return status;
    choose_name(b);
    (void)unlinkat(b->dir_fd, FRESH_NAME, 0); /* of a run that was killed */
    int fd = openat(b->dir_fd, FRESH_NAME, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return dir_error(b, "write", why);
    status = download(b, fd, &crc, why);
    if (status == 0)
        status = read_back(b, fd, crc, why);
    (void)close(fd);
    if (status == 0 &&
        (renameat(b->dir_fd, FRESH_NAME, b->dir_fd, b->name) != 0 || fsync(b->dir_fd) != 0))
        status = dir_error(b, "write", why);
    if (status != 0)
        (void)unlinkat(b->dir_fd, FRESH_NAME, 0);
    return status;
}

/* ---- older ones ---- */

/* True for another backup of this cluster that --keep may remove. A backup with a higher index
 * stays: the cluster was then founded anew by mistake, or rolled back, and that backup can fix
 * it. */
static bool is_superseded(const struct backup *b, const char *name)
{
    char *end;
    if (strncmp(name, b->name, PREFIX_SIZE) != 0 || strlen(name) <= PREFIX_SIZE + DATE_SIZE ||
        strcmp(name, b->name) == 0)
        return false;
    unsigned long long index = strtoull(name + PREFIX_SIZE + DATE_SIZE, &end, 10);
    return strcmp(end, ENDING) == 0 && index <= b->checkpoint.index;
}

static uint64_t index_in(const char *name)
{
    return strlen(name) > PREFIX_SIZE + DATE_SIZE
               ? strtoull(name + PREFIX_SIZE + DATE_SIZE, NULL, 10)
               : 0;
}

/* Not by date: a backup from a clock that was ahead would displace newer ones for ever. */
static int by_index(const struct dirent **a, const struct dirent **b)
{
    uint64_t x = index_in((*a)->d_name), y = index_in((*b)->d_name);
    return x != y ? (x > y) - (x < y) : versionsort(a, b);
}

static int remove_older(const struct backup *b, unsigned keep, struct err_text *why)
{
    struct dirent **names;
    int count = scandir(b->dir, &names, NULL, by_index), status = 0;
    unsigned kept = 1;
    if (count < 0)
        return dir_error(b, "list the backups", why);
    while (count-- > 0) {
        const char *name = names[count]->d_name;
        if (is_superseded(b, name) && ++kept > keep && unlinkat(b->dir_fd, name, 0) != 0)
            status = dir_error(b, "remove an old backup", why);
        free(names[count]);
    }
    free(names);
    return status;
}

/* While a restore is not finished, the operator may want another of the old backups. */
static void record_and_prune(const struct backup *b, const char *cluster, unsigned keep)
{
    struct blocking_client *client = open_admin(cluster);
    struct msg_status_r s;
    struct err_text why = {""};
    int status = admin_note(client, NOTE_BACKUP, b->checkpoint.index, 0, &why);
    if (status == 0)
        status = status_fetch(client, scratch_bytes(), &s, &why);
    if (status == 0 && keep > 0 && !s.holds_deletes)
        status = remove_older(b, keep, &why);
    if (status != 0)
        die(EXIT_PARTIAL, "the backup is valid, but a later step failed: %s", why.text);
}

/* ---- the command ---- */

static void die_if_no_backup(int status, const struct err_text *why)
{
    if (status != 0)
        die_saying(status, "no backup was made: %s", why->text);
}

static bool is_in_cluster(const char *dir, const struct key *key)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct members all;
    struct err_text why = {""};
    if (cluster_of_path(dir, cluster) != 0)
        return false;
    bool is_same = members_fetch(cluster, &all, &why) != 0 ||
                   memcmp(&all.key.cluster, &key->cluster, sizeof key->cluster) == 0;
    members_release(&all);
    return is_same;
}

/* Like mkdir. Root makes it as the daemon's user if that user owns the parent, because the timer
 * runs as that user, and must write there, too. That user owns the key, so it learns nothing. */
static int make_dir(const char *dir)
{
    char above[PATH_MAX];
    struct stat parent, key;
    (void)snprintf(above, sizeof above, "%s", dir);
    if (geteuid() == 0 && stat(dirname(above), &parent) == 0 && stat(KEY_FILE_DEFAULT, &key) == 0 &&
        parent.st_uid == key.st_uid)
        (void)setfsuid(key.st_uid);
    int result = mkdir(dir, 0700), error = errno;
    (void)setfsuid(geteuid());
    errno = error;
    return result;
}

static int open_dir(struct backup *b, struct err_text *why)
{
    char above[PATH_MAX];
    (void)snprintf(above, sizeof above, "%s", b->dir);
    if (is_in_cluster(access(b->dir, F_OK) == 0 ? b->dir : dirname(above), b->leader->key))
        return err_set(ERR_REFUSED, why,
                       "%.120s is in the cluster itself, and would be lost with it; specify a "
                       "directory on another disk",
                       b->dir);
    if (make_dir(b->dir) != 0 && errno != EEXIST)
        return dir_error(b, "create a directory", why);
    b->dir_fd = open(b->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    /* Two runs would write one temporary file. */
    return b->dir_fd >= 0 && flock(b->dir_fd, LOCK_EX) == 0 ? 0 : dir_error(b, "write", why);
}

/* True if the leader has heard none of the disks that have shards. Only they can show a
 * rollback. */
static bool awaits_first_disk(const struct msg_status_r *s)
{
    struct rec_target_status t;
    bool has_shards = false;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);) {
        if (t.slots > 0 && t.heard_ms != UINT32_MAX)
            return false;
        has_shards = has_shards || t.slots > 0;
    }
    return has_shards;
}

/* A backup of a rolled-back state would be the newest, and lack the newest files. */
static void check_history(const char *cluster)
{
    struct msg_status_r s;
    struct err_text why = {""};
    size_t mark = scratch_mark();
    struct blocking_client *client = open_admin(cluster);
    for (unsigned waited_s = 0;; waited_s++) {
        die_if_no_backup(status_fetch(client, scratch_bytes(), &s, &why), &why);
        if (s.is_rolled_back && s.holds_deletes)
            die(EXIT_REFUSED, "no backup was made: the metaservers were rolled back to an older "
                              "state; for advice, run: cairn health");
        if (!awaits_first_disk(&s))
            break;
        if (waited_s == DISK_WAIT_S)
            die(EXIT_REFUSED, "no backup was made: no disk has connected to the leader, so the "
                              "metadata may be outdated; start the chunkservers");
        (void)sleep(1);
    }
    scratch_release_to(mark); /* the download may take long */
}

/* If the leader fails or loses its leadership meanwhile, the backup begins again with the next. */
static int save_from_any_leader(const struct arguments *a, struct backup *b, struct err_text *why)
{
    for (unsigned tries = 1;; tries++) {
        int status = save(b, why);
        if (status == 0 || err_retry(status) != RETRY_ELSEWHERE || tries == ELECTION_TRIES)
            return status;
        (void)sleep(1);
        b->leader = command_members_with_leader(a)->leader;
        check_history(command_cluster(a));
    }
}

static int run_meta_backup(const struct arguments *a)
{
    struct err_text why = {""};
    unsigned keep = 0; /* all */
    if (option_given(a, "keep"))
        keep = option_number_or_die(a, "keep", 0, 1, KEEP_MAX);
    const char *cluster = command_cluster(a);
    const struct members *all = command_members_with_leader(a);
    if (!key_is_server(&all->key))
        die(EXIT_NOT_ALLOWED,
            "no backup was made: this host is a client; run the command on a server");
    check_history(cluster);

    struct backup b = {.dir = a->words[0], .leader = all->leader};
    die_if_no_backup(open_dir(&b, &why), &why);
    die_if_no_backup(save_from_any_leader(a, &b, &why), &why);
    (void)printf("%s/%s  %s\n", b.dir, b.name, fmt_bytes(b.checkpoint.bytes));
    record_and_prune(&b, cluster, keep);
    (void)close(b.dir_fd);
    return EXIT_GOOD;
}

const struct command command_meta_backup = {
    .name = "backup",
    .run = run_meta_backup,
    .usage = "DIRECTORY [--keep N] [--cluster X]",
    .summary = "back up the metadata to a file in a local directory",
    .examples = "sudo cairn meta backup /var/lib/cairn/backups --keep 7\n",
    .words_min = 1,
    .words_max = 1,
    .options = {{"keep", 0, OPTION_VALUE, "N",
                 "retention: then delete all but the newest N backups there"},
                OPTION_CLUSTER},
};
