/* The processes of a test cluster (dev_cluster.h): their names, files and command lines.
 * launch.h starts and stops them. It recognizes a running daemon by its pid file and its *mark*,
 * a word of its command line that no other cluster's daemon has. The arrays below are indexed by
 * enum dev_kind. */
#define _GNU_SOURCE /* O_PATH */
#include "tools/host/dev_cluster.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

/* <sys/mount.h> has the kernel's meaning of this name. */
#undef BLOCK_SIZE

#include "common/base/check.h"
#include "common/base/dir.h"
#include "admin/requests/connect.h"
#include "tools/host/launch.h"

static const char *const programs[] = {"cairn-metaserver", "cairn-chunkserver", "cairn-mount",
                                       "cairn"};
static const char *const letters[] = {"m", "c", "mount", "web"};

/* `cairn web` listens so far above the first metaserver's port: on 7080 in a machine's first
 * cluster. */
enum { WEB_PORT_OFFSET = 79 };

static bool is_server(enum dev_kind kind)
{
    return kind == DEV_META || kind == DEV_CHUNK;
}

void dev_daemon_name(struct dev_daemon d, char ret_name[DEV_NAME_MAX])
{
    if (!is_server(d.kind))
        (void)snprintf(ret_name, DEV_NAME_MAX, "%s", letters[d.kind]);
    else
        (void)snprintf(ret_name, DEV_NAME_MAX, "%s%u", letters[d.kind], d.number);
}

void dev_daemon_address(const struct dev_cluster *c, struct dev_daemon d, char *ret_text,
                        size_t size)
{
    if (d.kind == DEV_MOUNT)
        (void)snprintf(ret_text, size, "%s", c->mount);
    else
        (void)snprintf(ret_text, size, "127.0.0.1:%u", dev_daemon_port(c, d));
}

struct dev_daemon dev_daemon_at(const struct dev_cluster *c, enum dev_kind kind, unsigned index)
{
    if (!is_server(kind))
        return (struct dev_daemon){kind, 1};
    const struct dev_seat *seats = kind == DEV_META ? c->metas : c->chunks;
    return (struct dev_daemon){kind, seats[index].number};
}

unsigned dev_daemon_port(const struct dev_cluster *c, struct dev_daemon d)
{
    if (d.kind == DEV_WEB)
        return c->meta_port + WEB_PORT_OFFSET;
    const struct dev_seat *seats = d.kind == DEV_META ? c->metas : c->chunks;
    unsigned count = d.kind == DEV_META ? c->meta_count : c->chunk_count;
    for (unsigned i = 0; i < count; i++)
        if (seats[i].number == d.number)
            return seats[i].port;
    return 0; /* it was removed */
}

int dev_daemon_parse(const struct dev_cluster *c, const char *name, struct dev_daemon *ret_daemon,
                     struct err_text *why)
{
    char known[DEV_NAME_MAX];
    for (int kind = DEV_META; kind <= DEV_WEB; kind++) {
        unsigned count = kind == DEV_META ? c->meta_count : kind == DEV_CHUNK ? c->chunk_count : 1;
        for (unsigned i = 0; i < count; i++) {
            struct dev_daemon d = dev_daemon_at(c, (enum dev_kind)kind, i);
            dev_daemon_name(d, known);
            if (strcmp(known, name) == 0) {
                *ret_daemon = d;
                return 0;
            }
        }
    }
    return err_set(
        ERR_NO_ENTRY, why,
        "this cluster has no daemon '%.40s'; valid names are m1..m%u, c1..c%u, web and mount", name,
        c->meta_last, c->chunk_last);
}

static void file_of(const struct dev_cluster *c, struct dev_daemon d, const char *file,
                    char ret_path[DEV_PATH_MAX + 64])
{
    char name[DEV_NAME_MAX];
    dev_daemon_name(d, name);
    (void)snprintf(ret_path, DEV_PATH_MAX + 64, "%s/%s/%s", c->dir, name, file);
}

void dev_daemon_config(const struct dev_cluster *c, struct dev_daemon d,
                       char ret_path[DEV_PATH_MAX + 64])
{
    file_of(c, d, d.kind == DEV_META ? "metaserver.conf" : "chunkserver.conf", ret_path);
}

/* The word in the command line by which a process is known to be this daemon. */
static void mark_of(const struct dev_cluster *c, struct dev_daemon d,
                    char ret_mark[DEV_PATH_MAX + 64])
{
    if (!is_server(d.kind))
        (void)snprintf(ret_mark, DEV_PATH_MAX + 64, "%s", c->dir);
    else
        dev_daemon_config(c, d, ret_mark);
}

