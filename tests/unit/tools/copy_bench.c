/* The engine of a copy between two directories of this machine. */
#define _GNU_SOURCE
#include "tests/unit/tools/copy_bench.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"

char bench_top[] = "/tmp/cairn-copy-XXXXXX";
void (*bench_prepare)(struct side *side);
static char here[4096];

struct bench {
    struct loop *loop;
    struct tasks *tasks;
    struct side side;
    struct bulk_copy copy;
    int status;
};

static void stop(void *arg)
{
    struct bench *b = arg;
    loop_stop(b->loop);
}

static void run_main(void *arg)
{
    struct bench *b = arg;
    struct copy_top one = {.name = "from", .target = "to", .mode = S_IFDIR};
    CHECK(side_local_top(&b->side, ".", &one.from) == 0);
    one.to = one.from;
    b->status = copy_run(&b->copy, &one, 1);
    dir_drop(one.from);
    loop_post(b->loop, stop, b);
}

struct copy_counts copy_with(const struct copy_options *options, unsigned open_max, int *ret_status)
{
    struct bench b = {.loop = loop_create()};
    b.tasks = tasks_create(b.loop, 4);
    const struct client_caller who = {.uid = geteuid(), .gid = getegid()};
    struct shares shares;
    CHECK(shares_divide(0, &shares, NULL) == 0);
    side_local_init(&b.side, b.tasks, &who, open_max ? open_max : shares.dirs);
    if (bench_prepare)
        bench_prepare(&b.side);
    copy_init(&b.copy, b.tasks, options, &shares);
    task_start(b.tasks, run_main, &b);
    loop_run(b.loop);
    loop_adopt(b.loop);
    tasks_destroy(b.tasks);
    copy_release(&b.copy);
    loop_destroy(b.loop);
    *ret_status = b.status;
    return b.copy.counts;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    (void)st, (void)kind, (void)ftw;
    return remove(path);
}

void bench_begin(void)
{
    CHECK(getcwd(here, sizeof here) != NULL);
    memcpy(bench_top + sizeof bench_top - 7, "XXXXXX", 6);
    CHECK(mkdtemp(bench_top) && chdir(bench_top) == 0 && mkdir("from", 0755) == 0);
}

void bench_end(void)
{
    bench_prepare = NULL;
    CHECK(chdir(here) == 0 && nftw(bench_top, remove_one, 50, FTW_DEPTH | FTW_PHYS) == 0);
}

void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    CHECK(file && fputs(text, file) >= 0 && fclose(file) == 0);
}

bool holds(const char *path, const char *text)
{
    char got[100] = "";
    FILE *file = fopen(path, "re");
    size_t size = file ? fread(got, 1, sizeof got - 1, file) : 0;
    if (file)
        (void)fclose(file);
    got[size] = '\0';
    return file && strcmp(got, text) == 0;
}
