/* Sets this machine up as a server (host.h), in three parts: it finds the machine's address,
 * writes the key, the list of metaservers and the daemons' configurations, and starts and stops
 * the daemons, with or without systemd.
 *
 * A setup command may be repeated after a failure, so each step accepts what an earlier run has
 * left. Configurations are searched as plain text, for lines in the form in which this file
 * writes them. DEV_META and DEV_CHUNK name the two daemons, and index `programs` and `configs`.
 * A disk has been used if its directory has the file `label`. */
#include "tools/host/host.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <pwd.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/net/sock.h"
#include "tools/host/launch.h"
#include "tools/host/host_place.h"

#define FILES CLIENT_DIR_DEFAULT
#define DATA  HOST_DATA
#define LIST  DATA "/metaservers"
#define KEY   DATA "/key" /* the daemons may not write in /etc */

#define METADATA_ONLY "metadata_only = yes\n"

extern char **environ;

enum { TEXT_MAX = 32 << 10, STOP_LIMIT_MS = 60000 };

static const char *const programs[] = {"cairn-metaserver", "cairn-chunkserver"};
static const char *const configs[] = {FILES "/metaserver.conf", FILES "/chunkserver.conf"};

/* ---- addresses ---- */

/* Formats the address without its port. An IPv6 address keeps its brackets. */
static void format_host(const struct sock_address *address, char ret_text[HOST_ADDRESS_SIZE])
{
    char text[SOCK_TEXT_SIZE];
    sock_format(address, text);
    char *colon = strrchr(text, ':');
    (void)snprintf(ret_text, HOST_ADDRESS_SIZE, "%.*s", (int)(colon ? colon - text : 0), text);
}

static bool find_by_route(const char *toward, char ret_text[HOST_ADDRESS_SIZE])
{
    struct sock_address here;
    bool is_found = sock_toward(toward, &here) == 0 && !sock_is_loopback(&here);
    if (is_found)
        format_host(&here, ret_text);
    return is_found;
}

static bool find_first(char ret_text[HOST_ADDRESS_SIZE])
{
    struct ifaddrs *list = NULL;
    bool is_found = false;
    if (getifaddrs(&list) != 0)
        return false;
    for (const struct ifaddrs *at = list; at && !is_found; at = at->ifa_next) {
        struct sock_address address = {.size = sizeof(struct sockaddr_in)};
        if (!at->ifa_addr || at->ifa_addr->sa_family != AF_INET || !(at->ifa_flags & IFF_UP))
            continue;
        memcpy(&address.storage, at->ifa_addr, sizeof(struct sockaddr_in));
        is_found = !sock_is_loopback(&address);
        if (is_found)
            format_host(&address, ret_text);
    }
    freeifaddrs(list);
    return is_found;
}

/* Checks the address before the cluster learns it, because an unreachable metaserver would stay a
 * member. A machine's own name often resolves to loopback (/etc/hosts). A name is replaced by its
 * address, because the cluster compares those to tell which daemons share a machine. */
static int resolve_own(struct host *h, struct err_text *why)
{
    char text[CLIENT_ADDRESS_SIZE];
    struct sock_address address;
    struct err_text problem = {""};
    int fd = -1;
    host_at(h, HOST_META_PORT, text);
    int status = sock_check(text, why);
    if (status != 0 || !h->is_named)
        return status;
    host_at(h, 0, text); /* any port */
    status = sock_parse(text, &address, &problem);
    if (status == 0 && (sock_is_loopback(&address) || sock_is_wildcard(&address)))
        status =
            err_set(ERR_CONFIG, &problem, "other hosts cannot reach this machine at that address");
    if (status == 0)
        status = sock_listen(&address, &fd, &problem);
    if (fd >= 0)
        (void)close(fd);
    if (status == 0)
        format_host(&address, h->address);
    return status == 0 ? 0
                       : err_set(ERR_CONFIG, why, "--address %.100s: %.100s\n  see: ip address",
                                 h->address, problem.text);
}

