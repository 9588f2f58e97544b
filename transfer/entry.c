/* Compares the entries of source and target. See entry.h. */
#include "transfer/entry.h"

#include <sys/stat.h>

#include "common/base/banned.h"

static const int64_t SECOND_NS = 1000000000;

static int64_t round_down(int64_t ns, int64_t unit_ns)
{
    int64_t rest = ns % unit_ns;
    return ns - (rest < 0 ? rest + unit_ns : rest);
}

bool entry_time_kept(int64_t from_ns, int64_t to_ns)
{
    /* The units to which file systems round a time down, such as 100 ns in NTFS, 1 s in ext3 and
     * 2 s in FAT. */
    static const int64_t units_ns[] = {1, 100, 1000, 1000000, 10000000, 1000000000, 2000000000};
    for (unsigned i = 0; i < sizeof units_ns / sizeof *units_ns; i++)
        if (to_ns == round_down(from_ns, units_ns[i]))
            return true;
    /* ext4 stores any earlier time as its earliest one. */
    return to_ns == INT32_MIN * SECOND_NS && from_ns < to_ns;
}

/* Only FAT loses a whole second. Its ctimes, which no program can set, are multiples of 10 ms. */
static bool has_same_mtime(const struct entry *from, const struct entry *to)
{
    return entry_time_kept(from->mtime_ns, to->mtime_ns) &&
           (from->mtime_ns - to->mtime_ns < SECOND_NS || to->ctime_ns % (SECOND_NS / 100) == 0);
}

bool entry_same_contents(const struct entry *from, const struct entry *to)
{
    if ((from->mode & S_IFMT) != (to->mode & S_IFMT))
        return false;
    if (S_ISREG(from->mode))
        return from->size == to->size && has_same_mtime(from, to);
    if (S_ISCHR(from->mode) || S_ISBLK(from->mode))
        return from->rdev == to->rdev;
    return true;
}

uint32_t entry_mode(const struct entry *from, uint32_t uid, uint32_t gid, bool is_root)
{
    uint32_t mode = from->mode & 07777;
    if (!is_root && !S_ISDIR(from->mode) && (from->uid != uid || from->gid != gid))
        mode &= ~(uint32_t)(S_ISUID | S_ISGID);
    return mode;
}

static bool is_in_group(const struct client_caller *who, uint32_t gid)
{
    bool is_in = who->gid == gid;
    for (unsigned i = 0; i < who->group_count && !is_in; i++)
        is_in = who->groups[i] == gid;
    return is_in;
}

void entry_owner(const struct entry *from, const struct entry *to, const struct client_caller *who,
                 uint32_t *ret_uid, uint32_t *ret_gid)
{
    bool is_root = who->uid == 0, is_own = to->uid == who->uid;
    *ret_uid = is_root ? from->uid : to->uid;
    *ret_gid = is_root || (is_own && is_in_group(who, from->gid)) ? from->gid : to->gid;
}

unsigned entry_differences(const struct entry *from, const struct entry *to,
                           const struct client_caller *who)
{
    unsigned what = 0;
    uint32_t uid, gid;
    entry_owner(from, to, who, &uid, &gid);
    if (uid != to->uid || gid != to->gid)
        what |= ENTRY_OWNER | ENTRY_MODE; /* a new owner clears bits of the mode */
    if (!S_ISLNK(from->mode) && entry_mode(from, uid, gid, who->uid == 0) != (to->mode & 07777))
        what |= ENTRY_MODE;
    if (!has_same_mtime(from, to))
        what |= ENTRY_TIMES;
    return what;
}

bool entry_may_stay(const struct entry *from, const struct entry *to,
                    const struct client_caller *who)
{
    uint32_t uid, gid;
    entry_owner(from, to, who, &uid, &gid);
    uint32_t set_id = entry_mode(from, uid, gid, who->uid == 0) & (S_ISUID | S_ISGID);
    return uid == to->uid && (set_id & ~to->mode) == 0 && (gid == to->gid || !(set_id & S_ISGID));
}
