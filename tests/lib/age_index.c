/* Ages the index of a stopped target: it adds chunks as months of work would, a commit at a time,
 * so that the pages lie as scattered as on a real disk.
 *
 *   age-index DIRECTORY LAYOUT SHARDS FIRST COUNT
 *   age-index DIRECTORY BOOT-ID
 *
 * The chunks get no files. That is enough for a start, a listing and a resync that finds no
 * difference, but not for a scrub. Their inode numbers were never given out, so the leader leaves
 * them alone. Two targets that get the same arguments are in sync.
 *
 * After each new mount, the target would search for the files (orphans.c). The second form records
 * that search as done. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "chunkserver/target/repair/small_file.h"
#include "common/ring/ring.h"

enum { COMMIT_COUNT = 4096, FIRST_INODE = 1000000000, GENERATION = 1700000000, LENGTH = 1000 };

static int open_target(const char *path, struct store **ret_store, struct err_text *why)
{
    struct label label;
    int fd, root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int status = label_open(root, &fd, why);
    (void)close(root);
    if (status != 0)
        return status;
    status = label_read(fd, &label, why);
    (void)close(fd);
    if (status != 0)
        return status;
    return store_open(path, &(struct store_options){.cluster = label.cluster}, ret_store, NULL,
                      why);
}

static int skip_search(const char *path, const char *boot_id)
{
    const struct small_file searched = {"searched", "searched.new", UINT64_C(0x4145534e52494143)};
    uint8_t instance[INSTANCE_SIZE];
    int root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    label_instance(root, boot_id, 0, instance);
    return small_file_write(root, &searched, slice_of(instance, sizeof instance));
}

int main(int argc, char **argv)
{
    static struct index_change changes[COMMIT_COUNT];
    struct err_text why = {""};
    struct store *s;
    if (argc == 3)
        return skip_search(argv[1], argv[2]) != 0;
    if (argc != 6 || open_target(argv[1], &s, &why) != 0) {
        (void)fprintf(stderr, "usage: age-index DIRECTORY LAYOUT SHARDS FIRST COUNT\n%s\n",
                      why.text);
        return 2;
    }
    uint8_t layout = (uint8_t)strtoul(argv[2], NULL, 10);
    uint32_t shard_count = (uint32_t)strtoul(argv[3], NULL, 10);
    uint64_t first = FIRST_INODE + strtoull(argv[4], NULL, 10), count = strtoull(argv[5], NULL, 10);
    s->label.index_good = false; /* until the close: nothing is flushed meanwhile */
    index_defer_flushes(s);
    for (uint64_t i = 0; i < count; i++) {
        struct store_entry e = {.id = {first + i, 0, GENERATION},
                                .version = {1, 1},
                                .length = LENGTH,
                                .blocks = 2,
                                .layout = layout,
                                .shard = ring_shard_of_chunk(first + i, 0, shard_count)};
        uint32_t filled = (uint32_t)(i % COMMIT_COUNT) + 1;
        changes[filled - 1] = (struct index_change){.entry = e, .present = true};
        if (filled == COMMIT_COUNT || i + 1 == count)
            CHECK(index_put_batch(s, changes, filled) == 0);
    }
    return store_close(s) != 0;
}
