/* cairn-inspect: what the files of a metaserver hold, and whether it is sound. Reads only. */
#include "tools/offline/inspect.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "config.h"
#include "common/base/memory.h"
#include "admin/text/json.h"
#include "admin/text/text.h"

#define OPTION_LINES                                                                 \
    {                                                                                \
        "output", 'o', OPTION_VALUE, "table|json", "json: print one object per line" \
    }

static const struct command log_row = {
    .name = "log",
    .run = command_log,
    .usage = "DIR [--batches] [--entries] [-o json]",
    .summary = "verify a metadata log; its metaserver may be running",
    .examples = "cairn-inspect log ~/cairn-dev/m1/data\n"
                "cairn-inspect log --entries ~/cairn-dev/m1/data/log\n",
    .words_min = 1,
    .words_max = 1,
    .options = {{"batches", 'b', OPTION_SWITCH, NULL, "print a line for each batch"},
                {"entries", 'e', OPTION_SWITCH, NULL, "print a line for each entry"},
                OPTION_LINES},
};

static const struct command checkpoint_row = {
    .name = "checkpoint",
    .run = command_checkpoint,
    .usage = "FILE-or-DIR [--check] [-o json]",
    .summary = "verify checkpoints and count their rows; the metaserver may be running",
    .examples = "cairn-inspect checkpoint ~/cairn-dev/m1/data\n"
                "cairn-inspect checkpoint --check checkpoint-4711-3.ckpt\n",
    .words_min = 1,
    .words_max = 1,
    .options = {{"check", 'c', OPTION_SWITCH, NULL,
                 "also load the state into memory and check its consistency"},
                OPTION_LINES},
};

static const struct command db_row = {
    .name = "db",
    .run = command_db,
    .usage = "DIR [-o json]",
    .summary = "check the consistency of a database; its metaserver must be stopped",
    .examples = "cairn-inspect db ~/cairn-dev/m1/data\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_LINES},
};

static const struct command dump_row = {
    .name = "dump",
    .run = command_dump,
    .usage = "CHECKPOINT > FILE",
    .summary = "print the metadata in a checkpoint, like cairn meta dump",
    .examples = "cairn-inspect dump checkpoint-4711-3.ckpt > names.ndjson\n",
    .words_min = 1,
    .words_max = 1,
};

static const struct command *const commands[] = {&log_row, &checkpoint_row, &db_row, &dump_row,
                                                 NULL};

const char *inspect_dir(const char *dir, const char *mark, const char *inner)
{
    struct stat st;
    if (stat(fmt("%s/%s", dir, mark), &st) == 0)
        return dir;
    if (stat(fmt("%s/%s/%s", dir, inner, mark), &st) == 0)
        return fmt("%s/%s", dir, inner);
    die(EXIT_USAGE,
        "%s contains neither %s nor %s/%s\n"
        "  try: the data directory of a metaserver, such as ~/cairn-dev/m1/data",
        dir, mark, inner, mark);
}

int inspect_owner(int dir_fd)
{
    struct stat st;
    char line[256], wanted[64];
    int owner = 0;
    FILE *locks = fopen("/proc/locks", "re");
    if (!locks || fstat(dir_fd, &st) != 0)
        owner = 0;
    else {
        (void)snprintf(wanted, sizeof wanted, " %02x:%02x:%llu ", major(st.st_dev),
                       minor(st.st_dev), (unsigned long long)st.st_ino);
        while (owner == 0 && fgets(line, sizeof line, locks)) {
            char kind[16];
            int pid;
            // NOLINTNEXTLINE(*-to-number-*) the kernel's own numbers
            if (strstr(line, wanted) && sscanf(line, "%*s %15s %*s %*s %d", kind, &pid) == 2 &&
                strcmp(kind, "FLOCK") == 0)
                owner = pid;
        }
    }
    if (locks)
        (void)fclose(locks);
    return owner;
}

/* ---- the check of a state ---- */

static void print_finding(void *arg, const char *text)
{
    const bool *json = arg;
    if (*json)
        json_print_line(json_pack("{s:s s:o}", "kind", "finding", "text", json_of_text(text)));
    else
        (void)printf("finding  %s\n", text);
}

static void print_counts(const struct fs_check_counts *c, bool json)
{
    if (json) {
        json_t *line = json_pack("{s:s}", "kind", "check");
#define COUNT(field) json_object_set_new(line, #field, json_of_number(c->field))
        COUNT(index), COUNT(term), COUNT(directories), COUNT(files), COUNT(links), COUNT(others);
        COUNT(names), COUNT(chunks), COUNT(file_bytes), COUNT(garbage), COUNT(orphans);
        COUNT(sessions), COUNT(targets), COUNT(shards), COUNT(trash_names), COUNT(findings);
#undef COUNT
        json_print_line(line);
        return;
    }
    (void)printf("state    index %llu   term %llu\n", (unsigned long long)c->index,
                 (unsigned long long)c->term);
    (void)printf("tree     %s %s   %s %s   %s %s   %s %s   %llu %s\n", fmt_count(c->directories),
                 text_plural(c->directories, "directory", "directories"), fmt_count(c->files),
                 text_plural(c->files, "file", "files"), fmt_count(c->links),
                 text_plural(c->links, "link", "links"), fmt_count(c->others),
                 text_plural(c->others, "other", "others"), (unsigned long long)c->names,
                 text_plural(c->names, "name", "names"));
    (void)printf("data     %s in files   %s %s   %llu deleted   %llu %s\n",
                 fmt_bytes(c->file_bytes), fmt_count(c->chunks),
                 text_plural(c->chunks, "chunk", "chunks"), (unsigned long long)c->garbage,
                 (unsigned long long)c->orphans, text_plural(c->orphans, "orphan", "orphans"));
    (void)printf("cluster  %llu %s   %llu %s   %llu %s\n", (unsigned long long)c->sessions,
                 text_plural(c->sessions, "session", "sessions"), (unsigned long long)c->targets,
                 text_plural(c->targets, "target", "targets"), (unsigned long long)c->shards,
                 text_plural(c->shards, "shard", "shards"));
    (void)printf("verdict  %s", c->findings ? "FAULTY" : "clean");
    if (c->findings)
        (void)printf(": %u %s%s", c->findings, text_plural(c->findings, "finding", "findings"),
                     c->is_broken_off ? ", then stopped" : "");
    (void)putchar('\n');
}

int inspect_check(struct fs_view *view, bool json, unsigned *ret_findings)
{
    struct fs_check_options options = {.inodes_at_once = fs_check_inodes_for(memory_limit_bytes()),
                                       .finding = print_finding,
                                       .arg = &json};
    struct fs_check_counts counts;
    int status = fs_check_view(view, &options, &counts);
    if (status == 0) {
        print_counts(&counts, json);
        *ret_findings = counts.findings;
    }
    return status;
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        (void)printf("cairn-inspect %s\n", PACKAGE_VERSION);
        return EXIT_GOOD;
    }
    int code = command_run(commands, "cairn-inspect", argc, argv);
    return code > EXIT_USAGE ? EXIT_USAGE : code;
}
