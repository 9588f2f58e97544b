/* The directory of a test cluster on one machine (dev_cluster.h): it reads and writes
 * cluster.ini, claims free ports, writes the daemons' configuration files, and adds and removes
 * servers. The processes are in dev_process.c. A *seat* is the number and the port of one
 * server. */
#include "tools/host/dev_cluster.h"

#include <dirent.h>
#include <arpa/inet.h>
#include <ctype.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/conf.h"
#include "common/base/dir.h"
#include "common/base/kernel.h"
#include "common/net/key.h"

#define DEV_OPTIONS(X)                                                            \
    X(cluster, replicas, NUMBER, "2", 1, 5, "replicas of every file")             \
    X(cluster, meta, NUMBER, "3", 1, DEV_META_MAX, "metaservers")                 \
    X(cluster, chunk, NUMBER, "4", 1, DEV_CHUNK_MAX, "chunkservers")              \
    X(cluster, targets, NUMBER, "1", 1, DEV_TARGETS_MAX, "disks per chunkserver") \
    X(cluster, metas, TEXT, "", 0, 0, "their numbers and ports")                  \
    X(cluster, meta_last, NUMBER, "0", 0, 1000, "highest number")                 \
    X(chunks, chunks, LIST, "", 0, 0, "number = port")                            \
    X(cluster, chunk_last, NUMBER, "0", 0, 1000000, "highest number")             \
    X(cluster, meta_port, NUMBER, "7001", 1, 65000, "port of m1")                 \
    X(cluster, chunk_port, NUMBER, "7101", 1, 65000, "port of c1")                \
    X(cluster, mount, TEXT, "", 0, 0, "mount point")
struct dev_options {
    DEV_OPTIONS(CONF_FIELD)
};
#define ROW(...) CONF_ROW(struct dev_options, __VA_ARGS__)
static const struct conf_option dev_table[] = {DEV_OPTIONS(ROW)};
enum { DEV_TABLE_SIZE = sizeof dev_table / sizeof dev_table[0] };

static int write_text(const char *path, const char *text, struct err_text *why)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    size_t size = strlen(text);
    if (fd < 0 || write(fd, text, size) != (ssize_t)size || fsync(fd) != 0) {
        int status = err_set(ERR_IO, why, "cannot write %.180s: %s", path, strerror(errno));
        if (fd >= 0)
            (void)close(fd);
        return status;
    }
    (void)close(fd);
    return 0;
}

static int make_dir(const char *path, struct err_text *why)
{
    struct stat st;
    if (mkdir(path, 0755) == 0 || (errno == EEXIST && stat(path, &st) == 0 && S_ISDIR(st.st_mode)))
        return 0;
    return err_set(ERR_IO, why, "cannot create the directory %.180s: %s", path, strerror(errno));
}

static void path_in(const struct dev_cluster *c, char ret_path[DEV_PATH_MAX + 64], const char *dir,
                    const char *file)
{
    (void)snprintf(ret_path, DEV_PATH_MAX + 64, "%s/%s%s%s", c->dir, dir, *file ? "/" : "", file);
}

/* ---- cluster.ini ---- */

/* Formats the seats. `between` separates a number from its port, and `behind` separates two
 * seats. */
static void list_seats(const struct dev_seat *seats, unsigned count, const char *between,
                       const char *behind, char ret_text[DEV_CHUNK_MAX * 16])
{
    ret_text[0] = '\0';
    for (unsigned i = 0, at = 0; i < count; i++)
        at += (unsigned)snprintf(ret_text + at, DEV_CHUNK_MAX * 16 - at, "%s%u%s%u",
                                 i ? behind : "", seats[i].number, between, seats[i].port);
}

