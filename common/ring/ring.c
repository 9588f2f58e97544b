/* Builds the consistent-hash ring (ring.h), and finds where a shard's walk begins.
 *
 * The *members* are the targets, sorted by uuid, so that the ring does not depend on the order of
 * its input. `points` has their hash values in ascending order. `buckets` is an index into it by
 * the top bits of a hash, so that a lookup needs no binary search. Zones, racks and hosts get
 * numbers, so that comparing two failure domains is cheap. */
#include "common/ring/ring.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/layout.h"
#include "common/base/xalloc.h"
#include "common/ring/ring_private.h"
#include "common/base/banned.h"

enum { BUCKETS_PER_POINT = 1 };

static uint64_t digest_head(const void *data, size_t size)
{
    uint8_t digest[SHA1_SIZE];
    uint64_t head = 0;
    checksum_sha1(data, size, digest);
    for (int i = 0; i < 8; i++)
        head = head << 8 | digest[i];
    return head;
}

uint32_t ring_shard_of_chunk(uint64_t inode, uint32_t index, uint32_t shard_count)
{
    uint8_t key[12];
    CHECK(shard_count > 0 && (shard_count & (shard_count - 1)) == 0);
    memcpy(key, &inode, 8);
    memcpy(key + 8, &index, 4);
    if (shard_count == 1)
        return 0;
    return (uint32_t)(digest_head(key, sizeof key) >> (64 - __builtin_ctz(shard_count)));
}

/* ---- building ---- */

static int compare_points(const void *a, const void *b)
{
    const struct point *x = a, *y = b;
    if (x->at != y->at)
        return x->at < y->at ? -1 : 1;
    return x->target < y->target ? -1 : x->target > y->target;
}

static int compare_targets(const void *a, const void *b)
{
    const struct ring_target *const *x = a, *const *y = b;
    return memcmp((*x)->uuid.bytes, (*y)->uuid.bytes, UUID_SIZE);
}

static uint32_t points_of(uint32_t weight)
{
    return (uint32_t)(((uint64_t)weight * RING_POINTS_PER_WEIGHT + RING_WEIGHT_MEAN / 2) /
                      RING_WEIGHT_MEAN);
}

static void add_points(struct ring *r, uint32_t member, const struct uuid *uuid)
{
    char text[UUID_TEXT_SIZE], key[UUID_TEXT_SIZE + 12];
    uuid_format(uuid, text);
    for (uint32_t i = 0; i < points_of(r->members[member].weight); i++) {
        int size = snprintf(key, sizeof key, "%s:%u", text, i);
        r->points[r->point_count++] = (struct point){digest_head(key, (size_t)size), member};
    }
}

static void build_buckets(struct ring *r)
{
    unsigned bits = 1;
    while ((1u << bits) < r->point_count * BUCKETS_PER_POINT && bits < 24)
        bits++;
    r->bucket_shift = 64 - bits;
    r->buckets = xmalloc(sizeof *r->buckets << bits);
    uint32_t point = 0;
    for (uint64_t bucket = 0; bucket < 1ull << bits; bucket++) {
        while (point < r->point_count && r->points[point].at < bucket << r->bucket_shift)
            point++;
        r->buckets[bucket] = point;
    }
}

/* The failure domains of one kind: a name within the domain above. */
struct domain {
    uint32_t above;
    const char *name; /* NULL = "" */
};

static bool is_same_name(const char *a, const char *b)
{
    return strcmp(a ? a : "", b ? b : "") == 0;
}

static uint32_t find_or_add_domain(struct domain *domains, unsigned *count, uint32_t above,
                                   const char *name)
{
    for (unsigned i = 0; i < *count; i++)
        if (domains[i].above == above && is_same_name(domains[i].name, name))
            return i;
    domains[*count] = (struct domain){above, name};
    return (*count)++;
}

