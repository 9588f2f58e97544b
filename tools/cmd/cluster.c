/* Sets up clusters on several machines. cairn cluster init founds a cluster, cairn token prints a
 * line for another server, and cairn join makes this machine a server or a client with such a line.
 * The steps that start the daemons are in tools/host. */
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/base/kernel.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/host/host_enter.h"
#include "tools/host/host_place.h"
#include "tools/host/join_key.h"
#include "tools/host/join_line.h"

#include "common/base/banned.h"

enum {
    SHORT_ID = 8,
    SHARDS_DEFAULT = 16384, /* enough for 2,000 disks; the number can never be changed */
    SHARDS_MIN = 64,
    SHARDS_MAX = 65536, /* what the disk formats have room for */
};

/* ---- what all of them need ---- */

/* Describes this machine by the command's options, and checks its disks. `toward` is as in
 * host_find. */
static struct host *find_host(const struct arguments *a, const char *toward)
{
    const char **mount_points = scratch(REPEATED_MAX * sizeof *mount_points);
    struct host_place *places = scratch(REPEATED_MAX * sizeof *places);
    struct host *h = scratch(sizeof *h);
    struct err_text why = {""};
    h->disks = mount_points;
    (void)umask(022); /* the daemons are another user, and read what is made here */
    die_if_error(host_find(option_text(a, "address"), toward, h, &why), &why);
    if (class_choose(a, &h->choice) != EXIT_GOOD || zone_choose(a, &h->place) != EXIT_GOOD)
        exit_if_failed(EXIT_USAGE); /* they have printed why */
    if (h->choice.is_named && a->repeated_count == 0)
        die(EXIT_USAGE, "--class applies only to disks that you specify with --disk");
    const char *unfit = a->repeated_count == 0 ? kernel_copy_on_write_name(HOST_DATA) : NULL;
    if (unfit && !host_has_cluster() && !option_given(a, "metadata-only"))
        die(EXIT_REFUSED,
            "refused: %s has %s, where overwrites need space, so a full disk would count as "
            "failed\n"
            "  name a disk with XFS: --disk DIR",
            HOST_DATA, unfit);
    for (unsigned i = 0; i < a->repeated_count; i++) {
        const char *word = a->repeated[i].value;
        exit_if_failed(host_place_check(h, word, &places[i]));
        for (unsigned k = 0; k < i; k++)
            if (places[k].device == places[i].device && host_place_is_blank(places[i].path))
                exit_if_failed(host_place_refuse_shared(word, mount_points[k]));
        mount_points[h->disk_count++] = word[0] == '/' ? word : places[i].mount_point;
    }
    return h;
}

/* The start of the id of the key's cluster. */
static const char *short_id(const struct key *key)
{
    char id[UUID_TEXT_SIZE];
    uuid_format(&key->cluster, id);
    return fmt("%.*s", SHORT_ID, id);
}

/* Reads this machine's key. Returns false if there is none. */
static bool read_own_key(struct key *ret_key)
{
    struct err_text why = {""};
    int status = host_key(ret_key, &why);
    if (status != -ERR_NO_ENTRY)
        die_if_error(status, &why);
    return status == 0;
}

/* Refuses a disk that has data of another cluster than `wanted`, which is NULL for a new cluster
 * (S24). The disks of the cluster `leaving` are no obstacle. It may be NULL. */
static void check_disks(const struct host *h, const struct uuid *wanted, const struct uuid *leaving)
{
    char path[HOST_PATH_MAX];
    bool takes_system_disk = h->disk_count == 0 && !h->is_metadata_only && !host_has_chunkserver();
    for (unsigned i = 0; i < (takes_system_disk ? 1 : h->disk_count); i++) {
        host_disk_path(h, i, path);
        if (host_place_is_foreign(path, leaving))
            exit_if_failed(host_place_check_cluster(path, wanted));
    }
}

/* ---- init and token ---- */

