#!/bin/bash
# Two mounts are one file system (docs/internals/coherence.md) while leaders are killed and a mount stands still.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0049-two-mounts
SECONDS_EACH=${SECONDS_EACH:-25}
cluster_up --meta 3 --chunk 1
second=$work/second
mkdir "$second"
check "a second mount" "$cairn" mount "$D" "$second"
check "a busy directory shows its new rights at once" timeout 120 python3 "$here/two_mounts.py" "$M" "$second" 5 busy
kill_leaders() {
    while sleep 5; do
        "$cairn" dev kill --dir "$D" leader > "$work/kill.out" 2>&1
        sleep 1
        "$cairn" dev start --dir "$D" all > "$work/start.out" 2>&1
    done
}
kill_leaders & killer=$!
check "each step is seen at once by both" timeout 120 python3 "$here/two_mounts.py" "$M" "$second" "$SECONDS_EACH" steps
check "six programs count under one lock" timeout 120 python3 "$here/two_mounts.py" "$M" "$second" "$SECONDS_EACH" turns
kill $killer; wait $killer 2> /dev/null
"$cairn" dev start --dir "$D" all > "$work/start.out" 2>&1
check "leaders were killed" test "$(cat "$D"/m?/log | grep -c leader.ready)" -ge 3
check "a mount that stands still holds up one change" timeout 60 python3 "$here/two_mounts.py" "$M" "$second" \
    "$(pgrep -f "^cairn-mount .*$second\$")" silent
# Each may still hold what it has closed. Whoever removes it, nothing is left.
no_orphans() { "$cairn" fsck --cluster "$D" -o json | grep -q '"orphans": *0'; }
for i in $(seq 50); do echo "$i" > "$M/closed.$i"; cat "$second/closed.$i"; done > "$work/cat.out"
check "one removes what the other has closed" rm "$second"/closed.{1..25}
check "or what it has closed itself" rm "$M"/closed.{26..50}
check "nothing is left of them" wait_for 10 no_orphans
check "the second mount ends" "$cairn" umount "$second"
check "cluster stops" cluster_down
