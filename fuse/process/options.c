/* Parses the command line of cairn-mount, turns it into options for libfuse and into a text for
 * people, and checks a remount and the mount point. */
#include "fuse/process/options.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "common/base/bytes.h"
#include "common/base/conf.h"
#include "common/base/dir.h"
#include "common/base/memory.h"
#include "client/api/client.h"
#include "fuse/process/unmount.h"

#include "common/base/banned.h"

/* df and other programs take a mount for remote if its source has a colon, as in HOST:/PATH. */
#define ROOT_SUFFIX ":/"

enum {
    INODES_MIN = 65536,
    INODES_DEFAULT = 250000, /* the Linux tree with a build */
    INODES_MAX = 4000000,
    INODE_BYTES = 600, /* with its name, in the client's cache */
};

const char options_usage[] =
    "usage: cairn-mount CLUSTER MOUNTPOINT [-f] [-o option,...]\n"
    "       cairn-mount --replace [MOUNTPOINT]\n"
    "Mount a Cairn cluster. CLUSTER is one of:\n"
    "  a directory with the files metaservers and key, such as that of `cairn dev up`\n"
    "  the metaservers as host:port,host:port,... (default key: /etc/cairn/key)\n\n"
    "  -f                      stay in the foreground\n"
    "  --replace               let the installed program take over; files stay open\n"
    "  -o ro                   mount read-only\n"
    "  -o noatime              do not update access times\n"
    "  -o live_inodes          show equal inode numbers in all snapshots, for backups\n"
    "  -o sync_metadata        make each metadata change durable before the call returns\n"
    "  -o hard                 wait for the cluster without a time limit (the default)\n"
    "  -o soft                 fail an operation after 60 s without service\n"
    "  -o timeout=TIME         the same, after this time\n"
    "  -o write_buffer=256MiB  limit on written data that is not sent yet\n"
    "  -o read_ahead=64MiB     limit on data fetched ahead of readers\n"
    "  -o cached_inodes=250000 limit on files whose metadata is cached\n"
    "  -o log=FILE             log to FILE\n"
    "  -o log_level=info       error, warn, info or debug\n"
    "  -o name=TEXT            name of the session (default: the host name)\n"
    "  -o nonempty             allow a mount point that is not empty\n"
    "  -o allow_other          allow other users (default for root; opposite: no_allow_other)\n"
    "  -o suid, dev            honour set-id bits, device files\n"
    "  -o remount,...          change the flags of an existing mount\n"
    "The generic options of mount(8) are also accepted. See cairn-mount(8).\n";

/* ---- values ---- */

/* The minimum lets the cache hold the inodes of a full write-behind queue. The maximum protects the
 * leader, which has leases for only a few mounts of that size. */
static int parse_inodes(const char *text, unsigned *ret_count)
{
    struct err_text why;
    uint64_t count;
    if (conf_parse_number(text, &count, &why) != 0 || count < INODES_MIN || count > INODES_MAX)
        return -ERR_CONFIG;
    *ret_count = (unsigned)count;
    return 0;
}

/* A number without a unit is seconds, as for other file systems in fstab. */
static int parse_ms(const char *text, uint64_t *ret_ms)
{
    char seconds[32];
    struct err_text why;
    uint64_t ms;
    if (conf_parse_number(text, &ms, &why) == 0) {
        (void)snprintf(seconds, sizeof seconds, "%" PRIu64 "s", ms);
        text = seconds;
    }
    if (conf_parse_time(text, &ms, &why) != 0)
        return -ERR_CONFIG;
    *ret_ms = ms < CLIENT_FOREVER_MS ? ms : CLIENT_FOREVER_MS;
    return 0;
}

static int parse_bytes(const char *text, uint64_t *ret_bytes)
{
    struct err_text why;
    int status = conf_parse_size(text, ret_bytes, &why);
    return status == 0 && *ret_bytes > INT64_MAX ? -ERR_CONFIG : status;
}

/* ---- -o ---- */

static const char *const context_keys[OPTIONS_CONTEXTS] = {"context", "fscontext", "defcontext",
                                                           "rootcontext"};

static bool is_among(const char *word, const char *const *list)
{
    while (*list && strcmp(word, *list) != 0)
        list++;
    return *list != NULL;
}

/* True for an option that is accepted without effect: it is meant for other readers of fstab, or
 * the kernel adds it when it lists a mount, or it means nothing for FUSE. */
