/* Join lines: printing and reading. */
#include "tools/host/join_line.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "tools/cli/command.h"
#include "admin/text/text.h"
#include "admin/text/date.h"

enum { LINE_LIFE_S = 24 * 3600 };

static uint64_t now_s(void)
{
    return (uint64_t)time(NULL);
}

void join_line_print_key(const struct client_cluster *cluster, const struct key *key)
{
    char text[KEY_TEXT_SIZE];
    for (unsigned i = 0; i < cluster->count; i++)
        (void)printf("%s%s", i ? "," : "", cluster->address[i]);
    key_format(key, text);
    (void)printf("/%s", text);
}

int join_line_print(const struct client_cluster *cluster, const struct uuid *client,
                    const char *name, bool is_standby)
{
    uint64_t end_s = now_s() + LINE_LIFE_S;
    struct uuid joiner = key_joiner(client, end_s);
    struct key key = key_of_client(&cluster->key, &joiner);
    char until[TEXT_SIZE];
    (void)date_text((int64_t)end_s * 1000000000, until);
    (void)fflush(stdout);
    if (client)
        (void)fprintf(stderr,
                      "Run this on %s before %s (for a new join line, repeat this command):\n",
                      name, until);
    else
        (void)fprintf(stderr,
                      "Run this on each other server before %s (for a new join line: sudo cairn "
                      "token). This line gives full access:\n",
                      until);
    (void)printf("  sudo cairn %s '", is_standby ? "mirror follow" : "join");
    join_line_print_key(cluster, &key);
    (void)printf("'%s\n", client && !is_standby ? " /mnt/cairn" : "");
    return EXIT_GOOD;
}

/* Parses addresses that are separated by commas. */
static bool read_addresses(const char *text, size_t size, struct client_cluster *ret)
{
    const char *end = text + size;
    while (text < end) {
        const char *comma = memchr(text, ',', (size_t)(end - text));
        size_t length = (size_t)((comma ? comma : end) - text);
        if (length == 0 || length >= CLIENT_ADDRESS_SIZE || ret->count == CLIENT_ADDRESSES_MAX)
            return false;
        (void)snprintf(ret->address[ret->count++], CLIENT_ADDRESS_SIZE, "%.*s", (int)length, text);
        text += length + 1;
    }
    return ret->count > 0;
}

int join_line_read(const char *text, struct client_cluster *ret_cluster, struct uuid *ret_client,
                   struct err_text *why)
{
    char line[JOIN_LINE_SIZE], ago[TEXT_SIZE];
    struct client_cluster cluster = {0};
    struct err_text problem;
    uint64_t end_s = 0, now = now_s();
    if ((size_t)snprintf(line, sizeof line, "%s", text) >= sizeof line)
        return err_set(ERR_CONFIG, why, "invalid join line: it is too long");
    char *word = strstr(line, "/cairn1-joiner-");
    while (word && word > line && !strchr(" '\"", word[-1]))
        word--;
    if (word)
        word[strcspn(word, " '\"\r\n")] = '\0';
    const char *slash = word ? strchr(word, '/') : NULL;
    if (!slash || !read_addresses(word, (size_t)(slash - word), &cluster) ||
        key_parse(slash + 1, &cluster.key, &problem) != 0 ||
        !key_is_joiner(&cluster.key.client, ret_client, &end_s))
        return err_set(ERR_CONFIG, why,
                       "the join line is invalid or incomplete; for a new one, run on a server: "
                       "sudo cairn token");
    if (now >= end_s)
        return err_set(
            ERR_REFUSED, why,
            "the join line expired %s ago; for a new one, run on a server: sudo cairn %s",
            text_duration((now - end_s) * 1000, ago),
            uuid_is_custom(ret_client) ? "client add, with the same name" : "token");
    *ret_cluster = cluster;
    return 0;
}
