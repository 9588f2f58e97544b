/* What a command changes, and what a query's reply describes: the facts from which the leader
 * recalls and grants leases. touches.tbl has a row for each operation. These functions read only
 * messages, not the state. Any thread. */
#ifndef CAIRN_METASERVER_FS_TOUCHES_H
#define CAIRN_METASERVER_FS_TOUCHES_H

#include "common/wire/codec.h"

enum touched_kind {
    ENTRY_NONE,
    ENTRY_NEW,     /* the name is free, or nothing changes */
    ENTRY_OPENED,  /* the same, but the reply may describe the file that has the name */
    ENTRY_CHANGED, /* the inode that has the name changes, too */
    ENTRY_VICTIM,  /* the same, and it may become an orphan */
};

/* A directory entry. Its directory changes. */
struct touched_entry {
    enum touched_kind kind;
    uint64_t parent;
    struct slice name; /* borrowed from the command's body; empty for O_TMPFILE */
};

enum { TOUCHED_ENTRIES = 2 };

/* 0 and false stand for none. */
struct touches {
    uint64_t inode; /* whose attributes change; or the locks_key of one that gets a lock */
    struct touched_entry entries[TOUCHED_ENTRIES];
    uint32_t listed;    /* so many inodes in a list change instead: msg_each_inode yields them */
    uint64_t made;      /* the number that the client has chosen for a new inode */
    uint64_t closed;    /* the sender says that it does not have this victim open */
    uint64_t order_key; /* without entries: commands with the same key keep their order */
    /* The sender's caches do not learn of the change from its reply, so its own leases are recalled
     * too. Else a mount would go on saying that a restored name is missing (T6). */
    bool bypasses_caches;
    bool sets_rights; /* it may change the mode, owner or extended attributes of a directory */
};

/* All zero for a body that cannot be decoded, or a code of no command: those change nothing. */
struct touches fs_touches(uint16_t code, struct slice body);

/* A query with its result. Both bodies are borrowed. */
struct fs_exchange {
    uint16_t code; /* of the query */
    struct slice request;
    int status;
    struct slice reply;
};
/* Appends the inodes that the reply describes, as u64 each: those whose attributes it contains, and
 * the directories whose entries it shows or denies. */
void fs_described(const struct fs_exchange *exchange, struct bytes *out);
/* True of a query that needs only a view, so that a helper thread may run it. */
bool fs_query_is_for_any_thread(uint16_t code);
/* An estimate of the largest possible reply to this query, in bytes. */
uint32_t fs_reply_bytes(uint16_t code, struct slice body);

#endif
