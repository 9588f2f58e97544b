/* The file `member`, and the rule by which a new directory founds, or joins. */
#include "metaserver/store/member_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/wire/prim.h"
#include "metaserver/store/log_files.h"
#include "common/base/banned.h"

#define MEMBER_FILE_MAGIC 0x3154534e52494143ull /* "CAIRNST1" */
#define MEMBER_FILE_NAME  "member"

enum { MEMBER_FILE_VERSION = 1, CRC_SIZE = 4 };

/* ---- bytes ---- */

size_t member_file_pack(const struct member_file *s, const struct uuid *cluster, uint32_t node,
                        uint8_t ret_bytes[MEMBER_FILE_BYTES_MAX])
{
    uint8_t first[RAFT_CONFIG_BYTES_MAX];
    struct bytes out = {0};
    put_u64(&out, MEMBER_FILE_MAGIC);
    put_u32(&out, MEMBER_FILE_VERSION);
    put_u32(&out, node);
    put_uuid(&out, *cluster);
    put_u8(&out, (uint8_t)s->state);
    put_u64(&out, s->life);
    put_blob(&out, slice_of(first, s->first.count ? raft_config_encode(&s->first, first) : 0));
    put_u8(&out, (uint8_t)s->life_count);
    for (unsigned i = 0; i < s->life_count; i++) {
        put_u32(&out, s->lives[i].id);
        put_u64(&out, s->lives[i].life);
    }
    put_u32(&out, checksum_crc32(0, out.data, out.size));
    size_t size = out.size;
    CHECK(size <= MEMBER_FILE_BYTES_MAX);
    memcpy(ret_bytes, out.data, size);
    bytes_release(&out);
    return size;
}

static bool get_lives(struct wire_in *in, struct member_file *s)
{
    uint8_t count;
    if (!get_u8(in, &count) || count > RAFT_VOTERS_MAX)
        return false;
    s->life_count = count;
    for (unsigned i = 0; i < count; i++)
        if (!get_u32(in, &s->lives[i].id) || !get_u64(in, &s->lives[i].life))
            return false;
    return in->at == in->end;
}

int member_file_unpack(struct slice bytes, const struct uuid *cluster, uint32_t node,
                       struct member_file *ret_file)
{
    struct member_file s = {0};
    struct uuid its_cluster;
    uint64_t magic;
    uint32_t version, its_node;
    uint8_t state;
    struct slice first;
    if (bytes.size < CRC_SIZE || bytes.size > MEMBER_FILE_BYTES_MAX ||
        load_u32(bytes.data + bytes.size - CRC_SIZE) !=
            checksum_crc32(0, bytes.data, bytes.size - CRC_SIZE))
        return -ERR_CORRUPT;
    struct wire_in in = wire_in_of(slice_of(bytes.data, bytes.size - CRC_SIZE));
    if (!get_u64(&in, &magic) || magic != MEMBER_FILE_MAGIC || !get_u32(&in, &version))
        return -ERR_CORRUPT;
    if (version != MEMBER_FILE_VERSION)
        return -ERR_VERSION;
    if (!get_u32(&in, &its_node) || !get_uuid(&in, &its_cluster) || !get_u8(&in, &state) ||
        !get_u64(&in, &s.life) || !get_blob(&in, &first) || !get_lives(&in, &s) ||
        state < MEMBER_NEW || state > MEMBER_FULL || s.life == 0)
        return -ERR_CORRUPT;
    if (its_node != node || memcmp(&its_cluster, cluster, sizeof *cluster) != 0)
        return -ERR_WRONG_CLUSTER;
    if (first.size != 0 && raft_config_decode(first, &s.first) != 0)
        return -ERR_CORRUPT;
    s.state = (enum member_state)state;
    *ret_file = s;
    return 0;
}

/* ---- the file ---- */

static int open_dir(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 ? err_from_errno(errno) : fd;
}

