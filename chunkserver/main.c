/* cairn-chunkserver: options, start, signals, end. SIGHUP reloads the list of targets, and any
 * other watched signal stops the daemon. With --init, the program only initializes one disk, and
 * exits. If the index of a disk turns out to be corrupt, the store removes it, and the process
 * executes itself again to rebuild it. */
#include "config.h"

#include <grp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/daemon.h"
#include "chunkserver/options.h"
#include "chunkserver/store/store.h"
#include "common/base/conf.h"
#include "common/base/descriptors.h"
#include "common/base/dir.h"
#include "common/base/kernel.h"
#include "common/base/log.h"
#include "common/net/service.h"
#include "common/net/tls.h"
#include "common/base/banned.h"

enum { EXIT_STARTUP = DAEMON_STARTUP, EXIT_USAGE = 2 };

struct program {
    struct loop *loop;
    struct daemon *daemon;
    struct service service;
    int argc;
    char **argv;
    struct options *options; /* what the daemon runs with */
    struct tls *tls;         /* of the cluster's key; the same after a reload */
    int exit_status;
    bool hangs;
};

static int complain(const char *why)
{
    (void)fprintf(stderr, "cairn-chunkserver: %s\n", why);
    return EXIT_STARTUP;
}

static void options_free(struct options *options)
{
    options_release(options);
    free(options);
}

/* Rereads the list of targets. Those that serve keep their options. */
static void reload(struct program *p)
{
    struct options *options = calloc(1, sizeof *options);
    struct conf_command command = {0};
    struct err_text why = {""};
    if (!options)
        return;
    int status = options_load(p->argc, p->argv, options, &command, &why);
    options->config.common.tls = p->tls;
    if (status == 0)
        status = daemon_reload(p->daemon, &options->config, &why);
    if (status == 0) {
        struct options *before = p->options;
        p->options = options;
        options = before;
        log_info("reload", "targets=%u", p->options->config.target_count);
    } else
        log_error("reload.refused", "why=\"%s\": the running configuration was not changed",
                  why.text);
    options_free(options);
}

static void on_signal(void *arg, int signal_number)
{
    struct program *p = arg;
    if (signal_number == SIGHUP)
        reload(p);
    else
        daemon_stop(p->daemon);
}

static void on_serving(void *arg)
{
    struct program *p = arg;
    service_ready(&p->service, p->loop);
}

static void on_end(void *arg, enum daemon_exit exit, bool hangs)
{
    struct program *p = arg;
    p->exit_status = (int)exit;
    p->hangs = hangs;
    loop_stop(p->loop);
}

static char **own_argv;
static char own_path[4096]; /* for exec: the process takes its name from this path */

/* Restarts the process, so that one bad index page does not keep all its targets down. May run in a
 * signal handler. */
static void restart_process(void)
{
    sigset_t none;
    log_error(
        "index.unreadable",
        "the chunk index of a disk is corrupt; restarting to rebuild it from the chunk files");
    (void)sigemptyset(&none);
    (void)pthread_sigmask(SIG_SETMASK, &none, NULL);
    (void)execv(own_path, own_argv);
    (void)execv("/proc/self/exe", own_argv); /* the program file is gone from its path */
    _exit(EXIT_STARTUP);
}

/* A reload may replace `p->options` during this call. */
static int serve(struct program *p)
{
    p->loop = loop_create();
    (void)descriptors_raise();
    own_argv = p->argv;
    if (readlink("/proc/self/exe", own_path, sizeof own_path - 1) < 0)
        own_path[0] = '\0';
    store_catch_faults(restart_process);
    loop_watch_signals(p->loop, on_signal, p);
    p->options->config.serves = on_serving;
    p->tls = p->options->config.common.tls = tls_create(&p->options->key);
    tls_keep_in(p->tls, p->loop, p->options->values.key_file);
    p->daemon = daemon_create(p->loop, &p->options->config, on_end, p);
    loop_run(p->loop);
    const char *trouble = daemon_trouble(p->daemon);
    log_info("stop", "clean=%s", p->exit_status == 0 ? "yes" : "no");
    if (trouble[0] != '\0')
        (void)complain(trouble);
    if (p->hangs)
        _exit(p->exit_status); /* a thread waits for a disk that does not answer */
    daemon_destroy(p->daemon);
    service_stop(&p->service);
    tls_destroy(p->tls);
    loop_watch_signals(p->loop, NULL, NULL);
    loop_destroy(p->loop);
    return p->exit_status;
}

/* For --init as root: creates the directory, gives it to the daemon's user, and continues as that
 * user. The daemon's user is the owner of the key file, because only the owner can read it. */
static int become_daemon_user(const struct options *o, struct err_text *why)
{
    struct stat key;
    if (geteuid() != 0 || stat(o->values.key_file, &key) != 0 || key.st_uid == 0)
        return 0;
    for (unsigned i = 0; i < o->config.target_count; i++) {
        const struct daemon_target *t = &o->config.targets[i];
        if ((t->number ? t->number : 1) != o->values.init)
            continue;
        if ((mkdir(t->data, 0750) != 0 && errno != EEXIST) ||
            (dir_is_empty(t->data) && lchown(t->data, key.st_uid, key.st_gid) != 0))
            return err_set(ERR_IO, why, "cannot create data directory %.150s: %s", t->data,
                           strerror(errno));
    }
    if (setgroups(0, NULL) != 0 || setgid(key.st_gid) != 0 || setuid(key.st_uid) != 0)
        return err_set(ERR_IO, why, "cannot switch to user %u, who owns the key file: %s",
                       key.st_uid, strerror(errno));
    return 0;
}

static int make_target(const struct options *options)
{
    struct err_text why;
    struct uuid target;
    char text[UUID_TEXT_SIZE];
    if (become_daemon_user(options, &why) != 0 ||
        daemon_make_target(&options->config, (unsigned)options->values.init, &target, &why) != 0)
        return complain(why.text);
    uuid_format(&target, text);
    (void)printf("initialized disk %s\n", text);
    return 0;
}

static int run(struct program *p)
{
    struct err_text why = {""};
    if (kernel_check(&why) != 0)
        return complain(why.text);
    if (p->options->values.init != 0)
        return make_target(p->options);
    int status = log_open(p->options->log_file, p->options->level);
    if (status == 0)
        return serve(p);
    (void)err_set(ERR_CONFIG, &why, "cannot open log file %.150s: %s", p->options->values.log_file,
                  err_text(status));
    return complain(why.text);
}

int main(int argc, char **argv)
{
    struct program p = {.argc = argc, .argv = argv, .options = calloc(1, sizeof *p.options)};
    struct conf_command command = {0};
    struct err_text why = {""};
    int exit_status = 0;
    if (!p.options)
        return EXIT_STARTUP;
    int status = options_load(argc, argv, p.options, &command, &why);
    if (command.help)
        options_help();
    else if (command.version)
        (void)printf("cairn-chunkserver %s\n", PACKAGE_VERSION);
    else if (status != 0) {
        (void)complain(why.text);
        /* The data directory may be on a disk that is mounted later, so that is no error of
         * usage. */
        bool may_come = status == -ERR_UNAVAILABLE && !command.check_only;
        exit_status = may_come ? EXIT_STARTUP : EXIT_USAGE;
    } else if (!command.check_only)
        exit_status = run(&p);
    options_free(p.options);
    return exit_status;
}