int host_find(const char *wanted, const char *toward, struct host *ret_host, struct err_text *why)
{
    struct host *h = ret_host;
    const struct passwd *user = getpwnam("cairn");
    h->user = user ? user->pw_uid : 0;
    h->group = user ? user->pw_gid : 0;
    if (geteuid() != 0)
        return err_set(ERR_PERMISSION, why, "this command needs root; run it with sudo");
    if (gethostname(h->name, sizeof h->name) != 0)
        return err_set(ERR_IO, why, "cannot get the host name: %s", strerror(errno));
    h->name[sizeof h->name - 1] = '\0';
    h->name[strcspn(h->name, ".")] = '\0';
    h->is_named = wanted != NULL;
    if (wanted)
        (void)snprintf(h->address, sizeof h->address, "%s", wanted);
    /* 192.0.2.1 belongs to no host (RFC 5737), so it selects the default route. */
    else if (!find_by_route(toward ? toward : "192.0.2.1:1", h->address) &&
             (toward || !find_first(h->address)))
        return err_set(ERR_CONFIG, why,
                       "cannot find an address at which other hosts can reach this machine; "
                       "specify one with --address");
    return resolve_own(h, why);
}

void host_at(const struct host *h, unsigned port, char ret_text[CLIENT_ADDRESS_SIZE])
{
    (void)snprintf(ret_text, CLIENT_ADDRESS_SIZE, "%s:%u", h->address, port);
}

/* ---- files ---- */

static int make_dir(const struct host *h, const char *path, mode_t mode, struct err_text *why)
{
    if (mkdir(path, mode) == 0 ? chown(path, h->user, h->group) == 0 : errno == EEXIST)
        return 0;
    return err_set(ERR_IO, why, "cannot create the directory %.180s: %s", path, strerror(errno));
}

static int make_files(struct err_text *why)
{
    if (mkdir(FILES, 0755) == 0 || errno == EEXIST)
        return 0;
    return err_set(ERR_IO, why, "cannot create " FILES ": %s", strerror(errno));
}

static int link_to(const char *where, const char *path, struct err_text *why)
{
    (void)unlink(path);
    if (symlink(where, path) == 0)
        return 0;
    return err_set(ERR_IO, why, "cannot create %s: %s", path, strerror(errno));
}

int host_key(struct key *ret_key, struct err_text *why)
{
    return key_read(KEY_FILE_DEFAULT, ret_key, why);
}

int host_take_key(const struct host *h, const struct key *key, struct err_text *why)
{
    const char *path = h ? KEY : KEY_FILE_DEFAULT;
    struct key there;
    int status = make_files(why);
    if (status == 0 && h)
        status = make_dir(h, DATA, 0755, why);
    bool is_there = key_read(path, &there, NULL) == 0 && memcmp(&there, key, sizeof there) == 0;
    if (status == 0 && !is_there) {
        (void)rename(path, h ? KEY ".before" : FILES "/key.before");
        status = key_write(path, key, why);
    }
    if (status != 0 || !h)
        return status;
    /* Do this even if the key was there already, because an earlier command may have been
     * interrupted. */
    if (chown(KEY, h->user, h->group) != 0)
        return err_set(ERR_IO, why, "cannot change the owner of " KEY " to the daemon user: %s",
                       strerror(errno));
    return link_to(KEY, KEY_FILE_DEFAULT, why);
}

int host_write_list(const struct host *h, const struct client_cluster *cluster,
                    struct err_text *why)
{
    char text[TEXT_MAX] = "";
    size_t at = 0;
    for (unsigned i = 0; i < cluster->count; i++)
        at += (size_t)snprintf(text + at, sizeof text - at, "%s\n", cluster->address[i]);
    int status = make_files(why);
    if (status == 0 && h)
        status = make_dir(h, DATA, 0755, why);
    if (status == 0)
        status = dir_put_file(h ? LIST : FILES "/metaservers", text, why);
    return status != 0 || !h ? status : link_to(LIST, FILES "/metaservers", why);
}

static int put_config(enum dev_kind kind, const char *text, struct err_text *why)
{
    int status = make_files(why);
    return status ? status : dir_put_file(configs[kind], text, why);
}

