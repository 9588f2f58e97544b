/* A disk that silently gives back zeros: LMDB has no checksums, and what is read must not become
 * the truth. */
#include <fcntl.h>

#include "common/base/checksum.h"
#include "tests/unit/metaserver/fs/fixture.h"
#include "tests/unit/metaserver/fs/spoil.h"

enum { FILES = 300, FILE_MAX = 1 << 20 };

static char dir[64], file[96];
static struct bytes sound; /* the file */

static void fill(void)
{
    struct machine m;
    machine_start(&m, lmdb_in_new_dir(dir));
    machine_init_cluster(&m);
    for (unsigned i = 0; i < FILES; i++) {
        char name[24];
        (void)snprintf(name, sizeof name, "name-%u", i);
        (void)machine_make(&m, caller_of(&m, 0, 0), ROOT_INODE, name, 0100644);
    }
    machine_stop(&m);
    (void)snprintf(file, sizeof file, "%s/data.mdb", dir);
}

static void load_file(void)
{
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    uint8_t *bytes = malloc(FILE_MAX);
    ssize_t size = fd < 0 || !bytes ? -1 : read(fd, bytes, FILE_MAX);
    CHECK(size > 0 && size < FILE_MAX);
    (void)close(fd);
    bytes_clear(&sound);
    bytes_append(&sound, bytes, (size_t)size);
    free(bytes);
}

static void restore_file(void)
{
    int fd = open(file, O_WRONLY | O_CLOEXEC);
    CHECK(fd >= 0 && write(fd, sound.data, sound.size) == (ssize_t)sound.size);
    (void)close(fd);
}

/* The checksum of the whole stream, or why there is none. */
static int take_snapshot(uint32_t *ret_crc)
{
    struct kv *kv;
    struct fs *fs;
    struct fs_view *view;
    struct fs_stream *s;
    struct bytes stream = {0};
    int status = kv_lmdb_open(dir, 64 << 20, &kv);
    if (status)
        return status;
    status = fs_open(kv, &fs);
    if (status) {
        kv->ops->destroy(kv);
        return status;
    }
    CHECK(fs_view_begin(fs, &view) == 0);
    status = fs_stream_begin(view, S(""), &s);
    if (status == 0) {
        while ((status = fs_stream_next(s, 1000, &stream)) == 1)
            ;
        fs_stream_end(s);
    }
    fs_view_end(view);
    fs_close(fs);
    *ret_crc = checksum_crc32(0, stream.data, stream.size);
    bytes_release(&stream);
    return status;
}

/* Each sector of each page that holds rows, one at a time: the stream is as before, because nothing
 * was in it, or there is none. */
static void zeros_make_no_snapshot(void)
{
    uint32_t want = 0, crc = 0;
    unsigned refused = 0;
    int is_leaf;
    fill();
    CU_ASSERT_EQUAL_FATAL(take_snapshot(&want), 0);
    load_file();
    for (unsigned page = 2; (is_leaf = spoil_is_leaf(file, page)) >= 0; page++)
        for (unsigned sector = 1; is_leaf && sector < 8; sector++) {
            spoil_page(file, page, sector);
            int status = take_snapshot(&crc);
            CU_ASSERT(status == -ERR_CORRUPT || (status == 0 && crc == want));
            if (status == 0 && crc != want)
                printf("# page %u sector %u: a snapshot of something else\n", page, sector);
            refused += status != 0;
            restore_file();
        }
    CU_ASSERT(refused > 50);
    bytes_release(&sound);
    remove_dir(dir);
}

CU_TestInfo damage_tests[] = {{"zeros_make_no_snapshot", zeros_make_no_snapshot},
                              CU_TEST_INFO_NULL};