static int save(const struct dev_cluster *c, struct err_text *why)
{
    char path[DEV_PATH_MAX + 64], text[DEV_PATH_MAX + 1024 + 2 * DEV_CHUNK_MAX * 16];
    char metas[DEV_CHUNK_MAX * 16], chunks[DEV_CHUNK_MAX * 16];
    list_seats(c->metas, c->meta_count, ":", " ", metas);
    /* Each chunkserver gets a line of its own, because inih reads only 200 bytes of a line. */
    list_seats(c->chunks, c->chunk_count, "=", "\n", chunks);
    (void)snprintf(text, sizeof text,
                   "; made by `cairn dev up`\n[cluster]\nreplicas = %u\nmeta = %u\n"
                   "metas = %s\nmeta_last = %u\nchunk = %u\ntargets = %u\nchunk_last = "
                   "%u\nmeta_port = %u\nchunk_port = %u\n"
                   "mount = %s\n[chunks]\n%s\n",
                   c->copies, c->meta_count, metas, c->meta_last, c->chunk_count, c->target_count,
                   c->chunk_last, c->meta_port, c->chunk_port, c->mount, chunks);
    path_in(c, path, "cluster.ini", "");
    return write_text(path, text, why);
}

static void number_daemons(struct dev_cluster *c)
{
    for (unsigned i = 0; i < c->meta_count; i++)
        c->metas[i] = (struct dev_seat){i + 1, c->meta_port + i};
    for (unsigned i = 0; i < c->chunk_count; i++)
        c->chunks[i] = (struct dev_seat){i + 1, c->chunk_port + i * c->target_count};
    c->meta_last = c->meta_count;
    c->chunk_last = c->chunk_count;
}

static bool parse_seats(struct dev_seat *seats, unsigned count, const char *text)
{
    for (unsigned i = 0; i < count; i++) {
        char *end;
        seats[i].number = (unsigned)strtoul(text, &end, 10);
        if (end == text || (*end != ':' && *end != '=') || seats[i].number == 0)
            return false;
        text = end + 1;
        seats[i].port = (unsigned)strtoul(text, &end, 10);
        if (end == text || seats[i].port == 0 || seats[i].port > 65535)
            return false;
        text = end + strspn(end, " \n");
        if (*text == '\0' && i + 1 < count)
            return false;
    }
    return *text == '\0';
}

int dev_cluster_load(const char *dir, struct dev_cluster *ret_cluster, struct err_text *why)
{
    struct dev_cluster c = {0};
    struct dev_options values = {0};
    struct conf_command command;
    char path[DEV_PATH_MAX + 64], program[] = "cairn", option[] = "--config";
    if (!realpath(dir, c.dir))
        return err_set(ERR_NO_ENTRY, why, "%.180s: %s", dir, strerror(errno));
    path_in(&c, path, "cluster.ini", "");
    if (access(path, R_OK) != 0)
        return err_set(ERR_NO_ENTRY, why,
                       "%.120s contains no cluster; create one with: cairn dev up --dir %.60s", dir,
                       dir);
    char *argv[] = {program, option, path, NULL};
    /* cluster.ini is the truth here: a variable meant for a daemon must not change it. */
    for (size_t i = 0; i < DEV_TABLE_SIZE; i++) {
        char variable[64] = "CAIRN_";
        for (size_t at = 6, k = 0; dev_table[i].key[k] && at < sizeof variable - 1; at++, k++)
            variable[at] = (char)toupper((unsigned char)dev_table[i].key[k]);
        (void)unsetenv(variable);
    }
    int status = conf_load(dev_table, DEV_TABLE_SIZE, &values, 3, argv, &command, why);
    if (status == 0) {
        c.copies = (unsigned)values.replicas;
        c.meta_count = (unsigned)values.meta;
        c.chunk_count = (unsigned)values.chunk;
        c.target_count = (unsigned)values.targets;
        c.meta_port = (unsigned)values.meta_port;
        c.chunk_port = (unsigned)values.chunk_port;
        (void)snprintf(c.mount, sizeof c.mount, "%s", values.mount);
        c.meta_last = (unsigned)values.meta_last;
        c.chunk_last = (unsigned)values.chunk_last;
        if (!parse_seats(c.metas, c.meta_count, values.metas) ||
            !parse_seats(c.chunks, c.chunk_count, values.chunks))
            status = err_set(ERR_CONFIG, why, "%.180s: metas or chunks is malformed", path);
    }
    if (status == 0)
        *ret_cluster = c;
    conf_release(dev_table, DEV_TABLE_SIZE, &values);
    return status;
}

