/* Keeps a dump of the metadata in temporary files (spool.h). There are three:
 *
 * - `names` has each name with its parent and inode. spool_paths reads it twice: first for the
 *   directories, and then for the wanted inodes.
 * - `chunks` has a struct named_chunk for each chunk of each file. It is mapped, and sorted in
 *   place.
 * - `further` has the chunk slots other than a file's first, which is part of its inode. The
 *   dump sends them before the inodes, but their layout is in the inode. Both are sorted by
 *   inode, so add_inode merges them. */
#include "admin/check/spool.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "admin/requests/admin.h"

#include "common/base/banned.h"

/* The name follows it in the file. */
struct name_head {
    uint64_t parent, inode;
    uint32_t size;
    uint16_t is_directory, is_removed;
};

struct fetch {
    struct spool *spool;
    uint32_t shard_count;
    FILE *chunks;
    /* A dump has the further chunks of all files before their inodes, and both by inode. */
    FILE *further;
    struct rec_dump_chunk next; /* of `further`; inode 0 = none */
    bool has_inodes;
};

static const char *temporary_directory(void)
{
    const char *named = getenv("TMPDIR");
    return named && *named ? named : "/var/tmp";
}

static int temporary_error(struct err_text *why)
{
    return err_set(ERR_IO, why,
                   "cannot use a temporary file in %s: %s; free some space, or set TMPDIR",
                   temporary_directory(), strerror(errno));
}

static FILE *temporary_file(void)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/cairn-check.XXXXXX", temporary_directory());
    int fd = mkstemp(path);
    if (fd < 0)
        return NULL;
    (void)unlink(path);
    FILE *file = fdopen(fd, "w+");
    if (!file)
        (void)close(fd);
    return file;
}

/* ---- fetching; ferror tells at the end whether all was written ---- */

/* Records what the targets must store for one chunk slot. A shared chunk has the id of its
 * *origin*, the file that has written it. For a packed chunk they store the bundle. */
static void add_chunk(struct fetch *f, uint8_t layout, const struct rec_dump_chunk *r)
{
    struct chunk_id id = {r->origin ? r->origin : r->inode, r->index, r->generation};
    id = r->bundle.inode != 0 ? r->bundle : id;
    struct named_chunk c;
    memset(&c, 0, sizeof c); /* with its padding */
    c.id = id;
    c.file = r->inode;
    bool lacks_end = r->bundle.inode != 0 && r->bundle_length < r->length;
    c.length = lacks_end ? UINT32_MAX : r->bundle_base + r->length;
    c.shard = (uint16_t)ring_shard_of_chunk(id.inode, id.index, f->shard_count);
    c.layout = r->bundle_layout != 0 ? r->bundle_layout : layout;
    (void)fwrite(&c, sizeof c, 1, f->chunks);
    f->spool->chunk_count++;
}

static void read_further(struct fetch *f)
{
    if (fread(&f->next, sizeof f->next, 1, f->further) != 1)
        f->next.inode = 0;
}

static int add_inode(struct fetch *f, const struct rec_dump_inode *i)
{
    if (!f->has_inodes) {
        if (ferror(f->further) || fseek(f->further, 0, SEEK_SET) != 0)
            return -ERR_IO;
        read_further(f);
        f->has_inodes = true;
    }
    if (!S_ISREG(i->mode))
        return 0;
    f->spool->file_count++;
    if (i->first_generation != 0)
        add_chunk(f, i->layout,
                  &(struct rec_dump_chunk){.inode = i->number,
                                           .generation = i->first_generation,
                                           .length = i->first_length,
                                           .origin = i->first_origin,
                                           .bundle = i->first_bundle,
                                           .bundle_base = i->first_bundle_base,
                                           .bundle_length = i->first_bundle_length,
                                           .bundle_layout = i->first_bundle_layout});
    for (; f->next.inode != 0 && f->next.inode <= i->number; read_further(f))
        if (f->next.inode == i->number)
            add_chunk(f, i->layout, &f->next);
    return 0;
}

static int add_piece(void *arg, const struct msg_meta_dump_r *r, struct err_text *why)
{
    struct fetch *f = arg;
    struct rec_dump_name name;
    struct rec_dump_chunk chunk = {0};
    struct rec_dump_inode inode;
    for (struct slice at = r->names.raw; rec_dump_name_next(&at, &name);) {
        struct name_head head = {name.parent, name.inode, (uint32_t)name.name.size,
                                 name.type == INODE_DIRECTORY, name.is_removed};
        (void)fwrite(&head, sizeof head, 1, f->spool->names);
        (void)fwrite(name.name.data, 1, name.name.size, f->spool->names);
    }
    for (struct slice at = r->chunks.raw; rec_dump_chunk_next(&at, &chunk);)
        /* A slot that only snapshots have brings its layout along, because its inode may be
         * gone. */
        if (chunk.saved_layout != 0)
            add_chunk(f, chunk.saved_layout, &chunk);
        else
            (void)fwrite(&chunk, sizeof chunk, 1, f->further);
    for (struct slice at = r->inodes.raw; rec_dump_inode_next(&at, &inode);)
        if (add_inode(f, &inode) != 0)
            return temporary_error(why);
    bool has_failed = ferror(f->spool->names) || ferror(f->further) || ferror(f->chunks);
    return has_failed ? temporary_error(why) : 0;
}

