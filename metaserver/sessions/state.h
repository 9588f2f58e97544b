/* The leader's state of one term, and what the files of this room share. No other room includes
 * this. Loop thread. */
#ifndef CAIRN_METASERVER_SESSIONS_STATE_H
#define CAIRN_METASERVER_SESSIONS_STATE_H

#include "metaserver/leases/deleg_table.h"
#include "metaserver/leases/leases.h"
#include "metaserver/sessions/pausing.h"
#include "metaserver/sessions/previous_release.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/session_figures.h"
#include "metaserver/sessions/sessions.h"

/* The longest that unattended work waits for a silent mount: a switch or a router has restarted by
 * then (F34). */
enum { PATIENCE_MAX_MS = 300000 };

struct session_state {
    uint64_t id;
    struct uuid owner;
    char key_name[FS_CLIENT_NAME_MAX + 1]; /* of the owner; "" = a server */
    uint8_t rights;
    uint64_t root, heard_ms;
    uint64_t bytes_written, moved_ms; /* as last reported; when that changed */
    uint64_t blocked_ms;              /* when the leader last could not take its commits */
    uint64_t connection;              /* of its last keep-alive; 0 = none came to this leader */
    uint64_t closed_ms;               /* when the client closed that; 0 = it has not */
    uint64_t woke_ms;                 /* when it was last heard after a silence; 0 = never */
    uint64_t patience_ms;     /* how long unattended work waits for a silent mount; 0 for a tool */
    uint64_t pause_waited_ms; /* when a pause last failed for its silence */
    bool delays_snapshot;     /* that pause was a snapshot's */
    bool is_hard;
    bool is_patient; /* a tool that waits for a silent mount as a pause does (keeps.h) */
    bool keeps;      /* it gets metadata leases and delegations */
    bool is_mount;   /* it keeps, and writes only under a delegation. `cairn cp` only keeps */
    bool reclaimed;  /* it has listed its open files to this leader */
    bool reconcile;  /* orphans that it does not have open are to be released */
    bool expiring;
    bool is_ousted;               /* obstacles.c has ended it */
    bool is_abandoned;            /* the successor of its crashed process has said so */
    bool is_credit_wanted;        /* its next keep-alive reply recalls its credit */
    uint64_t wanted_owner;        /* as recalled_owner of that reply */
    bool may_hold;                /* it may still hold delegations of the last leader */
    uint64_t lease_number;        /* the lease number of its delegations */
    struct uuid key;              /* mark of the client's newest key */
    struct rpc_request *alive;    /* its keep-alive, to be answered with the next recall; or NULL */
    struct program_info program;  /* of its last keep-alive */
    char address[SOCK_TEXT_SIZE]; /* the same */
    uint32_t files_allowed;       /* below this count, skip the check of the client's limit */
    uint64_t top_sequence; /* session_progress.c: of its changes that this leader has received */
    uint32_t top_crc;
    uint64_t index_seen;         /* the highest in its keep-alives */
    uint64_t index_logged;       /* the last index_seen that this leader has proposed */
    uint64_t checked_connection; /* of its last session_progress; 0 = none came to this leader */
    struct private_block privates;
    enum write_list write_list;
    struct session_figures figures;
};

/* Exists while this node is a ready leader. sessions_assert verifies these invariants:
 *   - `privates` has exactly the blocks of the live sessions. A session's `from` is 0 or in its
 * block.
 *   - The participants of the pause are live sessions that may write, and only while it runs.
 *   - A pause runs only for a request.
 *   - Only a mount that has not listed its open files may hold delegations of the last leader.
 *   - Those of the table of delegations (deleg_table_assert). */
/* The last search for open files of removed snapshots (freezing.c). */
struct stale_readers {
    uint64_t looked_ms, since_ms; /* since: it has found some from then on */
    uint64_t epoch;               /* these two: of the snapshots then */
    uint32_t count;
    bool is_clear;
};

struct sessions {
    struct stale_readers stale_readers;
    struct map by_id; /* -> struct session_state */
    uint64_t newest;  /* the highest id that it has had */
    struct wire_load client_load;
    struct loop_defer resume; /* see sessions_go_on */

