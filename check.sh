#!/bin/bash
# Builds Cairn and tests it. Needs Debian 12 and root (missing packages are installed).
#   ./check.sh          in minutes, with sanitizers: lint, unit tests, a slice of each simulator, some real clusters
#   ./check.sh full     all unit tests, simulators and clusters; planted bugs and clang-tidy where something has changed
#   ./check.sh release  all of full for all files, packages, upgrades, other compilers, fuzzers; then all of soak
#   ./check.sh soak     for hours: many seeds and rounds. It goes on where it stopped; MINUTES= begins no job after that time
# Words behind that choose parts (lint, unit, sim, integration, plants, analysis, fuzz), subjects (the directories of
# tests/integration) or tests: ./check.sh full sharing t0003
# CAIRN_BUILD=DIRECTORY tests a build that is there: nothing is installed or built.
# The last line is "N passed, N failed, N skipped". A skip fails all but the first of these checks.
set -u
shopt -s extglob
cd "$(dirname "$0")" || exit 1
check=quick
case ${1:-} in full | release | soak) check=$1; shift ;; esac
out=${CAIRN_BUILD_DIR:-${CAIRN_BUILD:-$PWD/build}}
mkdir -p "$out" || exit 1
log=$out/check.log
asan=${CAIRN_BUILD:-$out/asan} release=${CAIRN_BUILD:-$out/release}
export ASAN_OPTIONS=detect_leaks=1:abort_on_error=1 UBSAN_OPTIONS=print_stacktrace=1
export CAIRN_RELEASE=$release CAIRN_ASAN=$asan

# With more clusters at a time the long checks end no sooner, and their timers slip.
[ $check = quick ] || export WAITERS=${WAITERS:-$((2 * $(nproc)))}

case $check in
quick) parts="lint unit integration sim" ;;
full) parts="lint integration unit analysis sim plants" ;;
release) parts="lint integration unit analysis fuzz sim plants" ;;
soak) parts="soak integration analysis fuzz plants" ;;
esac
if [ -z "${CAIRN_BUILD:-}" ]; then
    parts="build $parts"
    sh packaging/install-packages.sh "$([ $check = quick ] && echo check || echo full)" || exit 1
    [ -x configure ] && [ configure -nt configure.ac ] && [ configure -nt Makefile.am ] || ./autogen.sh > "$log" 2>&1 || { tail -20 "$log"; exit 1; }
fi

# `full` leaves out what cannot have changed since a commit that has passed: the last green run here, or else the last release.
# Without a history, and in the other checks, $since is empty: everything runs.
head=$(git rev-parse HEAD 2> /dev/null) since=
if [ $check = full ] && [ -n "$head" ]; then
    since=$(git rev-parse -q --verify "$(cat "$out/green" 2> /dev/null)^{commit}" ||
        git log -1 --format=%H --diff-filter=A --min-parents=1 -- tests/golden/releases/\*.tar.xz)
fi

# job NAME LANE LIMIT-SECONDS NEEDS COMMAND...: see tests/lib/pool.py
job() { local IFS=$'\t'; echo "$*"; }
lane_of() { # PROGRAM: one that knows no clock can be as slow as others make it
    case ${1##*/} in
    sim-* | test-history | test-common-@(base|wire|ring) | test-metaserver-@(raft|fs|cluster|leases|private) | test-chunkserver-chain) echo computes ;;
    *) echo waits ;;
    esac
}
subject_of() { # PROGRAM or SCRIPT
    case $1 in
    tests/integration/*) basename "${1%/*}" ;;
    *test-client | *test-metaserver-@(leases|private) | *sim-@(leases|deleg|behind)) echo sharing ;;
    *test-metaserver-jobs | *test-metaserver-cluster | *test-tools | *sim-planner) echo admin ;;
    *test-metaserver* | *test-history | *sim-@(raft|meta)) echo meta ;;
    *test-common-@(net|wire)) echo network ;;
    *test-fuse) echo posix ;;
    *sim-pause) echo space ;;
    *) echo data ;;
    esac
}
jobs=$(for part in $parts; do . "tests/parts/$part.sh" || exit; done) || exit 1
[ $check != soak ] || export PASSED=$out/soak.passed
[ $check != quick ] && [ $check != soak ] && [ $# -eq 0 ] || exec tests/lib/pool.py "$log" $check "$@" <<< "$jobs"

tests/lib/pool.py "$log" $check <<< "$jobs" || exit
echo "$head" > "$out/green"
[ $check = release ] || exit 0
mv "$log" "$out/release.log"
rm -f "$out/soak.passed"
exec ./check.sh soak
