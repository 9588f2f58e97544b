/* Users and groups, as usage and quotas name them (docs/internals/quotas.md). Pure; any thread.
 *
 * An *owner* is one user or one group of one export: each export has its own uids and gids. An
 * *ownership* is the uid and the gid of an inode together. Both numbers are stored and sent. */
#ifndef CAIRN_WIRE_OWNERS_H
#define CAIRN_WIRE_OWNERS_H

#include <stdint.h>

#include "common/base/bytes.h"

enum owner_kind { OWNER_USER, OWNER_GROUP, OWNER_KINDS };
enum { QUOTA_MAIL_MAX = 127 }; /* bytes of the address that gets a quota's warning */
enum {
    OWNER_NAME_SIZE = 64,   /* with the final zero */
    OWNER_REPORT_MAX = 128, /* names in one owner_names_report */
};

/* As the id of a limit: it applies to each owner without a limit of its own. No inode of an honest
 * host has this id, because chown takes it for "unchanged". */
#define OWNER_DEFAULT UINT32_MAX
/* As an owner's own limit: there is none, whatever the default says. */
#define QUOTA_UNLIMITED ((uint64_t)INT64_MAX)

/* Owners sort by export, kind and id. 0 is root outside all exports. */
static inline uint64_t owner_of(uint16_t export_id, enum owner_kind kind, uint32_t id)
{
    return (uint64_t)export_id << 40 | (uint64_t)kind << 32 | id;
}

static inline uint16_t owner_export(uint64_t owner)
{
    return (uint16_t)(owner >> 40);
}

static inline enum owner_kind owner_kind(uint64_t owner)
{
    return owner >> 32 & 1 ? OWNER_GROUP : OWNER_USER;
}

static inline uint32_t owner_id(uint64_t owner)
{
    return (uint32_t)owner;
}

static inline bool owner_is_valid(uint64_t owner)
{
    return owner == owner_of(owner_export(owner), owner_kind(owner), owner_id(owner));
}

/* What the ids of an export stand for. */
enum export_users {
    EXPORT_USERS_PEOPLE,
    /* The export has a key for volumes. Unrelated pods share a few uids, so a limit that was meant
     * for a person would let one volume stop the others. */
    EXPORT_USERS_PODS,
};

enum { OWNER_SOURCES_MAX = 4 };

/* The owners whose own limits apply to one owner. Each field of a limit comes from the first of
 * them that sets it. */
struct owner_sources {
    uint64_t owners[OWNER_SOURCES_MAX];
    unsigned count;
};

/* The order is: the owner itself, the same id for the whole cluster, the default of the export, and
 * the default of the cluster. Pods get nothing from the cluster, and root has no limit at all. */
static inline struct owner_sources owner_sources_of(uint64_t owner, enum export_users users)
{
    enum owner_kind kind = owner_kind(owner);
    uint64_t export_default = owner_of(owner_export(owner), kind, OWNER_DEFAULT);
    if (owner_id(owner) == 0)
        return (struct owner_sources){.count = 0};
    if (users == EXPORT_USERS_PODS)
        return (struct owner_sources){{owner, export_default}, 2};
    return (struct owner_sources){{owner, owner_of(0, kind, owner_id(owner)), export_default,
                                   owner_of(0, kind, OWNER_DEFAULT)},
                                  OWNER_SOURCES_MAX};
}

/* True for a name that a host may report. It is safe in a terminal, a mail header, JSON and HTML.
 * It cannot be taken for an option, a number, or one of the two names with a fixed meaning. */
static inline bool owner_name_is_valid(struct slice name)
{
    bool has_letter = false;
    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
        bool is_digit = c >= '0' && c <= '9';
        bool is_inner_mark = i > 0 && (c == '.' || c == '-' || c == '@');
        if (!is_letter && !is_digit && !is_inner_mark)
            return false;
        has_letter |= is_letter;
    }
    bool is_fixed = slice_equal(name, slice_str("root")) || slice_equal(name, slice_str("default"));
    return has_letter && !is_fixed && name.size < OWNER_NAME_SIZE;
}

/* 0 is that of root:root, which no limit binds. */
static inline uint64_t ownership_of(uint32_t uid, uint32_t gid)
{
    return (uint64_t)uid << 32 | gid;
}

static inline uint32_t ownership_id(uint64_t ownership, enum owner_kind kind)
{
    return (uint32_t)(kind == OWNER_USER ? ownership >> 32 : ownership);
}

#endif
