/* Processes of the world, and TCP between them. The other process is this program again: with
 * ROLE in its environment, it plays that role on the host "far". */
#include "config.h"
#include <arpa/inet.h>
#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/world/suites.h"
#include "tests/world/net.h"
#include "tests/world/process.h"

enum { PORT = 7 };

static struct host *near, *far;

static struct sockaddr_in address_of(const struct host *h)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(PORT)};
    CHECK(inet_pton(AF_INET, h->address, &address.sin_addr) == 1);
    return address;
}

/* ---- the roles ---- */

/* Locks a file, listens, and returns each byte of one connection. */
static int echo(void)
{
    static unsigned zeroed, preset = 7;
    struct sockaddr_in address = address_of(process_host(process_self()));
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    printf("%u %u\n", zeroed++, preset++);
    CHECK(flock(open("/tmp/lock", O_RDWR | O_CREAT, 0600), LOCK_EX | LOCK_NB) == 0);
    CHECK(bind(listener, (struct sockaddr *)&address, sizeof address) == 0);
    CHECK(listen(listener, 1) == 0);
    for (int fd = -1;; world_sleep_us(MS)) {
        char byte;
        if (fd < 0)
            fd = accept4(listener, NULL, NULL, 0);
        else if (read(fd, &byte, 1) == 1)
            CHECK(write(fd, &byte, 1) == 1);
    }
}

static int allocate(bool leaks)
{
    static void *volatile *volatile root;
    root = malloc(sizeof *root);
    *root = malloc(100);
    if (leaks)
        *root = NULL;
    return 0;
}

static struct process *start(const char *role)
{
    struct process_options options = {.argv = (const char *[]){"test-world", NULL},
                                      .env = (const char *[]){role, NULL}};
    struct process *p = process_start(far, &options);
    world_sleep_us(SECOND);
    return p;
}

/* ---- processes ---- */

/* A lock or a port that stayed taken would end the second process. */
static void a_restart_finds_all_free_and_fresh(void)
{
    for (unsigned round = 0; round < 2; round++) {
        struct process *p = start("ROLE=echo");
        CU_ASSERT_EQUAL(process_status(p), PROCESS_RUNS);
        CU_ASSERT_STRING_EQUAL(process_output(p), "0 7\n");
        CU_ASSERT_EQUAL(process_descriptor_count(p), 5);
        process_signal(p, SIGKILL);
        CU_ASSERT_EQUAL(process_status(p), PROCESS_SIGNALED + SIGKILL);
        CU_ASSERT_EQUAL(process_descriptor_count(p), 0);
        process_destroy(p);
    }
}

static void a_leak_is_noticed(void)
{
    struct process *keeps = start("ROLE=keep"), *leaks = start("ROLE=leak");
    CU_ASSERT_EQUAL(process_status(keeps), 0);
    CU_ASSERT_EQUAL(process_status(leaks), PROCESS_LEAKED);
    CU_ASSERT_STRING_EQUAL(process_output(leaks), "# 100 bytes have leaked\n");
    process_destroy(keeps);
    process_destroy(leaks);
}

/* ---- TCP ---- */

static struct process *server;
static int client;

/* The next byte after that time, 0 at the end of the stream, or a negated errno. */
static int receive_after(uint64_t wait_us)
{
    uint8_t byte = 0;
    world_sleep_us(wait_us);
    return read(client, &byte, 1) < 0 ? -errno : byte;
}

static void dial(void)
{
    struct sockaddr_in address = address_of(far);
    client = socket(AF_INET, SOCK_STREAM, 0);
    CHECK(connect(client, (struct sockaddr *)&address, sizeof address) == -1);
    world_sleep_us(SECOND);
}

static void set_up(void)
{
    server = start("ROLE=echo");
    dial();
}

static void tear_down(void)
{
    CHECK(close(client) == 0);
    process_destroy(server);
}

static void a_short_cut_loses_nothing(void)
{
    net_cut(near, far);
    CHECK(write(client, "a", 1) == 1 && write(client, "b", 1) == 1);
    CU_ASSERT_EQUAL(receive_after(2 * SECOND), -EAGAIN);
    net_repair(near, far);
    CU_ASSERT_EQUAL(receive_after(2 * SECOND), 'a');
    CU_ASSERT_EQUAL(receive_after(0), 'b');
}

static void a_long_cut_of_the_way_back_times_out(void)
{
    net_cut(far, near);
    CHECK(write(client, "a", 1) == 1);
    CU_ASSERT_EQUAL(receive_after(9 * SECOND), -EAGAIN);
    CU_ASSERT_EQUAL(receive_after(2 * SECOND), -ETIMEDOUT);
    net_repair(far, near);
}

static void a_kill_closes_and_then_refuses(void)
{
    process_signal(server, SIGKILL);
    CU_ASSERT_EQUAL(receive_after(SECOND), 0);
    CHECK(close(client) == 0);
    dial();
    CU_ASSERT_EQUAL(receive_after(0), -ECONNREFUSED);
}

