/* Makes this machine's daemons members of the cluster (host_enter.h). There are three parts:
 *
 * - Metadata (enter_up_to): remove this machine's former member if its address has changed,
 *   enlist the machine as a learner, start its metaserver, check that the leader reaches it, and
 *   make it a voter.
 * - Checks that run before any change (check_machine): the machine's name, its zone, and its
 *   disks.
 * - Chunks (start_chunks): configure and start the chunkserver, wait until the leader lists its
 *   disks as up, and have a *witness* connect to each. Here a witness is a disk of another
 *   server.
 *
 * Each step accepts what an earlier run has done, so the command can be repeated. In the
 * leader's status, a `heard_ms` of UINT32_MAX means that this leader has not heard of the disk
 * yet. */
#include "tools/host/host_enter.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/net/loop.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "admin/requests/member.h"
#include "admin/requests/meta_change.h"
#include "admin/requests/targets.h"
#include "tools/cli/ask.h"
#include "tools/host/host_disks.h"
#include "tools/host/host_locate.h"
#include "tools/host/host_place.h"

enum { META_WANTED = 3, ENTER_MS = 30000, VOTE_S = 60, POLL_US = 100000 };
enum { SILENT_MS = 2000 }; /* four heartbeats */
enum { FILL_S = 3600 };    /* an old cluster may have many gigabytes of metadata */

void enter_say(const char *what, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    (void)printf(" \xe2\x9c\x93 %-9s ", what);
    (void)vprintf(format, list);
    (void)putchar('\n');
    (void)fflush(stdout);
    va_end(list);
}

/* Has the server at `from` connect to this machine's `node`, whose address is `to`. A firewall
 * may allow outgoing connections and block incoming ones, so only another server can test this
 * (S25). */
static int check_route(const struct key *key, const char *from, uint8_t role, uint32_t node,
                       const char *to)
{
    struct err_text why = {""};
    uint64_t end = loop_now_ms() + ENTER_MS;
    bool is_theirs = false;
    int status;
    while ((status = server_reaches(key, from, role, node, &is_theirs, &why)) == -ERR_NO_ENTRY &&
           loop_now_ms() < end)
        (void)usleep(POLL_US); /* it hears of new servers a little later */
    if (status == 0)
        return EXIT_GOOD;
    if (!is_theirs)
        return complain_text(EXIT_NO_LEADER,
                             "this machine cannot reach %s: %s\n"
                             "  open that port on the other server, then run this command again",
                             from, why.text);
    return complain_text(EXIT_NO_LEADER,
                         "%.*s cannot reach %s: %s\n"
                         "  open that port on this machine, then run this command again",
                         (int)(strrchr(from, ':') - from), from, to, why.text);
}

/* ---- metadata ---- */

/* Checks that the leader reaches this metaserver. *ret_votes: it is a voter, or may become one
 * now. */
static int check_member(const struct key *key, uint32_t node, const char *address, bool *ret_votes)
{
    struct members all;
    struct err_text why = {""};
    int status = members_fetch(CLIENT_DIR_DEFAULT, &all, &why), code = EXIT_GOOD;
    if (status != 0 || !all.leader)
        code = complain_text(EXIT_NO_LEADER,
                             "there is no metadata leader: %s\n"
                             "  try: cairn meta ls",
                             why.text);
    else if (all.leader->node != node)
        code = check_route(key, all.leader->address, ROLE_META, node, address);
    *ret_votes = all.count >= META_WANTED || (all.leader && all.leader->node == node);
    members_release(&all);
    return code;
}

/* The address of a metaserver cannot be changed. So if this machine has a new address, its
 * former member is removed, and the machine joins as a new one. That member must be down, and
 * its data directory must be here. The number in the configuration alone is no proof: after a
 * restore, another machine may have that number. */
static int leave_old_address(const struct host *h, const char *address)
{
    struct members all;
    struct err_text why = {""};
    uint32_t own = host_meta_number();
    bool is_dead = false;
    int status = members_fetch(CLIENT_DIR_DEFAULT, &all, &why);
    if (status != 0 || !all.leader) { /* the majority may need this machine's metaserver */
        members_release(&all);
        if (own != 0)
            (void)host_start(h, DEV_META, &why);
        return EXIT_GOOD; /* meta_enlist waits for a leader */
    }
    for (unsigned i = 0; i < all.count; i++)
        is_dead |= all.items[i].node == own && !all.items[i].is_up && all.items[i].status != 0 &&
                   strcmp(all.items[i].address, address) != 0;
    members_release(&all);
    return is_dead && host_has_meta(own)
               ? meta_remove(CLIENT_DIR_DEFAULT, own, 0, VOTE_S, KEPT_BY_COMMAND)
               : EXIT_GOOD;
}

