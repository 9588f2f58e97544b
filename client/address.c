/* Parses the text that identifies a cluster, and finds the key for it. The text is a list of
 * addresses, or a directory that has the files `metaservers` and `key`. For a list of addresses,
 * the key comes from the variable CAIRN_KEY, else from the file that CAIRN_KEY_FILE names, else
 * from the default key file. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/api/client.h"
#include "common/base/dir.h"
#include "common/net/address_list.h"

#include "common/base/banned.h"

static int read_dir(const char *dir, char ret_path[CLIENT_PATH_MAX], struct address_list *ret_list,
                    struct err_text *why)
{
    struct err_text problem = {""};
    if (snprintf(ret_path, CLIENT_PATH_MAX, "%s/metaservers", dir) >= CLIENT_PATH_MAX)
        return err_set(ERR_CONFIG, why, "path too long: %.60s...", dir);
    int status = address_list_read(ret_path, ret_list, &problem);
    if (status == 0)
        return 0;
    if (status == -ERR_ACCESS)
        return err_set(ERR_ACCESS, why, "%.200s; run the command with sudo", problem.text);
    return err_set(ERR_CONFIG, why, "%s%s", problem.text,
                   status == -ERR_IO ? "; is it the directory of `cairn dev up`?" : "");
}

static int read_key(const char *dir, struct client_cluster *cluster, struct err_text *why)
{
    char path[CLIENT_PATH_MAX] = KEY_FILE_DEFAULT;
    const char *named = getenv("CAIRN_KEY_FILE"), *line = getenv("CAIRN_KEY");
    struct err_text problem = {""};
    if (!dir && line && *line) { /* as `cairn client add --print-key` prints it */
        const char *slash = strrchr(line, '/');
        if (key_parse(slash ? slash + 1 : line, &cluster->key, &problem) != 0)
            return err_set(ERR_CONFIG, why, "the value of CAIRN_KEY %s", problem.text);
        return 0;
    }
    if (dir)
        (void)snprintf(path, sizeof path, "%s/key", dir);
    else if (named && *named)
        (void)snprintf(path, sizeof path, "%s", named);
    (void)snprintf(cluster->key_file, sizeof cluster->key_file, "%s", path);
    int status = key_read(path, &cluster->key, &problem);
    if (status == 0)
        return 0;
    return err_set(status == -ERR_ACCESS ? ERR_ACCESS : ERR_CONFIG, why, "%s", problem.text);
}

int client_cluster_length(const char *source)
{
    size_t size = strlen(source);
    return (int)(size > 2 && strcmp(source + size - 2, ":/") == 0 ? size - 2 : size);
}

int client_cluster_parse(const char *text, struct client_cluster *ret_cluster, struct err_text *why)
{
    struct client_cluster cluster = {0};
    struct address_list list = {0};
    int status;
    if (text == NULL || *text == 0)
        return err_set(ERR_CONFIG, why, "no cluster was specified");
    bool is_dir = dir_is_meant(text);
    if (is_dir)
        status = read_dir(text, cluster.list_file, &list, why);
    else
        status = address_list_parse(text, &list, why);
    if (status != 0)
        return status;
    if (list.count == 0)
        return err_set(ERR_CONFIG, why, "no address in \"%.100s\"", text);
    static_assert(sizeof cluster.address == sizeof list.address, "both have the same limits");
    memcpy(cluster.address, list.address, sizeof list.address);
    cluster.count = list.count;
    status = read_key(is_dir ? text : NULL, &cluster, why);
    if (status != 0)
        return status;
    *ret_cluster = cluster;
    return 0;
}
