/* Makes, derives, reads and writes keys (key.h). There are three kinds, which differ in the
 * field `client`: it is zero in a server's key, the id of a client in a client's key, and an id
 * from key_joiner in the key of a *joiner*. A joiner is a host that holds a *join line*, the
 * expiring command with which it joins the cluster. */
#include "common/net/key.h"

#include <fcntl.h>
#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "common/base/banned.h"

static const char server_prefix[] = "cairn1-server-", client_prefix[] = "cairn1-client-",
                  joiner_prefix[] = "cairn1-joiner-";
static const char mark_purpose[] = "cairn mark";
static const struct uuid nobody;

/* ---- deriving ---- */

/* HKDF-SHA256 (RFC 5869) without salt. */
static void hkdf(const uint8_t secret[KEY_SIZE], const char *purpose, const struct uuid *about,
                 uint8_t *ret_bytes, size_t size)
{
    uint8_t info[64 + UUID_SIZE];
    int used = snprintf((char *)info, 64, "%s", purpose);
    CHECK(used > 0 && used < 64);
    memcpy(info + used, about->bytes, UUID_SIZE);
    char digest[] = "SHA256";
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)(uintptr_t)secret, KEY_SIZE),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, info, (size_t)used + UUID_SIZE),
        OSSL_PARAM_construct_end()};
    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *context = EVP_KDF_CTX_new(kdf);
    CHECK(context != NULL && EVP_KDF_derive(context, ret_bytes, size, params) == 1);
    EVP_KDF_CTX_free(context);
    EVP_KDF_free(kdf);
}

struct key key_make(void)
{
    struct key key = {.cluster = uuid_make()};
    return key_make_next(&key);
}

struct key key_make_next(const struct key *server)
{
    struct key key = {.cluster = server->cluster, .client = nobody};
    CHECK(RAND_priv_bytes(key.bytes, KEY_SIZE) == 1);
    hkdf(key.bytes, mark_purpose, &nobody, key.mark.bytes, UUID_SIZE);
    return key;
}

struct key key_of_client(const struct key *server, const struct uuid *client)
{
    struct key key = {.cluster = server->cluster, .client = *client, .mark = server->mark};
    CHECK(key_is_server(server) && !key_is_server(&key));
    hkdf(server->bytes, "cairn client", client, key.bytes, KEY_SIZE);
    return key;
}

bool key_is_server(const struct key *key)
{
    return memcmp(&key->client, &nobody, sizeof nobody) == 0;
}

/* The layout of the ids of clients and joiners. Bytes 0 to 5 are the expiry of a join line, or 0
 * for a client. Then come version and variant of a custom uuid (8, RFC 9562), the kind of host, and
 * 6 random bytes that identify the client. */
enum { END_SIZE = 6, AT_VERSION = 6, AT_VARIANT = 8, AT_KIND = 9, AT_CLIENT = 10 };
enum { KIND_SERVER = 1, KIND_CLIENT };

struct uuid key_client_make(void)
{
    struct uuid id = uuid_make();
    memset(id.bytes, 0, AT_CLIENT);
    id.bytes[AT_VERSION] = id.bytes[AT_VARIANT] = 0x80;
    id.bytes[AT_KIND] = KIND_CLIENT;
    return id;
}

struct uuid key_joiner(const struct uuid *client, uint64_t end_s)
{
    struct uuid id = client ? *client : nobody;
    for (unsigned i = 0; i < END_SIZE; i++)
        id.bytes[i] = (uint8_t)(end_s >> 8 * (END_SIZE - 1 - i));
    id.bytes[AT_VERSION] = id.bytes[AT_VARIANT] = 0x80;
    id.bytes[AT_KIND] = client ? KIND_CLIENT : KIND_SERVER;
    return id;
}

bool key_is_joiner(const struct uuid *id, struct uuid *ret_client, uint64_t *ret_end_s)
{
    uint64_t end_s = 0;
    for (unsigned i = 0; i < END_SIZE; i++)
        end_s = end_s << 8 | id->bytes[i];
    bool is_client = id->bytes[AT_KIND] == KIND_CLIENT;
    *ret_end_s = end_s;
    *ret_client = is_client ? key_joiner(id, 0) : nobody;
    /* The id is a joiner's if key_joiner builds it from these parts. Without an expiry it is a
     * plain client's. */
    struct uuid same = key_joiner(is_client ? id : NULL, end_s);
    return memcmp(&same, id, sizeof same) == 0 && !(is_client && end_s == 0);
}

void key_derive(const struct key *key, const char *purpose, uint8_t ret_bytes[KEY_SIZE])
{
    hkdf(key->bytes, purpose, &nobody, ret_bytes, KEY_SIZE);
}

/* ---- text ---- */

