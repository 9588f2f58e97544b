#!/bin/bash
# L38, L39, L41: a process that has lost a lock with its mount's session changes nothing until it gives the lock up.
# Its unsynced writes are dropped, and those of other processes are not.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0105-lost-locks
cluster_up --meta 1 --chunk 1
second=$work/second
mkdir "$second"
check "a second mount" "$cairn" mount "$D" "$second"
# From the 32nd export on, st_ino is not the inode's number.
for i in {1..32}; do "$cairn" client add "c$i" --only "/e$i" --cluster "$D"; done > /dev/null 2>&1
LEADER=$(cat "$D/m1/pid") CHUNKSERVER=$(cat "$D/c1/pid") && export LEADER CHUNKSERVER
lost_locks() { timeout 200 python3 "$here/lost_locks.py" "$second/e32" "$M/e32" "$(pgrep -f "^cairn-mount .*$second\$")" "$1"; }
for case in ${CASES:-writers holders sqlite}; do check "$case" lost_locks "$case"; done
mkdir "$M/e32/to" "$work/view" && touch "$M/e32/gone" && rm "$M/e32/gone"
check "commands find such an inode" "$cairn" trash restore "$M/e32/gone" --to "$M/e32/to"
check "also as the top of a mount" unshare -m sh -c 'mount --bind "$1/e32/to" "$2" && "$0" stat "$2/gone"' "$cairn" "$M" "$work/view"
umount -l "$second"
check "cluster stops" cluster_down
