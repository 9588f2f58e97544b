/* Options of cairn-chunkserver: loading and checking.
 *
 * Each disk is a target with a number. `data` in [node] defines the target 0, which has the
 * server's own name and address, and takes the place of disk 1. A line "N = DIRECTORY" in [targets]
 * defines a target that is called NAME.N, and listens on the server's port plus N - 1. */
#include "chunkserver/options.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "common/net/sock.h"
#include "common/base/banned.h"

#define ROW(...) CONF_ROW(struct options_values, __VA_ARGS__)
static const struct conf_option table[] = {CHUNKSERVER_OPTIONS(ROW)};
enum { TABLE_SIZE = sizeof table / sizeof table[0] };

/* `metaservers` is a list of addresses, or the path of a file that has one. */
static int addresses_load(struct options *o, struct err_text *why)
{
    struct disk_target_config *c = &o->config.common;
    const char *value = o->values.metaservers;
    struct err_text problem = {""};
    c->metaserver_file = value[0] == '/' ? value : NULL;
    int status = c->metaserver_file ? address_list_read(value, &o->addresses, &problem)
                                    : address_list_parse(value, &o->addresses, &problem);
    if (status == -ERR_IO) /* that text begins with the path */
        return err_set(ERR_CONFIG, why, "metaservers = %s", problem.text);
    if (status != 0)
        return err_set(ERR_CONFIG, why, "metaservers = %.100s: %s", value, problem.text);
    static_assert((int)ADDRESS_LIST_MAX <= (int)CHUNKSERVER_METASERVERS_MAX, "each list fits");
    for (unsigned i = 0; i < o->addresses.count; i++) {
        status = sock_check(o->addresses.address[i], why);
        if (status != 0)
            return status;
        c->metaservers[c->metaserver_count++] = o->addresses.address[i];
    }
    if (c->metaserver_count == 0)
        return err_set(ERR_CONFIG, why,
                       "metaservers is not set: list the metaserver addresses in [net], for "
                       "example: metaservers = 127.0.0.1:7001,127.0.0.1:7002");
    return 0;
}

/* Checks the advertised address: `address`, or else `listen`. A wildcard `listen` stands for the
 * local address that reaches the metaservers. To find that, one of them needs a numeric address. */
static int address_check(const struct options *o, struct err_text *why)
{
    const struct disk_target_config *c = &o->config.common;
    const char *advertised = o->values.address[0] ? o->values.address : o->values.listen;
    struct sock_address address;
    if (sock_parse_numeric(advertised, &address, NULL) != 0 || !sock_is_wildcard(&address))
        return sock_check(advertised, why);
    for (unsigned i = 0; i < c->metaserver_count && advertised == o->values.listen; i++)
        if (sock_parse_numeric(c->metaservers[i], &address, NULL) == 0)
            return 0;
    return err_set(ERR_CONFIG, why,
                   "%.40s is a wildcard address: set address = HOST:PORT in [net] to the address "
                   "that other hosts connect to",
                   advertised);
}

/* ---- targets ---- */

/* The number-th address from `listen` on; port 0 stays 0. */
static int address_of(const char *listen, unsigned number, char ret_address[TARGET_TEXT_MAX],
                      struct err_text *why)
{
    const char *colon = strrchr(listen, ':');
    char *end = NULL;
    unsigned long port = colon ? strtoul(colon + 1, &end, 10) : 0;
    unsigned step = number > 0 && port > 0 ? number - 1 : 0;
    /* The unnumbered target takes the address unparsed. An error shows when it listens. */
    if (number == 0)
        return snprintf(ret_address, TARGET_TEXT_MAX, "%s", listen) < TARGET_TEXT_MAX
                   ? 0
                   : err_set(ERR_CONFIG, why, "address '%.80s' is too long", listen);
    if (!colon || end == colon + 1 || *end != '\0' || port + step > 65535)
        return err_set(
            ERR_CONFIG, why,
            "listen '%.80s': no valid port for disk %u, which uses the listen port plus %u", listen,
            number, step);
    if (snprintf(ret_address, TARGET_TEXT_MAX, "%.*s:%lu", (int)(colon - listen), listen,
                 port + step) >= TARGET_TEXT_MAX)
        return err_set(ERR_CONFIG, why, "listen '%.80s' is too long", listen);
    return 0;
}

