/* The *fault tolerance* of data: how many failure domains of one kind may be lost, whichever they
 * are, while the data stays readable (docs/internals/placement.md, "Fault tolerance"). Pure; any
 * thread. */
#ifndef CAIRN_BASE_TOLERANCE_H
#define CAIRN_BASE_TOLERANCE_H

#include <stdint.h>

/* These numbers are on the wire. */
enum domain_kind { DOMAIN_DISK, DOMAIN_SERVER, DOMAIN_RACK, DOMAIN_ZONE, DOMAIN_KINDS };

/* Data that cannot be read even now has, in each kind, minus the number of parts that it lacks. */
struct tolerance {
    int8_t of[DOMAIN_KINDS];
};

/* The first kind of which `a` survives fewer losses than `b`; DOMAIN_KINDS = none. Two tolerances
 * can each be below the other. */
enum domain_kind tolerance_shortfall(struct tolerance a, struct tolerance b);
bool tolerance_is_below(struct tolerance a, struct tolerance b);
/* Kind by kind. */
struct tolerance tolerance_min(struct tolerance a, struct tolerance b);
struct tolerance tolerance_max(struct tolerance a, struct tolerance b);

/* For messages. The result is never 0. */
uint32_t tolerance_pack(struct tolerance t);
struct tolerance tolerance_unpack(uint32_t packed);

/* "disk", "server", "rack" or "zone". */
const char *domain_kind_name(enum domain_kind kind);

struct tolerance_text {
    char text[64];
};
/* "2 disks", "1 server", "0 zones". */
struct tolerance_text domain_count_text(enum domain_kind kind, int count);
/* "2 disks, 1 server or 0 zones". Of a site with so many racks and zones, it names only the kinds
 * that say something new. */
struct tolerance_text tolerance_text(struct tolerance t, unsigned racks, unsigned zones);
bool domain_kind_matters(enum domain_kind kind, unsigned racks, unsigned zones);

#endif
