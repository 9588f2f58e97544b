/* Join lines, as people hand them on. */
#include <stdio.h>
#include <string.h>

#include "tests/unit/tools/test_tools.h"
#include "tools/host/join_line.h"

static struct key server;
static const struct uuid *client; /* whom the next lines are for; NULL: they make servers */

static void make(const char *addresses, uint64_t end_s, char ret_line[JOIN_LINE_SIZE])
{
    char text[KEY_TEXT_SIZE];
    struct uuid id = key_joiner(client, end_s);
    server = key_make();
    struct key key = key_of_client(&server, &id);
    key_format(&key, text);
    (void)snprintf(ret_line, JOIN_LINE_SIZE, "%s/%s", addresses, text);
}

/* Alone, with the command, quoted, with the end of the line; for a client with its directory. */
static void lines_are_read_as_they_are_pasted(void)
{
    static const char *const forms[] = {"%s", "  sudo cairn join '%s'\r\n", "cairn join %s \n",
                                        "sudo cairn join '%s' /mnt/cairn\n"};
    struct uuid web1 = key_client_make();
    char line[JOIN_LINE_SIZE], pasted[JOIN_LINE_SIZE + 64];
    struct client_cluster got;
    struct uuid as;
    for (unsigned i = 0; i < 4; i++) {
        client = i == 3 ? &web1 : NULL;
        make("10.0.0.11:7001,[fd00::12]:7001", UINT32_MAX, line);
        const char *at = strstr(forms[i], "%s");
        (void)snprintf(pasted, sizeof pasted, "%.*s%s%s", (int)(at - forms[i]), forms[i], line,
                       at + 2);
        CU_ASSERT_EQUAL_FATAL(join_line_read(pasted, &got, &as, NULL), 0);
        CU_ASSERT_EQUAL(got.count, 2);
        CU_ASSERT_EQUAL(memcmp(&as, i == 3 ? &web1 : &(struct uuid){{0}}, sizeof as), 0);
        CU_ASSERT_STRING_EQUAL(got.address[0], "10.0.0.11:7001");
        CU_ASSERT_STRING_EQUAL(got.address[1], "[fd00::12]:7001");
        CU_ASSERT_EQUAL(memcmp(&got.key.cluster, &server.cluster, UUID_SIZE), 0);
    }
    client = NULL;
}

static void parts_and_other_keys_are_no_lines(void)
{
    char line[JOIN_LINE_SIZE], text[KEY_TEXT_SIZE];
    struct client_cluster got;
    struct uuid as;
    make("10.0.0.11:7001", UINT32_MAX, line);
    for (size_t size = strlen(line); size-- > 0;) {
        line[size] = '\0';
        CU_ASSERT_EQUAL(join_line_read(line, &got, &as, NULL), -ERR_CONFIG);
    }
    key_format(&server, text);
    (void)snprintf(line, sizeof line, "10.0.0.11:7001/%s", text);
    CU_ASSERT_EQUAL(join_line_read(line, &got, &as, NULL), -ERR_CONFIG);
    make(",", UINT32_MAX, line);
    CU_ASSERT_EQUAL(join_line_read(line, &got, &as, NULL), -ERR_CONFIG);
}

/* S14: the command finds that a line has expired without asking a server. */
static void old_lines_say_so(void)
{
    char line[JOIN_LINE_SIZE];
    struct client_cluster got;
    struct uuid as;
    struct err_text why = {""};
    struct uuid web1 = key_client_make();
    make("10.0.0.11:7001", 1700000000, line);
    CU_ASSERT_EQUAL(join_line_read(line, &got, &as, &why), -ERR_REFUSED);
    CU_ASSERT_PTR_NOT_NULL(
        strstr(why.text, "ago; for a new one, run on a server: sudo cairn token"));
    client = &web1;
    make("10.0.0.11:7001", 1700000000, line);
    CU_ASSERT_EQUAL(join_line_read(line, &got, &as, &why), -ERR_REFUSED);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "sudo cairn client add"));
    client = NULL;
}

CU_TestInfo tests_join_line[] = {
    {"lines_are_read_as_they_are_pasted", lines_are_read_as_they_are_pasted},
    {"parts_and_other_keys_are_no_lines", parts_and_other_keys_are_no_lines},
    {"old_lines_say_so", old_lines_say_so},
    CU_TEST_INFO_NULL,
};
