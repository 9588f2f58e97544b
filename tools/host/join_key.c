/* The key that a join line leads to. */
#include "tools/host/join_key.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>

#include "tools/cli/command.h"
#include "admin/requests/member.h"

int join_key_ask(const struct client_cluster *line, struct key *ret_key,
                 char ret_from[CLIENT_ADDRESS_SIZE])
{
    struct bytes answer = {0};
    struct err_text why = {""};
    struct msg_join_r r;
    int status = -ERR_UNREACHABLE;
    for (unsigned i = 0; status != 0 && i < line->count; i++) {
        bytes_clear(&answer);
        status = member_ask(&line->key, line->address[i], MESSAGE(join), MEMBER_ASK_MS, MSG_join_r,
                            &answer, &why);
        (void)snprintf(ret_from, CLIENT_ADDRESS_SIZE, "%s", line->address[i]);
    }
    if (status == 0)
        status = decode_join_r(bytes_slice(&answer), &r);
    if (status == 0) {
        char text[KEY_TEXT_SIZE];
        (void)snprintf(text, sizeof text, "%.*s", (int)r.key.size, (const char *)r.key.data);
        status = key_parse(text, ret_key, &why);
        OPENSSL_cleanse(text, sizeof text);
    }
    bytes_release(&answer);
    return status == 0 ? EXIT_GOOD
                       : complain_text(
                             (enum exit_code)exit_of(status),
                             "cannot join the cluster through %s: %s\n"
                             "  check that a metaserver is running there and that its port is open",
                             ret_from, why.text);
}

int join_line_take(const char *word, char ret_line[JOIN_LINE_SIZE])
{
    if (strcmp(word, "-") == 0)
        return fgets(ret_line, JOIN_LINE_SIZE, stdin)
                   ? EXIT_GOOD
                   : complain_text(EXIT_USAGE,
                                   "expected a join line on standard input, but got none");
    int size = snprintf(ret_line, JOIN_LINE_SIZE, "%s", word);
    OPENSSL_cleanse((char *)(uintptr_t)word, strlen(word));
    return size < JOIN_LINE_SIZE ? EXIT_GOOD
                                 : complain_text(EXIT_USAGE, "invalid join line: it is too long");
}
