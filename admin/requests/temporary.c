/* Makes and parses the names of what `cairn cp` has not finished: temporary files, and the mark by
 * which a repeated command recognizes its half-copied directory. See temporary.h. */
#include "admin/requests/temporary.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/checksum.h"

#include "common/base/banned.h"

#define PREFIX ".cairn-cp-"
#define MARK   PREFIX "top-"

static size_t read_text(const char *path, char *text, size_t size)
{
    FILE *file = fopen(path, "re");
    size_t got = file ? fread(text, 1, size - 1, file) : 0;
    if (file)
        (void)fclose(file);
    text[got] = '\0';
    return got;
}

/* The 22nd field of /proc/PID/stat; the name before it may hold anything, ")" too. 0 = none. */
static uint64_t start_of(uint32_t pid)
{
    char path[64], text[1024];
    (void)snprintf(path, sizeof path, "/proc/%" PRIu32 "/stat", pid);
    (void)read_text(path, text, sizeof text);
    const char *at = strrchr(text, ')');
    for (int field = 2; at && field < 22; field++)
        at = strchr(at + 1, ' ');
    return at ? strtoull(at, NULL, 10) : 0;
}

struct run_id temporary_self(void)
{
    char boot[64];
    struct stat st = {0}; /* of the pid namespace: each container has its own pids */
    size_t size = read_text("/proc/sys/kernel/random/boot_id", boot, sizeof boot);
    (void)stat("/proc/self/ns/pid", &st);
    uint64_t space = st.st_ino;
    struct run_id run = {.pid = (uint32_t)getpid(), .start = start_of((uint32_t)getpid())};
    run.host = checksum_crc32(checksum_crc32(0, boot, size), &space, sizeof space);
    return run;
}

bool temporary_is_running(const struct run_id *run)
{
    return start_of(run->pid) == run->start;
}

void temporary_name(const struct run_id *run, uint32_t serial, char ret_name[TEMPORARY_SIZE])
{
    (void)snprintf(ret_name, TEMPORARY_SIZE,
                   PREFIX "%08" PRIx32 "-%" PRIx32 "-%" PRIx64 "-%" PRIx32, run->host, run->pid,
                   run->start, serial);
}

static uint64_t hash_of(const char *target)
{
    uint8_t digest[SHA1_SIZE];
    uint64_t hash = 0;
    checksum_sha1(target, strlen(target), digest);
    for (size_t i = 0; i < sizeof hash; i++)
        hash = hash << 8 | digest[i];
    return hash;
}

void temporary_add_target(char name[TEMPORARY_SIZE], const char *target)
{
    size_t size = strlen(name);
    (void)snprintf(name + size, TEMPORARY_SIZE - size, "-%016" PRIx64, hash_of(target));
}

bool temporary_is_for(const char *name, const char *target)
{
    const char *last = strrchr(name, '-');
    return temporary_is(name) && strlen(name) < TEMPORARY_SIZE && strlen(last + 1) == 16 &&
           (!target || strtoull(last + 1, NULL, 16) == hash_of(target));
}

bool temporary_is(const char *name)
{
    return strncmp(name, PREFIX, sizeof PREFIX - 1) == 0;
}

/* The number in front of the next "-", and what follows it; NULL when there is none. */
static const char *take_number(const char *text, uint64_t *ret_number)
{
    char *behind;
    *ret_number = strtoull(text, &behind, 16);
    return behind != text && *behind == '-' ? behind + 1 : NULL;
}

bool temporary_is_left(const char *name, const struct run_id *self,
                       bool (*is_running)(const struct run_id *), int64_t changed_ns,
                       int64_t now_ns)
{
    uint64_t host = 0, pid = 0, start = 0;
    const char *at =
        temporary_is(name) && !temporary_is_mark(name) ? name + sizeof PREFIX - 1 : NULL;
    at = at ? take_number(at, &host) : NULL;
    at = at ? take_number(at, &pid) : NULL;
    if (!at || !take_number(at, &start))
        return false;
    struct run_id run = {.host = (uint32_t)host, .pid = (uint32_t)pid, .start = start};
    return run.host == self->host ? !is_running(&run) : changed_ns < now_ns - TEMPORARY_FOREIGN_NS;
}

void temporary_mark(const char *source, char ret_name[TEMPORARY_SIZE])
{
    uint8_t digest[SHA1_SIZE];
    checksum_sha1(source, strlen(source), digest);
    size_t at = (size_t)snprintf(ret_name, TEMPORARY_SIZE, MARK);
    for (unsigned i = 0; i < 10; i++)
        at += (size_t)snprintf(ret_name + at, TEMPORARY_SIZE - at, "%02x", digest[i]);
}

bool temporary_is_mark(const char *name)
{
    return strncmp(name, MARK, sizeof MARK - 1) == 0;
}