    /* session_progress.c */
    uint64_t changed_index; /* the last change of a client, or the start of the term */
    uint64_t progress_at_ms;

    /* changes.c, leasing.c */
    struct list proposals; /* requests that wait for recalls, or for their entry */
    struct list commands;  /* the leader's commands that wait for recalls */
    struct leases *leases;

    /* delegs.c */
    struct deleg_table *deleg_table;
    struct list waiting_claims, expired;
    struct map stamping; /* stamping.c: the ended sessions whose marks_stamp is under way */
    struct map pins;     /* inode -> struct pin */
    bool awaits_sure;    /* grants wait for a Raft read */

    /* private_inodes.c */
    struct map privates; /* block of inode numbers -> session, as a pointer */
    struct map taken;    /* inode -> session, as a pointer */
    struct list private_waiters;
    uint64_t private_ends; /* counts releases of private inodes, and ends of their blocks */

    struct list lock_waits;  /* locks.c */
    struct map lock_recalls; /* locks.c: inode -> struct lock_recall */
    struct pausing pausing;
    struct map obstacles;    /* obstacles.c */
    struct map exports_over; /* export_ceiling.c: export -> bytes, as a pointer */
    struct map key_limits;   /* key_limits.c: by number_of_key */
    uint64_t snapshot_epoch; /* freezing.c; like quota_epoch */

    /* quotas.c */
    uint64_t quota_epoch;   /* of the last applied entry, also if its batch is taken back */
    struct map held_quotas; /* those whose credit is to be recalled */
    struct map held_owners; /* the same */
    bool limits_owners;     /* fs_limits_owners, as of quota_epoch or later */
    bool recalls_all_credit;

    /* auditing.c */
    bool is_capping;         /* an audit_cap is proposed */
    struct list audit_queue; /* watches whose next entry the next tick proposes */
};

/* Resumes waiting work at the end of this loop iteration. Call it after any event that may end a
 * wait. Does nothing after the term. */
void sessions_go_on(struct metaserver *m);
/* The parts of sessions_stop. m->sessions is NULL already, so the callbacks that they run find no
 * half-freed state. */
void private_stop(struct metaserver *m, struct sessions *ended);
void delegs_stop(struct metaserver *m, struct sessions *ended);
void pausing_stop(struct metaserver *m, struct sessions *ended);
void locks_stop(struct metaserver *m, struct sessions *ended);
void changes_stop(struct metaserver *m, struct sessions *ended);

/* pausing.c: the session joins the running pause, if it may write there. */
void pausing_join(struct metaserver *m, const struct session_state *s);
/* obstacles.c: the session is lost, or has lost ends. That may have been in a snapshot's way. */
void obstacles_blame(struct metaserver *m, const struct session_state *s);
/* obstacles.c: a pause has failed for this participant, or has been committed with it.
 * `scheduled_dir`: its directory if it is for a scheduled snapshot, or else 0. */
void obstacles_miss_vote(struct metaserver *m, const struct session_state *s,
                         uint64_t scheduled_dir);
void obstacles_acquit(struct metaserver *m, const struct session_state *s, uint64_t scheduled_dir);
/* obstacles.c: a pause or a job needs this session. True if that work must wait, because the mount
 * is silent or has just returned. The wait counts against the limits of its key (F34). */
bool obstacles_spare(struct metaserver *m, const struct session_state *s);

/* ---- session_progress.c ---- */

/* Logs how far the sessions have come, if that is due. */
void session_progress_tick(struct metaserver *m);
/* The client has found that it has gone back in time. Makes health warn of that. */
void session_note_reverted(struct metaserver *m, const struct session_state *s);

/* NULL: there is none, or the term has ended. */
static inline struct session_state *session_find(const struct metaserver *m, uint64_t id)
{
    return m->sessions ? map_get(&m->sessions->by_id, id) : NULL;
}

/* A client's key as the key of a map. Its id is random, and no client has chosen it. */
static inline uint64_t number_of_key(const struct uuid *owner)
{
    return load_u64(owner->bytes) ^ load_u64(owner->bytes + 8);
}

/* For the callback of a command, which may outlive the session. */
static inline void *session_as_arg(uint64_t session)
{
    return (void *)(uintptr_t)session;
}

