#!/bin/bash
# D4: files get another number of replicas after a backup. The metaservers are lost while a dead server's copies are rebuilt.
# After the restore all files are equal, and no disk is blamed.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0090-restore-while-moving
broken=${broken/other_history|/}
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
has_no_garbage() { [ "$(status_value deletes_pending)" = 0 ]; }

few_shards 16 --meta 1 --chunk 4
cluster_up
mkdir "$work/tree"
for i in $(seq 80); do head -c 800K /dev/urandom > "$work/tree/$i"; done
"$cairn" cp -r "$work/tree" cairn:/ > /dev/null 2>&1
check "a backup" "$cairn" meta backup "$work/backup"
check "three replicas" "$cairn" replicas set 3 "$M" -r --wait
check "the old chunks are gone" wait_for 60 has_no_garbage
"$cairn" umount "$M"
"$cairn" config set background_bandwidth 1MiB > /dev/null
"$cairn" config set down_out 1s > /dev/null
"$cairn" dev kill c1 > /dev/null
check "the slots of a dead server are given away" wait_for 60 grep slots.replace "$D/m1/log"
is_rebuilding() { grep -h table.update "$D/c2/log" | tail -1 | grep 'syncing=[1-9]'; }
check "and the disks know it" wait_for 20 is_rebuilding
"$cairn" dev kill m1 > /dev/null
rm -r "$D/m1/data"

check "the restore" wait_for 30 "$cairn" meta restore "$work"/backup/*.backup --allow-silent
"$cairn" config set return_wait 1s > /dev/null
"$cairn" config set background_bandwidth --default > /dev/null
check "all files are read" timeout 120 "$cairn" cp -r cairn:/tree "$work/back"
check "and equal" diff -r "$work/tree" "$work/back"
check "no disk is blamed" eval '! "$cairn" health | grep DISK_LACKED'