int dev_cluster_set_mount(struct dev_cluster *c, const char *mount, struct err_text *why)
{
    if (!realpath(mount, c->mount)) {
        int problem = errno;
        c->mount[0] = '\0';
        return err_set(ERR_NO_ENTRY, why, "mount point %.180s: %s", mount, strerror(problem));
    }
    return save(c, why);
}

/* ---- making one ---- */

enum {
    PORT_BLOCK = 100, /* from the first metaserver's port to the first chunkserver's */
    PORT_END = 32000, /* a little higher begin the ports that the kernel gives to connections */
};

static bool port_is_free(unsigned port)
{
    int one = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    if (fd < 0)
        return false;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    bool is_free = bind(fd, (struct sockaddr *)&address, sizeof address) == 0;
    (void)close(fd);
    return is_free;
}

/* A port looks free until its daemon listens. So a command first claims the block of ports that it
 * lies in. The claim is an abstract socket: the kernel gives its name to one process of a network,
 * and frees it when that process ends. Returns the socket, or -1. */
static int claim_block(unsigned block)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void)snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "cairn-dev-ports-%u", block);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof address) == 0)
        return fd;
    (void)close(fd);
    return -1;
}

/* Claims all of these ports until the process ends, or none. */
static bool claim_ports(unsigned first, unsigned count)
{
    int claims[PORT_END / PORT_BLOCK];
    unsigned claim_count = 0;
    bool is_ours = true;
    for (unsigned port = first; is_ours && port < first + count; port++) {
        if (port == first || port % PORT_BLOCK == 0) {
            claims[claim_count] = claim_block(port / PORT_BLOCK);
            is_ours = claims[claim_count] >= 0;
            claim_count += is_ours;
        }
        is_ours = is_ours && port_is_free(port);
    }
    while (!is_ours && claim_count > 0)
        (void)close(claims[--claim_count]);
    return is_ours;
}

/* Claims `count` free ports in a row, and returns the first, or 0. It tries `first` and then every
 * second block: metaservers and chunkservers take turns. */
static unsigned free_ports(unsigned first, unsigned count)
{
    for (unsigned base = first; base + count < PORT_END; base += 2 * PORT_BLOCK)
        if (claim_ports(base, count))
            return base;
    return 0;
}

/* Formats the addresses of the metaservers: "127.0.0.1:7001", or "1=127.0.0.1:7001" if
 * `numbered`. */
static void list_metas(const struct dev_cluster *c, bool numbered, const char *separator,
                       char ret_text[DEV_META_MAX * 32])
{
    ret_text[0] = '\0';
    for (unsigned i = 0, at = 0; i < c->meta_count; i++) {
        char number[16] = "";
        if (numbered)
            (void)snprintf(number, sizeof number, "%u=", c->metas[i].number);
        at += (unsigned)snprintf(ret_text + at, DEV_META_MAX * 32 - at, "%s%s127.0.0.1:%u",
                                 i ? separator : "", number, c->metas[i].port);
    }
}

/* The configuration line for CAIRN_ENCRYPT, or "". The daemons start without CAIRN_ variables,
 * so the setting must be in their files. Only chunkservers get the value "no". */
static const char *wanted_encrypt(enum dev_kind kind, char ret_line[64])
{
    const char *wanted = getenv("CAIRN_ENCRYPT");
    ret_line[0] = '\0';
    if (wanted && *wanted && (kind == DEV_CHUNK || strcmp(wanted, "no") != 0))
        (void)snprintf(ret_line, 64, "encrypt = %.40s\n", wanted);
    return ret_line;
}

