/* Clocks, sleeps and chance. */
#include "tests/world/libc/sys.h"

#include <openssl/rand.h>
#include <poll.h>
#include <pthread.h>
#include <sys/random.h>
#include <time.h>

/* No thread takes processor time. */
SYS(clock_gettime);
int sys_clock_gettime(clockid_t clock, struct timespec *ret)
{
    const struct host *h = sys_process()->host;
    uint64_t us = 0;
    world_tick();
    if (clock == CLOCK_REALTIME)
        us = (uint64_t)host_wall_us(h);
    else if (clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME)
        us = SYS_BOOT_US + world_now_us() - h->boot_us + h->skipped_us;
    if (clock == CLOCK_BOOTTIME)
        us += h->suspended_us;
    *ret = (struct timespec){(time_t)(us / SECOND), (long)(us % SECOND * 1000)};
    return 0;
}

SYS(pthread_getcpuclockid);
int sys_pthread_getcpuclockid(pthread_t thread, clockid_t *ret_clock)
{
    (void)thread;
    *ret_clock = CLOCK_THREAD_CPUTIME_ID;
    return 0;
}

SYS(time);
time_t sys_time(time_t *ret)
{
    time_t now = host_wall_us(sys_process()->host) / (int64_t)SECOND;
    if (ret)
        *ret = now;
    return now;
}

/* ---- sleeps ---- */

SYS(usleep);
int sys_usleep(useconds_t us)
{
    world_sleep_us(us);
    return 0;
}

SYS(sleep);
unsigned sys_sleep(unsigned seconds)
{
    world_sleep_us(seconds * SECOND);
    return 0;
}

SYS(nanosleep);
int sys_nanosleep(const struct timespec *duration, struct timespec *ret_left)
{
    (void)ret_left;
    world_sleep_us((uint64_t)duration->tv_sec * SECOND + (uint64_t)duration->tv_nsec / 1000);
    return 0;
}

SYS(poll);
int sys_poll(struct pollfd *fds, nfds_t count, int limit_ms)
{
    if (count == 1) { /* the log */
        fds->revents = sys_process()->is_output_blocked ? 0 : POLLOUT;
        return fds->revents != 0;
    }
    if (count > 0)
        image_lacks("poll of descriptors");
    world_sleep_us((uint64_t)limit_ms * MS);
    return 0;
}

SYS(pause);
int sys_pause(void)
{
    thread_halt();
}

/* ---- chance. OpenSSL keeps its own for handshakes: that changes no size and no time. ---- */

SYS(getrandom);
ssize_t sys_getrandom(void *into, size_t size, unsigned flags)
{
    (void)flags;
    for (size_t i = 0; i < size; i++)
        ((uint8_t *)into)[i] = (uint8_t)world_below(256);
    return (ssize_t)size;
}

SYS(RAND_priv_bytes);
int sys_RAND_priv_bytes(unsigned char *into, int size)
{
    return sys_getrandom(into, (size_t)size, 0) == size;
}
