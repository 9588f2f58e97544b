/* The program `driver` (driver.h): its commands, and the description of a tree. */
#include "tests/sim/mirror/driver.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/checksum.h"
#include "common/base/map.h"
#include "services/mirror/site.h"

enum { LINE_SIZE = 512 };

static const struct client_caller root = {.uid = 0};

/* A tree as text, with one line for each name. */
struct description {
    struct side *side;
    bool with_holes;
    struct bytes text;
    struct map groups; /* inode -> its number among the files */
};

static void __attribute__((format(printf, 2, 3)))
say(struct description *d, const char *format, ...)
{
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    bytes_append(&d->text, line, strlen(line));
}

/* No CRC would do: the records keep theirs. */
static unsigned long long hash_of(struct slice bytes)
{
    uint8_t digest[SHA1_SIZE];
    checksum_sha1(bytes.data, bytes.size, digest);
    return load_u64(digest);
}

/* Appends the offset and the hash of each block that is not all zeros. */
static int read_range(struct side_file *f, uint64_t at, uint64_t end, struct bytes *blocks)
{
    static const uint8_t zeros[BLOCK_SIZE];
    struct buf *data = buf_create(SIDE_PIECE);
    int status = 0;
    for (size_t got = 1; status == 0 && got > 0 && at < end; at += got) {
        status =
            inodes_read(f, at, end - at < SIDE_PIECE ? (size_t)(end - at) : SIDE_PIECE, data, &got);
        for (size_t i = 0; status == 0 && i < got; i += BLOCK_SIZE) {
            size_t size = got - i < BLOCK_SIZE ? got - i : BLOCK_SIZE;
            if (memcmp(data->data + i, zeros, size) == 0)
                continue;
            put_u64(blocks, at + i);
            put_u64(blocks, hash_of(slice_of(data->data + i, size)));
        }
    }
    buf_unref(data);
    return status;
}

/* Not by SEEK_HOLE, which may miss a hole while the file's count of blocks is too high. */
static int describe_holes(struct description *d, struct side_file *f, uint64_t size)
{
    struct span_hashes hashes;
    uint64_t behind = UINT64_MAX; /* the last block of data */
    int status = 0;
    for (uint64_t at = 0, next; status == 0 && at < size; at = next) {
        status = inodes_hashes(f, at, &hashes, &next);
        for (uint32_t i = 0; status == 0 && i < SPAN_BLOCKS && at + i * BLOCK_SIZE < size; i++) {
            uint64_t block = at / BLOCK_SIZE + i;
            if (hashes.pieces[i / SPAN_PIECE_BLOCKS].is_unknown)
                return -ERR_UNAVAILABLE;
            if (span_has_data(&hashes, i) && block != behind)
                say(d, " ..%lld %llu..", (long long)behind, (unsigned long long)block);
            behind = span_has_data(&hashes, i) ? block + 1 : behind;
        }
    }
    say(d, "%lld", (long long)behind);
    return status;
}

static int describe_contents(struct description *d, const struct entry *e)
{
    struct side_file *f;
    struct bytes blocks = {0};
    int status = inodes_open(d->side, e->inode, &f);
    if (status != 0)
        return status;
    for (uint64_t begin, end = 0; status == 0 && end < e->size;) {
        status = inodes_next_data(f, end, e->size, &begin, &end);
        status = status ? status : read_range(f, begin, end, &blocks);
    }
    if (status == 0 && d->with_holes)
        status = describe_holes(d, f, e->size);
    say(d, " bytes=%llx", hash_of(bytes_slice(&blocks)));
    bytes_release(&blocks);
    inodes_close(f);
    return status;
}

