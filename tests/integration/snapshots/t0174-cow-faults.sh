#!/bin/bash
# A late copier overwrites nothing (F1). A lost block stays lost in a copy-on-write, and the rest of its chunk can be written (F6).
# `cairn damage ls` names each clone and snapshot of a damaged chunk (F17).
. "$(dirname "$0")/../../lib/integration.sh"
begin t0174-cow-faults
traced=1
. "$here/snapshots.sh"
start --chunk 3
"$cairn" config set down_out 10m > /dev/null
if command -v strace > /dev/null; then
    step "a write passes a stalled copier, and stays when that goes on" cow stall_copier
else
    skip "a stalled copier" "needs strace"
fi

step "a killed program clones nothing later" cow kill_cloner
check "the servers are back" wait_for 60 all_copies
mount_at "$second" "$D" -o timeout=5s
step "a write-back waits at the gate for longer than the timeout" cow delay_page
check "and nothing is dropped" eval '! grep dropped "$second.log"'
"$cairn" umount --force "$second" > /dev/null 2>&1
check "all are in sync again" wait_for 60 all_copies

head -c 2M /dev/urandom > "$work/data"
mkdir "$M/d"
for name in rotten gone old sound; do put "$work/data" "$M/d/$name"; done
check "clones and a snapshot" eval 'cp "$M"/d/{rotten,gone,sound} "$M" && sync "$M"/{rotten,gone,sound} && take d monday'
rotten=$(copies_of d/rotten) gone=$(copies_of d/gone; copies_of d/old)
rm "$M/d/old" && purge_trash
cluster_down
for file in $rotten; do printf ROTTEN | dd of="$file" bs=1 seek=$((4096 + 2 * 4096)) conv=notrunc status=none; done
# shellcheck disable=SC2086 # a word for each file
rm -r $gone "$D"/c?/data/index
cluster_up
check "all are in sync after the start" wait_for 60 all_copies
refuse "the scrub tells of damage" 1 "damaged" "$cairn" scrub --wait
"$cairn" damage ls > "$work/list" 2>&1
for name in {,/d}/{rotten,gone} /d/.snap/monday/{rotten,gone,old}; do check "$name is listed" grep "^$name " "$work/list"; done
check "no sound file is" eval '! grep -E "/(sound|stalled)" "$work/list"'

mkdir "$M"/{bad,good} && cp "$M/rotten" "$M/bad/file" && put "$work/data" "$M/good/file" && touch -d @5 "$M"/{bad,good}/file && sync "$M"
refuse "sync --checksum tells of a damaged source" 6 "file" "$cairn" sync --delete --checksum cairn:/bad cairn:/good
check "and keeps the good target" holds "$work/data" good/file
mv "$M"/bad/{file,renamed} && "$cairn" quota set "$M/good" --size 3M --yes > /dev/null
refuse "nor does sync make room for it in a quota" 6 "cannot be read" "$cairn" sync --delete --max-delete 9 cairn:/bad cairn:/good
check "so the old name stays" holds "$work/data" good/file
rm -r "$M/bad" && purge_trash

is_lost() { refuse "$1" 1 "Input/output error" dd if="$M/$2" of=/dev/null bs=4k skip=2 count=1 iflag=direct; }
check "a write beside the lost block" mark 3 "$work/data" "$M/rotten"
is_lost "leaves it lost" rotten
check "a write over it" mark 2 "$work/data" "$M/rotten"
check "makes the clone whole" holds "$work/data" rotten
is_lost "but not its source" d/rotten
is_lost "nor the snapshot" d/.snap/monday/rotten

check "all are in sync before the cut" wait_for 60 all_copies
refuse "damage truncate cannot repair all" 6 "2 files were truncated" "$cairn" damage truncate --yes
check "it cuts source and clone, and no snapshot" equal "$(stat -c %s "$M"/{,d/,d/.snap/monday/}gone | xargs)" "0 0 2097152"
check "no damage is left without snapshot and source" eval 'drop d monday && rm "$M/d/rotten" && purge_trash && wait_for 60 "$cairn" damage ls'
check "the metadata is sound" "$cairn" fsck