/* ---- sessions.c, session_files.c ---- */

/* Adds a session. `reclaimed`: it has begun in this term, and so holds nothing. */
struct session_state *session_add(struct metaserver *m, const struct fs_session *row,
                                  bool reclaimed);
/* Removes a session. `is_lost`: its client has not closed it, and may have writes in flight. */
void sessions_ended(struct metaserver *m, uint64_t session, bool is_lost);
/* Replies now to the session's held keep-alive, if there is one. */
void sessions_answer(struct metaserver *m, uint64_t session);
/* The session has closed a file. The next tick releases the orphans that it no longer has open. */
void sessions_closed(struct metaserver *m, uint64_t session);
/* Appends the sessions other than `except` that may have the inode open: u64 each, at most
 * FS_HOLDERS_MAX. */
void sessions_holders(struct metaserver *m, uint64_t inode, uint64_t except, struct bytes *out);
/* An inode has become an orphan. The next tick releases the holds of sessions that turn out not to
 * have it open. */
void sessions_orphaned(struct metaserver *m);
/* Call it when the session has the file open. Proposes a hold, and returns true, if the file needs
 * one (fs_lacks_hold). Without it, a purge of the trash would free the open file (T7). */
bool sessions_hold_trashed(struct metaserver *m, uint64_t session, uint64_t inode);
bool sessions_exists(const struct metaserver *m, uint64_t session);
/* False if the inode is outside the session's export. */
bool sessions_can_reach(const struct metaserver *m, uint64_t session, uint64_t inode);
/* The session's private inodes; NULL if there is no such session. */
struct private_block *sessions_private(const struct metaserver *m, uint64_t session);
/* Another client waits for a lock or for private inodes of this session. Expires the session if it
 * is silent (deleg_table_is_too_silent), or stuck (deleg_table_is_stuck) since the recall at
 * `since_ms`. */
void sessions_want(struct metaserver *m, uint64_t session, uint64_t since_ms);
/* The same for a lock, without a recall. Only silence counts. */
void sessions_want_lock(struct metaserver *m, uint64_t session);
/* True until a mount has returned the delegations of the last leader. */
bool sessions_is_unknown(const struct metaserver *m, uint64_t session);
/* True of a mount that has been silent for longer than its leases last, and whose delegations this
 * leader knows. */
bool sessions_is_asleep(const struct metaserver *m, uint64_t session);
/* True if the session has echoed its lease number on this connection, and holds no delegation under
 * an older one. */
bool sessions_take_delegs(const struct metaserver *m, uint64_t session, uint64_t connection);
/* -ERR_BUSY if the file is new to the session, and sessions_may_open_more is false. */
int sessions_check_open(struct metaserver *m, uint64_t session, uint64_t inode,
                        struct err_text *why);
/* True if the session takes no delegations. */
bool sessions_is_tool(const struct metaserver *m, uint64_t session);
/* Proposes its end. `cause` is one word for the log (docs/reference/log-events.md). */
void session_expire(struct metaserver *m, struct session_state *s, const char *cause);
/* How long the leader has listened without hearing the session. */
uint64_t session_silent_ms(const struct metaserver *m, const struct session_state *s);
/* Notes that the session was heard just now. Harmless if there is none. */
void session_note_alive(struct metaserver *m, uint64_t session);

/* Some clients, for an error text. All zero is empty. */
enum { SESSIONS_NAMED = 3, SESSION_NAME_SIZE = 140 };
struct session_names {
    unsigned count;
    size_t size; /* of the names in `text`, which ends with the number of the others */
    char text[(SESSIONS_NAMED + 1) * SESSION_NAME_SIZE];
};
void session_name(const struct session_state *s, char ret_name[SESSION_NAME_SIZE]);
void session_names_add(struct metaserver *m, uint64_t session, struct session_names *names);

/* Takes the open files that a keep-alive lists. `lease_number`: its lease number. */
void session_take_set(struct metaserver *m, struct session_state *s,
                      const struct msg_session_alive *ask, uint64_t lease_number);
/* Proposes to release the orphans that it holds and does not have open. */
void session_release_unheld(struct metaserver *m, struct session_state *s);

#endif
