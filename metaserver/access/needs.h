/* What a request needs of its sender's key. Each row of metaserver/requests.tbl fills in a struct
 * request_needs, and the files of this room compare that with the key. */
#ifndef CAIRN_METASERVER_ACCESS_NEEDS_H
#define CAIRN_METASERVER_ACCESS_NEEDS_H

#include <stdint.h>

/* What a request asks of a client's key. A server's key may do all. */
enum request_right {
    RIGHT_READ = 0,       /* any key but one that may only watch */
    RIGHT_WRITE = 1 << 0, /* not a read-only key */
    RIGHT_ADMIN = 1 << 1,
    RIGHT_OR_WATCH = 1 << 2,   /* also a --watch key, which gets no session and so no chunk (S27) */
    RIGHT_JOIN = 1 << 3,       /* a join line, which may do nothing else */
    RIGHT_SERVER = 1 << 4,     /* no client's key at all */
    RIGHT_ROOT = 1 << 5,       /* not a key with --squash-root */
    RIGHT_NAMES = 1 << 6,      /* a --watch key only with --names */
    RIGHT_OR_MIRROR = 1 << 7,  /* also a key of a mirror, despite RIGHT_ADMIN or RIGHT_SERVER */
    RIGHT_OR_VOLUMES = 1 << 8, /* the same for a --volumes key, within its export */
    RIGHT_OR_RECEIVER = 1 << 9, /* the same for the key of this standby's own service */
};

struct request_needs {
    unsigned rights;     /* enum request_right */
    uint64_t leaves;     /* it asks for ".." of this directory; 0 = of none */
    uint64_t volume;     /* a --volumes key needs it strictly below its export's root; 0 = none */
    uint8_t disks;       /* as in layout_request. Such a key needs a class that its export has */
    bool names_no_inode; /* its inode 0 stands for the whole cluster */
    uint64_t only_reads; /* with RIGHT_WRITE: an inode that may lie in a snapshot all the same */
    uint32_t mode;       /* that it gives to a file */
    uint64_t mode_of;    /* that inode, if it exists already */
    uint32_t job_uid; /* in whose name it starts a job; 0 = it starts none, or needs RIGHT_ROOT */
    uint32_t cancels; /* the job that it cancels; 0 = none */
};

#endif
