/* What the scenes of sim-mirror are made of. Each function fails the seed if a promise is broken.
 */
#ifndef CAIRN_TESTS_SIM_MIRROR_STEPS_H
#define CAIRN_TESTS_SIM_MIRROR_STEPS_H

#include "tests/sim/mirror/sites.h"

#define MIB ((uint64_t)1 << 20)
#define EXPECT(condition) \
    ((condition) ? (void)0 : world_fail("line %d: not %s: %s", __LINE__, #condition, said))
enum { DIGEST_SIZE = 17 };

/* Over all seeds. */
extern struct counts {
    uint64_t storm_us, rounds, broken_rounds, compared, switchovers, failovers, killed_commands;
    uint64_t repairs, settings_compared, late_returns;
} * counts;

extern struct now {
    uint64_t seed;
    struct cluster *primary, *standby;
    bool keeps_holes, is_whole; /* `is_whole`: it mirrors /, and else /in */
    bool minds_outside;         /* read_settings also has those that are not mirrored */
    bool churns;
    unsigned changers; /* threads that change the primary */
} now;

struct scene {
    const char *name;
    void (*play)(void);
};
/* Each ends with a row of zeros. */
extern const struct scene scenes_of_files[], scenes_of_failovers[], scenes_of_trees[];

/* Starts both sites, and lets the second follow. */
void found(unsigned primary_nodes, unsigned standby_nodes, uint64_t standby_bytes);
void follow(const char *options);
/* These run the driver (driver.h). compare_bases returns DRIVER_GOOD if all trees were compared. */
int drive(struct cluster *site, const char *command, uint64_t a, uint64_t b);
int compare_bases(void);
void digest(struct cluster *site, const char *path, char ret[DIGEST_SIZE]);
void read_settings(struct cluster *site, char ret[TEXT_MAX]);
void expect_settings(struct cluster *site, const char *wanted);
/* `command`: restrict or chmod. */
void set_at_primary(const char *command, const char *path, unsigned mode);
bool user_reaches(struct cluster *site, const char *path);

/* True if the site's status calls the standby's copy complete. */
bool says_complete(struct cluster *site);
/* Spoils all replicas of one file at the standby. Its status must say so, and a round repair it. */
void damage_standby(void);
bool has_role(struct cluster *site, const char *role);
/* The path of /in in the standby's newest snapshot. */
void find_newest(char ret_path[TEXT_MAX]);
void expect_equal_and_sound(void);
/* Kills a round that a new file in this directory keeps busy. */
void cut_round(const char *dir);
/* Runs a round in which only the tree of this directory fails, because the standby is full. */
void fail_round(const char *dir);

/* A user and an operator change the primary at random. */
void changes_begin(void);
void changes_end(void);

/* Each ends with exchange_roles, after which the former primary follows. */
void switch_over(void);
void fail_over(void);
void exchange_roles(void);
/* A failover while the primary is off. It returns at a random time, and must confirm no write. */
void fail_over_in_outage(void);

#endif