static int write_metaserver(const struct dev_cluster *c, unsigned index, bool joins,
                            struct err_text *why)
{
    char dir[DEV_NAME_MAX], path[DEV_PATH_MAX + 64], text[3 * DEV_PATH_MAX + 1024];
    char peers[DEV_META_MAX * 32], encrypt[64];
    unsigned number = c->metas[index].number;
    list_metas(c, true, ",", peers);
    dev_daemon_name((struct dev_daemon){DEV_META, number}, dir);
    path_in(c, path, dir, "");
    int status = make_dir(path, why);
    (void)snprintf(text, sizeof text,
                   "; made by `cairn dev up`; see cairn-metaserver --help\n[node]\nid = %u\n"
                   "key_file = %s/key\ndata = %s/data\njoin = %s\n[net]\n%slisten = 127.0.0.1:%u\n"
                   "peers = %s\n[cluster]\nreplicas = %u\ninitial_targets = %u\ndown_out = 10s\n",
                   number, c->dir, path, joins ? "yes" : "no", wanted_encrypt(DEV_META, encrypt),
                   c->metas[index].port, peers, c->copies, c->chunk_count * c->target_count);
    path_in(c, path, dir, "metaserver.conf");
    return status != 0 ? status : write_text(path, text, why);
}

/* One directory: `data = ...`. Several: a list of targets. */
static void list_targets(const struct dev_cluster *c, const char *path, char *ret_text, size_t size)
{
    if (c->target_count == 1) {
        (void)snprintf(ret_text, size, "data = %s/data\n", path);
        return;
    }
    size_t at = (size_t)snprintf(ret_text, size, "[targets]\n");
    for (unsigned i = 1; i <= c->target_count && at < size; i++)
        at += (size_t)snprintf(ret_text + at, size - at, "%u = %s/data%u\n", i, path, i);
}

static int write_chunkserver(const struct dev_cluster *c, unsigned index, struct err_text *why)
{
    enum { LIST_SIZE = DEV_TARGETS_MAX * (DEV_PATH_MAX + 64) };
    unsigned number = c->chunks[index].number;
    char dir[DEV_NAME_MAX], path[DEV_PATH_MAX + 64], metas[DEV_META_MAX * 32];
    char encrypt[64];
    char *targets = malloc(LIST_SIZE), *text = malloc(LIST_SIZE + DEV_PATH_MAX + 1024);
    list_metas(c, false, ",", metas);
    dev_daemon_name((struct dev_daemon){DEV_CHUNK, number}, dir);
    path_in(c, path, dir, "");
    int status = targets && text ? make_dir(path, why) : -ERR_NO_MEMORY;
    if (status == 0) {
        list_targets(c, path, targets, LIST_SIZE);
        (void)snprintf(
            text, LIST_SIZE + DEV_PATH_MAX + 1024,
            "; made by `cairn dev up`; see cairn-chunkserver --help\n[node]\nname = c%u\n"
            "key_file = %s/key\n; every dev chunkserver counts as a host of its own\nhost = c%u\n"
            "%s[net]\n%slisten = 127.0.0.1:%u\nmetaservers = %s\n"
            "[store]\nreserve_per_mille = 10\n%s",
            number, c->dir, number, targets, wanted_encrypt(DEV_CHUNK, encrypt),
            c->chunks[index].port, metas,
            kernel_copy_on_write_name(path) ? "any_file_system = yes\n" : "");
        path_in(c, path, dir, "chunkserver.conf");
        status = write_text(path, text, why);
    }
    free(targets);
    free(text);
    return status;
}

static int write_addresses(const struct dev_cluster *c, struct err_text *why)
{
    char path[DEV_PATH_MAX + 64], metas[DEV_META_MAX * 32], text[DEV_META_MAX * 32 + 2];
    list_metas(c, false, "\n", metas);
    (void)snprintf(text, sizeof text, "%s\n", metas);
    path_in(c, path, "metaservers", "");
    return write_text(path, text, why);
}

