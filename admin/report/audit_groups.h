/* Condenses the audit log for people: the many events of a command such as rm -r become one line.
 * One thread. */
#ifndef CAIRN_ADMIN_REPORT_AUDIT_GROUPS_H
#define CAIRN_ADMIN_REPORT_AUDIT_GROUPS_H

#include "admin/report/audit_log.h"
#include "common/base/list.h"

enum { AUDIT_LISTED_MAX = 10 }; /* a group of more events is summarized */

struct audit_summary {
    uint64_t count;
    int64_t last_ns;      /* the time of the last event */
    char *top, *new_top;  /* all paths, and all new paths, are at or below these. NULL: none */
    bool has_top_event;   /* one of the events has the path `top` itself */
    bool has_other_event; /* and one has a path below it */
};

/* Gets one line. Without `summary`, the line is `entry` alone. Else `entry` is the first event of
 * a group. Both are borrowed. */
typedef void audit_line_fn(void *arg, const struct audit_entry *entry,
                           const struct audit_summary *summary);

struct audit_groups {
    audit_line_fn *each;
    void *arg;
    struct map open;   /* key -> struct group */
    struct list lines; /* that wait, oldest first */
};

void audit_groups_init(struct audit_groups *all, audit_line_fn *each, void *arg);
/* Takes the next event. Calls `each` for the earlier lines that no later event can change. */
void audit_groups_add(struct audit_groups *all, const struct audit_entry *entry);
/* Calls `each` for the remaining lines, and releases `all`. */
void audit_groups_finish(struct audit_groups *all);

#endif
