/* The oracle for files: what a name may lead to, and which bytes may be read there.
 *
 * The model keeps each change that was ever begun, with its times. A change is *certain* for a
 * reader, or there is a reason to doubt it: a row of counts.tbl. A byte may have the value of any
 * change from the last certain one on. The same rule judges a read of the live file, a snapshot and
 * a restored backup: they differ only in their view. Nothing here waits, and nothing is freed. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_MODEL_H
#define CAIRN_TESTS_SIM_CLUSTER_MODEL_H

#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/site.h"

enum { NAME_SIZE = 32 };

/* How far one change has come. A time is NEVER until it has. */
struct deed {
    struct machine *client; /* NULL: a command */
    unsigned life;          /* of its mount */
    uint64_t begun_us, ended_us;
    uint64_t committed_us; /* it survives its mount */
    uint64_t synced_us;    /* it survives a power cut */
    bool has_failed;       /* a program was told that it may be lost */
};

enum change_kind { DID_WRITE, DID_PUNCH, DID_ZERO /* a punch that may extend */, DID_TRUNCATE };
enum style {
    STYLE_RANDOM,
    STYLE_ZEROS,
    STYLE_PADDED,   /* some bytes, and then zeros, as the records of wtmp and tar have */
    STYLE_REPEATED, /* all blocks are equal, and many writes have the same ones */
    /* Records or pages that end with their own checksum, as those of databases do. */
    STYLE_CRC32,
    STYLE_CRC32C,
    STYLES
};
enum { RECORD_BYTES_MAX = 8192 };

struct change {
    struct deed deed;
    enum change_kind kind;
    uint64_t from, to; /* bytes; a truncate goes from the new size to UINT64_MAX */
    enum style style;  /* of a write, with `seed` */
    uint64_t seed;
    unsigned record_bytes; /* of the styles with checksums; a power of two */
};

/* An inode. */
struct content {
    uint32_t tag;
    uint64_t inode;          /* 0 until it is known */
    bool is_log;             /* it is only appended to */
    bool is_wide;            /* it has data around the end of its first chunk */
    bool is_sparse;          /* it is wide, but only behind that end: so both chunks are short */
    unsigned record_bytes;   /* not 0: its writes are whole records of this size, */
    enum style record_style; /* in this style */
    const struct content *source; /* of a clone */
    uint64_t created_us;
    uint64_t gone_us; /* when it first lost a name; or NEVER */
    struct change *changes;
    unsigned count;
    const struct content *older; /* the one that was created before it */
};

/* A name was given to a content, or was removed. */
struct naming {
    struct deed deed;
    struct content *content; /* NULL: removed */
    struct naming *before;
};

struct file {
    char name[NAME_SIZE];
    struct naming *naming; /* the last; NULL if it never had one */
};

/* What a reader sees: all that was certain at `from_us`, and nothing begun after `to_us`. */
struct view {
    enum { VIEW_LIVE, VIEW_SNAPSHOT, VIEW_BACKUP } kind;
    uint64_t from_us, to_us;
};

/* ---- recording ---- */

struct content *content_create(void);
/* A deed that begins now. */
struct deed deed_begin(struct machine *client);
void deed_end(struct deed *deed, bool has_succeeded);
/* Returns the copy in the content, which is valid until the next is added. */
struct change *content_add(struct content *c, struct change change);
struct naming *file_rename(struct file *f, struct machine *client, struct content *to);

/* A call on the file has failed. So a later fsync proves nothing of what its mount has dropped. */
void content_failed(struct content *c);
/* The client has closed the file and synced its directory. Those calls began at `since_us`. */
void file_committed(struct file *f, struct machine *client, uint64_t since_us);
/* An fsync of the client has succeeded. */
void file_synced(struct file *f, struct content *c, struct machine *client, uint64_t since_us);
/* Its mount has synced the change by itself. That ends no doubt, because it reports no loss. */
void change_synced(const struct content *c, struct change *change);
/* The same for all changes of the client that had ended at `since_us`. */
void content_synced(struct content *c, const struct machine *client, uint64_t since_us);

/* ---- asking ---- */

/* The newest content with this inode, or NULL. */
const struct content *content_with(uint64_t inode);
/* True if `cairn cp` has put it, and no program has changed it. */
bool content_is_archived(const struct content *c);
/* Draws the style of a write to this content, and its seed. */
void change_draw_bytes(struct change *change, const struct content *c);
/* The bytes of a write, from `offset` on. */
void change_fill(const struct change *change, uint64_t offset, uint8_t *into, size_t size);
/* The lengths that the content may have. */
void content_sizes(const struct content *c, const struct view *v, uint64_t *ret_least,
                   uint64_t *ret_most);
/* Why some change of the content is in doubt, or NO_DOUBT. */
enum count content_doubt(const struct content *c, const struct view *v);
/* True if another client may have changed or removed it since an uncommitted change of this one. */
bool content_is_contested(const struct content *c, const struct machine *client);
/* True if the file's last naming is certain. */
bool file_is_settled(const struct file *f);

/* True if a certain write has put the byte there. A healed cluster must then be able to read it,
 * even in a file with a lost end. */
bool content_must_be_readable(const struct content *c, const struct view *v, uint64_t offset);

/* ---- judging: each counts its excuses, or fails the seed. `where` is for the message. ---- */

/* The name has led to an inode with this tag; 0 = to none. Returns the content, or NULL for 0. */
struct content *judge_name(const struct file *f, const struct view *v, uint32_t tag,
                           const char *where);
/* The content is at least `least` and at most `most` bytes long. */
void judge_size(const struct content *c, const struct view *v, uint64_t least, uint64_t most,
                const char *where);
void judge_bytes(const struct content *c, const struct view *v, uint64_t offset,
                 const uint8_t *data, size_t size, const char *where);

#endif
