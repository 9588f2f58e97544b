/* cairn-csi: the driver for Kubernetes (docs/internals/csi.md). It keeps no state, so it stops at
 * once, and Kubernetes repeats the calls that were running. */
#include "config.h"
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/api/client.h"
#include "common/base/log.h"
#include "common/net/service.h"
#include "services/csi/server.h"

#include "common/base/banned.h"

enum { EXIT_USAGE = 2 };

static const char usage[] =
    "usage: cairn-csi [OPTIONS]\n"
    "serve Kubernetes volumes from this node's Cairn mount\n\n"
    "  --mount DIRECTORY    where the node has mounted its export (default /mnt/cairn)\n"
    "  --kubelet DIRECTORY  the kubelet's root directory (default /var/lib/kubelet)\n"
    "  --cluster DIRECTORY  the node's key and metaservers (default " CLIENT_DIR_DEFAULT ")\n"
    "  --socket PATH        for the sidecars (default /run/cairn-csi/csi.sock)\n"
    "  --help, --version\n";

static void parse(int argc, char **argv, struct driver *d)
{
    static const struct option options[] = {{"mount", required_argument, NULL, 'm'},
                                            {"kubelet", required_argument, NULL, 'k'},
                                            {"cluster", required_argument, NULL, 'c'},
                                            {"socket", required_argument, NULL, 's'},
                                            {"help", no_argument, NULL, 'h'},
                                            {"version", no_argument, NULL, 'v'},
                                            {NULL, 0, NULL, 0}};
    for (int letter;
         (letter = getopt_long(argc, argv, "", options, NULL)) != -1 || optind < argc;) {
        if (letter == 'h' || letter == 'v') {
            (void)fputs(letter == 'h' ? usage : "cairn-csi " PACKAGE_VERSION "\n", stdout);
            exit(EXIT_SUCCESS);
        }
        if (letter == -1 || letter == '?' || *optarg != '/') {
            (void)fprintf(stderr, "cairn-csi: each option takes an absolute path\n%s", usage);
            exit(EXIT_USAGE);
        }
        *(letter == 'm'   ? &d->mount
          : letter == 'k' ? &d->kubelet
          : letter == 'c' ? &d->cluster
                          : &d->socket) = optarg;
    }
}

static void on_signal(void *loop, int signal_number)
{
    (void)signal_number;
    loop_stop(loop);
}

int main(int argc, char **argv)
{
    static char node_socket[PATH_MAX];
    static struct driver driver = {CLIENT_DIR_DEFAULT, "/mnt/cairn", "/var/lib/kubelet",
                                   "/run/cairn-csi/csi.sock", node_socket};
    struct service service = {0};
    struct err_text why;
    parse(argc, argv, &driver);
    (void)snprintf(node_socket, sizeof node_socket, "%s/plugins_registry/" DRIVER_NAME "-reg.sock",
                   driver.kubelet);
    (void)log_open(NULL, LOG_INFO);
    struct loop *loop = loop_create();
    loop_watch_signals(loop, on_signal, loop);
    if (server_listen(loop, &driver, false, &why) != 0 ||
        server_listen(loop, &driver, true, &why) != 0) {
        log_error("csi.start", "why=\"%s\": see cairn-csi(8)", why.text);
        _exit(EXIT_FAILURE);
    }
    log_info("csi.started", "version=" PACKAGE_VERSION " mount=%s socket=%s", driver.mount,
             driver.socket);
    service_ready(&service, loop);
    loop_run(loop);
    (void)unlink(node_socket);
    _exit(server_has_failed() ? EXIT_FAILURE : EXIT_SUCCESS); /* calls may still be running */
}