static bool is_ignored(const char *word)
{
    static const char *const words[] = {
        "defaults",   "auto",          "noauto",   "nofail",     "_netdev",  "comment",
        "user",       "nouser",        "users",    "nousers",    "owner",    "noowner",
        "group",      "nogroup",       "silent",   "loud",       "user_id",  "group_id",
        "diratime",   "nodiratime",    "lazytime", "nolazytime", "iversion", "noiversion",
        "norelatime", "nostrictatime", "mand",     "nomand",     "seclabel", "default_permissions",
        NULL};
    return strncasecmp(word, "x-", 2) == 0 || is_among(word, words);
}

static int set_timeout(struct mount_args *o, const char *value, struct err_text *why)
{
    if (parse_ms(value, &o->timeout_ms) != 0)
        return err_set(ERR_CONFIG, why, "invalid value: timeout=%s", value);
    if (o->timeout_ms == 0)
        return err_set(
            ERR_CONFIG, why,
            "timeout=%s is ambiguous: specify a duration, or use -o hard to wait indefinitely",
            value);
    return 0;
}

static int set_value(struct mount_args *o, const char *key, const char *value, struct err_text *why)
{
    int status = 0;
    for (unsigned i = 0; i < OPTIONS_CONTEXTS; i++)
        if (strcmp(key, context_keys[i]) == 0) {
            o->contexts[i] = value;
            return 0;
        }
    if (strcmp(key, "timeout") == 0)
        return set_timeout(o, value, why);
    if (strcmp(key, "write_buffer") == 0)
        status = parse_bytes(value, &o->write_buffer_bytes);
    else if (strcmp(key, "read_ahead") == 0)
        status = parse_bytes(value, &o->read_ahead_bytes);
    else if (strcmp(key, "cached_inodes") == 0)
        status = parse_inodes(value, &o->cached_inodes);
    else if (strcmp(key, "log_level") == 0)
        status = log_level_parse(value, &o->log_level);
    else if (strcmp(key, "log") == 0)
        o->log_file = value;
    else if (strcmp(key, "name") == 0)
        o->name = value;
    else if (!is_ignored(key))
        return err_set(ERR_CONFIG, why, "unknown mount option: %s=", key);
    return status == 0 ? 0 : err_set(ERR_CONFIG, why, "invalid value: %s=%s", key, value);
}

/* Sets or clears one of the kernel's MS_ flags. False if the word names none. Of two words for one
 * flag, the later one counts. */
static bool set_flag(struct mount_args *o, const char *word)
{
    static const struct {
        const char *on, *off;
        unsigned long flag;
    } flags[] = {
        {"ro", "rw", MS_RDONLY},
        {"nosuid", "suid", MS_NOSUID},
        {"nodev", "dev", MS_NODEV},
        {"noexec", "exec", MS_NOEXEC},
        {"sync", "async", MS_SYNCHRONOUS},
        {"noatime", "atime", MS_NOATIME},
        {"noatime", "relatime", MS_NOATIME},
        {"noatime", "strictatime", MS_NOATIME},
        {"nosymfollow", "symfollow", MS_NOSYMFOLLOW},
        {"dirsync", "", MS_DIRSYNC},
        {"remount", "", MS_REMOUNT},
    };
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        bool is_on = strcmp(word, flags[i].on) == 0;
        if (is_on || strcmp(word, flags[i].off) == 0) {
            o->flags = is_on ? o->flags | flags[i].flag : o->flags & ~flags[i].flag;
            return true;
        }
    }
    return false;
}

static int set_word(struct mount_args *o, const char *word, struct err_text *why)
{
    const struct {
        const char *word;
        bool *flag;
        bool value;
    } flags[] = {
        {"sync_metadata", &o->sync_metadata, true}, {"nonempty", &o->nonempty, true},
        {"live_inodes", &o->live_inodes, true},     {"allow_other", &o->allow_other, true},
        {"no_allow_other", &o->allow_other, false},
    };
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
        if (strcmp(word, flags[i].word) == 0) {
            *flags[i].flag = flags[i].value;
            return 0;
        }
    if (strcmp(word, "hard") == 0 || strcmp(word, "soft") == 0) {
        bool was_hard = o->timeout_ms == CLIENT_FOREVER_MS;
        if (strcmp(word, "hard") == 0)
            o->timeout_ms = CLIENT_FOREVER_MS;
        else if (was_hard)
            o->timeout_ms = CLIENT_DEADLINE_MS;
        return 0;
    }
    if (set_flag(o, word) || is_ignored(word))
        return 0;
    return err_set(ERR_CONFIG, why, "unknown mount option: %s", word);
}

