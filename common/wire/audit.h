/* The kinds of events in the audit log (docs/internals/audit.md). */
#ifndef CAIRN_WIRE_AUDIT_H
#define CAIRN_WIRE_AUDIT_H

/* These numbers are stored: only append. */
enum audit_kind {
    AUDIT_ADMIN,
    AUDIT_CREATE,
    AUDIT_LINK,
    AUDIT_RENAME,
    AUDIT_REMOVE,
    AUDIT_RESTORE, /* from the trash, or from a snapshot */
    AUDIT_PURGE,
    AUDIT_CHMOD,
    AUDIT_CHOWN,
    AUDIT_XATTR, /* an ACL, or another attribute that grants rights */
    AUDIT_WRITE,
    AUDIT_KINDS,
};

/* What became of an operator's request. These numbers are stored, too. */
enum audit_outcome {
    AUDIT_UNKNOWN, /* it is still running, or its leader could not record the reply */
    AUDIT_DONE,
    AUDIT_REFUSED,
};

enum { AUDIT_TEXT_MAX = 511 }; /* bytes of each text in an event; a longer one is cut */

#endif