static void a_kill_with_unread_bytes_resets(void)
{
    process_signal(server, SIGSTOP);
    CHECK(write(client, "a", 1) == 1);
    CU_ASSERT_EQUAL(receive_after(MINUTE), -EAGAIN);
    process_signal(server, SIGKILL);
    CU_ASSERT_EQUAL(receive_after(SECOND), -ECONNRESET);
}

static void a_host_without_power_is_silent(void)
{
    host_power_off(far);
    CU_ASSERT_EQUAL(receive_after(15 * SECOND), -EAGAIN);
    CU_ASSERT_EQUAL(receive_after(5 * SECOND), -ETIMEDOUT);
    host_power_on(far);
}

static void a_booted_host_resets(void)
{
    host_power_off(far);
    host_power_on(far);
    CHECK(write(client, "a", 1) == 1);
    CU_ASSERT_EQUAL(receive_after(SECOND), -ECONNRESET);
}

/* The sender's own buffer has bytes then, so sock_abort resets the connection. */
static void a_stopped_reader_holds_bytes_at_the_sender(void)
{
    static const char block[65536];
    int waiting = 0;
    world_set_harsh(true);
    process_signal(server, SIGSTOP);
    while (write(client, block, sizeof block) > 0)
        world_sleep_us(10 * MS);
    world_sleep_us(SECOND);
    CU_ASSERT(ioctl(client, SIOCOUTQ, &waiting) == 0 && waiting > 0);
    process_signal(server, SIGKILL);
    CU_ASSERT_EQUAL(receive_after(SECOND), -ECONNRESET);
    world_set_harsh(false);
}

/* ---- the order of events ---- */

static char order[4];

static void note_event(evutil_socket_t fd, short what, void *letter)
{
    (void)fd, (void)what;
    order[strlen(order)] = *(const char *)letter;
}

/* Two timers are due, and then a byte arrives. The loop wakes up only after that. */
static void run_after_a_stall(void)
{
    static char letters[] = "abs";
    struct event_base *base = event_base_new_with_config(event_config_new());
    struct event *events[] = {
        event_new(base, -1, 0, note_event, &letters[0]),
        event_new(base, -1, 0, note_event, &letters[1]),
        event_new(base, client, EV_READ | EV_PERSIST, note_event, &letters[2])};
    memset(order, 0, sizeof order);
    CHECK(event_add(events[0], &(struct timeval){.tv_usec = MS}) == 0);
    CHECK(event_add(events[1], &(struct timeval){.tv_usec = 2 * MS}) == 0);
    CHECK(event_add(events[2], NULL) == 0);
    world_sleep_us(10 * MS);
    CHECK(write(client, "x", 1) == 1);
    world_sleep_us(SECOND);
    CHECK(event_base_loop(base, EVLOOP_ONCE) == 0 && receive_after(0) == 'x');
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++)
        event_free(events[i]);
    event_base_free(base);
}

static void a_harsh_run_draws_the_order_of_events(void)
{
    unsigned socket_places = 0;
    world_set_harsh(true);
    for (unsigned round = 0; round < 100; round++) {
        run_after_a_stall();
        CU_ASSERT_FATAL(strlen(order) == 3 && strchr(order, 'a') < strchr(order, 'b'));
        socket_places |= 1u << strcspn(order, "s");
    }
    CU_ASSERT_EQUAL(socket_places, 7);
    world_set_harsh(false);
    run_after_a_stall();
    CU_ASSERT_STRING_EQUAL(order, "abs");
}

static CU_TestInfo process_tests[] = {
    {"a_restart_finds_all_free_and_fresh", a_restart_finds_all_free_and_fresh},
    {"a_leak_is_noticed", a_leak_is_noticed},
    CU_TEST_INFO_NULL};
static CU_TestInfo tcp_tests[] = {
    {"a_short_cut_loses_nothing", a_short_cut_loses_nothing},
    {"a_long_cut_of_the_way_back_times_out", a_long_cut_of_the_way_back_times_out},
    {"a_kill_closes_and_then_refuses", a_kill_closes_and_then_refuses},
    {"a_kill_with_unread_bytes_resets", a_kill_with_unread_bytes_resets},
    {"a_host_without_power_is_silent", a_host_without_power_is_silent},
    {"a_booted_host_resets", a_booted_host_resets},
    {"a_stopped_reader_holds_bytes_at_the_sender", a_stopped_reader_holds_bytes_at_the_sender},
    {"a_harsh_run_draws_the_order_of_events", a_harsh_run_draws_the_order_of_events},
    CU_TEST_INFO_NULL};

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {{"world/disk", NULL, NULL, NULL, NULL, disk_tests},
                             {"world/process", NULL, NULL, NULL, NULL, process_tests},
                             {"world/tcp", NULL, NULL, set_up, tear_down, tcp_tests},
                             CU_SUITE_INFO_NULL};
    const char *role = getenv("ROLE");
    if (role)
        return strcmp(role, "echo") == 0 ? echo() : allocate(strcmp(role, "leak") == 0);
    near = process_host(process_self());
    far = host_create("far", 1 << 20);
    return tap_run(suites, argc, argv);
}
