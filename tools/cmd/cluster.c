/* cairn cluster init, token, join: clusters on several machines. */
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "common/base/kernel.h"
#include "common/net/loop.h"
#include "admin/requests/connect.h"
#include "admin/requests/member.h"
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

/* What a `struct host` points into. */
struct disks {
    const char *mount_points[REPEATED_MAX];
    struct host_place places[REPEATED_MAX];
};

static int find_host(const struct arguments *a, const char *toward, struct disks *disks,
                     struct host *ret_host)
{
    struct err_text why = {""};
    *ret_host = (struct host){.disks = disks->mount_points};
    (void)umask(022); /* the daemons are another user, and read what is made here */
    int status = host_find(option_text(a, "address"), toward, ret_host, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    if (class_choose(a, &ret_host->choice) != EXIT_GOOD ||
        zone_choose(a, &ret_host->place) != EXIT_GOOD)
        return EXIT_USAGE;
    if (ret_host->choice.is_named && a->repeated_count == 0)
        return complain_text(EXIT_USAGE,
                             "--class applies only to disks that you specify with --disk");
    const char *unfit = a->repeated_count == 0 ? kernel_copy_on_write_name(HOST_DATA) : NULL;
    if (unfit && !host_has_cluster() && !option_given(a, "metadata-only"))
        return complain_text(EXIT_REFUSED,
                             "refused: " HOST_DATA
                             " has %s, where overwrites need space, so a full disk would count as "
                             "failed\n  name a disk with XFS: --disk DIR",
                             unfit);
    for (unsigned i = 0; i < a->repeated_count; i++) {
        const char *word = a->repeated[i].value;
        struct host_place *place = &disks->places[i];
        int code = host_place_check(ret_host, word, place);
        for (unsigned k = 0; code == EXIT_GOOD && k < i; k++)
            if (disks->places[k].device == place->device && host_place_is_blank(place->path))
                code = host_place_refuse_shared(word, disks->mount_points[k]);
        if (code != EXIT_GOOD)
            return code;
        disks->mount_points[ret_host->disk_count++] = word[0] == '/' ? word : place->mount_point;
    }
    return EXIT_GOOD;
}

static void short_id(const struct key *key, char ret_text[UUID_TEXT_SIZE])
{
    uuid_format(&key->cluster, ret_text);
    ret_text[SHORT_ID] = '\0';
}

/* Where the metaservers are now; the file of this machine may be older. */
static int fetch_list(struct client_cluster *ret_cluster, struct err_text *why)
{
    struct members all;
    int status = members_fetch(CLIENT_DIR_DEFAULT, &all, why);
    if (status == 0) {
        *ret_cluster = (struct client_cluster){.key = all.key};
        for (unsigned i = 0; i < all.count && i < CLIENT_ADDRESSES_MAX; i++)
            (void)snprintf(ret_cluster->address[ret_cluster->count++], CLIENT_ADDRESS_SIZE, "%s",
                           all.items[i].address);
    }
    members_release(&all);
    return status;
}

/* ---- init ---- */

/* The files of the first server. The key is last: with it the cluster exists. */
static int found(const struct host *h, struct key *ret_key)
{
    struct err_text why = {""};
    struct client_cluster cluster = {.count = 1, .key = key_make()};
    host_at(h, HOST_META_PORT, cluster.address[0]);
    int status = host_write_meta(h, 1, false, &why);
    if (status == 0)
        status = host_write_list(h, &cluster, &why);
    if (status == 0)
        status = host_take_key(h, &cluster.key, &why);
    *ret_key = cluster.key;
    if (status == 0)
        command_note_change();
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : EXIT_GOOD;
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

static int refuse_member(const struct key *key)
{
    char id[UUID_TEXT_SIZE];
    short_id(key, id);
    return complain_text(EXIT_REFUSED,
                         "this machine already belongs to cluster %s\n"
                         "  to see that cluster: sudo cairn status\n"
                         "  to add another server to it: sudo cairn token",
                         id);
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
    struct disks disks;
    struct host h;
    struct key key;
    struct client_cluster cluster;
    struct err_text why = {""};
    unsigned shards;
    if (option_number(a, "shards", SHARDS_DEFAULT, SHARDS_MIN, SHARDS_MAX, &shards, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    if ((shards & (shards - 1)) != 0)
        return complain_text(EXIT_USAGE, "--shards: %u is not a power of two", shards);
    int code = find_host(a, NULL, &disks, &h);
    if (code != EXIT_GOOD)
        return code;
    h.shard_count = shards;
    int status = host_key(&key, &why);
    bool is_repeated = status == 0;
    if (is_repeated && !was_founded_here(&h))
        return refuse_member(&key);
    if (status != 0 && status != -ERR_NO_ENTRY)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    code = enter_check_alone(&h, false);
    if (code == EXIT_GOOD)
        code = zone_store(&h.place);
    if (code == EXIT_GOOD && status == -ERR_NO_ENTRY)
        code = found(&h, &key);
    if (code != EXIT_GOOD)
        return code;
    enter_say("key", KEY_FILE_DEFAULT);
    status = host_start(&h, DEV_META, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    code = enter_metadata(&h, &key);
    if (code == EXIT_GOOD && is_repeated) /* the cluster may have zones or disk classes by now */
        code = enter_check(&h);
    if (code == EXIT_GOOD)
        code = enter_chunks(&h, &key);
    if (code == EXIT_GOOD && h.choice.disk_class != CLASS_DEFAULT)
        enter_say("files",
                  "cannot be stored without disks of class default until you run: sudo cairn "
                  "storage set cairn:/ --disks %s",
                  disk_class_name(h.choice.disk_class));
    if (code == EXIT_GOOD)
        code = fetch_list(&cluster, &why) == 0 ? join_line_print(&cluster, NULL, NULL, false)
                                               : complain_text(EXIT_NO_LEADER, "%s", why.text);
    return code;
}

const struct command command_cluster_init = {
    .name = "init",
    .run = run_cluster_init,
    .usage = "[--disk DIRECTORY]... [--class CLASS] [--zone NAME] [--rack NAME] "
             "[--address HOST] [--shards N]",
    .summary = "create a cluster with this machine as its first server, and print a join line",
    .examples = "sudo cairn cluster init --disk /mnt/d1 --disk /mnt/d2\n",
    .options = {HOST_OPTIONS,
                {"shards", 0, OPTION_VALUE, "N",
                 "a power of two; cannot be changed later (default 16384, for up to 2,000 disks)"}},
};

static int run_token(const struct arguments *a)
{
    struct client_cluster cluster;
    struct err_text why = {""};
    (void)a;
    int status = fetch_list(&cluster, &why);
    if (status == 0 && !key_is_server(&cluster.key))
        status = err_set(ERR_REFUSED, &why, "this host has a client key, not a server key");
    return status == 0 ? join_line_print(&cluster, NULL, NULL, false)
                       : complain_text((enum exit_code)exit_of(status),
                                       "cannot create a join line on this machine: %s\n"
                                       "  run this on a server of the cluster: sudo cairn token",
                                       why.text);
}

const struct command command_token = {
    .name = "token",
    .run = run_token,
    .usage = "",
    .summary = "print a join line for a new server; it is valid for one day",
    .examples = "sudo cairn token\nsudo cairn token | ssh n4 sudo cairn join -\n",
};

/* ---- join ---- */

static int read_line(const char *word, struct client_cluster *ret_cluster, struct uuid *ret_client)
{
    char line[JOIN_LINE_SIZE];
    struct err_text why = {""};
    int code = join_line_take(word, line);
    int status = code == EXIT_GOOD ? join_line_read(line, ret_cluster, ret_client, &why) : 0;
    OPENSSL_cleanse(line, sizeof line);
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : code;
}

static int own_has_files(const struct host *h, bool *ret_has_files)
{
    struct blocking_client *client;
    struct err_text why = {""};
    struct bytes bytes = {0};
    struct msg_status_r s;
    struct rec_target_status t;
    int code = connect_admin(CLIENT_DIR_DEFAULT, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = status_fetch(client, &bytes, &s, &why);
    if (status != 0) {
        code = complain(
            status,
            "cannot get the status of the cluster that this machine already belongs to (%s)",
            why.text);
    } else {
        struct slice cursor = s.targets.raw;
        *ret_has_files = s.file_count > 0 || s.metas.count > 1;
        while (rec_target_status_next(&cursor, &t))
            *ret_has_files |= t.address.size < strlen(h->address) ||
                              memcmp(t.address.data, h->address, strlen(h->address)) != 0;
    }
    bytes_release(&bytes);
    (void)blocking_stop(client);
    return code;
}

/* This machine's own cluster may be set aside if it has no files and no other servers. The operator
 * may have run `cluster init` on each machine by mistake (S24). */
static int check_own(const struct host *h, const struct key *own)
{
    char id[UUID_TEXT_SIZE];
    bool has_files = true;
    short_id(own, id);
    if (!host_has_cluster())
        return complain_text(EXIT_REFUSED,
                             "this machine has the key of another cluster, %s\n"
                             "  if you no longer need that key: sudo rm " KEY_FILE_DEFAULT,
                             id);
    int code = own_has_files(h, &has_files);
    if (code != EXIT_GOOD)
        return complain_text(
            (enum exit_code)code,
            "this machine belongs to cluster %s, which does not respond, so it is unknown whether "
            "that cluster has files\n"
            "  start cairn-metaserver and cairn-chunkserver on this machine, then try again",
            id);
    if (has_files)
        return complain_text(EXIT_REFUSED,
                             "this machine belongs to cluster %s, which has files or other "
                             "servers; nothing was changed\n  to see it: sudo cairn status",
                             id);
    return EXIT_GOOD;
}

static int give_up_own(const struct host *h, const struct key *own)
{
    char id[UUID_TEXT_SIZE];
    struct err_text why = {""};
    short_id(own, id);
    command_note_change();
    int status = host_set_aside(h, id, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    enter_say("set aside",
              "this machine's previous cluster %s had no files; its directories are kept as *.%s",
              id, id);
    return EXIT_GOOD;
}

/* Writes this machine's list of metaservers, merged with the addresses of the join line. */
static int put_list(const struct host *h, const struct client_cluster *line, bool is_known,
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

/* Stores the key, which came `from` that metaserver. "": this machine has it already, from an
 * interrupted run or a copy by hand. */
static int take_key(const struct host *h, const struct client_cluster *line, const char *from,
                    const struct key *key)
{
    char id[UUID_TEXT_SIZE];
    struct err_text why = {""};
    bool is_known = !*from;
    if (!is_known)
        command_note_change();
    int status = put_list(h, line, is_known, &why);
    if (status == 0)
        status = host_take_key(h, key, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    short_id(key, id);
    enter_say("key", "%s%s, cluster %s", is_known ? KEY_FILE_DEFAULT : "from ", from, id);
    return EXIT_GOOD;
}

/* ---- join, as a client ---- */

/* Fetches and stores the client's key. It may replace that of an earlier or removed client. */
static int take_client_key(const struct client_cluster *line, const struct uuid *client,
                           const char *dir)
{
    char id[UUID_TEXT_SIZE], from[CLIENT_ADDRESS_SIZE] = "";
    struct err_text why = {""};
    struct key key;
    int status = host_key(&key, &why);
    bool is_ours = false;
    if (status == 0) {
        short_id(&key, id);
        is_ours = memcmp(&key.client, client, sizeof key.client) == 0 &&
                  memcmp(&key.mark, &line->key.mark, sizeof key.mark) == 0;
        if (memcmp(&key.cluster, &line->key.cluster, sizeof key.cluster) != 0)
            return complain_text(EXIT_REFUSED,
                                 "this machine has the key of another cluster, %s\n"
                                 "  if you no longer need that key: sudo rm " KEY_FILE_DEFAULT,
                                 id);
        if (key_is_server(&key))
            return complain_text(
                EXIT_REFUSED,
                "this machine is a server of the cluster, so it can mount without a client key\n"
                "  try: sudo cairn mount " CLIENT_DIR_DEFAULT " %s --at-boot",
                dir);
        /* The running mount would keep the rights of the other client. */
        if (memcmp(&key.client, client, sizeof key.client) != 0 && dir_has_cairn(dir))
            return complain_text(EXIT_REFUSED,
                                 "%s is mounted with the key of another client\n"
                                 "  run sudo cairn umount %s, then repeat this command",
                                 dir, dir);
    } else if (status != -ERR_NO_ENTRY) {
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    }
    int code = is_ours ? EXIT_GOOD : join_key_ask(line, &key, from);
    if (code != EXIT_GOOD)
        return code;
    status = put_list(NULL, line, is_ours, &why);
    if (status == 0)
        status = host_take_key(NULL, &key, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    short_id(&key, id);
    enter_say("key", "%s%s, cluster %s", is_ours ? KEY_FILE_DEFAULT : "from ", from, id);
    return EXIT_GOOD;
}

static int join_as_client(const struct arguments *a, const struct client_cluster *line,
                          const struct uuid *client)
{
    const char *dir = a->word_count > 1 ? a->words[1] : NULL;
    struct zone_choice place;
    struct err_text why = {""};
    struct statvfs st;
    bool at_boot = false;
    if (!dir || dir[0] != '/')
        return complain_text(EXIT_USAGE,
                             "this join line is for a client, so you must specify a mount point\n"
                             "  try: sudo cairn join LINE /mnt/cairn");
    if (geteuid() != 0)
        return complain_text(EXIT_NOT_ALLOWED, "this needs root: sudo cairn ...");
    if (option_given(a, "rack"))
        return complain_text(EXIT_USAGE, "--rack applies only to servers; a client takes --zone");
    int code = zone_choose(a, &place);
    if (code == EXIT_GOOD)
        code = take_client_key(line, client, dir);
    if (code == EXIT_GOOD)
        code = zone_store(&place);
    if (code != EXIT_GOOD)
        return code;
    int status = host_mount(dir, &at_boot, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    bool is_read_only = statvfs(dir, &st) == 0 && (st.f_flag & ST_RDONLY) != 0;
    enter_say("mounted", "%s%s%s", dir, is_read_only ? "   read-only" : "",
              at_boot ? "   also at every boot (/etc/fstab)" : "");
    return EXIT_GOOD;
}

/* ---- join, as a server ---- */

/* The same command again, without options, leaves a machine as it is. */
static int enter(const struct host *h, const struct key *key)
{
    struct client_cluster cluster;
    struct err_text why = {""};
    /* A leader for the check may need the metaserver that is here already. */
    bool is_member = host_has_cluster() && h->is_metadata_only == host_is_metadata_only();
    int code = is_member ? enter_metadata(h, key) : EXIT_GOOD;
    if (code == EXIT_GOOD)
        code = enter_check(h);
    if (code == EXIT_GOOD && !is_member)
        code = enter_metadata(h, key);
    if (code != EXIT_GOOD)
        return code;
    int status = fetch_list(&cluster, &why);
    if (status == 0)
        status = host_write_list(h, &cluster, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    return h->is_metadata_only ? enter_no_chunks(h) : enter_chunks(h, key);
}

static int join_as_server(struct host *h, const struct client_cluster *line, bool is_metadata_only)
{
    char from[CLIENT_ADDRESS_SIZE] = "";
    struct client_cluster cluster = *line;
    struct key own;
    struct err_text why = {""};
    int status = host_key(&own, &why);
    if (status != 0 && status != -ERR_NO_ENTRY)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    bool is_ours = status == 0 &&
                   memcmp(&own.cluster, &line->key.cluster, sizeof own.cluster) == 0 &&
                   key_is_server(&own);
    bool has_other = status == 0 && !is_ours;
    h->is_metadata_only =
        is_metadata_only || (!has_other && h->disk_count == 0 && host_is_metadata_only());
    int code = has_other ? check_own(h, &own) : EXIT_GOOD;
    if (code == EXIT_GOOD)
        code = enter_check_alone(h, has_other);
    /* The cluster's key may have changed while this machine was away (S16). */
    if (is_ours && memcmp(&own.mark, &line->key.mark, sizeof own.mark) == 0)
        cluster.key = own;
    else if (code == EXIT_GOOD)
        code = join_key_ask(line, &cluster.key, from);
    if (code == EXIT_GOOD && !is_ours) /* else `enter` checks, when the metaserver here runs */
        code = enter_check_new(h, &cluster, has_other);
    if (code == EXIT_GOOD && has_other)
        code = give_up_own(h, &own);
    if (code == EXIT_GOOD)
        code = zone_store(&h->place);
    if (code == EXIT_GOOD)
        code = take_key(h, line, from, &cluster.key);
    return code == EXIT_GOOD ? enter(h, &cluster.key) : code;
}

static int run_join(const struct arguments *a)
{
    struct disks disks;
    struct client_cluster line = {.count = 0};
    struct host h;
    struct uuid client;
    int code = read_line(a->words[0], &line, &client);
    if (code == EXIT_GOOD && uuid_is_custom(&client))
        return join_as_client(a, &line, &client);
    if (code == EXIT_GOOD && a->word_count > 1)
        return complain_text(
            EXIT_USAGE,
            "this join line is for a server, which takes no mount point\n"
            "  to get a join line for a client, run this on a server: sudo cairn client add NAME");
    if (code == EXIT_GOOD && option_given(a, "metadata-only") && a->repeated_count > 0)
        return complain_text(EXIT_USAGE, "--metadata-only and --disk cannot be combined");
    if (code == EXIT_GOOD)
        code = find_host(a, line.address[0], &disks, &h);
    return code == EXIT_GOOD ? join_as_server(&h, &line, option_given(a, "metadata-only")) : code;
}

const struct command command_join = {
    .name = "join",
    .run = run_join,
    .usage = "LINE|- [DIRECTORY] [--disk DIRECTORY]... [--class CLASS] [--metadata-only] "
             "[--zone NAME] [--rack NAME] [--address HOST]",
    .summary = "join a cluster with a line from cairn token (server) or cairn client add (client)",
    .examples = "sudo cairn join - --disk /mnt/d1\nsudo cairn join - --metadata-only\nsudo cairn "
                "join - /mnt/cairn\n",
    .words_min = 1,
    .words_max = 2,
    .options = {HOST_OPTIONS,
                {"metadata-only", 0, OPTION_SWITCH, NULL,
                 "store no file data: for a small third machine beside two servers"}},
};