static void number_domains(struct ring *r, const struct ring_target *const *sorted)
{
    struct domain *domains = xcalloc((size_t)3 * r->member_count + 1, sizeof *domains);
    struct domain *racks = domains + r->member_count, *hosts = racks + r->member_count;
    for (uint32_t i = 0; i < r->member_count; i++) {
        struct ring_member *m = &r->members[i];
        m->zone = find_or_add_domain(domains, &r->zone_count, 0, sorted[i]->zone);
        m->rack = find_or_add_domain(racks, &r->rack_count, m->zone, sorted[i]->rack);
        m->host = find_or_add_domain(hosts, &r->host_count, m->rack, sorted[i]->host);
    }
    free(domains);
}

static int compare_ids(const void *a, const void *b)
{
    const struct id_member *x = a, *y = b;
    return x->id < y->id ? -1 : x->id > y->id;
}

static void order_by_id(struct ring *r)
{
    r->by_id = xcalloc(r->member_count + 1, sizeof *r->by_id);
    for (uint32_t i = 0; i < r->member_count; i++)
        r->by_id[i] = (struct id_member){r->members[i].id, i};
    qsort(r->by_id, r->member_count, sizeof *r->by_id, compare_ids);
}

uint32_t ring_member_of(const struct ring *r, uint32_t id)
{
    struct id_member key = {id, 0};
    const struct id_member *found =
        bsearch(&key, r->by_id, r->member_count, sizeof key, compare_ids);
    return found ? found->member : NOBODY;
}

struct ring *ring_create(const struct ring_target *targets, unsigned target_count)
{
    struct ring *r = calloc(1, sizeof *r);
    const struct ring_target **sorted = calloc(target_count + 1, sizeof *sorted);
    size_t points = 0;
    CHECK(r != NULL && sorted != NULL);
    for (unsigned i = 0; i < target_count; i++) {
        sorted[i] = &targets[i];
        points += points_of(targets[i].weight);
    }
    qsort(sorted, target_count, sizeof *sorted, compare_targets);
    r->members = xcalloc(target_count + 1, sizeof *r->members);
    r->points = xcalloc(points + 1, sizeof *r->points);
    r->member_count = target_count;
    for (uint32_t i = 0; i < target_count; i++) {
        uint32_t weight = sorted[i]->weight;
        r->members[i] = (struct ring_member){
            .id = sorted[i]->id, .weight = weight, .has_points = points_of(weight) > 0};
        add_points(r, i, &sorted[i]->uuid);
    }
    number_domains(r, sorted);
    order_by_id(r);
    free(sorted);
    qsort(r->points, r->point_count, sizeof *r->points, compare_points);
    build_buckets(r);
    return r;
}

struct ring *ring_view(const struct ring *r, unsigned layout, bool is_wide)
{
    struct ring *view = xmalloc(sizeof *view);
    *view = *r;
    view->is_view = true;
    /* A host may have m parts, so a slot tolerates m - 1 others there before it counts as near. */
    view->host_spare = layout_is_cold(layout) && !is_wide ? layout_parity(layout) - 1u : 0;
    return view;
}

void ring_destroy(struct ring *r)
{
    if (r && !r->is_view) {
        free(r->members);
        free(r->by_id);
        free(r->points);
        free(r->buckets);
    }
    free(r);
}

/* ---- walking ---- */

/* The first point at or after the hash `at`, wrapping round at the end. */
static uint32_t first_point(const struct ring *r, uint64_t at)
{
    uint32_t point = r->buckets[at >> r->bucket_shift];
    while (point < r->point_count && r->points[point].at < at)
        point++;
    return point == r->point_count ? 0 : point;
}

uint32_t ring_shard_start(const struct ring *r, uint32_t shard)
{
    char key[24];
    int size = snprintf(key, sizeof key, "shard:%u", shard);
    return first_point(r, digest_head(key, (size_t)size));
}

bool ring_is_among(uint32_t member, const uint32_t *members, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        if (members[i] == member)
            return true;
    return false;
}