/* Writes the files of the first server. The key is last: with it the cluster exists. */
static struct key found_cluster(const struct host *h)
{
    struct err_text why = {""};
    struct client_cluster cluster = {.count = 1, .key = key_make()};
    host_at(h, HOST_META_PORT, cluster.address[0]);
    die_if_error(host_write_meta(h, 1, false, &why), &why);
    die_if_error(host_write_list(h, &cluster, &why), &why);
    die_if_error(host_take_key(h, &cluster.key, &why), &why);
    command_note_change();
    return cluster.key;
}

/* An earlier run may have been broken off, or a port was in use. */
static bool was_founded_here(const struct host *h)
{
    char own[CLIENT_ADDRESS_SIZE];
    struct client_cluster cluster;
    host_at(h, HOST_META_PORT, own);
    return host_has_cluster() && client_cluster_parse(CLIENT_DIR_DEFAULT, &cluster, NULL) == 0 &&
           cluster.count == 1 && strcmp(cluster.address[0], own) == 0;
}

#define HOST_OPTIONS                                                                            \
    {"disk", 0, OPTION_LIST, "DIRECTORY",                                                       \
     "mount point of a disk for file data; repeat for each disk"},                              \
        OPTION_CLASS, OPTION_ZONE, OPTION_RACK,                                                 \
    {                                                                                           \
        "address", 0, OPTION_VALUE, "HOST", "address at which other servers reach this machine" \
    }

static int run_cluster_init(const struct arguments *a)
{
    struct key key;
    struct client_cluster cluster;
    struct err_text why = {""};
    unsigned shards = option_number_or_die(a, "shards", SHARDS_DEFAULT, SHARDS_MIN, SHARDS_MAX);
    if ((shards & (shards - 1)) != 0)
        die(EXIT_USAGE, "--shards: %u is not a power of two", shards);
    unsigned replicas = 0;
    if (option_given(a, "replicas"))
        replicas = option_number_or_die(a, "replicas", 0, 1, COPIES_MAX);
    struct host *h = find_host(a, NULL);
    h->shard_count = shards;
    h->replicas = replicas;
    bool is_repeated = read_own_key(&key);
    if (is_repeated && !was_founded_here(h))
        die(EXIT_REFUSED,
            "this machine already belongs to cluster %s\n"
            "  to see that cluster: sudo cairn status\n"
            "  to add another server to it: sudo cairn token",
            short_id(&key));
    check_disks(h, is_repeated ? &key.cluster : NULL, NULL);
    exit_if_failed(enter_check_alone(h, false));

    exit_if_failed(zone_store(&h->place));
    if (!is_repeated)
        key = found_cluster(h);
    enter_say("key", KEY_FILE_DEFAULT);
    die_if_error(host_start(h, DEV_META, &why), &why);
    exit_if_failed(enter_metadata(h, &key));
    if (is_repeated) /* the cluster may have zones or disk classes by now */
        exit_if_failed(enter_check(h));
    exit_if_failed(enter_chunks(h, &key));
    if (h->choice.disk_class != CLASS_DEFAULT)
        enter_say("files",
                  "cannot be stored without disks of class default until you run: sudo cairn "
                  "storage set cairn:/ --disks %s",
                  disk_class_name(h->choice.disk_class));
    if (cluster_fetch_addresses(CLIENT_DIR_DEFAULT, &cluster, &why) != 0)
        die(EXIT_NO_LEADER, "%s", why.text);
    return join_line_print(&cluster, NULL, NULL, false);
}

const struct command command_cluster_init = {
    .name = "init",
    .run = run_cluster_init,
    .usage = "[--disk DIRECTORY]... [--class CLASS] [--zone NAME] [--rack NAME] "
             "[--address HOST] [--replicas N] [--shards N]",
    .summary = "create a cluster with this machine as its first server, and print a join line",
    .examples = "sudo cairn cluster init --disk /mnt/d1 --disk /mnt/d2\n",
    .options = {HOST_OPTIONS,
                {"replicas", 0, OPTION_VALUE, "N",
                 "replicas of each file (default 3, or 2 with fewer than three servers)"},
                {"shards", 0, OPTION_VALUE, "N",
                 "a power of two; cannot be changed later (default 16384, for up to 2,000 disks)"}},
};