/* Makes this machine a metaserver, unless the cluster already has `count_max` others. */
static int enter_up_to(const struct host *h, const struct key *key, unsigned count_max)
{
    char address[CLIENT_ADDRESS_SIZE];
    struct err_text why = {""};
    uint32_t node;
    bool votes;
    host_at(h, HOST_META_PORT, address);
    int code = leave_old_address(h, address);
    if (code != EXIT_GOOD)
        return code;
    /* A new member gets a number above this machine's former one, because the directory and the
     * configuration of a removed member are still here. `node` stays 0 if there are enough
     * members. */
    int status =
        meta_enlist(CLIENT_DIR_DEFAULT, address, count_max, host_meta_number(), &node, &why);
    /* A metadata-only machine has no other purpose, so it becomes a member in any case. */
    if (status == 0 && node == 0 && h->is_metadata_only) {
        count_max = MEMBERS_MAX;
        status =
            meta_enlist(CLIENT_DIR_DEFAULT, address, count_max, host_meta_number(), &node, &why);
    }
    if (status == 0 && node == 0)
        return EXIT_GOOD;
    /* Stop a metaserver that runs with an old configuration: that of a removed member, or one
     * with another metadata_only. */
    if (status == 0 && host_meta_number() != 0 &&
        (host_meta_number() != node || host_is_metadata_only() != h->is_metadata_only))
        status = host_stop(h, DEV_META, &why);
    if (status == 0)
        status = host_write_meta(h, node, true, &why);
    if (status == 0)
        status = host_start(h, DEV_META, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    code = check_member(key, node, address, &votes);
    if (code != EXIT_GOOD)
        return code;
    if (count_max > META_WANTED) {
        enter_say("metadata", "m%u  %s", node, address);
        return meta_add(CLIENT_DIR_DEFAULT, node, address, FILL_S, KEPT_BY_COMMAND);
    }
    enter_say("metadata", "m%u  %s%s", node, address,
              votes ? "" : "   non-voting until there is a third metaserver");
    return votes ? meta_promote_all(CLIENT_DIR_DEFAULT, VOTE_S) : EXIT_GOOD;
}

int enter_metadata(const struct host *h, const struct key *key)
{
    return enter_up_to(h, key, META_WANTED);
}

int enter_voter(const struct host *h, const struct key *key)
{
    return enter_up_to(h, key, MEMBERS_MAX);
}

/* ---- what this machine is to be ---- */

static bool is_own_address(const struct host *h, struct slice address)
{
    size_t size = strlen(h->address);
    return address.size > size && memcmp(address.data, h->address, size) == 0 &&
           address.data[size] == ':';
}

/* True if the target belongs to this server: for the server n2, it is named "n2" or "n2.1". */
static bool is_target_of(struct slice target, const char *server)
{
    size_t size = strlen(server);
    return target.size >= size && memcmp(target.data, server, size) == 0 &&
           (target.size == size || target.data[size] == '.');
}

static bool is_up(const struct rec_target_status *t)
{
    return t->state == TARGET_UP && t->heard_ms != UINT32_MAX;
}

/* Refuses a machine with the name of another server that is up, because operators drain and
 * remove servers by name. */
static void check_name(const struct host *h, const struct msg_status_r *s)
{
    struct rec_target_status t;
    struct rec_meta_status m;
    struct slice namesake = {NULL, 0};
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (is_up(&t) && !is_own_address(h, t.address) && is_target_of(t.name, h->name))
            namesake = t.address;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (m.up && m.metadata_only && !is_own_address(h, m.address) &&
            is_target_of(m.machine, h->name))
            namesake = m.address;
    if (namesake.size > 0)
        die(EXIT_REFUSED,
            "the server at %.*s is also named %s\n"
            "  rename this machine with hostnamectl hostname NAME, then run this command again",
            (int)namesake.size, (const char *)namesake.data, h->name);
}

static void check_no_disks(const struct host *h, const struct msg_status_r *s)
{
    struct rec_target_status t;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (t.state != TARGET_OUT && is_own_address(h, t.address))
            die(EXIT_REFUSED,
                "refused: this machine still has a disk in the cluster\n"
                "  first run: sudo cairn server drain %s --wait && sudo cairn server remove %s",
                h->name, h->name);
}

/* Refuses to store data on the system disk if all other disks are dedicated and far larger.
 * While another server is down, this one would get copies until its system disk is full. */
static void check_system_disk(const struct msg_status_r *s)
{
    enum { TIMES_SMALLER = 4 };
    struct rec_target_status t;
    uint64_t bytes = host_system_disk_bytes();
    bool is_small = s->targets.count > 0;
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        is_small = is_small && !slice_equal(t.directory, slice_str(HOST_CHUNKS)) &&
                   t.figures.bytes_total / TIMES_SMALLER > bytes;
    if (is_small)
        die(EXIT_REFUSED,
            "refused: without --disk, file data would fill the system disk of %s, "
            "because the other servers have much larger disks\n"
            "  to store files here: --disk DIRECTORY\n"
            "  to use this machine only for quorum: --metadata-only",
            fmt_bytes(bytes));
}

/* The status of this machine's cluster. The connection ends at once. */
static const struct msg_status_r *fetch_own_status(void)
{
    struct blocking_client *client;
    struct msg_status_r *s = scratch(sizeof *s);
    struct err_text why = {""};
    exit_if_failed(connect_admin(CLIENT_DIR_DEFAULT, &client));
    int status = status_fetch(client, scratch_bytes(), s, &why);
    (void)blocking_stop(client);
    if (status != 0)
        die_of(status, "cannot get the cluster status (%s)", why.text);
    return s;
}

static bool is_blank(const struct host *h, unsigned disk)
{
    char path[HOST_PATH_MAX];
    host_disk_path(h, disk, path);
    return host_place_is_blank(path);
}

static int check_new_disks(const struct host *h, const struct msg_status_r *s, bool will_go)
{
    const char **blank = scratch((h->disk_count + 1) * sizeof *blank);
    unsigned count = 0;
    for (unsigned i = 0; i < h->disk_count; i++)
        if (will_go || is_blank(h, i))
            blank[count++] = h->disks[i];
    return class_check_new(h->choice, blank, count, s);
}

static int check_machine(const struct host *h, const struct msg_status_r *s, bool will_go)
{
    bool is_new = will_go || !host_has_chunkserver();
    check_name(h, s);
    if (h->is_metadata_only) {
        check_no_disks(h, s);
        return EXIT_GOOD;
    }
    if (is_new)
        zone_check_new(&h->place, s);
    if (is_new && h->disk_count == 0)
        check_system_disk(s);
    return check_new_disks(h, s, will_go);
}

int enter_check(const struct host *h)
{
    return check_machine(h, fetch_own_status(), false);
}

static int ask_status(const struct client_cluster *cluster, struct bytes *bytes,
                      struct err_text *why)
{
    struct members all;
    int status = members_fetch_at(cluster, &all, why);
    if (status == 0 && !all.leader)
        status = err_set(ERR_NOT_LEADER, why, "there is no leader");
    else if (status == 0)
        status = member_ask(&all.key, all.leader->address, MESSAGE(status), MEMBER_ASK_MS,
                            MSG_status_r, bytes, why);
    members_release(&all);
    return status;
}

int enter_check_new(const struct host *h, const struct client_cluster *cluster, bool will_go)
{
    struct bytes *bytes = scratch_bytes();
    struct msg_status_r s;
    struct err_text why = {""};
    uint64_t end = loop_now_ms() + ENTER_MS;
    int status;
    while (may_come_back(status = ask_status(cluster, bytes, &why)) && loop_now_ms() < end)
        (void)usleep(POLL_US);
    if (status == 0)
        status = decode_status_r(bytes_slice(bytes), &s);
    if (status != 0)
        die_of(status, "cannot get the cluster status (%s)", why.text);
    return check_machine(h, &s, will_go);
}

int enter_check_alone(const struct host *h, bool will_go)
{
    struct err_text why = {""};
    zone_check(&h->place, h->name, !will_go && host_has_chunkserver());
    if (h->is_metadata_only)
        return EXIT_GOOD;
    if (!will_go && host_check_chunk(h, &why) != 0)
        die(EXIT_REFUSED, "%s", why.text);
    return check_new_disks(h, &(struct msg_status_r){.level = 0}, will_go);
}

static void say_role(const struct host *h, const struct msg_status_r *s)
{
    struct rec_meta_status m;
    unsigned voters = 0;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        voters += m.voter;
    enter_say("no chunks", "%s is metadata-only, and leads only if no other server can", h->name);
    if (voters > META_WANTED && voters % 2 == 0)
        (void)printf("%u voting metaservers tolerate no more failures than %u. Retire the server "
                     "that this one replaces:\n"
                     "  sudo cairn server retire NAME\n",
                     voters, voters - 1);
}

int enter_no_chunks(const struct host *h)
{
    struct err_text why = {""};
    /* A chunkserver that was removed from the cluster would otherwise start at the next boot. */
    die_if_error(host_end_chunkserver(h, &why), &why);
    say_role(h, fetch_own_status());
    return EXIT_GOOD;
}

/* ---- chunks ---- */

/* The disks that are up, by the leader's status: `up` of this machine in `own`, and any one of
 * another machine in `other`, whose `target` is 0 if there is none. */
struct survey {
    struct bytes bytes; /* what the rows point into */
    unsigned up;
    struct rec_target_status own[HOST_DISKS_MAX], other;
};

static int fetch_survey(struct blocking_client *client, const struct host *h, struct survey *ret,
                        struct err_text *why)
{
    struct msg_status_r s;
    struct rec_target_status t;
    bytes_clear(&ret->bytes);
    ret->up = 0;
    ret->other = (struct rec_target_status){.target = 0};
    int status = status_fetch(client, &ret->bytes, &s, why);
    struct slice cursor = status == 0 ? s.targets.raw : slice_of(NULL, 0);
    while (status == 0 && rec_target_status_next(&cursor, &t)) {
        bool is_own = is_own_address(h, t.address);
        if (is_up(&t) && !is_own)
            ret->other = t;
        else if (is_up(&t) && ret->up < HOST_DISKS_MAX)
            ret->own[ret->up++] = t;
    }
    return status;
}

/* The disk of another server that is to call this machine's disks. */
struct witness {
    uint32_t target; /* 0 = none */
    char address[CLIENT_ADDRESS_SIZE];
};

static struct witness witness_of(const struct rec_target_status *t)
{
    struct witness w = {.target = t->target};
    if (w.target != 0)
        (void)snprintf(w.address, sizeof w.address, "%.*s", (int)t->address.size,
                       (const char *)t->address.data);
    return w;
}

/* Waits for a few heartbeats. If the leader then no longer hears the witness, this replaces it
 * by a disk that the leader hears, or by none, and returns true. */
static bool replace_if_dead(struct blocking_client *client, const struct host *h, struct witness *w)
{
    struct bytes bytes = {0};
    struct msg_status_r s;
    struct rec_target_status t;
    struct witness next = {.target = 0};
    (void)usleep((SILENT_MS + SILENT_MS / 4) * 1000);
    bool is_dead = status_fetch(client, &bytes, &s, &(struct err_text){""}) == 0;
    while (is_dead && rec_target_status_next(&s.targets.raw, &t)) {
        if (!is_up(&t) || t.heard_ms >= SILENT_MS)
            continue;
        is_dead = t.target != w->target;
        if (!is_own_address(h, t.address) && !is_target_of(t.name, h->name))
            next = witness_of(&t);
    }
    if (is_dead)
        *w = next;
    bytes_release(&bytes);
    return is_dead;
}

/* Chooses a witness that is alive. A server that has just failed counts as up until its lease
 * ends, and its silence would be mistaken for a firewall. */
static struct witness find_witness(struct blocking_client *client, const struct host *h,
                                   const struct key *key, const struct survey *s)
{
    struct witness w = witness_of(&s->other);
    for (uint64_t end = loop_now_ms() + ENTER_MS; w.target != 0 && loop_now_ms() < end;) {
        bool has_replied = false;
        if (server_reaches(key, w.address, ROLE_CHUNK, s->own[0].target, &has_replied,
                           &(struct err_text){""}) == 0 ||
            has_replied || !replace_if_dead(client, h, &w))
            break;
    }
    return w;
}

static int check_targets(struct blocking_client *client, const struct host *h,
                         const struct key *key, const struct survey *s)
{
    char to[CLIENT_ADDRESS_SIZE];
    int code = EXIT_GOOD;
    struct witness from = find_witness(client, h, key, s);
    for (unsigned i = 0; code == EXIT_GOOD && from.target != 0 && i < s->up; i++) {
        (void)snprintf(to, sizeof to, "%.*s", (int)s->own[i].address.size,
                       (const char *)s->own[i].address.data);
        code = check_route(key, from.address, ROLE_CHUNK, s->own[i].target, to);
    }
    return code;
}

static void say_targets(const struct survey *s, bool has_data)
{
    for (unsigned i = 0; i < s->up; i++) {
        const struct rec_target_status *t = &s->own[i];
        enter_say("chunks", "%.*s  %.*s%s", (int)t->name.size, (const char *)t->name.data,
                  (int)t->address.size, (const char *)t->address.data,
                  has_data                                            ? "   keeps its existing data"
                  : slice_equal(t->directory, slice_str(HOST_CHUNKS)) ? "   on the system disk"
                                                                      : "");
    }
}

static void say_new_disks(const struct host *h)
{
    for (unsigned i = 0; i < h->disk_count; i++)
        if (is_blank(h, i))
            class_say_new(h->choice, h->disks[i]);
}

/* Only the disks that the command has named: the machine may have others. */
static int check_classes(const struct host *h, const struct survey *s)
{
    char path[HOST_PATH_MAX];
    int code = EXIT_GOOD;
    for (unsigned i = 0; i < h->disk_count; i++) {
        host_disk_path(h, i, path);
        for (unsigned k = 0; code == EXIT_GOOD && k < s->up; k++)
            if (slice_equal(s->own[k].directory, slice_str(path)))
                code = class_check_served(h->choice, &s->own[k]);
    }
    return code;
}

static int start_chunks(const struct host *h, const struct key *key)
{
    struct blocking_client *client;
    struct survey s = {.up = 0};
    struct err_text why = {""};
    unsigned wanted = h->disk_count ? h->disk_count : 1;
    bool has_data = host_has_chunks(h);
    say_new_disks(h);
    int status = host_write_chunk(h, &why);
    if (status == 0) {
        /* An invitation is a file in a disk's directory that lets a retired disk rejoin. */
        host_disks_invite(true);
        status = host_start(h, DEV_CHUNK, &why);
    }
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    int code = connect_admin(CLIENT_DIR_DEFAULT, &client);
    if (code != EXIT_GOOD)
        return code;
    uint64_t end = loop_now_ms() + ENTER_MS;
    while (fetch_survey(client, h, &s, &why) != 0 || s.up < wanted) {
        if (loop_now_ms() > end)
            break;
        (void)usleep(POLL_US);
    }
    if (s.up > 0)
        code = check_targets(client, h, key, &s);
    /* A repeated join must not stop the good disks of a server because another one is missing. */
    bool is_serving = code == EXIT_GOOD && has_data && s.up > 0;
    if (code == EXIT_GOOD && s.up < wanted)
        code = complain_text(EXIT_NO_LEADER,
                             "%u of %u %s up after %d s\n"
                             "  check the log of cairn-chunkserver, then run this command again",
                             s.up, wanted, text_plural(wanted, "disk is", "disks are"),
                             ENTER_MS / 1000);
    if (code == EXIT_GOOD)
        say_targets(&s, has_data);
    else if (!is_serving)
        (void)host_stop(h, DEV_CHUNK, &why); /* it must not get data that clients cannot read */
    if (code == EXIT_GOOD)
        code = check_classes(h, &s);
    bytes_release(&s.bytes);
    (void)blocking_stop(client);
    return code;
}

int enter_chunks(const struct host *h, const struct key *key)
{
    int code = start_chunks(h, key);
    /* Withdraw the invitations. A chunkserver that was already running has not consumed them. */
    host_disks_invite(false);
    if (code == EXIT_GOOD)
        host_locate_skip_disks();
    return code;
}

/* Sets own[0] to the disk of this name, if it is up, and `other` to one of another server. */
static void look_for_disk(struct blocking_client *client, const struct host *h, const char *name,
                          struct survey *s)
{
    struct msg_status_r status;
    struct rec_target_status t;
    struct err_text why = {""};
    bytes_clear(&s->bytes);
    s->other.target = 0;
    if (status_fetch(client, &s->bytes, &status, &why) != 0)
        return;
    while (rec_target_status_next(&status.targets.raw, &t)) {
        if (is_up(&t) && slice_equal(t.name, slice_str(name))) {
            s->own[0] = t;
            s->up = 1;
        } else if (is_up(&t) && !is_target_of(t.name, h->name)) {
            s->other = t;
        }
    }
}

int enter_disk(struct blocking_client *client, const struct host *h, const struct key *key,
               const char *name, uint32_t *target)
{
    struct survey s = {.up = 0};
    for (uint64_t end = loop_now_ms() + ENTER_MS; s.up == 0 && loop_now_ms() < end;) {
        (void)usleep(POLL_US);
        look_for_disk(client, h, name, &s);
    }
    int code =
        s.up ? check_targets(client, h, key, &s)
             : complain_text(EXIT_NO_LEADER,
                             "%s is not up after %d s\n"
                             "  check the log of cairn-chunkserver, then run this command again",
                             name, ENTER_MS / 1000);
    if (code == EXIT_GOOD) {
        say_targets(&s, false);
        host_locate_skip_disks();
    }
    *target = s.own[0].target;
    bytes_release(&s.bytes);
    return code;
}