/* The length of the first option: up to the next comma that is not between quotes. */
static size_t item_size(const char *list)
{
    size_t size = 0;
    for (bool is_quoted = false; list[size] != 0 && (is_quoted || list[size] != ','); size++)
        is_quoted = is_quoted != (list[size] == '"');
    return size;
}

static int parse_list(struct mount_args *o, const char *list, struct err_text *why)
{
    int status = 0;
    while (*list != 0 && status == 0) {
        size_t size = item_size(list);
        if (size >= sizeof o->texts - o->texts_used)
            return err_set(ERR_CONFIG, why, "mount options too long");
        char *item = o->texts + o->texts_used;
        memcpy(item, list, size);
        item[size] = 0;
        o->texts_used += size + 1;
        char *equals = strchr(item, '=');
        if (equals) {
            *equals = 0;
            status = set_value(o, item, equals + 1, why);
        } else if (size != 0) {
            status = set_word(o, item, why);
        }
        list += size + (list[size] != 0);
    }
    return status;
}

/* A gateway's mount is soft, so that no request to it keeps a daemon from ending in a failover. */
static struct mount_args defaults(bool is_root)
{
    bool is_gateway = access("/etc/cairn/gateway.conf", F_OK) == 0;
    return (struct mount_args){.allow_other = is_root,
                               .flags = MS_NOSUID | MS_NODEV,
                               .log_level = LOG_INFO,
                               .timeout_ms = is_gateway ? CLIENT_DEADLINE_MS : CLIENT_FOREVER_MS};
}

static int parse_arguments(struct mount_args *o, int argc, char **argv, struct err_text *why)
{
    int status = 0;
    for (int i = 1; i < argc && status == 0; i++) {
        const char *word = argv[i];
        if (strcmp(word, "-f") == 0)
            o->foreground = true;
        else if (strcmp(word, "--replace") == 0 && i == 1)
            o->replaces = true;
        else if (strcmp(word, "-h") == 0 || strcmp(word, "--help") == 0)
            o->help = true;
        else if (strcmp(word, "-V") == 0 || strcmp(word, "--version") == 0)
            o->version = true;
        else if (o->replaces && word[0] == '-')
            status = err_set(ERR_CONFIG, why,
                             "--replace keeps the mount options, so it does not accept %s; use -o "
                             "remount, or mount again",
                             word);
        else if (strcmp(word, "-o") == 0 && i + 1 < argc)
            status = parse_list(o, argv[++i], why);
        else if (strncmp(word, "-o", 2) == 0 && word[2] != 0)
            status = parse_list(o, word + 2, why);
        else if (strcmp(word, "--source") == 0 && i + 1 < argc) /* of mount.cairn */
            o->source = argv[++i];
        else if (word[0] == '-')
            status = err_set(ERR_CONFIG, why, "unknown option: %s", word);
        else if (!o->cluster && !o->replaces)
            o->cluster = word;
        else if (!o->mount_point)
            o->mount_point = word;
        else
            status = err_set(ERR_CONFIG, why, "too many arguments: %s", word);
    }
    if (status == 0 && !o->help && !o->version && !o->replaces && !o->mount_point)
        status = err_set(ERR_CONFIG, why, "CLUSTER and MOUNTPOINT are required");
    return status;
}

int options_parse(int argc, char **argv, bool is_root, struct mount_args *ret_options,
                  struct err_text *why)
{
    *ret_options = defaults(is_root);
    return parse_arguments(ret_options, argc, argv, why);
}

/* ---- the options of a running mount ---- */

__attribute__((format(printf, 2, 3))) static void describe(char text[OPTIONS_FLAGS_SIZE],
                                                           const char *format, ...)
{
    va_list values;
    size_t used = strlen(text);
    va_start(values, format);
    (void)vsnprintf(text + used, OPTIONS_FLAGS_SIZE - used, format, values);
    va_end(values);
}

static void describe_size(char text[OPTIONS_FLAGS_SIZE], const char *key, uint64_t bytes)
{
    if (bytes != 0 && bytes % (1 << 20) == 0)
        describe(text, ",%s=%" PRIu64 "MiB", key, bytes >> 20);
    else if (bytes != 0)
        describe(text, ",%s=%" PRIu64, key, bytes);
}

