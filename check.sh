#!/bin/bash
# Builds Cairn and tests it. Needs Debian 12 and root (missing packages are installed), and micromamba for three linters.
#   ./check.sh          in minutes, with sanitizers: lint, unit tests, a slice of each simulator, three real clusters
#   ./check.sh full     more of each; other clusters and changed plants in turn; clang-tidy where something has changed
#   ./check.sh kernels  the mount's tests on Linux 5.10, 6.1 and 6.12, in virtual machines; after a change in fuse/ or client/
#   ./check.sh release  all clusters without packages, whole unit tests and small simulators, fuzzers. It records that the sources
#                       can be released, if this has passed within a day: ./check.sh soak storms packages kernels threads analysis
#   ./check.sh ports    other systems, compilers and programs: Debian 11 and 13, rpm, clang, arm64, gateways
#   ./check.sh soak     those five parts; then for hours new seeds, many rounds, and all plants. It resumes; MINUTES= limits it
#   ./check.sh mutants  for hours: whether the tests catch 200 one-line changes of the code that guards data; SEED=, COUNT=, SUBJECT=
#   ./check.sh commits  each commit that is not yet pushed builds; BASE= names another start
#   ./check.sh coverage which lines the unit tests and the simulators run, by directory
# Words behind that choose parts (such as lint, unit, sim, integration, plants), subjects (the directories of
# tests/integration) or tests: ./check.sh full sharing t0003
# A job that has passed with the same inputs does not run again, unless AGAIN=1.
# CAIRN_BUILD=DIRECTORY tests a build that is there: nothing is installed or built.
# The last line is "N passed, N failed, N skipped". A skip fails all but the first and the last of these checks.
set -u
shopt -s extglob
cd "$(dirname "$0")" || exit 1
check=quick
case ${1:-} in full | kernels | release | ports | soak | mutants | commits | coverage) check=$1; shift ;; esac
words=("$@")
out=${CAIRN_BUILD_DIR:-${CAIRN_BUILD:-$PWD/build}}
mkdir -p "$out" || exit 1
out=$(cd "$out" && pwd)
log=$out/check.log
[ -z "${CAIRN_BUILD:-}" ] || CAIRN_BUILD=$(realpath "$CAIRN_BUILD")
asan=${CAIRN_BUILD:-$out/asan} release=${CAIRN_BUILD:-$out/release}
[ $check != coverage ] || asan=${CAIRN_BUILD:-$out/coverage} # it runs what the quick check runs under ASan
export ASAN_OPTIONS=detect_leaks=1:abort_on_error=1 UBSAN_OPTIONS=print_stacktrace=1
# ASan holds back freed memory to find its later use. Its default of 256 MB makes page faults a sixth of the quick check's tests.
[ $check != quick ] || ASAN_OPTIONS+=:quarantine_size_mb=32
export CAIRN_RELEASE=$release CAIRN_ASAN=$asan

case $check in
quick) parts="lint sim storms unit integration" ;;
full) parts="lint integration unit threads analysis sim storms plants" ;;
kernels) parts="kernels" ;;
release) parts="lint fuzz integration unit sim storms" ;;
ports) parts="integration" ;;
soak) parts="kernels integration threads storms analysis soak fuzz plants" ;;
mutants) parts="mutants" ;;
commits) parts="commits" ;;
coverage) parts="sim storms unit coverage"; export AGAIN=1 ;;
esac
# With words, the counts add to those of the last run.
[ "$check/${words[*]}" != coverage/ ] || [ ! -d "$asan" ] || find "$asan" -name '*.gcda' -delete
[ "$(id -u)" = 0 ] || echo "# not root: the tests that need a mount or a loop device are skipped, and listed at the end"
[[ -z ${CAIRN_BUILD:-} || $check = @(quick|kernels|ports|coverage) ]] || echo "# CAIRN_BUILD: TSan and the fuzzers need builds of their own, and are left out"
if [ -z "${CAIRN_BUILD:-}" ]; then
    parts="build $parts"
    case $check in quick | commits | coverage) packages=check ;; kernels | mutants | ports) packages=$check ;; *) packages=full ;; esac
    sh packaging/install-packages.sh $packages || exit 1
    [ -x configure ] && [ configure -nt configure.ac ] && [ configure -nt Makefile.am ] || ./autogen.sh > "$log" 2>&1 || { tail -20 "$log"; exit 1; }
fi

