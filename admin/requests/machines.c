/* Finds the machines of metaservers by name, and their names (targets.h).
 *
 * A machine is known by the host part of its address. If it has targets, it has the name of
 * their server, such as n1. A *metadata-only* machine runs a metaserver and has no targets. Its
 * name is the one that its metaserver reports, and the metaserver's number, such as m3, is
 * accepted, too. */
#include <stdio.h>
#include <string.h>

#include "common/base/escape.h"
#include "admin/text/text.h"
#include "admin/requests/targets.h"

#include "common/base/banned.h"

static bool find_target_at(const struct msg_status_r *s, struct slice address,
                           struct rec_target_status *ret)
{
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, ret);)
        if (ret->state != TARGET_OUT && is_one_machine(ret->address, address))
            return true;
    return false;
}

bool is_metadata_only(const struct msg_status_r *s, const struct rec_meta_status *m)
{
    struct rec_target_status t;
    return m->metadata_only && !find_target_at(s, m->address, &t);
}

/* Returns "" if the name is not known, or if the address is the loopback one of `cairn dev`. */
const char *meta_machine_name(const struct msg_status_r *s, const struct rec_meta_status *m,
                              char ret_name[TARGET_NAME_MAX])
{
    struct rec_target_status t;
    if (find_target_at(s, m->address, &t))
        return server_name(s, &t, ret_name);
    return escape_text(machine_of(m->address).size ? m->machine : slice_str(""), ret_name,
                       TARGET_NAME_MAX);
}

bool target_set_has_meta(const struct target_set *set, uint32_t node)
{
    for (unsigned i = 0; i < set->meta_count; i++)
        if (set->metas[i] == node)
            return true;
    return false;
}

/* Finds the metaserver of the metadata-only machine `word`; *ret_node is 0 if there is none. Two
 * machines can have one name, while a new one replaces an old one. That is an error. */
static int find_machine(const struct msg_status_r *s, const char *word, uint32_t *ret_node,
                        struct err_text *why)
{
    struct rec_meta_status m;
    char number[TEXT_SIZE];
    uint32_t node = 0;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);) {
        (void)snprintf(number, sizeof number, "m%u", m.node);
        if (!is_metadata_only(s, &m) ||
            (strcmp(word, number) != 0 && !slice_equal(m.machine, slice_str(word))))
            continue;
        if (node != 0)
            return err_set(ERR_INVALID, why, "two servers are named %.60s; specify m%u or m%u",
                           word, node, m.node);
        node = m.node;
    }
    *ret_node = node;
    return 0;
}

static bool names_a_server(const struct msg_status_r *s, const char *name, struct err_text *why)
{
    struct target_set unused;
    return targets_choose(s, &name, 1, false, &unused, why) != -ERR_NO_ENTRY;
}

/* Turns names into a set. Each name is tried first as a server with disks, and then as a
 * metadata-only machine. A name that is neither stays among `servers`, so that the last
 * targets_choose reports it. ret_set->text gets all names as they were given. */
int machines_choose(const struct msg_status_r *s, const char *const *names, unsigned name_count,
                    struct target_set *ret_set, struct err_text *why)
{
    const char *servers[TARGETS_CHOSEN_MAX] = {NULL};
    struct target_set metadata_only = {0};
    unsigned count = 0;
    if (name_count > TARGETS_CHOSEN_MAX)
        return err_set(ERR_LIMIT, why, "you can specify at most %d servers at once",
                       TARGETS_CHOSEN_MAX);
    for (unsigned i = 0; i < name_count; i++) {
        uint32_t node = 0;
        size_t size = strlen(metadata_only.text);
        (void)snprintf(metadata_only.text + size, sizeof metadata_only.text - size, "%s%s",
                       i ? " " : "", names[i]);
        int status = names_a_server(s, names[i], why) ? 0 : find_machine(s, names[i], &node, why);
        if (status != 0)
            return status;
        if (node == 0)
            servers[count++] = names[i];
        else if (!target_set_has_meta(&metadata_only, node) &&
                 metadata_only.meta_count < METAS_CHOSEN_MAX)
            metadata_only.metas[metadata_only.meta_count++] = node;
    }
    int status = targets_choose(s, servers, count, false, ret_set, why);
    if (status != 0)
        return status;
    ret_set->meta_count = metadata_only.meta_count;
    memcpy(ret_set->metas, metadata_only.metas, sizeof metadata_only.metas);
    memcpy(ret_set->text, metadata_only.text, sizeof metadata_only.text);
    return 0;
}