void dev_program_path(enum dev_kind kind, char ret_path[DEV_PATH_MAX + 64])
{
    static const char *const rooms[] = {"../metaserver", "../chunkserver", "../fuse", "../tools"};
    char self[DEV_PATH_MAX];
    ssize_t size = readlink("/proc/self/exe", self, sizeof self - 1);
    self[size > 0 ? size : 0] = '\0';
    char *slash = strrchr(self, '/');
    if (slash)
        *slash = '\0';
    /* Look beside this program, in an installation, and in a build tree. Otherwise use PATH. */
    const char *const places[] = {".", "../sbin", rooms[kind]};
    for (unsigned i = 0; i < 3; i++) {
        (void)snprintf(ret_path, DEV_PATH_MAX + 64, "%s/%s/%s", self, places[i], programs[kind]);
        if (access(ret_path, X_OK) == 0)
            return;
    }
    (void)snprintf(ret_path, DEV_PATH_MAX + 64, "%s", programs[kind]);
}

static dev_t device_of(const char *dir)
{
    struct stat st;
    return stat(dir, &st) == 0 ? st.st_dev : 0;
}

/* It does not wait for the cluster, which may be down. */
bool dev_mount_is_there(const struct dev_cluster *c)
{
    char cluster[CLUSTER_TEXT_MAX];
    int fd = dir_has_cairn(c->mount) ? open(c->mount, O_PATH | O_CLOEXEC) : -1;
    if (fd < 0)
        return false;
    bool is_there = cluster_of_fd(fd, cluster) == 0 && strcmp(cluster, c->dir) == 0;
    (void)close(fd);
    return is_there;
}

/* A struct launch, together with the texts that it points to. */
struct started {
    struct launch launch;
    const struct dev_cluster *c;
    dev_t before; /* the mount point's device; this cluster may be mounted there already */
    char name[DEV_NAME_MAX], program[DEV_PATH_MAX + 64], mark[DEV_PATH_MAX + 64];
    char log[DEV_PATH_MAX + 64], pid_file[DEV_PATH_MAX + 64];
    char address[32], state[DEV_PATH_MAX + 64];
    const char *argv[9];
};

/* True once the new mount has appeared. Its device differs from what was at the mount point
 * before. */
static bool is_mounted(void *arg)
{
    const struct started *s = arg;
    return dev_mount_is_there(s->c) && device_of(s->c->mount) != s->before;
}

static void describe(const struct dev_cluster *c, struct dev_daemon d, struct started *ret)
{
    struct started *s = ret;
    s->c = c;
    dev_daemon_name(d, s->name);
    dev_program_path(d.kind, s->program);
    mark_of(c, d, s->mark);
    file_of(c, d, "log", s->log);
    file_of(c, d, "pid", s->pid_file);
    s->argv[0] = programs[d.kind];
    s->argv[1] = d.kind == DEV_MOUNT ? "-f" : "--config";
    s->argv[2] = s->mark;
    s->argv[3] = d.kind == DEV_MOUNT ? c->mount : NULL;
    s->argv[4] = NULL;
    if (d.kind == DEV_WEB) {
        dev_daemon_address(c, d, s->address, sizeof s->address);
        file_of(c, d, "", s->state);
        const char *words[] = {s->argv[0], "web",     "--cluster", s->mark, "--listen",
                               s->address, "--state", s->state,    NULL};
        memcpy(s->argv, words, sizeof words);
    }
    s->launch = (struct launch){.name = s->name,
                                .program = s->program,
                                .argv = s->argv,
                                .mark = s->mark,
                                .log = s->log,
                                .pid_file = s->pid_file,
                                .is_ready = d.kind == DEV_MOUNT ? is_mounted : NULL,
                                .arg = s};
}

pid_t dev_daemon_pid(const struct dev_cluster *c, struct dev_daemon d)
{
    struct started s;
    describe(c, d, &s);
    return launch_pid(&s.launch);
}

int dev_daemon_start(const struct dev_cluster *c, struct dev_daemon d, struct err_text *why)
{
    struct started s;
    struct stat st;
    if (dev_daemon_pid(c, d) != 0) {
        if (d.kind != DEV_MOUNT || dev_mount_is_there(c))
            return 0;
        /* The mount was detached (umount -l). Its process waits for its last open file, or still
         * sends its writes. */
        int status = dev_daemon_stop(c, d, SIGTERM, DEV_MOUNT_STOP_MS, why);
        if (status != 0)
            return status;
    }
    if (d.kind == DEV_MOUNT && stat(c->mount, &st) != 0 && errno == ENOTCONN &&
        dir_has_cairn(c->mount))
        /* remove the dead mount of a process that was killed */
        (void)umount2(c->mount, MNT_DETACH);
    if (d.kind == DEV_WEB) {
        char dir[DEV_PATH_MAX + 64];
        file_of(c, d, "", dir);
        (void)mkdir(dir, 0755);
    }
    describe(c, d, &s);
    s.before = d.kind == DEV_MOUNT ? device_of(c->mount) : 0;
    return launch_start(&s.launch, why);
}

int dev_daemon_stop(const struct dev_cluster *c, struct dev_daemon d, int signal_number,
                    unsigned limit_ms, struct err_text *why)
{
    struct started s;
    describe(c, d, &s);
    return launch_stop(&s.launch, signal_number, limit_ms, why);
}
