#!/bin/bash
# L12: flock, fcntl locks and those of open files hold between two mounts, while leaders and mounts die.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0054-locks
CYCLES=${CYCLES:-1000} LEADERS=${LEADERS:-5}
cluster_up --meta 3 --chunk 1
second=$work/second
mkdir "$second"
check "a second mount" "$cairn" mount "$D" "$second"
locks() { timeout $((100 + CYCLES / 10)) python3 "$here/locks.py" "$M" "$second" "$@"; }
mount_pid() { pgrep -f "^cairn-mount .*$second\$"; }
check "each kind excludes the other mount" locks excludes
check "who waits is woken, interrupted or killed" locks waits
check "so do locks under a lock delegation" locks delegated
check "the late close of a killed writer unlocks nobody else" locks heir "$(pgrep -f "^[^ ]*cairn-chunkserver .*$D/")"
check "ping_pong counts right" locks ping_pong 20
kill_leaders() {
    for _ in $(seq "$LEADERS"); do
        "$cairn" dev kill --dir "$D" leader
        sleep 2
        "$cairn" dev start --dir "$D" all
        sleep 1
    done
    touch "$work/killed"
}
kill_leaders > "$work/kill.out" 2>&1 & killer=$!
check "a counter is right after $CYCLES cycles and $LEADERS dead leaders" locks counts "$CYCLES" "$work/killed"
wait $killer
check "SQLite with a rollback journal" locks sqlite delete "${TRANSACTIONS:-50}"
check "SQLite with a write-ahead log" locks sqlite wal "${TRANSACTIONS:-50}"
check "what a mount had locked that stands still is free soon, and it does not go on" locks gone "$(mount_pid)" 19
unsupervise "$second"
check "the same of a killed one" locks gone "$(mount_pid)" 9
umount -l "$second"
check "cluster stops" cluster_down