static int target_add(struct options *o, unsigned number, const char *data, struct err_text *why)
{
    struct daemon_config *c = &o->config;
    struct daemon_target *t = &c->targets[c->target_count];
    char suffix[16] = "";
    if (c->target_count == DAEMON_TARGETS_MAX)
        return err_set(ERR_CONFIG, why, "disk %u: a chunkserver supports at most %d disks", number,
                       DAEMON_TARGETS_MAX);
    if (number > 0)
        (void)snprintf(suffix, sizeof suffix, ".%u", number);
    *t = (struct daemon_target){.number = number, .data = data};
    if (snprintf(t->name, sizeof t->name, "%s%s", c->name, suffix) >= (int)sizeof t->name)
        return err_set(ERR_CONFIG, why, "name '%.60s...' is too long", c->name);
    c->target_count++;
    int status = address_of(c->listen, number, t->listen, why);
    if (status == 0 && o->values.address[0])
        status = address_of(o->values.address, number, t->address, why);
    return status;
}

/* Resolves symbolic links in the path, or in its parent if the path does not exist. */
static void resolve(const char *path, char ret_path[PATH_MAX])
{
    char parent[PATH_MAX], above[PATH_MAX];
    if (realpath(path, ret_path))
        return;
    (void)snprintf(parent, sizeof parent, "%s", path);
    for (size_t size = strlen(parent); size > 1 && parent[size - 1] == '/'; size--)
        parent[size - 1] = '\0';
    char *slash = strrchr(parent, '/');
    if (slash && slash > parent) {
        *slash = '\0';
        if (realpath(parent, above) &&
            snprintf(ret_path, PATH_MAX, "%s/%s", above, slash + 1) < PATH_MAX)
            return;
        *slash = '/';
    }
    (void)snprintf(ret_path, PATH_MAX, "%s", parent);
}

static bool is_within(const char *inner, const char *outer)
{
    size_t size = strlen(outer);
    return strncmp(inner, outer, size) == 0 &&
           (inner[size] == '/' || inner[size] == '\0' || (size > 0 && outer[size - 1] == '/'));
}

static int overlap_check(const struct daemon_target *a, const struct daemon_target *b,
                         struct err_text *why)
{
    char x[PATH_MAX], y[PATH_MAX];
    struct stat p, q;
    resolve(a->data, x);
    resolve(b->data, y);
    if (strcmp(x, y) == 0 || (stat(a->data, &p) == 0 && stat(b->data, &q) == 0 &&
                              p.st_dev == q.st_dev && p.st_ino == q.st_ino))
        return err_set(ERR_CONFIG, why, "disks %s and %s have the same directory %.100s", a->name,
                       b->name, b->data);
    if (is_within(x, y) || is_within(y, x))
        return err_set(ERR_CONFIG, why, "the directories of disks %s and %s are nested: %.80s",
                       a->name, b->name, b->data);
    return 0;
}