static int make_key(const struct dev_cluster *c, struct err_text *why)
{
    char path[DEV_PATH_MAX + 64];
    struct key key = key_make();
    path_in(c, path, "key", "");
    return key_write(path, &key, why);
}

/* True for a name that may exist before the cluster does: the mount point `mnt`, or the
 * directory of a server, such as c1 or m1. */
static bool is_prepared_name(const char *name)
{
    size_t digits = strspn(name + 1, "0123456789");
    return strcmp(name, "mnt") == 0 ||
           ((name[0] == 'c' || name[0] == 'm') && digits > 0 && name[1 + digits] == '\0');
}

/* True if the directory holds only a mount point and directories of servers. The operator may have
 * mounted disks there, or a failed attempt has left them. */
static bool is_prepared(const char *dir)
{
    DIR *d = opendir(dir);
    bool good = d != NULL;
    for (struct dirent *e; good && (e = readdir(d)) != NULL;)
        good = strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0 ||
               is_prepared_name(e->d_name);
    if (d)
        (void)closedir(d);
    return good;
}

int dev_cluster_make(const char *dir, const struct dev_cluster *wanted,
                     struct dev_cluster *ret_cluster, struct err_text *why)
{
    struct dev_cluster c = *wanted;
    char path[DEV_PATH_MAX + 64];
    if (c.target_count == 0)
        c.target_count = 1;
    if (c.copies > c.chunk_count)
        return err_set(ERR_CONFIG, why, "%u replicas need at least %u chunkservers, not %u",
                       c.copies, c.copies, c.chunk_count);
    int status = make_dir(dir, why);
    if (status != 0)
        return status;
    if (!realpath(dir, c.dir))
        return err_set(ERR_IO, why, "%.180s: %s", dir, strerror(errno));
    if (!is_prepared(dir))
        return err_set(
            ERR_REFUSED, why,
            "%.120s is not empty and contains no cluster; specify an empty or new directory", dir);
    c.meta_port = free_ports(7001, c.meta_count);
    c.chunk_port = free_ports(7101, c.chunk_count * c.target_count);
    if (c.meta_port == 0 || c.chunk_port == 0)
        return err_set(ERR_ADDRESS_IN_USE, why,
                       "no free ports between 7001 and 32000 on 127.0.0.1");
    number_daemons(&c);
    for (unsigned i = 0; status == 0 && i < c.meta_count; i++)
        status = write_metaserver(&c, i, false, why);
    for (unsigned i = 0; status == 0 && i < c.chunk_count; i++)
        status = write_chunkserver(&c, i, why);
    path_in(&c, path, "mount", "");
    if (status == 0)
        status = make_dir(path, why);
    if (status == 0)
        status = write_addresses(&c, why);
    if (status == 0)
        status = make_key(&c, why);
    if (status == 0)
        status = save(&c, why); /* last: a directory with cluster.ini is whole */
    if (status == 0)
        *ret_cluster = c;
    return status;
}

/* ---- adding and removing a metaserver ---- */

