/* Names are bytes, and JSON is UTF-8: every name is there, and can be read back. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/prng.h"
#include "tests/unit/tools/test_tools.h"
#include "admin/report/job_text.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

static void expect(const char *name, const char *wanted)
{
    json_t *value = json_of_text(name);
    CU_ASSERT_PTR_NOT_NULL_FATAL(value);
    CU_ASSERT_STRING_EQUAL(json_string_value(value), wanted);
    json_decref(value);
}

/* Only what is no UTF-8 is written in another way, and what would be taken for it. */
static void names_stay_readable(void)
{
    expect("", "");
    expect("/a b/\xc3\xa9t\xc3\xa9 \xe2\x9c\x93 \xf0\x9f\x90\x9f",
           "/a b/\xc3\xa9t\xc3\xa9 \xe2\x9c\x93 \xf0\x9f\x90\x9f");
    expect("C:\\temp\\new\\xyz\\", "C:\\temp\\new\\xyz\\");
    expect("caf\xe9", "caf\\xe9");
    expect("caf\\xe9", "caf\\x5cxe9");
    expect("\xc3", "\\xc3");                         /* cut off */
    expect("\xc0\xaf", "\\xc0\\xaf");                /* too long a form of '/' */
    expect("\xed\xa0\x80 ok", "\\xed\\xa0\\x80 ok"); /* half of a pair of UTF-16 */
}

/* As the manual says: \xNN is a byte, all else stands for itself. */
static size_t read_back(const char *text, size_t size, uint8_t *ret_name)
{
    size_t used = 0;
    for (size_t i = 0; i < size; used++) {
        bool is_byte = size - i >= 4 && text[i] == '\\' && text[i + 1] == 'x' &&
                       isxdigit((uint8_t)text[i + 2]) && isxdigit((uint8_t)text[i + 3]);
        char digits[3] = {is_byte ? text[i + 2] : '0', is_byte ? text[i + 3] : '0', '\0'};
        ret_name[used] = is_byte ? (uint8_t)strtoul(digits, NULL, 16) : (uint8_t)text[i];
        i += is_byte ? 4 : 1;
    }
    return used;
}

/* Names of the bytes that matter, in all orders: nothing is lost, and no two names become one. */
static void names_come_back(void)
{
    static const uint8_t bytes[] = {'\\', 'x',  'e',  '9',  'G',  0,
                                    0x80, 0xa9, 0xc3, 0xe2, 0xf0, 0xff};
    struct prng chance;
    prng_init(&chance, 1);
    for (int round = 0; round < 20000; round++) {
        uint8_t name[12], back[4 * sizeof name];
        size_t size = prng_below(&chance, sizeof name + 1);
        for (size_t i = 0; i < size; i++)
            name[i] = bytes[prng_below(&chance, sizeof bytes)];
        json_t *value = json_of_slice(slice_of(name, size));
        CU_ASSERT_PTR_NOT_NULL_FATAL(value);
        size_t got = read_back(json_string_value(value), json_string_length(value), back);
        CU_ASSERT_TRUE_FATAL(got == size && memcmp(back, name, size) == 0);
        json_decref(value);
    }
}

/* The job of a directory with such a name has all its keys. */
static void jobs_keep_their_keys(void)
{
    static const struct msg_status_r no_names;
    static const struct msg_job_list_r no_jobs;
    struct rec_job_info job = {
        .job = 5, .kind = JOB_COPIES, .copies = 3, .path = slice_str("/caf\xe9")};
    json_t *row = job_json(&no_names, &no_jobs, &job);
    const char *what = json_string_value(json_object_get(row, "what"));
    const char *path = json_string_value(json_object_get(row, "path"));
    CU_ASSERT_PTR_NOT_NULL_FATAL(what);
    CU_ASSERT_PTR_NOT_NULL_FATAL(path);
    CU_ASSERT_STRING_EQUAL(what, "replicas 3 /caf\\xe9");
    CU_ASSERT_STRING_EQUAL(path, "/caf\\xe9");
    json_decref(row);
}

#define TESTS(T)           \
    T(names_stay_readable) \
    T(names_come_back)     \
    T(jobs_keep_their_keys)
CU_TestInfo tests_json[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
