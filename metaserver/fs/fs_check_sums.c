/* The recount of the sums. Each directory must have the sum of what counts directly in it, and each
 * inode must count by one of its names. By induction all totals are then right. */
#include "metaserver/fs/fs_check_private.h"

#include "common/base/banned.h"

/* Sums of these compare two multisets of directories in constant memory. */
static uint64_t mark_of(uint64_t dir)
{
    uint64_t mixed = dir * 0x9e3779b97f4a7c15u;
    return (mixed ^ mixed >> 29) * 0xbf58476d1ce4e5b9u;
}

void walk_counted_name(const struct walk *w, struct seen *s, struct name_place at)
{
    if (sums_count_name(&w->sums, at))
        s->name_marks += mark_of(at.dir);
}

static void count_in(struct walk *w, uint64_t inode, uint64_t dir, struct totals its)
{
    struct seen *itself = walk_find(w, inode), *parent = walk_find(w, dir);
    if (itself)
        itself->name_marks -= mark_of(dir);
    if (parent)
        totals_add(&parent->recount, its);
}

/* The first pass has reported an unreadable one. */
static int see_file(struct walk *w, struct slice key, struct slice value)
{
    struct inode i;
    if (inode_unpack(key_u64(key, 1), value, &i) == 0 && i.counted_in != 0)
        count_in(w, i.number, i.counted_in, totals_of_file(&i));
    return 0;
}

static int see_sums(struct walk *w, struct slice key, struct slice value)
{
    uint64_t dir = key_u64(key, 1);
    const struct seen *s = walk_find(w, dir);
    bool is_readable = key.size == 9 && sums_unpack(value, &(struct sums){0}) == 0;
    if (dir >= w->first && dir <= w->last && (!is_readable || !s || !S_ISDIR(s->mode)))
        return WRONG(w, "sums of %llu: unreadable, or of no directory", (unsigned long long)dir);
    struct sums sums;
    if (sums_unpack(value, &sums) == 0 && sums.parent != 0) {
        sums.total.dirs++;
        count_in(w, dir, sums.parent, sums.total);
    }
    return 0;
}

static int see_spare(struct walk *w, struct slice key, struct slice value)
{
    struct seen *s = walk_find(w, key_u64(key, 1));
    if (key.size != 17 || value.size != 4 || load_u32(value.data) == 0 || !s || S_ISDIR(s->mode))
        return WRONG(w, "spare names of %llu", (unsigned long long)key_u64(key, 1));
    s->name_marks -= load_u32(value.data) * mark_of(key_u64(key, 9));
    return 0;
}

static int judge(struct walk *w, const struct seen *s)
{
    struct sums sums = {.parent = 0};
    struct slice value;
    if (s->name_marks != 0)
        return WRONG(w, "inode %llu: it does not count where its names are",
                     (unsigned long long)s->number);
    if (S_ISDIR(s->mode) && row_get(w->view, key_of_u64('f', s->number), &value) == 0)
        (void)sums_unpack(value, &sums);
    if (totals_are_equal(sums.total, s->recount))
        return 0;
    return WRONG(w,
                 "directory %llu: sums/recount: bytes %llu/%llu files %llu/%llu directories "
                 "%llu/%llu",
                 (unsigned long long)s->number, (unsigned long long)sums.total.bytes,
                 (unsigned long long)s->recount.bytes, (unsigned long long)sums.total.files,
                 (unsigned long long)s->recount.files, (unsigned long long)sums.total.dirs,
                 (unsigned long long)s->recount.dirs);
}

int walk_sums(struct walk *w)
{
    int status = walk_rows(w, key_of_table('i'), UINT64_MAX, see_file);
    if (status == 0)
        status = walk_rows(w, key_of_table('f'), UINT64_MAX, see_sums);
    if (status == 0)
        status = walk_rows(w, key_of_u64('b', w->first), w->last, see_spare);
    for (uint64_t i = 0; status == 0 && i < w->seen_count; i++)
        status = judge(w, &w->seen[i]);
    return status;
}
