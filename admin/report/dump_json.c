/* A dump of the namespace as lines of JSON. */
#include "admin/report/dump_json.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

static const char *const type_names[] = {
    [INODE_FILE] = "file",   [INODE_DIRECTORY] = "directory", [INODE_SYMLINK] = "symlink",
    [INODE_FIFO] = "fifo",   [INODE_SOCKET] = "socket",       [INODE_CHARACTER] = "character",
    [INODE_BLOCK] = "block",
};
enum { TYPE_COUNT = sizeof type_names / sizeof type_names[0] };

static void print_line(FILE *out, json_t *take_line)
{
    json_dumpf(take_line, out, JSON_COMPACT | JSON_PRESERVE_ORDER);
    putc('\n', out);
    json_decref(take_line);
}

static json_t *begin_line(const char *kind)
{
    json_t *line = json_object();
    json_object_set_new(line, "kind", json_string(kind));
    return line;
}

static void set(json_t *line, const char *key, uint64_t number)
{
    json_object_set_new(line, key, json_integer((json_int_t)number));
}

static json_t *hex_json(struct slice s)
{
    char *digits = xmalloc(2 * s.size + 1);
    for (size_t i = 0; i < s.size; i++)
        snprintf(digits + 2 * i, 3, "%02x", s.data[i]);
    json_t *value = json_stringn(digits, 2 * s.size);
    free(digits);
    return value;
}

/* Names and values are bytes: those that are no UTF-8, or hold a zero, go into KEY_hex, which the
 * format of dumps has had from the beginning. */
static void set_text(json_t *line, const char *key, struct slice text)
{
    char hex_key[32];
    bool has_zero = text.size > 0 && memchr(text.data, 0, text.size);
    json_t *value = has_zero ? NULL : json_stringn((const char *)text.data, text.size);
    snprintf(hex_key, sizeof hex_key, "%s_hex", key);
    if (value)
        json_object_set_new(line, key, value);
    else
        json_object_set_new(line, hex_key, hex_json(text));
}

void dump_print_header(FILE *out, const struct dump_header *h)
{
    char cluster[UUID_TEXT_SIZE];
    json_t *line = begin_line("header");
    uuid_format(&h->cluster, cluster);
    json_object_set_new(line, "format", json_string("cairn-dump"));
    set(line, "version", DUMP_VERSION);
    json_object_set_new(line, "cluster", json_string(cluster));
    set(line, "index", h->index);
    set(line, "term", h->term);
    set(line, "replicas", h->copies);
    set(line, "inode_next", h->inode_next);
    print_line(out, line);
}

static void print_name(FILE *out, const struct rec_dump_name *r)
{
    json_t *line = begin_line("name");
    set(line, "parent", r->parent);
    set_text(line, "name", r->name);
    set(line, "inode", r->inode);
    json_object_set_new(
        line, "type",
        json_string(r->type && r->type < TYPE_COUNT ? type_names[r->type] : "unknown"));
    set(line, "cookie", r->cookie);
    print_line(out, line);
}

static void print_xattr(FILE *out, const struct rec_dump_xattr *r)
{
    json_t *line = begin_line("xattr");
    set(line, "inode", r->inode);
    set_text(line, "name", r->name);
    set_text(line, "value", r->value);
    print_line(out, line);
}

static void print_chunk(FILE *out, const struct rec_dump_chunk *r)
{
    json_t *line = begin_line("chunk");
    set(line, "inode", r->inode);
    set(line, "index", r->index);
    set(line, "generation", r->generation);
    set(line, "blocks", r->blocks);
    set(line, "length", r->length);
    if (r->origin)
        set(line, "origin", r->origin);
    print_line(out, line);
}

static void print_link(FILE *out, const struct rec_dump_link *r)
{
    json_t *line = begin_line("link");
    set(line, "inode", r->inode);
    set_text(line, "target", r->link_target);
    print_line(out, line);
}

static void print_inode(FILE *out, const struct rec_dump_inode *r)
{
    char mode[16];
    json_t *line = begin_line("inode");
    snprintf(mode, sizeof mode, "%06o", r->mode);
    set(line, "inode", r->number);
    json_object_set_new(line, "mode", json_string(mode));
    set(line, "nlink", r->nlink);
    set(line, "uid", r->uid);
    set(line, "gid", r->gid);
    set(line, "size", r->size);
    json_object_set_new(line, "atime_ns", json_integer(r->atime_ns));
    json_object_set_new(line, "mtime_ns", json_integer(r->mtime_ns));
    json_object_set_new(line, "ctime_ns", json_integer(r->ctime_ns));
    set(line, "replicas", layout_copies(r->layout));
    if (layout_class(r->layout) != CLASS_DEFAULT)
        json_object_set_new(line, "disks", json_string(disk_class_name(layout_class(r->layout))));
    if (r->parent)
        set(line, "parent", r->parent);
    if (r->rdev)
        set(line, "rdev", r->rdev);
    if (r->chunk_generation) {
        set(line, "chunk_generation", r->chunk_generation);
        set(line, "chunk_total", r->chunk_total);
        set(line, "first_generation", r->first_generation);
        set(line, "blocks", r->blocks);
        set(line, "first_blocks", r->first_blocks);
        set(line, "first_length", r->first_length);
    }
    if (r->first_origin)
        set(line, "first_origin", r->first_origin);
    print_line(out, line);
}

#define PRINT_ALL(kind, list)                         \
    do {                                              \
        struct rec_dump_##kind r;                     \
        struct slice cursor = (list);                 \
        while (rec_dump_##kind##_next(&cursor, &r)) { \
            print_##kind(out, &r);                    \
            counts->list++;                           \
        }                                             \
    } while (0)

void dump_print_rows(FILE *out, struct slice names, struct slice xattrs, struct slice chunks,
                     struct slice links, struct slice inodes, struct dump_counts *counts)
{
    PRINT_ALL(name, names);
    PRINT_ALL(xattr, xattrs);
    PRINT_ALL(chunk, chunks);
    PRINT_ALL(link, links);
    PRINT_ALL(inode, inodes);
}

void dump_print_end(FILE *out, const struct dump_counts *counts)
{
    json_t *line = begin_line("end");
    set(line, "names", counts->names);
    set(line, "xattrs", counts->xattrs);
    set(line, "chunks", counts->chunks);
    set(line, "links", counts->links);
    set(line, "inodes", counts->inodes);
    print_line(out, line);
}
