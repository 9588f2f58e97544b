#!/bin/bash
# All metaservers and the command are killed at random points of a migration, also of a repeated one. Running the command again
# completes it, and nothing is lost. KILLS= in all, SEED= of the points.
# shellcheck disable=SC2016 # eval expands them
# shellcheck source=tests/lib/integration.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin t0263-migration-killed
# shellcheck source=tests/lib/archives.sh
. "$lib/archives.sh"
archive=$top/tests/golden/0.8.0-killed.tar.xz
RANDOM=${SEED:=$RANDOM}
echo "# SEED=$SEED"

# Each step that makes or moves a name, or flushes one, adds a byte to $STEPS. The step number $KILL_AT ends its process.
cat > "$work/steps.c" << 'C'
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static void step(void)
{
    int fd = open(getenv("STEPS"), O_WRONLY | O_APPEND);
    if (write(fd, "", 1) == 1 && lseek(fd, 0, SEEK_CUR) == atoi(getenv("KILL_AT")))
        raise(SIGKILL);
    close(fd);
}
int fsync(int fd) { step(); return syscall(SYS_fsync, fd); }
int mkdir(const char *path, mode_t mode) { step(); return syscall(SYS_mkdirat, AT_FDCWD, path, mode); }
int renameat2(int from, const char *old, int to, const char *new, unsigned flags) { step(); return syscall(SYS_renameat2, from, old, to, new, flags); }
int renameat(int from, const char *old, int to, const char *new) { return renameat2(from, old, to, new, 0); }
int rename(const char *old, const char *new) { return renameat2(AT_FDCWD, old, AT_FDCWD, new, 0); }
C
check "a counter of steps is made" cc -shared -fPIC -o "$work/steps.so" "$work/steps.c"

step_count() { stat -c %s "$work/steps"; }
# try_until STEP: true if the migration has ended before that step. Nothing runs afterwards.
try_until() {
    local command
    : > "$work/steps"
    : > "$work/said"
    STEPS=$work/steps KILL_AT=$1 LD_PRELOAD=$work/steps.so "$cairn" dev start m1 m2 m3 > /dev/null 2>&1
    timeout 120 "$cairn" upgrade finish --yes > "$work/said" 2>&1 &
    command=$!
    # The chunkservers, for which the command waits at its end, do not run.
    while kill -0 $command 2> /dev/null && [ "$(step_count)" -lt "$1" ] && ! grep -q '^Waiting for all' "$work/said"; do sleep 0.02; done
    kill $command 2> /dev/null
    wait $command
    "$cairn" dev kill all > /dev/null 2>&1
    [ "$(step_count)" -lt "$1" ]
}
has_old_files() { for node in m1 m2 m3; do metadata_in "$D/$node/data/before-migration.1" | diff "$work/$node" - || return; done; }
has_no_remains() { ! find "$D"/m?/data -path '*/migration.*/*' -o -name before-migration.2 | grep .; }

unpack "$archive"
for node in m1 m2 m3; do metadata_in "$D/$node/data" > "$work/$node"; done
check "a whole migration is measured" try_until 100000
steps=$(step_count) kills=0
echo "# it has $steps steps"
while [ $kills -lt "${KILLS:-20}" ] && [ "$failed_steps" = 0 ]; do
    unpack "$archive"
    points=()
    # A repeated migration has fewer steps left.
    for most in "$steps" $((steps / 3)) $((steps / 3)) $((steps / 10)); do
        point=$((1 + RANDOM % most))
        try_until $point || points+=("$point")
    done
    kills=$((kills + ${#points[@]}))
    check "after kills at the steps ${points[*]}, the command completes it" migrate
    check "nothing is lost" eval 'is_as_listed && is_sound && has_three_voters'
    check "the old files are whole" eval 'has_old_files && has_no_remains'
done
