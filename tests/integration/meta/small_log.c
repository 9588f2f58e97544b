/* Makes the directory of a metaserver that holds nothing yet, with segments of the log so small
 * that few entries fill one, and hardly any ballast: small-log DIRECTORY NODE SEGMENT-BYTES PEERS,
 * and the key in the file that CAIRN_KEY_FILE names. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/net/key.h"
#include "metaserver/store/log_store.h"
#include "tests/lib/founded.h"

int main(int argc, char **argv)
{
    struct log_store_options options = {.ballast_size_bytes = LOG_BLOCK_SIZE, .create = true};
    struct log_store *store;
    struct err_text why = {""};
    struct key key;
    char dir[4096];
    if (argc != 5 || key_read(getenv("CAIRN_KEY_FILE"), &key, &why) != 0)
        return 2;
    options.segment_size_bytes = strtoull(argv[3], NULL, 10);
    (void)snprintf(dir, sizeof dir, "%s/log", argv[1]);
    if (mkdir(argv[1], 0750) != 0 ||
        log_store_open(dir, &key.cluster, (uint32_t)strtoul(argv[2], NULL, 10), &options, &store,
                       NULL, &why) != 0) {
        (void)fprintf(stderr, "small-log: %s: %s\n", argv[1], why.text);
        return 1;
    }
    log_store_close(store);
    founded_store(argv[1], &key.cluster, (uint32_t)strtoul(argv[2], NULL, 10), argv[4]);
    return 0;
}