static int run_token(const struct arguments *a)
{
    struct client_cluster cluster;
    struct err_text why = {""};
    (void)a;
    int status = cluster_fetch_addresses(CLIENT_DIR_DEFAULT, &cluster, &why);
    if (status == 0 && !key_is_server(&cluster.key))
        status = err_set(ERR_PERMISSION, &why, "this host has a client key, not a server key");
    if (status != 0)
        die_saying(status,
                   "cannot create a join line on this machine: %s\n"
                   "  run this on a server of the cluster: sudo cairn token",
                   why.text);
    return join_line_print(&cluster, NULL, NULL, false);
}

const struct command command_token = {
    .name = "token",
    .run = run_token,
    .usage = "",
    .summary = "print a join line for a new server; it is valid for one day",
    .examples = "sudo cairn token\nsudo cairn token | ssh n4 sudo cairn join -\n",
};

/* ---- join ---- */

static void read_join_line(const char *word, struct client_cluster *ret_cluster,
                           struct uuid *ret_client)
{
    char line[JOIN_LINE_SIZE];
    struct err_text why = {""};
    int code = join_line_take(word, line);
    int status = code == EXIT_GOOD ? join_line_read(line, ret_cluster, ret_client, &why) : 0;
    OPENSSL_cleanse(line, sizeof line);
    exit_if_failed(code);
    die_if_error(status, &why);
}

[[noreturn]] static void refuse_other_key(const struct key *own)
{
    die(EXIT_REFUSED,
        "this machine has the key of another cluster, %s\n"
        "  if you no longer need that key: sudo rm " KEY_FILE_DEFAULT,
        short_id(own));
}

/* Finds out whether this machine's own cluster has files or other servers. Prints any error, and
 * returns an exit code. */
