#!/bin/bash
# Names and small files on a mount that is far from its cluster (docs/internals/coherence.md, "What it costs").
#   tests/bench/distance.sh [BUILD]      TRIPS="0 0.5 2 10" (ms)  TREE=/usr/include  FILES=2000  MOUNT_OPTIONS=sync_metadata
#   DAY_TWO=1 runs the jobs of day-two.sh instead, with its COPIES.
# Each host has a network of its own, and all is encrypted. The cluster is on a new ext4: one with many deleted files is slow to make
# new ones. Each job ends with an fsync, so its time is that until the leader knows all. Needs root, and some minutes.
bench=$(cd "$(dirname "$0")" && pwd)
CAIRN_BUILD=$(cd "${1:-$bench/../../build/release}" && pwd)
. "$bench/../lib/integration.sh"
begin distance
tree=${TREE:-/usr/include} files=${FILES:-2000} disk=$work
truncate -s 20G "$disk/image" && mkfs.ext4 -q -m 0 -E lazy_itable_init=0 "$disk/image" || exit 1
tar cf "$disk/tree.tar" -C "$tree" . && git clone -q --bare --no-local "$bench/../.." "$disk/project.git" || exit 1
loop=$(losetup -f --show --direct-io=on "$disk/image") && mount "$loop" "$M" && losetup -d "$loop" || exit 1
work=$M M=$work/far
mkdir "$M"
. "$lib/rig.sh"
rig_down() { # in place of that of the tests
    rig_stop
    umount -l "$work" && rm -rf "$disk"
}

. "$bench/far.sh"
entries() { on m1 "$cairn" status -o json --cluster "$metas" | sed -n 's/.*"commit_index": \([0-9]*\).*/\1/p'; }
# Of all threads of the servers and the mounts.
wake_ups() { pgrep -f "$work" | sed 's|.*|/proc/&/task|' | xargs -I{} sh -c 'cat {}/*/status' 2> /dev/null | awk '/^voluntary/ { n += $2 } END { print n }'; }
# job NAME COUNT COMMAND...: COUNT is how many names it works on.
job() {
    local name=$1 count=$2 entries wake_ups begun ms; shift 2
    entries=$(entries) wake_ups=$(wake_ups) begun=$(date +%s%N)
    "$@" > /dev/null && sync "$at" || exit 1
    ms=$((($(date +%s%N) - begun) / 1000000))
    awk -v trip="$trip" -v name="$name" -v n="$count" -v ms="$ms" -v entries="$(($(entries) - entries))" -v wake_ups="$(($(wake_ups) - wake_ups))" 'BEGIN {
        printf "%4s ms  %-26s %6.1f s %7.0f a second   each: %5.2f log entries, %5.1f wake-ups%s\n", trip, name, ms / 1000, n * 1000 / ms, entries / n, wake_ups / n,
            (trip >= 10 ? sprintf(", the time of %.2f round trips", ms / trip / n) : "") }'
}
# create THREADS: all in one directory.
create() {
    mkdir "$at/create$1" && seq "$files" | sed "s|^|$at/create$1/|" | xargs -P "$1" -n $((files / $1)) sh -c 'for f; do : > "$f"; done' sh
}
mount_anew() { umount "$M" && on u1 "$build/fuse/cairn-mount" "$metas" "$M" -o "${MOUNT_OPTIONS:-rw}" || exit 1; }

rig_up
mount_anew
names=$(tar tf "$disk/tree.tar" | wc -l) tracked=$(git -C "$disk/project.git" ls-tree -r HEAD | wc -l)
for trip in ${TRIPS:-0 0.5 2 10}; do
    far "$trip"
    at=$M/$trip
    wait_for 30 tool health && mkdir "$at" "$at/tar" || exit 1
    if [ -n "${DAY_TWO:-}" ]; then
        far 0 && "$bench/day-two.sh" prepare "$at" && far "$trip" && mount_anew && "$bench/day-two.sh" run "${trip}ms" "$at" || exit 1
        continue
    fi
    job "create + close" "$files" create 1
    job "the same, 8 at a time" "$files" create 8
    job "tar x" "$names" tar xf "$disk/tree.tar" -C "$at/tar"
    job "cp -r" "$names" cp -r "$tree" "$at/cp"
    job "git clone" "$tracked" git clone -q "$disk/project.git" "$at/git"
    job "git status" "$tracked" git -C "$at/git" status
    # By a mount that knows nothing of them yet, when they are some seconds old.
    sleep 3
    mount_anew && job "the first git status" "$tracked" git -C "$at/git" --no-optional-locks status
    mount_anew && job "tar c" "$names" eval 'tar c -C "$at" cp | cat'
    mkdir "$at/own" && tar xf "$disk/tree.tar" -C "$at/own" && sync "$M" || exit 1
    job "rm -rf" "$names" rm -rf "$at/own"
    job "rm -rf, by a new mount" "$files" rm -rf "$at/create1"
done
