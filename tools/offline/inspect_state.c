/* `cairn-inspect checkpoint` and `cairn-inspect db`: verify a metaserver's state, and change
 * nothing.
 *
 * `checkpoint` streams each checkpoint file once, to verify its blocks and count its rows. With
 * --check it then loads the file into memory, and checks the invariants of the file system. `db`
 * checks the same invariants in the LMDB database of a stopped metaserver. */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "metaserver/fs/db/rows.h"
#include "metaserver/fs/fs.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "tools/offline/inspect.h"
#include "tools/offline/row_sink.h"

enum { CHECKPOINT_FILE_NAME_MAX = 256 };

/* ---- rows per table ---- */

static const uint8_t tables[] = {
#define TABLE(byte, ...) byte,
#include "metaserver/fs/rows.tbl"
#undef TABLE
};

struct table_name {
    char text[32];
};

static struct table_name name_of(uint8_t table)
{
    struct table_name name;
    (void)snprintf(name.text, sizeof name.text, "%s", table_info(table)->name);
    for (char *c = name.text; *c; c++)
        *c = (char)tolower(*c);
    return name;
}

struct row_counts {
    uint64_t rows, by_table[UINT8_MAX + 1];
};

static int count_row(void *arg, struct slice key, struct slice value)
{
    struct row_counts *c = arg;
    (void)value;
    c->rows++;
    c->by_table[key.size ? key.data[0] : 0]++;
    return 0;
}

static json_t *rows_json(const struct row_counts *c)
{
    json_t *rows = json_object();
    for (unsigned i = 0; i < sizeof tables; i++)
        json_object_set_new(rows, name_of(tables[i]).text, json_of_number(c->by_table[tables[i]]));
    return rows;
}

static void print_rows(const struct row_counts *c)
{
    uint64_t known = 0;
    (void)printf("rows     %s:", fmt_count(c->rows));
    for (unsigned i = 0; i < sizeof tables; i++) {
        uint64_t count = c->by_table[tables[i]];
        known += count;
        if (count)
            (void)printf("  %s %s", name_of(tables[i]).text, fmt_count(count));
    }
    if (known != c->rows)
        (void)printf("  unknown %s", fmt_count(c->rows - known));
    (void)putchar('\n');
}

/* ---- one checkpoint ---- */

static int load_piece(void *arg, struct slice piece)
{
    return fs_load_add(arg, piece);
}

int inspect_load(int fd, struct kv *kv, struct checkpoint_facts *ret_facts, struct err_text *why)
{
    struct fs_load *stream;
    struct bytes config = {0};
    *ret_facts = (struct checkpoint_facts){.version = 0};
    int status = fs_load_begin(kv, &stream);
    if (status != 0)
        return status;
    status = checkpoint_file_scan(fd, ret_facts, load_piece, stream, why);
    int ended = fs_load_end(stream, &config);
    bytes_release(&config);
    if (status == 0 && ended != 0)
        status = err_set(ERR_CORRUPT, why, "the blocks are valid, but the state is incomplete: %s",
                         err_text(ended));
    else if (status != 0 && why->text[0] == '\0')
        (void)err_set((enum err) - status, why, "cannot load the rows: %s", err_text(status));
    return status;
}

static void print_facts(const char *path, const struct checkpoint_facts *f,
                        const struct row_counts *rows, bool json, const char *verdict)
{
    char cluster[UUID_TEXT_SIZE];
    uuid_format(&f->cluster, cluster);
    if (json) {
        json_print_line(
            json_pack("{s:s s:o s:s s:i s:i s:o s:o s:o s:o s:o s:o s:s}", "kind", "checkpoint",
                      "file", json_of_text(path), "cluster", cluster, "node", (int)f->node,
                      "version", (int)f->version, "index", json_of_number(f->id.index), "term",
                      json_of_number(f->id.term), "blocks", json_of_number(f->block_count),
                      "raw_bytes", json_of_number(f->raw_bytes), "file_bytes",
                      json_of_number(f->file_bytes), "rows", rows_json(rows), "verdict", verdict));
        return;
    }
    (void)printf("file     %s\n", path);
    if (f->version != 0)
        (void)printf("of       m%u of cluster %s   index %llu   term %llu\n", f->node, cluster,
                     (unsigned long long)f->id.index, (unsigned long long)f->id.term);
    (void)printf("blocks   %llu good   %s, unpacked %s\n", (unsigned long long)f->block_count,
                 fmt_bytes(f->file_bytes), fmt_bytes(f->raw_bytes));
    print_rows(rows);
    (void)printf("verdict  %s\n", verdict);
}

/* Loads the checkpoint into memory, and checks all invariants. Returns an exit code. */
static int check_loaded(int fd, bool json, struct err_text *why)
{
    struct checkpoint_facts facts;
    struct kv *kv = kv_mem_create();
    struct fs *fs = NULL;
    struct fs_view *view = NULL;
    unsigned findings = 0;
    int status = inspect_load(fd, kv, &facts, why);
    if (status == 0)
        status = fs_open(kv, &fs);
    if (status == 0)
        status = fs_view_begin(fs, &view);
    if (status == 0)
        status = inspect_check(view, json, &findings);
    fs_view_end(view);
    if (fs)
        fs_close(fs);
    else
        kv->ops->destroy(kv);
    if (status != 0 && why->text[0] == '\0')
        (void)err_set((enum err) - status, why, "the state cannot be read: %s", err_text(status));
    return status != 0 || findings ? EXIT_ERROR : EXIT_GOOD;
}

