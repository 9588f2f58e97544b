/* Packed chunks on an ext4 of their own: power cuts (P1), a full disk, and space that comes back
 * (D21). CUTS=200 CHUNKS=1000000 for the long form. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <fcntl.h>
#include <glob.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/write_out.h"
#include "tests/unit/chunkserver/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "tests/unit/chunkserver/store/loop_disk.h"
#include "common/base/banned.h"

enum { IDS = 200, SECOND_IDS = 40, SPAN = 4 * BLOCK_SIZE };

/* A chunk is created with an even seq, which decides its bytes. An append makes the next one. */
struct promise {
    uint64_t seq;
    uint64_t synced; /* it must be there with this seq at least; 0 = it need not be there */
    uint64_t gone;   /* no seq up to this one may come back */
    bool exists, had_file;
};

/* Shared with the process that dies at the cut. */
static struct {
    struct promise of[IDS];
    atomic_bool is_cut;
    bool is_cleaning;
} * model;
static struct prng chance;

static unsigned setting(const char *name, unsigned usual)
{
    const char *text = getenv(name);
    return text ? (unsigned)strtoul(text, NULL, 0) : usual;
}

static uint32_t content(unsigned inode, uint64_t seq, uint8_t into[SPAN])
{
    uint64_t seed = seq / 2 * IDS + inode;
    fill(into, SPAN, seed);
    return (uint32_t)(1 + seed * 7919 % SPAN);
}

/* Any pages may have reached the disk by themselves, and the journal may have. */
static void cut_power(void)
{
    char path[400];
    glob_t packs;
    unsigned how = EXT4_SHUTDOWN_NO_LOG;
    (void)snprintf(path, sizeof path, "%s/packed/*", f.path);
    (void)glob(path, 0, NULL, &packs);
    for (size_t i = 0; i < packs.gl_pathc; i++) {
        int fd = open(packs.gl_pathv[i], O_RDONLY);
        for (off_t at = 0, end = lseek(fd, 0, SEEK_END); at < end; at += BLOCK_SIZE)
            if (prng_chance(&chance, 400))
                (void)write_out(fd, (uint64_t)at, BLOCK_SIZE, true);
        (void)close(fd);
    }
    (void)snprintf(path, sizeof path, "%s/../commit", f.path);
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND, 0600);
    CHECK(prng_chance(&chance, 300) || (write(fd, "x", 1) == 1 && fsync(fd) == 0));
    atomic_store(&model->is_cut, true);
    _exit(ioctl(fd, EXT4_SHUTDOWN, &how));
}

/* No reply counts that comes after the cut. */
static void must(int status)
{
    while (atomic_load(&model->is_cut))
        (void)pause();
    CHECK(status == 0);
}

static void create(unsigned inode, bool syncs)
{
    uint8_t data[SPAN];
    struct promise *p = &model->of[inode];
    p->seq = p->seq / 2 * 2 + 2;
    p->exists = true;
    must((syncs ? put_sync : put)(inode, 0, data, content(inode, p->seq, data), p->seq));
    p->synced = syncs ? p->seq : 0;
}

static void step(unsigned inode)
{
    struct promise *p = &model->of[inode];
    struct chunk_id id = id_of(inode);
    if (!p->exists) {
        create(inode, prng_chance(&chance, 150));
    } else if (prng_chance(&chance, 700)) {
        p->synced = 0;
        must(store_delete(f.store, &id, false));
        p->exists = false;
    } else if (p->seq % 2 == 0 && prng_chance(&chance, 400)) {
        p->had_file = true;
        must(put(inode, SPAN, "x", 1, ++p->seq));
    } else {
        must(store_sync(f.store, &id));
        p->synced = p->seq;
    }
}

static void *second_writer(void *arg)
{
    for (unsigned inode = 0; inode < SECOND_IDS; inode++)
        if (!model->of[inode].exists)
            create(inode, true);
    return arg;
}

static void work_until_cut(unsigned round)
{
    pthread_t thread;
    uint64_t now_ms = 0;
    CHECK(open_again() == 0);
    for (unsigned i = 0; i < SECOND_IDS; i++)
        step(i);
    CHECK(pthread_create(&thread, NULL, second_writer, NULL) == 0 && pthread_detach(thread) == 0);
    if (round % 2 == 0)
        disk_call_at_change((unsigned)prng_between(&chance, 1, 600), cut_power);
    for (;;) {
        for (unsigned i = 0; i < 50; i++)
            step((unsigned)prng_between(&chance, SECOND_IDS, IDS - 1));
        if (round % 2 == 1 && prng_chance(&chance, 500))
            disk_call_at_change((unsigned)prng_between(&chance, 1, 16), cut_power);
        model->is_cleaning = true;
        for (unsigned i = 0; i <= round / 16 + 1; i++) /* each round has made a pack */
            must(store_sync_some(f.store, now_ms));
        model->is_cleaning = false;
        for (struct promise *p = model->of + SECOND_IDS; p < model->of + IDS; p++)
            if (!p->exists && !p->had_file) /* nothing flushes the delete of a file */
                p->gone = p->seq;
        if (prng_chance(&chance, 300))
            must(store_sync_some(f.store, now_ms += 61000));
    }
}

