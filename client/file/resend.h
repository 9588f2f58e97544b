/* Sends a mount's writes again that a power cut or a lost session has taken
 * (docs/internals/power-cuts.md). client_file.resend has the state. On the client's loop. */
#ifndef CAIRN_CLIENT_FILE_RESEND_H
#define CAIRN_CLIENT_FILE_RESEND_H

#include "client/file/data.h"

/* True while the file's writes stay in the buffer, and its flushes wait for them. */
static inline bool file_is_stranded(const struct client_file *f)
{
    return f->resend != RESEND_NONE;
}

/* ---- power cuts ---- */

/* True if the chunk's shard has had a power cut since one of its unsynced changes. */
bool resend_is_forgotten(const struct client_file *f, const struct chunk_state *state);
/* For a mount's dirty file. Cancels the syncs of its flushes. */
void resend_after_power_cut(struct client_file *f);

/* ---- lost sessions ---- */

/* The session has ended, and its locks count as lost. Call it before the delegations do. */
void resend_note_base(struct client_file *f);
/* True if the file's writes may outlive that session. */
bool resend_has_base(const struct client_file *f);
/* For such a file, when it is dirty. */
void resend_after_lost_session(struct client_file *f);
/* The mount asks for the delegation anew, so other hosts may get the file first. */
void resend_on_request(struct client_file *f);
/* The leader has granted WRITE. Call it before the client takes these attributes. */
void resend_on_grant(struct client_file *f, const struct wire_attr *attr);

/* ---- both ---- */

/* Takes the next step, if the file is stranded and one is due. It may close the gate. */
void resend_resume(struct file_data *fd);
/* The writes are lost. Reports that, fails the calls that wait, and leaves the file clean. */
void resend_give_up(struct client_file *f, int status);

#endif
