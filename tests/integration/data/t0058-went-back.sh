#!/bin/bash
# docs/internals/authority.md, beyond return_wait: a disk that went back in time serves nothing, however long it stays alone; a server
# that is minutes late still repairs the first; an operator may accept a loss. D4: disks do not join metadata that was wiped.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0058-went-back
export CAIRN_CLUSTER=$D CAIRN_DEV=$D

write_all() { for i in $(seq "$2"); do echo "$1 $i" 1<> "$M/f$i"; done; sync "$M"/f*; }
count_of() { for i in $(seq 60); do timeout 20 "$cairn" cat "cairn:/f$i"; done 2> /dev/null | grep -c "^$1"; }
has() { [ "$(count_of "$1")" = "$2" ]; }
health_says() { "$cairn" health | grep -E "$1"; }
flushed_index() { "$cairn" disk ls -o json | python3 -c "
import json, sys
print([t['flushed_index'] for t in json.load(sys.stdin) if t['id'] == 'c1'][0])"; }
is_beyond() { [ "$(flushed_index)" -gt "$1" ]; }
has_waited() { [ "$(grep -c 'target.waited.*name=c1' "$D/m1/log")" -gt "$1" ]; }
start_alone() {
    local before
    before=$(grep -c 'target.waited.*name=c1' "$D/m1/log")
    "$cairn" dev start m1 c1 > /dev/null && wait_for 60 has_waited "$before"
}
up() { cluster_up --meta 1 --chunk 2 && wait_for 60 all_copies; }
# Stops all with a copy of c1's disk in $work/backup, and runs again until the log knows a later label.
back_up_and_write() {
    cluster_down; rm -rf "$work/backup"; cp -a "$D/c1/data" "$work/backup"; up
    local before
    before=$(flushed_index)
    "$@"
    wait_for 90 is_beyond "$before"
}
go_back() { cluster_down; rm -rf "$work/right"; mv "$D/c1/data" "$work/right"; mv "$work/backup" "$D/c1/data"; }
# c2 first, so that c1 is the last one in sync.
stop_c2() { "$cairn" dev kill c2 > /dev/null && wait_for 30 health_says SERVER_DOWN; }

few_shards 16 --meta 1 --chunk 2
up
"$cairn" config set down_out 10m > /dev/null
check "return_wait can be for ever" "$cairn" config set return_wait forever
"$cairn" config set return_wait 1s > /dev/null
write_all one 30

check "the log follows the label" back_up_and_write write_all two 60
stop_c2; go_back
check "a disk that went back stays alone for longer than return_wait" start_alone
check "health says why nothing is served" health_says 'WENT_BACK  c1 .* 100 % of the data is unavailable'
check "and for whom the shards wait" health_says 'WAITING .* start c2'
check "no byte is read" test -z "$(timeout 3 "$cairn" cat cairn:/f1 2> /dev/null)"
refuse "the warning cannot simply be cleared" 7 'data-loss' "$cairn" disk accept c1
cluster_down; mv "$D/c1/data" "$work/wrong"; mv "$work/right" "$D/c1/data"
check "the right disk is put back" start_alone
check "and serves" has two 60
"$cairn" dev kill all > /dev/null; rm -r "$D/c1/data"; mv "$work/wrong" "$D/c1/data"
check "the wrong one comes a second time" start_alone
check "and is found out again" health_says 'WENT_BACK  c1 .* 100 % of the data is unavailable'
refuse "the other server is known to have the last good copies" 7 'shards with no other good copy: 16\.' "$cairn" server forget c2 --data-loss
up
check "with the other server every file is as it was written" has two 60
check "health still names the disk" health_says 'WENT_BACK  c1 was rolled back to an older state, and'
check "until an operator has seen that" "$cairn" disk accept c1
check "then all is well" wait_for 20 "$cairn" health

stop_c2; cluster_down
rm -r "$D"/c1/data/2-*/* "$D/c1/data/index"
check "a disk without its chunks stays alone for longer than return_wait" start_alone
sync_alone() { "$cairn" dev start mount > /dev/null && for i in $(seq 8); do echo own > "$M/own$i" && sync "$M/own$i" || return 1; done; }
check "D37: it syncs a file in a later epoch than its write" sync_alone
check "it takes new files" sh -c "for i in \$(seq 40); do echo new | '$cairn' cp - cairn:/new\$i || exit 1; done"
up
check "the late server gives all files back" has two 60
check "and what was synced without it stays" test "$(for i in $(seq 8); do "$cairn" cat "cairn:/own$i"; done | grep -c own)" = 8
check "health names the disk" wait_for 20 health_says 'DISK_LACKED  c1'
"$cairn" disk accept c1 > /dev/null

chunks_of() { find "$D/$1"/data/2-* -type f -printf '%f\n' | sort; }
is_filled() { [ "$(chunks_of c1)" = "$(chunks_of c2)" ]; }
wait_for 60 all_copies
"$cairn" dev kill c1 > /dev/null; rm -r "$D"/c1/data/2-*/* "$D/c1/data/index"; "$cairn" dev start c1 > /dev/null
check "a disk without its index is filled anew, though nothing is read" wait_for 60 is_filled
wait_for 60 all_copies

write_and_lose() { write_all tri 60 && lost=$(printf '%x' "$(stat -c %i "$M/f1")"); }
check "the log follows the label once more" back_up_and_write write_and_lose
stop_c2; go_back
rm -r "$D"/c2/data/2-*/"$lost".* "$D/c2/data/index"
up
check "a disk that went back does not stand in for a chunk that the other has lost" test "$(count_of tri) $(count_of two)" = "59 0"
rm "$M/f1" && purge_trash
"$cairn" disk accept c1 c2 > /dev/null

write_twice() { write_all thr 60 && stop_c2 && write_all for 60; }
check "the log follows the label again" back_up_and_write write_twice
go_back
cluster_up
check "without a complete copy nothing is served" wait_for 20 health_says 'WENT_BACK  c1 .* is unavailable'
check "an operator accepts the loss" "$cairn" disk accept c1 --data-loss --yes
check "the newest copies that are left count" has thr 60

wait_for 60 all_copies
cluster_down
chunks=$(find "$D"/c?/data/2-* -type f | sort)
mv "$D/m1/data" "$work/metadata"
"$cairn" dev start m1 > /dev/null; timeout 20 "$cairn" dev start c1 > /dev/null 2>&1
check "a disk with chunks does not join metadata that was wiped" wait_for 30 grep 'register.refused.*metadata was erased' "$D/c1/log"
refuse "health is not OK" 1 NOT_FORMED "$cairn" health
cluster_down
check "no chunk was touched" test "$chunks" = "$(find "$D"/c?/data/2-* -type f | sort)"
rm -r "$D/m1/data"; mv "$work/metadata" "$D/m1/data"
up
check "with its metadata the cluster is as it was" has thr 60
cluster_down
