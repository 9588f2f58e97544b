/* The gateways, as they have reported themselves (docs/internals/gateways.md). Any thread. */
#ifndef CAIRN_ADMIN_REPORT_GATEWAYS_H
#define CAIRN_ADMIN_REPORT_GATEWAYS_H

#include "admin/report/health.h"

/* cairn-gateway reports every 20 s, so two reports may fail. */
enum { GATEWAY_SILENT_MS = 65000 };

struct gateway {
    char name[TABLE_CELL_MAX], address[TABLE_CELL_MAX]; /* safe to print */
    enum gateway_state state;
    uint64_t age_ms; /* of its report */
    uint32_t scope;  /* as in its note */
    bool is_silent;  /* the report is old, or another gateway has taken the address since */
};
struct gateways {
    struct gateway items[GATEWAYS_MAX];
    unsigned count;
};

void gateways_of(const struct msg_status_r *s, struct gateways *ret_all);
/* "serving", "standby" and so on. */
const char *gateway_state_name(enum gateway_state state);
/* The same, or "silent". */
const char *gateway_condition(const struct gateway *one);
/* The part of health_judge about gateways: at most one line for each floating address. */
void health_judge_gateways(const struct msg_status_r *s, struct health_report *report);

#endif
