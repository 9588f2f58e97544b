/* Chunkservers and their targets as tables and JSON. */
#ifndef CAIRN_ADMIN_REPORT_SERVER_TEXT_H
#define CAIRN_ADMIN_REPORT_SERVER_TEXT_H

#include <jansson.h>

#include "admin/requests/targets.h"

/* One row for each server: all its targets. */
void servers_print(const struct msg_status_r *s);
json_t *servers_json(const struct msg_status_r *s);
/* One row for each target, with more about it. */
void targets_print(const struct msg_status_r *s);
json_t *targets_json(const struct msg_status_r *s);

/* The target's directory without a last "/cairn": where its disk is mounted. Points into `t`. */
struct slice disk_place(const struct rec_target_status *t);

enum { GONE_TEXT_MAX = TARGETS_TEXT_MAX + 128 };
/* "c1 is removed", with `verb` as the last word. If `successors` replacement disks of the same
 * names stay in use, the text gives both counts instead. */
const char *gone_text(const struct target_set *set, unsigned successors, const char *verb,
                      char ret_text[GONE_TEXT_MAX]);

#endif
