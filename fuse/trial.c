/* A trial starts as a successor does. It parses the mount's arguments, connects with the mount's
 * key and addresses, and creates a mount on an open connection. That connection is a socket, at
 * whose other end the trial plays the kernel: it sends INIT and a GETATTR of the root, and awaits
 * the reply. That request needs no chunkserver, so an outage does not fail the trial. */
#include "fuse/trial.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/check.h"
#include "fuse/mount.h"
#include "fuse/process/inheritance.h"

#include "common/base/banned.h"

enum { INIT_UNIQUE = 2, GETATTR_UNIQUE = 4 };

struct trial {
    struct loop *loop;
    struct ledger *ledger;
    struct client *client;
    struct mount *mount;
    uint64_t origin;
    char mount_flags[OPTIONS_FLAGS_SIZE];
    int kernel; /* the trial's end of the socket */
    struct loop_watch replies;
    int exit_status;
};

static int fail(const char *why)
{
    (void)fprintf(stderr, "cairn-mount: the installed program cannot take over: %s\n", why);
    return 1;
}

static void stop(void *arg)
{
    loop_stop(((struct trial *)arg)->loop);
}

static void on_closed(void *arg, int status)
{
    (void)status;
    stop(arg);
}

static void close_client(void *arg)
{
    struct trial *t = arg;
    client_close(t->client, on_closed, t);
}

static void on_reply(void *arg)
{
    struct trial *t = arg;
    struct fuse_out_header header;
    if (read(t->kernel, &header, sizeof header) != sizeof header || header.unique != GETATTR_UNIQUE)
        return;
    t->exit_status = header.error == 0 ? 0 : fail(strerror(-header.error));
    loop_watch_release(&t->replies);
    mount_stop(t->mount);
}

static void play_kernel(struct trial *t)
{
    const struct {
        struct fuse_in_header header;
        struct fuse_init_in in;
    } init = {{.len = sizeof init, .opcode = FUSE_INIT, .unique = INIT_UNIQUE},
              {.major = FUSE_KERNEL_VERSION, .minor = PROTOCOL_MINOR}};
    const struct {
        struct fuse_in_header header;
        struct fuse_getattr_in in;
    } getattr = {.header = {.len = sizeof getattr,
                            .opcode = FUSE_GETATTR,
                            .unique = GETATTR_UNIQUE,
                            .nodeid = FUSE_ROOT_ID}};
    CHECK(write(t->kernel, &init, sizeof init) == sizeof init);
    CHECK(write(t->kernel, &getattr, sizeof getattr) == sizeof getattr);
    loop_watch_init(&t->replies, t->loop, t->kernel, on_reply, nullptr, t);
    loop_watch_read(&t->replies, true);
}

static int create_mount(struct trial *t, struct err_text *why)
{
    int ends[2];
    if (client_origin(t->client) != t->origin)
        return err_set(ERR_CONFIG, why, "the key now belongs to another cluster or client");
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return err_set(ERR_IO, why, "cannot create a socket: %s", strerror(errno));
    t->kernel = ends[0];
    /* It is patient, as each successor is: a notifier needs a real connection. */
    const struct mount_options options = {.mount_point = "the trial",
                                          .mount_flags = t->mount_flags,
                                          .flags = MS_RDONLY,
                                          .ledger = t->ledger,
                                          .served = ends[1],
                                          .is_patient = true,
                                          .on_end = close_client,
                                          .arg = t};
    return mount_create(t->client, &options, &t->mount, why);
}

static void on_connected(void *arg, int status, struct client *client, const char *why)
{
    struct trial *t = arg;
    struct err_text text = {""};
    if (status != 0) {
        t->exit_status = fail(why);
        loop_post(t->loop, stop, t);
        return;
    }
    t->client = client;
    if (create_mount(t, &text) != 0) {
        t->exit_status = fail(text.text);
        close_client(t);
        return;
    }
    play_kernel(t);
}

static int parse_arguments(struct trial *t, struct err_text *why)
{
    struct mount_args options;
    int count;
    char **words = inheritance_trial_arguments(t->ledger, &count);
    if (!words)
        return 0;
    int status = options_parse(count, words, geteuid() == 0, &options, why);
    if (status == 0)
        status = options_mount_flags(&options, t->mount_flags, why);
    for (int i = 0; i < count; i++)
        free(words[i]);
    free((void *)words);
    return status;
}

static void serve(struct trial *t, const char *cluster)
{
    const struct client_options options = {
        .cluster = cluster, .ledger = t->ledger, .no_cache = true};
    t->loop = loop_create();
    client_create(t->loop, &options, on_connected, t);
    loop_run(t->loop);
    if (t->mount)
        mount_destroy(t->mount);
    loop_destroy(t->loop);
}

int trial_run(const char *format, const char *origin, const char *cluster)
{
    struct trial t = {.origin = strtoull(origin, nullptr, 10), .exit_status = 1};
    struct err_text why = {""};
    (void)log_open(nullptr, LOG_ERROR);
    if (strtoul(format, nullptr, 10) == SUCCESSION_FORMAT)
        t.ledger = inheritance_trial_ledger();
    if (!t.ledger)
        return fail("the two releases are not compatible; unmount and mount again");
    if (parse_arguments(&t, &why) == 0)
        serve(&t, cluster);
    else
        t.exit_status = fail(why.text);
    ledger_close(t.ledger);
    return t.exit_status;
}