static char *put_hex(char *to, const uint8_t *bytes, size_t size)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < size; i++) {
        *to++ = digits[bytes[i] >> 4];
        *to++ = digits[bytes[i] & 15];
    }
    *to = '\0';
    return to;
}

static int digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    return -1;
}

static bool get_hex(const char *text, uint8_t *ret_bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        int high = digit(text[2 * i]), low = high < 0 ? -1 : digit(text[2 * i + 1]);
        if (low < 0)
            return false;
        ret_bytes[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

/* The text is a prefix and hexadecimal fields: CLUSTER-SECRET for a server, and
 * CLUSTER-MARK-CLIENT-SECRET for the other kinds. A server's mark follows from its secret. */
void key_format(const struct key *key, char ret_text[KEY_TEXT_SIZE])
{
    uint64_t end_s;
    struct uuid joins_as;
    bool is_server = key_is_server(key);
    const char *prefix = client_prefix;
    if (is_server)
        prefix = server_prefix;
    else if (key_is_joiner(&key->client, &joins_as, &end_s))
        prefix = joiner_prefix;
    int size = snprintf(ret_text, KEY_TEXT_SIZE, "%s", prefix);
    char *at = put_hex(ret_text + size, key->cluster.bytes, UUID_SIZE);
    *at++ = '-';
    if (!is_server) {
        at = put_hex(at, key->mark.bytes, UUID_SIZE);
        *at++ = '-';
        at = put_hex(at, key->client.bytes, UUID_SIZE);
        *at++ = '-';
    }
    (void)put_hex(at, key->bytes, KEY_SIZE);
}

/* Parses `size` bytes in hexadecimal, and the character `behind` that must follow them. */
static bool take_hex(const char **at, uint8_t *ret_bytes, size_t size, char behind)
{
    if (!get_hex(*at, ret_bytes, size) || (*at)[2 * size] != behind)
        return false;
    *at += 2 * size + 1;
    return true;
}

static bool parse_client(const char *at, char behind, bool is_joiner, struct key *key)
{
    struct uuid joins_as;
    uint64_t end_s;
    return take_hex(&at, key->mark.bytes, UUID_SIZE, '-') &&
           take_hex(&at, key->client.bytes, UUID_SIZE, '-') &&
           take_hex(&at, key->bytes, KEY_SIZE, behind) && !key_is_server(key) &&
           key_is_joiner(&key->client, &joins_as, &end_s) == is_joiner;
}

int key_parse(const char *text, struct key *ret_key, struct err_text *why)
{
    struct key key = {.client = nobody};
    size_t size = strcspn(text, "\r\n"), prefix = sizeof server_prefix - 1;
    const char *at = text + prefix;
    char behind = text[size];
    bool is_good = false, is_joiner = strncmp(text, joiner_prefix, prefix) == 0;
    if (strncmp(text, server_prefix, prefix) == 0) {
        is_good = take_hex(&at, key.cluster.bytes, UUID_SIZE, '-') &&
                  take_hex(&at, key.bytes, KEY_SIZE, behind);
        if (is_good)
            hkdf(key.bytes, mark_purpose, &nobody, key.mark.bytes, UUID_SIZE);
    } else if (is_joiner || strncmp(text, client_prefix, prefix) == 0) {
        is_good = take_hex(&at, key.cluster.bytes, UUID_SIZE, '-') &&
                  parse_client(at, behind, is_joiner, &key);
    }
    if (!is_good || text[size + strspn(text + size, "\r\n")] != '\0')
        return err_set(ERR_CONFIG, why, "is not a Cairn key, or is incomplete");
    *ret_key = key;
    return 0;
}

struct keys keys_of_client(const struct keys *server, const struct uuid *client)
{
    struct keys keys = {.first = key_of_client(&server->first, client)};
    if (!uuid_is_zero(&server->second.mark))
        keys.second = key_of_client(&server->second, client);
    return keys;
}

void keys_format(const struct keys *keys, char ret_text[KEYS_TEXT_SIZE])
{
    char first[KEY_TEXT_SIZE], second[KEY_TEXT_SIZE] = "";
    bool has_second = !uuid_is_zero(&keys->second.mark);
    key_format(&keys->first, first);
    if (has_second)
        key_format(&keys->second, second);
    (void)snprintf(ret_text, KEYS_TEXT_SIZE, "%s\n%s%s", first, second, has_second ? "\n" : "");
    OPENSSL_cleanse(first, sizeof first);
    OPENSSL_cleanse(second, sizeof second);
}

int keys_parse(const char *text, struct keys *ret_keys, struct err_text *why)
{
    char line[KEY_TEXT_SIZE];
    struct keys keys = {.first = {.client = nobody}};
    size_t size = strcspn(text, "\n");
    const char *rest = text + size + strspn(text + size, "\r\n");
    (void)snprintf(line, sizeof line, "%.*s", (int)size, text);
    int status = key_parse(line, &keys.first, why);
    if (status == 0 && *rest)
        status = key_parse(rest, &keys.second, why);
    if (status == 0)
        *ret_keys = keys;
    OPENSSL_cleanse(line, sizeof line);
    OPENSSL_cleanse(&keys, sizeof keys);
    return status;
}

bool keys_equal(const struct keys *a, const struct keys *b)
{
    return memcmp(&a->first, &b->first, sizeof a->first) == 0 &&
           memcmp(&a->second, &b->second, sizeof a->second) == 0;
}

/* ---- the file ---- */

int keys_read(const char *path, struct keys *ret_keys, struct err_text *why)
{
    char text[KEYS_TEXT_SIZE];
    struct stat st;
    struct err_text problem = {""};
    int fd = dir_open_file(path, O_NONBLOCK);
    if (fd < 0 && errno == ENOENT)
        return err_set(ERR_NO_ENTRY, why, "there is no key in %.150s", path);
    ssize_t size = fd < 0 || fstat(fd, &st) != 0 ? -1 : read(fd, text, sizeof text - 1);
    int error = errno;
    if (fd >= 0)
        (void)close(fd);
    if (size < 0 && error == EACCES)
        return err_set(
            ERR_ACCESS, why,
            "only root and the file's owner can read the key %.130s; run the command with sudo",
            path);
    if (size < 0)
        return err_set(ERR_IO, why, "cannot read the key %.150s: %s", path, strerror(error));
    if ((st.st_mode & (S_IRWXG | S_IRWXO)) != 0)
        return err_set(
            ERR_REFUSED, why,
            "the key %.60s is readable by other users; if it has not leaked, run: chmod 600 %.60s",
            path, path);
    text[size] = '\0';
    int status = keys_parse(text, ret_keys, &problem);
    OPENSSL_cleanse(text, sizeof text);
    return status ? err_set((enum err) - status, why, "%.120s %s", path, problem.text) : 0;
}

int key_read(const char *path, struct key *ret_key, struct err_text *why)
{
    struct keys keys;
    int status = keys_read(path, &keys, why);
    if (status == 0)
        *ret_key = keys.first;
    OPENSSL_cleanse(&keys, sizeof keys);
    return status;
}

int key_read_server(const char *path, struct key *ret_key, struct err_text *why)
{
    struct err_text problem = {""};
    int status = key_read(path, ret_key, &problem);
    if (status == -ERR_NO_ENTRY)
        return err_set(ERR_NO_ENTRY, why,
                       "%.80s; to create a cluster: sudo cairn cluster init; to join one, run on "
                       "one of its servers: sudo cairn token; for a test cluster: cairn dev up",
                       problem.text);
    if (status)
        return err_set((enum err) - status, why, "%s", problem.text);
    if (!key_is_server(ret_key))
        return err_set(ERR_REFUSED, why,
                       "%.150s contains a client key, but a server needs the cluster key", path);
    return 0;
}

/* Writes a temporary file, and names it only when it is complete. A partial key file would stay for
 * ever, because key_write never overwrites. */
static int write_keys(const char *path, const struct keys *keys,
                      int (*give_name)(const char *from, const char *to), struct err_text *why)
{
    char text[KEYS_TEXT_SIZE], whole[PATH_MAX + 16];
    (void)snprintf(whole, sizeof whole, "%s.%d", path, (int)getpid());
    (void)unlink(whole); /* left by a process that was killed */
    keys_format(keys, text);
    size_t size = strlen(text);
    int fd = open(whole, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_good = fd >= 0 && write(fd, text, size) == (ssize_t)size && fsync(fd) == 0 &&
                   give_name(whole, path) == 0 && dir_sync_name(path);
    int error = errno;
    OPENSSL_cleanse(text, sizeof text);
    if (fd >= 0) {
        (void)close(fd);
        (void)unlink(whole);
    }
    if (is_good)
        return 0;
    if (error == EEXIST)
        return err_set(ERR_EXISTS, why, "%.150s already contains a key", path);
    return err_set(ERR_IO, why, "cannot write the key %.150s: %s", path, strerror(error));
}

int key_write(const char *path, const struct key *key, struct err_text *why)
{
    const struct keys keys = {.first = *key};
    return write_keys(path, &keys, link, why); /* link() never overwrites */
}

int keys_replace(const char *path, const struct keys *keys, struct err_text *why)
{
    char real[PATH_MAX];
    /* Follow no link in another user's directory: that user could make root overwrite any file. */
    if (dir_is_foreign(path))
        return write_keys(path, keys, rename, why);
    if (!realpath(path, real))
        return err_set(ERR_IO, why, "cannot write the key %.150s: %s", path, strerror(errno));
    return write_keys(real, keys, rename, why);
}
