#!/bin/bash
# Bulk copies: `cairn cp` against `cp -a` through a mount, with many small files and a few large ones.
#   tests/bench/copy.sh [BUILD]      FILES=20000 LARGE=1 MIB=1024 SKIP_MOUNT=1
# For each copy: seconds, files or MiB a second, and CPU-seconds of the client and all servers, which also tell on a busy machine. Needs root.
set -u
here=$(cd "$(dirname "$0")" && pwd)
build=$(cd "${1:-$here/../../build/release}" && pwd)
files=${FILES:-20000} large=${LARGE:-1}
mib=$((large * ${MIB:-1024}))
work=$(mktemp -d "${TMPDIR:-/var/tmp}/cairn-copy-bench.XXXXXX")
cairn=$build/tools/cairn M=$work/mnt
export CAIRN_CLUSTER=$work/cluster
mkdir "$M" "$work/small" "$work/large"
trap '"$cairn" dev down --dir "$CAIRN_CLUSTER" > /dev/null 2>&1; rm -rf "$work"' EXIT
"$cairn" dev up --dir "$CAIRN_CLUSTER" --mount "$M" > /dev/null || exit 1
python3 - "$work/small" "$files" <<'P'
import os, random, sys
random.seed(1)
for file in range(int(sys.argv[2])):
    directory = "%s/d%d" % (sys.argv[1], file // 100)
    os.makedirs(directory, exist_ok=True)
    with open("%s/f%d" % (directory, file), "wb") as out:
        out.write(os.urandom(random.randrange(1024, 8192)))
P
for i in $(seq "$large"); do head -c "$((mib / large))M" /dev/urandom > "$work/large/$i"; done
# cpu: hundredths of a second that the daemons and the mount have used
cpu() {
    grep -lsa "$CAIRN_CLUSTER" /proc/[0-9]*/cmdline | sed 's/cmdline/stat/' | xargs cat 2> /dev/null |
        sed 's/.*) //' | awk '{ sum += $12 + $13 } END { print sum }'
}
# copy NAME COUNT UNIT COMMAND...
copy() {
    local name=$1 count=$2 unit=$3 before begun took own; shift 3
    sync; before=$(cpu) begun=$(date +%s%N)
    own=$({ TIMEFORMAT='%U %S'; time "$@" > /dev/null 2> "$work/said"; } 2>&1) || { tail -3 "$work/said"; exit 1; }
    took=$((($(date +%s%N) - begun) / 1000000))
    awk -v name="$name" -v count="$count" -v unit="$unit" -v ms="$took" -v servers="$(($(cpu) - before))" -v own="$own" 'BEGIN {
        split(own, t, " ")
        printf "%-28s %7.1f s %8.0f %s/s %7.1f CPU-s\n", name, ms / 1000, count * 1000 / ms, unit, servers / 100 + t[1] + t[2] }'
}
copy "cairn cp -r, in" "$files" files "$cairn" cp -r "$work/small" cairn:/small
copy "the same again" "$files" files "$cairn" cp -r "$work/small/." cairn:/small
copy "cairn cp -r, out" "$files" files "$cairn" cp -r cairn:/small "$work/small-back"
copy "cairn cp -r, within" "$files" files "$cairn" cp -r cairn:/small cairn:/small2
copy "cairn rm -r" "$files" files "$cairn" rm -r cairn:/small2
copy "cairn cp, in" "$mib" MiB "$cairn" cp -r "$work/large" cairn:/large
copy "cairn cp, out" "$mib" MiB "$cairn" cp -r cairn:/large "$work/large-back"
[ -z "${SKIP_MOUNT:-}" ] || exit 0
copy "cp -a, in by the mount" "$files" files cp -a "$work/small" "$M/small-cp"
copy "cp -a, out by the mount" "$files" files cp -a "$M/small-cp" "$work/small-cp"
copy "cp -a, in by the mount" "$mib" MiB cp -a "$work/large" "$M/large-cp"
copy "cp -a, out by the mount" "$mib" MiB cp -a "$M/large-cp" "$work/large-cp"
