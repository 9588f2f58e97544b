/* What a power cut may leave of a file (tests/world/disk.h). Each scenario is cut many times. Every
 * allowed outcome must occur, and no other. */
#include "config.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "tests/unit/world/suites.h"
#include "tests/world/files.h"
#include "tests/world/process.h"

#define FILE_PATH "/tmp/file"
#define NEW_PATH  "/tmp/new"
enum { CUTS = 1000, PAGES = 3, OUTCOMES_MAX = 16 };

static struct host *host;

static void fill(int fd, unsigned first_page, unsigned count, char letter)
{
    char page[DISK_PAGE];
    memset(page, letter, sizeof page);
    for (unsigned i = first_page; i < first_page + count; i++)
        CHECK(pwrite(fd, page, sizeof page, (off_t)i * DISK_PAGE) == sizeof page);
}

/* A letter for each page: "0" for zeros, and "?" for a torn page. "-" is a missing file. */
static void describe(const char *path, char *text)
{
    char page[DISK_PAGE];
    size_t size;
    text += strlen(text);
    if (files_size(host, path) < 0)
        *text++ = '-';
    for (uint64_t at = 0; (size = files_read(host, path, at, page, sizeof page)) > 0; at += size)
        *text++ = size < sizeof page || memcmp(page, page + 1, size - 1) != 0 ? '?'
                  : page[0]                                                   ? page[0]
                                                                              : '0';
    *text = '\0';
}

/* The file begins as "aaa", flushed. An outcome describes it, and then the file NEW_PATH if that
 * exists. `allowed` ends with NULL. */
static void expect(void (*scenario)(int fd), const char *const *allowed)
{
    bool has_occurred[OUTCOMES_MAX] = {false};
    host = process_host(process_self());
    for (unsigned cut = 0; cut < CUTS; cut++) {
        char outcome[4 * PAGES] = "";
        unsigned i = 0;
        files_remove(host, NEW_PATH);
        int fd = open(FILE_PATH, O_RDWR | O_CREAT | O_TRUNC, 0600);
        fill(fd, 0, PAGES, 'a');
        disk_flush(host->system);
        scenario(fd);
        CHECK(close(fd) == 0);
        disk_lose_power(host->system);
        describe(FILE_PATH, outcome);
        if (files_size(host, NEW_PATH) >= 0)
            describe(NEW_PATH, strcat(outcome, "+"));
        while (allowed[i] && strcmp(allowed[i], outcome) != 0)
            i++;
        if (!allowed[i])
            printf("# a power cut has left %s\n", outcome);
        CU_ASSERT_PTR_NOT_NULL_FATAL(allowed[i]);
        has_occurred[i] = true;
    }
    for (unsigned i = 0; allowed[i]; i++) {
        if (!has_occurred[i])
            printf("# no power cut has left %s\n", allowed[i]);
        CU_ASSERT(has_occurred[i]);
    }
}

/* Defines a test: its name, the allowed outcomes, and then the body of its scenario. */
#define SCENARIO(name, ...)                                           \
    static void name##_scenario(int fd);                              \
    static void name(void)                                            \
    {                                                                 \
        expect(name##_scenario, (const char *[]){__VA_ARGS__, NULL}); \
    }                                                                 \
    static void name##_scenario(int fd)

SCENARIO(flushed_data_stays, "abbb")
{
    fill(fd, 1, PAGES, 'b');
    CHECK(fdatasync(fd) == 0);
}

SCENARIO(any_subset_of_pages_stays, "aaa", "aab", "aba", "abb", "baa", "bab", "bba", "bbb")
{
    fill(fd, 0, PAGES, 'b');
}

SCENARIO(a_page_has_any_later_contents, "aaa", "baa", "caa")
{
    fill(fd, 0, 1, 'b');
    fill(fd, 0, 1, 'c');
}

SCENARIO(a_length_stays_without_its_page, "aaa", "aaa0", "aaab")
{
    fill(fd, PAGES, 1, 'b');
}

SCENARIO(a_truncate_is_all_or_nothing, "aaa", "a")
{
    CHECK(ftruncate(fd, DISK_PAGE) == 0);
}

static void replace_file(void)
{
    int fd = open(NEW_PATH, O_WRONLY | O_CREAT, 0600);
    fill(fd, 0, 1, 'b');
    CHECK(fsync(fd) == 0 && close(fd) == 0 && rename(NEW_PATH, FILE_PATH) == 0);
}

SCENARIO(a_rename_is_atomic, "aaa", "aaa+b", "b")
{
    (void)fd;
    replace_file();
}

SCENARIO(a_flushed_name_stays, "b")
{
    replace_file();
    fd = open("/tmp", O_RDONLY);
    CHECK(fsync(fd) == 0 && close(fd) == 0);
}

static int fail_one_call(void *arg, const struct disk_call *call)
{
    (void)arg;
    call->disk->fault = NULL;
    return EIO;
}

SCENARIO(a_failed_flush_drops_pages, "aca")
{
    char letter;
    fill(fd, 0, 1, 'b');
    host->system->fault = fail_one_call;
    CHECK(fsync(fd) == -1 && errno == EIO);
    fill(fd, 1, 1, 'c');
    CHECK(fsync(fd) == 0 && pread(fd, &letter, 1, 0) == 1 && letter == 'b');
}

/* An older list of metaservers may name only those that are gone. */
SCENARIO(a_put_file_stays, "b")
{
    char text[DISK_PAGE + 1] = "";
    (void)fd;
    memset(text, 'b', DISK_PAGE);
    CHECK(dir_put_file(FILE_PATH, text, NULL) == 0);
}

CU_TestInfo disk_tests[] = {{"flushed_data_stays", flushed_data_stays},
                            {"any_subset_of_pages_stays", any_subset_of_pages_stays},
                            {"a_page_has_any_later_contents", a_page_has_any_later_contents},
                            {"a_length_stays_without_its_page", a_length_stays_without_its_page},
                            {"a_truncate_is_all_or_nothing", a_truncate_is_all_or_nothing},
                            {"a_rename_is_atomic", a_rename_is_atomic},
                            {"a_flushed_name_stays", a_flushed_name_stays},
                            {"a_put_file_stays", a_put_file_stays},
                            {"a_failed_flush_drops_pages", a_failed_flush_drops_pages},
                            CU_TEST_INFO_NULL};