/* What is found is a promise for the next round. */
static void judge(unsigned inode)
{
    uint8_t data[SPAN], back[SPAN + BLOCK_SIZE];
    struct promise *p = &model->of[inode];
    struct chunk_id id = id_of(inode);
    struct store_entry e = {0};
    struct store_read r;
    bool exists = store_stat(f.store, &id, &e) == 0;
    uint32_t size = content(inode, e.version.seq, data);
    int status = get(inode, 0, p->synced % 2 ? sizeof back : SPAN, back, &r, NULL);
    CU_ASSERT(p->synced == 0 || (status == 0 && e.version.seq >= p->synced));
    CU_ASSERT(status != 0 || (r.length >= size && memcmp(data, back, size) == 0));
    CU_ASSERT(!exists || e.version.seq > p->gone || (e.flags & STORE_ENTRY_DAMAGED && p->had_file));
    CU_ASSERT(!exists || status == 0 || (e.flags & STORE_ENTRY_SUSPECT));
    p->exists = exists && e.flags == 0 && e.version.seq == p->seq;
    if (exists && !p->exists)
        CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
    p->had_file = p->exists && e.place == 0;
    p->synced = p->exists ? p->seq : 0;
    p->gone = p->exists ? p->gone : p->seq;
}

static void packs_outlive_power_cuts(void)
{
    unsigned cuts = setting("CUTS", 12), in_cleaning = 0;
    if (!disk_setup("128M"))
        return;
    uint64_t seed = test_seed();
    model = mmap(NULL, sizeof *model, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(model != MAP_FAILED && store_raise_level(f.store, 3) == 0);
    for (unsigned round = 0; round < cuts; round++) {
        int status = -1;
        CHECK(store_close(f.store) == 0);
        prng_init(&chance, seed + round);
        model->is_cut = model->is_cleaning = false;
        (void)fflush(stdout);
        pid_t child = fork();
        if (child == 0)
            work_until_cut(round);
        CU_ASSERT(waitpid(child, &status, 0) == child && status == 0);
        in_cleaning += model->is_cleaning;
        disk_mount_again();
        (void)snprintf(f.boot_id, sizeof f.boot_id, "cut-%u", round);
        CHECK(open_again() == 0);
        for (unsigned inode = 0; inode < IDS; inode++)
            judge(inode);
        CU_ASSERT_EQUAL(check_faults(true), 0);
    }
    printf("# %u cuts, %u of them during cleaning\n", cuts, in_cleaning);
    CU_ASSERT(in_cleaning > 0);
    (void)munmap(model, sizeof *model);
    disk_teardown();
}

static uint64_t bytes_free(void)
{
    struct store_space space;
    reopen_clean();
    CHECK(store_space(f.store, &space) == 0);
    return space.bytes_free;
}

/* One chunk in a hundred stays, so no pack becomes empty. The disk is full to its last block when
 * the deletes begin. */
static void space_of_records_comes_back(void)
{
    static uint8_t data[1 << 20];
    unsigned count = setting("CHUNKS", 10000);
    char size[20];
    struct chunk_id first = id_of(0), second = id_of(100);
    (void)snprintf(size, sizeof size, "%uM", 512 + count / 200);
    if (!disk_setup(size))
        return;
    CHECK(store_raise_level(f.store, 3) == 0);
    fill(data, sizeof data, 1);
    uint64_t before = bytes_free(), large = 0;
    for (unsigned inode = 0; inode < count; inode++)
        CHECK(put(inode, 0, data, 1 + inode % BLOCK_SIZE, 1) == 0);
    uint64_t taken = before - bytes_free();
    struct store_space space;
    CHECK(store_space(f.store, &space) == 0);
    fill_disk(space.bytes_reserve * 3 / 4);
    CU_ASSERT_EQUAL(put(count, 0, "x", 1, 1), -ERR_NO_SPACE);
    CU_ASSERT(store_has_place(f.store, &first, 0, 1) && put(0, 0, "x", 1, 2) == 0);
    fill_disk(0);
    CU_ASSERT(!store_has_place(f.store, &second, 0, 1) && put(100, 0, "x", 1, 2) == -ERR_NO_SPACE);
    for (unsigned i = 0; i < count; i++) {
        struct chunk_id id = id_of((uint64_t)i * 7919 % count);
        CHECK(id.inode % 100 == 0 || store_delete(f.store, &id, false) == 0);
        CHECK(i % 5000 != 4999 || store_sync_some(f.store, 1) == 0);
    }
    for (unsigned i = 0; i <= count / 16000; i++)
        CHECK(store_sync_some(f.store, 1) == 0);
    (void)bytes_free();
    while (put(count + large / CHUNK_SIZE, large % CHUNK_SIZE, data, sizeof data / 8, 1) == 0)
        large += sizeof data / 8;
    large += space.bytes_reserve; /* which was refilled first */
    printf("# %u chunks took %u MiB; %u are back\n", count, (unsigned)(taken >> 20),
           (unsigned)(large >> 20));
    CU_ASSERT(large >= taken / 10 * 9);
    CU_ASSERT_EQUAL(check_faults(true), 0);
    disk_teardown();
}

CU_TestInfo store_pack_disk_tests[] = {{"packs_outlive_power_cuts", packs_outlive_power_cuts},
                                       {"space_of_records_comes_back", space_of_records_comes_back},
                                       CU_TEST_INFO_NULL};
