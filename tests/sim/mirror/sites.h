/* The two sites of sim-mirror, their faults, and the commands that run there. Each function fails
 * the seed if the programs crash. The rules of tests/world/world.h apply. */
#ifndef CAIRN_TESTS_SIM_MIRROR_SITES_H
#define CAIRN_TESTS_SIM_MIRROR_SITES_H

#include "tests/sim/mirror/driver.h"
#include "tests/sim/mirror/forger.h"
#include "tests/world/process.h"
#include "tools/cli/command.h" /* the exit statuses */

enum { NODES_MAX = 3, TEXT_MAX = 2048 };

struct server {
    struct host *host;
    struct disk *disk; /* of its chunkserver */
    struct unit {
        struct server *node;
        bool is_metaserver, is_wanted;
        struct process *process;
        unsigned pauses;
        struct world_timer restart;
    } services[2];
    unsigned outages, error_percent;
    uint64_t slow_us;
};

struct cluster {
    char name[2], cluster[16]; /* "a"; its directory on each host, "/etc/site-a" */
    struct server nodes[NODES_MAX];
    unsigned node_count;
    struct server admin; /* runs the commands and the rounds */
    struct host *user;   /* runs the driver; no fault stops it */
    struct process *service;
    bool forges;
    enum endless endless;
};
extern struct cluster sites[2];

/* Starts a cluster of so many servers, with the directories /in and /out at site 0. */
void site_found(struct cluster *site, unsigned node_count, uint64_t disk_bytes);
/* Cuts or repairs all paths between the sites. */
void link_set(bool is_cut);

/* Starts and ends the lottery of faults, at both sites and on the link. */
void faults_begin(void);
void faults_end(void);
/* Cuts the power of this server, copies its disks to its /tmp or back from there, and boots it. */
void node_save(struct server *node);
void node_revert(struct server *node);
/* Spoils a byte in each chunk file of this server that has about so many bytes. */
void node_rot(struct server *node, int64_t bytes);
/* The same, but wipes the start of each, so that no patch can repair it. */
void node_ruin(struct server *node, int64_t bytes);
/* For all hosts of the site, but the user's. */
void site_set_power(struct cluster *site, bool is_on);
/* Starts and stops `cairn mirror run`. */
void service_start(struct cluster *site);
void service_stop(struct cluster *site);
/* Makes a cluster directory on the admin's host with the key in this output of --print-key. */
#define STOLEN_DIR "/etc/stolen"
void site_steal_key(struct cluster *site, const char *text);

/* The output of the last command; valid until the thread next waits. */
extern char said[TEXT_MAX];
/* Runs a program, and kills it after `limit_us`. The words are split at spaces. Returns its status.
 */
__attribute__((format(printf, 3, 4))) int run_on(struct host *h, uint64_t limit_us,
                                                 const char *format, ...);
/* The same for `cairn` at the site, on its admin's host if that is on. */
__attribute__((format(printf, 3, 4))) int cairn_at(struct cluster *site, uint64_t limit_us,
                                                   const char *format, ...);
/* Repeats that until its status is 0. */
__attribute__((format(printf, 2, 3))) void insist_at(struct cluster *site, const char *format, ...);

#endif
