/* The ledger: its records survive a kill at any moment. */
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/ledger.h"
#include "tests/unit/common/base/test_base.h"

enum { FORMAT = 7, KIND = 3, KEYS = 97, TAIL_MAX = 3000 };

static void heads_may_grow(void)
{
    int fd = ledger_make(FORMAT);
    struct ledger *l = ledger_open(fd, FORMAT);
    uint64_t old = 5, new[2] = {1, 1}, key = ledger_new_key(l);
    LEDGER_PUT(l, KIND, 1, &old);
    LEDGER_PUT(l, KIND + 1, 1, &old);
    ledger_drop_all(l, KIND + 1);
    ledger_close(l);
    CU_ASSERT_PTR_NULL(ledger_open(fd, FORMAT + 1));
    l = ledger_open(fd, FORMAT);
    CU_ASSERT(ledger_get(l, KIND, 1, new, sizeof new) && new[0] == 5 && new[1] == 0);
    CU_ASSERT_FALSE(ledger_find(l, KIND + 1, 1, NULL));
    CU_ASSERT(ledger_new_key(l) > key);
    ledger_close(l);
    CU_ASSERT(ftruncate(fd, 100) == 0 && !ledger_open(fd, FORMAT));
    close(fd);
}

static void put_for_ever(int fd, _Atomic uint64_t *done)
{
    struct ledger *l = ledger_open(fd, FORMAT);
    uint8_t tail[TAIL_MAX];
    for (uint64_t n = *done + 1;; *done = n++)
        ledger_put(l, KIND, n % KEYS, slice_of(&n, sizeof n),
                   slice_of(memset(tail, (uint8_t)n, n % TAIL_MAX), n % TAIL_MAX));
}

struct tally {
    uint64_t done, whole;
};

static void count_whole(void *arg, const struct ledger_record *record)
{
    struct tally *t = arg;
    uint64_t n;
    ledger_head(record, &n, sizeof n);
    bool is_whole =
        n % KEYS == record->key && n + KEYS > t->done && record->tail.size == n % TAIL_MAX;
    for (size_t i = 0; i < record->tail.size; i++)
        is_whole &= record->tail.data[i] == (uint8_t)n;
    t->whole += is_whole;
}

static void records_survive_kills(void)
{
    int fd = ledger_make(FORMAT);
    _Atomic uint64_t *done =
        mmap(NULL, sizeof *done, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    for (unsigned round = 0; round < 100; round++) {
        uint64_t goal = *done + KEYS;
        pid_t child = fork();
        if (child == 0)
            put_for_ever(fd, done);
        while (*done < goal && waitpid(child, NULL, WNOHANG) == 0)
            usleep(100);
        CU_ASSERT_FATAL(*done >= goal && kill(child, SIGKILL) == 0 &&
                        waitpid(child, NULL, 0) == child);
        struct ledger *l = ledger_open(fd, FORMAT);
        struct tally t = {.done = *done};
        CU_ASSERT_PTR_NOT_NULL_FATAL(l);
        ledger_each(l, KIND, count_whole, &t);
        CU_ASSERT_EQUAL(t.whole, KEYS);
        ledger_close(l);
    }
    CU_ASSERT(lseek(fd, 0, SEEK_END) < 4 << 20);
    munmap((void *)(uintptr_t)done, sizeof *done);
    close(fd);
}

CU_TestInfo ledger_tests[] = {
    {"heads_may_grow", heads_may_grow},
    {"records_survive_kills", records_survive_kills},
    CU_TEST_INFO_NULL,
};