static int describe_inode(struct description *d, const char *path, const struct entry *e)
{
    struct xattrs all = {0};
    struct bytes target = {0};
    unsigned long long sum = 0;
    if (!map_get(&d->groups, e->inode))
        (void)map_put(&d->groups, e->inode, (void *)(uintptr_t)(d->groups.count + 1));
    int status = inodes_xattrs(d->side, e->inode, &all);
    for (unsigned i = 0; i < all.count; i++)
        sum += hash_of(slice_str(all.items[i].name)) * (hash_of(all.items[i].value) | 1);
    if (status == 0 && S_ISLNK(e->mode))
        status = inodes_read_link(d->side, e->inode, &target);
    say(d,
        "%.200s file=%u mode=%o owner=%u:%u rdev=%u size=%llu mtime=%lld xattrs=%llx target=%.*s",
        path, (unsigned)(uintptr_t)map_get(&d->groups, e->inode), e->mode, e->uid, e->gid, e->rdev,
        (unsigned long long)e->size, (long long)e->mtime_ns, sum, (int)target.size,
        target.data ? (char *)target.data : "");
    if (status == 0 && S_ISREG(e->mode))
        status = describe_contents(d, e);
    say(d, "\n");
    xattrs_release(&all);
    bytes_release(&target);
    return status;
}

static int describe_tree(struct description *d, const char *path, const struct entry *top)
{
    char below[LINE_SIZE];
    struct names all = {0};
    int status = describe_inode(d, path, top);
    if (status == 0 && S_ISDIR(top->mode))
        status = inodes_list(d->side, top->inode, &all);
    for (const struct listed *one = all.items; status == 0 && one < all.items + all.count; one++) {
        (void)snprintf(below, sizeof below, "%.400s/%.50s", path, one->name);
        if (export_of(one->entry.inode) == export_of(top->inode) &&
            strncmp(one->name, ".cairn-removed-", 15) != 0)
            status = describe_tree(d, below, &one->entry);
    }
    names_release(&all);
    return status;
}

/* ---- one piece of work on a client's loop ---- */

struct work {
    char **words;
    uint64_t top; /* to describe; 0 = run the command in `words` */
    struct description description;
    struct side side;
    struct blocking_call *call;
    int status;
};

static void end(void *arg)
{
    struct work *w = arg;
    tasks_destroy(w->side.tasks);
    blocking_done(w->call, w->status);
}

static int write_later(struct work *w)
{
    task_sleep_ms(w->side.tasks, 1000 * strtoull(w->words[3], NULL, 10));
    return fill(&w->side, 1, 1 + random_u64() % 100000);
}

static void run(void *arg)
{
    struct work *w = arg;
    struct entry top;
    if (w->top != 0 && (w->status = inodes_look(&w->side, w->top, ".", &top)) == 0)
        w->status = describe_tree(&w->description, "", &top);
    else if (w->top == 0 && strcmp(w->words[1], "churn") == 0)
        churn(&w->side, (unsigned)strtoul(w->words[3], NULL, 10), *w->words[4] == '1');
    else if (w->top == 0 && strcmp(w->words[1], "write") == 0)
        w->status = write_later(w);
    else if (w->top == 0 && strcmp(w->words[1], "link") == 0)
        w->status = link_kept(&w->side);
    else if (w->top == 0 && strcmp(w->words[1], "overwrite") == 0)
        w->status = overwrite_kept(&w->side);
    else if (w->top == 0)
        w->status = fill(&w->side, (unsigned)strtoul(w->words[3], NULL, 10),
                         strtoull(w->words[4], NULL, 10));
    loop_post(client_loop(w->side.client), end, w);
}

static void start(struct blocking_call *call, struct client *c, void *arg)
{
    struct work *w = arg;
    w->call = call;
    side_cluster_init(&w->side, tasks_create(client_loop(c), 0), c, &root);
    w->description.side = &w->side;
    task_start(w->side.tasks, run, w);
}

/* `path`: if not NULL, it names the top. */
static int run_in(const char *cluster, const char *path, struct work *w)
{
    char why[BLOCKING_WHY_SIZE];
    struct blocking_client *b;
    struct wire_attr attr = {.inode = w->top};
    int status =
        blocking_start(&(struct client_options){.cluster = cluster, .no_cache = true}, &b, why);
    if (status != 0)
        return status;
    map_init(&w->description.groups, 1);
    status = path ? blocking_resolve(b, &root, path, &attr) : 0;
    w->top = attr.inode;
    status = status ? status : blocking_run(b, start, w);
    put_u8(&w->description.text, 0);
    map_release(&w->description.groups);
    (void)blocking_stop(b);
    if (status != 0)
        (void)printf("%s: %s\n", cluster, err_text(status));
    return status;
}

