/* cairn meta dump. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "tools/cluster/admin.h"
#include "tools/cmd/commands.h"
#include "tools/report/dump_json.h"

static int fetch_piece(struct blocking_client *b, uint64_t dump, struct slice after,
                       struct bytes *answer, struct msg_meta_dump_r *ret, struct err_text *why)
{
    struct bytes body = {0};
    encode_meta_dump(&body, &(struct msg_meta_dump){.dump = dump, .after = after});
    int status = admin_ask(b, MSG_meta_dump, &body, MSG_meta_dump_r, answer, why);
    return status ? status : decode_meta_dump_r(bytes_slice(answer), ret);
}

static int dump_all(struct blocking_client *b, struct err_text *why)
{
    struct bytes answer = {0}, last = {0};
    struct dump_counts counts = {0};
    struct msg_meta_dump_r r = {.end = 0};
    int status = 0;
    for (bool is_first = true; status == 0 && !r.end && !ferror(stdout); is_first = false) {
        status = fetch_piece(b, r.dump, bytes_slice(&last), &answer, &r, why);
        if (status != 0)
            break;
        struct dump_header header = {.cluster = r.cluster,
                                     .index = r.index,
                                     .term = r.term,
                                     .inode_next = r.inode_next,
                                     .copies = r.copies};
        if (is_first)
            dump_print_header(stdout, &header);
        dump_print_rows(stdout, r.names.raw, r.xattrs.raw, r.chunks.raw, r.links.raw, r.inodes.raw,
                        &counts);
        bytes_clear(&last);
        bytes_append(&last, r.last.data, r.last.size);
    }
    if (status == 0)
        dump_print_end(stdout, &counts);
    bytes_release(&answer);
    bytes_release(&last);
    return status;
}

static int run_meta_dump(const struct arguments *a)
{
    struct blocking_client *client;
    struct err_text why = {""};
    char cluster[CLUSTER_TEXT_MAX];
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = dump_all(client, &why);
    (void)blocking_stop(client);
    if (status != 0)
        return complain(status, "the dump is not complete (%s)", why.text);
    if (fflush(stdout) != 0 || ferror(stdout))
        return complain_text(EXIT_ERROR, "the dump is not complete: cannot write: %s",
                             strerror(errno));
    return EXIT_GOOD;
}

const struct command command_meta_dump = {
    .name = "dump",
    .run = run_meta_dump,
    .usage = "[--cluster X] > FILE",
    .summary = "print a snapshot of all metadata, one JSON object per line",
    .examples = "cairn meta dump --cluster ~/cairn-dev > names.ndjson\n"
                "cairn meta dump | zstd > names.ndjson.zst\n",
    .options = {OPTION_CLUSTER},
};
