#!/bin/bash
# F5, F9: the snapshot of a tree with everything that a file system can hold stays the same: when all of the tree is changed, renamed
# and removed, and after a change of replicas, a drain and a restore of the metadata. `cairn sync` puts it back.
#   FILES=20000 LEVELS=1000 HOLES=1 for the long form. Without HOLES the largest hole is left out: rsync would read it each time
. "$(dirname "$0")/../../lib/integration.sh"
begin t0175-tree
. "$here/snapshots.sh"
export LEVELS=${LEVELS:-30} CAIRN_STRAY_GRACE=1ms
start --chunk 4
check "the tree is made" python3 "$lib/everything.py" "$work/tree" "${FILES:-120}"
[ -n "${HOLES:-}" ] || rm "$work/tree/holes/nothing"
head -c 2M /dev/urandom > "$work/tree/large"
same() {
    rsync -naHAXS --checksum --delete -i "$work/tree/" "$M/$1/" > "$work/differs" 2>&1 && [ ! -s "$work/differs" ] ||
        { head -20 "$work/differs" | cut -c -200; return 1; }
}
snapshot=home/.snap/before/tree
stays() { remount; check "the snapshot is the same $1" same $snapshot; }

mkdir "$M/home"
check "it is copied in" cp -a "$work/tree" "$M/home/tree"
check "a snapshot" take home before
check "a part leaves the directory" mv "$M/home/tree/small" "$M/outside"
step "all inside is changed and renamed" views change_all "$M/home/tree"
step "and all outside" views change_all "$M/outside"
check "all files get 3 replicas" timeout 3000 "$cairn" replicas set 3 cairn:/ -r --wait
stays "after these changes"
check "all is removed and purged" eval 'rm -r "$M/home/tree" "$M/outside" && purge_trash && wait_for 300 is_freed'
check "a server is drained" timeout 3000 "$cairn" server drain c1 --wait --yes
stays "after the removal and the drain"

check "a backup" "$cairn" meta backup "$work/backup"
"$cairn" umount "$M"
lose_metadata
restore
check "the restore is finished" "$cairn" meta restore --finish
check "the snapshot is the same after the restore" same $snapshot

check "new files get 2 replicas again" "$cairn" replicas set 2 cairn:/home
check "cairn sync puts it back" "$cairn" sync --delete "cairn:/$snapshot" cairn:/home/tree
check "a large file as a clone" eval '! copies_of home/tree/large'
check "the snapshot is removed" eval 'drop home before && wait_for 300 is_freed'
check "the tree is the same as at first" same home/tree
nothing_is_left
