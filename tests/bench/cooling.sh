#!/bin/bash
# What erasure coding costs: cooling.sh BUILD. CPU-seconds of all daemons for each GiB that gets the code 4+2, then 3+2, and then
# replicas again. With all traffic encrypted, and as it is by itself on one machine: in clear after the hellos. MIB=1024. As root.
set -u
cairn=$(cd "$1" && pwd)/tools/cairn MIB=${MIB:-1024}
work=$(mktemp -d "${BENCH_DIR:-/var/tmp}/cairn-cooling.XXXXXX")
D=$work/cluster M=$work/mnt
mkdir "$M"
trap '"$cairn" dev down --dir "$D" > /dev/null 2>&1; rm -rf "$work"' EXIT
cpu_s() { cat $(cat "$D"/*/pid | sed 's|.*|/proc/&/stat|') | awk -v t="$(getconf CLK_TCK)" '{ s += $14 + $15 } END { print s / t }'; }
convert() { # NAME CODE
    local from start=$SECONDS
    from=$(cpu_s)
    "$cairn" storage set "$M/archive" --cold $2 --force --wait > "$work/said" 2>&1 || { cat "$work/said"; exit 1; }
    awk -v n="$1" -v from="$from" -v to="$(cpu_s)" -v s=$((SECONDS - start)) -v mib="$MIB" \
        'BEGIN { printf "%-24s %5.2f CPU-s/GiB in %d s\n", n, (to - from) * 1024 / mib, s }'
}
for encrypt in ${ENCRYPT:-always yes}; do
    CAIRN_ENCRYPT=$encrypt "$cairn" dev up --dir "$D" --mount "$M" --chunk 6 > "$work/up" || { cat "$work/up"; exit 1; }
    mkdir "$M/archive"
    dd if=/dev/urandom of="$M/archive/file" bs=1M count="$MIB" conv=fsync status=none
    convert "encrypt=$encrypt cool" "4+2 --after 0"
    convert "encrypt=$encrypt recode" "3+2 --after 0"
    convert "encrypt=$encrypt warm" none
    "$cairn" dev down --dir "$D" > /dev/null
    rm -rf "$D"
done