/* ---- compare ---- */

static void print_difference(const char *a, const char *b)
{
    size_t line = 0;
    for (size_t i = 0; a[i] == b[i]; i++)
        line = a[i] == '\n' ? i + 1 : line;
    (void)printf("source:  %.*s\nstandby: %.*s\n", (int)strcspn(a + line, "\n"), a + line,
                 (int)strcspn(b + line, "\n"), b + line);
}

static enum driver_exit compare_tree(const struct site *source, const struct site *standby,
                                     const struct rec_mirror_tree *t, bool with_holes)
{
    struct rec_snapshot_info theirs, ours;
    if (t->failed != 0 || !site_find_snapshot(source, t->source_dir, t->base, &theirs) ||
        !site_find_snapshot(standby, t->dir, t->local_base, &ours))
        return DRIVER_NO_BASE;
    struct work a = {.top = inode_with_prefix(t->source_dir, theirs.prefix),
                     .description.with_holes = with_holes};
    struct work b = {.top = inode_with_prefix(t->dir, ours.prefix),
                     .description.with_holes = with_holes};
    enum driver_exit result = DRIVER_FAILED;
    int status =
        run_in(source->cluster, NULL, &a) == 0 ? run_in(standby->cluster, NULL, &b) : -ERR_IO;
    if (status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK)
        result = DRIVER_DAMAGED;
    if (status == 0)
        result = slice_equal(bytes_slice(&a.description.text), bytes_slice(&b.description.text))
                     ? DRIVER_GOOD
                     : DRIVER_DIFFERS;
    if (result == DRIVER_DIFFERS)
        print_difference((char *)a.description.text.data, (char *)b.description.text.data);
    bytes_release(&a.description.text);
    bytes_release(&b.description.text);
    return result;
}

static enum driver_exit compare(char **words)
{
    struct site source = {.admin = NULL}, standby = {.admin = NULL};
    struct rec_mirror_tree t;
    struct err_text why;
    bool is_open =
        site_open(&source, words[2], &why) == 0 && site_open(&standby, words[3], &why) == 0 &&
        site_fetch_snapshots(&source, &why) == 0 && site_fetch_snapshots(&standby, &why) == 0;
    enum driver_exit worst = !is_open                    ? DRIVER_FAILED
                             : standby.state.trees.count ? DRIVER_GOOD
                                                         : DRIVER_NO_BASE;
    for (struct slice at = standby.state.trees.raw; is_open && worst != DRIVER_DIFFERS &&
                                                    worst != DRIVER_DAMAGED &&
                                                    rec_mirror_tree_next(&at, &t);) {
        enum driver_exit result = compare_tree(&source, &standby, &t, *words[4] == '1');
        worst = result == DRIVER_GOOD || (worst == DRIVER_FAILED && result == DRIVER_NO_BASE)
                    ? worst
                    : result;
    }
    site_close(&source);
    site_close(&standby);
    return worst;
}

int main(int argc, char **argv)
{
    struct work w = {.words = argv};
    if (argc == 5 && strcmp(argv[1], "compare") == 0)
        return (int)compare(argv);
    if (strcmp(argv[1], "settings") == 0)
        return print_settings(argv[2]);
    if (strcmp(argv[1], "restrict") == 0 || strcmp(argv[1], "chmod") == 0)
        return set_mode(argv[2], argv[3], *argv[1] == 'r', (uint32_t)strtoul(argv[4], NULL, 8));
    if (strcmp(argv[1], "reach") == 0)
        return reach_as(argv[2], argv[3], (uint32_t)strtoul(argv[4], NULL, 10));
    int status = run_in(argv[2], argc == 4 ? argv[3] : NULL, &w);
    if (status == 0 && argc == 4)
        (void)printf("%016llx\n", hash_of(bytes_slice(&w.description.text)));
    bytes_release(&w.description.text);
    return status == 0 ? DRIVER_GOOD : DRIVER_FAILED;
}