/* The options that only a new mount can change. */
static void describe_fixed(const struct mount_args *o, char ret_text[OPTIONS_FLAGS_SIZE])
{
    static const char *const levels[] = {
        [LOG_ERROR] = "error", [LOG_WARN] = "warn", [LOG_INFO] = "info", [LOG_DEBUG] = "debug"};
    uint64_t ms = o->timeout_ms;
    *ret_text = 0;
    if (ms == CLIENT_FOREVER_MS)
        describe(ret_text, "hard");
    else if (ms % 1000 == 0)
        describe(ret_text, "timeout=%" PRIu64 "s", ms / 1000);
    else
        describe(ret_text, "timeout=%" PRIu64 "ms", ms);
    describe(ret_text, "%s%s%s%s", o->sync_metadata ? ",sync_metadata" : "",
             o->flags & MS_DIRSYNC ? ",dirsync" : "", o->live_inodes ? ",live_inodes" : "",
             o->allow_other ? "" : ",no_allow_other");
    describe_size(ret_text, "write_buffer", o->write_buffer_bytes);
    describe_size(ret_text, "read_ahead", o->read_ahead_bytes);
    if (o->cached_inodes != 0)
        describe(ret_text, ",cached_inodes=%u", o->cached_inodes);
    if (o->log_level != LOG_INFO)
        describe(ret_text, ",log_level=%s", levels[o->log_level]);
    if (o->log_file)
        describe(ret_text, ",log=%s", o->log_file);
    if (o->name)
        describe(ret_text, ",name=%s", o->name);
    for (unsigned i = 0; i < OPTIONS_CONTEXTS; i++) {
        const char *label = o->contexts[i]; /* the kernel lists it with or without quotes */
        if (label && *label == '"')
            describe(ret_text, ",%s=%s", context_keys[i], label);
        else if (label)
            describe(ret_text, ",%s=\"%s\"", context_keys[i], label);
    }
}

void options_describe(const struct mount_args *o, unsigned long flags,
                      char ret_text[OPTIONS_FLAGS_SIZE])
{
    describe_fixed(o, ret_text);
    describe(ret_text, "%s%s%s%s%s%s%s", flags & MS_RDONLY ? ",ro" : "",
             flags & MS_NOATIME ? ",noatime" : "", flags & MS_SYNCHRONOUS ? ",sync" : "",
             flags & MS_NOEXEC ? ",noexec" : "", flags & MS_NOSUID ? "" : ",suid",
             flags & MS_NODEV ? "" : ",dev", flags & MS_NOSYMFOLLOW ? ",nosymfollow" : "");
}

int options_check_remount(int argc, char **argv, const char *present, unsigned long *ret_flags,
                          struct err_text *why)
{
    char before[OPTIONS_FLAGS_SIZE], after[OPTIONS_FLAGS_SIZE];
    struct mount_args o = defaults(true);
    int status = parse_list(&o, present, why);
    describe_fixed(&o, before);
    o.flags = defaults(true).flags | (o.flags & MS_DIRSYNC); /* the others are named anew */
    if (status == 0)
        status = parse_arguments(&o, argc, argv, why);
    if (status != 0)
        return status;
    describe_fixed(&o, after);
    *ret_flags = o.flags & ~(unsigned long)MS_REMOUNT;
    if (strcmp(before, after) == 0)
        return 0;
    return err_set(ERR_CONFIG, why,
                   "a remount cannot change %.70s to %.70s; nothing was changed\n"
                   "  to change these options, unmount and mount again",
                   before, after);
}

/* ---- mount ---- */

/* libfuse splits at commas: those in a value are escaped. */
static void add_value(struct bytes *out, const char *key, const char *value)
{
    bytes_append(out, key, strlen(key));
    bytes_append(out, "=", 1);
    for (; *value != 0; value++) {
        if (*value == ',' || *value == '\\')
            bytes_append(out, "\\", 1);
        bytes_append(out, value, 1);
    }
    bytes_append(out, ",", 1);
}

