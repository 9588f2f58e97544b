#!/bin/bash
# Builds Cairn and tests it. Needs Debian 12 and root (missing packages are installed).
#   ./check.sh         in minutes, with sanitizers: lint, unit tests, a slice of each simulator, some real clusters
#   ./check.sh full    every test and every planted bug once, static analysis, and a short run of each fuzzer
#   ./check.sh soak    for hours: many seeds and rounds (tests/parts/soak.sh)
# Words behind that choose parts (lint, unit, sim, integration, plants, analysis, fuzz) or tests: ./check.sh full unit t0003
# CAIRN_BUILD=DIRECTORY tests a build that is there: nothing is installed or built.
# The last line is "N passed, N failed, N skipped". A skip fails `full` and `soak`.
set -u
shopt -s extglob
cd "$(dirname "$0")" || exit 1
check=quick
case ${1:-} in full | soak) check=$1; shift ;; esac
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
full) parts="lint integration unit analysis fuzz sim plants" ;;
soak) parts="soak integration analysis fuzz plants" ;;
esac
if [ -z "${CAIRN_BUILD:-}" ]; then
    parts="build $parts"
    sh packaging/install-packages.sh "$([ $check = quick ] && echo check || echo full)" || exit 1
    [ -x configure ] && [ configure -nt configure.ac ] && [ configure -nt Makefile.am ] || ./autogen.sh > "$log" 2>&1 || { tail -20 "$log"; exit 1; }
fi

# job NAME LANE LIMIT-SECONDS NEEDS COMMAND...: see tests/lib/pool.py
job() { local IFS=$'\t'; echo "$*"; }
lane_of() { # PROGRAM: one that knows no clock can be as slow as others make it
    case ${1##*/} in
    sim-* | test-history | test-common-@(base|wire|ring) | test-metaserver-@(raft|fs|cluster|leases|private) | test-chunkserver-chain) echo computes ;;
    *) echo waits ;;
    esac
}
jobs=$(for part in $parts; do . "tests/parts/$part.sh" || exit; done) || exit 1
exec tests/lib/pool.py "$log" $check "$@" <<< "$jobs"
