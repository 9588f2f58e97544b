/* R31: the file of an open store changes. Each answer of the store is right, or it notices, or the
 * process crashes, or loops in LMDB. The daemon rebuilds after each of these. FLIPS= sets how many.
 */
#include <fcntl.h>
#include <lmdb.h>
#include <signal.h>
#include <sys/time.h>
#include <sys/wait.h>

#include "common/base/prng.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { KEYS = 1200, PAGE = 4096, VALUE_MAX = 2 * PAGE, FILE_MAX = 1 << 20 };
enum outcome { RIGHT, WRONG, NOTICED, CRASHED, OUTCOMES };
/* As LMDB lays out its first two pages. */
enum { HEADER = MDB_VERSION_MAJOR ? 24 : 16 };
enum { META_ROOT_AT = HEADER + 112, META_NUMBER_AT = HEADER + 128 };

static char dir[64], file[96];
static struct kv *kv;
static int fd;
static uint8_t versions[KEYS]; /* the model; 0 = absent */
static uint8_t sound[FILE_MAX];
static size_t sound_size;

static void noticed(void)
{
    _exit(NOTICED);
}

static void expect_at(int line, bool is_right)
{
    if (is_right)
        return;
    (void)dprintf(STDOUT_FILENO, "# %s:%d: not as expected\n", __FILE__, line);
    _exit(WRONG);
}
#define expect(is_right) expect_at(__LINE__, is_right)

/* LMDB may overwrite the heap and return, so a crash can come anywhere. The daemon ends a loop
 * only inside LMDB, by processor time. */
static void on_signal(int signal_number)
{
    expect(signal_number != SIGPROF || *kv_lmdb_steps() % 2 == 1);
    _exit(CRASHED);
}

static struct slice key_of(unsigned n, uint8_t ret[3])
{
    ret[0] = 'k';
    ret[1] = (uint8_t)(n >> 8);
    ret[2] = (uint8_t)n;
    return slice_of(ret, 3);
}

/* A few take pages of their own. */
static struct slice value_of(unsigned n)
{
    static uint8_t value[VALUE_MAX];
    size_t size = n % 301 == 0 ? VALUE_MAX : n % 90;
    memset(value, (int)(n + versions[n]), size);
    return slice_of(value, size);
}

static void change(unsigned first, unsigned stride)
{
    struct kv_view *writer;
    uint8_t key[3];
    expect(kv->ops->begin(kv, &writer) == 0);
    for (unsigned n = first; n < KEYS; n += stride) {
        versions[n] = (uint8_t)((versions[n] + 1) % 3);
        expect((versions[n] ? kv->ops->put(kv, key_of(n, key), value_of(n))
                            : kv->ops->remove(kv, key_of(n, key))) == 0);
    }
    expect(kv->ops->commit(kv) == 0);
}

/* Each way on its own, so that neither notices for the other. */
static void look_up_all(void)
{
    struct kv_view *view;
    struct slice value;
    uint8_t key[3];
    expect(kv->ops->read_begin(kv, &view) == 0);
    for (unsigned n = 0; n < KEYS; n++) {
        int status = kv->ops->get(view, key_of(n, key), &value);
        expect(versions[n] ? status == 0 && slice_equal(value, value_of(n))
                           : status == -ERR_NO_ENTRY);
    }
    kv->ops->read_end(view);
}

static void scan_all(void)
{
    struct kv_view *view;
    struct kv_cursor *cursor = NULL;
    struct slice found, value;
    uint8_t key[3];
    expect(kv->ops->read_begin(kv, &view) == 0 && kv->ops->cursor_open(view, &cursor) == 0);
    int status = kv->ops->seek(cursor, slice_of("", 1), &found, &value);
    for (unsigned n = 0; n < KEYS; n++) {
        if (!versions[n])
            continue;
        expect(status == 0 && slice_equal(found, key_of(n, key)) &&
               slice_equal(value, value_of(n)));
        status = kv->ops->next(cursor, &found, &value);
    }
    expect(status == -ERR_NO_ENTRY);
    kv->ops->cursor_close(cursor);
    kv->ops->read_end(view);
}

