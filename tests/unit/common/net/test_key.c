/* Keys: their text, what is derived from them, and their files. */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/net/key.h"
#include "tests/lib/tap.h"

static void keys_survive_their_text(void)
{
    struct uuid web1 = key_client_make(), web2 = key_client_make();
    struct key server = key_make(), other = key_make(), again;
    struct key client = key_of_client(&server, &web1);
    struct key client2 = key_of_client(&server, &web2);
    struct uuid joins = key_joiner(NULL, 1798000000), joins_web1 = key_joiner(&web1, 1798000000),
                as;
    struct key joiner = key_of_client(&server, &joins);
    struct key joiner1 = key_of_client(&server, &joins_web1);
    uint64_t end_s = 0;
    char text[KEY_TEXT_SIZE];
    CU_ASSERT_TRUE(key_is_server(&server) && !key_is_server(&client));
    CU_ASSERT_NOT_EQUAL(memcmp(&server.cluster, &other.cluster, UUID_SIZE), 0);
    CU_ASSERT_NOT_EQUAL(memcmp(client.bytes, client2.bytes, KEY_SIZE), 0);
    CU_ASSERT_NOT_EQUAL(memcmp(client.bytes, server.bytes, KEY_SIZE), 0);
    CU_ASSERT_TRUE(key_is_joiner(&joins, &as, &end_s) && end_s == 1798000000);
    CU_ASSERT_FALSE(uuid_is_custom(&as)); /* a server */
    CU_ASSERT_TRUE(key_is_joiner(&joins_web1, &as, &end_s) && end_s == 1798000000);
    CU_ASSERT_EQUAL(memcmp(&as, &web1, sizeof as), 0);
    CU_ASSERT_FALSE(key_is_joiner(&web1, &as, &end_s));
    const struct key *keys[] = {&server, &client, &joiner, &joiner1};
    for (unsigned i = 0; i < 4; i++) {
        key_format(keys[i], text);
        CU_ASSERT_EQUAL(key_parse(text, &again, NULL), 0);
        CU_ASSERT_EQUAL(memcmp(&again, keys[i], sizeof again), 0);
        for (size_t size = strlen(text); size-- > 0;) {
            text[size] = '\0'; /* a part of it is none */
            CU_ASSERT_EQUAL(key_parse(text, &again, NULL), -ERR_CONFIG);
        }
    }
}

/* RFC 5869 as another implementation (Python) computes it: a change of the derivation shuts out all
 * hosts. */
static void derived_keys_stay_what_they_are(void)
{
    struct key server;
    struct uuid one = {{1, 2, 3}};
    char text[KEY_TEXT_SIZE];
    CU_ASSERT_EQUAL_FATAL(
        key_parse("cairn1-server-ee21bb2ba87b4476a4ee771dcf0d15a8-"
                  "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
                  &server, NULL),
        0);
    struct key client = key_of_client(&server, &one);
    key_format(&client, text);
    CU_ASSERT_STRING_EQUAL(
        text, "cairn1-client-ee21bb2ba87b4476a4ee771dcf0d15a8-d2a0ce4575af90734dbcade5cc4a4a2a-"
              "01020300000000000000000000000000-"
              "dd1f04db7a6a23bdb415dec6c8b850649fbbbf9f9181c27924c66330162fd962");
}

static void key_files_are_their_owners(void)
{
    char path[] = "/tmp/cairn-test-key-XXXXXX";
    struct key key = key_make(), again;
    struct err_text why = {""};
    struct stat st;
    int fd = mkstemp(path);
    CHECK(fd >= 0 && close(fd) == 0);
    CU_ASSERT_EQUAL(key_write(path, &key, &why), -ERR_EXISTS);
    CU_ASSERT_EQUAL(key_read(path, &again, &why), -ERR_CONFIG); /* it is empty */
    CHECK(unlink(path) == 0);
    CU_ASSERT_EQUAL(key_read(path, &again, &why), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(key_write(path, &key, &why), 0);
    CHECK(stat(path, &st) == 0);
    CU_ASSERT_EQUAL(st.st_mode & 0777, 0600);
    CU_ASSERT_EQUAL(key_read(path, &again, &why), 0);
    CU_ASSERT_EQUAL(memcmp(&again, &key, sizeof key), 0);
    static const mode_t open_to[] = {0640, 0604, 0660, 0644};
    for (unsigned i = 0; i < 4; i++) {
        CHECK(chmod(path, open_to[i]) == 0);
        CU_ASSERT_EQUAL(key_read(path, &again, &why), -ERR_REFUSED);
        CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "chmod 600"));
    }
    CHECK(unlink(path) == 0);
}

