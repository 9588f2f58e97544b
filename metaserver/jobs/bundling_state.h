/* The state of one bundle under way. Only bundling.c uses it, and explains the steps. */
#ifndef CAIRN_METASERVER_JOBS_BUNDLING_STATE_H
#define CAIRN_METASERVER_JOBS_BUNDLING_STATE_H

#include "common/base/list.h"
#include "metaserver/fs/bundles/bundles.h"

enum step {
    STEP_GATHERING,
    STEP_SEALING,
    STEP_BEGINNING,
    STEP_READY,
    STEP_WRITING,
    STEP_WRITTEN,
    STEP_ENCODING,
    STEP_COMMITTING,
};

struct member {
    struct bundling *of;
    struct rec_member rec;
    enum { MEMBER_LOOSE, MEMBER_SEALING, MEMBER_SEALED, MEMBER_OUT } state;
    bool is_pinned;
};

struct bundling {
    struct list node;
    struct bundlings *set; /* NULL: it is dropped, and its last callback frees it */
    struct bundle_form form;
    uint16_t export_id;
    enum step step;
    uint8_t reason; /* enum job_reason: why it is blocked; 0 = none */
    unsigned pending, tries;
    uint64_t term, since_ms, due_ms;
    unsigned count;
    uint32_t blocks;
    struct member members[BUNDLE_MEMBERS_MAX];
    /* Of the present try. */
    uint64_t number;
    struct bytes plan; /* the task borrows it */
    unsigned tasks_left;
    uint64_t epoch, part_bytes;
    struct cold cold;
};

#endif
