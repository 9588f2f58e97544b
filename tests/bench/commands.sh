#!/bin/bash
# The commands that people type, each beside the one that it should keep up with (docs/internals/benchmarks.md, "Everyday commands").
#   tests/bench/commands.sh [BUILD]      PARTS="copy watched sync stream saves unmounts"  TREE=/usr/include/linux  RUNS=3  SIZE_MIB=512
# The cluster is on a new ext4 with a journal. CPU is that of the whole machine. Jobs run by turns; the median counts. Needs root.
bench=$(cd "$(dirname "$0")" && pwd)
CAIRN_BUILD=$(cd "${1:-$bench/../../build/release}" && pwd)
. "$bench/../lib/integration.sh"
begin commands
tree=${TREE:-/usr/include/linux} size=${SIZE_MIB:-512} second=$work/second D=$work/disk/cluster
mkdir "$work/disk" "$second" && truncate -s 30G "$work/image" && mkfs.ext4 -q -m 0 -E lazy_itable_init=0,lazy_journal_init=0 "$work/image" &&
    loop=$(losetup -f --show --direct-io=on "$work/image") && mount "$loop" "$work/disk" && losetup -d "$loop" || exit 1
trap 'umount -l "$second" 2> /dev/null; finish' EXIT
cluster_up
"$cairn" mount "$D" "$second" > /dev/null && tar cf "$work/tree.tar" -C "$tree" . || exit 1

busy_ms() { awk '/^cpu / { print ($2 + $3 + $4 + $7 + $8) * 10 }' /proc/stat; }
entries() { status_json | sed -n 's/.*"commit_index": \([0-9]*\).*/\1/p'; }
# job NAME COMMAND...: in a new directory $at, which is synced. Notes ms, ms of CPU, and entries of the log.
job() {
    local name=$1 entries cpu begun; shift
    at=$M/$((++jobs)) && mkdir "$at" && sync -f "$work/disk" && entries=$(entries) cpu=$(busy_ms) begun=$(date +%s%N)
    "$@" > /dev/null && sync "$at" || exit 1
    echo $((($(date +%s%N) - begun) / 1000000)) $(($(busy_ms) - cpu)) $(($(entries) - entries)) >> "$work/job.$name"
}
median() { cut -d' ' -f"$2" "$work/job.$1" | sort -n | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
# say BASE NAME...: each job, and its ratios to the first.
say() {
    for name; do
        awk -v name="$name" -v ms="$(median "$name" 1)" -v cpu="$(median "$name" 2)" -v entries="$(median "$name" 3)" \
            -v base_ms="$(median "$1" 1)" -v base_cpu="$(median "$1" 2)" 'BEGIN {
            printf "%-28s %6d ms (%4.2f)  %6d ms of CPU (%4.2f)  %5d log entries\n", name, ms, ms / base_ms, cpu, cpu / base_cpu, entries }'
    done
}
rounds() { for _ in $(seq "${RUNS:-3}"); do "$1"; done; }
thrice() { for k in 1 2 3; do "$@" "$at/$k" || return; done; }

copy() {
    job "cp -r" thrice cp -r "$tree"
    job "cp -a" thrice cp -a "$tree"
    job "rsync -a" thrice rsync -a "$tree/"
    job "cp -r, set-gid" eval 'chgrp 100 "$at" && chmod g+s "$at" && thrice cp -r "$tree"'
}
unpack() { mkdir "$1" && tar xf "$work/tree.tar" -C "$1"; }
watched() {
    job "tar x" thrice unpack
    while ls -l "$second" > /dev/null; do sleep 2; done &
    job "tar x, watch ls elsewhere" thrice unpack
    kill $!
}
overwrite() {
    python3 -c '
import os, random, sys
file = os.open(sys.argv[1], os.O_RDWR)
for _ in range(3000):
    os.pwrite(file, bytes(4096), random.randrange(4096) * 4096), getattr(os, sys.argv[2])(file)' "$M/pages" "$1"
}
syncs() {
    job "overwrite + fsync" overwrite fsync
    job "overwrite + fdatasync" overwrite fdatasync
}
write_to() { dd if=/dev/zero of="$1" bs=1M count="$size" conv=fsync status=none; }
stream() {
    job "two local streams" eval 'write_to "$work/disk/a" && write_to "$work/disk/b"'
    rm "$work"/disk/[ab]
    job "a stream" eval 'write_to "$at/stream"'
}
echo_into() { for ((n = 0; n < $2; n++)); do echo x > "$1/$n" || return; done; }
saves() {
    job "1000 echo > new" eval 'echo_into "$at" 1000'
    old=$at && sync "$M"
    job "1000 echo > existing" echo_into "$old" 1000
}
unmounts() {
    for count in 0 10 1000 10000; do
        mkdir "$second/u$jobs" && echo_into "$second/u$jobs" "$count" && sync "$second/u$jobs" || exit 1
        job "umount after $count files" "$cairn" umount "$second"
        "$cairn" mount "$D" "$second" 2> /dev/null || exit 1
    done
}

jobs=0
for part in ${PARTS:-copy watched sync stream saves unmounts}; do
    case $part in
    copy) rounds copy && say "cp -r" "cp -a" "rsync -a" "cp -r, set-gid" ;;
    watched) rounds watched && say "tar x" "tar x, watch ls elsewhere" ;;
    sync) head -c 16M /dev/zero > "$M/pages" && rounds syncs && say "overwrite + fdatasync" "overwrite + fsync" ;;
    stream) rounds stream && say "two local streams" "a stream" ;;
    saves) rounds saves && say "1000 echo > "{new,existing} ;;
    unmounts) rounds unmounts && say "umount after "{0,10,1000,10000}" files" ;;
    esac
done
