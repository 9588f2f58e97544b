/* Judges the results of cold rules by the chunk maps that a client gets; see policies.h. */
#include "config.h"
#include "tests/sim/cluster/policies.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/workload.h"

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : "";
}

/* True if each job has reported success. A job that waits for a disk or for space is cancelled. */
static bool apply_rules(void)
{
    json_t *rules = ask("storage ls"), *rule, *job;
    bool is_done = true;
    size_t i;
    json_array_foreach(rules, i, rule) if (text_of(rule, "cold_rule")[0]) is_done &=
        run_on(site.admin, 5 * MINUTE, "cairn storage set cairn:%s --bwlimit 0 --wait",
               text_of(rule, "path"))
            .status == EXIT_GOOD;
    json_t *jobs = ask("job ls");
    json_array_foreach(jobs, i, job) if (is_running_job(job))(void)
        CAIRN("job cancel %s", text_of(job, "job"));
    is_done &= json_array_size(rules) > 0;
    json_decref(rules);
    json_decref(jobs);
    return is_done;
}

static void judge_file(const char *path)
{
    json_t *rows = ask("storage get -r cairn:%s", path), *row = json_array_get(rows, 0), *one;
    const char *rule = text_of(row, "cold_rule");
    bool has_code = strchr(rule, '+') != NULL, is_excused = false;
    size_t i;
    json_array_foreach(json_object_get(row, "states"), i, one)
    {
        const char *state = text_of(one, "state");
        is_excused |= strncmp(state, "too ", 4) == 0;
        if (strncmp(state, "too ", 4) != 0 &&
            strcmp(state, has_code ? "erasure-coded" : "replicated") != 0 &&
            strcmp(state, "cold, no rule") != 0)
            world_fail("all jobs have succeeded, but %s is %s", path, state);
    }
    /* Chunks behind the end of a file are only reserved. */
    if (has_code && !is_excused && json_array_size(json_object_get(row, "states")) > 0 &&
        number_of(row, "cold_chunks") == 0)
        world_fail("%s is said to be cold, but its chunk map has no parts", path);
    count(EVENT_policy_checked);
    json_decref(rows);
}

void verdict_on_policies(void)
{
    char path[TEXT_SIZE];
    if (site.codes[0] == 0)
        return;
    world_sleep_us(MINUTE); /* the longest age of a rule */
    if (!apply_rules())
        return;
    for (const struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++)
        for (unsigned i = 0; i < shelf->file_count; i++) {
            const char *name = shelf->files[i]->name;
            (void)snprintf(path, sizeof path, "/%s/%s/%s", era.name, shelf->workload->name, name);
            if (mount_call(site.clients[0], CALL(lookup, .inode = shelf->inode, .name = name)) == 0)
                judge_file(path);
        }
}
