/* The structs of deleg_table.h. */
#ifndef CAIRN_METASERVER_LEASES_DELEG_TABLE_PRIVATE_H
#define CAIRN_METASERVER_LEASES_DELEG_TABLE_PRIVATE_H

#include "common/base/map.h"
#include "metaserver/leases/deleg_table.h"

enum { DELEG_TABLE_MAGIC = 0x636c6169, LEADER = 0 /* no client has this session number */ };

struct deleg_table {
    uint32_t magic;
    struct map unknown;  /* session -> struct unknown */
    struct map files;    /* inode -> struct held_file */
    struct map sessions; /* session -> struct holder, until deleg_table_drop */
    struct map barred;   /* inode -> uint64_t: until when no write delegation is granted */
    struct list answers; /* struct deleg_claim */
    struct list waiting; /* all that are not answered */
    struct list recalls; /* struct hold */
};

struct unknown {
    uint16_t export_id;
    bool only_reads;
};

/* Exists while a session has the file open, holds a delegation on it or waits for one. */
struct held_file {
    uint64_t inode;
    struct list holds, waiting; /* struct hold; struct deleg_claim, in order */
};

struct holder {
    struct list holds;
    uint32_t count;
};

struct hold {
    struct list of_file, of_session, recall;
    struct held_file *file;
    struct holder *holder;
    uint64_t session;
    uint64_t asked_ms;  /* when it was recalled; 0 = not since its last request */
    uint64_t wanted_ms; /* the first request of a client that conflicted with it; 0 = none */
    uint8_t mode;       /* DELEG_MODE_NONE: it only has the file open */
    bool stays;         /* only within deleg_table_drop_but */
    bool writes;        /* it writes without a delegation */
};

#endif