static void remove_rest(const char *dir)
{
    char path[PATH_MAX];
    const struct dirent *d;
    DIR *listing = opendir(dir);
    CHECK(dir != NULL);
    while ((d = readdir(listing)))
        if (d->d_name[0] != '.') {
            (void)snprintf(path, sizeof path, "%s/%s", dir, d->d_name);
            (void)unlink(path);
        }
    CHECK(closedir(listing) == 0 && rmdir(dir) == 0);
}

/* Of a key that is changed: where a link leads, and at each step. */
static void files_hold_what_is_changed(void)
{
    char dir[] = "/tmp/cairn-test-key-XXXXXX", path[64], at[64];
    struct keys keys = {.first = key_make()}, again;
    struct err_text why = {""};
    struct stat st;
    CHECK(mkdtemp(dir) != NULL);
    (void)snprintf(path, sizeof path, "%s/key", dir);
    (void)snprintf(at, sizeof at, "%s/real", dir);
    CU_ASSERT_EQUAL(keys_replace(path, &keys, &why), -ERR_IO); /* there is none */
    CU_ASSERT_EQUAL(key_write(at, &keys.first, &why), 0);
    CHECK(symlink("real", path) == 0);
    for (unsigned i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(keys_read(path, &again, &why), 0);
        CU_ASSERT_TRUE(keys_equal(&keys, &again));
        if (i % 2 == 0)
            keys = (struct keys){.first = key_make_next(&keys.first), .second = keys.first};
        else
            keys = (struct keys){.first = keys.first};
        CU_ASSERT_EQUAL(keys_replace(path, &keys, &why), 0);
        CHECK(lstat(path, &st) == 0);
        CU_ASSERT_TRUE(S_ISLNK(st.st_mode));
        CU_ASSERT(key_read(path, &again.first, &why) == 0 &&
                  memcmp(&again.first, &keys.first, sizeof again.first) == 0);
    }
    FILE *file = fopen(at, "a");
    CHECK(file && fputs("something else\n", file) >= 0 && fclose(file) == 0);
    CU_ASSERT_EQUAL(keys_read(path, &again, &why), -ERR_CONFIG);
    remove_rest(dir);
}

/* Whenever the writer is killed, there is a whole key or none, and the next one can write it. */
static void key_files_are_whole(void)
{
    char dir[] = "/tmp/cairn-test-key-XXXXXX", path[64];
    struct key key = key_make(), again;
    struct err_text why = {""};
    CHECK(mkdtemp(dir) != NULL);
    (void)snprintf(path, sizeof path, "%s/key", dir);
    for (unsigned i = 0; i < 100; i++) {
        pid_t pid = fork();
        CHECK(pid >= 0);
        if (pid == 0) {
            for (;;) {
                (void)unlink(path);
                (void)key_write(path, &key, NULL);
            }
        }
        (void)usleep(i * 100);
        CHECK(kill(pid, SIGKILL) == 0 && waitpid(pid, NULL, 0) == pid);
        int status = key_read(path, &again, &why);
        CU_ASSERT(status == 0 || status == -ERR_NO_ENTRY);
        CU_ASSERT_EQUAL(key_write(path, &key, &why), status == 0 ? -ERR_EXISTS : 0);
    }
    CHECK(unlink(path) == 0);
    remove_rest(dir);
}

static CU_TestInfo tests[] = {{"keys_survive_their_text", keys_survive_their_text},
                              {"derived_keys_stay_what_they_are", derived_keys_stay_what_they_are},
                              {"key_files_are_their_owners", key_files_are_their_owners},
                              {"files_hold_what_is_changed", files_hold_what_is_changed},
                              {"key_files_are_whole", key_files_are_whole},
                              CU_TEST_INFO_NULL};
extern CU_SuiteInfo suite_key;
CU_SuiteInfo suite_key = {"net/key", NULL, NULL, NULL, NULL, tests};