static int ask_own_is_used(const struct host *h, bool *ret_is_used)
{
    struct blocking_client *client;
    struct err_text why = {""};
    struct msg_status_r s;
    struct rec_target_status t;
    int code = connect_admin(CLIENT_DIR_DEFAULT, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = status_fetch(client, scratch_bytes(), &s, &why);
    (void)blocking_stop(client);
    if (status != 0)
        return complain(
            status,
            "cannot get the status of the cluster that this machine already belongs to (%s)",
            why.text);
    *ret_is_used = s.file_count > 0 || s.metas.count > 1;
    while (rec_target_status_next(&s.targets.raw, &t))
        *ret_is_used |= t.address.size < strlen(h->address) ||
                        memcmp(t.address.data, h->address, strlen(h->address)) != 0;
    return EXIT_GOOD;
}

/* This machine's own cluster may be set aside if it has no files and no other servers. The operator
 * may have run `cluster init` on each machine by mistake (S24). */
static void check_own_is_unused(const struct host *h, const struct key *own)
{
    bool is_used = true;
    if (!host_has_cluster())
        refuse_other_key(own);
    int code = ask_own_is_used(h, &is_used);
    if (code != EXIT_GOOD)
        die((enum exit_code)code,
            "this machine belongs to cluster %s, which does not respond, so it is unknown whether "
            "that cluster has files\n"
            "  start cairn-metaserver and cairn-chunkserver on this machine, then try again",
            short_id(own));
    if (is_used)
        die(EXIT_REFUSED,
            "this machine belongs to cluster %s, which has files or other servers; nothing was "
            "changed\n  to see it: sudo cairn status",
            short_id(own));
}

static void set_own_aside(const struct host *h, const struct key *own)
{
    const char *id = short_id(own);
    struct err_text why = {""};
    command_note_change();
    die_if_error(host_set_aside(h, &own->cluster, id, &why), &why);
    enter_say("set aside",
              "this machine's previous cluster %s had no files; its directories are kept as *.%s",
              id, id);
}

/* Writes this machine's list of metaservers, merged with the addresses of the join line. */
static int write_merged_list(const struct host *h, const struct client_cluster *line, bool is_known,
                             struct err_text *why)
{
    struct client_cluster all;
    if (!is_known || client_cluster_parse(CLIENT_DIR_DEFAULT, &all, NULL) != 0)
        all.count = 0;
    for (unsigned i = 0; i < line->count; i++) {
        unsigned at = 0;
        while (at < all.count && strcmp(all.address[at], line->address[i]) != 0)
            at++;
        if (at == all.count && at < CLIENT_ADDRESSES_MAX)
            memcpy(all.address[all.count++], line->address[i], CLIENT_ADDRESS_SIZE);
    }
    return host_write_list(h, &all, why);
}

/* Stores the list of metaservers and the key, which came `from` that metaserver. "": this machine
 * has the key already, from an interrupted run or a copy by hand. `h` is NULL on a client. */
static void store_key(const struct host *h, const struct client_cluster *line, const char *from,
                      const struct key *key)
{
    struct err_text why = {""};
    bool is_known = !*from;
    die_if_error(write_merged_list(h, line, is_known, &why), &why);
    die_if_error(host_take_key(h, key, &why), &why);
    enter_say("key", "%s%s, cluster %s", is_known ? KEY_FILE_DEFAULT : "from ", from,
              short_id(key));
}

/* ---- join, as a client ---- */

/* Fetches and stores the client's key. It may replace that of an earlier or removed client. */
static void take_client_key(const struct client_cluster *line, const struct uuid *client,
                            const char *dir)
{
    char from[CLIENT_ADDRESS_SIZE] = "";
    struct key key;
    bool is_ours = false;
    if (read_own_key(&key)) {
        bool is_same_client = memcmp(&key.client, client, sizeof key.client) == 0;
        is_ours = is_same_client && memcmp(&key.mark, &line->key.mark, sizeof key.mark) == 0;
        if (memcmp(&key.cluster, &line->key.cluster, sizeof key.cluster) != 0)
            refuse_other_key(&key);
        if (key_is_server(&key))
            die(EXIT_REFUSED,
                "this machine is a server of the cluster, so it can mount without a client key\n"
                "  try: sudo cairn mount " CLIENT_DIR_DEFAULT " %s --at-boot",
                dir);
        /* The running mount would keep the rights of the other client. */
        if (!is_same_client && dir_has_cairn(dir))
            die(EXIT_REFUSED,
                "%s is mounted with the key of another client\n"
                "  run sudo cairn umount %s, then repeat this command",
                dir, dir);
    }
    if (!is_ours)
        exit_if_failed(join_key_ask(line, &key, from));
    store_key(NULL, line, from, &key);
}

static int join_as_client(const struct arguments *a, const struct client_cluster *line,
                          const struct uuid *client)
{
    const char *dir = a->word_count > 1 ? a->words[1] : NULL;
    const char *options = option_given(a, "options") ? option_text(a, "options") : "";
    struct zone_choice place;
    struct err_text why = {""};
    struct statvfs st;
    bool at_boot = false;
    if (!dir || dir[0] != '/')
        die(EXIT_USAGE, "this join line is for a client, so you must specify a mount point\n"
                        "  try: sudo cairn join LINE /mnt/cairn");
    if (geteuid() != 0)
        die(EXIT_NOT_ALLOWED, "this needs root: sudo cairn ...");
    if (option_given(a, "rack"))
        die(EXIT_USAGE, "--rack applies only to servers; a client takes --zone");
    die_if_idle(a, "disk class address metadata-only", "with the join line of a client");
    exit_if_failed(zone_choose(a, &place));
    (void)umask(022); /* all users read the zone and the list of metaservers */
    take_client_key(line, client, dir);
    exit_if_failed(zone_store(&place));
    die_if_error(host_mount(dir, options, &at_boot, &why), &why);
    bool is_read_only = statvfs(dir, &st) == 0 && (st.f_flag & ST_RDONLY) != 0;
    enter_say("mounted", "%s%s%s", dir, is_read_only ? "   read-only" : "",
              at_boot ? "   also at every boot (/etc/fstab)" : "");
    return EXIT_GOOD;
}

/* ---- join, as a server ---- */

/* The same command again, without options, leaves a machine as it is. */
static int start_daemons(const struct host *h, const struct key *key)
{
    struct client_cluster cluster;
    struct err_text why = {""};
    /* A leader for the check may need the metaserver that is here already. */
    bool is_member = host_has_cluster() && h->is_metadata_only == host_is_metadata_only();
    if (is_member)
        exit_if_failed(enter_metadata(h, key));
    exit_if_failed(enter_check(h));
    if (!is_member)
        exit_if_failed(enter_metadata(h, key));
    die_if_error(cluster_fetch_addresses(CLIENT_DIR_DEFAULT, &cluster, &why), &why);
    die_if_error(host_write_list(h, &cluster, &why), &why);
    return h->is_metadata_only ? enter_no_chunks(h) : enter_chunks(h, key);
}

static int join_as_server(struct host *h, const struct client_cluster *line, bool is_metadata_only)
{
    char from[CLIENT_ADDRESS_SIZE] = "";
    struct client_cluster cluster = *line;
    struct key own;
    bool has_key = read_own_key(&own);
    bool is_ours = has_key && memcmp(&own.cluster, &line->key.cluster, sizeof own.cluster) == 0 &&
                   key_is_server(&own);
    bool has_other = has_key && !is_ours;
    h->is_metadata_only =
        is_metadata_only || (!has_other && h->disk_count == 0 && host_is_metadata_only());
    if (has_other && memcmp(&own.cluster, &line->key.cluster, sizeof own.cluster) == 0)
        die(EXIT_REFUSED,
            "this machine is a client of the cluster, and has a client's key\n"
            "  to make it a server, unmount the cluster, and first run: sudo rm " KEY_FILE_DEFAULT);
    if (has_other)
        check_own_is_unused(h, &own);
    check_disks(h, &line->key.cluster, has_other ? &own.cluster : NULL);
    exit_if_failed(enter_check_alone(h, has_other));
    /* The cluster's key may have changed while this machine was away (S16). */
    if (is_ours && memcmp(&own.mark, &line->key.mark, sizeof own.mark) == 0)
        cluster.key = own;
    else
        exit_if_failed(join_key_ask(line, &cluster.key, from));
    if (!is_ours) /* else start_daemons checks, when the metaserver here runs */
        exit_if_failed(enter_check_new(h, &cluster, has_other));

    if (has_other)
        set_own_aside(h, &own);
    exit_if_failed(zone_store(&h->place));
    if (*from)
        command_note_change();
    store_key(h, line, from, &cluster.key);
    return start_daemons(h, &cluster.key);
}

static int run_join(const struct arguments *a)
{
    struct client_cluster line = {.count = 0};
    struct uuid client;
    bool is_metadata_only = option_given(a, "metadata-only");
    read_join_line(a->words[0], &line, &client);
    if (uuid_is_custom(&client))
        return join_as_client(a, &line, &client);
    if (a->word_count > 1 || option_given(a, "options"))
        die(EXIT_USAGE,
            "this join line is for a server, which takes no mount point or mount options\n"
            "  to get a join line for a client, run this on a server: sudo cairn client add NAME");
    if (is_metadata_only && a->repeated_count > 0)
        die(EXIT_USAGE, "--metadata-only and --disk cannot be combined");
    return join_as_server(find_host(a, line.address[0]), &line, is_metadata_only);
}

const struct command command_join = {
    .name = "join",
    .run = run_join,
    .usage = "LINE|- [DIRECTORY] [-o OPTIONS] [--disk DIRECTORY]... [--class CLASS] "
             "[--metadata-only] [--zone NAME] [--rack NAME] [--address HOST]",
    .conflicts = {{"metadata-only", "class"}},
    .summary = "join a cluster with a line from cairn token (server) or cairn client add (client)",
    .examples = "sudo cairn join - --disk /mnt/d1\nsudo cairn join - --metadata-only\nsudo cairn "
                "join - /mnt/cairn -o soft\n",
    .words_min = 1,
    .words_max = 2,
    .options = {HOST_OPTIONS,
                {"metadata-only", 0, OPTION_SWITCH, NULL,
                 "store no file data: for a small third machine beside two servers"},
                {"options", 'o', OPTION_VALUE, "OPTIONS",
                 "mount options of a client, such as soft; see cairn-mount --help"}},
};