/* Several commits, so that the file has older forms of its pages. */
static void begin(void)
{
    memset(versions, 0, sizeof versions);
    kv = lmdb_in_new_dir(dir);
    for (unsigned stride = 1; stride <= 4; stride++)
        change(0, stride);
    kv->ops->destroy(kv);
    (void)snprintf(file, sizeof file, "%s/data.mdb", dir);
    fd = open(file, O_RDWR | O_CLOEXEC);
    ssize_t size = read(fd, sound, sizeof sound);
    CHECK(size > 0 && size < FILE_MAX);
    sound_size = (size_t)size;
}

static void end(void)
{
    (void)close(fd);
    remove_dir(dir);
}

static enum outcome in_child(void (*run)(uint64_t), uint64_t seed)
{
    static const int signals[] = {SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL, SIGPROF};
    int status = -1;
    pid_t child = fork();
    if (child == 0) {
        for (unsigned i = 0; i < sizeof signals / sizeof signals[0]; i++)
            (void)signal(signals[i], on_signal);
        (void)close(STDERR_FILENO); /* LMDB's assertions */
        CHECK(setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = 10}, NULL) == 0);
        (void)alarm(600); /* a deadlock uses no processor time */
        kv_lmdb_catch_damage(noticed);
        CHECK(kv_lmdb_open(dir, 64 << 20, &kv) == 0);
        run(seed);
        _exit(RIGHT);
    }
    CHECK(waitpid(child, &status, 0) == child);
    CHECK(ftruncate(fd, (off_t)sound_size) == 0);
    CHECK(pwrite(fd, sound, sound_size, 0) == (ssize_t)sound_size);
    if (WIFEXITED(status) && WEXITSTATUS(status) < OUTCOMES)
        return WEXITSTATUS(status);
    printf("# the child has ended with the wait status %#x\n", (unsigned)status);
    return WRONG;
}

/* Every second one is near the start of a page, where LMDB says what the rest means. */
static void flip_and_use(uint64_t seed)
{
    struct prng p;
    prng_init(&p, seed);
    size_t at = prng_below(&p, sound_size / PAGE) * PAGE;
    at += prng_below(&p, prng_below(&p, 2) ? PAGE : at < 2 * PAGE ? 160 : 32);
    uint8_t byte = sound[at] ^ (uint8_t)(1u << prng_below(&p, 8));
    CHECK(pwrite(fd, &byte, 1, (off_t)at) == 1);
    for (unsigned round = 0; round < 3; round++) {
        if (prng_below(&p, 2))
            change(round, 1 + (unsigned)prng_below(&p, 40));
        (prng_below(&p, 2) ? look_up_all : scan_all)();
    }
}

static void flipped_bits_are_not_believed(void)
{
    const char *flips = getenv("FLIPS"), *given = getenv("SEED");
    unsigned count = flips ? (unsigned)strtoul(flips, NULL, 10) : 25 + tap_scaled(75);
    unsigned outcomes[OUTCOMES] = {0};
    uint64_t first = given ? strtoull(given, NULL, 10) : 1;
    begin();
    for (uint64_t seed = first; seed < first + count; seed++) {
        enum outcome outcome = in_child(flip_and_use, seed);
        outcomes[outcome]++;
        if (outcome == WRONG)
            printf("# seed=%llu: a wrong answer\n", (unsigned long long)seed);
    }
    printf("# harmless %u, noticed %u, crashed %u\n", outcomes[RIGHT], outcomes[NOTICED],
           outcomes[CRASHED]);
    CU_ASSERT_EQUAL(outcomes[WRONG], 0);
    CU_ASSERT(outcomes[NOTICED] >= count / 10);
    CU_ASSERT(outcomes[CRASHED] <= 1 + count / 10);
    end();
}

/* A write of the last commit never reached the disk. */
static void lose_page_and_use(uint64_t page)
{
    change(0, 7);
    CHECK(pwrite(fd, sound + page * PAGE, PAGE, (off_t)(page * PAGE)) == PAGE);
    look_up_all();
}

static void older_pages_are_not_believed(void)
{
    unsigned outcomes[OUTCOMES] = {0};
    begin();
    for (uint64_t page = 0; page < sound_size / PAGE; page++)
        if (tap_is_sampled(page))
            outcomes[in_child(lose_page_and_use, page)]++;
    CU_ASSERT_EQUAL(outcomes[WRONG], 0);
    CU_ASSERT(outcomes[NOTICED] > tap_scaled(10));
    end();
}