# `full` takes plants and files for clang-tidy only if they differ from the last release. Without a history, and in the other
# checks, $since is empty: all are taken.
since=
[ $check != full ] || since=$(git log -1 --format=%H --diff-filter=A --min-parents=1 -- "$(printf '%s\n' tests/golden/releases/*.tar.xz | sort -V | tail -1)" 2> /dev/null)

# Each commit has 1,000 seeds of its own, so that no two soaks play the same ones. FIRST_SEED= replays those of another.
first_seed=${FIRST_SEED:-$((16#0$(git rev-parse HEAD 2> /dev/null | cut -c1-5) * 1000 + 1000))}
[ $check != soak ] || echo "# new seeds begin at $first_seed; to play them again: FIRST_SEED=$first_seed ./check.sh soak ${words[*]}"
[ $check != release ] || export CAIRN_DEFAULT_SEED=1 # for the tests that would draw one

# [stamp=HASH] job NAME QUEUE LIMIT-SECONDS NEEDS INPUTS COMMAND...: see tests/lib/pool.py
job_names=
job() { [[ $1 = build/* ]] || job_names+=" $1"; local IFS=$'\t'; echo "${*:1:5}$IFS${stamp:-}$IFS${*:6}"; }
shuffled() { sort -R --random-source=<(git rev-parse HEAD 2>&1; echo "the order without a history"); } # anew for each commit
# Inputs: the daemons and tools of a build; and those with the helpers of scripts.
programs_of() { echo "$1"/{metaserver,chunkserver,fuse,tools,csi}; }
script_programs_of() { echo "$(programs_of "$1")" "$1"/tests/{lib,history,integration}; }
script_inputs() { # SCRIPT: what it reads in the tree. The programs stand for their sources
    local directory=${1%/*}
    if [ "${directory##*/}" = packages ]; then # they build the tree, and some run its unit tests
        echo "* !tests/integration/*.sh !tests/integration/*.py !tests/plants/*.txt $directory/* !$directory/t0* $1"
    else
        echo "*/* !docs/* !tests/* tests/golden/* tests/lib/* $directory/* !*.[ch] !*.mk !tests/lib/pool* !$directory/t0* $1" \
            "$(grep -oP '\$top/\K(?!build/)[\w./-]+' "$1" | sed 's/$/*/' | tr '\n' ' ')"
    fi
}
in_world=$(grep -r --include=local.mk '^IN_WORLD +=' tests | sed 's|local.mk:.*%D%/||; s|.* ||' | sort | tr '\n' ' ')
is_in_world() { [[ $in_world = *"/${1##*/} "* ]]; } # PROGRAM
unit_inputs() { # BUILD PROGRAM
    is_in_world "$2" && { echo "$1/$2 tests/world/run.sh"; return; }
    local inputs="$1/$2 tests/golden/messages.txt tests/lib/own_network.sh"
    case ${2##*/} in # only these are known to start no other program of the build
    sim-* | test-history | test-common-* | test-metaserver-@(raft|fs|cluster|leases|store*) | test-chunkserver-@(chain|store*)) echo "$inputs" ;;
    *) echo "$inputs $(programs_of "$1") $1/${2%/*}" ;;
    esac
}
inputs_of() { # BUILD PROGRAM or SCRIPT
    case $2 in
    *.sh) echo "$(script_inputs "$2") $(script_programs_of "$1")" ;;
    *) unit_inputs "$@" ;;
    esac
}
queue_of() { # PROGRAM: one that knows no clock can be as slow as others make it
    is_in_world "$1" && { echo computes; return; }
    case ${1##*/} in
    t0*) echo clusters ;;
    *-timed | test-fuse) echo waits ;;
    *) echo computes ;;
    esac
}
subject_of() { # PROGRAM or SCRIPT
    case $1 in
    tests/integration/*) basename "${1%/*}" ;;
    *test-client | *test-metaserver-leases | *sim-deleg) echo sharing ;;
    *test-metaserver-jobs | *test-metaserver-cluster | *test-tools* | *sim-planner) echo admin ;;
    *test-metaserver* | *test-history | *sim-@(raft|meta)) echo meta ;;
    *test-common-@(net*|wire)) echo network ;;
    *test-fuse) echo posix ;;
    *sim-@(cluster|mirror)) echo storm ;;
    *) echo data ;;
    esac
}
[[ $check = @(quick|mutants|commits|coverage) ]] || parts="linux $parts"
jobs=$(for part in $parts; do . "tests/parts/$part.sh" || exit; done) || exit 1
exec tests/lib/pool.py "$out" tests/parts/budgets.txt $check "${words[@]}" <<< "$jobs"