/* Without the indentation of its lines. "" when there is none. */
static void read_config(enum dev_kind kind, char ret_text[TEXT_MAX])
{
    int fd = open(configs[kind], O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? 0 : read(fd, ret_text, TEXT_MAX - 1);
    if (fd >= 0)
        (void)close(fd);
    size_t kept = 0;
    for (ssize_t i = 0; i < size; i++) {
        bool starts_line = kept == 0 || ret_text[kept - 1] == '\n';
        if (!starts_line || (ret_text[i] != ' ' && ret_text[i] != '\t'))
            ret_text[kept++] = ret_text[i];
    }
    ret_text[kept] = '\0';
}

/* Returns the number in the metaserver's configuration, or 0. *ret_joins: the configuration says
 * `join = yes`, so the metaserver does not found a cluster when its directory is missing. */
static unsigned read_meta(bool *ret_joins)
{
    char text[TEXT_MAX];
    read_config(DEV_META, text);
    const char *id = strstr(text, "\nid = ");
    *ret_joins = strstr(text, "\njoin = yes\n") != NULL;
    return id ? (unsigned)strtoul(id + 6, NULL, 10) : 0;
}

unsigned host_meta_number(void)
{
    bool joins;
    return read_meta(&joins);
}

bool host_is_metadata_only(void)
{
    char text[TEXT_MAX];
    read_config(DEV_META, text);
    return strstr(text, "\n" METADATA_ONLY) != NULL;
}

/* Adds the line metadata_only in front of `join = yes`, or removes that line. */
static int set_metadata_only(bool is_wanted, struct err_text *why)
{
    char text[TEXT_MAX], changed[TEXT_MAX + sizeof METADATA_ONLY];
    read_config(DEV_META, text);
    const char *at = strstr(text, is_wanted ? "\njoin = yes\n" : "\n" METADATA_ONLY);
    if (!at || is_wanted == host_is_metadata_only())
        return 0;
    (void)snprintf(changed, sizeof changed, "%.*s%s%s", (int)(at + 1 - text), text,
                   is_wanted ? METADATA_ONLY : "",
                   at + 1 + (is_wanted ? 0 : strlen(METADATA_ONLY)));
    return put_config(DEV_META, changed, why);
}

uint64_t host_system_disk_bytes(void)
{
    struct statvfs disk;
    bool is_known =
        statvfs(DATA, &disk) == 0 || statvfs("/var/lib", &disk) == 0; /* before a join */
    return is_known ? (uint64_t)disk.f_blocks * disk.f_frsize : 0;
}

bool host_has_meta(unsigned number)
{
    char path[HOST_PATH_MAX];
    (void)snprintf(path, sizeof path, DATA "/m%u", number);
    return access(path, F_OK) == 0;
}

int host_write_meta(const struct host *h, unsigned number, bool joins, struct err_text *why)
{
    char text[TEXT_MAX], listen[CLIENT_ADDRESS_SIZE], shards[32] = "", replicas[32] = "";
    bool joined;
    if (joins && read_meta(&joined) == number && joined)
        return set_metadata_only(h->is_metadata_only, why); /* the operator may have edited it */
    host_at(h, HOST_META_PORT, listen);
    if (h->shard_count)
        (void)snprintf(shards, sizeof shards, "shards = %u\n", h->shard_count);
    if (h->replicas)
        (void)snprintf(replicas, sizeof replicas, "replicas = %u\n", h->replicas);
    /* initial_targets is one more than this machine has, so that the cluster's first write waits
     * for another server. */
    (void)snprintf(text, sizeof text,
                   "; see cairn-metaserver --help\n[node]\nid = %u\ndata = " DATA
                   "/m%u\n%sjoin = %s\n[net]\nlisten = %s\n[cluster]\ninitial_targets = %u\n%s%s",
                   number, number, h->is_metadata_only ? METADATA_ONLY : "", joins ? "yes" : "no",
                   listen, (h->disk_count ? h->disk_count : 1) + 1, shards, replicas);
    int status = make_dir(h, DATA, 0755, why);
    return status ? status : put_config(DEV_META, text, why);
}

/* The target is a directory below the mount point, so it is missing while the disk is not
 * mounted. */
void host_disk_path(const struct host *h, unsigned index, char ret_path[HOST_PATH_MAX])
{
    const char *disk = h->disk_count ? h->disks[index] : "";
    size_t size = strlen(disk);
    while (size > 0 && disk[size - 1] == '/')
        size--;
    if (h->disk_count == 0)
        (void)snprintf(ret_path, HOST_PATH_MAX, HOST_CHUNKS);
    else
        (void)snprintf(ret_path, HOST_PATH_MAX, "%.*s/cairn", (int)size, disk);
}

bool host_has_chunkserver(void)
{
    return access(configs[DEV_CHUNK], F_OK) == 0;
}

bool host_has_domain(const char *domain)
{
    char text[TEXT_MAX], line[ZONE_HOST_SIZE + 16];
    read_config(DEV_CHUNK, text);
    (void)snprintf(line, sizeof line, "\nhost = %s\n", domain);
    return strstr(text, line) != NULL;
}

bool host_has_cluster(void)
{
    return access(configs[DEV_META], F_OK) == 0;
}

/* Compares the disks of this command with the chunkserver's configuration. There are three
 * results:
 * - *ret_stays is true: the configuration has all these disks, and stays.
 * - *ret_stays is false: it may be overwritten, because none of its disks was ever used, as
 *   after a failed command.
 * - -ERR_REFUSED: it lacks one of these disks, and has disks that are in use. */
static int find_disks(const struct host *h, bool *ret_stays, struct err_text *why)
{
    char text[TEXT_MAX], path[HOST_PATH_MAX], line[HOST_PATH_MAX + 8];
    bool is_used = false;
    read_config(DEV_CHUNK, text);
    *ret_stays = *text != '\0';
    for (unsigned i = 0; i < h->disk_count; i++) {
        host_disk_path(h, i, path);
        (void)snprintf(line, sizeof line, " = %s\n", path);
        *ret_stays = *ret_stays && strstr(text, line);
    }
    for (const char *at = text; (at = strstr(at, " = /")); at += 3) {
        (void)snprintf(line, sizeof line, "%.*s/label", (int)strcspn(at + 3, "\n"), at + 3);
        is_used = is_used || access(line, F_OK) == 0;
    }
    /* If --class was given, rewrite a configuration that was never used: it may name another
     * class. */
    *ret_stays = *ret_stays && (is_used || !h->choice.is_named);
    return is_used && !*ret_stays ? err_set(ERR_REFUSED, why,
                                            "this server already has other disks, listed in %s\n"
                                            "  to add a disk: sudo cairn disk add DIRECTORY",
                                            configs[DEV_CHUNK])
                                  : 0;
}

int host_check_chunk(const struct host *h, struct err_text *why)
{
    bool stays;
    return find_disks(h, &stays, why);
}

int host_write_chunk(const struct host *h, struct err_text *why)
{
    char text[TEXT_MAX], listen[CLIENT_ADDRESS_SIZE], path[HOST_PATH_MAX];
    char domain[ZONE_HOST_SIZE];
    bool stays;
    int status = find_disks(h, &stays, why);
    if (status != 0 || stays)
        return status;
    status = make_dir(h, DATA, 0755, why);
    /* Without --address, listen on all addresses: the machine may get another at its next boot. */
    bool is_v6 = h->address[0] == '[';
    if (h->is_named)
        host_at(h, HOST_CHUNK_PORT, listen);
    else
        (void)snprintf(listen, sizeof listen, "%s:%d", is_v6 ? "[::]" : "0.0.0.0", HOST_CHUNK_PORT);
    size_t at = (size_t)snprintf(text, sizeof text,
                                 "; see cairn-chunkserver --help\n[net]\nlisten = %s\nmetaservers "
                                 "= " LIST "\n[node]\nname = %s\n",
                                 listen, h->name);
    if (zone_host_text(&h->place, h->name, domain) && domain[0])
        at += (size_t)snprintf(text + at, sizeof text - at, "host = %s\n", domain);
    if (h->choice.disk_class != CLASS_DEFAULT)
        at += (size_t)snprintf(text + at, sizeof text - at, "class = %s\n",
                               disk_class_name(h->choice.disk_class));
    for (unsigned i = 0; status == 0 && i < (h->disk_count ? h->disk_count : 1); i++) {
        host_disk_path(h, i, path);
        status = make_dir(h, path, 0750, why);
        if (h->disk_count < 2)
            at += (size_t)snprintf(text + at, sizeof text - at, "data = %s\n", path);
        else
            at += (size_t)snprintf(text + at, sizeof text - at, "%s%u = %s\n",
                                   i ? "" : "[targets]\n", i + 1, path);
        if (status == 0 && at >= sizeof text)
            status = err_set(ERR_LIMIT, why, "too many disks");
    }
    return status ? status : put_config(DEV_CHUNK, text, why);
}

bool host_has_chunks(const struct host *h)
{
    char path[HOST_PATH_MAX], label[HOST_PATH_MAX + 8];
    host_disk_path(h, 0, path);
    (void)snprintf(label, sizeof label, "%s/label", path);
    return access(label, F_OK) == 0;
}

/* ---- daemons ---- */

bool host_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0;
}