/* Replaces the line `key = ...` of a configuration; whatever a person changed besides stays. */
static int replace_value(const struct dev_cluster *c, const char *dir, const char *file,
                         const char *key, const char *value, struct err_text *why)
{
    char path[DEV_PATH_MAX + 64], text[16384], changed[sizeof text + DEV_META_MAX * 32];
    path_in(c, path, dir, file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : read(fd, text, sizeof text - 1);
    if (fd >= 0)
        (void)close(fd);
    if (size < 0)
        return err_set(ERR_IO, why, "cannot read %.180s: %s", path, strerror(errno));
    text[size] = '\0';
    size_t at = 0, length = strlen(key);
    for (char *line = text, *next; *line; line = next) {
        next = line + strcspn(line, "\n");
        next += *next == '\n';
        bool is_it =
            strncmp(line, key, length) == 0 && (line[length] == ' ' || line[length] == '=');
        if (is_it)
            at += (size_t)snprintf(changed + at, sizeof changed - at, "%s = %s\n", key, value);
        else
            at += (size_t)snprintf(changed + at, sizeof changed - at, "%.*s", (int)(next - line),
                                   line);
        if (at >= sizeof changed)
            return err_set(ERR_LIMIT, why, "%.180s is too long", path);
    }
    changed[at] = '\0';
    return write_text(path, changed, why);
}

/* Writes the list of metaservers into each configuration, for the next start. Running daemons learn
 * it from the leader. */
static int write_lists(const struct dev_cluster *c, struct err_text *why)
{
    char peers[DEV_META_MAX * 32], metas[DEV_META_MAX * 32], name[DEV_NAME_MAX];
    list_metas(c, true, ",", peers);
    list_metas(c, false, ",", metas);
    int status = write_addresses(c, why);
    for (unsigned i = 0; status == 0 && i < c->meta_count; i++) {
        dev_daemon_name(dev_daemon_at(c, DEV_META, i), name);
        status = replace_value(c, name, "metaserver.conf", "peers", peers, why);
    }
    for (unsigned i = 0; status == 0 && i < c->chunk_count; i++) {
        dev_daemon_name(dev_daemon_at(c, DEV_CHUNK, i), name);
        status = replace_value(c, name, "chunkserver.conf", "metaservers", metas, why);
    }
    return status == 0 ? save(c, why) : status;
}

int dev_cluster_add_meta(struct dev_cluster *c, struct dev_daemon *ret_daemon, struct err_text *why)
{
    if (c->meta_count == DEV_META_MAX)
        return err_set(ERR_LIMIT, why, "there are already %u metaservers; the maximum is %d",
                       c->meta_count, DEV_META_MAX);
    unsigned number = c->meta_last + 1;
    unsigned port = free_ports(c->meta_port + number - 1, 1);
    if (port == 0)
        return err_set(ERR_ADDRESS_IN_USE, why, "no free port on 127.0.0.1");
    c->metas[c->meta_count].number = number;
    c->metas[c->meta_count++].port = port;
    c->meta_last = number;
    int status = write_metaserver(c, c->meta_count - 1, true, why);
    if (status == 0)
        status = write_lists(c, why);
    if (status == 0)
        *ret_daemon = dev_daemon_at(c, DEV_META, c->meta_count - 1);
    return status;
}

int dev_cluster_remove_meta(struct dev_cluster *c, unsigned number, struct err_text *why)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < c->meta_count; i++)
        if (c->metas[i].number != number)
            c->metas[kept++] = c->metas[i];
    c->meta_count = kept;
    return write_lists(c, why);
}

/* ---- adding and removing a chunkserver ---- */

int dev_cluster_add_chunk(struct dev_cluster *c, struct dev_daemon *ret_daemon,
                          struct err_text *why)
{
    if (c->chunk_count == DEV_CHUNK_MAX)
        return err_set(ERR_LIMIT, why,
                       "there are already %u chunkservers; the maximum for a test cluster is %d",
                       c->chunk_count, DEV_CHUNK_MAX);
    unsigned number = c->chunk_last + 1;
    unsigned port = free_ports(c->chunk_port + (number - 1) * c->target_count, c->target_count);
    if (port == 0)
        return err_set(ERR_ADDRESS_IN_USE, why, "no free port on 127.0.0.1");
    c->chunks[c->chunk_count++] = (struct dev_seat){number, port};
    c->chunk_last = number;
    int status = write_chunkserver(c, c->chunk_count - 1, why);
    if (status == 0)
        status = save(c, why);
    if (status == 0)
        *ret_daemon = dev_daemon_at(c, DEV_CHUNK, c->chunk_count - 1);
    return status;
}

int dev_cluster_remove_chunk(struct dev_cluster *c, unsigned number, struct err_text *why)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < c->chunk_count; i++)
        if (c->chunks[i].number != number)
            c->chunks[kept++] = c->chunks[i];
    c->chunk_count = kept;
    return save(c, why);
}
