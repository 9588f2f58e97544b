/* Which release may work at which level. */
#include "common/base/level.h"

#include "config.h"

#include "common/base/banned.h"

const struct program_info this_program = {PACKAGE_VERSION, .level_min = 7, .level_max = 8};

/* The releases that bring a cluster from one level to another. */
static const char *releases_between(unsigned from, unsigned to)
{
    if (to != 7)
        return "an older release";
    if (from >= 5)
        return "Cairn 0.8.1";
    return from >= 3 ? "Cairn 0.6.1 and then 0.8.1" : "Cairn 0.4.0, 0.6.1 and then 0.8.1";
}

struct program_info program_of(struct slice release, uint16_t level_min, uint16_t level_max)
{
    struct program_info p = {.level_min = level_min, .level_max = level_max};
    for (size_t i = 0; i < release.size && i < RELEASE_SIZE - 1; i++) {
        char c = (char)release.data[i];
        p.release[i] = (char)(c > ' ' && c <= '~' ? c : '?');
    }
    return p;
}

int program_runs_at(const struct program_info *p, unsigned level, struct err_text *why)
{
    if (level > p->level_max)
        return err_set(
            ERR_VERSION, why,
            "Cairn %s is too old for level %u; install the release that the other servers run",
            p->release, level);
    if (level != 0 && level < p->level_min)
        return err_set(ERR_VERSION, why,
                       "Cairn %s is too new for level %u; use %s until `cairn upgrade finish` has "
                       "reached level %u",
                       p->release, level, releases_between(level, p->level_min), p->level_min);
    return 0;
}

int program_runs_at_client_level(const struct program_info *p, unsigned client_level,
                                 struct err_text *why)
{
    unsigned needed = level_for_clients(p->level_min);
    if (client_level >= needed)
        return 0;
    return err_set(ERR_VERSION, why,
                   "Cairn %s is too new for client level %u; use %s until `cairn upgrade finish` "
                   "has refused clients below level %u",
                   p->release, client_level, releases_between(p->level_min, p->level_min), needed);
}

int program_may_call(const struct program_info *p, const struct program_info *server,
                     unsigned level, struct err_text *why)
{
    if (p->level_max < server->level_min)
        return err_set(ERR_VERSION, why, "Cairn %s is too old for this server; install Cairn %s",
                       p->release, server->release);
    return level < p->level_min ? program_runs_at(p, level, why) : 0;
}

int program_may_mount(const struct program_info *p, unsigned client_level, struct err_text *why)
{
    if (p->level_max >= client_level)
        return 0;
    return err_set(ERR_VERSION, why,
                   "Cairn %s is too old for this cluster, which refuses clients below level %u; "
                   "upgrade this host to the release that the servers run",
                   p->release, client_level);
}
