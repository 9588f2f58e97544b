/* Three metaservers in the world, each on a host of its own, and blocking calls to them. */
#ifndef CAIRN_TESTS_UNIT_METASERVER_DAEMON_FIXTURE_H
#define CAIRN_TESTS_UNIT_METASERVER_DAEMON_FIXTURE_H

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/bytes.h"
#include "common/net/rpc_leader.h"
#include "common/wire/codec.h"
#include "tests/lib/tap.h"
#include "tests/world/process.h"

enum { METAS = 3, CALL_MS = 10000 };
#define DAEMON_DATA "/var/tmp/data"  /* on its host */
#define ALONE_DATA  "/var/tmp/alone" /* on the test's host */

int daemons_setup(void);
int daemons_teardown(void);
/* Its data is in DAEMON_DATA. The test must undo what it changes in the host. */
struct host *daemons_host(unsigned which);
/* The option `reserve` of those that start from now on; 0 = the default. */
void daemons_set_reserve(uint64_t bytes);
/* Number of the leader, 0 .. METAS - 1, as `status` says; waits for one. */
unsigned daemons_leader(void);
void daemons_wait_all_up(void);
void daemons_reconnect(void); /* closes our connections; the next call makes a new one */
/* How often one of our connections has lost the leader, or was told that it is none. */
extern unsigned daemons_leaders_lost;
void daemons_kill(unsigned which, int signal_number); /* and waits for its end */
void daemons_start(unsigned which);
void daemons_signal(unsigned which, int signal_number);
/* Its status (process.h) once it has ended by itself, or PROCESS_RUNS. */
int daemons_end(unsigned which, unsigned within_ms);
/* Whether its last process has logged the text. If so, the teardown excuses its log. */
bool daemons_has_said(unsigned which, const char *text);
/* kill -9 of the leader, and start it again. Returns when another one answers. */
void daemons_change_leader(void);
/* A metaserver without others, started twice on the same directory: it answers each time. */
bool daemons_alone_answers(void);

/* One without others, on a directory of its own: until alone_end all calls below go to it, unless
 * alone_use says that they go to the three. The end is
 * as of daemons_end, after the signal if it is not 0; one that does not end is killed. */
void alone_start(void);
void alone_use(bool is_used);
void alone_signal(int signal_number);
int alone_end(int signal_number, unsigned within_ms);
int alone_recover(unsigned within_ms); /* --force-new-cluster, while it is stopped; as alone_end */
unsigned alone_count_said(const char *text); /* in the log of its last process */
const struct uuid *daemons_cluster(void);
const struct uuid *daemons_client(void); /* who asks */

struct answer {
    int status;
    uint16_t code;
    struct bytes body; /* of the last call; belongs to the fixture */
    char detail[240];  /* for a person, when status != 0 */
    bool is_leased, is_done;
    uint8_t deleg_mode; /* the delegation that came with it; 0 = none */
};
/* Sends `body` (released) to the leader and waits: as a client, or as a tool what only tools may
 * ask; as the same client on another connection; as another client; as a chunkserver. */
struct answer *ask(uint16_t code, struct bytes *take_body);
struct answer *ask_elsewhere(uint16_t code, struct bytes *take_body);
struct answer *ask_as_stranger(uint16_t code, struct bytes *take_body);
struct answer *ask_as_chunkserver(uint16_t code, struct bytes *take_body);
/* Without waiting; `answer` must live until is_done. */
void ask_async(uint16_t code, struct bytes *take_body, struct answer *answer);
/* The same on another connection of the client. */
void ask_async_elsewhere(uint16_t code, struct bytes *take_body, struct answer *answer);
void wait_answer(struct answer *answer);
void pause_ms(unsigned ms);
/* Is called with each answer, on the loop; or NULL. It may ask a client's request without waiting.
 */
extern void (*daemons_on_answer)(struct answer *answer);

#define ENCODE(name, out, ...)                \
    do {                                      \
        struct msg_##name m_ = {__VA_ARGS__}; \
        encode_##name((out), &m_);            \
    } while (0)
#define DECODE(name, answer, ret) decode_##name(bytes_slice(&(answer)->body), (ret))

/* A client's session with its own numbering. */
struct client_session {
    uint64_t id, sequence;
    uint8_t keeps;  /* said by session_begin */
    bool is_copier; /* like `cairn cp`, it names no mount point */
    uint64_t term_seen, index_seen,
        clean_index; /* told by the last session_alive, and sent with the next */
};
void session_begin(struct client_session *s);
struct wire_caller caller_of(struct client_session *s, bool is_change);
/* 0 or a negated err; *ret_inode of the file. */
int file_create(struct client_session *s, const char *name, uint64_t *ret_inode);
struct wire_attr file_attr(struct client_session *s, uint64_t inode);
int file_unlink(struct client_session *s, const char *name);
int file_stat(uint64_t inode);
int file_release(struct client_session *s, uint64_t inode);
/* The whole set of open inodes; count 0 = none. *ret_wanted: the leader asks for it. */
int session_alive(struct client_session *s, bool is_set, const struct rec_inode_ref *set,
                  unsigned count, bool *ret_wanted);

/* True when file_stat says so within the time. */
bool file_becomes(uint64_t inode, bool is_there, unsigned within_ms);
int daemons_set_policy(const char *name, const char *value); /* the fixture turns the trash off */
int status_get(struct msg_status_r *ret);

/* Two tests in test_daemon_targets.c with another one between them that takes half a minute. */
void stall_begins(void);
void stall_is_no_silence(void);

/* Before and after each of daemon_private_tests. */
void daemon_private_begin(void);
void daemon_private_end(void);

/* In place of daemons_setup, for daemon_checkpoint_tests and daemon_walk_tests. */
int daemon_checkpoint_setup(void);

extern CU_TestInfo daemon_job_tests[], daemon_client_tests[], daemon_lock_tests[],
    daemon_move_tests[], daemon_tail_tests[], daemon_target_tests[], daemon_expiry_tests[],
    daemon_space_tests[], daemon_fault_tests[], daemon_state_tests[], daemon_damage_tests[],
    daemon_trash_tests[], daemon_quota_tests[], daemon_private_tests[], daemon_dir_deleg_tests[],
    daemon_checkpoint_tests[], daemon_walk_tests[];

#endif
