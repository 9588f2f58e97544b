/* Whom a change of a quota would stop. A directory, a user or a group is *stopped* if its usage has
 * reached a limit. A change does harm if it stops one that is not stopped now, or if its size is so
 * small that it would stop everyone. */
#include "tools/cmd/quota_harm.h"

#include "admin/report/owners.h"
#include "admin/report/quotas.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"

#include "common/base/banned.h"

enum { PLAUSIBLE_BYTES_MIN = 64 << 10 }; /* below it, the unit was probably forgotten */

static bool reaches(uint64_t used, uint64_t limit)
{
    return limit != 0 && used >= limit;
}

static bool becomes_stopped(struct quota_amount used, struct quota_amount before,
                            struct quota_amount after)
{
    return (reaches(used.bytes, after.bytes) && !reaches(used.bytes, before.bytes)) ||
           (reaches(used.files, after.files) && !reaches(used.files, before.files));
}

static struct quota_amount apply_change(struct quota_amount limit, const struct msg_quota_set *set)
{
    return (struct quota_amount){set->bytes == QUOTA_UNCHANGED ? limit.bytes : set->bytes,
                                 set->files == QUOTA_UNCHANGED ? limit.files : set->files};
}

static const char *excess_text(struct quota_amount used, struct quota_amount limit)
{
    if (reaches(used.bytes, limit.bytes))
        return fmt("uses %s, and the limit would be %s", fmt_bytes(used.bytes),
                   fmt_bytes(limit.bytes));
    return fmt("has %s %s, and the limit would be %s", fmt_count(used.files),
               text_plural(used.files, "file", "files"), fmt_count(limit.files));
}

static void die_if_unknown(int status, const char *subject, const struct err_text *why)
{
    if (status != 0)
        die_saying(status, "%s: %s", subject, why->text);
}

/* ---- a directory ---- */

static const char *directory_harm(struct blocking_client *b, const char *path,
                                  const struct msg_quota_set *set)
{
    struct msg_quota_list_r page;
    struct msg_usage_list_r usage;
    struct rec_quota_info q;
    struct err_text why = {""};
    struct quota_amount before = {0, 0};
    die_if_unknown(ASK(b, &page, &why, quota_list, .after = set->dir - 1), path, &why);
    if (rec_quota_info_next(&page.quotas.raw, &q) && q.dir == set->dir)
        before = (struct quota_amount){q.bytes_max, q.files_max};
    die_if_unknown(ASK(b, &usage, &why, usage_list, .dir = set->dir), path, &why);

    struct quota_amount used = {usage.bytes, usage.files}, after = apply_change(before, set);
    if (!becomes_stopped(used, before, after))
        return NULL;
    return fmt("%s %s, so nobody could add to it.", path, excess_text(used, after));
}

/* ---- users and groups ---- */

/* The limits that were set for exactly this owner, after the change. 0 = not set. */
static struct quota_amount own_limit(const struct owner_list *list, uint64_t owner,
                                     const struct msg_quota_set *set)
{
    struct quota_amount limit = {0, 0};
    size_t low = 0, high = list->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (list->items[middle].owner < owner)
            low = middle + 1;
        else
            high = middle;
    }
    const struct rec_owner_info *o = low < list->count ? &list->items[low] : NULL;
    if (o && o->owner == owner)
        limit = (struct quota_amount){o->own_bytes_max, o->own_files_max};
    return owner == set->owner ? apply_change(limit, set) : limit;
}

/* The limits in force after the change. No usage reaches QUOTA_UNLIMITED. */
static struct quota_amount limit_in_force(const struct owner_list *list,
                                          const struct rec_owner_info *o,
                                          const struct msg_quota_set *set)
{
    struct owner_sources sources = owner_sources_of(o->owner, (enum export_users)o->export_users);
    struct quota_amount limit = {0, 0};
    for (unsigned i = 0; i < sources.count; i++) {
        struct quota_amount own = own_limit(list, sources.owners[i], set);
        limit.bytes = limit.bytes ? limit.bytes : own.bytes;
        limit.files = limit.files ? limit.files : own.files;
    }
    return limit;
}

static void release_list(void *list)
{
    owners_release(list);
}

static const char *owners_harm(struct blocking_client *b, const char *subject,
                               const struct msg_quota_set *set)
{
    char name[OWNER_TEXT_SIZE];
    struct owner_list *list = scratch(sizeof *list);
    struct err_text why = {""};
    const char *first = NULL;
    uint64_t count = 0;
    scratch_defer(release_list, list);
    die_if_unknown(owners_fetch(b, SIZE_MAX, list, &why), subject, &why);
    for (size_t i = 0; i < list->count; i++) {
        const struct rec_owner_info *o = &list->items[i];
        struct quota_amount used = {o->bytes, o->files}, before = {o->bytes_max, o->files_max};
        struct quota_amount after = limit_in_force(list, o, set);
        if (!becomes_stopped(used, before, after))
            continue;
        if (count++ == 0)
            first = fmt("%s %s", owner_text(list, o->owner, name), excess_text(used, after));
    }
    if (count == 0)
        return NULL;
    return fmt("%s %s%s could no longer write%s: %s.", fmt_count(count),
               owner_kind(set->owner) == OWNER_USER ? "user" : "group", count > 1 ? "s" : "",
               count > 1 ? ", for example" : "", first);
}

const char *quota_harm(struct blocking_client *b, const char *subject,
                       const struct msg_quota_set *set)
{
    const char *harm =
        set->owner != 0 ? owners_harm(b, subject, set) : directory_harm(b, subject, set);
    if (set->bytes == 0 || set->bytes >= PLAUSIBLE_BYTES_MIN)
        return harm;
    return harm_join(harm, fmt("A quota of %s leaves almost no space for %s; a size without a "
                               "unit is in bytes.",
                               fmt_bytes(set->bytes), subject));
}
