/* Sends a daemon's notifications and log lines to systemd (service.h). */
#include "common/net/service.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/banned.h"

static void tell(const char *text)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t size = path ? strlen(path) : 0;
    if (size == 0 || size >= sizeof address.sun_path)
        return;
    memcpy(address.sun_path, path, size);
    if (path[0] == '@') /* an abstract socket */
        address.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return;
    (void)sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&address,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size));
    (void)close(fd);
}

static void on_sign(void *arg)
{
    struct service *s = arg;
    tell("WATCHDOG=1");
    loop_timer_start_ms(&s->sign, s->every_ms);
}

/* Half of the watchdog's limit, as systemd's manual advises. 0 if this process has no watchdog. */
static uint64_t sign_every_ms(void)
{
    const char *limit_us = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");
    if (!limit_us || (pid && strtol(pid, NULL, 10) != getpid()))
        return 0;
    return strtoull(limit_us, NULL, 10) / 2000;
}

void service_ready(struct service *s, struct loop *loop)
{
    if (s->is_ready)
        return;
    s->is_ready = true;
    s->every_ms = sign_every_ms();
    loop_timer_init(&s->sign, loop, on_sign, s);
    tell("READY=1");
    if (s->every_ms > 0)
        loop_timer_start_ms(&s->sign, s->every_ms);
}

int service_journal(const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "/run/systemd/journal/stdout"};
    char head[128];
    /* name, unit, priority (info), "<N>" in front of lines, copies to syslog, kmsg, console */
    int size = snprintf(head, sizeof head, "%.80s\n\n6\n0\n0\n0\n0\n", name);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
        write(fd, head, (size_t)size) == size)
        return fd;
    if (fd >= 0)
        (void)close(fd);
    return -1;
}

void service_stop(struct service *s)
{
    if (s->is_ready)
        loop_timer_stop(&s->sign);
}