static int compare_chunks(const void *a, const void *b)
{
    const struct named_chunk *x = a, *y = b;
    int order = x->layout != y->layout ? x->layout - y->layout : x->shard - y->shard;
    return order != 0 ? order : chunk_id_compare(&x->id, &y->id);
}

static int sort_chunks(struct fetch *f, struct err_text *why)
{
    struct spool *s = f->spool;
    if (fflush(f->chunks) != 0 || fflush(s->names) != 0)
        return temporary_error(why);
    if (s->chunk_count == 0)
        return 0;
    void *all = mmap(NULL, s->chunk_count * sizeof *s->chunks, PROT_READ | PROT_WRITE, MAP_SHARED,
                     fileno(f->chunks), 0);
    if (all == MAP_FAILED)
        return temporary_error(why);
    s->chunks = all;
    qsort(s->chunks, s->chunk_count, sizeof *s->chunks, compare_chunks);
    return 0;
}

int spool_fetch(struct disks *d, struct spool *s)
{
    *s = (struct spool){.names = temporary_file()};
    struct fetch f = {.spool = s, .shard_count = d->table.shard_count};
    f.chunks = temporary_file();
    f.further = temporary_file();
    int status = s->names && f.chunks && f.further
                     ? admin_dump(d->admin, true, add_piece, &f, &d->why)
                     : temporary_error(&d->why);
    if (status == 0)
        status = sort_chunks(&f, &d->why);
    if (f.chunks)
        (void)fclose(f.chunks);
    if (f.further)
        (void)fclose(f.further);
    return status;
}

void spool_release(struct spool *s)
{
    if (s->chunks)
        (void)munmap(s->chunks, s->chunk_count * sizeof *s->chunks);
    if (s->names)
        (void)fclose(s->names);
}

/* ---- paths ---- */

struct name {
    uint64_t parent;
    char text[];
};

static bool read_name(FILE *names, struct name_head *head, char text[NAME_LENGTH_MAX + 1])
{
    if (fread(head, sizeof *head, 1, names) != 1 || head->size > NAME_LENGTH_MAX ||
        fread(text, 1, head->size, names) != head->size)
        return false;
    text[head->size] = '\0';
    return true;
}

static void prepend(struct bytes *path, const char *name)
{
    size_t size = strlen(name);
    bytes_reserve(path, size + 1);
    memmove(path->data + size + 1, path->data, path->size);
    path->data[0] = '/';
    memcpy(path->data + 1, name, size);
    path->size += size + 1;
}

/* Damaged metadata may have a loop, so the way up has a limit. */
static void build_path(const struct map *directories, uint64_t parent, const char *name,
                       struct bytes *path)
{
    const struct name *up;
    bytes_clear(path);
    bytes_append(path, "", 1);
    prepend(path, name);
    for (size_t left = directories->count; left > 0 && (up = map_get(directories, parent));
         left--) {
        prepend(path, up->text);
        parent = up->parent;
    }
}

int spool_paths(struct spool *s, const struct map *wanted, spool_path_fn *each, void *arg,
                struct err_text *why)
{
    struct map directories;
    struct name_head head;
    struct bytes path = {0};
    char text[NAME_LENGTH_MAX + 1];
    map_init(&directories, random_u64());
    bool is_good = fseek(s->names, 0, SEEK_SET) == 0;
    while (is_good && read_name(s->names, &head, text)) {
        if (!head.is_directory)
            continue;
        struct name *name = xmalloc(sizeof *name + head.size + 1);
        name->parent = head.parent;
        memcpy(name->text, text, head.size + 1);
        free(map_put(&directories, head.inode, name));
    }
    is_good = is_good && fseek(s->names, 0, SEEK_SET) == 0;
    while (is_good && read_name(s->names, &head, text)) {
        void *value = map_get(wanted, head.inode);
        if (!value)
            continue;
        build_path(&directories, head.parent, text, &path);
        each(arg, value, (const char *)path.data, head.is_removed);
    }
    int status = is_good && !ferror(s->names) ? 0 : temporary_error(why);
    map_release_and_free(&directories);
    bytes_release(&path);
    return status;
}