static int targets_take(struct options *o, struct err_text *why)
{
    const struct options_values *v = &o->values;
    struct daemon_config *c = &o->config;
    int status = v->data[0] ? target_add(o, 0, v->data, why) : 0;
    char *next = o->targets = strdup(v->target);
    CHECK(next != NULL);
    for (char *line; status == 0 && (line = strsep(&next, "\n"));) {
        char *end;
        if (*line == '\0')
            continue;
        unsigned long number = strtoul(line, &end, 10);
        const char *data = strchr(line, '=') + 1;
        if (*end != '=' || line[0] < '1' || line[0] > '9' || number > DAEMON_NUMBER_MAX)
            return err_set(ERR_CONFIG, why,
                           "invalid line '%.60s' in [targets]: expected a number from 1 to %d and "
                           "a directory, for example: 2 = /mnt/disk2/cairn",
                           line, DAEMON_NUMBER_MAX);
        if (number == 1 && v->data[0])
            return err_set(ERR_CONFIG, why,
                           "disk 1 is already defined by data in [node]; number the disks in "
                           "[targets] from 2, or remove data");
        if (*data == '\0')
            return err_set(ERR_CONFIG, why, "disk %lu in [targets] has no directory", number);
        status = target_add(o, (unsigned)number, data, why);
    }
    if (status == 0 && c->target_count == 0)
        return err_set(ERR_CONFIG, why,
                       "data is not set: set data in [node] to the data directory, or list one "
                       "directory per disk in [targets]");
    /* Only a single directory is checked now. Of several, one may be on a disk that is mounted
     * later. */
    if (status == 0 && c->target_count == 1)
        status = dir_check_place("data", c->targets[0].data, why);
    for (unsigned i = 1; status == 0 && i < c->target_count; i++)
        for (unsigned k = 0; status == 0 && k < i; k++)
            status = overlap_check(&c->targets[k], &c->targets[i], why);
    return status;
}

/* ---- the rest ---- */

static int check(struct options *o, struct err_text *why)
{
    const struct options_values *v = &o->values;
    struct disk_target_config *c = &o->config.common;
    o->log_file = v->log_file[0] ? v->log_file : NULL;
    if (log_level_parse(v->log_level, &o->level) != 0)
        return err_set(ERR_CONFIG, why, "log_level '%.60s' must be error, warn, info or debug",
                       v->log_level);
    if (v->name[0] == '\0')
        return err_set(ERR_CONFIG, why, "name is not set: give this server a name in [node]");
    if (!net_encrypt_parse(v->encrypt, &c->encrypt))
        return err_set(ERR_CONFIG, why, "encrypt '%.60s' must be yes, no or always", v->encrypt);
    if (!disk_class_parse(v->class, &c->disk_class))
        return err_set(ERR_CONFIG, why, "class '%.60s' must be " DISK_CLASS_NAMES, v->class);
    if (key_read_server(v->key_file, &o->key, why) != 0)
        return -ERR_CONFIG;
    c->cluster = o->key.cluster;
    o->config.name = v->name;
    o->config.listen = v->listen;
    c->host = v->host[0] ? v->host : v->name;
    c->reserve_per_mille = (uint32_t)v->reserve_per_mille;
    c->any_file_system = v->any_file_system != 0;
    c->worker_count = (unsigned)v->workers;
    c->stray_grace_ms = (uint32_t)v->stray_grace;
    c->inventory_ms = (uint32_t)v->inventory_every;
    if (!dir_has_place(v->log_file))
        return err_set(ERR_CONFIG, why, "log_file = %.160s: the directory does not exist",
                       v->log_file);
    int status = sock_check(v->listen, why);
    if (status == 0)
        status = targets_take(o, why);
    if (status == 0)
        status = addresses_load(o, why);
    return status == 0 ? address_check(o, why) : status;
}

int options_load(int argc, char **argv, struct options *ret_options,
                 struct conf_command *ret_command, struct err_text *why)
{
    *ret_options = (struct options){0};
    int status = conf_load(table, TABLE_SIZE, &ret_options->values, argc, argv, ret_command, why);
    if (status == 0 && ret_command->first_argument < argc && !ret_command->help)
        status = err_set(ERR_CONFIG, why, "unexpected argument '%.100s'; try --help",
                         argv[ret_command->first_argument]);
    if (status != 0 || ret_command->help || ret_command->version)
        return status;
    return check(ret_options, why);
}

void options_release(struct options *options)
{
    conf_release(table, TABLE_SIZE, &options->values);
    free(options->targets);
    options->targets = NULL;
}

void options_help(void)
{
    (void)printf(
        "usage: cairn-chunkserver --config FILE [--key=value ...]\n"
        "Store file contents for a Cairn cluster, on one or more disks (targets).\n\n"
        "  --config FILE            read options from FILE: `key = value` under [section]\n"
        "  --check-config           check the options and exit\n"
        "  --help, --version\n");
    conf_help(table, TABLE_SIZE);
}
