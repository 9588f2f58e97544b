/* Judges the results of cold rules; see policies.h. It derives each file's policy by itself, from
 * the rules of all its names, and compares that with the places of its chunks. */
#include "config.h"
#include "tests/sim/cluster/policies.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/drill.h"

/* One name of a file. */
struct name {
    char path[TEXT_SIZE];
    uint64_t inode;
    const char *rule; /* as `storage ls` prints it; "" if none applies */
};

struct names {
    struct name *at;
    unsigned count;
};

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : "";
}

/* True if each job has ended by itself. One that waits for a disk or for space is cancelled. */
static bool apply_rules(const json_t *rules)
{
    json_t *rule, *job;
    bool is_done = true;
    size_t i;
    json_array_foreach(rules, i, rule)
    {
        if (!text_of(rule, "cold_rule")[0])
            continue;
        int status = run_on(site.admin, 5 * MINUTE, "cairn storage set cairn:%s --bwlimit 0 --wait",
                            text_of(rule, "path"))
                         .status;
        is_done &= status == EXIT_GOOD || status == EXIT_PARTIAL;
    }
    json_t *jobs = ask("job ls");
    json_array_foreach(jobs, i, job) if (is_running_job(job))(void)
        CAIRN("job cancel %s", text_of(job, "job"));
    json_decref(jobs);
    return is_done;
}

/* The list has each directory before those below it. */
static const char *rule_of(const json_t *rules, const char *path)
{
    const char *found = "";
    json_t *rule;
    size_t i;
    json_array_foreach(rules, i, rule)
    {
        const char *above = text_of(rule, "path");
        size_t size = strlen(above);
        if (text_of(rule, "cold_rule")[0] && strncmp(path, above, size) == 0 &&
            (size == 1 || path[size] == '/'))
            found = text_of(rule, "cold_rule");
    }
    return found;
}

static struct names find_names(const json_t *rules)
{
    struct names all = {NULL, 0};
    for (const struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++)
        for (unsigned i = 0; i < shelf->file_count; i++) {
            struct call *lookup =
                CALL(lookup, .inode = shelf->inode, .name = shelf->files[i]->name);
            if (mount_call(site.clients[0], lookup) != 0)
                continue;
            all.at = xrealloc(all.at, (all.count + 1) * sizeof *all.at);
            struct name *n = &all.at[all.count++];
            (void)snprintf(n->path, sizeof n->path, "/%s/%s/%s", era.name, shelf->workload->name,
                           lookup->name);
            n->inode = lookup->attr.inode;
            n->rule = rule_of(rules, n->path);
        }
    return all;
}

/* `none` wins over a code, and of two codes the one with more parity wins. */
static unsigned rank_of(const char *rule)
{
    return !rule[0] ? 0 : rule[1] == '+' ? (unsigned)(rule[2] - '0') : PARITY_MAX + 1;
}

static bool rule_names(const char *rule, uint8_t layout)
{
    struct layout_text code = layout_text(layout);
    size_t size = strlen(code.text);
    if (!layout_is_cold(layout))
        return strncmp(rule, "none", 4) == 0;
    return strncmp(rule, code.text, size) == 0 && strncmp(rule + size, " on ", 4) != 0;
}

/* True if a rule of the highest rank asks for this layout, or the file has no rule. */
static bool is_asked_for(const struct names *all, uint64_t inode, uint8_t layout)
{
    unsigned best = 0, best_with_layout = 0;
    for (const struct name *n = all->at; n < all->at + all->count; n++) {
        unsigned rank = n->inode == inode ? rank_of(n->rule) : 0;
        best = rank > best ? rank : best;
        if (rank > best_with_layout && rule_names(n->rule, layout))
            best_with_layout = rank;
    }
    return best == best_with_layout;
}

/* Chunks behind the end of a file are only reserved. */
static bool meets_policy(const struct names *all, const struct name *n)
{
    json_t *said = ask("file locate cairn:%s", n->path), *copy;
    bool is_met = true;
    size_t i;
    json_array_foreach(json_object_get(said, "copies"), i, copy) is_met &=
        number_of(copy, "offset") >= number_of(said, "size") ||
        is_asked_for(all, n->inode, (uint8_t)strtoul(text_of(copy, "shard"), NULL, 10));
    json_decref(said);
    return is_met;
}

/* True if its policy is a code that survives more disks than one of its chunks does. */
static bool is_less_durable(const struct names *all, const struct name *n)
{
    json_t *said = ask("file locate cairn:%s", n->path), *copy;
    unsigned parity = 0;
    bool is_less = false;
    size_t i;
    for (const struct name *one = all->at; one < all->at + all->count; one++)
        if (one->inode == n->inode && rank_of(one->rule) > parity)
            parity = rank_of(one->rule);
    json_array_foreach(json_object_get(said, "copies"), i, copy)
    {
        uint8_t layout = (uint8_t)strtoul(text_of(copy, "shard"), NULL, 10);
        is_less |= number_of(copy, "offset") < number_of(said, "size") &&
                   layout_copies(layout) < layout_needed(layout) + parity;
    }
    json_decref(said);
    return is_less && parity <= PARITY_MAX;
}

/* Some state of its chunks must give the reason. Health reports "shared files that are less
 * durable than their rule asks". */
static void judge_reason(const struct names *all, const struct name *n, bool have_jobs_ended)
{
    json_t *rows = ask("storage get -r cairn:%s", n->path), *one;
    bool has_reason = false;
    size_t i;
    json_array_foreach(json_object_get(json_array_get(rows, 0), "states"), i, one)
    {
        const char *state = text_of(one, "state");
        bool is_stuck = strcmp(state, "shared") == 0 || strcmp(state, "no space") == 0;
        if (is_stuck && (strcmp(state, "shared") != 0 || is_less_durable(all, n)))
            AWAIT(health_says("POLICY_UNMET"));
        has_reason |= is_stuck || strncmp(state, "too ", 4) == 0 ||
                      strcmp(state, "more durable now") == 0 ||
                      (!have_jobs_ended && strcmp(state, "due") == 0);
    }
    if (!has_reason)
        world_fail("%s does not meet its policy: %s", n->path, json_dumps(rows, 0));
    json_decref(rows);
}

void verdict_on_policies(void)
{
    if (site.codes[0] == 0)
        return;
    world_sleep_us(MINUTE); /* the longest age of a rule */
    json_t *rules = ask("storage ls");
    /* Twice, because a copy for one rule can change the votes for another. */
    bool have_jobs_ended = apply_rules(rules) && apply_rules(rules);
    struct names all = find_names(rules);
    for (const struct name *n = all.at; n < all.at + all.count; n++)
        if (meets_policy(&all, n))
            count(EVENT_policy_checked);
        else
            judge_reason(&all, n, have_jobs_ended);
    free(all.at);
    json_decref(rules);
}
