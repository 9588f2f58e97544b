/* A sendmail that hangs is killed together with its children. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/tools/test_tools.h"
#include "services/alert/deliver.h"

#include "common/base/banned.h"

static void a_hung_sendmail_leaves_no_child(void)
{
    char dir[] = "/var/tmp/cairn-deliver.XXXXXX", path[sizeof dir + 16], text[] = "text";
    struct alert_settings settings = {.to = "ann@example.org"};
    struct err_text why = {""};
    int ends[2];
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/sendmail", dir);
    FILE *script = fopen(path, "w");
    CU_ASSERT_PTR_NOT_NULL_FATAL(script);
    (void)fputs("#!/bin/sh\nsleep 30 &\nwait\n", script);
    CU_ASSERT_TRUE(fclose(script) == 0 && chmod(path, 0700) == 0);
    const char *search = getenv("PATH");
    char *old_search = strdup(search ? search : "");
    (void)setenv("PATH", dir, 1);
    CU_ASSERT_EQUAL_FATAL(pipe(ends), 0); /* each child inherits the pipe, and keeps it open */
    CU_ASSERT_EQUAL(deliver(&settings, &(struct message){.text = text}, 500, &why), -ERR_TIMEOUT);
    (void)close(ends[1]);
    CU_ASSERT_EQUAL(poll(&(struct pollfd){.fd = ends[0], .events = POLLIN}, 1, 10000), 1);
    (void)close(ends[0]);
    (void)setenv("PATH", old_search, 1);
    free(old_search);
    CU_ASSERT_TRUE(unlink(path) == 0 && rmdir(dir) == 0);
}

CU_TestInfo tests_deliver[] = {{"a_hung_sendmail_leaves_no_child", a_hung_sendmail_leaves_no_child},
                               CU_TEST_INFO_NULL};
