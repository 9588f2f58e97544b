/* cairn dev add-chunk, remove-chunk: add or remove a chunkserver while the cluster runs. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "common/net/loop.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/dev.h"

enum { REGISTER_LIMIT_MS = 30000, STOP_LIMIT_MS = 20000, POLL_US = 100000 };

/* What the leader knows of the targets of one chunkserver. */
struct view {
    struct blocking_client *client;
    struct bytes *bytes; /* what `status` points into */
    struct msg_status_r status;
    struct target_set set;
};

static int fetch_view(struct view *v, const char *name, struct err_text *why)
{
    bytes_clear(v->bytes);
    int status = status_fetch(v->client, v->bytes, &v->status, why);
    return status ? status : targets_choose(&v->status, &name, 1, false, &v->set, why);
}

/* ---- add ---- */

static bool all_are_up(const struct view *v)
{
    struct rec_target_status t;
    for (unsigned i = 0; i < v->set.count; i++)
        if (!target_find(&v->status, v->set.refs[i].target, &t) || t.state != TARGET_UP)
            return false;
    return true;
}

/* Waits until the new chunkserver has registered with the leader. */
static void wait_until_up(const struct dev_cluster *c, const char *name, uint64_t end_ms)
{
    struct view v = {.client = open_admin(c->dir), .bytes = scratch_bytes()};
    struct err_text why = {""};
    while (fetch_view(&v, name, &why) != 0 || !all_are_up(&v)) {
        (void)usleep(POLL_US);
        if (loop_now_ms() >= end_ms)
            die(EXIT_NO_LEADER, "%s did not register within %d s; see %s/%s/log", name,
                REGISTER_LIMIT_MS / 1000, c->dir, name);
    }
}

static int run_dev_add_chunk(const struct arguments *a)
{
    struct dev_cluster *c = dev_cluster_of(a);
    struct dev_daemon d;
    struct err_text why = {""};
    char name[DEV_NAME_MAX], address[64];
    die_if_error(dev_cluster_add_chunk(c, &d, &why), &why);
    die_if_error(dev_daemon_start(c, d, &why), &why);
    dev_daemon_name(d, name);
    dev_daemon_address(c, d, address, sizeof address);
    uint64_t begun_ms = loop_now_ms();
    wait_until_up(c, name, begun_ms + REGISTER_LIMIT_MS);
    (void)printf("%s (%s) joined the cluster in %s; see: cairn server ls\n", name, address,
                 fmt_duration(loop_now_ms() - begun_ms));
    return EXIT_GOOD;
}

const struct command command_dev_add_chunk = {
    .name = "add-chunk",
    .run = run_dev_add_chunk,
    .usage = "--dir DIRECTORY",
    .summary = "add a chunkserver to the running cluster",
    .examples = "cairn dev add-chunk --dir ~/cairn-dev\n",
    .options = {DIRECTORY_OPTION},
};

/* ---- remove ---- */

/* As far as the leader knows now; it checks again when it removes them. */
static bool all_are_empty(const struct view *v)
{
    struct rec_target_status t;
    for (unsigned i = 0; i < v->set.count; i++)
        if (target_find(&v->status, v->set.refs[i].target, &t) &&
            (t.admin != TARGET_DRAINING || t.slots > 0))
            return false;
    return true;
}

/* Stops the chunkserver before it removes it, or it would register again. */
static void remove_known(const struct dev_cluster *c, struct dev_daemon d, const struct view *v,
                         const char *name)
{
    struct err_text why = {""};
    if (!all_are_empty(v))
        die(EXIT_REFUSED,
            "refused: %s still holds data that the cluster needs\n"
            "  drain it first: cairn server drain %s --wait --cluster %s",
            name, name, c->dir);
    die_if_error(dev_daemon_stop(c, d, SIGTERM, STOP_LIMIT_MS, &why), &why);
    int status = targets_remove(v->client, &v->set, false, &why);
    if (status == 0)
        return;
    if (dev_daemon_start(c, d, &(struct err_text){""}) != 0) /* undoes the stop */
        command_note_change();
    die_saying(status, "%s cannot be removed: %s", name, why.text);
}

static int run_dev_remove_chunk(const struct arguments *a)
{
    const char *name = a->words[0];
    struct dev_cluster *c = dev_cluster_of(a);
    struct dev_daemon d = dev_server_named(c, DEV_CHUNK, name);
    struct view v = {.client = open_admin(c->dir), .bytes = scratch_bytes()};
    struct err_text why = {""};
    int status = fetch_view(&v, name, &why);
    if (status == 0)
        remove_known(c, d, &v, name);
    else if (status != -ERR_NO_ENTRY) /* else it is removed already, and was not forgotten here */
        die_of(status, "cannot get the cluster status (%s)", why.text);
    die_if_error(dev_daemon_stop(c, d, SIGTERM, STOP_LIMIT_MS, &why), &why);
    die_if_error(dev_cluster_remove_chunk(c, d.number, &why), &why);
    (void)printf("%s was removed; you can delete its directory %s/%s\n", name, c->dir, name);
    return EXIT_GOOD;
}

const struct command command_dev_remove_chunk = {
    .name = "remove-chunk",
    .run = run_dev_remove_chunk,
    .usage = "--dir DIRECTORY NAME",
    .summary = "stop a drained chunkserver and remove it from the cluster",
    .examples = "cairn dev remove-chunk --dir ~/cairn-dev c3\n",
    .words_min = 1,
    .words_max = 1,
    .options = {DIRECTORY_OPTION},
};
