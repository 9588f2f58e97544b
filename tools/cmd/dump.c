/* cairn meta dump: prints a snapshot of the metadata as lines of JSON. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/report/dump_json.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

struct printing {
    struct dump_counts counts;
    bool has_header;
};

static int print_piece(void *arg, const struct msg_meta_dump_r *r, struct err_text *why)
{
    struct printing *p = arg;
    struct dump_header header = {.cluster = r->cluster,
                                 .index = r->index,
                                 .term = r->term,
                                 .inode_next = r->inode_next,
                                 .copies = r->copies};
    if (!p->has_header)
        dump_print_header(stdout, &header);
    p->has_header = true;
    dump_print_rows(stdout, r->names.raw, r->xattrs.raw, r->chunks.raw, r->links.raw, r->inodes.raw,
                    &p->counts);
    if (r->end)
        dump_print_end(stdout, &p->counts);
    return ferror(stdout) ? err_set(ERR_IO, why, "cannot write: %s", strerror(errno)) : 0;
}

static int run_meta_dump(const struct arguments *a)
{
    struct printing p = {.has_header = false};
    struct err_text why = {""};
    int status = admin_dump(command_admin(a), false, print_piece, &p, &why);
    if (status == -ERR_STALE_HANDLE)
        die(EXIT_ERROR, "the dump is not complete (%s); run it again", why.text);
    if (status != 0)
        die_of(status, "the dump is not complete (%s)", why.text);
    if (fflush(stdout) != 0 || ferror(stdout))
        die(EXIT_ERROR, "the dump is not complete: cannot write: %s", strerror(errno));
    return EXIT_GOOD;
}

const struct command command_meta_dump = {
    .name = "dump",
    .run = run_meta_dump,
    .usage = "[--cluster X] > FILE",
    .summary = "print a snapshot of all metadata, one JSON object per line",
    .examples = "cairn meta dump > names.ndjson\n"
                "cairn meta dump | zstd > names.ndjson.zst\n",
    .options = {OPTION_CLUSTER},
};
