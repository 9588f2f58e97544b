#include "tests/unit/chunkserver/faults.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/world/process.h"
#include "common/base/banned.h"

enum { PART_SIZE = 160 };

static struct faults {
    char part[PART_SIZE];
    bool holds_changes, holds_reads, is_dead;
    uint64_t slow_us, bad_from, bad_end;
    ino_t lost_inode;
} faults;
static struct list held;
static unsigned held_count;

static void wait_while(const bool *holds)
{
    held_count++;
    while (*holds)
        (void)world_wait(&held, NEVER);
    held_count--;
}

/* The kernel must read a page to change a part of it. */
static bool cuts_bad_page(uint64_t offset)
{
    return offset % DISK_PAGE != 0 && offset / DISK_PAGE == faults.bad_from / DISK_PAGE;
}

static int meet_bad_sector(const struct disk_call *call)
{
    uint64_t end = call->offset + call->size;
    if (call->kind == DISK_READ)
        return call->offset < faults.bad_end && end > faults.bad_from ? EIO : 0;
    if (cuts_bad_page(call->offset) || cuts_bad_page(end))
        return EIO;
    if (call->offset <= faults.bad_from && end >= faults.bad_end)
        faults.bad_end = 0; /* the disk has replaced the sector */
    return 0;
}

static int on_call(void *arg, const struct disk_call *call)
{
    struct stat file;
    (void)arg;
    if (call->kind == DISK_OPEN || call->kind == DISK_NAME)
        return stat(call->path, &file) == 0 && file.st_ino == faults.lost_inode ? EIO : 0;
    if (call->kind == DISK_RESIZE || call->kind == DISK_WRITE_OUT ||
        !strstr(call->path, faults.part))
        return 0;
    if (call->kind != DISK_READ && faults.slow_us > 0)
        world_sleep_us(faults.slow_us);
    wait_while(call->kind == DISK_READ ? &faults.holds_reads : &faults.holds_changes);
    if (faults.is_dead)
        return EIO;
    return faults.bad_end > 0 && call->kind != DISK_FLUSH ? meet_bad_sector(call) : 0;
}

static struct disk *own_disk(void)
{
    return process_host(process_self())->system;
}

static struct faults *faults_at(const char *part)
{
    (void)snprintf(faults.part, sizeof faults.part, "%s", part);
    own_disk()->fault = on_call;
    return &faults;
}

void fault_hold(const char *part)
{
    faults_at(part)->holds_changes = true;
}

void fault_hold_reads(const char *part)
{
    faults_at(part)->holds_reads = true;
}

void fault_slow(const char *part, uint64_t us)
{
    faults_at(part)->slow_us = us;
}

void fault_kill(const char *part)
{
    faults_at(part)->is_dead = true;
}

void fault_let_go(void)
{
    faults.holds_changes = faults.holds_reads = false;
    faults.slow_us = 0;
    world_wake_all(&held);
}

bool fault_holds_a_call(void)
{
    return held_count > 0;
}

void fault_spoil(const char *part, uint64_t at, uint64_t size)
{
    faults_at(part)->bad_from = at;
    faults.bad_end = at + size;
}

bool fault_lose_inode(const char *path)
{
    struct stat file;
    if (stat(path, &file) != 0)
        return false;
    faults_at(path)->lost_inode = file.st_ino;
    return true;
}

void fault_fill(void)
{
    own_disk()->foreign_bytes = own_disk()->bytes;
}

void fault_clear(void)
{
    fault_let_go();
    faults = (struct faults){0};
    own_disk()->fault = NULL;
    own_disk()->foreign_bytes = 0;
}