int options_mount_flags(const struct mount_args *o, char ret_flags[OPTIONS_FLAGS_SIZE],
                        struct err_text *why)
{
    struct bytes values = {0};
    unsigned long f = o->flags;
    char source[OPTIONS_PATH_SIZE + sizeof ROOT_SUFFIX];
    const char *name = o->source ? o->source : o->cluster;
    (void)snprintf(source, sizeof source, "%s%s", name, strchr(name, ':') ? "" : ROOT_SUFFIX);
    add_value(&values, "fsname", source);
    for (unsigned i = 0; i < OPTIONS_CONTEXTS; i++)
        if (o->contexts[i])
            add_value(&values, context_keys[i], o->contexts[i]);
    int size = snprintf(ret_flags, OPTIONS_FLAGS_SIZE,
                        "%.*ssubtype=cairn,default_permissions%s%s%s%s%s%s%s%s", (int)values.size,
                        (const char *)values.data, o->allow_other ? ",allow_other" : "",
                        f & MS_NOSUID ? ",nosuid" : ",suid", f & MS_NODEV ? ",nodev" : ",dev",
                        f & MS_NOEXEC ? ",noexec" : "", f & MS_RDONLY ? ",ro" : "",
                        f & MS_NOATIME ? ",noatime" : "", f & MS_SYNCHRONOUS ? ",sync" : "",
                        f & MS_DIRSYNC ? ",dirsync" : "");
    bytes_release(&values);
    if (size < 0 || size >= OPTIONS_FLAGS_SIZE)
        return err_set(ERR_CONFIG, why, "mount options too long");
    return 0;
}

int options_check_mount_point(const struct mount_args *o, char ret_path[OPTIONS_PATH_SIZE],
                              struct err_text *why)
{
    struct stat st;
    const char *path = o->mount_point;
    if (unmount_is_dead(path)) {
        (void)unmount_path(path);
        if (unmount_is_dead(path))
            return err_set(
                ERR_BUSY, why,
                "%s is a stale mount whose process has died; remove it with: fusermount3 -uz %s",
                path, path);
    }
    if (dir_has_cairn(path)) /* first, because a stat of it may wait for its cluster */
        return err_set(ERR_BUSY, why, "%s is already a Cairn mount", path);
    if (stat(path, &st) != 0)
        return err_set(ERR_CONFIG, why, "%s: %s", path, strerror(errno));
    if (!S_ISDIR(st.st_mode))
        return err_set(ERR_NOT_DIR, why, "%s is not a directory", path);
    /* A listing would make an automounter mount the directory, with its own options. */
    char type[32];
    bool is_automount = dir_mount_type(path, type, sizeof type) && strcmp(type, "autofs") == 0;
    bool hides_files = !o->nonempty && !is_automount && !dir_is_empty(path);
    if (hides_files)
        return err_set(
            ERR_NOT_EMPTY, why,
            "%s is not empty, and mounting would hide its files; use -o nonempty to mount anyway",
            path);
    char *real = realpath(path, NULL);
    if (!real || strlen(real) >= OPTIONS_PATH_SIZE) {
        free(real);
        return err_set(ERR_CONFIG, why, "%s: cannot resolve the path", path);
    }
    memcpy(ret_path, real, strlen(real) + 1);
    free(real);
    if (dir_is_within(o->cluster, ret_path)) /* a successor would wait for itself */
        return err_set(ERR_CONFIG, why, "the mount would hide its key; move %s first", o->cluster);
    return 0;
}

void options_resolve_cluster(struct mount_args *o, char space[OPTIONS_PATH_SIZE])
{
    struct stat st;
    (void)snprintf(space, OPTIONS_PATH_SIZE, "%.*s", client_cluster_length(o->cluster), o->cluster);
    o->cluster = space;
    char *real = dir_is_meant(space) ? realpath(space, NULL) : NULL;
    if (real && strlen(real) < OPTIONS_PATH_SIZE && stat(real, &st) == 0 && S_ISDIR(st.st_mode))
        memcpy(space, real, strlen(real) + 1);
    free(real);
}

uint32_t options_digest(const struct mount_args *o)
{
    uLong crc = crc32_z(0, (const Bytef *)o->cluster, strlen(o->cluster));
    return (uint32_t)crc32_z(crc, (const Bytef *)o->texts, o->texts_used) | 1;
}

unsigned options_default_inodes(void)
{
    uint64_t count =
        memory_share_bytes(CLIENT_MEMORY_DIVISOR, (uint64_t)INODES_DEFAULT * INODE_BYTES) /
        INODE_BYTES;
    return count > INODES_MIN ? (unsigned)count : INODES_MIN;
}