static int inspect_file(const char *path, bool check, bool json)
{
    struct checkpoint_facts facts;
    struct row_counts rows = {0};
    struct row_sink sink;
    struct err_text why = {""};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return complain_text(EXIT_USAGE, "%s: %s", path, strerror(errno));
    /* Drop cached pages, so that the check reads what is on the disk. */
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    row_sink_init(&sink, count_row, &rows);
    int status = inspect_load(fd, &sink.kv, &facts, &why);
    print_facts(path, &facts, &rows, json, fmt("%s%s", status ? "FAULTY: " : "clean", why.text));
    int code = status ? EXIT_ERROR : EXIT_GOOD;
    if (status == 0 && check)
        code = check_loaded(fd, json, &why);
    if (status == 0 && why.text[0])
        (void)complain_text(EXIT_ERROR, "%s: %s", path, why.text);
    (void)close(fd);
    return code;
}

/* ---- a directory of checkpoints ---- */

static int is_checkpoint(const struct dirent *d)
{
    size_t size = strlen(d->d_name);
    return strncmp(d->d_name, "checkpoint-", 11) == 0 && strcmp(d->d_name + size - 5, ".ckpt") == 0;
}

static int inspect_listed(const char *dir, const char *name, bool check, bool json)
{
    char path[INSPECT_PATH_MAX + CHECKPOINT_FILE_NAME_MAX];
    struct stat st;
    if (snprintf(path, sizeof path, "%s/%s", dir, name) >= (int)sizeof path)
        return complain_text(EXIT_USAGE, "%.100s...: the path is too long", dir);
    if (stat(path, &st) != 0 && errno == ENOENT)
        return EXIT_GOOD; /* a running metaserver removes the older ones */
    return inspect_file(path, check, json);
}

static int inspect_all(const char *dir, bool check, bool json)
{
    struct dirent **files = NULL;
    int worst = EXIT_GOOD, count = scandir(dir, &files, is_checkpoint, alphasort);
    if (count < 0)
        return complain_text(EXIT_USAGE, "%s: %s", dir, strerror(errno));
    for (int i = 0; i < count; i++) {
        int code = inspect_listed(dir, files[i]->d_name, check, json);
        worst = code > worst ? code : worst;
        free(files[i]);
    }
    free(files);
    if (count == 0)
        return complain_text(
            EXIT_USAGE,
            "%s contains no checkpoint-*.ckpt file\n"
            "  try: the data directory of a metaserver, such as ~/cairn-dev/m1/data",
            dir);
    return worst;
}

int command_checkpoint(const struct arguments *a)
{
    struct stat st;
    bool json = a->is_json, check = option_given(a, "check");
    if (stat(a->words[0], &st) == 0 && S_ISREG(st.st_mode))
        return inspect_file(a->words[0], check, json);
    const char *dir = fmt("%s/checkpoints", a->words[0]);
    bool is_data_dir = stat(dir, &st) == 0 && S_ISDIR(st.st_mode);
    return inspect_all(is_data_dir ? dir : a->words[0], check, json);
}

/* ---- the database ---- */

/* Takes a shared lock on the log directory, which a running metaserver locks exclusively. This tool
 * reads without LMDB's own locks, so a writer could reuse pages while they are read. Returns the
 * descriptor that holds the lock. */
static int lock_out_metaserver(const char *database)
{
    const char *path = fmt("%s/../log", database);
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        die(EXIT_USAGE,
            "%s: cannot tell whether a metaserver is using it, because ../log does not exist\n"
            "  try: the metaserver's data directory",
            database);
    if (fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) == 0)
        return fd;
    int owner = fd >= 0 ? inspect_owner(fd) : 0;
    if (owner)
        die(EXIT_USAGE,
            "%s is in use by process %d, so it cannot be read safely\n"
            "  try: cairn fsck while the metaserver is running, or stop it first",
            database, owner);
    die(EXIT_USAGE, "%s: %s", path, strerror(errno));
}

/* Handles SIGBUS. LMDB maps its file into memory, so a read error arrives as that signal. */
static void on_bad_page(int signal_number)
{
    static const char text[] =
        "cairn-inspect: cannot read a database page: the file is truncated or damaged\n"
        "  if you remove the database, the metaserver rebuilds it from the checkpoint and the "
        "log\n";
    (void)signal_number;
    (void)!write(STDERR_FILENO, text, sizeof text - 1);
    _exit(EXIT_ERROR);
}

static int open_database(const char *dir, struct kv **ret_kv)
{
    struct stat st;
    if (stat(fmt("%s/data.mdb", dir), &st) != 0)
        return err_from_errno(errno);
    (void)signal(SIGBUS, on_bad_page);
    return kv_lmdb_open_read(dir, (uint64_t)st.st_size, ret_kv);
}

static int inspect_database(const char *dir, bool json)
{
    struct kv *kv = NULL;
    struct fs *fs = NULL;
    struct fs_view *view = NULL;
    unsigned findings = 0;
    int status = open_database(dir, &kv);
    if (status == 0)
        status = fs_open(kv, &fs);
    if (status == 0)
        status = fs_view_begin(fs, &view);
    if (status == 0 && !json)
        (void)printf("database %s\n", dir);
    if (status == 0)
        status = inspect_check(view, json, &findings);
    fs_view_end(view);
    if (fs)
        fs_close(fs);
    else if (kv)
        kv->ops->destroy(kv);
    if (status != 0)
        return complain_text(EXIT_ERROR,
                             "%s: cannot be read: %s\n"
                             "  if you remove the database, the metaserver rebuilds it from the "
                             "checkpoint and the log (docs/reference/by-hand.md)",
                             dir, err_text(status));
    return findings ? EXIT_ERROR : EXIT_GOOD;
}

int command_db(const struct arguments *a)
{
    const char *dir = inspect_dir(a->words[0], "data.mdb", "database");
    int lock_fd = lock_out_metaserver(dir);
    int code = inspect_database(dir, a->is_json);
    (void)close(lock_fd);
    return code;
}