int member_file_load(const char *dir, const struct uuid *cluster, uint32_t node,
                     struct member_file *ret_file, struct err_text *why)
{
    uint8_t bytes[MEMBER_FILE_BYTES_MAX + 1];
    size_t size = 0;
    int fd = open_dir(dir);
    if (fd < 0)
        return err_set((enum err) - fd, why, "%.180s: %s", dir, err_text(fd));
    int status = faccessat(fd, MEMBER_FILE_NAME, F_OK, 0) == 0
                     ? log_file_load(fd, MEMBER_FILE_NAME, bytes, sizeof bytes, &size)
                     : err_from_errno(errno);
    (void)close(fd);
    if (status == 0)
        status = member_file_unpack(slice_of(bytes, size), cluster, node, ret_file);
    if (status == 0 || status == -ERR_NO_ENTRY)
        return status;
    if (status != -ERR_CORRUPT && status != -ERR_WRONG_CLUSTER && status != -ERR_VERSION)
        return err_set((enum err) - status, why, "%.120s/" MEMBER_FILE_NAME ": cannot be read: %s",
                       dir, err_text(status));
    return err_set((enum err) - status, why,
                   "%.120s/" MEMBER_FILE_NAME ": %s; nothing was changed. Move the directory aside "
                   "and restart to resync from the other metaservers",
                   dir, err_text(status));
}

int64_t member_file_written_s(const char *dir)
{
    struct stat status;
    int fd = open_dir(dir);
    if (fd < 0)
        return 0;
    bool is_known = fstatat(fd, MEMBER_FILE_NAME, &status, 0) == 0;
    (void)close(fd);
    return is_known ? status.st_mtime : 0;
}

bool member_file_is_unfinished(const char *name)
{
    return strcmp(name, MEMBER_FILE_NAME ".tmp") == 0; /* as log_file_replace names it */
}

int member_file_store(const char *dir, const struct uuid *cluster, uint32_t node,
                      const struct member_file *s)
{
    uint8_t bytes[MEMBER_FILE_BYTES_MAX];
    size_t size = member_file_pack(s, cluster, node, bytes);
    int fd = open_dir(dir);
    if (fd < 0)
        return fd;
    int status = log_file_replace(fd, MEMBER_FILE_NAME, bytes, size);
    (void)close(fd);
    return status;
}

/* ---- the rule ---- */

static bool knows_life(const struct member_file *said, uint32_t self, uint64_t life)
{
    for (unsigned i = 0; i < said->life_count; i++)
        if (said->lives[i].id == self)
            return said->lives[i].life == life;
    return false;
}

/* Copies the founding members and their lives from a peer's answer. */
static void take_beginning(struct member_file *s, const struct member_file *said)
{
    s->first = said->first;
    s->life_count = said->life_count;
    memcpy(s->lives, said->lives, sizeof s->lives);
}

/* A peer that is past NEW is a *witness* that the cluster exists; one that knows the founding
 * members is preferred. This node is a late founding member if the witness lists its present
 * life, and else joins. Without a witness, it founds the cluster once every peer has answered
 * NEW in two rounds. */
enum bootstrap_verdict bootstrap_decide(struct member_file *s, uint32_t self,
                                        const struct raft_config *first,
                                        const struct bootstrap_answer *answers, unsigned count)
{
    const struct member_file *witness = NULL;
    unsigned known = 0;
    CHECK(count < RAFT_VOTERS_MAX);
    for (unsigned i = 0; i < count; i++) {
        const struct member_file *said = &answers[i].said;
        /* A node that waits to be added knows nothing yet. */
        if (!answers[i].is_known || (said->state == MEMBER_JOINING && said->first.count == 0))
            continue;
        known += said->state != MEMBER_NEW || answers[i].is_confirmed;
        if (said->state == MEMBER_NEW)
            continue;
        if (!witness || witness->first.count == 0)
            witness = said;
    }
    if (witness) {
        bool is_known = knows_life(witness, self, s->life);
        take_beginning(s, witness);
        s->state = is_known ? MEMBER_FULL : MEMBER_JOINING;
        return is_known ? BOOTSTRAP_FOUND : BOOTSTRAP_JOIN;
    }
    if (known < count)
        return BOOTSTRAP_WAIT;
    s->first = *first;
    s->life_count = 0;
    s->lives[s->life_count++] = (struct member_life){self, s->life};
    for (unsigned i = 0; i < count; i++)
        s->lives[s->life_count++] = (struct member_life){answers[i].id, answers[i].said.life};
    s->state = MEMBER_FULL;
    return BOOTSTRAP_FOUND;
}
