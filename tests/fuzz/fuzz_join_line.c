/* A text is refused as a join line, or it holds the addresses and the key that were read. The same
 * for a key file. Input: the text. */
#include "tests/fuzz/fuzz.h"
#include "tools/host/join_line.h"

static void check_key_is_in(const char *text, const struct key *key)
{
    char formatted[KEY_TEXT_SIZE];
    key_format(key, formatted);
    CHECK(strstr(text, formatted) != NULL);
}

void fuzz_target(struct slice in)
{
    char *text = fuzz_take_text(&in);
    struct client_cluster cluster;
    struct uuid client;
    struct keys keys;
    struct err_text why;
    if (join_line_read(text, &cluster, &client, &why) == 0) {
        fuzz_note_accepted();
        CHECK(cluster.count >= 1 && cluster.count <= CLIENT_ADDRESSES_MAX);
        for (unsigned i = 0; i < cluster.count; i++)
            CHECK(cluster.address[i][0] != '\0' && strstr(text, cluster.address[i]) != NULL);
        CHECK(!key_is_server(&cluster.key));
        check_key_is_in(text, &cluster.key);
    }
    if (keys_parse(text, &keys, &why) == 0)
        check_key_is_in(text, &keys.first);
    free(text);
}
