/* cairn web: starts the service that serves the dashboard, the metrics and the JSON API
 * (services/web). With --print-url it only prints the dashboard's address. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/net/service.h"
#include "common/net/sock.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "services/web/archive.h"
#include "services/web/replies.h"

#define LISTEN_DEFAULT "127.0.0.1:7080"
#define SERVICE_FILE   CLIENT_DIR_DEFAULT "/web.env"

/* `cairn web --print-url` must see the key and the address that systemd gives to the service. */
static void take_service_environment(void)
{
    char line[CLUSTER_TEXT_MAX];
    FILE *file = fopen(SERVICE_FILE, "re");
    if (!file)
        return;
    while (fgets(line, sizeof line, file)) {
        char *rest, *name = strtok_r(line, "=", &rest), *value = strtok_r(NULL, "'\" \n", &rest);
        if (value && strncmp(name, "CAIRN_", 6) == 0)
            (void)setenv(name, value, 0);
    }
    (void)fclose(file);
}

void web_print_url(const struct key *key, const char *address)
{
    char token[HTTP_TOKEN_SIZE];
    http_token_of(key, token);
    (void)printf("http://cairn:%s@%s/\n", token, address);
}

static void on_request(void *watch, const char *path, const char *query, struct http_reply *reply)
{
    web_reply(watch, path, query, reply);
}

static void on_signal(void *loop, int signal_number)
{
    (void)signal_number;
    loop_stop(loop);
}

static int serve(const char *cluster, const struct client_cluster *named,
                 const struct sock_address *address, const char *address_text, const char *state)
{
    struct service service = {0};
    struct err_text why = {""};
    int fd;
    if (sock_listen(address, &fd, &why) != 0)
        die(EXIT_ERROR, "%s\n  try another address: --listen HOST:PORT", why.text);
    (void)log_open(NULL, LOG_INFO);
    log_info("web.listening", "address=%s hint=\"for the token: cairn web --print-url\"",
             address_text);
    if (!sock_is_loopback(address))
        log_warn("web.in_clear", "hint=\"no TLS: anyone who can capture network traffic can read "
                                 "the token; use an ssh tunnel or a proxy with TLS\"");
    struct loop *loop = loop_create();
    loop_watch_signals(loop, on_signal, loop);
    struct watch *watch = watch_start(loop, cluster, named);
    struct archive *archive = state ? archive_open(loop, state, watch) : NULL;
    http_serve(loop, fd, &watch->key, on_request, watch);
    service_ready(&service, loop);
    loop_run(loop);
    archive_close(archive);
    _exit(EXIT_GOOD); /* the worker may be waiting for the cluster */
}

static int run_web(const struct arguments *a)
{
    struct client_cluster named;
    struct sock_address address;
    struct err_text why = {""};
    if (!option_given(a, "cluster") && !getenv("CAIRN_CLUSTER"))
        take_service_environment();
    const char *listen = option_text(a, "listen");
    if (!listen)
        listen = getenv("CAIRN_WEB_LISTEN");
    if (!listen)
        listen = LISTEN_DEFAULT;
    const char *cluster = command_cluster(a);
    die_if_error(client_cluster_parse(cluster, &named, &why), &why);
    if (sock_parse(listen, &address, &why) != 0)
        die(EXIT_USAGE, "%s", why.text);
    if (!option_given(a, "print-url"))
        return serve(cluster, &named, &address, listen, option_text(a, "state"));
    web_print_url(&named.key, listen);
    return EXIT_GOOD;
}

const struct command command_web = {
    .name = "web",
    .run = run_web,
    .usage = "[--cluster X] [--listen HOST:PORT] [--state DIRECTORY] [--print-url]",
    .conflicts = {{"print-url", "state"}},
    .summary = "serve the dashboard, Prometheus metrics and a JSON API",
    .examples = "sudo systemctl enable --now cairn-web\n"
                "sudo cairn web --print-url\n",
    .options = {OPTION_CLUSTER,
                {"listen", 0, OPTION_VALUE, "HOST:PORT",
                 "address to serve (or CAIRN_WEB_LISTEN; default " LISTEN_DEFAULT ")"},
                {"state", 0, OPTION_VALUE, "DIRECTORY",
                 "store the history there, so that it survives a restart"},
                {"print-url", 0, OPTION_SWITCH, NULL,
                 "only print the dashboard's URL, including its token"}},
};