static size_t newer_meta(void)
{
    return load_u64(sound + PAGE + META_NUMBER_AT) > load_u64(sound + META_NUMBER_AT);
}

static void name_older_root_and_use(uint64_t newer)
{
    const uint8_t *older = sound + !newer * PAGE;
    CHECK(pwrite(fd, older + META_ROOT_AT, 8, (off_t)(newer * PAGE + META_ROOT_AT)) == 8);
    look_up_all();
}

/* Both trees are of the commit before, and agree. */
static void older_root_is_not_believed(void)
{
    begin();
    CU_ASSERT_EQUAL(in_child(name_older_root_and_use, newer_meta()), NOTICED);
    end();
}

static void flip_top_and_use(uint64_t bit)
{
    uint8_t byte = sound[bit / 8] ^ (uint8_t)(1u << bit % 8);
    CHECK(pwrite(fd, &byte, 1, (off_t)(bit / 8)) == 1);
    look_up_all();
}

/* Its header, and where its rows are. One wrong offset there can hide both trees. */
static void top_page_is_not_believed(void)
{
    enum { TOP_HEADER = HEADER + 3 * 2 };
    begin();
    uint64_t top = load_u64(sound + newer_meta() * PAGE + META_ROOT_AT) * PAGE;
    unsigned step = getenv("FLIPS") ? 1 : 7; /* under ASan each fork is dear */
    for (uint64_t bit = top * 8; bit < (top + TOP_HEADER) * 8; bit += step)
        if (tap_is_sampled(bit))
            CU_ASSERT_NOT_EQUAL(in_child(flip_top_and_use, bit), WRONG);
    end();
}

/* Gives each copy of a row a size of 2 GiB, and splits its page without reading the row. */
static void enlarge_row_and_split(uint64_t n)
{
    enum { SIZE_HIGH_BEFORE = 5 }; /* as LMDB 0.9 lays out a row: size, flags, key's size, key */
    static const uint8_t value[PAGE / 4], high = 0x7f;
    uint8_t row[2 + 3 + 1] = {3, 0}, *key = row + 2;
    struct kv_view *writer;
    key_of((unsigned)n, key);
    for (size_t at = PAGE; at < sound_size - sizeof row; at++)
        if (memcmp(sound + at, row, 2 + 3) == 0)
            CHECK(pwrite(fd, &high, 1, (off_t)(at + 2 - SIZE_HIGH_BEFORE)) == 1);
    expect(kv->ops->begin(kv, &writer) == 0);
    for (key[3] = 0; key[3] < 8; key[3]++)
        expect(kv->ops->put(kv, slice_of(key, 4), slice_of(value, sizeof value)) == 0);
}

static void fill_map(uint64_t value_size)
{
    struct kv_view *writer;
    int status = kv->ops->begin(kv, &writer);
    for (uint32_t n = 0; status == 0; n++)
        status = kv->ops->put(kv, slice_of(&n, sizeof n), slice_of(sound, value_size));
    expect(status == -ERR_NO_SPACE);
}

/* LMDB says that its map is full. A daemon that believed it would wait for space for ever. A
 * transaction that does fill the map is no damage. */
static void a_huge_row_is_no_lack_of_space(void)
{
    begin();
    CHECK(versions[601] != 0);
    CU_ASSERT_EQUAL(in_child(enlarge_row_and_split, 601), NOTICED);
    CU_ASSERT_EQUAL(in_child(fill_map, PAGE / 3), RIGHT);
    CU_ASSERT_EQUAL(in_child(fill_map, FILE_MAX), RIGHT);
    end();
}

CU_TestInfo flip_tests[] = {{"top_page_is_not_believed", top_page_is_not_believed},
                            {"flipped_bits_are_not_believed", flipped_bits_are_not_believed},
                            {"older_pages_are_not_believed", older_pages_are_not_believed},
                            {"older_root_is_not_believed", older_root_is_not_believed},
                            {"a_huge_row_is_no_lack_of_space", a_huge_row_is_no_lack_of_space},
                            CU_TEST_INFO_NULL};
