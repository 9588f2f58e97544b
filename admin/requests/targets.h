/* Finds targets in the leader's status by name, and sums them up by server. A server with several
 * disks has a target for each: c3.1, c3.2. Pure; lists point into the status they were made of. */
#ifndef CAIRN_ADMIN_REQUESTS_TARGETS_H
#define CAIRN_ADMIN_REQUESTS_TARGETS_H

#include "common/base/err.h"
#include "common/wire/codec.h"

enum {
    TARGETS_CHOSEN_MAX = 64, /* the metaservers' limit for one job */
    TARGET_NAME_MAX = 80,    /* the metaservers' limit, with the NUL */
    TARGETS_TEXT_MAX = 256,
    METAS_CHOSEN_MAX = 16,
};

/* ---- chosen by names ---- */
struct target_set {
    unsigned count;
    struct rec_target_ref refs[TARGETS_CHOSEN_MAX]; /* ascending */
    char text[TARGETS_TEXT_MAX];                    /* the names as they were given: "c3 c4" */
    bool is_whole; /* whole chunkservers: none of their targets is missing */
    unsigned
        meta_count; /* only machines_choose sets these: metaservers of metadata-only machines */
    uint32_t metas[METAS_CHOSEN_MAX];
};

/* Turns names into a set of targets. A name means the target of that name and, unless `exact`, all
 * disks of that server: NAME.2 but not NAME.old. A removed target stays listed while it has slots;
 * it is chosen only if no other has the name. -ERR_NO_ENTRY names the nearest, -ERR_LIMIT when
 * there are more than TARGETS_CHOSEN_MAX. */
int targets_choose(const struct msg_status_r *s, const char *const *names, unsigned name_count,
                   bool exact, struct target_set *ret_set, struct err_text *why);
/* The same for servers. A name may also mean a metadata-only machine, or its metaserver: n3, m3. */
int machines_choose(const struct msg_status_r *s, const char *const *names, unsigned name_count,
                    struct target_set *ret_set, struct err_text *why);
bool target_set_has_meta(const struct target_set *set, uint32_t node);
/* True if the metaserver says so, and no target has its address. */
bool is_metadata_only(const struct msg_status_r *s, const struct rec_meta_status *m);
/* "n3", the name of the metaserver's machine; "" if it is not known, or is no machine. */
const char *meta_machine_name(const struct msg_status_r *s, const struct rec_meta_status *m,
                              char ret_name[TARGET_NAME_MAX]);
/* Names as an operator gave them; borrowed. */
struct target_words {
    const char *const *items;
    unsigned count;
    bool is_exact;
};
/* Counts the targets of these names that hold copies `now`, or may get some. The names are matched
 * anew, because disks come and go during a drain. `set` was chosen from the status `before`.
 * *ret_is_whole: the names still mean whole chunkservers. */
unsigned targets_in_use(const struct msg_status_r *before, const struct target_set *set,
                        const struct target_words *words, const struct msg_status_r *now,
                        bool *ret_is_whole);
/* An address without its port. Empty for 127.0.0.1, which is no machine: the servers of cairn dev
 * are stopped one by one. */
struct slice machine_of(struct slice address);
/* True if both addresses are of one machine. */
bool is_one_machine(struct slice a, struct slice b);
/* The metaserver that is up and votes on the machine with this address; 0 = none. */
uint32_t metaserver_at(const struct msg_status_r *s, struct slice address);
/* The same, if the majority needs it. Another metaserver does not count if it is down, or if its
 * machine may be switched off at any moment: it is in maintenance, or has no disk in use and is
 * not metadata-only. */
uint32_t metaserver_needed_at(const struct msg_status_r *s, struct slice address);
/* A replaced disk leaves a target with the same name as its successor. Of such namesakes, this
 * drops from the set those that are up. For commands on disks that will not return. Returns how
 * many it dropped. */
unsigned targets_drop_successors(const struct msg_status_r *s, struct target_set *set);
/* The opposite: drops the namesakes that are not up. */
unsigned targets_drop_predecessors(const struct msg_status_r *s, struct target_set *set);
/* True if all disks that the set has of some server are draining. */
bool targets_have_drained_server(const struct msg_status_r *s, const struct target_set *set);
bool target_set_has(const struct target_set *set, uint32_t target);
/* The set as a list for a message; it points into the set. */
struct wire_list target_refs(const struct target_set *set);

/* Compare the set with a job's targets, which are ascending. True if both are equal; true if they
 * intersect. */
bool target_set_is(const struct target_set *set, struct slice targets);
bool target_set_meets(const struct target_set *set, struct slice targets);
/* True if a job with `targets` drains the servers of the set, which may have gained disks since.
 * The job has a target of each chosen server, and none outside the set. */
bool target_set_began_as(const struct msg_status_r *s, const struct target_set *set,
                         struct slice targets);

bool target_find(const struct msg_status_r *s, uint32_t target, struct rec_target_status *ret);
/* "c3"; "(removed disk 7)" for one that is not in the list. */
const char *target_name(const struct msg_status_r *s, uint32_t target,
                        char ret_name[TARGET_NAME_MAX]);
bool is_same_server(const struct rec_target_status *a, const struct rec_target_status *b);
/* "c3" of c3.2, when the server has several disks. */
const char *server_name(const struct msg_status_r *s, const struct rec_target_status *t,
                        char ret_name[TARGET_NAME_MAX]);
/* The names of a job's targets: "c3 c4.1". A server's name stands for all its targets. */
const char *targets_text(const struct msg_status_r *s, struct slice targets,
                         char ret_text[TARGETS_TEXT_MAX]);

/* ---- servers ---- */
struct server_row {
    char name[TARGET_NAME_MAX];   /* c3; of a server with one target the target's */
    char zone[TARGET_NAME_MAX];   /* "-" when the host text has none */
    struct rec_target_status sum; /* of its targets: numbers added, texts of the first, heard_ms of
                                     the one silent longest */
    unsigned targets, targets_up, targets_out;
    const char *condition; /* see target_condition; "mixed" when they differ */
};

/* "active", "draining", "drained", "maintenance", "down", "out", "failed". */
const char *target_condition(const struct rec_target_status *t);
/* The rows of all servers in the order of the list, on the heap; the caller frees them. */
struct server_row *servers_of(const struct msg_status_r *s, unsigned *ret_count);
/* Some target of t's server is up. */
bool server_is_up(const struct msg_status_r *s, const struct rec_target_status *t);
/* A row of this target alone. */
struct server_row server_of_target(const struct rec_target_status *t);
const char *target_admin_name(uint8_t admin);

#endif