/* Runs a program, and returns true if it succeeds. `silent_fd` is the output that is dropped, or
 * -1. */
static bool run(const char *const *argv, int silent_fd)
{
    posix_spawn_file_actions_t files;
    pid_t pid;
    int status = 0;
    (void)posix_spawn_file_actions_init(&files);
    if (silent_fd >= 0)
        (void)posix_spawn_file_actions_addopen(&files, silent_fd, "/dev/null", O_WRONLY, 0);
    int error = posix_spawnp(&pid, argv[0], &files, NULL, (char *const *)(uintptr_t)argv, environ);
    (void)posix_spawn_file_actions_destroy(&files);
    return error == 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

static int systemctl(const char *verb, const char *unit, struct err_text *why)
{
    const char *const forgive[] = {"systemctl", "reset-failed", unit, NULL};
    const char *const argv[] = {"systemctl", "--quiet", verb, "--now", unit, NULL};
    /* systemd does not start a unit that has failed too often. The reset may fail if it never
     * ran. */
    (void)run(forgive, STDERR_FILENO);
    if (run(argv, -1))
        return 0;
    return err_set(ERR_IO, why, "systemctl %s --now %s failed; see: journalctl -n 20 -u %s", verb,
                   unit, unit);
}

/* How a daemon is launched without systemd, together with the texts that `launch` points to. */
struct own_daemon {
    struct launch launch;
    char program[DEV_PATH_MAX + 64];
    const char *argv[4];
};

static void describe(const struct host *h, enum dev_kind kind, struct own_daemon *ret)
{
    static const char *const logs[] = {DATA "/metaserver.log", DATA "/chunkserver.log"};
    static const char *const pid_files[] = {DATA "/metaserver.pid", DATA "/chunkserver.pid"};
    dev_program_path(kind, ret->program);
    ret->argv[0] = programs[kind];
    ret->argv[1] = "--config";
    ret->argv[2] = configs[kind];
    ret->argv[3] = NULL;
    ret->launch = (struct launch){.name = programs[kind],
                                  .program = ret->program,
                                  .argv = ret->argv,
                                  .mark = configs[kind],
                                  .log = logs[kind],
                                  .pid_file = pid_files[kind],
                                  .user = h->user,
                                  .group = h->group};
}

int host_start(const struct host *h, enum dev_kind kind, struct err_text *why)
{
    struct own_daemon d;
    if (host_has_systemd())
        return systemctl("enable", programs[kind], why);
    describe(h, kind, &d);
    return launch_pid(&d.launch) ? 0 : launch_start(&d.launch, why);
}

int host_stop(const struct host *h, enum dev_kind kind, struct err_text *why)
{
    struct own_daemon d;
    if (host_has_systemd())
        return systemctl("disable", programs[kind], why);
    describe(h, kind, &d);
    return launch_stop(&d.launch, SIGTERM, STOP_LIMIT_MS, why);
}

int host_switch_service(const char *word, bool is_on, bool *ret_at_boot, struct err_text *why)
{
    const char *const argv[] = {"cairn", word, "run", NULL};
    char program[DEV_PATH_MAX + 64], name[32], log[64], pid_file[64];
    dev_program_path(DEV_WEB, program);
    (void)snprintf(name, sizeof name, "cairn-%s", word);
    (void)snprintf(log, sizeof log, DATA "/%s.log", word);
    (void)snprintf(pid_file, sizeof pid_file, DATA "/%s.pid", word);
    const struct launch launch = {.name = name,
                                  .program = program,
                                  .argv = argv,
                                  .mark = word,
                                  .log = log,
                                  .pid_file = pid_file};
    *ret_at_boot = host_has_systemd();
    if (is_on && mkdir(DATA, 0755) != 0 && errno != EEXIST) /* a client has none */
        return err_set(ERR_IO, why, "cannot create " DATA ": %s", strerror(errno));
    if (host_has_systemd())
        return systemctl(is_on ? "enable" : "disable", launch.name, why);
    return is_on ? launch_start(&launch, why) : launch_stop(&launch, SIGTERM, STOP_LIMIT_MS, why);
}

int host_reload_chunk(const struct host *h, struct err_text *why)
{
    const char *const argv[] = {"systemctl", "reload", programs[DEV_CHUNK], NULL};
    struct own_daemon d;
    int status = host_start(h, DEV_CHUNK, why);
    if (status != 0)
        return status;
    describe(h, DEV_CHUNK, &d);
    pid_t pid = launch_pid(&d.launch);
    if (host_has_systemd() ? run(argv, -1) : pid != 0 && kill(pid, SIGHUP) == 0)
        return 0;
    return err_set(ERR_IO, why, "cannot reload cairn-chunkserver; see its log");
}

int host_init_disk(unsigned number, unsigned disk_class, struct err_text *why)
{
    char program[DEV_PATH_MAX + 64], word[16];
    const char *const argv[] = {program, "--config", configs[DEV_CHUNK],          "--init",
                                word,    "--class",  disk_class_name(disk_class), NULL};
    dev_program_path(DEV_CHUNK, program);
    (void)snprintf(word, sizeof word, "%u", number);
    launch_forget_environment();
    return run(argv, STDOUT_FILENO)
               ? 0
               : err_set(ERR_IO, why, "cairn-chunkserver --init %u failed", number);
}

static int set_aside(const char *path, const char *ending, struct err_text *why)
{
    char to[HOST_PATH_MAX + 64];
    (void)snprintf(to, sizeof to, "%s.%s", path, ending);
    if (rename(path, to) == 0 || errno == ENOENT)
        return 0;
    return err_set(ERR_IO, why, "cannot rename %.120s to %.120s: %s", path, to, strerror(errno));
}

int host_end_chunkserver(const struct host *h, struct err_text *why)
{
    int status = host_has_chunkserver() ? host_stop(h, DEV_CHUNK, why) : 0;
    return status ? status : set_aside(configs[DEV_CHUNK], "before", why);
}

int host_set_aside(const struct host *h, const struct uuid *cluster, const char *ending,
                   struct err_text *why)
{
    static const char *const names[] = {
        DATA "/m1", HOST_CHUNKS, FILES "/metaserver.conf", FILES "/chunkserver.conf",
        LIST,       KEY,         KEY_FILE_DEFAULT};
    char path[HOST_PATH_MAX];
    int status = host_stop(h, DEV_CHUNK, why);
    if (status == 0)
        status = host_stop(h, DEV_META, why);
    for (unsigned i = 0; status == 0 && i < h->disk_count; i++) {
        host_disk_path(h, i, path);
        if (!host_place_is_foreign(path, cluster))
            status = set_aside(path, ending, why);
    }
    for (unsigned i = 0; status == 0 && i < sizeof names / sizeof names[0]; i++)
        if (!host_place_is_foreign(names[i], cluster))
            status = set_aside(names[i], ending, why);
    return status;
}
