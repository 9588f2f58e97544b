/* What the files of `cairn storage` share. Functions that return an int print why they fail, and
 * return an exit code. */
#ifndef CAIRN_TOOLS_CMD_STORAGE_H
#define CAIRN_TOOLS_CMD_STORAGE_H

#include "client/api/blocking.h"
#include "common/wire/codec.h"
#include "tools/cli/command.h"

enum { COLD_AFTER_DEFAULT_S = 30 * 86400, COLD_RULE_TEXT_SIZE = 96 };

/* --cold and its options. */
struct cold_request {
    bool is_given, compresses, is_forced;
    uint8_t code;  /* a cold layout of the default class; 0 = none */
    uint8_t disks; /* 1 + enum disk_class; 0 = that of the directory */
    uint32_t after_s;
};

struct storage_change {
    struct layout_request request;
    struct cold_request cold;
    bool is_recursive, is_waiting;
    uint64_t rate;
};

/* ---- storage.c ---- */

/* True if the path is in a mount whose key the caller cannot read. */
bool storage_lacks_key(const char *path);
/* Asks the mount. 0: the path is in no mount of Cairn, or cannot be read. */
uint8_t storage_layout_in_mount(const char *path);
/* The cold rule that applies to an inode. All zero if there is none, or the leader does not say. */
struct msg_cold_rule_r storage_fetch_rule(struct blocking_client *b, uint64_t inode);
/* Fills in the fields of `start` that all jobs of the command have, and sends it. */
int storage_start_job(struct blocking_client *b, const struct storage_change *c, const char *path,
                      const struct wire_attr *attr, struct msg_job_start *start, uint32_t *ret_job);
/* With --wait to its end; else for a moment. */
int storage_await_job(struct blocking_client *b, const struct storage_change *c, const char *path,
                      uint32_t job, enum job_goal goal);

/* ---- storage_cold.c ---- */

int cold_request_parse(const struct arguments *a, struct cold_request *ret_request);
/* Says what the code gives, sets the rule, and starts its job. */
int cold_set(struct blocking_client *b, const struct storage_change *c, const char *path,
             const struct wire_attr *attr);
/* "4+2 on hdd after 30d, compressed", or "none". */
const char *cold_rule_text(const struct msg_cold_rule_r *rule, char ret_text[COLD_RULE_TEXT_SIZE]);

#endif
