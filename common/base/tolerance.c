/* Compares and prints fault tolerances; see tolerance.h. */
#include "common/base/tolerance.h"

#include <stdio.h>
#include <string.h>

#include "common/base/banned.h"

enum { PACKED_ZERO = 128 };

enum domain_kind tolerance_shortfall(struct tolerance a, struct tolerance b)
{
    enum domain_kind kind = DOMAIN_DISK;
    while (kind < DOMAIN_KINDS && a.of[kind] >= b.of[kind])
        kind++;
    return kind;
}

bool tolerance_is_below(struct tolerance a, struct tolerance b)
{
    return tolerance_shortfall(a, b) != DOMAIN_KINDS;
}

struct tolerance tolerance_min(struct tolerance a, struct tolerance b)
{
    for (unsigned kind = 0; kind < DOMAIN_KINDS; kind++)
        if (b.of[kind] < a.of[kind])
            a.of[kind] = b.of[kind];
    return a;
}

struct tolerance tolerance_max(struct tolerance a, struct tolerance b)
{
    for (unsigned kind = 0; kind < DOMAIN_KINDS; kind++)
        if (b.of[kind] > a.of[kind])
            a.of[kind] = b.of[kind];
    return a;
}

uint32_t tolerance_pack(struct tolerance t)
{
    uint32_t packed = 0;
    for (unsigned kind = 0; kind < DOMAIN_KINDS; kind++)
        packed |= (uint32_t)(t.of[kind] + PACKED_ZERO) << 8 * kind;
    return packed;
}

struct tolerance tolerance_unpack(uint32_t packed)
{
    struct tolerance t;
    for (unsigned kind = 0; kind < DOMAIN_KINDS; kind++)
        t.of[kind] = (int8_t)((int)(packed >> 8 * kind & UINT8_MAX) - PACKED_ZERO);
    return t;
}

const char *domain_kind_name(enum domain_kind kind)
{
    static const char *const names[DOMAIN_KINDS] = {"disk", "server", "rack", "zone"};
    return kind < DOMAIN_KINDS ? names[kind] : "?";
}

struct tolerance_text domain_count_text(enum domain_kind kind, int count)
{
    struct tolerance_text t;
    (void)snprintf(t.text, sizeof t.text, "%d %s%s", count > 0 ? count : 0, domain_kind_name(kind),
                   count == 1 ? "" : "s");
    return t;
}

bool domain_kind_matters(enum domain_kind kind, unsigned racks, unsigned zones)
{
    return kind == DOMAIN_RACK ? racks > zones : kind != DOMAIN_ZONE || zones > 1;
}

struct tolerance_text tolerance_text(struct tolerance t, unsigned racks, unsigned zones)
{
    struct tolerance_text all = domain_count_text(DOMAIN_DISK, t.of[DOMAIN_DISK]);
    enum domain_kind last = DOMAIN_ZONE;
    while (!domain_kind_matters(last, racks, zones))
        last--;
    for (enum domain_kind kind = DOMAIN_SERVER; kind <= last; kind++) {
        size_t size = strlen(all.text);
        if (domain_kind_matters(kind, racks, zones))
            (void)snprintf(all.text + size, sizeof all.text - size, "%s%.12s",
                           kind == last ? " or " : ", ", domain_count_text(kind, t.of[kind]).text);
    }
    return all;
}
